//! What the leader decides, as data: which worker gets which photos (`plan/place.rs`), and which machines are bought or
//! released (`plan/capacity.rs`). [`plan`] is a pure function of an observation. See `plan/README.md`.

pub use crate::command::{
    AheadReason, Assign, AssignReason, Buy, Capped, NotChosen, Plan, PriceFlip, Reassign, Release,
    ReleaseGrounds, Scale, Shortage, ShortageCause, Sizing, Start, StopSpare,
};
pub use by_pool::ByPool;
pub use capacity::{Estimate, NoEstimate, Uncapped, capacity, estimate, finished, within_caps};
pub use fleet::{Expected, Fleet, Locality, Need, Unit, Urgency};
pub use market::{Basis, Family, Home, Learning, MarketView, PRICES_KNOWN, Quote, Speed};
pub use observation::Observation;

mod by_pool;
pub(crate) mod capacity;
pub(crate) mod fleet;
pub(crate) mod market;
pub(crate) mod observation;
pub(crate) mod place;
pub mod quota;
mod reassign;

/// Limits of the placement of tasks on workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlacementLimits {
    /// Photos that a worker may hold for each slot until its speed is measured.
    pub credit_per_slot: u32,
    /// Maximum number of photos that a worker may hold for each slot, however fast the worker is.
    pub credit_max: u32,
    /// Maximum number of runs in one plan.
    pub runs_max: usize,
    /// Maximum number of photos that one assignment gives to a worker, at least 1.
    pub run_tasks_max: u64,
    /// Maximum number of ranges of waiting tasks in one observation: once it is reached, no further job is added. The
    /// limit is split equally among the specs, and each spec gets at least one range.
    pub demand_max: usize,
    /// Maximum number of tails (last tasks of a run) that one observation shows.
    pub tails_max: usize,
    /// Maximum number of pieces of runs that one plan moves to other workers.
    pub reassignments_max: usize,
}

impl Default for PlacementLimits {
    fn default() -> Self {
        PlacementLimits {
            credit_per_slot: crate::limits::CREDIT_PER_SLOT,
            credit_max: crate::limits::CREDIT_MAX,
            runs_max: crate::limits::RUNS_PER_PLAN_MAX,
            run_tasks_max: crate::limits::TASKS_PER_JOB_MAX,
            demand_max: crate::limits::DEMAND_MAX,
            tails_max: crate::limits::TAILS_MAX,
            reassignments_max: crate::limits::REASSIGNMENTS_PER_PLAN_MAX,
        }
    }
}

/// Decides from an observation which worker gets which tasks, and which machines to buy or release. The number of steps
/// is bounded by the observation's size. After a plan whose `more` is false has been carried out, the next plan is
/// empty unless something has changed meanwhile.
pub fn plan(policy: &PlacementLimits, seen: &Observation) -> Plan {
    let mut plan = Plan {
        at: seen.at,
        ..Plan::default()
    };
    place::place(policy, seen, &mut plan);
    reassign::reassign(policy, seen, &mut plan);
    if let Some(fleet) = &seen.fleet {
        plan.scale = capacity::capacity(seen.at, seen.now, fleet);
    }
    if let Some(fleet) = &seen.shadow {
        plan.shadow = Some(Box::new(capacity::capacity(seen.at, seen.now, fleet)));
    }
    assert!(no_task_twice(&plan));
    plan
}

fn no_task_twice(plan: &Plan) -> bool {
    let assigned = plan.assign.iter().map(|a| (a.job, a.first, a.count));
    let reassigned = plan.reassign.iter().map(|a| (a.job, a.first, a.count));
    let mut runs: Vec<_> = assigned.chain(reassigned).collect();
    runs.sort_unstable();
    runs.iter()
        .zip(runs.iter().skip(1))
        .all(|(one, next)| one.0 != next.0 || one.1 + one.2 <= next.1)
}

#[cfg(test)]
mod tests;
