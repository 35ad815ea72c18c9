//! Commands that buy machines. [`State::scale`] adopts a plan for machines: it accepts or drops each part of the plan
//! separately. Other commands record the outcomes of launches. The caps are enforced here, before any call to the
//! cloud.

use super::control::Brake;
use super::launches::{ClosureReason, Launch, LaunchSpec, Outcome};
use super::machines::{EndReason, Machine};
use crate::command::{AheadReason, Buy, PriceFlip, Release, ReleaseGrounds, Scale, Sizing};
use crate::event::Fact;
use crate::limits::{
    CHOICES_PER_LAUNCH_MAX, DRAINS_PER_PLAN_MAX, LAUNCH_VALID, LAUNCHES_PER_PLAN_MAX, MACHINES_MAX,
    MACHINES_PER_LAUNCH_MAX,
};
use crate::policy::bill::{HOUR, cost};
use crate::policy::{Mode, WHOLE};
use crate::reply::{CommandError, Reply};
use crate::state::work::workers::SessionState;
use crate::state::{Context, State};
use crate::types::{EnvId, InstanceId, LaunchId, Market, MicroUsd, Pool, Time};

/// What counts towards the policy's caps: the machines that exist and are not stopped, and those that pending launches
/// may still deliver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Committed {
    /// Number of these machines.
    pub instances: u64,
    /// The vCPUs of these machines. A launch counts with the most vCPUs that its machines can have.
    pub vcpus: u64,
    /// The cost of these machines, their volumes and addresses, in millionths of USD an hour. A machine counts with the
    /// upper bound of its price, a launch with the most that its machines can cost.
    pub burn: u64,
}

/// A machine that the cloud started for a launch.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Started {
    /// The machine's id in the cloud.
    pub id: InstanceId,
    /// The **id** of the machine's zone, such as `euw1-az2`.
    pub zone_id: String,
    /// The machine's instance type, such as `c7g.xlarge`.
    pub instance_type: String,
}

/// The result of calling the cloud for a launch.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Settled {
    /// The launch that the call was for.
    pub launch: LaunchId,
    /// The outcome of the launch.
    pub outcome: Outcome,
    /// Machines that the cloud's answer named.
    pub started: Vec<Started>,
    /// Kinds of machines that the cloud could not give: zone id, type, why.
    pub lacked: Vec<(String, String, ClosureReason)>,
}

impl State {
    /// The machines, vCPUs and hourly cost that count towards the caps now.
    pub fn committed(&self) -> Committed {
        let (mut sum, terms) = (Committed::default(), self.terms());
        for (_, machine) in self.machines.live().filter(|(_, one)| !one.is_stopped()) {
            sum.instances += 1;
            sum.vcpus += u64::from(machine.vcpus);
            sum.burn = sum
                .burn
                .saturating_add(machine.bound.0.saturating_add(terms.extras()));
        }
        for (_, launch) in self.launches.live() {
            let coming = LaunchSpec {
                count: launch.machines_expected(),
                ..launch.wanted.clone()
            };
            let (burn, vcpus) = coming.worst_case(&terms);
            sum.instances += u64::from(coming.count);
            sum.vcpus += vcpus;
            sum.burn = sum.burn.saturating_add(burn);
        }
        sum
    }

    /// The environment for which a machine is bought. A replacement belongs to the environment of the machine that it
    /// replaces.
    fn buyer(&self, because: &Sizing) -> EnvId {
        let before = match &because.ahead {
            Some(AheadReason::Cheaper { machine, .. } | AheadReason::Smaller { machine, .. }) => {
                self.machines.get(machine)
            }
            _ => None,
        };
        before.map_or(because.env, |machine| machine.env)
    }

    pub(crate) fn scale(&mut self, context: &mut Context, plan: &Scale) -> Result<Reply, CommandError> {
        let (mut taken, mut dropped) = (0, 0);
        if !plan.buy.is_empty() {
            self.brake_on_photo_cost(context);
        }
        for (place, buy) in plan.buy.iter().take(LAUNCHES_PER_PLAN_MAX as usize).enumerate() {
            let id = LaunchId(context.index * LAUNCHES_PER_PLAN_MAX + place as u64);
            match self.may_launch(buy, context.at) {
                Ok(()) => {
                    self.launch(context, id, buy);
                    taken += 1;
                }
                Err(why) => {
                    dropped += 1;
                    context.emit(
                        EnvId::default(),
                        None,
                        Fact::LaunchDropped {
                            count: buy.wanted.count,
                            why,
                        },
                    );
                }
            }
        }
        for start in plan.start.iter().take(DRAINS_PER_PLAN_MAX) {
            match self.may_start(start, context.at) {
                Ok(()) => {
                    self.start_spare(context, start);
                    taken += 1;
                }
                Err(why) => {
                    dropped += 1;
                    context.emit(EnvId::default(), None, Fact::LaunchDropped { count: 1, why });
                }
            }
        }
        for rest in plan.stop.iter().take(DRAINS_PER_PLAN_MAX) {
            if self.stop_spare(context, rest) {
                taken += 1;
            } else {
                dropped += 1;
            }
        }
        for let_go in plan.release.iter().take(DRAINS_PER_PLAN_MAX) {
            if self.release_machine(context, let_go) {
                taken += 1;
            } else {
                dropped += 1;
            }
        }
        for flip in &plan.overpriced {
            self.set_overpriced(context, flip);
            taken += 1;
        }
        if let Some(short) = plan.shortage {
            let since = self.control.get().shortage.map_or(context.at, |(_, since)| since);
            self.control.get_mut().shortage = short.map(|short| (short, since));
            context.emit(EnvId::default(), None, Fact::Short { short });
            taken += 1;
        }
        Ok(Reply::PlanApplied { runs: taken, dropped })
    }

