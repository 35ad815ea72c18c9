//! Repairs RocksDB's write-ahead log (WAL) before RocksDB reads it.
//!
//! RocksDB 11.8 reads the same record forever if the record's type is damaged and looks like one that only recycled
//! logs use; a single flipped bit is enough (`log_reader.cc`, `ReadPhysicalRecord`: it does not skip the bad record).
//! Logs are never recycled here, so such a type is always damage. [`make_readable`] replaces it by the type of a
//! complete record. The record's checksum includes the type. So if this was a complete record and has no other damage,
//! RocksDB now reads it correctly. Else it stops reading the log there, as with any other damage.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// Size of a block of the WAL in bytes; no record crosses the end of a block (`log_format.h`).
const BLOCK: usize = 32 * 1024;
/// Size of a WAL record's header in bytes: checksum, length, type.
const HEADER: usize = 7;
/// The type of a complete WAL record.
const WHOLE: u8 = 1;

/// True if RocksDB uses this record type only in recycled WAL files (old files that it overwrites).
fn is_recycled(kind: u8) -> bool {
    matches!(kind, 5..=8 | 11 | 131)
}

/// Repairs damaged record types in all WAL files of a data directory. Returns the number of repaired records.
pub(super) fn make_readable(dir: &Path) -> io::Result<usize> {
    let mut found = 0;
    for file in std::fs::read_dir(dir)? {
        let path = file?.path();
        if path.extension().is_some_and(|end| end == "log") {
            found += in_file(&path)?;
        }
    }
    Ok(found)
}

fn in_file(path: &Path) -> io::Result<usize> {
    let mut file = File::open(path)?;
    let (mut block, mut begin, mut places) = (Vec::with_capacity(BLOCK), 0, Vec::new());
    loop {
        block.clear();
        file.by_ref().take(BLOCK as u64).read_to_end(&mut block)?;
        if block.is_empty() {
            break;
        }
        places.extend(in_block(&block).map(|place| begin + place as u64));
        begin += block.len() as u64;
    }
    if !places.is_empty() {
        let file = OpenOptions::new().write(true).open(path)?;
        for place in &places {
            file.write_all_at(&[WHOLE], *place)?;
        }
        file.sync_data()?;
    }
    Ok(places.len())
}

/// Returns the positions of damaged record types in a block: the types that only recycled logs use.
fn in_block(block: &[u8]) -> impl Iterator<Item = usize> {
    let mut at = 0;
    let headers = std::iter::from_fn(move || {
        let header = block.get(at..at + HEADER)?;
        let (length, kind) = (u16::from_le_bytes([header[4], header[5]]), header[6]);
        let place = at + HEADER - 1;
        at += HEADER + usize::from(length);
        // The rest of the block was never written, so it has no further records.
        (kind != 0 || length != 0).then_some((kind, place))
    });
    headers
        .filter(|(kind, _)| is_recycled(*kind))
        .map(|(_, place)| place)
}
