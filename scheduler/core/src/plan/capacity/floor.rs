//! A floor is a minimum of machines that must exist even without work. Floors come from operators' schedules, from the
//! forecast of work, from open visits, and from the machines that the policy keeps for an unannounced burst.

use std::collections::BTreeSet;

use super::shortfall::RATE;
use super::{AheadReason, Capped};
use crate::plan::fleet::{Fleet, Forecast, Locality, Unit};
use crate::plan::market::Speed;
use crate::policy::Foresight;
use crate::types::{EnvId, InstanceId, Market, MicroUsd, Pool, Time};

/// Names of instance types; empty: any type.
pub type Types = BTreeSet<String>;

/// True if the pool's instance type is among these, or if any type will do.
pub fn allows(types: &Types, pool: &Pool) -> bool {
    types.is_empty() || types.contains(&pool.instance_type)
}

/// The instance types that the schedules in force now want for a recogniser, all schedules together; empty if any type
/// will do.
pub fn types(now: Time, fleet: &Fleet, recogniser: &str) -> Types {
    let schedules = fleet.control.policy.schedules.iter();
    // A schedule holds for all versions of its recogniser.
    let name = recogniser.split_once('@').map_or(recogniser, |(name, _)| name);
    let wants = schedules.filter(|one| !one.types.is_empty() && one.recogniser == name);
    let in_force = wants.filter(|one| one.is_active(now, 0));
    in_force.flat_map(|one| one.types.iter().cloned()).collect()
}

/// A minimum of machines that must be there for one recogniser.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Floor {
    /// The recogniser that the machines run.
    pub recogniser: String,
    /// Minimum number of machines.
    pub machines: u32,
    /// Minimum rate of all the machines together, in photos per 10^12 µs.
    pub rate: u128,
    /// Only these instance types count; empty: all.
    pub types: Types,
    /// True if only on-demand machines count.
    pub on_demand: bool,
    /// True if stopped machines count too.
    pub resting: bool,
    /// The environment that pays for the machines; 0: none.
    pub env: EnvId,
    /// Only machines in the regions that this allows count.
    pub locality: Locality,
    /// Why the minimum exists.
    pub reason: AheadReason,
}

impl Floor {
    /// A minimum of any running machines, for which no environment pays.
    pub fn new(recogniser: &str, machines: u32, reason: AheadReason) -> Floor {
        Floor {
            recogniser: recogniser.to_owned(),
            machines,
            rate: 0,
            types: Types::new(),
            on_demand: false,
            resting: false,
            env: EnvId::default(),
            locality: Locality::default(),
            reason,
        }
    }

    /// True if machines of this pool count towards the minimum.
    pub fn accepts(&self, pool: &Pool) -> bool {
        allows(&self.types, pool)
            && self.locality.allows(&pool.region)
            && (!self.on_demand || pool.market == Market::OnDemand)
    }
}

/// How many µs before a schedule begins its machines are bought. This is the time that machines of the slowest pool
/// take to become ready (90th percentile), or the policy's `ready` if no such time was measured.
fn lead_time(fleet: &Fleet) -> u64 {
    let measured = fleet.pools.values().filter_map(|record| record.ready_p90()).max();
    measured.unwrap_or(fleet.ready())
}

/// The floors (minimums of machines) that apply now, or that will apply before a machine bought now is ready: those of
/// schedules, those of the forecast if the policy acts on it, and those for open visits.
pub fn floors(now: Time, fleet: &Fleet) -> Vec<Floor> {
    let ahead = lead_time(fleet);
    let schedules = fleet.control.policy.schedules.iter();
    let scheduled = schedules.filter(|one| one.at_least > 0 && one.is_active(now, ahead));
    let scheduled = scheduled.map(|one| Floor {
        types: one.types.iter().cloned().collect(),
        ..Floor::new(
            &one.recogniser,
            one.at_least,
            AheadReason::Schedule {
                name: one.name.clone(),
            },
        )
    });
    let acts = fleet.control.policy.foresight == Foresight::Act;
    let foreseen = fleet
        .forecasts
        .iter()
        .filter(|one| acts && one.quarter != Forecast::NOW);
    let visited = super::visits::floors(fleet);
    scheduled.chain(foreseen.map(expected)).chain(visited).collect()
}

