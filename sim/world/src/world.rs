//! The world: hosts, network, disks and people on one virtual clock, in µs. One thread takes events from one heap;
//! events at the same time keep the order in which they were scheduled. Start with [`World::run`].
//!
//! A server or agent begins a new `life` whenever it starts, stops or crashes. Events carry the life that they are
//! meant for; later lives ignore them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use bytes::Bytes;
use rebound_agent::machine::Input as AgentInput;
use rebound_core::plan::Plan;
use rebound_core::replica::{Answer, Input, Question};
use rebound_core::replica::{Config, Election};
use rebound_core::reply::Refused;
use rebound_core::state::Founder;
use rebound_core::types::*;
use rebound_proto::v1;
use rebound_sim::model::PLAIN;
use rebound_sim::rng::Rng;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::agents::{Agent, Stream};
use crate::check::Checks;
use crate::clients::Client;
use crate::disk::Image;
use crate::faults::{Choice, Faults, Kind};
use crate::history::Call;
use crate::history::job;
use crate::hosts::{Clocks, Server};
use crate::net::{FIRST_AGENT, Net};
use crate::points::Point;
use crate::trace::{Tell, Trace};

mod access;
mod backup;
mod books;
mod break_hosts;
mod break_links;
pub(crate) mod buying;
mod finish;
mod greet;
mod handover;
pub(crate) mod intake;
mod lies;
mod lookers;
mod members;
mod notes;
mod people;
mod persist;
mod readers;
mod reports;
mod serve;
mod snapshots;
mod staff;
mod storm;
mod streams;
mod tenants;
mod versions;
mod visits;

pub use finish::Outcome;
use serve::Asker;
use storm::Armed;

/// An event in the simulated world.
pub(crate) enum Happening {
    /// A raft message arrives at a server.
    Peer {
        from: u64,
        to: u64,
        bytes: Bytes,
    },
    /// The timer of a server's replica fires.
    Wake {
        server: u64,
        life: u64,
    },
    /// A server handles the inputs that have gathered in its inbox.
    Gathered {
        server: u64,
        life: u64,
    },
    /// Somebody asks a server to commit an entry, to see whether the cluster takes writes.
    Probe,
    /// The data that a replica asked to persist has become durable on its server's disk.
    Synced {
        server: u64,
        life: u64,
        order: u64,
        id: PersistId,
        installs: bool,
        sends: Vec<(ReplicaId, Bytes)>,
    },
    /// A server's policy has computed a plan.
    Planned {
        server: u64,
        life: u64,
        plan: Plan,
    },
    /// A server sends a visit's report again, unless the log says by now that the report was sent.
    Resend(reports::Resend),
    /// A server has sent half of a snapshot. It may crash at this point.
    SnapshotHalf {
        server: u64,
        life: u64,
    },
    /// A snapshot arrives at a server, whole or cut short.
    Snapshot {
        whole: bool,
        from: u64,
        from_life: u64,
        to: u64,
        message: Bytes,
        image: Box<Image>,
    },
    /// A server learns whether the snapshot that it sent has arrived.
    SnapshotDone {
        server: u64,
        life: u64,
        to: ReplicaId,
        ok: bool,
    },
    /// An agent's timer fires.
    AgentWake {
        agent: usize,
        life: u64,
    },
    /// An agent connects to the next server.
    Connect {
        agent: usize,
        life: u64,
    },
    /// A message from a server arrives at an agent.
    ToAgent {
        agent: usize,
        stream: Stream,
        message: Box<v1::ServerMessage>,
    },
    /// A message from an agent arrives at its server.
    ToServer {
        agent: usize,
        stream: Stream,
        message: Box<v1::AgentMessage>,
    },
    /// The leader sends a keep-alive message on an agent's stream.
    KeepAlive {
        agent: usize,
        stream: Stream,
        worker: WorkerId,
    },
    /// An agent whose stream is relayed by another server tries to reach the leader directly.
    TryDirect {
        agent: usize,
        stream: Stream,
    },
    /// An agent learns that its stream is gone.
    Broken {
        agent: usize,
        stream: Stream,
    },
    /// An agent's fetch of a photo, or its recognition, has ended.
    Worked {
        agent: usize,
        life: u64,
        input: Box<AgentInput>,
    },
    /// A client sends a request, for the first time or as a retry.
    Ask {
        client: usize,
        tries: u64,
    },
    /// A paused server resumes and reads a request that arrived during the pause.
    Asked {
        server: u64,
        life: u64,
        question: Box<Question>,
    },
    /// A client receives an answer.
    Answered {
        client: usize,
        tries: u64,
        answer: Box<Result<Answer, Refused>>,
    },
    /// Somebody reads a job (`Read`) or cancels one (`Meddle`).
    Read,
    Meddle,
    /// A caller other than the job's client receives an answer.
    CallAnswered {
        client: usize,
        call: usize,
        answer: Box<Result<Answer, Refused>>,
    },
    /// A fault of this kind strikes.
    Fault(Kind),
    /// The leader is cut off from the other servers, again and again until this time.
    Churn {
        until: u64,
    },
    /// A server starts again.
    Start {
        server: u64,
    },
    /// An agent starts again.
    StartAgent {
        agent: usize,
    },
    /// Servers greet each other again, as if their connections had been broken and renewed.
    Greet,
    /// The operator acts: it looks at the cluster's members, quotas and policy, and asks for changes.
    Operate,
    /// A removed or refused server stops for good.
    Dismissed {
        server: u64,
        life: u64,
    },
    /// A server stops or crashes after a leadership transfer has begun.
    Handover(handover::Step),
    /// Something happens in the cloud or to a bought machine.
    Buying(buying::Step),
    /// Something happens in the queue that announces photos, or to its readers.
    Intake(intake::Step),
    /// Undoes the network cut whose id is `reason`.
    Mend {
        reason: u64,
    },
    /// The storm ends: no more faults begin.
    Calm,
    /// Checks whether everything has converged, once the period of faults (the storm) has ended.
    Look,
}

