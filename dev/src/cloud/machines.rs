//! The life of each machine: it is pending, boots, may get an interruption notice, and ends.

use std::sync::Arc;

use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::types::{InstanceId, Market, MicroUsd, Pool, SECOND, Time};
use rebound_sim::play::market::NOTICE;
use rebound_sim::play::slots;
use tokio::sync::Notify;

use super::{CloudState, EventKind, LocalCloud, crossings};
use crate::local::{Host, Process};

/// Time between a rebalance recommendation and the loss of capacity that it announces, in µs by the market's clock. The
/// local cloud announces only half of the losses, because EC2 does not announce all losses either.
const RISK: u64 = 300 * SECOND;

/// What the local cloud knows of a machine, in addition to what [`SimCloud`](rebound_sim::cloud::SimCloud) keeps.
pub(crate) struct LocalMachine {
    /// Signalled when the cluster has terminated the machine.
    pub ended: Arc<Notify>,
    /// The real time at which the machine will be taken back, in µs since 1970; none without an interruption notice.
    pub notice: Option<u64>,
    /// Whether the machine's metadata service shows a rebalance recommendation: the machine may be taken back.
    pub at_risk: bool,
    /// The process of the machine's agent, from its start until the machine stops or ends.
    pub agent: Option<Process>,
    /// When the process of the machine's agent should have started, and when it did, by the market's clock.
    pub started: Option<(Time, Time)>,
    /// For a stopped machine that was started again: when it will run, by the market's clock.
    pub starts: Option<Time>,
}

impl LocalCloud {
    /// Carries out a call of the cluster, and returns its outcome.
    pub(crate) fn call(&self, call: &CloudCall) -> CloudOutcome {
        // Read the time under the lock, so that calls happen in the order of their times.
        let mut inside = self.lock();
        let now = self.clock.now();
        for (pool, steps) in &self.market().spot {
            let behind = steps.partition_point(|step| step.at <= now);
            if let Some(step) = behind.checked_sub(1).and_then(|at| steps.get(at)) {
                inside.sim.prices.insert(pool.clone(), step.price);
            }
        }
        let before: Vec<InstanceId> = inside.sim.instances.keys().cloned().collect();
        let outcome = inside.sim.call(now.0, call, Time);
        inside.update_peaks();
        match call {
            CloudCall::Launch { wanted, launch, .. } => {
                inside.calls += 1;
                inside.wanted.insert(*launch, wanted.count);
                let got = match &outcome {
                    CloudOutcome::Launched { started, .. } => started.len(),
                    _ => 0,
                };
                let pool = wanted.choices.first().map(|choice| wanted.pool(choice));
                let note = format!("launch {launch}: {got} of {}", wanted.count);
                inside.record(
                    now,
                    EventKind::Launch,
                    &InstanceId(String::new()),
                    pool.as_ref(),
                    note,
                );
            }
            CloudCall::Terminate { machines, .. } => {
                for id in machines {
                    let ended = inside.sim.instances.get(id).and_then(|one| one.ended);
                    if let Some(host) = inside.hosts.get(id).filter(|_| ended.is_some()) {
                        host.ended.notify_one();
                    }
                }
            }
            CloudCall::Stop { machines, .. } => {
                for id in machines {
                    self.on_stop(&mut inside, id, now);
                }
            }
            CloudCall::Start { machine, .. } => self.on_start(&mut inside, machine, now, &outcome),
            CloudCall::List { .. } => {}
        }
        let new: Vec<(InstanceId, Pool, u64)> = inside
            .sim
            .instances
            .iter()
            .filter(|(id, _)| !before.contains(id))
            .map(|(id, one)| (id.clone(), one.pool.clone(), one.runs))
            .collect();
        for (id, pool, runs) in new {
            let (from, to) = self.machines.boot;
            let boots = Time(runs + inside.rng.within(from, to));
            let ended = Arc::new(Notify::new());
            let host = LocalMachine {
                ended: ended.clone(),
                notice: None,
                at_risk: false,
                agent: None,
                started: None,
                starts: None,
            };
            inside.hosts.insert(id.clone(), host);
            inside.record(now, EventKind::Pending, &id, Some(&pool), String::new());
            inside.record(Time(runs), EventKind::Running, &id, Some(&pool), String::new());
            tokio::spawn(self.clone().run_machine(id, pool, Time(runs), boots, ended));
        }
        outcome
    }

