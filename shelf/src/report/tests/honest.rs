//! A report claims only what it knows, and says why it does not know the rest.

use super::store::{Visited, catalogue, texts};
use super::{not_checked, ratio};
use crate::catalogue::Catalogue;
use crate::price::Price;
use crate::report::{Cause, Figures, Overlap, Problem, Report, WhyNoPrice, WhyNotChecked};
use crate::shelf::Fault;

fn customer() -> Catalogue {
    catalogue().must_stock(&[("nut", 1, 0), ("oat", 1, 0)])
}

fn problems(report: &Report) -> Vec<Problem> {
    report
        .warnings
        .iter()
        .map(|warning| warning.problem.clone())
        .collect()
}

#[test]
fn a_photo_with_too_few_recognised_packs_gives_no_shares_gaps_or_score() {
    let targets = [("cereals", "Holmara", 100, 1)];
    let report = Visited::new(customer().targets(&targets), &["oat ?*4 _ ?*4"]).report();
    assert_eq!(
        report.warnings[0].text,
        "Too few packs were recognised on photo 1: 9 found, 1 of them with a product or brand. \
         So there are no shares or score for that shelf."
    );
    let mut figures = report.figures.clone();
    assert_eq!(figures.bounds.share_targets.take().unwrap().open, 1);
    assert_eq!((figures, report.shares.len()), (Figures::default(), 0));
    assert_eq!(report.shelves[0].shelf.as_ref().unwrap().gaps, []);
    assert_eq!(not_checked(&report), [("nut", WhyNotChecked::NotRecognised)]);
    assert_eq!(report.not_checked[0].cause, Some(Cause::TooFewRecognised));

    // Another shelf keeps its shares.
    let report = Visited::new(customer(), &["oat ?*8", "mint*3"]).report();
    assert!(report.shares.iter().map(|share| &share.category).eq(["tea"; 2]));
}

#[test]
fn a_visit_on_which_no_pack_was_found_was_still_photographed() {
    let report = Visited::new(customer(), &[""]).report();
    let problem = Problem::TooFewRecognised {
        photos: vec![0],
        named: 0,
        found: 0,
    };
    assert_eq!(problems(&report), [problem]);
    assert!(
        report
            .not_checked
            .iter()
            .all(|one| one.cause == Some(Cause::TooFewRecognised))
    );
}

#[test]
fn readable_packs_of_competitors_are_no_failure_of_recognition() {
    let report = Visited::new(customer(), &["oat*4=199 ?*2=99 ?*4=149", "?*4=299"])
        .with_words("OAT")
        .report();
    assert_eq!(problems(&report), []);
    assert_eq!(texts(&report), ["Put NUT on the shelf: it is missing."]);
}

#[test]
fn all_is_checked_only_with_a_known_store_rules_and_nothing_left_open() {
    let judge = |catalogue, store: &str, photo| {
        let mut visited = Visited::new(catalogue, &[photo]);
        visited.visit.store = store.into();
        let report = visited.report();
        assert_eq!(texts(&report), [""; 0]);
        (report.all_checked, problems(&report))
    };
    assert_eq!(judge(customer(), "12", "oat nut"), (true, vec![]));
    assert_eq!(
        judge(customer(), "", "oat nut"),
        (true, vec![]),
        "all rules are for all stores"
    );
    let unknown = Problem::UnknownStore { store: "21".into() };
    assert_eq!(judge(customer(), "21", "oat nut"), (false, vec![unknown]));
    assert_eq!(
        judge(catalogue(), "12", "oat nut"),
        (false, vec![Problem::NoRules])
    );
    assert_eq!(
        judge(Catalogue::default(), "12", "oat nut"),
        (false, vec![Problem::NoProducts])
    );
    assert_eq!(judge(customer(), "12", "mint"), (false, vec![]), "another shelf");
    let priced = customer().prices(&[("oat", 199)]);
    assert_eq!(
        judge(priced, "12", "oat=? nut"),
        (false, vec![]),
        "a price was not read"
    );
    let planned = customer().planned("mint*3");
    assert_eq!(
        judge(planned, "12", "oat nut"),
        (false, vec![]),
        "a planogram was not seen"
    );
}

#[test]
fn a_tag_that_is_not_compared_is_listed_with_its_reason() {
    let catalogue = catalogue().prices(&[("corn", 149), ("nut", 249), ("oat", 199)]);
    let report = Visited::new(catalogue, &["oat=1990 nut=249 nut=279 corn=? rice=?"]).report();
    let listed = report
        .prices_not_checked
        .iter()
        .map(|one| (one.sku.as_str(), one.seen, one.why));
    assert_eq!(
        listed.collect::<Vec<_>>(),
        [
            ("oat", Some(Price(1990)), WhyNoPrice::FarFromAgreed),
            ("nut", Some(Price(279)), WhyNoPrice::OtherProduct),
            ("corn", None, WhyNoPrice::NotRead),
        ]
    );
}

#[test]
fn without_a_category_a_product_is_missing_only_at_its_empty_place() {
    let mut plain = customer().prices(&[("nut", 249)]);
    plain
        .products
        .iter_mut()
        .for_each(|product| product.category.clear());
    let report = Visited::new(plain.clone(), &["oat*3=199"])
        .with_words("OAT")
        .report();
    assert_eq!(
        (texts(&report).len(), report.not_checked[0].cause),
        (0, Some(Cause::NoCategory))
    );
    let report = Visited::new(plain, &["oat*3=199 _=249"]).report();
    assert_eq!(texts(&report), ["Refill NUT: its place is empty."]);
}

