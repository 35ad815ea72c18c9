//! Replaces on-demand machines and long-running spot machines with machines of a cheaper spot pool. The replacement is
//! bought first: a machine that works, or that is kept for work, is released only after its replacement has joined.
//!
//! When a cheaper pool becomes available again, it is unknown how long the present machines will be busy. So a machine
//! is not replaced at once. Its extra cost, compared with a machine of that pool, must first exceed [`TIMES`] times the
//! cost of booting a replacement. This is the rule for the ski rental problem (Karlin et al., Competitive snoopy
//! caching, 1988) with a higher threshold, so that a short burst of work replaces no machine. If no new work arrives,
//! the present work must also last for twice a replacement's boot time. That condition does not apply to a machine that
//! is needed to meet a minimum of machines.

use std::collections::BTreeSet;

use super::floor::{self, Floor, FloorGuard};
use super::headroom::Headroom;
use super::launches::choice;
use super::offers::{Offer, paid_for, ranked_offers};
use super::release::release_of;
use super::shortfall::{RATE, lasts, shortfalls};
use super::{AheadReason, Buy, Release, ReleaseGrounds, Sizing};
use crate::limits::{DRAINS_PER_PLAN_MAX, MACHINES_PER_LAUNCH_MAX};
use crate::plan::fleet::{Fleet, Locality, Unit};
use crate::plan::market::Quote;
use crate::policy::bill::cost;
use crate::state::fleet::launches::LaunchSpec;
use crate::state::fleet::machines::EndReason;
use crate::types::{EnvId, InstanceId, Market, MicroUsd, SECOND, Time};

/// A machine's extra cost is how much more it has cost than a cheaper machine would have. It is replaced once its extra
/// cost exceeds this many times the cost of booting the cheaper machine.
const TIMES: u64 = 10;
/// A spot machine is replaced only after it has worked for this many µs. Machines bought for a short burst of photos
/// are released before then.
const SPOT_STAYS: u64 = 15 * 60 * SECOND;

/// A machine, and how much more it has cost than a machine of a cheaper pool would have.
struct Overpaid<'a> {
    unit: &'a Unit,
    /// Photos that the present machine does in 10^12 µs.
    rate: u128,
    /// How much more the present machine has cost than its replacement would have, in millionths of USD. The time
    /// before the cheaper pool was available does not count.
    extra: u64,
    /// What a replacement saves in an hour, in millionths of USD.
    saved: u64,
}

/// True if machines of a pool can take over the photos of another machine (`unit`). They can if both are in the same
/// region. Otherwise the pool must be in the photos' region, and all environments with work must allow that region.
/// They must also be large enough for these photos.
pub(super) fn serves(fleet: &Fleet, offer: &Offer, unit: &Unit) -> bool {
    let region = &offer.pool.region;
    let is_near = unit.pool.region == *region
        || !offer.away && fleet.needs.iter().all(|need| need.locality.allows(region));
    let mut own = fleet
        .needs
        .iter()
        .filter(|need| unit.speeds.contains_key(&need.spec));
    is_near && own.all(|need| offer.quote.holds(&need.resources))
}

/// True if a pool is in no doubt, and its machines count for the floors that a replaced machine may count for.
pub(super) fn may_replace(offer: &Offer, floors: &[Floor]) -> bool {
    offer.suspicion == 0
        && floors
            .iter()
            .all(|floor| floor.on_demand || floor.accepts(offer.pool))
}

/// Where the photos are: the region of the first spec that has work. The result does not restrict the regions to buy
/// in, because [`serves`] checks which regions the environments allow.
pub(super) fn home(fleet: &Fleet) -> Locality {
    Locality {
        home: fleet
            .needs
            .first()
            .map_or_else(String::new, |need| need.locality.home.clone()),
        regions: Vec::new(),
    }
}

