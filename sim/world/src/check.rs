//! Checks invariants while a simulation runs. Start with [`Checks::observe`]. The invariants include:
//!
//! - C1: no job is deleted early.
//! - C2: the same log gives the same state.
//! - C3: a server promises only what is on its disk.
//! - C4: each term has at most one leader.
//! - J2: each task has at most one recorded outcome.
//! - J3: at most one worker holds a task at a time.
//! - J4: a worker whose messages arrive in time keeps its session.
//! - J5: a task has a bounded number of attempts.
//! - Q1: each environment stays within its quotas.
//! - Q2: the cluster stays within its overall limits.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::event::{Cause, Event, Fact};
use rebound_core::limits::REASSIGNMENTS_MAX;
use rebound_core::records::table::Digest;
use rebound_core::replica::{Promise, is_append, parse_promise};
use rebound_core::replica::{RaftRole, Status};
use rebound_core::state::Settings;
use rebound_core::state::State;
use rebound_core::state::{Counts, Environment, Quota};
use rebound_core::types::*;

use crate::disk::{Disk, Image};

mod appends;
pub mod fresh;
pub mod leases;
pub mod parts;
mod quorums;
pub mod recognisers;
pub mod records;
pub mod replay;
pub mod rolls;
pub mod sleep;
pub mod uploads;
pub mod versions;

use appends::Appends;
use fresh::FreshnessCheck;
use leases::Leases;
use quorums::Quorums;

/// How fast the cluster's clock may run, relative to the simulation's time: 111 to 100. A server's clock may run 5 %
/// fast, and its gradual correction (slew) adds up to 5 %.
const FASTEST: (u64, u64) = (111, 100);

/// Checks invariants across replicas. It remembers what each replica has reported so far.
pub struct Checks {
    /// When a leader was first seen to be past the end of a backoff, by its term and that end.
    overdue_backoffs: BTreeMap<(Term, Time), u64>,
    settings: Settings,
    /// The highest quotas that each environment may ever have had; the default ones if it is not in this map.
    max: BTreeMap<String, Quota>,
    /// The counters of all environments at some log indices. At the end, they are compared with a count from the log.
    pub booked: BTreeMap<Index, Vec<(String, Counts)>>,
    leaders: BTreeMap<Term, ReplicaId>,
    votes: BTreeMap<(Term, ReplicaId), ReplicaId>,
    digests: BTreeMap<Index, Digest>,
    recorded: BTreeMap<(JobId, u64), (Index, Fence)>,
    holders: BTreeMap<(JobId, u64), (Index, Fence, WorkerId)>,
    /// How many times each task was assigned.
    assigned: BTreeMap<(JobId, u64), u32>,
    /// When each task last came back because of an outage.
    tested: BTreeMap<(JobId, u64), Time>,
    /// For each suspect photo: the earliest time at which it may be assigned again. If its worker was lost, this is the
    /// time by which that worker must have stopped processing it.
    suspects: BTreeMap<(JobId, u64), Time>,
    /// When workers were silent, to check that only silent workers lose their sessions.
    pub leases: Leases,
    appends: Appends,
    /// The voting servers after each membership change.
    pub quorums: Quorums,
    /// Data for checking stale reads, which a server answers without asking the others. It holds the servers' answers,
    /// and when each server knew which entries to be committed.
    pub fresh: FreshnessCheck,
    /// When each job ended, by the cluster's clock.
    ended: BTreeMap<JobId, Time>,
    /// The cluster's clock when it was first seen to keep records of visits; `None` while it keeps none.
    pub visits_since: Option<Time>,
    /// Jobs that were deleted.
    pub deleted: BTreeSet<JobId>,
    /// Every committed entry, from the first server that applied it.
    pub entries: BTreeMap<Index, bytes::Bytes>,
    /// The highest log index that any server knew to be committed.
    pub committed: Index,
    /// Number of times that a cancelled job still had tasks with workers.
    pub cancels_with_runs: u64,
    /// What the cluster's clock showed the first time that a server reported it.
    clock: Option<Time>,
    /// The most that any server's wall clock was ahead of the correct time, in µs. After a stop of all servers, the
    /// cluster's clock may jump to that wall clock.
    wall_ahead: u64,
    /// The events of log entries up to this index have been checked. All replicas apply the same entries, so events are
    /// checked only once. The exception is recorded outcomes, which are compared on every replica.
    facts_to: Index,
    /// Violated invariants, in words.
    pub violations: Vec<String>,
}

