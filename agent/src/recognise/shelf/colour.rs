//! Tells whether a price tag has one of the colours with which stores mark offers.

use image::{Rgb, RgbImage};

use super::area::Area;

/// How many pixels are looked at along each side.
const SAMPLES: u32 = 16;
/// This percentage of a tag must have the colour. The rest is print, a white field, or the shelf's edge.
const COLOURED_LEAST: u32 = 35;

/// True if much of the tag is a strong yellow, orange or red. White paper in warm light is too pale for that.
pub fn is_signal(photo: &RgbImage, tag: Area) -> bool {
    let [left, top, right, bottom] = tag.snapped(photo).0.map(|edge| edge as u32);
    let at = |from, to, step| from + (to - from) * (2 * step + 1) / (2 * SAMPLES);
    let is_coloured = |sample: &u32| {
        let Rgb(pixel) = photo[(
            at(left, right, sample % SAMPLES),
            at(top, bottom, sample / SAMPLES),
        )];
        let [red, green, blue] = pixel.map(u32::from);
        // A lamp bleaches yellow until red and green are both at their limit. Warm white has less green than red.
        let is_bleached = red >= 220 && 32 * green >= 31 * red && 6 * blue < 5 * red;
        8 * green < 9 * red && (is_bleached || (red >= 120 && 3 * blue < 2 * red))
    };
    100 * (0..SAMPLES * SAMPLES).filter(is_coloured).count() as u32 >= COLOURED_LEAST * SAMPLES * SAMPLES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yellow_and_red_are_signals_and_warm_white_is_none() {
        let colours = [
            [240, 220, 40],
            [255, 255, 195],
            [200, 30, 40],
            [255, 240, 205],
            [235, 215, 170],
            [130, 200, 40],
            [40, 30, 10],
        ];
        let found = colours.map(|colour| {
            let photo = RgbImage::from_fn(40, 20, |x, _| Rgb(if x < 20 { colour } else { [255; 3] }));
            is_signal(&photo, Area([-5.0, 0.0, 50.0, 20.0]))
        });
        assert_eq!(found, [true, true, true, false, false, false, false]);
    }
}
