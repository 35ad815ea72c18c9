//! Sends reports out of the cluster: to S3, and to webhooks.
//!
//! A user could point a webhook at an internal service that only the server can reach (server-side request forgery).
//! So calls go only to URLs under the prefixes that the server's configuration allows, and redirects are not followed.

use std::sync::Arc;
use std::time::Duration;

use rebound_aws::allowlist::{self, Refusal};
use rebound_aws::s3::Buckets;
use rebound_service::backend::Receivers;
use reqwest::{Client, Url, redirect};

/// Time limit for a receiver's answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Longest part of a receiver's answer that is shown, in bytes.
const ANSWER_BYTES: usize = 200;

/// Where this server may send reports, and how.
pub struct ReportReceivers {
    client: Client,
    /// Allowed URL prefixes: a webhook's URL must begin with one of them.
    allowed: Vec<Url>,
    /// Bucket and prefix for copies of all reports.
    bucket: Option<(String, String)>,
    buckets: Arc<Buckets>,
    cluster: String,
}

impl ReportReceivers {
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
    ) -> Result<ReportReceivers, String> {
        // Ignore the error: it means that a TLS provider is already installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = Client::builder()
            .user_agent(concat!("rebound/", env!("CARGO_PKG_VERSION")))
            .redirect(redirect::Policy::none())
            .no_proxy()
            .timeout(TIMEOUT)
            .build()
            .map_err(|error| error.to_string())?;
        Ok(ReportReceivers {
            client,
            allowed,
            bucket,
            buckets,
            cluster: cluster.to_owned(),
        })
    }

    /// Checks the address of a webhook.
    ///
    /// # Errors
    ///
    /// An error message that says why the address cannot be used.
    fn allowed_url(&self, url: &str) -> Result<Url, String> {
        let url = Url::parse(url).map_err(|error| format!("{url:?} is not a URL: {error}"))?;
        match allowlist::check(&url, &self.allowed) {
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
}

#[tonic::async_trait]
impl Receivers for ReportReceivers {
    fn has_bucket(&self) -> bool {
        self.bucket.is_some()
    }

    async fn copy(&self, path: &str, json: &[u8]) -> Result<(), String> {
        let Some((bucket, prefix)) = &self.bucket else {
            return Ok(());
        };
        let key = format!("{prefix}{}/{path}", self.cluster);
        self.buckets.put_once(bucket, &key, json).await.map(drop)
    }

    fn check(&self, url: &str) -> Result<(), String> {
        self.allowed_url(url).map(drop)
    }

    async fn post(
        &self,
        url: &str,
        headers: Vec<(&'static str, String)>,
        json: Vec<u8>,
    ) -> Result<String, String> {
        let mut request = self
            .client
            .post(self.allowed_url(url)?)
            .header("content-type", "application/json");
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let answer = request.body(json).send().await;
        let mut answer = answer.map_err(|error| rebound_aws::chain(&error.without_url()))?;
        let status = answer.status();
        let text = answer.chunk().await.ok().flatten().unwrap_or_default();
        let text =
            String::from_utf8_lossy(&text[..text.len().min(ANSWER_BYTES)]).replace(char::is_control, " ");
        let said = format!("{status} {text}").trim_end().to_owned();
        if status.is_success() { Ok(said) } else { Err(said) }
    }
}
