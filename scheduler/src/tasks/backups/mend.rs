//! Finds what a place has lost since it was written, and mends the place and the store from each other.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rebound_core::types::Time;
use rebound_service::backend::{FileStore as _, Name};
use tokio::time::{Instant, sleep};

use super::Copier;
use super::health::Step;
use crate::drivers::backups::{AUTHORITY, Head, Listing, PlaceError, Sealer, if_whole};
use crate::drivers::files::scrub::{self, Faults, Progress, Scrubbed};

/// How often the pieces of the newest state are listed in a folder.
const FOLDER_EVERY: Duration = Duration::from_secs(30);
/// The same in a bucket, which bills each list.
const BUCKET_EVERY: Duration = Duration::from_secs(3600);
/// How often a copier looks whether the store has lost a file.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long it waits before it tries to put the same file back again.
const RETRY: Duration = Duration::from_secs(3600);

/// Checks that a place can still restore the state that its head claims.
pub(super) struct Inspector<'a> {
    copier: &'a Copier<'a>,
    due: Instant,
    /// The pieces that have read well, and when the inspection began that read them.
    good: BTreeMap<String, Instant>,
    begun: Instant,
}

impl<'a> Inspector<'a> {
    pub fn new(copier: &'a Copier<'a>) -> Inspector<'a> {
        Inspector {
            copier,
            due: Instant::now(),
            good: BTreeMap::new(),
            begun: Instant::now(),
        }
    }

    fn reread_every(&self) -> Duration {
        self.copier
            .server
            .config
            .backups
            .reread_every(self.copier.settings)
    }

    /// The time between two inspections.
    pub fn every(&self) -> Duration {
        let bucket = self.copier.settings.bucket();
        bucket
            .map_or(FOLDER_EVERY, |_| BUCKET_EVERY)
            .min(self.reread_every())
    }

    pub fn is_due(&self) -> bool {
        Instant::now() >= self.due
    }

    /// Inspects the place, and raises or ends its alarms. True if it needs a new full backup.
    pub async fn finds_fault(&mut self) -> bool {
        let (copier, lasts) = (self.copier, self.reread_every());
        let head = copier.head.lock().await.clone();
        if head.begun_us == 0 {
            return false;
        }
        self.begun = Instant::now();
        self.good.retain(|_, read| read.elapsed() < lasts);
        let state = self.inspect_state(&head).await;
        let is_broken = state.as_ref().is_err_and(PlaceError::is_damage);
        if state.is_ok() || is_broken {
            let was_broken = copier
                .server
                .health
                .failing(Step::State)
                .contains(&copier.settings.url);
            copier.note(Step::State, state.clone());
            if was_broken && !is_broken {
                copier.log_wanted.notify_one();
            }
            // A place that has lost a piece may have lost files too.
            if !was_broken && is_broken {
                copier.files_wanted.lock().await.get_or_insert_default();
            }
        }
        let inspected = if_whole(state).and(self.inspect_rest(&head).await);
        self.due = self.begun
            + if inspected.is_ok() {
                self.every()
            } else {
                FOLDER_EVERY
            };
        copier.note(Step::Inspection, inspected);
        is_broken
    }

    /// Reads the pieces of the newest state. Damage sets the place back to what it can still restore.
    async fn inspect_state(&mut self, head: &Head) -> Result<(), PlaceError> {
        let copier = self.copier;
        let mut listing = copier.history.listing().await?;
        let needed = listing.needed(head);
        let mut fault = needed
            .as_ref()
            .err()
            .map(|why| format!("{}{why}", copier.history.folder));
        for path in needed.unwrap_or_default() {
            match self.read(&path).await {
                Err(PlaceError::Damaged(why)) => {
                    listing.leave_out(&path);
                    fault = Some(why);
                    break;
                }
                read => read?,
            }
        }
        let Some(why) = fault else {
            return Ok(());
        };
        let until = listing.restorable(head).map_or(head.begun_us, |until| until.0);
        let lag = Duration::from_micros(copier.now().await?.0.saturating_sub(until));
        copier.server.health.set_back(&copier.settings.url, lag);
        Err(PlaceError::Damaged(why))
    }

    /// Checks the key, and has a bad authority or list of files written again.
    async fn inspect_rest(&self, head: &Head) -> Result<(), PlaceError> {
        let (copier, history) = (self.copier, &self.copier.history);
        let sealer = Sealer::of(
            &copier.place,
            copier.settings,
            &copier.server.config.backups,
            false,
        )
        .await?;
        if !sealer.recipients().contains(&head.recipient) {
            return Err(PlaceError::Local(format!(
                "the key is no longer that of {}",
                head.recipient
            )));
        }
        if head.files_index > 0 && history.file_list(None).await?.is_none() {
            copier.files_wanted.lock().await.get_or_insert_default();
        }
        if head.has_authority
            && if_whole(
                history
                    .read(&copier.opener, &history.newest(AUTHORITY).await?)
                    .await,
            )?
            .is_none()
        {
            copier.authority.lock().await.clear();
        }
        // The next copy of the log replaces a bad head, but cannot make one readable.
        if_whole(history.head().await).map(drop)
    }

    async fn read(&mut self, path: &str) -> Result<(), PlaceError> {
        if !self.good.contains_key(path) {
            self.copier.history.read(&self.copier.opener, path).await?;
            self.good.insert(path.to_owned(), self.begun);
        }
        Ok(())
    }

    /// The time of the newest full backup whose parts all read well; 0 if there is none.
    pub async fn newest_good(&mut self, listing: &Listing) -> Time {
        let fulls = Vec::from_iter(listing.fulls().rev());
        for full in fulls {
            let parts = listing.parts(full).unwrap_or_default();
            let mut is_good = !parts.is_empty();
            for path in parts {
                is_good = is_good && self.read(path).await.is_ok();
            }
            if is_good {
                return full.at;
            }
        }
        Time(0)
    }
}

