//! How long a sender of reports waits before it tries again.

use std::time::Duration;

/// Shortest and longest pause between two attempts to deliver a report. The pause doubles after each attempt.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(900));
/// Longest pause that a receiver can ask for with `Retry-After`.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

/// The pauses between attempts, without end. They are up to a quarter longer by `chance`, so that reports that failed
/// together are not repeated together.
pub fn pauses(chance: u32) -> impl Iterator<Item = Duration> {
    let doubled = std::iter::successors(Some(PAUSES.0), |pause| Some((*pause * 2).min(PAUSES.1)));
    doubled.map(move |pause| pause.mul_f64(1.0 + f64::from(chance) / f64::from(u32::MAX) / 4.0))
}
