//! `rebound bench agents`: measures how soon a new agent completes its first photo, and how soon many agents are
//! connected to the next leader after the leader is killed. It can also measure what busy agents cost the leader. All
//! connections use TLS. Start with [`run`].

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table};
use rebound_core::limits::WORKERS_MAX;
use rebound_dev::local::{DataDir, Layout, LocalCluster, Quantiles, call_failed, round};
use rebound_proto::v1::JobSpec;
use rebound_scheduler::config::TlsMode;
use rebound_tls::Invitation;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::baseline::ms;
use super::fill::submit_small;
use super::load::{JobPart, Photos};
use super::resources::{Machine, Reading, Role, per_task};
use super::scrape::Scrape;
use super::{QUIET_WITHIN, or_logs, stand_in};

/// Interval for polling the servers' numbers of streams and connections.
const POLL: Duration = Duration::from_millis(20);
/// Number of servers.
const SERVERS: usize = 3;
/// Number of agents that start together. A thousand starts at once would leave the servers no processor time.
const STARTS_AT_ONCE: usize = 25;

/// The median time of a photo with `--photos-each`, in µs.
const PHOTO_US: u64 = 5_000_000;
/// The photos of a job with `--photos-each`.
const JOB_PHOTOS: u64 = 100;

/// Options of `rebound bench agents`.
#[derive(Clone, Debug, Args)]
pub struct AgentsArgs {
    /// Number of agents; each is a process of its own
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=WORKERS_MAX as u64))]
    pub workers: u64,
    /// Number of times that the leader is killed
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u64).range(1..))]
    pub kills: u64,
    /// Before the kills, let each agent read this many photos of about five seconds, and measure the leader meanwhile. The
    /// first photo then takes as long
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub photos_each: u64,
    /// Add this many light stand-ins for agents while the leader is measured. They share one process, which needs as many
    /// open files
    #[arg(long, value_name = "N", default_value_t = 0, requires = "photos_each")]
    #[arg(value_parser = clap::value_parser!(u32).range(0..WORKERS_MAX as i64))]
    pub stand_ins: u32,
    /// Folder for the data of all processes; a temporary one if not given
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// The results of `rebound bench agents`. Times are in milliseconds.
#[derive(Debug, Serialize)]
struct Figures {
    bench: &'static str,
    machine: Machine,
    workers: u64,
    /// Time from the start of an agent without a certificate until the client knows that its first photo is done.
    first_photo_ms: f64,
    /// For each kill: the time from the kill until all agents have a stream to the new leader.
    reconnected_ms: Vec<f64>,
    /// The leader with `--photos-each`.
    busy: Option<Busy>,
}

/// What the leader needs while all agents work.
#[derive(Debug, Serialize)]
struct Busy {
    /// Agents and stand-ins.
    agents: u64,
    wall_s: f64,
    cpu_us_per_photo: f64,
    /// The share of one core.
    cpu_percent: f64,
    peak_rss_mib: f64,
}

/// Runs `rebound bench agents`.
pub async fn run(ctx: &mut Context, args: AgentsArgs) -> Result<Exit, Failure> {
    let dir = DataDir::open(args.data_dir.as_ref(), "rebound-bench-")?;
    let machine = Machine::here(dir.path());
    let layout = Layout {
        cluster: "bench".into(),
        servers: SERVERS as _,
        workers: args.workers,
        slots: 1,
        tls: TlsMode::Required,
        agent_flags: Vec::from_iter((args.photos_each > 0).then(|| format!("--noop-us={PHOTO_US}"))),
        ..Layout::default()
    };
    let mut cluster = LocalCluster::start(&layout, dir.path()).await?;
    let measured = measure(&mut cluster, &args).await;
    cluster.stop().await;
    let (first_photo_ms, reconnected_ms, busy) = or_logs(ctx, dir, measured)?;
    let figures = Figures {
        bench: "agents",
        machine,
        workers: args.workers,
        first_photo_ms,
        reconnected_ms,
        busy,
    };
    ctx.out.one(&figures, |out, figures| {
        let all = Quantiles::of(figures.reconnected_ms.clone(), 0);
        let mut table = Table::new(&[("AGENTS", Align::Left), ("MS", Align::Right)]);
        for (what, ms) in [
            ("from an agent's start to its first photo", figures.first_photo_ms),
            ("from the kill until all have reconnected, median", all.p50),
            ("from the kill until all have reconnected, longest", all.max),
        ] {
            table.row([what.to_owned(), format!("{ms:.0}")]);
        }
        out.table(&mut table)?;
        figures.busy.iter().try_for_each(|busy| {
            out.line(&format!(
                "With {} agents busy, the leader takes {} % of a core, or {} µs a photo, and {} MiB.",
                busy.agents, busy.cpu_percent, busy.cpu_us_per_photo, busy.peak_rss_mib
            ))
        })
    })?;
    Ok(Exit::Ok)
}

