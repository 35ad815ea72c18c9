//! The leader's care of the file store: it copies each file to every server, and deletes files that nothing refers to.
//! Start with [`lead`].
//!
//! The leader keeps in memory since when a file is unused. A new leader counts from its own first sweep, so a failover
//! delays a deletion and never hastens one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::iter;
use rebound_service::backend::incidents::Failure;
use rebound_service::backend::{FileError, FileUsage, Name, UsedFiles};
use tokio::time::Instant;

use super::holder::Holder;
use super::{Files, batches, damage};
use crate::telemetry;

/// How long a file that nothing refers to is kept. An import sends its pictures long before its catalogue.
pub const UNUSED_STAYS: Duration = Duration::from_secs(6 * 3600);
/// Time between two sweeps, unless there is a reason for one.
const EVERY: Duration = Duration::from_secs(600);
/// Shortest time between two sweeps, unless the members change. A sweep that has failed is repeated after this time,
/// which doubles with each failure, up to [`EVERY`].
const PAUSE: Duration = Duration::from_secs(10);
/// How many files are copied to a server at once.
const COPIES_AT_ONCE: usize = 8;
/// A sweep gives a server up when this many copies to it have failed.
const FAILURES_MAX: usize = 32;

/// Sweeps again and again. This server must lead.
pub async fn lead(files: &Files, usage: &dyn FileUsage) {
    let mut members = files.0.holders.watch();
    let (mut pause, mut notes) = (PAUSE, BTreeSet::new());
    telemetry::files_lack_copies(None);
    loop {
        members.mark_unchanged();
        let holders = files.holders();
        let is_done = sweep(files, &holders, usage, &mut notes).await;
        let next = if is_done { EVERY } else { pause };
        pause = if is_done { PAUSE } else { EVERY.min(pause * 2) };
        let woken = async {
            tokio::time::sleep(PAUSE).await;
            files.0.wake.notified().await;
        };
        tokio::select! {
            biased;
            () = tokio::time::sleep(next) => {}
            () = woken => {}
            Ok(()) = members.changed() => {
                pause = PAUSE;
                telemetry::files_lack_copies(None);
            }
        }
    }
}

/// Publishes how many of `all` files would not survive the loss of a server.
fn count_unsafe(files: &Files, held: &[(&dyn Holder, BTreeSet<Name>)], all: &BTreeSet<Name>) {
    let needed = files.copies_needed();
    let is_unsafe = |name: &&Name| held.iter().filter(|(_, names)| names.contains(name)).count() < needed;
    telemetry::files_lack_copies(Some(all.iter().filter(is_unsafe).count()));
}

/// Sweeps once. False if something failed. `notes` are those of damage that earlier sweeps have read.
async fn sweep(
    files: &Files,
    holders: &[Arc<dyn Holder>],
    usage: &dyn FileUsage,
    notes: &mut BTreeSet<Name>,
) -> bool {
    let mut problems = Vec::new();
    let mut held: Vec<(&dyn Holder, BTreeSet<Name>)> = Vec::new();
    for (holder, list) in holders
        .iter()
        .zip(join_all(holders.iter().map(|holder| holder.list(None))).await)
    {
        match list {
            Ok(names) => held.push((&**holder, names.into_iter().collect())),
            Err(why) => problems.push(format!("the files of {holder} cannot be listed: {why}")),
        }
    }
    let mut all: BTreeSet<Name> = held.iter().flat_map(|(_, names)| names).cloned().collect();
    count_unsafe(files, &held, &all);
    damage::read_notes(files, &held, &all, notes).await;
    let mut environments: BTreeSet<String> = all.iter().map(|name| name.environment.clone()).collect();
    match usage.environments().await {
        Ok(all) => environments.extend(all),
        Err(why) => problems.push(format!("the environments are unknown: {why}")),
    }
    let mut used = BTreeMap::new();
    for environment in environments {
        match usage.used(&environment).await {
            Ok(digests) => drop(used.insert(environment, digests)),
            Err(why) => problems.push(format!(
                "which files environment {environment} uses is unknown: {why}"
            )),
        }
    }
    if let Err(why) = find_lost(files, &used, &all).await {
        problems.push(format!("whether files are lost is unknown: {why}"));
    }
    // Without files there is nothing to copy, and a server that does not answer is reported elsewhere.
    if all.is_empty() && !files.0.holders.is_bucket() {
        return problems.is_empty();
    }
    let is_unused = |name: &&Name| {
        used.get(&name.environment)
            .is_some_and(|used| !used.contains_key(&name.digest))
    };
    let due = mark(
        &mut *files.0.unused.lock().await,
        all.iter().filter(is_unused),
        Instant::now(),
    );
    for names in batches(&due) {
        problems.extend(delete(files, &held, &names).await);
    }
    all.retain(|name| due.binary_search(name).is_err());
    for (holder, names) in &mut held {
        problems.extend(fill(files, *holder, names, &all).await.err());
    }
    count_unsafe(files, &held, &all);
    telemetry::swept(Failure::FileSweep, problems.len());
    for why in &problems {
        tracing::warn!(why, "the sweep of the file store is incomplete; it is repeated");
    }
    problems.is_empty()
}

