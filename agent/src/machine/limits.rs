//! All limits of the agent's state machine.

pub use rebound_agent_protocol::frame::{DEFAULT_RESULT_BYTES, FAILURE_LOG_BYTES, MAX_RESULT_BYTES};
pub use rebound_agent_protocol::manifest::MAX_CONCURRENCY;

pub use rebound_proto::agent::NOTICE_MARGIN_US;

/// Version of the agents' protocol. The agent sends it in its first message, Hello.
pub const PROTOCOL: u32 = 1;

/// Maximum number of slots of one agent.
pub const MAX_SLOTS: u32 = 1024;

/// Minimum number of photos prefetched per slot. It applies if fetching a photo takes no longer than recognising it. If
/// fetching takes up to twice as long, one more photo is prefetched, and so on, up to [`MAX_PREFETCH_PER_SLOT`].
pub const PREFETCH_PER_SLOT: usize = 1;

/// Maximum number of photos fetched ahead per slot, however long a fetch takes.
pub const MAX_PREFETCH_PER_SLOT: usize = 8;

/// Upper bound of measured durations, in µs; longer ones count as this long.
pub const MAX_PACE_US: u64 = rebound_proto::agent::MAX_PACE_US;

/// Maximum number of specs for which the agent tracks the average time per photo. A server accepts no more than this in
/// one heartbeat.
pub const MAX_PACES: usize = 64;

/// Maximum number of tasks in a desired set. The agent refuses a larger set.
pub const MAX_DESIRED_TASKS: usize = 8192;

/// Maximum number of specs that the agent caches for one stream. If a desired set would exceed this limit, the agent
/// opens a new stream, and thereby drops the unused specs.
pub const MAX_SPECS: usize = 4096;

/// Upper bound of the bytes that a result takes in the spool in addition to its output.
pub const RESULT_OVERHEAD_BYTES: usize = 256;

/// Longest error message that the agent reports, in bytes.
pub const MAX_MESSAGE_BYTES: usize = 1024;

/// Longest cluster id, in bytes.
pub const MAX_CLUSTER_BYTES: usize = 128;

/// Maximum number of results in one message to the leader.
pub const MAX_BATCH_RESULTS: usize = 1024;

/// Maximum total size of the results in one message, in bytes. It is well below the largest message that servers
/// accept.
pub const MAX_BATCH_BYTES: usize = 384 * 1024;

/// Maximum number of unacknowledged result batches on a stream. Further results wait.
pub const MAX_BATCHES_IN_FLIGHT: usize = 8;

/// Once this many result batches are unacknowledged, the agent sends only full batches, because each batch costs the
/// cluster a log entry.
pub const SMALL_BATCHES_IN_FLIGHT: usize = 1;

/// If the leader acknowledges no result for this long, in µs, the agent resends all unacknowledged results on the same
/// stream.
pub const RESEND_AFTER_US: u64 = 5_000_000;

/// Heartbeat interval, in µs, until a leader's first message (Welcome) sets another one.
pub const DEFAULT_HEARTBEAT_US: u64 = 1_000_000;

/// Range of the heartbeat interval that a leader sets, in µs. Other values are clamped to it.
pub const HEARTBEAT_RANGE_US: (u64, u64) = (50_000, 60_000_000);

/// An agent that hears from no leader for this long, in µs, starts no new work. This default applies until a leader's
/// first message (Welcome) sets another timeout.
pub const DEFAULT_ORPHAN_FOR_US: u64 = 70_000_000;

/// Range of `orphan_for`, in µs: the time without a leader after which an agent starts no new work. The leader sets it;
/// other values are clamped to the range.
pub const ORPHAN_FOR_RANGE_US: (u64, u64) = (1_000_000, 3_600_000_000);

/// An agent that hears from no leader for this long, in µs, stops its running suspects and starts no new ones. The
/// cluster waits at least 30 s after it declares a worker lost before it reassigns that worker's suspects. So no
/// suspect runs on two workers at once.
pub const SUSPECT_SILENCE_US: u64 = 10_000_000;

/// The agent closes a stream on which no message arrives for this many heartbeat intervals. The timeout is at least
/// [`MIN_SILENCE_US`].
pub const SILENT_HEARTBEATS: u64 = 3;

/// Lower bound of the timeout after which the agent closes a stream on which no message arrives, in µs.
pub const MIN_SILENCE_US: u64 = 3_000_000;

/// How long running attempts may continue after a request to end the process, in µs.
pub const LEAVE_WORK_US: u64 = 30_000_000;

/// How long a leaving agent waits for its last results to be acknowledged after its last attempt has ended, in µs. An
/// agent that leaves only because the cluster drains it waits without a limit.
pub const LEAVE_ANSWERS_US: u64 = 5_000_000;
