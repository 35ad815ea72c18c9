//! The entries that automatic backups or a follower may still need. The replica cuts its log when it likes, under load
//! within seconds. So each server moves cut entries to the archive and keeps the newest there: whichever leads has them.

use std::collections::VecDeque;

use bytes::Bytes;
use rebound_core::limits::RAFT_MESSAGE_BYTES;
use rebound_core::replica::MissedEntries;
use rebound_core::types::Index;
use rocksdb::{Direction, IteratorMode, WriteBatch};

use super::photos::Reader;
use super::{ARCHIVE, Disk, LOG, Store, StoreError, failed, family, index_of};

/// How many bytes of cut entries are kept for backups. If they fall behind by more, they go on from a new full backup.
const BACKLOG_BYTES: u64 = 512 * 1024 * 1024;
/// A snapshot of fewer bytes takes only seconds, so followers need no cut entries.
const HISTORY_BYTES_MIN: u64 = 256 * 1024 * 1024;
/// Beside a larger history, cut entries take up to this share of its size, in percent.
const HISTORY_PERCENT: u64 = 20;

/// What the archive holds.
pub(super) struct Backlog {
    /// For each batch that was moved there: its last index, and its size in bytes.
    batches: VecDeque<(Index, u64)>,
    bytes: u64,
    /// How many bytes are kept for backups.
    for_backups: u64,
}

impl Backlog {
    /// What earlier runs have left, up to the entry `last`. Each file counts as a batch.
    fn of(disk: &Disk, last: Index, for_backups: u64) -> Backlog {
        let files = disk
            .db
            .live_files()
            .into_iter()
            .flatten()
            .filter(|file| file.column_family_name == ARCHIVE);
        let mut batches = Vec::from_iter(files.map(|file| {
            (
                file.end_key.as_deref().and_then(index_of).unwrap_or(last),
                file.size as u64,
            )
        }));
        batches.sort_unstable();
        Backlog {
            bytes: batches.iter().map(|(_, bytes)| bytes).sum(),
            batches: batches.into(),
            for_backups,
        }
    }

    fn bytes_max(&self, disk: &Disk) -> u64 {
        self.for_backups
            .max(disk.large_history().unwrap_or(0) * HISTORY_PERCENT / 100)
    }

    /// Counts a new batch. Returns the index up to which the archive must be cut now, if it is too large.
    fn add(&mut self, last: Index, bytes: u64, bytes_max: u64) -> Option<Index> {
        self.batches.push_back((last, bytes));
        self.bytes += bytes;
        let mut cut = None;
        while self.bytes > bytes_max
            && let Some((last, bytes)) = self.batches.pop_front()
        {
            self.bytes -= bytes;
            cut = Some(last);
        }
        cut
    }
}

impl Store {
    /// Keeps the newest of the entries that are cut from the log, unless the archive keeps them all. A restore must not
    /// ask for that: it cuts entries that it has never written.
    pub fn keep_backlog(&mut self, has_backups: bool) {
        self.keep_backlog_of(if has_backups { BACKLOG_BYTES } else { 0 });
    }

    fn keep_backlog_of(&mut self, for_backups: u64) {
        self.backlog = (!self.archive).then(|| Backlog::of(&self.disk, self.compacted.0, for_backups));
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.backlog
            .as_ref()
            .is_some_and(|backlog| backlog.bytes_max(&self.disk) > 0)
    }

    /// Extends a batch that archives entries up to `last`, so that it deletes those that are too many.
    pub(super) fn limit_backlog(&mut self, last: Index, batch: &mut WriteBatch) {
        let bytes = batch.size_in_bytes() as u64;
        if let Some(cut) = self
            .backlog
            .as_mut()
            .and_then(|backlog| backlog.add(last, bytes, backlog.bytes_max(&self.disk)))
        {
            let archive = family(&self.disk.db, ARCHIVE);
            batch.delete_range_cf(archive, 0u64.to_be_bytes(), (cut + 1).to_be_bytes());
        }
    }
}

impl Reader {
    /// True if a follower catches up sooner by a snapshot than by the entries that it has missed.
    pub fn prefers_snapshots(&self) -> bool {
        self.disk.large_history().is_none()
    }

    /// The first of these entries, for about one message. None if the archive lacks them.
    pub fn missed(&self, MissedEntries { after, last, .. }: MissedEntries) -> Vec<Bytes> {
        let read = |first, last| {
            let found = self.disk.entries(first, last, RAFT_MESSAGE_BYTES as usize / 2);
            found
                .inspect_err(
                    |why| tracing::error!(%why, "the archive cannot be read, so a follower gets a snapshot"),
                )
                .unwrap_or_default()
        };
        // The entry before may fill a message by itself.
        let mut found = read(after, after);
        if !found.is_empty() {
            found.extend(read(after + 1, last));
        }
        found
    }
}

