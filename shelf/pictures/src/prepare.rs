//! Decodes pictures within limits, and makes them small, upright and opaque. Start with [`prepare`].

use std::io::Cursor;

use image::codecs::jpeg::JpegEncoder;
use image::imageops::FilterType;
use image::metadata::Orientation;
use image::{DynamicImage, ImageDecoder, ImageError, ImageFormat, ImageReader, Limits, Rgb, RgbImage};
use rebound_jpeg::{FULL_SIZE_PIXELS_MAX, Jpeg, Upright};

use crate::Unusable;

/// The longer side of a stored picture, in pixels, at most. Recognition looks at far fewer.
const SIDE_MAX: u32 = 640;
/// A picture with a shorter side than this, in pixels, shows no pack. Shops serve such pictures in place of none.
const SIDE_MIN: u32 = 8;
/// Maximum number of pixels of a JPEG. Other formats cannot be reduced while they are decoded, and may have fewer.
const JPEG_PIXELS_MAX: u64 = 256_000_000;
/// A picture that needs no change is stored as it is if it has at most this many bytes.
const UNCHANGED_BYTES_MAX: usize = 256 << 10;
/// Maximum number of bytes that a decoder takes besides the pixels, such as for a compressed colour profile.
const DECODER_BYTES_MAX: u64 = 32 << 20;
/// Quality of the JPEGs that we write, from 1 to 100.
const QUALITY: u8 = 90;
const PREVIEW_QUALITY: u8 = 70;

/// The bytes to store for a pack shot, and its pixels. The same input gives the same bytes.
///
/// # Errors
///
/// If the picture cannot be [decoded](decode), or is too small to show a pack.
pub fn prepare(bytes: Vec<u8>) -> Result<(Vec<u8>, RgbImage), Unusable> {
    let (Upright { image, .. }, is_plain) = open(&bytes)?;
    let (width, height) = image.dimensions();
    if width.min(height) < SIDE_MIN {
        return Err(Unusable(format!("has only {width} × {height} pixels")));
    }
    if is_plain && width.max(height) <= SIDE_MAX && bytes.len() <= UNCHANGED_BYTES_MAX {
        return Ok((bytes, image));
    }
    let image = shrink(image, SIDE_MAX);
    Ok((jpeg(&image), image))
}

/// Decodes a JPEG, PNG or WebP. Turns it as its EXIF data say, and makes transparent parts white. Reduces a JPEG
/// of more than 64 million pixels.
///
/// # Errors
///
/// If it is none of these, is damaged, or has too many pixels.
pub fn decode(bytes: &[u8]) -> Result<RgbImage, Unusable> {
    upright(bytes).map(|picture| picture.image)
}

/// Like [`decode`], and tells the size of the picture before it was reduced.
///
/// # Errors
///
/// Those of [`decode`].
pub fn upright(bytes: &[u8]) -> Result<Upright, Unusable> {
    open(bytes).map(|(picture, _)| picture)
}

/// Cuts the box `[left, top, right, bottom]` out of a photo, as a JPEG to store.
///
/// # Errors
///
/// If the photo cannot be decoded, or the box is not on it.
pub fn crop(photo: &[u8], area: [i32; 4]) -> Result<Vec<u8>, Unusable> {
    let photo = upright(photo)?;
    let [left, top, right, bottom] = area.map(|side| side.max(0).unsigned_abs() / photo.reduction);
    let photo = DynamicImage::from(photo.image);
    let part = photo.crop_imm(left, top, right.saturating_sub(left), bottom.saturating_sub(top));
    if part.width() == 0 || part.height() == 0 {
        return Err(Unusable(format!("has nothing at {area:?}")));
    }
    Ok(jpeg(&shrink(part.into_rgb8(), SIDE_MAX)))
}

/// A JPEG of the upright photo for a screen. Neither side has more than `side` pixels.
/// With `part`, it has only that: left, top, width and height in pixels.
///
/// # Errors
///
/// Those of [`decode`].
pub fn preview(photo: &[u8], side: u32, part: Option<[u32; 4]>) -> Result<Vec<u8>, Unusable> {
    let mut image = DynamicImage::from(decode(photo)?);
    if let Some([left, top, width, height]) = part {
        image = image.crop_imm(
            left.min(image.width() - 1),
            top.min(image.height() - 1),
            width.max(1),
            height.max(1),
        );
    }
    let side = side.min(image.width().max(image.height()));
    Ok(encode(&image.thumbnail(side, side).into_rgb8(), PREVIEW_QUALITY))
}

/// Scales a picture down until neither side has more than `side` pixels.
pub fn shrink(image: RgbImage, side: u32) -> RgbImage {
    if image.width().max(image.height()) <= side {
        return image;
    }
    DynamicImage::from(image)
        .resize(side, side, FilterType::Triangle)
        .into_rgb8()
}

