//! Machines of a simulated market: launch, boot, notice, interruption, end.

use std::ops::Bound;

use rebound_core::cloud::CloudCall;
use rebound_core::policy::HOUR;
use rebound_core::replica::Input;
use rebound_core::types::*;

use super::{SimEvent, Simulation};
use crate::play::credits::Credits;
use crate::play::market::NOTICE;
use crate::play::slots;
use crate::play::worker::SimWorker;

/// A fleet is large if more machines work.
const LARGE: usize = 500;

impl Simulation<'_> {
    pub(super) fn on_call(&mut self, id: CallId, call: &CloudCall) {
        let last = self.cloud.instances.keys().next_back().cloned();
        let outcome = match &mut self.transport {
            Some(carry) => carry(&mut self.cloud, self.now, call),
            None => self.cloud.call(self.now, call, Time),
        };
        if matches!(call, CloudCall::Launch { .. }) {
            self.outcome.launch_calls += 1;
            let first = self.first_submit;
            if let Some(first) = first {
                self.outcome.first_call_us.get_or_insert(self.now - first);
            }
        }
        // Ids increase, so ids after the last known one belong to machines that this call launched.
        let after = last.map_or(Bound::Unbounded, Bound::Excluded);
        let new = self.cloud.instances.range((after, Bound::Unbounded));
        let new: Vec<(InstanceId, Pool, u64)> = new
            .map(|(id, one)| (id.clone(), one.pool.clone(), one.runs))
            .collect();
        for (machine, pool, runs) in new {
            self.is_new(machine, &pool, runs);
        }
        if let CloudCall::Terminate { machines, .. } = call {
            machines.iter().for_each(|machine| self.on_ended(machine));
        }
        if let CloudCall::Stop { machines, .. } = call {
            machines.iter().for_each(|machine| self.on_stopped(machine));
        }
        if let CloudCall::Start { machine, .. } = call {
            self.on_started(machine);
        }
        if matches!(call, CloudCall::Launch { .. } | CloudCall::Start { .. }) {
            self.update_peaks();
        }
        let way = self.cloud.latency();
        self.at(self.now + way, SimEvent::Answered(id, Box::new(outcome)));
    }

    fn update_peaks(&mut self) {
        let on = || self.cloud.on().map(|(_, one)| u64::from(one.vcpus));
        let (machines, vcpus) = (on().count() as u64, on().sum());
        if machines > self.outcome.machines_most {
            self.outcome.machines_most = machines;
            self.outcome.machines_most_after_us = self.now - self.first_submit.unwrap_or(self.now);
        }
        self.outcome.vcpus_most = self.outcome.vcpus_most.max(vcpus);
    }

    fn is_new(&mut self, machine: InstanceId, pool: &Pool, runs: u64) {
        let never = self.rng.chance(self.scenario.never_join);
        let (from, to) = self.scenario.timing(&pool.instance_type).boot;
        let boots = runs + self.rng.within(from, to);
        // Each moment with an event takes time in proportion to the fleet. So the boots of a large one share their moments.
        let (step, is_large) = (self.scenario.step, self.of_machine.len() > LARGE);
        let boots = if is_large {
            (boots + step / 2) / step * step
        } else {
            boots
        };
        let dies = self
            .rng
            .branch(&format!("boot of {}", machine.0))
            .chance(self.scenario.die_at_boot);
        if dies {
            self.at(boots, SimEvent::Dies(machine.clone()));
        } else if !never {
            self.at(boots, SimEvent::Boots(machine.clone()));
        }
        if let Some(at) = self.maybe_reclaim(&machine, pool, runs) {
            self.schedule_reclaim(machine.clone(), at);
        }
        let spot = Pool {
            market: Market::Spot,
            ..pool.clone()
        };
        let bound = self.scenario.market.on_demand.get(&spot).copied();
        let bound = bound.unwrap_or(MicroUsd(u64::MAX));
        if let Some(at) = self.scenario.market.outbid(pool, bound, Time(runs)) {
            self.schedule_reclaim(machine, at.0.max(runs));
        }
    }

    /// Draws the time at which a spot machine receives a random interruption notice, independent of the market.
    fn maybe_reclaim(&self, machine: &InstanceId, pool: &Pool, runs: u64) -> Option<u64> {
        let taken = self.scenario.taken;
        if taken == 0 || pool.market != Market::Spot {
            return None;
        }
        let mut rng = self.rng.branch(&format!("end of {}", machine.0));
        let share = rng.within(1, 1_000_000) as f64 / 1e6;
        // Exponential distribution: an interruption is equally likely in every hour.
        let hours = -share.ln() * 1e6 / taken as f64;
        Some(runs.saturating_add((hours * HOUR as f64) as u64))
    }

    /// Ends the worker of a machine that has stopped; its running photos are lost. If the call to stop is repeated, the
    /// worker is already gone.
    fn on_stopped(&mut self, machine: &InstanceId) {
        let stands = self
            .cloud
            .instances
            .get(machine)
            .is_some_and(|one| one.stopped.is_some());
        let Some(worker) = stands.then(|| self.of_machine.remove(machine)).flatten() else {
            return;
        };
        self.outcome.stops += 1;
        self.remove_worker(worker);
    }

    /// A stopped machine starts again. Its disk is already prepared, so it boots in a third of the time that a new
    /// machine takes.
    fn on_started(&mut self, machine: &InstanceId) {
        let now = self.now;
        let one = self.cloud.instances.get(machine);
        let Some((runs, (from, to))) = one
            .filter(|one| one.is_on() && one.runs > now)
            .map(|one| (one.runs, self.scenario.timing(&one.pool.instance_type).boot))
        else {
            return;
        };
        if self.starting.insert(machine.clone(), runs) == Some(runs) {
            return;
        }
        self.outcome.starts += 1;
        let boots = runs + self.rng.within(from / 3, to / 3);
        self.at(boots, SimEvent::Boots(machine.clone()));
    }

    /// The machine's image shuts the machine down before the agent starts.
    pub(super) fn on_boot_failure(&mut self, machine: &InstanceId) {
        self.cloud.fail_machine(self.now, machine);
        self.on_ended(machine);
    }

    pub(super) fn schedule_reclaim(&mut self, machine: InstanceId, told: u64) {
        let at = told + NOTICE;
        self.at(told, SimEvent::Noticed(machine.clone(), at));
        self.at(at, SimEvent::Taken(machine));
    }

    pub(super) fn on_boot(&mut self, machine: InstanceId) {
        let live = self.cloud.instances.get(&machine).filter(|one| one.is_on());
        let live = live.filter(|_| !self.of_machine.contains_key(&machine));
        let Some(instance) = live.filter(|one| !self.is_dark(&one.pool)) else {
            return;
        };
        let kind = &instance.pool.instance_type;
        let Some((spec, slots)) = slots(&self.catalogue, kind) else {
            return;
        };
        let (at, credits) = (self.workers.len(), Credits::of(&spec, instance.runs));
        self.workers.push(SimWorker::new(
            machine.clone(),
            slots,
            kind,
            self.scenario,
            &self.catalogue,
        ));
        self.workers[at].credits = credits;
        self.of_machine.insert(machine, at);
        self.join_worker(at);
    }

    pub(super) fn on_notice(&mut self, machine: &InstanceId, at: u64) {
        let live = self.cloud.instances.get(machine).is_some_and(|one| one.is_live());
        if live {
            self.interrupted.insert(machine.clone());
            self.begin_notice(machine, at);
        }
        let Some(sim_worker) = self.of_machine.get(machine).copied().filter(|_| live) else {
            return;
        };
        let message = self.workers[sim_worker].on_interruption_notice(at, self.now);
        if let Some(worker) = self.workers[sim_worker].session {
            self.inputs.push(Input::Worker { worker, message });
        }
        self.run_worker(sim_worker);
    }

    pub(super) fn on_reclaim(&mut self, machine: &InstanceId) {
        if self.cloud.instances.get(machine).is_some_and(|one| one.is_live()) {
            self.interrupted.insert(machine.clone());
            self.cloud.reclaim(self.now, machine);
            self.on_ended(machine);
        }
    }

    /// Ends the worker of a machine that has ended; its running photos are lost. Unless the cloud took the machine
    /// back, the worker reports that it leaves.
    fn on_ended(&mut self, machine: &InstanceId) {
        let Some((_, taken)) = self.cloud.instances.get(machine).and_then(|one| one.ended) else {
            return;
        };
        self.end_notice(machine);
        if taken {
            self.silence(machine);
        } else if let Some(sim_worker) = self.of_machine.remove(machine) {
            self.remove_worker(sim_worker);
        }
    }

    /// Ends a machine's worker without a word to the cluster.
    pub(super) fn silence(&mut self, machine: &InstanceId) {
        if let Some(sim_worker) = self.of_machine.remove(machine) {
            self.workers[sim_worker].kill(self.now);
            if let Some(worker) = self.workers[sim_worker].session {
                self.of_worker.remove(&worker);
            }
        }
    }

    /// Ends a worker and reports to the cluster that it leaves.
    fn remove_worker(&mut self, sim_worker: usize) {
        self.workers[sim_worker].kill(self.now);
        if let Some(worker) = self.workers[sim_worker].session {
            self.of_worker.remove(&worker);
            let message = rebound_core::replica::WorkerMessage::Leaving {
                empty: true,
                drained: false,
            };
            self.inputs.push(Input::Worker { worker, message });
        }
    }

    /// Sets the capacity of a pool. If the pool then has too many machines, randomly chosen ones receive an
    /// interruption notice.
    pub(super) fn set_capacity(&mut self, pool: Pool, room: u32) {
        self.cloud.capacities.insert(pool.clone(), room);
        let live = self.cloud.live().filter(|(_, one)| one.pool == pool);
        let mut there: Vec<InstanceId> = live.map(|(id, _)| id.clone()).collect();
        while there.len() > room as usize {
            let at = self.rng.within(0, there.len() as u64 - 1) as usize;
            let machine = there.swap_remove(at);
            self.schedule_reclaim(machine, self.now);
        }
    }
}
