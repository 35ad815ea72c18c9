//! What a scenario pays for bytes that leave their region: photos, and what each new worker downloads.

use rebound_pricer::transfer::{Nat, Transfers};

use super::worker::SimWorker;
use super::{MarketError, Scenario};
use crate::cloud::SimCloud;

/// The cost in millionths of USD. Workers download from the region of the first work.
pub(super) fn cost(scenario: &Scenario, cloud: &SimCloud, workers: &[SimWorker]) -> Result<u64, MarketError> {
    let (prices, policy) = (Transfers::built_in()?, &scenario.policy);
    let send = |from: &str, to: &str, kilobytes: u64| {
        // A thousand pieces of that many bytes are that many kB.
        let cost = prices.of_thousand(from, to, kilobytes, Nat::None);
        cost.ok()
            .filter(|_| !from.is_empty())
            .map_or(0, |cost| cost.transfer.0)
    };
    let mut sum = 0;
    for (_, machine) in cloud.all_machines() {
        let kilobytes = u64::from(policy.download_mb()) * 1_000;
        sum += send(&scenario.works[0].region, &machine.pool.region, kilobytes);
    }
    for worker in workers {
        let Some(machine) = cloud
            .instances
            .get(&worker.machine)
            .or(cloud.past.get(&worker.machine))
        else {
            continue;
        };
        for (work, photos) in scenario.works.iter().zip(worker.photos_begun()) {
            sum += send(
                &work.region,
                &machine.pool.region,
                photos * u64::from(policy.photo_kb),
            );
        }
    }
    Ok(sum)
}
