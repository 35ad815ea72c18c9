//! What goes into a replica and what comes out. The replica's caller, which does all I/O, passes all waiting [`Input`]s
//! in one call and gets one [`Output`].

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::cloud::{CloudCall, CloudOutcome, News};
use crate::command::{Allot, Command, Join, Open, Report};
use crate::event::Event;
use crate::leader::pace::Pace;
use crate::plan::Plan;
use crate::plan::market::MarketView;
use crate::plan::observe::Observation;
use crate::plan::observe::tails::Cursors;
use crate::records::key::Kept;
use crate::records::photos::Photos;
use crate::records::table::{Change, Digest};
use crate::replica::effects::Desired;
pub use crate::replica::reads::{JobFilter, Read};
use crate::replica::shown::{CostView, DecisionsView, PoliciesView};
pub use crate::replica::shown::{FleetView, ForecastView, PoolView, PoolsView, WorkerView};
use crate::replica::{Outlook, Refusals};
use crate::reply::{Judged, Refused, Reply};
use crate::state::State;
use crate::state::cluster::access::{Holder, Secret, Subject};
use crate::state::cluster::audit::Span;
use crate::state::cluster::environments::{Allotment, Environment};
use crate::state::cluster::members::{Founder, Member};
use crate::state::cluster::settings::{Setting, Settings};
use crate::state::work::documents::Document;
use crate::state::work::jobs::Job;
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
    Client(Box<Question>),
    /// A message from a worker, on a stream that this replica welcomed.
    Worker { worker: WorkerId, report: WorkerReport },
    /// The plan that the policy made from the last observation.
    Planned(Plan),
    /// A message from this replica to another one was dropped.
    Unreachable(ReplicaId),
    /// A snapshot was sent to another replica; `ok` is false if that failed.
    SnapshotSent { to: ReplicaId, ok: bool },
    /// A whole snapshot was received: raft's message, and the state built from its checked records. If raft accepts it,
    /// one of the next outputs orders its installation. The replica's caller keeps the records until then, or until
    /// another snapshot arrives.
    SnapshotReceived { message: Bytes, state: Box<State> },
    /// Another server said who it is and which data directory it has. It need not be a member.
    Met {
        id: ReplicaId,
        incarnation: u64,
        /// The build that the other server runs, as it reported.
        build: Build,
        /// The other server's wall clock; `Time(0)` if its build does not report it.
        wall: Time,
    },
    /// This server is about to stop: hand leadership to another server, if possible.
    Resign,
    /// New prices and speeds of machines on the market.
    Market(Arc<MarketView>),
    /// The cloud's bill for past hours, as (hours since 1970, millionths of USD).
    Billed(Vec<(u64, u64)>),
    /// The result of a call to the cloud.
    CloudDone { call: CallId, outcome: CloudOutcome },
    /// The cloud reported something about a machine. The machine's agent may report the same.
    News(News),
    /// List the machines of this region as soon as a list is allowed, even if the cluster knows of none there.
    Look(String),
}

/// A request, with its caller.
pub struct Question {
    /// Identifies the question: its answer carries the same id.
    pub ask: AskId,
    /// Who asks.
    pub by: Caller,
    /// True if the caller sees only its own environment. A refusal must then say nothing about the others.
    pub is_tenant: bool,
    /// The caller's trace id, or a random one if the caller sent none.
    pub trace: TraceId,
    /// µs until the question must be answered, at most [`crate::limits::ASK_TIMEOUT_MAX`]; 0 means
    /// [`crate::limits::ASK_TIMEOUT`].
    pub timeout: u64,
    /// What is asked.
    pub request: Request,
}

