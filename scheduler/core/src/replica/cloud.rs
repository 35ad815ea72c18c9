//! Calls to the cloud. A call that changes something carries out a committed decision. A leader makes such a call only
//! after a quorum has confirmed its leadership, and repeats it until the outcome is known or the call has expired. In
//! `observe` mode machines are only listed.
//!
//! Start with [`Replica::issue_calls`].

use std::collections::BTreeMap;

use super::{Output, Replica};
use crate::cloud::{CallFailure, CloudCall, CloudOutcome, Labels, token};
use crate::command::Command;
use crate::leader::calls::{CloudCalls, IssuedCall, RetryState, StartKind};
use crate::leader::health::Round;
use crate::limits::*;
use crate::policy::Mode;
use crate::state::State;
use crate::state::fleet::buying::Settled;
use crate::state::fleet::launches::{Choice, ClosureReason, Launch, Outcome};
use crate::types::*;

mod listing;
mod prices;
mod spares;
mod strays;

/// The labels that a launch gives its machines; see [`Labels`]. One label names the buying policy that was in force
/// when the launch was decided. So a retried call has the same labels, as long as that policy is still in the cluster's
/// history of policies.
fn labels(state: &State, id: LaunchId, launch: &Launch) -> Labels {
    let entry = id.0 / LAUNCHES_PER_PLAN_MAX;
    let environment = state.environments.get(launch.reason.env);
    let mut policies = state.policies.iter().rev().map(|(index, _)| index);
    Labels {
        environment: environment.map_or(String::new(), |one| one.name.clone()),
        policy: policies.find(|index| *index < entry).unwrap_or(0),
    }
}

impl Replica {
    /// Asks raft whether this is still the leader, if a call is due that changes something in the cloud; see
    /// [`Self::issue_calls`].
    pub(super) fn confirm_calls(&mut self) {
        let (elapsed, applied) = (self.elapsed_by_clock(), self.state.applied());
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        let calls = &mut leader.calls;
        let nothing = self.state.launches.live_count() == 0 && self.state.machines.live_count() == 0;
        if (nothing && calls.strays.is_empty()) || only_observes(&self.state) {
            return;
        }
        if calls.confirming.is_some() || calls.confirmed.is_some() || !any_due(&self.state, calls, elapsed) {
            return;
        }
        let context = self.reads.new_context();
        calls.confirming = Some((context, applied));
        self.raft.read_index(context.to_be_bytes().to_vec());
    }

    /// Adds to the output the calls to the cloud that are due. Calls that change something need a new confirmation that
    /// this server leads. A launch's entry must have been applied before that confirmation was requested.
    pub(super) fn issue_calls(&mut self, out: &mut Output) {
        let (elapsed, state) = (self.elapsed_by_clock(), &self.state);
        let cluster = &self.state.meta().cluster;
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        let now = leader.clock.peek(self.now);
        let calls = &mut leader.calls;
        listing::list(state, calls, elapsed, now, out);
        // `observe` mode changes nothing in the cloud. Still consume the confirmation of leadership, so that an
        // outdated one is not used when the mode changes back.
        let Some(index) = calls.confirmed.take().filter(|_| !only_observes(state)) else {
            return;
        };
        for (id, launch) in state.launches.live() {
            let known = id.0 / LAUNCHES_PER_PLAN_MAX <= index;
            let one = calls.launches.entry(id).or_insert(RetryState {
                unknown: id.0 / LAUNCHES_PER_PLAN_MAX <= calls.since,
                ..RetryState::default()
            });
            if now > launch.not_after {
                // It only waits for a list now, which may take as long as the region is down.
                one.not_before = u64::MAX;
            }
            if !known || !one.is_due(elapsed) {
                continue;
            }
            let budget = calls.limiter(StartKind::New, &launch.wanted.region, elapsed);
            if !budget.spend(elapsed) {
                let wait = budget.wait();
                calls.launches.entry(id).or_default().not_before = elapsed.saturating_add(wait);
                continue;
            }
            let one = calls.launches.entry(id).or_default();
            one.in_flight = true;
            let call = CloudCall::Launch {
                launch: id,
                token: token(cluster, id),
                wanted: launch.wanted.clone(),
                labels: labels(state, id, launch),
                not_after: launch.not_after,
                source: state
                    .generations
                    .get(launch.wanted.template)
                    .and_then(|one| one.sources.get(&launch.wanted.region).cloned().map(Box::new)),
            };
            calls.issue(call, now, &mut out.calls);
        }
        let mut ending: BTreeMap<String, Vec<InstanceId>> = BTreeMap::new();
        for (id, machine) in state
            .machines
            .live()
            .filter(|(_, machine)| machine.ending.is_some())
        {
            let one = calls.endings.entry(id.clone()).or_default();
            if one.is_due(elapsed) {
                one.in_flight = true;
                ending
                    .entry(machine.pool.region.clone())
                    .or_default()
                    .push(id.clone());
            }
        }
        for (id, region) in std::mem::take(&mut calls.strays) {
            ending.entry(region).or_default().push(id);
        }
        for (region, machines) in ending {
            calls.issue(CloudCall::Terminate { region, machines }, now, &mut out.calls);
        }
        spares::issue(state, calls, elapsed, now, out);
    }

    /// The call to the cloud with this number, if this leader still waits for its answer.
    pub fn awaited(&self, id: CallId) -> Option<&CloudCall> {
        let ordered = self.leader.as_ref()?.calls.in_flight.get(&id)?;
        Some(&ordered.call)
    }

