//! A part of a shelf is known as one, although packs were sold and moved, and the photos make one picture.

use super::*;
use crate::look::Look;

/// Each letter is a bay with four designs of three packs. `keeps` says by its place whether a pack is still there.
fn visited(bays: &str, keeps: fn(usize) -> bool, last: Option<&Report>) -> Visited {
    let text = |bay| {
        if bay == 'a' {
            "oat*3=199 ?*3=99\n?*6=99"
        } else {
            "corn*3=199 ?*3=99\n?*6=99"
        }
    };
    let catalogue = catalogue()
        .must_stock(&[("oat", 1, 0)])
        .targets(&[("cereals", "Holmara", 100, 1)]);
    let mut visited = Visited::new(catalogue, &Vec::from_iter(bays.chars().map(text)));
    for (bay, shelf) in bays.bytes().zip(visited.shelves.iter_mut().flatten()) {
        for (place, facing) in (0..).zip(&mut shelf.facings) {
            // On a later visit, the designs have changed places.
            let design = if last.is_some() { place % 4 } else { place / 3 };
            let bits = std::array::from_fn(|at| xxhash_rust::xxh3::xxh3_64(&[bay, design, at as u8]) as u8);
            facing.look = Some(Box::new(Look::new(1, bits)));
        }
        let mut places = 0..;
        shelf.facings.retain(|_| keeps(places.next().unwrap()));
    }
    visited.visit.known_sections = last.map(Report::known_sections).unwrap_or_default();
    visited
}

fn after(before: &str, bays: &str, keeps: fn(usize) -> bool) -> Visited {
    visited(bays, keeps, Some(&visited(before, |_| true, None).report()))
}

#[test]
fn a_part_is_told_from_a_shelf_that_was_sold_down_or_has_grown() {
    let outcome = |before, bays, keeps| {
        let section = after(before, bays, keeps)
            .report()
            .sections
            .photographed
            .remove(0);
        (section.part.map(|part| (part.seen, part.missing)), section.series)
    };
    assert_eq!(
        outcome("abcdef", "fedcba", |place| place < 8),
        (None, 0),
        "a third is sold"
    );
    assert_eq!(
        outcome("abcdef", "abcdex", |_| true),
        (None, 0),
        "a bay has new goods"
    );
    assert_eq!(
        outcome("abcdef", "cdef", |place| place < 11),
        (Some((4, vec![0, 1])), 0)
    );
    assert_eq!(
        outcome("abbc", "abc", |_| true),
        (Some((3, vec![2])), 0),
        "one of two twins"
    );
    assert_eq!(
        outcome("abcd", "abcdef", |_| true),
        (None, 1),
        "the first visit saw a part"
    );
    assert_eq!(outcome("abcd", "cdef", |_| true), (None, 1), "both saw a part");
}

#[test]
fn a_part_replaces_nothing_unless_the_rep_says_that_the_shelf_was_rebuilt() {
    let mut visited = after("abcdef", "cdef", |_| true);
    let report = visited.report();
    assert!(
        report.requests[0]
            .text
            .contains("about 4 of 6 bays (cereals). Photograph the rest, with Greniva, Holmara")
    );
    assert_eq!(
        not_checked(&report),
        [("oat", WhyNotChecked::CategoryNotPhotographed)]
    );
    assert_eq!(
        (report.figures.share_targets, report.score_at_least()),
        (None, None)
    );
    assert!(report.is_spot_check());
    let handed_on =
        |report: &Report| Vec::from_iter(report.known_sections().iter().map(|section| section.bays.len()));
    assert_eq!(handed_on(&report), [6]);

    visited.answer(&report.requests[0].id, Verdict::NotPossible);
    assert_eq!(handed_on(&visited.report()), [6]);
    visited.answer(&report.requests[0].id, Verdict::Wrong);
    let rebuilt = visited.report();
    assert_eq!(
        (handed_on(&rebuilt), rebuilt.figures.share_targets),
        (vec![4], ratio(0, 1))
    );
}

#[test]
fn joined_photos_lie_in_their_places_and_a_left_out_corner_is_missing() {
    let [ours, others] = ["oat*20=199\n", "?*20=99\n"].map(|row| row.repeat(4));
    let mut visited = Visited::new(catalogue(), &[&ours, &others, &others]);
    // The second photo begins with the last four columns of the first, and the third with its last row.
    for (photo, shelf) in visited.shelves.iter_mut().flatten().enumerate() {
        shelf.height = 1_150;
        for (index, facing) in (0..).zip(&mut shelf.facings) {
            let first = [
                None,
                (index % 20 < 4).then_some(index + 16),
                (index < 20).then_some(index + 60),
            ][photo];
            facing.duplicate_of = first.map(|index| ItemRef { photo: 0, index });
        }
    }
    let mut report = visited.report();
    let [panorama] = &mut report.panoramas[..] else {
        panic!("{:?}", report.panoramas)
    };
    panorama.photos.sort_by_key(|placed| placed.photo);
    let corners = Vec::from_iter(
        panorama
            .photos
            .iter()
            .map(|placed| placed.map.apply([0.0; 2]).map(f64::round)),
    );
    assert_eq!(corners, [[25.0, 25.0], [825.0, 25.0], [25.0, 475.0]]);
    assert_eq!(panorama.missing, [[1000, 600, 1800, 1000].into()]);
    assert_eq!(
        Some(report.shares[0].facings),
        ratio(80, 204),
        "unknown packs join the category"
    );
}
