//! Bounds of the core as named constants. Some are only default values: for
//! [`crate::state::cluster::settings::Settings`], which an operator can change for the whole cluster, and for
//! [`Limits`], which simulations vary.

pub use rebound_proto::limits::{
    APPEND_BYTES_MAX, APPEND_PHOTOS_MAX, DOCUMENT_PART_BYTES_MAX, FRAME_BYTES, FRAME_BYTES_MAX, LIST_MAX,
    PEER_MESSAGE_BYTES_MAX, RESULTS_PAGE_MAX, URI_BYTES_MAX,
};

use crate::types::{MILLISECOND, SECOND};

/// Time between two raft ticks, in µs.
pub const TICK: u64 = 50 * MILLISECOND;
/// Shortest election timeout, in ticks.
pub const ELECTION_TICKS_MIN: usize = 10;
/// Upper bound of the election timeout, exclusive, in ticks.
pub const ELECTION_TICKS_MAX: usize = 20;
/// Ticks between two raft heartbeats.
pub const HEARTBEAT_TICKS: usize = 2;
/// To know how fresh its data is, a follower sends readings of its clock to the leader, which returns them. The
/// follower remembers this many readings and cannot use an older one.
pub const STAMPS_MAX: usize = 256;

/// Interval between a worker's heartbeats, in µs.
pub const WORKER_HEARTBEAT: u64 = SECOND;
/// Default silence after which a worker is lost, in µs. Time in which the leader's process was paused does not count.
pub const WORKER_LEASE: u64 = 10 * SECOND;
/// Default time added to a worker's lease while the worker has not yet spoken to a new leader, in µs.
pub const FAILOVER_GRACE: u64 = 60 * SECOND;
/// Shortest worker lease that can be set, in µs: two heartbeats of a worker.
pub const WORKER_LEASE_MIN: u64 = 2 * WORKER_HEARTBEAT;
/// How long a suspect photo (its recogniser crashed or timed out earlier) waits after its worker was lost, before
/// another worker gets it, in µs. This is both the default and the minimum. An agent that hears no leader stops such a
/// photo after 10 s. The other 20 s allow for messages in flight, clock differences, and the time that the recogniser's
/// process takes to exit.
pub const SUSPECT_WAIT: u64 = 30 * SECOND;
/// How long a job may stay open by default before the cluster closes it, in µs.
pub const OPEN_FOR: u64 = 15 * 60 * SECOND;
/// Default time for which an idempotency key is remembered, in µs.
pub const KEY_FOR: u64 = 24 * 3600 * SECOND;
/// Default time for which a job is kept after it ended, in µs.
pub const RETENTION: u64 = 7 * 24 * 3600 * SECOND;
/// Maximum number of photos that an environment may have in the queue by default, unless it has its own limit.
pub const WAITING_PER_ENVIRONMENT_MAX: u64 = 20_000_000;
/// Maximum number of photos of an environment that workers may hold at once by default, unless it has its own limit.
pub const GIVEN_PER_ENVIRONMENT_MAX: u64 = 10_000_000;
/// Maximum number of photos that may wait in the whole cluster by default.
pub const PHOTOS_WAITING_MAX: u64 = 20_000_000;
/// Default limit on the bytes that the whole cluster stores for jobs that have not ended.
pub const OPEN_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;
/// How many bytes each job counts towards [`OPEN_BYTES_MAX`], besides its own text.
pub const JOB_BYTES: u64 = 512;
/// How many bytes each photo counts towards [`OPEN_BYTES_MAX`], besides its URI.
pub const PHOTO_BYTES: u64 = 16;
/// Default: an environment can count as overloaded once its waiting photos take longer than this to process, in µs.
pub const SHED_AFTER: u64 = 2 * SECOND;
/// Largest fair-share weight of an environment.
pub const WEIGHT_MAX: u32 = 1_000;
/// Maximum number of expired idempotency keys that one log entry deletes.
pub const EXPIRE_KEYS_MAX: usize = 1_024;
/// Maximum number of jobs that one entry deletes.
pub const EXPIRE_JOBS_MAX: usize = 512;
/// Maximum number of appends that one entry marks as past their deadline.
pub const OVERDUE_APPENDS_MAX: usize = 1_024;
/// Limits a log entry that marks appends (batches of photos added to a job) as past their deadline. The entry takes no
/// further append once its appends total this many photos. Later entries mark the rest.
pub const OVERDUE_TASKS_MAX: u64 = 16_384;
/// Default and maximum of the setting `expire_rows`, the approximate limit on records that one log entry removes. It
/// covers the records of deleted jobs and of expired secrets, workers and documents.
pub const EXPIRE_ROWS_MAX: usize = 2_048;
/// Maximum number of idempotency keys that are remembered for one environment at once, by default.
pub const KEYS_PER_ENVIRONMENT_MAX: u64 = 1_000_000;

