//! Copies the segments of a JPEG that a decoder needs.

use crate::exif;

const START: u8 = 0xd8;
const END: u8 = 0xd9;
const SCAN: u8 = 0xda;
const JFIF: u8 = 0xe0;
const EXIF: u8 = 0xe1;
const ICC: u8 = 0xe2;
const ADOBE: u8 = 0xee;
const COMMENT: u8 = 0xfe;
/// Length of a JFIF segment up to its thumbnail's size, and of a whole Adobe segment.
const HEADER_BYTES: usize = 12;

/// `None` if the file has no scan. Some phones write no end marker, so a file may end after any scan: only a decoder can
/// tell whether a part of the picture is missing.
pub fn strip(file: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(file.len());
    out.extend([0xff, START]);
    let (mut rest, mut has_scan, mut has_exif) = (file.get(2..)?, false, false);
    loop {
        rest = &rest[next_marker(rest)..];
        if rest.starts_with(&[0xff, END]) {
            out.extend([0xff, END]);
            break;
        }
        let Some((code, body, after)) = segment(rest) else {
            break;
        };
        rest = after;
        match code {
            SCAN => {
                let data;
                (data, rest) = rest.split_at(next_marker(rest));
                put(&mut out, code, body);
                out.extend(data);
                has_scan = true;
            }
            // Frame headers, tables, the number of lines and the restart interval.
            0xc0..=0xcf | 0xdb..=0xdd => put(&mut out, code, body),
            JFIF..=COMMENT if has_scan => {}
            JFIF if body.starts_with(b"JFIF\0") && body.len() >= HEADER_BYTES => {
                put(&mut out, code, &[&body[..HEADER_BYTES], &[0, 0]].concat());
            }
            EXIF if body.starts_with(exif::PREFIX) && !has_exif => {
                has_exif = true;
                if let Some(reduced) = exif::reduced(body) {
                    put(&mut out, code, &[exif::PREFIX, &reduced].concat());
                }
            }
            ICC if body.starts_with(b"ICC_PROFILE\0") => put(&mut out, code, body),
            // It says whether the components are RGB or YCbCr.
            ADOBE if body.starts_with(b"Adobe") => put(&mut out, code, &body[..HEADER_BYTES.min(body.len())]),
            JFIF..=COMMENT => {}
            // Another picture begins, or something that is no JPEG.
            _ => break,
        }
    }
    has_scan.then_some(out)
}

/// Where the next marker begins, or else the length. Skips what a scan may have: an escaped 0xff, padding and restarts.
fn next_marker(bytes: &[u8]) -> usize {
    let is_marker = |at: &usize| !matches!(bytes.get(at + 1), None | Some(0x00 | 0x01 | 0xd0..=0xd7 | 0xff));
    memchr::memchr_iter(0xff, bytes)
        .find(is_marker)
        .unwrap_or(bytes.len())
}

/// The code and the body of the segment at the front, and what follows it.
fn segment(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[_, code, high, low], rest) = bytes.split_first_chunk()?;
    // The length counts its own two bytes.
    let length = usize::from(u16::from_be_bytes([high, low])).checked_sub(2)?;
    let (body, rest) = rest.split_at_checked(length)?;
    Some((code, body, rest))
}

fn put(out: &mut Vec<u8>, code: u8, body: &[u8]) {
    out.extend([0xff, code]);
    out.extend((body.len() as u16 + 2).to_be_bytes());
    out.extend(body);
}
