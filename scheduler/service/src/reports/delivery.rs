//! Sends reports to their receivers outside the cluster: a bucket in S3, and the environment's webhook. Start with
//! [`Reports::deliver`].
//!
//! Each receiver of each environment has a [`Lane`] of its own, so that one that fails or hangs delays no other.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rebound_core::command::Sent;
use rebound_core::reply::RequestError;
use rebound_core::state::visits::REPORT;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::Reports;
use super::webhook::Message;
use crate::backend::{SendError, wall_us};

/// Shortest and longest pause between two attempts to deliver a report. The pause doubles after each attempt.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(900));
/// Longest pause that a receiver can ask for with `Retry-After`.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);
/// Delivery is given up if the receiver has not accepted a report this long after the report was written.
const GIVE_UP_AFTER: Duration = Duration::from_secs(24 * 3600);
/// Maximum number of calls that are under way to one receiver of one environment.
const CALLS_MAX: usize = 16;
/// How often a receiver's failure is logged while it stays the same.
const WARN_EVERY: Duration = Duration::from_secs(60);
const DISABLED: &str = "the receiver answered 410 Gone, so the webhook is disabled until it is set again";

/// Where a report goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Receiver {
    Webhook,
    /// The bucket of the setting `copy_to`.
    Bucket,
}

impl Receiver {
    fn as_str(self) -> &'static str {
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
pub(super) struct Lanes(Arc<Mutex<LaneMap>>);
type LaneMap = BTreeMap<(String, Receiver), Arc<Lane>>;

impl Lanes {
    pub(super) fn get(&self, environment: &str, receiver: Receiver) -> Arc<Lane> {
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

    pub(super) fn clear(&self) {
        lock(&self.0).clear();
    }
}

/// What all deliveries to one receiver of one environment share.
pub(super) struct Lane {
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
    pub(super) fn reset(&self) {
        *lock(&self.health) = Health::default();
        self.was_reset.notify_waiters();
    }

    /// Waits until a call may be made. It counts as under way until the result is dropped.
    async fn admit(&self) -> Option<SemaphorePermit<'_>> {
        let permit = self.calls.acquire().await.ok();
        while let Some(wait) = self.asked_wait() {
            self.pause(wait).await;
        }
        permit
    }

    fn asked_wait(&self) -> Option<Duration> {
        let until = lock(&self.health).not_before?;
        until
            .checked_duration_since(Instant::now())
            .filter(|wait| !wait.is_zero())
    }

    async fn pause(&self, time: Duration) {
        let _ = tokio::time::timeout(time, self.was_reset.notified()).await;
    }

    /// Notes a success. True if it ends a failure.
    fn succeeded(&self) -> bool {
        let mut health = lock(&self.health);
        let last = health.last_error.as_mut();
        last.is_some_and(|last| !std::mem::replace(&mut last.recovered, true))
    }

