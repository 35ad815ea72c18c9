//! Runs a scenario: a queue of events, and a single replica that receives them as inputs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::command::{Command, Join};
use rebound_core::event::{Event, Fact};
use rebound_core::plan::plan;
use rebound_core::policy::BuyingPolicy;
use rebound_core::replica::{Answer, Input, Output, Question, Request};
use rebound_core::replica::{Config, Election, Recovered, Replica};
use rebound_core::reply::{Refused, Rejected, Reply};
use rebound_core::state::Founder;
use rebound_core::state::State;
use rebound_core::types::*;
use rebound_pricer::catalogue::Catalogue;
use rebound_pricer::experience::Experience;
use rebound_pricer::health::Told;
use rebound_pricer::teller::Teller;

mod idle;
mod machines;
mod moments;
mod notices;
mod photos;

use super::bill::cost_by;
use super::hand::Hand;
use super::split::{bought, days, split};
use super::{Aged, Carry, Outcome, PlayedError, RECOGNISER, Scenario, beforehand, least, photo_takes, slots};
use crate::baseline::Buying;
use crate::cloud::SimCloud;
use crate::rng::Rng;
use photos::{Batch, Job, batches};

/// How long the cluster runs before the first photos may arrive, in µs.
pub(super) const START: u64 = 60 * SECOND;
/// Interval at which prices are reported to the cluster again even if they did not change, in µs.
const TOLD_EVERY: u64 = 60 * SECOND;
/// How long a simulation may go on after `until`, in µs. `until` is the last moment at which a wave of photos may
/// begin. Photos of accepted jobs count as late if they are unfinished when the simulation ends.
pub(super) const DONE_WITHIN: u64 = 4 * 3_600 * SECOND;
/// Interval at which unchanged prices are reported again while the cluster is idle, in µs. Prices must not be outdated
/// when work arrives.
const IDLE_TOLD: u64 = 5 * 60 * SECOND;
/// Number of applied log entries to keep. A few are enough, because there are no followers that need them.
const LOG_KEPT: u64 = 1_000;
/// How long ended jobs are kept, in µs.
const KEPT: u64 = 600 * SECOND;
/// Minimum number of time steps without new photos after which the policy may assume that a burst has ended; see
/// `steer`.
const PAUSE: u64 = 2;
/// Maximum number of calls to the replica at one moment of simulated time. More calls indicate an endless loop.
const ROUNDS_MAX: usize = 100_000;

/// An event of the simulation.
enum Happening {
    /// A batch of photos is submitted. For a retry after a rejection, the second field is the time of the first
    /// attempt.
    Submit(Batch, Option<u64>),
    Prices,
    Room(Pool, u32),
    Called(CallId, Box<CloudCall>),
    Answered(CallId, Box<CloudOutcome>),
    Boots(InstanceId),
    Dies(InstanceId),
    Hand(usize),
    Noticed(InstanceId, u64),
    Taken(InstanceId),
}

enum Asker {
    Steer,
    Submit(Batch, u64),
    Hand(usize),
}

/// A running simulation.
pub struct Play<'a> {
    scenario: &'a Scenario,
    begun: u64,
    now: u64,
    replica: Replica,
    teller: Teller,
    cloud: SimCloud,
    catalogue: Catalogue,
    /// The baseline that decides instead of the policy.
    buying: Option<Buying>,
    /// Resources that a photo needs.
    takes: Resources,
    queue: BTreeMap<(u64, u64), Happening>,
    number: u64,
    inputs: Vec<Input>,
    asks: BTreeMap<AskId, Asker>,
    hands: Vec<Hand>,
    of_machine: BTreeMap<InstanceId, usize>,
    of_worker: BTreeMap<WorkerId, usize>,
    jobs: BTreeMap<JobId, Job>,
    open: u64,
    ages: BTreeMap<u64, u64>,
    /// For each pool, how many of its price changes the cluster has been told.
    told: BTreeMap<Pool, usize>,
    told_at: u64,
    steered: bool,
    /// Whether the policy was told to keep no more spare machines, which happens once the last photo is finished.
    released: bool,
    rng: Rng,
    outcome: Outcome,
    first_submit: Option<u64>,
    interrupted: BTreeSet<InstanceId>,
    /// Stopped machines that are starting again, and when each begins to run.
    starting: BTreeMap<InstanceId, u64>,
    notices: notices::Notices,
    /// Passes calls to the cloud, and may lose them on the way. `None` if calls reach the cloud directly.
    pub(super) carry: Option<&'a mut Carry<'a>>,
}

