//! The command that marks deadlines as passed. Photos that had not ended by then are counted as late. In the queue,
//! they go behind those of the same priority that can still be in time. If their job drops late photos, they fail
//! instead, but not while a worker holds them.
//!
//! All photos of one append have the same deadline. So an entry names appends, and no deadline is stored for single
//! photos. Whether a deadline has passed depends on the entry's time.

use super::jobs::{Job, TaskEnd};
use crate::command::Command;
use crate::event::{Cause, Fact};
use crate::limits::{OVERDUE_APPENDS_MAX, OVERDUE_TASKS_MAX};
use crate::records::kept::ResultsRecord;
use crate::records::key::result_key;
use crate::records::rows::{Row, RowsBuilder};
use crate::records::table::encode;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, Fence, JobId, Time, WorkerId};

/// The message that is recorded for a photo that is dropped while no worker holds it.
const DROPPED: &[u8] = b"its deadline passed before it was given to a worker";

impl State {
    /// The command that marks the deadlines that have passed at `now`, as many as one entry may; `None` if there are
    /// none.
    pub fn overdue_at(&self, now: Time) -> Option<Command> {
        let (mut tasks, mut appends) = (0, Vec::new());
        for (env, job, first) in self.jobs.past_due(now).take(OVERDUE_APPENDS_MAX) {
            tasks += self
                .jobs
                .appends
                .get(&(env, job, first))
                .map_or(0, |note| note.count);
            appends.push((job, first));
            if tasks >= OVERDUE_TASKS_MAX {
                break;
            }
        }
        (!appends.is_empty()).then_some(Command::Overdue { appends })
    }

    pub(crate) fn overdue(
        &mut self,
        context: &mut Context,
        appends: &[(JobId, u64)],
    ) -> Result<Reply, CommandError> {
        let mut late = 0;
        for (id, first) in appends.iter().take(OVERDUE_APPENDS_MAX) {
            late += self.append_is_late(context, *id, *first);
        }
        Ok(Reply::Overdue { late })
    }

    /// Marks the deadline of an append as passed, and returns how many of its photos have not ended. Does nothing if
    /// the deadline has not passed, or if an earlier append of the job is not marked yet.
    fn append_is_late(&mut self, context: &mut Context, id: JobId, first: u64) -> u64 {
        let Some((env, job)) = self.jobs.get(id) else {
            return 0;
        };
        let note = self.jobs.appends.get(&(env, id, first)).copied();
        let over = note.filter(|note| note.due.is_some_and(|due| due < context.at));
        let Some(note) = over.filter(|_| job.phase.is_live() && job.late_to == first) else {
            return 0;
        };
        let drop_late = self.specs.get(job.spec).is_some_and(|spec| spec.drop_late);
        let end = first + note.count;
        let late = self.jobs.unended_in(env, id, first..end);
        self.jobs
            .counted_late(env, id, first, note.due.expect("filtered"));
        let job = self.jobs.get_mut(env, id).expect("just found");
        (job.late_to, job.late, job.changed) = (end, job.late + late, context.id);
        if late > 0 {
            let count = note.count;
            context.emit(env, Some(id), Fact::TasksLate { first, count, late });
        }
        if drop_late {
            self.drop_waiting(context, env, id, first, end);
        }
        self.finish_if_ended(context, env, id);
        self.requeue(env, id);
        late
    }

    /// Drops the tasks in `first..end` that wait for their first attempt or for another one: they fail for good.
    fn drop_waiting(&mut self, context: &mut Context, env: EnvId, id: JobId, first: u64, end: u64) {
        let job = self.jobs.get_mut(env, id).expect("just found");
        let fresh = job.fresh;
        job.fresh = fresh.max(end);
        let fence = Fence(context.index);
        let mut dropped: Vec<(u64, u64)> = Vec::new();
        for task in first..end {
            let waits = self.retries.get(env, id, task);
            let waits = waits.is_some_and(|retry| retry.waiting.is_some());
            if waits {
                // Giving the task a new fence ends its retry backoff. Results of earlier attempts have older fences, so
                // they stay stale.
                self.retries.assign(env, id, task, fence);
            }
            match dropped.last_mut() {
                _ if !waits && task < fresh => {}
                Some((_, last)) if *last + 1 == task => *last = task,
                _ => dropped.push((task, task)),
            }
        }
        for (first, last) in dropped {
            self.drop_tasks(context, env, id, first, last - first + 1);
        }
    }

    fn drop_tasks(&mut self, context: &mut Context, env: EnvId, id: JobId, first: u64, count: u64) {
        let mut rows = RowsBuilder::default();
        let row = Row {
            started: Time(0),
            ended: Time(0),
            output: DROPPED,
        };
        (0..count).for_each(|_| rows.push(row));
        let record = ResultsRecord {
            fence: Fence(context.index),
            worker: WorkerId(0),
            cause: Some(Cause::Dropped),
            recorded: context.at,
            version: None,
            steps: Vec::new(),
            rows: rows.finish(),
        };
        self.jobs.set_ends(env, id, first, count, TaskEnd::Failed);
        let (key, value) = (result_key(env, id, first), encode(&record));
        let job = self.jobs.get_mut(env, id).expect("just found");
        job.keep(&key, &value);
        job.failed += count;
        job.dropped += count;
        context.kept.push((key, value));
        let mut counts = self.environments.counts_mut(env);
        counts.waiting -= count;
        counts.failed += count;
        context.emit(env, Some(id), Fact::Dropped { first, count });
    }

    /// How many of the tasks that end now are late and were not counted as late before.
    pub(crate) fn late_now(&self, env: EnvId, id: JobId, first: u64, count: u64, at: Time) -> u64 {
        let Some(job) = self.jobs.get_in(env, id).filter(|job| job.deadline.is_some()) else {
            return 0;
        };
        let late = |task: &u64| self.jobs.due(env, id, job, *task).is_some_and(|due| due < at);
        (first.max(job.late_to)..first + count).filter(late).count() as u64
    }

    /// True if a task is marked as late and its job drops late photos.
    pub(crate) fn is_dropped(&self, job: &Job, task: u64) -> bool {
        task < job.late_to && self.specs.get(job.spec).is_some_and(|spec| spec.drop_late)
    }
}
