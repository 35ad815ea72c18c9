//! Copies the chunks of a WebP that a decoder needs.

use crate::{Error, HEAD_BYTES, exif};

/// Length of the extended header's body. Its first byte has flags that say which chunks follow.
const EXTENDED_BYTES: usize = 10;
const HAS_XMP: u8 = 0x04;
const HAS_EXIF: u8 = 0x08;

pub fn strip(file: &[u8]) -> Result<Vec<u8>, Error> {
    let (_, riff, _) = chunk(file).ok_or(Error::Damaged)?;
    let mut rest = riff.get(4..).ok_or(Error::Damaged)?;
    let mut out = Vec::with_capacity(file.len());
    out.extend(&file[..HEAD_BYTES]);
    let (mut flags_at, mut has_pixels) = (None, false);
    while !rest.is_empty() {
        let (kind, body, after) = chunk(rest).ok_or(Error::Damaged)?;
        rest = after;
        match kind {
            b"VP8X" => {
                let body = body.get(..EXTENDED_BYTES).ok_or(Error::Damaged)?;
                put(&mut out, kind, body);
                let at = out.len() - EXTENDED_BYTES;
                out[at] &= !(HAS_XMP | HAS_EXIF);
                flags_at = Some(at);
            }
            b"VP8 " | b"VP8L" if !has_pixels => {
                put(&mut out, kind, body);
                has_pixels = true;
            }
            b"ICCP" | b"ALPH" => put(&mut out, kind, body),
            b"EXIF" => {
                if let Some((at, reduced)) = flags_at.take().zip(exif::reduced(body)) {
                    put(&mut out, kind, &reduced);
                    out[at] |= HAS_EXIF;
                }
            }
            b"ANIM" | b"ANMF" => return Err(Error::Animated),
            _ => {}
        }
    }
    let length = out.len() as u32 - 8;
    out[4..8].copy_from_slice(&length.to_le_bytes());
    has_pixels.then_some(out).ok_or(Error::Damaged)
}

/// The kind and the body of the chunk at the front, and what follows its padding.
fn chunk(bytes: &[u8]) -> Option<(&[u8; 4], &[u8], &[u8])> {
    let (kind, rest) = bytes.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (body, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    Some((kind, body, rest.get(body.len() % 2..).unwrap_or_default()))
}

pub fn put(out: &mut Vec<u8>, kind: &[u8; 4], body: &[u8]) {
    out.extend(kind);
    out.extend((body.len() as u32).to_le_bytes());
    out.extend(body);
    out.resize(out.len() + body.len() % 2, 0);
}
