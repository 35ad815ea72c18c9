//! A typed table of replicated state: an ordered map that records which rows changed, and keeps a digest of all rows.
//! So only rows that may have changed are written to disk and hashed again.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeBounds;

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_128;

use crate::records::added;
use crate::records::key::Key;

/// Version of the format of log entries, and of records on disk and in snapshots. A replica stops when it meets an
/// unknown format.
pub const RECORD_FORMAT: u8 = 6;

/// Initial capacity of an encoded record, in bytes: most records fit.
const RECORD_BYTES: usize = 128;

/// The digest of a set of records: the sum of their hashes modulo 2^128. So the order in which records change does not
/// matter.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Digest(pub u128);

impl Digest {
    /// Adds the hash of one record to the sum.
    pub fn add(&mut self, hash: u128) {
        self.0 = self.0.wrapping_add(hash);
    }

    /// Subtracts the hash of one record from the sum.
    pub fn sub(&mut self, hash: u128) {
        self.0 = self.0.wrapping_sub(hash);
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Hash of one record, as summed in a [`Digest`]. The key's length is hashed first, so that different records never
/// give the same input.
pub fn record_hash(key: &[u8], value: &[u8]) -> u128 {
    let mut bytes = Vec::with_capacity(8 + key.len() + value.len());
    bytes.extend_from_slice(&(key.len() as u64).to_be_bytes());
    bytes.extend_from_slice(key);
    bytes.extend_from_slice(value);
    xxh3_128(&bytes)
}

/// A record to write to disk, or to delete there: its key, which begins with the table's number, and its new value;
/// `None`: delete it.
pub type Change = (Vec<u8>, Option<Vec<u8>>);

/// A record, on disk or in a snapshot, that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {key:02x?} of table {table}: {why}")]
pub struct Corrupt {
    /// The table's number.
    pub table: u8,
    /// The record's key.
    pub key: Vec<u8>,
    /// What is wrong with the record.
    pub why: &'static str,
}

/// A row's key on disk: the table's number, then the key.
pub(super) fn key_bytes(table: u8, key: &impl Key) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(24);
    bytes.push(table);
    key.put(&mut bytes);
    bytes
}

/// Reads one row from its form on disk. `key` is without the table's number.
pub(super) fn read_row<K: Key, V: DeserializeOwned>(
    table: u8,
    key: &[u8],
    value: &[u8],
) -> Result<(K, V), Corrupt> {
    let corrupt = |why| Corrupt {
        table,
        key: key.to_vec(),
        why,
    };
    let mut rest = key;
    let parsed = K::parse(&mut rest)
        .filter(|_| rest.is_empty())
        .ok_or_else(|| corrupt("key of another shape"))?;
    Ok((parsed, decode(value).map_err(corrupt)?))
}

/// The operations that all tables share, whatever their rows are.
pub trait Settles {
    /// Updates the digest, and appends to `changes` all records that may have changed since the last call.
    fn settle(&mut self, changes: &mut Vec<Change>);

    /// Drops the changes without updating the digest. For simulations that neither write the changes nor need the
    /// digest.
    fn pass_over(&mut self);
}

/// The keys of the rows that may have changed. It is a list, because a set would allocate for each entry of the log.
#[derive(Clone)]
pub(super) struct Dirty<K>(Vec<K>);

impl<K: Clone + Ord> Dirty<K> {
    /// Room for this many keys is kept between calls.
    const KEPT: usize = 256;

    pub fn new() -> Self {
        Dirty(Vec::new())
    }

    pub fn add(&mut self, key: &K) {
        if self.0.last() != Some(key) {
            self.0.push(key.clone());
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each key once, in order.
    pub fn sorted(&mut self) -> &[K] {
        self.0.sort_unstable();
        self.0.dedup();
        &self.0
    }

    pub fn clear(&mut self) {
        self.0.clear();
        self.0.shrink_to(Self::KEPT);
    }
}

#[derive(Clone)]
struct Row<V> {
    value: V,
    /// Hash of the row when the digest was last updated; 0 if the row is not in the digest yet.
    hash: u128,
}

/// An ordered map of records, with a digest. The table's number marks its records on disk, so each table has its own
/// number.
#[derive(Clone)]
pub struct Table<K, V> {
    number: u8,
    rows: BTreeMap<K, Row<V>>,
    digest: Digest,
    dirty: Dirty<K>,
    /// Sum of the hashes of removed rows. The next [`Settles::settle`] subtracts it from `digest`.
    removed: Digest,
}

impl<K: Key, V: Serialize + DeserializeOwned> Table<K, V> {
    /// An empty table. `number` is the first byte of its keys on disk and never changes.
    pub fn new(number: u8) -> Self {
        Table {
            number,
            rows: BTreeMap::new(),
            digest: Digest::default(),
            dirty: Dirty::new(),
            removed: Digest::default(),
        }
    }

    /// The row with this key, if there is one.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.rows.get(key).map(|row| &row.value)
    }

    /// Mutable access to the row with this key. The row is marked as changed.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let row = self.rows.get_mut(key)?;
        self.dirty.add(key);
        Some(&mut row.value)
    }

    /// Inserts a row, or replaces the one with this key.
    pub fn insert(&mut self, key: K, value: V) {
        self.dirty.add(&key);
        match self.rows.get_mut(&key) {
            Some(row) => row.value = value,
            None => {
                self.rows.insert(key, Row { value, hash: 0 });
            }
        }
    }

