//! How the backups are doing, for the log, the metrics, `rebound check` and CloudWatch. Start with [`Health`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use metrics::gauge;
use rebound_alarms::Alarms;
use rebound_service::backend::BackupHealth;
use tokio::time::Instant;

/// A step counts as failed when it has failed for this long. A test counts at once.
const GRACE: Duration = Duration::from_secs(300);
/// How often the metrics are set.
const PUBLISH_EVERY: Duration = Duration::from_secs(1);

/// What a copier does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Open,
    Log,
    Files,
    Authority,
    Full,
    Expiry,
    RoomForTest,
    Test,
}

impl Step {
    fn failure(self) -> &'static str {
        match self {
            Step::Open => "a place for backups cannot be used",
            Step::Log => "the log is not copied to the backups",
            Step::Files => "files are not copied to the backups",
            Step::Authority => "the certificate authority is not copied to the backups",
            Step::Full => "the full backup fails",
            Step::Expiry => "old backups are not deleted",
            Step::RoomForTest => "the test restore is skipped",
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
    /// The log as it was at this time is copied. At first it is when this server began to lead.
    log: Instant,
    /// Likewise for the files.
    files: Instant,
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

    /// The health of all places together; `None` unless this server saves backups.
    pub fn summary(&self) -> Option<BackupHealth> {
        self.summary_at(Instant::now())
    }

    fn summary_at(&self, now: Instant) -> Option<BackupHealth> {
        let places = self.places();
        Some(BackupHealth {
            lag: places.values().map(|place| place.lag(now)).max()?,
            failures: places.values().flat_map(|place| place.failures(now)).collect(),
        })
    }

    pub(super) fn begin(&self, urls: impl Iterator<Item = String>) {
        let new = || Place {
            log: Instant::now(),
            files: Instant::now(),
            failing: BTreeMap::new(),
        };
        *self.places() = urls.map(|url| (url, new())).collect();
    }

    /// Leaves the alarms to the next leader.
    pub fn clear(&self) {
        for url in std::mem::take(&mut *self.places()).into_keys() {
            set_gauges(&url, Duration::ZERO, 0);
        }
        self.alarms.retain(|_| false);
    }

    pub(super) fn log_copied(&self, url: &str, as_of: Instant) {
        self.change(url, |place| place.log = as_of);
    }

    pub(super) fn files_copied(&self, url: &str, as_of: Instant) {
        self.change(url, |place| place.files = as_of);
    }

    /// Raises or ends the alarm of a step.
    pub(super) fn note(&self, url: &str, step: Step, outcome: Result<(), String>) {
        let topic = format!("{step:?} {url}");
        let Err(why) = outcome else {
            self.alarms.clear(&topic);
            return self.change(url, |place| drop(place.failing.remove(&step)));
        };
        self.alarms.raise(&topic, step.failure(), &why);
        let from = Instant::now() + if step == Step::Test { Duration::ZERO } else { GRACE };
        self.change(url, |place| {
            place.failing.entry(step).or_insert((from, String::new())).1 = why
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

fn set_gauges(url: &str, lag: Duration, failures: usize) {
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
        health.begin(["a".to_owned(), "b".to_owned()].into_iter());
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
}
