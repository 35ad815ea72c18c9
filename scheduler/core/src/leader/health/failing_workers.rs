//! Finds workers on which photos fail although they succeed elsewhere, for example because a mount is gone, a
//! recogniser does not load, or a rule forbids access to the photos. Such photos fail at once, so the worker nearly
//! always has free slots. Placement fills free slots first, so it would send most photos there, and they would use up
//! their attempts.
//!
//! Two rules prevent that:
//!
//! - A photo that failed on a worker goes to another worker that can run it, if there is one ([`FailedPhotos`]).
//! - Once [`WORKER_PAUSE_AFTER`] failures of one spec count against a worker, the worker is paused for that spec: it
//!   gets no such photos for a while, and then a single one as a test ([`FailingWorkers`]).
//!
//! A failure counts against the worker when the photo succeeds on another one. A photo with a single attempt is not
//! tried again: its failure counts if other photos of its spec succeed elsewhere.
//!
//! These rules need a second worker. `readers.rs` sees to it that one is bought, and ends sick machines.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::Trust;
use super::blockages::Blockages;
use crate::event::{Cause, Event, Fact};
use crate::limits::{FAILED_PHOTOS_MAX, WORKER_PAUSE_AFTER, WORKER_PAUSE_MAX, WORKER_PAUSE_MIN};
use crate::state::State;
use crate::types::{JobId, SpecId, WorkerId};

/// A scaling round looks at the first failed photos of at most this many jobs, and at this many of each.
const SAMPLED: (usize, usize) = (1_000, 16);

/// Failures in a row of photos of one spec on one worker.
#[derive(Clone, Copy, Debug, Default)]
struct Streak {
    /// Time of the streak's first failure, in µs since the leader's server started. It is reset whenever a failure is
    /// blamed on the worker and starts a pause. During a pause, the worker gets no photos of the spec.
    since: u64,
    /// Number of failures.
    count: u32,
    /// How many of these failures are blamed on the worker. A failure is blamed on it if photos succeed on other
    /// workers; the module's documentation has the exact rule.
    proved: u32,
    /// End of the last pause in which the worker gets no photos of the spec, in µs since the leader's server started.
    until: u64,
    /// Length of the last pause in which the worker got no photos of the spec, in µs; 0 if there was none.
    pause: u64,
    /// True if a photo failed after the worker's last pause for this spec had ended. If that failure is then blamed on
    /// the worker, a longer pause begins.
    fails_again: bool,
    /// True if a download for the spec has crawled on the worker.
    crawls: bool,
}

/// The specs whose photos fail on one worker, each with its failures.
#[derive(Clone, Debug, Default)]
pub struct WorkerFailures(BTreeMap<SpecId, Streak>);

impl WorkerFailures {
    /// True while the worker gets no photos of this spec.
    pub fn is_paused(&self, spec: SpecId, elapsed: u64) -> bool {
        self.0.get(&spec).is_some_and(|streak| elapsed < streak.until)
    }

    /// True if the worker was paused for this spec because of failures, and no photo of the spec has succeeded on it
    /// since.
    pub fn is_on_probation(&self, spec: SpecId) -> bool {
        self.0.get(&spec).is_some_and(|streak| streak.pause > 0)
    }

    /// True if at least [`WORKER_PAUSE_AFTER`] photos of this spec have failed on the worker in a row.
    pub fn fails(&self, spec: SpecId) -> bool {
        self.0
            .get(&spec)
            .is_some_and(|streak| streak.count >= WORKER_PAUSE_AFTER)
    }

    /// True if a download for this spec has crawled on the worker, and no photo of the spec has succeeded there since.
    pub fn crawls(&self, spec: SpecId) -> bool {
        self.0.get(&spec).is_some_and(|streak| streak.crawls)
    }

    /// The failures in a row with this spec, and how many of them are blamed on the worker.
    pub fn streak(&self, spec: SpecId) -> (u32, u32) {
        self.0
            .get(&spec)
            .map_or((0, 0), |streak| (streak.count, streak.proved))
    }

