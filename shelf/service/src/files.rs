//! The calls about files: those of clients, and those with which workers build and get galleries.

use rebound_core::query::ListRevisions;
use rebound_core::reply::CommandError;
use rebound_core::state::visits::CATALOGUE;
use rebound_proto::v1;
use rebound_service::authz::{READ, READ_REPORT, Rule, SUBMIT};
use rebound_service::backend::{DIGESTS_MAX, FileError, Name, Parts};
pub use rebound_service::files::Upload;
use rebound_service::files::proven;
use rebound_service::{ApiError, CallContext, calls};

use crate::galleries::{GalleryError, unclaimed};
use crate::service::ShelfService;
use crate::uploads::{may_cut, photo_for_worker};

mod answers;
mod fates;
mod usage;

/// Maximum number of galleries in a list.
const GALLERIES_LISTED: usize = 16;

calls! {
    /// The calls of clients about files.
    Files(ShelfService);
    "Files/Put", SUBMIT => put(Upload) -> v1::PutFileReply;
    "Files/Get", READ_REPORT => get(v1::GetFileRequest) -> Parts;
    "Files/Missing", READ => missing(v1::MissingFilesRequest) -> v1::MissingFilesReply;
    "Files/Galleries", READ => galleries(v1::GalleriesRequest) -> v1::GalleriesReply;
}

calls! {
    /// The calls of workers about galleries and their files.
    WorkerFiles(ShelfService);
    "Galleries/Ask", Rule::Worker => ask(v1::GalleryRequest) -> v1::GalleryReply;
    "Galleries/Put", Rule::Worker => put_claimed(Upload) -> v1::PutFileReply;
    "Galleries/Get", Rule::Worker => get_claimed(v1::GetFileRequest) -> Parts;
    "Galleries/Photo", Rule::Worker => photo(v1::WorkerPhotoRequest) -> Parts;
    "Galleries/PhotoUrl", Rule::Worker => photo_url(v1::WorkerPhotoRequest) -> v1::PhotoUrlReply;
}

calls! {
    /// The questions of workers that followers pass on to the leader.
    PassedOn(ShelfService);
    "Copies/Ask", Rule::Server => answer_worker(v1::GalleryRequest) -> v1::GalleryReply;
}

async fn put(
    service: &ShelfService,
    call: &CallContext,
    request: Upload,
) -> Result<v1::PutFileReply, ApiError> {
    // The leader must learn which files are about to be used, because it deletes the unused ones.
    service.must_lead()?;
    let name = Name::new(call.environment(), request.digest.parse()?)?;
    service.files.put_for_client(&name, request.content).await?;
    Ok(v1::PutFileReply {})
}

async fn get(
    service: &ShelfService,
    call: &CallContext,
    request: v1::GetFileRequest,
) -> Result<Parts, ApiError> {
    let name = Name::new(call.environment(), request.digest.parse()?)?;
    check_file(service, call, &name.digest.to_string()).await?;
    Ok(service.files.get(&name).await?)
}

async fn missing(
    service: &ShelfService,
    call: &CallContext,
    request: v1::MissingFilesRequest,
) -> Result<v1::MissingFilesReply, ApiError> {
    service.must_lead()?;
    if request.digests.len() > DIGESTS_MAX {
        return Err(FileError::Invalid(format!("digests: must be at most {DIGESTS_MAX}")).into());
    }
    let digests = service
        .files
        .unsafe_or_missing(call.environment(), &request.digests)
        .await?;
    Ok(v1::MissingFilesReply { digests })
}

async fn galleries(
    service: &ShelfService,
    call: &CallContext,
    _: v1::GalleriesRequest,
) -> Result<v1::GalleriesReply, ApiError> {
    let mut galleries = service.galleries.list(call.environment()).await?;
    galleries.truncate(GALLERIES_LISTED);
    Ok(v1::GalleriesReply { galleries })
}

