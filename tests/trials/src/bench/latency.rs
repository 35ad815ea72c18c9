//! `rebound bench latency`: measures small jobs, one at a time, on an idle cluster. Compares them with single commits,
//! which are replicated and synced.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table};
use rebound_dev::local::{Layout, LocalCluster, Quantiles, call_failed, round};
use rebound_proto::v1::JobSpec;
use rebound_scheduler::config::LoggingConfig;
use serde::Serialize;
use tokio::time::Instant;

use super::baseline::{Syncs, blocking, measured_syncs, ms, round_trips};
use super::cluster::ClusterArgs;
use super::collect::Expected;
use super::fill::{AcceptedJob, submit_small};
use super::load::{Answers, JobPart, Photos, SMALL_TASKS};
use super::resources::Machine;
use super::trace::{Step, Trace};
use super::{QUIET_WITHIN, or_logs, tls_mode};

/// Maximum number of jobs in one run of the benchmark.
const JOBS_MAX: u64 = 100_000;
/// Number of unmeasured jobs that run first, to open connections and warm up caches and plans.
const WARM_UP: u64 = 20;
/// Number of jobs that run with debug logging after the measurement. The steps of the median job are shown.
const TRACED: u64 = 21;
/// Pause between two requests, so that each finds the cluster idle.
const PAUSE: Duration = Duration::from_millis(5);
/// The servers' log filter while the steps of jobs are traced.
const TRACE_FILTER: &str = "info,rebound_scheduler::telemetry=debug";

/// Options of `rebound bench latency`.
#[derive(Clone, Debug, Args)]
pub struct LatencyArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Number of jobs, submitted one after another, each with 12 tasks
    #[arg(long, value_name = "N", default_value_t = 500)]
    pub jobs: u64,
    /// Encrypt all connections, with a certificate authority made for this run
    #[arg(long)]
    pub tls: bool,
}

/// The results of `rebound bench latency`. Times are in milliseconds. All processes use this machine's clock.
#[derive(Debug, Serialize)]
struct Figures {
    bench: &'static str,
    machine: Machine,
    servers: u64,
    workers: u64,
    jobs: u64,
    /// Time of one replicated and synced commit: a client's request to increment a counter, until its answer. The
    /// benchmark sends one such request before each job.
    commit_ms: Quantiles,
    /// Time from a job's submit to its acknowledgement.
    acknowledged_ms: Quantiles,
    /// Time from a job's submit to the start of its first task in a worker's slot.
    started_ms: Quantiles,
    /// Time from a job's submit until the client has all its results.
    readable_ms: Quantiles,
    /// `started_ms` divided by `commit_ms`, for p50 and p99.
    started_ratio: Ratio,
    /// `readable_ms` divided by `commit_ms`, for p50 and p99.
    readable_ratio: Ratio,
    /// Speed of writes of 1 KiB with `fdatasync` on the servers' disk, before and after the run.
    syncs: [Syncs; 2],
    /// Time that 128 bytes take over loopback to another thread and back, before and after the run, in milliseconds.
    round_trip_ms: [Quantiles; 2],
    /// The steps of one job. It is the job with the median latency among 21 extra jobs, run with debug logging.
    trace: Vec<Step>,
}

#[derive(Debug, Serialize)]
struct Ratio {
    p50: f64,
    p99: f64,
}

impl Ratio {
    fn of(one: &Quantiles, other: &Quantiles) -> Ratio {
        Ratio {
            p50: round(one.p50 / other.p50.max(1e-9), 2),
            p99: round(one.p99 / other.p99.max(1e-9), 2),
        }
    }
}

/// Runs `rebound bench latency`.
pub async fn run(ctx: &mut Context, args: LatencyArgs) -> Result<Exit, Failure> {
    args.cluster.check()?;
    if args.jobs == 0 || args.jobs > JOBS_MAX {
        return Err(Failure::usage(format!("must be 1 to {JOBS_MAX}")).at("--jobs"));
    }
    let dir = args.cluster.servers.open_dir()?;
    let figures = both(&args, dir.path()).await;
    let figures = or_logs(ctx, dir, figures)?;
    show(ctx, &figures)?;
    Ok(Exit::Ok)
}

