//! Calls to the cloud. A call that changes something carries out a committed decision. A leader makes such a call only
//! after a quorum has confirmed its leadership, and repeats it until the outcome is known or the call has expired. In
//! `observe` mode machines are only listed.
//!
//! Start with [`Replica::order_calls`].

use std::collections::{BTreeMap, BTreeSet};

use super::Replica;
use super::budget::Budget;
use crate::cloud::{CloudCall, CloudOutcome, Found, Labels, Met, Newly, News, token};
use crate::command::Command;
use crate::limits::*;
use crate::policy::schedule::quarter_of;
use crate::policy::{Foresight, Mode};
use crate::replica::io::Output;
use crate::replica::reconcile::{Brings, reconcile};
use crate::state::State;
use crate::state::fleet::buying::Settled;
use crate::state::fleet::launches::{Choice, Lack, Launch, Outcome};
use crate::state::fleet::machines::Machine;
use crate::state::fleet::sightings::Sighting;
use crate::types::*;

mod prices;
mod quotas;
mod spares;
mod strays;

/// Bits for the number of a call within one term: room for 2^32 calls before the next term's numbers.
const CALLS_PER_TERM_BITS: u32 = 32;

/// The kinds of calls that start machines. EC2 limits the rate of each kind separately. Calls that stop, terminate or
/// list machines have no such limit here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Starts {
    /// Calls that launch new machines.
    New,
    /// Calls that start stopped machines.
    Again,
}

/// The retry state of the cloud calls for one launch, for one machine, or for listing one region's machines. Times are
/// in µs as `Replica::elapsed_by_clock` counts them.
#[derive(Clone, Copy, Debug, Default)]
struct Try {
    under_way: bool,
    not_before: u64,
    failed: u32,
    /// True if a call got no answer, or if an earlier leader may have made one: machines may have started unseen.
    unknown: bool,
    /// What hindered the last failed call.
    met: Option<Met>,
}

impl Try {
    fn may(&self, elapsed: u64) -> bool {
        !self.under_way && elapsed >= self.not_before
    }

    fn again(&mut self, elapsed: u64, after: u64) {
        let backoff = CALL_BACKOFF
            .saturating_mul(1 << self.failed.min(16))
            .min(CALL_BACKOFF_MAX);
        self.under_way = false;
        self.failed += 1;
        self.not_before = elapsed.saturating_add(after.max(backoff));
    }
}

/// A leader's calls to the cloud. This record is dropped when the leader steps down: the next leader begins anew.
#[derive(Default)]
pub(crate) struct Calls {
    next: u64,
    under_way: BTreeMap<CallId, Ordered>,
    launches: BTreeMap<LaunchId, Try>,
    endings: BTreeMap<InstanceId, Try>,
    /// Calls that stop and start spare machines.
    spares: BTreeMap<InstanceId, Try>,
    lists: BTreeMap<String, Try>,
    /// Regions whose machines this leader has listed at least once.
    listed: BTreeSet<String>,
    /// The time of the last entry before this leader's term. Machines that are missing from this leader's first list of
    /// their region count as ended at this time.
    pub(crate) found: Time,
    /// Machines to terminate, with their regions. They still run, although the state has recorded their end.
    strays: BTreeMap<InstanceId, String>,
    /// Instance families from which nothing is bought for now, because of a used-up quota or a refused launch.
    pub(crate) quotas: quotas::Quotas,
    /// Index of the first entry of this leader's term. For launches from earlier entries, an earlier leader may have
    /// made calls.
    pub(crate) since: Index,
    /// Limits on the rate of calls that start machines, by kind of call and region.
    budgets: BTreeMap<(Starts, String), Budget>,
    /// Regions to list once, even if the cluster knows of no machine there.
    look: BTreeSet<String>,
    /// Set while raft checks whether this server still leads: the number of the read-index request, and the applied
    /// index at the time of the request.
    confirming: Option<(u64, Index)>,
    /// Set when raft has confirmed that this server still leads, and cleared when the next calls are issued. The value
    /// is the applied index at the time of the read-index request.
    confirmed: Option<Index>,
    /// Regions that have machines, and machines that need calls. Cached until any machine changes.
    machines: Known,
}

