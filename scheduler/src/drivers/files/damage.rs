//! How the leader learns of damaged copies: by its [`scrub`], and by notes. Start with [`lead`].
//!
//! A server that finds a damaged copy leaves a *note* beside it: a file whose content is the path of that copy. Each sweep
//! has the noted files read again. So the finding reaches the leader, and outlasts a restart and a failover. Nothing
//! refers to a note, so the sweep deletes it some hours after the repair.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use rebound_core::types::Time;
use rebound_service::backend::incidents::Failure;
use rebound_service::backend::upkeep::Upkeep;
use rebound_service::backend::{Digest, FileError, Name, NodeError};

use super::holder::Holder;
use super::scrub::{self, Faults, Progress, Scrubbed};
use super::{Files, parts};
use crate::telemetry;

/// The environment of notes.
const NOTES: &str = "_damaged-copies";
/// Most notes that a sweep reads.
const NOTES_MAX: usize = 100;
/// The pause after the scrub's progress could not be read.
const PAUSE: Duration = Duration::from_secs(10);

pub(super) async fn leave_note(holder: &dyn Holder, damaged: &Name) {
    let content = Bytes::from(damaged.path());
    if damaged.environment != NOTES
        && let Ok(note) = Name::new(NOTES, Digest::of(&content))
        && let Err(why) = holder.put(&note, parts::of_bytes(content)).await
    {
        tracing::warn!(%why, "the damage is not noted; the next scrub finds it again");
    }
}

/// Has each holder read the files that the notes among `all` name. `known` are the notes that were read before.
pub(super) async fn read_notes(
    files: &Files,
    held: &[(&dyn Holder, BTreeSet<Name>)],
    all: &BTreeSet<Name>,
    known: &mut BTreeSet<Name>,
) {
    known.retain(|note| all.contains(note));
    let mut notes = Vec::from_iter(all.iter().filter(|name| name.environment == NOTES).cloned());
    notes.sort_by_key(|note| known.contains(note));
    notes.truncate(NOTES_MAX);
    for note in notes {
        let Some(name) = noted(files, &note).await else {
            continue;
        };
        let mut is_news = known.insert(note.clone());
        for (holder, _) in held {
            is_news |= read(*holder, &name).await.is_err();
        }
        if is_news {
            files.sweep_soon(&name);
        }
        let is_lost = files.lost().contains_key(&name);
        if is_lost {
            files.spare(&[note]).await;
        }
    }
}

async fn noted(files: &Files, note: &Name) -> Option<Name> {
    let path = files.find(note).await.ok()?.try_next().await.ok()??;
    Name::at(std::str::from_utf8(&path).ok()?)
}

/// Reads a copy to its end, so that its holder notices damage. Returns its length; `None` if it counts as missing.
async fn read(holder: &dyn Holder, name: &Name) -> Result<Option<usize>, FileError> {
    let Some(mut parts) = holder.get(name).await? else {
        return Ok(None);
    };
    let mut bytes = 0;
    while let Some(part) = parts.try_next().await? {
        bytes += part.len();
    }
    Ok(Some(bytes))
}

/// Replaces an unreadable copy. It stays until the new one is whole.
async fn mend(bad: &dyn Holder, good: &dyn Holder, name: &Name) -> Result<(), FileError> {
    let parts = good.get(name).await?.ok_or(FileError::Missing(name.digest))?;
    bad.replace(name, parts).await
}

/// Scrubs the store again and again. This server must lead.
pub async fn lead(files: Files, upkeep: Arc<dyn Upkeep>, every: Duration) {
    let found = loop {
        if let Ok(found) = upkeep.scrub_progress().await {
            break found;
        }
        tokio::time::sleep(PAUSE).await;
    };
    let is_used = found.is_some();
    let saved: Progress = serde_json::from_value(found.unwrap_or_default()).unwrap_or_default();
    let mut store = Store {
        answering: files.holders(),
        files,
        upkeep,
        saved: saved.clone(),
        is_used,
    };
    scrub::run(&mut store, saved, every).await;
}

struct Store {
    files: Files,
    upkeep: Arc<dyn Upkeep>,
    /// The holders that have listed the current shard.
    answering: Vec<Arc<dyn Holder>>,
    saved: Progress,
    /// A cluster that never had a file saves no progress.
    is_used: bool,
}

impl Store {
    async fn save(&mut self, progress: &Progress) -> Result<(), NodeError> {
        if self.is_used && *progress != self.saved {
            let content = serde_json::to_vec(progress).expect("it has only numbers and text");
            self.upkeep.save_scrub_progress(content).await?;
            self.saved.clone_from(progress);
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl Scrubbed for Store {
    async fn time(&mut self) -> Result<Time, String> {
        self.upkeep
            .cluster_time()
            .await
            .map_err(|error| error.to_string())
    }

    async fn names(&mut self, shard: Option<u32>) -> Result<BTreeSet<Name>, String> {
        let (mut names, mut errors) = (BTreeSet::new(), Vec::new());
        self.answering.clear();
        for holder in self.files.holders() {
            let listed = holder.list(shard).await;
            match listed {
                Ok(listed) => {
                    names.extend(listed);
                    self.answering.push(holder);
                }
                Err(why) => errors.push(why),
            }
        }
        self.files
            .heard_enough(errors)
            .map_err(|error| error.to_string())?;
        self.is_used |= !names.is_empty();
        Ok(names)
    }

    /// Replaces unreadable copies, and leaves damaged or missing ones to the sweeps. Fails only if no holder can read it.
    async fn examine(&mut self, name: &Name) -> Result<usize, String> {
        let (mut bytes, mut good, mut bad) = (0, None, Vec::new());
        for holder in &self.answering {
            let mut found = read(&**holder, name).await;
            if found.is_err() {
                found = read(&**holder, name).await;
            }
            match found {
                Ok(Some(more)) => (bytes, good) = (bytes + more, Some(holder.clone())),
                Ok(None) => self.files.sweep_soon(name),
                Err(why) => {
                    super::failed("scrub", name, &why);
                    bad.push((holder.clone(), why));
                }
            }
        }
        for (holder, why) in bad {
            let Some(good) = &good else {
                return Err(format!("a file cannot be read ({why}): {}", name.path()));
            };
            if let Err(why) = mend(&*holder, &**good, name).await {
                super::failed("mend", name, &why);
            }
            // The state may have given the file up meanwhile.
            self.files.sweep_soon(name);
        }
        Ok(bytes)
    }

    async fn record(&mut self, progress: &Progress, faults: Faults, outcome: Result<(), String>) {
        self.answering = self.files.holders();
        self.files.set_unreadable(faults);
        let saved = self.save(progress).await.map_err(|error| error.to_string());
        let outcome = outcome.and(saved);
        telemetry::swept(Failure::FileScrub, outcome.is_err().into());
        if let Err(why) = outcome {
            tracing::warn!(why, "the scrub of the file store is held up; it goes on later");
        }
    }
}
