//! Invariants of the state that hold at every index. There is one function for each type of record, so a failure names
//! the type that is wrong, and runs with planted bugs show which checks find something.

use std::collections::BTreeMap;

use super::{State, number};
use crate::state::cluster::environments::Counts;
use crate::state::work::jobs::TaskEnd;
use crate::types::{EntryId, EnvId, JobId, Time};
use crate::version::NEXT;

/// The check of one type of record: its table's number on disk, its name, and the function that asserts it.
pub type Check = (u8, &'static str, fn(&State));

impl State {
    /// All checks, by table number. Every type of record has one.
    pub const CHECKS: [Check; 44] = [
        (number::META, "meta", State::check_meta),
        (number::ENVIRONMENTS, "environments", State::check_environments),
        (number::SPECS, "specs", State::check_specs),
        (number::KEYS, "keys", State::check_keys),
        (number::JOBS, "jobs", State::check_jobs),
        (number::PAGES, "pages", |state| state.jobs.check_pages()),
        (number::APPENDS, "appends", State::check_appends),
        (number::RUNS, "runs", State::check_runs),
        (number::RETRIES, "retries", State::check_retries),
        (number::WORKERS, "workers", State::check_workers),
        (number::REMAINS, "remains", State::check_remains),
        (number::LAUNCHES, "launches", State::check_launches),
        (number::MACHINES, "machines", State::check_machines),
        (number::POOLS, "pools", |state| state.pools.check()),
        (number::SPEND, "spend", |state| state.spend.check()),
        (number::MEMBERS, "members", |state| state.members.check()),
        (number::BUILDS, "builds", State::check_builds),
        (number::CONTROL, "control", State::check_control),
        (number::PROFILE, "profile", |state| state.profile.check()),
        (number::MEASURES, "measures", |state| state.measures.check()),
        (number::DECISIONS, "decisions", State::check_decisions),
        (number::POLICIES, "policies", State::check_policies),
        (number::HOLDERS, "holders", State::check_holders),
        (number::SECRETS, "secrets", State::check_secrets),
        (number::AUDIT, "audit", State::check_audit),
        (number::DOCUMENTS, "documents", |state| state.documents.check()),
        (number::UPLOADS, "uploads", |state| {
            state.documents.uploads.check()
        }),
        (number::IDS, "ids", State::check_ids),
        (number::VISITS, "visits", State::check_visits),
        (number::OUTAGES, "outages", State::check_outages),
        (number::PLACES, "places", State::check_owners_of_places),
        (number::VISIT_PHOTOS, "visit photos", State::check_uploads),
        (number::UPLOAD_SETTINGS, "upload settings", |state| {
            state.uploads.settings.check()
        }),
        (number::ROLLS, "rolls", |state| state.rolls.check()),
        (number::GENERATIONS, "generations", |state| {
            state.generations.table.check()
        }),
        (number::SERVER_LOAD, "server load", |state| {
            state.rolls.load.check()
        }),
        (number::PAST, "past visits", |state| state.past.check()),
        (number::SIGN_OUTS, "sign-outs", State::check_sign_outs),
        (number::VERSIONS, "versions", State::check_versions),
        (number::VERSION_CONTENTS, "version contents", |state| {
            state.recognisers.check_contents()
        }),
        (number::CHOICES, "choices", |state| {
            state.recognisers.check_choices()
        }),
        (number::INSTALLED, "installed", |state| {
            state.recognisers.installed.check()
        }),
        (number::ANSWER_JOBS, "answer jobs", |state| {
            state.answer_jobs.check()
        }),
        (number::BULK, "bulk jobs", State::check_bulk),
    ];

    /// Asserts all invariants. Call [`State::take_changes`] first: it updates the digests that are checked here.
    pub fn check(&self) {
        State::CHECKS.iter().for_each(|(_, _, check)| check(self));
    }

    /// No server has an id above `last_member`. No job, worker or run refers to an entry after the last one applied.
    /// No job or worker has a time after the cluster's clock.
    fn check_meta(&self) {
        self.meta.check();
        let meta = self.meta();
        assert!(meta.version <= NEXT, "version {}", meta.version);
        assert!(meta.members_changed <= meta.applied);
        for (id, _) in self.members.iter() {
            assert!(
                id <= meta.last_member,
                "server {id} has an id that was never given"
            );
        }
        let happened = |what: &str, id: EntryId, at: Time| {
            assert!(
                id <= self.last_id() && at <= meta.now,
                "{what} {id} is of a later time"
            );
        };
        for ((_, id), job) in self.jobs.table.iter() {
            happened("job", id.0, job.opened);
            happened("job changed at", job.changed, job.ended.unwrap_or_default());
        }
        for (id, worker) in self.workers.iter() {
            happened("worker", id.0, worker.joined);
            happened("the end of worker", id.0, worker.ended.unwrap_or_default());
            assert!(worker.last_assigned <= meta.applied, "worker {id} was busy");
        }
        for (_, run) in self.runs.table.iter() {
            assert!(run.fence.0 <= meta.applied, "fence {}", run.fence);
        }
    }

    /// The counts of each environment are the sums over its jobs.
    fn check_environments(&self) {
        self.environments.check();
        let mut books = BTreeMap::<EnvId, Counts>::new();
        let mut live = BTreeMap::<EnvId, u64>::new();
        for ((env, _), job) in self.jobs.table.iter() {
            *live.entry(*env).or_default() += u64::from(job.phase.is_live());
            let book = books.entry(*env).or_default();
            book.submitted += job.tasks;
            book.waiting += job.waiting();
            book.assigned += job.assigned;
            book.succeeded += job.succeeded;
            book.failed += job.failed;
            book.cancelled += job.cancelled();
        }
        for (env, environment) in self.environments.iter() {
            let name = &environment.name;
            let unended = live.get(&env).copied().unwrap_or(0);
            assert_eq!(environment.jobs, unended, "unended jobs of {name}");
            // The tasks of deleted jobs are counted only in `submitted` and `deleted`.
            let mut book = books.remove(&env).unwrap_or_default();
            if let Some(past) = self.past.of(env) {
                book.submitted += past.tasks();
                book.succeeded += past.succeeded;
                book.failed += past.failed;
                book.cancelled += past.cancelled;
            }
            book.submitted += environment.counts.deleted;
            book.deleted = environment.counts.deleted;
            assert_eq!(environment.counts, book, "books of {name}");
        }
        assert!(books.is_empty());
    }

    /// A spec exists exactly as long as jobs use it, and its record has the number of these jobs.
    fn check_specs(&self) {
        self.specs.check();
        let mut uses = BTreeMap::<_, u64>::new();
        for (env, past) in self.past.tallies.iter() {
            uses.extend(past.specs.iter().map(|(spec, jobs)| ((*env, *spec), *jobs)));
        }
        for ((env, _), job) in self.jobs.table.iter() {
            *uses.entry((*env, job.spec)).or_default() += 1;
        }
        let counted = self.specs.table.iter().map(|(id, shared)| (*id, shared.jobs));
        assert_eq!(counted.collect::<BTreeMap<_, _>>(), uses, "jobs of specs");
    }

    fn check_keys(&self) {
        self.keys.check();
        for (env, job) in self.keys.table.iter().map(|(key, _)| *key) {
            assert!(self.jobs.get_in(env, job).is_some(), "the key of job {job}");
        }
    }

    fn check_jobs(&self) {
        self.jobs.check();
        for ((env, id), job) in self.jobs.table.iter() {
            assert!(self.specs.get(job.spec).is_some(), "spec of job {id}");
            let runs = self.runs.of_job(*env, *id);
            let held: u64 = runs.iter().map(|(key, run)| key.last - run.first + 1).sum();
            assert_eq!(held, job.assigned, "tasks of job {id} with workers");
            if job.phase.is_live() {
                let again = self.retries.waiting_of(*env, *id);
                assert_eq!(
                    job.waiting(),
                    job.never_assigned() + again,
                    "waiting tasks of job {id}"
                );
            }
        }
        self.jobs
            .check_queue(|job, from| self.retries.due_from(job, from));
    }

    fn check_appends(&self) {
        self.jobs.check_appends();
        self.check_left("appends", self.jobs.appends.iter().map(|(key, _)| *key));
    }

    fn check_retries(&self) {
        self.retries.check();
        self.check_left("retries", self.retries.table.iter().map(|(key, _)| *key));
    }

    /// Asserts that each of `rows` belongs to a job that exists, or to a deleted job that is listed in `remains`.
    fn check_left(&self, what: &str, rows: impl Iterator<Item = (EnvId, JobId, u64)>) {
        for (env, job, _) in rows {
            let there = self.jobs.get_in(env, job).is_some();
            let noted = self.remains.get(&(env, job)).is_some();
            assert!(there || noted, "{what} of job {job} are left");
        }
    }

    /// A deleted job is listed in `remains` exactly as long as it still has records of appends or retries.
    fn check_remains(&self) {
        self.remains.check();
        for (env, job) in self.remains.iter().map(|(key, ())| *key) {
            assert!(self.jobs.get_in(env, job).is_none(), "job {job} is there");
            let rows = || (env, job, 0)..=(env, job, u64::MAX);
            let appends = self.jobs.appends.range(rows()).next();
            let left = appends.is_some() || self.retries.table.range(rows()).next().is_some();
            assert!(left, "nothing is left of job {job}");
        }
    }

    fn check_runs(&self) {
        self.runs.check();
        for ((env, job, last), run) in self.runs.table.iter() {
            let record = self.jobs.get_in(*env, *job).expect("a run's job");
            assert!(record.phase.is_live(), "job {job} holds a run");
            assert!(*last < record.fresh);
            assert_eq!(run.spec, record.spec);
            for task in run.first..=*last {
                assert_eq!(self.jobs.task_end(*env, *job, task), TaskEnd::Unended);
                let retry = self.retries.get(*env, *job, task);
                assert!(retry.is_none_or(|retry| retry.waiting.is_none() && retry.fence == run.fence));
            }
        }
    }

    /// Workers that hold tasks have live sessions.
    fn check_workers(&self) {
        self.workers.check();
        for (_, run) in self.runs.table.iter() {
            let worker = run.worker;
            assert!(self.workers.live(worker).is_some(), "worker {worker} holds a run");
        }
    }

    /// Each launch comes from an applied entry, and its count of machines includes every machine that refers to it.
    /// Orphans are not counted: they are unwanted machines that are to be terminated.
    fn check_launches(&self) {
        self.launches.check();
        let mut named: BTreeMap<_, u32> = BTreeMap::new();
        for (_, machine) in self.machines.iter() {
            *named.entry(machine.launch).or_default() += u32::from(!machine.is_orphan());
        }
        for (id, launch) in self.launches.iter() {
            assert!(
                id.0 / crate::limits::LAUNCHES_PER_PLAN_MAX <= self.applied(),
                "launch {id}"
            );
            // Machines that ended long ago are forgotten, so the state may know fewer machines than the launch has
            // counted.
            let known = named.get(&id).copied().unwrap_or(0);
            assert!(known <= launch.machines, "{known} machines of launch {id}");
        }
    }

    /// Machines satisfy their own invariants, and the session of a machine's agent has the machine's id as its name.
    fn check_machines(&self) {
        self.machines.check();
        for (id, machine) in self.machines.iter() {
            let named = |name: &str| name == id.0;
            if let Some((worker, _)) = machine.joined {
                let session = self.workers.get(worker);
                assert!(
                    session.is_none_or(|one| named(&one.join.name)),
                    "machine {id} of worker {worker}"
                );
            }
        }
    }

    /// The policy in force is valid.
    fn check_control(&self) {
        self.control.table.check();
        if let Some(control) = self.control.stored() {
            assert!(control.since <= self.applied());
            assert_eq!(control.policy.check_numbers(), Ok(()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every table that can be loaded has a check. A record of any other table cannot be loaded: the error is "unknown
    /// table".
    #[test]
    fn each_type_of_record_has_its_check() {
        let mut state = State::new();
        state.take_changes();
        state.check();
        let checked: Vec<u8> = State::CHECKS.iter().map(|(number, ..)| *number).collect();
        assert!(checked.is_sorted_by(|one, next| one < next));
        for number in 0..=u8::MAX {
            let refused = state.load_record(&[number, 9], &[]).expect_err("no record");
            let known = refused.why != "unknown table";
            assert_eq!(known, checked.contains(&number), "table {number}");
        }
    }
}