/// A cache of the regions that have machines, and of the machines that the cloud must terminate, stop or start. It is
/// valid while `changes` equals the state's [change counter](crate::state::fleet::machines::Machines::changes).
#[derive(Default)]
struct Known {
    changes: u64,
    /// Regions that have machines.
    regions: BTreeSet<String>,
    /// Machines to terminate, stop or start.
    wanted: Vec<InstanceId>,
}

impl Known {
    fn update(&mut self, state: &State) {
        if self.changes == state.machines.changes() {
            return;
        }
        let live = || state.machines.live();
        let wanted =
            live().filter(|(_, machine)| machine.ending.is_some() || spares::wants(machine).is_some());
        let regions: BTreeSet<&String> = live().map(|(_, machine)| &machine.pool.region).collect();
        *self = Known {
            changes: state.machines.changes(),
            wanted: wanted.map(|(id, _)| id.clone()).collect(),
            regions: regions.into_iter().cloned().collect(),
        };
    }
}

struct Ordered {
    call: CloudCall,
    /// When the call was made, by the cluster's clock.
    begun: Time,
}

impl Calls {
    /// Creates an empty record of calls for the leader of `term`. Its calls get numbers that no earlier term has used,
    /// so that late answers to earlier calls are ignored.
    pub(crate) fn of(term: Term) -> Calls {
        Calls {
            next: term << CALLS_PER_TERM_BITS,
            ..Calls::default()
        }
    }

    fn order(&mut self, call: CloudCall, begun: Time, out: &mut Output) {
        self.next += 1;
        let id = CallId(self.next);
        out.calls.push((id, call.clone()));
        self.under_way.insert(id, Ordered { call, begun });
    }

    fn budget(&mut self, starts: Starts, region: &str, elapsed: u64) -> &mut Budget {
        let budget = self.budgets.entry((starts, region.to_owned()));
        let calls = match starts {
            Starts::New => LAUNCH_CALLS,
            Starts::Again => START_CALLS,
        };
        budget.or_insert_with(|| Budget::new(elapsed, calls))
    }

    /// Schedules an early listing of a region's machines, to see whether a call has worked before that call is retried.
    /// If the last listing failed, its longer backoff stays in force.
    fn look_soon(&mut self, region: String, elapsed: u64) {
        let list = self.lists.entry(region).or_default();
        if list.failed == 0 {
            list.not_before = list.not_before.min(elapsed.saturating_add(LIST_SOON));
        }
    }

    /// Whether this launch's calls to the cloud may start machines that the cluster has not recorded yet.
    fn brings(&self, launch: LaunchId) -> Brings {
        match self.launches.get(&launch) {
            Some(one) if one.under_way => Brings::Machines,
            Some(one) if !one.unknown => Brings::Nothing,
            _ => Brings::Unknown,
        }
    }

    /// Launches whose calls to the cloud have failed so far, each with the number of failures and the cause of the
    /// last.
    pub(crate) fn hindered(&self) -> impl Iterator<Item = (LaunchId, (u32, Met))> {
        let tried = self.launches.iter();
        tried.filter_map(|(id, one)| Some((*id, (one.failed, one.met?))))
    }

    /// Records raft's answer to the read-index request with the number `context`: this replica was the leader at the
    /// time of the request.
    pub(super) fn answered(&mut self, context: u64) {
        if let Some((_, index)) = self.confirming.take_if(|(asked, _)| *asked <= context) {
            self.confirmed = Some(index);
        }
    }
}

/// The labels that a launch gives its machines; see [`Labels`]. One label names the buying policy that was in force
/// when the launch was decided. So a retried call has the same labels, as long as that policy is still in the cluster's
/// history of policies.
fn labels(state: &State, id: LaunchId, launch: &Launch) -> Labels {
    let entry = id.0 / LAUNCHES_PER_PLAN_MAX;
    let environment = state.environments.get(launch.because.env);
    let mut policies = state.policies.iter().rev().map(|(index, _)| index);
    Labels {
        environment: environment.map_or(String::new(), |one| one.name.clone()),
        policy: policies.find(|index| *index < entry).unwrap_or(0),
    }
}

