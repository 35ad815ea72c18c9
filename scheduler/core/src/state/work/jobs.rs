//! Jobs: their records, which of their tasks have ended, and the queue of jobs that have tasks to give. Start with
//! [`Job`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::command::Open;
use crate::limits::{JOB_BYTES, PAGE_TASKS, PHOTO_BYTES};
use crate::records::Added;
use crate::records::bundled::BundledTable;
use crate::records::photos::Photos;
use crate::records::sorted::SortedSet;
use crate::records::table::{Digest, record_hash};
use crate::types::{EntryId, EnvId, JobId, SpecId, Time, TraceId};

mod backlog;
mod check;
mod costs;
mod index;
mod reopen;

use backlog::{Backlog, add_to};
pub(crate) use index::JobNote;

/// The phase of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The job accepts more photos.
    Open,
    /// The job accepts no more photos; some of its tasks have not ended.
    Closed,
    /// All tasks of the job have ended.
    Done,
    /// The job was cancelled. It keeps the results that it had.
    Cancelled,
}

impl Phase {
    /// True while the job's tasks may be given to workers.
    pub fn is_live(self) -> bool {
        matches!(self, Phase::Open | Phase::Closed)
    }
}

/// The record of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// The job's spec: which recogniser runs its photos, and how.
    pub spec: SpecId,
    /// The job's name, shown to people.
    pub name: String,
    /// The job's labels: keys and values, sorted by key.
    pub labels: Vec<(String, String)>,
    /// Who opened the job.
    pub actor: String,
    /// The trace id of the request that opened the job.
    pub trace: TraceId,
    /// The job's priority, 0 to 100. In an environment, jobs with a higher priority come first.
    pub priority: u8,
    /// When the job should be done, if it has a deadline. If `deadline_in` is set, each append sets a new time.
    pub deadline: Option<Time>,
    /// Time from the arrival of a photo until it should be done, in µs. `None` if the job has one fixed deadline for
    /// all photos, or no deadline.
    pub deadline_in: Option<u64>,
    /// All tasks with a lower index than this have a deadline that a log entry has marked as passed.
    pub late_to: u64,
    /// Late tasks that were skipped in favour of later tasks, and were not given to a worker since. Each range is
    /// (first task, the task after the last).
    pub behind: Vec<(u64, u64)>,
    /// The job's phase: open, closed, done or cancelled.
    pub phase: Phase,
    /// Number of the job's photos so far, which is also the offset of the next append.
    pub tasks: u64,
    /// Tasks from this index on were never given to a worker. Earlier ones were given or dropped, except the skipped
    /// late tasks in `behind`.
    pub fresh: u64,
    /// How many of the job's tasks workers hold.
    pub assigned: u64,
    /// How many of the job's tasks ended with a result.
    pub succeeded: u64,
    /// How many of the job's tasks failed for good.
    pub failed: u64,
    /// How many of the failed tasks were dropped because they were late.
    pub dropped: u64,
    /// How many tasks had not ended when their deadline passed, however they ended later.
    pub late: u64,
    /// Cost of the time that the job's attempts took on machines that the cluster bought, in millionths of USD. Not
    /// included: the machines' idle time, and attempts whose end was not recorded.
    pub cost: u64,
    /// How many appends brought the photos so far.
    pub appends: u32,
    /// When the job was opened.
    pub opened: Time,
    /// The cluster closes the job at this time if it is still open.
    pub close_at: Time,
    /// When the job ended; `None`: it has not ended.
    pub ended: Option<Time>,
    /// The entry that last changed the job.
    pub changed: EntryId,
    /// Sum of the hashes of the job's kept records.
    pub kept: u128,
    /// How many bytes the job counts towards the setting `open_bytes_max` until it ends; see [`bytes_of`].
    pub bytes: u64,
}

/// How many bytes photos add to [`Job::bytes`].
pub fn bytes_of(photos: &Photos) -> u64 {
    photos.bytes() as u64 + photos.len() * PHOTO_BYTES
}

/// How many bytes a job adds to [`Job::bytes`] besides its photos.
pub fn bytes_of_job(open: &Open) -> u64 {
    let labels = open.labels.iter().map(|(key, value)| key.len() + value.len());
    JOB_BYTES + (open.name.len() + open.key.len() + labels.sum::<usize>()) as u64
}

