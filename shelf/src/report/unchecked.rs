//! What a report could not check, and why. Start with [`NotChecked`].

use serde::{Deserialize, Serialize};

use crate::price::Price;
use crate::visit::Verdict;

use super::{Bound, Presence, Region, Report, WhyNoDisplays};

/// What a report says about the store's must-stock products. Each is in exactly one of the four groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MustStockCounts {
    pub total: u32,
    /// Seen on a photo, or confirmed by the rep. Availability leaves out those whose absence would not have been noticed.
    pub present: u32,
    /// How many of the present ones no photo shows.
    #[serde(default)]
    pub on_word: u32,
    pub missing: u32,
    /// The products of open questions.
    pub asked: u32,
    pub not_checked: u32,
}

impl MustStockCounts {
    /// `None` if the store must stock nothing.
    pub fn bound(self) -> Option<Bound> {
        (self.total > 0).then(|| Bound {
            count: self.present,
            on_word: self.on_word,
            open: self.open(),
            of: self.total,
        })
    }

    /// The products that are neither found nor missing.
    pub fn open(self) -> u32 {
        self.asked.saturating_add(self.not_checked)
    }
}

/// A must-stock product that no photo shows, but that is not certain to be missing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NotChecked {
    pub sku: String,
    pub name: String,
    pub why: WhyNotChecked,
    /// The exact reason behind [`WhyNotChecked::NotRecognised`]. `None`: a facing that was not recognised may be this
    /// product.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub cause: Option<Cause>,
}

/// Why a product was not checked. Earlier commands refuse a report with a value that they do not know, so new reasons go
/// into [`Cause`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WhyNotChecked {
    /// Photos are still missing, so the product may be on one of them.
    PhotosMissing,
    /// The product may be on a photo that failed or is not good enough. The rep should take it again.
    RetakeNeeded,
    /// The photos do not seem to show the product's category, or the bay in which a planogram wants the product.
    CategoryNotPhotographed,
    /// Recognition cannot tell whether the photos show the product.
    NotRecognised,
    /// The catalogue does not have the product.
    UnknownProduct,
}

/// Why recognition cannot tell whether the photos show a product.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// Too few packs were recognised on a photo that may show the product.
    TooFewRecognised,
    /// Packs were named by pictures, and the catalogue has none of this product.
    NoPicture,
    /// The product has no category, so it is not known whether its shelf was photographed.
    NoCategory,
    /// The report would ask about the product, but has its maximum of open questions.
    TooManyQuestions,
}

/// A product on the photos whose agreed price could not be compared with a tag.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PriceNotChecked {
    pub sku: String,
    /// The product's name; empty: the catalogue has none.
    pub name: String,
    pub agreed: Price,
    /// The price on the tag; `None`: none was read.
    pub seen: Option<Price>,
    /// True if `seen` is only the price's whole part.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub cents_unread: bool,
    pub why: WhyNoPrice,
    /// The tag, or the product's pack if no tag was read.
    #[serde(flatten)]
    pub region: Region,
}

/// Why a price was not checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WhyNoPrice {
    /// The price is so far from the agreed one that it may be misread.
    FarFromAgreed,
    /// The tag may be for another product.
    OtherProduct,
    /// No tag with a readable price was found for the product, or only its whole part was read and agrees.
    NotRead,
}

impl Report {
    /// [`Report::must_stock`], also for reports from before that field.
    pub fn stock(&self) -> MustStockCounts {
        let counts = self.must_stock.unwrap_or_else(|| {
            let [present, missing] = [self.figures.availability, self.figures.out_of_stock]
                .map(|ratio| ratio.map_or(0, |ratio| ratio.count));
            let asked = self.questions.iter().filter(|one| one.answer.is_none()).count() as u32;
            let not_checked = self.not_checked.len() as u32;
            let total = [missing, asked, not_checked]
                .into_iter()
                .fold(present, u32::saturating_add);
            MustStockCounts {
                total,
                present,
                missing,
                asked,
                not_checked,
                on_word: 0,
            }
        });
        let on_word = self
            .questions
            .iter()
            .filter(|question| self.is_on_word(&question.sku))
            .count();
        MustStockCounts {
            on_word: counts.present.min(on_word as u32),
            ..counts
        }
    }

    /// True if the product counts as present only because the rep has said so, without pointing to a pack.
    pub fn is_on_word(&self, sku: &str) -> bool {
        let answer = self
            .questions
            .iter()
            .find(|question| question.sku == sku)
            .and_then(|question| question.answer.as_ref());
        let mut listed = self.assortment.iter().filter(|product| product.sku == sku);
        answer.is_some_and(|answer| answer.verdict == Verdict::Yes)
            && listed.any(|product| product.status == Presence::Present && product.facings == 0)
    }

    /// Whether nothing is left open. See [`Report::all_checked`].
    pub(super) fn has_checked_all(&self) -> bool {
        let mut displays = self
            .all_displays()
            .filter(|check| check.on_word == 0)
            .filter_map(|check| check.why_not_checked);
        let figures = &self.figures;
        let measured = [
            figures.availability,
            figures.price_compliance,
            figures.planogram_compliance,
            figures.displays,
        ];
        self.complete
            && measured.iter().any(Option::is_some)
            && self.warnings.is_empty()
            && self.questions.iter().all(|question| question.answer.is_some())
            && self.retakes.iter().all(|retake| retake.answer.is_some())
            && !self.has_open_gaps()
            && !self.sections.has_part()
            && self.not_checked.is_empty()
            && self.prices_not_checked.is_empty()
            && self.planograms_not_checked.is_empty()
            && displays.all(|why| why == WhyNoDisplays::NoneAgreed)
    }
}
