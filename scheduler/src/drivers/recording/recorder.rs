//! Writes flight recordings on a thread of its own. The server never waits for it: entries that do not fit into the
//! queue are dropped and counted.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use rebound_core::leader::recording::Record;
use rebound_core::types::Time;

use super::{ENDING, FOLDER, Writer, files};

/// Maximum number of entries that wait to be written to the recording.
const WAITING_MAX: usize = 1_024;
/// Interval between flushes of the recording file. If the server is killed, the entries since the last flush are lost.
const FLUSH_EVERY: Duration = Duration::from_secs(2);
/// How long the recorder pauses after a disk error; it drops entries meanwhile.
const REST: Duration = Duration::from_secs(60);
/// A recording file is closed when it reaches one eighth of the size limit of all recordings. Then the oldest files are
/// deleted to make room for the next one.
const FILES: u64 = 8;
const MIB: u64 = 1024 * 1024;

/// Queues entries for the flight recording.
#[derive(Clone)]
pub struct Recorder {
    entries: SyncSender<Record>,
    missed: Arc<AtomicU64>,
}

impl Recorder {
    /// Starts the thread that writes the recording. `mib` limits the size of all recordings, in MiB; if it is 0,
    /// nothing is recorded and this returns `None`.
    ///
    /// # Errors
    ///
    /// When the thread cannot be started.
    pub fn start(data_dir: &std::path::Path, mib: u64) -> io::Result<Option<Recorder>> {
        if mib == 0 {
            return Ok(None);
        }
        let (entries, waiting) = sync_channel(WAITING_MAX);
        let missed = Arc::new(AtomicU64::new(0));
        let writer = RecordingWriter {
            folder: data_dir.join(FOLDER),
            max: mib * MIB,
            missed: missed.clone(),
            open: None,
            rests: None,
        };
        std::thread::Builder::new()
            .name("flight".to_owned())
            .spawn(move || writer.run(&waiting))?;
        Ok(Some(Recorder { entries, missed }))
    }

    /// Queues an entry for the recording; if the queue is full, drops and counts it.
    pub fn record(&self, record: Record) {
        if self.entries.try_send(record).is_err() {
            self.missed.fetch_add(1, Ordering::Relaxed);
        }
    }
}

struct OpenFile {
    writer: Writer<File>,
    path: PathBuf,
    flushed: Instant,
}

struct RecordingWriter {
    folder: PathBuf,
    max: u64,
    missed: Arc<AtomicU64>,
    open: Option<OpenFile>,
    rests: Option<Instant>,
}

impl RecordingWriter {
    /// Writes the queued entries to the recording until all [`Recorder`]s are dropped.
    fn run(mut self, waiting: &Receiver<Record>) {
        loop {
            let written = match waiting.recv_timeout(FLUSH_EVERY) {
                Ok(noted) => self.write(noted),
                Err(RecvTimeoutError::Timeout) => self.flush(),
                Err(RecvTimeoutError::Disconnected) => break,
            };
            if let Err(error) = written {
                tracing::warn!(%error, folder = %self.folder.display(), "the flight recorder pauses after a disk error");
                (self.open, self.rests) = (None, Some(Instant::now()));
            }
        }
        if let Some(open) = self.open.take()
            && let Err(error) = open.writer.out.finish()
        {
            tracing::warn!(%error, "the last flight recording is incomplete");
        }
    }

    fn write(&mut self, record: Record) -> io::Result<()> {
        if self.rests.is_some_and(|since| since.elapsed() < REST) {
            self.missed.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        }
        self.rests = None;
        if self.open.is_none() {
            self.open = Some(self.begin(record.at())?);
        }
        let Some(open) = &mut self.open else { return Ok(()) };
        let missed = self.missed.swap(0, Ordering::Relaxed);
        if missed > 0 {
            open.writer.write(Record::Missed(missed))?;
        }
        open.writer.write(record)?;
        self.flush()
    }

    fn begin(&self, at: Time) -> io::Result<OpenFile> {
        fs::create_dir_all(&self.folder)?;
        let path = self.folder.join(format!("{:020}.{ENDING}", at.0));
        Ok(OpenFile {
            writer: Writer::begin(File::create(&path)?)?,
            path,
            flushed: Instant::now(),
        })
    }

    /// Flushes the recording file if the flush interval has passed. If the file has then reached its size limit, closes
    /// it; the next entry starts a new file.
    fn flush(&mut self) -> io::Result<()> {
        let Some(open) = self
            .open
            .as_mut()
            .filter(|open| open.flushed.elapsed() >= FLUSH_EVERY)
        else {
            return Ok(());
        };
        open.writer.out.flush()?;
        open.flushed = Instant::now();
        if fs::metadata(&open.path)?.len() < self.max / FILES {
            return Ok(());
        }
        if let Some(open) = self.open.take() {
            open.writer.out.finish()?;
        }
        self.trim()
    }

    /// Deletes the oldest recording files until there is room for another one within the size limit.
    fn trim(&self) -> io::Result<()> {
        let all = files(&self.folder)?;
        let mut left: u64 = all.iter().map(|(_, bytes)| bytes).sum();
        for (path, bytes) in all {
            if left <= self.max - self.max / FILES {
                break;
            }
            fs::remove_file(path)?;
            left -= bytes;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drivers::recording::Entries;
    use crate::drivers::recording::tests::look;

    #[test]
    fn the_newest_are_kept_and_what_was_missed_is_counted() {
        let folder = tempfile::tempdir().unwrap();
        let mut writer = RecordingWriter {
            folder: folder.path().to_owned(),
            max: 8,
            missed: Arc::new(AtomicU64::new(2)),
            open: None,
            rests: None,
        };
        for at in 1..5 {
            writer.write(look(at)).unwrap();
            // Pretend that the time for a flush has come.
            if let Some(open) = &mut writer.open {
                open.flushed -= FLUSH_EVERY;
            }
            writer.flush().unwrap();
        }
        assert!(
            files(folder.path()).unwrap().is_empty(),
            "each is more than may be"
        );
        writer.max = MIB;
        writer.missed.store(2, Ordering::Relaxed);
        writer.write(look(9)).unwrap();
        writer.open.take().unwrap().writer.out.finish().unwrap();
        let all = files(folder.path()).unwrap();
        assert!(all[0].0.ends_with("00000000000000000009.flight"));
        let read: Vec<Record> = Entries::open(&all[0].0).unwrap().map(Result::unwrap).collect();
        assert_eq!(read, [Record::Missed(2), look(9)]);
    }

    #[test]
    fn a_disk_that_fails_stops_nobody() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        fs::write(&file, "").unwrap();
        let recorder = Recorder::start(&file, 1).unwrap().unwrap();
        (1..2 * WAITING_MAX as u64).for_each(|at| recorder.record(look(at)));
        assert!(Recorder::start(&file, 0).unwrap().is_none());
    }
}
