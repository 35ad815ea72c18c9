//! Tails: tasks that a worker holds and had not started by its last report, and that another worker might complete
//! sooner.

use std::collections::BTreeMap;

use super::WorkerInfo;
use crate::leader::pace::Pace;
use crate::leader::{FailedPhotos, Underway};
use crate::limits::TAILS_PER_WORKER_MAX;
use crate::plan::observation::{Observation, Tail};
use crate::policy::HOUR;
use crate::state::State;
use crate::state::work::runs::{Run, RunKey};
use crate::state::work::worker_load::in_order;
use crate::types::{Fence, JobId, SpecId, WorkerId};

/// How far a worker is in its runs, by its last report on its current stream. For each run: the first task that had not
/// started then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursors {
    next: BTreeMap<(JobId, Fence), u64>,
    /// For each job, how many of its photos the worker has passed because their source has a passing fault.
    pub delayed: BTreeMap<JobId, u32>,
    /// The photos that it fetches or reads.
    pub underway: Box<[Underway]>,
    /// The download for which all its slots wait. The leader fills this in.
    pub(crate) crawl: Option<(SpecId, Underway)>,
}

impl Cursors {
    /// Notes that the tasks of a run before `next` may have started. If a run has several parts, the furthest position
    /// counts.
    pub fn record(&mut self, job: JobId, fence: Fence, next: u64) {
        let at = self.next.entry((job, fence)).or_default();
        *at = next.max(*at);
    }

    /// The first task of a run that had not started by the last report.
    fn of(&self, job: JobId, fence: Fence) -> u64 {
        self.next.get(&(job, fence)).copied().unwrap_or(0)
    }
}

/// A worker that holds more tasks than it has slots, or whose download crawls.
pub(super) struct LoadedWorker<'a> {
    pub id: WorkerId,
    pub slots: u32,
    pub info: WorkerInfo<'a>,
}

/// Adds to `seen` the tails of workers that hold more tasks than slots, up to `max` tails in total. Skips workers that
/// have not reported their progress. Three kinds of task never move: photos whose recogniser crashed or timed out
/// (suspects), photos that failed on another worker, and tasks that have been moved as often as allowed. The tasks
/// before them in their run do not move either.
pub(super) fn tails(
    state: &State,
    max: usize,
    loaded: &[LoadedWorker],
    failed: &FailedPhotos,
    seen: &mut Observation,
) {
    for worker in loaded {
        let (Some(cursors), Some(pace)) = (worker.info.cursors, worker.info.pace) else {
            continue;
        };
        let mut found = of_worker(state, worker, cursors, pace, failed);
        // Keep the tails that the worker would process last, because they wait longest.
        let max = TAILS_PER_WORKER_MAX.min(max - seen.tails.len());
        if found.len() > max {
            found.drain(..found.len() - max);
            seen.more_tails = true;
        }
        seen.tails.extend(found);
    }
}

fn of_worker(
    state: &State,
    worker: &LoadedWorker,
    cursors: &Cursors,
    pace: &Pace,
    failed: &FailedPhotos,
) -> Vec<Tail> {
    let slots = u64::from(worker.slots.max(1));
    // Behind a download that crawls, no task is about to start.
    let ahead = u64::from(cursors.crawl.is_some()) * slots;
    let (mut before, mut work, mut found) = (ahead, ahead * HOUR, Vec::new());
    for (key, run) in in_order(state, worker.id) {
        let count = key.last - run.first + 1;
        // A worker whose time for such photos was never measured cannot be called slow, so its tasks stay.
        let service = pace.at_least(run.spec).unwrap_or(0);
        let from = cursors.of(key.job, run.fence).max(run.first);
        let from = from.max(behind_fixed(state, &key, &run, failed));
        // Photos that wait for their source would wait on another worker too.
        if cursors.delayed.contains_key(&key.job) {
            continue;
        }
        if from <= key.last && (service > 0 || ahead > 0) {
            let skipped = from - run.first;
            found.push(Tail {
                env: key.env,
                job: key.job,
                spec: run.spec,
                worker: worker.id,
                fence: run.fence,
                first: from,
                last: key.last,
                before: before + skipped,
                wait: work.saturating_add(service.saturating_mul(skipped)) / slots,
                step: service / slots,
                service,
                slots: worker.slots,
            });
        }
        before += count;
        work = work.saturating_add(service.saturating_mul(count));
    }
    found
}

/// The first task of a run that may move to another worker. All later tasks of the run may move too.
fn behind_fixed(state: &State, key: &RunKey, run: &Run, failed: &FailedPhotos) -> u64 {
    let stays = state
        .retries
        .last_with(key.env, key.job, run.first..=key.last, |retry| {
            state.is_pinned(retry)
        });
    let stays = stays.max(failed.last_of(key.job, run.first..=key.last));
    stays.map_or(run.first, |task| task + 1)
}
