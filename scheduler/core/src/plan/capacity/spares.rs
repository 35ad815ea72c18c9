//! Machines for an unannounced burst, in three grades. Hot machines run and wait. Stopped machines cost only their
//! volume and are started when photos arrive. Cold machines are bought at that time. [`mix`] finds the cheapest
//! combination that meets the burst's deadline within the caps.

use std::collections::{BTreeMap, BTreeSet};

use super::floor::{self, Floor, FloorGuard};
use super::offers::ranked_offers;
use super::{
    AheadReason, Release, ReleaseGrounds, Shortfall, Sizing, Start, StopSpare, Types, release, shortfall,
};
use crate::limits::{DRAINS_PER_PLAN_MAX, OBEYS_WITHIN};
use crate::plan::fleet::{Fleet, Locality, MINUTE, StoppedSpare, Unit};
use crate::policy::bill::cost;
use crate::state::Part;
use crate::state::fleet::machines::EndReason;
use crate::types::{Market, MicroUsd, Pool, SpecId, Time};

/// Machines that are kept for a burst, and machines that are bought when it comes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mix {
    /// The instance type of all these machines.
    pub instance_type: String,
    /// Number of machines that are kept running.
    pub hot: u32,
    /// Number of machines that are kept stopped.
    pub stopped: u32,
    /// Number of machines to buy when the burst comes.
    pub cold: u32,
    /// Cost of the machines that are kept, in millionths of USD an hour.
    pub standing: MicroUsd,
    /// True if some of the burst's photos would be late even with as many machines as the caps on machines and vCPUs
    /// allow.
    pub late: bool,
}

/// One grade of machines (running, stopped or yet to buy): how many photos one such machine does in time, and the
/// hourly cost of keeping it.
#[derive(Clone, Copy)]
struct Grade {
    photos: u64,
    price: MicroUsd,
}

/// How many machines of each grade to have for a burst. `burst`: its number of photos. `max`: the maximum number of
/// machines in all. Prefers the grades that are cheapest to keep, and uses more expensive grades only as far as the
/// deadline requires.
fn fill(burst: u64, max: u32, hot: Grade, stopped: Grade, cold: Grade) -> Mix {
    let cold_alone = burst
        .checked_div(cold.photos)
        .map(|_| burst.div_ceil(cold.photos));
    if let Some(machines) = cold_alone.filter(|machines| *machines <= u64::from(max)) {
        return Mix {
            cold: machines as u32,
            ..Mix::default()
        };
    }
    // How many machines must be of the grade `better` to finish all photos in time, if the fleet has its maximum size
    // (`most`) and all other machines are of the grade `worse`.
    let better = |better: Grade, worse: Grade| {
        let missing = burst.saturating_sub(worse.photos.saturating_mul(u64::from(max)));
        let gain = better.photos.checked_sub(worse.photos).filter(|gain| *gain > 0)?;
        u32::try_from(missing.div_ceil(gain))
            .ok()
            .filter(|machines| *machines <= max)
    };
    // How many machines of the cheaper grade (`of`) are needed for the photos that `count` machines of the other grade
    // (`by`) leave over. Both grades together have at most `most` machines.
    let rest = |of: Grade, by: Grade, count: u32| {
        let left = burst.saturating_sub(by.photos.saturating_mul(u64::from(count)));
        let machines = left
            .checked_div(of.photos)
            .map_or(0, |_| left.div_ceil(of.photos));
        u32::try_from(machines).unwrap_or(u32::MAX).min(max - count)
    };
    if let Some(count) = better(stopped, cold) {
        return Mix {
            stopped: count,
            cold: rest(cold, stopped, count),
            standing: MicroUsd(stopped.price.0.saturating_mul(u64::from(count))),
            ..Mix::default()
        };
    }
    let enough = better(hot, stopped);
    let count = enough.unwrap_or(max);
    let stopped_count = rest(stopped, hot, count);
    let standing = hot.price.0.saturating_mul(u64::from(count));
    let volumes = stopped.price.0.saturating_mul(u64::from(stopped_count));
    Mix {
        hot: count,
        stopped: stopped_count,
        cold: 0,
        standing: MicroUsd(standing.saturating_add(volumes)),
        late: enough.is_none(),
        ..Mix::default()
    }
}

