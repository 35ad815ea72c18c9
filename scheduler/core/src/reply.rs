//! What a replica answers: [`Reply`] when a command was applied, [`CommandError`] when it broke a rule, and
//! [`RequestError`] when this replica could not answer.

use std::time::Duration;

use crate::event::Verdict;
use crate::state::cluster::access::{Role, Subject};
use crate::state::work::jobs::Phase;
use crate::types::{EntryId, Fence, Index, JobId, Time, TraceId, WorkerId, micros};

/// The verdict on the results that a worker reported for consecutive tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunVerdict {
    /// The job that the tasks belong to.
    pub job: JobId,
    /// Index in the job of the first task.
    pub first: u64,
    /// How many consecutive tasks got this verdict.
    pub count: u64,
    /// The fence of the attempts, as the worker reported it.
    pub fence: Fence,
    /// The verdict on the results of all these tasks.
    pub verdict: Verdict,
}

/// The answer of an applied command to its caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command was applied; there is nothing more to say.
    Done,
    /// The job that the request opened, or (`repeated`) the one that an earlier request with the same idempotency key
    /// opened.
    Opened {
        job: JobId,
        phase: Phase,
        next_offset: u64,
        trace: TraceId,
        repeated: bool,
    },
    /// The photos are in the job, from this append or from an earlier identical one.
    Appended { next_offset: u64 },
    /// The job is closed or cancelled, by this command or an earlier one.
    Job { job: JobId },
    /// The worker has joined: this is the id of its session.
    Joined { worker: WorkerId },
    /// The verdicts on all reported results, in the order of the report. One element can cover several consecutive
    /// tasks.
    Ended {
        worker: WorkerId,
        verdicts: Vec<RunVerdict>,
    },
    /// The answer to a probe, with which a client tests whether the cluster accepts writes. `count`: the environment's
    /// number of probes so far. `index`: the log index of this probe.
    Pinged { count: u64, index: Index },
    /// A plan was applied. `runs` counts its decisions that took effect, such as assignments of tasks or launches.
    /// `dropped` counts those that were skipped because the current state no longer allows them.
    PlanApplied { runs: usize, dropped: usize },
    /// What the cluster's clock shows after the command to set it forward.
    Clock { now: Time },
    /// How many photos the entry marked as late.
    Overdue { late: u64 },
    /// How many idempotency keys were forgotten and how many jobs deleted.
    Expired { keys: u64, jobs: usize },
    /// One part of a document was written. After the last part, `revision` is the number of the new revision. Otherwise
    /// it is 0, and the remaining parts must be sent with this `upload` id.
    Written { upload: EntryId, revision: u64 },
    /// The visit that a command has opened, found or changed.
    Visit { id: String },
    /// Issuing a certificate with this serial number to `subject` was approved. `role`: the user's role; `None` for a
    /// worker.
    Enrolled {
        serial: EntryId,
        subject: Subject,
        role: Option<Role>,
    },
}

/// Why a log entry was rejected, or why a request was rejected before it reached the log. Asking again gives the same
/// answer until something else changes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The item does not exist, or it belongs to another environment. Both get the same answer.
    #[error("{what} {id} is not known")]
    NotFound { what: &'static str, id: u64 },
    /// The same idempotency key, append offset or secret was used before with other content.
    #[error("{what} was used before with other content; use a new one, or send the same content")]
    Conflict { what: &'static str },
    /// The request is based on an outdated revision of the buying policy or of a document.
    #[error("{field}: the {what} was changed meanwhile; look at the present one, then try again")]
    Changed { field: &'static str, what: &'static str },
    /// Another running agent has this worker's name.
    #[error("name: another running worker has it; give this one another name")]
    NameTaken,
    /// An append begins after the end of the job's photos.
    #[error("offset: photos up to {expected} are here; the next append must begin there")]
    Gap { expected: u64 },
    /// The job takes no more photos.
    #[error("job {job} is {phase:?} and takes no more photos")]
    NotOpen { job: JobId, phase: Phase },
    /// `close` named a different number of photos than the job has.
    #[error("total: the job has {have} photos, not {said}; append the missing ones and close again")]
    WrongTotal { have: u64, said: u64 },
    /// A fixed limit or a limit in the cluster's settings was reached.
    #[error("{field}: at most {limit} {what}")]
    TooMany {
        field: &'static str,
        limit: u64,
        what: &'static str,
    },
    /// A limit of the environment was reached. If it is known when there will be room again, `retry_at` is that time
    /// and `retry_after` is how far away it is.
    #[error("{field}: the environment has {have} {what}, and {more} more would be over its limit of {limit}{}", later(*retry_after))]
    Quota {
        field: &'static str,
        what: &'static str,
        have: u64,
        more: u64,
        limit: u64,
        retry_at: Option<Time>,
        retry_after: Duration,
    },
    /// The whole cluster is full until some of its work is done. The leader estimates after what time the client
    /// should retry.
    #[error("{field}: the cluster has {have} {what}, and {more} more would be over its limit of {limit}; try again in {} ms", retry_after.as_millis())]
    Full {
        field: &'static str,
        what: &'static str,
        have: u64,
        more: u64,
        limit: u64,
        retry_after: Duration,
    },
    /// A field of the request breaks a rule.
    #[error("{field}: {why}")]
    Invalid { field: &'static str, why: String },
    /// The output of a result is too large.
    #[error("output: the result of task {task} has {bytes} bytes, at most {limit} are taken")]
    ResultTooLarge { task: u64, bytes: usize, limit: usize },
    /// This cluster has begun already.
    #[error("the cluster has begun already")]
    AlreadyBegun,
    /// The environment has nothing of this name.
    #[error("there is no {what}")]
    Missing { what: String },
    /// No user has this name in this environment.
    #[error("there is no {user}; `rebound user add` creates one")]
    NoSuchUser { user: Subject },
}

impl CommandError {
    /// The field of the request that must be corrected; empty if no field is at fault.
    pub fn field(&self) -> &'static str {
        match self {
            CommandError::Gap { .. } => "offset",
            CommandError::WrongTotal { .. } => "total",
            CommandError::TooMany { field, .. }
            | CommandError::Invalid { field, .. }
            | CommandError::Quota { field, .. }
            | CommandError::Full { field, .. } => field,
            CommandError::ResultTooLarge { .. } => "output",
            CommandError::Changed { field, .. } => field,
            CommandError::Conflict { what } => what,
            CommandError::NameTaken => "name",
            _ => "",
        }
    }
}

fn later(retry_after: Duration) -> String {
    match micros(retry_after) {
        0 => String::new(),
        us => format!("; there is room again in {} s", us.div_ceil(crate::types::SECOND)),
    }
}

/// Why this replica did not answer a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// This server does not lead: ask the leader.
    #[error("this server does not lead")]
    NotLeader { leader: Option<crate::types::ReplicaId> },
    /// This server is overloaded: try again after `retry_after`.
    #[error("{what}; try again in {} ms", retry_after.as_millis())]
    Overloaded {
        what: &'static str,
        retry_after: Duration,
    },
    /// The command may or may not have been applied. Retry with the same idempotency key.
    #[error("the outcome is not known: it may still happen; ask again with the same key")]
    Unknown,
    /// The request's time limit passed, and the request has no effect: it was a read, or was never proposed.
    #[error("the request's time limit passed before there was an answer")]
    Timeout,
    /// The request breaks a rule.
    #[error(transparent)]
    Rejected(#[from] CommandError),
}
