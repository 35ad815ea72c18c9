//! What the other packs on a photo and the store's planograms say about a pack. Start with [`Context::evidence`].

use std::collections::{BTreeMap, BTreeSet};

use super::belief::Belief;
use super::verdict::NEAR;
use super::weights::{CATEGORY, ELSEWHERE, NEIGHBOUR, PLANNED, PLANNED_BESIDE};
use super::{PackClues, is_same_height};
use crate::catalogue::{Catalogue, Product, Store};
use crate::read::Index;
use crate::shelf::Facing;

/// Packs are neighbours if at most this fraction of a pack's width is free between them.
const SPACE_MOST: f64 = 0.5;
/// The categories of a photo start from those of the catalogue, as if this many packs showed them.
const PACKS_BEFORE: f64 = 3.0;

/// The products in a store's planograms, each with those that are planned next to it.
pub struct Plan<'a>(BTreeMap<&'a str, BTreeSet<&'a str>>);

impl<'a> Plan<'a> {
    pub fn of(catalogue: &'a Catalogue, store: &Store) -> Plan<'a> {
        let mut plan: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        let planograms = store
            .planograms
            .iter()
            .filter_map(|name| catalogue.planogram(name));
        let shelves =
            planograms.flat_map(|it| it.places.chunk_by(|a, b| (a.bay, a.shelf) == (b.bay, b.shelf)));
        for shelf in shelves {
            for (at, place) in shelf.iter().enumerate() {
                let beside = [at.wrapping_sub(1), at + 1]
                    .into_iter()
                    .filter_map(|at| shelf.get(at));
                plan.entry(&place.sku)
                    .or_default()
                    .extend(beside.map(|place| place.sku.as_str()));
            }
        }
        Plan(plan)
    }
}

/// The packs of one photo, and what each may be by its pictures and words.
pub struct Context<'a> {
    facings: &'a [Facing],
    clues: &'a [PackClues<'a>],
    beliefs: &'a [Belief<'a>],
    /// For each product, the packs that may show it, with their probabilities.
    places: BTreeMap<&'a str, Vec<(usize, f64)>>,
    /// How many packs of each category the photo probably shows.
    categories: BTreeMap<&'a str, f64>,
}

impl<'a> Context<'a> {
    pub fn new(facings: &'a [Facing], clues: &'a [PackClues<'a>], beliefs: &'a [Belief<'a>]) -> Context<'a> {
        let (mut places, mut categories) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
        for (at, belief) in beliefs.iter().enumerate() {
            for (product, probability) in belief.iter() {
                places
                    .entry(product.sku.as_str())
                    .or_default()
                    .push((at, probability));
                *categories.entry(product.category.as_str()).or_default() += probability;
            }
        }
        Context {
            facings,
            clues,
            beliefs,
            places,
            categories,
        }
    }

    /// The evidence that the pack `at` is a product. The pack's own group has had its say, and is left out.
    pub fn evidence(&self, at: usize, index: &'a Index, plan: &'a Plan<'a>) -> impl Fn(&Product) -> f64 {
        let (pack, group) = (&self.facings[at], self.clues[at].object.group);
        let is_other =
            move |other: usize| other != at && (group.is_none() || self.clues[other].object.group != group);
        let is_near = move |other: usize| is_neighbour(pack, &self.facings[other]);
        let neighbours: Vec<usize> = (0..self.facings.len())
            .filter(|other| is_other(*other) && is_near(*other))
            .collect();
        let all: f64 = self.categories.values().sum();
        move |product| {
            let places = self.places.get(product.sku.as_str()).into_iter().flatten();
            let shown = places
                .filter(|(other, _)| is_other(*other))
                .map(|&(other, probability)| {
                    let is_alike = is_near(other) && is_same_height(pack, &self.facings[other]);
                    probability * if is_alike { NEIGHBOUR } else { ELSEWHERE }
                });
            let planned = plan.0.get(product.sku.as_str()).map_or(0.0, |beside| {
                let is_beside =
                    |other: &usize| self.beliefs[*other].probability(|it| beside.contains(it.sku.as_str()));
                PLANNED + PLANNED_BESIDE * neighbours.iter().map(is_beside).fold(0.0, f64::max)
            });
            let usual = index.share_of(&product.category);
            let here = self
                .categories
                .get(product.category.as_str())
                .copied()
                .unwrap_or(0.0);
            let here = (here + PACKS_BEFORE * usual) / (all + PACKS_BEFORE);
            shown.fold(0.0, f64::max) + planned + (here / usual).ln().clamp(CATEGORY.0, CATEGORY.1)
        }
    }
}

fn is_neighbour(pack: &Facing, other: &Facing) -> bool {
    other.row == pack.row && pack.area.shared(other.area)[0] > -SPACE_MOST * f64::from(pack.area.width())
}

/// Brands stand in blocks. So a pack that is only a little like a brand counts in its share, as doubtful, if a neighbour
/// does. This gives no name, and does not go on to the next neighbour.
pub fn extend_brands(facings: &mut [Facing], index: &Index) {
    let guess = |pack: &Facing| {
        let is_open = !pack.is_weak && pack.sku.is_none() && pack.likeliest_brand.is_none();
        let best = pack
            .candidates
            .first()
            .filter(|best| is_open && best.percent >= NEAR)?;
        let brand = &index.catalogue().product(&best.sku)?.brand;
        let neighbours = facings.iter().filter(|other| is_neighbour(pack, other));
        let mut brands = neighbours.filter_map(Facing::counted_brand);
        brands
            .any(|(other, _)| other == brand)
            .then(|| (brand.clone(), best.percent))
    };
    let guesses: Vec<_> = facings.iter().map(guess).collect();
    for (facing, guess) in facings.iter_mut().zip(guesses) {
        facing.likeliest_brand = facing.likeliest_brand.take().or(guess);
    }
}