/// First measures times, on servers that log as in production. Then records the steps of one job, on new servers that
/// log more.
async fn both(args: &LatencyArgs, dir: &Path) -> Result<Figures, Failure> {
    let machine = Machine::here(dir);
    let yardsticks = (measured_syncs(dir).await?, measured_round_trips().await?);
    let mut layout = Layout {
        tls: tls_mode(args.tls),
        ..args.cluster.layout()
    };
    let mut cluster = LocalCluster::start(&layout, &place(dir, "timed")?).await?;
    let timed = timed(&mut cluster, args.jobs).await;
    cluster.stop().await;
    let Timed { commits, jobs } = timed?;
    layout.logging = LoggingConfig {
        filter: TRACE_FILTER.into(),
        ..LoggingConfig::default()
    };
    let mut cluster = LocalCluster::start(&layout, &place(dir, "traced")?).await?;
    let trace = traced(&mut cluster).await;
    cluster.stop().await;
    let of = |time: fn(&JobTimes) -> f64| Quantiles::of(jobs.iter().map(time).collect(), 3);
    let commit_ms = Quantiles::of(commits, 3);
    let (started_ms, readable_ms) = (of(|job| job.started), of(|job| job.readable));
    Ok(Figures {
        bench: "latency",
        machine,
        servers: args.cluster.servers.count,
        workers: args.cluster.workers,
        jobs: args.jobs,
        commit_ms,
        acknowledged_ms: of(|job| job.acknowledged),
        started_ms,
        readable_ms,
        started_ratio: Ratio::of(&started_ms, &commit_ms),
        readable_ratio: Ratio::of(&readable_ms, &commit_ms),
        syncs: [yardsticks.0, measured_syncs(dir).await?],
        round_trip_ms: [yardsticks.1, measured_round_trips().await?],
        trace: trace?,
    })
}

fn place(dir: &Path, name: &str) -> Result<PathBuf, Failure> {
    let place = dir.join(name);
    std::fs::create_dir_all(&place)
        .map_err(|error| Failure::failed(format!("{}: {error}", place.display())))?;
    Ok(place)
}

async fn measured_round_trips() -> Result<Quantiles, Failure> {
    blocking(round_trips).await
}

struct Timed {
    commits: Vec<f64>,
    jobs: Vec<JobTimes>,
}

/// The times of one job, in milliseconds from its submit.
struct JobTimes {
    id: u64,
    /// Time of the job's submit, in µs since 1970.
    asked_us: u64,
    acknowledged: f64,
    started: f64,
    last_started: f64,
    last_ended: f64,
    known: f64,
    readable: f64,
}

async fn timed(cluster: &mut LocalCluster, count: u64) -> Result<Timed, Failure> {
    cluster.leader(QUIET_WITHIN).await?;
    cluster.start_workers().await?;
    let client = cluster.client();
    for number in 0..WARM_UP {
        one_job(&client, number).await?;
    }
    let mut found = Timed {
        commits: Vec::new(),
        jobs: Vec::new(),
    };
    for number in WARM_UP..WARM_UP + count {
        tokio::time::sleep(PAUSE).await;
        let begun = Instant::now();
        client.ping().await.map_err(call_failed("ping"))?;
        found.commits.push(ms(begun.elapsed()));
        tokio::time::sleep(PAUSE).await;
        found.jobs.push(one_job(&client, number).await?);
    }
    cluster.check_alive()?;
    Ok(found)
}

