//! A reference model of the cluster. From the decoded log alone, it derives which worker holds each task under which
//! fence (the log index of the assignment). It does not use the code of `State`, so that a bug there shows as a
//! difference. The fault simulator and the audit of `rebound dev` compare the results that the model allows with those
//! that the servers recorded. Codes such as J6 name the invariants in docs/internals/invariants.md.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::command::{Command, Deadline, Entry, Join, Open, SetQuota, TaskResults};
use rebound_core::event::Cause;
use rebound_core::limits::{JOB_BYTES, PHOTO_BYTES, REASSIGNMENTS_MAX, VISIT_DEADLINE};
use rebound_core::plan::Reassign;
use rebound_core::records::Photos;
use rebound_core::state::Phase;
use rebound_core::state::Settings;
use rebound_core::state::State;
use rebound_core::state::{Counts, Quota};
use rebound_core::types::{EntryId, Fence, Index, JobId, Time, WorkerId};

mod access;
mod bulk;
mod clock;
mod machines;
#[cfg(test)]
mod tests;
mod trials;

use access::Access;
use clock::Clock;
use machines::Machines;

/// The limits of an environment that has none of its own: 0 means that the cluster's setting applies.
pub const PLAIN: Quota = Quota {
    weight: 1,
    waiting: 0,
    jobs: 0,
    assigned: 0,
};

/// A job's state at one point of the log: what a client was told, or what the model expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobState {
    /// Number of photos in the job.
    pub tasks: u64,
    /// Number of photos that have ended.
    pub ended: u64,
    /// The job's phase, such as open or done.
    pub phase: Phase,
}

/// The deadline rule of a job.
enum DeadlineRule {
    /// Each photo of the job is due this many µs after it arrives, or after the end of the sleep that holds the job.
    For(u64, Option<Time>),
    /// All photos of the job are due at this time; `None`: the job has no deadline.
    To(Option<Time>),
}

/// The model of one log. Feed it with [`Model::apply`].
#[derive(Default)]
pub struct Model {
    /// Jobs, with their number of photos.
    tasks: BTreeMap<JobId, u64>,
    cancelled: BTreeSet<JobId>,
    environments: BTreeMap<JobId, String>,
    closed: BTreeSet<JobId>,
    /// Idempotency keys, with the job that each created and when.
    keys: BTreeMap<(String, Vec<u8>), (JobId, Time)>,
    /// Bytes that the cluster keeps for each job and its photos. They count for the limit `open_bytes_max`.
    bytes: BTreeMap<JobId, u64>,
    /// The sum of `bytes`. Summing anew for each submit would make an audit quadratic in the number of jobs.
    all_bytes: u64,
    /// The sum of `tasks`, kept for the same reason.
    all_tasks: u64,
    /// For each job, one more than the highest task index that was ever assigned. First attempts are assigned in order.
    fresh: BTreeMap<JobId, u64>,
    /// The worker that holds each task, and the fence (the log index of the assignment).
    held: BTreeMap<(JobId, u64), (Fence, WorkerId)>,
    /// Tasks that have ended, each with the fence of the attempt that ended it. A late task that was dropped has the
    /// log index of the entry that dropped it.
    ended: BTreeMap<(JobId, u64), Fence>,
    failures: BTreeMap<(JobId, u64), (u32, u32)>,
    /// How many times each task was moved to another worker.
    reassigned: BTreeMap<(JobId, u64), u32>,
    /// How many attempts of each task crashed or ran into the time limit.
    deaths: BTreeMap<(JobId, u64), u64>,
    attempts_allowed: BTreeMap<JobId, u32>,
    workers: BTreeMap<WorkerId, Join>,
    draining: BTreeSet<WorkerId>,
    machines: Machines,
    access: Access,
    clock: Clock,
    settings: Settings,
    /// Limits of individual environments; 0 means that the cluster's setting applies.
    own: BTreeMap<String, Quota>,
    /// The visit deadlines that environments have set, in µs.
    visit_deadlines: BTreeMap<String, u64>,
    lasts: BTreeMap<JobId, DeadlineRule>,
    /// Until when the new photos of each environment wait for the end of a sleep.
    holds: BTreeMap<String, Option<Time>>,
    /// Groups of photos that were submitted together, when a job was opened or appended to. The key is the job and the
    /// group's first task; the value is the number of photos and their deadline.
    appends: BTreeMap<(JobId, u64), (u64, Option<Time>)>,
    /// For each job, the first task that was not marked as late. Photos are marked in groups, once their deadline has
    /// passed.
    late_to: BTreeMap<JobId, u64>,
    drop_late: BTreeSet<JobId>,
    /// How many tasks a job has said that it will have.
    totals: BTreeMap<JobId, u64>,
    /// When an open job closes automatically.
    close_at: BTreeMap<JobId, Time>,
    /// The outcomes that the servers must have recorded, and no others: job, task, fence, and the log index of the
    /// entry that recorded each.
    pub allowed: Vec<(JobId, u64, Fence, Index)>,
    /// Number of reported results that must not count, because the worker no longer held the task under the reported
    /// fence.
    pub refused: u64,
}

