//! Measured speeds of machines, and the cloud's bill: the leader writes them to the log when they differ from what the
//! state has.

use std::collections::BTreeMap;

use super::Replica;
use crate::command::Command;
use crate::limits::{BILLED_PER_ENTRY_MAX, MEASURE_CHANGED, MEASURE_EVERY, MEASURED_PER_ENTRY_MAX};
use crate::policy::WHOLE;

impl Replica {
    /// Writes new and changed hours of the cloud's bill to the log.
    pub(super) fn billed(&mut self, hours: Vec<(u64, u64)>) {
        let (now, mut new) = (self.clock_now(), hours);
        new.retain(|(hour, money)| self.state.is_billed_anew(*hour, *money, now));
        new.truncate(BILLED_PER_ENTRY_MAX);
        if self.leader.as_ref().is_some_and(|leader| leader.ready) && !new.is_empty() {
            self.duty(Command::Billed(new));
        }
    }

    /// Writes changed speeds of machines to the log, at most once every [`MEASURE_EVERY`] µs.
    pub(super) fn measure_duty(&mut self) {
        let elapsed = self.elapsed_by_clock();
        let Some(leader) = self.leader.as_mut() else {
            return;
        };
        if elapsed.saturating_sub(leader.measured) < MEASURE_EVERY {
            return;
        }
        leader.measured = elapsed;
        let speeds = self.new_speeds();
        if !speeds.is_empty() {
            self.duty(Command::Measured(speeds));
        }
    }

    /// Speeds that differ noticeably from the recorded ones, as (recogniser, instance type, µs from one finished photo
    /// of a machine to the next). Only machines whose slots are all busy count: while other slots are empty, a photo
    /// takes less time, and the machine would look faster than it is. But any machine gives the first speed of its type.
    fn new_speeds(&mut self) -> Vec<(String, String, u64)> {
        let (state, rate) = (&self.state, self.config.clock_rate);
        let Some(leader) = &mut self.leader else {
            return Vec::new();
        };
        let mut means = BTreeMap::new();
        for (id, worker) in state.workers.iter_live() {
            let Some((_, machine)) = state.machines.of_worker(id) else {
                continue;
            };
            let slots = u64::from(worker.join.slots.max(1));
            let Some(pace) = leader.paces.get(&id) else {
                continue;
            };
            for spec in pace.service.keys() {
                let (Some(record), Some(us)) = (state.specs.get(*spec), pace.service(*spec)) else {
                    continue;
                };
                let key = (
                    state.measured_name(record).to_owned(),
                    machine.pool.instance_type.clone(),
                );
                let recorded = state.measures.get(&key.0, &key.1).map(|one| one.us_per_photo);
                let is_full = state.runs.held_by(id) >= pace.fills(*spec, worker.join.slots).into();
                // A photo that leaves the GPU alone says nothing about it.
                let fits = (record.resources.gpus > 0) == (worker.join.resources.gpus > 0);
                if !fits || recorded.is_some() && !is_full {
                    continue;
                }
                // A sick machine says nothing about its type.
                if leader.health.workers.of(id).is_some()
                    || leader.health.readers.is_slow(*spec, us.saturating_mul(rate))
                {
                    continue;
                }
                // The record is for the recogniser's usual photos, of which more or fewer may fit.
                let fitting = |photo| {
                    Some(
                        leader
                            .market
                            .speeds_for(state.market_name(record), photo)?
                            .get(&machine.pool)?
                            .slots
                            .into(),
                    )
                };
                let (own, usual): (u64, u64) = fitting(Some(&record.resources))
                    .zip(fitting(None))
                    .unwrap_or((1, 1));
                let us = us
                    .saturating_mul(rate * own)
                    .div_ceil(slots * usual.max(1))
                    .max(1);
                means.insert(key.clone(), leader.speeds.add(key, us, recorded));
            }
        }
        let mean = means.into_iter().map(|((name, kind), us)| (name, kind, us));
        let is_new = |(name, kind, us): &(String, String, u64)| {
            let known = state.measures.get(name, kind);
            known.is_none_or(|known| {
                let apart = known.us_per_photo.abs_diff(*us).saturating_mul(u64::from(WHOLE));
                apart > known.us_per_photo.saturating_mul(MEASURE_CHANGED)
            })
        };
        mean.filter(is_new).take(MEASURED_PER_ENTRY_MAX).collect()
    }
}
