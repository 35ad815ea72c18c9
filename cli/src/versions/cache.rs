//! The layers that this machine has packed. Start with [`Packed::get`].
//!
//! Each entry is a folder with the compressed parts of some layers, named after all that they were made of. So a trial
//! packs only what has changed, and a push that was cut off packs nothing again. Who uses a folder holds a lock on it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rebound_agent_protocol::layer;
use rebound_agent_protocol::version::remove_all;
use rebound_client::file_digest;

use super::VersionError;
use super::parts::{self, Stored};

/// A sweep deletes an entry that nobody has used for 14 days, or if newer entries take 20 GiB.
const KEPT_FOR: Duration = Duration::from_secs(14 * 24 * 3600);
const KEPT_BYTES: u64 = 20 << 30;

/// A new folder gets its lock within this time.
const LOCKED_WITHIN: Duration = Duration::from_secs(60);

/// The file that lists an entry's layers.
const INDEX: &str = "layers.json";

/// An entry of the cache.
pub struct Packed {
    pub folder: PathBuf,
    pub layers: Vec<Stored>,
    _lock: File,
}

/// A folder for large temporary files. It lies in the cache, because `/tmp` is often in memory.
pub struct Scratch {
    pub path: PathBuf,
    _lock: File,
}

/// The name of an entry of this kind that is made of these inputs.
pub fn key(kind: &str, inputs: impl AsRef<[u8]>) -> String {
    format!("{kind}-{:.32}", file_digest(inputs.as_ref()))
}

impl Packed {
    pub fn find(key: &str) -> Result<Option<Packed>, VersionError> {
        let folder = cache()?.join(key);
        let found = lock(&folder).ok().zip(index(&folder));
        Ok(found.map(|(_lock, layers)| Packed {
            folder,
            layers,
            _lock,
        }))
    }

    /// The entry with this key. If there is none, `make` writes the parts into a folder, and returns their layers.
    pub fn get(
        key: &str,
        make: impl FnOnce(&Path) -> Result<Vec<Stored>, VersionError>,
    ) -> Result<Packed, VersionError> {
        if let Some(found) = Packed::find(key)? {
            return Ok(found);
        }
        let (scratch, folder) = (Scratch::new()?, cache()?.join(key));
        let layers = make(&scratch.path)?;
        fs::write(scratch.path.join(INDEX), serde_json::json!(layers).to_string())?;
        // A power cut must not leave an entry whose parts are empty.
        for file in scratch.path.read_dir()? {
            File::open(file?.path())?.sync_all()?;
        }
        // This fails if another push was faster.
        let moved = fs::rename(&scratch.path, &folder);
        Packed::find(key)?
            .ok_or_else(|| damaged(&folder, moved.err().unwrap_or(io::ErrorKind::NotFound.into())))
    }

    pub fn delete(self) -> io::Result<()> {
        delete(&self.folder)
    }

    /// The folder with the files of all layers. They are unpacked once, as a worker does it.
    pub fn files(&self) -> Result<PathBuf, VersionError> {
        let files = self.folder.join("files");
        if !files.exists() {
            let scratch = Scratch::new()?;
            let (all, each) = (scratch.path.join("all"), scratch.path.join("each"));
            fs::create_dir(&all)?;
            for Stored { layer, .. } in &self.layers {
                fs::create_dir(&each)?;
                layer::unpack(parts::read(&self.folder, layer), layer.bytes, layer.target, &each)
                    .map_err(|why| VersionError::Failed(format!("a layer cannot be unpacked: {why}")))?;
                layer::merge(&each, &all)?;
                fs::remove_dir_all(&each)?;
            }
            fs::rename(all, &files).or_else(|error| if files.exists() { Ok(()) } else { Err(error) })?;
        }
        Ok(files)
    }
}

impl Scratch {
    pub fn new() -> Result<Scratch, VersionError> {
        let cache = cache()?;
        let make = || {
            fs::create_dir_all(&cache)?;
            let path = tempfile::Builder::new()
                .prefix("scratch-")
                .permissions(private())
                .tempdir_in(&cache)?
                .keep();
            io::Result::Ok(Scratch {
                _lock: lock(&path)?,
                path,
            })
        };
        make()
            .map_err(|error| VersionError::Failed(format!("cannot write into {}: {error}", cache.display())))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // The next sweep tries again.
        let _ = remove_all(&self.path);
    }
}

/// Deletes old entries, and what interrupted commands have left.
pub fn sweep() -> Result<(), VersionError> {
    let aged = |entry: fs::DirEntry| {
        Some((
            entry.metadata().ok()?.modified().ok()?.elapsed().ok()?,
            entry.path(),
        ))
    };
    let mut folders = Vec::from_iter(
        cache()?
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(aged),
    );
    folders.sort();
    let mut bytes = 0;
    for (age, folder) in folders {
        let layers = index(&folder);
        let is_wanted = layers.is_some() && age < KEPT_FOR && bytes < KEPT_BYTES;
        bytes += layers
            .iter()
            .flatten()
            .map(|stored| stored.bytes + stored.layer.bytes)
            .sum::<u64>();
        if !is_wanted
            && age > LOCKED_WITHIN
            && let Ok(unused) = File::open(&folder)
            && unused.try_lock().is_ok()
        {
            let _ = delete(&folder);
        }
    }
    Ok(())
}

/// The error for an entry that cannot be read.
pub fn damaged(folder: &Path, why: io::Error) -> VersionError {
    VersionError::Failed(format!(
        "the cache is damaged: {why}; delete {}",
        folder.display()
    ))
}

/// Moves the folder away first, so that no half of an entry stays under its key.
fn delete(folder: &Path) -> io::Result<()> {
    let away = folder.with_file_name(format!("scratch-{:x}", rand::random::<u64>()));
    fs::rename(folder, &away)?;
    remove_all(&away)
}

/// Marks a folder as used, now and for as long as the file is open.
fn lock(folder: &Path) -> io::Result<File> {
    let file = File::open(folder)?;
    // Some network file systems have no locks. The time then protects the folder.
    let _ = file.lock_shared();
    file.set_modified(SystemTime::now())?;
    Ok(file)
}

fn index(folder: &Path) -> Option<Vec<Stored>> {
    serde_json::from_slice(&fs::read(folder.join(INDEX)).ok()?).ok()
}

fn private() -> fs::Permissions {
    std::os::unix::fs::PermissionsExt::from_mode(0o700)
}

fn cache() -> Result<PathBuf, VersionError> {
    let cache =
        rebound_dev::command::fetch::cache().map_err(|failure| VersionError::Failed(failure.message))?;
    Ok(cache.join("versions"))
}
