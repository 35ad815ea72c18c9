//! The gRPC door. [`routes`] has the services for clients and agents, [`peers`] those for other servers. `guard` checks
//! each caller before the request is read, and `calls` passes each call on to the service.

use rebound_core::codec::client;
use rebound_core::reply::RequestError;
use rebound_proto::v1;
use rebound_service::backend::FILE_BYTES_MAX;
use rebound_service::{ApiError, ErrorCode};
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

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
use calls::Calls;
pub use guard::Guard;

/// Longest request of a client, in bytes: the largest log entry, plus room for its framing.
pub const CLIENT_REQUEST_BYTES_MAX: usize = rebound_core::limits::ENTRY_BYTES_MAX + 64 * 1024;
/// Longest request to the `Access` service, in bytes. The limit is low, because anybody may call `Enrol`.
const ENROL_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of bytes in partly received requests to the `Access` service, summed over all callers.
const ENROL_BYTES_COMING_MAX: u64 = 4 * 1024 * 1024;
/// Maximum number of bytes in the unfinished uploads of all clients together. Most of them wait on the disk.
const UPLOAD_BYTES_COMING_MAX: u64 = 4 * FILE_BYTES_MAX;
/// The same for photos of visits: room for 512 of the largest, so that slow senders keep nobody out.
const PHOTO_BYTES_COMING_MAX: u64 = 512 * rebound_proto::limits::UPLOAD_BYTES_MAX;

/// Longest request for health or reflection, in bytes. Each has only a name.
const NAME_BYTES_MAX: usize = 4 * 1024;

/// The gRPC services for clients and agents with their limits, ready for tonic.
pub fn routes(guard: &Guard, agents: AgentStreams, limits: &ConnLimits) -> Routes {
    let galleries = v1::galleries_server::GalleriesServer::new(Calls(guard.service.clone()))
        .max_decoding_message_size(wire::AGENT_MESSAGE_BYTES_MAX);
    let health = health::server(agents.handle.clone()).max_decoding_message_size(NAME_BYTES_MAX);
    let reflection = reflection::builder().build_v1().expect("a test builds it");
    let reflection = reflection.max_decoding_message_size(NAME_BYTES_MAX);
    let alpha = reflection::builder().build_v1alpha().expect("a test builds it");
    let alpha = alpha.max_decoding_message_size(NAME_BYTES_MAX);
    client_routes(&agents, limits)
        .add_service(limits.apart(ENROL_BYTES_COMING_MAX).guard(guard.protect(health)))
        .add_service(limits.guard(guard.protect(reflection)))
        .add_service(limits.guard(guard.protect(alpha)))
        .add_service(guard.protect(galleries))
        .add_service(guard.protect(agents))
}

/// The gRPC services for clients. The port for peers has them too, for forwarded calls, and so has the web door.
pub(super) fn client_routes(agents: &AgentStreams, limits: &ConnLimits) -> Routes {
    let (guard, forwarder) = (&agents.guard, agents.relays.forwarder());
    let calls = Calls(guard.service.clone());
    macro_rules! for_clients {
        ($server:ty, $request_bytes_max:expr, $answer_bytes_max:expr, $limits:expr) => {{
            let server = <$server>::new(calls.clone())
                .max_decoding_message_size($request_bytes_max)
                .max_encoding_message_size($answer_bytes_max);
            InterceptedService::new(
                $limits.guard(guard.protect(forwarder.before(server))),
                check_protocol,
            )
        }};
    }
    use v1::{access_server as access, files_server as files, fleet_server as fleet, jobs_server as jobs};
    use v1::{operator_server as operator, shelf_server as shelf};
    let (request, answer) = (CLIENT_REQUEST_BYTES_MAX, wire::ANSWER_BYTES_MAX);
    let (uploads, enrolments) = (
        limits.apart(UPLOAD_BYTES_COMING_MAX),
        limits.apart(ENROL_BYTES_COMING_MAX),
    );
    let part = wire::AGENT_MESSAGE_BYTES_MAX;
    Routes::new(for_clients!(jobs::JobsServer<_>, request, answer, limits))
        .add_service(for_clients!(shelf::ShelfServer<_>, request, answer, limits))
        .add_service(for_clients!(
            v1::insight_server::InsightServer<_>,
            request,
            answer,
            limits
        ))
        .add_service(for_clients!(fleet::FleetServer<_>, request, answer, limits))
        .add_service(for_clients!(operator::OperatorServer<_>, request, answer, limits))
        .add_service(for_clients!(
            v1::recognisers_server::RecognisersServer<_>,
            part,
            answer,
            uploads
        ))
        .add_service(for_clients!(files::FilesServer<_>, part, answer, uploads))
        .add_service(for_clients!(
            v1::uploads_server::UploadsServer<_>,
            part,
            answer,
            limits.apart(PHOTO_BYTES_COMING_MAX)
        ))
        .add_service(for_clients!(
            access::AccessServer<_>,
            ENROL_BYTES_MAX,
            usize::MAX,
            enrolments
        ))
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
