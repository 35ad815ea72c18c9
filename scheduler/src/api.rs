//! gRPC services for clients, operators and agents: they translate between the wire format and the questions that the
//! replica answers. [`services`] builds them; [`Api`] holds what they share.

use std::sync::Arc;

use identity::Identities;
use prost::Message as _;
use rebound_core::codec::client;
use rebound_core::command::AuditedCall;
use rebound_core::limits::{ASK_TIMEOUT, NAME_BYTES_MAX};
use rebound_core::replica::{Answer, Outlook, Read, Request as Asked};
use rebound_core::reply::{Refused, Rejected, Reply};
use rebound_core::types::{Caller, TraceId};
use rebound_ec2::identity::Certificates;
use rebound_proto::{ACTOR_KEY, AGE_KEY, ENVIRONMENT_KEY, INDEX_KEY, STALE_KEY, v1};
use tokio::sync::Semaphore;
use tonic::metadata::MetadataMap;
use tonic::service::interceptor::InterceptedService;
use tonic::{Code, Request, Response, Status};

use crate::access::Known;
use crate::config::Config;
use crate::entrance::Entrance;
use crate::files::Files;
use crate::galleries::Galleries;
use crate::gate::{Gate, Scope};
use crate::node::{Answered, Handle, doors};
use crate::notes::Notes;
use crate::relay::Relays;
use crate::reports::Reports;
use crate::roster::Roster;
use crate::secure::Secure;
use crate::telemetry;

mod access;
pub mod agents;
mod backup;
pub(crate) mod files;
mod fleet;
mod flights;
mod identity;
pub mod jobs;
pub mod operator;
mod shelf;
mod tenant;
pub mod wire;
mod write;

/// Longest request of a client, in bytes: the largest log entry, plus room for its framing.
pub const CLIENT_REQUEST_BYTES_MAX: usize = rebound_core::limits::ENTRY_BYTES_MAX + 64 * 1024;
/// Longest request to the `Access` service, in bytes. The limit is low, because anybody may call `Enrol`.
const ENROL_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of bytes in partly received requests to the `Access` service, summed over all callers.
const ENROL_BYTES_COMING_MAX: u64 = 4 * 1024 * 1024;
/// Longest message from an agent to this server, in bytes.
pub const AGENT_MESSAGE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Longest answer or message from this server to a client or an agent, in bytes. Only the `Access` service has no such
/// limit.
pub const ANSWER_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The environment of workers, and of callers for whom neither the request nor their credentials name one.
pub(crate) const ENVIRONMENT: &str = "default";
/// The header with the caller's IP address. If an admin calls in another environment, a space and the admin's own
/// environment follow. The gate sets this header, and overwrites any value that the caller sent.
pub(crate) const FROM_KEY: &str = "rebound-from";
/// The environment of `ping` requests, which only increment a counter to test whether the cluster commits. A caller who
/// sees only its own environment pings in that environment instead.
const PROBE_ENVIRONMENT: &str = "_probe";

/// What the gRPC services for clients and agents share.
#[derive(Clone)]
pub struct Api {
    handle: Handle,
    config: Arc<Config>,
    roster: Arc<Roster>,
    backups: Arc<Semaphore>,
    relays: Relays,
    /// Verifies that each joining agent runs on the machine that it names. `None`: no verification.
    identities: Option<Identities>,
    /// Signs certificates, if this server has an authority.
    secure: Secure,
    /// Says if a certificate still counts.
    known: Known,
    /// Calls for the audit log.
    notes: Notes,
    /// Makes shelf reports.
    reports: Option<Reports>,
    /// The file store, and the galleries in it.
    files: Option<(Files, Galleries)>,
}

impl Api {
    /// Creates the services for clients and agents. They do not verify on which machines agents run; see
    /// [`Api::knowing`].
    pub fn new(handle: Handle, config: Arc<Config>, roster: Arc<Roster>) -> Api {
        let relays = Relays::new(roster.clone(), handle.leader());
        Api {
            handle,
            config,
            roster,
            relays,
            backups: Arc::new(Semaphore::new(backup::BACKUPS_MAX)),
            identities: None,
            secure: Secure::default(),
            known: Known::default(),
            notes: Notes::default(),
            reports: None,
            files: None,
        }
    }

