//! `rebound cost`: what machines cost, by hour, pool, environment or job, and which commitments would pay off.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, duration, time};
use rebound_console::shown::pool_text;
use rebound_core::limits::DEAR_JOBS_MAX;
use rebound_core::types::Time;
use rebound_pricer::error::FileError;
use rebound_pricer::{file, usage};
use rebound_proto::v1::CostsReply;
use serde::Serialize;

use super::other::{self, Other};

/// The subcommands of `rebound cost`.
#[derive(Debug, Subcommand)]
pub enum CostCommand {
    /// Show costs by hour, pool, environment or job, beside what the same machines would have cost on demand
    Report(ReportArgs),
    /// Show which reservations or savings plan would pay off, if any. Buys nothing
    Commitments(Other),
}

/// Options of `rebound cost report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    #[command(flatten)]
    stale: Stale,
    /// Group the table by this
    #[arg(long, value_enum, default_value = "pool")]
    by: By,
    /// How many jobs to show, the most expensive first
    #[arg(long, value_name = "COUNT", default_value_t = JOBS_SHOWN, value_parser = clap::value_parser!(u32).range(1..=i64::from(DEAR_JOBS_MAX)))]
    jobs: u32,
    /// AWS's Cost and Usage Report (CSV, gzipped or not), to show what was billed. Repeat the option for each part of
    /// the report
    #[arg(long, value_name = "FILE")]
    usage: Vec<PathBuf>,
}

/// How many jobs `rebound cost report` shows by default.
const JOBS_SHOWN: u32 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum By {
    /// Each hour with costs, the last 192 at most
    Hour,
    /// Each capacity pool, summed over all time
    Pool,
    /// Each environment, summed over all time
    Environment,
    /// The most expensive jobs of your environment, by the machine time of their attempts
    Job,
}

#[derive(Serialize)]
struct Report {
    now: String,
    /// Cost in USD of the hours for which the cluster still keeps records, up to `now`.
    usd: f64,
    on_demand_usd: f64,
    /// Cost in USD since the cluster began: the sum of `environments`.
    ever_usd: f64,
    photos: u64,
    usd_per_thousand: Option<f64>,
    /// Cost in USD according to AWS's bill, summed over the entries of `hours` that the bill covers. `None` if it
    /// covers none of them.
    billed_usd: Option<f64>,
    /// Cost in USD that the cluster itself counted for the hours that AWS's bill covers.
    billed_hours_usd: Option<f64>,
    hours: Vec<Hour>,
    pools: Vec<PoolCost>,
    environments: Vec<EnvironmentCost>,
    /// Jobs of the caller's environment, the most expensive first.
    jobs: Vec<JobCost>,
}

#[derive(Serialize)]
struct Hour {
    at: String,
    usd: f64,
    on_demand_usd: f64,
    photos: u64,
    usd_per_thousand: Option<f64>,
    billed_usd: Option<f64>,
}

#[derive(Serialize)]
struct PoolCost {
    pool: String,
    machines: u64,
    ran_us: u64,
    usd: f64,
    on_demand_usd: f64,
    taken: u64,
    lacked: u64,
}

#[derive(Serialize)]
struct EnvironmentCost {
    /// The environment's name. `None` in the row for costs that belong to no environment, such as the idle time of
    /// machines that were bought before their work arrived. The cloud's refunds for machines that it took back early
    /// are subtracted from that row.
    environment: Option<String>,
    usd: f64,
}

#[derive(Serialize)]
struct JobCost {
    job: u64,
    name: String,
    photos: u64,
    usd: f64,
    usd_per_thousand: Option<f64>,
}

/// Runs a `rebound cost` command.
pub async fn run(ctx: &mut Context, command: CostCommand) -> Result<Exit, Failure> {
    match command {
        CostCommand::Report(args) => reports(ctx, args).await,
        CostCommand::Commitments(_) => other::run(other::SIM),
    }
}

