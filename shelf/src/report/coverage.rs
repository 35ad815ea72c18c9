//! Which products the photos would show if they were in the store. Start with [`Coverage::why_not`].

use std::collections::{BTreeMap, BTreeSet};

use crate::catalogue::Product;

use super::planogram::Fit;
use super::rules::Rules;
use super::scene::Scene;
use super::{Retake, WhyNotChecked};

/// Decides whether a product that no photo shows may be reported as missing.
pub struct Coverage<'a> {
    /// False while photos wait or more may come.
    complete: bool,
    /// Categories that may be on photos that the rep must take again. `None`: any category.
    hidden: Option<BTreeSet<&'a str>>,
    photographed: BTreeSet<&'a str>,
    fits: &'a [Fit<'a>],
}

impl<'a> Coverage<'a> {
    pub fn new(
        scene: &Scene<'a>,
        rules: &Rules,
        fits: &'a [Fit<'a>],
        complete: bool,
        retakes: &[Retake],
    ) -> Coverage<'a> {
        Coverage {
            complete,
            hidden: hidden(scene, retakes),
            photographed: photographed(scene, rules),
            fits,
        }
    }

    /// Why the report must not call this product missing even if no photo shows it. `None`: the report may do so.
    pub fn why_not(&self, product: &Product) -> Option<WhyNotChecked> {
        let category = product.category.as_str();
        if !self.complete {
            return Some(WhyNotChecked::PhotosMissing);
        }
        if self
            .hidden
            .as_ref()
            .is_none_or(|hidden| hidden.contains(category))
        {
            return Some(WhyNotChecked::RetakeNeeded);
        }
        // If planograms that match the photos list the product, one of the bays where they place it must be on the
        // photos. Otherwise the product's category must have been photographed.
        let planned = self
            .fits
            .iter()
            .filter_map(|fit| Some(fit.compares(fit.place_of(&product.sku)?)));
        let photographed = planned
            .max()
            .unwrap_or_else(|| self.photographed.contains(category));
        (!photographed).then_some(WhyNotChecked::CategoryNotPhotographed)
    }
}

/// The product categories on photos that still need a retake. `None` if such a photo has no known category, because it
/// may then show any.
fn hidden<'a>(scene: &Scene<'a>, retakes: &[Retake]) -> Option<BTreeSet<&'a str>> {
    let mut hidden = BTreeSet::new();
    for retake in retakes.iter().filter(|retake| retake.may_hide()) {
        let packs = &scene.packs[retake.photo as usize];
        // Either all facings of a photo have a category, or none has.
        packs.first()?.category?;
        hidden.extend(packs.iter().filter_map(|pack| pack.category));
    }
    Some(hidden)
}

/// The categories that count as photographed: those with at least as many different products seen as must-stock
/// products missing. With fewer seen, the photos more likely show another category plus a stray or misread product.
fn photographed<'a>(scene: &Scene<'a>, rules: &Rules) -> BTreeSet<&'a str> {
    let mut seen: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for pack in scene.counted() {
        if let (Some(category), Some(product)) = (pack.category, pack.sku.or(pack.brand)) {
            seen.entry(category).or_default().insert(product);
        }
    }
    let mut missing: BTreeMap<&str, usize> = BTreeMap::new();
    for sku in rules
        .must_stock
        .keys()
        .filter(|sku| scene.facings(sku).is_empty())
    {
        if let Some(product) = scene.catalogue.product(sku) {
            *missing.entry(&product.category).or_default() += 1;
        }
    }
    let plausible = |(category, seen): &(&str, BTreeSet<&str>)| {
        missing.get(category).is_none_or(|missing| *missing <= seen.len())
    };
    seen.into_iter()
        .filter(plausible)
        .map(|(category, _)| category)
        .collect()
}
