//! Passes a client's call on to another server, for clients that cannot reach that server: see [`Forwarder`].
//!
//! The client names the server in the header [`RELAY_KEY`]. The request goes, unread, to that server's port for peers,
//! with a header that says who is at the other end of the client's connection. So both servers check the caller.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http::{HeaderMap, HeaderValue, Request, Response};
use rebound_core::reply::RequestError;
use rebound_core::types::ReplicaId;
use rebound_proto::{RELAY_KEY, RELAY_TO_LEADER, SERVERS_KEY};
use rebound_service::{ApiError, ErrorCode, Principal};
use rebound_tls::{Certificate, Proof, Who, root_cause};
use rebound_web::ClientAddress;
use tokio::sync::watch;
use tonic::body::Body;
use tonic::codegen::Service as _;
use tonic::transport::Channel;
use tonic::{ConnectError, Status};

use crate::doors::authn::Authenticator;
use crate::doors::conn_limits::{ConnHandle, Remote};
use crate::doors::middleware::{Answer, Middleware, Wrapped};
use crate::drivers::peers::connect_to;
use crate::drivers::peers::roster::Roster;
use crate::drivers::status::to_status;

/// The header that describes the client of a forwarded call. It counts only on the port for peers.
const CALLER_KEY: &str = "rebound-caller";

/// Clients do without these calls if the server is too old for them. Any other call is tried again, at a newer leader.
const OPTIONAL_CALLS: [&str; 2] = [".Recognisers/Room", ".Recognisers/PutUrl"];

/// Forwards calls to other servers, and tells callers the members' addresses. Clones share the connections.
#[derive(Clone)]
pub struct Forwarder {
    roster: Arc<Roster>,
    leader: watch::Receiver<Option<ReplicaId>>,
    channels: Arc<Mutex<BTreeMap<ReplicaId, Channel>>>,
}

/// Why a forwarded call has no answer.
enum Failed {
    /// The other server has certainly not carried it out.
    NotTaken(String),
    /// It may have taken effect.
    Broke(String),
}

impl Forwarder {
    /// `leader` comes from [`Handle::watch_leader`](crate::node::Handle::watch_leader).
    pub fn new(roster: Arc<Roster>, leader: watch::Receiver<Option<ReplicaId>>) -> Forwarder {
        Forwarder {
            roster,
            leader,
            channels: Arc::default(),
        }
    }

    /// Puts the forwarder in front of a gRPC service. A guard must stand in front of both.
    pub fn before<S>(&self, inner: S) -> Wrapped<Forwarder, S> {
        Wrapped(self.clone(), inner)
    }

    /// The server that a request asks for; `None` if no member has that address.
    fn addressee(&self, headers: &HeaderMap) -> Option<ReplicaId> {
        let own = self.roster.own();
        let Some(wanted) = headers.get(RELAY_KEY) else {
            return Some(own);
        };
        if wanted == RELAY_TO_LEADER {
            return Some(self.leader.borrow().unwrap_or(own));
        }
        let mut members = self.roster.members().into_iter();
        let found = members.find(|(_, member)| *wanted == member.client);
        found.map(|(id, _)| id)
    }

    async fn forward(&self, to: ReplicaId, request: Request<Body>) -> Response<Body> {
        let failed = match self.send(to, request).await {
            Ok(response) => return response,
            Err(failed) => failed,
        };
        self.channels().remove(&to);
        let own = self.roster.own();
        match failed {
            Failed::NotTaken(why) => self.refuse(format!("server {own} does not reach server {to}: {why}")),
            Failed::Broke(why) => {
                let why = format!("server {own} lost its connection to server {to}: {why}");
                Status::unavailable(why).into_http()
            }
        }
    }

