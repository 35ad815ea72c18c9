//! The agent's own files. None of them is needed to start: a damaged one is kept aside, and made anew.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use rebound_agent_protocol::version::remove_all;
use tokio::sync::RwLock;
use tracing::warn;

/// The file whose lock keeps a second agent out.
pub const LOCK_FILE: &str = "lock";
/// The file with results that the cluster has not acknowledged.
pub const SPOOL_FILE: &str = "spool";
/// The file with the last session.
pub const SESSION_FILE: &str = "session";
/// The file with the addresses that servers have named.
pub const SERVERS_FILE: &str = "servers";
/// The folder with the machine's certificate, unless `--credentials` names another.
pub const TLS_FOLDER: &str = "tls";
/// The folder for downloaded photos.
pub const PHOTO_FOLDER: &str = "photos";
/// The folder for galleries.
pub const GALLERY_FOLDER: &str = ".galleries";
/// The folder for the photos from which crops are cut.
pub const CROP_FOLDER: &str = ".crops";
/// The folder for pushed versions of recognisers.
pub const VERSION_FOLDER: &str = ".versions";
/// The folder for the temporary files of recognisers' programs.
pub const SCRATCH_FOLDER: &str = ".scratch";

/// Each deletion of an [`OwnFolder`] holds this for reading.
static DELETING: RwLock<()> = RwLock::const_new(());

/// A new folder that is deleted when this is dropped. That happens on another thread, because it may take seconds.
pub struct OwnFolder(PathBuf);

impl OwnFolder {
    /// Makes a folder with a random name.
    pub fn new_in(parent: &Path) -> io::Result<OwnFolder> {
        Ok(OwnFolder(
            tempfile::TempDir::with_prefix_in("", std::path::absolute(parent)?)?.keep(),
        ))
    }

    /// Its whole path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Waits until all dropped folders are gone.
    pub async fn deleted() {
        drop(DELETING.write().await);
    }
}

impl Drop for OwnFolder {
    fn drop(&mut self) {
        let (path, deleting) = (std::mem::take(&mut self.0), DELETING.try_read());
        std::thread::spawn(move || {
            if let Err(error) = remove_all(&path) {
                warn!(folder = %path.display(), %error, "a folder cannot be deleted");
            }
            drop(deleting);
        });
    }
}

/// Keeps aside what has the name of one of the agent's files but is no file, and the same for folders.
pub fn repair(dir: &Path) {
    let exists = |path: &PathBuf| path.symlink_metadata().is_ok();
    let files = [LOCK_FILE, SPOOL_FILE, SESSION_FILE, SERVERS_FILE].map(|name| dir.join(name));
    for path in files.iter().filter(|path| exists(path) && !path.is_file()) {
        keep_aside(path, &"it is not a file");
    }
    let folders = [
        TLS_FOLDER,
        PHOTO_FOLDER,
        GALLERY_FOLDER,
        CROP_FOLDER,
        VERSION_FOLDER,
        SCRATCH_FOLDER,
    ]
    .map(|name| dir.join(name));
    for path in folders.iter().filter(|path| exists(path) && !path.is_dir()) {
        keep_aside(path, &"it is not a folder");
    }
}

/// Reads and parses a file. `None` if it is missing, or damaged: then it is kept aside.
pub fn read<T, E: fmt::Display>(path: &Path, parse: impl FnOnce(&str) -> Result<T, E>) -> Option<T> {
    match fs::read_to_string(path) {
        Ok(text) => parse(&text).inspect_err(|why| keep_aside(path, why)).ok(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            keep_aside(path, &error);
            None
        }
    }
}

/// Where a damaged file is kept.
pub fn aside(path: &Path) -> PathBuf {
    path.with_added_extension("damaged")
}

/// Moves a damaged file to `NAME.damaged`, in place of an earlier one, and logs why.
pub fn keep_aside(path: &Path, why: &dyn fmt::Display) {
    let (file, kept) = (path.display(), aside(path));
    let _ = fs::remove_file(&kept).or_else(|_| fs::remove_dir_all(&kept));
    match fs::rename(path, &kept) {
        Ok(()) => warn!(%file, %why, kept = %kept.display(), "a damaged file is kept aside"),
        Err(error) => warn!(%file, %why, %error, "a damaged file cannot be kept aside"),
    }
}

/// Creates a folder that only the agent may read, or deletes what an earlier agent has left in it.
pub fn empty(folder: &Path) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    match remove_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => keep_aside(folder, &error),
        _ => {}
    }
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
}
