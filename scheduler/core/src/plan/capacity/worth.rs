//! Decides how soon photos should be done when no deadline demands more speed. It weighs the value of finishing a
//! minute sooner against the cost of the extra machines.
//!
//! Photos need the same machine time, however many machines share it. Finishing sooner takes more machines, and each
//! must be paid for while it boots. Suppose that a photo costs `c`, and that machines boot for the time `b` and then
//! work for the time `t`. The boots then add `c·b/t` to the cost of each photo. A photo waits for `t/2` on average
//! while the machines work. If waiting costs `v` per unit of time, that adds `v·t/2`. The sum is least for `t =
//! √(2·b·c/v)`, for a burst of any size.
//!
//! [`works_for`] computes this time. [`worthwhile`] finds the purchase with the least sum. It also considers that
//! machines are bought whole, that some exist already, and that their prices differ.

use std::collections::BTreeMap;

use super::headroom::Headroom;
use super::offers::{Offer, best_of_each_size, offers_for};
use super::pick::alone;
use super::shortfall::{RATE, Shortfall};
use super::spread::{CostLimit, Want};
use crate::limits::{BILLED_MIN, MACHINES_MAX};
use crate::plan::fleet::{Fleet, Forecast, Need};
use crate::plan::market::Speed;
use crate::policy::bill::cost;
use crate::policy::{BuyingPolicy, WHOLE};
use crate::types::{EnvId, SECOND, SpecId, Time};

/// Default value of finishing photos one minute sooner, in thousandths of the machine cost of these photos. With this
/// value, machines that take a minute to boot add about a quarter to the cost of any burst.
const MINUTE_SHARE: u64 = 150;
const MINUTE: u64 = 60 * SECOND;

/// A job may set its own value of finishing sooner, up to this many times the policy's value. So a submitter can at
/// most halve the processing time, which raises the cost by at most about a quarter.
const RAISED_MAX: u64 = 4;

/// The best time in µs for new machines to spend on the waiting photos, if they take `ready` µs to boot. It is never
/// below the minimum billed time. `None` if finishing sooner has no value.
pub fn works_for(fleet: &Fleet, need: &Need, ready: u64) -> Option<u64> {
    let (costs, worth) = minute(fleet, need);
    if worth == 0 {
        return None;
    }
    let square = 2 * u128::from(ready) * u128::from(MINUTE) * u128::from(costs) / u128::from(worth);
    Some(u64::try_from(square.isqrt()).unwrap_or(u64::MAX).max(BILLED_MIN))
}

/// What a thousand photos cost on the cheapest machine, and what it is worth to have them one minute sooner, both in
/// millionths of USD.
fn minute(fleet: &Fleet, need: &Need) -> (u64, u64) {
    let machines = speeds(fleet, need).map(|speed| speed.machine.0);
    let costs = machines.min().unwrap_or(0);
    let own = fleet.urgency.minutes.get(&need.env).copied();
    let worth = own.or(fleet.control.policy.minute).map(|minute| minute.0);
    let share = costs.saturating_mul(MINUTE_SHARE).div_ceil(u64::from(WHOLE));
    let worth = worth.unwrap_or(share);
    let asked = fleet.urgency.asked.get(&need.spec).map(|minute| minute.0);
    let max = worth.saturating_mul(RAISED_MAX);
    (costs, asked.map_or(worth, |asked| asked.min(max)))
}

/// The specs whose photos keep arriving, each with the arrival rate of the last minutes in photos per 10^12 µs. Rates
/// are measured per recogniser. If a recogniser has several specs, the one with the most photos gets the whole rate.
pub fn coming(fleet: &Fleet) -> BTreeMap<SpecId, u64> {
    let lately = fleet.forecasts.iter().filter(|one| one.quarter == Forecast::NOW);
    let of = |lately: &Forecast| {
        let same = fleet
            .needs
            .iter()
            .filter(|need| need.recogniser == lately.recogniser);
        let photos = |need: &&Need| (need.photos(), need.spec);
        Some((same.max_by_key(photos)?.spec, lately.rate))
    };
    lately.filter_map(of).collect()
}

