//! Guesses what belongs into a gap. Start with [`Proposer::propose`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Report;
use super::rules::Rules;
use super::scene::Scene;
use super::vacancy::beside;
use crate::catalogue::{Product, Store};
use crate::merge::fixtures;
use crate::shelf::{Gap, ItemRef, Tag};
use crate::visit::Visit;

/// Maximum number of proposals for a gap.
const PROPOSALS_MAX: usize = 3;
/// A product loses this many points if the tag has another price than its agreed one.
const OTHER_PRICE: i32 = 3;

/// Why a product may belong into a gap, the strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// The tag names it.
    Tag,
    /// It stands on both sides, or above the same tag.
    Around,
    /// It is planned beside a neighbour of the gap.
    Planogram,
    /// It stood beside such a neighbour at the last visit.
    LastVisit,
    /// The store must stock it, no photo shows it, and the tag has its price.
    Price,
    /// It stands beside the gap, and has no tag of its own or fewer facings than at the last visit.
    Neighbour,
    /// The store must stock it, no photo shows it, and its brand stands beside the gap.
    Brand,
}

impl Reason {
    fn points(self) -> i32 {
        [7, 6, 4, 4, 3, 2, 1][self as usize]
    }
}

impl Report {
    /// The SKUs on each row of the joined shelves, from left to right. That of an unknown pack is empty.
    pub fn rows(&self) -> Vec<Vec<String>> {
        let shelves = Vec::from_iter(self.shelves.iter().map(|photo| photo.shelf.clone()));
        let sku = |at: ItemRef| {
            shelves[at.photo as usize]
                .as_ref()?
                .facings
                .get(at.index as usize)?
                .sku
                .clone()
        };
        let rows = fixtures(&shelves).into_iter().flat_map(|fixture| fixture.rows);
        rows.map(|row| row.into_iter().map(|at| sku(at).unwrap_or_default()).collect())
            .collect()
    }
}

