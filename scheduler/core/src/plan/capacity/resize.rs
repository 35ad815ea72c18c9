//! Replaces machines that are too large for their work with smaller ones, which are bought first. A large machine that
//! gets a few photos a minute is never idle for long enough to be released as an idle one.
//!
//! A machine is too large if less than half of its capacity was needed in the last minutes, and smaller machines could
//! have done its work for half its price or less. The difference in price is wasted. But a replacement has a cost too:
//! if more photos come, the cluster must boot a large machine again. So the smaller machines are bought only once the
//! waste exceeds [`TIMES`] times the cost of that boot. [`replace`](super::replace) follows the same rule. The large
//! machine is released once the smaller ones are working. If the existing machines could have done all of a machine's
//! work, its whole price is wasted. It is then released without a replacement, once the waste reaches the same
//! threshold.

use std::collections::{BTreeMap, BTreeSet};

use super::floor::{self, Floor, FloorGuard};
use super::offers::{Offer, paid_for, ranked_offers, ready_in};
use super::release::release_of;
use super::replace::{home, is_starting, launch, may_replace, serves, without};
use super::shortfall::{RATE, shortfalls};
use super::{AheadReason, Buy, Release, ReleaseGrounds};
use crate::plan::fleet::{Fleet, MINUTE, Unit};
use crate::policy::bill::cost;
use crate::policy::{BuyingPolicy, WHOLE};
use crate::state::fleet::machines::EndReason;
use crate::types::{Market, MicroUsd, Pool, Time};

/// A large machine is replaced once the money wasted on its unused capacity exceeds its boot cost times this factor.
const TIMES: u64 = 2;
/// Maximum number of small machines that may replace one large machine.
const FOR_ONE: u32 = 4;
/// Maximum number of pools whose machines one plan examines, the most expensive first.
const KINDS: usize = 4;
/// Shares of the machines' time are counted in millionths.
const PARTS: u128 = 1_000_000;

/// Photos that machines can do in 10^12 µs, by recogniser.
type Rates<'a> = BTreeMap<&'a str, u128>;

/// The number of photos to do in a minute, by recogniser: those that ended in each past minute, and those that wait or
/// run now.
struct Loads<'a>(&'a Fleet);

impl<'a> Loads<'a> {
    /// The peak load of each recogniser, in photos. It is the larger of two numbers: the photos that wait or run now,
    /// and the most photos that ended in one minute during the last `us` µs. `None` if this leader's counts do not
    /// reach back that far.
    fn since(&self, us: u64) -> Option<BTreeMap<&'a str, u64>> {
        let minutes = usize::try_from(us.div_ceil(MINUTE)).ok()?;
        let before = self.0.done.get(..minutes)?;
        let mut max: BTreeMap<&str, u64> = BTreeMap::new();
        for need in &self.0.needs {
            let photos = need.photos();
            *max.entry(need.market_name()).or_default() += photos;
        }
        for (name, photos) in before.iter().flatten() {
            // These counts know no versions. They are taken for the one that has photos now.
            let need = self.0.needs.iter().find(|need| need.recogniser == *name);
            let name = need.map_or(&**name, |need| need.market_name());
            let one = max.entry(name).or_default();
            *one = (*one).max(*photos);
        }
        Some(max)
    }

    /// Like [`since`](Self::since), but `None` if the machine `unit` has worked for less than `us` µs.
    fn beside(&self, now: Time, unit: &Unit, us: u64) -> Option<BTreeMap<&'a str, u64>> {
        let is_there = now.0.saturating_sub(unit.since?.0) >= us;
        is_there.then(|| self.since(us)).flatten()
    }
}

/// True if machines with these rates can process the photos in `load` within a minute, even if the load is increased by
/// the policy's safety margin (`scaling.spare`).
fn can_handle(rates: &Rates, load: &BTreeMap<&str, u64>, policy: &BuyingPolicy) -> bool {
    // Assume that the photos of each recogniser are spread over all machines, and take the same share of each machine's
    // time.
    let share = |(name, photos): (&&str, &u64)| match rates.get(name).copied().unwrap_or(0) {
        _ if *photos == 0 => 0,
        0 => PARTS * 2,
        rate => u128::from(*photos) * RATE * PARTS / (rate * u128::from(MINUTE)),
    };
    let all: u128 = load.iter().map(share).sum();
    all * u128::from(WHOLE + policy.spare) <= PARTS * u128::from(WHOLE)
}

