//! Keeps the samples of the live map in files. Start with [`Samples`].
//!
//! A log is a sequence of files `NAME-TIME.v1`, named after their first sample. Each record has its length (4 bytes),
//! its time (8), a checksum (8) and the sample. Nothing is synced, and no file is written again after a restart or a
//! failed write, so damage costs only the rest of one file.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use rebound_core::types::{ReplicaId, Time};
use rebound_proto::v1;
use rebound_service::backend::{MapBackend, SampleLog};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::files::absent;
use super::peers::Peers;
use super::peers::roster::Roster;

/// The folder of the logs in the data directory.
const FOLDER: &str = "map";
/// Names the layout of records. Files with another ending are left alone.
const ENDING: &str = ".v1";
const HEADER_BYTES: usize = 20;
/// The size of one log, beyond which it forgets samples early.
const LOG_BYTES_MAX: u64 = 128 * 1024 * 1024;
/// A full log has about this many files, and forgets one at a time.
const FILES: usize = 8;

/// The data directory and the other servers, as the live map needs them.
pub struct Samples {
    folder: PathBuf,
    peers: Weak<Peers>,
    roster: Arc<Roster>,
}

impl Samples {
    /// Touches no file yet.
    pub fn new(data_dir: &Path, peers: &Arc<Peers>, roster: Arc<Roster>) -> Samples {
        Samples {
            folder: data_dir.join(FOLDER),
            peers: Arc::downgrade(peers),
            roster,
        }
    }
}

impl MapBackend for Samples {
    fn out_of_reach(&self) -> BTreeMap<ReplicaId, String> {
        let peers = self.peers.upgrade();
        peers.map(|peers| peers.out_of_reach()).unwrap_or_default()
    }

    fn verdict(&self, leader: ReplicaId) -> Option<v1::ClusterVerdict> {
        self.roster.conditions().verdict(leader)
    }

    fn open(&self, name: &'static str, keep: usize) -> Box<dyn SampleLog> {
        Box::new(Log::open(&self.folder, name, keep))
    }
}

struct Log {
    folder: PathBuf,
    name: &'static str,
    keep: usize,
    /// The oldest first.
    segments: VecDeque<Segment>,
    /// The last segment's file, if this process has created it and all writes have succeeded.
    writing: Option<File>,
}

/// One file.
struct Segment {
    path: PathBuf,
    bytes: u64,
    /// For the time of each sample: its offset and its length.
    records: BTreeMap<Time, (u64, usize)>,
}

impl Segment {
    /// Finds the records of a file, up to the first that is torn or damaged.
    fn scan(path: PathBuf) -> Segment {
        let failed = |error: &io::Error| {
            tracing::warn!(path = %path.display(), %error, "a file of the map's history cannot be read");
        };
        let content = fs::read(&path).inspect_err(failed).unwrap_or_default();
        let (mut records, mut offset) = (BTreeMap::new(), 0);
        while let Some((at, length)) = parse(&content[offset..]) {
            records.insert(at, ((offset + HEADER_BYTES) as u64, length));
            offset += HEADER_BYTES + length;
        }
        Segment {
            path,
            bytes: content.len() as u64,
            records,
        }
    }
}

/// The time and the length of the sample in the record at the start of `bytes`, if that record is whole.
fn parse(bytes: &[u8]) -> Option<(Time, usize)> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (at, rest) = rest.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let (sample, at) = (
        rest.get(..u32::from_le_bytes(*length) as usize)?,
        u64::from_le_bytes(*at),
    );
    (xxh3_64_with_seed(sample, at) == u64::from_le_bytes(*checksum)).then_some((Time(at), sample.len()))
}

impl Log {
    fn open(folder: &Path, name: &'static str, keep: usize) -> Log {
        let is_own = |file: &str| file.ends_with(ENDING) && file.split('-').next() == Some(name);
        let files = fs::read_dir(folder).into_iter().flatten().flatten();
        let own = files.filter(|file| file.file_name().to_str().is_some_and(is_own));
        let mut paths: Vec<PathBuf> = own.map(|file| file.path()).collect();
        paths.sort();
        Log {
            folder: folder.to_owned(),
            name,
            keep,
            segments: paths.into_iter().map(Segment::scan).collect(),
            writing: None,
        }
    }

