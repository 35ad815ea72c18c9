//! `rebound sim`: its subcommands, and the runs of random faults (`rebound sim fuzz`).

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufWriter, Write as _};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::plant::PlantArgs;
use rebound_world::faults::{FaultFilter, FaultKind};
use rebound_world::fuzz::{self, Run, Summary};
use rebound_world::shrink;
use rebound_world::world::Outcome;
use serde::Serialize;

/// Maximum number of seeds in one run of `rebound sim fuzz`.
const SEEDS_MAX: u64 = 1_000_000;
/// The longest run of `rebound sim fuzz`, in minutes.
const MINUTES_MAX: u64 = 7 * 24 * 60;
/// How many of the first seeds are run twice, to check that a seed always gives the same run.
const TWICE: u64 = 20;
/// A run of at least this many seeds, with all kinds of faults allowed, must have met every kind of fault and every
/// rare case that is counted. Otherwise it tested too little, and fails.
const WHOLE_RUN: u64 = 100;

/// The subcommands of `rebound sim`.
#[derive(Debug, Subcommand)]
pub enum SimCommand {
    /// Break things at random, seed by seed, and look for broken invariants
    #[command(after_long_help = kinds_help())]
    Fuzz(FuzzArgs),
    /// Play a scenario once: what its policies cost, how late photos are, and why
    Run(crate::run::RunArgs),
    /// Play markets under several policies with the same photos, and compare what they cost and how late they are
    Compare(Box<crate::compare::CompareArgs>),
    /// Try many settings of a policy on a scenario, and list those that no other setting beats
    Sweep(crate::sweep::SweepArgs),
    /// Find what would make a scenario cheaper or in time: machines kept for bursts, other pools, another deadline
    Advise(crate::advise::AdviseArgs),
    /// Turn recorded arrivals into a typical week, for a scenario's photos
    Fit(crate::fit::FitArgs),
    /// Copy the recordings of what a running cluster's policy saw and decided, for replay
    Record(crate::record::RecordArgs),
    /// Make recorded decisions again, compare them with another policy's, and see what the hours would have cost
    Replay(crate::replay::ReplayArgs),
    /// List our models of other systems that `run`, `compare` and `sweep` can play: what they do, their sources and
    /// settings
    Policies,
}

impl SimCommand {
    /// True for commands that can answer with an HTML page.
    pub fn has_pages(&self) -> bool {
        matches!(
            self,
            SimCommand::Run(_) | SimCommand::Compare(_) | SimCommand::Sweep(_)
        )
    }
}

/// The end of the help of `rebound sim fuzz`. Each paragraph is one line, which clap wraps to the width of the
/// terminal.
fn kinds_help() -> String {
    let kinds = FaultKind::ALL.map(|(kind, ..)| kind.name()).join(", ");
    format!(
        "Kinds of faults: {kinds}.\n\nA trace has one line an event, in four columns: seconds of virtual time; who (s2 a \
         server, a0 an agent, c7 a client, - the world); what happens, or * for something that is counted; more about it."
    )
}

/// Options of `rebound sim fuzz`: the seeds to run, and their faults.
#[derive(Debug, Args)]
pub struct FuzzArgs {
    /// Number of seeds to run, beginning with --first
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub seeds: u64,
    /// Stop after this many minutes, even if not all seeds are done
    #[arg(long, value_name = "M")]
    pub minutes: Option<u64>,
    /// The first seed
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub first: u64,
    /// Run only this seed, to repeat a failure
    #[arg(long, value_name = "N", conflicts_with_all = ["seeds", "first", "minutes"])]
    pub seed: Option<u64>,
    /// Print each event of the seed as one line
    #[arg(long, requires = "seed")]
    pub trace: bool,
    /// Switch the seed's kinds of faults off one by one while the same invariant still breaks, and print those that are
    /// left
    #[arg(long, requires = "seed", conflicts_with = "trace")]
    pub shrink: bool,
    /// Of the kinds of faults that the seed has, use only these, for example loss,crash
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub only: Option<Vec<String>>,
    /// Leave out these kinds of faults, for example poison,herd
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub without: Vec<String>,
    /// Break parts of the cloud for good, and demand that photos are read all the same, without an operator
    #[arg(long, conflicts_with_all = ["only", "without", "shrink"])]
    pub liveness: bool,
    /// Number of threads; if not given, one for each processor
    #[arg(long, value_name = "N")]
    pub threads: Option<usize>,
    #[command(flatten)]
    plant: PlantArgs,
}

