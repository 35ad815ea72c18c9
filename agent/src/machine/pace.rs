//! Moving averages of three durations, in µs: getting a result acknowledged, fetching a photo, and recognising a photo.
//! The leader uses them to decide how many photos to assign to this worker.

use std::collections::{BTreeMap, BTreeSet};

use rebound_proto::agent::Ewma;
use rebound_proto::v1;

use super::TaskKey;
use super::limits::{MAX_PACE_US, MAX_PACES};

/// A failed fetch that took at most this long, in µs, is left out of the average fetch time.
const FAILS_FAST_US: u64 = 1_000_000;

/// Durations measured in the current session.
#[derive(Debug, Default)]
pub(super) struct Timings {
    fetch: Ewma,
    service: BTreeMap<u64, Ewma>,
    /// When each fetch in progress started, in µs on the monotonic clock.
    fetching: BTreeMap<TaskKey, u64>,
}

impl Timings {
    pub fn start_fetch(&mut self, task: TaskKey, now_us: u64) {
        self.fetching.insert(task, now_us);
    }

    /// Adds the duration of a finished fetch to the moving average. A failed fetch counts only if it took longer than
    /// both the average and [`FAILS_FAST_US`], because quick failures say nothing about download speed. Slow failures
    /// count on purpose: while one photo server hangs, the average rises and the leader assigns more photos in advance,
    /// so that photos from other servers can fill the slots.
    pub fn record_fetch(&mut self, task: TaskKey, now_us: u64, good: bool) {
        let Some(began) = self.fetching.remove(&task) else {
            return;
        };
        let took = now_us.saturating_sub(began);
        if good || took > self.fetch.us().max(FAILS_FAST_US) {
            self.fetch.record(took);
        }
    }

    /// Drops the measurement of a cancelled fetch.
    pub fn forget(&mut self, task: TaskKey) {
        self.fetching.remove(&task);
    }

    /// Records how long a photo of this spec was in its slot.
    pub fn record_service(&mut self, spec: u64, us: u64) {
        if self.service.len() >= MAX_PACES && !self.service.contains_key(&spec) {
            self.service.pop_first();
        }
        self.service.entry(spec).or_default().record(us);
    }

    pub fn fetch_us(&self) -> u64 {
        self.fetch.us()
    }

    /// Moving average of how long photos of this spec are in their slots, in µs; 0: not measured.
    pub fn service_us(&self, spec: u64) -> u64 {
        self.service.get(&spec).map_or(0, |ewma| ewma.us())
    }

    /// The durations per spec that a heartbeat reports. `now` maps each spec to how long its oldest running attempt has
    /// run so far, in µs. From that the leader can see a hanging attempt, which the averages do not include until it
    /// ends.
    pub fn for_heartbeat(&self, now: &BTreeMap<u64, u64>) -> Vec<v1::Pace> {
        let specs: BTreeSet<u64> = now.keys().chain(self.service.keys()).copied().collect();
        let pace = |spec| v1::Pace {
            spec,
            service_us: self.service_us(spec),
            running_us: now.get(&spec).map_or(0, |age| (*age).min(MAX_PACE_US)),
            parallel: 0,
        };
        specs.into_iter().map(pace).take(MAX_PACES).collect()
    }

    pub fn check(&self, ahead: usize) {
        assert!(self.service.len() <= MAX_PACES);
        assert!(
            self.fetching.len() <= ahead,
            "fetches that nobody wants are measured"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn averages_follow_what_changes() {
        let mut ewma = Ewma::default();
        assert_eq!(ewma.us(), 0);
        ewma.record(0);
        assert_eq!(ewma.us(), 1, "measured, however short");
        ewma = Ewma::default();
        ewma.record(1_000);
        assert_eq!(ewma.us(), 1_000, "the first counts whole");
        ewma.record(9_000);
        assert_eq!(ewma.us(), 2_000);
        (0..100).for_each(|_| ewma.record(u64::MAX));
        assert!(ewma.us() <= MAX_PACE_US);
    }

    #[test]
    fn fetches_that_hang_count_although_they_fail() {
        let mut timings = Timings::default();
        let mut fetch = |us, good| {
            let task = TaskKey {
                job: 1,
                fence: 1,
                task: 1,
            };
            timings.start_fetch(task, 0);
            timings.record_fetch(task, us, good);
            timings.fetch_us()
        };
        assert_eq!(fetch(1_000, false), 0, "an error that comes at once says nothing");
        assert_eq!(fetch(9_000, true), 9_000);
        assert!(fetch(10_000_000, false) > 1_000_000);
    }

    #[test]
    fn what_hangs_shows_before_it_ends_and_specs_are_bounded() {
        let mut timings = Timings::default();
        timings.record_service(1, 1_000);
        let said = timings.for_heartbeat(&BTreeMap::from([(2, 5_000_000)]));
        let said = said.iter().map(|one| (one.spec, one.service_us, one.running_us));
        assert_eq!(said.collect::<Vec<_>>(), [(1, 1_000, 0), (2, 0, 5_000_000)]);
        (0..500).for_each(|spec| timings.record_service(spec, 5));
        assert_eq!(timings.for_heartbeat(&BTreeMap::new()).len(), MAX_PACES);
    }
}
