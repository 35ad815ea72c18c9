//! Estimates when a job will be done. The leader considers the work ahead of the job in its environment's queue, the
//! speeds that workers measured, the part of their slots' time that is really used, and the environment's fair share of
//! the workers. The estimate decides nothing except admission under overload ([`super::admission`]). Start with
//! [`Outlooks`].
//!
//! To estimate, the leader scans the environment's queue ([`QueueScan`]) and reuses the result for a while. Scans of
//! long queues take more time. So the more jobs a scan saw, and the more environments have work, the longer its result
//! is reused. Jobs that the scan did not see yet are added to it once they are accepted.

use std::collections::BTreeMap;

use super::pace::Pace;
use super::speed::Speed;
use crate::limits::{LINE_FRESH, LINE_JOBS_MAX, LINE_JOBS_MIN, LINE_STAYS, LINE_STAYS_SAME, LINES_MAX};
use crate::state::State;
use crate::state::work::jobs::{Job, QueueKey};
use crate::state::work::runs::{Run, RunKey};
use crate::types::{EnvId, Index, JobId, Mono, SpecId, Time, WorkerId};

/// The estimate of when one job will be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outlook {
    /// Number of photos of the same environment that go before this job's photos, held by workers or in the queue.
    pub ahead: u64,
    /// When the photos that the job has so far will have ended; `None` until a worker that could run the job has
    /// measured how long such photos take.
    pub expected_done: Option<Time>,
    /// `ahead` and `expected_done`, estimated with [`Basis::Own`]. `None` if all machines that could run the job were
    /// bought for other environments.
    pub by_own: Option<(u64, Option<Time>)>,
    /// The job's deadline; the greatest possible time if the job has none.
    pub deadline: Time,
}

impl Outlook {
    /// The estimate for a tenant: a caller who sees only its own environment.
    pub fn for_tenant(self) -> Option<Outlook> {
        let (ahead, expected_done) = self.by_own?;
        Some(Outlook {
            ahead,
            expected_done,
            ..self
        })
    }

    /// True if the estimated end is after the job's deadline.
    pub fn too_late(&self) -> bool {
        self.expected_done.is_some_and(|at| at > self.deadline)
    }
}

/// How an estimate determines the speed at which an environment's photos are processed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis {
    /// Assume that the environment gets its fair share of all workers. This is the better estimate, but it reveals the
    /// fair-share weights of the other environments that have work.
    Share,
    /// Use the measured throughput of the environment's own photos. Until it is measured, assume that the environment
    /// gets all workers except those bought for other environments.
    Own,
}

/// One whole slot. Fractions of a slot are counted in billionths.
const SLOT: u128 = 1_000_000_000;

/// A position in the queue, with running totals up to and including it: of photos, and of work (µs in a slot).
#[derive(Clone, Copy, Debug)]
struct QueuePosition {
    key: QueueKey,
    photos: u64,
    work: u128,
}

/// An environment's queue, in order, as of the last scan. Work is the number of µs that photos take in a slot.
#[derive(Debug, Default)]
struct QueueScan {
    seen: Mono,
    at: Index,
    positions: Vec<QueuePosition>,
    /// Number of waiting photos that the scan did not reach; 0 if it reached all.
    photos_behind: u64,
    /// Estimated time that the photos in `photos_behind` take in a slot, in µs.
    work_behind: u128,
    /// The environment's photos that workers hold, in the queue's order. Workers do them in that order too.
    held: Vec<QueuePosition>,
    /// This environment's fair-share weight, and the sum of the weights of all environments that have work, this one
    /// included.
    part: (u64, u64),
    /// Number of environments that have work, this one included.
    busy: usize,
    /// How many slots this environment's photos keep busy, in billionths of a slot; `None` if not measured.
    kept_busy: Option<u64>,
    /// Work (µs in a slot) of accepted submits that were applied after the last queue scan. The key is `u8::MAX` minus
    /// the priority.
    since: BTreeMap<u8, u128>,
    /// Work (µs in a slot) of submits that were accepted but are not applied yet. The key is `u8::MAX` minus the
    /// priority.
    coming: BTreeMap<u8, u128>,
}

