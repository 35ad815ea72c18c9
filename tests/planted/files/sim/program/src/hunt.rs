//! `rebound sim hunt`: runs seeds with each planted bug until the simulator finds it.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Out, Table};
use rebound_core::state::State;
use rebound_world::faults::FaultFilter;
use rebound_world::fuzz::{self, Run};
use rebound_world::world::Outcome;
use serde::Serialize;
use workspace_hack::BUGS;

/// Largest value of `--seeds`.
const SEEDS_MAX: u64 = 100_000;
/// A planted bug's description begins with this prefix if it is up to the tests, not the simulator, to find the bug.
const FOR_TESTS: &str = "(tests) ";
/// The same for bugs that only the liveness mode can find.
const FOR_LIVENESS: &str = "(liveness) ";
/// Maximum number of characters of a violation in the table: some violations contain whole histories.
const SHOWN: usize = 140;

/// Options of `rebound sim hunt`: the bugs to hunt, and for how many seeds.
#[derive(Debug, Args)]
pub struct HuntArgs {
    /// Hunt only these bugs; all if none is named
    pub names: Vec<String>,
    /// Maximum number of seeds to run for each bug, beginning with seed 1
    #[arg(long, value_name = "N", default_value_t = 200)]
    pub seeds: u64,
    /// Threads; all processors if not given
    #[arg(long, value_name = "N")]
    pub threads: Option<usize>,
}

#[derive(Serialize)]
struct Hunted {
    bug: &'static str,
    what: &'static str,
    /// The first seed that found the bug; `None` if no seed did.
    seed: Option<u64>,
    violation: Option<String>,
    /// If a consistency check of the cluster's state found the bug, the type of the record that failed the check.
    record: Option<&'static str>,
    wall_s: f64,
}

/// The bugs that one consistency check found. The cluster's state has one such check for each type of record.
#[derive(Serialize)]
struct Tripped {
    record: &'static str,
    bugs: Vec<&'static str>,
}

#[derive(Serialize)]
struct Report {
    seeds: u64,
    bugs: usize,
    found: usize,
    hunted: Vec<Hunted>,
    records: Vec<Tripped>,
}

/// Groups the bugs by the consistency check that found them. The cluster's state has one check for each type of record.
fn tripped(hunted: &[Hunted]) -> Vec<Tripped> {
    let of = |record| hunted.iter().filter(move |one| one.record == Some(record));
    let records = State::CHECKS.iter().map(|(_, record, _)| *record);
    let tripped = |record| Tripped {
        record,
        bugs: of(record).map(|one| one.bug).collect(),
    };
    records.map(tripped).collect()
}

/// Runs `rebound sim hunt`: hunts the planted bugs one after another.
pub fn run(ctx: &mut Context, args: &HuntArgs) -> Result<Exit, Failure> {
    if args.seeds == 0 || args.seeds > SEEDS_MAX {
        return Err(Failure::usage(format!("must be 1 to {SEEDS_MAX}")).at("--seeds"));
    }
    if let Some(unknown) = args
        .names
        .iter()
        .find(|name| BUGS.iter().all(|(bug, _)| bug != name))
    {
        let all: Vec<&str> = BUGS.iter().map(|(bug, _)| *bug).collect();
        let why = format!(
            "there is no planted bug named {unknown:?}; there are {}",
            all.join(", ")
        );
        return Err(Failure::usage(why).at("NAMES"));
    }
    fuzz::keep_panics_quiet();
    let processors = || std::thread::available_parallelism().map_or(1, usize::from);
    let threads = args.threads.unwrap_or_else(processors);
    let is_named = |name: &str| args.names.iter().any(|one| one == name);
    // If the user names no bugs, hunt all that the simulator can find. Tests find the others: see gate.sh.
    let wanted = |name: &str, what: &str| {
        if args.names.is_empty() {
            !what.starts_with(FOR_TESTS)
        } else {
            is_named(name)
        }
    };
    let (mut hunted, mut sound) = (Vec::new(), BTreeSet::new());
    for (number, &(bug, what)) in BUGS
        .iter()
        .enumerate()
        .filter(|(_, (bug, what))| wanted(bug, what))
    {
        let began = Instant::now();
        workspace_hack::choose(number);
        let liveness = what.starts_with(FOR_LIVENESS);
        let outcome = hunt(1, args.seeds, threads, liveness);
        // A seed that always fails would seem to find every bug.
        workspace_hack::choose(BUGS.len());
        if let Some(Outcome { seed, .. }) = outcome
            && sound.insert((seed, liveness))
            && let Some(failed) = hunt(seed, 1, 1, liveness)
        {
            let violation = shown(failed.violations.first().map(String::as_str));
            ctx.out.note(&format!("seed {seed} fails even without a bug: {violation}"));
            return Ok(Exit::Failed);
        }
        let one = Hunted {
            bug,
            what,
            seed: outcome.as_ref().map(|outcome| outcome.seed),
            record: outcome.as_ref().and_then(|outcome| outcome.tripped),
            violation: outcome.and_then(|outcome| outcome.violations.into_iter().next()),
            wall_s: began.elapsed().as_secs_f64(),
        };
        tell(ctx, &one);
        hunted.push(one);
    }
    report(ctx, args, hunted)
}

