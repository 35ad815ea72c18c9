//! Finds products that stand in the wrong place. Start with [`moves`].

use std::collections::BTreeMap;

use crate::shelf::ItemRef;

use super::Task;
use super::actions::Draft;
use super::planogram::Fit;
use super::scene::Scene;
use super::unknown::Unknown;

/// Actions for products that are on the shelves, but in none of the places where planograms want them. `in_place` has
/// the facings that stand as planned.
pub fn moves<'a>(
    fits: &[Fit<'a>],
    in_place: &BTreeMap<ItemRef, &str>,
    scene: &Scene<'a>,
    unknown: &[Unknown],
) -> Vec<Draft> {
    let mut drafts = Vec::new();
    for (sku, facings) in &scene.by_sku {
        if facings.iter().any(|facing| in_place.contains_key(facing)) {
            continue;
        }
        let is_sure = |at: &&ItemRef| scene.pack(**at).is_some_and(|pack| !scene.is_doubtful(pack));
        let Some(facing) = facings.iter().find(is_sure) else {
            continue;
        };
        let target = fits.iter().find_map(|fit| {
            let place = fit.place_of(sku).filter(|place| fit.compares(*place))?;
            // If a facing in the planned place was not recognised, it may be this product.
            let spans = fit.spans(place, &scene.layout);
            let taken = unknown.iter().any(|facing| facing.is_in(&spans));
            let to = spans.first().map(|span| span.slot);
            (!taken).then_some((fit.planogram, &fit.planogram.places[place], to))
        });
        if let Some((planogram, place, to)) = target {
            let task = Task::Move {
                planogram: planogram.name.clone(),
                bay: place.bay,
                shelf: place.shelf,
                position: place.position,
            };
            drafts.push(Draft {
                to,
                ..Draft::at(*facing, task, sku, scene)
            });
        }
    }
    drafts
}
