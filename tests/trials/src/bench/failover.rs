//! `rebound bench failover`: kills a server again and again under a steady load, by default the leader. Measures how
//! long writes are interrupted, and audits what was acknowledged.

use std::path::Path;
use std::time::Duration;

use clap::{Args, ValueEnum};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::Table;
use rebound_core::limits::{ELECTION_TICKS_MAX, TICK};
use rebound_dev::command::audit::Audit;
use rebound_dev::local::{Layout, LocalCluster, Quantiles, round};
use rebound_scheduler::config::LogConfig;
use rebound_sim::rng::Rng;
use serde::Serialize;
use tokio::time::Instant;

use super::baseline::ms;
use super::cluster::ClusterArgs;
use super::drill::{Drill, check_rate};
use super::gaps::{Gap, Witness};
use super::resources::{Machine, seconds};

/// Maximum number of kills in one run of the benchmark.
const KILLS_MAX: usize = 10_000;
/// Pause before each kill. It starts when the previously killed server is back or, before the first kill, at the first
/// job.
const REST: Duration = Duration::from_millis(500);
/// How long the election of a new leader, or the return of a killed server, may take.
const WITHIN: Duration = Duration::from_secs(60);
/// With `--judge-gaps`, the median time without writes after a kill must be below this many election timeouts.
const MEDIAN_MAX: f64 = 2.0;
/// The election timeout's upper bound, in milliseconds.
const ELECTION_MS: f64 = (TICK * ELECTION_TICKS_MAX as u64) as f64 / 1e3;

/// Options of `rebound bench failover`.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("servers", |servers| servers.help("Number of servers: 3 or 5")))]
#[command(mut_arg("slots", |slots| slots.default_value("16")))]
pub struct FailoverArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Number of kills, each after the last victim has caught up
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub kills: usize,
    /// Jobs to submit per second, each with 12 tasks, whether or not earlier ones were answered
    #[arg(long, value_name = "N", default_value_t = 200)]
    pub rate: u64,
    /// Which server to kill
    #[arg(long, value_name = "WHO", default_value = "leader")]
    pub victim: Victim,
    /// Seed that draws the victims, with `--victim any`
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
    /// Also fail if writes stop for too long: if the median gap reaches 2 election timeouts, or if more gaps than one
    /// in a hundred, rounded up, exceed 4
    #[arg(long)]
    pub judge_gaps: bool,
}

/// Which server each kill hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Victim {
    /// The server that leads
    Leader,
    /// Any server, drawn by the seed
    Any,
}

/// The results of `rebound bench failover`.
#[derive(Debug, Serialize)]
struct Figures {
    bench: &'static str,
    machine: Machine,
    servers: u64,
    workers: u64,
    kills: usize,
    /// Number of kills that hit the leader.
    leaders: usize,
    jobs_per_s: u64,
    wall_s: f64,
    /// Time without writes, in milliseconds. It starts at the last answered write before a kill. It ends at the first
    /// answer to a write that was sent after the kill.
    gap_ms: Quantiles,
    /// `gap_ms` in multiples of the election timeout's upper bound.
    gap_in_timeouts: Quantiles,
    election_timeout_ms: f64,
    /// Number of gaps above four election timeouts.
    above_four: usize,
    /// The longest times without writes in the whole run, also between kills.
    longest_gaps: Vec<Gap>,
    /// Time from a kill until the killed server has caught up, in milliseconds. It is restarted once another server
    /// leads.
    back_ms: Quantiles,
    jobs_acknowledged: u64,
    /// Number of jobs whose submit was not acknowledged: nothing is promised about them.
    jobs_unanswered: u64,
    /// Time from when a submit was due to its acknowledgement, in milliseconds. This includes the submits that were due
    /// while a kill had interrupted writes.
    acknowledged_ms: Quantiles,
    /// How far the load generator was behind its schedule at most, in milliseconds.
    lag_ms: f64,
    results_compared: u64,
    audit: Audit,
}

impl Figures {
    fn is_good(&self, judge_gaps: bool) -> bool {
        let quick = self.gap_in_timeouts.p50 < MEDIAN_MAX && self.above_four <= self.kills.div_ceil(100);
        self.audit.is_clean() && (quick || !judge_gaps)
    }
}

/// Runs `rebound bench failover`.
pub async fn run(ctx: &mut Context, args: FailoverArgs) -> Result<Exit, Failure> {
    args.cluster.check()?;
    if args.cluster.servers.count == 1 {
        return Err(
            Failure::usage("--servers must be at least 3, so that the others can go on without one")
                .at("--servers"),
        );
    }
    if args.kills == 0 || args.kills > KILLS_MAX {
        return Err(Failure::usage(format!("must be 1 to {KILLS_MAX}")).at("--kills"));
    }
    check_rate(args.rate)?;
    let dir = args.cluster.servers.open_dir()?;
    let layout = Layout {
        log: LogConfig {
            archive: true,
            ..LogConfig::default()
        },
        ..args.cluster.layout()
    };
    let machine = Machine::here(dir.path());
    let mut cluster = LocalCluster::start(&layout, dir.path()).await?;
    let figures = measured(ctx, &mut cluster, &args, machine, dir.path()).await;
    cluster.stop().await;
    let is_good = figures
        .as_ref()
        .is_ok_and(|figures| figures.is_good(args.judge_gaps));
    if !is_good {
        ctx.out
            .note(&format!("Logs and data are in {}", dir.keep().display()));
    }
    show(ctx, &figures?)?;
    Ok(if is_good { Exit::Ok } else { Exit::Failed })
}

