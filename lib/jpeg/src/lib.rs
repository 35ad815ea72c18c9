//! Reads JPEGs as phones write them: with 200 megapixels, without an end marker, or with a video or a gain map behind
//! the picture. Start with [`Jpeg::read`].
//!
//! It decodes with the crate `jpeg-decoder`, whose pixels are closest to those of libjpeg, with which models are
//! trained. The crate `image` enlarges the colour planes with a bias, which can change a model's borderline decisions.

mod markers;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use image::metadata::Orientation;
use image::{DynamicImage, GrayImage, RgbImage};
use jpeg_decoder::{CodingProcess, Decoder, ImageInfo, PixelFormat};
use thiserror::Error;
use xxhash_rust::xxh3::xxh3_128;

use markers::END;

/// A JPEG with more pixels is decoded at a half, a quarter or an eighth of its width and height.
pub const FULL_SIZE_PIXELS_MAX: u64 = 64_000_000;

/// Why a JPEG cannot be read. The text continues a sentence, such as "the photo …".
#[derive(Debug, Error)]
pub enum Error {
    /// A part of the picture is missing.
    #[error("is cut short")]
    CutShort,
    /// The decoder refuses the data.
    #[error("is a damaged JPEG: {0}")]
    Damaged(#[from] jpeg_decoder::Error),
}

/// A JPEG whose header was read. Check its [size](Jpeg::size) before you call another method: they decode it.
pub struct Jpeg<'a> {
    /// The first picture in the file, without what follows it.
    bytes: &'a [u8],
    info: ImageInfo,
}

/// The pixels of a JPEG, turned as its EXIF data say.
pub struct Upright {
    /// The picture, perhaps reduced.
    pub image: RgbImage,
    /// How many pixels of the JPEG one pixel of `image` is wide and high: 1, 2, 4 or 8.
    pub reduction: u32,
    /// Width and height of the upright picture without reduction.
    pub size: (u32, u32),
}

impl Upright {
    /// A picture that is not reduced.
    pub fn full_size(image: RgbImage) -> Upright {
        Upright {
            size: image.dimensions(),
            reduction: 1,
            image,
        }
    }
}

impl<'a> Jpeg<'a> {
    /// Reads the header, and finds the end of the picture.
    pub fn read(file: &'a [u8]) -> Result<Jpeg<'a>, Error> {
        let bytes = markers::first_picture(file).ok_or(Error::CutShort)?;
        let mut decoder = Decoder::new(bytes);
        decoder.read_info()?;
        let info = decoder.info().ok_or(Error::CutShort)?;
        Ok(Jpeg { bytes, info })
    }

    /// Width and height in pixels, before the picture is turned.
    pub fn size(&self) -> (u32, u32) {
        (self.info.width.into(), self.info.height.into())
    }

    /// About how many bytes of memory decoding and turning the picture take.
    pub fn memory(&self) -> u64 {
        let pixels = u64::from(self.info.width) * u64::from(self.info.height);
        // Unless it is sequential, a decoder keeps two bytes for each sample of the full size.
        let is_sequential = self.info.coding_process == CodingProcess::DctSequential;
        let kept = if is_sequential { 0 } else { 2 * pixels };
        kept * self.info.pixel_format.pixel_bytes() as u64 + 8 * pixels.min(FULL_SIZE_PIXELS_MAX)
    }

    /// The picture with its end marker, for any decoder. Some decoders would fill a missing part with grey.
    pub fn whole(&self) -> Result<Cow<'a, [u8]>, Error> {
        if self.bytes.ends_with(&END) {
            return Ok(self.bytes.into());
        }
        // Let two different runs of bits follow the data. If no pixel depends on them, only the marker was missing.
        let hash_with = |filler: u8| {
            let bytes = [self.bytes, &[filler; 16], &END].concat();
            self.pixels(&bytes).ok().map(|(pixels, _)| xxh3_128(&pixels))
        };
        match hash_with(0x00) {
            Some(hash) if hash_with(0xb5) == Some(hash) => Ok([self.bytes, &END].concat().into()),
            _ => Err(Error::CutShort),
        }
    }

    /// Decodes the picture. `None` for the rare kinds that no camera writes: CMYK and lossless.
    pub fn decode(&self) -> Result<Option<Upright>, Error> {
        if self.info.pixel_format == PixelFormat::CMYK32
            || self.info.coding_process == CodingProcess::Lossless
        {
            return Ok(None);
        }
        let (pixels, orientation) = self.pixels(&self.whole()?)?;
        let (size, reduction) = (self.size(), self.reduction());
        let (width, height) = (size.0.div_ceil(reduction), size.1.div_ceil(reduction));
        let image = match self.info.pixel_format {
            PixelFormat::L8 => GrayImage::from_raw(width, height, pixels).map(DynamicImage::from),
            _ => RgbImage::from_raw(width, height, pixels).map(DynamicImage::from),
        };
        let mut image = image.ok_or(Error::CutShort)?;
        image.apply_orientation(orientation);
        let is_on_its_side = image.width() != width;
        Ok(Some(Upright {
            image: image.into_rgb8(),
            reduction,
            size: if is_on_its_side { (size.1, size.0) } else { size },
        }))
    }

    fn reduction(&self) -> u32 {
        let pixels = u64::from(self.info.width) * u64::from(self.info.height);
        let fits = |by: &u32| pixels <= FULL_SIZE_PIXELS_MAX * u64::from(by * by);
        [1, 2, 4].into_iter().find(fits).unwrap_or(8)
    }

    fn pixels(&self, bytes: &[u8]) -> Result<(Vec<u8>, Orientation), Error> {
        let mut decoder = Decoder::new(bytes);
        let by = self.reduction() as u16;
        if by > 1 {
            decoder.scale(self.info.width.div_ceil(by), self.info.height.div_ceil(by))?;
        }
        let pixels = decoder.decode()?;
        // Damaged EXIF data is treated like missing EXIF data.
        let orientation = decoder.exif_data().and_then(Orientation::from_exif_chunk);
        Ok((pixels, orientation.unwrap_or(Orientation::NoTransforms)))
    }
}
