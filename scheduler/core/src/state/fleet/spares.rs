//! Spares: machines that are kept stopped for a burst. An idle machine is stopped, and started again when photos need
//! it. Both decisions are committed before any call to the cloud, and the caps are checked before a start.

use super::machines::{EndWhy, Machine, Spare};
use super::sightings::by_cloud;
use crate::command::{Rest, Start};
use crate::event::Fact;
use crate::state::fleet::launches::Lack;
use crate::state::work::workers::Standing;
use crate::state::{Context, State};
use crate::types::{EnvId, InstanceId, Market, Time};
use crate::version::STARTS;

impl State {
    /// Whether a stopped machine may be started now. The error says what forbids it.
    pub(crate) fn may_start(&self, start: &Start, at: Time) -> Result<(), &'static str> {
        self.stands_still()?;
        let machine = self.machines.get(&start.machine).filter(|one| one.is_stopped());
        let Some(machine) = machine else {
            return Err("the machine is not stopped");
        };
        let env = start.because.env;
        let burn = machine.bound.0.saturating_add(self.terms().beside());
        self.has_room(1, u64::from(machine.vcpus), burn, env, at)?;
        match self.allows(env, &machine.pool.region) {
            true => Ok(()),
            false => Err("its environment's photos may not go there"),
        }
    }

    pub(crate) fn start_spare(&mut self, context: &mut Context, start: &Start) {
        let (at, id) = (context.at, &start.machine);
        self.pay(id, at);
        let Some(machine) = self.machines.get_mut(id) else {
            return;
        };
        let Some(Spare::Stopped(stopped)) = machine.spare else {
            return;
        };
        machine.spare = Some(Spare::Starting(at, stopped));
        machine.env = start.because.env;
        machine.restarted = Some(at);
        let (machine, because) = (id.clone(), start.because.clone());
        context.tell(EnvId::default(), None, Fact::SpareStarting { machine, because });
    }

    /// Drains an idle on-demand machine and marks it to be stopped. Returns false if the machine is no longer a
    /// working, idle on-demand machine, or if a freeze is in force.
    pub(crate) fn rest(&mut self, context: &mut Context, rest: &Rest) -> bool {
        let at = context.at;
        let machine = self.machines.get(&rest.machine);
        let Some(machine) = machine.filter(|one| one.is_useful() && one.spare.is_none()) else {
            return false;
        };
        let worker = machine.joined.map(|(worker, _)| worker);
        let live = worker.filter(|worker| self.workers.live(*worker).is_some());
        let on_demand = machine.pool.market == Market::OnDemand;
        // A person's freeze forbids stopping machines too. A brake stops only launches and starts.
        let frozen = self
            .control
            .known()
            .is_some_and(|control| control.frozen.is_some());
        let Some(worker) = live.filter(|_| on_demand && !frozen) else {
            return false;
        };
        if self.runs.held_by(worker) > 0 {
            return false;
        }
        if self.workers.get(worker).map(|one| one.standing) == Some(Standing::Active) {
            let _ = self.worker_drain(context, worker);
        }
        if let Some(machine) = self.machines.get_mut(&rest.machine) {
            machine.spare = Some(Spare::Stopping(at));
        }
        let (machine, idle) = (rest.machine.clone(), rest.idle);
        context.tell(EnvId::default(), None, Fact::SpareStopping { machine, idle });
        true
    }

    /// Records that an on-demand machine has stopped, whether the cluster or somebody else stopped it. Ignores a stop
    /// that is not newer than the last recorded one: the cloud's list of machines may be outdated.
    pub(crate) fn stopped(&mut self, context: &mut Context, id: &InstanceId, at: Time) {
        let is = |one: &&Machine| {
            let may = matches!(one.spare, None | Some(Spare::Stopping(_)));
            let is_new = one.stopped.is_none_or(|before| at > before);
            one.is_live() && may && is_new && one.pool.market == Market::OnDemand
        };
        let Some(machine) = self.machines.get(id).filter(is) else {
            return;
        };
        let ended = at.max(machine.running.unwrap_or(at)).min(by_cloud(context.at));
        // If the machine stopped by itself before its agent ever joined, its image probably failed during boot. The
        // machine is terminated below, and counts as one whose agent never joined.
        let died = (machine.spare.is_none() && machine.ending.is_none() && machine.never_joined())
            .then_some(machine.launch);
        self.pay_last(id, ended);
        self.machines.unjoin(id);
        let Some(machine) = self.machines.get_mut(id) else {
            return;
        };
        machine.running = None;
        machine.stopped = Some(at);
        machine.spare = Some(Spare::Stopped(at));
        machine.paid_to = machine.paid_to.max(ended);
        // A stopped machine belongs to no environment until it is started for one.
        machine.env = EnvId::default();
        let machine = id.clone();
        context.tell(EnvId::default(), None, Fact::MachineStopped { machine });
        if let Some(launch) = died {
            self.end_machine(context, id, EndWhy::NeverJoined, context.at);
            self.count_never_joined(context, launch);
        }
    }

    /// Records that the cloud did not start a stopped machine. The machine stays stopped, and its pool is closed for a
    /// while.
    pub(crate) fn start_lacked(&mut self, context: &mut Context, id: &InstanceId) {
        let machine = self.machines.get(id).filter(|one| one.is_live());
        let Some(Spare::Starting(_, stopped)) = machine.and_then(|one| one.spare) else {
            return;
        };
        // Before cluster version `STARTS`, the stopped machine stays charged to the environment for which it was to be
        // started.
        let leaves_env = self.version() >= STARTS;
        if leaves_env {
            self.pay(id, context.at);
        }
        let machine = self.machines.get_mut(id).expect("just found");
        machine.spare = Some(Spare::Stopped(stopped));
        if leaves_env {
            machine.env = EnvId::default();
        }
        let pool = machine.pool.clone();
        self.note_lack(context, &pool, Lack::Capacity);
    }
}
