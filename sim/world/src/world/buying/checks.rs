//! Invariants of the machines that the cluster buys.

use rebound_core::limits::{BILLED_MIN, CALL_BACKOFF_MAX, LIST_EVERY, SIGHT_DELAY_MAX};
use rebound_core::policy::WHOLE;
use rebound_core::state::Spare;

use super::*;

impl World {
    /// Checks two invariants. M1: each call that changes something in the cloud follows from a committed entry. M4: a
    /// machine holds no photos when it is released as idle or too dear, or stopped as a spare.
    pub(super) fn check_call(&mut self, call: &CloudCall) {
        let Some(state) = self.newest_state() else { return };
        let mut wrong = None;
        match call {
            CloudCall::Launch { launch, wanted, .. } => {
                let committed = state
                    .launches
                    .get(*launch)
                    .is_some_and(|one| one.wanted == *wanted);
                wrong = (!committed)
                    .then(|| format!("M1: launch {launch} was called and is not committed like that"));
            }
            CloudCall::Terminate { machines, .. } => {
                for id in machines {
                    wrong = wrong.or_else(|| wrong_termination(state, id));
                }
            }
            CloudCall::Stop { machines, .. } => {
                for id in machines {
                    wrong = wrong.or_else(|| wrong_stop(state, id));
                }
            }
            CloudCall::Start { machine, .. } => wrong = wrong_start(state, machine),
            CloudCall::List { .. } => {}
        }
        if let Some(wrong) = wrong {
            self.checks.violated(wrong);
        }
    }

    /// Checks invariant M2: a server matches an answer of the cloud only to the call that caused it. A late answer to a
    /// call of an earlier term must not match any call of the present term.
    pub(super) fn check_answer(
        &mut self,
        (server, epoch, term): (u64, u64, Term),
        id: CallId,
        call: &CloudCall,
    ) {
        let leads_since = self.term_of(server);
        if leads_since != term && self.host(server).epoch == epoch {
            self.count("answers to earlier leaderships");
        }
        let host = self.host(server);
        let replica = host.replica.as_ref().filter(|_| host.epoch == epoch);
        let awaited = replica.and_then(|replica| replica.awaited(id));
        if let Some(taken) = awaited.filter(|awaited| *awaited != call || leads_since != term) {
            let wrong = format!(
                "M2: the answer to {call:?} of term {term} is taken by s{server} for one to {taken:?} of term {leads_since}"
            );
            self.checks.violated(wrong);
        }
    }

    /// Checks invariants M1 and M3: no launch starts more machines than it asked for, and running machines stay within
    /// the caps.
    pub(super) fn check_machines(&mut self) {
        let Some(buying) = &self.buying else { return };
        let mut of_launch: BTreeMap<LaunchId, u32> = BTreeMap::new();
        for one in buying.cloud.instances.values() {
            *of_launch.entry(one.launch).or_default() += 1;
        }
        let live = || buying.cloud.on().map(|(_, one)| one.vcpus);
        let (instances, vcpus) = (live().count() as u32, live().sum::<u32>());
        let caps = buying.drawn.caps;
        let mut wrong = Vec::new();
        if instances > caps.0 || vcpus > caps.1 {
            wrong.push(format!(
                "M3: {instances} machines with {vcpus} vCPUs run, {} and {} may",
                caps.0, caps.1
            ));
        }
        if let Some(state) = self.newest_state() {
            for (launch, count) in of_launch {
                let asked = state
                    .launches
                    .get(launch)
                    .map_or(u32::MAX, |one| one.wanted.count);
                if count > asked {
                    wrong.push(format!(
                        "M1: launch {launch} asked for {asked} machines and gave {count}"
                    ));
                }
            }
        }
        wrong.into_iter().for_each(|wrong| self.checks.violated(wrong));
    }

    /// Describes the launches and machines that the cluster or the cloud still has; `None` if there are none. A
    /// simulation ends only when there are none.
    pub(crate) fn unbought(&self) -> Option<String> {
        let buying = self.buying.as_ref()?;
        let state = self.newest_state()?;
        let live: Vec<_> = buying.cloud.live().map(|(id, _)| id).collect();
        let orphans = live.iter().filter(|id| state.machines.get(id).is_none()).count();
        let (launches, machines) = (state.launches.live_count(), state.machines.live_count());
        (launches + machines + live.len() > 0).then(|| {
            let live = live.len();
            format!("{live} machines run, {orphans} of them unknown, {machines} are known; {launches} launches are open")
        })
    }