/// Approximate limit on the jobs that a scan of one environment's queue visits. `busy` is the number of environments
/// that have work.
fn jobs_of(busy: usize) -> usize {
    (LINE_JOBS_MAX / busy.max(1)).max(LINE_JOBS_MIN)
}

impl QueueScan {
    /// How long this scan of the queue stays cached even if further log entries are applied, in µs.
    fn min_lifetime(&self) -> u64 {
        let jobs = (self.positions.len() + self.held.len()).saturating_sub(LINE_FRESH);
        LINE_STAYS * (jobs * self.busy) as u64
    }

    /// The number of photos that wait ahead of position `key` in the queue, and their work (µs in a slot).
    fn before(&self, key: &QueueKey) -> (u64, u128) {
        let (at, (photos, work)) = up_to(&self.positions, key);
        if at == self.positions.len() {
            (photos + self.photos_behind, work + self.work_behind)
        } else {
            (photos, work)
        }
    }

    /// Counts the photos that workers hold and will finish before a job at queue position `key`. Returns their number
    /// and their work (µs in a slot). Two held photos per slot always count, whatever their position, because they
    /// start before new photos can arrive. `own` is the number of held photos that belong to the job itself. They are
    /// left out of the returned number, but not out of the work.
    fn held_before(&self, key: &QueueKey, slots: u64, own: u64) -> (u64, u128) {
        let (_, (photos, work)) = up_to(&self.held, key);
        let Some(all) = self.held.last() else {
            return (0, 0);
        };
        let started = all.photos.min(2 * slots);
        let each = all.work / u128::from(all.photos.max(1));
        // Photos in slots are half done on average.
        let half_done = each * u128::from(all.photos.min(slots)) / 2;
        let work = work.max(each * u128::from(started)) - half_done;
        (photos.max(started.saturating_sub(own)), work)
    }

    fn all(&self) -> u128 {
        self.before(&(u8::MAX, true, Time(u64::MAX), JobId(u64::MAX))).1
    }

    /// The work (µs in a slot) that was accepted since the last queue scan and has the given priority or a higher one.
    /// `class` is `u8::MAX` minus the priority.
    fn admitted(&self, class: u8) -> u128 {
        let sum = |of: &BTreeMap<u8, u128>| of.range(..=class).map(|(_, work)| work).sum::<u128>();
        sum(&self.since) + sum(&self.coming)
    }
}

/// Returns how many entries of `positions` come before the queue position `key`, and their total photos and work.
fn up_to(places: &[QueuePosition], key: &QueueKey) -> (usize, (u64, u128)) {
    let at = places.partition_point(|place| place.key < *key);
    let last = at
        .checked_sub(1)
        .map(|last| (places[last].photos, places[last].work));
    (at, last.unwrap_or_default())
}

/// Sorts places, and replaces the photos and work of each place by the sums up to and including that place.
fn accumulate(mut places: Vec<QueuePosition>) -> Vec<QueuePosition> {
    places.sort_unstable_by_key(|place| place.key);
    let (mut photos, mut work) = (0, 0);
    for place in &mut places {
        (photos, work) = (photos + place.photos, work + place.work);
        (place.photos, place.work) = (photos, work);
    }
    places
}

/// How long a given number of photos of one spec will take. Only workers that can run the spec are considered.
#[derive(Clone, Copy, Debug)]
pub(super) struct Estimate {
    /// µs until the photos of this estimate are done, including the work ahead of them.
    pub done_in: u64,
    /// µs until everything that waits in the environment is done.
    pub all_in: u64,
    /// µs for the photos of this estimate alone, without the work ahead of them.
    pub own: u64,
    /// Total time that the photos of this estimate take in slots, in µs.
    pub work: u128,
    /// True if a worker that can run these photos has a free slot. The environment's waiting photos would have filled
    /// that slot if they could run there. So they wait for other workers, and do not delay these photos.
    pub has_free_slot: bool,
}