impl Replica {
    /// Asks raft whether this is still the leader, if a call is due that changes something in the cloud; see
    /// [`Self::order_calls`].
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
    pub(super) fn order_calls(&mut self, out: &mut Output) {
        let (elapsed, state) = (self.elapsed_by_clock(), &self.state);
        let cluster = &self.state.meta().cluster;
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        let now = leader.clock.peek(self.now);
        let calls = &mut leader.calls;
        list(state, calls, elapsed, now, out);
        // `observe` mode changes nothing in the cloud. Still consume the confirmation of leadership, so that an
        // outdated one is not used when the mode changes back.
        let Some(index) = calls.confirmed.take().filter(|_| !only_observes(state)) else {
            return;
        };
        for (id, launch) in state.launches.live() {
            let known = id.0 / LAUNCHES_PER_PLAN_MAX <= index;
            let one = calls.launches.entry(id).or_insert(Try {
                unknown: id.0 / LAUNCHES_PER_PLAN_MAX <= calls.since,
                ..Try::default()
            });
            if !known || !one.may(elapsed) || now > launch.not_after {
                continue;
            }
            let budget = calls.budget(Starts::New, &launch.wanted.region, elapsed);
            if !budget.spend(elapsed) {
                let wait = budget.wait();
                calls.launches.entry(id).or_default().not_before = elapsed.saturating_add(wait);
                continue;
            }
            let one = calls.launches.entry(id).or_default();
            one.under_way = true;
            let call = CloudCall::Launch {
                launch: id,
                token: token(cluster, id),
                wanted: launch.wanted.clone(),
                labels: labels(state, id, launch),
                not_after: launch.not_after,
            };
            calls.order(call, now, out);
        }
        let mut ending: BTreeMap<String, Vec<InstanceId>> = BTreeMap::new();
        for (id, machine) in state
            .machines
            .live()
            .filter(|(_, machine)| machine.ending.is_some())
        {
            let one = calls.endings.entry(id.clone()).or_default();
            if one.may(elapsed) {
                one.under_way = true;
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
            calls.order(CloudCall::Terminate { region, machines }, now, out);
        }
        spares::order(state, calls, elapsed, now, out);
    }

    /// The call to the cloud with this number, if this leader still waits for its answer.
    pub fn awaited(&self, id: CallId) -> Option<&CloudCall> {
        let ordered = self.leader.as_ref()?.calls.under_way.get(&id)?;
        Some(&ordered.call)
    }

    /// Handles the outcome of a call to the cloud.
    pub(super) fn cloud_done(&mut self, id: CallId, outcome: CloudOutcome) {
        let elapsed = self.elapsed_by_clock();
        let Some(leader) = self.leader.as_mut() else {
            return;
        };
        let Some(Ordered { call, begun }) = leader.calls.under_way.remove(&id) else {
            return;
        };
        let budgeted = match &call {
            CloudCall::Launch { wanted, .. } => Some((Starts::New, &wanted.region)),
            CloudCall::Start { region, .. } => Some((Starts::Again, region)),
            _ => None,
        };
        if let Some((starts, region)) = budgeted {
            let budget = leader.calls.budget(starts, region, elapsed);
            // If the answer lists no started machine and no pool that lacked capacity, EC2 throttled the launch.
            let is_empty = matches!(&outcome, CloudOutcome::Launched { started, lacked } if started.is_empty() && lacked.is_empty());
            match outcome {
                CloudOutcome::Retry { after: 1.. } => budget.throttled(),
                _ if is_empty => budget.throttled(),
                _ => budget.taken(),
            }
        }
        match call {
            CloudCall::Launch { launch, .. } => self.launch_done(launch, outcome),
            CloudCall::Terminate { region, machines } => {
                ask_again(&mut leader.calls.endings, machines, &outcome, elapsed);
                leader.calls.look_soon(region, elapsed);
            }
            CloudCall::Stop { region, machines } => {
                ask_again(&mut leader.calls.spares, machines, &outcome, elapsed);
                leader.calls.look_soon(region, elapsed);
            }
            CloudCall::Start { machine, .. } => self.start_done(machine, &outcome),
            CloudCall::List { region } => self.listed(region, begun, outcome),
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
                let refused = |one: &Choice| (one.zone_id.clone(), one.instance_type.clone(), Lack::Refused);
                (
                    Outcome::Refused { why },
                    Vec::new(),
                    choices.map(refused).collect(),
                )
            }
            CloudOutcome::Retry { after } => {
                one.again(elapsed, after);
                one.met = Some(if after > 0 { Met::Throttled } else { Met::PutOff });
                return;
            }
            CloudOutcome::Unknown
            | CloudOutcome::Listed(_)
            | CloudOutcome::Terminating
            | CloudOutcome::Accepted
            | CloudOutcome::Lacked => {
                (one.unknown, one.met) = (true, Some(Met::Silence));
                return one.again(elapsed, 0);
            }
        };
        if let Some(wanted) = wanted {
            let now = leader.clock.peek(self.now);
            let policy = &self.state.control.get().scaling;
            leader.calls.quotas.note(now, policy, wanted, &started, &lacked);
        }
        // The call stays marked as under way until the entry proposed here, which records the result of the launch, is
        // applied. Otherwise the call would be repeated.
        self.duty(Command::LaunchSettled(Box::new(Settled {
            launch,
            outcome,
            started,
            lacked,
        })));
    }

