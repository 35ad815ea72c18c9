//! Removes the metadata from a photo. Start with [`strip`].
//!
//! Each format has a list of the parts that a decoder needs. Only those are copied, so the pixels stay the same, and an
//! unknown kind of metadata is removed too. Nothing is decoded, so a hostile file costs no more than its length.

mod exif;
mod jpeg;
mod png;
#[cfg(test)]
mod tests;
mod webp;

use thiserror::Error;

/// How many of a file's first bytes [`Format::of`] needs.
pub const HEAD_BYTES: usize = 12;

/// The formats that recognisers read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Jpeg,
    Png,
    WebP,
}

/// Why a file is refused. The text continues a sentence, such as "the photo …".
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Error {
    /// HEIC, AVIF and videos all begin alike.
    #[error(
        "is HEIC, AVIF or a video; send it as JPEG (on an iPhone: Settings, Camera, Formats, Most Compatible)"
    )]
    Heif,
    #[error(
        "is no JPEG, PNG or WebP; send the photo's own bytes in one of these formats, not a form or base64"
    )]
    Unknown,
    #[error("is an animation; send a still photo")]
    Animated,
    #[error("is damaged or cut short")]
    Damaged,
}

impl Format {
    /// The format of a file that begins with these bytes.
    pub fn of(head: &[u8]) -> Result<Format, Error> {
        let has = |at: usize, mark: &[u8]| head.get(at..).is_some_and(|rest| rest.starts_with(mark));
        if has(0, &[0xff, 0xd8, 0xff]) {
            Ok(Format::Jpeg)
        } else if has(0, png::SIGNATURE) {
            Ok(Format::Png)
        } else if has(0, b"RIFF") && has(8, b"WEBP") {
            Ok(Format::WebP)
        } else if has(4, b"ftyp") {
            Err(Error::Heif)
        } else {
            Err(Error::Unknown)
        }
    }

    /// The format's name in the header `Content-Type`.
    pub fn media_type(self) -> &'static str {
        match self {
            Format::Jpeg => "image/jpeg",
            Format::Png => "image/png",
            Format::WebP => "image/webp",
        }
    }
}

/// The same picture with no metadata but its orientation and its colour space. Whatever follows the picture in the file,
/// such as a video or a gain map, is removed too.
pub fn strip(file: &[u8]) -> Result<Vec<u8>, Error> {
    match Format::of(file)? {
        Format::Jpeg => jpeg::strip(file).ok_or(Error::Damaged),
        Format::Png => png::strip(file).ok_or(Error::Damaged),
        Format::WebP => webp::strip(file),
    }
}
