//! Opens a text file as UTF-8, whatever its encoding and compression.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;
use rebound_text::error::FileError;

/// How much of a file shows its form, in bytes.
const BEGINNING_BYTES: u64 = 64 * 1024;

/// Bytes that are not valid UTF-8 pass unchanged, so that the caller can name their line.
pub(crate) fn open(path: &Path) -> io::Result<impl BufRead + use<>> {
    let mut file = BufReader::new(File::open(path)?);
    let plain: Box<dyn Read> = match file.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(file)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::Decoder::with_buffer(file)?),
        _ => Box::new(file),
    };
    let mut plain = BufReader::new(plain);
    // UTF-16 without a byte-order mark begins with a character of ASCII, one of whose bytes is 0.
    let unmarked = match plain.fill_buf()? {
        [1..0x80, 0, ..] => Some(encoding_rs::UTF_16LE),
        [0, 1..0x80, ..] => Some(encoding_rs::UTF_16BE),
        _ => None,
    };
    let mut decoder = DecodeReaderBytesBuilder::new();
    decoder.encoding(unmarked).utf8_passthru(true).strip_bom(true);
    Ok(BufReader::new(decoder.build(plain)))
}

pub(crate) fn beginning(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    open(path)?.take(BEGINNING_BYTES).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == BEGINNING_BYTES
        && let Some(end) = bytes.iter().rposition(|byte| matches!(byte, b'\n' | b'\r'))
    {
        bytes.truncate(end + 1);
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

pub(crate) fn unreadable(name: &str, error: impl std::fmt::Display) -> FileError {
    FileError::whole(
        name,
        format!("cannot be read: {error}"),
        "check that it is whole, or save it again",
    )
}
