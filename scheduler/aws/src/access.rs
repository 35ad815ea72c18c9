//! Access to AWS, the same for all its services: credentials, endpoint, time limits.

use std::net::SocketAddr;
use std::time::Duration;

use aws_config::identity::IdentityCache;
use aws_config::retry::RetryConfig;
use aws_config::stalled_stream_protection::StalledStreamProtectionConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_credential_types::Credentials;
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::{Builder, Connector, tls};

use crate::credentials::Renewed;

/// Time limit of one request to AWS, and the longest silence while an object is sent or received.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Longest wait before the second try of a request. The wait before the third is at most twice as long.
const FIRST_BACKOFF: Duration = Duration::from_millis(200);

/// The proxy for calls to AWS. Only calls with TLS use it, so the metadata service is always asked directly.
#[derive(Clone)]
pub struct Proxy {
    /// The proxy's URL, from `HTTPS_PROXY`. It may contain a password.
    pub url: String,
    /// The hosts that are called directly, from `NO_PROXY`.
    pub except: String,
}

impl Proxy {
    /// The proxy that the environment names, in upper or lower case.
    pub fn from_env() -> Option<Proxy> {
        let var = |name: &str| {
            let set = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
            set(name).or_else(|| set(&name.to_lowercase()))
        };
        let url = var("HTTPS_PROXY")?;
        Some(Proxy {
            url: if url.contains("://") {
                url
            } else {
                format!("http://{url}")
            },
            except: var("NO_PROXY").unwrap_or_default(),
        })
    }
}

/// How this program reaches AWS; see the module.
#[derive(Clone, Debug, Default)]
pub struct Access {
    /// Address to use instead of Amazon's endpoints, such as `http://127.0.0.1:5000`.
    pub endpoint: Option<String>,
    /// Id and secret of an access key. Without one, the SDK searches the usual places: the environment, `~/.aws`, and
    /// the machine's instance profile.
    pub keys: Option<(String, String)>,
}

impl Access {
    /// Access to Amazon, or to the local stand-in at `address` if one is given.
    pub fn or_local(address: Option<SocketAddr>) -> Access {
        address.map_or_else(Access::default, Access::local)
    }

    /// Access to the S3 server that the usual variables of AWS's programs name, if they name one.
    pub fn named_s3() -> Option<Access> {
        let mut named = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]
            .into_iter()
            .flat_map(std::env::var);
        let endpoint = Some(named.find(|url| !url.is_empty())?);
        Some(Access { endpoint, keys: None })
    }

    /// Access to a local stand-in for Amazon, which does not check keys.
    pub fn local(address: SocketAddr) -> Access {
        Access {
            endpoint: Some(format!("http://{address}")),
            keys: Some(("local".to_owned(), "local".to_owned())),
        }
    }

    /// The configuration for clients of the SDK. It turns off the SDK's retries, because only the caller knows whether
    /// and when a request may be repeated.
    pub async fn load(&self, region: &str) -> SdkConfig {
        self.load_behind(Proxy::from_env(), region).await
    }

    /// Like [`Access::load`], for requests that are safe to repeat. The SDK tries each up to three times, because a
    /// healthy AWS also fails or throttles a request now and then.
    pub async fn load_with_retries(&self, region: &str) -> SdkConfig {
        let retries = RetryConfig::standard().with_initial_backoff(FIRST_BACKOFF);
        let config = self.load(region).await.into_builder();
        config.retry_config(retries).build()
    }

    async fn load_behind(&self, proxy: Option<Proxy>, region: &str) -> SdkConfig {
        let proxy = proxy.and_then(|proxy| Some(ProxyConfig::https(proxy.url).ok()?.no_proxy(proxy.except)));
        let http = Builder::new().build_with_connector_fn(move |settings, components| {
            let mut connector = Connector::builder().tls_provider(tls::Provider::Rustls(CryptoMode::Ring));
            connector.set_connector_settings(settings.cloned());
            connector.set_sleep_impl(components.and_then(|all| all.sleep_impl()));
            connector.set_proxy_config(proxy.clone());
            connector.build()
        });
        let timeouts = TimeoutConfig::builder()
            .operation_timeout(REQUEST_TIMEOUT)
            .build();
        // Uploads have a watch of their own, which also covers the wait for the answer.
        let stalls = StalledStreamProtectionConfig::enabled().upload_enabled(false);
        let mut loader = aws_config::defaults(BehaviorVersion::latest())
            .http_client(http.clone())
            .credentials_provider(Renewed::new(http, Region::new(region.to_owned())))
            .identity_cache(IdentityCache::no_cache())
            .retry_config(RetryConfig::disabled())
            .timeout_config(timeouts)
            .stalled_stream_protection(stalls.grace_period(REQUEST_TIMEOUT).build())
            .region(Region::new(region.to_owned()));
        if let Some(endpoint) = &self.endpoint {
            loader = loader.endpoint_url(endpoint);
        }
        if let Some((id, secret)) = &self.keys {
            loader = loader.credentials_provider(Credentials::new(id, secret, None, None, "configuration"));
        }
        loader.load().await
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    /// The first bytes that a listener gets.
    async fn heard(listener: &TcpListener) -> [u8; 7] {
        let mut first = [0; 7];
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.read_exact(&mut first).await.unwrap();
        first
    }

    #[tokio::test]
    async fn calls_go_through_the_proxy_unless_their_host_is_excepted() {
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let service = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let access = Access {
            endpoint: Some(format!("https://{}", service.local_addr().unwrap())),
            keys: Some(("id".to_owned(), "secret".to_owned())),
        };
        let client = async |except: &str| {
            let proxy = Proxy {
                url: format!("http://{}", proxy.local_addr().unwrap()),
                except: except.to_owned(),
            };
            aws_sdk_s3::Client::new(&access.load_behind(Some(proxy), "eu-west-1").await)
        };
        for (except, is_proxied) in [("a.example", true), ("a.example,127.0.0.1", false)] {
            tokio::spawn(client(except).await.list_buckets().send());
            tokio::select! {
                first = heard(&proxy) => assert!(is_proxied && first == *b"CONNECT"),
                _ = heard(&service) => assert!(!is_proxied),
            }
        }
    }
}