fn bytes_of(photos: &Photos) -> u64 {
    photos.iter().map(|uri| uri.len() as u64 + PHOTO_BYTES).sum()
}

fn bytes_of_job(open: &Open) -> u64 {
    let labels = open.labels.iter().map(|(key, value)| key.len() + value.len());
    JOB_BYTES + (open.name.len() + open.key.len() + labels.sum::<usize>()) as u64 + bytes_of(&open.photos)
}

impl Model {
    /// Applies the next log entry.
    pub fn apply(&mut self, index: Index, entry: &Entry) {
        let id = self.clock.next(index, entry);
        // Keys do not age in an outage.
        if self.clock.outage > 0 {
            self.keys
                .values_mut()
                .for_each(|(_, at)| at.0 += self.clock.outage);
        }
        self.access.apply(id, self.clock.now, self.clock.version, entry);
        match &entry.command {
            Command::Begin { settings, .. } => self.settings = (**settings).clone(),
            Command::Settings(changes) => {
                if let Ok(settings) = self.settings.with(changes) {
                    self.settings = settings;
                }
            }
            Command::Open(open) => self.open(JobId(id), entry, open),
            // The caller's environment does not own this job, so the command changes nothing.
            Command::Append { job, .. } | Command::Close { job, .. } | Command::Cancel { job }
                if self.environments.get(job) != Some(&entry.by.environment) => {}
            Command::Environment(change) => self.set_quota(change),
            Command::Append { job, offset, photos } if self.takes_photos(*job) => {
                let bytes = bytes_of(photos);
                let room = self.has_room(&entry.by.environment, photos.len(), bytes);
                let total = self.totals.get(job).copied();
                if *offset == self.tasks[job]
                    && room
                    && total.is_none_or(|total| offset + photos.len() <= total)
                {
                    self.close_at
                        .extend(total.map(|_| (*job, Time(self.clock.now.0 + self.settings.open_for))));
                    self.grow(*job, photos.len(), bytes);
                    self.on_photos(*job, *offset, photos.len());
                }
            }
            Command::Close { job, total, .. }
                if self.tasks.get(job) == Some(total) && !self.lacks_tasks(*job) =>
            {
                self.closed.insert(*job);
            }
            Command::CloseExpired { job }
                if self.close_at.get(job).is_some_and(|at| *at <= self.clock.now) =>
            {
                if self.lacks_tasks(*job) {
                    self.cancel(*job);
                }
                self.closed.insert(*job);
            }
            Command::Cancel { job } => self.cancel(*job),
            Command::Sleep(change) => {
                for (name, sleep) in &change.environments {
                    let until = sleep.filter(|one| one.holds).map(|one| one.until);
                    self.holds.insert(name.clone(), until);
                }
            }
            Command::Overdue { appends } => {
                for (job, first) in appends {
                    self.overdue(index, *job, *first);
                }
            }
            Command::WorkerJoined(join) => {
                self.join(index, WorkerId(id), join);
                self.machines_change((index, id), &entry.command);
            }
            Command::Scale(_)
            | Command::LaunchSettled(_)
            | Command::MachinesObserved(_)
            | Command::NeverJoined(_)
            | Command::Health(_)
            | Command::Freeze { .. } => self.machines_change((index, id), &entry.command),
            Command::WorkerLost { worker } | Command::WorkerLeft { worker } => self.lose(index, *worker),
            Command::WorkerDrain { worker } => {
                self.draining.insert(*worker);
            }
            Command::WorkerResume { worker } if !self.machines.has_agent(*worker) => {
                self.draining.remove(worker);
            }
            Command::ApplyPlan(plan) => {
                for piece in &plan.reassign {
                    self.reassign(index, piece);
                }
                for piece in &plan.assign {
                    self.assign(index, piece.worker, piece.job, piece.first, piece.count);
                }
            }
            Command::RecordResults { worker, results } => {
                for report in results {
                    (report.first..report.end())
                        .for_each(|task| self.record_results(index, *worker, task, report));
                }
            }
            _ => {}
        }
    }

