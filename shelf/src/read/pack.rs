//! One pack in a row, and how it compares with its neighbours. Start with [`Pack`].

use strsim::normalized_levenshtein;

use super::index::{Name, Read};
use super::tilt::Rect;
use crate::geometry::Area;

/// If a pack is identified with less confidence than this, in percent, it may take its neighbours' product instead.
const DOUBTFUL: u8 = 80;
/// A word may be a misread form of another word if their similarity is at least this, 0 to 1.
const ALIKE: f64 = 0.6;
/// Assumed height of a pack above its topmost word, as a fraction of the height from there down to the pack's bottom.
const ABOVE_WORDS: f64 = 0.4;

/// A pack.
#[derive(Clone, Debug)]
pub struct Pack<'a> {
    /// The pack's box if a detector has found it. Otherwise the box around its words, which is later widened to the
    /// pack's likely width.
    pub spot: Rect,
    /// The detector's box on the photo, and whether it reaches the photo's edge.
    pub boxed: Option<(Area, bool)>,
    /// True if the photo's left or right side may cut off some of the words.
    pub is_cut: bool,
    pub words: Vec<Read>,
    pub name: Name<'a>,
    /// The tag that belongs to the pack, as an index into the row's tags.
    pub tag: Option<usize>,
}

impl Pack<'_> {
    /// True if a detector has found the pack.
    pub fn is_boxed(&self) -> bool {
        self.boxed.is_some()
    }

    /// The box of the whole pack, in a row between the heights `ceiling` and `floor`. If only the pack's words were
    /// found, the box is estimated and reaches down to `floor`.
    pub fn whole(&self, ceiling: Option<f64>, floor: Option<f64>) -> Rect {
        if self.is_boxed() {
            return self.spot;
        }
        let bottom = floor
            .unwrap_or(self.spot.bottom + self.spot.height())
            .max(self.spot.bottom);
        let top = self.spot.top - ABOVE_WORDS * (bottom - self.spot.top);
        let top = top.max(ceiling.unwrap_or(f64::MIN)).min(self.spot.top);
        Rect {
            top,
            bottom,
            ..self.spot
        }
    }

    /// Sets the pack's width and keeps its centre.
    pub fn widen(&mut self, width: f64) {
        let centre = self.spot.x();
        self.spot.left = centre - width / 2.0;
        self.spot.right = centre + width / 2.0;
    }

    /// True if the product is unknown, or so uncertain that the pack's neighbours may correct it.
    pub fn is_doubtful(&self) -> bool {
        self.name.product.is_none() || self.name.confidence < DOUBTFUL
    }

    /// True if the pack has words but no known brand, and the photo's side does not cut it off.
    pub fn is_misread(&self) -> bool {
        self.name.brand.is_none() && !self.words.is_empty() && !self.is_cut
    }

    /// True if both are the same product, as far as is known.
    pub fn equals(&self, other: &Pack<'_>) -> bool {
        let is_known = self.name.brand.is_some() || self.name.product.is_some();
        self.name.is_same(&other.name) && (is_known || (self.may_be(other) && other.may_be(self)))
    }

    /// True if each word on this pack may be a word of the other pack, perhaps misread or cut off by the photo's side.
    /// Always true for a pack without words.
    pub fn may_be(&self, other: &Pack<'_>) -> bool {
        self.words.iter().all(|word| other.has(word, self.is_cut))
    }

    /// True if `word` could be a word of this pack. If `is_cut` is true, a part of a word matches too.
    pub fn has(&self, word: &Read, is_cut: bool) -> bool {
        let word = word.term.text.as_str();
        let words = || self.words.iter().map(|known| known.term.text.as_str());
        // The distance is slow, so it comes last.
        words().any(|known| word == known || (is_cut && known.contains(word)))
            || words().any(|known| normalized_levenshtein(word, known) >= ALIKE)
    }
}
