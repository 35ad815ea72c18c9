//! Waits for a source of photos that has a passing fault, such as a 503 or a broken connection. See [`Sources::load`].
//!
//! The photo stays with this worker meanwhile, so it uses up no attempt. It holds neither a slot nor disk space, and
//! only a few such photos of one source are tried at a time. So photos from other sources go on.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use rand::Rng;
use rebound_alarms::Alarms;
use rebound_progress::Progress;
use rebound_proto::v1::Cause;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::FETCH_TIMEOUT;
use super::fault::{Fault, Outlook};
use super::web::{Download, Downloader, SpaceRequest, redacted};
use crate::machine::Failure;

/// Pause before a photo's second try. It doubles with each try, up to [`PAUSE_MAX`], and varies by a quarter.
const PAUSE: Duration = Duration::from_millis(250);
/// Longest pause between two tries, unless the source asks for a longer one.
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// How many delayed photos of one source are tried at a time.
const TRIES_AT_ONCE: usize = 4;
/// A fault that passes within this time gives no warning.
const WARN_AFTER: Duration = Duration::from_secs(2);

/// Downloads photos, and knows the sources for which some are waiting.
pub(super) struct Sources {
    pub web: Downloader,
    /// For how long a photo is tried again.
    patience: Duration,
    alarms: Alarms,
    troubled: Mutex<BTreeMap<String, Weak<Troubled>>>,
}

/// A source for as long as photos wait for it.
struct Troubled {
    origin: String,
    turns: Semaphore,
    /// True if the last try ran into a time limit.
    hangs: AtomicBool,
    alarms: Alarms,
}

impl Drop for Troubled {
    fn drop(&mut self) {
        self.alarms.clear(&self.origin);
    }
}

impl Troubled {
    fn note(&self, fault: &Fault) {
        self.hangs
            .store(fault.outlook == Outlook::Hanging, Ordering::Relaxed);
        let message = "photos wait for their source, and are tried again";
        self.alarms
            .raise_after(WARN_AFTER, &self.origin, message, &fault.failure.message);
    }

    fn hangs(&self) -> bool {
        self.hangs.load(Ordering::Relaxed)
    }
}

impl Sources {
    pub fn new(downloader: Downloader, patience: Duration, alarms: Alarms) -> Sources {
        Sources {
            web: downloader,
            patience,
            alarms,
            troubled: Mutex::default(),
        }
    }

    /// Downloads a photo. If its source has a passing fault, awaits `delayed` and tries again until patience ends.
    pub async fn load(
        &self,
        uri: &str,
        asked: SpaceRequest,
        delayed: impl Future<Output = ()>,
    ) -> Result<Download, Failure> {
        let known = self.lock().get(&origin(uri)).and_then(Weak::upgrade);
        let mut fault = if known.is_some_and(|source| source.hangs()) {
            drop(asked);
            unanswered(uri)
        } else {
            match self.try_once(uri, asked).await {
                Ok(loaded) => return Ok(loaded),
                Err(fault) => fault,
            }
        };
        if fault.outlook == Outlook::Lasting || self.patience.is_zero() {
            return Err(fault.failure);
        }
        let (source, until, mut pause) = (self.source_of(uri), Instant::now() + self.patience, PAUSE);
        source.note(&fault);
        delayed.await;
        while Instant::now() < until {
            let mut wait = pause.mul_f64(rand::rng().random_range(0.75..1.25));
            if let Outlook::Passing(asked) = fault.outlook {
                wait = wait.saturating_add(asked);
            }
            sleep(wait.min(until - Instant::now())).await;
            pause = (pause * 2).min(PAUSE_MAX);
            let _turn = source.turns.acquire().await;
            if source.hangs() && Instant::now() >= until {
                break;
            }
            fault = match self.try_once(uri, self.web.space.request()).await {
                Err(fault) if fault.outlook != Outlook::Lasting => fault,
                ended => {
                    source.hangs.store(false, Ordering::Relaxed);
                    return ended.map_err(|fault| fault.failure);
                }
            };
            source.note(&fault);
        }
        let why = format!(
            "{}; it was tried for {} s",
            fault.failure.message,
            self.patience.as_secs()
        );
        Err(Failure::new(Cause::Fetch, why))
    }

    async fn try_once(&self, uri: &str, asked: SpaceRequest) -> Result<Download, Fault> {
        // Waiting for disk space has no time limit: the space is freed by recognisers that finish other photos.
        let room = self.web.space.wait(asked).await?;
        let progress = Progress::default();
        let loaded = progress
            .watch(FETCH_TIMEOUT, self.web.download(uri, room, &progress))
            .await;
        loaded.unwrap_or_else(|_| Err(unanswered(uri)))
    }

    fn source_of(&self, uri: &str) -> Arc<Troubled> {
        let (mut all, origin) = (self.lock(), origin(uri));
        all.retain(|_, source| source.strong_count() > 0);
        all.get(&origin).and_then(Weak::upgrade).unwrap_or_else(|| {
            let source = Arc::new(Troubled {
                origin: origin.clone(),
                turns: Semaphore::new(TRIES_AT_ONCE),
                hangs: AtomicBool::new(false),
                alarms: self.alarms.clone(),
            });
            all.insert(origin, Arc::downgrade(&source));
            source
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Weak<Troubled>>> {
        self.troubled.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn unanswered(uri: &str) -> Fault {
    let why = format!(
        "{} cannot be loaded: its source does not answer in time",
        redacted(uri)
    );
    Fault {
        failure: Failure::new(Cause::Fetch, why),
        outlook: Outlook::Hanging,
    }
}

/// The scheme with the host or bucket, such as `s3://shelf`.
fn origin(uri: &str) -> String {
    redacted(uri).split('/').take(3).collect::<Vec<_>>().join("/")
}
