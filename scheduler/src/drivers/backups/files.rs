//! The file store's files in a history. Each is a piece of its own, which is written once.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use rand::seq::IteratorRandom as _;
use rebound_core::types::Time;
use rebound_service::backend::{Digest, Name, SHARDS};
use serde::{Deserialize, Serialize};

use super::history::History;
use super::keys::Opener;
use crate::drivers::files::OfflineFiles;
use crate::drivers::place_error::PlaceError;

/// The folder of files that are not uploaded photos.
const FILES: &str = "files/";
/// How many files are fetched at once.
const FILES_AT_ONCE: usize = 16;
/// The same for files that have left the store. Many of them are galleries of up to 100 MB, and each is held in memory.
const GONE_AT_ONCE: usize = 2;

/// What is known about the copied files of one shard, by their paths in the store. It holds no content, so it is not
/// encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileList {
    /// The files that the store has too, or that the state names. Empty for uploaded photos, since the state lists them.
    pub kept: BTreeSet<String>,
    /// The files that have left the store, each with the time at which that was noticed.
    pub gone: BTreeMap<String, Time>,
}

impl FileList {
    /// The list for a history with the files `copied`, if the store has or should have the files `stored`. Also returns
    /// the copies that no restore needs any more, since they left the store before the `oldest` full backup.
    pub fn next(
        &self,
        copied: &BTreeSet<Name>,
        stored: &BTreeSet<Name>,
        oldest: Time,
        now: Time,
    ) -> (FileList, Vec<Name>) {
        let (mut next, mut expired) = (FileList::default(), Vec::new());
        for name in copied {
            let path = name.path();
            match self.gone.get(&path) {
                _ if stored.contains(name) => next.kept.extend(name.upload.is_none().then_some(path)),
                Some(since) if *since < oldest => expired.push(name.clone()),
                since => drop(next.gone.insert(path, since.copied().unwrap_or(now))),
            }
        }
        (next, expired)
    }

    /// False if the file had left the store before `at`. A state of that time cannot refer to it.
    fn may_need(&self, name: &Name, at: Time) -> bool {
        self.gone.get(&name.path()).is_none_or(|since| *since >= at)
    }
}

fn list_path(shard: Option<u32>) -> String {
    shard.map_or("lists/files".to_owned(), |shard| {
        format!("lists/uploads-{shard:02}")
    })
}

impl History {
    /// The path of a file's piece.
    pub fn file_path(name: &Name) -> String {
        format!(
            "{}{}",
            if name.upload.is_some() { "" } else { FILES },
            name.path()
        )
    }

    /// Like [`History::read`], for a file.
    pub async fn read_file(&self, opener: &Opener, name: &Name) -> Result<Vec<u8>, PlaceError> {
        let path = History::file_path(name);
        let content = self.read(opener, &path).await?;
        if Digest::of(&content) != name.digest {
            let why = format!("{}{path} has another file's content", self.folder);
            return Err(PlaceError::Damaged(why));
        }
        Ok(content)
    }

    /// The files of a shard that were copied.
    pub async fn files(&self, shard: Option<u32>) -> Result<BTreeSet<Name>, PlaceError> {
        let folder = if shard.is_some() {
            Name::folder(shard)
        } else {
            FILES.to_owned()
        };
        let paths = self.folder.list(&folder).await?;
        let names = paths
            .iter()
            .filter_map(|path| Name::at(path.strip_prefix(FILES).unwrap_or(path)));
        Ok(names.collect())
    }

    /// A shard's list; `None` if it is missing or damaged.
    pub async fn file_list(&self, shard: Option<u32>) -> Result<Option<FileList>, PlaceError> {
        let compressed = self.folder.get(&self.newest(&list_path(shard)).await?).await?;
        Ok(compressed
            .and_then(|compressed| serde_json::from_slice(&zstd::decode_all(&compressed[..]).ok()?).ok()))
    }

    /// Writes a shard's list.
    pub async fn set_file_list(&self, shard: Option<u32>, list: &FileList) -> Result<(), PlaceError> {
        let list = list.clone();
        let compress = move || {
            let mut zstd = zstd::bulk::Compressor::new(1)?;
            zstd.include_checksum(true)?;
            zstd.compress(&serde_json::to_vec(&list)?)
        };
        let compressed = super::storage::blocking(compress).await?;
        self.replace(&list_path(shard), compressed.into()).await
    }
}

/// What to do with a history's files.
pub(super) enum Purpose<'a> {
    /// Put them into this store, unless it has them.
    Restore(&'a OfflineFiles),
    /// Checks that all files exist, and reads this number of them, chosen at random.
    Verify(usize),
}

