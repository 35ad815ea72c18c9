//! Receives a photo in many calls, so that a client on a bad network goes on where it broke off.
//!
//! A load balancer gives each request to another server, so the parts meet at the leader. They are not replicated: after
//! a failover the upload goes on at byte 0. Only the answer to the last part promises anything.

use rebound_core::query::GetUploadUsage;
use rebound_proto::v1::add_upload_request::Source;
use rebound_proto::{UPLOAD_OFFSET_FIELD, v1};
use rebound_service::{ApiError, CallContext, ErrorCode};

use super::{add, check, receive};
use crate::open_uploads::{Key, Progress, Receiver};
use crate::service::ShelfService;

/// No id of ours is longer.
const ID_BYTES_MAX: usize = 24;

pub(super) async fn begin(
    service: &ShelfService,
    call: &CallContext,
    photo: v1::CheckUploadRequest,
) -> Result<v1::UploadProgress, ApiError> {
    let upload = format!("{:x}{:08x}", service.host.wall_us(), service.host.random());
    begin_as(service, call, photo, upload).await
}

async fn begin_as(
    service: &ShelfService,
    call: &CallContext,
    photo: v1::CheckUploadRequest,
    upload: String,
) -> Result<v1::UploadProgress, ApiError> {
    let bytes = photo.bytes;
    if bytes == 0 {
        return Err(ApiError::invalid(
            "bytes",
            "the photo's length must be at least 1",
        ));
    }
    let compare_only = check(service, call, photo.clone()).await?.known;
    let receiver = receive::begin(service, call, compare_only).await?;
    let progress = Progress::Receiving(Box::new(receiver));
    service.open_uploads.insert(key(call, &upload), photo, progress)?;
    Ok(v1::UploadProgress {
        upload,
        offset: 0,
        bytes,
    })
}

pub(super) async fn resume(
    service: &ShelfService,
    call: &CallContext,
    part: v1::ResumeUploadRequest,
) -> Result<v1::UploadProgress, ApiError> {
    let unknown = || ApiError::new(ErrorCode::NotFound, "there is no such upload; begin it again");
    if let Some(photo) = part.photo.filter(|_| part.upload.len() <= ID_BYTES_MAX)
        && service.open_uploads.get(&key(call, &part.upload)).is_none()
    {
        begin_as(service, call, photo, part.upload.clone()).await?;
    }
    let Some(upload) = service.open_uploads.get(&key(call, &part.upload)) else {
        // A server that does not lead says so here.
        service.read(call, part.timeout_us, GetUploadUsage).await?;
        return Err(unknown());
    };
    let (mut progress, bytes) = (upload.progress.lock().await, upload.photo.bytes);
    let have = match &*progress {
        Progress::Receiving(receiver) => receiver.bytes,
        Progress::Added => bytes,
        Progress::Failed => return Err(unknown()),
    };
    if (part.offset.is_some() || !part.content.is_empty()) && part.offset != Some(have) {
        let wrong = ApiError::invalid(UPLOAD_OFFSET_FIELD, format!("the upload goes on at byte {have}"));
        return Err(wrong);
    }
    let offset = have + part.content.len() as u64;
    if offset > bytes {
        return Err(ApiError::invalid(
            "content",
            format!("is longer than the {bytes} bytes that were announced"),
        ));
    }
    // If this step fails or is cancelled, nobody knows how much of the part was written. So the upload stays failed.
    if offset > have
        && let Progress::Receiving(mut receiver) = std::mem::replace(&mut *progress, Progress::Failed)
    {
        receive::write(&mut receiver, part.content).await?;
        *progress = if offset < bytes {
            Progress::Receiving(receiver)
        } else {
            finish(service, call, upload.photo.clone(), *receiver).await?;
            Progress::Added
        };
    }
    Ok(v1::UploadProgress {
        upload: part.upload,
        offset,
        bytes,
    })
}

async fn finish(
    service: &ShelfService,
    call: &CallContext,
    photo: v1::CheckUploadRequest,
    receiver: Receiver,
) -> Result<v1::AddUploadReply, ApiError> {
    let request = v1::AddUploadRequest {
        timeout_us: photo.timeout_us,
        visit: photo.visit,
        photo: photo.photo,
        replaces: photo.replaces,
        scene: photo.scene,
        source: Some(Source::Receipt(receive::finish(service, call, receiver).await?)),
    };
    add(service, call, request).await
}

/// Only the person who began an upload finds it.
fn key(call: &CallContext, upload: &str) -> Key {
    Key {
        environment: call.environment().to_owned(),
        person: call.actor().to_owned(),
        upload: upload.to_owned(),
    }
}
