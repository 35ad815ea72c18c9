//! Machines come and go: their agents start in time, late or never, and end with their machine.

use rebound_sim::cloud::CloudFault;

use super::*;

/// A late agent is due at most this many µs after the deadline for joining. It starts only if the cloud has not yet
/// terminated its machine.
const LATE: u64 = 5 * SECOND;

/// What goes wrong with a newly launched machine.
enum BootFault {
    /// The machine's agent never starts.
    Mute,
    /// The machine's agent starts after the cluster has given the machine up.
    Late,
    /// The machine fails before its agent starts.
    Dead,
}

impl World {
    /// Schedules the boot of a launched machine, or what goes wrong with it.
    pub(super) fn on_launched(&mut self, machine: InstanceId, runs: u64) {
        let now = self.now;
        let Some(buying) = &mut self.buying else { return };
        let troubled = buying.cloud.is_affected(CloudFault::NeverJoin, now);
        let fates = [BootFault::Mute, BootFault::Mute, BootFault::Late, BootFault::Dead];
        let fate = buying.rng.pick(&fates).filter(|_| troubled);
        let (from, to) = buying.drawn.boot;
        let boots = runs + buying.rng.within(from, to);
        match fate {
            None => self.schedule_at(boots, SimEvent::Buying(Step::Boots(machine))),
            Some(BootFault::Mute) => self.count("machines that never join"),
            Some(BootFault::Late) => {
                let late = runs + buying.drawn.join_within + buying.rng.within(0, LATE);
                self.schedule_at(late, SimEvent::Buying(Step::Boots(machine)));
            }
            Some(BootFault::Dead) => {
                let ends = buying.rng.within(now, boots);
                self.schedule_at(ends, SimEvent::Buying(Step::Dies(machine)));
            }
        }
    }

    /// Starts the machine's agent, if the machine still runs.
    pub(super) fn on_boot(&mut self, machine: InstanceId) {
        let given_up = self.newest_state().is_some_and(|state| {
            let ending = state.machines.get(&machine).and_then(|one| one.ending);
            matches!(ending, Some((EndReason::NeverJoined, _)))
        });
        let Some(buying) = &mut self.buying else { return };
        let Some(instance) = buying.cloud.instances.get(&machine).filter(|one| one.is_on()) else {
            return;
        };
        // A machine that was stopped and restarted before its first boot has two boots scheduled: the second does
        // nothing.
        if buying
            .agents
            .get(&machine)
            .is_some_and(|agent| !self.agents[*agent].gone)
        {
            return;
        }
        let (slots, index) = (instance.vcpus, self.agents.len());
        let rng = buying.rng.branch(&machine.0);
        let node = FIRST_AGENT + index as u64;
        let agent = Agent::new(node, slots, self.faults.load.spool, 1, rng).named(&machine.0);
        buying.agents.insert(machine, index);
        self.agents.push(agent);
        self.count("machines that boot");
        if given_up {
            self.count("machines that boot when they were given up");
        }
        self.start_agent(index);
    }

    /// The machine fails before its agent starts.
    pub(super) fn on_boot_failure(&mut self, machine: &InstanceId) {
        let now = self.now;
        let Some(buying) = &mut self.buying else { return };
        if buying
            .cloud
            .instances
            .get(machine)
            .is_some_and(|one| one.is_live())
        {
            buying.cloud.fail_machine(now, machine);
            self.count("machines dead on arrival");
        }
    }

    /// Schedules the boot of a stopped machine that starts again. Its agent usually starts sooner than after a launch.
    /// With a fault, the agent never starts.
    pub(super) fn on_machine_start(&mut self, machine: &InstanceId) {
        let now = self.now;
        let Some(buying) = &mut self.buying else { return };
        let one = buying.cloud.instances.get(machine);
        let Some(runs) = one
            .filter(|one| one.is_on() && one.runs > now)
            .map(|one| one.runs)
        else {
            return;
        };
        if one.is_some_and(|one| one.ran.is_empty())
            || buying.starting.insert(machine.clone(), runs) == Some(runs)
        {
            return;
        }
        if buying.cloud.is_affected(CloudFault::NeverJoin, now) {
            return self.count("machines that never join");
        }
        let (from, to) = buying.drawn.boot;
        let boot = buying.rng.within(from, from + (to - from) / 3);
        self.schedule_at(runs + boot, SimEvent::Buying(Step::Boots(machine.clone())));
    }

    /// Removes a machine's agent with its spool when the machine has ended or stopped.
    pub(super) fn on_machine_end(&mut self, machine: &InstanceId) {
        let Some(buying) = &self.buying else { return };
        let ended = buying
            .cloud
            .instances
            .get(machine)
            .is_some_and(|one| !one.is_on());
        let Some(agent) = buying.agents.get(machine).copied().filter(|_| ended) else {
            return;
        };
        self.remove_agent(agent);
    }

    /// Ends an agent for good, without a word to the cluster.
    pub(in crate::world) fn remove_agent(&mut self, agent: usize) {
        let host = &mut self.agents[agent];
        host.gone = true;
        host.machine = None;
        host.epoch += 1;
        host.stream = None;
        host.spool.clear();
        self.streams.retain(|_, (of, _)| *of != agent);
    }
}
