//! Makes a name's confidence say how often such names are right. It changes no name.

use super::recognition::Method;
use crate::naming::Lookalikes;
use crate::read::Index;
use crate::shelf::Shelf;
use crate::visit::{Photo, Visit};

/// A match is fair, and not clear, below this confidence.
const CLEAR: f64 = 90.0;
/// A fair match loses up to this many points for each that it lacks. It loses all that once this fraction of its brand's
/// products has no picture.
const LOSS: (f64, f64) = (1.2, 0.35);
/// It keeps at least this confidence.
const FAIR_LEAST: f64 = 55.0;
/// Reviewed names speak for those whose confidence is within this many points, the nearer the more.
const REACH: f64 = 10.0;
/// The confidence before the review counts as this many answers.
const ANSWERS_BEFORE: f64 = 15.0;

/// A fair match is often a sibling that has no picture.
pub fn allow_for_lookalikes(photos: &[&Photo], shelves: &mut [Option<Shelf>], index: &Index, visit: &Visit) {
    let lookalikes = Lookalikes::new(index, visit);
    let compared = photos
        .iter()
        .zip(shelves)
        .filter(|(photo, _)| Method::of(photo) == Some(Method::Pictures));
    for facing in compared
        .flat_map(|(_, shelf)| shelf)
        .flat_map(|shelf| &mut shelf.facings)
    {
        if let Some(product) = facing.sku.as_ref().and_then(|sku| index.catalogue().product(sku)) {
            let (before, loss) = (
                f64::from(facing.confidence),
                LOSS.0 * (lookalikes.unpictured(product) / LOSS.1).min(1.0),
            );
            facing.confidence = (before - loss * (CLEAR - before))
                .max(FAIR_LEAST)
                .min(before)
                .round() as u8;
        }
    }
}

/// Moves each confidence by the mean error of the [reviewed](Visit::reviewed) names near it.
pub fn follow_review(shelves: &mut [Option<Shelf>], reviewed: &[(u8, bool)]) {
    if reviewed.is_empty() {
        return;
    }
    let calibrated: [u8; 101] = std::array::from_fn(|confidence| {
        let (mut error, mut answers) = (0.0, ANSWERS_BEFORE);
        for &(said, is_right) in reviewed {
            let weight = (1.0 - (confidence as f64 - f64::from(said)).abs() / REACH).max(0.0);
            error += weight * (100.0 * f64::from(is_right) - f64::from(said));
            answers += weight;
        }
        (confidence as f64 + error / answers).round().clamp(1.0, 99.0) as u8
    });
    for facing in shelves
        .iter_mut()
        .flatten()
        .flat_map(|shelf| &mut shelf.facings)
        .filter(|facing| facing.sku.is_some())
    {
        facing.confidence = calibrated[usize::from(facing.confidence.min(100))];
    }
}
