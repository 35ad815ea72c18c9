//! Sends requests to providers of OpenID Connect.
//!
//! A tenant chooses the issuer, and the issuer names further addresses. So each request must go to a well-known provider,
//! or below an address that the server's configuration allows.

use std::io;
use std::time::Duration;

use rebound_aws::{Proxy, allowlist, chain};
use rebound_service::backend::oidc::{HttpRequest, HttpResponse, Transport};
use reqwest::header::{CONNECTION, HeaderValue};
use reqwest::{Certificate, Client, Url};

use super::receivers;

const TIMEOUT: Duration = Duration::from_secs(8);
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// The hosts of Entra ID and Google, and the domains of Okta.
const HOSTS: [&str; 6] = [
    "login.microsoftonline.com",
    "graph.microsoft.com",
    "accounts.google.com",
    "oauth2.googleapis.com",
    "openidconnect.googleapis.com",
    "www.googleapis.com",
];
const DOMAINS: [&str; 3] = [".okta.com", ".okta-emea.com", ".oktapreview.com"];

pub struct ProviderCalls {
    pub client: Client,
    /// The setting `web.providers`.
    pub allowed: Vec<Url>,
}

fn is_allowed(url: &Url, allowed: &[Url]) -> bool {
    let is_known = |host: &str| HOSTS.contains(&host) || DOMAINS.iter().any(|domain| host.ends_with(domain));
    (url.scheme() == "https" && url.port().is_none() && url.domain().is_some_and(is_known))
        || allowlist::check(url, allowed).is_ok()
}

#[tonic::async_trait]
impl Transport for ProviderCalls {
    async fn send(&self, request: HttpRequest, authority: &str) -> io::Result<HttpResponse> {
        let failed = |error: reqwest::Error| io::Error::other(chain(&error.without_url()));
        let mut request = reqwest::Request::try_from(request).map_err(failed)?;
        if !is_allowed(request.url(), &self.allowed) {
            let origin = request.url().origin().ascii_serialization();
            return Err(io::Error::other(format!(
                "the servers may not call {origin}; whoever runs them can add it to [web] providers"
            )));
        }
        *request.timeout_mut() = Some(TIMEOUT);
        // A provider may close an idle connection just as it is used again, and a code cannot be sent twice.
        request
            .headers_mut()
            .insert(CONNECTION, HeaderValue::from_static("close"));
        let client = match authority {
            "" => self.client.clone(),
            pem => {
                let trusted = Certificate::from_pem_bundle(pem.as_bytes()).map_err(failed)?;
                let builder = receivers::builder(Proxy::from_env().as_ref());
                builder.tls_certs_only(trusted).build().map_err(failed)?
            }
        };
        let mut answer = client.execute(request).await.map_err(failed)?;
        let mut whole = HttpResponse::default();
        *whole.status_mut() = answer.status();
        whole.headers_mut().clone_from(answer.headers());
        while let Some(part) = answer.chunk().await.map_err(failed)? {
            whole.body_mut().extend_from_slice(&part);
            if whole.body().len() > ANSWER_BYTES_MAX {
                return Err(io::Error::other("its answer has more than 1 MiB"));
            }
        }
        Ok(whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_and_listed_providers_are_called() {
        let allows = |url: &str| {
            is_allowed(
                &url.parse().unwrap(),
                &["https://id.example.com/realm/".parse().unwrap()],
            )
        };
        assert!(
            [
                "https://example.okta.com/oauth2",
                "https://accounts.google.com/",
                "https://id.example.com/realm/keys"
            ]
            .into_iter()
            .all(allows)
        );
        assert!(
            ![
                "http://accounts.google.com/",
                "https://notokta.com/",
                "https://a.okta.com:8443/",
                "https://id.example.com/"
            ]
            .into_iter()
            .any(allows)
        );
    }
}
