//! Records samples of the state over time, for charts.

use std::collections::BTreeMap;

use rebound_core::types::{Pool, Time};

use super::Simulation;
use crate::play::Sample;

/// Maximum number of samples of the state that a simulation takes while photos may arrive.
const MOMENTS: u64 = 1_500;

impl Simulation<'_> {
    /// Records a sample of the state and reports the simulation's progress, if the last sample is old enough.
    pub(super) fn record_sample(&mut self) {
        let span = self.scenario.until.0 - self.scenario.from.0;
        let apart = (span / MOMENTS).max(self.scenario.step);
        let last = self.outcome.moments.last().map_or(0, |moment| moment.at.0);
        if self.now < last + apart {
            return;
        }
        let played = self.now.saturating_sub(self.scenario.from.0).min(span);
        (self.scenario.watch)(played * 1_000 / span.max(1));
        let mut machines: BTreeMap<Pool, u32> = BTreeMap::new();
        for (_, one) in self.cloud.live() {
            *machines.entry(one.pool.clone()).or_default() += 1;
        }
        let waits = self.jobs.values().filter(|job| job.left > 0);
        self.outcome.moments.push(Sample {
            at: Time(self.now),
            photos: waits.clone().map(|job| job.left).sum(),
            oldest_us: waits.map(|job| self.now - job.at).max().unwrap_or(0),
            machines,
        });
    }
}
