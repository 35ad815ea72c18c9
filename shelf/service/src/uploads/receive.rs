//! Receives the bytes of a photo, removes their metadata, and stores them. Start with [`store`].
//!
//! While a photo arrives it waits in a [`Spool`], which moves to the disk when memory is short. Only a few whole photos
//! are worked on at a time. So neither slow senders nor many senders delay others or fill the memory.

use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::stream::BoxStream;
use rebound_core::query::{GetUploadUsage, UploadUsage};
use rebound_core::reply::CommandError;
use rebound_core::state::uploads::{UploadId, UploadedFile};
use rebound_proto::limits::{UPLOAD_BYTES_MAX, time_for_upload};
use rebound_proto::{UPLOAD_FORMAT_FIELD, v1};
use rebound_service::backend::{Consistency, Digest, Name, Spool, incidents};
use rebound_service::{ApiError, CallContext, ErrorCode};
use rebound_strip::{Format, HEAD_BYTES};
use tokio::time::{Instant, timeout_at};

use crate::open_uploads::Receiver;
use crate::service::ShelfService;
use crate::upload_memory::BUDGET_BYTES;

/// Longest wait for the next part of a photo, and the time that it may take at any speed. The web door's own limits are
/// a little shorter.
const PART_TIMEOUT: Duration = Duration::from_secs(35);
const PHOTO_TIMEOUT: Duration = Duration::from_secs(11 * 60);
/// A photo counts as at least this many bytes, so that at most 16 are on their way to other servers or to S3.
const SHARE_BYTES_MIN: u32 = BUDGET_BYTES / 16;
/// Longest wait for a share of the budget.
const BUDGET_TIMEOUT: Duration = Duration::from_secs(30);

/// The messages of an upload, as they arrive.
pub type Incoming = BoxStream<'static, Result<v1::StoreUploadRequest, ApiError>>;

/// What tells one photo from another that is sent under the same id.
pub(super) fn fingerprint(digest: Digest) -> [u8; 16] {
    std::array::from_fn(|at| digest.0[at])
}

pub(super) fn check_length(bytes: u64) -> Result<(), ApiError> {
    if bytes > UPLOAD_BYTES_MAX {
        let why = format!(
            "the photo has more than {} MiB; shrink it, for example to 2560 pixels",
            UPLOAD_BYTES_MAX >> 20
        );
        return Err(ApiError::new(ErrorCode::OutOfRange, why));
    }
    Ok(())
}

/// Refuses a photo that `Add` would refuse for its length, which a client need not announce. So it leaves no file.
fn check_quota(usage: &UploadUsage, more: u64) -> Result<(), CommandError> {
    let (have, limit) = (usage.used.bytes, usage.settings.quota_bytes);
    if have + more > limit {
        return Err(CommandError::Quota {
            field: "photo",
            what: "bytes of uploaded photos",
            have,
            more,
            limit,
            retry_at: None,
            retry_after: Duration::ZERO,
        });
    }
    Ok(())
}

fn refuse(error: rebound_strip::Error) -> ApiError {
    let field = match error {
        rebound_strip::Error::Damaged => "content",
        _ => UPLOAD_FORMAT_FIELD,
    };
    let why = format!("the photo {error}");
    CommandError::Invalid { field, why }.into()
}

pub(super) async fn store(
    service: &ShelfService,
    call: &CallContext,
    mut messages: Incoming,
) -> Result<v1::UploadReceipt, ApiError> {
    let mut until = Instant::now() + PHOTO_TIMEOUT;
    let mut message = next(&mut messages, until).await?;
    let mut receiver = begin(service, call, message.compare_only).await?;
    loop {
        until += time_for_upload(message.content.len());
        write(&mut receiver, message.content).await?;
        if message.last {
            return finish(service, call, receiver).await;
        }
        message = next(&mut messages, until).await?;
    }
}

