//! `rebound campaign overload`: submits ten times the cluster's peak rate, unless `--times` says otherwise. Servers and
//! workers share one core; the load generator has another and does not wait for answers. The rate of photos done in
//! time must stay near the peak, refusals must be quick, and memory must stay bounded. Soon after the overload, photos
//! must start about as fast as before.

mod generator;
mod records;
mod report;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use rebound_agent_protocol::usage::Usage;
use rebound_client::Client;
use rebound_client::file_uri;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_dev::local::{DataDir, Layout, LocalCluster, call_failed, round};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::generator::Generator;
use self::report::{Measurements, Peak, Process, show};
use super::pin::Core;
use super::recogniser::shell;
use super::{SERVERS, WITHIN, skipped};
use crate::bench::check_cluster;
use crate::bench::load::{Photos, SMALL_TASKS};
use crate::bench::resources::{Machine, cores};

/// The greatest value that an option in seconds accepts.
const SECONDS_MAX: u64 = 3_600;
/// Load before and after the overload, as a share of the highest rate that the cluster can handle.
const MODEST: f64 = 0.3;
/// Number of photos that wait or run in the first step of the search for the peak rate. Each further step doubles the
/// number.
const BACKLOG: u64 = 2 * SMALL_TASKS;
/// The search for the peak rate ends when doubling the number of waiting photos no longer raises the rate by this
/// factor.
const HELPS: f64 = 1.03;
/// Limits the backlog during the search for the peak rate to what the cluster can do in this time, so that no photo
/// misses its deadline.
const BACKLOG_MAX: Duration = Duration::from_secs(1);
/// Time between two checks of how many photos wait.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Warm-up time in each step of the search for the peak rate. The rate is measured only afterwards.
const SETTLE: Duration = Duration::from_secs(1);
/// How long the cluster may take to become quiet again.
const QUIET_WITHIN: Duration = Duration::from_secs(180);
/// How many iterations of a shell loop the recogniser `work` runs for each photo: they take some milliseconds.
const TURNS: u32 = 20_000;

