//! `rebound campaign soak`: a steady load for a long time, with jobs that are deleted soon after they end. After each
//! round the cluster becomes quiet. Then all results of the round are read back, memory, open files and disks are
//! measured, and digests are compared.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use rebound_agent_protocol::usage::Usage;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::Table;
use rebound_core::types::SECOND;
use rebound_dev::local::{DataDir, LocalCluster, call_failed, round};
use rebound_proto::v1::SettingChange;
use rebound_scheduler::config::LogConfig;
use serde::Serialize;

use super::Common;
use crate::bench::QUIET_WITHIN;
use crate::bench::drill::{Load, read_back};
use crate::bench::fill::AcceptedJob;
use crate::bench::resources::seconds;
use crate::bench::scrape::Scrape;

/// How long ended jobs are kept, in µs. A round must be shorter, since its results are read back at its end.
const KEEP_US: u64 = 60 * SECOND;
/// Number of entries that the servers keep in their log: few, so that even a short soak compacts the log.
const LOG_KEEP: u64 = 10_000;
/// The warm-up is the first 1/`WARM_UP` of all rounds.
const WARM_UP: usize = 3;
/// After the warm-up, the number of a process' open files may vary by this much: connections come and go.
const FILES_SPREAD: u64 = 64;
/// A server's final disk usage may be this multiple of its usage after the warm-up, plus [`DISK_MORE_MIB`]. The margin
/// is for files that await compaction.
const DISK_TIMES: f64 = 2.0;
/// Growth of a disk that is allowed in addition to [`DISK_TIMES`], in MiB.
const DISK_MORE_MIB: f64 = 256.0;
/// Maximum memory that a process may hold after any round, in MiB.
const RSS_MAX_MIB: f64 = 512.0;
/// The servers' metric for the size of their block cache.
const CACHE: &str = "rebound_store_memory_bytes{of=\"block_cache\"}";
/// The growth of memory is judged only in runs of at least this many minutes.
const SLOPE_MINUTES: f64 = 60.0;
/// After the warm-up, a process' memory without the block cache may grow by this many MiB an hour.
const SLOPE_MIB_H: f64 = 16.0;

/// Options of `rebound campaign soak`.
#[derive(Clone, Debug, Args)]
pub struct SoakArgs {
    /// Rounds of load; the cluster is checked after each
    #[arg(long, value_name = "N", default_value_t = 120)]
    pub rounds: u64,
    /// Length of a round's load
    #[arg(long, value_name = "SECONDS", default_value_t = 50)]
    pub round: u64,
    #[command(flatten)]
    pub common: Common,
}

/// What was measured on the quiet cluster after a round of load.
#[derive(Clone, Debug, Serialize)]
struct Sample {
    minute: f64,
    jobs: u64,
    processes: Vec<ProcessSample>,
    disk_mib: Vec<f64>,
    digests_equal: bool,
}

#[derive(Clone, Debug, Serialize)]
struct ProcessSample {
    name: String,
    rss_mib: f64,
    /// The part of `rss_mib` that is a server's block cache. The cache fills for hours, up to its limit; that is no
    /// leak.
    cache_mib: f64,
    files: u64,
}

#[derive(Debug, Serialize)]
struct Soak {
    campaign: &'static str,
    held: bool,
    minutes: f64,
    jobs: u64,
    unanswered: u64,
    results_compared: u64,
    /// Growth of memory after the warm-up in MiB an hour, by process, without the cache. Left out for short runs, in
    /// which it means nothing.
    rss_slope_mib_h: Vec<(String, f64)>,
    broken: Vec<String>,
    samples: Vec<Sample>,
}

