//! Backup files: the stream that a follower would get as a snapshot, saved in a file. [`BackupWriter`] writes one,
//! [`BackupReader`] reads it, [`Contents`] verifies it.
//!
//! File format: [`MAGIC`], then the format number in 4 bytes, then frames. Each frame is preceded by its length (4
//! bytes) and its xxh3 checksum (8 bytes), all big-endian. The first frame is the head, which describes the backup; the
//! others are chunks. Nothing may follow the last chunk. The whole file can be encrypted ([`sealed`]).

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message as _;
use rebound_core::limits::FRAME_BYTES_MAX;
use rebound_core::records::kept_job;
use rebound_core::records::table::{Digest, record_hash};
use rebound_core::replica::snapshot::{SnapshotMeta, read_meta};
use rebound_core::state::State;
use rebound_core::types::JobId;
use rebound_core::version::{OtherVersion, Versions};
use rebound_proto::v1;
use rebound_proto::v1::snapshot_frame::Body;
use xxhash_rust::xxh3::xxh3_64;

use crate::drivers::store::pairs::{ChunkVerifier, KEPT_FAMILY};

mod sealed;

use sealed::{Decrypted, SEALED, Sink};
pub(crate) use sealed::{age_program, not_started};

/// The first bytes of a backup, before encryption.
pub const MAGIC: [u8; 8] = *b"RBNDBKUP";
/// Format number of backup files. This build reads no other.
pub const FILE_FORMAT: u32 = 6;
/// The file name that stands for stdin or stdout.
pub const STANDARD_STREAM: &str = "-";
/// Maximum number of jobs that [`Contents::differences`] lists by id.
pub const JOBS_NAMED_MAX: usize = 16;

/// Why a backup cannot be written or used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Reading or writing the file failed.
    #[error("{}: {why}", file.display())]
    Io { file: PathBuf, why: io::Error },
    /// The backup is encrypted, and the caller named no key.
    #[error("{}: is encrypted; name the file with your private key: --key FILE", .0.display())]
    Sealed(PathBuf),
    /// The file is not a backup.
    #[error("{}: is not a backup; `rebound operator snapshot save` makes one", .0.display())]
    Foreign(PathBuf),
    /// A build with another file format wrote the backup.
    #[error("{}: has format {found}, this build reads {FILE_FORMAT}", file.display())]
    OtherFormat { file: PathBuf, found: u32 },
    /// When the backup was made, the cluster ran at a version that this build does not support.
    #[error("{}: {why}", file.display())]
    OtherVersion { file: PathBuf, why: OtherVersion },
    /// The backup file ends too early.
    #[error("{}: is cut off at byte {at}: the end is missing; take another copy of it", file.display())]
    Cut { file: PathBuf, at: u64 },
    /// A checksum or the structure of the backup file is wrong.
    #[error("{}: is damaged at byte {at}: {what}; take another copy of it", file.display())]
    Damaged { file: PathBuf, at: u64, what: String },
    /// Frames of the backup are invalid, out of order, or do not match the head.
    #[error("{}: is not what it says it is: {what}", file.display())]
    Differs { file: PathBuf, what: String },
}

/// Writes a backup frame by frame, and checks each frame.
pub struct BackupWriter {
    file: Sink,
    path: PathBuf,
    about: Option<SnapshotMeta>,
    verifier: ChunkVerifier,
    bytes: u64,
}

