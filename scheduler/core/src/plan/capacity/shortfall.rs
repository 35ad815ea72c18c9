//! How much capacity is missing: the photos due by each time, compared with what present and coming machines can do.
//! Start with [`shortfalls`].

use std::collections::{BTreeMap, BTreeSet};

use crate::plan::fleet::{Fleet, Need, Unit};
use crate::state::Fault;
use crate::types::{EnvId, Market, Pool, SECOND, SpecId, Time};

use super::worth::{self, Queue, Worthwhile};

/// Photos of a spec for which new machines are wanted; see [`shortfalls`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// The spec of the photos.
    pub spec: SpecId,
    /// The environment of the photos.
    pub env: EnvId,
    /// Number of all photos of the spec that have not ended.
    pub photos: u64,
    /// The photos that new machines must do, as (target time, number of photos), earliest first. If `sooner` is set,
    /// the number includes photos that are expected but have not arrived.
    pub missing: Vec<(Time, u64)>,
    /// Photos that a burst will probably add within seconds, as (assumed deadline, number of photos). They are not in
    /// `missing`. The number is 0 unless photos of this shortfall would miss a deadline.
    pub soon: (Time, u64),
    /// Set if the photos would meet their deadlines anyway: the machines that are worth buying to finish them sooner.
    pub sooner: Option<Worthwhile>,
    /// The photos of the spec, and the machines that there are for them.
    pub queue: Queue,
    /// See [`follows_failure`].
    pub follows_failure: bool,
}

impl Shortfall {
    /// Number of all photos in `missing`.
    pub fn count(&self) -> u64 {
        self.missing.iter().map(|(_, photos)| photos).sum()
    }

    /// How many photos will miss their deadlines without further machines.
    pub fn late(&self) -> u64 {
        if self.sooner.is_none() { self.count() } else { 0 }
    }

    /// Returns the rate at which new machines must work to finish all photos of the shortfall in time, in photos per
    /// 10^12 µs. Also returns the deadline that determines this rate. The new machines are ready `ready_in` µs after
    /// `now`, and need up to `last` µs for one photo. A photo that is due before the machines are ready gets a new
    /// deadline: `late_within` µs after they are ready. All others leave the machines at least [`shortest_work`].
    pub fn rate(&self, now: Time, ready_in: u64, last: u64, late_within: u64) -> (u128, Time) {
        let ready = now.0.saturating_add(ready_in);
        let mut by_due: BTreeMap<u64, u64> = BTreeMap::new();
        let soon = Some(self.soon).filter(|(_, photos)| *photos > 0);
        for (due, photos) in self.missing.iter().copied().chain(soon) {
            let due = if due.0 > ready {
                due.0
                    .max(ready.saturating_add(shortest_work(ready_in, self.follows_failure)))
            } else {
                ready.saturating_add(late_within)
            };
            *by_due.entry(due).or_default() += photos;
        }
        let mut sum = 0u128;
        let mut max = (0, Time(ready));
        for (due, photos) in by_due {
            sum += u128::from(photos);
            let rate = (sum * RATE).div_ceil(u128::from(but_the_last(due - ready, last)));
            if rate > max.0 {
                max = (rate, Time(due));
            }
        }
        max
    }
}

/// Rates are photos per this many µs.
pub const RATE: u128 = 1_000_000_000_000;
/// Longest wait after the last launch, in µs, before the cluster buys machines to speed up photos that would be in time
/// anyway.
const PAUSE: u64 = 15 * SECOND;
/// Longest wait after the last launch, in µs, before the cluster buys machines that are needed to meet deadlines.
const LONGEST: u64 = 60 * SECOND;
/// Shortest wait after the last launch, in µs, before the cluster buys machines to speed up photos that would be in
/// time anyway. At the start of a burst only a few photos have arrived, so waiting helps to buy the right number of
/// machines.
const SETTLES: u64 = 4 * SECOND;
/// The slowest photo is assumed to take this many times the mean.
const SLOWEST: u64 = 2;

/// Longest time in µs that one photo is assumed to take, on a machine with `slots` slots that completes one every
/// `us_per_photo` µs.
pub fn last_photo(us_per_photo: u64, slots: u32) -> u64 {
    us_per_photo
        .saturating_mul(u64::from(slots.max(1)))
        .saturating_mul(SLOWEST)
}

