//! Connections to the other servers. [`Peers`] opens two streams to each peer for raft messages, so that a heartbeat
//! never waits behind a megabyte of entries; snapshots have a connection of their own. Every queue is bounded in bytes.
//! When a queue is full, further messages are dropped, and raft sends them again.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use rand::RngExt as _;
use rebound_core::limits::{FRAME_BYTES, FRAME_BYTES_MAX};
use rebound_core::replica::SendSnapshot;
use rebound_core::replica::is_append;
use rebound_core::types::ReplicaId;
use rebound_proto::v1;
use rebound_proto::v1::peers_client::PeersClient;
use rebound_tls::Security;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};

use crate::telemetry;

pub mod conditions;
pub mod digests;
mod health;
pub mod roster;

use health::Health;
use roster::Roster;

/// Size threshold between the two streams to each other server, in bytes. Longer messages use the bulk stream, the
/// others the stream for small messages. Messages with log entries always use the bulk stream: on two streams, entries
/// could arrive out of order, and raft would reject and resend them.
pub const BULK_BYTES: usize = 64 * 1024;
/// Maximum number of frames that wait inside one stream to another server.
const FRAMES_AHEAD: usize = 2;
/// Time limit for connecting to another server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause after another server could not be reached; doubled after each further failure.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// Longest pause between two attempts to reach another server.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Interval of HTTP/2 pings, and also how long to wait for a reply before the connection is closed.
const KEEPALIVE: Duration = Duration::from_secs(2);
/// The stream for small messages sends a frame at least this often, even an empty one. That lets the other server
/// distinguish a live process from leftover data of a dead one.
const BEAT: Duration = Duration::from_millis(500);
/// HTTP/2 flow-control window of one stream, in bytes.
const STREAM_WINDOW: u32 = 8 * 1024 * 1024;

/// Time limits for sending a snapshot. Until the transfer ends, the log must keep the entries after the snapshot, so
/// [`rebound_core::limits::SNAPSHOT_HOLDS_LOG`] is longer than all of these limits together.
const SNAPSHOT_TIMEOUTS: SnapshotTimeouts = SnapshotTimeouts {
    stall: Duration::from_secs(30),
    build: Duration::from_secs(600),
    whole: Duration::from_secs(6 * 3600),
    poll: Duration::from_secs(1),
};

/// Time limits for the phases of sending a snapshot.
#[derive(Clone, Copy)]
struct SnapshotTimeouts {
    /// How long the transfer may make no progress while the follower does not have all chunks.
    stall: Duration,
    /// How long the follower, once it has all chunks, may take to load the state and install it.
    build: Duration,
    /// How long the whole transfer may take.
    whole: Duration,
    /// How often the transfer's progress is checked.
    poll: Duration,
}

/// This server's connections to all other servers.
pub struct Peers {
    roster: Arc<Roster>,
    queue_bytes: u64,
    peers: RwLock<BTreeMap<ReplicaId, Peer>>,
}

struct Peer {
    small: Queue,
    bulk: Queue,
    unreachable: Arc<AtomicBool>,
    health: Arc<Health>,
}

/// Name of the stream for messages that must not wait behind entries.
const SMALL: &str = "small";

/// The sending end of a queue bounded in bytes.
#[derive(Clone)]
struct Queue {
    messages: mpsc::UnboundedSender<Bytes>,
    bytes: Arc<AtomicU64>,
    max: u64,
}

impl Queue {
    /// Queues a message. False if the queue is full.
    fn put(&self, message: Bytes) -> bool {
        let length = message.len() as u64;
        if self.bytes.load(Ordering::Relaxed) + length > self.max {
            return false;
        }
        self.bytes.fetch_add(length, Ordering::Relaxed);
        self.messages.send(message).is_ok()
    }
}

/// The receiving end of a [`Queue`].
struct Outbox {
    messages: mpsc::UnboundedReceiver<Bytes>,
    bytes: Arc<AtomicU64>,
}

