//! Checks the prices on the shelves. Start with [`checks`].

use std::collections::{BTreeMap, BTreeSet};

use crate::geometry::Area;
use crate::price::Reading;
use crate::shelf::{ItemRef, Shelf, Tag};
use crate::visit::Photo;

use super::actions::Draft;
use super::offers::is_offer;
use super::rules::Rules;
use super::scene::{Pack, Scene};
use super::{PriceCheck, PriceNotChecked, Region, WhyNoPrice};

/// A price more than `FACTOR` times higher or lower than agreed was misread, or is for another product.
const FACTOR: u32 = 3;

/// A price that was read on a photo.
struct ReadTag<'a> {
    photo: u32,
    row: u32,
    area: Area,
    seen: Reading,
    sku: &'a str,
    /// Whether this is the agreed price; `None`: no price was agreed.
    ok: Option<bool>,
    /// True if all packs of the product above the tag have a doubtful name.
    is_doubtful: bool,
}

/// All price tags, with their places. Those that several photos show are there several times.
pub fn tags(shelves: &[Option<Shelf>]) -> impl Iterator<Item = (ItemRef, &Tag)> {
    (0..).zip(shelves).flat_map(|(photo, shelf)| {
        let tags = (0..).zip(shelf.iter().flat_map(|shelf| &shelf.tags));
        tags.map(move |(index, tag)| (ItemRef { photo, index }, tag))
    })
}

/// Compares the prices that were read with the agreed ones. Returns apart the agreed prices that could not be checked:
/// no price was read, or a wrong one may be misread or on another product's tag. `moves` has the products that are
/// misplaced.
pub fn checks(
    scene: &Scene,
    photos: &[&Photo],
    rules: &Rules,
    moves: &[Draft],
) -> (Vec<PriceCheck>, Vec<PriceNotChecked>) {
    let readings = readings(scene, rules);
    let right = readings.values().filter(|reading| reading.ok == Some(true));
    let right: BTreeSet<_> = right
        .map(|reading| (reading.photo, reading.row, reading.sku))
        .collect();
    let misplaced: BTreeSet<&str> = moves.iter().map(|draft| draft.sku.as_str()).collect();
    let name = |sku| {
        scene
            .catalogue
            .product(sku)
            .map_or_else(String::new, |product| product.name.clone())
    };
    let (mut checks, mut not_checked) = (Vec::new(), Vec::new());
    let mut skip = |sku, seen: Option<Reading>, why, photo, area| {
        not_checked.extend(rules.price(sku).map(|agreed| PriceNotChecked {
            sku: sku.to_owned(),
            name: name(sku),
            agreed,
            seen: seen.map(|seen| seen.price),
            cents_unread: seen.is_some_and(|seen| seen.cents_unread),
            why,
            region: Region { photo, area },
        }));
    };
    for reading in readings.values() {
        let ReadTag {
            photo,
            row,
            area,
            seen,
            sku,
            ok,
            is_doubtful,
        } = *reading;
        let agreed = rules.price(sku);
        // A wrong price is probably on another product's tag if the same row has a tag with the right price, or if the
        // product is misplaced.
        let of_another = is_doubtful || right.contains(&(photo, row, sku)) || misplaced.contains(sku);
        let is_far =
            agreed.is_some_and(|agreed| agreed.max(seen.price).0 / FACTOR > agreed.min(seen.price).0);
        let offer = ok == Some(false) && Some(seen.price) < agreed && is_offer(photos, photo, area);
        match ok {
            Some(false) if of_another => skip(sku, Some(seen), WhyNoPrice::OtherProduct, photo, area),
            Some(false) if is_far => skip(sku, Some(seen), WhyNoPrice::FarFromAgreed, photo, area),
            Some(true) if seen.cents_unread => skip(sku, Some(seen), WhyNoPrice::NotRead, photo, area),
            _ => checks.push(PriceCheck {
                sku: sku.to_owned(),
                name: name(sku),
                seen: seen.price,
                cents_unread: seen.cents_unread,
                agreed,
                ok: ok.filter(|_| !offer),
                offer,
                photo,
                area,
            }),
        }
    }
    let read: BTreeSet<&str> = readings.values().map(|reading| reading.sku).collect();
    for (sku, facings) in scene.by_sku.iter().filter(|(sku, _)| !read.contains(*sku)) {
        if let Some(pack) = scene.pack(facings[0]) {
            skip(sku, None, WhyNoPrice::NotRead, pack.at.photo, pack.facing.area);
        }
    }
    (checks, not_checked)
}

/// One price reading for each physical tag. If photos show the same tag with different cents, one was misread. The
/// agreed price then wins, because a misreading hardly ever gives exactly that price.
fn readings<'a>(scene: &Scene<'a>, rules: &Rules) -> BTreeMap<ItemRef, ReadTag<'a>> {
    let mut readings: BTreeMap<ItemRef, ReadTag> = BTreeMap::new();
    for (place, tag) in tags(scene.shelves) {
        let Some(seen) = tag.reading() else { continue };
        let Some(sku) = owner(scene, place, |sku| rules.agrees(sku, seen)) else {
            continue;
        };
        let is_above = |pack: &&Pack| pack.facing.tag == Some(place.index) && pack.sku == Some(sku);
        let mut above = scene.packs[place.photo as usize].iter().filter(is_above);
        let reading = ReadTag {
            photo: place.photo,
            row: tag.row,
            area: tag.area,
            seen,
            sku,
            ok: rules.agrees(sku, seen),
            is_doubtful: above.all(|pack| scene.is_doubtful(pack)),
        };
        let counted = tag.duplicate_of.unwrap_or(place);
        let rank = |reading: &ReadTag| {
            (
                !reading.seen.cents_unread,
                reading.ok == Some(true),
                reading.photo == counted.photo,
            )
        };
        match readings.get_mut(&counted) {
            Some(best) if rank(best) >= rank(&reading) => {}
            Some(best) => *best = reading,
            None => _ = readings.insert(counted, reading),
        }
    }
    readings
}

/// The product that a price tag is for. Facings are assigned to the nearest tag, which may be a neighbour's. So this
/// prefers a product whose agreed price is on the tag, and then the product with the most facings. `None`: that product
/// was not recognised, or the tag has no facings.
fn owner<'a>(scene: &Scene<'a>, tag: ItemRef, agrees: impl Fn(&str) -> Option<bool>) -> Option<&'a str> {
    let mut products: BTreeMap<Option<&str>, u32> = BTreeMap::new();
    for pack in &scene.packs[tag.photo as usize] {
        if pack.facing.tag == Some(tag.index) {
            *products.entry(pack.sku).or_default() += 1;
        }
    }
    let rank =
        |(sku, facings): &(Option<&str>, u32)| (sku.and_then(&agrees) == Some(true), *facings, sku.is_none());
    products.into_iter().max_by_key(rank)?.0
}
