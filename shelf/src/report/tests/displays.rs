//! Displays that were agreed, and those on the photos.

use super::ratio;
use super::store::{DAY, Visited, catalogue};
use crate::catalogue::{Catalogue, DisplayRule, Period, Scope};
use crate::report::{Report, WhyNoDisplays};
use crate::seen::{Object, Recognised};
use crate::shelf::{Display, Fault, ItemRef};
use crate::visit::{Outcome, SceneKind, Verdict};

fn rule(scope: Scope, brand: &str, displays: u32) -> DisplayRule {
    DisplayRule {
        scope,
        brand: brand.into(),
        displays,
        period: Period::default(),
        ..DisplayRule::default()
    }
}

fn agreed(mut displays: Vec<DisplayRule>) -> Catalogue {
    displays.sort();
    Catalogue {
        displays,
        ..catalogue()
    }
}

/// A visit whose photos show displays of these brands. A detector has looked for them.
fn visited(catalogue: Catalogue, photos: &[&[&str]]) -> Visited {
    let mut visited = Visited::new(catalogue, &vec!["oat"; photos.len()]);
    for (photo, brands) in photos.iter().enumerate() {
        visited.visit.photos[photo].outcome = Outcome::Seen(Recognised {
            finds_displays: true,
            objects: vec![Object::default()],
            ..Recognised::default()
        });
        visited.shelves[photo].as_mut().unwrap().displays = brands
            .iter()
            .map(|brand| Display {
                brand: Some((*brand).to_owned()).filter(|brand| !brand.is_empty()),
                ..Display::default()
            })
            .collect();
    }
    visited
}

/// Returns for each brand its name, the displays found, the displays agreed, and the reason if the two numbers were not
/// compared.
fn found(report: &Report) -> Vec<(&str, u32, u32, Option<WhyNoDisplays>)> {
    let checks = report.displays.iter();
    checks
        .map(|check| (&*check.brand, check.found, check.agreed, check.why_not_checked))
        .collect()
}

#[test]
fn displays_are_compared_with_what_this_store_agreed_to() {
    let over = Period {
        from: None,
        to: Some(DAY.yesterday().unwrap()),
    };
    let catalogue = agreed(vec![
        rule(Scope::AllStores, "Holmara", 2),
        rule(Scope::AllStores, "Greniva", 1),
        rule(Scope::AllStores, "Dorn", 4),
        rule(Scope::AllStores, "", 1),
        rule(Scope::Store("12".into()), "Greniva", 2),
        rule(Scope::Store("12".into()), "Dorn", 0),
        rule(Scope::Store("13".into()), "Holmara", 9),
        DisplayRule {
            period: over,
            ..rule(Scope::Store("12".into()), "Holmara", 5)
        },
    ]);
    let mut visited = visited(
        catalogue,
        &[&["Holmara", "Greniva"], &["Holmara", "Velda", "Dorn"]],
    );
    let report = visited.report();
    assert_eq!(
        found(&report),
        [("", 2, 1, None), ("Greniva", 1, 2, None), ("Holmara", 2, 2, None)]
    );
    // Found displays count only up to the agreed number: 1 for other brands, 1 for Greniva, 2 for Holmara.
    assert_eq!(report.figures.displays, ratio(4, 5));
    assert_eq!(report.figures.perfect_store, Some(0.8));

    // Both photos show the same display of Holmara.
    let original = Some(ItemRef { photo: 0, index: 0 });
    visited.shelves[1].as_mut().unwrap().displays[0].duplicate_of = original;
    assert_eq!(visited.report().figures.displays, ratio(3, 5));

    // The photos may show the same display: it counts twice, and the report marks the count as doubtful.
    let display = &mut visited.shelves[1].as_mut().unwrap().displays[0];
    (display.duplicate_of, display.maybe_duplicate_of) = (None, original);
    let report = visited.report();
    assert_eq!(report.figures.displays, ratio(4, 5));
    let doubtful: Vec<_> = report.displays.iter().map(|check| check.is_doubtful()).collect();
    assert_eq!(doubtful, [false, false, true]);
}

