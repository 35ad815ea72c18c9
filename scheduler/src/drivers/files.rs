//! The file store: pictures, galleries and other content that is too large for the log. Start with [`Files`].
//!
//! A file is named by its environment and the sha256 of its content, so it never changes, and every call can be
//! repeated. Files are in S3, or else in a folder on each server. A file in folders counts as stored when two servers
//! have synced it. The leader's [`sweep`] copies it to the others, and deletes files that nothing refers to.
//! Uploaded photos lie apart, and have a sweep of their own: [`uploads`].

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt as _, TryStreamExt as _};
use rebound_core::types::ReplicaId;
use rebound_proto::v1;
use rebound_service::backend::incidents::{self, Failure};
use rebound_service::backend::{ApiError, DIGESTS_MAX, Digest, FileError, FileStore, Name, Parts, Spool};
use tokio::sync::{Notify, broadcast};
use tokio::time::Instant;

use crate::telemetry;

mod backup;
mod bucket;
mod configured;
pub mod damage;
mod folder;
mod holder;
mod losses;
mod parts;
mod peer;
pub mod scrub;
pub mod sweep;
pub mod uploads;
mod verified;

pub use backup::{OfflineFiles, in_use};
pub use bucket::Bucket;
pub use configured::ConfiguredHolders;
pub use folder::Folder;
pub(crate) use folder::{absent, free_bytes};
pub use holder::{Holder, Holders};
pub(crate) use peer::lists;
pub use verified::Verified;

/// How long the caller of a deletion waits for the copies of a server that is slow.
const DISCARD_WAIT: std::time::Duration = std::time::Duration::from_secs(2);

/// How many stored files a backup may be behind, before it has to list the store.
const STORED_MAX: usize = 4_096;

/// The file store as this server reaches it. Clones share all state.
#[derive(Clone)]
pub struct Files(Arc<Shared>);

struct Shared {
    holders: Box<dyn Holders>,
    lost: Mutex<losses::Lost>,
    /// Files that holders list and cannot read, each with the reason.
    unreadable: Mutex<scrub::Faults>,
    /// Files that nothing refers to, each with the time from which it may be deleted. Held while files are deleted.
    unused: tokio::sync::Mutex<BTreeMap<Name, Instant>>,
    /// Asks for a sweep soon.
    wake: Notify,
    puts: AtomicU64,
    /// Tells backups of each stored file, but of an uploaded photo only when it is put back.
    stored: broadcast::Sender<Name>,
    /// How often this server has found that an uploaded photo lacks a copy, or has one too many.
    upload_mishaps: AtomicU64,
}

impl Files {
    pub fn new(holders: impl Holders + 'static) -> Files {
        Files(Arc::new(Shared {
            holders: Box::new(holders),
            lost: Mutex::default(),
            unreadable: Mutex::default(),
            unused: Default::default(),
            wake: Notify::new(),
            puts: AtomicU64::new(0),
            stored: broadcast::Sender::new(STORED_MAX),
            upload_mishaps: AtomicU64::new(0),
        }))
    }

    /// Leaves the sweeps and their alarms to the next leader.
    pub async fn stop_leading(&self) {
        self.0.unused.lock().await.clear();
        self.set_unreadable(BTreeMap::new());
        self.set_lost(|_| true, BTreeMap::new());
        telemetry::files_lack_copies(Some(0));
        telemetry::uploads_lack_copies(Some(0));
    }

    fn holders(&self) -> Vec<Arc<dyn Holder>> {
        self.0.holders.all()
    }

    fn copies_needed(&self) -> usize {
        self.0.holders.copies_needed()
    }

