//! The project's own files, as git knows them.

use std::fs;
use std::path::Path;
use std::process::Command;

use rebound_needs::Need;
pub use rebound_needs::root;

/// A file of the project.
#[derive(Debug)]
pub struct Source {
    /// The file's path from the project's root, with `/`.
    pub path: String,
    /// The file's size in bytes.
    pub bytes: u64,
    /// The file's text; none if it is not UTF-8 or is larger than [`TEXT_BYTES`].
    pub text: Option<String>,
}

/// Size of the largest text file, in bytes. A larger file is treated as data.
pub const TEXT_BYTES: u64 = 1 << 20;

/// All files that git tracks, and new files that it would add, so that a check fails before a bad file is committed.
/// Records a skip and returns `None` if git or its directory is missing, as in a source archive.
pub fn files() -> Option<Vec<Source>> {
    let root = root();
    let listed = Command::new("git")
        .args([
            "-c",
            "safe.directory=*",
            "ls-files",
            "-z",
            "--cached",
            "--others",
            "--exclude-standard",
        ])
        .current_dir(&root)
        .output();
    let listed = match listed {
        Ok(output) if output.status.success() => output.stdout,
        Ok(output) => {
            Need::GIT.skip(&String::from_utf8_lossy(&output.stderr));
            return None;
        }
        Err(error) => {
            Need::GIT.skip(&error.to_string());
            return None;
        }
    };
    let paths = listed.split(|byte| *byte == 0).filter(|path| !path.is_empty());
    Some(
        paths
            .filter_map(|path| read(&root, &String::from_utf8_lossy(path)))
            .collect(),
    )
}

/// Reads a file of the project; none if it is no regular file, or was deleted but git still lists it.
fn read(root: &Path, path: &str) -> Option<Source> {
    let bytes = fs::metadata(root.join(path))
        .ok()
        .filter(|meta| meta.is_file())?
        .len();
    let text = if bytes <= TEXT_BYTES {
        fs::read_to_string(root.join(path)).ok()
    } else {
        None
    };
    Some(Source {
        path: path.to_owned(),
        bytes,
        text,
    })
}
