//! Finds the large digits on a price tag by their ink. Start with [`find`].
//!
//! The text detector often overlooks a short, blurred price, or marks only its cents. But a price is the tallest dark
//! print on its tag, and that needs no model.

use image::{GrayImage, Luma, RgbImage, imageops};

use super::area::Area;
use crate::recognise::regions::{Span, regions};

/// A pixel is ink if it is darker than this share of the way from the darkest print to the paper.
const INK: f32 = 0.6;
/// The heights that the first digit of a price may have, as shares of its tag's.
const HEIGHTS: std::ops::Range<f32> = 0.16..0.8;
/// Cents have at least this share of the height of the first digit.
const CENTS: f32 = 0.35;
/// At most this share of a digit's height is free between two digits. A price is at least as wide.
const SPACING: f32 = 0.55;

/// The box around the tallest row of dark signs on a tag.
pub fn find(tag: &RgbImage) -> Option<Area> {
    let mut signs = signs(&imageops::grayscale(tag));
    signs.sort_by(|a, b| a.height().total_cmp(&b.height()));
    while let Some(first) = signs
        .pop()
        .filter(|sign| sign.height() >= HEIGHTS.start * tag.height() as f32)
    {
        let (height, mut row) = (first.height(), first);
        let follows = |row: Area, sign: &Area| {
            let reach = Area([
                row.0[0] - SPACING * height,
                first.0[1],
                row.0[2] + SPACING * height,
                first.0[3],
            ]);
            let shared = sign.within(reach);
            sign.height() > CENTS * height && shared.width() > 0.0 && shared.height() > 0.6 * sign.height()
        };
        while let Some(at) = signs.iter().position(|sign| follows(row, sign)) {
            row = row.with(signs.remove(at));
        }
        if row.width() > SPACING * height {
            return Some(row);
        }
    }
    None
}

/// The boxes of the connected spots of ink that may be digits: not rules, bars of a barcode, or the tag's frame.
fn signs(tag: &GrayImage) -> Vec<Area> {
    let (width, height) = tag.dimensions();
    let is_inner =
        |x, y| (width / 8..width - width / 8).contains(&x) && (height / 6..height - height / 6).contains(&y);
    let inner = tag.enumerate_pixels().filter(|(x, y, _)| is_inner(*x, *y));
    let mut levels: Vec<u8> = inner.map(|(_, _, pixel)| pixel[0]).collect();
    levels.sort_unstable();
    let [darkest, paper] = [1, 60].map(|percent| f32::from(levels[levels.len() * percent / 100]));
    let is_ink = |x, y| f32::from(tag[(x, y)][0]) < darkest + INK * (paper - darkest);
    let ink = GrayImage::from_fn(width, height, |x, y| Luma([is_ink(x, y).into()]));
    let area = |span: &Span| Area([span.left, span.y, span.right, span.y + 1].map(|edge| edge as f32));
    let spots = regions(ink).into_iter().filter_map(|spans| {
        let pixels: u32 = spans.iter().map(|span| span.right - span.left).sum();
        Some((spans.iter().map(area).reduce(Area::with)?, pixels as f32))
    });
    let inside = Area([1.0, 1.0, width as f32 - 1.0, height as f32 - 1.0]);
    let is_digit = |(area, pixels): &(Area, f32)| {
        let is_sized = area.height() < HEIGHTS.end * height as f32
            && (0.12..3.0).contains(&(area.width() / area.height()));
        area.within(inside) == *area && is_sized && *pixels > 0.18 * area.size()
    };
    spots.filter(is_digit).map(|(area, _)| area).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tag(spots: &[[u8; 4]]) -> RgbImage {
        RgbImage::from_fn(200, 80, |x, y| {
            let is_ink = spots
                .iter()
                .any(|spot| Area(spot.map(f32::from)).contains((x as f32, y as f32)));
            image::Rgb(if is_ink { [60, 50, 20] } else { [230, 200, 40] })
        })
    }

    #[test]
    fn the_price_is_found_with_its_raised_cents_beside_a_rule_a_bar_and_small_print() {
        let price = [[100, 30, 114, 56], [118, 30, 127, 44], [130, 30, 139, 44]];
        let others = [
            [10, 60, 150, 62],
            [180, 20, 190, 65],
            [10, 8, 16, 16],
            [18, 8, 24, 16],
        ];
        let found = find(&tag(&[&price[..], &others].concat()));
        assert_eq!(found, Some(Area([100.0, 30.0, 139.0, 56.0])));
        assert_eq!(find(&tag(&others)), None);
        assert_eq!(find(&RgbImage::new(1, 80)), None);
    }
}