    /// Makes the services answer calls about shelf reports.
    #[must_use]
    pub fn reporting(self, reports: Reports) -> Api {
        Api {
            reports: Some(reports),
            ..self
        }
    }

    /// Uses Amazon's certificates to verify that each joining agent runs on the machine that it names. `None`: no
    /// verification.
    #[must_use]
    pub fn knowing(self, certificates: Option<Certificates>) -> Api {
        Api {
            identities: certificates.map(Identities::new),
            ..self
        }
    }

    /// Makes the services check agents' certificates against `known`, and end an agent's stream once its certificate is
    /// no longer accepted. Handlers use `notes` to record calls in the audit log.
    #[must_use]
    pub fn admitting(self, known: Known, notes: Notes) -> Api {
        Api { known, notes, ..self }
    }

    /// Records a call in the audit log. `why` is the reason why the call was refused; it is empty if the call was
    /// answered.
    fn note_call(&self, from: &From, call: String, why: &str) {
        let caller = from.caller.clone();
        // If an admin acts in another environment, `from` has the address and the admin's own environment.
        let (from, environment, call) = match caller.from.split_once(' ') {
            Some((address, home)) => {
                let call = format!("{call} in environment {}", caller.environment);
                (address.to_owned(), home.to_owned(), call)
            }
            None => (caller.from, caller.environment, call),
        };
        self.notes.call(AuditedCall {
            environment,
            actor: caller.actor,
            from,
            call,
            why: why.to_owned(),
            times: 1,
        });
    }

    async fn ask(
        &self,
        from: &From,
        trace: TraceId,
        timeout: u64,
        request: Asked,
    ) -> Result<Answered, Status> {
        let answered = self
            .handle
            .ask_as(
                from.caller.clone(),
                from.scope == Scope::Own,
                trace,
                from.limit(timeout),
                request,
            )
            .await;
        answered.map_err(|refused| self.status(&from.refusal(refused)))
    }

    /// Reads the cluster's state. Only the leader answers, unless the caller accepts a stale answer. In that case any
    /// server answers, and puts the answer's age into the metadata if it knows the age.
    async fn look<A>(
        &self,
        from: &From,
        timeout: u64,
        read: Read,
        reply: impl FnOnce(Answered) -> Result<A, Status>,
    ) -> Result<Response<A>, Status> {
        let asked = match from.stale {
            true => Asked::Stale(read),
            false => Asked::Read(read),
        };
        match self.ask(from, draw_trace(), timeout, asked).await? {
            Answered::Stale(answered, seen) => {
                let mut response = Response::new(reply(*answered)?);
                let metadata = response.metadata_mut();
                metadata.insert(INDEX_KEY, from.position(seen.index).into());
                if let Some(age) = seen.age {
                    metadata.insert(AGE_KEY, age.into());
                }
                Ok(response)
            }
            answered => reply(answered).map(Response::new),
        }
    }

    /// Asks the replica to have a command committed and applied, and waits for that.
    async fn apply(
        &self,
        from: &From,
        trace: TraceId,
        timeout: u64,
        request: Asked,
    ) -> Result<(Reply, bool, Option<Outlook>), Status> {
        match self.ask(from, trace, timeout, request).await? {
            Answered::Core(Answer::Applied {
                reply,
                placeable,
                outlook,
            }) => Ok((reply, placeable, outlook)),
            other => Err(unexpected(&other)),
        }
    }

    /// Converts the result of a read that follows a successful command. If the read is refused, the caller is told that
    /// the outcome is unknown. The read's own error would wrongly suggest that the command had no effect.
    fn after<A>(&self, seen: Result<Response<A>, Status>) -> Result<Response<A>, Status> {
        use Code::{DeadlineExceeded, FailedPrecondition, ResourceExhausted};
        seen.map_err(|status| match status.code() {
            DeadlineExceeded | FailedPrecondition | ResourceExhausted => self.status(&Refused::Unknown),
            _ => status,
        })
    }

