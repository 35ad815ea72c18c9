//! What a report says if packs were named by pictures: present, missing, or a question. And what answers change.

use super::store::{Visited, catalogue, texts};
use super::{not_checked, ratio};
use crate::catalogue::Catalogue;
use crate::report::questions::QUESTIONS_MAX;
use crate::report::{BadAnswer, Cause, Report, WhyNotChecked};
use crate::shelf::{Fault, ItemRef};
use crate::visit::{Answer, SceneKind, Verdict};

/// A customer who wants oat and nut in the store.
fn customer() -> Catalogue {
    catalogue()
        .must_stock(&[("nut", 1, 0), ("oat", 1, 0)])
        .prices(&[("nut", 249), ("oat", 199)])
}

fn open(report: &Report) -> Vec<&str> {
    let open = report
        .questions
        .iter()
        .filter(|question| question.answer.is_none());
    open.map(|question| question.sku.as_str()).collect()
}

/// What the report says about nut, which no pack on this photo is surely.
fn nut(photo: &str) -> &'static str {
    let report = Visited::pictured(customer(), &[photo]).report();
    let (asked, actions) = (open(&report), texts(&report));
    match report.figures.availability {
        share if share == ratio(2, 2) && asked.is_empty() && actions.is_empty() => "present",
        share if share == ratio(1, 2) && asked.is_empty() && actions.len() == 1 => "missing",
        share if share == ratio(1, 1) && asked == ["nut"] && actions.is_empty() => "asked",
        share => panic!("{photo}: {share:?}, {asked:?}, {actions:?}"),
    }
}

fn answer(visited: &mut Visited, verdict: Verdict, place: Option<u32>) {
    let answer = Answer::checked("here:nut", verdict, place, Some(&visited.report()));
    visited.visit.answers.push(answer.unwrap());
}

#[test]
fn missing_needs_no_pack_near_and_an_empty_place_or_a_surely_named_shelf() {
    assert_eq!(nut("oat*3=199 corn*3"), "missing", "all packs are surely named");
    assert_eq!(nut("oat*3=199 corn*3 ?"), "asked", "one pack matches nothing");
    assert_eq!(
        nut("oat*3=199 _=249 corn ?*3"),
        "missing",
        "a gap above its price, beside its brand"
    );
    assert_eq!(
        nut("oat*3=199 .=249 corn ?*3"),
        "asked",
        "the detector may have missed the pack"
    );
    assert_eq!(
        nut("oat*3=199 corn _=249 corn ?*3"),
        "asked",
        "many products have that price"
    );
    assert_eq!(
        nut("oat*3=199 _=249 corn ~bran:60~nut:4"),
        "asked",
        "a pack comes near it"
    );
}

#[test]
fn the_must_stock_list_decides_between_lookalikes() {
    assert_eq!(nut("oat*3=199 ~bran:50~nut:40"), "present");
    assert_eq!(nut("oat*3=199 ~bran:85~nut:5"), "asked");
    assert_eq!(nut("oat*3=199 ~oat:70~nut:25"), "asked", "both are on the list");
    let report = Visited::pictured(customer(), &["oat ~bran:50~nut:40"]).report();
    let facing = &report.shelves[0].shelf.as_ref().unwrap().facings[1];
    assert_eq!(facing.sku.as_deref(), Some("nut"));
}

#[test]
fn a_question_has_the_likeliest_places_and_equal_neighbours_once() {
    let photo = "oat*3 ~nut:3 ~corn:70~nut:6*3\n~rice:60~nut:9 ~wheat:60~nut:1";
    let report = Visited::pictured(customer(), &[photo]).report();
    let question = &report.questions[0];
    assert_eq!(
        (question.id.as_str(), question.text.as_str()),
        ("here:nut", "Is NUT here?")
    );
    let corners = question
        .places
        .iter()
        .map(|place| (place.area.left, place.area.top));
    assert_eq!(corners.collect::<Vec<_>>(), [(0, 300), (400, 0), (300, 0)]);
    assert_eq!(report.product("nut").unwrap().picture.as_deref(), Some("nut.jpg"));
    assert!(!report.all_checked);
}

