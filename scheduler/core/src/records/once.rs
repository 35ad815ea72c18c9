//! A table whose rows are only inserted and removed, never changed. Unlike `Table` it keeps no hash for each row, which
//! saves memory if the rows are small. Its records on disk and its digest are the same as those of a `Table`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::records::key::Key;
use crate::records::table::{Change, Corrupt, Digest, Settles, encode, key_bytes, read_row, record_hash};

/// A table whose rows are inserted and removed, but never changed.
pub struct OnceTable<K, V> {
    number: u8,
    rows: BTreeMap<K, V>,
    digest: Digest,
    dirty: BTreeSet<K>,
    /// Sum of the hashes of removed rows. The next [`Settles::settle`] subtracts it from `digest`.
    removed: Digest,
}

impl<K: Key, V: Serialize + DeserializeOwned> OnceTable<K, V> {
    /// An empty table. `number` is the first byte of its keys on disk and never changes.
    pub fn new(number: u8) -> Self {
        OnceTable {
            number,
            rows: BTreeMap::new(),
            digest: Digest::default(),
            dirty: BTreeSet::new(),
            removed: Digest::default(),
        }
    }

    /// The row with this key, if there is one.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.rows.get(key)
    }

    /// Inserts a row. There must be no row with this key yet.
    pub fn insert(&mut self, key: K, value: V) {
        self.dirty.insert(key.clone());
        let before = self.rows.insert(key, value);
        assert!(before.is_none(), "rows of table {} are not changed", self.number);
    }

    /// Removes the row with this key and returns it.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let value = self.rows.remove(key)?;
        // Subtract the row's hash only if the digest includes it. The digest does not include rows that were inserted
        // since the last call of `settle`; their keys are already in `dirty`.
        if self.dirty.insert(key.clone()) {
            self.removed
                .add(record_hash(&key_bytes(self.number, key), &encode(&value)));
        }
        Some(value)
    }

    /// All rows, in the order of their keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.rows.iter()
    }

    /// The rows of a range of keys, in order.
    pub fn range(&self, range: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.rows.range(range)
    }

    /// How many rows there are.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// The digest of all rows. It includes changes only after [`Settles::settle`].
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// Loads one record of this table from its form on disk. `key` is without the table's number.
    pub fn load(&mut self, key: &[u8], value: &[u8]) -> Result<(), Corrupt> {
        let (parsed, decoded): (K, V) = read_row(self.number, key, value)?;
        self.digest
            .add(record_hash(&key_bytes(self.number, &parsed), value));
        self.rows.insert(parsed, decoded);
        Ok(())
    }

    /// Passes every row to `each` in its form on disk, in order. Call [`Settles::settle`] before.
    pub fn dump(&self, mut each: impl FnMut(Vec<u8>, Vec<u8>)) {
        assert!(self.dirty.is_empty());
        for (key, value) in &self.rows {
            each(key_bytes(self.number, key), encode(value));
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

impl<K: Key, V: Serialize + DeserializeOwned> Settles for OnceTable<K, V> {
    fn settle(&mut self, changes: &mut Vec<Change>) {
        self.digest.sub(std::mem::take(&mut self.removed).0);
        for key in std::mem::take(&mut self.dirty) {
            let bytes = key_bytes(self.number, &key);
            let value = self.rows.get(&key).map(encode);
            if let Some(value) = &value {
                self.digest.add(record_hash(&bytes, value));
            }
            changes.push((bytes, value));
        }
    }

    fn pass_over(&mut self) {
        self.dirty.clear();
        self.removed = Digest::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::table::Table;
    use proptest::prelude::*;

    proptest! {
        /// Whatever is inserted and removed, digest, changes and dump are the same as those of a [`Table`].
        #[test]
        fn it_is_as_any_other_table(ops in prop::collection::vec((0u64..20, prop::option::of(0u32..5), any::<bool>()), 0..200)) {
            let (mut once, mut any): (OnceTable<u64, u32>, Table<u64, u32>) = (OnceTable::new(9), Table::new(9));
            for (key, value, settle) in ops {
                once.remove(&key);
                any.remove(&key);
                if let Some(value) = value {
                    once.insert(key, value);
                    any.insert(key, value);
                }
                if settle {
                    let (mut one, mut other) = (Vec::new(), Vec::new());
                    once.settle(&mut one);
                    any.settle(&mut other);
                    prop_assert_eq!(one, other);
                    once.check();
                }
                prop_assert_eq!(once.get(&key), any.get(&key));
            }
            once.settle(&mut Vec::new());
            any.settle(&mut Vec::new());
            prop_assert_eq!(once.digest(), any.digest());
            prop_assert_eq!(once.len(), any.len());
            let mut again: OnceTable<u64, u32> = OnceTable::new(9);
            once.dump(|key, value| again.load(&key[1..], &value).unwrap());
            prop_assert_eq!(again.digest(), once.digest());
        }
    }
}
