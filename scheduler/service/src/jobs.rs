//! The calls that submit photos and read their results.

use jiff::civil::Date;
use jiff::tz::Offset;
use rebound_core::codec::client;
use rebound_core::command::Open;
use rebound_core::query::{GetJob, GetResults, GetTask, IsConfined, JobView, ListAllJobs, ListJobs};
use rebound_core::records::Photos;
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::PLACE_FIELD;
use rebound_core::state::visits::{DATE_LABEL, REP_LABEL, TODAY_LABEL, VISIT_LABEL, label, parse_date};
use rebound_core::types::{JobId, TraceId};
use rebound_core::write::{Append, Cancel, Close, Opened};
use rebound_proto::v1;

use crate::authz::{ADMIN, READ, SUBMIT, allow};
use crate::backend::{NodeError, TaskRecords};
use crate::calls;
use crate::context::{CallContext, DEFAULT_ENVIRONMENT, Scope};
use crate::error::ApiError;
use crate::service::Service;
use crate::tenant::hide_replaced;

mod bulk;

use bulk::quote;

calls! {
    /// The calls about jobs.
    Jobs(Service);
    "Jobs/Open", SUBMIT => open(v1::OpenRequest) -> v1::OpenReply;
    "Jobs/Append", SUBMIT => append(v1::AppendRequest) -> v1::AppendReply;
    "Jobs/Close", SUBMIT => close(v1::CloseRequest) -> v1::JobReply;
    "Jobs/Cancel", SUBMIT => cancel(v1::CancelRequest) -> v1::JobReply;
    "Jobs/Resume", SUBMIT => resume(v1::ResumeRequest) -> v1::JobReply;
    "Jobs/Quote", SUBMIT => quote(v1::QuoteRequest) -> v1::QuoteReply;
    "Jobs/Get", READ => get(v1::GetRequest) -> v1::JobReply;
    "Jobs/Watch", READ => watch(v1::WatchRequest) -> v1::JobReply;
    "Jobs/List", READ => list(v1::ListRequest) -> v1::ListReply;
    "Jobs/Results", READ => results(v1::ResultsRequest) -> v1::ResultsReply;
    "Jobs/Task", READ => task(v1::TaskRequest) -> v1::TaskReply;
}

/// Opens a job. Like [`append_photos`], it serves clients and queues: checks that concern both belong here.
pub async fn open_job(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
    trace: Option<TraceId>,
    mut open: Open,
) -> Result<Opened, NodeError> {
    let parameters = &open.spec.parameters;
    if !parameters.is_empty() && serde_json::from_str::<serde_json::Map<_, _>>(parameters).is_err() {
        let (field, why) = ("spec.parameters", "must be a JSON object".to_owned());
        return Err(CommandError::Invalid { field, why }.into());
    }
    if label(&open.labels, VISIT_LABEL).is_some() {
        open.labels.retain(|(key, value)| {
            let dates_visit = key == DATE_LABEL || key == TODAY_LABEL;
            !dates_visit || parse_date(value).is_none_or(|date| has_begun(service, date))
        });
    }
    if open
        .photos
        .iter()
        .any(|uri| uri.starts_with(rebound_proto::UploadUri::PREFIX))
    {
        open.spec.region = service.host.store_region().to_owned();
    }
    for (_, rep) in open.labels.iter_mut().filter(|(key, _)| key == REP_LABEL) {
        *rep = service.people(call.environment()).handle(rep);
    }
    let local = check_local(service, call, timeout_us, &open.photos).await;
    local.inspect_err(|error| audit_place(service, call, "Jobs/Open", error))?;
    bulk::check_open(service, call, timeout_us, &open).await?;
    // A photo with an id names the replaced one by its id.
    if open.photo.is_none() {
        hide_replaced(&mut open.labels);
    }
    let mut origin = call.origin(timeout_us);
    origin.trace = trace.unwrap_or(origin.trace);
    let is_bulk = open.bulk.is_some();
    let mut opened = service
        .node
        .write(origin, open)
        .await
        .inspect_err(|error| audit_place(service, call, "Jobs/Open", error))
        .map_err(|error| call.node_error(error))?;
    if is_bulk {
        service.destinations.wake.notify_one();
    }
    (opened.placeable, opened.outlook) = call.prospects(opened.placeable, opened.outlook);
    Ok(opened)
}

