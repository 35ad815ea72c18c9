//! Removes the packs that are behind the shelf or outvoted, unless something depends on them. Start with [`remove`].

use std::collections::BTreeSet;

use crate::edits;
use crate::naming::verdict::NEAR;
use crate::report::SURE;
use crate::shelf::{Facing, ItemRef, Shelf};
use crate::visit::{Confirmed, Photo, Visit};

/// A pack always stays if a person has said what it is. One behind the shelf stays if it surely is a product of the
/// catalogue. An outvoted one stays in two cases:
///
/// - It surely is a pack, and has a product's name. The rep may have put it there between two photos.
/// - It may be a product that no other pack is. Without it, the report could call that product missing.
pub fn remove(shelves: &mut [Option<Shelf>], photos: &[&Photo], visit: &Visit) {
    let is_behind = |facing: &Facing| facing.is_behind && (facing.sku.is_none() || facing.confidence < SURE);
    let behind = strays(shelves, photos, visit, is_behind);
    edits::leave_out(shelves, &behind);

    let upheld = shelves
        .iter()
        .flatten()
        .flat_map(|shelf| &shelf.facings)
        .filter(|facing| !facing.is_outvoted);
    let present = BTreeSet::from_iter(upheld.filter_map(|facing| facing.sku.as_ref()));
    let is_needed = |facing: &Facing| {
        let near = facing
            .candidates
            .iter()
            .filter(|candidate| candidate.percent >= NEAR);
        (facing.sku.is_some() && !facing.is_weak && !facing.is_cut)
            || near
                .map(|candidate| &candidate.sku)
                .chain(&facing.sku)
                .any(|sku| !present.contains(sku))
    };
    let outvoted = strays(shelves, photos, visit, |facing| {
        facing.is_outvoted && !is_needed(facing)
    });
    edits::remove::<Facing>(shelves, &outvoted);
}

/// The packs that are strays on all their photos, and of which nobody has spoken.
fn strays(
    shelves: &[Option<Shelf>],
    photos: &[&Photo],
    visit: &Visit,
    is_stray: impl Fn(&Facing) -> bool,
) -> Vec<ItemRef> {
    let corrected = visit
        .corrections
        .iter()
        .flat_map(|correction| correction.places.iter().copied());
    let confirmed = visit
        .answers
        .iter()
        .flat_map(|answer| &answer.confirmed)
        .map(Confirmed::place);
    let spoken_of = corrected
        .chain(confirmed)
        .filter_map(|place| edits::find(shelves, place.photo(photos)?, place));
    let spoken_of = BTreeSet::from_iter(spoken_of);
    let all = || {
        (0..).zip(shelves).flat_map(|(photo, shelf)| {
            let facings = (0..).zip(shelf.iter().flat_map(|shelf| &shelf.facings));
            facings.map(move |(index, facing)| (ItemRef { photo, index }, facing))
        })
    };
    let mut strays = BTreeSet::from_iter(
        all()
            .filter(|(_, facing)| facing.duplicate_of.is_none() && is_stray(facing))
            .map(|(at, _)| at),
    );
    for (at, facing) in all().filter(|(at, facing)| !is_stray(facing) || spoken_of.contains(at)) {
        strays.remove(&facing.duplicate_of.unwrap_or(at));
    }
    Vec::from_iter(strays)
}

#[cfg(test)]
mod tests {
    use crate::catalogue::{Catalogue, Product};
    use crate::correction::{Correction, Place};
    use crate::geometry::Area;
    use crate::look::Look;
    use crate::read::Index;
    use crate::seen::{self, Match, Object, Recognised};
    use crate::visit::{Outcome, Photo, Visit};

    fn pack(place: i32, confidence: f64) -> Object {
        let (left, top) = (50 + place % 5 * 100, 50 + place / 5 * 200);
        let bits = std::array::from_fn(|at| xxhash_rust::xxh3::xxh3_64(&[place as u8, at as u8]) as u8);
        Object {
            class: Object::PRODUCT.into(),
            confidence,
            area: Area::from([left, top, left + 90, top + 150]),
            look: Some(Look::new(1, bits)),
            ..Object::default()
        }
    }

    /// Counts the packs on photos that all show the same 14. The first also has `extra`.
    fn count(photos: u64, extra: &Object, visit: &Visit) -> usize {
        let photo = |task| {
            let usual = (1..15).map(|place| pack(place, 0.9));
            let seen = Recognised {
                objects: usual.chain((task == 0).then(|| extra.clone())).collect(),
                photo: Some(seen::Photo {
                    width: 600,
                    height: 700,
                    ..Default::default()
                }),
                gallery: Some("ab".into()),
                ..Recognised::default()
            };
            Photo {
                job: 1,
                task,
                uri: task.to_string(),
                outcome: Outcome::Seen(seen),
            }
        };
        let products = vec![Product {
            sku: "ours".into(),
            pictures: vec!["cd".into()],
            ..Product::default()
        }];
        let index = Index::new(Catalogue {
            products,
            ..Catalogue::default()
        });
        let photos = Vec::from_iter((0..photos).map(photo));
        let (shelves, _) = crate::read::visit(visit, &Vec::from_iter(&photos), &index);
        let facings = shelves.iter().flatten().flat_map(|shelf| &shelf.facings);
        facings.filter(|facing| facing.duplicate_of.is_none()).count()
    }

    #[test]
    fn a_find_that_most_photos_lack_does_not_count() {
        let counts =
            |confidence| [1, 2, 3].map(|photos| count(photos, &pack(0, confidence), &Visit::default()));
        assert_eq!([0.9, 0.5].map(counts), [[15, 15, 14], [15, 14, 14]]);
    }

    #[test]
    fn it_stays_if_it_may_be_a_products_only_pack_or_a_person_has_named_it() {
        let (mut extra, mut visit) = (pack(0, 0.5), Visit::default());
        extra.candidates = vec![Match {
            sku: "ours".into(),
            score: 0.3,
        }];
        assert_eq!(count(3, &extra, &visit), 15);
        let places = vec![Place {
            job: 1,
            task: 0,
            area: extra.area,
        }];
        visit.corrections.push(Correction {
            places,
            ..Correction::default()
        });
        assert_eq!(count(3, &pack(0, 0.5), &visit), 15);
    }
}
