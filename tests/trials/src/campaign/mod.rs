//! Campaigns: faults against a cluster of real processes on this machine, under load. Most of them run in the function
//! `campaign`. It checks afterwards that nothing acknowledged is lost, that nothing is recorded twice, and that all
//! servers hold the same state.
//!
//! A campaign that lacks root or a tool is skipped, and says so.

pub mod clock;
mod disk;
pub mod disk_full;
pub mod overload;
pub mod partition;
pub mod pause;
mod pin;
pub mod power;
mod recogniser;
pub mod soak;
pub mod upgrade;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::Table;
use rebound_console::plant::PlantArgs;
use rebound_core::limits::PRIORITY_MAX;
use rebound_dev::command::audit::Audit;
use rebound_dev::local::{DataDir, Layout, LocalCluster, Quantiles, call_failed, root, round};
use rebound_proto::v1::{JobSpec, JobState};
use rebound_scheduler::config::LogConfig;
use rebound_sim::rng::Rng;
use serde::Serialize;
use tokio::time::Instant;

use crate::bench::check_cluster;
use crate::bench::drill::{Drill, check_rate};
use crate::bench::fill::submit_small;
use crate::bench::load::{JobPart, Photos};
use crate::bench::resources::seconds;

/// Number of servers in a campaign's cluster.
const SERVERS: u64 = 3;
/// Pause before each fault.
const REST: Duration = Duration::from_millis(500);
/// How long the election of a new leader, or the return of a server, may take.
const WITHIN: Duration = Duration::from_secs(60);
/// Time between two checks of something that must be polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Upper limit for command-line options that take a count.
const COUNT_MAX: u64 = 10_000;

/// Options of all campaigns but `overload`.
#[derive(Clone, Debug, Args)]
pub struct Common {
    /// Number of agents
    #[arg(long, value_name = "N", default_value_t = 2)]
    pub workers: u64,
    /// Tasks an agent works on at once
    #[arg(long, value_name = "N", default_value_t = 16)]
    pub slots: u32,
    /// Jobs to submit per second, each with 12 tasks, whether or not earlier ones were answered
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub rate: u64,
    /// Seed for random choices, such as which servers faults hit, and when
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
    #[command(flatten)]
    plant: PlantArgs,
    /// Folder for the data of all processes; a temporary one if not given
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

impl Common {
    fn check(&self) -> Result<(), Failure> {
        self.plant.check().map_err(Failure::failed)?;
        check_cluster(SERVERS, self.workers, self.slots)?;
        check_rate(self.rate)
    }