    /// Notes a failure. True if it is to be logged.
    fn failed(&self, error: &SendError) -> bool {
        let (now, mut health) = (Instant::now(), lock(&self.health));
        let asked = now + error.retry_after.min(RETRY_AFTER_MAX);
        health.not_before = health.not_before.max(Some(asked));
        let before = health.last_error.replace(LastError {
            error: error.clone(),
            at_us: wall_us(),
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

/// A revision of a report that must be sent.
#[derive(Clone, Copy)]
struct Delivery<'a> {
    environment: &'a str,
    visit: &'a str,
    revision: u64,
}

/// How one attempt has ended.
enum Attempt {
    Accepted,
    /// There is no such receiver, or the revision was deleted.
    Needless,
    /// `is_last` is true if the report is older than [`GIVE_UP_AFTER`].
    Failed {
        error: SendError,
        is_last: bool,
    },
}

impl Reports {
    /// The last failure of a receiver since this server leads.
    pub fn last_error(&self, environment: &str, receiver: Receiver) -> Option<LastError> {
        let lane = self.lanes.get(environment, receiver);
        lock(&lane.health).last_error.clone()
    }

    /// Sends a report to both receivers, each at its own pace, and then records the outcome in the log. After a failover
    /// the next leader starts over, so a receiver may get a revision twice, always with the same content.
    pub(super) async fn deliver(&self, environment: String, name: String, revision: u64) {
        let Some(visit) = name.strip_prefix(REPORT) else {
            return;
        };
        let delivery = Delivery {
            environment: &environment,
            visit,
            revision,
        };
        let both = tokio::join!(
            self.deliver_to(Receiver::Webhook, delivery),
            self.deliver_to(Receiver::Bucket, delivery)
        );
        let sent = match both {
            (Sent::Delivered, Sent::Delivered) => Sent::Delivered,
            _ => Sent::GivenUp,
        };
        for pause in pauses() {
            match self
                .note_sent(environment.clone(), name.clone(), revision, sent)
                .await
            {
                Ok(()) | Err(RequestError::NotLeader { .. }) => return,
                Err(why) => {
                    tracing::warn!(environment, visit, revision, %why, "a delivery is not recorded yet")
                }
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Sends a report to one receiver until that has accepted it, or a day has passed.
    async fn deliver_to(&self, to: Receiver, delivery: Delivery<'_>) -> Sent {
        let Delivery {
            environment,
            visit,
            revision,
        } = delivery;
        let (lane, receiver) = (self.lanes.get(environment, to), to.as_str());
        for pause in pauses() {
            let permit = lane.admit().await;
            match self.attempt(to, delivery).await {
                Ok(Attempt::Needless) => return Sent::Delivered,
                Ok(Attempt::Accepted) => {
                    if lane.succeeded() {
                        tracing::info!(environment, receiver, "a receiver accepts reports again");
                    }
                    return Sent::Delivered;
                }
                Ok(Attempt::Failed { error, is_last }) => {
                    let is_news = lane.failed(&error);
                    if is_last {
                        tracing::warn!(environment, visit, revision, receiver, why = %error, "gave up sending a report");
                        break;
                    }
                    if is_news {
                        tracing::warn!(environment, visit, revision, receiver, why = %error, "a report was not accepted; it is sent again");
                    }
                }
                Err(why) => {
                    tracing::warn!(environment, visit, revision, %why, "a report cannot be sent at present")
                }
            }
            drop(permit);
            lane.pause(pause).await;
        }
        Sent::GivenUp
    }

    /// Sends a report once. An error is the cluster's, not the receiver's.
    async fn attempt(&self, to: Receiver, delivery: Delivery<'_>) -> Result<Attempt, RequestError> {
        let Delivery {
            environment,
            visit,
            revision,
        } = delivery;
        let webhook = match to {
            Receiver::Bucket if self.receivers.has_bucket() => None,
            Receiver::Bucket => return Ok(Attempt::Needless),
            Receiver::Webhook => match self.hook(environment).await? {
                None => return Ok(Attempt::Needless),
                webhook => webhook,
            },
        };
        let name = format!("{REPORT}{visit}");
        let Some(found) = self.open(environment, &name, revision).await? else {
            return Ok(Attempt::Needless);
        };
        let sent = match (zstd::decode_all(&found.content[..]), webhook) {
            (Err(why), _) => Err(SendError::from(format!("the report cannot be read: {why}"))),
            (Ok(json), None) => {
                let path = format!("reports/{environment}/{visit}/{revision}.json");
                self.receivers.copy(&path, &json).await
            }
            (Ok(_), Some(webhook)) if webhook.disabled => Err(SendError::from(DISABLED.to_owned())),
            (Ok(json), Some(webhook)) => {
                let message = Message {
                    kind: "report",
                    environment,
                    visit,
                    revision,
                    report: Some(&json),
                };
                let called = self.call(&webhook, &message).await;
                if called.as_ref().is_err_and(|error| error.is_gone) {
                    self.disable_hook(environment, webhook).await?;
                }
                called.map(drop)
            }
        };
        let age = Duration::from_micros(wall_us().saturating_sub(found.document.at.0));
        let is_last = age > GIVE_UP_AFTER;
        Ok(sent.map_or_else(|error| Attempt::Failed { error, is_last }, |()| Attempt::Accepted))
    }
}

/// The pauses between attempts, without end. Each is up to a quarter longer by chance, so that reports that failed
/// together are not repeated together.
fn pauses() -> impl Iterator<Item = Duration> {
    let doubled = std::iter::successors(Some(PAUSES.0), |pause| Some((*pause * 2).min(PAUSES.1)));
    doubled.map(|pause| pause.mul_f64(1.0 + rand::random::<f64>() / 4.0))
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
        assert!(north.failed(&busy) && !north.failed(&busy), "it is logged once");
        assert!(north.asked_wait().is_some_and(|wait| wait <= RETRY_AFTER_MAX));
        assert!(!is_open("north", Receiver::Webhook) && is_open("south", Receiver::Webhook));
        north.reset();
        assert!(is_open("north", Receiver::Webhook));
    }
}