/// [`Checks::violated`] keeps no more violations once there are this many.
const VIOLATIONS_KEPT: usize = 20;
/// Maximum number of times that a task may be assigned in any simulation. Simulations choose their settings at random,
/// so this bound adds up the highest possible limits on failed attempts, on lost workers and on moves to another
/// worker.
const ASSIGNED_MAX: u32 = 10 + 11 + 1 + REASSIGNMENTS_MAX;

impl Checks {
    /// Creates the checks for a new cluster with these settings.
    pub fn new(settings: Settings) -> Checks {
        Checks {
            leases: Leases::new(settings.lease, settings.grace),
            settings,
            max: BTreeMap::new(),
            booked: BTreeMap::new(),
            leaders: BTreeMap::new(),
            votes: BTreeMap::new(),
            overdue_backoffs: BTreeMap::new(),
            digests: BTreeMap::new(),
            recorded: BTreeMap::new(),
            holders: BTreeMap::new(),
            assigned: BTreeMap::new(),
            tested: BTreeMap::new(),
            suspects: BTreeMap::new(),
            appends: Appends::default(),
            quorums: Quorums::default(),
            fresh: FreshnessCheck::default(),
            ended: BTreeMap::new(),
            visits_since: None,
            deleted: BTreeSet::new(),
            entries: BTreeMap::new(),
            committed: 0,
            cancels_with_runs: 0,
            clock: None,
            wall_ahead: 0,
            facts_to: 0,
            violations: Vec::new(),
        }
    }

    /// Records that an invariant was violated.
    pub fn violated(&mut self, what: String) {
        if self.violations.len() < VIOLATIONS_KEPT {
            self.violations.push(what);
        }
    }

    /// Checks a replica's status and events. Call this after each call into the replica. `at` is the simulated time, in
    /// µs.
    pub fn observe(&mut self, id: ReplicaId, at: u64, status: &Status, events: &[Event]) {
        if status.role == RaftRole::Leader {
            let leader = *self.leaders.entry(status.term).or_insert(id);
            if leader != id {
                self.violated(format!(
                    "C4: servers {leader} and {id} both lead term {}",
                    status.term
                ));
            }
        }
        self.same_state(id, status.applied, status.digest);
        self.check_clock(at, status.now);
        for event in events {
            self.check_fact(at, event);
        }
        self.facts_to = self.facts_to.max(events.last().map_or(0, |event| event.index));
    }

    /// C2: replicas that have applied the same entries have the same state.
    pub fn same_state(&mut self, id: ReplicaId, index: Index, digest: Digest) {
        if self.differs(index, digest) {
            self.violated(format!(
                "C2: at index {index} server {id} has another state than one before it"
            ));
        }
        self.digests.entry(index).or_insert(digest);
    }

    /// True if another replica had a different state at this log index.
    pub fn differs(&self, index: Index, digest: Digest) -> bool {
        self.digests.get(&index).is_some_and(|seen| *seen != digest)
    }

    /// The quotas that the settings give an environment by default.
    fn default_quota(&self) -> Quota {
        Quota {
            weight: 1,
            waiting: self.settings.waiting_max,
            jobs: self.settings.live_jobs_max,
            assigned: self.settings.given_max,
        }
    }

    /// Notes that an operator may have given an environment the quotas `own`. A quota of 0 stands for the default in
    /// the settings.
    pub fn allow_quota(&mut self, name: &str, own: Quota) {
        let plain = self.default_quota();
        let max = self.max.entry(name.to_owned()).or_insert(plain);
        let or = |own: u64, plain: u64| if own == 0 { plain } else { own };
        max.waiting = max.waiting.max(or(own.waiting, plain.waiting));
        max.jobs = max.jobs.max(or(own.jobs, plain.jobs));
        max.assigned = max.assigned.max(or(own.assigned, plain.assigned));
    }

    /// Saves the counters of all environments in a state. At the end, they are compared with a count from the log.
    pub fn save_counts(&mut self, state: &State) {
        let books = || {
            state
                .environments
                .iter()
                .map(|(_, one)| (one.name.clone(), one.counts))
        };
        self.booked
            .entry(state.applied())
            .or_insert_with(|| books().collect());
    }

