//! Waits for a source of photos that has a passing fault, such as a 503 or a broken connection. See [`Sources::load`].
//!
//! The photo stays with this worker meanwhile, so it uses up no attempt. It holds neither a slot nor disk space, and
//! only a few such photos of one source are tried at a time. So photos from other sources go on.
//!
//! The last photo that a source has given is its *witness*. If that fails too, the source is at fault, and the cluster
//! gets the photo back without blame.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use rand::RngExt as _;
use rebound_alarms::Alarms;
use rebound_progress::Progress;
use rebound_proto::v1::Cause;
use rebound_text::origin;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::FETCH_TIMEOUT;
use super::fault::{Fault, Outlook};
use super::web::{Download, Downloader, SpaceRequest, redacted};
use crate::crawl::{RESTARTS, unless_crawling};
use crate::machine::Failure;

/// Pause before a photo's second try. It doubles with each try, up to [`PAUSE_MAX`], and varies by a quarter.
const PAUSE: Duration = Duration::from_millis(250);
/// Longest pause between two tries, unless the source asks for a longer one.
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// How many delayed photos of one source are tried at a time.
const TRIES_AT_ONCE: usize = 4;
/// A fault that passes within this time gives no warning.
const WARN_AFTER: Duration = Duration::from_secs(2);

/// The witness is asked after this time. If it fails too, the worker need not wait, and its machine can end.
const ASK_AFTER: Duration = Duration::from_secs(30);
/// For how many sources a witness is kept.
const WITNESSES_MAX: usize = 64;

/// Downloads photos, and knows the sources for which some are waiting.
pub(super) struct Sources {
    pub web: Downloader,
    /// For how long a photo is tried again.
    patience: Duration,
    alarms: Alarms,
    troubled: Mutex<BTreeMap<String, Weak<Troubled>>>,
    /// For each source: when it last gave a photo, and that photo's URI.
    witnesses: Mutex<BTreeMap<String, (Instant, String)>>,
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
            witnesses: Mutex::default(),
        }
    }

    /// Downloads a photo. If its source has a passing fault, awaits `delayed` and tries again until patience ends.
    pub async fn load(
        &self,
        uri: &str,
        asked: SpaceRequest,
        delayed: impl Future<Output = ()>,
    ) -> Result<Download, Failure> {
        let begun = Instant::now();
        let mut failure = match self.load_patiently(uri, asked, delayed).await {
            Ok(loaded) => {
                let mut witnesses = self.witnesses();
                if witnesses.len() >= WITNESSES_MAX {
                    witnesses.pop_first();
                }
                witnesses.insert(origin(uri), (Instant::now(), uri.to_owned()));
                return Ok(loaded);
            }
            Err(failure) => failure,
        };
        if failure.cause == Cause::Denied && self.ask_witness(uri, begun).await.is_ok() {
            failure.cause = Cause::Fetch;
        }
        Err(failure)
    }

    async fn load_patiently(
        &self,
        uri: &str,
        asked: SpaceRequest,
        delayed: impl Future<Output = ()>,
    ) -> Result<Download, Failure> {
        let known = self.lock().get(&origin(uri)).and_then(Weak::upgrade);
        let mut tries = if self.patience.is_zero() { RESTARTS } else { 0 };
        let mut fault = if known.is_some_and(|source| source.hangs()) {
            drop(asked);
            unanswered(uri)
        } else {
            match self.try_once(uri, asked, tries).await {
                Ok(loaded) => return Ok(loaded),
                Err(fault) => fault,
            }
        };
        if fault.outlook == Outlook::Lasting || self.patience.is_zero() {
            return Err(fault.failure);
        }
        let (source, begun, mut pause) = (self.source_of(uri), Instant::now(), PAUSE);
        source.note(&fault);
        delayed.await;
        let (ask_after, ends) = (ASK_AFTER.min(self.patience), begun + self.patience);
        let mut asks = begun + ask_after;
        let cause = loop {
            let mut wait = pause.mul_f64(rand::rng().random_range(0.75..1.25));
            if let Outlook::Passing(asked) = fault.outlook {
                wait = wait.saturating_add(asked);
            }
            sleep(wait.min(ends - Instant::now())).await;
            pause = (pause * 2).min(PAUSE_MAX);
            let turn = source.turns.acquire().await;
            if !source.hangs() || Instant::now() < asks {
                tries += 1;
                fault = match self.try_once(uri, self.web.space.request(), tries).await {
                    Err(fault) if fault.outlook != Outlook::Lasting => fault,
                    ended => {
                        source.hangs.store(false, Ordering::Relaxed);
                        return ended.map_err(|fault| fault.failure);
                    }
                };
                source.note(&fault);
            }
            drop(turn);
            if Instant::now() < asks {
                continue;
            } else if self.is_down(uri, Instant::now() - ask_after / 2).await {
                break Cause::Source;
            } else if Instant::now() >= ends {
                break Cause::Fetch;
            }
            asks = ends;
        };
        let why = format!(
            "{}; it was tried for {} s",
            fault.failure.message,
            begun.elapsed().as_secs()
        );
        Err(Failure::new(cause, why))
    }

    /// True if the source of this photo has given none since then, and fails with its witness too. A witness that is gone
    /// or has expired still shows that the source answers.
    async fn is_down(&self, uri: &str, since: Instant) -> bool {
        let answer = self.ask_witness(uri, since).await;
        answer.is_err_and(|outlook| outlook != Some(Outlook::Lasting))
    }

    /// Succeeds if the source of this photo has given another one since then, or does so now. The error is `None` if it
    /// has never given one.
    async fn ask_witness(&self, uri: &str, since: Instant) -> Result<(), Option<Outlook>> {
        let (at, witness) = self.witnesses().get(&origin(uri)).cloned().ok_or(None)?;
        if at > since {
            return Ok(());
        }
        let loaded = self.try_once(&witness, self.web.space.request(), RESTARTS).await;
        loaded.map(drop).map_err(|fault| Some(fault.outlook))
    }

    /// `tries`: how often the photo was tried before.
    async fn try_once(&self, uri: &str, asked: SpaceRequest, tries: u32) -> Result<Download, Fault> {
        // Waiting for disk space has no time limit: the space is freed by recognisers that finish other photos.
        let room = self.web.space.wait(asked).await?;
        let progress = Progress::default();
        let load = progress.watch(FETCH_TIMEOUT, self.web.download(uri, room, &progress));
        match unless_crawling(tries, &progress, load).await {
            Some(loaded) => loaded.unwrap_or_else(|_| Err(unanswered(uri))),
            None => Err(Fault {
                outlook: Outlook::Passing(Duration::ZERO),
                ..unanswered(uri)
            }),
        }
    }

    fn witnesses(&self) -> MutexGuard<'_, BTreeMap<String, (Instant, String)>> {
        self.witnesses.lock().unwrap_or_else(PoisonError::into_inner)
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