async fn one_job(client: &Client, number: u64) -> Result<JobTimes, Failure> {
    let part = JobPart {
        first: number * SMALL_TASKS,
        count: SMALL_TASKS,
    };
    let photos = Photos::Numbered;
    let spec = JobSpec {
        recogniser: "noop".into(),
        ..JobSpec::default()
    };
    let (asked_us, begun) = (wall_us(), Instant::now());
    let id = submit_small(client, &photos, part, &spec)
        .await
        .map_err(call_failed("submit"))?;
    let acknowledged = ms(begun.elapsed());
    client.wait_for(id).await.map_err(call_failed("watch"))?;
    let known = ms(begun.elapsed());
    let page = client
        .results(id, 0, SMALL_TASKS as u32)
        .await
        .map_err(call_failed("results"))?;
    let readable = ms(begun.elapsed());
    let expected = Expected {
        photos,
        answers: Answers::Noop(64),
    };
    if page.results.len() as u64 != SMALL_TASKS {
        return Err(Failure::failed(format!(
            "job {id} is done and has {} results",
            page.results.len()
        )));
    }
    expected.compare(AcceptedJob { id, part }, 0, &page.results)?;
    let after = |time: u64| (time as f64 - asked_us as f64) / 1e3;
    let results = &page.results;
    Ok(JobTimes {
        id,
        asked_us,
        acknowledged,
        started: after(results.iter().map(|one| one.started_us).min().unwrap_or(0)),
        last_started: after(results.iter().map(|one| one.started_us).max().unwrap_or(0)),
        last_ended: after(results.iter().map(|one| one.ended_us).max().unwrap_or(0)),
        known,
        readable,
    })
}

fn wall_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_micros() as u64)
}

async fn traced(cluster: &mut LocalCluster) -> Result<Vec<Step>, Failure> {
    let Timed { mut jobs, .. } = timed(cluster, TRACED).await?;
    let (leader, _) = cluster.leader(QUIET_WITHIN).await?;
    jobs.sort_by(|one, other| one.readable.total_cmp(&other.readable));
    let job = &jobs[jobs.len() / 2];
    let log = std::fs::read_to_string(cluster.log(leader))
        .map_err(|error| Failure::failed(format!("{}: {error}", cluster.log(leader).display())))?;
    let mut trace = Trace::of_log(&log, job.id, job.asked_us);
    for (what, at) in [
        ("client: the submit is acknowledged", job.acknowledged),
        ("worker: the first task starts", job.started),
        ("worker: the last task starts", job.last_started),
        ("worker: the last task ends", job.last_ended),
        ("client: knows that the job is done", job.known),
        ("client: has all results", job.readable),
    ] {
        trace.add(at, what);
    }
    Ok(trace.in_order())
}

fn show(ctx: &mut Context, figures: &Figures) -> Result<(), Failure> {
    ctx.out.one(figures, |out, figures| {
        let columns = [
            ("", Align::Left),
            ("P50 MS", Align::Right),
            ("P99 MS", Align::Right),
            ("× COMMIT, P50", Align::Right),
            ("P99", Align::Right),
        ];
        let mut table = Table::new(&columns);
        let mut row = |name: &str, quantiles: &Quantiles, ratio: Option<&Ratio>| {
            let ratio = ratio.map_or([String::new(), String::new()], |ratio| {
                [format!("{:.2}", ratio.p50), format!("{:.2}", ratio.p99)]
            });
            let [p50, p99] = ratio;
            let of = |value: f64| format!("{value:.3}");
            table.row([name.to_owned(), of(quantiles.p50), of(quantiles.p99), p50, p99]);
        };
        row("one replicated synced commit", &figures.commit_ms, None);
        row("submit to acknowledged", &figures.acknowledged_ms, None);
        row(
            "submit to started",
            &figures.started_ms,
            Some(&figures.started_ratio),
        );
        row(
            "submit to result readable",
            &figures.readable_ms,
            Some(&figures.readable_ratio),
        );
        for (when, (syncs, trips)) in ["before", "after"]
            .iter()
            .zip(figures.syncs.iter().zip(&figures.round_trip_ms))
        {
            row(&format!("raw synced write, {when}"), &syncs.ms, None);
            row(&format!("loopback round trip, {when}"), trips, None);
        }
        out.table(&mut table)?;
        out.line("\nOne job:")?;
        let columns = [("AT MS", Align::Right), ("WHAT", Align::Left)];
        let mut table = Table::new(&columns);
        for moment in &figures.trace {
            table.row([format!("{:.3}", moment.at_ms), moment.what.clone()]);
        }
        out.table(&mut table)
    })?;
    Ok(())
}
