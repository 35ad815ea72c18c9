//! The backlog: how many photos have not ended, by spec and deadline. Machines are bought for these.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Jobs, TaskEnd};
use crate::limits::PAGE_TASKS;
use crate::types::{EnvId, JobId, SECOND, SpecId, Time};

/// The number of unfinished photos of live jobs, by spec and by the second in which they are due. Photos without a
/// deadline are counted under [`NEVER`].
pub(super) type Backlog = BTreeMap<SpecId, BTreeMap<u64, u64>>;

/// The backlog's key for photos without a deadline: the greatest possible second, so that they sort last.
const NEVER: u64 = u64::MAX / SECOND;

fn second_of(due: Option<Time>) -> u64 {
    due.map_or(NEVER, |due| due.0 / SECOND)
}

pub(super) fn add_to(backlog: &mut Backlog, spec: SpecId, due: Option<Time>, photos: u64) {
    if photos > 0 {
        let of_spec = backlog.entry(spec).or_default();
        *of_spec.entry(second_of(due)).or_default() += photos;
    }
}

fn take_from(backlog: &mut Backlog, spec: SpecId, due: Option<Time>, photos: u64) {
    if photos == 0 {
        return;
    }
    let second = second_of(due);
    let of_spec = backlog.get_mut(&spec).expect("it was added");
    let left = of_spec.get_mut(&second).expect("it was added");
    *left -= photos;
    if *left == 0 {
        of_spec.remove(&second);
    }
    if of_spec.is_empty() {
        backlog.remove(&spec);
    }
}

impl Jobs {
    /// Removes tasks of a live job from the backlog, because they end now or their job is cancelled. Tasks that ended
    /// earlier are not in the backlog any more.
    pub(crate) fn leave_backlog(&mut self, env: EnvId, id: JobId, tasks: Range<u64>) {
        let spec = self.table.get(&(env, id)).expect("a known job").spec;
        let mut from = tasks.start;
        while from < tasks.end {
            let (first, note) = self.append_of(env, id, from).expect("an append brought the task");
            let (due, to) = (note.due, tasks.end.min(first + note.count));
            let photos = self.unended_in(env, id, from..to);
            take_from(&mut self.backlog, spec, due, photos);
            from = to;
        }
    }

    /// How many of these tasks have not ended.
    pub(crate) fn unended_in(&self, env: EnvId, id: JobId, tasks: Range<u64>) -> u64 {
        let pages = tasks.start / PAGE_TASKS..tasks.end.div_ceil(PAGE_TASKS);
        let of_page = |number: u64| {
            let from = tasks.start.max(number * PAGE_TASKS);
            let to = tasks.end.min((number + 1) * PAGE_TASKS);
            let Some(page) = self.pages.get(&(env, id, number)) else {
                return to - from;
            };
            let unended = |task: &u64| page.get(task % PAGE_TASKS) == TaskEnd::Unended;
            (from..to).filter(unended).count() as u64
        };
        pages.map(of_page).sum()
    }

    /// Jobs that have tasks to give, each with its spec, the oldest first.
    pub fn queued_by_age(&self) -> impl Iterator<Item = (JobId, SpecId)> + '_ {
        self.queued_as.iter().map(|(job, (spec, _))| (*job, *spec))
    }

    /// Specs that have photos which have not ended.
    pub fn unended_specs(&self) -> impl Iterator<Item = SpecId> + '_ {
        self.backlog.keys().copied()
    }

    /// Photos of a spec that have not ended, by the second in which they are due, the earliest first. Those without a
    /// deadline come last.
    pub fn unended(&self, spec: SpecId) -> impl Iterator<Item = (Option<Time>, u64)> + '_ {
        let due = |second: u64| (second != NEVER).then(|| Time(second * SECOND));
        let of_spec = self.backlog.get(&spec).into_iter().flatten();
        of_spec.map(move |(second, photos)| (due(*second), *photos))
    }

    /// True if photos of a spec have not ended and have no deadline.
    pub fn has_undated(&self, spec: SpecId) -> bool {
        self.backlog
            .get(&spec)
            .is_some_and(|due| due.contains_key(&NEVER))
    }

    pub(super) fn sum_of_backlog(&self) -> Backlog {
        let mut backlog = Backlog::new();
        for ((env, id, first), note, job) in self.live_appends() {
            let photos = self.unended_in(*env, *id, *first..first + note.count);
            add_to(&mut backlog, job.spec, note.due, photos);
        }
        backlog
    }
}
