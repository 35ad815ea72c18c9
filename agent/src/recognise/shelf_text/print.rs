//! Tells whether two lines of text look the same, so that a word that is on many facings is read only once. A *print*
//! is the greyscale image of a line. See [`Fingerprint::is_same_as`].
//!
//! The two lines are aligned by the mean brightness of their columns and rows. Then each part of a line, about as wide
//! as a letter, must look the same in both, because one letter can be the whole difference between two words.

use std::ops::RangeInclusive;

use image::{GrayImage, Luma, RgbImage};
use rebound_agent_protocol::manifest::Resize;

use crate::recognise::quality::luma;
use crate::recognise::resize::resize;

/// Two images of lines of text can match only if their widths differ by at most this many pixels.
const WIDTHS_DIFFER_BY: u32 = 8;

/// Two images of lines of text can match only if their heights differ by at most this many pixels.
const HEIGHTS_DIFFER_BY: u32 = 4;

/// Approximate width of the blank margin around the text in a line's image, in pixels.
const MARGIN: u32 = 5;

/// A line's image is not compared if its width or height is below this many pixels: its letters are too small.
const LEAST_SIDE: u32 = 20;

/// Two lines of text match only if each letter-wide part has at least this correlation. Measured on rendered shelves:
/// 96 % of the pairs of lines with the same word reach this value. Pairs with different words reach at most 0.6, and
/// pairs with different numbers at most 0.84.
const LEAST_CORRELATION: f32 = 0.87;

/// The parts of two lines are compared only if the whole lines have at least this correlation.
const LEAST_OF_WHOLE: f32 = 0.6;

/// A part of a line counts as blank if the variance of its brightness is below this.
const BLANK: f32 = 36.0;

/// A line of text in shades of grey.
pub struct Fingerprint {
    line: GrayImage,
    /// Mean brightness of each column, as a picture of one row.
    columns: GrayImage,
    /// Mean brightness of each row, as a picture of one column.
    rows: GrayImage,
}

/// A part of a print, in its pixels.
#[derive(Clone, Copy)]
struct Part {
    x: u32,
    y: u32,
    width: u32,
    height: u32,
}

impl Fingerprint {
    /// Makes a downscaled greyscale copy (a print) of a line of text that was cut out of a photo. Each of its pixels
    /// covers `step` × `step` pixels of the photo. A `step` of 0 counts as 1.
    pub fn of(line: &RgbImage, step: u32) -> Self {
        let line = match step {
            0 | 1 => grey(line),
            _ => {
                let (width, height) = (line.width().div_ceil(step), line.height().div_ceil(step));
                grey(&resize(line, width, height, Resize::Bilinear))
            }
        };
        let (columns, rows) = means(&line);
        Self { line, columns, rows }
    }

    /// Whether both lines certainly have the same text. Both prints must come from the same photo, with the same
    /// `step`.
    pub fn is_same_as(&self, other: &Self) -> bool {
        let ((width, height), (other_width, other_height)) =
            (self.line.dimensions(), other.line.dimensions());
        let least = (width.min(other_width), height.min(other_height));
        if width.abs_diff(other_width) > WIDTHS_DIFFER_BY
            || height.abs_diff(other_height) > HEIGHTS_DIFFER_BY
            || least.0.min(least.1) < LEAST_SIDE
        {
            return false;
        }
        let text = Part {
            x: MARGIN,
            y: MARGIN,
            width: least.0 - 2 * MARGIN,
            height: least.1 - 2 * MARGIN,
        };
        let column = Part {
            y: 0,
            height: 1,
            ..text
        };
        let row = Part {
            x: 0,
            width: 1,
            ..text
        };
        let (_, (x, _)) = best_match(
            &self.columns,
            column,
            &other.columns,
            0..=other_width - text.width,
            0..=0,
        );
        let (_, (_, y)) = best_match(
            &self.rows,
            row,
            &other.rows,
            0..=0,
            0..=other_height - text.height,
        );
        correlation(&self.line, text, &other.line, (x, y)) >= LEAST_OF_WHOLE
            && self.parts_are_in(text, other, (x, y))
    }

    /// Whether each letter-wide part of the area `text` matches the other line. (`x`, `y`) is where the whole area fits
    /// best in the other line; a part may be shifted from there by at most two pixels.
    fn parts_are_in(&self, text: Part, other: &Self, (x, y): (u32, u32)) -> bool {
        let width = (text.height * 3 / 5).min(text.width);
        let last = text.width - width;
        let mut starts = (0..last).step_by(width.div_ceil(2) as usize).chain([last]);
        starts.all(|start| {
            let part = Part {
                x: text.x + start,
                width,
                ..text
            };
            let columns = (x + start).saturating_sub(2)..=(x + start + 2).min(other.line.width() - width);
            let rows = y.saturating_sub(1)..=(y + 1).min(other.line.height() - text.height);
            best_match(&self.line, part, &other.line, columns, rows).0 >= LEAST_CORRELATION
        })
    }
}

fn grey(line: &RgbImage) -> GrayImage {
    let mut grey = GrayImage::new(line.width(), line.height());
    for (at, value) in grey.iter_mut().enumerate() {
        *value = luma([
            line.as_raw()[3 * at],
            line.as_raw()[3 * at + 1],
            line.as_raw()[3 * at + 2],
        ]);
    }
    grey
}

