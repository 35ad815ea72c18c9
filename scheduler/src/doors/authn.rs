//! Finds out who makes a call, from the connection's certificate or from a token. The service decides what they may do.

use http::HeaderMap;
use rebound_service::audit_queue::AuditQueue;
use rebound_service::backend::Users;
use rebound_service::{ApiError, Login, Principal};
use rebound_tls::{Certificate, Proof, Refusal, Who};

use super::conn_limits::Remote;
use crate::config::TlsMode;

/// Identifies callers. Clones share all state.
#[derive(Clone)]
pub struct Authenticator {
    mode: TlsMode,
    users: Users,
    audit: AuditQueue,
}

impl Authenticator {
    /// The authenticator of a server with this TLS mode. It notes in `audit` when tokens are used.
    pub fn new(mode: TlsMode, users: Users, audit: AuditQueue) -> Authenticator {
        Authenticator { mode, users, audit }
    }

    /// Who makes a call with these headers on this connection.
    pub fn principal(&self, remote: &Remote, headers: &HeaderMap) -> Result<Principal, ApiError> {
        let is_open = self.mode == TlsMode::Off || (self.mode == TlsMode::Optional && remote.is_local());
        let principal = match &*remote.proof {
            Proof::Certificate(certificate) => {
                let admitted = self.users.admits(certificate);
                admitted.map(|()| Principal::Holder(certificate.name.who.clone()))
            }
            Proof::Refused(why @ Refusal::Expired(_)) => Err(format!(
                "{why}; people run `rebound login` with a new invitation; agents join again with their --invitation"
            )),
            Proof::Refused(why) => Err(why.to_string()),
            Proof::Plain if !is_open => Err(
                "this server speaks TLS only; run `rebound login` and leave out --server, or name --credentials; agents need \
                 --invitation".to_owned(),
            ),
            Proof::Anonymous | Proof::Web if let Some(token) = bearer(headers) => {
                return self.users.bearer(token, |hash| self.audit.used(hash));
            }
            Proof::Plain | Proof::Anonymous if is_open => Ok(Principal::Local),
            Proof::Plain | Proof::Anonymous | Proof::Web => Ok(Principal::Stranger),
        };
        principal.map_err(ApiError::unauthenticated)
    }

    /// Refuses a server that was removed from the cluster, and passes everybody else on.
    pub fn unless_removed(&self, principal: Principal) -> Result<Principal, ApiError> {
        if let Principal::Holder(Who::Server(id)) = principal {
            self.users.check_member(id).map_err(ApiError::unauthenticated)?;
        }
        Ok(principal)
    }

    /// What a caller whom [`Self::principal`] has accepted presents.
    pub fn login(&self, remote: &Remote, headers: &HeaderMap) -> Login {
        match &*remote.proof {
            Proof::Certificate(certificate) => Login::Certificate(certificate.until),
            Proof::Anonymous | Proof::Web if let Some(token) = bearer(headers) => self.users.login(token),
            _ => Login::None,
        }
    }

    /// Waits until a certificate is no longer valid, and returns the reason.
    pub async fn ends(&self, certificate: &Certificate) -> String {
        self.users.await_invalid(certificate).await
    }
}

/// The token of an `authorization: Bearer …` header. The header may have the whole line that `rebound user add --token`
/// prints, which ends with `/TOKEN`.
fn bearer(headers: &HeaderMap) -> Option<&str> {
    headers
        .get("authorization")?
        .to_str()
        .ok()?
        .strip_prefix("Bearer ")?
        .rsplit('/')
        .next()
}

#[cfg(test)]
mod tests;