/// Maximum number of photos in a job.
pub const TASKS_PER_JOB_MAX: u64 = 100_000;
/// Maximum number of appends to one job: enough for 100 000 photos with URIs of the greatest length.
pub const APPENDS_PER_JOB_MAX: u32 = 1_024;
/// Longest log entry, in bytes.
pub const ENTRY_BYTES_MAX: usize = 1024 * 1024;
/// Longest result, in bytes.
pub const RESULT_BYTES_MAX: usize = 64 * 1024;
/// Longest result that workers may send while the cluster runs at a version below 5, in bytes. Older builds accept no
/// longer results.
pub const RESULT_BYTES_BEFORE: usize = 16 * 1024;
/// Longest failure message that a worker may report, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 1_024;
/// Longest name of a job, environment, actor, worker, recogniser, zone and so on, in bytes.
pub const NAME_BYTES_MAX: usize = 64;
/// Longest idempotency key, in bytes.
pub const KEY_BYTES_MAX: usize = 256;
/// Maximum number of labels of a job.
pub const LABELS_MAX: usize = 16;
/// Highest priority of a job.
pub const PRIORITY_MAX: u32 = 100;
/// Maximum number of attempts at one photo that a job's spec may ask for.
pub const ATTEMPTS_MAX: u32 = 10;
/// Longest time limit of one photo, in µs.
pub const PHOTO_TIMEOUT_MAX: u64 = 3600 * SECOND;
/// Furthest that a deadline may lie in the future, in µs.
pub const DEADLINE_MAX: u64 = 366 * 24 * 3600 * SECOND;

/// Maximum number of jobs that a leader plans for while they are proposed but not yet applied.
pub const COMING_MAX: usize = 64;