/// What can be asked of a replica.
pub enum Request {
    /// Opens a job.
    Open(Box<Open>),
    /// Adds photos to an open job.
    Append { job: JobId, offset: u64, photos: Photos },
    /// Closes a job: no more photos will come.
    Close { job: JobId, total: u64 },
    /// Cancels a job and keeps the results that it has.
    Cancel { job: JobId },
    /// Gives a worker no new work. `name` identifies the worker when the id is 0.
    Drain { worker: WorkerId, name: String },
    /// Takes back a drain. `name` identifies the worker when the id is 0.
    Resume { worker: WorkerId, name: String },
    /// Adds one to a replicated counter: proof that the cluster takes writes.
    Count,
    /// Sets the cluster's clock forward to the leader's wall clock at once.
    AcceptClock,
    /// Changes settings of the cluster.
    Settings(Vec<(Setting, u64)>),
    /// Changes an environment's allotment: its limits and its weight.
    Environment(Box<Allot>),
    /// Controls the buying of machines: [`Command::Steer`], [`Command::Shadow`], [`Command::Freeze`], [`Command::Thaw`]
    /// or [`Command::Ban`].
    Steer(Box<Command>),
    /// Changes users and secrets ([`Command::UserSet`], [`Command::UserRevoke`], [`Command::SecretAdd`],
    /// [`Command::Enrol`] or [`Command::SecretUsed`]) or the audit log ([`Command::AuditCalls`] or
    /// [`Command::AuditFor`]).
    Access(Box<Command>),
    /// Writes a part of a document, or notes that a document was sent ([`Command::Document`],
    /// [`Command::DocumentSent`]).
    Document(Box<Command>),
    /// A linearizable read: the leader answers it after a quorum check.
    Read(Read),
    /// A read that any replica answers from what it has applied. Not possible for [`Read::Members`].
    Stale(Read),
    /// An agent's first message on a stream, with its previous session if it had one.
    Hello {
        join: Box<Join>,
        session: Option<(ClusterId, WorkerId)>,
    },
    /// Adds a server to the cluster, optionally in place of another.
    AddMember {
        new: Founder,
        replaces: Option<ReplicaId>,
    },
    /// Changes the addresses of a server. The incarnation in the request is ignored.
    MoveMember(Founder),
    /// Removes a server from the cluster. A leader that is to remove itself hands leadership over instead, and the
    /// caller asks its successor again.
    RemoveMember(ReplicaId),
    /// A server that starts for the first time says who it is, and asks whether it was added.
    Join { new: Founder, build: Build },
    /// Moves leadership to this server; `None`: to the best candidate.
    Transfer(Option<ReplicaId>),
    /// Raises the cluster to this version; `None`: to the newest that any server knows. Refused unless all servers know
    /// it.
    Upgrade(Option<u16>),
}

impl Request {
    /// Estimated memory use of the request, in bytes.
    pub fn bytes(&self) -> usize {
        /// Allowance in bytes for all that is not counted below.
        const HEAD: usize = 512;
        HEAD + match self {
            Request::Open(open) => open.photos.packed().len(),
            Request::Append { photos, .. } => photos.packed().len(),
            Request::Document(command) => crate::replica::command_bytes(command),
            _ => 0,
        }
    }
}

/// A message from a worker.
#[derive(Clone, Debug, PartialEq)]
pub enum WorkerReport {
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
        reports: Vec<Report>,
        running: u32,
        spooled: u32,
    },
    /// The worker is about to end. `empty`: it has nothing left to do or to report. `drained`: it ends only because the
    /// cluster drained it, so it stays if the drain is taken back in time.
    Leaving { empty: bool, drained: bool },
    /// The cloud will take the worker's machine back, `within` µs from now.
    Noticed { within: u64 },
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
    pub replies: Vec<(AskId, Result<Answer, Refused>)>,
    /// Desired sets for workers. The replica's caller adds the photos' URIs from the disk.
    pub desired: Vec<(WorkerId, Desired)>,
    /// Verdicts on the results that workers reported.
    pub verdicts: Vec<(WorkerId, Vec<Judged>)>,
    /// Workers whose streams to close, so that they connect again: their session has ended, or too many results wait to
    /// be written.
    pub hang_up: Vec<WorkerId>,
    /// This replica no longer leads: close all streams of workers and abort all snapshots being sent. No
    /// `Input::SnapshotSent` follows for those.
    pub hang_up_all: bool,
    /// An observation for the policy; `Input::Planned` answers it.
    pub plan: Option<Observation>,
    /// Snapshots to send to followers. They must contain the state as it is after `persist` is written.
    pub snapshots: Vec<SnapshotOrder>,
    /// Reports to compute and documents to send. The server does this work outside the core.
    pub orders: Vec<Order>,
    /// Calls to the cloud; [`Input::CloudDone`] answers each.
    pub calls: Vec<(CallId, CloudCall)>,
    /// Events of the entries that were applied.
    pub events: Vec<Event>,
    /// The state that a received snapshot replaced. Free it on another thread: that takes long if many photos are
    /// queued.
    pub retired: Option<Box<State>>,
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

