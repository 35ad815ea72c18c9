//! Which machines to buy, start, stop and release. The fleet is sized so that photos are done by their deadlines, and
//! sooner if that is worth its cost. Pools with the lowest cost per thousand photos come first. Purchases stay within
//! the caps.
//!
//! Start with [`capacity()`]. The main steps are in submodules: `shortfall` finds how much work is missing, `pick` chooses
//! where to buy, `spread` computes how many machines, and `release` releases machines.

use crate::command::{
    AheadReason, Buy, Capped, NotChosen, PriceFlip, Release, ReleaseGrounds, Scale, Shortage, ShortageCause,
    Sizing, Start, StopSpare,
};
use crate::limits::{DRAINS_PER_PLAN_MAX, FLIPS_PER_PLAN_MAX};
use crate::plan::fleet::Fleet;
use crate::policy::Mode;
use crate::types::{Index, Pool, Time};

mod canary;
mod floor;
mod headroom;
mod launches;
mod min_size;
mod offers;
mod overpriced;
mod patience;
mod pick;
mod probe;
mod quota_use;
mod release;
mod replace;
mod resize;
mod shortage;
mod shortfall;
mod spares;
mod spread;
mod stragglers;
mod tries;
mod uncapped;
mod visits;
mod way;
mod worth;

pub use floor::{Types, types};
pub use headroom::within_caps;
pub use quota_use::{QuotaUse, quota_use};
pub use release::finished;
pub use shortfall::Shortfall;
pub use spares::{Mix, mix};
pub use uncapped::{Uncapped, uncapped};

/// Why no machine may be bought in a pool now, whatever the photos and caps; `None` if one may be bought. `types`: the
/// instance types that schedules want.
pub fn pool_blocker(now: Time, fleet: &Fleet, types: &Types, pool: &Pool) -> Option<NotChosen> {
    offers::may_buy(
        now,
        fleet,
        types,
        pool,
        fleet.market.pools.get(pool)?,
        fleet.quota_of(pool),
    )
    .err()
    .or((fleet.control.doubts.suspicion(pool) > 0).then_some(NotChosen::Avoided))
}

/// Decides which machines to buy, start, stop or end. A pure function, whose number of steps is bounded by the fleet's
/// size.
pub fn capacity(at: Index, now: Time, fleet: &Fleet) -> Scale {
    let policy = &fleet.control.policy;
    let mut scale = Scale {
        at,
        ..Scale::default()
    };
    if policy.mode == Mode::Off {
        return scale;
    }
    scale.overpriced = overpriced::flips(now, fleet);
    scale.overpriced.truncate(FLIPS_PER_PLAN_MAX);
    scale.release = release::finished(fleet);
    let shortfalls = shortfall::shortfalls(now, fleet);
    if fleet.control.frozen.is_some() {
        scale.shortage = shortage::change(now, fleet, &shortfall::late(now, fleet), true);
        // During a freeze the policy buys nothing and releases no machine just to save money. The caps still apply, so
        // release machines that exceed them.
        scale.release.extend(release::over_caps(now, fleet));
        scale.release.truncate(DRAINS_PER_PLAN_MAX);
        return scale;
    }
    let mix = spares::mix(now, fleet);
    let mut floors = floor::floors(now, fleet);
    floors.extend(spares::floors(fleet, mix.as_ref()));
    let mut kept = Vec::new();
    if fleet.control.brake.is_none() {
        let bought_for = if shortfall::is_time(now, fleet, &shortfalls) {
            &shortfalls[..]
        } else {
            &[]
        };
        let (start, started) = spares::starts(now, fleet, bought_for, &floors);
        scale.start = start;
        scale.buy = match started {
            // Stopped machines start first. Purchases cover only the work that is missing after that.
            Some((after, shortfalls)) => patience::pick(now, &after, &shortfalls, &floors),
            None => patience::pick(now, fleet, bought_for, &floors),
        };
        if scale.buy.is_empty() {
            scale.buy = canary::buys(now, fleet);
        }
        if shortfalls.is_empty() && scale.buy.is_empty() {
            scale.buy = replace::buys(now, fleet, &floors);
        }
        if shortfalls.is_empty() && scale.buy.is_empty() {
            scale.buy = resize::buys(now, fleet, &floors);
        }
        if scale.buy.is_empty() {
            scale.buy.extend(probe::buy(now, fleet, &floors));
        }
        if scale.buy.is_empty() {
            scale.buy = tries::buys(now, fleet);
        }
        for Buy { wanted, reason } in &mut scale.buy {
            if fleet.is_before_11 {
                reason.capped.take_if(|cap| *cap == Capped::Quota);
                reason.instead_of.take_if(|(.., why)| *why == NotChosen::Quota);
            } else {
                wanted.is_private = fleet.market.private_regions.contains(&wanted.region);
            }
        }
        if let Some(mix) = mix.as_ref().filter(|_| shortfalls.is_empty()) {
            kept = spares::kept(now, fleet, mix, &floors);
            scale.stop = spares::stops(now, fleet, &kept);
        }
    }
    let late = shortfall::late(now, fleet);
    let paced = (!late.is_empty())
        .then(|| patience::for_buying(now, fleet))
        .flatten();
    scale.shortage = shortage::change(
        now,
        paced.as_ref().unwrap_or(fleet),
        &late,
        scale.buy.is_empty() && scale.start.is_empty(),
    );
    scale.release.extend(release::over_caps(now, fleet));
    scale.release.extend(spares::stuck(now, fleet));
    scale.release.extend(spares::surplus(fleet, mix.as_ref()));
    // Each step judges the fleet as it is now and does not know which machines the other steps stop or release. So the
    // steps below run only if those above stop and release none, and at most one of them releases machines.
    if scale.stop.is_empty() && scale.release.is_empty() {
        scale.release = release::releases(now, fleet, &shortfalls, &floors, &kept);
        if scale.release.is_empty() {
            scale.release = patience::releases(now, fleet, &floors);
        }
        if scale.release.is_empty() && shortfalls.is_empty() {
            scale.release = replace::replaced(now, fleet, &floors);
        }
        if scale.release.is_empty() && shortfalls.is_empty() {
            scale.release = resize::outgrown(now, fleet, &floors);
        }
        if scale.release.is_empty() {
            scale.release = stragglers::releases(now, fleet, &floors);
        }
    }
    scale.release.truncate(DRAINS_PER_PLAN_MAX);
    scale
}

#[cfg(test)]
mod tests;
