//! Reads kept records, which are only on disk: photo lists, results, attempts, audit records and documents. See
//! [`Reader`].

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use rebound_core::query::{FetchAudit, FetchDocument, FetchPhotos, FetchResults, TaskView};
use rebound_core::records::table::decode;
use rebound_core::records::{Joined, Photos, audit_key, document_key};
use rebound_core::records::{KeptTable, kept_prefix, kept_task, photos_key, result_key};
use rebound_core::records::{ResultsRecord, result_of};
use rebound_core::replica::DesiredRun;
use rebound_core::state::audit::AuditRecord;
use rebound_core::types::{EnvId, Index, JobId};
use rebound_service::backend::{
    AuditPage, KeptRecords, LoadError, PhotoList, ResultsPage, Revision, TaskRecords,
};
use rocksdb::{Direction, IteratorMode};

use super::Disk;

/// Total size of outputs and URIs at which a page of results is complete, in bytes, so that an answer fits into one
/// message. Compressed outputs count with their content. A page of audit records is at most this large.
pub const RESULTS_PAGE_BYTES: usize = 2 * 1024 * 1024;
/// Maximum number of attempts shown for one task. The limit applies to attempts that did not end the task; the earliest
/// ones are shown.
pub const ATTEMPTS_SHOWN_MAX: usize = 64;

/// Shorter photo lists are not cached. They are quick to read, and many small jobs would push out the lists of a large
/// one.
const CACHED_PHOTOS_MIN: u64 = 64;

/// The error for a kept record that should be on disk but is missing.
#[derive(Debug, thiserror::Error)]
#[error("kept record of job {job}, task {task}: {why}")]
pub struct ReadError {
    job: JobId,
    task: u64,
    why: &'static str,
}

fn absent(job: JobId, task: u64) -> ReadError {
    let why = "no photo list has it";
    ReadError { job, task, why }
}

/// The photos that one request added to a job, and the index of the first one.
type List = (u64, Photos);

fn has((first, photos): &List, task: u64) -> bool {
    task.checked_sub(*first).is_some_and(|at| at < photos.len())
}

/// The key and the value of a kept record.
type Pair = (Box<[u8]>, Box<[u8]>);

/// Reads kept records, with a small cache of photo lists.
pub struct Reader {
    pub(super) disk: Arc<Disk>,
    lists: Mutex<ListCache>,
}

impl Reader {
    /// Creates a reader that caches up to `lists_max` photo lists. Each holds the photos that one request added to a
    /// job.
    pub fn new(disk: Arc<Disk>, lists_max: usize) -> Reader {
        Reader {
            disk,
            lists: Mutex::new(ListCache {
                lists: BTreeMap::new(),
                uses: 0,
                max: lists_max,
            }),
        }
    }

    /// The URIs of the photos in a worker's run, in order.
    pub fn uris(&self, run: &DesiredRun) -> Result<Joined, ReadError> {
        self.consistent(|| self.uris_of(run.env, run.job, run.first..run.last + 1))
    }

    /// The URIs of consecutive tasks' photos.
    fn uris_of(&self, env: EnvId, job: JobId, tasks: Range<u64>) -> Result<Joined, ReadError> {
        let (mut uris, mut task) = (Joined::default(), tasks.start);
        while task < tasks.end {
            let (first, photos) = self.list(env, job, task)?;
            match uris.add(photos.slice(task - first, tasks.end - task)) {
                0 => return Err(absent(job, task)),
                more => task += more,
            }
        }
        Ok(uris)
    }

    /// Repeats a read if a received snapshot replaced the records meanwhile: the old records are then deleted
    /// immediately, so the read may have missed some.
    pub(super) fn consistent<T>(&self, read: impl Fn() -> T) -> T {
        loop {
            let before = self.disk.live();
            let found = read();
            if self.disk.live() == before {
                return found;
            }
        }
    }

    /// Reads records of a job with this many tasks. If nothing is found, the job may have been deleted meanwhile.
    fn of_job<T>(
        &self,
        (env, job, tasks): (EnvId, JobId, u64),
        read: impl Fn() -> Result<T, ReadError>,
        is_empty: impl Fn(&T) -> bool,
    ) -> Result<T, LoadError> {
        self.consistent(|| {
            let found = read();
            if found.as_ref().ok().is_none_or(&is_empty) && tasks > 0 && self.is_gone(env, job) {
                return Err(LoadError::JobGone(job));
            }
            found.map_err(|error| LoadError::Unreadable(error.to_string()))
        })
    }

