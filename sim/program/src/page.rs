//! HTML pages with the figures of `rebound sim`, for people who decide about policies.

use std::collections::{BTreeMap, BTreeSet};

use rebound_api::decisions::ReasonView;
use rebound_console::exit::Failure;
use rebound_console::output::{counted, duration, time};
use rebound_console::shown::reason_lines;
use rebound_core::codec::fleet::launch_reason;
use rebound_core::event::Fact;
use rebound_core::plan::Sizing;
use rebound_core::policy::HOUR;
use rebound_core::types::{LaunchId, Market, MicroUsd, Pool, SECOND, Time};
use rebound_pricer::pool::{on_spot, text};
use rebound_sim::play::Outcome;
use rebound_sim::play::split::Bought;
use rebound_sim::report::{Chart, Line, Page, Part, grouped};

use super::causes::latest;
use super::compare::{self, Comparison};
use super::run::{HEAD, RunView, cells, describe, late_percent, spent};
use super::{Case, Policy, Run};

/// Maximum number of pools that a chart shows by name. The chart of machines sums up the remaining pools in one line;
/// other charts leave them out.
const POOLS: usize = 6;
/// Maximum number of launches that a page explains for each policy.
const EXPLAINED: usize = 10;

/// Name of the baseline that always runs enough machines for the busiest time.
const PEAK: &str = "peak";
/// A short description of what each policy does, for HTML pages.
const POLICY_DESCRIPTIONS: [(&str, &str); 13] = [
    (
        "default",
        "buys the cheapest machines that finish photos by their deadline",
    ),
    (
        "threshold",
        "does the same, but leaves spot while it costs nearly as much as on demand",
    ),
    (
        "tracking",
        "adds machines on demand while the backlog for each is too long",
    ),
    (
        "tracking-spot",
        "adds spot machines while the backlog for each is too long",
    ),
    (
        "keda",
        "adds pods step by step with the queue, and nodes for them",
    ),
    (
        "karpenter",
        "starts all pods that the deadline needs at once, and nodes for them",
    ),
    (
        "batch",
        "asks for the vCPUs of all waiting jobs, and ends idle machines after a while",
    ),
    (
        "spot-hedge",
        "keeps more spot machines than needed, and on demand while spot is short",
    ),
    (
        "uniform-progress",
        "uses spot, and on demand while photos are behind an even pace",
    ),
    ("peak", "has machines for the peak all day and night, on demand"),
    (
        "peak-hours",
        "has machines for the peak during opening hours, on demand",
    ),
    (
        "no-boot",
        "plans as default, but as if machines needed no time to start",
    ),
    ("floor", "buys as default, and keeps a few machines always"),
];

/// A chart of cost in USD against late photos in percent.
pub fn frontier(lines: Vec<Line>) -> Chart {
    Chart {
        title: "Cost and lateness: the nearer to the corner, the better".into(),
        unit: "late photos, %".into(),
        across: "USD".into(),
        lines,
    }
}

/// An HTML page that compares policies on several scenarios.
pub fn compared(all: &[Comparison]) -> Page {
    let mut parts = Vec::new();
    for one in all {
        parts.push(Part::Heading(one.name().to_owned()));
        parts.extend(compare::conclusion(&one.policies).map(Part::Text));
        parts.push(Part::Text(format!(
            "{} {} to {}, {}, {}; all policies under the same caps, but for those that set their own.",
            one.about,
            one.from,
            one.until,
            counted(one.pools as u64, "pool"),
            counted(one.seeds, "seed")
        )));
        parts.push(one.table());
        parts.extend(one.hurry.iter().chain(&one.remarks).cloned().map(Part::Text));
        let mark =
            |line: &super::compare::Line| Line::marks(&line.policy, vec![(line.cost_usd, line.late_percent)]);
        parts.push(Part::Chart(frontier(one.policies.iter().map(mark).collect())));
    }
    Page {
        title: "What policies cost, and whether they are in time".into(),
        parts,
        ..Page::default()
    }
}