#[test]
fn words_alone_are_trusted_only_if_small_print_reads_well() {
    let is_poor = |photo| {
        let report = Visited::new(customer(), &[photo]).with_words("OAT").report();
        !report.warnings.is_empty()
    };
    assert!(
        is_poor("oat ?Holmara*4 ?Greniva*3 ?"),
        "as in a shop: large brands, and nothing else"
    );
    assert!(is_poor("oat*3"), "three lucky packs");
    assert!(is_poor("oat=199"), "most of the photo has no word");
    assert!(!is_poor("oat=199 ?Holmara*4=249"));
    assert!(!is_poor("oat*4 corn*4 ?"));
}

#[test]
fn a_product_whose_name_abbreviates_a_word_on_a_pack_is_not_missing() {
    let mut catalogue = customer();
    catalogue.products[1].name = "HOLMARA HZLNT 12X375G".into();
    let claims = |text| {
        texts(
            &Visited::new(catalogue.clone(), &["oat*4=199"])
                .with_words(text)
                .report(),
        )
        .len()
    };
    assert_eq!((claims("Holmara Hazelnut"), claims("Holmara Honey")), (0, 1));
}

#[test]
fn a_planogram_that_counts_from_the_bottom_is_not_used() {
    let catalogue = customer().planned("oat*2 bran\nnut*2 wheat\ncorn*2 rice");
    let report = Visited::new(catalogue, &["corn*2 rice\nnut*2 wheat\noat*2 bran"]).report();
    assert_eq!(
        problems(&report),
        [Problem::UpsideDown {
            planogram: "Plan".into()
        }]
    );
    assert_eq!(
        (texts(&report).len(), report.figures.availability),
        (0, ratio(2, 2))
    );
}

#[test]
fn planned_products_that_the_catalogue_lacks_do_not_count() {
    let catalogue = customer().planned("oat*2 nut foreign*7");
    let report = Visited::new(catalogue, &["oat*2=199 ?*7=99"]).report();
    assert_eq!(report.figures.planogram_compliance, ratio(2, 3));

    // Nut is the only known product of the second bay, and the packs around its place have another price.
    let mut catalogue = customer().prices(&[("nut", 249)]).planned("oat*2 nut foreign*7");
    catalogue.planograms[0].places[1..]
        .iter_mut()
        .for_each(|place| place.bay = 2);
    let report = Visited::new(catalogue, &["oat*2=199 ?*7=99"]).report();
    assert_eq!(texts(&report), ["Put NUT on the shelf: it is missing."]);
}

#[test]
fn a_later_photo_that_joins_the_neighbours_of_a_bad_one_replaces_it() {
    let mut visited = Visited::new(customer(), &["oat corn", "", "rice wheat", "corn rice"]);
    visited.shelves[1].as_mut().unwrap().faults = vec![Fault::Blurred];
    let overlap = |photos| Overlap {
        photos,
        merged: true,
        ambiguous: false,
        duplicates: 1,
    };
    visited.overlaps = vec![overlap([2, 3])];
    assert_eq!(
        not_checked(&visited.report()),
        [("nut", WhyNotChecked::RetakeNeeded)]
    );
    visited.overlaps.insert(0, overlap([0, 3]));
    let report = visited.report();
    assert_eq!(
        (texts(&report), report.retakes.len()),
        (vec!["Put NUT on the shelf: it is missing."], 0)
    );
}

#[test]
fn there_is_no_availability_if_most_products_could_not_be_told_apart() {
    let all = ["bran", "corn", "nut", "oat"].map(|sku| (sku, 1, 0));
    let figures = |photo| {
        Visited::new(catalogue().must_stock(&all), &[photo])
            .report()
            .figures
    };
    assert_eq!(figures("oat ?Holmara corn").availability, ratio(2, 2));
    assert_eq!(figures("?Holmara*3 rice wheat"), Figures::default());
}

#[test]
fn a_move_says_where_the_pack_goes() {
    let to = |photo| {
        let catalogue = catalogue().planned("oat*2 nut corn*2\nrice*3");
        let report = Visited::new(catalogue, &[photo]).report();
        <[i32; 4]>::from(report.actions[0].to.unwrap().area)
    };
    assert_eq!(to("oat*2 _ corn*2\nrice*3 nut"), [200, 0, 300, 200]);
    assert_eq!(to("oat*2 corn*2\nrice*3 nut"), [188, 0, 212, 200]);
    assert_eq!(to("oat*2\nrice*3 nut"), [200, 0, 300, 200]);
    assert_eq!(to("_ corn*2\nrice*3 nut"), [0, 0, 100, 200]);
}

#[test]
fn each_must_stock_product_is_in_one_group() {
    let all = ["bran", "corn", "nut", "oat", "unlisted"].map(|sku| (sku, 1, 0));
    let counts = |photo| {
        let report = Visited::new(catalogue().must_stock(&all), &[photo]).report();
        let counts = report.must_stock.unwrap();
        let groups = [counts.present, counts.missing, counts.asked, counts.not_checked];
        assert_eq!((groups.iter().sum::<u32>(), counts.total), (5, 5), "{photo}");
        groups
    };
    assert_eq!(counts("oat nut corn"), [3, 1, 0, 1]);
    // One pack does not show that the shelf was photographed, but it is there.
    assert_eq!(counts("oat"), [1, 0, 0, 4]);
    assert_eq!(counts("oat ?Holmara corn")[0], 2);
}
