//! The routes that make a job.

use std::collections::BTreeMap;

use axum::extract::{DefaultBodyLimit, FromRequest as _, Request};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::{StatusCode, header};
use rebound_api::jobs::{is_ended, retry_key, retry_spec};
use rebound_api::quotes::QuoteView;
use rebound_core::policy::{MINUTE_CHEAP, MINUTE_SOON};
use rebound_proto::input;
use rebound_proto::limits::{RESULTS_PAGE_MAX, append_chunks};
use rebound_proto::v1::{self, job_spec::Deadline};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;
use utoipa_axum::routes;

use super::inputs::{Column, LocalFiles, Row, inputs};
use super::views::Job;
use super::{job_id, read};
use crate::{Caller, Json, Path, Problem, Routes};

/// Longest body of a new job, in bytes.
const JOB_BYTES_MAX: usize = 1024 * 1024;

pub(super) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(submit_job))
        .routes(routes!(add_job_tasks))
        .routes(routes!(quote_job))
        .layer(DefaultBodyLimit::max(JOB_BYTES_MAX))
        .routes(routes!(retry_job))
        .routes(routes!(resume_job))
}

/// A job to run.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewJob {
    /// The name of a recogniser that was pushed, or that workers have. `NAME@PREFIX` names one version.
    recogniser: String,
    /// What the recogniser's program gets with each photo: at most 2 048 bytes of JSON.
    parameters: Option<BTreeMap<String, Value>>,
    /// The photos' URLs: `https://`, `http://` or `s3://`. At most 2 000, of 256 KiB together with their rows. A task with
    /// a row needs none: its URL is then empty, or the whole list is.
    #[schema(max_items = 2000)]
    #[serde(default)]
    photos: Vec<String>,
    /// Each task's values for `columns`. The recogniser gets them, and the result has them.
    #[schema(value_type = Vec<BTreeMap<String, Value>>, max_items = 2000)]
    #[serde(default)]
    rows: Vec<Row>,
    #[serde(default)]
    columns: Vec<Column>,
    /// The length of the longest row as JSON, if it is known. Workers get more tasks ahead if rows are short.
    row_bytes: Option<u32>,
    /// How many tasks the job will have, up to 20 million. If this request has fewer, add the others with `add_job_tasks`.
    total: Option<u64>,
    /// The cluster writes the results below this prefix as Parquet, such as `s3://data/results/`.
    to: Option<String>,
    /// The job stops when its cost reaches this many US dollars.
    max_usd: Option<f64>,
    /// By default, the deadline sets the hurry.
    hurry: Option<Hurry>,
    /// The time limit of one task; by default that of the recogniser's manifest.
    #[schema(minimum = 1)]
    photo_timeout_seconds: Option<u32>,
    /// Lets an admin name files and folders as `file:///PATH`. All workers and servers must see them under these paths.
    #[serde(default)]
    shared_files: bool,
    #[serde(default)]
    name: String,
    /// Higher goes first; 50 by default. With the label `visit`, the default is the environment's visit priority.
    #[schema(maximum = 100)]
    priority: Option<u32>,
    /// In how many seconds the job should be done. With the label `visit`, the default is the environment's visit deadline.
    #[schema(minimum = 1)]
    deadline_seconds: Option<u32>,
    /// After this many failed attempts a photo fails for good.
    max_attempts: Option<u32>,
    /// The region of the photos' bucket. Machines are bought there if that is cheapest.
    #[serde(default)]
    region: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

/// `soon` pays about a quarter more, to end in about half the time. `cheap` pays about the least.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Hurry {
    Soon,
    Cheap,
}

/// The priority of a job that names none, as on the command line.
const PRIORITY: u32 = 50;

