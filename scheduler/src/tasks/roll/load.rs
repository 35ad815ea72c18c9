//! Measures the processor time and the memory of this process, minute by minute.

use std::time::{Duration, Instant};

use rebound_core::state::rolls::Load;

use crate::drivers::memory::resident_mib;

/// The length of one measurement.
const MINUTE: Duration = Duration::from_secs(60);

/// A measurement that is under way.
pub(super) struct Meter {
    since: Instant,
    cpu_before: Duration,
    memory_mib: u64,
}

impl Meter {
    pub(super) fn start() -> Meter {
        Meter {
            since: Instant::now(),
            cpu_before: cpu_time(),
            memory_mib: 0,
        }
    }

    /// Looks at the memory. After a minute, returns that minute's load and begins the next one.
    pub(super) fn take(&mut self) -> Option<Load> {
        self.memory_mib = self.memory_mib.max(resident_mib().unwrap_or(0));
        let length = self.since.elapsed();
        if length < MINUTE {
            return None;
        }
        let ended = std::mem::replace(self, Meter::start());
        let cpu = self.cpu_before.saturating_sub(ended.cpu_before);
        Some(Load {
            instance_type: String::new(),
            cpu_ms: cpu.as_millis() as u64,
            peak_milli_cpu: (cpu.as_micros() / length.as_millis()) as u64,
            memory_mib: ended.memory_mib,
        })
    }
}

fn cpu_time() -> Duration {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: `clock_gettime` only writes to `time`, and leaves it alone if it fails.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
