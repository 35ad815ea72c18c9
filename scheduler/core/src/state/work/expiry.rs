//! The command that deletes expired idempotency keys, and expired jobs with all their records. The leader names what
//! has expired, and `apply` checks it again. The entry also deletes secrets, documents and records of workers'
//! certificates that have expired. The number of rows that one entry deletes is bounded, however large a job was.
//! Jobs, keys and documents do not age in [outages](crate::state::Outages).

use crate::command::Command;
use crate::event::Fact;
use crate::limits::{EXPIRE_JOBS_MAX, EXPIRE_KEYS_MAX, UPLOAD_ADD_WITHIN};
use crate::records::key::kept_range;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, JobId, Time};

impl State {
    /// Builds the command that deletes what has expired at `now`, up to the limit for one log entry. The command also
    /// deletes rows that are left over from deleted jobs. `None` if there is nothing to delete.
    pub fn expire_command(&self, now: Time) -> Option<Command> {
        let mut keys = Vec::new();
        for env in self.keys.environments() {
            let room = EXPIRE_KEYS_MAX - keys.len();
            let due = self.keys.of(env).take(room);
            keys.extend(due.take_while(|job| self.key_has_expired(env, *job, now)));
            // If this environment added none, the command is full, or all further keys are younger.
            if keys.len() + room == EXPIRE_KEYS_MAX {
                break;
            }
        }
        let keep = self.meta().settings.retention;
        let ended_before = self.outages.before(now, keep);
        let jobs = self.jobs.ended_by(ended_before);
        let jobs = jobs.filter(|job| !self.is_needed_by_visit(*job) && !self.guards_receipt(*job, now));
        let jobs: Vec<JobId> = jobs.take(EXPIRE_JOBS_MAX).collect();
        let nothing = keys.is_empty() && jobs.is_empty() && self.remains.is_empty();
        let uptime = self.outages.uptime(now);
        let others = self.access.has_expired(now)
            || self.documents.has_expired(uptime)
            || self.expired_upload(now).is_some()
            || self.visits.timed_out(uptime).is_some();
        (!nothing || others).then_some(Command::Expire { keys, jobs })
    }

    /// True if the job's visit has a file whose receipt is not too old yet. Deleting the job archives the visit, which
    /// then forgets its deleted photos. Another photo could take such a file while the sweep deletes it.
    fn guards_receipt(&self, job: JobId, now: Time) -> bool {
        let key = self.jobs.get(job).and_then(|(env, _)| self.visit_of(env, job));
        let photos = key.iter().flat_map(|key| self.uploads.of(key)).rev();
        photos
            .filter_map(|photo| photo.sent.file)
            .any(|file| now.0 < file.id.at.0.saturating_add(UPLOAD_ADD_WITHIN))
    }

    /// True if the idempotency key with which a job was opened has expired.
    pub(crate) fn key_has_expired(&self, env: EnvId, job: JobId, now: Time) -> bool {
        self.key_until(env, job) <= now
    }

    /// When the idempotency key with which a job was opened expires.
    pub(crate) fn key_until(&self, env: EnvId, job: JobId) -> Time {
        let job = self
            .jobs
            .get_in(env, job)
            .expect("a job is kept as long as its key");
        self.outages.after(job.opened, self.meta().settings.key_for)
    }

    pub(crate) fn expire(
        &mut self,
        context: &mut Context,
        keys: &[JobId],
        jobs: &[JobId],
    ) -> Result<Reply, CommandError> {
        let mut forgotten = 0;
        for job in keys.iter().take(EXPIRE_KEYS_MAX) {
            if let Some((env, _)) = self.jobs.get(*job)
                && self.key_has_expired(env, *job, context.at)
                && self.keys.remove(env, *job)
            {
                forgotten += 1;
            }
        }
        if forgotten > 0 {
            context.emit(EnvId::default(), None, Fact::KeysForgotten { count: forgotten });
        }
        let mut rows = self.meta().settings.expire_rows as usize;
        self.access.expire(context.index, context.at, &mut rows);
        self.expire_documents_and_visits(context, &mut rows);
        self.expire_uploads(context, &mut rows);
        self.clear_remains(&mut rows);
        let mut deleted = Vec::new();
        for job in jobs.iter().take(EXPIRE_JOBS_MAX) {
            if rows == 0 {
                break;
            }
            if let Some(env) = self.has_expired(*job, context.at)
                && !self.is_needed_by_visit(*job)
            {
                self.delete(context, env, *job, &mut rows);
                deleted.push(*job);
            }
        }
        self.drop_kept(context, &mut deleted);
        Ok(Reply::Expired {
            keys: forgotten,
            jobs: deleted.len(),
        })
    }

