//! Runs a scenario: a queue of events, and a single replica that receives them as inputs.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::command::Command;
use rebound_core::event::{Event, Fact};
use rebound_core::plan::plan;
use rebound_core::policy::BuyingPolicy;
use rebound_core::replica::{Answer, ClientRequest, Input, Output, Request};
use rebound_core::replica::{Config, Election, Recovered, Replica};
use rebound_core::reply::{CommandError, Reply, RequestError};
use rebound_core::state::Founder;
use rebound_core::state::State;
use rebound_core::state::visits::VisitCommand;
use rebound_core::types::*;
use rebound_core::write::Write as _;
use rebound_pricer::catalogue::Catalogue;
use rebound_pricer::tracker::MarketTracker;

mod idle;
mod machines;
mod notices;
mod outages;
mod photos;
mod prices;
#[cfg(test)]
mod quotes;
mod samples;
mod sum_up;
mod workers;

use super::worker::{Photos, SimWorker};
use super::{MarketError, Outcome, Scenario, Transport, market_setup};
use crate::baseline::Buying;
use crate::cloud::SimCloud;
use crate::rng::Rng;
use photos::{Batch, Job, batches};
use prices::PRICES_EVERY;

/// How long the cluster runs before the first photos may arrive, in µs.
pub(super) const START: u64 = 60 * SECOND;

/// How long a simulation may go on after `until`, in µs. `until` is the last moment at which a wave of photos may
/// begin. Photos of accepted jobs count as late if they are unfinished when the simulation ends.
pub(super) const DONE_WITHIN: u64 = 4 * 3_600 * SECOND;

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
enum SimEvent {
    /// A batch of photos is submitted. For a retry after a rejection, the second field is the time of the first
    /// attempt.
    Submit(Batch, Option<u64>),
    /// A command about a visit of this work.
    Visit(usize, Box<VisitCommand>),
    Outage(usize),
    Prices,
    Capacity(Pool, u32),
    Called(CallId, Box<CloudCall>),
    Answered(CallId, Box<CloudOutcome>),
    Boots(InstanceId),
    Dies(InstanceId),
    Worker(usize),
    Noticed(InstanceId, u64),
    Taken(InstanceId),
}

enum Requester {
    Operator,
    Submit(Batch, u64),
    Worker(usize),
}

/// A running simulation.
pub struct Simulation<'a> {
    scenario: &'a Scenario,
    begun: u64,
    now: u64,
    replica: Replica,
    tracker: MarketTracker,
    cloud: SimCloud,
    catalogue: Catalogue,
    /// The baseline that decides instead of the policy.
    buying: Option<Buying>,
    /// The scenario's policy, with its recognisers' names.
    policy: BuyingPolicy,
    /// Resources that a photo of each work needs.
    takes: Vec<Resources>,
    queue: BTreeMap<(u64, u64), SimEvent>,
    number: u64,
    inputs: Vec<Input>,
    requests: BTreeMap<RequestId, Requester>,
    workers: Vec<SimWorker>,
    of_machine: BTreeMap<InstanceId, usize>,
    of_worker: BTreeMap<WorkerId, usize>,
    jobs: BTreeMap<JobId, Job>,
    open: u64,
    ages: BTreeMap<u64, u64>,
    /// For each wave: when its last photo came, and its last result.
    wave_ends: Vec<(u64, u64)>,
    /// A checksum of the measured speeds that the pricer knows.
    speeds_sent: u64,
    prices_sent_at: u64,
    policy_set: bool,
    /// Whether the policy was told to keep no more spare machines, which happens once the last photo is finished.
    released: bool,
    rng: Rng,
    outcome: Outcome,
    first_submit: Option<u64>,
    last_submit: u64,
    interrupted: BTreeSet<InstanceId>,
    /// Stopped machines that are starting again, and when each begins to run.
    starting: BTreeMap<InstanceId, u64>,
    notices: notices::Notices,
    /// Passes calls to the cloud, and may lose them on the way. `None` if calls reach the cloud directly.
    pub(super) transport: Option<&'a mut Transport<'a>>,
}

/// Ages of photos are rounded up to a multiple of this, in µs.
const AGE_STEP: u64 = 10 * MILLISECOND;

