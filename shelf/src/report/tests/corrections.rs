//! What corrections change in their own report, and in later ones.

use super::store::{Visited, catalogue};
use crate::correction::{Correction, Label, Place, Sample};
use crate::look::Look;
use crate::report::{ListedPack, ShareKind};
use crate::seen::Object;
use crate::shelf::ItemRef;
use crate::visit::{Answer, Outcome, Verdict};

/// A correction of one pack in the top row of a photo.
fn correction(label: Label, sku: &str, task: u64, column: i32) -> Correction {
    let place = Place {
        job: 7,
        task,
        area: [100 * column, 0, 100 * column + 100, 200].into(),
    };
    Correction {
        id: format!("{sku}{column}"),
        label,
        sku: sku.into(),
        places: vec![place],
        samples: vec![Sample {
            place,
            sku: Some("oat".into()),
            look: Some(Look::new(1, [0; 64])),
            ..Sample::default()
        }],
        ..Correction::default()
    }
}

fn packs(visited: &Visited) -> Vec<ListedPack> {
    let mut packs = Vec::new();
    visited.report_and(Some(&mut packs));
    packs
}

/// The products of all packs. A duplicate also has the index of its original.
fn names(visited: &Visited) -> String {
    let name = |pack: ListedPack| {
        let sku = pack.name.sku.as_deref().unwrap_or("?");
        if pack.is_counted {
            sku.to_owned()
        } else {
            format!("{sku}>{}", pack.counted_as.index)
        }
    };
    Vec::from_iter(packs(visited).into_iter().map(name)).join(" ")
}

/// Two photos. Each pair has a facing of the second, and the same pack on the first.
fn overlapping(photos: [&str; 2], same: [(usize, u32); 2]) -> Visited {
    let mut visited = Visited::pictured(catalogue(), &photos);
    for (second, index) in same {
        visited.shelves[1].as_mut().unwrap().facings[second].duplicate_of = Some(ItemRef { photo: 0, index });
    }
    visited
}

#[test]
fn a_correction_holds_on_all_photos_of_its_pack_and_the_last_one_counts() {
    let mut visited = overlapping(["corn oat nut", "oat nut rice"], [(0, 1), (1, 2)]);
    for (new, expected) in [
        (
            correction(Label::Product, "bran", 9, 0),
            "corn oat nut oat>1 nut>2 rice",
        ),
        (
            correction(Label::Product, "bran", 1, 0),
            "corn bran nut bran>1 nut>2 rice",
        ),
        (
            correction(Label::NotInCatalogue, "", 0, 1),
            "corn ? nut ?>1 nut>2 rice",
        ),
        (correction(Label::NotAPack, "", 1, 0), "corn nut nut>1 rice"),
        (
            correction(Label::Product, "wheat", 0, 1),
            "corn wheat nut wheat>1 nut>2 rice",
        ),
    ] {
        visited.visit.corrections.push(new);
        assert_eq!(names(&visited), expected);
    }
    let pack = packs(&visited).remove(1);
    assert_eq!(pack.correction.as_deref(), Some("wheat1"));
    assert_eq!(pack.recognised.unwrap().sku.as_deref(), Some("oat"));
}

#[test]
fn an_added_pack_fills_its_gap_and_counts_once() {
    let mut visited = overlapping(["_ oat _ nut", "oat ? nut"], [(0, 0), (2, 1)]);
    for (sku, column) in [("corn", 0), ("bran", 2)] {
        visited.visit.corrections.push(Correction {
            adds: true,
            ..correction(Label::Product, sku, 0, column)
        });
    }
    assert_eq!(names(&visited), "corn oat bran>1 nut oat>1 bran nut>3");
    assert!(
        visited.report().shelves[0]
            .shelf
            .as_ref()
            .unwrap()
            .gaps
            .is_empty()
    );
    assert_eq!(packs(&visited)[0].recognised, None);
}