/// A detailed HTML page about one scenario, simulated with one random seed.
///
/// # Errors
///
/// When the simulated market cannot be regenerated from the seed.
pub fn played(case: &Case, view: &RunView) -> Result<Page, Failure> {
    let policies = case.policies()?;
    let waves = counted(view.waves as u64, "wave");
    let mut parts = vec![
        Part::Text(format!(
            "{} to {}, seed {}: {waves} of photos, each to be done within {}.",
            view.from, view.until, view.seed, case.play.market.deadline
        )),
        Part::Table {
            head: HEAD.map(str::to_owned).to_vec(),
            rows: view.runs.iter().map(|run| cells(run).to_vec()).collect(),
        },
        Part::Terms(policies.iter().map(describe_policy).collect()),
    ];
    let mark = |run: &Run| Line::marks(&run.policy, vec![(run.cost_usd, late_percent(&run.outcome))]);
    parts.push(Part::Chart(frontier(view.runs.iter().map(mark).collect())));
    parts.extend(view.causes.iter().cloned().map(Part::Text));
    parts.extend(view.hurry.iter().cloned().map(Part::Text));
    parts.extend(view.sources.iter().cloned().map(Part::Text));
    parts.extend(view.otherwise.iter().map(|one| Part::Text(describe(one))));
    for (policy, run) in policies.iter().zip(&view.runs) {
        let scenario = case.scenario(policy, view.seed)?;
        let from = case.from;
        parts.push(Part::Heading(run.policy.clone()));
        parts.push(Part::Text(spent(run)));
        parts.push(bought(run));
        let charts = charts(&run.outcome, &scenario.market, from);
        parts.extend(charts.into_iter().map(Part::Chart));
        for (title, list) in [
            (
                "What cost most, and why it was bought:",
                costliest_launches(run, from),
            ),
            (
                "What was latest:",
                latest(run, &scenario.waves, scenario.deadline),
            ),
        ] {
            parts.extend(
                list.map(|list| [Part::Text(title.to_owned()), list])
                    .into_iter()
                    .flatten(),
            );
        }
    }
    Ok(Page {
        title: format!("{}: cost and lateness", view.scenario),
        conclusion: conclusion(&view.runs, case.options.length),
        about: view.about.clone(),
        parts,
        // Show details only of the first policy, which the scenario is about. The details of the others appear after a
        // click.
        open: Some(1),
    })
}

/// One sentence for a decision maker: what the first policy costs, and whether photos are late. It compares that with
/// the cost of the baseline `peak`, which always runs enough machines for the busiest time. If `peak` was not
/// simulated, it compares with the best of the other policies.
fn conclusion(runs: &[Run], length: u64) -> String {
    let Some((first, others)) = runs.split_first() else {
        return String::new();
    };
    // If the simulation is shorter than a day, do not extrapolate its cost to a whole day: the number of photos varies
    // with the time of day.
    let days_are_whole = length >= 24 * HOUR;
    let (days, span) = match length as f64 / (24 * HOUR) as f64 {
        days if days >= 1.0 => (days, "a day".to_owned()),
        _ => (1.0, format!("for {}", duration(length))),
    };
    let cost = |run: &Run| {
        let usd = run.cost_usd / days;
        let text = if usd < 10.0 {
            format!("{usd:.2}")
        } else {
            format!("{usd:.0}")
        };
        format!("{} USD", grouped(&text))
    };
    let late = |run: &Run| match late_percent(&run.outcome) {
        0.0 => "no photo late".to_owned(),
        few if few < 0.01 => "less than 0.01 % of photos late".to_owned(),
        some => format!("{some:.2} % of photos late"),
    };
    let begin = format!("{} {span} and {}", cost(first), late(first));
    let other = others.iter().find(|run| run.policy == PEAK).map(|run| {
        let long = if days_are_whole {
            "all day"
        } else {
            "all that time"
        };
        format!("machines for the peak {long} would cost {}", cost(run))
    });
    let other = other.or_else(|| {
        let best = |run: &&Run| {
            (
                run.outcome.late_photos > first.outcome.late_photos,
                run.outcome.micro_usd,
            )
        };
        let run = others.iter().min_by_key(best)?;
        Some(format!(
            "{} would cost {}, with {}",
            run.policy,
            cost(run),
            late(run)
        ))
    });
    match other {
        Some(other) => format!("{begin}; {other}."),
        None => format!("{begin}."),
    }
}

/// A policy's name, and a short description of what it does.
fn describe_policy(policy: &Policy) -> (String, String) {
    let kind = policy.name.split(':').next().unwrap_or(&policy.name);
    let known = POLICY_DESCRIPTIONS.iter().find(|(name, _)| *name == kind);
    let text = match (known, &policy.baseline) {
        (Some((_, text)), _) => (*text).to_owned(),
        (None, Some(baseline)) => baseline.kind.about.to_owned(),
        (None, None) => "is the policy of this file".to_owned(),
    };
    let changed = if kind == policy.name {
        ""
    } else {
        ", with changed settings"
    };
    (policy.name.clone(), format!("{text}{changed}"))
}

