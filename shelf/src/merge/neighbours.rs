//! Chooses which photos are laid over each other, since that takes up to a millisecond a pair. Start with [`likely_pairs`].

use std::collections::{BTreeMap, BTreeSet};

use super::view::{Label, View};

/// This many of the likeliest pairs are tried in any case. These are all pairs of 32 photos.
const PAIRS_LEAST: usize = 500;
/// Each photo is also tried with this many that are most like it.
const NEIGHBOURS: usize = 6;

/// The pairs of photos that may overlap, each with its lower index first.
pub fn likely_pairs(views: &[View]) -> Vec<[usize; 2]> {
    let (mut tried, mut groups) = (vec![0; views.len()], Vec::from_iter(0..views.len()));
    let mut chosen = Vec::new();
    for pair in by_likeness(views) {
        // Many photos of one bay would only choose each other. So also take the best link between two such groups.
        let [kept, joined] = pair.map(|photo| groups[photo]);
        if chosen.len() < PAIRS_LEAST || kept != joined || pair.iter().any(|photo| tried[*photo] < NEIGHBOURS)
        {
            groups
                .iter_mut()
                .filter(|group| **group == joined)
                .for_each(|group| *group = kept);
            pair.iter().for_each(|photo| tried[*photo] += 1);
            chosen.push(pair);
        }
    }
    chosen.sort_by_key(|&[first, second]| (second, first));
    chosen
}

/// All pairs that have looks or share a label, the most alike first. What few photos show counts most.
fn by_likeness(views: &[View]) -> Vec<[usize; 2]> {
    let mut shown_by: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (photo, view) in views.iter().enumerate() {
        features(view)
            .into_iter()
            .for_each(|feature| shown_by.entry(feature).or_default().push(photo));
    }
    let mut likeness = Vec::from_iter((0..views.len()).map(|second| vec![0.0_f32; second]));
    for photos in shown_by.into_values().chain(sharing_pieces(views)) {
        for (at, second) in photos.iter().enumerate() {
            let (row, weight) = (&mut likeness[*second][..], 1.0 / photos.len() as f32);
            photos[..at].iter().for_each(|first| row[*first] += weight);
        }
    }
    let of = |&[first, second]: &[usize; 2]| likeness[second][first];
    let all = (0..views.len()).flat_map(|second| (0..second).map(move |first| [first, second]));
    let has_looks = |pair: &[usize; 2]| pair.iter().all(|photo| !views[*photo].looks.is_empty());
    let mut pairs = Vec::from_iter(all.filter(|pair| of(pair) > 0.0 || has_looks(pair)));
    pairs.sort_by(|a, b| of(b).total_cmp(&of(a)));
    pairs
}

/// For each piece of a look that several photos have, those photos in ascending order.
fn sharing_pieces(views: &[View]) -> Vec<Vec<usize>> {
    let mut all = Vec::new();
    for (photo, view) in views.iter().enumerate() {
        all.extend(
            view.looks
                .iter()
                .flat_map(|shared| shared.look.pieces())
                .map(|piece| (piece, photo)),
        );
    }
    all.sort_by_key(|(piece, _)| *piece);
    all.dedup();
    let shared = all.chunk_by(|a, b| a.0 == b.0).filter(|same| same.len() > 1);
    shared
        .map(|same| same.iter().map(|(_, photo)| *photo).collect())
        .collect()
}

/// Each label by itself, with the next in its row, and with the nearest in the row below.
fn features(view: &View) -> BTreeSet<(Label, u8, Label)> {
    let mut all = BTreeSet::new();
    for (number, row) in view.rows.iter().enumerate() {
        let items = &view.items[row.items.clone()];
        let below = view
            .rows
            .get(number + 1)
            .filter(|below| below.is_tags == row.is_tags);
        let below = below.map_or(&[][..], |below| &view.items[below.items.clone()]);
        for (at, item) in items.iter().enumerate() {
            let under = below.partition_point(|other| other.centre[0] + other.size[0] / 2.0 < item.centre[0]);
            let others = (0..).zip([Some(item), items.get(at + 1), below.get(under)]);
            all.extend(others.filter_map(|(side, other)| Some((item.label, side, other?.label))));
        }
    }
    all.retain(|(one, _, other)| *one != Label::Unknown && *other != Label::Unknown);
    all
}
