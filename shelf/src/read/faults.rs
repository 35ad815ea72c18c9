//! Decides whether a rep should take a photo again. Start with [`faults`].

use super::edges::Edges;
use super::scene::Scene;
use crate::seen::{Object, Recognised};
use crate::shelf::{Fault, Shelf};

/// Minimum sharpness of a usable photo. On rendered photos with increasing blur, `shelf-text` read 94 % of the words at
/// a sharpness of 0.29, but only 46 % at 0.21.
const SHARPNESS_LEAST: f64 = 0.25;
/// Below this brightness, dark packs look like the shadows between them.
const BRIGHTNESS_LEAST: f64 = 0.12;
/// Largest fraction of a usable photo that glare may cover. With more glare, whole packs appear white.
const GLARE_MOST: f64 = 0.12;
/// A row counts as cut off only if it has at least this many packs. Fewer may be words on the floor or on a sign.
const PACKS_LEAST: usize = 3;
/// The top row is cut off if its visible height is less than this fraction of the smallest distance between two shelf
/// edges. The fraction is small because a row of cans needs much less height than a row of bottles.
const FIRST_ROW: f64 = 0.5;
/// Each of these proves a shelf: so many boxes of a class with at least this confidence. On 13 photos of people,
/// buildings and things, the detector of `shelf` saw up to 19 packs, but none of these. All of 29 shelves had one.
const SIGNS_OF_SHELF: [(usize, &str, f64); 4] = [
    (1, Object::PRODUCT, 0.75),
    (3, Object::PRODUCT, 0.7),
    (1, Object::TAG, 0.6),
    (1, Object::GAP, 0.5),
];

/// What is wrong with a photo. Without the photo's measurements, only [`Fault::NoShelf`] can be found.
pub fn faults(seen: &Recognised, scene: &Scene<'_>, shelf: &Shelf) -> Vec<Fault> {
    let is = |fault: Fault, is_so: bool| is_so.then_some(fault);
    let measured = seen.photo.map(|photo| {
        // Real photos nearly always cut off some packs.
        let is_cropped = if scene.packs.is_empty() {
            photo.height > 0 && is_cropped(&scene.edges, shelf, f64::from(photo.height))
        } else {
            is_mostly_cut(scene, photo.height)
        };
        [
            is(Fault::Blurred, photo.sharpness < SHARPNESS_LEAST),
            is(Fault::Dark, photo.brightness < BRIGHTNESS_LEAST),
            is(Fault::Glare, photo.glare > GLARE_MOST),
            is(Fault::Cropped, is_cropped),
        ]
    });
    // A photo of a poster needs no shelf.
    let has_nothing =
        shelf.displays.is_empty() && (shelf.places().next().is_none() || has_only_guesses(seen));
    let no_shelf = is(Fault::NoShelf, has_nothing);
    measured
        .into_iter()
        .flatten()
        .chain([no_shelf])
        .flatten()
        .collect()
}

/// True if a detector of packs has found only what it finds on any photo.
fn has_only_guesses(seen: &Recognised) -> bool {
    let is_seen = |&(least, class, confidence): &(usize, &str, f64)| {
        let is_sure = |object: &&Object| object.class == class && object.confidence >= confidence;
        seen.objects.iter().filter(is_sure).count() >= least
    };
    seen.compares_packs() && !SIGNS_OF_SHELF.iter().any(is_seen)
}

/// True if the photo's top and bottom cut off most of the packs that a detector has found.
fn is_mostly_cut(scene: &Scene<'_>, height: u32) -> bool {
    let cut = scene.packs.iter().filter(|pack| {
        let area = pack.object.area;
        pack.is_cut
            && f64::from(area.top).min(f64::from(height) - f64::from(area.bottom))
                <= 0.1 * f64::from(area.height())
    });
    let cut = cut.count();
    cut >= PACKS_LEAST && 3 * cut > 2 * scene.packs.len()
}

