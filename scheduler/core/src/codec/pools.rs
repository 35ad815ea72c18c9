//! Converts the prices and the state of capacity pools to the wire.

use rebound_proto::v1;

use super::fleet::describe_not_chosen;
use super::pool_out;
use crate::command::NotChosen;
use crate::plan::market::{Basis, Speed};
use crate::query::{PoolView, PoolsView};
use crate::state::fleet::pools::PoolRecord;
use crate::types::MicroUsd;

/// The protobuf message of all capacity pools.
pub fn pools(view: &PoolsView) -> v1::PoolsReply {
    v1::PoolsReply {
        pools: view.pools.iter().map(standing).collect(),
        now_us: view.now.0,
        heard_us: view.heard.0,
        ways: view.transfer_costs.iter().map(transfer_cost).collect(),
    }
}

fn transfer_cost(((from, to), a_gb): (&(String, String), &MicroUsd)) -> v1::PhotosWay {
    v1::PhotosWay {
        from: from.clone(),
        to: to.clone(),
        micro_usd_per_gb: a_gb.0,
    }
}

fn standing(own: &PoolView) -> v1::PoolStanding {
    let (record, quote) = (&own.record, own.quote.as_ref());
    let banned = record.banned.as_ref();
    v1::PoolStanding {
        pool: Some(pool_out(&own.pool)),
        price_micro_usd: quote.map_or(0, |quote| quote.price.0),
        on_demand_micro_usd: quote.map_or(0, |quote| quote.on_demand.0),
        interruptions_ppm: quote.map_or(0, |quote| quote.interruptions),
        ranks: own.speeds.iter().map(rank).collect(),
        refusals: record.refusals,
        closed_until_us: record.closed_until.map_or(0, |at| at.0),
        banned_until_us: banned.map_or(0, |(at, _)| at.0),
        banned_why: banned.map(|(_, why)| why.clone()).unwrap_or_default(),
        dear_us: record.overpriced.map_or(0, |at| at.0),
        started: record.started,
        reclaimed: record.reclaimed,
        ready_us: record.ready_p90().unwrap_or(0),
        machines: own.machines,
        lacked: record.lacked,
        ran_us: record.ran,
        ready_parts: Some(ready_parts(record)),
        price_basis: quote
            .map_or(v1::PriceBasis::Unspecified, |quote| basis(quote.basis))
            .into(),
    }
}

fn basis(own: Basis) -> v1::PriceBasis {
    match own {
        Basis::Live => v1::PriceBasis::Live,
        Basis::LastGood => v1::PriceBasis::LastGood,
        Basis::OnDemand => v1::PriceBasis::OnDemand,
    }
}

fn ready_parts(record: &PoolRecord) -> v1::ReadyParts {
    let parts = record.ready_parts();
    v1::ReadyParts {
        call_us: parts.call,
        pending_us: parts.pending,
        boot_us: parts.boot,
        agent_us: parts.agent,
        load_us: parts.load,
        first_us: parts.first,
        restart_us: record.restart_p90().unwrap_or(0),
    }
}

fn rank((recogniser, speed, why): &(String, Speed, Option<NotChosen>)) -> v1::PoolRank {
    v1::PoolRank {
        recogniser: recogniser.clone(),
        machine_micro_usd: speed.machine.0,
        way_micro_usd: speed.transfer.0,
        risk_micro_usd: speed.risk.0,
        us_per_photo: speed.us_per_photo,
        not_chosen: why
            .map(|why| describe_not_chosen(why).to_owned())
            .unwrap_or_default(),
    }
}
