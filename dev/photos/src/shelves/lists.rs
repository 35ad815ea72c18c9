//! Must-stock lists for photos whose products are known. Start with [`draw`].

use std::collections::{BTreeMap, BTreeSet};

use rebound_shelf::catalogue::{Catalogue, MustStock, Period, Product, Scope, Store};
use rebound_shelf::seen::Object;

use crate::boxes::{Boxes, Labels};
use crate::rng::Rng;

/// How many products on each list are not on the photo.
const ABSENT: usize = 3;

/// The must-stock list of one photo. All of its products have a picture.
#[derive(Debug, PartialEq, Eq)]
pub struct List {
    pub present: Vec<String>,
    pub absent: Vec<String>,
}

/// Draws a list for each photo whose truth says which products it shows.
pub fn draw(boxes: &Boxes, catalogue: &Catalogue, seed: u64) -> BTreeMap<String, List> {
    let list = |(photo, labels): (&String, &Labels)| {
        // A photo's list does not depend on which other photos there are.
        let number = photo
            .bytes()
            .fold(0_u32, |sum, byte| sum.wrapping_mul(31) ^ u32::from(byte));
        let list = of(labels, catalogue, &mut Rng::of_photo(seed, number))?;
        Some((photo.clone(), list))
    };
    boxes.iter().filter_map(list).collect()
}

fn of(labels: &Labels, catalogue: &Catalogue, rng: &mut Rng) -> Option<List> {
    let packs = || {
        labels
            .objects
            .iter()
            .filter(|label| label.class == Object::PRODUCT)
    };
    if labels.present.is_none() && packs().any(|pack| !pack.ignore && pack.sku.is_none()) {
        return None;
    }
    let named = |ignored: bool| {
        let packs = packs().filter(move |pack| pack.ignore == ignored);
        packs.filter_map(|pack| pack.sku.as_ref()?.as_ref())
    };
    let shown: BTreeSet<&String> = named(false).chain(labels.present.iter().flatten()).collect();
    let maybe: BTreeSet<&String> = named(true).chain(&labels.maybe).collect();
    let pictured = catalogue
        .products
        .iter()
        .filter(|product| !product.pictures.is_empty());
    let (present, mut absent): (Vec<&Product>, Vec<_>) =
        pictured.partition(|product| shown.contains(&product.sku));
    absent.retain(|product| !maybe.contains(&product.sku));
    rng.shuffle(&mut absent);
    // Take products of the photo's categories first. Of any other, a report rightly says that it was not photographed.
    let categories: BTreeSet<&String> = present.iter().map(|product| &product.category).collect();
    absent.sort_by_key(|product| !categories.contains(&product.category));
    absent.truncate(ABSENT);
    let [present, absent] =
        [present, absent].map(|all| all.iter().map(|one| one.sku.clone()).collect::<Vec<_>>());
    (!present.is_empty()).then_some(List { present, absent })
}

/// The catalogue with one store for each list, named as its photo, and no other stores or must-stock lists.
pub fn in_catalogue(lists: &BTreeMap<String, List>, catalogue: Catalogue) -> Catalogue {
    let rules = lists.iter().flat_map(|(photo, list)| {
        list.present.iter().chain(&list.absent).map(|sku| MustStock {
            scope: Scope::Store(photo.clone()),
            sku: sku.clone(),
            min_facings: 1,
            priority: 0,
            period: Period::default(),
        })
    });
    let mut must_stock: Vec<MustStock> = rules.collect();
    must_stock.sort();
    let stores = lists.keys().map(|photo| Store {
        store: photo.clone(),
        ..Store::default()
    });
    Catalogue {
        stores: stores.collect(),
        must_stock,
        planograms: Vec::new(),
        ..catalogue
    }
}
