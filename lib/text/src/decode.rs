//! Turns the bytes of a text file into text.

use std::fmt;

use crate::error::FileError;

const FIX: &str = "save the file as UTF-8";

/// Why the bytes of a file cannot be read as text, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undecodable {
    /// The line of the first bad byte, from 1.
    pub line: u64,
    /// The column of the first bad byte, in characters from 1.
    pub column: u64,
    /// What is wrong at that place.
    pub problem: String,
}

impl fmt::Display for Undecodable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {FIX}", self.problem)
    }
}

impl std::error::Error for Undecodable {}

/// Decodes UTF-8 and UTF-16, and removes the byte-order mark. If a file ends its lines with carriage returns alone,
/// they become line feeds.
///
/// # Errors
///
/// The first place that is not valid in the file's encoding. Other encodings, such as Windows-1252, are not read,
/// because nothing in a file shows which of them it uses.
pub fn decode(bytes: Vec<u8>) -> Result<String, Undecodable> {
    let text = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        // UTF-16 without a byte-order mark: the first character is assumed to be in ASCII, so that one of its bytes is
        // 0.
        [first, 0, ..] if *first != 0 => utf16(&bytes, u16::from_le_bytes)?,
        [0, second, ..] if *second != 0 => utf16(&bytes, u16::from_be_bytes)?,
        _ => utf8(bytes)?,
    };
    Ok(if text.contains('\r') && !text.contains('\n') {
        text.replace('\r', "\n")
    } else {
        text
    })
}

/// Like [`decode`], with the file's name in the error.
///
/// # Errors
///
/// As [`decode`].
pub fn text(file: &str, bytes: Vec<u8>) -> Result<String, FileError> {
    decode(bytes).map_err(|error| FileError::at(file, error.line, "", error.problem, FIX))
}

fn utf8(bytes: Vec<u8>) -> Result<String, Undecodable> {
    let mut text = String::from_utf8(bytes).map_err(|error| {
        let (good, bad) = error.as_bytes().split_at(error.utf8_error().valid_up_to());
        let byte = bad.first().copied().unwrap_or_default();
        at_end_of(
            &String::from_utf8_lossy(good),
            format!("byte 0x{byte:02x} is not valid UTF-8"),
        )
    })?;
    if text.starts_with('\u{feff}') {
        text.drain(..'\u{feff}'.len_utf8());
    }
    Ok(text)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, Undecodable> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for character in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        match character {
            Ok(character) => text.push(character),
            Err(error) => {
                let problem = format!("0x{:04x} is not valid UTF-16", error.unpaired_surrogate());
                return Err(at_end_of(&text, problem));
            }
        }
    }
    match rest {
        [] => Ok(text),
        _ => Err(at_end_of(
            &text,
            "half a character of UTF-16 is at the end".into(),
        )),
    }
}

/// The error for the character or byte that follows the valid text `good`.
fn at_end_of(good: &str, problem: String) -> Undecodable {
    let line_start = good.rfind('\n').map_or(0, |at| at + 1);
    Undecodable {
        line: good.matches('\n').count() as u64 + 1,
        column: good[line_start..].chars().count() as u64 + 1,
        problem,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16_of(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn the_same_text_in_every_encoding() {
        let text = "név,ár\nalma 🍎,3\n";
        for bytes in [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into_bytes(),
            utf16_of(&format!("\u{feff}{text}"), u16::to_le_bytes),
            utf16_of(&format!("\u{feff}{text}"), u16::to_be_bytes),
            utf16_of(text, u16::to_le_bytes),
            utf16_of(text, u16::to_be_bytes),
        ] {
            assert_eq!(decode(bytes.clone()).as_deref(), Ok(text), "{bytes:?}");
        }
        assert_eq!(decode(Vec::new()).as_deref(), Ok(""));
    }

    #[test]
    fn carriage_returns_alone_end_lines() {
        assert_eq!(decode(b"a\rb\r".to_vec()).as_deref(), Ok("a\nb\n"));
        assert_eq!(decode(b"a\r\nb\r\n".to_vec()).as_deref(), Ok("a\r\nb\r\n"));
    }

    #[test]
    fn what_cannot_be_decoded_has_its_place() {
        let latin = text("a.csv", b"name,photos\ncaf\xe9,3\n".to_vec()).unwrap_err();
        assert_eq!(
            latin.to_string(),
            "a.csv:2: byte 0xe9 is not valid UTF-8: save the file as UTF-8"
        );
        let mut cut = utf16_of("\u{feff}a\nb", u16::to_le_bytes);
        cut.pop();
        let cut = decode(cut).unwrap_err();
        assert_eq!((cut.line, cut.column), (2, 1), "{cut}");
    }
}