/// How many times each counted event happened, by name.
pub type Counters = BTreeMap<&'static str, u64>;

/// All calls about one client's job, by this client and by others. After the run they are checked for linearizability.
pub(crate) type Calls = Vec<Call<job::Ask, job::Answer>>;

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
    happenings: BTreeMap<u64, Happening>,
    next_number: u64,
    pub(crate) servers: Vec<Server>,
    pub(crate) agents: Vec<Agent>,
    pub(crate) clients: Vec<Client>,
    /// Calls about each client's job, by the client and by others.
    calls: Vec<Calls>,
    /// A counter that orders the beginnings and ends of calls.
    moment: u64,
    net: Net,
    asks: BTreeMap<(u64, AskId), Asker>,
    /// Unanswered reads, each with the highest log index that any server knew to be committed when the read was sent.
    /// The answer must reflect the log at least up to that index.
    reads: BTreeMap<(u64, AskId), Index>,
    next_ask: u64,
    next_stream: u64,
    /// Streams of the workers that a server has welcomed, by server and worker.
    streams: BTreeMap<(u64, WorkerId), (usize, Stream)>,
    /// The streams that lost a message, each by its number.
    torn: BTreeSet<u64>,
    /// Job specs that servers have already sent on each stream.
    said: BTreeMap<u64, rebound_core::codec::agent::Said>,
    /// Suspect photos that recognisers are working on, by job and task. Each value holds the agent, the agent's `life`
    /// counter, and when the work began, in µs.
    suspects: BTreeMap<(u64, u64), (usize, u64, u64)>,
    /// When the last message of each stream arrives, for each direction, so that messages keep their order.
    busy: BTreeMap<(u64, bool), u64>,
    /// Results that agents reported recently. Lying agents (a kind of fault) make forged results from them.
    reported: Vec<v1::ResultRun>,
    given_in: BTreeMap<Given, Term>,
    /// The new fences of runs that were taken from one worker and assigned to another.
    regiven: BTreeSet<Given>,
    last_term: Term,
    /// The handshakes (greetings) between servers so far. The key names both servers, each with its `life`. The value
    /// is the incarnation (the number of the disk) that the greeting server had then.
    met: BTreeMap<greet::Met, u64>,
    operator: members::Operator,
    lookers: lookers::Known,
    armed: Vec<Armed>,
    next_point: usize,
    calm: bool,
    ended: bool,
    hash: u64,
    sync_rng: Rng,
    /// A random generator for each kind of fault, so that switching one kind off does not change how the others strike.
    dice: BTreeMap<Kind, Rng>,
    people_rng: Rng,
    /// How many calls of replicas have reported events since the last full check of the replicated state.
    unchecked: u64,
    buying: Option<buying::Buying>,
    intake: Option<intake::Intake>,
    /// What receivers of reports have got.
    received: reports::Received,
}