    /// Among the specs for which the worker was paused, returns the one with the most failures in a row, and the number
    /// of these failures.
    pub fn worst(&self) -> Option<(SpecId, u32)> {
        let paused = self
            .0
            .iter()
            .filter(|(_, streak)| streak.pause > 0 && streak.proved > 0);
        paused
            .map(|(spec, streak)| (*spec, streak.count))
            .max_by_key(|(_, count)| *count)
    }
}

/// Photos that failed and have not ended, with the workers on which they failed.
#[derive(Clone, Debug, Default)]
pub struct FailedPhotos {
    photos: BTreeMap<(JobId, u64), Vec<WorkerId>>,
    /// Who may try them again, for each spec for which another machine can be bought.
    pub(crate) trust: BTreeMap<SpecId, Trust>,
    /// The jobs that wait because something that they need is down.
    pub(crate) blockages: Blockages,
}

impl FailedPhotos {
    /// For a new leader. The state does not say where a photo has failed, so take the worker with the most failures.
    pub(crate) fn of(state: &State) -> FailedPhotos {
        let workers = state.workers.iter_live().filter(|(_, worker)| worker.failed > 0);
        let on = workers
            .max_by_key(|(_, worker)| worker.failed)
            .map_or(WorkerId::default(), |(id, _)| id);
        let waiting = state
            .retries
            .table
            .iter()
            .filter(|(_, retry)| retry.attempts > 0 && retry.waiting.is_some());
        let photos = waiting
            .take(FAILED_PHOTOS_MAX)
            .map(|((_, job, task), _)| ((*job, *task), vec![on]));
        FailedPhotos {
            photos: photos.collect(),
            ..FailedPhotos::default()
        }
    }

    /// The first failed photos of each job, by spec.
    pub(crate) fn samples(&self, state: &State) -> BTreeMap<SpecId, Vec<(JobId, u64)>> {
        let mut all: BTreeMap<SpecId, Vec<_>> = BTreeMap::new();
        let after = |job: &JobId| {
            self.photos
                .range((*job, u64::MAX)..)
                .next()
                .map(|((job, _), _)| *job)
        };
        for id in std::iter::successors(after(&JobId(0)), after).take(SAMPLED.0) {
            if let Some((_, job)) = state.jobs.get(id) {
                let photos = self.photos.range((id, 0)..(id, u64::MAX)).take(SAMPLED.1);
                all.entry(job.spec)
                    .or_default()
                    .extend(photos.map(|(photo, _)| *photo));
            }
        }
        all
    }

    /// The workers on which a photo has failed.
    pub fn on(&self, job: JobId, task: u64) -> &[WorkerId] {
        self.photos.get(&(job, task)).map_or(&[], Vec::as_slice)
    }

    /// True if there are no such photos.
    pub fn is_empty(&self) -> bool {
        self.photos.is_empty()
    }

    /// The workers on which each of these tasks failed; tasks that never failed are left out.
    pub(crate) fn of_tasks(&self, job: JobId, first: u64, count: u64) -> impl Iterator<Item = &[WorkerId]> {
        let last = first.saturating_add(count.saturating_sub(1));
        let some = self.photos.range((job, first)..=(job, last));
        some.map(|(_, on)| on.as_slice())
    }

    /// The last of these tasks that failed on some worker and has not ended.
    pub fn last_of(&self, job: JobId, tasks: RangeInclusive<u64>) -> Option<u64> {
        let mut some = self.photos.range((job, *tasks.start())..=(job, *tasks.end()));
        some.next_back().map(|((_, task), _)| *task)
    }

