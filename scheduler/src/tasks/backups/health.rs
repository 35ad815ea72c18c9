//! How the backups are doing, for the log, the metrics, `rebound check` and CloudWatch. Start with [`Health`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use metrics::gauge;
use rebound_alarms::Alarms;
use rebound_service::backend::BackupHealth;
use rebound_service::backend::upkeep::key;
use tokio::time::Instant;

use crate::drivers::backups::PlaceError;

/// A step counts as failed when it has failed for this long. Some count at once, unless the fault may pass: see
/// [`Step::grace`].
const GRACE: Duration = Duration::from_secs(300);
/// How often the metrics are set.
const PUBLISH_EVERY: Duration = Duration::from_secs(1);

/// What a copier does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Settings,
    Identity,
    Open,
    State,
    Inspection,
    Copies,
    Scrub,
    Log,
    Files,
    Authority,
    Full,
    Expiry,
    RoomForTest,
    PlaceForTest,
    Test,
}

impl Step {
    /// No time for those after whose failure no restore is known to work.
    fn grace(self) -> Duration {
        use Step::*;
        match self {
            Settings | Identity | Open | State | Copies | Test => Duration::ZERO,
            _ => GRACE,
        }
    }

    /// True if the place falls behind while this fails.
    fn holds_up(self) -> bool {
        use Step::*;
        matches!(self, Settings | Identity | Open | State | Log | Files)
    }

    fn failure(self) -> &'static str {
        match self {
            Step::Settings => "backups that the cluster has promised have stopped",
            Step::Identity => "a place for backups is empty, or is another one",
            Step::State => "the newest backup is not whole",
            Step::Inspection => "the newest backup cannot be read",
            Step::Copies => "a file in the backups cannot be read or mended",
            Step::Scrub => "the scrub of the backups is held up",
            Step::Open => "a place for backups cannot be used",
            Step::Log => "the log is not copied to the backups",
            Step::Files => "files are not copied to the backups",
            Step::Authority => "the certificate authority is not copied to the backups",
            Step::Full => "the full backup fails",
            Step::Expiry => "old backups are not deleted",
            Step::RoomForTest => "the test restore is skipped",
            Step::PlaceForTest => "the test restore waits for its place",
            Step::Test => "the test restore has failed",
        }
    }
}

/// The health of all places, while this server leads. Clones share all state.
#[derive(Clone, Default)]
pub struct Health {
    places: Arc<Mutex<BTreeMap<String, Place>>>,
    alarms: Alarms,
    is_on: bool,
}

struct Place {
    /// The log as it was at this time is copied. At first it is when this server began to lead, unless the
    /// place was stuck then.
    log: Instant,
    /// Likewise for the files.
    files: Instant,
    /// A step has held it up, and no copy of the log has succeeded since.
    is_stuck: bool,
    /// The steps that fail, each with the time from which that counts, and the reason.
    failing: BTreeMap<Step, (Instant, String)>,
}

impl Place {
    fn lag(&self, now: Instant) -> Duration {
        now - self.log.min(self.files)
    }

    fn failures(&self, now: Instant) -> impl Iterator<Item = String> {
        let failed = self.failing.iter().filter(move |(_, (from, _))| *from <= now);
        failed.map(|(step, (_, why))| format!("{}: {why}", step.failure()))
    }
}

impl Health {
    pub fn new(is_on: bool) -> Health {
        Health {
            is_on,
            ..Health::default()
        }
    }

    /// True if this server saves backups whenever it leads.
    pub fn is_on(&self) -> bool {
        self.is_on
    }

    /// The health of all places together; `None` unless this server leads a cluster that should save backups.
    pub fn summary(&self) -> Option<BackupHealth> {
        self.summary_at(Instant::now())
    }

    fn summary_at(&self, now: Instant) -> Option<BackupHealth> {
        let (dropped, replaced) = (self.failing(Step::Settings), self.failing(Step::Identity));
        let places = self.places();
        Some(BackupHealth {
            dropped,
            replaced,
            lag: places.values().map(|place| place.lag(now)).max()?,
            failures: places.values().flat_map(|place| place.failures(now)).collect(),
        })
    }

    pub(super) fn add(&self, url: &str) {
        let new = Place {
            log: Instant::now(),
            files: Instant::now(),
            is_stuck: false,
            failing: BTreeMap::new(),
        };
        self.places().insert(url.to_owned(), new);
    }

    /// Forgets a place that the settings lack.
    pub(super) fn remove(&self, url: &str) {
        self.note(url, Step::Settings, Ok(()));
        self.places().remove(url);
        set_gauges(url, Duration::ZERO, 0);
    }

