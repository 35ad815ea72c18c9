//! The cloud of the liveness mode: its prices, its answers, and its machines with their symptoms.

use std::ops::Range;
use std::sync::Arc;

use rebound_core::cloud::{MachineNotice, NoticeKind};
use rebound_core::plan::quota::{QuotaId, VcpuQuota};
use rebound_core::replica::Input;
use rebound_core::state::ClosureReason;
use rebound_pricer::catalogue::{Arch, Catalogue};
use rebound_pricer::experience::Experience;
use rebound_pricer::health::ReportedPrice;
use rebound_pricer::on_demand::Listed;
use rebound_pricer::tracker::{MarketSetup, MarketTracker};
use rebound_sim::cloud::{Behaviour, SimCloud};
use rebound_sim::play::market::NOTICE;

use super::*;
use crate::agents::Agent;
use crate::liveness::case::REGIONS;
use crate::net::FIRST_AGENT;
use crate::world::buying::wall;

/// A call that hangs fails after this many µs.
const CALL_TIMEOUT: u64 = 30 * SECOND;

/// The simulated cloud, and the servers' real pricer for it.
pub(super) struct BrokenCloud {
    pub inner: SimCloud,
    tracker: MarketTracker,
    /// The minute, the servers' epochs and the measured speeds for which the market was last sent.
    sent: [u64; 3],
    /// When each machine last began to run, in µs.
    runs: BTreeMap<InstanceId, u64>,
    agents: BTreeMap<InstanceId, usize>,
    generations: BTreeMap<LaunchId, u32>,
    /// The machine of [`Scope::Machine`].
    sick: Option<InstanceId>,
    pub rng: Rng,
    catalogue: Catalogue,
}

impl BrokenCloud {
    pub fn new(case: &Case, root: &Rng) -> BrokenCloud {
        let mut setup = MarketSetup::default();
        setup.limits.archs.extend([Arch::Arm]);
        for (pool, price) in case
            .prices
            .iter()
            .filter(|(pool, _)| pool.market == Market::OnDemand)
        {
            let listed = setup
                .on_demand
                .list(&pool.region, &pool.instance_type, Listed::Price(*price));
            listed.expect("all zones have one price");
        }
        let mut tracker = MarketTracker::new(setup).expect("the types are known");
        tracker.register_demand(case.offered, &Resources::default());
        tracker.register_demand(case.recogniser, &Resources::default());
        let behaviour = Behaviour {
            lag: SECOND,
            capacity: 200,
            quota: case.quota,
            fills_in_order: false,
        };
        BrokenCloud {
            inner: SimCloud::new(behaviour, root.branch("cloud calls")),
            tracker,
            sent: [0; 3],
            runs: BTreeMap::new(),
            agents: BTreeMap::new(),
            generations: BTreeMap::new(),
            sick: None,
            rng: root.branch("machines"),
            catalogue: Catalogue::built_in().expect("it is valid"),
        }
    }

    /// The memory that a machine has for recognisers.
    pub fn memory_mib(&self, id: &InstanceId) -> u32 {
        let spec = self.catalogue.spec(&self.inner.instances[id].pool.instance_type);
        spec.expect("the types are known").usable_mib
    }

    /// How many machines were launched in a span of time, and what all machines cost in it, in millionths of USD.
    pub fn bought(&self, case: &Case, span: Range<u64>) -> (u64, u64) {
        let (mut machines, mut money) = (0, 0);
        for machine in self.inner.instances.values() {
            machines += u64::from(span.contains(&machine.began));
            let last = (machine.runs, machine.ended.map_or(span.end, |(at, _)| at));
            for (from, to) in machine
                .ran
                .iter()
                .copied()
                .chain(machine.stopped.is_none().then_some(last))
            {
                let ran = to
                    .max(from + MINUTE)
                    .min(span.end)
                    .saturating_sub(from.max(span.start));
                money += case
                    .policy
                    .billing
                    .running_cost(case.prices[&machine.pool], ran)
                    .total();
            }
        }
        (machines, money)
    }
}

impl Liveness {
    /// What is broken at this time.
    pub(super) fn broken_at(&self, now: u64) -> impl Iterator<Item = &Breakage> {
        self.broken
            .iter()
            .filter(move |_| (self.case.breaks_at..REPAIRED_AT).contains(&now))
    }

    /// What is wrong with machines of this pool and generation. `is_sick`: it is the machine of [`Scope::Machine`].
    fn symptoms(&self, now: u64, pool: &Pool, generation: u32, is_sick: bool) -> Vec<Symptom> {
        let hits = |breakage: &&Breakage| match breakage.scope {
            Scope::Machine => is_sick,
            Scope::Generation => generation == NEW_GENERATION,
            _ => breakage.covers(pool),
        };
        self.broken_at(now)
            .filter(hits)
            .map(|breakage| breakage.symptom)
            .collect()
    }

