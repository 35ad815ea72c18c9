//! Which local files may be photos: see [`Folders`].
//!
//! Whoever submits a job chooses the paths, and gets to know what a recogniser finds there.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rebound_agent_protocol::manifest;
use rebound_proto::v1::Cause;

use super::stored::is_folder_of_rebound;
use crate::config::Config;
use crate::machine::Failure;

/// The system's folders, and the one in which the package has settings.
const SYSTEM: [&str; 4] = ["/proc", "/sys", "/dev", "/etc/rebound"];
/// An ordinary folder in memory, although it lies in `/dev`.
const SHARED_MEMORY: &str = "/dev/shm";
/// Folders with credentials, below the user's home.
const IN_HOME: [&str; 2] = [".aws", ".config/rebound"];
/// Environment variables that name a file or folder with credentials.
const NAMED_BY: [&str; 5] = [
    "AWS_CONFIG_FILE",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "CREDENTIALS_DIRECTORY",
];
/// How deep below one of the agent's own folders a file's other names are searched.
const DEPTH_MAX: u32 = 4;

/// Where photos may lie, and where they never do.
pub(super) struct Folders {
    /// If there are any, photos must lie below one of these.
    pub allowed: Vec<PathBuf>,
    /// The agent's own files and folders.
    pub own: Vec<PathBuf>,
}

impl Folders {
    pub fn of(config: &Config) -> Folders {
        let mut own = vec![config.data_dir.clone(), config.credentials.clone()];
        own.extend(config.file.iter().chain(&config.invitation).cloned());
        let recognisers = config
            .recognisers
            .iter()
            .flat_map(|folder| manifest::discover(folder));
        own.extend(recognisers.flatten().map(|one| one.dir().to_owned()));
        own.extend(
            std::env::home_dir()
                .into_iter()
                .flat_map(|home| IN_HOME.map(|name| home.join(name))),
        );
        own.extend(
            NAMED_BY
                .into_iter()
                .filter_map(std::env::var_os)
                .map(PathBuf::from),
        );
        Folders {
            allowed: config.allow_folder.clone(),
            own: own
                .iter()
                .filter_map(|path| std::path::absolute(path).ok())
                .collect(),
        }
    }

    /// Checks the place of a file, which need not exist. `real` has no links in it, and messages show `named`.
    pub fn check_place(&self, named: &Path, real: &Path) -> Result<(), Failure> {
        // Compare the folders themselves, not their names: one may be mounted in a second place.
        let above: Vec<FileId> = real.ancestors().filter_map(id_at).collect();
        let is_below =
            |place: &PathBuf| real.starts_with(place) || id_at(place).is_some_and(|id| above.contains(&id));
        let is_system =
            SYSTEM.iter().any(|folder| real.starts_with(folder)) && !real.starts_with(SHARED_MEMORY);
        if is_system || self.own.iter().any(is_below) || real.ancestors().any(is_folder_of_rebound) {
            return Err(private(named));
        }
        if !self.allowed.is_empty() && !self.allowed.iter().any(is_below) {
            // Another worker may allow it, so this is not the photo's fault.
            let why = format!(
                "{} is not below a folder of this worker's --allow-folder",
                named.display()
            );
            return Err(Failure::new(Cause::Fetch, why));
        }
        Ok(())
    }

    /// True if the file is a hard link to one of the agent's own.
    pub fn has_link_to(&self, file: &Metadata) -> bool {
        file.nlink() > 1 && self.own.iter().any(|own| holds(own, id(file), DEPTH_MAX))
    }
}

/// The failure for a file that is never a photo.
pub(super) fn private(named: &Path) -> Failure {
    let why = "belongs to the worker or its system, and is never opened as a photo";
    Failure::new(Cause::Input, format!("{} {why}", named.display()))
}

/// The device and inode of a file, which all its names share.
pub(super) type FileId = (u64, u64);

pub(super) fn id(file: &Metadata) -> FileId {
    (file.dev(), file.ino())
}

fn id_at(path: &Path) -> Option<FileId> {
    fs::metadata(path).ok().as_ref().map(id)
}

/// True if `path` is this file, or a folder that has it. Follows no link below `path`: those in the folder for photos
/// lead to photos.
fn holds(path: &Path, file: FileId, depth: u32) -> bool {
    let in_entry = |entry: fs::DirEntry| {
        entry.file_type().is_ok_and(|kind| !kind.is_symlink()) && holds(&entry.path(), file, depth - 1)
    };
    id_at(path) == Some(file)
        || (depth > 0 && fs::read_dir(path).into_iter().flatten().flatten().any(in_entry))
}