/// Returns the part of `time` during which machines can work at their full rate, in µs. A photo that starts at the last
/// moment ends up to `last` µs later (Graham, "Bounds for certain multiprocessing anomalies", 1966), so `last` is
/// subtracted. The result is at least half of `time`.
pub fn but_the_last(time: u64, last: u64) -> u64 {
    time.saturating_sub(last).max(time.div_ceil(2)).max(1)
}

/// For each spec, the photos for which new machines are wanted: present and coming machines will not do them by their
/// deadline, or will do them so late that new machines are worth their cost ([`worth`]). Machines do the photos with
/// the earliest deadline first. Machines that leave, and those in pools that are too expensive, do not count.
pub fn shortfalls(now: Time, fleet: &Fleet) -> Vec<Shortfall> {
    let mut all = late(now, fleet);
    for shortfall in &mut all {
        let Some(need) = fleet.needs.iter().find(|need| need.spec == shortfall.spec) else {
            continue;
        };
        // Assume that the photos that have not arrived yet are due at the latest deadline of the spec's waiting photos.
        let without = Time(now.0.saturating_add(fleet.control.policy.within));
        let dues = need.due.iter().map(|(due, _)| due.unwrap_or(without));
        let last = dues.chain(shortfall.missing.last().map(|(due, _)| *due)).max();
        shortfall.soon = (last.unwrap_or(now), worth::soon(now, fleet, need));
    }
    // Add shortfalls for photos that would be in time but are worth finishing sooner. Skip the specs that already have
    // a shortfall for late photos: the machines bought for those photos also speed up the spec's other photos.
    let of_late: BTreeSet<SpecId> = all.iter().map(|shortfall| shortfall.spec).collect();
    if of_late.len() < fleet.needs.len() {
        let works = |need: &Need, ready: u64| worth::works_for(now, fleet, need, ready);
        let sooner = missing(now, fleet, works).into_iter();
        all.extend(
            sooner.filter(|shortfall| shortfall.sooner.is_some() && !of_late.contains(&shortfall.spec)),
        );
    }
    // If each photo has a slot, no machine makes it faster.
    all.retain(|shortfall| shortfall.queue.unslotted > 0);
    all
}

/// The photos that will miss their deadline without new machines.
pub fn late(now: Time, fleet: &Fleet) -> Vec<Shortfall> {
    missing(now, fleet, |_, _| None)
}