    pub(super) fn symptoms_of(&mut self, now: u64, id: &InstanceId) -> Vec<Symptom> {
        let is_sick = now >= self.case.breaks_at && self.cloud.sick.get_or_insert_with(|| id.clone()) == id;
        let machine = &self.cloud.inner.instances[id];
        self.symptoms(
            now,
            &machine.pool,
            self.cloud.generations[&machine.launch],
            is_sick,
        )
    }

    /// The cloud's answer to a server's call.
    fn call(&mut self, now: u64, server: u64, call: &CloudCall) -> CloudOutcome {
        let is_cut_off = |breakage: &Breakage| {
            breakage.scope == Scope::Leader(Way::Cloud) && self.sick_server == Some(server)
        };
        let of_call = self
            .broken_at(now)
            .filter(|breakage| breakage.covers_call(call) || is_cut_off(breakage));
        let mut symptoms: Vec<Symptom> = of_call.map(|breakage| breakage.symptom).collect();
        let (mut call, mut failed) = (call.clone(), Vec::new());
        if let CloudCall::Launch { launch, wanted, .. } = &mut call {
            self.cloud.generations.insert(*launch, wanted.template);
            // Like EC2, fill the launch from its other pools.
            for choice in std::mem::take(&mut wanted.choices) {
                let own = self.symptoms(now, &wanted.pool(&choice), wanted.template, false);
                symptoms.extend(own.iter().filter(|symptom| **symptom == Symptom::Hangs));
                if own.contains(&Symptom::Refuses) {
                    failed.push((choice.zone_id, choice.instance_type, ClosureReason::Refused));
                } else if own.contains(&Symptom::Dry) {
                    failed.push((choice.zone_id, choice.instance_type, ClosureReason::Capacity));
                } else {
                    wanted.choices.push(choice);
                }
            }
            let is_refused =
                wanted.choices.is_empty() && failed.iter().all(|(.., why)| *why == ClosureReason::Refused);
            symptoms.extend(is_refused.then_some(Symptom::Refuses));
        }
        if symptoms.contains(&Symptom::Hangs) {
            return CloudOutcome::Unknown;
        } else if symptoms.contains(&Symptom::Refuses) {
            return CloudOutcome::Refused {
                why: "UnauthorizedOperation".into(),
            };
        }
        let mut outcome = self.cloud.inner.call(now, &call, wall);
        if let CloudOutcome::Launched { lacked, .. } = &mut outcome {
            lacked.extend(failed);
        }
        outcome
    }
}

impl World {
    /// Ranks the pools each minute, when a server has started, and when a speed or what photos need has changed.
    pub(super) fn send_market(&mut self) {
        let Some(state) = self.newest_state() else { return };
        let speeds: u64 = state.measures.iter().map(|(_, speed)| speed.us_per_photo).sum();
        let run = self.liveness.as_ref().expect("the liveness mode");
        let specs = state
            .jobs
            .live()
            .filter_map(|(_, _, job)| state.specs.get(job.spec));
        let mut demand =
            Vec::from_iter(specs.map(|spec| (state.market_name(spec).to_owned(), spec.resources)));
        demand.retain(|(name, slot)| name != run.case.recogniser || slot.memory_mib > 0);
        demand.dedup();
        let unusual = demand
            .iter()
            .map(|(name, slot)| name.len() as u64 + u64::from(slot.memory_mib));
        let learnt = speeds + unusual.sum::<u64>();
        let epochs: Vec<u64> = self.servers.iter().map(|server| server.epoch).collect();
        let (sent, now) = ([self.now / MINUTE, epochs.iter().sum(), learnt], wall(self.now));
        if run.cloud.sent == sent {
            return;
        }
        let experience = Experience::of(state, demand);
        let Liveness { cloud, case, .. } = self.liveness();
        // Prices that never move count as a broken feed. So they rise by a millionth of a dollar each half hour.
        let (before, rise) = (std::mem::replace(&mut cloud.sent, sent), sent[0] / 30);
        let are_new = before == [0; 3] || before[0] / 30 < rise;
        let spot = case
            .prices
            .iter()
            .filter(|(pool, _)| are_new && pool.market == Market::Spot);
        let report = |(pool, price): (&Pool, &MicroUsd)| ReportedPrice {
            pool: pool.clone(),
            at: now,
            micros: (price.0 + rise) as i64,
            line: 0,
        };
        cloud.tracker.ingest(&spot.map(report).collect::<Vec<_>>(), now);
        cloud.tracker.ingest_experience(&experience, now);
        let mut market = cloud.tracker.market(now);
        let quotas = REGIONS[..case.regions]
            .iter()
            .flat_map(|(region, _)| QuotaId::all(region));
        market.quotas = quotas.map(|id| VcpuQuota::new(id, case.quota, 0)).collect();
        let market = Arc::new(market);
        for (server, epoch) in (1..).zip(epochs) {
            self.input(server, epoch, Input::Market(market.clone()));
        }
    }