/// Mean brightness of each column, as a picture of one row, and of each row, as a picture of one column.
fn means(line: &GrayImage) -> (GrayImage, GrayImage) {
    let (width, height) = line.dimensions();
    let (mut columns, mut rows) = (vec![0; width as usize], Vec::new());
    for row in line.as_raw().chunks_exact(width as usize) {
        let mut sum = 0;
        for at in 0..row.len() {
            columns[at] += u32::from(row[at]);
            sum += u32::from(row[at]);
        }
        rows.push(sum / width);
    }
    let columns = GrayImage::from_fn(width, 1, |x, _| Luma([(columns[x as usize] / height) as u8]));
    let rows = GrayImage::from_fn(1, height, |_, y| Luma([rows[y as usize] as u8]));
    (columns, rows)
}

/// Searches picture `b` for the best match of a part of picture `a`. Returns the match's correlation and its top left
/// corner in `b`. Tries only top left corners within the given columns and rows.
fn best_match(
    a: &GrayImage,
    part: Part,
    b: &GrayImage,
    columns: RangeInclusive<u32>,
    rows: RangeInclusive<u32>,
) -> (f32, (u32, u32)) {
    let places = rows.flat_map(|y| columns.clone().map(move |x| (x, y)));
    let tried = places.map(|place| (correlation(a, part, b, place), place));
    tried.max_by(|a, b| a.0.total_cmp(&b.0)).unwrap_or((0.0, (0, 0)))
}

/// Correlation of `part` of picture `a` with the equally large area of picture `b` whose top left corner is (`x`, `y`).
/// It is 1 if they differ only in brightness and contrast, or if both are blank.
fn correlation(a: &GrayImage, part: Part, b: &GrayImage, (x, y): (u32, u32)) -> f32 {
    let (mut sum_a, mut sum_b, mut sum_aa, mut sum_bb, mut sum_ab) = (0_u64, 0_u64, 0_u64, 0_u64, 0_u64);
    for row in 0..part.height {
        let ours = pixels(a, part.x, part.y + row, part.width);
        let theirs = pixels(b, x, y + row, part.width);
        let (mut a, mut b, mut aa, mut bb, mut ab) = (0_u32, 0_u32, 0_u32, 0_u32, 0_u32);
        for x in 0..ours.len() {
            // Rows are too short for these sums to overflow. Wrapping additions avoid the overflow checks, which would
            // take longer than the additions.
            let (ours, theirs) = (u32::from(ours[x]), u32::from(theirs[x]));
            a = a.wrapping_add(ours);
            b = b.wrapping_add(theirs);
            aa = aa.wrapping_add(ours * ours);
            bb = bb.wrapping_add(theirs * theirs);
            ab = ab.wrapping_add(ours * theirs);
        }
        sum_a += u64::from(a);
        sum_b += u64::from(b);
        sum_aa += u64::from(aa);
        sum_bb += u64::from(bb);
        sum_ab += u64::from(ab);
    }
    let count = (part.width * part.height) as f32;
    let [a, b, aa, bb, ab] = [sum_a, sum_b, sum_aa, sum_bb, sum_ab].map(|sum| sum as f32 / count);
    let (ours, theirs) = (aa - a * a, bb - b * b);
    if ours < BLANK && theirs < BLANK {
        return 1.0;
    }
    (ab - a * b) / (ours * theirs).sqrt().max(1.0)
}

fn pixels(picture: &GrayImage, x: u32, y: u32, width: u32) -> &[u8] {
    let start = (y * picture.width() + x) as usize;
    &picture.as_raw()[start..start + width as usize]
}

#[cfg(test)]
mod tests {
    use super::*;
    use image::Rgb;

    /// Draws a line of artificial letters with this left margin, brightness and height. Each letter has 12 × 20 pixels
    /// and is given as a bit mask, with one bit for each block of 4 × 4 pixels.
    fn line(letters: &[u32], left: u32, light: u8, height: u32) -> RgbImage {
        RgbImage::from_fn(letters.len() as u32 * 16 + 16, height, |x, y| {
            let (x, y) = (x.wrapping_sub(left), y.wrapping_sub(8));
            let letter = letters.get((x / 16) as usize).filter(|_| y < 20 && x % 16 < 12);
            let ink = letter.is_some_and(|letter| letter >> (x % 16 / 4 + y / 4 * 3) & 1 == 1);
            Rgb([if ink { light / 4 } else { light }; 3])
        })
    }

    #[test]
    fn the_same_word_elsewhere_and_in_other_light_is_the_same_print() {
        let word = [
            0b111_101_101_101_111,
            0b001_001_111_101_111,
            0b111_100_111_001_111,
            0b101_101_111_101_101,
        ];
        let one = Fingerprint::of(&line(&word, 8, 200, 36), 1);
        let other = Fingerprint::of(&line(&word, 10, 150, 38), 1);
        assert!(one.is_same_as(&other) && other.is_same_as(&one));
        let mut misspelt = word;
        // Three blocks of one letter.
        misspelt[2] ^= 0b001_000_000_101_000;
        assert!(!one.is_same_as(&Fingerprint::of(&line(&misspelt, 8, 200, 36), 1)));
        assert!(
            !one.is_same_as(&Fingerprint::of(&line(&word[..3], 8, 200, 36), 1)),
            "shorter"
        );
        let small = Fingerprint::of(&line(&word, 8, 200, 36), 2);
        assert!(!small.is_same_as(&small), "too small to be sure");
    }

    #[test]
    fn lines_of_any_shape_can_be_compared() {
        for (width, height) in [(1, 1), (20, 20), (1, 500), (500, 21)] {
            for step in 0..4 {
                let fingerprint = Fingerprint::of(&RgbImage::new(width, height), step);
                assert_eq!(
                    fingerprint.is_same_as(&fingerprint),
                    width.min(height) >= LEAST_SIDE * step.max(1)
                );
            }
        }
    }
}
