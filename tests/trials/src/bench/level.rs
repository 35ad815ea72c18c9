//! Measures three rates at the queue's current length: submitting tasks, listing jobs and assigning tasks.

use std::time::Duration;

use rebound_client::Client;
use rebound_console::exit::Failure;
use rebound_dev::local::{LocalCluster, call_failed, round};
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::QUIET_WITHIN;
use super::load::{Load, Photos};
use super::queue::{WITHIN, submit, submit_load, waiting};
use super::scrape::Scrape;

/// Number of times that each rate is measured. The median is reported, because background work on a server, such as
/// compaction, can distort a single short measurement.
const ROUNDS: usize = 7;
/// Maximum number of tasks that one round submits. The round then waits until as many tasks are assigned to agents.
const PROBE: u64 = 50_000;
/// Number of pages of the job list that are read in one measurement, and how many of them at the same time.
const LISTS: (usize, usize) = (2_000, 8);
/// Maximum number of jobs on a page of the job list.
const LIST_PAGE: u32 = 20;
/// Time between two checks of the number of assigned tasks.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Rates per second: tasks submitted, pages of the job list read, and tasks assigned.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Rates {
    pub submitted_tasks: f64,
    /// Pages of the job list, each with up to 20 jobs.
    pub listed_pages: f64,
    pub given_tasks: f64,
}

/// Selects one of the three rates.
pub type OneRate = fn(&Rates) -> f64;

/// Rates at one length of the queue.
#[derive(Clone, Debug, Serialize)]
pub struct Level {
    /// Number of tasks that waited when the first round began. Each later round begins with at least as many.
    pub queued: u64,
    /// For each rate, the median of all rounds.
    pub per_s: Rates,
    pub rounds: Vec<Rates>,
    /// The longest time that the leader's replica took to handle one input, since the server's process started.
    pub longest_handle_ms: f64,
    /// The most processor time that the leader's replica used to handle one input. Time spent preempted does not count.
    pub longest_handle_cpu_ms: f64,
}

/// Measures the rates at the queue's current length. Each round submits a batch of tasks with a higher priority than
/// all queued ones, and then lets agents take as many tasks. If they take more, the queue is refilled before the next
/// round. `tasks` is the size of the whole benchmark; a batch is at most a quarter of it.
pub async fn level(cluster: &mut LocalCluster, clients: &[Client], tasks: u64) -> Result<Level, Failure> {
    let queued = waiting(cluster).await?;
    let tasks = PROBE.min(tasks / 4);
    // Tasks of small jobs cost several times as much as tasks of large jobs. So give every environment the same share
    // of both kinds. The tasks that are assigned first then have the same mix of kinds at any queue length.
    let large = (tasks / 2).div_ceil(clients.len().max(1) as u64);
    let probe = Load::of(tasks, large, Photos::Numbered);
    let mut rounds = Vec::with_capacity(ROUNDS);
    for _ in 0..ROUNDS {
        let missing = queued.saturating_sub(waiting(cluster).await?);
        submit(clients, missing).await?;
        let begun = Instant::now();
        submit_load(clients, probe.clone(), 1).await?;
        rounds.push(Rates {
            submitted_tasks: round(tasks as f64 / begun.elapsed().as_secs_f64(), 0),
            listed_pages: round(lists(clients).await?, 0),
            given_tasks: round(assigned(cluster, tasks).await?, 0),
        });
    }
    let (leader, _) = cluster.leader(QUIET_WITHIN).await?;
    let scrape = Scrape::of(cluster.http(leader)).await?;
    let longest = |name: &str| round(scrape.value(name).unwrap_or(0.0) * 1e3, 2);
    Ok(Level {
        queued,
        per_s: Rates {
            submitted_tasks: median(&rounds, |rates| rates.submitted_tasks),
            listed_pages: median(&rounds, |rates| rates.listed_pages),
            given_tasks: median(&rounds, |rates| rates.given_tasks),
        },
        rounds,
        longest_handle_ms: longest("rebound_handle_seconds_max"),
        longest_handle_cpu_ms: longest("rebound_handle_cpu_seconds_max"),
    })
}

fn median(rounds: &[Rates], of: OneRate) -> f64 {
    let mut rates: Vec<f64> = rounds.iter().map(of).collect();
    rates.sort_by(f64::total_cmp);
    rates.get(rates.len() / 2).copied().unwrap_or_default()
}

async fn lists(clients: &[Client]) -> Result<f64, Failure> {
    let (pages, lanes) = LISTS;
    let begun = Instant::now();
    let mut readers = JoinSet::new();
    for lane in 0..lanes {
        let clients = clients.to_vec();
        readers.spawn(async move {
            for client in clients
                .iter()
                .cycle()
                .skip(lane)
                .step_by(lanes)
                .take(pages / lanes)
            {
                client.list(0, LIST_PAGE).await?;
            }
            Ok(())
        });
    }
    while let Some(reader) = readers.join_next().await {
        let reader = reader.map_err(|error| Failure::failed(format!("a reader ended early: {error}")))?;
        reader.map_err(call_failed("list"))?;
    }
    Ok(pages as f64 / begun.elapsed().as_secs_f64())
}

/// Starts all agents, which execute tasks, and waits until `wanted` more tasks are assigned. Returns the tasks assigned
/// per second. The rate excludes the agents' start-up time, unless the queue empties before `wanted` is reached.
async fn assigned(cluster: &mut LocalCluster, wanted: u64) -> Result<f64, Failure> {
    let (leader, _) = cluster.leader(QUIET_WITHIN).await?;
    let http = cluster.http(leader).to_owned();
    let count = async || Ok::<_, Failure>(Scrape::of(&http).await?.count("rebound_tasks_given_total"));
    let (zero, started) = (count().await?, Instant::now());
    cluster.start_workers().await?;
    let (first, begun) = (count().await?, Instant::now());
    let rate = loop {
        let now = count().await?;
        let more = now - first;
        if more >= wanted {
            break more as f64 / begun.elapsed().as_secs_f64();
        }
        if waiting(cluster).await? == 0 {
            break (now - zero) as f64 / started.elapsed().as_secs_f64();
        }
        if begun.elapsed() > WITHIN {
            return Err(Failure::timeout(format!("{more} tasks were given in {WITHIN:?}")));
        }
        cluster.check_alive()?;
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    cluster.stop_agents().await;
    Ok(rate)
}