impl BackupWriter {
    /// Creates a new backup file that only its owner may read. The file is encrypted for each of the public keys in
    /// `keys`; without keys, it is not encrypted.
    pub fn create(path: &Path, keys: &[String]) -> Result<BackupWriter, BackupError> {
        use std::os::unix::fs::OpenOptionsExt as _;
        let failed = |why| io_error(path, why);
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path);
        BackupWriter::to(file.map_err(failed)?, path, keys)
    }

    /// Like [`BackupWriter::create`], into an open file or pipe. Only messages use `path`.
    pub fn to(file: File, path: &Path, keys: &[String]) -> Result<BackupWriter, BackupError> {
        let failed = |why| io_error(path, why);
        BackupWriter::begin(Sink::new(file, keys).map_err(failed)?, path)
    }

    /// Writes an unencrypted backup into memory, from where [`BackupWriter::take`] takes it. Only messages use `path`.
    pub fn in_memory(path: &Path) -> Result<BackupWriter, BackupError> {
        BackupWriter::begin(Sink::Memory(Vec::new()), path)
    }

    /// Takes the bytes that were written into memory since the last time, if they are at least `least`.
    pub fn take(&mut self, least: usize) -> Option<Vec<u8>> {
        match &mut self.file {
            Sink::Memory(bytes) if bytes.len() >= least => Some(std::mem::take(bytes)),
            _ => None,
        }
    }

    fn begin(file: Sink, path: &Path) -> Result<BackupWriter, BackupError> {
        let mut writer = BackupWriter {
            file,
            path: path.to_owned(),
            about: None,
            verifier: ChunkVerifier::default(),
            bytes: 0,
        };
        writer.write(&MAGIC)?;
        writer.write(&FILE_FORMAT.to_be_bytes())?;
        Ok(writer)
    }

    /// Checks a frame and appends it to the file.
    pub fn put(&mut self, frame: &v1::SnapshotFrame) -> Result<(), BackupError> {
        let differs = |what: String| BackupError::Differs {
            file: self.path.clone(),
            what,
        };
        match (&frame.body, &self.about) {
            (Some(Body::Head(head)), None) => self.about = Some(read_meta(&head.message).map_err(differs)?),
            (Some(Body::Chunk(chunk)), Some(_)) => self.verifier.next(chunk).map_err(differs)?,
            _ => return Err(differs("a frame is of the wrong kind".to_owned())),
        }
        let bytes = frame.encode_to_vec();
        self.write(&(bytes.len() as u32).to_be_bytes())?;
        self.write(&xxh3_64(&bytes).to_be_bytes())?;
        self.write(&bytes)
    }

    /// True once the backup's last chunk has been written.
    pub fn is_whole(&self) -> bool {
        self.verifier.is_whole()
    }

    /// Syncs the backup file; returns the backup's description and its length in bytes, before encryption.
    pub fn finish(self) -> Result<(SnapshotMeta, u64), BackupError> {
        self.file.finish().map_err(|why| io_error(&self.path, why))?;
        match self.about {
            Some(about) if self.verifier.is_whole() => Ok((about, self.bytes)),
            _ => Err(BackupError::Cut {
                file: self.path,
                at: self.bytes,
            }),
        }
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.bytes += bytes.len() as u64;
        self.file
            .write_all(bytes)
            .map_err(|why| io_error(&self.path, why))
    }
}

/// Reads a backup file with one chunk in memory at a time.
pub struct BackupReader {
    file: BufReader<Box<dyn Read>>,
    path: PathBuf,
    about: SnapshotMeta,
    unconfirmed: bool,
    verifier: ChunkVerifier,
    at: u64,
}

impl BackupReader {
    /// Opens a backup file and reads its head. `key` is a file with the private key for an encrypted backup.
    pub fn open(path: &Path, key: Option<&Path>) -> Result<BackupReader, BackupError> {
        let failed = |why| io_error(path, why);
        let is_stdin = path == Path::new(STANDARD_STREAM);
        let mut file: Box<dyn Read> = if is_stdin {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(path).map_err(failed)?)
        };
        let mut begin = Vec::new();
        let head = file.by_ref().take(SEALED.len() as u64).read_to_end(&mut begin);
        head.map_err(failed)?;
        if begin == SEALED && is_stdin {
            return Err(failed(io::Error::other(
                "is encrypted; name a file, or pipe it through `age --decrypt --identity KEY`",
            )));
        } else if begin == SEALED {
            let key = key.ok_or_else(|| BackupError::Sealed(path.to_owned()))?;
            file = Box::new(Decrypted::new(path, key).map_err(failed)?);
        } else {
            file = Box::new(io::Cursor::new(begin).chain(file));
        }
        BackupReader::of(file, path)
    }

    /// Reads the head of an unencrypted backup. Only messages use `path`.
    pub fn of(file: Box<dyn Read>, path: &Path) -> Result<BackupReader, BackupError> {
        let mut reader = BackupReader {
            file: BufReader::new(file),
            path: path.to_owned(),
            about: SnapshotMeta::of(&State::new()),
            unconfirmed: false,
            verifier: ChunkVerifier::default(),
            at: 0,
        };
        let mut magic = [0; MAGIC.len()];
        if !reader.fill(&mut magic)? || magic != MAGIC {
            return Err(BackupError::Foreign(path.to_owned()));
        }
        let mut format = [0; 4];
        reader
            .fill(&mut format)?
            .then_some(())
            .ok_or_else(|| reader.cut())?;
        let found = u32::from_be_bytes(format);
        if found != FILE_FORMAT {
            let file = path.to_owned();
            return Err(BackupError::OtherFormat { file, found });
        }
        let begin = reader.at;
        let Some(Body::Head(head)) = reader.frame()? else {
            return Err(reader.damaged(begin, "it does not begin with its head"));
        };
        reader.unconfirmed = head.unconfirmed;
        reader.about = read_meta(&head.message).map_err(|why| reader.damaged(begin, &why))?;
        let allowed = Versions::OURS.allow(reader.about.version);
        let file = path.to_owned();
        allowed.map_err(|why| BackupError::OtherVersion { file, why })?;
        Ok(reader)
    }

    /// What the head of the file says about the backup.
    pub fn about(&self) -> &SnapshotMeta {
        &self.about
    }

    /// True if no leader confirmed that the backup was current when it was saved.
    pub fn is_unconfirmed(&self) -> bool {
        self.unconfirmed
    }

    /// Number of bytes that were read so far, after decryption.
    pub fn bytes(&self) -> u64 {
        self.at
    }

    /// Reads the backup's next chunk; `None` after the last.
    pub fn chunk(&mut self) -> Result<Option<v1::SnapshotChunk>, BackupError> {
        let begin = self.at;
        if self.verifier.is_whole() {
            return if self.fill(&mut [0])? {
                Err(self.damaged(begin, "something is behind its end"))
            } else {
                Ok(None)
            };
        }
        let Some(Body::Chunk(chunk)) = self.frame()? else {
            return Err(self.damaged(begin, "a chunk was due"));
        };
        self.verifier
            .next(&chunk)
            .map_err(|why| self.damaged(begin, &why))?;
        Ok(Some(chunk))
    }

    fn frame(&mut self) -> Result<Option<Body>, BackupError> {
        let begin = self.at;
        let (mut length, mut sum) = ([0; 4], [0; 8]);
        if !self.fill(&mut length)? || !self.fill(&mut sum)? {
            return Err(self.cut());
        }
        let length = u32::from_be_bytes(length) as usize;
        if length > FRAME_BYTES_MAX {
            return Err(self.damaged(begin, "a frame is too long"));
        }
        let mut bytes = vec![0; length];
        if !self.fill(&mut bytes)? {
            return Err(self.cut());
        }
        if xxh3_64(&bytes) != u64::from_be_bytes(sum) {
            return Err(self.damaged(begin, "a frame has another checksum"));
        }
        let frame = v1::SnapshotFrame::decode(Bytes::from(bytes));
        let frame = frame.map_err(|_| self.damaged(begin, "a frame is unreadable"))?;
        Ok(frame.body)
    }

    /// Fills `bytes` completely from the file. False if the file ends first.
    fn fill(&mut self, bytes: &mut [u8]) -> Result<bool, BackupError> {
        match self.file.read_exact(bytes) {
            Ok(()) => {
                self.at += bytes.len() as u64;
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            Err(why) => Err(io_error(&self.path, why)),
        }
    }

    fn cut(&self) -> BackupError {
        BackupError::Cut {
            file: self.path.clone(),
            at: self.at,
        }
    }

    fn damaged(&self, at: u64, what: &str) -> BackupError {
        BackupError::Damaged {
            file: self.path.clone(),
            at,
            what: what.to_owned(),
        }
    }
}

