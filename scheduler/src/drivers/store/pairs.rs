//! The key-value pairs of a snapshot: the sender cuts them into chunks with checksums, and the receiver verifies the
//! chunks.

use bytes::Bytes;
use rebound_proto::v1::{SnapshotChunk, SnapshotPair};
use rocksdb::{IteratorMode, ReadOptions};
use xxhash_rust::xxh3::Xxh3;

use super::Disk;
use super::generations::handles;

/// Format of a snapshot's chunks. This build accepts no other.
pub const CHUNK_FORMAT: u32 = 1;
/// Total size of keys and values at which a chunk is complete, in bytes; the last record may exceed it.
pub const CHUNK_BYTES: usize = 1024 * 1024;

/// How far RocksDB reads ahead while a snapshot is read, in bytes.
const READ_AHEAD_BYTES: usize = 2 * CHUNK_BYTES;

/// Marks a pair as a live record, which servers hold in memory.
pub(super) const STATE_FAMILY: u32 = 0;
/// Marks a pair as a kept record, which is only on disk.
pub const KEPT_FAMILY: u32 = 1;

/// Verifies arriving chunks: format, order, checksum and column families.
#[derive(Clone, Copy, Debug, Default)]
pub struct ChunkVerifier {
    next: u64,
    whole: bool,
}

impl ChunkVerifier {
    /// Verifies the snapshot's next chunk.
    pub fn next(&mut self, chunk: &SnapshotChunk) -> Result<(), String> {
        if chunk.format != CHUNK_FORMAT {
            return Err(format!("chunk format {} is not {CHUNK_FORMAT}", chunk.format));
        }
        if self.whole || chunk.number != self.next {
            return Err(format!("chunk {} came where {} should", chunk.number, self.next));
        }
        if checksum(&chunk.pairs) != chunk.checksum {
            return Err(format!("chunk {} has another checksum", chunk.number));
        }
        let strange = chunk.pairs.iter().find(|pair| pair.family > KEPT_FAMILY);
        if let Some(pair) = strange {
            return Err(format!("unknown family {}", pair.family));
        }
        self.next += 1;
        self.whole = chunk.last;
        Ok(())
    }

    /// True once the snapshot's last chunk has arrived.
    pub fn is_whole(&self) -> bool {
        self.whole
    }
}

/// Reads a consistent view of `disk` and cuts it into chunks, with one in memory at a time. Calls `pinned` once the
/// view is fixed: later writes are not in it. `each` receives the chunks, and returns false to stop. Returns whether
/// all chunks were accepted.
pub fn chunks(
    disk: &Disk,
    pinned: impl FnOnce(),
    mut each: impl FnMut(SnapshotChunk) -> bool,
) -> Result<bool, rocksdb::Error> {
    let view = disk.db.snapshot();
    // Open both iterators now: if a received snapshot replaces these records meanwhile, only open iterators still see
    // them.
    let records = handles(&disk.db, disk.live()).map(|family| {
        let mut options = ReadOptions::default();
        // Every record is read only once, so do not evict useful blocks from the cache.
        options.fill_cache(false);
        options.set_readahead_size(READ_AHEAD_BYTES);
        view.iterator_cf_opt(family, options, IteratorMode::Start)
    });
    pinned();
    let mut chunker = Chunker::default();
    for (family, records) in [STATE_FAMILY, KEPT_FAMILY].into_iter().zip(records) {
        for item in records {
            let (key, value) = item?;
            let full = chunker.put(SnapshotPair {
                family,
                key: Bytes::from(key),
                value: Bytes::from(value),
            });
            if full.is_some_and(|chunk| !each(chunk)) {
                return Ok(false);
            }
        }
    }
    Ok(each(chunker.end()))
}

/// Collects a snapshot's pairs into chunks.
#[derive(Default)]
pub struct Chunker {
    number: u64,
    pairs: Vec<SnapshotPair>,
    bytes: usize,
}

impl Chunker {
    /// Adds a pair to the current chunk; returns the chunk if that completed it.
    pub fn put(&mut self, pair: SnapshotPair) -> Option<SnapshotChunk> {
        self.bytes += pair.key.len() + pair.value.len();
        self.pairs.push(pair);
        (self.bytes >= CHUNK_BYTES).then(|| self.cut(false))
    }

    /// Returns the snapshot's last chunk.
    pub fn end(mut self) -> SnapshotChunk {
        self.cut(true)
    }

    fn cut(&mut self, last: bool) -> SnapshotChunk {
        self.bytes = 0;
        self.number += 1;
        chunk(self.number - 1, std::mem::take(&mut self.pairs), last)
    }
}

fn chunk(number: u64, pairs: Vec<SnapshotPair>, last: bool) -> SnapshotChunk {
    SnapshotChunk {
        format: CHUNK_FORMAT,
        number,
        checksum: checksum(&pairs),
        pairs,
        last,
    }
}

fn checksum(pairs: &[SnapshotPair]) -> u64 {
    let mut hash = Xxh3::new();
    for pair in pairs {
        hash.update(&pair.family.to_be_bytes());
        for part in [&pair.key, &pair.value] {
            hash.update(&(part.len() as u64).to_be_bytes());
            hash.update(part);
        }
    }
    hash.digest()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(family: u32, key: &'static [u8]) -> SnapshotPair {
        SnapshotPair {
            family,
            key: Bytes::from_static(key),
            value: Bytes::from_static(b"value"),
        }
    }

    #[test]
    fn chunks_are_taken_in_order_and_whole() {
        let mut order = ChunkVerifier::default();
        order.next(&chunk(0, vec![pair(0, b"a")], false)).unwrap();
        let early = order.next(&chunk(2, vec![], false)).unwrap_err();
        assert!(early.contains("chunk 2 came where 1 should"), "{early}");
        assert!(!order.is_whole());
        order.next(&chunk(1, vec![pair(1, b"b")], true)).unwrap();
        assert!(order.is_whole());
        let late = order.next(&chunk(2, vec![], true));
        assert!(late.is_err(), "nothing comes after the last");
    }

    #[test]
    fn a_changed_byte_and_a_strange_family_or_format_are_refused() {
        let refused = |chunk: SnapshotChunk| ChunkVerifier::default().next(&chunk).unwrap_err();
        let mut bad = chunk(0, vec![pair(0, b"a")], true);
        bad.pairs[0].value = Bytes::from_static(b"valuf");
        assert!(refused(bad).contains("checksum"));
        assert!(refused(chunk(0, vec![pair(2, b"a")], true)).contains("family 2"));
        let other = SnapshotChunk {
            format: 9,
            ..chunk(0, vec![], true)
        };
        assert!(refused(other).contains("format 9"));
    }
}
