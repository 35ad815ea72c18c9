//! One replica: raft, its in-memory log and the replicated state. Only this module names raft's types.
//!
//! Start with [`Replica::handle`]. It takes all waiting inputs and returns one [`Output`]. Inputs that arrive while the
//! store syncs are handled together afterwards: that is the group commit. At most [`Limits::persists_in_flight`] write
//! orders are with the store at a time, and a few more while it is slow. A broken invariant or an unreadable log entry
//! ends the process.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{Entry as RaftEntry, HardState, Message, MessageType};
use raft::{Config as RaftConfig, RawNode};

use crate::leader::refusals::Shed;
use crate::leader::{Leader, SelfTest};
use crate::limits::*;
use crate::plan::PlacementLimits;
use crate::plan::market::MarketView;
use crate::state::State;
use crate::state::cluster::members::{Founder, Voters};
use crate::state::cluster::settings::Settings;
use crate::types::*;
use crate::version::{Build, OtherVersion};

mod addresses;
mod catch_up;
mod checks;
mod clock;
mod cloud;
mod deferred;
mod documents;
mod duties;
pub(crate) mod effects;
mod election;
pub(crate) mod io;
mod log;
mod measure;
mod members;
mod parse;
mod past;
mod planning;
mod proposal_queue;
mod proposals;
mod reads;
mod ready;
mod reconcile;
mod requests;
pub mod snapshot;
mod stale;
mod status;
mod submit;
mod transfer;
mod unapplied;
mod upgrade;
mod visit_watches;
mod workers;

pub use crate::leader::Outlook;
pub use crate::leader::refusals::Refusals;
pub use crate::request::{Answer, ClientRequest, Mismatch, Request};
pub use effects::{Desired, DesiredRun};
pub use io::{DocumentTask, Input, MissedEntries, Output, Persist, SendSnapshot, WorkerMessage};
pub use parse::{
    Promise, changes_members, decode_entry, describe_message, encode_entry, entry_version, is_append,
    parse_hard_state, parse_log_entry, parse_promise,
};
pub use status::{RaftRole, Status};

use clock::ClockEstimator;
use deferred::Deferred;
use log::LogCache;
use proposal_queue::{ProposalQueue, overload};
use proposals::{Origin, Proposal};
use reads::Reads;
use ready::InFlight;
use requests::OpenRequests;
use snapshot::Sending;
use stale::AgeBound;
use transfer::Transfer;
use unapplied::Unapplied;

/// How election timeouts are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// raft draws each election timeout at random, between the minimum and the maximum.
    Random,
    /// The timeouts follow from this seed and differ between servers and terms. Two runs with the same seed elect the
    /// same leaders.
    Seeded(u64),
}

/// The configuration of one replica.
#[derive(Clone, Debug)]
pub struct Config {
    /// This replica's id, not 0.
    pub id: ReplicaId,
    /// The founding servers of the cluster, the same list on each of them. Empty for a server that was added later.
    /// Once the cluster has begun, its state lists the members.
    pub founders: Vec<Founder>,
    /// The addresses that the members have now, if they have all moved at once. A leader stores them. Usually empty.
    pub new_addresses: Vec<Founder>,
    /// Identifies the data directory: drawn at random when the directory was made, not 0.
    pub incarnation: u64,
    /// The cluster that this replica belongs to.
    pub cluster: ClusterId,
    /// How election timeouts are drawn.
    pub election: Election,
    /// When this many applied entries are in the log, the older half of them is deleted. The others are kept for
    /// followers that lag.
    pub log_keep: u64,
    /// True if the caller answers [`Output::missed`]. Otherwise a follower that needs cut entries gets a snapshot.
    pub has_archive: bool,
    /// The first settings of a new cluster. An existing cluster has its settings in the log.
    pub settings: Settings,
    /// Limits of the placement policy.
    pub placement: PlacementLimits,
    /// Limits that hold for this server alone.
    pub limits: Limits,
    /// Speed of the wall clock and the cluster's clock, as a multiple of the monotonic clock's. It is 1 unless recorded
    /// prices are replayed faster. Leases, elections and agents' measurements use the monotonic clock.
    pub clock_rate: u64,
    /// µs between two ticks: [`TICK`] for servers that talk to each other. A single simulated replica that plays months
    /// in minutes uses longer ticks.
    pub tick: u64,
    /// Accept a worker only on a machine that this cluster launched, and only if it names that machine's pool.
    pub own_machines: bool,
    /// True if the state is written to disk. False only for a simulated single replica, which reports no changed
    /// records, has no valid digest, and cannot make snapshots.
    pub keeps: bool,
    /// The hours outside which something ends all servers; `None` if they always run.
    pub hours: Option<crate::policy::Hours>,
    /// The build that runs this replica, and the versions it knows.
    pub build: Build,
}

