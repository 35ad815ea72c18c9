//! Derives from the state what each worker shall do. The result is the same on every replica; only the leader acts on
//! it. So a new leader needs no handover from the old one: it derives the same result from its own state.
//!
//! Start with [`desired`].

use std::collections::BTreeMap;

use crate::command::Spec;
use crate::state::State;
use crate::state::work::worker_load::in_order;
use crate::state::work::workers::SessionState;
use crate::types::{EnvId, Fence, Index, JobId, SpecId, Term, TraceId, WorkerId};

/// The desired set: everything that a worker shall do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Desired {
    /// The term of the leader that sends the set.
    pub term: Term,
    /// The applied index of the state that the set was computed from.
    pub generation: Index,
    /// Runs in the order in which the worker must do them: by queue order within an environment, by weight between
    /// environments.
    pub runs: Vec<DesiredRun>,
    /// The specs that the runs refer to.
    pub specs: BTreeMap<SpecId, Spec>,
    /// True if the worker gets no new work.
    pub drain: bool,
}

/// Consecutive tasks of one job that a worker shall do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DesiredRun {
    /// The environment of the tasks.
    pub env: EnvId,
    /// The job of the tasks.
    pub job: JobId,
    /// Index of the first task.
    pub first: u64,
    /// Index of the last task.
    pub last: u64,
    /// The fence that the worker must report with the tasks' results.
    pub fence: Fence,
    /// The spec that runs the tasks.
    pub spec: SpecId,
    /// The trace id of the tasks' job.
    pub trace: TraceId,
    /// True for a single task that may have killed a recogniser: run it in a process of its own.
    pub alone: bool,
}

/// Adds a run. Each task in it whose recogniser crashed or timed out before (a suspect) becomes a run of its own.
fn set_suspects_apart(state: &State, whole: DesiredRun, runs: &mut Vec<DesiredRun>) {
    let mut rest = whole.first;
    for task in state.retries.suspects(whole.job, whole.first..=whole.last) {
        if rest < task {
            let (first, last) = (rest, task - 1);
            runs.push(DesiredRun { first, last, ..whole });
        }
        runs.push(DesiredRun {
            first: task,
            last: task,
            alone: true,
            ..whole
        });
        rest = task + 1;
    }
    if rest <= whole.last {
        runs.push(DesiredRun { first: rest, ..whole });
    }
}

/// What a worker shall do according to this state; empty once the worker's session has ended.
pub fn desired(state: &State, worker: WorkerId, term: Term) -> Desired {
    let mut specs = BTreeMap::new();
    let mut runs = Vec::new();
    for (key, run) in in_order(state, worker) {
        let trace = state
            .jobs
            .get_in(key.env, key.job)
            .map(|job| job.trace)
            .unwrap_or_default();
        if let Some(spec) = state.specs.get(run.spec) {
            specs.entry(run.spec).or_insert_with(|| spec.clone());
        }
        let whole = DesiredRun {
            env: key.env,
            job: key.job,
            first: run.first,
            last: key.last,
            fence: run.fence,
            spec: run.spec,
            trace,
            alone: false,
        };
        set_suspects_apart(state, whole, &mut runs);
    }
    let drain = state
        .workers
        .get(worker)
        .is_none_or(|worker| worker.state != SessionState::Active);
    Desired {
        term,
        generation: state.applied(),
        runs,
        specs,
        drain,
    }
}