/// The machines whose extra cost, compared with machines of the spot pool in `offer`, is high enough to justify
/// replacing them. The largest extra cost comes first.
fn overpaid<'a>(
    now: Time,
    fleet: &'a Fleet,
    recogniser: &str,
    offer: &Offer,
    paid: &BTreeSet<&InstanceId>,
) -> Vec<Overpaid<'a>> {
    let record = fleet.pools.get(offer.pool);
    // Since when the spot pool has been available again.
    let opened = record.and_then(|record| record.flipped.max(record.closed_until));
    let speeds = fleet.market.speeds.get(recogniser);
    let of = |unit: &'a Unit| {
        let own = speeds?.get(&unit.pool)?.us_per_photo.max(1);
        let since = unit.since?.max(opened.unwrap_or_default());
        let ran = now.0.saturating_sub(since.0);
        // What the same throughput costs in the spot pool, but at least what one whole machine costs.
        let there = |one: u64| {
            u64::try_from(u128::from(one) * u128::from(offer.speed.us_per_photo.max(own)) / u128::from(own))
        };
        let saved = unit.price.0.checked_sub(there(offer.quote.price.0).ok()?)?;
        let extra = match unit.pool.market {
            // Spot prices change, so compare the two pools' costs over their price history. A short price peak is no
            // reason to replace a machine.
            Market::Spot if saved > 0 => {
                let here = fleet.market.pools.get(&unit.pool)?;
                let since = since
                    .max(here.recent.first()?.0)
                    .max(offer.quote.recent.first()?.0);
                paid_since(here, since, now).checked_sub(there(paid_since(offer.quote, since, now)).ok()?)?
            }
            _ => cost(MicroUsd(saved), ran),
        };
        let replacing = cost(offer.quote.price, offer.ready);
        (extra > replacing.saturating_mul(TIMES)).then_some(Overpaid {
            unit,
            rate: RATE / u128::from(own),
            extra,
            saved,
        })
    };
    let may = |unit: &&Unit| {
        let is_paid = unit
            .machine
            .as_ref()
            .is_some_and(|machine| paid.contains(machine));
        is_replaceable(now, unit) && unit.pool != *offer.pool && !is_paid && serves(fleet, offer, unit)
    };
    let mut all: Vec<Overpaid> = fleet.units.iter().filter(may).filter_map(of).collect();
    all.sort_by(|a, b| (b.extra, &b.unit.machine).cmp(&(a.extra, &a.unit.machine)));
    all
}

/// What a machine of a spot pool has cost from `since` until `now`, in millionths of USD.
fn paid_since(quote: &Quote, since: Time, now: Time) -> u64 {
    let ends = quote.recent.iter().skip(1).map(|(at, _)| *at).chain([now]);
    let steps = quote.recent.iter().zip(ends);
    let costs =
        steps.map(|((at, price), until)| cost(*price, until.min(now).0.saturating_sub(since.max(*at).0)));
    costs.fold(0, u64::saturating_add)
}

fn is_replaceable(now: Time, unit: &Unit) -> bool {
    let may = match unit.pool.market {
        Market::OnDemand => true,
        Market::Spot => unit
            .since
            .is_some_and(|since| now.0.saturating_sub(since.0) >= SPOT_STAYS),
        Market::None => false,
    };
    may && unit.machine.is_some() && unit.worker.is_some() && !unit.leaves
}

/// Finds the best spot pool for the present work, and the machines that should be replaced by machines of that pool.
/// Passes both to the callback `then`. The predicate `asked` selects the floors (minimums of machines) that must still
/// be met without the replaced machines.
fn survey<T>(
    now: Time,
    fleet: &Fleet,
    floors: &[Floor],
    asked: impl Fn(&Floor) -> bool,
    then: impl FnOnce(&Offer, Vec<Overpaid>) -> T,
) -> Option<T> {
    if !fleet.units.iter().any(|unit| is_replaceable(now, unit)) {
        return None;
    }
    let worked_on = fleet.needs.first().map(|need| need.market_name());
    let recogniser = worked_on.or(floors.first().map(|floor| &*floor.recogniser))?;
    let (offers, _) = ranked_offers(now, fleet, recogniser, &home(fleet));
    // Try the best pool of each size and region, not only the best pool overall. The overall best may have large
    // machines, which cost little per photo but more per hour than the small machine to be replaced.
    let mut sizes = BTreeSet::new();
    let best = offers
        .iter()
        .filter(|offer| offer.pool.market == Market::Spot && may_replace(offer, floors))
        .filter(|offer| sizes.insert((&offer.pool.region, offer.vcpus)));
    let paid = paid_for(fleet);
    let mut each = best.map(|offer| (offer, overpaid(now, fleet, recogniser, offer, &paid)));
    let (offer, mut dearer) = each.find(|(_, dearer)| !dearer.is_empty())?;
    let mut guard = FloorGuard::new(fleet, floors.iter().filter(|floor| asked(floor)));
    dearer.retain(|one| guard.try_release(one.unit));
    (!dearer.is_empty()).then(|| then(offer, dearer))
}

