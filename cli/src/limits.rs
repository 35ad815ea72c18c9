//! Limits of the command line. Limits that the cluster enforces too are in `rebound_core::limits`.

/// Longest job specification or list of photos that is read, in bytes.
pub const SPEC_BYTES_MAX: u64 = 32 * 1024 * 1024;
/// Maximum number of YAML nodes in a job specification: ten times what the largest allowed job needs. With this margin,
/// a specification with too many photos is still parsed, so that the error can say how many it has.
pub const SPEC_NODES_MAX: usize = 1_000_000;
/// How many levels deep the values of a job specification may be nested.
pub const SPEC_DEPTH_MAX: usize = 16;
/// Maximum number of tasks gathered for one `submit`, over all its jobs.
pub const SUBMIT_TASKS_MAX: u64 = rebound_core::limits::BULK_TASKS_MAX;
/// How many levels of subfolders a directory of photos may have.
pub const PHOTO_FOLDERS_DEEP_MAX: usize = 16;
/// Jobs that `job list` shows by default.
pub const LIST_DEFAULT: u32 = 20;
/// Number of labels or words that `job report` shows by default.
pub const REPORT_TOP_DEFAULT: usize = 20;
/// Maximum number of distinct labels that `job report` counts separately. The same limit applies to distinct words.
/// Labels and words beyond the limit go into one total.
pub const REPORT_DISTINCT_MAX: usize = 100_000;
/// How much of a photo's result a table shows, in characters.
pub const SUMMARY_CHARS_MAX: usize = 60;
