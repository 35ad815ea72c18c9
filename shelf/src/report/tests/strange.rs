//! Tests that a report is made even if photos and customers' files contain strange data.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt as _, SeedableRng};

use super::store::{Visited, catalogue};
use crate::catalogue::{Catalogue, DisplayRule, Period, Scope, Target};
use crate::geometry::Area;
use crate::price::Price;
use crate::report::Report;
use crate::shelf::{Cut, Display, Facing, Fault, Gap, ItemRef, Shelf, Tag};

const NAMES: [&str; 7] = [
    "",
    "oat",
    "nut",
    "Holmara",
    "cereals",
    "\u{202e}\u{0}💥",
    "a very, very long name",
];
const NUMBERS: [u32; 6] = [0, 1, 2, 3, i32::MAX as u32, u32::MAX];
const PIXELS: [i32; 6] = [i32::MIN, -1, 0, 100, 2000, i32::MAX];

struct Dice(SmallRng);

impl Dice {
    fn name(&mut self) -> String {
        (*NAMES.choose(&mut self.0).unwrap()).to_owned()
    }

    fn number(&mut self) -> u32 {
        *NUMBERS.choose(&mut self.0).unwrap()
    }

    fn area(&mut self) -> Area {
        Area::from([0; 4].map(|_| *PIXELS.choose(&mut self.0).unwrap()))
    }

    fn maybe<T>(&mut self, some: impl Fn(&mut Dice) -> T) -> Option<T> {
        self.0.random_bool(0.5).then(|| some(self))
    }

    fn place(&mut self) -> ItemRef {
        ItemRef {
            photo: self.number(),
            index: self.number(),
        }
    }

    fn list<T>(&mut self, item: impl Fn(&mut Dice) -> T) -> Vec<T> {
        (0..self.0.random_range(0..8)).map(|_| item(self)).collect()
    }

    fn shelf(&mut self) -> Shelf {
        Shelf {
            cut: Cut::default(),
            left_out: self.list(Dice::area),
            width: self.number(),
            height: self.number(),
            rows: self.number(),
            facings: self.list(|dice| Facing {
                sku: dice.maybe(Dice::name),
                brand: dice.maybe(Dice::name),
                confidence: 200,
                area: dice.area(),
                row: dice.number(),
                tag: dice.maybe(Dice::number),
                duplicate_of: dice.maybe(Dice::place).filter(|place| place.photo == 2),
                ..Facing::default()
            }),
            tags: self.list(|dice| Tag {
                price: dice.maybe(Dice::number).map(Price),
                area: dice.area(),
                row: dice.number(),
                duplicate_of: dice.maybe(Dice::place).filter(|place| place.photo == 2),
                ..Tag::default()
            }),
            gaps: self.list(|dice| Gap {
                area: dice.area(),
                row: dice.number(),
                tag: dice.maybe(Dice::number),
                duplicate_of: None,
            }),
            displays: self.list(|dice| Display {
                material: dice.maybe(Dice::name),
                brand: dice.maybe(Dice::name),
                area: dice.area(),
                duplicate_of: dice.maybe(Dice::place),
                maybe_duplicate_of: dice.maybe(Dice::place),
            }),
            faults: if self.0.random_bool(0.1) {
                vec![Fault::Glare]
            } else {
                Vec::new()
            },
        }
    }

    fn catalogue(&mut self) -> Catalogue {
        let must_stock = self.list(|dice| (dice.name(), dice.number(), dice.number()));
        let must_stock: Vec<_> = must_stock
            .iter()
            .map(|(sku, facings, priority)| (sku.as_str(), *facings, *priority))
            .collect();
        let prices = self.list(|dice| (dice.name(), dice.number()));
        let prices: Vec<_> = prices.iter().map(|(sku, price)| (sku.as_str(), *price)).collect();
        let mut catalogue = catalogue()
            .must_stock(&must_stock)
            .prices(&prices)
            .planned("oat*2 nut\nnut oat*4000000000\n");
        for place in &mut catalogue.planograms[0].places {
            place.bay = self.number();
            place.shelf = self.number();
        }
        catalogue.planograms[0].places.sort();
        for product in &mut catalogue.products {
            product.width_mm = self.number();
            product.brand = self.name();
            product.category = self.name();
        }
        catalogue.targets = self.list(|dice| Target {
            category: dice.name(),
            brand: dice.name(),
            facing_share: dice.number(),
            weight: dice.number(),
        });
        catalogue.displays = self.list(|dice| DisplayRule {
            scope: Scope::AllStores,
            brand: dice.name(),
            displays: dice.number(),
            period: Period::default(),
            ..DisplayRule::default()
        });
        catalogue.displays.sort();
        catalogue
    }
}

#[test]
fn every_photo_and_every_catalogue_leads_to_a_sound_report() {
    let mut actions = 0;
    for seed in 0..100 {
        let mut dice = Dice(SmallRng::seed_from_u64(seed));
        let mut visited = Visited::new(dice.catalogue(), &["", "", ""]);
        visited.shelves.fill_with(|| Some(dice.shelf()));
        let report = visited.report();
        assert_eq!(
            report,
            visited.report(),
            "seed {seed}: equal input gives equal output"
        );
        let json = serde_json::to_string(&report).unwrap();
        assert_eq!(
            serde_json::from_str::<Report>(&json).unwrap(),
            report,
            "seed {seed}"
        );

        let mut ids: Vec<_> = report.actions.iter().map(|action| &action.id).collect();
        ids.sort();
        assert!(ids.windows(2).all(|ids| ids[0] != ids[1]), "seed {seed}: {ids:?}");
        let ratios = report.shares.iter().map(|share| share.facings);
        let ratios = ratios.chain(
            report
                .planograms
                .iter()
                .flat_map(|check| [check.present, check.right_shelf, check.right_position]),
        );
        for ratio in ratios.chain(report.figures.displays) {
            assert!(
                ratio.count <= ratio.of && (0.0..=1.0).contains(&ratio.share),
                "seed {seed}: {ratio:?}"
            );
        }
        actions += report.actions.len();
    }
    assert!(actions > 10, "{actions} actions in all reports");
}
