//! A market with all instance types of EC2's price list, at the savings that its Spot Instance Advisor names.
//!
//! These lists have one figure for a type and region. The rest is assumed: each type is in three zones, and each pool's
//! price moves and its capacity runs out as in a [generated](super::generated) market.

use std::collections::BTreeMap;

use rebound_core::policy::HOUR;
use rebound_core::types::{MicroUsd, Pool, Time};
use rebound_pricer::catalogue::Catalogue;
use rebound_pricer::on_demand::{Listed, OnDemand};
use rebound_pricer::pool::{ZoneNames, is_selected, regions, spot};

use super::{Era, MarketError, SimMarket, generated, slots};

/// Zones in each region.
const ZONES: u32 = 3;

/// Draws the pools that match `patterns`. `savings` has a region, a type, and the percent that spot saves there. Types
/// without an on-demand price or without room for a photo are left out, as a cluster never buys them.
///
/// # Errors
///
/// If no pool is left.
pub fn listed(
    savings: &[(String, String, u64)],
    seed: u64,
    hours: (Time, Time),
    patterns: &[String],
    on_demand: &OnDemand,
) -> Result<SimMarket, MarketError> {
    let catalogue = Catalogue::built_in()?;
    let mut levels: BTreeMap<Pool, u64> = BTreeMap::new();
    for (region, kind, saved) in savings {
        let zones = regions().find(|(_, name)| name == region);
        let (Some((prefix, _)), Some(Listed::Price(price)), Some(_)) =
            (zones, on_demand.get(region, kind), slots(&catalogue, kind))
        else {
            continue;
        };
        for zone in 1..=ZONES {
            let pool = spot(kind, &format!("{prefix}-az{zone}"), &ZoneNames::new()).map_err(MarketError)?;
            levels.extend(is_selected(patterns, &pool).then(|| (pool, price.0 * (100 - saved) / 100)));
        }
    }
    if levels.is_empty() {
        let why = "no type of the advisor's table both fits --pools and has a price in --on-demand";
        return Err(MarketError(why.to_owned()));
    }
    let mut market = generated::draw(
        Era::Modern,
        seed,
        hours,
        levels.keys().cloned().collect(),
        on_demand,
    )?;
    for (pool, steps) in &mut market.spot {
        let drawn = steps.first().map_or(1, |step| step.price.0.max(1));
        for step in steps.iter_mut() {
            step.price = MicroUsd(step.price.0 * levels[pool] / drawn).min(market.on_demand[pool]);
            // Each moment with a new price makes the pricer rank all pools.
            step.at.0 -= step.at.0 % HOUR;
        }
    }
    Ok(market)
}
