//! Plays the buying policy forward for one job, to tell its cost and its end before it is submitted. Prices stay as they
//! are, each launch gets its machines, and none is interrupted. Start with [`estimate`].

use std::sync::Arc;

use super::change::with;
use super::shortfall::RATE;
use super::{ReleaseGrounds, capacity, release};
use crate::limits::{BILLED_MIN, DEADLINE_MAX};
use crate::plan::fleet::{Fleet, Unit};
use crate::policy::{Foresight, HOUR, Mode, cost};
use crate::state::fleet::buying::Committed;
use crate::types::{InstanceId, MicroUsd, SECOND, Time, WorkerId};

/// The first rounds of the policy are this many µs apart.
const FIRST_STEP: u64 = 5 * SECOND;
/// Later, the time between two rounds is this fraction of the time so far. So a day takes about 90 rounds.
const STEPS: u64 = 10;

/// What a job would take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Estimate {
    /// All that its machines cost, with their starts.
    pub cost: MicroUsd,
    /// When its last task ends.
    pub done: Time,
    /// The most bought machines at a time.
    pub machines: u32,
}

/// Why a job has no estimate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoEstimate {
    /// The market has not priced its recogniser yet. That takes a moment.
    #[error("the market has no prices for this recogniser")]
    Unpriced,
    /// No worker can run it, and the policy would buy none.
    #[error("no worker can run it, and the cluster would buy none; `rebound scale status` says why")]
    NoMachines,
    /// It would not end in time for any deadline.
    #[error("it would take over a year")]
    TooLong,
}

/// Estimates the job that is the fleet's only need, if it starts at `start`.
pub fn estimate(start: Time, fleet: &Fleet) -> Result<Estimate, NoEstimate> {
    let mut play = Play::new(start, fleet.clone())?;
    loop {
        play.decide();
        let step = FIRST_STEP.max((play.now.0 - start.0) / STEPS);
        if play.work(step) {
            return Ok(play.finish());
        }
        let waited = play.now.0 - start.0;
        // A cap on money leaves room again by the next day.
        if play.fleet.staying() == 0 && play.left == play.tasks && waited > 25 * HOUR {
            return Err(NoEstimate::NoMachines);
        } else if waited > DEADLINE_MAX {
            return Err(NoEstimate::TooLong);
        }
    }
}

struct Play {
    fleet: Fleet,
    now: Time,
    /// All tasks, and those that have not ended, in units of one task divided by [`RATE`].
    tasks: u128,
    left: u128,
    cost: u64,
    machines: u32,
    /// How many machines have joined.
    joined: u64,
}

impl Play {
    fn new(now: Time, mut fleet: Fleet) -> Result<Play, NoEstimate> {
        let need = fleet.needs.first().ok_or(NoEstimate::NoMachines)?;
        let (name, tasks) = (need.market_name().to_owned(), u128::from(need.photos()) * RATE);
        let control = &mut fleet.control;
        if control.policy.mode == Mode::Act && !fleet.market.speeds.contains_key(&name) {
            return Err(NoEstimate::Unpriced);
        }
        // What the policy keeps anyway is not this job's cost. The first machine proves its image and the speeds.
        (control.policy.spares, control.policy.foresight) = (None, Foresight::Off);
        control.policy.schedules.retain(|schedule| schedule.at_least == 0);
        control.proven = control.proven.max(control.policy.template);
        Arc::make_mut(&mut fleet.market).learning.remove(&name);
        (fleet.stopped, fleet.forecasts, fleet.expected, fleet.visits) = Default::default();
        (fleet.last_launch, fleet.last_work) = (None, Some(now));
        fleet.units.retain(|unit| !unit.speeds.is_empty());
        let mut play = Play {
            fleet,
            now,
            tasks,
            left: tasks,
            cost: 0,
            machines: 0,
            joined: 0,
        };
        play.recount();
        Ok(play)
    }

    fn bought(&self) -> impl Iterator<Item = &Unit> {
        self.fleet.units.iter().filter(|unit| unit.is_bought())
    }

    /// What all bought machines cost, in millionths of USD an hour.
    fn burn(&self) -> u64 {
        let extras = self.fleet.control.policy.billing.extras();
        self.bought().map(|unit| unit.price.0 + extras).sum()
    }

