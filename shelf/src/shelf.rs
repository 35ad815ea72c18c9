//! What is on one photo: facings, price tags, gaps and promotional material, by shelf. [`crate::read`] fills it,
//! [`crate::merge`] marks duplicates, and [`crate::report`] counts.

use serde::{Deserialize, Serialize};

use crate::geometry::Area;
use crate::look::Look;
use crate::price::{Price, Reading};

/// What is on one photo.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shelf {
    /// Width and height of the photo in pixels; 0: not known.
    pub width: u32,
    pub height: u32,
    /// How many shelves the photo shows, one above the other.
    pub rows: u32,
    /// Sorted by row and then from left to right.
    pub facings: Vec<Facing>,
    /// Sorted by row and then from left to right.
    pub tags: Vec<Tag>,
    /// Sorted by row and then from left to right.
    pub gaps: Vec<Gap>,
    pub displays: Vec<Display>,
    /// Packs that do not count: those behind the shelf, and those that a person has called another category.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub left_out: Vec<Area>,
    /// Why the rep should take this photo again; empty: the photo is good enough.
    pub faults: Vec<Fault>,
    /// Packs and tags that the photo's left and right side cut off. They help to find how photos overlap. This field is
    /// not written to JSON.
    #[serde(skip)]
    pub cut: Cut,
}

impl Shelf {
    /// Width and height in pixels. If they are not known, the photo ends where its last item does.
    pub(crate) fn size(&self) -> [f64; 2] {
        if self.width > 0 && self.height > 0 {
            return [self.width.into(), self.height.into()];
        }
        let areas = self
            .places()
            .map(|(area, _)| area)
            .chain(self.packs().map(|pack| pack.area));
        let all = areas.fold(Area::from([0, 0, 1, 1]), Area::union);
        [all.right.into(), all.bottom.into()]
    }

    /// Everything that has a place on a shelf, with its row.
    pub fn places(&self) -> impl Iterator<Item = (Area, u32)> {
        let facings = self.facings.iter().map(|facing| (facing.area, facing.row));
        let tags = self.tags.iter().map(|tag| (tag.area, tag.row));
        let gaps = self.gaps.iter().map(|gap| (gap.area, gap.row));
        facings.chain(tags).chain(gaps)
    }

    /// All packs that show that their product is there: the facings, and the packs of [`Shelf::cut`].
    pub fn packs(&self) -> impl Iterator<Item = &Facing> {
        let cut = self.cut.facings.iter().map(|part| &part.facing);
        self.facings.iter().chain(cut)
    }

    /// The row of the facing, tag or gap that has exactly this area, from 0 at the top, and the number of rows.
    pub fn row_at(&self, area: Area) -> Option<(u32, u32)> {
        let (_, row) = self.places().find(|(at, _)| *at == area)?;
        (row < self.rows).then_some((row, self.rows))
    }
}

/// Packs that the photo's left or right edge cuts off, and price tags near these edges that belong to no whole pack or
/// gap. The report does not count them, because the next photo should show them whole. Only packs that were found by
/// their words are here: a pack with a detector's box is always a facing, see [`Facing::is_cut`].
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cut {
    pub facings: Vec<Part>,
    pub tags: Vec<Tag>,
}

/// A pack that a side of the photo cuts off.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part {
    pub facing: Facing,
    /// The words on the visible part of the pack, each normalised by [`letters`](crate::read::letters). The photo's
    /// edge may have cut off some of their letters.
    pub words: Vec<String>,
}

/// One pack at the front of a shelf. Equal packs beside each other are several facings.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Facing {
    /// The customer's number of the product; `None`: it is not known which product this is.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sku: Option<String>,
    /// The product's family, if only that is known: the design is sure, and the size or form is not.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub family: Option<String>,
    /// The brand, if it is known. It may be known although the product is not.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub brand: Option<String>,
    /// In a finished report: the brand in whose share it counts, if that is too unsure for `brand`.
    #[serde(rename = "likely_brand", skip_serializing_if = "Option::is_none", default)]
    pub counted_for: Option<String>,
    /// The probability that the product is right (or else the family, or else the brand), in percent.
    pub confidence: u8,
    #[serde(rename = "box")]
    pub area: Area,
    /// The row on the photo: 0 is the top one.
    pub row: u32,
    /// The price tag that belongs to this facing, as an index into [`Shelf::tags`].
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub tag: Option<u32>,
    /// Another photo shows the same facing, which counts there and not here.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub duplicate_of: Option<ItemRef>,
    /// What the pack may be after all evidence, best first, also if `sku` is `None`. Not written to JSON.
    #[serde(skip)]
    pub candidates: Vec<Candidate>,
    /// The likeliest brand and its probability in percent, also if that is too low for `brand`. Not written to JSON.
    #[serde(skip)]
    pub likeliest_brand: Option<(String, u8)>,
    /// True if an edge of the photo cuts off a part of the pack. Not written to JSON.
    #[serde(skip)]
    pub is_cut: bool,
    /// True if a detector has found the pack. Else its box is estimated from its words. Not written to JSON.
    #[serde(skip)]
    pub is_boxed: bool,
    /// True if the detector is not sure that this is a pack. Not written to JSON.
    #[serde(skip)]
    pub is_weak: bool,
    /// True if most photos of this place show no such pack. Not written to JSON.
    #[serde(skip)]
    pub is_outvoted: bool,
    /// True if it seems to stand behind the shelf, or to be a part of the floor or the ceiling. Not written to JSON.
    #[serde(skip)]
    pub is_behind: bool,
    /// True if a correction or a lesson says so. Not written to JSON.
    #[serde(skip)]
    pub is_other_category: bool,
    /// What the pack, or one of its group, looks like. Not written to JSON.
    #[serde(skip)]
    pub look: Option<Box<Look>>,
    /// The category of the product that a correction has taken from the pack. Not written to JSON.
    #[serde(skip)]
    pub category: Option<Box<str>>,
}

