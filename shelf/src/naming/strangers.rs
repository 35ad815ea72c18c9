//! Allows for packs that no picture shows, which would otherwise count for the most similar brand that has one. A catalogue
//! may lack the competitors, or most of its pictures. Start with [`Strangers`].

use std::collections::{BTreeMap, BTreeSet};

use super::belief::Belief;
use crate::catalogue::Product;
use crate::ramp::ramp;
use crate::read::Index;
use crate::visit::Visit;

/// On a shelf of listed products, up to the first fraction of the packs match no picture. From the second on, most of such
/// packs are strangers.
const UNMATCHED: (f64, f64) = (0.35, 0.55);
/// A match is perfect from this probability on.
const PERFECT: f64 = 0.99;
/// If all other matches were perfect, a pack's distance from that would count this many times more.
const STRICTER: f64 = 3.0;
/// A category's pictures are thin if more than the first fraction of its products has none, and fully so from the second on.
const UNPICTURED: (f64, f64) = (0.35, 0.75);
/// A match then loses this much evidence, as the logarithm of a factor for its odds.
const THIN: f64 = 1.2;

/// What a visit's photos and the catalogue say about such packs.
pub struct Strangers<'a> {
    /// From 0 to 1: how surely a pack that matches no picture is of a brand that the catalogue lacks.
    pub likelihood: f64,
    /// The fraction of the matches that are perfect.
    perfect: f64,
    /// For the categories of the matches, from 0 to 1: how thin their pictures are.
    thin: BTreeMap<&'a str, f64>,
}

impl<'a> Strangers<'a> {
    /// `pictures` says of each pack what it may be by its picture alone.
    pub fn new(index: &Index, visit: &Visit, pictures: &[&Belief<'a>]) -> Strangers<'a> {
        let listed = Vec::from_iter(pictures.iter().map(|belief| belief.probability(|_| true)));
        let [all, matched, perfect] =
            [0.0, 0.5, PERFECT].map(|least| listed.iter().filter(|pack| **pack >= least).count() as f64);
        let is_known = |product: &Product| !product.own && !product.pictures.is_empty();
        let unmatched = if index.catalogue().products.iter().any(is_known) {
            0.0
        } else {
            (all - matched) / all.max(1.0)
        };
        Strangers {
            thin: thin(index, visit, pictures),
            likelihood: ramp(unmatched, UNMATCHED),
            perfect: perfect / matched.max(1.0),
        }
    }

    /// On photos so clear that listed packs match perfectly, a fair match is a lookalike. So it often is among
    /// thin pictures, where the pack's own product could not compete.
    pub fn discount(&self, picture: &mut Belief<'_>) {
        let odds = |probability: f64| probability / (1.0 - probability);
        let lacking = odds(picture.probability(|_| true).clamp(0.5, PERFECT)) / odds(PERFECT);
        let thin = |product: &Product| self.thin.get(&*product.category).copied().unwrap_or(0.0);
        picture
            .weigh(|product| STRICTER * self.likelihood * self.perfect * lacking.ln() - THIN * thin(product));
    }
}

fn thin<'a>(index: &Index, visit: &Visit, pictures: &[&Belief<'a>]) -> BTreeMap<&'a str, f64> {
    let matches = || {
        pictures
            .iter()
            .flat_map(|belief| belief.iter())
            .map(|(product, _)| product)
    };
    // A recogniser that proposes a product without a picture has compared names, so all products could compete.
    if matches().any(|product| !visit.has_picture(product)) {
        return BTreeMap::new();
    }
    let rated = |category: &'a str| {
        let products = index.products_of([category]);
        let without = products.iter().filter(|product| !visit.has_picture(product));
        (
            category,
            ramp(without.count() as f64 / products.len().max(1) as f64, UNPICTURED),
        )
    };
    BTreeSet::from_iter(matches().map(|product| &*product.category))
        .into_iter()
        .map(rated)
        .collect()
}
