//! Decides which machines to release: those that are idle, too expensive or over the caps, and those that will do no
//! more work. The idle timeout is a fraction (the policy's `keep`) of the boot time, which a new machine needs to
//! become ready. The timeout is 0 if no photos have arrived for longer than the boot time. In any case, an idle machine
//! stays until its minimum billed time is over. It also stays while releasing it would cause a purchase for the waiting
//! photos.

use super::floor::{self, Floor, FloorGuard};
use super::replace::without;
use super::{Capped, Release, ReleaseGrounds, Shortfall, offers, shortfall};
use crate::limits::DRAINS_PER_PLAN_MAX;
use crate::plan::fleet::{Fleet, Need, Unit};
use crate::policy::WHOLE;
use crate::policy::bill::cost;
use crate::state::fleet::machines::EndReason;
use crate::types::{Market, MicroUsd, Pool, SECOND, Time};

/// A worker that has just joined or finished holds nothing until the next plan is applied, for at most this many µs.
const ASSIGNED_WITHIN: u64 = 2 * SECOND;

/// Machines to release because they are idle or in pools that are too expensive. While new machines are wanted for some
/// photos (`shortfalls`), only idle machines that cannot run these photos are released. The `spares` stay.
pub fn releases(
    now: Time,
    fleet: &Fleet,
    shortfalls: &[Shortfall],
    floors: &[Floor],
    spares: &[&Unit],
) -> Vec<Release> {
    let may_go = |unit: &&Unit| !unit.leaves && spares.iter().all(|spare| spare.machine != unit.machine);
    let mut all: Vec<Release> = Vec::new();
    let is_dear = |unit: &&Unit| super::overpriced::is_overpriced(fleet, &unit.pool);
    if shortfalls.is_empty() {
        // No work lacks machines, although `gaps` does not count the machines in pools that are too expensive. So these
        // machines are not needed and can be released.
        let others_ready = fleet
            .units
            .iter()
            .any(|unit| !unit.leaves && unit.worker.is_some() && !is_dear(&unit));
        let dear = fleet.units.iter().filter(may_go).filter(is_dear);
        for unit in dear.filter(|_| others_ready || !is_busy(fleet)) {
            all.extend(release_of(unit, EndReason::Overpriced, ReleaseGrounds::Threshold));
        }
    }
    let is_wanted = |unit: &Unit| {
        shortfalls
            .iter()
            .any(|shortfall| unit.speeds.contains_key(&shortfall.spec))
    };
    let stays = |unit: &&Unit| unit.machine.is_none() || !may_go(unit) || is_dear(unit) || is_wanted(unit);
    let steady = floor::steady(fleet);
    let mut guard = FloorGuard::new(fleet, floors.iter().chain(&steady));
    let mut gone: Vec<&Unit> = Vec::new();
    let mut grounds = Vec::new();
    for unit in fleet.units.iter().filter(|unit| !stays(unit)) {
        let Some((idle, keep)) = idle_too_long(now, fleet, unit) else {
            continue;
        };
        if guard.try_release(unit) {
            gone.push(unit);
            grounds.push(ReleaseGrounds::Idle { idle, keep });
        }
    }
    keep_needed(now, fleet, shortfalls, &mut gone);
    let idle = gone.into_iter().zip(grounds);
    all.extend(idle.filter_map(|(unit, grounds)| release_of(unit, EndReason::Idle, grounds)));
    all
}

/// True if there are unfinished photos. Those that the current machine image cannot run do not count.
fn is_busy(fleet: &Fleet) -> bool {
    fleet.needs.iter().any(|need| !need.due.is_empty())
}

/// True if some unfinished photos have no worker.
pub(super) fn has_unassigned(fleet: &Fleet) -> bool {
    let held: u64 = fleet.units.iter().map(|unit| unit.held).sum();
    held < fleet.needs.iter().map(Need::photos).sum()
}

/// vCPUs of a machine of this pool; 0 if unknown.
pub(super) fn vcpus(fleet: &Fleet, pool: &Pool) -> u64 {
    let quote = fleet.market.pools.get(pool);
    quote.map_or(0, |quote| u64::from(quote.vcpus))
}

