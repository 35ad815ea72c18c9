//! `rebound-pricer watch`: reports when prices cross a threshold, either in a whole recording or in files that keep
//! growing.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use clap::Args;
use rebound_console::exit::Failure;
use rebound_core::types::{Pool, Time};
use rebound_pricer::book::PriceBook;
use rebound_pricer::feed::{self, Parsed};
use rebound_pricer::file::{bytes, name};
use rebound_pricer::health::{Basis, Feed, Health, ReportedPrice};
use rebound_pricer::money::permille;
use rebound_pricer::pool;
use serde::Serialize;

use crate::load::{Files, option_time};
use crate::output::{Out, milli, time};

/// Largest threshold, in percent of on-demand.
const PERCENT_MAX: u32 = 100;

/// Options of `watch`.
#[derive(Debug, Args)]
pub struct WatchArgs {
    #[command(flatten)]
    files: Files,
    /// Pools to watch, as 'm4.10xlarge@us-east-1*'; may be repeated
    #[arg(long, value_name = "PATTERN")]
    pools: Vec<String>,
    /// Price above which spot is too expensive, in percent of on-demand, 1 to 100
    #[arg(long, value_name = "PERCENT", default_value_t = 80)]
    threshold: u32,
    /// Price at which spot is acceptable again, in percent of on-demand; the threshold if not given
    #[arg(long, value_name = "PERCENT")]
    back: Option<u32>,
    /// Start of the period to show
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
    /// End of the period to show
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    /// Reads the files again at this interval, and reports when they cannot be trusted. With -o json, each event is a
    /// value on a line of its own
    #[arg(long, value_name = "SECONDS", conflicts_with_all = ["from", "to"])]
    follow: Option<u64>,
    /// Stops after reading the files this many times
    #[arg(long, value_name = "N", requires = "follow")]
    rounds: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum EventKind {
    Over,
    Back,
    Health,
    Basis,
}

#[derive(Debug, Serialize)]
struct Event {
    at: String,
    what: EventKind,
    pool: Option<String>,
    usd_per_hour: Option<f64>,
    on_demand_share_permille: Option<u64>,
    text: String,
}

/// Price thresholds in percent of on-demand, and which pools are above them.
struct Thresholds {
    over: u32,
    back: u32,
    is_over: BTreeMap<Pool, bool>,
}

/// Runs `rebound-pricer watch`.
///
/// # Errors
///
/// Exit 2 for an invalid file or option, 4 if no pool matches.
pub fn run(args: &WatchArgs, out: &mut Out) -> Result<(), Failure> {
    let back = args.back.unwrap_or(args.threshold);
    for (option, percent) in [("--threshold", args.threshold), ("--back", back)] {
        if !(1..=PERCENT_MAX).contains(&percent) {
            let fix = "write 1 to 100; on-demand is bought at 100";
            return Err(Failure::usage(format!(
                "{option}: {percent} is not a percentage of on-demand: {fix}"
            )));
        }
    }
    if back > args.threshold {
        let problem = format!("--back: {back} is over --threshold, {}: ", args.threshold);
        return Err(Failure::usage(
            problem
                + "write the same or less, or a price could be too expensive and acceptable at the same time",
        ));
    }
    let thresholds = Thresholds {
        over: args.threshold,
        back,
        is_over: BTreeMap::new(),
    };
    match args.follow {
        Some(seconds) => follow(args, thresholds, seconds.max(1), out),
        None => replay(args, thresholds, out),
    }
}

impl Thresholds {
    /// Notes the price of `pool` at `at`, and returns an event if the price crosses the threshold, or if the pool's
    /// first price is above it. Pools without an on-demand price have no threshold.
    fn observe(&mut self, book: &PriceBook, pool: &Pool, at: Time, micros: u64) -> Option<Event> {
        let limit = if self.is_over.get(pool).copied().unwrap_or(false) {
            self.back
        } else {
            self.over
        };
        let limit = book.threshold(pool, limit).ok()?;
        let on_demand = book.reference(pool).ok()?;
        let over = micros > limit.0;
        let was = self.is_over.insert(pool.clone(), over).unwrap_or(false);
        if over == was {
            return None;
        }
        let price = rebound_core::types::MicroUsd(micros);
        let share = permille(micros, on_demand.0);
        let verb = if over { "over" } else { "back" };
        let whole = pool::text(pool);
        Some(Event {
            at: time(at),
            what: if over { EventKind::Over } else { EventKind::Back },
            text: format!(
                "{}  {verb}  {whole}  {} $/h, {} % of on-demand",
                time(at),
                price.price_text(),
                milli(share * 100, 1)
            ),
            pool: Some(whole),
            usd_per_hour: Some(price.dollars()),
            on_demand_share_permille: Some(share),
        })
    }
}

/// Reports the crossings in a recording, or in a period of it, in order of time.
fn replay(args: &WatchArgs, mut thresholds: Thresholds, out: &mut Out) -> Result<(), Failure> {
    let loaded = args.files.load(crate::now())?;
    let from = args
        .from
        .as_ref()
        .map(|text| option_time("--from", text))
        .transpose()?;
    let to = args
        .to
        .as_ref()
        .map(|text| option_time("--to", text))
        .transpose()?;
    let from = from.unwrap_or(Time(0));
    let to = to.unwrap_or(Time(u64::MAX));
    let mut changes: Vec<(Time, &Pool, u64)> = Vec::new();
    let mut chosen = 0;
    for (one, series) in loaded
        .book
        .pools()
        .filter(|(one, _)| pool::is_selected(&args.pools, one))
    {
        chosen += 1;
        // Start with the price in force at the beginning of the period.
        let first = series.at(from).map(|point| (from, one, point.price.0));
        let rest = series
            .points()
            .iter()
            .filter(|point| point.at > from && point.at <= to);
        changes.extend(
            first
                .into_iter()
                .chain(rest.map(|point| (point.at, one, point.price.0))),
        );
    }
    if chosen == 0 {
        return Err(Failure::not_found(
            "no pool matches: see `rebound-pricer import` for what the files have",
        ));
    }
    changes.sort_by(|a, b| (a.0, a.1).cmp(&(b.0, b.1)));
    loaded.notes(changes.last().map_or(from, |change| change.0), out);
    let crossings = changes
        .into_iter()
        .filter_map(|(at, one, micros)| thresholds.observe(&loaded.book, one, at, micros));
    let crossings: Vec<Event> = crossings.collect();
    out.events(&crossings, |happening| happening.text.clone())?;
    let over = crossings.iter().filter(|one| one.what == EventKind::Over).count();
    let back = crossings.len() - over;
    out.note(&format!(
        "{chosen} pools: {over} times over {} % of on-demand, {back} times back.",
        args.threshold
    ));
    Ok(())
}

/// Polls files that another program keeps writing. Reports when prices cross a threshold, and when the prices cannot be
/// trusted.
fn follow(args: &WatchArgs, mut thresholds: Thresholds, seconds: u64, out: &mut Out) -> Result<(), Failure> {
    let mut book = PriceBook::default();
    let mut source = Feed::new();
    let mut health: Option<Health> = None;
    let mut bases: BTreeMap<Pool, &'static str> = BTreeMap::new();
    let mut round = 0;
    let loaded = args.files.load(crate::now())?;
    book.set_on_demand(loaded.book.on_demand().clone());
    loop {
        let now = crate::now();
        match read(args) {
            Ok(batch) if batch.is_empty() => {}
            Ok(batch) => {
                let intake = source.ingest(&mut book, &batch, now);
                for (index, why) in intake
                    .refused
                    .iter()
                    .take(rebound_pricer::limits::FAULTS_REPORTED_MAX)
                {
                    let whose = batch
                        .get(*index)
                        .map(|told| pool::text(&told.pool))
                        .unwrap_or_default();
                    out.note(&format!("{whose}: not used: {why}"));
                }
            }
            // Treat an unreadable file as having no new prices. If it stays unreadable, the health check below reports
            // that the price feed is gone.
            Err(error) => out.note(&error.to_string()),
        }
        let is = source.health(now);
        if health.is_none_or(|was| std::mem::discriminant(&was) != std::mem::discriminant(&is)) {
            health = Some(is);
            out.event(
                &plain(EventKind::Health, now, None, format!("feed  {is}")),
                |one| one.text.clone(),
            )?;
        }
        let pools: Vec<Pool> = book
            .pools()
            .map(|(one, _)| one.clone())
            .filter(|one| pool::is_selected(&args.pools, one))
            .collect();
        for one in pools {
            let Ok(quote) = source.quote(&book, &one, now) else {
                continue;
            };
            let basis = match quote.basis {
                Basis::Live => "live",
                Basis::LastGood { .. } => "last good price",
                Basis::OnDemand { .. } => "on-demand price",
            };
            if bases.insert(one.clone(), basis).is_some_and(|was| was != basis) {
                let text = format!("{}  now using the {basis}", pool::text(&one));
                out.event(&plain(EventKind::Basis, now, Some(&one), text), |one| {
                    one.text.clone()
                })?;
            }
            if let Some(happening) = thresholds.observe(&book, &one, now, quote.price.0) {
                out.event(&happening, |happening| happening.text.clone())?;
            }
        }
        round += 1;
        if args.rounds.is_some_and(|rounds| round >= rounds) {
            return Ok(());
        }
        thread::sleep(Duration::from_secs(seconds));
    }
}

fn plain(kind: EventKind, at: Time, one: Option<&Pool>, text: String) -> Event {
    Event {
        at: time(at),
        what: kind,
        pool: one.map(pool::text),
        usd_per_hour: None,
        on_demand_share_permille: None,
        text: format!("{}  {text}", time(at)),
    }
}

/// Reads the spot prices of all files, oldest first.
fn read(args: &WatchArgs) -> Result<Vec<ReportedPrice>, rebound_pricer::error::FileError> {
    let names = args.files.names().unwrap_or_default();
    let mut batch = Vec::new();
    for path in &args.files.files {
        if let (_, Parsed::Prices(prices)) = feed::parse(&name(path), bytes(path)?, &names, None)? {
            batch.extend(prices.reported);
        }
    }
    batch.sort_by_key(|price: &ReportedPrice| price.at);
    Ok(batch)
}
