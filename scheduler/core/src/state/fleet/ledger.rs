//! The cluster's own books: what machines cost, computed only by [`crate::policy::bill`]. A machine's cost is booked at
//! the latest when its price changes, and when the machine stops or ends. Queries add the cost that is not booked yet.
//! Start with [`State::ledger`] and [`State::pay`].
//!
//! While a photo occupies a slot of a machine, that slot's time is charged to the photo's environment. All other time
//! is charged to the environment that the machine was bought or last started for ([`Machine::env`]). If the machine has
//! no such environment, the time counts as shared cost ([`Ledger::shared`]).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::machines::{Charge, Machine};
use super::pools::PoolRecord;
use super::spend::{Hour, day_of, hour_of, hours_of_day, split};
use crate::limits::SPEND_HOURS_KEPT;
use crate::policy::bill::{HOUR, Terms};
use crate::state::State;
use crate::state::work::outcomes::EndedAttempts;
use crate::types::{EnvId, InstanceId, MicroUsd, Pool, Time};

/// The books at an instant, including costs that are not booked yet. Money in millionths of USD.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    /// Totals for each recent hour in which money was spent, photos were processed or a bill was recorded, oldest
    /// first. Each hour is identified by the number of hours since 1970.
    pub hours: Vec<(u64, Hour)>,
    /// Pools in which machines ran, with all that is remembered of each.
    pub pools: Vec<(Pool, PoolRecord)>,
    /// Each environment's name and its total cost of machines, in millionths of USD.
    pub environments: Vec<(String, u64)>,
    /// The cost that is charged to no environment, in millionths of USD: the idle time of machines that belong to no
    /// environment ([`Machine::env`]). If EC2 takes a machine back early and charges nothing for it, the refund is
    /// subtracted here and not from an environment's costs, so this number can be negative. Together with the
    /// environments' costs, it is all that machines ever cost.
    pub shared: i64,
}

fn signed(money: u64) -> i64 {
    i64::try_from(money).unwrap_or(i64::MAX)
}

/// The beginning of the day (UTC) of an instant.
fn midnight(at: Time) -> Time {
    Time(hours_of_day(at).start() * HOUR)
}

impl State {
    /// The billing terms of the policy in force.
    pub fn terms(&self) -> Terms {
        self.control
            .stored()
            .map_or_else(Terms::default, |control| control.policy.billing)
    }

    /// The spending of these hours up to `at`, including costs that are not booked yet.
    pub fn spent_in(&self, hours: RangeInclusive<u64>, at: Time) -> Hour {
        let terms = self.terms();
        let begins = Time(hours.start().saturating_mul(HOUR));
        let ends = Time(hours.end().saturating_add(1).saturating_mul(HOUR)).min(at);
        let mut sum = self.spend.sum(hours);
        for (_, machine) in self.machines.live() {
            let due = machine.charge(&terms, begins, ends);
            sum.money = sum.money.saturating_add(due.money);
            sum.at_most = sum.at_most.saturating_add(due.at_most);
        }
        sum
    }

    /// Spending in the hour and the day of `at`, up to `at`, including costs that are not booked yet. In millionths of
    /// USD.
    pub fn spent(&self, at: Time) -> (u64, u64) {
        let hour = hour_of(at);
        let of = |hours| self.spent_in(hours, at).money;
        (of(hour..=hour), of(hours_of_day(at)))
    }

    /// The books at an instant, including costs that are not booked yet.
    pub fn ledger(&self, at: Time) -> Ledger {
        let terms = self.terms();
        let mut hours: BTreeMap<u64, Hour> = self.spend.hours().map(|(hour, one)| (hour, *one)).collect();
        let used = self.pools.iter().filter(|(_, record)| record.at_most > 0);
        let mut pools: BTreeMap<Pool, PoolRecord> = used
            .map(|(pool, record)| (pool.clone(), record.clone()))
            .collect();
        let mut costs: BTreeMap<EnvId, u64> =
            self.environments.iter().map(|(id, one)| (id, one.cost)).collect();
        let mut shared = self.meta().shared;
        for (_, machine) in self.machines.live() {
            let due = machine.charge(&terms, Time(0), at);
            let parts = split(due.from, due.to, due.money).zip(split(due.from, due.to, due.at_most));
            for ((hour, money), (_, at_most)) in parts.filter(|_| due.at_most > 0) {
                let one = hours.entry(hour).or_default();
                one.money = one.money.saturating_add(money);
                one.at_most = one.at_most.saturating_add(at_most);
            }
            if due.at_most > 0 {
                let remembered = || self.pools.get(&machine.pool).cloned().unwrap_or_default();
                let record = pools.entry(machine.pool.clone()).or_insert_with(remembered);
                record.count(&due);
            }
            // The cost of the machine's idle time is charged to the machine's environment, if it has one.
            match (costs.get_mut(&machine.env), due.money.checked_sub(machine.used)) {
                (Some(cost), Some(own)) => *cost = cost.saturating_add(own),
                _ => shared += signed(due.money) - signed(machine.used),
            }
        }
        while hours.len() > SPEND_HOURS_KEPT {
            hours.pop_first();
        }
        let name = |id: EnvId| {
            self.environments
                .get(id)
                .map_or_else(String::new, |one| one.name.clone())
        };
        Ledger {
            hours: hours.into_iter().collect(),
            pools: pools.into_iter().collect(),
            environments: costs.into_iter().map(|(id, cost)| (name(id), cost)).collect(),
            shared,
        }
    }

