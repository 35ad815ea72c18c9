//! Flight recordings: files in a leader's data directory. They record what the leader knew about machines, prices and
//! costs, and what it decided. `rebound sim replay` reads them.
//!
//! A file is a zstd stream: a head, then entries in postcard format, each preceded by its length in 4 bytes,
//! little-endian. If the stream has no proper end, for example because the server was killed, the entries before the
//! break are still readable.
//!
//! An entry for a decision ends with the fleet's [`Urgency`](rebound_core::plan::Urgency): the reasons to buy more or
//! sooner than deadlines require. The photos that open visits expect follow. Older recordings lack these
//! parts, and older builds ignore them.

use std::io::{self, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use postcard::{DeserializerError, UnexpectedEnd};
use rebound_core::leader::recording::{FORMAT, Record};
use rebound_core::plan::MarketView;
use rebound_core::records::table;

use super::files::absent;

mod recorder;

pub use recorder::Recorder;

/// Extension of the recording files.
pub const ENDING: &str = "flight";
/// Name of the folder with the recordings, in the data directory.
pub const FOLDER: &str = "flight";
/// The first bytes of a recording; the format number follows in 2 bytes.
const MAGIC: &[u8; 14] = b"rebound flight";
/// Longest entry of a recording that can be read, in bytes.
const ENTRY_BYTES_MAX: u32 = 64 * 1024 * 1024;
/// Compression level of zstd: a fast one.
const LEVEL: i32 = 1;

/// The error for a recording file that cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("{}: {why}", file.display())]
pub struct RecordingError {
    /// Path of the recording file.
    pub file: PathBuf,
    /// Why the file cannot be read.
    pub why: String,
}

/// Writes the entries of one recording file.
struct Writer<W: Write> {
    out: zstd::Encoder<'static, W>,
    market: Option<Arc<MarketView>>,
}

impl<W: Write> Writer<W> {
    fn begin(out: W) -> io::Result<Writer<W>> {
        let mut out = zstd::Encoder::new(out, LEVEL)?;
        out.write_all(MAGIC)?;
        out.write_all(&FORMAT.to_le_bytes())?;
        Ok(Writer { out, market: None })
    }

    fn write(&mut self, mut record: Record) -> io::Result<()> {
        if let Record::Round(look) = &mut record {
            look.deduplicate(&mut self.market);
        }
        let bytes = encode(&record);
        let length = u32::try_from(bytes.len())
            .ok()
            .filter(|length| *length <= ENTRY_BYTES_MAX);
        let length = length.ok_or_else(|| io::Error::other("an entry is too large to be read again"))?;
        self.out.write_all(&length.to_le_bytes())?;
        self.out.write_all(&bytes)
    }
}

/// Encodes like a stored record, so that added fields are kept. The file's head has the format, so that byte is cut off.
fn encode(record: &Record) -> Vec<u8> {
    let mut bytes = match record {
        Record::Round(look) => table::encode(&(record, &look.fleet.urgency, &look.fleet.expected)),
        _ => table::encode(record),
    };
    bytes.split_off(1)
}

fn decode(bytes: &[u8]) -> Result<Record, DeserializerError<UnexpectedEnd, !>> {
    if let Ok((Record::Round(mut look), urgency, expected)) =
        table::decode(&[&[table::RECORD_FORMAT], bytes].concat())
    {
        (look.fleet.urgency, look.fleet.expected) = (urgency, expected);
        return Ok(Record::Round(look));
    }
    // Older builds wrote fewer parts, and newer ones may add fields that this one does not know.
    let (mut noted, rest) = postcard::take_from_bytes(bytes)?;
    if let Record::Round(look) = &mut noted
        && !rest.is_empty()
    {
        let (urgency, rest) = postcard::take_from_bytes(rest)?;
        look.fleet.urgency = urgency;
        if !rest.is_empty() {
            look.fleet.expected = postcard::from_bytes(rest)?;
        }
    }
    Ok(noted)
}

/// Iterates over the entries of one recording file.
pub struct Entries {
    file: PathBuf,
    read: zstd::Decoder<'static, BufReader<std::fs::File>>,
    market: Option<Arc<MarketView>>,
}

impl Entries {
    /// Opens a recording file.
    ///
    /// # Errors
    ///
    /// When the file cannot be read, is no flight recording, or has another build's format.
    pub fn open(path: &Path) -> Result<Entries, RecordingError> {
        let fail = |why: String| RecordingError {
            file: path.to_owned(),
            why,
        };
        let file = std::fs::File::open(path).map_err(|error| fail(error.to_string()))?;
        let mut read = zstd::Decoder::new(file).map_err(|error| fail(error.to_string()))?;
        let (mut magic, mut format) = ([0; MAGIC.len()], [0; 2]);
        let head = read
            .read_exact(&mut magic)
            .and_then(|()| read.read_exact(&mut format));
        match head {
            // The server was killed before it wrote the head: treat the file as empty.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => format = FORMAT.to_le_bytes(),
            Ok(()) if magic == *MAGIC => {}
            _ => return Err(fail("is not a flight recording".to_owned())),
        }
        match u16::from_le_bytes(format) {
            FORMAT => Ok(Entries {
                file: path.to_owned(),
                read,
                market: None,
            }),
            other => Err(fail(format!(
                "has format {other}, this build reads {FORMAT}: replay it with the build that wrote it"
            ))),
        }
    }

    fn next_bytes(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut length = [0; 4];
        self.read.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length);
        if length > ENTRY_BYTES_MAX {
            return Ok(None);
        }
        let mut bytes = vec![0; length as usize];
        self.read.read_exact(&mut bytes)?;
        Ok(Some(bytes))
    }
}

