//! Each receiver of each environment has a [`Lane`] of its own, so that one that fails or hangs delays no other.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rebound_service::backend::SendError;
use rebound_service::pauses::RETRY_AFTER_MAX;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// Maximum number of calls that are under way to one receiver of one environment.
const CALLS_MAX: usize = 16;
/// How often a receiver's failure is logged while it stays the same.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Where a report goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Receiver {
    Webhook,
    /// The bucket of the setting `copy_to`.
    Bucket,
}

impl Receiver {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Receiver::Webhook => "webhook",
            Receiver::Bucket => "copy_to",
        }
    }
}

/// The last failure of a receiver.
#[derive(Clone, Debug)]
pub struct LastError {
    pub error: SendError,
    /// When it failed, in µs since 1970.
    pub at_us: u64,
    /// True if the receiver has accepted a report since.
    pub recovered: bool,
}

/// The lanes of all environments. They are in the leader's memory only. Clones share them.
#[derive(Clone, Default)]
pub struct Lanes(Arc<Mutex<LaneMap>>);
type LaneMap = BTreeMap<(String, Receiver), Arc<Lane>>;

impl Lanes {
    pub fn get(&self, environment: &str, receiver: Receiver) -> Arc<Lane> {
        let new = || {
            Arc::new(Lane {
                calls: Semaphore::new(CALLS_MAX),
                health: Mutex::default(),
                was_reset: Notify::new(),
            })
        };
        let key = (environment.to_owned(), receiver);
        lock(&self.0).entry(key).or_insert_with(new).clone()
    }

    pub fn clear(&self) {
        lock(&self.0).clear();
    }
}

/// What all deliveries to one receiver of one environment share.
pub struct Lane {
    calls: Semaphore,
    health: Mutex<Health>,
    was_reset: Notify,
}

#[derive(Default)]
struct Health {
    last_error: Option<LastError>,
    /// The receiver has asked for no calls before this time.
    not_before: Option<Instant>,
    warned: Option<Instant>,
}

impl Lane {
    /// Forgets all failures and ends all pauses, because the receiver is another one now.
    pub fn reset(&self) {
        *lock(&self.health) = Health::default();
        self.was_reset.notify_waiters();
    }

    /// Waits until a call may be made. It counts as under way until the result is dropped.
    pub(super) async fn admit(&self) -> Option<SemaphorePermit<'_>> {
        let permit = self.calls.acquire().await.ok();
        while let Some(wait) = self.asked_wait() {
            self.pause(wait).await;
        }
        permit
    }

    pub fn last_error(&self) -> Option<LastError> {
        lock(&self.health).last_error.clone()
    }

    fn asked_wait(&self) -> Option<Duration> {
        let until = lock(&self.health).not_before?;
        until
            .checked_duration_since(Instant::now())
            .filter(|wait| !wait.is_zero())
    }

    pub(super) async fn pause(&self, time: Duration) {
        let _ = tokio::time::timeout(time, self.was_reset.notified()).await;
    }

    /// Notes a success. True if it ends a failure.
    pub(super) fn succeeded(&self) -> bool {
        let mut health = lock(&self.health);
        let last = health.last_error.as_mut();
        last.is_some_and(|last| !std::mem::replace(&mut last.recovered, true))
    }

    /// Notes a failure. True if it is to be logged.
    pub(super) fn failed(&self, error: &SendError, at_us: u64) -> bool {
        let (now, mut health) = (Instant::now(), lock(&self.health));
        let asked = now + error.retry_after.min(RETRY_AFTER_MAX);
        health.not_before = health.not_before.max(Some(asked));
        let before = health.last_error.replace(LastError {
            error: error.clone(),
            at_us,
            recovered: false,
        });
        let is_same = before.is_some_and(|last| !last.recovered && last.error.why == error.why);
        let is_logged = is_same && health.warned.is_some_and(|at| now - at < WARN_EVERY);
        if !is_logged {
            health.warned = Some(now);
        }
        !is_logged
    }
}

fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_receiver_that_hangs_or_asks_for_a_pause_holds_up_only_its_own_lane() {
        let lanes = Lanes::default();
        let is_open =
            |environment, receiver| lanes.get(environment, receiver).admit().now_or_never().is_some();
        let north = lanes.get("north", Receiver::Webhook);
        let hanging: Vec<_> = (0..CALLS_MAX).map(|_| north.admit().now_or_never()).collect();
        assert!(!is_open("north", Receiver::Webhook));
        assert!(is_open("north", Receiver::Bucket) && is_open("south", Receiver::Webhook));
        drop(hanging);

        let busy = SendError {
            retry_after: Duration::MAX,
            ..SendError::from("429 Too Many Requests".to_owned())
        };
        assert!(
            north.failed(&busy, 1) && !north.failed(&busy, 1),
            "it is logged once"
        );
        assert!(north.asked_wait().is_some_and(|wait| wait <= RETRY_AFTER_MAX));
        assert!(!is_open("north", Receiver::Webhook) && is_open("south", Receiver::Webhook));
        north.reset();
        assert!(is_open("north", Receiver::Webhook));
    }
}