async fn reports(ctx: &mut Context, args: ReportArgs) -> Result<Exit, Failure> {
    let client = ctx.reader(args.stale);
    let mut reply = client.costs(args.jobs).await?;
    if !args.usage.is_empty() {
        let billed = billed(&args.usage, &reply.cluster)?;
        for hour in &mut reply.hours {
            hour.billed_micro_usd = billed.get(&Time(hour.at_us)).copied();
        }
        if reply.hours.iter().all(|hour| hour.billed_micro_usd.is_none()) {
            let cluster = clean(&reply.cluster);
            ctx.out
                .note(&format!("The report has no costs of {cluster} in these hours."));
        }
    }
    let report = report(&reply);
    ctx.out.one(&report, |out, report| {
        let mut facts = Table::facts();
        let mut row = |name: &str, value: String| facts.row([name.to_owned(), value]);
        row("up to", report.now.clone());
        row("cost", dollars(report.usd));
        row("on demand", dollars(report.on_demand_usd));
        if report.ever_usd > report.usd {
            row("since ever", dollars(report.ever_usd));
        }
        row("photos", report.photos.to_string());
        row("a thousand", optional(report.usd_per_thousand));
        if let (Some(billed), Some(own)) = (report.billed_usd, report.billed_hours_usd) {
            let words = format!(
                "{}; the cluster counted {} for the same hours",
                dollars(billed),
                dollars(own)
            );
            row("billed", words);
        }
        out.table(&mut facts)?;
        out.line("")?;
        out.table(&mut lines(report, args.by))
    })?;
    ctx.note_age(&client);
    ctx.out.note(match args.by {
        By::Hour => "The last hour may not be over. --by pool, environment or job shows more.",
        By::Pool => "Totals since the cluster began, including hours that are no longer listed.",
        By::Environment => "Totals since the cluster began, including idle time of machines bought for the environment. \"-\" is for machines bought ahead of any work, less what the cloud gave free.",
        By::Job => "Only the machine time of attempts; idle time is not charged to any job.",
    });
    Ok(Exit::Ok)
}

/// What AWS billed for `cluster` in each hour, in millionths of USD, summed over all parts of a usage report.
fn billed(parts: &[PathBuf], cluster: &str) -> Result<BTreeMap<Time, u64>, Failure> {
    let wrong = |error: FileError| Failure::usage(error.to_string()).at("--usage");
    let mut all = BTreeMap::new();
    for path in parts {
        let bytes = file::bytes(path).map_err(wrong)?;
        for (hour, micros) in usage::billed(&file::name(path), bytes, cluster).map_err(wrong)? {
            *all.entry(hour).or_default() += micros;
        }
    }
    Ok(all)
}

fn usd(micro: u64) -> f64 {
    micro as f64 / 1e6
}

fn dollars(usd: f64) -> String {
    format!("${usd:.4}")
}

fn optional(usd: Option<f64>) -> String {
    usd.map_or_else(|| "-".to_owned(), dollars)
}

fn a_thousand(micro: u64, photos: u64) -> Option<f64> {
    (photos > 0).then(|| usd(micro) * 1_000.0 / photos as f64)
}

fn report(reply: &CostsReply) -> Report {
    let sum = |of: fn(&rebound_proto::v1::CostHour) -> u64| reply.hours.iter().map(of).sum::<u64>();
    let money = sum(|hour| hour.micro_usd);
    let photos = sum(|hour| hour.photos);
    let billed = reply.hours.iter().filter(|hour| hour.billed_micro_usd.is_some());
    let known = billed.clone().count() > 0;
    let environments = reply.environments.iter().map(|one| one.micro_usd);
    let ever = i128::from(environments.sum::<u64>()) + i128::from(reply.shared_micro_usd);
    let own = reply.environments.iter().map(|one| EnvironmentCost {
        environment: Some(clean(&one.name).to_string()),
        usd: usd(one.micro_usd),
    });
    let nobodys = (reply.shared_micro_usd != 0).then_some(EnvironmentCost {
        environment: None,
        usd: reply.shared_micro_usd as f64 / 1e6,
    });
    Report {
        now: time(reply.now_us),
        usd: usd(money),
        on_demand_usd: usd(sum(|hour| hour.at_most_micro_usd)),
        ever_usd: ever as f64 / 1e6,
        photos,
        usd_per_thousand: a_thousand(money, photos),
        billed_usd: known.then(|| usd(billed.clone().filter_map(|hour| hour.billed_micro_usd).sum())),
        billed_hours_usd: known.then(|| usd(billed.map(|hour| hour.micro_usd).sum())),
        hours: reply
            .hours
            .iter()
            .map(|hour| Hour {
                at: time(hour.at_us),
                usd: usd(hour.micro_usd),
                on_demand_usd: usd(hour.at_most_micro_usd),
                photos: hour.photos,
                usd_per_thousand: a_thousand(hour.micro_usd, hour.photos),
                billed_usd: hour.billed_micro_usd.map(usd),
            })
            .collect(),
        pools: reply
            .pools
            .iter()
            .map(|one| PoolCost {
                pool: one.pool.as_ref().map_or("-".to_owned(), pool_text),
                machines: one.machines,
                ran_us: one.ran_us,
                usd: usd(one.micro_usd),
                on_demand_usd: usd(one.at_most_micro_usd),
                taken: one.taken,
                lacked: one.lacked,
            })
            .collect(),
        environments: own.chain(nobodys).collect(),
        jobs: reply
            .jobs
            .iter()
            .map(|one| JobCost {
                job: one.id,
                name: clean(&one.name).to_string(),
                photos: one.photos,
                usd: usd(one.micro_usd),
                usd_per_thousand: a_thousand(one.micro_usd, one.photos),
            })
            .collect(),
    }
}

