//! Remembers, in a file beside the database, how much of RocksDB's WAL was synced when this server last ran.
//!
//! In the WAL, a write that a crash cut off looks the same as a synced write that was damaged later: in both cases
//! RocksDB uses the writes before it, and starts. A server could thus forget a vote that it gave, and vote twice in a
//! term. Therefore this file holds the sequence number of the last synced write, updated after each sync. If the
//! database ends before that number, synced data was lost, and the server does not start. The file itself is never
//! synced: a power failure may leave an older number in it, which is harmless.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

use super::{StoreError, failed};

/// Name of the file that holds the number of the last synced write, in the data directory.
pub const FILE: &str = "PROMISED";

/// The open file with the sequence number of the last synced write.
pub(super) struct SyncMark {
    file: File,
}

impl SyncMark {
    /// Opens or creates the `PROMISED` file. `last` is the sequence number of the database's last write. Fails if the
    /// file has a higher number, because synced writes were then lost.
    pub fn check(dir: &Path, last: u64) -> Result<SyncMark, StoreError> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(dir.join(FILE));
        let mark = SyncMark {
            file: file.map_err(|error| failed(dir, error))?,
        };
        match mark.read() {
            Some(synced) if synced > last => Err(StoreError::Forgot {
                dir: dir.to_owned(),
                last,
                synced,
            }),
            _ => Ok(mark),
        }
    }

    /// The number stored in the file; `None` if the file is empty or damaged, for example after a power failure.
    fn read(&self) -> Option<u64> {
        let mut bytes = [0; 16];
        self.file.read_exact_at(&mut bytes, 0).ok()?;
        let (number, sum) = bytes.split_at(8);
        let sum = u64::from_be_bytes(sum.try_into().ok()?);
        (xxh3_64(number) == sum)
            .then(|| u64::from_be_bytes(number.try_into().expect("half of sixteen bytes")))
    }

    /// Stores in the file that the write with this number and all earlier ones are synced.
    pub fn record(&self, number: u64) -> std::io::Result<()> {
        let number = number.to_be_bytes();
        let sum = xxh3_64(&number).to_be_bytes();
        self.file.write_all_at(&[number, sum].concat(), 0)
    }
}