/// A table of the pools in which a policy bought machines, the most expensive pool first.
fn bought(run: &Run) -> Part {
    let mut all: Vec<_> = run.outcome.bought.iter().collect();
    all.sort_by_key(|(pool, one)| (std::cmp::Reverse(one.micro_usd), *pool));
    let row = |(pool, one): &(&String, &Bought)| {
        let usd = format!("{:.2}", MicroUsd(one.micro_usd).dollars());
        vec![(*pool).clone(), one.machines.to_string(), usd]
    };
    Part::Table {
        head: ["pool", "machines", "USD"].map(str::to_owned).to_vec(),
        rows: all.iter().map(row).collect(),
    }
}

/// Hours from the start of the simulation (`from`) until `at`.
fn hours(from: Time, at: Time) -> f64 {
    at.0.saturating_sub(from.0) as f64 / HOUR as f64
}

fn charts(outcome: &Outcome, market: &rebound_sim::play::SimMarket, from: Time) -> Vec<Chart> {
    let moments = &outcome.moments;
    let of = |value: &dyn Fn(&rebound_sim::play::Sample) -> f64| -> Vec<(f64, f64)> {
        moments
            .iter()
            .map(|moment| (hours(from, moment.at), value(moment)))
            .collect()
    };
    let chart = |title: &str, unit: &str, lines: Vec<Line>| Chart {
        title: title.to_owned(),
        unit: unit.to_owned(),
        across: String::new(),
        lines,
    };
    let mut used: BTreeMap<&Pool, u64> = BTreeMap::new();
    for (pool, count) in moments.iter().flat_map(|moment| &moment.machines) {
        *used.entry(pool).or_default() += u64::from(*count);
    }
    let mut pools: Vec<&Pool> = used.keys().copied().collect();
    pools.sort_by_key(|pool| (std::cmp::Reverse(used[*pool]), *pool));
    let (named, others) = pools.split_at(pools.len().min(POOLS));
    let machines = |pool: &Pool| of(&|moment| f64::from(moment.machines.get(pool).copied().unwrap_or(0)));
    let mut fleet: Vec<Line> = named
        .iter()
        .map(|pool| Line::steps(&text(pool), machines(pool)))
        .collect();
    if !others.is_empty() {
        let rest = of(&|moment| {
            others
                .iter()
                .filter_map(|pool| moment.machines.get(*pool))
                .map(|n| f64::from(*n))
                .sum()
        });
        fleet.push(Line::steps("others", rest));
    }
    let mut all = vec![
        chart(
            "Photos that wait",
            "photos",
            vec![Line::steps("photos", of(&|moment| moment.photos as f64))],
        ),
        chart(
            "How long the oldest of them has waited",
            "minutes",
            vec![Line::steps(
                "minutes",
                of(&|moment| moment.oldest_us as f64 / 60.0 / SECOND as f64),
            )],
        ),
        chart("Machines by pool", "machines", fleet),
        chart(
            "Spot as a share of on demand, with launches and changes of market",
            "%",
            prices(outcome, market, from, named),
        ),
    ];
    // Draw only pools for which the market has capacity data: the others are unlimited. Pools in which machines were
    // bought come first.
    let until = moments.last().map_or(from, |moment| moment.at);
    let room = |pool: &Pool| {
        let had = market.capacities.get(pool)?;
        let first = had.partition_point(|(at, _)| *at <= from).saturating_sub(1);
        let mut points: Vec<(Time, u32)> = had[first..].to_vec();
        points.retain(|(at, _)| *at < until);
        points.extend(points.last().map(|(_, room)| (until, *room)));
        let points = points
            .iter()
            .map(|(at, room)| (hours(from, *at), f64::from(*room)));
        Some(Line::steps(&text(pool), points.collect()))
    };
    let unused = market.capacities.keys().filter(|pool| !named.contains(pool));
    let rooms = named.iter().copied().chain(unused).filter_map(room);
    let rooms: Vec<Line> = rooms.take(POOLS).collect();
    if !rooms.is_empty() {
        all.push(chart("Machines that pools had", "machines", rooms));
    }
    all
}

/// Lines of the chart of prices: spot prices of the pools that were used. Marks show launches, and the moments at which
/// the policy left a spot pool because of its price or returned to it.
fn prices(
    outcome: &Outcome,
    market: &rebound_sim::play::SimMarket,
    from: Time,
    pools: &[&Pool],
) -> Vec<Line> {
    let spots: BTreeSet<Pool> = pools.iter().map(|pool| on_spot(pool)).collect();
    let share = |pool: &Pool, at: Time| {
        let price = market.spot_at(pool, at)?.0 as f64;
        Some(price * 100.0 / market.on_demand.get(pool)?.0.max(1) as f64)
    };
    let line = |pool: &Pool| {
        let at = outcome.moments.iter().map(|moment| moment.at);
        let points = at.filter_map(|at| Some((hours(from, at), share(pool, at)?)));
        Line::steps(&text(pool), points.collect())
    };
    let mut lines: Vec<Line> = spots.iter().take(POOLS).map(line).collect();
    let changes = outcome.machine_events.iter().filter_map(|(at, fact)| match fact {
        Fact::PoolDear { flip } => Some((hours(from, *at), share(&flip.pool, *at)?)),
        _ => None,
    });
    let launches = outcome.machine_events.iter().filter_map(|(at, fact)| match fact {
        Fact::Launched { pools, .. } => {
            let pool = pools.first()?;
            let price = match pool.market {
                Market::Spot => share(pool, *at)?,
                _ => 100.0,
            };
            Some((hours(from, *at), price))
        }
        _ => None,
    });
    for (name, marks) in [
        ("launches", launches.collect::<Vec<_>>()),
        ("left, or back", changes.collect()),
    ] {
        if !marks.is_empty() {
            lines.push(Line::marks(name, marks));
        }
    }
    lines
}

