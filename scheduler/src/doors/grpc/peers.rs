//! The gRPC service for other servers: raft messages, snapshots, relayed streams of agents, and commands passed on.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use prost::Message as _;
use rebound_core::codec;
use rebound_core::replica::Input;
use rebound_core::replica::snapshot::read_meta;
use rebound_core::state::State;
use rebound_core::state::{Founder, PeerRefusal};
use rebound_core::types::{ReplicaId, Time};
use rebound_core::version::Build;
use rebound_proto::v1;
use rebound_proto::v1::peer_refusal::Kind;
use rebound_proto::v1::peers_server::Peers;
use rebound_service::{ApiError, CallContext, Claims, Principal, Service, peers};
use rebound_tls::Who;
use tokio::sync::{mpsc, oneshot};
use tonic::codegen::http::HeaderMap;
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status, Streaming};

use super::agents::AgentStreams;
use super::relay::{of_agent, to_agent};
use super::streams::first_message;
use crate::config::Config;
use crate::doors::conn_limits::{ConnLimits, Remote};
use crate::drivers::credentials;
use crate::drivers::files::Holder;
use crate::drivers::peers::Peers as Outgoing;
use crate::drivers::peers::roster::{PEER_PROTOCOL, Roster};
use crate::drivers::status::to_status;
use crate::drivers::store::Disk;
use crate::drivers::store::staging::StagedSnapshot;
use crate::node::{Control, ReceivedSnapshot, Senders};
use crate::telemetry;

mod copies;
mod presence;

use presence::{DuplicateServer, Presence, Process, Registration};

/// Longest wait for a snapshot's next frame, and for the first frames of a relayed stream. Only one snapshot can be
/// received at a time, and a sender that hangs must not block others.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// The gRPC service for other servers: raft messages, snapshots, relayed streams of agents, and commands passed on.
pub struct PeerService {
    roster: Arc<Roster>,
    peers: Arc<Outgoing>,
    presence: Arc<Presence>,
    snapshot_bytes: u64,
    disk: Weak<Disk>,
    folder: Arc<dyn Holder>,
    agents: AgentStreams,
    /// Folder with this server's credentials.
    credentials: PathBuf,
    raft: mpsc::Sender<Bytes>,
    snapshots: mpsc::Sender<ReceivedSnapshot>,
    control: mpsc::UnboundedSender<Control>,
}

/// The server at the other end of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Caller {
    id: ReplicaId,
    incarnation: u64,
}

impl PeerService {
    /// Creates this server's service. Raft messages and complete snapshots go to the replica through `senders`; a
    /// snapshot's records are first written to `disk`.
    pub fn new(
        config: &Config,
        roster: Arc<Roster>,
        peers: Arc<Outgoing>,
        senders: &Senders,
        disk: Weak<Disk>,
        folder: Arc<dyn Holder>,
        agents: AgentStreams,
    ) -> PeerService {
        PeerService {
            roster,
            peers,
            presence: Arc::default(),
            snapshot_bytes: config.limits.snapshot_bytes,
            disk,
            folder,
            agents,
            credentials: config.tls.folder(&config.data_dir),
            raft: senders.peers.clone(),
            snapshots: senders.snapshots.clone(),
            control: senders.control.clone(),
        }
    }

    /// The services for clients, for the calls that other servers forward.
    pub fn forwarded_calls(&self) -> Routes {
        super::client_routes(&self.agents, &ConnLimits::default())
    }

    /// Accepts another server if it belongs to this cluster, addresses this server, and still has its original disk: a
    /// server that lost its disk might vote twice in a term. If two processes run on copies of one disk, the one that
    /// connected first keeps the server id while it has an open stream and still sends frames. Keep the returned
    /// [`Registration`] as long as the stream is open.
    fn check(&self, hello: Option<v1::PeerHello>, remote: &Remote) -> Result<(Caller, Registration), Status> {
        let process = hello
            .as_ref()
            .map_or_else(nobody, |hello| process(hello, remote.address));
        self.check_certificate(hello.as_ref(), remote)?;
        let caller = self.handshake(hello).inspect_err(|status| {
            tracing::warn!(why = status.message(), "peer refused");
        })?;
        let boot = process.boot;
        let stay = self.presence.register(caller.id, process, Instant::now());
        if stay.is_ok() {
            self.roster.meet_process(caller.id, boot);
        }
        Ok((caller, stay.map_err(|other| twin(&other))?))
    }

