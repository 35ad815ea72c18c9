//! A table for millions of rows that are seldom read, such as ended jobs. Start with [`PackedTable`].
//!
//! Rows that have not changed for a while are compressed, in *packs* of neighbouring rows. Other rows are *loose*.
//! A read opens a pack and decodes the rows that it needs; a change makes all rows of the pack loose again.
//!
//! Which rows are packed is each server's own affair. Answers, records on disk and the digest are the same as those of
//! a [`Table`](super::table::Table).

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};
use std::sync::{Mutex, PoisonError};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::records::key::Key;
use crate::records::table::{
    Change, Corrupt, Digest, Dirty, Settles, encode, key_bytes, read_row, record_hash,
};

mod pack;
#[cfg(test)]
mod tests;

pub use pack::Notes;
use pack::{Opened, Pack};

/// How many rows and packs [`PackedTable::pack`] looks at for each row that was changed or loaded.
const LOOKS_PER_CHANGE: usize = 4;

/// A row of a [`PackedTable`] with keys of type `K`.
pub trait Packable<K>: Serialize + DeserializeOwned {
    /// What the indexes need to know of a row. A stored pack has its rows' notes, so that a server can start without
    /// opening it. If this type changes, raise [`PACK_FORMAT`](crate::state::PACK_FORMAT).
    type Note: Serialize + DeserializeOwned;

    /// The row's note.
    fn note(&self, key: &K) -> Self::Note;
}

/// When rows are packed, and how many together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packing {
    /// A pack has this many rows, or up to twice as many. Leftovers between packs make smaller ones. At least 1.
    pub rows: usize,
    /// A row stays loose until its table has had this many further changes.
    pub after: u64,
}

struct Loose<V> {
    value: V,
    /// Hash of the row when the digest was last updated; 0 if the row is not in the digest yet.
    hash: u128,
    /// The table's number of changes when the row last changed or became loose.
    changed: u64,
}

enum Slot<K, V> {
    Loose(Box<Loose<V>>),
    /// All rows from the slot's key up to [`Pack::end`]. No other slot lies in this range.
    Pack(Box<Pack<K, V>>),
}

/// An ordered map of records with a digest, which keeps old rows compressed.
pub struct PackedTable<K, V> {
    number: u8,
    slots: BTreeMap<K, Slot<K, V>>,
    len: usize,
    digest: Digest,
    dirty: Dirty<K>,
    /// Sum of the hashes of removed rows. The next [`Settles::settle`] subtracts it from `digest`.
    removed: Digest,
    /// How many changes were settled since the table was made or loaded.
    changes: u64,
    /// How many slots the next [`PackedTable::pack`] may look at.
    looks: usize,
    /// Where it goes on.
    cursor: Bound<K>,
    /// The packs that became loose since then. Their stored copies must go.
    loosened: Vec<K>,
    /// The packs that reads have opened.
    opened: Mutex<Vec<K>>,
    /// The notes of all loaded rows, until [`PackedTable::take_notes`].
    notes: Notes,
}

impl<K: Key + Copy, V: Packable<K>> PackedTable<K, V> {
    /// An empty table. `number` is the first byte of its keys on disk and never changes.
    pub fn new(number: u8) -> Self {
        PackedTable {
            number,
            slots: BTreeMap::new(),
            len: 0,
            digest: Digest::default(),
            dirty: Dirty::new(),
            removed: Digest::default(),
            changes: 0,
            looks: 0,
            cursor: Bound::Unbounded,
            loosened: Vec::new(),
            opened: Mutex::default(),
            notes: Notes::default(),
        }
    }

