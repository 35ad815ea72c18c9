//! The market of a simulation: spot prices of pools over time, their capacity, and the era. The era decides why EC2
//! takes machines back: until 2017 for their price, since then for lack of capacity.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rebound_core::plan::quota::QuotaId;
use rebound_core::policy::{Step, Terms};
use rebound_core::types::{Market, MicroUsd, Pool, SECOND, Time};
use rebound_pricer::error::FileError;
use rebound_pricer::feed::{Parsed, left_out, parse, parse_time};
use rebound_pricer::file::{bytes, name};
pub use rebound_pricer::generate::Era;
use rebound_pricer::on_demand::{Listed, OnDemand};
use rebound_pricer::pool::{ZoneNames, is_selected, text};
use rebound_pricer::series::Series;

use super::remarks::remarks;

/// Time from a spot machine's interruption notice to its end, in µs.
pub const NOTICE: u64 = 120 * SECOND;
/// When the era of auction prices ended. Since then, prices are smooth and do not interrupt machines.
const AUCTION_UNTIL: &str = "2017-11-28T00:00:00Z";

/// The era of EC2's spot prices at this time.
pub fn era_of(at: Time) -> Era {
    if at < parse_time(AUCTION_UNTIL).unwrap_or_default() {
        Era::Auction
    } else {
        Era::Modern
    }
}

/// Why a market or scenario cannot be simulated.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct MarketError(pub String);

impl From<FileError> for MarketError {
    fn from(error: FileError) -> MarketError {
        MarketError(error.to_string())
    }
}

/// A market to simulate.
#[derive(Clone, Debug)]
pub struct SimMarket {
    /// The era, which decides how machines are interrupted.
    pub era: Era,
    /// The spot prices of each pool, as a list of changes.
    pub spot: BTreeMap<Pool, Vec<Step>>,
    /// On-demand price of each pool's machines.
    pub on_demand: BTreeMap<Pool, MicroUsd>,
    /// Capacity changes: from this time on, the pool has this many machines. Pools that are missing here have the
    /// cloud's usual number.
    pub capacities: BTreeMap<Pool, Vec<(Time, u32)>>,
    /// How machines are billed.
    pub terms: Terms,
    /// The period that the recording covers; for a generated market, the requested period.
    pub span: (Time, Time),
}

impl SimMarket {
    /// Reads the pools that match `pools` from a price recording. Also returns remarks about irregularities in the
    /// file. On-demand prices come from `on_demand`, or else from the recording. If `era` is `None`, the market gets
    /// the era in which its last price was recorded.
    ///
    /// # Errors
    ///
    /// What is wrong with the file, and in which line; or that no pool matches, or a pool has no on-demand price.
    pub fn load(
        path: &Path,
        pools: &[String],
        on_demand: &OnDemand,
        era: Option<Era>,
    ) -> Result<(SimMarket, Vec<String>), MarketError> {
        let (name, bytes) = (name(path), bytes(path)?);
        let (_, parsed) = parse(&name, bytes, &ZoneNames::new(), None)?;
        let Parsed::Prices(prices) = parsed else {
            return Err(MarketError(format!("{name}: has no spot prices")));
        };
        let mut series: BTreeMap<Pool, Series> = BTreeMap::new();
        let wanted = || {
            prices
                .reported
                .iter()
                .filter(|told| is_selected(pools, &told.pool))
        };
        for told in wanted() {
            let price = u64::try_from(told.micros).ok().filter(|price| *price > 0);
            let price = price.ok_or_else(|| {
                // Prices from EC2's own output have no line number, so the error names the pool and the time instead.
                let (place, what) = match told.line {
                    0 => (
                        name.clone(),
                        format!("SpotPrice of {} at {} µs", text(&told.pool), told.at.0),
                    ),
                    line => (format!("{name}:{line}"), "usd_per_hour".to_owned()),
                };
                MarketError(format!(
                    "{place}: {what}: a price of {} millionths cannot be played; remove it",
                    told.micros
                ))
            })?;
            series
                .entry(told.pool.clone())
                .or_default()
                .record(told.at, MicroUsd(price));
        }
        let mut all = SimMarket {
            era: era.unwrap_or(Era::Modern),
            spot: BTreeMap::new(),
            on_demand: BTreeMap::new(),
            capacities: BTreeMap::new(),
            terms: Terms::default(),
            span: (Time(u64::MAX), Time(0)),
        };
        for (pool, series) in series {
            let listed = on_demand.get(&pool.region, &pool.instance_type);
            let listed = listed.or_else(|| prices.on_demand.as_ref()?.get(&pool.region, &pool.instance_type));
            let Some(Listed::Price(price)) = listed else {
                return Err(MarketError(format!(
                    "{}: no on-demand price is known of {} in {}; give it with --on-demand {0}=USD",
                    pool.instance_type, pool.instance_type, pool.region
                )));
            };
            let points = series.points();
            let (Some(first), Some(last)) = (points.first(), points.last()) else {
                continue;
            };
            all.span = (all.span.0.min(first.at), all.span.1.max(last.at));
            all.on_demand.insert(pool.clone(), *price);
            let steps = points.iter().map(|point| Step {
                at: point.at,
                price: point.price,
            });
            all.spot.insert(pool, steps.collect());
        }
        if all.spot.is_empty() {
            return Err(MarketError(if prices.reported.is_empty() {
                format!("{name}:1: has a header and no prices below it")
            } else {
                format!("{name}: no pool of it fits --pools {}", pools.join(" "))
            }));
        }
        all.era = era.unwrap_or(era_of(all.span.1));
        let mut notes = left_out(&name, &prices.skipped);
        notes.extend(remarks(&name, wanted()));
        Ok((all, notes))
    }

