//! Turns a pack on a photo, or a product's picture, into a [`Descriptor`].

use image::RgbImage;
use ort::session::Session;
use ort::value::TensorRef;
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::Resize;

use super::area::{Area, planes};
use super::descriptor::Descriptor;

/// The model sees each pack stretched to a square of this many pixels.
const SIDE: u32 = 128;

/// A pixel belongs to a pack shot's background if no colour differs more from the corners', on a scale of 0 to 255.
/// This allows for the noise of JPEG, and keeps the edge of a white pack on white.
const BACKGROUND_TOLERANCE: u8 = 12;

/// The loaded model.
pub struct Describer {
    session: Session,
}

impl Describer {
    pub fn new(session: Session) -> Self {
        Self { session }
    }

    /// Describes what is in this area of the picture.
    pub fn describe(&mut self, picture: &RgbImage, area: Area) -> Result<Descriptor, Failure> {
        let input = planes(&area.cut(picture, SIDE, SIDE, Resize::Bicubic));
        let failed = |error: ort::Error| Failure::recogniser(format!("the describer failed: {error}"));
        let shape = [1, 3, SIDE as usize, SIDE as usize];
        let input = TensorRef::from_array_view((shape, input.as_slice())).map_err(failed)?;
        let outputs = self.session.run(ort::inputs![input]).map_err(failed)?;
        let output = |name| Some(outputs.get(name)?.try_extract_tensor::<f32>().ok()?.1);
        let area = area.snapped(picture);
        let aspect = area.width() / area.height();
        let described =
            || Descriptor::new(aspect, output("summary")?, output("patches")?, output("weights")?);
        described().ok_or_else(|| {
            Failure::recogniser("the describer's outputs have other names or sizes than expected")
        })
    }
}

/// The part of a pack shot that shows the pack. A picture without a plain background stays whole.
pub fn without_border(picture: &RgbImage) -> Area {
    let (width, height) = picture.dimensions();
    let corners =
        [(0, 0), (width - 1, 0), (0, height - 1), (width - 1, height - 1)].map(|(x, y)| picture[(x, y)].0);
    let is_like = |a: [u8; 3], b: [u8; 3]| (0..3).all(|at| a[at].abs_diff(b[at]) <= BACKGROUND_TOLERANCE);
    // A pack that fills its picture has corners of one colour too, but seldom white, grey or black ones.
    let is_plain = |colour: [u8; 3]| is_like(colour, [colour[1]; 3]);
    // One corner may hold a shop's badge.
    let is_background =
        |colour: &[u8; 3]| corners.iter().filter(|other| is_like(*colour, **other)).count() >= 3;
    let Some(background) = corners
        .into_iter()
        .find(|colour| is_plain(*colour) && is_background(colour))
    else {
        return Area::whole(picture);
    };
    let (mut columns, mut rows) = (vec![0_u32; width as usize], vec![0_u32; height as usize]);
    for (x, y, pixel) in picture.enumerate_pixels() {
        if !is_like(pixel.0, background) {
            columns[x as usize] += 1;
            rows[y as usize] += 1;
        }
    }
    // A line with only a speck in it still belongs to the border.
    let span = |counts: &[u32]| {
        let least = (counts.iter().max()? / 50).max(1);
        let is_pack = |count: &u32| *count > least;
        Some((
            counts.iter().position(is_pack)? as f32,
            counts.iter().rposition(is_pack)? as f32 + 1.0,
        ))
    };
    match (span(&columns), span(&rows)) {
        (Some((left, right)), Some((top, bottom))) => Area([left, top, right, bottom]),
        _ => Area::whole(picture),
    }
}

#[cfg(test)]
mod tests {
    use image::Rgb;

    use super::*;

    fn shot(background: [u8; 3]) -> RgbImage {
        let pack = Area([30.0, 10.0, 70.0, 90.0]);
        RgbImage::from_fn(100, 100, |x, y| {
            Rgb(if pack.contains((x as f32, y as f32)) {
                [200, 30, 30]
            } else {
                background
            })
        })
    }

    #[test]
    fn a_plain_border_goes_also_with_a_speck_in_a_corner() {
        for background in [[255; 3], [236; 3], [0; 3]] {
            let mut picture = shot(background);
            picture[(0, 0)] = Rgb([0, 0, 255]);
            assert_eq!(without_border(&picture), Area([30.0, 10.0, 70.0, 90.0]));
        }
    }

    #[test]
    fn a_pack_that_fills_its_picture_and_a_blank_picture_stay_whole() {
        for picture in [shot([20, 60, 200]), RgbImage::new(9, 7), RgbImage::new(1, 1)] {
            assert_eq!(without_border(&picture), Area::whole(&picture));
        }
    }
}