    /// Notes what an event reports: photos that failed, or that have ended.
    pub fn record(&mut self, event: &Event) {
        let Some(job) = event.job else { return };
        match &event.fact {
            Fact::Requeued {
                worker, task, cause, ..
            } if may_be_worker_fault(*cause) && self.photos.len() < FAILED_PHOTOS_MAX => {
                let on = self.photos.entry((job, *task)).or_default();
                if !on.contains(worker) {
                    on.push(*worker);
                }
            }
            Fact::Recorded { first, count, .. } => self.forget(job, *first, *count),
            Fact::Dropped { first, count } => self.forget(job, *first, *count),
            Fact::JobCancelled { .. } => self.forget(job, 0, u64::MAX),
            _ => {}
        }
    }

    fn forget(&mut self, job: JobId, first: u64, count: u64) {
        let last = first.saturating_add(count.saturating_sub(1));
        while let Some(task) = self.last_of(job, first..=last) {
            self.photos.remove(&(job, task));
        }
    }
}

/// The failures and successes of photos that a leader has seen.
#[derive(Clone, Debug, Default)]
pub struct FailingWorkers {
    workers: BTreeMap<WorkerId, WorkerFailures>,
    /// When a photo of each spec last succeeded on any worker, in µs since the leader's server started.
    done: BTreeMap<SpecId, u64>,
}

impl FailingWorkers {
    /// Notes the successes and failures of photos that an event reports. `before`: the photos that had failed before
    /// this event.
    pub fn record(
        &mut self,
        event: &Event,
        elapsed: u64,
        before: &FailedPhotos,
        spec_of: impl Fn(JobId) -> Option<SpecId>,
    ) {
        let of_photos = matches!(event.fact, Fact::Recorded { .. } | Fact::Requeued { .. });
        let Some(job) = event.job.filter(|_| of_photos) else {
            return;
        };
        let Some(spec) = spec_of(job) else { return };
        match &event.fact {
            Fact::Recorded {
                worker,
                first,
                count,
                cause: None,
                ..
            } => {
                self.record_success(*worker, spec, elapsed);
                let on = before.of_tasks(job, *first, *count).flatten();
                for other in on.filter(|other| *other != worker) {
                    self.blame(*other, spec, elapsed);
                }
            }
            Fact::Recorded {
                worker,
                first,
                count,
                cause: Some(cause),
                ..
            } if may_be_worker_fault(*cause) => {
                self.record_failure(*worker, spec, elapsed);
                // A photo with a single attempt is not tried again. Its failure counts against the worker if other
                // photos of its spec succeed elsewhere.
                let is_single = before.of_tasks(job, *first, *count).next().is_none();
                if is_single && self.succeeds_elsewhere(*worker, spec) {
                    self.blame(*worker, spec, elapsed);
                }
            }
            Fact::Requeued { worker, cause, .. } if may_be_worker_fault(*cause) => {
                self.record_failure(*worker, spec, elapsed);
            }
            _ => {}
        }
    }

    fn record_success(&mut self, worker: WorkerId, spec: SpecId, elapsed: u64) {
        self.done.insert(spec, elapsed);
        if let Some(trouble) = self.workers.get_mut(&worker) {
            trouble.0.remove(&spec);
            if trouble.0.is_empty() {
                self.workers.remove(&worker);
            }
        }
    }

    fn streak(&mut self, worker: WorkerId, spec: SpecId, elapsed: u64) -> &mut Streak {
        let streak = self.workers.entry(worker).or_default().0.entry(spec);
        streak.or_insert(Streak {
            since: elapsed,
            ..Streak::default()
        })
    }

    /// Pauses a worker for as long as its download crawls. Then it gets a single photo as a test.
    pub fn record_crawl(&mut self, worker: WorkerId, spec: SpecId, elapsed: u64) {
        let streak = self.streak(worker, spec, elapsed);
        (streak.crawls, streak.pause) = (true, WORKER_PAUSE_MAX);
        streak.until = elapsed.saturating_add(streak.pause);
    }

