//! `rebound sim sweep`: plays a scenario with every combination of the given settings of a policy, and shows those that
//! no other combination beats.

use std::io;
use std::path::PathBuf;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Format, Out, counted};
use rebound_sim::report::{Line as Drawn, Page, Part};
use serde::Serialize;

use super::compare::{Line, by_cost, line, pareto_optimal};
use super::frontier::{self, Choice};
use super::{Case, PlayArgs, each_seed, in_parallel, policies};

/// Maximum number of combinations of settings in one sweep.
const SETTINGS_MAX: usize = 10_000;

/// Options of `rebound sim sweep`: the scenario, and the settings to try on it.
#[derive(Debug, Args)]
pub struct SweepArgs {
    /// A scenario file
    #[arg(value_name = "SCENARIO")]
    pub scenario: PathBuf,
    /// The policy to change: a file, a policy that ships, or one of `rebound sim policies`
    #[arg(long, value_name = "NAME", default_value = "default")]
    pub policy: String,
    /// A field and its values, as keep_percent=50,100,200 or caps.instances=20,40; may be repeated: all combinations
    /// are tried
    #[arg(long, value_name = "FIELD=VALUES", required = true)]
    pub set: Vec<String>,
    /// Number of seeds for each combination; if not given, as many as the scenario says, or 20
    #[arg(long, value_name = "N")]
    pub seeds: Option<u64>,
    /// The first seed
    #[arg(long, value_name = "N")]
    pub first: Option<u64>,
    /// Number of threads; if not given, one for each processor
    #[arg(long, value_name = "N")]
    pub threads: Option<usize>,
}

/// The results of one combination of settings.
#[derive(Debug, Serialize)]
struct SweepResult {
    #[serde(flatten)]
    line: Line,
    /// True if every cheaper combination has more late photos. Unlike `frontier`, this ignores the photos' median
    /// latency.
    best: bool,
}

#[derive(Debug, Serialize)]
struct Sweep {
    scenario: String,
    policy: String,
    seeds: u64,
    /// The results of the policy without changes.
    unchanged: Line,
    /// The results of all combinations, sorted by cost.
    tried: Vec<SweepResult>,
    /// The original policy and the Pareto frontier, sorted by cost. The frontier has the combinations that no other one
    /// beats in cost, median latency of photos and late photos.
    frontier: Vec<Choice>,
    /// Sentences that compare the combinations in `frontier` with the original policy.
    advice: Vec<String>,
}

/// Runs `rebound sim sweep`.
pub fn run(ctx: &mut Context, args: &SweepArgs) -> Result<Exit, Failure> {
    let mut names = vec![args.policy.clone()];
    names.extend(mixtures(&args.policy, &args.set)?);
    let given = PlayArgs {
        seeds: args.seeds,
        first: args.first,
        ..PlayArgs::default()
    };
    let case = Case::of_file(ctx, &args.scenario, &given)?;
    let all = policies(&names).map_err(|failure| failure.at("--set"))?;
    let each = each_seed(case.seeds(), all.len());
    let runs = in_parallel(&each, args.threads, |(at, seed)| match *at {
        0 => case.run(&all[0], *seed),
        at => case.play(&all[at], *seed),
    })?;
    let of = |at: usize| runs.iter().skip(at).step_by(all.len()).collect::<Vec<_>>();
    let mut lines: Vec<Line> = (0..all.len())
        .map(|at| line(&case, &names[at], &of(at)))
        .collect();
    let unchanged = lines.remove(0);
    let named = lines.iter().map(|line| (settings(&args.policy, line), line));
    let frontier = frontier::choices(&unchanged, named);
    let sweep = Sweep {
        advice: frontier::describe(&frontier, unchanged.photos),
        frontier,
        scenario: case.name.clone(),
        policy: args.policy.clone(),
        seeds: case.seeds().count() as u64,
        unchanged,
        tried: ranked(lines),
    };
    let shown = match ctx.out.format {
        Format::Html => ctx.out.line(&page(&sweep).html()),
        _ => ctx.out.one(&sweep, show),
    };
    shown.map_err(|error| Failure::failed(error.to_string()))?;
    Ok(Exit::Ok)
}