    /// Counts the machines against caps and quotas.
    fn recount(&mut self) {
        let vcpus = |unit: &Unit| release::vcpus(&self.fleet, &unit.pool);
        let mut used = vec![0; self.fleet.quotas.len()];
        for unit in self.bought() {
            if let Some(at) = self.fleet.quota_of(&unit.pool) {
                used[at] += vcpus(unit) as u32;
            }
        }
        self.fleet.committed = Committed {
            instances: self.bought().count() as u64,
            vcpus: self.bought().map(vcpus).sum(),
            burn: self.burn(),
        };
        self.fleet
            .quotas
            .iter_mut()
            .zip(used)
            .for_each(|(quota, used)| quota.used = used);
        self.machines = self.machines.max(self.fleet.committed.instances as u32);
    }

    /// One round of the policy. Only what it does for the tasks and for its caps counts.
    fn decide(&mut self) {
        if self.fleet.control.policy.mode != Mode::Act {
            return;
        }
        Arc::make_mut(&mut self.fleet.market).heard = self.now;
        let mut scale = capacity(0, self.now, &self.fleet);
        scale.buy.retain(|buy| buy.reason.ahead.is_none());
        scale
            .release
            .retain(|release| matches!(release.grounds, ReleaseGrounds::Cap(_)));
        let is_released = |unit: &Unit| {
            scale
                .release
                .iter()
                .any(|release| unit.machine.as_ref() == Some(&release.machine))
        };
        self.fleet.units.retain(|unit| !is_released(unit));
        if !scale.buy.is_empty() {
            self.fleet = with(self.now, std::mem::take(&mut self.fleet), &scale.buy);
            self.fleet.last_launch = Some(self.now);
        }
        self.fleet.launchable.clear();
        self.recount();
    }

    /// How much the machines do in the next `us` µs.
    fn done_within(&self, us: u64) -> u128 {
        let until = self.now.0 + us;
        let of = |unit: &Unit| {
            let works = until.saturating_sub(unit.ready.max(self.now).0);
            unit.speeds
                .values()
                .next()
                .map_or(0, |each| u128::from(works) * RATE / u128::from((*each).max(1)))
        };
        self.fleet.units.iter().map(of).sum()
    }

    /// Lets `us` µs pass, or less if the job ends before. Returns true if it has ended.
    fn work(&mut self, mut us: u64) -> bool {
        let mut too_short = 0;
        while us - too_short > 1 && self.done_within(us) >= self.left {
            let middle = too_short.midpoint(us);
            if self.done_within(middle) >= self.left {
                us = middle
            } else {
                too_short = middle
            }
        }
        self.left = self.left.saturating_sub(self.done_within(us));
        self.pay(us);
        let now = self.now;
        for unit in self.fleet.units.iter_mut().filter(|unit| unit.ready <= now) {
            if unit.worker.is_none() {
                self.joined += 1;
                unit.machine = Some(InstanceId(self.joined.to_string()));
                (unit.worker, unit.since) = (Some(WorkerId(self.joined)), Some(unit.ready));
            }
            (unit.held, unit.idle) = (unit.slots.into(), None);
        }
        self.fleet.needs[0].due[0].1 = self.left.div_ceil(RATE) as u64;
        self.left == 0
    }

    /// Lets `us` µs pass, and pays for the machines.
    fn pay(&mut self, us: u64) {
        let (burn, before) = (MicroUsd(self.burn()), self.now.0);
        self.now.0 += us;
        self.cost += cost(burn, us);
        let now = self.now.0;
        let after = |spent: u64, period: u64| {
            if now / period == before / period {
                spent + cost(burn, us)
            } else {
                cost(burn, now % period)
            }
        };
        let fleet = &mut self.fleet;
        fleet.spent = (after(fleet.spent.0, HOUR), after(fleet.spent.1, 24 * HOUR));
        for (env, left) in &mut fleet.left {
            let cap = fleet.day_caps.get(env).copied().unwrap_or(0);
            *left = cap.saturating_sub(after(cap.saturating_sub(*left), 24 * HOUR));
        }
    }

    fn finish(mut self) -> Estimate {
        // Tasks cannot be divided. So the last ones end half a task after the mean, and none ends sooner than a whole one.
        let in_slot =
            |unit: &Unit| Some((unit.ready.0, unit.speeds.values().next()? * u64::from(unit.slots)));
        let ends = self
            .fleet
            .units
            .iter()
            .filter_map(in_slot)
            .map(|(ready, us)| (self.now.0 + us / 2).max(ready + us));
        let done = Time(ends.min().unwrap_or(self.now.0));
        self.pay((done.0 - self.now.0) / 2);
        let least = cost(MicroUsd(self.burn()), BILLED_MIN);
        Estimate {
            cost: MicroUsd(self.cost.max(least)),
            done,
            machines: self.machines,
        }
    }
}
