//! The agent's core logic: a state machine without clock, socket, disk or randomness. Start reading at
//! [`Machine::handle`].
//!
//! [`Machine::handle`] takes one [`Input`] with the time and returns [`Action`]s. A driver carries them out and reports
//! back as further inputs. There are two drivers: the agent's loop and the simulator.
//!
//! Rules for the drivers:
//! - Answer each [`Action::Fetch`] with one [`Input::Fetched`], unless [`Action::Forget`] cancelled the fetch.
//! - Answer each [`Action::Start`] with exactly one [`Input::Finished`], also after [`Action::Stop`]: only that frees
//!   the slot.
//! - Carry out actions in order; only the starts of one call may be moved to the front. Spool a result before sending
//!   it.
//! - One call of [`Machine::handle_all`] may only contain messages from one stream, and none of them before
//!   [`Input::Connected`].
//! - After [`Input::Connected`], pass in no message of an earlier stream.
//! - Call [`Machine::handle`] with [`Input::Tick`] at [`Machine::wake_at`].
//!
//! ```text
//!  desired set ─▶ Waiting ─Fetch─▶ Fetching ─▶ Ready ─Start─▶ Running ─▶ Over ─(answer)─▶ gone from the spool
//!                    │                 └ failed ────────────────────────▶ │
//!                    └ leaving: released ────────────────────────────────▶┘
//! ```
//!
//! A fetch whose source has a passing fault leaves this order: Fetching ─▶ Delayed ─▶ Arrived ─Start─▶ Running.

mod check;
pub(crate) mod columns;
mod completion;
mod leave;
pub mod limits;
mod outbox;
mod pace;
mod photos;
#[cfg(test)]
mod random;
mod schedule;
mod session;
mod slots;
mod steps;
#[cfg(test)]
mod tests;
mod work;

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use rebound_proto::v1;

use leave::Departure;
use outbox::Outbox;
use pace::Timings;
pub use photos::Uri;
pub use session::SavedSession;
use session::{LinkState, Session};
pub use slots::places;
use steps::Timelines;
use work::Work;

/// Name of the built-in recogniser, which needs neither a photo nor a child process.
pub const NOOP: &str = "noop";

/// The time, passed in with every input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Microseconds on a monotonic clock with any origin.
    pub mono_us: u64,
    /// Microseconds since 1970 UTC; only copied into results.
    pub wall_us: u64,
}

/// Identifies one attempt at a task: the task and its fence (the log index of the entry that assigned it). Keys sort so
/// that consecutive tasks with the same fence are adjacent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskKey {
    /// The job's id.
    pub job: u64,
    /// Log index of the entry that assigned the task.
    pub fence: u64,
    /// Index of the photo in its job.
    pub task: u64,
}

impl fmt::Display for TaskKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}@{}", self.job, self.task, self.fence)
    }
}

impl TaskKey {
    /// True if `next` is the task right after this one and has the same fence.
    pub(crate) fn precedes(self, next: TaskKey) -> bool {
        (self.job, self.fence, self.task.checked_add(1)) == (next.job, next.fence, Some(next.task))
    }
}

/// One or more consecutive tasks with the same fence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskRange {
    /// The job's id.
    pub job: u64,
    /// Log index of the entry that assigned the tasks.
    pub fence: u64,
    /// Index of the first task in its job.
    pub first: u64,
    /// Index of the last task in its job.
    pub last: u64,
}

impl TaskRange {
    fn key(&self, task: u64) -> TaskKey {
        let TaskRange { job, fence, .. } = *self;
        TaskKey { job, fence, task }
    }

    /// Key of the first task.
    pub fn first_key(&self) -> TaskKey {
        self.key(self.first)
    }

    /// Key of the last task.
    pub fn last_key(&self) -> TaskKey {
        self.key(self.last)
    }

    /// Keys of all tasks in the range.
    pub fn keys(self) -> impl Iterator<Item = TaskKey> {
        (self.first..=self.last).map(move |task| self.key(task))
    }