    fn has_expired(&self, job: JobId, now: Time) -> Option<EnvId> {
        let (env, job) = self.jobs.get(job)?;
        let until = self.outages.after(job.ended?, self.meta().settings.retention);
        (until <= now).then_some(env)
    }

    /// Deletes a job. Its own record and the records of its tasks' outcomes are deleted at once. Of its records of
    /// appends and retries, up to `rows` are deleted. If some are left, the job is listed in `remains`, and later
    /// entries delete them.
    fn delete(&mut self, context: &mut Context, env: EnvId, id: JobId, rows: &mut usize) {
        self.keys.remove(env, id);
        self.leave_visit(env, id);
        let (job, pages) = self.jobs.remove(env, id);
        *rows = rows.saturating_sub(1 + pages);
        self.specs.release(env, job.spec);
        self.answer_jobs.remove(&(env, id));
        self.bulk.remove(env, id);
        let mut counts = self.environments.counts_mut(env);
        counts.succeeded -= job.succeeded;
        counts.failed -= job.failed;
        counts.cancelled -= job.cancelled();
        counts.deleted += job.tasks;
        drop(counts);
        let whole = self.clear(env, id, rows);
        if !whole {
            self.remains.insert((env, id), ());
        }
        context.emit(env, Some(id), Fact::JobDeleted { tasks: job.tasks });
    }

    /// Deletes rows that are left over from jobs that earlier log entries deleted. `rows` is the most that may be
    /// deleted, and is lowered by the number deleted.
    fn clear_remains(&mut self, rows: &mut usize) {
        while *rows > 0 {
            let first = self.remains.iter().next().map(|(key, ())| *key);
            let Some((env, id)) = first else { return };
            if self.clear(env, id, rows) {
                self.remains.remove(&(env, id));
            }
        }
    }

    /// Deletes a deleted job's records of appends and retries. `rows` is the most that may be deleted, and is lowered
    /// by the number deleted. Returns true if nothing is left.
    pub(super) fn clear(&mut self, env: EnvId, id: JobId, rows: &mut usize) -> bool {
        let all = (env, id, 0)..=(env, id, u64::MAX);
        let appends: Vec<_> = self
            .jobs
            .appends
            .range(all.clone())
            .take(*rows + 1)
            .map(|(key, _)| *key)
            .collect();
        for key in appends.iter().take(*rows) {
            self.jobs.appends.remove(key);
        }
        let left = rows.saturating_sub(appends.len());
        let retries: Vec<_> = self
            .retries
            .table
            .range(all)
            .take(left + 1)
            .map(|(key, _)| *key)
            .collect();
        for key in retries.iter().take(left) {
            self.retries.forget(*key);
        }
        let whole = appends.len() <= *rows && retries.len() <= left;
        *rows = left.saturating_sub(retries.len());
        whole
    }

