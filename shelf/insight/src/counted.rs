//! What has been counted for each store, and what a comparison may count. Start with [`Pass`].

use serde::{Deserialize, Serialize};

use crate::groups::Codes;

/// Why a scan reads a period.
///
/// A comparison counts only what both periods have of the same store: a product, a price, a section or a score. So it
/// reads each period with the marks that the other has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Pass {
    /// For the rows of the answer.
    All,
    /// Only for the marks of the later period, if its rows came from stored sums.
    Marks,
    /// The earlier period of a comparison.
    Before,
    /// The later one.
    After,
}

/// A bit for each product, section or figure that has been counted for one store in one period.
#[derive(Clone, Default)]
pub(crate) struct Marks {
    pub is_visited: bool,
    /// The group of the store's latest visit; `None` if a filter rejects it. A comparison counts all visits of both
    /// periods there, so a new rep or region is no change.
    pub group: Option<Codes>,
    bits: Vec<u64>,
}

impl Marks {
    #[inline]
    pub fn has(&self, code: u32) -> bool {
        self.bits
            .get(code as usize / 64)
            .is_some_and(|word| word >> (code % 64) & 1 == 1)
    }
}

/// One store while a visit to it is added.
pub(crate) struct Counted<'a> {
    pub marks: &'a mut Marks,
    /// In a comparison, the marks of the other period.
    pub other: Option<&'a Marks>,
}

impl Counted<'_> {
    /// True the first time that it is called with this code, unless the other period lacks that.
    #[inline]
    pub fn is_first(&mut self, code: u32) -> bool {
        self.mark(code) && self.other.is_none_or(|other| other.has(code))
    }

    /// True the first time that it is called with this code.
    #[inline]
    pub fn mark(&mut self, code: u32) -> bool {
        let (bits, word, bit) = (&mut self.marks.bits, code as usize / 64, 1 << (code % 64));
        if word >= bits.len() {
            bits.resize(word + 1, 0);
        }
        let is_first = bits[word] & bit == 0;
        bits[word] |= bit;
        is_first
    }
}
