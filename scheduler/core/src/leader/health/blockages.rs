//! Lets photos wait while something that they need is down: the file store, their source, or a worker's set-up.
//!
//! A worker's report of such a cause uses up no attempt, and *blocks* the photo's job. Of all jobs that one cause blocks
//! in one spec, a single photo is tried from time to time. Nothing is bought for the others. Any other outcome lifts the
//! blockage. A cause may be a photo's fault after all, so each job's patience ends. Start with [`Blockages::review`].

use super::*;
use crate::plan::fleet::Need;
use crate::policy::HOUR;
use crate::state::SessionState;
use crate::state::recognisers::Status;
use crate::state::work::jobs::TaskEnd;
use crate::types::JobId;

/// Shortest pause between two tests, in µs. The pause is half of the blockage's age. A worker that has not tried
/// yet gets a test after this time.
const PAUSE_MIN: u64 = 2 * SECOND;
/// Longest pause if a test needs no bought machine, in µs. Otherwise it is the policy's `probe_max`.
const FREE_PAUSE_MAX: u64 = 30 * SECOND;
/// A new leader does not know on which workers photos have failed. It counts one that holds a test for this many µs.
const HANGS_AFTER: u64 = 10 * SECOND;
/// S3 refuses a missing photo as it refuses all. A job with fewer photos left than this more likely lacks them.
const DENIED_PHOTOS_MIN: u64 = 3;

/// For how many µs a job waits. The time in which the leader cannot read the file store does not count for that cause.
fn patience(cause: Option<Cause>) -> u64 {
    match cause {
        Some(Cause::Source | Cause::Setup) => 3 * HOUR,
        _ => 30 * MINUTE,
    }
}

fn waiting_for(cause: Option<Cause>) -> &'static str {
    match cause {
        Some(Cause::Store) => "the cluster's file store fails; its photos wait, and use up no attempt",
        Some(Cause::Source) => "the source of its photos is down; one photo tests it from time to time",
        Some(Cause::Denied) => "S3 refuses its photos; one photo tests that from time to time",
        None => "its photos waited for something under the last leader; one photo tests that again",
        Some(_) => "workers cannot get ready for its photos; one photo tests that from time to time",
    }
}

/// A job in a blockage.
#[derive(Clone, Copy, Debug)]
struct BlockedJob {
    since: Time,
    /// The next test takes the first photo from here on, so that one bad photo does not block the others.
    next_task: u64,
    /// True once its patience has ended: it is blocked no more, and its failures count.
    is_spent: bool,
}

impl BlockedJob {
    fn new(since: Time) -> BlockedJob {
        BlockedJob {
            since,
            next_task: 0,
            is_spent: false,
        }
    }
}

/// The jobs of one spec that wait for one cause.
#[derive(Clone, Debug, Default)]
pub(crate) struct Blockage {
    jobs: BTreeMap<JobId, BlockedJob>,
    pub since: Time,
    /// The last error.
    pub words: String,
    /// True if other jobs of the spec have got results since.
    pub others_go_on: bool,
    /// The one photo that workers may get.
    test: Option<(JobId, u64)>,
    /// When that photo was chosen.
    test_since: Time,
    /// The live workers that have reported it. The test goes to another one if it can.
    failed_on: BTreeSet<WorkerId>,
    /// True if there is such another worker. Its machine must stay for the next test.
    has_untried: bool,
    /// The job of the last failure, and its time.
    last: (JobId, Time),
    tries: Tries,
}

impl Blockage {
    fn blocked(&self) -> impl Iterator<Item = JobId> {
        self.jobs
            .iter()
            .filter(|(_, job)| !job.is_spent)
            .map(|(id, _)| *id)
    }

    /// How many photos it blocks.
    pub fn photos(&self, state: &State) -> u64 {
        let unended = |id| {
            state
                .jobs
                .get(id)
                .map_or(0, |(_, job)| job.waiting() + job.assigned)
        };
        self.blocked().map(unended).sum()
    }

    /// True if it blocks a job whose deadline has passed.
    pub fn is_late(&self, state: &State, now: Time) -> bool {
        let mut deadlines = self.blocked().filter_map(|id| state.jobs.get(id)?.1.deadline);
        deadlines.any(|deadline| deadline <= now)
    }

