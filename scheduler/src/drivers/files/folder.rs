//! This server's copies of files: the folder `files` in its data directory. Start with [`Folder`].

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use rebound_service::backend::{Digest, FileError, Name, Parts, SHARDS, Spool};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::holder::Holder;
use super::parts;
use crate::config::FilesConfig;
use crate::drivers::disk;
use crate::telemetry;

mod limit_use;

/// Name of the folder in the data directory.
const FOLDER: &str = "files";
/// The folder's subfolder for files that are still arriving. No environment's folder begins with a dot.
const INCOMING: &str = ".incoming";
/// No file is accepted while the disk has less free space than this, in bytes: a full disk ends the server.
const FREE_BYTES_MIN: u64 = 512 * 1024 * 1024;
/// Clients' files are refused once this share of a quota is used, in percent.
const CLIENTS_PERCENT: u64 = 90;
/// Uploaded photos are refused once this share of a quota is used, in percent. So they never crowd out pictures.
const UPLOADS_PERCENT: u64 = 80;
/// Every file counts as this many bytes more than it has, so that a quota also bounds the number of files.
const FILE_OVERHEAD: u64 = 4 * 1024;
/// Most parts of a file that wait to be written together.
const WAITING_MAX: usize = 16;
/// Most bytes of arriving photos that wait in memory. Further photos wait on the disk.
const SPOOL_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The files on this server's disk.
pub struct Folder {
    root: PathBuf,
    config: FilesConfig,
    /// For each environment: the bytes of its files, with those that are still arriving. Held while a file is added or
    /// deleted, so that each is counted once.
    used: Mutex<BTreeMap<String, u64>>,
    /// The folders whose own entries are known to be on the disk, up to the data directory.
    durable: Mutex<BTreeSet<PathBuf>>,
    /// One permit for each byte of [`SPOOL_BYTES_MAX`].
    memory: Arc<Semaphore>,
    /// How many environments share the folder, with those that have no file yet.
    environments: AtomicU64,
}

/// A file that is not in the store yet. Dropping it deletes it.
pub(super) struct Received {
    folder: Arc<Folder>,
    name: Name,
    pub path: PathBuf,
    /// The bytes that are counted for the file.
    counted: u64,
    /// Parts that are not written yet: to wake a thread for each costs more than the write.
    waiting: Vec<Bytes>,
    /// Whether the file exists. It does not stay open, since thousands of uploads may wait for their next part.
    is_made: bool,
}

impl Received {
    fn add(&mut self, part: Bytes) -> Result<(), FileError> {
        let reserved = self.folder.reserve(&self.name, part.len() as u64);
        reserved.inspect_err(|why| self.note_refusal(why, part.len()))?;
        self.counted += part.len() as u64;
        self.waiting.push(part);
        Ok(())
    }

    /// Makes the file if need be, and writes what waits. Blocks.
    fn write(&mut self) -> io::Result<File> {
        if !self.is_made {
            make_parent(&self.path)?;
        }
        let mut file = File::options()
            .append(true)
            .create_new(!self.is_made)
            .open(&self.path)?;
        self.is_made = true;
        self.waiting
            .drain(..)
            .try_for_each(|part| file.write_all(&part))?;
        Ok(file)
    }

    /// Likewise on another thread. If the caller leaves meanwhile, that thread deletes the file.
    pub(super) async fn written(mut self) -> Result<Received, FileError> {
        blocking(move || self.write().map(drop).map(|()| self)).await
    }

    /// Syncs the file, and moves it into the store. Blocks.
    fn keep(mut self, path: &Path) -> io::Result<()> {
        self.write()?.sync_all()?;
        if make_parent(path)? {
            // Somebody may have deleted a folder that was durable.
            self.folder.durable().retain(|known| !path.starts_with(known));
        }
        let _used = self.folder.used();
        let before = absent(std::fs::metadata(path))?;
        std::fs::rename(&self.path, path)?;
        // Dropping it then gives back the room of the copy that was there.
        self.counted = before.map_or(Ok(0), |file| counted(&self.name, || Ok(file)))?;
        Ok(())
    }
}