    async fn send(&self, to: ReplicaId, mut request: Request<Body>) -> Result<Response<Body>, Failed> {
        let is_optional = OPTIONAL_CALLS
            .iter()
            .any(|call| request.uri().path().ends_with(call));
        let client = own_client(&request);
        let is_web = client.as_ref().is_some_and(|client| *client.proof == Proof::Web);
        let caller = client.as_ref().and_then(describe);
        let caller = caller.ok_or_else(|| Failed::NotTaken("the caller is not known".to_owned()))?;
        request.extensions_mut().clear();
        request.headers_mut().remove(RELAY_KEY);
        request.headers_mut().insert(CALLER_KEY, caller);
        let mut channel = self.channel(to).await.map_err(Failed::NotTaken)?;
        let ready = poll_fn(|cx| channel.poll_ready(cx)).await;
        ready.map_err(|error| Failed::NotTaken(root_cause(&error)))?;
        let response = channel.call(request).await.map_err(|error| {
            let mut causes = std::iter::successors(error.source(), |&cause| cause.source());
            if causes.any(|cause| cause.is::<ConnectError>()) {
                Failed::NotTaken(root_cause(&error))
            } else {
                Failed::Broke(root_cause(&error))
            }
        })?;
        // Only an answer from behind the other server's guard has this header. Servers of earlier builds have no
        // services for clients on this port.
        if response.headers().contains_key(SERVERS_KEY) {
            return Ok(response);
        }
        let status = Status::from_header_map(response.headers());
        Err(match status {
            Some(status) if status.code() == tonic::Code::Cancelled => {
                Failed::Broke(status.message().to_owned())
            }
            Some(status) if status.code() == tonic::Code::ResourceExhausted => return Ok(response),
            Some(status) if is_web && status.code() == tonic::Code::Unimplemented => {
                Failed::NotTaken("its build is too old for this call from the web; upgrade it".to_owned())
            }
            Some(status) if status.code() == tonic::Code::Unimplemented && is_optional => {
                return Ok(response);
            }
            Some(status) => Failed::NotTaken(format!("it takes no such call: {}", status.message())),
            None => Failed::Broke("its answer has no status".to_owned()),
        })
    }

    async fn channel(&self, to: ReplicaId) -> Result<Channel, String> {
        let open = self.channels().get(&to).cloned();
        if let Some(channel) = open {
            return Ok(channel);
        }
        let address = self.roster.peer_address(to).ok_or("its address is not known")?;
        let channel = connect_to(&address, to, self.roster.security()).await?;
        let members = self.roster.others();
        let mut channels = self.channels();
        channels.retain(|id, _| members.contains(id));
        channels.insert(to, channel.clone());
        Ok(channel)
    }

    fn channels(&self) -> MutexGuard<'_, BTreeMap<ReplicaId, Channel>> {
        self.channels.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The answer to a call that was not passed on. Its kind, "not the leader", tells the client that it may try again.
    fn refuse(&self, why: String) -> Response<Body> {
        let leader = *self.leader.borrow();
        let mut error = ApiError::from(RequestError::NotLeader { leader });
        if let Some(details) = &mut error.details {
            details.leader = leader
                .map(|id| self.roster.client_address(id))
                .unwrap_or_default();
            details.message.clone_from(&why);
        }
        (error.code, error.message) = (ErrorCode::Unavailable, why);
        self.with_members(to_status(error).into_http())
    }

    fn with_members(&self, mut response: Response<Body>) -> Response<Body> {
        let members = HeaderValue::try_from(self.roster.client_addresses().join(","));
        let members = members.unwrap_or(HeaderValue::from_static(""));
        response.headers_mut().insert(SERVERS_KEY, members);
        response
    }
}

impl Middleware for Forwarder {
    fn handle(&self, request: Request<Body>, next: impl FnOnce(Request<Body>) -> Answer) -> Answer {
        let forwarder = self.clone();
        match forwarder.addressee(request.headers()) {
            Some(id) if id == forwarder.roster.own() => {
                let answer = next(request);
                Box::pin(async move { Ok(forwarder.with_members(answer.await?)) })
            }
            Some(id) => Box::pin(async move { Ok(forwarder.forward(id, request).await) }),
            None => {
                let why = format!("{RELAY_KEY}: no member has this address");
                Box::pin(async move { Ok(forwarder.refuse(why)) })
            }
        }
    }
}

/// The client of a call that has come to this server first, over gRPC or through the web door.
fn own_client(request: &Request<Body>) -> Option<Remote> {
    if let Some(ClientAddress(address)) = request.extensions().get() {
        return Some(Remote {
            address: Some(*address),
            proof: Arc::new(Proof::Web),
            stranger: None,
        });
    }
    request.extensions().get().map(ConnHandle::remote)
}

/// The client of a call. On the port for peers, that is the client for whom another server has forwarded the call.
pub(super) fn caller(authn: &Authenticator, request: &Request<Body>) -> Result<Remote, ApiError> {
    if let Some(client) = own_client(request) {
        return Ok(client);
    }
    let Some(peer) = request.extensions().get::<Remote>() else {
        return Ok(Remote::default());
    };
    let described = request.headers().get(CALLER_KEY);
    let Some(client) = described.and_then(|text| parse(text.to_str().ok()?)) else {
        let why = "this is the port for other servers; use the address for clients";
        return Err(ApiError::new(ErrorCode::Unimplemented, why));
    };
    match authn.unless_removed(authn.principal(peer, &HeaderMap::new())?)? {
        Principal::Local | Principal::Holder(Who::Server(_)) => Ok(client),
        _ => Err(ApiError::denied("only servers of the cluster pass calls on")),
    }
}

