//! The tokio task that owns the replica. [`Node::run`] is its loop: gather the queued inputs, pass them to the replica
//! in one call, and carry out the call's output in order (`dispatch.rs`).
//!
//! A call of the replica never blocks. Callers' questions, workers' reports and other servers' messages wait for the
//! next call in bounded queues (`inbox.rs`). While the store syncs, inputs accumulate; one call takes them together.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rebound_core::limits::{CLOCK_OFF_MAX, PERSISTS_IN_FLIGHT};
use rebound_core::plan::{PlacementLimits, plan};
use rebound_core::replica::Replica;
use rebound_core::replica::{Answer, ClientRequest, Input, Output, RaftRole, WorkerMessage};
use rebound_core::reply::RequestError;
use rebound_core::types::*;
use rebound_pricer::experience::Experience;
use rebound_pricer::tracker::RECOGNISERS_MAX;
use rebound_proto::v1;
use rebound_service::backend::{Backup, ReportWork, Users, wall_us};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;

use crate::config::ClockConfig;
use crate::drivers::cloud::Cloud;
use crate::drivers::peers::Peers;
use crate::drivers::peers::roster::Roster;
use crate::drivers::recording::Recorder;
use crate::drivers::store::thread::{Job, Lane, Queued};
use crate::telemetry;

pub mod inbox;
pub mod link;

mod dispatch;
mod slow;
mod standing;
mod totals;
mod watchdog;

pub use inbox::{Control, Handle, Inbox, ReceivedSnapshot, Senders, leads, queues};
use inbox::{QueuedRequest, ReplySender, Waiter};
use link::Link;
pub use rebound_service::backend::NodeStatus;
use slow::{Call, SlowCallLog};
use totals::totals;
use watchdog::Watchdog;

/// The node passes inputs to the replica in batches. Once a batch has this many inputs, further messages from servers
/// and workers wait for the next batch, and so do requests. This keeps each step of the replica short.
pub const INPUTS_MAX: usize = 1_024;
/// While the node is busy, it publishes its [`NodeStatus`] at most this often.
const STANDING_EVERY: Duration = Duration::from_millis(1);
/// How long a stopping leader waits for another server to take over.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the node updates the metrics of this server and of its queues.
const METRICS_EVERY: Duration = Duration::from_millis(500);
/// How often the pricer gets what the cluster has learned by running machines, such as measured speeds.
const EXPERIENCE_EVERY: Duration = Duration::from_secs(1);

/// The wall clock and the monotonic clock from which the replica gets its time.
#[derive(Clone, Copy)]
pub struct Clock {
    origin: Instant,
    played: Option<ClockConfig>,
}

impl Clock {
    /// Starts the monotonic clock at 0. The wall clock is the system's, or the simulated one in `played`.
    pub fn start(played: Option<ClockConfig>) -> Clock {
        Clock {
            origin: Instant::now(),
            played,
        }
    }

    /// Speed of the wall clock, as a multiple of the monotonic clock's.
    pub fn rate(&self) -> u64 {
        self.played.map_or(1, |played| played.rate)
    }

    /// The current time on the wall clock and on the monotonic clock.
    pub fn now(&self) -> Now {
        let wall = wall_us();
        Now {
            mono: Mono(self.origin.elapsed().as_micros() as u64),
            wall: Time(self.played.map_or(wall, |played| {
                let passed = wall.saturating_sub(played.at_us).saturating_mul(played.rate);
                played.shows_us.saturating_add(passed)
            })),
        }
    }

    fn instant(&self, mono: Mono) -> tokio::time::Instant {
        (self.origin + Duration::from_micros(mono.0)).into()
    }
}

