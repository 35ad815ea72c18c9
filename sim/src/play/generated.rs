//! Generates a market instead of reading a recording: prices and capacity of a few pools, drawn from a seed by the
//! pricer's generators.
//!
//! The result is a [`SimMarket`] market, as from a recording. Each pool has its own random generator, with which its
//! prices and capacity are drawn from the beginning of the market on. So neither the choice of other pools nor the
//! length of the market changes a pool.

use std::collections::BTreeMap;

use rebound_core::policy::{Step, Terms};
use rebound_core::types::{MicroUsd, Pool, SECOND, Time};
use rebound_pricer::feed::Capacity;
use rebound_pricer::generate::Profile;
use rebound_pricer::on_demand::{Listed, OnDemand};
use rebound_pricer::pool::{ZoneNames, is_selected, spot, text};

use super::{Era, MarketError, POOL_ROOM, SimMarket};
use crate::rng::Rng;

/// Instance types with a price in [`OnDemand::of_2016`]: two small ones, and one with twenty times as many vCPUs.
const TYPES: [&str; 3] = ["m3.large", "m4.10xlarge", "r3.large"];
/// Zones of a single region. With three instance types they make nine pools, so there is hardly an hour in which no
/// pool has machines.
const ZONES: [&str; 3] = ["use1-az1", "use1-az2", "use1-az4"];
const HOUR: u64 = 3_600 * SECOND;
/// How long before the first hour the market starts, in µs. `rebound dev` can also play this market with real servers,
/// which start 4 s before the first hour. At its highest speed, 3600 times real time, that is 4 h in the market.
pub(super) const BEFORE: u64 = 6 * HOUR;
/// How long after the last hour the market continues, in µs, because late photos are still processed.
pub(super) const AFTER: u64 = 6 * HOUR;

/// Default start of a generated market: a date from the recordings that the generators were fitted to.
pub fn begins(era: Era) -> Time {
    Time(match era {
        // 2016-03-01.
        Era::Auction => 1_456_790_400 * SECOND,
        // 2024-01-01.
        Era::Modern => 1_704_067_200 * SECOND,
    })
}

/// Generates a market for the period `hours`, with the pools that match `pools` (all if it is empty). `on_demand` has
/// the prices of their instance types; spot prices are drawn relative to them.
///
/// The same arguments give the same market. In the auction era (before November 2017), spot prices exceed on-demand
/// prices at times, and capacity is plentiful. In the modern era, spot prices stay below on-demand prices, and each
/// pool has either [`POOL_ROOM`] spot machines or none.
///
/// # Errors
///
/// If no generated pool matches, or one has no on-demand price.
pub fn generated(
    era: Era,
    seed: u64,
    hours: (Time, Time),
    pools: &[String],
    on_demand: &OnDemand,
) -> Result<SimMarket, MarketError> {
    draw(era, seed, hours, wanted(pools)?, on_demand)
}

/// Like [`generated`], for any pools.
pub(super) fn draw(
    era: Era,
    seed: u64,
    hours: (Time, Time),
    pools: Vec<Pool>,
    on_demand: &OnDemand,
) -> Result<SimMarket, MarketError> {
    let profile = Profile::built_in(era)?;
    let root = Rng::new(seed).branch("market");
    let (first, last) = hours;
    let from = Time(first.0.saturating_sub(BEFORE));
    let until = Time(last.0.saturating_add(AFTER));
    let mut all = SimMarket {
        era,
        spot: BTreeMap::new(),
        on_demand: BTreeMap::new(),
        capacities: BTreeMap::new(),
        terms: Terms::default(),
        span: hours,
    };
    for pool in pools {
        let price = price_of(&pool, on_demand)?;
        let own = root.branch(&text(&pool));
        let points = profile.price(price, from, until, own.branch("prices").draws());
        let steps = points.iter().map(|point| Step {
            at: point.at,
            price: point.price,
        });
        all.spot.insert(pool.clone(), steps.collect());
        all.on_demand.insert(pool.clone(), price);
        if let Some(spells) = &profile.capacity {
            let span = until.0.saturating_sub(from.0);
            let capacity = spells.series(span, own.branch("capacity").draws());
            all.capacities.insert(pool, rooms(from, &capacity));
        }
    }
    Ok(all)
}

/// The generated pools that match the patterns.
fn wanted(patterns: &[String]) -> Result<Vec<Pool>, MarketError> {
    let names = ZoneNames::new();
    let every = TYPES
        .iter()
        .flat_map(|kind| ZONES.iter().map(|zone| spot(kind, zone, &names)));
    let every = every
        .collect::<Result<Vec<Pool>, String>>()
        .map_err(MarketError)?;
    let fit: Vec<Pool> = every
        .into_iter()
        .filter(|pool| is_selected(patterns, pool))
        .collect();
    if fit.is_empty() {
        return Err(MarketError(format!(
            "no generated pool fits --pools {}; there are {} in {}: write {}@us-east-1*, or leave --pools out",
            patterns.join(" "),
            TYPES.join(", "),
            ZONES.join(", "),
            TYPES[1]
        )));
    }
    Ok(fit)
}

fn price_of(pool: &Pool, on_demand: &OnDemand) -> Result<MicroUsd, MarketError> {
    let kind = &pool.instance_type;
    match on_demand.get(&pool.region, kind) {
        Some(Listed::Price(price)) => Ok(*price),
        _ => Err(MarketError(format!(
            "{kind}: no on-demand price is known of it in {}; give it with --on-demand {kind}=USD",
            pool.region
        ))),
    }
}

/// Converts a generated capacity of 0 or 1 machine into that of a pool, which has either [`POOL_ROOM`] machines or
/// none.
fn rooms(from: Time, capacity: &Capacity) -> Vec<(Time, u32)> {
    let points = capacity.points.iter();
    let room = |(at, units): &(u64, u32)| {
        let machines = if *units > 0 { POOL_ROOM } else { 0 };
        (Time(from.0.saturating_add(*at)), machines)
    };
    points.map(room).collect()
}

#[cfg(test)]
mod tests;