    /// A waiting photo of the job after the one that has failed last.
    fn next_test(&self, state: &State) -> Option<(JobId, u64)> {
        let later = self.blocked().filter(|id| *id > self.last.0);
        later.chain(self.blocked()).find_map(|id| {
            let (_, job) = state.jobs.get(id)?;
            let again = |from| state.retries.due_from(id, from);
            let task = Some(job.fresh)
                .filter(|fresh| *fresh < job.tasks)
                .or_else(|| job.behind.first().map(|(first, _)| *first))
                .or_else(|| again(self.jobs[&id].next_task))
                .or_else(|| again(0))?;
            Some((id, task))
        })
    }
}

/// All that blocks jobs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Blockages {
    /// A blockage from before this leader has no cause until its first test, because the state does not keep causes.
    all: BTreeMap<(SpecId, Option<Cause>), Blockage>,
    /// While the leader cannot read the file store: the specs with photos that a new machine would get from there.
    need_store: Option<BTreeSet<SpecId>>,
    /// When the leader last could not read it.
    store_failed: Time,
}

impl Blockages {
    /// For a new leader, so that it buys no fleet for photos that wait. A photo that has come back, and has neither
    /// failed nor been lost or moved, was excused.
    pub fn inherited(state: &State) -> Blockages {
        let (mut inherited, now) = (Blockages::default(), state.now());
        for (&(env, id, task), retry) in state.retries.table.iter() {
            let was_excused =
                retry.attempts + retry.losses == 0 && (retry.waiting.is_some() || retry.reassigned == 0);
            let job = state.jobs.get_in(env, id).filter(|job| {
                was_excused && job.phase.is_live() && state.jobs.task_end(env, id, task) == TaskEnd::Unended
            });
            let Some(job) = job else { continue };
            let blockage = inherited.all.entry((job.spec, None)).or_insert_with(|| Blockage {
                since: now,
                words: format!("`rebound task show {id} {task}` has the last error"),
                ..Blockage::default()
            });
            blockage.since = blockage.since.min(retry.waiting.unwrap_or(now));
            blockage.jobs.insert(id, BlockedJob::new(now));
        }
        inherited
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (SpecId, Option<Cause>, &Blockage)> {
        self.all
            .iter()
            .map(|((spec, cause), blockage)| (*spec, *cause, blockage))
    }

    fn of_spec(&self, spec: SpecId) -> impl Iterator<Item = (Option<Cause>, &Blockage)> {
        let all = self.all.range((spec, None)..);
        all.map_while(move |((of, cause), blockage)| (*of == spec).then_some((*cause, blockage)))
    }

    fn find(&self, spec: SpecId, job: JobId) -> Option<(Option<Cause>, &Blockage)> {
        self.of_spec(spec)
            .find(|(_, blockage)| blockage.jobs.get(&job).is_some_and(|job| !job.is_spent))
    }

    /// Why a job waits, for its owner, if it is blocked.
    pub fn waiting_for(&self, spec: SpecId, job: JobId) -> Option<&'static str> {
        self.find(spec, job).map(|(cause, _)| waiting_for(cause))
    }

    /// `None` unless the job is blocked. Otherwise the one task of it that workers may get, if there is one.
    pub fn test_of(&self, spec: SpecId, job: JobId) -> Option<Option<u64>> {
        let (_, blockage) = self.find(spec, job)?;
        Some(
            blockage
                .test
                .filter(|(tested, _)| *tested == job)
                .map(|(_, task)| task),
        )
    }

    /// The workers on which what blocks a job has shown.
    pub fn failed_on(&self, spec: SpecId, job: JobId) -> impl Iterator<Item = WorkerId> {
        let found = self.find(spec, job).into_iter();
        found.flat_map(|(_, blockage)| blockage.failed_on.iter().copied())
    }

    /// True if no machine could read photos of the spec, because the file store is down.
    pub fn waits_for_store(&self, spec: SpecId) -> bool {
        self.need_store
            .as_ref()
            .is_some_and(|specs| specs.contains(&spec))
    }

    /// True if machines that are bought for coming photos of the spec would probably be idle.
    pub fn is_stopped(&self, spec: SpecId) -> bool {
        let stops = |(_, blockage): (_, &Blockage)| !blockage.others_go_on && blockage.blocked().count() > 1;
        self.waits_for_store(spec) || self.of_spec(spec).any(stops)
    }