    /// Cancels a job, unless it has ended.
    pub fn cancel(&mut self, job: JobId) {
        if !self.is_over(job) {
            self.cancelled.insert(job);
            self.held.retain(|(held, _), _| *held != job);
        }
    }

    fn open(&mut self, job: JobId, entry: &Entry, open: &Open) {
        let key = (entry.by.environment.clone(), open.key.clone());
        let known = |(_, at): &(JobId, Time)| self.clock.now.0 < at.0 + self.settings.key_for;
        if !open.key.is_empty() && self.keys.get(&key).is_some_and(known) {
            return;
        }
        let (environment, photos) = (&entry.by.environment, open.photos.len());
        let live = |job: &&JobId| !self.is_over(**job);
        let jobs = || self.of(environment).filter(live).count() as u64;
        let max = self.quota(environment).jobs;
        let bytes = bytes_of_job(open);
        if self.tasks.len() as u64 >= max && jobs() >= max || !self.has_room(environment, photos, bytes) {
            return;
        }
        // A stated total must fit the environment's limit at once. The cluster's limit only slows the appends down.
        let total = bulk::total(open);
        if total > 0 && self.waiting(self.of(environment)) + total > self.quota(environment).waiting {
            return;
        }
        self.keys.insert(key, (job, self.clock.now));
        self.add_job(job, environment, open, bytes);
    }

    fn add_job(&mut self, job: JobId, environment: &str, open: &Open, bytes: u64) {
        self.environments.insert(job, environment.to_owned());
        self.grow(job, open.photos.len(), bytes);
        let close_at = Time(self.clock.now.0 + self.settings.open_for);
        self.close_at.insert(job, close_at);
        let hold = self.holds.get(environment).copied().flatten();
        let deadline = match *self.visit_deadlines.get(environment).unwrap_or(&VISIT_DEADLINE) {
            us if us > 0 && open.inherit.deadline => Deadline::In(us),
            _ => open.deadline,
        };
        let lasts = match deadline {
            Deadline::In(us) if !open.close && bulk::total(open) == 0 => DeadlineRule::For(us, hold),
            other => DeadlineRule::To(other.after_hold(self.clock.now, hold)),
        };
        self.lasts.insert(job, lasts);
        self.totals
            .extend(Some((job, bulk::total(open))).filter(|(_, total)| *total > 0));
        if open.spec.drop_late {
            self.drop_late.insert(job);
        }
        if !open.photos.is_empty() {
            self.on_photos(job, 0, open.photos.len());
        }
        if open.spec.max_attempts != 0 {
            self.attempts_allowed.insert(job, open.spec.max_attempts);
        }
        if open.close {
            self.closed.insert(job);
        }
    }

    fn set_quota(&mut self, change: &SetQuota) {
        let own = self.own.entry(change.name.clone()).or_insert(PLAIN);
        own.waiting = change.max_waiting.unwrap_or(own.waiting);
        own.jobs = change.max_jobs.unwrap_or(own.jobs);
        own.assigned = change.max_assigned.unwrap_or(own.assigned);
        self.visit_deadlines
            .extend(change.visit_deadline.map(|us| (change.name.clone(), us)));
    }

