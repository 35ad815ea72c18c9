//! The calls that list a visit's packs, and an author's corrections.

use std::collections::BTreeSet;

use rebound_core::state::visits::{ASKED, VisitRef};
use rebound_proto::v1;
use rebound_service::backend::People;
use rebound_service::{ApiError, CallContext};
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::correction::{Correction, Place};
use rebound_shelf::report::ListedPack;

use super::too_old;
use crate::answers::read_list;
use crate::lessons::{author_key, authors, of_author};
use crate::service::ShelfService;
use crate::shelf::search::product;

/// Maximum number of products that are proposed for a pack.
const CANDIDATES_MAX: usize = 6;

pub async fn visit_packs(
    service: &ShelfService,
    call: &CallContext,
    request: v1::VisitPacksRequest,
) -> Result<v1::VisitPacksReply, ApiError> {
    let view = service
        .visit(call, request.timeout_us, VisitRef::Id(request.visit))
        .await?;
    let (environment, visit) = (call.environment(), &view.row.id);
    let listed = service
        .reports
        .packs(environment, visit)
        .await?
        .ok_or_else(too_old)?;
    let (_, said) = read_list(&service.documents, environment, ASKED, visit).await?;
    let packs = Vec::from_iter(listed.packs.into_iter().map(pack));
    let people = service.people(environment);
    Ok(v1::VisitPacksReply {
        products: products(&packs, &said.corrections, listed.index.catalogue()),
        corrections: said
            .corrections
            .iter()
            .rev()
            .map(|made| correction(made, &people))
            .collect(),
        packs,
    })
}

pub async fn corrections(
    service: &ShelfService,
    call: &CallContext,
    request: v1::CorrectionsRequest,
) -> Result<v1::CorrectionsReply, ApiError> {
    let people = service.people(call.environment());
    let (documents, environment, key) = (
        &service.documents,
        call.environment(),
        author_key(&people.handle(&request.author)),
    );
    let (mut authors, own, index) = tokio::try_join!(
        authors(documents, environment),
        of_author(documents, environment, &key),
        service.catalogues.newest_index(environment)
    )?;
    authors
        .iter_mut()
        .for_each(|author| people.show(&mut author.name));
    authors.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(v1::CorrectionsReply {
        authors,
        products: products(&[], &own, index.catalogue()),
        corrections: own.iter().rev().map(|made| correction(made, &people)).collect(),
    })
}

fn products(
    packs: &[v1::VisitPack],
    corrections: &[Correction],
    catalogue: &Catalogue,
) -> Vec<v1::CatalogueProduct> {
    let mut skus: BTreeSet<&String> = BTreeSet::new();
    for one in packs {
        skus.extend(one.candidates.iter().chain([&one.sku, &one.recognised]));
    }
    for one in corrections {
        skus.extend(
            one.samples
                .iter()
                .filter_map(|sample| sample.sku.as_ref())
                .chain([&one.sku]),
        );
    }
    skus.into_iter()
        .filter_map(|sku| catalogue.product(sku))
        .map(product)
        .collect()
}

fn pack(one: ListedPack) -> v1::VisitPack {
    v1::VisitPack {
        place: Some(pack_box(one.place)),
        row: one.row,
        counted: one.is_counted,
        sku: one.name.sku.unwrap_or_default(),
        brand: one.name.brand.unwrap_or_default(),
        doubtful: one.is_doubtful,
        recognised: one.recognised.and_then(|name| name.sku).unwrap_or_default(),
        candidates: one
            .candidates
            .into_iter()
            .take(CANDIDATES_MAX)
            .map(|it| it.sku)
            .collect(),
        group: one.group,
        correction: one.correction.unwrap_or_default(),
    }
}

pub fn correction(one: &Correction, people: &People) -> v1::Correction {
    let samples = one.samples.iter().map(|sample| v1::CorrectionSample {
        place: Some(pack_box(sample.place)),
        photo: sample.uri.clone(),
        width: sample.size[0],
        height: sample.size[1],
        recognised: sample.sku.clone().unwrap_or_default(),
    });
    v1::Correction {
        id: one.id.clone(),
        visit: one.visit.clone(),
        by: people.name(&one.by).to_owned(),
        at_us: one.at_us,
        approved_by: people
            .name(one.approved_by.as_deref().unwrap_or_default())
            .to_owned(),
        label: one.label.name().to_owned(),
        sku: one.sku.clone(),
        added: one.adds,
        packs: one.packs,
        samples: samples.collect(),
    }
}

pub fn pack_box(Place { job, task, area }: Place) -> v1::PackBox {
    v1::PackBox {
        job,
        task,
        sides: <[i32; 4]>::from(area).into(),
    }
}
