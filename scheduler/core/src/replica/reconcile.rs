//! Compares the cloud's list of machines with the state, and returns what to write to the log. When in doubt, it
//! returns nothing.

use std::collections::BTreeSet;

use crate::cloud::ListedMachine;
use crate::leader::calls::LaunchProspect;
use crate::limits::{LAUNCHES_PER_PLAN_MAX, SIGHT_DELAY_MAX, START_VALID};
use crate::state::State;
use crate::state::fleet::machines::Spare;
use crate::state::fleet::observations::MachineObservation;
use crate::types::{InstanceId, LaunchId, Time};

/// Compares a list of all machines of a region (`found`) with the state, and returns the differences to write to the
/// log. `begun` is when the list was requested, by the cluster's clock. `gone` is the end time to record for machines
/// that are missing from the list, since their exact end is unknown. For a leader's first list, `gone` is the time of
/// the last entry before that leader's term. So if there was no leader for hours, these hours are not charged for
/// machines that ended meanwhile.
///
/// A list can lack new machines for up to [`SIGHT_DELAY_MAX`]. So a machine that is not in the list counts as ended
/// only if the cluster had known it for longer than that when the list was requested. A launch without a call under way
/// expires at `not_after`, its deadline for calls to the cloud. If a call may have had an effect, the launch expires
/// [`SIGHT_DELAY_MAX`] later. By then the list would show any machine that the call started. For such a launch, and for a
/// machine that no list has shown running, time without a leader does not count.
pub fn reconcile(
    state: &State,
    region: &str,
    (begun, gone): (Time, Time),
    found: &[ListedMachine],
    brings: impl Fn(LaunchId) -> LaunchProspect,
) -> Vec<MachineObservation> {
    let mut told = reconcile_listed(state, begun, found);
    // What looks like an outage may be a wall clock that has jumped. So it does not count for a machine that no list has
    // shown running. Such a machine is not charged, so the wait costs nothing.
    let is_in_sight = |started: Time| begun >= state.outages.after(started, SIGHT_DELAY_MAX);
    let listed: BTreeSet<&InstanceId> = found.iter().map(|one| &one.started.id).collect();
    for (id, machine) in state
        .machines
        .live()
        .filter(|(_, machine)| machine.pool.region == region)
    {
        let old = match machine.running {
            Some(_) => begun.0 >= machine.known.0.saturating_add(SIGHT_DELAY_MAX),
            None => is_in_sight(machine.known),
        };
        if old && !listed.contains(id) {
            told.push(MachineObservation::Gone {
                machine: id.clone(),
                at: gone.max(machine.running.unwrap_or(machine.known)),
                reclaimed: false,
            });
        }
    }
    for (id, launch) in state
        .launches
        .live()
        .filter(|(_, launch)| launch.wanted.region == region)
    {
        let over = match brings(id) {
            LaunchProspect::Machines => false,
            LaunchProspect::Nothing => begun >= launch.not_after,
            LaunchProspect::Unknown => is_in_sight(launch.not_after),
        };
        if over {
            told.push(MachineObservation::Nothing { launch: id });
        }
    }
    told
}

/// The part of [`reconcile`] that needs no complete list: what has changed about the machines that are in it.
pub fn reconcile_listed(state: &State, begun: Time, found: &[ListedMachine]) -> Vec<MachineObservation> {
    let mut told = Vec::new();
    for one in found {
        // This replica may not have applied the machine's launch. If the machine started recently, skip it: another
        // leader made the launch, and its log entry will arrive. If the machine is older, do not skip it: the entry
        // will never arrive, because the cluster was restored from an earlier backup.
        let since = one.running.or(one.stopped);
        let is_old = since.is_some_and(|since| begun.0 >= since.0.saturating_add(SIGHT_DELAY_MAX));
        if one.launch.0 / LAUNCHES_PER_PLAN_MAX > state.applied() && !is_old {
            continue;
        }
        of_found(state, one, begun, &mut told);
    }
    told
}

fn of_found(state: &State, one: &ListedMachine, begun: Time, told: &mut Vec<MachineObservation>) {
    let id = &one.started.id;
    let known = state.machines.get(id);
    if known.is_none() {
        if one.ended.is_some() || !id.is_valid() {
            return;
        }
        told.push(MachineObservation::Unknown {
            launch: one.launch,
            pool: one.pool.clone(),
            started: one.started.clone(),
        });
    }
    if known.is_some_and(|machine| !machine.is_live()) {
        return;
    }
    let spare = known.and_then(|machine| machine.spare);
    let runs = |since: &Time| match spare {
        None => known.is_none_or(|machine| machine.running.is_none()),
        // If the list says that the machine has run since a time before its last stop, the list is out of date.
        Some(Spare::Starting(_, stopped) | Spare::Stopped(stopped)) => *since > stopped,
        Some(Spare::Stopping(_)) => false,
    };
    match (spare, one.stopped) {
        (None | Some(Spare::Stopping(_)), Some(at))
            if known.is_some_and(|machine| machine.stopped < Some(at)) =>
        {
            told.push(MachineObservation::Stopped {
                machine: id.clone(),
                at,
            });
        }
        (Some(Spare::Starting(since, _)), Some(_))
            if begun.0 >= since.0.saturating_add(START_VALID + SIGHT_DELAY_MAX) =>
        {
            told.push(MachineObservation::StartLacked { machine: id.clone() });
        }
        _ => {}
    }
    if let Some(since) = one.running.filter(runs) {
        told.push(MachineObservation::Running {
            machine: id.clone(),
            since,
        });
    }
    if let Some((at, reclaimed)) = one.ended {
        told.push(MachineObservation::Gone {
            machine: id.clone(),
            at,
            reclaimed,
        });
    }
}
