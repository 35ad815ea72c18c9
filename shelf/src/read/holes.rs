//! Finds where products are missing in a row. Start with [`Row::find_holes`].
//!
//! Without a detector, a free place is only a place where no words were read. So it counts as a gap only if there is
//! room for a pack. If the place is in a group of equal packs that show few words, the recogniser may have missed all
//! words of a pack. Then the place is assumed to hold such packs instead of a gap.

use std::iter::repeat_n;

use super::groups::Group;
use super::index::Name;
use super::pack::Pack;
use super::row::{Row, RowStyle, UNREAD};
use super::tilt::Rect;
use crate::geometry::Area;
use crate::shelf::{Facing, Shelf};

/// Minimum width of a gap, as a fraction of a pack's width. `GAP` applies above a tag or within a group.
/// `GAP_BETWEEN_PRODUCTS` applies between different products, where shelves are often filled loosely.
const GAP: f64 = 0.7;
const GAP_BETWEEN_PRODUCTS: f64 = 0.95;
/// Assumed probability that a pack is missing within a group of equal packs.
const EMPTY: f64 = 0.01;
/// Maximum number of adjacent packs that are assumed to stand where no word was read.
const UNREAD_MAX: f64 = 3.0;
/// The prior for the rate of missed words, as pseudo-counts: words in total, and missed words.
const WORDS_BEFORE: (f64, f64) = (100.0, 1.0);
/// Boxes are not exact: a pack may reach into a gap by this fraction of the smaller width.
const SLACK: f64 = 0.2;
/// A gap of which packs leave no more than this fraction was a mistake.
const LEFT_LEAST: f64 = 0.4;

/// A place where a product is missing.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Hole {
    pub left: f64,
    pub right: f64,
    /// The shelf tag that belongs to this gap, as an index into the row's tags.
    pub tag: Option<usize>,
    /// The box of a detector that has found the gap.
    pub boxed: Option<Area>,
}

/// Narrows a gap until no pack reaches into it; `None` if too little of it is left.
pub fn without_packs(gap: Area, facings: &[Facing]) -> Option<Area> {
    let mut free = gap;
    for pack in facings.iter().map(|facing| facing.area) {
        let [width, height] = free.shared(pack);
        let is_level = height > 0.5 * f64::from(pack.height().min(free.height()));
        if is_level && width > SLACK * f64::from(pack.width().min(free.width())) {
            if pack.centre().0 < free.centre().0 {
                free.left = pack.right;
            } else {
                free.right = pack.left;
            }
        }
    }
    (f64::from(free.width()) > LEFT_LEAST * f64::from(gap.width())).then_some(free)
}

/// True if a gap lies above all packs of a photo, and no tag marks a shelf there. It is then the fixture's top, or the wall.
pub fn is_above_fixture(gap: Area, shelf: &Shelf) -> bool {
    let tops = shelf
        .facings
        .iter()
        .map(|pack| pack.area.top + pack.area.height() / 4);
    tops.min().is_some_and(|top| {
        gap.bottom <= top
            && !shelf
                .tags
                .iter()
                .any(|tag| gap.top < tag.area.top && tag.area.top <= top)
    })
}

/// A place where no words were read.
struct Free<'p, 'a> {
    hole: Hole,
    /// A pack of the group that the place belongs to.
    group: Option<&'p Pack<'a>>,
}

