//! Retries: tasks that went from a worker back to the queue, or to another worker. Each such task has a record: how
//! many of its attempts gave no result, its latest fence, and the time until which it waits.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use serde::{Deserialize, Serialize};

use crate::records::table::Table;
use crate::types::{EnvId, Fence, JobId, Time};

/// The history of a task that went back to the queue or to another worker. The counts leave out an attempt that made
/// the task fail for good. The record is kept until the job is deleted: its fence (`fence`) is needed to tell a stale
/// result of an earlier attempt from a repeated result of the last attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retry {
    /// Attempts that failed. Lost ones do not count.
    pub attempts: u32,
    /// Attempts that were lost: the worker's session ended, or the worker handed the photo back.
    pub losses: u32,
    /// The task's latest fence.
    pub fence: Fence,
    /// The earliest time at which the task may be given again; `None`: it is not waiting for another attempt.
    pub waiting: Option<Time>,
    /// Recogniser processes that crashed or timed out with the photo. If there are any, the photo is a suspect.
    pub deaths: u32,
    /// How many times the task was taken from one worker and given to another.
    pub reassigned: u32,
}

/// All retry records.
pub struct Retries {
    pub(crate) table: Table<(EnvId, JobId, u64), Retry>,
    /// Tasks whose retry backoff had ended when `mature` was last called.
    due: BTreeMap<JobId, BTreeSet<u64>>,
    /// Tasks that wait for another attempt and are not in `due`.
    later: BTreeSet<(Time, EnvId, JobId, u64)>,
    /// Suspects: tasks whose photo crashed a recogniser process, or made one time out.
    suspects: BTreeSet<(JobId, u64)>,
}

impl Retries {
    pub(crate) fn new(number: u8) -> Self {
        Retries {
            table: Table::new(number),
            due: BTreeMap::new(),
            later: BTreeSet::new(),
            suspects: BTreeSet::new(),
        }
    }

    /// The retry record of a task, if it has one.
    pub fn get(&self, env: EnvId, job: JobId, task: u64) -> Option<Retry> {
        self.table.get(&(env, job, task)).copied()
    }