    /// Groups sorted task keys into ranges of consecutive tasks.
    pub(crate) fn coalesce(keys: &[TaskKey]) -> Vec<TaskRange> {
        let chunks = keys.chunk_by(|a, b| a.precedes(*b));
        let range = |chunk: &[TaskKey]| TaskRange {
            job: chunk[0].job,
            fence: chunk[0].fence,
            first: chunk[0].task,
            last: chunk[chunk.len() - 1].task,
        };
        chunks.map(range).collect()
    }
}

/// Why a photo gave no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Category of the failure; decides whether the task is retried.
    pub cause: v1::Cause,
    /// Error message for people; truncated to [`limits::MAX_MESSAGE_BYTES`] when it is reported.
    pub message: String,
}

impl Failure {
    /// A failure with this cause and message.
    pub fn new(cause: v1::Cause, message: impl Into<String>) -> Failure {
        Failure {
            cause,
            message: message.into(),
        }
    }
}

/// What is known of an attempt beside its outcome.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AttemptNotes {
    /// The first bytes of the digest of the recogniser that made it; `None`: none did.
    pub version: Option<[u8; 4]>,
    /// The end of what that recogniser printed, as UTF-8.
    pub log: Bytes,
    /// Its steps, counted back from its end. The state machine fills them in.
    pub steps: rebound_proto::agent::Steps,
}

impl AttemptNotes {
    /// For the recogniser with this digest in hex.
    pub fn new(digest: &str, log: String) -> AttemptNotes {
        let first = digest
            .get(..8)
            .and_then(|first| u32::from_str_radix(first, 16).ok());
        AttemptNotes {
            version: first.map(u32::to_be_bytes),
            log: log.into(),
            steps: Default::default(),
        }
    }
}

/// The outcome of a task: an attempt has finished, the photo could not be fetched, or the worker hands the task back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// The task, and the log entry that assigned it.
    pub task: TaskKey,
    /// Why the attempt failed; `Unspecified`: it succeeded.
    pub cause: v1::Cause,
    /// The recogniser's answer, or the error message.
    pub output: Bytes,
    /// True if `output` is [compressed](rebound_proto::compression). Only answers can be.
    pub compressed: bool,
    /// When the attempt started, in µs since 1970, by the machine's wall clock. If the task never started, this equals
    /// `ended_us`.
    pub started_us: u64,
    /// When the attempt ended, in µs since 1970, by the machine's wall clock; never before `started_us`.
    pub ended_us: u64,
    /// Which version made the attempt, and what it printed.
    pub notes: AttemptNotes,
}

/// A result that the leader has not acknowledged, with the id of the cluster that assigned its task. The id is needed
/// because the task's fence is an index in that cluster's log, and means nothing in another cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Spooled {
    /// Id of the cluster that assigned the work.
    pub cluster: Arc<str>,
    /// The task and its result.
    pub attempt: Attempt,
}

/// The settings of the state machine, and what it knows about the computer on which it runs. Constant from the first
/// input on.
#[derive(Debug, Clone)]
pub struct Config {
    /// The machine's own name, at most 64 bytes.
    pub name: String,
    /// Random number that distinguishes this process from earlier ones with the same worker name. It is chosen at
    /// startup. A process that resumes a session uses the number of the process that began the session.
    pub boot_nonce: u64,
    /// How many processes of recognisers may work at a time: 1..=[`limits::MAX_SLOTS`]; other values are clamped.
    pub slots: u32,
    /// CPU, memory and GPUs available to recognisers.
    pub resources: v1::Resources,
    /// Capacity pool of the machine; none if the agent was started without `--pool`.
    pub pool: Option<v1::Pool>,
    /// Recognisers that the agent offers.
    pub recognisers: Vec<v1::RecogniserRef>,
    /// What it offers to pushed versions; `None`: it runs none.
    pub platform: Option<v1::Platform>,
    /// Version of the agent program.
    pub version: String,
    /// Maximum number of results in the spool. Each task in progress reserves room for one.
    pub spool_max_results: usize,
    /// Maximum size of all results in the spool, in bytes. Each task in progress reserves room for a result of the
    /// largest size.
    pub spool_max_bytes: usize,
    /// The agent stops all attempts and returns their tasks this long before the cloud takes the machine back, in µs.
    /// It is [`NOTICE_MARGIN_US`](limits::NOTICE_MARGIN_US), or less when a simulated market runs faster than real
    /// time.
    pub notice_margin_us: u64,
    /// How long the machine had been up when this process started, in µs; 0: unknown.
    pub up_us: u64,
    /// The instance identity document signed by EC2; set on EC2 only.
    pub identity: Option<v1::Identity>,
}

