//! The gRPC door. [`routes`] has the services for clients and agents, [`peers`] those for other servers. `guard` checks
//! each caller before the request is read, and `calls` passes each call on to the service.

use rebound_core::codec::client;
use rebound_core::reply::RequestError;
use rebound_service::backend::FILE_BYTES_MAX;
use rebound_service::{ApiError, ErrorCode};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};
use tower::ServiceExt as _;

use super::conn_limits::ConnLimits;
use crate::drivers::status::to_status;

mod agents;
mod calls;
mod forward;
mod guard;
mod health;
pub mod peers;
mod reflection;
pub mod relay;
mod streams;
pub mod wire;

pub use crate::drivers::status::refusal_of;
pub use agents::AgentStreams;
use calls::CallService;
pub use guard::Guard;

/// Longest request of a client, in bytes: the largest log entry, plus room for its framing.
pub const CLIENT_REQUEST_BYTES_MAX: usize = rebound_core::limits::ENTRY_BYTES_MAX + 64 * 1024;
/// Longest request to the `Access` service, in bytes. The limit is low, because anybody may call `Enrol`.
const ENROL_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of bytes in partly received requests to the `Access` service, summed over all callers.
const ENROL_BYTES_COMING_MAX: u64 = 4 * 1024 * 1024;
/// Maximum number of bytes in the unfinished uploads of all clients together. Most of them wait on the disk.
const UPLOAD_BYTES_COMING_MAX: u64 = 4 * FILE_BYTES_MAX;

/// Longest request for health or reflection, in bytes. Each has only a name.
const NAME_BYTES_MAX: usize = 4 * 1024;

/// The gRPC services for clients and agents with their limits, ready for tonic.
pub fn routes(guard: &Guard, agents: AgentStreams, limits: &ConnLimits) -> Routes {
    let galleries = CallService {
        calls: guard.calls.clone(),
        request_bytes_max: wire::AGENT_MESSAGE_BYTES_MAX,
        answer_bytes_max: usize::MAX,
    };
    let health = health::server(agents.handle.clone()).max_decoding_message_size(NAME_BYTES_MAX);
    let reflection = reflection::builder().build_v1().expect("a test builds it");
    let reflection = reflection.max_decoding_message_size(NAME_BYTES_MAX);
    let alpha = reflection::builder().build_v1alpha().expect("a test builds it");
    let alpha = alpha.max_decoding_message_size(NAME_BYTES_MAX);
    let routes = client_routes(&agents, limits);
    with_service(routes, "Galleries", guard.protect(galleries))
        .add_service(limits.apart(ENROL_BYTES_COMING_MAX).guard(guard.protect(health)))
        .add_service(limits.guard(guard.protect(reflection)))
        .add_service(limits.guard(guard.protect(alpha)))
        .add_service(guard.protect(agents))
}

/// The gRPC services for clients. The port for peers has them too, for forwarded calls, and so has the web door.
pub(super) fn client_routes(agents: &AgentStreams, limits: &ConnLimits) -> Routes {
    let (guard, forwarder) = (&agents.guard, agents.relays.forwarder());
    let (request, answer) = (CLIENT_REQUEST_BYTES_MAX, wire::ANSWER_BYTES_MAX);
    let (part, uploads) = (
        wire::AGENT_MESSAGE_BYTES_MAX,
        limits.apart(UPLOAD_BYTES_COMING_MAX),
    );
    let own = [
        ("Jobs", request, answer, limits.clone()),
        ("Fleet", request, answer, limits.clone()),
        ("Operator", request, answer, limits.clone()),
        ("Recognisers", part, answer, uploads.clone()),
        ("Files", part, answer, uploads),
        (
            "Access",
            ENROL_BYTES_MAX,
            usize::MAX,
            limits.apart(ENROL_BYTES_COMING_MAX),
        ),
    ];
    let of_application = guard
        .calls
        .services
        .iter()
        .map(|service| match service.upload_bytes_max {
            Some(bytes) => (service.name, part, answer, limits.apart(bytes)),
            None => (service.name, request, answer, limits.clone()),
        });
    let mut routes = Routes::default();
    for (name, request_bytes_max, answer_bytes_max, limits) in own.into_iter().chain(of_application) {
        let service = CallService {
            calls: guard.calls.clone(),
            request_bytes_max,
            answer_bytes_max,
        };
        let service = limits.guard(guard.protect(forwarder.before(service)));
        let service = InterceptedService::new(service, check_protocol);
        routes = with_service(
            routes,
            name,
            service.map_response(|response| response.map(Body::new)),
        );
    }
    routes
}

/// Like [`Routes::add_service`], which takes a service's name from its type.
fn with_service<S>(routes: Routes, name: &str, service: S) -> Routes
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = !, Future: Send>,
    S: Clone + Send + Sync + 'static,
{
    let service = service.map_request(|request: http::Request<_>| request.map(Body::new));
    let path = format!("/rebound.v1.{name}/{{*rest}}");
    routes.into_axum_router().route_service(&path, service).into()
}

/// Refuses a client that declares another protocol version, and tells it which one this server speaks.
fn check_protocol(request: Request<()>) -> Result<Request<()>, Status> {
    let said = request.metadata().get(client::PROTOCOL_KEY);
    match said.map(|said| client::protocol(said.to_str().unwrap_or("?"))) {
        None | Some(Ok(())) => Ok(request),
        Some(Err(rejected)) => {
            tracing::warn!(why = %rejected, "a client's call was refused");
            let error = ApiError::new(ErrorCode::FailedPrecondition, rejected.to_string());
            let details = client::refusal(&RequestError::Rejected(rejected), String::new());
            Err(to_status(error.with_details(details)))
        }
    }
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1;

    use super::*;

    #[test]
    fn a_client_from_the_future_is_told_which_protocol_is_spoken() {
        let call = |said: Option<&'static str>| {
            let mut request = Request::new(());
            if let Some(said) = said {
                let said = tonic::metadata::MetadataValue::from_static(said);
                request.metadata_mut().insert(client::PROTOCOL_KEY, said);
            }
            check_protocol(request).map(|_| ())
        };
        assert!(call(None).is_ok(), "any other gRPC client");
        assert!(call(Some("1")).is_ok());
        for future in ["2", "1.1", "", "-1"] {
            let status = call(Some(future)).unwrap_err();
            let refusal = refusal_of(&status);
            assert_eq!(
                (refusal.kind(), refusal.field.as_str()),
                (v1::refusal::Kind::Rejected, "protocol")
            );
            assert!(status.message().contains("this server 1;"), "{status}");
        }
    }
}
