//! Warnings that are repeated for as long as their cause lasts. Start with [`Alarms::raise`]. A loop that
//! retries by itself needs only a [`Reminder`].

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

/// How often a warning is repeated.
pub const REPEAT_EVERY: Duration = Duration::from_secs(30);

/// How often [`Alarms::repeat`] looks for warnings that are due.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// What keeps a process from its work at present, by topic. Clones share all state.
#[derive(Clone, Default)]
pub struct Alarms(Arc<Mutex<BTreeMap<String, Alarm>>>);

struct Alarm {
    message: &'static str,
    cause: String,
    since: Instant,
    due: Instant,
    was_logged: bool,
}

impl Alarms {
    /// Logs a warning now, and again until its topic is cleared. A later call only updates the text.
    pub fn raise(&self, topic: &str, message: &'static str, cause: &dyn Display) {
        self.raise_after(Duration::ZERO, topic, message, cause);
    }

    /// Like [`Alarms::raise`], for what is normal if it ends within `grace`.
    pub fn raise_after(&self, grace: Duration, topic: &str, message: &'static str, cause: &dyn Display) {
        let now = Instant::now();
        let mut all = self.lock();
        let alarm = all.entry(topic.to_owned()).or_insert(Alarm {
            message,
            cause: String::new(),
            since: now,
            due: now + grace,
            was_logged: false,
        });
        (alarm.message, alarm.cause) = (message, cause.to_string());
        alarm.log_if_due(now);
    }

    /// Ends the warnings of a topic.
    pub fn clear(&self, topic: &str) {
        if let Some(alarm) = self.lock().remove(topic) {
            alarm.log_end();
        }
    }

    /// Ends the warnings of all topics for which `lasts` is false.
    pub fn retain(&self, lasts: impl Fn(&str) -> bool) {
        let mut all = self.lock();
        let ended = all.extract_if(.., |topic, _| !lasts(topic));
        ended.for_each(|(_, alarm)| alarm.log_end());
    }

    /// Repeats the warnings for as long as the process runs.
    pub async fn repeat(self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            self.log_due(Instant::now());
        }
    }

    /// Logs the warnings that are due, and returns how many.
    fn log_due(&self, now: Instant) -> usize {
        let mut all = self.lock();
        all.values_mut()
            .map(|alarm| usize::from(alarm.log_if_due(now)))
            .sum()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Alarm>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Alarm {
    fn log_end(&self) {
        if self.was_logged {
            let seconds = self.since.elapsed().as_secs();
            info!(
                warning = self.message,
                cause = self.cause,
                seconds,
                "a warning has ended"
            );
        }
    }

    fn log_if_due(&mut self, now: Instant) -> bool {
        let is_due = now >= self.due;
        if is_due {
            let seconds = (now - self.since).as_secs();
            warn!(cause = self.cause, seconds, "{}", self.message);
            (self.due, self.was_logged) = (now + REPEAT_EVERY, true);
        }
        is_due
    }
}

/// Says when to log a failure that comes again and again: at first, and then every [`REPEAT_EVERY`].
#[derive(Debug, Default)]
pub struct Reminder {
    logged: Option<Instant>,
}

impl Reminder {
    /// Call this at each failure. True if this one should be logged.
    pub fn is_due(&mut self) -> bool {
        self.is_due_at(Instant::now())
    }

    /// Call this at each success. True if it ends a failure.
    pub fn end(&mut self) -> bool {
        self.logged.take().is_some()
    }

    fn is_due_at(&mut self, now: Instant) -> bool {
        let is_due = self.logged.is_none_or(|logged| now - logged >= REPEAT_EVERY);
        if is_due {
            self.logged = Some(now);
        }
        is_due
    }
}

/// An error's text, with the remedy if a folder is read-only: systemd makes it so, and no shell shows that. This goes by
/// the text, because RocksDB gives no more.
pub fn with_remedy(error: &dyn Display) -> String {
    let mut text = error.to_string();
    if text.contains("Read-only file system") {
        text += "; mount it for writing, and under systemd add ReadWritePaths=FOLDER with `systemctl edit`";
    }
    text
}

/// Extends a log filter: a level for `program` also holds for this package and for `parts`, unless the filter names
/// them. Without this, `rebound_agent=debug` would hide the agent's warnings.
pub fn log_filter(filter: &str, program: &str, parts: &[&str]) -> String {
    let level = filter
        .split(',')
        .find_map(|directive| directive.trim().strip_prefix(program)?.strip_prefix('='));
    let mut wider = filter.to_owned();
    for part in parts.iter().chain(&[module_path!()]) {
        if let Some(level) = level.filter(|_| !filter.contains(part)) {
            wider += &format!(",{part}={level}");
        }
    }
    wider
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_programs_log_level_holds_for_its_parts() {
        let wider = |filter| log_filter(filter, "server", &["service"]);
        assert_eq!(
            wider("server=debug"),
            "server=debug,service=debug,rebound_alarms=debug"
        );
        assert_eq!(
            wider("server=info,service=off"),
            "server=info,service=off,rebound_alarms=info"
        );
        assert_eq!(wider("warn,server::node=debug"), "warn,server::node=debug");
    }

    #[test]
    fn a_warning_comes_after_its_grace_and_is_repeated_until_it_is_cleared() {
        let alarms = Alarms::default();
        alarms.raise_after(Duration::from_secs(100), "disk", "the disk is full", &"no space");
        let begun = Instant::now();
        let logged_at = |seconds| alarms.log_due(begun + Duration::from_secs(seconds));
        assert_eq!([0, 100, 129, 130, 131, 160].map(logged_at), [0, 1, 0, 1, 0, 1]);
        alarms.clear("disk");
        assert_eq!(logged_at(1000), 0);
        for topic in ["lasts", "ends"] {
            alarms.raise(topic, "a server is silent", &topic);
        }
        alarms.retain(|topic| topic == "lasts");
        assert_eq!(logged_at(2000), 1);
    }

    #[test]
    fn a_failure_that_lasts_is_logged_again() {
        let (mut reminder, begun) = (Reminder::default(), Instant::now());
        let due = [0, 29, 30, 31].map(|seconds| reminder.is_due_at(begun + Duration::from_secs(seconds)));
        assert_eq!(due, [true, false, true, false]);
        assert_eq!(
            [reminder.end(), reminder.end(), reminder.is_due()],
            [true, false, true]
        );
    }
}