/// Photos that a worker holds for each slot until its speed is known: one in the recogniser and one waiting behind it.
pub const CREDIT_PER_SLOT: u32 = 2;
/// Maximum number of photos that a worker holds for each slot, however fast it is.
pub const CREDIT_MAX: u32 = 64;
/// Maximum number of photos that a worker holds, whatever its speed and slots. An agent accepts twice as many.
pub const CREDIT_TASKS_MAX: u32 = 4_096;
/// Number of log entries that are written between a worker's result and its new work: one with the result, and one with
/// the plan. Each is assumed to take as long as the worker waits for the answer to a result.
pub const TURN_ANSWERS: u64 = 2;
/// Maximum number of times that a task is moved to a worker that would finish it sooner. The count survives a change of
/// leader.
pub const REGIVES_MAX: u32 = 3;
/// Maximum number of pieces (parts of runs) that one plan takes back from workers to move them to other workers. A plan
/// that stops at this limit sets `Plan::more`.
pub const REGIVES_PER_PLAN_MAX: usize = 64;
/// Tasks are taken back only if another worker would finish them sooner by more than this, in µs.
pub const REGIVE_MARGIN: u64 = 500 * MILLISECOND;
/// Assumed time from a plan until a moved photo has reached its new worker, in µs. It is used until the new worker has
/// measured this time.
pub const REGIVE_TURN: u64 = 100 * MILLISECOND;
/// How often a leader searches for tasks that another worker would finish sooner, in µs.
pub const REGIVE_EVERY: u64 = 500 * MILLISECOND;
/// Maximum number of tails that one observation shows the planner. Tails are the last tasks of runs, which could move
/// to other workers.
pub const TAILS_MAX: usize = 4_096;
/// Maximum number of tails of one worker that one observation shows the planner. Tails are the last tasks of runs.
pub const TAILS_PER_WORKER_MAX: usize = 4;
/// Maximum number of runs whose progress a worker may report in one heartbeat. The leader ignores the rest.
pub const STARTED_MAX: usize = 8_192;
/// Cap on the durations in a worker's report of its speed, in µs. It equals the longest time limit of a photo.
pub const PACE_US_MAX: u64 = PHOTO_TIMEOUT_MAX;
/// Maximum number of specs for which a worker may report in one heartbeat how long photos take. The leader ignores the
/// rest.
pub const PACES_MAX: usize = 64;
/// Once this many photos of one spec have failed in a row at a worker, while other workers complete such photos, the
/// worker gets no photos of that spec for a while.
pub const BRAKE_AFTER: u32 = 2;
/// A worker on which a spec's photos keep failing ([`BRAKE_AFTER`]) gets none of them for this long at first, in µs.
/// The pause doubles, up to [`BRAKE_MAX`], when a test photo fails there while such photos succeed on other workers.
pub const BRAKE_MIN: u64 = SECOND;
/// Longest time for which a worker gets no photos of a spec after such photos kept failing on it, in µs.
pub const BRAKE_MAX: u64 = 30 * SECOND;
/// Maximum number of photos for which a leader remembers the workers on which they failed.
pub const FAILED_PHOTOS_MAX: usize = 100_000;
/// Maximum number of slots of a worker.
pub const SLOTS_MAX: u32 = 1_024;
/// Maximum number of recognisers a worker may name.
pub const RECOGNISERS_PER_WORKER_MAX: usize = 64;
/// Maximum number of workers with a live session at once.
pub const WORKERS_MAX: usize = 10_000;
/// Maximum number of ended worker sessions that are remembered.
pub const WORKERS_GONE_KEPT: usize = 1_000;
/// Maximum number of environments in a cluster.
pub const ENVIRONMENTS_MAX: usize = 1_000;
/// Maximum number of users plus workers with a certificate that the state remembers.
pub const HOLDERS_MAX: usize = 100_000;
/// Longest time for which the state remembers a worker after its last certificate was ordered, in µs. A worker that
/// renews its certificate later than this must enrol again.
pub const WORKER_KNOWN_FOR: u64 = 7 * 24 * 3600 * SECOND;
/// Maximum number of secrets (login codes, bearer tokens and workers' tokens) at once.
pub const SECRETS_MAX: usize = 10_000;
/// Longest time for which a secret is valid, in µs: a year.
pub const SECRET_LASTS_MAX: u64 = 365 * 24 * 3600 * SECOND;
/// Longest name of a document, in bytes: enough for `report/` and the longest name of a visit.
pub const DOCUMENT_NAME_BYTES_MAX: usize = 128;
/// Longest note on a document's revision, in bytes. Lists show this note.
pub const DOCUMENT_NOTE_BYTES_MAX: usize = 2_048;
/// Largest document, in bytes.
pub const DOCUMENT_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Maximum number of revisions that are kept of a document. The oldest one is deleted first.
pub const DOCUMENT_REVISIONS_MAX: u64 = 20;
/// Once a cluster has this many revisions of documents, it accepts no new documents. It still accepts new revisions of
/// existing documents.
pub const DOCUMENTS_MAX: usize = 2_000_000;
/// Longest lifetime that can be set for a revision, in µs: ten years. One without a lifetime never expires.
pub const DOCUMENT_LASTS_MAX: u64 = 3_660 * 24 * 3600 * SECOND;
/// How much longer an expired report is kept if the jobs of its visit are not deleted yet, in µs: 30 days.
pub const DOCUMENT_STAYS: u64 = 30 * 24 * 3600 * SECOND;
/// The parts of a document are deleted if its last part has not arrived within this time after its first part, in µs.
pub const UPLOAD_LASTS: u64 = 3600 * SECOND;
/// Maximum number of visits' reports that a leader has ordered and not yet received.
pub const REPORTS_AT_ONCE: usize = 64;
/// A leader orders a visit's report again if it has not been written within this time, in µs.
pub const REPORT_AGAIN: u64 = 30 * SECOND;
/// For how many days audit records are kept by default.
pub const AUDIT_DAYS: u32 = 365;
/// Shortest time for which audit records can be kept, in days, so that nobody can hide a recent action by deleting its
/// record.
pub const AUDIT_DAYS_MIN: u32 = 30;
/// Longest time for which audit records can be kept, in days: ten years.
pub const AUDIT_DAYS_MAX: u32 = 3_660;
/// Longest text in a field of an audit record, in bytes.
pub const AUDIT_WORDS_BYTES_MAX: usize = 512;
/// Maximum number of records in one answer from the audit log.
pub const AUDIT_PAGE_MAX: u32 = 1_000;
/// Maximum number of audit records in one log entry, for calls that a server refused or answered itself. Identical
/// calls share a record. The last record summarises the calls that do not fit.
pub const AUDITED_CALLS_MAX: usize = 16;
/// Maximum number of jobs in a cluster, ended ones included.
pub const JOBS_MAX: usize = 4_000_000;
/// Maximum number of job specs in a cluster. Equal specs of one environment count once.
pub const SPECS_MAX: usize = 10_000;
/// The state stores the outcomes of tasks in pages. One page is one record and covers this many consecutive tasks.
pub const PAGE_TASKS: u64 = 4_096;
/// Maximum number of results in one message of a worker.
pub const RESULTS_PER_REPORT_MAX: usize = 1_024;

/// Maximum number of runs that one plan assigns. A plan that stops at this limit sets `Plan::more`.
pub const RUNS_PER_PLAN_MAX: usize = 1_024;
/// Maximum number of ranges of waiting tasks that the planner sees in one observation: twice the number of runs that
/// one plan can assign.
pub const DEMAND_MAX: usize = 2 * RUNS_PER_PLAN_MAX;

