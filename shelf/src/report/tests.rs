//! What a rep and the customer learn from photos of a small store.

use std::collections::BTreeSet;

use crate::catalogue::Scope;
use crate::price::Price;
use crate::shelf::{Facing, Fault, ItemRef};
use crate::visit::{Outcome, Verdict};

use super::*;

mod corrections;
mod displays;
mod extent;
mod gaps;
mod honest;
mod names;
mod questions;
mod schema;
mod sections;
mod store;
mod strange;
mod visits;

use store::{Visited, catalogue, price, shelf, texts};

fn ratio(count: u32, of: u32) -> Option<Ratio> {
    Some(Ratio::new(count, of))
}

fn not_checked(report: &Report) -> Vec<(&str, WhyNotChecked)> {
    let all = report.not_checked.iter();
    all.map(|one| (one.sku.as_str(), one.why)).collect()
}

#[test]
fn a_rep_learns_what_to_do_before_she_leaves() {
    let catalogue = catalogue()
        .must_stock(&[
            ("oat", 3, 2),
            ("nut", 1, 1),
            ("bran", 1, 1),
            ("mint", 1, 1),
            ("corn", 1, 0),
        ])
        .prices(&[
            ("oat", 199),
            ("nut", 249),
            ("bran", 399),
            ("corn", 149),
            ("rice", 129),
        ])
        .planned("oat*2 nut*2 corn\nrice*2 wheat*2");
    let photo = "oat*2=199 _*2=249 corn=179 wheat*2=99\nrice*2=129";
    let report = Visited::new(catalogue, &[photo]).report();
    assert_eq!(
        texts(&report),
        [
            "Refill NUT: its place is empty.",
            "Put BRAN on the shelf: it is missing.",
            "Give OAT 3 facings: it has 2.",
            "Correct the price of CORN: 1.49, not 1.79.",
            "Move WHEAT to bay 1, shelf 2 from the top, place 2.",
        ]
    );
    // The photo shows no tea.
    assert_eq!(
        not_checked(&report),
        [("mint", WhyNotChecked::CategoryNotPhotographed)]
    );
    assert_eq!(report.figures.availability, ratio(2, 4));
    assert_eq!(report.figures.out_of_stock, ratio(2, 4));
}

#[test]
fn shares_count_facings_and_widths_and_keep_unknown_facings_in_the_total() {
    let targets = [
        ("cereals", "Holmara", 400, 3),
        ("cereals", "Dorn", 100, 0),
        ("tea", "Velda", 1, 9),
    ];
    // The known facings are 600 mm wide in total and span 400 pixels. The unknown facing spans 100 pixels, so it is 150
    // mm wide.
    let report = Visited::new(catalogue().targets(&targets), &["oat nut ? corn*2"]).report();
    let shares: Vec<_> = report
        .shares
        .iter()
        .map(|share| {
            (
                share.kind,
                share.name.as_str(),
                share.facings,
                share.linear,
                share.target,
            )
        })
        .collect();
    let fifths = |count| Ratio::new(count, 5);
    assert_eq!(
        shares,
        [
            (ShareKind::Brand, "Greniva", fifths(2), Some(0.2667), None),
            (ShareKind::Brand, "Holmara", fifths(2), Some(0.5333), Some(0.4)),
            (ShareKind::Brand, "Dorn", fifths(0), Some(0.0), Some(0.1)),
            (ShareKind::Manufacturer, "Grain", fifths(2), Some(0.2667), None),
            (ShareKind::Manufacturer, "Holm", fifths(2), Some(0.5333), None),
            (ShareKind::Unknown, "", fifths(1), Some(0.2), None),
        ]
    );
    // Holmara reaches its target, Dorn does not, and tea was not photographed. In the score `perfect_store`, Holmara's
    // target weighs three times as much as Dorn's.
    assert_eq!(report.figures.share_targets, ratio(1, 2));
    assert_eq!(report.figures.perfect_store, Some(0.75));
}

#[test]
fn shares_are_uncertain_if_photos_may_show_the_same_facings() {
    let mut visited = Visited::new(catalogue(), &["oat nut mint", "nut corn", "mint"]);
    let mut uncertain = |merged| -> BTreeSet<String> {
        visited.overlaps = vec![Overlap {
            photos: [0, 1],
            merged,
            ambiguous: false,
            duplicates: 1,
        }];
        let shares = visited
            .report()
            .shares
            .into_iter()
            .filter(|share| share.uncertain);
        shares.map(|share| share.category).collect()
    };
    assert_eq!(uncertain(true), BTreeSet::new());
    // Only one of these two photos shows tea.
    assert_eq!(uncertain(false), BTreeSet::from(["cereals".to_owned()]));
}

