//! The agent's main loop: passes events to the state machine in [`machine`](crate::machine), and carries out the
//! actions that it returns. Start at [`run`].

mod attempt_end;
mod attempts;
mod health;
mod host;
mod int8;
mod phases;
mod purpose;
mod saved_session;
mod start;

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use rebound_alarms::Alarms;
use rebound_proto::v1;
use rebound_proto::v1::agent_message::Body;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tracing::{info, warn};

use crate::config::Config;
use crate::credentials;
use crate::fetch::Fetcher;
use crate::galleries::Galleries;
use crate::imds::Notice;
use crate::link::{Event, Link, Members};
use crate::log_copy;
use crate::machine::limits::NOTICE_MARGIN_US;
use crate::machine::{self, Action, AttemptNotes, Counters, Failure, Input, Machine, Now, TaskKey};
use crate::noop::Noop;
use crate::recognise::server::TERMINATE_GRACE;
use crate::results::ResultCopier;
use crate::runner::{Runner, TREE_GRACE};
use crate::spool::Spool;
use crate::versions::Versions;
use attempts::Fetched;
use health::Health;
use host::{identity, uptime_us, watch_machine};
use phases::Phases;
pub use start::StartError;
use start::{
    buckets, kill_leftover_processes, lock, open_fetcher, open_galleries, open_results, open_versions,
    platform, start_recognisers,
};

/// Version that the agent reports to servers. `+next` marks a build of the next version, with which tests try upgrades.
pub const VERSION: &str = if cfg!(feature = "next") {
    concat!(env!("CARGO_PKG_VERSION"), "+next")
} else {
    env!("CARGO_PKG_VERSION")
};
/// When the agent exits: how long it waits for the server to receive its last messages and close the stream.
pub const FAREWELL_TIMEOUT: Duration = Duration::from_millis(500);

/// Capacity of the queue that reports finished fetches and attempts to the agent's loop. Senders wait while it is full.
const DONE_WAITING: usize = 64;

/// Maximum number of inputs passed to the state machine in one call.
const INPUTS_MAX: usize = 4096;

/// Runs the agent until it has left the cluster, or gives up. Call it on a runtime whose thread lives as long as the
/// process: recogniser processes die with the thread that started them.
pub async fn run(config: Config) -> Result<(), StartError> {
    let (limit, heard) = (config.give_up_after, Arc::new(Notify::new()));
    let working = Box::pin(work(config, heard.clone()));
    let Some(limit) = limit else {
        return working.await;
    };
    let silence = async { while tokio::time::timeout(limit, heard.notified()).await.is_ok() {} };
    tokio::select! {
        ended = working => ended,
        () = silence => Err(StartError::GaveUp(limit)),
    }
}

async fn work(config: Config, heard: Arc<Notify>) -> Result<(), StartError> {
    let begun = Instant::now();
    let up_us = config.up_us.unwrap_or_else(|| uptime_us("/proc/uptime"));
    let phases = Phases::new(begun, up_us);
    let alarms = Alarms::default();
    tokio::spawn(alarms.clone().repeat());
    let lock = lock(&config.data_dir)?;
    let mark = kill_leftover_processes(&lock)?;
    saved_session::drop_foreign(&config.data_dir, &config.name).map_err(|error| StartError::DataDir {
        path: config.data_dir.clone(),
        error,
    })?;
    let (spool, spooled) = Spool::open(&config.data_dir)?;
    let noop = Noop::new(config.noop_bytes, config.noop_text.as_deref());
    let noop = noop.map_err(|error| StartError::System {
        what: "--noop-text",
        error,
    })?;
    let buckets = buckets(&config);
    let fetcher = open_fetcher(&config, buckets.clone(), &alarms)?;
    let (runner, platform) = tokio::join!(start_recognisers(&config, mark, &alarms), platform(&config));
    let runner = runner?;
    phases.end(|times| &mut times.self_test_us);
    let recognisers = runner.recognisers();
    let names: Vec<&str> = recognisers.iter().map(|one| one.name.as_str()).collect();
    info!(
        name = config.name,
        slots = config.slots,
        recognisers = names.join(","),
        spooled = spooled.len(),
        ready_ms = begun.elapsed().as_millis() as u64,
        "the agent is ready"
    );
    let identity = identity(&config).await?;
    let machine = Machine::new(
        machine::Config {
            name: config.name.clone(),
            boot_nonce: rand::random(),
            slots: config.slots,
            resources: config.resources,
            pool: config.pool.clone(),
            recognisers,
            platform: Some(platform),
            version: VERSION.to_string(),
            spool_max_results: config.spool_max_results,
            spool_max_bytes: config.spool_max_bytes,
            notice_margin_us: NOTICE_MARGIN_US / config.clock_rate,
            up_us,
            identity: identity.clone(),
        },
        spooled,
    );
    let machine = match saved_session::read(&config.data_dir) {
        Some(kept) => machine.resume(kept),
        None => machine,
    };
    let (done, ended) = mpsc::channel(DONE_WAITING);
    let mut notices = watch_machine(&config)?;
    let members = Members::open(&config.data_dir, config.servers.clone());
    let (tell_refused, refused) = watch::channel(None);
    let security = credentials::open(&config, identity, &members, refused, &alarms).await?;
    let link = Link::start(members, security, tell_refused, alarms.clone());
    let system = |error| StartError::System {
        what: "signals cannot be caught",
        error,
    };
    let terminate = signal(SignalKind::terminate()).map_err(system)?;
    let interrupt = signal(SignalKind::interrupt()).map_err(system)?;
    let agent = Agent {
        machine,
        data_dir: config.data_dir.clone(),
        spool,
        health: Health::new(alarms.clone()),
        galleries: open_galleries(&config, buckets.clone(), &runner, &link)?,
        versions: open_versions(&config, &runner)?,
        runner,
        link,
        heard,
        outgoing: None,
        lines_sent: 0,
        phases,
        times_sent: None,
        inputs: VecDeque::new(),
        done,
        stops: BTreeMap::new(),
        fetches: BTreeMap::new(),
        photos: BTreeMap::new(),
        fetcher,
        results: open_results(&config, buckets, &alarms),
        noop,
        noop_us: config.noop_us,
        begun,
        logged: LoggedStatus::default(),
    };
    // Only a machine in a pool can have been bought.
    if config.pool.is_some() {
        agent.prepare_for_purpose(config.resources);
    }
    agent.run_loop(ended, &mut notices, terminate, interrupt).await;
    Ok(())
}

