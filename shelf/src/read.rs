//! From recorded words and objects to facings, price tags, gaps and displays. Start with [`visit`].
//!
//! [`scene`] straightens a photo, and [`label`] reads its price tags. The rest depends on the recogniser:
//!
//! - If it has compared how packs look, [`boxes`] takes its boxes as they are, and [`crate::naming`] names the packs.
//! - Else [`words`] groups words into packs and names them by these. A detector's boxes take the place of such groups.
//!
//! Rows come from [`rails`] if there are boxes of packs, and else from the [`edges`] that price tags show.

mod background;
mod boxes;
mod dictionary;
mod edges;
mod faults;
mod groups;
mod holes;
mod index;
mod label;
mod notation;
mod outliers;
mod pack;
mod packs;
mod print;
mod rails;
mod row;
mod scene;
mod strays;
mod terms;
#[cfg(test)]
pub(crate) mod tests;
mod tilt;
mod words;

pub(crate) use edges::median;
pub use index::Index;
pub(crate) use index::Read;
pub(crate) use terms::{Term, amount_in, terms};
pub(crate) use tilt::Tilt;

use jiff::civil::Date;

use notation::Notation;
use scene::{Scene, Thing};

use crate::catalogue::{DisplayRule, Store};
use crate::merge::merge;
use crate::naming::{Clues, Naming, Purpose};
use crate::report::Overlap;
use crate::report::rules::Rules;
use crate::seen::Recognised;
use crate::shelf::{Display, Gap, Shelf};
use crate::visit::{Outcome, Photo, SceneKind, Visit};

/// A pack is printed on a poster that covers this fraction of it.
const PRINTED: f64 = 0.7;

/// Finds out what is on `photos`, the distinct photos of a visit, and how they overlap. Returns one shelf for each
/// photo, with its duplicates marked; `None` for a photo that was not read.
pub fn visit(visit: &Visit, photos: &[&Photo], index: &Index) -> (Vec<Option<Shelf>>, Vec<Overlap>) {
    let seen = photos.iter().map(|photo| match &photo.outcome {
        Outcome::Seen(seen) => Some(seen),
        Outcome::Waiting | Outcome::Failed(_) | Outcome::Unusable(_) => None,
    });
    let unlisted = Store {
        store: visit.store.clone(),
        ..Store::default()
    };
    let store = index.catalogue().store(&visit.store).unwrap_or(&unlisted);
    let kinds = Vec::from_iter(photos.iter().map(|photo| visit.scene_of(photo)));
    let (mut shelves, overlaps) = shelves(&seen.collect::<Vec<_>>(), &kinds, index, store, visit);
    strays::remove(&mut shelves, photos, visit);
    for (shelf, kind) in shelves.iter_mut().zip(kinds) {
        if let Some(shelf) = shelf {
            shelf.faults.retain(|fault| kind.minds(*fault));
        }
    }
    (shelves, overlaps)
}

/// Finds out what is on a single photo of an unknown store.
pub fn shelf(recognised: &Recognised, index: &Index) -> Shelf {
    let visit = Visit {
        day: Date::MAX,
        ..Visit::default()
    };
    let (mut shelves, _) = shelves(
        &[Some(recognised)],
        &[SceneKind::Main],
        index,
        &Store::default(),
        &visit,
    );
    shelves.pop().flatten().unwrap_or_default()
}

fn shelves(
    seen: &[Option<&Recognised>],
    kinds: &[SceneKind],
    index: &Index,
    store: &Store,
    visit: &Visit,
) -> (Vec<Option<Shelf>>, Vec<Overlap>) {
    let mut scenes: Vec<Option<Scene<'_>>> = seen.iter().map(|seen| seen.map(Scene::of)).collect();
    scenes
        .iter_mut()
        .flatten()
        .for_each(|scene| drop_printed_packs(scene, index));
    let notation = Notation::of(&index.catalogue().prices, store, scenes.iter().flatten());
    let read = |(seen, scene): (&Option<&Recognised>, _)| {
        Some(photo((*seen)?, Option::as_ref(scene)?, index, notation))
    };
    let photos = seen.iter().zip(&scenes).map(read);
    let (mut shelves, clues): (Vec<_>, Vec<_>) = photos.map(Option::unzip).unzip();
    let clues: Vec<Clues<'_>> = clues.into_iter().map(Option::unwrap_or_default).collect();
    let naming = Naming::new(&clues, index, store, visit);
    // Looks or names show how photos overlap, and overlapping photos then give second views of the packs.
    let lacks_looks = |shelf: &Shelf| shelf.facings.iter().any(|facing| facing.look.is_none());
    if shelves.len() > 1 && shelves.iter().flatten().any(lacks_looks) {
        naming.name(&mut shelves, Purpose::Alignment);
    }
    let overlaps = merge_each_scene(&mut shelves, kinds);
    naming.name(&mut shelves, Purpose::Report);
    let named = shelves
        .iter()
        .flatten()
        .flat_map(|shelf| &shelf.facings)
        .flat_map(|facing| &facing.sku);
    let products = named.filter_map(|sku| index.catalogue().product(sku));
    let rules = Rules::new(
        index.catalogue(),
        store,
        visit.day,
        products.map(|product| product.sku.as_str()),
    );
    for shelf in shelves.iter_mut().flatten() {
        outliers::doubt(shelf, &rules, &visit.usual_prices);
    }
    (shelves, overlaps)
}

