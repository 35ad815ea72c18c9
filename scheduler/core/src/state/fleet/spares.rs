//! Spares: machines that are kept stopped for a burst. An idle machine is stopped, and started again when photos need
//! it. Both decisions are committed before any call to the cloud, and the caps are checked before a start.

use super::machines::{EndReason, Machine, Spare};
use super::observations::by_cloud;
use crate::command::{Start, StopSpare};
use crate::event::Fact;
use crate::state::fleet::launches::ClosureReason;
use crate::state::work::workers::SessionState;
use crate::state::{Context, State};
use crate::types::{EnvId, InstanceId, Market, Time};
use crate::version::STARTS;

impl State {
    /// Whether a stopped machine may be started now. The error says what forbids it.
    pub(crate) fn may_start(&self, start: &Start, at: Time) -> Result<(), &'static str> {
        self.check_not_halted()?;
        let machine = self.machines.get(&start.machine).filter(|one| one.is_stopped());
        let Some(machine) = machine else {
            return Err("the machine is not stopped");
        };
        let env = start.reason.env;
        let burn = machine.bound.0.saturating_add(self.terms().extras());
        self.has_room(1, u64::from(machine.vcpus), burn, env, at)?;
        if self.allows(env, &machine.pool.region) {
            Ok(())
        } else {
            Err("its environment's photos may not go there")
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
        machine.env = start.reason.env;
        machine.restarted = Some(at);
        let (machine, because) = (id.clone(), start.reason.clone());
        context.emit(EnvId::default(), None, Fact::SpareStarting { machine, because });
    }

    /// Drains an idle on-demand machine and marks it to be stopped. Returns false if the machine is no longer a
    /// working, idle on-demand machine, or if a freeze is in force.
    pub(crate) fn stop_spare(&mut self, context: &mut Context, spare: &StopSpare) -> bool {
        let at = context.at;
        let machine = self.machines.get(&spare.machine);
        let Some(machine) = machine.filter(|one| one.is_useful() && one.spare.is_none()) else {
            return false;
        };
        let worker = machine.joined.map(|(worker, _)| worker);
        let live = worker.filter(|worker| self.workers.live(*worker).is_some());
        let on_demand = machine.pool.market == Market::OnDemand;
        // A person's freeze forbids stopping machines too. A brake stops only launches and starts.
        let frozen = self
            .control
            .stored()
            .is_some_and(|control| control.frozen.is_some());
        let Some(worker) = live.filter(|_| on_demand && !frozen) else {
            return false;
        };
        if self.runs.held_by(worker) > 0 {
            return false;
        }
        if self.workers.get(worker).map(|one| one.state) == Some(SessionState::Active) {
            let _ = self.worker_drain(context, worker);
        }
        if let Some(machine) = self.machines.get_mut(&spare.machine) {
            machine.spare = Some(Spare::Stopping(at));
        }
        let (machine, idle) = (spare.machine.clone(), spare.idle);
        context.emit(EnvId::default(), None, Fact::SpareStopping { machine, idle });
        true
    }

    /// Records that an on-demand machine has stopped, whether the cluster or somebody else stopped it. Ignores a stop
    /// that is not newer than the last recorded one: the cloud's list of machines may be outdated.
    pub(crate) fn on_stopped(&mut self, context: &mut Context, id: &InstanceId, at: Time) {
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
        context.emit(EnvId::default(), None, Fact::MachineStopped { machine });
        if let Some(launch) = died {
            self.end_machine(context, id, EndReason::NeverJoined, context.at);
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
        self.close_pool(context, &pool, ClosureReason::Capacity);
    }
}
