//! A server's data directory: one RocksDB database with a column family for each kind of record, and one write-ahead
//! log (WAL) for all of them. [`Store`] is the writer; [`photos::Reader`] reads kept records.
//!
//! An order of the replica ([`Persist`]) is written in several batches. The first holds log entries, raft's hard state
//! and the switch to an installed snapshot, and is synced if necessary. The second holds the state, kept records and
//! digests; further ones cut the log. Only the first is ever synced. Because all batches are in one WAL, a crash leaves
//! a prefix of all writes: the state is never newer than the log entries that it came from, and the log is never cut
//! beyond the state. If a write fails, the process ends: the contents of the disk are then unknown, and the server
//! might confirm something that is not there.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use rebound_core::records::table::Change;
use rebound_core::replica::Persist;
use rebound_core::replica::{Recovered, parse_log_entry};
use rebound_core::state::{NEWER, State};
use rebound_core::types::{Index, Term};
use rocksdb::{DB, IteratorMode, ReadOptions, WriteBatch, WriteOptions};
use tokio::sync::watch;

use crate::config::StoreConfig;

mod backlog;
mod bundles;
mod erase;
pub mod error;
pub(crate) mod generations;
pub mod identity;
pub mod offline;
mod open;
pub mod pairs;
mod past;
pub mod photos;
pub mod staging;
pub mod sync_mark;
pub mod thread;
mod wal;

pub use error::StoreError;
pub(crate) use error::failed;
use generations::{Generation, Generations, handles};
use identity::Identity;
use open::{is_empty, make_dir, open_db};
use staging::StagedSnapshot;
use sync_mark::SyncMark;

/// Names of all column families, in the order in which they are opened.
pub const FAMILIES: [&str; 7] = [LOG, META, STATE, KEPT, ARCHIVE, STATE_B, KEPT_B];
/// Column family of the replicated log: raft's entries by index.
pub const LOG: &str = "log";
/// Column family of single records such as raft's hard state, of the digests, and of the [`bundles`].
pub const META: &str = "meta";
/// Column family of live records (which are also in memory), first generation; see [`generations`].
const STATE: &str = "state";
/// Column family of kept records (which are only on disk), first generation; see [`generations`].
const KEPT: &str = "kept";
/// Column family of live records, second generation; see [`generations`].
const STATE_B: &str = "state-b";
/// Column family of kept records, second generation; see [`generations`].
const KEPT_B: &str = "kept-b";
/// Column family of the entries that were cut from the log: all of them, or the [`backlog`].
pub const ARCHIVE: &str = "archive";

/// Size in bytes at which a batch that moves log entries to the archive is complete; the last entry may exceed it.
const ARCHIVE_BATCH_BYTES: usize = 4 * 1024 * 1024;
/// Greater than every key in the database, as the end of a range.
const KEY_END: [u8; 64] = [0xff; 64];

pub(crate) const HARD_STATE: &[u8] = b"hard_state";
pub(crate) const COMPACTED: &[u8] = b"compacted";
pub(crate) const DIGEST_PREFIX: &[u8] = b"digest/";

/// The open database, shared by the writer and all readers.
pub struct Disk {
    /// The RocksDB database.
    pub db: DB,
    /// The data directory, which contains the database.
    pub dir: PathBuf,
    generations: Generations,
    /// Dropping this sender ends the wait in [`Disk::closed`]. It is declared after `db`, so that the database is
    /// closed first.
    open: watch::Sender<()>,
}

impl Disk {
    /// Resolves once the database is closed, which happens when its last reference is dropped. Wait for this before the
    /// process exits: otherwise RocksDB's threads use what the process has already torn down, and RocksDB aborts.
    pub fn closed(&self) -> impl Future<Output = ()> + use<> {
        let mut open = self.open.subscribe();
        async move { while open.changed().await.is_ok() {} }
    }

    /// Which of the two sets of column families currently holds the live and kept records.
    pub(crate) fn live(&self) -> Generation {
        self.generations.live()
    }

    /// The column family of the current generation's kept records.
    pub(crate) fn kept(&self) -> &rocksdb::ColumnFamily {
        handles(&self.db, self.live())[1]
    }

