//! One bundle of rows: compressed, opened, and in its stored form.

use std::ops::{Bound, Range, RangeBounds};
use std::sync::OnceLock;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::BundledRow;
use crate::records::key::Key;
use crate::records::table::{Digest, decode, encode};

/// All rows of a range of keys, compressed. The range begins with the first row's key.
pub(super) struct Bundle<K, V> {
    /// Where the range ends, exclusive: the key that followed the last row when the bundle was made. So the ranges of
    /// neighbouring bundles touch, and a server that starts need not look for records between them.
    pub(super) end: K,
    /// LZ4 of, for each row: its key, the length of its record in four bytes, and the record.
    compressed: Box<[u8]>,
    /// Set while reads use the bundle.
    pub(super) opened: OnceLock<Box<Opened<K, V>>>,
}

/// What a stored bundle says about its rows.
pub(super) struct Head<'a> {
    pub(super) rows: usize,
    /// Sum of the hashes of their records.
    pub(super) hash: u128,
    pub(super) notes: &'a [u8],
}

impl<K: Key + Copy, V: BundledRow<K>> Bundle<K, V> {
    /// Bundles rows, each with the hash of its record. Also returns the stored form: the end of the range, the number
    /// of rows, the sum of the hashes, the length of the notes, the notes, and the compressed rows.
    pub(super) fn new(rows: impl Iterator<Item = (K, V, u128)>, end: K) -> (Self, Vec<u8>) {
        let (mut plain, mut notes, mut count, mut sum) =
            (Vec::new(), Notes::default(), 0u32, Digest::default());
        for (key, value, hash) in rows {
            let record = encode(&value);
            (key, record.len() as u32).put(&mut plain);
            plain.extend_from_slice(&record);
            notes.push(&value.note(&key));
            count += 1;
            sum.add(hash);
        }
        let compressed = lz4_flex::block::compress_prepend_size(&plain);
        let mut stored = Vec::new();
        (end, (count, sum.0, notes.0.len() as u32)).put(&mut stored);
        stored.extend_from_slice(&notes.0);
        stored.extend_from_slice(&compressed);
        (Bundle::of(end, &compressed), stored)
    }

    /// Reads the stored form of a bundle; `None` if it is too short.
    pub(super) fn read(mut stored: &[u8]) -> Option<(Self, Head<'_>)> {
        let (end, (rows, hash, notes)) = <(K, (u32, u128, u32))>::parse(&mut stored)?;
        let (notes, compressed) = stored.split_at_checked(notes as usize)?;
        let rows = rows as usize;
        Some((Bundle::of(end, compressed), Head { rows, hash, notes }))
    }

    fn of(end: K, compressed: &[u8]) -> Self {
        Bundle {
            end,
            compressed: compressed.into(),
            opened: OnceLock::new(),
        }
    }

    /// Decompresses the rows, but decodes only their keys.
    pub(super) fn decompress(&self) -> Opened<K, V> {
        let plain =
            lz4_flex::block::decompress_size_prepended(&self.compressed).expect("a bundle is readable");
        let (mut rest, mut rows) = (plain.as_slice(), Vec::new());
        while !rest.is_empty() {
            let (key, len) = <(K, u32)>::parse(&mut rest).expect("a bundle has whole rows");
            let (at, len) = (plain.len() - rest.len(), len as usize);
            rows.push((key, at..at + len, OnceLock::new()));
            rest = &rest[len..];
        }
        Opened { plain, rows }
    }
}

/// A decompressed bundle.
pub(super) struct Opened<K, V> {
    plain: Vec<u8>,
    /// For each row its key, where its record lies in `plain`, and its value once it was read.
    rows: Vec<(K, Range<usize>, OnceLock<Box<V>>)>,
}

impl<K: Ord + Copy, V: DeserializeOwned> Opened<K, V> {
    /// The rows of a range of keys, in order.
    pub(super) fn range(&self, range: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let (from, to) = (range.start_bound(), range.end_bound());
        let (since, until) = ((from, Bound::Unbounded), (Bound::Unbounded, to));
        let rows = &self.rows[self.rows.partition_point(|(key, ..)| !since.contains(key))..];
        let rows = &rows[..rows.partition_point(|(key, ..)| until.contains(key))];
        rows.iter().map(|(key, at, value)| {
            let value = value.get_or_init(|| Box::new(decode_row(&self.plain[at.clone()])));
            (key, &**value)
        })
    }

    /// The keys of all rows, each with its record.
    pub(super) fn records(&self) -> impl Iterator<Item = (K, &[u8])> {
        self.rows
            .iter()
            .map(|(key, at, _)| (*key, &self.plain[at.clone()]))
    }
}

pub(super) fn decode_row<V: DeserializeOwned>(record: &[u8]) -> V {
    decode(record).expect("a bundled row is readable")
}

/// The [notes](BundledRow::Note) of rows, encoded one after the other.
#[derive(Default)]
pub struct Notes(Vec<u8>);

impl Notes {
    /// Adds a note.
    pub fn push(&mut self, note: &impl Serialize) {
        postcard::to_extend(note, &mut self.0).expect("a vector takes any note");
    }

    pub(super) fn append(&mut self, encoded: &[u8]) {
        self.0.extend_from_slice(encoded);
    }

    /// All notes, which must be of type `N`.
    pub fn read<N: DeserializeOwned>(&self) -> impl Iterator<Item = N> {
        let mut rest = self.0.as_slice();
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let (note, after) = postcard::take_from_bytes(rest).expect("a note is readable");
            rest = after;
            Some(note)
        })
    }
}
