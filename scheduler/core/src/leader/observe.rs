//! Builds an [`Observation`] for the planner from the state and from what workers told this leader. Start with
//! [`observe`].

use std::collections::{BTreeMap, BTreeSet};

use crate::leader::health::failed_photos::FailedPhotos;
use crate::leader::health::streaks::WorkerFailures;
use crate::leader::pace::{Pace, credit};
use crate::limits::{CREDIT_TASKS_MAX, DELAYED_PER_JOB_MAX};
use crate::plan::PlacementLimits;
use crate::plan::observation::{Demand, Observation, Share, WorkerView};
use crate::state::State;
use crate::state::work::jobs::{Job, QueueKey};
use crate::state::work::worker_load::in_use;
use crate::state::work::workers::{SessionState, Worker};
use crate::types::{EnvId, JobId, Resources, SpecId, Time, WorkerId};

pub mod fleet;
mod history;
pub mod quoted;
mod running;
pub mod tails;
mod urgent;
mod versions;

use tails::{Cursors, LoadedWorker};

/// What the leader knows of a worker that may take work.
#[derive(Clone, Copy, Debug, Default)]
pub struct WorkerInfo<'a> {
    /// How fast the worker is, if it has reported that.
    pub pace: Option<&'a Pace>,
    /// How far the worker is in its runs, if it has reported that on its current stream.
    pub cursors: Option<&'a Cursors>,
    /// The specs whose photos fail on the worker, if any.
    pub failures: Option<&'a WorkerFailures>,
    /// True if the worker's machine has a raised risk of being taken back.
    pub at_risk: bool,
    /// True if the worker gets no more photos, because its machine is sick.
    pub is_condemned: bool,
    /// µs since the leader's server started.
    pub elapsed: u64,
}

impl WorkerInfo<'_> {
    /// The number of the worker's photos that wait for their source, and the resources that they would need. They take
    /// no credit, so that they keep no other photos away. At most [`CREDIT_TASKS_MAX`] count as such.
    fn delayed(&self, state: &State, id: WorkerId) -> (u32, Resources) {
        let (mut sum, mut resources) = (0, Resources::default());
        let Some(cursors) = self.cursors.filter(|cursors| !cursors.delayed.is_empty()) else {
            return (sum, resources);
        };
        // The report may be older than the runs, so count only photos that the worker still holds.
        let mut reported = cursors.delayed.clone();
        for (key, run) in state.runs.of_worker(id) {
            if let (Some(left), Some(spec)) = (reported.get_mut(&key.job), state.specs.get(run.spec)) {
                let in_run = u32::try_from(key.last - run.first + 1).unwrap_or(u32::MAX);
                let count = in_run.min(*left).min(CREDIT_TASKS_MAX - sum);
                *left -= count;
                sum += count;
                resources = resources.plus(&spec.photo_resources().times(count));
            }
        }
        (sum, resources)
    }

    /// True while the worker gets no photos of a spec because they fail there and succeed elsewhere.
    fn is_paused(&self, spec: SpecId) -> bool {
        self.is_condemned
            || self
                .failures
                .is_some_and(|trouble| trouble.is_paused(spec, self.elapsed))
    }

    /// True if the worker was paused for a spec and has completed no photo of it since.
    fn is_on_probation(&self, spec: SpecId) -> bool {
        self.failures.is_some_and(|trouble| trouble.is_on_probation(spec))
    }
}

/// Finds the workers that may get a photo that has failed.
struct RetryTargets<'a> {
    failed: &'a FailedPhotos,
    /// The workers that can run each spec now, whether or not they have room.
    able: BTreeMap<SpecId, Vec<WorkerId>>,
    /// The workers in `able` on which several photos of the spec have failed in a row.
    failing: BTreeMap<SpecId, Vec<WorkerId>>,
    /// The workers that get no new photos of a job, because [`DELAYED_PER_JOB_MAX`] of them wait for their source.
    stalled: BTreeMap<JobId, Vec<WorkerId>>,
}

