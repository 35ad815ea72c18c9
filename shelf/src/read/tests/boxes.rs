//! Reads rows, gaps and faults from a detector's boxes.

use super::*;
use crate::shelf::Fault;

pub fn object(class: &str, area: [i32; 4]) -> Object {
    Object {
        class: class.into(),
        confidence: 0.8,
        area: area.into(),
        ..Object::default()
    }
}

/// The result of a recogniser that compares packs.
pub fn compared(objects: Vec<Object>, words: Vec<Word>) -> Recognised {
    Recognised {
        objects,
        words,
        gallery: Some("ab12".into()),
        ..Recognised::default()
    }
}

/// Packs of 80 pixels' width, 90 apart, that stand on `floor` from `left` on.
fn packs(left: i32, count: i32, floor: i32, height: i32) -> Vec<Object> {
    let pack = |at: i32| {
        object(
            Object::PRODUCT,
            [left + 90 * at, floor - height, left + 90 * at + 80, floor],
        )
    };
    (0..count).map(pack).collect()
}

/// Checks the row of each group of packs, for both kinds of detectors.
#[track_caller]
fn check_rows(groups: &[(u32, Vec<Object>)], others: &[Object]) {
    let objects = groups.iter().flat_map(|(_, packs)| packs).chain(others).cloned();
    let mut seen = compared(objects.collect(), Vec::new());
    for gallery in [seen.gallery.clone(), None] {
        seen.gallery = gallery;
        let shelf = shelf(&seen, &Index::default());
        for (row, pack) in groups
            .iter()
            .flat_map(|(row, packs)| packs.iter().map(move |pack| (row, pack)))
        {
            let facing = shelf.facings.iter().find(|facing| facing.area == pack.area);
            assert_eq!(facing.map(|facing| facing.row), Some(*row), "{:?}", pack.area);
        }
    }
}

#[test]
fn a_stack_is_in_the_row_on_which_it_stands() {
    let groups = [
        (0, packs(0, 6, 200, 150)),
        (1, packs(0, 2, 420, 190)),
        (1, packs(180, 4, 420, 60)),
        (1, packs(180, 4, 361, 60)),
        (1, packs(270, 1, 298, 60)),
        (2, packs(0, 6, 520, 70)),
    ];
    check_rows(&groups, &[]);
}

#[test]
fn tags_show_a_shelf_where_packs_reach_up_to_it() {
    let groups = [(0, packs(0, 4, 200, 150)), (1, packs(0, 4, 400, 195))];
    check_rows(&groups, &[object(Object::TAG, [100, 200, 160, 225])]);
}

#[test]
fn hanging_bags_of_different_lengths_are_one_row() {
    let groups = [
        (0, packs(0, 2, 250, 200)),
        (0, packs(180, 1, 130, 80)),
        (0, packs(270, 2, 190, 140)),
        (1, packs(0, 3, 400, 100)),
        (1, packs(270, 2, 500, 200)),
    ];
    check_rows(&groups, &[]);
}

#[test]
fn bays_with_different_shelves_keep_their_rows_apart() {
    let left = [(0, 150), (1, 300), (2, 450), (3, 600)].map(|(row, floor)| (row, packs(0, 4, floor, 110)));
    let right = [(0, 190), (2, 410), (3, 620)].map(|(row, floor)| (row, packs(380, 4, floor, 170)));
    check_rows(&[left.as_slice(), &right].concat(), &[]);
}

#[test]
fn low_tags_and_small_mistakes_make_no_row_but_a_last_pack_does() {
    let groups = [
        (0, packs(0, 8, 200, 150)),
        (1, packs(90, 1, 325, 35)),
        (1, packs(0, 8, 500, 150)),
        (2, packs(90, 1, 700, 150)),
        (3, packs(0, 8, 900, 150)),
    ];
    check_rows(
        &groups,
        &[300, 500].map(|left| object(Object::TAG, [left, 275, left + 60, 300])),
    );
}

#[test]
fn an_empty_shelf_with_tags_is_a_row() {
    let groups = [(0, packs(0, 4, 200, 150)), (2, packs(0, 4, 600, 150))];
    let tags = [20, 200].map(|left| object(Object::TAG, [left, 402, left + 60, 430]));
    check_rows(&groups, &tags);
}

