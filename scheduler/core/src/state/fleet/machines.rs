//! Machines that the cluster has bought, from the moment at which it learns of them until long after they ended, with
//! what they cost. Start with [`Machine`].

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::limits::{BILLED_MIN, MACHINES_GONE_KEPT, RECLAIM_LATE};
use crate::policy::bill::{Bill, HOUR, Terms};
use crate::records::Added;
use crate::records::table::Table;
use crate::types::{EnvId, InstanceId, LaunchId, Market, MicroUsd, Pool, Time, WorkerId};
use crate::version::STARTS;

/// Why a machine is to be terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EndReason {
    /// The machine is idle, and keeping it costs more than it is likely to save.
    Idle,
    /// Other machines do the machine's work for less, or its spot pool is too expensive.
    Overpriced,
    /// The machine exceeds a cap of the policy: on machines, vCPUs or spending.
    Cap,
    /// The machine's agent did not join in time, or the machine stopped by itself before its agent joined.
    NeverJoined,
    /// The machine's agent drained and has finished its work.
    Drained,
    /// The machine's agent said good-bye and left.
    Left,
    /// The machine's agent was lost and has not come back.
    Silent,
    /// No launch of this cluster asked for the machine. Or the machine appeared after its launch's outcome was
    /// recorded, and the caps have no room for it.
    Orphan,
    /// A person asked to terminate the machine. No command does this yet.
    Asked,
    /// The machine was kept stopped for a burst and is not needed any more, or the cloud did not stop it in time.
    Spare,
    /// The machine is not of the generation of workers that is in force.
    Outdated,
    /// The machine does not read photos that others read. From version [`HEALTH`](crate::version::HEALTH) on.
    Unhealthy,
}

/// How a machine ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Termination {
    /// The cluster terminated the machine.
    Ended,
    /// EC2 took the machine back.
    Reclaimed,
    /// The machine ended by itself, or somebody outside the cluster terminated it.
    ByItself,
}

/// The state of a spare: a machine that is kept stopped for a burst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Spare {
    /// The cluster decided at this time to stop the machine.
    Stopping(Time),
    /// The machine has been stopped since this time, as the cloud says.
    Stopped(Time),
    /// The cluster decided to start the machine again: when it decided so, and when the machine had stopped.
    Starting(Time, Time),
}

/// The cost of a machine for a period. Money in millionths of USD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Charge {
    /// Beginning of the period that the cost is for.
    pub from: Time,
    /// End of the period that the cost is for.
    pub to: Time,
    /// How long the machine ran in the period, in µs.
    pub ran: u64,
    /// What the machine cost in the period, in millionths of USD.
    pub money: u64,
    /// What the machine would have cost at its highest possible price: for spot, the on-demand price.
    pub at_most: u64,
}

/// A machine that the cluster has bought.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The launch that started the machine. For an orphan (an unwanted machine), the launch id in its EC2 tag.
    pub launch: LaunchId,
    /// The environment for whose photos the machine was bought or last started. `EnvId(0)` if there is no such
    /// environment, or if the machine is stopped.
    pub env: EnvId,
    /// The machine's pool: region, zone, type and market.
    pub pool: Pool,
    /// The machine's vCPUs, as EC2's account quotas count them. This field, `bound` and `price` are 0 if the launch did
    /// not ask for this kind of machine.
    pub vcpus: u32,
    /// Upper bound of the machine's price, in millionths of USD an hour: for spot, the on-demand price.
    pub bound: MicroUsd,
    /// The machine's current price, in millionths of USD an hour.
    pub price: MicroUsd,
    /// When the newest recorded price (`price` or `next_price`) came into force in the market. The cluster may record a
    /// price later, and still charges it from this time on.
    pub priced: Time,
    /// If the billing terms fix the price for each hour that a machine runs: when the machine's next hour begins, and
    /// the price of that hour. `None`: the price stays the same.
    pub next_price: Option<(Time, MicroUsd)>,
    /// When the machine's launch was committed.
    pub wanted: Time,
    /// When the cluster first knew of the machine.
    pub known: Time,
    /// When the machine began to run, as the cloud says; `None`: it does not run yet, or has stopped. Its price is
    /// charged from here on.
    pub running: Option<Time>,
    /// The last session of the machine's agent, and when the agent joined; `None`: it has not joined since the machine
    /// started.
    pub joined: Option<(WorkerId, Time)>,
    /// When the machine was given its first photos since it started.
    pub first_assigned: Option<Time>,
    /// The time of the first successful result since the machine started.
    pub first_result: Option<Time>,
    /// When EC2 will take the machine back, if it gave notice.
    pub notice: Option<Time>,
    /// If the machine is to be terminated: why, and when that was decided.
    pub ending: Option<(EndReason, Time)>,
    /// Whether the machine is stopped, or is to be stopped or started again; `None`: none of these.
    pub spare: Option<Spare>,
    /// When the machine last stopped, as the cloud says.
    pub stopped: Option<Time>,
    /// When the machine was last restarted after a stop. If the cluster restarted it: the time of that decision. If
    /// somebody else did: the start time that the cloud reports, or when its agent joined if the cluster heard that
    /// first.
    pub restarted: Option<Time>,
    /// If the machine has ended: how, and when.
    pub gone: Option<(Termination, Time)>,
    /// What the machine cost up to `paid_to`, in millionths of USD. This amount is in the books.
    pub paid: u64,
    /// The time up to which the machine's cost is in the books.
    pub paid_to: Time,
    /// The part of the machine's cost since `paid_to` that is already charged to environments, for photos that it
    /// processed. In millionths of USD.
    pub used: u64,
    /// True if the machine has no public address.
    #[serde(default, with = "Added::<11, 5>")]
    pub is_private: bool,
}