/// Adds the throughput of machines of `pool` to `rates`. `halves` counts half machines.
fn add<'a>(fleet: &'a Fleet, rates: &mut Rates<'a>, pool: &Pool, halves: u32) {
    for (name, speeds) in &fleet.market.speeds {
        let needs = fleet.needs.iter().filter(|need| need.market_name() == name);
        let slower = needs.map(|need| need.slower).max().unwrap_or(0);
        let rate = speeds.get(pool).map_or(0, |speed| {
            RATE / u128::from(speed.slowed(slower).us_per_photo.max(1))
        });
        *rates.entry(name).or_default() += rate * u128::from(halves) / 2;
    }
}

/// A machine, and what all other working machines can do without it.
struct Candidate<'a> {
    unit: &'a Unit,
    others: Rates<'a>,
    /// For how many µs the machine must have been too large or unneeded before it is released. Its cost over this time
    /// equals the waste that justifies a release.
    long: u64,
}

/// Returns busy machines that could be released or replaced: one per pool, the most expensive first. Leaves out
/// machines that are paid for in advance, and machines that a floor (a minimum of machines) needs. Only floors for
/// which `asked` returns true are considered.
fn candidates<'a>(fleet: &'a Fleet, floors: &[Floor], asked: impl Fn(&Floor) -> bool) -> Vec<Candidate<'a>> {
    let works = |unit: &&Unit| unit.worker.is_some() && !unit.leaves;
    let paid = paid_for(fleet);
    let may = |unit: &&Unit| {
        let is_paid = unit.machine.as_ref().is_none_or(|machine| paid.contains(machine));
        works(unit) && !is_paid && unit.pool.market != Market::None && unit.price.0 > 0 && unit.held > 0
    };
    let mut all: Vec<&Unit> = fleet.units.iter().filter(may).collect();
    all.sort_by(|a, b| (b.price, &a.pool, &a.machine).cmp(&(a.price, &b.pool, &b.machine)));
    let mut kinds = BTreeSet::new();
    all.retain(|unit| kinds.insert(&unit.pool));
    let mut guard = FloorGuard::new(fleet, floors.iter().filter(|floor| asked(floor)));
    all.retain(|unit| guard.holds_without(unit));
    let mut rates = Rates::new();
    let mut working: BTreeMap<&Pool, u32> = BTreeMap::new();
    for unit in fleet.units.iter().filter(works) {
        *working.entry(&unit.pool).or_default() += 1;
    }
    for (pool, machines) in working {
        add(fleet, &mut rates, pool, 2 * machines);
    }
    let without = |unit: &'a Unit| {
        let mut own = Rates::new();
        add(fleet, &mut own, &unit.pool, 2);
        let rest = rates.iter().map(|(name, rate)| (*name, rate - own[name]));
        let others = rest.collect();
        let long = ready_in(fleet, &unit.pool).saturating_mul(TIMES);
        Candidate { unit, others, long }
    };
    all.into_iter().take(KINDS).map(without).collect()
}

/// Chooses at most one unneeded machine to release. A machine is unneeded if the other machines could have done its
/// work for the last `Candidate::long` µs.
pub fn outgrown(now: Time, fleet: &Fleet, floors: &[Floor]) -> Vec<Release> {
    if fleet.done.is_empty() || fleet.needs.is_empty() {
        return Vec::new();
    }
    let loads = Loads(fleet);
    let goes = |one: &Candidate| {
        let load = loads.beside(now, one.unit, one.long);
        load.is_some_and(|load| can_handle(&one.others, &load, &fleet.control.policy))
            && shortfalls(now, &without(fleet, &[one.unit])).is_empty()
    };
    let all = candidates(fleet, floors, |_| true);
    let one = all.iter().find(|one| goes(one));
    let let_go = one.and_then(|one| {
        let saves = ReleaseGrounds::Saves(one.unit.price.0);
        release_of(one.unit, EndReason::Overpriced, saves)
    });
    let_go.into_iter().collect()
}

/// What can replace a large machine.
struct Smaller<'r, 'a> {
    row: &'r Offer<'a>,
    machines: u32,
    /// Price of all the smaller machines, in millionths of USD an hour.
    price: u64,
    /// How far back the load is examined, in µs. The smaller machines are bought only if they could have handled the
    /// load of this period.
    long: u64,
}