    /// Removes the row with this key and returns it.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let row = self.rows.remove(key)?;
        self.removed.add(row.hash);
        self.dirty.add(key);
        Some(row.value)
    }

    /// All rows, in the order of their keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.rows.iter().map(|(key, row)| (key, &row.value))
    }

    /// The rows of a range of keys, in order.
    pub fn range(&self, range: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.rows.range(range).map(|(key, row)| (key, &row.value))
    }

    /// How many rows there are.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// True if there is no row.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The digest of all rows. It includes changes only after [`Settles::settle`].
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// Loads one record of this table from its form on disk. `key` is without the table's number.
    pub fn load(&mut self, key: &[u8], value: &[u8]) -> Result<(), Corrupt> {
        let (parsed, decoded): (K, V) = read_row(self.number, key, value)?;
        let bytes = key_bytes(self.number, &parsed);
        let hash = record_hash(&bytes, value);
        self.digest.add(hash);
        self.rows.insert(parsed, Row { value: decoded, hash });
        Ok(())
    }

    /// Passes every row to `each` in its form on disk, in order. Call [`Settles::settle`] before.
    pub fn dump(&self, mut each: impl FnMut(Vec<u8>, Vec<u8>)) {
        assert!(self.dirty.is_empty());
        for (key, row) in &self.rows {
            each(key_bytes(self.number, key), encode(&row.value));
        }
    }

    /// Computes the digest from all rows and asserts that it equals the stored one. Call [`Settles::settle`] before.
    pub fn check(&self) {
        assert!(self.dirty.is_empty());
        assert_eq!(self.removed, Digest::default());
        let mut digest = Digest::default();
        self.dump(|key, value| digest.add(record_hash(&key, &value)));
        assert_eq!(digest, self.digest, "digest of table {}", self.number);
    }
}

impl<K: Key, V: Serialize + DeserializeOwned> Settles for Table<K, V> {
    fn settle(&mut self, changes: &mut Vec<Change>) {
        self.digest.sub(std::mem::take(&mut self.removed).0);
        for key in self.dirty.sorted() {
            let bytes = key_bytes(self.number, key);
            let Some(row) = self.rows.get_mut(key) else {
                changes.push((bytes, None));
                continue;
            };
            let value = encode(&row.value);
            let hash = record_hash(&bytes, &value);
            self.digest.sub(row.hash);
            self.digest.add(hash);
            row.hash = hash;
            changes.push((bytes, Some(value)));
        }
        self.dirty.clear();
    }

    fn pass_over(&mut self) {
        self.dirty.clear();
        self.removed = Digest::default();
    }
}

/// Encodes a record: a byte for the format, the value's fields by position, then its [added fields](super::Added). The
/// encoding of a value is unique, so equal values have equal digests on every replica.
pub fn encode<V: Serialize>(value: &V) -> Vec<u8> {
    encode_versioned(value).0
}

/// Like [`encode`]. Also returns the oldest cluster version that knows all added fields in the record.
pub(crate) fn encode_versioned<V: Serialize>(value: &V) -> (Vec<u8>, u16) {
    let mut out = Vec::with_capacity(RECORD_BYTES);
    out.push(RECORD_FORMAT);
    added::write(value, out)
}

/// Decodes a record made by [`encode`].
pub fn decode<V: DeserializeOwned>(bytes: &[u8]) -> Result<V, &'static str> {
    match bytes.split_first() {
        Some((&RECORD_FORMAT, rest)) => added::read(rest),
        Some(_) => Err("unknown format"),
        None => Err("empty record"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// After any inserts and removals, the digest matches the remaining rows, and replaying the reported changes
        /// rebuilds the table.
        #[test]
        fn digest_is_of_what_is_there(ops in prop::collection::vec((0u64..20, prop::option::of(0u32..5), any::<bool>()), 0..200)) {
            let mut table: Table<u64, u32> = Table::new(9);
            let mut disk = BTreeMap::new();
            let mut changes = Vec::new();
            for (key, value, settle) in ops {
                match value {
                    Some(value) => table.insert(key, value),
                    None => { table.remove(&key); }
                }
                if settle {
                    table.settle(&mut changes);
                }
            }
            table.settle(&mut changes);
            table.check();
            for (key, value) in changes {
                match value {
                    Some(value) => { disk.insert(key, value); }
                    None => { disk.remove(&key); }
                }
            }
            let mut again: Table<u64, u32> = Table::new(9);
            for (key, value) in &disk {
                again.load(&key[1..], value).unwrap();
            }
            prop_assert_eq!(again.digest(), table.digest());
            prop_assert_eq!(again.len(), table.len());
        }
    }

    #[test]
    #[should_panic(expected = "digest of table 9")]
    fn a_digest_that_is_not_of_the_rows_is_found() {
        let mut table: Table<u64, u32> = Table::new(9);
        table.insert(1, 2);
        table.settle(&mut Vec::new());
        table.digest.add(1);
        table.check();
    }

    #[test]
    fn bad_records_are_named() {
        let mut table: Table<u64, u32> = Table::new(9);
        assert_eq!(
            table.load(&[1], &encode(&1u32)).unwrap_err().why,
            "key of another shape"
        );
        assert_eq!(table.load(&[0; 8], &[]).unwrap_err().why, "empty record");
        assert_eq!(table.load(&[0; 8], &[99, 1]).unwrap_err().why, "unknown format");
        assert_eq!(
            table.load(&[0; 8], &[RECORD_FORMAT, 1, 1]).unwrap_err().why,
            "bytes behind the record"
        );
    }
}
