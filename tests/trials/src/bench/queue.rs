//! `rebound bench queue`: measures how much memory a long queue takes, and whether anything becomes slower with it.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use rebound_agent_protocol::usage::Usage;
use rebound_client::{Client, ClientError};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table};
use rebound_dev::local::{Layout, LocalCluster, call_failed, round};
use rebound_proto::v1::JobSpec;
use rebound_scheduler::config::LimitsConfig;
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::baseline::{WithSyncs, brief};
use super::cluster::ClusterArgs;
use super::fill::fill;
use super::level::{Level, OneRate, Rates, level};
use super::load::{Load, Photos};
use super::resources::{Machine, mib, seconds};
use super::scrape::Scrape;
use super::{QUIET_WITHIN, with_syncs};

/// Maximum number of tasks in one run of the benchmark.
const TASKS_MAX: u64 = 20_000_000;
/// Maximum number of environments in one run of the benchmark.
const ENVIRONMENTS_MAX: usize = 900;
/// Minimum number of tasks in one run of the benchmark.
const TASKS_MIN: u64 = 1_000;
/// Maximum length of the short queue, in tasks. The benchmark measures rates with it before it fills the queue.
const SHORT: u64 = 10_000;
/// Pause before memory is measured, so that RocksDB can finish writing full buffers to files.
const SETTLE: Duration = Duration::from_secs(3);
/// Number of small jobs that are submitted at the same time.
const AT_ONCE: usize = 64;
/// Timeout for each of these waits: until restarted servers are ready, the log is compacted, or tasks are assigned.
pub(super) const WITHIN: Duration = Duration::from_secs(600);
/// The servers' limit on the size of a snapshot, in bytes. It is large enough for the longest allowed queue.
const SNAPSHOT_BYTES: u64 = 8 << 30;

/// Options of `rebound bench queue`.
#[derive(Clone, Debug, Args)]
pub struct QueueArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Tasks queued, half of them in jobs of 12 and half in jobs of 100 000
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    pub tasks: u64,
    /// Number of environments, to which the jobs belong in turn
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub environments: usize,
}

/// The results of `rebound bench queue`.
#[derive(Debug, Serialize)]
struct Figures {
    bench: &'static str,
    machine: Machine,
    servers: u64,
    environments: usize,
    tasks: u64,
    /// Number of leader changes, measured as the increase of the Raft term. The kills that measure restarts do not
    /// count.
    leader_changes: u64,
    /// Rates with a short queue, then with the full one.
    levels: [Level; 2],
    /// Each median rate with the long queue, divided by the same median rate with the short queue.
    ratio: Rates,
    /// Time to fill the short queue up to `tasks`, in seconds.
    fill_s: f64,
    fill_tasks_per_s: f64,
    /// The leader's memory, measured with the full queue and nothing else to do.
    memory: Memory,
    /// Time to restart a killed follower, until it has applied what the leader has, in seconds; none with a single
    /// server.
    restart_follower_s: Option<f64>,
    /// Time to restart all servers after they were killed, until one leads and is ready, in seconds.
    restart_all_s: f64,
    /// Time from the restart of a killed follower until it has caught up through a snapshot, in seconds. It needs the
    /// snapshot because the leader has compacted its log past the follower's last entry. `None` with a single server,
    /// or if the log was not compacted in time.
    snapshot_s: Option<f64>,
}

/// What the leader's memory is used for.
#[derive(Debug, Serialize)]
struct Memory {
    rss_mib: f64,
    peak_rss_mib: f64,
    block_cache_mib: f64,
    memtables_mib: f64,
    table_readers_mib: f64,
    /// The leader's memory without RocksDB's caches and buffers, divided by the queued tasks, in bytes.
    rest_bytes_per_task: f64,
}

/// Runs `rebound bench queue`.
pub async fn run(ctx: &mut Context, args: QueueArgs) -> Result<Exit, Failure> {
    args.cluster.check()?;
    if args.tasks < TASKS_MIN || args.tasks > TASKS_MAX {
        return Err(Failure::usage(format!("must be {TASKS_MIN} to {TASKS_MAX}")).at("--tasks"));
    }
    if args.environments == 0 || args.environments > ENVIRONMENTS_MAX {
        return Err(Failure::usage(format!("must be 1 to {ENVIRONMENTS_MAX}")).at("--environments"));
    }
    let dir = args.cluster.servers.open_dir()?;
    let layout = Layout {
        limits: LimitsConfig {
            snapshot_bytes: SNAPSHOT_BYTES,
            ..LimitsConfig::default()
        },
        ..args.cluster.layout()
    };
    let machine = Machine::here(dir.path());
    let measure =
        async |ctx: &mut Context, cluster: &mut LocalCluster| measured(ctx, cluster, &args, machine).await;
    let figures = with_syncs(ctx, &layout, dir, measure).await?;
    show(ctx, &figures)?;
    Ok(Exit::Ok)
}

