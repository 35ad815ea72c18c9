//! Moves tasks that a slow worker had not started by its last report: the tail of its run goes to a worker that would
//! complete it sooner.
//!
//! A plan either assigns or moves tasks: it moves some only if no worker has room for a waiting one. It sets `more` if
//! a plan of the other kind may follow.

use std::cmp::Reverse;

use super::place::Room;
use super::{Because, PlacementLimits, Plan, Regive};
use crate::limits::{REGIVE_MARGIN, REGIVE_TURN};
use crate::plan::observe::Observation;
use crate::plan::observe::tails::Tail;

/// The tasks of a tail that may still move while the plan is made.
struct Left<'a> {
    tail: &'a Tail,
    /// Number of the tail's tasks that have not been moved; they are taken from the end.
    count: u64,
}

impl Left<'_> {
    /// µs until the task at position `at` of the tail would end at its present worker.
    fn ends_in(&self, at: u64) -> u64 {
        let tail = self.tail;
        tail.wait
            .saturating_add(tail.step.saturating_mul(at))
            .saturating_add(tail.service)
    }

    /// The first position in the tail from which tasks are worth moving to another worker. `there`: µs until a task
    /// would end on that worker. A move must save more than [`REGIVE_MARGIN`].
    fn worth_from(&self, there: u64) -> u64 {
        let tail = self.tail;
        // The tasks that the worker's slots take next are about to start: leave them with the worker.
        let next = u64::from(tail.slots).saturating_sub(tail.before);
        let target = there.saturating_add(REGIVE_MARGIN);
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
pub fn regive(policy: &PlacementLimits, seen: &Observation, plan: &mut Plan) {
    if seen.tails.is_empty() {
        return;
    }
    if !plan.assign.is_empty() || seen.hides_some {
        plan.more = true;
        return;
    }
    let mut rooms: Vec<Room> = seen.workers.iter().map(Room::of).collect();
    rooms.retain(|room| room.has_free_slot());
    rooms.sort_by_key(Room::order);
    let left = |tail| Left {
        tail,
        count: tail.last - tail.first + 1,
    };
    let mut tails: Vec<Left> = seen.tails.iter().map(left).collect();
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
            if plan.regive.len() >= policy.regives_max {
                plan.more = true;
                return;
            }
            move_tails(seen, left, &mut rooms[to], there, plan);
        }
    }
    // Ask for another plan. It may fill the room that these moves freed, or move tasks that this observation left out.
    plan.more |= !plan.regive.is_empty() && (!seen.demand.is_empty() || seen.more_tails);
}

/// The first worker that would complete the tail's last task sooner, and in how many µs.
fn best_room(seen: &Observation, rooms: &[Room], left: &Left) -> Option<(usize, u64)> {
    let tail = left.tail;
    let each = seen.specs.get(&tail.spec)?;
    rooms.iter().enumerate().find_map(|(at, room)| {
        let view = room.view;
        let turn = if view.turn == 0 { REGIVE_TURN } else { view.turn };
        // If the new worker has not measured how long such photos take, assume that it is as fast as the present
        // worker.
        let service = view.service.get(&tail.spec).copied().unwrap_or(tail.service);
        let there = turn.saturating_add(service);
        let worth = left.count > 0 && left.worth_from(there) < left.count;
        (worth && room.takes(tail.spec, each, false) > 0).then_some((at, there))
    })
}

/// Moves the last tasks of a tail to another worker: as many as end sooner there and fit.
fn move_tails(seen: &Observation, left: &mut Left, room: &mut Room, there: u64, plan: &mut Plan) {
    let tail = left.tail;
    let each = seen.specs.get(&tail.spec).copied().unwrap_or_default();
    let fit = u64::from(room.takes(tail.spec, &each, false));
    let count = fit.min(left.count - left.worth_from(there));
    let here = left.ends_in(left.count - 1);
    left.count -= count;
    plan.regive.push(Regive {
        from: tail.worker,
        to: room.view.id,
        job: tail.job,
        first: tail.first + left.count,
        count,
        given: tail.given,
        because: Because::Slow { here, there },
    });
    room.add(tail.spec, &each, count as u32);
}
