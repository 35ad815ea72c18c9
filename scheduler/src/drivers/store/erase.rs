//! Takes the names of forgotten people out of the database's files. Start with [`Disk::erase`].
//!
//! RocksDB keeps a deleted or replaced record in its files until it merges them, which may take months.

use rebound_core::state::Access;
use rebound_core::types::Index;
use rocksdb::{BottommostLevelCompaction, CompactOptions};

use super::{
    ARCHIVE, Disk, LOG, META, STATE, STATE_B, StoreError, failed, family, get, index_of, read_compacted,
    synced,
};

/// The key in [`META`] of the number of forgotten people whom the files no longer name.
const ERASED: &[u8] = b"erased";

impl Disk {
    /// How many people were forgotten at the last [`Disk::erase`].
    pub fn erased(&self) -> Result<u64, StoreError> {
        let stored = get(&self.db, &self.dir, META, ERASED)?;
        Ok(stored.as_deref().and_then(index_of).unwrap_or(0))
    }

    /// Rewrites the files that had the log up to `index`, or earlier records of users. Then notes `forgotten` as done.
    /// With `keeps_archive`, archived entries stay. Blocks.
    ///
    /// Returns false if it is too early: the log is not cut yet, or a snapshot or a backup still reads old records.
    pub fn erase(&self, index: Index, forgotten: u64, keeps_archive: bool) -> Result<bool, StoreError> {
        let (db, failed) = (&self.db, |error| failed(&self.dir, error));
        let is_read = db.property_int_value("rocksdb.num-snapshots").map_err(failed)? > Some(0);
        if read_compacted(db, &self.dir)?.0 < index || is_read {
            return Ok(false);
        }
        let entries = (vec![0], (index + 1).to_be_bytes().to_vec());
        let users = (vec![Access::TABLE], vec![Access::TABLE + 1]);
        if !keeps_archive {
            db.delete_range_cf(family(db, ARCHIVE), &entries.0, &entries.1)
                .map_err(failed)?;
        }
        // The write-ahead log goes once all families are flushed.
        let all = super::FAMILIES.map(|name| family(db, name));
        db.flush_cfs_opt(&all, &Default::default()).map_err(failed)?;
        let mut options = CompactOptions::default();
        // Otherwise a file may only be moved to another level.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        for (name, (from, to)) in [
            (LOG, &entries),
            (ARCHIVE, &entries),
            (STATE, &users),
            (STATE_B, &users),
        ] {
            db.compact_range_cf_opt(family(db, name), Some(from), Some(to), &options);
        }
        db.put_cf_opt(family(db, META), ERASED, forgotten.to_be_bytes(), &synced())
            .map_err(failed)?;
        Ok(true)
    }
}