/// What has come of a history's files.
#[derive(Default)]
pub(super) struct Fetched {
    /// How many were read and found whole.
    pub whole: u64,
    /// Those that are missing or damaged, each with a sentence that says so.
    pub bad: Vec<(Name, String)>,
    /// How many uploaded photos the backups have left out on purpose.
    pub left_out: u64,
    /// Set if the list of files is missing or damaged.
    pub problem: Option<String>,
}

/// Fetches the files that a state of the time `at` with these `uploads` may refer to. Of other files than uploads it takes
/// all that had not left the store by then: the store's sweep deletes those that nothing refers to.
///
/// With `lacks_uploads`, an upload that was not copied is no fault.
pub(super) async fn fetch(
    history: &History,
    opener: &Opener,
    uploads: Vec<Name>,
    lacks_uploads: bool,
    at: Time,
    purpose: Purpose<'_>,
) -> Result<Fetched, PlaceError> {
    let mut fetched = Fetched::default();
    // Read the list first: it is written after the files that it names.
    let list = history.file_list(None).await?.unwrap_or_else(|| {
        let path = format!("{}{}", history.folder, list_path(None));
        fetched.problem = Some(format!(
            "{path} is missing or damaged, so pictures and facts may be missing"
        ));
        FileList::default()
    });
    let mut copied = history.files(None).await?;
    let listed = list
        .kept
        .iter()
        .chain(list.gone.keys())
        .filter_map(|path| Name::at(path));
    let mut wanted: BTreeSet<Name> = listed.chain(copied.iter().cloned()).chain(uploads).collect();
    wanted.retain(|name| list.may_need(name, at));
    let used: BTreeSet<Option<u32>> = wanted
        .iter()
        .map(|name| name.upload.map(|id| id.nonce % SHARDS))
        .collect();
    for shard in used {
        if let Purpose::Restore(store) = purpose {
            for name in store.list(shard).await.map_err(|error| error.to_string())? {
                wanted.remove(&name);
            }
        }
        if shard.is_some() && (lacks_uploads || matches!(purpose, Purpose::Verify(_))) {
            copied.extend(history.files(shard).await?);
        }
    }
    let is_left_out = |name: &Name| lacks_uploads && name.upload.is_some() && !copied.contains(name);
    fetched.left_out = wanted.extract_if(.., is_left_out).count() as u64;
    let mut names: Vec<Name> = wanted.into_iter().collect();
    if let Purpose::Verify(count) = purpose {
        let there: Vec<Name> = names.extract_if(.., |name| copied.contains(name)).collect();
        let count = count.min(there.len());
        let lacks = |name: Name| {
            let why = format!("{}{} is missing", history.folder, History::file_path(&name));
            (name, why)
        };
        fetched.bad.extend(names.into_iter().map(lacks));
        names = there.into_iter().sample(&mut rand::rng(), count);
    }
    let purpose = &purpose;
    let one = |name: Name| async move {
        let content = match history.read_file(opener, &name).await {
            Err(PlaceError::Damaged(why)) => return Ok(Some((name, why))),
            content => content?,
        };
        if let Purpose::Restore(store) = purpose {
            store
                .put(&name, content.into())
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok::<_, PlaceError>(None)
    };
    let gone = names.extract_if(.., |name| list.gone.contains_key(&name.path()));
    for (names, at_once) in [(gone.collect(), GONE_AT_ONCE), (names, FILES_AT_ONCE)] {
        let mut outcomes = std::pin::pin!(stream::iter(names).map(&one).buffer_unordered(at_once));
        while let Some(outcome) = outcomes.try_next().await? {
            fetched.whole += u64::from(outcome.is_none());
            fetched.bad.extend(outcome);
        }
    }
    Ok(fetched)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_stays_until_no_kept_backup_can_refer_to_it() {
        let [a, b] = [b"a", b"b"].map(|content| Name::new("north", Digest::of(content)).unwrap());
        let (both, none) = (BTreeSet::from([a.clone(), b.clone()]), BTreeSet::new());
        let (list, expired) = FileList::default().next(&both, &none, Time(5), Time(10));
        assert!(expired.is_empty() && list.kept.is_empty());
        assert!(list.may_need(&a, Time(10)) && !list.may_need(&a, Time(11)));
        let (list, expired) = list.next(&both, &none, Time(10), Time(20));
        assert!(expired.is_empty());
        let (list, expired) = list.next(&both, &BTreeSet::from([b.clone()]), Time(11), Time(30));
        assert_eq!(expired, [a], "the other one has come back");
        assert_eq!((list.kept, list.gone), ([b.path()].into(), BTreeMap::new()));
    }
}
