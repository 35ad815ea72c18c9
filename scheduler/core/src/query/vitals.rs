//! What monitoring reads: the [`Vitals`] of the cluster, and how long photos and reports took.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::{Context, Overview, Query};
use crate::codec::health::explain_shortage;
use crate::leader::{Leader, Trouble};
use crate::reply::CommandError;
use crate::state::past::Lookup;
use crate::state::visits::REPORT;
use crate::state::{Doubts, LimitUse, Purpose, State, Subject};
use crate::types::{EnvId, JobId, ReplicaId, Time, WorkerId};

/// How many of an environment's undelivered reports are searched for the oldest one.
const UNDELIVERED_SEARCHED_MAX: u64 = 2_000;

/// How many recognisers the notes on memory name.
const MEMORY_NOTES_MAX: usize = 3;

/// The signs by which monitoring tells whether the cluster does its work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vitals {
    /// Photos, workers and machines.
    pub overview: Overview,
    /// For how long the cluster has run since the earliest deadline of a late photo.
    pub overdue: Duration,
    /// How many workers get little or no work because of a fault. Only the leader knows.
    pub unhealthy_workers: Option<u64>,
    /// Reports that wait to be sent, for each environment that has some.
    pub undelivered: BTreeMap<String, Undelivered>,
    /// For each environment whose programs have valid tokens: when the first of them expires.
    pub token_expiry: BTreeMap<String, Time>,
    /// For how long the cluster has run since the last backup; `None`: none is known.
    pub backup_age: Option<Duration>,
    /// True while a person has frozen launches.
    pub is_frozen: bool,
    /// True while a brake stops launches.
    pub is_braked: bool,
    /// True while photos will be late, and no machine may be bought for them.
    pub is_short: bool,
    /// How much of each limit is used.
    pub limits: Vec<LimitUse>,
    /// What keeps failing. Only the leader knows.
    pub troubles: Vec<Trouble>,
    /// The parts of the cloud that are avoided.
    pub doubts: Doubts,
    /// What an operator should know, although it raises no alarm by itself.
    pub notes: Vec<String>,
}

/// The reports of one environment that wait to be sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Undelivered {
    /// How many there are.
    pub reports: u64,
    /// The age of the oldest, without the times in which the cluster did not run.
    pub age: Duration,
}

/// The [`Vitals`], and the servers that the leader does not hear, except the one that a roll is replacing.
#[derive(Clone, Debug)]
pub struct GetVitals;

impl Query for GetVitals {
    type Output = (Vitals, Vec<ReplicaId>);

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let mut members = super::ListMembers.run(cx)?.members;
        if let Some(roll) = cx.state.rolls.active() {
            members.retain(|server| !roll.replaces(&server.member.peer));
        }
        let silent = members.iter().filter(|one| !one.alive).map(|one| one.id);
        Ok((Vitals::of(cx), silent.collect()))
    }
}

impl Vitals {
    pub(crate) fn of(cx: &Context<'_>) -> Vitals {
        let (state, now) = (cx.state, cx.estimated_now);
        let control = state.control.stored();
        Vitals {
            overview: Overview::of(state, now),
            overdue: overdue(state, now),
            unhealthy_workers: cx.leader.map(|leader| unhealthy_workers(state, leader)),
            undelivered: undelivered(state, now),
            token_expiry: token_expiry(state, now),
            backup_age: state.meta().last_backup.map(|at| ran_since(state, at, now)),
            is_frozen: control.is_some_and(|control| control.frozen.is_some()),
            is_braked: control.is_some_and(|control| control.brake.is_some()),
            is_short: control.is_some_and(|control| control.shortage.is_some()),
            limits: state.limit_use(),
            troubles: cx
                .leader
                .map(|leader| leader.troubles(state, now))
                .unwrap_or_default(),
            doubts: cx.doubts(),
            notes: notes(state),
        }
    }
}

/// Why nothing is bought, and which recognisers get more memory than their jobs ask for.
fn notes(state: &State) -> Vec<String> {
    let control = state.control.stored();
    let shortage = control.and_then(|control| Some(explain_shortage(control.shortage?.0.why, control)));
    let memory = state.learnt_memories().map(|(env, recogniser, learnt)| {
        let (environment, mib) = (state.environment_name(env), learnt.mib);
        format!(
            "{recogniser} ran out of memory in environment {environment}, so it gets {mib} MiB; \
             raise `memory_mib` in its manifest"
        )
    });
    shortage
        .into_iter()
        .chain(memory.take(MEMORY_NOTES_MAX))
        .collect()
}