/// Submits a job.
#[utoipa::path(post, path = "/v1/jobs", tag = "jobs", request_body = NewJob,
    params(("Idempotency-Key" = Option<String>, Header,
        description = "Makes the request safe to repeat for 24 hours: the same key and content give the same job.")),
    responses(
        (status = 201, description = "The new job.", body = Job),
        (status = 200, description = "The job that an earlier request with this key has made.", body = Job),
        (status = 409, description = "The key was used with other content.")))]
async fn submit_job(caller: Caller, request: Request) -> Result<Response, Problem> {
    let key = request.headers().get("idempotency-key");
    let key = key.map_or_else(Bytes::new, |key| Bytes::copy_from_slice(key.as_bytes()));
    let (new, who) = match body::<NewJob>(&caller, request).await {
        Ok(read) => read,
        Err(refusal) => return Ok(*refusal),
    };
    let local = LocalFiles::new(&who, new.shared_files)?;
    let inputs = inputs(&new.photos, &new.rows, local)?;
    let total = new.total.unwrap_or(inputs.len() as u64);
    if total == 0 || total < inputs.len() as u64 {
        return Err(Problem::invalid(
            "photos",
            "a job has at least one photo or row, and no more than its `total`",
        ));
    }
    submit(&caller, key, new.spec(total, local)?, &inputs).await
}

/// Reads a body, but checks the credentials first, so that no stranger makes the server hold a large one.
async fn body<T: DeserializeOwned>(
    caller: &Caller,
    request: Request,
) -> Result<(T, v1::WhoAmIReply), Box<Response>> {
    let who = caller
        .here()
        .access()
        .who_am_i(v1::WhoAmIRequest::default())
        .await;
    let who = who.map_err(|status| Problem::from(status).into_response())?;
    let Json(body) = Json::<T>::from_request(request, &())
        .await
        .map_err(IntoResponse::into_response)?;
    Ok((body, who.into_inner()))
}

impl NewJob {
    fn spec(self, total: u64, local: LocalFiles) -> Result<v1::JobSpec, Problem> {
        let is_bulk =
            self.total.is_some() || self.to.is_some() || self.max_usd.is_some() || !self.columns.is_empty();
        let bulk = v1::Bulk {
            total,
            columns: self.columns.into_iter().map(Into::into).collect(),
            row_bytes: self.row_bytes.unwrap_or_default(),
            destination: local.destination(self.to)?,
            max_micro_usd: micro_usd(self.max_usd)?.unwrap_or_default(),
        };
        let labels = self
            .labels
            .into_iter()
            .map(|(key, value)| v1::Label { key, value });
        Ok(v1::JobSpec {
            name: self.name,
            recogniser: self.recogniser,
            parameters: self
                .parameters
                .map(|map| json!(map).to_string())
                .unwrap_or_default(),
            priority: self.priority.unwrap_or(PRIORITY),
            priority_is_default: Some(self.priority.is_none()),
            deadline: self.deadline_seconds.map(micros).map(Deadline::DeadlineInUs),
            photo_timeout_us: self.photo_timeout_seconds.map_or(0, micros),
            minute_micro_usd: self.hurry.map(|hurry| match hurry {
                Hurry::Soon => MINUTE_SOON.0,
                Hurry::Cheap => MINUTE_CHEAP.0,
            }),
            max_attempts: self.max_attempts.unwrap_or_default(),
            region: self.region,
            labels: labels.collect(),
            bulk: is_bulk.then_some(bulk),
            ..Default::default()
        })
    }
}

fn micros(seconds: u32) -> u64 {
    u64::from(seconds) * 1_000_000
}

fn micro_usd(max_usd: Option<f64>) -> Result<Option<u64>, Problem> {
    match max_usd.map(|usd| (usd * 1e6).round() as u64) {
        Some(0) => Err(Problem::invalid("max_usd", "must be more than 0")),
        limit => Ok(limit),
    }
}

