//! The calls about the photos of a visit that have the client's own ids. An upload has three steps, so that its bytes
//! need not pass through the leader:
//!
//! 1. `check` asks the leader whether the visit would take the photo.
//! 2. `store` runs on any server. It receives the bytes, strips them, and stores them safely (`receive`).
//! 3. `add` has the leader record the photo and open its job, in one entry.
//!
//! A file whose third step never comes is deleted by the sweep. `states` says how far each photo is. `resumable`
//! takes the same steps on the leader, for a photo that comes in many calls.

use rebound_core::command::Open;
use rebound_core::query::{CheckPhoto, GetFates, GetUploadUsage, GetVisitPhotos, VisitView};
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::uploads::{
    Fate, NewPhoto, PHOTO_LABEL, RECEIPT_FIELD, UploadCommand, UploadedFile, VisitPhoto, check_id,
};
use rebound_core::state::visits::{REPLACES_LABEL, VisitRef, VisitState};
use rebound_proto::{UploadUri, v1};
use rebound_service::authz::{ADMIN, OPERATE, READ, READ_REPORT, SUBMIT, VISIT, allow};
use rebound_service::backend::{Digest, Name, NodeError, Parts};
use rebound_service::jobs::open_job;
use rebound_service::{ApiError, CallContext, ErrorCode, calls};

use crate::service::ShelfService;
use crate::shelf::{check_photos_of_rep, check_scene, job_of_visit};
use crate::teacher::Teacher;

mod receive;
mod resent;
mod resumable;
mod states;
mod workers;

pub use receive::Incoming;
use receive::{check_length, fingerprint, store};
use resumable::{begin, resume};
pub(crate) use workers::{may_cut, photo_for_worker};

calls! {
    /// The calls about uploads.
    Uploads(ShelfService);
    "Uploads/Check", VISIT => check(v1::CheckUploadRequest) -> v1::CheckUploadReply;
    "Uploads/Store", VISIT => store(Incoming) -> v1::UploadReceipt;
    "Uploads/Add", VISIT => add(v1::AddUploadRequest) -> v1::AddUploadReply;
    "Uploads/Begin", VISIT => begin(v1::CheckUploadRequest) -> v1::UploadProgress;
    "Uploads/Resume", VISIT => resume(v1::ResumeUploadRequest) -> v1::UploadProgress;
    "Uploads/List", READ_REPORT => list(v1::ListUploadsRequest) -> v1::ListUploadsReply;
    "Uploads/Get", READ_REPORT => get(v1::GetUploadRequest) -> Parts;
    "Uploads/Delete", VISIT => delete(v1::DeleteUploadsRequest) -> v1::Nothing;
    "Uploads/Usage", READ => usage(v1::UploadUsageRequest) -> v1::UploadUsage;
    "Uploads/Configure", OPERATE => configure(v1::ConfigureUploadsRequest) -> v1::UploadUsage;
}

async fn check(
    service: &ShelfService,
    call: &CallContext,
    request: v1::CheckUploadRequest,
) -> Result<v1::CheckUploadReply, ApiError> {
    let view = service
        .visit(call, request.timeout_us, VisitRef::Id(request.visit))
        .await?;
    check_length(request.bytes)?;
    check_scene(&request.scene)?;
    let query = CheckPhoto {
        visit: view.row.id,
        photo: request.photo,
        replaces: request.replaces,
        bytes: Some(request.bytes.max(1)),
    };
    let known = match service.read_more(call, query).await? {
        Some(photo) => resent::lost(service, call.environment(), &photo).await.is_none(),
        None => false,
    };
    Ok(v1::CheckUploadReply { known })
}

