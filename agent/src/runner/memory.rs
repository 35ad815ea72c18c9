//! Finds out that a recogniser has run out of memory. Its program does not know Rebound's causes, so the evidence is
//! its last words, or the kernel's count of processes that it has killed. Start with [`MemoryWatch`].

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rebound_agent_protocol::manifest::{Manifest, Settings};
use rebound_proto::v1::Cause;

use crate::machine::Failure;

/// How the C library, Python, NumPy, PyTorch, C++, Rust, ONNX Runtime and Java say it, in lower case.
const WORDS: [&str; 8] = [
    "cannot allocate memory",
    "can't allocate memory",
    "memoryerror",
    "unable to allocate",
    "bad_alloc",
    "memory allocation of",
    "failed to allocate memory",
    "out of memory",
];

/// Attempts that begin within this time share one count of kills. Reading it would add much to a short attempt.
const COUNT_KEEPS: Duration = Duration::from_millis(100);

/// Watches one attempt.
pub(super) struct MemoryWatch {
    kills: Option<u64>,
}

impl MemoryWatch {
    /// `None` if the recogniser has a limit of its own: more memory on the machine would not help it.
    pub fn begin(manifest: &Manifest) -> Option<MemoryWatch> {
        let is_limited =
            matches!(&manifest.settings, Settings::Command(command) if command.max_memory_mib.is_some());
        (!is_limited).then(|| MemoryWatch {
            kills: kills(COUNT_KEEPS),
        })
    }

    /// Gives a failure of the recogniser the cause `Memory`, if that is what it looks like.
    pub fn judge(&self, failure: &mut Failure) {
        if !matches!(failure.cause, Cause::Recogniser | Cause::Crashed | Cause::Setup) {
            return;
        }
        if says_so(&failure.message) {
            failure.cause = Cause::Memory;
        } else if is_killed(&failure.message) && kills(Duration::ZERO) > self.kills {
            failure.cause = Cause::Memory;
            failure.message += "; the kernel had run out of memory";
        }
    }
}

/// A GPU's memory does not grow with the machine's.
fn says_so(message: &str) -> bool {
    let message = message.to_lowercase();
    WORDS.iter().any(|words| message.contains(words)) && !message.contains("cuda")
}

/// A shell or a sandbox reports the signal of its program as an exit code.
fn is_killed(message: &str) -> bool {
    ["SIGKILL", "signal 9", " 137"]
        .iter()
        .any(|words| message.contains(words))
}

/// How many processes the kernel has killed for lack of memory, by a count that is younger than `keeps`.
fn kills(keeps: Duration) -> Option<u64> {
    static LAST: Mutex<Option<(Instant, u64)>> = Mutex::new(None);
    let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
    if last.is_none_or(|(read, _)| read.elapsed() >= keeps) {
        let counters = std::fs::read_to_string("/proc/vmstat").ok()?;
        let count = counters
            .lines()
            .find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())?;
        *last = Some((Instant::now(), count));
    }
    last.map(|(_, count)| count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_memory_is_told_from_other_failures() {
        let cause = |kills, cause, message: &str| {
            let mut failure = Failure::new(cause, message);
            MemoryWatch { kills }.judge(&mut failure);
            failure.cause
        };
        let said = |message| cause(Some(u64::MAX), Cause::Recogniser, message);
        assert_eq!(
            said("it answered 500: [Errno 12] Cannot allocate memory"),
            Cause::Memory
        );
        assert_eq!(
            said("numpy._core._exceptions._ArrayMemoryError: 4 GiB"),
            Cause::Memory
        );
        assert_eq!(
            said("torch.OutOfMemoryError: CUDA out of memory"),
            Cause::Recogniser
        );
        let killed = crate::recognise::describe(std::os::unix::process::ExitStatusExt::from_raw(9));
        assert!(is_killed(&killed), "{killed}");
        assert_eq!(cause(Some(u64::MAX), Cause::Crashed, &killed), Cause::Crashed);
        assert_eq!(cause(None, Cause::Input, "out of memory"), Cause::Input);
    }
}
