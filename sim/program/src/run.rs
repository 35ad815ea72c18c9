//! `rebound sim run`: one scenario under one seed, in detail.

use std::io;
use std::path::PathBuf;
use std::time::Instant;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Format, Out, Table, counted, time};
use rebound_core::types::{MicroUsd, SECOND};
use rebound_sim::play::Outcome;
use rebound_sim::report::Page;
use serde::Serialize;

use super::causes::{self, Uncapped};
use super::compare::{remarks, spares_hint};
use super::{Case, PlayArgs, Policy, Run, in_parallel, page};

/// Options of `rebound sim run`: the scenario to play.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// A scenario file: see `rebound sim compare --help` for its fields
    #[arg(value_name = "SCENARIO")]
    pub scenario: PathBuf,
    /// A policy to play in place of the scenario's own policies: a file, one that ships, or one of `rebound sim
    /// policies`; may be repeated
    #[arg(long, value_name = "NAME")]
    pub policy: Vec<String>,
    /// The seed, which determines how long photos and boots take, and also the arrivals and the market unless they are
    /// recorded
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Do not show how the first policy's results change if photos or boots take 30 % less or more time
    #[arg(long)]
    pub as_is: bool,
    /// Number of threads; if not given, one for each processor
    #[arg(long, value_name = "N")]
    pub threads: Option<usize>,
}

/// One result of the sensitivity check. The check replays the first of the compared policies with photos or boots that
/// take more or less time than was measured or assumed.
#[derive(Clone, Debug, Serialize)]
pub struct Sensitivity {
    /// Which duration was changed: `photo` for the time to process a photo, or `boot` for a machine's boot time.
    pub what: &'static str,
    /// The changed duration, in percent of the measured or assumed one.
    pub percent: u64,
    pub cost_usd: f64,
    pub late_percent: f64,
}

/// Sensitivity check: the first policy is also played with photo or boot times that are this many percent shorter or
/// longer, because the measured or assumed times may be wrong.
const OFF: u64 = 30;

/// The results of playing a scenario under one seed.
#[derive(Debug, Serialize)]
pub struct RunView {
    /// The scenario file's name, without its ending.
    pub scenario: String,
    /// A description of the scenario, shown to people.
    pub about: String,
    pub from: String,
    pub until: String,
    pub seed: u64,
    /// Number of waves of photos.
    pub waves: usize,
    /// Sentences that say how long photos and boots are assumed to take, and who measured that.
    pub sources: Vec<String>,
    pub runs: Vec<Run>,
    /// The results of replaying the first policy in `runs` without its caps. Set only if caps limited that policy's
    /// purchases and photos were late.
    pub uncapped: Option<Uncapped>,
    /// Sentences that say which caps and brakes made photos late under the first policy in `runs`.
    pub causes: Vec<String>,
    /// Advice to keep machines ready. It is set if photos were late and machines boot too slowly to be bought only when
    /// photos arrive.
    pub hurry: Option<String>,
    /// The sensitivity check: the results of the first policy in `runs` if photos or boots take more or less time than
    /// was measured or assumed.
    pub otherwise: Vec<Sensitivity>,
    /// What `-o html` shows: charts over time, the reasons for the most expensive launches, and what delayed late
    /// photos.
    pub page: Page,
}

/// Runs `rebound sim run`.
pub fn run(ctx: &mut Context, args: &RunArgs) -> Result<Exit, Failure> {
    let given = PlayArgs {
        policies: args.policy.clone(),
        first: args.seed,
        seeds: Some(1),
        ..PlayArgs::default()
    };
    let case = Case::of_file(ctx, &args.scenario, &given)?;
    let (policies, seed) = (case.policies()?, case.seeds().start);
    // Only JSON has the lower bounds, which take time to compute.
    let has_bounds = matches!(ctx.out.format, Format::Json | Format::Jsonl);
    let play = if has_bounds { Case::run } else { Case::play };
    let one = |policy: &Policy| play(&case, policy, seed);
    let begun = Instant::now();
    let runs = in_parallel(&policies, args.threads, one)?;
    let events: u64 = runs.iter().map(|run| run.outcome.events).sum();
    let took = begun.elapsed().as_secs_f64();
    ctx.out.note(&format!(
        "{events} events in {took:.1} s, {:.0} a second",
        events as f64 / took.max(f64::MIN_POSITIVE)
    ));
    let otherwise = match (args.as_is, policies.first()) {
        (false, Some(first)) => sensitivities(&case, first, seed, args.threads)?,
        _ => Vec::new(),
    };
    let waves = match policies.first() {
        Some(policy) => case.scenario(policy, seed)?.waves.len(),
        None => 0,
    };
    let uncapped = match (policies.first(), runs.first()) {
        (Some(first), Some(run)) => causes::uncapped(&case, first, run)?,
        _ => None,
    };
    let mut view = RunView {
        scenario: case.name.clone(),
        about: case.play.about.clone(),
        from: time(case.from.0),
        until: time(case.until().0),
        seed,
        waves,
        hurry: spares_hint(&case, &runs.iter().take(1).collect::<Vec<_>>()),
        sources: [case.play.sources(), remarks(&policies, &runs, false)].concat(),
        causes: causes(&runs, uncapped.as_ref(), policies.first()),
        uncapped,
        runs,
        otherwise,
        page: Page::default(),
    };
    view.page = page::played(&case, &view)?;
    let shown = match ctx.out.format {
        Format::Html => ctx.out.line(&view.page.html()),
        _ => ctx.out.one(&view, show),
    };
    shown.map_err(|error| Failure::failed(error.to_string()))?;
    Ok(Exit::Ok)
}

