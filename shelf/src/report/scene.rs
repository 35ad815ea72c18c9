//! What the photos of a visit show, with what the catalogue says about it. Start with [`Scene`].

use std::collections::BTreeMap;

use crate::catalogue::{Catalogue, Product};
use crate::price::Price;
use crate::shelf::{Facing, ItemRef, Shelf};

use super::layout::Layout;
use super::panorama::Panoramas;
use super::recognition::Recognition;
use super::unknown::SURE;

/// Everything on the photos of a visit.
pub struct Scene<'a> {
    pub catalogue: &'a Catalogue,
    pub shelves: &'a [Option<Shelf>],
    pub recognition: &'a Recognition,
    /// For each photo its facings, in the order of [`Shelf::facings`].
    pub packs: Vec<Vec<Pack<'a>>>,
    /// The facings of each product, without duplicates from overlapping photos. Facings of unknown products are left
    /// out.
    pub by_sku: BTreeMap<&'a str, Vec<ItemRef>>,
    pub layout: Layout<'a>,
    pub panoramas: &'a Panoramas,
}

/// A facing with what the catalogue says about its product.
#[derive(Clone, Copy, Debug)]
pub struct Pack<'a> {
    pub at: ItemRef,
    pub facing: &'a Facing,
    /// The product's number: as recognised, or else as planned for this place. `None`: not known.
    pub sku: Option<&'a str>,
    /// `None`: the product is not known, or the catalogue does not have it.
    pub product: Option<&'a Product>,
    pub brand: Option<&'a str>,
    pub manufacturer: Option<&'a str>,
    /// The category on whose shelf the facing stands: that of its product or brand, else that of the nearest facing on
    /// the joined photos whose category is known. `None`: none is.
    pub category: Option<&'a str>,
}

impl<'a> Scene<'a> {
    /// Looks up all facings in the catalogue. If a facing's product was not recognised from its pack, `planned` may
    /// supply the SKU that a planogram has for that place.
    pub fn new(
        shelves: &'a [Option<Shelf>],
        recognition: &'a Recognition,
        catalogue: &'a Catalogue,
        planned: &BTreeMap<ItemRef, &'a str>,
        layout: Layout<'a>,
        panoramas: &'a Panoramas,
    ) -> Scene<'a> {
        let mut products: BTreeMap<&str, Option<&Product>> = BTreeMap::new();
        let mut packs: Vec<Vec<Pack>> = Vec::with_capacity(shelves.len());
        for (photo, shelf) in (0..).zip(shelves) {
            let facings = shelf.iter().flat_map(|shelf| &shelf.facings);
            let look_up = |(index, facing): (u32, &'a Facing)| {
                let at = ItemRef { photo, index };
                let sku = facing.sku.as_deref().or_else(|| planned.get(&at).copied());
                let product =
                    sku.and_then(|sku| *products.entry(sku).or_insert_with(|| catalogue.product(sku)));
                Pack::new(at, facing, sku, product)
            };
            packs.push((0..).zip(facings).map(look_up).collect());
        }
        add_brands(&mut packs, catalogue);
        packs.iter_mut().for_each(|photo| spread_categories(photo));
        // A photo on which recognition has failed may show anything.
        let is_clear = |photo: u32| {
            !recognition.is_poor(photo)
                && shelves[photo as usize]
                    .as_ref()
                    .is_some_and(|shelf| shelf.faults.is_empty())
        };
        borrow_categories(&mut packs, panoramas, catalogue, is_clear);
        let mut by_sku: BTreeMap<&str, Vec<ItemRef>> = BTreeMap::new();
        for pack in packs.iter().flatten().filter(|pack| pack.counts()) {
            if let Some(sku) = pack.sku {
                by_sku.entry(sku).or_default().push(pack.at);
            }
        }
        Scene {
            catalogue,
            shelves,
            recognition,
            packs,
            by_sku,
            layout,
            panoramas,
        }
    }

    /// The facings of a product, without duplicates from overlapping photos.
    pub fn facings(&self, sku: &str) -> &[ItemRef] {
        self.by_sku.get(sku).map_or(&[], Vec::as_slice)
    }

    pub fn pack(&self, place: ItemRef) -> Option<&Pack<'a>> {
        self.packs.get(place.photo as usize)?.get(place.index as usize)
    }

    /// All facings on the photos, without duplicates from overlapping photos.
    pub fn counted(&self) -> impl Iterator<Item = &Pack<'a>> {
        self.packs.iter().flatten().filter(|pack| pack.counts())
    }

    /// True if the pack's name is too uncertain to ask the rep for a move or another price.
    pub fn is_doubtful(&self, pack: &Pack) -> bool {
        let photo = pack.at.photo;
        pack.facing.confidence < SURE
            && (self.recognition.used_pictures(photo) || self.recognition.is_poor(photo))
    }

    /// The price on the tag that belongs to a facing.
    pub fn price(&self, pack: &Pack) -> Option<Price> {
        let shelf = self.shelves.get(pack.at.photo as usize)?.as_ref()?;
        shelf.tags.get(pack.facing.tag? as usize)?.price
    }
}

