//! Finds displays that appear on several photos, so that each is counted once. Start with [`mark`].
//!
//! Merged photos are aligned with each other, so two displays in the same place are one display. Photos that were not
//! merged may show one display from two sides, or two different displays. The same doubt arises if a display stands so
//! far in front of the shelf that the photos' alignment does not hold for it. In these doubtful cases both displays are
//! counted, and the one on the later photo is marked as a possible duplicate.

use std::collections::{BTreeMap, BTreeSet};

use super::groups::{Groups, Member};
use super::view::View;
use crate::geometry::{Area, Transform};
use crate::shelf::{Display, ItemRef, Shelf};

/// Two areas are the same display if their intersection is more than this fraction of the smaller area. The smaller
/// area counts because a photo's edge may cut a display off.
const SAME: f64 = 0.5;

/// For each pair of photos that seem to overlap (as indexes into the list of views): the map from positions on the
/// second photo to positions on the first. `None`: the alignment is uncertain.
pub type Maps = BTreeMap<[usize; 2], Option<Transform>>;

/// Whether displays on two photos are one display.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Match {
    /// Both are the same display. The value is their intersection as a fraction of the smaller area.
    Same(f64),
    Perhaps,
    Different,
}

/// Marks the displays that are, or may be, duplicates of a display on another photo. `photos` and `fixtures` have one
/// entry for each view. `photos[i]` is the index of view `i` in `shelves`, and `fixtures[i]` is the number of the
/// shelving unit that it shows.
pub fn mark(shelves: &mut [Option<Shelf>], photos: &[u32], views: &[View], maps: &Maps, fixtures: &[usize]) {
    let finder = Finder {
        shelves,
        photos,
        views,
        maps,
        fixtures,
    };
    let same = finder.same();
    let duplicates = finder.duplicates(&same);
    let doubtful = finder.doubtful(&duplicates);
    for (at, original) in duplicates {
        if let Some(display) = display_mut(shelves, at) {
            display.duplicate_of = Some(original);
        }
    }
    for (at, original) in doubtful {
        if let Some(display) = display_mut(shelves, at) {
            display.maybe_duplicate_of = Some(original);
        }
    }
}

fn display_mut(shelves: &mut [Option<Shelf>], at: ItemRef) -> Option<&mut Display> {
    let shelf = shelves[at.photo as usize].as_mut()?;
    shelf.displays.get_mut(at.index as usize)
}

struct Finder<'a> {
    shelves: &'a [Option<Shelf>],
    photos: &'a [u32],
    views: &'a [View],
    maps: &'a Maps,
    fixtures: &'a [usize],
}

