//! Moves work from on-demand machines, and from spot machines that have run for long, to a cheaper spot pool. This is
//! the way back to spot after a rebound.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{Change, Floor, Offer, ending, offers, serves};
use crate::plan::capacity::launches::ahead;
use crate::plan::capacity::shortfall::{RATE, lasts};
use crate::plan::capacity::{AheadReason, change, floor};
use crate::plan::fleet::{Fleet, MINUTE, Unit};
use crate::plan::market::Quote;
use crate::policy::bill::cost;
use crate::types::{Market, Time};

/// Machines must have wasted this many times what their replacements cost to boot.
const TIMES: u64 = 5;
/// A spot machine must have worked for this many µs. Machines for a short burst are gone by then.
const SPOT_STAYS: u64 = 5 * MINUTE;

/// A machine beside those of a cheaper pool. Amounts are in millionths of USD.
struct Overpaid<'a> {
    unit: &'a Unit,
    /// Photos that the machine does in 10^12 µs.
    rate: u128,
    /// What it has cost while that pool was open.
    paid: u64,
    /// What the same throughput would have cost there.
    there: u64,
    /// What a replacement saves in an hour.
    saved: u64,
}

/// Dear machines, and the `machines` of one pool that can do their work.
struct Swap<'o, 'a> {
    offer: &'o Offer<'o>,
    dear: Vec<Overpaid<'a>>,
    machines: u32,
    costs: u64,
    saves: u64,
}

/// Two changes for the best pool that is worth it: to end the dear machines, and to buy their replacements.
pub fn changes<'a>(
    now: Time,
    fleet: &'a Fleet,
    floors: &[Floor],
    old: &[&'a Unit],
) -> Option<[Change<'a>; 2]> {
    let is_ripe = |unit: &&Unit| {
        unit.pool.market == Market::OnDemand || unit.since <= Some(Time(now.0.saturating_sub(SPOT_STAYS)))
    };
    let old = Vec::from_iter(old.iter().copied().filter(is_ripe));
    let worked_on = fleet.needs.first().map(|need| need.market_name());
    let recogniser = worked_on
        .or(floors.first().map(|floor| &*floor.recogniser))
        .filter(|_| !old.is_empty())?;
    // Try the best pool of each size and region. The best of all may cost more an hour than a small machine does.
    let (offers, mut sizes) = (offers(now, fleet, floors, recogniser), BTreeSet::new());
    let is_best = |offer: &&Offer| {
        offer.pool.market == Market::Spot && sizes.insert((offer.pool.region.clone(), offer.vcpus))
    };
    let swaps = offers.iter().filter(is_best).filter_map(|offer| {
        let dear = old
            .iter()
            .filter_map(|unit| overpaid(now, fleet, recogniser, offer, unit));
        best_swap(offer, dear.collect())
    });
    let Swap {
        offer,
        dear,
        machines,
        costs,
        saves,
    } = swaps.min_by_key(|swap| Reverse(swap.saves - swap.costs))?;
    let replaces = Vec::from_iter(dear.iter().map(|machine| machine.unit));
    let rest = LazyCell::new(|| change::without(fleet, &replaces));
    // Work that will soon be over needs no replacement.
    let goes_on = fleet
        .last_work
        .is_some_and(|at| now.0.saturating_sub(at.0) < offer.ready)
        || lasts(
            fleet,
            now,
            Time(now.0.saturating_add(offer.ready.saturating_mul(2))),
        )
        || floors.iter().any(|floor| !floor::is_met(&rest, floor));
    let (machine, extra) = (dear[0].unit.machine.clone()?, dear[0].paid - dear[0].there);
    // The old machines go only once the work has somewhere to go.
    let is_new = |unit: &Unit| {
        unit.works()
            && unit.pool.market == Market::Spot
            && replaces.iter().all(|old| old.machine != unit.machine)
    };
    let has_new = fleet.units.iter().any(is_new);
    let old = dear
        .iter()
        .filter(|_| has_new)
        .map(|machine| (machine.unit, machine.saved));
    let buy = Change {
        costs,
        saves: if goes_on { saves } else { 0 },
        buy: vec![ahead(
            now,
            fleet,
            offer,
            machines,
            AheadReason::Cheaper { machine, extra },
        )],
        replaces,
        ..Change::default()
    };
    Some([ending(fleet, old, 0, saves), buy])
}

