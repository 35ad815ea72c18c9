//! Compares two photos under a given alignment, to judge whether they overlap. Start with [`compare`].
//!
//! Evidence is the natural logarithm of how much more likely the photos are if they overlap than if they do not. So the
//! evidence of independent observations adds up.

use std::ops::Range;

use super::view::{Item, Kind, Label, Row, View};
use crate::geometry::Transform;

/// The evidence for an overlap from an item in exactly the right place, whatever its label.
const IN_PLACE: f64 = 1.0;
/// Typical distance between an item's positions on two aligned photos, in widths of the item.
const USUAL_ERROR: f64 = 0.12;
/// Two photos may show a matched item at slightly different positions. That distance counts against an overlap of the
/// photos, by at most this much. Items half a width or more apart do not match: see [`CONTRADICTION`].
const OUT_OF_PLACE: f64 = 2.0;
/// The evidence against an overlap if an item of one photo is missing on the other, or has a conflicting label there.
/// Recognisers miss or misname one item in twelve, and the logarithm of 12 is 2.5.
const CONTRADICTION: f64 = 2.5;
/// An item is fully on a photo if its centre is far enough from the photo's edges. This is the minimum distance, as a
/// fraction of the item's width (left and right edges) or height (top and bottom edges).
const WHOLE: f64 = 0.65;

/// The matching items of two photos, and the evidence for an overlap, for one way to align the photos.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    /// Items in the same place: indexes into [`View::items`] of the first and the second photo. Sorted.
    pub pairs: Vec<[usize; 2]>,
    pub evidence: f64,
    /// How many sure packs stand where the other photo has a gap.
    pub clashes: usize,
    /// How many pairs clearly differ, and how many designs match. Both are counted only by looks.
    pub differing: usize,
    pub designs: usize,
}

impl Comparison {
    pub fn has(&self, pair: [usize; 2]) -> bool {
        self.pairs.binary_search(&pair).is_ok()
    }

    /// True if at most half of the pairs of the smaller comparison also occur in the larger one.
    pub fn differs(&self, other: &Comparison) -> bool {
        self.shared(other) <= 0.5
    }

    /// The fraction of the smaller one's pairs that both have.
    pub fn shared(&self, other: &Comparison) -> f64 {
        let common = self.pairs.iter().filter(|pair| other.has(**pair)).count();
        common as f64 / self.pairs.len().min(other.pairs.len()).max(1) as f64
    }
}

/// Compares two photos. `transform` maps positions on the second to positions on the first.
pub fn compare(first: &View, second: &View, transform: &Transform) -> Comparison {
    let found = Comparison::default();
    let Some(back) = transform.inverse() else {
        return found;
    };
    let mut overlay = Overlay {
        first,
        second,
        transform,
        back,
        found,
    };
    for row in &first.rows {
        let same = second.rows.iter().find(|other| overlay.is_level(row, other));
        overlay.walk(row.items.clone(), same.map_or(0..0, |same| same.items.clone()));
    }
    for row in &second.rows {
        if !first.rows.iter().any(|other| overlay.is_level(other, row)) {
            overlay.walk(0..0, row.items.clone());
        }
    }
    overlay.found
}

struct Overlay<'a> {
    first: &'a View,
    second: &'a View,
    /// From the second photo to the first.
    transform: &'a Transform,
    back: Transform,
    found: Comparison,
}