/// True if the photo's border cuts off the top or the bottom row. A row counts as cut off if its visible height is too
/// small compared with the other rows.
fn is_cropped(edges: &Edges, shelf: &Shelf, height: f64) -> bool {
    let levels = edges.levels();
    let (Some(top), Some(bottom)) = (levels.first(), levels.last()) else {
        return false;
    };
    let Some(lowest) = levels
        .windows(2)
        .map(|pair| pair[1] - pair[0])
        .min_by(f64::total_cmp)
    else {
        return false;
    };
    let has_packs = |row: usize| {
        shelf
            .facings
            .iter()
            .filter(|pack| pack.row as usize == row)
            .count()
            >= PACKS_LEAST
    };
    let ends_below_top = has_packs(0) && *top < FIRST_ROW * lowest;
    let ends_above_bottom = has_packs(levels.len()) && height - bottom < lowest;
    ends_below_top || ends_above_bottom
}

#[cfg(test)]
mod tests {
    use super::super::shelf;
    use super::super::tests::{Noise, Shop, USUAL};
    use super::*;
    use crate::read::Index;
    use crate::seen::Photo;

    fn faults_of(recognised: &Recognised) -> Vec<Fault> {
        shelf(recognised, &Index::default()).faults
    }

    #[test]
    fn bad_photos_are_taken_again() {
        let good = Photo {
            width: 1600,
            height: 1200,
            sharpness: 0.5,
            brightness: 0.4,
            glare: 0.01,
        };
        let shop = Shop::new(3, 40);
        let (seen, _) = shop.photo(1, Noise { roll: 0.0, ..USUAL });
        let with = |photo: Photo| {
            faults_of(&Recognised {
                photo: Some(photo),
                ..seen.clone()
            })
        };
        assert_eq!(with(good), []);
        assert_eq!(
            with(Photo {
                sharpness: 0.05,
                ..good
            }),
            [Fault::Blurred]
        );
        assert_eq!(
            with(Photo {
                brightness: 0.02,
                glare: 0.5,
                ..good
            }),
            [Fault::Dark, Fault::Glare]
        );
        assert_eq!(
            faults_of(&Recognised {
                photo: None,
                ..seen.clone()
            }),
            []
        );
        assert_eq!(
            with(serde_json::from_str(r#"{"width": 1600, "height": 1200}"#).unwrap()),
            []
        );
        assert_eq!(faults_of(&Recognised::default()), [Fault::NoShelf]);
        let poster = Object {
            class: Object::DISPLAY.into(),
            confidence: 0.8,
            area: [0, 0, 900, 900].into(),
            ..Object::default()
        };
        assert_eq!(
            faults_of(&Recognised {
                objects: vec![poster],
                ..Recognised::default()
            }),
            []
        );
    }

    #[test]
    fn weak_boxes_alone_are_no_shelf() {
        let with = |confidences: &[f64]| {
            let pack = |(at, &confidence)| Object {
                class: Object::PRODUCT.into(),
                confidence,
                area: [100 * at, 100, 100 * at + 90, 300].into(),
                ..Object::default()
            };
            faults_of(&Recognised {
                objects: (1..).zip(confidences).map(pack).collect(),
                gallery: Some(Default::default()),
                ..Recognised::default()
            })
        };
        assert_eq!(with(&[0.73, 0.65, 0.65, 0.64]), [Fault::NoShelf]);
        assert_eq!(with(&[0.72, 0.71, 0.71]), []);
        assert_eq!(with(&[0.8]), []);
    }

    #[test]
    fn a_photo_that_ends_within_a_shelf_is_taken_again() {
        let shop = Shop::new(3, 40);
        for seed in 0..50 {
            let (mut seen, truth) = shop.photo(
                seed,
                Noise {
                    roll: 0.0,
                    turn: 0.0,
                    ..USUAL
                },
            );
            assert_eq!(faults_of(&seen), [], "seed {seed}");
            // Crop the photo so that it cuts off the bottom of the packs in the last row.
            let last = truth
                .packs
                .iter()
                .filter(|pack| pack.row == 3)
                .map(|pack| pack.area.bottom)
                .min();
            let end = last.expect("all rows have packs") - 30;
            seen.words
                .retain(|word| word.corners.iter().all(|corner| corner[1] < end));
            seen.photo.as_mut().expect("is measured").height = end as u32;
            assert_eq!(faults_of(&seen), [Fault::Cropped], "seed {seed}");
        }
    }
}