/// Cold machines are bought only when a burst arrives. The plan relies on them only if the burst's time limit is at
/// least `SLACK / 10` times their boot time. This margin has two reasons. One machine in ten boots more slowly than
/// measured. And with a shorter time limit, each machine would have time for only a few photos.
const SLACK: u64 = 20;
/// Replaces [`SLACK`] while stopped machines are kept; also in tenths. The higher value gives hysteresis: a small
/// change of the measured time must not release or buy all stopped machines.
const SLACK_KEPT: u64 = 25;

/// The machines that should be kept for a burst now; `None` if the policy keeps none, or if no on-demand machine may be
/// bought for the burst now. All machines are of the type with the lowest on-demand cost per photo, so that hourly
/// changes of spot prices have no effect.
pub fn mix(now: Time, fleet: &Fleet) -> Option<Mix> {
    let policy = &fleet.control.policy;
    let spares = policy.spares.as_ref()?;
    // Running machines use up offers: that of an unmeasured type, of a pool under probe, or of a commitment. If they
    // counted here, each spare that is bought would change the type, and the next round would buy another.
    let mut at_rest = Fleet {
        units: Vec::new(),
        ..fleet.clone()
    };
    // One failure is no reason to replace all spares. So a pool counts until it has refused or failed twice.
    for record in at_rest.pools.values_mut().filter(|record| record.refusals == 1) {
        record.closed_until = None;
    }
    let (mut offers, _) = ranked_offers(now, &at_rest, &spares.recogniser, &Locality::default());
    offers.retain(|offer| !has_failed_twice(fleet, offer.pool));
    let on_demand = || {
        offers
            .iter()
            .filter(|offer| offer.pool.market == Market::OnDemand)
    };
    let best = on_demand().next()?;
    // A small burst gets the cheapest machine that is enough. Its price, unlike its cost for a photo, is steady.
    let burst = policy.with_spare(spares.photos.into()) as u64;
    let smaller = on_demand().filter(|offer| {
        let is_enough = offer.speed.photos_in(spares.within.saturating_sub(spares.start)) >= burst;
        is_enough && offer.vcpus < best.vcpus && offer.price() < best.price()
    });
    let stopped = smaller
        .min_by_key(|offer| (offer.price(), offer.pool))
        .unwrap_or(best);
    let instance_type = &stopped.pool.instance_type;
    let same = || {
        fleet
            .pools
            .iter()
            .filter(|(pool, _)| pool.instance_type == *instance_type)
    };
    // One lucky boot of this type must not end the spares, so the pool with the most boots counts too.
    let usual = fleet.pools.iter().max_by_key(|(_, record)| record.started);
    let ready = same()
        .chain(usual)
        .filter_map(|(_, record)| record.ready_p90())
        .max();
    let restart = same().filter_map(|(_, record)| record.restart_p90()).max();
    let hot = offers
        .iter()
        .find(|offer| offer.pool.instance_type == *instance_type)?;
    let grade = |ready: u64, price: MicroUsd| Grade {
        photos: stopped.speed.photos_in(spares.within.saturating_sub(ready)),
        price,
    };
    let cold = ready.unwrap_or(fleet.ready());
    let slack = if fleet.stopped.is_empty() {
        SLACK
    } else {
        SLACK_KEPT
    };
    let is_soon = cold.saturating_mul(slack) <= spares.within.saturating_mul(10);
    let cold = if is_soon { cold } else { spares.within };
    let quota = stopped
        .quota
        .map(|at| &fleet.quotas[at])
        .filter(|quota| !quota.refused);
    let vcpus = quota
        .map_or(u32::MAX, |quota| quota.allowed)
        .min(policy.caps.vcpus);
    let max = floor::instances_max(now, fleet)
        .0
        .min(vcpus / stopped.vcpus.max(1));
    let mix = fill(
        burst,
        max,
        grade(0, hot.quote.price.min(hot.quote.on_demand)),
        grade(policy.restart(restart), policy.billing.volume),
        grade(cold, MicroUsd(0)),
    );
    Some(Mix {
        instance_type: instance_type.clone(),
        ..mix
    })
}

fn has_failed_twice(fleet: &Fleet, pool: &Pool) -> bool {
    fleet
        .control
        .doubts
        .of(pool)
        .any(|(part, doubt)| doubt.tries >= 2 && !matches!(part, Part::Region(_) | Part::Market(..)))
}