impl Job {
    /// Tasks of a live job that have not ended and that no worker holds.
    pub fn waiting(&self) -> u64 {
        if self.phase.is_live() {
            self.tasks - self.assigned - self.succeeded - self.failed
        } else {
            0
        }
    }

    /// How many tasks were neither given to a worker nor dropped so far.
    pub fn never_assigned(&self) -> u64 {
        let behind: u64 = self.behind.iter().map(|(from, to)| to - from).sum();
        self.tasks - self.fresh + behind
    }

    /// True if this task was neither given to a worker nor dropped so far.
    pub fn is_never_assigned(&self, task: u64) -> bool {
        let within = |(from, to): &(u64, u64)| (*from..*to).contains(&task);
        (self.fresh..self.tasks).contains(&task) || self.behind.iter().any(within)
    }

    /// Removes a task from the skipped late tasks (`behind`), because it is given to a worker now. Returns true if it
    /// was among them, which means that it is given for the first time.
    pub(crate) fn take_behind(&mut self, task: u64) -> bool {
        let within = |(from, to): &(u64, u64)| (*from..*to).contains(&task);
        let Some(at) = self.behind.iter().position(within) else {
            return false;
        };
        let (from, to) = self.behind.remove(at);
        let rest = [(task + 1, to), (from, task)];
        rest.into_iter()
            .filter(|(from, to)| from < to)
            .for_each(|rest| self.behind.insert(at, rest));
        true
    }

    /// Tasks that had not ended when the job was cancelled.
    pub fn cancelled(&self) -> u64 {
        match self.phase {
            Phase::Cancelled => self.tasks - self.succeeded - self.failed,
            _ => 0,
        }
    }

    /// Adds a kept record to the job's digest.
    pub(crate) fn keep(&mut self, key: &[u8], value: &[u8]) {
        let mut sum = Digest(self.kept);
        sum.add(record_hash(key, value));
        self.kept = sum.0;
    }
}

/// Whether and how a task has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskEnd {
    /// The task has not ended.
    Unended,
    /// The task ended with a result.
    Succeeded,
    /// The task failed for good.
    Failed,
}

/// The outcomes of 4 096 consecutive tasks, two bits each. The vector is only as long as needed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    bits: Vec<u8>,
}

impl Page {
    fn get(&self, slot: u64) -> TaskEnd {
        let byte = self.bits.get(slot as usize / 4).copied().unwrap_or(0);
        match (byte >> (slot % 4 * 2)) & 3 {
            0 => TaskEnd::Unended,
            1 => TaskEnd::Succeeded,
            _ => TaskEnd::Failed,
        }
    }

    fn set(&mut self, slot: u64, end: TaskEnd) {
        let at = slot as usize / 4;
        if self.bits.len() <= at {
            self.bits.resize(at + 1, 0);
        }
        let code = match end {
            TaskEnd::Unended => 0,
            TaskEnd::Succeeded => 1,
            TaskEnd::Failed => 2,
        };
        let shift = slot % 4 * 2;
        self.bits[at] = self.bits[at] & !(3 << shift) | (code << shift);
    }
}

/// What was appended to a job at an offset. If an append is repeated, it is compared with this record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendRecord {
    /// How many photos the append brought.
    pub count: u64,
    /// Digest of the URIs of the appended photos.
    pub digest: u128,
    /// The deadline of the appended photos, if they have one.
    pub due: Option<Time>,
    /// When the photos came; `None`: when the job was opened, or before cluster version 9.
    #[serde(with = "Added::<9, 81>")]
    pub arrived: Option<Time>,
}

/// A job's position in the queue. Order: higher priority first, then jobs with tasks that can still be in time, then
/// earlier deadline, then older job.
pub type QueueKey = (u8, bool, Time, JobId);

/// All jobs, with the outcomes of their tasks, the records of their appends, and the queue.
pub struct Jobs {
    pub(crate) table: BundledTable<(EnvId, JobId), Job>,
    pub(crate) pages: BundledTable<(EnvId, JobId, u64), Page>,
    pub(crate) appends: BundledTable<(EnvId, JobId, u64), AppendRecord>,
    /// The environment of each job.
    homes: SortedSet<(JobId, EnvId)>,
    queue: BTreeMap<SpecId, BTreeSet<QueueKey>>,
    /// The position of each queued job, with its spec.
    queued_as: BTreeMap<JobId, (SpecId, QueueKey)>,
    closing: BTreeSet<(Time, JobId)>,
    /// Appends of live jobs with a deadline that is not marked as passed yet.
    due: BTreeSet<(Time, EnvId, JobId, u64)>,
    /// Ended jobs, by the time of their end.
    ended: SortedSet<(Time, JobId)>,
    /// Jobs with a cost, by environment and cost.
    by_cost: SortedSet<(EnvId, u64, JobId)>,
    /// Sum of [`Job::bytes`] over the jobs that have not ended.
    live_bytes: u64,
    /// The same for each environment that has had a live job.
    live_bytes_of: BTreeMap<EnvId, u64>,
    backlog: Backlog,
}

