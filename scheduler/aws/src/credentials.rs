//! Looks for credentials anew each minute, so that new keys and a new role need no restart. The SDK alone reads a file
//! of keys once, and keeps a role's credentials for hours.

use std::time::{Duration, Instant, SystemTime};

use aws_config::default_provider::credentials::DefaultCredentialsChain;
use aws_config::provider_config::ProviderConfig;
use aws_config::{BehaviorVersion, Region};
use aws_credential_types::Credentials;
use aws_credential_types::provider::{self, ProvideCredentials, future};
use aws_sdk_s3::config::SharedHttpClient;
use tokio::sync::Mutex;

const RENEW_EVERY: Duration = Duration::from_secs(60);

/// The credentials in the SDK's usual places.
#[derive(Debug)]
pub(crate) struct Renewed {
    http: SharedHttpClient,
    region: Region,
    /// The last that were found, and the time of the last search.
    last: Mutex<Option<(Credentials, Instant)>>,
}

impl Renewed {
    pub fn new(http: SharedHttpClient, region: Region) -> Renewed {
        let last = Mutex::default();
        Renewed { http, region, last }
    }

    async fn current(&self) -> provider::Result {
        let mut last = self.last.lock().await;
        last.take_if(|(known, _)| {
            known
                .expiry()
                .is_some_and(|at| at <= SystemTime::now() + RENEW_EVERY)
        });
        if let Some((known, _)) = last.as_ref().filter(|(_, at)| at.elapsed() < RENEW_EVERY) {
            return Ok(known.clone());
        }
        let config = ProviderConfig::without_region()
            .with_http_client(self.http.clone())
            .with_behavior_version(Some(BehaviorVersion::latest()));
        let places = DefaultCredentialsChain::builder()
            .configure(config)
            .region(self.region.clone());
        let found = places.build().await.provide_credentials().await;
        // A file may be half written, or the metadata service busy.
        let found = found.or_else(|error| last.take().map(|(known, _)| known).ok_or(error))?;
        *last = Some((found.clone(), Instant::now()));
        Ok(found)
    }
}

impl ProvideCredentials for Renewed {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(self.current())
    }
}