/// Returns sentences that say which caps and brakes made photos late under the first policy in `runs`.
fn causes(runs: &[Run], uncapped: Option<&Uncapped>, first: Option<&Policy>) -> Vec<String> {
    let (Some(run), Some(policy)) = (runs.first(), first) else {
        return Vec::new();
    };
    let braked = causes::braked(&run.outcome).map(|why| format!("With {}, {why}.", run.policy));
    let capped = uncapped.map(|free| free.describe(run, &policy.buying.caps));
    braked.into_iter().chain(capped).collect()
}

fn sensitivities(
    case: &Case,
    policy: &Policy,
    seed: u64,
    threads: Option<usize>,
) -> Result<Vec<Sensitivity>, Failure> {
    let all = ["photo", "boot"].map(|what| [(what, 100 - OFF), (what, 100 + OFF)]);
    in_parallel(all.as_flattened(), threads, |(what, percent)| {
        let (photo, boot) = match *what {
            "photo" => (*percent, 100),
            _ => (100, *percent),
        };
        let outcome = case.play_varied(policy, seed, photo, boot)?;
        Ok(Sensitivity {
            what,
            percent: *percent,
            cost_usd: MicroUsd(outcome.micro_usd).rounded_dollars(),
            late_percent: late_percent(&outcome),
        })
    })
}

/// Late photos, in percent of all photos.
pub fn late_percent(outcome: &Outcome) -> f64 {
    outcome.late_photos as f64 * 100.0 / outcome.photos.max(1) as f64
}

fn show(out: &mut Out, all: &RunView) -> io::Result<()> {
    out.line(&all.page.conclusion)?;
    out.line(&format!(
        "{}: {} to {}, seed {}: {}",
        all.scenario,
        all.from,
        all.until,
        all.seed,
        counted(all.waves as u64, "wave")
    ))?;
    let columns = HEAD.map(|name| (name, Align::Right));
    let mut table = Table::new(&columns);
    all.runs.iter().for_each(|run| table.row(cells(run)));
    out.table(&mut table)?;
    all.runs.iter().try_for_each(|run| out.line(&spent(run)))?;
    all.causes.iter().try_for_each(|words| out.line(words))?;
    all.hurry.iter().try_for_each(|words| out.line(words))?;
    all.sources.iter().try_for_each(|words| out.line(words))?;
    all.otherwise.iter().try_for_each(|one| out.line(&describe(one)))
}

/// Formats one result of the sensitivity check as a sentence: the cost and the share of late photos if photos or boots
/// take more or less time than assumed.
pub fn describe(one: &Sensitivity) -> String {
    let what = match one.what {
        "photo" => "a photo takes",
        _ => "a machine's boot takes",
    };
    format!(
        "If {what} {} % of the assumed time, the first policy costs {:.2} USD and {:.2} % of photos are late.",
        one.percent, one.cost_usd, one.late_percent
    )
}

/// How a policy's money was spent, for people.
pub fn spent(run: &Run) -> String {
    let split = &run.outcome.split;
    let percent = |part: u64| part as f64 * 100.0 / run.outcome.micro_usd.max(1) as f64;
    let lost = match split.lost_micro_usd {
        0 => String::new(),
        lost => format!(", {:.1} % to photos that were cut off", percent(lost)),
    };
    let requests = run.outcome.requests.map_or_else(String::new, |billed| {
        format!(
            " Beside that, {} writes and {} reads of S3 and {} requests to SQS cost {:.2} USD.",
            billed.s3_writes,
            billed.s3_reads,
            billed.sqs,
            MicroUsd(billed.micro_usd()).dollars()
        )
    });
    format!(
        "{}: {:.1} % of the money went to photos, {:.1} % to machines that got ready, {:.1} % to empty slots{lost}.{requests}",
        run.policy,
        percent(split.work_micro_usd),
        percent(split.boot_micro_usd),
        percent(split.idle_micro_usd)
    )
}

/// Headings of the columns that [`cells`] fills.
pub const HEAD: [&str; 10] = [
    "policy",
    "USD",
    "on demand",
    "photos",
    "late %",
    "p50 s",
    "p99 s",
    "machines",
    "interrupted",
    "launches",
];

/// One policy's figures, as a row of a table for people.
pub fn cells(run: &Run) -> [String; 10] {
    let one = &run.outcome;
    let seconds = |us: u64| format!("{:.0}", us as f64 / SECOND as f64);
    [
        run.policy.clone(),
        format!("{:.2}", run.cost_usd),
        format!("{:.2}", MicroUsd(one.on_demand_micro_usd).dollars()),
        one.photos.to_string(),
        format!("{:.2}", late_percent(one)),
        seconds(one.age.p50_us),
        seconds(one.age.p99_us),
        one.machines.to_string(),
        one.interruptions.to_string(),
        one.launches.to_string(),
    ]
}
