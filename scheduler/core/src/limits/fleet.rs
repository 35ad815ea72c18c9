//! Limits of buying machines: launches, calls to the cloud, the buying policy, and what is remembered of them.

use super::*;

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
/// Maximum number of spot pools that one plan marks as overpriced, or as no longer overpriced. The next plan marks the
/// rest.
pub const FLIPS_PER_PLAN_MAX: usize = 1_024;
/// Maximum number of machines that one plan releases. The same limit holds for the machines that it starts, and for
/// those that it stops.
pub const DRAINS_PER_PLAN_MAX: usize = 256;
/// Maximum number of observations of machines in one entry.
pub const SIGHTINGS_PER_ENTRY_MAX: usize = 1_024;
/// Maximum number of pools that the state remembers. Pools that are neither banned nor closed nor overpriced are
/// forgotten first.
pub const POOLS_KEPT: usize = 4_096;
/// For each pool, the state keeps the time that a machine took to become ready, for this many of the newest machines.
pub const READY_KEPT: usize = 16;
/// For how many hours spending is kept: eight days.
pub const SPEND_HOURS_KEPT: usize = 8 * 24;
/// The cloud may be called for a launch only within this time after the time stamp of the launch's entry, in µs.
pub const LAUNCH_VALID: u64 = 120 * SECOND;
/// A stopped machine may be started only within this time after the decision to start it, in µs.
pub const START_VALID: u64 = 120 * SECOND;
/// Monitoring objects unless a machine has ended or stopped this many µs after the decision.
pub const OBEYS_WITHIN: u64 = 300 * SECOND;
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
/// How many machines EC2 starts for an account in a region: at once, and then each second (EC2 developer guide, "Request
/// throttling").
pub const MACHINES_RATE: (u64, u64) = (1_000, 2);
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
pub const SCALING_ROUND_EVERY: u64 = 100 * MILLISECOND;
/// The same for each machine, if that is longer. So a large fleet's rounds take no more of the leader than a small one's.
pub const SCALING_ROUND_EACH: u64 = MILLISECOND / 2;

/// Maximum number of schedules of a buying policy.
pub const SCHEDULES_MAX: usize = 32;
/// Maximum number of instance types that a schedule may name.
pub const SCHEDULE_TYPES_MAX: usize = 16;
/// Maximum number of patterns in a policy's `allow_types`.
pub const ALLOW_TYPES_MAX: usize = 64;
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
pub const RECENT_LOAD_MINUTES: usize = 60;
/// Number of past minutes from which the steady load is computed: it is their median number of photos a minute.
pub const STEADY_MINUTES: usize = 5;
/// A load is unbroken if each of this many past minutes had at least half of it.
pub const UNBROKEN_MINUTES: usize = 8;
/// A load that came in more than half of this many past minutes stays steady through pauses of three minutes.
pub const ON_AND_OFF_MINUTES: usize = 15;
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
pub const MEASURE_CHANGED: u64 = 25;
/// Maximum number of decisions about machines that are kept. The oldest are forgotten first.
pub const DECISIONS_KEPT: usize = 8_192;
/// Longest time that a decision is kept, in µs.
pub const DECISIONS_KEPT_FOR: u64 = 7 * 24 * 3_600 * SECOND;
/// Maximum number of decisions that one query returns. It returns the newest ones.
pub const DECISIONS_SHOWN: usize = 500;
/// Maximum number of policies that are kept, the one in force included, so that an operator can return to one.
pub const POLICIES_KEPT: usize = 32;
/// How many differences between a shadow policy and the one in force are shown: the newest ones.
pub const SHADOW_DIFFERENCES_KEPT: usize = 20;
/// Maximum number of jobs that one query for costs returns. It returns the most expensive ones.
pub const COSTLIEST_JOBS_MAX: u32 = 1_000;
/// How many actions that a policy in `observe` mode would have taken are shown: the newest ones.
pub const DRY_RUN_ACTIONS_KEPT: usize = 64;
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
/// Maximum number of launches that one query returns. It returns the newest ones.
pub const LAUNCHES_SHOWN: usize = 200;

/// How many good generations of workers are kept besides a new one, and how many that were given up.
pub const GENERATIONS_KEPT: usize = 4;
/// How many rolls are kept, with their steps.
pub const ROLLS_KEPT: usize = 8;
/// Maximum number of steps of a roll before its end. A server takes three, and as many to go back.
pub const ROLL_STEPS_MAX: usize = 128;
/// For how many hours the leaders' load is kept: a week.
pub const LOAD_HOURS_KEPT: usize = 7 * 24;
/// How the name of a worker on a server's machine begins. The service checks its certificate, as no launch vouches for it.
pub const SERVER_WORKER: &str = "server-";
/// Maximum number of parts of the cloud that are in doubt. The oldest single pools are forgotten first.
pub const DOUBTS_MAX: usize = 128;
/// A doubt is forgotten after this many µs without a failure. That is longer than a weekend.
pub const DOUBT_KEPT_FOR: u64 = 3 * 24 * 3_600 * SECOND;
/// How many characters of the cloud's error a doubt keeps.
pub const DOUBT_WORDS_MAX: usize = 300;