impl Outbox {
    fn taken(&self, message: &Bytes) {
        self.bytes.fetch_sub(message.len() as u64, Ordering::Relaxed);
    }

    async fn frame(&mut self) -> Option<v1::PeerFrame> {
        let first = self.messages.recv().await?;
        self.taken(&first);
        let mut bytes = first.len();
        let mut messages = vec![first];
        while bytes < FRAME_BYTES
            && let Ok(message) = self.messages.try_recv()
        {
            self.taken(&message);
            bytes += message.len();
            messages.push(message);
        }
        Some(v1::PeerFrame {
            body: Some(v1::peer_frame::Body::Raft(v1::RaftFrame {
                messages,
                ..Default::default()
            })),
        })
    }

    /// Drops all messages in the queue. True if there were any.
    fn clear(&mut self) -> bool {
        let mut any = false;
        while let Ok(message) = self.messages.try_recv() {
            self.taken(&message);
            any = true;
        }
        any
    }
}

impl Peers {
    /// Connects to all servers in the roster, with at most `queue_bytes` in each queue. Dropping the result closes the
    /// connections.
    pub fn start(roster: Arc<Roster>, queue_bytes: u64) -> Peers {
        let peers = Peers {
            roster,
            queue_bytes,
            peers: RwLock::default(),
        };
        peers.follow();
        peers
    }

    /// The roster that names the servers of the cluster.
    pub fn roster(&self) -> &Arc<Roster> {
        &self.roster
    }

    /// Call this after the roster has changed: connects to new servers and disconnects from removed ones.
    pub fn follow(&self) {
        // Take the lock before reading the roster: of two concurrent calls, the later one then uses the newest roster.
        let mut peers = self.peers.write().unwrap_or_else(PoisonError::into_inner);
        let wanted = self.roster.others();
        peers.retain(|id, _| wanted.contains(id));
        for id in wanted {
            peers.entry(id).or_insert_with(|| self.dial(id));
        }
    }

    fn dial(&self, id: ReplicaId) -> Peer {
        let unreachable = Arc::new(AtomicBool::new(false));
        let health = Arc::new(Health::new(Instant::now()));
        let connect = |name| connect(name, id, &self.roster, self.queue_bytes, &unreachable, &health);
        let (small, bulk) = (connect(SMALL), connect("bulk"));
        Peer {
            small,
            bulk,
            unreachable,
            health,
        }
    }