/// Options of `rebound campaign overload`.
#[derive(Clone, Debug, Args)]
pub struct OverloadArgs {
    /// Length of the overload
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    pub seconds: u64,
    /// Length of the modest load before the overload
    #[arg(long, value_name = "SECONDS", default_value_t = 20)]
    pub before: u64,
    /// Length of the modest load after the overload; a later recovery is not seen
    #[arg(long, value_name = "SECONDS", default_value_t = 40)]
    pub after: u64,
    /// Length of each step in the search for the peak
    #[arg(long, value_name = "SECONDS", default_value_t = 8)]
    pub step: u64,
    /// Submitted load, as a multiple of the peak
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub times: u64,
    /// Deadline of each photo, counted from its submit
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    pub deadline: u64,
    /// Number of agents
    #[arg(long, value_name = "N", default_value_t = 2)]
    pub workers: u64,
    /// Photos an agent works on at once
    #[arg(long, value_name = "N", default_value_t = 2)]
    pub slots: u32,
    /// Recogniser: `work`, a program that keeps the core busy for some milliseconds; `noop`, which costs nothing, so
    /// that the servers themselves are the limit; or one of `--recognisers`, with a `--photo` for it
    #[arg(long, value_name = "NAME", default_value = WORK)]
    pub recogniser: String,
    /// Folder of recognisers
    #[arg(long, value_name = "DIR", default_value = "agent/recognisers")]
    pub recognisers: PathBuf,
    /// The photo to use for every task
    #[arg(long, value_name = "FILE")]
    pub photo: Option<PathBuf>,
    /// Folder for the data of all processes; a temporary one if not given
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// The name of the built-in recogniser, which keeps the core busy for some milliseconds.
const WORK: &str = "work";

/// Runs `rebound campaign overload`.
pub async fn run(ctx: &mut Context, args: OverloadArgs) -> Result<Exit, Failure> {
    check(&args)?;
    if uzers::get_effective_uid() != 0 {
        return skipped(ctx, "overload", "needs root, to put processes on cores");
    }
    if cores() < 2 {
        return skipped(ctx, "overload", "needs two cores");
    }
    let dir = DataDir::open(args.data_dir.as_ref(), "rebound-campaign-")?;
    let (theirs, own) = (Core::take(0, "cluster"), Core::take(1, "generator"));
    own.enter()?;
    let machine = Machine::here(dir.path());
    let (mut layout, photos) = cluster_layout(&args, dir.path())?;
    (layout.server_hosts, layout.agent_hosts) = (
        vec![theirs.host(); SERVERS as usize],
        vec![theirs.host(); layout.workers as usize],
    );
    let mut cluster = LocalCluster::start(&layout, dir.path()).await?;
    let done = phases(ctx, &mut cluster, &args, photos).await;
    cluster.stop().await;
    let report = done.map(|done| done.report(&args, machine, theirs.how()));
    drop((theirs, own));
    let held = report.as_ref().is_ok_and(|report| report.held);
    if !held {
        ctx.out
            .note(&format!("The processes' logs are in {}", dir.keep().display()));
    }
    show(ctx, &report?)?;
    Ok(if held { Exit::Ok } else { Exit::Failed })
}

fn check(args: &OverloadArgs) -> Result<(), Failure> {
    check_cluster(SERVERS, args.workers, args.slots)?;
    let lengths = [
        (args.seconds, "--seconds"),
        (args.before, "--before"),
        (args.after, "--after"),
        (args.step, "--step"),
        (args.deadline, "--deadline"),
    ];
    for (seconds, flag) in lengths {
        if !(1..=SECONDS_MAX).contains(&seconds) {
            return Err(Failure::usage(format!("must be 1 to {SECONDS_MAX}")).at(flag));
        }
    }
    if !(2..=100).contains(&args.times) {
        return Err(Failure::usage("must be 2 to 100").at("--times"));
    }
    let own = [WORK, "noop"].contains(&args.recogniser.as_str());
    match (&args.photo, own) {
        (None, false) => Err(Failure::usage("is needed for such a recogniser").at("--photo")),
        (Some(photo), false) if !photo.is_file() => Err(Failure::usage("is not a file").at("--photo")),
        _ => Ok(()),
    }
}

/// The layout of the cluster, and the photos to submit.
fn cluster_layout(args: &OverloadArgs, dir: &Path) -> Result<(Layout, Photos), Failure> {
    let failed = |error: std::io::Error| Failure::failed(format!("{}: {error}", dir.display()));
    let layout = Layout {
        cluster: "campaign".into(),
        servers: SERVERS,
        workers: args.workers,
        slots: args.slots,
        ..Layout::default()
    };
    let with = |folder: PathBuf, photo: &Path| {
        let layout = Layout {
            recogniser: Some((folder, args.recogniser.clone())),
            ..layout.clone()
        };
        (layout, Photos::Same(file_uri(photo)))
    };
    match &args.photo {
        _ if args.recogniser == "noop" => Ok((layout, Photos::Numbered)),
        _ if args.recogniser == WORK => {
            let line = format!("i=0; while [ $i -lt {TURNS} ]; do i=$((i+1)); done");
            let mut layout = layout;
            let photos = shell(&mut layout, dir, WORK, &line)?;
            Ok((layout, photos))
        }
        Some(photo) => {
            let folder = args.recognisers.canonicalize();
            let folder = folder.map_err(|error| Failure::usage(error.to_string()).at("--recognisers"))?;
            let photo = photo.canonicalize().map_err(failed)?;
            Ok(with(folder, &photo))
        }
        None => Err(Failure::usage("is needed for such a recogniser").at("--photo")),
    }
}

async fn phases(
    ctx: &mut Context,
    cluster: &mut LocalCluster,
    args: &OverloadArgs,
    photos: Photos,
) -> Result<Measurements, Failure> {
    cluster.leader(WITHIN).await?;
    cluster.start_workers().await?;
    let deadline = Duration::from_secs(args.deadline);
    let generator = Generator::new(cluster.addresses(), photos, &args.recogniser, deadline)?;
    let generator = Arc::new(generator);
    let step = Duration::from_secs(args.step);
    let peak = peak(ctx, cluster, &generator, step).await?;
    cluster.await_idle(QUIET_WITHIN).await?;
    let modest = peak.photos_per_s * MODEST / SMALL_TASKS as f64;
    let flood = peak.photos_per_s * args.times as f64 / SMALL_TASKS as f64;
    let before = generator.phase(modest, Duration::from_secs(args.before)).await;
    ctx.out.note(&format!(
        "overload: {flood:.1} jobs a second for {} s",
        args.seconds
    ));
    let used = usage(cluster);
    let flood = generator.phase(flood, Duration::from_secs(args.seconds)).await;
    let processes = processes(cluster, &used, args.seconds);
    let after = generator.phase(modest, Duration::from_secs(args.after)).await;
    let mut phases = Vec::new();
    for mut phase in [before, flood, after] {
        phase.settle().await;
        phases.push(phase);
    }
    let drained = cluster.await_idle(QUIET_WITHIN).await.is_ok();
    ctx.out.note("reading everything back");
    let client = cluster.client();
    let mut read = Vec::new();
    for phase in phases {
        let photos = records::read(&client, &phase.taken).await?;
        read.push((phase, photos));
    }
    Ok(Measurements {
        peak,
        phases: read,
        processes,
        drained,
    })
}

/// Finds the cluster's peak rate of photos. Doubles the backlog of photos in each step, until the rate no longer grows
/// or photos would wait longer than [`BACKLOG_MAX`].
async fn peak(
    ctx: &mut Context,
    cluster: &mut LocalCluster,
    generator: &Arc<Generator>,
    step: Duration,
) -> Result<Peak, Failure> {
    let (leader, _) = cluster.leader(WITHIN).await?;
    let (client, leader) = (cluster.client(), cluster.addresses().swap_remove(leader));
    let mut best = Peak::default();
    let mut backlog = BACKLOG;
    loop {
        fed(&client, &leader, generator, backlog, SETTLE).await?;
        let (begun, before) = (Instant::now(), ended(&client).await?);
        fed(&client, &leader, generator, backlog, step).await?;
        let photos_per_s = (ended(&client).await? - before) as f64 / begun.elapsed().as_secs_f64();
        ctx.out.note(&format!(
            "peak: {photos_per_s:.0} photos a second with {backlog} at once"
        ));
        let helps = photos_per_s > best.photos_per_s * HELPS;
        if photos_per_s > best.photos_per_s {
            best = Peak {
                photos_per_s: round(photos_per_s, 1),
                backlog,
            };
        }
        backlog *= 2;
        if !helps || backlog as f64 > photos_per_s * BACKLOG_MAX.as_secs_f64() {
            break;
        }
    }
    if best.photos_per_s > 0.0 {
        Ok(best)
    } else {
        Err(Failure::failed("no photo was done while the peak was looked for"))
    }
}

/// Submits jobs for the duration `length`, so that `backlog` photos are always waiting or running.
async fn fed(
    client: &Client,
    leader: &str,
    generator: &Arc<Generator>,
    backlog: u64,
    length: Duration,
) -> Result<(), Failure> {
    let until = Instant::now() + length;
    let mut submits = JoinSet::new();
    while Instant::now() < until {
        let status = client.status_of(leader).await.map_err(call_failed("status"))?;
        while submits.try_join_next().is_some() {}
        let there = status.tasks_waiting + status.tasks_given + submits.len() as u64 * SMALL_TASKS;
        for _ in 0..backlog.saturating_sub(there).div_ceil(SMALL_TASKS) {
            let generator = generator.clone();
            submits.spawn(async move { generator.one().await });
        }
        sleep(POLL_INTERVAL).await;
    }
    while submits.join_next().await.is_some() {}
    Ok(())
}

/// Number of photos that have succeeded so far.
async fn ended(client: &Client) -> Result<u64, Failure> {
    let all = client.environments().await.map_err(call_failed("environments"))?;
    Ok(all.iter().map(|one| one.succeeded).sum())
}

fn usage(cluster: &LocalCluster) -> Vec<(String, Usage)> {
    let of = |(name, id)| Some((name, Usage::of(id)?));
    cluster.pids().into_iter().filter_map(of).collect()
}

fn processes(cluster: &LocalCluster, before: &[(String, Usage)], seconds: u64) -> Vec<Process> {
    let now = usage(cluster).into_iter().zip(before);
    let process = |((name, now), (_, before)): ((String, Usage), &(String, Usage))| {
        let used = now.since(before);
        Process {
            name,
            peak_rss_mib: round(now.peak_rss as f64 / 1024.0 / 1024.0, 1),
            core: round((used.user + used.system).as_secs_f64() / seconds as f64, 3),
        }
    };
    now.map(process).collect()
}
