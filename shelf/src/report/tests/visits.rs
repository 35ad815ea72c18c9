//! What the state of a visit means for its report: open, partial, at an unknown store, and with photos taken again.

use super::store::{Visited, catalogue, shelf, texts};
use crate::catalogue::{Catalogue, Scope};
use crate::page;
use crate::report::{Overlap, Problem, Report, retakes};
use crate::shelf::Fault;
use crate::visit::{Outcome, Photo, Verdict};

const NUT_IS_MISSING: [&str; 1] = ["Put NUT on the shelf: it is missing."];

fn customer() -> Catalogue {
    catalogue().must_stock(&[("oat", 1, 0), ("nut", 1, 0)])
}

/// A visit whose photos came in job 7, and whose report then asked to take the photo `bad` again.
fn blurred(photos: &[&str], bad: usize) -> Visited {
    let mut visited = Visited::new(customer(), photos);
    visited.shelves[bad].as_mut().unwrap().faults = vec![Fault::Blurred];
    visited.visit.reported = vec![8];
    visited
}

/// Adds a photo in job 9, which surely overlaps the photos `joins`.
fn send_later(visited: &mut Visited, photo: &str, joins: &[u32]) {
    let new = visited.shelves.len() as u32;
    let read = visited.visit.photos[0].outcome.clone();
    visited.add(read, Some(shelf(photo)));
    visited.visit.photos[new as usize].job = 9;
    visited.overlaps.extend(joins.iter().map(|old| Overlap {
        photos: [*old, new],
        merged: true,
        ambiguous: false,
        duplicates: 1,
    }));
}

fn asked_again(report: &Report) -> Vec<u32> {
    report.retakes.iter().map(|retake| retake.photo).collect()
}

#[test]
fn nothing_is_missing_and_there_is_no_score_unless_the_visit_is_closed_and_whole() {
    let mut visited = Visited::new(customer(), &["oat corn rice"]);
    assert_eq!(texts(&visited.report()), NUT_IS_MISSING);
    assert!(visited.report().figures.perfect_store.is_some());
    for (closed, partial) in [(false, false), (true, true)] {
        (visited.visit.closed, visited.visit.partial) = (closed, partial);
        let report = visited.report();
        assert!(report.actions.is_empty() && !report.complete && !report.all_checked);
        assert_eq!(report.figures.perfect_store, None);
        assert_eq!(report.is_partial(), partial);
        let promises_more = page::render(&report).contains(report.language.texts().incomplete);
        assert_eq!(promises_more, !partial);
    }
}

#[test]
fn a_mistyped_store_is_named_and_gets_neither_praise_nor_a_score() {
    let mut customer = customer().prices(&[("oat", 199)]);
    for rule in &mut customer.must_stock {
        rule.scope = Scope::Store("12".into());
    }
    let mut visited = Visited::new(customer, &["oat=199 corn"]);
    visited.visit.store = "21".into();
    let report = visited.report();
    let store = "21".into();
    assert_eq!(report.warnings[0].problem, Problem::UnknownStore { store });
    assert_eq!(report.figures.perfect_store, None);
    let page = page::render(&report);
    assert!(page.contains("Store 21 is not in the catalogue") && !page.contains("Nothing to do"));
}

#[test]
fn a_photo_that_follows_the_request_replaces_the_bad_one_at_the_end_of_a_shelf() {
    let mut visited = blurred(&["oat corn", "corn rice", ""], 2);
    assert_eq!(asked_again(&visited.report()), [2]);
    send_later(&mut visited, "rice wheat", &[1]);
    let report = visited.report();
    assert_eq!(
        (texts(&report), asked_again(&report)),
        (NUT_IS_MISSING.into(), vec![])
    );

    let mut photos: Vec<&Photo> = visited.visit.photos.iter().collect();
    retakes::drop_inferred(&mut photos, &visited.shelves, &visited.overlaps, &visited.visit);
    assert_eq!(
        photos.iter().map(|photo| photo.task).collect::<Vec<_>>(),
        [0, 1, 3]
    );
}

