//! What goes into a replica and what comes out. The replica's caller, which does all I/O, passes all waiting [`Input`]s
//! in one call and gets one [`Output`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::cloud::{CloudCall, CloudOutcome, MachineNotice};
use crate::command::{Plan, TaskResults};
use crate::event::Event;
use crate::leader::pace::Pace;
use crate::leader::{Cursors, SelfTest};
use crate::plan::market::MarketView;
use crate::plan::observation::Observation;
use crate::records::table::{Change, Digest};
use crate::replica::effects::Desired;
use crate::reply::{RequestError, RunVerdict};
use crate::request::{Answer, ClientRequest};
use crate::state::State;
use crate::state::past::{Found, Lookup};
use crate::types::*;
use crate::version::{Build, OtherVersion};

/// Something that happened outside the replica.
pub enum Input {
    /// Time has passed; nothing else happened.
    Tick,
    /// A raft message from another replica.
    Peer(Bytes),
    /// The store has made the [`Persist`] with this id durable. Confirmations arrive in the order in which the replica
    /// returned the writes.
    Persisted(PersistId),
    /// A question from a client, a joining worker or a server.
    Client(Box<ClientRequest>),
    /// A message from a worker, on a stream that this replica welcomed.
    Worker {
        worker: WorkerId,
        message: WorkerMessage,
    },
    /// The plan that the policy made from the last observation.
    Planned(Plan),
    /// What a lookup has found; `None` if the store was too busy for it.
    LookedUp(LookupId, Option<Found>),
    /// The first few of these entries, from `after` itself on; none if the follower must get a snapshot.
    Missed(MissedEntries, Vec<Bytes>),
    /// A message from this replica to another one was dropped.
    Unreachable(ReplicaId),
    /// A snapshot was sent to another replica; `ok` is false if that failed.
    SnapshotSent { to: ReplicaId, ok: bool },
    /// A whole snapshot was received: raft's message, and the state built from its checked records. If raft accepts it,
    /// one of the next outputs orders its installation. The replica's caller keeps the records until then, or until
    /// another snapshot arrives.
    SnapshotReceived { message: Bytes, state: Box<State> },
    /// Another server said who it is and which data directory it has. It need not be a member.
    PeerHello {
        id: ReplicaId,
        incarnation: u64,
        /// The build that the other server runs, as it reported.
        build: Build,
        /// The other server's wall clock; `Time(0)` if its build does not report it.
        wall: Time,
    },
    /// This server is about to stop: hand leadership to another server, if possible.
    Resign,
    /// This server or another one has tested its ways out.
    Tested { server: ReplicaId, test: SelfTest },
    /// New prices and speeds of machines on the market.
    Market(Arc<MarketView>),
    /// The cloud's bill for past hours, as (hours since 1970, millionths of USD).
    Billed(Vec<(u64, u64)>),
    /// The result of a call to the cloud.
    CloudDone { call: CallId, outcome: CloudOutcome },
    /// The cloud reported something about a machine. The machine's agent may report the same.
    MachineNotice(MachineNotice),
    /// List the machines of this region as soon as a list is allowed, even if the cluster knows of none there.
    ListRegion(String),
    /// Cut the log up to this applied entry, however short it is. It has the name of a person who is forgotten.
    CutLog(Index),
}

/// A message from a worker.
#[derive(Clone, Debug, PartialEq)]
pub enum WorkerMessage {
    /// The worker still runs. It sends this about once a second.
    Heartbeat {
        running: u32,
        spooled: u32,
        spool_full: bool,
        /// How fast the worker is.
        pace: Pace,
        /// How far the worker is in its runs.
        cursors: Cursors,
        /// The cloud said that this machine has a raised risk of interruption.
        at_risk: bool,
    },
    /// The worker reports attempts that have ended.
    Results {
        results: Vec<TaskResults>,
        running: u32,
        spooled: u32,
    },
    /// The worker is about to end. `empty`: it has nothing left to do or to report. `drained`: it ends only because the
    /// cluster drained it, so it stays if the drain is taken back in time.
    Leaving { empty: bool, drained: bool },
    /// The cloud will take the worker's machine back, `within` from now.
    InterruptionNotice { within: Duration },
}