/// To estimate when a job will end, a leader scans waiting jobs one by one: at most this many for all environments
/// together. Further jobs count only as a sum. A scan of this many jobs takes some ten milliseconds.
pub const LINE_JOBS_MAX: usize = 10_000;
/// A leader scans up to this many waiting jobs of each environment, even if the environment's part of [`LINE_JOBS_MAX`]
/// is smaller.
pub const LINE_JOBS_MIN: usize = 128;
/// How long a leader reuses its last scan of an environment's waiting jobs while entries are applied. The time is this
/// many µs for each scanned job beyond [`LINE_FRESH`], multiplied by the number of environments with work. A scan takes
/// about 1 µs a job if the queue is long and not in the processor's cache. So all scans together take a twentieth of
/// one processor's time.
pub const LINE_STAYS: u64 = 20;
/// A leader caches its scan of an environment's queue. A scan of at most this many jobs is cheap to repeat, so it
/// expires as soon as a log entry is applied. Larger scans stay cached longer: see [`LINE_STAYS`].
pub const LINE_FRESH: usize = 16;
/// How long a leader reuses its last scan of the waiting jobs while no entry is applied, in µs.
pub const LINE_STAYS_SAME: u64 = 100 * MILLISECOND;
/// Maximum number of environments for which a leader keeps the result of its last scan of the waiting jobs.
pub const LINES_MAX: usize = 1_024;
/// Maximum number of specs for which a leader remembers how fast workers process photos.
pub const SPEED_SPECS: usize = 1_024;
/// A leader measures the yield: the fraction of their time that busy slots spend on photos instead of waiting. A
/// measurement takes at least this many µs, except that the first may end after a quarter of this time.
pub const SPEED_WINDOW: u64 = SECOND;
/// A measurement of the busy slots' yield (see [`SPEED_WINDOW`]) continues past that window until this many photos have
/// ended. It never waits longer than [`SPEED_WINDOW_MAX`].
pub const SPEED_PHOTOS: u64 = 32;
/// Longest time for which a leader waits for [`SPEED_PHOTOS`] photos to end, in µs, when it measures how much of their
/// time busy slots spend on photos.
pub const SPEED_WINDOW_MAX: u64 = 60 * SECOND;
/// A leader measures how much of their time busy slots spend on photos. It discards the measurement if it has not
/// checked the workers for longer than this, in µs.
pub const SPEED_GAP_MAX: u64 = SECOND;
/// Safety factor, in quarters, for the estimated time until a submit's photos are done. In an overloaded environment,
/// the leader refuses a submit if the estimate times `SHED_CAUTION`/4 exceeds the time to the deadline. It does not
/// refuse for this reason while the cluster buys machines.
pub const SHED_CAUTION: u64 = 6;
/// Callers refused under overload are asked to retry after a wait. This is the longest mean wait, in µs. Each caller
/// gets a wait from half to one and a half of the mean, so that they do not return together.
pub const SHED_RETRY_MAX: u64 = 30 * SECOND;
/// If the cluster is full and its speed is unknown, refused callers are asked to retry after this mean wait, in µs.
pub const FULL_RETRY: u64 = SECOND;
/// How long after its last refusal a server is shown as shedding load, in µs.
pub const SHED_SHOWN: u64 = 5 * SECOND;

/// Once a leader has proposed this many bytes to raft in one call of `Replica::handle`, the rest waits for the next
/// call. It is far below the longest message between servers, [`PEER_MESSAGE_BYTES_MAX`].
pub const PROPOSE_BYTES_PER_HANDLE: usize = 2 * 1024 * 1024;
/// Of the bytes that a leader proposes in one call of `Replica::handle`, 1/`OWN_PART` is reserved for clients'
/// requests. Results, plans and leases cannot use this part while such requests wait.
pub const OWN_PART: usize = 4;
/// If the oldest request has waited to be proposed for longer than this, in µs, submits that cannot make their deadline
/// are refused, unless the cluster buys machines.
pub const BUSY_AGE: u64 = 500 * MILLISECOND;
/// If the oldest request has waited to be proposed for longer than this, in µs, further requests that need a log entry
/// are refused, to be retried later.
pub const OVERLOAD_AGE: u64 = 2 * SECOND;
/// Mean wait that an overloaded leader asks of callers before they retry, in µs. Each caller gets a wait from half to
/// one and a half of the mean.
pub const OVERLOAD_RETRY: u64 = 200 * MILLISECOND;
/// Shortest time over which a replica measures how fast it applies raft's entries, in µs.
pub const PENDING_MEASURED: u64 = 250 * MILLISECOND;
/// When the log's entries exceed this many bytes, all applied entries are deleted, in memory and on disk, except those
/// that a snapshot in progress needs.
pub const LOG_CACHE_BYTES: usize = 2 * RAFT_UNCOMMITTED_BYTES as usize;
/// If more bytes of commands than this wait to be proposed, callers are told to retry later.
pub const PROPOSE_BYTES_WAITING: usize = 32 * 1024 * 1024;
/// Maximum number of unanswered requests that a replica keeps.
pub const ASKS_MAX: usize = 65_536;
/// Time limit of a request that names none, in µs.
pub const ASK_TIMEOUT: u64 = 10 * SECOND;
/// Longest time limit of a request, in µs.
pub const ASK_TIMEOUT_MAX: u64 = 120 * SECOND;
/// Maximum number of jobs that one read looks through for those that match its filter. Looking through them takes about
/// a millisecond.
pub const LIST_LOOK_MAX: usize = 10_000;

