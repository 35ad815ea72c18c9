//! All limits of the agent's state machine.

/// Version of the agents' protocol. The agent sends it in its first message, Hello.
pub const PROTOCOL: u32 = 1;

/// Maximum number of slots of one agent.
pub const MAX_SLOTS: u32 = 1024;

/// Photos fetched ahead per slot if a fetch takes no longer than the recogniser needs for a photo. If a fetch takes up
/// to twice as long, one more photo is fetched ahead, and so on, up to [`MAX_PREFETCH_PER_SLOT`].
pub const PREFETCH_PER_SLOT: usize = 1;

/// Maximum number of photos fetched ahead per slot, however long a fetch takes.
pub const MAX_PREFETCH_PER_SLOT: usize = 8;

/// Upper bound of measured durations, in µs; longer ones count as this long.
pub const MAX_PACE_US: u64 = 3_600_000_000;

/// Maximum number of specs whose photos are timed: as many as a server accepts in one heartbeat.
pub const MAX_PACES: usize = 64;

/// Maximum number of tasks in a desired set. The agent refuses a larger set.
pub const MAX_DESIRED_TASKS: usize = 8192;

/// Maximum number of specs kept for one stream. A desired set that would exceed this limit makes the agent open a new
/// stream, which drops unused specs.
pub const MAX_SPECS: usize = 4096;

/// Largest recogniser output that is reported at all, in bytes, even if a cluster would take more.
pub const MAX_RESULT_BYTES: usize = 64 * 1024;

/// Largest recogniser output that may be reported to a cluster whose Welcome names no other limit, in bytes.
pub const DEFAULT_RESULT_BYTES: usize = 16 * 1024;

/// Upper bound of the bytes that a result takes in the spool in addition to its output.
pub const RESULT_OVERHEAD_BYTES: usize = 256;

/// Longest error message that the agent reports, in bytes.
pub const MAX_MESSAGE_BYTES: usize = 1024;

/// Longest cluster id, in bytes.
pub const MAX_CLUSTER_BYTES: usize = 128;

/// Maximum number of results in one message to the leader.
pub const MAX_BATCH_RESULTS: usize = 1024;

/// Maximum size of all results in one message, in bytes. It keeps messages well below the limit of the servers.
pub const MAX_BATCH_BYTES: usize = 384 * 1024;

/// Maximum number of messages of results that may be unanswered on a stream. Further results wait.
pub const MAX_BATCHES_IN_FLIGHT: usize = 8;

/// While this many messages of results are unanswered, another one is sent only if it is full: each message costs the
/// cluster a log entry.
pub const SMALL_BATCHES_IN_FLIGHT: usize = 1;

/// If no answer arrives for this long, in µs, all unanswered results are sent again on the same stream.
pub const RESEND_AFTER_US: u64 = 5_000_000;

/// Heartbeat interval, in µs, until a leader's first message (Welcome) sets another one.
pub const DEFAULT_HEARTBEAT_US: u64 = 1_000_000;

/// Range of the heartbeat interval that a leader sets, in µs. Other values are clamped to it.
pub const HEARTBEAT_RANGE_US: (u64, u64) = (50_000, 60_000_000);

/// How long an agent may hear no leader before it starts no new work, in µs. Holds until a leader's first message
/// (Welcome) sets another time.
pub const DEFAULT_ORPHAN_FOR_US: u64 = 70_000_000;

/// Range of `orphan_for`, in µs: the time without a leader after which an agent starts no new work. The leader sets it;
/// other values are clamped to the range.
pub const ORPHAN_FOR_RANGE_US: (u64, u64) = (1_000_000, 3_600_000_000);

/// If no leader is heard for this long, in µs, the agent stops suspects and starts none. When the cluster has given up
/// this worker, it waits at least 30 s before it assigns suspects to another worker. So no suspect runs on two workers
/// at once.
pub const SUSPECT_SILENCE_US: u64 = 10_000_000;

/// A stream on which no message arrives for this many heartbeat intervals is closed, but not before [`MIN_SILENCE_US`].
pub const SILENT_HEARTBEATS: u64 = 3;

/// Shortest silence after which a stream is closed, in µs.
pub const MIN_SILENCE_US: u64 = 3_000_000;

/// How long running attempts may continue after a request to end the process, in µs.
pub const LEAVE_WORK_US: u64 = 30_000_000;

/// How long before the cloud takes the machine back the agent stops all attempts and returns their tasks, in µs.
pub const NOTICE_MARGIN_US: u64 = 15_000_000;

/// How long a leaving agent that runs nothing more waits for the answers to its last results, in µs. If it was only
/// drained, it waits without a limit.
pub const LEAVE_ANSWERS_US: u64 = 5_000_000;
