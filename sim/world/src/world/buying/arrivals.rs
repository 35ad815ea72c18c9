//! When photos arrived. The cluster keeps idle machines for a steady load, so the check of invariant M5 needs to know
//! whether there is one: see [`Arrivals::are_steady`].

use std::collections::BTreeSet;

use rebound_core::limits::{ON_AND_OFF_MINUTES, STEADY_MINUTES, UNBROKEN_MINUTES};
use rebound_core::types::{SECOND, Time};

/// One minute, in µs.
const MINUTE: u64 = 60 * SECOND;

/// The minutes in which photos arrived.
#[derive(Default)]
pub(super) struct Arrivals {
    /// Minutes since 1970, by the cluster's clock.
    minutes: BTreeSet<u64>,
    /// The last arrival: by the cluster's clock, and in µs of virtual time.
    last: (Time, u64),
}

impl Arrivals {
    /// Records that photos arrived at the cluster's time `at`, which is the virtual time `now`.
    pub fn record(&mut self, at: Time, now: u64) {
        self.minutes.insert(at.0 / MINUTE);
        self.last = (at, now);
    }

    /// True if photos arrived in more than half of the last [`STEADY_MINUTES`] whole minutes before the virtual time
    /// `now`. After a short pause, more than half of a longer time will do. How long it is depends on the leader's age.
    pub fn are_steady(&self, now: u64) -> bool {
        let (at, then) = self.last;
        let minute = (at.0 + (now - then)) / MINUTE;
        let busy = |last: usize| {
            self.minutes
                .range(minute.saturating_sub(last as u64)..minute)
                .count()
        };
        let mostly = |last: usize| busy(last) > last / 2;
        mostly(STEADY_MINUTES)
            || busy(STEADY_MINUTES - 1) > 0 && (UNBROKEN_MINUTES..=ON_AND_OFF_MINUTES).any(mostly)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_minutes_with_photos_are_steady_through_a_pause_of_three() {
        let mut arrivals = Arrivals::default();
        for minute in 0..5 {
            arrivals.record(Time((1_000 + minute) * MINUTE), minute * MINUTE);
        }
        let steady: Vec<u64> = (4..20)
            .filter(|minute| arrivals.are_steady(minute * MINUTE))
            .collect();
        assert_eq!(steady, [4, 5, 6, 7, 8]);
    }
}
