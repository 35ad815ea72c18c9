//! The threads of the store: one writes what the replica wants persisted, in order; one for each [`Lane`] reads; and one
//! watches RocksDB's background work. [`start`] starts them.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rebound_core::replica::Persist;
use rebound_core::types::{PersistId, ReplicaId};
use rebound_proto::v1::SnapshotChunk;
use tokio::sync::{mpsc, oneshot};

use super::pairs::chunks;
use super::photos::Reader;
use super::staging::StagedSnapshot;
use super::{Disk, Store};
use crate::telemetry;

/// Capacity of the writer thread's queue, which holds both writes and reads. When it is full, senders of writes wait.
pub const JOBS_MAX: usize = 1_024;
/// How many places in the writer's queue are reserved for writes. When only these are free, reads are refused.
pub const JOBS_FOR_WRITES: usize = 128;
/// Capacity of each reading thread's queue. It has room for one desired set per worker in the largest cluster.
const READS_MAX: usize = 10_240;

/// How often to check whether RocksDB's background work failed.
const WATCH_EVERY: Duration = Duration::from_secs(1);

/// A read of kept records. It runs once all earlier writes are visible. If too many reads are waiting, it gets `None`
/// instead of a reader, and must report that to its caller.
pub type Read = Box<dyn FnOnce(Option<&Reader>) + Send>;

/// The thread that runs a read. Reads in one lane run in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// For reads of photos that desired sets contain.
    Desired,
    /// For reads that answer questions, and of entries that a follower has missed.
    Answers,
    /// For lists and searches of past visits, which may take tenths of a second.
    Searches,
}

/// A piece of work for the store (not a job of photos). The store does such work in the order of its queue.
pub enum Job {
    /// Carries out an order of the replica, with the snapshot that the order installs, if any.
    Persist(Box<Persist>, Option<StagedSnapshot>),
    /// Runs a read on the thread of this lane.
    Read(Lane, Read),
    /// Sends the current live and kept records in chunks. If no thread can be started for that, the channel closes at
    /// once.
    Snapshot(mpsc::Sender<SnapshotChunk>),
    /// Makes everything durable, ends the store's threads, and then replies. A disk failure here is only logged.
    Stop(oneshot::Sender<()>),
}

/// A piece of work for the store, and the time when it was queued.
pub type Queued = (Instant, Job);

/// The writer calls this callback after it has written a `Persist` that has an id, and synced it if required. The
/// arguments are that id and the raft messages that had to wait for the write.
pub type Durable = Box<dyn Fn(PersistId, Vec<(ReplicaId, Bytes)>) + Send>;

/// Starts the store's threads. They end after [`Job::Stop`], or when the channel is dropped.
pub fn start(
    store: Store,
    reader: Arc<Reader>,
    durable: Durable,
) -> std::io::Result<(mpsc::Sender<Queued>, JoinHandle<()>)> {
    let (jobs, inbox) = mpsc::channel(JOBS_MAX);
    let lane = |name: &str| {
        let (reads, waiting) = sync_channel::<Read>(READS_MAX);
        let reader = reader.clone();
        let thread = Builder::new()
            .name(name.to_owned())
            .spawn(move || read_all(&reader, &waiting))?;
        std::io::Result::Ok((reads, thread))
    };
    let (ends, ended) = sync_channel(0);
    let disk = store.disk().clone();
    Builder::new()
        .name("store-watch".to_owned())
        .spawn(move || watch(&disk, &ended))?;
    let writer = Writer {
        store,
        _ends: ends,
        desired: lane("store-desired")?,
        answers: lane("store-answers")?,
        searches: lane("store-searches")?,
        durable,
    };
    let thread = Builder::new()
        .name("store-write".to_owned())
        .spawn(move || writer.run(inbox))?;
    Ok((jobs, thread))
}

/// Watches for failed flushes and compactions, for example on a full disk. RocksDB reports them to no caller: it
/// retries, while unflushed data accumulates until writes stop. Like any failed write, such a failure ends the process.
fn watch(disk: &Disk, ended: &Receiver<()>) {
    while ended.recv_timeout(WATCH_EVERY) == Err(RecvTimeoutError::Timeout) {
        if disk.failed_in_background() {
            panic!(
                "data_dir {}: RocksDB could not write its files, so this server stops; see LOG there, and whether the disk is full",
                disk.dir.display()
            );
        }
    }
}

fn read_all(reader: &Reader, waiting: &Receiver<Read>) {
    while let Ok(read) = waiting.recv() {
        read(Some(reader));
    }
}

type ReadThread = (SyncSender<Read>, JoinHandle<()>);

struct Writer {
    store: Store,
    /// Dropped when the writer ends, which stops the thread that watches RocksDB.
    _ends: SyncSender<()>,
    desired: ReadThread,
    answers: ReadThread,
    searches: ReadThread,
    durable: Durable,
}

impl Writer {
    fn run(mut self, mut jobs: mpsc::Receiver<Queued>) {
        while let Some((since, job)) = jobs.blocking_recv() {
            telemetry::store_job_waited(since.elapsed());
            telemetry::store_queue(jobs.len());
            match job {
                Job::Persist(order, received) => self.persist(*order, received),
                Job::Read(lane, read) => {
                    let lane = match lane {
                        Lane::Desired => &self.desired.0,
                        Lane::Answers => &self.answers.0,
                        Lane::Searches => &self.searches.0,
                    };
                    // The lane's thread lives as long as this one (a panic ends the whole process), so the only
                    // possible error is a full queue. The writer does not wait for reads.
                    if let Err(TrySendError::Full(read)) = lane.try_send(read) {
                        read(None);
                    }
                }
                Job::Snapshot(out) => read_snapshot(self.store.disk().clone(), out),
                Job::Stop(done) => {
                    if let Err(error) = self.store.flush() {
                        tracing::error!(%error, "the last writes could not be made durable");
                    }
                    self.end();
                    let _ = done.send(());
                    return;
                }
            }
        }
        self.end();
    }

    /// Finishes the queued reads, and ends the threads that run them.
    fn end(self) {
        for (reads, thread) in [self.desired, self.answers, self.searches] {
            drop(reads);
            let _ = thread.join();
        }
    }

    fn persist(&mut self, mut order: Persist, received: Option<StagedSnapshot>) {
        let sends = std::mem::take(&mut order.sends_after);
        let begun = Instant::now();
        self.store.write(&order, received);
        telemetry::store_wrote(begun.elapsed(), order.sync, order.entries.len());
        if order.id != PersistId(0) {
            (self.durable)(order.id, sends);
        }
    }
}

/// Takes a RocksDB snapshot of the current data, then sends its records from another thread.
fn read_snapshot(disk: Arc<Disk>, out: mpsc::Sender<SnapshotChunk>) {
    let (pinned, wait) = sync_channel(1);
    let work = move || {
        let pin = || {
            let _ = pinned.send(());
        };
        match chunks(&disk, pin, |chunk| out.blocking_send(chunk).is_ok()) {
            Ok(_) => {}
            Err(error) => panic!(
                "data_dir {}: a read failed, so this server stops: {error}",
                disk.dir.display()
            ),
        }
    };
    match Builder::new().name("store-snapshot".to_owned()).spawn(work) {
        // Wait until the thread has taken its RocksDB snapshot, so that later writes are not included.
        Ok(_) => drop(wait.recv()),
        Err(error) => tracing::warn!(%error, "no thread for a snapshot; the follower will ask again"),
    }
}
