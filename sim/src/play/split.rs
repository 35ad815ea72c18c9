//! Splits the cost of a simulated scenario into boots, finished photos, interrupted photos and idle slots.

use std::collections::BTreeMap;

use rebound_core::types::{InstanceId, SECOND, Time};
use serde::Serialize;

use super::bill::{Cost, spans, volumes};
use super::worker::SimWorker;
use super::{Day, Scenario};
use crate::cloud::SimCloud;

/// Length of a day, in µs.
const DAY: u64 = 24 * 3_600 * SECOND;

/// Cost of all machines by what they did, in millionths of USD. A machine's cost is divided among the fields in
/// proportion to the time that its slots spent on each activity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Split {
    /// Cost of boot time, including all running time of machines that never joined.
    pub boot_micro_usd: u64,
    /// Cost of photos that were finished.
    pub work_micro_usd: u64,
    /// Cost of photos that were cut off when their machine ended or stopped, or just before EC2 took it back.
    pub lost_micro_usd: u64,
    /// Cost of idle slots: before photos arrive, at the end of a wave, or on machines that the policy keeps in any
    /// case. Includes the volumes of stopped machines.
    pub idle_micro_usd: u64,
}

/// Machines bought in one pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Bought {
    /// Number of machines that ran in the pool.
    pub machines: u64,
    /// Cost of these machines, in millionths of USD.
    pub micro_usd: u64,
}

/// Number and cost of the billed machines, by pool name.
pub fn bought(bill: &Cost) -> BTreeMap<String, Bought> {
    let mut all: BTreeMap<String, Bought> = BTreeMap::new();
    for line in &bill.lines {
        let one = all.entry(line.pool.clone()).or_default();
        one.machines += 1;
        one.micro_usd += line.micro_usd;
    }
    all
}

/// Splits a bill into boots, finished photos, interrupted photos and idle slots.
pub(super) fn split(bill: &Cost, cloud: &SimCloud, hands: &[SimWorker], until: Time) -> Split {
    let mut of_machine: BTreeMap<&InstanceId, Vec<&SimWorker>> = BTreeMap::new();
    for worker in hands {
        of_machine.entry(&worker.machine).or_default().push(worker);
    }
    let mut all = Split::default();
    for line in &bill.lines {
        let machine = InstanceId(line.machine.clone());
        let Some(one) = cloud.past.get(&machine).or(cloud.instances.get(&machine)) else {
            continue;
        };
        let hands = of_machine.get(&machine).map_or(&[][..], |hands| &hands[..]);
        let (mut ran, mut ready) = (0, 0);
        for (from, to) in spans(one, until) {
            let joined = hands.iter().filter_map(|worker| worker.joined);
            let joined = joined.filter(|at| (from.0..to.0).contains(at)).min();
            ran += to.0 - from.0;
            ready += joined.map_or(0, |at| to.0 - at);
        }
        let stood = volumes(cloud, one, until).min(line.micro_usd);
        let paid = line.micro_usd - stood;
        let share = |us: u64| (u128::from(paid) * u128::from(us) / u128::from(ran.max(1))) as u64;
        let worked = share(hands.iter().map(|worker| worker.worked).sum::<u64>().min(ready));
        let lost = share(hands.iter().map(|worker| worker.lost).sum::<u64>()).min(share(ready) - worked);
        all.work_micro_usd += worked;
        all.lost_micro_usd += lost;
        all.idle_micro_usd += stood + share(ready) - worked - lost;
        all.boot_micro_usd += paid - share(ready);
    }
    all
}

/// The days of a scenario, counted from its start: the cost of machine time on each day, and the late photos of its
/// waves.
pub(super) fn days(scenario: &Scenario, bill: &Cost, late: &[u64]) -> Vec<Day> {
    let length = scenario.until.0.saturating_sub(scenario.from.0);
    let mut all = vec![Day::default(); length.div_ceil(DAY).max(1) as usize];
    let last = all.len() - 1;
    let day = |at: u64| ((at.saturating_sub(scenario.from.0) / DAY) as usize).min(last);
    for line in &bill.lines {
        let lasts = u128::from((line.to_us - line.from_us).max(1));
        let (mut at, mut left) = (line.from_us, line.micro_usd);
        while at < line.to_us {
            let ends = scenario.from.0 + (day(at) as u64 + 1) * DAY;
            let until = if day(at) == last {
                line.to_us
            } else {
                ends.min(line.to_us)
            };
            let part = (u128::from(line.micro_usd) * u128::from(until - at) / lasts) as u64;
            all[day(at)].micro_usd += part;
            (at, left) = (until, left - part);
        }
        all[day(line.to_us)].micro_usd += left;
    }
    for (wave, late) in scenario.waves.iter().zip(late) {
        all[day(wave.at.0)].late_photos += late;
    }
    all
}