/// A display may look just like a part of the shelf, so photos of different scenes never overlap.
fn merge_each_scene(shelves: &mut [Option<Shelf>], kinds: &[SceneKind]) -> Vec<Overlap> {
    let mut overlaps = Vec::new();
    for kind in SceneKind::NAMED.iter().filter(|kind| kinds.contains(kind)) {
        let all = shelves.iter_mut().zip(kinds);
        let mut own = Vec::from_iter(all.map(|(shelf, its)| shelf.take_if(|_| its == kind)));
        overlaps.extend(merge(&mut own));
        for (shelf, merged) in shelves.iter_mut().zip(own).filter(|(_, merged)| merged.is_some()) {
            *shelf = merged;
        }
    }
    overlaps.sort_by_key(|overlap| overlap.photos);
    overlaps
}

/// What is on a photo. If the clues have packs, the facings are still to be named.
fn photo<'a>(
    recognised: &Recognised,
    scene: &Scene<'a>,
    index: &Index,
    notation: Notation,
) -> (Shelf, Clues<'a>) {
    let size = recognised.photo.unwrap_or_default();
    let mut shelf = Shelf {
        width: size.width,
        height: size.height,
        displays: scene.displays.iter().map(|thing| display(thing, index)).collect(),
        ..Shelf::default()
    };
    let mut clues = Clues::default();
    if recognised.compares_packs() {
        clues = boxes::shelf(&mut shelf, scene, index, notation);
        for facing in &mut shelf.facings {
            facing.look = recognised.look_of(facing.area).cloned().map(Box::new);
        }
        background::mark(&mut shelf);
        clues.has_gallery = recognised.gallery.is_some();
    } else {
        words::shelf(&mut shelf, scene, index, notation);
    }
    let free = |gap: &Gap| {
        let area = holes::without_packs(gap.area, &shelf.facings)?;
        (!holes::is_above_fixture(area, &shelf)).then_some(Gap { area, ..*gap })
    };
    shelf.gaps = shelf.gaps.iter().filter_map(free).collect();
    shelf.faults = faults::faults(recognised, scene, &shelf);
    (shelf, clues)
}

/// Normalises a text for comparison. Removes spaces, and differences in case, accents, punctuation and letters that
/// text recognition mixes up.
pub fn letters(text: &str) -> String {
    terms::terms(text).into_iter().map(|term| term.text).collect()
}

/// A rule for the promotional material that the recogniser has seen here.
fn material<'a>(thing: &Thing<'_>, index: &'a Index) -> Option<&'a DisplayRule> {
    let name = thing.object.material.as_ref()?;
    index
        .catalogue()
        .displays
        .iter()
        .find(|rule| rule.material == *name)
}

/// Packs that are printed on a poster are no facings.
fn drop_printed_packs(scene: &mut Scene<'_>, index: &Index) {
    for thing in scene
        .displays
        .iter()
        .filter(|thing| material(thing, index).is_some_and(DisplayRule::is_flat))
    {
        scene
            .packs
            .retain(|pack| pack.object.area.covered_by(thing.object.area) < PRINTED);
    }
}

fn display(thing: &Thing<'_>, index: &Index) -> Display {
    let listed = material(thing, index)
        .map(|rule| rule.brand.as_str())
        .filter(|brand| !brand.is_empty());
    let brand = listed.or_else(|| index.name(&words::on(thing, index)).brand);
    Display {
        brand: brand.map(str::to_owned),
        material: thing.object.material.clone(),
        area: thing.object.area,
        ..Display::default()
    }
}