/// The launches whose machines cost the most, with their reasons.
fn costliest_launches(run: &Run, from: Time) -> Option<Part> {
    let story = run.outcome.machine_events.iter();
    let bill = run.outcome.bill.lines.iter();
    let bill: BTreeMap<&str, u64> = bill.map(|line| (line.machine.as_str(), line.micro_usd)).collect();
    let mut costs: BTreeMap<LaunchId, u64> = BTreeMap::new();
    for (_, fact) in story.clone() {
        if let Fact::MachineKnown { machine, launch, .. } = fact {
            let cost = bill.get(machine.0.as_str()).copied();
            *costs.entry(*launch).or_default() += cost.unwrap_or(0);
        }
    }
    let launches = story.filter_map(|(at, fact)| match fact {
        Fact::Launched {
            launch,
            pools,
            count,
            because: why,
        } => Some((costs.get(launch).copied().unwrap_or(0), *at, pools, *count, why)),
        _ => None,
    });
    let mut all: Vec<_> = launches.collect();
    all.sort_by_key(|(cost, at, ..)| (std::cmp::Reverse(*cost), *at));
    let one = |(cost, at, pools, count, why): &(u64, Time, &Vec<Pool>, u32, &Sizing)| {
        let names: Vec<String> = pools.iter().map(text).collect();
        let first = format!(
            "{} (hour {:.1}): {count} × {} for ${:.2}",
            time(at.0),
            hours(from, *at),
            names.join(", "),
            MicroUsd(*cost).dollars()
        );
        let why = match why.due.0 {
            // Only baseline policies launch without a due time. The only reasons that they give are the numbers of
            // waiting photos and of machines.
            0 => vec![format!(
                "  photos waiting: {}, machines there: {}",
                grouped(&why.photos.to_string()),
                why.have
            )],
            _ => reason_lines(&ReasonView::from(&launch_reason(why))),
        };
        (first, why)
    };
    let list: Vec<_> = all.iter().take(EXPLAINED).map(one).collect();
    (!list.is_empty()).then_some(Part::List(list))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * HOUR;

    fn run(policy: &str, cost_usd: f64, late_photos: u64) -> Run {
        Run {
            policy: policy.to_owned(),
            seed: 1,
            cost_usd,
            least_usd: None,
            plain_least_usd: None,
            whole_usd: None,
            outcome: Outcome {
                photos: 10_000,
                late_photos,
                micro_usd: MicroUsd::from_dollars(cost_usd).0,
                ..Outcome::default()
            },
        }
    }

    #[test]
    fn the_conclusion_says_what_a_day_costs_and_what_the_peak_would() {
        let runs = [
            run("default", 32.1, 0),
            run("tracking", 172.0, 0),
            run("peak", 2_692.0, 0),
        ];
        assert_eq!(
            conclusion(&runs, 2 * DAY),
            "16 USD a day and no photo late; machines for the peak all day would cost 1\u{202f}346 USD."
        );
        assert_eq!(
            conclusion(&runs[..1], 6 * HOUR),
            "32 USD for 6h 0m and no photo late."
        );
        assert_eq!(
            conclusion(&[run("default", 2.0, 0), run("peak", 21.0, 0)], 2 * HOUR),
            "2.00 USD for 2h 0m and no photo late; machines for the peak all that time would cost 21 USD."
        );
    }

    #[test]
    fn without_a_run_for_the_peak_the_best_other_policy_is_named() {
        let runs = [
            run("default", 4.5, 12),
            run("cheap", 3.0, 900),
            run("keda", 6.25, 0),
            run("x", 7.0, 0),
        ];
        assert_eq!(
            conclusion(&runs, DAY),
            "4.50 USD a day and 0.12 % of photos late; keda would cost 6.25 USD, with no photo late."
        );
        assert_eq!(conclusion(&[], DAY), "");
    }
}