impl RetryTargets<'_> {
    /// The workers that must not get a photo: those on which it failed, and those on which several photos of its spec
    /// failed in a row. The latter may get it if there is no other worker. But while the cluster can buy another machine,
    /// the photo rather waits for that.
    fn not_on(&self, state: &State, job: JobId, task: u64, spec: SpecId) -> Vec<WorkerId> {
        let on = self.failed.on(job, task);
        if on.is_empty() {
            return Vec::new();
        }
        let able = self.able.get(&spec).map_or(&[][..], Vec::as_slice);
        let trust = self.failed.trust.get(&spec);
        let (able, mut barred): (Vec<WorkerId>, Vec<WorkerId>) = able
            .iter()
            .partition(|worker| trust.is_none_or(|trust| trust.allows(state, **worker, (job, task), on)));
        let is_left = |not_on: &[WorkerId]| able.iter().any(|worker| !not_on.contains(worker));
        let failing = self.failing.get(&spec).map_or(&[][..], Vec::as_slice);
        let others = failing.iter().filter(|worker| !on.contains(worker));
        let all: Vec<WorkerId> = on.iter().chain(others).copied().collect();
        if is_left(&all) {
            barred.extend(all);
        } else if is_left(on) {
            barred.extend(on);
        }
        barred
    }

    /// The same for the photo that tests a blocked job. It also avoids the workers on which others have failed.
    fn test_not_on(&self, state: &State, job: JobId, task: u64, spec: SpecId) -> Vec<WorkerId> {
        let barred = self.not_on(state, job, task, spec);
        let failed_on = self.failed.blockages.failed_on(spec, job);
        let all = Vec::from_iter(barred.iter().copied().chain(failed_on));
        let mut able = self.able.get(&spec).into_iter().flatten();
        if able.any(|worker| !all.contains(worker)) {
            all
        } else {
            barred
        }
    }
}

/// What an observation is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObserveFor {
    /// The observation shows which tasks can be assigned.
    Assign,
    /// The observation also shows which tasks might be moved to another worker.
    Reassign,
}

/// Builds an observation that covers the workers for which `known` returns `Some`. The number of tasks shown for each
/// spec is limited by the room on these workers, and by how many more tasks the spec's environment may hold. Tasks that
/// some workers must not get have a separate limit of the same size. `coming` lists proposed jobs that will exist
/// before the plan is applied; they queue after all present work. `failed` lists photos that should go to another
/// worker.
pub fn observe<'a>(
    state: &State,
    now: Time,
    policy: &PlacementLimits,
    purpose: ObserveFor,
    coming: &[Demand],
    failed: &FailedPhotos,
    known: impl Fn(WorkerId) -> Option<WorkerInfo<'a>>,
) -> Observation {
    let (urgent, urgent_specs) = urgent::waiting(state);
    let mut seen = Observation {
        urgent,
        at: state.applied(),
        now,
        ..Observation::default()
    };
    let active = |(_, worker): &(WorkerId, &Worker)| worker.state == SessionState::Active;
    let workers = state.workers.iter_live().filter(active);
    let workers: Vec<_> = workers
        .filter_map(|(id, worker)| Some((id, worker, known(id)?)))
        .collect();
    if purpose == ObserveFor::Reassign {
        find_tails(state, policy, &workers, failed, &mut seen);
    }
    let tailed = seen.tails.iter().map(|tail| tail.spec);
    let specs = state
        .jobs
        .queued_specs()
        .chain(tailed)
        .chain(coming.iter().map(|one| one.spec));
    let specs: BTreeSet<SpecId> = specs.collect();
    let waiting = next_specs(state);
    let mut room: BTreeMap<SpecId, u64> = BTreeMap::new();
    let mut targets = RetryTargets {
        failed,
        able: BTreeMap::new(),
        failing: BTreeMap::new(),
        stalled: BTreeMap::new(),
    };
    for (id, worker, known) in workers {
        let yields = !seen.urgent.is_empty() && urgent::holds_bulk(state, id);
        // In a burst nearly all workers are full. Such a worker adds nothing once each spec has its entry in `room`.
        if !yields
            && failed.is_empty()
            && room.len() == specs.len()
            && is_full(state, policy, (id, worker, known))
        {
            continue;
        }
        let mut view = view(state, policy, (id, worker, known), &specs, &waiting);
        if yields {
            urgent::count_bulk(state, &mut view);
        }
        if !failed.is_empty() {
            for spec in view.can.keys() {
                targets.able.entry(*spec).or_default().push(id);
                if known.failures.is_some_and(|trouble| trouble.fails(*spec)) {
                    targets.failing.entry(*spec).or_default().push(id);
                }
            }
        }
        let delayed = known.cursors.into_iter().flat_map(|all| &all.delayed);
        for (job, _) in delayed.filter(|(_, count)| **count >= DELAYED_PER_JOB_MAX) {
            targets.stalled.entry(*job).or_default().push(id);
        }
        let mut takes_some = false;
        for (spec, credit) in &view.can {
            let free = match view.probation.get(spec) {
                Some(may) => u32::from(*may),
                None if urgent_specs.contains(spec) => view
                    .urgent_credit(view.max.min(*credit))
                    .saturating_sub(view.held - view.bulk),
                None => view.max.min(*credit).saturating_sub(view.held),
            };
            takes_some |= free > 0;
            *room.entry(*spec).or_default() += u64::from(free);
        }
        if takes_some {
            seen.workers.push(view);
        }
    }
    demand(state, policy.demand_max, &room, &targets, &mut seen);
    demand_coming(coming, &room, state, &mut seen);
    seen
}

