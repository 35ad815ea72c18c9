//! The truth of a visit: JSON beside its photos that says what is on the shelves, and what a correct report tells the
//! rep to do. Start with [`VisitTruth`].

use std::collections::BTreeMap;

use rebound_shelf::catalogue::Planogram;
use rebound_shelf::report::Task;
use serde::{Deserialize, Serialize};

use super::assortment::{Product, title};
use super::fixture::Fixture;
use crate::truth::Corners;

/// The version of the format.
pub const VISIT_FORMAT: u32 = 1;

/// The ground truth of one visit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct VisitTruth {
    /// The version of the file's format: [`VISIT_FORMAT`].
    pub format: u32,
    /// The visit's name, which is also that of its folder.
    pub visit: String,
    /// The store's number in the customer's files. Each visit is to a different store.
    pub store: String,
    /// The random seed of the whole set of visits.
    pub seed: u64,
    /// The file names of the photos, in the order in which they were taken: fixture by fixture, from left to right.
    /// Beside each photo is the [truth](crate::truth::Truth) of what is on it.
    pub photos: Vec<String>,
    /// All facings, each listed once: fixture by fixture, row by row and from left to right.
    pub facings: Vec<Facing>,
    /// What a correct report tells the rep to do.
    pub actions: Vec<Action>,
    pub shares: Vec<Share>,
    pub positions: Vec<Positions>,
}

/// A product at the front of a shelf.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Facing {
    pub sku: String,
    /// The planogram of the fixture.
    pub planogram: String,
    /// The row on the fixture; 0 is the top one.
    pub row: u32,
    /// The facing's index in its row, counted across the whole shelving unit; 0 is the leftmost.
    pub order: u32,
    /// The photos that show at least half of the facing.
    pub views: Vec<View>,
}

/// Where a facing is on a photo.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct View {
    /// An index into [`VisitTruth::photos`].
    pub photo: u32,
    #[serde(rename = "box")]
    pub corners: Corners,
}

/// Something that the rep should do.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Action {
    #[serde(flatten)]
    pub task: Task,
    pub sku: String,
    /// The product's name.
    pub name: String,
}

/// How many of a category's facings a brand has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub category: String,
    pub brand: String,
    pub facings: u32,
    /// All facings of the category.
    pub of: u32,
}

/// How many facings on one shelf stand where the planogram wants them. Bays (vertical sections of a shelving unit) and
/// shelves are numbered from 1; shelf 1 is the top one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Positions {
    pub planogram: String,
    pub bay: u32,
    pub shelf: u32,
    pub right: u32,
    pub planned: u32,
}

impl Action {
    pub fn new(task: Task, product: &Product) -> Action {
        Action {
            task,
            sku: product.sku.clone(),
            name: product.name(),
        }
    }
}

/// Counts each brand's facings (packs in the front row) in each category, and the category's total. The counts cover
/// all the given shelving units.
pub fn shares<'a>(fixtures: impl Iterator<Item = &'a Fixture<'a>>) -> Vec<Share> {
    let mut brands: BTreeMap<(&str, &str), u32> = BTreeMap::new();
    let mut categories: BTreeMap<&str, u32> = BTreeMap::new();
    for (_, stand) in fixtures.flat_map(Fixture::stands) {
        let (category, facings) = (stand.product.category(), stand.facings());
        if facings > 0 {
            *brands.entry((category, stand.product.brand.name)).or_default() += facings;
            *categories.entry(category).or_default() += facings;
        }
    }
    brands
        .into_iter()
        .map(|((category, brand), facings)| Share {
            category: category.to_owned(),
            brand: title(brand),
            facings,
            of: categories[category],
        })
        .collect()
}

/// Compares a fixture with the planogram by which it was filled.
pub fn positions(fixture: &Fixture, planogram: &Planogram) -> Vec<Positions> {
    let mut shelves: BTreeMap<(u32, u32), (u32, u32)> = BTreeMap::new();
    for place in &planogram.places {
        shelves.entry((place.bay, place.shelf)).or_default().1 += place.facings;
    }
    for (_, stand) in fixture.stands().filter(|(_, stand)| !stand.is_misplaced) {
        let planned = &stand.planned;
        let right = stand.facings().min(planned.facings);
        shelves.entry((planned.bay, planned.shelf)).or_default().0 += right;
    }
    shelves
        .into_iter()
        .map(|((bay, shelf), (right, planned))| Positions {
            planogram: fixture.planogram.clone(),
            bay,
            shelf,
            right,
            planned,
        })
        .collect()
}
