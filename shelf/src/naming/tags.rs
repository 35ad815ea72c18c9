//! Finds the price tag of each pack and gap that a detector has found. Start with [`assign`].
//!
//! A tag belongs to what stands above it, and to the equal packs beside that. Any other pack gets no tag: its own tag
//! may have been missed, and a neighbour's price would be a wrong one.

use super::{PackClues, TagClues};
use crate::geometry::Area;
use crate::report::rules::Rules;
use crate::shelf::{Facing, Shelf};

/// Sets the tags of the shelf's facings and gaps. `clues` has one entry for each facing.
pub fn assign(shelf: &mut Shelf, clues: &[PackClues<'_>]) {
    let row = Packs {
        facings: &shelf.facings,
        clues,
    };
    let mut tags: Vec<Option<usize>> = vec![None; clues.len()];
    let mut of_gaps = vec![None; shelf.gaps.len()];
    let off = |pack: usize, tag: usize| x(shelf.facings[pack].area).abs_diff(x(shelf.tags[tag].area));
    for (at, tag) in shelf.tags.iter().enumerate() {
        let above = |area: Area| area.shared(tag.area)[0];
        let packs = row
            .on(tag.row)
            .map(|pack| (pack, above(shelf.facings[pack].area)));
        let gaps = shelf
            .gaps
            .iter()
            .enumerate()
            .filter(|(_, gap)| gap.row == tag.row);
        let gap = widest(gaps.map(|(gap, it)| (gap, above(it.area))));
        let pack = widest(packs).filter(|(_, width)| gap.is_none_or(|(_, gap)| *width >= gap));
        if let Some((gap, _)) = gap.filter(|_| pack.is_none()) {
            of_gaps[gap] = Some(at);
        }
        let owner = pack
            .map(|(pack, _)| pack)
            .or_else(|| row.around(tag.row, x(tag.area)));
        for pack in owner.into_iter().flat_map(|owner| row.run(owner)) {
            if tags[pack].is_none_or(|known| off(pack, at) < off(pack, known)) {
                tags[pack] = Some(at);
            }
        }
    }
    // If most packs of a product are sold, its tag is below the gap, in the middle of the packs and the gap together.
    for (gap, tag) in shelf.gaps.iter().zip(&of_gaps) {
        let Some(tag) = *tag else { continue };
        let off = |area: Area| x(area).abs_diff(x(shelf.tags[tag].area));
        for run in row
            .beside(gap.row, x(gap.area))
            .into_iter()
            .flatten()
            .map(|pack| row.run(pack))
        {
            let both = run
                .iter()
                .fold(gap.area, |all, pack| all.union(shelf.facings[*pack].area));
            if 2 * u64::from(off(both)) < u64::from(off(gap.area))
                && run.iter().all(|pack| tags[*pack].is_none())
            {
                run.iter().for_each(|pack| tags[*pack] = Some(tag));
            }
        }
    }
    let number = |tag: Option<usize>| tag.map(|tag| tag as u32);
    for (facing, tag) in shelf.facings.iter_mut().zip(tags) {
        facing.tag = number(tag);
    }
    for (gap, tag) in shelf.gaps.iter_mut().zip(of_gaps) {
        gap.tag = number(tag);
    }
}

/// Forgets prices in a faint print that differ from the agreed price of their product in one digit. Such a digit is
/// more often misread than wrong.
pub fn forget_misread(shelf: &mut Shelf, looks: &[TagClues], rules: &Rules<'_>) {
    for facing in &shelf.facings {
        let (Some(tag), Some(sku)) = (facing.tag.map(|tag| tag as usize), &facing.sku) else {
            continue;
        };
        let Some(agreed) = rules.price(sku).filter(|_| looks[tag].is_faint) else {
            continue;
        };
        shelf.tags[tag]
            .price
            .take_if(|seen| strsim::hamming(&seen.to_string(), &agreed.to_string()) == Ok(1));
    }
}

fn x(area: Area) -> i32 {
    area.centre().0
}

/// Of things with the width that each shares with a tag, the one that shares most, if any does.
fn widest(things: impl Iterator<Item = (usize, f64)>) -> Option<(usize, f64)> {
    things
        .filter(|(_, width)| *width > 0.0)
        .max_by(|one, other| one.1.total_cmp(&other.1))
}

/// The packs of a photo, sorted by row and from left to right.
struct Packs<'a> {
    facings: &'a [Facing],
    clues: &'a [PackClues<'a>],
}

impl Packs<'_> {
    fn on(&self, row: u32) -> std::ops::Range<usize> {
        self.facings.partition_point(|pack| pack.row < row)
            ..self.facings.partition_point(|pack| pack.row <= row)
    }

    /// Whether two packs are the same product; `None`: not known.
    fn are_equal(&self, one: usize, other: usize) -> Option<bool> {
        match (&self.facings[one].sku, &self.facings[other].sku) {
            (Some(one), Some(other)) => Some(one == other),
            _ => Some(self.clues[one].object.group? == self.clues[other].object.group?),
        }
    }

    /// A pack, and the equal packs on both sides up to the next other product.
    fn run(&self, pack: usize) -> Vec<usize> {
        let row = self.on(self.facings[pack].row);
        let goes_on = |other: &usize| self.are_equal(pack, *other) != Some(false);
        let left = (row.start..pack).rev().take_while(goes_on);
        let right = (pack + 1..row.end).take_while(goes_on);
        let equal = left
            .chain(right)
            .filter(|other| self.are_equal(pack, *other) == Some(true));
        equal.chain([pack]).collect()
    }

    /// The nearest packs to the left and to the right of a position.
    fn beside(&self, row: u32, at: i32) -> [Option<usize>; 2] {
        let is_left = |pack: &usize| x(self.facings[*pack].area) < at;
        [
            self.on(row).rfind(is_left),
            self.on(row).find(|pack| !is_left(pack)),
        ]
    }

    /// A pack beside a free position, if equal packs stand on both sides.
    fn around(&self, row: u32, at: i32) -> Option<usize> {
        let [left, right] = self.beside(row, at);
        self.are_equal(left?, right?)?.then_some(left?)
    }
}
