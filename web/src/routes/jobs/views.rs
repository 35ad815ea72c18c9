//! The JSON of jobs. It has the fields of the command line's that an app needs, with ids as strings.

use rebound_api::jobs::{JobSummary, JobView, ResultView, TaskView};
use rebound_proto::v1;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

/// A list of photos that share one recogniser.
#[derive(Serialize, ToSchema)]
pub(super) struct Job {
    id: String,
    /// `open`, `waiting`, `running`, `done` or `cancelled`. The last two are final, unless a cancelled job is resumed.
    state: &'static str,
    /// Number of photos. Each is waiting, running, succeeded, failed or cancelled.
    photos: u64,
    running: u64,
    #[serde(flatten)]
    summary: JobSummary,
}

impl From<v1::Job> for Job {
    fn from(job: v1::Job) -> Job {
        let view = JobView::from(job);
        Job {
            id: view.job.to_string(),
            state: view.status,
            photos: view.tasks,
            running: view.given,
            summary: view.summary,
        }
    }
}

/// Jobs, the newest first.
#[derive(Serialize, ToSchema)]
pub(super) struct JobPage {
    pub jobs: Vec<Job>,
    /// The cursor of the next page; null after the last. With a filter, even an empty page may have one.
    pub next: Option<String>,
}

/// The one recorded outcome of a photo.
#[derive(Serialize, ToSchema)]
pub(super) struct TaskResult {
    /// The photo's place in its job, from 0.
    task: u64,
    url: String,
    /// The task's row, if its job has columns.
    #[serde(skip_serializing_if = "Option::is_none")]
    row: Option<Value>,
    /// `succeeded` or `failed`.
    outcome: &'static str,
    /// The recogniser's answer, if the photo succeeded. A large or binary one is `{answer_file, bytes, content_type}`.
    /// A file inside of JSON also has its `offset` in the answer's file.
    output: Option<Value>,
    /// The first eight hex digits of the digest of the recogniser that made it, if that is known.
    version: Option<String>,
    /// The kind of a failure, such as `input` or `fetch`.
    cause: Option<String>,
    /// Why the photo failed, for people.
    message: Option<String>,
    started_at: Option<String>,
    ended_at: Option<String>,
}

impl From<ResultView> for TaskResult {
    fn from(view: ResultView) -> TaskResult {
        TaskResult {
            task: view.task,
            url: view.uri,
            row: view.row,
            outcome: view.outcome,
            output: view.output,
            version: view.version,
            cause: view.cause.map(str::to_owned),
            message: view.message,
            started_at: view.started_at,
            ended_at: view.ended_at,
        }
    }
}

/// The results that are recorded so far, in the order of the photos.
#[derive(Serialize, ToSchema)]
pub(super) struct ResultPage {
    pub results: Vec<TaskResult>,
    /// The cursor of the next page; null after the last.
    pub next: Option<String>,
}

/// One photo of a job.
#[derive(Serialize, ToSchema)]
pub(super) struct Task {
    task: u64,
    url: String,
    /// `waiting`, `running`, `succeeded`, `failed` or `cancelled`.
    state: String,
    /// The attempts that ended without a result.
    attempts: Vec<TaskAttempt>,
    result: Option<TaskResult>,
    /// For each attempt during which the recogniser printed something, the end of that.
    logs: Vec<String>,
    /// What the latest attempt has printed while it ran, if that took over a second.
    #[serde(skip_serializing_if = "Option::is_none")]
    running_log: Option<RunningLog>,
}

/// The last 64 KiB that an attempt has printed.
#[derive(Serialize, ToSchema)]
struct RunningLog {
    /// Differs for each attempt, and for each leader.
    attempt: String,
    /// How many bytes came before `text`.
    start: u64,
    text: String,
}

/// An attempt that failed, was lost or was taken back.
#[derive(Serialize, ToSchema)]
struct TaskAttempt {
    cause: Option<String>,
    message: String,
    ended_at: Option<String>,
}

impl From<v1::TaskReply> for Task {
    fn from(mut task: v1::TaskReply) -> Task {
        let logs = task.logs.drain(..).map(|log| log.text).collect();
        let running_log = task.running_log.take().map(|log| RunningLog {
            attempt: log.attempt.to_string(),
            start: log.start,
            text: log.text,
        });
        let view = TaskView::from(task);
        let attempts = view.attempts_made.into_iter().map(|attempt| TaskAttempt {
            cause: attempt.cause.map(str::to_owned),
            message: attempt.message,
            ended_at: attempt.ended_at,
        });
        Task {
            task: view.task,
            url: view.uri,
            state: view.state.replace("given", "running"),
            attempts: attempts.collect(),
            result: view.result.map(TaskResult::from),
            logs,
            running_log,
        }
    }
}
