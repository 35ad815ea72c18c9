//! Jobs, their tasks and their results.

use std::collections::BTreeMap;

use rebound_core::types::MicroUsd;
use rebound_proto::v1;
use serde::Serialize;
use serde_json::Value;

pub use crate::answers::output_value;
use crate::text::{hex_opt, text_opt, time_opt};

/// What the command line and the HTTP API say alike about a job.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub struct JobSummary {
    pub name: String,
    pub environment: String,
    /// A pushed version is named as `NAME@PREFIX`.
    pub recogniser: String,
    /// What the recogniser's program gets with each photo.
    pub parameters: Option<Value>,
    pub waiting: u64,
    pub succeeded: u64,
    pub failed: u64,
    pub cancelled: u64,
    /// Photos that had not ended at their deadline.
    pub late: u64,
    /// Why no worker takes the waiting photos.
    pub waiting_for: Option<String>,
    /// Cost of the machine time so far, in US dollars.
    pub usd: f64,
    pub priority: u32,
    pub labels: BTreeMap<String, String>,
    pub opened_at: Option<String>,
    pub deadline_at: Option<String>,
    pub expected_done_at: Option<String>,
    pub ended_at: Option<String>,
    /// The job stops when its cost reaches this many US dollars.
    pub max_usd: Option<f64>,
    /// True if it is cancelled for that reason.
    pub stopped_at_limit: bool,
    /// Where the cluster writes the results, and how far it is.
    pub destination: Option<DestinationView>,
}

/// How far a job's results are at its destination.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub struct DestinationView {
    pub uri: String,
    pub rows: u64,
    pub parts: u32,
    /// True if the job has ended, and all its results are there.
    pub complete: bool,
    /// Why the last write has failed. The cluster keeps trying.
    pub error: Option<String>,
}

/// A job as the command line shows it.
#[derive(Clone, Debug, Serialize)]
pub struct JobView {
    pub job: u64,
    #[serde(flatten)]
    pub summary: JobSummary,
    pub actor: String,
    pub state: &'static str,
    /// The job's state in a word for people. A job in the state `closed` is `running` if workers hold some of its
    /// photos, else `waiting`.
    pub status: &'static str,
    pub tasks: u64,
    pub given: u64,
    pub suspects: u64,
    /// Failed photos that were dropped because their deadline had passed.
    pub dropped: u64,
    /// Number of unfinished photos of the job's environment that run before this job's photos. `None` if the job has
    /// ended, or is shown in a list of jobs.
    pub ahead: Option<u64>,
    /// Whether the job will miss its deadline if it ends at `expected_done_at`.
    pub too_late: bool,
    /// How much it is worth to finish a thousand photos one minute sooner, in USD; `None` if the job sets no value.
    pub minute_usd: Option<f64>,
    pub photo_timeout_ms: Option<u64>,
    pub max_attempts: Option<u32>,
    pub resources: Option<ResourcesView>,
    /// Ids of the jobs that retry this job's failed photos. Only `rebound job show` fills this in.
    pub retries: Option<Vec<u64>>,
    pub trace_id: Option<String>,
    pub changed: u64,
}

/// Resources that a photo needs, or that a worker has.
#[derive(Clone, Debug, Serialize)]
pub struct ResourcesView {
    pub milli_cpu: u32,
    pub memory_mib: u32,
    pub gpus: u32,
}

impl From<v1::Resources> for ResourcesView {
    fn from(r: v1::Resources) -> Self {
        Self {
            milli_cpu: r.milli_cpu,
            memory_mib: r.memory_mib,
            gpus: r.gpus,
        }
    }
}