    /// Whether the caps allow `count` more machines for an environment. `vcpus` and `burn` (cost an hour) are the sums
    /// over these machines. The error names the cap that they would exceed.
    pub(crate) fn has_room(
        &self,
        count: u64,
        vcpus: u64,
        burn: u64,
        env: EnvId,
        at: Time,
    ) -> Result<(), &'static str> {
        let policy = self.control.get().policy;
        let (have, caps) = (self.committed(), &policy.caps);
        if have.instances + count > u64::from(caps.instances).min(MACHINES_MAX as u64) {
            return Err("the cap on instances");
        }
        if have.vcpus + vcpus > u64::from(caps.vcpus) {
            return Err("the cap on vCPUs");
        }
        let (hour, day) = self.spent(at);
        let ahead = cost(MicroUsd(have.burn.saturating_add(burn)), caps.committed);
        if hour.saturating_add(ahead) > caps.hour {
            return Err("the cap on an hour's spending");
        }
        if day.saturating_add(ahead) > caps.day {
            return Err("the cap on a day's spending");
        }
        let own = self.budget_left(env, at);
        if own.is_some_and(|own| cost(MicroUsd(burn), caps.committed) > own) {
            Err("the cap on a day's spending for its environment")
        } else {
            Ok(())
        }
    }

    /// Whether machines may be started at all now. The error says what forbids it.
    pub(crate) fn check_not_halted(&self) -> Result<(), &'static str> {
        let control = self.control.get();
        if control.policy.mode != Mode::Act {
            Err("the policy does not act")
        } else if control.frozen.is_some() {
            Err("launches are frozen")
        } else if control.brake.is_some() {
            Err("a brake is on")
        } else {
            Ok(())
        }
    }

    /// Whether a launch is allowed now. The error says what forbids it.
    fn may_launch(&self, buy: &Buy, at: Time) -> Result<(), &'static str> {
        self.check_not_halted()?;
        let wanted = &buy.wanted;
        let control = self.control.get();
        let policy = &control.policy;
        if wanted.choices.is_empty() || wanted.count == 0 {
            return Err("it asks for nothing");
        } else if wanted.choices.len() > CHOICES_PER_LAUNCH_MAX || wanted.count > MACHINES_PER_LAUNCH_MAX {
            return Err("it asks for too much");
        } else if wanted.template != policy.template {
            return Err("its machine image is not the policy's");
        } else if wanted
            .choices
            .iter()
            .any(|one| one.bound.0 == 0 || one.price > one.bound)
        {
            return Err("its price is not known");
        }
        let (burn, vcpus) = wanted.worst_case(&policy.billing);
        // An environment's daily spending cap applies only to machines bought for its photos and visits. For other
        // purchases, `because.env` names no environment. That includes machines bought to replace more expensive ones.
        self.has_room(u64::from(wanted.count), vcpus, burn, buy.reason.env, at)?;
        if !self.allows(buy.reason.env, &wanted.region) {
            return Err("its environment's photos may not go there");
        }
        Ok(())
    }

    fn launch(&mut self, context: &mut Context, id: LaunchId, buy: &Buy) {
        let at = context.at;
        let launch = Launch {
            wanted: buy.wanted.clone(),
            at,
            not_after: Time(at.0.saturating_add(LAUNCH_VALID)),
            settled: None,
            machines: 0,
            reason: buy.reason.clone(),
        };
        self.launches.insert(id, launch);
        let control = self.control.get_mut();
        if at.0.saturating_sub(control.launches.0.0) >= HOUR {
            control.launches = (at, 0);
        }
        control.launches.1 += 1;
        let count = control.launches.1;
        if count >= control.policy.brakes.launches && control.brake.is_none() {
            self.brake(context, Brake::Launches { count });
        }
        let fact = Fact::Launched {
            launch: id,
            pools: buy
                .wanted
                .choices
                .iter()
                .map(|one| buy.wanted.pool(one))
                .collect(),
            count: buy.wanted.count,
            because: buy.reason.clone(),
        };
        context.emit(EnvId::default(), None, fact);
    }

    /// Releases a machine: drains it, and marks it to be terminated if it holds no photos, or only stragglers. Returns false if the machine
    /// is ending already or has ended, or if a freeze forbids its release.
    pub(crate) fn release_machine(&mut self, context: &mut Context, release: &Release) -> bool {
        let at = context.at;
        let Some(machine) = self.machines.get(&release.machine).filter(|one| one.is_live()) else {
            return false;
        };
        let by_choice = matches!(
            release.why,
            EndReason::Idle | EndReason::Overpriced | EndReason::Spare
        );
        if machine.ending.is_some() || (by_choice && self.control.get().frozen.is_some()) {
            return false;
        }
        let worker = machine.joined.map(|(worker, _)| worker);
        let fact = Fact::MachineLetGo {
            machine: release.machine.clone(),
            why: release.why,
            grounds: release.grounds,
        };
        context.emit(EnvId::default(), None, fact);
        let live = worker.filter(|worker| self.workers.live(*worker).is_some());
        if let Some(worker) = live {
            let standing = self.workers.get(worker).map(|one| one.state);
            if standing == Some(SessionState::Active) {
                let _ = self.worker_drain(context, worker);
            }
            let moves = matches!(release.grounds, ReleaseGrounds::Stragglers { .. });
            if self.runs.held_by(worker) > 0 && !moves {
                return true;
            }
        }
        self.end_machine(context, &release.machine, release.why, at);
        true
    }

    /// Marks a machine to be terminated; `why` is the reason.
    pub(crate) fn end_machine(&mut self, context: &mut Context, id: &InstanceId, why: EndReason, at: Time) {
        if let Some(machine) = self.machines.get_mut(id) {
            machine.ending = Some((why, at));
            context.emit(
                EnvId::default(),
                None,
                Fact::MachineEnding {
                    machine: id.clone(),
                    why,
                },
            );
        }
    }

    fn set_overpriced(&mut self, context: &mut Context, flip: &PriceFlip) {
        let (at, pool, dear) = (context.at, &flip.pool, flip.overpriced);
        let record = self.pools.of(pool, at);
        if record.overpriced.is_some() != dear {
            record.overpriced = dear.then_some(at);
            record.flipped = Some(at);
            context.emit(EnvId::default(), None, Fact::PoolDear { flip: flip.clone() });
        }
    }

    pub(crate) fn launch_settled(
        &mut self,
        context: &mut Context,
        settled: &Settled,
    ) -> Result<Reply, CommandError> {
        let at = context.at;
        let id = settled.launch;
        let launch = self.launches.get(id);
        let Some(launch) = launch.filter(|launch| launch.settled.is_none()).cloned() else {
            // The launch's outcome is already recorded, or the launch's record was deleted: there is nothing to do.
            return Ok(Reply::Done);
        };
        for started in &settled.started {
            self.register_machine(context, id, &launch.wanted, started);
        }
        for (zone_id, instance_type, lack) in &settled.lacked {
            if let Some(choice) = launch.wanted.choice(zone_id, instance_type) {
                let pool = launch.wanted.pool(choice);
                self.close_pool(context, &pool, *lack);
            }
        }
        self.launches.settle(id, at, settled.outcome.clone());
        let got = self.launches.get(id).map_or(0, |launch| launch.machines);
        let fact = Fact::LaunchSettled {
            launch: id,
            got,
            of: launch.wanted.count,
            outcome: settled.outcome.clone(),
        };
        context.emit(EnvId::default(), None, fact);
        Ok(Reply::Done)
    }

    /// True if the caps on machines and vCPUs allow one more machine.
    fn fits_counts(&self, vcpus: u32) -> bool {
        let (have, caps) = (self.committed(), self.control.get().policy.caps);
        have.instances < u64::from(caps.instances) && have.vcpus + u64::from(vcpus) <= u64::from(caps.vcpus)
    }

    /// Records a machine of a launch when the cluster first hears of it. The machine is an orphan, and is terminated,
    /// if the launch is unknown, did not ask for this kind of machine, or already has all its machines. It is also an
    /// orphan if the launch's outcome is already recorded and the caps have no room for the machine.
    pub(crate) fn register_machine(
        &mut self,
        context: &mut Context,
        id: LaunchId,
        wanted: &LaunchSpec,
        started: &Started,
    ) {
        let at = context.at;
        if !started.id.is_valid() || self.machines.get(&started.id).is_some() {
            return;
        }
        let choice = wanted.choice(&started.zone_id, &started.instance_type);
        let launch = self.launches.get(id);
        let has_room = launch.is_some_and(|launch| launch.machines < launch.wanted.count);
        // Once a launch's outcome is recorded, the caps reserve no room for its machines. Other launches may have taken
        // that room.
        let is_reserved = launch.is_some_and(|launch| launch.settled.is_none());
        let fits = is_reserved || self.fits_counts(choice.map_or(0, |choice| choice.vcpus));
        let pool = Pool {
            region: wanted.region.clone(),
            zone_id: started.zone_id.clone(),
            instance_type: started.instance_type.clone(),
            market: wanted.market,
        };
        let price = choice.map_or(MicroUsd(0), |choice| choice.price);
        let machine = Machine {
            launch: id,
            env: launch.map_or(EnvId::default(), |launch| self.buyer(&launch.reason)),
            pool: pool.clone(),
            vcpus: choice.map_or(0, |choice| choice.vcpus),
            bound: choice.map_or(MicroUsd(0), |choice| choice.bound),
            price,
            priced: launch.map_or(at, |launch| launch.at),
            wanted: launch.map_or(at, |launch| launch.at),
            known: at,
            running: None,
            joined: None,
            first_assigned: None,
            first_result: None,
            notice: None,
            ending: None,
            spare: None,
            stopped: None,
            restarted: None,
            gone: None,
            paid: 0,
            paid_to: at,
            used: 0,
            next_price: None,
            is_private: wanted.is_private,
        };
        self.machines.insert(started.id.clone(), machine);
        context.emit(
            EnvId::default(),
            None,
            Fact::MachineKnown {
                machine: started.id.clone(),
                launch: id,
                pool: pool.clone(),
            },
        );
        if choice.is_some() && has_room && fits {
            self.launches.count_machine(id);
            let record = self.pools.of(&pool, at);
            record.started += 1;
            (record.refusals, record.closed_until) = (0, None);
        } else {
            self.end_machine(context, &started.id, EndReason::Orphan, at);
        }
    }

    /// Closes a pool in which requested machines did not start. The pool stays closed for the policy's `probe_first`.
    /// That time doubles with each further failure in a row, up to `probe_max`.
    pub(crate) fn close_pool(&mut self, context: &mut Context, pool: &Pool, reason: ClosureReason) {
        let (at, policy) = (context.at, self.control.get().policy);
        let record = self.pools.of(pool, at);
        // A refused request says nothing about the pool's capacity.
        record.lacked += u64::from(reason != ClosureReason::Refused);
        if record.closed_until.is_some_and(|until| at < until) && record.refusals > 0 {
            // The pool is closed already: do not close it for longer.
            return;
        }
        let doubled = policy.probe_first.saturating_mul(1 << record.refusals.min(20));
        let until = Time(at.0.saturating_add(doubled.min(policy.probe_max)));
        record.refusals += 1;
        record.closed_until = Some(until);
        let (pool, refusals) = (pool.clone(), record.refusals);
        context.emit(
            EnvId::default(),
            None,
            Fact::PoolClosed {
                pool,
                lack: reason,
                refusals,
                until,
            },
        );
    }
}

