//! Breaks a part of the simulated cloud for a time.

use rebound_core::types::{InstanceId, Market, Pool};
use rebound_pricer::pool::{is_selected, on_demand};

use super::Simulation;
use crate::play::{Outage, OutageKind};

impl Outage {
    /// True if the outage hits this pool, whatever its market.
    pub fn hits(&self, pool: &Pool) -> bool {
        let spot = Pool {
            market: Market::Spot,
            ..pool.clone()
        };
        is_selected(&self.pools, &spot)
    }
}

impl Simulation<'_> {
    pub(super) fn begin_outage(&mut self, outage: &Outage) {
        let hit = self.cloud.on().filter(|(_, one)| outage.hits(&one.pool));
        let hit: Vec<(InstanceId, Market)> = hit.map(|(id, one)| (id.clone(), one.pool.market)).collect();
        if outage.kind == OutageKind::Dark {
            return hit.iter().for_each(|(machine, _)| self.silence(machine));
        }
        for pool in self.scenario.market.spot.keys().filter(|pool| outage.hits(pool)) {
            let both = [pool.clone(), on_demand(pool)];
            self.cloud.dry.extend(both.map(|pool| (pool, outage.until.0)));
        }
        for (machine, _) in hit.into_iter().filter(|(_, market)| *market == Market::Spot) {
            self.schedule_reclaim(machine, self.now);
        }
    }

    /// True while machines of this pool reach no server.
    pub(super) fn is_dark(&self, pool: &Pool) -> bool {
        let lasts = |outage: &Outage| (outage.from.0..outage.until.0).contains(&self.now);
        let mut all = self.scenario.outages.iter();
        all.any(|outage| outage.kind == OutageKind::Dark && lasts(outage) && outage.hits(pool))
    }
}
