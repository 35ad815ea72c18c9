//! Measures how good a photo is, so that a shelf report can ask for a better one. Start with [`Quality::of`].
//!
//! All figures come from a copy whose longer side has at most [`COPY_SIDE`] pixels, so that they do not depend on the
//! camera's resolution. The copy is divided into horizontal bands. To save time, only every third band is computed and
//! measured.
//!
//! **Sharpness** is the fraction of an edge's contrast that lies between two neighbouring pixels. It is 1 if the edge
//! is one pixel wide, 0.4 after a blur with a standard deviation of 1 pixel, and 0.2 after one of 2 pixels. Each band
//! is cut into small tiles. A tile with enough contrast gets a score: the largest difference between neighbouring
//! pixels, divided by the tile's contrast. The photo's sharpness is the score that the best quarter of these tiles
//! reach. So a shelf in focus counts as sharp, even if the floor in front of it is blurred.

use image::{Rgb, RgbImage};
use rebound_agent_protocol::manifest::Resize;
use serde::Serialize;

use super::classifier::rounded;
use super::resize::{Part, resize_part};

/// Quality is measured on a downscaled copy of the photo. This is the copy's maximum width and height, in pixels.
const COPY_SIDE: u32 = 1024;
/// The downscaled photo is measured in horizontal bands, each cut into square tiles. This is the height of a band and
/// the side of a tile, in pixels.
const TILE_SIDE: u32 = 32;
/// Only every third horizontal band of the downscaled photo is measured. This is the distance between the tops of two
/// measured bands, in pixels.
const BAND_STEP: usize = 3 * TILE_SIDE as usize;
/// A tile is measured only if its brightest and darkest pixel differ by at least this, on a scale of 0 to 255. With
/// less contrast, the differences between pixels are mostly noise.
const CONTRAST_LEAST: u8 = 48;
/// A pixel is overexposed if all its colour values are at least this, on a scale of 0 to 255.
const GLARE_LEAST: u8 = 250;

/// The size and quality of an upright photo: the field `photo` of a result.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Quality {
    /// Width of the photo in pixels.
    pub width: u32,
    /// Height of the photo in pixels.
    pub height: u32,
    /// From 0 (blurred) to 1 (edges are one pixel wide). Also 0 if no part of the photo has enough contrast.
    pub sharpness: f64,
    /// Mean brightness: 0 is black, 1 white.
    pub brightness: f64,
    /// The fraction of pixels that are overexposed, 0 to 1.
    pub glare: f64,
}

impl Quality {
    /// Measures a photo that has been turned upright.
    pub fn of(photo: &RgbImage) -> Self {
        let size = copy_size(photo.dimensions());
        let (mut tiles, mut bright, mut blown_out, mut pixels) = (Vec::new(), 0, 0, 0);
        for top in (0..size.1).step_by(BAND_STEP) {
            let band = Part {
                x: 0,
                y: top,
                width: size.0,
                height: TILE_SIDE.min(size.1 - top),
            };
            let band = resize_part(photo, size, band, Resize::Bilinear);
            let grey: Vec<u8> = band.pixels().map(|pixel| luma(pixel.0)).collect();
            let is_blown_out = |pixel: &&Rgb<u8>| pixel.0.iter().all(|value| *value >= GLARE_LEAST);
            blown_out += band.pixels().filter(is_blown_out).count();
            bright += grey.iter().map(|value| u64::from(*value)).sum::<u64>();
            pixels += grey.len();
            let rows: Vec<&[u8]> = grey.chunks_exact(size.0 as usize).collect();
            let starts = (0..size.0 as usize).step_by(TILE_SIDE as usize);
            tiles.extend(starts.filter_map(|left| steepness(&rows, left)));
        }
        tiles.sort_by(f32::total_cmp);
        let sharpness = tiles.get(tiles.len() * 3 / 4).copied().unwrap_or(0.0);
        Self {
            width: photo.width(),
            height: photo.height(),
            sharpness: rounded(sharpness),
            brightness: rounded((bright as f64 / pixels as f64 / 255.0) as f32),
            glare: rounded((blown_out as f64 / pixels as f64) as f32),
        }
    }
}

