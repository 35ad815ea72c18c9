//! Measures how accurately the photos of generated shelves are merged.

use std::collections::{BTreeMap, BTreeSet};

use super::super::merge;
use super::store::{Photo, Store, VIEW};
use crate::shelf::{Facing, ItemRef, Shelf};

/// How accurately photos of generated shelves are merged. All values are in percent.
#[derive(Debug)]
struct Figures {
    /// Excess of facings over the true number, if the facings of all photos are simply added up.
    sum: f64,
    /// The same after merging.
    merged: f64,
    /// Percentage of the pairs of neighbouring photos that were merged.
    found: f64,
    /// Percentage of the merged pairs of photos that were wrongly aligned.
    misaligned: f64,
}

/// Merges photos of 60 generated fixtures, and measures the accuracy. On these fixtures, up to `longest` facings of one
/// product stand side by side.
fn measure(longest: u32, overlap: f64) -> Figures {
    let (mut sum, mut merged, mut truth) = (0, 0, 0);
    let (mut neighbours, mut found, mut misaligned) = (0, 0, 0);
    for seed in 1_000_000..1_000_060 {
        let count = 2 + seed as usize % 4;
        let photos = Store::new(seed, [longest, 60], 5, VIEW[0] * count as f64).walk(count as u32, overlap);
        let mut shelves: Vec<_> = photos.iter().map(|photo| Some(photo.shelf.clone())).collect();
        let mut overlaps = merge(&mut shelves);
        overlaps.retain(|overlap| overlap.merged);
        sum += photos.iter().map(|photo| photo.truth.len()).sum::<usize>();
        merged += super::count(&shelves);
        truth += photos
            .iter()
            .flat_map(|photo| &photo.truth)
            .collect::<BTreeSet<_>>()
            .len();
        neighbours += count - 1;
        found += overlaps.len();
        misaligned += overlaps
            .iter()
            .filter(|overlap| !is_aligned(overlap.photos, &photos, &shelves))
            .count();
    }
    let percent = |part: usize, all: usize| 100.0 * part as f64 / all as f64;
    Figures {
        sum: percent(sum, truth) - 100.0,
        merged: percent(merged, truth) - 100.0,
        found: percent(found, neighbours),
        misaligned: percent(misaligned, found),
    }
}

/// Whether most of the facings that merging has matched between two photos really are the same packs.
fn is_aligned(pair: [u32; 2], photos: &[Photo], shelves: &[Option<Shelf>]) -> bool {
    let facings = |photo: u32| {
        let facings = &shelves[photo as usize].as_ref().unwrap().facings;
        let place = |(index, facing): (u32, &Facing)| facing.duplicate_of.unwrap_or(ItemRef { photo, index });
        (0..)
            .zip(facings)
            .map(place)
            .zip(&photos[photo as usize].truth)
            .collect::<BTreeMap<_, _>>()
    };
    let [ours, theirs] = pair.map(facings);
    let shared: Vec<bool> = ours
        .iter()
        .filter_map(|(place, truth)| Some(theirs.get(place)? == truth))
        .collect();
    2 * shared.iter().filter(|same| **same).count() > shared.len()
}

#[test]
fn merged_photos_count_far_better_than_their_sum() {
    for longest in [1, 6, 12] {
        for overlap in [0.15, 0.25, 0.35] {
            let figures = measure(longest, overlap);
            println!("groups of up to {longest:2}, overlap {overlap:.2}: {figures:.1?}");
            assert!(figures.sum > 8.0 && figures.merged.abs() < 2.0, "{figures:?}");
            assert!(figures.found > 70.0 && figures.misaligned < 5.0, "{figures:?}");
        }
    }
}