/// Estimates the rate of missed words, 0 to 1. A word counts as missed if a pack lacks it although the pack that leads
/// its group has it.
pub fn missed(rows: &[Row<'_>]) -> f64 {
    let (mut all, mut missed) = WORDS_BEFORE;
    for row in rows {
        for group in row.groups.iter().filter(|group| !group.packs.is_empty()) {
            let words = &row.packs[group.leader].words;
            for pack in row.packs[group.packs.clone()].iter().filter(|pack| !pack.is_cut) {
                all += words.len() as f64;
                missed += words.iter().filter(|word| !pack.has(word, false)).count() as f64;
            }
        }
    }
    missed / all
}

impl<'a> Row<'a> {
    /// Finds the gaps in this row. Where it is more likely that the recogniser missed all words of a pack, adds a pack
    /// instead of a gap. `missed` is the rate of missed words on this photo, 0 to 1.
    pub fn find_holes(&mut self, style: RowStyle, missed: f64) {
        let (mut holes, mut unread) = (Vec::new(), Vec::new());
        for free in (0..=self.packs.len()).flat_map(|next| self.free_before(next, style)) {
            let packs = free.unread(missed);
            if packs.is_empty() {
                holes.push(free.hole);
            }
            unread.extend(packs);
        }
        // Skip gaps that overlap one that a detector has already found.
        let is_known = |hole: &Hole| {
            self.holes
                .iter()
                .any(|known| known.left < hole.right && hole.left < known.right)
        };
        holes.retain(|hole| !is_known(hole));
        self.holes.append(&mut holes);
        self.packs.append(&mut unread);
    }

    /// The free places between the pack at index `next` and the previous pack.
    fn free_before(&self, next: usize, style: RowStyle) -> Vec<Free<'_, 'a>> {
        let before = next.checked_sub(1).map(|at| &self.packs[at]);
        let after = self.packs.get(next);
        let mut free = (
            before.map(|pack| pack.spot.right),
            after.map(|pack| pack.spot.left),
        );
        let groups = || self.groups.iter().filter(|group| !group.packs.is_empty());
        if let (Some(left), Some(right), Some(pack)) = (free.0, free.1, after)
            && groups().any(|group| group.packs.start < next && next < group.packs.end)
        {
            let is_seen = pack.is_boxed() || pack.is_cut || self.packs[next - 1].is_cut;
            let is_free = !is_seen && right - left >= GAP * pack.spot.width();
            let hole = Hole {
                left,
                right,
                tag: pack.tag,
                boxed: None,
            };
            return Vec::from_iter(is_free.then_some(Free { hole, group: after }));
        }
        let mut found = Vec::new();
        if style.tags_are_centred {
            let ended = groups().find(|group| group.packs.end == next);
            let begun = groups().find(|group| group.packs.start == next);
            if let Some(hole) = ended.and_then(|group| self.free_end(group, 1.0, free)) {
                free.0 = Some(hole.right);
                found.push(Free { hole, group: before });
            }
            if let Some(hole) = begun.and_then(|group| self.free_end(group, -1.0, free)) {
                free.1 = Some(hole.left);
                found.push(Free { hole, group: after });
            }
        }
        let above_tags = self.holes_above_tags(free);
        if let (Some(before), Some(after), true) = (before, after, above_tags.is_empty()) {
            found.extend(hole_between(before, after, free));
        }
        found.extend(above_tags.into_iter().map(|hole| Free { hole, group: None }));
        found
    }

    /// Finds a gap at the right (`side` is 1) or left (−1) end of a group of packs. A tag normally stands below the
    /// middle of its group. So if the tag is off centre towards this side, packs are missing there. `free` holds the
    /// left and right edges of the free space on this side.
    fn free_end(&self, group: &Group, side: f64, free: (Option<f64>, Option<f64>)) -> Option<Hole> {
        let pack = self.packs[group.packs.clone()]
            .first()
            .filter(|pack| !pack.is_boxed())?;
        let width = pack.spot.width();
        let room = free.1.unwrap_or(self.sides.1) - free.0.unwrap_or(self.sides.0);
        let places = (2.0 * side * self.off_centre(group)?)
            .round()
            .min((room / width + 1.0 - GAP).floor());
        let (left, right) = if side > 0.0 {
            (free.0?, free.0? + (places * width).min(room))
        } else {
            (free.1? - (places * width).min(room), free.1?)
        };
        (places >= 1.0).then_some(Hole {
            left,
            right,
            tag: group.tag,
            boxed: None,
        })
    }

    /// Finds the gaps above shelf tags that have no pack above them. `left` and `right` bound the free space to search;
    /// `None` means that it reaches the end of the row.
    fn holes_above_tags(&self, (left, right): (Option<f64>, Option<f64>)) -> Vec<Hole> {
        let Some(usual) = self.usual_width() else {
            return Vec::new();
        };
        let tags = self.tags.iter().map(|tag| tag.spot.x()).enumerate();
        let tags: Vec<(usize, f64)> = tags
            .filter(|(_, tag)| left.is_none_or(|left| left < *tag) && right.is_none_or(|right| *tag < right))
            .collect();
        let halfway = |one: usize| Some(f64::midpoint(tags.get(one)?.1, tags.get(one + 1)?.1));
        let hole = |(at, (number, tag)): (usize, &(usize, f64))| {
            let left = at.checked_sub(1).and_then(halfway).or(left);
            let right = halfway(at).or(right);
            // At the end of a row, the gap has no neighbour to bound it. Assume that it is centred on its tag.
            let reach = right
                .map(|right| right - tag)
                .or(left.map(|left| tag - left))
                .unwrap_or(usual);
            let left = left.unwrap_or(tag - reach).max(self.sides.0);
            let right = right.unwrap_or(tag + reach).min(self.sides.1);
            (right - left >= GAP * usual).then_some(Hole {
                left,
                right,
                tag: Some(*number),
                boxed: None,
            })
        };
        tags.iter().enumerate().filter_map(hole).collect()
    }
}

/// The free place between packs of different products, if it is wide enough. `None` if a detector has found one of the
/// packs, because the detector has also seen whether something is between them.
fn hole_between<'p, 'a>(
    before: &Pack<'a>,
    after: &Pack<'a>,
    free: (Option<f64>, Option<f64>),
) -> Option<Free<'p, 'a>> {
    let (left, right) = (free.0?, free.1?);
    let width = before.spot.width().min(after.spot.width());
    let is_known = [before, after]
        .iter()
        .all(|pack| !pack.is_cut && !pack.is_boxed());
    let hole = Hole {
        left,
        right,
        tag: None,
        boxed: None,
    };
    (is_known && right - left >= GAP_BETWEEN_PRODUCTS * width).then_some(Free { hole, group: None })
}

impl<'a> Free<'_, 'a> {
    /// Returns the packs that probably stand in this free place although the recogniser read no words here. The fewer
    /// words a group's packs show, the more likely it is that the recogniser missed all of them.
    fn unread(&self, missed: f64) -> Vec<Pack<'a>> {
        let Some(pack) = self.group else {
            return Vec::new();
        };
        let Hole { left, right, .. } = self.hole;
        let places = ((right - left) / pack.spot.width().max(1.0)).round().max(1.0);
        let words = pack.words.len() * places as usize;
        if places > UNREAD_MAX || repeat_n(missed, words).product::<f64>() < EMPTY {
            return Vec::new();
        }
        let width = (right - left) / places;
        let unread = |place: usize| {
            let left = left + width * place as f64;
            let rect = Rect {
                left,
                right: left + width,
                ..pack.spot
            };
            let name = Name {
                confidence: UNREAD.min(pack.name.confidence),
                ..pack.name
            };
            Pack {
                spot: rect,
                name,
                words: Vec::new(),
                ..pack.clone()
            }
        };
        (0..places as usize).map(unread).collect()
    }
}
