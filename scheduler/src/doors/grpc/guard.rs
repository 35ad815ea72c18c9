//! Checks each caller before the request's body is read, and attaches the [`CallContext`] to the request.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, Request, Uri};
use rebound_proto::{ACTOR_KEY, ENVIRONMENT_KEY, STALE_KEY};
use rebound_service::{ApiError, CallContext, Calls, Claims, ErrorCode, Service};
use rebound_tls::Proof;
use tonic::body::Body;
use tonic::{Extensions, Status};

use super::forward::caller;
use crate::doors::authn::Authenticator;
use crate::doors::conn_limits::Remote;
use crate::doors::middleware::{Answer, Middleware, Wrapped};
use crate::drivers::status::to_status;

/// Checks callers; see the module.
#[derive(Clone)]
pub struct Guard {
    pub service: Arc<Service>,
    pub calls: Arc<Calls>,
    pub authn: Authenticator,
}

impl Guard {
    /// Puts the guard in front of a gRPC service.
    pub fn protect<S>(&self, inner: S) -> Wrapped<Guard, S> {
        Wrapped(self.clone(), inner)
    }

    fn admit(&self, request: &Request<Body>) -> Result<CallContext, ApiError> {
        let remote = caller(&self.authn, request)?;
        let name = call_name(request.uri());
        let mut principal = self.authn.principal(&remote, request.headers());
        // Many load balancers check health without TLS.
        if name.starts_with("/grpc.health.v1.") {
            principal = Ok(rebound_service::Principal::Stranger);
        }
        // `Peers/Raft` refuses a removed server itself, with an answer that makes the server stop.
        if name != "Peers/Raft" {
            principal = principal.and_then(|principal| self.authn.unless_removed(principal));
        }
        let principal = principal.inspect_err(|error| self.audit_stranger(&remote, name, error))?;
        let call = CallContext::new(principal, remote.ip(), claims(request.headers()));
        self.service.check(&call, name, self.calls.rule(name)?)?;
        Ok(call.with_login(self.authn.login(&remote, request.headers())))
    }

    /// Records a call whose credentials were refused.
    fn audit_stranger(&self, remote: &Remote, name: &str, error: &ApiError) {
        if error.code != ErrorCode::Unauthenticated {
            return;
        }
        let who = match &*remote.proof {
            Proof::Certificate(certificate) => Some(&certificate.name.who),
            _ => None,
        };
        // gRPC's standard calls have whole paths as names.
        let is_known = !name.starts_with('/') && self.calls.rule(name).is_ok();
        let name = if is_known { name } else { "an unknown call" };
        let address = remote.ip().map(|ip| ip.to_string()).unwrap_or_default();
        self.service
            .audit_queue()
            .refused(who, &address, name, &error.message);
    }
}

/// The name of the call at this address, such as `Jobs/Open`.
pub(super) fn call_name(uri: &Uri) -> &str {
    uri.path().trim_start_matches("/rebound.v1.")
}

/// Takes the context that the guard has attached to a request.
pub(super) fn context(extensions: &mut Extensions) -> Result<CallContext, Status> {
    extensions
        .remove()
        .ok_or_else(|| Status::internal("the caller was not checked"))
}

fn claims(headers: &HeaderMap) -> Claims {
    let text = |key| headers.get(key).map(|value| value.to_str().unwrap_or_default());
    // A name that is not visible ASCII becomes empty here. An empty environment is refused later.
    Claims {
        environment: text(ENVIRONMENT_KEY).map(str::to_owned),
        actor: text(ACTOR_KEY).map(str::to_owned),
        timeout: text("grpc-timeout")
            .and_then(grpc_timeout)
            .map(Duration::from_micros),
        accepts_stale: headers.contains_key(STALE_KEY),
    }
}

/// Parses gRPC's `grpc-timeout` header (up to 8 digits and a unit) into µs.
fn grpc_timeout(text: &str) -> Option<u64> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = digits.parse().ok().filter(|_| digits.len() <= 8)?;
    match unit {
        "H" => Some(number * 3_600_000_000),
        "M" => Some(number * 60_000_000),
        "S" => Some(number * 1_000_000),
        "m" => Some(number * 1_000),
        "u" => Some(number),
        "n" => Some(number / 1_000),
        _ => None,
    }
}