/// A snapshot to send to a follower.
pub struct SnapshotOrder {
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
pub enum Order {
    /// All jobs of the visit have ended: write the next revision of its report.
    Report { environment: String, visit: String },
    /// Send this revision to its receiver, then say so with [`Command::DocumentSent`].
    Send {
        environment: String,
        name: String,
        revision: u64,
    },
}

/// A visit as reports need it.
#[derive(Clone, Debug)]
pub struct VisitView {
    /// The last entry that this view covers.
    pub covers: EntryId,
    /// The visit's jobs, the oldest first.
    pub jobs: Vec<JobView>,
    /// The newest report and its number; `None`: there is none.
    pub report: Option<(u64, Document)>,
    /// The number of the catalogue's newest revision; 0: there is none.
    pub catalogue: u64,
    /// What the cluster's clock showed at the last applied entry.
    pub now: Time,
}

/// An answer to a question.
#[derive(Debug)]
pub enum Answer {
    /// The reply to an applied command. If the command opened a job, `placeable` says whether a live worker could run
    /// the job, and `outlook` estimates when it will be done. For all other commands they are true and `None`.
    Applied {
        reply: Reply,
        placeable: bool,
        outlook: Option<Outlook>,
    },
    /// The answer to a read of one job.
    Job(Box<JobView>),
    /// A page of jobs. With a filter, a page can be short or empty although more jobs follow. To get the next page,
    /// pass `next` as the request's `before`. `next` is `None` on the last page.
    Jobs { jobs: Vec<JobView>, next: Option<JobId> },
    /// The replica's caller must read the answer from the disk, after it has written `persist`.
    Fetch(Fetch),
    /// The answer to a read from this replica's own state, which includes the entries up to `index`. That state may
    /// lack the changes of the last `age` µs. `age` is `None` if the replica does not know how far it is behind.
    Stale {
        answer: Box<Answer>,
        index: Index,
        age: Option<u64>,
    },
    /// Workers, also ended ones that are remembered, each with what it last said to this leader.
    Workers(Vec<WorkerView>),
    /// The worker has a live session: a new one, or its previous one.
    Welcome {
        worker: WorkerId,
        cluster: ClusterId,
        term: Term,
        now: Time,
        /// µs without a word from any leader after which the worker must start no new photos.
        orphan_for: u64,
    },
    /// The worker holds the run, which belongs to this environment.
    Held { environment: String },
    /// The replicated settings.
    Settings(Settings),
    /// All environments: each with its allotment and the number of idempotency keys it remembers.
    Environments(Vec<(Environment, Allotment, u64)>),
    /// The buying policy, the freeze or brake if there is one, the bought machines that have not ended, and the last
    /// launches.
    Fleet(Box<FleetView>),
    /// The recorded load of past weeks, and the forecasts made from it.
    Forecast(Box<ForecastView>),
    /// All capacity pools.
    Pools(Box<PoolsView>),
    /// What machines cost.
    Costs(Box<CostView>),
    /// Decisions about machines.
    Decisions(Box<DecisionsView>),
    /// The last buying policies, and the one on trial, which buys nothing.
    Policies(Box<PoliciesView>),
    /// All users, workers and secrets. Each secret is identified by its SHA-256 hash.
    Access {
        holders: Vec<(Subject, Holder)>,
        secrets: Vec<([u8; 32], Secret)>,
    },
    /// Documents, or revisions of one document: name, number of the revision, and what the state knows of it.
    Documents(Vec<(String, u64, Document)>),
    /// A visit.
    Visit(Box<VisitView>),
    /// Visits, each with the number of its jobs that have not ended, and the number of its newest report (0: none).
    Visits(Vec<(String, u64, u64)>),
    /// All servers, and the last index of the leader's log.
    Members {
        members: Vec<MemberView>,
        last: Index,
        /// The version that the cluster runs at.
        version: u16,
    },
    /// The server that leads after the transfer.
    Leads(ReplicaId),
}

/// A server as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The server's id.
    pub id: ReplicaId,
    /// The server's record in the state.
    pub member: Member,
    /// True if the server is the leader that gives this answer.
    pub leads: bool,
    /// True if the server is this leader, or spoke to it within the last [`crate::limits::MEMBER_SILENT`] µs.
    pub alive: bool,
    /// µs since the server's last message to this leader; `None` if it sent none.
    pub heard_ago: Option<u64>,
    /// Last log index that the server is known to have.
    pub matched: Index,
    /// Another data directory that appeared under this server's id: its incarnation, and how many µs ago it appeared.
    pub stranger: Option<(u64, u64)>,
    /// The build that the server runs; `None` if it has not reported one.
    pub build: Option<MemberBuild>,
}

/// Which build a server runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberBuild {
    /// The server's build.
    pub build: Build,
    /// True if the server is silent, so `build` is the last one recorded. False if the server reported it to this
    /// leader.
    pub is_recorded: bool,
}

/// What only the disk has: the replica's caller must read it there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetch {
    /// A page of a job's results.
    Results {
        env: EnvId,
        job: JobId,
        first: u64,
        limit: u32,
        tasks: u64,
    },
    /// The photos that a client added to a job in one call, together with task `task`. The job has `tasks` tasks in
    /// all.
    Photos {
        env: EnvId,
        job: JobId,
        task: u64,
        tasks: u64,
    },
    /// One task, as the state in memory has it. Its result and its attempts are on the disk.
    Task(TaskView),
    /// The content of a document's revision. `parts` says which parts to read.
    Document {
        revision: u64,
        document: Box<Document>,
        parts: Range<u32>,
    },
    /// Audit records from `first` on, at most `limit`; `span` is where the audit log begins and ends.
    Audit { span: Span, first: u64, limit: u32 },
}

