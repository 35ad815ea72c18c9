//! Time and size limits of calls.
//!
//! The time limits of a try are limits on silence: they begin anew whenever its connection carries data.

use std::time::Duration;

/// Default time limit of a call to the cluster, including retries.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Largest value of `--timeout`. Servers allow no call to take longer.
pub const CALL_TIMEOUT_MAX: Duration = Duration::from_secs(120);
/// Time limit of one try of a call that may be repeated. `Client::watch` has its own.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time limit of one try to send or get a file, unless the client's own time limit is longer.
pub const FILE_TIMEOUT: Duration = Duration::from_secs(15);
/// For how long a part of a version is tried again. A tunnel or a wireless line may be gone for a while.
pub const VERSION_PART_TIMEOUT: Duration = Duration::from_secs(300);
/// A try ends after this time, although its connection carries data.
pub const TRY_TIME_MAX: Duration = Duration::from_secs(15 * 60);
/// The same for a try that sends or gets a file: the largest one then needs 25 kB a second.
pub const FILE_TIME_MAX: Duration = Duration::from_secs(3 * 3600);
/// A server confirms the bytes of a request about every 1.5 MB.
pub(crate) const UNSEEN_BYTES_MAX: usize = 1_500_000;
/// Until then, a line is assumed to carry 50 kB a second.
pub(crate) const BYTES_PER_MS_MIN: usize = 50;
/// At an address that stays silent, the limits of a try and of connecting grow up to this factor.
pub const PATIENCE_MAX: u32 = 8;
/// Time limit of a test call to a webhook. Servers wait 30 s for the receiver.
pub const WEBHOOK_TEST_TIMEOUT: Duration = Duration::from_secs(35);
/// Longest wait for the handshake with a server, and then for its first words.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Longest wait for a connection to a member, if a load balancer could pass the call on instead.
pub const DIRECT_TIMEOUT: Duration = Duration::from_millis(250);
/// Maximum number of members' addresses that a client takes from a server.
pub const MEMBERS_MAX: usize = 32;
/// Longest wait for one server's status.
pub const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest wait for the next part when downloading a backup or flights (recordings of the policy's decisions).
pub const FRAME_WAIT: Duration = Duration::from_secs(60);
/// Upper bound of the first pause between two tries of a call. The pause is drawn at random, and its bound doubles
/// each time, up to [`PAUSE_MAX`]. A server may ask for a longer pause.
pub const PAUSE_MIN: Duration = Duration::from_millis(20);
/// Longest pause between two tries of a call, unless the server asks for a longer one.
pub const PAUSE_MAX: Duration = Duration::from_millis(500);
/// How many redirects to the leader a call follows in a row before it backs off.
pub const HOPS_WITHOUT_PAUSE: u32 = 3;
/// Longest answer accepted from a server, in bytes. Parts of backups have a limit of their own.
pub const ANSWER_BYTES_MAX: usize = 32 * 1024 * 1024;
