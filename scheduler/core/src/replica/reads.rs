//! What can be read from a replica. Start with [`Read`].

use crate::state::work::jobs::{Job, Phase};
use crate::types::{EntryId, Index, JobId, Time};

/// Which jobs to list: those that match every field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobFilter {
    /// The job's name; empty: any name.
    pub name: String,
    /// The job has all of these labels, and maybe others. Empty: any labels.
    pub labels: Vec<(String, String)>,
    /// The job is in one of these phases; `None`: in any.
    pub phases: Option<Vec<Phase>>,
}

impl JobFilter {
    /// True if a job matches the filter.
    pub fn takes(&self, job: &Job) -> bool {
        (self.name.is_empty() || job.name == self.name)
            && self
                .phases
                .as_ref()
                .is_none_or(|phases| phases.contains(&job.phase))
            && self.labels.iter().all(|label| job.labels.contains(label))
    }
}

/// What can be read from a replica. Jobs, documents and visits are those of the caller's environment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Read {
    /// One job. If it has not changed since the entry `seen`, the answer waits until it changes or ends, or until the
    /// time limit. With `seen` 0, the answer comes at once.
    Job { job: JobId, seen: EntryId },
    /// Jobs older than `before` (0: all jobs) that match the filter, newest first. `limit` is at most
    /// [`LIST_MAX`](crate::limits::LIST_MAX); 0 means 100.
    Jobs {
        before: JobId,
        limit: u32,
        filter: JobFilter,
    },
    /// Results of a job, from task `first` onwards. `limit` is at most
    /// [`RESULTS_PAGE_MAX`](crate::limits::RESULTS_PAGE_MAX); 0 means that maximum.
    Results { job: JobId, first: u64, limit: u32 },
    /// The photos that were appended to a job together with this task.
    Photos { job: JobId, task: u64 },
    /// One task of a job.
    Task { job: JobId, task: u64 },
    /// The environment of a run that the worker with this name holds, whatever the caller's environment.
    Held {
        worker: String,
        job: JobId,
        given: Index,
    },
    /// All workers, also ended ones that are remembered. With `own`, only workers that have photos of the caller's
    /// environment or run on a machine that was bought for it, and nothing about other environments' photos.
    Workers { own: bool },
    /// The replicated settings.
    Settings,
    /// All environments with their allotments.
    Environments,
    /// All servers of the cluster.
    Members,
    /// The buying policy and any freeze or brake, the bought machines that have not ended, and the last launches.
    Fleet,
    /// The recorded load of past weeks, and the forecasts made from it.
    Forecast,
    /// All capacity pools.
    Pools,
    /// What machines cost, and the environment's most expensive jobs. `jobs` says how many to list, at most
    /// [`DEAR_JOBS_MAX`](crate::limits::DEAR_JOBS_MAX).
    Costs { jobs: u32 },
    /// The newest decisions about machines up to `until`; `None`: up to now.
    Decisions { until: Option<Time> },
    /// The last buying policies, and the one on trial, which buys nothing.
    Policies,
    /// Users, workers and secrets.
    Access,
    /// The content of a document's revision (0: the newest one). If `part` is set, only that part of the content.
    Document {
        name: String,
        revision: u64,
        part: Option<u32>,
    },
    /// Which parts of an incomplete upload of a document's revision have arrived.
    Upload { name: String, upload: EntryId },
    /// Documents whose names begin with `prefix`, are longer than it and sort after `after`, each with its newest
    /// revision. `limit` is at most [`LIST_MAX`](crate::limits::LIST_MAX); 0 means that maximum. With `unsent`, lists
    /// only documents whose newest revision has a receiver but has not reached it. This includes revisions that the
    /// cluster no longer tries to send.
    Documents {
        prefix: String,
        after: String,
        limit: u32,
        unsent: bool,
    },
    /// The revisions of a document that the cluster still stores, the oldest first.
    Revisions { name: String },
    /// All jobs of a visit, its newest report, and the number of the catalogue's newest revision.
    Visit { visit: String },
    /// Visits that still have jobs in the cluster, and whose names come after `after`. `limit` is as for documents.
    Visits { after: String, limit: u32 },
    /// Audit records from the number `first` on. `limit` is at most [`AUDIT_PAGE_MAX`](crate::limits::AUDIT_PAGE_MAX);
    /// 0 means that maximum.
    Audit { first: u64, limit: u32 },
}