    /// With the `whole` content, the copies need not read it back from the first holder.
    async fn store(&self, name: &Name, parts: Parts, whole: Option<Bytes>) -> Result<(), FileError> {
        let mut others = self.holders();
        let first = others.remove(0);
        first.put(name, parts).await?;
        // The copies go on when this call has returned.
        let send = |other: Arc<dyn Holder>| {
            let (files, first, name, whole) = (self.clone(), first.clone(), name.clone(), whole.clone());
            tokio::spawn(async move {
                copy(&*first, &*other, &name, whole)
                    .await
                    .inspect_err(|_| files.sweep_soon(&name))
            })
        };
        let mut copies: FuturesUnordered<_> = others.into_iter().map(send).collect();
        let (mut needed, mut last) = (self.copies_needed() - 1, None);
        while needed > 0 {
            match copies.next().await {
                Some(Ok(Ok(()))) => needed -= 1,
                Some(Ok(Err(error))) => last = Some(error),
                Some(Err(_)) | None => {
                    return Err(
                        last.unwrap_or(FileError::Unavailable("no second server has the file".to_owned()))
                    );
                }
            }
        }
        Ok(())
    }

    async fn find(&self, name: &Name) -> Result<Parts, FileError> {
        let mut others = self.holders();
        let first = others.remove(0);
        let mut errors = Vec::new();
        match first.get(name).await {
            Ok(Some(parts)) => return Ok(parts),
            Ok(None) => {}
            Err(error) => errors.push(error),
        }
        let mut answers: FuturesUnordered<_> = others.iter().map(|other| other.get(name)).collect();
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(Some(parts)) => {
                    self.sweep_soon(name);
                    return Ok(parts);
                }
                Ok(None) => {}
                Err(error) => errors.push(error),
            }
        }
        self.heard_enough(errors)?;
        Err(FileError::Missing(name.digest))
    }

    /// Fails if [`Self::copies_needed`] or more holders gave no answer: they could have all copies of a stored file.
    fn heard_enough(&self, mut errors: Vec<FileError>) -> Result<(), FileError> {
        if errors.len() < self.copies_needed() {
            Ok(())
        } else {
            Err(errors.swap_remove(0))
        }
    }

    /// Those of the files that have fewer than this many copies.
    async fn fewer_than(
        &self,
        copies: usize,
        environment: &str,
        digests: &[String],
    ) -> Result<Vec<String>, FileError> {
        let mut few = Vec::new();
        for names in Name::all(environment, digests)?.chunks(DIGESTS_MAX) {
            self.spare(names).await;
            let found = self.with_fewer_than(copies, names).await;
            let found = found.inspect_err(|why| failed("missing", &names[0], why))?;
            few.extend(found.iter().map(|name| name.digest.to_string()));
        }
        Ok(few)
    }

    /// Likewise for one batch of names. It waits for no holder once all files have enough copies.
    async fn with_fewer_than(&self, copies: usize, names: &[Name]) -> Result<Vec<Name>, FileError> {
        let (holders, mut errors) = (self.holders(), Vec::new());
        let mut found: BTreeMap<&Name, usize> = names.iter().map(|name| (name, 0)).collect();
        let mut answers: FuturesUnordered<_> = holders
            .iter()
            .map(|holder| holder.missing(names.to_vec()))
            .collect();
        while !found.is_empty()
            && let Some(answer) = answers.next().await
        {
            match answer {
                Ok(mut lacking) => {
                    lacking.sort();
                    found.retain(|name, count| {
                        *count += usize::from(lacking.binary_search(name).is_err());
                        *count < copies
                    });
                }
                Err(error) => errors.push(error),
            }
        }
        if !found.is_empty() {
            self.heard_enough(errors)?;
        }
        Ok(found.into_keys().cloned().collect())
    }

    /// Asks for the sweep that sees to this file. Only the leader sweeps.
    fn sweep_soon(&self, name: &Name) {
        if name.upload.is_some() {
            self.0.upload_mishaps.fetch_add(1, Ordering::Relaxed);
        } else {
            self.0.wake.notify_one();
        }
    }

    fn upload_mishaps(&self) -> u64 {
        self.0.upload_mishaps.load(Ordering::Relaxed)
    }

    /// Keeps the sweep from deleting these files soon: somebody is about to refer to them.
    async fn spare(&self, names: &[Name]) {
        let mut unused = self.0.unused.lock().await;
        for name in names {
            unused.remove(name);
        }
    }
}

