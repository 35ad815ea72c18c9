//! One row of a shelf: its packs, price tags and gaps. Start with [`Row`].

use std::collections::BTreeSet;

use super::edges::median;
use super::groups::{Group, Tags, groups};
use super::holes::Hole;
use super::index::Name;
use super::label::Label;
use super::pack::Pack;
use super::tilt::Rect;

/// Minimum confidence in a product that was recognised on at least two packs of a group, in percent.
const CONFIRMED: u8 = 92;
/// Maximum confidence in a name that a pack takes from its group, in percent: `MEMBER` if words were read on the pack,
/// `UNREAD` if not.
const MEMBER: u8 = 85;
pub const UNREAD: u8 = 50;
/// The fraction of a pack's width that its words fill. This default applies if the photo has no adjacent equal packs to
/// measure it on.
const TEXT_PART: f64 = 0.75;
/// A pack's words are assumed to fill at least this fraction of the shelf width that the pack takes. If two
/// neighbouring packs are too far apart for that, there must be room for more packs between them.
const TEXT_PART_LEAST: f64 = 0.62;
/// A shop counts as putting tags in the middle of their groups if the median offset is at most this many pack widths.
const CENTRED: f64 = 0.15;

/// A row. Packs and tags are sorted from left to right.
#[derive(Clone, Debug, Default)]
pub struct Row<'a> {
    pub packs: Vec<Pack<'a>>,
    pub tags: Vec<Label>,
    /// Equal packs beside each other.
    pub groups: Vec<Group>,
    pub holes: Vec<Hole>,
    /// The photo's left and right side.
    pub sides: (f64, f64),
    /// The heights between which the row's packs stand. Each is `None` if the photo does not show it.
    pub ceiling: Option<f64>,
    pub floor: Option<f64>,
    /// What [`Row::leave_out_cut`] has taken out of `packs` and `tags`.
    pub cut_packs: Vec<Pack<'a>>,
    pub cut_tags: Vec<Label>,
}

/// What the rows of a photo have in common.
#[derive(Clone, Copy, Debug)]
pub struct RowStyle {
    /// How much of a pack's width its words take.
    text_part: f64,
    /// True if tags are in the middle of their groups.
    pub tags_are_centred: bool,
}

