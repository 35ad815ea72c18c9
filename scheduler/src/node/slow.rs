//! Logs slow calls of the replica: everything else waits during a call, so each slow one matters.

use std::time::{Duration, Instant};

use rebound_core::replica::{Input, Output};
use tracing::warn;

use crate::telemetry;

/// Calls of the replica that use more CPU time than this are logged, however many inputs they had.
const SLOW: Duration = Duration::from_millis(10);
/// Shortest interval between two log lines about slow calls.
const LOG_EVERY: Duration = Duration::from_secs(1);

/// Measures the replica's calls and logs the slow ones.
#[derive(Default)]
pub(super) struct SlowCallLog {
    logged: Option<Instant>,
}

/// A call of the replica in progress.
pub(super) struct Call {
    begun: Instant,
    cpu: Duration,
    inputs: usize,
    /// How many of the call's inputs are questions of callers.
    requests: usize,
    /// How many of the call's inputs are reports of workers.
    reports: usize,
}

impl Call {
    /// Starts to measure a call of the replica with these inputs.
    pub fn begin(inputs: &[Input]) -> Call {
        let asks = inputs.iter().filter(|input| matches!(input, Input::Client(_)));
        let reports = inputs
            .iter()
            .filter(|input| matches!(input, Input::Worker { .. }));
        Call {
            inputs: inputs.len(),
            requests: asks.count(),
            reports: reports.count(),
            cpu: thread_time(),
            begun: Instant::now(),
        }
    }
}

impl SlowCallLog {
    /// Ends the measurement of a call, and logs the call if it was slow.
    pub fn end(&mut self, call: Call, out: &Output) {
        let (took, cpu) = (call.begun.elapsed(), thread_time().saturating_sub(call.cpu));
        telemetry::handled(took, cpu, call.inputs);
        let told_lately = self.logged.is_some_and(|told| told.elapsed() < LOG_EVERY);
        if cpu < SLOW || told_lately {
            return;
        }
        self.logged = Some(Instant::now());
        let persist = out.persist.as_ref();
        warn!(
            ms = took.as_secs_f64() * 1e3,
            cpu_ms = cpu.as_secs_f64() * 1e3,
            inputs = call.inputs,
            asks = call.requests,
            reports = call.reports,
            replies = out.replies.len(),
            events = out.events.len(),
            entries = persist.map_or(0, |persist| persist.entries.len()),
            rows = persist.map_or(0, |persist| persist.state.len() + persist.kept.len()),
            desired = out.desired.len(),
            demand = out.plan.as_ref().map_or(0, |seen| seen.demand.len()),
            snapshots = out.snapshots.len(),
            "a call of the replica was slow"
        );
    }
}

/// CPU time that this thread has used; 0 if the system does not report it.
fn thread_time() -> Duration {
    // SAFETY: an all-zero `timespec` is valid, and the call writes only to it.
    let time = unsafe {
        let mut time: libc::timespec = std::mem::zeroed();
        libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time);
        time
    };
    let of = |part: i64| u64::try_from(part).unwrap_or(0);
    Duration::from_secs(of(time.tv_sec)) + Duration::from_nanos(of(time.tv_nsec))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threads_time_goes_on_only_while_it_works() {
        let before = thread_time();
        let mut sum = 0u64;
        while thread_time() == before {
            sum = std::hint::black_box(sum.wrapping_add(1));
        }
        assert!(thread_time() > before);
    }
}
