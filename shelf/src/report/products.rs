//! The names and pictures of the products that a report mentions. Start with [`mentioned`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::catalogue::{Catalogue, Product};

use super::{GapTask, Report};

/// What people need to know a product by.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProductCard {
    pub sku: String,
    /// The product's name, or its number if it has none.
    pub name: String,
    /// The SHA-256 of the product's first picture in the file store, in hex; `None`: it has no picture.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub picture: Option<String>,
}

impl Report {
    /// The product with this number, if the report mentions it.
    pub fn product(&self, sku: &str) -> Option<&ProductCard> {
        let at = self.products.binary_search_by(|one| one.sku.as_str().cmp(sku));
        at.ok().map(|at| &self.products[at])
    }
}

/// The products of a report's actions, questions and facings, sorted by SKU.
pub fn mentioned(report: &Report, catalogue: &Catalogue) -> Vec<ProductCard> {
    let shelves = report.shelves.iter().flat_map(|photo| &photo.shelf);
    let facings = shelves.flat_map(|shelf| &shelf.facings);
    let mut skus: BTreeSet<&str> = facings.filter_map(|facing| facing.sku.as_deref()).collect();
    skus.extend(report.asked().map(|asked| asked.sku));
    skus.extend(report.gaps.iter().filter_map(GapTask::confirmed));
    skus.extend(
        report
            .gaps
            .iter()
            .flat_map(|gap| &gap.proposals)
            .map(|proposal| &*proposal.sku),
    );
    let card = |product: &Product| ProductCard {
        sku: product.sku.clone(),
        name: name(product).to_owned(),
        picture: product.pictures.first().cloned(),
    };
    skus.iter()
        .filter_map(|sku| catalogue.product(sku))
        .map(card)
        .collect()
}

/// The product's name, or its number if it has none.
pub fn name(product: &Product) -> &str {
    if product.name.is_empty() {
        &product.sku
    } else {
        &product.name
    }
}
