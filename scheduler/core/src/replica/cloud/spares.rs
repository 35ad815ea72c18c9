//! Calls that stop and start spare machines, which are kept for bursts. They follow from the state and are repeated
//! until the cloud's list of machines shows their result.

use std::collections::BTreeMap;

use crate::cloud::{CloudCall, CloudOutcome};
use crate::command::Command;
use crate::leader::calls::{CloudCalls, StartKind, wanted_change};
use crate::limits::{START_VALID, TERMINATE_AGAIN};
use crate::replica::Replica;
use crate::replica::io::Output;
use crate::state::State;
use crate::state::fleet::machines::Spare;
use crate::state::fleet::observations::MachineObservation;
use crate::types::{InstanceId, Time};

/// Adds to the output the calls that stop and start spare machines, if they are due. Starts have a rate limit, like
/// launches. No call is made for a start that was decided too long ago.
pub(super) fn issue(state: &State, calls: &mut CloudCalls, elapsed: u64, now: Time, out: &mut Output) {
    let mut stopping: BTreeMap<String, Vec<InstanceId>> = BTreeMap::new();
    for (id, machine) in state.machines.live() {
        let Some(spare) = wanted_change(machine) else {
            continue;
        };
        let one = calls.spares.entry(id.clone()).or_default();
        if !one.is_due(elapsed) {
            continue;
        }
        let region = machine.pool.region.clone();
        let Spare::Starting(since, _) = spare else {
            one.in_flight = true;
            stopping.entry(region).or_default().push(id.clone());
            continue;
        };
        if now.0 > since.0.saturating_add(START_VALID) {
            continue;
        }
        let budget = calls.limiter(StartKind::Again, &region, elapsed);
        if !budget.spend(elapsed) {
            let wait = budget.wait();
            calls.spares.entry(id.clone()).or_default().not_before = elapsed.saturating_add(wait);
            continue;
        }
        calls.spares.entry(id.clone()).or_default().in_flight = true;
        let machine = id.clone();
        calls.issue(CloudCall::Start { region, machine }, now, &mut out.calls);
    }
    for (region, machines) in stopping {
        calls.issue(CloudCall::Stop { region, machines }, now, &mut out.calls);
    }
}

impl Replica {
    /// Handles the outcome of a call that starts a stopped machine.
    pub(super) fn start_done(&mut self, machine: InstanceId, outcome: &CloudOutcome) {
        let elapsed = self.elapsed_by_clock();
        let Some(leader) = self.leader.as_mut() else {
            return;
        };
        let one = leader.calls.spares.entry(machine.clone()).or_default();
        match outcome {
            CloudOutcome::Retry { after } => one.schedule_retry(elapsed, *after),
            CloudOutcome::Lacked | CloudOutcome::Refused { .. } => {
                one.schedule_retry(elapsed, TERMINATE_AGAIN);
                self.duty(Command::MachinesObserved(vec![MachineObservation::StartLacked {
                    machine,
                }]));
            }
            // Repeat the call from time to time until the cloud's list of machines shows that the machine runs.
            _ => one.schedule_retry(elapsed, TERMINATE_AGAIN),
        }
    }
}
