//! Changes, adds and removes packs after photos were merged, and keeps the marks of duplicates right.

use std::collections::BTreeSet;

use crate::correction::Place;
use crate::geometry::{Area, pixel};
use crate::shelf::{Facing, Gap, ItemRef, Shelf};

/// An added pack takes the place of a gap if it covers this fraction of it.
const FILLED: f64 = 0.5;

/// What several photos may show.
pub trait Item: Sized + 'static {
    fn list(shelf: &mut Shelf) -> &mut Vec<Self>;
    fn original(&mut self) -> &mut Option<ItemRef>;
}

impl Item for Facing {
    fn list(shelf: &mut Shelf) -> &mut Vec<Facing> {
        &mut shelf.facings
    }

    fn original(&mut self) -> &mut Option<ItemRef> {
        &mut self.duplicate_of
    }
}

impl Item for Gap {
    fn list(shelf: &mut Shelf) -> &mut Vec<Gap> {
        &mut shelf.gaps
    }

    fn original(&mut self) -> &mut Option<ItemRef> {
        &mut self.duplicate_of
    }
}

/// Calls `visit` with each item, where it is, and where it counts.
pub fn each<T: Item>(shelves: &mut [Option<Shelf>], mut visit: impl FnMut(&mut T, ItemRef, ItemRef)) {
    for (photo, shelf) in (0..).zip(shelves) {
        let Some(shelf) = shelf else { continue };
        for (index, item) in (0..).zip(T::list(shelf)) {
            let at = ItemRef { photo, index };
            let counted = item.original().unwrap_or(at);
            visit(item, at, counted);
        }
    }
}

fn counted<T: Item>(shelves: &mut [Option<Shelf>], at: ItemRef) -> ItemRef {
    let shelf = shelves[at.photo as usize].as_mut();
    shelf
        .and_then(|shelf| *T::list(shelf)[at.index as usize].original())
        .unwrap_or(at)
}

/// The facing of this photo that has the place's box.
pub fn find(shelves: &[Option<Shelf>], photo: u32, place: Place) -> Option<ItemRef> {
    let facings = &shelves[photo as usize].as_ref()?.facings;
    let index = place.find((0..).zip(facings.iter().map(|one| one.area)))?;
    Some(ItemRef { photo, index })
}

/// Changes a pack on all photos that show it.
pub fn change(shelves: &mut [Option<Shelf>], at: ItemRef, change: impl Fn(&mut Facing)) {
    let pack = counted::<Facing>(shelves, at);
    each(shelves, |facing: &mut Facing, _, counted| {
        if counted == pack {
            change(facing);
        }
    });
}

/// Removes items from all photos that show them.
pub fn remove<T: Item>(shelves: &mut [Option<Shelf>], items: &[ItemRef]) {
    let items = BTreeSet::from_iter(items.iter().map(|at| counted::<T>(shelves, *at)));
    // For each photo, the indexes that go, in ascending order.
    let mut gone = vec![Vec::new(); shelves.len()];
    each(shelves, |_: &mut T, at, counted| {
        gone[at.photo as usize].extend(items.contains(&counted).then_some(at.index))
    });
    for (shelf, indexes) in shelves.iter_mut().zip(&gone) {
        let Some(shelf) = shelf else { continue };
        for index in indexes.iter().rev() {
            T::list(shelf).remove(*index as usize);
        }
        for to in T::list(shelf).iter_mut().flat_map(T::original) {
            to.index -= gone[to.photo as usize].partition_point(|index| *index < to.index) as u32;
        }
    }
}

/// Removes packs from all photos that show them, and notes their boxes in [`Shelf::left_out`].
pub fn leave_out(shelves: &mut [Option<Shelf>], packs: &[ItemRef]) {
    for at in BTreeSet::from_iter(packs.iter().map(|at| counted::<Facing>(shelves, *at))) {
        if let Some(shelf) = &mut shelves[at.photo as usize] {
            shelf.left_out.push(shelf.facings[at.index as usize].area);
        }
    }
    remove::<Facing>(shelves, packs);
}

/// Adds a pack without a name to the row of its nearest neighbour. `None`: the photo was not read.
pub fn add(shelves: &mut [Option<Shelf>], photo: u32, place: Place) -> Option<ItemRef> {
    let (area, duplicate_of) = (place.area, on_other_photo(shelves, photo, place));
    let shelf = shelves[photo as usize].as_ref()?;
    let nearest = shelf.places().min_by_key(|(other, _)| {
        (
            area.shared(*other)[1] < f64::from(area.height()) / 2.0,
            area.distance(*other),
        )
    });
    let row = nearest.map_or(0, |(_, row)| row);
    let filled = (0..)
        .zip(&shelf.gaps)
        .filter(|(_, gap)| gap.area.covered_by(area) >= FILLED);
    let filled = Vec::from_iter(filled.map(|(index, _)| ItemRef { photo, index }));
    let tag = filled.first().and_then(|gap| shelf.gaps[gap.index as usize].tag);
    let index = shelf
        .facings
        .partition_point(|one| (one.row, one.area.left) < (row, area.left));
    let at = ItemRef {
        photo,
        index: index as u32,
    };
    remove::<Gap>(shelves, &filled);
    each(shelves, |facing: &mut Facing, _, _| {
        if let Some(to) = &mut facing.duplicate_of {
            to.index += u32::from(to.photo == photo && to.index >= at.index);
        }
    });
    let shelf = shelves[photo as usize].as_mut()?;
    shelf.rows = shelf.rows.max(row + 1);
    shelf.facings.insert(
        index,
        Facing {
            area,
            row,
            tag,
            duplicate_of,
            is_boxed: true,
            ..Facing::default()
        },
    );
    Some(at)
}

/// The facing that counts for a pack which `photo` lacks, if an overlapping photo has it. The nearest pack that both
/// photos show says where to look.
fn on_other_photo(shelves: &mut [Option<Shelf>], photo: u32, place: Place) -> Option<ItemRef> {
    let mut all: Vec<(u32, ItemRef, Area)> = Vec::new();
    each(shelves, |facing: &mut Facing, at, counted| {
        all.push((at.photo, counted, facing.area))
    });
    let own = Vec::from_iter(all.iter().copied().filter(|one| one.0 == photo));
    let here = |pack: ItemRef| own.iter().find(|one| one.1 == pack).map(|one| one.2);
    all.chunk_by(|a, b| a.0 == b.0).find_map(|other| {
        let shared = other.iter().filter_map(|one| Some((here(one.1)?, one.2)));
        let (from, to) = shared.min_by_key(|(from, _)| from.distance(place.area))?;
        let scale = f64::from(to.height()) / f64::from(from.height().max(1));
        let map = |side: i32, from: i32, to: i32| {
            pixel(f64::from(to) + scale * (f64::from(side) - f64::from(from)))
        };
        let [left, right] =
            [place.area.left, place.area.right].map(|x| map(x, from.centre().0, to.centre().0));
        let [top, bottom] =
            [place.area.top, place.area.bottom].map(|y| map(y, from.centre().1, to.centre().1));
        let there = Place {
            area: Area::from([left, top, right, bottom]),
            ..place
        };
        there.find(
            other
                .iter()
                .filter(|one| here(one.1).is_none())
                .map(|one| (one.1, one.2)),
        )
    })
}