    /// Checks invariants M2 and M5 after faults have stopped: the cluster knows every running machine, and keeps none
    /// too long without work.
    pub(crate) fn check_rest(&mut self) {
        let now = self.now;
        let Some(mut buying) = self.buying.take() else {
            return;
        };
        let over = self.faults.load.storm.max(buying.cut_until);
        let mut wrong = Vec::new();
        if let Some(state) = self.newest_state() {
            let found = SIGHT_DELAY_MAX + 2 * LIST_EVERY + CALL_BACKOFF_MAX;
            for (id, one) in buying.cloud.live() {
                let known = state.machines.get(id).is_some_and(|one| one.is_live());
                if !known && now > over.max(one.began) + found {
                    let seconds = (now - one.began) / SECOND;
                    wrong.push(format!("M2: {id} runs for {seconds} s, and nobody knows of it"));
                }
            }
            let policy = buying.policy(true, now);
            // The cluster keeps idle machines for the next photos of a steady load.
            let idle = if buying.arrivals.are_steady(now) {
                BTreeMap::new()
            } else {
                idle(state, &policy)
            };
            buying.idle.retain(|id, _| idle.contains_key(id));
            for (id, keep) in idle {
                let since = *buying.idle.entry(id.clone()).or_insert(now);
                if now - since > keep + KEPT_MORE {
                    let seconds = (now - since) / SECOND;
                    wrong.push(format!(
                        "M5: {id} has nothing to do for {seconds} s, and is worth keeping for {} s",
                        keep / SECOND
                    ));
                }
            }
        }
        self.buying = Some(buying);
        wrong.into_iter().for_each(|wrong| self.checks.violated(wrong));
    }

    /// Extra time that a simulation may take to finish if the cluster buys machines, in µs. It needs this time because
    /// the cloud's list may omit a machine for minutes, and the cluster keeps an idle machine for a while.
    pub(crate) fn buying_allowance(&self) -> u64 {
        match self.buying {
            None => 0,
            Some(_) => 45 * 60 * SECOND,
        }
    }

    /// Adds the simulated cloud's call counters to the simulation's counters.
    pub(crate) fn count_cloud(&mut self) {
        let calls = self.buying.iter().flat_map(|buying| buying.cloud.calls.clone());
        for (what, count) in calls.collect::<Vec<_>>() {
            *self.counters.entry(what).or_default() += count;
        }
    }
}

/// The cluster must release an idle machine within this time after the policy no longer keeps it, in µs. It needs some
/// time because it releases machines one after another.
const KEPT_MORE: u64 = 60 * SECOND;

/// The idle machines, and how long `policy` keeps each of them without work, in µs. Empty while any job has work left,
/// a freeze is on, or the cluster uses a policy other than `policy`.
fn idle(state: &State, policy: &BuyingPolicy) -> BTreeMap<InstanceId, u64> {
    let control = state.control.get();
    let waits = state.jobs.unended_specs().next().is_some();
    if waits || control.frozen.is_some() || !is_in_force(state, policy) {
        return BTreeMap::new();
    }
    let idle = state.machines.live().filter(|(_, one)| {
        let works = |(worker, _)| state.workers.live(worker).is_some();
        one.is_useful() && one.joined.is_some_and(works)
    });
    let keep = idle.map(|(id, one)| {
        let ready = state.pools.get(&one.pool).and_then(|pool| pool.ready_p90());
        let keep = ready.unwrap_or(policy.ready) * u64::from(policy.keep) / u64::from(WHOLE);
        (id.clone(), keep.max(BILLED_MIN))
    });
    keep.collect()
}

/// Why this machine must not be terminated; `None` if it may be.
fn wrong_termination(state: &State, id: &InstanceId) -> Option<String> {
    let Some(machine) = state.machines.get(id) else {
        return Some(format!("M1: {id} is ended and not known"));
    };
    let held = machine.joined.map_or(0, |(worker, _)| state.runs.held_by(worker));
    match machine.ending {
        None => Some(format!("M1: {id} is ended, and nothing committed says so")),
        Some((EndReason::Idle | EndReason::Overpriced, _)) if held > 0 => {
            Some(format!("M4: {id} is ended and has {held} photos"))
        }
        Some(_) => None,
    }
}

/// Why this machine must not be stopped; `None` if it may be.
fn wrong_stop(state: &State, id: &InstanceId) -> Option<String> {
    let machine = state.machines.get(id);
    let held = machine
        .and_then(|one| one.joined)
        .map_or(0, |(worker, _)| state.runs.held_by(worker));
    match machine.and_then(|one| one.spare) {
        Some(Spare::Stopping(_)) if held > 0 => Some(format!("M4: {id} is stopped and has {held} photos")),
        // Stopping this machine is allowed: it has no photos, or the cloud has already listed it as stopped.
        Some(_) => None,
        None => Some(format!("M1: {id} is stopped, and nothing committed says so")),
    }
}

/// Why this machine must not be started; `None` if it may be.
fn wrong_start(state: &State, id: &InstanceId) -> Option<String> {
    let machine = state.machines.get(id);
    let may = machine.is_some_and(|one| one.restarted.is_some());
    (!may).then(|| format!("M1: {id} is started, and nothing committed says so"))
}