/// Returns [`Figures::first_photo_ms`], [`Figures::reconnected_ms`] and [`Figures::busy`].
async fn measure(
    cluster: &mut LocalCluster,
    args: &AgentsArgs,
) -> Result<(f64, Vec<f64>, Option<Busy>), Failure> {
    cluster.leader(QUIET_WITHIN).await?;
    cluster.invite_workers().await?;
    let first_photo = first_photo(cluster).await?;
    for at in 1..args.workers as usize {
        cluster.start_agent(at)?;
        if at % STARTS_AT_ONCE == 0 {
            all_connected(cluster, at as u64 + 1).await?;
        }
    }
    let busy = match args.photos_each {
        0 => None,
        _ => {
            let mut stand_ins = start_stand_ins(cluster, args).await?;
            let agents = args.workers + u64::from(args.stand_ins);
            Some(beside(&mut stand_ins, busy(cluster, agents, args.photos_each)).await?)
        }
    };
    let mut reconnected = Vec::new();
    for _ in 0..args.kills {
        cluster.await_idle(QUIET_WITHIN).await?;
        all_stand_by(cluster, args.workers).await?;
        let leader = all_connected(cluster, args.workers).await?;
        let killed = Instant::now();
        cluster.kill_server(leader);
        all_connected(cluster, args.workers).await?;
        reconnected.push(round(ms(killed.elapsed()), 1));
        cluster.restart_killed()?;
    }
    Ok((round(first_photo, 1), reconnected, busy))
}

/// The running stand-ins. They end when this is dropped.
type StandIns = JoinSet<Result<(), stand_in::Ended>>;

async fn start_stand_ins(cluster: &mut LocalCluster, args: &AgentsArgs) -> Result<StandIns, Failure> {
    let mut all = StandIns::new();
    let leader = all_connected(cluster, args.workers).await?;
    let invitation = Arc::new(Invitation {
        servers: vec![cluster.addresses().swap_remove(leader)],
        ..cluster.new_invitation(args.stand_ins.max(1)).await?
    });
    for number in 1..=u64::from(args.stand_ins) {
        all.spawn(stand_in::run(
            invitation.clone(),
            format!("stand-in-{number}"),
            PHOTO_US,
        ));
        if number % STARTS_AT_ONCE as u64 == 0 {
            beside(&mut all, all_connected(cluster, args.workers + number)).await?;
        }
    }
    Ok(all)
}

/// Waits for `work`, but fails as soon as a stand-in ends.
async fn beside<T>(
    stand_ins: &mut StandIns,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        done = work => done,
        Some(why) = stand_ins.join_next() => Err(Failure::failed(format!("a stand-in has ended: {why:?}"))),
    }
}

async fn busy(cluster: &mut LocalCluster, agents: u64, photos_each: u64) -> Result<Busy, Failure> {
    let leader = all_connected(cluster, agents).await?;
    let (client, photos) = (cluster.client(), agents * photos_each);
    let (before, began) = (Reading::now(cluster).await?, Instant::now());
    let mut jobs = Vec::new();
    for first in (0..photos).step_by(JOB_PHOTOS as usize) {
        let count = JOB_PHOTOS.min(photos - first);
        let job = submit_small(&client, &Photos::Numbered, JobPart { first, count }, &noop()).await;
        jobs.push(job.map_err(call_failed("submit"))?);
    }
    for job in jobs {
        client.wait_for(job).await.map_err(call_failed("watch"))?;
    }
    let wall_s = began.elapsed().as_secs_f64();
    let processes = Reading::now(cluster).await?.since(&before, leader);
    let cpu_us_per_photo = per_task(&processes, photos).leader;
    let own = processes.iter().find(|process| process.role == Role::Leader);
    Ok(Busy {
        agents,
        wall_s: round(wall_s, 1),
        cpu_us_per_photo,
        cpu_percent: round(cpu_us_per_photo * photos as f64 / 1e4 / wall_s, 1),
        peak_rss_mib: own.map_or(0.0, |process| process.peak_rss_mib),
    })
}

fn noop() -> JobSpec {
    JobSpec {
        recogniser: "noop".into(),
        ..JobSpec::default()
    }
}

/// Submits one photo, and starts the first agent. Returns the time from that start until the job is done, in ms.
async fn first_photo(cluster: &mut LocalCluster) -> Result<f64, Failure> {
    let (client, spec) = (cluster.client(), noop());
    let job = submit_small(&client, &Photos::Numbered, JobPart { first: 0, count: 1 }, &spec)
        .await
        .map_err(call_failed("submit"))?;
    let started = Instant::now();
    cluster.start_agent(0)?;
    let done = tokio::time::timeout(QUIET_WITHIN, client.wait_for(job)).await;
    done.map_err(|_| Failure::timeout("the first photo was not done in time"))?
        .map_err(call_failed("watch"))?;
    Ok(ms(started.elapsed()))
}

/// Waits until there is a leader to which this number of agents have a stream. Returns the leader's index.
async fn all_connected(cluster: &mut LocalCluster, agents: u64) -> Result<usize, Failure> {
    let until = Instant::now() + QUIET_WITHIN;
    loop {
        let (leader, _) = cluster.leader(QUIET_WITHIN).await?;
        let streams = Scrape::of(cluster.http(leader)).await?.count("rebound_streams");
        if streams >= agents {
            return Ok(leader);
        }
        if Instant::now() > until {
            return Err(Failure::timeout(format!(
                "only {streams} of {agents} agents have connected to the leader"
            )));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Waits until this number of agents have a connection to each server, as in a cluster that has run for a while.
async fn all_stand_by(cluster: &LocalCluster, agents: u64) -> Result<(), Failure> {
    let until = Instant::now() + QUIET_WITHIN;
    for server in 0..SERVERS {
        while Scrape::of(cluster.http(server))
            .await?
            .count("rebound_agent_connections")
            < agents
        {
            if Instant::now() > until {
                return Err(Failure::timeout("not all agents have connected to all servers"));
            }
            tokio::time::sleep(POLL).await;
        }
    }
    Ok(())
}