impl FuzzArgs {
    fn choice(&self) -> Result<FaultFilter, Failure> {
        let kinds = |names: &[String], field| -> Result<BTreeSet<FaultKind>, Failure> {
            names.iter().map(|name| kind(name, field)).collect()
        };
        Ok(FaultFilter {
            only: self
                .only
                .as_deref()
                .map(|only| kinds(only, "--only"))
                .transpose()?,
            without: kinds(&self.without, "--without")?,
            liveness: self.liveness,
        })
    }

    /// The command line that repeats a seed's run.
    fn repeat(&self, seed: u64, filter: &FaultFilter) -> String {
        let names =
            |kinds: &BTreeSet<FaultKind>| kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(",");
        let mut line = format!("rebound sim fuzz --seed {seed}");
        if filter.liveness {
            line += " --liveness";
        }
        if let Some(only) = &filter.only {
            line += &format!(" --only {}", names(only));
        }
        if !filter.without.is_empty() {
            line += &format!(" --without {}", names(&filter.without));
        }
        line
    }
}

fn kind(name: &str, field: &'static str) -> Result<FaultKind, Failure> {
    FaultKind::named(name).ok_or_else(|| {
        let all = FaultKind::ALL.map(|(kind, ..)| kind.name()).join(", ");
        Failure::usage(format!(
            "there is no kind of fault named {name:?}; there are {all}"
        ))
        .at(field)
    })
}

#[derive(Serialize)]
struct Violation {
    seed: u64,
    faults: String,
    violations: Vec<String>,
}

#[derive(Serialize)]
struct FuzzReport {
    seeds: u64,
    simulated_s: f64,
    wall_s: f64,
    run_twice: u64,
    differing: Vec<u64>,
    counters: BTreeMap<&'static str, u64>,
    never_happened: Vec<&'static str>,
    failed: Vec<Violation>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tolls: BTreeMap<String, WorstToll>,
}

/// The worst that one kind of broken part has cost, compared with the healthy runs of the same seeds.
#[derive(Default, Serialize)]
struct WorstToll {
    seeds: u64,
    /// Seeds in which the first visit lost at most three usual boots, or two minutes.
    within_aim: u64,
    first_delay_s: u64,
    later_delay_s: u64,
    cost_ratio: f64,
    extra_usd: f64,
}

fn worst_tolls(summary: &Summary) -> BTreeMap<String, WorstToll> {
    let mut all: BTreeMap<String, WorstToll> = BTreeMap::new();
    for toll in &summary.tolls {
        let worst = all.entry(toll.kind.clone()).or_default();
        let (broken, healthy) = (toll.money.0 as f64, toll.money.1 as f64);
        worst.seeds += 1;
        worst.within_aim += u64::from(toll.first <= toll.aim);
        worst.first_delay_s = worst.first_delay_s.max(toll.first / 1_000_000);
        worst.later_delay_s = worst.later_delay_s.max(toll.later / 1_000_000);
        worst.cost_ratio = worst.cost_ratio.max(broken / healthy);
        worst.extra_usd = worst.extra_usd.max((broken - healthy) / 1e6);
    }
    all
}

