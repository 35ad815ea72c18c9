//! Stores results on disk until a leader has acknowledged them, so that they survive a crash of the process.
//!
//! The file `spool` is append-only. A record either holds a batch of new results, or lists results that were removed.
//! Its format is `kind (1 byte) · length of the body (4) · xxh3 of kind, length and body (8) · body`, with
//! little-endian integers. When most of a large file is obsolete, the live results are written to a new file that
//! replaces it. A process killed during a write leaves at worst a torn last record, which the next start cuts off.
//!
//! Nothing is synced to disk: a machine that loses power may lose results, and the cluster then repeats their photos.
//! The cluster's log is authoritative; the spool only saves work.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use rebound_proto::v1;
use thiserror::Error;
use tracing::{debug, warn};
use xxhash_rust::xxh3::xxh3_64;

use crate::data_dir::{self, SPOOL_FILE};
use crate::machine::limits::{MAX_BATCH_BYTES, MAX_CLUSTER_BYTES, MAX_RESULT_BYTES, RESULT_OVERHEAD_BYTES};
use crate::machine::{Attempt, Spooled, TaskKey, TaskRange, columns};

/// First bytes of the spool's file: name and version of its format.
const MAGIC: &[u8; 8] = b"RBSPOOL1";

const HEADER_BYTES: usize = 13;
const RANGE_BYTES: usize = 32;
const KIND_RESULTS: u8 = 1;
const KIND_REMOVED: u8 = 2;

/// Once the results in a record reach this size in bytes, further results go into a new record.
const RECORD_BYTES: usize = MAX_BATCH_BYTES;

/// Longest body of a record, in bytes. A longer list of removed results is split into several records.
pub const MAX_BODY_BYTES: usize =
    RECORD_BYTES + MAX_RESULT_BYTES + RESULT_OVERHEAD_BYTES + MAX_CLUSTER_BYTES + 2;

/// The spool's file is compacted only above this size, in bytes.
pub const COMPACT_ABOVE_BYTES: u64 = 4 * 1024 * 1024;

/// Why the spool cannot be used.
#[derive(Debug, Error)]
pub enum SpoolError {
    /// The spool's file cannot be read or written.
    #[error("the spool {path}: {error}")]
    Io {
        /// Path of the spool's file.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// The spool's file belongs to another program or to a later version of this one.
    #[error("the spool {path} has a format this version does not know")]
    Format {
        /// Path of the spool's file.
        path: PathBuf,
    },
}

/// The spool's file, open for appending.
pub struct Spool {
    path: PathBuf,
    file: File,
    /// End of the last whole record in the file, in bytes.
    end: u64,
    /// Results that are not written to the file yet.
    pending: Vec<Spooled>,
}

impl Spool {
    /// Opens the spool in `dir` and returns its results in the order of the file. Cuts off the file at the first torn
    /// or damaged record. Keeps a file aside that cannot be used at all, and begins a new one.
    pub fn open(dir: &Path) -> Result<(Spool, Vec<Spooled>), SpoolError> {
        let path = dir.join(SPOOL_FILE);
        match Spool::open_file(path.clone()) {
            Err(error) if path.exists() => {
                data_dir::keep_aside(&path, &error);
                Spool::open_file(path)
            }
            opened => opened,
        }
    }

    fn open_file(path: PathBuf) -> Result<(Spool, Vec<Spooled>), SpoolError> {
        let of = |error| SpoolError::Io {
            path: path.clone(),
            error,
        };
        let mut options = OpenOptions::new();
        options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600);
        let file = options.open(&path).map_err(of)?;
        let len = file.metadata().map_err(of)?.len();
        let mut spool = Spool {
            path: path.clone(),
            file,
            end: 0,
            pending: Vec::new(),
        };
        let results = spool.load(len)?;
        Ok((spool, results))
    }

    fn error(&self, error: io::Error) -> SpoolError {
        SpoolError::Io {
            path: self.path.clone(),
            error,
        }
    }