impl<'a> Pack<'a> {
    fn new(at: ItemRef, facing: &'a Facing, sku: Option<&'a str>, product: Option<&'a Product>) -> Pack<'a> {
        let text = |of: fn(&Product) -> &String| product.and_then(|product| known(of(product)));
        Pack {
            at,
            facing,
            sku,
            product,
            brand: text(|product| &product.brand).or(facing.brand.as_deref()),
            manufacturer: text(|product| &product.manufacturer),
            category: product
                .map(|product| product.category.as_str())
                .or(facing.category.as_deref()),
        }
    }

    pub fn counts(&self) -> bool {
        self.facing.duplicate_of.is_none()
    }
}

fn known(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// Adds manufacturer and category to facings that count for a brand and have no product. Copies both from a product of
/// that brand, preferably a candidate or a product on the photos.
fn add_brands<'a>(packs: &mut [Vec<Pack<'a>>], catalogue: &'a Catalogue) {
    let all = || packs.iter().flatten();
    let mut brands: BTreeMap<&str, Option<&Product>> = all()
        .filter(|pack| pack.product.is_none())
        .filter_map(|pack| Some((pack.facing.counted_brand()?.0, None)))
        .collect();
    let mut missing = brands.len();
    for product in all().filter_map(|pack| pack.product).chain(&catalogue.products) {
        if missing == 0 {
            break;
        }
        if let Some(found @ None) = brands.get_mut(product.brand.as_str()) {
            *found = Some(product);
            missing -= 1;
        }
    }
    for pack in packs.iter_mut().flatten().filter(|pack| pack.product.is_none()) {
        let Some((brand, _)) = pack.facing.counted_brand() else {
            continue;
        };
        let mut candidates = pack
            .facing
            .candidates
            .iter()
            .filter_map(|one| catalogue.product(&one.sku));
        if let Some(product) = candidates.find(|one| one.brand == brand).or(brands[brand]) {
            pack.manufacturer = known(&product.manufacturer);
            // A guess must not make a category count as photographed.
            pack.category = pack.brand.map(|_| product.category.as_str());
        }
    }
}

/// Gives each facing without a category the category of the nearest facing that has one. Looks on the same row first,
/// then on the nearest row.
fn spread_categories(photo: &mut [Pack]) {
    let sources: Vec<Pack> = photo
        .iter()
        .copied()
        .filter(|pack| pack.category.is_some())
        .collect();
    for pack in photo.iter_mut().filter(|pack| pack.category.is_none()) {
        let nearest = sources.iter().min_by_key(|source| {
            let [x, source_x] = [pack, *source].map(|pack| pack.facing.area.centre().0);
            (pack.facing.row.abs_diff(source.facing.row), x.abs_diff(source_x))
        });
        pack.category = nearest.and_then(|source| source.category);
    }
}

/// Gives a photo of nothing but unknown packs the category of the nearest pack on its panorama, or else the catalogue's
/// only one. Otherwise a competitor's bay would count only if the rep got one of our packs onto the same photo.
fn borrow_categories<'a>(
    packs: &mut [Vec<Pack<'a>>],
    panoramas: &Panoramas,
    catalogue: &'a Catalogue,
    is_clear: impl Fn(u32) -> bool,
) {
    let lacks = |photo: &[Pack]| {
        photo
            .first()
            .is_some_and(|pack| pack.category.is_none() && is_clear(pack.at.photo))
    };
    if !packs.iter().any(|photo| lacks(photo)) {
        return;
    }
    let mut categories = catalogue.products.iter().map(|product| product.category.as_str());
    let only = categories
        .next()
        .filter(|first| categories.all(|other| other == *first));
    let place = |pack: &Pack| panoramas.locate(pack.at.photo, pack.facing.area);
    let sources = Vec::from_iter(
        packs
            .iter()
            .flatten()
            .filter_map(|pack| Some((pack.category?, place(pack)?))),
    );
    for photo in packs.iter_mut().filter(|photo| lacks(photo)) {
        let Some((panorama, middle)) = place(&photo[photo.len() / 2]) else {
            continue;
        };
        let joined = sources.iter().filter(|(_, (other, _))| *other == panorama);
        let category = joined
            .min_by_key(|(_, (_, area))| area.distance(middle))
            .map(|(category, _)| *category);
        photo
            .iter_mut()
            .for_each(|pack| pack.category = category.or(only));
    }
}
