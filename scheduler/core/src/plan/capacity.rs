//! Which machines to buy, start, stop and release. Each rule proposes a change of the fleet, and `change::choose` decides.
//! Start with [`capacity()`], and with `README.md` in this module's folder.

use crate::command::{
    AheadReason, Buy, Capped, NotChosen, PriceFlip, Release, ReleaseGrounds, Scale, Shortage, ShortageCause,
    Sizing, Start, StopSpare,
};
use crate::limits::{DRAINS_PER_PLAN_MAX, FLIPS_PER_PLAN_MAX};
use crate::plan::fleet::Fleet;
use crate::policy::Mode;
use crate::types::{Index, Pool, Time};

mod change;
mod estimate;
mod floor;
mod headroom;
mod launches;
mod learn;
mod min_size;
mod offers;
mod overpriced;
mod patience;
mod pick;
mod quota_use;
mod release;
mod shortage;
mod shortfall;
mod spares;
mod spread;
mod swap;
mod uncapped;
mod visits;
mod way;
mod worth;

use change::Change;
pub use estimate::{Estimate, NoEstimate, estimate};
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
    scale.release.extend(release::over_caps(now, fleet));
    // During a freeze only the caps still apply.
    if fleet.control.frozen.is_none() {
        decide(now, fleet, &mut scale);
    }
    let late = shortfall::late(now, fleet);
    let is_paced = !late.is_empty() && fleet.control.frozen.is_none();
    let paced = is_paced.then(|| patience::for_buying(now, fleet)).flatten();
    let is_stuck = scale.buy.is_empty() && scale.start.is_empty();
    scale.shortage = shortage::change(now, paced.as_ref().unwrap_or(fleet), &late, is_stuck);
    scale.release.truncate(DRAINS_PER_PLAN_MAX);
    scale
}

/// Starts and stops spares, collects what the rules propose, and adds the chosen changes to `scale`.
fn decide(now: Time, fleet: &Fleet, scale: &mut Scale) {
    let (shortfalls, mix) = (&shortfall::shortfalls(now, fleet), spares::mix(now, fleet));
    let mut floors = floor::floors(now, fleet);
    floors.extend(spares::floors(fleet, mix.as_ref()));
    scale.release.extend(spares::stuck(now, fleet));
    scale.release.extend(spares::surplus(fleet, mix.as_ref()));
    let (mut changes, mut kept) = (Vec::new(), Vec::new());
    if fleet.control.brake.is_none() {
        let is_time = shortfall::is_time(now, fleet, shortfalls);
        let bought_for = if is_time { &shortfalls[..] } else { &[] };
        let (start, started) = spares::starts(now, fleet, bought_for, &floors);
        scale.start = start;
        // Stopped machines start first. Purchases cover only the work that is missing after that.
        let (after, missing) = started
            .as_ref()
            .map_or((fleet, bought_for), |(after, missing)| (after, missing));
        changes.push(Change::needed(patience::pick(now, after, missing, &floors)));
        changes.extend(learn::changes(now, fleet, &floors));
        if let Some(mix) = mix.as_ref().filter(|_| shortfalls.is_empty()) {
            kept = spares::kept(now, fleet, mix, &floors);
            scale.stop = spares::stops(now, fleet, &kept);
        }
    }
    if shortfalls.is_empty() {
        scale.release.extend(release::overpriced(fleet, &kept));
    }
    changes.push(release::idle(now, fleet, shortfalls, &kept));
    changes.extend(patience::too_fast(now, fleet));
    changes.extend(swap::changes(now, fleet, &floors, shortfalls));
    change::choose(now, fleet, &floors, changes, scale);
}

#[cfg(test)]
mod tests;
