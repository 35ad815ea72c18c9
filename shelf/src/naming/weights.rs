//! How much each kind of evidence counts. Unless a comment says otherwise, a weight is the natural logarithm of the
//! factor by which a product's odds grow: 0.7 doubles them, and 2.3 makes them ten times as large.

/// The weights in the mean of a pack's pictures, where its own has 1: a pack of its group, and the same pack on another
/// photo.
pub const EQUAL_VIEW: f64 = 0.7;
pub const SECOND_VIEW: f64 = 1.0;
/// The picture of a pack that the photo's edge cuts off has this fraction of its weight.
pub const CUT_VIEW: f64 = 0.4;
/// Equal packs make the same mistakes. So any number of views count as no more than 1 + this many independent ones.
pub const FURTHER_VIEWS: f64 = 0.3;

/// Against the best product of its family, another with a picture has its odds to this power, and at least these odds.
pub const WITHIN_FAMILY: (f64, f64) = (0.7, 0.02);
/// The least such odds of a product without a picture.
pub const UNPICTURED_SIZE: f64 = 0.6;
/// The fraction of clear matches that are a size or flavour which the catalogue lacks.
pub const UNLISTED: f64 = 0.04;
/// The fraction of clear matches that are another product of the brand, if hardly any of these has a picture.
pub const UNPICTURED_BRAND: f64 = 0.13;

/// A word or size of the product was read. It counts this fraction of the logarithm of its rarity in the catalogue, and
/// at most [`WORD_MOST`].
pub const WORD: f64 = 0.7;
pub const WORD_MOST: f64 = 2.0;
/// All words on one pack together.
pub const WORDS_MOST: f64 = 3.5;
/// Another brand was read.
pub const OTHER_BRAND: f64 = -2.5;
/// Words on an equal pack count this fraction of those on the pack itself.
pub const EQUAL_WORDS: f64 = 0.8;
/// The odds against "none of these" of a product that words name, before its single words count: if its whole name was
/// read, and if only a part.
pub const WHOLE_NAME: f64 = 4.0;
pub const PART_OF_NAME: f64 = 0.4;
/// The factor for these odds if the product has a picture: then the picture should have matched.
pub const UNLIKE_PICTURE: f64 = 0.05;

/// Packs often stand above a neighbour's tag. So words on the tag count this fraction of those on the pack, and the
/// odds of a product that they name have the factor [`TAG_NAME`].
pub const TAG_WORDS: f64 = 0.6;
pub const TAG_NAME: f64 = 0.15;
/// The tag has the product's number or barcode.
pub const TAG_CODE: f64 = 2.0;
/// The tag has the product's agreed price, or another. Wrong prices are what a report looks for, so they count little.
pub const AGREED_PRICE: f64 = 0.9;
pub const OTHER_PRICE: f64 = -0.4;

/// The least and the most that a pack's width counts, and its height, by how well it fits the catalogue's.
pub const SIDE: (f64, f64) = (-1.3, 0.2);
/// The pack's height does not fit the product, but fits another product of its brand.
pub const OTHER_SIZE: f64 = -2.5;
/// A neighbour of the same size, which is not in the pack's group, is surely the product.
pub const NEIGHBOUR: f64 = 1.5;
/// Any other pack on the photo is surely the product.
pub const ELSEWHERE: f64 = 0.3;
/// The least and the most that a category counts, by how much more of the photo it fills than of the catalogue.
pub const CATEGORY: (f64, f64) = (-2.0, 0.3);
/// The store's planograms have the product: anywhere, and beside the product of a neighbour.
pub const PLANNED: f64 = 0.3;
pub const PLANNED_BESIDE: f64 = 0.6;