    /// Q1: no environment exceeds the highest quotas that it may ever have had. (The reference model checks the quotas
    /// in force at each entry.) The queue may exceed its quota by the photos that workers held, because they return to
    /// it when an attempt fails.
    pub fn check_quotas(&mut self, environment: &Environment) {
        let counts = environment.counts;
        let max = self.max.get(&environment.name).copied();
        let max = max.unwrap_or_else(|| self.default_quota());
        let waiting_max = max.waiting.saturating_add(max.assigned);
        let over = [
            ("unended jobs", environment.jobs, max.jobs),
            ("photos with workers", counts.assigned, max.assigned),
            ("photos in the queue", counts.waiting, waiting_max),
        ];
        for (what, has, max) in over.into_iter().filter(|(_, has, max)| has > max) {
            self.violated(format!(
                "Q1: {} has {has} {what}; it may have {max}",
                environment.name
            ));
        }
    }

    /// Q2: the cluster has no more waiting photos and no more bytes of open jobs than its limits allow. Photos that
    /// return from workers to the queue may exceed the limit.
    pub fn cluster(&mut self, waiting: u64, bytes: u64) {
        let max = &self.settings;
        let given_max = self.max.values().map(|one| one.assigned).sum::<u64>();
        let waiting_max = max
            .photos_waiting_max
            .saturating_add(given_max.max(max.given_max));
        if waiting > waiting_max || bytes > max.open_bytes_max {
            self.violated(format!(
                "Q2: {waiting} photos wait in the cluster, and {bytes} bytes of open jobs are kept"
            ));
        }
    }

    /// Notes that a server's wall clock is now `ahead` µs ahead of the correct time; negative: behind.
    pub fn on_wall_jump(&mut self, ahead: i64) {
        self.wall_ahead = self.wall_ahead.max(ahead.max(0).unsigned_abs());
    }

    /// Checks that the cluster's clock runs no faster than [`FASTEST`], apart from a jump to a server's wall clock. The
    /// clock's advance is measured from its first reported value, which may come from an old log entry. So the limit on
    /// the advance counts all time since the simulation began, not only the time since that report.
    fn check_clock(&mut self, at: u64, now: Time) {
        if now == Time(0) {
            return;
        }
        let first = *self.clock.get_or_insert(now);
        let max = at * FASTEST.0 / FASTEST.1 + SECOND + self.wall_ahead;
        let passed = now.0.saturating_sub(first.0);
        if passed > max {
            self.violated(format!(
                "clock: the cluster's went {} ms in {} ms",
                passed / MILLISECOND,
                at / MILLISECOND
            ));
        }
    }

    /// Copies newly applied log entries from this disk, before its log is compacted. Entries that another replica
    /// applied first are there already.
    pub fn log(&mut self, disk: &Disk, status: &Status) {
        let mut next = self.entries.len() as u64 + 1;
        while next <= status.applied {
            let Some(bytes) = disk.image().as_written(next) else {
                return;
            };
            self.entries.insert(next, bytes);
            next += 1;
        }
    }

    /// J7: a leader queues a photo again within a second of the end of its backoff, also if no entry comes.
    pub fn backoffs_end(&mut self, at: u64, wall: Time, status: &Status, state: &State) {
        let now = Time(wall.0.saturating_sub_signed(status.clock_off));
        let Some(due) = state.retries.next_due().filter(|due| status.ready && *due < now) else {
            return;
        };
        if at - *self.overdue_backoffs.entry((status.term, due)).or_insert(at) > SECOND {
            self.violated(format!(
                "J7: a backoff ended at {due:?}, and its photo still waits at {now:?}"
            ));
        }
    }

    /// C3 and C4: what a server promises to a peer (a vote, or that it has received entries) must be on its disk, and a
    /// server votes only once in each term.
    pub fn promise(&mut self, from: ReplicaId, durable: &Image, message: &[u8]) {
        let Some(promise) = parse_promise(message) else {
            return;
        };
        let hard = durable.written_hard_state();
        match promise {
            // The server acknowledges entries in one term, but its disk already has a later term. A new leader may have
            // replaced these entries meanwhile. That is no violation: the acknowledgement acts like a delayed message,
            // and any vote of this server in the later term took the entries into account.
            Promise::Has { term, .. } if hard.is_some_and(|(at, ..)| at > term) => {}
            Promise::Has { index, .. } if durable.last_index() < index => {
                let last = durable.last_index();
                self.violated(format!(
                    "C3: server {from} says that it has entry {index}; its disk has up to {last}"
                ));
            }
            Promise::Has { index, .. } => self.appends.acknowledged(from, index),
            Promise::Vote { term, to } => {
                let noted = hard.is_some_and(|(at, vote, _)| at > term || at == term && vote == to.0);
                if !noted {
                    self.violated(format!(
                        "C3: server {from} votes for {to} in term {term}; its disk does not say so"
                    ));
                }
                let before = *self.votes.entry((term, from)).or_insert(to);
                if before != to {
                    self.violated(format!(
                        "C4: server {from} votes for {before} and {to} in term {term}"
                    ));
                }
            }
        }
    }