impl Fetch {
    /// The tables on disk to read.
    pub fn tables(&self) -> &'static [Kept] {
        match self {
            Fetch::Results { .. } => &[Kept::Photos, Kept::Results],
            Fetch::Photos { .. } => &[Kept::Photos],
            Fetch::Task(_) => &[Kept::Photos, Kept::Results, Kept::Attempts],
            Fetch::Audit { .. } => &[Kept::Audit],
            Fetch::Document { .. } => &[Kept::Documents],
        }
    }
}

/// A job as clients see it: its record, and what is computed when the job is read.
#[derive(Clone, Debug)]
pub struct JobView {
    /// The job's id.
    pub id: JobId,
    /// The name of the job's environment.
    pub environment: String,
    /// The job's record in the state.
    pub job: Job,
    /// The spec that runs the job's photos.
    pub spec: crate::command::Spec,
    /// Why no worker has a task of the job; empty if one has, or if no task waits.
    pub waiting_for: &'static str,
    /// Like `waiting_for`, but ignores machines that were bought for other environments. Tenants see this text instead.
    pub tenant_waits_for: &'static str,
    /// Number of the job's photos that went back to the queue after a recogniser process had crashed or timed out on
    /// them.
    pub suspects: u64,
    /// When the job will be done, as the leader estimates. `None` without an estimate: on other servers, in lists, in
    /// answers to clients that watch the job, for ended jobs, and while the speed is unknown.
    pub outlook: Option<Outlook>,
}

/// A task as the state in memory has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskView {
    /// The environment of the task.
    pub env: EnvId,
    /// The job of the task.
    pub job: JobId,
    /// The task's index in its job.
    pub task: u64,
    /// The task's state. One of: waiting, given, succeeded, failed, cancelled.
    pub state: &'static str,
    /// While the task is assigned: its fence and the worker that holds it.
    pub held: Option<(Given, WorkerId)>,
    /// Number of attempts that failed. The attempt that ended the task is not counted here, in `losses` or in `deaths`.
    pub attempts: u32,
    /// Number of attempts that a worker did not finish, because it was lost or handed the photo back.
    pub losses: u32,
    /// Number of recogniser processes that crashed or timed out while working on the task.
    pub deaths: u32,
    /// A retry of the task waits until this time.
    pub not_before: Option<Time>,
}

/// What a worker last reported to this leader. The fields `ago` and `failing` are filled in only when a read is
/// answered; the leader's own copy leaves them empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Heard {
    /// When the worker's last message arrived, in µs since the leader's replica started.
    pub at: u64,
    /// µs since the worker's last message.
    pub ago: u64,
    /// Number of the worker's photos that are in recognisers.
    pub running: u32,
    /// Number of results that the worker still has to deliver.
    pub spooled: u32,
    /// True if the worker takes no new work, because its spool is full.
    pub full: bool,
    /// True if the worker said that it is about to end. Stays false if the worker ends only because it was drained.
    pub leaving: bool,
    /// True if there is a raised risk that the cloud takes the worker's machine back.
    pub at_risk: bool,
    /// A spec for which the worker was paused, because photos failed on it that succeed on others, and the number of
    /// failures in a row.
    pub failing: Option<(SpecId, u32)>,
}

/// A replica's status, for people.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The replica's role. One of: leader, follower, candidate, learner, removed.
    pub role: &'static str,
    /// True if the replica leads and has applied an entry of its own term.
    pub ready: bool,
    /// The current leader, as far as this replica knows.
    pub leader: Option<ReplicaId>,
    /// Current raft term.
    pub term: Term,
    /// Index of the last committed log entry.
    pub committed: Index,
    /// Index of the last applied log entry.
    pub applied: Index,
    /// Last index in the log.
    pub last: Index,
    /// First index in the log.
    pub first: Index,
    /// Digest of the state at `applied`.
    pub digest: Digest,
    /// What the cluster's clock showed at the last applied entry.
    pub now: Time,
    /// On a leader: wall clock minus cluster clock, in µs.
    pub clock_off: i64,
    /// On a leader: number of photos in recognisers, as workers last reported.
    pub running: u64,
    /// On a leader: number of results that workers still have to deliver, as last reported.
    pub spooled: u64,
    /// Requests that this server refused under overload since it started.
    pub refusals: Refusals,
    /// What this server last refused under overload, in words; empty if that was more than a few seconds ago.
    pub sheds: &'static str,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_at_least_as_large_as_its_photos() {
        let append = |count: u64| Request::Append {
            job: JobId(1),
            offset: 0,
            photos: (0..count).map(|at| format!("file:///{at:072}")).collect(),
        };
        assert!(append(100).bytes() >= append(0).bytes() + 100 * 80);
    }
}