/// How many more photos of a burst are expected within seconds. The result is capped at the number of unfinished
/// photos, because cancelled or finished photos are no sign of a burst. The result is 0 if finishing sooner has no
/// value. Machines bought for the expected photos would then be wasted if those never arrive, since all they could do
/// is finish other photos sooner.
pub fn soon(fleet: &Fleet, need: &Need) -> u64 {
    let expected = fleet.urgency.soon.get(&need.spec).copied();
    let expected = expected.filter(|_| minute(fleet, need).1 > 0).unwrap_or(0);
    expected.min(need.photos())
}

/// Speeds and costs of the photos in all pools that can run them.
fn speeds<'a>(fleet: &'a Fleet, need: &Need) -> impl Iterator<Item = &'a Speed> {
    fleet
        .market
        .speeds
        .get(&need.recogniser)
        .into_iter()
        .flat_map(|pools| pools.values())
}

/// µs from the start to the end of one photo, in the pool where this time is shortest.
pub fn one_photo(fleet: &Fleet, need: &Need) -> u64 {
    let slots = speeds(fleet, need).map(|speed| speed.us_per_photo.saturating_mul(speed.slots.into()));
    slots.min().unwrap_or(0)
}

/// Photos that wait, and the machines for them. Rates are in photos per 10^12 µs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Queue {
    /// Number of photos that wait or are expected.
    pub photos: u64,
    /// The rate at which photos keep coming.
    pub comes: u64,
    /// The rate that present and coming machines have left for these photos, after photos that are due earlier.
    pub rate: u128,
}

/// Machines that are worth their cost because photos are done sooner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Worthwhile {
    /// vCPUs of each machine.
    pub vcpus: u32,
    /// Number of machines.
    pub machines: u32,
}

/// The purchase with the lowest total cost: processing the photos, the new machines' boot and idle time, and the
/// photos' waiting time. `None` if buying nothing is cheapest.
pub fn worthwhile(now: Time, fleet: &Fleet, need: &Need, mut queue: Queue) -> Option<Worthwhile> {
    let room = Headroom::new(now, fleet);
    let (offers, _) = offers_for(now, fleet, need.spec, &room.free);
    // Machines for photos that keep coming will work for long, so their boots hardly matter.
    let there = fleet.units.iter().filter(|unit| !unit.leaves);
    let speeds = there.filter_map(|unit| unit.speeds.get(&need.spec));
    let rate: u128 = speeds.map(|us| RATE / u128::from((*us).max(1))).sum();
    let lacking = u128::from(queue.comes).saturating_sub(rate);
    // Even if photos with earlier deadlines fill the machines, assume that this spec gets an equal share of their rate.
    queue.rate = queue.rate.max(rate / fleet.needs.len().max(1) as u128);
    let least = |offer: &Offer| u32::try_from(lacking / offer.rate().max(1)).ok();
    CostModel::new(fleet, need, queue).best(&offers, &room, need.env, least)
}

/// Like [`worthwhile`], but buys at least enough machines to meet a deadline. `want` is the work that the new machines
/// must finish by then. Returns `None` if no machine size can do that work within the caps, or if finishing sooner has
/// no value.
pub fn in_time(
    fleet: &Fleet,
    shortfall: &Shortfall,
    offers: &[Offer],
    room: &Headroom,
    want: Want,
) -> Option<Worthwhile> {
    let need = fleet.needs.iter().find(|need| need.spec == shortfall.spec)?;
    let queue = Queue {
        photos: shortfall.count().saturating_add(shortfall.soon.1),
        ..Queue::default()
    };
    let model = CostModel::new(fleet, need, queue);
    // If quotas or the limit on unmeasured types leave too little of the cheap pools, all sizes must help. One size that
    // is enough by itself may be very dear.
    let first = offers.iter().find(|offer| !offer.committed)?;
    let is_enough = |offer: &Offer| {
        let machines = offer.of_type.unwrap_or(u32::MAX).min(room.free.machines(offer));
        machines == u32::MAX || u128::from(machines).saturating_mul(want.done_by(offer)) >= want.whole()
    };
    if !offers
        .iter()
        .any(|offer| CostLimit::ALIKE.allows(first, offer) && is_enough(offer))
    {
        return None;
    }
    let least = |offer: &Offer| {
        let machines = want.whole().checked_add(want.done_by(offer).checked_sub(1)?)? / want.done_by(offer);
        let machines = u32::try_from(machines)
            .ok()
            .filter(|machines| *machines <= offer.max_machines())?;
        (room.fit(shortfall.env, alone(offer, machines)).0.count == machines).then_some(machines)
    };
    match model.minute {
        0 => None,
        _ => model.best(offers, room, shortfall.env, least),
    }
}

