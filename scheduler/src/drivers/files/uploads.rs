//! The leader's care of uploaded photos: it deletes those that the state has given up, and copies the others to every
//! server. Start with [`run`].
//!
//! There may be millions of them. So they lie apart from other files, in [`SHARDS`] folders, and a round takes one
//! folder at a time. The state alone says what to delete, and a new leader begins with a round, so a failover delays
//! nothing. S3 bills each list, so between its rounds a bucket's files are deleted by name.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use rebound_core::reply::RequestError;
use rebound_core::state::uploads::Fate;
use rebound_core::types::ReplicaId;
use rebound_service::backend::{DIGESTS_MAX, Name, SHARDS, UploadFates};
use tokio::sync::watch;

use super::Files;
use super::holder::Holder;
use super::sweep::fill;
use crate::telemetry;

/// Longest time between two rounds over a bucket.
const BUCKET_EVERY: Duration = Duration::from_secs(86_400);
/// Longest time between two rounds over folders, and longest pause after any round.
const EVERY: Duration = Duration::from_secs(3600);
/// How often the leader looks for a reason to begin a round.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// After a round the leader pauses this many times as long as the round took, so rounds take a tenth of the time.
const PAUSE_FACTOR: u32 = 9;

/// Sweeps whenever this server leads. Runs until the server stops.
pub async fn run(files: Files, fates: Box<dyn UploadFates>, mut leader: watch::Receiver<Option<ReplicaId>>) {
    loop {
        let leads = *leader.borrow_and_update() == Some(files.0.roster.own());
        tokio::select! {
            () = lead(&files, &*fates), if leads => {}
            changed = leader.changed() => if changed.is_err() {
                return;
            },
        }
        telemetry::uploads_lack_copies(Some(0));
    }
}

async fn lead(files: &Files, fates: &dyn UploadFates) {
    telemetry::uploads_lack_copies(None);
    let mut done: Option<Covered> = None;
    let mut least_pause = LOOK_EVERY;
    let mut changes = files.0.roster.watch();
    loop {
        changes.mark_unchanged();
        let (begun, mut pause) = (Instant::now(), LOOK_EVERY);
        match fates.deletions().await {
            Ok(Some(deletions)) => {
                let (first, mut holders) = files.holders();
                holders.insert(0, first);
                let (mishaps, is_billed) = (files.upload_mishaps(), files.0.bucket.is_some());
                let is_covered = match &mut done {
                    Some(covered) if covered.mishaps != mishaps => false,
                    Some(covered) if is_billed => {
                        covered.at.elapsed() < BUCKET_EVERY
                            && covered.delete_by_name(&holders[0], fates).await
                    }
                    Some(covered) => {
                        covered.at.elapsed() < EVERY
                            && covered.deletions == deletions
                            && covered.pending.is_empty()
                    }
                    None => false,
                };
                if !is_covered {
                    let round = round(files, holders, fates).await;
                    telemetry::uploads_lack_copies(Some(round.lacking_copies));
                    least_pause = if is_billed && !round.is_done {
                        EVERY.min(least_pause * 2)
                    } else {
                        LOOK_EVERY
                    };
                    pause = (begun.elapsed() * PAUSE_FACTOR).clamp(least_pause, EVERY);
                    done = round.is_done.then_some(Covered {
                        at: begun,
                        deletions,
                        mishaps,
                        pending: round.pending,
                    });
                }
            }
            Ok(None) => telemetry::uploads_lack_copies(Some(0)),
            Err(why) => tracing::debug!(%why, "the sweep of uploads waits for the cluster's state"),
        }
        if let Ok(Ok(())) = tokio::time::timeout(pause, changes.changed()).await {
            done = None;
            telemetry::uploads_lack_copies(None);
        }
    }
}

/// What the sweep has seen to, from the last round without a failure on.
struct Covered {
    /// When that round began.
    at: Instant,
    deletions: u64,
    mishaps: u64,
    /// The files whose fate is still open.
    pending: BTreeSet<Name>,
}

