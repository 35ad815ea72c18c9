//! Turns numbers of machines in pools into the launches that ask the cloud for them. Start with [`purchases`].

use std::collections::{BTreeMap, BTreeSet};

use super::headroom::Headroom;
use super::offers::Offer;
use super::spread::CostLimit;
use super::{AheadReason, Buy, Sizing};
use crate::limits::{CHOICES_PER_LAUNCH_MAX, LAUNCHES_PER_PLAN_MAX, MACHINES_PER_LAUNCH_MAX};
use crate::plan::fleet::Fleet;
use crate::state::fleet::launches::{Choice, LaunchSpec};
use crate::types::{MicroUsd, Time};

/// A launch of this many machines names further pools.
const LARGE: u32 = 50;
/// It names this many more in each of its zones.
const FALLBACKS: usize = 6;

/// Machines that one launch could ask for. The cloud may start any mix of the pools that a launch names, and so put all
/// machines into one zone. A launch for each zone keeps the planned spread.
pub(super) struct Purchase {
    whole: Buy,
    by_zone: Vec<Buy>,
}

/// A pool that a launch names, and the number of machines that are meant for it.
type Share<'o, 'a> = (&'o Offer<'a>, u32);

/// A purchase for each region, market, quota and machine size, as far as the caps allow. Each pool in which only a
/// limited number of machines may be bought has one of its own. `counts` has the machines for each offer.
pub(super) fn purchases(
    offers: &[Offer],
    counts: &[u32],
    reason: &Sizing,
    template: u32,
    room: &mut Headroom,
) -> Vec<Purchase> {
    let key = |offer: &Offer| (offer.pool.market, offer.quota, offer.vcpus);
    // The groups keep the order of the offers, so that the best gets the room under the caps first.
    let mut groups: Vec<Vec<Share>> = Vec::new();
    for (offer, count) in offers.iter().zip(counts).filter(|(_, count)| **count > 0) {
        let goes_with = |lead: &Offer| {
            (&lead.pool.region, key(lead)) == (&offer.pool.region, key(offer))
                && !lead.is_limited()
                && !offer.is_limited()
        };
        match groups.iter_mut().find(|group| goes_with(group[0].0)) {
            Some(group) => group.push((offer, *count)),
            None => groups.push(vec![(offer, *count)]),
        }
    }
    let purchase = |mut shares: Vec<Share<'_, '_>>| {
        let lead = shares[0].0;
        let count = shares
            .iter()
            .map(|(_, count)| *count)
            .fold(0, u32::saturating_add);
        shares.truncate(CHOICES_PER_LAUNCH_MAX);
        let wanted = LaunchSpec {
            choices: shares.iter().map(|(offer, _)| choice(offer)).collect(),
            template,
            ..alone(lead, count.min(MACHINES_PER_LAUNCH_MAX))
        };
        let (mut wanted, capped) = room.fit(reason.env, wanted);
        if wanted.count == 0 {
            return None;
        }
        add_fallbacks(offers, lead, &mut wanted, |wider| {
            room.exceeded_cap(reason.env, wider).is_none()
        });
        room.reserve(reason.env, &wanted);
        let buy = |(wanted, first): (LaunchSpec, &Offer)| Buy {
            wanted,
            reason: Sizing {
                machines: counts.iter().sum(),
                capped: capped.or(reason.capped),
                chosen: MicroUsd(first.total),
                escape: first.escape,
                committed: lead.committed,
                ..reason.clone()
            },
        };
        Some(Purchase {
            by_zone: by_zone(&wanted, &shares).into_iter().map(buy).collect(),
            whole: buy((wanted, lead)),
        })
    };
    groups.into_iter().filter_map(purchase).collect()
}

/// The launches of a plan. Their number is limited, so the last purchases may stay whole: no photos must go without
/// machines for the sake of the spread.
pub(super) fn launches(mut purchases: Vec<Purchase>) -> Vec<Buy> {
    purchases.truncate(LAUNCHES_PER_PLAN_MAX as usize);
    let mut left = LAUNCHES_PER_PLAN_MAX as usize - purchases.len();
    let each = |Purchase { whole, by_zone }| match (left + 1).checked_sub(by_zone.len()) {
        Some(less) => {
            left = less;
            by_zone
        }
        None => vec![whole],
    };
    purchases.into_iter().flat_map(each).collect()
}