    fn all(&self) -> RwLockReadGuard<'_, BTreeMap<ReplicaId, Peer>> {
        self.peers.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues raft messages for other servers. Those that do not fit are dropped, and [`Peers::take_unreachable`]
    /// reports their receivers.
    pub fn send(&self, messages: Vec<(ReplicaId, Bytes)>) {
        let peers = self.all();
        for (to, message) in messages {
            let Some(peer) = peers.get(&to) else { continue };
            let bulk = message.len() > BULK_BYTES || is_append(&message);
            let queue = if bulk { &peer.bulk } else { &peer.small };
            if !queue.put(message) {
                telemetry::peer_dropped(to);
                peer.unreachable.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Servers for which a message was dropped since the last call.
    pub fn take_unreachable(&self) -> Vec<ReplicaId> {
        let peers = self.all();
        let taken = peers
            .iter()
            .filter(|(_, peer)| peer.unreachable.swap(false, Ordering::Relaxed));
        taken.map(|(id, _)| *id).collect()
    }

    /// Call this when another server has opened a stream to this one. Streams to it then reconnect without a pause.
    pub fn connected(&self, id: ReplicaId) {
        if let Some(peer) = self.all().get(&id) {
            peer.health.connected();
        }
    }

    /// Call this for each frame of another server.
    pub fn heard(&self, id: ReplicaId) {
        if let Some(peer) = self.all().get(&id) {
            peer.health.heard(Instant::now());
        }
    }

    /// The servers that this one cannot exchange messages with, each with the reason.
    pub fn out_of_reach(&self) -> BTreeMap<ReplicaId, String> {
        let (peers, now) = (self.all(), Instant::now());
        peers
            .iter()
            .filter_map(|(id, peer)| Some((*id, peer.health.fault(now)?)))
            .collect()
    }

    /// Bytes queued for all other servers together.
    pub fn queued_bytes(&self) -> u64 {
        let bytes = |queue: &Queue| queue.bytes.load(Ordering::Relaxed);
        self.all()
            .values()
            .map(|peer| bytes(&peer.small) + bytes(&peer.bulk))
            .sum()
    }

    /// Sends a snapshot to a follower on a connection of its own; resolves to true if the follower installed it.
    pub fn send_snapshot(
        &self,
        order: &SendSnapshot,
        chunks: mpsc::Receiver<v1::SnapshotChunk>,
    ) -> impl Future<Output = bool> + Send + use<> {
        let (address, hello) = (self.roster.peer_address(order.to), self.roster.hello(order.to));
        let (to, index, message) = (order.to, order.index, order.message.clone());
        let security = self.roster.security().clone();
        async move {
            let Some(address) = address else { return false };
            match snapshot((&address, to), &security, hello, message, chunks).await {
                Ok(()) => {
                    tracing::info!(%to, index, "snapshot taken by the follower");
                    true
                }
                Err(error) => {
                    tracing::warn!(%to, index, %error, "snapshot not taken by the follower");
                    false
                }
            }
        }
    }
}

async fn snapshot(
    (address, to): (&str, ReplicaId),
    security: &Security,
    hello: v1::PeerHello,
    message: Bytes,
    chunks: mpsc::Receiver<v1::SnapshotChunk>,
) -> Result<(), String> {
    use v1::snapshot_frame::Body;
    let frame = |body| v1::SnapshotFrame { body: Some(body) };
    let head = [
        frame(Body::Hello(hello)),
        frame(Body::Head(v1::SnapshotHead {
            message,
            unconfirmed: false,
        })),
    ];
    let progress = Progress::default();
    let taken = progress.clone();
    let chunks = ReceiverStream::new(chunks).map(move |chunk| {
        taken.record(chunk.last);
        frame(Body::Chunk(chunk))
    });
    let mut client = client(address, to, security).await?;
    tokio::select! {
        done = client.snapshot(tokio_stream::iter(head).chain(chunks)) => {
            done.map(|_| ()).map_err(|status| format!("{address}: {}", status.message()))
        }
        why = progress.hangs(SNAPSHOT_TIMEOUTS) => Err(format!("{address}: {why}")),
    }
}

/// Progress of a snapshot transfer. A transfer that hangs must be aborted, because it holds resources until it ends:
/// the log keeps the entries after the snapshot (up to a limit), and the disk keeps the snapshot's data.
#[derive(Clone, Default)]
struct Progress {
    chunks: Arc<AtomicU64>,
    all: Arc<AtomicBool>,
}

impl Progress {
    fn record(&self, last: bool) {
        self.chunks.fetch_add(1, Ordering::Relaxed);
        self.all.fetch_or(last, Ordering::Relaxed);
    }

    /// Resolves, with the reason, when the transfer exceeds one of the time limits in `timeouts`.
    async fn hangs(self, timeouts: SnapshotTimeouts) -> &'static str {
        let begun = Instant::now();
        let (mut seen, mut moved) = (0, begun);
        loop {
            tokio::time::sleep(timeouts.poll).await;
            let now = Instant::now();
            let chunks = self.chunks.load(Ordering::Relaxed);
            if std::mem::replace(&mut seen, chunks) != chunks {
                moved = now;
            }
            let all = self.all.load(Ordering::Relaxed);
            if now.duration_since(begun) > timeouts.whole {
                return "the snapshot took too long";
            }
            if all && now.duration_since(moved) > timeouts.build {
                return "the follower did not say what became of the snapshot";
            }
            if !all && now.duration_since(moved) > timeouts.stall {
                return "the snapshot hangs: the follower takes nothing";
            }
        }
    }
}

/// Connects to the server `id` at `address`. With TLS, the other end must prove that it is server `id`.
pub(crate) async fn client(
    address: &str,
    id: ReplicaId,
    security: &Security,
) -> Result<PeersClient<Channel>, String> {
    let channel = connect_to(address, id, security).await?;
    // This client also receives the leader's messages for relayed agents, so the size limit must fit the longest of
    // those.
    let client = PeersClient::new(channel).max_decoding_message_size(FRAME_BYTES_MAX);
    Ok(client.max_encoding_message_size(FRAME_BYTES_MAX))
}

/// Opens a new connection to the server with this id.
pub(crate) async fn connect_to(address: &str, id: ReplicaId, security: &Security) -> Result<Channel, String> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| error.to_string())?;
    let endpoint = endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(STREAM_WINDOW);
    // tonic's own message is only "transport error"; the reason is in its source.
    rebound_tls::connect(&endpoint, security, Some(id.0))
        .await
        .map_err(|error| {
            let reason =
                std::error::Error::source(&error).map_or_else(|| error.to_string(), ToString::to_string);
            format!("{address}: {reason}")
        })
}

