//! Limits of placing tasks on workers, of estimating when jobs end, and of admitting new ones.

use super::*;

/// Maximum number of jobs that a leader plans for while they are proposed but not yet applied.
pub const COMING_MAX: usize = 64;

/// Photos that a worker holds for each slot until its speed is known: one in the recogniser and one waiting behind it.
pub const CREDIT_PER_SLOT: u32 = 2;
/// Maximum number of photos that a worker holds for each slot, however fast it is.
pub const CREDIT_MAX: u32 = 64;
/// Maximum number of photos that a worker holds, whatever its speed and slots. An agent accepts twice as many.
pub const CREDIT_TASKS_MAX: u32 = 4_096;
/// An environment with more waiting photos of visits than this gets only its share of the workers for them.
pub const URGENT_PHOTOS_MAX: u64 = 500;
/// Number of log entries that are written between a worker's result and its new work: one with the result, and one with
/// the plan. Each is assumed to take as long as the worker waits for the answer to a result.
pub const TURN_ANSWERS: u64 = 2;
/// Maximum number of times that a task is moved to a worker that would finish it sooner. The count survives a change of
/// leader.
pub const REASSIGNMENTS_MAX: u32 = 3;
/// Maximum number of pieces (parts of runs) that one plan takes back from workers to move them to other workers. A plan
/// that stops at this limit sets `Plan::more`.
pub const REASSIGNMENTS_PER_PLAN_MAX: usize = 64;
/// Tasks are taken back only if another worker would finish them sooner by more than this, in µs.
pub const REASSIGN_MARGIN: u64 = 500 * MILLISECOND;
/// Assumed time from a plan until a moved photo has reached its new worker, in µs. It is used until the new worker has
/// measured this time.
pub const REASSIGN_TURN: u64 = 100 * MILLISECOND;
/// How often a leader searches for tasks that another worker would finish sooner, in µs.
pub const REASSIGN_EVERY: u64 = 500 * MILLISECOND;
/// Maximum number of tails that one observation shows the planner. Tails are the last tasks of runs, which could move
/// to other workers.
pub const TAILS_MAX: usize = 4_096;
/// Maximum number of tails of one worker that one observation shows the planner. Tails are the last tasks of runs.
pub const TAILS_PER_WORKER_MAX: usize = 4;
/// Maximum number of runs whose progress a worker may report in one heartbeat. The leader ignores the rest.
pub const STARTED_MAX: usize = 8_192;
/// A worker on which this many photos of a job wait for their source gets no more of that job.
pub const DELAYED_PER_JOB_MAX: u32 = 64;
/// Cap on the durations in a worker's report of its speed, in µs. It equals the longest time limit of a photo.
pub const PACE_US_MAX: u64 = PHOTO_TIMEOUT_MAX;
/// Maximum number of specs for which a worker may report in one heartbeat how long photos take. The leader ignores the
/// rest.
pub const PACES_MAX: usize = 64;
/// Once this many photos of one spec have failed in a row at a worker, while other workers complete such photos, the
/// worker gets no photos of that spec for a while.
pub const WORKER_PAUSE_AFTER: u32 = 2;
/// A worker on which a spec's photos keep failing ([`WORKER_PAUSE_AFTER`]) gets none of them for this long at first,
/// in µs. The pause doubles, up to [`WORKER_PAUSE_MAX`], when a test photo fails there while such photos succeed on
/// other workers.
pub const WORKER_PAUSE_MIN: u64 = SECOND;
/// Longest time for which a worker gets no photos of a spec after such photos kept failing on it, in µs.
pub const WORKER_PAUSE_MAX: u64 = 30 * SECOND;
/// Maximum number of photos for which a leader remembers the workers on which they failed.
pub const FAILED_PHOTOS_MAX: usize = 100_000;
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
/// For how many recognisers without work a leader has the market priced, because clients have asked for quotes.
pub const QUOTED_MAX: usize = 2;
