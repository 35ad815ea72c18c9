//! Reads files that users name, up to a size limit.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::error::FileError;
use crate::limits::FILE_BYTES_MAX;

/// The file's path, for messages.
pub fn name(path: &Path) -> String {
    path.display().to_string()
}

/// Reads a whole file of at most [`FILE_BYTES_MAX`] bytes.
///
/// # Errors
///
/// If the file cannot be read or is larger.
pub fn bytes(path: &Path) -> Result<Vec<u8>, FileError> {
    let cannot = |error: std::io::Error| {
        let problem = format!("cannot be read: {error}");
        FileError::whole(&name(path), problem, "name a file that is there and may be read")
    };
    let file = File::open(path).map_err(cannot)?;
    let size = file.metadata().map_err(cannot)?.len();
    let mut all = Vec::with_capacity(usize::try_from(size.min(FILE_BYTES_MAX)).unwrap_or(0));
    // The size of a pipe or device is reported as 0, so the read itself is limited as well.
    if size <= FILE_BYTES_MAX {
        file.take(FILE_BYTES_MAX + 1)
            .read_to_end(&mut all)
            .map_err(cannot)?;
    }
    if size.max(all.len() as u64) > FILE_BYTES_MAX {
        Err(too_large(&name(path)))
    } else {
        Ok(all)
    }
}

/// The error for a file larger than [`FILE_BYTES_MAX`], before or after decompression.
pub(crate) fn too_large(file: &str) -> FileError {
    let problem = format!("is larger than {} MiB", FILE_BYTES_MAX >> 20);
    FileError::whole(file, problem, "split it by time or by region")
}

/// Reads a whole text file.
///
/// # Errors
///
/// If the file cannot be read, is larger than [`FILE_BYTES_MAX`], or is in an unknown encoding.
pub fn text(path: &Path) -> Result<String, FileError> {
    rebound_text::text(&name(path), bytes(path)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_too_large_is_not_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("prices.csv");
        // A sparse file, which takes no space on the disk.
        File::create(&path).unwrap().set_len(FILE_BYTES_MAX + 1).unwrap();
        let error = bytes(&path).unwrap_err().to_string();
        assert!(
            error.ends_with("prices.csv: is larger than 512 MiB: split it by time or by region"),
            "{error}"
        );
        let error = bytes(&folder.path().join("none.csv")).unwrap_err().to_string();
        assert!(
            error.contains("none.csv: cannot be read: No such file"),
            "{error}"
        );
    }
}