/// Encodes a picture whose sides have 1 to 65 535 pixels.
pub fn jpeg(image: &RgbImage) -> Vec<u8> {
    encode(image, QUALITY)
}

fn encode(image: &RgbImage, quality: u8) -> Vec<u8> {
    let mut bytes = Vec::new();
    let written = JpegEncoder::new_with_quality(&mut bytes, quality).encode_image(image);
    written.expect("the sides fit a JPEG, and writing to memory does not fail");
    bytes
}

/// Decodes a picture. Also says whether every program shows these bytes alike: a JPEG or PNG, upright and opaque.
fn open(bytes: &[u8]) -> Result<(Upright, bool), Unusable> {
    let format = match image::guess_format(bytes) {
        Ok(format @ (ImageFormat::Jpeg | ImageFormat::Png | ImageFormat::WebP)) => format,
        Ok(format) => {
            let name = format!("{format:?}").to_uppercase();
            return Err(Unusable(format!(
                "has the format {name}: convert it to JPEG, PNG or WebP"
            )));
        }
        Err(_) if bytes.is_empty() => return Err(Unusable("is empty".into())),
        Err(_) if matches!(bytes.get(4..9), Some(b"ftyph" | b"ftypm")) => {
            return Err(Unusable(
                "has the format HEIC: convert it to JPEG, PNG or WebP".into(),
            ));
        }
        Err(_) => return Err(Unusable("is not a JPEG, PNG or WebP picture".into())),
    };
    if format != ImageFormat::Jpeg {
        return open_full_size(bytes, format);
    }
    let unreadable = |error: rebound_jpeg::Error| Unusable(error.to_string());
    let jpeg = Jpeg::read(bytes).map_err(unreadable)?;
    if check_size(jpeg.size(), JPEG_PIXELS_MAX)? > FULL_SIZE_PIXELS_MAX
        && let Some(reduced) = jpeg.decode().map_err(unreadable)?
    {
        return Ok((reduced, false));
    }
    let whole = jpeg.whole().map_err(unreadable)?;
    let (picture, is_plain) = open_full_size(&whole, format)?;
    Ok((picture, is_plain && bytes.starts_with(&whole)))
}

fn reader(bytes: &[u8], format: ImageFormat) -> ImageReader<Cursor<&[u8]>> {
    let mut reader = ImageReader::with_format(Cursor::new(bytes), format);
    let mut limits = Limits::no_limits();
    limits.max_alloc = Some(DECODER_BYTES_MAX);
    reader.limits(limits);
    reader
}

/// About how many bytes of memory [`prepare`] takes, by the picture's header. What it refuses is not decoded.
pub fn memory(bytes: &[u8]) -> usize {
    let decoded = || -> Option<u64> {
        let format = image::guess_format(bytes).ok()?;
        let ((width, height), decoding) = if format == ImageFormat::Jpeg {
            let jpeg = Jpeg::read(bytes).ok()?;
            check_size(jpeg.size(), JPEG_PIXELS_MAX).ok()?;
            (jpeg.size(), jpeg.memory())
        } else {
            let decoder = reader(bytes, format).into_decoder().ok()?;
            let pixels = check_size(decoder.dimensions(), FULL_SIZE_PIXELS_MAX).ok()?;
            // The pixels are copied to turn them, and to put them on white.
            (decoder.dimensions(), 2 * decoder.total_bytes().max(4 * pixels))
        };
        // Shrinking goes through four floats for each pixel of a picture with one side at full length.
        Some(decoding + 16 * u64::from(width.max(height)) * u64::from(width.min(height).min(SIDE_MAX)))
    };
    3 * bytes.len() + decoded().unwrap_or(0) as usize
}

fn open_full_size(bytes: &[u8], format: ImageFormat) -> Result<(Upright, bool), Unusable> {
    let damaged = |error: ImageError| Unusable(format!("is damaged: {}", error.to_string().trim()));
    let mut decoder = reader(bytes, format).into_decoder().map_err(damaged)?;
    check_size(decoder.dimensions(), FULL_SIZE_PIXELS_MAX)?;
    let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
    let mut image = DynamicImage::from_decoder(decoder).map_err(damaged)?;
    image.apply_orientation(orientation);
    if image.color().has_alpha() {
        return Ok((Upright::full_size(on_white(image)), false));
    }
    let is_plain = format != ImageFormat::WebP && orientation == Orientation::NoTransforms;
    Ok((Upright::full_size(image.into_rgb8()), is_plain))
}

/// The number of pixels, unless there are more than `max`.
fn check_size((width, height): (u32, u32), max: u64) -> Result<u64, Unusable> {
    let pixels = u64::from(width) * u64::from(height);
    if pixels > max {
        let millions = max / 1_000_000;
        return Err(Unusable(format!(
            "has {width} × {height} pixels: scale it down to {millions} million or fewer"
        )));
    }
    Ok(pixels)
}

