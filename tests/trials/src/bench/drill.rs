//! A drill: a steady load on a cluster, and a probe that measures how long writes are interrupted, while the caller
//! disturbs the cluster, for example by killing servers. Afterwards, all results are read back and the cluster's data
//! is audited. Start with [`Drill::start`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rebound_client::Client;
use rebound_console::exit::Failure;
use rebound_core::limits::RESULTS_PAGE_MAX;
use rebound_dev::command::audit::{Audit, audit};
use rebound_dev::command::burst::Acknowledged;
use rebound_dev::command::probe;
use rebound_dev::local::{LocalCluster, call_failed};
use rebound_proto::v1::JobSpec;
use tokio::sync::{Semaphore, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::QUIET_WITHIN;
use super::baseline::ms;
use super::collect::Expected;
use super::fill::{AcceptedJob, submit_small};
use super::load::{Answers, JobPart, Photos, SMALL_TASKS};

/// Maximum number of jobs that a load submits per second.
const RATE_MAX: u64 = 10_000;
/// Maximum number of submits under way at the same time. Further submits wait, and the load generator reports how far
/// it is behind its schedule.
const UNDER_WAY: usize = 8_192;
/// Number of jobs whose results are read back at the same time.
const READS_AT_ONCE: usize = 32;

/// Checks that `--rate`, in jobs a second, is within the allowed range.
pub fn check_rate(rate: u64) -> Result<(), Failure> {
    if (1..=RATE_MAX).contains(&rate) {
        Ok(())
    } else {
        Err(Failure::usage(format!("must be 1 to {RATE_MAX}")).at("--rate"))
    }
}

/// A cluster under a steady load and a probe.
pub struct Drill<'a> {
    /// The cluster that the drill loads.
    pub cluster: &'a mut LocalCluster,
    load: Load,
    stop_probe: watch::Sender<bool>,
    probe: JoinHandle<probe::Answers>,
    begun: Instant,
}

/// The results of a drill: see [`Drill::end`].
pub struct DrillResult<T> {
    /// What the caller passed to [`Drill::end`]: the result of its own work on the cluster.
    pub done: T,
    /// The results of the steady load.
    pub load: LoadResult,
    /// The answers that the probe got.
    pub answers: probe::Answers,
    /// Time from the start of the load until the cluster was quiet again.
    pub wall: Duration,
    /// Number of results that were read back and compared.
    pub results_compared: u64,
    /// The audit of the cluster's data.
    pub audit: Audit,
}

impl<'a> Drill<'a> {
    /// Waits for a leader, starts the agents, the load and the probe.
    pub async fn start(cluster: &'a mut LocalCluster, rate: u64) -> Result<Drill<'a>, Failure> {
        cluster.leader(QUIET_WITHIN).await?;
        cluster.start_workers().await?;
        let (stop_probe, stopped) = watch::channel(false);
        // The probe waits until a given number of results are recorded. Pass 0, so that it starts at once.
        let (_kept, always) = watch::channel(0);
        let probe = tokio::spawn(probe::run(cluster.client(), always, 0, stopped));
        let load = Load::start(cluster.client(), rate);
        Ok(Drill {
            cluster,
            load,
            stop_probe,
            probe,
            begun: Instant::now(),
        })
    }

    /// Number of jobs acknowledged so far, and the greatest of their ids.
    pub fn acknowledged(&self) -> (u64, u64) {
        let ids = self.load.acknowledged.ids();
        (ids.len() as u64, ids.iter().copied().max().unwrap_or(0))
    }

    /// Ids of the acknowledged jobs that are greater than `id`.
    pub fn acknowledged_after(&self, id: u64) -> Vec<u64> {
        self.load
            .acknowledged
            .ids()
            .iter()
            .copied()
            .filter(|one| *one > id)
            .collect()
    }

    /// Stops the load, waits until the cluster is quiet, reads all results back, stops the cluster and audits its data.
    pub async fn end<T>(self, done: Result<T, Failure>) -> Result<DrillResult<T>, Failure> {
        self.stop_probe.send_replace(true);
        let load = self.load.stop().await?;
        let answers = joined(self.probe).await?;
        let (done, cluster) = (done?, self.cluster);
        cluster.await_idle(QUIET_WITHIN).await?;
        let wall = self.begun.elapsed();
        let acked = read_back(&cluster.client(), &load.taken).await?;
        let results_compared = acked.iter().map(|job| job.results.len() as u64).sum();
        // Agents that leave add entries to the cluster's log. All servers must have these entries before they stop.
        cluster.stop_agents().await;
        cluster.await_idle(QUIET_WITHIN).await?;
        cluster.stop().await;
        let dirs = cluster.data_dirs();
        let audit = joined(tokio::task::spawn_blocking(move || audit(&dirs, &acked))).await??;
        Ok(DrillResult {
            done,
            load,
            answers,
            wall,
            results_compared,
            audit,
        })
    }
}

/// Waits for an async task of this process, and returns its value.
pub async fn joined<T>(task: JoinHandle<T>) -> Result<T, Failure> {
    task.await
        .map_err(|error| Failure::failed(format!("a part of the run ended early: {error}")))
}

/// A steady load of small jobs.
pub struct Load {
    stop: watch::Sender<bool>,
    task: JoinHandle<LoadResult>,
    acknowledged: Arc<AcknowledgedIds>,
}

/// Ids of the jobs acknowledged so far.
#[derive(Default)]
struct AcknowledgedIds(Mutex<Vec<u64>>);

impl AcknowledgedIds {
    fn ids(&self) -> MutexGuard<'_, Vec<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Load {
    /// Submits this many small jobs a second until it is stopped.
    pub fn start(client: Client, rate: u64) -> Load {
        let (stop, stopped) = watch::channel(false);
        let acknowledged = Arc::<AcknowledgedIds>::default();
        let task = tokio::spawn(steady(client, rate, stopped, acknowledged.clone()));
        Load {
            stop,
            task,
            acknowledged,
        }
    }