#[test]
fn a_no_gives_way_only_to_a_new_pack_on_a_later_photo() {
    let before = "oat*3=199 ~corn:70~nut:6 ?";
    let mut asked = Visited::pictured(customer(), &[before]);
    answer(&mut asked, Verdict::No, None);
    let availability = |job, duplicate_of| {
        let mut visited = Visited::pictured(customer(), &[before, "nut"]);
        visited.visit.answers.clone_from(&asked.visit.answers);
        visited.visit.photos[1].job = job;
        visited.shelves[1].as_mut().unwrap().facings[0].duplicate_of = duplicate_of;
        visited.report().figures.availability
    };
    assert_eq!(availability(8, None), ratio(2, 2));
    assert_eq!(availability(7, None), ratio(1, 2));
    assert_eq!(availability(8, Some(ItemRef { photo: 0, index: 3 })), ratio(1, 2));
}

#[test]
fn answers_settle_the_report_and_can_be_changed() {
    let mut visited = Visited::pictured(customer(), &["oat*3=199 ~corn:70~nut:6=249 ?"]);
    let places = visited.report().questions[0].places.clone();
    let name = |report: &Report| report.shelves[0].shelf.as_ref().unwrap().facings[3].sku.clone();
    assert_eq!(visited.report().figures.perfect_store, None);

    answer(&mut visited, Verdict::Yes, Some(1));
    let report = visited.report();
    assert!(report.figures.perfect_store.is_some());
    assert_eq!(name(&report).as_deref(), Some("nut"));
    assert_eq!(
        (report.figures.availability, texts(&report).len()),
        (ratio(2, 2), 0)
    );
    assert_eq!(report.questions[0].places, places);
    assert!(report.all_checked);

    answer(&mut visited, Verdict::No, None);
    let report = visited.report();
    assert_eq!(name(&report).as_deref(), Some("corn"));
    assert_eq!(texts(&report), ["Put NUT on the shelf: it is missing."]);
    assert_eq!(
        (report.figures.availability, open(&report).len()),
        (ratio(1, 2), 0)
    );

    answer(&mut visited, Verdict::Yes, None);
    assert_eq!(visited.report().figures.availability, ratio(2, 2));
}

#[test]
fn an_answer_must_fit_its_question() {
    let report = Visited::pictured(customer(), &["oat ~corn:70~nut:6"]).report();
    let refused = |id, verdict, place| Answer::checked(id, verdict, place, Some(&report)).err();
    let no_question = BadAnswer::NoSuchQuestion("missing:nut".into());
    assert_eq!(refused("missing:nut", Verdict::Yes, None), Some(no_question));
    assert_eq!(
        refused("here:nut", Verdict::Done, None),
        Some(BadAnswer::NotYesOrNo)
    );
    assert_eq!(
        refused("here:nut", Verdict::No, Some(1)),
        Some(BadAnswer::PlaceWithoutYes)
    );
    for place in [0, 2] {
        let no_place = BadAnswer::NoSuchPlace { place, places: 1 };
        assert_eq!(refused("here:nut", Verdict::Yes, Some(place)), Some(no_place));
    }
    assert_eq!(refused("missing:nut", Verdict::Done, None), None);
}

#[test]
fn questions_are_asked_among_strange_packs_without_categories_and_on_bad_photos() {
    let mut plain = customer();
    plain
        .products
        .iter_mut()
        .for_each(|product| product.category.clear());
    let mut visited = Visited::pictured(plain, &["oat*2 ?*18"]);
    let report = visited.report();
    assert_eq!((open(&report), report.warnings.len()), (vec!["nut"], 0));
    visited.shelves[0].as_mut().unwrap().faults = vec![Fault::Cropped];
    assert_eq!(open(&visited.report()), ["nut"]);

    let report = Visited::pictured(customer(), &["?*20"]).report();
    assert_eq!((open(&report), report.warnings.len()), (vec!["nut", "oat"], 1));
}

#[test]
fn a_product_without_a_picture_or_from_another_shelf_is_not_asked_about() {
    let mut catalogue = customer()
        .must_stock(&[("mint", 1, 0), ("nut", 1, 0), ("oat", 1, 0)])
        .pictured();
    catalogue.products[1].pictures.clear();
    let report = Visited::new(catalogue, &["oat*3"]).with_gallery().report();
    assert_eq!(
        not_checked(&report),
        [
            ("mint", WhyNotChecked::CategoryNotPhotographed),
            ("nut", WhyNotChecked::NotRecognised)
        ]
    );
    assert_eq!(
        (report.not_checked[1].cause, open(&report).len()),
        (Some(Cause::NoPicture), 0)
    );
}