/// raft: maximum number of bytes of entries in one append message.
pub const RAFT_MESSAGE_BYTES: u64 = 1024 * 1024;
/// raft: maximum number of append messages in flight to one follower.
pub const RAFT_INFLIGHT_MESSAGES: usize = 64;
/// raft: maximum number of bytes that are proposed and not yet committed. Beyond it, raft refuses proposals.
pub const RAFT_UNCOMMITTED_BYTES: u64 = 64 * 1024 * 1024;
/// raft: maximum number of bytes of committed entries that raft hands over at once to be applied.
pub const RAFT_COMMITTED_BYTES_PER_READY: u64 = 1024 * 1024;
/// Maximum number of unfinished writes that a replica has at its store. The limit is low so that inputs gather into
/// larger batches while the store syncs.
pub const PERSISTS_IN_FLIGHT: usize = 2;
/// Maximum number of unfinished writes at a stalled store. Each raft heartbeat may add one write.
pub const PERSISTS_IN_FLIGHT_MAX: usize = 64;
/// How long a store may stall before its server stops sending raft messages, in µs.
pub const STALL_MAX: u64 = 3 * SECOND;
/// Default: when this many applied entries are in the log, the older half of them is deleted.
pub const LOG_KEEP_ENTRIES: u64 = 100_000;
/// How long a snapshot in progress keeps the log entries that its receiver will need afterwards, in µs.
pub const SNAPSHOT_HOLDS_LOG: u64 = 7 * 3600 * SECOND;
/// Maximum number of bytes of the log that a snapshot in progress keeps. Beyond it the log is cut, and the receiver
/// will need another snapshot.
pub const SNAPSHOT_LOG_BYTES: usize = 512 * 1024 * 1024;
/// Servers compare digests of their states to find differences. The digest is recorded at every log index that is a
/// multiple of this.
pub const DIGEST_EVERY: u64 = 1_000;

/// Longest id of a machine, in bytes.
pub const INSTANCE_BYTES_MAX: usize = 32;
/// Maximum number of launches in one decision of the buying policy.
pub const LAUNCHES_PER_PLAN_MAX: u64 = 16;
/// Maximum number of kinds of machines (zone and type) that one launch lets the cloud choose from. EC2 calls these
/// kinds overrides and accepts 300 of them.
pub const CHOICES_PER_LAUNCH_MAX: usize = 60;
/// Maximum number of machines that one launch may ask for.
pub const MACHINES_PER_LAUNCH_MAX: u32 = 1_000;
/// Maximum number of bought machines at once. Stopped machines and those that have ended do not count.
pub const MACHINES_MAX: usize = 10_000;
/// Maximum number of ended machines that are kept for queries. The same limit applies to settled launches. The oldest
/// are forgotten first.
pub const MACHINES_GONE_KEPT: usize = 4_096;
/// If a machine cannot run the photos that it was bought for, the cluster buys no more machines with the same image
/// version for such photos. The ban lasts until this many µs after that machine has ended.
pub const UNFIT_FOR: u64 = 3_600 * SECOND;
/// Maximum number of spot pools that one plan marks as dear, or as no longer dear. The next plan marks the rest.
pub const FLIPS_PER_PLAN_MAX: usize = 1_024;
/// Maximum number of machines that one plan releases. The same limit holds for the machines that it starts, and for
/// those that it stops.
pub const DRAINS_PER_PLAN_MAX: usize = 256;
/// Maximum number of observations of machines in one entry.
pub const SIGHTINGS_PER_ENTRY_MAX: usize = 1_024;
/// Maximum number of pools that the state remembers. Pools that are neither banned nor closed nor dear are forgotten
/// first.
pub const POOLS_KEPT: usize = 4_096;
/// For each pool, the state keeps the time that a machine took to become ready, for this many of the newest machines.
pub const READY_KEPT: usize = 16;
/// For how many hours spending is kept: eight days.
pub const SPEND_HOURS_KEPT: usize = 8 * 24;
/// The cloud may be called for a launch only within this time after the time stamp of the launch's entry, in µs.
pub const LAUNCH_VALID: u64 = 120 * SECOND;
/// A stopped machine may be started only within this time after the decision to start it, in µs.
pub const START_VALID: u64 = 120 * SECOND;
/// A newly launched machine may be missing from the cloud's lists for this long, in µs (EC2 says: "up to a few
/// minutes"). So even if the answer to a launch is lost, the lists show the launched machines after this time.
pub const SIGHT_DELAY_MAX: u64 = 300 * SECOND;
/// How far the cloud's timestamps may be ahead of the cluster's clock, in µs. The cluster's clock stands still while
/// there is no leader, and so falls behind.
pub const CLOUD_AHEAD_MAX: u64 = 3_600 * SECOND;
/// A price that is learnt late no longer changes the cost of a machine that ended longer ago than this, in µs.
pub const REPRICED_WITHIN: u64 = 3_600 * SECOND;
/// Some spot machines cost nothing if EC2 reclaims them. So after an interruption notice, the cluster leaves such a
/// machine to EC2. It terminates the machine itself only this many µs after the time that the notice announced.
pub const RECLAIM_LATE: u64 = 300 * SECOND;
/// Shortest time that EC2 bills at each start, in µs.
pub const BILLED_MIN: u64 = 60 * SECOND;