impl Covered {
    /// Deletes what the state has given up meanwhile, without a list. False if a round must do it.
    async fn delete_by_name(&mut self, holder: &Holder, fates: &dyn UploadFates) -> bool {
        let Ok(Some(deleted)) = fates.deleted_after(self.deletions).await else {
            return false;
        };
        self.deletions += deleted.len() as u64;
        self.pending.extend(deleted);
        let Ok(sorted) = sort(self.pending.clone(), fates).await else {
            return false;
        };
        let gone = Vec::from_iter(sorted.delete);
        for batch in batches(&gone) {
            if holder.delete(batch).await.is_err() {
                return false;
            }
        }
        self.pending = sorted.pending;
        true
    }
}

/// What a round has found.
struct Round {
    /// False if something failed.
    is_done: bool,
    /// The files whose fate is still open.
    pending: BTreeSet<Name>,
    /// How many kept files would not survive the loss of a server.
    lacking_copies: usize,
}

async fn round(files: &Files, mut holders: Vec<Holder>, fates: &dyn UploadFates) -> Round {
    let mut round = Round {
        is_done: true,
        pending: BTreeSet::new(),
        lacking_copies: 0,
    };
    let (mut problems, mut has_files) = (Vec::new(), false);
    for shard in 0..SHARDS {
        let lists = join_all(holders.iter().map(|holder| holder.list(Some(shard)))).await;
        // A holder that does not answer is left out until the next round.
        let mut held = Vec::new();
        for (holder, list) in holders.drain(..).zip(lists) {
            match list {
                Ok(names) => held.push((holder, BTreeSet::from_iter(names))),
                Err(why) => problems.push(format!("the uploads of {holder} cannot be listed: {why}")),
            }
        }
        has_files |= held.iter().any(|(_, names)| !names.is_empty());
        match sweep(files, &mut held, fates, &mut round).await {
            Ok(failures) => problems.extend(failures),
            Err(why) => problems.push(format!("which uploads are kept is unknown: {why}")),
        }
        holders.extend(held.into_iter().map(|(holder, _)| holder));
    }
    if let Some(why) = problems.first() {
        round.is_done = false;
        // A server that does not answer is reported elsewhere.
        if has_files || files.0.bucket.is_some() {
            telemetry::file_failure("sweep");
            tracing::warn!(
                why,
                problems = problems.len(),
                "the sweep of uploads is incomplete; it is repeated"
            );
        }
    }
    round
}

/// Sweeps one shard, of which each holder has these files. Returns what has failed.
async fn sweep(
    files: &Files,
    held: &mut [(Holder, BTreeSet<Name>)],
    fates: &dyn UploadFates,
    round: &mut Round,
) -> Result<Vec<String>, RequestError> {
    let all: BTreeSet<Name> = held.iter().flat_map(|(_, names)| names).cloned().collect();
    let sorted = sort(all, fates).await?;
    round.pending.extend(sorted.pending);
    let mut failures = Vec::new();
    for (holder, names) in held.iter_mut() {
        let gone: Vec<Name> = names.intersection(&sorted.delete).cloned().collect();
        for batch in batches(&gone) {
            let deleted = holder.delete(batch).await;
            failures.extend(
                deleted
                    .err()
                    .map(|why| format!("{holder} keeps deleted uploads: {why}")),
            );
        }
        failures.extend(fill(files, holder, names, &sorted.keep).await.err());
    }
    let needed = files.copies_needed();
    let is_unsafe = |name: &&Name| held.iter().filter(|(_, names)| names.contains(name)).count() < needed;
    round.lacking_copies += sorted.keep.iter().filter(is_unsafe).count();
    Ok(failures)
}

/// Splits sorted names into lists that one call can carry.
fn batches(names: &[Name]) -> Vec<Vec<Name>> {
    let environments = names.chunk_by(|a, b| a.environment == b.environment);
    environments
        .flat_map(|all| all.chunks(DIGESTS_MAX))
        .map(<[Name]>::to_vec)
        .collect()
}

/// Files by their [`Fate`].
#[derive(Debug, Default, PartialEq)]
struct Sorted {
    keep: BTreeSet<Name>,
    delete: BTreeSet<Name>,
    pending: BTreeSet<Name>,
}

