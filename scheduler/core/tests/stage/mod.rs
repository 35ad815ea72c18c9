//! A test environment for the core: real replicas with a simulated disk, network and clock, and with workers and
//! clients that only do what they are told, except that workers send heartbeats by themselves. Nothing is random, and
//! nothing takes real time. Start with [`Stage`].
//!
//! After every step, the stage checks that the state of each replica is consistent, and that replicas which applied the
//! same entry have the same digest and reported the same events.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use rebound_core::cloud::CloudCall;
use rebound_core::event::Event;
use rebound_core::limits::TICK;
use rebound_core::plan::plan;
use rebound_core::records::table::Digest;
use rebound_core::replica::*;
use rebound_core::replica::{Config, Election, Replica};
use rebound_core::replica::{Desired, RaftRole};
use rebound_core::reply::RequestError;
use rebound_core::state::Founder;
use rebound_core::types::*;
use rebound_core::version::{Build, FIRST, Versions};

pub mod disk;
pub mod members;
pub mod names;
pub mod words;
pub mod workers;

use disk::{Disk, Image};
use names::Names;
use workers::SimWorker;

/// Start of the wall clocks: 2026-01-01.
pub const EPOCH: u64 = 1_767_225_600 * SECOND;
/// With this seed, the first of three servers to start an election is server 1 in terms 1, 4 and 7, server 2 in terms 2
/// and 5, and server 3 in terms 3 and 6.
pub const SEED: u64 = 230;
/// The maximum number of rounds in [`Stage::settle`], which loops until nothing more happens. If it is reached, the
/// replicas are in an endless loop.
const ROUNDS_MAX: usize = 10_000;

/// One server: its disk, and its replica while it runs.
pub struct Server {
    config: Config,
    /// `None` while the server is down.
    pub replica: Option<Replica>,
    /// The server's disk.
    pub disk: Disk,
    inbox: Vec<Input>,
    leads: bool,
    checked: Index,
}

/// A message between servers that has not arrived.
enum PeerMessage {
    Raft {
        from: u64,
        to: u64,
        bytes: Bytes,
    },
    Snapshot {
        from: u64,
        to: u64,
        message: Bytes,
        image: Box<Image>,
    },
}

/// Who waits for an answer: a client, identified by the label of its request, or a worker, identified by its name.
enum Requester {
    Client(String),
    Worker(String),
}

/// A simulated cluster; see the module.
pub struct Stage {
    /// Time since the start, in µs; all monotonic clocks show it.
    pub now: u64,
    /// All servers, by id.
    pub servers: BTreeMap<u64, Server>,
    /// Workers, by the name of their machine.
    pub workers: BTreeMap<String, SimWorker>,
    /// Readable names for ids.
    pub names: Names,
    /// If true, messages between servers wait until [`Stage::deliver`] is called.
    pub held: bool,
    /// Servers that are separated from all others.
    pub cut: BTreeSet<u64>,
    /// How far each server's wall clock is ahead of the simulated time, in µs, by server id; 0 if missing.
    pub ahead: BTreeMap<u64, u64>,
    /// Calls to the cloud that no test has answered.
    pub calls: Vec<(CallId, CloudCall)>,
    /// Answers to clients' requests that the test has not taken yet.
    pub answers: BTreeMap<RequestId, Result<Answer, RequestError>>,
    /// If true, clients ask as tenants, who see only their own environment.
    pub tenants: bool,
    wires: VecDeque<PeerMessage>,
    asks: BTreeMap<(u64, RequestId), Requester>,
    next_ask: u64,
    lines: Vec<(u64, String)>,
    desired: BTreeMap<String, Desired>,
    events: BTreeMap<Index, Vec<Event>>,
    digests: BTreeMap<Index, Digest>,
    /// Handshakes between servers that took place: receiver, sender, and the number of the sender's data directory
    /// (`incarnation`).
    greeted: BTreeSet<(u64, u64, u64)>,
    refused: BTreeSet<String>,
}

