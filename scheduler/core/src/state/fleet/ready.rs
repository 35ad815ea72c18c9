//! How long machines take from their launch until they process photos, split into the time for the cloud, the boot, the
//! agent and loading the model.

use serde::{Deserialize, Serialize};

use super::pools::PoolRecord;
use crate::state::work::outcomes::EndedAttempts;
use crate::state::{Context, State};
use crate::types::{Time, WorkerId};

/// The time from the log entry that ordered a launch until the machine's agent joined, split into phases, in µs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartupTime {
    /// Time from the log entry that ordered the launch until the cluster learnt of the machine, in µs.
    pub call: u64,
    /// Time between the cluster learning of the machine and the machine starting to run, in µs.
    pub pending: u64,
    /// Time between the machine starting to run and its agent starting, in µs.
    pub boot: u64,
    /// Time from the agent's start until it joined, in µs. 0 if the agent's start is not known: then this time is in
    /// `boot`.
    pub agent: u64,
}

/// Splits `all`, the time from a machine's start until its agent joined, into the time before and the time after the
/// agent's start. `up` is the machine's uptime when the agent started; 0: unknown. If `up` is 0 or exceeds `all`, the
/// whole time counts as before the agent's start. `up` exceeds `all` when several agents share a machine that started
/// earlier, as in a local cluster.
pub(crate) fn apart(all: u64, up: u64) -> (u64, u64) {
    match up {
        1.. if up <= all => (up, all - up),
        _ => (all, 0),
    }
}

impl StartupTime {
    /// The sum of all parts, in µs.
    pub fn sum(&self) -> u64 {
        let parts = [self.call, self.pending, self.boot, self.agent];
        parts.into_iter().fold(0, u64::saturating_add)
    }
}

/// How long the first photos on a machine took, in µs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WarmUp {
    /// Time between two log entries, in µs: the one that gave the machine its first photos, and the one that recorded
    /// its first results.
    pub first: u64,
    /// The part of `first` that exceeds the usual time of such photos on a machine of its type: the time to load the
    /// model.
    pub load: u64,
}

/// The 90th percentile of each part of the time to readiness, each computed separately, in µs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartupParts {
    /// The 90th percentile of [`StartupTime::call`], in µs.
    pub call: u64,
    /// The 90th percentile of [`StartupTime::pending`], in µs.
    pub pending: u64,
    /// The 90th percentile of [`StartupTime::boot`], in µs.
    pub boot: u64,
    /// The 90th percentile of [`StartupTime::agent`], in µs.
    pub agent: u64,
    /// The 90th percentile of [`WarmUp::load`], in µs.
    pub load: u64,
    /// The 90th percentile of [`WarmUp::first`], in µs.
    pub first: u64,
}

/// The 90th percentile of these values; `None` if there are none.
pub fn p90(all: impl Iterator<Item = u64>) -> Option<u64> {
    let mut all: Vec<u64> = all.collect();
    all.sort_unstable();
    let at = (all.len() * 9).div_ceil(10).checked_sub(1)?;
    all.get(at).copied()
}

impl PoolRecord {
    /// How long a new machine needs before it can process photos, in µs. This is the sum of two 90th percentiles: the
    /// time until the agent joined, and the time to load the model. `None` if no machine of this pool has joined yet.
    pub fn ready_p90(&self) -> Option<u64> {
        let joined = p90(self.ready.iter().map(StartupTime::sum))?;
        Some(joined.saturating_add(self.load_p90()))
    }

    /// How long a restarted machine needs before it can process photos, in µs. This is the sum of two 90th percentiles:
    /// the time until the agent joined, and the time to load the model. `None` if no stopped machine of this pool has
    /// been restarted yet.
    pub fn restart_p90(&self) -> Option<u64> {
        let joined = p90(self.restarted.iter().copied())?;
        Some(joined.saturating_add(self.load_p90()))
    }

    /// How long a new machine takes to load the model, in µs.
    pub(crate) fn load_p90(&self) -> u64 {
        p90(self.warmed.iter().map(|one| one.load)).unwrap_or(0)
    }

