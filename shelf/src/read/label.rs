//! Reads the prices on price tags. Start with [`Label::in_box`] and [`prints`].

use super::edges::median;
use super::print::{Print, is_per_unit, may_be_price};
use super::scene::{Text, Thing};
use super::tilt::Rect;
use crate::geometry::Area;

/// Raised cents begin at most this far behind the whole number, in heights of that number.
const CENTS_REACH: f64 = 0.8;
/// The least and the greatest height of raised cents, as fractions of the whole number's height.
const CENTS_HEIGHT: (f64, f64) = (0.3, 1.1);
/// The middle of raised cents is at most this far below that of the whole number, in heights of that number.
const CENTS_DROP: f64 = 0.15;
/// A price is at least this fraction of its tag's height. Smaller numbers are unit prices, dates or codes.
const PRICE_HEIGHT: f64 = 0.2;
/// A print of less than this fraction of another's height is small print beside it.
pub const SMALL_PRINT: f64 = 0.7;
/// If another number on the tag has more than this fraction of the largest one's height, either may be the price.
const RIVAL: f64 = 0.9;
/// The least confidence of the reader in a price on a tag that a detector has found.
const CONFIDENCE_LEAST: f64 = 0.85;
/// The height in pixels from which a price is read reliably, with its smaller cents.
const CLEAR_HEIGHT: f64 = 20.0;

/// A price tag.
#[derive(Clone, Copy, Debug)]
pub struct Label {
    /// What the tag gives as the price; `None`: nothing was read that can be trusted.
    pub print: Option<Print>,
    pub spot: Rect,
    pub area: Area,
    /// The height of the print in pixels; `None`: the recogniser has read the price itself.
    height: Option<f64>,
}

impl Label {
    /// True if the print is so small that the reader mixes up digits.
    pub fn is_faint(&self) -> bool {
        self.height.is_some_and(|height| height < CLEAR_HEIGHT)
    }

    /// The tag of a price that was read where no detector has found a tag.
    pub fn around(print: Print, text: &Text<'_>) -> Label {
        Label {
            // The photo's edge may cut off a price: `2,90` may be what is left of `12,90`.
            print: (!text.is_cut).then_some(print),
            spot: text.spot,
            area: text.area,
            height: Some(text.spot.height()),
        }
    }

    /// Reads a tag that a detector has found. Its price is the number in the largest print.
    pub fn in_box(tag: &Thing<'_>) -> Label {
        let (mut numbers, others) = prints(tag.texts.clone());
        if let Some(price) = &tag.object.tag_price {
            let offer = numbers
                .iter()
                .map(|(print, _)| *print)
                .find(|print| *print == Print::Offer);
            return Label {
                print: offer.or(Print::of_tag(price)).filter(|_| !tag.is_cut),
                spot: tag.spot,
                area: tag.object.area,
                height: None,
            };
        }
        numbers.retain(|(_, number)| !others.iter().any(|other| marks_unit_price(other, number)));
        numbers.sort_by(|one, other| other.1.spot.height().total_cmp(&one.1.spot.height()));
        let price = numbers.first().filter(|(print, text)| {
            let height = text.spot.height();
            let is_rival =
                |(other, text): &(Print, Text<'_>)| other != print && text.spot.height() > RIVAL * height;
            // A larger print that looks like a number is the price, though it was misread.
            let is_misread = |text: &Text<'_>| may_be_price(text.text) && RIVAL * text.spot.height() > height;
            height >= PRICE_HEIGHT * tag.spot.height()
                && text.confidence >= CONFIDENCE_LEAST
                && !text.is_cut
                && !tag.is_cut
                && !numbers.iter().any(is_rival)
                && !others.iter().any(is_misread)
        });
        Label {
            print: price.map(|(print, _)| *print),
            spot: tag.spot,
            area: tag.object.area,
            height: Some(price.map_or(0.0, |(_, text)| text.spot.height())),
        }
    }
}

/// Forgets the prices that fill much less of their tag than those of the photo's other tags. There the reader has
/// missed the price, and has found an old price or a unit price.
pub fn forget_small_prints(tags: &mut [Label]) {
    let part = |tag: &Label| Some(tag.height? / tag.spot.height().max(1.0));
    let usual = median(tags.iter().filter(|tag| tag.print.is_some()).filter_map(part)).unwrap_or(0.0);
    for tag in tags
        .iter_mut()
        .filter(|tag| part(tag).is_some_and(|part| part < SMALL_PRINT * usual))
    {
        tag.print = None;
    }
}

/// Parts texts into those that may be prices and the others. A whole number and its raised cents become one price.
pub fn prints(mut texts: Vec<Text<'_>>) -> (Vec<(Print, Text<'_>)>, Vec<Text<'_>>) {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(whole) = texts.get(at).copied() {
        let with_cents = |(other, cents): (usize, &Text<'_>)| Some((other, raised(&whole, cents)?));
        // Most texts are words. They need not be compared with all others.
        let found_cents =
            Print::has_digits(whole.text).then(|| texts.iter().enumerate().find_map(with_cents));
        let Some((other, print)) = found_cents.flatten() else {
            at += 1;
            continue;
        };
        found.push((print, whole.with(&texts[other])));
        texts.remove(at.max(other));
        texts.remove(at.min(other));
        at -= usize::from(other < at);
    }
    texts.retain(|text| {
        let print = Print::of(text.text);
        found.extend(print.map(|print| (print, *text)));
        print.is_none()
    });
    (found, texts)
}

/// The price, if `cents` stands behind `whole` as raised cents do.
fn raised(whole: &Text<'_>, cents: &Text<'_>) -> Option<Print> {
    let (large, small) = (whole.spot, cents.spot);
    let height = large.height();
    let is_raised = small.x() > large.x()
        && small.left - large.right <= CENTS_REACH * height
        && (CENTS_HEIGHT.0 * height..=CENTS_HEIGHT.1 * height).contains(&small.height())
        && (large.top..=large.y() + CENTS_DROP * height).contains(&small.y());
    if !is_raised {
        return None;
    }
    // The reader may have read the cents twice: alone, and as the end of the whole number.
    let twice = whole
        .text
        .strip_suffix(cents.text)
        .filter(|_| large.contains(&small));
    Print::with_cents(twice.unwrap_or(whole.text), cents.text)
}

/// True if `text`, such as `€/kg`, stands next to `number` in a print of about its size.
fn marks_unit_price(text: &Text<'_>, number: &Text<'_>) -> bool {
    let (mark, number) = (text.spot, number.spot);
    is_per_unit(text.text)
        && mark.height() > SMALL_PRINT * number.height()
        && mark.space_to(&number) < number.height()
        && (mark.y() - number.y()).abs() < number.height()
}