/// Owns the replica: gives it the queued inputs, and carries out its output.
pub struct Node {
    replica: Replica,
    placement: PlacementLimits,
    clock: Clock,
    jobs: mpsc::Sender<Queued>,
    cloud: Arc<dyn Cloud>,
    /// Makes and sends shelf reports.
    reports: mpsc::UnboundedSender<ReportWork>,
    /// Writes what the policy sees and decides to the flight recording, if recording is on.
    recorder: Option<Recorder>,
    peers: Arc<Peers>,
    users: Users,
    roster: Arc<Roster>,
    /// The log index of the latest membership change, and the cluster version, when the roster was last updated.
    roster_at: (Index, u16),
    inbox: Inbox,
    control: mpsc::UnboundedSender<Control>,
    status: watch::Sender<NodeStatus>,
    leader: watch::Sender<Option<ReplicaId>>,
    status_at: Instant,
    metrics_at: Instant,
    watchdog: Watchdog,
    slow: SlowCallLog,
    next_request: u64,
    waiters: BTreeMap<RequestId, Waiter>,
    links: BTreeMap<WorkerId, Arc<Link>>,
    persists_in_flight: usize,
    /// A received snapshot that the replica has not seen yet.
    staged: Option<ReceivedSnapshot>,
    /// Handles that abort the tokio tasks that send snapshots to followers.
    sending: Vec<AbortHandle>,
    /// Where to send a backup, for each caller that waits for one.
    backups: Vec<oneshot::Sender<Backup>>,
    /// Tells the market watcher which recognisers have work, and what the cluster has learned by running machines.
    experience: watch::Sender<Experience>,
    /// The specs that had work when `experience` was last updated.
    wanted_of: Vec<SpecId>,
    /// The recognisers that had quotes then.
    quoted: Vec<(String, Resources)>,
    learnt_at: Instant,
    /// How many visits were open at `learnt_at`.
    open_visits: usize,
    stopping: bool,
    /// When set, this server is stopping and waits for another one to lead, at the latest until this time.
    resigning: Option<Instant>,
}

/// The parts of the server that carry out the replica's output.
pub struct Drivers {
    /// Queue of work for the store: the replica's orders, reads and snapshots.
    pub jobs: mpsc::Sender<Queued>,
    /// The cloud, which executes the replica's calls for machines.
    pub cloud: Arc<dyn Cloud>,
    /// Tells the market watcher which recognisers have work, and what the cluster has learned by running machines.
    pub experience: watch::Sender<Experience>,
    /// Makes and sends shelf reports.
    pub reports: mpsc::UnboundedSender<ReportWork>,
    /// Sends raft messages and snapshots to the other servers.
    pub peers: Arc<Peers>,
    /// The users and secrets that the server checks callers against. The node copies them here from the state.
    pub users: Users,
    /// Writes what the policy sees and decides to the flight recording, if recording is on.
    pub recorder: Option<Recorder>,
}

impl Node {
    /// Creates the node; [`Node::run`] starts it.
    pub fn new(
        replica: Replica,
        placement: PlacementLimits,
        clock: Clock,
        drivers: Drivers,
        senders: Senders,
        inbox: Inbox,
    ) -> Node {
        let Drivers {
            jobs,
            cloud,
            experience,
            reports,
            peers,
            users,
            recorder,
        } = drivers;
        let Senders {
            control,
            status,
            leader,
            ..
        } = senders;
        Node {
            replica,
            placement,
            clock,
            jobs,
            cloud,
            reports,
            recorder,
            roster: peers.roster().clone(),
            peers,
            users,
            roster_at: (0, 0),
            inbox,
            control,
            status,
            leader,
            status_at: Instant::now(),
            metrics_at: Instant::now(),
            watchdog: Watchdog::start(),
            slow: SlowCallLog::default(),
            next_request: 0,
            waiters: BTreeMap::new(),
            links: BTreeMap::new(),
            persists_in_flight: 0,
            staged: None,
            sending: Vec::new(),
            backups: Vec::new(),
            experience,
            wanted_of: Vec::new(),
            quoted: Vec::new(),
            learnt_at: Instant::now(),
            open_visits: 0,
            stopping: false,
            resigning: None,
        }
    }

    /// Runs the replica until the server is asked to stop, and then until the store has written everything.
    pub async fn run(mut self) {
        while !self.stopping {
            let first = self.wait().await;
            let mut inputs = Vec::new();
            if let Some(first) = first {
                self.accept(first, &mut inputs);
            }
            self.drain(&mut inputs);
            if self.resigning.is_some() {
                // Repeat the request to hand over leadership in every call of the replica: a newly elected leader may
                // not yet know which follower can take over.
                inputs.push(Input::Resign);
            }
            self.call(inputs).await;
            self.back_up().await;
            self.follow_members();
            self.publish_status();
            self.stop_when_resigned();
        }
        // The last copy to the backups needs the last applied entry.
        self.publish_status();
        self.stop().await;
    }