impl Stage {
    /// Creates `count` servers with empty disks; none leads.
    pub fn new(count: u64, adjust: impl Fn(&mut Config)) -> Stage {
        let founders: Vec<Founder> = (1..=count).map(ReplicaId).map(Founder::named).collect();
        let mut stage = Stage {
            now: 0,
            servers: BTreeMap::new(),
            workers: BTreeMap::new(),
            names: Names::default(),
            held: false,
            cut: BTreeSet::new(),
            ahead: BTreeMap::new(),
            calls: Vec::new(),
            answers: BTreeMap::new(),
            tenants: false,
            wires: VecDeque::new(),
            asks: BTreeMap::new(),
            next_ask: 1,
            lines: Vec::new(),
            desired: BTreeMap::new(),
            events: BTreeMap::new(),
            digests: BTreeMap::new(),
            greeted: BTreeSet::new(),
            refused: BTreeSet::new(),
        };
        for id in 1..=count {
            let mut config = Config::new(ReplicaId(id), founders.clone(), ClusterId("stage".into()));
            config.election = Election::Seeded(SEED);
            // Use the first cluster version. At later versions, servers also write log entries about their builds, and
            // these tests do not need such entries.
            let versions = Versions {
                oldest: FIRST,
                newest: FIRST,
            };
            config.build = Build::new("stage", versions);
            adjust(&mut config);
            let server = Server {
                config,
                replica: None,
                disk: Disk::default(),
                inbox: Vec::new(),
                leads: false,
                checked: 0,
            };
            stage.servers.insert(id, server);
            stage.start(id);
        }
        stage
    }

    /// Starts a server from what its disk holds.
    pub fn start(&mut self, id: u64) {
        let now = self.clocks(id);
        let server = self.servers.get_mut(&id).expect("a server of this stage");
        assert!(server.replica.is_none(), "server {id} is up");
        let replica = Replica::recover(server.config.clone(), server.disk.recover(), now);
        server.replica = Some(replica.expect("a disk of its own is good"));
    }

    /// Cuts a server's power.
    pub fn crash(&mut self, id: u64) {
        let server = self.servers.get_mut(&id).expect("a server of this stage");
        assert!(server.replica.take().is_some(), "server {id} is down");
        server.disk.crash();
        server.inbox.clear();
        server.leads = false;
        self.asks.retain(|(of, _), _| *of != id);
        self.greeted.retain(|(of, _, _)| *of != id);
        self.streams_end(id);
    }

    /// The leader, once it is ready. If an old leader has not yet noticed that another one leads, this is the newer
    /// one.
    pub fn leader(&self) -> Option<u64> {
        let ready = self.servers.iter().filter_map(|(id, server)| {
            let status = server.replica.as_ref()?.status();
            (status.role == RaftRole::Leader && status.ready).then_some((status.term, *id))
        });
        ready.max().map(|(_, id)| id)
    }

    /// The replica of a server, if it runs.
    pub fn replica(&self, id: u64) -> Option<&Replica> {
        self.servers.get(&id)?.replica.as_ref()
    }

    /// Runs everything that can happen without time passing.
    pub fn settle(&mut self) {
        for _ in 0..ROUNDS_MAX {
            if !self.round() {
                return;
            }
        }
        panic!("the stage does not come to rest");
    }

    fn round(&mut self) -> bool {
        let mut moved = false;
        for id in self.ids() {
            if !self.servers[&id].disk.slow {
                while self.write(id) {
                    moved = true;
                }
            }
        }
        if !self.held {
            moved |= self.deliver();
        }
        for id in self.ids() {
            let server = &self.servers[&id];
            let due = server
                .replica
                .as_ref()
                .is_some_and(|replica| replica.wake_at().0 <= self.now);
            if due || (server.replica.is_some() && !server.inbox.is_empty()) {
                self.handle(id);
                moved = true;
            }
        }
        moved
    }

    /// Lets time pass, tick by tick.
    pub fn advance(&mut self, us: u64) {
        let end = self.now + us;
        while self.now < end {
            self.now = (self.now + TICK).min(end);
            self.settle();
            self.workers_speak();
            self.settle();
        }
    }

    /// Lets time pass while all servers and workers are paused.
    pub fn pause(&mut self, us: u64) {
        self.now += us;
        for seat in self.workers.values_mut() {
            seat.next_word += us;
        }
        self.settle();
    }

    /// A new cluster that has a leader and its first entry. Before that entry, jobs wait.
    pub fn founded(count: u64, adjust: impl Fn(&mut Config)) -> Stage {
        let mut stage = Stage::new(count, adjust);
        assert!(stage.elect());
        stage.advance(TICK);
        stage
    }