/// True if a day has begun somewhere on earth. A later date comes from a wrong clock. A visit ignores it, because a
/// refusal would strand the photos.
pub fn has_begun(service: &Service, date: Date) -> bool {
    let earliest = Offset::constant(14).to_timestamp(date.into());
    earliest.is_ok_and(|start| i128::from(start.as_microsecond()) <= service.host.wall_us().into())
}

/// Adds photos to an open job, and returns the offset of the next ones.
pub(crate) async fn append_photos(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
    append: Append,
) -> Result<u64, NodeError> {
    let local = check_local(service, call, timeout_us, &append.photos).await;
    local.inspect_err(|error| audit_place(service, call, "Jobs/Append", error))?;
    bulk::check_append(service, call, timeout_us, &append).await?;
    let appended = service.write(call, timeout_us, append).await;
    appended.inspect_err(|error| audit_place(service, call, "Jobs/Append", error))
}

/// Lets a tenant name files on the workers' hosts only if it has places, to which the leader then holds it. The default
/// environment is that of the people who run the cluster.
async fn check_local(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
    photos: &Photos,
) -> Result<(), NodeError> {
    let environment = call.environment();
    let is_free = call.scope() == Scope::All
        || environment == DEFAULT_ENVIRONMENT
        || photos.uris().all(|uri| uri.is_empty() || is_remote(uri));
    if is_free || service.read(call, timeout_us, IsConfined).await? {
        return Ok(());
    }
    let field = PLACE_FIELD;
    let why = format!(
        "a photo that is neither on the web nor in S3 is in no place of environment {environment}; an admin adds \
         places with `rebound operator environment set {environment} --photos PREFIX`"
    );
    Err(CommandError::Invalid { field, why }.into())
}

fn is_remote(uri: &str) -> bool {
    let (scheme, _) = uri.split_once("://").unwrap_or_default();
    ["http", "https", "s3", "upload"]
        .iter()
        .any(|one| scheme.eq_ignore_ascii_case(one))
}

/// Records a call that was refused because of a photo's place. The record leaves out the photo's address.
fn audit_place(service: &Service, call: &CallContext, name: &str, error: &NodeError) {
    if matches!(error, NodeError::Refused(RequestError::Rejected(why)) if why.field() == PLACE_FIELD) {
        service.audit(call, name, "a photo is in no place of the environment");
    }
}

async fn open(
    service: &Service,
    call: &CallContext,
    request: v1::OpenRequest,
) -> Result<v1::OpenReply, ApiError> {
    let timeout_us = request.timeout_us;
    let (open, trace) = client::open(request)?;
    let opened = open_job(service, call, timeout_us, trace, open).await?;
    Ok(client::opened(&opened))
}

async fn append(
    service: &Service,
    call: &CallContext,
    request: v1::AppendRequest,
) -> Result<v1::AppendReply, ApiError> {
    let append = Append {
        job: JobId(request.job),
        offset: request.offset,
        photos: client::photos(&request.photos),
    };
    let next_offset = append_photos(service, call, request.timeout_us, append).await?;
    Ok(v1::AppendReply { next_offset })
}

async fn close(
    service: &Service,
    call: &CallContext,
    request: v1::CloseRequest,
) -> Result<v1::JobReply, ApiError> {
    let (job, total) = (JobId(request.job), request.total);
    service
        .write(call, request.timeout_us, Close { job, total })
        .await?;
    job_reply(service, call, request.timeout_us, job, 0)
        .await
        .map_err(ApiError::after_write)
}

async fn cancel(
    service: &Service,
    call: &CallContext,
    request: v1::CancelRequest,
) -> Result<v1::JobReply, ApiError> {
    let job = JobId(request.job);
    service.write(call, request.timeout_us, Cancel { job }).await?;
    job_reply(service, call, request.timeout_us, job, 0)
        .await
        .map_err(ApiError::after_write)
}

async fn resume(
    service: &Service,
    call: &CallContext,
    request: v1::ResumeRequest,
) -> Result<v1::JobReply, ApiError> {
    let (job, timeout_us) = (JobId(request.job), request.timeout_us);
    // An admin may have taken the destination away since.
    let known = service.read(call, timeout_us, GetJob { job, seen: 0 }).await?;
    if let Some(bulk) = known.bulk {
        bulk::check_destination(service, call, timeout_us, &bulk.terms.destination).await?;
    }
    service.write(call, timeout_us, client::resume(request)).await?;
    service.destinations.wake.notify_one();
    job_reply(service, call, timeout_us, job, 0)
        .await
        .map_err(ApiError::after_write)
}

