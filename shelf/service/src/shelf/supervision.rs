//! The calls that move, cancel and delete visits. Each is one entry in the log; reports, facts and receivers follow from that.

use rebound_core::query::GetVisitPhotos;
use rebound_core::state::visits::{VisitCommand, VisitRef, VisitState};
use rebound_proto::v1;
use rebound_service::backend::Name;
use rebound_service::{ApiError, CallContext};
use rebound_shelf::report::is_unknown_store;

use super::visits::change;
use crate::service::ShelfService;
use crate::teacher::Teacher;

pub(super) async fn move_visit(
    service: &ShelfService,
    call: &CallContext,
    request: v1::MoveVisitRequest,
) -> Result<v1::VisitReply, ApiError> {
    let view = service
        .visit(call, request.timeout_us, VisitRef::Id(request.visit))
        .await?;
    let index = service
        .catalogues
        .index(call.environment(), view.catalogue())
        .await?;
    let store = index.catalogue().store_number(&request.store);
    if is_unknown_store(store, index.catalogue()) {
        return Err(ApiError::invalid(
            "store",
            "the catalogue has no store with this number",
        ));
    }
    let command = VisitCommand::Move {
        id: view.row.id,
        from: view.row.record.store,
        to: store.to_owned(),
    };
    change(service, call, request.timeout_us, command).await
}

pub(super) async fn cancel_visit(
    service: &ShelfService,
    call: &CallContext,
    request: v1::DeleteVisitRequest,
) -> Result<v1::DeleteVisitReply, ApiError> {
    let view = service
        .visit(call, request.timeout_us, VisitRef::Id(request.visit.clone()))
        .await?;
    let is_empty = view.jobs.is_empty() && !view.row.record.archived;
    if !is_empty && (view.row.state != VisitState::Open || view.row.report > 0) {
        return Err(ApiError::denied(
            "this visit is finished; head office can move or delete it",
        ));
    }
    delete_visit(service, call, request).await
}

pub(super) async fn delete_visit(
    service: &ShelfService,
    call: &CallContext,
    request: v1::DeleteVisitRequest,
) -> Result<v1::DeleteVisitReply, ApiError> {
    let (environment, id) = (call.environment(), request.visit);
    let photos = service
        .read(call, request.timeout_us, GetVisitPhotos { visit: id.clone() })
        .await?;
    let files = photos.iter().filter_map(|one| one.photo.file());
    let names = files
        .map(|file| Name::of_upload(environment, file))
        .collect::<Result<_, _>>()?;
    let send = service.deliveries.has_receiver(environment).await?;
    let teacher = Teacher::begin(service, &call.caller()).await?;
    teacher.unlearn(&id, None, None).await?;
    let written = service
        .write(call, request.timeout_us, VisitCommand::Delete { id, send })
        .await;
    drop(teacher);
    service.revisions.note_stored(environment);
    written?;
    service.files.discard(names).await;
    Ok(v1::DeleteVisitReply {})
}