impl Iterator for Entries {
    type Item = Result<Record, RecordingError>;

    fn next(&mut self) -> Option<Self::Item> {
        // A read error, such as a truncated file, just ends the iteration.
        let bytes = self.next_bytes().ok()?;
        let noted = bytes.and_then(|bytes| decode(&bytes).ok());
        let Some(mut noted) = noted else {
            return Some(Err(RecordingError {
                file: self.file.clone(),
                why: "has an invalid entry: the file is damaged".to_owned(),
            }));
        };
        if let Record::Round(look) = &mut noted {
            look.restore(&mut self.market);
        }
        Some(Ok(noted))
    }
}

/// All recording files in a folder with their sizes, oldest first: a file's name is its start time in µs.
///
/// # Errors
///
/// When the folder cannot be read. A missing folder counts as empty.
pub fn files(folder: &Path) -> io::Result<Vec<(PathBuf, u64)>> {
    let mut all = Vec::new();
    for entry in absent(std::fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        let path = entry.path();
        if path.extension().is_some_and(|ending| ending == ENDING) {
            all.push((path, entry.metadata()?.len()));
        }
    }
    all.sort();
    Ok(all)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use rebound_core::leader::recording::ScalingRound;
    use rebound_core::plan::Fleet;
    use rebound_core::plan::Scale;
    use rebound_core::types::{EnvId, MicroUsd, SpecId, Time};

    use super::*;

    /// An entry of the recording without machines or decisions.
    pub(super) fn look(at: u64) -> Record {
        Record::Round(Box::new(ScalingRound::new(
            at,
            Time(at),
            Fleet::default(),
            Scale::default(),
        )))
    }

    fn written(all: &[Record], ended: bool) -> Vec<u8> {
        let mut writer = Writer::begin(Vec::new()).unwrap();
        all.iter().for_each(|one| writer.write(one.clone()).unwrap());
        if ended {
            return writer.out.finish().unwrap();
        }
        writer.out.flush().unwrap();
        writer.out.get_ref().clone()
    }

    fn read(bytes: &[u8]) -> Result<Vec<Record>, RecordingError> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("1.flight");
        std::fs::write(&path, bytes).unwrap();
        Entries::open(&path)?.collect()
    }

    #[test]
    fn what_is_written_is_read_also_without_an_end() {
        let all = [look(1), Record::Missed(3), look(2)];
        assert_eq!(read(&written(&all, true)).unwrap(), all);
        let cut = written(&all, false);
        assert_eq!(read(&cut).unwrap(), all);
        assert!(read(&cut[..cut.len() - 3]).unwrap().len() <= all.len());
    }

    #[test]
    fn a_decision_keeps_its_values_of_time_and_is_read_without_them_too() {
        let mut fleet = Fleet::default();
        fleet.urgency.minutes.insert(EnvId(2), MicroUsd(20_000));
        fleet.urgency.asked.insert(SpecId(3), MicroUsd(0));
        fleet.urgency.soon.insert(SpecId(3), 600);
        fleet.urgency.fell_short = true;
        let before_visits = postcard::to_vec(&(look(1), &fleet.urgency)).unwrap();
        assert_matches!(decode(&before_visits).unwrap(), Record::Round(round) if round.fleet == fleet);
        fleet.expected.push(rebound_core::plan::Expected {
            env: EnvId(2),
            recogniser: "shelf".into(),
            locality: Default::default(),
        });
        let hasty = [Record::Round(Box::new(ScalingRound::new(
            1,
            Time(1),
            fleet,
            Scale::default(),
        )))];
        assert_eq!(read(&written(&hasty, true)).unwrap(), hasty);
        let older = postcard::to_vec(&hasty[0]).unwrap();
        assert_eq!(decode(&older).unwrap(), look(1));
        let by_older_builds: Record = postcard::from_bytes(&encode(&hasty[0])).unwrap();
        assert_eq!(by_older_builds, look(1));
    }

    #[test]
    fn a_decision_keeps_the_fields_that_later_versions_have_added() {
        use rebound_core::plan::quota::{QuotaId, VcpuQuota};
        let mut fleet = Fleet::default();
        Arc::make_mut(&mut fleet.market).private_regions = vec!["eu-west-1".into()];
        fleet
            .quotas
            .extend(QuotaId::all("eu-west-1").map(|id| VcpuQuota::new(id, 5, 2)));
        fleet
            .control
            .policy
            .environments
            .push(rebound_core::policy::EnvRule {
                waits: true,
                ..Default::default()
            });
        let all = [Record::Round(Box::new(ScalingRound::new(
            1,
            Time(1),
            fleet,
            Scale::default(),
        )))];
        assert_eq!(read(&written(&all, true)).unwrap(), all);
    }

    #[test]
    fn what_is_no_flight_is_said_so() {
        let why = |bytes: &[u8]| read(bytes).unwrap_err().to_string();
        assert!(why(b"time,photos\n").ends_with("1.flight: is not a flight recording"));
        assert_eq!(read(b"").unwrap(), [], "its server ended at once");
        let mut other = zstd::Encoder::new(Vec::new(), LEVEL).unwrap();
        other.write_all(MAGIC).unwrap();
        other.write_all(&(FORMAT + 1).to_le_bytes()).unwrap();
        assert!(why(&other.finish().unwrap()).contains("replay it with the build that wrote it"));
    }
}