impl Jobs {
    pub(crate) fn new(jobs: u8, pages: u8, appends: u8) -> Self {
        Jobs {
            table: BundledTable::new(jobs),
            pages: BundledTable::new(pages),
            appends: BundledTable::new(appends),
            homes: SortedSet::default(),
            queue: BTreeMap::new(),
            queued_as: BTreeMap::new(),
            due: BTreeSet::new(),
            closing: BTreeSet::new(),
            ended: SortedSet::default(),
            by_cost: SortedSet::default(),
            live_bytes: 0,
            live_bytes_of: BTreeMap::new(),
            backlog: Backlog::new(),
        }
    }

    /// The job with this id and its environment, if the job exists.
    pub fn get(&self, id: JobId) -> Option<(EnvId, &Job)> {
        let (_, env) = self
            .homes
            .first_from((id, EnvId(0)))
            .filter(|(found, _)| *found == id)?;
        self.table.get(&(env, id)).map(|job| (env, job))
    }

    /// True if a job with an id in this range exists, in any environment.
    pub fn has_any(&self, ids: Range<JobId>) -> bool {
        let first = self.homes.first_from((ids.start, EnvId(0)));
        first.is_some_and(|(id, _)| id < ids.end)
    }

    /// The job with this id, if it belongs to the environment.
    pub fn get_in(&self, env: EnvId, id: JobId) -> Option<&Job> {
        self.table.get(&(env, id))
    }

    /// Jobs of an environment older than `before`, newest first.
    pub fn before(&self, env: EnvId, before: JobId) -> impl Iterator<Item = (JobId, &Job)> {
        self.table
            .range((env, JobId(0))..(env, before))
            .rev()
            .map(|((_, id), job)| (*id, job))
    }

    /// The jobs of all environments that are older than `before`, newest first.
    pub fn all_before(&self, before: JobId) -> impl Iterator<Item = (EnvId, JobId, &Job)> {
        let ids = self.homes.range((JobId(0), EnvId(0))..(before, EnvId(0))).rev();
        ids.filter_map(|(id, env)| Some((env, id, self.get_in(env, id)?)))
    }

