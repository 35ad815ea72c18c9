//! Chooses the pools in which to buy the missing machines. Pools with the lowest cost per thousand photos come first. A
//! purchase is spread over several pools if they cost about the same. The caps limit the purchase. Start with [`pick`].

use super::floor::Floor;
use super::headroom::Headroom;
use super::launches::{Purchase, alone, launches, purchases};
use super::min_size::drop_small;
use super::offers::{Offer, RejectedPool, offers_for, ranked_offers, within_quotas};
use super::shortfall::but_the_last;
use super::spread::{CostLimit, Want, spread};
use super::{AheadReason, Buy, Capped, NotChosen, Shortfall, Sizing, worth};
use crate::plan::fleet::{Fleet, Unit};
use crate::policy::BuyingPolicy;
use crate::policy::schedule::QUARTER;
use crate::types::{EnvId, MicroUsd, Time};

/// Plans launches for the photos that lack machines (`shortfalls`), earliest deadline first. If that yields no launch,
/// plans launches for one floor (a minimum of machines) that is not met.
pub fn pick(now: Time, fleet: &Fleet, shortfalls: &[Shortfall], floors: &[Floor]) -> Vec<Buy> {
    let mut room = Headroom::new(now, fleet);
    let mut shortfalls: Vec<&Shortfall> = shortfalls.iter().collect();
    shortfalls.sort_by_key(|shortfall| shortfall.missing.first().map(|(due, _)| *due));
    let each = shortfalls
        .iter()
        .flat_map(|shortfall| for_shortfall(now, fleet, shortfall, &mut room));
    let mut buys = Vec::from_iter(each);
    if buys.is_empty() {
        // Buy for one floor at a time: its machines may meet the other floors too.
        let mut each = floors.iter().map(|floor| for_floor(now, fleet, floor, &mut room));
        buys = each.find(|buys| !buys.is_empty()).unwrap_or_default();
    }
    launches(buys)
}

/// True if the cluster-wide caps allow some of the machines that the photos of `shortfall` lack, but not all of them.
pub fn is_capped(now: Time, fleet: &Fleet, shortfall: &Shortfall) -> bool {
    let room = Headroom::new(now, fleet);
    let (offers, _) = offers_for(now, fleet, shortfall.spec, &room.free);
    let Some(first) = offers.iter().find(|offer| !offer.committed) else {
        return false;
    };
    let (want, ..) = wants(now, shortfall, first, &fleet.control.policy);
    let machines = want.whole().checked_div(want.done_by(first)).unwrap_or(0);
    let machines = u32::try_from(machines).unwrap_or(u32::MAX).max(1);
    let (fits, capped) = room.fit(shortfall.env, alone(first, machines));
    fits.count > 0 && capped.is_some_and(|cap| cap != Capped::Environment)
}

/// For photos that lack machines (`shortfall`), returns the throughput that new machines must add, the µs until a
/// machine of the best pool (`first`) is ready, and the deadline that needs the highest throughput.
fn wants(now: Time, shortfall: &Shortfall, first: &Offer, policy: &BuyingPolicy) -> (Want, u64, Time) {
    let (rate, due) = shortfall.rate(now, first.ready, first.slowest_photo(), policy.late_within);
    let within = due.0.saturating_sub(now.0);
    let want = Want::Photos {
        rate: policy.with_spare(rate),
        lasts: but_the_last(within.saturating_sub(first.ready), first.slowest_photo()),
        within,
    };
    (want, first.ready, due)
}

/// Plans launches for one group of photos that lack machines (`shortfall`).
fn for_shortfall(now: Time, fleet: &Fleet, shortfall: &Shortfall, room: &mut Headroom) -> Vec<Purchase> {
    let policy = &fleet.control.policy;
    let (mut offers, others) = offers_for(now, fleet, shortfall.spec, &room.free);
    let best = offers.first().map(|offer| (offer.pool, offer.total));
    let slots = shortfall.queue.drop_too_large(&mut offers);
    let too_large = best.filter(|(pool, _)| offers.first().is_none_or(|first| first.pool != *pool));
    let too_large = too_large.map(|(pool, total)| (pool.clone(), MicroUsd(total), NotChosen::TooLarge));
    let Some(first) = offers.first() else {
        return Vec::new();
    };
    let (want, ..) = wants(now, shortfall, first, policy);
    let best = shortfall
        .sooner
        .or_else(|| worth::in_time(now, fleet, shortfall, &offers, room, want));
    let other_size = match best {
        Some(best) => {
            let is_large = first.vcpus > best.vcpus;
            let large = is_large.then(|| (first.pool.clone(), MicroUsd(first.total), NotChosen::TooLarge));
            offers.retain(|offer| offer.committed || offer.vcpus == best.vcpus);
            large
        }
        None => drop_small(&mut offers, want, shortfall.env, room),
    };
    let Some(first) = offers.first() else {
        return Vec::new();
    };
    let (want, ready_in, due) = wants(now, shortfall, first, policy);
    let want = match (best, want) {
        (Some(best), _) if shortfall.sooner.is_some() => Want::Machines(best.machines),
        (Some(best), Want::Photos { rate, lasts, within }) => {
            let rate = rate.max(want.done_by(first) * u128::from(best.machines));
            Want::Photos { rate, lasts, within }
        }
        _ => want,
    };
    let in_quota = u128::from(room.free.machines(first)).saturating_mul(want.done_by(first));
    let by_quota = (1..want.whole()).contains(&in_quota).then_some(Capped::Quota);
    let each = want.done_by(first) / u128::from(first.speed.slots.max(1));
    let want = match want {
        Want::Photos { rate, lasts, within } if each > 0 => Want::Photos {
            rate: rate.min(each * u128::from(slots)),
            lasts,
            within,
        },
        want => want,
    };
    let mut counts = spread(&offers, want, policy, CostLimit::ALIKE, room);
    trim(&offers, &mut counts, slots);
    let instead_of = other_size.or_else(|| others.first().cloned()).or(too_large);
    let reason = Sizing {
        spec: shortfall.spec,
        env: shortfall.env,
        photos: shortfall.photos,
        missing: shortfall.late(),
        due,
        ready_in,
        have: fleet.staying(),
        capped: by_quota,
        instead_of: instead_of.or_else(|| best_unchosen(&offers, &counts)),
        ..Sizing::default()
    };
    purchases(&offers, &counts, &reason, policy.template, room)
}

