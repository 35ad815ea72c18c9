//! Turns photos of the scene `display` into displays of the brands whose packs are on them. Start with [`add`].

use std::collections::BTreeMap;

use super::panorama::{Panorama, Panoramas};
use crate::geometry::Area;
use crate::shelf::{Display, Facing, ItemRef, Shelf};
use crate::visit::SceneKind;

/// A display has at least this many packs of its brand.
const PACKS_LEAST: usize = 3;
/// They are at least this percentage of the packs on one of its photos. Fewer may be misnamed, or on the next stand.
const PERCENT_LEAST: usize = 20;
/// Without a brand, a display needs this many packs. A poster gives a few false finds.
const UNNAMED_LEAST: usize = 8;

/// Adds one display for each brand of each panorama, unless a detector has found displays there.
pub fn add(shelves: &mut [Option<Shelf>], panoramas: &Panoramas) {
    let mut first_of: BTreeMap<Option<String>, ItemRef> = BTreeMap::new();
    for panorama in panoramas
        .all
        .iter()
        .filter(|panorama| panorama.scene == SceneKind::Display)
    {
        for (brand, (_, photo, area)) in brands(panorama, shelves) {
            let Some(shelf) = &mut shelves[photo as usize] else {
                continue;
            };
            let at = ItemRef {
                photo,
                index: shelf.displays.len() as u32,
            };
            // Two sides of one stand share no packs.
            let first = *first_of.entry(brand.clone()).or_insert(at);
            shelf.displays.push(Display {
                brand,
                area,
                maybe_duplicate_of: (first != at).then_some(first),
                ..Display::default()
            });
        }
    }
}

/// For each brand with a display: the most packs that one photo shows, that photo, and where they are on it.
fn brands(panorama: &Panorama, shelves: &[Option<Shelf>]) -> BTreeMap<Option<String>, (usize, u32, Area)> {
    let mut best = BTreeMap::new();
    for photo in panorama.photos.iter().map(|placed| placed.photo) {
        let Some(shelf) = &shelves[photo as usize] else {
            continue;
        };
        if shelf.displays.iter().any(|display| display.material.is_none()) {
            return BTreeMap::new();
        }
        let mut packs = Vec::from_iter(shelf.facings.iter().filter(|facing| facing.counts_in_shares()));
        packs.sort_by_key(|facing| &facing.brand);
        for same in packs.chunk_by(|facing, next| facing.brand == next.brand) {
            let Facing { brand, area, .. } = same[0];
            let least = if brand.is_some() {
                PACKS_LEAST
            } else {
                UNNAMED_LEAST
            };
            if same.len() >= least && 100 * same.len() >= PERCENT_LEAST * packs.len() {
                let found = (
                    same.len(),
                    photo,
                    same.iter().map(|facing| facing.area).fold(*area, Area::union),
                );
                let known = best.entry(brand.clone()).or_insert(found);
                *known = found.max(*known);
            }
        }
    }
    if best.len() > 1 {
        best.remove(&None);
    }
    best
}