/// Runs up to `seeds` seeds from `first` on, until one fails. `None` if none does.
fn hunt(first: u64, seeds: u64, threads: usize, liveness: bool) -> Option<Outcome> {
    let found = AtomicBool::new(false);
    let run = Run {
        first,
        count: seeds,
        twice: 0,
        threads,
        choice: FaultFilter {
            liveness,
            ..FaultFilter::default()
        },
    };
    // Stop starting seeds once one has failed. Seeds start in ascending order and each started one runs to its end, so
    // no smaller failing seed is missed.
    let go_on = || !found.load(Relaxed);
    let note = |outcome: &Outcome| found.store(!outcome.violations.is_empty() || !go_on(), Relaxed);
    fuzz::run(&run, go_on, |_| {}, note).failed.into_iter().next()
}

fn tell(ctx: &mut Context, one: &Hunted) {
    let Hunted { bug, wall_s, .. } = one;
    ctx.out.note(&match one.seed {
        Some(seed) => format!(
            "{bug}: found by seed {seed} after {wall_s:.1} s: {}",
            shown(one.violation.as_deref())
        ),
        None => format!("{bug}: NOT FOUND after {wall_s:.1} s"),
    });
}

fn report(ctx: &mut Context, args: &HuntArgs, hunted: Vec<Hunted>) -> Result<Exit, Failure> {
    let report = Report {
        seeds: args.seeds,
        bugs: hunted.len(),
        found: hunted.iter().filter(|one| one.seed.is_some()).count(),
        records: tripped(&hunted),
        hunted,
    };
    let some = !args.names.is_empty();
    // Each consistency check must have found a bug, unless the user named only some bugs.
    let idle = report.records.iter().any(|one| one.bugs.is_empty());
    let all = report.found == report.bugs && (some || !idle);
    ctx.out.one(&report, |out, report| {
        let columns = [
            ("BUG", Align::Left),
            ("SEEDS", Align::Right),
            ("FOUND BY", Align::Left),
        ];
        let mut table = Table::new(&columns);
        for one in &report.hunted {
            let seed = one
                .seed
                .map_or_else(|| "none".to_owned(), |seed| seed.to_string());
            table.row(vec![one.bug.to_owned(), seed, shown(one.violation.as_deref())]);
        }
        out.table(&mut table)?;
        let Report {
            seeds, bugs, found, ..
        } = report;
        out.line(&format!(
            "{found} of {bugs} planted bugs found, each within {seeds} seeds"
        ))?;
        tell_records(out, &report.records, some)
    })?;
    Ok(if all { Exit::Ok } else { Exit::Failed })
}

/// Prints a table with each type of record and the bugs that the consistency check for that type found. A check that
/// found no bug is not proven to work.
fn tell_records(out: &mut Out, records: &[Tripped], some: bool) -> io::Result<()> {
    let columns = [("RECORD", Align::Left), ("ITS CHECK FOUND", Align::Left)];
    let mut table = Table::new(&columns);
    for one in records.iter().filter(|one| !some || !one.bugs.is_empty()) {
        let bugs = if one.bugs.is_empty() {
            "NOTHING".to_owned()
        } else {
            one.bugs.join(", ")
        };
        table.row(vec![one.record.to_owned(), bugs]);
    }
    out.line("")?;
    out.table(&mut table)
}

/// The beginning of a violation's text, on one line.
fn shown(violation: Option<&str>) -> String {
    let words: Vec<&str> = violation.unwrap_or("NOT FOUND").split_whitespace().collect();
    words.join(" ").chars().take(SHOWN).collect()
}