/// Computes shortfalls as described at [`shortfalls`]. The callback `works` sets a target time that may be earlier than
/// the photos' deadlines. It receives a spec's photos and the time until new machines are ready, in µs. It returns how
/// long the new machines should then work to finish these photos, in µs. If it returns `None`, only deadlines count.
fn missing(now: Time, fleet: &Fleet, works: impl Fn(&Need, u64) -> Option<u64>) -> Vec<Shortfall> {
    let policy = &fleet.control.policy;
    let mut free: Vec<(&Unit, u64)> = fleet
        .units
        .iter()
        .filter(|unit| !unit.leaves && !super::overpriced::is_overpriced(fleet, &unit.pool))
        .map(|unit| (unit, unit.ready.max(now).0))
        .collect();
    let (bought, started) = (slowest(fleet), super::spares::soonest(now, fleet));
    let (coming, follows_failure) = (worth::coming(fleet), follows_failure(now, fleet));
    // Two times for each entry of `fleet.needs`: when new machines are ready, and the target time that `works` sets for
    // all photos of the entry.
    let mut times: Vec<(u64, u64)> = Vec::new();
    let mut classes: BTreeMap<(u64, usize), u64> = BTreeMap::new();
    for (at, need) in fleet.needs.iter().enumerate() {
        let ready_in = started.get(&need.spec).copied().unwrap_or(bought);
        let ready_in = ready_in.saturating_add(fleet.version_needs(&need.recogniser).load);
        let ready = now.0.saturating_add(ready_in);
        let works = works(need, ready_in);
        let wished = works.map_or(u64::MAX, |works| ready.saturating_add(works));
        times.push((ready, wished));
        for (due, photos) in &need.due {
            let due = match due {
                Some(due) if due.0 > now.0 => due.0,
                Some(_) => now.0.saturating_add(policy.late_within),
                None => now.0.saturating_add(policy.within),
            };
            *classes.entry((due.min(wished), at)).or_default() += photos;
        }
        if let Some(works) = works {
            // Add the photos that are expected to arrive while the new machines work. Leave out those that arrive while
            // the machines boot: a short queue is useful, because it keeps machines busy when arrivals briefly drop.
            let comes = u128::from(coming.get(&need.spec).copied().unwrap_or(0));
            let more = u64::try_from(comes * u128::from(works) / RATE).unwrap_or(u64::MAX);
            *classes.entry((wished, at)).or_default() += more.max(worth::soon(now, fleet, need));
        }
    }
    let mut missing: BTreeMap<usize, Vec<(Time, u64)>> = BTreeMap::new();
    let mut sooner: BTreeMap<usize, (Time, u64, Worthwhile)> = BTreeMap::new();
    for ((mut due, at), photos) in classes {
        let (need, (ready, wished)) = (&fleet.needs[at], times[at]);
        if due >= wished {
            let left = consume(&mut free, need.spec, due, photos, |_, time, _| time);
            let rate = u128::from(photos - left) * RATE / u128::from(due.saturating_sub(now.0).max(1));
            let machines = (left > 0)
                .then(|| worth::worthwhile(now, fleet, need, Queue::of(now, fleet, need, Some(rate))));
            if let Some(machines) = machines.flatten() {
                sooner.insert(at, (Time(due), left, machines));
            }
            continue;
        }
        let mut left = consume(&mut free, need.spec, due, photos, in_time);
        let target = if due < ready.saturating_add(worth::one_photo(fleet, need)) {
            // No machine bought or started now could do a photo by this deadline.
            ready.saturating_add(policy.late_within)
        } else {
            ready.saturating_add(shortest_work(ready - now.0, follows_failure))
        };
        if left > 0 && due < target {
            // The photos get a later deadline. Find how many of them the present and coming machines can do by then.
            due = target.min(wished);
            left = consume(&mut free, need.spec, due, left, in_time);
        }
        if left > 0 {
            missing.entry(at).or_default().push((Time(due), left));
        }
    }
    let wanted = sooner
        .iter()
        .map(|(at, (due, left, _))| (*at, vec![(*due, *left)]));
    missing.extend(wanted);
    let shortfall = |(at, missing): (usize, Vec<(Time, u64)>)| Shortfall {
        spec: fleet.needs[at].spec,
        env: fleet.needs[at].env,
        photos: fleet.needs[at].photos(),
        queue: Queue::of(now, fleet, &fleet.needs[at], None),
        missing,
        soon: (now, 0),
        follows_failure,
        sooner: sooner.get(&at).map(|(.., machines)| *machines),
    };
    missing.into_iter().map(shortfall).collect()
}

/// The least µs of work for which machines are bought that take `boot` µs. Boots vary, so a fleet for fewer seconds would
/// pay mostly for boots, and might still be late. After a failure, the pools that remain are also dearer or untried.
fn shortest_work(boot: u64, follows_failure: bool) -> u64 {
    if follows_failure { boot / 2 } else { boot / 4 }
}

/// True if a purchase has failed within the last two boots. A dry pool costs only seconds, so it does not count.
fn follows_failure(now: Time, fleet: &Fleet) -> bool {
    let mut doubts = fleet.control.doubts.0.values();
    doubts.any(|doubt| doubt.fault != Fault::Dry && now.0.saturating_sub(doubt.at.0) / 2 < fleet.ready())
}

/// True if the present and coming machines cannot do all present photos by `until`.
pub fn lasts(fleet: &Fleet, now: Time, until: Time) -> bool {
    let there = fleet.units.iter().filter(|unit| !unit.leaves);
    let mut free: Vec<(&Unit, u64)> = there.map(|unit| (unit, unit.ready.max(now).0)).collect();
    fleet.needs.iter().any(|need| {
        let photos = need.photos();
        consume(&mut free, need.spec, until.0, photos, |_, time, _| time) > 0
    })
}