    fn listed(&mut self, region: String, begun: Time, outcome: CloudOutcome) {
        let elapsed = self.elapsed_by_clock();
        let Some(leader) = self.leader.as_mut() else {
            return;
        };
        let one = leader.calls.lists.entry(region.clone()).or_default();
        let found: Vec<Found> = match outcome {
            CloudOutcome::Listed(found) => found,
            CloudOutcome::Retry { after } => return one.again(elapsed, after),
            _ => return one.again(elapsed, 0),
        };
        (one.under_way, one.failed) = (false, 0);
        one.not_before = elapsed + list_every(&self.state, &region);
        leader.calls.look.remove(&region);
        let is_first = leader.calls.listed.insert(region.clone());
        let gone = if is_first {
            leader.calls.found
        } else {
            self.state.now()
        };
        let calls = &leader.calls;
        let told = reconcile(&self.state, &region, (begun, gone), &found, |launch| {
            calls.brings(launch)
        });
        self.end_strays(&region, begun, &found);
        for part in told.chunks(SIGHTINGS_PER_ENTRY_MAX) {
            self.duty(Command::Seen(part.to_vec()));
        }
    }

    /// About once a second: requests a run of the buying policy, terminates machines that never joined, drops the retry
    /// state of finished calls, and records measured speeds and the load of the last quarter hour.
    pub(super) fn fleet_duties(&mut self) {
        let (elapsed, state) = (self.elapsed_by_clock(), &self.state);
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        if elapsed.saturating_sub(leader.fleet_ticked) < FLEET_TICK {
            return;
        }
        leader.fleet_ticked = elapsed;
        leader.fleet_wanted = true;
        let Some(control) = state.control.known() else {
            return;
        };
        let quarter = leader.arrivals.over(leader.clock.peek(self.now));
        let calls = &mut leader.calls;
        calls.launches.retain(|id, _| {
            state
                .launches
                .get(*id)
                .is_some_and(|launch| launch.settled.is_none())
        });
        calls
            .endings
            .retain(|id, _| state.machines.get(id).is_some_and(|machine| machine.is_live()));
        calls.spares.retain(|id, _| {
            state
                .machines
                .get(id)
                .is_some_and(|machine| machine.spare.is_some())
        });
        let now = leader.clock.peek(self.now);
        let within = control.scaling.brakes.join_within;
        let may_end = !only_observes(state) && !leader.is_new(state, self.elapsed);
        let late = state.machines.live().filter(|(_, machine)| {
            let since = machine.running.or(machine.restarted).unwrap_or(machine.known);
            let may = machine.joined.is_none() && machine.may_end(&control.scaling.billing, now);
            may_end && may && now.0.saturating_sub(since.0) > within
        });
        let late: Vec<InstanceId> = late.map(|(id, _)| id.clone()).collect();
        let quarter =
            quarter.map(|(begun, took)| (begun, quarter_of(begun, &control.scaling.week_zone), took));
        // Skip a quarter hour in which no photos came, unless the state has a record for it.
        let quarter = quarter.filter(|(_, quarter, took)| {
            let watches = control.scaling.foresight != Foresight::Off;
            watches && (!took.is_empty() || state.profile.knows(*quarter))
        });
        self.measure_duty();
        if let Some((begun, quarter, took)) = quarter {
            self.duty(Command::QuarterOver { begun, quarter, took });
        }
        if !late.is_empty() {
            self.duty(Command::NeverJoined(late));
        }
    }