    /// With TLS, checks that the caller is a server, so that messages from other callers are never read.
    fn is_server(&self, remote: &Remote) -> Result<CallContext, Status> {
        let checked = self.principal(remote).and_then(|principal| match principal {
            Principal::Local | Principal::Holder(Who::Server(_)) => {
                Ok(CallContext::new(principal, remote.ip(), Claims::default()))
            }
            Principal::Holder(_) | Principal::Stranger | Principal::Guest { .. } => Err(ApiError::denied(
                "only servers of the cluster connect here, with their certificates",
            )),
        });
        checked.map_err(|error| {
            let address = remote.ip().map(|ip| ip.to_string()).unwrap_or_default();
            self.service()
                .audit_queue()
                .refused(None, &address, "Peers", &error.message);
            to_status(error)
        })
    }

    fn principal(&self, remote: &Remote) -> Result<Principal, ApiError> {
        self.agents.guard.authn.principal(remote, &HeaderMap::new())
    }

    fn service(&self) -> &Service {
        &self.agents.guard.service
    }

    /// With TLS, checks that the caller holds the certificate of the server that it says it is.
    fn check_certificate(&self, hello: Option<&v1::PeerHello>, remote: &Remote) -> Result<(), Status> {
        let said = hello.map_or(0, |hello| hello.from);
        match self.principal(remote).map_err(to_status)? {
            Principal::Holder(Who::Server(id)) if id == said => {
                if self.roster.certify(ReplicaId(id)) {
                    credentials::joined(&self.credentials, id);
                }
                Ok(())
            }
            Principal::Holder(Who::Server(id)) => {
                let why = format!("from: this is the certificate of server {id}, not {said}");
                tracing::warn!(why, "peer refused");
                Err(Status::permission_denied(why))
            }
            _ => Ok(()),
        }
    }

    fn handshake(&self, hello: Option<v1::PeerHello>) -> Result<Caller, Status> {
        let Some(hello) = hello else {
            return Err(Status::invalid_argument("hello: must be the first frame"));
        };
        let (from, own) = (ReplicaId(hello.from), self.roster.own());
        let denied = |why: String| Err(Status::permission_denied(why));
        if !(hello.protocol_min..=hello.protocol_max).contains(&PEER_PROTOCOL) {
            let message = format!(
                "protocol: server {from} speaks peer protocol {} to {}, server {own} speaks {PEER_PROTOCOL}; run \
                 builds that have one in common",
                hello.protocol_min, hello.protocol_max
            );
            return Err(Status::failed_precondition(message));
        }
        if hello.cluster != self.roster.cluster() {
            return denied(format!(
                "cluster: this server is of {}, server {from} of {:?}",
                self.roster.cluster(),
                hello.cluster
            ));
        }
        if hello.to != own.0 {
            return denied(format!(
                "to: this is server {own}, not {}; correct the address",
                hello.to
            ));
        }
        if from == own || from.0 == 0 {
            return denied(format!("from: server {from} is not another one"));
        }
        let said = Founder {
            id: from,
            peer: hello.peer_address.clone(),
            client: hello.client_address.clone(),
            incarnation: hello.incarnation,
        };
        let (id, incarnation) = (from, said.incarnation);
        let build = codec::build(&hello.build, hello.version_min, hello.version_max);
        // Tell the replica about the calling server even if that server will be refused. If the replica leads,
        // operators can then see that the server tried to connect.
        let _ = self.control.send(
            Input::PeerHello {
                id,
                incarnation,
                build: build.clone(),
                wall: Time(hello.wall_us),
            }
            .into(),
        );
        self.roster.admits(id, incarnation).map_err(stranger)?;
        self.check_addressee(&hello)?;
        self.knows_version(&hello, &build)?;
        if !self.roster.meet(said) {
            return denied(format!(
                "incarnation: server {id} came back with another data directory; a server that lost its disk must \
                 not vote again under its old id"
            ));
        }
        self.peers.follow();
        Ok(Caller { id, incarnation })
    }

    /// Checks that the caller addresses this server's current data directory (incarnation). If the caller expects an
    /// older directory, this server must refuse its messages: the caller's raft would rely on entries that were lost
    /// with the old disk.
    fn check_addressee(&self, hello: &v1::PeerHello) -> Result<(), Status> {
        let (known, own) = (hello.to_incarnation, self.roster.incarnation());
        if known == 0 || known == own {
            return Ok(());
        }
        let why = PeerRefusal::OtherDisk {
            id: self.roster.own(),
            known,
            said: own,
        };
        self.roster.dismiss(why.to_string());
        Err(Status::permission_denied(why.to_string()))
    }

