//! Sends reports to their receivers outside the cluster: an object in S3, and the environment's webhook. Start with
//! [`Reports::deliver`].
//!
//! A user could point a webhook at an internal service that only the server can reach (server-side request forgery).
//! So calls go only to URLs under the prefixes that the server's configuration allows, and redirects are not followed.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rebound_aws::places::{self, Refusal};
use rebound_aws::s3::{self, Buckets};
use rebound_core::command::{Finish, Sent};
use rebound_core::reply::Refused;
use rebound_core::state::visits::REPORT;
use rebound_core::types::Caller;
use reqwest::{Client, Url, redirect};
use ring::hmac;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

use super::{Opened, Reports};

/// Name of the document that stores an environment's webhook.
const WEBHOOK: &str = "webhook";
/// Time limit for a receiver's answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Shortest and longest pause between two attempts to deliver a report. The pause doubles after each attempt.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(900));
/// Delivery is given up if the receiver has not accepted a report this long after the report was written.
const GIVE_UP_AFTER: Duration = Duration::from_secs(24 * 3600);
/// Longest part of a receiver's answer that is shown, in bytes.
const ANSWER_BYTES: usize = 200;

/// An environment's webhook: where its reports are sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hook {
    pub url: String,
    /// The key with which calls are signed, so that the receiver knows that they come from this cluster.
    pub key: String,
}

/// Where this server may send reports, and how. Clones share the connections.
#[derive(Clone)]
pub struct Receivers {
    client: Client,
    /// Allowed URL prefixes: a webhook's URL must begin with one of them.
    allowed: Vec<Url>,
    /// Bucket and prefix for copies of all reports.
    bucket: Option<(String, String)>,
    buckets: Arc<Buckets>,
    cluster: String,
}

/// The body of a call to a webhook.
#[derive(Serialize)]
struct Message<'a> {
    /// `report`, or `test` for a test call.
    kind: &'static str,
    environment: &'a str,
    visit: &'a str,
    revision: u64,
    /// The report as JSON; `None` in a test call.
    #[serde(skip)]
    report: Option<&'a [u8]>,
}

impl Message<'_> {
    /// The call's body. It contains the report's bytes as they are, so that a repeated call has the same body.
    fn body(&self) -> Result<Vec<u8>, serde_json::Error> {
        let mut body = serde_json::to_vec(self)?;
        if let Some(report) = self.report {
            body.pop();
            body.extend_from_slice(b",\"report\":");
            body.extend_from_slice(report);
            body.push(b'}');
        }
        Ok(body)
    }
}

impl Receivers {
    /// Prepares the delivery of reports from the servers of `cluster`. `allowed` holds the URL prefixes that webhooks
    /// may have, and `bucket` says where copies of reports go.
    ///
    /// # Errors
    ///
    /// If TLS cannot be set up.
    pub fn new(
        cluster: &str,
        allowed: Vec<Url>,
        bucket: Option<(String, String)>,
        buckets: Arc<Buckets>,
    ) -> Result<Receivers, String> {
        // Ignore the error: it means that a TLS provider is already installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = Client::builder()
            .user_agent(concat!("rebound/", env!("CARGO_PKG_VERSION")))
            .redirect(redirect::Policy::none())
            .no_proxy()
            .timeout(TIMEOUT)
            .build()
            .map_err(|error| error.to_string())?;
        Ok(Receivers {
            client,
            allowed,
            bucket,
            buckets,
            cluster: cluster.to_owned(),
        })
    }

    /// True if all reports are copied to S3, whether or not their environment has a webhook.
    pub(super) fn has_any(&self) -> bool {
        self.bucket.is_some()
    }

    /// Checks the address of a webhook.
    ///
    /// # Errors
    ///
    /// An error message that says why the address cannot be used.
    pub fn check(&self, url: &str) -> Result<Url, String> {
        let url = Url::parse(url).map_err(|error| format!("{url:?} is not a URL: {error}"))?;
        match places::check(&url, &self.allowed) {
            Ok(()) => Ok(url),
            Err(Refusal::Elsewhere) => Err(format!(
                "{}://{} is not below an address that the servers allow; an operator can add it to [reports] webhooks in \
                 their configuration",
                url.scheme(),
                url.host_str().unwrap_or_default()
            )),
            Err(refusal) => Err(format!("the URL {refusal}")),
        }
    }

    /// Makes one call to a webhook. `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// An error message, unless the receiver confirms the call with an HTTP status from 200 to 299.
    async fn call(&self, hook: &Hook, message: &Message<'_>, now: u64) -> Result<String, String> {
        let url = self.check(&hook.url)?;
        let body = message.body().map_err(|error| error.to_string())?;
        let id = format!("{}/{}/{}", message.environment, message.visit, message.revision);
        let answer = self
            .client
            .post(url)
            .header("content-type", "application/json")
            .header("rebound-delivery", id.escape_default().to_string())
            .header("rebound-signature", signature(&hook.key, now, &body))
            .body(body)
            .send()
            .await;
        let mut answer = answer.map_err(|error| rebound_aws::chain(&error.without_url()))?;
        let status = answer.status();
        let text = answer.chunk().await.ok().flatten().unwrap_or_default();
        let text =
            String::from_utf8_lossy(&text[..text.len().min(ANSWER_BYTES)]).replace(char::is_control, " ");
        let said = format!("{status} {text}").trim_end().to_owned();
        match status.is_success() {
            true => Ok(said),
            false => Err(said),
        }
    }