/// Ages of photos are rounded up to a multiple of this, in µs.
const AGE_STEP: u64 = 10 * MILLISECOND;

impl<'a> Play<'a> {
    pub fn new(scenario: &'a Scenario) -> Result<Play<'a>, PlayedError> {
        let begun = scenario.from.0.saturating_sub(START);
        let broken = |error: rebound_pricer::error::FileError| PlayedError(error.to_string());
        let mut teller =
            Teller::new(beforehand(&scenario.market, |kind| scenario.timing(kind).photo)?).map_err(broken)?;
        let catalogue = Catalogue::built_in().map_err(broken)?;
        let takes = photo_takes(&catalogue, &scenario.market);
        teller.wants(RECOGNISER, &takes);
        let rng = Rng::new(scenario.seed);
        let mut play = Play {
            scenario,
            begun,
            now: begun,
            replica: replica(begun, scenario),
            teller,
            cloud: SimCloud::new(scenario.nature.clone(), rng.branch("cloud")),
            catalogue,
            buying: scenario.baseline.as_ref().map(|one| one.buyer(scenario)),
            takes,
            queue: BTreeMap::new(),
            number: 0,
            inputs: Vec::new(),
            asks: BTreeMap::new(),
            hands: Vec::new(),
            of_machine: BTreeMap::new(),
            of_worker: BTreeMap::new(),
            jobs: BTreeMap::new(),
            open: 0,
            ages: BTreeMap::new(),
            told: BTreeMap::new(),
            told_at: 0,
            steered: false,
            released: false,
            rng: rng.branch("machines"),
            outcome: Outcome::default(),
            first_submit: None,
            interrupted: BTreeSet::new(),
            starting: BTreeMap::new(),
            notices: notices::Notices::default(),
            carry: None,
        };
        play.cloud.volume = scenario.policy.billing.volume;
        play.begin();
        Ok(play)
    }

    fn begin(&mut self) {
        self.outcome.late_by_wave = vec![0; self.scenario.waves.len()];
        for (wave, one) in self.scenario.waves.iter().enumerate() {
            self.open += one.photos;
            for (at, count) in batches(one, self.scenario.photos_per_job, self.scenario.step) {
                self.at(at, Happening::Submit(Batch { wave, count }, None));
            }
        }
        let (from, until) = (self.begun, self.scenario.until.0 + DONE_WITHIN);
        let mut changes: BTreeSet<u64> = (from..until).step_by(TOLD_EVERY as usize).collect();
        for steps in self.scenario.market.spot.values() {
            let within = steps
                .iter()
                .map(|step| step.at.0)
                .filter(|at| (from..until).contains(at));
            changes.extend(within);
        }
        for at in changes {
            self.at(at, Happening::Prices);
        }
        let rooms = self.scenario.market.rooms.clone();
        for (pool, steps) in rooms {
            for (at, room) in steps {
                self.at(at.0.max(from), Happening::Room(pool.clone(), room));
            }
        }
    }

    fn at(&mut self, at: u64, what: Happening) {
        self.number += 1;
        self.queue.insert((at.max(self.now), self.number), what);
    }

    /// Runs until all photos are finished and all machines gone, or the time limit is reached.
    pub fn run(mut self) -> Result<Outcome, PlayedError> {
        let latest = self.scenario.until.0 + DONE_WITHIN;
        while self.now < latest && !self.is_over() {
            let wake = self.begun + self.replica.wake_at().0 * self.scenario.rate();
            let mut wake = wake.next_multiple_of(self.scenario.step);
            let idle = self.is_idle();
            if idle {
                wake = wake.max(self.now + self.idle_step());
            }
            let next = self.queue.first_key_value().map_or(u64::MAX, |((at, _), _)| *at);
            self.now = wake.min(next).max(self.now);
            while let Some(entry) = self.queue.first_entry().filter(|entry| entry.key().0 <= self.now) {
                let what = entry.remove();
                self.outcome.events += 1;
                self.happens(what);
            }
            if idle && self.looks_ahead() {
                // A policy with schedules or forecasts may buy machines before photos arrive. But an idle replica would
                // rarely plan, because the simulation skips most of its ticks. Report prices to make it plan.
                self.tell_prices();
            }
            self.handle();
            self.times_notices();
            self.notes_moment();
            self.keeps_nothing();
            self.cloud.forgets(self.now);
        }
        Ok(self.sum_up())
    }

    /// Ends the spare machines (those kept stopped for the next burst) once all photos are finished, since no burst
    /// follows.
    fn keeps_nothing(&mut self) {
        let over = self.now > self.scenario.until.0 && self.open == 0;
        if !over || self.released || self.scenario.policy.spares.is_none() {
            return;
        }
        self.released = true;
        self.steer(BuyingPolicy {
            spares: None,
            ..self.scenario.policy.clone()
        });
    }

    fn steer(&mut self, scaling: BuyingPolicy) {
        // Photos arrive only once per time step. The policy must not mistake the gap between two steps for the end of a
        // burst, so make it wait for at least `PAUSE` steps.
        let scaling = BuyingPolicy {
            again: scaling.again.max(PAUSE * self.scenario.step),
            ..scaling
        };
        let command = Command::Steer {
            scaling: Box::new(scaling),
            check: None,
        };
        self.ask(
            Asker::Steer,
            Request::command(command).expect("a client's command"),
        );
    }

    fn is_over(&self) -> bool {
        self.now > self.scenario.until.0
            && self.open == 0
            && self.cloud.live().next().is_none()
            && self.replica.state().launches.live_count() == 0
    }

    fn handle(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let mono = Mono((self.now - self.begun) / self.scenario.rate());
            if self.inputs.is_empty() && self.replica.wake_at() > mono {
                return;
            }
            let now = Now {
                mono,
                wall: Time(self.now),
            };
            let inputs = std::mem::take(&mut self.inputs);
            let out = self.replica.handle(now, &mut inputs.into_iter());
            self.carry_out(out);
        }
        panic!("the replica does not come to rest");
    }