    /// Sends a server's call on its way.
    pub(in crate::world) fn call_broken_cloud(&mut self, caller: (u64, u64, CallId), call: CloudCall) {
        let way = self.liveness().cloud.inner.latency();
        self.schedule_after(way, SimEvent::Liveness(Step::Called(caller, Box::new(call))));
    }

    pub(super) fn answer_call(&mut self, caller: (u64, u64, CallId), call: &CloudCall) {
        let (now, run) = (self.now, self.liveness());
        let outcome = run.call(now, caller.0, call);
        let cloud = &mut run.cloud;
        let way = if outcome == CloudOutcome::Unknown {
            CALL_TIMEOUT
        } else {
            cloud.inner.latency()
        };
        let mut steps = vec![(now + way, Step::Answered(caller, Box::new(outcome)))];
        for (id, machine) in cloud.inner.on() {
            if cloud.runs.insert(id.clone(), machine.runs) != Some(machine.runs) {
                let boot = run.case.boot * cloud.rng.within(80, 120) / 100;
                // A machine that was stopped has its disk ready.
                let boot = if machine.ran.is_empty() { boot } else { boot / 3 };
                steps.push((machine.runs + boot, Step::Boots(id.clone())));
                if machine.pool.market == Market::Spot
                    && run
                        .broken
                        .iter()
                        .any(|breakage| breakage.symptom == Symptom::Noticed)
                {
                    steps.push((machine.runs + boot / 2, Step::MayGetNotice(id.clone())));
                }
            }
        }
        let off = cloud
            .agents
            .extract_if(.., |id, _| !cloud.inner.instances[id].is_on());
        for (_, agent) in off.collect::<Vec<_>>() {
            self.remove_agent(agent);
        }
        for (at, step) in steps {
            self.schedule_at(at, SimEvent::Liveness(step));
        }
    }

    /// Tells the leader that the cloud will take a machine back, as the queue of EC2's events does.
    pub(super) fn give_notice(&mut self, machine: InstanceId) {
        let (now, run) = (self.now, self.liveness());
        if !run.symptoms_of(now, &machine).contains(&Symptom::Noticed) {
            return;
        }
        let notice = MachineNotice {
            region: run.cloud.inner.instances[&machine].pool.region.clone(),
            machine: machine.clone(),
            what: NoticeKind::TakenBack(wall(now + NOTICE)),
        };
        if let Some(leader) = self.leader() {
            self.input(leader, self.host(leader).epoch, Input::MachineNotice(notice));
        }
        self.schedule_after(NOTICE, SimEvent::Liveness(Step::Reclaimed(machine)));
    }

    pub(super) fn take_back(&mut self, machine: &InstanceId) {
        let (now, cloud) = (self.now, &mut self.liveness().cloud);
        if cloud.inner.instances[machine].is_on() {
            cloud.inner.reclaim(now, machine);
        }
        if let Some(agent) = cloud.agents.remove(machine) {
            self.remove_agent(agent);
        }
    }

    pub(super) fn boot(&mut self, id: &InstanceId) {
        let (now, index, spool) = (self.now, self.agents.len(), self.faults.load.spool);
        let run = self.liveness();
        let symptoms = run.symptoms_of(now, id);
        if symptoms.contains(&Symptom::Dies) {
            run.cloud.inner.fail_machine(now, id);
        } else if symptoms.contains(&Symptom::Taken)
            && run.cloud.inner.instances[id].pool.market == Market::Spot
        {
            return self.take_back(id);
        }
        let machine = &run.cloud.inner.instances[id];
        if !machine.is_on() || symptoms.contains(&Symptom::Mute) {
            return;
        }
        let rng = run.cloud.rng.branch(&id.0);
        let mut agent = Agent::new(FIRST_AGENT + index as u64, machine.vcpus, spool, 1, rng).named(&id.0);
        agent.recogniser = if symptoms.contains(&Symptom::Lacks) {
            "another"
        } else {
            run.case.offered
        };
        agent.memory_mib = run.cloud.memory_mib(id);
        run.cloud.agents.insert(id.clone(), index);
        self.agents.push(agent);
        self.start_agent(index);
    }

    pub(super) fn silence_mute_machines(&mut self) {
        let now = self.now;
        for (id, agent) in self.liveness().cloud.agents.clone() {
            if self.liveness().symptoms_of(now, &id).contains(&Symptom::Mute) {
                self.remove_agent(agent);
            }
        }
    }
}