/// The minimum numbers of machines (floors) to keep for a burst. There are up to three: `mix.hot` running machines,
/// spot or on demand; `mix.stopped` on-demand machines, running or stopped; and `mix.hot + mix.stopped` machines in
/// total. The floors do not depend on how many machines exist, so releasing a machine causes no purchase.
pub fn floors(fleet: &Fleet, mix: Option<&Mix>) -> Vec<Floor> {
    let (Some(spares), Some(mix)) = (&fleet.control.policy.spares, mix) else {
        return Vec::new();
    };
    let because = AheadReason::Burst {
        hot: mix.hot,
        stopped: mix.stopped,
    };
    let floor = |machines, on_demand, resting| Floor {
        types: Types::from([mix.instance_type.clone()]),
        on_demand,
        resting,
        ..Floor::new(&spares.recogniser, machines, because.clone())
    };
    let mut all = vec![
        floor(mix.hot, false, false),
        floor(mix.stopped, true, true),
        floor(mix.hot + mix.stopped, false, true),
    ];
    all.retain(|floor| floor.machines > 0);
    all
}

/// True if a machine is stopped and may start: its pool is neither closed nor banned, and the caps on machines and
/// vCPUs and the quota have room for it.
fn may_start(now: Time, fleet: &Fleet, one: &StoppedSpare) -> bool {
    let record = fleet.pools.get(&one.pool);
    let is_open = !record.is_some_and(|record| record.is_closed(now) || record.is_banned(now));
    let (used, vcpus) = (&fleet.committed, release::vcpus(fleet, &one.pool));
    let has_room = used.instances < u64::from(floor::instances_max(now, fleet).0)
        && used.vcpus + vcpus <= u64::from(fleet.control.policy.caps.vcpus)
        && fleet
            .quota_of(&one.pool)
            .is_none_or(|at| vcpus <= u64::from(fleet.quotas[at].free()));
    one.stopped && !has_failed_twice(fleet, &one.pool) && is_open && has_room
}

/// For each spec: µs until a stopped machine has done its first photos if it is started now. Only machines that may
/// start count.
pub(super) fn soonest(now: Time, fleet: &Fleet) -> BTreeMap<SpecId, u64> {
    let (mut pools, mut all) = (BTreeSet::new(), BTreeMap::new());
    for one in &fleet.stopped {
        // Machines of one pool are alike: look at one of each pool.
        if !may_start(now, fleet, one) || !pools.insert(&one.pool) {
            continue;
        }
        let unit = started(now, fleet, one);
        for (spec, us) in &unit.speeds {
            let first = us.saturating_mul(u64::from(unit.slots.max(1)));
            let ready = unit.ready.0.saturating_sub(now.0).saturating_add(first);
            let soonest = all.entry(*spec).or_insert(ready);
            *soonest = ready.min(*soonest);
        }
    }
    all
}

/// A stopped machine as it will be if it is started now.
fn started(now: Time, fleet: &Fleet, one: &StoppedSpare) -> Unit {
    let measured = fleet.pools.get(&one.pool).and_then(|record| record.restart_p90());
    let ready = Time(now.0.saturating_add(fleet.control.policy.restart(measured)));
    Unit {
        machine: Some(one.machine.clone()),
        ..Unit::coming(&fleet.market, &fleet.needs, &one.pool, ready, one.price)
    }
}

/// Stopped machines to start for the photos in `shortfalls` and for open visits, cheapest first. Also returns
/// the fleet with these machines and its remaining shortfalls; `None` if no machine is to start.
#[allow(clippy::type_complexity)]
pub fn starts(
    now: Time,
    fleet: &Fleet,
    shortfalls: &[Shortfall],
    floors: &[Floor],
) -> (Vec<Start>, Option<(Fleet, Vec<Shortfall>)>) {
    let may = fleet.stopped.iter().filter(|one| may_start(now, fleet, one));
    let mut resting: Vec<&StoppedSpare> = may.collect();
    let is_visit_waiting =
        |fleet: &Fleet, floor: &Floor| floor.reason == AheadReason::Visit && !floor::is_met(fleet, floor);
    if resting.is_empty()
        || shortfalls.is_empty() && !floors.iter().any(|floor| is_visit_waiting(fleet, floor))
    {
        return (Vec::new(), None);
    }
    resting.sort_by_key(|one| (one.price, &one.machine));
    let (mut after, mut left, mut starts) = (fleet.clone(), shortfalls.to_vec(), Vec::new());
    let policy = &fleet.control.policy;
    for one in resting.into_iter().take(DRAINS_PER_PLAN_MAX) {
        if !may_start(now, &after, one) {
            continue;
        }
        let unit = started(now, fleet, one);
        let sizing = Sizing {
            due: now,
            ready_in: unit.ready.0.saturating_sub(now.0),
            machines: 1,
            have: after.staying(),
            ..Sizing::default()
        };
        let serves = |floor: &&Floor| {
            let reserve = cost(
                MicroUsd(one.price.0.saturating_add(policy.billing.extras())),
                policy.caps.committed,
            );
            let can_pay = fleet.left.get(&floor.env).is_none_or(|left| reserve <= *left);
            can_pay && is_visit_waiting(&after, floor) && floor::have(fleet, floor, [&unit].into_iter()).0 > 0
        };
        let reason = if let Some(shortfall) = left.iter().find(|one| unit.speeds.contains_key(&one.spec)) {
            Sizing {
                spec: shortfall.spec,
                env: shortfall.env,
                photos: shortfall.photos,
                missing: shortfall.late(),
                due: shortfall.missing.first().map_or(now, |(due, _)| *due),
                ..sizing
            }
        } else if let Some(floor) = floors.iter().find(serves) {
            Sizing {
                env: floor.env,
                ahead: Some(AheadReason::Visit),
                ..sizing
            }
        } else {
            continue;
        };
        starts.push(Start {
            machine: one.machine.clone(),
            reason,
        });
        after.committed.instances += 1;
        let vcpus = release::vcpus(fleet, &one.pool);
        after.committed.vcpus += vcpus;
        if let Some(at) = fleet.quota_of(&one.pool) {
            after.quotas[at].used += vcpus as u32;
        }
        after.units.push(unit);
        after.stopped.retain(|other| other.machine != one.machine);
        left = shortfall::shortfalls(now, &after);
    }
    let some = (!starts.is_empty()).then_some((after, left));
    (starts, some)
}