/// The queues of all environments, with the speed at which workers process them.
#[derive(Default)]
pub(crate) struct Outlooks {
    pub(super) speed: Speed,
    /// Each environment's queue, as last scanned.
    scans: BTreeMap<EnvId, QueueScan>,
    /// How many µs the cluster's clock advances for each µs that passes. It is 1, except when a recorded market is
    /// replayed faster.
    clock_rate: u64,
}

impl Outlooks {
    /// Creates the estimates of a new leader, which has scanned no queue and measured no speed yet.
    pub(super) fn new(clock_rate: u64) -> Outlooks {
        Outlooks {
            clock_rate,
            ..Outlooks::default()
        }
    }

    /// Scans an environment's queue and measures the workers that can run the spec. Does nothing while the last results
    /// may still be reused.
    pub fn refresh(
        &mut self,
        now: Mono,
        state: &State,
        paces: &BTreeMap<WorkerId, Pace>,
        env: EnvId,
        spec: SpecId,
    ) {
        self.speed.refresh(now, state, paces, spec);
        let scan = self.scans.get(&env);
        let stays = |scan: &QueueScan| {
            if scan.at == state.applied() {
                now.0 < scan.seen.0 + LINE_STAYS_SAME
            } else {
                now.0 < scan.seen.0 + scan.min_lifetime()
            }
        };
        if scan.is_some_and(stays) {
            return;
        }
        let (part, busy) = part_of(state, env);
        let specs = state.jobs.queued_specs();
        let specs: Vec<SpecId> = specs
            .filter(|spec| state.specs.home(*spec) == Some(env))
            .collect();
        for spec in &specs {
            self.speed.refresh(now, state, paces, *spec);
        }
        // Leave out photos that no live worker can run: they delay no other photos.
        let runs = specs.into_iter().filter(|spec| self.speed.of(*spec).is_some());
        let specs: Vec<SpecId> = runs.collect();
        let kept_busy = specs.iter().filter_map(|spec| self.speed.kept_busy(*spec));
        let kept_busy = kept_busy.reduce(u64::saturating_add);
        let service = |spec: &SpecId| self.speed.time_per_photo(*spec);
        // For specs that were never measured, assume the time of the slowest measured one.
        let unknown = specs.iter().chain([&spec]).filter_map(service).max().unwrap_or(0);
        let mut positions = Vec::new();
        let max = jobs_of(busy) / specs.len().max(1) + 1;
        let mut is_cut = false;
        for spec in &specs {
            let each = service(spec).unwrap_or(unknown);
            let mut queued = state.jobs.queued(*spec);
            for key in queued.by_ref().take(max) {
                let photos = state.jobs.get_in(env, key.3).map_or(0, Job::waiting);
                let work = u128::from(photos) * u128::from(each);
                positions.push(QueuePosition { key, photos, work });
            }
            is_cut |= queued.next().is_some();
        }
        let held = |(key, run): (RunKey, Run)| {
            let job = state.jobs.get_in(env, key.job)?;
            let photos = key.last - run.first + 1;
            Some(QueuePosition {
                key: state.jobs.queue_key_at(env, key.job, job, run.first),
                photos,
                work: u128::from(photos) * u128::from(service(&run.spec).unwrap_or(unknown)),
            })
        };
        let held = state.runs.of_env(env).take(jobs_of(busy)).filter_map(held);
        let held = accumulate(held.collect());
        let positions = accumulate(positions);
        let (photos, work) = positions.last().map_or((0, 0), |last| (last.photos, last.work));
        let counts = state
            .environments
            .get(env)
            .map(|one| one.counts)
            .unwrap_or_default();
        let behind = if is_cut {
            counts.waiting.saturating_sub(photos)
        } else {
            0
        };
        let each = work
            .checked_div(u128::from(photos))
            .unwrap_or(u128::from(unknown));
        if self.scans.len() >= LINES_MAX && !self.scans.contains_key(&env) {
            self.scans.clear();
        }
        let scan = self.scans.entry(env).or_default();
        let coming = std::mem::take(&mut scan.coming);
        *scan = QueueScan {
            seen: now,
            at: state.applied(),
            positions,
            photos_behind: behind,
            work_behind: u128::from(behind) * each,
            held,
            part,
            busy,
            kept_busy,
            since: BTreeMap::new(),
            coming,
        };
    }

