//! What must hold for every observation and the plan made from it.

use super::*;

/// A worker's remaining room while a plan is replayed.
struct Left<'a> {
    view: &'a WorkerView,
    held: u32,
    memory: u32,
    max: u32,
}

impl Left<'_> {
    /// True if one more photo fits on the worker. With `ahead` the memory limit is multiplied by the ratio of credit to
    /// slots, rounded up.
    fn takes(&self, spec: SpecId, memory: u32, ahead: bool) -> bool {
        let Some(credit) = self.view.can.get(&spec) else {
            return false;
        };
        let max = if ahead {
            self.max.min(*credit)
        } else {
            self.view.slots
        };
        let machines = max.div_ceil(self.view.slots);
        let fits = memory == 0 || self.memory + memory <= self.view.resources.memory_mib * machines;
        self.held < max && fits
    }
}

/// Number of tasks that workers hold for an environment once the plan is carried out.
fn held_after(seen: &Observation, plan: &Plan, env: EnvId) -> u64 {
    let of_env = |job: JobId| seen.demand.iter().any(|d| d.job == job && d.env == env);
    let given = plan.assign.iter().filter(|a| of_env(a.job)).map(|a| a.count);
    seen.shares[&env].held + given.sum::<u64>()
}

/// Checks fair sharing: no environment got room on a worker that another environment wanted and could have used, if
/// that other environment holds fewer tasks for its weight.
pub(super) fn check_shares(seen: &Observation, plan: &Plan) -> Result<(), TestCaseError> {
    for (env, share) in &seen.shares {
        prop_assert!(share.held >= share.max || held_after(seen, plan, *env) <= share.max);
    }
    for poor in &seen.demand {
        let given = plan
            .assign
            .iter()
            .filter(|a| a.job == poor.job && a.first >= poor.first && a.first < poor.first + poor.count);
        let own = held_after(seen, plan, poor.env);
        let share = seen.shares[&poor.env];
        if given.map(|a| a.count).sum::<u64>() == poor.count || own >= share.max {
            continue;
        }
        for (rich, theirs) in &seen.shares {
            // For each assignment to the environment `rich`: whether the waiting tasks `poor` could have used that room
            // instead.
            let mut went = plan.assign.iter().filter_map(|a| {
                let of = seen.demand.iter().find(|d| d.job == a.job && d.env == *rich)?;
                let view = seen.workers.iter().find(|view| view.id == a.worker)?;
                let fits = seen.specs[&poor.spec].memory_mib <= seen.specs[&of.spec].memory_mib;
                let as_far = view.can.get(&poor.spec) >= view.can.get(&of.spec);
                Some(fits && as_far && view.can.contains_key(&poor.spec) && !poor.not_on.contains(&a.worker))
            });
            let held = held_after(seen, plan, *rich);
            if *rich == poor.env || held == theirs.held || !went.all(|could| could) {
                continue;
            }
            prop_assert!(
                (held - 1) * u64::from(share.weight) <= own * u64::from(theirs.weight),
                "environment {rich} holds {held} with weight {}, {} holds {own} with {} and wants more",
                theirs.weight,
                poor.env,
                share.weight
            );
        }
    }
    Ok(())
}

pub(super) fn check_rooms(seen: &Observation, plan: &Plan) -> Result<(), TestCaseError> {
    let left_over = |(n, demand): (usize, &crate::plan::observation::Demand)| {
        let given: u64 = plan
            .assign
            .iter()
            .filter(|a| {
                a.job == demand.job && a.first >= demand.first && a.first < demand.first + demand.count
            })
            .map(|a| a.count)
            .sum();
        (given < demand.count).then_some(n)
    };
    let left_over: Vec<usize> = seen.demand.iter().enumerate().filter_map(left_over).collect();
    let mut rooms: BTreeMap<WorkerId, Left> = seen
        .workers
        .iter()
        .map(|view| {
            let (held, memory, max) = (view.held, view.in_use.memory_mib, view.max);
            let left = Left {
                view,
                held,
                memory,
                max,
            };
            (view.id, left)
        })
        .collect();
    for piece in &plan.assign {
        let at = seen.demand.iter().position(|d| {
            d.job == piece.job && d.first <= piece.first && piece.first + piece.count <= d.first + d.count
        });
        prop_assert!(at.is_some(), "{piece:?} was not in demand");
        let (at, spec) = (at.unwrap_or(0), seen.demand[at.unwrap_or(0)].spec);
        let room = rooms.get_mut(&piece.worker);
        prop_assert!(room.is_some(), "{piece:?} is for a worker that takes nothing");
        let Some(room) = room else { continue };
        let ahead = matches!(piece.reason, AssignReason::Ahead { .. });
        // If earlier tasks of the same environment's queue are still not assigned, they must not have fitted on this
        // worker.
        let env = seen.demand[at].env;
        let capped = held_after(seen, plan, env) >= seen.shares[&env].max;
        for earlier in left_over.iter().filter(|n| **n < at && !capped) {
            let demand = &seen.demand[*earlier];
            if demand.env != env {
                continue;
            }
            let memory = seen.specs[&demand.spec].memory_mib;
            prop_assert!(
                demand.not_on.contains(&piece.worker) || !room.takes(demand.spec, memory, ahead),
                "{piece:?} overtakes {demand:?}"
            );
        }
        prop_assert!(
            !seen.demand[at].not_on.contains(&piece.worker),
            "{piece:?} has failed there"
        );
        let memory = seen.specs[&spec].memory_mib;
        for _ in 0..piece.count {
            prop_assert!(
                room.takes(spec, memory, ahead),
                "{piece:?} is too much for its worker"
            );
            room.held += 1;
            room.memory += memory;
            room.max = room.max.min(room.view.can[&spec]);
        }
    }
    Ok(())
}