    /// True if the job has no photo list on disk, which means that it was deleted after the caller's request arrived.
    fn is_gone(&self, env: EnvId, job: JobId) -> bool {
        let prefix = kept_prefix(KeptTable::Photos, env, job);
        let mode = IteratorMode::From(&prefix, Direction::Forward);
        let first = self.disk.db.iterator_cf(self.disk.kept(), mode).next();
        !matches!(first, Some(Ok((key, _))) if key.starts_with(&prefix))
    }

    /// The photo list that contains a task.
    fn list(&self, env: EnvId, job: JobId, task: u64) -> Result<List, ReadError> {
        let lists = || self.lists.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(list) = lists().with(env, job, task) {
            return Ok(list);
        }
        let list = self.read_list(env, job, task)?;
        if list.1.len() >= CACHED_PHOTOS_MIN {
            lists().put((env, job, list.0), list.1.clone());
        }
        Some(list)
            .filter(|list| has(list, task))
            .ok_or_else(|| absent(job, task))
    }

    /// The last photo list that begins at or before a task.
    fn read_list(&self, env: EnvId, job: JobId, task: u64) -> Result<List, ReadError> {
        let key = photos_key(env, job, task);
        // A job's first list has a known key, and a lookup costs far less than a search through all files.
        if task == 0 {
            let found = self.intact(self.disk.db.get_pinned_cf(self.disk.kept(), key));
            return Ok((0, self.intact(decode(&found.ok_or_else(|| absent(job, task))?))));
        }
        let found = self.at_or_before(&key);
        let (key, value) = found.ok_or_else(|| absent(job, task))?;
        let first = kept_task(&key).filter(|_| key.starts_with(&kept_prefix(KeptTable::Photos, env, job)));
        let first = first.ok_or_else(|| absent(job, task))?;
        Ok((first, self.intact(decode(&value))))
    }

    fn read_results(&self, fetch: &FetchResults) -> Result<ResultsPage, ReadError> {
        let FetchResults {
            env,
            job,
            first,
            limit,
            tasks,
        } = *fetch;
        let prefix = kept_prefix(KeptTable::Results, env, job);
        let first_task = |key: &[u8]| kept_task(key).filter(|_| key.starts_with(&prefix));
        let mut records = self.disk.db.raw_iterator_cf(self.disk.kept());
        let key = result_key(env, job, first);
        // One record can hold the results of several tasks, so the scan may have to start at an earlier task's key.
        if first > 0 {
            records.seek_for_prev(&key);
            self.intact(records.status());
        }
        if records.key().and_then(first_task).is_none() {
            records.seek(&key);
        }
        let (mut results, mut bytes) = (Vec::new(), 0);
        while let Some((begin, value)) = records.key().and_then(first_task).zip(records.value()) {
            let record: ResultsRecord = self.intact(decode(value));
            let wanted = begin.max(first)..begin + record.rows.len();
            let Joined { uris, lengths } = self.uris_of(env, job, wanted.clone())?;
            let mut uris = uris.as_str();
            let found = record.iter().skip((wanted.start - begin) as usize);
            for ((task, result), length) in wanted.clone().zip(found).zip(lengths) {
                if results.len() >= limit as usize || bytes >= RESULTS_PAGE_BYTES {
                    let next = Some(task);
                    return Ok(ResultsPage { results, next });
                }
                let (uri, rest) = uris.split_at(length as usize);
                uris = rest;
                bytes += result.output.plain_len() + uri.len();
                results.push((task, uri.to_owned(), result));
            }
            if wanted.end >= tasks {
                break;
            }
            records.next();
        }
        self.intact(records.status());
        Ok(ResultsPage { results, next: None })
    }

    /// The last kept record whose key is less than or equal to `key`.
    fn at_or_before(&self, key: &[u8]) -> Option<Pair> {
        let mode = IteratorMode::From(key, Direction::Reverse);
        let found = self.disk.db.iterator_cf(self.disk.kept(), mode).next();
        found.map(|item| self.intact(item))
    }

    /// Unwraps what was read. An unreadable record ends the process, like a failed write: otherwise answers would lack
    /// the record for as long as this server leads, although other servers have it.
    pub(super) fn intact<T, E: std::fmt::Display>(&self, read: Result<T, E>) -> T {
        read.unwrap_or_else(|why| {
            panic!(
                "data_dir {}: a record is unreadable, so this server stops: {why}; if that is so again, replace it with \
                 a server of a new id and an empty directory (rebound operator add --replace)",
                self.disk.dir.display()
            )
        })
    }