/// Further tasks of a job that has stated its `total`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct MoreTasks {
    /// How many tasks come before these.
    offset: u64,
    /// As in `NewJob`.
    #[schema(max_items = 2000)]
    #[serde(default)]
    photos: Vec<String>,
    /// As in `NewJob`.
    #[schema(value_type = Vec<BTreeMap<String, Value>>, max_items = 2000)]
    #[serde(default)]
    rows: Vec<Row>,
    /// As in `NewJob`.
    #[serde(default)]
    shared_files: bool,
    /// True if the job has all its tasks with these.
    #[serde(default)]
    is_last: bool,
}

/// Adds tasks to a job that is open. Safe to repeat.
#[utoipa::path(post, path = "/v1/jobs/{id}/tasks", tag = "jobs", params(("id" = String, Path)), request_body = MoreTasks,
    responses(
        (status = 204, description = "The job has the tasks."),
        (status = 409, description = "The job has other tasks at this offset, or takes no more.")))]
async fn add_job_tasks(
    caller: Caller,
    Path(id): Path<String>,
    request: Request,
) -> Result<Response, Problem> {
    let (more, who) = match body::<MoreTasks>(&caller, request).await {
        Ok(read) => read,
        Err(refusal) => return Ok(*refusal),
    };
    let inputs = inputs(
        &more.photos,
        &more.rows,
        LocalFiles::new(&who, more.shared_files)?,
    )?;
    append(&caller, job_id(&id)?, more.offset, &inputs, more.is_last).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// What a job may have, and what it would cost.
#[derive(Serialize, ToSchema)]
struct Quote {
    #[serde(flatten)]
    plans: QuoteView,
    /// How the names of the recogniser's files end, if its manifest says so. `*` stands for all files.
    inputs: Option<Vec<String>>,
    /// The jobs that still write to the destination.
    writers: Vec<String>,
}

/// Says what a job would cost, and when it would end. It needs no photos or rows, only their `total`.
#[utoipa::path(post, path = "/v1/quotes", tag = "jobs", request_body = NewJob,
    responses((status = 200, description = "The quote. Without tasks it has no plans.", body = Quote)))]
async fn quote_job(caller: Caller, request: Request) -> Result<Response, Problem> {
    let (new, who) = match body::<NewJob>(&caller, request).await {
        Ok(read) => read,
        Err(refusal) => return Ok(*refusal),
    };
    let tasks = new.total.unwrap_or(new.photos.len().max(new.rows.len()) as u64);
    let local = LocalFiles::new(&who, new.shared_files)?;
    let request = v1::QuoteRequest {
        timeout_us: 0,
        spec: Some(new.spec(tasks, local)?),
        tasks,
    };
    let reply = caller.jobs().quote(request).await?.into_inner();
    let quote = Quote {
        inputs: reply.inputs.clone().map(|inputs| inputs.endings),
        writers: reply.writers.iter().map(u64::to_string).collect(),
        plans: reply.into(),
    };
    Ok(Json(quote).into_response())
}

/// What changes for a job that goes on.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Resumption {
    /// What runs the remaining tasks; by default the same version.
    recogniser: Option<String>,
    /// By default, the job gets the time that it had left.
    #[schema(minimum = 1)]
    deadline_seconds: Option<u32>,
    /// A new limit for the job's whole cost.
    max_usd: Option<f64>,
}

/// Lets a cancelled job go on with the tasks that have no result.
#[utoipa::path(post, path = "/v1/jobs/{id}/resume", tag = "jobs", params(("id" = String, Path)), request_body = Resumption,
    responses(
        (status = 200, description = "The job.", body = Job),
        (status = 409, description = "The job cannot go on.")))]
async fn resume_job(
    caller: Caller,
    Path(id): Path<String>,
    Json(asked): Json<Resumption>,
) -> Result<Json<Job>, Problem> {
    let request = v1::ResumeRequest {
        timeout_us: 0,
        job: job_id(&id)?,
        recogniser: asked.recogniser.unwrap_or_default(),
        deadline: asked
            .deadline_seconds
            .map(micros)
            .map(v1::resume_request::Deadline::DeadlineInUs),
        max_micro_usd: micro_usd(asked.max_usd)?,
    };
    let reply = caller.jobs().resume(request).await?;
    Ok(Json(reply.into_inner().job.unwrap_or_default().into()))
}