async fn add(
    service: &ShelfService,
    call: &CallContext,
    request: v1::AddUploadRequest,
) -> Result<v1::AddUploadReply, ApiError> {
    use v1::add_upload_request::Source;
    let timeout_us = request.timeout_us;
    let view = service
        .visit(call, timeout_us, VisitRef::Id(request.visit))
        .await?;
    let (url, fingerprint, name) = match request.source {
        Some(Source::Url(url)) => {
            let unsigned = url.split('?').next().unwrap_or_default();
            (
                Some(url.clone()),
                fingerprint(Digest::of(unsigned.as_bytes())),
                None,
            )
        }
        Some(Source::Receipt(receipt)) => {
            let wrong = || ApiError::invalid(RECEIPT_FIELD, "is not what Uploads.Store has answered");
            let fingerprint = receipt.fingerprint[..].try_into().map_err(|_| wrong())?;
            let name = Name::of_key(call.environment(), &receipt.file).ok();
            (None, fingerprint, name.filter(|name| name.upload.is_some()))
        }
        None => return Err(ApiError::invalid("source", "must be a receipt or a URL")),
    };
    let scene = if request.scene.is_empty() {
        states::scene(&view, &request.replaces)
    } else {
        request.scene
    };
    let photo = NewPhoto {
        id: request.photo.clone(),
        replaces: request.replaces,
        fingerprint,
        file: name.as_ref().and_then(Name::uploaded),
    };
    let added = add_once(service, call, timeout_us, &view, photo, url, scene.clone()).await;
    // Another file has this photo's id for good. After other errors, an earlier try with this file may still succeed.
    let is_spare = match &added {
        Ok(repeated) => *repeated,
        Err(error) => error.code == ErrorCode::Aborted,
    };
    if let Some(name) = name.filter(|_| is_spare) {
        discard_unless_kept(service, call, name).await;
    }
    let repeated = added?;
    let photos = states::of(service, call, &view, "", Some(&request.photo)).await;
    let mut photo = photos.map_err(ApiError::after_write)?.pop();
    // The view is older than a new photo's job.
    if let Some(new) = photo.as_mut().filter(|_| !repeated) {
        new.scene = scene;
    }
    Ok(v1::AddUploadReply { photo, repeated })
}

/// Adds a photo unless the visit has it. Returns true if it had.
async fn add_once(
    service: &ShelfService,
    call: &CallContext,
    timeout_us: u64,
    view: &VisitView,
    photo: NewPhoto,
    url: Option<String>,
    scene: String,
) -> Result<bool, ApiError> {
    let query = CheckPhoto {
        visit: view.row.id.clone(),
        photo: photo.id.clone(),
        replaces: photo.replaces.clone(),
        bytes: photo.file.map(|file| file.id.bytes.into()),
    };
    let known = service.read_more(call, query).await?;
    if let (Some(known), Some(sent)) = (&known, photo.file) {
        resent::put_back(service, call.environment(), known, sent).await?;
    }
    match known {
        Some(known) if known.sent.fingerprint == photo.fingerprint => return Ok(true),
        Some(_) => return Err(CommandError::Conflict { what: "photo" }.into()),
        None => {}
    }
    let send_again = || ApiError::unavailable("the photo was not stored safely in time; send it again");
    let mut request = v1::AddPhotosRequest {
        scene,
        ..Default::default()
    };
    match (url, photo.file) {
        (Some(uri), _) => {
            request.photos.push(v1::Photo {
                uri,
                row: String::new(),
            });
            check_photos_of_rep(service, call, &request).await?;
        }
        (None, Some(file))
            if service
                .files
                .is_safe(&Name::of_upload(call.environment(), file)?)
                .await? =>
        {
            let (visit, photo) = (view.row.id.clone(), photo.id.clone());
            let uri = UploadUri { visit, photo }.to_string();
            request.photos.push(v1::Photo {
                uri,
                row: String::new(),
            });
        }
        (None, _) => return Err(send_again()),
    }
    let mut open: Open = job_of_visit(view, request)?;
    open.name.clone_from(&photo.id);
    open.labels.push((PHOTO_LABEL.to_owned(), photo.id.clone()));
    // This is a photo's id, and must not be shortened as a URI is.
    if !photo.replaces.is_empty() {
        open.labels
            .push((REPLACES_LABEL.to_owned(), photo.replaces.clone()));
    }
    open.labels.sort();
    open.photo = Some(Box::new(photo));
    match open_job(service, call, timeout_us, None, open).await {
        Err(NodeError::Refused(RequestError::Rejected(why))) if why.field() == RECEIPT_FIELD => {
            Err(send_again())
        }
        opened => Ok(opened?.repeated),
    }
}

/// Deletes a file now, unless a photo has it. If that fails, the sweep does it.
async fn discard_unless_kept(service: &ShelfService, call: &CallContext, name: Name) {
    let fates = service
        .read(call, 0, GetFates(name.upload.into_iter().collect()))
        .await;
    if fates.is_ok_and(|fates| fates != [Fate::Keep]) {
        service.files.discard(vec![name]).await;
    }
}

async fn list(
    service: &ShelfService,
    call: &CallContext,
    request: v1::ListUploadsRequest,
) -> Result<v1::ListUploadsReply, ApiError> {
    let view = service
        .visit(call, request.timeout_us, VisitRef::Id(request.visit))
        .await?;
    let photos = states::of(service, call, &view, &request.language, None).await?;
    Ok(v1::ListUploadsReply { photos })
}

