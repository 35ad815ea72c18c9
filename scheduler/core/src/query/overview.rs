//! Counts of photos, workers, machines and money, by environment and region. Start with [`Overview::of`].

use std::collections::BTreeMap;

use crate::policy::bill::HOUR;
use crate::state::fleet::spend::{day_of, hour_of, hours_of_day};
use crate::state::{Machine, SessionState, State, Termination};
use crate::types::{EnvId, JobId, Pool, SECOND, SpecId, Time, WorkerId};

/// How many waiting jobs, the oldest first, are searched for the oldest photo of each spec. The age of a spec with no
/// job among them is that of the job at the head of its queue.
const OLDEST_JOBS_MAX: usize = 20_000;
/// How long a machine that EC2 took back still counts in [`PoolUsage::states`], in µs.
const RECLAIMED_SHOWN: u64 = 120 * SECOND;

/// What the cluster is doing at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overview {
    /// The whole cluster.
    pub total: Share,
    /// Each environment, by name. Its share says nothing about the others.
    pub environments: BTreeMap<String, Share>,
}

/// The work and the machines of the cluster, or of one environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Share {
    /// All regions together.
    pub usage: Usage,
    /// By region; the empty name stands for none. Waiting and late photos count where they are stored, all else where
    /// the machine is.
    pub regions: BTreeMap<String, Usage>,
    /// The bought machines, by pool.
    pub pools: BTreeMap<Pool, PoolUsage>,
    /// Jobs that have not ended.
    pub jobs: u64,
    /// Millionths of USD spent in this day (UTC).
    pub spent_today: u64,
    /// Millionths of USD spent in this clock hour. 0 for an environment, whose books have no hours.
    pub spent_hour: u64,
}

/// Photos, and what works on them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Photos that no worker holds.
    pub waiting: u64,
    /// The waiting photos that wait because their environment sleeps. They do not count for `oldest_age`.
    pub held: u64,
    /// Photos that workers hold.
    pub running: u64,
    /// Photos that have not ended although their deadline has passed, to the second.
    pub late: u64,
    /// The age of the oldest photo in the queue, in µs. Photos without a deadline of their own are as old as their job.
    pub oldest_age: u64,
    /// µs from that photo's arrival to its deadline, if it has one.
    pub oldest_allowed: Option<u64>,
    /// Live workers; of an environment, those that hold its photos.
    pub workers: u64,
    /// Bought machines that have not ended; of an environment, those that were bought for it.
    pub machines: u64,
    /// What these machines cost, in millionths of USD an hour.
    pub per_hour: u64,
}

/// The bought machines of one pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PoolUsage {
    /// Machines that have not ended.
    pub machines: u64,
    /// Machines by [`machine_state`], with those that EC2 has just taken back.
    pub states: BTreeMap<&'static str, u64>,
    /// What the machines cost, in millionths of USD an hour.
    pub per_hour: u64,
}

/// [`Machine::stage`], or one of `draining`, `reclaimed` and `ended`.
pub fn machine_state(state: &State, machine: &Machine) -> &'static str {
    let worker = || state.workers.get(machine.joined?.0);
    match (machine.gone, machine.stage()) {
        (Some((Termination::Reclaimed, _)), _) => "reclaimed",
        (Some(_), _) => "ended",
        (None, "serving") if worker().is_some_and(|one| one.state == SessionState::Draining) => "draining",
        (None, stage) => stage,
    }
}

impl Share {
    /// Changes the usage of a region and that of all regions alike.
    fn count(&mut self, region: &str, change: impl Fn(&mut Usage)) {
        change(&mut self.usage);
        match self.regions.get_mut(region) {
            Some(usage) => change(usage),
            None => change(self.regions.entry(region.to_owned()).or_default()),
        }
    }

    fn count_pool(&mut self, pool: &Pool, part: &PoolUsage) {
        let sum = self.pools.entry(pool.clone()).or_default();
        sum.machines += part.machines;
        sum.per_hour = sum.per_hour.saturating_add(part.per_hour);
        for (state, count) in &part.states {
            *sum.states.entry(state).or_default() += count;
        }
        self.count(&pool.region, |usage| {
            usage.machines += part.machines;
            usage.per_hour = usage.per_hour.saturating_add(part.per_hour);
        });
    }
}

/// An overview while it is being counted.
struct Counter<'a> {
    state: &'a State,
    now: Time,
    total: Share,
    environments: BTreeMap<EnvId, Share>,
}

impl Overview {
    /// Counts in one pass each over the workers, the machines, the runs, and the seconds in which photos are due.
    pub fn of(state: &State, now: Time) -> Overview {
        let mut counter = Counter {
            state,
            now,
            total: Share::default(),
            environments: BTreeMap::new(),
        };
        counter.books();
        let running = counter.workers();
        counter.backlog(&running);
        counter.machines();
        let shares = state.environments.iter().zip(counter.environments.into_values());
        Overview {
            total: counter.total,
            environments: shares
                .map(|((_, one), share)| (one.name.clone(), share))
                .collect(),
        }
    }
}