    fn status(&self, refused: &Refused) -> Status {
        let leader = match refused {
            Refused::NotLeader { leader: Some(id) } => self.roster.client_address(*id),
            _ => String::new(),
        };
        status(refused, leader)
    }

    fn rejected(&self, rejected: Rejected) -> Status {
        self.status(&Refused::Rejected(rejected))
    }
}

/// Converts a refusal to a gRPC status. Its code is for any client, its typed details are for Rebound's own clients.
fn status(refused: &Refused, leader: String) -> Status {
    let (code, kind) = match refused {
        Refused::NotLeader { .. } => (Code::FailedPrecondition, "not_leader"),
        Refused::Overloaded { .. } => (Code::ResourceExhausted, "overloaded"),
        Refused::Unknown => (Code::Unavailable, "unknown"),
        Refused::Timeout => (Code::DeadlineExceeded, "timeout"),
        Refused::Rejected(
            Rejected::NotFound { .. } | Rejected::NoSuchUser { .. } | Rejected::Missing { .. },
        ) => (Code::NotFound, "not_found"),
        Refused::Rejected(Rejected::Conflict { .. } | Rejected::Changed { .. } | Rejected::NameTaken) => {
            (Code::Aborted, "conflict")
        }
        Refused::Rejected(Rejected::Quota { .. }) => (Code::ResourceExhausted, "quota"),
        Refused::Rejected(Rejected::Full { .. }) => (Code::ResourceExhausted, "full"),
        Refused::Rejected(_) => (Code::InvalidArgument, "rejected"),
    };
    telemetry::refused(kind);
    let details = client::refusal(refused, leader).encode_to_vec();
    Status::with_details(code, refused.to_string(), details.into())
}

/// Refuses a call because a limit of this server is reached. The caller should retry a little later, or try another
/// server.
pub(crate) fn overloaded(what: &'static str) -> Status {
    status(&doors::overloaded(what), String::new())
}

/// Refuses a call that may succeed soon, and says after what time to retry it.
pub(crate) fn unavailable(why: &str) -> Status {
    telemetry::refused("unavailable");
    let refusal = v1::Refusal {
        message: why.to_owned(),
        retry_after_us: rand::random_range(doors::RETRY_AFTER),
        ..Default::default()
    };
    Status::with_details(Code::Unavailable, why, refusal.encode_to_vec().into())
}

/// The typed details of a refused call; empty if the status has none.
pub fn refusal_of(status: &Status) -> v1::Refusal {
    v1::Refusal::decode(status.details()).unwrap_or_default()
}

/// The caller of a gRPC request, and the time limit from the request's `grpc-timeout` header.
pub(crate) struct From {
    caller: Caller,
    transport_limit: Option<u64>,
    /// True if the caller accepts a stale answer, so any server may reply.
    stale: bool,
    /// Which environments the answer may show.
    scope: Scope,
}

impl From {
    fn of<M>(request: &Request<M>) -> From {
        From {
            scope: Scope::of(request),
            ..From::read(request.metadata())
        }
    }

    fn read(metadata: &MetadataMap) -> From {
        let text = |key| metadata.get(key).and_then(|value| value.to_str().ok());
        let actor = text(ACTOR_KEY).filter(|name| is_name(name));
        // An environment name that is not visible ASCII becomes empty here. The call is refused later, because an empty
        // name is invalid.
        let environment = metadata.get(ENVIRONMENT_KEY).map(|value| value.to_str());
        let caller = Caller {
            environment: environment
                .unwrap_or(Ok(ENVIRONMENT))
                .unwrap_or_default()
                .to_owned(),
            actor: actor.unwrap_or("unknown").to_owned(),
            from: text(FROM_KEY).unwrap_or_default().to_owned(),
        };
        let limit = text("grpc-timeout").and_then(grpc_timeout);
        From {
            caller,
            transport_limit: limit,
            stale: metadata.contains_key(STALE_KEY),
            scope: Scope::default(),
        }
    }

