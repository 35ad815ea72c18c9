//! The last lines of workers' logs. Start with [`WorkerLogs`].
//!
//! The log of a connected worker is in the leader's memory only: the agent sends it again to each new leader. When a
//! stream ends, the leader puts its log into the file store. A document `worker-log/NUMBER` names worker and file in
//! its note.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use rebound_core::command::Finish;
use rebound_core::query::ListMembers;
use rebound_core::types::{SECOND, WorkerId};
use rebound_core::version::HEALTH;
use rebound_proto::log_tail::LogTail;
use rebound_proto::v1;
use tokio::sync::Notify;

use crate::backend::{Digest, FileStore, Name, NodeError};
use crate::context::PROBE_ENVIRONMENT;
use crate::documents::{DocumentStore, missing};
use crate::error::ApiError;

/// The environment that holds the logs. No tenant lives in it.
const ENVIRONMENT: &str = PROBE_ENVIRONMENT;
const PREFIX: &str = "worker-log/";
/// Maximum number of stored logs, and of those that wait to be stored. A further one replaces the oldest.
const LOGS_MAX: usize = 2_000;
/// How long a log is stored while the cluster runs, in µs.
const LOG_LASTS: u64 = 7 * 86_400 * SECOND;
/// The wait before logs are stored. All streams end when a leader stops, and those logs go to the next leader.
const STORE_AFTER: Duration = Duration::from_secs(2);
/// The pause after logs could not be stored.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// What one stream has brought.
struct Log {
    name: String,
    tail: Mutex<LogTail>,
}

type Logs = Mutex<BTreeMap<WorkerId, Arc<Log>>>;

/// A log in the file store.
struct Stored {
    /// The number in its document's name.
    number: usize,
    worker: WorkerId,
    name: String,
    digest: Digest,
}

/// The logs of all workers.
pub struct WorkerLogs {
    documents: DocumentStore,
    files: Arc<dyn FileStore>,
    connected: Logs,
    /// Logs whose streams have ended, and that are not stored yet.
    ended: Logs,
    wake: Notify,
}

/// Takes the lines of one stream. Drop it when the stream has ended.
pub struct LogSink {
    logs: Arc<WorkerLogs>,
    worker: WorkerId,
    log: Arc<Log>,
}

impl LogSink {
    pub fn extend(&self, lines: &[String]) {
        let mut tail = lock(&self.log.tail);
        lines.iter().for_each(|line| tail.push(line));
    }
}

impl Drop for LogSink {
    fn drop(&mut self) {
        if lock(&self.log.tail).pushed() > 0 {
            let mut ended = lock(&self.logs.ended);
            ended.insert(self.worker, self.log.clone());
            if ended.len() > LOGS_MAX {
                ended.pop_first();
            }
            self.logs.wake.notify_one();
        }
        forget(&self.logs.connected, self.worker, &self.log);
    }
}

impl WorkerLogs {
    pub(crate) fn new(documents: DocumentStore, files: Arc<dyn FileStore>) -> WorkerLogs {
        WorkerLogs {
            documents,
            files,
            connected: Logs::default(),
            ended: Logs::default(),
            wake: Notify::new(),
        }
    }

    /// Begins the log of a worker's new stream.
    pub fn open(self: &Arc<Self>, worker: WorkerId, name: String) -> LogSink {
        let (logs, tail) = (self.clone(), Mutex::default());
        let log = Arc::new(Log { name, tail });
        lock(&self.connected).insert(worker, log.clone());
        LogSink { logs, worker, log }
    }

    /// The log of the worker with this id, or of the newest one with this name.
    pub(crate) async fn get(&self, wanted: &str) -> Result<v1::WorkerLogReply, ApiError> {
        let is_wanted = |worker: WorkerId, name: &str| name == wanted || wanted.parse() == Ok(worker.0);
        // Look in the order in which a log moves, so that none is missed on its way.
        let mut found = v1::WorkerLogReply::default();
        for logs in [&self.connected, &self.ended] {
            for (worker, log) in lock(logs)
                .iter()
                .filter(|(worker, log)| is_wanted(**worker, &log.name))
            {
                let (worker, name, lines) = (worker.0, log.name.clone(), lock(&log.tail).after(0));
                if worker > found.worker && !lines.is_empty() {
                    found = v1::WorkerLogReply { worker, name, lines };
                }
            }
        }
        let stored = self.stored().await?.into_iter();
        let newer = stored.filter(|log| log.worker.0 > found.worker && is_wanted(log.worker, &log.name));
        if let Some(log) = newer.max_by_key(|log| log.worker) {
            let parts = self.files.get(&Name::new(ENVIRONMENT, log.digest)?).await?;
            let text = parts.try_collect::<Vec<Bytes>>().await?.concat();
            (found.worker, found.name) = (log.worker.0, log.name);
            found.lines = String::from_utf8_lossy(&text)
                .lines()
                .map(str::to_owned)
                .collect();
        }
        match found.worker {
            0 => Err(missing("log of this worker".to_owned()).into()),
            _ => Ok(found),
        }
    }