    /// Waits until a leader is ready that is not cut off from the other servers. False if there is none within ten
    /// seconds.
    pub fn elect(&mut self) -> bool {
        for _ in 0..200 {
            if self.leader().is_some_and(|leader| !self.cut.contains(&leader)) {
                return true;
            }
            self.advance(TICK);
        }
        false
    }

    /// Carries out the oldest write that a server's disk has queued. False if there is none.
    pub fn write(&mut self, id: u64) -> bool {
        let Some((order, sends)) = self.servers.get_mut(&id).and_then(|server| server.disk.write()) else {
            return false;
        };
        self.send(id, sends);
        let server = self.servers.get_mut(&id).expect("just there");
        server.inbox.extend(order.map(Input::Persisted));
        true
    }

    /// Delivers all waiting messages between servers.
    pub fn deliver(&mut self) -> bool {
        let wires = std::mem::take(&mut self.wires);
        let any = !wires.is_empty();
        for wire in wires {
            match wire {
                PeerMessage::Raft { from, to, bytes } => {
                    if self.reaches(from, to) && self.greets(from, to) {
                        self.inbox(to).push(Input::Peer(bytes));
                    }
                }
                PeerMessage::Snapshot {
                    from,
                    to,
                    message,
                    image,
                } => self.deliver_snapshot(from, to, message, *image),
            }
        }
        any
    }

    /// Drops all waiting messages between servers; returns their number.
    pub fn lose(&mut self) -> usize {
        std::mem::take(&mut self.wires).len()
    }

    fn deliver_snapshot(&mut self, from: u64, to: u64, message: Bytes, image: Image) {
        let ok = self.reaches(from, to) && self.greets(from, to);
        if ok {
            let state = Box::new(image.load_state());
            self.say(format!("a snapshot reaches server {to}"));
            self.servers.get_mut(&to).expect("reached").disk.received = Some(image);
            self.inbox(to).push(Input::SnapshotReceived { message, state });
        }
        if self.replica(from).is_some() {
            let to = ReplicaId(to);
            self.inbox(from).push(Input::SnapshotSent { to, ok });
        }
    }

    fn reaches(&self, from: u64, to: u64) -> bool {
        !self.cut.contains(&from) && !self.cut.contains(&to) && self.replica(to).is_some()
    }

    pub fn inbox(&mut self, id: u64) -> &mut Vec<Input> {
        &mut self.servers.get_mut(&id).expect("a server of this stage").inbox
    }

    fn ids(&self) -> Vec<u64> {
        self.servers.keys().copied().collect()
    }

    fn clocks(&self, id: u64) -> Now {
        let ahead = self.ahead.get(&id).copied().unwrap_or_default();
        Now {
            mono: Mono(self.now),
            wall: Time(EPOCH + self.now + ahead),
        }
    }

    fn send(&mut self, from: u64, sends: Vec<(ReplicaId, Bytes)>) {
        let wires = sends.into_iter().map(|(to, bytes)| PeerMessage::Raft {
            from,
            to: to.0,
            bytes,
        });
        self.wires.extend(wires);
    }

    /// Sends a client's request to a server. `label` begins the output line that shows the answer.
    pub fn ask(&mut self, server: u64, label: &str, by: &str, timeout: u64, request: Request) -> RequestId {
        self.question(server, Requester::Client(label.to_owned()), by, timeout, request)
    }

    fn question(
        &mut self,
        server: u64,
        requester: Requester,
        by: &str,
        timeout: u64,
        request: Request,
    ) -> RequestId {
        let id = RequestId(self.next_ask);
        self.next_ask += 1;
        self.asks.insert((server, id), requester);
        let by = Caller {
            environment: by.to_owned(),
            actor: "tester".to_owned(),
            from: String::new(),
        };
        let trace = TraceId(u128::from(id.0).to_be_bytes());
        let is_tenant = self.tenants;
        self.inbox(server).push(Input::Client(Box::new(ClientRequest {
            is_tenant,
            id,
            by,
            trace,
            timeout: (timeout > 0).then(|| Duration::from_micros(timeout)),
            request,
        })));
        id
    }

