mod accuracy;
mod looks;
mod store;

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng};

use super::{Fixture, fixtures, merge};
use crate::geometry::Area;
use crate::price::Price;
use crate::report::Overlap;
use crate::shelf::{Cut, Display, Facing, Gap, ItemRef, Part, Shelf, Tag};
use store::Store;

/// A photo of a shelf. Each letter is a facing of that product, `?` one that was not recognised, and a space is free.
fn photo(rows: &[&str]) -> Option<Shelf> {
    let mut shelf = Shelf {
        width: 1000,
        height: 1000,
        rows: rows.len() as u32,
        ..Shelf::default()
    };
    for (row, letters) in (0..).zip(rows) {
        for (place, letter) in (0..).zip(letters.chars()).filter(|(_, letter)| *letter != ' ') {
            let (left, top) = (place * 100, row * 250);
            shelf.facings.push(Facing {
                sku: (letter != '?').then(|| letter.to_string()),
                confidence: 90,
                area: Area::from([left, top, left + 95, top + 200]),
                row: row as u32,
                ..Facing::default()
            });
        }
    }
    Some(shelf)
}

/// Marks the last facing of each row (the first, if `is_right` is false) as cut off by the photo's edge.
fn cut(photo: Option<Shelf>, is_right: bool) -> Option<Shelf> {
    let mut shelf = photo?;
    let rows = shelf.facings.chunk_by(|one, next| one.row == next.row);
    let ends = rows.filter_map(|row| if is_right { row.last() } else { row.first() });
    let ends: Vec<Area> = ends.map(|facing| facing.area).collect();
    shelf.cut.facings = shelf
        .facings
        .extract_if(.., |facing| ends.contains(&facing.area))
        .map(|facing| Part {
            facing,
            words: Vec::new(),
        })
        .collect();
    Some(shelf)
}

/// The facings of a fixture, written as for [`photo`].
fn written(fixture: &Fixture, shelves: &[Option<Shelf>]) -> Vec<String> {
    let letter = |place: &ItemRef| {
        let facing = &shelves[place.photo as usize].as_ref().unwrap().facings[place.index as usize];
        facing.sku.clone().unwrap_or("?".into())
    };
    fixture
        .rows
        .iter()
        .map(|row| row.iter().map(letter).collect())
        .collect()
}

/// How many facings count.
fn count(shelves: &[Option<Shelf>]) -> usize {
    let facings = shelves.iter().flatten().flat_map(|shelf| &shelf.facings);
    facings.filter(|facing| facing.duplicate_of.is_none()).count()
}

#[test]
fn what_two_photos_show_counts_once_and_the_fixture_is_put_together() {
    let mut shelves = [
        photo(&["gghhhiklmm", "nooopppqqr", "stuuuvvvww"]),
        None,
        photo(&["aabbbcdggh", "eeeeeffnoo", "xxyyyzzstu"]),
    ];
    let overlaps = merge(&mut shelves);
    assert_eq!(
        overlaps,
        [Overlap {
            photos: [0, 2],
            merged: true,
            ambiguous: false,
            duplicates: 9
        }]
    );
    assert_eq!(count(&shelves), 51);
    let fixtures = fixtures(&shelves);
    assert_eq!(fixtures.len(), 1);
    assert_eq!(fixtures[0].photos, [2, 0]);
    let rows = ["aabbbcdgghhhiklmm", "eeeeeffnooopppqqr", "xxyyyzzstuuuvvvww"];
    assert_eq!(written(&fixtures[0], &shelves), rows);
}

/// Describes each display on a photo after merging. A duplicate is described by the place of its original, such as
/// `0.1` for photo 0, display 1. A possible duplicate gets a `?` after that place. Any other display gives `counts`.
fn displays(shelves: &[Option<Shelf>], photo: usize) -> Vec<String> {
    let name = |place: ItemRef| format!("{}.{}", place.photo, place.index);
    let displays = shelves[photo].iter().flat_map(|shelf| &shelf.displays);
    let said = displays.map(
        |display| match (display.duplicate_of, display.maybe_duplicate_of) {
            (Some(place), None) => name(place),
            (None, Some(place)) => format!("{}?", name(place)),
            (None, None) => "counts".to_owned(),
            both => panic!("{both:?}"),
        },
    );
    said.collect()
}