#[test]
fn rows_are_right_without_tags_on_any_photo_taken_at_an_angle() {
    let shop = Shop::new(4, 60);
    let noise = Noise {
        missed: 20,
        roll: 0.1,
        turn: 0.3,
        ..USUAL
    };
    for seed in 0..100 {
        let (_, truth) = shop.photo(seed, noise);
        let mut objects = truth.objects(seed, noise, 0);
        objects.retain(|object| object.class == Object::PRODUCT);
        let shelf = shelf(&compared(objects.clone(), Vec::new()), &Index::default());
        assert_eq!(shelf.facings.len(), objects.len());
        // A row whose packs were all missed has no number, so only the order of the rows is compared.
        let rows = shelf.facings.iter().filter_map(|facing| {
            let pack = truth
                .packs
                .iter()
                .find(|pack| facing.area.covered_by(pack.area) > 0.8)?;
            Some((pack.row, facing.row))
        });
        let mut rows: Vec<(u32, u32)> = rows.collect();
        rows.dedup();
        assert!(
            rows.is_sorted_by(|a, b| a.0 < b.0 && a.1 < b.1),
            "seed {seed}: {rows:?}"
        );
    }
}

#[test]
fn a_gap_never_contains_a_pack_and_a_missed_pack_is_no_gap() {
    let mut objects = [
        packs(0, 2, 200, 150),
        packs(360, 1, 200, 150),
        packs(630, 1, 200, 150),
    ]
    .concat();
    objects.extend([
        // This gap reaches over the second pack, and the next one is a dark pack.
        object(Object::GAP, [100, 50, 350, 200]),
        object(Object::GAP, [355, 50, 445, 200]),
        // The packs above this tag were missed.
        object(Object::TAG, [500, 205, 560, 230]),
    ]);
    let mut seen = compared(objects, Vec::new());
    for gallery in [seen.gallery.clone(), None] {
        seen.gallery = gallery;
        let gaps: Vec<Area> = shelf(&seen, &Index::default())
            .gaps
            .iter()
            .map(|gap| gap.area)
            .collect();
        assert_eq!(gaps, [Area::from([170, 50, 350, 200])]);
    }
}

#[test]
fn above_the_highest_packs_only_a_tag_makes_a_gap() {
    let mut objects = packs(0, 6, 400, 150);
    objects.push(object(Object::GAP, [200, 0, 480, 200]));
    let gaps = |objects| {
        shelf(&compared(objects, Vec::new()), &Index::default())
            .gaps
            .len()
    };
    assert_eq!(gaps(objects.clone()), 0);
    objects.extend([100, 300].map(|left| object(Object::TAG, [left, 205, left + 60, 230])));
    assert_ne!(gaps(objects), 0);
}

#[test]
fn the_pieces_of_a_gap_are_one_gap_and_a_lone_tag_without_a_price_is_no_row() {
    let mut objects = packs(400, 1, 400, 150);
    objects.extend(
        [[0, 200], [210, 390], [490, 700]].map(|[left, right]| object(Object::GAP, [left, 250, right, 400])),
    );
    objects.push(object(Object::TAG, [300, 0, 320, 15]));
    let shelf = shelf(&compared(objects, Vec::new()), &Index::default());
    let gaps: Vec<[i32; 2]> = shelf
        .gaps
        .iter()
        .map(|gap| [gap.area.left, gap.area.right])
        .collect();
    assert_eq!((gaps, shelf.rows), (vec![[0, 390], [490, 700]], 1));
}

#[test]
fn a_tag_that_was_found_twice_is_one_tag() {
    let mut objects = packs(0, 2, 200, 150);
    objects.extend([205, 220].map(|top| object(Object::TAG, [20, top, 80, 240])));
    assert_eq!(
        shelf(&compared(objects, Vec::new()), &Index::default())
            .tags
            .len(),
        1
    );
}

#[test]
fn signs_beside_a_detectors_boxes_are_no_packs() {
    let words = vec![word("SPECIAL OFFER", 500, 150), word("KORVIN", 500, -400)];
    let recognised = Recognised {
        gallery: None,
        ..compared(packs(0, 3, 200, 150), words)
    };
    assert_eq!(
        facings(&shelf(&recognised, &index(&["Korvin / Korvin"]))),
        ["0 ? -"; 3]
    );
}

#[test]
fn packs_at_the_edges_count_and_only_a_photo_that_cuts_most_is_taken_again() {
    let read = |objects: Vec<Object>| {
        let photo = Photo {
            width: 400,
            height: 500,
            sharpness: 0.5,
            brightness: 0.4,
            glare: 0.0,
        };
        let recognised = Recognised {
            photo: Some(photo),
            ..compared(objects, Vec::new())
        };
        shelf(&recognised, &Index::default())
    };
    let usual = read([packs(0, 4, 60, 60), packs(0, 4, 280, 180), packs(0, 4, 500, 180)].concat());
    let whole = usual.facings.iter().filter(|facing| !facing.is_cut).count();
    assert_eq!((usual.facings.len(), whole, usual.faults), (12, 3, Vec::new()));
    let close = read([packs(0, 4, 200, 200), packs(0, 4, 500, 250)].concat());
    assert_eq!(close.faults, [Fault::Cropped]);
}