fn on_white(image: DynamicImage) -> RgbImage {
    let image = image.into_rgba8();
    RgbImage::from_fn(image.width(), image.height(), |x, y| {
        let [red, green, blue, alpha] = image.get_pixel(x, y).0.map(u32::from);
        Rgb([red, green, blue].map(|value| (255 - (255 - value) * alpha / 255) as u8))
    })
}

#[cfg(test)]
mod tests {
    use image::{Rgba, RgbaImage};

    use super::*;

    /// Red on the left, blue on the right.
    fn halves(width: u32, height: u32) -> RgbImage {
        RgbImage::from_fn(width, height, |x, _| {
            Rgb(if x < width / 2 { [255, 0, 0] } else { [0, 0, 255] })
        })
    }

    fn stored(bytes: Vec<u8>) -> RgbImage {
        image::load_from_memory(&prepare(bytes).unwrap().0)
            .unwrap()
            .into_rgb8()
    }

    /// Puts a segment with EXIF data into a JPEG.
    fn with_exif(jpeg: &[u8], exif: &[u8]) -> Vec<u8> {
        let length = (exif.len() as u16 + 8).to_be_bytes();
        [&jpeg[..2], &[0xff, 0xe1], &length, b"Exif\0\0", exif, &jpeg[2..]].concat()
    }

    #[test]
    fn small_pictures_stay_as_they_are_and_large_ones_shrink() {
        let small = jpeg(&halves(64, 32));
        assert_eq!(prepare(small.clone()).unwrap().0, small);
        assert_eq!(stored(jpeg(&halves(1280, 64))).dimensions(), (640, 32));
    }

    #[test]
    fn pictures_become_upright_and_opaque() {
        let turn_right = b"MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0";
        let upright = stored(with_exif(&jpeg(&halves(64, 32)), turn_right));
        assert_eq!(upright.dimensions(), (32, 64));
        assert!(upright.get_pixel(28, 4)[0] > 240, "the left half is now on top");

        let mut png = Cursor::new(Vec::new());
        let clear = RgbaImage::from_pixel(16, 16, Rgba([0, 0, 0, 0]));
        clear.write_to(&mut png, ImageFormat::Png).unwrap();
        assert_eq!(stored(png.into_inner()).get_pixel(8, 8).0, [255; 3]);
    }

    #[test]
    fn what_is_no_picture_says_why() {
        let good = jpeg(&halves(64, 64));
        let with_thumbnail = with_exif(&good, &good);
        let mut huge = good.clone();
        let frame = huge.windows(2).position(|marker| marker == [0xff, 0xc0]).unwrap();
        huge[frame + 5..frame + 9].copy_from_slice(&[0x40, 0, 0x40, 0]);
        for (bytes, wanted) in [
            (&b""[..], "is empty"),
            (b"<html>", "is not a JPEG, PNG or WebP picture"),
            (b"\0\0\0\x18ftypheic", "has the format HEIC"),
            (b"GIF89a", "has the format GIF"),
            (b"\x89PNG\r\n\x1a\n\0\0", "is damaged"),
            (&with_thumbnail[..with_thumbnail.len() - 20], "is cut short"),
            (&huge, "has 16384 × 16384 pixels"),
            (&jpeg(&halves(1, 1)), "has only 1 × 1 pixels"),
        ] {
            let why = prepare(bytes.to_vec()).unwrap_err().0;
            assert!(why.starts_with(wanted), "{why}");
        }
    }

    #[test]
    fn a_jpeg_without_its_end_marker_is_stored_with_one() {
        let whole = jpeg(&halves(64, 32));
        let (bytes, image) = prepare(whole[..whole.len() - 2].to_vec()).unwrap();
        assert_eq!(image, decode(&whole).unwrap());
        assert!(bytes.ends_with(&[0xff, 0xd9]));
    }

    #[test]
    fn the_header_says_what_a_picture_costs() {
        let mut bytes = jpeg(&halves(64, 64));
        assert!(memory(&bytes) < 1 << 20);
        let frame = bytes
            .windows(2)
            .position(|marker| marker == [0xff, 0xc0])
            .unwrap();
        bytes[frame + 5..frame + 9].copy_from_slice(&[0x3e, 0, 0x3e, 0]);
        assert!((500_000_000..700_000_000).contains(&memory(&bytes)));
        // The marker of a progressive JPEG.
        bytes[frame + 1] = 0xc2;
        assert!(memory(&bytes) > 2_000_000_000);
    }

    #[test]
    fn a_crop_ends_at_the_edges_of_the_photo() {
        let photo = jpeg(&halves(64, 32));
        let part = decode(&crop(&photo, [40, -5, 90, 20]).unwrap()).unwrap();
        assert_eq!(part.dimensions(), (24, 20));
        assert!(part.get_pixel(2, 2)[2] > 240);
        assert!(crop(&photo, [70, 0, 90, 20]).is_err());
    }
}