    /// Audit records, beginning with number `first`: at most `limit`, and no more than fit into one answer.
    fn read_audit(&self, first: u64, limit: u32) -> Vec<AuditRecord> {
        let (from, end) = (audit_key(first), audit_key(u64::MAX));
        let mode = IteratorMode::From(&from, Direction::Forward);
        let all = self.disk.db.iterator_cf(self.disk.kept(), mode);
        let all = all
            .map(|item| self.intact(item))
            .take_while(|(key, _)| **key < end[..]);
        let records = all.take(limit as usize).scan(0, |bytes, (_, value)| {
            *bytes += value.len();
            (*bytes <= RESULTS_PAGE_BYTES).then(|| self.intact(decode(&value)))
        });
        records.collect()
    }

    /// Reads and joins these parts of a document's revision. Skips parts that were deleted after the caller's request
    /// arrived; the content is then shorter than the revision's recorded length.
    fn content(&self, id: Index, parts: Range<u32>) -> Vec<u8> {
        let keys = parts.map(|part| document_key(id, part));
        let read = |key: Vec<u8>| self.intact(self.disk.db.get_cf(self.disk.kept(), key));
        keys.filter_map(read).flatten().collect()
    }

    fn read_task(&self, view: TaskView) -> Result<TaskRecords, ReadError> {
        let TaskView { env, job, task, .. } = view;
        let uri = self.uris_of(env, job, task..task + 1)?.uris;
        let before = self.at_or_before(&result_key(env, job, task));
        let record = before.and_then(|(key, value)| self.intact(result_of(&key, &value, env, job, task)));
        let of_task = |table| {
            let mut prefix = kept_prefix(table, env, job);
            prefix.extend_from_slice(&task.to_be_bytes());
            let all = self
                .disk
                .db
                .iterator_cf(self.disk.kept(), IteratorMode::From(&prefix, Direction::Forward));
            let all = all.take(ATTEMPTS_SHOWN_MAX).map(|item| self.intact(item));
            all.take_while(move |(key, _)| key.starts_with(&prefix))
                .map(|(_, value)| value)
        };
        let attempts = of_task(KeptTable::Attempts)
            .map(|value| self.intact(decode(&value)))
            .collect();
        let logs = of_task(KeptTable::Logs)
            .map(|value| self.intact(decode(&value)))
            .collect();
        Ok(TaskRecords {
            view,
            uri,
            record,
            attempts,
            logs,
        })
    }
}

impl KeptRecords for Reader {
    fn results(&self, fetch: FetchResults) -> Result<ResultsPage, LoadError> {
        let job = (fetch.env, fetch.job, fetch.tasks);
        self.of_job(job, || self.read_results(&fetch), |page| page.results.is_empty())
    }

    fn photos(&self, fetch: FetchPhotos) -> Result<PhotoList, LoadError> {
        let FetchPhotos {
            env,
            job,
            task,
            tasks,
        } = fetch;
        let (first, photos) = self.of_job((env, job, tasks), || self.list(env, job, task), |_| false)?;
        Ok(PhotoList { first, photos })
    }

    fn task(&self, view: TaskView) -> Result<TaskRecords, LoadError> {
        let job = (view.env, view.job, view.task + 1);
        self.of_job(job, || self.read_task(view.clone()), |task| task.record.is_none())
    }

    fn audit(&self, fetch: FetchAudit) -> Result<AuditPage, LoadError> {
        let FetchAudit { span, first, limit } = fetch;
        let records = self.consistent(|| self.read_audit(first, limit));
        Ok(AuditPage { records, span })
    }

    fn document(&self, fetch: FetchDocument) -> Result<Revision, LoadError> {
        Ok(Revision {
            content: self.consistent(|| self.content(fetch.document.id, fetch.parts.clone())),
            revision: fetch.revision,
            document: *fetch.document,
        })
    }
}

/// A cache of photo lists that evicts the least recently used one.
struct ListCache {
    lists: BTreeMap<(EnvId, JobId, u64), (Photos, u64)>,
    uses: u64,
    max: usize,
}

impl ListCache {
    fn with(&mut self, env: EnvId, job: JobId, task: u64) -> Option<List> {
        let (key, (photos, used)) = self
            .lists
            .range_mut((env, job, 0)..=(env, job, task))
            .next_back()?;
        let list = Some((key.2, photos.clone())).filter(|list| has(list, task))?;
        self.uses += 1;
        *used = self.uses;
        Some(list)
    }

    fn put(&mut self, key: (EnvId, JobId, u64), list: Photos) {
        if self.lists.len() >= self.max
            && let Some(oldest) = self
                .lists
                .iter()
                .min_by_key(|(_, (_, used))| *used)
                .map(|(key, _)| *key)
        {
            self.lists.remove(&oldest);
        }
        self.uses += 1;
        self.lists.insert(key, (list, self.uses));
    }
}