#[test]
fn in_an_open_visit_a_photo_replaces_the_bad_one_if_it_continues_a_neighbour() {
    let asked = |photos: &[&str], bad, joins: &[u32], job| {
        let mut visited = blurred(photos, bad);
        visited.visit.reported.clear();
        send_later(&mut visited, "rice wheat", joins);
        visited.visit.photos[photos.len()].job = job;
        asked_again(&visited.report())
    };
    let (at_end, at_start) = (["oat corn", "corn rice", ""], ["", "wheat oat", "oat corn"]);
    assert_eq!(asked(&at_end, 2, &[1], 9), [0; 0]);
    assert_eq!(asked(&at_start, 0, &[1], 9), [0; 0]);
    assert_eq!(asked(&at_end, 2, &[1], 7), [2], "nobody can have asked for it");
    assert_eq!(
        asked(&at_end, 2, &[0, 1], 9),
        [2],
        "it shows the neighbour's place"
    );
    assert_eq!(asked(&at_end, 2, &[], 9), [2], "it may be the next bay");
    assert_eq!(asked(&at_start[..2], 0, &[1], 9), [0], "it is the next bay");
}

#[test]
fn a_mistyped_name_does_not_keep_the_report_from_inferring() {
    let mut visited = blurred(&["oat corn", "corn rice", ""], 2);
    send_later(&mut visited, "rice wheat", &[1]);
    visited.visit.replacements = vec![(9, "02.jpg".into())];
    assert_eq!(asked_again(&visited.report()), [0; 0]);
}

#[test]
fn a_photo_is_named_by_the_path_that_the_rep_typed() {
    let is_named = |name| retakes::is_named("file:///home/old%20shelf/IMG%202.jpg", name);
    for name in [
        "IMG 2.jpg",
        "./IMG 2.jpg",
        "../old shelf/IMG 2.jpg",
        "/home/old shelf/IMG 2.jpg",
    ] {
        assert!(is_named(name), "{name}");
    }
    assert!(!is_named("shelf/IMG 2.jpg") && !is_named("2.jpg"));
}

#[test]
fn a_later_photo_of_another_place_replaces_nothing() {
    let mut other_end = blurred(&["oat corn", "corn rice", ""], 2);
    send_later(&mut other_end, "wheat oat", &[0]);
    assert_eq!(asked_again(&other_end.report()), [2]);

    let mut other_shelf = blurred(&["oat corn"], 0);
    send_later(&mut other_shelf, "mint lemon", &[]);
    assert_eq!(asked_again(&other_shelf.report()), [0]);
}

#[test]
fn one_new_photo_replaces_one_bad_photo() {
    let mut visited = blurred(&["", ""], 0);
    visited.shelves[1].as_mut().unwrap().faults = vec![Fault::Dark];
    send_later(&mut visited, "oat corn", &[]);
    assert_eq!(asked_again(&visited.report()), [1]);
}

#[test]
fn the_rep_can_name_the_photo_that_she_replaces() {
    let mut visited = Visited::new(customer(), &["oat", "corn"]);
    send_later(&mut visited, "rice", &[]);
    let kept = |visited: &mut Visited, name: &str| {
        visited.visit.replacements = vec![(9, name.into())];
        let mut photos: Vec<&Photo> = visited.visit.photos.iter().collect();
        retakes::drop_named(&mut photos, &visited.visit);
        photos.iter().map(|photo| photo.task).collect::<Vec<_>>()
    };
    assert_eq!(kept(&mut visited, "001.jpg"), [0, 2]);
    assert_eq!(kept(&mut visited, "s3://photos/000.jpg"), [1, 2]);
    assert_eq!(kept(&mut visited, "1.jpg"), [0, 1, 2]);
    assert_eq!(
        kept(&mut visited, "002.jpg"),
        [0, 1, 2],
        "no photo replaces itself"
    );
    visited.visit.photos[2].outcome = Outcome::Failed("no JPEG".into());
    assert_eq!(kept(&mut visited, "001.jpg"), [0, 1, 2]);
}

#[test]
fn an_answer_is_noted_in_a_stored_report_as_if_it_were_computed_again() {
    let customer = catalogue().must_stock(&[("oat", 2, 1), ("nut", 1, 0), ("corn", 1, 0)]);
    let mut visited = Visited::new(customer, &["oat corn rice"]);
    let mut stored = visited.report();
    assert_eq!(stored.actions.len(), 2);
    visited.answer(&stored.actions[0].id, Verdict::Done);
    stored.note_answers(&visited.visit.answers);
    assert_eq!(stored, visited.report());
}
