//! Visits of a sales rep to invented stores. Each has overlapping photos of one or two fixtures (shelving units),
//! deliberate problems such as sold-out products, and the exact ground truth. Start with [`Visit::new`].

pub mod aisle;
pub mod assortment;
mod files;
mod fixture;
mod layout;
pub mod pack_shot;
mod problems;
pub mod render;
mod scene;
pub mod score;
pub mod truth;
mod walk;

use std::collections::BTreeSet;

use image::ImageResult;
use rebound_shelf::catalogue::{Catalogue, MustStock, Period, Planogram, Scope, Store};
use rebound_shelf::visit::{Outcome, Photo};

use crate::boxes::Labels;
use crate::fonts::Fonts;
use crate::reader::Reader;
use crate::rng::Rng;
use crate::truth::Truth;
use assortment::{Assortment, CHAINS};
use fixture::{DEPARTMENTS, Fixture, Stock};
use layout::Print;
use scene::Scene;
use truth::{Action, VISIT_FORMAT, VisitTruth};
use walk::Walk;

/// Least and greatest number of photos of one fixture (shelving unit). A visit covers one or two fixtures.
const PHOTOS: (u32, u32) = (2, 6);
/// Number of must-stock products from categories that no photo of the visit shows. A report cannot say whether these
/// products are missing.
const ELSEWHERE: usize = 3;

/// One visit to a store.
pub struct Visit {
    pub truth: VisitTruth,
    /// What is on each photo.
    pub photos: Vec<Truth>,
    /// The catalogue entries that apply only to this store: the store itself, its planograms and its must-stock list.
    pub rules: Catalogue,
    scenes: Vec<Scene>,
}

/// A fixture (shelving unit) filled with products, its planogram, and the actions that fix its deliberate problems.
struct Stocked<'a> {
    fixture: Fixture<'a>,
    planogram: Planogram,
    actions: Vec<Action>,
    scene: Scene,
}

impl Visit {
    /// Plans a visit, without drawing anything. `seed` is the seed of the whole set of visits, `number` counts from 1,
    /// and `size` is the width and height of the photos in pixels.
    pub fn new(seed: u64, number: u32, size: (u32, u32), assortment: &Assortment, fonts: &Fonts) -> Visit {
        let mut rng = Rng::of_photo(seed, number);
        let store = format!("S{number:04}");
        let chain = &CHAINS[rng.below(CHAINS.len() as u32) as usize];
        let print = Print::new(&mut rng, chain);
        let mut stock = Stock::new(&mut rng, assortment);
        let mut departments = DEPARTMENTS;
        rng.shuffle(&mut departments);
        let fixtures = departments.as_chunks().0.iter().take(rng.between(1, 2) as usize);
        let fixtures: Vec<Stocked> = (1..)
            .zip(fixtures)
            .map(|(fixture, departments)| {
                let photos = rng.between(PHOTOS.0, PHOTOS.1);
                let walk = Walk::new(&mut rng, photos, size);
                let name = format!("{store}-{fixture}");
                let width = walk.width();
                let mut fixture = Fixture::new(&mut rng, &mut stock, name, width, *departments, chain);
                let planogram = fixture.plan();
                let actions = problems::plant(&mut rng, &mut fixture);
                let scene = Scene::new(&mut rng, fonts, &fixture, walk, &print);
                Stocked {
                    fixture,
                    planogram,
                    actions,
                    scene,
                }
            })
            .collect();
        let mut visit = Visit {
            truth: VisitTruth {
                format: VISIT_FORMAT,
                visit: format!("visit-{number:04}"),
                store,
                seed,
                shares: truth::shares(fixtures.iter().map(|stocked| &stocked.fixture)),
                ..VisitTruth::default()
            },
            photos: Vec::new(),
            rules: Catalogue::default(),
            scenes: Vec::new(),
        };
        for stocked in fixtures {
            visit.add(stocked, assortment);
        }
        visit.rules = rules(&visit.truth.store, chain.name, visit.rules.planograms, assortment);
        visit
    }

