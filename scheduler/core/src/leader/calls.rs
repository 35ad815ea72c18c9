//! What a leader remembers of its calls to the cloud: which are under way, and when each may be repeated.
//! `replica/cloud.rs` makes the calls. Start with [`CloudCalls`].

use std::collections::{BTreeMap, BTreeSet};

use crate::cloud::{CallFailure, CloudCall, CloudOutcome};
use crate::limits::*;
use crate::state::State;
use crate::state::fleet::machines::{Machine, Spare};
use crate::types::*;

mod budget;

mod quotas;

use budget::RateLimiter;

/// Bits for the number of a call within one term: room for 2^32 calls before the next term's numbers.
const CALLS_PER_TERM_BITS: u32 = 32;

/// The kinds of calls that start machines. EC2 limits the rate of each kind separately. Calls that stop, terminate or
/// list machines have no such limit here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StartKind {
    /// Calls that launch new machines.
    New,
    /// Calls that start stopped machines.
    Again,
}

/// The retry state of the cloud calls for one launch, for one machine, or for listing one region's machines. Times are
/// in µs as `Replica::elapsed_by_clock` counts them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RetryState {
    pub in_flight: bool,
    pub not_before: u64,
    pub failed: u32,
    /// True if a call got no answer, or if an earlier leader may have made one: machines may have started unseen.
    pub unknown: bool,
    /// What hindered the last failed call.
    pub failure: Option<CallFailure>,
}

impl RetryState {
    pub fn is_due(&self, elapsed: u64) -> bool {
        !self.in_flight && elapsed >= self.not_before
    }

    pub fn schedule_retry(&mut self, elapsed: u64, after: u64) {
        let backoff = CALL_BACKOFF
            .saturating_mul(1 << self.failed.min(16))
            .min(CALL_BACKOFF_MAX);
        self.in_flight = false;
        self.failed += 1;
        self.not_before = elapsed.saturating_add(after.max(backoff));
    }
}

/// A leader's calls to the cloud. This record is dropped when the leader steps down: the next leader begins anew.
#[derive(Default)]
pub(crate) struct CloudCalls {
    next: u64,
    pub in_flight: BTreeMap<CallId, IssuedCall>,
    pub launches: BTreeMap<LaunchId, RetryState>,
    pub endings: BTreeMap<InstanceId, RetryState>,
    /// Calls that stop and start spare machines.
    pub spares: BTreeMap<InstanceId, RetryState>,
    pub lists: BTreeMap<String, RetryState>,
    /// Regions whose machines this leader has listed at least once.
    pub listed: BTreeSet<String>,
    /// The time of the last entry before this leader's term. Machines that are missing from this leader's first list of
    /// their region count as ended at this time.
    pub found: Time,
    /// Machines to terminate, with their regions. They still run, although the state has recorded their end.
    pub strays: BTreeMap<InstanceId, String>,
    /// The cloud's last error for each kind of call and region, until such a call works.
    errors: BTreeMap<(&'static str, String), String>,
    /// What refusals say about the account's quotas.
    pub quotas: quotas::LearntQuotas,
    /// Index of the first entry of this leader's term. For launches from earlier entries, an earlier leader may have
    /// made calls.
    pub since: Index,
    /// Limits on the rate of calls that start machines, by kind of call and region.
    limiters: BTreeMap<(StartKind, String), RateLimiter>,
    /// Regions to list once, even if the cluster knows of no machine there.
    pub list_soon: BTreeSet<String>,
    /// Set while raft checks whether this server still leads: the number of the read-index request, and the applied
    /// index at the time of the request.
    pub confirming: Option<(u64, Index)>,
    /// Set when raft has confirmed that this server still leads, and cleared when the next calls are issued. The value
    /// is the applied index at the time of the read-index request.
    pub confirmed: Option<Index>,
    /// Regions that have machines, and machines that need calls. Cached until any machine changes.
    pub machines: MachineCache,
}

/// A cache of the regions that have machines, and of the machines that the cloud must terminate, stop or start. It is
/// valid while `changes` equals the state's [change counter](crate::state::fleet::machines::Machines::changes).
#[derive(Default)]
pub(crate) struct MachineCache {
    changes: u64,
    /// Regions that have machines.
    pub regions: BTreeSet<String>,
    /// Machines to terminate, stop or start.
    pub wanted: Vec<InstanceId>,
}

impl MachineCache {
    pub fn update(&mut self, state: &State) {
        if self.changes == state.machines.changes() {
            return;
        }
        let live = || state.machines.live();
        let wanted =
            live().filter(|(_, machine)| machine.ending.is_some() || wanted_change(machine).is_some());
        let regions: BTreeSet<&String> = live().map(|(_, machine)| &machine.pool.region).collect();
        *self = MachineCache {
            changes: state.machines.changes(),
            wanted: wanted.map(|(id, _)| id.clone()).collect(),
            regions: regions.into_iter().cloned().collect(),
        };
    }
}

pub(crate) struct IssuedCall {
    pub call: CloudCall,
    /// When the call was made, by the cluster's clock.
    pub begun: Time,
}

impl CloudCalls {
    /// Adds a call to `out`, and notes that it is under way.
    pub fn issue(&mut self, call: CloudCall, begun: Time, out: &mut Vec<(CallId, CloudCall)>) {
        self.next += 1;
        let id = CallId(self.next);
        out.push((id, call.clone()));
        self.in_flight.insert(id, IssuedCall { call, begun });
    }