/// Events that the agent's loop or the simulator reports to the state machine.
#[derive(Debug, Clone)]
pub enum Input {
    /// A stream to a server was opened. The state machine responds by sending its first message, Hello.
    Connected,
    /// The stream to the server is closed.
    Disconnected,
    /// A message arrived on the stream.
    Server(v1::ServerMessage),
    /// The photo's source has a passing fault. The fetch goes on, perhaps for minutes, and other photos go first.
    Delayed {
        /// The task whose photo is delayed.
        task: TaskKey,
    },
    /// Says what the fetch of a task waits for. The number is the percentage of its version that has arrived.
    Awaits(TaskKey, v1::Awaited, u32),
    /// The fetch of a photo ended.
    Fetched {
        /// The task whose photo was fetched.
        task: TaskKey,
        /// Success, or why the fetch failed.
        outcome: Result<(), Failure>,
    },
    /// An attempt ended and has left its slot.
    Finished {
        /// The task that ran.
        task: TaskKey,
        /// The recogniser's answer, or why there is none.
        outcome: Result<Bytes, Failure>,
        /// Which version made the attempt, and what it printed.
        notes: AttemptNotes,
    },
    /// A task waits for its recogniser to be fetched or loaded, or does so no more. That time says nothing about the
    /// speed of photos.
    Loading {
        /// The task that is being fetched, or that runs.
        task: TaskKey,
        /// False: the wait is over.
        waits: bool,
    },
    /// Time has passed, and a timer may be due.
    Tick,
    /// The process was asked to end (SIGTERM or SIGINT). A second request ends it at once.
    Leave {
        /// Why the worker leaves. The text goes into the error message of each task that the worker hands back.
        why: String,
    },
    /// The cloud announced that it will take the machine back. A later notice can make the deadline earlier, but never
    /// later.
    InterruptionNotice {
        /// Time left until the machine is taken back, in µs.
        within_us: u64,
    },
    /// The cloud says that it is more likely to take back this machine than others. The worker continues to work and
    /// reports the risk.
    AtRisk,
}

/// What the agent's loop or the simulator must do, in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Send this message on the stream to the server.
    Send(v1::AgentMessage),
    /// Fetch the photo to this machine.
    Fetch {
        /// The task that needs the photo.
        task: TaskKey,
        /// URI of the photo.
        uri: Uri,
    },
    /// Give the photo to a recogniser.
    Start {
        /// Slot number, starting at 0. The slot was free, or has photos of the same spec, whose process takes several.
        slot: u32,
        /// The task to run.
        task: TaskKey,
        /// The task's recogniser and limits.
        spec: Arc<v1::Spec>,
        /// URI of the task's photo. The photo was fetched before, unless the recogniser is [`NOOP`].
        uri: Uri,
        /// The photo is a suspect: use a new recogniser process that handles nothing else.
        alone: bool,
    },
    /// Stop the attempt in this slot. `Finished` must still follow.
    Stop {
        /// Slot number, starting at 0.
        slot: u32,
        /// The task that runs in the slot.
        task: TaskKey,
    },
    /// The photo is no longer needed: cancel the fetch, or delete the photo.
    Forget {
        /// The task whose photo it is.
        task: TaskKey,
    },
    /// Write the result to the spool on disk.
    Spool(Spooled),
    /// Remove these results from the spool on disk: they were acknowledged, or belong to a cluster that the agent has
    /// left.
    Unspool(Vec<TaskRange>),
    /// Close the stream and search for the leader again.
    Disconnect {
        /// Why the stream is closed, for the log.
        why: String,
    },
    /// End the process; the spool stays on disk. Always the last action, and sent once.
    Exit,
}