impl Config {
    /// The default values. The incarnation is set to the id.
    pub fn new(id: ReplicaId, founders: Vec<Founder>, cluster: ClusterId) -> Config {
        Config {
            id,
            founders,
            new_addresses: Vec::new(),
            incarnation: id.0,
            cluster,
            election: Election::Random,
            log_keep: LOG_KEEP_ENTRIES,
            has_archive: false,
            settings: Settings::default(),
            placement: PlacementLimits::default(),
            limits: Limits::default(),
            clock_rate: 1,
            tick: TICK,
            own_machines: false,
            keeps: true,
            hours: None,
            build: Build::ours(),
        }
    }
}

/// What the disk held at start.
pub struct Recovered {
    /// raft's hard state (term, vote and commit index), as written.
    pub hard_state: Option<Bytes>,
    /// Index and term of the last entry that was cut from the log.
    pub compacted: (Index, Term),
    /// The log entries after `compacted`, in order.
    pub entries: Vec<Bytes>,
    /// The replicated state.
    pub state: State,
}

/// Why a replica cannot start from its disk.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// Some bytes on disk do not parse.
    #[error("the {0} on disk is unreadable")]
    Unreadable(&'static str),
    /// The applied index of the state is outside the log.
    #[error("the state is at entry {applied}, but the log covers only {first} to {last}")]
    LogBehindState {
        applied: Index,
        first: Index,
        last: Index,
    },
    /// The data directory belongs to another cluster.
    #[error(
        "the data directory belongs to cluster {found}, not {expected}; name its own directory for each cluster"
    )]
    OtherCluster { found: ClusterId, expected: ClusterId },
    /// The cluster runs at a version that this build does not know.
    #[error(transparent)]
    OtherVersion(#[from] OtherVersion),
    /// raft refused the replica's configuration.
    #[error("raft: {0}")]
    Raft(#[from] raft::Error),
}

/// The replica of one server: raft, the replicated state and, while this server leads, the leader's duties.
pub struct Replica {
    config: Config,
    raft: RawNode<LogCache>,
    state: State,
    now: Now,
    /// µs since the replica started. If the process was paused, the pause counts for at most one tick.
    elapsed: u64,
    /// The time of the last entry and when it was applied here. A new leader computes the cluster's clock from this.
    clock_estimator: ClockEstimator,
    next_tick: Mono,
    leader: Option<Leader>,
    requests: OpenRequests,
    reads: Reads,
    proposals: ProposalQueue,
    unapplied: Unapplied,
    /// Questions that this leader cannot serve yet.
    deferred: Deferred,
    past: past::PastWork,
    in_flight: VecDeque<InFlight>,
    /// When raft was last asked for a `Ready` (a batch of entries and messages), in µs since the replica started.
    spoke_at: u64,
    next_persist: PersistId,
    incoming: Option<Box<State>>,
    snapshots_out: BTreeMap<ReplicaId, Sending>,
    /// The greatest index of an [`Input::CutLog`].
    cut_wanted: Index,
    /// For each follower and the entry after which it needs cut ones: when they were first sent, and when they are
    /// sent again, by `elapsed`.
    catching_up: BTreeMap<(ReplicaId, Index), (u64, u64)>,
    /// The incarnation (the number of the data directory) with which each other server first connected since this
    /// replica started.
    met: BTreeMap<ReplicaId, u64>,
    /// Members that reconnected with a different data directory. For each: the random id of that directory (its
    /// incarnation), and the time of the connection in µs since this replica started.
    refused_peers: BTreeMap<ReplicaId, (u64, u64)>,
    /// The build that each other server reported.
    builds: BTreeMap<ReplicaId, Build>,
    /// What each server has last found of its ways out. A new leader starts from this.
    self_tests: BTreeMap<ReplicaId, SelfTest>,
    /// Set once an entry needs a version that this build does not know: the process must end.
    halted: Option<OtherVersion>,
    transfer: Option<Transfer>,
    freshness: AgeBound,
    refusals: Refusals,
    /// The newest prices and machine speeds. Followers receive them too, so that a new leader knows them at once.
    told: Arc<MarketView>,
}

impl Replica {
    /// Starts a replica from what its disk held, at the time `now`.
    pub fn recover(config: Config, disk: Recovered, now: Now) -> Result<Replica, RecoverError> {
        let Recovered {
            hard_state,
            compacted,
            entries,
            state,
        } = disk;
        let found = &state.meta().cluster;
        if *found != ClusterId::default() && *found != config.cluster {
            let (found, expected) = (found.clone(), config.cluster.clone());
            return Err(RecoverError::OtherCluster { found, expected });
        }
        let knows = config.build.versions;
        if *found != ClusterId::default() {
            knows.allow(state.version())?;
        }
        let mut hard = HardState::default();
        if let Some(bytes) = hard_state {
            hard.merge_from_bytes(&bytes)
                .map_err(|_| RecoverError::Unreadable("hard state"))?;
        }
        let applied = state.applied();
        // Every applied entry is committed, but the commit index on disk may lag behind the state.
        hard.commit = hard.commit.max(applied);
        let parse = |bytes: Bytes| RaftEntry::parse_from_carllerche_bytes(&bytes);
        let entries: Vec<RaftEntry> = entries
            .into_iter()
            .map(parse)
            .collect::<Result<_, _>>()
            .map_err(|_| RecoverError::Unreadable("log"))?;
        let to_apply = |entry: &&RaftEntry| entry.index > applied && entry.index <= hard.commit;
        for entry in entries.iter().filter(to_apply) {
            upgrade::allows(knows, members::content(entry))?;
        }
        let voters = if state.members.is_empty() {
            Voters {
                incoming: config.founders.iter().map(|founder| founder.id).collect(),
                ..Voters::default()
            }
        } else {
            state.members.voters()
        };
        let mut log = LogCache::new(compacted, entries, hard, members::conf_state(&voters));
        if applied < compacted.0 || applied > log.last() {
            return Err(RecoverError::LogBehindState {
                applied,
                first: log.first(),
                last: log.last(),
            });
        }
        log.applied = (applied, state.meta().applied_term);
        log.snapshots_for = config.has_archive.then(Default::default);
        let raft = RawNode::new(
            &raft_config(&config, applied),
            log,
            &slog::Logger::root(slog::Discard, slog::o!()),
        )?;
        let next_tick = Mono(now.mono.0 + config.tick);
        let clock_estimator = ClockEstimator::new(state.now(), now.mono);
        let mut replica = Replica {
            config,
            raft,
            state,
            now,
            elapsed: 0,
            clock_estimator,
            next_tick,
            leader: None,
            requests: OpenRequests::default(),
            reads: Reads::default(),
            proposals: ProposalQueue::default(),
            unapplied: Unapplied::default(),
            deferred: Deferred::default(),
            past: past::PastWork::default(),
            in_flight: VecDeque::new(),
            spoke_at: 0,
            next_persist: PersistId(1),
            incoming: None,
            snapshots_out: BTreeMap::new(),
            cut_wanted: 0,
            catching_up: BTreeMap::new(),
            met: BTreeMap::new(),
            refused_peers: BTreeMap::new(),
            builds: BTreeMap::new(),
            self_tests: BTreeMap::new(),
            halted: None,
            transfer: None,
            freshness: AgeBound::default(),
            refusals: Refusals::default(),
            told: Arc::default(),
        };
        replica.seed_election();
        Ok(replica)
    }

    /// The replicated state, read-only.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Handles all waiting inputs. Returns what the caller must do for them, such as writes, messages and answers.
    pub fn handle(&mut self, now: Now, inputs: &mut dyn Iterator<Item = Input>) -> Output {
        let mut out = Output::default();
        self.pass_time(now);
        if self.halted.is_some() {
            out.halt = self.halted;
            return out;
        }
        for input in inputs {
            self.input(input, &mut out);
        }
        if self.now.mono >= self.next_tick {
            self.next_tick = Mono(self.now.mono.0 + self.config.tick);
            self.tick_raft();
            self.seed_election();
            self.tick_duties();
            self.past_duty(&mut out);
        }
        self.notice_lost_lead(&mut out);
        self.serve_deferred(&mut out);
        self.request_read_index();
        self.confirm_calls();
        self.propose_waiting(&mut out);
        self.ready(&mut out);
        if self.halted.is_some() {
            return Output {
                halt: self.halted,
                ..Output::default()
            };
        }
        self.freshen();
        self.catch_up(&mut out);
        self.watch_transfer(&mut out);
        self.expire_requests(&mut out);
        self.issue_calls(&mut out);
        self.order_reports(&mut out);
        self.request_plan(&mut out);
        out
    }

    /// The latest time at which to call [`handle`](Self::handle) again. It is now if raft has a `Ready` to take.
    pub fn wake_at(&self) -> Mono {
        match self.may_take_ready() || self.past.has_moved {
            _ if self.halted.is_some() => Mono(self.now.mono.0 + self.config.tick),
            true => self.now.mono,
            false => self.next_tick,
        }
    }

    /// `elapsed` as the cluster's clock counts it: multiplied by [`Config::clock_rate`].
    fn elapsed_by_clock(&self) -> u64 {
        self.elapsed.saturating_mul(self.config.clock_rate)
    }

    fn pass_time(&mut self, now: Now) {
        let passed = now.mono.0.saturating_sub(self.now.mono.0);
        self.elapsed += passed.min(self.config.tick);
        let mono = self.now.mono.max(now.mono);
        self.now = Now { mono, wall: now.wall };
    }

    /// Advances raft's timers, except while a received snapshot is being written. During that write raft knows the
    /// snapshot, but not the entries that it covers. If an election began, raft would look for these entries and panic.
    fn tick_raft(&mut self) {
        if !self.is_installing() {
            self.raft.tick();
        }
    }

    fn input(&mut self, input: Input, out: &mut Output) {
        match input {
            Input::Tick => {}
            Input::Peer(bytes) => self.peer(&bytes),
            Input::Persisted(id) => self.persisted(id, out),
            Input::Client(request) => self.on_request(request, out),
            Input::Worker {
                worker,
                message: report,
            } => self.on_worker_message(worker, report, out),
            Input::Planned(plan) => self.on_planned(plan),
            Input::Unreachable(id) => self.raft.report_unreachable(id.0),
            Input::SnapshotSent { to, ok } => self.snapshot_sent(to, ok),
            Input::SnapshotReceived { message, state } => self.snapshot_received(&message, state),
            Input::PeerHello {
                id,
                incarnation,
                build,
                wall,
            } => self.on_peer_hello(id, incarnation, build, wall),
            Input::LookedUp(id, found) => self.looked_up(id, found, out),
            Input::Missed(missed, found) => self.send_missed(missed, &found, out),
            Input::Resign => self.resign(),
            Input::Tested { server, test } => self.on_self_test(server, test),
            Input::Market(market) => self.on_market(market),
            Input::Billed(hours) => self.billed(hours),
            Input::CloudDone { call, outcome } => self.cloud_done(call, outcome),
            Input::MachineNotice(news) => self.on_machine_notice(news),
            Input::ListRegion(region) => self.list_anyway(region),
            Input::CutLog(index) => self.cut_wanted = self.cut_wanted.max(index),
        }
        self.seed_election();
    }

    /// Handles a raft message, or drops it if this replica must not take it.
    fn peer(&mut self, bytes: &Bytes) {
        let Ok(message) = Message::parse_from_carllerche_bytes(bytes) else {
            return;
        };
        // Accept unknown senders: one may be the leader, added by an entry that has not arrived here yet.
        let from = ReplicaId(message.from);
        if message.to != self.config.id.0 || from == self.config.id || self.state.was_removed(from) {
            return;
        }
        let known = self.raft.raft.prs().get(from.0).is_some();
        if let Some(leader) = self.leader.as_mut().filter(|_| known) {
            leader.peers.insert(from, self.elapsed);
        }
        use MessageType::*;
        // Drop the message types listed here: no server sends them this way. Snapshots arrive as a separate input.
        let of_peers = !matches!(
            message.get_msg_type(),
            MsgPropose | MsgReadIndex | MsgReadIndexResp | MsgTransferLeader | MsgSnapshot | MsgHup | MsgBeat
        );
        let campaigns = message.get_msg_type() == MsgTimeoutNow;
        let fits = is_continuous(&message) && self.may_commit(&message);
        if of_peers && fits && !(campaigns && self.is_installing()) {
            // Ignore the result of `step`: raft drops messages of the wrong term and returns an error for message types
            // that are only for local use. Both cases are harmless.
            let readings = stale::ClockReadings::of(&message);
            let _ = self.raft.step(message);
            self.observe_clock(&readings);
        }
    }

    /// Returns false for a heartbeat whose commit index is beyond the end of this log. A leader commits only entries
    /// that the receiver has acknowledged, so this server must have lost its disk. Such a heartbeat must be dropped, or
    /// raft would panic without an explanation. The other servers refuse this server with an error that tells the
    /// operator what to do.
    fn may_commit(&self, message: &Message) -> bool {
        message.get_msg_type() != MessageType::MsgHeartbeat
            || message.commit <= self.raft.raft.raft_log.last_index()
    }

    fn leader_id(&self) -> Option<ReplicaId> {
        Some(ReplicaId(self.raft.raft.leader_id)).filter(|id| id.0 != 0)
    }

    fn is_ready(&self) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.ready)
    }
}

/// True if a message's entries begin right after the index that it names. A bug in raft 0.7.0 with `batch_append`
/// breaks this: raft adds entries to an empty message without checking their index. An append can then say "after 313"
/// and carry entry 306. A follower that accepted it would acknowledge entries that it does not have.
fn is_continuous(message: &Message) -> bool {
    message
        .get_entries()
        .first()
        .is_none_or(|first| first.index == message.index.checked_add(1).unwrap_or(0))
}

fn raft_config(config: &Config, applied: Index) -> RaftConfig {
    RaftConfig {
        id: config.id.0,
        election_tick: ELECTION_TICKS_MIN,
        heartbeat_tick: HEARTBEAT_TICKS,
        min_election_tick: ELECTION_TICKS_MIN,
        max_election_tick: ELECTION_TICKS_MAX,
        applied,
        max_size_per_msg: config.limits.raft_message_bytes,
        max_inflight_msgs: config.limits.raft_inflight_messages,
        max_uncommitted_size: config.limits.raft_uncommitted_bytes,
        max_committed_size_per_ready: config.limits.raft_committed_bytes_per_ready,
        check_quorum: true,
        pre_vote: true,
        batch_append: true,
        ..RaftConfig::default()
    }
}
