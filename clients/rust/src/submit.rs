//! Submits a job with [`submit`]. A small job takes one call. A large job is opened, filled and closed by several
//! calls. Each call is safe to repeat.

use bytes::Bytes;
use rand::Rng;
use rebound_proto::UploadUri;
use rebound_proto::limits::append_chunks;
use rebound_proto::v1::{AppendRequest, JobSpec, JobState, OpenRequest, Outlook, Photo};

use crate::{Client, ClientError};

/// A job to submit.
#[derive(Clone, Debug)]
pub struct Submission {
    /// The specification of the job, for example its name and recogniser.
    pub spec: JobSpec,
    /// URIs of the photos, each at most `rebound_proto::limits::URI_BYTES_MAX` bytes long.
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
    let total = order.photos.len() as u64;
    let chunks = append_chunks(&order.photos);
    let whole = chunks.len() <= 1;
    // The photos of the first call tell the cluster that the job must stay in the region of the uploads.
    let has_uploads = |chunk: &[String]| chunk.iter().any(|uri| uri.starts_with(UploadUri::PREFIX));
    let first = chunks
        .first()
        .copied()
        .filter(|chunk| whole || has_uploads(chunk));
    let request = OpenRequest {
        timeout_us: 0,
        idempotency_key: order.key.clone(),
        spec: Some(order.spec.clone()),
        photos: wire(first.unwrap_or_default()),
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
            }),
        };
    }
    if !whole {
        let mut offset = first.map_or(0, |chunk| chunk.len() as u64);
        for chunk in &chunks[usize::from(first.is_some())..] {
            let request = AppendRequest {
                timeout_us: 0,
                job: opened.job,
                offset,
                photos: wire(chunk),
            };
            client.append(request).await?;
            offset += chunk.len() as u64;
        }
    }
    let closed = client.close(opened.job, total).await?;
    (submitted.state, submitted.outlook) = (closed.state(), closed.outlook);
    Ok(submitted)
}

fn wire(photos: &[String]) -> Vec<Photo> {
    photos.iter().map(|uri| Photo { uri: uri.clone() }).collect()
}