async fn get(
    service: &Service,
    call: &CallContext,
    request: v1::GetRequest,
) -> Result<v1::JobReply, ApiError> {
    job_reply(service, call, request.timeout_us, JobId(request.job), 0).await
}

async fn watch(
    service: &Service,
    call: &CallContext,
    request: v1::WatchRequest,
) -> Result<v1::JobReply, ApiError> {
    job_reply(
        service,
        call,
        request.timeout_us,
        JobId(request.job),
        request.seen,
    )
    .await
}

async fn job_reply(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
    job: JobId,
    seen: u64,
) -> Result<v1::JobReply, ApiError> {
    let view = service.view(call, timeout_us, GetJob { job, seen }).await?;
    let job = Some(shown(service, call, view));
    Ok(v1::JobReply { job })
}

/// A job as the caller may see it, with the present names of its people.
fn shown(service: &Service, call: &CallContext, view: JobView) -> v1::Job {
    let mut job = client::job(&call.job(view));
    let people = service.people(&job.environment);
    let reps = job
        .spec
        .iter_mut()
        .flat_map(|spec| &mut spec.labels)
        .filter(|label| label.key == REP_LABEL);
    reps.map(|label| &mut label.value)
        .chain([&mut job.actor])
        .for_each(|handle| people.show(handle));
    if let (Some(delivery), Some(error)) = (&mut job.delivery, service.destinations.error(JobId(job.id))) {
        if job.waiting + job.given == 0 && job.ended_us == 0 {
            job.waiting_for = format!("its results cannot be written: {error}");
        }
        delivery.error = error;
    }
    job
}

async fn list(
    service: &Service,
    call: &CallContext,
    request: v1::ListRequest,
) -> Result<v1::ListReply, ApiError> {
    let mut query = ListJobs {
        before: JobId(request.before),
        limit: request.limit,
        filter: client::job_filter(&request),
    };
    for (_, rep) in query.filter.labels.iter_mut().filter(|(key, _)| key == REP_LABEL) {
        *rep = service.people(call.environment()).handle(rep);
    }
    let page = if request.all_environments {
        allow(ADMIN, call).inspect_err(|error| service.audit(call, "Jobs/List", &error.message))?;
        service.view(call, request.timeout_us, ListAllJobs(query)).await?
    } else {
        service.view(call, request.timeout_us, query).await?
    };
    let jobs = page.jobs.into_iter().map(|job| shown(service, call, job));
    Ok(v1::ListReply {
        jobs: jobs.collect(),
        next: page.next.map_or(0, |job| job.0),
    })
}

async fn results(
    service: &Service,
    call: &CallContext,
    request: v1::ResultsRequest,
) -> Result<v1::ResultsReply, ApiError> {
    let query = GetResults {
        job: JobId(request.job),
        first: request.first,
        limit: request.limit,
    };
    let page = service.load(call, request.timeout_us, query).await?;
    let results = page.results.into_iter().map(|(task, uri, record)| {
        let mut result = client::result(task, call.uri(uri), record, request.accepts_compressed);
        result.given = call.fence(result.given);
        result
    });
    Ok(v1::ResultsReply {
        results: results.collect(),
        next: page.next.unwrap_or(0),
    })
}

async fn task(
    service: &Service,
    call: &CallContext,
    request: v1::TaskRequest,
) -> Result<v1::TaskReply, ApiError> {
    let query = GetTask {
        job: JobId(request.job),
        task: request.task,
    };
    let TaskRecords {
        view,
        uri,
        record,
        attempts,
        logs,
    } = service.load(call, request.timeout_us, query).await?;
    let mut reply = client::task(&view, call.uri(uri), record, attempts);
    if request.with_logs {
        reply.logs = logs.into_iter().map(client::log).collect();
        let workers = reply.attempts_made.iter().map(|attempt| attempt.worker);
        let workers = workers
            .chain(reply.result.iter().map(|result| result.worker))
            .chain([reply.worker]);
        reply.running_log = service.running_logs.of(request.job, request.task, workers);
    }
    let attempts = reply.attempts_made.iter_mut().map(|one| &mut one.given);
    let result = reply.result.iter_mut().map(|one| &mut one.given);
    for fence in attempts.chain(result).chain([&mut reply.given]) {
        *fence = call.fence(*fence);
    }
    Ok(reply)
}
