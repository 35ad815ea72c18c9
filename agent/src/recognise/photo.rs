//! Opens untrusted photos: checks come first, decoding last. See [`open`].
//!
//! The checks, in order: the photo must be a regular file within the byte limit. Its first bytes must show JPEG, PNG or
//! WebP. A JPEG must be complete. The width, height and pixel count in the header must be within limits. Only then is
//! the photo decoded, with a memory limit. A very large JPEG is reduced meanwhile. The camera's orientation is applied,
//! and transparent areas become white.

use std::fs::File;
use std::io::{Cursor, ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use image::metadata::Orientation;
use image::{DynamicImage, ImageDecoder, ImageError, ImageFormat, ImageReader, Limits, RgbImage, RgbaImage};
use rebound_agent_protocol::frame::Failure;
use rebound_jpeg::{Jpeg, Upright};
use serde_json::Value;

/// Largest width or height of a photo, in pixels.
pub const MAX_SIDE: u32 = 32_768;

/// Decoder memory per allowed pixel, in bytes: twice the size of a 16-bit RGBA pixel.
const DECODER_BYTES_PER_PIXEL: u64 = 16;

/// Memory that a decoder may use in addition to that for pixels, in bytes.
const DECODER_SPARE_BYTES: u64 = 16 * 1024 * 1024;

/// Maximum size of the pixels of a photo that cannot be reduced while it is decoded, such as a PNG, in bytes.
const DECODED_BYTES_MAX: u64 = 640 * 1024 * 1024;

/// The default limit on pixels counts on a JPEG being reduced. Under it, other photos may have only this many.
const UNREDUCED_PIXELS_MAX: u64 = 60_000_000;

/// Size limits of a photo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PhotoLimits {
    /// Largest photo file, in bytes.
    pub max_bytes: u64,
    /// Maximum number of pixels (width × height) that the photo may have.
    pub max_pixels: u64,
}

/// Opens, checks and decodes a photo. The [`Failure`] has the cause `fetch` if the file is missing, unreadable or not a
/// regular file, and `input` if the photo itself is bad.
pub fn open(path: &Path, limits: PhotoLimits) -> Result<Upright, Failure> {
    decode(&read(path, limits.max_bytes)?, limits)
}

/// Checks that the photo is a readable regular file within the byte limit. Does not check its content.
pub fn check_file(path: &Path, max_bytes: u64) -> Result<(), Failure> {
    open_file(path, max_bytes).map(drop)
}

fn read(path: &Path, max_bytes: u64) -> Result<Vec<u8>, Failure> {
    let (file, len) = open_file(path, max_bytes)?;
    let mut bytes = Vec::with_capacity(usize::try_from(len).unwrap_or(0) + 1);
    // The file may grow while it is read, so at most one byte more than allowed is read.
    let read = file.take(max_bytes.saturating_add(1)).read_to_end(&mut bytes);
    read.map_err(|error| unreadable(path, &error))?;
    if bytes.len() as u64 > max_bytes {
        return Err(too_large(bytes.len() as u64, max_bytes));
    }
    Ok(bytes)
}

fn open_file(path: &Path, max_bytes: u64) -> Result<(File, u64), Failure> {
    // Without O_NONBLOCK, opening a FIFO would wait for a writer.
    let file = File::options()
        .read(true)
        .custom_flags(libc::O_NONBLOCK | libc::O_CLOEXEC)
        .open(path);
    let file = file.map_err(|error| unreadable(path, &error))?;
    let meta = file.metadata().map_err(|error| unreadable(path, &error))?;
    if !meta.is_file() {
        return Err(Failure::fetch(format!(
            "{} is not a regular file",
            path.display()
        )));
    }
    if meta.len() > max_bytes {
        return Err(too_large(meta.len(), max_bytes));
    }
    Ok((file, meta.len()))
}

fn unreadable(path: &Path, error: &std::io::Error) -> Failure {
    match error.kind() {
        ErrorKind::NotFound => Failure::fetch(format!("the photo {} is gone", path.display())),
        _ => Failure::fetch(format!("the photo {} cannot be read: {error}", path.display())),
    }
}

fn too_large(len: u64, max_bytes: u64) -> Failure {
    Failure::input(format!(
        "the photo has {len} bytes; at most {max_bytes} are allowed; see `max_photo_bytes` under [limits] in the manifest"
    ))
}

fn decode(bytes: &[u8], limits: PhotoLimits) -> Result<Upright, Failure> {
    let format = format_of(bytes)?;
    if format != ImageFormat::Jpeg {
        return decode_other(bytes, format, limits).map(Upright::full_size);
    }
    let unreadable = |error| Failure::input(format!("the photo {error}"));
    let jpeg = Jpeg::read(bytes).map_err(unreadable)?;
    check_dimensions(jpeg.size(), 0, limits)?;
    match jpeg.decode().map_err(unreadable)? {
        Some(photo) => Ok(photo),
        None => decode_other(&jpeg.whole().map_err(unreadable)?, format, limits).map(Upright::full_size),
    }
}

/// Turns the places in a result from pixels of the reduced photo into pixels of the photo itself.
pub fn enlarge_places(result: &mut Value, photo: &Upright) {
    fn multiply(place: &mut Value, by: i64) {
        match place {
            Value::Array(parts) => parts.iter_mut().for_each(|part| multiply(part, by)),
            number => *number = number.as_i64().map(|pixels| pixels * by).into(),
        }
    }
    for list in ["objects", "words"] {
        let found = result
            .get_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        found
            .filter_map(|one| one.get_mut("box"))
            .for_each(|place| multiply(place, photo.reduction.into()));
    }
    if let Some(quality) = result.get_mut("photo") {
        quality["width"] = photo.size.0.into();
        quality["height"] = photo.size.1.into();
    }
}