/// Runs `rebound campaign soak`.
pub async fn run(ctx: &mut Context, args: SoakArgs) -> Result<Exit, Failure> {
    args.common.check()?;
    super::check_count(args.rounds, 1, "--rounds")?;
    if !(1..=3_600).contains(&args.round) {
        return Err(Failure::usage("must be 1 to 3600").at("--round"));
    }
    let dir = DataDir::open(args.common.data_dir.as_ref(), "rebound-campaign-")?;
    let mut layout = args.common.layout();
    layout.log = LogConfig {
        keep: LOG_KEEP,
        archive: false,
    };
    let mut cluster = LocalCluster::start(&layout, dir.path()).await?;
    let soaked = soak(ctx, &mut cluster, &args).await;
    cluster.stop().await;
    let held = soaked.as_ref().is_ok_and(|soak| soak.held);
    if !held {
        ctx.out
            .note(&format!("The processes' logs are in {}", dir.keep().display()));
    }
    ctx.out.one(&soaked?, |out, soak| {
        let mut table = Table::facts();
        for (name, value) in [
            ("campaign", soak.campaign.to_owned()),
            ("held", if soak.held { "yes" } else { "NO" }.to_owned()),
            ("minutes", format!("{:.1}", soak.minutes)),
            ("jobs, unanswered", format!("{}, {}", soak.jobs, soak.unanswered)),
            ("results compared", soak.results_compared.to_string()),
        ] {
            table.row([name.to_owned(), value]);
        }
        for (name, slope) in &soak.rss_slope_mib_h {
            table.row([format!("{name}: memory, MiB an hour"), format!("{slope:+.1}")]);
        }
        out.table(&mut table)?;
        soak.broken
            .iter()
            .try_for_each(|what| out.line(&format!("broken: {what}")))
    })?;
    Ok(if held { Exit::Ok } else { Exit::Failed })
}

async fn soak(ctx: &mut Context, cluster: &mut LocalCluster, args: &SoakArgs) -> Result<Soak, Failure> {
    cluster.leader(QUIET_WITHIN).await?;
    cluster.start_workers().await?;
    let change = |name: &str| SettingChange {
        name: name.to_owned(),
        value: KEEP_US,
    };
    let changes = vec![change("key_for"), change("retention")];
    cluster
        .client()
        .change_settings(changes)
        .await
        .map_err(call_failed("settings"))?;
    let begun = tokio::time::Instant::now();
    let mut soak = Soak {
        campaign: "soak",
        held: false,
        minutes: 0.0,
        jobs: 0,
        unanswered: 0,
        results_compared: 0,
        rss_slope_mib_h: Vec::new(),
        broken: Vec::new(),
        samples: Vec::new(),
    };
    for number in 1..=args.rounds {
        let load = Load::start(cluster.client(), args.common.rate);
        tokio::time::sleep(Duration::from_secs(args.round)).await;
        let load = load.stop().await?;
        cluster.await_idle(QUIET_WITHIN).await?;
        let read = read_back(&cluster.client(), &load.taken).await?;
        soak.jobs += load.taken.len() as u64;
        soak.unanswered += load.unanswered;
        let results: u64 = read.iter().map(|job| job.results.len() as u64).sum();
        soak.results_compared += results;
        let lacks = lacking(&load.taken, results);
        soak.broken
            .extend(lacks.map(|lacks| format!("round {number}: {lacks}")));
        let sample = sample(cluster, seconds(begun.elapsed()) / 60.0, soak.jobs).await?;
        let mib = |of: &[f64]| {
            of.iter()
                .map(|mib| format!("{mib:.0}"))
                .collect::<Vec<_>>()
                .join(", ")
        };
        let rss: Vec<f64> = sample.processes.iter().map(|one| one.rss_mib).collect();
        ctx.out.note(&format!(
            "minute {:.1}: {} jobs; memory {} MiB; disks {} MiB; digests {}",
            sample.minute,
            sample.jobs,
            mib(&rss),
            mib(&sample.disk_mib),
            if sample.digests_equal { "equal" } else { "DIFFER" }
        ));
        soak.samples.push(sample);
    }
    soak.minutes = round(seconds(begun.elapsed()) / 60.0, 2);
    judge(&mut soak);
    Ok(soak)
}

