//! Weighs the evidence that a must-stock product is among the packs. Start with [`Likeness`].
//!
//! A product on the store's must-stock list is likelier to stand on its shelves than any other of the catalogue. So the
//! list is a prior: it decides between candidates that the pictures leave open. The store's last visit then shifts the
//! doubt that is left, and names nothing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::naming::verdict::NAMED;
use crate::read::Index;
use crate::shelf::{Candidate, Facing, Shelf};
use crate::visit::Photo;

use super::Region;
use super::recognition::Method;
use super::rules::Rules;
use super::unknown::SURE;

/// How many times likelier a must-stock product is than another candidate, at most. It is less if the list has a large
/// part of the catalogue, because it then says little.
const PRIOR_MOST: f64 = 4.0;
/// A must-stock product names a pack from this probability on, in percent.
const PRESENT: u8 = 60;
/// It also needs this fraction of its family's probability. The list does not say which size stands here.
const OF_FAMILY: f64 = 0.75;
/// The factors for the odds of a product that the store had at its last visit, and of one that it lacked.
const HAD: f64 = 3.0;
const LACKED: f64 = 0.3;
/// The last visit may have made the same mistake. So it raises no confidence above this, in percent.
const RECALLED_MOST: u8 = 85;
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
    /// The product's family, if the pack is sure only as that.
    family: Option<String>,
}

impl Likeness {
    /// Applies the prior to all packs that were compared with pictures, and names those that it settles. `last` is
    /// [`Visit::last`](crate::visit::Visit::last).
    pub fn weigh(
        photos: &[&Photo],
        shelves: &mut [Option<Shelf>],
        index: &Index,
        rules: &Rules,
        last: &BTreeMap<String, bool>,
    ) {
        let prior = prior(index, rules);
        let families: BTreeSet<_> = rules.must_stock.keys().map(|sku| index.family(sku)).collect();
        let prior = |sku: &str| {
            if families.contains(&index.family(sku)) {
                prior
            } else {
                1.0
            }
        };
        for (photo, shelf) in photos.iter().zip(shelves) {
            if Method::of(photo) == Some(Method::Pictures) {
                for facing in shelf.iter_mut().flat_map(|shelf| &mut shelf.facings) {
                    weigh(facing, prior);
                    name_listed(facing, index, rules);
                    recall(facing, index, last);
                }
            }
        }
    }

    /// Gathers the candidates of packs that were [weighed](Likeness::weigh).
    pub fn new(shelves: &[Option<Shelf>], index: &Index) -> Likeness {
        let mut products: BTreeMap<String, Vec<Lookalike>> = BTreeMap::new();
        for (photo, shelf) in (0..).zip(shelves) {
            for facing in shelf.iter().flat_map(|shelf| &shelf.facings) {
                for Candidate { sku, percent } in &facing.candidates {
                    products.entry(sku.clone()).or_default().push(Lookalike {
                        percent: *percent,
                        region: Region {
                            photo,
                            area: facing.area,
                        },
                        run: (facing.row, facing.candidates[0].sku.clone()),
                        is_duplicate: facing.duplicate_of.is_some(),
                        family: facing
                            .family
                            .clone()
                            .filter(|family| index.family(sku) == Some(family)),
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

    /// The product's family, if a pack is sure only as that.
    pub fn family(&self, sku: &str) -> Option<String> {
        self.of(sku).iter().find_map(|pack| pack.family.clone())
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
fn prior(index: &Index, rules: &Rules) -> f64 {
    let listed = rules
        .must_stock
        .keys()
        .filter_map(|sku| index.catalogue().product(sku));
    let listed = listed.filter(|one| !one.pictures.is_empty()).count();
    (index.pictured as f64 / listed.max(1) as f64).clamp(1.0, PRIOR_MOST)
}

/// Multiplies the odds of each of a pack's candidates by its factor.
fn weigh(facing: &mut Facing, factor: impl Fn(&str) -> f64) {
    let none = (100.0 - sum(facing, |_| 1.0)).max(0.0);
    let total = none + sum(facing, &factor);
    for one in &mut facing.candidates {
        one.percent = (100.0 * f64::from(one.percent) * factor(&one.sku) / total).round() as u8;
    }
    facing.candidates.sort_by_key(|one| Reverse(one.percent));
}

/// The sum of the percentages of a pack's candidates, each times its factor.
fn sum(facing: &Facing, factor: impl Fn(&str) -> f64) -> f64 {
    facing
        .candidates
        .iter()
        .map(|one| f64::from(one.percent) * factor(&one.sku))
        .sum()
}

/// Gives a pack the must-stock product or the family that the prior has made likely enough. Such a name is never sure.
fn name_listed(facing: &mut Facing, index: &Index, rules: &Rules) {
    let (Some(best), Some(family)) = (facing.candidates.first().cloned(), facing.likeliest_family(index))
    else {
        return;
    };
    let is_likely =
        best.percent >= PRESENT && f64::from(best.percent) >= OF_FAMILY * f64::from(family.percent);
    // A pack that had its name before keeps its confidence, which needs no prior.
    if is_likely && rules.must_stock.contains_key(best.sku.as_str()) && facing.sku.as_ref() != Some(&best.sku)
    {
        facing.name(&best.sku, best.percent.min(SURE - 1), index);
    } else if facing.sku.is_none() && facing.family.is_none() && family.percent >= NAMED {
        facing.unname(NAMED, index);
        if facing.family.is_some() {
            facing.confidence = family.percent.min(SURE - 1);
        }
    }
}

/// Weighs a pack's candidates by the last visit. That changes their order and a name's confidence, and may take the name.
fn recall(facing: &mut Facing, index: &Index, last: &BTreeMap<String, bool>) {
    if !facing.candidates.iter().any(|one| last.contains_key(&one.sku)) {
        return;
    }
    let named = |facing: &Facing| sum(facing, |sku| f64::from(facing.sku.as_deref() == Some(sku)));
    let factor = |sku: &str| last.get(sku).map_or(1.0, |had| if *had { HAD } else { LACKED });
    // The candidates gain nothing together: the past says which of them it is, and not that it is one of them.
    let (before, gain) = (
        named(facing),
        (sum(facing, factor) / sum(facing, |_| 1.0)).max(1.0),
    );
    weigh(facing, |sku| factor(sku) / gain);
    if before > 0.0 {
        let confidence = (f64::from(facing.confidence) * named(facing) / before).round() as u8;
        facing.confidence = confidence.min(facing.confidence.max(RECALLED_MOST));
        if facing.confidence < PRESENT {
            facing.unname(NAMED, index);
        }
    }
}