    /// True once a background flush or compaction of RocksDB has failed.
    pub fn failed_in_background(&self) -> bool {
        let errors = self.db.property_int_value("rocksdb.background-errors");
        errors.ok().flatten().unwrap_or(0) > 0
    }

    /// RocksDB's memory use in bytes, by purpose. All column families share one block cache.
    pub fn memory(&self) -> [(&'static str, u64); 3] {
        let of = |name: &str, property: &str| {
            let value = self.db.property_int_value_cf(family(&self.db, name), property);
            value.ok().flatten().unwrap_or(0)
        };
        let sum = |property: &str| FAMILIES.iter().map(|name| of(name, property)).sum();
        [
            ("block_cache", of(LOG, "rocksdb.block-cache-usage")),
            ("memtables", sum("rocksdb.size-all-mem-tables")),
            ("table_readers", sum("rocksdb.estimate-table-readers-mem")),
        ]
    }
}

/// An open data directory, for the single writer of its current records.
pub struct Store {
    disk: Arc<Disk>,
    identity: Identity,
    sync_mark: SyncMark,
    /// Whether the archive keeps all entries that are cut from the log.
    archive: bool,
    /// Set if the archive keeps only the newest.
    backlog: Option<backlog::Backlog>,
    /// Index and term of the last entry that was cut from the log, or replaced by an installed snapshot.
    compacted: (Index, Term),
    /// Index of the log's last entry, or of the last cut one if the log is empty.
    last: Index,
}

impl Store {
    /// Creates a data directory at `dir`, which must be missing or have no data.
    pub fn init(dir: &Path, identity: &Identity, config: &StoreConfig) -> Result<(), StoreError> {
        if !is_empty(dir)? {
            return Err(StoreError::NotEmpty(dir.to_owned()));
        }
        make_dir(dir).map_err(|error| failed(dir, error))?;
        let db = open_db(dir, config, true)?;
        let mut batch = WriteBatch::default();
        identity.put(&mut batch, family(&db, META));
        batch.put_cf(family(&db, META), COMPACTED, pair_bytes((0, 0)));
        db.write_opt(batch, &synced()).map_err(|error| failed(dir, error))
    }

    /// The cluster and server that a directory belongs to; `None` if it is missing or has no data.
    pub fn identity_in(dir: &Path) -> Result<Option<Identity>, StoreError> {
        if is_empty(dir)? {
            Ok(None)
        } else {
            // The directory is not empty, so it must be a data directory.
            match offline::OfflineStore::open(dir) {
                Err(StoreError::Empty(dir)) => Err(StoreError::NotEmpty(dir)),
                found => found?.meta().map(Some),
            }
        }
    }

    /// Opens the data directory of the given server. `cluster` is the cluster's name, not its id.
    pub fn open(
        dir: &Path,
        cluster: &str,
        server: u64,
        config: &StoreConfig,
        archive: bool,
    ) -> Result<Store, StoreError> {
        if is_empty(dir)? {
            return Err(StoreError::Empty(dir.to_owned()));
        }
        let unreadable = wal::make_readable(dir).map_err(|error| failed(dir, error))?;
        if unreadable > 0 {
            tracing::error!(dir = %dir.display(), records = unreadable, "the write-ahead log has damaged records");
        }
        let db = open_db(dir, config, false)?;
        let identity = Identity::read(&db, dir)?;
        if identity.cluster.rsplit_once('-').map(|(name, _)| name) != Some(cluster) {
            let (found, expected) = (identity.cluster, cluster.to_owned());
            return Err(StoreError::OtherCluster {
                dir: dir.to_owned(),
                found,
                expected,
            });
        }
        if identity.server != server {
            return Err(StoreError::OtherServer {
                dir: dir.to_owned(),
                found: identity.server,
                expected: server,
            });
        }
        let sync_mark = SyncMark::check(dir, db.latest_sequence_number())?;
        let mut batch = WriteBatch::default();
        Identity::put_format(&mut batch, family(&db, META));
        db.write_opt(batch, &synced())
            .map_err(|error| failed(dir, error))?;
        let compacted = read_compacted(&db, dir)?;
        let live = live(&db, dir)?;
        // Clear the unused column families. They may hold an incomplete snapshot, or records that a snapshot replaced.
        live.other().clear(&db).map_err(|error| failed(dir, error))?;
        let disk = Arc::new(Disk {
            db,
            dir: dir.to_owned(),
            generations: Generations::new(live),
            open: watch::Sender::new(()),
        });
        Ok(Store {
            disk,
            identity,
            sync_mark,
            archive,
            backlog: None,
            compacted,
            last: compacted.0,
        })
    }