    /// What an environment has spent on the day of `at`, in millionths of USD.
    pub fn spent_by(&self, env: EnvId, at: Time) -> u64 {
        let terms = self.terms();
        let booked = self.environments.get(env).map_or((0, 0), |one| one.day);
        let booked = if booked.0 == day_of(at) { booked.1 } else { 0 };
        let own = self.machines.live().filter(|(_, machine)| machine.env == env);
        own.fold(booked, |sum, (_, machine)| {
            sum.saturating_add(unused(machine, &terms, midnight(at), at).1)
        })
    }

    /// Books a machine's cost up to an instant.
    pub(crate) fn pay(&mut self, id: &InstanceId, to: Time) {
        let terms = self.terms();
        let Some(machine) = self.machines.get(id) else {
            return;
        };
        let due = machine.charge(&terms, Time(0), to);
        if due.ran == 0 && due.at_most == 0 {
            return;
        }
        let (own, today) = unused(machine, &terms, midnight(self.now()), to);
        let (env, pool) = (machine.env, machine.pool.clone());
        if let Some(machine) = self.machines.get_mut(id) {
            machine.used = machine.used.saturating_sub(due.money);
            machine.paid = machine.paid.saturating_add(due.money);
            machine.paid_to = due.to;
            if let Some((_, price)) = machine.next_price.take_if(|(at, _)| *at <= due.to) {
                machine.price = price;
            }
        }
        self.spend.record(due.from, due.to, due.money, due.at_most);
        self.pools.of(&pool, to).count(&due);
        self.count_spot_saving(env, id, own);
        self.charge(env, own, today);
    }

    /// Books the cost of all machines up to an instant.
    pub(crate) fn pay_all(&mut self, to: Time) {
        let live: Vec<InstanceId> = self.machines.live().map(|(id, _)| id.clone()).collect();
        live.iter().for_each(|id| self.pay(id, to));
    }

    /// Books the remaining cost of a machine that stopped or ended at the time `ended`. The cloud bills at least one
    /// minute for each start. If the end was reported late, any cost already booked beyond it is refunded.
    pub(crate) fn pay_last(&mut self, id: &InstanceId, ended: Time) {
        let Some(machine) = self.machines.get(id) else {
            return;
        };
        let until = match machine.running {
            Some(_) => ended.max(machine.paid_for_until()),
            None => ended,
        };
        self.pay(id, until);
        let terms = self.terms();
        let Some(machine) = self.machines.get_mut(id) else {
            return;
        };
        // If photos ended after their machine did, their environments were charged for more time than the machine ran.
        // Refund the excess to the machine's environment.
        let (env, more) = (machine.env, std::mem::take(&mut machine.used));
        let paid_to = machine.paid_to;
        machine.paid_to = paid_to.min(until);
        let beyond = machine.charge(&terms, until, paid_to);
        self.refund(env, more, until);
        if beyond.at_most > 0 {
            self.correct_cost(id, env, &beyond, 0);
        }
    }

    /// Refunds the booked cost of a spot machine if EC2 took it back so soon after its start that it is free. Its
    /// volume and its IP address are still charged.
    pub(crate) fn refund_reclaimed(&mut self, id: &InstanceId) {
        let terms = self.terms();
        let machine = self.machines.get(id).filter(|one| one.is_free(&terms));
        let Some((machine, from)) = machine.and_then(|one| Some((one, one.running?))) else {
            return;
        };
        let ran = machine.paid_to.0.saturating_sub(from.0);
        let beside = terms
            .of_machine(machine.is_private)
            .running_cost(MicroUsd(0), ran)
            .total();
        let free = Charge {
            from,
            to: machine.paid_to,
            ran: 0,
            money: machine.paid.saturating_sub(beside),
            at_most: 0,
        };
        self.correct_cost(id, EnvId::default(), &free, 0);
    }