impl Copier<'_> {
    /// Puts the files that the store has lost back from this place. Never returns.
    pub(super) async fn put_back(&self) {
        let mut tried: BTreeMap<Name, Instant> = BTreeMap::new();
        loop {
            sleep(LOOK_EVERY).await;
            let wanted = self.server.files.wanted();
            tried.retain(|name, at| wanted.contains(name) && at.elapsed() < RETRY);
            for name in wanted {
                if tried.contains_key(&name) {
                    continue;
                }
                if let Err(why) = self.put_one_back(&name).await {
                    tracing::warn!(%why, "a lost file cannot be put back from these backups");
                }
                tried.insert(name, Instant::now());
            }
        }
    }

    async fn put_one_back(&self, name: &Name) -> Result<(), PlaceError> {
        let content = self.history.read_file(&self.opener, name).await?;
        let stored = self.server.files.put_back(name, content.into()).await;
        stored.map_err(|error| error.to_string().into())
    }

    /// Reads the place's files again and again, and replaces bad ones. Never returns.
    pub(super) async fn scrub(&self) {
        let progress = self.head.lock().await.scrub.clone();
        let every = self.server.config.backups.scrub_every(self.settings);
        let mut copies = Copies {
            copier: self,
            unreachable: BTreeSet::new(),
        };
        scrub::run(&mut copies, progress, every).await;
    }

    /// Reads a file, and replaces it if it is bad. Returns its size.
    async fn mend_file(&self, name: &Name) -> Result<usize, PlaceError> {
        let why = match self.history.read_file(&self.opener, name).await {
            Err(PlaceError::Damaged(why)) => why,
            content => return Ok(content?.len()),
        };
        tracing::warn!(
            why,
            "a file in the backups is bad; it is copied again if the store has it"
        );
        // If the store lacks it too, it is not in use, or the store's own alarm names it.
        let names = vec![name.clone()];
        if self.copy(names).await?.is_empty() {
            return Ok(0);
        }
        Ok(self.history.read_file(&self.opener, name).await?.len())
    }
}

/// The files in a place.
struct Copies<'a> {
    copier: &'a Copier<'a>,
    /// The files that have met a fault that may pass, since the last record.
    unreachable: BTreeSet<Name>,
}

#[tonic::async_trait]
impl Scrubbed for Copies<'_> {
    async fn time(&mut self) -> Result<Time, String> {
        self.copier.now().await.map_err(|error| error.to_string())
    }

    async fn names(&mut self, shard: Option<u32>) -> Result<BTreeSet<Name>, String> {
        let names = self.copier.history.files(shard).await;
        names.map_err(|error| error.to_string())
    }

    async fn examine(&mut self, name: &Name) -> Result<usize, String> {
        self.copier.mend_file(name).await.map_err(|error| {
            self.unreachable.extend(error.may_pass().then(|| name.clone()));
            error.to_string()
        })
    }

    async fn record(&mut self, progress: &Progress, faults: Faults, outcome: Result<(), String>) {
        let unreachable = std::mem::take(&mut self.unreachable);
        let worst = match faults
            .into_iter()
            .min_by_key(|(name, _)| unreachable.contains(name))
        {
            Some((name, why)) if unreachable.contains(&name) => Err(PlaceError::Unreachable(why)),
            Some((_, why)) => Err(PlaceError::Refused(why)),
            None => Ok(()),
        };
        self.copier.note(Step::Copies, worst);
        self.copier.note(Step::Scrub, outcome.map_err(PlaceError::from));
        // The next copy of the log writes it.
        self.copier.head.lock().await.scrub.clone_from(progress);
    }
}