    fn handle(&mut self, id: u64) {
        let now = self.clocks(id);
        let server = self.servers.get_mut(&id).expect("a server of this stage");
        let inputs = std::mem::take(&mut server.inbox);
        let replica = server.replica.as_mut().expect("it is up");
        let out = replica.handle(now, &mut inputs.into_iter());
        self.take(id, out);
    }

    fn take(&mut self, id: u64, out: Output) {
        self.check(id);
        self.tell_role(id);
        self.tell_events(&out.events);
        self.send(id, out.send);
        if let Some(order) = out.persist {
            self.servers
                .get_mut(&id)
                .expect("it has answered")
                .disk
                .order(order);
        }
        for (ask, answer) in out.replies {
            self.replied(id, ask, answer);
        }
        for (worker, desired) in out.desired {
            self.desired.insert(self.names.worker(worker), desired.clone());
            self.told(id, worker, &desired);
        }
        for (worker, judged) in out.verdicts {
            if self.seat_of(id, worker).is_some() {
                let line = format!(
                    "{} hears: {}",
                    self.names.worker(worker),
                    words::judged(&self.names, &judged)
                );
                self.say(line);
            }
        }
        self.calls.extend(out.calls);
        for worker in out.disconnect {
            self.hang_up(id, worker);
        }
        if out.disconnect_all {
            self.streams_end(id);
        }
        if let Some(seen) = out.plan {
            let policy = self.servers[&id].config.placement;
            self.inbox(id).push(Input::Planned(plan(&policy, &seen)));
        }
        for order in out.snapshots {
            let image = Box::new(self.servers[&id].disk.image.clone());
            let (to, message) = (order.to.0, order.message);
            self.wires.push_back(PeerMessage::Snapshot {
                from: id,
                to,
                message,
                image,
            });
        }
    }

    fn check(&mut self, id: u64) {
        let server = self.servers.get_mut(&id).expect("it has answered");
        let replica = server.replica.as_ref().expect("it has answered");
        let status = replica.status();
        if std::mem::replace(&mut server.checked, status.applied) != status.applied {
            replica.state().check();
        }
        let digest = *self.digests.entry(status.applied).or_insert(status.digest);
        assert_eq!(
            digest, status.digest,
            "digest of server {id} at entry {}",
            status.applied
        );
    }

    fn tell_role(&mut self, id: u64) {
        let status = self.replica(id).expect("it has answered").status();
        let leads = status.role == RaftRole::Leader && status.ready;
        let server = self.servers.get_mut(&id).expect("it has answered");
        if std::mem::replace(&mut server.leads, leads) != leads {
            let what = if leads { "leads" } else { "leads no more" };
            self.say(format!("server {id} {what}"));
        }
    }

    /// Reports the events of an entry when the first replica applies it; all others must produce the same events.
    fn tell_events(&mut self, events: &[Event]) {
        for of_entry in events.chunk_by(|a, b| a.index == b.index) {
            let index = of_entry[0].index;
            match self.events.get(&index) {
                Some(before) => assert_eq!(before.as_slice(), of_entry, "events of entry {index}"),
                None => {
                    for event in of_entry {
                        self.names.learn(event);
                        self.say(words::event(&self.names, event));
                    }
                    self.events.insert(index, of_entry.to_vec());
                }
            }
        }
    }

    fn replied(&mut self, id: u64, ask: RequestId, answer: Result<Answer, RequestError>) {
        let asker = self
            .asks
            .remove(&(id, ask))
            .expect("each question is answered once");
        let text = words::answer(&self.names, &answer);
        match asker {
            Requester::Client(label) => {
                self.say(format!("{label} → {text}"));
                self.answers.insert(ask, answer);
            }
            Requester::Worker(name) => {
                self.say(format!("hello {name} → {text}"));
                self.welcomed(&name, id, answer);
            }
        }
    }

    /// Number of requests that have no answer yet and can still get one.
    pub fn open_asks(&self) -> usize {
        self.asks.len()
    }

    /// A line for everything that happened since the last call, with its time. The changed desired sets of workers come
    /// last.
    pub fn take_lines(&mut self) -> Vec<(u64, String)> {
        for (worker, desired) in std::mem::take(&mut self.desired) {
            let what = words::desired(&self.names, &desired);
            self.say(format!("{worker} shall do {what}"));
        }
        std::mem::take(&mut self.lines)
    }

    fn say(&mut self, line: String) {
        self.lines.push((self.now, line));
    }
}