    /// Estimates how long `photos` photos of a spec take at a place in the queue; `None` if no worker has measured such
    /// photos. Requires [`Self::refresh`] first.
    pub(super) fn estimate(
        &self,
        (env, spec): (EnvId, SpecId),
        key: &QueueKey,
        photos: u64,
        basis: Basis,
    ) -> Option<Estimate> {
        let line = self.scans.get(&env)?;
        let measured = self.speed.of(spec)?;
        let each = u128::from(self.speed.time_per_photo(spec)?);
        // The environment can use `part` ÷ `whole` slots.
        let (slots, part, whole) = match basis {
            Basis::Share => {
                let slots = u128::from(measured.slots.max(1)) * u128::from(line.part.0.max(1));
                (measured.slots, slots, u128::from(line.part.1))
            }
            Basis::Own => {
                // Use the environment's measured slot usage only if this spec's own usage was measured too. The usage
                // of other specs says nothing about this one, which may run on other workers.
                let kept_busy = self.speed.kept_busy(spec).and(line.kept_busy);
                let all = u128::from(measured.own_slots) * SLOT;
                let part = Some(kept_busy.map_or(all, u128::from)).filter(|part| *part > 0)?;
                (measured.own_slots, part, SLOT)
            }
        };
        let takes = |work: u128| {
            let running = u64::try_from(work.saturating_mul(whole) / part);
            running.unwrap_or(u64::MAX).saturating_mul(self.clock_rate)
        };
        let work = u128::from(photos) * each;
        let held = line.held_before(key, slots, 0).1;
        let before = line.before(key).1 + line.admitted(key.0) + held;
        let own = measured.service?.saturating_mul(self.clock_rate);
        Some(Estimate {
            done_in: takes(before + work).saturating_add(own),
            all_in: takes(line.all() + line.admitted(u8::MAX)),
            own: takes(work),
            work,
            has_free_slot: measured.has_free_slot,
        })
    }

    /// The estimate for a job that has not ended, at the time `now`. Requires [`Self::refresh`] first.
    pub fn of(&self, state: &State, now: Time, env: EnvId, id: JobId) -> Option<Outlook> {
        let job = state.jobs.get_in(env, id);
        let job = job.filter(|job| job.phase.is_live())?;
        let line = self.scans.get(&env)?;
        let measured = self.speed.of(job.spec)?;
        let next = || state.jobs.queue_key_at(env, id, job, job.late_to.max(job.fresh));
        let key = state.jobs.queue_key(id).unwrap_or_else(next);
        // `estimate` already counts the work of jobs that were applied after the scan (`line.since`). If this job is
        // one of them, do not count its photos again.
        let unseen = if line.at < id.0 { job.waiting() } else { 0 };
        let done = |basis| {
            let estimate = self.estimate((env, job.spec), &key, job.waiting() - unseen, basis)?;
            Some(Time(now.0.saturating_add(estimate.done_in)))
        };
        let ahead = |slots| line.before(&key).0 + line.held_before(&key, slots, job.assigned).0;
        let by_own = (ahead(measured.own_slots), done(Basis::Own));
        let is_served = measured.own_slots > 0 || by_own.1.is_some() || !line.held.is_empty();
        Some(Outlook {
            ahead: ahead(measured.slots),
            expected_done: done(Basis::Share),
            by_own: is_served.then_some(by_own),
            deadline: job.deadline.unwrap_or(Time(u64::MAX)),
        })
    }

