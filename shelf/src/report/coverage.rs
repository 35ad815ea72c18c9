//! Which products the photos would show if they were in the store. Start with [`Coverage::of`].

use std::collections::{BTreeMap, BTreeSet};

use crate::catalogue::Product;

use super::planogram::Fit;
use super::rules::Rules;
use super::scene::Scene;
use super::{Retake, Sections};

/// A category is on the photos, and is no stray or misnamed product, if it has this many different products there.
const PRODUCTS_LEAST: usize = 2;
/// One product is enough if its category has this many facings, with the unknown ones beside it.
const FACINGS_LEAST: usize = 6;

/// How well the photos cover the place of a product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cover {
    /// Photos wait, or more may come.
    Incomplete,
    /// The product may be on a photo that the rep must take again.
    Retake,
    /// The product may be on a photo on which too few packs were recognised.
    Poor,
    /// Its shelf was not photographed.
    Elsewhere,
    /// Its category is on the photos, but most of the category's must-stock products were not seen. They may stand in
    /// another bay.
    Partly,
    /// It has neither a category nor a planned place, so its shelf may be any.
    NoCategory,
    /// Its shelf was photographed.
    Whole,
}

/// Knows which shelves the photos of a visit cover.
pub struct Coverage<'a> {
    /// False while photos wait or more may come.
    complete: bool,
    /// Categories that may be on photos that the rep must take again. `None`: any category.
    hidden: Option<BTreeSet<&'a str>>,
    /// True if too few packs were recognised on a photo that no other will replace.
    has_poor: bool,
    categories: BTreeMap<&'a str, Cover>,
    fits: &'a [Fit<'a>],
    sections: &'a Sections,
}

impl<'a> Coverage<'a> {
    pub fn new(
        scene: &Scene<'a>,
        rules: &Rules,
        fits: &'a [Fit<'a>],
        complete: bool,
        retakes: &[Retake],
        sections: &'a Sections,
    ) -> Coverage<'a> {
        let is_spoilt = |photo: &u32| retakes.iter().any(|one| one.photo == *photo && one.is_spoilt());
        Coverage {
            complete,
            hidden: hidden(scene, retakes),
            has_poor: !scene.recognition.poor.iter().all(is_spoilt),
            categories: categories(scene, rules),
            fits,
            sections,
        }
    }

    /// How well the photos cover the place of this product.
    pub fn of(&self, product: &Product) -> Cover {
        let category = product.category.as_str();
        if !self.complete {
            Cover::Incomplete
        } else if self.sections.leave_out(&product.sku, &product.category)
            && !self.fits.iter().any(|fit| fit.shows(&product.sku) == Some(true))
        {
            Cover::Elsewhere
        } else if self.has_poor {
            Cover::Poor
        } else if self.hidden.as_ref().is_none_or(|all| all.contains(category)) {
            Cover::Retake
        } else {
            self.shelf_of(product)
        }
    }

    /// What the recognised packs say about the product's shelf, whatever other photos may hide.
    pub fn shelf_of(&self, product: &Product) -> Cover {
        // If planograms that match the photos list the product, one of the bays where they place it must be on the
        // photos. Otherwise the product's category must have been photographed.
        let planned = self.fits.iter().filter_map(|fit| fit.shows(&product.sku));
        match planned.max() {
            Some(true) => Cover::Whole,
            Some(false) => Cover::Elsewhere,
            None if product.category.is_empty() && !self.categories.is_empty() => Cover::NoCategory,
            None => match self.categories.get(product.category.as_str()) {
                Some(Cover::Whole) if self.sections.is_part(&product.category) => Cover::Partly,
                cover => cover.copied().unwrap_or(Cover::Elsewhere),
            },
        }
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

/// How well the photos cover each category of which they show a pack. A category is covered whole if it has at least as
/// many different products seen as must-stock products missing.
fn categories<'a>(scene: &Scene<'a>, rules: &Rules) -> BTreeMap<&'a str, Cover> {
    let mut seen: BTreeMap<&str, (BTreeSet<&str>, usize)> = BTreeMap::new();
    for pack in scene.counted() {
        if let Some(category) = pack.category {
            let (products, facings) = seen.entry(category).or_default();
            products.extend(pack.sku.or(pack.brand));
            *facings += 1;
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
    let cover = |(category, (products, facings)): (&'a str, (BTreeSet<&str>, usize))| {
        let cover = if missing
            .get(category)
            .is_none_or(|missing| *missing <= products.len())
        {
            Cover::Whole
        } else if products.len() >= PRODUCTS_LEAST || facings >= FACINGS_LEAST {
            Cover::Partly
        } else {
            Cover::Elsewhere
        };
        (category, cover)
    };
    seen.into_iter().map(cover).collect()
}
