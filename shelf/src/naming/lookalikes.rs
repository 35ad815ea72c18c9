//! Allows for what a recogniser cannot see: a pack that matches a picture may be another size of that design, a product
//! without a picture, or one that the catalogue lacks. Start with [`Lookalikes`].

use std::collections::{BTreeMap, BTreeSet};

use super::belief::Belief;
use super::weights::{UNLISTED, UNPICTURED_BRAND, UNPICTURED_SIZE, WITHIN_FAMILY};
use crate::catalogue::Product;
use crate::read::Index;
use crate::visit::Visit;

/// At most this many products of a family join the candidates of a pack.
const RELATIVES_MAX: usize = 8;

/// Knows which products have a picture: a pack shot or a learnt one.
pub struct Lookalikes<'a> {
    index: &'a Index,
    visit: &'a Visit,
    /// For each brand, how many of its products have only learnt pictures.
    only_taught: BTreeMap<&'a str, usize>,
}

impl<'a> Lookalikes<'a> {
    pub fn new(index: &'a Index, visit: &'a Visit) -> Lookalikes<'a> {
        let mut only_taught = BTreeMap::new();
        for product in visit
            .taught
            .iter()
            .filter_map(|sku| index.catalogue().product(sku))
        {
            *only_taught.entry(product.brand.as_str()).or_default() +=
                usize::from(product.pictures.is_empty());
        }
        Lookalikes {
            index,
            visit,
            only_taught,
        }
    }

    /// Shares the probability of each family more evenly among its products. A picture shows a design, and hardly a size.
    pub fn spread(&self, belief: &Belief<'a>) -> Belief<'a> {
        let (mut all, mut families) = (Vec::new(), BTreeSet::new());
        for (best, most) in belief.iter() {
            let family = self.index.family(&best.sku);
            if !families.insert(family) {
                continue;
            }
            let mut members: Vec<_> = belief
                .iter()
                .filter(|(it, _)| self.index.family(&it.sku) == family)
                .collect();
            let together: f64 = members.iter().map(|(_, probability)| probability).sum();
            let others = self.index.relatives(&best.sku).take(RELATIVES_MAX);
            let others = others.filter(|other| belief.iter().all(|(it, _)| it.sku != other.sku));
            members.extend(others.map(|other| (other, 0.0)));
            for (product, weight) in &mut members {
                let least = if self.visit.has_picture(product) {
                    WITHIN_FAMILY.1
                } else {
                    UNPICTURED_SIZE
                };
                // `max` also replaces the NaN of a family without any probability.
                *weight = (*weight / most).powf(WITHIN_FAMILY.0).max(least);
            }
            let sum: f64 = members.iter().map(|(_, weight)| weight).sum();
            all.extend(
                members
                    .into_iter()
                    .map(|(product, weight)| (product, together * weight / sum)),
            );
        }
        Belief::new(all.into_iter())
    }

    /// The probability that a pack is this product and no lookalike of its brand, if all evidence says that it is. Equal
    /// neighbours and further photos repeat such a mistake, so nothing raises it.
    pub fn ceiling(&self, product: &Product) -> f64 {
        (1.0 - UNLISTED) * (1.0 - UNPICTURED_BRAND * self.unpictured(product).sqrt())
    }

    /// The fraction of the products of its brand that have no picture.
    pub fn unpictured(&self, product: &Product) -> f64 {
        let (without, all) = self.index.without_pack_shot(&product.brand);
        (without - self.only_taught.get(product.brand.as_str()).unwrap_or(&0)) as f64 / all as f64
    }
}