async fn ask(
    service: &ShelfService,
    call: &CallContext,
    request: v1::GalleryRequest,
) -> Result<v1::GalleryReply, ApiError> {
    proven(call, request.claim.as_ref())?;
    // An agent asks the server that has its stream. That is a follower if the agent cannot reach the leader.
    match service
        .node
        .leader()
        .filter(|leader| *leader != service.host.id())
    {
        Some(leader) => service.files.ask_leader(leader, request).await,
        None => answer_worker(service, call, request).await,
    }
}

/// Answers a worker's question about a gallery. This server must lead.
async fn answer_worker(
    service: &ShelfService,
    _: &CallContext,
    request: v1::GalleryRequest,
) -> Result<v1::GalleryReply, ApiError> {
    service.must_lead()?;
    if let (Some(claim), Some(v1::gallery_request::News::Cutting(photo))) = (&request.claim, &request.news) {
        may_cut(service, claim, photo).await?;
        let next = Some(v1::gallery_reply::Next::Wait(v1::Nothing {}));
        return Ok(v1::GalleryReply { next });
    }
    match service.galleries.ask(request).await {
        Ok(next) => Ok(v1::GalleryReply { next: Some(next) }),
        Err(GalleryError::Refused(refused)) => Err(unclaimed(refused)),
        Err(GalleryError::File(error)) => Err(error.into()),
    }
}

async fn put_claimed(
    service: &ShelfService,
    call: &CallContext,
    request: Upload,
) -> Result<v1::PutFileReply, ApiError> {
    let name = claimed(service, call, request.claim.as_ref(), &request.digest).await?;
    service.files.put(&name, request.content).await?;
    Ok(v1::PutFileReply {})
}

async fn get_claimed(
    service: &ShelfService,
    call: &CallContext,
    request: v1::GetFileRequest,
) -> Result<Parts, ApiError> {
    let name = claimed(service, call, request.claim.as_ref(), &request.digest).await?;
    Ok(service.files.get(&name).await?)
}

async fn photo(
    service: &ShelfService,
    call: &CallContext,
    request: v1::WorkerPhotoRequest,
) -> Result<Parts, ApiError> {
    let claim = proven(call, request.claim.as_ref())?;
    let name = photo_for_worker(service, claim, &request.uri, request.task).await?;
    Ok(service.files.get(&name).await?)
}

async fn photo_url(
    service: &ShelfService,
    call: &CallContext,
    request: v1::WorkerPhotoRequest,
) -> Result<v1::PhotoUrlReply, ApiError> {
    let claim = proven(call, request.claim.as_ref())?;
    let name = photo_for_worker(service, claim, &request.uri, request.task).await?;
    let signed = service.files.url(&name).await?.unwrap_or_default();
    Ok(v1::PhotoUrlReply {
        url: signed.url,
        headers: signed.headers,
        digest: name.digest.to_string(),
    })
}

/// The file with this digest in the environment whose files the calling worker may use.
async fn claimed(
    service: &ShelfService,
    call: &CallContext,
    claim: Option<&v1::Claim>,
    digest: &str,
) -> Result<Name, ApiError> {
    let environment = service.galleries.environment(proven(call, claim)?).await;
    Ok(Name::new(&environment.map_err(unclaimed)?, digest.parse()?)?)
}

/// Keeps a rep and a guest to the pictures of the newest catalogue: other files may show the photos of others.
async fn check_file(service: &ShelfService, call: &CallContext, digest: &str) -> Result<(), ApiError> {
    if call.sees_all_visits() {
        return Ok(());
    }
    let name = CATALOGUE.to_owned();
    let revisions = service.view(call, 0, ListRevisions { name }).await?;
    let newest = revisions.iter().map(|(_, number, _)| *number).max();
    let index = service
        .catalogues
        .index(call.environment(), newest.unwrap_or(0))
        .await?;
    let mut pictures = index.catalogue().pictures().flat_map(|(_, pictures)| pictures);
    if !pictures.any(|picture| picture == digest) {
        let what = format!("picture {digest} in the catalogue");
        return Err(CommandError::Missing { what }.into());
    }
    Ok(())
}