#[test]
fn an_unknown_facing_counts_in_the_category_beside_it() {
    let report = Visited::new(catalogue(), &["oat*2 ? mint ?Velda ?*2\n?"]).report();
    let unknown = report
        .shares
        .iter()
        .filter(|share| share.kind == ShareKind::Unknown);
    let unknown: Vec<_> = unknown
        .map(|share| (share.category.as_str(), share.facings))
        .collect();
    // An unknown facing takes the category of the nearest known facing. The first `?` is equally near to oat and mint,
    // so its left neighbour, oat, wins. The `?` on the row below is nearest to oat.
    assert_eq!(
        unknown,
        [("cereals", Ratio::new(2, 4)), ("tea", Ratio::new(2, 4))]
    );
}

#[test]
fn prices_are_compared_within_their_tolerance() {
    let agreed = [("oat", 199), ("nut", 249), ("bran", 399), ("rice", 129)];
    let photo = "oat=204 nut=255 bran=? corn=100 rice=129";
    let report = Visited::new(catalogue().prices(&agreed), &[photo]).report();
    let checks: Vec<_> = report
        .prices
        .iter()
        .map(|check| (check.sku.as_str(), check.ok))
        .collect();
    assert_eq!(
        checks,
        [
            ("oat", Some(true)),
            ("nut", Some(false)),
            ("corn", None),
            ("rice", Some(true))
        ]
    );
    assert_eq!(report.figures.price_compliance, ratio(2, 3));
    assert_eq!(report.figures.prices_read, ratio(4, 5));
    assert_eq!(texts(&report), ["Correct the price of NUT: 2.49, not 2.55."]);
}

#[test]
fn the_price_for_this_store_counts_more_than_that_for_all() {
    let mut catalogue = catalogue().prices(&[("oat", 199)]);
    let mut over = price("oat", 99, Scope::Store("12".into()));
    over.period.to = Some(store::DAY.yesterday().unwrap());
    let elsewhere = price("oat", 299, Scope::Store("13".into()));
    catalogue
        .prices
        .extend([price("oat", 249, Scope::Store("12".into())), over, elsewhere]);
    let report = Visited::new(catalogue, &["oat=249"]).report();
    assert_eq!(report.prices[0].agreed, Some(Price(249)));
}

#[test]
fn a_neighbours_price_tag_is_not_a_wrong_price() {
    let catalogue = catalogue().prices(&[("oat", 199), ("nut", 249)]);
    for neighbour in ["?*2=349", "nut=249", ".=349"] {
        let mut visited = Visited::new(catalogue.clone(), &[&format!("oat*3=199 {neighbour}")]);
        // The last facing of oat is nearer to the neighbour's tag.
        visited.shelves[0].as_mut().unwrap().facings[2].tag = Some(1);
        assert_eq!(texts(&visited.report()), [""; 0], "{neighbour}");
    }
}

#[test]
fn planograms_are_checked_by_presence_shelf_and_position() {
    let catalogue = catalogue().planned("oat*2 nut*2\ncorn*3 rice*3");
    let report = Visited::new(catalogue, &["oat*2 corn nut*2\nrice*3 corn*2"]).report();
    let check = &report.planograms[0];
    assert_eq!(Some(check.present), ratio(10, 10));
    // One facing of corn is on the upper shelf.
    assert_eq!(Some(check.right_shelf), ratio(9, 10));
    // Corn stands to the right of rice.
    assert_eq!(Some(check.right_position), ratio(7, 10));
    let shelves: Vec<_> = check
        .shelves
        .iter()
        .map(|shelf| (shelf.shelf, Some(shelf.right_position)))
        .collect();
    assert_eq!(shelves, [(1, ratio(4, 4)), (2, ratio(3, 6))]);
    assert_eq!(
        texts(&report),
        ["Move CORN to bay 1, shelf 2 from the top, place 1."]
    );
}

