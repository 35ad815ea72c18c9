//! Judges how well the packs on each photo were recognised. Start with [`Recognition::new`].

use crate::shelf::{Facing, Fault, Shelf};
use crate::visit::{Outcome, Photo, Visit};

/// A visit needs a product or brand for at least this percentage of its facings. The bound is low, because a catalogue
/// may have only the customer's own products.
const NAMED_LEAST: usize = 20;
/// The same with pictures, which tell better that the other packs are none of the catalogue's.
const NAMED_WITH_PICTURES_LEAST: usize = 5;
/// A photo needs at least this percentage of [settled](is_settled) facings.
const SETTLED_LEAST: usize = 50;
/// If only words were read, the facings must cover this percentage of the photo. On rendered shelves they cover 25 to
/// 50 %.
const COVERED_LEAST: f64 = 10.0;
/// If only words were read and no prices, this percentage of the facings must have a product, and there must be
/// [`FACINGS_LEAST`] of them. In shops, words name few packs, and most of those only by their brand.
const PRODUCTS_LEAST: usize = 80;
const FACINGS_LEAST: usize = 6;
/// A pack matches no picture if its best candidate has less than this probability, in percent.
const NO_MATCH_BELOW: u8 = 50;

/// How the packs of a photo were found and named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Only words were read. A pack without readable words was not even found.
    Words,
    /// A detector found the packs. Its classes or the words on the packs name them.
    Detector,
    /// A detector found the packs and compared their looks, but had no pictures of products. Words name the packs.
    Looks,
    /// A detector found the packs, and they were compared with the catalogue's pictures.
    Pictures,
}

/// How far the report can rely on each photo of a visit.
pub struct Recognition {
    /// For each photo; `None`: it was not read.
    methods: Vec<Option<Method>>,
    /// The photos on which too few packs were recognised, in ascending order.
    pub poor: Vec<u32>,
}

impl Method {
    /// `None`: the photo was not read.
    pub fn of(photo: &Photo) -> Option<Method> {
        let Outcome::Seen(seen) = &photo.outcome else {
            return None;
        };
        Some(if seen.gallery.is_some() {
            Method::Pictures
        } else if seen.compares_packs() {
            Method::Looks
        } else if seen.objects.is_empty() {
            Method::Words
        } else {
            Method::Detector
        })
    }
}

impl Recognition {
    /// `shelves` holds what was recognised on `photos`.
    pub fn new(photos: &[&Photo], shelves: &[Option<Shelf>], visit: &Visit) -> Recognition {
        let methods: Vec<_> = photos.iter().map(|photo| Method::of(photo)).collect();
        // A poster or a competitor's stand says nothing about how well the shelves were recognised.
        let shelves = shelves
            .iter()
            .zip(photos)
            .map(|(shelf, photo)| shelf.as_ref().filter(|_| visit.scene_of(photo).is_shelf()));
        let facings = shelves.clone().flatten().flat_map(|shelf| &shelf.facings);
        let has_pictures = methods.contains(&Some(Method::Pictures));
        let least = if has_pictures {
            NAMED_WITH_PICTURES_LEAST
        } else {
            NAMED_LEAST
        };
        let names_enough = has_percent(facings, least, is_named);
        let mut poor = Vec::new();
        for (photo, (shelf, method)) in (0..).zip(shelves.zip(&methods)) {
            let (Some(shelf), Some(method)) = (shelf, method) else {
                continue;
            };
            let is_poor = if shelf.facings.is_empty() {
                // An empty shelf and a poster need no packs. Nor does one photo of the floor among good ones.
                !names_enough && shelf.gaps.is_empty() && shelf.displays.is_empty()
            } else {
                let is_settled = |facing: &Facing| is_settled(facing, shelf, *method);
                !names_enough
                    || !has_percent(shelf.facings.iter(), SETTLED_LEAST, is_settled)
                    || (*method == Method::Words && !is_legible(shelf))
            };
            if is_poor {
                poor.push(photo);
            }
        }
        Recognition { methods, poor }
    }

    pub fn is_poor(&self, photo: u32) -> bool {
        self.poor.binary_search(&photo).is_ok()
    }

    /// True if any photo was read by this method.
    pub fn uses(&self, method: Method) -> bool {
        self.methods.contains(&Some(method))
    }

    pub fn used_pictures(&self, photo: u32) -> bool {
        self.methods.get(photo as usize) == Some(&Some(Method::Pictures))
    }

    /// Removes from poor photos what follows from the packs that were found. A place without a found pack is no gap
    /// there, and the rows are too uncertain to call one cut off. Gaps that the recogniser has seen itself stay.
    pub fn withhold(&self, shelves: &mut [Option<Shelf>]) {
        for photo in &self.poor {
            if let Some(shelf) = &mut shelves[*photo as usize] {
                if matches!(
                    self.methods[*photo as usize],
                    Some(Method::Words | Method::Detector)
                ) {
                    shelf.gaps.clear();
                }
                shelf.faults.retain(|fault| *fault != Fault::Cropped);
            }
        }
    }
}

pub fn is_named(facing: &Facing) -> bool {
    facing.sku.is_some() || facing.brand.is_some()
}

/// True if the pack is named, counts for a brand, or is clearly none of the catalogue's products. Without pictures, a pack
/// is clearly another product if print reads well at its place: the price below it was read.
fn is_settled(facing: &Facing, shelf: &Shelf, method: Method) -> bool {
    is_named(facing)
        || match method {
            Method::Pictures => {
                facing.likeliest_brand.is_some()
                    || facing.candidates.iter().all(|one| one.percent < NO_MATCH_BELOW)
            }
            Method::Words | Method::Detector | Method::Looks => has_price(facing, shelf),
        }
}

fn has_price(facing: &Facing, shelf: &Shelf) -> bool {
    let tag = facing.tag.and_then(|tag| shelf.tags.get(tag as usize));
    tag.is_some_and(|tag| tag.reading().is_some())
}

/// True if words alone have found nearly all packs. Nothing counts those that they missed. But where even the small
/// print of prices or varieties was read all over the shelf, no pack is without a readable word.
fn is_legible(shelf: &Shelf) -> bool {
    let facings = || shelf.facings.iter();
    let size = |facing: &Facing| f64::from(facing.area.width()) * f64::from(facing.area.height());
    let covered: f64 = facings().map(size).sum();
    let has_prices = has_percent(facings(), SETTLED_LEAST, |facing| has_price(facing, shelf));
    let has_products = has_percent(facings(), PRODUCTS_LEAST, |facing| facing.sku.is_some());
    100.0 * covered >= COVERED_LEAST * f64::from(shelf.width) * f64::from(shelf.height)
        && (has_prices || (has_products && shelf.facings.len() >= FACINGS_LEAST))
}

/// True if there are items, and at least `percent` of them pass the test.
pub fn has_percent<T>(items: impl Iterator<Item = T>, percent: usize, passes: impl Fn(T) -> bool) -> bool {
    let (passed, all) = items.fold((0, 0), |(passed, all), item| {
        (passed + usize::from(passes(item)), all + 1)
    });
    all > 0 && passed * 100 >= all * percent
}