    /// True if the spec's photos have been blocked on [`TRIES_MAX`] purchases in a row, and none was read.
    pub fn is_everywhere(&self, spec: SpecId) -> bool {
        self.of_spec(spec)
            .any(|(_, blockage)| !blockage.others_go_on && blockage.tries.are_spent())
    }

    /// True if a blocked job's success on this worker shows that no worker was at fault.
    pub fn was_outage(&self, spec: SpecId, job: JobId, worker: WorkerId) -> bool {
        self.find(spec, job)
            .is_some_and(|(_, blockage)| blockage.tries.are_spent() || blockage.failed_on.contains(&worker))
    }

    /// Takes the photos for which no machine must be bought out of a need. The earliest go first.
    pub fn withhold(&self, state: &State, need: &mut Need) {
        let all = || self.of_spec(need.spec).map(|(_, blockage)| blockage);
        let blocked: u64 = all().map(|blockage| blockage.photos(state)).sum();
        let tests = all()
            .filter(|blockage| blockage.test.is_some() || blockage.has_untried)
            .count() as u64;
        let free = need.photos().saturating_sub(blocked);
        let wanted = match self.is_stopped(need.spec) {
            true if self.waits_for_store(need.spec) => 0,
            // New jobs will probably fare like those before them.
            true => (free + tests).min(1),
            false => free + tests,
        };
        keep_last(need, wanted);
    }

    /// Notes attempts that a worker reports, and returns true if they are excused.
    pub fn review(&mut self, review: Review, report: &TaskResults) -> bool {
        let Review { job, now, .. } = review;
        let (spec, id) = (job.spec, report.job);
        let cause = match report.cause {
            Some(cause @ (Cause::Store | Cause::Source | Cause::Denied | Cause::Setup)) => cause,
            Some(cause) if cause.is_loss() => return false,
            other => {
                self.all.retain(|(of, _), blockage| {
                    blockage.others_go_on |= *of == spec && other.is_none();
                    !blockage.jobs.contains_key(&id)
                });
                return false;
            }
        };
        let key = (spec, Some(cause));
        if matches!(self.find(spec, id), Some((None, _))) && !self.all.contains_key(&key) {
            let inherited = self.all.remove(&(spec, None));
            self.all.extend(inherited.map(|blockage| (key, blockage)));
        }
        let before = self.all.values_mut().find_map(|blockage| {
            let tests = |(tested, task): &mut (JobId, u64)| {
                *tested == id && (report.first..report.end()).contains(task)
            };
            blockage.test.take_if(tests);
            blockage.jobs.remove(&id)
        });
        if !may_excuse(review, report, cause) {
            return false;
        }
        let blockage = self.all.entry(key).or_insert_with(|| Blockage {
            since: now,
            ..Blockage::default()
        });
        let blocked = BlockedJob {
            since: before.map_or(now, |before| before.since),
            next_task: report.end(),
            is_spent: before.is_some_and(|before| before.is_spent),
        };
        blockage.jobs.insert(id, blocked);
        blockage.last = (id, now);
        blockage.failed_on.insert(review.worker);
        if let Some((_, machine)) = review.state.machines.of_worker(review.worker) {
            blockage.tries.record(machine.wanted, now);
        }
        let message = String::from_utf8_lossy(report.rows.iter().next().map_or(&[], |row| row.output));
        let line = message.lines().next().unwrap_or_default();
        blockage.words = line.chars().take(DOUBT_WORDS_MAX).collect();
        !blocked.is_spent
    }

