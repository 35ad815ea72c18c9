//! Tells raised cents from whole prices. The reader gives both as `199`, and only the picture shows which it is.

use image::{RgbImage, imageops};
use rebound_agent_protocol::manifest::Resize;

use super::area::Area;
use crate::recognise::found::Word;

/// The size to which a number is stretched, and the columns that then show its first and its last digits.
const SIZE: (u32, u32) = (72, 48);
const FIRST: std::ops::Range<usize> = 4..30;
const LAST: std::ops::Range<usize> = 36..68;
/// Cents have less than this fraction of the height of the digits before them.
const CENTS_HEIGHT: f32 = 0.8;

/// Puts a space before the last two digits of a number on `picture`, if they are printed smaller: `1 99`.
pub fn part(word: &mut Word, picture: &RgbImage) {
    if !(3..=4).contains(&word.text.len()) || !word.text.bytes().all(|byte| byte.is_ascii_digit()) {
        return;
    }
    let [a, b, c, d] = word.corners.map(|corner| corner.map(|at| at as f32));
    let area = Area([a[0].min(d[0]), a[1].min(b[1]), b[0].max(c[0]), c[1].max(d[1])]);
    let grey = imageops::grayscale(&area.cut(picture, SIZE.0, SIZE.1, Resize::Bilinear));
    // A row crosses print if its brightness varies, whatever the colours are.
    let height = |columns: std::ops::Range<usize>| {
        let variance = |row: &[u8]| {
            let values = row[columns.clone()].iter().map(|value| f32::from(*value));
            let mean = values.clone().sum::<f32>() / columns.len() as f32;
            values.map(|value| (value - mean).powi(2)).sum::<f32>()
        };
        let rows: Vec<f32> = grey
            .as_raw()
            .chunks_exact(SIZE.0 as usize)
            .map(variance)
            .collect();
        let max = rows.iter().copied().fold(0.0, f32::max);
        rows.split(|row| 4.0 * row <= max)
            .map(<[f32]>::len)
            .max()
            .unwrap_or(0) as f32
    };
    if height(LAST) < CENTS_HEIGHT * height(FIRST) {
        word.text.insert(word.text.len() - 2, ' ');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_smaller_digits_are_cents() {
        for (bottom, wanted) in [(24, "1 99"), (42, "199")] {
            let is_ink = |x: u32, y: u32| x % 12 < 5 && (6..if x < 30 { 42 } else { bottom }).contains(&y);
            let picture = RgbImage::from_fn(72, 48, |x, y| {
                image::Rgb([if is_ink(x, y) { 20 } else { 230 }; 3])
            });
            let mut word = Word {
                text: "199".into(),
                confidence: 1.0,
                corners: [[0, 0], [72, 0], [72, 48], [0, 48]],
            };
            part(&mut word, &picture);
            assert_eq!(word.text, wanted);
        }
    }
}
