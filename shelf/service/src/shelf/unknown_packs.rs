//! Packs that recognition does not know yet. Somebody names them, and recognition learns from that as it does from a
//! rep's answer. Start with [`unknown_packs`].

use std::cmp::Reverse;
use std::collections::BTreeSet;

use rebound_core::query::{GetVisit, ListReports};
use rebound_core::state::visits::VisitRef;
use rebound_core::types::{Caller, Time};
use rebound_proto::v1;
use rebound_service::backend::NodeError;
use rebound_service::documents::missing;
use rebound_service::{ApiError, CallContext};
use rebound_shelf::correction::Place;
use rebound_shelf::report::Report;
use rebound_shelf::visit::Confirmed;

use super::invalid;
use crate::pack_groups::listed;
use crate::pictures::{Crop, Learnt, NAMED, PackKey, key};
use crate::results::{seen, whole_uri};
use crate::service::ShelfService;
use rebound_shelf::teaching::variety::Appearance;

/// How many revisions of reports one call looks at.
const REPORTS_MAX: u32 = 10;
/// Maximum number of packs that are listed of one report.
const OF_REPORT_MAX: usize = 50;

/// The unknown packs of the last reports before a time, without those that were learnt.
pub(super) async fn unknown_packs(
    service: &ShelfService,
    call: &CallContext,
    request: v1::UnknownPacksRequest,
) -> Result<v1::UnknownPacksReply, ApiError> {
    let environment = call.environment();
    let before = match request.before_us {
        0 => Time(u64::MAX),
        us => Time(us),
    };
    let query = ListReports::Before {
        at: before,
        limit: REPORTS_MAX,
    };
    let (page, learnt) = tokio::try_join!(
        service.documents.read(environment, query),
        service.pictures.all_learnt(environment)
    )?;
    let named: BTreeSet<PackKey> = learnt.iter().map(|one| key(&one.pack)).collect();
    let mut packs = Vec::new();
    for written in &page.reports {
        if written.is_newest {
            let report = service.revisions.report(environment, &written.visit, 0).await?;
            packs.extend(unknown_in(&report, &named));
        }
    }
    let next = page.reports.last().filter(|_| page.more);
    Ok(v1::UnknownPacksReply {
        packs,
        next_us: next.map_or(0, |last| last.at.0),
    })
}

pub(super) fn place_of(place: &v1::PackPlace) -> Result<Place, NodeError> {
    let sides =
        <[i32; 4]>::try_from(&place.sides[..]).map_err(|_| invalid("place.sides", "must be four numbers"))?;
    Ok(Place {
        job: place.job,
        task: place.task,
        area: sides.into(),
    })
}

/// What it would teach that a facing in a visit's stored report is the product `sku`; `None`: that it is not in the
/// catalogue.
pub(super) async fn lesson(
    service: &ShelfService,
    by: &Caller,
    place: v1::PackPlace,
    sku: Option<&str>,
) -> Result<Learnt, NodeError> {
    let (environment, Place { job, task, area }) = (&by.environment, place_of(&place)?);
    let (documents, visit) = (&service.documents, VisitRef::Id(place.visit));
    let view = documents.read(environment, GetVisit { visit }).await?;
    let visit = &view.row.id;
    let index = service.catalogues.index(environment, view.catalogue()).await?;
    if sku.is_some_and(|sku| index.catalogue().product(sku).is_none()) {
        return Err(invalid("sku", "is not a product of the catalogue").into());
    }
    let report = service.revisions.report(environment, visit, 0).await?;
    let photo = report.shelves.into_iter().find(|photo| {
        let mut facings = photo.shelf.iter().flat_map(|shelf| &shelf.facings);
        (photo.job, photo.task) == (job, task) && facings.any(|facing| facing.area == area)
    });
    let photo = photo.ok_or_else(|| missing(format!("such pack in the report of visit {visit}")))?;
    let pack = Confirmed {
        sku: sku.unwrap_or_default().to_owned(),
        job,
        task,
        uri: photo.uri,
        area,
    };
    let crop = Crop::Uncut(whole_uri(documents, environment, &pack).await?);
    let appearance = Appearance::of(&seen(documents, environment, job, task).await?, area);
    Ok(Learnt::new(by, view.now.0, visit, NAMED, pack, crop, appearance))
}

/// The largest facings of a report that have no product and are not `named`. A pack on two photos counts once.
fn unknown_in(report: &Report, named: &BTreeSet<PackKey>) -> Vec<v1::UnknownPack> {
    let mut all = Vec::new();
    for photo in &report.shelves {
        let Some(shelf) = &photo.shelf else { continue };
        let unknown = shelf.facings.iter().filter(|facing| {
            facing.sku.is_none()
                && facing.duplicate_of.is_none()
                && !named.contains(&(photo.job, photo.task, facing.area))
        });
        all.extend(unknown.map(|facing| (photo, facing)));
    }
    all.sort_by_key(|(.., facing)| {
        let [left, top, right, bottom] = <[i32; 4]>::from(facing.area).map(i64::from);
        Reverse((right - left).saturating_mul(bottom - top))
    });
    let largest = all.into_iter().take(OF_REPORT_MAX);
    largest
        .map(|(photo, facing)| listed(report, photo, facing))
        .collect()
}