    /// Ends the agent of a machine that the cluster has just stopped.
    fn on_stop(&self, state: &mut CloudState, id: &InstanceId, now: Time) {
        let Some(one) = state
            .sim
            .instances
            .get(id)
            .filter(|one| one.stopped == Some(now.0))
        else {
            return;
        };
        let pool = one.pool.clone();
        state.record(now, EventKind::Stopped, id, Some(&pool), String::new());
        if let Some(agent) = state.hosts.get_mut(id).and_then(|host| host.agent.take()) {
            agent.terminate();
            tokio::task::spawn_blocking(move || agent.wait());
        }
    }

    /// Handles the cluster's call to start a stopped machine again, and adds its outcome to the timeline. If the pool
    /// had capacity, the agent starts after a third of the usual boot time, since the machine's volume already has
    /// everything.
    fn on_start(&self, state: &mut CloudState, id: &InstanceId, now: Time, outcome: &CloudOutcome) {
        let Some(one) = state.sim.instances.get(id) else {
            return;
        };
        let (pool, runs) = (one.pool.clone(), Time(one.runs));
        let note = match outcome {
            CloudOutcome::Accepted if one.is_on() && runs > now => "",
            CloudOutcome::Lacked => "no machine of its kind",
            _ => return,
        };
        let known = state.hosts.get(id).and_then(|host| host.starts);
        if note.is_empty() && known == Some(runs) {
            return;
        }
        state.record(now, EventKind::Started, id, Some(&pool), note.to_owned());
        if !note.is_empty() {
            return;
        }
        state.record(runs, EventKind::Running, id, Some(&pool), String::new());
        let (from, to) = self.machines.boot;
        let boots = Time(runs.0 + state.rng.within(from / 3, to / 3));
        if let Some(host) = state.hosts.get_mut(id) {
            host.starts = Some(runs);
        }
        let (cloud, id, mut stop) = (self.clone(), id.clone(), self.stop.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = cloud.clock.reach(boots) => {}
                _ = stop.wait_for(|stop| *stop) => return,
            }
            cloud.boot(&id, &pool, boots).await;
        });
    }

    /// Runs one machine from its launch to its end, and starts its agent. If the replayed market is from the time when
    /// EC2 auctioned spot machines, the machine is taken back two minutes after the spot price exceeds the bid. The bid
    /// is the on-demand price.
    async fn run_machine(self, id: InstanceId, pool: Pool, runs: Time, boots: Time, ended: Arc<Notify>) {
        let mut stop = self.stop.clone();
        let bound = self
            .market()
            .on_demand
            .get(&spot(&pool))
            .copied()
            .unwrap_or(MicroUsd(u64::MAX));
        // When EC2 still auctioned spot machines, it sent an interruption notice once the spot price exceeded the bid,
        // and took the machine back two minutes later.
        let outbid = self.market().outbid(&pool, bound, runs);
        let mut taken_at = outbid.map(|at| Time(at.0.saturating_add(NOTICE)));
        let (mut booted, mut noticed) = (false, false);
        loop {
            let next = [
                (!booted).then_some(boots),
                outbid.filter(|_| !noticed),
                taken_at.filter(|_| noticed),
            ];
            let next = next.into_iter().flatten().min();
            let wait = async {
                match next {
                    Some(at) => self.clock.reach(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = ended.notified() => return self.on_terminate(&id, &pool, taken_at.filter(|_| noticed)),
                _ = stop.wait_for(|stop| *stop) => return,
                () = wait => {}
            }
            let now = self.clock.now();
            if noticed && taken_at.is_some_and(|at| at <= now) {
                return self.reclaim(&id, &pool);
            }
            if !noticed && outbid.is_some_and(|at| at <= now) {
                noticed = true;
                let at = Time(now.0.max(runs.0).saturating_add(NOTICE));
                taken_at = Some(at);
                self.send_notice(&id, &pool, at);
            }
            if !booted && boots <= now {
                booted = true;
                self.boot(&id, &pool, boots).await;
            }
        }
    }

    async fn boot(&self, id: &InstanceId, pool: &Pool, planned: Time) {
        let _turn = self.starting.lock().await;
        let runs = {
            // Do nothing for a machine that was stopped or ended meanwhile, or whose agent already runs.
            let inside = self.lock();
            let on = inside.sim.instances.get(id).filter(|one| one.is_on());
            let booted = inside.hosts.get(id).is_some_and(|host| host.agent.is_some());
            match on.filter(|_| !booted && !*self.stop.borrow()) {
                Some(one) => one.runs,
                None => return,
            }
        };
        let started = self.start_agent(id, pool, planned.0.saturating_sub(runs));
        let now = self.clock.now();
        let mut inside = self.lock();
        match started {
            Ok(agent) => {
                inside.record(now, EventKind::Booted, id, Some(pool), String::new());
                if let Some(host) = inside.hosts.get_mut(id) {
                    host.agent = Some(agent);
                    host.started = Some((planned, now));
                }
            }
            // Only note the error: the cluster must cope with machines whose agent does not start.
            Err(error) => inside.record(
                now,
                EventKind::Booted,
                id,
                Some(pool),
                format!("no agent: {error}"),
            ),
        }
    }

    /// Starts the machine's agent. `up` is how long the machine has been up, in µs by the market's clock.
    fn start_agent(&self, id: &InstanceId, pool: &Pool, up: u64) -> Result<Process, String> {
        let (facts, slots) = slots(&self.catalogue, &pool.instance_type)
            .ok_or_else(|| format!("{} is not a known instance type", pool.instance_type))?;
        let machines = &self.machines;
        let data = machines.dir.join(&id.0);
        let market = rebound_pricer::pool::market_text(pool.market);
        let place = format!("{}/{}/{}/{market}", pool.region, pool.zone_id, pool.instance_type);
        let imds = format!("http://{}/machines/{}/", self.address, id.0);
        let flags = [
            ("--server", machines.servers.clone()),
            ("--name", id.0.clone()),
            ("--slots", slots.to_string()),
            ("--data-dir", data.display().to_string()),
            ("--pool", place),
            ("--imds", imds),
            ("--milli-cpu", facts.vcpu.saturating_mul(1_000).to_string()),
            ("--memory-mib", facts.usable_mib.to_string()),
            ("--gpus", facts.gpus.to_string()),
            (
                "--noop-us",
                (machines.photo_us / self.clock.rate()).max(1).to_string(),
            ),
            ("--clock-rate", self.clock.rate().to_string()),
            ("--up-us", up.to_string()),
            ("--log", "warn".to_owned()),
        ];
        let mut args = Vec::from_iter(
            ["run".to_owned()]
                .into_iter()
                .chain(crate::local::allow_buckets()),
        );
        args.extend(
            flags
                .into_iter()
                .flat_map(|(flag, value)| [flag.to_owned(), value]),
        );
        if let Some((folder, name)) = &machines.recogniser {
            args.extend(["--recognisers".to_owned(), folder.display().to_string()]);
            args.extend(["--recogniser".to_owned(), name.clone()]);
        }
        if let Some(invitation) = &machines.invitation {
            args.extend(["--invitation".to_owned(), invitation.display().to_string()]);
        }
        let log = data.with_extension("log");
        Process::start(&machines.program, &args, &log, &Host::default()).map_err(|error| error.to_string())
    }

    /// Gives the machine an interruption notice: its metadata service announces that it will be taken back at `at`.
    pub(crate) fn send_notice(&self, id: &InstanceId, pool: &Pool, at: Time) {
        let (now, real) = (self.clock.now(), self.clock.real_at(at));
        let mut inside = self.lock();
        if let Some(host) = inside.hosts.get_mut(id) {
            host.notice = Some(real);
        }
        let note = format!("in {} s", at.0.saturating_sub(now.0) / SECOND);
        inside.record(now, EventKind::Notice, id, Some(pool), note);
    }

    /// EC2 takes the machine back: its agent is killed at once.
    pub(crate) fn reclaim(&self, id: &InstanceId, pool: &Pool) {
        let now = self.clock.now();
        let mut inside = self.lock();
        inside.sim.reclaim(now.0, id);
        inside.record(now, EventKind::Taken, id, Some(pool), String::new());
        let agent = inside.hosts.get_mut(id).and_then(|host| host.agent.take());
        drop(inside);
        if let Some(agent) = agent {
            tokio::task::spawn_blocking(move || agent.kill());
        }
    }

    /// Asks the agent of a machine that the cluster has terminated to exit. `taken_at` is set if the machine was outbid
    /// and already had an interruption notice. The timeline then notes that it ended before it was taken back.
    fn on_terminate(&self, id: &InstanceId, pool: &Pool, taken_at: Option<Time>) {
        let mut inside = self.lock();
        // Use the time of the call that ended the machine: the machine is billed until then.
        let ended = inside.sim.instances.get(id).and_then(|one| one.ended);
        let now = ended.map_or_else(|| self.clock.now(), |(at, _)| Time(at));
        let note = taken_at.map_or_else(String::new, |_| "before it was taken back".to_owned());
        inside.record(now, EventKind::Ended, id, Some(pool), note);
        let agent = inside.hosts.get_mut(id).and_then(|host| host.agent.take());
        drop(inside);
        if let Some(agent) = agent {
            agent.terminate();
            tokio::task::spawn_blocking(move || agent.wait());
        }
    }

    /// Replays the market: notes when spot prices cross on-demand prices, and takes machines back when a pool loses
    /// capacity.
    pub(crate) async fn replay_market(self) {
        let mut stop = self.stop.clone();
        let from = self.clock.now();
        let mut all: Vec<(Time, Step)> = Vec::new();
        for (at, pool, over) in crossings(&self.market(), from, self.market().span.1) {
            all.push((at, Step::Crossing(pool, over)));
        }
        for (pool, rooms) in &self.market().capacities {
            // Skip the capacity changes from before the replay's start, except the last one, which is still in force.
            let first = rooms.partition_point(|(at, _)| *at <= from).saturating_sub(1);
            let rooms = &rooms[first..];
            all.extend(
                rooms
                    .iter()
                    .map(|(at, room)| (*at, Step::Room(pool.clone(), *room))),
            );
            let risk =
                |(at, room): (Time, u32)| (Time(at.0.saturating_sub(RISK)), Step::Risk(pool.clone(), room));
            all.extend(losses(rooms).step_by(2).map(risk));
        }
        all.sort_by_key(|(at, _)| *at);
        for (at, step) in all {
            tokio::select! {
                () = self.clock.reach(at) => {}
                _ = stop.wait_for(|stop| *stop) => return,
            }
            match step {
                Step::Crossing(pool, over) => {
                    let note = if over { "over on-demand" } else { "below on-demand" };
                    let nobody = InstanceId(String::new());
                    self.lock()
                        .record(at, EventKind::Crossing, &nobody, Some(&pool), note.to_owned());
                }
                Step::Room(pool, room) => self.set_capacity(&pool, room),
                Step::Risk(pool, room) => self.announce_risk(&pool, room),
            }
        }
    }

    /// Announces that the pool's capacity will soon drop to `room` machines: sends rebalance recommendations to the
    /// surplus machines, chosen at random. The machines that are later taken back are chosen independently.
    pub(super) fn announce_risk(&self, pool: &Pool, room: u32) {
        let now = self.clock.now();
        let mut inside = self.lock();
        for id in inside.surplus(pool, room) {
            if let Some(host) = inside.hosts.get_mut(&id) {
                host.at_risk = true;
            }
            inside.record(now, EventKind::AtRisk, &id, Some(pool), String::new());
        }
    }

    /// Sets the pool's capacity to `room` machines. Sends interruption notices to the surplus machines, and takes them
    /// back two minutes later.
    pub(crate) fn set_capacity(&self, pool: &Pool, room: u32) {
        let mut inside = self.lock();
        inside.sim.capacities.insert(pool.clone(), room);
        let lost = inside.surplus(pool, room);
        drop(inside);
        let at = Time(self.clock.now().0.saturating_add(NOTICE));
        for id in lost {
            self.send_notice(&id, pool, at);
            let (cloud, pool) = (self.clone(), pool.clone());
            tokio::spawn(async move {
                cloud.clock.reach(at).await;
                cloud.reclaim(&id, &pool);
            });
        }
    }

    /// Ends all agents that still run.
    pub(crate) async fn end_all(&self) {
        let agents: Vec<Process> = {
            let mut inside = self.lock();
            inside
                .hosts
                .values_mut()
                .filter_map(|host| host.agent.take())
                .collect()
        };
        let ended = tokio::task::spawn_blocking(move || {
            agents.iter().for_each(Process::terminate);
            agents.into_iter().for_each(|agent| {
                agent.wait();
            });
        });
        let _ = ended.await;
    }

    /// How long after its planned time each agent joined, or else started, in µs by the market's clock.
    pub fn boot_errors(&self, joined: impl Fn(&InstanceId) -> Option<Time>) -> Vec<u64> {
        let inside = self.lock();
        let late = |(id, machine): (&InstanceId, &LocalMachine)| {
            let (planned, started) = machine.started?;
            Some(joined(id).unwrap_or(started).0.saturating_sub(planned.0))
        };
        inside.hosts.iter().filter_map(late).collect()
    }
}

impl CloudState {
    /// Updates the peak numbers of machines and vCPUs. Only calls that launch machines or start stopped ones can raise
    /// them.
    fn update_peaks(&mut self) {
        let on = self.sim.on().fold((0, 0), |(machines, vcpus), (_, one)| {
            (machines + 1, vcpus + u64::from(one.vcpus))
        });
        self.peak = (self.peak.0.max(on.0), self.peak.1.max(on.1));
    }

    /// Chooses at random which machines to take back so that at most `room` machines remain in the pool. Ignores
    /// machines that already have an interruption notice.
    fn surplus(&mut self, pool: &Pool, room: u32) -> Vec<InstanceId> {
        let stays = |id: &InstanceId| self.hosts.get(id).is_some_and(|host| host.notice.is_none());
        let live = self.sim.live().filter(|(id, one)| one.pool == *pool && stays(id));
        let mut there: Vec<InstanceId> = live.map(|(id, _)| id.clone()).collect();
        let mut lost = Vec::new();
        while there.len() > room as usize {
            let at = self.rng.within(0, there.len() as u64 - 1) as usize;
            lost.push(there.swap_remove(at));
        }
        lost
    }
}

enum Step {
    Crossing(Pool, bool),
    Room(Pool, u32),
    /// The pool will soon have room for only this many machines.
    Risk(Pool, u32),
}

/// The times at which a pool's capacity drops, each with the new capacity in machines.
fn losses(rooms: &[(Time, u32)]) -> impl Iterator<Item = (Time, u32)> {
    let falls = rooms.windows(2).filter(|two| two[1].1 < two[0].1);
    falls.map(|two| two[1])
}

fn spot(pool: &Pool) -> Pool {
    Pool {
        market: Market::Spot,
        ..pool.clone()
    }
}
