//! Moves tasks from a slow worker to a worker that would finish them sooner. Only the tail of a run moves: its last
//! tasks, which the slow worker had not started by its last report.
//!
//! One plan either assigns waiting tasks or moves assigned tasks, never both. It moves tasks only if no worker has room
//! for a waiting task. It sets `more` if the next plan may have further tasks to assign or move.

use std::cmp::Reverse;

use super::place::{FreeCapacity, Level};
use super::{AssignReason, PlacementLimits, Plan, Reassign};
use crate::limits::{REASSIGN_MARGIN, REASSIGN_TURN};
use crate::plan::observation::{Observation, Tail};

/// Tracks how much of a tail (the unstarted tasks at the end of a run) this plan has not moved yet.
struct RemainingTail<'a> {
    tail: &'a Tail,
    /// Number of the tail's tasks that have not been moved. Each move takes tasks from the end of the tail.
    count: u64,
}

impl RemainingTail<'_> {
    /// Time until a task would finish on its present worker, in µs. `at` is the task's offset in the tail, the
    /// unstarted end of its run.
    fn ends_in(&self, at: u64) -> u64 {
        let tail = self.tail;
        tail.wait
            .saturating_add(tail.step.saturating_mul(at))
            .saturating_add(tail.service)
    }

    /// Returns the offset of the first task in the tail (the unstarted end of a run) that is worth moving to another
    /// worker. `there` is the time that the other worker needs to finish a task, in µs. A move must save more than
    /// [`REASSIGN_MARGIN`].
    fn worth_from(&self, there: u64) -> u64 {
        let tail = self.tail;
        // The tasks that the worker's slots take next are about to start: leave them with the worker.
        let next = u64::from(tail.slots).saturating_sub(tail.before);
        let target = there.saturating_add(REASSIGN_MARGIN);
        let missing = target.saturating_sub(self.ends_in(0).saturating_sub(1));
        let by_time = match (missing, tail.step) {
            (0, _) => 0,
            (_, 0) => u64::MAX,
            (missing, step) => missing.div_ceil(step),
        };
        next.max(by_time)
    }
}

/// Adds moves of tasks to the plan, if the plan assigns nothing.
pub fn reassign(policy: &PlacementLimits, seen: &Observation, plan: &mut Plan) {
    if seen.tails.is_empty() {
        return;
    }
    if !plan.assign.is_empty() || seen.hides_some {
        plan.more = true;
        return;
    }
    let mut rooms: Vec<FreeCapacity> = seen.workers.iter().map(FreeCapacity::of).collect();
    rooms.retain(|room| room.has_free_slot());
    rooms.sort_by_key(FreeCapacity::sort_key);
    let left = |tail| RemainingTail {
        tail,
        count: tail.last - tail.first + 1,
    };
    let mut tails: Vec<RemainingTail> = seen.tails.iter().map(left).collect();
    // The tail that would wait longest goes first.
    tails.sort_by_key(|left| {
        (
            Reverse(left.ends_in(left.count - 1)),
            left.tail.job,
            left.tail.first,
        )
    });
    for left in &mut tails {
        while let Some((to, there)) = best_room(seen, &rooms, left) {
            if plan.reassign.len() >= policy.reassignments_max {
                plan.more = true;
                return;
            }
            move_tails(seen, left, &mut rooms[to], there, plan);
        }
    }
    // Ask for another plan. It may fill the room that these moves freed, or move tasks that this observation left out.
    plan.more |= !plan.reassign.is_empty() && (!seen.demand.is_empty() || seen.more_tails);
}

/// Finds the first worker that has room and would finish the last task in `left` sooner than its present worker.
/// Returns that worker's index in `rooms`, and the time until it would finish the task, in µs.
fn best_room(seen: &Observation, rooms: &[FreeCapacity], left: &RemainingTail) -> Option<(usize, u64)> {
    let tail = left.tail;
    let each = seen.specs.get(&tail.spec)?;
    rooms.iter().enumerate().find_map(|(at, room)| {
        let view = room.view;
        let turn = if view.turn == 0 { REASSIGN_TURN } else { view.turn };
        // If the new worker has not measured how long such photos take, assume that it is as fast as the present
        // worker.
        let service = view.service.get(&tail.spec).copied().unwrap_or(tail.service);
        let there = turn.saturating_add(service);
        let worth = left.count > 0 && left.worth_from(there) < left.count;
        (worth && room.room_for(tail.spec, each, Level::Slots) > 0).then_some((at, there))
    })
}

/// Moves tasks from the end of a tail to the worker of `room`. Moves only tasks that would finish sooner there, and no
/// more than that worker has room for.
fn move_tails(
    seen: &Observation,
    left: &mut RemainingTail,
    room: &mut FreeCapacity,
    there: u64,
    plan: &mut Plan,
) {
    let tail = left.tail;
    let each = seen.specs.get(&tail.spec).copied().unwrap_or_default();
    let fit = u64::from(room.room_for(tail.spec, &each, Level::Slots));
    let count = fit.min(left.count - left.worth_from(there));
    let here = left.ends_in(left.count - 1);
    left.count -= count;
    plan.reassign.push(Reassign {
        from: tail.worker,
        to: room.view.id,
        job: tail.job,
        first: tail.first + left.count,
        count,
        fence: tail.fence,
        reason: AssignReason::Slow { here, there },
    });
    room.add(tail.spec, &each, count as u32);
}