    /// Orders the deletion of deleted jobs' kept records from disk, as ranges of keys. Deleted jobs without another job
    /// between them share one range.
    fn drop_kept(&self, context: &mut Context, deleted: &mut [JobId]) {
        deleted.sort_unstable();
        // Memory does not know where the jobs of past visits lie.
        let knows_all = self.past.sum(|past| past.jobs) == 0;
        for group in deleted.chunk_by(|a, b| knows_all && !self.jobs.has_any(*a..*b)) {
            let (first, last) = (group[0], group[group.len() - 1]);
            context.kept_gone.push(kept_range(first, last));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Assign, AssignReason, Plan};
    use crate::command::{ENTRY_VERSION, Entry, Join, Open, Spec, TaskResults};
    use crate::event::Cause;
    use crate::limits::{APPEND_PHOTOS_MAX, EXPIRE_ROWS_MAX, RETENTION};
    use crate::records::rows::{Row, RowsBuilder};
    use crate::types::*;

    struct Log(State, Time);

    impl Log {
        /// Applies a command; returns its reply and how many rows it changed.
        fn apply(&mut self, command: Command) -> (Result<Reply, CommandError>, usize) {
            self.1.0 += 1;
            let entry = Entry {
                version: ENTRY_VERSION,
                at: self.1,
                by: Caller {
                    environment: "default".into(),
                    actor: String::new(),
                    from: String::new(),
                },
                trace: TraceId::default(),
                command,
            };
            let applied = self.0.apply(self.0.applied() + 1, 1, Some(&entry));
            let changed = self.0.take_changes().len();
            self.0.check();
            (applied.reply, changed)
        }
    }

    fn large_job(log: &mut Log, photos: u64) -> JobId {
        let list = |count: u64| {
            let uri = |n| format!("file:///{n}");
            (0..count).map(uri).collect()
        };
        let open = Open {
            key: b"key".to_vec(),
            spec: Spec {
                recogniser: "noop".into(),
                ..Spec::default()
            },
            photos: Default::default(),
            ..Open::default()
        };
        let Ok(Reply::Opened { job, .. }) = log.apply(Command::Open(Box::new(open))).0 else {
            panic!("it is taken")
        };
        let each = APPEND_PHOTOS_MAX as u64;
        for offset in (0..photos).step_by(APPEND_PHOTOS_MAX) {
            let photos = list(each.min(photos - offset));
            log.apply(Command::Append { job, offset, photos }).0.unwrap();
        }
        job
    }

    /// Each photo was handed back once, so each has a retry row. Deleting these rows takes several log entries, but the
    /// job itself is gone after the first.
    #[test]
    fn a_large_job_goes_in_pieces() {
        let mut log = Log(State::new(), Time(1_000_000 * SECOND));
        let photos = 2 * EXPIRE_ROWS_MAX as u64;
        let job = large_job(&mut log, photos);
        let join = Join {
            name: "w".into(),
            nonce: 1,
            slots: 1,
            resources: Resources::default(),
            pool: Pool::default(),
            recognisers: vec![Recogniser {
                name: "noop".into(),
                digest: Vec::new(),
                concurrency: 0,
                resources: Default::default(),
                inputs: None,
            }],
            version: String::new(),
            up: 0,
            platform: None,
        };
        let Ok(Reply::Joined { worker }) = log.apply(Command::WorkerJoined(Box::new(join))).0 else {
            panic!("it joins")
        };
        let reason = AssignReason::FreeSlot {
            rank: 0,
            candidates: 1,
        };
        let assign = vec![Assign {
            worker,
            job,
            first: 0,
            count: photos,
            reason,
        }];
        log.apply(Command::ApplyPlan(Plan {
            at: 0,
            assign,
            ..Plan::default()
        }))
        .0
        .unwrap();
        let row = Row {
            started: Time(0),
            ended: Time(0),
            output: &[],
        };
        let mut rows = RowsBuilder::default();
        (0..photos).for_each(|_| rows.push(row));
        let report = TaskResults {
            job,
            first: 0,
            fence: Fence(log.0.applied()),
            cause: Some(Cause::Released),
            rows: rows.finish(),
            logs: Vec::new(),
            is_excused: false,
            steps: Vec::new(),
            version: None,
        };
        let results = vec![report];
        log.apply(Command::RecordResults { worker, results }).0.unwrap();
        log.apply(Command::Cancel { job }).0.unwrap();
        assert_eq!(log.0.retries.table.len() as u64, photos);

        assert_eq!(log.0.expire_command(log.1), None);
        log.1.0 += RETENTION;
        let mut entries = 0;
        while let Some(expire) = log.0.expire_command(log.1) {
            let (reply, changed) = log.apply(expire);
            let jobs = usize::from(entries == 0);
            assert_eq!(
                reply,
                Ok(Reply::Expired {
                    keys: jobs as u64,
                    jobs
                })
            );
            // Besides the deleted rows, an entry changes five: the job's idempotency key, its spec, its row in
            // `remains`, the environment's counts, and the cluster's `Meta` record.
            assert!(changed <= EXPIRE_ROWS_MAX + 5, "{changed} rows in one entry");
            assert!(log.0.jobs.get(job).is_none());
            entries += 1;
        }
        assert_eq!(entries, 3);
        assert!(log.0.retries.table.is_empty() && log.0.jobs.appends.is_empty());
        assert!(log.0.specs.table.is_empty() && log.0.keys.table.is_empty());
        let counts = log.0.environments.get(EnvId(1)).unwrap().counts;
        assert_eq!((counts.submitted, counts.deleted), (photos, photos));
    }
}