async fn measured(
    ctx: &mut Context,
    cluster: &mut LocalCluster,
    args: &QueueArgs,
    machine: Machine,
) -> Result<Figures, Failure> {
    let (_, first) = cluster.leader(QUIET_WITHIN).await?;
    let client = cluster.client();
    let clients: Vec<Client> = (1..=args.environments)
        .map(|number| client.in_environment(&format!("bench-{number:03}")))
        .collect::<Result<_, _>>()?;
    submit(&clients, SHORT.min(args.tasks / 10)).await?;
    let short = level(cluster, &clients, args.tasks).await?;
    ctx.out
        .note(&format!("measured with {} tasks queued", short.queued));
    let missing = args.tasks.saturating_sub(waiting(cluster).await?);
    let begun = Instant::now();
    submit(&clients, missing).await?;
    let fill_time = begun.elapsed();
    ctx.out.note(&format!(
        "{missing} more queued in {:.1} s",
        fill_time.as_secs_f64()
    ));
    tokio::time::sleep(SETTLE).await;
    let memory = memory(cluster, args.tasks).await?;
    let long = level(cluster, &clients, args.tasks).await?;
    ctx.out
        .note(&format!("measured with {} tasks queued", long.queued));
    let (_, last) = cluster.leader(QUIET_WITHIN).await?;
    let (restart_follower_s, snapshot_s) = match args.cluster.servers.count {
        1 => (None, None),
        _ => (
            Some(restart_follower(cluster).await?),
            told(ctx, snapshot(cluster, &client).await),
        ),
    };
    let restart_all_s = restart_all(cluster).await?;
    let per_s = [short.per_s, long.per_s];
    let ratio = |of: OneRate| round(of(&per_s[1]) / of(&per_s[0]).max(1e-9), 3);
    Ok(Figures {
        bench: "queue",
        machine,
        servers: args.cluster.servers.count,
        environments: args.environments,
        tasks: args.tasks,
        leader_changes: last.term - first.term,
        levels: [short, long],
        ratio: Rates {
            submitted_tasks: ratio(|rates| rates.submitted_tasks),
            listed_pages: ratio(|rates| rates.listed_pages),
            given_tasks: ratio(|rates| rates.given_tasks),
        },
        fill_s: seconds(fill_time),
        fill_tasks_per_s: round(missing as f64 / fill_time.as_secs_f64(), 0),
        memory,
        restart_follower_s,
        restart_all_s,
        snapshot_s,
    })
}

/// Adds this many tasks at the end of the queue.
pub(super) async fn submit(clients: &[Client], tasks: u64) -> Result<(), Failure> {
    submit_load(clients, Load::halves(tasks, Photos::Numbered), 0).await
}

/// Adds these tasks to the queue, ahead of all tasks with a lower priority.
pub(super) async fn submit_load(clients: &[Client], load: Load, priority: u32) -> Result<(), Failure> {
    let spec = JobSpec {
        recogniser: "noop".into(),
        priority,
        ..JobSpec::default()
    };
    // Nothing reads the results of queued tasks, so the receivers are dropped at once.
    let (small, large) = (mpsc::unbounded_channel().0, mpsc::unbounded_channel().0);
    fill(clients, Arc::new(load), spec, AT_ONCE, small, large).await
}

pub(super) async fn waiting(cluster: &mut LocalCluster) -> Result<u64, Failure> {
    Ok(cluster.leader(QUIET_WITHIN).await?.1.tasks_waiting)
}

async fn memory(cluster: &mut LocalCluster, tasks: u64) -> Result<Memory, Failure> {
    let (leader, _) = cluster.leader(QUIET_WITHIN).await?;
    let name = format!("server {}", leader + 1);
    let process = cluster
        .pids()
        .into_iter()
        .find_map(|(one, id)| (one == name).then_some(id));
    let usage = process
        .and_then(Usage::of)
        .ok_or_else(|| Failure::failed(format!("{name} is gone")))?;
    let scrape = Scrape::of(cluster.http(leader)).await?;
    let of = |name: &str| scrape.count(&format!("rebound_store_memory_bytes{{of=\"{name}\"}}"));
    let (cache, memtables, readers) = (of("block_cache"), of("memtables"), of("table_readers"));
    let rest = usage.rss.saturating_sub(cache + memtables + readers);
    Ok(Memory {
        rss_mib: mib(usage.rss),
        peak_rss_mib: mib(usage.peak_rss),
        block_cache_mib: mib(cache),
        memtables_mib: mib(memtables),
        table_readers_mib: mib(readers),
        rest_bytes_per_task: round(rest as f64 / tasks as f64, 1),
    })
}

/// The index of a follower in the list of servers.
pub(super) async fn a_follower(cluster: &mut LocalCluster) -> Result<usize, Failure> {
    let (leader, _) = cluster.leader(QUIET_WITHIN).await?;
    Ok((leader + 1) % cluster.addresses().len())
}

async fn restart_follower(cluster: &mut LocalCluster) -> Result<f64, Failure> {
    let at = a_follower(cluster).await?;
    cluster.kill_server(at);
    let begun = Instant::now();
    cluster.start_server(at, false)?;
    cluster.await_caught_up(at, WITHIN).await?;
    Ok(seconds(begun.elapsed()))
}