/// Returns an error message if the number of results differs from the number of tasks in these finished jobs.
fn lacking(taken: &[AcceptedJob], results: u64) -> Option<String> {
    let tasks: u64 = taken.iter().map(|job| job.part.count).sum();
    (results != tasks).then(|| format!("{results} results of {tasks} tasks were read back"))
}

async fn sample(cluster: &mut LocalCluster, minute: f64, jobs: u64) -> Result<Sample, Failure> {
    let mut processes = Vec::new();
    for (at, (name, id)) in cluster.pids().into_iter().enumerate() {
        // Only servers have a block cache, and they come first in the list of processes.
        let cache = if at < cluster.addresses().len() {
            Scrape::of(cluster.http(at))
                .await?
                .value(CACHE)
                .unwrap_or_default()
        } else {
            0.0
        };
        let usage = Usage::of(id).ok_or_else(|| Failure::failed(format!("{name} has gone")))?;
        let files = std::fs::read_dir(format!("/proc/{id}/fd")).map_or(0, Iterator::count) as u64;
        processes.push(ProcessSample {
            name,
            rss_mib: round(usage.rss as f64 / (1 << 20) as f64, 1),
            cache_mib: round(cache / (1 << 20) as f64, 1),
            files,
        });
    }
    let disk = cluster.data_dirs();
    let disk_mib = disk
        .iter()
        .map(|dir| round(size(dir) as f64 / (1 << 20) as f64, 1));
    Ok(Sample {
        minute: round(minute, 2),
        jobs,
        processes,
        disk_mib: disk_mib.collect(),
        digests_equal: digests_equal(cluster).await?,
    })
}

/// Compares the servers' digests once all servers have applied the same entry.
async fn digests_equal(cluster: &mut LocalCluster) -> Result<bool, Failure> {
    let servers = cluster.addresses().len();
    let until = tokio::time::Instant::now() + QUIET_WITHIN;
    loop {
        let statuses = cluster.statuses().await;
        if let [(_, first), others @ ..] = &statuses[..]
            && statuses.len() == servers
            && others.iter().all(|(_, other)| other.applied == first.applied)
        {
            return Ok(others.iter().all(|(_, other)| other.digest == first.digest));
        }
        if tokio::time::Instant::now() > until {
            return Err(Failure::timeout("the servers never were at one entry"));
        }
        tokio::time::sleep(super::POLL_INTERVAL).await;
    }
}

/// Total size of the files in a folder, in bytes.
fn size(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    files
        .filter_map(|file| file.metadata().ok())
        .map(|file| file.len())
        .sum()
}

fn judge(soak: &mut Soak) {
    let samples = &soak.samples;
    let warm = &samples[(samples.len() / WARM_UP).min(samples.len().saturating_sub(1))..];
    let mut broken = std::mem::take(&mut soak.broken);
    for sample in samples.iter().filter(|sample| !sample.digests_equal) {
        broken.push(format!("minute {}: the servers' digests differ", sample.minute));
    }
    let (Some(first), Some(last)) = (warm.first(), warm.last()) else {
        return;
    };
    for (at, process) in first.processes.iter().enumerate() {
        let of = |sample: &Sample| sample.processes[at].clone();
        let files: Vec<u64> = warm.iter().map(|sample| of(sample).files).collect();
        let (least, max) = (files.iter().min().copied(), files.iter().max().copied());
        if max > least.map(|least| least + FILES_SPREAD) {
            broken.push(format!("{}: open files {least:?} to {max:?}", process.name));
        }
        let max = samples
            .iter()
            .map(|sample| of(sample).rss_mib)
            .fold(0.0, f64::max);
        if max > RSS_MAX_MIB {
            broken.push(format!("{}: it held {max} MiB of memory", process.name));
        }
        let points: Vec<(f64, f64)> = warm
            .iter()
            .map(|sample| (sample.minute / 60.0, of(sample).rss_mib - of(sample).cache_mib))
            .collect();
        if soak.minutes < SLOPE_MINUTES {
            continue;
        }
        let slope = slope(&points);
        if slope > SLOPE_MIB_H {
            broken.push(format!(
                "{}: memory grows by {slope:.1} MiB an hour",
                process.name
            ));
        }
        soak.rss_slope_mib_h.push((process.name.clone(), round(slope, 1)));
    }
    for (at, (first, last)) in first.disk_mib.iter().zip(&last.disk_mib).enumerate() {
        if *last > first * DISK_TIMES + DISK_MORE_MIB {
            broken.push(format!(
                "server {}: its disk grew from {first} to {last} MiB",
                at + 1
            ));
        }
    }
    soak.held = broken.is_empty();
    soak.broken = broken;
}

