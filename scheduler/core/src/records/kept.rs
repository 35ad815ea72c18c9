//! Kept records: records that are only on disk. `apply` writes each of them once and never reads it. This file has
//! results and attempts; [`KeptTable`] lists all kinds.

use bytes::Bytes;
use rebound_proto::agent::Steps;
use serde::{Deserialize, Serialize};

use crate::event::Cause;
use crate::records::Added;
use crate::records::key::{KeptTable, kept_prefix, kept_task};
use crate::records::rows::{Rows, StoredOutput};
use crate::records::table::decode;
use crate::types::{EnvId, Fence, JobId, Time, WorkerId};

/// The outcomes of consecutive tasks that were recorded together. The record's key is the
/// [`crate::records::key::result_key`] of the first task. No two records share a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultsRecord {
    /// The fence: the log index of the entry that assigned the tasks to the worker, or that dropped them from the
    /// queue.
    pub fence: Fence,
    /// The worker that made the attempts; `WorkerId(0)` if the tasks were dropped while no worker held them.
    pub worker: WorkerId,
    /// Why the attempts failed; `None`: they succeeded.
    pub cause: Option<Cause>,
    /// When the outcomes were recorded, by the cluster's clock.
    pub recorded: Time,
    /// The results or error messages, in the order of the tasks.
    pub rows: Rows,
    /// The first bytes of the digest of the recogniser that made them, if that is known.
    #[serde(with = "Added::<16, 10>")]
    pub version: Option<[u8; 4]>,
    /// The steps of each attempt, counted back from its end. Empty if the worker has timed none.
    #[serde(with = "Added::<18, 3>")]
    pub steps: Vec<Steps>,
}

impl ResultsRecord {
    /// The outcomes, one for each task, in order. Each shares the record's bytes instead of copying them.
    pub fn iter(&self) -> impl Iterator<Item = ResultRecord> {
        self.rows.iter().enumerate().map(|(at, row)| ResultRecord {
            fence: self.fence,
            worker: self.worker,
            cause: self.cause,
            output: self.rows.to_owned_output(row.output),
            started: row.started,
            ended: row.ended,
            recorded: self.recorded,
            version: self.version,
            steps: self.steps.get(at).copied().unwrap_or_default(),
        })
    }
}

/// The final outcome of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultRecord {
    /// The fence: the log index of the entry that assigned the task to the worker, or that dropped it from the queue.
    pub fence: Fence,
    /// The worker that made the attempt; `WorkerId(0)` if the task was dropped while no worker held it.
    pub worker: WorkerId,
    /// Why the attempt failed; `None`: it succeeded.
    pub cause: Option<Cause>,
    /// The recogniser's answer for the photo, or an error message.
    pub output: StoredOutput,
    /// When the attempt started, by the worker's clock; `Time(0)`: not known.
    pub started: Time,
    /// When the attempt ended, by the worker's clock; if the worker was lost, when the cluster recorded that.
    /// `Time(0)`: not known.
    pub ended: Time,
    /// When the outcome was recorded, by the cluster's clock.
    pub recorded: Time,
    /// The first bytes of the digest of the recogniser that made it, if that is known.
    pub version: Option<[u8; 4]>,
    /// The attempt's steps, counted back from its end.
    pub steps: Steps,
}

/// An attempt that did not end its task: it failed, was lost, or was taken back. The record's key is the
/// [`crate::records::key::attempt_key`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptRecord {
    /// The fence of the attempt: the log index of the entry that assigned the task to the worker.
    pub fence: Fence,
    /// The worker that made the attempt.
    pub worker: WorkerId,
    /// Why the attempt did not end its task.
    pub cause: Cause,
    /// The error message; empty if there is none.
    pub message: Bytes,
    /// When the end of the attempt was recorded, by the cluster's clock.
    pub at: Time,
    /// The attempt's steps, counted back from its end.
    #[serde(with = "Added::<18, 4>")]
    pub steps: Steps,
}

/// What a recogniser printed during an attempt. The record's key is the [`crate::records::key::log_key`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRecord {
    /// The worker that made the attempt.
    pub worker: WorkerId,
    /// Why the attempt failed; `None`: it succeeded.
    pub cause: Option<Cause>,
    /// When the end of the attempt was recorded, by the cluster's clock.
    pub at: Time,
    /// The end of the output.
    pub text: Bytes,
}

/// Reads the outcome of a task from a kept record; `None` if the task has none. A record has the outcomes of several
/// consecutive tasks. So pass the last kept record whose key is at most the task's [`crate::records::key::result_key`].
pub fn result_of(
    key: &[u8],
    value: &[u8],
    env: EnvId,
    job: JobId,
    task: u64,
) -> Result<Option<ResultRecord>, &'static str> {
    let first = kept_task(key).filter(|_| key.starts_with(&kept_prefix(KeptTable::Results, env, job)));
    let Some(at) = first.and_then(|first| task.checked_sub(first)) else {
        return Ok(None);
    };
    let record: ResultsRecord = decode(value)?;
    Ok(usize::try_from(at).ok().and_then(|at| record.iter().nth(at)))
}