/// News of a task's fetch or attempt.
enum Completion {
    Delayed(TaskKey),
    Awaits(TaskKey, v1::Awaited, u32),
    /// True while the task waits for its recogniser.
    Loading(TaskKey, bool),
    /// New lines of a running attempt.
    Printed(TaskKey, String),
    Fetched(TaskKey, Result<Fetched, Failure>),
    Finished(TaskKey, Result<Bytes, Failure>, AttemptNotes),
}

/// The agent's status when it was last logged. The agent logs its status again only when it differs from this.
#[derive(Default, PartialEq)]
struct LoggedStatus {
    session: Option<(String, u64)>,
    welcome: bool,
    orphaned: bool,
    must_leave: bool,
    counts: Counters,
}

struct Agent {
    machine: Machine,
    data_dir: PathBuf,
    spool: Spool,
    health: Health,
    runner: Runner,
    link: Link,
    /// Is told of each message from a leader that has welcomed this agent.
    heard: Arc<Notify>,
    outgoing: Option<mpsc::Sender<v1::AgentMessage>>,
    /// How many lines of the log the leader has got on this stream.
    lines_sent: usize,
    phases: Phases,
    /// What the leader knows of them on this stream.
    times_sent: Option<v1::StartTimes>,
    /// Inputs for the state machine that the agent's loop produced itself, such as the end of an attempt with the
    /// built-in recogniser `noop`. The loop handles them before it waits for other events.
    inputs: VecDeque<Input>,
    done: mpsc::Sender<Completion>,
    /// Two senders per running attempt. Dropping them cancels the attempt and also the upload of its result to S3.
    stops: BTreeMap<TaskKey, [oneshot::Sender<()>; 2]>,
    fetches: BTreeMap<TaskKey, AbortHandle>,
    /// Photos fetched for tasks that have not started.
    photos: BTreeMap<TaskKey, Fetched>,
    fetcher: Fetcher,
    galleries: Galleries,
    versions: Versions,
    results: Option<ResultCopier>,
    noop: Noop,
    noop_us: u64,
    begun: Instant,
    logged: LoggedStatus,
}

impl Agent {
    async fn run_loop(
        mut self,
        mut ended: mpsc::Receiver<Completion>,
        notices: &mut mpsc::Receiver<Notice>,
        mut terminate: Signal,
        mut interrupt: Signal,
    ) {
        while !self.machine.is_finished() {
            let mut inputs = Vec::from(std::mem::take(&mut self.inputs));
            if inputs.is_empty() {
                inputs.push(
                    self.wait(&mut ended, notices, &mut terminate, &mut interrupt)
                        .await,
                );
            } else {
                // Yield, so that the Tokio task that reads from the server gets to run even if this loop always has
                // inputs ready.
                tokio::task::yield_now().await;
            }
            self.drain_inputs(&mut ended, &mut inputs);
            let now = self.now();
            let has_message = inputs.iter().any(|input| matches!(input, Input::Server(_)));
            let actions = self.machine.handle_all(now, inputs).into_iter();
            if has_message && self.machine.is_welcome() {
                self.heard.notify_one();
            }
            // Start attempts first, so that idle recognisers do not wait for writes to the disk and for sends.
            let (starts, others): (Vec<Action>, Vec<Action>) =
                actions.partition(|action| matches!(action, Action::Start { .. }));
            for action in starts.into_iter().chain(others) {
                self.execute(action);
            }
            self.flush();
            self.health.spool_is_full(self.machine.is_full());
            self.log_changes();
        }
        self.shut_down().await;
        info!(spooled = self.machine.spooled(), "the agent ends");
    }