fn lines(report: &Report, by: By) -> Table {
    match by {
        By::Hour => {
            let mut table = Table::new(&[
                ("HOUR", Align::Left),
                ("$", Align::Right),
                ("ON DEMAND $", Align::Right),
                ("PHOTOS", Align::Right),
                ("$/1000", Align::Right),
                ("BILLED $", Align::Right),
            ]);
            for one in &report.hours {
                table.row([
                    one.at.clone(),
                    dollars(one.usd),
                    dollars(one.on_demand_usd),
                    one.photos.to_string(),
                    optional(one.usd_per_thousand),
                    optional(one.billed_usd),
                ]);
            }
            table
        }
        By::Pool => {
            let mut table = Table::new(&[
                ("POOL", Align::Left),
                ("MACHINES", Align::Right),
                ("RAN", Align::Right),
                ("$", Align::Right),
                ("ON DEMAND $", Align::Right),
                ("TAKEN", Align::Right),
                ("LACKED", Align::Right),
            ]);
            for one in &report.pools {
                table.row([
                    one.pool.clone(),
                    one.machines.to_string(),
                    duration(one.ran_us),
                    dollars(one.usd),
                    dollars(one.on_demand_usd),
                    one.taken.to_string(),
                    one.lacked.to_string(),
                ]);
            }
            table
        }
        By::Environment => {
            let mut table = Table::new(&[("ENVIRONMENT", Align::Left), ("$", Align::Right)]);
            for one in &report.environments {
                let name = one.environment.clone().unwrap_or_else(|| "-".to_owned());
                table.row([name, dollars(one.usd)]);
            }
            table
        }
        By::Job => {
            let mut table = Table::new(&[
                ("JOB", Align::Right),
                ("NAME", Align::Left),
                ("PHOTOS", Align::Right),
                ("$", Align::Right),
                ("$/1000", Align::Right),
            ]);
            for one in &report.jobs {
                table.row([
                    one.job.to_string(),
                    one.name.clone(),
                    one.photos.to_string(),
                    dollars(one.usd),
                    optional(one.usd_per_thousand),
                ]);
            }
            table
        }
    }
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1::{CostEnvironment, CostHour};

    use super::*;

    #[test]
    fn environments_add_up_to_what_machines_cost() {
        let own = |name: &str, micro_usd| CostEnvironment {
            name: name.to_owned(),
            micro_usd,
        };
        let reply = CostsReply {
            hours: vec![CostHour {
                micro_usd: 5_200_000,
                at_most_micro_usd: 9_000_000,
                photos: 2_600,
                ..CostHour::default()
            }],
            environments: vec![own("depots", 400_000), own("shops", 5_000_000)],
            shared_micro_usd: -200_000,
            ..CostsReply::default()
        };
        let report = report(&reply);
        let rows = report.environments.iter();
        let rows: Vec<(Option<&str>, f64)> = rows.map(|one| (one.environment.as_deref(), one.usd)).collect();
        assert_eq!(rows, [(Some("depots"), 0.4), (Some("shops"), 5.0), (None, -0.2)]);
        assert_eq!(
            (report.usd, report.ever_usd, report.on_demand_usd),
            (5.2, 5.2, 9.0)
        );
    }
}
