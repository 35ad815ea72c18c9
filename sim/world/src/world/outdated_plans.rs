//! Adds steps to a plan that `apply` must refuse, as if the state had changed while the plan was made. By themselves,
//! these races happen in less than one of 200 seeds.

use rebound_core::command::{AssignReason, Plan, Reassign, StopSpare};
use rebound_core::plan::{Fleet, Observation, Unit};
use rebound_core::state::State;

use super::World;

impl World {
    /// Changes about every third plan of a storm.
    pub(super) fn outdate_plan(&mut self, seen: &Observation, plan: &mut Plan) {
        if self.calm || self.liveness.is_some() || !self.now.is_multiple_of(3) {
            return;
        }
        if let Some(stop) = seen.fleet.as_ref().and_then(|fleet| stop_busy(fleet, plan)) {
            plan.scale.stop.push(stop);
            self.count("plans that stop a busy machine");
        }
        if let Some(moved) = self.newest_state().and_then(move_suspect) {
            plan.reassign.push(moved);
            self.count("plans that move a suspect");
        }
    }
}

/// Stops a machine to which the same plan gives photos.
fn stop_busy(fleet: &Fleet, plan: &Plan) -> Option<StopSpare> {
    fleet.control.policy.spares.as_ref()?;
    let gets_photos = |unit: &&Unit| {
        plan.assign
            .iter()
            .any(|assign| unit.worker == Some(assign.worker))
    };
    let machine = fleet
        .units
        .iter()
        .filter(gets_photos)
        .find_map(|unit| unit.machine.clone())?;
    Some(StopSpare { machine, idle: 0 })
}

/// Moves a suspect photo from the worker that holds it to another one.
fn move_suspect(state: &State) -> Option<Reassign> {
    let workers = || state.workers.iter_live().map(|(worker, _)| worker);
    let mut runs = workers().flat_map(|worker| state.runs.held_runs(worker));
    runs.find_map(|(key, run)| {
        Some(Reassign {
            job: key.job,
            first: state.retries.suspects(key.job, run.first..=key.last).next()?,
            count: 1,
            from: run.worker,
            to: workers().find(|worker| *worker != run.worker)?,
            fence: run.fence,
            reason: AssignReason::FreeSlot {
                rank: 0,
                candidates: 1,
            },
        })
    })
}
