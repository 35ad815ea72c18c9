//! A close-up shows that a product is here, and nothing else. Start with [`trim`].

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::shelf::Shelf;
use crate::visit::{Photo, SceneKind, Visit};

/// Leaves on close-ups one pack of each product that no other photo has. Their other packs would count twice.
pub fn trim(photos: &[&Photo], shelves: &mut [Option<Shelf>], visit: &Visit) {
    let read = photos
        .iter()
        .zip(shelves)
        .filter_map(|(photo, shelf)| Some((visit.scene_of(photo), shelf.as_mut()?)));
    let (close_ups, others): (Vec<_>, Vec<_>) = read.partition(|(scene, _)| *scene == SceneKind::Other);
    if close_ups.is_empty() {
        return;
    }
    let facings = others.iter().flat_map(|(_, shelf)| &shelf.facings);
    let mut seen = BTreeSet::from_iter(facings.filter_map(|facing| facing.sku.clone()));
    for (_, shelf) in close_ups {
        shelf.gaps.clear();
        shelf.tags.clear();
        shelf.facings.sort_by_key(|facing| Reverse(facing.confidence));
        shelf
            .facings
            .retain(|facing| facing.sku.as_ref().is_some_and(|sku| seen.insert(sku.clone())));
        shelf.facings.sort_by_key(|facing| (facing.row, facing.area));
        shelf.facings.iter_mut().for_each(|facing| facing.tag = None);
    }
}