/// Shortens `gone`, the list of idle machines to release, until their release would cause no new purchase. A machine
/// can be idle and still needed: photos that wait for a retry are not assigned to any worker. If the machine were
/// released, a new one would be bought for these photos.
pub(super) fn keep_needed(now: Time, fleet: &Fleet, shortfalls: &[Shortfall], gone: &mut Vec<&Unit>) {
    let busy = is_busy(fleet);
    gone.truncate(DRAINS_PER_PLAN_MAX);
    while busy
        && shortfalls.is_empty()
        && !gone.is_empty()
        && !shortfall::shortfalls(now, &without(fleet, gone)).is_empty()
    {
        gone.truncate(gone.len() / 2);
    }
}

/// Machines to release because the fleet exceeds its caps: idle ones first, then the most expensive. Caps take
/// precedence over deadlines.
pub fn over_caps(now: Time, fleet: &Fleet) -> Vec<Release> {
    let caps = &fleet.control.policy.caps;
    let mut there: Vec<&Unit> = fleet
        .units
        .iter()
        .filter(|unit| !unit.leaves && unit.pool.market != Market::None)
        .collect();
    // Sort the machines so that those to keep come first.
    there.sort_by_key(|unit| (unit.machine.is_some(), unit.held == 0, unit.price, &unit.machine));
    let (hour, day) = fleet.spent;
    let (max, most_by) = floor::instances_max(now, fleet);
    let (mut count, mut cpus, mut burn) = (0u64, 0u64, 0u64);
    let mut all = Vec::new();
    for unit in there {
        let (more_cpus, more_burn) = (cpus + vcpus(fleet, &unit.pool), burn.saturating_add(unit.price.0));
        let ahead = cost(MicroUsd(more_burn), caps.committed);
        let over = if unit.machine.is_none() {
            None
        } else if count >= u64::from(max) {
            Some(most_by)
        } else if more_cpus > u64::from(caps.vcpus) {
            Some(Capped::Vcpus)
        } else if ahead > caps.hour.saturating_sub(hour) {
            Some(Capped::Hour)
        } else if ahead > caps.day.saturating_sub(day) {
            Some(Capped::Day)
        } else {
            None
        };
        match over {
            None => (count, cpus, burn) = (count + 1, more_cpus, more_burn),
            Some(cap) => all.extend(release_of(unit, EndReason::Cap, ReleaseGrounds::Cap(cap))),
        }
    }
    all
}

/// Machines to release because they will do no more work: they are drained, or their agent is gone. A freeze does not
/// stop these releases.
pub fn finished(fleet: &Fleet) -> Vec<Release> {
    let over = fleet
        .units
        .iter()
        .filter_map(|unit| release_of(unit, unit.over?, ReleaseGrounds::Plain));
    over.collect()
}

/// The release of a machine; `None` if the cluster did not buy it.
pub fn release_of(unit: &Unit, why: EndReason, grounds: ReleaseGrounds) -> Option<Release> {
    let machine = unit.machine.clone()?;
    Some(Release {
        machine,
        why,
        grounds,
    })
}

/// If a machine has been idle for long enough to be released, returns its idle time and its idle timeout, in µs. `None`
/// if it is busy or should be kept for now.
pub fn idle_too_long(now: Time, fleet: &Fleet, unit: &Unit) -> Option<(u64, u64)> {
    let idle = now.0.saturating_sub(unit.idle?.0);
    if idle < ASSIGNED_WITHIN && !unit.speeds.is_empty() && has_unassigned(fleet) {
        return None;
    }
    let ready = offers::ready_in(fleet, &unit.pool);
    // Keeping an idle machine costs as much per µs as booting a new one. So the idle timeout can be a share of the boot
    // time, and prices do not matter. If no photos have arrived for longer than the boot time, the burst of photos is
    // over. Keeping the machine is then a waste, so the timeout is 0.
    let quiet = fleet
        .last_work
        .is_some_and(|at| now.0.saturating_sub(at.0) > ready);
    let share = if quiet { 0 } else { fleet.control.policy.keep };
    let keep = (u128::from(ready) * u128::from(share) / u128::from(WHOLE)) as u64;
    let over =
        unit.held == 0 && idle >= keep && now >= unit.paid_for_until && unit.pool.market != Market::None;
    over.then_some((idle, keep))
}