async fn measured(
    ctx: &mut Context,
    cluster: &mut LocalCluster,
    args: &FailoverArgs,
    machine: Machine,
    dir: &Path,
) -> Result<Figures, Failure> {
    let mut drill = Drill::start(cluster, args.rate).await?;
    let witness = Witness::start(&drill.cluster.client(), dir);
    let killed = kill(ctx, &mut drill, args).await;
    let samples = witness.stop().await;
    let ended = drill.end(killed).await?;
    let (killed, audit, load) = (ended.done, ended.audit, ended.load);
    let gaps: Option<Vec<f64>> = killed.iter().map(|one| ended.answers.gap_ms(one.at)).collect();
    let gaps = gaps.ok_or_else(|| Failure::failed("no commit was answered round one of the kills"))?;
    let in_timeouts: Vec<f64> = gaps.iter().map(|gap| gap / ELECTION_MS).collect();
    let answered: Vec<Instant> = ended.answers.answered.iter().map(|one| one.at).collect();
    let kills: Vec<Instant> = killed.iter().map(|one| one.at).collect();
    Ok(Figures {
        longest_gaps: samples?.longest_gaps(&answered, &kills),
        bench: "failover",
        machine,
        servers: args.cluster.servers.count,
        workers: args.cluster.workers,
        kills: gaps.len(),
        leaders: killed.iter().filter(|one| one.led).count(),
        jobs_per_s: args.rate,
        wall_s: seconds(ended.wall),
        above_four: in_timeouts.iter().filter(|gap| **gap > 4.0).count(),
        gap_in_timeouts: Quantiles::of(in_timeouts, 2),
        gap_ms: Quantiles::of(gaps, 0),
        election_timeout_ms: ELECTION_MS,
        back_ms: Quantiles::of(killed.iter().map(|one| ms(one.back)).collect(), 0),
        jobs_acknowledged: load.taken.len() as u64,
        jobs_unanswered: load.unanswered,
        acknowledged_ms: Quantiles::of(load.acknowledged_ms, 1),
        lag_ms: round(load.lag_ms, 1),
        results_compared: ended.results_compared,
        audit,
    })
}

/// The kill of one server.
struct Killed {
    at: Instant,
    led: bool,
    /// Time from the kill until the server had caught up again.
    back: Duration,
}

async fn kill(ctx: &mut Context, drill: &mut Drill<'_>, args: &FailoverArgs) -> Result<Vec<Killed>, Failure> {
    let (mut killed, mut rng) = (Vec::new(), Rng::new(args.seed));
    let kills = args.kills;
    for number in 1..=kills {
        tokio::time::sleep(REST).await;
        let cluster = &mut *drill.cluster;
        let (leader, _) = cluster.leader(WITHIN).await?;
        let victim = match args.victim {
            Victim::Leader => leader,
            Victim::Any => rng.within(0, args.cluster.servers.count - 1) as usize,
        };
        let (at, led) = (Instant::now(), victim == leader);
        cluster.kill_server(victim);
        cluster.leader(WITHIN).await?;
        cluster.start_server(victim, false)?;
        await_current(cluster, victim).await?;
        let back = at.elapsed();
        let role = if led { "the leader" } else { "a follower" };
        ctx.out.note(&format!(
            "kill {number} of {kills}: server {} was {role}; it has caught up after {:.2} s",
            victim + 1,
            back.as_secs_f64()
        ));
        killed.push(Killed { at, led, back });
    }
    tokio::time::sleep(REST).await;
    Ok(killed)
}

/// Waits until a restarted server has what the leader has now. The load goes on while a server starts, so the entries
/// from before its start are not enough: if the other follower died next, commits would wait for this one.
async fn await_current(cluster: &mut LocalCluster, at: usize) -> Result<(), Failure> {
    let until = Instant::now() + WITHIN;
    while Instant::now() < until {
        let begun = Instant::now();
        cluster.await_caught_up(at, WITHIN).await?;
        if begun.elapsed() < REST {
            return Ok(());
        }
    }
    Err(Failure::timeout(format!(
        "server {} stays behind the leader",
        at + 1
    )))
}

fn show(ctx: &mut Context, figures: &Figures) -> Result<(), Failure> {
    ctx.out.one(figures, |out, figures| {
        let quantiles = |q: &Quantiles, unit: &str| {
            format!(
                "p50 {:.2}{unit}, p95 {:.2}{unit}, p99 {:.2}{unit}, at most {:.2}{unit}",
                q.p50, q.p95, q.p99, q.max
            )
        };
        let audit = &figures.audit;
        let mut table = Table::facts();
        for (name, value) in [
            (
                "servers killed, leaders of them",
                format!(
                    "{}, {} in {:.0} s",
                    figures.kills, figures.leaders, figures.wall_s
                ),
            ),
            ("time without commits", quantiles(&figures.gap_ms, " ms")),
            (
                "in election timeouts",
                format!(
                    "{}; {} above 4",
                    quantiles(&figures.gap_in_timeouts, ""),
                    figures.above_four
                ),
            ),
            ("victim caught up after", quantiles(&figures.back_ms, " ms")),
            (
                "jobs acknowledged, unanswered",
                format!("{}, {}", figures.jobs_acknowledged, figures.jobs_unanswered),
            ),
            (
                "submit to acknowledged",
                quantiles(&figures.acknowledged_ms, " ms"),
            ),
            (
                "the generator lagged at most",
                format!("{:.1} ms", figures.lag_ms),
            ),
        ]
        .into_iter()
        .chain(audit.facts())
        {
            table.row([name.to_owned(), value]);
        }
        out.table(&mut table)?;
        for gap in &figures.longest_gaps {
            out.line(&format!("long gap: {}", gap.describe()))?;
        }
        for finding in &audit.findings {
            out.line(&format!("audit: {finding}"))?;
        }
        Ok(())
    })?;
    Ok(())
}