/// Checks the moved tasks: they were not started, would end sooner elsewhere by more than [`REASSIGN_MARGIN`], and go
/// to free slots. A plan that moves tasks assigns none.
pub(super) fn check_regives(state: &State, seen: &Observation, plan: &Plan) -> Result<(), TestCaseError> {
    prop_assert!(plan.reassign.is_empty() || plan.assign.is_empty());
    let mut got: BTreeMap<WorkerId, u32> = BTreeMap::new();
    for piece in &plan.reassign {
        let tail = seen.tails.iter().find(|tail| {
            (tail.worker, tail.job, tail.fence) == (piece.from, piece.job, piece.fence)
                && (tail.first..=tail.last).contains(&piece.first)
                && piece.first + piece.count - 1 <= tail.last
        });
        prop_assert!(tail.is_some(), "{piece:?} is not a tail");
        let Some(tail) = tail else { continue };
        let place = tail.before + (piece.first - tail.first);
        prop_assert!(place >= u64::from(tail.slots), "{piece:?} is about to start");
        let AssignReason::Slow { here, there } = piece.reason else {
            return Err(TestCaseError::fail("another reason"));
        };
        prop_assert!(here > there + REASSIGN_MARGIN, "{piece:?}");
        let to = seen.workers.iter().find(|view| view.id == piece.to);
        prop_assert!(to.is_some_and(|to| to.can.contains_key(&tail.spec)), "{piece:?}");
        *got.entry(piece.to).or_default() += piece.count as u32;
        for task in piece.first..piece.first + piece.count {
            let retry = state.retries.get(tail.env, piece.job, task).unwrap_or_default();
            prop_assert!(retry.deaths == 0 && retry.reassigned < REASSIGNMENTS_MAX);
        }
    }
    for (id, count) in got {
        let view = seen.workers.iter().find(|view| view.id == id);
        prop_assert!(view.is_some_and(|view| view.held + count <= view.slots));
    }
    Ok(())
}

/// Checks an observation. It must list no more waiting tasks of a spec than the workers have room for; tasks that some
/// workers must not get are exempt. Each listed worker must have room. For each tail (the last tasks of a run), the
/// worker must hold at least as many tasks as are in the tail and ahead of it.
pub(super) fn check_seen(state: &State, seen: &Observation) -> Result<(), TestCaseError> {
    for spec in seen.specs.keys() {
        let shown = seen.demand.iter().filter(|demand| demand.spec == *spec);
        let shown = shown.filter(|demand| demand.not_on.is_empty());
        let free = seen.workers.iter().filter_map(|view| {
            let max = view.max.min(*view.can.get(spec)?);
            Some(u64::from(max.saturating_sub(view.held)))
        });
        let shown: u64 = shown.map(|demand| demand.count).sum();
        prop_assert!(shown <= free.sum(), "{shown} of {spec}");
    }
    prop_assert!(seen.demand.iter().all(|demand| demand.count > 0));
    let has_room = |view: &crate::plan::observation::WorkerView| {
        let max = view.can.values().max().copied().unwrap_or(0);
        view.held < view.max.min(max)
    };
    prop_assert!(seen.workers.iter().all(has_room));
    for tail in &seen.tails {
        let held = state.runs.held_by(tail.worker);
        prop_assert!(tail.before + (tail.last - tail.first + 1) <= held, "{tail:?}");
    }
    Ok(())
}
