//! `rebound cost`: what a cluster will cost, what it has cost, and which commitments would pay off.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use rebound_api::bill;
use rebound_api::costs::CostsView;
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, duration};
use rebound_core::limits::COSTLIEST_JOBS_MAX;
use rebound_core::types::Time;
use rebound_pricer::error::FileError;
use rebound_pricer::{file, usage};

use super::delegate::{self, DelegatedArgs};

/// The subcommands of `rebound cost`.
#[derive(Debug, Subcommand)]
pub enum CostCommand {
    /// Estimate a month's whole bill on AWS, and the waits, from a number of reps or of photos. Needs no cluster
    Estimate(DelegatedArgs),
    /// Show costs by hour, pool, environment or job, beside what the same machines would have cost on demand
    Report(ReportArgs),
    /// Show which reservations or savings plan would pay off, if any. Only --buy buys one
    Commitments(DelegatedArgs),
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
    #[arg(long, value_name = "COUNT", default_value_t = JOBS_SHOWN, value_parser = clap::value_parser!(u32).range(1..=i64::from(COSTLIEST_JOBS_MAX)))]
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
    /// Each item of the whole bill, with servers, S3 and transfer, for those hours
    Item,
    /// Each capacity pool, summed over all time
    Pool,
    /// Each environment, summed over all time
    Environment,
    /// The most expensive jobs of your environment, by the machine time of their attempts
    Job,
}

/// Runs a `rebound cost` command.
pub async fn run(ctx: &mut Context, command: CostCommand) -> Result<Exit, Failure> {
    match command {
        CostCommand::Report(args) => reports(ctx, args).await,
        CostCommand::Estimate(_) | CostCommand::Commitments(_) => delegate::run(delegate::SIM),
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
    let report = CostsView::from(&reply);
    ctx.out.one(&report, |out, report| {
        let mut facts = Table::facts();
        let mut row = |name: &str, value: String| facts.row([name.to_owned(), value]);
        row("up to", report.now.clone());
        row("cost", amount(report.usd));
        row("on demand", amount(report.on_demand_usd));
        if report.ever_usd > report.usd {
            row("since ever", amount(report.ever_usd));
        }
        row("photos", report.photos.to_string());
        row("a thousand", optional(report.usd_per_thousand));
        if let (Some(billed), Some(own)) = (report.billed_usd, report.billed_hours_usd) {
            let words = format!(
                "{}; the cluster counted {} for the same hours",
                amount(billed),
                amount(own)
            );
            row("billed", words);
        }
        if let Some((whole, from)) = report
            .bill_usd
            .zip(report.bill_from.as_ref())
            .filter(|_| report.bill.len() > 1)
        {
            row(
                "whole bill",
                format!("about {} since {from}; see --by item", amount(whole)),
            );
        }
        out.table(&mut facts)?;
        out.line("")?;
        out.table(&mut lines(report, args.by))
    })?;
    ctx.print_staleness(&client);
    let left_out = format!("Estimates use list prices, and leave out {}.", bill::LEFT_OUT);
    ctx.out.note(match args.by {
        By::Item => &left_out,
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

/// Dollars as a cell of a table.
fn amount(usd: f64) -> String {
    format!("${usd:.4}")
}

fn optional(usd: Option<f64>) -> String {
    usd.map_or_else(|| "-".to_owned(), amount)
}

fn lines(report: &CostsView, by: By) -> Table {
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
                    amount(one.usd),
                    amount(one.on_demand_usd),
                    one.photos.to_string(),
                    optional(one.usd_per_thousand),
                    optional(one.billed_usd),
                ]);
            }
            table
        }
        By::Item => {
            let mut table = Table::new(&[
                ("ITEM", Align::Left),
                ("$", Align::Right),
                ("QUANTITY", Align::Left),
                ("HOW IT IS KNOWN", Align::Left),
            ]);
            for item in &report.bill {
                let quantity = format!("{:.3} {}", item.quantity, item.unit);
                table.row([
                    item.name.clone(),
                    amount(item.usd),
                    quantity,
                    bill::standing(item).to_owned(),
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
                    amount(one.usd),
                    amount(one.on_demand_usd),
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
                table.row([name, amount(one.usd)]);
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
                    amount(one.usd),
                    optional(one.usd_per_thousand),
                ]);
            }
            table
        }
    }
}
