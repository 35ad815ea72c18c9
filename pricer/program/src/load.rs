//! Loads files into a [`PriceBook`], which holds the prices of all pools.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use rebound_console::exit::Failure;
use rebound_core::types::{MicroUsd, Pool, Time};
use rebound_pricer::advisor::Advice;
use rebound_pricer::book::{Bounds, PriceBook, PriceError};
use rebound_pricer::feed::{self, Capacity, Format, Parsed};
use rebound_pricer::file::{bytes, name, text};
use rebound_pricer::health::ReportedPrice;
use rebound_pricer::limits::POINTS_MAX;
use rebound_pricer::money::parse_usd;
use rebound_pricer::on_demand::{Listed, OnDemand};
use rebound_pricer::pool::{ZoneNames, regions, zone_names};

use crate::output::{Out, time};

/// Options that name the input files.
#[derive(Debug, Args)]
pub struct Files {
    /// A recorded file in any known format; may be repeated
    #[arg(long = "file", short = 'f', value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// On-demand price of a type in all regions, as m4.10xlarge=2.394; overrides files
    #[arg(long, value_name = "TYPE=USD")]
    pub on_demand: Vec<String>,
    /// Date of the on-demand files; by default the date in each file's name
    #[arg(long, value_name = "TIME")]
    pub as_of: Option<String>,
    /// Maps one account's zone names to zone ids: a file with lines of name,id
    #[arg(long, value_name = "FILE")]
    pub zones: Option<PathBuf>,
}

/// The content of all input files.
#[derive(Debug, Default)]
pub struct Inputs {
    /// All plausible spot prices, and the on-demand prices.
    pub book: PriceBook,
    /// EC2's risk data: interruption frequency bands from the spot advisor, and placement scores.
    pub advice: Advice,
    /// Recorded capacities, each with the name of its file.
    pub capacities: Vec<(String, Capacity)>,
    /// Rejected prices: the name of the file, the price, and the reason.
    pub refused: Vec<(String, ReportedPrice, PriceError)>,
    /// A summary of each file.
    pub files: Vec<FileSummary>,
}

/// A summary of one file.
#[derive(Debug)]
pub struct FileSummary {
    /// The file's name.
    pub file: String,
    /// The file's format.
    pub format: Format,
    /// Number of entries read from the file, without those in `skipped`.
    pub rows: u64,
    /// How many prices were skipped, by reason, such as being for another operating system: see
    /// [`feed::Prices::skipped`].
    pub skipped: BTreeMap<String, u64>,
    /// The oldest and the newest time in the file, if it has times.
    pub span: Option<(Time, Time)>,
    /// Number of pools with spot prices in the file.
    pub pools: usize,
}

impl Files {
    /// Reads the map from zone names to zone ids; empty if no file was named.
    ///
    /// # Errors
    ///
    /// If the file cannot be read or is invalid.
    pub fn names(&self) -> Result<ZoneNames, Failure> {
        match &self.zones {
            Some(path) => Ok(zone_names(&name(path), &text(path)?)?),
            None => Ok(ZoneNames::new()),
        }
    }

