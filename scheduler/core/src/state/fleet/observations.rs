//! Commands that record observations of machines: a machine runs, will be taken back, has stopped or ended, or never
//! joined.

use serde::{Deserialize, Serialize};

use super::buying::Started;
use super::launches::{LaunchSpec, Outcome};
use super::machines::{EndReason, Spare, Termination};
use super::ready::{StartupTime, apart};
use crate::command::Join;
use crate::event::Fact;
use crate::limits::{CLOUD_AHEAD_MAX, SIGHTINGS_PER_ENTRY_MAX, UNFIT_FOR};
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, InstanceId, LaunchId, Pool, SpecId, Time, WorkerId};
use crate::version::{DOCUMENTS, HEALTH, STARTS};

/// One observation of a machine or a launch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MachineObservation {
    /// A machine that has this cluster's EC2 tag but is not in the state. `launch` is the launch id in the tag; `pool`
    /// is the machine's pool as the cloud reports it.
    Unknown {
        launch: LaunchId,
        pool: Pool,
        started: Started,
    },
    /// A machine has been running since this time.
    Running { machine: InstanceId, since: Time },
    /// A machine has ended or disappeared. `reclaimed`: the cloud took it back.
    Gone {
        machine: InstanceId,
        at: Time,
        reclaimed: bool,
    },
    /// The cloud gave notice that it will take a machine back at this time.
    Noticed { machine: InstanceId, at: Time },
    /// A machine has been stopped since this time, as the cloud says.
    Stopped { machine: InstanceId, at: Time },
    /// A stopped machine did not start: the cloud refused or had no capacity, or the machine is still stopped long
    /// after the call to start it.
    StartLacked { machine: InstanceId },
    /// A launch has expired: its deadline for calls to the cloud has passed, no call is under way, and the cloud lists
    /// no further machines of this launch.
    Nothing { launch: LaunchId },
}

/// The latest time stamp that is accepted from the cloud when the cluster's clock says `at`. It may be later than `at`,
/// because the cluster's clock stands still while there is no leader, and catches up slowly.
pub(crate) fn by_cloud(at: Time) -> Time {
    Time(at.0.saturating_add(CLOUD_AHEAD_MAX))
}

impl State {
    pub(crate) fn machines_observed(
        &mut self,
        context: &mut Context,
        sightings: &[MachineObservation],
    ) -> Result<Reply, CommandError> {
        for sighting in sightings.iter().take(SIGHTINGS_PER_ENTRY_MAX) {
            match sighting {
                MachineObservation::Unknown {
                    launch,
                    pool,
                    started,
                } => self.on_unknown_machine(context, *launch, pool, started),
                MachineObservation::Running { machine, since } => self.on_running(context, machine, *since),
                MachineObservation::Gone {
                    machine,
                    at,
                    reclaimed,
                } => self.on_gone(context, machine, *at, *reclaimed),
                MachineObservation::Noticed { machine, at } => {
                    self.on_interruption_notice(context, machine, *at)
                }
                MachineObservation::Stopped { machine, at } => self.on_stopped(context, machine, *at),
                MachineObservation::StartLacked { machine } => self.start_lacked(context, machine),
                MachineObservation::Nothing { launch } => self.on_empty_launch(context, *launch),
            }
        }
        Ok(Reply::Done)
    }

    fn on_unknown_machine(
        &mut self,
        context: &mut Context,
        launch: LaunchId,
        pool: &Pool,
        started: &Started,
    ) {
        let wanted = self.launches.get(launch).map(|launch| launch.wanted.clone());
        // If the state has no record of the launch, assume that it asked for nothing. The machine then becomes an
        // orphan, which is terminated.
        let wanted = wanted.unwrap_or_else(|| LaunchSpec {
            region: pool.region.clone(),
            market: pool.market,
            choices: Vec::new(),
            count: 0,
            template: 0,
            is_private: false,
        });
        self.register_machine(context, launch, &wanted, started);
    }