impl Drop for Received {
    fn drop(&mut self) {
        // The file is gone if it was kept. If it cannot be deleted, the next start deletes it.
        let _ = std::fs::remove_file(&self.path);
        release(&mut self.folder.used(), &self.name, self.counted);
    }
}

/// An uploaded photo that is still arriving.
pub(super) struct Arriving {
    /// `None` after a write has failed.
    received: Option<Received>,
    /// Permits for the parts in memory. If one is refused, the photo moves to the disk.
    memory: Vec<OwnedSemaphorePermit>,
}

impl Arriving {
    fn take(&mut self) -> io::Result<Received> {
        self.received
            .take()
            .ok_or_else(|| io::Error::other("a part of the photo was not written"))
    }
}

impl Drop for Arriving {
    fn drop(&mut self) {
        telemetry::uploads_arriving(-1);
    }
}

#[tonic::async_trait]
impl Spool for Arriving {
    async fn write(&mut self, part: Bytes) -> Result<(), FileError> {
        let mut received = self.take()?;
        let more = part.len() as u64;
        let room = received.folder.has_room(&received.name, more, UPLOADS_PERCENT);
        let room = room.inspect_err(|why| received.note_refusal(why, part.len()));
        // The part may keep a much larger buffer alive.
        room.and_then(|()| received.add(Bytes::copy_from_slice(&part)))
            .inspect_err(|why| super::failed("upload", &received.name, why))?;
        let bytes = part.len().max(FILE_OVERHEAD as usize) as u32;
        if !received.is_made
            && let Ok(permit) = received.folder.memory.clone().try_acquire_many_owned(bytes)
        {
            self.memory.push(permit);
        } else {
            received = received.written().await?;
            self.memory.clear();
        }
        self.received = Some(received);
        Ok(())
    }

    async fn read(mut self: Box<Self>) -> Result<Vec<u8>, FileError> {
        let received = self.take()?;
        if received.is_made {
            blocking(move || std::fs::read(&received.path)).await
        } else {
            Ok(received.waiting.concat())
        }
    }
}

impl Folder {
    /// Counts the files in a data directory, and deletes those that were still arriving. Blocks.
    pub fn open(data_dir: &Path, config: &FilesConfig) -> io::Result<Folder> {
        let root = data_dir.join(FOLDER);
        absent(std::fs::remove_dir_all(root.join(INCOMING)))?;
        let mut used = BTreeMap::new();
        for shard in std::iter::once(None).chain((0..SHARDS).map(Some)) {
            for name in list(&root, shard)? {
                let bytes = counted(&name, || std::fs::metadata(root.join(name.path())))?;
                *used.entry(name.environment).or_default() += bytes;
            }
        }
        telemetry::files_bytes(used.values().sum());
        Ok(Folder {
            root,
            config: config.clone(),
            used: Mutex::new(used),
            durable: Mutex::default(),
            environments: AtomicU64::new(1),
            memory: Arc::new(Semaphore::new(SPOOL_BYTES_MAX)),
        })
    }