    /// Appends waiting inputs to `inputs`, up to [`INPUTS_MAX`] in all: first the outcomes of fetches and attempts,
    /// then events from the stream to the server. Stops after an event that opens or closes a stream, because all
    /// messages in one call of the state machine must come from the same stream.
    fn drain_inputs(&mut self, ended: &mut mpsc::Receiver<Completion>, inputs: &mut Vec<Input>) {
        while inputs.len() < INPUTS_MAX
            && let Ok(done) = ended.try_recv()
        {
            inputs.push(self.completion_input(done));
        }
        let of_this_stream = |input: &Input| !matches!(input, Input::Connected | Input::Disconnected);
        while inputs.len() < INPUTS_MAX
            && inputs.last().is_none_or(of_this_stream)
            && let Some(event) = self.link.try_next()
        {
            inputs.push(self.on_link_event(event));
        }
    }

    fn on_link_event(&mut self, event: Event) -> Input {
        match event {
            Event::Up(outgoing) => {
                (self.outgoing, self.lines_sent, self.times_sent) = (Some(outgoing), 0, None);
                Input::Connected
            }
            Event::Message(message) => Input::Server(message),
            Event::Down => {
                self.outgoing = None;
                Input::Disconnected
            }
        }
    }

    async fn wait(
        &mut self,
        ended: &mut mpsc::Receiver<Completion>,
        notices: &mut mpsc::Receiver<Notice>,
        terminate: &mut Signal,
        interrupt: &mut Signal,
    ) -> Input {
        let wake = self
            .begun
            .checked_add(Duration::from_micros(self.machine.wake_at()));
        let alarm = async {
            match wake {
                Some(at) => tokio::time::sleep_until(at.into()).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            Some(event) = self.link.next() => self.on_link_event(event),
            Some(done) = ended.recv() => self.completion_input(done),
            Some(notice) = notices.recv() => self.notice_input(notice),
            _ = terminate.recv() => Input::Leave { why: "SIGTERM".to_string() },
            _ = interrupt.recv() => Input::Leave { why: "SIGINT".to_string() },
            () = alarm => Input::Tick,
        }
    }

    /// Converts a notice from EC2 into an input for the state machine. An interruption makes the worker leave; a
    /// rebalance recommendation only marks it as at risk.
    fn notice_input(&self, notice: Notice) -> Input {
        match notice {
            Notice::Ends { at_us } => Input::InterruptionNotice {
                within_us: at_us.saturating_sub(self.now().wall_us),
            },
            Notice::Rebalance => Input::AtRisk,
        }
    }

    fn now(&self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let us = |duration: Duration| u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        Now {
            mono_us: us(self.begun.elapsed()),
            wall_us: us(wall),
        }
    }

    fn completion_input(&mut self, completion: Completion) -> Input {
        match completion {
            Completion::Delayed(task) => Input::Delayed { task },
            Completion::Awaits(task, awaited, percent) => Input::Awaits(task, awaited, percent),
            Completion::Loading(task, waits) => Input::Loading { task, waits },
            Completion::Printed(TaskKey { job, task, fence, .. }, text) => {
                if self.machine.is_welcome() {
                    let body = Some(Body::Printed(v1::Printed {
                        job,
                        task,
                        given: fence,
                        text,
                    }));
                    self.send(v1::AgentMessage { body });
                }
                Input::Tick
            }
            Completion::Fetched(task, outcome) => {
                // Drop the photo if its fetch was cancelled meanwhile.
                let wanted = self.fetches.remove(&task).is_some();
                let outcome = outcome.map(|photo| {
                    if wanted {
                        self.photos.insert(task, photo);
                    }
                });
                self.health.fetched(&outcome);
                Input::Fetched { task, outcome }
            }
            Completion::Finished(task, outcome, notes) => {
                // An attempt that the agent has stopped says nothing about its recogniser.
                if let (Some(_), Some(spec)) = (self.stops.remove(&task), self.machine.spec_of(task)) {
                    self.health.finished(&spec, &outcome);
                }
                if outcome.is_ok() {
                    self.phases.end(|times| &mut times.result_us);
                }
                Input::Finished { task, outcome, notes }
            }
        }
    }

    fn execute(&mut self, action: Action) {
        match action {
            Action::Send(message) => self.send(message),
            Action::Fetch { task, uri } => self.fetch(task, &uri),
            Action::Start {
                slot,
                task,
                spec,
                uri,
                alone,
            } => self.start(slot, task, spec, &uri, alone),
            Action::Stop { task, .. } => {
                self.stops.remove(&task);
            }
            Action::Forget { task } => {
                self.photos.remove(&task);
                if let Some(fetch) = self.fetches.remove(&task) {
                    fetch.abort();
                }
            }
            Action::Spool(spooled) => self.spool.add(spooled),
            Action::Unspool(ranges) => {
                let (machine, spool) = (&self.machine, &mut self.spool);
                let removed = spool.remove(&ranges);
                let kept =
                    removed.and_then(|()| spool.compact(machine.spooled_bytes(), machine.spooled_results()));
                self.health.spool_written(kept);
            }
            Action::Disconnect { why } => {
                warn!(why, "closing the stream to the server");
                self.drop_stream();
            }
            Action::Exit => {}
        }
    }

    fn drop_stream(&mut self) {
        self.outgoing = None;
        self.link.give_up();
    }

    /// Writes new results to the spool on disk. This must happen before they are sent.
    fn flush(&mut self) {
        if !self.spool.is_flushed() {
            let kept = self.spool.flush();
            self.health.spool_written(kept);
        }
    }

    fn send(&mut self, message: v1::AgentMessage) {
        // The log and the times go first, because the leader reads nothing after a good-bye.
        if matches!(message.body, Some(Body::Heartbeat(_) | Body::Leaving(_))) {
            if let Some(lines) = log_copy::unsent(&mut self.lines_sent) {
                self.send(lines);
            }
            let times = self.phases.times();
            if self.times_sent.replace(times) != Some(times) {
                let body = Some(Body::Start(times));
                self.send(v1::AgentMessage { body });
            }
        }
        self.flush();
        let Some(outgoing) = &self.outgoing else { return };
        if let Err(mpsc::error::TrySendError::Full(_)) = outgoing.try_send(message) {
            warn!("the server does not accept messages; the stream is closed");
            self.drop_stream();
            self.inputs.push_back(Input::Disconnected);
        }
        // Ignore a send that fails because the stream is closed: the `link` module reports that as an event of its own.
    }

    /// Logs session changes and rare events. Saves the session to disk when the session has changed, or when the worker
    /// has to leave because of a signal or a spot interruption.
    fn log_changes(&mut self) {
        let seen = LoggedStatus {
            session: self
                .machine
                .session()
                .map(|(cluster, worker)| (cluster.to_string(), worker)),
            welcome: self.machine.is_welcome(),
            orphaned: self.machine.is_orphaned(),
            must_leave: self.machine.must_leave(),
            counts: self.machine.counts(),
        };
        if seen == self.logged {
            return;
        }
        let (cluster, worker) = seen.session.clone().unwrap_or_default();
        let is_new = seen.session != self.logged.session;
        if seen.welcome {
            self.phases.end(|times| &mut times.join_us);
        }
        if (is_new || seen.must_leave != self.logged.must_leave)
            && let Some(kept) = self.machine.saved_session()
        {
            saved_session::write(&self.data_dir, &kept);
        }
        if is_new {
            let what = if seen.welcome {
                "a new session"
            } else {
                "the session of the last process is resumed"
            };
            info!(cluster, worker, spooled = self.machine.spooled(), "{what}");
        } else if seen.welcome && !self.logged.welcome {
            info!(
                cluster,
                worker,
                spooled = self.machine.spooled(),
                "the session goes on"
            );
        }
        if seen.orphaned && !self.logged.orphaned {
            warn!("no leader was heard for too long: running photos are finished, no new ones are started");
        }
        if seen.counts.dropped_results > self.logged.counts.dropped_results {
            warn!(
                results = seen.counts.dropped_results,
                "results of another cluster were dropped"
            );
        }
        if seen.counts.resends > self.logged.counts.resends {
            warn!("the leader did not acknowledge results in time; all are sent again");
        }
        self.logged = seen;
    }

    /// Ends all recogniser processes, closes the stream after the last message, and waits briefly until the server
    /// closes it too.
    async fn shut_down(&mut self) {
        self.stops.clear();
        let farewell = async {
            let over = async { while !matches!(self.link.next().await, None | Some(Event::Down)) {} };
            if self.outgoing.take().is_some() && tokio::time::timeout(FAREWELL_TIMEOUT, over).await.is_err() {
                info!("the server did not end the stream");
            }
        };
        // Servers get SIGTERM now, and a little time.
        let _ = tokio::join!(
            farewell,
            tokio::time::timeout(TERMINATE_GRACE + TREE_GRACE, self.runner.end())
        );
    }
}