/// First wait before a failed call to the cloud is repeated, in µs. Each failure in a row doubles the wait.
pub const CALL_BACKOFF: u64 = SECOND;
/// Longest wait before a failed call to the cloud is repeated, in µs.
pub const CALL_BACKOFF_MAX: u64 = 60 * SECOND;
/// Rate limit of launch calls in one region: the burst size, and the initial rate in calls per 1 000 s. This is a
/// quarter of what EC2 allows an account for `CreateFleet`, because others use the account too (EC2 developer guide,
/// "Request throttling").
pub const LAUNCH_CALLS: (u64, u64) = (12, 1_250);
/// Rate limit of calls that start stopped machines in one region: the burst size, and the initial rate in calls per
/// 1 000 s. This is all that EC2 allows an account, because photos are already waiting for these machines, and other
/// users of the account rarely make such calls.
pub const START_CALLS: (u64, u64) = (5, 2_000);
/// Highest rate of launch or start calls, in calls per 1 000 s.
pub const CALLS_RATE_MAX: u64 = 2_000;
/// Lowest rate of launch or start calls, however often the cloud throttles, in calls per 1 000 s.
pub const CALLS_RATE_MIN: u64 = 200;
/// How much each call that the cloud does not throttle raises the rate of launch or start calls, in calls per 1 000 s.
pub const CALLS_RATE_STEP: u64 = 100;
/// Shortest wait before a call that terminates, stops or starts a machine is retried, in µs. The call is retried if the
/// cloud's list of machines does not show its effect yet.
pub const TERMINATE_AGAIN: u64 = 30 * SECOND;
/// How often the machines of a region are listed, in µs.
pub const LIST_EVERY: u64 = 60 * SECOND;
/// How often a region's machines are listed while any of them is requested, starting, stopping, ending or about to be
/// reclaimed by EC2, in µs.
pub const LIST_SOON: u64 = 5 * SECOND;
/// How often the leader decides which machines to buy and release when nothing changes, in µs.
pub const FLEET_TICK: u64 = SECOND;
/// Shortest time between two decisions of the leader about machines to buy and release, in µs.
pub const FLEET_LOOK: u64 = 100 * MILLISECOND;

/// Maximum number of schedules of a buying policy.
pub const SCHEDULES_MAX: usize = 32;
/// Maximum number of instance types that a schedule may name.
pub const SCHEDULE_TYPES_MAX: usize = 16;
/// Longest text in one field of a schedule, and in some other fields of a buying policy, in bytes.
pub const SCHEDULE_TEXT_MAX: usize = 200;
/// Maximum number of environments that one policy has rules for.
pub const ENV_RULES_MAX: usize = 256;
/// Maximum number of regions that a policy's rule for one environment may name.
pub const REGIONS_PER_RULE_MAX: usize = 32;
/// Longest name of a region, in bytes.
pub const REGION_TEXT_MAX: usize = 32;
/// Maximum number of commitments (machines paid for in advance) in one policy.
pub const COMMITMENTS_MAX: usize = 256;
/// Largest size of a photo that a policy may assume, in thousands of bytes.
pub const PHOTO_KB_MAX: u32 = 1_000_000;
/// Maximum number of recognisers in the load statistics, which count photos for each quarter hour of the week and for
/// each minute of the last hour.
pub const PROFILED_MAX: usize = 16;
/// For how many minutes a leader remembers how many photos arrived and how many ended.
pub const LATELY_MINUTES: usize = 60;
/// Number of past minutes from which the steady load is computed: it is their median number of photos a minute.
pub const STEADY_MINUTES: usize = 9;
/// For how many weeks the load of each quarter hour of the week is remembered.
pub const PROFILE_WEEKS: usize = 10;
/// A leader counts arriving photos by the pair (arrival time, deadline). This is the maximum number of pairs for one
/// recogniser within a quarter hour. Beyond it, photos are added to the latest pair.
pub const ARRIVALS_MAX: usize = 4_096;
/// Safety margin in µs. Machines for forecast work are bought early, by the time that the slowest pool's machines take
/// to become ready plus this margin.
pub const PROFILE_MARGIN: u64 = 10 * SECOND;

