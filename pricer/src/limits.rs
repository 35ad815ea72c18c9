//! Bounds and assumptions of this package.

use rebound_core::types::SECOND;

const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Maximum number of pools in a price book. EC2 had 9 100 spot pools with a price on one day of 2022.
pub const POOLS_MAX: usize = 50_000;
/// Maximum number of price changes kept for one pool: two weeks of the most volatile pool recorded (277 changes a day).
pub const POINTS_PER_POOL_MAX: usize = 4_096;
/// Maximum number of price changes kept for all pools together: 32 MB at 16 bytes each. The longest histories are
/// shortened first.
pub const POINTS_MAX: usize = 2_000_000;
/// Maximum number of (type, region) pairs with an on-demand price.
pub const ON_DEMAND_MAX: usize = 100_000;
/// Maximum number of pools with their own counts of interruptions and launches.
pub const RISKS_MAX: usize = 50_000;

/// Largest input file, in bytes, before and after decompression.
pub const FILE_BYTES_MAX: u64 = 512 << 20;
/// Maximum number of rejected prices that a message to the user lists individually.
pub const FAULTS_REPORTED_MAX: usize = 10;

/// A spot price counts as an error in the feed if it exceeds the on-demand price multiplied by this factor. The highest
/// recorded spot price was 10.5 times the on-demand price (2016).
pub const ABSURD_OVER_ON_DEMAND: u64 = 20;
/// A spot price counts as an error in the feed if it is more than this many times lower than the on-demand price. The
/// lowest recorded spot price was about a thirtieth of the on-demand price.
pub const ABSURD_UNDER_ON_DEMAND: u64 = 200;
/// If the on-demand price is unknown: a price this many times above or below the last good one is an error in the feed.
pub const ABSURD_STEP: u64 = 100;
/// Lowest plausible hourly price, in millionths of USD. The lowest recorded is 800.
pub const PRICE_MIN: u64 = 100;
/// A price's time may be this far ahead of the reader's clock, in µs, since clocks differ.
pub const FUTURE_SLACK: u64 = 5 * MINUTE;
/// A batch of several prices is discarded as a whole if more than this share of them is rejected, in permille.
pub const ABSURD_BATCH_PERMILLE: u64 = 100;

/// A feed that reported nothing for this time, in µs, counts as gone. By default a server asks for prices every minute.
pub const GONE_AFTER: u64 = 15 * MINUTE;
/// Assumed number of price changes per pool and day, used to detect a frozen price feed. The least volatile pool
/// recorded had 1.9 (t3.medium, 2024).
pub const CHANGES_A_DAY_EXPECTED: u64 = 2;
/// A price feed counts as frozen if no price changes during a period in which this many changes are expected. The
/// period is at least [`FROZEN_AFTER_LEAST`].
pub const FROZEN_CHANGES: u64 = 20;
/// Minimum time without a price change before a feed counts as frozen, in µs. It is needed because EC2 changes many
/// prices at once, and then none for a while.
pub const FROZEN_AFTER_LEAST: u64 = HOUR;
/// When a pool's newest price is rejected or the price feed becomes untrusted, the pool's last good price is used for
/// this many µs from that moment, however old that price is. After that, the on-demand price is used.
pub const LAST_GOOD_FOR: u64 = HOUR;
/// `rebound-pricer` warns if a list of on-demand prices is older than this, in µs. It still uses the list, since
/// on-demand prices hardly change.
pub const ON_DEMAND_OLD_AFTER: u64 = 400 * DAY;

/// Half-life of the cluster's own interruption counts, in µs.
pub const INTERRUPTION_HALF_LIFE: u64 = DAY;
/// Half-life of the cluster's own counts of successful and failed launches, in µs. It is short because capacity comes
/// and goes within minutes.
pub const LAUNCH_HALF_LIFE: u64 = 15 * MINUTE;
/// The estimate of a pool's interruption rate uses the spot advisor's rate as a prior. This is the prior's weight, in
/// instance-minutes: as much as observing one machine for about four days.
pub const INTERRUPTION_PRIOR_MINUTES: u64 = 100 * 60;
/// The estimate of a pool's launch failures uses EC2's placement score as a prior. This is the prior's weight: as much
/// as observing the outcome for this many requested machines.
pub const LAUNCH_PRIOR_LAUNCHES: u64 = 2;
/// Assumed interruptions per million instance-hours if the spot advisor has no data for a pool. It is the rate of the
/// advisor's middle band.
pub const INTERRUPTION_PRIOR_UNKNOWN: u64 = 223;
/// Assumed launch failures per million requested machines if a pool's placement score is unknown.
pub const LAUNCH_PRIOR_UNKNOWN: u64 = 100_000;
/// Assumed launch failures per million requested on-demand machines.
pub const LAUNCH_PRIOR_ON_DEMAND: u64 = 10_000;

/// Assumed time for one photo on one vCPU, in µs, where nothing was measured.
pub const PRIOR_VCPU_US_PER_PHOTO: u64 = 2 * SECOND;
/// Until a recogniser's speed on an instance type has been measured, at most this many machines of that type may run at
/// once.
pub const PROBE_MAX: u32 = 1;
/// Assumed machine time that one interruption wastes, in µs: a replacement must boot, and the interrupted photo must
/// start again. Used only to rank pools.
pub const LOST_PER_INTERRUPTION: u64 = 2 * MINUTE;
/// Assumed time lost to one failed launch, in µs. The ranking adds the cost of this time to the pool's cost; nothing
/// really waits this long.
pub const LAUNCH_RETRY: u64 = 30 * SECOND;
/// Assumed lifetime of a machine, in µs. The ranking of pools spreads the cost of failed launches over this time.
pub const MACHINE_LIFE: u64 = HOUR;
/// `rebound-pricer rank` recommends machines outside the photos' region only if they are cheaper by this many permille,
/// to make up for the added latency. Real purchases use the policy's `away_saving` instead.
pub const AWAY_SAVING_PERMILLE: u64 = 100;

/// Longest generated series, in minutes: ten years.
pub const GENERATED_MINUTES_MAX: u64 = 10 * 366 * 24 * 60;
/// Maximum number of price changes in a generated series. The most volatile pool changes its price a million times in
/// ten years.
pub const GENERATED_POINTS_MAX: usize = 5_000_000;
/// Maximum number of machines in one sample of a SkyPilot trace.
pub const MACHINES_MAX: u32 = 100_000;
