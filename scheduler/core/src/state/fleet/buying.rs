//! Commands that buy machines. [`State::scale`] adopts a plan for machines: it accepts or drops each part of the plan
//! separately. Other commands record the outcomes of launches. The caps are enforced here, before any call to the
//! cloud.

use super::control::Brake;
use super::launches::{Lack, Launch, Outcome, Wanted};
use super::machines::{EndWhy, Machine};
use crate::command::{Ahead, Buy, Flip, LetGo, Scale, Sizing};
use crate::event::Fact;
use crate::limits::{
    CHOICES_PER_LAUNCH_MAX, DRAINS_PER_PLAN_MAX, LAUNCH_VALID, LAUNCHES_PER_PLAN_MAX, MACHINES_MAX,
    MACHINES_PER_LAUNCH_MAX,
};
use crate::policy::bill::{HOUR, cost};
use crate::policy::{Mode, WHOLE};
use crate::reply::{Rejected, Reply};
use crate::state::work::workers::Standing;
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
    pub lacked: Vec<(String, String, Lack)>,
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
                .saturating_add(machine.bound.0.saturating_add(terms.beside()));
        }
        for (_, launch) in self.launches.live() {
            let coming = Wanted {
                count: launch.coming(),
                ..launch.wanted.clone()
            };
            let (burn, vcpus) = coming.dearest(&terms);
            sum.instances += u64::from(coming.count);
            sum.vcpus += vcpus;
            sum.burn = sum.burn.saturating_add(burn);
        }
        sum
    }

    /// The environment for which a machine is bought. A replacement belongs to the environment of the machine that it
    /// replaces.
    fn whose(&self, because: &Sizing) -> EnvId {
        let before = match &because.ahead {
            Some(Ahead::Cheaper { machine, .. } | Ahead::Smaller { machine, .. }) => {
                self.machines.get(machine)
            }
            _ => None,
        };
        before.map_or(because.env, |machine| machine.env)
    }

    pub(crate) fn scale(&mut self, context: &mut Context, plan: &Scale) -> Result<Reply, Rejected> {
        let (mut taken, mut dropped) = (0, 0);
        if !plan.buy.is_empty() {
            self.brake_dear_photos(context);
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
                    context.tell(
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
                    context.tell(EnvId::default(), None, Fact::LaunchDropped { count: 1, why });
                }
            }
        }
        for rest in plan.rest.iter().take(DRAINS_PER_PLAN_MAX) {
            match self.rest(context, rest) {
                true => taken += 1,
                false => dropped += 1,
            }
        }
        for let_go in plan.let_go.iter().take(DRAINS_PER_PLAN_MAX) {
            match self.let_go(context, let_go) {
                true => taken += 1,
                false => dropped += 1,
            }
        }
        for flip in &plan.dear {
            self.set_dear(context, flip);
            taken += 1;
        }
        if let Some(short) = plan.short {
            let since = self.control.get().short.map_or(context.at, |(_, since)| since);
            self.control.get_mut().short = short.map(|short| (short, since));
            context.tell(EnvId::default(), None, Fact::Short { short });
            taken += 1;
        }
        Ok(Reply::Adopted { runs: taken, dropped })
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
        let scaling = self.control.get().scaling;
        let (have, caps) = (self.committed(), &scaling.caps);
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
        let own = self.left_of(env, at);
        match own.is_some_and(|own| cost(MicroUsd(burn), caps.committed) > own) {
            true => Err("the cap on a day's spending for its environment"),
            false => Ok(()),
        }
    }

    /// Whether machines may be started at all now. The error says what forbids it.
    pub(crate) fn stands_still(&self) -> Result<(), &'static str> {
        let control = self.control.get();
        match () {
            () if control.scaling.mode != Mode::Act => Err("the policy does not act"),
            () if control.frozen.is_some() => Err("launches are frozen"),
            () if control.brake.is_some() => Err("a brake is on"),
            () => Ok(()),
        }
    }

    /// Whether a launch is allowed now. The error says what forbids it.
    fn may_launch(&self, buy: &Buy, at: Time) -> Result<(), &'static str> {
        self.stands_still()?;
        let wanted = &buy.wanted;
        let control = self.control.get();
        let scaling = &control.scaling;
        match () {
            () if wanted.choices.is_empty() || wanted.count == 0 => return Err("it asks for nothing"),
            () if wanted.choices.len() > CHOICES_PER_LAUNCH_MAX || wanted.count > MACHINES_PER_LAUNCH_MAX => {
                return Err("it asks for too much");
            }
            () if wanted.template != scaling.template => return Err("its machine image is not the policy's"),
            () if wanted
                .choices
                .iter()
                .any(|one| one.bound.0 == 0 || one.price > one.bound) =>
            {
                return Err("its price is not known");
            }
            () => {}
        }
        let (burn, vcpus) = wanted.dearest(&scaling.billing);
        // An environment's daily spending cap applies only to machines bought for its current photos. For other
        // purchases, `because.env` names no environment. That includes machines bought to replace more expensive ones.
        self.has_room(u64::from(wanted.count), vcpus, burn, buy.because.env, at)?;
        if !self.allows(buy.because.env, &wanted.region) {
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
            because: buy.because.clone(),
        };
        self.launches.insert(id, launch);
        let control = self.control.get_mut();
        if at.0.saturating_sub(control.launches.0.0) >= HOUR {
            control.launches = (at, 0);
        }
        control.launches.1 += 1;
        let count = control.launches.1;
        if count >= control.scaling.brakes.launches && control.brake.is_none() {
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
            because: buy.because.clone(),
        };
        context.tell(EnvId::default(), None, fact);
    }

    /// Releases a machine: drains it, and marks it to be terminated if it holds no photos. Returns false if the machine
    /// is ending already or has ended, or if a freeze forbids its release.
    fn let_go(&mut self, context: &mut Context, let_go: &LetGo) -> bool {
        let at = context.at;
        let Some(machine) = self.machines.get(&let_go.machine).filter(|one| one.is_live()) else {
            return false;
        };
        let by_choice = matches!(let_go.why, EndWhy::Idle | EndWhy::TooDear | EndWhy::Spare);
        if machine.ending.is_some() || (by_choice && self.control.get().frozen.is_some()) {
            return false;
        }
        let worker = machine.joined.map(|(worker, _)| worker);
        let fact = Fact::MachineLetGo {
            machine: let_go.machine.clone(),
            why: let_go.why,
            grounds: let_go.grounds,
        };
        context.tell(EnvId::default(), None, fact);
        let live = worker.filter(|worker| self.workers.live(*worker).is_some());
        if let Some(worker) = live {
            let standing = self.workers.get(worker).map(|one| one.standing);
            if standing == Some(Standing::Active) {
                let _ = self.worker_drain(context, worker);
            }
            if self.runs.held_by(worker) > 0 {
                return true;
            }
        }
        self.end_machine(context, &let_go.machine, let_go.why, at);
        true
    }

    /// Marks a machine to be terminated; `why` is the reason.
    pub(crate) fn end_machine(&mut self, context: &mut Context, id: &InstanceId, why: EndWhy, at: Time) {
        if let Some(machine) = self.machines.get_mut(id) {
            machine.ending = Some((why, at));
            context.tell(
                EnvId::default(),
                None,
                Fact::MachineEnding {
                    machine: id.clone(),
                    why,
                },
            );
        }
    }

    fn set_dear(&mut self, context: &mut Context, flip: &Flip) {
        let (at, pool, dear) = (context.at, &flip.pool, flip.dear);
        let record = self.pools.of(pool, at);
        if record.dear.is_some() != dear {
            record.dear = dear.then_some(at);
            record.flipped = Some(at);
            context.tell(EnvId::default(), None, Fact::PoolDear { flip: flip.clone() });
        }
    }

    pub(crate) fn launch_settled(
        &mut self,
        context: &mut Context,
        settled: &Settled,
    ) -> Result<Reply, Rejected> {
        let at = context.at;
        let id = settled.launch;
        let launch = self.launches.get(id);
        let Some(launch) = launch.filter(|launch| launch.settled.is_none()).cloned() else {
            // The launch's outcome is already recorded, or the launch's record was deleted: there is nothing to do.
            return Ok(Reply::Done);
        };
        for started in &settled.started {
            self.machine_known(context, id, &launch.wanted, started);
        }
        for (zone_id, instance_type, lack) in &settled.lacked {
            if let Some(choice) = launch.wanted.choice(zone_id, instance_type) {
                let pool = launch.wanted.pool(choice);
                self.note_lack(context, &pool, *lack);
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
        context.tell(EnvId::default(), None, fact);
        Ok(Reply::Done)
    }

    /// True if the caps on machines and vCPUs allow one more machine.
    fn fits_counts(&self, vcpus: u32) -> bool {
        let (have, caps) = (self.committed(), self.control.get().scaling.caps);
        have.instances < u64::from(caps.instances) && have.vcpus + u64::from(vcpus) <= u64::from(caps.vcpus)
    }

    /// Records a machine of a launch when the cluster first hears of it. The machine is an orphan, and is terminated,
    /// if the launch is unknown, did not ask for this kind of machine, or already has all its machines. It is also an
    /// orphan if the launch's outcome is already recorded and the caps have no room for the machine.
    pub(crate) fn machine_known(
        &mut self,
        context: &mut Context,
        id: LaunchId,
        wanted: &Wanted,
        started: &Started,
    ) {
        let at = context.at;
        if !started.id.is_sound() || self.machines.get(&started.id).is_some() {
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
            env: launch.map_or(EnvId::default(), |launch| self.whose(&launch.because)),
            pool: pool.clone(),
            vcpus: choice.map_or(0, |choice| choice.vcpus),
            bound: choice.map_or(MicroUsd(0), |choice| choice.bound),
            price,
            priced: launch.map_or(at, |launch| launch.at),
            wanted: launch.map_or(at, |launch| launch.at),
            known: at,
            running: None,
            joined: None,
            first_given: None,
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
        };
        self.machines.insert(started.id.clone(), machine);
        context.tell(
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
            self.end_machine(context, &started.id, EndWhy::Orphan, at);
        }
    }

    /// Closes a pool in which requested machines did not start. The pool stays closed for the policy's `probe_first`.
    /// That time doubles with each further failure in a row, up to `probe_max`.
    pub(crate) fn note_lack(&mut self, context: &mut Context, pool: &Pool, lack: Lack) {
        let (at, scaling) = (context.at, self.control.get().scaling);
        let record = self.pools.of(pool, at);
        // A refused request says nothing about the pool's capacity.
        record.lacked += u64::from(lack != Lack::Refused);
        if record.closed_until.is_some_and(|until| at < until) && record.refusals > 0 {
            // The pool is closed already: do not close it for longer.
            return;
        }
        let doubled = scaling.probe_first.saturating_mul(1 << record.refusals.min(20));
        let until = Time(at.0.saturating_add(doubled.min(scaling.probe_max)));
        record.refusals += 1;
        record.closed_until = Some(until);
        let (pool, refusals) = (pool.clone(), record.refusals);
        context.tell(
            EnvId::default(),
            None,
            Fact::PoolClosed {
                pool,
                lack,
                refusals,
                until,
            },
        );
    }
}

impl State {
    /// Counts a machine that EC2 takes back from a pool. If there are too many, as the policy's `breaker` defines,
    /// nothing is bought there for a while. Then the pool reopens.
    pub(crate) fn taken(&mut self, context: &mut Context, pool: &Pool) {
        let (at, breaker) = (context.at, self.control.get().scaling.breaker);
        self.pools.note_taken(pool, at);
        let here = self
            .machines
            .live()
            .filter(|(_, one)| one.pool == *pool && one.notice.is_none());
        let here = u64::try_from(here.count()).unwrap_or(u64::MAX);
        let record = self.pools.of(pool, at);
        let taken = record.taken_since(Time(at.0.saturating_sub(breaker.within)));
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
            lack: Lack::TakenBack,
            refusals: record.refusals,
            until,
        };
        context.tell(EnvId::default(), None, fact);
    }
}

/// True for a pool of spot machines.
pub(crate) fn is_spot(pool: &Pool) -> bool {
    pool.market == Market::Spot
}