/// Everything that the replica's caller must do, in this order. The messages in `send` may be sent at once. Anything
/// that reads the disk must wait until `persist` is written. Everything else may be done once the store has received
/// `persist`.
#[derive(Default)]
pub struct Output {
    /// Raft messages that may go at once.
    pub send: Vec<(ReplicaId, Bytes)>,
    /// What must be written to the disk, and the messages that wait for it.
    pub persist: Option<Persist>,
    /// Answers to questions.
    pub replies: Vec<(RequestId, Result<Answer, RequestError>)>,
    /// Desired sets for workers. The replica's caller adds the photos' URIs from the disk.
    pub desired: Vec<(WorkerId, Desired)>,
    /// Verdicts on the results that workers reported.
    pub verdicts: Vec<(WorkerId, Vec<RunVerdict>)>,
    /// Workers whose streams to close, so that they connect again: their session has ended, or too many results wait to
    /// be written.
    pub disconnect: Vec<WorkerId>,
    /// This replica no longer leads: close all streams of workers and abort all snapshots being sent. No
    /// `Input::SnapshotSent` follows for those.
    pub disconnect_all: bool,
    /// An observation for the policy; `Input::Planned` answers it.
    pub plan: Option<Observation>,
    /// Past visits to read from the disk; [`Input::LookedUp`] answers each.
    pub lookups: Vec<(LookupId, Lookup)>,
    /// Entries to read from the archive. [`Input::Missed`] answers each, or else the replica asks again.
    pub missed: Vec<MissedEntries>,
    /// Snapshots to send to followers. They must contain the state as it is after `persist` is written.
    pub snapshots: Vec<SendSnapshot>,
    /// Reports to compute and documents to send. The server does this work outside the core.
    pub document_tasks: Vec<DocumentTask>,
    /// Calls to the cloud; [`Input::CloudDone`] answers each.
    pub calls: Vec<(CallId, CloudCall)>,
    /// Events of the entries that were applied.
    pub events: Vec<Event>,
    /// The state that a received snapshot replaced. Free it on another thread: that takes long if many photos are
    /// queued.
    pub replaced: Option<Box<State>>,
    /// The cluster runs at a version that this build does not know: end the process and do nothing else.
    pub halt: Option<OtherVersion>,
}

/// A write request to the store. The store first writes log entries, hard state and any received snapshot in one batch.
/// Then it writes the other fields without a sync.
#[derive(Default)]
pub struct Persist {
    /// The id that comes back in `Input::Persisted` once the order is durable; 0 if nothing waits for it.
    pub id: PersistId,
    /// True if the batch with log entries, hard state and snapshot must be synced to disk. Until that sync is done, the
    /// store must not send `sends_after` or confirm the write.
    pub sync: bool,
    /// Log entries to write, encoded as raft's own message. They replace everything in the log from the first one's
    /// index on.
    pub entries: Vec<(Index, Bytes)>,
    /// raft's hard state (term, vote and commit index), if it changed.
    pub hard_state: Option<Bytes>,
    /// Raft messages to send only after this write's log entries, hard state and snapshot are durable.
    pub sends_after: Vec<(ReplicaId, Bytes)>,
    /// Install the received snapshot of this index and term: it replaces state, kept records and log.
    pub install: Option<(Index, Term)>,
    /// Changed records of the state to write.
    pub state: Vec<Change>,
    /// Changes of the [stored bundles](State::bundle), to write in one batch with `state`. A store may ignore all of
    /// them.
    pub bundles: Vec<Change>,
    /// Kept records to write, as (key, value).
    pub kept: Vec<(Vec<u8>, Vec<u8>)>,
    /// Ranges of kept records to delete after `kept` is written: from the first key up to the second, exclusive.
    pub kept_gone: Vec<(Vec<u8>, Vec<u8>)>,
    /// The log may be cut up to and including this entry, given by index and term.
    pub compacted: Option<(Index, Term)>,
    /// State digests to store, each with its applied index.
    pub digests: Vec<(Index, Digest)>,
}

impl Persist {
    /// True if the order has nothing to write.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
            && self.hard_state.is_none()
            && self.install.is_none()
            && self.state.is_empty()
            && self.kept.is_empty()
            && self.kept_gone.is_empty()
            && self.compacted.is_none()
            && self.digests.is_empty()
    }
}

/// Entries that a follower needs, and that were cut from the log.
#[derive(Clone, Copy, Debug)]
pub struct MissedEntries {
    /// The follower.
    pub to: ReplicaId,
    /// The entry before the first that it needs. An append names this entry's term.
    pub after: Index,
    /// The last cut entry.
    pub last: Index,
}

/// A snapshot to send to a follower.
pub struct SendSnapshot {
    /// The follower that needs the snapshot.
    pub to: ReplicaId,
    /// raft's message about the snapshot; the receiver's replica gets it with the state.
    pub message: Bytes,
    /// The applied index of the state in the snapshot.
    pub index: Index,
}

/// Work on documents that the server does outside the core, because the core does not interpret their content. Orders
/// are derived from the state, so a new leader issues them again. Each must therefore be idempotent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DocumentTask {
    /// All jobs of the visit have ended: write the next revision of its report.
    Report { environment: String, visit: String },
    /// Send this revision to its receiver, then say so with [`DocumentSent`](crate::write::DocumentSent).
    Send {
        environment: String,
        name: String,
        revision: u64,
    },
}
