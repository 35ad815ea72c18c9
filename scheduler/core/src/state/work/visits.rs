//! Visits: all jobs of an environment with the same value of the label [`VISIT_LABEL`]. A visit is due for a report
//! once all its jobs have ended, if the environment has a catalogue. Start with [`Visits`].
//!
//! Nothing here is stored: the index follows from jobs and documents. So after a failover the new leader knows at once
//! which reports are missing.

use std::collections::{BTreeMap, BTreeSet};

use crate::state::State;
use crate::types::{EnvId, JobId};

/// The label whose value names the visit that a job's photos belong to.
pub const VISIT_LABEL: &str = "visit";
/// The label with the number by which the customer knows the visited store.
pub const STORE_LABEL: &str = "store";
/// The name of the document with an environment's catalogue.
pub const CATALOGUE: &str = "catalogue";
/// The prefix of a report's name; the visit's name follows it.
pub const REPORT: &str = "report/";
/// The name prefix of documents with a rep's answers; the visit's name follows it.
pub const ANSWERS: &str = "answers/";

/// Which jobs belong to which visit, and which visits need a report.
#[derive(Default)]
pub struct Visits {
    jobs: BTreeMap<(EnvId, String), BTreeSet<JobId>>,
    due: BTreeSet<(EnvId, String)>,
}

impl Visits {
    /// The jobs of a visit, the oldest first.
    pub fn jobs(&self, env: EnvId, visit: &str) -> impl Iterator<Item = JobId> + '_ {
        let jobs = self.jobs.get(&(env, visit.to_owned()));
        jobs.into_iter().flatten().copied()
    }

    /// The visits of an environment whose names come after `after`, in the order of their names.
    pub fn of(&self, env: EnvId, after: &str) -> impl Iterator<Item = &str> {
        let after = (env, after.to_owned());
        let later = self
            .jobs
            .range(after.clone()..)
            .skip_while(move |(key, _)| **key == after);
        later
            .map(|((of, visit), _)| (*of, visit.as_str()))
            .take_while(move |(of, _)| *of == env)
            .map(|(_, visit)| visit)
    }

    /// The visits that need a report: their environment has a catalogue, all their jobs have ended, and the newest
    /// report, if there is one, does not cover all of them.
    pub fn due(&self) -> impl Iterator<Item = &(EnvId, String)> {
        self.due.iter()
    }

    /// True if this visit needs a report.
    pub fn is_due(&self, visit: &(EnvId, String)) -> bool {
        self.due.contains(visit)
    }
}

impl State {
    /// Adds a job to its visit, if it names one.
    pub(crate) fn join_visit(&mut self, env: EnvId, id: JobId) {
        if let Some(visit) = self.visit_of(env, id) {
            self.visits
                .jobs
                .entry((env, visit.clone()))
                .or_default()
                .insert(id);
            self.look_at_visit(env, visit);
        }
    }

    /// Takes a job that is about to be deleted out of its visit.
    pub(crate) fn leave_visit(&mut self, env: EnvId, id: JobId) {
        let Some(visit) = self.visit_of(env, id) else {
            return;
        };
        let key = (env, visit);
        if let Some(jobs) = self.visits.jobs.get_mut(&key) {
            jobs.remove(&id);
            if jobs.is_empty() {
                self.visits.jobs.remove(&key);
            }
        }
        self.look_at_visit(env, key.1);
    }

    /// After a job has ended, checks again whether its visit is due for a report.
    pub(crate) fn visit_went_on(&mut self, env: EnvId, id: JobId) {
        if let Some(visit) = self.visit_of(env, id) {
            self.look_at_visit(env, visit);
        }
    }

    /// After a document was written, checks again which visits are due for a report. A report affects its own visit.
    /// The first catalogue affects all visits; later catalogues change nothing.
    pub(crate) fn look_at_visit_of(&mut self, env: EnvId, document: &str, revision: u64) {
        if let Some(visit) = document.strip_prefix(REPORT) {
            self.look_at_visit(env, visit.to_owned());
        } else if document == CATALOGUE && revision == 1 {
            let all: Vec<String> = self.visits.of(env, "").map(str::to_owned).collect();
            all.into_iter().for_each(|visit| self.look_at_visit(env, visit));
        }
    }

    fn visit_of(&self, env: EnvId, id: JobId) -> Option<String> {
        let labels = &self.jobs.get_in(env, id)?.labels;
        let visit = labels.iter().find(|(key, _)| key == VISIT_LABEL);
        visit
            .map(|(_, name)| name.clone())
            .filter(|name| !name.is_empty())
    }

    fn look_at_visit(&mut self, env: EnvId, visit: String) {
        let is_due = self.is_due(env, &visit);
        let key = (env, visit);
        match is_due {
            true => self.visits.due.insert(key),
            false => self.visits.due.remove(&key),
        };
    }

    fn is_due(&self, env: EnvId, visit: &str) -> bool {
        if self.documents.newest(env, CATALOGUE).is_none() {
            return false;
        }
        let jobs = self.visits.jobs(env, visit);
        let jobs: Vec<_> = jobs.filter_map(|job| self.jobs.get_in(env, job)).collect();
        let Some(changed) = jobs.iter().map(|job| job.changed).max() else {
            return false;
        };
        let report = self.documents.newest(env, &format!("{REPORT}{visit}"));
        let covered = report.map_or(0, |(_, report)| report.basis);
        covered < changed && jobs.iter().all(|job| !job.phase.is_live())
    }

    /// Asserts that the index of visits is consistent with the jobs and documents in the state.
    pub(crate) fn check_visits(&self) {
        let mut all = 0;
        for (env, id) in self.jobs.table.iter().map(|(key, _)| *key) {
            if let Some(visit) = self.visit_of(env, id) {
                assert!(
                    self.visits.jobs(env, &visit).any(|job| job == id),
                    "job {id} of visit {visit}"
                );
                all += 1;
            }
        }
        assert_eq!(
            self.visits.jobs.values().map(BTreeSet::len).sum::<usize>(),
            all,
            "jobs of visits"
        );
        for (env, visit) in self.visits.jobs.keys() {
            let noted = self.visits.due.contains(&(*env, visit.clone()));
            assert_eq!(noted, self.is_due(*env, visit), "visit {visit}");
        }
        assert!(
            self.visits
                .due
                .iter()
                .all(|key| self.visits.jobs.contains_key(key))
        );
    }
}