impl World {
    /// Creates the world of a seed, at time 0.
    pub fn new(seed: u64, choice: &Choice) -> World {
        let root = Rng::new(seed);
        let faults = Faults::of_seed(&root, choice);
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
            config.settings = faults.settings();
            // Compute the state's digest after every entry, so that servers that have applied the same entries can be
            // compared. A seed with extreme limits may draw another interval.
            config.limits.digest_every = 1;
            if let Some(extremes) = &faults.extremes {
                config.limits = extremes.limits.clone();
                config.policy = extremes.policy;
            }
            if faults.of(Kind::Versions).is_some() {
                config.build = versions::first_build(&mut builds, all_old);
            }
            let drift = faults.ppm(Kind::Clock);
            let drift_ppm = clocks.within(0, 2 * drift) as i64 - drift as i64;
            Server::new(config, Clocks { drift_ppm, ahead: 0 })
        });
        let servers = servers.collect();
        let slow = |rng: &mut Rng| rng.chance(faults.ppm(Kind::SlowAgent));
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
            checks.may_have(tenant.name, PLAIN);
        }
        let weather = faults.weather();
        let dice = |(kind, ..): (Kind, _, _, _, _, _)| (kind, root.branch("storm").branch(kind.name()));
        World {
            seed,
            counters: Counters::new(),
            checks,
            trace: Trace::default(),
            now: 0,
            heap: BinaryHeap::new(),
            happenings: BTreeMap::new(),
            next_number: 0,
            servers,
            agents,
            calls: vec![Calls::new(); clients.len()],
            clients,
            moment: 0,
            net: Net::new(weather, root.branch("net")),
            asks: BTreeMap::new(),
            reads: BTreeMap::new(),
            next_ask: 1,
            next_stream: 1,
            streams: BTreeMap::new(),
            torn: BTreeSet::new(),
            said: BTreeMap::new(),
            suspects: BTreeMap::new(),
            busy: BTreeMap::new(),
            reported: Vec::new(),
            given_in: BTreeMap::new(),
            regiven: BTreeSet::new(),
            last_term: 0,
            met: BTreeMap::new(),
            operator: members::Operator::default(),
            lookers: lookers::Known::default(),
            armed: Vec::new(),
            next_point: root.branch("points").within(0, Point::ALL.len() as u64 - 1) as usize,
            calm: false,
            ended: false,
            hash: seed,
            sync_rng: root.branch("sync"),
            dice: Kind::ALL.map(dice).into_iter().collect(),
            people_rng: root.branch("people"),
            unchecked: 0,
            buying: faults
                .cloud
                .clone()
                .map(|drawn| buying::Buying::new(drawn, &root)),
            received: reports::Received::default(),
            intake: faults
                .visits
                .as_ref()
                .map(|visits| intake::Intake::new(visits, faults.load.storm, &root)),
            faults,
        }
    }

    /// Gives `tell` one line for each event, as it happens; see [`crate::trace`].
    pub fn traced(mut self, tell: Tell) -> World {
        self.trace = Trace::to(tell);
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
            self.at(at, Happening::Ask { client, tries });
        }
        self.at(0, Happening::Greet);
        self.at(SECOND, Happening::Operate);
        self.at(SECOND, Happening::Probe);
        self.at(SECOND, Happening::Read);
        self.at(SECOND, Happening::Meddle);
        self.at(self.faults.load.storm, Happening::Calm);
        self.begin_storm();
        self.begin_buying();
        self.begin_intake();
    }

    /// Runs the world until all has converged, or until an invariant is broken.
    pub fn run(mut self) -> Outcome {
        self.begin();
        while !self.ended && self.checks.violations.is_empty() {
            let Some(Reverse((at, number))) = self.heap.pop() else {
                break;
            };
            self.now = at;
            let happening = self.happenings.remove(&number).expect("each number once");
            if let Some(until) = self.held_until(&happening) {
                // Keep the event's number, so that delayed events keep their order.
                self.heap.push(Reverse((until, number)));
                self.happenings.insert(number, happening);
                continue;
            }
            self.mix(&[at, number]);
            self.happen(happening);
        }
        self.finish()
    }

    /// Until when an event must wait because its host is paused; `None` if it need not wait.
    fn held_until(&self, happening: &Happening) -> Option<u64> {
        let until = match happening {
            Happening::Peer { to, .. } | Happening::Snapshot { to, .. } => self.host(*to).paused_until,
            Happening::Wake { server, .. }
            | Happening::Synced { server, .. }
            | Happening::Gathered { server, .. }
            | Happening::Asked { server, .. }
            | Happening::Planned { server, .. }
            | Happening::Resend(reports::Resend { server, .. })
            | Happening::SnapshotDone { server, .. }
            | Happening::Intake(intake::Step::Told { server, .. })
            | Happening::Buying(buying::Step::Answered { server, .. }) => self.host(*server).paused_until,
            Happening::ToServer { stream, .. } | Happening::KeepAlive { stream, .. } => {
                self.host(stream.server).paused_until
            }
            Happening::ToAgent { agent, .. }
            | Happening::AgentWake { agent, .. }
            | Happening::Connect { agent, .. }
            | Happening::Broken { agent, .. }
            | Happening::TryDirect { agent, .. }
            | Happening::Worked { agent, .. } => self.agents[*agent].paused_until,
            _ => return None,
        };
        (until > self.now).then_some(until)
    }

    fn happen(&mut self, happening: Happening) {
        self.trace.happening(self.now, &happening);
        match happening {
            Happening::Peer { from, to, bytes } => self.peer(from, to, bytes),
            Happening::Wake { server, life } => self.wake(server, life),
            Happening::Gathered { server, life } => self.gathered(server, life),
            Happening::Probe => self.probe(),
            Happening::Synced {
                server,
                life,
                order,
                id,
                installs,
                sends,
            } => self.synced(server, life, order, id, installs, sends),
            Happening::Planned { server, life, plan } => self.input(server, life, Input::Planned(plan)),
            Happening::Resend(report) => self.resends(report),
            Happening::SnapshotHalf { server, life } => self.snapshot_half_sent(server, life),
            Happening::Snapshot {
                whole,
                from,
                from_life,
                to,
                message,
                image,
            } => self.snapshot_comes(whole, (from, from_life), to, message, *image),
            Happening::SnapshotDone { server, life, to, ok } => self.snapshot_done(server, life, to, ok),
            Happening::AgentWake { agent, life } => self.agent_wake(agent, life),
            Happening::Connect { agent, life } => self.connect(agent, life),
            Happening::ToAgent {
                agent,
                stream,
                message,
            } => self.arrives_at_agent(agent, stream, *message),
            Happening::ToServer {
                agent,
                stream,
                message,
            } => self.arrives_at_server(agent, stream, *message),
            Happening::KeepAlive {
                agent,
                stream,
                worker,
            } => self.keep_alive(agent, stream, worker),
            Happening::TryDirect { agent, stream } => self.try_direct(agent, stream),
            Happening::Broken { agent, stream } => self.broken(agent, stream),
            Happening::Worked { agent, life, input } => self.worked(agent, life, *input),
            Happening::Ask { client, tries } => self.client_asks(client, tries),
            Happening::Asked {
                server,
                life,
                question,
            } => self.input(server, life, Input::Client(question)),
            Happening::Answered {
                client,
                tries,
                answer,
            } => self.client_hears(client, tries, *answer),
            Happening::Read => self.read(),
            Happening::Meddle => self.meddle(),
            Happening::CallAnswered { client, call, answer } => self.call_answered(client, call, *answer),
            Happening::Fault(kind) => self.fault(kind),
            Happening::Churn { until } => self.churn(until),
            Happening::Start { server } => self.start_server(server),
            Happening::StartAgent { agent } => self.start_agent(agent),
            Happening::Greet => self.greet_all(),
            Happening::Operate => self.operate(),
            Happening::Dismissed { server, life } => self.dismissed(server, life),
            Happening::Handover(step) => self.handover(step),
            Happening::Buying(step) => self.buying_step(step),
            Happening::Intake(step) => self.intake_step(step),
            Happening::Mend { reason } => self.net.mend(reason),
            Happening::Calm => self.calm_down(),
            Happening::Look => self.look(),
        }
    }

    /// Schedules an event for a time, or for now if that time has passed.
    pub(crate) fn at(&mut self, at: u64, happening: Happening) {
        self.heap.push(Reverse((at.max(self.now), self.next_number)));
        self.happenings.insert(self.next_number, happening);
        self.next_number += 1;
    }

    fn after(&mut self, us: u64, happening: Happening) {
        self.at(self.now + us, happening);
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