    fn carry_out(&mut self, out: Output) {
        if let Some(persist) = out.persist.filter(|persist| persist.id != PersistId(0)) {
            self.inputs.push(Input::Persisted(persist.id));
        }
        if let Some(mut seen) = out.plan {
            // If a baseline decides what to buy, hide the fleet from our policy, so that the policy buys nothing.
            let fleet = self.buying.as_ref().and_then(|_| seen.fleet.take());
            let mut plan = plan(&rebound_core::plan::PlacementLimits::default(), &seen);
            if let (Some(buying), Some(fleet)) = (&mut self.buying, &fleet) {
                plan.scale = buying.scale(seen.at, seen.now, fleet);
                self.outcome.capped |= buying.capped;
            }
            self.inputs.push(Input::Planned(plan));
        }
        for (ask, answer) in out.replies {
            self.answered(ask, answer);
        }
        for (worker, desired) in out.desired {
            if let Some(at) = self.of_worker.get(&worker).copied() {
                self.hands[at].told(desired, self.now);
                self.hand_works(at);
            }
        }
        for worker in out.hang_up {
            // The worker's session has ended, so the worker joins again.
            if let Some(at) = self.of_worker.remove(&worker) {
                self.hands[at].session = None;
                self.joins(at);
            }
        }
        for (id, call) in out.calls {
            let way = self.cloud.way();
            self.at(self.now + way, Happening::Called(id, Box::new(call)));
        }
        for event in out.events {
            self.note(event);
        }
        // Set the policy only after the cluster is initialised: the policy may need a newer cluster version than an
        // uninitialised cluster has.
        let has_begun = self.replica.state().meta().cluster != ClusterId::default();
        if !self.steered && has_begun && self.replica.status().ready {
            self.steered = true;
            self.steer(self.scenario.policy.clone());
            self.tell_prices();
        }
    }

    fn ask(&mut self, asker: Asker, request: Request) {
        self.number += 1;
        let ask = AskId(self.number);
        self.asks.insert(ask, asker);
        let question = Question {
            is_tenant: false,
            ask,
            by: Caller {
                environment: "default".into(),
                actor: "planner".into(),
                from: String::new(),
            },
            trace: TraceId::default(),
            timeout: None,
            request,
        };
        self.inputs.push(Input::Client(Box::new(question)));
    }

