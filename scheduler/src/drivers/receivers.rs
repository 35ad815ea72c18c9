//! Sends reports and results out of the cluster: to S3, folders, SNS and webhooks.
//!
//! A user could point a webhook at an internal service that only the server can reach (server-side request forgery).
//! So calls go only to URLs under the prefixes that the server's configuration allows, and redirects are not followed.

use std::time::{Duration, SystemTime};

use rebound_aws::allowlist::{self, Refusal};
use rebound_aws::s3::Buckets;
use rebound_aws::{Access, AwsError, Proxy, chain, sns};
use rebound_service::backend::{DailySettings, Digest, Receivers, SendError};
use rebound_text::hide_signature;
use reqwest::header::RETRY_AFTER;
use reqwest::{Client, ClientBuilder, NoProxy, StatusCode, Url, redirect};

use crate::config::{Config, parse_bucket};

mod destination;

/// Time limit for a receiver's answer. Standard Webhooks advises 15 to 30 s.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Longest part of a receiver's answer that is shown, in bytes.
const ANSWER_BYTES: usize = 200;

/// Where this server may send reports, and how.
pub struct ReportReceivers {
    pub client: Client,
    /// Allowed URL prefixes: a webhook's URL must begin with one of them.
    allowed: Vec<Url>,
    /// Bucket and prefix for copies of all reports.
    bucket: Option<(String, String)>,
    buckets: Buckets,
    /// For the destinations of jobs.
    destinations: Buckets,
    cluster: String,
    access: Access,
    daily: Option<DailySettings>,
}

impl ReportReceivers {
    /// Prepares the delivery of reports from the servers of `cluster`.
    ///
    /// # Errors
    ///
    /// If TLS cannot be set up.
    pub fn new(cluster: &str, config: &Config) -> Result<ReportReceivers, String> {
        let (allowed, access) = (config.reports.allowed(), Access::or_local(config.cloud.socket()));
        Ok(ReportReceivers {
            client: client(&allowed, Proxy::from_env())?,
            allowed,
            bucket: config.reports.copy_to.as_deref().and_then(parse_bucket),
            buckets: Buckets::new(config.cloud.home(), access.clone()),
            destinations: Buckets::new(config.cloud.home(), Access::named_s3().unwrap_or(access.clone())),
            cluster: cluster.to_owned(),
            access,
            daily: config.daily_settings(),
        })
    }

    /// Checks the address of a webhook.
    ///
    /// # Errors
    ///
    /// An error message that says why the address cannot be used.
    fn allowed_url(&self, url: &str) -> Result<Url, String> {
        let url =
            Url::parse(url).map_err(|error| format!("{:?} is not a URL: {error}", hide_signature(url)))?;
        match allowlist::check(&url, &self.allowed) {
            Ok(()) => Ok(url),
            Err(Refusal::Elsewhere) => Err(format!(
                "{}://{} is not below an address that the servers allow; whoever runs them can add it to [reports] \
                 webhooks in their configuration",
                url.scheme(),
                url.host_str().unwrap_or_default()
            )),
            Err(refusal) => Err(format!("the URL {refusal}")),
        }
    }
}

/// A client for calls below `allowed`. Only calls over https use the proxy, and only they need the system's
/// certificates of authorities. So a fault in either is a warning, and does not keep the server from starting.
pub fn client(allowed: &[Url], proxy: Option<Proxy>) -> Result<Client, String> {
    rebound_tls::install_crypto_provider();
    let warn = |fix: &str| {
        if allowed.iter().any(|url| url.scheme() == "https") {
            tracing::warn!(fix, "calls over https to webhooks or for ACME may fail");
        }
    };
    if proxy
        .as_ref()
        .is_some_and(|proxy| reqwest::Proxy::https(&proxy.url).is_err())
    {
        warn("HTTPS_PROXY is not a URL");
    }
    let built = builder(proxy.as_ref()).build().or_else(|_| {
        warn("install the package ca-certificates, and restart the server");
        builder(proxy.as_ref()).tls_certs_only([]).build()
    });
    built.map_err(|error| chain(&error))
}

/// A client that follows no redirect. It leaves out a proxy that is not a URL.
pub(super) fn builder(proxy: Option<&Proxy>) -> ClientBuilder {
    let builder = Client::builder()
        .user_agent(concat!("rebound/", env!("CARGO_PKG_VERSION")))
        .redirect(redirect::Policy::none())
        .no_proxy()
        .timeout(TIMEOUT);
    match proxy.map(|proxy| (reqwest::Proxy::https(&proxy.url), &proxy.except)) {
        Some((Ok(proxy), except)) => builder.proxy(proxy.no_proxy(NoProxy::from_string(except))),
        _ => builder,
    }
}

