//! What one worker holds: in which order it does its runs, and which resources they need.

use crate::limits::{PRIORITY_DEFAULT, WEIGHT_MAX};
use crate::state::State;
use crate::state::work::runs::{Run, RunKey};
use crate::state::work::visits::{VISIT_LABEL, label};
use crate::types::{EnvId, JobId, Resources, WorkerId};

/// Fixed-point scale: [`in_order`] counts one photo as this many units, so that dividing by an environment's weight
/// never rounds a photo down to zero.
const FINE: u64 = WEIGHT_MAX as u64;

/// True if a person waits for the job: it belongs to a visit, and its priority is above the usual one. Its environment's
/// visit priority must be so too, which leaves the last word to the admins. All other jobs are bulk work.
pub(crate) fn is_urgent(state: &State, env: EnvId, id: JobId) -> bool {
    state.jobs.get_in(env, id).is_some_and(|job| {
        job.priority > PRIORITY_DEFAULT
            && state.visit_terms(env).priority > PRIORITY_DEFAULT
            && label(&job.labels, VISIT_LABEL).is_some()
    })
}

/// The runs that a worker holds, in the order in which it must do them. The runs of one environment follow that
/// environment's queue, so a later but more urgent job goes first.
///
/// Environments share the worker by weighted fair queueing. Each run is sorted by when it would end if its environment
/// had its own part of the worker, in proportion to its weight. So an environment with many prefetched photos does not
/// delay another that has only a few. A run that was assigned `n` log entries later is placed as if it had `n` more
/// photos before it. So new runs cannot delay an old one for ever. Only urgent runs at the front of an environment's
/// queue go before the bulk work of all environments.
pub fn in_order(state: &State, worker: WorkerId) -> Vec<(RunKey, Run)> {
    let mut held = state.runs.of_worker(worker);
    if held.len() < 2 {
        return held;
    }
    let place = |key: &RunKey, run: &Run| {
        let job = state.jobs.get_in(key.env, key.job);
        job.map(|job| state.jobs.queue_key_at(key.env, key.job, job, run.first))
    };
    held.sort_by_cached_key(|(key, run)| (key.env, place(key, run), run.first));
    let weight = |env| u64::from(state.quota(env).weight.max(1));
    let lightest = held.iter().map(|(key, _)| weight(key.env)).min().unwrap_or(1);
    let (mut env, mut done, mut ends, mut is_bulk) = (EnvId(0), 0, 0, false);
    let mut timed: Vec<_> = held
        .into_iter()
        .map(|(key, run)| {
            if env != key.env {
                (env, done, ends, is_bulk) = (key.env, 0, 0, false);
            }
            is_bulk = is_bulk || !is_urgent(state, env, key.job);
            done += key.last - run.first + 1;
            let end = (run.fence.0.saturating_mul(FINE))
                .saturating_add(done.saturating_mul(FINE) * lightest / weight(env));
            // A run's sort key must not be below that of the environment's previous run, so that the queue order is
            // kept.
            ends = end.max(ends);
            ((is_bulk, ends), key, run)
        })
        .collect();
    timed.sort_by_key(|(ends, key, _)| (*ends, key.env));
    timed.into_iter().map(|(_, key, run)| (key, run)).collect()
}

/// The resources that a worker's tasks need together.
pub(crate) fn in_use(state: &State, worker: WorkerId) -> Resources {
    let mut sum = Resources::default();
    for (key, run) in state.runs.held_runs(worker) {
        let Some(spec) = state.specs.get(run.spec) else {
            continue;
        };
        let count = u32::try_from(key.last - run.first + 1).unwrap_or(u32::MAX);
        sum = sum.plus(&spec.photo_resources().times(count));
    }
    sum
}