fn connect(
    name: &'static str,
    id: ReplicaId,
    roster: &Arc<Roster>,
    max: u64,
    unreachable: &Arc<AtomicBool>,
    health: &Arc<Health>,
) -> Queue {
    let (messages, waiting) = mpsc::unbounded_channel();
    let bytes = Arc::new(AtomicU64::new(0));
    let outbox = Outbox {
        messages: waiting,
        bytes: bytes.clone(),
    };
    let stream = PeerStream {
        name,
        id,
        roster: roster.clone(),
        unreachable: unreachable.clone(),
        health: health.clone(),
        beats: name == SMALL,
    };
    tokio::spawn(stream.run(outbox));
    Queue { messages, bytes, max }
}

/// Why a peer refused this server permanently, so that retrying is useless. `None` if the refusal is temporary, or if
/// this build does not know the reason.
pub(crate) fn refused_for_good(status: &tonic::Status) -> Option<v1::peer_refusal::Kind> {
    let refusal = v1::PeerRefusal::decode(status.details()).ok()?;
    Some(refusal.kind()).filter(|kind| *kind != v1::peer_refusal::Kind::Unspecified)
}

/// One stream to one peer; it reconnects whenever the stream ends.
struct PeerStream {
    name: &'static str,
    id: ReplicaId,
    roster: Arc<Roster>,
    unreachable: Arc<AtomicBool>,
    health: Arc<Health>,
    /// True if this stream sends a frame regularly even without messages.
    beats: bool,
}

/// A frame without messages: it shows that this server is alive, and carries the latest digests of its state. It
/// also has the server's condition, unless the stream has `told` the same one lately.
fn keepalive(roster: &Roster, told: &mut (Instant, Option<v1::ServerCondition>)) -> v1::PeerFrame {
    let own = roster.conditions().of(roster.own());
    let is_due = own != told.1 || told.0.elapsed() >= conditions::REPEAT_EVERY;
    if is_due {
        *told = (Instant::now(), own.clone());
    }
    let frame = v1::RaftFrame {
        messages: Vec::new(),
        digests: roster.digests().latest(),
        condition: own.filter(|_| is_due),
    };
    v1::PeerFrame {
        body: Some(v1::peer_frame::Body::Raft(frame)),
    }
}