/// One policy name for each combination of the fields' values, such as `default:keep_percent=50:caps.instances=20`.
fn mixtures(policy: &str, sets: &[String]) -> Result<Vec<String>, Failure> {
    let wrong = |why: String| Failure::usage(why).at("--set");
    let mut all = vec![policy.to_owned()];
    for set in sets {
        let (field, values) = set
            .split_once('=')
            .ok_or_else(|| wrong(format!("{set:?} has no =: write keep_percent=50,100")))?;
        let with = |name: &String| {
            values
                .split(',')
                .map(|value| format!("{name}:{field}={value}"))
                .collect::<Vec<_>>()
        };
        all = all.iter().flat_map(with).collect();
        if all.len() > SETTINGS_MAX {
            return Err(wrong(format!(
                "makes more than {SETTINGS_MAX} combinations; give fewer values"
            )));
        }
    }
    Ok(all)
}

/// Sorts combinations by cost, and marks those that no other one beats in cost and late photos.
fn ranked(mut lines: Vec<Line>) -> Vec<SweepResult> {
    lines.sort_by(by_cost);
    let best = pareto_optimal(&lines);
    let tried = lines.into_iter().zip(best);
    tried.map(|(line, best)| SweepResult { line, best }).collect()
}

/// The settings that a result is for, such as `keep_percent=50 spare_percent=5`.
fn settings(policy: &str, line: &Line) -> String {
    let changed = line.policy.strip_prefix(&format!("{policy}:"));
    changed.unwrap_or(&line.policy).replace(':', " ")
}

fn show(out: &mut Out, all: &Sweep) -> io::Result<()> {
    out.line(&format!("{}: {}", all.scenario, about(all)))?;
    out.table(&mut frontier::table(&all.frontier))?;
    all.advice.iter().try_for_each(|words| out.line(words))
}

/// Says what was played, and which results are shown.
fn about(all: &Sweep) -> String {
    format!(
        "{}, {} each; shown are those that no other beats in cost, median age and late photos",
        counted(all.tried.len() as u64, "combination"),
        counted(all.seeds, "seed")
    )
}

fn page(all: &Sweep) -> Page {
    let marks = |of: fn(&Line) -> f64| {
        let chosen = all.frontier.iter().filter(|one| !one.present);
        let is_chosen = |line: &Line| chosen.clone().any(|one| one.name == settings(&all.policy, line));
        let at = |line: &Line| (line.cost_usd, of(line));
        let tried = all.tried.iter().map(|one| &one.line);
        let (best, others): (Vec<&Line>, Vec<&Line>) = tried.partition(|line| is_chosen(line));
        vec![
            Drawn::marks("frontier", best.into_iter().map(at).collect()),
            Drawn::marks("others", others.into_iter().map(at).collect()),
            Drawn::marks("as it is", vec![at(&all.unchanged)]),
        ]
    };
    let (conclusion, more) = match all.advice.split_first() {
        Some((first, more)) => (first.clone(), more),
        None => (String::new(), &[][..]),
    };
    let mut parts: Vec<Part> = more.iter().cloned().map(Part::Text).collect();
    parts.push(Part::Chart(frontier::chart(marks(|line| line.p50_age_s / 60.0))));
    parts.push(Part::Chart(super::page::frontier(marks(|line| {
        line.late_percent
    }))));
    parts.push(frontier::part(&all.frontier));
    Page {
        title: format!("{}: settings of {}", all.scenario, all.policy),
        conclusion,
        about: format!("{}.", about(all)),
        parts,
        ..Page::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_mixtures_are_named_and_the_best_are_marked() {
        let sets = ["a=1,2".to_owned(), "b.c=x,y,z".to_owned()];
        let all = mixtures("default", &sets).unwrap();
        assert_eq!(
            (all.len(), &*all[0], &*all[5]),
            (6, "default:a=1:b.c=x", "default:a=2:b.c=z")
        );
        assert!(mixtures("default", &["a".to_owned()]).is_err());
        let one = |cost_usd: f64, late_photos: f64| Line {
            cost_usd,
            late_photos,
            ..Line::default()
        };
        let ranked = ranked(vec![one(3.0, 0.0), one(1.0, 9.0), one(2.0, 9.0), one(4.0, 0.0)]);
        let best: Vec<(f64, bool)> = ranked.iter().map(|one| (one.line.cost_usd, one.best)).collect();
        assert_eq!(best, [(1.0, true), (2.0, false), (3.0, true), (4.0, false)]);
    }
}