impl Machine {
    /// True until the machine has ended.
    pub fn is_live(&self) -> bool {
        self.gone.is_none()
    }

    /// When the cluster asked for the machine, or for its last restart.
    pub fn asked(&self) -> Time {
        self.restarted.unwrap_or(self.wanted)
    }

    /// How far a live machine is, in a word for people.
    pub fn stage(&self) -> &'static str {
        if self.ending.is_some() {
            "ending"
        } else if self.notice.is_some() {
            "noticed"
        } else if matches!(self.spare, Some(Spare::Stopping(_))) {
            "stopping"
        } else if matches!(self.spare, Some(Spare::Stopped(..))) {
            "stopped"
        } else if self.spare.is_some() {
            "starting"
        } else if self.joined.is_some() {
            "serving"
        } else if self.running.is_some() {
            "booting"
        } else {
            "pending"
        }
    }

    /// True if the machine is to be terminated as an orphan ([`EndReason::Orphan`]).
    pub fn is_orphan(&self) -> bool {
        matches!(self.ending, Some((EndReason::Orphan, _)))
    }

    /// True if the machine works or will work: it is not ended, ending, stopped or about to stop, and EC2 has not
    /// announced that it will take the machine back. Its agent may be draining.
    pub fn is_useful(&self) -> bool {
        self.gone.is_none() && self.ending.is_none() && self.notice.is_none() && !self.is_parked()
    }

    /// True if the machine is stopped or about to stop: it gets no work.
    pub fn is_parked(&self) -> bool {
        matches!(self.spare, Some(Spare::Stopping(_) | Spare::Stopped(..)))
    }

    /// True if the machine is stopped and may be started again.
    pub fn is_stopped(&self) -> bool {
        matches!(self.spare, Some(Spare::Stopped(..))) && self.ending.is_none() && self.is_live()
    }

    /// The machine's cost between two instants, as far as it is not in the books yet.
    pub fn charge(&self, terms: &Terms, from: Time, to: Time) -> Charge {
        let terms = &terms.of_machine(self.is_private);
        let from = from.max(self.paid_to);
        let us = to.0.saturating_sub(from.0);
        let (ran, now, max) = match (self.gone, self.running, self.spare) {
            (None, Some(_), _) => (us, self.runs(terms, from, us), terms.running_cost(self.bound, us)),
            (None, None, Some(_)) => (0, terms.stopped_cost(us), terms.stopped_cost(us)),
            _ => (0, Bill::default(), Bill::default()),
        };
        Charge {
            from,
            to: to.max(from),
            ran,
            money: now.total(),
            at_most: max.total(),
        }
    }

    fn runs(&self, terms: &Terms, from: Time, us: u64) -> Bill {
        let Some((at, price)) = self.next_price else {
            return terms.running_cost(self.price, us);
        };
        let before = at.0.saturating_sub(from.0).min(us);
        let mut bill = terms.running_cost(self.price, before);
        bill += terms.running_cost(price, us - before);
        bill
    }

    /// The time from which this machine is charged a price that came into force at `from`. This is `from` itself, or
    /// the beginning of the machine's next hour if the billing terms fix prices by the hour.
    pub fn priced_from(&self, terms: &Terms, from: Time) -> Time {
        match self.running.filter(|began| terms.hourly && *began < from) {
            Some(began) => Time(began.0 + (from.0 - began.0).div_ceil(HOUR) * HOUR),
            None => from,
        }
    }

    /// True if only the machine's volume and address are charged, because EC2 took the machine back soon after its
    /// start.
    pub fn is_free(&self, terms: &Terms) -> bool {
        let (Some(from), Some((Termination::Reclaimed, at))) = (self.running, self.gone) else {
            return false;
        };
        self.pool.market == Market::Spot && terms.is_free(at.0.saturating_sub(from.0))
    }

    /// True while the cluster should wait for EC2 to take this spot machine back, instead of terminating it. That is so
    /// if EC2 has given notice and will charge nothing: under some billing terms, a machine is free if EC2 takes it
    /// back in its first hour, but not if the cluster terminates it. The cluster waits at most [`RECLAIM_LATE`] beyond
    /// the time in the notice.
    pub fn is_left_to_cloud(&self, terms: &Terms, now: Time) -> bool {
        let Some(ends) = self.notice.filter(|_| self.pool.market == Market::Spot) else {
            return false;
        };
        let began = self.running.unwrap_or(self.known);
        terms.is_free(ends.0.saturating_sub(began.0)) && now.0 < ends.0.saturating_add(RECLAIM_LATE)
    }

    /// Records that the stopped machine runs again. The machine is known to have started no later than `seen`. If
    /// somebody outside the cluster started it, `seen` serves as its start time.
    pub(super) fn restart(&mut self, seen: Time, version: u16) {
        let by_cluster = matches!(self.spare, Some(Spare::Starting(..)));
        // If the cluster's version is below `STARTS`, a restart from outside keeps an existing `restarted` time.
        if !by_cluster && version >= STARTS || self.restarted.is_none() {
            self.restarted = Some(seen);
        }
        self.spare = None;
    }

    /// Whether the cluster may terminate the machine after its agent has failed to join, has finished, or was lost. It
    /// may not if the machine is already marked for termination, is stopped, is about to stop, or is [left to
    /// EC2](Self::is_left_to_cloud).
    pub fn may_end(&self, terms: &Terms, now: Time) -> bool {
        self.ending.is_none() && !self.is_parked() && !self.is_left_to_cloud(terms, now)
    }

    /// True if the machine's agent never joined, although nobody stopped the machine or took it back.
    pub fn never_joined(&self) -> bool {
        self.joined.is_none() && self.notice.is_none() && self.stopped.is_none()
    }

    /// The end of the machine's minimum billing period. The period begins when the machine began to run, as the cloud
    /// says. If that is not known, the fallbacks are, in order: when it was restarted, when its agent joined, and when
    /// the cluster first knew of it.
    pub fn paid_for_until(&self) -> Time {
        let joined = self.joined.map(|(_, at)| at);
        let began = self.running.or(self.restarted).or(joined).unwrap_or(self.known);
        Time(began.0.saturating_add(BILLED_MIN))
    }
}