impl Counter<'_> {
    fn books(&mut self) {
        let (state, now) = (self.state, self.now);
        self.total.spent_hour = state.spend.sum(hour_of(now)..=hour_of(now)).money;
        self.total.spent_today = state.spend.sum(hours_of_day(now)).money;
        for (id, one) in state.environments.iter() {
            let share = self.environments.entry(id).or_default();
            share.jobs = one.jobs;
            share.spent_today = if one.day.0 == day_of(now) { one.day.1 } else { 0 };
            self.total.jobs += one.jobs;
        }
    }

    /// Counts workers and what they hold. Returns the number of running photos of each spec.
    fn workers(&mut self) -> BTreeMap<SpecId, u64> {
        let state = self.state;
        let mut running: BTreeMap<SpecId, u64> = BTreeMap::new();
        for (env, share) in &mut self.environments {
            let mut held: BTreeMap<WorkerId, u64> = BTreeMap::new();
            for (key, run) in state.runs.of_env(*env) {
                let photos = key.last - run.first + 1;
                *running.entry(run.spec).or_default() += photos;
                *held.entry(run.worker).or_default() += photos;
            }
            for (worker, photos) in held {
                let worker = state.workers.get(worker);
                share.count(worker.map_or("", |one| &one.join.pool.region), |usage| {
                    usage.workers += 1;
                    usage.running += photos;
                });
            }
            for (region, own) in &share.regions {
                self.total.count(region, |usage| usage.running += own.running);
            }
        }
        for (_, worker) in state.workers.iter().filter(|(_, one)| one.state.is_live()) {
            self.total
                .count(&worker.join.pool.region, |usage| usage.workers += 1);
        }
        running
    }

    fn backlog(&mut self, running: &BTreeMap<SpecId, u64>) {
        let (state, now) = (self.state, self.now);
        let queued = state.jobs.queued_specs().count();
        let mut oldest: BTreeMap<SpecId, JobId> = BTreeMap::new();
        for (job, spec) in state.jobs.queued_by_age().take(OLDEST_JOBS_MAX) {
            oldest.entry(spec).or_insert(job);
            if oldest.len() == queued {
                break;
            }
        }
        for id in state.jobs.unended_specs() {
            let (Some(spec), Some(env)) = (state.specs.get(id), state.specs.home(id)) else {
                continue;
            };
            let (mut unended, mut late) = (0u64, 0);
            for (due, photos) in state.jobs.unended(id) {
                unended += photos;
                if due.is_some_and(|due| due.0.saturating_add(SECOND) <= now.0) {
                    late += photos;
                }
            }
            let waiting = unended.saturating_sub(running.get(&id).copied().unwrap_or(0));
            let head = state.jobs.queued(id).next().map(|(.., job)| job);
            let candidates = oldest.get(&id).copied().into_iter().chain(head);
            let is_held = state.held_until(id).is_some();
            let age = candidates
                .filter_map(|job| age_of(state, job, now))
                .max()
                .filter(|_| !is_held);
            let change = |usage: &mut Usage| {
                usage.waiting += waiting;
                usage.held += if is_held { waiting } else { 0 };
                usage.late += late;
                if let Some(age) = age.filter(|(age, _)| *age >= usage.oldest_age) {
                    (usage.oldest_age, usage.oldest_allowed) = age;
                }
            };
            self.total.count(&spec.region, change);
            if let Some(share) = self.environments.get_mut(&env) {
                share.count(&spec.region, change);
            }
        }
    }

    fn machines(&mut self) {
        let (state, now, terms) = (self.state, self.now, self.state.terms());
        let (hour, midnight) = (Time(hour_of(now) * HOUR), Time(hours_of_day(now).start() * HOUR));
        let mut groups: BTreeMap<(EnvId, &Pool), PoolUsage> = BTreeMap::new();
        let is_shown = |machine: &Machine| {
            machine.gone.is_none_or(|(how, at)| {
                how == Termination::Reclaimed && now.0.saturating_sub(at.0) <= RECLAIMED_SHOWN
            })
        };
        for (_, machine) in state.machines.iter().filter(|(_, one)| is_shown(one)) {
            let group = groups.entry((machine.env, &machine.pool)).or_default();
            *group.states.entry(machine_state(state, machine)).or_default() += 1;
            if !machine.is_live() {
                continue;
            }
            let per_hour = match (machine.running, machine.spare) {
                (Some(_), _) => terms
                    .of_machine(machine.is_private)
                    .running_cost(machine.price, HOUR)
                    .total(),
                (None, Some(_)) => terms.stopped_cost(HOUR).total(),
                (None, None) => 0,
            };
            group.machines += 1;
            group.per_hour = group.per_hour.saturating_add(per_hour);
            // Add what is not booked yet, as `State::spent` and `State::spent_by` do.
            let since = |from| machine.charge(&terms, from, now).money;
            let today = since(midnight);
            self.total.spent_hour = self.total.spent_hour.saturating_add(since(hour));
            self.total.spent_today = self.total.spent_today.saturating_add(today);
            if let Some(share) = self.environments.get_mut(&machine.env) {
                let idle = since(Time(0)).saturating_sub(machine.used);
                share.spent_today = share.spent_today.saturating_add(today.min(idle));
            }
        }
        for ((env, pool), group) in groups {
            self.total.count_pool(pool, &group);
            if let Some(share) = self.environments.get_mut(&env) {
                share.count_pool(pool, &group);
            }
        }
    }
}

/// The age of a queued job's first photo that no worker has had, and the time that it is allowed, in µs.
fn age_of(state: &State, id: JobId, now: Time) -> Option<(u64, Option<u64>)> {
    let (env, job) = state.jobs.get(id)?;
    let task = job.behind.first().map_or(job.fresh, |(from, _)| *from);
    let due = state.jobs.due(env, id, job, task);
    let held_until = state.specs.get(job.spec)?.held_until;
    let arrived = match (due, job.deadline_in) {
        (Some(due), Some(allowed)) => due.0.saturating_sub(allowed),
        _ => job.opened.0.max(held_until.map_or(0, |until| until.0)),
    };
    let allowed = due.map(|due| due.0.saturating_sub(arrived));
    Some((now.0.saturating_sub(arrived), allowed))
}
