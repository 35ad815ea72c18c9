//! Makes a correction of a request: first [`checked`] by itself, then [`complete`] with the visit's packs.

use std::collections::BTreeSet;

use rebound_proto::v1;
use rebound_service::ApiError;
use rebound_service::documents::DocumentStore;
use rebound_shelf::correction::{Correction, Label, Place, Sample};
use rebound_shelf::look::Look;
use rebound_shelf::report::{ListedPack, Presence, Report};
use xxhash_rust::xxh3::xxh3_64;

use crate::lessons::author_key;
use crate::reports::VisitPacks;
use crate::results::seen;
use rebound_shelf::teaching::variety::{Appearance, varied};

/// Maximum number of packs in a request.
const PACKS_MAX: usize = 100;
/// Most designs of another category that one correction teaches.
const DESIGNS_MAX: usize = 30;
/// Shortest side of an added pack, in pixels.
const SIDE_LEAST: i32 = 8;

/// The same request of the same author gives the same id.
pub fn checked(request: v1::CorrectRequest, author: &str, at_us: u64) -> Result<Correction, ApiError> {
    let label = Label::named(&request.label).ok_or_else(|| {
        ApiError::invalid(
            "label",
            "must be product, not-in-catalogue, not-a-pack, not-here or other-category",
        )
    })?;
    if label.has_product() == request.sku.is_empty() {
        return Err(ApiError::invalid(
            "sku",
            "must be set for the labels product and not-here, and for no other",
        ));
    }
    if (label == Label::NotHere) != request.places.is_empty() || request.places.len() > PACKS_MAX {
        return Err(ApiError::invalid(
            "places",
            format!("must be 1 to {PACKS_MAX}, or none for not-here"),
        ));
    }
    if request.add && (request.places.len() != 1 || label.removes()) {
        return Err(ApiError::invalid(
            "add",
            "needs one place, and the label product or not-in-catalogue",
        ));
    }
    let mut text = format!(
        "{}\n{}\n{}\n{}",
        request.visit, request.label, request.sku, request.add
    );
    let mut places = Vec::new();
    for v1::PackBox { job, task, sides } in request.places {
        let sides = <[i32; 4]>::try_from(sides)
            .map_err(|_| ApiError::invalid("places", "a box must be four numbers"))?;
        text += &format!("\n{job} {task} {sides:?}");
        places.push(Place {
            job,
            task,
            area: sides.into(),
        });
    }
    Ok(Correction {
        id: format!("{}-{:012x}", author_key(author), xxh3_64(text.as_bytes()) >> 16),
        visit: request.visit,
        by: author.to_owned(),
        at_us,
        label,
        sku: request.sku,
        adds: request.add,
        places,
        ..Correction::default()
    })
}

/// Finds the correction's packs on all photos, and chooses its samples.
pub async fn complete(
    new: &mut Correction,
    listed: &VisitPacks,
    documents: &DocumentStore,
    environment: &str,
) -> Result<(), ApiError> {
    let mut all = locate(new, listed)?;
    new.packs = all.len() as u32;
    all.truncate(PACKS_MAX);
    let mut appearances = Vec::new();
    while let Some(first) = all.get(appearances.len()) {
        let seen = seen(documents, environment, first.place.job, first.place.task).await?;
        let on_photo = all[appearances.len()..]
            .iter()
            .take_while(|one| one.uri == first.uri);
        appearances.extend(on_photo.map(|one| Appearance::of(&seen, one.place.area)));
    }
    let chosen = match new.label {
        Label::OtherCategory => each_design(&appearances),
        _ => varied(&Vec::from_iter(&appearances), |_| true),
    };
    for at in chosen {
        let Appearance { look, quality, .. } = appearances[at].clone();
        new.samples.push(Sample {
            look,
            quality,
            ..all[at].clone()
        });
    }
    Ok(())
}

/// One pack of each design, so that later visits leave out all these goods.
fn each_design(all: &[Appearance]) -> Vec<usize> {
    let mut chosen: Vec<usize> = Vec::new();
    for (at, pack) in all.iter().enumerate() {
        if chosen.len() < DESIGNS_MAX && chosen.iter().all(|known| all[*known].likeness(pack) < Look::SAME) {
            chosen.push(at);
        }
    }
    chosen
}

/// Gives the correction all places of its packs. Returns one sample for each pack, still without its look.
fn locate(
    new: &mut Correction,
    VisitPacks { report, packs, .. }: &VisitPacks,
) -> Result<Vec<Sample>, ApiError> {
    let mut named = BTreeSet::new();
    if new.label == Label::NotHere {
        if !report
            .assortment
            .iter()
            .any(|one| one.sku == new.sku && one.status == Presence::Present)
        {
            return Err(ApiError::invalid(
                "sku",
                "the report does not count this product as present",
            ));
        }
        named.extend(
            packs
                .iter()
                .filter(|one| one.name.sku.as_ref() == Some(&new.sku))
                .map(|one| one.counted_as),
        );
    }
    for place in &new.places {
        let on_photo = packs
            .iter()
            .filter(|one| (one.place.job, one.place.task) == (place.job, place.task));
        match place.find(on_photo.map(|one| (one.counted_as, one.place.area))) {
            Some(_) if new.adds => {
                return Err(ApiError::invalid(
                    "places",
                    "a pack is there already; correct that one",
                ));
            }
            Some(pack) => named.insert(pack),
            None if new.adds => return Ok(vec![added(*place, report)?]),
            None => {
                return Err(ApiError::invalid(
                    "places",
                    "has a box in which the visit has no pack",
                ));
            }
        };
    }
    let views = || packs.iter().filter(|one| named.contains(&one.counted_as));
    new.places = views().map(|one| one.place).collect();
    let as_recognised = |pack: &ListedPack| {
        let name = pack.recognised.clone().unwrap_or_default();
        Some(Sample {
            sku: name.sku,
            brand: name.brand,
            ..sample(pack.place, report)?
        })
    };
    Ok(views()
        .filter(|one| one.is_counted)
        .filter_map(as_recognised)
        .collect())
}

fn added(place: Place, report: &Report) -> Result<Sample, ApiError> {
    let fits = |from: i32, to: i32, side: u32| {
        from >= 0 && to.saturating_sub(from) >= SIDE_LEAST && to.unsigned_abs() <= side
    };
    let area = place.area;
    let why =
        format!("must lie within a read photo of the visit, and have {SIDE_LEAST} pixels a side or more");
    sample(place, report)
        .filter(|one| fits(area.left, area.right, one.size[0]) && fits(area.top, area.bottom, one.size[1]))
        .ok_or_else(|| ApiError::invalid("places", why))
}

/// `None` unless the report has read the place's photo.
fn sample(place: Place, report: &Report) -> Option<Sample> {
    let photo = report
        .shelves
        .iter()
        .find(|one| (one.job, one.task) == (place.job, place.task))?;
    let shelf = photo.shelf.as_ref()?;
    Some(Sample {
        place,
        uri: photo.uri.clone(),
        size: [shelf.width, shelf.height],
        ..Sample::default()
    })
}
