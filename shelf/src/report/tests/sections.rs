//! A visit speaks only for what it has photographed, and leaving something open never pays.

use jiff::ToSpan as _;

use super::*;
use crate::seen::{Object, Recognised, Word};
use crate::visit::SceneKind::{Cooler, Display, Main, Other};

const AISLE: &str = "oat*4 nut*4 corn*4\nbran*4 rice*4 wheat*4";
const STACK: &str = "corn*3 rice*3 wheat*2";

fn visited(photos: &[(Option<SceneKind>, &str)], last: Option<&Report>) -> Visited {
    let catalogue = catalogue().must_stock(&[("oat", 1, 0), ("nut", 1, 0)]);
    let mut visited = Visited::new(catalogue, &Vec::from_iter(photos.iter().map(|photo| photo.1)));
    for (photo, (scene, _)) in visited.visit.photos.iter_mut().zip(photos) {
        photo.job = photo.task;
        visited.visit.scenes.extend(scene.map(|scene| (photo.job, scene)));
    }
    visited.visit.known_sections = last.map(Report::known_sections).unwrap_or_default();
    visited
}

/// The first scene, and how many products are missing or not seen.
fn outcome(visited: &Visited) -> (SceneKind, usize) {
    let report = visited.report();
    let absent = report
        .assortment
        .iter()
        .filter(|one| matches!(one.status, Presence::Missing | Presence::NotSeen));
    (report.sections.photographed[0].scene, absent.count())
}

#[test]
fn a_small_part_is_the_main_shelf_only_if_the_rep_says_so() {
    let aisle = visited(&[(None, AISLE)], None).report();
    let of_earlier_version = Report {
        sections: Sections::default(),
        ..aisle.clone()
    };
    let part = visited(&[(None, STACK)], Some(&aisle)).report();
    for last in [&aisle, &of_earlier_version, &part] {
        let after = |scene, photo| outcome(&visited(&[(scene, photo)], Some(last)));
        assert_eq!(after(None, STACK), (Other, 0));
        assert_eq!(after(Some(Display), STACK), (Display, 0));
        assert_eq!(after(Some(Cooler), STACK), (Cooler, 0));
        let mut named = visited(&[(Some(Main), STACK)], Some(last));
        // A report without bays cannot be matched, so the scene decides.
        assert_eq!(
            outcome(&named),
            (Main, if last == &of_earlier_version { 3 } else { 0 })
        );
        named.answer("shelf:main:cereals", Verdict::Wrong);
        assert_eq!(outcome(&named), (Main, 3));
        assert_eq!(after(None, "corn*3 rice*3 wheat*2\n_*14"), (Main, 3), "sold out");
    }
    assert!(part.is_spot_check() && !aisle.is_spot_check());
    let mut much_later = visited(&[(None, STACK)], Some(&part));
    much_later.visit.day += 63.days();
    assert_eq!(outcome(&much_later), (Main, 3));
}

#[test]
fn what_stands_only_in_the_cooler_is_missed_only_there() {
    let both = visited(&[(None, "oat*4 corn*4"), (Some(Cooler), "oat*2 nut*4")], None).report();
    let sizes = Vec::from_iter(
        both.shares_by_section()
            .iter()
            .map(|(section, all)| (section.unwrap().scene, all[0].facings.of)),
    );
    assert_eq!(
        (sizes, both.shares[0].facings.of),
        (vec![(Main, 8), (Cooler, 6)], 14)
    );
    let later = visited(&[(None, STACK)], Some(&both)).report();
    assert_eq!(texts(&later), ["Put OAT on the shelf: it is missing."]);
    assert_eq!(outcome(&visited(&[(Some(Cooler), STACK)], None)), (Cooler, 3));
}

#[test]
fn photos_without_a_scene_may_show_the_cooler_too() {
    for cooler in ["oat*2 nut*4", "oat*6"] {
        let both = visited(&[(None, "oat*4 corn*4"), (Some(Cooler), cooler)], None).report();
        let left_out = |scene| visited(&[(scene, AISLE)], Some(&both)).report().sections.left_out;
        assert!(left_out(None).is_empty());
        assert_eq!(left_out(Some(Main))[0].visit, both.visit);
    }
}

#[test]
fn the_score_for_people_counts_what_was_not_photographed() {
    let catalogue = catalogue()
        .must_stock(&[("oat", 1, 0), ("mint", 1, 0)])
        .prices(&[("oat", 199)]);
    let report = Visited::new(catalogue, &["oat*4=199 corn*4=99"]).report();
    assert_eq!(
        (
            report.figures.perfect_store,
            report.figures.perfect_store_at_least
        ),
        (Some(1.0), Some(0.75))
    );
    let page = crate::page::render(&report);
    assert!(page.contains("1 found, 1 open, of 2") && page.contains("75–100%"));
}

#[test]
fn unread_prices_and_a_planogram_on_no_photo_stay_in_the_score() {
    let catalogue = catalogue()
        .prices(&[("oat", 199), ("nut", 199)])
        .planned("mint*3 lemon*3");
    let figures = Visited::new(catalogue, &["oat*4=199 nut*4=?"]).report().figures;
    assert_eq!(figures.bounds.price_compliance, Bound::new(ratio(1, 1), 1));
    assert_eq!(figures.bounds.planogram_compliance, Bound::new(None, 6));
    assert_eq!(
        (figures.perfect_store, figures.perfect_store_at_least),
        (Some(1.0), Some(0.25))
    );
}

#[test]
fn an_offer_below_the_agreed_price_is_not_a_wrong_price() {
    for (cents, colours, text, is_offer) in [
        (149, [true, false], "OAT", true),
        (149, [false, false], "Angebot!", true),
        (149, [false, false], "-25%", true),
        (149, [false, false], "3.5% wasabi", false),
        (149, [true, true], "OAT", false),
        (249, [true, false], "Offer", false),
    ] {
        let mut visited = Visited::new(
            catalogue().prices(&[("oat", 199)]),
            &[&format!("oat*2={cents} corn=99")],
        );
        let tags = visited.shelves[0]
            .iter()
            .flat_map(|shelf| &shelf.tags)
            .zip(colours);
        let objects = tags.map(|(tag, signal_colour)| Object {
            class: Object::TAG.into(),
            area: tag.area,
            signal_colour,
            ..Object::default()
        });
        let word = Word {
            text: text.into(),
            confidence: 0.9,
            corners: [[5, 212], [50, 212], [50, 220], [5, 220]],
        };
        visited.visit.photos[0].outcome = Outcome::Seen(Recognised {
            objects: objects.collect(),
            words: vec![word],
            ..Recognised::default()
        });
        let report = visited.report();
        let found = [
            report.prices[0].offer,
            report.actions.is_empty(),
            report.figures.price_compliance.is_none(),
        ];
        assert_eq!(found, [is_offer; 3], "{cents} {colours:?} {text}");
    }
}

#[test]
fn a_display_of_unknown_packs_leaves_the_shelf_its_figures() {
    let alone = visited(&[(None, AISLE)], None).report();
    let both = visited(&[(None, AISLE), (Some(Display), "?*9")], None).report();
    assert!(alone.figures.perfect_store.is_some());
    assert_eq!((both.figures, both.shares), (alone.figures, alone.shares));
}
