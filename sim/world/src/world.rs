//! The world: hosts, network, disks and people on one virtual clock, in µs. One thread takes events from one heap;
//! events at the same time keep the order in which they were scheduled. Start with [`World::run`].
//!
//! A server or agent begins a new `epoch` whenever it starts, stops or crashes. Events carry the life that they are
//! meant for; later lives ignore them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use rebound_core::replica::{Config, Election};
use rebound_core::state::Founder;
use rebound_core::state::uploads::UploadedFile;
use rebound_core::types::*;
use rebound_proto::v1;
use rebound_sim::model::PLAIN;
use rebound_sim::rng::Rng;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::agents::{Agent, Stream};
use crate::check::Checks;
use crate::clients::Client;
use crate::crash_points::CrashPoint;
use crate::faults::{FaultFilter, FaultKind, Faults};
use crate::history::Call;
use crate::history::job;
use crate::hosts::{Clocks, Server};
use crate::net::{FIRST_AGENT, Net};
use crate::trace::{Sink, Trace};

mod access;
mod agents;
mod backup;
mod billing;
mod break_hosts;
mod break_links;
pub(crate) mod bulk;
mod buying;
mod chores;
mod clients;
mod coverage;
mod event;
mod extra_reads;
mod finish;
mod handshake;
pub(crate) mod intake;
mod lies;
mod liveness;
mod lookups;
mod members;
mod outdated_plans;
mod persist;
mod pushes;
mod readers;
mod reports;
mod rolls;
mod serve;
mod sign_in;
mod sleep;
mod snapshots;
mod storm;
mod streams;
mod tenants;
mod transfer;
mod uploads;
mod versions;
mod visits;

pub(crate) use event::SimEvent;
pub use finish::Outcome;
use serve::Requester;
use storm::PlannedCrash;

/// How many times each counted event happened, by name.
pub type Counters = BTreeMap<&'static str, u64>;

/// All calls about one client's job, by this client and by others. After the run they are checked for linearizability.
pub(crate) type Calls = Vec<Call<job::Op, job::Answer>>;

/// One simulated cluster with its agents, clients, network and faults.
pub struct World {
    /// The seed of this run.
    pub seed: u64,
    /// What was drawn from the seed: load, faults, limits, cloud and queue.
    pub faults: Faults,
    /// How many times each counted event happened, by name.
    pub counters: Counters,
    /// The invariants, checked during the run.
    pub checks: Checks,
    trace: Trace,
    now: u64,
    heap: BinaryHeap<Reverse<(u64, u64)>>,
    events: BTreeMap<u64, SimEvent>,
    next_number: u64,
    pub(crate) servers: Vec<Server>,
    pub(crate) agents: Vec<Agent>,
    pub(crate) clients: Vec<Client>,
    /// Calls about each client's job, by the client and by others.
    calls: Vec<Calls>,
    /// A counter that orders the beginnings and ends of calls.
    moment: u64,
    net: Net,
    requests: BTreeMap<(u64, RequestId), Requester>,
    /// Unanswered reads, each with the highest log index that any server knew to be committed when the read was sent.
    /// The answer must reflect the log at least up to that index.
    reads: BTreeMap<(u64, RequestId), Index>,
    next_request: u64,
    next_stream: u64,
    /// Streams of the workers that a server has welcomed, by server and worker.
    streams: BTreeMap<(u64, WorkerId), (usize, Stream)>,
    /// The streams that lost a message, each by its number.
    torn: BTreeSet<u64>,
    /// Job specs that servers have already sent on each stream.
    sent: BTreeMap<u64, rebound_core::codec::agent::SentCache>,
    /// Suspect photos that recognisers are working on, by job and task. Each value holds the agent, the agent's `epoch`
    /// counter, and when the work began, in µs.
    suspects: BTreeMap<(u64, u64), (usize, u64, u64)>,
    /// When the last message of each stream arrives, for each direction, so that messages keep their order.
    busy: BTreeMap<(u64, bool), u64>,
    /// Results that agents reported recently. Lying agents (a kind of fault) make forged results from them.
    reported: Vec<v1::ResultRun>,
    assigned_in: BTreeMap<Fence, Term>,
    /// The new fences of runs that were taken from one worker and assigned to another.
    reassigned: BTreeSet<Fence>,
    last_term: Term,
    /// The handshakes (greetings) between servers so far. The key names both servers, each with its `epoch`. The value
    /// is the incarnation (the number of the disk) that the greeting server had then.
    met: BTreeMap<handshake::Met, u64>,
    operator: members::Operator,
    extra_reads: extra_reads::ExtraReads,
    armed: Vec<PlannedCrash>,
    next_point: usize,
    calm: bool,
    ended: bool,
    hash: u64,
    sync_rng: Rng,
    /// A random generator for each kind of fault, so that switching one kind off does not change how the others strike.
    fault_rng: BTreeMap<FaultKind, Rng>,
    client_rng: Rng,
    /// Draws sign-ins, uploads, rolls and the operator's chores.
    command_rng: Rng,
    /// The files that reps have stored.
    files: Vec<UploadedFile>,
    /// How many calls of replicas have reported events since the last full check of the replicated state.
    unchecked: u64,
    buying: Option<buying::Buying>,
    liveness: Option<liveness::Liveness>,
    intake: Option<intake::Intake>,
    /// What receivers of reports have got.
    received: reports::Received,
}

