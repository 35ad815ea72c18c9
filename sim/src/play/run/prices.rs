//! Sends the market's prices to the simulated cluster.

use std::sync::Arc;

use rebound_core::replica::Input;
use rebound_core::types::*;
use rebound_pricer::experience::Experience;
use rebound_pricer::health::ReportedPrice;

use super::Simulation;

/// Interval at which prices are reported to the cluster again even if they did not change, in µs.
pub(super) const PRICES_EVERY: u64 = 60 * SECOND;

/// Interval at which unchanged prices are reported again while the cluster is idle, in µs. Prices must not be outdated
/// when work arrives.
const IDLE_PRICES_EVERY: u64 = 5 * 60 * SECOND;

impl<'a> Simulation<'a> {
    /// Reports prices to the cluster if one has changed, or if the last report is too old. While the cluster is idle,
    /// reports may be older.
    pub(super) fn prices(&mut self) {
        let now = Time(self.now);
        let changed = self.scenario.market.spot.iter().any(|(pool, steps)| {
            let behind = steps.partition_point(|step| step.at <= now);
            self.prices_sent.get(pool).is_none_or(|told| *told < behind)
        });
        if changed || !self.is_idle() || self.now >= self.prices_sent_at + IDLE_PRICES_EVERY {
            self.send_prices();
        }
    }

    pub(super) fn send_prices(&mut self) {
        let now = Time(self.now);
        self.prices_sent_at = self.now;
        let mut told = Vec::new();
        for (pool, steps) in &self.scenario.market.spot {
            let behind = steps.partition_point(|step| step.at <= now);
            let from = self
                .prices_sent
                .entry(pool.clone())
                .or_insert(behind.saturating_sub(64));
            for step in &steps[(*from).min(behind)..behind] {
                told.push(ReportedPrice {
                    pool: pool.clone(),
                    at: step.at,
                    micros: step.price.0 as i64,
                    line: 0,
                });
            }
            *from = behind;
            if let Some(step) = behind.checked_sub(1).and_then(|at| steps.get(at)) {
                self.cloud.prices.insert(pool.clone(), step.price);
            }
        }
        self.tracker.ingest(&told, now);
        let learnt = Experience::of(self.replica.state(), Vec::new());
        self.tracker.ingest_experience(&learnt, now);
        let market = Arc::new(self.tracker.market(now));
        self.inputs.push(Input::Market(market));
    }
}
