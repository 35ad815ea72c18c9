//! Events (facts) that result from applying a log entry. The state stores only those that are decisions about machines.
//! Servers turn facts into metrics and log lines, and simulators check them.

use serde::{Deserialize, Serialize};

use crate::command::{Capped, PriceFlip, ReleaseGrounds, Sent, Shortage, ShortageCause, Sizing};
use crate::state::cluster::access::{Purpose, Role, Subject};
use crate::state::fleet::control::Brake;
use crate::state::fleet::launches::{ClosureReason, Outcome};
use crate::state::fleet::machines::{EndReason, Termination};
use crate::types::{
    ClusterId, EnvId, Fence, Index, InstanceId, JobId, LaunchId, Pool, ReplicaId, Time, TraceId, WorkerId,
};
use crate::version::Build;

/// Something that happened when a log entry was applied, with that entry's index and time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Index of the log entry that caused this event.
    pub index: Index,
    /// The log entry's time, by the cluster's clock.
    pub at: Time,
    /// The environment that this event concerns; `EnvId(0)` if it concerns the whole cluster.
    pub env: EnvId,
    /// The job that this event concerns, if any.
    pub job: Option<JobId>,
    /// The job's trace id, if the event concerns a job that is still in the state. Otherwise the log entry's trace id.
    pub trace: TraceId,
    /// What happened.
    pub fact: Fact,
}

/// Why an attempt gave no result. The retry rules depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Cause {
    /// The photo itself is at fault. Never tried again.
    Input,
    /// The photo could not be fetched.
    Fetch,
    /// The recogniser's process died while it held the photo.
    Crashed,
    /// The recogniser gave no answer within the photo's time limit.
    Timeout,
    /// The recogniser reported a failure.
    Recogniser,
    /// The result was too large. Never tried again.
    ResultTooLarge,
    /// The worker handed the photo back. Not the photo's fault.
    Released,
    /// The worker's session ended while it held the photo. Not the photo's fault.
    WorkerLost,
    /// Too many recogniser processes crashed or hung while they worked on the photo. Never tried again.
    Quarantined,
    /// The leader moved the photo to another worker, which would finish it sooner.
    TakenBack,
    /// The photo missed its deadline while it waited for a first attempt or a retry, and its job drops late photos.
    /// Never tried again.
    Dropped,
    /// The file store did not give the photo, its gallery or its version, or did not take its answer. This cause and
    /// those below exist from version [`BLAME`](crate::version::BLAME) on.
    Store,
    /// The photo's bucket or web server gives no photos.
    Source,
    /// S3 refused the photo. It may be missing, or the bucket may refuse all.
    Denied,
    /// The worker could not get ready: its disk failed, or the recogniser does not fit there or does not load.
    Setup,
    /// A new process of the recogniser ran out of memory.
    Memory,
}

impl Fact {
    /// True if the cluster has moved to a newer version. Agents must then say hello again.
    pub fn raises_version(&self) -> bool {
        matches!(self, Fact::Began { .. } | Fact::Upgraded { .. })
    }
}

impl Cause {
    /// True if the photo left its worker before the attempt had ended. Such attempts do not count as failures.
    pub fn is_loss(self) -> bool {
        matches!(self, Cause::Released | Cause::WorkerLost | Cause::TakenBack)
    }

    /// True if the cause lies outside the photo, as far as the worker can tell. The leader then excuses the attempt,
    /// unless it has reason to blame the photo after all.
    pub fn is_excusable(self) -> bool {
        matches!(
            self,
            Cause::Store | Cause::Source | Cause::Denied | Cause::Setup | Cause::Memory
        )
    }

    /// True if a photo is never tried again after this cause.
    pub fn is_final(self) -> bool {
        matches!(
            self,
            Cause::Input | Cause::ResultTooLarge | Cause::Quarantined | Cause::Dropped
        )
    }

    /// True if a worker may report this cause. Only the cluster itself determines the other causes.
    pub fn is_workers(self) -> bool {
        !matches!(
            self,
            Cause::WorkerLost | Cause::Quarantined | Cause::TakenBack | Cause::Dropped
        )
    }

    /// True if the recogniser's process ended while it held the photo, by a crash or because it hung and was killed.
    pub fn is_death(self) -> bool {
        matches!(self, Cause::Crashed | Cause::Timeout)
    }
}

/// The answer to one reported result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The reported result or failure is valid, and this entry recorded it.
    Recorded,
    /// The report is a duplicate: an earlier log entry already recorded this attempt's outcome, which ended the task.
    AlreadyRecorded,
    /// The report is ignored: its job was deleted, or its attempt is no longer current and did not end the task.
    Stale,
}

