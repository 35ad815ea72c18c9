//! Upright boxes on a photo, and their pixels as a model takes them.

use image::RgbImage;
use rebound_agent_protocol::manifest::Resize;

use crate::recognise::resize::resize;

/// Left, top, right and bottom in pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Area(pub [f32; 4]);

impl Area {
    pub fn whole(picture: &RgbImage) -> Self {
        Self([0.0, 0.0, picture.width() as f32, picture.height() as f32])
    }

    pub fn width(self) -> f32 {
        (self.0[2] - self.0[0]).max(0.0)
    }

    pub fn height(self) -> f32 {
        (self.0[3] - self.0[1]).max(0.0)
    }

    pub fn size(self) -> f32 {
        self.width() * self.height()
    }

    pub fn contains(self, (x, y): (f32, f32)) -> bool {
        (self.0[0]..self.0[2]).contains(&x) && (self.0[1]..self.0[3]).contains(&y)
    }

    /// What both areas cover. Its size is 0 if they lie apart.
    pub fn within(self, other: Self) -> Self {
        let (a, b) = (self.0, other.0);
        Self([a[0].max(b[0]), a[1].max(b[1]), a[2].min(b[2]), a[3].min(b[3])])
    }

    /// Intersection over union, 0 to 1.
    pub fn overlap(self, other: Self) -> f32 {
        let common = self.within(other).size();
        common / (self.size() + other.size() - common).max(f32::EPSILON)
    }

    /// The area with a margin on each side, in pixels.
    pub fn grown(self, margin: f32) -> Self {
        let [left, top, right, bottom] = self.0;
        Self([left - margin, top - margin, right + margin, bottom + margin])
    }

    /// The whole pixels of the picture that the area covers; at least one.
    pub fn snapped(self, picture: &RgbImage) -> Self {
        let span = |from: f32, to: f32, side: u32| {
            let from = from.round().clamp(0.0, side as f32 - 1.0);
            (from, to.round().clamp(from + 1.0, side as f32))
        };
        let (left, right) = span(self.0[0], self.0[2], picture.width());
        let (top, bottom) = span(self.0[1], self.0[3], picture.height());
        Self([left, top, right, bottom])
    }

    /// This part of the picture, stretched to a size.
    pub fn cut(self, picture: &RgbImage, width: u32, height: u32, how: Resize) -> RgbImage {
        let [left, top, right, bottom] = self.snapped(picture).0.map(|edge| edge as usize);
        let rows = picture.as_raw().chunks_exact(picture.width() as usize * 3);
        let mut part = RgbImage::new((right - left) as u32, (bottom - top) as u32);
        for (to, from) in part.chunks_exact_mut((right - left) * 3).zip(rows.skip(top)) {
            to.copy_from_slice(&from[left * 3..right * 3]);
        }
        resize(&part, width, height, how)
    }
}

/// Planes of red, green and blue, with values from 0 to 255.
pub fn planes(picture: &RgbImage) -> Vec<f32> {
    let mut planes = Vec::with_capacity(picture.len());
    let (pixels, _) = picture.as_chunks::<3>();
    for channel in 0..3 {
        planes.extend(pixels.iter().map(|pixel| f32::from(pixel[channel])));
    }
    planes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_area_gives_pixels_of_the_picture() {
        let picture = RgbImage::from_fn(4, 3, |x, y| image::Rgb([x as u8, y as u8, 0]));
        let first = |area| Area(area).cut(&picture, 1, 1, Resize::Bilinear).into_raw();
        assert_eq!(first([2.0, 1.0, 3.0, 2.0]), [2, 1, 0]);
        assert_eq!(first([-9.0, -9.0, -5.0, -5.0]), [0, 0, 0]);
        assert_eq!(first([50.0, 50.0, 40.0, 90.0]), [3, 2, 0]);
    }
}