impl From<v1::Job> for JobView {
    fn from(job: v1::Job) -> Self {
        let state = job_state(job.state());
        let status = match job.state() {
            v1::JobState::Closed if job.given > 0 => "running",
            v1::JobState::Closed => "waiting",
            _ => state,
        };
        let spec = job.spec.unwrap_or_default();
        let bulk = spec.bulk.unwrap_or_default();
        Self {
            job: job.id,
            summary: JobSummary {
                name: spec.name,
                environment: job.environment,
                recogniser: spec.recogniser,
                parameters: serde_json::from_str(&spec.parameters).ok(),
                waiting: job.waiting,
                succeeded: job.succeeded,
                failed: job.failed,
                cancelled: job.cancelled,
                late: job.late,
                waiting_for: text_opt(job.waiting_for),
                usd: MicroUsd(job.cost_micro_usd).dollars(),
                priority: spec.priority,
                labels: spec
                    .labels
                    .into_iter()
                    .map(|label| (label.key, label.value))
                    .collect(),
                opened_at: time_opt(job.opened_us),
                deadline_at: time_opt(job.deadline_us),
                expected_done_at: job.outlook.and_then(|outlook| time_opt(outlook.expected_done_us)),
                ended_at: time_opt(job.ended_us),
                max_usd: (bulk.max_micro_usd > 0).then(|| MicroUsd(bulk.max_micro_usd).dollars()),
                stopped_at_limit: job.stopped_at_limit,
                destination: job.delivery.map(|delivery| DestinationView {
                    uri: bulk.destination,
                    rows: delivery.rows,
                    parts: delivery.parts,
                    complete: delivery.complete,
                    error: text_opt(delivery.error),
                }),
            },
            actor: job.actor,
            state,
            status,
            tasks: job.tasks,
            given: job.given,
            suspects: job.suspects,
            dropped: job.dropped,
            ahead: job.outlook.map(|outlook| outlook.ahead),
            too_late: job.outlook.is_some_and(|outlook| outlook.too_late),
            minute_usd: spec.minute_micro_usd.map(|micros| MicroUsd(micros).dollars()),
            photo_timeout_ms: (spec.photo_timeout_us != 0).then_some(spec.photo_timeout_us / 1_000),
            max_attempts: (spec.max_attempts != 0).then_some(spec.max_attempts),
            resources: spec.resources.map(Into::into),
            retries: None,
            trace_id: hex_opt(&job.trace_id),
            changed: job.changed,
        }
    }
}

impl JobView {
    /// Number of photos that succeeded or failed, without cancelled ones.
    pub fn done(&self) -> u64 {
        self.summary.succeeded + self.summary.failed
    }
}

/// The recorded outcome of a photo.
#[derive(Clone, Debug, Serialize)]
pub struct ResultView {
    pub job: u64,
    pub task: u64,
    pub uri: String,
    /// The task's row, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<Value>,
    pub outcome: &'static str,
    pub cause: Option<&'static str>,
    /// The error message, if the photo failed.
    pub message: Option<String>,
    /// The recogniser's answer, with its JSON type.
    pub output: Option<Value>,
    /// The first eight hex digits of the digest of the recogniser that made it, if that is known.
    pub version: Option<String>,
    pub given: u64,
    pub worker: u64,
    pub started_at: Option<String>,
    pub ended_at: Option<String>,
    pub recorded_at: Option<String>,
    /// Time from start to end on the worker, in milliseconds; none if the worker did not report it, for example because
    /// it was lost.
    pub ms: Option<u64>,
}

impl ResultView {
    /// Converts a page of results of `job`.
    pub fn all(job: u64, page: Vec<v1::TaskResult>) -> Vec<Self> {
        page.into_iter().map(|result| Self::new(job, result)).collect()
    }

