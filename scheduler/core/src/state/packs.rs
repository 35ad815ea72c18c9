//! Packs ended jobs in memory, and starts a server from stored copies of the packs. Start with [`State::pack`].
//!
//! Each job has four records, and reading millions of them takes many seconds. So a server also stores its
//! [packs](crate::records::packed), in the same atomic write as the records. They are only a cache: the records stay
//! complete, and snapshots and backups have nothing else. The *seal* is stored with the packs, and has the state's
//! digest. A state that was loaded from packs counts only if it has this digest.

use super::{State, number};
use crate::limits::PACKING;
use crate::records::key::Key as _;
use crate::records::packed::Packing;
use crate::records::table::{Change, Corrupt};

/// Format of stored packs and of their notes. A build that finds another one reads the records, and packs them anew.
pub const PACK_FORMAT: u8 = 1;

/// The seal's key among the stored packs. A pack has the key of its first record, and no table has the number 0.
const SEAL: &[u8] = &[0];
/// Above the keys of all records that are in memory.
const END: &[u8] = &[number::PAST_RECORDS];
/// While records are loaded, they are packed after each this many.
const PACK_EVERY: usize = 1_024;

/// Why a state was not loaded from stored packs. The records may still be whole.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PacksUnfit {
    #[error("there are no packs of this build's format")]
    Missing,
    /// As after a build that knows no packs has changed the records.
    #[error("the packs are of another state than the records")]
    Stale,
    #[error(transparent)]
    Corrupt(#[from] Corrupt),
}

impl State {
    /// Packs some of the ended jobs and idempotency keys. Returns the changes of the stored packs, which must reach
    /// the disk together with those of the records. Call [`State::take_changes`] first.
    pub fn pack(&mut self, packing: Packing) -> Vec<Change> {
        let mut stored = self.pack_tables(packing);
        stored.push((SEAL.to_vec(), Some(self.seal())));
        stored
    }

    fn pack_tables(&mut self, packing: Packing) -> Vec<Change> {
        let mut stored = Vec::new();
        // The other rows are much smaller than jobs.
        let small = Packing {
            rows: 2 * packing.rows,
            ..packing
        };
        self.keys.table.pack(small, |_, _| true, &mut stored);
        self.jobs.pack(packing, small, &mut stored);
        stored
    }

    fn seal(&self) -> Vec<u8> {
        let mut seal = Vec::new();
        (PACK_FORMAT, self.digest().0).put(&mut seal);
        seal
    }

    /// Frees what reads have decoded, in each table of which they have opened more than `max` packs.
    pub fn close_packs(&mut self, max: usize) {
        self.keys.table.close_packs(max);
        self.jobs.table.close_packs(max);
        self.jobs.pages.close_packs(max);
        self.jobs.appends.close_packs(max);
    }

    /// Like [`State::load`]. Also passes the changes of stored packs to `store`, in pieces, with the seal in the last
    /// one. No packs must be stored before.
    pub fn load_and_pack<R: AsRef<[u8]>>(
        records: impl Iterator<Item = (R, R)>,
        mut store: impl FnMut(Vec<Change>),
    ) -> Result<State, Corrupt> {
        let mut state = State::unloaded();
        let packing = Packing { after: 0, ..PACKING };
        for (count, (key, value)) in (1..).zip(records) {
            if key.as_ref().starts_with(END) {
                state.past.load(key.as_ref(), value.as_ref());
                continue;
            }
            state.load_record(key.as_ref(), value.as_ref())?;
            if count % PACK_EVERY == 0 {
                store(state.pack_tables(packing));
            }
        }
        if !state.past.is_whole() {
            let (table, why) = (
                number::PAST_RECORDS,
                "the past visits are not those that were written",
            );
            return Err(Corrupt {
                table,
                key: Vec::new(),
                why,
            });
        }
        store(state.pack(packing));
        Ok(state.loaded())
    }

    /// Builds the state from the stored packs, in the order of their keys, and from the records between them.
    /// `records(from, to)` yields those from one key up to another, exclusive, in order.
    pub fn load_packed<P: AsRef<[u8]>, R: AsRef<[u8]>, I: Iterator<Item = (R, R)>>(
        mut packs: impl Iterator<Item = (P, P)>,
        mut records: impl FnMut(&[u8], &[u8]) -> I,
    ) -> Result<State, PacksUnfit> {
        let is_seal =
            |(key, value): &(P, P)| key.as_ref() == SEAL && value.as_ref().first() == Some(&PACK_FORMAT);
        let (_, seal) = packs.next().filter(is_seal).ok_or(PacksUnfit::Missing)?;
        let mut load_between = |state: &mut State, from: &[u8], to: &[u8]| match from.cmp(to) {
            std::cmp::Ordering::Less => records(from, to)
                .try_for_each(|(key, value)| state.load_record(key.as_ref(), value.as_ref()))
                .map_err(PacksUnfit::Corrupt),
            std::cmp::Ordering::Equal => Ok(()),
            std::cmp::Ordering::Greater => Err(PacksUnfit::Stale),
        };
        let (mut state, mut from) = (State::unloaded(), Vec::new());
        for (key, pack) in packs {
            let (key, pack) = (key.as_ref(), pack.as_ref());
            load_between(&mut state, &from, key)?;
            from = match key.split_first() {
                Some((&number::KEYS, key)) => state.keys.table.load_pack(key, pack)?,
                Some((&number::JOBS, key)) => state.jobs.table.load_pack(key, pack)?,
                Some((&number::PAGES, key)) => state.jobs.pages.load_pack(key, pack)?,
                Some((&number::APPENDS, key)) => state.jobs.appends.load_pack(key, pack)?,
                _ => return Err(PacksUnfit::Stale),
            };
        }
        load_between(&mut state, &from, END)?;
        // Compare before the indexes are built: that relies on tables which fit each other.
        if state.seal() != seal.as_ref() {
            return Err(PacksUnfit::Stale);
        }
        Ok(state.loaded())
    }
}

#[cfg(test)]
mod tests;
