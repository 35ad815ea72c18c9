//! Limits that several commands share.

use std::time::Duration;

/// Longest settings file that the programs read, in bytes.
pub const SETTINGS_BYTES_MAX: u64 = 64 * 1024;
/// How many jobs a command submits, or waits for, at the same time.
pub const JOBS_AT_ONCE: usize = 16;
/// Timeout of the long poll that watches a job: how long a server holds the request if the job does not change.
pub const WATCH_POLL: Duration = Duration::from_secs(5);
/// Shortest time between two watch requests for the same job.
pub const WATCH_PAUSE: Duration = Duration::from_millis(100);
/// Shortest time between two progress lines when stderr is not a terminal. The last line is printed at once.
pub const PROGRESS_LINE_PAUSE: Duration = Duration::from_secs(1);