impl Overlay<'_> {
    /// Whether a row of the first photo and one of the second are the same.
    fn is_level(&self, ours: &Row, theirs: &Row) -> bool {
        let [x, y] = self.transform.apply(theirs.foot);
        let expected = ours.foot[1] + self.first.slope * (x - ours.foot[0]);
        let rise = self.first.rise.min(self.second.rise * self.transform.scale());
        ours.is_tags == theirs.is_tags && (y - expected).abs() < rise / 2.0
    }

    /// Matches the items of one shelf row on the two photos, from left to right, and adds up the evidence.
    fn walk(&mut self, ours: Range<usize>, theirs: Range<usize>) {
        let (first, second) = (self.first, self.second);
        let (mut i, mut j) = (ours.start, theirs.start);
        // An affine map only approximates perspective. `drift` tracks the resulting error, which grows slowly along the
        // row.
        let mut drift = 0.0;
        let mut last = Label::Unknown;
        while i < ours.end && j < theirs.end {
            let (one, other) = (&first.items[i], &second.items[j]);
            let width = self.width(one, other);
            let error = self.error(one, other) - drift;
            if error >= width / 2.0 {
                self.miss_theirs(i);
                i += 1;
            } else if error <= -width / 2.0 {
                self.miss_ours(j);
                j += 1;
            } else {
                let is_same = one.label.agrees(other.label);
                // The ends of a gap are not exact.
                if is_same == Some(true) && one.kind != Kind::Gap {
                    drift += error / 2.0;
                }
                // Skip the pair if photo edges cut off both items: they may be two neighbouring items, not the same
                // one.
                if !(one.is_cut && other.is_cut) {
                    self.found.pairs.push([i, j]);
                    self.found.evidence += place(error / width) + content(one, other, last);
                    last = one.label;
                }
                (i, j) = (i + 1, j + 1);
            }
        }
        (i..ours.end).for_each(|i| self.miss_theirs(i));
        (j..theirs.end).for_each(|j| self.miss_ours(j));
    }

    /// How far `other` is to the right of `one`, in pixels of the first photo. A photo's edge may cut off a part of a
    /// gap, which moves the gap's centre. So two gaps are compared by their left or their right ends, whichever are
    /// closer.
    fn error(&self, one: &Item, other: &Item) -> f64 {
        let error = self.transform.apply(other.centre)[0] - one.centre[0];
        if one.kind != Kind::Gap || other.kind != Kind::Gap {
            return error;
        }
        let longer = (other.size[0] * self.transform.scale() - one.size[0]) / 2.0;
        let (left, right) = (error - longer, error + longer);
        if left.abs() < right.abs() { left } else { right }
    }

    /// The width by which the distance between two items is judged: that of the wider item. Tags are narrow but stand
    /// far apart, so they use the width of a facing.
    fn width(&self, one: &Item, other: &Item) -> f64 {
        match one.kind {
            Kind::Tag => self.first.facing,
            _ => one.size[0].max(other.size[0] * self.transform.scale()),
        }
    }

    /// Handles an unmatched item of the first photo: it counts against an overlap if the second photo should show it.
    fn miss_theirs(&mut self, item: usize) {
        if shows(self.second, &self.back, &self.first.items[item]) {
            self.found.evidence -= CONTRADICTION;
        }
    }

    /// Handles an unmatched item of the second photo: it counts against an overlap if the first photo should show it.
    fn miss_ours(&mut self, item: usize) {
        if shows(self.first, self.transform, &self.second.items[item]) {
            self.found.evidence -= CONTRADICTION;
        }
    }
}

/// The evidence from how well an item's two positions match. `error` is their distance, in widths of the item.
fn place(error: f64) -> f64 {
    (IN_PLACE - (error / USUAL_ERROR).powi(2) / 2.0).max(-OUT_OF_PLACE)
}

/// The evidence from the labels of two items in the same place. A match adds nothing if it repeats `before`, the label
/// of the previous pair in the row.
fn content(one: &Item, other: &Item, before: Label) -> f64 {
    let brand = one.label.brand();
    match one.label.agrees(other.label) {
        Some(true) if one.label != before => one.weight,
        Some(false) => -CONTRADICTION,
        // The product is unknown on at least one photo, so compare only the brands.
        None if brand.is_some() && brand == other.label.brand() && brand != before.brand() => {
            one.weight.min(other.weight)
        }
        _ => 0.0,
    }
}

/// Whether an item of the other photo lies wholly within `view`. `transform` maps the other photo to `view`.
pub fn shows(view: &View, transform: &Transform, item: &Item) -> bool {
    view.contains(transform, item, WHOLE)
}