/// All machines that are remembered.
pub struct Machines {
    pub(crate) table: Table<InstanceId, Machine>,
    live: BTreeSet<InstanceId>,
    /// Ended machines, by the time of their end.
    ended: BTreeSet<(Time, InstanceId)>,
    workers: BTreeMap<WorkerId, InstanceId>,
    changes: u64,
}

impl Machines {
    pub(crate) fn new(number: u8) -> Self {
        Machines {
            table: Table::new(number),
            live: BTreeSet::new(),
            ended: BTreeSet::new(),
            workers: BTreeMap::new(),
            changes: 1,
        }
    }

    /// A number that rises whenever a machine may have changed, so that callers know when their cached results are out
    /// of date. It is not replicated.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// The machine with this id, if it is remembered.
    pub fn get(&self, id: &InstanceId) -> Option<&Machine> {
        self.table.get(id)
    }

    /// The bought machine whose agent's latest session is `worker`, if there is one.
    pub fn of_worker(&self, worker: WorkerId) -> Option<(&InstanceId, &Machine)> {
        let id = self.workers.get(&worker)?;
        Some((id, self.table.get(id)?))
    }

    /// All machines that are remembered, by id.
    pub fn iter(&self) -> impl Iterator<Item = (&InstanceId, &Machine)> {
        self.table.iter()
    }

    /// Machines that have not ended, by id.
    pub fn live(&self) -> impl Iterator<Item = (&InstanceId, &Machine)> {
        self.live
            .iter()
            .map(|id| (id, self.table.get(id).expect("indexed")))
    }