#[test]
fn a_misplaced_product_above_anothers_price_is_moved_and_its_price_stays() {
    let catalogue = catalogue()
        .prices(&[("nut", 249), ("rice", 129)])
        .planned("oat*2 nut*2 bran*2\ncorn*2 rice*2 wheat*2");
    // Nut and rice have swapped places, but their price tags have not.
    let report = Visited::new(catalogue, &["oat*2 rice*2=249 bran*2\ncorn*2 nut*2=129 wheat*2"]).report();
    let moves = [
        "Move NUT to bay 1, shelf 1 from the top, place 2.",
        "Move RICE to bay 1, shelf 2 from the top, place 2.",
    ];
    assert_eq!(texts(&report), moves);
    assert_eq!(report.figures.price_compliance, None);
}

#[test]
fn one_product_too_many_does_not_misplace_its_neighbours() {
    let catalogue = catalogue().planned("oat*2 nut*2 bran*2 corn*2");
    let report = Visited::new(catalogue.clone(), &["wheat*2 oat*2 nut*2 bran*2 corn*2"]).report();
    assert_eq!(report.figures.planogram_compliance, ratio(8, 8));
    assert_eq!(texts(&report), [""; 0]);
    // A shelf that holds mostly other products is not matched with this planogram.
    let report = Visited::new(catalogue, &["mint*4 lemon*4 oat"]).report();
    assert_eq!((report.planograms.len(), texts(&report).len()), (0, 0));
}

#[test]
fn a_planogram_tells_which_product_of_its_brand_a_facing_is() {
    let catalogue = catalogue()
        .must_stock(&[("nut", 2, 0)])
        .planned("oat*2 nut*2 corn*2");
    let report = Visited::new(catalogue.clone(), &["oat*2 ?Holmara*2 corn*2"]).report();
    assert_eq!(report.figures.availability, ratio(1, 1));
    assert_eq!(report.figures.planogram_compliance, ratio(6, 6));
    // If not even the facings' brand is known, the report calls NUT neither present nor missing.
    let report = Visited::new(catalogue, &["oat*2 ?*2 corn*2"]).report();
    assert_eq!(not_checked(&report), [("nut", WhyNotChecked::NotRecognised)]);
    assert_eq!(report.figures.planogram_compliance, ratio(4, 6));
}

#[test]
fn nothing_is_called_missing_that_an_unread_photo_may_show() {
    let catalogue = catalogue().must_stock(&[("oat", 1, 0), ("nut", 1, 0)]);
    let visited = Visited::new(catalogue, &["oat"]);
    let why = |visited: &Visited| {
        let report = visited.report();
        // The report must have a figure for availability exactly when it says that NUT is missing.
        let checked = report.figures.availability.is_some();
        assert_eq!(
            checked,
            texts(&report) == ["Put NUT on the shelf: it is missing."]
        );
        report.not_checked.first().map(|one| one.why)
    };
    assert_eq!(why(&visited), None);

    let mut open = visited.clone();
    open.visit.closed = false;
    assert_eq!(why(&open), Some(WhyNotChecked::PhotosMissing));

    let mut waiting = visited.clone();
    waiting.add(Outcome::Waiting, None);
    assert_eq!(why(&waiting), Some(WhyNotChecked::PhotosMissing));

    let mut failed = visited.clone();
    failed.add(Outcome::Failed("no JPEG".into()), None);
    assert_eq!(why(&failed), Some(WhyNotChecked::RetakeNeeded));
    let retakes = failed.report().retakes;
    assert_eq!(retakes[0].text, "Take photo 2 again: it could not be read.");
    // The rep answers that the photo cannot be taken again.
    failed.answer(&retakes[0].id, Verdict::NotPossible);
    assert_eq!(why(&failed), None);
}

#[test]
fn a_blurred_photo_hides_only_what_stands_on_its_shelf() {
    let catalogue = catalogue().must_stock(&[("nut", 1, 0), ("lemon", 1, 0)]);
    let mut visited = Visited::new(catalogue, &["oat", "mint"]);
    visited.shelves[1].as_mut().unwrap().faults = vec![Fault::Blurred, Fault::Cropped];
    let report = visited.report();
    assert_eq!(texts(&report), ["Put NUT on the shelf: it is missing."]);
    assert_eq!(not_checked(&report), [("lemon", WhyNotChecked::RetakeNeeded)]);
    assert_eq!(
        report.retakes[0].text,
        "Take photo 2 again: blurred, a shelf is cut off."
    );
}

#[test]
fn retakes_are_known_while_other_photos_wait() {
    let mut visited = Visited::new(catalogue(), &["oat"]);
    visited.shelves[0].as_mut().unwrap().faults = vec![Fault::Dark];
    visited.add(Outcome::Waiting, None);
    let report = visited.report();
    assert!(!report.complete);
    assert_eq!(report.retakes[0].text, "Take photo 1 again: too dark.");
}

