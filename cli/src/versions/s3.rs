//! Sends a version's parts straight to S3, at addresses that the cluster signs. The pusher needs no rights at AWS, and
//! the bytes pass neither a tunnel nor a server.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use rebound_aws::chain;
use rebound_client::{Client, ClientError};
use rebound_progress::Progress;
use rebound_proto::v1::VersionFileUrlReply;

/// How often S3 is offered a part before the server gets it.
const TRIES: u32 = 3;
/// Longest wait for a connection to S3. A firewall may drop it in silence.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A try ends when it has not moved for this long.
const SILENCE: Duration = Duration::from_secs(60);

/// The way to the cluster's bucket.
pub struct S3<'a> {
    client: &'a Client,
    http: OnceLock<Result<reqwest::Client, String>>,
    has_worked: AtomicBool,
    obstacle: OnceLock<String>,
}

impl<'a> S3<'a> {
    pub fn new(client: &'a Client) -> Self {
        S3 {
            client,
            http: OnceLock::new(),
            has_worked: AtomicBool::new(false),
            obstacle: OnceLock::new(),
        }
    }

    /// Why S3 has taken no part from this machine, and is not tried any more.
    pub fn obstacle(&self) -> Option<&String> {
        self.obstacle.get()
    }

    /// Stores a part. False if it must go through a server.
    pub async fn put(&self, digest: &str, content: &Bytes) -> Result<bool, ClientError> {
        for tried in 1..=TRIES {
            if self.obstacle().is_some() {
                break;
            }
            // While the line is down, this call waits for it.
            let Some(signed) = self.client.version_file_put_url(digest).await? else {
                break;
            };
            match self.try_put(signed, content.clone()).await {
                Ok(()) => {
                    self.has_worked.store(true, Ordering::Relaxed);
                    return Ok(true);
                }
                Err(why) if tried == TRIES && !self.has_worked.load(Ordering::Relaxed) => {
                    self.obstacle.get_or_init(|| why);
                }
                Err(_) => {}
            }
        }
        Ok(false)
    }

    /// No error shows the address, which is a secret.
    async fn try_put(&self, signed: VersionFileUrlReply, content: Bytes) -> Result<(), String> {
        let mut request = self.http.get_or_init(http).as_ref()?.put(signed.url);
        for (name, value) in signed.headers {
            request = request.header(name, value);
        }
        let progress = Progress::default();
        let body = reqwest::Body::wrap(progress.body(reqwest::Body::from(content)));
        let answer = progress.watch(SILENCE, request.body(body).send()).await;
        let answer = answer.map_err(|silence| silence.to_string())?;
        match answer.map_err(|error| chain(&error.without_url()))?.status() {
            status if status.is_success() => Ok(()),
            status => Err(format!("it answers {status}")),
        }
    }
}

/// A client that uses the pusher's proxy.
fn http() -> Result<reqwest::Client, String> {
    rebound_tls::install_crypto_provider();
    let client = reqwest::Client::builder().connect_timeout(CONNECT_TIMEOUT);
    // A portal that redirects would answer 200, and store nothing.
    let client = client.redirect(reqwest::redirect::Policy::none());
    client.build().map_err(|error| chain(&error))
}