fn since(then: Time, now: Time) -> Duration {
    Duration::from_micros(now.0.saturating_sub(then.0))
}

/// For how long the cluster has run since `then`. A weekend's sleep must raise no alarm.
fn ran_since(state: &State, then: Time, now: Time) -> Duration {
    since(state.outages.uptime(then), state.outages.uptime(now))
}

fn overdue(state: &State, now: Time) -> Duration {
    let jobs = &state.jobs;
    let deadlines = jobs
        .unended_specs()
        .filter_map(|spec| jobs.unended(spec).next()?.0);
    deadlines
        .min()
        .map_or(Duration::ZERO, |due| ran_since(state, due.min(now), now))
}

fn unhealthy_workers(state: &State, leader: &Leader) -> u64 {
    let fails = |id: WorkerId| {
        leader
            .health
            .workers
            .of(id)
            .is_some_and(|one| one.worst().is_some())
    };
    let is_full = |id: WorkerId| leader.heard.get(&id).is_some_and(|heard| heard.full);
    let live = state.workers.iter_live();
    live.filter(|(id, _)| fails(*id) || is_full(*id)).count() as u64
}

fn undelivered(state: &State, now: Time) -> BTreeMap<String, Undelivered> {
    let mut all: BTreeMap<EnvId, Undelivered> = BTreeMap::new();
    for key in state.documents.unsent().filter(|key| key.1.starts_with(REPORT)) {
        let sum = all.entry(key.0).or_default();
        sum.reports += 1;
        if sum.reports <= UNDELIVERED_SEARCHED_MAX
            && let Some(report) = state.documents.table.get(key)
        {
            sum.age = sum.age.max(ran_since(state, report.at, now));
        }
    }
    let named = |(env, sum)| Some((state.environments.get(env)?.name.clone(), sum));
    all.into_iter().filter_map(named).collect()
}

fn token_expiry(state: &State, now: Time) -> BTreeMap<String, Time> {
    let access = state.access();
    let mut first: BTreeMap<String, Time> = BTreeMap::new();
    for (_, secret) in access.secrets().filter(|(_, secret)| secret.is_valid(now)) {
        if let Purpose::Bearer(user @ Subject::User { environment, .. }) = &secret.purpose
            && access
                .holders
                .get(user)
                .is_some_and(|one| one.accepts_secret(secret))
        {
            let at = first.entry(environment.clone()).or_insert(secret.expires);
            *at = secret.expires.min(*at);
        }
    }
    first
}

/// Photos that arrived together and got their results together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Latency {
    /// How many photos.
    pub photos: u64,
    /// Time from their arrival to their results.
    pub took: Duration,
    /// True if their deadline had passed.
    pub is_late: bool,
}

impl State {
    /// How long these tasks of a job took, if their results were recorded `at` that time: one item for each append.
    pub fn latencies(
        &self,
        env: EnvId,
        id: JobId,
        mut tasks: Range<u64>,
        at: Time,
    ) -> impl Iterator<Item = Latency> {
        let job = self.jobs.get_in(env, id);
        std::iter::from_fn(move || {
            let (first, append) = self.jobs.append_of(env, id, tasks.start)?;
            let end = tasks.end.min(first + append.count);
            let photos = end.checked_sub(tasks.start).filter(|photos| *photos > 0)?;
            tasks.start = end;
            Some(Latency {
                photos,
                took: since(append.arrived.unwrap_or(job?.opened), at),
                is_late: append.due.is_some_and(|due| due < at),
            })
        })
    }

    /// Time from the arrival of a visit's last photo until `at`; `None` if it has no photo.
    pub fn since_last_photo(&self, env: EnvId, visit: &str, at: Time) -> Option<Duration> {
        let arrivals = self.visits.jobs(env, visit).filter_map(|id| {
            let (_, last) = self.jobs.append_of(env, id, u64::MAX)?;
            last.arrived.or_else(|| Some(self.jobs.get_in(env, id)?.opened))
        });
        arrivals.max().map(|last| since(last, at))
    }
}