#[test]
fn a_display_on_overlapping_photos_counts_once() {
    let display = |brand: &str, left: i32, right: i32| Display {
        brand: Some(brand.to_owned()).filter(|brand| !brand.is_empty()),
        area: Area::from([left, 300, right, 700]),
        ..Display::default()
    };
    // The second photo begins 700 pixels further to the right.
    let left = ["aabbbcdggh", "eeeeeffnoo", "xxyyyzzstu"];
    let right = ["gghhhiklmm", "nooopppqqr", "stuuuvvvww"];
    let mut shelves = [photo(&left), photo(&right), photo(&[])];
    let mut show = |photo: usize, displays: &[Display]| {
        shelves[photo].as_mut().unwrap().displays = displays.to_vec();
        let mut shelves = shelves.clone();
        merge(&mut shelves);
        [0, 1, 2].map(|photo| self::displays(&shelves, photo))
    };
    let counts = || "counts".to_owned();

    // Both photos show one display, which the first photo's edge cuts off. The other displays are on one photo each.
    show(0, &[display("Dorn", 50, 250), display("Dorn", 850, 1000)]);
    let second = [display("Dorn", 150, 350), display("Dorn", 700, 900)];
    let said = show(1, &second);
    assert_eq!(said, [vec![counts(), "1.0".into()], vec![counts(); 2], vec![]]);

    // Displays of different brands in the same place are different ones.
    let said = show(1, &[display("Velda", 150, 350)]);
    assert_eq!(said, [vec![counts(); 2], vec![counts()], vec![]]);

    // The two photos show the display in different places: it stands in front of the shelf, or there are two.
    let said = show(1, &[display("Dorn", 400, 600)]);
    let doubtful = said[..2]
        .concat()
        .iter()
        .filter(|said| said.ends_with('?'))
        .count();
    assert_eq!(doubtful, 1, "{said:?}");

    // Photo 2 shows no shelf, so it cannot be aligned. Two of its displays could match the display on photo 1, but only
    // one of them can be a duplicate of it.
    show(0, &[]);
    show(1, &[display("Dorn", 700, 900)]);
    let said = show(
        2,
        &[
            display("", 0, 400),
            display("Dorn", 500, 900),
            display("Velda", 0, 400),
        ],
    );
    let doubtful = said.concat().iter().filter(|said| said.ends_with('?')).count();
    assert_eq!(doubtful, 1, "{said:?}");
}

#[test]
fn photos_of_the_upper_and_lower_half_of_a_fixture_are_put_together() {
    let rows = [
        "aabbbcddee",
        "ffgghijjkk",
        "llmnnoopqq",
        "rrrsstuvvw",
        "xxyyzz1123",
    ];
    let mut shelves = [photo(&rows[2..]), photo(&rows[..4])];
    assert_eq!(
        merge(&mut shelves),
        [Overlap {
            photos: [0, 1],
            merged: true,
            ambiguous: false,
            duplicates: 20
        }]
    );
    assert_eq!(written(&fixtures(&shelves)[0], &shelves), rows);
}

#[test]
fn packs_that_a_side_cuts_off_show_how_photos_overlap() {
    // Both photos show the column with `i` and `j` completely. Each of its two neighbouring columns is complete on one
    // photo and cut off on the other.
    let overlapping = [
        cut(photo(&["aabbbcddih", "ffgggkllje"]), true),
        cut(photo(&["dihqqrrsst", "ljeuuvvwwx"]), false),
    ];
    let overlap = |merged| Overlap {
        photos: [0, 1],
        merged,
        ambiguous: false,
        duplicates: 2,
    };
    let mut weak = overlapping.clone();
    weak.iter_mut()
        .flatten()
        .for_each(|shelf| shelf.cut = Cut::default());
    assert_eq!(merge(&mut weak), [overlap(false)]);
    assert_eq!(count(&weak), 36);

    let mut shelves = overlapping;
    assert_eq!(merge(&mut shelves), [overlap(true)]);
    assert_eq!(
        written(&fixtures(&shelves)[0], &shelves),
        ["aabbbcddihqqrrsst", "ffgggklljeuuvvwwx"]
    );
}