    /// Creates an empty record of calls for the leader of `term`. Its calls get numbers that no earlier term has used,
    /// so that late answers to earlier calls are ignored.
    pub fn of(term: Term) -> CloudCalls {
        CloudCalls {
            next: term << CALLS_PER_TERM_BITS,
            ..CloudCalls::default()
        }
    }

    /// Keeps the words of a call's error.
    pub fn record_words(&mut self, call: &CloudCall, outcome: &CloudOutcome) {
        let (kind, region) = call.target();
        let key = (kind, region.to_owned());
        match outcome {
            CloudOutcome::Refused { why } | CloudOutcome::Failed { why } => self
                .errors
                .insert(key, why.chars().take(DOUBT_WORDS_MAX).collect()),
            CloudOutcome::Retry { after: 1.. } => self
                .errors
                .insert(key, "the cloud asks to call again later".into()),
            _ => self.errors.remove(&key),
        };
    }

    /// The error of the last call of this [kind](CloudCall::target) in a region; empty if it had none.
    pub fn last_error(&self, kind: &'static str, region: &str) -> &str {
        self.errors
            .get(&(kind, region.to_owned()))
            .map_or("", String::as_str)
    }

    pub fn limiter(&mut self, kind: StartKind, region: &str, elapsed: u64) -> &mut RateLimiter {
        let budget = self.limiters.entry((kind, region.to_owned()));
        let calls = match kind {
            StartKind::New => LAUNCH_CALLS,
            StartKind::Again => START_CALLS,
        };
        budget.or_insert_with(|| RateLimiter::new(elapsed, calls))
    }

    /// The regions that have or may have machines.
    pub fn regions_to_list<'a>(&'a self, state: &'a State) -> BTreeSet<&'a String> {
        let of_launches = state.launches.live().map(|(_, launch)| &launch.wanted.region);
        of_launches
            .chain(&self.machines.regions)
            .chain(&self.list_soon)
            .collect()
    }

    /// Schedules an early listing of a region's machines, to see whether a call has worked before that call is retried.
    /// If the last listing failed, its longer backoff stays in force.
    pub fn list_soon(&mut self, region: String, elapsed: u64) {
        let list = self.lists.entry(region).or_default();
        if list.failed == 0 {
            list.not_before = list.not_before.min(elapsed.saturating_add(LIST_SOON));
        }
    }

    /// Whether this launch's calls to the cloud may start machines that the cluster has not recorded yet.
    pub fn launch_prospect(&self, launch: LaunchId) -> LaunchProspect {
        match self.launches.get(&launch) {
            Some(one) if one.in_flight => LaunchProspect::Machines,
            Some(one) if !one.unknown => LaunchProspect::Nothing,
            _ => LaunchProspect::Unknown,
        }
    }

    /// Launches whose calls to the cloud have failed so far, each with the number of failures and the cause of the
    /// last.
    pub fn hindered(&self) -> impl Iterator<Item = (LaunchId, (u32, CallFailure))> {
        let tried = self.launches.iter();
        tried.filter_map(|(id, one)| Some((*id, (one.failed, one.failure?))))
    }

    /// Records raft's answer to the read-index request with the number `context`: this replica was the leader at the
    /// time of the request.
    pub fn answered(&mut self, context: u64) {
        if let Some((_, index)) = self.confirming.take_if(|(asked, _)| *asked <= context) {
            self.confirmed = Some(index);
        }
    }
}

/// Whether calls for a launch may start machines that the state does not have yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LaunchProspect {
    /// Yes: a call is under way, or its result is not applied yet.
    Machines,
    /// No: no call had an effect.
    Nothing,
    /// Unknown: a call got no answer, or an earlier leader may have made a call.
    Unknown,
}

/// Whether a spare machine is to be stopped or started; `None` if neither.
pub(crate) fn wanted_change(machine: &Machine) -> Option<Spare> {
    let waits = |spare: &Spare| !matches!(spare, Spare::Stopped(..));
    machine.spare.filter(waits).filter(|_| machine.ending.is_none())
}
