//! Reads files as text, and refuses those that are too long.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::SpecError;
use crate::limits::SPEC_BYTES_MAX;

/// Reads a file of at most [`SPEC_BYTES_MAX`] bytes.
pub fn read_file(name: &str, path: &Path) -> Result<String, SpecError> {
    let file =
        File::open(path).map_err(|error| SpecError::of_file(name, format!("cannot be read: {error}")))?;
    read_as(name, file)
}

/// As [`read_file`], from an open file.
pub fn read_as(name: &str, source: impl Read) -> Result<String, SpecError> {
    let mut bytes = Vec::new();
    let read = source.take(SPEC_BYTES_MAX + 1).read_to_end(&mut bytes);
    read.map_err(|error| SpecError::of_file(name, format!("cannot be read: {error}")))?;
    if bytes.len() as u64 > SPEC_BYTES_MAX {
        return Err(SpecError::of_file(
            name,
            format!(
                "is longer than {} MiB; name the photos by dir or glob instead",
                SPEC_BYTES_MAX >> 20
            ),
        ));
    }
    rebound_text::decode(bytes).map_err(|error| SpecError {
        line: error.line,
        column: error.column,
        ..SpecError::of_file(name, error.to_string())
    })
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn a_byte_that_is_not_utf8_is_pointed_at() {
        let error = read_as("a.yaml", &b"version: 1\nname: caf\xe9\n"[..]).expect_err("Latin-1 is refused");
        assert_eq!(
            error.to_string(),
            "a.yaml:2:10: byte 0xe9 is not valid UTF-8; save the file as UTF-8"
        );
    }

    #[test]
    fn a_byte_order_mark_is_not_part_of_the_text() {
        assert_eq!(read_as("a", &b"\xef\xbb\xbfx"[..]).as_deref(), Ok("x"));
    }

    #[test]
    fn the_size_is_bounded() {
        let limit = usize::try_from(SPEC_BYTES_MAX).expect("fits");
        let text = read_as("a", io::repeat(b'x').take(SPEC_BYTES_MAX)).expect("at the limit");
        assert_eq!(text.len(), limit);
        let error = read_as("a", io::repeat(b'x')).expect_err("one over, and no end");
        assert_eq!(
            error.to_string(),
            "a: is longer than 32 MiB; name the photos by dir or glob instead"
        );
    }
}
