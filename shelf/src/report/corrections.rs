//! Applies corrections to shelves: those of earlier visits with [`recall`], and a visit's own with [`apply`].

use crate::correction::{Correction, Label, Place, Sample};
use crate::look::Look;
use crate::naming::verdict::NAMED;
use crate::read::Index;
use crate::shelf::{Facing, ItemRef, Shelf};
use crate::visit::Photo;

use crate::edits;

/// From this likeness on, a look alone gives a pack a name. To take one away, [`Look::SAME`] is enough.
const NAMES_FROM: f32 = 0.75;

/// Corrects each pack that looks like a sample of a lesson, if recognition has made the same mistake with both.
pub fn recall(lessons: &[Correction], photos: &[&Photo], shelves: &mut [Option<Shelf>], index: &Index) {
    if lessons.is_empty() {
        return;
    }
    let mut found = Vec::new();
    for (photo, (source, shelf)) in (0..).zip(photos.iter().zip(shelves.iter())) {
        for (at, facing) in (0..).zip(shelf.iter().flat_map(|shelf| &shelf.facings)) {
            let look = source.seen().and_then(|seen| seen.look_of(facing.area));
            if let Some(lesson) = look.and_then(|look| nearest(lessons, facing, look))
                && changes(lesson, facing)
            {
                found.push((ItemRef { photo, index: at }, lesson));
            }
        }
    }
    for (at, lesson) in found {
        edits::change(shelves, at, |facing| relabel(facing, lesson, NAMED, index));
    }
}

/// False if the lesson agrees with the pack's name. It then only keeps other lessons from the pack.
fn changes(lesson: &Correction, facing: &Facing) -> bool {
    (facing.sku.as_ref() == Some(&lesson.sku)) == (lesson.label == Label::NotHere)
}

/// The lesson with the sample that is most like the pack, and of equal ones the last.
fn nearest<'a>(lessons: &'a [Correction], facing: &Facing, look: &Look) -> Option<&'a Correction> {
    let brand = facing.counted_brand().map(|(brand, _)| brand);
    let likeness = |lesson: &Correction, sample: &Sample| {
        let is_same_mistake = match &facing.sku {
            Some(sku) => facing.sku == sample.sku || lesson.denies(sku),
            None => lesson.label == Label::OtherCategory || brand == sample.brand.as_deref(),
        };
        let least = if lesson.label == Label::Product && changes(lesson, facing) {
            NAMES_FROM
        } else {
            Look::SAME
        };
        let likeness = sample.look.as_ref().filter(|_| is_same_mistake)?.likeness(look);
        (likeness >= least).then_some(likeness)
    };
    let samples = lessons
        .iter()
        .flat_map(|lesson| lesson.samples.iter().map(move |sample| (lesson, sample)));
    let alike = samples.filter_map(|(lesson, sample)| Some((lesson, likeness(lesson, sample)?)));
    alike.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(lesson, _)| lesson)
}

/// Renames, adds and removes packs, on all photos that show them. Skips photos that the visit no longer has.
pub fn apply(corrections: &[Correction], photos: &[&Photo], shelves: &mut [Option<Shelf>], index: &Index) {
    // Packs go last. Otherwise another place of a removed pack might be taken for its neighbour.
    let mut removed: Vec<(u32, Place)> = Vec::new();
    for correction in corrections.iter().filter(|one| !one.is_answer) {
        for place in &correction.places {
            let Some(photo) = place.photo(photos) else {
                continue;
            };
            let mut found = edits::find(shelves, photo, *place);
            if found.is_none() && correction.adds {
                found = edits::add(shelves, photo, *place);
            }
            let Some(at) = found else { continue };
            edits::change(shelves, at, |facing| relabel(facing, correction, 100, index));
            if correction.label == Label::NotAPack {
                removed.push((photo, *place));
            }
        }
    }
    let mut removed = Vec::from_iter(
        removed
            .iter()
            .filter_map(|(photo, place)| edits::find(shelves, *photo, *place)),
    );
    // A later correction may have made it a pack again.
    removed.retain(|at| {
        shelves[at.photo as usize]
            .as_ref()
            .is_some_and(|shelf| shelf.facings[at.index as usize].is_weak)
    });
    edits::remove::<Facing>(shelves, &removed);
    let mut others = Vec::new();
    edits::each(shelves, |facing: &mut Facing, at, _| {
        others.extend(facing.is_other_category.then_some(at))
    });
    edits::leave_out(shelves, &others);
}

fn relabel(facing: &mut Facing, correction: &Correction, confidence: u8, index: &Index) {
    let (catalogue, sku) = (index.catalogue(), &correction.sku);
    if correction.label == Label::Product && catalogue.product(sku).is_some() {
        let before = if facing.sku.as_ref() == Some(sku) {
            facing.confidence
        } else {
            0
        };
        facing.name(sku, confidence.max(before), index);
    } else {
        // Without its category the pack would leave the shares, and all brands would gain.
        let likeliest = facing.candidates.first().filter(|_| facing.brand.is_some());
        let before = facing.sku.as_ref().or(likeliest.map(|one| &one.sku));
        if let Some(product) = before.and_then(|sku| catalogue.product(sku)) {
            facing.category = Some(product.category.as_str().into());
        }
        (facing.sku, facing.family, facing.brand, facing.confidence) = (None, None, None, 0);
    }
    facing
        .candidates
        .retain(|one| correction.label == Label::NotHere && one.sku != *sku);
    facing.likeliest_brand = None;
    facing.is_weak = correction.label == Label::NotAPack;
    facing.is_other_category = correction.label == Label::OtherCategory;
}