    /// Checks that each of the two servers' builds supports the cluster version at which the other server runs. A
    /// server whose build does not support it must stop.
    fn knows_version(&self, hello: &v1::PeerHello, build: &Build) -> Result<(), Status> {
        let (runs, ours) = self.roster.versions();
        if let Err(refused) = build.versions.allow(runs) {
            let why = format!("server {} runs build {:?}: {refused}", hello.from, build.name);
            return Err(refusal(Code::FailedPrecondition, Kind::OtherVersion, why));
        }
        let theirs = codec::build("", hello.version, hello.version).versions.newest;
        if let Err(refused) = ours.allow(theirs.max(runs)) {
            let why = format!("server {} runs at another version: {refused}", hello.from);
            self.roster.outgrow(why.clone());
            return Err(Status::failed_precondition(why));
        }
        Ok(())
    }

    async fn receive(&self, request: Request<Streaming<v1::SnapshotFrame>>) -> Result<(), Status> {
        use v1::snapshot_frame::Body;
        let remote = remote(&request);
        self.is_server(&remote)?;
        let mut frames = request.into_inner();
        let hello = match next(&mut frames).await? {
            Some(Body::Hello(hello)) => Some(hello),
            _ => None,
        };
        let (Caller { id: from, .. }, _stay) = self.check(hello, &remote)?;
        let Some(Body::Head(v1::SnapshotHead { message, .. })) = next(&mut frames).await? else {
            return Err(Status::invalid_argument("head: must be the second frame"));
        };
        let about = read_meta(&message).map_err(|why| Status::invalid_argument(format!("head: {why}")))?;
        let disk = self.disk.upgrade().ok_or_else(stops)?;
        let begun = blocking(move || Ok(StagedSnapshot::begin(&disk))).await?;
        let Some(mut aside) = begun else {
            return Err(Status::unavailable("another snapshot is being received"));
        };
        while !aside.is_whole() {
            let Some(Body::Chunk(chunk)) = next(&mut frames).await? else {
                return Err(Status::invalid_argument(
                    "chunk: the snapshot ended before its last chunk",
                ));
            };
            let max = self.snapshot_bytes;
            let take = move || aside.add(&chunk, max).map(|()| aside);
            aside = blocking(take).await?;
        }
        tracing::info!(%from, index = about.index, bytes = aside.bytes(), "snapshot received");
        let load = move || aside.load(&about).map(|state| (state, aside));
        let (state, aside) = blocking(load).await?;
        self.install(message, state, aside).await
    }

    async fn install(&self, message: Bytes, state: Box<State>, staged: StagedSnapshot) -> Result<(), Status> {
        let (installed, answer) = oneshot::channel();
        let received = ReceivedSnapshot {
            message,
            state,
            staged,
            installed,
        };
        self.snapshots.send(received).await.map_err(|_| stops())?;
        match answer.await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Status::aborted("the snapshot was not needed any more")),
            Err(_) => Err(stops()),
        }
    }
}

/// The other end of the request's connection.
fn remote<M>(request: &Request<M>) -> Remote {
    request.extensions().get::<Remote>().cloned().unwrap_or_default()
}

fn stops() -> Status {
    Status::unavailable("this server stops")
}

/// Runs disk work on a thread that may block. If `work` fails, its error message must say what is wrong with the
/// snapshot. The snapshot's sender receives that message.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| Status::internal(error.to_string()))?
        .map_err(Status::invalid_argument)
}

async fn next(frames: &mut Streaming<v1::SnapshotFrame>) -> Result<Option<v1::snapshot_frame::Body>, Status> {
    let frame = tokio::time::timeout(FRAME_TIMEOUT, frames.message()).await;
    let frame =
        frame.map_err(|_| Status::deadline_exceeded("the next frame of the snapshot did not come"))?;
    Ok(frame?.and_then(|frame| frame.body))
}

fn nobody() -> Process {
    Process {
        boot: 0,
        at: String::new(),
    }
}

fn process(hello: &v1::PeerHello, from: Option<SocketAddr>) -> Process {
    let from = from.map_or_else(|| "an unknown address".to_owned(), |from| from.to_string());
    Process {
        boot: hello.boot,
        at: format!("{from} (it listens on {})", hello.listens),
    }
}

/// The refusal for a second process with the same server id. It is final only once both processes are proven to be
/// alive. Until then, the first process may just have ended.
fn twin(other: &DuplicateServer) -> Status {
    telemetry::twin(other.id);
    if other.first || other.proven {
        tracing::error!(server = %other.id, why = %other, "two processes run as one server");
    }
    if !other.proven {
        return Status::unavailable(other.to_string());
    }
    refusal(Code::PermissionDenied, Kind::Twin, other.to_string())
}