/// The size to which a photo of this width and height is scaled down before it is measured.
fn copy_size((width, height): (u32, u32)) -> (u32, u32) {
    let longer = width.max(height).max(COPY_SIDE);
    let side = |side: u32| (u64::from(side) * u64::from(COPY_SIDE) / u64::from(longer)).max(1) as u32;
    (side(width), side(height))
}

/// Perceived brightness of a colour (luma, by ITU-R BT.601).
pub(super) fn luma([red, green, blue]: [u8; 3]) -> u8 {
    ((u32::from(red) * 299 + u32::from(green) * 587 + u32::from(blue) * 114 + 500) / 1000) as u8
}

/// The largest difference between two neighbouring pixels of a tile, as a fraction of the tile's contrast. The tile
/// begins at column `left` of these rows. `None` if the tile has too little contrast.
fn steepness(rows: &[&[u8]], left: usize) -> Option<f32> {
    let (mut darkest, mut brightest, mut step) = (u8::MAX, 0, 0);
    let mut above: Option<&[u8]> = None;
    for row in rows {
        let row = &row[left..row.len().min(left + TILE_SIDE as usize)];
        for value in row {
            darkest = darkest.min(*value);
            brightest = brightest.max(*value);
        }
        let across = row.iter().zip(&row[1..]);
        let down = above.unwrap_or(row).iter().zip(row);
        step = across
            .chain(down)
            .map(|(a, b)| a.abs_diff(*b))
            .fold(step, u8::max);
        above = Some(row);
    }
    let contrast = brightest.saturating_sub(darkest);
    (contrast >= CONTRAST_LEAST).then(|| f32::from(step) / f32::from(contrast))
}

#[cfg(test)]
mod tests {
    use super::*;
    use image::imageops::blur;

    /// Dark bars on a light ground, `bar` pixels wide.
    fn bars(width: u32, height: u32, bar: u32) -> RgbImage {
        RgbImage::from_fn(width, height, |x, _| {
            Rgb([if (x / bar).is_multiple_of(2) { 40 } else { 200 }; 3])
        })
    }

    #[test]
    fn blur_lowers_the_sharpness_and_nothing_else() {
        let sharp = bars(640, 480, 20);
        let measured = Quality::of(&sharp);
        let expected = Quality {
            width: 640,
            height: 480,
            sharpness: 1.0,
            brightness: 0.4706,
            glare: 0.0,
        };
        assert_eq!(measured, expected);
        // Blur an edge with a standard deviation of s pixels. The largest difference between neighbouring pixels is
        // then 1 ÷ (s · √(2π)) of the edge's contrast.
        for (sigma, expected) in [(1.0, 0.38), (2.0, 0.20), (4.0, 0.10)] {
            let blurred = Quality::of(&blur(&sharp, sigma));
            assert!(
                (blurred.sharpness - expected).abs() < 0.03,
                "{sigma}: {blurred:?}"
            );
            assert!(
                (blurred.brightness - measured.brightness).abs() < 0.01,
                "{sigma}: {blurred:?}"
            );
        }
    }

    #[test]
    fn contrast_and_resolution_do_not_change_the_sharpness() {
        let blurred = blur(&bars(1024, 768, 20), 2.0);
        let faint = RgbImage::from_fn(1024, 768, |x, y| {
            Rgb(blurred.get_pixel(x, y).0.map(|value| value / 2 + 60))
        });
        let large = blur(&bars(2048, 1536, 40), 4.0);
        let usual = Quality::of(&blurred).sharpness;
        for other in [faint, large] {
            let other = Quality::of(&other).sharpness;
            assert!((other - usual).abs() < 0.03, "{other} instead of {usual}");
        }
    }

    #[test]
    fn glare_is_the_part_that_is_white() {
        let photo = RgbImage::from_fn(400, 100, |x, _| Rgb([if x < 100 { 255 } else { 0 }; 3]));
        let measured = Quality::of(&photo);
        assert_eq!((measured.glare, measured.brightness), (0.25, 0.25));
    }

    #[test]
    fn photos_of_any_shape_are_measured() {
        for (width, height) in [(1, 1), (1, 5000), (5000, 1), (33, 65)] {
            let measured = Quality::of(&RgbImage::new(width, height));
            assert_eq!(
                (measured.width, measured.height, measured.sharpness),
                (width, height, 0.0)
            );
        }
    }
}