/// The floors (minimums of machines) for a steady stream of photos. They keep machines for the next photos, and buy none.
pub fn steady(fleet: &Fleet) -> Vec<Floor> {
    let lately = fleet.forecasts.iter().filter(|one| one.quarter == Forecast::NOW);
    lately.map(expected).collect()
}

/// The floor (a minimum of machines) that can process the expected rate of photos.
fn expected(one: &Forecast) -> Floor {
    let (quarter, rate) = (one.quarter, one.rate);
    Floor {
        rate: rate.into(),
        ..Floor::new(&one.recogniser, 0, AheadReason::Week { quarter, rate })
    }
}

/// The maximum number of machines that schedules and caps allow now, and which of them sets this limit.
pub fn instances_max(now: Time, fleet: &Fleet) -> (u32, Capped) {
    let caps = &fleet.control.policy.caps;
    let scheduled = fleet
        .control
        .policy
        .schedules
        .iter()
        .filter(|one| one.is_active(now, 0))
        .filter_map(|one| one.at_most)
        .min();
    match scheduled {
        Some(max) if max < caps.instances => (max, Capped::Schedule),
        _ => (caps.instances, Capped::Instances),
    }
}

/// The photos per 10^12 µs that one machine of this pool adds towards a floor (a minimum of machines); `None` if the
/// machine does not count for it.
fn counts(fleet: &Fleet, floor: &Floor, pool: &Pool) -> Option<u128> {
    if !floor.accepts(pool) {
        return None;
    }
    let speeds = fleet.market.speeds.get(&floor.recogniser)?;
    let speed: &Speed = speeds.get(pool)?;
    Some(RATE / u128::from(speed.us_per_photo.max(1)))
}

/// The number and the total rate of the machines that count for a floor: those of `units` that are not about to leave,
/// and stopped machines if the floor counts them.
pub fn have<'a>(fleet: &Fleet, floor: &Floor, units: impl Iterator<Item = &'a Unit>) -> (u32, u128) {
    // The rate of a visit's floor has allowed for the workers that the cluster did not buy.
    let is_counted = |unit: &&Unit| floor.reason != AheadReason::Visit || unit.is_bought();
    let running = units
        .filter(|unit| !unit.leaves)
        .filter(is_counted)
        .map(|unit| &unit.pool);
    let resting = fleet
        .stopped
        .iter()
        .filter(|_| floor.resting)
        .map(|one| &one.pool);
    let rates = running
        .chain(resting)
        .filter_map(|pool| counts(fleet, floor, pool));
    rates.fold((0, 0), |(machines, rate), one| (machines + 1, rate + one))
}

/// True if present and coming machines are enough for a floor (a minimum of machines).
pub fn is_met(fleet: &Fleet, floor: &Floor) -> bool {
    let (machines, rate) = have(fleet, floor, fleet.units.iter());
    machines >= floor.machines && rate >= floor.rate
}

/// Sort key that decides which machines a schedule keeps: the cheapest come first. A machine that has no id yet may
/// lose a tie, so it comes last.
type KeepRank<'a> = (MicroUsd, bool, Option<&'a InstanceId>);

fn keep_rank(unit: &Unit) -> KeepRank<'_> {
    (unit.price, unit.is_starting(), unit.machine.as_ref())
}