impl<'a> Simulation<'a> {
    pub fn new(scenario: &'a Scenario) -> Result<Simulation<'a>, MarketError> {
        let begun = scenario.from.0.saturating_sub(START);
        let tracker = MarketTracker::new(market_setup(scenario)?)?;
        let catalogue = Catalogue::built_in()?;
        let takes =
            Vec::from_iter((0..scenario.works.len()).map(|work| scenario.resources_of(work, &catalogue)));
        let rng = Rng::new(scenario.seed);
        let mut simulation = Simulation {
            scenario,
            begun,
            now: begun,
            replica: replica(begun, scenario),
            tracker,
            cloud: SimCloud::new(scenario.behaviour.clone(), rng.branch("cloud")),
            catalogue,
            buying: scenario
                .baseline
                .as_ref()
                .map(|one| one.buyer(scenario))
                .transpose()?,
            policy: scenario.playable_policy()?,
            takes,
            queue: BTreeMap::new(),
            number: 0,
            inputs: Vec::new(),
            requests: BTreeMap::new(),
            workers: Vec::new(),
            of_machine: BTreeMap::new(),
            of_worker: BTreeMap::new(),
            jobs: BTreeMap::new(),
            open: 0,
            ages: BTreeMap::new(),
            wave_ends: vec![(0, 0); scenario.waves.len()],
            speeds_sent: 0,
            prices_sent_at: 0,
            policy_set: false,
            released: false,
            rng: rng.branch("machines"),
            outcome: Outcome::default(),
            first_submit: None,
            last_submit: scenario.from.0,
            interrupted: BTreeSet::new(),
            starting: BTreeMap::new(),
            notices: notices::Notices::default(),
            transport: None,
        };
        simulation.cloud.volume = scenario.policy.billing.volume;
        simulation.begin();
        Ok(simulation)
    }

    fn begin(&mut self) {
        self.outcome.late_by_wave = vec![0; self.scenario.waves.len()];
        self.outcome.requests = self.scenario.cluster.notices_take.map(|_| Default::default());
        let (mut delays, times) = (self.rng.branch("notices"), self.rng.branch("photos").any());
        for (wave, one) in self.scenario.waves.iter().enumerate() {
            self.open += one.photos;
            self.schedule_visit(wave);
            for (at, count) in batches(one, self.scenario.job_size(one.work), self.scenario.step) {
                let delay = self
                    .scenario
                    .cluster
                    .notices_take
                    .map_or(0, |(from, to)| delays.within(from, to));
                let seed = times.wrapping_add(self.number);
                self.at(
                    at + delay,
                    SimEvent::Submit(
                        Batch {
                            wave,
                            count,
                            seed,
                            delay,
                        },
                        None,
                    ),
                );
            }
        }
        let (from, until) = (self.begun, self.scenario.until.0 + DONE_WITHIN);
        let mut changes: BTreeSet<u64> = (from..until).step_by(PRICES_EVERY as usize).collect();
        for steps in self.scenario.market.spot.values() {
            let within = steps
                .iter()
                .map(|step| step.at.0)
                .filter(|at| (from..until).contains(at));
            changes.extend(within);
        }
        for at in changes {
            self.at(at, SimEvent::Prices);
        }
        for (at, outage) in self.scenario.outages.iter().enumerate() {
            self.at(outage.from.0, SimEvent::Outage(at));
        }
        let capacities = self.scenario.market.capacities.clone();
        for (pool, steps) in capacities {
            for (at, room) in steps {
                self.at(at.0.max(from), SimEvent::Capacity(pool.clone(), room));
            }
        }
    }

    fn at(&mut self, at: u64, what: SimEvent) {
        self.number += 1;
        self.queue.insert((at.max(self.now), self.number), what);
    }

    /// Runs until all photos are finished and all machines gone, or the time limit is reached.
    pub fn run(mut self) -> Result<Outcome, MarketError> {
        self.run_until(self.scenario.until.0 + DONE_WITHIN);
        self.sum_up()
    }

    fn run_until(&mut self, latest: u64) {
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
                self.dispatch(what);
            }
            if idle && self.looks_ahead() {
                // A policy with schedules or forecasts may buy machines before photos arrive. But an idle replica would
                // rarely plan, because the simulation skips most of its ticks. Report prices to make it plan.
                self.send_prices();
            }
            self.handle();
            self.send_new_speeds();
            self.time_notices();
            self.record_sample();
            self.release_spares();
            self.cloud.archive_ended(self.now);
        }
    }

    /// Ends the spare machines (those kept stopped for the next burst) once all photos are finished, since no burst
    /// follows.
    fn release_spares(&mut self) {
        let over = self.now > self.scenario.until.0 && self.open == 0;
        if !over || self.released || self.scenario.policy.spares.is_none() {
            return;
        }
        self.released = true;
        self.set_policy(BuyingPolicy {
            spares: None,
            ..self.policy.clone()
        });
    }

    fn set_policy(&mut self, policy: BuyingPolicy) {
        // Photos arrive only once per time step. The policy must not mistake the gap between two steps for the end of a
        // burst, so make it wait for at least `PAUSE` steps.
        let policy = BuyingPolicy {
            again: policy.again.max(PAUSE * self.scenario.step),
            ..policy
        };
        let command = Command::SetPolicy {
            policy: Box::new(policy),
            check: None,
        };
        self.request(
            Requester::Operator,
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
            self.on_answer(ask, answer);
        }
        for (worker, desired) in out.desired {
            if let Some(at) = self.of_worker.get(&worker).copied() {
                let photos = |job| {
                    self.jobs.get(&job).map_or_else(Photos::default, |job| Photos {
                        work: self.scenario.waves[job.batch.wave].work,
                        seed: job.batch.seed,
                    })
                };
                self.workers[at].on_desired(desired, self.now, photos);
                self.run_worker(at);
            }
        }
        for worker in out.disconnect {
            // The worker's session has ended, so the worker joins again.
            if let Some(at) = self.of_worker.remove(&worker) {
                self.workers[at].session = None;
                self.join_worker(at);
            }
        }
        for (id, call) in out.calls {
            let way = self.cloud.latency();
            self.at(self.now + way, SimEvent::Called(id, Box::new(call)));
        }
        for event in out.events {
            self.record(event);
        }
        // Set the policy only after the cluster is initialised: the policy may need a newer cluster version than an
        // uninitialised cluster has.
        let has_begun = self.replica.state().meta().cluster != ClusterId::default();
        if !self.policy_set && has_begun && self.replica.status().ready {
            self.policy_set = true;
            self.set_policy(self.policy.clone());
            self.start_server_worker();
            self.send_prices();
        }
    }

    fn request(&mut self, requester: Requester, request: Request) {
        self.request_for(0, requester, request);
    }

    /// Makes a request in the environment of a work.
    fn request_for(&mut self, work: usize, requester: Requester, request: Request) {
        self.number += 1;
        let id = RequestId(self.number);
        self.requests.insert(id, requester);
        let client_request = ClientRequest {
            is_tenant: false,
            id,
            by: Caller {
                environment: self.scenario.works[work].environment.clone(),
                actor: "planner".into(),
                from: String::new(),
            },
            trace: TraceId::default(),
            timeout: None,
            request,
        };
        self.inputs.push(Input::Client(Box::new(client_request)));
    }

    fn on_answer(&mut self, ask: RequestId, answer: Result<Answer, RequestError>) {
        match (self.requests.remove(&ask), answer) {
            (
                Some(Requester::Submit(batch, at)),
                Ok(Answer::Applied {
                    reply: Reply::Opened { job, .. },
                    ..
                }),
            ) => {
                // A sleep moves the deadline.
                let due = self
                    .replica
                    .state()
                    .jobs
                    .get(job)
                    .and_then(|(_, job)| job.deadline);
                let work = self.scenario.waves[batch.wave].work;
                let deadline = due.map_or(self.scenario.deadline_of(work), |due| due.0 - at);
                self.jobs.insert(job, Job::new(batch, at, deadline));
            }
            (Some(Requester::Worker(at)), Ok(Answer::Welcome { worker, .. })) => {
                self.workers[at].welcome(worker, self.now);
                self.of_worker.insert(worker, at);
                self.repeat_notice(at, worker);
                self.run_worker(at);
            }
            (Some(Requester::Worker(at)), _) => self.join_worker(at),
            (Some(Requester::Submit(batch, at)), Err(refused)) => {
                // Submit again a little later, like real clients.
                let after = match &refused {
                    RequestError::Overloaded { retry_after, .. }
                    | RequestError::Rejected(CommandError::Full { retry_after, .. }) => {
                        micros(*retry_after) * self.scenario.rate()
                    }
                    RequestError::Rejected(rejected) => panic!("a submit was rejected: {rejected}"),
                    _ => SECOND,
                };
                self.outcome.submits_refused += 1;
                self.at(self.now + after.max(1), SimEvent::Submit(batch, Some(at)));
            }
            _ => {}
        }
    }

    fn dispatch(&mut self, what: SimEvent) {
        match what {
            SimEvent::Submit(batch, asked) => self.submit(batch, asked),
            SimEvent::Visit(work, command) => {
                self.request_for(work, Requester::Operator, command.into_request())
            }
            SimEvent::Outage(at) => self.begin_outage(&self.scenario.outages[at]),
            SimEvent::Prices => self.prices(),
            SimEvent::Capacity(pool, room) => self.set_capacity(pool, room),
            SimEvent::Called(id, call) => self.on_call(id, &call),
            SimEvent::Answered(call, outcome) => {
                let outcome = *outcome;
                self.inputs.push(Input::CloudDone { call, outcome });
            }
            SimEvent::Boots(machine) => self.on_boot(machine),
            SimEvent::Dies(machine) => self.on_boot_failure(&machine),
            SimEvent::Worker(at) => {
                self.workers[at].queued = u64::MAX;
                let wake = self.workers[at].wake;
                // The worker's wake time may have been postponed since this event was queued. If so, queue a new event.
                if wake <= self.now {
                    self.run_worker(at);
                } else {
                    self.schedule_wake(at, wake);
                }
            }
            SimEvent::Noticed(machine, at) => self.on_notice(&machine, at),
            SimEvent::Taken(machine) => self.on_reclaim(&machine),
        }
    }

    fn record(&mut self, event: Event) {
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
        self.outcome.machine_events.push((event.at, event.fact));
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
