//! The figures of a run on a replayed market.

use std::collections::BTreeMap;

use rebound_api::policy::DryRunTotalsView;
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_console::output::time;
use rebound_console::output::{Format, Table, counted};
use rebound_console::shown::would_words;
use rebound_core::policy::Terms;
use rebound_core::types::{Pool, SECOND, Time};
use rebound_pricer::pool::text;
use serde::Serialize;

use super::history::Decision;
use crate::cloud::{Cost, Era, Event, EventKind, LaunchStage, SimMarket};
use crate::local::Quantiles;

/// A wave is a group of photos that arrive close together. A launch call counts towards a wave until this long after
/// the wave's last job was submitted. In µs by the market's clock.
const CALLS_AFTER: u64 = 60 * SECOND;
/// Longest allowed lifetime of an orphan, a machine that the cluster never learns of. In seconds by the market's clock.
const ORPHAN_MAX_S: f64 = 300.0;
/// Maximum number of decisions and events that are printed, one on each line.
const SHOWN: usize = 40;

/// One crossing of a pool's spot price over or under its on-demand price. Also says when the cluster reacted by marking
/// the pool as dear, or as no longer dear.
#[derive(Clone, Debug, Serialize)]
pub struct Crossing {
    /// When the spot price crossed the on-demand price, by the market's clock.
    pub at: String,
    /// The pool whose price crossed.
    pub pool: String,
    /// True if the spot price rose above on-demand, false if it fell below again.
    pub over: bool,
    /// When the cluster reacted by marking the pool as dear, or as no longer dear. None if it did not react before the
    /// pool's spot price crossed the on-demand price again.
    pub followed: Option<String>,
    /// Seconds from when the spot price crossed the on-demand price until the cluster reacted. Negative if the cluster
    /// reacted earlier, because the spot price crossed the policy's threshold first.
    pub after_s: Option<f64>,
}

/// How inaccurate the run is because the market runs faster than real time, in seconds by the market's clock.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct OwnError {
    /// Time from when photos were due to arrive until their job was acknowledged.
    pub submit: Quantiles,
    /// Time from a launch's commit until the cluster knew its machines.
    pub launch: Quantiles,
    /// How much later than planned the agents joined.
    pub boot: Quantiles,
    /// The sum of the 99th percentiles of `submit`, `launch` and `boot`.
    pub total_s: f64,
    /// `total_s` in percent of the jobs' deadline.
    pub of_deadline_percent: f64,
    /// By how many percent the median photo took longer than planned. Machines worked that much longer, and cost that
    /// much more.
    pub photo_percent: f64,
}

/// For a replay that bought nothing because of the policy's mode: that mode, and what the policy would have done.
#[derive(Debug, Serialize)]
pub struct NotActed {
    /// The mode of the policy: `observe` or `off`.
    pub mode: &'static str,
    /// What the policy would have done; none in mode `off`, in which it decides nothing.
    pub would: Option<DryRunTotalsView>,
}

impl NotActed {
    fn words(&self) -> String {
        let would = self.would.as_ref();
        let would = would.map_or_else(String::new, |would| {
            format!("; it would have {}", would_words(would))
        });
        format!(
            "by the policy's mode, {:?}: no photo was worked on{would}",
            self.mode
        )
    }
}

/// All figures of a run on a replayed market.
#[derive(Debug, Serialize)]
pub struct Figures {
    pub from: String,
    pub until: String,
    /// The market, as `--market` names it. A generated one also depends on `seed`.
    pub market: String,
    pub era: Era,
    pub policy: String,
    /// Set if the policy's mode was `observe` or `off`, so that the run bought no machine.
    pub not_acted: Option<NotActed>,
    pub seed: u64,
    pub speedup: u64,
    pub photos: u64,
    pub jobs: u64,
    pub late_photos: u64,
    pub late_jobs: u64,
    pub cost_usd: f64,
    pub on_demand_cost_usd: f64,
    pub ledger_usd: f64,
    pub machines: u64,
    pub launches: u64,
    pub launch_calls: u64,
    /// How many leaders were killed at each of two stages of a launch: after its commit but before the call to the
    /// cloud, and after that call but before the commit of the outcome.
    pub leaders_killed: BTreeMap<LaunchStage, u64>,
    /// How many launches started more machines than they asked for.
    pub launched_twice: u64,
    /// Highest number of machines that ran or were starting at the same time.
    pub machines_most: u64,
    pub vcpus_most: u64,
    /// The longest life of a machine that the cluster never learnt of, in seconds by the market's clock.
    pub unknown_longest_s: f64,
    pub interruptions: u64,
    /// Time from when the cluster recorded an interruption notice until the machine's agent had handed back all its
    /// tasks and left, in seconds by the market's clock.
    pub handed_back: Quantiles,
    /// How many interruption notices came too late: the agent was lost before it could leave.
    pub not_handed_back: u64,
    /// Time from the first submit of a wave (burst) of photos to the first launch call for it, in seconds of real time.
    /// Counts only waves that began while no machine existed.
    pub first_call: Quantiles,
    /// Highest number of launch calls for one wave (burst) of photos, counted from the wave's start to a minute after
    /// its end.
    pub calls_of_a_wave_most: u64,
    pub orphans: u64,
    pub recorded_twice: u64,
    pub acknowledged_lost: u64,
    pub digests_equal: bool,
    pub crossings: Vec<Crossing>,
    pub error: OwnError,
    /// What the simulator pays for the same photos on the same market, in USD.
    pub simulated_usd: Option<f64>,
    pub findings: Vec<String>,
    pub decisions: Vec<Decision>,
    pub timeline: Vec<Event>,
    pub bill: Cost,
    pub prices: Prices,
}

