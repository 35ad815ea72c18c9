//! One line for each product of a visit, with all that head office groups by. Catalogues change and are deleted, so the
//! report must say it. Start with [`Report::add_assortment`].

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::catalogue::{self, Catalogue};
use crate::read::Index;
use crate::visit::Verdict;

use super::rules::Rules;
use super::{Report, Task, WhyNotChecked, products};

/// Most products that a report lists as [`Presence::NotSeen`].
const NOT_SEEN_MAX: usize = 2_000;

/// What a visit found out about one product.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    pub sku: String,
    /// The product's name, or its number if it has none.
    pub name: String,
    pub brand: String,
    pub category: String,
    /// True if it is the customer's own product.
    pub own: bool,
    /// True if the store must stock it.
    pub must_stock: bool,
    pub status: Presence,
    /// The facings that were recognised as this product.
    pub facings: u32,
    /// The currency of its agreed price, or else of the store's prices; empty: not known.
    pub currency: String,
}

/// Whether a store has a product.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Presence {
    /// Seen on a photo, or confirmed by the rep.
    Present,
    /// The store must stock it, and it is out of stock.
    Missing,
    /// The visit does not tell.
    NotChecked,
    /// An own product that the store need not stock. Its category was photographed, and it was not recognised there.
    NotSeen,
}

impl Presence {
    /// The name that JSON has.
    pub fn name(self) -> &'static str {
        ["present", "missing", "not-checked", "not-seen"][self as usize]
    }
}

impl Report {
    /// Fills in [`Report::assortment`] and [`Report::sales_region`] from the findings. `is_own_catalogue` is false if
    /// the report was made with another catalogue, whose must-stock products may have been others.
    pub fn add_assortment(&mut self, index: &Index, is_own_catalogue: bool) {
        let catalogue = index.catalogue();
        let unlisted = catalogue::Store {
            store: self.store.store.clone(),
            ..Default::default()
        };
        let store = catalogue.store(&self.store.store).unwrap_or(&unlisted);
        let mut facings: BTreeMap<&str, u32> = BTreeMap::new();
        let shelves = self.shelves.iter().flat_map(|photo| &photo.shelf);
        for facing in shelves.flat_map(|shelf| &shelf.facings) {
            if let Some(sku) = &facing.sku {
                *facings.entry(sku).or_default() += u32::from(facing.duplicate_of.is_none());
            }
        }
        for tag in &self.prices {
            facings.entry(&tag.sku).or_default();
        }
        let rules = Rules::new(catalogue, store, self.day, facings.keys().copied());
        let findings = self.stock_findings();

        // Each step knows better than the one before.
        let mut all: BTreeMap<&str, Presence> = BTreeMap::new();
        let is_unusable =
            |warning: &super::Warning| matches!(warning.problem, super::Problem::UnusableResults { .. });
        let is_whole = self.complete
            && !self.warnings.iter().any(is_unusable)
            && self.retakes.iter().all(|retake| retake.answer.is_some());
        let unseen = if is_whole {
            Presence::NotSeen
        } else {
            Presence::NotChecked
        };
        all.extend(self.sought(index).map(|sku| (sku, unseen)));
        let without_finding = if is_own_catalogue {
            Presence::Present
        } else {
            Presence::NotChecked
        };
        all.extend(rules.must_stock.keys().map(|sku| (*sku, without_finding)));
        all.extend(facings.keys().map(|sku| (*sku, Presence::Present)));
        all.extend(&findings);
        for asked in self.asked().filter(|asked| !asked.sku.is_empty()) {
            all.entry(asked.sku).or_insert(Presence::NotChecked);
        }

        let usual_currency = currency(catalogue, store);
        let listing = |(sku, status): (&str, Presence)| {
            let product = catalogue.product(sku);
            Listing {
                sku: sku.to_owned(),
                name: product.map_or(sku, products::name).to_owned(),
                brand: product.map(|one| one.brand.clone()).unwrap_or_default(),
                category: product.map(|one| one.category.clone()).unwrap_or_default(),
                own: product.is_some_and(|one| one.own),
                must_stock: rules.must_stock.contains_key(sku) || findings.contains_key(sku),
                status,
                facings: facings
                    .get(sku)
                    .copied()
                    .filter(|_| status == Presence::Present)
                    .unwrap_or(0),
                currency: rules.currency(sku).unwrap_or(usual_currency).to_owned(),
            }
        };
        self.assortment = all.into_iter().map(listing).collect();
        self.sales_region.clone_from(&store.sales_region);
    }

