//! Submits a job with [`submit`]. A small job takes one call. A large job is opened, filled and closed by several
//! calls. Each call is safe to repeat.

use std::iter::Peekable;

use bytes::Bytes;
use rand::RngExt as _;
use rebound_proto::UploadUri;
use rebound_proto::limits::AppendSize;
use rebound_proto::v1::{
    AppendRequest, Job, JobSpec, JobState, OpenRequest, Outlook, Photo, QuoteReply, QuoteRequest,
    ResumeRequest,
};

use crate::call::Idempotent;
use crate::recognisers::or_default;
use crate::{Client, ClientError, jobs, the_job};

/// A job to submit.
#[derive(Clone, Debug)]
pub struct Submission {
    /// The specification of the job, for example its name and recogniser.
    pub spec: JobSpec,
    /// URIs of the photos, each at most `rebound_proto::limits::URI_BYTES_MAX` bytes long. In a job with columns,
    /// [`rebound_proto::input::join`] adds a row to each.
    pub photos: Vec<String>,
    /// Idempotency key that makes every step safe to repeat; see [`random_key`].
    pub key: Bytes,
    /// 16 bytes that appear in log lines and events about the job.
    pub trace_id: Bytes,
}

/// A job that the cluster has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submitted {
    /// The job's id.
    pub job: u64,
    /// How many photos the job has.
    pub photos: u64,
    /// The job's state after the last step of its submission.
    pub state: JobState,
    /// Whether a connected worker can run the job.
    pub placeable: bool,
    /// The cluster's estimate of when the job will finish.
    pub outlook: Option<Outlook>,
    /// True if an earlier call with the same key had already opened the job.
    pub repeated: bool,
    /// The trace id in the cluster's log lines and events about the job. If an earlier call with the same idempotency
    /// key opened the job, this is that call's trace id.
    pub trace_id: Bytes,
}

/// A new random idempotency key: 32 hex digits.
pub fn random_key() -> String {
    let bytes: [u8; 16] = rand::rng().random();
    hex::encode(bytes)
}

/// A new random trace id of 16 bytes.
pub fn random_trace_id() -> Bytes {
    let bytes: [u8; 16] = rand::rng().random();
    Bytes::copy_from_slice(&bytes)
}

/// Submits a job. If the submission fails midway, call this again with the same `order`: that resumes the submission
/// and creates no second job.
pub async fn submit(client: &Client, order: &Submission) -> Result<Submitted, ClientError> {
    submit_with(client, order, 0, std::iter::empty()).await
}

/// As [`submit`], for a job that has `count` further photos after those of `order`. Only one call's part of them is in
/// memory at a time.
pub async fn submit_with<E: From<ClientError>>(
    client: &Client,
    order: &Submission,
    count: u64,
    more: impl Iterator<Item = Result<String, E>>,
) -> Result<Submitted, E> {
    let total = order.photos.len() as u64 + count;
    let mut rest = order.photos.iter().cloned().map(Ok).chain(more).peekable();
    let mut chunk = next_chunk(&mut rest)?;
    let whole = chunk.len() as u64 == total;
    // The photos of the first call tell the cluster that the job must stay in the region of the uploads.
    let has_uploads = chunk.iter().any(|photo| photo.uri.starts_with(UploadUri::PREFIX));
    let first = if whole || has_uploads {
        std::mem::replace(&mut chunk, next_chunk(&mut rest)?)
    } else {
        Vec::new()
    };
    let (mut spec, mut offset) = (order.spec.clone(), first.len() as u64);
    spec.bulk.iter_mut().for_each(|bulk| bulk.total = total);
    let request = OpenRequest {
        timeout_us: 0,
        idempotency_key: order.key.clone(),
        spec: Some(spec),
        photos: first,
        close: whole,
        trace_id: order.trace_id.clone(),
    };
    let opened = client.open(request).await?;
    let mut submitted = Submitted {
        job: opened.job,
        photos: total,
        state: opened.state(),
        placeable: opened.placeable,
        outlook: opened.outlook,
        repeated: opened.repeated,
        trace_id: opened.trace_id.clone(),
    };
    if opened.state() != JobState::Open {
        // The job takes no more photos: it was cancelled, or closed by this call or an earlier one with the same
        // idempotency key. The server has checked that this open request matches the first one with that key. Its check
        // does not cover photos that were appended later, so compare at least the number of photos here.
        return match opened.next_offset {
            n if n == total => Ok(submitted),
            n => Err(ClientError::Conflict {
                message: format!(
                    "the idempotency key belongs to job {} with {n} photos, which takes no more photos; this request has {total}",
                    opened.job
                ),
            }.into()),
        };
    }
    while !chunk.is_empty() {
        let request = AppendRequest {
            timeout_us: 0,
            job: opened.job,
            offset,
            photos: chunk,
        };
        offset += request.photos.len() as u64;
        client.append(request).await?;
        chunk = next_chunk(&mut rest)?;
    }
    let closed = client.close(opened.job, total).await?;
    (submitted.state, submitted.outlook) = (closed.state(), closed.outlook);
    Ok(submitted)
}

/// As many of the next photos as one call takes.
fn next_chunk<E>(rest: &mut Peekable<impl Iterator<Item = Result<String, E>>>) -> Result<Vec<Photo>, E> {
    let (mut size, mut chunk) = (AppendSize::default(), Vec::new());
    while let Some(input) = rest.next_if(|next| next.as_ref().map_or(true, |input| size.try_add(input))) {
        chunk.push(Photo::from(&*input?));
    }
    Ok(chunk)
}

impl Client {
    /// Lets a cancelled job go on with the tasks that have not ended.
    pub async fn resume_job(&self, request: ResumeRequest) -> Result<Job, ClientError> {
        let make = |timeout_us| ResumeRequest {
            timeout_us,
            ..request.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            jobs(c).resume(r).await
        })
        .await
        .and_then(the_job)
    }

    /// What a job may have, and what it would cost with so many tasks. The reply is empty if the leader is too old.
    pub async fn quote(&self, spec: &JobSpec, tasks: u64) -> Result<QuoteReply, ClientError> {
        let make = |timeout_us| QuoteRequest {
            timeout_us,
            spec: Some(spec.clone()),
            tasks,
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            or_default(jobs(c).quote(r).await)
        })
        .await
    }
}
