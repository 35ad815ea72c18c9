//! Plain jobs: lists of photos by URL, and their results.

use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::{once, try_unfold};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::{StatusCode, header};
use rebound_api::jobs::{ResultView, is_ended};
use rebound_proto::limits::{LIST_MAX, RESULTS_PAGE_MAX};
use rebound_proto::{answer_file, v1};
use serde::Deserialize;
use tokio::time::Instant;
use utoipa::IntoParams;
use utoipa_axum::routes;

use crate::{Caller, Json, Paging, Path, Problem, Query, Routes, Wait, sse};
use views::{Job, JobPage, ResultPage, Task, TaskResult};

mod inputs;
mod submit;
mod views;

/// Longest time for which one call watches a job. The next call checks the credentials again.
const WATCH: Duration = Duration::from_secs(5);
/// Shortest time between two calls that watch a job. A large job changes with every result.
const WATCH_PAUSE: Duration = Duration::from_millis(50);
/// For how long a watch goes on while the cluster does not answer.
const OUTAGE_MAX: Duration = Duration::from_secs(30);

pub(super) fn routes() -> Routes {
    submit::routes()
        .routes(routes!(list_jobs))
        .routes(routes!(get_job))
        .routes(routes!(cancel_job))
        .routes(routes!(list_job_results))
        .routes(routes!(get_job_task))
        .routes(routes!(get_job_answer))
        .routes(routes!(watch_job))
}

fn job_id(text: &str) -> Result<u64, Problem> {
    text.parse()
        .map_err(|_| Problem::not_found("there is no such job: a job's id is a number"))
}

fn cursor(next: u64) -> Option<String> {
    (next != 0).then(|| next.to_string())
}

async fn read(caller: &Caller, job: u64) -> Result<v1::Job, Problem> {
    let reply = caller.jobs().get(v1::GetRequest { timeout_us: 0, job }).await?;
    Ok(reply.into_inner().job.unwrap_or_default())
}

/// The job after its next change, or as it is after `wait`. It goes on through a failover.
async fn changed(caller: &Caller, job: &v1::Job, wait: Duration) -> Result<v1::Job, Problem> {
    let request = v1::WatchRequest {
        timeout_us: wait.clamp(WATCH_PAUSE, WATCH).as_micros() as u64,
        job: job.id,
        seen: job.changed,
    };
    let until = Instant::now() + wait.min(OUTAGE_MAX);
    loop {
        tokio::time::sleep(WATCH_PAUSE).await;
        match caller.jobs().watch(request).await.map_err(Problem::from) {
            Ok(reply) => return Ok(reply.into_inner().job.unwrap_or_default()),
            Err(problem) if problem.status() == StatusCode::SERVICE_UNAVAILABLE && Instant::now() < until => {
            }
            Err(problem) => return Err(problem),
        }
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct JobFilter {
    /// Only jobs with this name.
    name: Option<String>,
    /// Only jobs with this label, as `key=value`.
    label: Option<String>,
}

/// Lists the environment's jobs.
#[utoipa::path(get, path = "/v1/jobs", tag = "jobs", params(JobFilter, Paging),
    responses((status = 200, description = "A page of at most 1 000 jobs.", body = JobPage)))]
async fn list_jobs(
    caller: Caller,
    Query(filter): Query<JobFilter>,
    Query(paging): Query<Paging>,
) -> Result<Json<JobPage>, Problem> {
    let mut request = v1::ListRequest {
        before: paging.number()?,
        limit: paging.limit(LIST_MAX)?,
        name: filter.name.unwrap_or_default(),
        ..Default::default()
    };
    if let Some(label) = filter.label {
        let pair = label.split_once('=');
        let (key, value) = pair.ok_or_else(|| Problem::invalid("label", "write the label as key=value"))?;
        let (key, value) = (key.to_owned(), value.to_owned());
        request.labels.push(v1::Label { key, value });
    }
    let page = caller.jobs().list(request).await?.into_inner();
    Ok(Json(JobPage {
        jobs: page.jobs.into_iter().map(Job::from).collect(),
        next: cursor(page.next),
    }))
}

/// Reads a job, or waits for its end.
#[utoipa::path(get, path = "/v1/jobs/{id}", tag = "jobs", params(("id" = String, Path), Wait),
    responses((status = 200, description = "The job, also if it has not ended within the wait.", body = Job)))]
async fn get_job(caller: Caller, Path(id): Path<String>, Wait(wait): Wait) -> Result<Json<Job>, Problem> {
    let until = Instant::now() + wait;
    let mut job = read(&caller, job_id(&id)?).await?;
    while !is_ended(job.state()) && Instant::now() < until {
        job = changed(&caller, &job, until - Instant::now()).await?;
    }
    Ok(Json(job.into()))
}

