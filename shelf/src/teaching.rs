//! Chooses what to ask a person who teaches recognition. Start with [`Agenda::new`].
//!
//! A question is about a group of packs that look alike, or about a product, with a grid of the packs that it may be. The
//! one that gains most comes first. A pack leaves the agenda only when its name is sure.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::correction::Place;

mod knowledge;
mod sighting;
#[cfg(test)]
mod tests;
pub mod variety;

use knowledge::Knowledge;
use sighting::ALIKE;
pub use sighting::Sighting;
use variety::{Appearance, CROPS_MAX, varied};

/// Maximum number of packs in a product's grid.
pub const GRID_MAX: usize = 12;
/// A pack is in the grid of a product from this probability on.
const LIKELY: f64 = 0.1;
/// The first crop of a product helps on later photos. So in its grid, each pack gains at least this much, also a sure one.
const FIRST_CROP: f64 = 0.3;
/// A group of a product that has crops gains less: the gain is divided by 1, plus this for each crop.
const EACH_CROP: f64 = 2.0;

/// A pack that somebody has named.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TaughtCrop {
    pub place: Place,
    /// Empty: the catalogue lacks its product.
    pub sku: String,
    pub appearance: Appearance,
}

/// What somebody has said of a pack without naming it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mark {
    /// It was unticked when others got this SKU, or when they got none.
    Not(String),
    NotAPack,
    Skip,
}

/// Packs that one answer is about.
#[derive(Debug)]
pub struct Group<'a> {
    /// Indexes of sightings: all, and those to show.
    pub members: Vec<usize>,
    pub samples: Vec<usize>,
    pub packs: u32,
    /// The SKUs of the products that they may be, the likeliest first.
    pub candidates: Vec<&'a str>,
    /// About how many packs an answer would newly name.
    gain: f64,
}

/// What is left to ask. In both lists, the answer that gains most comes first.
pub struct Agenda<'a> {
    pub groups: Vec<Group<'a>>,
    /// How many of the groups gain at least as much as the first product.
    pub first_groups: usize,
    /// Each has one candidate.
    pub products: Vec<Group<'a>>,
}

/// How many crops each SKU has.
type Crops<'a> = BTreeMap<&'a str, usize>;

impl<'a> Agenda<'a> {
    pub fn new(
        sightings: &[&'a Sighting],
        taught: &'a [TaughtCrop],
        marks: &'a [(Place, Mark)],
    ) -> Agenda<'a> {
        let all = Knowledge::of(sightings, taught, marks);
        let mut crops = Crops::new();
        taught
            .iter()
            .for_each(|crop| *crops.entry(&crop.sku).or_default() += 1);
        let [groups, products] = [groups(&all, &crops), products(&all, &crops)].map(|mut list| {
            list.sort_by(|a, b| b.gain.total_cmp(&a.gain));
            list
        });
        let best_grid = products.first().map_or(0.0, |grid| grid.gain);
        Agenda {
            first_groups: groups.partition_point(|group| group.gain >= best_grid),
            groups,
            products,
        }
    }
}

/// Groups the packs without a sure name. Each joins the group whose first is most like it.
fn groups<'a>(all: &[Knowledge<'a>], crops: &Crops) -> Vec<Group<'a>> {
    let mut open = Vec::from_iter((0..all.len()).filter(|at| all[*at].is_open));
    // A good crop with equal neighbours is least likely to be a wrong box, so such sightings begin the groups.
    open.sort_by_key(|at| {
        Reverse(u32::from(all[*at].sighting.appearance.quality) * (1 + all[*at].sighting.packs))
    });
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for at in open {
        let rated = groups
            .iter_mut()
            .map(|group| (all[group[0]].sighting.likeness(all[at].sighting), group));
        match rated
            .filter(|(likeness, _)| *likeness >= ALIKE)
            .max_by(|a, b| a.0.total_cmp(&b.0))
        {
            Some((_, group)) => group.push(at),
            None => groups.push(vec![at]),
        }
    }
    let group = |members: Vec<usize>| {
        let known = || members.iter().map(|at| &all[*at]);
        let mut votes: BTreeMap<&str, f64> = BTreeMap::new();
        for (sku, score) in known().flat_map(|pack| &pack.candidates) {
            *votes.entry(sku).or_default() += score;
        }
        let mut candidates = Vec::from_iter(votes.keys().copied());
        candidates.sort_by(|a, b| votes[b].total_cmp(&votes[a]));
        let repeats = |(sku, vote): (&&str, &f64)| {
            vote * (1.0 - 1.0 / (1.0 + EACH_CROP * *crops.get(sku).unwrap_or(&0) as f64))
        };
        let repeated =
            votes.iter().map(repeats).sum::<f64>() / votes.values().sum::<f64>().max(members.len() as f64);
        let appearances = Vec::from_iter(known().map(|pack| &pack.sighting.appearance));
        let is_skipped = known().any(|pack| pack.is_skipped);
        Group {
            samples: varied(&appearances, |at| at == 0)
                .into_iter()
                .map(|at| members[at])
                .collect(),
            packs: known().map(|pack| pack.sighting.packs).sum(),
            gain: if is_skipped {
                0.0
            } else {
                (1.0 - repeated) * known().map(|pack| pack.gain).sum::<f64>()
            },
            candidates,
            members,
        }
    };
    groups
        .into_iter()
        .map(group)
        .filter(|group| group.packs > 0)
        .collect()
}

/// A grid for each product that an answer can help. It has sure names too, because some of these are wrong.
fn products<'a>(all: &[Knowledge<'a>], crops: &Crops) -> Vec<Group<'a>> {
    let mut likely: BTreeMap<&str, Vec<(usize, f64)>> = BTreeMap::new();
    for (at, pack) in all.iter().enumerate().filter(|(_, pack)| !pack.is_skipped) {
        for (sku, score) in pack.candidates.iter().filter(|(_, score)| **score >= LIKELY) {
            likely.entry(sku).or_default().push((at, *score));
        }
    }
    let grid = |(sku, mut packs): (&'a str, Vec<(usize, f64)>)| {
        let crops = *crops.get(sku).unwrap_or(&0);
        let least = if crops == 0 { FIRST_CROP } else { 0.0 };
        let gain = |(at, score): &(usize, f64)| {
            score * all[*at].gain.max(least * f64::from(all[*at].sighting.packs))
        };
        packs.retain(|(at, _)| crops < CROPS_MAX || all[*at].is_open);
        packs.sort_by(|a, b| gain(b).total_cmp(&gain(a)));
        packs.truncate(GRID_MAX);
        packs.sort_by(|a, b| b.1.total_cmp(&a.1));
        let members = Vec::from_iter(packs.iter().map(|(at, _)| *at));
        Group {
            samples: members.clone(),
            packs: members.iter().map(|at| all[*at].sighting.packs).sum(),
            candidates: vec![sku],
            gain: packs.iter().map(gain).sum::<f64>() / (1 + crops) as f64,
            members,
        }
    };
    likely
        .into_iter()
        .map(grid)
        .filter(|grid| grid.packs > 0)
        .collect()
}
