//! Decides which machines to release: those that are idle, too expensive or over the caps, and those that will do no
//! more work. The idle timeout is a fraction (the policy's `keep`) of the boot time, which a new machine needs to
//! become ready. The timeout is 0 if no photos have arrived for longer than the boot time. In any case, an idle machine
//! stays until its minimum billed time is over. It also stays while releasing it would cause a purchase for the waiting
//! photos.

use super::floor::{self, Floor, Held};
use super::replace::without;
use super::{Capped, Gap, Grounds, LetGo, offers, size};
use crate::limits::DRAINS_PER_PLAN_MAX;
use crate::plan::fleet::{Fleet, Unit};
use crate::policy::WHOLE;
use crate::policy::bill::cost;
use crate::state::fleet::machines::EndWhy;
use crate::types::{Market, MicroUsd, Pool, Time};

/// Machines to release because they are idle or in pools that are too expensive. While new machines are wanted for some
/// photos (`gaps`), only idle machines that cannot run these photos are released.
pub fn let_go(now: Time, fleet: &Fleet, gaps: &[Gap], floors: &[Floor]) -> Vec<LetGo> {
    let mut all: Vec<LetGo> = Vec::new();
    let is_dear = |unit: &&Unit| super::rebound::is_dear(fleet, &unit.pool);
    if gaps.is_empty() {
        // No work lacks machines, although `gaps` does not count the machines in pools that are too expensive. So these
        // machines are not needed and can be released.
        let others_ready = fleet
            .units
            .iter()
            .any(|unit| !unit.leaves && unit.worker.is_some() && !is_dear(&unit));
        let dear = fleet.units.iter().filter(|unit| !unit.leaves).filter(is_dear);
        for unit in dear.filter(|_| others_ready || !is_busy(fleet)) {
            all.extend(let_go_of(unit, EndWhy::TooDear, Grounds::Threshold));
        }
    }
    let is_wanted = |unit: &Unit| gaps.iter().any(|gap| unit.speeds.contains_key(&gap.spec));
    let stays = |unit: &&Unit| unit.machine.is_none() || unit.leaves || is_dear(unit) || is_wanted(unit);
    let steady = if is_busy(fleet) {
        Vec::new()
    } else {
        floor::steady(fleet)
    };
    let mut held = Held::new(fleet, floors.iter().chain(&steady));
    let mut gone: Vec<&Unit> = Vec::new();
    let mut grounds = Vec::new();
    for unit in fleet.units.iter().filter(|unit| !stays(unit)) {
        let Some((idle, keep)) = idle_too_long(now, fleet, unit) else {
            continue;
        };
        if held.lose(unit) {
            gone.push(unit);
            grounds.push(Grounds::Idle { idle, keep });
        }
    }
    leave_missed(now, fleet, gaps, &mut gone);
    let idle = gone.into_iter().zip(grounds);
    all.extend(idle.filter_map(|(unit, grounds)| let_go_of(unit, EndWhy::Idle, grounds)));
    all
}

/// True if there are unfinished photos. Those that the current machine image cannot run do not count.
fn is_busy(fleet: &Fleet) -> bool {
    fleet.needs.iter().any(|need| !need.due.is_empty())
}

/// vCPUs of a machine of this pool; 0 if unknown.
pub(super) fn vcpus(fleet: &Fleet, pool: &Pool) -> u64 {
    let quote = fleet.market.pools.get(pool);
    quote.map_or(0, |quote| u64::from(quote.vcpus))
}

/// Shortens `gone`, the list of idle machines to release, until their release would cause no new purchase. A machine
/// can be idle and still needed: photos that wait for a retry are not assigned to any worker. If the machine were
/// released, a new one would be bought for these photos.
pub(super) fn leave_missed(now: Time, fleet: &Fleet, gaps: &[Gap], gone: &mut Vec<&Unit>) {
    let busy = is_busy(fleet);
    gone.truncate(DRAINS_PER_PLAN_MAX);
    while busy && gaps.is_empty() && !gone.is_empty() && !size::gaps(now, &without(fleet, gone)).is_empty() {
        gone.truncate(gone.len() / 2);
    }
}

/// Machines to release because the fleet exceeds its caps: idle ones first, then the most expensive. Caps take
/// precedence over deadlines.
pub fn over_caps(now: Time, fleet: &Fleet) -> Vec<LetGo> {
    let caps = &fleet.control.scaling.caps;
    let mut there: Vec<&Unit> = fleet
        .units
        .iter()
        .filter(|unit| !unit.leaves && unit.pool.market != Market::None)
        .collect();
    // Sort the machines so that those to keep come first.
    there.sort_by_key(|unit| (unit.machine.is_some(), unit.held == 0, unit.price, &unit.machine));
    let (hour, day) = fleet.spent;
    let (most, most_by) = floor::instances_max(now, fleet);
    let (mut count, mut cpus, mut burn) = (0u64, 0u64, 0u64);
    let mut all = Vec::new();
    for unit in there {
        let (more_cpus, more_burn) = (cpus + vcpus(fleet, &unit.pool), burn.saturating_add(unit.price.0));
        let ahead = cost(MicroUsd(more_burn), caps.committed);
        let over = match () {
            () if unit.machine.is_none() => None,
            () if count >= u64::from(most) => Some(most_by),
            () if more_cpus > u64::from(caps.vcpus) => Some(Capped::Vcpus),
            () if ahead > caps.hour.saturating_sub(hour) => Some(Capped::Hour),
            () if ahead > caps.day.saturating_sub(day) => Some(Capped::Day),
            () => None,
        };
        match over {
            None => (count, cpus, burn) = (count + 1, more_cpus, more_burn),
            Some(cap) => all.extend(let_go_of(unit, EndWhy::Cap, Grounds::Cap(cap))),
        }
    }
    all
}

/// Machines to release because they will do no more work: they are drained, or their agent is gone. A freeze does not
/// stop these releases.
pub fn over(fleet: &Fleet) -> Vec<LetGo> {
    let over = fleet
        .units
        .iter()
        .filter_map(|unit| let_go_of(unit, unit.over?, Grounds::Plain));
    over.collect()
}

/// The release of a machine; `None` if the cluster did not buy it.
pub fn let_go_of(unit: &Unit, why: EndWhy, grounds: Grounds) -> Option<LetGo> {
    let machine = unit.machine.clone()?;
    Some(LetGo {
        machine,
        why,
        grounds,
    })
}

/// If a machine has been idle for long enough to be released, returns its idle time and its idle timeout, in µs. `None`
/// if it is busy or should be kept for now.
pub fn idle_too_long(now: Time, fleet: &Fleet, unit: &Unit) -> Option<(u64, u64)> {
    let idle = now.0.saturating_sub(unit.idle?.0);
    let ready = offers::ready_in(fleet, &unit.pool);
    // Keeping an idle machine costs as much per µs as booting a new one. So the idle timeout can be a share of the boot
    // time, and prices do not matter. If no photos have arrived for longer than the boot time, the burst of photos is
    // over. Keeping the machine is then a waste, so the timeout is 0.
    let quiet = fleet
        .last_work
        .is_some_and(|at| now.0.saturating_sub(at.0) > ready);
    let share = if quiet { 0 } else { fleet.control.scaling.keep };
    let keep = (u128::from(ready) * u128::from(share) / u128::from(WHOLE)) as u64;
    let over =
        unit.held == 0 && idle >= keep && now >= unit.paid_for_until && unit.pool.market != Market::None;
    over.then_some((idle, keep))
}