impl Facing {
    /// False for a weak find that is like no product. Most of these are signs, cardboard or parts of packs.
    pub fn counts_in_shares(&self) -> bool {
        !self.is_weak || self.sku.is_some() || self.counted_brand().is_some()
    }

    /// The brand in whose share the pack counts, and its probability in percent.
    pub fn counted_brand(&self) -> Option<(&str, u8)> {
        let likeliest = self
            .likeliest_brand
            .as_ref()
            .map(|(brand, percent)| (brand.as_str(), *percent));
        let Some(brand) = self.brand.as_deref() else {
            return likeliest.filter(|_| self.sku.is_none());
        };
        likeliest
            .filter(|(other, _)| *other == brand)
            .max(Some((brand, self.confidence)))
    }
}

/// A product that a pack may be.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidate {
    pub sku: String,
    /// The probability, rounded. It is 0 for a product that only looks a little like the pack.
    pub percent: u8,
}

/// Refers to a facing, price tag, gap or display on a photo of the visit. `photo` is an index into
/// [`Report::shelves`](crate::report::Report::shelves), and `index` into that photo's list of such items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ItemRef {
    pub photo: u32,
    pub index: u32,
}

/// A price tag.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tag {
    /// `None`: no price for one pack could be read from the tag.
    pub price: Option<Price>,
    /// The price's whole part, if its cents are unread. `price` is then `None`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub whole: Option<u32>,
    /// What was read, if that is too far from other prices to be believed.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub doubted: Option<Price>,
    /// The product that the tag's words or code name. Not written to JSON.
    #[serde(skip)]
    pub sku: Option<String>,
    #[serde(rename = "box")]
    pub area: Area,
    /// The row whose products the tag is for.
    pub row: u32,
    /// Another photo shows the same tag.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub duplicate_of: Option<ItemRef>,
}

impl Tag {
    pub(crate) fn new(reading: Option<Reading>, area: Area, row: u32) -> Tag {
        Tag {
            price: reading.filter(|read| !read.cents_unread).map(|read| read.price),
            whole: reading
                .filter(|read| read.cents_unread)
                .map(|read| read.price.0 / 100),
            area,
            row,
            ..Tag::default()
        }
    }

    /// As much of its price as was read.
    pub fn reading(&self) -> Option<Reading> {
        self.price
            .map(Reading::from)
            .or(self.whole.map(Reading::of_whole))
    }
}

/// A place on a shelf where a product is missing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Gap {
    #[serde(rename = "box")]
    pub area: Area,
    pub row: u32,
    /// The price tag that belongs to the gap, as an index into [`Shelf::tags`].
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub tag: Option<u32>,
    /// Another photo shows the same place.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub duplicate_of: Option<ItemRef>,
}

/// Promotional material, such as a display or poster.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Display {
    /// The brand that it promotes, if it is known.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub brand: Option<String>,
    /// The name of the catalogue's promotional material whose picture it matches.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub material: Option<String>,
    #[serde(rename = "box")]
    pub area: Area,
    /// Another photo shows the same display, which counts there and not here.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub duplicate_of: Option<ItemRef>,
    /// Another photo may show the same display, but that is not certain. Both count.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub maybe_duplicate_of: Option<ItemRef>,
}

/// Why a photo should be taken again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// The photo is not sharp.
    Blurred,
    /// The photo is too dark.
    Dark,
    /// Much of the photo is blown out by glare.
    Glare,
    /// The photo ends within a shelf, so products at its top or bottom are cut off.
    Cropped,
    /// Nothing was found on the photo: no products, price tags, gaps or displays.
    NoShelf,
    /// The photo has no usable result, for example because its file is damaged.
    Unreadable,
}