    /// Stops submitting, and waits for submits that are under way.
    pub async fn stop(self) -> Result<LoadResult, Failure> {
        self.stop.send_replace(true);
        joined(self.task).await
    }
}

/// The results of a steady load of small jobs.
pub struct LoadResult {
    /// Jobs that the cluster acknowledged.
    pub taken: Vec<AcceptedJob>,
    /// For each acknowledged job, the time from when its submit was due to the acknowledgement, in ms.
    pub acknowledged_ms: Vec<f64>,
    /// Number of submits that were not acknowledged.
    pub unanswered: u64,
    /// How far the load generator was behind its schedule at most, in ms.
    pub lag_ms: f64,
}

async fn steady(
    client: Client,
    rate: u64,
    mut stop: watch::Receiver<bool>,
    seen: Arc<AcknowledgedIds>,
) -> LoadResult {
    let mut ticks = interval(Duration::from_secs(1) / rate as u32);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let room = Arc::new(Semaphore::new(UNDER_WAY));
    let mut submits = JoinSet::new();
    let mut load = LoadResult {
        taken: Vec::new(),
        acknowledged_ms: Vec::new(),
        unanswered: 0,
        lag_ms: 0.0,
    };
    let mut number = 0;
    loop {
        let due = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => break,
            due = ticks.tick() => due,
        };
        let permit = room.clone().acquire_owned().await.expect("never closed");
        load.lag_ms = load.lag_ms.max(ms(due.elapsed()));
        let part = JobPart {
            first: number,
            count: SMALL_TASKS,
        };
        number += SMALL_TASKS;
        let (client, seen) = (client.clone(), seen.clone());
        submits.spawn(async move {
            let spec = JobSpec {
                recogniser: "noop".into(),
                ..JobSpec::default()
            };
            let id = submit_small(&client, &Photos::Numbered, part, &spec).await;
            drop(permit);
            if let Ok(id) = &id {
                seen.ids().push(*id);
            }
            (id.map(|id| AcceptedJob { id, part }), ms(due.elapsed()))
        });
        while let Some(submit) = submits.try_join_next() {
            load.record(submit);
        }
    }
    while let Some(submit) = submits.join_next().await {
        load.record(submit);
    }
    load
}

type Submit = Result<(Result<AcceptedJob, rebound_client::ClientError>, f64), tokio::task::JoinError>;

impl LoadResult {
    fn record(&mut self, submit: Submit) {
        match submit {
            Ok((Ok(taken), ms)) => {
                self.taken.push(taken);
                self.acknowledged_ms.push(ms);
            }
            _ => self.unanswered += 1,
        }
    }
}

/// Reads all results of acknowledged jobs, and compares them with the expected ones.
pub async fn read_back(client: &Client, taken: &[AcceptedJob]) -> Result<Vec<Acknowledged>, Failure> {
    let room = Arc::new(Semaphore::new(READS_AT_ONCE));
    let mut reads = JoinSet::new();
    for job in taken.iter().copied() {
        let permit = room.clone().acquire_owned().await.expect("never closed");
        let client = client.clone();
        reads.spawn(async move {
            let page = client.results(job.id, 0, RESULTS_PAGE_MAX).await;
            drop(permit);
            let results = page.map_err(call_failed("results"))?.results;
            let expected = Expected {
                photos: Photos::Numbered,
                answers: Answers::Noop(64),
            };
            expected.compare(job, 0, &results)?;
            let numbers = job.part.first..job.part.first + job.part.count;
            Ok(Acknowledged {
                job: job.id,
                photos: numbers.map(|number| Photos::Numbered.uri(number)).collect(),
                results,
            })
        });
    }
    let mut acked = Vec::new();
    while let Some(read) = reads.join_next().await {
        let read: Result<Acknowledged, Failure> =
            read.map_err(|error| Failure::failed(format!("a reader ended early: {error}")))?;
        acked.push(read?);
    }
    Ok(acked)
}