    fn quota(&self, environment: &str) -> Quota {
        let own = self.own.get(environment).copied().unwrap_or(PLAIN);
        let or = |own: u64, setting: u64| if own == 0 { setting } else { own };
        Quota {
            weight: 0,
            waiting: or(own.waiting, self.settings.waiting_max),
            jobs: or(own.jobs, self.settings.live_jobs_max),
            assigned: or(own.assigned, self.settings.given_max),
        }
    }

    /// Whether workers may hold `more` additional tasks of this job. Each environment has a limit on the number of
    /// tasks that workers hold at the same time.
    fn may_hold(&self, job: JobId, more: u64) -> bool {
        let Some(environment) = self.environments.get(&job) else {
            return false;
        };
        let holds = |(job, _): &&(JobId, u64)| self.environments.get(job) == Some(environment);
        self.held.keys().filter(holds).count() as u64 + more <= self.quota(environment).assigned
    }

    /// The job's state at this point of the log.
    pub fn job_state(&self, job: JobId) -> Option<JobState> {
        let tasks = *self.tasks.get(&job)?;
        let ended = self.ended.range((job, 0)..(job, u64::MAX)).count() as u64;
        let phase = match (self.cancelled.contains(&job), self.closed.contains(&job)) {
            (true, _) => Phase::Cancelled,
            (false, true) if ended == tasks => Phase::Done,
            (false, true) => Phase::Closed,
            (false, false) => Phase::Open,
        };
        Some(JobState { tasks, ended, phase })
    }

    /// Invariant J6: counts an environment's tasks one by one. The counters in the cluster's state must show the same.
    /// Succeeded, failed and deleted tasks are counted together under `succeeded`.
    pub fn recount(&self, environment: &str) -> Counts {
        let mut counts = Counts::default();
        for job in self.of(environment) {
            let tasks = self.tasks.get(job).copied().unwrap_or(0);
            let all = || (*job, 0)..(*job, u64::MAX);
            let given = self.held.range(all()).count() as u64;
            let ended = self.ended.range(all()).count() as u64;
            let rest = tasks - given - ended;
            counts.submitted += tasks;
            counts.assigned += given;
            counts.succeeded += ended;
            if self.cancelled.contains(job) {
                counts.cancelled += rest;
            } else {
                counts.waiting += rest;
            }
        }
        counts
    }

    /// Invariant J6: compares an environment's counters with a recount, and describes any difference.
    pub fn count_mismatch(&self, environment: &str, books: &Counts) -> Option<String> {
        let right = self.recount(environment);
        let over = |counts: &Counts| counts.succeeded + counts.failed + counts.cancelled + counts.deleted;
        let all = |counts: &Counts| (counts.submitted, counts.waiting, counts.assigned, over(counts));
        (all(&right) != all(books)).then(|| format!("{environment} has {books:?}; recounted: {right:?}"))
    }

    /// Invariant T2: compares the users, workers and secrets of a state with those that the log allows, and describes
    /// any difference.
    pub fn access_mismatch(&self, state: &State) -> Option<String> {
        self.access.differs(state)
    }

    fn on_photos(&mut self, job: JobId, first: u64, count: u64) {
        let due = match self.lasts.get(&job) {
            Some(DeadlineRule::For(us, hold)) => {
                Some(Time(self.clock.now.max(hold.unwrap_or_default()).0 + us))
            }
            Some(DeadlineRule::To(at)) => *at,
            None => None,
        };
        self.appends.insert((job, first), (count, due));
    }

    fn late_to(&self, job: JobId) -> u64 {
        self.late_to.get(&job).copied().unwrap_or(0)
    }

    /// Marks a group of photos as late if their deadline has passed; `first` is the first task of the group. Photos
    /// that still wait are dropped if the job asks for that.
    fn overdue(&mut self, index: Index, job: JobId, first: u64) {
        let Some((count, due)) = self.appends.get(&(job, first)).copied() else {
            return;
        };
        if self.is_over(job) || self.late_to(job) != first || due.is_none_or(|due| due >= self.clock.now) {
            return;
        }
        self.late_to.insert(job, first + count);
        if !self.drop_late.contains(&job) {
            return;
        }
        for task in (first..first + count).map(|task| (job, task)) {
            if !self.held.contains_key(&task) && !self.ended.contains_key(&task) {
                self.ended.insert(task, Fence(index));
                self.allowed.push((job, task.1, Fence(index), index));
            }
        }
    }

