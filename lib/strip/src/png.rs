//! Copies the chunks of a PNG that a decoder needs.

use crate::exif;

pub const SIGNATURE: &[u8] = b"\x89PNG\r\n\x1a\n";
/// The chunks with pixels, transparency and the colour space. Of an animation, they hold the first picture.
const KEPT: [&[u8; 4]; 11] = [
    b"IHDR", b"PLTE", b"IDAT", b"IEND", b"tRNS", b"gAMA", b"cHRM", b"sRGB", b"iCCP", b"sBIT", b"cICP",
];

/// `None` if the file has no pixels or no end.
pub fn strip(file: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(file.len());
    out.extend(SIGNATURE);
    let (mut rest, mut has_pixels) = (file.strip_prefix(SIGNATURE)?, false);
    loop {
        // A chunk has its body's length, its kind, the body and a checksum.
        let length = u32::from_be_bytes(*rest.first_chunk()?) as usize;
        let chunk;
        (chunk, rest) = rest.split_at_checked(length.checked_add(12)?)?;
        let (kind, body) = chunk[4..8 + length].split_first_chunk()?;
        if KEPT.contains(&kind) {
            out.extend(chunk);
        } else if kind == b"eXIf"
            && let Some(reduced) = exif::reduced(body)
        {
            put(&mut out, kind, &reduced);
        }
        has_pixels |= kind == b"IDAT";
        if kind == b"IEND" {
            return has_pixels.then_some(out);
        }
    }
}

pub fn put(out: &mut Vec<u8>, kind: &[u8; 4], body: &[u8]) {
    let summed = [kind, body].concat();
    out.extend((body.len() as u32).to_be_bytes());
    out.extend(&summed);
    out.extend(crc32fast::hash(&summed).to_be_bytes());
}