    fn answered(&mut self, ask: AskId, answer: Result<Answer, Refused>) {
        match (self.asks.remove(&ask), answer) {
            (
                Some(Asker::Submit(batch, at)),
                Ok(Answer::Applied {
                    reply: Reply::Opened { job, .. },
                    ..
                }),
            ) => {
                self.jobs.insert(job, Job::new(batch, at, self.scenario.deadline));
            }
            (Some(Asker::Hand(at)), Ok(Answer::Welcome { worker, .. })) => {
                self.hands[at].welcome(worker, self.now);
                self.of_worker.insert(worker, at);
                self.repeats_notice(at, worker);
                self.hand_works(at);
            }
            (Some(Asker::Hand(at)), _) => self.joins(at),
            (Some(Asker::Submit(batch, at)), Err(refused)) => {
                // Submit again a little later, like real clients.
                let after = match &refused {
                    Refused::Overloaded { retry_after, .. }
                    | Refused::Rejected(Rejected::Full { retry_after, .. }) => {
                        micros(*retry_after) * self.scenario.rate()
                    }
                    Refused::Rejected(rejected) => panic!("a submit was rejected: {rejected}"),
                    _ => SECOND,
                };
                self.outcome.submits_refused += 1;
                self.at(self.now + after.max(1), Happening::Submit(batch, Some(at)));
            }
            _ => {}
        }
    }

    fn joins(&mut self, at: usize) {
        let hand = &self.hands[at];
        let Some(instance) = self
            .cloud
            .instances
            .get(&hand.machine)
            .filter(|one| one.is_live() && !hand.over)
        else {
            return;
        };
        let Some((facts, slots)) = slots(&self.catalogue, &instance.pool.instance_type) else {
            return;
        };
        let join = Join {
            name: hand.machine.0.clone(),
            nonce: at as u64 + 1,
            slots,
            resources: Resources {
                milli_cpu: facts.vcpu.saturating_mul(1_000),
                memory_mib: facts.memory_mib,
                gpus: facts.gpus,
            },
            pool: instance.pool.clone(),
            recognisers: vec![Recogniser {
                name: RECOGNISER.into(),
                digest: Vec::new(),
            }],
            version: "play".into(),
            up: self.now.saturating_sub(instance.runs),
        };
        let join = Box::new(join);
        self.ask(Asker::Hand(at), Request::Hello { join, session: None });
    }

    fn hand_works(&mut self, at: usize) {
        let now = self.now;
        let hand = &mut self.hands[at];
        let says = hand.work(now);
        let (wake, session) = (hand.wake, hand.session);
        if let Some(worker) = session {
            let spoken = says.into_iter().map(|report| Input::Worker { worker, report });
            self.inputs.extend(spoken);
        }
        self.wakes(at, wake);
    }

    /// Queues a worker's next event, unless an earlier one is queued already. Times are rounded up to whole steps, so
    /// that the reports of workers are processed together, as on a real server.
    fn wakes(&mut self, at: usize, wake: u64) {
        let wake = match wake {
            u64::MAX => return,
            wake => wake.next_multiple_of(self.scenario.step),
        };
        if wake < self.hands[at].queued {
            self.hands[at].queued = wake;
            self.at(wake, Happening::Hand(at));
        }
    }

    fn happens(&mut self, what: Happening) {
        match what {
            Happening::Submit(batch, asked) => self.submits(batch, asked),
            Happening::Prices => self.prices(),
            Happening::Room(pool, room) => self.has_room(pool, room),
            Happening::Called(id, call) => self.called(id, &call),
            Happening::Answered(call, outcome) => {
                let outcome = *outcome;
                self.inputs.push(Input::CloudDone { call, outcome });
            }
            Happening::Boots(machine) => self.boots(machine),
            Happening::Dies(machine) => self.dies(&machine),
            Happening::Hand(at) => {
                self.hands[at].queued = u64::MAX;
                let wake = self.hands[at].wake;
                // The worker's wake time may have been postponed since this event was queued. If so, queue a new event.
                match wake <= self.now {
                    true => self.hand_works(at),
                    false => self.wakes(at, wake),
                }
            }
            Happening::Noticed(machine, at) => self.notices(&machine, at),
            Happening::Taken(machine) => self.taken(&machine),
        }
    }

    /// Reports prices to the cluster if one has changed, or if the last report is too old. While the cluster is idle,
    /// reports may be older.
    fn prices(&mut self) {
        let now = Time(self.now);
        let changed = self.scenario.market.spot.iter().any(|(pool, steps)| {
            let behind = steps.partition_point(|step| step.at <= now);
            self.told.get(pool).is_none_or(|told| *told < behind)
        });
        if changed || !self.is_idle() || self.now >= self.told_at + IDLE_TOLD {
            self.tell_prices();
        }
    }