async fn sort(all: BTreeSet<Name>, fates: &dyn UploadFates) -> Result<Sorted, RequestError> {
    let all: Vec<_> = all
        .into_iter()
        .filter_map(|name| Some((name.upload?, name)))
        .collect();
    let mut sorted = Sorted::default();
    for batch in all.chunks(DIGESTS_MAX) {
        let ids = batch.iter().map(|(id, _)| *id).collect();
        for ((_, name), fate) in batch.iter().zip(fates.of(ids).await?) {
            match fate {
                Fate::Keep => drop(sorted.keep.insert(name.clone())),
                Fate::Delete => drop(sorted.delete.insert(name.clone())),
                Fate::Pending => drop(sorted.pending.insert(name.clone())),
            }
        }
    }
    Ok(sorted)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use futures_util::{StreamExt as _, stream};
    use rebound_core::state::uploads::UploadId;
    use rebound_core::types::Time;
    use rebound_service::backend::Digest;

    use super::*;
    use crate::drivers::files::Folder;

    /// Decides by the nonce: 0 keeps, 1 deletes, 2 is pending, and others fail.
    struct ByNonce;

    #[tonic::async_trait]
    impl UploadFates for ByNonce {
        async fn of(&self, files: Vec<UploadId>) -> Result<Vec<Fate>, RequestError> {
            assert!(files.len() <= DIGESTS_MAX);
            let fate = |id: UploadId| {
                [Fate::Keep, Fate::Delete, Fate::Pending]
                    .get(id.nonce as usize)
                    .copied()
            };
            files
                .into_iter()
                .map(|id| fate(id).ok_or(RequestError::Timeout))
                .collect()
        }

        async fn deletions(&self) -> Result<Option<u64>, RequestError> {
            Ok(Some(0))
        }

        async fn deleted_after(&self, count: u64) -> Result<Option<Vec<Name>>, RequestError> {
            Ok((count == 0).then(|| vec![name(0, 1)]))
        }
    }

    fn name(at: u64, nonce: u32) -> Name {
        let (at, bytes) = (Time(at), 1);
        let id = UploadId { at, nonce, bytes };
        let mut name = Name::new("north", Digest::of(b"x")).unwrap();
        name.upload = Some(id);
        name
    }

    #[tokio::test]
    async fn only_what_the_state_has_given_up_is_deleted() {
        let many = |nonce| (0..1_500).map(move |at| name(at, nonce));
        let all = || many(0).chain(many(1)).chain([name(0, 2)]);
        let sorted = sort(all().collect(), &ByNonce).await.unwrap();
        let expected = Sorted {
            keep: many(0).collect(),
            delete: many(1).collect(),
            pending: BTreeSet::from([name(0, 2)]),
        };
        assert!(sorted == expected);
        let unknown = sort(all().chain([name(9_000, 3)]).collect(), &ByNonce).await;
        assert!(unknown.is_err(), "without an answer nothing is deleted");
    }

    #[tokio::test]
    async fn between_rounds_files_are_deleted_by_name() {
        let dir = tempfile::tempdir().unwrap();
        let holder = Holder::Folder(Arc::new(Folder::open(dir.path(), &Default::default()).unwrap()));
        // Only a list would find the last one.
        let all = vec![name(0, 1), name(1, 1), name(2, 0), name(3, 2), name(4, 1)];
        for file in &all {
            let parts = stream::iter([Ok(Bytes::from_static(b"x"))]).boxed();
            holder.put(file, parts).await.unwrap();
        }
        let mut covered = Covered {
            at: Instant::now(),
            deletions: 0,
            mishaps: 0,
            pending: all[1..4].iter().cloned().collect(),
        };
        assert!(covered.delete_by_name(&holder, &ByNonce).await);
        assert_eq!(holder.missing(all).await.unwrap(), [name(0, 1), name(1, 1)]);
        assert_eq!(covered.pending, BTreeSet::from([name(3, 2)]));
        assert!(
            !covered.delete_by_name(&holder, &ByNonce).await,
            "forgotten names need a round"
        );
    }
}