/// Computes what a queue of photos costs, waiting included, if a number of machines is bought for it.
struct CostModel<'a> {
    policy: &'a BuyingPolicy,
    photos: u128,
    /// Photos that present and coming machines do in 10^12 µs.
    rate: u128,
    /// Cost of a thousand photos on the cheapest present or coming machine, in millionths of USD.
    costs: u128,
    /// Value of having a thousand photos one minute sooner, in millionths of USD.
    minute: u128,
}

impl CostModel<'_> {
    fn new<'a>(fleet: &'a Fleet, need: &Need, queue: Queue) -> CostModel<'a> {
        let speeds = fleet.market.speeds.get(&need.recogniser);
        let there = fleet.units.iter();
        let there = there.filter(|unit| !unit.leaves && unit.speeds.contains_key(&need.spec));
        // The cluster pays nothing for machines that are in no pool.
        let costs = there.map(|unit| {
            let speed = speeds.and_then(|all| all.get(&unit.pool));
            speed.map_or(0, |speed| speed.total().0)
        });
        CostModel {
            policy: &fleet.control.policy,
            photos: queue.photos.into(),
            rate: queue.rate,
            costs: costs.min().unwrap_or(0).into(),
            minute: minute(fleet, need).1.into(),
        }
    }

    /// The size and number of machines with the lowest total cost; `None` if buying nothing is cheapest. The caps may
    /// allow fewer machines than this returns. The callback `least` gives the minimum number of machines for a row's
    /// pool, or `None` if that pool must not be used.
    fn best(
        &self,
        offers: &[Offer],
        room: &Headroom,
        env: EnvId,
        least: impl Fn(&Offer) -> Option<u32>,
    ) -> Option<Worthwhile> {
        let best = |offer: &Offer| {
            // Machines beyond the quota would come from dearer pools. The next round decides whether those are worth it.
            let mut many = offer
                .max_machines()
                .min(room.free.machines(offer))
                .min(MACHINES_MAX as u32);
            let mut few = least(offer)?.min(many);
            // With more machines the cost first falls and then rises. Find the minimum by binary search.
            while few < many {
                let middle = few + (many - few) / 2;
                if self.with(offer, middle + 1) < self.with(offer, middle) {
                    few = middle + 1;
                } else {
                    many = middle;
                }
            }
            let (fits, _) = room.fit(env, alone(offer, few));
            let machines = Worthwhile {
                vcpus: offer.vcpus,
                machines: few,
            };
            Some((self.with(offer, fits.count), machines))
        };
        let (_, machines) = best_of_each_size(offers).filter_map(best).min()?;
        (machines.machines > 0).then_some(machines)
    }

    /// The cost with `machines` new machines of a row's pool, in billionths of USD.
    fn with(&self, offer: &Offer, machines: u32) -> u128 {
        let ready = u128::from(offer.ready);
        let new = offer.rate() * u128::from(machines);
        let Some(ends) = (self.photos * RATE + new * ready).checked_div(self.rate + new) else {
            return u128::MAX;
        };
        let works = ends.saturating_sub(ready);
        // Sum the waiting times of all photos. Present and coming machines count as working from now until `ends`, so
        // their photos wait `ends / 2` on average. New machines start at `ready`, so their photos wait `(ready + ends)
        // / 2`.
        let waits = (self.rate * ends).saturating_mul(ends) + (new * works).saturating_mul(ends + ready);
        let waits = (waits / (2 * RATE)).saturating_mul(self.minute) / u128::from(MINUTE);
        let photos = self.rate * ends / RATE * self.costs + new * works / RATE * u128::from(offer.total);
        let idle = offer.ready.saturating_mul(u64::from(self.policy.keep)) / u64::from(WHOLE);
        let boots = u128::from(cost(offer.hourly(machines), offer.ready.saturating_add(idle)));
        (boots * 1_000 + photos).saturating_add(waits)
    }
}
