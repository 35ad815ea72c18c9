//! The routes that make a job.

use std::collections::BTreeMap;

use axum::extract::{DefaultBodyLimit, FromRequest as _, Request};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http::{StatusCode, header};
use rebound_api::jobs::{is_ended, retry_key, retry_spec};
use rebound_proto::limits::{RESULTS_PAGE_MAX, append_chunks};
use rebound_proto::v1::{self, job_spec::Deadline};
use serde::Deserialize;
use serde_json::{Value, json};
use utoipa::ToSchema;
use utoipa_axum::routes;

use super::views::Job;
use super::{job_id, read};
use crate::{Caller, Json, Path, Problem, Routes, check_photo_url};

/// Longest body of a new job, in bytes.
const JOB_BYTES_MAX: usize = 1024 * 1024;

pub(super) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(submit_job))
        .layer(DefaultBodyLimit::max(JOB_BYTES_MAX))
        .routes(routes!(retry_job))
}

/// A job to run.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewJob {
    /// The name of a recogniser that was pushed, or that workers have. `NAME@PREFIX` names one version.
    recogniser: String,
    /// What the recogniser's program gets with each photo: at most 2 048 bytes of JSON.
    parameters: Option<BTreeMap<String, Value>>,
    /// The photos' URLs: `https://`, `http://` or `s3://`. At most 2 000, of 256 KiB together.
    #[schema(min_items = 1, max_items = 2000)]
    photos: Vec<String>,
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
    // Check the credentials first, so that no stranger makes the server hold a large body.
    caller
        .here()
        .access()
        .who_am_i(v1::WhoAmIRequest::default())
        .await?;
    let new = match Json::<NewJob>::from_request(request, &()).await {
        Ok(Json(new)) => new,
        Err(rejection) => return Ok(rejection.into_response()),
    };
    for (at, url) in new.photos.iter().enumerate() {
        check_photo_url(&format!("photos[{at}]"), url)?;
    }
    // One entry of the log holds the whole job. So it is never left half made, and the key covers all its photos.
    if append_chunks(&new.photos).len() != 1 {
        let why = "a job takes 1 to 2000 URLs, of 256 KiB together; make several jobs of more";
        return Err(Problem::invalid("photos", why));
    }
    let deadline = |seconds| Deadline::DeadlineInUs(u64::from(seconds) * 1_000_000);
    let labels = new
        .labels
        .into_iter()
        .map(|(key, value)| v1::Label { key, value });
    let spec = v1::JobSpec {
        name: new.name,
        recogniser: new.recogniser,
        parameters: new
            .parameters
            .map(|map| json!(map).to_string())
            .unwrap_or_default(),
        priority: new.priority.unwrap_or(PRIORITY),
        priority_is_default: Some(new.priority.is_none()),
        deadline: new.deadline_seconds.map(deadline),
        max_attempts: new.max_attempts.unwrap_or_default(),
        region: new.region,
        labels: labels.collect(),
        ..Default::default()
    };
    submit(&caller, key, spec, &new.photos).await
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
        photos.extend(failed.map(|one| one.uri));
    }
    // These URLs need no check: the cluster has accepted them for this environment before.
    submit(&caller, retry_key(job).into(), retry_spec(&old), &photos).await
}

/// Makes a job with the same calls as the client library, so that a key means the same at both doors.
async fn submit(
    caller: &Caller,
    key: Bytes,
    spec: v1::JobSpec,
    photos: &[String],
) -> Result<Response, Problem> {
    let wire = |urls: &[String]| urls.iter().map(|uri| v1::Photo { uri: uri.clone() }).collect();
    let chunks = append_chunks(photos);
    let is_whole = chunks.len() <= 1;
    let request = v1::OpenRequest {
        idempotency_key: key,
        spec: Some(spec),
        photos: if is_whole { wire(photos) } else { Vec::new() },
        close: is_whole,
        ..Default::default()
    };
    let opened = caller.jobs().open(request).await?.into_inner();
    let (job, timeout_us) = (opened.job, 0);
    if opened.state() == v1::JobState::Open {
        let mut total = 0;
        for chunk in chunks {
            let request = v1::AppendRequest {
                timeout_us,
                job,
                offset: total,
                photos: wire(chunk),
            };
            caller.jobs().append(request).await?;
            total += chunk.len() as u64;
        }
        caller
            .jobs()
            .close(v1::CloseRequest {
                timeout_us,
                job,
                total,
            })
            .await?;
    }
    let status = if opened.repeated {
        StatusCode::OK
    } else {
        StatusCode::CREATED
    };
    let location = [(header::LOCATION, format!("/v1/jobs/{job}"))];
    Ok((status, location, Json(Job::from(read(caller, job).await?))).into_response())
}