/// A permanent refusal of another server. That server stops when it receives the refusal.
fn stranger(why: PeerRefusal) -> Status {
    let kind = match why {
        PeerRefusal::Removed(_) => Kind::Removed,
        PeerRefusal::OtherDisk { .. } => Kind::OtherDisk,
    };
    refusal(Code::PermissionDenied, kind, why.to_string())
}

/// A status whose details tell the other server what kind of refusal it is.
fn refusal(code: Code, kind: Kind, why: String) -> Status {
    let details = v1::PeerRefusal { kind: kind.into() }.encode_to_vec();
    Status::with_details(code, why, details.into())
}

#[tonic::async_trait]
impl Peers for PeerService {
    async fn write(&self, request: Request<v1::WriteRequest>) -> Result<Response<v1::WriteReply>, Status> {
        let remote = remote(&request);
        let request = request.into_inner();
        let call = self.is_member(request.hello.as_ref(), &remote)?;
        let reply = peers::Peers(self.service()).write(&call, request).await;
        reply.map(Response::new).map_err(to_status)
    }

    async fn raft(
        &self,
        request: Request<Streaming<v1::PeerFrame>>,
    ) -> Result<Response<v1::PeerDone>, Status> {
        use v1::peer_frame::Body;
        let remote = remote(&request);
        self.is_server(&remote)?;
        let mut frames = request.into_inner();
        let hello = match frames.message().await?.and_then(|frame| frame.body) {
            Some(Body::Hello(hello)) => Some(hello),
            _ => None,
        };
        let (caller, stay) = self.check(hello, &remote)?;
        self.peers.connected(caller.id);
        let mut changes = self.roster.watch();
        loop {
            // Also wake up when this server shuts down, so that an idle stream does not delay the shutdown.
            let frame = tokio::select! {
                Ok(()) = changes.changed() => {
                    self.roster.admits(caller.id, caller.incarnation).map_err(stranger)?;
                    continue;
                }
                () = self.raft.closed() => return Err(stops()),
                frame = frames.message() => frame?,
            };
            let Some(frame) = frame else {
                return Ok(Response::new(v1::PeerDone {}));
            };
            let Some(Body::Raft(frame)) = frame.body else {
                return Err(Status::invalid_argument("raft: only the first frame is a hello"));
            };
            if !stay.heard() {
                // Another process has taken over the sender's server id. The sender gets the full reason when it
                // reconnects.
                return Err(Status::aborted("boot: another process speaks under this id"));
            }
            self.peers.heard(caller.id);
            if !frame.digests.is_empty() {
                self.roster
                    .judge(&self.roster.digests().record_peer(caller.id, &frame.digests));
            }
            if let Some(condition) = frame.condition {
                self.roster.conditions().record(caller.id, condition);
            }
            for message in frame.messages {
                // Waiting here slows the sender down, first through the connection's flow control and then through its
                // queue, so that nothing grows without bound.
                if self.raft.send(message).await.is_err() {
                    return Err(stops());
                }
            }
        }
    }

    type RelayStream = Pin<Box<dyn Stream<Item = Result<v1::RelayFrame, Status>> + Send>>;

    async fn relay(
        &self,
        request: Request<Streaming<v1::RelayFrame>>,
    ) -> Result<Response<Self::RelayStream>, Status> {
        use v1::relay_frame::Body;
        let remote = remote(&request);
        self.is_server(&remote)?;
        let mut frames = request.into_inner();
        let mut opening = async || {
            let frame = tokio::time::timeout(FRAME_TIMEOUT, frames.message()).await;
            let frame = frame.map_err(|_| Status::deadline_exceeded("relay: nothing was said"))?;
            Ok::<_, Status>(frame?.and_then(|frame| frame.body))
        };
        let hello = match opening().await? {
            Some(Body::Hello(hello)) => Some(hello),
            _ => None,
        };
        let (_, stay) = self.check(hello, &remote)?;
        let Some(Body::Head(head)) = opening().await? else {
            return Err(Status::invalid_argument("head: must be the second frame"));
        };
        let mut incoming = of_agent(frames);
        let first = first_message(&mut incoming).await?;
        let call = CallContext::on_behalf_of(rebound_core::types::Caller {
            environment: head.environment,
            actor: head.actor,
            from: head.from,
        });
        let said = self.agents.serve(&call, &head.machine, first, incoming).await?;
        Ok(Response::new(Box::pin(said.map(move |message| {
            let _held = &stay;
            to_agent(message)
        }))))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<v1::SnapshotFrame>>,
    ) -> Result<Response<v1::SnapshotDone>, Status> {
        self.receive(request).await?;
        Ok(Response::new(v1::SnapshotDone {}))
    }
}

#[cfg(test)]
mod tests;