    /// Once a second: forgets what is over, and chooses the photos that are due for a test. Returns true if workers may
    /// get further photos.
    pub fn tick(&mut self, state: &State, now: Time, is_store_down: bool) -> bool {
        let mut frees = self.follow_store(state, now, is_store_down);
        let probe_max = state
            .control
            .stored()
            .map_or(0, |control| control.policy.probe_max);
        for ((spec, cause), blockage) in &mut self.all {
            let live = |id: JobId| {
                state
                    .jobs
                    .get(id)
                    .filter(|(_, job)| job.waiting() + job.assigned > 0)
            };
            blockage.jobs.retain(|id, _| live(*id).is_some());
            let counts_from = if *cause == Some(Cause::Store) {
                self.store_failed
            } else {
                Time(0)
            };
            for job in blockage.jobs.values_mut().filter(|job| !job.is_spent) {
                job.is_spent = now.0.saturating_sub(job.since.max(counts_from).0) > patience(*cause);
                frees |= job.is_spent;
            }
            let is_futile = is_store_down && *cause == Some(Cause::Store);
            blockage.test = blockage.test.filter(|(id, task)| {
                let is_unended =
                    |(env, _): (EnvId, &Job)| state.jobs.task_end(env, *id, *task) == TaskEnd::Unended;
                let is_blocked = blockage.jobs.get(id).is_some_and(|job| !job.is_spent);
                !is_futile && is_blocked && live(*id).is_some_and(is_unended)
            });
            let holder = |(id, task)| Some(state.runs.of_task(live(id)?.0, id, task)?.1.worker);
            if cause.is_none() && now.0.saturating_sub(blockage.test_since.0) >= HANGS_AFTER {
                blockage.failed_on.extend(blockage.test.and_then(holder));
            }
            blockage
                .failed_on
                .retain(|worker| state.workers.live(*worker).is_some());
            let able = || {
                state.workers.iter_live().filter(|(_, worker)| {
                    worker.state == SessionState::Active && state.may_run(&worker.join, *spec)
                })
            };
            blockage.has_untried = able().any(|(id, _)| !blockage.failed_on.contains(&id));
            let longest = if blockage.has_untried {
                PAUSE_MIN
            } else if able().any(|(id, _)| state.machines.of_worker(id).is_none()) {
                FREE_PAUSE_MAX
            } else {
                probe_max.max(FREE_PAUSE_MAX)
            };
            // A test that hangs on a sick worker must not keep a new one waiting.
            blockage.test.take_if(|test| {
                blockage.has_untried
                    && holder(*test).is_some_and(|worker| blockage.failed_on.contains(&worker))
            });
            let pause = (blockage.last.1.0.saturating_sub(blockage.since.0) / 2).clamp(PAUSE_MIN, longest);
            if !is_futile && blockage.test.is_none() && now.0.saturating_sub(blockage.last.1.0) >= pause {
                (blockage.test, blockage.test_since) = (blockage.next_test(state), now);
                frees |= blockage.test.is_some();
            }
        }
        self.all.retain(|_, blockage| !blockage.jobs.is_empty());
        frees
    }

    /// The leader tests the file store itself, so no photo has to. Returns true if it has just come back.
    fn follow_store(&mut self, state: &State, now: Time, is_down: bool) -> bool {
        if !is_down {
            let is_back = self.need_store.take().is_some();
            self.all
                .retain(|(_, cause), _| !(is_back && matches!(*cause, Some(Cause::Store) | None)));
            return is_back;
        }
        self.store_failed = now;
        let mut specs = BTreeSet::new();
        for (env, id, job) in state.jobs.live() {
            let (is_upload, blockage) = (
                state.reads_upload(env, id),
                self.all.get_mut(&(job.spec, Some(Cause::Store))),
            );
            let is_pushed = state
                .specs
                .get(job.spec)
                .is_some_and(|spec| spec.pushed.is_some());
            specs.extend((is_upload || is_pushed || blockage.is_some()).then_some(job.spec));
            // Workers have failed too, so the other uploads need not try.
            if let Some(blockage) = blockage.filter(|_| is_upload) {
                blockage.jobs.entry(id).or_insert(BlockedJob::new(now));
            }
        }
        self.need_store = Some(specs);
        false
    }
}

/// False if the job or its photo is more likely at fault than what the cause names.
fn may_excuse(Review { state, env, job, .. }: Review, report: &TaskResults, cause: Cause) -> bool {
    match cause {
        Cause::Denied => {
            let tried = state.retries.get(env, report.job, report.first);
            job.waiting() + job.assigned >= DENIED_PHOTOS_MIN && tried.is_none_or(|tried| tried.attempts == 0)
        }
        // Whoever pushes waits for the first trial's verdict. A version that has worked may work again.
        Cause::Setup => {
            let pushed = state.specs.get(job.spec).and_then(|spec| spec.pushed);
            let version = pushed.and_then(|pushed| state.recognisers.get(&pushed.version));
            version.is_none_or(|version| version.status != Status::OnTrial)
        }
        _ => true,
    }
}

/// Cuts a need down to `photos` photos. It keeps those that are due last.
pub(super) fn keep_last(need: &mut Need, mut photos: u64) {
    for (_, due) in need.due.iter_mut().rev() {
        *due = photos.min(*due);
        photos -= *due;
    }
    need.due.retain(|(_, photos)| *photos > 0);
}