/// Runs a subcommand of `rebound sim`.
pub fn run(ctx: &mut Context, command: &SimCommand) -> Result<Exit, Failure> {
    match command {
        SimCommand::Fuzz(args) => run_seeds(ctx, args),
        SimCommand::Run(args) => crate::run::run(ctx, args),
        SimCommand::Compare(args) => crate::compare::run(ctx, args),
        SimCommand::Sweep(args) => crate::sweep::run(ctx, args),
        SimCommand::Advise(args) => crate::advise::run(ctx, args),
        SimCommand::Fit(args) => crate::fit::run(ctx, args),
        SimCommand::Record(args) => ctx.block_on(crate::record::run, args.folder.clone()),
        SimCommand::Replay(args) => crate::replay::run(ctx, args),
        SimCommand::Policies => crate::baselines::run(ctx),
    }
}

/// Runs `rebound sim fuzz`.
fn run_seeds(ctx: &mut Context, args: &FuzzArgs) -> Result<Exit, Failure> {
    args.plant
        .check()
        .map_err(|why| Failure::usage(why).at("--plant"))?;
    let choice = args.choice()?;
    if args.seeds == 0 || args.seeds > SEEDS_MAX {
        return Err(Failure::usage(format!("must be 1 to {SEEDS_MAX}")).at("--seeds"));
    }
    if args
        .minutes
        .is_some_and(|minutes| minutes == 0 || minutes > MINUTES_MAX)
    {
        return Err(Failure::usage(format!("must be 1 to {MINUTES_MAX}")).at("--minutes"));
    }
    fuzz::keep_panics_quiet();
    if let Some(seed) = args.seed {
        // Print the faults first: a run that hangs or ends the process prints nothing more.
        let faults = fuzz::faults_of(seed, &choice);
        ctx.out.note(&format!("seed {seed}: {faults}"));
    }
    match args.seed {
        Some(seed) if args.trace => trace(ctx, args, seed, &choice),
        Some(seed) if args.shrink => shrink_one(ctx, args, seed, &choice),
        _ => fuzz(ctx, args, choice),
    }
}

fn fuzz(ctx: &mut Context, args: &FuzzArgs, filter: FaultFilter) -> Result<Exit, Failure> {
    let (first, count) = args.seed.map_or((args.first, args.seeds), |seed| (seed, 1));
    let processors = || std::thread::available_parallelism().map_or(1, usize::from);
    let began = Instant::now();
    let until = args
        .minutes
        .map(|minutes| began + Duration::from_secs(60 * minutes));
    let run = Run {
        first,
        count,
        twice: TWICE.min(count),
        threads: args.threads.unwrap_or_else(processors),
        choice: filter,
    };
    let go_on = || until.is_none_or(|until| Instant::now() < until);
    let shows = args.seed.is_none() && !ctx.out.quiet;
    let begins = |seeds: &BTreeSet<u64>| {
        if shows {
            print_progress(seeds);
        }
    };
    let summary = fuzz::run(&run, go_on, begins, |outcome| {
        if !outcome.violations.is_empty() {
            print_summary(ctx, args, outcome, &run.choice);
        }
    });
    let whole_run = summary.seeds >= WHOLE_RUN && run.choice == FaultFilter::default();
    report(ctx, &summary, whole_run, began.elapsed().as_secs_f64())
}

/// Prints the seeds that are running; called whenever a seed begins. If a seed hangs or ends the process, the last
/// printed line contains it.
fn print_progress(seeds: &BTreeSet<u64>) {
    let seeds = seeds.iter().map(u64::to_string).collect::<Vec<_>>();
    // The run must go on even if stderr is closed.
    drop(writeln!(
        std::io::stderr(),
        "under way: seeds {}",
        seeds.join(", ")
    ));
}

fn print_summary(ctx: &mut Context, args: &FuzzArgs, outcome: &Outcome, filter: &FaultFilter) {
    // With `--seed`, the faults were printed before the run. What the liveness mode breaks is known only now.
    if args.seed.is_none() || args.liveness {
        ctx.out
            .note(&format!("seed {}: {}", outcome.seed, outcome.faults));
    }
    for violation in &outcome.violations {
        ctx.out.note(&format!("  {violation}"));
    }
    if !outcome.violations.is_empty() {
        let line = args.repeat(outcome.seed, filter);
        ctx.out.note(&format!("  repeat: {line}"));
    }
}