    fn on_running(&mut self, context: &mut Context, id: &InstanceId, since: Time) {
        let (at, version) = (context.at, self.version());
        self.pay(id, since.min(by_cloud(at)));
        let Some(machine) = self
            .machines
            .get_mut(id)
            .filter(|one| one.is_live() && one.running.is_none())
        else {
            return;
        };
        // The cloud's list of machines may be outdated. For a machine that was stopped, accept only a start that is
        // later than its last stop.
        match machine.spare {
            Some(Spare::Starting(_, stopped) | Spare::Stopped(stopped)) if since > stopped => {
                // Before cluster version `STARTS`, record when the cluster saw the machine running, instead of the
                // start time that the cloud reports.
                let seen = if version >= STARTS {
                    since.min(by_cloud(at))
                } else {
                    at
                };
                machine.restart(seen, version);
            }
            Some(_) => return,
            None => {}
        }
        // `since` comes from the cloud's clock, which may differ from the cluster's. Clamp it, so that it is neither
        // before the launch nor too far in the future.
        let since = since.max(machine.wanted).min(by_cloud(at));
        machine.running = Some(since);
        // The cluster may notice late that a restarted machine is running. Meanwhile it may have recorded the cost of a
        // stopped machine for some time after the start. Do not charge for that time twice.
        machine.paid_to = match machine.stopped {
            None => since,
            Some(_) => since.max(machine.paid_to),
        };
        context.emit(
            EnvId::default(),
            None,
            Fact::MachineRunning {
                machine: id.clone(),
                since,
            },
        );
    }

    fn on_gone(&mut self, context: &mut Context, id: &InstanceId, ended: Time, reclaimed: bool) {
        let Some(machine) = self.machines.get(id).filter(|one| one.is_live()).cloned() else {
            return;
        };
        let ended = ended
            .max(machine.running.unwrap_or(machine.known))
            .min(by_cloud(context.at));
        self.pay_last(id, ended);
        let how = match (machine.ending, reclaimed) {
            (_, true) => Termination::Reclaimed,
            (Some(_), false) => Termination::Ended,
            (None, false) => Termination::ByItself,
        };
        // If the cloud gave notice, the machine was already counted as taken back then. Do not count it twice.
        if how == Termination::Reclaimed && machine.notice.is_none() {
            self.count_reclaim(context, &machine.pool);
        }
        if let Some(forgotten) = self.machines.end(id, how, ended) {
            self.access.forget_worker(context.index, forgotten);
        }
        self.refund_reclaimed(id);
        let paid = self.machines.get(id).map_or(0, |machine| machine.paid);
        context.emit(
            EnvId::default(),
            None,
            Fact::MachineGone {
                machine: id.clone(),
                how,
                paid,
            },
        );
        // If a machine image shuts down during boot, machines would be bought again and again, just as if their agents
        // never joined. So count both kinds of failure together.
        if how == Termination::ByItself && machine.never_joined() {
            self.count_never_joined(context, machine.launch);
        }
    }

    fn on_interruption_notice(&mut self, context: &mut Context, id: &InstanceId, ends: Time) {
        let Some(machine) = self.machines.get_mut(id).filter(|one| one.is_live()) else {
            return;
        };
        let earlier = machine.notice.is_none_or(|before| ends < before);
        if !earlier {
            return;
        }
        let first = machine.notice.replace(ends).is_none();
        let worker = machine.joined.map(|(worker, _)| worker);
        let pool = machine.pool.clone();
        if first {
            self.count_reclaim(context, &pool);
        }
        context.emit(
            EnvId::default(),
            None,
            Fact::MachineNoticed {
                machine: id.clone(),
                ends,
            },
        );
        if let Some(worker) = worker.filter(|worker| self.workers.live(*worker).is_some()) {
            let _ = self.worker_drain(context, worker);
        }
    }

    fn on_empty_launch(&mut self, context: &mut Context, id: LaunchId) {
        let launch = self.launches.get(id).filter(|launch| launch.settled.is_none());
        let Some((got, of)) = launch.map(|launch| (launch.machines, launch.wanted.count)) else {
            return;
        };
        if self
            .launches
            .get(id)
            .is_some_and(|launch| context.at < launch.not_after)
        {
            return;
        }
        self.launches.settle(id, context.at, Outcome::Expired);
        let fact = Fact::LaunchSettled {
            launch: id,
            got,
            of,
            outcome: Outcome::Expired,
        };
        context.emit(EnvId::default(), None, fact);
    }

