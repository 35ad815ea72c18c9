//! Turns a simulation that has ended into its outcome.

use rebound_core::types::Time;

use super::{AGE_STEP, SimWorker, Simulation};
use crate::play::bill::cost_by;
use crate::play::split::{bought, days, split};
use crate::play::{AgePercentiles, MarketError, Outcome, WorkOutcome, least, transfer};

impl Simulation<'_> {
    pub(super) fn sum_up(mut self) -> Result<Outcome, MarketError> {
        self.count_unended();
        if let Some(requests) = &mut self.outcome.requests {
            requests.add(0, self.now - self.last_submit);
            requests.s3_reads = self.workers.iter().flat_map(SimWorker::photos_begun).sum();
        }
        // Calculate two bills: one with the policy's billing terms, and one that is comparable with the lower bound on
        // cost.
        let terms = &self.scenario.policy.billing;
        let paid = &self.scenario.policy.commitments;
        let by = |terms| cost_by(terms, paid, &self.cloud, &self.scenario.market, Time(self.now));
        let (bill, plain) = (by(terms), by(&least::terms(self.scenario)));
        let ages = self.ages.iter().map(|(age, count)| (age * AGE_STEP, *count));
        let state = self.replica.state();
        let books = state.ledger(Time(self.now));
        let ready = state.pools.iter().max_by_key(|(_, record)| record.started);
        let works = self.scenario.works.iter().enumerate().map(|(at, work)| {
            let own = || (0..self.scenario.waves.len()).filter(|wave| self.scenario.waves[*wave].work == at);
            WorkOutcome {
                recogniser: work.recogniser.clone(),
                environment: work.environment.clone(),
                photos: own().map(|wave| self.scenario.waves[wave].photos).sum(),
                late_photos: own().map(|wave| self.outcome.late_by_wave[wave]).sum(),
                wait_after_wave: self.waits_after(own()),
            }
        });
        Ok(Outcome {
            works: works.collect(),
            transfer_micro_usd: transfer::cost(self.scenario, &self.cloud, &self.workers)?,
            ledger_micro_usd: books.hours.iter().map(|(_, hour)| hour.money).sum(),
            micro_usd: bill.micro_usd,
            split: split(&bill, &self.cloud, &self.workers, Time(self.now)),
            bought: bought(&bill),
            plain_micro_usd: plain.micro_usd,
            on_demand_micro_usd: bill.on_demand_micro_usd,
            machines: bill.lines.len() as u64,
            interruptions: self.interrupted.len() as u64,
            ready_us: ready.and_then(|(_, record)| record.ready_p90()),
            age: AgePercentiles::of(ages.collect()),
            wait_after_wave: self.waits_after(0..self.wave_ends.len()),
            days: days(self.scenario, &bill, &self.outcome.late_by_wave),
            bill,
            ..self.outcome
        })
    }

    /// How long after their last photo these waves had their last result.
    fn waits_after(&self, waves: impl Iterator<Item = usize>) -> AgePercentiles {
        let ends = waves.map(|wave| self.wave_ends[wave]);
        AgePercentiles::of(ends.map(|(came, done)| (done.saturating_sub(came), 1)).collect())
    }
}
