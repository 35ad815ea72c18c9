//! What machines cost, by hour, pool, environment and job.

use rebound_core::types::MicroUsd;
use rebound_proto::v1::{CostHour, CostsReply};
use serde::Serialize;

use crate::bill::{self, Item};
use crate::pools::pool_text;
use crate::text::{clean, time};

/// What machines cost, beside what they would have cost on demand.
#[derive(Debug, Serialize)]
pub struct CostsView {
    pub now: String,
    /// Cost in USD of the hours for which the cluster still keeps records, up to `now`.
    pub usd: f64,
    pub on_demand_usd: f64,
    /// Cost in USD since the cluster began: the sum of `environments`.
    pub ever_usd: f64,
    pub photos: u64,
    pub usd_per_thousand: Option<f64>,
    /// Cost in USD according to AWS's bill, summed over the entries of `hours` that the bill covers. `None` if it
    /// covers none of them.
    pub billed_usd: Option<f64>,
    /// Cost in USD that the cluster itself counted for the hours that AWS's bill covers.
    pub billed_hours_usd: Option<f64>,
    pub hours: Vec<HourCostView>,
    pub pools: Vec<PoolTotalView>,
    pub environments: Vec<EnvironmentCostView>,
    /// Jobs of the caller's environment, the most expensive first.
    pub jobs: Vec<JobCostView>,
    /// The whole bill from `bill_from` until `now`. All items but the workers are estimates.
    pub bill: Vec<Item>,
    pub bill_usd: Option<f64>,
    pub bill_from: Option<String>,
}

/// The cost of one clock hour.
#[derive(Debug, Serialize)]
pub struct HourCostView {
    pub at: String,
    pub usd: f64,
    pub on_demand_usd: f64,
    pub photos: u64,
    pub usd_per_thousand: Option<f64>,
    pub billed_usd: Option<f64>,
}

/// The cost of one capacity pool since the cluster began.
#[derive(Debug, Serialize)]
pub struct PoolTotalView {
    pub pool: String,
    pub machines: u64,
    pub ran_us: u64,
    pub usd: f64,
    pub on_demand_usd: f64,
    pub taken: u64,
    pub lacked: u64,
}

/// The cost of one environment since the cluster began.
#[derive(Debug, Serialize)]
pub struct EnvironmentCostView {
    /// The environment's name. `None` in the row for costs that belong to no environment, such as the idle time of
    /// machines that were bought before their work arrived. The cloud's refunds for machines that it took back early
    /// are subtracted from that row.
    pub environment: Option<String>,
    pub usd: f64,
}

/// The cost of the machine time of one job's attempts.
#[derive(Debug, Serialize)]
pub struct JobCostView {
    pub job: u64,
    pub name: String,
    pub photos: u64,
    pub usd: f64,
    pub usd_per_thousand: Option<f64>,
}

impl From<&CostsReply> for CostsView {
    fn from(reply: &CostsReply) -> Self {
        let sum = |of: fn(&CostHour) -> u64| reply.hours.iter().map(of).sum::<u64>();
        let money = sum(|hour| hour.micro_usd);
        let photos = sum(|hour| hour.photos);
        let billed = reply.hours.iter().filter(|hour| hour.billed_micro_usd.is_some());
        let known = billed.clone().count() > 0;
        let environments = reply.environments.iter().map(|one| one.micro_usd);
        let ever = i128::from(environments.sum::<u64>()) + i128::from(reply.shared_micro_usd);
        let own = reply.environments.iter().map(|one| EnvironmentCostView {
            environment: Some(clean(&one.name)),
            usd: MicroUsd(one.micro_usd).dollars(),
        });
        let nobodys = (reply.shared_micro_usd != 0).then_some(EnvironmentCostView {
            environment: None,
            usd: signed_dollars(reply.shared_micro_usd.into()),
        });
        let items = Vec::from_iter(reply.bill.iter().map(bill::from_proto));
        CostsView {
            bill_usd: (!items.is_empty()).then(|| bill::sum(&items)),
            bill_from: (!items.is_empty()).then(|| time(reply.bill_from_us)),
            bill: items,
            now: time(reply.now_us),
            usd: MicroUsd(money).dollars(),
            on_demand_usd: MicroUsd(sum(|hour| hour.at_most_micro_usd)).dollars(),
            ever_usd: signed_dollars(ever),
            photos,
            usd_per_thousand: a_thousand(money, photos),
            billed_usd: known
                .then(|| MicroUsd(billed.clone().filter_map(|hour| hour.billed_micro_usd).sum()).dollars()),
            billed_hours_usd: known.then(|| MicroUsd(billed.map(|hour| hour.micro_usd).sum()).dollars()),
            hours: reply
                .hours
                .iter()
                .map(|hour| HourCostView {
                    at: time(hour.at_us),
                    usd: MicroUsd(hour.micro_usd).dollars(),
                    on_demand_usd: MicroUsd(hour.at_most_micro_usd).dollars(),
                    photos: hour.photos,
                    usd_per_thousand: a_thousand(hour.micro_usd, hour.photos),
                    billed_usd: hour.billed_micro_usd.map(|micros| MicroUsd(micros).dollars()),
                })
                .collect(),
            pools: reply
                .pools
                .iter()
                .map(|one| PoolTotalView {
                    pool: one.pool.as_ref().map_or("-".to_owned(), pool_text),
                    machines: one.machines,
                    ran_us: one.ran_us,
                    usd: MicroUsd(one.micro_usd).dollars(),
                    on_demand_usd: MicroUsd(one.at_most_micro_usd).dollars(),
                    taken: one.taken,
                    lacked: one.lacked,
                })
                .collect(),
            environments: own.chain(nobodys).collect(),
            jobs: reply
                .jobs
                .iter()
                .map(|one| JobCostView {
                    job: one.id,
                    name: clean(&one.name),
                    photos: one.photos,
                    usd: MicroUsd(one.micro_usd).dollars(),
                    usd_per_thousand: a_thousand(one.micro_usd, one.photos),
                })
                .collect(),
        }
    }
}

fn a_thousand(micro: u64, photos: u64) -> Option<f64> {
    (photos > 0).then(|| MicroUsd(micro).dollars() * 1_000.0 / photos as f64)
}

/// Dollars of an amount that refunds can make negative.
fn signed_dollars(micros: i128) -> f64 {
    micros as f64 / MicroUsd::PER_DOLLAR as f64
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1::CostEnvironment;

    use super::*;

    #[test]
    fn environments_add_up_to_what_machines_cost() {
        let own = |name: &str, micro_usd| CostEnvironment {
            name: name.to_owned(),
            micro_usd,
        };
        let reply = CostsReply {
            hours: vec![CostHour {
                micro_usd: 5_200_000,
                at_most_micro_usd: 9_000_000,
                photos: 2_600,
                ..CostHour::default()
            }],
            environments: vec![own("depots", 400_000), own("shops", 5_000_000)],
            shared_micro_usd: -200_000,
            ..CostsReply::default()
        };
        let report = CostsView::from(&reply);
        let rows = report.environments.iter();
        let rows: Vec<(Option<&str>, f64)> = rows.map(|one| (one.environment.as_deref(), one.usd)).collect();
        assert_eq!(rows, [(Some("depots"), 0.4), (Some("shops"), 5.0), (None, -0.2)]);
        assert_eq!(
            (report.usd, report.ever_usd, report.on_demand_usd),
            (5.2, 5.2, 9.0)
        );
    }
}