    /// Corrects the booked cost of a machine for a period. `paid` is the wrong booking, and `instead` is the right
    /// amount. The environment `env` is charged or refunded the difference.
    pub(crate) fn correct_cost(&mut self, id: &InstanceId, env: EnvId, paid: &Charge, instead: u64) {
        let Some(machine) = self.machines.get_mut(id) else {
            return;
        };
        let less = paid.money.min(machine.paid);
        machine.paid = (machine.paid - less).saturating_add(instead);
        let pool = machine.pool.clone();
        self.spend.refund(paid.from, paid.to, less, paid.at_most);
        self.spend.record(paid.from, paid.to, instead, 0);
        let record = self.pools.of(&pool, paid.to);
        record.ran = record.ran.saturating_sub(paid.ran);
        record.paid = record.paid.saturating_sub(less).saturating_add(instead);
        record.at_most = record.at_most.saturating_sub(paid.at_most);
        match instead.checked_sub(less) {
            Some(more) => self.charge(env, more, more),
            None => self.refund(env, less - instead, paid.from),
        }
    }

    /// Charges the time that attempts took on a bought machine to their job and environment.
    pub(crate) fn count_cost(&mut self, ended: &EndedAttempts) {
        let Some((id, machine)) = self.machines.of_worker(ended.worker) else {
            return;
        };
        let took = self.machine_time(ended, machine);
        let terms = self.terms();
        let machine_terms = terms.of_machine(machine.is_private);
        let cost_of = |us| machine_terms.running_cost(machine.price, us).total();
        let unbooked = match (machine.running, machine.joined) {
            // The cloud's list can be minutes late. The machine has run at least since its agent joined.
            (None, Some((_, joined)))
                if machine.is_live() && self.version() >= crate::version::UNLISTED_COST =>
            {
                cost_of(self.now().0.saturating_sub(joined.0))
            }
            _ => machine.charge(&terms, Time(0), self.now()).money,
        };
        // The agent reports how long photos took, and may be wrong. So charge at most the part of the machine's cost
        // that is neither booked nor charged yet.
        let money = cost_of(took).min(unbooked.saturating_sub(machine.used));
        if money == 0 {
            return;
        }
        let id = id.clone();
        self.machines.count_used(&id, money);
        self.jobs.count_cost(ended.env, ended.job, money);
        self.count_version_cost(ended.env, ended.job, money);
        self.count_spot_saving(ended.env, &id, money);
        self.charge(ended.env, money, money);
    }

    /// The machine time that attempts took, in µs: the sum of their durations, divided by how many the machine makes at
    /// a time. Successful attempts are charged at least the instance type's measured time per photo, on average. This
    /// minimum is for simulations that run faster than real time, where agents report durations that are too short.
    fn machine_time(&self, ended: &EndedAttempts, machine: &Machine) -> u64 {
        let job = self
            .jobs
            .get_in(ended.env, ended.job)
            .filter(|_| self.version() >= crate::version::PUSH);
        let spec = job.and_then(|job| self.specs.get(job.spec));
        let join = self.workers.get(ended.worker).map(|worker| &worker.join);
        let slots = join.map_or(1, |join| {
            spec.map_or(join.slots.max(1), |spec| join.parallel(spec))
        });
        let each = ended
            .rows
            .iter()
            .map(|row| row.ended.0.saturating_sub(row.started.0));
        let took = each.fold(0, u64::saturating_add) / u64::from(slots);
        if ended.cause.is_some() {
            return took;
        }
        let measured = self
            .measures
            .get(&self.recogniser_of(ended), &machine.pool.instance_type);
        let photos = ended.rows.len();
        took.max(measured.map_or(0, |speed| speed.us_per_photo.saturating_mul(photos)))
    }

    /// Charges money to an environment. `today` is the part of it that belongs to the current day. If the environment
    /// does not exist, the money goes to [`Ledger::shared`].
    fn charge(&mut self, env: EnvId, money: u64, today: u64) {
        let day = day_of(self.now());
        if money > 0 && !self.environments.count_cost(env, money, (day, today)) {
            let meta = self.meta_mut();
            meta.shared = meta.shared.saturating_add(signed(money));
        }
    }

    /// Refunds money to an environment. `from` is the start of the period for which the money was charged. If the
    /// refund is larger than the environment's cost, the rest is subtracted from [`Ledger::shared`].
    fn refund(&mut self, env: EnvId, money: u64, from: Time) {
        if money == 0 {
            return;
        }
        let now = self.now();
        let today = if from < midnight(now) { 0 } else { money };
        let back = self.environments.refund(env, money, (day_of(now), today));
        if back < money {
            let meta = self.meta_mut();
            meta.shared = meta.shared.saturating_sub(signed(money - back));
        }
    }
}

/// The cost of a machine's idle time up to `to` that is not booked yet. The second number is an upper bound for the
/// part of that cost that arose after the time `day`.
fn unused(machine: &Machine, terms: &Terms, day: Time, to: Time) -> (u64, u64) {
    let all = machine.charge(terms, Time(0), to).money;
    let own = all.saturating_sub(machine.used);
    (own, machine.charge(terms, day, to).money.min(own))
}
