//! What earlier launches tell the buying policy.

use std::collections::BTreeMap;

use crate::command::AheadReason;
use crate::limits::MACHINES_RATE;
use crate::policy::HOUR;
use crate::state::State;
use crate::state::fleet::launches::Launch;
use crate::state::fleet::pools::PoolRecord;
use crate::state::fleet::ready::{StartupTime, p90};
use crate::types::{Pool, SECOND, Time};

/// Once the rate limit is reached, machines are launched in batches of at least this many, to save calls.
const BATCH: u64 = 100;
/// This many machines of the rate limit stay unused: a call reaches the cloud some seconds after its decision.
const MARGIN: u64 = 10;

/// The records of all pools, and the µs that a machine of any pool takes to be ready, if one has joined.
///
/// A pool whose machines have loaded no model yet gets the loads of another. Otherwise a model that loads for minutes
/// would make each pool look worse than all that were never tried.
pub(super) fn pools(state: &State) -> (BTreeMap<Pool, PoolRecord>, Option<u64>) {
    let records = || state.pools.iter().map(|(_, record)| record);
    let warmest = records().max_by_key(|record| record.warmed.len());
    let filled = state.pools.iter().map(|(pool, record)| {
        let mut record = record.clone();
        if let Some(other) = warmest.filter(|_| record.warmed.is_empty()) {
            record.warmed.clone_from(&other.warmed);
        }
        (pool.clone(), record)
    });
    let joined = p90(records().flat_map(|record| &record.ready).map(StartupTime::sum));
    let load = warmest.map_or(0, PoolRecord::load_p90);
    (filled.collect(), joined.map(|joined| joined.saturating_add(load)))
}

/// The launches of the last `us` µs, newest first.
fn recent(state: &State, now: Time, us: u64) -> impl Iterator<Item = &Launch> {
    let newest_first = state.launches.iter().rev().map(|(_, launch)| launch);
    newest_first.take_while(move |launch| now.0.saturating_sub(launch.at.0) < us)
}

/// Computes [`Fleet::tries`](crate::plan::Fleet::tries). A launch that got no machine has tried nothing.
pub(super) fn tries(state: &State, now: Time) -> Vec<(Time, String)> {
    let tried = recent(state, now, 24 * HOUR).filter(|launch| {
        launch.reason.ahead == Some(AheadReason::Try) && (launch.machines > 0 || launch.settled.is_none())
    });
    let kind = |launch: &Launch| Some((launch.at, launch.wanted.choices.first()?.instance_type.clone()));
    tried.filter_map(kind).collect()
}

/// Computes [`Fleet::launchable`](crate::plan::Fleet::launchable). It follows the cloud's token bucket from the launches
/// alone, so a new leader knows it too. The cloud refuses a launch as a whole if the bucket has too few tokens.
pub(super) fn launchable(state: &State, now: Time) -> BTreeMap<String, u32> {
    let (burst, a_second) = MACHINES_RATE;
    // For each region: the machines since some launch, and the most that the bucket has lacked since any of them.
    let mut regions: BTreeMap<&String, (u64, u64)> = BTreeMap::new();
    for launch in recent(state, now, 2 * HOUR).filter(|_| state.version() >= crate::version::REAL_WORK) {
        let (asked, lacks) = regions.entry(&launch.wanted.region).or_default();
        *asked += u64::from(launch.wanted.count);
        *lacks = asked
            .saturating_sub(now.0.saturating_sub(launch.at.0) * a_second / SECOND)
            .max(*lacks);
    }
    let left = |lacks: u64| {
        Some(burst.saturating_sub(lacks + MARGIN))
            .filter(|left| *left >= BATCH)
            .unwrap_or(0)
    };
    let each = regions.into_iter();
    each.map(|(region, (_, lacks))| (region.clone(), left(lacks) as u32))
        .collect()
}