    fn layout(&self) -> Layout {
        Layout {
            cluster: "campaign".into(),
            servers: SERVERS,
            workers: self.workers,
            slots: self.slots,
            log: LogConfig {
                archive: true,
                ..LogConfig::default()
            },
            ..Layout::default()
        }
    }
}

/// Checks a count from the command line.
fn check_count(count: u64, least: u64, flag: &str) -> Result<(), Failure> {
    if (least..=COUNT_MAX).contains(&count) {
        Ok(())
    } else {
        Err(Failure::usage(format!("{flag} must be {least} to {COUNT_MAX}")).at(flag))
    }
}

/// What a campaign has done and found so far.
#[derive(Debug, Serialize)]
struct Record<C> {
    /// The faults so far, and what was measured during each.
    cases: Vec<C>,
    /// Conditions that should hold but do not.
    broken: Vec<String>,
}

impl<C> Record<C> {
    /// Checks a condition. If it does not hold, records the message that `otherwise` returns.
    fn require(&mut self, holds: bool, otherwise: impl FnOnce() -> String) {
        if !holds {
            self.broken.push(otherwise());
        }
    }
}

#[derive(Debug, Serialize)]
struct CampaignReport<C> {
    campaign: &'static str,
    /// True if all conditions hold and the audit is clean.
    held: bool,
    wall_s: f64,
    jobs_acknowledged: u64,
    /// Number of jobs whose submit was not acknowledged: nothing is promised about them.
    jobs_unanswered: u64,
    /// Time from when a submit was due to its acknowledgement, in milliseconds. Submits during a fault are included.
    acknowledged_ms: Quantiles,
    results_compared: u64,
    #[serde(flatten)]
    record: Record<C>,
    audit: Audit,
}

/// What [`campaign`] passes to its closure `work`, which injects the faults.
struct Stage<'a, 'h, C, R> {
    ctx: &'a mut Context,
    drill: &'a mut Drill<'h>,
    record: &'a mut Record<C>,
    rng: Rng,
    /// The resources that the campaign prepared before the cluster started, such as disks or a network.
    with: &'a mut R,
}

/// Runs a campaign. Calls `place` to prepare disks or a network, starts the cluster and a load, and calls `work` to
/// inject the faults. Then reads all results back and audits them.
async fn campaign<C: Serialize, R>(
    ctx: &mut Context,
    name: &'static str,
    common: &Common,
    place: impl FnOnce(&Path, &mut Layout) -> Result<R, Failure>,
    work: impl AsyncFnOnce(Stage<'_, '_, C, R>) -> Result<(), Failure>,
) -> Result<Exit, Failure> {
    let dir = DataDir::open(common.data_dir.as_ref(), "rebound-campaign-")?;
    let mut layout = common.layout();
    let mut with = place(dir.path(), &mut layout)?;
    let mut cluster = LocalCluster::start(&layout, dir.path()).await?;
    let mut record = Record {
        cases: Vec::new(),
        broken: Vec::new(),
    };
    let ended = async {
        let mut drill = Drill::start(&mut cluster, common.rate).await?;
        let stage = Stage {
            ctx,
            drill: &mut drill,
            record: &mut record,
            rng: Rng::new(common.seed),
            with: &mut with,
        };
        let done = work(stage).await;
        drill.end(done).await
    };
    let ended = ended.await;
    cluster.stop().await;
    // Unmount disks before their folder is deleted.
    drop(with);
    let held = record.broken.is_empty() && ended.as_ref().is_ok_and(|ended| ended.audit.is_clean());
    if !held {
        let kept = dir.keep();
        ctx.out
            .note(&format!("The processes' logs are in {}", kept.display()));
        record
            .broken
            .iter()
            .for_each(|what| ctx.out.note(&format!("broken: {what}")));
    }
    let ended = ended?;
    let report = CampaignReport {
        campaign: name,
        held,
        wall_s: seconds(ended.wall),
        jobs_acknowledged: ended.load.taken.len() as u64,
        jobs_unanswered: ended.load.unanswered,
        acknowledged_ms: Quantiles::of(ended.load.acknowledged_ms, 1),
        results_compared: ended.results_compared,
        record,
        audit: ended.audit,
    };
    ctx.out.one(&report, |out, report| {
        let mut table = Table::facts();
        let audit = &report.audit;
        for (name, value) in [
            ("campaign", report.campaign.to_owned()),
            ("held", if report.held { "yes" } else { "NO" }.to_owned()),
            (
                "faults",
                format!("{} in {:.0} s", report.record.cases.len(), report.wall_s),
            ),
            (
                "jobs acknowledged, unanswered",
                format!("{}, {}", report.jobs_acknowledged, report.jobs_unanswered),
            ),
        ]
        .into_iter()
        .chain(audit.facts())
        {
            table.row([name.to_owned(), value]);
        }
        out.table(&mut table)?;
        let findings = audit.findings.iter().map(|finding| format!("audit: {finding}"));
        let broken = report.record.broken.iter().map(|what| format!("broken: {what}"));
        findings.chain(broken).try_for_each(|line| out.line(&line))
    })?;
    Ok(if held { Exit::Ok } else { Exit::Failed })
}

/// Prints in one line why a campaign was skipped.
fn skipped(ctx: &mut Context, name: &'static str, why: &str) -> Result<Exit, Failure> {
    #[derive(Serialize)]
    struct Skipped<'a> {
        campaign: &'static str,
        skipped: &'a str,
    }
    let skipped = Skipped {
        campaign: name,
        skipped: why,
    };
    ctx.out
        .one(&skipped, |out, _| out.line(&format!("{name}: skipped: {why}")))?;
    Ok(Exit::Ok)
}

/// Submits a job with the highest priority, and waits until it is done and all servers have caught up. Returns how long
/// that took.
async fn normal(cluster: &mut LocalCluster) -> Result<Duration, Failure> {
    let begun = Instant::now();
    let client = cluster.client();
    let spec = JobSpec {
        recogniser: "noop".into(),
        priority: PRIORITY_MAX,
        ..JobSpec::default()
    };
    let part = JobPart { first: 0, count: 12 };
    let id = submit_small(&client, &Photos::Numbered, part, &spec)
        .await
        .map_err(call_failed("submit"))?;
    while client.get(id).await.map_err(call_failed("get"))?.state() != JobState::Done {
        if begun.elapsed() > WITHIN {
            return Err(Failure::timeout("a job submitted after the fault is not done"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    for at in 0..SERVERS as usize {
        cluster.await_caught_up(at, WITHIN).await?;
    }
    Ok(begun.elapsed())
}

fn in_ms(time: Duration) -> f64 {
    round(time.as_secs_f64() * 1e3, 0)
}

/// Transfers leadership to a server, or away from it if `leads` is false. Returns the new leader's index in the list of
/// servers.
async fn lead(cluster: &mut LocalCluster, server: usize, leads: bool) -> Result<usize, Failure> {
    let until = Instant::now() + WITHIN;
    loop {
        let (leader, _) = cluster.leader(WITHIN).await?;
        if (leader == server) == leads {
            return Ok(leader);
        }
        if Instant::now() > until {
            return Err(Failure::timeout("the lead could not be handed over"));
        }
        let another = (server as u64 + 1) % SERVERS;
        let to = if leads { server as u64 } else { another };
        // The transfer may be refused while the other server lags. The loop then tries again.
        let _ = cluster.client().transfer_leader(to + 1).await;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
