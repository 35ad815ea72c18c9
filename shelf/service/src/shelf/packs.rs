//! The calls that list unknown packs, alone or in groups, and that name them.

use std::collections::BTreeSet;

use rebound_proto::{UploadUri, v1};
use rebound_service::{ApiError, CallContext};
use rebound_shelf::catalogue::Catalogue;

use super::search::product;
use super::unknown_packs::lesson;
use crate::pack_groups::grouping::{Group, groups};
use crate::pack_groups::{Packs, kept_photos};
use crate::pictures::variety::CROPS_MAX;
use crate::pictures::{Learnt, key};
use crate::service::ShelfService;

/// Maximum number of groups in a reply.
const GROUPS_MAX: usize = 200;
/// Maximum number of products that are proposed for a group.
const CANDIDATES_MAX: usize = 4;

pub(super) async fn pack_groups(
    service: &ShelfService,
    call: &CallContext,
    request: v1::PackGroupsRequest,
) -> Result<v1::PackGroupsReply, ApiError> {
    let environment = call.environment();
    let limit = match request.limit {
        0 => GROUPS_MAX,
        limit => GROUPS_MAX.min(limit as usize),
    };
    let (packs, learnt, index) = tokio::try_join!(
        service.doubts.recent(environment),
        service.pictures.all_learnt(environment),
        service.catalogues.newest_index(environment)
    )?;
    let _turn = service.doubts.turn.take(environment, 1).await;
    let group = move || open_groups(&packs, learnt, index.catalogue(), limit);
    Ok(service.threads.in_turn(environment, group).await?)
}

/// The groups that still need an answer. If a crop could not be cut out, the other packs of its group do again.
fn open_groups(
    packs: &Packs,
    mut learnt: Vec<Learnt>,
    catalogue: &Catalogue,
    limit: usize,
) -> v1::PackGroupsReply {
    learnt.retain(|one| !one.is_orphan(catalogue));
    let named = BTreeSet::from_iter(learnt.iter().map(|one| key(&one.pack)));
    let taught = learnt.into_iter().filter(|one| !one.has_failed());
    let taught = Vec::from_iter(taught.map(|one| one.appearance));
    let open = packs.sightings.iter().filter(|one| !named.contains(&one.key));
    let all = groups(open.map(|one| &**one).collect(), &taught);
    let largest = all.iter().take(limit).map(|group| {
        let candidates = group
            .candidates()
            .into_iter()
            .filter_map(|sku| catalogue.product(sku));
        v1::PackGroup {
            samples: group.samples(),
            packs: group.packs(),
            visits: group.visits(),
            candidates: candidates.take(CANDIDATES_MAX).map(product).collect(),
        }
    });
    v1::PackGroupsReply {
        groups: largest.collect(),
        total_groups: all.len() as u32,
        total_packs: all.iter().map(Group::packs).sum(),
        without_photo: packs.without_photo,
    }
}

pub(super) async fn name_pack(
    service: &ShelfService,
    call: &CallContext,
    request: v1::NamePackRequest,
) -> Result<v1::NamePackReply, ApiError> {
    let (by, place) = (call.caller(), request.place.unwrap_or_default());
    let new = lesson(service, &by, place, Some(&request.sku)).await?;
    let learnt = new.id.clone();
    service.pictures.name_packs(&by, &[new]).await?;
    Ok(v1::NamePackReply { learnt })
}

pub(super) async fn name_packs(
    service: &ShelfService,
    call: &CallContext,
    request: v1::NamePacksRequest,
) -> Result<v1::NamePacksReply, ApiError> {
    if !(1..=CROPS_MAX).contains(&request.places.len()) {
        return Err(ApiError::invalid("places", format!("must be 1 to {CROPS_MAX}")));
    }
    let sku = Some(request.sku.as_str()).filter(|sku| !sku.is_empty());
    if sku.is_some() == request.not_in_catalogue {
        return Err(ApiError::invalid(
            "sku",
            "must be set, or else not_in_catalogue, but not both",
        ));
    }
    let (by, mut new) = (call.caller(), Vec::new());
    for place in request.places {
        let one = lesson(service, &by, place, sku).await?;
        let kept = kept_photos(&service.documents, call.environment(), &one.visit).await?;
        if UploadUri::parse(&one.pack.uri).is_some() && !kept.contains(&one.pack.job) {
            let why = format!("has a pack of visit {} whose photo is deleted", one.visit);
            return Err(ApiError::invalid("places", why));
        }
        new.push(one);
    }
    service.pictures.name_packs(&by, &new).await?;
    let learnt = new.into_iter().map(|one| one.id).collect();
    Ok(v1::NamePacksReply { learnt })
}