/// Idle on-demand machines to keep for a burst, until there are as many stopped machines as `mix` wants. Each stops, or
/// goes on running while photos need it. None ends as an idle machine.
pub fn kept<'a>(now: Time, fleet: &'a Fleet, mix: &Mix, floors: &[Floor]) -> Vec<&'a Unit> {
    let lacking = (mix.stopped as usize).saturating_sub(fleet.stopped.len());
    // A floor is a minimum number of machines. Floors with `resting` set also count stopped machines, so only the other
    // floors limit how many machines may stop.
    let mut guard = FloorGuard::new(fleet, floors.iter().filter(|floor| !floor.resting));
    let may_stop = |unit: &&Unit| {
        unit.pool.market == Market::OnDemand
            && unit.pool.instance_type == mix.instance_type
            && unit.machine.is_some()
            && !unit.leaves
            && !awaits_verdict(now, fleet, unit)
            && release::idle_too_long(now, fleet, unit).is_some()
            && guard.try_release(unit)
    };
    fleet.units.iter().filter(may_stop).take(lacking).collect()
}

/// True for ten minutes after photos have failed in a running machine's pool. Another machine shows in that time whether
/// this one is sick. Stopped, it would escape that verdict, and get the next burst.
fn awaits_verdict(now: Time, fleet: &Fleet, unit: &Unit) -> bool {
    fleet.control.doubts.of(&unit.pool).any(|(part, doubt)| {
        matches!(part, Part::Pool(_))
            && doubt.fault.needs_photo()
            && unit.since <= Some(doubt.at)
            && now.0.saturating_sub(doubt.at.0) < 10 * MINUTE
    })
}

/// Stops those of the [`kept`] machines that no photo needs.
pub fn stops(now: Time, fleet: &Fleet, kept: &[&Unit]) -> Vec<StopSpare> {
    if kept.is_empty() {
        return Vec::new();
    }
    let mut gone = kept.to_vec();
    // A machine must not be missed while it stops, nor once it has stopped. Then it is ready sooner than a new one, and
    // would start again for deadlines that are hopeless now.
    for fleet in [&with_stopped(fleet, kept), fleet] {
        super::change::keep_needed(now, fleet, &mut gone);
    }
    let stop = |unit: &Unit| {
        Some(StopSpare {
            machine: unit.machine.clone()?,
            idle: now.0.saturating_sub(unit.idle?.0),
        })
    };
    gone.into_iter().filter_map(stop).collect()
}

/// A copy of the fleet in which these machines may be started, as if they had stopped. They stay among its units.
fn with_stopped(fleet: &Fleet, units: &[&Unit]) -> Fleet {
    let mut after = fleet.clone();
    for unit in units {
        let (used, vcpus) = (&mut after.committed, release::vcpus(fleet, &unit.pool));
        used.instances = used.instances.saturating_sub(1);
        used.vcpus = used.vcpus.saturating_sub(vcpus);
        if let Some(at) = fleet.quota_of(&unit.pool) {
            after.quotas[at].used = after.quotas[at].used.saturating_sub(vcpus as u32);
        }
        after
            .stopped
            .extend(unit.machine.clone().map(|machine| StoppedSpare {
                machine,
                pool: unit.pool.clone(),
                stopped: true,
                stopping: None,
                price: unit.price,
            }));
    }
    after
}