    /// Waits for the next input of the replica, or until its next timer.
    async fn wait(&mut self) -> Option<Message> {
        let until = self.replica.wake_at();
        if until <= self.clock.now().mono {
            tokio::task::yield_now().await;
            return None;
        }
        let room_for_snapshot = self.staged.is_none();
        let inbox = &mut self.inbox;
        tokio::select! {
            biased;
            control = inbox.control.recv() => Some(control.map_or(Message::Control(Control::Stop), Message::Control)),
            Some(message) = inbox.peers.recv() => Some(Message::Peer(message)),
            Some((worker, link, report)) = inbox.reports.recv() => Some(Message::Report(worker, link, report)),
            Some(ask) = inbox.hellos.recv() => Some(Message::Request(Box::new(ask))),
            Some(ask) = inbox.requests.recv() => Some(Message::Request(Box::new(ask))),
            Some(received) = inbox.snapshots.recv(), if room_for_snapshot => Some(Message::Snapshot(received)),
            () = tokio::time::sleep_until(self.clock.instant(until)) => None,
        }
    }

    /// Takes the inputs that are already queued for the replica. Results of earlier outputs, such as finished writes,
    /// come first, because they allow the replica to start more.
    fn drain(&mut self, inputs: &mut Vec<Input>) {
        for id in self.peers.take_unreachable() {
            inputs.push(Input::Unreachable(id));
        }
        while let Ok(control) = self.inbox.control.try_recv() {
            self.accept(Message::Control(control), inputs);
        }
        if self.staged.is_none()
            && let Ok(received) = self.inbox.snapshots.try_recv()
        {
            self.staged = Some(received);
        }
        while inputs.len() < INPUTS_MAX
            && let Ok(message) = self.inbox.peers.try_recv()
        {
            inputs.push(Input::Peer(message));
        }
        while inputs.len() < INPUTS_MAX
            && let Ok((worker, link, report)) = self.inbox.reports.try_recv()
        {
            self.accept(Message::Report(worker, link, report), inputs);
        }
        while inputs.len() < INPUTS_MAX
            && let Ok(ask) = self
                .inbox
                .hellos
                .try_recv()
                .or_else(|_| self.inbox.requests.try_recv())
        {
            self.accept(Message::Request(Box::new(ask)), inputs);
        }
    }

    fn accept(&mut self, heard: Message, inputs: &mut Vec<Input>) {
        match heard {
            Message::Control(Control::Input(input)) => {
                if matches!(input, Input::Persisted(_)) {
                    self.persists_in_flight -= 1;
                }
                inputs.push(input);
            }
            Message::Control(Control::Backup(answering)) => self.backups.push(answering),
            Message::Control(Control::Totals(answering)) => {
                // If the caller has stopped waiting, do not compute the totals. It will ask again later.
                if !answering.is_closed() {
                    let _ = answering.send(totals(&self.replica, self.clock.now().mono));
                }
            }
            Message::Control(Control::Reading(answering)) => {
                if !answering.is_closed() {
                    let _ = answering.send(telemetry::Reading {
                        vitals: self.replica.vitals(),
                        alarms: self.roster.conditions().alarms(),
                        verdict: self.roster.conditions().verdict(self.roster.own()),
                        others: self.roster.others(),
                        silent: self.peers.out_of_reach().into_keys().collect(),
                    });
                }
            }
            Message::Control(Control::LimitUse(answering)) => {
                let _ = answering.send(self.replica.state().limit_use());
            }
            Message::Control(Control::Stop) => self.resign(),
            Message::Peer(message) => inputs.push(Input::Peer(message)),
            Message::Report(worker, link, report) => {
                // Ignore reports from a stream that a newer one has replaced.
                if self.links.get(&worker).is_some_and(|own| Arc::ptr_eq(own, &link)) {
                    inputs.push(Input::Worker {
                        worker,
                        message: report,
                    });
                }
            }
            Message::Request(id) => {
                let QueuedRequest {
                    by,
                    is_tenant,
                    trace,
                    timeout,
                    request,
                    waiter,
                    since,
                    _weight: _,
                } = *id;
                telemetry::request_waited(since.elapsed());
                self.next_request += 1;
                let id = RequestId(self.next_request);
                self.waiters.insert(id, waiter);
                inputs.push(Input::Client(Box::new(ClientRequest {
                    id,
                    by,
                    is_tenant,
                    trace,
                    timeout: Some(timeout),
                    request,
                })));
            }
            Message::Snapshot(received) => self.staged = Some(received),
        }
    }