impl State {
    /// Counts a machine that EC2 takes back from a pool. If there are too many, as the policy's `breaker` defines,
    /// nothing is bought there for a while. Then the pool reopens.
    pub(crate) fn count_reclaim(&mut self, context: &mut Context, pool: &Pool) {
        let (at, breaker) = (context.at, self.control.get().policy.breaker);
        self.pools.record_reclaim(pool, at);
        let here = self
            .machines
            .live()
            .filter(|(_, one)| one.pool == *pool && one.notice.is_none());
        let here = u64::try_from(here.count()).unwrap_or(u64::MAX);
        let record = self.pools.of(pool, at);
        let taken = record.reclaimed_since(Time(at.0.saturating_sub(breaker.within)));
        let share =
            u64::from(taken) * u64::from(WHOLE) >= (u64::from(taken) + here) * u64::from(breaker.share);
        let is_closed = record.closed_until.is_some_and(|until| at < until);
        if breaker.taken == 0 || taken < breaker.taken || !share || is_closed {
            return;
        }
        let until = Time(at.0.saturating_add(breaker.rest));
        record.refusals = record.refusals.max(1);
        record.closed_until = Some(until);
        let fact = Fact::PoolClosed {
            pool: pool.clone(),
            lack: ClosureReason::TakenBack,
            refusals: record.refusals,
            until,
        };
        context.emit(EnvId::default(), None, fact);
    }
}

/// True for a pool of spot machines.
pub(crate) fn is_spot(pool: &Pool) -> bool {
    pool.market == Market::Spot
}
