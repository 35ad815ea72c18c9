//! Merges overlapping photos of one shelf, so that an item on two photos counts once. Start with [`merge`]. After that,
//! [`fixtures`] gives the order of the facings on whole fixtures.

mod align;
mod compare;
mod displays;
mod fixture;
mod groups;
mod neighbours;
mod resemblance;
mod rough;
#[cfg(test)]
mod tests;
mod view;
mod votes;

pub use fixture::{Fixture, fixtures};

use align::Alignment;
use displays::Maps;
use groups::{Groups, Member};
use resemblance::Resemblance;
use view::{Kind, View};

use crate::report::Overlap;
use crate::shelf::{ItemRef, Shelf};

/// The least [certainty](Alignment::certainty) with which photos are merged.
const CERTAIN: f64 = 6.0;
/// Minimum evidence (see `compare.rs`) at which two photos seem to overlap.
const LIKELY: f64 = 1.0;
/// The least and the most seeds that are grown for a pair of photos (see `rough.rs`). Within these bounds, all pairs
/// share [`TRIES_IN_ALL`], which keeps a report of hundreds of photos fast.
const TRIES: (usize, usize) = (2, 5);
const TRIES_IN_ALL: usize = 4_000;

/// Finds photos that overlap, and marks the facings, tags, gaps and displays that they show twice: each duplicate's
/// `duplicate_of` points to the copy that is counted. It also marks the packs that other photos outvote. Nothing is
/// deleted. An uncertain overlap is returned as not merged, and marks no duplicates. In `shelves`, `None` stands for
/// a photo that was not read.
pub fn merge(shelves: &mut [Option<Shelf>]) -> Vec<Overlap> {
    shelves.iter_mut().flatten().for_each(clear);
    let read = shelves
        .iter()
        .zip(0..)
        .filter_map(|(shelf, photo)| Some((shelf.as_ref()?, photo)));
    let mut read: Vec<(&Shelf, u32)> = read.collect();
    // The result must not depend on the order of the photos, so compare them sorted by content.
    read.sort();
    let (read, photos): (Vec<&Shelf>, Vec<u32>) = read.into_iter().unzip();
    let views = View::all(&read);
    let mut groups = Groups::default();
    let mut overlaps = Vec::new();
    let mut maps = Maps::new();
    // For each photo, an id of the shelving unit that it shows. Photos that were merged, directly or through other
    // photos, share an id.
    let mut fixtures: Vec<usize> = (0..views.len()).collect();
    for ([first, second], found) in alignments(&views) {
        let is_certain = found.certainty() >= CERTAIN;
        let members = |&[ours, theirs]: &[usize; 2]| [[first, ours], [second, theirs]];
        let same: Vec<[Member; 2]> = found.pairs.iter().map(members).collect();
        let is_facing = |[[photo, item], _]: &&[Member; 2]| views[*photo].items[*item].kind == Kind::Facing;
        let (one, other) = (photos[first], photos[second]);
        let merged = is_certain && groups.join(&same);
        if fixtures[first] == fixtures[second] && (!merged || same.is_empty()) {
            // Earlier merges already connect these two photos, and this overlap contradicts them or adds nothing.
            continue;
        }
        if merged {
            let (kept, joined) = (fixtures[first], fixtures[second]);
            let joined = fixtures.iter_mut().filter(|fixture| **fixture == joined);
            joined.for_each(|fixture| *fixture = kept);
        }
        maps.insert([first, second], merged.then_some(found.map));
        overlaps.push(Overlap {
            photos: [one.min(other), one.max(other)],
            merged,
            duplicates: same.iter().filter(is_facing).count() as u32,
        });
    }
    overlaps.sort_by_key(|overlap| overlap.photos);
    for group in groups.iter() {
        mark(shelves, &photos, &views, group);
    }
    for [photo, item] in votes::outvoted(&views, &groups, &maps) {
        if let Some(shelf) = &mut shelves[photos[photo] as usize] {
            shelf.facings[views[photo].items[item].index].is_outvoted = true;
        }
    }
    displays::mark(shelves, &photos, &views, &maps, &fixtures);
    overlaps
}

fn clear(shelf: &mut Shelf) {
    shelf
        .facings
        .iter_mut()
        .for_each(|facing| facing.is_outvoted = false);
    let facings = shelf.facings.iter_mut().map(|facing| &mut facing.duplicate_of);
    let tags = shelf.tags.iter_mut().map(|tag| &mut tag.duplicate_of);
    let gaps = shelf.gaps.iter_mut().map(|gap| &mut gap.duplicate_of);
    facings
        .chain(tags)
        .chain(gaps)
        .for_each(|duplicate_of| *duplicate_of = None);
    for display in &mut shelf.displays {
        (display.duplicate_of, display.maybe_duplicate_of) = (None, None);
    }
}

/// The pairs of photos that seem to overlap, the most certain first.
fn alignments(views: &[View]) -> Vec<([usize; 2], Alignment)> {
    let pairs = neighbours::likely_pairs(views).into_iter();
    let tries = (TRIES_IN_ALL / pairs.len().max(1)).clamp(TRIES.0, TRIES.1);
    let found = pairs.filter_map(|pair| Some((pair, align(&views[pair[0]], &views[pair[1]], tries)?)));
    let mut found: Vec<_> = found.collect();
    found.sort_by(|(_, a), (_, b)| b.certainty().total_cmp(&a.certainty()));
    found
}

/// Lays two photos over each other. A detector's boxes may show a real shelf, where only a rough match is possible.
fn align(first: &View, second: &View, tries: usize) -> Option<Alignment> {
    let resemblance = Resemblance::new(first, second);
    let rough = (first.is_boxed && second.is_boxed).then(|| rough::align(first, second, &resemblance, tries));
    let exact = (!resemblance.has_looks()).then(|| align::align(first, second));
    let found = rough
        .flatten()
        .into_iter()
        .chain(exact.flatten())
        .filter(|found| found.evidence >= LIKELY);
    found.max_by(|a, b| a.certainty().total_cmp(&b.certainty()))
}

/// `group` holds the appearances of one item on several photos. Keeps the one with the best quality, and marks the
/// others as its duplicates.
fn mark(shelves: &mut [Option<Shelf>], photos: &[u32], views: &[View], group: &[Member]) {
    let quality = |[photo, item]: &&Member| views[*photo].quality(*item);
    let best = group.iter().max_by_key(quality);
    let place = best.map(|&[photo, item]| ItemRef {
        photo: photos[photo],
        index: views[photo].items[item].index as u32,
    });
    for &[photo, item] in group.iter().filter(|member| Some(*member) != best) {
        let item = &views[photo].items[item];
        if let Some(shelf) = &mut shelves[photos[photo] as usize] {
            match item.kind {
                Kind::Facing => shelf.facings[item.index].duplicate_of = place,
                Kind::Gap => shelf.gaps[item.index].duplicate_of = place,
                Kind::Tag => shelf.tags[item.index].duplicate_of = place,
            }
        }
    }
}