    /// J7: a server does not reject appends without end. Call this for each message that it gets from a peer.
    pub fn received(&mut self, server: ReplicaId, message: &[u8]) {
        if is_append(message)
            && let Some(violation) = self.appends.received(server)
        {
            self.violated(violation);
        }
    }

    /// True when this server has ever led.
    pub fn has_led(&self, id: ReplicaId) -> bool {
        self.leaders.values().any(|leader| *leader == id)
    }

    /// True if another server, not `id`, led the latest term that had a leader.
    pub fn is_followed(&self, id: ReplicaId) -> bool {
        self.leaders.values().next_back().is_some_and(|last| *last != id)
    }

    /// Notes that a worker's message reached a leader that is ready.
    pub fn heard(&mut self, worker: WorkerId, at: u64) {
        self.leases.heard(worker, at);
    }

    fn check_fact(&mut self, at: u64, event: &Event) {
        let index = event.index;
        if let Fact::WorkerLost { worker, why, .. } = &event.fact
            && index > self.facts_to
            && why.contains("silent")
            && let Some(spoke) = self.leases.was_never_silent(*worker, at)
        {
            self.violated(format!(
                "J4: worker {worker} was lost at {index} though it spoke {} ms before and was never silent for a lease",
                spoke / MILLISECOND
            ));
        }
        if let Fact::WorkerJoined { worker, .. } = event.fact
            && index > self.facts_to
        {
            self.leases.joined(worker, at);
        }
        let Some(job) = event.job else { return };
        match event.fact {
            Fact::Recorded {
                first, count, fence, ..
            } => (first..first + count).for_each(|task| self.recorded_now(index, job, task, fence)),
            Fact::Dropped { first, count } => {
                (first..first + count).for_each(|task| self.recorded_now(index, job, task, Fence(index)));
            }
            _ if index <= self.facts_to => {}
            Fact::JobDone { .. } => drop(self.ended.insert(job, event.at)),
            Fact::JobDeleted { .. } => self.deleted_now(index, event.at, job),
            Fact::RunAssigned {
                worker,
                first,
                count,
                fence,
            } => {
                for task in first..first + count {
                    self.alone(event, job, task);
                    self.check_assigned(index, job, task, fence, worker);
                }
            }
            Fact::RunReassigned {
                from,
                to,
                first,
                count,
                was,
                fence,
            } => {
                for task in first..first + count {
                    if self.suspects.contains_key(&(job, task)) {
                        self.violated(format!(
                            "J5: suspect {job}/{task} was taken back at {index} from {from}, which may be at it"
                        ));
                    }
                    self.check_reassigned(index, (job, task), (was, from));
                    self.check_assigned(index, job, task, fence, to);
                }
            }
            _ => {}
        }
        if index > self.facts_to {
            self.released(event, job);
        }
    }

    fn recorded_now(&mut self, index: Index, job: JobId, task: u64, fence: Fence) {
        let first = *self.recorded.entry((job, task)).or_insert((index, fence));
        if first != (index, fence) {
            let (before, _) = first;
            self.violated(format!(
                "J2: task {job}/{task} was recorded at {before} and again at {index}"
            ));
        }
    }

    /// C1: a job must not be deleted before its retention is over.
    fn deleted_now(&mut self, index: Index, at: Time, job: JobId) {
        let due = self
            .ended
            .get(&job)
            .map(|ended| ended.0 + self.settings.retention);
        if due.is_none_or(|due| at.0 < due) {
            self.violated(format!("C1: job {job} was deleted at {index}, before its time"));
        }
        self.deleted.insert(job);
    }

