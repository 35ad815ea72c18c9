//! Keeps purchases away from parts of the cloud that are in doubt, and buys the probes that can end a doubt. A probe is
//! one small machine that no photo counts on.

use crate::plan::capacity::floor::{self, Floor};
use crate::plan::capacity::headroom::Headroom;
use crate::plan::capacity::launches::ahead;
use crate::plan::capacity::offers::{Offer, RejectedPool, offers_holding};
use crate::plan::capacity::spread::CostLimit;
use crate::plan::capacity::{AheadReason, Buy, NotChosen};
use crate::plan::fleet::{Fleet, MINUTE, Need, Unit};
use crate::state::Part;
use crate::types::{MicroUsd, SECOND, SpecId, Time};

/// Photos count as arriving for this many µs after the last one came.
const ARRIVING: u64 = 5 * SECOND;

/// Keeps the offers that are in least doubt. The best of the others joins the rejected pools.
pub(in crate::plan::capacity) fn keep_healthiest(
    fleet: &Fleet,
    offers: &mut Vec<Offer>,
    others: &mut Vec<RejectedPool>,
) {
    let is_open = |offer: &Offer| {
        offer.suspicion == 0 || !fleet.control.doubts.close(offer.pool, &fleet.control.policy)
    };
    let least = offers
        .iter()
        .filter(|offer| is_open(offer))
        .map(|offer| offer.suspicion)
        .min();
    let stays = |offer: &Offer| Some(offer.suspicion) == least && is_open(offer);
    if let Some(best) = offers.iter().find(|offer| !stays(offer)) {
        let at = others.partition_point(|(_, total, _)| total.0 < best.total);
        others.insert(at, (best.pool.clone(), MicroUsd(best.total), NotChosen::Avoided));
        offers.retain(stays);
    }
}

/// True if no more machines are needed: the photos are no steady stream, or it has ended, and each has a slot on a sound
/// machine, which may still be starting. A probe would start while idle machines end, and would find no photo to read.
fn is_served(now: Time, fleet: &Fleet, streams: &[Floor], need: &Need) -> bool {
    let is_sound = |unit: &&Unit| !unit.leaves && unit.speeds.contains_key(&need.spec);
    let sound = fleet.units.iter().filter(is_sound);
    let slots: u64 = sound.map(|unit| u64::from(unit.slots_for(need.spec))).sum();
    // Nobody else can get the photos that a leaving machine still holds.
    let leaving = fleet.units.iter().filter(|unit| unit.leaves);
    let free = need.photos().saturating_sub(leaving.map(|unit| unit.held).sum());
    let is_quiet = |at: Time| now.0.saturating_sub(at.0) > ARRIVING;
    let is_stream = streams.iter().any(|floor| floor.recogniser == need.recogniser);
    slots >= free.max(1) && (!is_stream || fleet.last_work.is_some_and(is_quiet))
}

/// One probe, if machines are wanted and a part is due in which the policy would like to buy. It shares as little as it
/// can with other parts in doubt, so that its fate tells about one of them.
pub fn buy(now: Time, fleet: &Fleet, floors: &[Floor]) -> Option<Buy> {
    let doubts = &fleet.control.doubts;
    // A machine that has just joined is about to read its first photos.
    let is_new = |unit: &Unit| {
        !unit.leaves
            && !unit.speeds.is_empty()
            && unit
                .since
                .is_some_and(|since| now.0.saturating_sub(since.0) < MINUTE / 2)
    };
    let is_tried = |part: &Part| {
        fleet
            .units
            .iter()
            .any(|unit| (unit.is_starting() || is_new(unit)) && part.covers(&unit.pool))
    };
    let due: Vec<_> = doubts
        .0
        .iter()
        .filter(|(part, doubt)| doubt.retry <= now && !is_tried(part))
        .collect();
    if due.is_empty() {
        return None;
    }
    let streams = floor::steady(fleet);
    let needs = fleet
        .needs
        .iter()
        .filter(|need| !is_served(now, fleet, &streams, need))
        .map(|need| (need.spec, &need.recogniser, &need.locality, Some(need)));
    let floors = floors
        .iter()
        .filter(|floor| !floor::is_met(fleet, floor))
        .map(|floor| (&floor.recogniser, &floor.locality));
    let canary = fleet
        .expected
        .iter()
        .filter(|wanted| wanted.is_canary())
        .map(|wanted| (&wanted.recogniser, &wanted.locality));
    let others = floors
        .chain(canary)
        .map(|(recogniser, locality)| (SpecId::default(), recogniser, locality, None));
    let free = Headroom::new(now, fleet).free;
    let best_for = |(spec, recogniser, locality, photo): (SpecId, &String, _, Option<_>)| {
        let (offers, _) = offers_holding(now, fleet, recogniser, locality, photo);
        let healthy = offers
            .iter()
            .find(|offer| offer.suspicion == 0 && !offer.committed);
        let is_missed = |offer: &Offer| healthy.is_none_or(|healthy| CostLimit::ALIKE.allows(healthy, offer));
        let wanted = due.iter().filter(|(part, doubt)| {
            (photo.is_some() || !doubt.fault.needs_photo())
                && offers
                    .iter()
                    .any(|offer| part.covers(offer.pool) && is_missed(offer))
        });
        let wanted: Vec<&Part> = wanted.map(|(part, _)| *part).collect();
        let is_probe = |offer: &Offer| {
            offer.suspicion > 0
                && free.machines(offer) > 0
                && doubts.of(offer.pool).all(|(part, _)| wanted.contains(&part))
        };
        // Size comes before doubt, or a long outage would work its way up to the largest machines.
        let rank = |offer: &Offer| (offer.vcpus.max(2), offer.suspicion, offer.price());
        let offer = offers
            .iter()
            .filter(|offer| is_probe(offer))
            .min_by_key(|offer| rank(offer))?;
        let (part, _) = doubts.of(offer.pool).next()?;
        let mut buy = ahead(now, fleet, offer, 1, AheadReason::Probe(part.clone()));
        buy.reason.spec = spec;
        Some((rank(offer), buy))
    };
    needs
        .chain(others)
        .filter_map(best_for)
        .min_by_key(|(rank, _)| *rank)
        .map(|(_, buy)| buy)
}
