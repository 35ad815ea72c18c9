//! URIs of photos on this machine.

use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

/// The characters to percent-encode in a path: all except letters, digits and those removed below.
const PATH: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'+')
    .remove(b'=');

/// `file://` and the percent-encoded path, which must be absolute. `.` components are removed; symbolic links are not
/// resolved.
pub fn file_uri(path: &Path) -> String {
    let plain: PathBuf = path.components().collect();
    format!("file://{}", percent_encode(plain.as_os_str().as_bytes(), PATH))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_a_path_has_is_encoded() {
        assert_eq!(file_uri(Path::new("/a/./b c#1.jpg")), "file:///a/b%20c%231.jpg");
        assert_eq!(file_uri(Path::new("/100%.jpg")), "file:///100%25.jpg");
    }
}
