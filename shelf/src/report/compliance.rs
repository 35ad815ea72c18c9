//! Counts how well the shelves match a planogram. Start with [`Fit::check`].

use std::collections::BTreeMap;

use super::planogram::Fit;
use super::scene::Scene;
use super::{PlanogramCheck, Ratio, ShelfCheck};

impl Fit<'_> {
    /// Counts the planned facings that are on the photos, on the right shelf, and in the right place. Products that
    /// the catalogue lacks cannot be recognised, and do not count.
    pub fn check(&self, scene: &Scene) -> PlanogramCheck {
        let places = self.planogram.places.iter().zip(&self.right);
        let places = places.filter(|(place, _)| {
            self.bays.contains(&place.bay) && scene.catalogue.product(&place.sku).is_some()
        });
        // `products` counts the planned facings of each product. `on_shelves` counts them for each pair of shelf and
        // product. `shelves` has two counts for each pair of bay and shelf: correctly placed facings and planned
        // facings.
        let mut products: BTreeMap<&str, u32> = BTreeMap::new();
        let mut on_shelves: BTreeMap<(u32, &str), u32> = BTreeMap::new();
        let mut shelves: BTreeMap<(u32, u32), [u32; 2]> = BTreeMap::new();
        for (place, right) in places {
            add(products.entry(&place.sku).or_default(), place.facings);
            add(
                on_shelves.entry((place.shelf, &place.sku)).or_default(),
                place.facings,
            );
            let [sum, planned] = shelves.entry((place.bay, place.shelf)).or_default();
            add(sum, *right);
            add(planned, place.facings);
        }
        let seen = self.seen_on_shelves(scene);
        let present = products
            .iter()
            .map(|(sku, planned)| (scene.facings(sku).len() as u32).min(*planned));
        let right_shelf = on_shelves
            .iter()
            .map(|(at, planned)| seen.get(at).map_or(0, |seen| *seen.min(planned)));
        let right_position = shelves.values().map(|[right, _]| *right);
        let all = products
            .values()
            .fold(0, |sum: u32, planned| sum.saturating_add(*planned));
        PlanogramCheck {
            planogram: self.planogram.name.clone(),
            present: Ratio::new(present.sum(), all),
            right_shelf: Ratio::new(right_shelf.sum(), all),
            right_position: Ratio::new(right_position.sum(), all),
            shelves: shelves
                .iter()
                .map(|((bay, shelf), [right, planned])| ShelfCheck {
                    bay: *bay,
                    shelf: *shelf,
                    right_position: Ratio::new(*right, *planned),
                })
                .collect(),
        }
    }

    /// How many facings each product has on each planned shelf.
    fn seen_on_shelves<'a>(&self, scene: &Scene<'a>) -> BTreeMap<(u32, &'a str), u32> {
        let mut seen = BTreeMap::new();
        for matched in &self.rows {
            for stand in scene.layout.row(matched.row) {
                if let Some(sku) = scene.pack(stand.place).and_then(|pack| pack.sku) {
                    *seen.entry((matched.shelf, sku)).or_default() += 1;
                }
            }
        }
        seen
    }
}

/// Adds with saturation, because a customer's file may plan any number of facings.
fn add(sum: &mut u32, facings: u32) {
    *sum = sum.saturating_add(facings);
}