impl Middleware for Guard {
    fn handle(&self, mut request: Request<Body>, next: impl FnOnce(Request<Body>) -> Answer) -> Answer {
        match self.admit(&request) {
            Ok(call) => {
                request.extensions_mut().insert(call);
                next(request)
            }
            Err(error) => Box::pin(async move { Ok(to_status(error).into_http()) }),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use rebound_core::state::{Founder, State};
    use rebound_core::types::ReplicaId;
    use rebound_proto::v1;
    use rebound_service::Principal;
    use rebound_service::jobs::Jobs;
    use rebound_tls::{Role, Who};
    use tonic::Code;
    use tonic::codegen::Service as _;

    use super::*;
    use crate::config::TlsMode;
    use crate::doors::grpc::calls::CallService;
    use crate::drivers::peers::roster::Roster;
    use crate::node::queues;
    use crate::server::testing;

    /// The guard of a server that requires credentials, and has no replica.
    fn guard() -> Guard {
        let own = Founder::named(ReplicaId(1));
        let roster = Roster::new("c-1".into(), own.clone(), &[own], &State::new());
        let guard = testing::agents(Arc::new(roster), &queues().0.handle).guard;
        let authn = Authenticator::new(TlsMode::Required, Default::default(), Default::default());
        Guard { authn, ..guard }
    }

    #[tokio::test]
    async fn a_caller_without_credentials_is_refused_before_its_request_has_arrived() {
        let guard = guard();
        let mut jobs = guard.protect(CallService {
            calls: guard.calls.clone(),
            request_bytes_max: usize::MAX,
            answer_bytes_max: usize::MAX,
        });
        let never = futures_util::stream::pending::<Result<hyper::body::Frame<bytes::Bytes>, Status>>();
        let request =
            Request::post("/rebound.v1.Jobs/Open").body(Body::new(http_body_util::StreamBody::new(never)));
        let response = jobs
            .call(request.unwrap())
            .now_or_never()
            .expect("it does not wait")
            .unwrap();
        let status = Status::from_header_map(response.headers()).unwrap();
        assert_eq!(status.code(), Code::Unauthenticated);
    }

    #[tokio::test]
    async fn the_service_checks_the_role_even_if_a_door_has_not() {
        let service = guard().service;
        let cancel = async |role| {
            let (environment, name) = ("north".into(), "ada".into());
            let ada = Principal::Holder(Who::Client {
                environment,
                role,
                name,
            });
            let call = CallContext::new(ada, None, Claims::default());
            Jobs(&service)
                .cancel(&call, v1::CancelRequest::default())
                .await
                .unwrap_err()
                .code
        };
        assert_eq!(cancel(Role::Reader).await, ErrorCode::PermissionDenied);
        assert_eq!(
            cancel(Role::Submitter).await,
            ErrorCode::FailedPrecondition,
            "no server leads"
        );
    }

    fn claims_of(key: &'static str, value: &str) -> Claims {
        let mut headers = HeaderMap::new();
        headers.insert(key, value.as_bytes().try_into().unwrap());
        claims(&headers)
    }

    #[test]
    fn time_limits_are_read_in_every_unit() {
        let limit = |text| claims_of("grpc-timeout", text).timeout;
        assert_eq!(limit("200m"), Some(Duration::from_millis(200)));
        assert_eq!(limit("1H"), Some(Duration::from_secs(3600)));
        assert_eq!(limit("0n"), Some(Duration::ZERO));
        for bad in ["", "m", "999999999S", "1x", "-1S", "é"] {
            assert_eq!(limit(bad), None, "{bad}");
        }
    }

    #[test]
    fn an_unreadable_environment_is_not_the_default_one() {
        let named = |text| claims_of(ENVIRONMENT_KEY, text).environment;
        assert_eq!(named("shelves").as_deref(), Some("shelves"));
        assert_eq!(named("é").as_deref(), Some(""));
        assert_eq!(claims(&HeaderMap::new()).environment, None);
    }
}