/// Runs a seed, and prints each of its events to stdout.
fn trace(ctx: &mut Context, args: &FuzzArgs, seed: u64, filter: &FaultFilter) -> Result<Exit, Failure> {
    let mut to = BufWriter::new(std::io::stdout());
    // The run goes on even if the reader has seen enough and closed the pipe.
    let line = move |line: &str| drop(writeln!(to, "{line}"));
    let outcome = fuzz::trace_seed(seed, filter, Box::new(line));
    print_summary(ctx, args, &outcome, filter);
    Ok(if outcome.violations.is_empty() {
        Exit::Ok
    } else {
        Exit::Failed
    })
}

/// Finds the kinds of faults that a seed's failure needs.
fn shrink_one(ctx: &mut Context, args: &FuzzArgs, seed: u64, filter: &FaultFilter) -> Result<Exit, Failure> {
    let shrunk = shrink::shrink(seed, filter, |kind, stays| {
        let what = if stays { "fails without it" } else { "needed" };
        ctx.out.note(&format!("{:<12} {what}", kind.name()));
    });
    let Some(shrunk) = shrunk else {
        ctx.out.note(&format!("seed {seed} does not fail"));
        return Ok(Exit::Ok);
    };
    let filter = FaultFilter {
        only: Some(shrunk.kinds),
        ..FaultFilter::default()
    };
    print_summary(ctx, args, &shrunk.outcome, &filter);
    Ok(Exit::Failed)
}

fn report(ctx: &mut Context, summary: &Summary, whole_run: bool, wall_s: f64) -> Result<Exit, Failure> {
    // Check that every kind of fault and every rare case occurred, but only if there were enough seeds for that.
    let never_happened = if whole_run { summary.missing() } else { Vec::new() };
    let failed = summary.failed.iter().map(|outcome| Violation {
        seed: outcome.seed,
        faults: outcome.faults.clone(),
        violations: outcome.violations.clone(),
    });
    let report = FuzzReport {
        seeds: summary.seeds,
        simulated_s: summary.virtual_us as f64 / 1e6,
        wall_s,
        run_twice: summary.twice,
        differing: summary.differing.clone(),
        counters: summary.counters.clone(),
        never_happened,
        failed: failed.collect(),
        tolls: worst_tolls(summary),
    };
    let good = report.failed.is_empty() && report.differing.is_empty() && report.never_happened.is_empty();
    ctx.out.one(&report, |out, report| {
        for (what, count) in &report.counters {
            out.line(&format!("{count:>9}  {what}"))?;
        }
        if !report.tolls.is_empty() {
            out.line("BROKEN PART            SEEDS  IN AIM  FIRST VISIT  LATER VISITS   COST  MORE USD")?;
        }
        for (kind, worst) in &report.tolls {
            out.line(&format!(
                "{kind:<22} {:>5} {:>7} {:>+10} s {:>+11} s {:>5.1}× {:>9.3}",
                worst.seeds,
                worst.within_aim,
                worst.first_delay_s,
                worst.later_delay_s,
                worst.cost_ratio,
                worst.extra_usd
            ))?;
        }
        out.line(&format!(
            "{} seeds, {:.1} simulated hours in {:.0} s; {} violations; {} seeds run twice, {} differ",
            report.seeds,
            report.simulated_s / 3600.0,
            report.wall_s,
            report.failed.len(),
            report.run_twice,
            report.differing.len(),
        ))?;
        for what in &report.never_happened {
            out.line(&format!("never happened: {what}; the run tested too little"))?;
        }
        Ok(())
    })?;
    Ok(if good { Exit::Ok } else { Exit::Failed })
}
