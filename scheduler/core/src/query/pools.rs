//! Reads of capacity pools: what the state remembers of them, joined with the leader's view of the market.

use std::collections::{BTreeMap, BTreeSet};

use super::fleet::observed_fleet;
use super::{Context, Query};
use crate::command::NotChosen;
use crate::plan::capacity::{Types, pool_blocker, types};
use crate::plan::fleet::Fleet;
use crate::plan::market::{Quote, Speed};
use crate::reply::CommandError;
use crate::state::fleet::pools::PoolRecord;
use crate::state::past::Lookup;
use crate::types::{MicroUsd, Pool, Time};

/// All known capacity pools. Only the answer of a leader has their prices.
#[derive(Clone, Debug)]
pub struct GetPools;

impl Query for GetPools {
    type Output = PoolsView;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let Context {
            state, leader, now, ..
        } = *cx;
        let market = leader.map(|leader| leader.market.clone()).unwrap_or_default();
        let seen = observed_fleet(cx);
        let remembered = state.pools.iter().map(|(pool, _)| pool);
        let all: BTreeSet<&Pool> = remembered.chain(market.pools.keys()).collect();
        // Evaluate the schedules once for each recogniser, not for each pool.
        let of = |seen: &Fleet, name: &String| (name.clone(), types(now, seen, name));
        let wanted: BTreeMap<String, Types> = seen
            .iter()
            .flat_map(|seen| market.speeds.keys().map(|name| of(seen, name)))
            .collect();
        let view = |pool: &Pool| {
            let speeds = market.speeds.iter().filter_map(|(name, speeds)| {
                let speed = speeds.get(pool)?;
                let why = seen
                    .as_ref()
                    .and_then(|seen| pool_blocker(now, seen, wanted.get(name)?, pool));
                Some((name.clone(), *speed, why))
            });
            let there = state.machines.live().filter(|(_, machine)| machine.pool == *pool);
            PoolView {
                pool: pool.clone(),
                record: state.pools.get(pool).cloned().unwrap_or_default(),
                quote: market.pools.get(pool).cloned(),
                speeds: speeds.collect(),
                machines: there.count() as u32,
            }
        };
        Ok(PoolsView {
            pools: all.into_iter().map(view).collect(),
            now,
            heard: leader.map_or(Time(0), |_| market.heard),
            transfer_costs: market.transfer_costs.clone(),
        })
    }
}

/// All capacity pools.
#[derive(Clone, Debug)]
pub struct PoolsView {
    /// All known pools, sorted by region, zone, instance type and market.
    pub pools: Vec<PoolView>,
    /// The time by the cluster's clock.
    pub now: Time,
    /// The last time at which the spot prices could be relied on; `Time(0)` if this server does not lead.
    pub heard: Time,
    /// What it costs to transfer photos; see
    /// [`MarketView::transfer_costs`](crate::plan::market::MarketView::transfer_costs).
    pub transfer_costs: BTreeMap<(String, String), MicroUsd>,
}

/// A capacity pool. Only a leader knows prices and speeds.
#[derive(Clone, Debug)]
pub struct PoolView {
    /// The pool's region, zone, market and instance type.
    pub pool: Pool,
    /// What the state remembers of the pool.
    pub record: PoolRecord,
    /// The pool's price; `None` if the market has none or if this server does not lead.
    pub quote: Option<Quote>,
    /// For each recogniser: its name, its speed and cost in the pool, and why no machine of the pool may be bought for
    /// it. The reason is `None` if a machine may be bought, or if the buying policy is off.
    pub speeds: Vec<(String, Speed, Option<NotChosen>)>,
    /// How many machines of the pool the cluster has now, stopped ones included.
    pub machines: u32,
}