    /// The parts of [`PoolRecord::ready_p90`], each as its own 90th percentile.
    pub fn ready_parts(&self) -> StartupParts {
        let ready = |of: fn(&StartupTime) -> u64| p90(self.ready.iter().map(of)).unwrap_or(0);
        StartupParts {
            call: ready(|one| one.call),
            pending: ready(|one| one.pending),
            boot: ready(|one| one.boot),
            agent: ready(|one| one.agent),
            load: self.load_p90(),
            first: p90(self.warmed.iter().map(|one| one.first)).unwrap_or(0),
        }
    }
}

impl State {
    /// Records when a bought machine got its first photos since it started.
    pub(crate) fn record_first_assignment(&mut self, worker: WorkerId, at: Time) {
        let Some((id, machine)) = self.machines.of_worker(worker) else {
            return;
        };
        if machine.first_assigned.is_some() {
            return;
        }
        let id = id.clone();
        if let Some(machine) = self.machines.get_mut(&id) {
            machine.first_assigned = Some(at);
        }
    }

    /// Records when the first photos of a bought machine succeeded. If the speed of its instance type is known, also
    /// records how long these photos took.
    pub(crate) fn record_first_result(&mut self, context: &Context, ended: &EndedAttempts) {
        let Some((id, machine)) = self.machines.of_worker(ended.worker) else {
            return;
        };
        let Some(given) = machine.first_assigned else {
            return;
        };
        let (id, pool) = (id.clone(), machine.pool.clone());
        if let Some(machine) = self.machines.get_mut(&id) {
            machine.first_result = Some(context.at);
        }
        let slots = self
            .workers
            .get(ended.worker)
            .map_or(1, |one| u64::from(one.join.slots));
        let name = self.recogniser_of(ended);
        // The time to load the model is what the first photos took beyond the usual time.
        let speed = self.measures.get(&name, &pool.instance_type);
        let usual = speed.map_or(0, |speed| {
            speed.us_per_photo.saturating_mul(ended.rows.len().max(slots))
        });
        let first = context.at.0.saturating_sub(given.0);
        let load = first.saturating_sub(usual);
        // The time of a pushed version says nothing about the pool.
        if !self.record_version_load(ended.env, ended.job, load) && speed.is_some() {
            self.pools
                .record_warm_up(&pool, WarmUp { first, load }, context.at);
        }
    }

    /// The name under which the speeds of the attempts in `ended` are measured; empty if their job was deleted.
    pub(crate) fn recogniser_of(&self, ended: &EndedAttempts) -> String {
        let spec = self.jobs.get_in(ended.env, ended.job).map(|job| job.spec);
        let spec = spec.and_then(|spec| self.specs.get(spec));
        spec.map_or_else(String::new, |spec| self.measured_name(spec).to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nine_of_ten_were_ready_by_then() {
        let of = |all: Vec<u64>| p90(all.into_iter());
        assert_eq!(of(vec![]), None);
        assert_eq!(of(vec![7]), Some(7));
        assert_eq!(of((1..=10).rev().collect()), Some(9));
        assert_eq!(of((1..=16).collect()), Some(15));
    }

    #[test]
    fn what_an_agent_cannot_know_of_its_machine_is_not_believed() {
        assert_eq!(apart(300, 290), (290, 10));
        assert_eq!(apart(300, 0), (300, 0), "it does not say");
        assert_eq!(apart(300, 301), (300, 0), "it is another machine's");
    }

    #[test]
    fn a_machine_is_ready_when_its_model_is_loaded() {
        let mut record = PoolRecord::default();
        assert_eq!(record.ready_p90(), None);
        let ready = StartupTime {
            call: 1,
            pending: 20,
            boot: 290,
            agent: 10,
        };
        record.ready.push(ready);
        assert_eq!(record.ready_p90(), Some(321));
        record.warmed.push(WarmUp {
            first: 6_000,
            load: 4_000,
        });
        assert_eq!(record.ready_p90(), Some(4_321));
        assert_eq!(record.restart_p90(), None, "none was started again");
        record.restarted.push(50);
        assert_eq!(record.restart_p90(), Some(4_050));
        let parts = StartupParts {
            call: 1,
            pending: 20,
            boot: 290,
            agent: 10,
            load: 4_000,
            first: 6_000,
        };
        assert_eq!(record.ready_parts(), parts);
    }
}