/// The value of [`CALLER_KEY`]: the client's address, and what it has proved.
fn describe(client: &Remote) -> Option<HeaderValue> {
    let seconds = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let proof = match &*client.proof {
        Proof::Plain => "plain".to_owned(),
        Proof::Anonymous => "anonymous".to_owned(),
        Proof::Web => "web".to_owned(),
        Proof::Certificate(one) => {
            let (from, until) = (seconds(one.from), seconds(one.until));
            format!("{} {from} {until} {}", one.serial, one.name)
        }
        Proof::Refused(_) => return None,
    };
    HeaderValue::try_from(format!("{} {proof}", client.address?)).ok()
}

/// Reads what [`describe`] has written.
fn parse(text: &str) -> Option<Remote> {
    let time = |seconds: &str| UNIX_EPOCH.checked_add(Duration::from_secs(seconds.parse().ok()?));
    let (address, proof) = text.split_once(' ')?;
    let proof = match proof.splitn(4, ' ').collect::<Vec<_>>()[..] {
        ["plain"] => Proof::Plain,
        ["anonymous"] => Proof::Anonymous,
        ["web"] => Proof::Web,
        [serial, from, until, name] => Proof::Certificate(Box::new(Certificate {
            name: name.parse().ok()?,
            serial: serial.parse().ok()?,
            from: time(from)?,
            until: time(until)?,
        })),
        _ => return None,
    };
    Some(Remote {
        address: Some(address.parse().ok()?),
        proof: Arc::new(proof),
        stranger: None,
    })
}

#[cfg(test)]
mod tests {
    use rebound_core::command::{Command, Entry};
    use rebound_core::state::{Founder, State};
    use rebound_core::types::{Caller, ClusterId, Time, TraceId};
    use rebound_core::version::ACCESS;
    use rebound_service::audit_queue::AuditQueue;
    use rebound_service::backend::Users;
    use rebound_tls::{Name, Role};

    use super::*;
    use crate::config::TlsMode;

    fn remote(proof: Proof) -> Remote {
        Remote {
            address: "[2001:db8::7]:50000".parse().ok(),
            proof: Arc::new(proof),
            stranger: None,
        }
    }

    fn reader() -> Proof {
        certificate(Who::Client {
            environment: "north".into(),
            role: Role::Reader,
            name: "Zoë M".into(),
        })
    }

    fn certificate(who: Who) -> Proof {
        let cluster = "c-1".into();
        Proof::Certificate(Box::new(Certificate {
            name: Name { cluster, who },
            serial: 17,
            from: UNIX_EPOCH + Duration::from_secs(1_700_000_000),
            until: UNIX_EPOCH + Duration::from_secs(4_000_000_000),
        }))
    }

    #[test]
    fn the_other_server_sees_the_same_client() {
        for client in [Proof::Plain, Proof::Anonymous, Proof::Web, reader()].map(remote) {
            let seen = parse(describe(&client).unwrap().to_str().unwrap()).unwrap();
            assert_eq!((seen.address, seen.proof), (client.address, client.proof));
        }
        for bad in ["", "plain", "127.0.0.1:1 admin", "127.0.0.1:1 1 2 3 nobody"] {
            assert!(parse(bad).is_none(), "{bad}");
        }
    }

    /// The users of a cluster that has server 2, and no longer takes server 1.
    fn without_server_1() -> Users {
        let command = Command::Begin {
            cluster: ClusterId("c-1".into()),
            cluster_version: ACCESS,
            settings: Box::default(),
            founders: vec![Founder::named(ReplicaId(2))],
        };
        let entry = Entry {
            version: command.since(),
            at: Time(1),
            by: Caller::default(),
            trace: TraceId::default(),
            command,
        };
        let (mut state, users) = (State::new(), Users::default());
        state.apply(1, 1, Some(&entry)).reply.expect("it is applied");
        users.update(&state);
        users
    }

    #[test]
    fn only_a_member_may_speak_for_a_client() {
        let authn = |mode| Authenticator::new(mode, without_server_1(), AuditQueue::default());
        let from = |peer: Proof| {
            let mut request = Request::new(Body::empty());
            request.extensions_mut().insert(remote(peer));
            let client = describe(&remote(reader())).unwrap();
            request.headers_mut().insert(CALLER_KEY, client);
            request
        };
        let [removed, member] = [1, 2].map(|id| certificate(Who::Server(id)));
        for peer in [Proof::Plain, Proof::Anonymous, reader(), removed] {
            assert!(caller(&authn(TlsMode::Required), &from(peer)).is_err());
        }
        assert!(caller(&authn(TlsMode::Required), &from(member)).is_ok());
        let client = caller(&authn(TlsMode::Off), &from(Proof::Plain)).unwrap();
        assert_eq!(*client.proof, reader());
    }
}