    fn used(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn durable(&self) -> MutexGuard<'_, BTreeSet<PathBuf>> {
        self.durable.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts more bytes for an environment, if the quotas and the disk have room for them.
    fn reserve(&self, name: &Name, bytes: u64) -> Result<(), FileError> {
        disk_has(&self.root, FREE_BYTES_MIN + bytes)?;
        let mut used = self.used();
        self.fits(&used, name, bytes, 100)?;
        *used.entry(name.environment.clone()).or_default() += bytes;
        telemetry::files_bytes(used.values().sum());
        Ok(())
    }

    /// Fails if the room that is left is needed for galleries: without them, no photo is read.
    pub(super) fn has_room_for_clients(&self, name: &Name) -> Result<(), FileError> {
        self.has_room(name, 0, CLIENTS_PERCENT)
    }

    /// Fails if more bytes for an environment would exceed this share of a quota.
    fn fits(
        &self,
        used: &BTreeMap<String, u64>,
        name: &Name,
        bytes: u64,
        percent: u64,
    ) -> Result<(), FileError> {
        let (own, all) = (
            *used.get(&name.environment).unwrap_or(&0),
            used.values().sum::<u64>(),
        );
        for (what, used, mib) in [
            ("environment_quota_mib", own, self.config.environment_quota_mib),
            ("quota_mib", all, self.config.quota_mib),
        ] {
            if used + bytes > (mib << 20) * percent / 100 {
                let why =
                    format!("{percent} % of the {mib} MiB of files.{what} in the servers' settings are used");
                return Err(FileError::Full(why));
            }
        }
        Ok(())
    }

    /// Names a temporary file, and counts it.
    fn expect(self: &Arc<Self>, name: &Name) -> Result<Received, FileError> {
        self.reserve(name, FILE_OVERHEAD)?;
        Ok(Received {
            folder: self.clone(),
            name: name.clone(),
            path: self
                .root
                .join(INCOMING)
                .join(format!("{:032x}", rand::random::<u128>())),
            counted: FILE_OVERHEAD,
            waiting: Vec::new(),
            is_made: false,
        })
    }

    /// A temporary file for a photo of the environment of `name`.
    pub(super) fn spool(self: &Arc<Self>, name: &Name) -> Result<Arriving, FileError> {
        self.has_room(name, 0, UPLOADS_PERCENT)?;
        let received = Some(self.expect(name)?);
        telemetry::uploads_arriving(1);
        Ok(Arriving {
            received,
            memory: Vec::new(),
        })
    }

    /// Takes content for a temporary file, and verifies it. Its last parts are not written yet.
    pub(super) async fn receive(self: &Arc<Self>, name: &Name, parts: Parts) -> Result<Received, FileError> {
        let (mut received, mut parts) = (self.expect(name)?, parts::verified(name.digest, parts));
        while let Some(part) = parts.try_next().await? {
            received.add(part)?;
            if received.counted > parts::WHOLE_BYTES_MAX as u64 || received.waiting.len() == WAITING_MAX {
                received = received.written().await?;
            }
        }
        Ok(received)
    }

    /// Stores a file, and returns when it is synced to the disk. An existing copy stays as it is, unless the caller
    /// `replaces` it or the file is an upload.
    async fn store(self: &Arc<Self>, name: &Name, parts: Parts, replaces: bool) -> Result<(), FileError> {
        let (folder, path) = (self.clone(), self.root.join(name.path()));
        let old = path.clone();
        let read_old = move || File::open(old).and_then(|mut file| io::copy(&mut file, &mut io::sink()));
        // Each upload has a new name. A copy that cannot be read is as bad as none.
        let is_wanted = replaces || name.upload.is_some() || blocking(read_old).await.is_err();
        let received = if is_wanted {
            Some(self.receive(name, parts).await?)
        } else {
            None
        };
        blocking(move || {
            received.map_or(Ok(()), |received| received.keep(&path))?;
            // Also for an existing file: another call may just have added it.
            folder.sync_entry(&path)
        })
        .await
    }

    /// Syncs the folder of this file or folder, and the first time those above it, up to the data directory. Blocks.
    fn sync_entry(&self, path: &Path) -> io::Result<()> {
        let parent = path.parent().unwrap_or(path);
        File::open(parent)?.sync_all()?;
        if path != self.root && !self.durable().contains(parent) {
            self.sync_entry(parent)?;
            self.durable().insert(parent.to_owned());
        }
        Ok(())
    }

    fn delete_one(&self, name: &Name) -> io::Result<()> {
        let (path, mut used) = (self.root.join(name.path()), self.used());
        if let Some(file) = absent(std::fs::metadata(&path))? {
            std::fs::remove_file(&path)?;
            release(&mut used, name, counted(name, || Ok(file))?);
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl Holder for Arc<Folder> {
    async fn put(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        self.store(name, parts, false).await
    }

    async fn replace(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        self.store(name, parts, true).await
    }

    async fn get(&self, name: &Name) -> Result<Option<Parts>, FileError> {
        let path = self.root.join(name.path());
        let read = |mut file: File| {
            if file.metadata()?.len() > parts::WHOLE_BYTES_MAX as u64 {
                return Ok(parts::of_reader(tokio::fs::File::from_std(file)));
            }
            let mut content = Vec::new();
            file.read_to_end(&mut content)?;
            Ok(parts::of_bytes(content.into()))
        };
        blocking(move || absent(File::open(path))?.map(read).transpose()).await
    }

    async fn missing(&self, names: Vec<Name>) -> Result<Vec<Name>, FileError> {
        let root = self.root.clone();
        blocking(move || {
            let mut lacking = Vec::new();
            for name in names {
                // A disk that fails proves no absence.
                let found = absent(root.join(name.path()).metadata())?;
                lacking.extend(found.is_none_or(|file| !file.is_file()).then_some(name));
            }
            Ok(lacking)
        })
        .await
    }

    async fn delete(&self, names: Vec<Name>) -> Result<(), FileError> {
        let folder = self.clone();
        blocking(move || names.iter().try_for_each(|name| folder.delete_one(name))).await
    }

    async fn list(&self, shard: Option<u32>) -> Result<Vec<Name>, FileError> {
        let root = self.root.clone();
        blocking(move || list(&root, shard)).await
    }
}

impl std::fmt::Display for Folder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("this server")
    }
}

/// The bytes that a stored file counts as. An upload's name has its length, so a start need not look at millions of files.
fn counted(name: &Name, file: impl FnOnce() -> io::Result<std::fs::Metadata>) -> io::Result<u64> {
    let bytes = match name.upload {
        Some(upload) => upload.bytes.into(),
        None => file()?.len(),
    };
    Ok(bytes + FILE_OVERHEAD)
}

fn release(used: &mut BTreeMap<String, u64>, name: &Name, bytes: u64) {
    if let Some(own) = used.get_mut(&name.environment) {
        *own = own.saturating_sub(bytes);
    }
    used.retain(|_, bytes| *bytes > 0);
    telemetry::files_bytes(used.values().sum());
}

fn list(root: &Path, shard: Option<u32>) -> io::Result<Vec<Name>> {
    let (mut names, folder) = (Vec::new(), PathBuf::from(Name::folder(shard)));
    for environment in absent(std::fs::read_dir(root.join(&folder)))?
        .into_iter()
        .flatten()
    {
        let environment = environment?;
        // Other folders, such as `lost+found`, may not even be readable.
        let example = format!("{}/{}", environment.file_name().display(), Digest::of(&[]));
        if Name::at(&example).is_none() || !environment.file_type()?.is_dir() {
            continue;
        }
        for file in std::fs::read_dir(environment.path())? {
            let path = folder.join(environment.file_name()).join(file?.file_name());
            names.extend(path.to_str().and_then(Name::at));
        }
    }
    Ok(names)
}

/// Makes the folder for a file. Returns false if it was there.
fn make_parent(path: &Path) -> io::Result<bool> {
    let missing = path.parent().filter(|parent| !parent.is_dir());
    missing.map_or(Ok(false), |parent| std::fs::create_dir_all(parent).map(|()| true))
}

/// Turns "not found" into `None`.
pub(crate) fn absent<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, FileError> {
    Ok(tokio::task::spawn_blocking(work)
        .await
        .map_err(io::Error::other)??)
}

/// Fails unless the disk with this path has at least `bytes` free. The path need not exist yet.
fn disk_has(path: &Path, bytes: u64) -> Result<(), FileError> {
    let free = match absent(free_bytes(path))? {
        Some(free) => free,
        None => free_bytes(path.parent().unwrap_or(path))?,
    };
    if free < bytes {
        let mib = bytes >> 20;
        return Err(FileError::Full(format!(
            "the server's disk has less than {mib} MiB free"
        )));
    }
    Ok(())
}

/// The free space of the disk with this path, in bytes.
pub(crate) fn free_bytes(path: &Path) -> io::Result<u64> {
    disk::used_and_free(path).map(|(_, free)| free)
}

#[cfg(test)]
mod tests;