    fn record_failure(&mut self, worker: WorkerId, spec: SpecId, elapsed: u64) {
        let streak = self.streak(worker, spec, elapsed);
        streak.count = streak.count.saturating_add(1);
        // Photos that the worker already held when its pause began may fail during the pause. They do not lengthen the
        // pause.
        if streak.pause > 0 && elapsed >= streak.until {
            // The single photo that tested the worker after its pause has failed. Pause again for the same length: it
            // is not known yet whether the photo or the worker is at fault.
            streak.fails_again = true;
            streak.until = elapsed.saturating_add(streak.pause);
        }
    }

    /// True if a photo of the spec has succeeded on another worker after `Streak::since`: the start of this worker's
    /// streak of failures, or the last time that its pause was lengthened.
    fn succeeds_elsewhere(&self, worker: WorkerId, spec: SpecId) -> bool {
        let since = self.workers.get(&worker).and_then(|trouble| trouble.0.get(&spec));
        let since = since.map_or(0, |streak| streak.since);
        self.done.get(&spec).is_some_and(|at| *at > since)
    }

    /// Blames a failure on a worker. After [`WORKER_PAUSE_AFTER`] such failures, the worker gets no photos of the spec
    /// for a while. This pause doubles, up to a limit, each time a later test photo fails on this worker but not
    /// elsewhere.
    fn blame(&mut self, worker: WorkerId, spec: SpecId, elapsed: u64) {
        let trouble = self.workers.get_mut(&worker);
        let Some(streak) = trouble.and_then(|trouble| trouble.0.get_mut(&spec)) else {
            return;
        };
        streak.proved = streak.proved.saturating_add(1);
        if streak.proved >= WORKER_PAUSE_AFTER && (streak.pause == 0 || streak.fails_again) {
            streak.pause = (streak.pause * 2).clamp(WORKER_PAUSE_MIN, WORKER_PAUSE_MAX);
            streak.until = elapsed.saturating_add(streak.pause);
            (streak.since, streak.fails_again) = (elapsed, false);
        }
    }

    /// The specs whose photos fail on a worker, if any.
    pub fn of(&self, worker: WorkerId) -> Option<&WorkerFailures> {
        self.workers.get(&worker)
    }

    /// Forgets workers and specs that are gone.
    pub fn retain(&mut self, is_live: impl Fn(WorkerId) -> bool, is_known: impl Fn(SpecId) -> bool) {
        self.workers.retain(|worker, _| is_live(*worker));
        self.done.retain(|spec, _| is_known(*spec));
    }

    /// True if a pause of some worker ended after `before` and not later than `elapsed`, both in µs since the leader's
    /// server started. That worker may get photos of the spec again.
    pub fn any_ended(&self, before: u64, elapsed: u64) -> bool {
        let ended = |streak: &Streak| before < streak.until && streak.until <= elapsed;
        self.workers.values().any(|trouble| trouble.0.values().any(ended))
    }
}

