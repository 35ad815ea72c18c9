//! The buying policy's view of a job that is not submitted yet. Start with [`with_only`].

use std::collections::BTreeMap;

use super::fleet::{UNMEASURED, left, locality, minutes};
use crate::command::Spec;
use crate::leader::Leader;
use crate::plan::fleet::{Fleet, Need, Unit, Urgency, VersionNeeds, by_market};
use crate::policy::Mode;
use crate::state::State;
use crate::types::{EnvId, SpecId, Time, WorkerId};

/// The spec of the quoted job in its fleet. No job has it.
const QUOTED: SpecId = SpecId(u64::MAX);

/// From where the cluster knows how long a task takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpeedBasis {
    /// It does not know.
    Guess,
    /// From the sample, on the machine that pushed the version.
    Sample,
    /// From earlier tasks on the cluster's workers.
    Measured,
}

/// The `fleet` with one job as its only work: so many tasks that are due then. Without a fleet, the policy is off, and only
/// the workers that exist count.
pub(crate) fn with_only(
    state: &State,
    leader: &Leader,
    fleet: Option<Fleet>,
    now: Time,
    (env, spec): (EnvId, &Spec),
    work: (Option<Time>, u64),
) -> (Fleet, SpeedBasis) {
    let mut fleet = fleet.unwrap_or_else(|| {
        let mut off = Fleet::default();
        off.control.policy.mode = Mode::Off;
        off
    });
    let needs = vec![Need {
        spec: QUOTED,
        env,
        locality: locality(state, env, &spec.region, false),
        recogniser: spec.name().to_owned(),
        resources: spec.resources,
        due: vec![work],
        slower: 0,
        is_upload: false,
        version: Some(state.market_name(spec))
            .filter(|name| *name != spec.name())
            .map(str::to_owned),
    }];
    let version = spec
        .pushed
        .and_then(|pushed| state.recognisers.get(&pushed.version));
    if let Some(version) = version {
        let (arch, load, bytes) = (version.platform.arch, version.load_time(), version.bytes);
        fleet
            .versions
            .insert(version.name.clone(), VersionNeeds { arch, load, bytes });
    }
    let sample = version.map(|version| version.photo_us).filter(|us| *us > 0);
    let is_measured = state
        .measures
        .recognisers()
        .any(|name| name == state.measured_name(spec));
    let mut basis = match (is_measured, sample) {
        (true, _) => SpeedBasis::Measured,
        (_, Some(_)) => SpeedBasis::Sample,
        _ => SpeedBasis::Guess,
    };
    // Machines that were bought for other work end with it.
    let is_idle = fleet.needs.is_empty();
    fleet
        .units
        .retain(|unit| is_idle && unit.is_bought() && !unit.leaves);
    for unit in &mut fleet.units {
        unit.speeds = by_market(&fleet.market, &needs, &unit.pool);
    }
    let own = state
        .workers
        .iter_live()
        .filter(|(id, worker)| state.machines.of_worker(*id).is_none() && worker.join.could_run(spec));
    for (id, worker) in own {
        let measured =
            measured_on(state, leader, id, spec).map(|us| us / u64::from(worker.join.slots.max(1)));
        if measured.is_some() && fleet.control.policy.mode != Mode::Act {
            basis = SpeedBasis::Measured;
        }
        let processes = worker.join.parallel(spec) / spec.concurrency.max(1);
        let us = measured.unwrap_or(sample.unwrap_or(UNMEASURED) / u64::from(processes.max(1)));
        fleet.units.push(Unit {
            worker: Some(id),
            speeds: BTreeMap::from([(QUOTED, us.max(1))]),
            slots: worker.join.slots,
            ..Unit::coming(&fleet.market, &[], &worker.join.pool, now, Default::default())
        });
    }
    fleet.left = left(state, now, &needs, &[]);
    fleet.day_caps = state.rule(env).map(|rule| (env, rule.day)).into_iter().collect();
    fleet.urgency = Urgency {
        minutes: minutes(state, &needs),
        asked: spec.minute.map(|minute| (QUOTED, minute)).into_iter().collect(),
        ..Urgency::default()
    };
    fleet.needs = needs;
    (fleet, basis)
}

/// The µs that a worker has needed in a slot for a task of this recogniser.
fn measured_on(state: &State, leader: &Leader, worker: WorkerId, spec: &Spec) -> Option<u64> {
    let pace = leader.paces.get(&worker)?;
    let is_alike = |other: &Spec| {
        other.recogniser == spec.recogniser && !other.pushed.is_some_and(|pushed| pushed.is_trial)
    };
    let mut alike = pace
        .service
        .keys()
        .rev()
        .filter(|id| state.specs.get(**id).is_some_and(is_alike));
    alike.find_map(|id| pace.service(*id))
}