fn decode_other(bytes: &[u8], format: ImageFormat, limits: PhotoLimits) -> Result<RgbImage, Failure> {
    let mut limits = limits;
    if limits.max_pixels == rebound_agent_protocol::manifest::MAX_PIXELS {
        limits.max_pixels = UNREDUCED_PIXELS_MAX;
    }
    let mut reader = ImageReader::with_format(Cursor::new(bytes), format);
    let mut allowed = Limits::default();
    // Limit only the memory here. `check_dimensions` later refuses photos that are too wide or high, with a message
    // that shows their size. For PNG, the memory limit covers only colour profiles and text chunks, not pixels. A few
    // KB of such metadata can decompress to far more; the decoder then skips the metadata or refuses the photo.
    allowed.max_alloc = Some(match format {
        ImageFormat::Png => DECODER_SPARE_BYTES,
        _ => max_memory(limits),
    });
    reader.limits(allowed);
    let mut decoder = reader.into_decoder().map_err(|error| refused(format, &error))?;
    check_dimensions(decoder.dimensions(), decoder.total_bytes(), limits)?;
    let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
    let mut photo = DynamicImage::from_decoder(decoder).map_err(|error| refused(format, &error))?;
    photo.apply_orientation(orientation);
    if photo.color().has_alpha() {
        Ok(on_white(&photo.into_rgba8()))
    } else {
        Ok(photo.into_rgb8())
    }
}

/// Blends the picture onto a white background. Transparent pixels often have the colour black, so black text on them
/// would otherwise be unreadable.
fn on_white(photo: &RgbaImage) -> RgbImage {
    let mut flat = RgbImage::new(photo.width(), photo.height());
    for (from, to) in photo.pixels().zip(flat.pixels_mut()) {
        let [red, green, blue, alpha] = from.0.map(u32::from);
        let blended = [red, green, blue].map(|value| (value * alpha + 255 * (255 - alpha) + 127) / 255);
        to.0 = blended.map(|value| value as u8);
    }
    flat
}

/// Memory limit of a decoder, in bytes.
fn max_memory(limits: PhotoLimits) -> u64 {
    limits
        .max_pixels
        .saturating_mul(DECODER_BYTES_PER_PIXEL)
        .min(DECODED_BYTES_MAX)
        .saturating_add(DECODER_SPARE_BYTES)
}

fn format_of(bytes: &[u8]) -> Result<ImageFormat, Failure> {
    if bytes.is_empty() {
        return Err(Failure::input("the photo is empty: it has 0 bytes"));
    }
    match bytes {
        [0xff, 0xd8, 0xff, ..] => Ok(ImageFormat::Jpeg),
        [0x89, b'P', b'N', b'G', 0x0d, 0x0a, 0x1a, 0x0a, ..] => Ok(ImageFormat::Png),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Ok(ImageFormat::WebP),
        _ => Err(Failure::input(format!(
            "{}; JPEG, PNG and WebP can be read",
            match other_format(bytes) {
                Some("HEIC") =>
                    "the photo is a HEIC: convert it, or set the phone's camera to JPEG (on an iPhone: \
                                 Most Compatible)"
                        .into(),
                Some(name) => format!("the photo is a {name}: convert it"),
                None => "not an image, or one of an unknown format".into(),
            }
        ))),
    }
}

/// If the bytes are in a known but unsupported format of cameras or scanners, returns that format's name.
fn other_format(bytes: &[u8]) -> Option<&'static str> {
    match bytes {
        [_, _, _, _, b'f', b't', b'y', b'p', b'a', b'v', b'i', ..] => Some("AVIF"),
        [_, _, _, _, b'f', b't', b'y', b'p', b'h' | b'm', ..] => Some("HEIC"),
        [b'I', b'I', 42, 0, ..] | [b'M', b'M', 0, 42, ..] => Some("TIFF or raw photo"),
        [b'G', b'I', b'F', b'8', ..] => Some("GIF"),
        [b'B', b'M', ..] => Some("BMP"),
        _ => None,
    }
}

fn check_dimensions(
    (width, height): (u32, u32),
    total_bytes: u64,
    limits: PhotoLimits,
) -> Result<(), Failure> {
    let pixels = u64::from(width) * u64::from(height);
    if width == 0 || height == 0 {
        return Err(Failure::input(format!("the photo is {width} × {height} pixels")));
    }
    if width > MAX_SIDE || height > MAX_SIDE {
        let message = format!(
            "the photo is {width} × {height} pixels; at most {MAX_SIDE} a side are allowed: scale it down"
        );
        return Err(Failure::input(message));
    }
    if pixels > limits.max_pixels {
        let message = format!(
            "the photo has {pixels} pixels ({width} × {height}); at most {} are allowed: scale it down",
            limits.max_pixels
        );
        return Err(Failure::input(message));
    }
    if total_bytes > DECODED_BYTES_MAX {
        return Err(Failure::input(format!(
            "the photo would take {total_bytes} bytes in memory; at most {DECODED_BYTES_MAX} are allowed: scale it down, or save it as a JPEG"
        )));
    }
    Ok(())
}

fn refused(format: ImageFormat, error: &ImageError) -> Failure {
    let name = format
        .extensions_str()
        .first()
        .copied()
        .unwrap_or("image")
        .to_uppercase();
    let what = match error {
        ImageError::Limits(_) => "would take too much memory",
        ImageError::Unsupported(_) => "uses a feature that is not supported",
        _ => "is damaged or cut short",
    };
    Failure::input(format!("the photo is a {name} that {what}: {error}"))
}

#[cfg(test)]
#[path = "photo_tests.rs"]
mod tests;