    /// The cluster and server that this directory belongs to.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The open database, for readers.
    pub fn disk(&self) -> &Arc<Disk> {
        &self.disk
    }

    /// Reads everything that a replica needs to start. Kept records stay on disk.
    pub fn recover(&mut self) -> Result<Recovered, StoreError> {
        let hard_state = get(&self.disk.db, &self.disk.dir, META, HARD_STATE)?.map(Bytes::from);
        let entries = self.scan_log()?;
        self.last = self.compacted.0 + entries.len() as u64;
        let state = bundles::load(&self.disk)?;
        Ok(Recovered {
            hard_state,
            compacted: self.compacted,
            entries,
            state,
        })
    }

    fn scan_log(&self) -> Result<Vec<Bytes>, StoreError> {
        let Disk { db, dir, .. } = &*self.disk;
        let corrupt = |why: String| StoreError::Corrupt {
            dir: dir.clone(),
            what: "the log",
            why,
        };
        let mut entries = Vec::new();
        let records = db.iterator_cf_opt(family(db, LOG), read_once(), IteratorMode::Start);
        for (expected, item) in (self.compacted.0 + 1..).zip(records) {
            let (key, value) = item.map_err(|error| failed(dir, error))?;
            let index = index_of(&key).ok_or_else(|| corrupt(format!("a key of {} bytes", key.len())))?;
            if index != expected {
                return Err(corrupt(format!("entry {index} is where {expected} should be")));
            }
            entries.push(Bytes::from(value));
        }
        Ok(entries)
    }