/// Maximum number of measured speeds that are remembered, one for each pair of recogniser and instance type.
pub const MEASURES_KEPT: usize = 1_024;
/// Maximum number of measured speeds of instance types in one entry.
pub const MEASURED_PER_ENTRY_MAX: usize = 256;
/// How often a leader compares measured speeds with the recorded ones, in µs.
pub const MEASURE_EVERY: u64 = 10 * SECOND;
/// A measured speed is recorded again when it differs from the recorded one by more than this many thousandths.
pub const MEASURE_CHANGED: u64 = 50;
/// Maximum number of decisions about machines that are kept. The oldest are forgotten first.
pub const DECISIONS_KEPT: usize = 8_192;
/// Longest time that a decision is kept, in µs.
pub const DECISIONS_KEPT_FOR: u64 = 7 * 24 * 3_600 * SECOND;
/// Maximum number of decisions that one query returns. It returns the newest ones.
pub const DECISIONS_SHOWN: usize = 500;
/// Maximum number of policies that are kept, the one in force included, so that an operator can return to one.
pub const POLICIES_KEPT: usize = 32;
/// How many differences between a policy on trial and the one in force are shown: the newest ones.
pub const TRIAL_DIFFERENCES_KEPT: usize = 20;
/// Maximum number of jobs that one query for costs returns. It returns the most expensive ones.
pub const DEAR_JOBS_MAX: u32 = 1_000;
/// How many actions that a policy in `observe` mode would have taken are shown: the newest ones.
pub const WISHES_KEPT: usize = 64;
/// Maximum number of hours of the cloud's bill in one entry.
pub const BILLED_PER_ENTRY_MAX: usize = 48;
/// Hours over which the cloud's bill is compared with the cluster's own books.
pub const BILL_HOURS: u64 = 24;
/// The comparison of the cloud's bill with the cluster's own cost records skips this many of the latest full hours.
/// Purchases at the end of these hours may still be missing from the bill or from the records.
pub const BILL_OPEN_HOURS: u64 = 1;
/// Maximum number of price changes in one entry.
pub const PRICES_PER_ENTRY_MAX: usize = 256;
/// A difference between the cloud's bill and the cluster's books never stops launches if it is at most this, in
/// millionths of USD.
pub const BILL_LEAST: u64 = 50_000;
/// The cluster stops all launches (a brake) if recent photos cost far more than those of up to eight days before. This
/// check applies only if the earlier period had at least this many photos.
pub const WEEK_PHOTOS_LEAST: u64 = 10_000;
/// Maximum number of spot interruptions that the state keeps for each pool. It keeps the newest ones, each as the time
/// at which the cluster learnt of it.
pub const TAKEN_KEPT: usize = 32;

/// Maximum number of servers of a cluster, not counting one that is about to replace another.
pub const MEMBERS_MAX: usize = 9;
/// A learner can become a voter only if it is at most this many entries behind the log's end.
pub const MEMBER_CAUGHT_UP: u64 = 1_000;
/// A server that the leader has not heard for longer than this, in µs, does not count as alive.
pub const MEMBER_SILENT: u64 = ELECTION_TICKS_MAX as u64 * TICK;
/// A transfer of leadership that takes longer than this, in µs, is given up.
pub const TRANSFER_TIMEOUT: u64 = 2 * SECOND;
/// How long a leader stays leader after its removal from the cluster, in µs. It needs this time to tell the other
/// servers of the removal.
pub const REMOVED_LEADS: u64 = SECOND;
/// Longest address of a server, in bytes.
pub const ADDRESS_BYTES_MAX: usize = 256;
/// Longest name of a build, in bytes.
pub const BUILD_BYTES_MAX: usize = 64;