#[test]
fn one_stray_product_does_not_make_a_photographed_category() {
    let teas = ["black", "lemon", "mint"].map(|sku| (sku, 1, 0));
    let catalogue = catalogue().must_stock(&teas);
    let report = Visited::new(catalogue, &["oat*4 black nut*4"]).report();
    let not_photographed = |sku| (sku, WhyNotChecked::CategoryNotPhotographed);
    assert_eq!(not_checked(&report), ["lemon", "mint"].map(not_photographed));
    assert_eq!(report.figures.availability, None);
}

#[test]
fn a_facing_that_was_not_recognised_may_be_the_missing_product() {
    let catalogue = catalogue()
        .must_stock(&[("nut", 1, 0), ("oat", 3, 0)])
        .prices(&[("nut", 249), ("oat", 199)]);
    let why = |photo: &str| {
        let report = Visited::new(catalogue.clone(), &[photo]).report();
        (
            texts(&report).len(),
            report.not_checked.first().map(|one| one.why),
        )
    };
    let perhaps = Some(WhyNotChecked::NotRecognised);
    assert_eq!(why("oat*3=199 ?Holmara=249"), (0, perhaps), "brand and price fit");
    assert_eq!(why("oat*3=199 ?=249"), (0, perhaps), "the price fits");
    assert_eq!(
        why("oat*3=199 ?Holmara=299"),
        (0, perhaps),
        "the price may be wrong"
    );
    assert_eq!(why("oat*3=199 ?Holmara=199"), (1, None), "the price is oat's");
    assert_eq!(why("oat*3=199 ?Greniva=249"), (1, None), "the brand is another");
    assert_eq!(why("oat*3=199 ?=?"), (1, None), "nothing fits");
}

#[test]
fn a_facing_beside_a_product_may_be_one_more_of_it() {
    let catalogue = catalogue().must_stock(&[("oat", 3, 0)]).prices(&[("oat", 199)]);
    let give = ["Give OAT 3 facings: it has 2."];
    let texts = |photo: &str, change: fn(&mut Facing)| {
        let mut visited = Visited::new(catalogue.clone(), &[photo]);
        change(&mut visited.shelves[0].as_mut().unwrap().facings[2]);
        visited
            .report()
            .actions
            .into_iter()
            .map(|action| action.text)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        texts("oat*3=199", |facing| facing.sku = None),
        [""; 0],
        "above the same tag"
    );
    assert_eq!(texts("oat*2=199 ?", |_| {}), [""; 0], "beside it, without a tag");
    assert_eq!(texts("oat*2=199 ?=249", |_| {}), give, "above another tag");
    assert_eq!(texts("oat*2=199 nut", |_| {}), give, "another product");
    assert_eq!(
        texts("oat*2=199 nut", |facing| facing.confidence = 50),
        [""; 0],
        "perhaps another product"
    );
}

#[test]
fn a_missing_product_is_refilled_where_its_price_tag_is() {
    let catalogue = catalogue()
        .must_stock(&[("nut", 1, 0)])
        .prices(&[("oat", 199), ("nut", 249), ("corn", 149)])
        .planned("oat nut corn");
    let text = |photos: &[&str]| {
        let report = Visited::new(catalogue.clone(), photos).report();
        let [action] = &report.actions[..] else {
            panic!("{:?}", report.actions)
        };
        (
            action.text.clone(),
            action.photo,
            action.area.map(<[i32; 4]>::from),
        )
    };
    let refill = |photo, area| {
        (
            "Refill NUT: its place is empty.".to_owned(),
            Some(photo),
            Some(area),
        )
    };
    assert_eq!(text(&["oat=199 _=249 corn=149"]), refill(0, [100, 0, 200, 200]));
    assert_eq!(
        text(&["oat=199 .=249 corn=149"]),
        refill(0, [100, 210, 160, 240]),
        "only the tag is left"
    );
    // The two photos do not overlap. The place for NUT is right of oat on the first, and left of corn on the second.
    assert_eq!(text(&["oat=199", "_=249 corn=149"]), refill(1, [0, 0, 100, 200]));
    // Without a tag, or with another product's tag, no empty place is found. The action then points to the planned
    // place between oat and corn.
    let put = (
        "Put NUT on the shelf: it is missing.".to_owned(),
        Some(0),
        Some([0, 0, 300, 200]),
    );
    assert_eq!(text(&["oat=199 _ corn=149"]), put);
    assert_eq!(text(&["oat=199 _=999 corn=149"]), put);
}