/// Counters of rare events, for logs and tests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Sessions that this process began. More than 1: the worker had to join again.
    pub sessions: u64,
    /// Desired sets ignored because a newer one had been accepted.
    pub desired_refused: u64,
    /// Results dropped because another cluster had assigned their work.
    pub dropped_results: u64,
    /// How many times all unacknowledged results were sent again on the same stream.
    pub resends: u64,
}

/// The agent's state; see the module's documentation.
pub struct Machine {
    config: Config,
    now_us: u64,
    link: LinkState,
    session: Option<Session>,
    /// True if this process resumed a session that an earlier process began; see [`SavedSession`].
    resumed: bool,
    /// Highest Raft term in a message from the session's cluster. A leader with a lower term is outdated.
    term: u64,
    /// Raft term and number (`generation`) of the last desired set accepted in this session. Older sets are ignored.
    applied_generation: Option<(u64, u64)>,
    heartbeat_us: u64,
    orphan_for_us: u64,
    /// Largest recogniser output that the cluster takes, in bytes.
    result_bytes_max: usize,
    /// True if the cluster takes compressed results.
    compresses: bool,
    /// When a leader's last message arrived, in µs on the monotonic clock.
    last_heard_us: u64,
    /// When the current stream was opened or last carried a message from the server, in µs on the monotonic clock.
    stream_us: u64,
    next_heartbeat_us: u64,
    reported_full: bool,
    /// True once EC2 has announced that the machine may be taken back; see [`Input::AtRisk`].
    at_risk: bool,
    orphaned: bool,
    work: Work,
    outbox: Outbox,
    timings: Timings,
    timelines: Timelines,
    leave: Option<Departure>,
    exited: bool,
    counts: Counters,
}

impl Machine {
    /// The state of an agent that has just started. `spooled` holds the results found on disk, which are sent in the
    /// order given.
    pub fn new(mut config: Config, spooled: Vec<Spooled>) -> Machine {
        config.slots = config.slots.clamp(1, limits::MAX_SLOTS);
        let work = Work::new(config.slots);
        let outbox = Outbox::new(config.spool_max_results, config.spool_max_bytes, spooled);
        Machine {
            config,
            now_us: 0,
            link: LinkState::Down,
            session: None,
            resumed: false,
            term: 0,
            applied_generation: None,
            heartbeat_us: limits::DEFAULT_HEARTBEAT_US,
            orphan_for_us: limits::DEFAULT_ORPHAN_FOR_US,
            result_bytes_max: limits::DEFAULT_RESULT_BYTES,
            compresses: false,
            last_heard_us: 0,
            stream_us: 0,
            next_heartbeat_us: 0,
            reported_full: false,
            at_risk: false,
            orphaned: false,
            work,
            outbox,
            timings: Timings::default(),
            timelines: Timelines::default(),
            leave: None,
            exited: false,
            counts: Counters::default(),
        }
    }

    /// Handles one input and returns the actions to carry out. Never fails, whatever the input.
    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Action> {
        self.handle_all(now, std::iter::once(input))
    }

    /// Handles several inputs in order, and returns all actions that follow from them.
    pub fn handle_all(&mut self, now: Now, inputs: impl IntoIterator<Item = Input>) -> Vec<Action> {
        let mut out = Vec::new();
        if self.exited {
            return out;
        }
        let now = Now {
            mono_us: now.mono_us.max(self.now_us),
            ..now
        };
        self.now_us = now.mono_us;
        self.check_timeouts(now, &mut out);
        for input in inputs {
            self.handle_one(now, input, &mut out);
        }
        self.advance(now, &mut out);
        out
    }