/// The prices during a run, in millionths of USD. These and the run's timeline of machine events are enough to compute
/// the bill.
#[derive(Debug, Serialize)]
pub struct Prices {
    /// The price changes of each pool: the time in µs since 1970, and the hourly spot price from then on.
    pub spot: BTreeMap<String, Vec<(u64, u64)>>,
    /// The hourly on-demand price of each pool.
    pub on_demand: BTreeMap<String, u64>,
    /// The terms by which the cloud bills machines.
    pub terms: Terms,
}

impl Prices {
    /// Extracts the market's prices between `from` and `until`, the period in which machines may have run.
    pub fn of(market: &SimMarket, (from, until): (Time, Time)) -> Prices {
        let spot = market.spot.iter().map(|(pool, steps)| {
            let first = steps.partition_point(|step| step.at <= from).saturating_sub(1);
            let within = steps[first..].iter().take_while(|step| step.at <= until);
            (text(pool), within.map(|step| (step.at.0, step.price.0)).collect())
        });
        let on_demand = market.on_demand.iter();
        Prices {
            spot: spot.collect(),
            on_demand: on_demand.map(|(pool, price)| (text(pool), price.0)).collect(),
            terms: market.terms,
        }
    }
}

impl Figures {
    /// Whether the cluster made no mistake in the run. What the run cost does not matter here.
    pub fn is_good(&self) -> bool {
        self.orphans == 0
            && self.launched_twice == 0
            && self.unknown_longest_s <= ORPHAN_MAX_S
            && self.recorded_twice == 0
            && self.acknowledged_lost == 0
            && self.digests_equal
            && self.findings.is_empty()
    }
}

/// For each time that a pool's spot price crossed its on-demand price, finds when the cluster marked the pool as dear,
/// or as no longer dear. The cluster may react before the crossing, because the policy's threshold may be below the
/// on-demand price. So the search covers the time from the pool's previous crossing to its next one.
pub fn crossings(all: &[(Time, Pool, bool)], flips: &[(Time, Pool, bool)]) -> Vec<Crossing> {
    let of_pool = |pool: &Pool| all.iter().filter(|one| one.1 == *pool).collect::<Vec<_>>();
    let one = |(at, pool, over): &(Time, Pool, bool)| {
        let own = of_pool(pool);
        let place = own.iter().position(|one| one.0 == *at).unwrap_or(0);
        let after = place.checked_sub(1).map_or(Time(0), |before| own[before].0);
        let until = own.get(place + 1).map_or(Time(u64::MAX), |next| next.0);
        let followed = flips
            .iter()
            .find(|flip| flip.1 == *pool && flip.2 == *over && after <= flip.0 && flip.0 < until);
        let seconds = |flip: Time| (flip.0 as f64 - at.0 as f64) / SECOND as f64;
        Crossing {
            at: time(at.0),
            pool: text(pool),
            over: *over,
            followed: followed.map(|flip| time(flip.0.0)),
            after_s: followed.map(|flip| crate::local::round(seconds(flip.0), 1)),
        }
    };
    all.iter().map(one).collect()
}

/// Returns two figures about waves (bursts) of photos. The first is the time until a wave's first launch call, in
/// seconds of real time; only waves that began while no machine existed count. The second is the highest number of
/// launch calls for one wave.
pub fn calls(begins: &[Time], asked_at: &[Time], timeline: &[Event], speedup: u64) -> (Quantiles, u64) {
    let (mut took, mut max) = (Vec::new(), 0);
    for (number, begin) in begins.iter().enumerate() {
        let next = begins.get(number + 1).map_or(u64::MAX, |next| next.0);
        let Some(first) = asked_at.iter().filter(|at| **at >= *begin && at.0 < next).min() else {
            continue;
        };
        let came = asked_at
            .iter()
            .filter(|at| at.0 < next)
            .max()
            .map_or(first.0, |at| at.0);
        let launches = timeline.iter().filter(|one| one.what == EventKind::Launch);
        let of_wave: Vec<u64> = launches
            .map(|one| one.at_us)
            .filter(|at| (first.0..came + CALLS_AFTER).contains(at))
            .collect();
        let before = |what: fn(&EventKind) -> bool| {
            let all = timeline
                .iter()
                .filter(|one| what(&one.what) && one.at_us < first.0);
            all.count()
        };
        let came_up = before(|what| *what == EventKind::Pending);
        let empty = came_up == before(|what| matches!(what, EventKind::Ended | EventKind::Taken));
        if let Some(call) = of_wave.first().filter(|_| empty) {
            took.push((call - first.0) as f64 / speedup as f64 / SECOND as f64);
        }
        max = max.max(of_wave.len() as u64);
    }
    (Quantiles::of(took, 3), max)
}

