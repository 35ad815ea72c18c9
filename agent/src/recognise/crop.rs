//! Cuts a confirmed pack out of a shelf photo, so that it becomes one more picture of its product.

use std::path::Path;

use image::codecs::jpeg::JpegEncoder;
use image::{DynamicImage, RgbImage, imageops};
use rebound_agent_protocol::frame::Failure;

/// A crop with a longer side than this is scaled down to it, in pixels.
const MAX_SIDE: u32 = 512;
/// JPEG quality of a crop, 1 to 100.
const QUALITY: u8 = 90;

/// Writes the part of `photo` within `edges` (left, top, right, bottom) to `to` as a JPEG. What lies outside the photo
/// is left out.
pub fn write(photo: &RgbImage, edges: [u32; 4], to: &Path) -> Result<(), Failure> {
    let [left, top, right, bottom] = edges;
    let (width, height) = (right.saturating_sub(left), bottom.saturating_sub(top));
    let mut crop = DynamicImage::from(imageops::crop_imm(photo, left, top, width, height).to_image());
    if crop.width() == 0 || crop.height() == 0 {
        let (width, height) = photo.dimensions();
        let why = format!("the place {edges:?} is not on the photo of {width} × {height} pixels");
        return Err(Failure::input(why));
    }
    if crop.width().max(crop.height()) > MAX_SIDE {
        crop = crop.thumbnail(MAX_SIDE, MAX_SIDE);
    }
    let mut jpeg = Vec::new();
    let unwritten = |why: String| Failure::recogniser(format!("the crop cannot be written: {why}"));
    let encoded = JpegEncoder::new_with_quality(&mut jpeg, QUALITY).encode_image(&crop.into_rgb8());
    encoded.map_err(|error| unwritten(error.to_string()))?;
    std::fs::write(to, jpeg).map_err(|error| unwritten(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crop_is_the_part_of_its_place_that_is_on_the_photo() {
        let photo = RgbImage::from_fn(100, 80, |x, _| [if x < 60 { 0 } else { 250 }; 3].into());
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        write(&photo, [60, 10, 130, 40], &path).unwrap();
        let crop = image::load_from_memory(&std::fs::read(&path).unwrap())
            .unwrap()
            .into_rgb8();
        assert_eq!(crop.dimensions(), (40, 30));
        assert!(crop.pixels().all(|pixel| pixel[0] > 240));
        for outside in [[100, 0, 120, 10], [50, 50, 40, 60]] {
            assert!(write(&photo, outside, &path).is_err(), "{outside:?}");
        }
    }
}