/// A schedule or a visit keeps the cheapest working machines. Returns the sort key of the last machine that it keeps; `None` if
/// fewer machines work than the schedule asks for, or if the floor has another reason. Without this order, a large
/// machine from a burst could stay while a small one that was bought for the schedule is released.
fn last_to_stay<'a>(fleet: &'a Fleet, floor: &Floor, coming: &'a [Unit]) -> Option<KeepRank<'a>> {
    let is_scheduled = matches!(floor.reason, AheadReason::Schedule { .. } | AheadReason::Visit);
    let last = (floor.machines as usize)
        .checked_sub(1)
        .filter(|_| is_scheduled)?;
    let working = fleet.units.iter().filter(|unit| unit.works()).chain(coming);
    let counted = working.filter(|unit| counts(fleet, floor, &unit.pool).is_some());
    let mut all: Vec<KeepRank> = counted.map(keep_rank).collect();
    all.sort_unstable();
    all.get(last).copied()
}

/// Checks that all floors (minimums of machines) are still met when working machines are released. Each check takes the
/// earlier releases into account.
pub struct FloorGuard<'a> {
    fleet: &'a Fleet,
    floors: Vec<&'a Floor>,
    gone: Vec<&'a Unit>,
    coming: &'a [Unit],
    /// One entry for each floor (a minimum of machines). It has the number of machines that count for the floor, and
    /// their total throughput. For a schedule, it also has the sort key of the most expensive machine that the schedule
    /// keeps. Computed on first use, since most plans release nothing.
    have: Option<Vec<(u32, u128, Option<KeepRank<'a>>)>>,
}

impl<'a> FloorGuard<'a> {
    /// Starts a check in which no machine is released yet. Requested machines that have not joined do not count towards
    /// the minimums, since they may never join.
    pub fn new(fleet: &'a Fleet, floors: impl Iterator<Item = &'a Floor>) -> FloorGuard<'a> {
        FloorGuard {
            fleet,
            floors: floors.collect(),
            gone: Vec::new(),
            coming: &[],
            have: None,
        }
    }

    /// True if all floors (minimums of machines) are still met without this machine, and it is not among the cheapest
    /// machines that a schedule keeps. The remaining machines must provide each floor's rate plus the reserve that the
    /// policy's setting `spare` asks for.
    pub fn holds_without(&mut self, unit: &Unit) -> bool {
        let FloorGuard {
            fleet,
            floors,
            gone,
            coming,
            have,
        } = self;
        let works = |unit: &&Unit| unit.works() && gone.iter().all(|other| other.machine != unit.machine);
        let (fleet, coming) = (*fleet, *coming);
        let count = |floor: &&Floor| {
            let (machines, rate) = self::have(fleet, floor, fleet.units.iter().filter(works).chain(coming));
            (machines, rate, last_to_stay(fleet, floor, coming))
        };
        let have = have.get_or_insert_with(|| floors.iter().map(count).collect());
        let spare = |rate| fleet.control.policy.with_spare(rate);
        floors.iter().zip(have).all(|(floor, (machines, rate, last))| {
            let own = counts(fleet, floor, &unit.pool);
            let stays = last.is_some_and(|last| keep_rank(unit) <= last);
            own.is_none_or(|own| !stays && *machines > floor.machines && *rate >= spare(floor.rate) + own)
        })
    }

    /// Counts machines that are not bought yet as working.
    pub fn with(self, coming: &'a [Unit]) -> Self {
        FloorGuard { coming, ..self }
    }

    /// Counts machines as released.
    pub fn without(mut self, gone: &[&'a Unit]) -> Self {
        self.gone.extend(gone);
        self
    }

    /// Counts a machine as released, and returns true, if all floors are still met without it.
    pub fn try_release(&mut self, unit: &Unit) -> bool {
        let may = self.holds_without(unit);
        if may && unit.works() {
            for (floor, (machines, rate, _)) in self.floors.iter().zip(self.have.iter_mut().flatten()) {
                if let Some(own) = counts(self.fleet, floor, &unit.pool) {
                    *machines = machines.saturating_sub(1);
                    *rate = rate.saturating_sub(own);
                }
            }
        }
        may
    }
}