/// The swap of the most wasteful of these machines that gains most. Replacements come whole, so it may leave some out.
fn best_swap<'o, 'a>(offer: &'o Offer, mut dear: Vec<Overpaid<'a>>) -> Option<Swap<'o, 'a>> {
    dear.sort_by_key(|machine| (Reverse(machine.paid - machine.there), &machine.unit.machine));
    let (mut rate, mut paid, mut there) = (0, 0, 0);
    let each = dear.iter().zip(1..).filter_map(|(machine, count)| {
        (rate, paid, there) = (rate + machine.rate, paid + machine.paid, there + machine.there);
        let machines = u32::try_from(rate.div_ceil(offer.rate().max(1))).ok()?;
        let whole = u128::from(there) * u128::from(machines) * offer.rate() / rate.max(1);
        let costs = cost(offer.quote.price, offer.ready).saturating_mul(TIMES * u64::from(machines));
        let gain = paid.checked_sub(u64::try_from(whole).ok()?)?.checked_sub(costs)?;
        Some((gain, count, machines, costs))
    });
    let (gain, count, machines, costs) = each.max()?;
    dear.truncate(count);
    Some(Swap {
        offer,
        dear,
        machines,
        costs,
        saves: costs + gain,
    })
}

/// `None` unless the pool of `offer` does the machine's work for less.
fn overpaid<'a>(
    now: Time,
    fleet: &Fleet,
    recogniser: &str,
    offer: &Offer,
    unit: &'a Unit,
) -> Option<Overpaid<'a>> {
    let own = fleet
        .market
        .speeds
        .get(recogniser)?
        .get(&unit.pool)?
        .us_per_photo
        .max(1);
    let opened = fleet
        .pools
        .get(offer.pool)
        .and_then(|record| record.flipped.max(record.closed_until));
    let since = unit.since?.max(opened.unwrap_or_default());
    let of_same = |usd: u64| {
        u64::try_from(u128::from(usd) * u128::from(offer.speed.us_per_photo) / u128::from(own)).ok()
    };
    let saved = unit.price.0.checked_sub(of_same(offer.quote.price.0)?)?;
    let (paid, there) = match unit.pool.market {
        // Spot prices change, so compare what the two pools have cost. A short peak moves nothing.
        Market::Spot => {
            let here = fleet.market.pools.get(&unit.pool)?;
            let since = since
                .max(here.recent.first()?.0)
                .max(offer.quote.recent.first()?.0);
            (paid_since(here, since, now), paid_since(offer.quote, since, now))
        }
        _ => [unit.price, offer.quote.price]
            .map(|price| cost(price, now.0.saturating_sub(since.0)))
            .into(),
    };
    let (rate, there) = (RATE / u128::from(own), of_same(there)?);
    (paid > there && serves(fleet, offer, unit)).then_some(Overpaid {
        unit,
        rate,
        paid,
        there,
        saved,
    })
}

/// What a machine of a spot pool has cost from `since` until `now`, in millionths of USD.
fn paid_since(quote: &Quote, since: Time, now: Time) -> u64 {
    let ends = quote.recent.iter().skip(1).map(|(at, _)| *at).chain([now]);
    let steps = quote.recent.iter().zip(ends);
    let costs =
        steps.map(|((at, price), until)| cost(*price, until.min(now).0.saturating_sub(since.max(*at).0)));
    costs.fold(0, u64::saturating_add)
}
