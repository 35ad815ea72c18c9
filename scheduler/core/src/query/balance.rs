//! The running totals from which daily reports are made. Start with [`GetBalance`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Context, Period, Query};
use crate::reply::CommandError;
use crate::state::Totals;
use crate::state::fleet::spend::Uploaded;
use crate::state::past::Lookup;
use crate::types::Time;
use crate::version::SLEEP;

/// The running totals of the cluster, or of one environment. Money is in millionths of USD. Daily reports store it as
/// JSON, so its fields keep their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Balance {
    /// When it was taken.
    pub at: Time,
    /// Photos and machines.
    pub totals: Totals,
    /// What machines have cost, as [`GetCosts`](super::GetCosts) says.
    pub cost: i64,
    /// µs for which the environment has slept, or for which the cluster's servers were off.
    pub slept: u64,
    /// What the cluster's spares would have cost while all environments slept.
    pub spares_saved: u64,
    /// The cluster's environments, by name.
    pub environments: BTreeMap<String, Balance>,
}

impl Balance {
    /// What has happened since an earlier balance.
    pub fn since(&self, before: &Balance) -> Period {
        let more = |of: fn(&Balance) -> u64| of(self).saturating_sub(of(before));
        Period {
            lasts: more(|balance| balance.at.0),
            slept: more(|balance| balance.slept),
            cost: self.cost.saturating_sub(before.cost),
            photos: more(|balance| balance.totals.in_time + balance.totals.late),
            uploaded: Uploaded {
                photos: more(|balance| balance.totals.uploaded.photos),
                bytes: more(|balance| balance.totals.uploaded.bytes),
                kb_hours: more(|balance| balance.totals.uploaded.kb_hours),
            },
        }
    }
}

/// The cluster's [`Balance`], and the time zone of each environment that has hours. `None` if the cluster runs at a
/// version that keeps no totals.
#[derive(Clone, Debug)]
pub struct GetBalance;

impl Query for GetBalance {
    type Output = Option<(Balance, BTreeMap<String, String>)>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let (state, at) = (cx.state, cx.now);
        if state.version() < SLEEP {
            return Ok(None);
        }
        let ledger = state.ledger(at);
        let mut all = Balance {
            at,
            totals: state.meta().totals,
            cost: ledger.shared,
            slept: at.0 - state.outages.uptime(at).0,
            spares_saved: state.meta().sleep.saved(at),
            environments: BTreeMap::new(),
        };
        // The pools also know the time that is not booked yet, and what the cloud gave free.
        let saved = ledger
            .pools
            .iter()
            .map(|(_, pool)| pool.at_most.saturating_sub(pool.paid));
        all.totals.spot_saved = saved.sum();
        let mut zones = BTreeMap::new();
        for ((env, one), (_, cost)) in state.environments.iter().zip(&ledger.environments) {
            let own = Balance {
                at,
                totals: one.totals,
                cost: i64::try_from(*cost).unwrap_or(i64::MAX),
                slept: one.sleep.slept(at),
                ..Balance::default()
            };
            all.cost = all.cost.saturating_add(own.cost);
            all.totals.in_time += own.totals.in_time;
            all.totals.late += own.totals.late;
            all.totals.failed += own.totals.failed;
            all.totals.rebounds += own.totals.rebounds;
            all.totals.reclaimed += own.totals.reclaimed;
            all.totals.uploaded += own.totals.uploaded;
            // Names that begin with `_` are the cluster's own.
            if !one.name.starts_with('_') {
                all.environments.insert(one.name.clone(), own);
            }
            if let Some(hours) = state.rule(env).and_then(|rule| rule.hours.as_ref()) {
                zones.insert(one.name.clone(), hours.time_zone.clone());
            }
        }
        Ok(Some((all, zones)))
    }
}
