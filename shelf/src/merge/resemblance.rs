//! How much two items on different photos resemble each other, wherever they are. Start with [`Resemblance`].
//!
//! Packs are compared by their looks, which need no catalogue. Names serve only where a result has no looks. All
//! figures are evidence, as in `compare.rs`.

use super::view::{Item, Kind, Label, View};

/// At this likeness, two views are as likely of one pack as of two.
const EVEN: f32 = 0.5;
/// The evidence rises by this much for a likeness of 1 more, but only within these likenesses.
const STEEPNESS: f32 = 9.0;
const TELLING: (f32, f32) = (0.2, 0.85);
/// A pack that an edge cuts off looks different, so its look counts against a match by this fraction only.
const PART: f64 = 0.3;
/// Two different names that are both certain.
const OTHER_NAME: f64 = -2.5;
/// A pack has a name on only one photo.
const ONE_NAME: f64 = -0.2;

/// The evidence for each pair of looks on two photos.
pub struct Resemblance {
    /// A row for each look of the first photo. It is empty if the photos' looks cannot be compared.
    evidence: Vec<f32>,
    columns: usize,
}

/// What equal items on a photo have in common.
#[derive(Clone, Copy, PartialEq)]
pub enum Design {
    Look(usize),
    Name(Label),
}

impl Resemblance {
    pub fn new(first: &View, second: &View) -> Resemblance {
        let (mut evidence, columns) = (Vec::new(), second.looks.len());
        let both = first.looks.first().zip(second.looks.first());
        if both.is_some_and(|(ours, theirs)| ours.look.is_comparable(&theirs.look)) {
            // A look that resembles most packs of the other photo tells little. So each pair's odds are divided by the
            // mean odds of its two looks.
            let (mut row_means, mut column_means) = (vec![0.0; first.looks.len()], vec![0.0; columns]);
            for (ours, row_mean) in first.looks.iter().zip(&mut row_means) {
                for (theirs, column_mean) in second.looks.iter().zip(&mut column_means) {
                    let plain =
                        STEEPNESS * (ours.look.likeness(&theirs.look).clamp(TELLING.0, TELLING.1) - EVEN);
                    let odds = plain.exp();
                    *row_mean += odds * theirs.share;
                    *column_mean += odds * ours.share;
                    evidence.push(plain);
                }
            }
            for mean in row_means.iter_mut().chain(&mut column_means) {
                *mean = f32::max(*mean, 1.0).ln() / 2.0;
            }
            for (row, ours) in evidence.chunks_mut(columns).zip(row_means) {
                for (pair, theirs) in row.iter_mut().zip(&column_means) {
                    *pair = (*pair - ours - theirs).max(pair.min(0.0));
                }
            }
        }
        Resemblance { evidence, columns }
    }

    pub fn has_looks(&self) -> bool {
        !self.evidence.is_empty()
    }

    /// The evidence that an item of the first photo and one of the second are the same thing.
    #[inline]
    pub fn of(&self, ours: &Item, theirs: &Item) -> f64 {
        match (ours.look, theirs.look) {
            (Some(row), Some(column)) if self.has_looks() => {
                let evidence = f64::from(self.evidence[row * self.columns + column]);
                let is_part = ours.is_part || theirs.is_part;
                if is_part && evidence < 0.0 {
                    PART * evidence
                } else {
                    evidence
                }
            }
            _ => by_name(ours, theirs),
        }
    }

    /// The design of an item on this photo.
    pub fn design(&self, view: &View, item: &Item) -> Design {
        let look = item.look.filter(|_| self.has_looks());
        look.map_or(Design::Name(item.label), |look| {
            Design::Look(view.looks[look].design)
        })
    }
}

fn by_name(ours: &Item, theirs: &Item) -> f64 {
    let sure = |item: &Item| {
        if item.kind == Kind::Facing {
            f64::from(item.confidence) / 100.0
        } else {
            1.0
        }
    };
    match ours.label.agrees(theirs.label) {
        Some(true) => ours.weight,
        Some(false) => OTHER_NAME * sure(ours) * sure(theirs),
        None if ours.kind == Kind::Facing && ours.label.brand() != theirs.label.brand() => ONE_NAME,
        None => 0.0,
    }
}