    fn load(&mut self, len: u64) -> Result<Vec<Spooled>, SpoolError> {
        let mut magic = [0; MAGIC.len()];
        let here = usize::try_from(len).unwrap_or(usize::MAX).min(magic.len());
        self.file
            .read_exact_at(&mut magic[..here], 0)
            .map_err(|error| self.error(error))?;
        if magic[..here] != MAGIC[..here] {
            return Err(SpoolError::Format {
                path: self.path.clone(),
            });
        }
        if here < MAGIC.len() {
            self.file
                .write_all_at(MAGIC, 0)
                .map_err(|error| self.error(error))?;
            self.end = MAGIC.len() as u64;
            return Ok(Vec::new());
        }
        self.end = MAGIC.len() as u64;
        let (mut results, mut order) = (BTreeMap::new(), 0u64);
        let file = self.file.try_clone().map_err(|error| self.error(error))?;
        let mut reader = BufReader::with_capacity(1 << 16, OffsetReader { file, at: self.end });
        while let Some((kind, body)) = next_record(&mut reader).map_err(|error| self.error(error))? {
            if !replay(kind, &body, &mut order, &mut results) {
                break;
            }
            self.end += (HEADER_BYTES + body.len()) as u64;
        }
        if self.end < len {
            let kept = data_dir::aside(&self.path);
            let copied = std::fs::copy(&self.path, &kept).is_ok();
            warn!(
                bytes = len - self.end,
                file = %self.path.display(),
                kept = copied.then(|| kept.display().to_string()),
                "the spool is cut off at a damaged or incomplete record; the photos of later results are done again"
            );
            self.file.set_len(self.end).map_err(|error| self.error(error))?;
        }
        let mut results: Vec<(u64, Spooled)> = results.into_values().collect();
        results.sort_by_key(|(order, _)| *order);
        Ok(results.into_iter().map(|(_, one)| one).collect())
    }

    /// Adds a result. [`Spool::flush`] writes it to disk.
    pub fn add(&mut self, spooled: Spooled) {
        self.pending.push(spooled);
    }

    /// True if all added results are written to disk.
    pub fn is_flushed(&self) -> bool {
        self.pending.is_empty()
    }

    /// Writes all added results at once. After an error the file is unchanged, and the next call tries again.
    pub fn flush(&mut self) -> Result<(), SpoolError> {
        if self.is_flushed() {
            return Ok(());
        }
        let records = records(&self.pending);
        self.append(&records)?;
        self.pending.clear();
        Ok(())
    }

    /// Removes the results of these tasks. After an error they may reappear at the next start. That is harmless: the
    /// agent reports them again, and the leader answers again.
    pub fn remove(&mut self, ranges: &[TaskRange]) -> Result<(), SpoolError> {
        let is_removed = |key: &TaskKey| {
            ranges
                .iter()
                .any(|range| (range.first_key()..=range.last_key()).contains(key))
        };
        self.pending.retain(|one| !is_removed(&one.attempt.task));
        self.flush()?;
        let mut records = Vec::new();
        for some in ranges.chunks(MAX_BODY_BYTES / RANGE_BYTES) {
            let body: Vec<u8> = some.iter().flat_map(range_bytes).collect();
            record(KIND_REMOVED, &body, &mut records);
        }
        self.append(&records)
    }

    /// Replaces the spool's file by one that holds only the results in `live`; `live_bytes` is their total size. Does
    /// so only if the file is larger than [`COMPACT_ABOVE_BYTES`] and those results fill at most half of it.
    pub fn compact<'a>(
        &mut self,
        live_bytes: usize,
        live: impl Iterator<Item = &'a Spooled>,
    ) -> Result<(), SpoolError> {
        if self.end <= COMPACT_ABOVE_BYTES || live_bytes as u64 > self.end / 2 {
            return Ok(());
        }
        let live: Vec<Spooled> = live.cloned().collect();
        let beside = self.path.with_extension("new");
        let (file, end) = rewrite(&beside, &live).map_err(|error| self.error(error))?;
        std::fs::rename(&beside, &self.path).map_err(|error| self.error(error))?;
        debug!(before = self.end, after = end, "the spool was written anew");
        (self.file, self.end) = (file, end);
        self.pending.clear();
        Ok(())
    }

    /// Appends records to the file. If that fails, removes the part that was written.
    fn append(&mut self, records: &[u8]) -> Result<(), SpoolError> {
        let written = self.file.write_all_at(records, self.end);
        if written.is_err()
            && let Err(error) = self.file.set_len(self.end)
        {
            warn!(%error, file = %self.path.display(), "an incomplete record cannot be removed from the spool");
        }
        written.map_err(|error| self.error(error))?;
        self.end += records.len() as u64;
        Ok(())
    }
}

fn rewrite(path: &Path, live: &[Spooled]) -> io::Result<(File, u64)> {
    let mut options = OpenOptions::new();
    let options = options.read(true).write(true).create(true).truncate(true);
    let file = options.mode(0o600).open(path)?;
    let mut bytes = MAGIC.to_vec();
    bytes.extend(records(live));
    file.write_all_at(&bytes, 0)?;
    Ok((file, bytes.len() as u64))
}

/// Applies one record of the spool's file to `results`; false if the record is invalid.
fn replay(kind: u8, body: &[u8], order: &mut u64, results: &mut BTreeMap<TaskKey, (u64, Spooled)>) -> bool {
    match kind {
        KIND_RESULTS => {
            let Some(spooled) = decode(body) else { return false };
            for one in spooled {
                *order += 1;
                results.insert(one.attempt.task, (*order, one));
            }
        }
        KIND_REMOVED if body.len().is_multiple_of(RANGE_BYTES) => {
            for range in body.as_chunks().0.iter().filter_map(range_of) {
                let here = results.range(range.first_key()..=range.last_key());
                let here: Vec<TaskKey> = here.map(|(task, _)| *task).collect();
                here.iter().for_each(|task| drop(results.remove(task)));
            }
        }
        _ => return false,
    }
    true
}