impl Finder<'_> {
    fn displays(&self, photo: usize) -> &[Display] {
        let shelf = self.shelves[self.photos[photo] as usize].as_ref();
        shelf.map_or(&[], |shelf| &shelf.displays)
    }

    fn members(&self, photo: usize) -> impl Iterator<Item = Member> {
        (0..self.displays(photo).len()).map(move |index| [photo, index])
    }

    fn place(&self, [photo, index]: Member) -> ItemRef {
        ItemRef {
            photo: self.photos[photo],
            index: index as u32,
        }
    }

    /// Groups the displays on different photos that are certainly the same physical display.
    fn same(&self) -> Groups {
        let mut found: Vec<(f64, [Member; 2])> = Vec::new();
        for [first, second] in self.maps.keys() {
            let others = |one| self.members(*second).map(move |other| [one, other]);
            for pair in self.members(*first).flat_map(others) {
                if let Match::Same(part) = self.compare(pair) {
                    found.push((part, pair));
                }
            }
        }
        found.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
        let mut groups = Groups::default();
        for (_, pair) in found {
            groups.join(&[pair]);
        }
        groups
    }

    /// Each group in `same` is one physical display, seen on several photos. Picks one member of each group as the
    /// original, and maps the other members to it. Prefers a member with a known brand, then the largest in pixels.
    fn duplicates(&self, same: &Groups) -> BTreeMap<ItemRef, ItemRef> {
        let mut duplicates = BTreeMap::new();
        for group in same.iter() {
            let quality = |[photo, index]: &&Member| {
                let display = &self.displays(*photo)[*index];
                (display.brand.is_some(), size(display.area) as u64)
            };
            if let Some(best) = group.iter().max_by_key(quality) {
                let others = group.iter().filter(|member| *member != best);
                duplicates.extend(others.map(|member| (self.place(*member), self.place(*best))));
            }
        }
        duplicates
    }

    /// For each display that is not a duplicate: all photos that show it.
    fn photos_of(&self, duplicates: &BTreeMap<ItemRef, ItemRef>) -> BTreeMap<ItemRef, BTreeSet<u32>> {
        let mut photos: BTreeMap<ItemRef, BTreeSet<u32>> = BTreeMap::new();
        for member in (0..self.photos.len()).flat_map(|photo| self.members(photo)) {
            let place = self.place(member);
            let original = duplicates.get(&place).copied().unwrap_or(place);
            photos.entry(original).or_default().insert(place.photo);
        }
        photos
    }

    /// Finds displays that are not certain duplicates but may be, and maps each to its possible original. Two displays
    /// on the same photo are never duplicates of each other.
    fn doubtful(&self, duplicates: &BTreeMap<ItemRef, ItemRef>) -> BTreeMap<ItemRef, ItemRef> {
        let photos = self.photos_of(duplicates);
        let mut certain: Vec<Member> = Vec::new();
        let mut doubtful = BTreeMap::new();
        for photo in 0..self.photos.len() {
            let mut taken = BTreeSet::new();
            let mut new = Vec::new();
            for member in self.members(photo) {
                let Some(shown) = photos.get(&self.place(member)) else {
                    continue;
                };
                let may_be = |other: &&Member| {
                    !taken.contains(*other)
                        && photos[&self.place(**other)].is_disjoint(shown)
                        && self.compare([**other, member]) == Match::Perhaps
                };
                match certain.iter().find(may_be).copied() {
                    Some(other) => {
                        taken.insert(other);
                        doubtful.insert(self.place(member), self.place(other));
                    }
                    None => new.push(member),
                }
            }
            certain.extend(new);
        }
        doubtful
    }

    /// Compares a display with one on a later photo.
    fn compare(&self, [one, other]: [Member; 2]) -> Match {
        let photos = [one[0], other[0]];
        let [ours, theirs] = [one, other].map(|[photo, index]| &self.displays(photo)[index]);
        let is_other_brand = ours.brand.is_some() && theirs.brand.is_some() && ours.brand != theirs.brand;
        if is_other_brand || ours.material != theirs.material {
            return Match::Different;
        }
        let [first, second] = photos.map(|photo| &self.views[photo]);
        match self.maps.get(&photos) {
            Some(Some(map)) => {
                let mapped = moved(theirs.area, map);
                let part = shared(ours.area, mapped);
                let is_on_both = || {
                    let back = map.inverse().map(|back| moved(ours.area, &back));
                    shows(first, mapped) || back.is_some_and(|area| shows(second, area))
                };
                if part > SAME {
                    Match::Same(part)
                } else if is_on_both() {
                    Match::Perhaps
                } else {
                    Match::Different
                }
            }
            // The photos belong to one shelving unit but do not overlap, so they show different displays.
            None if self.fixtures[one[0]] == self.fixtures[other[0]] => Match::Different,
            None | Some(None) => Match::Perhaps,
        }
    }
}

/// Whether the middle of an area is on a photo.
fn shows(view: &View, area: Area) -> bool {
    let (x, y) = area.centre();
    let [width, height] = view.size;
    (0.0..=width).contains(&f64::from(x)) && (0.0..=height).contains(&f64::from(y))
}

/// Where an area is on another photo.
fn moved(area: Area, map: &Transform) -> Area {
    let [left, top, right, bottom] = <[i32; 4]>::from(area).map(f64::from);
    let corners = [[left, top], [right, top], [right, bottom], [left, bottom]];
    Area::around(&corners.map(|corner| map.apply(corner).map(|axis| axis.round() as i32)))
}

/// The intersection of two areas as a fraction of the smaller area, 0 to 1.
fn shared(one: Area, other: Area) -> f64 {
    let common = Area {
        left: one.left.max(other.left),
        top: one.top.max(other.top),
        right: one.right.min(other.right),
        bottom: one.bottom.min(other.bottom),
    };
    size(common) / size(one).min(size(other)).max(1.0)
}

fn size(area: Area) -> f64 {
    f64::from(area.width().max(0)) * f64::from(area.height().max(0))
}