#[test]
fn the_rest_of_a_brand_shows_which_pack_a_side_cuts_off() {
    // The photos' edges cut off some packs. The letters that are left identify only their brands, not their products.
    let brand = |letter: &str| letter.to_uppercase().repeat(5);
    let mut shelves = [
        cut(photo(&["aabbbcddyh", "ffgggknnje"]), true),
        cut(photo(&["dyhqqrrsst", "njeuuvvwwx"]), false),
    ];
    for shelf in shelves.iter_mut().flatten() {
        for facing in &mut shelf.facings {
            facing.brand = facing.sku.as_deref().map(brand);
        }
        for part in &mut shelf.cut.facings {
            let sku = part.facing.sku.take().unwrap();
            part.words = vec![sku.repeat(4), "500".into()];
        }
    }
    let mut unread = shelves.clone();
    let parts = unread
        .iter_mut()
        .flatten()
        .flat_map(|shelf| &mut shelf.cut.facings);
    parts.for_each(|part| part.words.clear());
    let is_merged = |shelves: &mut [Option<Shelf>]| merge(shelves)[0].merged;
    assert_eq!([is_merged(&mut unread), is_merged(&mut shelves)], [false, true]);
    assert_eq!(
        written(&fixtures(&shelves)[0], &shelves),
        ["aabbbcddyhqqrrsst", "ffgggknnjeuuvvwwx"]
    );
}

#[test]
fn a_gap_that_a_side_cuts_off_is_the_same_gap() {
    // The second photo begins 800 pixels further to the right, within the gap of the upper row.
    let mut shelves = [
        photo(&["aaa      b", "ccddeeffgh"]),
        photo(&[" bijjkkllm", "ghnnooppqq"]),
    ];
    for (shelf, [left, right]) in shelves.iter_mut().flatten().zip([[300, 895], [0, 95]]) {
        shelf.gaps.push(Gap {
            area: Area::from([left, 0, right, 200]),
            row: 0,
            tag: None,
            duplicate_of: None,
        });
    }
    assert!(merge(&mut shelves)[0].merged);
    assert_eq!(
        written(&fixtures(&shelves)[0], &shelves),
        ["aaabijjkkllm", "ccddeeffghnnooppqq"]
    );
}

#[test]
fn photos_between_two_others_show_best_how_those_lie() {
    let left = photo(&["aabbbcddxy", "ffgggkllmn", "oopppqqrr?", "sstttuuvv?"]);
    let middle = photo(&["cddxyGHIJy", "kllmnKLMNn", "qqrr?OPQRW", "uuvv?STUVZ"]);
    let right = photo(&["yeeehhijjb", "nwwwzz1223", "W445566778", "Z99ABBCCDD"]);
    let pairs = |shelves: &[Option<Shelf>]| -> Vec<([u32; 2], bool)> {
        let overlaps = merge(&mut shelves.to_vec());
        overlaps
            .iter()
            .map(|overlap| (overlap.photos, overlap.merged))
            .collect()
    };
    // The left photo seems to end where the right one begins.
    assert_eq!(pairs(&[left.clone(), right.clone()]), [([0, 1], false)]);
    let both = [([0, 1], true), ([1, 2], true)];
    assert_eq!(pairs(&[left, middle.clone(), right.clone()]), both);
    // Even if that seems certain.
    let left = photo(&["aabbbcddxy", "ffgggkllmn", "oopppqqrrW", "sstttuuvv?"]);
    assert_eq!(pairs(&[left.clone(), right.clone()]), [([0, 1], true)]);
    assert_eq!(pairs(&[left, middle, right]), both);
}

#[test]
fn a_long_aisle_is_put_together_from_a_few_pairs_for_each_photo() {
    // Each photo shows ten columns, of which the next shows three again. Many photos of one bay must not hide the next.
    for (bays, copies) in [(200, 1), (3, 40)] {
        let (mut rng, columns) = (SmallRng::seed_from_u64(1), bays * 7 + 3);
        let rows = [(); 4].map(|()| String::from_iter((0..columns).map(|_| rng.random_range('A'..='z'))));
        let of = |bay: usize| photo(&rows.each_ref().map(|row| &row[bay * 7..][..10]));
        let mut shelves = Vec::from_iter((0..bays * copies).map(|number| of(number % bays)));
        let views = super::View::all(&Vec::from_iter(shelves.iter().flatten()));
        assert!(super::neighbours::likely_pairs(&views).len() < 10 * shelves.len());
        let merged = merge(&mut shelves).into_iter().filter(|overlap| overlap.merged);
        let links =
            BTreeSet::from_iter(merged.map(|overlap| overlap.photos.map(|photo| photo as usize % bays)));
        assert!((1..bays).all(|bay| links.contains(&[bay - 1, bay]) || links.contains(&[bay, bay - 1])));
        assert!(count(&shelves) <= 4 * columns, "nothing counts twice");
    }
}