pub(super) async fn begin(
    service: &ShelfService,
    call: &CallContext,
    compare_only: bool,
) -> Result<Receiver, ApiError> {
    let mut spool = None;
    if !compare_only {
        spool = Some(service.files.spool(call.environment()).await?);
    }
    Ok(Receiver {
        spool,
        hash: Digest::hasher(),
        head: Vec::new(),
        bytes: 0,
    })
}

/// Takes the next part. What is no photo is refused by its first bytes.
pub(super) async fn write(receiver: &mut Receiver, part: Bytes) -> Result<(), ApiError> {
    let Receiver {
        spool,
        hash,
        head,
        bytes,
    } = receiver;
    *bytes += part.len() as u64;
    check_length(*bytes)?;
    head.extend(part.iter().take(HEAD_BYTES - head.len()));
    if head.len() == HEAD_BYTES {
        Format::of(head).map_err(refuse)?;
    }
    hash.update(&part);
    if let Some(spool) = spool.as_mut().filter(|_| !part.is_empty()) {
        spool.write(part).await?;
    }
    Ok(())
}

/// Stores a photo that has arrived whole.
pub(super) async fn finish(
    service: &ShelfService,
    call: &CallContext,
    receiver: Receiver,
) -> Result<v1::UploadReceipt, ApiError> {
    let Receiver {
        spool,
        hash,
        head,
        bytes,
    } = receiver;
    Format::of(&head).map_err(refuse)?;
    let digest = Digest::from(hash);
    let file = match spool {
        Some(spool) => strip_and_put(service, call, spool, bytes as u32, digest)
            .await?
            .key(),
        None => String::new(),
    };
    let fingerprint = Bytes::copy_from_slice(&fingerprint(digest));
    Ok(v1::UploadReceipt { fingerprint, file })
}

async fn next(messages: &mut Incoming, until: Instant) -> Result<v1::StoreUploadRequest, ApiError> {
    let next = timeout_at(until.min(Instant::now() + PART_TIMEOUT), messages.try_next()).await;
    let slow = |_| {
        ApiError::new(
            ErrorCode::DeadlineExceeded,
            "the photo came too slowly; send it again",
        )
    };
    let cut_off = || ApiError::invalid("content", "the upload was cut off; send the photo again");
    next.map_err(slow)??.ok_or_else(cut_off)
}

async fn strip_and_put(
    service: &ShelfService,
    call: &CallContext,
    spool: Box<dyn Spool>,
    bytes: u32,
    digest: Digest,
) -> Result<Name, ApiError> {
    let share = service
        .strip_budget
        .0
        .take(call.environment(), bytes.max(SHARE_BYTES_MIN));
    let Ok(share) = tokio::time::timeout(BUDGET_TIMEOUT, share).await else {
        return Err(ApiError::unavailable(
            "too many photos wait to be stored; send it again",
        ));
    };
    let sent = spool.read().await?;
    // The thread goes on if the caller leaves, so it must hold the share.
    let stripped = service.threads.run(move || {
        let stripped = rebound_strip::strip(&sent)?;
        // A photo that a page has shrunk has no metadata.
        let digest = if stripped == sent {
            digest
        } else {
            Digest::of(&stripped)
        };
        Ok((digest, Bytes::from(stripped.into_boxed_slice()), share))
    });
    let (digest, content, _share) = stripped.await?.map_err(refuse)?;
    let (usage, _) = service
        .node
        .read(call.origin(0), Consistency::Stale, GetUploadUsage)
        .await?;
    check_quota(&usage, content.len() as u64)
        .inspect_err(|why| incidents::rejected(call.environment(), why))?;
    let id = UploadId {
        at: usage.now,
        nonce: service.host.random(),
        bytes: content.len() as u32,
    };
    let name = Name::of_upload(call.environment(), UploadedFile { id, digest: digest.0 })?;
    service.files.put_upload(&name, content).await?;
    Ok(name)
}