#[test]
fn a_foreign_pack_stays_in_the_shares_and_the_list_adds_up_to_them() {
    let mut visited = Visited::pictured(catalogue(), &["nut corn", "oat ?"]);
    visited
        .visit
        .corrections
        .push(correction(Label::NotInCatalogue, "", 1, 0));
    let (mut shares, packs) = (visited.report().shares, packs(&visited));
    shares.retain(|share| share.kind != ShareKind::Manufacturer);
    assert_eq!(shares.len(), 3);
    for share in shares {
        let own = packs
            .iter()
            .filter(|one| one.in_shares && one.name.brand.as_deref().unwrap_or("") == share.name);
        assert_eq!((share.facings.count, share.facings.of), (own.count() as u32, 4));
    }
}

#[test]
fn a_lesson_needs_the_same_look_and_the_same_mistake() {
    let mut visited = Visited::pictured(catalogue(), &["oat oat nut"]);
    let Outcome::Seen(seen) = &mut visited.visit.photos[0].outcome else {
        panic!("the photo is read")
    };
    for (facing, bits) in visited.shelves[0]
        .as_ref()
        .unwrap()
        .facings
        .iter()
        .zip([0, 0b1111, 0])
    {
        seen.objects.push(Object {
            area: facing.area,
            look: Some(Look::new(1, [bits; 64])),
            ..Object::default()
        });
    }
    for (label, sku, expected) in [
        (Label::NotInCatalogue, "", "? oat nut"),
        (Label::NotHere, "oat", "? oat nut"),
        (Label::NotAPack, "", "? oat nut"),
        (Label::Product, "bran", "bran oat nut"),
    ] {
        visited.visit.lessons = vec![correction(label, sku, 9, 9)];
        assert_eq!(names(&visited), expected);
        let pack = packs(&visited).remove(0);
        assert_eq!(
            (pack.in_shares, pack.is_doubtful),
            (label != Label::NotAPack, label == Label::Product)
        );
        assert_eq!(pack.recognised.unwrap().sku.as_deref(), Some("oat"));
        for (label, sku) in [(Label::Product, "oat"), (Label::NotHere, "bran")] {
            visited.visit.lessons.truncate(1);
            visited.visit.lessons.push(correction(label, sku, 9, 9));
            assert_eq!(names(&visited), "oat oat nut");
        }
    }
}

#[test]
fn a_correction_overrules_what_was_said_of_its_pack_before() {
    let all = ["nut", "bran"].map(|sku| correction(Label::Product, sku, 0, 1));
    assert_eq!(
        all.each_ref().map(|one| one.lesson(&all, &[]).samples.len()),
        [0, 1]
    );
    let report =
        Visited::pictured(catalogue().must_stock(&[("nut", 1, 0)]), &["oat ~corn:70~nut:6"]).report();
    let yes = Answer::checked("here:nut", Verdict::Yes, Some(1), Some(&report)).unwrap();
    assert_eq!(all.each_ref().map(|one| one.overrules(&yes)), [false, true]);
    assert_eq!(
        all.each_ref().map(|one| one.overrules(&Answer::not_here("nut"))),
        [true, false]
    );
    assert!(all[1].lesson(&all, &[yes]).samples.is_empty());
}

#[test]
fn a_correction_that_waits_takes_no_sample_from_an_approved_one() {
    let mut all = ["nut", "bran"].map(|sku| correction(Label::Product, sku, 0, 1));
    all[0].approved_by = Some("office".into());
    assert_eq!(all[0].lesson(&all, &[]).samples.len(), 1);
}

#[test]
fn a_correction_keeps_the_places_of_questions() {
    let mut visited = Visited::pictured(catalogue().must_stock(&[("nut", 1, 0)]), &["oat ~corn:70~nut:6"]);
    let places = visited.report().questions.remove(0).places;
    visited.visit.answers.push(Answer::not_here("nut"));
    visited
        .visit
        .corrections
        .push(correction(Label::Product, "bran", 0, 1));
    assert_eq!(visited.report().questions[0].places, places);
}