    /// Handles the outcome of a call to the cloud.
    pub(super) fn cloud_done(&mut self, id: CallId, outcome: CloudOutcome) {
        let elapsed = self.elapsed_by_clock();
        let Some(leader) = self.leader.as_mut() else {
            return;
        };
        let Some(IssuedCall { call, begun }) = leader.calls.in_flight.remove(&id) else {
            return;
        };
        leader.calls.record_words(&call, &outcome);
        let budgeted = match &call {
            CloudCall::Launch { wanted, .. } => Some((StartKind::New, &wanted.region)),
            CloudCall::Start { region, .. } => Some((StartKind::Again, region)),
            _ => None,
        };
        if let Some((starts, region)) = budgeted {
            let budget = leader.calls.limiter(starts, region, elapsed);
            // If the answer lists no started machine and no pool that lacked capacity, EC2 throttled the launch.
            let is_empty = matches!(&outcome, CloudOutcome::Launched { started, lacked } if started.is_empty() && lacked.is_empty());
            match outcome {
                CloudOutcome::Retry { after: 1.. } => budget.on_throttled(),
                _ if is_empty => budget.on_throttled(),
                _ => budget.on_accepted(),
            }
        }
        match call {
            CloudCall::Launch { launch, .. } => self.launch_done(launch, outcome),
            CloudCall::Terminate { region, machines } => {
                schedule_retry(&mut leader.calls.endings, machines, &outcome, elapsed);
                leader.calls.list_soon(region, elapsed);
            }
            CloudCall::Stop { region, machines } => {
                schedule_retry(&mut leader.calls.spares, machines, &outcome, elapsed);
                leader.calls.list_soon(region, elapsed);
            }
            CloudCall::Start { machine, .. } => self.start_done(machine, &outcome),
            CloudCall::List { region, .. } => self.on_listed(region, begun, outcome),
        }
    }

    fn launch_done(&mut self, launch: LaunchId, outcome: CloudOutcome) {
        let elapsed = self.elapsed_by_clock();
        let Some(leader) = self.leader.as_mut() else {
            return;
        };
        let one = leader.calls.launches.entry(launch).or_default();
        let wanted = self.state.launches.get(launch).map(|launch| &launch.wanted);
        let (outcome, started, lacked) = match outcome {
            CloudOutcome::Launched { started, lacked } => {
                let got = u32::try_from(started.len()).unwrap_or(u32::MAX);
                (Outcome::Answered { got }, started, lacked)
            }
            CloudOutcome::Refused { why } => {
                // Record every pool of this launch as refused. Otherwise the same machines are requested and refused
                // again, until a brake stops all launches.
                let choices = wanted.into_iter().flat_map(|wanted| &wanted.choices);
                let refused = |one: &Choice| {
                    (
                        one.zone_id.clone(),
                        one.instance_type.clone(),
                        ClosureReason::Refused,
                    )
                };
                (
                    Outcome::Refused { why },
                    Vec::new(),
                    choices.map(refused).collect(),
                )
            }
            CloudOutcome::Retry { after } => {
                one.schedule_retry(elapsed, after);
                one.failure = Some(if after > 0 {
                    CallFailure::Throttled
                } else {
                    CallFailure::PutOff
                });
                return;
            }
            CloudOutcome::Unknown
            | CloudOutcome::Failed { .. }
            | CloudOutcome::Listed(_)
            | CloudOutcome::PartlyListed(_)
            | CloudOutcome::Terminating
            | CloudOutcome::Accepted
            | CloudOutcome::Lacked => {
                (one.unknown, one.failure) = (true, Some(CallFailure::Silence));
                return one.schedule_retry(elapsed, 0);
            }
        };
        let settled = Settled {
            launch,
            outcome,
            started,
            lacked,
        };
        if let Some(launch) = self.state.launches.get(launch) {
            let (state, now) = (&self.state, leader.clock.peek(self.now));
            let policy = &state.control.get().policy;
            leader
                .health
                .record_answer(Round { state, policy, now }, launch, &settled);
            leader
                .calls
                .quotas
                .record(now, state, &launch.wanted, &settled.started, &settled.lacked);
        }
        // The call stays marked as under way until the entry proposed here, which records the result of the launch, is
        // applied. Otherwise the call would be repeated.
        self.duty(Command::LaunchSettled(Box::new(settled)));
    }
}

/// True in `observe` mode, in which nothing in the cloud may be changed. Calls for earlier decisions wait until the
/// mode changes back. A launch may have expired by then.
pub(super) fn only_observes(state: &State) -> bool {
    let control = state.control.stored();
    control.is_some_and(|control| control.policy.mode == Mode::Observe)
}

/// Sets when to repeat a call for these machines. The call is repeated until the cloud's list of machines shows the
/// desired result.
fn schedule_retry(
    tries: &mut BTreeMap<InstanceId, RetryState>,
    machines: Vec<InstanceId>,
    outcome: &CloudOutcome,
    elapsed: u64,
) {
    let after = match outcome {
        CloudOutcome::Retry { after } => *after,
        _ => TERMINATE_AGAIN,
    };
    for machine in machines {
        tries.entry(machine).or_default().schedule_retry(elapsed, after);
    }
}

fn any_due(state: &State, calls: &mut CloudCalls, elapsed: u64) -> bool {
    let launch = |id| calls.launches.get(&id).is_none_or(|one| one.is_due(elapsed));
    if !calls.strays.is_empty() || state.launches.live().any(|(id, _)| launch(id)) {
        return true;
    }
    calls.machines.update(state);
    let due = |id: &InstanceId| {
        let ends = state
            .machines
            .get(id)
            .is_some_and(|machine| machine.ending.is_some());
        let tries = if ends { &calls.endings } else { &calls.spares };
        tries.get(id).is_none_or(|one| one.is_due(elapsed))
    };
    calls.machines.wanted.iter().any(due)
}