/// The cluster's clock corrects itself towards the wall clock by at most 1/20 of the time passed.
pub const CLOCK_SLEW_DIVISOR: u64 = 20;
/// If the wall clock and the cluster's clock differ by more than this many µs, the difference is reported and the
/// cluster's clock is not corrected.
pub const CLOCK_OFF_MAX: u64 = 600 * SECOND;
/// When the log has had no new entry for this long, in µs of the cluster's clock, the leader writes one with the time.
/// A restarted server knows the time only from the log. So if that server soon becomes leader, the cluster's clock
/// falls behind by little more than this.
pub const TIME_TOLD_EVERY: u64 = 300 * SECOND;
/// After a stop of all servers, the cluster's clock may jump forward to the wall clock, but by at most this, in µs. So
/// a wrong wall clock deletes results at most three days early.
pub const CLOCK_LEAP_MAX: u64 = 3 * 24 * 3_600 * SECOND;

/// The local limits of a replica. Servers use the defaults; simulations also draw extreme values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Once this many bytes are proposed in one call of `Replica::handle`, further commands wait for the next call; see
    /// [`PROPOSE_BYTES_PER_HANDLE`].
    pub propose_bytes_per_handle: usize,
    /// How many bytes of commands may wait before callers are told to retry later; see [`PROPOSE_BYTES_WAITING`].
    pub propose_bytes_waiting: usize,
    /// Maximum number of unanswered requests; see [`ASKS_MAX`].
    pub asks: usize,
    /// Maximum number of unfinished writes at the store; see [`PERSISTS_IN_FLIGHT`].
    pub persists_in_flight: usize,
    /// Maximum number of unfinished writes at a stalled store; see [`PERSISTS_IN_FLIGHT_MAX`]. At least
    /// `persists_in_flight`.
    pub persists_in_flight_max: usize,
    /// After how many entries the state's digest is recorded; see [`DIGEST_EVERY`]. At least 1.
    pub digest_every: u64,
    /// Maximum number of bytes of entries in one append message; see [`RAFT_MESSAGE_BYTES`]. A larger entry goes alone.
    pub raft_message_bytes: u64,
    /// Maximum number of append messages in flight to one follower; see [`RAFT_INFLIGHT_MESSAGES`]. At least 1.
    pub raft_inflight_messages: usize,
    /// Maximum number of bytes proposed and not yet committed; see [`RAFT_UNCOMMITTED_BYTES`].
    pub raft_uncommitted_bytes: u64,
    /// Maximum number of bytes of committed entries that raft hands to the replica at once to be applied; see
    /// [`RAFT_COMMITTED_BYTES_PER_READY`].
    pub raft_committed_bytes_per_ready: u64,
    /// How long a snapshot in progress keeps log entries, in µs; see [`SNAPSHOT_HOLDS_LOG`].
    pub snapshot_holds: u64,
    /// Maximum number of bytes of the log that a snapshot in progress keeps; see [`SNAPSHOT_LOG_BYTES`].
    pub snapshot_log_bytes: usize,
    /// Once the log has more bytes than this, its applied entries are deleted, on disk too; see [`LOG_CACHE_BYTES`].
    pub log_cache_bytes: usize,
    /// Once a log entry has this many results, it takes no further `Report`; see [`RESULTS_PER_REPORT_MAX`].
    pub entry_results: usize,
    /// Maximum number of jobs that a leader plans for while they are proposed but not yet applied; see [`COMING_MAX`].
    pub coming: usize,
    /// How long the oldest request may wait before callers are asked to retry later, in µs; see [`OVERLOAD_AGE`].
    pub overload_age: u64,
    /// How many entries a learner may lack and still become a voter; see [`MEMBER_CAUGHT_UP`].
    pub caught_up: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            propose_bytes_per_handle: PROPOSE_BYTES_PER_HANDLE,
            propose_bytes_waiting: PROPOSE_BYTES_WAITING,
            asks: ASKS_MAX,
            persists_in_flight: PERSISTS_IN_FLIGHT,
            persists_in_flight_max: PERSISTS_IN_FLIGHT_MAX,
            digest_every: DIGEST_EVERY,
            raft_message_bytes: RAFT_MESSAGE_BYTES,
            raft_inflight_messages: RAFT_INFLIGHT_MESSAGES,
            raft_uncommitted_bytes: RAFT_UNCOMMITTED_BYTES,
            raft_committed_bytes_per_ready: RAFT_COMMITTED_BYTES_PER_READY,
            snapshot_holds: SNAPSHOT_HOLDS_LOG,
            snapshot_log_bytes: SNAPSHOT_LOG_BYTES,
            log_cache_bytes: LOG_CACHE_BYTES,
            entry_results: RESULTS_PER_REPORT_MAX,
            coming: COMING_MAX,
            overload_age: OVERLOAD_AGE,
            caught_up: MEMBER_CAUGHT_UP,
        }
    }
}

/// Maximum number of launches that one query returns. It returns the newest ones.
pub const LAUNCHES_SHOWN: usize = 200;