/// A copy of the fleet without some of its units.
pub(super) fn without(fleet: &Fleet, gone: &[&Unit]) -> Fleet {
    let stays = |unit: &&Unit| !gone.iter().any(|one| one.machine == unit.machine);
    Fleet {
        units: fleet.units.iter().filter(stays).cloned().collect(),
        ..fleet.clone()
    }
}

/// True for a machine that was requested and has not joined yet.
pub(super) fn is_starting(unit: &Unit) -> bool {
    unit.worker.is_none() && !unit.leaves
}

/// A launch of up to `machines` machines of a pool to replace other machines, limited by the caps.
pub(super) fn launch(now: Time, fleet: &Fleet, offer: &Offer, machines: u32, ahead: AheadReason) -> Buy {
    let wanted = LaunchSpec {
        region: offer.pool.region.clone(),
        market: offer.pool.market,
        choices: vec![choice(offer)],
        count: offer.max.min(machines).min(MACHINES_PER_LAUNCH_MAX),
        template: fleet.control.policy.template,
        is_private: false,
    };
    let (wanted, capped) = Headroom::new(now, fleet).fit(EnvId::default(), wanted);
    let reason = Sizing {
        ready_in: offer.ready,
        machines,
        have: fleet.units.iter().filter(|unit| !unit.leaves).count() as u32,
        capped,
        due: now,
        chosen: MicroUsd(offer.total),
        ahead: Some(ahead),
        ..Sizing::default()
    };
    Buy { wanted, reason }
}

/// One launch to replace expensive machines, unless a machine is already on its way.
pub fn buys(now: Time, fleet: &Fleet, floors: &[Floor]) -> Vec<Buy> {
    if fleet.units.iter().any(is_starting) {
        return Vec::new();
    }
    let buy = |offer: &Offer, dearer: Vec<Overpaid>| {
        let ready_in = offer.ready;
        let comes = fleet
            .last_work
            .is_some_and(|at| now.0.saturating_sub(at.0) < ready_in);
        let units: Vec<&Unit> = dearer.iter().map(|one| one.unit).collect();
        let after = without(fleet, &units);
        let held = |floor: &Floor| floor::is_met(&after, floor);
        if floors.iter().all(held) {
            let twice = Time(now.0.saturating_add(ready_in.saturating_mul(2)));
            // No replacement is needed: the remaining machines can do the work, or the work will end soon.
            if shortfalls(now, &after).is_empty() || !comes && !lasts(fleet, now, twice) {
                return None;
            }
        }
        let rate: u128 = dearer.iter().map(|one| one.rate).sum();
        let machines = u32::try_from(rate.div_ceil(offer.rate().max(1))).unwrap_or(u32::MAX);
        let first = dearer.first()?;
        let ahead = AheadReason::Cheaper {
            machine: first.unit.machine.clone()?,
            extra: first.extra,
        };
        Some(launch(now, fleet, offer, machines, ahead)).filter(|buy| buy.wanted.count > 0)
    };
    // Do not replace machines that are needed for a minimum of on-demand machines: spot machines do not count for it.
    survey(now, fleet, floors, |floor| floor.on_demand, buy)
        .flatten()
        .into_iter()
        .collect()
}

/// Expensive machines to release because their replacements now work, the largest extra cost first. Releases only as
/// many as the fleet can lose without needing new machines.
pub fn replaced(now: Time, fleet: &Fleet, floors: &[Floor]) -> Vec<Release> {
    let cheaper = |unit: &Unit| unit.pool.market == Market::Spot && unit.worker.is_some() && !unit.leaves;
    if !fleet.units.iter().any(cheaper) {
        return Vec::new();
    }
    let go = |_: &Offer, dearer: Vec<Overpaid>| {
        let stays = |unit: &&Unit| dearer.iter().all(|one| one.unit.machine != unit.machine);
        if !fleet.units.iter().filter(stays).any(cheaper) {
            return Vec::new();
        }
        let mut gone: Vec<&Unit> = Vec::new();
        for one in dearer.iter().take(DRAINS_PER_PLAN_MAX) {
            gone.push(one.unit);
            if !shortfalls(now, &without(fleet, &gone)).is_empty() {
                gone.pop();
                break;
            }
        }
        let let_go =
            |one: &Overpaid| release_of(one.unit, EndReason::Overpriced, ReleaseGrounds::Saves(one.saved));
        dearer.iter().take(gone.len()).filter_map(let_go).collect()
    };
    survey(now, fleet, floors, |_| true, go).unwrap_or_default()
}
