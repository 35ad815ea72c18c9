//! The local cloud. Its machines are agent processes on this machine; prices and capacity come from a replayed market.
//! Each machine has a metadata service that announces when the machine will be taken back. Servers call the cloud over
//! loopback ([`rebound_scheduler::drivers::cloud::local`]). [`SimCloud`], the simulator's cloud, computes the answers to their
//! calls. Start with [`RunningCloud`].

mod clock;
mod machines;
mod serve;
mod trap;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rebound_core::policy::Step;
use rebound_core::types::{InstanceId, LaunchId, MicroUsd, Pool, SECOND, Time};
use rebound_pricer::catalogue::Catalogue;
use rebound_sim::cloud::SimCloud;
pub use rebound_sim::play::bill::{Cost, by_hour, cost};
use rebound_sim::play::faultless_cloud;
pub use rebound_sim::play::{Era, SimMarket, crossings};
use rebound_sim::rng::Rng;
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;

pub use clock::MarketClock;
pub use trap::{BlockedCall, LaunchStage, Trap};

use machines::LocalMachine;
use rebound_console::exit::Failure;

/// Maximum number of events that the local cloud's timeline keeps. Later ones are only counted.
pub const TIMELINE_MAX: usize = 100_000;

/// How the local cloud starts machines: each is a process of the agent.
#[derive(Clone, Debug)]
pub struct Machines {
    /// The path of the program `rebound-agent`.
    pub program: PathBuf,
    /// The servers that agents join: `host:port`, separated by commas.
    pub servers: String,
    /// The folder for the agents' data and logs.
    pub dir: PathBuf,
    /// Median time that one slot takes for a photo of `noop`, in µs by the market's clock.
    pub photo_us: u64,
    /// A real recogniser that the agents run too: the recognisers' folder, and its name.
    pub recogniser: Option<(PathBuf, String)>,
    /// Shortest and longest time from a machine's state `running` to its agent's start, in µs by the market's clock.
    /// Restarting a stopped machine takes a third of this time.
    pub boot: (u64, u64),
    /// Hourly price of a stopped machine: only its volume is billed.
    pub volume: MicroUsd,
    /// The file with the invitation that agents join with; none without TLS.
    pub invitation: Option<PathBuf>,
}

/// An event in the timeline of the local cloud.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Event {
    /// When the event happened, in µs since 1970 by the market's clock.
    pub at_us: u64,
    /// The kind of event.
    pub what: EventKind,
    /// The id of the machine; empty if the event is not about one.
    pub machine: String,
    /// The name of the pool. For a launch, which may list several pools, this is the first one. Empty if the event is
    /// not about a pool.
    pub pool: String,
    /// Details of the event for people.
    pub note: String,
}

/// Kinds of [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// The cluster asked the cloud to launch machines.
    Launch,
    /// A launched machine is pending: it does not run yet.
    Pending,
    /// The machine runs, and is billed from this time on. This event is added to the timeline in advance, with a future
    /// time.
    Running,
    /// The machine's agent was started. If that failed, the event's note has the error.
    Booted,
    /// The machine got a rebalance recommendation: it may be taken back.
    AtRisk,
    /// The machine got an interruption notice: it will be taken back.
    Notice,
    /// The machine was taken back.
    Taken,
    /// The cluster stopped the machine. It can be started again.
    Stopped,
    /// The cluster asked to start a stopped machine again. The event's note says if the pool had no capacity.
    Started,
    /// The cluster ended the machine.
    Ended,
    /// The pool's spot price rose above its on-demand price, or fell below it again.
    Crossing,
}

/// The local cloud's state, behind one lock. Never block or await while holding the lock.
pub(crate) struct CloudState {
    pub sim: SimCloud,
    pub timeline: Vec<Event>,
    pub left_out: u64,
    pub rng: Rng,
    pub hosts: std::collections::BTreeMap<InstanceId, LocalMachine>,
    /// How many launch calls the cloud has carried out.
    pub calls: u64,
    /// How many machines each launch asked for, by the launch's id.
    pub wanted: std::collections::BTreeMap<LaunchId, u32>,
    /// Highest number of machines, and of vCPUs, that ran or were starting at the same time. Stopped machines count
    /// from the call that starts them again.
    pub peak: (u64, u64),
}

impl CloudState {
    pub fn record(
        &mut self,
        at: Time,
        kind: EventKind,
        machine: &InstanceId,
        pool: Option<&Pool>,
        note: String,
    ) {
        if self.timeline.len() >= TIMELINE_MAX {
            self.left_out += 1;
            return;
        }
        self.timeline.push(Event {
            at_us: at.0,
            what: kind,
            machine: machine.0.clone(),
            pool: pool.map(rebound_pricer::pool::text).unwrap_or_default(),
            note,
        });
    }
}

/// A handle on the local cloud; clones share its state.
#[derive(Clone)]
pub struct LocalCloud {
    pub(crate) state: Arc<Mutex<CloudState>>,
    played: watch::Sender<Arc<SimMarket>>,
    pub(crate) machines: Arc<Machines>,
    pub(crate) catalogue: Arc<Catalogue>,
    pub(crate) clock: MarketClock,
    pub(crate) stop: watch::Receiver<bool>,
    /// Intercepts launch calls, so that the leader can be killed in the middle of one. Set only with
    /// `--kill-at-launches`.
    pub(crate) trap: Option<Trap>,
    /// Held while an agent starts, which blocks a thread. The other threads stay free to answer as the metadata service,
    /// without which no agent of a large wave can join.
    starting: Arc<tokio::sync::Mutex<()>>,
    address: SocketAddr,
}