    /// Adds the work of a submit that was accepted.
    pub(super) fn add_pending(&mut self, env: EnvId, class: u8, work: u128) {
        if let Some(line) = self.scans.get_mut(&env) {
            *line.coming.entry(class).or_default() += work;
        }
    }

    /// Notes that an accepted submit is no longer pending. `is_there` is true if it was applied, and false if it never
    /// will be.
    pub(super) fn remove_pending(&mut self, env: EnvId, class: u8, work: u128, is_there: bool) {
        let Some(line) = self.scans.get_mut(&env) else {
            return;
        };
        if let Some(coming) = line.coming.get_mut(&class) {
            *coming = coming.saturating_sub(work);
        }
        if is_there {
            *line.since.entry(class).or_default() += work;
        }
    }
}

/// Returns the environment's weight, the sum of the weights of all environments that have work, and how many these are.
/// `env` always counts as one of them.
fn part_of(state: &State, env: EnvId) -> ((u64, u64), usize) {
    let weight = |id| u64::from(state.quota(id).weight.max(1));
    let busy = state.environments.iter().filter(|(id, one)| {
        let counts = one.counts;
        *id == env || counts.waiting + counts.assigned > 0
    });
    let (all, count) = busy.fold((0, 0), |(all, count), (id, _)| (all + weight(id), count + 1));
    ((weight(env), all), count)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(class: u8, due: u64, job: u64) -> QueueKey {
        (class, false, Time(due), JobId(job))
    }

    fn line() -> QueueScan {
        let place = |key, photos, work| QueuePosition { key, photos, work };
        QueueScan {
            positions: vec![
                place(key(200, 10, 1), 3, 30),
                place(key(200, 20, 2), 5, 50),
                place(key(255, 5, 3), 9, 90),
            ],
            photos_behind: 4,
            work_behind: 40,
            ..QueueScan::default()
        }
    }

    #[test]
    fn what_is_before_a_place_is_found_and_what_was_not_seen_is_behind_all() {
        let line = line();
        assert_eq!(line.before(&key(0, 0, 0)), (0, 0));
        assert_eq!(
            line.before(&key(200, 10, 1)),
            (0, 0),
            "nothing is before the first"
        );
        assert_eq!(line.before(&key(200, 15, 9)), (3, 30));
        assert_eq!(line.before(&key(255, 4, 9)), (5, 50));
        assert_eq!(line.before(&key(255, 6, 9)), (13, 130));
        assert_eq!(line.all(), 130);
    }

    #[test]
    fn looks_take_no_more_of_a_processor_where_many_environments_have_work() {
        let of = |busy: usize| QueueScan {
            positions: vec![line().positions[0]; jobs_of(busy)],
            busy,
            ..QueueScan::default()
        };
        // Scanning one job takes about 1 µs. Check that a scan's result is reused at least 17 times as long as it takes
        // to scan the queues of all environments.
        for busy in [1, 7, 50, 900] {
            let (jobs, stays) = (jobs_of(busy), of(busy).min_lifetime());
            assert!((busy * jobs) as u64 * 17 <= stays, "{busy} environments");
        }
        assert!(50 * jobs_of(50) <= LINE_JOBS_MAX && jobs_of(900) == LINE_JOBS_MIN);
        assert_eq!(
            line().min_lifetime(),
            0,
            "few are looked at whenever they are asked for"
        );
    }

    #[test]
    fn what_is_let_in_counts_until_it_is_seen() {
        let env = EnvId(3);
        let mut all = Outlooks::new(1);
        all.scans.insert(env, line());
        let let_in = |all: &Outlooks| [100, 200, 255].map(|class| all.scans[&env].admitted(class));
        all.add_pending(env, 200, 7);
        all.add_pending(env, 255, 8);
        assert_eq!(let_in(&all), [0, 7, 15]);
        all.remove_pending(env, 200, 7, true);
        all.remove_pending(env, 255, 8, false);
        assert_eq!(let_in(&all), [0, 7, 7], "one never will be there");
    }
}
