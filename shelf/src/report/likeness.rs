//! Weighs the evidence that a must-stock product is among the packs. Start with [`Likeness`].
//!
//! A product on the store's must-stock list is likelier to stand on its shelves than any other of the catalogue. So the
//! list is a prior: it decides between candidates that the pictures leave open.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::catalogue::Catalogue;
use crate::shelf::{Candidate, Facing, Shelf};
use crate::visit::Photo;

use super::Region;
use super::recognition::Method;
use super::rules::Rules;

/// How many times likelier a must-stock product is than another candidate, at most. It is less if the list has a large
/// part of the catalogue, because it then says little.
const PRIOR_MOST: f64 = 4.0;
/// A product is present if a pack is this product with at least this probability, in percent.
const PRESENT: u8 = 50;
/// A pack comes near a product from this probability on, in percent.
pub const NEAR: u8 = 5;
/// Maximum number of places in a question.
const PLACES_MAX: usize = 3;

/// For each product, the packs that look like it, the likeliest first.
pub struct Likeness(BTreeMap<String, Vec<Lookalike>>);

/// A pack that may be a certain product.
struct Lookalike {
    percent: u8,
    region: Region,
    /// The pack's row and its best candidate. Packs of one photo that agree in both are probably one product.
    run: (u32, String),
    is_duplicate: bool,
}

impl Likeness {
    /// Applies the prior to all packs that were compared with pictures, and names those that it settles.
    pub fn weigh(
        photos: &[&Photo],
        shelves: &mut [Option<Shelf>],
        catalogue: &Catalogue,
        rules: &Rules,
    ) -> Likeness {
        let prior = prior(catalogue, rules);
        let mut products: BTreeMap<String, Vec<Lookalike>> = BTreeMap::new();
        for (photo, shelf) in (0..).zip(shelves) {
            for facing in shelf.iter_mut().flat_map(|shelf| &mut shelf.facings) {
                if Method::of(photos[photo as usize]) == Some(Method::Pictures) {
                    apply(prior, facing, catalogue, rules);
                }
                for Candidate { sku, percent } in &facing.candidates {
                    products.entry(sku.clone()).or_default().push(Lookalike {
                        percent: *percent,
                        region: Region {
                            photo,
                            area: facing.area,
                        },
                        run: (facing.row, facing.candidates[0].sku.clone()),
                        is_duplicate: facing.duplicate_of.is_some(),
                    });
                }
            }
        }
        for packs in products.values_mut() {
            packs.sort_by_key(|pack| (Reverse(pack.percent), pack.is_duplicate));
        }
        Likeness(products)
    }

    /// The probability of the pack that is most like the product, in percent.
    pub fn best(&self, sku: &str) -> u8 {
        self.of(sku).first().map_or(0, |pack| pack.percent)
    }

    pub fn is_present(&self, sku: &str) -> bool {
        self.best(sku) >= PRESENT
    }

    /// Where the rep should look for the product. Equal neighbours of a place come after all other packs.
    pub fn places(&self, sku: &str) -> Vec<Region> {
        let mut runs = BTreeSet::new();
        let packs = self.of(sku).iter().filter(|pack| !pack.is_duplicate);
        let (first, neighbours): (Vec<_>, Vec<_>) =
            packs.partition(|pack| runs.insert((pack.region.photo, &pack.run)));
        let packs = first.into_iter().chain(neighbours).take(PLACES_MAX);
        packs.map(|pack| pack.region).collect()
    }

    fn of(&self, sku: &str) -> &[Lookalike] {
        self.0.get(sku).map_or(&[], Vec::as_slice)
    }
}

/// The factor for the odds of must-stock products: from 1 to [`PRIOR_MOST`].
fn prior(catalogue: &Catalogue, rules: &Rules) -> f64 {
    let pictured = catalogue.products.iter().filter(|one| !one.pictures.is_empty());
    let (listed, all) = pictured.fold((0, 0), |(listed, all), product| {
        let is_listed = rules.must_stock.contains_key(product.sku.as_str());
        (listed + u32::from(is_listed), all + 1)
    });
    (f64::from(all) / f64::from(listed.max(1))).clamp(1.0, PRIOR_MOST)
}

/// Multiplies the odds of a pack's must-stock candidates by `prior`. If one of them is then likely enough, it names the
/// pack.
fn apply(prior: f64, facing: &mut Facing, catalogue: &Catalogue, rules: &Rules) {
    let is_listed = |one: &Candidate| rules.must_stock.contains_key(one.sku.as_str());
    let listed = facing.candidates.iter().filter(|one| is_listed(one));
    let listed: f64 = listed.map(|one| f64::from(one.percent) / 100.0).sum();
    let total = 1.0 + (prior - 1.0) * listed.min(1.0);
    for one in &mut facing.candidates {
        let factor = if is_listed(one) { prior } else { 1.0 };
        one.percent = (f64::from(one.percent) * factor / total).round().min(100.0) as u8;
    }
    facing.candidates.sort_by_key(|one| Reverse(one.percent));
    let best = facing.candidates.first();
    let best = best.filter(|best| is_listed(best) && best.percent >= PRESENT);
    // A pack that had this name before keeps its confidence, which needs no prior.
    if let Some(Candidate { sku, percent }) = best
        .filter(|best| facing.sku.as_ref() != Some(&best.sku))
        .cloned()
    {
        name(facing, &sku, percent, catalogue);
    }
}

/// Gives a pack this product and its brand.
pub fn name(facing: &mut Facing, sku: &str, confidence: u8, catalogue: &Catalogue) {
    let brand = catalogue.product(sku).map(|product| product.brand.clone());
    facing.brand = brand.filter(|brand| !brand.is_empty());
    facing.sku = Some(sku.to_owned());
    facing.confidence = confidence;
}