#[test]
fn open_questions_have_a_limit_and_the_important_ones_come_first() {
    let mut catalogue = catalogue();
    let skus: Vec<String> = (0..=QUESTIONS_MAX)
        .map(|number| format!("x{number:02}"))
        .collect();
    for sku in &skus {
        let mut product = catalogue.products[0].clone();
        product.sku.clone_from(sku);
        catalogue.products.push(product);
    }
    let rules: Vec<_> = skus
        .iter()
        .map(|sku| (sku.as_str(), 1, u32::from(sku == "x50")))
        .collect();
    let report = Visited::pictured(catalogue.must_stock(&rules), &["oat*3 ?*3"]).report();
    assert_eq!((open(&report).len(), open(&report)[0]), (QUESTIONS_MAX, "x50"));
    assert_eq!(report.not_checked[0].cause, Some(Cause::TooManyQuestions));
}

#[test]
fn a_doubtful_name_leads_to_no_move_and_no_other_price() {
    let planned = catalogue()
        .prices(&[("corn", 149)])
        .planned("oat*2 nut*2\nrice*2 corn");
    let actions = |photo| texts(&Visited::pictured(planned.clone(), &[photo]).report()).len();
    assert_eq!(actions("oat*2 nut*2 ~corn:90\nrice*2"), 1);
    assert_eq!(actions("oat*2 nut*2 ~corn:60\nrice*2"), 0);
    assert_eq!(actions("oat*2 nut*2\nrice*2 ~corn:90=179"), 1);
    assert_eq!(actions("oat*2 nut*2\nrice*2 ~corn:60=179"), 0);
}

#[test]
fn five_questions_come_first_and_a_family_is_one_of_them() {
    let rules = ["oat", "nut", "bran", "corn", "rice", "wheat", "mint", "lemon"]
        .map(|sku| (sku, 1, u32::from(sku == "wheat")));
    let mut customer = catalogue().must_stock(&rules);
    customer.products[..2]
        .iter_mut()
        .for_each(|product| product.family = "Muesli".into());
    let mut visited = Visited::pictured(customer, &["?Holmara*4 ~bran:30 ?\nblack*4 ~mint:20 ~lemon:10"]);
    let first = |report: Report| {
        Vec::from_iter(
            report
                .questions
                .into_iter()
                .filter(|question| !question.later)
                .map(|question| question.asked_as.unwrap_or(question.sku)),
        )
    };
    assert_eq!(
        first(visited.report()),
        [
            "wheat",
            "Holmara Muesli",
            "Holmara Muesli",
            "lemon",
            "mint",
            "bran"
        ]
    );
    visited.answer("here:wheat", Verdict::No);
    assert_eq!(
        (first(visited.report()).len(), open(&visited.report()).len()),
        (6, 7),
        "no other moves up"
    );
}

#[test]
fn a_close_up_answers_a_question_and_changes_no_share() {
    let shelf = "oat*3=199 ~corn:70~nut:6 ?";
    let before = Visited::pictured(customer(), &[shelf]).report();
    let mut visited = Visited::pictured(customer(), &[shelf, "oat nut*2 _ ?"]);
    visited.visit.photos[1].job = 8;
    visited
        .visit
        .scenes
        .insert(8, SceneKind::named("close-up").unwrap());
    let after = visited.report();
    assert_eq!(
        (
            open(&before).len(),
            open(&after).len(),
            after.stock().present,
            after.stock().on_word
        ),
        (1, 0, 2, 0)
    );
    assert_eq!(
        (after.shares, after.sections, after.gaps),
        (before.shares, before.sections, before.gaps)
    );
}

#[test]
fn a_whole_part_is_compared_and_never_passes_for_the_price() {
    let report = Visited::pictured(customer(), &["oat=1?? nut=3??"]).report();
    assert_eq!(
        texts(&report),
        ["Correct the price of NUT: 2.49, not 3 (cents unread)."]
    );
    assert_eq!(
        (report.figures.price_compliance, report.unread_prices()),
        (ratio(0, 1), ["oat"].into())
    );
}

#[test]
fn the_review_moves_only_the_confidence_that_it_has_checked() {
    let mut visited = Visited::pictured(catalogue(), &["~oat:85 ~corn:96"]);
    visited.visit.reviewed = (0..300).map(|at| (85, at % 5 < 3)).collect();
    let facings = visited.report().shelves.remove(0).shelf.unwrap().facings;
    assert_eq!((facings[0].confidence, facings[1].confidence), (61, 96));
}