    /// Converts the result of one task of `job`.
    pub fn new(job: u64, result: v1::TaskResult) -> Self {
        let succeeded = result.outcome() == v1::Outcome::Succeeded;
        let text = || String::from_utf8_lossy(&result.output).into_owned();
        Self {
            job,
            task: result.task,
            outcome: outcome(result.outcome()),
            cause: cause(result.cause()),
            message: (!succeeded).then(text),
            output: succeeded.then(|| output_value(&result.output)),
            uri: result.uri,
            row: serde_json::from_str(&result.row).ok(),
            version: text_opt(result.version),
            given: result.given,
            worker: result.worker,
            started_at: time_opt(result.started_us),
            ended_at: time_opt(result.ended_us),
            recorded_at: time_opt(result.recorded_us),
            ms: (result.started_us != 0).then(|| result.ended_us.saturating_sub(result.started_us) / 1_000),
        }
    }
}

/// A task (one photo of a job) and its current state.
#[derive(Clone, Debug, Serialize)]
pub struct TaskView {
    pub job: u64,
    pub task: u64,
    pub uri: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<Value>,
    pub state: String,
    pub given: Option<u64>,
    pub worker: Option<u64>,
    pub attempts: u32,
    pub losses: u32,
    pub deaths: u32,
    pub not_before: Option<String>,
    pub result: Option<ResultView>,
    pub attempts_made: Vec<AttemptView>,
    pub timeline: Vec<StepView>,
}

/// One thing that has happened to a photo.
#[derive(Clone, Debug, Serialize)]
pub struct StepView {
    pub at: Option<String>,
    pub step: String,
    pub worker: Option<u64>,
    pub cause: Option<&'static str>,
    /// The error message, or what a fetch waits for.
    pub detail: String,
}

/// An attempt that did not end its task: it failed, was lost or was taken back.
#[derive(Clone, Debug, Serialize)]
pub struct AttemptView {
    pub given: u64,
    pub worker: u64,
    pub cause: Option<&'static str>,
    pub message: String,
    pub ended_at: Option<String>,
}

/// The end of what a recogniser printed during one attempt.
#[derive(Clone, Debug, Serialize)]
pub struct LogView {
    pub worker: u64,
    /// Why the attempt gave no result; none if it succeeded.
    pub cause: Option<&'static str>,
    pub ended_at: Option<String>,
    pub text: String,
}

impl From<v1::AttemptLog> for LogView {
    fn from(log: v1::AttemptLog) -> Self {
        Self {
            worker: log.worker,
            cause: cause(log.cause()),
            ended_at: time_opt(log.ended_us),
            text: log.text,
        }
    }
}

impl From<v1::TaskReply> for TaskView {
    fn from(task: v1::TaskReply) -> Self {
        let attempt = |attempt: v1::Attempt| AttemptView {
            given: attempt.given,
            worker: attempt.worker,
            cause: cause(attempt.cause()),
            message: attempt.message,
            ended_at: time_opt(attempt.ended_us),
        };
        let step = |step: v1::TaskStep| StepView {
            at: time_opt(step.at_us),
            worker: (step.worker != 0).then_some(step.worker),
            cause: cause(step.cause()),
            step: step.step,
            detail: step.detail,
        };
        Self {
            timeline: task.timeline.into_iter().map(step).collect(),
            job: task.job,
            task: task.task,
            uri: task.uri,
            row: serde_json::from_str(&task.row).ok(),
            state: task.state,
            given: (task.given != 0).then_some(task.given),
            worker: (task.worker != 0).then_some(task.worker),
            attempts: task.attempts,
            losses: task.losses,
            deaths: task.deaths,
            not_before: time_opt(task.not_before_us),
            result: task.result.map(|result| ResultView::new(task.job, result)),
            attempts_made: task.attempts_made.into_iter().map(attempt).collect(),
        }
    }
}

/// The name of a job's state in output.
pub fn job_state(state: v1::JobState) -> &'static str {
    match state {
        v1::JobState::Unspecified => "unspecified",
        v1::JobState::Open => "open",
        v1::JobState::Closed => "closed",
        v1::JobState::Done => "done",
        v1::JobState::Cancelled => "cancelled",
    }
}

