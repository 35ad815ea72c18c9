//! The calls that list unknown packs, alone or in groups, and that name them.

use std::collections::BTreeSet;

use rebound_proto::{UploadUri, v1};
use rebound_service::{ApiError, CallContext};
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::correction::Place;
use rebound_shelf::teaching::{Agenda, GRID_MAX, Group, Mark};

use super::search::product;
use super::unknown_packs::{lesson, place_of};
use crate::pack_groups::{Packs, kept_photos, marks};
use crate::pictures::Learnt;
use crate::service::ShelfService;
use crate::teacher::Teacher;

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
    let (is_learning, marks, packs, learnt, index) = tokio::try_join!(
        service.galleries.lacks_lessons(environment),
        marks::all(&service.documents, environment),
        service.doubts.recent(environment),
        service.pictures.all_learnt(environment),
        service.catalogues.newest_index(environment)
    )?;
    let _turn = service.doubts.turn.take(environment, 1).await;
    let group = move || open_groups(&packs, learnt, &marks, index.catalogue(), limit, is_learning);
    Ok(service.threads.in_turn(environment, group).await?)
}

/// The groups that still need an answer. If a crop could not be cut out, the other packs of its group do again.
fn open_groups(
    packs: &Packs,
    mut learnt: Vec<Learnt>,
    marks: &[(Place, Mark)],
    catalogue: &Catalogue,
    limit: usize,
    is_learning: bool,
) -> v1::PackGroupsReply {
    learnt.retain(|one| !one.is_orphan(catalogue));
    let failed = BTreeSet::from_iter(
        learnt
            .extract_if(.., |picture| picture.has_failed())
            .map(|picture| picture.pack.place()),
    );
    let taught = Vec::from_iter(learnt.into_iter().map(Learnt::into_crop));
    let usable = packs
        .sightings
        .iter()
        .filter(|both| !failed.contains(&both.0.place));
    let (sightings, listed): (Vec<_>, Vec<_>) = usable.map(|both| (&both.0, &both.1)).unzip();
    let agenda = Agenda::new(&sightings, &taught, marks);
    let shown = |group: &Group| {
        let places = group.members.iter().flat_map(|at| &listed[*at].place);
        let candidates = group.candidates.iter().filter_map(|sku| catalogue.product(sku));
        v1::PackGroup {
            samples: group.samples.iter().map(|at| listed[*at].clone()).collect(),
            packs: group.packs,
            visits: BTreeSet::from_iter(places.map(|place| &place.visit)).len() as u32,
            candidates: candidates.take(CANDIDATES_MAX).map(product).collect(),
        }
    };
    let all = sightings.iter().map(|sighting| sighting.packs).sum();
    let open = agenda.groups.iter().map(|group| group.packs).sum();
    let skus = taught.iter().map(|crop| &crop.sku).filter(|sku| !sku.is_empty());
    v1::PackGroupsReply {
        groups: agenda.groups.iter().take(limit).map(shown).collect(),
        first_groups: agenda.first_groups as u32,
        products: agenda
            .products
            .iter()
            .map(shown)
            .filter(|grid| !grid.candidates.is_empty())
            .take(limit)
            .collect(),
        progress: Some(v1::TeachingProgress {
            packs: all,
            settled_packs: all - open,
            products: catalogue.products.len() as u32,
            taught_products: BTreeSet::from_iter(skus).len() as u32,
            is_learning,
        }),
        total_groups: agenda.groups.len() as u32,
        total_packs: open,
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
    let mut teacher = Teacher::begin(service, &by).await?;
    teacher.plan.named.push(new);
    teacher.commit().await?;
    Ok(v1::NamePackReply { learnt })
}

pub(super) async fn name_packs(
    service: &ShelfService,
    call: &CallContext,
    request: v1::NamePacksRequest,
) -> Result<v1::NamePacksReply, ApiError> {
    if !(1..=GRID_MAX).contains(&request.places.len().max(request.others.len())) {
        return Err(ApiError::invalid("places", format!("must be 1 to {GRID_MAX}")));
    }
    let sku = Some(request.sku.as_str()).filter(|sku| !sku.is_empty());
    let mark = match (sku, request.not_in_catalogue, request.mark.as_str()) {
        (Some(_), false, "") | (None, true, "") | (None, false, "none") => None,
        (None, false, "not-a-pack") => Some(Mark::NotAPack),
        (None, false, "skip") => Some(Mark::Skip),
        (None, false, mark) if !mark.is_empty() => {
            return Err(ApiError::invalid("mark", "must be not-a-pack, skip or none"));
        }
        _ => {
            return Err(ApiError::invalid(
                "sku",
                "must be set, or else not_in_catalogue or mark, but only one of them",
            ));
        }
    };
    let index = service.catalogues.newest_index(call.environment()).await?;
    if sku.is_some_and(|sku| index.catalogue().product(sku).is_none()) {
        return Err(ApiError::invalid("sku", "is not a product of the catalogue"));
    }
    let (by, mut new, mut marks) = (call.caller(), Vec::new(), Vec::new());
    for place in &request.others {
        marks.push((place_of(place)?, Some(Mark::Not(request.sku.clone()))));
    }
    for place in request.places {
        marks.push((place_of(&place)?, mark.clone()));
        if !request.mark.is_empty() {
            continue;
        }
        let one = lesson(service, &by, place, sku).await?;
        let kept = kept_photos(&service.documents, call.environment(), &one.visit).await?;
        if UploadUri::parse(&one.pack.uri).is_some() && !kept.contains(&one.pack.job) {
            let why = format!("has a pack of visit {} whose photo is deleted", one.visit);
            return Err(ApiError::invalid("places", why));
        }
        new.push(one);
    }
    let learnt = new.iter().map(|picture| picture.id.clone()).collect();
    let mut teacher = Teacher::begin(service, &by).await?;
    (teacher.plan.named, teacher.plan.marks) = (new, marks);
    teacher.commit().await?;
    Ok(v1::NamePacksReply { learnt })
}