/// Plans at most one launch, which replaces a machine that is too large. Plans none while any requested machine has not
/// joined yet.
pub fn buys(now: Time, fleet: &Fleet, floors: &[Floor]) -> Vec<Buy> {
    if fleet.done.is_empty() || fleet.needs.is_empty() || fleet.units.iter().any(is_starting) {
        return Vec::new();
    }
    let loads = Loads(fleet);
    let policy = &fleet.control.policy;
    let half_idle = |one: &Candidate| {
        let mut rates = one.others.clone();
        add(fleet, &mut rates, &one.unit.pool, 1);
        let load = loads.beside(now, one.unit, one.long);
        // If the other machines can do all its work, the machine needs no replacement.
        load.is_some_and(|load| can_handle(&rates, &load, policy) && !can_handle(&one.others, &load, policy))
    };
    let large = candidates(fleet, floors, |floor| floor.on_demand);
    let halved = |one: &Candidate| {
        let mut quotes = fleet.market.pools.values();
        quotes.any(|quote| quote.price.0.saturating_mul(2) <= one.unit.price.0)
    };
    let Some(large) = large.into_iter().find(|one| halved(one) && half_idle(one)) else {
        return Vec::new();
    };
    let (offers, _) = ranked_offers(now, fleet, fleet.needs[0].market_name(), &home(fleet));
    let cheap = offers
        .iter()
        .filter(|offer| offer.price().0 <= large.unit.price.0 / 2);
    let fits = cheap.filter(|offer| {
        !offer.is_limited() && serves(fleet, offer, large.unit) && may_replace(offer, floors)
    });
    let smaller = fits.filter_map(|offer| smaller(now, fleet, &loads, &large, offer));
    let best = smaller.min_by_key(|one| (one.price, one.row.vcpus, one.row.pool));
    best.and_then(|best| buy(now, (fleet, floors), &loads, &large, &best))
        .into_iter()
        .collect()
}

/// Finds the fewest machines of the pool in `offer` that can replace the machine `large`. Together they must cost at
/// most half its price. With the other working machines, they must also be able to handle the peak load of a recent
/// period. That period is as long as the saving would take to pay for the replacement.
fn smaller<'r, 'a>(
    now: Time,
    fleet: &Fleet,
    loads: &Loads,
    large: &Candidate,
    offer: &'r Offer<'a>,
) -> Option<Smaller<'r, 'a>> {
    let mut rates = large.others.clone();
    for machines in 1..=FOR_ONE {
        add(fleet, &mut rates, offer.pool, 2);
        let price = offer.price().0.saturating_mul(u64::from(machines));
        let saved = large
            .unit
            .price
            .0
            .checked_sub(price)
            .filter(|saved| *saved >= price)?;
        // The smaller the hourly saving, the longer it takes to add up to the waste that justifies a replacement.
        let long = u128::from(large.long) * u128::from(large.unit.price.0) / u128::from(saved.max(1));
        let long = u64::try_from(long).ok()?;
        let load = loads.beside(now, large.unit, long)?;
        if can_handle(&rates, &load, &fleet.control.policy) {
            return Some(Smaller {
                row: offer,
                machines,
                price,
                long,
            });
        }
    }
    None
}

fn buy(
    now: Time,
    (fleet, floors): (&Fleet, &[Floor]),
    loads: &Loads,
    large: &Candidate,
    best: &Smaller,
) -> Option<Buy> {
    let offer = best.row;
    // The replacements must also do all known work in time.
    let mut after = without(fleet, &[large.unit]);
    let ready = Time(now.0.saturating_add(offer.ready));
    let comes = Unit::coming(&fleet.market, &fleet.needs, offer.pool, ready, offer.price());
    after.units.extend((0..best.machines).map(|_| comes.clone()));
    // All floors (minimums of machines) must be met without the large machine. Otherwise it would keep running beside
    // its replacements.
    if !shortfalls(now, &after).is_empty() || !floors.iter().all(|floor| floor::is_met(&after, floor)) {
        return None;
    }
    let saved = large.unit.price.0.saturating_sub(best.price);
    let ahead = AheadReason::Smaller {
        machine: large.unit.machine.clone()?,
        photos: loads.since(best.long)?.values().sum(),
        extra: cost(MicroUsd(saved), best.long),
    };
    let buy = launch(now, fleet, offer, best.machines, ahead);
    // Fewer machines than planned would not be enough.
    (buy.wanted.count >= best.machines).then_some(buy)
}