#[test]
fn no_display_is_called_missing_that_may_be_there() {
    let catalogue = agreed(vec![rule(Scope::AllStores, "Holmara", 1)]);
    let why = |visited: &Visited| {
        let report = visited.report();
        let why = report.displays[0].why_not_checked;
        assert_eq!(
            report.figures.displays,
            if why.is_none() { ratio(0, 1) } else { None }
        );
        why
    };
    let checked = visited(catalogue.clone(), &[&["Velda"], &[]]);
    assert_eq!(why(&checked), None);

    let mut open = checked.clone();
    open.visit.closed = false;
    assert_eq!(why(&open), Some(WhyNoDisplays::PhotosMissing));

    let mut blurred = checked.clone();
    blurred.shelves[1].as_mut().unwrap().faults = vec![Fault::Blurred];
    assert_eq!(why(&blurred), Some(WhyNoDisplays::RetakeNeeded));
    let retake = blurred.report().retakes[0].id.clone();
    blurred.answer(&retake, Verdict::NotPossible);
    assert_eq!(why(&blurred), None);

    // Give one photo an empty result. It counts as searched for displays only if another photo of its job was searched.
    let mut elsewhere = checked.clone();
    elsewhere.visit.photos[1].outcome = Outcome::Seen(Recognised::default());
    assert_eq!(why(&elsewhere), None, "the other photo of the job was searched");
    elsewhere.visit.photos[1].job += 1;
    assert_eq!(why(&elsewhere), Some(WhyNoDisplays::NotSought));

    let unread = visited(catalogue, &[&[""]]);
    assert_eq!(why(&unread), Some(WhyNoDisplays::BrandNotRead));
}

#[test]
fn without_an_agreement_nothing_is_compared() {
    let report = visited(catalogue(), &[&["Holmara", ""]]).report();
    assert_eq!(found(&report), [("", 2, 0, Some(WhyNoDisplays::NoneAgreed))]);
    assert_eq!(report.figures.displays, None);
    let report = visited(catalogue(), &[&[]]).report();
    assert_eq!((found(&report), report.figures.displays), (vec![], None));
}

#[test]
fn a_photo_of_a_display_counts_for_the_brand_of_its_packs_and_in_no_share() {
    let catalogue = agreed(vec![
        rule(Scope::AllStores, "Holmara", 1),
        rule(Scope::AllStores, "Velda", 2),
    ]);
    let mut visited = Visited::new(catalogue, &["oat*2 corn*6", "?Holmara*9 ?Velda", "?Greniva*5"]);
    visited.visit.photos[0].job += 1;
    visited
        .visit
        .scenes
        .insert(visited.visit.photos[1].job, SceneKind::Display);
    let report = visited.report();
    assert_eq!(
        found(&report),
        [
            ("Holmara", 1, 1, None),
            ("Velda", 0, 2, Some(WhyNoDisplays::NotSought))
        ]
    );
    let [rival] = &report.promotions[..] else {
        panic!("{:?}", report.promotions)
    };
    assert_eq!(
        (rival.name(), rival.own, rival.places[0].photo),
        ("Greniva", false, 2)
    );
    assert_eq!(Some(report.shares[0].facings), ratio(6, 8));
    assert_eq!(report.requests[0].text, "Photograph the display of Velda.");
    for (verdict, counts) in [
        (Verdict::Wrong, (1, 0, 2)),
        (Verdict::Done, (3, 2, 0)),
        (Verdict::NotPossible, (1, 0, 0)),
    ] {
        visited.answer(&report.requests[0].id, verdict);
        let bound = visited.report().figures.bounds.displays.unwrap();
        assert_eq!((bound.count, bound.on_word, bound.open), counts);
    }
}