/// The contents of a backup that was read completely.
pub struct Contents {
    /// What the head of the file says about the backup.
    pub about: SnapshotMeta,
    /// See [`BackupReader::is_unconfirmed`].
    pub unconfirmed: bool,
    /// The cluster's state, built from the backup's live records (those that a server also holds in memory).
    pub state: State,
    /// Number of live records in the backup, and of those of past visits.
    pub records: u64,
    /// Number of kept records in the backup, which a server has only on disk.
    pub kept: u64,
    /// Length of the backup in bytes, without encryption.
    pub bytes: u64,
    sum: Digest,
    sums: BTreeMap<JobId, Digest>,
}

impl Contents {
    /// Reads a whole backup. Its live records must fit into memory, as they do on a server. `key` is a file with the
    /// private key for an encrypted backup.
    pub fn read(path: &Path, key: Option<&Path>) -> Result<Contents, BackupError> {
        let mut reader = BackupReader::open(path, key)?;
        let (mut records, mut kept, mut sum, mut sums) = (0, 0, Digest::default(), BTreeMap::new());
        let mut read = Ok(());
        let chunks = std::iter::from_fn(|| reader.chunk().map_err(|error| read = Err(error)).ok()?);
        let live = chunks.flat_map(|chunk| chunk.pairs).filter_map(|pair| {
            if pair.family != KEPT_FAMILY {
                records += 1;
                return Some((pair.key, pair.value));
            }
            kept += 1;
            let hash = record_hash(&pair.key, &pair.value);
            sum.add(hash);
            let job = kept_job(&pair.key).unwrap_or_default();
            sums.entry(job).or_insert_with(Digest::default).add(hash);
            None
        });
        let state = State::load(live);
        read?;
        let state = state.map_err(|error| BackupError::Differs {
            file: path.to_owned(),
            what: error.to_string(),
        })?;
        Ok(Contents {
            about: reader.about.clone(),
            unconfirmed: reader.unconfirmed,
            state,
            records,
            kept,
            bytes: reader.bytes(),
            sum,
            sums,
        })
    }

    /// Compares the backup's records with the counts and digests in the file's head and in the state. Returns a
    /// sentence for each difference.
    pub fn differences(&self) -> Vec<String> {
        let mut differences = Vec::new();
        differences.extend(self.about.differs(&self.state, self.sum));
        let jobs = self.state.jobs_that_differ(&self.sums, JOBS_NAMED_MAX);
        differences.extend(jobs.iter().map(|job| match job.0 {
            0 => "the records of the audit log or of documents are not what was written".to_owned(),
            _ => format!("the kept records of job {job} are not what was written"),
        }));
        differences
    }
}

fn io_error(file: &Path, why: io::Error) -> BackupError {
    let file = file.to_owned();
    BackupError::Io { file, why }
}
