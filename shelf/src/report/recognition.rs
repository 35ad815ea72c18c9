//! Judges how well the packs on each photo were recognised. Start with [`Recognition::new`].

use crate::catalogue::Product;
use crate::shelf::{Facing, Fault, Shelf};
use crate::visit::{Outcome, Photo};

/// A visit needs a product or brand for at least this percentage of its facings. The bound is low, because a catalogue
/// may have only the customer's own products.
const NAMED_LEAST: usize = 5;
/// A photo needs at least this percentage of [settled](is_settled) facings.
const SETTLED_LEAST: usize = 50;
/// A pack matches no picture if its best candidate has less than this probability, in percent.
const NO_MATCH_BELOW: u8 = 25;

/// How the packs of a photo were found and named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Only words were read. A pack without readable words was not even found.
    Words,
    /// A detector found the packs. Its classes or the words on the packs name them.
    Detector,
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
        Some(match () {
            () if seen.gallery.is_some() => Method::Pictures,
            () if seen.objects.is_empty() => Method::Words,
            () => Method::Detector,
        })
    }
}

impl Recognition {
    /// `shelves` holds what was recognised on `photos`.
    pub fn new(photos: &[&Photo], shelves: &[Option<Shelf>]) -> Recognition {
        let methods: Vec<_> = photos.iter().map(|photo| Method::of(photo)).collect();
        let facings = shelves.iter().flatten().flat_map(|shelf| &shelf.facings);
        let names_enough = has_percent(facings, NAMED_LEAST, is_named);
        let mut poor = Vec::new();
        for (photo, (shelf, method)) in (0..).zip(shelves.iter().zip(&methods)) {
            let (Some(shelf), Some(method)) = (shelf, method) else {
                continue;
            };
            let is_poor = if shelf.facings.is_empty() {
                // An empty shelf and a poster need no packs. Nor does one photo of the floor among good ones.
                !names_enough && shelf.gaps.is_empty() && shelf.displays.is_empty()
            } else {
                let is_settled = |facing: &Facing| is_settled(facing, shelf, *method);
                !names_enough || !has_percent(shelf.facings.iter(), SETTLED_LEAST, is_settled)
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

    /// True if packs were compared with a picture of this product.
    pub fn compared(&self, product: &Product) -> bool {
        self.uses(Method::Pictures) && !product.pictures.is_empty()
    }

    /// Removes from poor photos what follows from the packs that were found. A place without a found pack is no gap
    /// there, and the rows are too uncertain to call one cut off.
    pub fn withhold(&self, shelves: &mut [Option<Shelf>]) {
        for photo in &self.poor {
            if let Some(shelf) = &mut shelves[*photo as usize] {
                shelf.gaps.clear();
                shelf.faults.retain(|fault| *fault != Fault::Cropped);
            }
        }
    }
}

pub fn is_named(facing: &Facing) -> bool {
    facing.sku.is_some() || facing.brand.is_some()
}

/// True if the pack is named, or is clearly none of the catalogue's products. Without pictures, a pack is clearly
/// another product if print reads well at its place: the price below it was read.
fn is_settled(facing: &Facing, shelf: &Shelf, method: Method) -> bool {
    is_named(facing)
        || match method {
            Method::Pictures => facing.candidates.iter().all(|one| one.percent < NO_MATCH_BELOW),
            Method::Words | Method::Detector => {
                let tag = facing.tag.and_then(|tag| shelf.tags.get(tag as usize));
                tag.is_some_and(|tag| tag.price.is_some())
            }
        }
}

/// True if there are items, and at least `percent` of them pass the test.
pub fn has_percent<T>(items: impl Iterator<Item = T>, percent: usize, passes: impl Fn(T) -> bool) -> bool {
    let (passed, all) = items.fold((0, 0), |(passed, all), item| {
        (passed + usize::from(passes(item)), all + 1)
    });
    all > 0 && passed * 100 >= all * percent
}