/// Cancels the photos of a job that have not ended.
#[utoipa::path(post, path = "/v1/jobs/{id}/cancel", tag = "jobs", params(("id" = String, Path)),
    responses((status = 200, description = "The job.", body = Job)))]
async fn cancel_job(caller: Caller, Path(id): Path<String>) -> Result<Json<Job>, Problem> {
    let job = job_id(&id)?;
    let reply = caller
        .jobs()
        .cancel(v1::CancelRequest { timeout_us: 0, job })
        .await?;
    Ok(Json(reply.into_inner().job.unwrap_or_default().into()))
}

/// Lists a job's results.
#[utoipa::path(get, path = "/v1/jobs/{id}/results", tag = "jobs", params(("id" = String, Path), Paging),
    responses((status = 200, description = "A page of at most 256 results.", body = ResultPage)))]
async fn list_job_results(
    caller: Caller,
    Path(id): Path<String>,
    Query(paging): Query<Paging>,
) -> Result<Json<ResultPage>, Problem> {
    let job = job_id(&id)?;
    let request = v1::ResultsRequest {
        job,
        first: paging.number()?,
        limit: paging.limit(RESULTS_PAGE_MAX)?,
        ..Default::default()
    };
    let page = caller.jobs().results(request).await?.into_inner();
    let results = ResultView::all(job, page.results)
        .into_iter()
        .map(TaskResult::from);
    Ok(Json(ResultPage {
        results: results.collect(),
        next: cursor(page.next),
    }))
}

/// Reads one photo of a job, with its attempts.
#[utoipa::path(get, path = "/v1/jobs/{id}/tasks/{task}", tag = "jobs",
    params(("id" = String, Path), ("task" = u64, Path, description = "The photo's place in the job, from 0.")),
    responses((status = 200, description = "The photo.", body = Task)))]
async fn get_job_task(caller: Caller, Path((id, task)): Path<(String, u64)>) -> Result<Json<Task>, Problem> {
    let (job, timeout_us) = (job_id(&id)?, 0);
    let reply = caller
        .jobs()
        .task(v1::TaskRequest {
            timeout_us,
            job,
            task,
            with_logs: true,
        })
        .await?;
    Ok(Json(reply.into_inner().into()))
}

/// Downloads the large or binary answer for one photo of a job.
#[utoipa::path(get, path = "/v1/jobs/{id}/tasks/{task}/answer", tag = "jobs",
    params(("id" = String, Path), ("task" = u64, Path, description = "The photo's place in the job, from 0.")),
    responses((status = 200, description = "The file that the result's `answer_file` names.", content(("application/octet-stream")))))]
async fn get_job_answer(caller: Caller, Path((id, task)): Path<(String, u64)>) -> Result<Response, Problem> {
    let request = v1::TaskRequest {
        job: job_id(&id)?,
        task,
        ..Default::default()
    };
    let result = caller.jobs().task(request).await?.into_inner().result;
    let digest = result.and_then(|result| answer_file(&result.output).map(str::to_owned));
    let digest = digest.ok_or_else(|| Problem::not_found("this photo has no answer in a file"))?;
    let parts = caller
        .files()
        .get(v1::GetFileRequest { digest, claim: None })
        .await?;
    // A browser must never show it as a page, whatever the recogniser calls it.
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment"),
    ];
    Ok((
        headers,
        Body::from_stream(parts.into_inner().map_ok(|part| part.content)),
    )
        .into_response())
}

/// Follows a job until it has ended.
#[utoipa::path(get, path = "/v1/jobs/{id}/events", tag = "jobs", params(("id" = String, Path)),
    responses((status = 200, content_type = "text/event-stream", body = String,
        description = "The event `state` with the job, at once and after each change. The event `problem` ends the stream early.")))]
async fn watch_job(caller: Caller, Path(id): Path<String>) -> Result<Response, Problem> {
    let state = |job: &v1::Job| sse::event("state", &Job::from(job.clone()));
    let job = read(&caller, job_id(&id)?).await?;
    let first = once(std::future::ready(Ok(state(&job))));
    let changes = try_unfold((caller, job), move |(caller, job)| async move {
        while !is_ended(job.state()) {
            let now = changed(&caller, &job, OUTAGE_MAX).await?;
            if now.changed != job.changed {
                return Ok(Some((state(&now), (caller, now))));
            }
        }
        Ok::<_, Problem>(None)
    });
    Ok(sse::respond(first.chain(changes)))
}