    /// Writes one `Persist`, the replica's order of what to store. If it installs a snapshot, `received` is that
    /// snapshot. Panics when the disk fails, because the contents of the disk are then unknown.
    pub fn write(&mut self, order: &Persist, received: Option<StagedSnapshot>) {
        let mut batch = batch_for(order.entries.iter().map(|(_, entry)| entry.len()));
        let installed = order.install.map(|at| {
            let aside = received.expect("an installed snapshot was received");
            self.install(at, &aside, &mut batch);
            aside
        });
        self.put_entries(&order.entries, &mut batch);
        if let Some(hard) = &order.hard_state {
            batch.put_cf(family(&self.disk.db, META), HARD_STATE, hard);
        }
        if !batch.is_empty() || order.sync {
            if order.sync || order.install.is_some() {
                self.commit_synced(batch);
            } else {
                self.commit(batch, &WriteOptions::default());
            }
        }
        if let Some(aside) = installed {
            aside.installed();
        }
        let changes = order.state.iter().chain(&order.bundles);
        let changes = changes.map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len));
        let kept = order.kept.iter().map(|(key, value)| key.len() + value.len());
        let mut batch = batch_for(changes.chain(kept));
        self.put_applied(order, &mut batch);
        if !batch.is_empty() {
            self.commit(batch, &WriteOptions::default());
        }
        if let Some(cut) = order.compacted {
            self.cut_log(cut);
        }
    }

    fn commit(&self, batch: WriteBatch, options: &WriteOptions) {
        if let Err(error) = self.disk.db.write_opt(batch, options) {
            self.write_failed(error);
        }
    }

    fn commit_synced(&self, batch: WriteBatch) {
        // `sync_mark` records the sequence number of the last synced write, and must never be too high. Other threads
        // may write right after this batch, so read the database's sequence number before the write.
        let (before, len) = (self.disk.db.latest_sequence_number(), batch.len() as u64);
        self.commit(batch, &synced());
        if let Err(error) = self.sync_mark.record(before + len) {
            self.write_failed(error);
        }
    }

    fn write_failed(&self, error: impl std::fmt::Display) -> ! {
        panic!(
            "data_dir {}: a write failed, so this server stops: {error}",
            self.disk.dir.display()
        );
    }

    /// Writes entries to the log. Old entries with higher indexes than these are deleted, because raft has discarded
    /// them.
    fn put_entries(&mut self, entries: &[(Index, Bytes)], batch: &mut WriteBatch) {
        let Some((new_last, _)) = entries.last() else {
            return;
        };
        let log = family(&self.disk.db, LOG);
        for (index, bytes) in entries {
            batch.put_cf(log, index.to_be_bytes(), bytes);
        }
        for stale in new_last + 1..=self.last {
            batch.delete_cf(log, stale.to_be_bytes());
        }
        self.last = *new_last;
    }

    fn put_applied(&self, order: &Persist, batch: &mut WriteBatch) {
        let meta = family(&self.disk.db, META);
        let [state, kept] = handles(&self.disk.db, self.disk.live());
        for (key, value) in &order.state {
            match value {
                Some(value) => batch.put_cf(state, key, value),
                None => batch.delete_cf(state, key),
            }
        }
        bundles::put(&self.disk.db, self.disk.live(), &order.bundles, batch);
        for (key, value) in &order.kept {
            batch.put_cf(kept, key, value);
        }
        for (from, to) in &order.kept_gone {
            batch.delete_range_cf(kept, &from[..], &to[..]);
        }
        for (index, digest) in &order.digests {
            batch.put_cf(meta, digest_key(*index), digest.0.to_be_bytes());
        }
    }

    /// Replaces the live records, the kept records and the log by a received snapshot, in one synced batch.
    fn install(&mut self, at: (Index, Term), snapshot: &StagedSnapshot, batch: &mut WriteBatch) {
        snapshot.put(batch);
        batch.delete_range_cf(family(&self.disk.db, LOG), &[][..], &KEY_END[..]);
        batch.put_cf(family(&self.disk.db, META), COMPACTED, pair_bytes(at));
        self.compacted = at;
        self.last = at.0;
    }

    /// Cuts the log up to an applied entry. If entries are archived, this takes several batches, so that none is large.
    fn cut_log(&mut self, (index, term): (Index, Term)) {
        if !self.archive && !self.has_backlog() {
            let mut batch = WriteBatch::default();
            let end = (index + 1).to_be_bytes();
            batch.delete_range_cf(family(&self.disk.db, LOG), &0u64.to_be_bytes()[..], &end[..]);
            batch.put_cf(family(&self.disk.db, META), COMPACTED, pair_bytes((index, term)));
            self.commit(batch, &WriteOptions::default());
            self.compacted = (index, term);
            return;
        }
        while self.compacted.0 < index {
            self.archive_some(index);
        }
        assert_eq!(
            self.compacted,
            (index, term),
            "the log on disk is the one in memory"
        );
    }

    fn archive_some(&mut self, up_to: Index) {
        let (log, archive) = (family(&self.disk.db, LOG), family(&self.disk.db, ARCHIVE));
        let mut batch = WriteBatch::default();
        let mut cut = self.compacted;
        // Writes wait while this runs, on all servers at about the same time. So scan, instead of looking each entry up.
        let first = (cut.0 + 1).to_be_bytes();
        let mut entries = self
            .disk
            .db
            .iterator_cf(log, IteratorMode::From(&first, rocksdb::Direction::Forward));
        while cut.0 < up_to && batch.size_in_bytes() < ARCHIVE_BATCH_BYTES {
            let key = (cut.0 + 1).to_be_bytes();
            let bytes = match entries.next() {
                Some(Ok((found, bytes))) if *found == key => Bytes::from(bytes),
                other => panic!(
                    "data_dir {}: log entry {} cannot be read: {}",
                    self.disk.dir.display(),
                    cut.0 + 1,
                    other
                        .and_then(Result::err)
                        .map_or("it is missing".to_owned(), String::from)
                ),
            };
            let Ok((index, term, _)) = parse_log_entry(&bytes) else {
                panic!(
                    "data_dir {}: log entry {} is unreadable",
                    self.disk.dir.display(),
                    cut.0 + 1
                );
            };
            batch.put_cf(archive, key, &bytes);
            cut = (index, term);
        }
        drop(entries);
        let end = (cut.0 + 1).to_be_bytes();
        batch.delete_range_cf(log, &0u64.to_be_bytes()[..], &end[..]);
        batch.put_cf(family(&self.disk.db, META), COMPACTED, pair_bytes(cut));
        self.limit_backlog(cut.0, &mut batch);
        self.commit(batch, &WriteOptions::default());
        self.compacted = cut;
    }

    /// Makes everything written to the database so far durable.
    pub fn flush(&self) -> Result<(), StoreError> {
        self.disk
            .db
            .flush_wal(true)
            .map_err(|error| failed(&self.disk.dir, error))
    }
}

