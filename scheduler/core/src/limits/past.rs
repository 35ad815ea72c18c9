//! Limits of [past visits](crate::state::past).

use crate::types::SECOND;

/// A visit stays in memory for this long after its newest report, in µs: the rep still reads and answers it.
pub const RETIRE_AFTER: u64 = 30 * 60 * SECOND;
/// How often a leader looks for visits to retire, and for past ones that expire, in µs of the cluster's clock.
pub const PAST_ROUND_EVERY: u64 = 5 * SECOND;
/// How often it reads the indexes of expiry from their start, and not from where they were last empty.
pub const PAST_SWEEP_EVERY: u64 = 10 * 60 * SECOND;
/// How many visits it looks at in one tick.
pub const RETIRE_LOOKS_MAX: usize = 256;
/// Most visits that one entry retires or recalls.
pub const MOVED_VISITS_MAX: usize = 32;
/// In one tick, it looks at no further visit once those that have rested have this many jobs.
pub const MOVED_JOBS_MAX: usize = 512;
/// A visit whose rows take more bytes stays in memory until its jobs expire: its recall must fit into one entry.
pub const PAST_VISIT_BYTES_MAX: usize = 512 * 1024;
/// Likewise if its jobs have more rows.
pub const PAST_VISIT_ROWS_MAX: usize = 4_096;
/// A lookup of at most this many entries does not wait behind larger ones.
pub const LOOKUP_SMALL: usize = 100;
/// Most larger ones that wait. Further lists are refused.
pub const LARGE_LOOKUPS_MAX: usize = 256;
