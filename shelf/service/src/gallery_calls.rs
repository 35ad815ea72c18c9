//! The calls about galleries, and those with which workers get uploaded photos.

use rebound_proto::v1;
use rebound_service::authz::{READ, Rule};
use rebound_service::backend::Parts;
use rebound_service::backend::incidents;
use rebound_service::files::{proven, unclaimed};
use rebound_service::{ApiError, CallContext, calls};

use crate::galleries::GalleryError;
use crate::service::ShelfService;
use crate::uploads::{may_cut, photo_for_worker};

/// Maximum number of galleries in a list.
const GALLERIES_LISTED: usize = 16;

calls! {
    /// These calls lie in the scheduler's services. `Copies/Ask` is a worker's question that a follower passes on.
    GalleryCalls(ShelfService);
    "Files/Galleries", READ => galleries(v1::GalleriesRequest) -> v1::GalleriesReply;
    "Galleries/Ask", Rule::Worker => ask(v1::GalleryRequest) -> v1::GalleryReply;
    "Galleries/Photo", Rule::Worker => photo(v1::WorkerPhotoRequest) -> Parts;
    "Galleries/PhotoUrl", Rule::Worker => photo_url(v1::WorkerPhotoRequest) -> v1::PhotoUrlReply;
    "Copies/Ask", Rule::Server => answer_worker(v1::GalleryRequest) -> v1::GalleryReply;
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

async fn photo(
    service: &ShelfService,
    call: &CallContext,
    request: v1::WorkerPhotoRequest,
) -> Result<Parts, ApiError> {
    let claim = proven(call, request.claim.as_ref())?;
    let name = photo_for_worker(service, claim, &request.uri, request.task).await?;
    let parts = service.files.get(&name).await?;
    // A worker asks S3 first. The way through a server costs money between zones.
    if service.files.url(&name).await.is_ok_and(|url| url.is_some()) {
        incidents::failed(incidents::Failure::RelayedPhoto);
    }
    Ok(parts)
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