    /// The caller of a stream that another server relays, as that server identified it.
    pub(crate) fn relayed(head: v1::RelayHead) -> From {
        From {
            caller: Caller {
                environment: head.environment,
                actor: match is_name(&head.actor) {
                    true => head.actor,
                    false => "unknown".to_owned(),
                },
                from: head.from,
            },
            transport_limit: None,
            stale: false,
            scope: Scope::default(),
        }
    }

    /// Moves the caller of a ping into the probe environment. A caller who sees only its own environment stays in it,
    /// and so increments that environment's ping counter.
    fn into_probe(mut self) -> From {
        if self.scope == Scope::All {
            self.caller.environment = PROBE_ENVIRONMENT.to_owned();
        }
        self
    }

    /// The call's time limit in µs: `asked`, or the default if that is 0, but never longer than `grpc-timeout` allows.
    fn limit(&self, asked: u64) -> u64 {
        let asked = if asked == 0 { ASK_TIMEOUT } else { asked };
        self.transport_limit
            .map_or(asked, |limit| asked.min(limit).max(1))
    }
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= NAME_BYTES_MAX && !name.chars().any(char::is_control)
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

fn draw_trace() -> TraceId {
    TraceId(rand::random())
}

/// The error for an answer of the replica that does not fit the question, or for an unreadable record on disk.
fn unexpected(answered: &Answered) -> Status {
    match answered {
        Answered::Unreadable(why) => {
            tracing::error!(%why, "a record on disk cannot be read");
            Status::data_loss(why.clone())
        }
        other => {
            tracing::error!(?other, "the core's answer does not fit the question");
            Status::internal("the answer is of another kind than the question")
        }
    }
}

/// Refuses a client that declares another protocol version, and tells it which one this server speaks.
fn check_protocol(request: Request<()>) -> Result<Request<()>, Status> {
    let said = request.metadata().get(client::PROTOCOL_KEY);
    match said.map(|said| client::protocol(said.to_str().unwrap_or("?"))) {
        None | Some(Ok(())) => Ok(request),
        Some(Err(rejected)) => {
            tracing::warn!(why = %rejected, "a client's call was refused");
            let details = client::refusal(&Refused::Rejected(rejected.clone()), String::new());
            let details = details.encode_to_vec().into();
            Err(Status::with_details(
                Code::FailedPrecondition,
                rejected.to_string(),
                details,
            ))
        }
    }
}

/// The gRPC services for clients and agents with their limits, ready for tonic.
pub fn services(api: Api, entrance: &Entrance, gate: &Gate) -> tonic::service::Routes {
    let jobs = v1::jobs_server::JobsServer::new(api.clone())
        .max_decoding_message_size(CLIENT_REQUEST_BYTES_MAX)
        .max_encoding_message_size(ANSWER_BYTES_MAX);
    let operator = v1::operator_server::OperatorServer::new(api.clone())
        .max_decoding_message_size(CLIENT_REQUEST_BYTES_MAX)
        .max_encoding_message_size(ANSWER_BYTES_MAX);
    let fleet = v1::fleet_server::FleetServer::new(api.clone())
        .max_decoding_message_size(CLIENT_REQUEST_BYTES_MAX)
        .max_encoding_message_size(ANSWER_BYTES_MAX);
    let access = v1::access_server::AccessServer::new(api.clone()).max_decoding_message_size(ENROL_BYTES_MAX);
    let shelf = v1::shelf_server::ShelfServer::new(api.clone())
        .max_decoding_message_size(CLIENT_REQUEST_BYTES_MAX)
        .max_encoding_message_size(ANSWER_BYTES_MAX);
    let shelf = InterceptedService::new(entrance.guard(gate.guard(shelf)), check_protocol);
    let fleet = InterceptedService::new(entrance.guard(gate.guard(fleet)), check_protocol);
    let jobs = InterceptedService::new(entrance.guard(gate.guard(jobs)), check_protocol);
    let operator = InterceptedService::new(entrance.guard(gate.guard(operator)), check_protocol);
    let access = InterceptedService::new(
        entrance.apart(ENROL_BYTES_COMING_MAX).guard(gate.guard(access)),
        check_protocol,
    );
    files::add(tonic::service::Routes::new(jobs), &api, entrance, gate)
        .add_service(operator)
        .add_service(fleet)
        .add_service(access)
        .add_service(shelf)
        .add_service(gate.guard(wire::Agents::new(api)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn those_who_are_turned_away_are_told_different_times_to_come_back() {
        let hints =
            |turn: fn() -> Status| -> Vec<v1::Refusal> { (0..50).map(|_| refusal_of(&turn())).collect() };
        for (turn, kind) in [
            (
                (|| overloaded("too much")) as fn() -> Status,
                v1::refusal::Kind::Overloaded,
            ),
            (|| unavailable("not now"), v1::refusal::Kind::Unspecified),
        ] {
            let hints = hints(turn);
            assert!(hints.iter().all(|hint| hint.kind() == kind));
            let times: std::collections::BTreeSet<u64> =
                hints.iter().map(|hint| hint.retry_after_us).collect();
            assert!(
                times.iter().all(|time| doors::RETRY_AFTER.contains(time)),
                "{times:?}"
            );
            assert!(times.len() > 1, "{times:?}");
        }
        assert_eq!(overloaded("x").code(), Code::ResourceExhausted);
        assert_eq!(unavailable("x").code(), Code::Unavailable);
    }

    #[test]
    fn the_shorter_limit_counts() {
        let from = |text: &str| {
            let mut metadata = MetadataMap::new();
            metadata.insert("grpc-timeout", text.parse().unwrap());
            From::read(&metadata)
        };
        assert_eq!(from("200m").limit(0), 200_000);
        assert_eq!(from("200m").limit(100), 100);
        assert_eq!(from("1H").limit(0), ASK_TIMEOUT);
        assert_eq!(from("0n").limit(50), 1, "0 would mean the default");
        for bad in ["", "m", "999999999S", "1x", "-1S", "é"] {
            assert_eq!(grpc_timeout(bad), None, "{bad}");
        }
    }

    #[test]
    fn environments_are_as_the_caller_says() {
        let from = |text: &str| {
            let mut metadata = MetadataMap::new();
            metadata.insert(ENVIRONMENT_KEY, text.parse().unwrap());
            From::read(&metadata).caller.environment
        };
        assert_eq!(from("shelves"), "shelves");
        assert_eq!(from(""), "", "refused later");
        assert_eq!(From::read(&MetadataMap::new()).caller.environment, ENVIRONMENT);
    }

    #[test]
    fn callers_of_one_environment_do_not_learn_what_all_do_together() {
        let mut from = From::read(&MetadataMap::new());
        let full = Refused::Rejected(Rejected::Full {
            field: "photos",
            what: "photos waiting",
            have: 7_000,
            more: 1,
            limit: 7_000,
            retry_after: 9,
        });
        assert_eq!((from.position(5), from.refusal(full.clone())), (5, full.clone()));
        from.scope = Scope::Own;
        let told = client::refusal(&from.refusal(full), String::new());
        assert_eq!(from.position(5), 0);
        assert_eq!((from.fence(5), from.fence(0)), (1, 0), "0 means none");
        assert_eq!(
            (told.kind(), told.retry_after_us),
            (v1::refusal::Kind::Overloaded, 9)
        );
        assert_eq!((told.have, told.limit), (0, 0));
        assert!(!told.message.contains("7000"), "{told:?}");
    }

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

    #[test]
    fn actors_are_bounded() {
        let from = |text: &str| {
            let mut metadata = MetadataMap::new();
            metadata.insert(ACTOR_KEY, text.parse().unwrap());
            From::read(&metadata).caller.actor
        };
        assert_eq!(from("ada"), "ada");
        assert_eq!(from(&"x".repeat(NAME_BYTES_MAX + 1)), "unknown");
        assert_eq!(From::read(&MetadataMap::new()).caller.actor, "unknown");
    }
}
