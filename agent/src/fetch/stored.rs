//! Tells photos from what servers, other agents and `rebound` store on this host.
//!
//! The agent cannot know where these keep their files, and they may be stopped or of another build. So a file must
//! [look like a photo](may_be_photo). Rebound keeps real pictures only in [its folders](is_folder_of_rebound).

use std::fs::{File, Metadata};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use image::ImageFormat;

use crate::data_dir::{GALLERY_FOLDER, SESSION_FILE, SPOOL_FILE};

/// A folder is Rebound's if it has all names of one row.
const LAYOUTS: [&[&str]; 8] = [
    // A server's data, and its files, which may be on another disk.
    &["CURRENT", "IDENTITY"],
    &["~uploads"],
    &["../files/.incoming", ".incoming"],
    // An agent's data.
    &[GALLERY_FOLDER, SPOOL_FILE],
    &[SESSION_FILE, SPOOL_FILE],
    // Credentials.
    &["ca.pem", "cert.pem", "key.pem"],
    &["ca.pem", "token"],
    // Automatic backups.
    &["head.json", "full"],
];
/// Endings of pictures besides those that [`ImageFormat`] knows.
const ENDINGS: [&str; 8] = ["dng", "heic", "heif", "jp2", "jxl", "pdf", "raw", "svg"];
/// Endings of settings and logs, which operators often leave readable for all.
const OPERATORS: [&str; 3] = ["env", "log", "toml"];
/// How keys, backups and recordings begin. A shell may have saved them for all to read.
const EXPORTS: [&[u8]; 4] = [
    b"-----BEGIN",
    b"RBNDBKUP",
    b"age-encryption.org/",
    b"rebound flight",
];
/// How much of a file shows what it is, in bytes.
const HEAD_BYTES: u64 = 4_096;

pub(super) fn is_folder_of_rebound(folder: &Path) -> bool {
    let has = |name: &&str| folder.join(name).symlink_metadata().is_ok();
    LAYOUTS.iter().any(|names| names.iter().all(has))
}

/// True for a file with a picture's name or first bytes. For recognisers of other formats, also for a file that
/// all users may read: what Rebound stores is private. `real` has no links in it.
pub(super) fn may_be_photo(real: &Path, meta: &Metadata, file: &File) -> io::Result<bool> {
    let mut head = Vec::new();
    file.take(HEAD_BYTES).read_to_end(&mut head)?;
    if EXPORTS.iter().any(|start| head.starts_with(start)) {
        return Ok(false);
    }
    let ending = real.extension().unwrap_or_default();
    let is_named = ImageFormat::from_extension(ending).is_some()
        || ENDINGS.iter().any(|one| ending.eq_ignore_ascii_case(one));
    let is_binary = head.iter().any(|byte| *byte < b'\t');
    // Copies get a further ending, as in `server.log.1`.
    let name = real.file_name().unwrap_or_default().to_string_lossy();
    let is_operators = name.split('.').skip(1).any(|part| OPERATORS.contains(&part));
    let is_public = meta.mode() & 0o004 != 0 && !is_operators;
    // A hard link gives any file a picture's name.
    Ok(((is_named || is_public) && meta.nlink() == 1)
        || (is_binary && (is_public || image::guess_format(&head).is_ok())))
}