#[tonic::async_trait]
impl FileStore for Files {
    fn losses(&self, max: usize) -> (usize, Vec<String>) {
        let (lost, unreadable) = (self.lost(), self.unreadable());
        let all = lost
            .iter()
            .map(losses::sentence)
            .chain(unreadable.values().cloned());
        (lost.len() + unreadable.len(), all.take(max).collect())
    }

    fn puts(&self) -> u64 {
        self.0.puts.load(Ordering::Relaxed)
    }

    async fn put(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        self.spare(std::slice::from_ref(name)).await;
        let stored = self.store(name, parts, None).await;
        self.0.puts.fetch_add(1, Ordering::Relaxed);
        self.announce(name.clone());
        stored.inspect_err(|why| failed("put", name, why))?;
        self.end_loss(name);
        Ok(())
    }

    async fn put_back(&self, name: &Name, content: Bytes) -> Result<(), FileError> {
        let mut others = self.holders();
        let first = others.remove(0);
        first.replace(name, parts::of_bytes(content.clone())).await?;
        let mut copies = Vec::new();
        for other in &others {
            copies.push(copy(&*first, &**other, name, Some(content.clone())));
        }
        // The sweep makes the copies that fail here, and deletes the file if the state has given it up meanwhile.
        join_all(copies).await;
        self.sweep_soon(name);
        self.end_loss(name);
        self.announce(name.clone());
        tracing::warn!(file = name.path(), "a lost file is put back");
        Ok(())
    }

    async fn put_for_client(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        let room = self.0.holders.has_room_for_clients(name);
        room.inspect_err(|why| failed("put", name, why))?;
        self.put(name, parts).await
    }

    async fn spool(&self, environment: &str) -> Result<Box<dyn Spool>, FileError> {
        let name = Name::new(environment, Digest::of(&[]))?;
        let spool = self.0.holders.spool(&name).await;
        spool.inspect_err(|why| failed("upload", &name, why))
    }

    async fn put_upload(&self, name: &Name, content: Bytes) -> Result<(), FileError> {
        let whole = (content.len() <= parts::WHOLE_BYTES_MAX).then(|| content.clone());
        let stored = self.store(name, parts::of_bytes(content), whole).await;
        if let Err(why) = &stored {
            failed("upload", name, why);
            self.discard(vec![name.clone()]).await;
        }
        stored
    }

    async fn is_safe(&self, name: &Name) -> Result<bool, FileError> {
        let holders = self.holders();
        let ask = |holder: Arc<dyn Holder>| {
            let (files, name) = (self.clone(), name.clone());
            // The answers that this call does not wait for still tell the leader of a server that is down.
            tokio::spawn(async move {
                let lacking = holder.missing(vec![name.clone()]).await;
                lacking.inspect_err(|_| files.sweep_soon(&name))
            })
        };
        let mut answers: FuturesUnordered<_> = holders.into_iter().map(ask).collect();
        let (mut copies, mut failure) = (0, None);
        while let Some(Ok(answer)) = answers.next().await {
            match answer {
                Ok(lacking) => copies += usize::from(lacking.is_empty()),
                Err(why) => failure = Some(why),
            }
            if copies >= self.copies_needed() {
                return Ok(true);
            }
        }
        failure
            .inspect(|why| failed("check", name, why))
            .map_or(Ok(false), Err)
    }

    async fn discard(&self, names: Vec<Name>) {
        let Some(name) = names.first().cloned() else {
            return;
        };
        let files = self.clone();
        let deleted = tokio::spawn(async move {
            let holders = files.holders();
            let pass = || join_all(holders.iter().map(|holder| holder.delete(names.clone())));
            let mut answers = pass().await;
            // Copies may have arrived during the first pass: see `copy`.
            if holders.len() > 1 {
                answers.extend(pass().await);
            }
            if answers.iter().any(Result::is_err) {
                files.sweep_soon(&name);
            }
        });
        // The task goes on after the time limit.
        let _ = tokio::time::timeout(DISCARD_WAIT, deleted).await;
    }

