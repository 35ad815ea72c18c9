//! Finds the order of the facings on whole fixtures; each photo may show only a part of a fixture. Start with
//! [`fixtures`].

use std::collections::BTreeMap;

use super::align::fit;
use super::view::{Item, Kind, View};
use crate::geometry::Transform;
use crate::shelf::{ItemRef, Shelf};

/// A pack links each of its photos with at most this many before and after it. Linking all would take seconds for hundreds
/// of photos of one bay.
const LINKS_MAX: usize = 8;

/// A fixture (a shelf unit in a store), or the part of it that a series of overlapping photos covers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fixture {
    /// Its photos from left to right, as indexes into the list that [`fixtures`] was given.
    pub photos: Vec<u32>,
    /// The fixture's shelves from top to bottom, each with its facings from left to right. Duplicates, and facings that
    /// a photo's edge cuts off, are left out. A shelf on which only tags or gaps were found is listed too, and is
    /// empty.
    pub rows: Vec<Vec<ItemRef>>,
}

/// Puts the photos together that [`merge`](super::merge) has found to overlap. A photo that overlaps with no other is a
/// fixture of its own. `None` stands for a photo that was not read.
pub fn fixtures(shelves: &[Option<Shelf>]) -> Vec<Fixture> {
    let (photos, read): (Vec<u32>, Vec<&Shelf>) = (0..)
        .zip(shelves)
        .filter_map(|(photo, shelf)| Some((photo, shelf.as_ref()?)))
        .unzip();
    let views = View::all(&read);
    let shared = shared(&photos, &read, &views);
    let mut frames: Vec<Option<Frame>> = vec![None; views.len()];
    let mut fixtures = Vec::new();
    for first in 0..views.len() {
        if frames[first].is_some() {
            continue;
        }
        frames[first] = Some(Frame {
            map: Transform::similarity(1.0, 0.0),
            row: 0,
        });
        let mut members = vec![first];
        while let Some((next, frame)) = attach(&views, &shared, &frames) {
            frames[next] = Some(frame);
            members.push(next);
        }
        let mut fixture = Draft::default();
        for member in members {
            if let Some(frame) = &frames[member] {
                fixture.add(frame, photos[member], read[member], &views[member]);
            }
        }
        fixtures.push(fixture.finish());
    }
    fixtures
}

/// Converts a photo's positions and row numbers to those of its fixture's first photo.
#[derive(Clone, Copy)]
struct Frame {
    map: Transform,
    /// What to add to row numbers.
    row: i64,
}

/// The facings that two photos both show, as indexes into [`View::items`].
type Shared = BTreeMap<[usize; 2], Vec<[usize; 2]>>;

fn shared(photos: &[u32], read: &[&Shelf], views: &[View]) -> Shared {
    let mut groups: BTreeMap<ItemRef, Vec<[usize; 2]>> = BTreeMap::new();
    for (at, view) in views.iter().enumerate() {
        let facings = (0..)
            .zip(&view.items)
            .filter(|(_, item)| item.kind == Kind::Facing && !item.is_cut);
        for (item, Item { index, .. }) in facings {
            let (photo, index) = (photos[at], *index);
            let place = read[at].facings[index].duplicate_of;
            let place = place.unwrap_or(ItemRef {
                photo,
                index: index as u32,
            });
            groups.entry(place).or_default().push([at, item]);
        }
    }
    let mut shared = Shared::new();
    for group in groups.values() {
        for (at, &[photo, item]) in group.iter().enumerate() {
            let linked = &group[at.saturating_sub(LINKS_MAX)..group.len().min(at + 1 + LINKS_MAX)];
            for &[other, same] in linked.iter().filter(|[other, _]| *other != photo) {
                shared.entry([photo, other]).or_default().push([item, same]);
            }
        }
    }
    shared
}

/// Adds one more photo to a fixture. Among the photos without a `Frame`, picks the one that shares the most facings
/// with a photo that has one. Returns the picked photo's index and its new frame.
fn attach(views: &[View], shared: &Shared, frames: &[Option<Frame>]) -> Option<(usize, Frame)> {
    let is_open = |[known, new]: &[usize; 2]| frames[*known].is_some() && frames[*new].is_none();
    let open = shared.iter().filter(|(photos, _)| is_open(photos));
    let (&[known, new], pairs) = open.max_by_key(|(_, pairs)| pairs.len())?;
    let (frame, first, second) = (frames[known]?, &views[known], &views[new]);
    let rows = pairs
        .iter()
        .map(|&[ours, theirs]| [first.items[ours].row, second.items[theirs].row]);
    let mut steps: Vec<i64> = rows
        .map(|[ours, theirs]| i64::from(ours) - i64::from(theirs))
        .collect();
    steps.sort_unstable();
    let map = fit(first, second, pairs)?.then(&frame.map);
    let row = frame.row + steps[steps.len() / 2];
    Some((new, Frame { map, row }))
}

/// A fixture to which photos are still being added. Each `f64` is a horizontal position, in pixels of the first photo.
#[derive(Default)]
struct Draft {
    photos: Vec<(f64, u32)>,
    rows: BTreeMap<i64, Vec<(f64, ItemRef)>>,
}

impl Draft {
    fn add(&mut self, frame: &Frame, photo: u32, shelf: &Shelf, view: &View) {
        let x = |point: [f64; 2]| frame.map.apply(point)[0];
        self.photos.push((x(view.size.map(|side| side / 2.0)), photo));
        for item in view.items.iter().filter(|item| !item.is_cut) {
            let row = self.rows.entry(frame.row + i64::from(item.row)).or_default();
            if item.kind == Kind::Facing && shelf.facings[item.index].duplicate_of.is_none() {
                let index = item.index as u32;
                row.push((x(item.centre), ItemRef { photo, index }));
            }
        }
    }

    fn finish(self) -> Fixture {
        Fixture {
            photos: in_order(self.photos),
            rows: self.rows.into_values().map(in_order).collect(),
        }
    }
}

fn in_order<T: Ord>(mut list: Vec<(f64, T)>) -> Vec<T> {
    list.sort_by(|a, b| a.0.total_cmp(&b.0).then_with(|| a.1.cmp(&b.1)));
    list.into_iter().map(|(_, thing)| thing).collect()
}