/// The spec of the next job in each environment's queue. An environment that holds as many tasks as it may gets no more
/// now, so its next job does not count.
fn next_specs(state: &State) -> BTreeSet<SpecId> {
    let mut next: BTreeMap<EnvId, (QueueKey, SpecId)> = BTreeMap::new();
    for spec in state.jobs.queued_specs() {
        let (Some(env), Some(key)) = (state.specs.home(spec), state.jobs.queued(spec).next()) else {
            continue;
        };
        let first = next.entry(env).or_insert((key, spec));
        *first = (*first).min((key, spec));
    }
    let gets_more = |env: EnvId| {
        let share = share(state, env);
        share.held < share.max
    };
    let next = next.into_iter().filter(|(env, _)| gets_more(*env));
    next.map(|(_, (_, spec))| spec).collect()
}

/// Adds tasks of jobs that are proposed but not committed yet, as far as workers have room for them beside the present
/// work.
fn demand_coming(coming: &[Demand], room: &BTreeMap<SpecId, u64>, state: &State, seen: &mut Observation) {
    for one in coming {
        let (Some(room), Some(record)) = (room.get(&one.spec), state.specs.get(one.spec)) else {
            continue;
        };
        let shown = seen.demand.iter().filter(|other| other.spec == one.spec);
        let shown = shown.filter(|other| other.not_on.is_empty());
        let shown: u64 = shown.map(|other| other.count).sum();
        let share = *seen
            .shares
            .entry(one.env)
            .or_insert_with(|| share(state, one.env));
        let left = (*room)
            .min(share.max.saturating_sub(share.held))
            .saturating_sub(shown);
        let count = one.count.min(left);
        if count > 0 {
            seen.specs.insert(one.spec, record.photo_resources());
            seen.demand.push(Demand { count, ..one.clone() });
        }
    }
}

/// Looks for tails (the tasks at the end of a run that its worker has not started) to move to another worker, but only
/// if some worker has a free slot.
fn find_tails(
    state: &State,
    policy: &PlacementLimits,
    workers: &[(WorkerId, &Worker, WorkerInfo)],
    failed: &FailedPhotos,
    seen: &mut Observation,
) {
    let over = |(id, worker, known): &(WorkerId, &Worker, WorkerInfo)| {
        let held = state.runs.held_by(*id) - u64::from(known.delayed(state, *id).0);
        held.cmp(&u64::from(worker.join.slots))
    };
    if !workers.iter().any(|one| over(one).is_lt()) {
        return;
    }
    let crawls = |known: &WorkerInfo| known.cursors.is_some_and(|cursors| cursors.crawl.is_some());
    let loaded = workers.iter().filter(|one| over(one).is_gt() || crawls(&one.2));
    let loaded: Vec<LoadedWorker> = loaded
        .map(|(id, worker, known)| LoadedWorker {
            id: *id,
            slots: worker.join.slots,
            info: *known,
        })
        .collect();
    tails::tails(state, policy.tails_max, &loaded, failed, seen);
}