/// Raises the alarm for the files that are `used`, and neither `listed` nor there now.
async fn find_lost(
    files: &Files,
    used: &BTreeMap<String, UsedFiles>,
    listed: &BTreeSet<Name>,
) -> Result<(), FileError> {
    let mut lost = BTreeMap::new();
    for (environment, used) in used {
        for (digest, what) in used {
            let name = Name::new(environment, *digest)?;
            lost.extend(what.filter(|_| !listed.contains(&name)).map(|what| (name, what)));
        }
    }
    let absent = files.absent(lost.keys().cloned().collect()).await?;
    lost.retain(|name, _| absent.contains(name));
    files.set_lost(
        |name| name.upload.is_none() && used.contains_key(&name.environment),
        lost,
    );
    Ok(())
}

/// Makes `marks` list exactly the unused files, and returns in their order those that may be deleted now.
fn mark<'a>(
    marks: &mut BTreeMap<Name, Instant>,
    unused: impl Iterator<Item = &'a Name>,
    now: Instant,
) -> Vec<Name> {
    *marks = unused
        .map(|name| (name.clone(), *marks.get(name).unwrap_or(&(now + UNUSED_STAYS))))
        .collect();
    marks
        .iter()
        .filter(|(_, at)| **at <= now)
        .map(|(name, _)| name.clone())
        .collect()
}

/// Deletes those of one environment's files that nobody has asked for meanwhile. Returns what has failed.
async fn delete(files: &Files, held: &[(&dyn Holder, BTreeSet<Name>)], names: &[Name]) -> Vec<String> {
    let marks = files.0.unused.lock().await;
    let names: Vec<Name> = names
        .iter()
        .filter(|name| marks.contains_key(name))
        .cloned()
        .collect();
    let Some(first) = names.first() else {
        return Vec::new();
    };
    tracing::info!(
        environment = first.environment,
        files = names.len(),
        "deleting files that nothing refers to"
    );
    let deleted = join_all(held.iter().map(|(holder, _)| holder.delete(names.clone()))).await;
    let failures = deleted.into_iter().filter_map(Result::err);
    failures
        .map(|why| format!("unused files cannot be deleted: {why}"))
        .collect()
}

/// Copies to a holder those of `all` files that it lacks, and adds them to `has`.
pub(super) async fn fill(
    files: &Files,
    holder: &dyn Holder,
    has: &mut BTreeSet<Name>,
    all: &BTreeSet<Name>,
) -> Result<(), String> {
    let lacking: Vec<Name> = all.difference(has).cloned().collect();
    let count = lacking.len();
    let copy = |name: Name| async move {
        holder.put(&name, files.find(&name).await?).await?;
        Ok::<_, FileError>(name)
    };
    let mut copies = iter(lacking).map(copy).buffer_unordered(COPIES_AT_ONCE).boxed();
    let mut failures = Vec::new();
    while failures.len() < FAILURES_MAX
        && let Some(copied) = copies.next().await
    {
        match copied {
            Ok(name) => drop(has.insert(name)),
            Err(why) => failures.push(why),
        }
    }
    if let Some(why) = failures.first() {
        return Err(format!("{holder} still lacks files: {why}"));
    }
    if count > 0 {
        tracing::info!(to = %holder, files = count, "copied the files that a server lacked");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rebound_service::backend::Digest;

    use super::*;

    #[test]
    fn a_file_is_deleted_only_after_it_was_unused_without_a_break() {
        let [a, b] = [b"a", b"b"].map(|content| Name::new("north", Digest::of(content)).unwrap());
        let (mut marks, start) = (BTreeMap::new(), Instant::now());
        assert!(mark(&mut marks, [&a, &b].into_iter(), start).is_empty());
        assert!(mark(&mut marks, [&a].into_iter(), start + UNUSED_STAYS / 2).is_empty());
        let due = mark(&mut marks, [&a, &b].into_iter(), start + UNUSED_STAYS);
        assert_eq!(due, [a], "the other file was used in between");
    }
}