impl RowStyle {
    pub fn of(rows: &[Row<'_>]) -> RowStyle {
        let style = RowStyle {
            text_part: text_part(rows),
            tags_are_centred: false,
        };
        let mut grouped = rows.to_vec();
        grouped.iter_mut().for_each(|row| row.group(style));
        let off = grouped
            .iter()
            .flat_map(|row| row.groups.iter().filter_map(|group| row.off_centre(group)));
        let tags_are_centred = median(off.map(f64::abs)).is_some_and(|off| off <= CENTRED);
        RowStyle {
            tags_are_centred,
            ..style
        }
    }
}

fn text_part(rows: &[Row<'_>]) -> f64 {
    let pairs = rows.iter().flat_map(|row| row.packs.windows(2));
    let equal = pairs
        .filter(|pair| pair[0].name.product.is_some() && pair[0].equals(&pair[1]) && !pair[0].is_boxed());
    let part = |pair: &[Pack<'_>]| pair[0].spot.width() / (pair[1].spot.x() - pair[0].spot.x()).max(1.0);
    median(equal.map(part)).map_or(TEXT_PART, |part| part.clamp(0.3, 1.0))
}

impl Row<'_> {
    /// Sorts packs, tags and gaps from left to right.
    pub fn sort(&mut self) {
        self.packs
            .sort_by(|one, other| one.spot.x().total_cmp(&other.spot.x()));
        self.tags
            .sort_by(|one, other| one.spot.x().total_cmp(&other.spot.x()));
        self.holes.sort_by(|one, other| one.left.total_cmp(&other.left));
    }

    pub fn is_empty(&self) -> bool {
        self.packs.is_empty() && self.tags.is_empty() && self.holes.is_empty()
    }

    /// Finds groups of equal packs, and gives the packs of each a common name, tag and width.
    pub fn group(&mut self, style: RowStyle) {
        self.widen(style.text_part);
        let places: Vec<f64> = self.tags.iter().map(|tag| tag.spot.x()).collect();
        let (are_centred, sides) = (style.tags_are_centred, self.sides);
        self.groups = groups(
            &self.packs,
            Tags {
                places: &places,
                are_centred,
                sides,
            },
        );
        for group in std::mem::take(&mut self.groups) {
            self.settle(&group);
            self.groups.push(group);
        }
        self.part();
    }

    /// How far a group's tag is to the right of the group's middle, in pack widths. `None` if the group has no tag, or
    /// if a side of the photo cuts off one of its packs.
    pub fn off_centre(&self, group: &Group) -> Option<f64> {
        let packs = &self.packs[group.packs.clone()];
        let tag = self.tags.get(group.tag?)?.spot.x();
        let (first, last) = (packs.first()?, packs.last()?);
        let middle = f64::midpoint(first.spot.left, last.spot.right);
        let is_whole = packs.iter().all(|pack| !pack.is_cut);
        is_whole.then_some((tag - middle) / first.spot.width().max(1.0))
    }

    /// Moves packs that the photo's sides cut off to `cut_packs`. Tags near the sides that are left without a pack or
    /// gap move to `cut_tags`. The next photo should show these packs and tags whole.
    pub fn leave_out_cut(&mut self) {
        let usual = self.usual_width().unwrap_or(0.0);
        self.cut_packs = self.packs.extract_if(.., |pack| pack.is_cut).collect();
        let tags_used = self
            .packs
            .iter()
            .map(|pack| pack.tag)
            .chain(self.holes.iter().map(|hole| hole.tag));
        let used: BTreeSet<usize> = tags_used.flatten().collect();
        let is_inside =
            |tag: &Label| tag.spot.x() - self.sides.0 > usual && self.sides.1 - tag.spot.x() > usual;
        let is_kept: Vec<bool> = self
            .tags
            .iter()
            .enumerate()
            .map(|(at, tag)| used.contains(&at) || is_inside(tag))
            .collect();
        let mut kept = is_kept.iter();
        self.cut_tags = self
            .tags
            .extract_if(.., |_| kept.next() == Some(&false))
            .collect();
        let place = |tag: usize| is_kept[..tag].iter().filter(|kept| **kept).count();
        self.packs
            .iter_mut()
            .for_each(|pack| pack.tag = pack.tag.map(place));
        self.holes
            .iter_mut()
            .for_each(|hole| hole.tag = hole.tag.map(place));
    }

    /// Estimates the width of packs that were found only by their printed words. `text_part` is the fraction of a
    /// pack's width that its words fill.
    fn widen(&mut self, text_part: f64) {
        for pack in self
            .packs
            .iter_mut()
            .filter(|pack| !pack.is_boxed() && !pack.is_cut)
        {
            pack.widen(pack.spot.width() / text_part);
        }
        let usual = self.usual_width().unwrap_or(0.0);
        // A brand name spans most of a pack's width, but other words say nothing about the width. So a pack on which no
        // brand was read gets at least the usual width of this row's packs.
        for pack in self
            .packs
            .iter_mut()
            .filter(|pack| !pack.is_boxed() && pack.name.brand.is_none())
        {
            pack.widen(pack.spot.width().max(usual));
        }
        let margin = usual * (1.0 - text_part) / 2.0;
        for pack in self.packs.iter_mut().filter(|pack| pack.is_cut) {
            // The pack goes on outside the photo.
            let Rect { left, right, .. } = pack.spot;
            let (left, right) = if left - self.sides.0 < self.sides.1 - right {
                (left.min(right + margin - usual), right + margin)
            } else {
                (left - margin, right.max(left - margin + usual))
            };
            pack.spot = Rect {
                left,
                right,
                ..pack.spot
            };
        }
    }

    /// The usual width of packs that are whole.
    pub fn usual_width(&self) -> Option<f64> {
        median(
            self.packs
                .iter()
                .filter(|pack| !pack.is_cut)
                .map(|pack| pack.spot.width()),
        )
    }

    /// Gives the packs of a group their common name, tag and width. Packs that a detector has found, or that the
    /// photo's side cuts off, keep their own width.
    fn settle(&mut self, group: &Group) {
        let Some(leader) = self.packs.get(group.leader).map(|leader| leader.name) else {
            return;
        };
        let packs = &mut self.packs[group.packs.clone()];
        let width = group_width(packs);
        let same = packs
            .iter()
            .filter(|pack| !pack.is_cut && pack.name.is_same(&leader))
            .count();
        // Raise the confidence if two packs were identified as this product: the same misreading on both is unlikely.
        let least = if leader.product.is_some() && same > 1 {
            CONFIRMED
        } else {
            0
        };
        for pack in packs {
            pack.tag = group.tag;
            let confidence = match (pack.name.is_same(&leader), pack.words.is_empty()) {
                (true, _) => pack.name.confidence.max(least),
                (false, false) => leader.confidence.max(least).min(MEMBER),
                (false, true) => leader.confidence.min(UNREAD),
            };
            pack.name = Name { confidence, ..leader };
            if let Some(width) = width.filter(|_| !pack.is_boxed() && !pack.is_cut) {
                pack.widen(width);
            }
        }
    }

    /// Narrows packs whose estimated widths overlap.
    fn part(&mut self) {
        let centres: Vec<f64> = self.packs.iter().map(|pack| pack.spot.x()).collect();
        for at in 1..self.packs.len() {
            let (left, right) = (&self.packs[at - 1], &self.packs[at]);
            if left.spot.right > right.spot.left && !left.is_boxed() && !right.is_boxed() {
                let middle = f64::midpoint(left.spot.right, right.spot.left);
                let middle = middle.max(centres[at - 1]).min(centres[at]);
                self.packs[at - 1].spot.right = middle;
                self.packs[at].spot.left = middle;
            }
        }
    }
}

/// The width of equal packs, estimated from the distances between neighbours. `None` unless there are two adjacent
/// packs that the photo's sides do not cut off.
fn group_width(packs: &[Pack<'_>]) -> Option<f64> {
    let pairs = packs
        .windows(2)
        .filter(|pair| pair.iter().all(|pack| !pack.is_cut));
    let step = pairs
        .map(|pair| pair[1].spot.x() - pair[0].spot.x())
        .min_by(f64::total_cmp)?;
    let widest = packs.iter().map(|pack| pack.spot.width()).fold(0.0, f64::max);
    // There may be empty places between the neighbours, so their distance may span several pack widths.
    let places = (step * TEXT_PART_LEAST / widest.max(1.0)).ceil().max(1.0);
    Some(step / places)
}