    fn of<'a>(&'a self, environment: &'a str) -> impl Iterator<Item = &'a JobId> {
        let own = self.environments.iter().filter(move |(_, of)| *of == environment);
        own.map(|(job, _)| job)
    }

    /// Adds photos and their bytes to a job, and to the sums of all jobs.
    fn grow(&mut self, job: JobId, photos: u64, bytes: u64) {
        *self.tasks.entry(job).or_default() += photos;
        *self.bytes.entry(job).or_default() += bytes;
        self.all_tasks += photos;
        self.all_bytes += bytes;
    }

    /// Whether `more` photos with `bytes` bytes may be added. There are limits on waiting photos (for the environment
    /// and for the cluster) and on kept bytes.
    fn has_room(&self, environment: &str, more: u64, bytes: u64) -> bool {
        // The sums include ended jobs, which do not count for the limits. Summing without them is slow, so do that only
        // if a limit seems to be exceeded.
        if self.all_bytes + bytes > self.settings.open_bytes_max {
            let live = self.bytes.iter().filter(|(job, _)| !self.is_over(**job));
            if live.map(|(_, bytes)| bytes).sum::<u64>() + bytes > self.settings.open_bytes_max {
                return false;
            }
        }
        let own_most = self.quota(environment).waiting;
        let max = own_most.min(self.settings.photos_waiting_max);
        if more == 0 || self.all_tasks + more <= max {
            return true;
        }
        let own = self.waiting(self.of(environment));
        let all = self.waiting(self.environments.keys());
        own + more <= own_most && all + more <= self.settings.photos_waiting_max
    }

