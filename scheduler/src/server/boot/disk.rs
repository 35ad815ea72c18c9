//! A place's data directory, and the folders beside it in which a new one is built.

use std::fs::{self, DirBuilder, File};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use rebound_tls::write_private;
use serde::{Deserialize, Serialize};

use super::Failure;
use crate::config::Config;
use crate::drivers::files::absent;
use crate::drivers::restore::parent;
use crate::drivers::store::Store;

/// The file of the [`DiskRecord`] in a data directory. It is written last, so it marks a new directory as complete.
const RECORD: &str = "boot.json";

/// What a boot needs to know about a data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DiskRecord {
    /// The cluster's id.
    pub cluster: String,
    /// The server's id.
    pub server: u64,
    /// The names of all restores that have led to this cluster.
    pub restores: Vec<String>,
    /// This server has yet to invite the first admin.
    pub invites_admin: bool,
}

impl DiskRecord {
    /// What the store in a data directory says of itself; `None` if the directory is empty.
    pub fn from_store(dir: &Path) -> Result<Option<DiskRecord>, Failure> {
        Ok(Store::identity_in(dir)?.map(|identity| DiskRecord {
            cluster: identity.cluster,
            server: identity.server,
            ..DiskRecord::default()
        }))
    }

    fn load(dir: &Path) -> Result<Option<DiskRecord>, Failure> {
        let path = dir.join(RECORD);
        match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => serde_json::from_slice(&read.map_err(at(&path))?).map_err(at(&path)),
        }
    }

    /// Writes the record, and makes the directory with its credentials durable.
    pub fn save(&self, dir: &Path) -> Result<(), Failure> {
        sync(&dir.join("tls"))?;
        write_private(&dir.join(RECORD), &serde_json::to_string(self)?).map_err(at(dir))?;
        sync(dir)?;
        sync(parent(dir))
    }
}

/// The path of a place's data directory.
pub(super) struct Disk {
    dir: PathBuf,
}

impl Disk {
    pub fn of(config: &Config) -> Disk {
        Disk {
            dir: config.data_dir.components().collect(),
        }
    }

    /// The record of the data directory; `None` if it is empty. A directory that was made by hand counts too.
    pub fn record(&self) -> Result<Option<DiskRecord>, Failure> {
        match DiskRecord::load(&self.dir)? {
            Some(record) => Ok(Some(record)),
            None => DiskRecord::from_store(&self.dir),
        }
    }

    /// The path at which to build the directory of a cluster's first server. Removes what an earlier try left there.
    pub fn empty_founding(&self) -> Result<PathBuf, Failure> {
        emptied(self.beside("founding"))
    }

    /// The same for a server that joins.
    pub fn empty_joining(&self) -> Result<PathBuf, Failure> {
        emptied(self.beside("joining"))
    }

    /// Commits the first server's directory, if it is complete and of this cluster.
    pub fn commit_founding_of(&self, cluster: &str) -> Result<(), Failure> {
        let staged = self.beside("founding");
        match DiskRecord::load(&staged)? {
            Some(record) if record.cluster == cluster => self.commit(&staged),
            _ => Ok(()),
        }
    }

    /// Makes `staged` the data directory. The data of an earlier cluster is kept beside it.
    pub fn commit(&self, staged: &Path) -> Result<(), Failure> {
        if let Some(old) = self.record()? {
            let aside = self.beside(&format!("of-{}", old.cluster));
            fs::rename(&self.dir, &aside).map_err(at(&aside))?;
            tracing::warn!(folder = %aside.display(), "kept the data from before the restore; delete it when you need it no more");
        }
        fs::rename(staged, &self.dir).map_err(at(&self.dir))?;
        sync(parent(&self.dir))
    }

    fn beside(&self, ending: &str) -> PathBuf {
        let mut name = self.dir.file_name().unwrap_or_default().to_owned();
        name.push(format!(".{ending}"));
        self.dir.with_file_name(name)
    }
}

/// Creates a folder that only its owner can enter.
pub(super) fn create_private(dir: &Path) -> Result<(), Failure> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.map_err(at(dir))
}

fn emptied(dir: PathBuf) -> Result<PathBuf, Failure> {
    absent(fs::remove_dir_all(&dir)).map_err(at(&dir))?;
    Ok(dir)
}

fn sync(dir: &Path) -> Result<(), Failure> {
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(at(dir))
}

/// Puts a path before an error.
fn at<E: std::fmt::Display>(path: &Path) -> impl FnOnce(E) -> Failure {
    move |why| format!("{}: {why}", path.display()).into()
}
