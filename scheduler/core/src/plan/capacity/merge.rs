//! Replaces several small machines by fewer and cheaper ones, while photos keep coming. A fleet that grows with its load
//! grows in small steps. [`replace`](super::replace) compares machines one by one, so it never finds that one large
//! machine costs less than four of them. Start with [`buys`].

use super::floor::{self, Floor, FloorGuard};
use super::offers::{Offer, offers_holding, paid_for};
use super::release::release_of;
use super::replace::{is_starting, launch, serves, without};
use super::shortfall::{RATE, shortfalls};
use super::{AheadReason, Buy, Release, ReleaseGrounds, worth};
use crate::limits::UNBROKEN_MINUTES;
use crate::plan::fleet::{Fleet, MINUTE, Need, Unit};
use crate::policy::cost;
use crate::state::fleet::machines::EndReason;
use crate::types::{Market, MicroUsd, Time};

/// The small machines must have wasted this many times what their replacement costs to boot.
const TIMES: u64 = 2;
/// A machine is dear if its photos cost this many percent of the other's, or more.
const DEAR: u64 = 110;
/// The load must fill this many percent of a new machine.
const FILLED: u64 = 75;
/// Only this many of the best pools are tried.
const OFFERS_MAX: usize = 16;

/// A working machine that the cluster pays for by the hour.
struct Working<'a> {
    unit: &'a Unit,
    /// Photos per 10^12 µs.
    rate: u128,
    /// What a thousand photos cost, in millionths of USD.
    total: u64,
}

impl Working<'_> {
    fn is_dearer(&self, total: u64) -> bool {
        self.total.saturating_mul(100) >= total.saturating_mul(DEAR)
    }

    /// What it costs an hour more than photos at the cost `total` would.
    fn waste(&self, total: u64) -> MicroUsd {
        let hourly = u128::from(self.total.saturating_sub(total)) * self.rate * 3_600_000 / RATE;
        MicroUsd(u64::try_from(hourly).unwrap_or(u64::MAX))
    }
}

/// The spec whose photos keep coming fastest, their rate, and their machines, the dearest first. `None` while machines are
/// on their way.
fn stream(fleet: &Fleet) -> Option<(&Need, u128, Vec<Working<'_>>)> {
    let (spec, comes) = worth::coming(fleet).into_iter().max_by_key(|(_, rate)| *rate)?;
    let need = fleet.needs.iter().find(|need| need.spec == spec)?;
    // Under a load that comes and goes, small machines are worth more: some of them can go.
    let half = u128::from(comes) * u128::from(MINUTE) / RATE / 2;
    let is_unbroken = fleet.done.get(..UNBROKEN_MINUTES)?.iter().all(|minute| {
        minute
            .get(&need.recogniser)
            .is_some_and(|photos| u128::from(*photos) >= half)
    });
    if fleet.units.len() < 2 || fleet.units.iter().any(is_starting) || !is_unbroken {
        return None;
    }
    let paid = paid_for(fleet);
    let mut all = Vec::from_iter(fleet.units.iter().filter_map(|unit| {
        let speed = need.speed_in(&fleet.market, &unit.pool)?;
        let counts =
            !unit.leaves && unit.speeds.contains_key(&spec) && !paid.contains(unit.machine.as_ref()?);
        counts.then(|| Working {
            unit,
            rate: RATE / u128::from(speed.us_per_photo.max(1)),
            total: speed.total().0,
        })
    }));
    all.sort_by_key(|machine| std::cmp::Reverse(machine.total));
    Some((need, comes.into(), all))
}

/// At most one launch of machines that take over from several dear ones.
pub fn buys(now: Time, fleet: &Fleet, floors: &[Floor]) -> Vec<Buy> {
    let Some((need, comes, machines)) = stream(fleet) else {
        return Vec::new();
    };
    let mut guard = FloorGuard::new(fleet, floors.iter().filter(|floor| floor.on_demand));
    let (movable, fixed): (Vec<_>, Vec<_>) = machines
        .iter()
        .partition(|machine| guard.try_release(machine.unit));
    let buy = |offer: &Offer| {
        let (dear, stay): (Vec<&Working>, Vec<_>) = movable
            .iter()
            .partition(|machine| machine.is_dearer(offer.total) && serves(fleet, offer, machine.unit));
        let rate = |machines: &[&Working]| machines.iter().map(|machine| machine.rate).sum::<u128>();
        let moves = comes.saturating_sub(rate(&stay) + rate(&fixed)).min(rate(&dear));
        let count = (moves * 100 / offer.rate().max(1) + u128::from(100 - FILLED)) / 100;
        let count = u32::try_from(count)
            .ok()
            .filter(|count| (1..dear.len() as u32).contains(count))?;
        let wasted = |machine: &&Working| {
            cost(
                machine.waste(offer.total),
                now.0.saturating_sub(machine.unit.since.unwrap_or(now).0),
            )
        };
        let extra: u64 = dear.iter().map(wasted).sum();
        let before: u64 = dear.iter().map(|machine| machine.waste(0).0).sum();
        let pays = extra > cost(offer.hourly(count), offer.ready).saturating_mul(TIMES)
            && offer.hourly(count).0 < before;
        let machine = dear.first()?.unit.machine.clone()?;
        pays.then(|| launch(now, fleet, offer, count, AheadReason::Cheaper { machine, extra }))
    };
    let (offers, _) = offers_holding(now, fleet, &need.recogniser, &need.locality, Some(need));
    let may = |offer: &&Offer| {
        offer.pool.market == Market::Spot
            && offer.suspicion == 0
            && movable.get(1).is_some_and(|second| second.is_dearer(offer.total))
            && offer.rate() * u128::from(FILLED) <= comes * 100
            && floors
                .iter()
                .all(|floor| floor.on_demand || floor.accepts(offer.pool))
    };
    let best = offers.iter().filter(may).take(OFFERS_MAX).find_map(buy);
    Vec::from_iter(best.filter(|buy| buy.wanted.count > 0))
}

/// The dearest machine, if a newer and cheaper one works and the load does without it.
pub fn releases(now: Time, fleet: &Fleet, floors: &[Floor]) -> Vec<Release> {
    let release = || {
        let (_, _, machines) = stream(fleet)?;
        let newest = machines.iter().max_by_key(|machine| machine.unit.since)?;
        let steady = floor::steady(fleet);
        let mut guard = FloorGuard::new(fleet, floors.iter().chain(&steady));
        let dear = machines.iter().find(|machine| {
            machine.is_dearer(newest.total)
                && machine.rate < newest.rate
                && now >= machine.unit.paid_for_until
                && guard.holds_without(machine.unit)
        })?;
        let saves = ReleaseGrounds::Saves(dear.waste(newest.total).0);
        release_of(dear.unit, EndReason::Overpriced, saves)
            .filter(|_| shortfalls(now, &without(fleet, &[dear.unit])).is_empty())
    };
    Vec::from_iter(release())
}
