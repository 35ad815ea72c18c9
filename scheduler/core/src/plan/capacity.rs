//! Which machines to buy, start, stop and release. The fleet is sized so that photos are done by their deadlines, and
//! sooner if that is worth its cost. Pools with the lowest cost per thousand photos come first. Purchases stay within
//! the caps.
//!
//! Start with [`capacity()`]. The main steps are in submodules: `size` finds how much work is missing, `pick` chooses
//! where to buy, `spread` computes how many machines, and `keep` releases machines.

use crate::command::{
    Ahead, Buy, Capped, Flip, Grounds, Lacking, LetGo, NotChosen, Rest, Scale, Short, Sizing, Start,
};
use crate::limits::{DRAINS_PER_PLAN_MAX, FLIPS_PER_PLAN_MAX};
use crate::plan::fleet::Fleet;
use crate::plan::market::Speed;
use crate::policy::Mode;
use crate::types::{Index, Pool, Time};

mod floor;
mod keep;
mod lifted;
mod offers;
mod pick;
mod places;
mod rebound;
mod replace;
mod resize;
mod short;
mod size;
mod spares;
mod spread;
mod worth;

pub use floor::{Types, types};
pub use keep::over;
pub use lifted::{Lifted, lifted};
pub use pick::within_caps;
pub use size::Gap;
pub use spares::{Mix, mix};

/// Why no machine may be bought in a pool now, whatever the photos and caps; `None` if one may be bought. `types`: the
/// instance types that schedules want.
pub fn standing(now: Time, fleet: &Fleet, types: &Types, pool: &Pool, speed: &Speed) -> Option<NotChosen> {
    offers::may_buy(now, fleet, types, pool, speed).err()
}

/// Decides which machines to buy, start, stop or end. A pure function, whose number of steps is bounded by the fleet's
/// size.
pub fn capacity(at: Index, now: Time, fleet: &Fleet) -> Scale {
    let scaling = &fleet.control.scaling;
    let mut scale = Scale {
        at,
        ..Scale::default()
    };
    if scaling.mode == Mode::Off {
        return scale;
    }
    scale.dear = rebound::flips(now, fleet);
    scale.dear.truncate(FLIPS_PER_PLAN_MAX);
    scale.let_go = keep::over(fleet);
    let gaps = size::gaps(now, fleet);
    if fleet.control.frozen.is_some() {
        scale.short = short::change(now, fleet, &size::late(now, fleet), true);
        // During a freeze the policy buys nothing and releases no machine just to save money. The caps still apply, so
        // release machines that exceed them.
        scale.let_go.extend(keep::over_caps(now, fleet));
        scale.let_go.truncate(DRAINS_PER_PLAN_MAX);
        return scale;
    }
    let mix = spares::mix(now, fleet);
    let mut floors = floor::floors(now, fleet);
    floors.extend(spares::floors(fleet, mix.as_ref()));
    if fleet.control.brake.is_none() {
        let bought_for = if size::is_time(now, fleet, &gaps) {
            &gaps[..]
        } else {
            &[]
        };
        let (start, started) = spares::starts(now, fleet, bought_for);
        scale.start = start;
        scale.buy = match started {
            // Stopped machines start first. Purchases cover only the work that is missing after that.
            Some((after, gaps)) => pick::pick(now, &after, &gaps, &floors),
            None => pick::pick(now, fleet, bought_for, &floors),
        };
        if gaps.is_empty() && scale.buy.is_empty() {
            scale.buy = replace::buys(now, fleet, &floors);
        }
        if gaps.is_empty() && scale.buy.is_empty() {
            scale.buy = resize::buys(now, fleet, &floors);
        }
        scale.rest = spares::rest(now, fleet, mix.as_ref(), &gaps, &floors);
    }
    scale.short = short::change(
        now,
        fleet,
        &size::late(now, fleet),
        scale.buy.is_empty() && scale.start.is_empty(),
    );
    scale.let_go.extend(keep::over_caps(now, fleet));
    scale.let_go.extend(spares::stuck(now, fleet));
    scale.let_go.extend(spares::surplus(fleet, mix.as_ref()));
    // Each step judges the fleet as it is now and does not know which machines the other steps stop or release. So the
    // steps below run only if those above stop and release none, and at most one of them releases machines.
    if scale.rest.is_empty() && scale.let_go.is_empty() {
        scale.let_go = keep::let_go(now, fleet, &gaps, &floors);
        if scale.let_go.is_empty() && gaps.is_empty() {
            scale.let_go = replace::replaced(now, fleet, &floors);
        }
        if scale.let_go.is_empty() && gaps.is_empty() {
            scale.let_go = resize::outgrown(now, fleet, &floors);
        }
    }
    scale.let_go.truncate(DRAINS_PER_PLAN_MAX);
    scale
}

#[cfg(test)]
mod tests;