    /// How many jobs there are.
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// True if there are no jobs.
    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// Specs of jobs that have tasks to give.
    pub fn queued_specs(&self) -> impl Iterator<Item = SpecId> + '_ {
        self.queue.keys().copied()
    }

    /// Jobs of a spec that have tasks to give, in the order of the queue.
    pub fn queued(&self, spec: SpecId) -> impl Iterator<Item = QueueKey> + '_ {
        self.queue.get(&spec).into_iter().flatten().copied()
    }

    /// A job's position in the queue, if it has tasks to give.
    pub fn queue_key(&self, id: JobId) -> Option<QueueKey> {
        self.queued_as.get(&id).map(|(_, key)| *key)
    }

    /// The oldest job that has tasks to give.
    pub fn oldest_queued(&self) -> Option<JobId> {
        self.queued_as.first_key_value().map(|(job, _)| *job)
    }

    /// True if no task can be given now.
    pub fn nothing_queued(&self) -> bool {
        self.queue.is_empty()
    }

    /// Open jobs that the cluster must close at `now`, in the order in which they are due to close.
    pub fn to_close(&self, now: Time) -> impl Iterator<Item = JobId> + '_ {
        self.closing
            .iter()
            .take_while(move |(at, _)| *at <= now)
            .map(|(_, job)| *job)
    }

    /// Jobs that had ended by `time`, the first to end first.
    pub fn ended_by(&self, time: Time) -> impl Iterator<Item = JobId> + '_ {
        self.ended
            .iter()
            .take_while(move |(at, _)| *at <= time)
            .map(|(_, job)| job)
    }

    /// Sum of [`Job::bytes`] over the jobs that have not ended.
    pub fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    /// An environment's part of [`Self::live_bytes`].
    pub(crate) fn live_bytes_of(&self, env: EnvId) -> u64 {
        self.live_bytes_of.get(&env).copied().unwrap_or(0)
    }

    /// Adds to [`Job::bytes`] of a live job.
    pub(crate) fn add_live_bytes(&mut self, env: EnvId, id: JobId, bytes: u64) {
        let job = self.table.get_mut(&(env, id)).expect("just found");
        job.bytes += bytes;
        self.live_bytes += bytes;
        *self.live_bytes_of.entry(env).or_default() += bytes;
    }

    /// Subtracts [`Job::bytes`] of a job that has ended from the sum over live jobs.
    pub(crate) fn remove_live_bytes(&mut self, env: EnvId, id: JobId) {
        let bytes = self.table.get(&(env, id)).map_or(0, |job| job.bytes);
        self.live_bytes -= bytes;
        *self.live_bytes_of.entry(env).or_default() -= bytes;
    }

    fn sums_of_bytes(&self) -> BTreeMap<EnvId, u64> {
        let mut sums = BTreeMap::<EnvId, u64>::new();
        for (env, _, job) in self.live() {
            *sums.entry(env).or_default() += job.bytes;
        }
        sums
    }

    /// How many jobs are open.
    pub fn open_count(&self) -> usize {
        self.closing.len()
    }

    /// Whether and how a task has ended.
    pub fn task_end(&self, env: EnvId, job: JobId, task: u64) -> TaskEnd {
        let page = self.pages.get(&(env, job, task / PAGE_TASKS));
        page.map_or(TaskEnd::Unended, |page| page.get(task % PAGE_TASKS))
    }

    pub(crate) fn insert(&mut self, env: EnvId, id: JobId, job: Job) {
        self.homes.insert((id, env));
        if job.phase == Phase::Open {
            self.closing.insert((job.close_at, id));
        }
        if let Some(at) = job.ended {
            self.ended.insert((at, id));
        }
        if job.cost > 0 {
            self.by_cost.insert((env, job.cost, id));
        }
        self.table.insert((env, id), job);
    }

    /// Mutable access to a job. [`Jobs::requeue`] must follow if the job's phase or the tasks that it can give may have
    /// changed.
    pub(crate) fn get_mut(&mut self, env: EnvId, id: JobId) -> Option<&mut Job> {
        self.table.get_mut(&(env, id))
    }

    /// Moves a job to its right place in the queue, or takes it out if it has no task to give. If the job was closed or
    /// has ended, updates the other indexes too. `due_from(i)` returns the first task from index `i` on whose retry
    /// backoff has ended.
    pub(crate) fn requeue(&mut self, env: EnvId, id: JobId, due_from: impl Fn(u64) -> Option<u64>) {
        let job = self.table.get(&(env, id)).expect("a job that was just changed");
        let place = self.next_queue_key(env, id, job, due_from);
        let place = place.map(|key| (job.spec, key));
        let (live, ended, close_at) = (job.phase.is_live(), job.ended, job.close_at);
        if job.phase != Phase::Open {
            self.closing.remove(&(close_at, id));
        }
        if self.queued_as.get(&id).copied() != place {
            self.unqueue(id);
            if let Some((spec, key)) = place {
                self.queue.entry(spec).or_default().insert(key);
                self.queued_as.insert(id, (spec, key));
            }
        }
        if let Some(at) = ended {
            self.ended.insert((at, id));
        }
        if !live {
            self.forget_due(env, id);
        }
    }

    fn unqueue(&mut self, id: JobId) {
        let Some((spec, key)) = self.queued_as.remove(&id) else {
            return;
        };
        let of_spec = self.queue.get_mut(&spec).expect("it is queued there");
        of_spec.remove(&key);
        if of_spec.is_empty() {
            self.queue.remove(&spec);
        }
    }

    /// A job's position in the queue, which depends on its next task to give. That is its first waiting task that can
    /// still meet its deadline, or else its first late one.
    fn next_queue_key(
        &self,
        env: EnvId,
        id: JobId,
        job: &Job,
        due_from: impl Fn(u64) -> Option<u64>,
    ) -> Option<QueueKey> {
        if !job.phase.is_live() {
            return None;
        }
        let fresh_from = |from: u64| Some(job.fresh.max(from)).filter(|task| *task < job.tasks);
        let behind = job.behind.first().map(|(from, _)| *from);
        let first = |from| fresh_from(from).into_iter().chain(due_from(from)).min();
        let next = first(job.late_to).or_else(|| behind.into_iter().chain(first(0)).min())?;
        Some(self.queue_key_at(env, id, job, next))
    }

    /// The position in the queue that a job has while `task` is the next one to give.
    pub fn queue_key_at(&self, env: EnvId, id: JobId, job: &Job, task: u64) -> QueueKey {
        let due = self.due(env, id, job, task).unwrap_or(Time(u64::MAX));
        (u8::MAX - job.priority, task < job.late_to, due, id)
    }

    /// A task's deadline.
    pub fn due(&self, env: EnvId, id: JobId, job: &Job, task: u64) -> Option<Time> {
        match job.deadline_in {
            None => job.deadline,
            Some(_) => self.append_of(env, id, task).and_then(|(_, note)| note.due),
        }
    }

    /// The append that brought a task, with the index of the append's first photo.
    pub fn append_of(&self, env: EnvId, id: JobId, task: u64) -> Option<(u64, &AppendRecord)> {
        let mut upto = self.appends.range((env, id, 0)..=(env, id, task));
        upto.next_back().map(|((_, _, first), note)| (*first, note))
    }

    /// Records an append, whose first photo has the index `first`.
    pub(crate) fn insert_append(&mut self, env: EnvId, id: JobId, first: u64, note: AppendRecord) {
        let spec = self.table.get(&(env, id)).expect("a known job").spec;
        add_to(&mut self.backlog, spec, note.due, note.count);
        self.appends.insert((env, id, first), note);
        self.due.extend(note.due.map(|due| (due, env, id, first)));
    }

    /// Appends whose deadline has passed at `now` but is not marked as passed, the earliest first.
    pub fn past_due(&self, now: Time) -> impl Iterator<Item = (EnvId, JobId, u64)> + '_ {
        let past = self.due.iter().take_while(move |(due, ..)| *due < now);
        past.map(|(_, env, job, first)| (*env, *job, *first))
    }

    /// Removes an append from the index of deadlines that are not marked as passed yet. Called when a log entry marks
    /// its deadline.
    pub(crate) fn counted_late(&mut self, env: EnvId, id: JobId, first: u64, due: Time) {
        self.due.remove(&(due, env, id, first));
    }

    /// Removes an ended job from the index of deadlines.
    fn forget_due(&mut self, env: EnvId, id: JobId) {
        let from = self.table.get(&(env, id)).map_or(0, |job| job.late_to);
        for ((_, _, first), note) in self.appends.range((env, id, from)..=(env, id, u64::MAX)) {
            if let Some(due) = note.due {
                self.due.remove(&(due, env, id, *first));
            }
        }
    }

    /// Removes an ended job and the pages that store its tasks' outcomes; returns the job and the number of pages. The
    /// caller deletes the records of the job's appends and retries, a limited number in each log entry.
    pub(crate) fn remove(&mut self, env: EnvId, id: JobId) -> (Job, usize) {
        let job = self.table.remove(&(env, id)).expect("a job that was just found");
        self.ended.remove(&(job.ended.expect("it has ended"), id));
        self.by_cost.remove(&(env, job.cost, id));
        self.homes.remove(&(id, env));
        let pages = self.pages.range((env, id, 0)..=(env, id, u64::MAX));
        let pages: Vec<_> = pages.map(|(key, _)| *key).collect();
        for key in &pages {
            self.pages.remove(key);
        }
        (job, pages.len())
    }

    /// Records how `count` tasks ended, from `first` on.
    pub(crate) fn set_ends(&mut self, env: EnvId, job: JobId, first: u64, count: u64, end: TaskEnd) {
        self.leave_backlog(env, job, first..first + count);
        let (mut task, behind) = (first, first + count);
        while task < behind {
            let key = (env, job, task / PAGE_TASKS);
            let page_end = behind.min((key.2 + 1) * PAGE_TASKS);
            if self.pages.get(&key).is_none() {
                self.pages.insert(key, Page::default());
            }
            let page = self.pages.get_mut(&key).expect("just made");
            (task..page_end).for_each(|task| page.set(task % PAGE_TASKS, end));
            task = page_end;
        }
    }
}