#[test]
fn a_misread_price_is_not_a_wrong_price() {
    let catalogue = catalogue().prices(&[("oat", 199)]);
    assert_eq!(
        texts(&Visited::new(catalogue.clone(), &["oat=1990"]).report()),
        [""; 0]
    );
    // Two photos show two different tags for oat. The rep must correct the tag that says 1.89.
    let mut visited = Visited::new(catalogue, &["oat=189", "oat=199"]);
    assert_eq!(
        texts(&visited.report()),
        ["Correct the price of OAT: 1.99, not 1.89."]
    );
    // Now both photos show the same tag. The agreed price was read on one photo, so the 1.89 on the other counts as a
    // misreading.
    visited.shelves[1].as_mut().unwrap().tags[0].duplicate_of = Some(ItemRef { photo: 0, index: 0 });
    let report = visited.report();
    assert_eq!(texts(&report), [""; 0]);
    assert_eq!(report.figures.price_compliance, ratio(1, 1));
}

#[test]
fn what_costs_the_most_sales_comes_first() {
    // Rice's action comes first, because rice has a must-stock priority. Nut's lack of facings ranks above oat's wrong
    // price. Corn follows, because it is a competitor's product. Wheat is last, because it is not must-stock.
    let catalogue = catalogue()
        .must_stock(&[("rice", 2, 1), ("nut", 2, 0), ("oat", 1, 0), ("corn", 1, 0)])
        .prices(&[("oat", 199), ("corn", 149), ("wheat", 99)]);
    let report = Visited::new(catalogue, &["wheat=89 corn=139 oat=189 nut rice"]).report();
    let skus: Vec<_> = report.actions.iter().map(|action| action.sku.as_str()).collect();
    assert_eq!(skus, ["rice", "nut", "oat", "corn", "wheat"]);
}

#[test]
fn answers_stay_with_their_actions_when_photos_come() {
    let catalogue = catalogue()
        .must_stock(&[("nut", 1, 1), ("bran", 1, 2), ("oat", 2, 3)])
        .prices(&[("corn", 149), ("nut", 249)]);
    let mut visited = Visited::new(catalogue, &["oat corn=199"]);
    let order = ["Put NUT", "Put BRAN", "Give OAT", "Correct the price of CORN"];
    let in_order = |report: &Report, order: &[&str]| {
        assert_eq!(report.actions.len(), order.len());
        for (number, (action, start)) in (1..).zip(report.actions.iter().zip(order)) {
            assert!(
                action.text.starts_with(start) && action.priority == number,
                "{action:?}"
            );
        }
    };
    let report = visited.report();
    in_order(&report, &order);
    for (action, verdict) in [(0, Verdict::Done), (1, Verdict::Done), (1, Verdict::Wrong)] {
        visited.answer(&report.actions[action].id, verdict);
    }
    // A second photo arrives and shows that the place for NUT is empty. The report lists it before the first photo.
    visited.shelves.insert(0, Some(shelf("oat=? _=249 corn=199")));
    visited.visit.photos.insert(0, visited.visit.photos[0].clone());
    let report = visited.report();
    in_order(&report, &["Correct the price of CORN", "Refill NUT", "Put BRAN"]);
    let answers = report
        .actions
        .iter()
        .map(|action| action.answer.as_ref().map(|answer| answer.verdict));
    assert!(answers.eq([None, Some(Verdict::Done), Some(Verdict::Wrong)]));
}

#[test]
fn what_two_photos_show_counts_once() {
    let catalogue = catalogue().must_stock(&[("nut", 3, 0)]).prices(&[("nut", 249)]);
    let mut visited = Visited::new(catalogue, &["oat nut*2=299", "nut*2=299 corn"]);
    let second = visited.shelves[1].as_mut().unwrap();
    for (index, facing) in second.facings[..2].iter_mut().enumerate() {
        facing.duplicate_of = Some(ItemRef {
            photo: 0,
            index: index as u32 + 1,
        });
    }
    second.tags[0].duplicate_of = Some(ItemRef { photo: 0, index: 0 });
    let report = visited.report();
    assert_eq!(
        texts(&report),
        [
            "Give NUT 3 facings: it has 2.",
            "Correct the price of NUT: 2.49, not 2.99."
        ]
    );
    assert_eq!(report.shares[0].facings, Ratio::new(3, 4));
    assert_eq!(report.prices.len(), 1);
}