#[tonic::async_trait]
impl Receivers for ReportReceivers {
    fn has_bucket(&self) -> bool {
        self.bucket.is_some()
    }

    async fn copy(&self, path: &str, json: &[u8]) -> Result<(), SendError> {
        let Some((bucket, prefix)) = &self.bucket else {
            return Ok(());
        };
        let key = format!("{prefix}{}/{path}", self.cluster);
        let put = self.buckets.put_once(bucket, &key, json).await;
        if put.map_err(not_taken)?.is_none_or(|first| first[..] == *json) {
            return Ok(());
        }
        // An earlier visit had this id. The second key depends only on the content, so a repeat finds it.
        let digest = Digest::of(json).to_string();
        let key = format!("{}-{digest:.16}.json", key.trim_end_matches(".json"));
        let put = self.buckets.put_once(bucket, &key, json).await;
        put.map(drop).map_err(not_taken)
    }

    async fn replace(&self, path: &str, content: &[u8]) -> Result<(), SendError> {
        let Some((bucket, prefix)) = &self.bucket else {
            return Ok(());
        };
        let key = format!("{prefix}{}/{path}", self.cluster);
        let put = self.buckets.replace(bucket, &key, content).await;
        put.map_err(not_taken)
    }

    async fn check_destination(&self, destination: &str) -> Result<(), SendError> {
        destination::check(&self.destinations, destination).await
    }

    async fn write(&self, destination: &str, path: &str, content: bytes::Bytes) -> Result<(), SendError> {
        destination::write(&self.destinations, destination, path, content).await
    }

    fn daily(&self) -> Option<&DailySettings> {
        self.daily.as_ref()
    }

    async fn publish(&self, topic: &str, subject: &str, text: &str) -> Result<(), SendError> {
        let published = sns::publish(&self.access, topic, subject, text).await;
        published.map_err(|error| error.to_string().into())
    }

    fn check(&self, url: &str) -> Result<(), String> {
        self.allowed_url(url).map(drop)
    }

    async fn post(
        &self,
        url: &str,
        headers: Vec<(&'static str, String)>,
        json: Vec<u8>,
    ) -> Result<String, SendError> {
        let mut request = self
            .client
            .post(self.allowed_url(url)?)
            .header("content-type", "application/json");
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let answer = request.body(json).send().await;
        let mut answer = answer.map_err(|error| chain(&error.without_url()))?;
        let status = answer.status();
        let text = answer.chunk().await.ok().flatten().unwrap_or_default();
        let text =
            String::from_utf8_lossy(&text[..text.len().min(ANSWER_BYTES)]).replace(char::is_control, " ");
        if status.is_success() {
            return Ok(format!("{status} {text}").trim_end().to_owned());
        }
        let header = answer.headers().get(RETRY_AFTER);
        let wait =
            header.and_then(|value| rebound_text::retry_after(value.to_str().ok()?, SystemTime::now()));
        Err(SendError {
            why: status.to_string(),
            detail: text.trim().to_owned(),
            is_gone: status == StatusCode::GONE,
            retry_after: wait.unwrap_or_default(),
        })
    }
}

fn not_taken(error: AwsError) -> SendError {
    SendError {
        detail: error.to_string(),
        ..SendError::from("the bucket did not take the copy".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn calls_over_https_go_through_the_proxy_unless_their_host_is_excepted() {
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let receiver = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for (except, is_proxied) in [("a.example", true), ("a.example,127.0.0.1", false)] {
            let setting = Proxy {
                url: format!("http://{}", proxy.local_addr().unwrap()),
                except: except.to_owned(),
            };
            let url = format!("https://{}/", receiver.local_addr().unwrap());
            let calling = tokio::spawn(client(&[], Some(setting)).unwrap().post(url).send());
            let (mut stream, _) = tokio::select! {
                accepted = proxy.accept() => accepted.unwrap(),
                accepted = receiver.accept() => accepted.unwrap(),
            };
            let mut first = [0; 7];
            stream.read_exact(&mut first).await.unwrap();
            assert_eq!(first == *b"CONNECT", is_proxied, "{except}");
            calling.abort();
        }
    }

    /// The test starts itself again, because the environment says where certificates are.
    #[test]
    fn a_system_without_certificates_gets_a_client() {
        const NOWHERE: &str = "/dev/null/none";
        if std::env::var("SSL_CERT_FILE").is_ok_and(|file| file == NOWHERE) {
            client(&[], None).unwrap();
            return;
        }
        let again = Command::new(std::env::current_exe().unwrap())
            .arg("a_system_without_certificates_gets_a_client")
            .envs([("SSL_CERT_FILE", NOWHERE), ("SSL_CERT_DIR", NOWHERE)])
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&again.stdout);
        assert!(said.contains("ok. 1 passed"), "{said}");
    }
}
