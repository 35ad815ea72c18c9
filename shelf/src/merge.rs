//! Merges overlapping photos of one shelf, so that an item on two photos counts once. Start with [`merge`]. After that,
//! [`fixtures`] gives the order of the facings on whole fixtures.

mod align;
mod atlas;
mod compare;
mod displays;
mod fixture;
mod groups;
mod neighbours;
mod resemblance;
mod rough;
#[cfg(test)]
mod tests;
mod twins;
mod view;
mod votes;

pub use fixture::{Fixture, fixtures};

use align::Alignment;
use atlas::Atlas;
use displays::Maps;
use groups::{Groups, Member};
use resemblance::Resemblance;
use view::{Kind, View};

use crate::report::Overlap;
use crate::shelf::{ItemRef, Shelf};

/// Minimum evidence (see `compare.rs`) at which two photos seem to overlap.
const LIKELY: f64 = 1.0;
/// The least and the most seeds that are grown for a pair of photos (see `rough.rs`). Within these bounds, all pairs
/// share [`TRIES_IN_ALL`], which keeps a report of hundreds of photos fast.
const TRIES: (usize, usize) = (2, 10);
const TRIES_IN_ALL: usize = 4_000;

/// Two photos, and a way in which they may overlap.
type Link = ([usize; 2], Alignment);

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
    // Only twin bays may depend on the order of the photos, so compare them sorted by content.
    read.sort();
    let (read, photos): (Vec<&Shelf>, Vec<u32>) = read.into_iter().unzip();
    let mut views = View::all(&read);
    views
        .iter_mut()
        .zip(&read)
        .for_each(|(view, shelf)| view.add_looks(shelf));
    let mut groups = Groups::default();
    let mut overlaps = Vec::new();
    let mut maps = Maps::new();
    let mut atlas = Atlas::new(views.len());
    let mut links = links(&views);
    let ambiguous = twins::unfold(&mut links, &views, &photos);
    for ([first, second], found) in links {
        if maps.contains_key(&[first, second]) {
            continue;
        }
        let is_certain = if found.is_certain() {
            !atlas.contradicts([first, second], &found, &views)
        } else {
            atlas.confirms([first, second], &found, &views)
        };
        let members = |&[ours, theirs]: &[usize; 2]| [[first, ours], [second, theirs]];
        let same: Vec<[Member; 2]> = found.pairs.iter().map(members).collect();
        let is_facing = |[[photo, item], _]: &&[Member; 2]| views[*photo].items[*item].kind == Kind::Facing;
        let (one, other) = (photos[first], photos[second]);
        let merged = is_certain && groups.join(&same);
        if atlas.connects([first, second]) && (!merged || same.is_empty()) {
            // Earlier merges already connect these two photos, and this overlap contradicts them or adds nothing.
            continue;
        }
        if merged {
            atlas.join([first, second], &found.map);
        }
        maps.insert([first, second], merged.then_some(found.map));
        overlaps.push(Overlap {
            photos: [one.min(other), one.max(other)],
            merged,
            ambiguous: ambiguous.contains(&first) || ambiguous.contains(&second),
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
    displays::mark(shelves, &photos, &views, &maps, &atlas.fixtures);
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

/// The pairs of photos that seem to overlap, the most trusted first. Twin bays match on more packs than two neighbours
/// do, but seldom without a clash.
fn links(views: &[View]) -> Vec<Link> {
    let pairs = neighbours::likely_pairs(views).into_iter();
    let tries = (TRIES_IN_ALL / pairs.len().max(1)).clamp(TRIES.0, TRIES.1);
    let found = pairs.flat_map(|pair| {
        align(&views[pair[0]], &views[pair[1]], tries)
            .into_iter()
            .map(move |found| (pair, found))
    });
    let mut found: Vec<_> = found.collect();
    let trust = |found: &Alignment| (found.is_certain(), found.clashes == 0);
    found.sort_by(|(_, a), (_, b)| {
        trust(b)
            .cmp(&trust(a))
            .then(b.certainty().total_cmp(&a.certainty()))
    });
    found
}

/// Lays two photos over each other. A detector's boxes may show a real shelf, where only a rough match is possible.
fn align(first: &View, second: &View, tries: usize) -> Vec<Alignment> {
    let (resemblance, mut found) = (Resemblance::new(first, second), Vec::new());
    if first.is_boxed && second.is_boxed {
        found = rough::align(first, second, &resemblance, tries);
    }
    found.retain(|found| found.evidence >= LIKELY);
    if resemblance.has_looks() {
        return found;
    }
    found.extend(align::align(first, second).filter(|found| found.evidence >= LIKELY));
    Vec::from_iter(
        found
            .into_iter()
            .max_by(|a, b| a.certainty().total_cmp(&b.certainty())),
    )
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