    fn waiting<'a>(&self, jobs: impl Iterator<Item = &'a JobId>) -> u64 {
        let waits = |job: &JobId, task: &u64| {
            let task = (*job, *task);
            !self.held.contains_key(&task) && !self.ended.contains_key(&task)
        };
        let live = jobs.filter(|job| !self.cancelled.contains(job));
        let waiting = live.map(|job| (0..self.tasks[job]).filter(|task| waits(job, task)).count() as u64);
        waiting.sum()
    }

    fn takes_photos(&self, job: JobId) -> bool {
        self.tasks.contains_key(&job) && !self.closed.contains(&job) && !self.cancelled.contains(&job)
    }

    fn is_over(&self, job: JobId) -> bool {
        let tasks = self.tasks.get(&job).copied().unwrap_or(0);
        let all = self.closed.contains(&job) && (0..tasks).all(|task| self.ended.contains_key(&(job, task)));
        all || self.cancelled.contains(&job) || !self.tasks.contains_key(&job)
    }

    fn join(&mut self, index: Index, mut worker: WorkerId, join: &Join) {
        let earlier = self.workers.iter().find(|(_, one)| one.name == join.name);
        // After an upgrade, a process may say more about itself. One that changes its size begins a new session.
        let is_same = |known: &Join| {
            let says_more = known.platform.is_none() && join.platform.is_some();
            let stays =
                (known.nonce, known.slots, &known.resources) == (join.nonce, join.slots, &join.resources);
            known == join || (says_more && stays)
        };
        match earlier.map(|(id, one)| (*id, is_same(one))) {
            // The same process joined twice: its first session stays valid.
            Some((id, true)) => worker = id,
            Some((id, false)) => self.lose(index, id),
            None => {}
        }
        self.workers.insert(worker, join.clone());
    }

    /// Applies changes of machines. Workers on machines that are ending or stopping, or will be taken back, receive no
    /// new tasks.
    fn machines_change(&mut self, entry: (Index, EntryId), command: &Command) {
        let lives = |worker| self.workers.contains_key(&worker);
        let holds = |worker| self.held.values().any(|(_, holder)| *holder == worker);
        let draining = self.machines.apply(entry, command, lives, holds);
        self.draining.extend(draining);
    }

    fn lose(&mut self, index: Index, worker: WorkerId) {
        self.workers.remove(&worker);
        let lost: Vec<(JobId, u64)> = self
            .held
            .iter()
            .filter(|(_, (_, holder))| *holder == worker)
            .map(|(task, _)| *task)
            .collect();
        for task in lost {
            self.failed(index, task, Cause::WorkerLost);
        }
    }

    fn assign(&mut self, index: Index, worker: WorkerId, job: JobId, first: u64, count: u64) {
        let tasks = self.tasks.get(&job).copied().unwrap_or(0);
        let free = |task| !self.held.contains_key(&(job, task)) && !self.ended.contains_key(&(job, task));
        let fits = self.workers.contains_key(&worker)
            && !self.draining.contains(&worker)
            && !self.cancelled.contains(&job)
            && first + count <= tasks
            && self.may_hold(job, count)
            && first <= self.fresh.get(&job).copied().unwrap_or(0).max(self.late_to(job))
            && (first..first + count).all(free);
        if fits {
            let fresh = self.fresh.entry(job).or_default();
            *fresh = (*fresh).max(first + count);
            for task in first..first + count {
                self.held.insert((job, task), (Fence(index), worker));
            }
        }
    }

    /// Moves the last tasks of a run to another worker. Does nothing if the current worker no longer holds all of them,
    /// if one is suspect or was moved too often, or if the other worker is unknown or draining.
    fn reassign(&mut self, index: Index, piece: &Reassign) {
        let tasks = || (piece.first..piece.first + piece.count).map(|task| (piece.job, task));
        let holds = |task| self.held.get(&task) == Some(&(piece.fence, piece.from));
        let suspect = |task| self.deaths.get(&task).is_some_and(|deaths| *deaths > 0);
        let often = |task| {
            self.reassigned
                .get(&task)
                .is_some_and(|times| *times >= REASSIGNMENTS_MAX)
        };
        let fits = self.workers.contains_key(&piece.to)
            && !self.draining.contains(&piece.to)
            && piece.to != piece.from
            && tasks().all(|task| holds(task) && !suspect(task) && !often(task));
        if fits {
            for task in tasks() {
                self.held.insert(task, (Fence(index), piece.to));
                *self.reassigned.entry(task).or_default() += 1;
            }
        }
    }

    fn record_results(&mut self, index: Index, worker: WorkerId, task: u64, report: &TaskResults) {
        let task = (report.job, task);
        if self.held.get(&task) != Some(&(report.fence, worker)) {
            self.refused += 1;
            return;
        }
        match report.cause {
            None => self.end(index, task),
            Some(_) if report.is_excused && !self.drops(task) => drop(self.held.remove(&task)),
            Some(cause) => self.failed(index, task, cause),
        }
    }

    fn failed(&mut self, index: Index, task: (JobId, u64), cause: Cause) {
        let (attempts, losses) = self.failures.entry(task).or_default();
        let allowed = self.attempts_allowed.get(&task.0).copied().map(u64::from);
        let allowed = allowed.unwrap_or(self.settings.max_attempts);
        let over = if cause.is_loss() {
            *losses += 1;
            u64::from(*losses) > self.settings.max_losses
        } else {
            *attempts += 1;
            cause.is_final() || u64::from(*attempts) >= allowed
        };
        let deaths = self.deaths.entry(task).or_default();
        *deaths += u64::from(matches!(cause, Cause::Crashed | Cause::Timeout));
        let quarantined = !cause.is_loss() && *deaths >= self.settings.max_deaths;
        if over || quarantined || self.drops(task) {
            self.end(index, task);
        } else {
            self.held.remove(&task);
        }
    }

    /// True if the task is late, and its job drops such tasks.
    fn drops(&self, (job, task): (JobId, u64)) -> bool {
        self.drop_late.contains(&job) && task < self.late_to(job)
    }

    fn end(&mut self, index: Index, task: (JobId, u64)) {
        let (given, _) = self.held.remove(&task).expect("only a held task ends");
        self.ended.insert(task, given);
        self.allowed.push((task.0, task.1, given, index));
    }
}