/// Splits a launch into one for each zone, with its first pool. If the caps have reduced the launch, each zone gets
/// proportionally fewer machines.
fn by_zone<'o, 'a>(wanted: &LaunchSpec, shares: &[Share<'o, 'a>]) -> Vec<(LaunchSpec, &'o Offer<'a>)> {
    let whole = shares.iter().map(|(_, count)| u64::from(*count)).sum::<u64>();
    let (mut zones, mut meant_before, mut before) = (BTreeSet::new(), 0, 0);
    let mut apart = Vec::new();
    for (first, _) in shares
        .iter()
        .filter(|(offer, _)| zones.insert(&offer.pool.zone_id))
    {
        let zone = &first.pool.zone_id;
        let there = shares.iter().filter(|(offer, _)| offer.pool.zone_id == *zone);
        meant_before += there.map(|(_, count)| u64::from(*count)).sum::<u64>();
        let up_to = (meant_before * u64::from(wanted.count)).div_ceil(whole.max(1)) as u32;
        let mut own = wanted.clone();
        own.count = up_to - std::mem::replace(&mut before, up_to);
        own.choices.retain(|choice| choice.zone_id == *zone);
        apart.extend((own.count > 0).then_some((own, *first)));
    }
    apart
}

/// A launch of machines from one pool, to check it against the caps.
pub(super) fn alone(offer: &Offer, count: u32) -> LaunchSpec {
    LaunchSpec {
        region: offer.pool.region.clone(),
        market: offer.pool.market,
        count,
        choices: vec![choice(offer)],
        template: 0,
        is_private: false,
    }
}

/// The purchase of machines of one pool that no photos lack yet.
pub(super) fn ahead(now: Time, fleet: &Fleet, offer: &Offer, machines: u32, why: AheadReason) -> Buy {
    let wanted = LaunchSpec {
        template: fleet.control.policy.template,
        ..alone(offer, offer.max.min(machines).min(MACHINES_PER_LAUNCH_MAX))
    };
    let reason = Sizing {
        ready_in: offer.ready,
        machines,
        have: fleet.staying(),
        due: now,
        chosen: MicroUsd(offer.total),
        ahead: Some(why),
        ..Sizing::default()
    };
    Buy { wanted, reason }
}

fn choice(offer: &Offer) -> Choice {
    Choice {
        zone_id: offer.pool.zone_id.clone(),
        instance_type: offer.pool.instance_type.clone(),
        vcpus: offer.vcpus,
        price: offer.quote.price.min(offer.quote.on_demand),
        bound: offer.quote.on_demand,
    }
}

/// Lets a large launch name further pools of its size, which the cloud takes if the first ones run out. Each machine that
/// a launch asks for counts against the cloud's rate limit, also one that it does not get. `fits` asks the caps.
fn add_fallbacks(
    offers: &[Offer],
    lead: &Offer,
    wanted: &mut LaunchSpec,
    fits: impl Fn(&LaunchSpec) -> bool,
) {
    if wanted.count < LARGE || lead.is_limited() {
        return;
    }
    let mut zones = BTreeMap::from_iter(
        wanted
            .choices
            .iter()
            .map(|choice| (choice.zone_id.clone(), FALLBACKS)),
    );
    let is_alike = |offer: &&Offer| {
        (offer.pool.market, offer.quota, offer.vcpus, offer.step) == (lead.pool.market, lead.quota, lead.vcpus, lead.step)
            && !offer.is_limited()
            // For spot, EC2 prefers the lower price, however slow that type is.
            && offer.price() >= lead.price()
            && CostLimit::ANY.allows(lead, offer)
    };
    for offer in offers.iter().filter(is_alike) {
        let Some(left) = zones.get_mut(&offer.pool.zone_id).filter(|left| **left > 0) else {
            continue;
        };
        if wanted.choices.len() == CHOICES_PER_LAUNCH_MAX || wanted.choices.contains(&choice(offer)) {
            continue;
        }
        wanted.choices.push(choice(offer));
        if fits(wanted) {
            *left -= 1;
        } else {
            wanted.choices.pop();
        }
    }
}
