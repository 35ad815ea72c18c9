//! Which products may be taken for each other: those of a family, and those of a brand. Start with [`Index::family`].

use std::collections::{BTreeMap, HashMap};

use super::Index;
use crate::catalogue::{Catalogue, Product};

/// The families and brands of a catalogue.
#[derive(Clone, Debug, Default)]
pub(super) struct Kin {
    /// The index of each product, by its number.
    places: HashMap<String, usize>,
    /// The name of each product's family.
    families: Vec<String>,
    /// The indexes of all products, sorted by family.
    by_family: Vec<usize>,
    /// For each brand: how many of its products have no pack shot, and how many it has.
    brands: BTreeMap<String, (usize, usize)>,
}

impl Kin {
    pub(super) fn of(catalogue: &Catalogue) -> Kin {
        let families = catalogue.families();
        let mut by_family: Vec<usize> = (0..families.len()).collect();
        by_family.sort_by_key(|at| &families[*at]);
        let mut brands: BTreeMap<String, (usize, usize)> = BTreeMap::new();
        for product in &catalogue.products {
            let (without, all) = brands.entry(product.brand.clone()).or_default();
            *without += usize::from(product.pictures.is_empty());
            *all += 1;
        }
        Kin {
            places: catalogue
                .products
                .iter()
                .map(|one| one.sku.clone())
                .zip(0..)
                .collect(),
            families,
            by_family,
            brands,
        }
    }
}

impl Index {
    /// The name of a product's family; `None` if the catalogue lacks the product.
    pub fn family(&self, sku: &str) -> Option<&str> {
        let own = &self.kin.families[*self.kin.places.get(sku)?];
        Some(self.siblings.joined.get(own).map_or(own, |all| &all[0]))
    }

    /// All products of this product's family, itself too.
    pub(crate) fn relatives(&self, sku: &str) -> impl Iterator<Item = &Product> + use<'_> {
        let Kin {
            families,
            by_family,
            places,
            ..
        } = &*self.kin;
        let own = places.get(sku).map(|at| &families[*at]).into_iter();
        let all = own.flat_map(|own| {
            self.siblings
                .joined
                .get(own)
                .map_or(std::slice::from_ref(own), Vec::as_slice)
        });
        all.flat_map(move |family| {
            let from = by_family.partition_point(|at| families[*at] < *family);
            let members = by_family[from..]
                .iter()
                .take_while(move |at| families[**at] == *family);
            members.map(|at| &self.catalogue.products[*at])
        })
    }

    /// How many of a brand's products have no pack shot, and how many it has.
    pub(crate) fn without_pack_shot(&self, brand: &str) -> (usize, usize) {
        self.kin.brands.get(brand).copied().unwrap_or_default()
    }
}