    /// The files that the sweep must keep.
    pub async fn used(&self, environment: &str) -> Result<Vec<Digest>, NodeError> {
        if environment != ENVIRONMENT {
            return Ok(Vec::new());
        }
        Ok(self.stored().await?.iter().map(|log| log.digest).collect())
    }

    /// All stored logs, the oldest first.
    async fn stored(&self) -> Result<Vec<Stored>, NodeError> {
        let mut all = self.documents.list(ENVIRONMENT, PREFIX).await?;
        all.sort_by_key(|(.., document)| document.id);
        let logs = all.iter().filter_map(|(name, _, document)| {
            let mut note = document.note.splitn(3, ' ');
            Some(Stored {
                number: name.strip_prefix(PREFIX)?.parse().ok()?,
                worker: WorkerId(note.next()?.parse().ok()?),
                digest: note.next()?.parse().ok()?,
                name: note.next()?.to_owned(),
            })
        });
        Ok(logs.collect())
    }

    /// Stores the log of each stream that ends. This server must lead.
    pub(crate) async fn lead(&self) {
        // These ended with an earlier term. Their workers have told other leaders more since.
        lock(&self.ended).clear();
        loop {
            self.wake.notified().await;
            tokio::time::sleep(STORE_AFTER).await;
            while let Err(why) = self.store_ended().await {
                tracing::info!(
                    why = why.message,
                    "workers' logs are not stored yet; it is tried again"
                );
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }

    async fn store_ended(&self) -> Result<(), ApiError> {
        let ended = lock(&self.ended).clone();
        // A leader of an older version would delete the files.
        if ended.is_empty() || self.documents.read(ENVIRONMENT, ListMembers).await?.version < HEALTH {
            return Ok(());
        }
        let mut taken = Vec::from_iter(self.stored().await?.iter().map(|log| (log.number, log.worker)));
        for (worker, log) in ended {
            let text = Bytes::from(lock(&log.tail).after(0).join("\n"));
            let file = Name::new(ENVIRONMENT, Digest::of(&text))?;
            self.files
                .put_for_client(&file, stream::iter([Ok(text)]).boxed())
                .await?;
            let note = format!("{} {} {}", worker.0, file.digest, log.name);
            let finish = Finish {
                note: note.clone(),
                lasts: LOG_LASTS,
                ..Finish::default()
            };
            let name = format!("{PREFIX}{}", take_number(&mut taken, worker));
            let after = self.documents.newest(ENVIRONMENT, &name).await?;
            self.documents
                .put(ENVIRONMENT, &name, after, note.into(), finish)
                .await?;
            forget(&self.ended, worker, &log);
            tracing::info!(%worker, name = log.name, "a worker's log is stored");
        }
        Ok(())
    }
}

/// The document for a worker's log: its own, or else a new one, or else the oldest. `taken` has the oldest first.
fn take_number(taken: &mut Vec<(usize, WorkerId)>, worker: WorkerId) -> usize {
    let number = match taken.iter().position(|(_, owner)| *owner == worker) {
        Some(own) => taken.remove(own).0,
        None if taken.len() >= LOGS_MAX => taken.remove(0).0,
        None => taken.iter().map(|(number, _)| number + 1).max().unwrap_or(0),
    };
    taken.push((number, worker));
    number
}

/// Removes a log, unless that of a later stream has replaced it.
fn forget(logs: &Logs, worker: WorkerId, log: &Arc<Log>) {
    let mut logs = lock(logs);
    if logs.get(&worker).is_some_and(|known| Arc::ptr_eq(known, log)) {
        logs.remove(&worker);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_replaces_that_of_its_worker_or_the_oldest() {
        let mut taken = Vec::new();
        for number in 0..LOGS_MAX {
            assert_eq!(take_number(&mut taken, WorkerId(number as u64)), number);
        }
        let numbers = [0, 9_000, 9_001].map(|worker| take_number(&mut taken, WorkerId(worker)));
        assert_eq!((numbers, taken.len()), ([0, 1, 2], LOGS_MAX));
    }
}