/// Every kind of fact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The cluster began.
    Began { cluster: ClusterId },
    /// A job was opened.
    JobOpened { name: String },
    /// Photos were added to a job; `first` is the index of the first of them.
    TasksQueued { first: u64, count: u64 },
    /// The deadline of these photos has passed; `late` of them have not ended yet.
    TasksLate { first: u64, count: u64, late: u64 },
    /// Late photos that waited for a first or another attempt were dropped.
    Dropped { first: u64, count: u64 },
    /// The job takes no more photos. `by_itself`: the cluster closed the job, because it was open for too long.
    JobClosed { by_itself: bool },
    /// All tasks of a closed job have ended.
    JobDone { succeeded: u64, failed: u64 },
    /// The job was cancelled; `unended` of its tasks had not ended.
    JobCancelled { unended: u64 },
    /// A cancelled job goes on with its `unended` tasks.
    JobResumed { unended: u64 },
    /// A part with so many results is at the job's destination.
    PartWritten { rows: u64 },
    /// The job has ended, and all its results are at its destination.
    JobDelivered,
    /// Consecutive tasks were given to a worker together.
    RunAssigned {
        worker: WorkerId,
        first: u64,
        count: u64,
        fence: Fence,
    },
    /// Consecutive tasks were moved from one worker to another, which would finish them sooner.
    RunReassigned {
        from: WorkerId,
        to: WorkerId,
        first: u64,
        count: u64,
        was: Fence,
        fence: Fence,
    },
    /// A plan wanted to assign or move these tasks, but the state had changed meanwhile: this part of the plan was
    /// dropped.
    PieceDropped {
        worker: WorkerId,
        first: u64,
        count: u64,
        why: &'static str,
    },
    /// A revision of a document was written.
    DocumentWritten { name: String, revision: u64 },
    /// A revision of a document was sent to its receiver, or sending it was abandoned.
    DocumentSent { name: String, revision: u64, sent: Sent },
    /// Results of consecutive tasks were recorded. `cause` is set when the photos failed for good.
    Recorded {
        worker: WorkerId,
        first: u64,
        count: u64,
        fence: Fence,
        cause: Option<Cause>,
    },
    /// This entry did not record the reported results of consecutive tasks; `verdict` says why.
    Refused {
        worker: WorkerId,
        first: u64,
        count: u64,
        fence: Fence,
        verdict: Verdict,
    },
    /// A task went back into the queue after an attempt without a result. It is not given again before `not_before`.
    Requeued {
        worker: WorkerId,
        task: u64,
        fence: Fence,
        cause: Cause,
        not_before: Time,
    },
    /// A worker's session began.
    WorkerJoined { worker: WorkerId, name: String },
    /// A worker's session ended: the worker was silent, its machine joined again, or the cluster was restored. The
    /// worker held `tasks` tasks.
    WorkerLost {
        worker: WorkerId,
        tasks: u64,
        why: String,
    },
    /// A worker that had no more work announced that it leaves, and its session ended.
    WorkerLeft { worker: WorkerId },
    /// A worker drains: it gets no new work.
    WorkerDraining { worker: WorkerId },
    /// The drain of a worker was undone.
    WorkerResumed { worker: WorkerId },
    /// The cluster's clock was set forward, by this many µs.
    ClockAccepted { by: u64 },
    /// Expired idempotency keys were forgotten.
    KeysForgotten { count: u64 },
    /// A job was deleted, because its retention time was over.
    JobDeleted { tasks: u64 },
    /// An environment's weight or limits were changed.
    EnvironmentAllotted { name: String },
    /// An environment sleeps until this time; `None`: it woke.
    EnvironmentSleeps { name: String, until: Option<Time> },
    /// The cluster has reached this stage before its servers end; `None`: it works again.
    Closing { stage: Option<crate::state::Closing> },
    /// A setting was changed.
    SettingChanged { name: &'static str, value: u64 },
    /// A server was added as a learner.
    MemberAdded {
        server: ReplicaId,
        replaces: Option<ReplicaId>,
    },
    /// The addresses of a server changed.
    MemberMoved { server: ReplicaId },
    /// A server has connected for the first time, with the data directory that `incarnation` identifies.
    MemberMet { server: ReplicaId, incarnation: u64 },
    /// A learner becomes a voter. Until the joint configuration ends, decisions need a majority of both the old and the
    /// new voters.
    MemberPromoted {
        server: ReplicaId,
        replaces: Option<ReplicaId>,
    },
    /// A voter is being removed. Until the joint configuration ends, decisions need a majority of both the old and the
    /// new voters.
    MemberLeaving { server: ReplicaId },
    /// A server was removed from the cluster.
    MemberRemoved { server: ReplicaId },
    /// The change of voters is complete: only the new voters count.
    MembersSettled { voters: Vec<ReplicaId> },
    /// The state was restored from a backup of the cluster `before`.
    Restored { cluster: ClusterId, before: ClusterId },
    /// The cluster runs at a higher version from the next entry on.
    Upgraded { from: u16, to: u16 },
    /// A pushed version, `NAME@PREFIX`, has changed as the words say.
    Version {
        recogniser: String,
        change: &'static str,
    },
    /// Processes of a recogniser get at least `mib` MiB in this environment; 0: what their jobs ask for.
    Memory { recogniser: String, mib: u32 },
    /// The recorded build of a server is new or has changed.
    MemberBuild { server: ReplicaId, build: Build },
    /// A launch was committed: the cloud will be asked for machines.
    Launched {
        launch: LaunchId,
        pools: Vec<Pool>,
        count: u32,
        because: Sizing,
    },
    /// A planned launch, or the planned start of a stopped machine, was dropped; `why` says what forbids it.
    LaunchDropped { count: u32, why: &'static str },
    /// The outcome of a launch is known. `got`: how many machines started. `of`: how many were requested.
    LaunchSettled {
        launch: LaunchId,
        got: u32,
        of: u32,
        outcome: Outcome,
    },
    /// The cluster learnt of a new machine.
    MachineKnown {
        machine: InstanceId,
        launch: LaunchId,
        pool: Pool,
    },
    /// A machine has been running since this time.
    MachineRunning { machine: InstanceId, since: Time },
    /// The cloud gave notice that it will take a machine back at this time.
    MachineNoticed { machine: InstanceId, ends: Time },
    /// A stopped machine will be started again; `because` says why.
    SpareStarting { machine: InstanceId, because: Sizing },
    /// A machine that was idle for `idle` µs will be stopped, and kept as a spare for a burst of photos.
    SpareStopping { machine: InstanceId, idle: u64 },
    /// A machine has stopped.
    MachineStopped { machine: InstanceId },
    /// A machine is released. If it has work, its worker drains first.
    MachineLetGo {
        machine: InstanceId,
        why: EndReason,
        grounds: ReleaseGrounds,
    },
    /// A machine will be terminated.
    MachineEnding { machine: InstanceId, why: EndReason },
    /// A machine has ended. `paid` is what it cost, in millionths of USD.
    MachineGone {
        machine: InstanceId,
        how: Termination,
        paid: u64,
    },
    /// A spot pool became overpriced, or is no longer overpriced.
    PoolDear { flip: PriceFlip },
    /// A pool is closed: until the time `until`, nothing is bought there except from a capacity reservation. `lack`:
    /// the reason. `refusals`: how many requests failed there in a row, or 1 if the pool was closed because too many of
    /// its machines were taken back.
    PoolClosed {
        pool: Pool,
        lack: ClosureReason,
        refusals: u32,
        until: Time,
    },
    /// A person banned a pool, or lifted the ban.
    PoolBanned { pool: Pool, banned: bool },
    /// A buying policy was put in force. The entry at index `since` set it.
    PolicyChanged { since: Index },
    /// A person began a freeze, for this reason: no machine is launched, and none is released only to save money.
    /// `None`: a person ended the freeze.
    Frozen { why: Option<String> },
    /// A shadow policy was set or removed. It runs beside the one in force, but buys nothing.
    Shadowed { on: bool },
    /// A brake stopped launches, until a person releases it.
    Braked { brake: Brake },
    /// Photos will be late because no machine can be bought for them; `None`: this shortage is over.
    Short { short: Option<Shortage> },
    /// A person released the brake that stopped launches.
    Thawed,
    /// A user was created, has another role, or is valid again.
    UserSet { user: Subject, role: Role },
    /// A user was revoked, and the user's secrets were deleted.
    UserRevoked { user: Subject },
    /// A secret was added. This event contains neither the secret nor its hash.
    SecretAdded { purpose: Purpose },
    /// A certificate was ordered. Its serial number is the id of the entry.
    Enrolled { subject: Subject },
    /// A service uses its bearer token. This is noted about once an hour while the token is in use.
    SecretUsed { user: Subject },
}

impl Fact {
    /// The cap that limited this launch or caused this shortage; `None` if no cap did, and for other kinds of events.
    pub fn cap(&self) -> Option<Capped> {
        match self {
            Fact::Launched { because, .. } => because.capped,
            Fact::Short { short: Some(short) } => match short.why {
                ShortageCause::Capped(cap) => Some(cap),
                _ => None,
            },
            _ => None,
        }
    }
}