    /// The instance types of all pools.
    pub fn types(&self) -> BTreeSet<&str> {
        self.on_demand
            .keys()
            .map(|pool| pool.instance_type.as_str())
            .collect()
    }

    /// The quotas against which the market's machines count.
    pub fn quotas(&self) -> BTreeSet<QuotaId> {
        let both = |pool: &Pool| {
            [Market::Spot, Market::OnDemand]
                .map(|market| QuotaId::of(&pool.region, market, &pool.instance_type))
        };
        self.on_demand.keys().flat_map(both).flatten().collect()
    }

    /// The spot price of a pool at some time.
    pub fn spot_at(&self, pool: &Pool, at: Time) -> Option<MicroUsd> {
        let steps = self.spot.get(pool)?;
        let behind = steps.partition_point(|step| step.at <= at);
        Some(steps.get(behind.checked_sub(1)?)?.price)
    }

    /// When the spot price first exceeds the price limit `bound` of a machine, at `from` or later. `None` outside the
    /// auction era.
    pub fn outbid(&self, pool: &Pool, bound: MicroUsd, from: Time) -> Option<Time> {
        if self.era == Era::Modern || pool.market != Market::Spot {
            return None;
        }
        if self.spot_at(pool, from)? > bound {
            return Some(from);
        }
        let steps = self.spot.get(pool)?;
        let later = &steps[steps.partition_point(|step| step.at <= from)..];
        Some(later.iter().find(|step| step.price > bound)?.at)
    }

    /// The prices in force at `after`, and all changes from then up to `until`, as CSV for the pricer.
    pub fn csv(&self, after: Time, until: Time) -> String {
        use std::fmt::Write as _;
        let mut text = String::new();
        for (pool, steps) in &self.spot {
            let from = steps.partition_point(|step| step.at <= after).saturating_sub(1);
            for step in steps[from..].iter().take_while(|step| step.at <= until) {
                // Writing to a string cannot fail.
                let _ = writeln!(
                    text,
                    "{},{},{},{}.{:06}",
                    pool.instance_type,
                    pool.zone_id,
                    step.at.0 / SECOND,
                    step.price.0 / 1_000_000,
                    step.price.0 % 1_000_000
                );
            }
        }
        if text.is_empty() {
            text
        } else {
            format!("instance_type,zone,epoch_s,usd_per_hour\n{text}")
        }
    }
}

/// All moments in a period at which a spot price rises above the on-demand price or falls below it: the time, the pool,
/// and whether spot is now more expensive.
pub fn crossings(market: &SimMarket, from: Time, until: Time) -> Vec<(Time, Pool, bool)> {
    let mut all = Vec::new();
    for (pool, steps) in &market.spot {
        let Some(on_demand) = market.on_demand.get(pool) else {
            continue;
        };
        let mut over = market.spot_at(pool, from).is_some_and(|price| price > *on_demand);
        for step in steps.iter().filter(|step| from < step.at && step.at <= until) {
            let now = step.price > *on_demand;
            if now != over {
                all.push((step.at, pool.clone(), now));
            }
            over = now;
        }
    }
    all.sort();
    all
}