/// A running local cloud, and what is needed to stop it.
pub struct RunningCloud {
    /// A handle on the running cloud.
    pub cloud: LocalCloud,
    stop: watch::Sender<bool>,
    tasks: Vec<JoinHandle<()>>,
}

impl RunningCloud {
    /// Starts a local cloud that listens on loopback. Call this on a runtime whose threads live as long as the process,
    /// because agents are killed when the thread that started them ends.
    pub fn start(
        listener: TcpListener,
        market: SimMarket,
        machines: Machines,
        clock: MarketClock,
        seed: u64,
        trap: Option<Trap>,
    ) -> Result<RunningCloud, Failure> {
        let address = listener
            .local_addr()
            .map_err(|error| Failure::failed(format!("the local cloud has no address: {error}")))?;
        let catalogue = Catalogue::built_in().map_err(|error| Failure::failed(error.to_string()))?;
        let rng = Rng::new(seed);
        let mut sim = SimCloud::new(faultless_cloud(), rng.branch("cloud"));
        sim.volume = machines.volume;
        let (stop, stopped) = watch::channel(false);
        let cloud = LocalCloud {
            state: Arc::new(Mutex::new(CloudState {
                sim,
                timeline: Vec::new(),
                left_out: 0,
                rng: rng.branch("machines"),
                hosts: Default::default(),
                calls: 0,
                wanted: Default::default(),
                peak: (0, 0),
            })),
            played: watch::Sender::new(Arc::new(market)),
            machines: Arc::new(machines),
            catalogue: Arc::new(catalogue),
            clock,
            stop: stopped,
            trap,
            starting: Arc::default(),
            address,
        };
        let tasks = vec![
            tokio::spawn(serve::serve(cloud.clone(), listener)),
            tokio::spawn(cloud.clone().replay_market()),
        ];
        Ok(RunningCloud { cloud, stop, tasks })
    }

    /// Stops the cloud, and ends the agents of all machines. The timeline stays readable.
    pub async fn stop(self) -> LocalCloud {
        let _ = self.stop.send(true);
        for task in self.tasks {
            let _ = task.await;
        }
        self.cloud.end_all().await;
        self.cloud
    }
}

impl LocalCloud {
    /// The clock of the replayed market.
    pub fn clock(&self) -> MarketClock {
        self.clock
    }

    /// The events of the cloud, at most [`TIMELINE_MAX`], in order of time.
    pub fn timeline(&self) -> Vec<Event> {
        let mut events = self.lock().timeline.clone();
        events.sort_by_key(|event| event.at_us);
        events
    }

    /// Number of machines that were taken back or got an interruption notice.
    pub fn interruptions(&self) -> u64 {
        let inside = self.lock();
        let told = inside.timeline.iter();
        let told = told.filter(|one| matches!(one.what, EventKind::Notice | EventKind::Taken));
        let machines: std::collections::BTreeSet<&String> = told.map(|one| &one.machine).collect();
        machines.len() as u64
    }

    /// The replayed market.
    pub fn market(&self) -> Arc<SimMarket> {
        self.played.borrow().clone()
    }

    /// Sets the hourly price of all spot pools from now on, in place of what the market had.
    pub fn set_spot_price(&self, price: MicroUsd) {
        // Servers read prices with times in whole seconds.
        let at = Time(self.clock.now().0.next_multiple_of(SECOND));
        self.played.send_modify(|market| {
            for steps in Arc::make_mut(market).spot.values_mut() {
                steps.retain(|step| step.at < at);
                steps.push(Step { at, price });
            }
        });
    }

    /// How many launch calls the cloud has carried out.
    pub fn launch_calls(&self) -> u64 {
        self.lock().calls
    }

    /// Number of launches that started more machines than they asked for.
    pub fn launched_twice(&self) -> u64 {
        let inside = self.lock();
        let mut machines: std::collections::BTreeMap<LaunchId, u32> = Default::default();
        for one in inside.sim.instances.values() {
            *machines.entry(one.launch).or_default() += 1;
        }
        let more = machines
            .iter()
            .filter(|(launch, count)| inside.wanted.get(launch).is_none_or(|wanted| wanted < count));
        more.count() as u64
    }

    /// Highest number of machines, and of vCPUs, that ran or were starting at the same time.
    pub fn peak(&self) -> (u64, u64) {
        self.lock().peak
    }

    /// How long each machine has lived, from its launch to its end or until now, in µs by the market's clock.
    pub fn lifetimes(&self) -> Vec<(InstanceId, u64)> {
        let now = self.clock.now().0;
        let inside = self.lock();
        let life = |one: &rebound_sim::cloud::Instance| one.ended.map_or(now, |(at, _)| at) - one.began;
        let all = inside.sim.instances.iter();
        all.map(|(id, one)| (id.clone(), life(one))).collect()
    }

    /// The ids of all machines that have not ended.
    pub fn live(&self) -> Vec<InstanceId> {
        self.lock().sim.live().map(|(id, _)| id.clone()).collect()
    }

    /// The cost of all machines up to the time `until`.
    pub fn cost(&self, until: Time) -> Cost {
        cost(&self.lock().sim, &self.market(), until)
    }

    /// What the cloud bills for each recent complete hour; `hours` says how many. Each pair holds the hour, counted
    /// from 1970, and the amount in millionths of USD.
    pub fn bill(&self, hours: u64) -> Vec<(u64, u64)> {
        by_hour(&self.lock().sim, &self.market(), self.clock.now(), hours)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, CloudState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