    /// Reads all files. Implausible prices, such as those from more than five minutes after `now`, are listed
    /// separately.
    ///
    /// # Errors
    ///
    /// An invalid `--as-of`, or the first file that cannot be used.
    pub fn load(&self, now: Time) -> Result<Inputs, Failure> {
        let names = self.names()?;
        let as_of = self
            .as_of
            .as_ref()
            .map(|text| option_time("--as-of", text))
            .transpose()?;
        let mut all = Inputs {
            // Keep the whole history of each pool: a recording is examined as a whole. The number of pools and the
            // total number of prices stay bounded.
            book: PriceBook::new(Bounds {
                points_per_pool: POINTS_MAX,
                ..Bounds::default()
            }),
            ..Inputs::default()
        };
        let mut on_demand = OnDemand::default();
        let mut told: Vec<(String, Vec<ReportedPrice>)> = Vec::new();
        for path in &self.files {
            let file = name(path);
            let (format, parsed) = feed::parse(&file, bytes(path)?, &names, as_of)?;
            let mut summary = FileSummary {
                file: file.clone(),
                format,
                rows: 0,
                skipped: BTreeMap::new(),
                span: None,
                pools: 0,
            };
            match parsed {
                Parsed::Prices(prices) => {
                    summary.rows = prices.reported.len() as u64;
                    summary.skipped = prices.skipped;
                    summary.span = prices
                        .reported
                        .first()
                        .zip(prices.reported.last())
                        .map(|(a, b)| (a.at, b.at));
                    let pools: std::collections::BTreeSet<&Pool> =
                        prices.reported.iter().map(|told| &told.pool).collect();
                    summary.pools = pools.len();
                    if let Some(listed) = prices.on_demand {
                        on_demand.merge(listed).map_err(Failure::usage)?;
                    }
                    all.advice.merge(prices.advice);
                    told.push((file, prices.reported));
                }
                Parsed::OnDemand(listed) => {
                    summary.rows = listed.len() as u64;
                    summary.span = listed.as_of().map(|at| (at, at));
                    on_demand.merge(listed).map_err(Failure::usage)?;
                }
                Parsed::Advisor(advice) => {
                    let (bands, scores) = advice.len();
                    summary.rows = (bands + scores) as u64;
                    all.advice.merge(advice);
                }
                Parsed::Capacity(capacity) => {
                    summary.rows = capacity.rows;
                    all.capacities.push((file, capacity));
                }
            }
            all.files.push(summary);
        }
        self.own_prices(&mut on_demand, now)?;
        all.book.set_on_demand(on_demand);
        // Add spot prices last, whatever the order of the files: they are checked against the on-demand prices.
        for (file, batch) in told {
            for told in batch {
                if let Err(why) = all.book.record(&told.pool, told.at, told.micros, now) {
                    all.refused.push((file.clone(), told, why));
                }
            }
        }
        Ok(all)
    }

    /// Adds the on-demand prices from the command line.
    fn own_prices(&self, all: &mut OnDemand, now: Time) -> Result<(), Failure> {
        let mut own = OnDemand::new(Some(all.as_of().unwrap_or(now)));
        for text in &self.on_demand {
            let bad = |problem: &str| {
                Failure::usage(format!(
                    "--on-demand {text}: {problem}: write TYPE=USD, such as m4.large=0.1"
                ))
            };
            let (kind, price) = text.split_once('=').ok_or_else(|| bad("has no `=`"))?;
            let price: MicroUsd = parse_usd(price).map_err(|problem| bad(&problem))?;
            for (_, region) in regions() {
                own.list(region, kind, Listed::Price(price))
                    .map_err(Failure::usage)?;
            }
        }
        all.merge(own).map_err(Failure::usage)
    }
}

impl Inputs {
    /// Reports how many prices of each file were skipped and why, such as being for another operating system.
    pub fn left_out(&self, out: &mut Out) {
        for read in &self.files {
            feed::left_out(&read.file, &read.skipped)
                .iter()
                .for_each(|note| out.note(note));
        }
    }

    /// Reports how many prices were left out or rejected, and how old the on-demand prices are at `at`.
    pub fn notes(&self, at: Time, out: &mut Out) {
        self.left_out(out);
        let mut counts: BTreeMap<(&str, PriceError), u64> = BTreeMap::new();
        for (file, _, why) in &self.refused {
            *counts.entry((file, *why)).or_default() += 1;
        }
        for ((file, why), count) in counts {
            out.note(&format!("{file}: {count} prices are not used: {why}"));
        }
        let on_demand = self.book.on_demand();
        if on_demand.is_empty() {
            out.note("No on-demand prices: without them no pool may be bought. Add a list with --file, or --on-demand TYPE=USD.");
            return;
        }
        match on_demand.age(at) {
            None => out.note("The date of the on-demand prices is unknown. Set it with --as-of."),
            Some((age, old)) => {
                let of = on_demand.as_of().unwrap_or_default();
                let days = |micros: u64| micros / 86_400_000_000;
                let warning = if old { ", which is old" } else { "" };
                let distance = match days(of.0.saturating_sub(at.0)) {
                    0 => format!("{} days before", days(age)),
                    after => format!("{after} days after"),
                };
                out.note(&format!(
                    "On-demand prices are of {}, {distance} the spot prices{warning}.",
                    time(of)
                ));
            }
        }
    }
}

/// Parses a time from a command-line option.
///
/// # Errors
///
/// If the text is not a valid time.
pub fn option_time(option: &str, text: &str) -> Result<Time, Failure> {
    let day = format!("{text}T00:00:00Z");
    feed::parse_time(text)
        .or_else(|problem| feed::parse_time(&day).map_err(|_| problem))
        .map_err(|problem| {
            Failure::usage(format!(
                "{option}: {problem}: write 2016-03-01, 2016-03-01T12:00:00Z or seconds since 1970"
            ))
        })
}
