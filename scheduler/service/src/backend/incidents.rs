//! Recent refusals and failures, from which the server makes alarms. Like metrics, they belong to the process.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rebound_core::limits::DOUBT_WORDS_MAX;
use rebound_core::reply::CommandError;
use rebound_core::state::LimitUse;

/// An incident is forgotten when it has not happened for this long. Each failed step is repeated sooner.
const REMEMBERED: Duration = Duration::from_secs(15 * 60);
/// Only the failures of this time count, so that a trickle raises no alarm.
const COUNTED: Duration = Duration::from_secs(30 * 60);
/// Most failures of one kind that count.
const COUNT_MAX: usize = 1_000;

static INCIDENTS: Mutex<Incidents> = Mutex::new(Incidents::new());

/// A failure that leaves no trace in the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    BackupFolder,
    DamagedCopy,
    Delivery,
    Destination,
    Facts,
    FileScrub,
    FileStore,
    FileSweep,
    LockOut,
    Overload,
    Provider,
    RelayedPhoto,
    SignIn,
    UploadSweep,
}

impl Failure {
    /// Its name in alarms, and how many raise one. A failover or a burst may cause a few of some.
    fn alarm(self) -> (&'static str, u64) {
        match self {
            Failure::BackupFolder => ("looks at a folder that lacks the cluster's backups", 1),
            Failure::DamagedCopy => ("damaged copies of files", 1),
            Failure::Delivery => ("reports whose delivery was given up", 1),
            Failure::Destination => ("failed writes of results to a job's destination", 5),
            Failure::Facts => ("failures to keep head office's facts", 3),
            Failure::Provider => ("failed checks of people at a company's provider", 3),
            Failure::LockOut => ("checks after which many of a company's people have no access", 1),
            Failure::SignIn => ("refused sign-ins of people whom a company's provider knows", 10),
            Failure::FileScrub => ("failed scrubs of the file store", 10),
            Failure::FileStore => ("failed calls of the file store", 10),
            Failure::FileSweep => ("failed sweeps of the file store", 10),
            Failure::Overload => ("calls and connections refused under overload", 100),
            Failure::RelayedPhoto => (
                "photos that workers could not get from S3, and that servers passed on",
                20,
            ),
            Failure::UploadSweep => ("failed sweeps of uploads", 10),
        }
    }
}

/// The incidents that are remembered, each with the time when it last happened.
#[derive(Clone)]
pub struct Incidents {
    /// By limit and environment: the room that the last refused request needed.
    refusals: BTreeMap<(&'static str, String), (Instant, u64)>,
    /// When each has happened, oldest first.
    failures: BTreeMap<Failure, VecDeque<Instant>>,
    /// The last error of each, if it has words.
    errors: BTreeMap<Failure, String>,
}

impl Incidents {
    const fn new() -> Incidents {
        Incidents {
            refusals: BTreeMap::new(),
            failures: BTreeMap::new(),
            errors: BTreeMap::new(),
        }
    }

    /// The room that the last request needed which this limit refused; 0 if it has refused none.
    pub fn needed(&self, limit: &LimitUse) -> u64 {
        let refusal = self.refusals.get(&(limit.what, limit.environment.clone()));
        refusal.map_or(0, |(_, needed)| *needed)
    }

    /// The failures that call for an alarm: their name, and their number with the last error.
    pub fn failures(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.failures.iter().filter_map(|(failure, all)| {
            let times = all.len() as u64;
            let (name, least) = failure.alarm();
            (times >= least).then(|| match self.errors.get(failure) {
                Some(error) => (name, format!("{times}, the last: {error}")),
                None => (name, times.to_string()),
            })
        })
    }

    fn count(&mut self, failure: Failure, now: Instant) {
        let all = self.failures.entry(failure).or_default();
        all.push_back(now);
        while all.len() > COUNT_MAX || all[0] + COUNTED <= now {
            all.pop_front();
        }
    }

    fn expire(&mut self, now: Instant) {
        self.refusals.retain(|_, (at, _)| now < *at + REMEMBERED);
        self.failures
            .retain(|_, all| all.back().is_some_and(|at| now < *at + REMEMBERED));
    }
}

fn lock() -> MutexGuard<'static, Incidents> {
    INCIDENTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Forgets old incidents, and returns the others.
pub fn recent() -> Incidents {
    let mut all = lock();
    all.expire(Instant::now());
    all.clone()
}

/// Notes a failure.
pub fn failed(failure: Failure) {
    lock().count(failure, Instant::now());
}

/// Notes the words of a failure, for its alarm.
pub fn quote(failure: Failure, error: &str) {
    lock()
        .errors
        .insert(failure, error.chars().take(DOUBT_WORDS_MAX).collect());
}

/// When a failure last happened, if that is remembered.
pub fn last(failure: Failure) -> Option<Instant> {
    lock().failures.get(&failure)?.back().copied()
}

/// Forgets the failures of a step that has succeeded, or is no longer this server's duty.
pub fn ended(failure: Failure) {
    lock().failures.remove(&failure);
}

/// Notes that a request was refused which `needed` this much room. `what` and `environment` are as in [`LimitUse`].
pub fn refused(what: &'static str, environment: &str, needed: u64) {
    let key = (what, environment.to_owned());
    lock().refusals.insert(key, (Instant::now(), needed));
}

/// Notes an error of a caller in `environment`, if a lack of room caused it.
pub fn rejected(environment: &str, error: &CommandError) {
    match *error {
        CommandError::Quota { what, more, .. } => refused(what, environment, more),
        CommandError::Full { what, more, .. } => refused(what, "", more),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_that_repeats_raises_an_alarm_until_it_stays_away() {
        let (mut all, begun) = (Incidents::new(), Instant::now());
        let alarms_at = |minutes: u64| {
            let now = begun + Duration::from_secs(60 * minutes);
            all.expire(now);
            all.count(Failure::Facts, now);
            all.failures().count()
        };
        assert_eq!([0, 10, 20, 34, 49].map(alarms_at), [0, 0, 1, 1, 0]);
    }

    #[test]
    fn a_trickle_of_refusals_raises_no_alarm() {
        let (mut all, begun) = (Incidents::new(), Instant::now());
        for minute in 0..200 {
            all.count(Failure::Overload, begun + Duration::from_secs(60 * minute));
        }
        assert_eq!(all.failures().count(), 0);
    }
}