    async fn call(&mut self, mut inputs: Vec<Input>) {
        // Installing a snapshot takes a disk write. So pass a received snapshot to the replica only while fewer than
        // `PERSISTS_IN_FLIGHT` writes are in flight. Otherwise the replica could not request that write in this call,
        // and the call's output would not say whether the snapshot is installed.
        let mut received = None;
        if self.persists_in_flight < PERSISTS_IN_FLIGHT
            && let Some(ReceivedSnapshot {
                message,
                state,
                staged,
                installed,
            }) = self.staged.take()
        {
            inputs.push(Input::SnapshotReceived { message, state });
            received = Some((staged, installed));
        }
        let call = Call::begin(&inputs);
        let out = self.replica.handle(self.clock.now(), &mut inputs.into_iter());
        self.slow.end(call, &out);
        // A call that gets its answer must find its change among the users.
        self.users.update(self.replica.state());
        self.dispatch(out, received).await;
    }

    /// Passes the members and the cluster version to the roster and to the connections to other servers. If the state no
    /// longer admits this server, the server stops.
    fn follow_members(&mut self) {
        let state = self.replica.state();
        let is_rolling = state.rolls.active().is_some();
        self.roster.conditions().set_rolling(is_rolling);
        let changed = (state.meta().members_changed, state.version());
        if std::mem::replace(&mut self.roster_at, changed) == changed {
            return;
        }
        self.roster.update(state);
        self.peers.follow();
        let own = self.roster.own();
        if let Err(why) = state.admits(own, self.roster.incarnation()) {
            self.roster.dismiss(why.to_string());
        }
    }

    /// Begins to stop this server. If it leads and there are other servers, it first tries to hand leadership over. A
    /// second request to stop skips the handover.
    fn resign(&mut self) {
        let leads = self.replica.status().role == RaftRole::Leader;
        let alone = self.roster.others().is_empty();
        if !leads || alone || self.resigning.is_some() {
            self.stopping = true;
            return;
        }
        self.resigning = Some(Instant::now() + RESIGN_TIMEOUT);
    }

    fn stop_when_resigned(&mut self) {
        let Some(until) = self.resigning else { return };
        let status = self.replica.status();
        // Another server is known to lead: it has won its election and no longer needs this server's vote.
        let handed_over = status.role != RaftRole::Leader && status.leader.is_some();
        self.stopping |= handed_over || Instant::now() >= until;
    }

    /// Publishes this server's [`NodeStatus`]. Every [`METRICS_EVERY`], also updates the metrics of the server and its
    /// queues.
    fn publish_status(&mut self) {
        let now = Instant::now();
        let busy = self.replica.wake_at() <= self.clock.now().mono;
        if busy && !self.stopping && now.duration_since(self.status_at) < STANDING_EVERY {
            return;
        }
        self.status_at = now;
        self.publish_experience(now);
        let state = self.replica.state();
        let settings = &state.meta().settings;
        let standing = NodeStatus {
            status: self.replica.status(),
            workers: state.workers.live_count() as u64,
            jobs_open: state.jobs.open_count() as u64,
            stale_refused: state.meta().stale_refused,
            tasks_waiting: state.environments.waiting(),
            tasks_waiting_max: settings.photos_waiting_max,
            tasks_assigned: state.environments.assigned(),
            open_bytes: state.jobs.live_bytes(),
            open_bytes_max: settings.open_bytes_max,
        };
        if now.duration_since(self.metrics_at) >= METRICS_EVERY {
            self.metrics_at = now;
            self.links.retain(|_, link| !link.is_closed());
            let queues = telemetry::Queues {
                peers: self.inbox.peers.len(),
                requests: self.inbox.requests.len(),
                reports: self.inbox.reports.len(),
                open_requests: self.waiters.len(),
                peer_bytes: self.peers.queued_bytes(),
                request_bytes: self.inbox.request_bytes.load(Ordering::Relaxed),
            };
            telemetry::status(&standing, &queues, state.past.sum(|past| past.visits));
            let off_max = CLOCK_OFF_MAX.saturating_mul(self.clock.rate());
            self.watchdog.check_clock(standing.status.clock_off, off_max);
            self.watchdog
                .check(&self.replica, &self.roster.members(), &self.peers.out_of_reach());
        }
        let status = &standing.status;
        self.watchdog.log_role(status);
        let leader = status
            .leader
            .filter(|_| status.role != RaftRole::Leader || status.ready);
        self.status.send_replace(standing);
        self.leader
            .send_if_modified(|known| std::mem::replace(known, leader) != leader);
    }

