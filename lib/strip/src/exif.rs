//! Reduces EXIF data to the orientation.

/// What precedes EXIF data in a JPEG. Some programs write it in the other formats too.
pub const PREFIX: &[u8] = b"Exif\0\0";
const ORIENTATION: u16 = 0x0112;
/// The type of a field with a 16-bit number.
const SHORT: u16 = 3;
/// Length of a field: tag, type, count and value.
const FIELD_BYTES: usize = 12;

/// EXIF data with only the orientation of `exif`. `None` if the picture is upright, or `exif` is damaged.
pub fn reduced(exif: &[u8]) -> Option<Vec<u8>> {
    let turned = orientation(exif.strip_prefix(PREFIX).unwrap_or(exif))?;
    // Big-endian, a directory at offset 8, one field with one value, and no further directory.
    let words = [0x4d4d, 42, 0, 8, 1, ORIENTATION, SHORT, 0, 1, turned, 0, 0, 0];
    (2..=8)
        .contains(&turned)
        .then(|| words.into_iter().flat_map(u16::to_be_bytes).collect())
}

fn orientation(tiff: &[u8]) -> Option<u16> {
    let is_big = match tiff.first_chunk()? {
        b"MM\0*" => true,
        b"II*\0" => false,
        _ => return None,
    };
    let short = |at: usize| {
        let read = if is_big {
            u16::from_be_bytes
        } else {
            u16::from_le_bytes
        };
        Some(read(*tiff.get(at..)?.first_chunk()?))
    };
    let long = if is_big {
        u32::from_be_bytes
    } else {
        u32::from_le_bytes
    };
    let directory = long(*tiff.get(4..)?.first_chunk()?) as usize;
    let mut fields = (0..usize::from(short(directory)?)).map(|index| directory + 2 + index * FIELD_BYTES);
    let field = fields.find(|at| short(*at) == Some(ORIENTATION) && short(at + 2) == Some(SHORT))?;
    short(field + 8)
}
