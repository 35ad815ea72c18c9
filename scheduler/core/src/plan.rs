//! What the leader decides, as data: which worker gets which photos (`plan/place.rs`), and which machines are bought or
//! released (`plan/capacity.rs`). [`plan`] is a pure function of an observation. See `plan/README.md`.

use serde::{Deserialize, Serialize};

use crate::types::{Given, Index, JobId, WorkerId};

pub use capacity::{
    Ahead, Buy, Capped, Flip, Grounds, Lacking, LetGo, Lifted, NotChosen, Rest, Scale, Short, Sizing, Start,
    capacity, over, within_caps,
};
pub use market::{Basis, MarketView, PRICES_KNOWN, Quote, Speed};
pub use observe::fleet::{Fleet, Haste, Need, Place, Unit, fleet};
pub use observe::tails::Cursors;
pub use observe::{Known, Look, Observation, observe};

pub(crate) mod capacity;
pub(crate) mod market;
pub(crate) mod observe;
pub(crate) mod place;
mod regive;

/// Everything that the leader decided in one call of [`plan`], each piece with its reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The applied index of the state that the plan was made from.
    pub at: Index,
    /// Tasks to assign to workers.
    pub assign: Vec<Assign>,
    /// The last tasks of some runs, to be moved from one worker to another.
    pub regive: Vec<Regive>,
    /// True if the next plan may find more to do, for example because this one stopped at a limit.
    pub more: bool,
    /// Which machines to buy, start, stop or release. This field is not part of the log entry that assigns the tasks.
    #[serde(skip)]
    pub scale: Scale,
    /// What the buying policy on trial would have done.
    #[serde(skip)]
    pub trial: Option<Box<Scale>>,
}

/// Consecutive tasks of one job for one worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assign {
    /// The worker that gets the tasks.
    pub worker: WorkerId,
    /// The tasks' job.
    pub job: JobId,
    /// Index of the first task.
    pub first: u64,
    /// Number of tasks.
    pub count: u64,
    /// Why this worker gets the tasks.
    pub because: Because,
}

/// Consecutive tasks at the end of a run, to be moved to another worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regive {
    /// The worker that holds the tasks.
    pub from: WorkerId,
    /// The worker that gets the tasks.
    pub to: WorkerId,
    /// The tasks' job.
    pub job: JobId,
    /// Index of the first task.
    pub first: u64,
    /// Number of tasks.
    pub count: u64,
    /// The tasks' present fence.
    pub given: Given,
    /// Why the tasks move.
    pub because: Because,
}

/// Why a worker got its tasks, with the numbers behind the decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Because {
    /// The worker had a free slot. `rank` is its place among the `candidates`; 0 is the first choice, usually the most
    /// recently busy worker.
    FreeSlot { rank: u32, candidates: u32 },
    /// No worker had a free slot for these photos, so this worker prefetches them. `rank` is its place among the
    /// `candidates`; 0 is the first choice.
    Ahead { rank: u32, candidates: u32 },
    /// The present worker would finish the last of the moved tasks in `here` µs, and the new worker in `there` µs.
    Slow { here: u64, there: u64 },
}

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
    pub regives_max: usize,
}

impl Plan {
    /// True if the plan neither assigns nor moves a task.
    pub fn is_empty(&self) -> bool {
        self.assign.is_empty() && self.regive.is_empty()
    }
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
            regives_max: crate::limits::REGIVES_PER_PLAN_MAX,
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
    regive::regive(policy, seen, &mut plan);
    if let Some(fleet) = &seen.fleet {
        plan.scale = capacity::capacity(seen.at, seen.now, fleet);
    }
    if let Some(fleet) = &seen.trial {
        plan.trial = Some(Box::new(capacity::capacity(seen.at, seen.now, fleet)));
    }
    assert!(no_task_twice(&plan));
    plan
}

fn no_task_twice(plan: &Plan) -> bool {
    let assigned = plan.assign.iter().map(|a| (a.job, a.first, a.count));
    let regiven = plan.regive.iter().map(|a| (a.job, a.first, a.count));
    let mut runs: Vec<_> = assigned.chain(regiven).collect();
    runs.sort_unstable();
    runs.iter()
        .zip(runs.iter().skip(1))
        .all(|(one, next)| one.0 != next.0 || one.1 + one.2 <= next.1)
}

#[cfg(test)]
mod tests;