    /// Remembered machines that have ended since `from`, the earliest first.
    pub fn ended_since(&self, from: Time) -> impl Iterator<Item = (&InstanceId, &Machine)> {
        let since = self.ended.range((from, InstanceId(String::new()))..);
        since.map(|(_, id)| (id, self.table.get(id).expect("indexed")))
    }

    /// How many machines have not ended.
    pub fn live_count(&self) -> usize {
        self.live.len()
    }

    pub(crate) fn insert(&mut self, id: InstanceId, machine: Machine) {
        self.changes += 1;
        self.live.insert(id.clone());
        self.table.insert(id, machine);
    }

    /// Mutable access to a machine. Do not change `gone` or `joined` here: the functions below do that, and update
    /// the indexes too.
    pub(crate) fn get_mut(&mut self, id: &InstanceId) -> Option<&mut Machine> {
        self.changes += 1;
        self.table.get_mut(id)
    }

    /// Adds to [`Machine::used`]. Each result does that, so it does not count among the [changes](Self::changes).
    pub(crate) fn count_used(&mut self, id: &InstanceId, money: u64) {
        self.table.get_mut(id).expect("just found").used += money;
    }

    /// Records that a machine's agent joined.
    pub(crate) fn join(&mut self, id: &InstanceId, worker: WorkerId, at: Time) {
        self.changes += 1;
        let machine = self.table.get_mut(id).expect("just found");
        if let Some((before, _)) = machine.joined.replace((worker, at)) {
            self.workers.remove(&before);
        }
        self.workers.insert(worker, id.clone());
    }

    /// Removes the agent's session from the record of a machine that has stopped.
    pub(crate) fn unjoin(&mut self, id: &InstanceId) {
        self.changes += 1;
        let machine = self.table.get_mut(id).expect("just found");
        if let Some((worker, _)) = machine.joined.take() {
            self.workers.remove(&worker);
        }
        (machine.first_assigned, machine.first_result) = (None, None);
    }

    /// Records that a machine has ended. Forgets the oldest ended machine if there are too many, and returns its id.
    pub(crate) fn end(&mut self, id: &InstanceId, how: Termination, at: Time) -> Option<InstanceId> {
        self.changes += 1;
        let machine = self.table.get_mut(id).expect("just found");
        machine.gone = Some((how, at));
        self.live.remove(id);
        self.ended.insert((at, id.clone()));
        if self.ended.len() <= MACHINES_GONE_KEPT {
            return None;
        }
        let (_, oldest) = self.ended.pop_first()?;
        let gone = self.table.remove(&oldest).expect("indexed");
        gone.joined.map(|(worker, _)| self.workers.remove(&worker));
        Some(oldest)
    }

    pub(crate) fn reindex(&mut self) {
        self.changes += 1;
        (self.live, self.ended, self.workers) = self.indexes();
    }

    #[allow(clippy::type_complexity)]
    fn indexes(
        &self,
    ) -> (
        BTreeSet<InstanceId>,
        BTreeSet<(Time, InstanceId)>,
        BTreeMap<WorkerId, InstanceId>,
    ) {
        let live = self.table.iter().filter(|(_, machine)| machine.is_live());
        let ended = self
            .table
            .iter()
            .filter_map(|(id, machine)| Some((machine.gone?.1, id.clone())));
        let workers = self
            .table
            .iter()
            .filter_map(|(id, machine)| Some((machine.joined?.0, id.clone())));
        (
            live.map(|(id, _)| id.clone()).collect(),
            ended.collect(),
            workers.collect(),
        )
    }

    pub(crate) fn check(&self) {
        self.table.check();
        let (live, ended, workers) = self.indexes();
        assert!(
            live == self.live && ended == self.ended && workers == self.workers,
            "indexes of machines"
        );
        for (id, machine) in self.table.iter() {
            assert!(id.is_valid() && machine.price <= machine.bound, "machine {id}");
            assert!(
                machine.next_price.is_none_or(|(_, price)| price <= machine.bound),
                "machine {id}"
            );
            assert!(machine.wanted <= machine.known, "machine {id}");
            assert!(
                machine.running.is_some()
                    || machine.paid == 0
                    || machine.restarted.is_some()
                    || machine.spare.is_some(),
                "machine {id} is paid for and never ran"
            );
            assert!(
                machine.spare.is_none() || machine.pool.market == Market::OnDemand,
                "machine {id} rests and is not on demand"
            );
            assert!(
                !machine.is_stopped() || machine.joined.is_none() && machine.running.is_none(),
                "machine {id} has stopped and works"
            );
            assert!(
                machine.running.is_none_or(|from| machine.paid_to >= from),
                "machine {id}"
            );
        }
    }
}
