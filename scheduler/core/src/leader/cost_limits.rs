//! Finds the bulk jobs whose cost has reached their limit. Start with [`stops`].

use std::collections::BTreeSet;

use rebound_proto::agent::Step;

use super::Leader;
use crate::command::Command;
use crate::state::State;
use crate::state::bulk::BulkStep;
use crate::types::{EnvId, JobId, MILLISECOND, MicroUsd, Time, WorkerId};

/// The commands that stop such jobs.
pub(crate) fn stops(state: &State, leader: &Leader, now: Time) -> Vec<Command> {
    let limited = state
        .bulk
        .unsettled()
        .filter(|(.., bulk)| bulk.terms.max_cost.0 > 0);
    let stop = limited.filter_map(|(env, id, bulk)| {
        let job = state.jobs.get_in(env, id).filter(|job| job.phase.is_live())?;
        let workers = BTreeSet::from_iter(state.runs.of_job(env, id).into_iter().map(|(_, run)| run.worker));
        let each = workers
            .into_iter()
            .filter_map(|worker| running_cost(state, leader, now, (env, id), worker));
        let running = MicroUsd(each.fold(0, u64::saturating_add));
        let step = BulkStep::StopAtLimit { running };
        (job.cost.saturating_add(running.0) >= bulk.terms.max_cost.0)
            .then_some(Command::Bulk { job: id, step })
    });
    stop.collect()
}

/// What a job's running attempts on one worker have cost so far, in millionths of USD. An attempt is charged only when it
/// ends, and that may take hours.
fn running_cost(
    state: &State,
    leader: &Leader,
    now: Time,
    (env, id): (EnvId, JobId),
    worker: WorkerId,
) -> Option<u64> {
    let (_, machine) = state.machines.of_worker(worker)?;
    let session = state.workers.live(worker)?;
    let spec = state.specs.get(state.jobs.get_in(env, id)?.spec)?;
    let underway = &leader.cursors.get(&worker)?.underway;
    let own = underway.iter().filter(|photo| {
        let run = state.runs.of_task(env, photo.job, photo.task);
        photo.job == id && run.is_some_and(|(_, run)| run.fence == photo.fence)
    });
    let ms: u64 = own
        .map(|photo| u64::from(photo.steps[Step::Reading as usize]))
        .sum();
    // A heartbeat names only so many attempts, and those then stand for all.
    let parallel = session
        .join
        .parallel(spec)
        .min(rebound_proto::agent::UNDERWAY_MAX as u32);
    // The agent's times may be wrong, but no attempt is older than its worker.
    let us = (ms * MILLISECOND / u64::from(parallel)).min(now.0.saturating_sub(session.joined.0));
    let terms = state.terms().of_machine(machine.is_private);
    Some(terms.running_cost(machine.price, us).total())
}