#[test]
fn groups_without_an_end_in_sight_are_not_merged() {
    // The size of the overlap is unknown: the rows repeat one product, and only the first photo shows where `c` begins.
    let mut shelves = [
        photo(&["aaaaaaaaaa", "bbbbbbbbbb", "dddddccccc"]),
        photo(&["aaaaaaaaaa", "bbbbbbbbbb", "cccccccccc"]),
    ];
    assert_eq!(
        merge(&mut shelves),
        [Overlap {
            photos: [0, 1],
            merged: false,
            ambiguous: false,
            duplicates: 15
        }]
    );
    assert_eq!(count(&shelves), 60);
    assert_eq!(fixtures(&shelves).len(), 2);
}

#[test]
fn a_second_placement_of_the_same_products_is_not_merged() {
    let mut shelves = [
        photo(&["aabbbcddee", "ffgghijjkk", "llmnnoopqq"]),
        photo(&["bbbbbddddd", "aaaaaggggg", "nnnnnkkkkk"]),
    ];
    assert_eq!(merge(&mut shelves), []);
    assert_eq!(count(&shelves), 60);
}

/// A photo on which a detector has found the packs. Each row lies `lean` pixels further right than the one above it.
fn detected(rows: &[&str], lean: i32) -> Option<Shelf> {
    let mut shelf = photo(rows)?;
    for facing in &mut shelf.facings {
        let shift = lean * facing.row as i32;
        facing.area.left += shift;
        facing.area.right += shift;
        facing.is_boxed = true;
    }
    Some(shelf)
}

#[test]
fn real_photos_are_merged_despite_missed_unknown_and_misnamed_packs() {
    let left = detected(&["aab cd?eef", "ghh?ij klm", "nop qrs?tu", "vw?xyzA BC"], 0);
    let right = detected(&["cd ee?DDE", "i?jkZmF G", "qr sttHH?", " zABBCIJJ"], 25);
    let mut shelves = [left.clone(), right];
    assert!(merge(&mut shelves)[0].merged);
    // Both photos have found 19 of the 24 packs that they share.
    assert_eq!(count(&shelves), 36 + 32 - 19);
    let other_bay = detected(&["ffe dd?aab", "ji?mlk hhg", "on uts?rqp", "wv?yX CBAz"], 0);
    assert!(
        merge(&mut [left, other_bay])
            .iter()
            .all(|overlap| !overlap.merged)
    );
}

#[test]
fn a_detected_pack_at_the_side_counts_on_the_photo_that_shows_it_whole() {
    let mut left = detected(&["abcdefghij", "klmnopqrst"], 0);
    for facing in left.iter_mut().flat_map(|shelf| &mut shelf.facings) {
        if facing.area.left == 900 {
            (facing.area.right, facing.is_cut, facing.confidence) = (920, true, 99);
        }
    }
    let mut shelves = [left, detected(&["fghijuvwxy", "pqrstzABCD"], 0)];
    merge(&mut shelves);
    assert_eq!(count(&shelves), 30);
    let mut cut = shelves
        .iter()
        .flatten()
        .flat_map(Shelf::packs)
        .filter(|pack| pack.is_cut);
    assert!(cut.all(|pack| pack.duplicate_of.is_some()));
}

#[test]
fn the_photo_that_shows_a_facing_best_counts() {
    let mut shelves = [
        photo(&["aabbbcddee", "ffgghijjkk"]),
        photo(&["aab?bcddee", "ffgghxjjkk"]),
    ];
    // The photos name the sixth facing of the lower row differently, and the second one is less certain.
    shelves[1].as_mut().unwrap().facings[15].confidence = 50;
    merge(&mut shelves);
    assert_eq!(count(&shelves), 20);
    assert_eq!(
        written(&fixtures(&shelves)[0], &shelves),
        ["aabbbcddee", "ffgghijjkk"]
    );
}