impl Disk {
    /// The bytes of the files that a snapshot must read; `None` if they are few.
    fn large_history(&self) -> Option<u64> {
        let size = |name| {
            self.db
                .property_int_value_cf(family(&self.db, name), "rocksdb.live-sst-files-size")
                .ok()?
        };
        Some(self.live().families().into_iter().filter_map(size).sum())
            .filter(|bytes| *bytes >= HISTORY_BYTES_MIN)
    }

    /// The encoded entries from `first` on, up to `last`, which must be applied. Stops when they have `bytes_max` bytes,
    /// or at an entry that this server lacks. Blocks.
    pub fn entries(&self, first: Index, last: Index, bytes_max: usize) -> Result<Vec<Bytes>, StoreError> {
        let (view, from) = (self.db.snapshot(), first.to_be_bytes());
        let records = |name| {
            view.iterator_cf(
                family(&self.db, name),
                IteratorMode::From(&from, Direction::Forward),
            )
        };
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for (index, record) in (first..=last).zip(records(ARCHIVE).chain(records(LOG))) {
            let (key, value) = record.map_err(|error| failed(&self.dir, error))?;
            if index_of(&key) != Some(index) || bytes >= bytes_max {
                break;
            }
            bytes += value.len();
            entries.push(Bytes::from(value));
        }
        Ok(entries)
    }
}

#[cfg(test)]
mod tests {
    use rebound_core::command::{Command, ENTRY_VERSION, Entry};
    use rebound_core::replica::Persist;
    use rebound_core::replica::snapshot::first_entry;
    use rebound_core::types::{Caller, Time, TraceId};

    use super::*;
    use crate::config::StoreConfig;
    use crate::drivers::store::identity::Identity;

    #[test]
    fn beside_a_large_history_only_a_running_server_keeps_cut_entries() {
        let (dir, config) = (tempfile::tempdir().unwrap(), StoreConfig::default());
        Store::init(dir.path(), &Identity::draw("c-1".into(), 1, Vec::new()), &config).unwrap();
        let mut store = Store::open(dir.path(), "c", 1, &config, false).unwrap();
        let reader = Reader::new(store.disk.clone(), 0);
        assert!(reader.prefers_snapshots());
        let noise = Vec::from_iter(rand::random_iter::<u8>().take(1 << 20));
        for key in 0..=HISTORY_BYTES_MIN >> 20 {
            store
                .disk
                .db
                .put_cf(store.disk.kept(), key.to_be_bytes(), &noise)
                .unwrap();
        }
        store.disk.db.flush_cf(store.disk.kept()).unwrap();
        // As a restore does.
        store.write(
            &Persist {
                compacted: Some((50, 1)),
                ..Persist::default()
            },
            None,
        );
        store.keep_backlog(false);
        assert!(store.has_backlog() && !reader.prefers_snapshots());
    }

    #[test]
    fn the_newest_cut_entries_can_still_be_read() {
        let (dir, config) = (tempfile::tempdir().unwrap(), StoreConfig::default());
        Store::init(dir.path(), &Identity::draw("c-1".into(), 1, Vec::new()), &config).unwrap();
        let mut store = Store::open(dir.path(), "c", 1, &config, false).unwrap();
        store.keep_backlog_of(4_000);
        let entry = Entry {
            version: ENTRY_VERSION,
            at: Time(1),
            by: Caller {
                actor: "a".repeat(100),
                ..Caller::default()
            },
            trace: TraceId::default(),
            command: Command::Ping,
        };
        let encoded = |index| first_entry(index, 1, &entry).0;
        for index in 1..=100 {
            let order = Persist {
                entries: vec![(index, encoded(index))],
                compacted: (index % 10 == 0).then(|| (index - 5, 1)),
                ..Persist::default()
            };
            store.write(&order, None);
        }
        let read = |first, last, bytes| store.disk().entries(first, last, bytes).unwrap();
        assert_eq!(
            read(80, 99, usize::MAX),
            (80..=99).map(encoded).collect::<Vec<_>>()
        );
        assert_eq!(read(80, 99, 1), [encoded(80)]);
        assert!(
            read(20, 99, usize::MAX).is_empty(),
            "older ones are gone, and none is skipped"
        );
    }
}