    fn tell_prices(&mut self) {
        let now = Time(self.now);
        self.told_at = self.now;
        let mut told = Vec::new();
        for (pool, steps) in &self.scenario.market.spot {
            let behind = steps.partition_point(|step| step.at <= now);
            let from = self.told.entry(pool.clone()).or_insert(behind.saturating_sub(64));
            for step in &steps[(*from).min(behind)..behind] {
                told.push(Told {
                    pool: pool.clone(),
                    at: step.at,
                    micros: step.price.0 as i64,
                    line: 0,
                });
            }
            *from = behind;
            if let Some(step) = behind.checked_sub(1).and_then(|at| steps.get(at)) {
                self.cloud.prices.insert(pool.clone(), step.price);
            }
        }
        self.teller.hear(&told, now);
        let learnt = Experience::of(self.replica.state(), Vec::new());
        self.teller.learn(&learnt, now);
        let market = Arc::new(self.teller.market(now));
        self.inputs.push(Input::Market(market));
    }

    fn note(&mut self, event: Event) {
        self.outcome.capped |= event.fact.cap().is_some();
        match &event.fact {
            Fact::Recorded { first, count, .. } => {
                if let Some(job) = event.job {
                    self.recorded(job, *first, *count);
                }
                return;
            }
            Fact::Launched { .. } => self.outcome.launches += 1,
            Fact::PoolDear { .. } => self.outcome.rebounds += 1,
            Fact::Braked { .. } => self.outcome.brakes += 1,
            Fact::SpareStarting { .. }
            | Fact::SpareStopping { .. }
            | Fact::MachineStopped { .. }
            | Fact::MachineGone { .. }
            | Fact::MachineKnown { .. }
            | Fact::MachineRunning { .. }
            | Fact::MachineEnding { .. }
            | Fact::PoolClosed { .. }
            | Fact::MachineNoticed { .. }
            | Fact::LaunchSettled { .. }
            | Fact::LaunchDropped { .. }
            | Fact::Short { .. } => {}
            _ => return,
        }
        self.outcome.story.push((event.at, event.fact));
    }

    fn sum_up(mut self) -> Outcome {
        self.counts_unended();
        // Calculate two bills: one with the policy's billing terms, and one that is comparable with the lower bound on
        // cost.
        let terms = &self.scenario.policy.billing;
        let paid = &self.scenario.policy.commitments;
        let by = |terms| cost_by(terms, paid, &self.cloud, &self.scenario.market, Time(self.now));
        let (bill, plain) = (by(terms), by(&least::terms(self.scenario)));
        let ages = self.ages.iter().map(|(age, count)| (age * AGE_STEP, *count));
        let state = self.replica.state();
        let books = state.books(Time(self.now));
        let ready = state.pools.iter().max_by_key(|(_, record)| record.started);
        Outcome {
            ledger_micro_usd: books.hours.iter().map(|(_, hour)| hour.money).sum(),
            micro_usd: bill.micro_usd,
            split: split(&bill, &self.cloud, &self.hands, Time(self.now)),
            bought: bought(&bill),
            plain_micro_usd: plain.micro_usd,
            on_demand_micro_usd: bill.on_demand_micro_usd,
            machines: bill.lines.len() as u64,
            interruptions: self.interrupted.len() as u64,
            ready_us: ready.and_then(|(_, record)| record.ready_p90()),
            age: Aged::of(ages.collect()),
            days: days(self.scenario, &bill, &self.outcome.late_by_wave),
            bill,
            ..self.outcome
        }
    }
}

fn replica(begun: u64, scenario: &Scenario) -> Replica {
    let id = ReplicaId(1);
    let mut config = Config::new(id, vec![Founder::named(id)], ClusterId("play".into()));
    config.election = Election::Seeded(scenario.seed);
    config.clock_rate = scenario.rate();
    config.tick = config.tick.max(scenario.step / scenario.rate());
    config.log_keep = LOG_KEPT;
    config.keeps = false;
    // Nobody reads results here, and a simulation may cover months. So delete ended jobs early.
    config.settings.retention = KEPT;
    config.settings.key_for = KEPT;
    let state = State::load(std::iter::empty::<(&[u8], &[u8])>()).expect("nothing is readable");
    let recovered = Recovered {
        hard_state: None,
        compacted: (0, 0),
        entries: Vec::new(),
        state,
    };
    let now = Now {
        mono: Mono(0),
        wall: Time(begun),
    };
    Replica::recover(config, recovered, now).expect("an empty disk is good")
}