async fn get(
    service: &ShelfService,
    call: &CallContext,
    request: v1::GetUploadRequest,
) -> Result<Parts, ApiError> {
    let view = service
        .visit(call, request.timeout_us, VisitRef::Id(request.visit))
        .await?;
    let visit = view.row.id;
    let photos = service.read_more(call, GetVisitPhotos { visit }).await?;
    let photo = photos.into_iter().find(|one| one.photo.sent.id == request.photo);
    let file = kept_file(photo.as_ref().map(|one| &one.photo), &request.photo)?;
    Ok(service
        .files
        .get(&Name::of_upload(call.environment(), file)?)
        .await?)
}

/// The file of the photo with this id, or why there is none.
fn kept_file(photo: Option<&VisitPhoto>, id: &str) -> Result<UploadedFile, CommandError> {
    let id = id.escape_debug();
    photo
        .and_then(VisitPhoto::file)
        .ok_or_else(|| CommandError::Missing {
            what: match photo.map(|photo| photo.sent.file) {
                None => format!("photo {id} in this visit"),
                Some(None) => format!("file of photo {id}: it was given by its URL"),
                Some(Some(_)) => format!("file of photo {id}: it was deleted"),
            },
        })
}

async fn delete(
    service: &ShelfService,
    call: &CallContext,
    request: v1::DeleteUploadsRequest,
) -> Result<v1::Nothing, ApiError> {
    let timeout_us = request.timeout_us;
    let view = service
        .visit(call, timeout_us, VisitRef::Id(request.visit))
        .await?;
    if view.row.state == VisitState::Complete && allow(SUBMIT, call).is_err() {
        return Err(ApiError::denied(
            "the photos of a finished visit are its evidence; ask an operator to delete one",
        ));
    }
    let (visit, date) = (view.row.id.clone(), view.row.record.date);
    if let Some(id) = &request.photo {
        check_id(id)?;
    }
    let query = GetVisitPhotos { visit: visit.clone() };
    let before = service
        .read_more(call, query)
        .await?
        .into_iter()
        .map(|one| one.photo);
    let meant = before.filter(|one| request.photo.as_ref().is_none_or(|id| *id == one.sent.id));
    let names = meant
        .filter_map(|one| one.sent.file)
        .map(|file| Name::of_upload(call.environment(), file));
    let names = names.collect::<Result<Vec<_>, _>>()?;
    let (facts, photo) = (&service.facts, request.photo.as_deref());
    // Crops go first, in case this leader dies. The second call finds newer ones, and reports errors.
    let _ = facts.forget_crops(call.environment(), date, &visit, photo).await;
    let teacher = Teacher::begin(service, &call.caller()).await?;
    teacher.unlearn(&visit, Some(&view), photo).await?;
    let command = UploadCommand::Delete {
        visit: visit.clone(),
        photo: request.photo.clone(),
    };
    service.write(call, timeout_us, command).await?;
    drop(teacher);
    service.files.discard(names).await;
    let forgotten = facts.forget_crops(call.environment(), date, &visit, photo).await;
    forgotten.map_err(ApiError::after_write)?;
    Ok(v1::Nothing {})
}

async fn usage(
    service: &ShelfService,
    call: &CallContext,
    request: v1::UploadUsageRequest,
) -> Result<v1::UploadUsage, ApiError> {
    let usage = service.view(call, request.timeout_us, GetUploadUsage).await?;
    Ok(v1::UploadUsage {
        environment: call.environment().to_owned(),
        photos: usage.used.photos,
        bytes: usage.used.bytes,
        quota_bytes: usage.settings.quota_bytes,
        retention_us: usage.settings.retention,
    })
}

async fn configure(
    service: &ShelfService,
    call: &CallContext,
    request: v1::ConfigureUploadsRequest,
) -> Result<v1::UploadUsage, ApiError> {
    let timeout_us = request.timeout_us;
    if request.quota_bytes.is_some() {
        // All environments share the disks.
        allow(ADMIN, call).inspect_err(|error| service.audit(call, "Uploads/Configure", &error.message))?;
    }
    let change = UploadCommand::Configure {
        quota_bytes: request.quota_bytes,
        retention: request.retention_us,
    };
    service.write(call, timeout_us, change).await?;
    let after = usage(service, call, v1::UploadUsageRequest { timeout_us }).await;
    after.map_err(ApiError::after_write)
}