    /// Begins a file with this record. A failure leaves no file behind.
    fn begin(&mut self, at: Time, record: &[u8]) -> io::Result<File> {
        if !self.folder.exists() {
            fs::create_dir(&self.folder)?;
        }
        let path = self.folder.join(format!("{}-{:020}{ENDING}", self.name, at.0));
        let mut file = File::create(&path)?;
        file.write_all(record)
            .inspect_err(|_| drop(fs::remove_file(&path)))?;
        self.segments.push_back(Segment {
            path,
            bytes: 0,
            records: BTreeMap::new(),
        });
        Ok(file)
    }

    /// Deletes the oldest files while the others have enough samples, or all together are too large.
    fn trim(&mut self) -> io::Result<()> {
        while self.segments.len() > 1 {
            let later: usize = self.segments.iter().skip(1).map(|one| one.records.len()).sum();
            let bytes: u64 = self.segments.iter().map(|one| one.bytes).sum();
            if later < self.keep && bytes <= LOG_BYTES_MAX {
                break;
            }
            if let Some(oldest) = self.segments.pop_front() {
                absent(fs::remove_file(oldest.path))?;
            }
        }
        Ok(())
    }
}

impl SampleLog for Log {
    fn append(&mut self, at: Time, sample: &[u8]) -> io::Result<()> {
        let length = u32::try_from(sample.len()).map_err(io::Error::other)?;
        let checksum = xxh3_64_with_seed(sample, at.0);
        let record = [
            &length.to_le_bytes()[..],
            &at.0.to_le_bytes(),
            &checksum.to_le_bytes(),
            sample,
        ]
        .concat();
        let has_room = self.segments.back().is_some_and(|last| {
            last.records.len() < self.keep.div_ceil(FILES) && last.bytes < LOG_BYTES_MAX / FILES as u64
        });
        self.writing = Some(match self.writing.take().filter(|_| has_room) {
            Some(mut file) => {
                file.write_all(&record)?;
                file
            }
            None => self.begin(at, &record)?,
        });
        let last = self.segments.back_mut().expect("the file that was written");
        last.records
            .insert(at, (last.bytes + HEADER_BYTES as u64, sample.len()));
        last.bytes += record.len() as u64;
        self.trim()
    }

    fn times(&self) -> Vec<Time> {
        let mut times: Vec<Time> = self
            .segments
            .iter()
            .flat_map(|one| one.records.keys())
            .copied()
            .collect();
        times.sort();
        times
    }

    fn read(&self, at: Time) -> io::Result<Vec<u8>> {
        let found = self
            .segments
            .iter()
            .find_map(|one| Some((one, *one.records.get(&at)?)));
        let (segment, (offset, length)) = found.ok_or(io::ErrorKind::NotFound)?;
        let mut sample = vec![0; length];
        File::open(&segment.path)?.read_exact_at(&mut sample, offset)?;
        Ok(sample)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_forgets_its_oldest_files() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = Log::open(folder.path(), "1s", 16);
        (1..=100u64).for_each(|at| log.append(Time(at), &at.to_le_bytes()).unwrap());
        let log = Log::open(folder.path(), "1s", 16);
        assert_eq!(log.times(), (85..=100).map(Time).collect::<Vec<_>>());
        assert_eq!(log.read(Time(90)).unwrap(), 90u64.to_le_bytes());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), FILES);
    }

    #[test]
    fn a_torn_end_and_files_of_a_later_build_cost_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = Log::open(folder.path(), "1s", 100);
        (1..=3).for_each(|at| log.append(Time(at), b"sample").unwrap());
        let file = log.writing.take().unwrap();
        file.set_len(log.segments[0].bytes - 2).unwrap();
        fs::write(folder.path().join("1s-5.v2"), b"unknown").unwrap();
        let mut log = Log::open(folder.path(), "1s", 100);
        log.append(Time(4), b"later").unwrap();
        assert_eq!(Log::open(folder.path(), "1s", 100).times(), [1, 2, 4].map(Time));
    }

    #[test]
    fn a_log_goes_on_after_a_failed_write() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = Log::open(folder.path(), "1s", 100);
        log.append(Time(1), b"before").unwrap();
        log.writing = Some(File::open(&log.segments[0].path).unwrap());
        assert!(log.append(Time(2), b"lost").is_err());
        log.append(Time(3), b"after").unwrap();
        assert_eq!(log.times(), [1, 3].map(Time));
        assert_eq!(log.read(Time(3)).unwrap(), b"after");
    }
}
