//! Says in which environment teaching has paused. Start with [`Pauses::next`].

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// Teaching has paused after this long without a change.
const PAUSE: Duration = Duration::from_secs(20);
/// If it never pauses, it is taken to after this long.
const TEACHING_MAX: Duration = Duration::from_secs(600);

/// The environments in which the leader has something to look after. A new leader looks after all.
#[derive(Default)]
pub struct Pauses {
    /// When each is due, and when at the latest.
    due: Mutex<BTreeMap<String, [Instant; 2]>>,
    changed: Notify,
}

impl Pauses {
    fn due(&self) -> MutexGuard<'_, BTreeMap<String, [Instant; 2]>> {
        self.due.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a change.
    pub fn note(&self, environment: &str) {
        let (mut all, now) = (self.due(), Instant::now());
        let [due, latest] = all
            .entry(environment.to_owned())
            .or_insert([now + TEACHING_MAX; 2]);
        *due = (now + PAUSE).min(*latest);
        self.changed.notify_one();
    }

    /// Waits for the next pause, and returns its environment.
    pub async fn next(&self) -> String {
        loop {
            let first = self
                .due()
                .iter()
                .map(|(environment, [due, _])| (*due, environment.clone()))
                .min();
            match first {
                Some((due, environment)) if due <= Instant::now() => {
                    self.due().remove(&environment);
                    return environment;
                }
                // No change makes anything due sooner.
                Some((due, _)) => tokio::time::sleep_until(due).await,
                None => self.changed.notified().await,
            }
        }
    }

    /// Like [`Pauses::note`], but never delays a pause.
    pub fn remind(&self, environment: &str) {
        if !self.due().contains_key(environment) {
            self.note(environment);
        }
    }
}