impl PeerStream {
    async fn run(self, mut outbox: Outbox) {
        let mut pause = PAUSE_MIN;
        let (mut said, mut other) = (String::new(), None);
        loop {
            let begun = Instant::now();
            let Err(why) = self.stream(&mut outbox, other.clone()).await else {
                return;
            };
            if begun.elapsed() > PAUSE_MAX {
                pause = PAUSE_MIN;
            }
            if self.beats {
                self.health.failed(&why);
            }
            if why != said && other.is_none() {
                tracing::info!(peer = %self.id, stream = self.name, %why, "peer stream ended");
                said = why;
            }
            // A follower learns of the leader's move only after it has answered the leader. So try both addresses in turn.
            other = self.roster.other_address(self.id).filter(|_| other.is_none());
            let jitter = rand::rng().random_range(0.5..1.0);
            self.health.pause(pause.mul_f64(jitter)).await;
            pause = (pause * 2).min(PAUSE_MAX);
            // Messages that were queued during the reconnect backoff are outdated: drop them and report the peer as
            // unreachable. Raft will then send current ones.
            if outbox.clear() {
                self.unreachable.store(true, Ordering::Relaxed);
            }
            if outbox.messages.is_closed() {
                return;
            }
        }
    }

    /// Runs one stream to another server until it ends. `Ok` when nothing more will be sent to that server.
    async fn stream(&self, outbox: &mut Outbox, address: Option<String>) -> Result<(), String> {
        let Some(address) = address.or_else(|| self.roster.peer_address(self.id)) else {
            return Err("its address is not known any more".to_owned());
        };
        let mut client = client(&address, self.id, self.roster.security()).await?;
        if self.beats {
            self.health.opened(Instant::now());
        }
        let (frames, waiting) = mpsc::channel(FRAMES_AHEAD);
        let hello = v1::PeerFrame {
            body: Some(v1::peer_frame::Body::Hello(self.roster.hello(self.id))),
        };
        frames.send(hello).await.map_err(|error| error.to_string())?;
        let call = client.raft(ReceiverStream::new(waiting));
        tokio::pin!(call);
        let ended = |done: Result<_, tonic::Status>| match done {
            Ok(_) => "the peer closed it".to_owned(),
            Err(status) => {
                match refused_for_good(&status) {
                    Some(v1::peer_refusal::Kind::OtherVersion) => {
                        self.roster.outgrow(status.message().to_owned());
                    }
                    Some(_) => self.roster.dismiss(status.message().to_owned()),
                    None => {}
                }
                status.message().to_owned()
            }
        };
        let mut told = (Instant::now(), None);
        let mut beats = tokio::time::interval(BEAT);
        beats.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let frame = tokio::select! {
                done = &mut call => return Err(ended(done)),
                frame = outbox.frame() => frame,
                _ = beats.tick(), if self.beats => Some(keepalive(&self.roster, &mut told)),
            };
            let Some(frame) = frame else { return Ok(()) };
            tokio::select! {
                done = &mut call => return Err(ended(done)),
                sent = frames.send(frame) => sent.map_err(|_| "the stream has gone".to_owned())?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(3600);
    const SHORT: Duration = Duration::from_millis(20);
    const TIMEOUTS: SnapshotTimeouts = SnapshotTimeouts {
        stall: LONG,
        build: LONG,
        whole: LONG,
        poll: Duration::from_millis(1),
    };

    #[tokio::test]
    async fn a_snapshot_that_hangs_is_given_up_whatever_it_waits_for() {
        let progress = Progress::default();
        progress.record(false);
        let stall = SnapshotTimeouts {
            stall: SHORT,
            ..TIMEOUTS
        };
        assert!(progress.clone().hangs(stall).await.contains("takes nothing"));
        let whole = SnapshotTimeouts {
            whole: SHORT,
            ..TIMEOUTS
        };
        assert!(progress.clone().hangs(whole).await.contains("too long"));
        progress.record(true);
        // The follower has all chunks, so no further progress is expected.
        let build = SnapshotTimeouts {
            build: 2 * SHORT,
            ..stall
        };
        let why = progress.hangs(build).await;
        assert!(why.contains("did not say what became"), "{why}");
    }
}