/// µs until a new machine is ready in the slowest pool that is in use; the policy's `ready` if no pool is in use. Old
/// measurements of other pools are ignored.
fn slowest(fleet: &Fleet) -> u64 {
    let there = fleet
        .units
        .iter()
        .filter(|unit| !unit.leaves && unit.pool.market != Market::None);
    let pools: BTreeSet<&Pool> = there.map(|unit| &unit.pool).collect();
    let ready = pools.into_iter().map(|pool| super::offers::ready_in(fleet, pool));
    ready.max().unwrap_or(fleet.ready())
}

/// Returns the part of `time` that a machine can use for photos with a deadline, in µs. The machine completes one photo
/// every `us` µs. Purchases are sized with a safety margin for a slow last photo. So nothing is subtracted for a
/// machine that has not joined yet. For a working machine, half of the margin is subtracted. If the whole margin were
/// subtracted, every slow photo near the deadline would cause another purchase.
fn in_time(unit: &Unit, time: u64, us: u64) -> u64 {
    match unit.worker {
        Some(_) if time > 0 => but_the_last(time, last_photo(us, unit.slots) / 2),
        _ => time,
    }
}

/// Uses the machines' free time for photos that are all due at the same time, and returns how many photos are left
/// over. `works` returns the part of a machine's time that it can use.
fn consume(
    free: &mut [(&Unit, u64)],
    spec: SpecId,
    due: u64,
    photos: u64,
    works: fn(&Unit, u64, u64) -> u64,
) -> u64 {
    let mut left = photos;
    for (unit, from) in free.iter_mut() {
        let Some(us) = unit.speeds.get(&spec).copied().filter(|us| *us > 0) else {
            continue;
        };
        let taken = left.min(works(unit, due.saturating_sub(*from), us) / us);
        *from += taken * us;
        left -= taken;
        if left == 0 {
            break;
        }
    }
    left
}

/// Whether to buy machines for `shortfalls` now. Without machines or an earlier launch, the cluster buys at once.
/// Otherwise it waits until the throughput that it lacks reaches a share (the policy's `grown`) of the throughput of
/// present and coming machines. So a burst takes few calls to the cloud. The cluster buys earlier:
///
/// - once no more work arrives;
/// - if a pool could not deliver the last purchase: other pools replace it at once;
/// - if the caps allow fewer machines than are missing: waiting would only make photos later;
/// - once [`PAUSE`] has passed since the last launch, if the machines speed up photos that would be in time anyway;
/// - once [`LONGEST`] has passed since the last launch, if the machines are needed to meet deadlines.
pub fn is_time(now: Time, fleet: &Fleet, shortfalls: &[Shortfall]) -> bool {
    if shortfalls.is_empty() {
        return false;
    }
    let policy = &fleet.control.policy;
    let Some(last) = fleet.last_launch else {
        return true;
    };
    if fleet.staying() == 0 || fleet.urgency.fell_short {
        return true;
    }
    let passed = now.0.saturating_sub(last.0);
    if passed < SETTLES && shortfalls.iter().all(|shortfall| shortfall.sooner.is_some()) {
        return false;
    }
    let quiet = fleet
        .last_work
        .is_none_or(|at| now.0.saturating_sub(at.0) >= policy.again);
    if passed >= policy.again && quiet {
        return true;
    }
    if passed >= LONGEST || passed >= PAUSE && shortfalls.iter().any(|shortfall| shortfall.sooner.is_some()) {
        return true;
    }
    let started = super::spares::soonest(now, fleet);
    let rate = |shortfall: &Shortfall| {
        let ready = started.get(&shortfall.spec).copied().unwrap_or(fleet.ready());
        let mut present = shortfall.clone();
        present.soon.1 = 0;
        present.rate(now, ready, 0, policy.late_within).0
    };
    let there = |unit: &Unit| unit.speeds.values().min().map_or(0, |us| RATE / u128::from(*us));
    let have: u128 = fleet.units.iter().filter(|unit| !unit.leaves).map(there).sum();
    let missing: u128 = shortfalls.iter().map(rate).sum();
    let mut for_deadlines = shortfalls.iter().filter(|shortfall| shortfall.sooner.is_none());
    missing * 1_000 >= have * u128::from(policy.grown)
        || for_deadlines.any(|shortfall| super::pick::is_capped(now, fleet, shortfall))
}