    /// The SKUs of the products that the store had (true), and of those that it lacked (false).
    pub fn range(&self) -> BTreeMap<String, bool> {
        let known = self
            .assortment
            .iter()
            .filter(|one| matches!(one.status, Presence::Present | Presence::Missing));
        known
            .map(|one| (one.sku.clone(), one.status == Presence::Present))
            .collect()
    }

    /// The must-stock products that were not simply seen.
    fn stock_findings(&self) -> BTreeMap<&str, Presence> {
        let unchecked = self
            .not_checked
            .iter()
            .map(|one| (one.sku.as_str(), Presence::NotChecked));
        let asked = self.questions.iter().map(|one| {
            let is_here = one
                .answer
                .as_ref()
                .is_some_and(|answer| answer.verdict == Verdict::Yes);
            (
                one.sku.as_str(),
                if is_here {
                    Presence::Present
                } else {
                    Presence::NotChecked
                },
            )
        });
        let missing = self
            .actions
            .iter()
            .filter(|one| matches!(one.task, Task::Refill | Task::Place));
        let mut findings = BTreeMap::new();
        findings.extend(
            unchecked
                .chain(asked)
                .chain(missing.map(|one| (one.sku.as_str(), Presence::Missing))),
        );
        findings
    }

    /// The own products whose places were photographed. None until the visit has ended.
    fn sought<'a>(&self, index: &'a Index) -> impl Iterator<Item = &'a str> {
        let has_ended = self.complete || self.is_partial();
        let categories = self.shares.iter().map(|share| share.category.as_str());
        let categories: BTreeSet<&str> = categories.filter(|name| has_ended && !name.is_empty()).collect();
        let sought = index
            .products_of(categories)
            .into_iter()
            .filter(|one| one.own && !self.sections.leave_out(&one.sku, &one.category));
        sought.map(|one| one.sku.as_str()).take(NOT_SEEN_MAX)
    }

    /// True if the visit has photographed the product's place, and leaves open whether it is there.
    pub fn is_in_doubt(&self, product: &Listing) -> bool {
        let Listing { sku, category, .. } = product;
        let is_photographed = || {
            let found = self.not_checked.binary_search_by(|one| one.sku.cmp(sku));
            !found.is_ok_and(|at| self.not_checked[at].why == WhyNotChecked::CategoryNotPhotographed)
                && (self.shares.iter().any(|share| share.category == *category)
                    || self
                        .sections
                        .photographed
                        .iter()
                        .any(|one| one.category == *category))
                && !self.sections.leave_out(sku, category)
        };
        product.status == Presence::NotChecked
            && (self.questions.iter().any(|one| one.sku == *sku) || is_photographed())
    }
}

/// The currency of the narrowest price list that covers the store and names one.
fn currency<'a>(catalogue: &'a Catalogue, store: &catalogue::Store) -> &'a str {
    let of_scope = |scope| {
        let from = &catalogue.prices[catalogue.prices.partition_point(|rule| rule.scope < scope)..];
        let mut rules = from.iter().take_while(|rule| rule.scope == scope);
        rules.find(|rule| !rule.currency.is_empty())
    };
    store
        .scopes()
        .into_iter()
        .find_map(of_scope)
        .map_or("", |rule| &rule.currency)
}