    /// The places at which this step fails.
    pub(super) fn failing(&self, step: Step) -> Vec<String> {
        let places = self.places();
        let failing = places
            .iter()
            .filter(|(_, place)| place.failing.contains_key(&step));
        failing.map(|(url, _)| url.clone()).collect()
    }

    /// The lag of each place that is stuck, by the key of its promise.
    pub(super) fn stuck(&self) -> BTreeMap<String, Duration> {
        let (places, now) = (self.places(), Instant::now());
        let stuck = places.iter().filter(|(_, place)| place.is_stuck);
        stuck
            .map(|(url, place)| (key(url).to_owned(), place.lag(now)))
            .collect()
    }

    /// Notes that a place can restore nothing younger than `lag`.
    pub(super) fn set_back(&self, url: &str, lag: Duration) {
        self.change(url, |place| {
            let at = Instant::now().checked_sub(lag).unwrap_or(place.log);
            (place.log, place.files, place.is_stuck) = (place.log.min(at), place.files.min(at), true);
        });
    }

    /// Leaves the alarms to the next leader.
    pub fn clear(&self) {
        for url in std::mem::take(&mut *self.places()).into_keys() {
            set_gauges(&url, Duration::ZERO, 0);
        }
        self.alarms.retain(|_| false);
    }

    pub(super) fn log_copied(&self, url: &str, as_of: Instant) {
        self.change(url, |place| {
            // Entries behind a hole restore nothing.
            if !place.failing.contains_key(&Step::State) {
                place.log = as_of;
            }
            place.is_stuck = place.failing.keys().any(|step| step.holds_up());
        });
    }

    pub(super) fn files_copied(&self, url: &str, as_of: Instant) {
        self.change(url, |place| place.files = as_of);
    }

    /// Raises or ends the alarm of a step.
    pub(super) fn note(&self, url: &str, step: Step, outcome: Result<(), PlaceError>) {
        let topic = format!("{step:?} {url}");
        let Err(error) = outcome else {
            self.alarms.clear(&topic);
            return self.change(url, |place| drop(place.failing.remove(&step)));
        };
        let why = error.to_string();
        self.alarms.raise(&topic, step.failure(), &why);
        let from = Instant::now() + if error.may_pass() { GRACE } else { step.grace() };
        self.change(url, |place| {
            place.is_stuck |= step.holds_up();
            let earlier = place.failing.get(&step).map_or(from, |(earlier, _)| *earlier);
            place.failing.insert(step, (from.min(earlier), why));
        });
    }

    /// Repeats the warnings, and keeps the metrics current. Never returns.
    pub(super) async fn publish(&self) {
        let gauges = async {
            loop {
                let now = Instant::now();
                for (url, place) in self.places().iter() {
                    set_gauges(url, place.lag(now), place.failures(now).count());
                }
                tokio::time::sleep(PUBLISH_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = gauges => {}
            () = self.alarms.clone().repeat() => {}
        }
    }

    fn change(&self, url: &str, change: impl FnOnce(&mut Place)) {
        if let Some(place) = self.places().get_mut(url) {
            change(place);
        }
    }

    fn places(&self) -> MutexGuard<'_, BTreeMap<String, Place>> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn set_gauges(url: &str, lag: Duration, failures: usize) {
    gauge!("rebound_backup_lag_seconds", "place" => url.to_owned()).set(lag);
    gauge!("rebound_backup_failures", "place" => url.to_owned()).set(failures as f64);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_test_counts_at_once_and_other_failures_if_they_last() {
        let health = Health::default();
        assert!(health.summary().is_none());
        health.add("a");
        health.add("b");
        health.note("a", Step::Log, Err("no route".into()));
        health.note("b", Step::Test, Err("a piece is missing".into()));
        let after = |time| health.summary_at(Instant::now() + time).unwrap();
        assert_eq!(
            after(Duration::ZERO).failures,
            ["the test restore has failed: a piece is missing"]
        );
        assert_eq!(after(GRACE).failures.len(), 2);
        health.note("a", Step::Log, Ok(()));
        assert_eq!(after(GRACE).failures.len(), 1);
        health.log_copied("a", Instant::now() + GRACE);
        health.files_copied("a", Instant::now() + GRACE);
        assert!(
            after(GRACE).lag >= GRACE,
            "the place that is furthest behind counts"
        );
    }

    #[test]
    fn a_new_leader_gives_a_busy_place_time_but_not_one_that_refuses() {
        let health = Health::default();
        let failures = |time| health.summary_at(Instant::now() + time).unwrap().failures.len();
        health.add("a");
        health.note("a", Step::Open, Err(PlaceError::Unreachable("SlowDown".into())));
        assert_eq!([Duration::ZERO, GRACE].map(failures), [0, 1]);
        health.note("a", Step::Open, Err(PlaceError::Refused("AccessDenied".into())));
        assert_eq!(failures(Duration::ZERO), 1);
    }
}