/// The column family of the database with this name.
pub(crate) fn family<'a>(db: &'a DB, name: &str) -> &'a rocksdb::ColumnFamily {
    db.cf_handle(name).expect("all families are opened together")
}

/// Reads which of the two sets of column families currently holds the live and kept records.
pub(crate) fn live(db: &DB, dir: &Path) -> Result<Generation, StoreError> {
    Generation::live(db).map_err(|why| StoreError::Corrupt {
        dir: dir.to_owned(),
        what: "the mark of its current generation",
        why,
    })
}

/// Loads the replicated state from its live records. Only one encoded record is in memory at a time. `bundles` gets the
/// bundles to store.
pub(crate) fn read_state(
    db: &DB,
    dir: &Path,
    generation: Generation,
    bundles: impl FnMut(Vec<Change>),
) -> Result<State, StoreError> {
    let [state, _] = handles(db, generation);
    let mut broken = None;
    let records = db.iterator_cf_opt(state, read_once(), IteratorMode::Start);
    let records = records.map_while(|item| item.map_err(|error| broken = Some(error)).ok());
    let loaded = State::load_and_bundle(records, bundles);
    if let Some(error) = broken {
        return Err(failed(dir, error));
    }
    loaded.map_err(|error| match error.why {
        NEWER => StoreError::Newer(dir.to_owned()),
        _ => StoreError::Corrupt {
            dir: dir.to_owned(),
            what: "the state",
            why: error.to_string(),
        },
    })
}

pub(crate) fn read_compacted(db: &DB, dir: &Path) -> Result<(Index, Term), StoreError> {
    let bytes = get(db, dir, META, COMPACTED)?.unwrap_or_default();
    let read = || {
        let (index, rest) = bytes.split_first_chunk()?;
        Some((
            u64::from_be_bytes(*index),
            u64::from_be_bytes(rest.try_into().ok()?),
        ))
    };
    let why = || format!("{} bytes where 16 should be", bytes.len());
    read().ok_or_else(|| StoreError::Corrupt {
        dir: dir.to_owned(),
        what: "where the log begins",
        why: why(),
    })
}

pub(crate) fn get(db: &DB, dir: &Path, name: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
    db.get_cf(family(db, name), key)
        .map_err(|error| failed(dir, error))
}

pub(crate) fn index_of(key: &[u8]) -> Option<Index> {
    key.try_into().ok().map(u64::from_be_bytes)
}

fn digest_key(index: Index) -> Vec<u8> {
    [DIGEST_PREFIX, &index.to_be_bytes()].concat()
}

fn pair_bytes((index, term): (Index, Term)) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&index.to_be_bytes());
    bytes[8..].copy_from_slice(&term.to_be_bytes());
    bytes
}

/// Options for records that are read only once, and so must not fill the block cache.
fn read_once() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    options
}

fn synced() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.set_sync(true);
    options
}

/// A batch with room for records of these lengths, and for a small one more. One that grows copies all its bytes.
fn batch_for(lengths: impl Iterator<Item = usize>) -> WriteBatch {
    const FRAME_BYTES: usize = 32;
    WriteBatch::with_capacity_bytes(
        lengths
            .chain([FRAME_BYTES])
            .map(|bytes| bytes + FRAME_BYTES)
            .sum(),
    )
}

#[cfg(test)]
mod aside_tests;
#[cfg(test)]
mod bundles_tests;
#[cfg(test)]
mod promised_tests;
#[cfg(test)]
mod tests;