/// Slope of the regression line through these points; 0 if there is none.
fn slope(points: &[(f64, f64)]) -> f64 {
    let count = points.len() as f64;
    let mean = |of: fn(&(f64, f64)) -> f64| points.iter().map(of).sum::<f64>() / count;
    let (x, y) = (mean(|point| point.0), mean(|point| point.1));
    let spread: f64 = points.iter().map(|point| (point.0 - x).powi(2)).sum();
    let common: f64 = points.iter().map(|point| (point.0 - x) * (point.1 - y)).sum();
    if spread > 0.0 { common / spread } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::load::JobPart;

    #[test]
    fn a_slope_is_the_nearest_lines() {
        assert_eq!(slope(&[(0.0, 5.0), (1.0, 7.0), (2.0, 9.0)]), 2.0);
        assert_eq!(slope(&[(0.0, 5.0), (1.0, 9.0), (2.0, 5.0)]), 0.0);
        assert_eq!(slope(&[(1.0, 5.0)]), 0.0, "one point has none");
    }

    fn sample(minute: f64, rss_mib: f64, disk: f64) -> Sample {
        Sample {
            minute,
            jobs: 1,
            processes: vec![ProcessSample {
                name: "server 1".into(),
                rss_mib,
                cache_mib: 0.0,
                files: 30,
            }],
            disk_mib: vec![disk],
            digests_equal: true,
        }
    }

    fn judged(samples: Vec<Sample>) -> Soak {
        let mut soak = Soak {
            campaign: "soak",
            held: false,
            minutes: samples.last().map_or(0.0, |last| last.minute),
            jobs: 1,
            unanswered: 0,
            results_compared: 12,
            rss_slope_mib_h: Vec::new(),
            broken: Vec::new(),
            samples,
        };
        judge(&mut soak);
        soak
    }

    #[test]
    fn a_result_that_is_missing_is_found() {
        let part = JobPart { first: 0, count: 12 };
        let taken = [AcceptedJob { id: 1, part }, AcceptedJob { id: 2, part }];
        assert_eq!(lacking(&taken, 24), None);
        assert!(lacking(&taken, 23).is_some_and(|why| why.contains("23 results of 24 tasks")));
    }

    #[test]
    fn what_grows_and_what_differs_is_found() {
        let hours = |step: f64| {
            (0..10).map(move |at| sample(f64::from(at) * 30.0, 100.0 + step * f64::from(at), 50.0))
        };
        assert!(judged(hours(1.0).collect()).held, "2 MiB an hour");
        assert!(judged(hours(20.0).collect()).broken[0].contains("memory grows"));
        let much = judged(vec![sample(0.5, 600.0, 50.0), sample(1.0, 100.0, 50.0)]);
        assert!(much.broken[0].contains("held 600 MiB"), "however short: {much:?}");
        let mut samples: Vec<_> = hours(20.0).collect();
        (0..10).for_each(|at| samples[at].processes[0].cache_mib = 20.0 * at as f64);
        assert!(judged(samples).held, "what grows is its cache");
        let mut samples: Vec<_> = hours(0.0).collect();
        samples[5].digests_equal = false;
        samples[9].disk_mib = vec![1_000.0];
        let soak = judged(samples);
        assert!(!soak.held);
        assert!(soak.broken[0].contains("digests differ") && soak.broken[1].contains("50 to 1000 MiB"));
    }
}