/// What is known of a store's shelves.
pub struct Proposer<'a> {
    scene: &'a Scene<'a>,
    rules: &'a Rules<'a>,
    /// The must-stock products that no photo shows.
    unseen: Vec<&'a Product>,
    /// Pairs of products that belong side by side, the left one first.
    pairs: Vec<([&'a str; 2], Reason)>,
    last_rows: &'a [Vec<String>],
}

impl<'a> Proposer<'a> {
    pub fn new(scene: &'a Scene<'a>, rules: &'a Rules<'a>, store: &Store, visit: &'a Visit) -> Proposer<'a> {
        let plans = store
            .planograms
            .iter()
            .filter_map(|name| scene.catalogue.planogram(name));
        let planned = plans
            .flat_map(|plan| plan.places.array_windows())
            .filter(|[a, b]| (a.bay, a.shelf) == (b.bay, b.shelf));
        let planned = planned.map(|[a, b]| ([&*a.sku, &*b.sku], Reason::Planogram));
        let last = visit
            .last_rows
            .iter()
            .flat_map(|row| row.array_windows())
            .map(|[a, b]| ([&**a, &**b], Reason::LastVisit));
        let unseen = rules
            .must_stock
            .keys()
            .filter(|sku| scene.facings(sku).is_empty());
        Proposer {
            scene,
            rules,
            last_rows: &visit.last_rows,
            unseen: unseen.filter_map(|sku| scene.catalogue.product(sku)).collect(),
            pairs: planned.chain(last).filter(|([a, b], _)| a != b).collect(),
        }
    }

    /// The likeliest products, with their reasons. `views` has the gap on each of its photos.
    pub fn propose(&self, views: &[(u32, &Gap)], tag: Option<&'a Tag>) -> Vec<(&'a str, Vec<Reason>)> {
        let agrees = |sku: &str| self.rules.agrees(sku, tag?.reading()?);
        let named = tag.and_then(|tag| Some((tag.sku.as_deref()?, Reason::Tag)));
        let priced = self
            .unseen
            .iter()
            .filter(|product| agrees(&product.sku) == Some(true))
            .map(|product| (&*product.sku, Reason::Price));
        let mut all: BTreeMap<&str, BTreeSet<Reason>> = BTreeMap::new();
        for (sku, reason) in views
            .iter()
            .flat_map(|(photo, gap)| self.by_neighbours(*photo, gap))
            .chain(named)
            .chain(priced)
        {
            all.entry(sku).or_default().insert(reason);
        }
        let points = |(sku, reasons): &(&str, Vec<Reason>)| {
            reasons.iter().map(|reason| reason.points()).sum::<i32>()
                - OTHER_PRICE * i32::from(agrees(sku) == Some(false))
        };
        let mut all = Vec::from_iter(
            all.into_iter()
                .map(|(sku, reasons)| (sku, Vec::from_iter(reasons))),
        );
        all.retain(|proposal| points(proposal) > 0 && self.scene.catalogue.product(proposal.0).is_some());
        all.sort_by_cached_key(|proposal| Reverse(points(proposal)));
        all.truncate(PROPOSALS_MAX);
        all
    }

    /// True if a gap is probably a competitor's: by its `likeliest` product, or else by the brands beside it.
    pub fn is_competitors(&self, views: &[(u32, &Gap)], likeliest: Option<&str>) -> bool {
        let is_ours = |product: &Product| product.own || self.rules.must_stock.contains_key(&*product.sku);
        let products = &self.scene.catalogue.products;
        // A catalogue that marks nothing as its own names no competitors.
        if !products.iter().any(|product| product.own) {
            return false;
        }
        if let Some(product) = likeliest.and_then(|sku| self.scene.catalogue.product(sku)) {
            return !is_ours(product);
        }
        let is_theirs = |brand: &str| {
            !products
                .iter()
                .any(|product| product.brand == brand && is_ours(product))
        };
        let neighbours = views
            .iter()
            .flat_map(|(photo, gap)| beside(&self.scene.packs[*photo as usize], gap.row, gap.area));
        let mut brands = neighbours.flatten().map(|pack| pack.brand).peekable();
        brands.peek().is_some() && brands.all(|brand| brand.is_some_and(is_theirs))
    }

    fn has_lost_facings(&self, sku: &str) -> bool {
        self.last_rows
            .iter()
            .flatten()
            .filter(|last| *last == sku)
            .count()
            > self.scene.facings(sku).len()
    }

    fn by_neighbours(&self, photo: u32, gap: &Gap) -> Vec<(&'a str, Reason)> {
        let packs = &self.scene.packs[photo as usize];
        let (neighbours, mut found) = (beside(packs, gap.row, gap.area), Vec::new());
        let is_on_row = |sku| {
            packs
                .iter()
                .any(|pack| pack.facing.row == gap.row && pack.sku == Some(sku))
        };
        for (side, pack) in neighbours.into_iter().enumerate() {
            let Some(pack) = pack else { continue };
            let of_brand = self
                .unseen
                .iter()
                .filter(|product| pack.brand == Some(&product.brand));
            found.extend(of_brand.map(|product| (&*product.sku, Reason::Brand)));
            let Some(sku) = pack.sku else { continue };
            let shares_tag = gap.tag.zip(pack.facing.tag).map(|(own, theirs)| own == theirs);
            if shares_tag == Some(true) || neighbours[1 - side].is_some_and(|other| other.sku == pack.sku) {
                found.push((sku, Reason::Around));
            } else if shares_tag.is_none() || self.has_lost_facings(sku) {
                found.push((sku, Reason::Neighbour));
            }
            let next = self
                .pairs
                .iter()
                .filter(|(pair, _)| pair[side] == sku && !is_on_row(pair[1 - side]));
            found.extend(next.map(|(pair, reason)| (pair[1 - side], *reason)));
        }
        found
    }
}
