//! A server whose metrics nobody reads must not use more and more memory for them.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The system's allocator, with a counter of the allocated bytes.
struct Counting;

/// Bytes that are currently allocated.
static LIVE: AtomicUsize = AtomicUsize::new(0);

// SAFETY: every call is passed unchanged to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        LIVE.fetch_add(layout.size(), Ordering::Relaxed);
        // SAFETY: our caller meets the requirements of `GlobalAlloc::alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        LIVE.fetch_sub(layout.size(), Ordering::Relaxed);
        // SAFETY: our caller meets the requirements of `GlobalAlloc::dealloc`.
        unsafe { System.dealloc(memory, layout) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

/// Number of samples that each round records for the metric.
const SAID: usize = 1_000_000;
const ROUNDS: usize = 3;
/// Maximum number of bytes that may stay allocated after a round. If all samples of the round were kept, they would
/// take eight times as much.
const KEPT_MAX: usize = SAID;
const DEADLINE: Duration = Duration::from_secs(60);

#[test]
fn times_that_nobody_reads_take_no_memory_for_good() {
    rebound_scheduler::telemetry::install();
    let figure = metrics::histogram!("rebound_handle_seconds");
    figure.record(0.001);
    let before = LIVE.load(Ordering::Relaxed);
    for round in 1..=ROUNDS {
        (0..SAID).for_each(|_| figure.record(0.001));
        let kept = || LIVE.load(Ordering::Relaxed).saturating_sub(before);
        let until = Instant::now() + DEADLINE;
        while kept() > KEPT_MAX {
            assert!(
                Instant::now() < until,
                "{} bytes are kept of round {round}",
                kept()
            );
            // Cleared samples are freed a little later, by the next code that uses the metric.
            figure.record(0.001);
            std::thread::park_timeout(Duration::from_millis(10));
        }
    }
}
