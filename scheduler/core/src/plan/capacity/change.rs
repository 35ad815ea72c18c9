//! The one comparison. Rules propose a [`Change`] with what it costs and saves, and [`choose`] decides.

use std::borrow::Cow;
use std::cmp::Reverse;

use super::floor::{Floor, FloorGuard};
use super::headroom::Headroom;
use super::shortfall::shortfalls;
use super::{Buy, Capped, NotChosen, Release, Scale};
use crate::limits::DRAINS_PER_PLAN_MAX;
use crate::plan::fleet::{Fleet, Unit};
use crate::types::Time;

/// A change of the fleet that a rule proposes. Amounts are in millionths of USD.
#[derive(Default)]
pub(super) struct Change<'a> {
    /// What the change is expected to cost, with a margin for a wrong guess.
    pub costs: u64,
    /// What it saves. Nobody knows the future, so this is mostly what doing without it has wasted so far.
    pub saves: u64,
    /// The machines to release, the most wasteful first.
    pub end: Vec<(&'a Unit, Release)>,
    /// The fleet whose photos must not miss these machines; `None` if the rule has provided for them.
    pub photos: Option<Cow<'a, Fleet>>,
    /// The launches to make.
    pub buy: Vec<Buy>,
    /// The machines that can go once the new ones work, the most wasteful first.
    pub replaces: Vec<&'a Unit>,
}

impl Change<'_> {
    /// Launches that are worth any price: for photos, for floors, and to end a doubt.
    pub fn needed(buy: Vec<Buy>) -> Self {
        Change {
            saves: u64::MAX,
            buy,
            ..Change::default()
        }
    }
}

/// Adds to `scale` the changes that save at least what they cost, the best first, as far as caps, floors and photos
/// allow. Each change sees those before it. Only one buys, since its machines may serve the others too.
pub(super) fn choose(
    now: Time,
    fleet: &Fleet,
    floors: &[Floor],
    mut changes: Vec<Change>,
    scale: &mut Scale,
) {
    changes.retain(|change| change.saves >= change.costs);
    changes.sort_by_key(|change| Reverse(change.saves - change.costs));
    let leaving = scale.release.iter().map(|release| &release.machine);
    let leaving = Vec::from_iter(leaving.chain(scale.stop.iter().map(|stop| &stop.machine)));
    let is_leaving = |unit: &&Unit| {
        unit.machine
            .as_ref()
            .is_some_and(|machine| leaving.contains(&machine))
    };
    let mut gone = Vec::from_iter(fleet.units.iter().filter(is_leaving));
    for mut change in changes {
        let is_gone = |unit: &Unit| gone.iter().any(|other| other.machine == unit.machine);
        change.end.retain(|(unit, _)| !is_gone(unit));
        if scale.buy.is_empty()
            && fleet.control.brake.is_none()
            && !change.replaces.iter().any(|unit| is_gone(unit))
        {
            scale.buy = cut_to_caps(now, fleet, change.buy);
            scale
                .buy
                .retain(|buy| is_enough(now, fleet, floors, buy, &change.replaces));
        }
        let mut guard = FloorGuard::new(fleet, floors.iter()).without(&gone);
        change
            .end
            .retain(|(unit, _)| unit.leaves || guard.try_release(unit));
        let mut units = Vec::from_iter(change.end.iter().map(|(unit, _)| *unit));
        if let Some(photos) = change.photos.filter(|_| !units.is_empty()) {
            keep_needed(now, &without(&photos, &gone), &mut units);
        }
        scale
            .release
            .extend(change.end.drain(..units.len()).map(|(_, release)| release));
        gone.extend(units);
    }
}

/// What the caps leave of these launches, as this version of the cluster can record it.
fn cut_to_caps(now: Time, fleet: &Fleet, buys: Vec<Buy>) -> Vec<Buy> {
    if buys.is_empty() {
        return buys;
    }
    let mut room = Headroom::new(now, fleet);
    let fit = |Buy { wanted, mut reason }| {
        let (mut wanted, capped) = room.fit(reason.env, wanted);
        room.reserve(reason.env, &wanted);
        reason.capped = reason.capped.or(capped);
        if fleet.is_before_11 {
            reason.capped.take_if(|cap| *cap == Capped::Quota);
            reason.instead_of.take_if(|(.., why)| *why == NotChosen::Quota);
        } else {
            wanted.is_private = fleet.market.private_regions.contains(&wanted.region);
        }
        (wanted.count > 0).then_some(Buy { wanted, reason })
    };
    buys.into_iter().filter_map(fit).collect()
}

/// False if a launch would be in vain, because the first machine that it replaces would have to stay beside it.
fn is_enough(now: Time, fleet: &Fleet, floors: &[Floor], buy: &Buy, replaces: &[&Unit]) -> bool {
    let Some(old) = replaces.first() else {
        return true;
    };
    if buy.wanted.count < buy.reason.machines && replaces.len() == 1 {
        return false;
    }
    // The old machine stays until the new ones work, so their boot does not count.
    let new = machines_of(fleet, buy, now);
    if !FloorGuard::new(fleet, floors.iter())
        .with(&new)
        .holds_without(old)
    {
        return false;
    }
    let mut after = without(fleet, &[old]);
    after.units.extend(new);
    shortfalls(now, &after).is_empty()
}

/// Shortens `gone` until the photos that have enough machines still have enough without these. Even an idle machine can
/// be needed: photos that wait for a retry have no worker yet.
pub(super) fn keep_needed(now: Time, fleet: &Fleet, gone: &mut Vec<&Unit>) {
    gone.truncate(DRAINS_PER_PLAN_MAX);
    let lacking = std::cell::LazyCell::new(|| shortfalls(now, fleet));
    let is_missed = |gone: &[&Unit]| {
        let mut after = shortfalls(now, &without(fleet, gone)).into_iter();
        after.any(|after| {
            gone.iter().any(|unit| unit.speeds.contains_key(&after.spec))
                || lacking.iter().all(|before| before.spec != after.spec)
        })
    };
    while !gone.is_empty() && !fleet.needs.is_empty() && is_missed(gone) {
        gone.truncate(gone.len() / 2);
    }
}

/// A copy of the fleet without some of its machines.
pub(super) fn without(fleet: &Fleet, gone: &[&Unit]) -> Fleet {
    let mut rest = fleet.clone();
    rest.units
        .retain(|unit| gone.iter().all(|other| other.machine != unit.machine));
    rest
}

/// The fleet with the machines of these launches, as requested but not yet ready.
pub(super) fn with(now: Time, mut fleet: Fleet, buys: &[Buy]) -> Fleet {
    for buy in buys {
        let new = machines_of(&fleet, buy, Time(now.0.saturating_add(buy.reason.ready_in)));
        fleet.units.extend(new);
    }
    fleet
}

/// The machines of a launch, if its first pool delivers them by `ready`.
fn machines_of(fleet: &Fleet, Buy { wanted, .. }: &Buy, ready: Time) -> Vec<Unit> {
    wanted.choices.first().map_or(Vec::new(), |choice| {
        let unit = Unit::coming(
            &fleet.market,
            &fleet.needs,
            &wanted.pool(choice),
            ready,
            choice.price,
        );
        vec![unit; wanted.count as usize]
    })
}