/// Takes machines out of a purchase, the dearest first, until it has at most `slots` slots or a single machine.
fn trim(offers: &[Offer], counts: &mut [u32], slots: u64) {
    let mut left = slots;
    for (offer, count) in offers.iter().zip(counts) {
        let each = u64::from(offer.speed.slots.max(1));
        *count = u64::from(*count).min((left / each).max(u64::from(left == slots))) as u32;
        left = left.saturating_sub(u64::from(*count) * each);
    }
}

/// The best pool in which machines could have been bought but were not, with the reason.
fn best_unchosen(offers: &[Offer], counts: &[u32]) -> Option<RejectedPool> {
    let with = |some: bool| {
        let mut all = offers.iter().zip(counts);
        all.find(|(_, count)| (**count > 0) == some)
            .map(|(offer, _)| offer)
    };
    let (chosen, next) = (with(true)?, with(false)?);
    let why = if next.total <= chosen.total && next.vcpus > chosen.vcpus {
        NotChosen::TooLarge
    } else {
        NotChosen::Dearer
    };
    Some((next.pool.clone(), MicroUsd(next.total), why))
}

/// Launches for the machines that are missing to reach a floor (a minimum of machines).
fn for_floor(now: Time, fleet: &Fleet, floor: &Floor, room: &mut Headroom) -> Vec<Purchase> {
    let policy = &fleet.control.policy;
    let stays = |unit: &&Unit| !super::overpriced::is_overpriced(fleet, &unit.pool);
    let (machines, rate) = super::floor::have(fleet, floor, fleet.units.iter().filter(stays));
    if machines >= floor.machines && rate >= floor.rate {
        return Vec::new();
    }
    let (mut offers, mut others) = within_quotas(
        fleet,
        &room.free,
        ranked_offers(now, fleet, &floor.recogniser, &floor.locality),
    );
    offers.retain(|offer| floor.accepts(offer.pool));
    super::learn::keep_healthiest(fleet, &mut offers, &mut others);
    if floor.reason == AheadReason::Visit {
        super::visits::keep_quick(&mut offers, policy);
    }
    // Of two machines that cost the same for a photo, prefer the smaller one: the amount of work is unknown, and a
    // small machine wastes less.
    offers.sort_by_key(|offer| (!offer.committed, offer.step, offer.rank(policy), offer.vcpus));
    let Some(first) = offers.first() else {
        return Vec::new();
    };
    let ready_in = first.ready;
    // Add the policy's spare percentage only if throughput is below the required minimum (`floor.rate`). A lack of
    // spare capacity alone causes no purchase. A rate that keeps rising is bought in steps of a fifth, to save launches.
    let missing = if rate < floor.rate {
        Want::Rate((policy.with_spare(floor.rate) - rate).max(rate / 5), QUARTER)
    } else {
        Want::Machines(floor.machines.saturating_sub(machines))
    };
    let (small, counts) = match missing {
        Want::Machines(_) => (None, cheapest_machines(&mut offers, missing, policy, room)),
        _ => {
            let small = drop_small(&mut offers, missing, EnvId::default(), room);
            (small, spread(&offers, missing, policy, CostLimit::ANY, room))
        }
    };
    let reason = Sizing {
        env: floor.env,
        ready_in,
        have: machines,
        instead_of: small.or_else(|| others.first().cloned()),
        ahead: Some(floor.reason.clone()),
        due: now,
        ..Sizing::default()
    };
    purchases(&offers, &counts, &reason, policy.template, room)
}

/// How many machines to buy in each row's pool when the goal is a number of machines, not a throughput. These machines
/// may sit idle, and a large one would waste the most. So pools are ranked by price per machine, not by cost per photo.
fn cheapest_machines(
    offers: &mut [Offer],
    want: Want,
    policy: &BuyingPolicy,
    room: &mut Headroom,
) -> Vec<u32> {
    offers.sort_by_key(|offer| {
        (
            !offer.committed,
            offer.price(),
            offer.step,
            offer.rank(policy),
            offer.vcpus,
        )
    });
    spread(offers, want, policy, CostLimit::BY_PRICE, room)
}
