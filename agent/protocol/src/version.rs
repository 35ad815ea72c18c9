//! The folders of an unpacked version. Workers and `rebound recogniser try` make the same ones: [`Folders`].

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::layer;
use crate::manifest::{MANIFEST_FILE, Target};

/// Where a program finds its recogniser's folder, without the first slash. SageMaker puts a model there too.
pub const FOLDER: &str = "opt/ml/model";

/// The folder of an unpacked version. It has one tree for each [`Target`]. The sandbox lays them over each other.
#[derive(Clone, Copy, Debug)]
pub struct Folders<'a>(pub &'a Path);

impl<'a> Folders<'a> {
    /// The version that has this [`Folders::recogniser`].
    pub fn around(recogniser: &'a Path) -> Option<Self> {
        let depth = Path::new(FOLDER).components().count() + 1;
        let version = recogniser.ancestors().nth(depth).map(Folders);
        version.filter(|version| version.recogniser() == recogniser)
    }

    /// The files of this target, at the paths at which the program sees them.
    pub fn tree(self, target: Target) -> PathBuf {
        self.0.join(match target {
            Target::Folder => "own",
            Target::Root => "root",
            Target::Downloads => "downloads",
        })
    }

    /// The recogniser's folder, with its manifest.
    pub fn recogniser(self) -> PathBuf {
        self.tree(Target::Folder).join(FOLDER)
    }

    /// Fills the trees with hard links to these unpacked layers, and adds the manifest.
    pub fn fill(self, layers: &[(Target, &Path)], manifest: &[u8]) -> io::Result<()> {
        let recogniser = self.recogniser();
        fs::create_dir_all(&recogniser)?;
        for (target, files) in layers {
            match target {
                Target::Folder => layer::merge(files, &recogniser)?,
                other => layer::merge(files, &self.tree(*other))?,
            }
        }
        // A layer's file of that name would be shared with other versions.
        let file = recogniser.join(MANIFEST_FILE);
        layer::remove(&file)?;
        fs::write(file, manifest)
    }
}

/// Deletes a folder in which a program has worked. The program or the kernel may have taken the rights to a part of it.
pub fn remove_all(folder: &Path) -> io::Result<()> {
    fs::remove_dir_all(folder).or_else(|_| {
        let mut folders = vec![folder.to_owned()];
        while let Some(folder) = folders.pop() {
            if folder.symlink_metadata()?.is_dir() {
                fs::set_permissions(&folder, fs::Permissions::from_mode(0o700))?;
                folders.extend(folder.read_dir()?.flatten().map(|entry| entry.path()));
            }
        }
        fs::remove_dir_all(folder)
    })
}