/// Checks what must be true of all merged shelves. `before` is what the photos showed.
fn check(before: &[Option<Shelf>], after: &[Option<Shelf>]) {
    let mut restored = after.to_vec();
    for shelf in restored.iter_mut().flatten() {
        super::clear(shelf);
    }
    assert_eq!(restored, before, "nothing is deleted or changed");
    let shelf = |place: ItemRef| after[place.photo as usize].as_ref().unwrap();
    for (photo, from) in (0..)
        .zip(after)
        .filter_map(|(photo, shelf)| Some((photo, shelf.as_ref()?)))
    {
        let facings = from.facings.iter().filter_map(|facing| facing.duplicate_of);
        let facings = facings.map(|place| (place, shelf(place).facings[place.index as usize].duplicate_of));
        let tags = from.tags.iter().filter_map(|tag| tag.duplicate_of);
        let tags = tags.map(|place| (place, shelf(place).tags[place.index as usize].duplicate_of));
        let gaps = from.gaps.iter().filter_map(|gap| gap.duplicate_of);
        let gaps = gaps.map(|place| (place, shelf(place).gaps[place.index as usize].duplicate_of));
        for (place, next) in facings.chain(tags).chain(gaps) {
            assert_ne!(place.photo, photo, "a photo shows everything once");
            assert_eq!(next, None, "what counts is not a duplicate");
        }
    }
    let placed = fixtures(after)
        .into_iter()
        .flat_map(|fixture| fixture.rows.into_iter().flatten());
    let placed: Vec<ItemRef> = placed.collect();
    assert_eq!(
        placed.len(),
        count(after),
        "each facing that counts has a place on a fixture"
    );
    assert_eq!(placed.iter().collect::<BTreeSet<_>>().len(), placed.len());
}

/// The facings that count, by product.
fn counts(shelves: &[Option<Shelf>]) -> BTreeMap<Option<&str>, usize> {
    let mut counts = BTreeMap::new();
    for facing in shelves.iter().flatten().flat_map(|shelf| &shelf.facings) {
        if facing.duplicate_of.is_none() {
            *counts.entry(facing.sku.as_deref()).or_default() += 1;
        }
    }
    counts
}

#[test]
fn the_order_of_photos_does_not_change_what_counts() {
    for seed in 0..60 {
        let mut store = Store::new(seed, [1 + seed as u32 % 12, 60], 5, 500.0);
        let mut shelves: Vec<_> = store
            .walk(5, 0.3)
            .into_iter()
            .map(|photo| Some(photo.shelf))
            .collect();
        shelves.push(None);
        shelves.push(shelves[1].clone());
        let before = shelves.clone();
        let overlaps = merge(&mut shelves);
        check(&before, &shelves);
        for turn in 1..shelves.len() {
            let mut turned = before.clone();
            turned.rotate_left(turn);
            turned.swap(0, 3);
            let others = merge(&mut turned);
            assert_eq!(counts(&turned), counts(&shelves), "seed {seed}");
            assert_eq!(others.len(), overlaps.len());
        }
    }
}

#[test]
fn any_content_is_merged_without_a_fault() {
    let mut rng = SmallRng::seed_from_u64(1);
    for _ in 0..300 {
        let max = [3, 2000, i32::MAX][rng.random_range(0..3)];
        let mut shelf = || {
            let mut area = || Area::from([0; 4].map(|_| rng.random_range(-max..=max)));
            let areas: Vec<Area> = (0..40).map(|_| area()).collect();
            let mut shelf = Shelf {
                width: rng.random_range(0..3) * 1000,
                height: 1000,
                ..Shelf::default()
            };
            for area in areas {
                let row = if rng.random_bool(0.1) {
                    u32::MAX
                } else {
                    rng.random_range(0..4)
                };
                let known = rng.random_range(0..6);
                let duplicate_of = Some(ItemRef {
                    photo: 7,
                    index: known,
                });
                let sku = (known > 0).then(|| known.to_string());
                match rng.random_range(0..4) {
                    0 => shelf.tags.push(Tag {
                        price: Some(Price(known)),
                        area,
                        row,
                        duplicate_of,
                        ..Tag::default()
                    }),
                    1 => shelf.gaps.push(Gap {
                        area,
                        row,
                        tag: None,
                        duplicate_of,
                    }),
                    _ => shelf.facings.push(Facing {
                        sku,
                        area,
                        row,
                        duplicate_of,
                        ..Facing::default()
                    }),
                }
            }
            Some(shelf)
        };
        let mut shelves = vec![shelf(), shelf(), Some(Shelf::default()), shelf(), None];
        shelves.push(shelves[0].clone());
        let mut before = shelves.clone();
        before.iter_mut().flatten().for_each(super::clear);
        merge(&mut shelves);
        check(&before, &shelves);
    }
}