impl World {
    /// Creates the world of a seed, at time 0.
    pub fn new(seed: u64, filter: &FaultFilter) -> World {
        World::with_faults(seed, Faults::of_seed(&Rng::new(seed), filter))
    }

    fn with_faults(seed: u64, faults: Faults) -> World {
        let root = Rng::new(seed);
        let load = faults.load.clone();
        let members: Vec<ReplicaId> = (1..=load.servers).map(ReplicaId).collect();
        let founders: Vec<Founder> = members.iter().copied().map(Founder::named).collect();
        let mut clocks = root.branch("clocks");
        let mut builds = root.branch("builds");
        let all_old = builds.chance(600_000);
        let servers = members.iter().map(|id| {
            let mut config = Config::new(*id, founders.clone(), ClusterId("sim".into()));
            config.election = Election::Seeded(seed);
            config.log_keep = faults.log_keep();
            config.has_archive = root.branch("archives").chance(400_000);
            config.settings = faults.settings();
            // Compute the state's digest after every entry, so that servers that have applied the same entries can be
            // compared. A seed with extreme limits may draw another interval.
            config.limits.digest_every = 1;
            config.limits.retire_after = 0;
            config.limits.bundling = crate::faults::extremes::SMALL_BUNDLES;
            if let Some(extremes) = &faults.extremes {
                config.limits = extremes.limits.clone();
                config.placement = extremes.policy;
            }
            if faults.of(FaultKind::Versions).is_some() {
                config.build = versions::first_build(&mut builds, all_old);
            }
            let drift = faults.ppm(FaultKind::Clock);
            let drift_ppm = clocks.within(0, 2 * drift) as i64 - drift as i64;
            Server::new(config, Clocks { drift_ppm, ahead: 0 })
        });
        let servers = servers.collect();
        let slow = |rng: &mut Rng| rng.chance(faults.ppm(FaultKind::SlowAgent));
        let mut nature = root.branch("agents");
        let mut agent = |n: u64| {
            let slower = if slow(&mut nature) { 10 } else { 1 };
            let rng = root.branch(&format!("agent {n}"));
            Agent::new(FIRST_AGENT + n, load.slots, load.spool, slower, rng)
        };
        let agents = (0..load.agents).map(&mut agent).collect();
        let mut people = root.branch("clients");
        let clients: Vec<Client> = (0..load.jobs)
            .map(|n| {
                let begins = load.begins(&mut people);
                let mut client = Client::draw(n, begins, load.servers, &mut people);
                client.shares_key = load.tenants.len() > 1;
                client
            })
            .collect();
        let mut checks = Checks::new(faults.settings());
        for tenant in &load.tenants {
            checks.allow_quota(tenant.name, PLAIN);
        }
        let weather = faults.network_conditions();
        let dice = |(kind, ..): (FaultKind, _, _, _, _, _)| (kind, root.branch("storm").branch(kind.name()));
        World {
            seed,
            counters: Counters::new(),
            checks,
            trace: Trace::default(),
            now: 0,
            heap: BinaryHeap::new(),
            events: BTreeMap::new(),
            next_number: 0,
            servers,
            agents,
            calls: vec![Calls::new(); clients.len()],
            clients,
            moment: 0,
            net: Net::new(weather, root.branch("net")),
            requests: BTreeMap::new(),
            reads: BTreeMap::new(),
            next_request: 1,
            next_stream: 1,
            streams: BTreeMap::new(),
            torn: BTreeSet::new(),
            sent: BTreeMap::new(),
            suspects: BTreeMap::new(),
            busy: BTreeMap::new(),
            reported: Vec::new(),
            assigned_in: BTreeMap::new(),
            reassigned: BTreeSet::new(),
            last_term: 0,
            met: BTreeMap::new(),
            operator: members::Operator::default(),
            extra_reads: extra_reads::ExtraReads::default(),
            armed: Vec::new(),
            next_point: root.branch("points").within(0, CrashPoint::ALL.len() as u64 - 1) as usize,
            calm: false,
            ended: false,
            hash: seed,
            sync_rng: root.branch("sync"),
            fault_rng: FaultKind::ALL.map(dice).into_iter().collect(),
            client_rng: root.branch("people"),
            command_rng: root.branch("commands"),
            files: Vec::new(),
            unchecked: 0,
            buying: faults
                .cloud
                .clone()
                .map(|drawn| buying::Buying::new(drawn, &root)),
            liveness: None,
            received: reports::Received::default(),
            intake: faults
                .visits
                .as_ref()
                .map(|visits| intake::Intake::new(visits, faults.load.storm, &root)),
            faults,
        }
    }