    /// Lists the machines of a region as soon as a list is allowed, even if the cluster knows of none there. A cluster
    /// that was restored from an older backup may have machines that its state does not know.
    pub(super) fn list_anyway(&mut self, region: String) {
        if let Some(leader) = self.leader.as_mut() {
            leader.calls.look.insert(region);
        }
    }

    /// Handles what the cloud reports about a machine without being asked. The machine's agent may report the same.
    pub(super) fn news(&mut self, news: News) {
        let elapsed = self.elapsed_by_clock();
        let known = self.state.machines.get(&news.machine);
        let worker = known
            .filter(|one| one.is_live())
            .map(|one| one.joined.map(|(worker, _)| worker));
        // Ignore machines that have ended, and those of other users of the cloud account.
        let (Some(worker), Some(leader)) = (worker, self.leader.as_mut()) else {
            return;
        };
        match news.what {
            Newly::TakenBack(at) => self.noticed(news.machine, at),
            Newly::AtRisk => {
                if let Some(heard) = worker.and_then(|worker| leader.heard.get_mut(&worker)) {
                    heard.at_risk = true;
                }
            }
            Newly::Changed => leader.calls.look_soon(news.region, elapsed),
        }
    }

    /// Records that the cloud will take a machine back at this time, unless an earlier time is recorded.
    pub(super) fn noticed(&mut self, machine: InstanceId, at: Time) {
        let known = self.state.machines.get(&machine);
        if known.is_some_and(|one| one.is_live() && one.notice.is_none_or(|before| at < before)) {
            self.duty(Command::Seen(vec![Sighting::Noticed { machine, at }]));
        }
    }
}

/// True in `observe` mode, in which nothing in the cloud may be changed. Calls for earlier decisions wait until the
/// mode changes back. A launch may have expired by then.
fn only_observes(state: &State) -> bool {
    let control = state.control.known();
    control.is_some_and(|control| control.scaling.mode == Mode::Observe)
}

/// Sets when to repeat a call for these machines. The call is repeated until the cloud's list of machines shows the
/// desired result.
fn ask_again(
    tries: &mut BTreeMap<InstanceId, Try>,
    machines: Vec<InstanceId>,
    outcome: &CloudOutcome,
    elapsed: u64,
) {
    let after = match outcome {
        CloudOutcome::Retry { after } => *after,
        _ => TERMINATE_AGAIN,
    };
    for machine in machines {
        tries.entry(machine).or_default().again(elapsed, after);
    }
}

fn any_due(state: &State, calls: &mut Calls, elapsed: u64) -> bool {
    let launch = |id| calls.launches.get(&id).is_none_or(|one| one.may(elapsed));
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
        tries.get(id).is_none_or(|one| one.may(elapsed))
    };
    calls.machines.wanted.iter().any(due)
}

/// Asks the cloud to list the machines of each region that has or may have some, if that region's listing is due.
fn list(state: &State, calls: &mut Calls, elapsed: u64, now: Time, out: &mut Output) {
    calls.machines.update(state);
    let of_launches = state.launches.live().map(|(_, launch)| &launch.wanted.region);
    let known = of_launches.chain(&calls.machines.regions);
    let regions: BTreeSet<&String> = known.chain(&calls.look).collect();
    let may = |region: &&String| calls.lists.get(*region).is_none_or(|one| one.may(elapsed));
    let due: Vec<String> = regions.into_iter().filter(may).cloned().collect();
    for region in due {
        calls.lists.entry(region.clone()).or_default().under_way = true;
        calls.order(CloudCall::List { region }, now, out);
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
    match launches || machines.any(|(_, machine)| waits(machine)) {
        true => LIST_SOON,
        false => LIST_EVERY,
    }
}