/// Runs the failed photos of a job again, in a new job with the label `retry-of`.
#[utoipa::path(post, path = "/v1/jobs/{id}/retry", tag = "jobs", params(("id" = String, Path)),
    responses(
        (status = 201, description = "The new job.", body = Job),
        (status = 200, description = "The job that an earlier retry has made.", body = Job),
        (status = 409, description = "The job has not ended, or has no failed photos.")))]
async fn retry_job(caller: Caller, Path(id): Path<String>) -> Result<Response, Problem> {
    let job = job_id(&id)?;
    let old = read(&caller, job).await?;
    if !is_ended(old.state()) {
        return Err(Problem::conflict(format!("job {job} has not ended")));
    }
    if old.failed == 0 {
        return Err(Problem::conflict(format!("job {job} has no failed photos")));
    }
    let (mut photos, mut first) = (Vec::new(), Some(0));
    while let Some(from) = first {
        let request = v1::ResultsRequest {
            job,
            first: from,
            limit: RESULTS_PAGE_MAX,
            ..Default::default()
        };
        let page = caller.jobs().results(request).await?.into_inner();
        first = (page.next > from).then_some(page.next);
        let failed = page
            .results
            .into_iter()
            .filter(|one| one.outcome() == v1::Outcome::Failed);
        photos.extend(failed.map(|result| input::join(&result.uri, &result.row).into_owned()));
    }
    // These URLs need no check: the cluster has accepted them for this environment before.
    let mut spec = retry_spec(&old);
    spec.bulk
        .iter_mut()
        .for_each(|bulk| bulk.total = photos.len() as u64);
    submit(&caller, retry_key(job).into(), spec, &photos).await
}

/// Makes a job with the same calls as the client library, so that a key means the same at both doors.
async fn submit(
    caller: &Caller,
    key: Bytes,
    spec: v1::JobSpec,
    photos: &[String],
) -> Result<Response, Problem> {
    let is_all = spec
        .bulk
        .as_ref()
        .is_none_or(|bulk| bulk.total == photos.len() as u64);
    let fits = append_chunks(photos).len() <= 1;
    let request = v1::OpenRequest {
        idempotency_key: key,
        spec: Some(spec),
        photos: if fits { wire(photos) } else { Vec::new() },
        close: fits && is_all,
        ..Default::default()
    };
    let opened = caller.jobs().open(request).await?.into_inner();
    let job = opened.job;
    if !fits && opened.state() == v1::JobState::Open {
        append(caller, job, 0, photos, true).await?;
    }
    let status = if opened.repeated {
        StatusCode::OK
    } else {
        StatusCode::CREATED
    };
    let location = [(header::LOCATION, format!("/v1/jobs/{job}"))];
    Ok((status, location, Json(Job::from(read(caller, job).await?))).into_response())
}

/// Adds tasks after the first `offset`, and closes the job if they are its last.
async fn append(
    caller: &Caller,
    job: u64,
    mut offset: u64,
    inputs: &[String],
    is_last: bool,
) -> Result<(), Problem> {
    for chunk in append_chunks(inputs) {
        let request = v1::AppendRequest {
            timeout_us: 0,
            job,
            offset,
            photos: wire(chunk),
        };
        caller.jobs().append(request).await?;
        offset = offset.saturating_add(chunk.len() as u64);
    }
    if is_last {
        caller
            .jobs()
            .close(v1::CloseRequest {
                timeout_us: 0,
                job,
                total: offset,
            })
            .await?;
    }
    Ok(())
}

fn wire(inputs: &[String]) -> Vec<v1::Photo> {
    inputs.iter().map(|input| input.as_str().into()).collect()
}