    fn handle_one(&mut self, now: Now, input: Input, out: &mut Vec<Action>) {
        if self.exited {
            return;
        }
        match input {
            Input::Connected => self.on_connected(now, out),
            Input::Disconnected => self.link = LinkState::Down,
            Input::Server(message) => self.on_server_message(now, message, out),
            Input::Delayed { task } => self.delayed(now, task),
            Input::Awaits(task, awaited, percent) => self.timelines.awaits(task, awaited, percent),
            Input::Fetched { task, outcome } => self.on_fetched(now, task, outcome, out),
            Input::Finished { task, outcome, notes } => self.on_finished(now, task, outcome, notes, out),
            Input::Loading { task, waits } => self.on_loading(now, task, waits),
            Input::Tick => {}
            Input::Leave { why } => self.leave(now, why, true, out),
            Input::InterruptionNotice { within_us } => self.on_interruption_notice(now, within_us, out),
            Input::AtRisk => {
                self.at_risk = true;
                // Send a heartbeat now to report that the machine may be taken back, so that the leader prefers other
                // workers.
                self.next_heartbeat_us = now.mono_us;
            }
        }
    }

    /// When [`Input::Tick`] is due, on the monotonic clock; `u64::MAX`: never.
    pub fn wake_at(&self) -> u64 {
        if self.exited {
            return u64::MAX;
        }
        self.session_wake_at()
            .min(self.leave_deadline().unwrap_or(u64::MAX))
    }

    /// Number of results that the leader has not acknowledged.
    pub fn spooled(&self) -> usize {
        self.outbox.len()
    }

    /// The unacknowledged results, in no particular order.
    pub fn spooled_results(&self) -> impl Iterator<Item = &Spooled> {
        self.outbox.iter()
    }

    /// Largest recogniser output that the cluster takes, in bytes.
    pub fn result_bytes_max(&self) -> usize {
        self.result_bytes_max
    }

    /// Upper bound of the bytes that the unacknowledged results take.
    pub fn spooled_bytes(&self) -> usize {
        self.outbox.bytes()
    }

    /// Number of photos in recognisers, including attempts that are being stopped.
    pub fn running(&self) -> usize {
        self.work.slots.running()
    }

    /// True after [`Action::Exit`].
    pub fn is_finished(&self) -> bool {
        self.exited
    }

    /// True if the agent has heard from no leader for longer than `orphan_for`, a timeout that the leader sets in
    /// Welcome (its first message on a stream). The agent then starts no new work until the next Welcome arrives.
    pub fn is_orphaned(&self) -> bool {
        self.orphaned
    }

    /// True while the worker is leaving the cluster.
    pub fn is_leaving(&self) -> bool {
        self.leave.is_some()
    }

    /// True if the leader's first message, Welcome, has arrived on the current stream.
    pub fn is_welcome(&self) -> bool {
        self.link == LinkState::Up
    }

    /// Ids of the cluster and of this worker, once the agent has joined.
    pub fn session(&self) -> Option<(&str, u64)> {
        self.session
            .as_ref()
            .map(|session| (&*session.cluster, session.worker))
    }

    /// Trace id of the run that a task belongs to, for log lines; empty if the task is not in the desired set.
    pub fn trace_of(&self, task: TaskKey) -> Bytes {
        let found = self.work.find(task);
        found.map_or_else(Bytes::new, |(run, _)| self.work.runs[run].photos.trace_id.clone())
    }

    /// The spec of a task; `None` if the worker does not hold the task.
    pub fn spec_of(&self, task: TaskKey) -> Option<Arc<v1::Spec>> {
        let (run, _) = self.work.find(task)?;
        Some(self.work.specs.get(&self.work.runs[run].spec)?.spec.clone())
    }

    /// Counters of rare events since the start of the process.
    pub fn counts(&self) -> Counters {
        self.counts
    }

    /// Runs after each batch of inputs. Starts the photos that can start, and sends the messages that are due. If the
    /// worker is leaving, also takes the next steps of its shutdown.
    fn advance(&mut self, now: Now, out: &mut Vec<Action>) {
        if self.exited {
            return;
        }
        self.stop_late(now, out);
        self.release_waiting(now, out);
        self.schedule(now, out);
        self.send_results(now, out);
        self.send_heartbeat(now, out);
        self.end_leaving(now, out);
    }
}