    /// Records that a machine's agent has joined. If this is its first join since the machine started, adds the time
    /// that joining took to the record of the machine's pool.
    pub(crate) fn machine_joined(&mut self, context: &mut Context, id: &InstanceId, worker: WorkerId) {
        let at = context.at;
        let Some(machine) = self.machines.get(id).filter(|one| one.is_live()).cloned() else {
            return;
        };
        self.machines.join(id, worker, at);
        let version = self.version();
        if matches!(machine.spare, Some(Spare::Stopped(..) | Spare::Starting(..)))
            && let Some(machine) = self.machines.get_mut(id)
        {
            machine.restart(at, version);
        }
        if machine.joined.is_none() {
            let up = self.workers.get(worker).map_or(0, |one| one.join.up);
            // If somebody outside the cluster restarted the machine, its start time is unknown, so do not record how
            // long it took to join. Before cluster version `DOCUMENTS`, the whole time since the launch is recorded in
            // that case.
            let is_known = !matches!(machine.spare, Some(Spare::Stopped(..)));
            if is_known || self.version() < DOCUMENTS {
                self.record_join_time(&machine, at, up);
            }
            let template = self
                .launches
                .get(machine.launch)
                .map_or(0, |launch| launch.wanted.template);
            let control = self.control.get_mut();
            control.proven = control.proven.max(template);
            control.never_joined = 0;
        }
        let stops = matches!(machine.spare, Some(Spare::Stopping(_)));
        if machine.ending.is_some() || machine.notice.is_some() || stops {
            let _ = self.worker_drain(context, worker);
        }
    }

    /// The spec for whose photos a machine was bought; 0 if it was bought ahead, or its launch is forgotten.
    pub(crate) fn bought_for(&self, machine: &super::machines::Machine) -> SpecId {
        self.launches
            .get(machine.launch)
            .map_or(SpecId::default(), |launch| launch.reason.spec)
    }

    /// The machines of the policy's image that run or ended within [`UNFIT_FOR`], each with the spec that it was bought
    /// for and what its agent offered.
    pub fn recent_joins(&self) -> impl Iterator<Item = (&super::machines::Machine, SpecId, &Join)> {
        let template = self.control.stored().map(|control| control.policy.template);
        let since = Time(self.now().0.saturating_sub(UNFIT_FOR));
        let machines = self.machines.live().chain(self.machines.ended_since(since));
        machines.filter_map(move |(_, machine)| {
            let launch = self.launches.get(machine.launch)?;
            let worker = self.workers.get(machine.joined?.0)?;
            (Some(launch.wanted.template) == template).then_some((machine, launch.reason.spec, &worker.join))
        })
    }

    /// Adds the time until a machine's agent joined to the record of the machine's pool. `up`: how long the machine had
    /// been up when the agent started, in µs; 0: unknown.
    fn record_join_time(&mut self, machine: &super::machines::Machine, at: Time, up: u64) {
        if let Some(since) = machine.restarted {
            let took = at.0.saturating_sub(since.0);
            return self.pools.record_restart(&machine.pool, took, at);
        }
        let latest = at.max(machine.known);
        let runs = machine.running.unwrap_or(at).clamp(machine.known, latest);
        let (boot, agent) = apart(at.0.saturating_sub(runs.0), up);
        let ready = StartupTime {
            call: machine.known.0.saturating_sub(machine.wanted.0),
            pending: runs.0 - machine.known.0,
            boot,
            agent,
        };
        self.pools.record_ready(&machine.pool, ready, at);
    }

    /// Marks machines to be terminated: those of `ids` whose agents have not joined since the machine started.
    pub(crate) fn never_joined(
        &mut self,
        context: &mut Context,
        ids: &[InstanceId],
    ) -> Result<Reply, CommandError> {
        let at = context.at;
        for id in ids {
            let is = |one: &&super::machines::Machine| {
                one.is_live() && one.joined.is_none() && one.ending.is_none()
            };
            let Some(launch) = self.machines.get(id).filter(is).map(|one| one.launch) else {
                continue;
            };
            self.end_machine(context, id, EndReason::NeverJoined, at);
            self.count_never_joined(context, launch);
        }
        Ok(Reply::Done)
    }

    /// Counts a machine whose agent never joined. Only machines with the policy's current template count. Before
    /// version [`HEALTH`], too many in a row trigger a brake.
    pub(crate) fn count_never_joined(&mut self, context: &mut Context, launch: LaunchId) {
        use super::control::Brake;
        let at = context.at;
        let brakes = self.version() < HEALTH;
        let template = self
            .launches
            .get(launch)
            .map_or(0, |launch| launch.wanted.template);
        let control = self.control.get_mut();
        if template != control.policy.template {
            return;
        }
        control.never_joined += 1;
        let machines = control.never_joined;
        if brakes && machines >= control.policy.brakes.never_joined && control.brake.is_none() {
            let brake = Brake::NeverJoined { template, machines };
            control.brake = Some((brake, at));
            context.emit(EnvId::default(), None, Fact::Braked { brake });
        }
    }
}