/// Whether a job in this state has ended for good.
pub fn is_ended(state: v1::JobState) -> bool {
    matches!(state, v1::JobState::Done | v1::JobState::Cancelled)
}

/// The label that marks a job as the retry of `job`.
pub fn retry_label(job: u64) -> v1::Label {
    v1::Label {
        key: "retry-of".into(),
        value: job.to_string(),
    }
}

/// A retry of only some of a job's failed photos has this label. It lists their causes by number, since the names may
/// not fit into 64 bytes.
pub const RETRY_CAUSES_LABEL: &str = "retry-causes";

/// The idempotency key of the retry of `job`. All doors use it, so that a job is retried once.
pub fn retry_key(job: u64) -> String {
    format!("rebound job retry {job}")
}

/// The specification of a retry: that of the job `old`, plus a label that links to `old`. If `old` had a deadline, the
/// retry gets the same amount of time to finish.
pub fn retry_spec(old: &v1::Job) -> v1::JobSpec {
    let mut spec = old.spec.clone().unwrap_or_default();
    let time_us = old.deadline_us.saturating_sub(old.opened_us).max(1);
    spec.deadline = spec
        .deadline
        .map(|_| v1::job_spec::Deadline::DeadlineInUs(time_us));
    spec.priority_is_default = Some(false);
    let link = retry_label(old.id);
    spec.labels
        .retain(|label| label.key != link.key && label.key != RETRY_CAUSES_LABEL);
    spec.labels.push(link);
    spec
}

/// The name of a photo's outcome in output.
pub fn outcome(outcome: v1::Outcome) -> &'static str {
    match outcome {
        v1::Outcome::Unspecified => "unspecified",
        v1::Outcome::Succeeded => "succeeded",
        v1::Outcome::Failed => "failed",
    }
}

/// The name of a failure's cause in output; none if there is no cause.
pub fn cause(cause: v1::Cause) -> Option<&'static str> {
    Some(match cause {
        v1::Cause::Unspecified => return None,
        v1::Cause::Input => "input",
        v1::Cause::Fetch => "fetch",
        v1::Cause::Crashed => "crashed",
        v1::Cause::Timeout => "timeout",
        v1::Cause::Recogniser => "recogniser",
        v1::Cause::ResultTooLarge => "result_too_large",
        v1::Cause::Released => "released",
        v1::Cause::WorkerLost => "worker_lost",
        v1::Cause::Quarantined => "quarantined",
        v1::Cause::TakenBack => "taken_back",
        v1::Cause::Dropped => "dropped",
        v1::Cause::Store => "store",
        v1::Cause::Source => "source",
        v1::Cause::Denied => "denied",
        v1::Cause::Setup => "setup",
        v1::Cause::Memory => "memory",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_job_waits_or_runs() {
        let words = |state: v1::JobState, given| {
            let view = JobView::from(v1::Job {
                state: state as i32,
                given,
                ..Default::default()
            });
            (view.state, view.status)
        };
        assert_eq!(words(v1::JobState::Closed, 0), ("closed", "waiting"));
        assert_eq!(words(v1::JobState::Closed, 3), ("closed", "running"));
        assert_eq!(words(v1::JobState::Open, 3), ("open", "open"));
        assert_eq!(words(v1::JobState::Done, 0), ("done", "done"));
    }

    #[test]
    fn a_failure_has_a_message_and_no_output() {
        let result = v1::TaskResult {
            task: 3,
            uri: "file:///a.jpg".into(),
            outcome: v1::Outcome::Failed as i32,
            cause: v1::Cause::Input as i32,
            output: "not an image".into(),
            started_us: 1_000_000,
            ended_us: 1_250_000,
            ..Default::default()
        };
        let view = ResultView::new(7, result);
        assert_eq!(
            (view.outcome, view.cause, view.ms),
            ("failed", Some("input"), Some(250))
        );
        assert_eq!(
            (view.message.as_deref(), view.output),
            (Some("not an image"), None)
        );
    }
}