    /// Gives `sink` one line for each event, as it happens; see [`crate::trace`].
    pub fn traced(mut self, sink: Sink) -> World {
        self.trace = Trace::to(sink);
        self
    }

    fn begin(&mut self) {
        for server in 1..=self.count_servers() {
            self.start_server(server);
        }
        for agent in 0..self.agents.len() {
            self.start_agent(agent);
        }
        for client in 0..self.clients.len() {
            let (at, tries) = (self.clients[client].begins, self.clients[client].tries);
            self.schedule_at(at, SimEvent::ClientSends { client, tries });
        }
        self.schedule_at(0, SimEvent::Handshake);
        self.schedule_at(SECOND, SimEvent::Operate);
        self.schedule_at(SECOND, SimEvent::Probe);
        self.schedule_at(SECOND, SimEvent::Read);
        self.schedule_at(SECOND, SimEvent::ForeignCancel);
        self.schedule_at(self.faults.load.storm, SimEvent::Calm);
        self.begin_storm();
        self.begin_buying();
        self.begin_intake();
    }

    /// Runs the world until all has converged, or until an invariant is broken.
    pub fn run(mut self) -> Outcome {
        self.begin();
        self.run_events();
        self.finish()
    }

    fn run_events(&mut self) {
        while !self.ended && self.checks.violations.is_empty() {
            let Some(Reverse((at, number))) = self.heap.pop() else {
                break;
            };
            self.now = at;
            let event = self.events.remove(&number).expect("each number once");
            if let Some(until) = self.held_until(&event) {
                // Keep the event's number, so that delayed events keep their order.
                self.heap.push(Reverse((until, number)));
                self.events.insert(number, event);
                continue;
            }
            self.mix(&[at, number]);
            self.dispatch(event);
        }
    }

    /// Schedules an event for a time, or for now if that time has passed.
    pub(crate) fn schedule_at(&mut self, at: u64, event: SimEvent) {
        self.heap.push(Reverse((at.max(self.now), self.next_number)));
        self.events.insert(self.next_number, event);
        self.next_number += 1;
    }

    fn schedule_after(&mut self, us: u64, event: SimEvent) {
        self.schedule_at(self.now + us, event);
    }

    fn count(&mut self, what: &'static str) {
        *self.counters.entry(what).or_default() += 1;
        self.trace.note(self.now, what);
    }

    fn count_servers(&self) -> u64 {
        self.servers.len() as u64
    }

    fn host(&self, id: u64) -> &Server {
        &self.servers[id as usize - 1]
    }

    fn mix(&mut self, words: &[u64]) {
        for word in words {
            self.hash = xxh3_64_with_seed(&word.to_be_bytes(), self.hash);
        }
    }

    fn server(&mut self, id: u64) -> &mut Server {
        &mut self.servers[id as usize - 1]
    }
}