/// A quick test that a worker has room for no photo of any spec, and that nothing is wrong with its photos. It may
/// return false for a full worker.
fn is_full(
    state: &State,
    policy: &PlacementLimits,
    (id, worker, known): (WorkerId, &Worker, WorkerInfo),
) -> bool {
    let is_used_up = |spec| {
        state.runs.held_by(id)
            >= u64::from(credit(
                policy,
                worker.join.slots,
                known.pace,
                spec,
                state.specs.get(spec),
            ))
    };
    known.failures.is_none()
        && known.cursors.is_none_or(|cursors| cursors.delayed.is_empty())
        && state.runs.specs_of(id).next().is_some_and(is_used_up)
}

/// Describes a worker for the policy. `specs`: all specs that the plan may assign. `waiting`: those that [`next_specs`]
/// returns; they limit [`WorkerView::max`].
fn view(
    state: &State,
    policy: &PlacementLimits,
    (id, worker, known): (WorkerId, &Worker, WorkerInfo),
    specs: &BTreeSet<SpecId>,
    waiting: &BTreeSet<SpecId>,
) -> WorkerView {
    let credit = |spec| credit(policy, worker.join.slots, known.pace, spec, state.specs.get(spec));
    let runs = |spec: &SpecId| state.may_run(&worker.join, *spec);
    let can: BTreeMap<SpecId, u32> = specs
        .iter()
        .copied()
        .filter(|spec| runs(spec) && !known.is_paused(*spec))
        .map(|spec| (spec, credit(spec)))
        .collect();
    let service = |spec: &SpecId| Some((*spec, known.pace?.at_least(*spec)?));
    let here = &worker.join.pool.region;
    let is_away = |spec: &SpecId| {
        let region = state.specs.get(*spec).map(|spec| &spec.region);
        region.is_some_and(|region| !region.is_empty() && region != here)
    };
    let on_probation = can.keys().copied().filter(|spec| known.is_on_probation(*spec));
    let probation: BTreeMap<SpecId, bool> = on_probation
        .map(|spec| (spec, state.runs.specs_of(id).all(|held| held != spec)))
        .collect();
    let wanted = waiting
        .iter()
        .copied()
        .filter(|spec| can.contains_key(spec) && !probation.contains_key(spec));
    let max = state.runs.specs_of(id).chain(wanted).map(credit).min();
    let (delayed, unused) = known.delayed(state, id);
    WorkerView {
        id,
        slots: worker.join.slots,
        resources: worker.join.resources,
        held: u32::try_from(state.runs.held_by(id)).unwrap_or(u32::MAX) - delayed,
        in_use: in_use(state, id).less(&unused, 1),
        bulk: 0,
        bulk_use: Resources::default(),
        failing: known.failures.is_some(),
        at_risk: known.at_risk,
        last_assigned: worker.last_assigned,
        max: max.unwrap_or(u32::MAX),
        probation,
        turn: known.pace.map_or(0, Pace::turnaround),
        service: can.keys().filter_map(service).collect(),
        away: can.keys().copied().filter(is_away).collect(),
        can,
    }
}

fn demand(
    state: &State,
    max: usize,
    room: &BTreeMap<SpecId, u64>,
    targets: &RetryTargets,
    seen: &mut Observation,
) {
    let mut found: Vec<(QueueKey, Demand)> = Vec::new();
    // Split the limit on ranges of tasks (`most`) equally among the specs, so that a spec with many separate ranges
    // cannot crowd the other specs out of the observation.
    let most_pieces = (max / room.len().max(1)).max(1);
    let mut cuts: BTreeMap<EnvId, QueueKey> = BTreeMap::new();
    for (spec, room) in room {
        let (Some(env), Some(record)) = (state.specs.home(*spec), state.specs.get(*spec)) else {
            continue;
        };
        let share = *seen.shares.entry(env).or_insert_with(|| share(state, env));
        let mut left = (*room).min(share.max.saturating_sub(share.held));
        let start = found.len();
        let end = start + most_pieces;
        for key in state.jobs.queued(*spec) {
            if left == 0 || found.len() >= end {
                seen.more = true;
                if left > 0 {
                    seen.hides_some = true;
                    // Tasks of this environment that come later in its queue must wait for the tasks that are left out
                    // here.
                    let cut = cuts.entry(env).or_insert(key);
                    *cut = key.min(*cut);
                }
                // `found` may already hold tasks that come after `key` in the queue, because later tasks of a job can
                // have a later deadline. Remove these tasks: they must not overtake the tasks that are left out.
                let of_spec = found.split_off(start);
                found.extend(of_spec.into_iter().filter(|(of, _)| *of < key));
                break;
            }
            left -= pieces(state, (env, key.3), *spec, left, targets, &mut found);
        }
        seen.specs.insert(*spec, record.photo_resources());
    }
    found.retain(|(key, demand)| cuts.get(&demand.env).is_none_or(|cut| key < cut));
    found.sort_by_key(|(key, demand)| (*key, demand.first));
    seen.demand = found.into_iter().map(|(_, demand)| demand).collect();
}

