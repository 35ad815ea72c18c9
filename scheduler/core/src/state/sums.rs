//! Checks of the kept records on disk against the state. The state stores sums of their hashes: one for each job's kept
//! records, one for each day's audit records, and one for each document's parts. The keys of audit records and
//! documents contain the job id 0, which no job has.

use std::collections::BTreeMap;

use super::State;
use crate::records::table::Digest;
use crate::types::JobId;

impl State {
    /// The sum of the hashes of all kept records.
    pub fn kept_digest(&self) -> Digest {
        let mut sum = self.unowned();
        sum.add(self.past.digest(|past| past.kept_of_jobs).0);
        self.jobs.table.scan(|_, job| sum.add(job.kept));
        sum
    }

    /// The sum of the hashes of the kept records that belong to no job: audit records and documents.
    fn unowned(&self) -> Digest {
        let mut sum = self.audit().kept();
        sum.add(self.documents.kept().0);
        sum.add(self.past.digest(|past| past.kept_of_documents).0);
        sum
    }

    /// How many jobs there are, and how many tasks they have.
    pub fn job_counts(&self) -> (u64, u64) {
        let mut tasks = self.past.sum(|past| past.tasks());
        self.jobs.table.scan(|_, job| tasks += job.tasks);
        (self.jobs.len() as u64 + self.past.sum(|past| past.jobs), tasks)
    }

    /// Returns at most `max` jobs whose kept records on disk do not match the state. The job id 0 stands for the audit
    /// log and documents. `sums` has, for each job, the sum of the hashes of its records on disk.
    pub fn jobs_that_differ(&self, sums: &BTreeMap<JobId, Digest>, max: usize) -> Vec<JobId> {
        let none = JobId::default();
        let said = |job: JobId| {
            if job == none {
                self.unowned().0
            } else {
                self.jobs.get(job).map_or(0, |(_, job)| job.kept)
            }
        };
        let missing = |job: &JobId| !sums.contains_key(job) && said(*job) != 0;
        let known = self.jobs.table.iter().map(|((_, job), _)| *job);
        let known = std::iter::once(none).chain(known).filter(missing);
        // Of past jobs, memory has only the sum.
        let has_past = self.past.sum(|past| past.jobs) > 0;
        let may_be_past = |job: JobId| has_past && job != none && self.jobs.get(job).is_none();
        let other = sums
            .iter()
            .filter(|(job, sum)| sum.0 != said(**job) && !may_be_past(**job))
            .map(|(job, _)| *job);
        let mut differ: Vec<JobId> = known.chain(other).take(max).collect();
        differ.sort_unstable();
        differ
    }
}