    /// The row with this key, if there is one.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.get_loose(key).or_else(|| {
            let (first, pack) = self.pack_at(*key)?;
            let mut row = self
                .open(first, pack)
                .range((Bound::Included(*key), Bound::Included(*key)));
            row.next().map(|(_, value)| value)
        })
    }

    /// The row with this key, unless it is packed.
    pub fn get_loose(&self, key: &K) -> Option<&V> {
        match self.slots.get(key)? {
            Slot::Loose(row) => Some(&row.value),
            Slot::Pack(_) => None,
        }
    }

    /// Mutable access to the row with this key. The row is marked as changed.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.loosen(*key);
        let row = loose_mut(self.slots.get_mut(key)?);
        self.dirty.add(key);
        Some(&mut row.value)
    }

    /// Inserts a row, or replaces the one with this key.
    pub fn insert(&mut self, key: K, value: V) {
        self.loosen(key);
        self.dirty.add(&key);
        match self.slots.get_mut(&key) {
            Some(slot) => loose_mut(slot).value = value,
            None => {
                self.put_loose(key, value, 0);
                self.len += 1;
            }
        }
    }

    /// Removes the row with this key and returns it.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.loosen(*key);
        let Slot::Loose(row) = self.slots.remove(key)? else {
            unreachable!("the row was just made loose")
        };
        self.len -= 1;
        self.removed.add(row.hash);
        self.dirty.add(key);
        Some(row.value)
    }

    /// The rows of a range of keys, in order. Only the rows that the caller takes are decoded.
    pub fn range(&self, range: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let bounds = (range.start_bound().cloned(), range.end_bound().cloned());
        let pack = match bounds.0 {
            Bound::Included(key) | Bound::Excluded(key) => self.pack_at(key),
            Bound::Unbounded => None,
        };
        let from = pack.map_or(bounds.0, |(first, _)| Bound::Included(first));
        self.slots.range((from, bounds.1)).flat_map(move |(key, slot)| {
            let (loose, packed) = match slot {
                Slot::Loose(row) => (Some((key, &row.value)), None),
                Slot::Pack(pack) => (None, Some(self.open(*key, pack).range(bounds))),
            };
            loose.into_iter().chain(packed.into_iter().flatten())
        })
    }

    /// All rows, in the order of their keys. This opens all packs, so it is for checks: see [`PackedTable::scan`].
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.range(..)
    }

    /// Passes all rows to `each`, in order. It needs memory for only one pack at a time.
    pub fn scan(&self, mut each: impl FnMut(&K, &V)) {
        for (key, slot) in &self.slots {
            match slot {
                Slot::Loose(row) => each(key, &row.value),
                Slot::Pack(pack) => pack.unpack().range(..).for_each(|(key, value)| each(key, value)),
            }
        }
    }

    /// The rows that are not packed, in order.
    pub fn loose(&self) -> impl Iterator<Item = (&K, &V)> {
        self.slots.iter().filter_map(|(key, slot)| match slot {
            Slot::Loose(row) => Some((key, &row.value)),
            Slot::Pack(_) => None,
        })
    }

    /// How many rows there are.
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if there is no row.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The digest of all rows. It includes changes only after [`Settles::settle`].
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// The pack in whose range a key lies, and the pack's first key.
    fn pack_at(&self, key: K) -> Option<(K, &Pack<K, V>)> {
        match self.slots.range(..=key).next_back()? {
            (first, Slot::Pack(pack)) if key < pack.end => Some((*first, pack)),
            _ => None,
        }
    }

    fn open<'a>(&self, first: K, pack: &'a Pack<K, V>) -> &'a Opened<K, V> {
        pack.opened.get_or_init(|| {
            let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
            opened.push(first);
            Box::new(pack.unpack())
        })
    }

    /// How many packs reads have opened.
    #[cfg(test)]
    pub(crate) fn open_packs(&self) -> usize {
        self.opened.lock().unwrap().len()
    }

    /// Frees what reads have decoded, if they have opened more than `max` packs.
    pub fn close_packs(&mut self, max: usize) {
        let opened = self.opened.get_mut().unwrap_or_else(PoisonError::into_inner);
        if opened.len() <= max {
            return;
        }
        for first in opened.drain(..) {
            if let Some(Slot::Pack(pack)) = self.slots.get_mut(&first) {
                pack.opened.take();
            }
        }
    }

    /// If a key lies in the range of a pack, replaces the pack by loose rows.
    fn loosen(&mut self, key: K) {
        // Finding a key is quicker than finding its range.
        if self.get_loose(&key).is_some() {
            return;
        }
        let Some((first, pack)) = self.pack_at(key) else {
            return;
        };
        let opened = pack.unpack();
        for (key, bytes) in opened.records() {
            let hash = record_hash(&key_bytes(self.number, &key), bytes);
            self.put_loose(key, pack::decode_row(bytes), hash);
        }
        self.loosened.push(first);
    }

    fn put_loose(&mut self, key: K, value: V, hash: u128) {
        let changed = self.changes;
        let row = Box::new(Loose { value, hash, changed });
        self.slots.insert(key, Slot::Loose(row));
    }

    /// Packs old rows for which `may_pack` is true. Each call goes on through the table where the last one ended, and
    /// does work in proportion to the changes since then. Appends to `stored` what changes among the stored packs.
    /// Call [`Settles::settle`] before.
    pub fn pack(&mut self, packing: Packing, may_pack: impl Fn(&K, &V) -> bool, stored: &mut Vec<Change>) {
        assert!(self.dirty.is_empty());
        let gone = self.loosened.drain(..);
        stored.extend(gone.map(|first| (key_bytes(self.number, &first), None)));
        // With fewer looks, a call might not get beyond the rows of one pack.
        if self.looks <= 2 * packing.rows {
            return;
        }
        let is_ripe = |key: &K, row: &Loose<V>| {
            self.changes - row.changed >= packing.after && may_pack(key, &row.value)
        };
        let mut slots = self.slots.range((self.cursor, Bound::Unbounded));
        let (mut run, mut packs) = (Vec::new(), Vec::new());
        for (&key, slot) in slots.by_ref().take(self.looks) {
            match slot {
                Slot::Loose(row) if is_ripe(&key, row) => {
                    if run.len() == 2 * packing.rows {
                        let rest = run.split_off(packing.rows);
                        packs.push((run, rest[0]));
                        run = rest;
                    }
                    run.push(key);
                }
                // A short run waits for the row behind it.
                Slot::Loose(_) if run.len() < packing.rows => run.clear(),
                _ if run.is_empty() => {}
                _ => packs.push((std::mem::take(&mut run), key)),
            }
        }
        self.cursor = match slots.next() {
            Some((next, _)) => Bound::Included(*run.first().unwrap_or(next)),
            None => Bound::Unbounded,
        };
        self.looks = 0;
        for (keys, end) in packs {
            let rows = keys.iter().map(|key| match self.slots.remove(key) {
                Some(Slot::Loose(row)) => (*key, row.value, row.hash),
                _ => unreachable!("the row was just seen"),
            });
            let (pack, bytes) = Pack::new(rows, end);
            self.slots.insert(keys[0], Slot::Pack(Box::new(pack)));
            stored.push((key_bytes(self.number, &keys[0]), Some(bytes)));
        }
    }

    /// Loads one record of this table from its form on disk. `key` is without the table's number.
    pub fn load(&mut self, key: &[u8], value: &[u8]) -> Result<(), Corrupt> {
        let (key, decoded): (K, V) = read_row(self.number, key, value)?;
        let hash = record_hash(&key_bytes(self.number, &key), value);
        self.digest.add(hash);
        self.notes.push(&decoded.note(&key));
        self.loosen(key);
        self.put_loose(key, decoded, hash);
        self.len += 1;
        self.looks += LOOKS_PER_CHANGE;
        Ok(())
    }

    /// Loads a stored pack in place of its records. `key` is without the table's number, and must be above all keys
    /// that were loaded before. Returns the key on disk at which the pack's range ends.
    pub fn load_pack(&mut self, key: &[u8], value: &[u8]) -> Result<Vec<u8>, Corrupt> {
        let first = K::parse(&mut &*key);
        let read = first
            .zip(Pack::read(value))
            .filter(|(first, (pack, _))| *first < pack.end);
        let Some((first, (pack, head))) = read else {
            return Err(Corrupt {
                table: self.number,
                key: key.to_vec(),
                why: "unreadable pack",
            });
        };
        self.digest.add(head.hash);
        self.len += head.rows;
        self.notes.append(head.notes);
        let end = key_bytes(self.number, &pack.end);
        self.slots.insert(first, Slot::Pack(Box::new(pack)));
        Ok(end)
    }

    /// The notes of all rows that were loaded, from which to build indexes.
    pub fn take_notes(&mut self) -> Notes {
        std::mem::take(&mut self.notes)
    }

    /// Passes every row to `each` in its form on disk, in order. Call [`Settles::settle`] before.
    pub fn dump(&self, mut each: impl FnMut(Vec<u8>, Vec<u8>)) {
        assert!(self.dirty.is_empty());
        for (key, value) in self.iter() {
            each(key_bytes(self.number, key), encode(value));
        }
    }

    /// Asserts that digest and length follow from the rows, and that no slot lies in the range of a pack. Call
    /// [`Settles::settle`] before.
    pub fn check(&self) {
        assert_eq!(self.removed, Digest::default());
        let (mut digest, mut len) = (Digest::default(), 0);
        self.dump(|key, value| {
            digest.add(record_hash(&key, &value));
            len += 1;
        });
        assert_eq!(digest, self.digest, "digest of table {}", self.number);
        assert_eq!(len, self.len, "rows of table {}", self.number);
        for (slot, next) in self.slots.values().zip(self.slots.keys().skip(1)) {
            let overlaps = matches!(slot, Slot::Pack(pack) if *next < pack.end);
            assert!(!overlaps, "a row of table {} is in a pack's range", self.number);
        }
    }
}

fn loose_mut<K, V>(slot: &mut Slot<K, V>) -> &mut Loose<V> {
    match slot {
        Slot::Loose(row) => row,
        Slot::Pack(_) => unreachable!("a row that changes is loose"),
    }
}

impl<K: Key + Copy, V: Packable<K>> Settles for PackedTable<K, V> {
    fn settle(&mut self, changes: &mut Vec<Change>) {
        self.digest.sub(std::mem::take(&mut self.removed).0);
        for key in self.dirty.sorted() {
            self.changes += 1;
            self.looks = self.looks.saturating_add(LOOKS_PER_CHANGE);
            let bytes = key_bytes(self.number, key);
            let Some(row) = self.slots.get_mut(key).map(loose_mut) else {
                changes.push((bytes, None));
                continue;
            };
            let value = encode(&row.value);
            let hash = record_hash(&bytes, &value);
            self.digest.sub(row.hash);
            self.digest.add(hash);
            (row.hash, row.changed) = (hash, self.changes);
            changes.push((bytes, Some(value)));
        }
        self.dirty.clear();
    }

    fn pass_over(&mut self) {
        self.dirty.clear();
        self.removed = Digest::default();
    }
}
