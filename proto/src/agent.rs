//! How every agent behaves. Real agents and simulated ones share these definitions.

use std::time::Duration;

/// The agent stops all attempts and returns their tasks this long before the cloud takes the machine back, in µs.
pub const NOTICE_MARGIN_US: u64 = 15_000_000;

/// Longest duration that an agent reports, in µs.
pub const MAX_PACE_US: u64 = crate::limits::TASK_TIMEOUT_MAX;

/// A worker keeps the results of a bulk job for at most this many µs, to send many together.
pub const BULK_HOLD_US: u64 = 1_000_000;

/// Most jobs with delayed photos that a heartbeat names. The leader ignores further ones.
pub const DELAYED_JOBS_MAX: usize = 64;

/// Most photos whose steps a heartbeat names. The leader ignores further ones.
pub const UNDERWAY_MAX: usize = 64;

/// How many steps of an attempt an agent times.
pub const STEPS: usize = 5;

/// For each [`Step`], how many ms before some moment it began; 0: the attempt has skipped it or has not reached it.
pub type Steps = [u32; STEPS];

/// The steps of an attempt, in order. Each is an index into [`Steps`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The worker has got the task.
    Assigned,
    /// It fetches the photo, its version and its gallery.
    Fetching,
    /// The photo waits for a slot.
    Fetched,
    /// The photo has a slot, and waits for its model.
    Loading,
    /// The recogniser has the photo.
    Reading,
}

/// Weight of a new value in a moving average: 1/SMOOTHING.
const SMOOTHING: u64 = 8;

/// An exponential moving average of durations, in µs; 0: nothing measured yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Ewma(u64);

impl Ewma {
    /// Adds a duration.
    pub fn record(&mut self, us: u64) {
        let us = us.clamp(1, MAX_PACE_US);
        self.0 = match self.0 {
            0 => us,
            before => (before * (SMOOTHING - 1) + us).div_ceil(SMOOTHING),
        };
    }

    /// The average.
    pub fn us(self) -> u64 {
        self.0
    }
}

/// The built-in recogniser `noop` imitates work for a random time. This is the standard deviation of that time's
/// logarithm. Nine of ten durations differ from the median by at most a third.
pub const NOOP_SPREAD: f64 = 0.2;

/// How long the built-in recogniser `noop` imitates work on one photo: a log-normally distributed time with this median
/// in µs. `random` draws numbers uniformly from 0 to 1, without 1.
pub fn noop_takes(median_us: u64, mut random: impl FnMut() -> f64) -> Duration {
    // The Box-Muller transform turns two uniform random numbers into a normally distributed one.
    let (a, b) = (1.0 - random(), random());
    let normal = (-2.0 * a.ln()).sqrt() * (std::f64::consts::TAU * b).cos();
    let us = median_us as f64 * (NOOP_SPREAD * normal).exp();
    Duration::from_micros(us as u64)
}