async fn restart_all(cluster: &mut LocalCluster) -> Result<f64, Failure> {
    let servers = cluster.addresses().len();
    (0..servers).for_each(|at| cluster.kill_server(at));
    let begun = Instant::now();
    for at in 0..servers {
        cluster.start_server(at, false)?;
    }
    cluster.leader(WITHIN).await?;
    Ok(seconds(begun.elapsed()))
}

/// Returns the time that catching up through a snapshot took. If that measurement failed, prints why and returns
/// `None`, so that the benchmark's other figures are still reported.
fn told(ctx: &mut Context, measured: Result<f64, Failure>) -> Option<f64> {
    measured
        .inspect_err(|failure| {
            ctx.out
                .note(&format!("no snapshot was measured: {}", failure.message))
        })
        .ok()
}

/// Kills a follower, waits until the leader has compacted its log past the follower's last entry, and restarts the
/// follower. Returns how long it then takes to catch up, in seconds.
async fn snapshot(cluster: &mut LocalCluster, client: &Client) -> Result<f64, Failure> {
    let at = a_follower(cluster).await?;
    let (_, had) = cluster.leader(QUIET_WITHIN).await?;
    cluster.kill_server(at);
    let until = Instant::now() + WITHIN;
    while cluster.leader(QUIET_WITHIN).await?.1.first_index <= had.applied + 1 {
        if Instant::now() > until {
            return Err(Failure::timeout("the log was not cut while a follower was down"));
        }
        let mut lanes = JoinSet::new();
        for _ in 0..AT_ONCE {
            let client = client.clone();
            lanes.spawn(async move {
                for _ in 0..AT_ONCE {
                    match client.ping().await {
                        // The pings only serve to grow the log, so an unknown outcome is fine: later pings add entries.
                        Ok(_) | Err(ClientError::Unknown { .. }) => {}
                        Err(error) => return Err(error),
                    }
                }
                Ok(())
            });
        }
        while let Some(lane) = lanes.join_next().await {
            let lane = lane.map_err(|error| Failure::failed(format!("a lane ended early: {error}")))?;
            lane.map_err(call_failed("ping"))?;
        }
    }
    let begun = Instant::now();
    cluster.start_server(at, false)?;
    cluster.await_caught_up(at, WITHIN).await?;
    Ok(seconds(begun.elapsed()))
}

fn show(ctx: &mut Context, figures: &WithSyncs<Figures>) -> Result<(), Failure> {
    ctx.out.one(figures, |out, WithSyncs { figures, raw_syncs }| {
        let columns = [
            ("", Align::Left),
            ("SHORT QUEUE", Align::Right),
            ("LONG QUEUE", Align::Right),
            ("RATIO", Align::Right),
        ];
        let [short, long] = &figures.levels;
        let mut table = Table::new(&columns);
        let mut row = |name: &str, values: [f64; 2], ratio: Option<f64>| {
            let [short, long] = values.map(|value| format!("{value:.0}"));
            let ratio = ratio.map_or(String::new(), |ratio| format!("{ratio:.2}"));
            table.row([name.to_owned(), short, long, ratio]);
        };
        row("tasks queued", [short.queued as f64, long.queued as f64], None);
        let rates: [(&str, OneRate); 3] = [
            ("tasks submitted a second", |rates| rates.submitted_tasks),
            ("pages of 20 jobs listed a second", |rates| rates.listed_pages),
            ("tasks given a second", |rates| rates.given_tasks),
        ];
        for (name, of) in rates {
            row(
                name,
                [of(&short.per_s), of(&long.per_s)],
                Some(of(&figures.ratio)),
            );
        }
        row(
            "longest handle so far, ms",
            [short.longest_handle_ms, long.longest_handle_ms],
            None,
        );
        row(
            "longest processor time of a handle, ms",
            [short.longest_handle_cpu_ms, long.longest_handle_cpu_ms],
            None,
        );
        out.table(&mut table)?;
        out.line("")?;
        let memory = &figures.memory;
        let time = |time: Option<f64>| time.map_or("not measured".to_owned(), |s| format!("{s:.2} s"));
        let mut table = Table::facts();
        for (name, value) in [
            (
                "queue filled",
                format!("{:.1} s, {:.0} tasks/s", figures.fill_s, figures.fill_tasks_per_s),
            ),
            (
                "leader's memory",
                format!("{:.0} MiB, at most {:.0}", memory.rss_mib, memory.peak_rss_mib),
            ),
            (
                "of it RocksDB's",
                format!(
                    "block cache {:.0} MiB, memtables {:.0}, table readers {:.0}",
                    memory.block_cache_mib, memory.memtables_mib, memory.table_readers_mib
                ),
            ),
            (
                "memory without RocksDB, per task",
                format!("{:.1} bytes", memory.rest_bytes_per_task),
            ),
            ("raw synced writes", brief(raw_syncs)),
            ("leader changes", figures.leader_changes.to_string()),
            ("follower restarted", time(figures.restart_follower_s)),
            ("all servers restarted", time(Some(figures.restart_all_s))),
            ("snapshot to a follower", time(figures.snapshot_s)),
        ] {
            table.row([name.to_owned(), value]);
        }
        out.table(&mut table)
    })?;
    Ok(())
}
