//! From a recogniser's scores to what a report dares to say: families, lookalikes, sizes and the last visit.

use serde_json::json;

use super::store::{Visited, catalogue};
use crate::catalogue::{Catalogue, Product};
use crate::report::{Basis, Language, Report};
use crate::shelf::Facing;
use crate::visit::Outcome;

/// A customer who wants oat and nut. Oat comes in a second, wider size, which has no picture.
fn customer() -> Catalogue {
    let mut all = catalogue().pictured().must_stock(&[("nut", 1, 0), ("oat", 1, 0)]);
    all.products[0].size = "500 g".into();
    all.products.push(Product {
        sku: "oat-xl".into(),
        size: "1 kg".into(),
        width_mm: 300,
        pictures: Vec::new(),
        ..all.products[0].clone()
    });
    all
}

/// The report of a row of packs, each with its width in pixels and its scores.
pub fn report(packs: &[(i32, &[(&str, f64)])], last: &[(&str, bool)]) -> Report {
    let objects = (0..).zip(packs).map(|(at, (width, scores))| {
        let candidates = Vec::from_iter(scores.iter().map(|(sku, score)| json!({"sku": sku, "score": score})));
        let left = 100 + 600 * at;
        json!({"class": "product", "confidence": 0.9, "box": [left, 100, left + width, 400], "candidates": candidates})
    });
    report_of(objects.collect(), last)
}

fn report_of(objects: Vec<serde_json::Value>, last: &[(&str, bool)]) -> Report {
    let result = json!({"gallery": "ab12", "objects": objects});
    let mut visited = Visited::new(customer(), &[]);
    visited.add(Outcome::Seen(serde_json::from_value(result).unwrap()), None);
    visited.visit.last = last.iter().map(|&(sku, had)| (sku.into(), had)).collect();
    let basis = Basis {
        index: &visited.index,
        version: 1,
        language: Language::English,
        revision: 1,
    };
    Report::of(&visited.visit, basis)
}

fn first(report: &Report) -> Facing {
    report.shelves[0].shelf.as_ref().unwrap().facings[0].clone()
}

#[test]
fn a_design_in_two_sizes_is_a_family_and_a_question() {
    let report = report(&[(200, &[("oat", 0.99)])], &[("oat", true)]);
    assert!(first(&report).sku.is_none() && first(&report).family.is_some());
    let question = report.questions.iter().find(|one| one.sku == "oat").unwrap();
    assert_eq!(
        (question.text.as_str(), question.places.len()),
        ("Which size? Is OAT 500 g here?", 1)
    );
}

#[test]
fn the_width_against_the_neighbours_names_the_size_also_without_a_picture() {
    let corn: (i32, &[(&str, f64)]) = (100, &[("corn", 0.99)]);
    let named = |width| first(&report(&[(width, &[("oat", 0.99)]), corn, corn, corn], &[]));
    assert_eq!(named(200).sku.as_deref(), Some("oat"));
    assert_eq!(named(300).candidates[0].sku, "oat-xl");
}

#[test]
fn products_without_a_picture_lower_the_confidence_of_their_brand() {
    let [bran, corn] = ["bran", "corn"].map(|sku| first(&report(&[(200, &[(sku, 0.999)])], &[])).confidence);
    assert!(bran < 90 && (90..99).contains(&corn), "{bran} {corn}");
}

#[test]
fn the_last_visit_shifts_a_doubt_and_names_nothing() {
    let pack =
        |corn, rice, last: &[(&str, bool)]| first(&report(&[(100, &[("corn", corn), ("rice", rice)])], last));
    let open = pack(0.5, 0.48, &[("rice", true), ("corn", false)]);
    assert_eq!((open.sku, open.candidates[0].sku.as_str()), (None, "rice"));
    assert!(pack(0.76, 0.2, &[("corn", true)]).confidence > pack(0.76, 0.2, &[]).confidence);
    assert_eq!(pack(0.76, 0.2, &[]).sku.as_deref(), Some("corn"));
    assert_eq!(pack(0.76, 0.2, &[("corn", false)]).sku, None);
}

#[test]
fn a_share_counts_the_likeliest_brand_and_says_what_is_in_doubt() {
    let report = report(
        &[
            (200, &[("rice", 0.4), ("bran", 0.35)]),
            (100, &[("corn", 0.99)]),
            (100, &[]),
        ],
        &[],
    );
    let share = &report.shares[0];
    assert_eq!(first(&report).brand, None);
    assert_eq!(
        (share.name.as_str(), share.facings.count, share.facings.of),
        ("Greniva", 2, 3)
    );
    assert_eq!((share.doubtful, share.uncertain), (1, true));
}

#[test]
fn a_weak_find_that_is_like_no_product_is_a_doubt_and_no_part_of_a_share() {
    let finds = [(100, 0.5, 0.99), (700, 0.9, 0.0), (1300, 0.5, 0.0)].map(|(left, confidence, score)| {
        let candidates = json!([{"sku": "corn", "score": score}]);
        json!({"class": "product", "confidence": confidence, "box": [left, 100, left + 100, 400], "candidates": candidates})
    });
    let share = &report_of(finds.into(), &[]).shares[0];
    assert_eq!(
        (share.facings.count, share.facings.of, share.uncertain),
        (1, 2, true)
    );
}