/// Machines to release because the cloud has not stopped them and probably never will. They run and do nothing. The
/// wait is `join_within`, and at least three times [`OBEYS_WITHIN`].
pub fn stuck(now: Time, fleet: &Fleet) -> Vec<Release> {
    // The next spare may not stop either. So wait until monitoring has long told an operator.
    let within = fleet.control.policy.brakes.join_within.max(3 * OBEYS_WITHIN);
    let is = |one: &&StoppedSpare| {
        one.stopping
            .is_some_and(|since| now.0.saturating_sub(since.0) > within)
    };
    fleet.stopped.iter().filter(is).map(releases).collect()
}

fn releases(one: &StoppedSpare) -> Release {
    Release {
        machine: one.machine.clone(),
        why: EndReason::Spare,
        grounds: ReleaseGrounds::Plain,
    }
}

/// Stopped machines to release, the most expensive to run first: those whose type differs from that of `mix`, and those
/// in excess of `mix.stopped` plus a quarter. With this margin, a small change of `mix` releases no machine.
pub fn surplus(fleet: &Fleet, mix: Option<&Mix>) -> Vec<Release> {
    // The policy wants spare machines, but their number and type (`mix`) could not be computed. So release none.
    if fleet.control.policy.spares.is_some() && mix.is_none() {
        return Vec::new();
    }
    let fits = |one: &StoppedSpare| {
        mix.is_some_and(|mix| mix.instance_type == one.pool.instance_type)
            && !has_failed_twice(fleet, &one.pool)
    };
    let mut resting: Vec<&StoppedSpare> = fleet.stopped.iter().filter(|one| one.stopped).collect();
    resting.sort_by_key(|one| (!fits(one), one.price, &one.machine));
    let kept = mix.map_or(0, |mix| (mix.stopped + mix.stopped / 4) as usize);
    let fitting = resting.iter().filter(|one| fits(one)).count();
    let over = resting.into_iter().skip(kept.min(fitting));
    over.map(releases).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn grade(photos: u64, price: u64) -> Grade {
        Grade {
            photos,
            price: MicroUsd(price),
        }
    }

    fn counts(burst: u64, max: u32, photos: [u64; 3]) -> (u32, u32, u32, bool) {
        let [hot, stopped, cold] = photos;
        let mix = fill(burst, max, grade(hot, 100), grade(stopped, 1), grade(cold, 0));
        (mix.hot, mix.stopped, mix.cold, mix.late)
    }

    #[test]
    fn as_little_is_kept_as_the_deadline_asks_for() {
        assert_eq!(
            counts(1_000, 10, [300, 200, 100]),
            (0, 0, 10, false),
            "cold ones do it"
        );
        assert_eq!(counts(1_500, 10, [300, 200, 100]), (0, 5, 5, false));
        assert_eq!(counts(2_000, 10, [300, 200, 100]), (0, 10, 0, false));
        assert_eq!(counts(2_500, 10, [300, 200, 100]), (5, 5, 0, false));
        assert_eq!(
            counts(3_001, 10, [300, 200, 100]),
            (10, 0, 0, true),
            "caps beat the deadline"
        );
        assert_eq!(
            counts(300, 10, [300, 0, 0]),
            (1, 0, 0, false),
            "only hot ones are in time"
        );
        assert_eq!(counts(300, 10, [300, 200, 0]), (0, 2, 0, false));
        assert_eq!(counts(300, 0, [300, 200, 100]), (0, 0, 0, true));
    }

    proptest! {
        #[test]
        fn all_is_done_in_time_or_it_is_said(burst in 1u64..5_000, most in 0u32..40, a in 0u64..300, b in 0u64..300, c in 0u64..300) {
            let mut photos = [a, b, c];
            photos.sort_unstable_by(|a, b| b.cmp(a));
            let (hot, stopped, cold, late) = counts(burst, most, photos);
            prop_assert!(hot + stopped + cold <= most);
            let done = u64::from(hot) * photos[0] + u64::from(stopped) * photos[1] + u64::from(cold) * photos[2];
            prop_assert_eq!(done < burst, late);
            prop_assert_eq!(late, u64::from(most) * photos[0] < burst);
        }
    }
}