/// A file reader that keeps its own offset. It does not use the file position, which all users of the open file share.
struct OffsetReader {
    file: File,
    at: u64,
}

impl Read for OffsetReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buffer, self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

/// The next whole record of the spool's file; `None` at the end of the file, or if the record is torn or damaged.
fn next_record(from: &mut impl Read) -> io::Result<Option<(u8, Vec<u8>)>> {
    let mut header = [0; HEADER_BYTES];
    if !fill(from, &mut header)? {
        return Ok(None);
    }
    let [kind, l0, l1, l2, l3, sum @ ..] = header;
    let len = u32::from_le_bytes([l0, l1, l2, l3]) as usize;
    if len > MAX_BODY_BYTES {
        return Ok(None);
    }
    let mut body = vec![0; len];
    if !fill(from, &mut body)? || checksum(kind, &body) != u64::from_le_bytes(sum) {
        return Ok(None);
    }
    Ok(Some((kind, body)))
}

fn fill(from: &mut impl Read, buffer: &mut [u8]) -> io::Result<bool> {
    match from.read_exact(buffer) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        Err(error) => Err(error),
    }
}

fn checksum(kind: u8, body: &[u8]) -> u64 {
    let mut covered = Vec::with_capacity(5 + body.len());
    covered.push(kind);
    covered.extend_from_slice(&(body.len() as u32).to_le_bytes());
    covered.extend_from_slice(body);
    xxh3_64(&covered)
}

fn record(kind: u8, body: &[u8], into: &mut Vec<u8>) {
    into.push(kind);
    into.extend_from_slice(&(body.len() as u32).to_le_bytes());
    into.extend_from_slice(&checksum(kind, body).to_le_bytes());
    into.extend_from_slice(body);
}

/// Encodes results as records: each holds results of one cluster, up to a size limit.
fn records(spooled: &[Spooled]) -> Vec<u8> {
    let mut records = Vec::new();
    let mut rest = spooled;
    while let Some(first) = rest.first() {
        let mut bytes = 0;
        let fits = |one: &&Spooled| {
            let fits = bytes < RECORD_BYTES && one.cluster == first.cluster;
            bytes += one.attempt.output.len() + RESULT_OVERHEAD_BYTES;
            fits
        };
        let count = rest.iter().take_while(fits).count();
        let (some, others) = rest.split_at(count);
        record(KIND_RESULTS, &encode(&first.cluster, some), &mut records);
        rest = others;
    }
    records
}

fn encode(cluster: &str, spooled: &[Spooled]) -> Vec<u8> {
    let runs = columns::encode(spooled.iter().map(|one| &one.attempt).collect());
    let results = v1::Results {
        runs,
        ..v1::Results::default()
    };
    let mut body = (cluster.len() as u16).to_le_bytes().to_vec();
    body.extend_from_slice(cluster.as_bytes());
    results.encode_raw(&mut body);
    body
}

fn decode(body: &[u8]) -> Option<Vec<Spooled>> {
    let (len, rest) = body.split_first_chunk::<2>()?;
    let (cluster, results) = rest.split_at_checked(usize::from(u16::from_le_bytes(*len)))?;
    let cluster: Arc<str> = std::str::from_utf8(cluster).ok()?.into();
    let results = v1::Results::decode(Bytes::copy_from_slice(results)).ok()?;
    let mut spooled = Vec::new();
    for run in results.runs {
        let attempts: Vec<Attempt> = columns::decode(run)?;
        spooled.extend(attempts.into_iter().map(|attempt| Spooled {
            cluster: cluster.clone(),
            attempt,
        }));
    }
    Some(spooled)
}

fn range_bytes(range: &TaskRange) -> [u8; RANGE_BYTES] {
    let mut bytes = [0; RANGE_BYTES];
    let numbers = [range.job, range.fence, range.first, range.last];
    for (place, number) in bytes.as_chunks_mut().0.iter_mut().zip(numbers) {
        *place = number.to_le_bytes();
    }
    bytes
}

fn range_of(bytes: &[u8; RANGE_BYTES]) -> Option<TaskRange> {
    let mut numbers = bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes);
    let mut next = || numbers.next();
    let (job, fence, first, last) = (next()?, next()?, next()?, next()?);
    (first <= last).then_some(TaskRange {
        job,
        fence,
        first,
        last,
    })
}

#[cfg(test)]
#[path = "spool_tests.rs"]
mod tests;
