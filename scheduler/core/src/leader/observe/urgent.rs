//! Finds the photos that may overtake bulk work, and the bulk work that they may overtake. See [`is_urgent`].

use std::collections::{BTreeMap, BTreeSet};

use crate::limits::URGENT_PHOTOS_MAX;
use crate::plan::observation::WorkerView;
use crate::state::State;
use crate::state::work::jobs::{Job, QueueKey};
use crate::state::work::worker_load::is_urgent;
use crate::types::{EnvId, JobId, SpecId, WorkerId};

/// The front of an environment's queue.
#[derive(Default)]
struct Front {
    urgent: Vec<(QueueKey, SpecId)>,
    photos: u64,
    /// The first bulk job of each spec.
    bulk: BTreeSet<QueueKey>,
}

/// The urgent jobs at the front of each environment's queue, and their specs. An environment with more than
/// [`URGENT_PHOTOS_MAX`] such photos has none, so that a backfill of visits cannot stop other environments.
pub(super) fn waiting(state: &State) -> (BTreeSet<JobId>, BTreeSet<SpecId>) {
    let mut fronts: BTreeMap<EnvId, Front> = BTreeMap::new();
    let leads = |spec| {
        let first = state.specs.home(spec).zip(state.jobs.queued(spec).next());
        first.is_some_and(|(env, key)| is_urgent(state, env, key.3))
    };
    if !state.jobs.queued_specs().any(leads) {
        return Default::default();
    }
    for spec in state.jobs.queued_specs() {
        let Some(env) = state.specs.home(spec) else {
            continue;
        };
        let front = fronts.entry(env).or_default();
        for key in state.jobs.queued(spec) {
            if front.photos > URGENT_PHOTOS_MAX || !is_urgent(state, env, key.3) {
                front.bulk.insert(key);
                break;
            }
            front.photos += state.jobs.get_in(env, key.3).map_or(0, Job::waiting);
            front.urgent.push((key, spec));
        }
    }
    let few = fronts.values().filter(|front| front.photos <= URGENT_PHOTOS_MAX);
    let jobs = few.flat_map(|front| {
        let urgent = front.urgent.iter();
        urgent.filter(|(key, _)| front.bulk.first().is_none_or(|bulk| key < bulk))
    });
    jobs.map(|(key, spec)| (key.3, *spec)).unzip()
}

/// True if the worker holds bulk work.
pub(super) fn holds_bulk(state: &State, worker: WorkerId) -> bool {
    let mut runs = state.runs.held_runs(worker);
    runs.any(|(key, _)| !is_urgent(state, key.env, key.job))
}

/// Fills in [`WorkerView::bulk`] and [`WorkerView::bulk_use`].
pub(super) fn count_bulk(state: &State, view: &mut WorkerView) {
    (view.bulk, view.bulk_use) = (view.held, view.in_use);
    for (key, run) in state.runs.held_runs(view.id) {
        if let Some(spec) = state
            .specs
            .get(run.spec)
            .filter(|_| is_urgent(state, key.env, key.job))
        {
            let count = u32::try_from(key.last - run.first + 1).unwrap_or(u32::MAX);
            view.bulk = view.bulk.saturating_sub(count);
            view.bulk_use = view.bulk_use.less(&spec.photo_resources(), count);
        }
    }
}