    /// Adds a fixture (shelving unit) and its photos to the visit.
    fn add(&mut self, stocked: Stocked, assortment: &Assortment) {
        let Stocked {
            fixture,
            planogram,
            actions,
            scene,
        } = stocked;
        let truth = &mut self.truth;
        let first = truth.photos.len();
        let photos = first + 1..=first + scene.photos();
        let names = photos.map(|photo| format!("{}-{photo:02}.jpg", truth.visit));
        truth.photos.extend(names.collect::<Vec<_>>());
        truth
            .facings
            .extend(scene.facings(&planogram.name, assortment, first));
        truth.positions.extend(truth::positions(&fixture, &planogram));
        truth.actions.extend(actions);
        self.photos
            .extend(scene.truths(&truth.photos[first..], truth.seed));
        self.rules.planograms.push(planogram);
        self.scenes.push(scene);
    }

    /// The visit's photos, each with the words that the fake recogniser `reader` finds on it. The reader always makes
    /// the same mistakes on the same visit.
    pub fn read(&self, reader: &Reader) -> Vec<Photo> {
        let read = |(task, truth): (u64, &Truth)| Photo {
            job: 1,
            task,
            uri: format!("file:///{}/{}", self.truth.visit, truth.photo),
            outcome: Outcome::Seen(reader.read(truth, self.truth.seed.wrapping_add(task))),
        };
        (0..).zip(&self.photos).map(read).collect()
    }

    /// The boxes on each photo, in the order in which the visit's truth lists the photos.
    pub fn labels(&self, assortment: &Assortment) -> Vec<Labels> {
        self.scenes
            .iter()
            .flat_map(|scene| scene.labels(assortment))
            .collect()
    }

    /// Draws the fixtures and photographs them. Returns JPEGs of this quality, 1 to 100, in the order in which the
    /// visit's truth lists the photos.
    pub fn photograph(&self, fonts: &Fonts, quality: u8) -> ImageResult<Vec<Vec<u8>>> {
        let photos = self.scenes.iter().map(|scene| scene.photograph(fonts, quality));
        Ok(photos.collect::<ImageResult<Vec<_>>>()?.concat())
    }
}

/// The catalogue entries for one store: the store, its planograms and its must-stock list. That list requires each of
/// the customer's own products in the planograms, with its planned number of facings. It also requires [`ELSEWHERE`]
/// products that no photo shows.
fn rules(store: &str, chain: &str, planograms: Vec<Planogram>, assortment: &Assortment) -> Catalogue {
    let places = planograms.iter().flat_map(|planogram| &planogram.places);
    let planned: Vec<(&str, u32)> = places.map(|place| (place.sku.as_str(), place.facings)).collect();
    let facings = |sku: &str| {
        planned
            .iter()
            .find(|(planned, _)| *planned == sku)
            .map(|(_, facings)| *facings)
    };
    let shown: BTreeSet<&str> = assortment
        .products
        .iter()
        .filter(|product| facings(&product.sku).is_some())
        .map(|product| product.category())
        .collect();
    let own = || assortment.products.iter().filter(|product| product.is_own);
    let here = own().filter_map(|product| Some((product, facings(&product.sku)?)));
    let elsewhere = own().filter(|product| !shown.contains(product.category()));
    let must_stock = here.chain(elsewhere.take(ELSEWHERE).map(|product| (product, 1)));
    Catalogue {
        stores: vec![Store {
            store: store.to_owned(),
            name: format!("{chain} {store}"),
            chain: chain.to_owned(),
            channel: "supermarket".to_owned(),
            planograms: planograms
                .iter()
                .map(|planogram| planogram.name.clone())
                .collect(),
            ..Store::default()
        }],
        must_stock: must_stock
            .map(|(product, min_facings)| MustStock {
                scope: Scope::Store(store.to_owned()),
                sku: product.sku.clone(),
                min_facings,
                priority: 0,
                period: Period::default(),
            })
            .collect(),
        planograms,
        ..Catalogue::default()
    }
}

#[cfg(test)]
mod tests;