    /// The tasks in this range whose retry backoff has ended, in order.
    pub fn due(&self, job: JobId, tasks: Range<u64>) -> impl Iterator<Item = u64> + '_ {
        let due = self.due.get(&job).into_iter();
        due.flat_map(move |due| due.range(tasks.clone())).copied()
    }

    /// The first task of a job, from the index `from` on, whose wait for another attempt is over.
    pub fn due_from(&self, job: JobId, from: u64) -> Option<u64> {
        self.due.get(&job)?.range(from..).next().copied()
    }

    /// The suspects among these tasks, in order: tasks whose photo crashed a recogniser process, or made one time out.
    pub fn suspects(&self, job: JobId, tasks: RangeInclusive<u64>) -> impl Iterator<Item = u64> + '_ {
        let found = self.suspects.range((job, *tasks.start())..=(job, *tasks.end()));
        found.map(|(_, task)| *task)
    }

    /// The earliest time at which a task's retry backoff ends; `None` if no task is in backoff.
    pub fn next_due(&self) -> Option<Time> {
        self.later.first().map(|(time, ..)| *time)
    }

    /// Marks tasks as ready for another attempt if their retry backoff has ended at `now`; returns their jobs.
    pub(crate) fn end_backoffs(&mut self, now: Time) -> Vec<(EnvId, JobId)> {
        let mut jobs = Vec::new();
        while let Some(&(time, env, job, task)) = self.later.first() {
            if time > now {
                break;
            }
            self.later.pop_first();
            self.due.entry(job).or_default().insert(task);
            jobs.push((env, job));
        }
        jobs
    }

    /// Undoes `mature` for tasks whose retry backoff has not ended at `now`, and returns their jobs. Such tasks can
    /// exist if this server was the leader before, and its clock was ahead.
    pub(crate) fn restore_backoffs(&mut self, now: Time) -> Vec<(EnvId, JobId)> {
        let waiting = |retry: &Retry| retry.waiting.filter(|until| *until > now);
        let early: Vec<_> = self
            .table
            .iter()
            .filter_map(|(key, retry)| Some((waiting(retry)?, *key)))
            .filter(|(_, (_, job, task))| self.due.get(job).is_some_and(|due| due.contains(task)))
            .collect();
        for (until, (env, job, task)) in &early {
            self.forget_waiting(*until, *env, *job, *task);
            self.later.insert((*until, *env, *job, *task));
        }
        early.into_iter().map(|(_, (env, job, _))| (env, job)).collect()
    }

    /// Makes a task wait until `retry.waiting`, to be given again then.
    pub(crate) fn wait(&mut self, env: EnvId, job: JobId, task: u64, retry: Retry) {
        let until = retry.waiting.expect("a waiting task");
        self.insert((env, job, task), retry);
        self.later.insert((until, env, job, task));
    }

    /// Stores a record, without making its task wait.
    pub(super) fn insert(&mut self, key: (EnvId, JobId, u64), retry: Retry) {
        self.table.insert(key, retry);
        if retry.deaths > 0 {
            self.suspects.insert((key.1, key.2));
        }
    }

    /// Ends a task's wait for another attempt, and records its new fence. Called when the task is assigned to a worker
    /// again, or when it is dropped as overdue.
    pub(crate) fn assign(&mut self, env: EnvId, job: JobId, task: u64, fence: Fence) {
        let retry = self.table.get_mut(&(env, job, task)).expect("a waiting task");
        let until = retry.waiting.take().expect("a waiting task");
        retry.fence = fence;
        self.forget_waiting(until, env, job, task);
    }

    /// Notes that a task was taken from a worker and given to another, with a new fence.
    pub(crate) fn reassign(&mut self, env: EnvId, job: JobId, task: u64, fence: Fence) {
        let key = (env, job, task);
        let mut retry = self.get(env, job, task).unwrap_or_default();
        assert!(retry.waiting.is_none(), "a task that is held does not wait");
        retry.fence = fence;
        retry.reassigned += 1;
        self.table.insert(key, retry);
    }

    /// The last task in the range whose retry record satisfies the predicate `which`.
    pub fn last_with(
        &self,
        env: EnvId,
        job: JobId,
        tasks: RangeInclusive<u64>,
        which: impl Fn(&Retry) -> bool,
    ) -> Option<u64> {
        let mut rows = self
            .table
            .range((env, job, *tasks.start())..=(env, job, *tasks.end()));
        rows.rfind(|(_, retry)| which(retry))
            .map(|((_, _, task), _)| *task)
    }

    /// Cancels the pending retries of all tasks of a cancelled job.
    pub(crate) fn cancel(&mut self, env: EnvId, job: JobId) {
        let waiting: Vec<(u64, Time)> = self
            .table
            .range((env, job, 0)..=(env, job, u64::MAX))
            .filter_map(|(key, retry)| retry.waiting.map(|until| (key.2, until)))
            .collect();
        for (task, until) in waiting {
            self.table.get_mut(&(env, job, task)).expect("just found").waiting = None;
            self.forget_waiting(until, env, job, task);
        }
    }

    /// Removes the record of a task whose job was deleted. Such a job had ended, so its tasks do not wait any more.
    pub(crate) fn forget(&mut self, key: (EnvId, JobId, u64)) {
        self.table.remove(&key);
        self.suspects.remove(&(key.1, key.2));
    }

    fn forget_waiting(&mut self, until: Time, env: EnvId, job: JobId, task: u64) {
        if self.later.remove(&(until, env, job, task)) {
            return;
        }
        let due = self.due.get_mut(&job).expect("it waits in one of the two");
        assert!(due.remove(&task));
        if due.is_empty() {
            self.due.remove(&job);
        }
    }

    pub(crate) fn reindex(&mut self) {
        self.due.clear();
        let suspects = self.table.iter().filter(|(_, retry)| retry.deaths > 0);
        self.suspects = suspects.map(|((_, job, task), _)| (*job, *task)).collect();
        self.later = self
            .table
            .iter()
            .filter_map(|((env, job, task), retry)| retry.waiting.map(|until| (until, *env, *job, *task)))
            .collect();
    }

    /// How many tasks of a job wait to be given again.
    pub(crate) fn waiting_of(&self, env: EnvId, job: JobId) -> u64 {
        let rows = self.table.range((env, job, 0)..=(env, job, u64::MAX));
        rows.filter(|(_, retry)| retry.waiting.is_some()).count() as u64
    }

    pub(crate) fn check(&self) {
        self.table.check();
        let waiting = self
            .table
            .iter()
            .filter(|(_, retry)| retry.waiting.is_some())
            .count();
        assert_eq!(
            waiting,
            self.later.len() + self.due.values().map(BTreeSet::len).sum::<usize>()
        );
        assert!(self.due.values().all(|tasks| !tasks.is_empty()));
        let suspects = self.table.iter().filter(|(_, retry)| retry.deaths > 0);
        let suspects = suspects.map(|((_, job, task), _)| (*job, *task));
        assert!(suspects.collect::<BTreeSet<_>>() == self.suspects);
    }
}