/// True for causes of failure that may be the worker's fault. Other causes are never blamed on the worker: a damaged
/// photo fails everywhere, and some failures come from the cluster's own decisions.
pub(crate) fn may_be_worker_fault(cause: Cause) -> bool {
    match cause {
        Cause::Fetch | Cause::Crashed | Cause::Timeout | Cause::Recogniser | Cause::Released => true,
        Cause::Source | Cause::Denied | Cause::Setup => true,
        // Servers pass the store's files on if a worker cannot reach it, and memory has its own remedy.
        Cause::Store | Cause::Memory => false,
        Cause::Input
        | Cause::ResultTooLarge
        | Cause::WorkerLost
        | Cause::Quarantined
        | Cause::TakenBack
        | Cause::Dropped => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{EnvId, Fence, SECOND, Time, TraceId};

    const SPEC: SpecId = SpecId(7);
    const BAD: WorkerId = WorkerId(1);
    const GOOD: WorkerId = WorkerId(2);

    const JOB: JobId = JobId(3);

    /// What a leader remembers of failed photos, and how many µs ago its server started.
    #[derive(Default)]
    struct FailureHistory {
        failing: FailingWorkers,
        failed: FailedPhotos,
        elapsed: u64,
    }

    impl FailureHistory {
        fn note(&mut self, fact: Fact) {
            let event = Event {
                index: 1,
                at: Time(self.elapsed),
                env: EnvId(1),
                job: Some(JOB),
                trace: TraceId::default(),
                fact,
            };
            self.failing
                .record(&event, self.elapsed, &self.failed, |_| Some(SPEC));
            self.failed.record(&event);
        }

        fn fails(&mut self, worker: WorkerId, task: u64) {
            self.note(Fact::Requeued {
                worker,
                task,
                fence: Fence(1),
                cause: Cause::Fetch,
                not_before: Time(0),
            });
        }

        fn ends(&mut self, worker: WorkerId, task: u64, cause: Option<Cause>) {
            self.note(Fact::Recorded {
                worker,
                first: task,
                count: 1,
                fence: Fence(1),
                cause,
            });
        }

        fn is_paused(&self, worker: WorkerId) -> bool {
            let trouble = self.failing.of(worker);
            trouble.is_some_and(|one| one.is_paused(SPEC, self.elapsed))
        }
    }

    #[test]
    fn who_fails_what_others_do_is_paused_for_longer_and_longer() {
        let mut history = FailureHistory {
            elapsed: SECOND,
            ..FailureHistory::default()
        };
        let before = u64::from(WORKER_PAUSE_AFTER) + 5;
        (0..before).for_each(|task| history.fails(BAD, task));
        assert!(!history.is_paused(BAD), "nobody has done one of them yet");
        (0..u64::from(WORKER_PAUSE_AFTER)).for_each(|task| history.ends(GOOD, task, None));
        let mut pause = WORKER_PAUSE_MIN;
        for task in before..before + 10 {
            let began = history.elapsed;
            // A photo that fails during the pause and then succeeds elsewhere does not lengthen the pause.
            history.elapsed += 1;
            history.fails(BAD, 1_000 + task);
            history.ends(GOOD, 1_000 + task, None);
            history.elapsed = began + pause - 1;
            assert!(history.is_paused(BAD) && !history.is_paused(GOOD));
            assert!(!history.failing.any_ended(began, history.elapsed));
            history.elapsed += 1;
            assert!(!history.is_paused(BAD) && history.failing.any_ended(began, history.elapsed));
            history.fails(BAD, task);
            assert!(
                history.is_paused(BAD),
                "until it is known how others do with the photo"
            );
            history.ends(GOOD, task, None);
            pause = (pause * 2).min(WORKER_PAUSE_MAX);
        }
        assert_eq!(pause, WORKER_PAUSE_MAX);
        history.ends(BAD, 9_999, None);
        assert!(history.failing.of(BAD).is_none());
    }

    #[test]
    fn photos_that_fail_everywhere_pause_nobody() {
        let mut history = FailureHistory::default();
        for task in 0..1_000 {
            history.elapsed += SECOND / 10;
            // Each photo fails on both workers. Meanwhile another photo of its spec succeeds on one of them.
            let (one, other) = if task % 7 < 4 { (BAD, GOOD) } else { (GOOD, BAD) };
            history.fails(one, task);
            history.ends(other, 10_000 + task, None);
            history.fails(other, task);
            history.ends(one, task, Some(Cause::Fetch));
            assert!(!history.is_paused(BAD) && !history.is_paused(GOOD), "{task}");
        }
        history.failing.retain(|worker| worker == GOOD, |_| false);
        assert!(history.failing.of(BAD).is_none() && history.failing.done.is_empty());
        assert!(history.failed.is_empty());
    }

    #[test]
    fn photos_with_a_single_attempt_count_if_others_succeed_elsewhere() {
        let mut history = FailureHistory::default();
        for task in 0..=u64::from(WORKER_PAUSE_AFTER) {
            assert!(!history.is_paused(BAD));
            history.elapsed += 1;
            history.ends(BAD, 2 * task, Some(Cause::Recogniser));
            history.elapsed += 1;
            history.ends(GOOD, 2 * task + 1, None);
        }
        assert!(history.is_paused(BAD));
    }
}