    async fn get(&self, name: &Name) -> Result<Parts, FileError> {
        let found = self.find(name).await;
        // Clients may ask for any digest, but only for those photos that the state names.
        let is_missed = name.upload.is_some() && matches!(found, Err(FileError::Missing(_)));
        if is_missed && self.is_news(name) {
            self.sweep_soon(name);
        }
        let parts = found.inspect_err(|why| failed("get", name, why))?;
        // Damage shows only at the end of a read.
        let (files, name) = (self.clone(), name.clone());
        let if_damaged = move |_: &FileError| {
            if files.holders()[0].damaged().contains(&name) {
                files.sweep_soon(&name);
            }
        };
        Ok(parts.inspect_err(if_damaged).boxed())
    }

    async fn url(&self, name: &Name) -> Result<Option<v1::VersionFileUrlReply>, FileError> {
        self.holders()[0].url(name).await
    }

    async fn put_url(&self, name: &Name) -> Result<Option<v1::VersionFileUrlReply>, FileError> {
        // Only a file that passes a server ends the alarm about its loss at once.
        if self.lost().contains_key(name) {
            return Ok(None);
        }
        self.spare(std::slice::from_ref(name)).await;
        self.holders()[0].put_url(name).await
    }

    async fn missing(&self, environment: &str, digests: &[String]) -> Result<Vec<String>, FileError> {
        self.fewer_than(1, environment, digests).await
    }

    async fn unsafe_or_missing(
        &self,
        environment: &str,
        digests: &[String],
    ) -> Result<Vec<String>, FileError> {
        self.fewer_than(self.copies_needed(), environment, digests).await
    }

    fn announce(&self, name: Name) {
        // Without backups nobody listens.
        let _ = self.0.stored.send(name);
    }

    async fn retire(&self, name: Name) {
        self.0.unused.lock().await.insert(name, Instant::now());
        self.0.wake.notify_one();
    }

    async fn ask_leader(
        &self,
        leader: ReplicaId,
        request: v1::GalleryRequest,
    ) -> Result<v1::GalleryReply, ApiError> {
        self.0.holders.ask_leader(leader, request).await
    }
}

/// Copies a new file to another server.
///
/// The deletion of an upload may overtake its copy. So a copy that finds its source gone deletes itself. A copy that
/// still finds it has arrived before the second pass of [`FileStore::discard`].
async fn copy(
    from: &dyn Holder,
    to: &dyn Holder,
    name: &Name,
    whole: Option<Bytes>,
) -> Result<(), FileError> {
    let deleted = || FileError::Unavailable("the file was deleted while it was copied".to_owned());
    let parts = match whole {
        Some(content) => parts::of_bytes(content),
        None => from.get(name).await?.ok_or_else(deleted)?,
    };
    to.put(name, parts).await?;
    if name.upload.is_some() && !from.missing(vec![name.clone()]).await?.is_empty() {
        to.delete(vec![name.clone()]).await?;
        return Err(deleted());
    }
    Ok(())
}

/// Splits sorted names into lists that one call can carry.
fn batches<'a>(names: impl IntoIterator<Item = &'a Name>) -> Vec<Vec<Name>> {
    let names: Vec<Name> = names.into_iter().cloned().collect();
    let environments = names.chunk_by(|a, b| a.environment == b.environment);
    let lists = environments.flat_map(|all| all.chunks(DIGESTS_MAX));
    lists.map(<[Name]>::to_vec).collect()
}

/// Logs and counts a failure of the store. A caller's own mistake is none.
fn failed(call: &'static str, name: &Name, why: &FileError) {
    telemetry::file_failure(match why {
        FileError::Full(_) => "full",
        FileError::Unavailable(_) => "unavailable",
        FileError::Invalid(_) | FileError::Missing(_) | FileError::Damaged(_) => return,
    });
    if matches!(why, FileError::Unavailable(_)) {
        incidents::quote(Failure::FileStore, &why.to_string());
    }
    tracing::warn!(call, environment = name.environment, digest = %name.digest, %why, "a call of the file store failed");
}