    /// Tells the pricer which recognisers have or expect work, and what the cluster has learned by running machines:
    /// immediately when that may have changed, else every [`EXPERIENCE_EVERY`].
    fn publish_experience(&mut self, now: Instant) {
        let state = self.replica.state();
        let same = state.jobs.unended_specs().eq(self.wanted_of.iter().copied());
        let open_visits = state.visits.open_count();
        let same = same && self.replica.quoted() == self.quoted;
        if same && open_visits == self.open_visits && now.duration_since(self.learnt_at) < EXPERIENCE_EVERY {
            return;
        }
        (self.learnt_at, self.open_visits) = (now, open_visits);
        self.wanted_of = state.jobs.unended_specs().collect();
        self.quoted = self.replica.quoted().to_vec();
        let mut wants: Vec<(String, Resources)> = Vec::new();
        // A recogniser's first entry is its usual photo, and a huge photo must not become that.
        let mut specs = Vec::from_iter(self.wanted_of.iter().filter_map(|spec| state.specs.get(*spec)));
        specs.sort_by_key(|spec| {
            (
                spec.resources.gpus,
                spec.resources.memory_mib,
                spec.resources.milli_cpu,
            )
        });
        let visits = state.active_visits(state.now()).into_keys();
        let expected = visits.map(|(env, name)| (name, state.usual_resources(env, name)));
        let waiting = specs.iter().map(|spec| (state.market_name(spec), spec.resources));
        let quoted = self
            .replica
            .quoted()
            .iter()
            .map(|(name, resources)| (&**name, *resources));
        for (name, resources) in expected.chain(waiting).chain(quoted) {
            let want = (name.to_owned(), resources);
            if !wants.contains(&want) {
                wants.push(want);
            }
        }
        let before = self.experience.borrow().demand.clone();
        for name in standing::recognisers(state) {
            if !wants.iter().any(|(known, _)| known == name) {
                let known = before.iter().find(|(known, _)| known == name);
                wants.push(
                    known
                        .cloned()
                        .unwrap_or_else(|| (name.to_owned(), state.usual_resources(EnvId::default(), name))),
                );
            }
        }
        // Each entry costs a ranking of all pools. Every recogniser gets one before any gets a second.
        let mut seen = std::collections::BTreeSet::new();
        let (mut wants, others): (Vec<_>, Vec<_>) =
            wants.into_iter().partition(|(name, _)| seen.insert(name.clone()));
        wants.extend(others);
        wants.truncate(RECOGNISERS_MAX);
        let experience = Experience::of(state, wants);
        self.experience.send_if_modified(|before| {
            let changed = *before != experience;
            *before = experience;
            changed
        });
    }

    /// Ends all agents' streams, answers all open questions with "unknown", and then stops the store.
    async fn stop(self) {
        for link in self.links.values() {
            link.close(None);
        }
        for waiter in self.waiters.into_values() {
            match waiter {
                Waiter::Call(answering) => drop(answering.send(Err(RequestError::Unknown))),
                Waiter::Load(_, answering) | Waiter::Agent(_, answering) => {
                    drop(answering.send(Err(RequestError::Unknown)))
                }
            }
        }
        let (done, durable) = oneshot::channel();
        if self.jobs.send((Instant::now(), Job::Stop(done))).await.is_ok() {
            let _ = durable.await;
        }
    }
}

/// A message taken from one of the node's queues.
enum Message {
    Control(Control),
    Peer(Bytes),
    Report(WorkerId, Arc<Link>, WorkerMessage),
    Request(Box<QueuedRequest>),
    Snapshot(ReceivedSnapshot),
}