    fn check_assigned(&mut self, index: Index, job: JobId, task: u64, fence: Fence, worker: WorkerId) {
        if let Some((at, _, holder)) = self.holders.insert((job, task), (index, fence, worker)) {
            self.violated(format!(
                "J3: task {job}/{task} was given to {worker} at {index} while {holder} held it since {at}"
            ));
        }
        if let Some((at, _)) = self.recorded.get(&(job, task)).copied() {
            self.violated(format!(
                "J3: task {job}/{task} was given at {index} though it was recorded at {at}"
            ));
        }
        let times = self.assigned.entry((job, task)).or_default();
        *times += 1;
        if *times > ASSIGNED_MAX {
            self.violated(format!(
                "J5: task {job}/{task} was given {ASSIGNED_MAX} times and again at {index}"
            ));
        }
    }

    /// J5: if a worker is lost while it holds a suspect photo, no other worker may get this photo until the lost worker
    /// must have stopped processing it.
    fn alone(&mut self, event: &Event, job: JobId, task: u64) {
        let until = self.suspects.get(&(job, task)).copied().unwrap_or_default();
        if event.at < until {
            let early = (until.0 - event.at.0) / MILLISECOND;
            self.violated(format!(
                "J5: suspect {job}/{task} was given at {}, {early} ms before its lost worker must have ended it",
                event.index
            ));
        }
    }

    /// Marks a photo as suspect if its recogniser crashed or timed out. If the cluster loses a worker that holds a
    /// suspect photo, notes until when that worker may still process the photo.
    fn suspected(&mut self, at: Time, task: (JobId, u64), cause: Cause) {
        if cause.is_death() {
            self.suspects.insert(task, Time(0));
        } else if cause == Cause::WorkerLost
            && let Some(until) = self.suspects.get_mut(&task)
        {
            *until = Time(at.0 + self.settings.suspect_wait);
        }
    }

    /// J3: a task that is taken back was held by this worker, under this fence.
    fn check_reassigned(&mut self, index: Index, task: (JobId, u64), (was, from): (Fence, WorkerId)) {
        let holder = self.holders.remove(&task);
        if holder.is_none_or(|(_, fence, worker)| (fence, worker) != (was, from)) {
            let (job, task) = task;
            self.violated(format!(
                "J3: task {job}/{task} was taken back from {from} at {index}; {holder:?} held it"
            ));
        }
    }

    fn released(&mut self, event: &Event, job: JobId) {
        match event.fact {
            Fact::Recorded { first, count, .. } => {
                for task in first..first + count {
                    self.holders.remove(&(job, task));
                }
            }
            Fact::Requeued { task, cause, .. } => {
                self.suspected(event.at, (job, task), cause);
                self.holders.remove(&(job, task));
                // A photo may test an outage any number of times, but only after pauses.
                if cause.is_excusable() && cause != Cause::Memory {
                    let before = self.tested.insert((job, task), event.at);
                    let has_paused = before.is_none_or(|before| event.at.0 >= before.0 + 2 * SECOND);
                    let times = self.assigned.entry((job, task)).or_default();
                    *times = times.saturating_sub(has_paused.into());
                }
            }
            Fact::JobCancelled { .. } => {
                self.ended.insert(job, event.at);
                let before = self.holders.len();
                self.holders.retain(|(held, _), _| *held != job);
                self.cancels_with_runs += u64::from(self.holders.len() < before);
            }
            _ => {}
        }
    }

    /// A task that a worker other than `worker` holds, with its fence. `which`, any number, selects one of these tasks.
    /// `None` if there is none.
    pub fn held_by_other(&self, worker: WorkerId, which: u64) -> Option<(JobId, u64, Fence)> {
        let others = || {
            self.holders
                .iter()
                .filter(|(_, (_, _, holder))| *holder != worker)
        };
        let count = others().count() as u64;
        let at = which.checked_rem(count)? as usize;
        others()
            .nth(at)
            .map(|((job, task), (_, fence, _))| (*job, *task, *fence))
    }

    /// The fence under which a task's outcome was recorded.
    pub fn recorded_by(&self, job: JobId, task: u64) -> Option<Fence> {
        self.recorded.get(&(job, task)).map(|(_, fence)| *fence)
    }

    /// All recorded outcomes: job, task, fence, and the index at which each was recorded.
    pub fn recorded(&self) -> impl Iterator<Item = (JobId, u64, Fence, Index)> + '_ {
        self.recorded
            .iter()
            .map(|((job, task), (index, fence))| (*job, *task, *fence, *index))
    }
}
