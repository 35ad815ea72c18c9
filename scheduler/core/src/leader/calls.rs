//! What a leader remembers of its calls to the cloud: which are under way, and when each may be repeated.
//! `replica/cloud.rs` makes the calls. Start with [`Calls`].

use std::collections::{BTreeMap, BTreeSet};

use crate::cloud::{CloudCall, Met};
use crate::limits::*;
use crate::state::State;
use crate::state::fleet::machines::{Machine, Spare};
use crate::types::*;

mod budget;
mod quotas;

use budget::Budget;

/// Bits for the number of a call within one term: room for 2^32 calls before the next term's numbers.
const CALLS_PER_TERM_BITS: u32 = 32;

/// The kinds of calls that start machines. EC2 limits the rate of each kind separately. Calls that stop, terminate or
/// list machines have no such limit here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Starts {
    /// Calls that launch new machines.
    New,
    /// Calls that start stopped machines.
    Again,
}

/// The retry state of the cloud calls for one launch, for one machine, or for listing one region's machines. Times are
/// in µs as `Replica::elapsed_by_clock` counts them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Try {
    pub under_way: bool,
    pub not_before: u64,
    pub failed: u32,
    /// True if a call got no answer, or if an earlier leader may have made one: machines may have started unseen.
    pub unknown: bool,
    /// What hindered the last failed call.
    pub met: Option<Met>,
}

impl Try {
    pub fn may(&self, elapsed: u64) -> bool {
        !self.under_way && elapsed >= self.not_before
    }

    pub fn again(&mut self, elapsed: u64, after: u64) {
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
    pub under_way: BTreeMap<CallId, Ordered>,
    pub launches: BTreeMap<LaunchId, Try>,
    pub endings: BTreeMap<InstanceId, Try>,
    /// Calls that stop and start spare machines.
    pub spares: BTreeMap<InstanceId, Try>,
    pub lists: BTreeMap<String, Try>,
    /// Regions whose machines this leader has listed at least once.
    pub listed: BTreeSet<String>,
    /// The time of the last entry before this leader's term. Machines that are missing from this leader's first list of
    /// their region count as ended at this time.
    pub found: Time,
    /// Machines to terminate, with their regions. They still run, although the state has recorded their end.
    pub strays: BTreeMap<InstanceId, String>,
    /// Instance families from which nothing is bought for now, because of a used-up quota or a refused launch.
    pub quotas: quotas::Quotas,
    /// Index of the first entry of this leader's term. For launches from earlier entries, an earlier leader may have
    /// made calls.
    pub since: Index,
    /// Limits on the rate of calls that start machines, by kind of call and region.
    budgets: BTreeMap<(Starts, String), Budget>,
    /// Regions to list once, even if the cluster knows of no machine there.
    pub look: BTreeSet<String>,
    /// Set while raft checks whether this server still leads: the number of the read-index request, and the applied
    /// index at the time of the request.
    pub confirming: Option<(u64, Index)>,
    /// Set when raft has confirmed that this server still leads, and cleared when the next calls are issued. The value
    /// is the applied index at the time of the read-index request.
    pub confirmed: Option<Index>,
    /// Regions that have machines, and machines that need calls. Cached until any machine changes.
    pub machines: Known,
}

/// A cache of the regions that have machines, and of the machines that the cloud must terminate, stop or start. It is
/// valid while `changes` equals the state's [change counter](crate::state::fleet::machines::Machines::changes).
#[derive(Default)]
pub(crate) struct Known {
    changes: u64,
    /// Regions that have machines.
    pub regions: BTreeSet<String>,
    /// Machines to terminate, stop or start.
    pub wanted: Vec<InstanceId>,
}

impl Known {
    pub fn update(&mut self, state: &State) {
        if self.changes == state.machines.changes() {
            return;
        }
        let live = || state.machines.live();
        let wanted = live().filter(|(_, machine)| machine.ending.is_some() || wants(machine).is_some());
        let regions: BTreeSet<&String> = live().map(|(_, machine)| &machine.pool.region).collect();
        *self = Known {
            changes: state.machines.changes(),
            wanted: wanted.map(|(id, _)| id.clone()).collect(),
            regions: regions.into_iter().cloned().collect(),
        };
    }
}

pub(crate) struct Ordered {
    pub call: CloudCall,
    /// When the call was made, by the cluster's clock.
    pub begun: Time,
}

impl Calls {
    /// Adds a call to `out`, and notes that it is under way.
    pub fn order(&mut self, call: CloudCall, begun: Time, out: &mut Vec<(CallId, CloudCall)>) {
        self.next += 1;
        let id = CallId(self.next);
        out.push((id, call.clone()));
        self.under_way.insert(id, Ordered { call, begun });
    }

    /// Creates an empty record of calls for the leader of `term`. Its calls get numbers that no earlier term has used,
    /// so that late answers to earlier calls are ignored.
    pub fn of(term: Term) -> Calls {
        Calls {
            next: term << CALLS_PER_TERM_BITS,
            ..Calls::default()
        }
    }

    pub fn budget(&mut self, starts: Starts, region: &str, elapsed: u64) -> &mut Budget {
        let budget = self.budgets.entry((starts, region.to_owned()));
        let calls = match starts {
            Starts::New => LAUNCH_CALLS,
            Starts::Again => START_CALLS,
        };
        budget.or_insert_with(|| Budget::new(elapsed, calls))
    }

    /// Schedules an early listing of a region's machines, to see whether a call has worked before that call is retried.
    /// If the last listing failed, its longer backoff stays in force.
    pub fn look_soon(&mut self, region: String, elapsed: u64) {
        let list = self.lists.entry(region).or_default();
        if list.failed == 0 {
            list.not_before = list.not_before.min(elapsed.saturating_add(LIST_SOON));
        }
    }

    /// Whether this launch's calls to the cloud may start machines that the cluster has not recorded yet.
    pub fn brings(&self, launch: LaunchId) -> Brings {
        match self.launches.get(&launch) {
            Some(one) if one.under_way => Brings::Machines,
            Some(one) if !one.unknown => Brings::Nothing,
            _ => Brings::Unknown,
        }
    }

    /// Launches whose calls to the cloud have failed so far, each with the number of failures and the cause of the
    /// last.
    pub fn hindered(&self) -> impl Iterator<Item = (LaunchId, (u32, Met))> {
        let tried = self.launches.iter();
        tried.filter_map(|(id, one)| Some((*id, (one.failed, one.met?))))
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
pub enum Brings {
    /// Yes: a call is under way, or its result is not applied yet.
    Machines,
    /// No: no call had an effect.
    Nothing,
    /// Unknown: a call got no answer, or an earlier leader may have made a call.
    Unknown,
}

/// Whether a spare machine is to be stopped or started; `None` if neither.
pub(crate) fn wants(machine: &Machine) -> Option<Spare> {
    let waits = |spare: &Spare| !matches!(spare, Spare::Stopped(..));
    machine.spare.filter(waits).filter(|_| machine.ending.is_none())
}
