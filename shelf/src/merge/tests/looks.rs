//! Photos are joined by what their packs look like, without any name or price.

use std::collections::BTreeSet;

use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{RngExt as _, SeedableRng};

use super::super::{fixtures, merge};
use super::store::{Photo, Stance, Store, VIEW};
use super::{count, detected};
use crate::look::Look;
use crate::shelf::{Facing, Shelf};

/// Takes the pack's name, and gives it a look. Two views of a product get a likeness of about 0.7, as on real photos.
fn disguise(facing: &mut Facing, product: u32, rng: &mut SmallRng) {
    let mut design = SmallRng::seed_from_u64(product.into());
    let bits = std::array::from_fn(|_| {
        (0..8).fold(design.random::<u8>(), |byte, bit| {
            byte ^ u8::from(rng.random_bool(0.08)) << bit
        })
    });
    (facing.sku, facing.brand, facing.is_boxed) = (None, None, true);
    facing.look = Some(Box::new(Look::new(1, bits)));
}

fn without_names(store: &Store, photo: &Photo, rng: &mut SmallRng) -> Option<Shelf> {
    let mut shelf = photo.shelf.clone();
    for (facing, thing) in shelf.facings.iter_mut().zip(&photo.truth) {
        disguise(facing, store.product(*thing)?, rng);
    }
    shelf.tags.iter_mut().for_each(|tag| tag.price = None);
    Some(shelf)
}

fn drawn(rows: &[&str], seed: u64) -> Option<Shelf> {
    let (mut shelf, mut rng) = (detected(rows, 0)?, SmallRng::seed_from_u64(seed));
    for facing in &mut shelf.facings {
        disguise(facing, facing.sku.as_ref()?.chars().next()?.into(), &mut rng);
    }
    Some(shelf)
}

#[test]
fn a_shelf_has_the_same_count_however_it_is_photographed() {
    // For each photo: its middle as a fraction of the usual view, its distance, and its turn.
    let ways: [(&str, &[[f64; 4]]); 5] = [
        (
            "side by side",
            &[[0.5, 0.5, 1.0, 0.0], [1.15, 0.5, 1.0, 0.0], [1.8, 0.5, 1.0, 0.0]],
        ),
        ("above each other", &[[1.0, 0.25, 0.7, 0.0], [1.0, 0.6, 0.7, 0.0]]),
        ("closer", &[[1.0, 0.5, 1.0, 0.0], [0.9, 0.4, 0.5, 0.0]]),
        ("at an angle", &[[1.0, 0.5, 1.0, 0.0], [1.3, 0.5, 1.0, 0.35]]),
        ("again and again", &[[1.0, 0.5, 1.0, 0.0]; 5]),
    ];
    for (way, stances) in ways {
        let wrong = (0..20).filter(|seed| {
            let (mut store, mut rng) = (
                Store::new(*seed, [4, 60], 5, 2.3 * VIEW[0]),
                SmallRng::seed_from_u64(*seed),
            );
            let take = |&[x, y, distance, turn]: &[f64; 4]| {
                store.photo_from([x * VIEW[0], y * VIEW[1]], Stance { distance, turn })
            };
            let mut photos = Vec::from_iter(stances.iter().map(take));
            photos.shuffle(&mut rng);
            let mut shelves =
                Vec::from_iter(photos.iter().map(|photo| without_names(&store, photo, &mut rng)));
            merge(&mut shelves);
            let truth = BTreeSet::from_iter(photos.iter().flat_map(|photo| &photo.truth)).len();
            100 * count(&shelves).abs_diff(truth) > 8 * truth
        });
        let wrong = Vec::from_iter(wrong);
        assert!(wrong.len() <= 2, "{way}: seeds {wrong:?} are over 8 % off");
    }
}

#[test]
fn a_long_aisle_is_put_together_without_names() {
    let (mut store, mut rng) = (
        Store::new(1, [3, 2_000], 5, 41.0 * VIEW[0]),
        SmallRng::seed_from_u64(1),
    );
    let photos = store.walk(80, 0.5);
    let mut shelves = Vec::from_iter(photos.iter().map(|photo| without_names(&store, photo, &mut rng)));
    merge(&mut shelves);
    assert_eq!(fixtures(&shelves).len(), 1);
}

#[test]
fn two_bays_of_equal_packs_stay_two() {
    let striped = ["aaaaaaaaaa", "bbbbbbbbbb", "cccccccccc", "dddddddddd"];
    let mixed = ["aabbbcddee", "ffgghijjkk", "llmnnoopqq", "rrrssttuuv"];
    let rearranged = ["kkjjihggff", "vuuttssrrr", "eeddcbbbaa", "qqpoonnmll"];
    for [left, right] in [[[striped[0]; 4]; 2], [striped; 2], [mixed, rearranged]] {
        for seed in 1..=20 {
            let mut shelves = [drawn(&left, seed), drawn(&right, seed + 1)];
            merge(&mut shelves);
            assert_eq!(count(&shelves), 80, "seed {seed}: {left:?}");
        }
    }
}
