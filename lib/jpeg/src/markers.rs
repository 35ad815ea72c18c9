//! Finds the end of a JPEG by its markers, without decoding it.

/// The marker that ends a picture.
pub const END: [u8; 2] = [0xff, 0xd9];

/// More zeros than this at the end of a picture without an end marker are no data, but an unfinished file's filling.
const ZEROS_MAX: usize = 64;

/// The bytes of a file's first picture: up to its end marker, or else up to the end of its last scan, which may be cut
/// short. `None` if the file ends before the last scan begins.
pub fn first_picture(file: &[u8]) -> Option<&[u8]> {
    // For each colour component, its id and a bit for each of the 64 coefficients that no scan has completed.
    let mut missing: Vec<(u8, u64)> = Vec::new();
    let mut at = 2;
    loop {
        let is_last_scan = !missing.is_empty() && missing.iter().all(|(_, bits)| *bits == 0);
        let marker = next_marker(file, at);
        match marker {
            Some(marker) if file[marker..].starts_with(&END) => return Some(&file[..marker + END.len()]),
            _ if is_last_scan => return Some(without_filling(&file[..marker.unwrap_or(file.len())])),
            _ => at = marker?,
        }
        // A segment's length includes the two bytes of the length itself.
        let &[_, code, high, low] = file[at..].first_chunk::<4>()?;
        let end = at + 2 + usize::from(u16::from_be_bytes([high, low])).max(2);
        match (code, file.get(at + 4..end)?) {
            // The frame's header.
            (0xc0..=0xc2, [_, _, _, _, _, _, components @ ..]) => {
                missing = components.chunks(3).map(|one| (one[0], u64::MAX)).collect();
            }
            // The header of a scan that gives the last bit of some coefficients.
            (0xda, [_, components @ .., first, last, approximation]) if approximation & 0x0f == 0 => {
                let given = (*first..=(*last).min(63)).fold(0, |bits: u64, one| bits | (1 << one));
                for (id, bits) in &mut missing {
                    if components.chunks(2).any(|one| one[0] == *id) {
                        *bits &= !given;
                    }
                }
            }
            _ => {}
        }
        at = end;
    }
}

/// Where the next marker begins. Skips what may be inside a scan: an escaped 0xff, padding and restart markers.
fn next_marker(file: &[u8], from: usize) -> Option<usize> {
    let is_marker = |pair: &[u8]| pair[0] == 0xff && !matches!(pair[1], 0x00 | 0x01 | 0xd0..=0xd7 | 0xff);
    Some(from + file.get(from..)?.windows(2).position(is_marker)?)
}

/// Removes a long run of zeros, or the first half of a marker, from the end.
fn without_filling(bytes: &[u8]) -> &[u8] {
    let zeros = bytes.iter().rev().take_while(|byte| **byte == 0).count();
    let bytes = &bytes[..bytes.len() - if zeros > ZEROS_MAX { zeros } else { 0 }];
    bytes.strip_suffix(&[0xff]).unwrap_or(bytes)
}