fn share(state: &State, env: EnvId) -> Share {
    let allotment = state.quota(env);
    Share {
        weight: allotment.weight,
        held: state.environments.get(env).map_or(0, |one| one.counts.assigned),
        max: allotment.assigned,
    }
}

/// Adds tasks of a job to `found`. Tasks that can still be in time come before late ones, and in both groups retries
/// come before new tasks. Adds up to `room` tasks that every worker may get, and returns their number. Separately adds
/// up to `room` tasks that some workers must not get (`not_on`), so that neither kind crowds out the other.
fn pieces(
    state: &State,
    (env, id): (EnvId, JobId),
    spec: SpecId,
    room: u64,
    targets: &RetryTargets,
    found: &mut Vec<(QueueKey, Demand)>,
) -> u64 {
    let Some(job) = state.jobs.get_in(env, id) else {
        return 0;
    };
    let (mut left, mut bound) = (room, room);
    let mut push = |first: u64, count: u64, not_on: Vec<WorkerId>| {
        let budget = if not_on.is_empty() { &mut left } else { &mut bound };
        let (count, key) = (count.min(*budget), state.jobs.queue_key_at(env, id, job, first));
        *budget -= count;
        match found.last_mut() {
            _ if count == 0 => {}
            Some((of, last))
                if *of == key
                    && last.job == id
                    && last.first + last.count == first
                    && last.not_on == not_on =>
            {
                last.count += count;
            }
            _ => found.push((
                key,
                Demand {
                    env,
                    job: id,
                    spec,
                    first,
                    count,
                    not_on,
                },
            )),
        }
        (left > 0, bound > 0)
    };
    if let Some(test) = targets.failed.blockages.test_of(spec, id) {
        let waits =
            |task: &u64| job.is_never_assigned(*task) || state.retries.due_from(id, *task) == Some(*task);
        if let Some(task) = test.filter(waits) {
            push(task, 1, targets.test_not_on(state, id, task, spec));
        }
        return room - left;
    }
    for tasks in [job.late_to..u64::MAX, 0..job.late_to] {
        let late = tasks.start < job.late_to;
        let behind = job.behind.iter().filter(|_| late).copied();
        let fresh = job.fresh.max(tasks.start)..job.tasks.min(tasks.end);
        for task in state.retries.due(id, tasks) {
            match push(task, 1, targets.not_on(state, id, task, spec)) {
                (false, _) => return room,
                (true, false) => break,
                (true, true) => {}
            }
        }
        for (from, to) in behind.chain((!fresh.is_empty()).then_some((fresh.start, fresh.end))) {
            for (from, to) in alike(state, env, id, job, from, to) {
                let not_on = targets.stalled.get(&id).cloned().unwrap_or_default();
                if !push(from, to - from, not_on).0 {
                    return room;
                }
            }
        }
    }
    room - left
}

/// Splits a range of tasks into parts that share a deadline.
fn alike(
    state: &State,
    env: EnvId,
    id: JobId,
    job: &Job,
    from: u64,
    to: u64,
) -> impl Iterator<Item = (u64, u64)> {
    let mut at = from;
    std::iter::from_fn(move || {
        let start = Some(at).filter(|at| *at < to)?;
        let note = job.deadline_in.and_then(|_| state.jobs.append_of(env, id, start));
        at = note.map_or(to, |(first, note)| to.min(first + note.count));
        Some((start, at))
    })
}