    /// Copies a report to S3, if a bucket is configured. Never overwrites an existing object.
    async fn copy(&self, environment: &str, visit: &str, revision: u64, json: &[u8]) -> Result<(), String> {
        let Some((bucket, prefix)) = &self.bucket else {
            return Ok(());
        };
        let key = format!(
            "{prefix}{}/reports/{environment}/{visit}/{revision}.json",
            self.cluster
        );
        self.buckets.put_once(bucket, &key, json).await.map(drop)
    }
}

/// The signature of a webhook call: a timestamp, and an HMAC over the timestamp and the body. A receiver that rejects
/// old timestamps is safe from replay attacks.
fn signature(key: &str, now: u64, body: &[u8]) -> String {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()));
    context.update(format!("{now}.").as_bytes());
    context.update(body);
    let tag = context.sign();
    format!("t={now},v1={}", hex::encode(tag))
}

fn now() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

impl Reports {
    /// The environment's webhook; `None`: it has none.
    pub async fn hook(&self, environment: &str) -> Result<Option<Hook>, Refused> {
        let found = self.open(environment, WEBHOOK, 0).await?;
        Ok(found.and_then(|found| serde_json::from_slice(&found.content).ok()))
    }

    /// Sets the environment's webhook; `None` removes it.
    pub async fn set_hook(&self, by: &Caller, hook: Option<&Hook>) -> Result<(), Refused> {
        let before = self.open(&by.environment, WEBHOOK, 0).await?;
        let after = before.map_or(0, |before| before.revision);
        let content = serde_json::to_vec(&hook).map_err(|_| Refused::Unknown)?;
        let written = self.put(
            &by.environment,
            &by.actor,
            WEBHOOK,
            after,
            content,
            Finish::default(),
        );
        written.await.map(drop)
    }

    /// Checks the address of a webhook; see [`Receivers::check`].
    pub fn check_hook(&self, url: &str) -> Result<(), String> {
        self.receivers.check(url).map(drop)
    }

    /// Sends a test call to a webhook. Returns what the receiver answered.
    pub async fn test_hook(&self, environment: &str, hook: &Hook) -> Result<String, String> {
        let message = Message {
            kind: "test",
            environment,
            visit: "",
            revision: 0,
            report: None,
        };
        self.receivers.call(hook, &message, now()).await
    }

    /// Sends a report to its receivers until they have confirmed it or a day has passed, and records the outcome in the
    /// log. After a failover the next leader starts over, so a receiver may get a revision twice, always with the same
    /// content.
    pub(super) async fn deliver(&self, environment: String, name: String, revision: u64) {
        let mut pause = PAUSES.0;
        loop {
            let sent = match self.try_once(&environment, &name, revision).await {
                Ok(()) => Some(Sent::Delivered),
                Err(Failed::Gone) => return,
                Err(Failed::TooLate(why)) => {
                    tracing::warn!(environment, name, revision, why, "gave up sending a report");
                    Some(Sent::GivenUp)
                }
                Err(Failed::Again(why)) => {
                    tracing::info!(
                        environment,
                        name,
                        revision,
                        why,
                        "a report was not taken; it is sent again"
                    );
                    None
                }
            };
            if let Some(sent) = sent {
                let noted = self.note_sent(environment.clone(), name.clone(), revision, sent);
                match noted.await {
                    Ok(()) | Err(Refused::NotLeader { .. }) => return,
                    // Recording the outcome may have failed, so send the report again. The receiver can detect the
                    // duplicate by its revision number.
                    Err(_) => {}
                }
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSES.1);
        }
    }

    async fn try_once(&self, environment: &str, name: &str, revision: u64) -> Result<(), Failed> {
        let again = |why: Refused| Failed::Again(why.to_string());
        let visit = name.strip_prefix(REPORT).ok_or(Failed::Gone)?;
        let found = self.open(environment, name, revision).await.map_err(again)?;
        let Opened {
            document, content, ..
        } = found.ok_or(Failed::Gone)?;
        let json = zstd::decode_all(&content[..]).map_err(|_| Failed::Gone)?;
        let sent = self.send(environment, visit, revision, &json).await;
        let is_old = now().saturating_sub(document.at.0 / 1_000_000) > GIVE_UP_AFTER.as_secs();
        sent.map_err(|why| match is_old {
            true => Failed::TooLate(why),
            false => Failed::Again(why),
        })
    }

    async fn send(&self, environment: &str, visit: &str, revision: u64, json: &[u8]) -> Result<(), String> {
        self.receivers.copy(environment, visit, revision, json).await?;
        let hook = self.hook(environment).await.map_err(|why| why.to_string())?;
        let Some(hook) = hook else { return Ok(()) };
        let message = Message {
            kind: "report",
            environment,
            visit,
            revision,
            report: Some(json),
        };
        self.receivers.call(&hook, &message, now()).await.map(drop)
    }
}

/// Why a report was not delivered.
enum Failed {
    /// The revision was deleted meanwhile, or cannot be read.
    Gone,
    /// The cluster cannot return the report at present, or the receiver did not accept it. Try again.
    Again(String),
    /// The receiver did not accept the report, which is more than a day old.
    TooLate(String),
}

/// Parses the place for copies of reports, `s3://bucket/prefix/`.
pub fn parse_bucket(uri: &str) -> Option<(String, String)> {
    let (bucket, prefix) = s3::parse(uri)?;
    let is_folder = prefix.is_empty() || prefix.ends_with('/');
    is_folder.then(|| (bucket.to_owned(), prefix.to_owned()))
}
