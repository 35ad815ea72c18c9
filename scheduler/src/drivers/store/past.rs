//! Reads [past visits](rebound_core::state::past). Start with [`Reader::look_up`].

use std::ops::Range;

use rebound_core::state::past::{Found, Lookup, PastRecords};
use rocksdb::{ColumnFamily, IteratorMode, ReadOptions, Snapshot};

use super::generations::handles;
use super::photos::Reader;

struct View<'a> {
    reader: &'a Reader,
    moment: Snapshot<'a>,
    family: &'a ColumnFamily,
}

impl Reader {
    /// Runs a lookup on all that was written so far. A damaged record ends the process.
    pub fn look_up(&self, lookup: &Lookup) -> Found {
        self.intact(self.consistent(|| {
            let [family, _] = handles(&self.disk.db, self.disk.live());
            lookup.run(&View {
                reader: self,
                moment: self.disk.db.snapshot(),
                family,
            })
        }))
    }
}

impl PastRecords for View<'_> {
    fn value(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.reader.intact(self.moment.get_cf(self.family, key))
    }

    fn scan(&self, keys: Range<&[u8]>, backwards: bool, limit: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut options = ReadOptions::default();
        options.set_iterate_range(keys);
        let mode = if backwards {
            IteratorMode::End
        } else {
            IteratorMode::Start
        };
        let found = self
            .moment
            .iterator_cf_opt(self.family, options, mode)
            .take(limit);
        found
            .map(|item| self.reader.intact(item))
            .map(|(key, value)| (key.into(), value.into()))
            .collect()
    }
}
