use std::collections::BTreeMap;

use rebound_shelf::report::Task;

use super::*;

const SIZE: (u32, u32) = (1600, 1200);

fn visits(seeds: std::ops::Range<u64>) -> Vec<(Visit, Catalogue)> {
    let fonts = Fonts::load().expect("the built-in fonts are fonts");
    let visit = |seed| {
        let assortment = Assortment::new(seed, &fonts);
        let visit = Visit::new(seed, 1, SIZE, &assortment, &fonts);
        let catalogue = assortment.catalogue([visit.rules.clone()]);
        (visit, catalogue)
    };
    seeds.map(visit).collect()
}

#[test]
fn photos_show_the_whole_fixture_and_overlap() {
    for (visit, _) in visits(0..60) {
        let truth = &visit.truth;
        assert!((2..=12).contains(&truth.photos.len()));
        assert_eq!(truth.photos.len(), visit.photos.len());
        for facing in &truth.facings {
            assert!(
                !facing.views.is_empty(),
                "seed {}: no photo shows {facing:?}",
                truth.seed
            );
        }
        // The right side of each photo overlaps the next photo. The facings that both show must lie in that part of the
        // photo.
        for photo in 0..truth.photos.len() as u32 - 1 {
            let both = truth.facings.iter().filter_map(|facing| {
                let on = |photo| facing.views.iter().find(|view| view.photo == photo);
                on(photo + 1).and_then(|_| on(photo))
            });
            let left = both
                .map(|view| (view.corners[0][0] + view.corners[1][0]) / 2.0)
                .reduce(f32::min);
            if let Some(left) = left {
                let shared = 1.0 - left / SIZE.0 as f32;
                assert!(
                    (0.05..0.45).contains(&shared),
                    "seed {}: photo {photo} shares {shared}",
                    truth.seed
                );
            }
        }
    }
}

/// A visit's ground truth lists the actions that fix its deliberate problems. This test derives the same actions from
/// the facings and the customer's catalogue. It leaves out the actions about prices.
#[test]
fn actions_follow_from_what_stands_where() {
    let mut kinds = BTreeMap::new();
    for (visit, catalogue) in visits(0..60) {
        let truth = &visit.truth;
        let category = |sku: &str| catalogue.product(sku).map(|product| product.category.as_str());
        let photographed: BTreeSet<_> = truth.facings.iter().map(|facing| category(&facing.sku)).collect();
        let mut expected = Vec::new();
        for rule in &catalogue.must_stock {
            let facings = truth.facings.iter().filter(|facing| facing.sku == rule.sku);
            let have = facings.count() as u32;
            if photographed.contains(&category(&rule.sku)) && have < rule.min_facings {
                expected.push((rule.sku.as_str(), have, rule.min_facings));
            }
        }
        let planned: BTreeMap<&str, u32> = catalogue
            .planograms
            .iter()
            .flat_map(|planogram| &planogram.places)
            .map(|place| (place.sku.as_str(), place.shelf - 1))
            .collect();
        let stray = truth
            .facings
            .iter()
            .filter(|facing| planned[&*facing.sku] != facing.row);
        let stray: BTreeSet<&str> = stray.map(|facing| facing.sku.as_str()).collect();

        let mut missing = Vec::new();
        let mut moved = BTreeSet::new();
        for action in &truth.actions {
            let min_facings = || catalogue.must_stock.iter().find(|rule| rule.sku == action.sku);
            match &action.task {
                Task::Refill | Task::Place => {
                    missing.push((
                        action.sku.as_str(),
                        0,
                        min_facings().map_or(0, |rule| rule.min_facings),
                    ));
                }
                Task::MoreFacings { have, want } => missing.push((&action.sku, *have, *want)),
                Task::Move { shelf, .. } => {
                    assert_eq!(planned[&*action.sku], shelf - 1);
                    moved.insert(action.sku.as_str());
                }
                Task::CorrectPrice { seen, agreed, .. } => assert_ne!(seen, agreed),
            }
            *kinds.entry(score::kind(&action.task)).or_insert(0) += 1;
        }
        missing.sort_unstable();
        assert_eq!(missing, expected, "seed {}", truth.seed);
        assert_eq!(moved, stray, "seed {}", truth.seed);
    }
    assert!(
        kinds.len() == 5 && kinds.values().all(|count| *count >= 10),
        "{kinds:?}"
    );
}

#[test]
fn every_size_within_the_limits_can_be_planned() {
    let fonts = Fonts::load().expect("the built-in fonts are fonts");
    let assortment = Assortment::new(1, &fonts);
    for size in [(480, 480), (480, 1440), (1440, 480), (4000, 3000)] {
        for number in 1..20 {
            let visit = Visit::new(1, number, size, &assortment, &fonts);
            assert!(
                visit.truth.facings.len() >= 4,
                "{size:?}: {}",
                visit.truth.facings.len()
            );
        }
    }
}

#[test]
fn stores_differ_in_their_tags() {
    use crate::truth::WordKind;

    let mut styles = BTreeSet::new();
    for (visit, catalogue) in visits(0..30) {
        let words = || visit.photos.iter().flat_map(|photo| &photo.words);
        let has_cents = |text: &str| text.contains(['.', ',']);
        let is_whole = catalogue.stores[0].chain == "Eastgate";
        let mut prices = visit.photos.iter().flat_map(|photo| &photo.prices);
        assert!(prices.all(|price| has_cents(&price.text) != is_whole));
        let has_sign = words().any(|word| word.kind == WordKind::Price && has_cents(&word.text));
        let asides = || words().filter(|word| word.kind == WordKind::Aside);
        let has_units = asides().any(|word| word.text.starts_with("1 "));
        styles.insert(match (is_whole, has_sign) {
            (true, _) => "whole numbers",
            (false, true) => "a decimal sign",
            (false, false) => "raised cents",
        });
        styles.insert(match (has_units, asides().count()) {
            (true, _) => "unit prices",
            (false, 0) => "the price alone",
            (false, _) => "old prices",
        });
    }
    assert_eq!(styles.len(), 6, "{styles:?}");
}

#[test]
fn the_pack_shots_of_a_brand_differ_in_more_than_a_word() {
    let fonts = Fonts::load().expect("the built-in fonts are fonts");
    let assortment = Assortment::new(1, &fonts);
    let brands = assortment
        .products
        .chunk_by(|one, next| one.brand.name == next.brand.name);
    // Every sixth brand: that gives each shape of pack once or twice.
    for brand in brands.step_by(6) {
        let shot = |product| {
            let png = pack_shot::png(product, &fonts).expect("encodes");
            image::load_from_memory(&png).expect("a picture").into_rgb8()
        };
        let [one, other] = [&brand[1], &brand[2]].map(shot);
        let pixels = one.pixels().zip(other.pixels());
        let differing = pixels.filter(|(one, other)| (0..3).any(|at| one[at].abs_diff(other[at]) > 20));
        let part = differing.count() as f64 / one.pixels().len() as f64;
        assert!(part > 0.15, "{}: {part}", brand[0].brand.name);
    }
}
