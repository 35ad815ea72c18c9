//! The reference model's view of bought machines. The model needs it only to know which workers receive no new tasks.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::command::Command;
use rebound_core::limits::LAUNCHES_PER_PLAN_MAX;
use rebound_core::state::EndReason;
use rebound_core::state::LaunchSpec;
use rebound_core::state::MachineObservation;
use rebound_core::state::Started;
use rebound_core::types::{EntryId, Index, InstanceId, LaunchId, Market, Time, WorkerId};

#[derive(Default)]
struct Machine {
    worker: Option<WorkerId>,
    ending: bool,
    noticed: bool,
    gone: bool,
    on_demand: bool,
    spare: Option<Spare>,
    /// When the machine last stopped.
    stopped: Option<Time>,
}

/// The state of a spare machine, which is stopped or is about to stop. The model does not need to know whether a
/// stopped machine is starting again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Spare {
    Stopping,
    Still(Time),
}

/// All machines and launches of a cluster.
#[derive(Default)]
pub struct Machines {
    machines: BTreeMap<InstanceId, Machine>,
    /// What each launch asked for, and how many machines it has provided.
    launches: BTreeMap<LaunchId, (LaunchSpec, u32)>,
    settled: BTreeSet<LaunchId>,
    frozen: bool,
}

impl Machines {
    /// Applies an entry and returns the workers that receive no new tasks because of it. `lives` and `holds` tell
    /// whether a worker is alive and whether it has tasks.
    pub fn apply(
        &mut self,
        (index, entry): (Index, EntryId),
        command: &Command,
        lives: impl Fn(WorkerId) -> bool,
        holds: impl Fn(WorkerId) -> bool,
    ) -> Vec<WorkerId> {
        match command {
            Command::Scale(plan) => {
                for (place, buy) in plan.buy.iter().enumerate() {
                    let id = LaunchId(index * LAUNCHES_PER_PLAN_MAX + place as u64);
                    self.launches.insert(id, (buy.wanted.clone(), 0));
                }
                let rest = plan.stop.iter();
                let mut none: Vec<WorkerId> = rest
                    .filter_map(|one| self.stop_spare(&one.machine, &lives, &holds))
                    .collect();
                let let_go = plan.release.iter();
                none.extend(let_go.filter_map(|one| self.release(&one.machine, one.why, &lives, &holds)));
                none
            }
            Command::LaunchSettled(settled) => {
                if self.settled.insert(settled.launch) {
                    settled
                        .started
                        .iter()
                        .for_each(|started| self.register(settled.launch, started));
                }
                Vec::new()
            }
            Command::MachinesObserved(all) => {
                all.iter().filter_map(|one| self.observe(one, &lives)).collect()
            }
            Command::NeverJoined(ids) => {
                let waits = |one: &&mut Machine| !one.gone && one.worker.is_none();
                for id in ids {
                    if let Some(one) = self.machines.get_mut(id).filter(waits) {
                        one.ending = true;
                    }
                }
                Vec::new()
            }
            Command::Freeze { why } => {
                self.frozen = why.is_some();
                Vec::new()
            }
            Command::WorkerJoined(join) => {
                let id = InstanceId(join.name.clone());
                let worker = WorkerId(entry);
                let Some(one) = self
                    .machines
                    .get_mut(&id)
                    .filter(|one| !one.gone && lives(worker))
                else {
                    return Vec::new();
                };
                one.worker = Some(worker);
                if let Some(Spare::Still(_)) = one.spare {
                    one.spare = None;
                }
                if one.ending || one.noticed || one.spare.is_some() {
                    vec![worker]
                } else {
                    Vec::new()
                }
            }
            _ => Vec::new(),
        }
    }

    /// Whether the worker is the agent of a bought machine.
    pub fn has_agent(&self, worker: WorkerId) -> bool {
        self.machines.values().any(|one| one.worker == Some(worker))
    }

    fn release(
        &mut self,
        id: &InstanceId,
        why: EndReason,
        lives: impl Fn(WorkerId) -> bool,
        holds: impl Fn(WorkerId) -> bool,
    ) -> Option<WorkerId> {
        let by_choice = matches!(why, EndReason::Idle | EndReason::Overpriced | EndReason::Spare);
        let one = self.machines.get_mut(id).filter(|one| !one.gone && !one.ending)?;
        if by_choice && self.frozen {
            return None;
        }
        let worker = one.worker.filter(|worker| lives(*worker));
        one.ending = !worker.is_some_and(holds);
        worker
    }

    /// Marks an idle on-demand machine as stopping, unless launches are frozen. Returns its worker, which gets no new
    /// tasks.
    fn stop_spare(
        &mut self,
        id: &InstanceId,
        lives: impl Fn(WorkerId) -> bool,
        holds: impl Fn(WorkerId) -> bool,
    ) -> Option<WorkerId> {
        let frozen = self.frozen;
        let may = |one: &&mut Machine| {
            let useful = !one.gone && !one.ending && !one.noticed && one.spare.is_none();
            useful && one.on_demand && !frozen
        };
        let one = self.machines.get_mut(id).filter(may)?;
        let worker = one.worker.filter(|worker| lives(*worker) && !holds(*worker))?;
        one.spare = Some(Spare::Stopping);
        Some(worker)
    }

    fn is_stopped(&mut self, id: &InstanceId, at: Time) {
        let may = |one: &&mut Machine| {
            let runs = matches!(one.spare, None | Some(Spare::Stopping));
            !one.gone && one.on_demand && runs && one.stopped.is_none_or(|before| at > before)
        };
        if let Some(one) = self.machines.get_mut(id).filter(may) {
            (one.spare, one.stopped, one.worker) = (Some(Spare::Still(at)), Some(at), None);
        }
    }

    fn register(&mut self, launch: LaunchId, started: &Started) {
        if self.machines.contains_key(&started.id) {
            return;
        }
        let launch = self.launches.get_mut(&launch);
        let fits = |(wanted, given): &mut (LaunchSpec, u32)| {
            let fits =
                wanted.choice(&started.zone_id, &started.instance_type).is_some() && *given < wanted.count;
            *given += u32::from(fits);
            fits
        };
        let on_demand = launch
            .as_ref()
            .is_some_and(|(wanted, _)| wanted.market == Market::OnDemand);
        let ending = !launch.is_some_and(fits);
        self.machines.insert(
            started.id.clone(),
            Machine {
                ending,
                on_demand,
                ..Machine::default()
            },
        );
    }

    fn observe(
        &mut self,
        observation: &MachineObservation,
        lives: impl Fn(WorkerId) -> bool,
    ) -> Option<WorkerId> {
        match observation {
            MachineObservation::Unknown { launch, started, .. } => self.register(*launch, started),
            MachineObservation::Gone { machine, .. } => self.machines.get_mut(machine)?.gone = true,
            MachineObservation::Noticed { machine, .. } => {
                let one = self.machines.get_mut(machine).filter(|one| !one.gone)?;
                one.noticed = true;
                return one.worker.filter(|worker| lives(*worker));
            }
            MachineObservation::Running { machine, since } => {
                let one = self.machines.get_mut(machine).filter(|one| !one.gone)?;
                if matches!(one.spare, Some(Spare::Still(at)) if *since > at) {
                    one.spare = None;
                }
            }
            MachineObservation::Stopped { machine, at } => self.is_stopped(machine, *at),
            MachineObservation::StartLacked { .. } | MachineObservation::Nothing { .. } => {}
        }
        None
    }
}