/// Prints the figures of a run.
pub fn show(ctx: &mut Context, figures: &Figures) -> Result<(), Failure> {
    let failed = |error: std::io::Error| Failure::failed(error.to_string());
    if ctx.out.format != Format::Table {
        return ctx.out.json(figures).map_err(failed);
    }
    let mut lines: Vec<(u64, String)> = figures
        .decisions
        .iter()
        .map(|one| (one.at_us, format!("{:<12} {} {}", one.what, one.of, one.because)))
        .chain(figures.timeline.iter().map(|one| {
            let what = format!("{:?}", one.what).to_lowercase();
            (
                one.at_us,
                format!("  {what:<10} {} {} {}", one.machine, one.pool, one.note),
            )
        }))
        .collect();
    lines.sort();
    let more = lines.len().saturating_sub(SHOWN);
    for (at, line) in lines.into_iter().take(SHOWN) {
        ctx.out
            .line(&format!("{} {line}", time(at / SECOND * SECOND)))
            .map_err(failed)?;
    }
    if more > 0 {
        ctx.out
            .line(&format!("… and {more} lines more; -o json has them all"))
            .map_err(failed)?;
    }
    ctx.out.table(&mut facts(figures)).map_err(failed)
}

fn facts(figures: &Figures) -> Table {
    let mut table = Table::facts();
    let mut row = |name: &str, value: String| table.row([name.to_owned(), value]);
    row(
        "market",
        format!(
            "{}, seed {}: {} to {}",
            figures.market, figures.seed, figures.from, figures.until
        ),
    );
    if let Some(not_acted) = &figures.not_acted {
        row("nothing was bought", not_acted.words());
    }
    row(
        "photos",
        format!("{} in {}", figures.photos, counted(figures.jobs, "job")),
    );
    row(
        "late",
        format!(
            "{}, {}",
            counted(figures.late_photos, "photo"),
            counted(figures.late_jobs, "job")
        ),
    );
    row(
        "cost",
        format!(
            "${:.4}; the same machines on demand ${:.4}",
            figures.cost_usd, figures.on_demand_cost_usd
        ),
    );
    row(
        "machines",
        format!(
            "{} by {} launches in {} calls; {} taken back",
            figures.machines, figures.launches, figures.launch_calls, figures.interruptions
        ),
    );
    if figures.interruptions > 0 {
        row(
            "handed back",
            format!(
                "within {:.1} s of the market after a notice; {} agents were lost with work in hand",
                figures.handed_back.max, figures.not_handed_back
            ),
        );
    }
    row(
        "first call",
        format!(
            "median {:.3} s after the first submit; at most {} calls for one wave",
            figures.first_call.p50, figures.calls_of_a_wave_most
        ),
    );
    for crossing in &figures.crossings {
        let way = if crossing.over { "over" } else { "below" };
        let followed = crossing.followed.as_deref().unwrap_or("never");
        row(
            "crossing",
            format!(
                "{} {} {way} on-demand; changed over {followed}",
                crossing.at, crossing.pool
            ),
        );
    }
    if !figures.leaders_killed.is_empty() {
        let killed = |moment| figures.leaders_killed.get(&moment).copied().unwrap_or(0);
        row(
            "leaders killed",
            format!(
                "{} before the launch was called, {} before it was settled; launches made twice: {}",
                killed(LaunchStage::Uncalled),
                killed(LaunchStage::Unsettled),
                figures.launched_twice
            ),
        );
    }
    row("orphans", figures.orphans.to_string());
    row(
        "recorded twice, acknowledged lost",
        format!("{}, {}", figures.recorded_twice, figures.acknowledged_lost),
    );
    row(
        "error caused by the speed-up",
        format!(
            "{:.1} s of the market, {:.1} % of the deadline (submit {:.1}, launch {:.1}, boot {:.1}); photos took {:.1} % too long",
            figures.error.total_s,
            figures.error.of_deadline_percent,
            figures.error.submit.p99,
            figures.error.launch.p99,
            figures.error.boot.p99,
            figures.error.photo_percent
        ),
    );
    if let Some(usd) = figures.simulated_usd.filter(|usd| *usd > 0.0) {
        let more = (figures.cost_usd / usd - 1.0) * 100.0;
        row(
            "in the simulator",
            format!("{usd:.4} USD; this run cost {more:+.1} %"),
        );
    }
    for finding in &figures.findings {
        row("wrong", finding.clone());
    }
    table
}
