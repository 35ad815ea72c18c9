//! The truth files: JSON beside each rendered photo that says what is on it, for scoring recognisers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::fonts::Face;

/// The version of the truth files' format.
pub const TRUTH_FORMAT: u32 = 1;

/// Four corners in pixels of the photo, where (0, 0) is the top left. The order is top left, top right, bottom right,
/// bottom left of the object itself, so a tilted object has a tilted box.
pub type Corners = [[f32; 2]; 4];

/// What is on one photo. Products, prices and gaps of which less than half is on the photo are left out.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Truth {
    /// The version of the file's format: [`TRUTH_FORMAT`].
    pub format: u32,
    /// The photo's file name, in the same folder.
    pub photo: String,
    /// The random seed of the whole set of photos.
    pub seed: u64,
    /// Width of the photo in pixels.
    pub width: u32,
    /// Height of the photo in pixels.
    pub height: u32,
    /// The products at the front of the shelf: row by row from the top, and from left to right.
    pub facings: Vec<Facing>,
    /// The prices on the price tags.
    pub prices: Vec<Price>,
    /// The places where a product is missing.
    pub gaps: Vec<Gap>,
    /// The readable printed words, including prices.
    pub words: Vec<Word>,
    /// Each brand's fraction of [`Truth::facings`], from 0 to 1, to six decimals.
    pub share: BTreeMap<String, f64>,
}

/// One product at the front of the shelf.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Facing {
    pub brand: String,
    /// The variety that is printed on the product, if there is one.
    pub variant: Option<String>,
    /// The product's row on the shelf; 0 is the top one.
    pub row: u32,
    #[serde(rename = "box")]
    pub corners: Corners,
}

/// One price on a tag at the shelf's edge.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Price {
    /// The price: `12,90`, `4.25` or `398`. Raised cents follow a decimal sign here, although none is printed.
    pub text: String,
    /// The row of the products that the price is for; 0 is the top one.
    pub row: u32,
    /// The corners of the whole price tag. [`Truth::words`] has the box of the digits.
    #[serde(rename = "box")]
    pub corners: Corners,
}

/// A place where a product is missing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Gap {
    pub row: u32,
    #[serde(rename = "box")]
    pub corners: Corners,
}

/// What a printed word is: the name of a brand, the name of a variety, or something on a price tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WordKind {
    Brand,
    Variant,
    /// A price. Raised cents are a word of their own.
    Price,
    /// What stands beside a price: a unit, a unit price or an old price.
    Aside,
}

/// One printed word.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Word {
    /// The word's text, without any letters that the photo's edge cuts off.
    pub text: String,
    pub font: Face,
    pub kind: WordKind,
    /// The corners of the box around the word's letters.
    #[serde(rename = "box")]
    pub corners: Corners,
}

impl Truth {
    /// Each brand's fraction of `facings`, from 0 to 1.
    pub fn share_of(facings: &[Facing]) -> BTreeMap<String, f64> {
        let mut counts: BTreeMap<String, u32> = BTreeMap::new();
        for facing in facings {
            *counts.entry(facing.brand.clone()).or_default() += 1;
        }
        let all = facings.len().max(1) as f64;
        // Round to six decimals: such a number stays the same when any program writes it to JSON and reads it back.
        let share = |count: u32| (f64::from(count) / all * 1e6).round() / 1e6;
        counts
            .into_iter()
            .map(|(brand, count)| (brand, share(count)))
            .collect()
    }
}
