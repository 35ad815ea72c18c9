//! Learns what happens to machines: from lists of a region's machines, and from what the cloud reports unasked.

use std::collections::BTreeMap;

use crate::cloud::{CloudCall, CloudOutcome, ListedMachine, MachineNotice, NoticeKind};
use crate::command::Command;
use crate::leader::calls::CloudCalls;
use crate::limits::{LIST_EVERY, LIST_SOON, SIGHTINGS_PER_ENTRY_MAX};
use crate::replica::reconcile::{reconcile, reconcile_listed};
use crate::replica::{Output, Replica};
use crate::state::State;
use crate::state::fleet::machines::Machine;
use crate::state::fleet::observations::MachineObservation;
use crate::types::{InstanceId, Time};

impl Replica {
    pub(super) fn on_listed(&mut self, region: String, begun: Time, outcome: CloudOutcome) {
        let elapsed = self.elapsed_by_clock();
        let Some(leader) = self.leader.as_mut() else {
            return;
        };
        let one = leader.calls.lists.entry(region.clone()).or_default();
        let found: Vec<ListedMachine> = match outcome {
            CloudOutcome::Listed(found) => found,
            CloudOutcome::PartlyListed(found) => {
                one.schedule_retry(elapsed, 0);
                return self.propose_observations(&reconcile_listed(&self.state, begun, &found));
            }
            CloudOutcome::Retry { after } => return one.schedule_retry(elapsed, after),
            _ => return one.schedule_retry(elapsed, 0),
        };
        leader
            .health
            .record_list(&self.state, &region, &found, one.failed > 0);
        (one.in_flight, one.failed) = (false, 0);
        one.not_before = elapsed + list_every(&self.state, &region);
        leader.calls.list_soon.remove(&region);
        let is_first = leader.calls.listed.insert(region.clone());
        let gone = if is_first {
            leader.calls.found
        } else {
            self.state.now()
        };
        let calls = &leader.calls;
        let told = reconcile(&self.state, &region, (begun, gone), &found, |launch| {
            calls.launch_prospect(launch)
        });
        self.end_strays(&region, begun, &found);
        self.propose_observations(&told);
    }

    fn propose_observations(&mut self, all: &[MachineObservation]) {
        for part in all.chunks(SIGHTINGS_PER_ENTRY_MAX) {
            self.duty(Command::MachinesObserved(part.to_vec()));
        }
    }

    /// Lists the machines of a region as soon as a list is allowed, even if the cluster knows of none there. A cluster
    /// that was restored from an older backup may have machines that its state does not know.
    pub(in crate::replica) fn list_anyway(&mut self, region: String) {
        if let Some(leader) = self.leader.as_mut() {
            leader.calls.list_soon.insert(region);
        }
    }

    /// Handles what the cloud reports about a machine without being asked. The machine's agent may report the same.
    pub(in crate::replica) fn on_machine_notice(&mut self, notice: MachineNotice) {
        let elapsed = self.elapsed_by_clock();
        let known = self.state.machines.get(&notice.machine);
        let worker = known
            .filter(|one| one.is_live())
            .map(|one| one.joined.map(|(worker, _)| worker));
        // Ignore machines that have ended, and those of other users of the cloud account.
        let (Some(worker), Some(leader)) = (worker, self.leader.as_mut()) else {
            return;
        };
        match notice.what {
            NoticeKind::TakenBack(at) => self.on_interruption_notice(notice.machine, at),
            NoticeKind::AtRisk => {
                if let Some(heard) = worker.and_then(|worker| leader.heard.get_mut(&worker)) {
                    heard.at_risk = true;
                }
            }
            NoticeKind::Changed => leader.calls.list_soon(notice.region, elapsed),
        }
    }

    /// Records that the cloud will take a machine back at this time, unless an earlier time is recorded.
    pub(in crate::replica) fn on_interruption_notice(&mut self, machine: InstanceId, at: Time) {
        let known = self.state.machines.get(&machine);
        if known.is_some_and(|one| one.is_live() && one.notice.is_none_or(|before| at < before)) {
            self.duty(Command::MachinesObserved(vec![MachineObservation::Noticed {
                machine,
                at,
            }]));
        }
    }
}

/// Asks the cloud to list the machines of each region that has or may have some, if that region's listing is due.
pub(super) fn list(state: &State, calls: &mut CloudCalls, elapsed: u64, now: Time, out: &mut Output) {
    calls.machines.update(state);
    let regions = calls.regions_to_list(state);
    let may = |region: &&String| calls.lists.get(*region).is_none_or(|one| one.is_due(elapsed));
    let due: Vec<String> = regions.into_iter().filter(may).cloned().collect();
    for region in due {
        let one = calls.lists.entry(region.clone()).or_default();
        one.in_flight = true;
        let mut known: BTreeMap<String, Vec<InstanceId>> = BTreeMap::new();
        if one.failed > 0 {
            for (id, machine) in state
                .machines
                .live()
                .filter(|(_, machine)| machine.pool.region == region)
            {
                known
                    .entry(machine.pool.zone_id.clone())
                    .or_default()
                    .push(id.clone());
            }
        }
        calls.issue(CloudCall::List { region, known }, now, &mut out.calls);
    }
}

/// µs until a region's machines are listed again: soon while something is changing there.
fn list_every(state: &State, region: &str) -> u64 {
    let launches = state
        .launches
        .live()
        .any(|(_, launch)| launch.wanted.region == region);
    let mut machines = state
        .machines
        .live()
        .filter(|(_, machine)| machine.pool.region == region);
    let waits = |machine: &Machine| match machine.ending {
        None if machine.is_stopped() => false,
        None => machine.running.is_none() || machine.spare.is_some() || machine.notice.is_some(),
        Some(_) => true,
    };
    if launches || machines.any(|(_, machine)| waits(machine)) {
        LIST_SOON
    } else {
        LIST_EVERY
    }
}
