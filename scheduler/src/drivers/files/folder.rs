//! This server's copies of files: the folder `files` in its data directory. Start with [`Folder`].

use std::collections::BTreeMap;
use std::ffi::CString;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::TryStreamExt as _;
use rebound_service::backend::{Digest, FileError, Name, Parts, SHARDS, Spool};
use tokio::io::AsyncWriteExt as _;

use super::holder::Holder;
use super::parts;
use crate::config::FilesConfig;
use crate::telemetry;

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

/// The files on this server's disk.
pub struct Folder {
    root: PathBuf,
    config: FilesConfig,
    /// For each environment: the bytes of its files, with those that are still arriving. Held while a file is added or
    /// deleted, so that each is counted once.
    used: Mutex<BTreeMap<String, u64>>,
}

/// A file that is not in the store yet. Dropping it deletes it.
pub(super) struct Received {
    folder: Arc<Folder>,
    name: Name,
    pub path: PathBuf,
    /// The bytes that are counted for the file.
    counted: u64,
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
    file: std::fs::File,
    received: Received,
}

#[tonic::async_trait]
impl Spool for Arriving {
    async fn write(&mut self, part: bytes::Bytes) -> Result<(), FileError> {
        let Received {
            folder,
            name,
            counted,
            ..
        } = &mut self.received;
        let room = folder
            .has_room(name, UPLOADS_PERCENT)
            .and_then(|()| folder.reserve(name, part.len() as u64));
        room.inspect_err(|why| super::failed("upload", name, why))?;
        *counted += part.len() as u64;
        // Tokio's own files would keep a buffer for each sender.
        let mut file = self.file.try_clone()?;
        blocking(move || io::Write::write_all(&mut file, &part)).await
    }

    async fn read(self: Box<Self>) -> Result<Vec<u8>, FileError> {
        Ok(tokio::fs::read(&self.received.path).await?)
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
                let bytes = std::fs::metadata(root.join(name.path()))?.len();
                *used.entry(name.environment).or_default() += bytes + FILE_OVERHEAD;
            }
        }
        telemetry::files_bytes(used.values().sum());
        Ok(Folder {
            root,
            config: config.clone(),
            used: Mutex::new(used),
        })
    }

    fn used(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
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
        self.has_room(name, CLIENTS_PERCENT)
    }

    /// Fails if this share of a quota is used, or the disk is nearly full.
    fn has_room(&self, name: &Name, percent: u64) -> Result<(), FileError> {
        disk_has(
            self.root
                .parent()
                .filter(|_| !self.root.exists())
                .unwrap_or(&self.root),
            2 * FREE_BYTES_MIN,
        )?;
        self.fits(&self.used(), name, 0, percent)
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
    async fn expect(self: &Arc<Self>, name: &Name) -> Result<Received, FileError> {
        let incoming = self.root.join(INCOMING);
        tokio::fs::create_dir_all(&incoming).await?;
        self.reserve(name, FILE_OVERHEAD)?;
        Ok(Received {
            folder: self.clone(),
            name: name.clone(),
            path: incoming.join(format!("{:032x}", rand::random::<u128>())),
            counted: FILE_OVERHEAD,
        })
    }

    /// An empty temporary file for a photo of the environment of `name`.
    pub(super) async fn spool(self: &Arc<Self>, name: &Name) -> Result<Arriving, FileError> {
        self.has_room(name, UPLOADS_PERCENT)?;
        let received = self.expect(name).await?;
        // If the caller leaves meanwhile, the thread drops `received` after it has made the file.
        blocking(move || std::fs::File::create_new(&received.path).map(|file| Arriving { file, received }))
            .await
    }

    /// Writes content to a temporary file, and verifies it.
    pub(super) async fn receive(self: &Arc<Self>, name: &Name, parts: Parts) -> Result<Received, FileError> {
        let mut received = self.expect(name).await?;
        let mut file = tokio::fs::File::create_new(&received.path).await?;
        let mut parts = parts::verified(name.digest, parts);
        while let Some(part) = parts.try_next().await? {
            self.reserve(name, part.len() as u64)?;
            received.counted += part.len() as u64;
            file.write_all(&part).await?;
        }
        file.flush().await?;
        Ok(received)
    }

    /// Stores a file, and returns when it is synced to the disk. Unless it `replaces` a copy, it leaves one as it is.
    async fn store(self: &Arc<Self>, name: &Name, parts: Parts, replaces: bool) -> Result<(), FileError> {
        let path = self.root.join(name.path());
        if replaces || !tokio::fs::try_exists(&path).await? {
            let received = self.receive(name, parts).await?;
            let path = path.clone();
            blocking(move || {
                // Move all of it here, so that it is dropped only when this has ended.
                let mut received = received;
                std::fs::File::open(&received.path)?.sync_all()?;
                std::fs::create_dir_all(path.parent().unwrap_or(&path))?;
                let _used = received.folder.used();
                let before = absent(std::fs::metadata(&path))?;
                std::fs::rename(&received.path, &path)?;
                // Dropping it then gives back the room of the copy that was there.
                received.counted = before.map_or(0, |file| file.len() + FILE_OVERHEAD);
                Ok(())
            })
            .await?;
        }
        // Sync all folders from the file's up to the data directory: each may have a new entry. Do it for an existing
        // file too, because another call may just have added it.
        let folders = name.path().split('/').count() + 1;
        let sync = move || {
            path.ancestors()
                .skip(1)
                .take(folders)
                .try_for_each(|dir| std::fs::File::open(dir)?.sync_all())
        };
        blocking(sync).await
    }

    fn delete_one(&self, name: &Name) -> io::Result<()> {
        let (path, mut used) = (self.root.join(name.path()), self.used());
        if let Some(file) = absent(std::fs::metadata(&path))? {
            std::fs::remove_file(&path)?;
            release(&mut used, name, file.len() + FILE_OVERHEAD);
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
        let file = tokio::fs::File::open(self.root.join(name.path())).await;
        Ok(absent(file)?.map(parts::of_reader))
    }

    async fn missing(&self, mut names: Vec<Name>) -> Result<Vec<Name>, FileError> {
        let root = self.root.clone();
        blocking(move || {
            names.retain(|name| !root.join(name.path()).is_file());
            Ok(names)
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

/// Fails unless the disk with this path has at least `bytes` free.
fn disk_has(path: &Path, bytes: u64) -> Result<(), FileError> {
    if free_bytes(path)? < bytes {
        let mib = bytes >> 20;
        return Err(FileError::Full(format!(
            "the server's disk has less than {mib} MiB free"
        )));
    }
    Ok(())
}

/// The free space of the disk with this path, in bytes.
pub(crate) fn free_bytes(path: &Path) -> io::Result<u64> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    // SAFETY: the structure has only numbers, so zeros are valid. The path ends with a zero byte, and both outlive the
    // call.
    unsafe {
        let mut disk: libc::statvfs = std::mem::zeroed();
        if libc::statvfs(path.as_ptr(), &mut disk) != 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::drivers::files::Verified;

    fn open(dir: &Path) -> Arc<Folder> {
        let config = FilesConfig {
            bucket: None,
            quota_mib: 2,
            environment_quota_mib: 1,
        };
        Arc::new(Folder::open(dir, &config).unwrap())
    }

    /// Stores a file of 700 KiB.
    async fn put(folder: &Arc<Folder>, environment: &str, byte: u8) -> Result<Name, FileError> {
        let content = Bytes::from(vec![byte; 700 * 1024]);
        let name = Name::new(environment, Digest::of(&content))?;
        folder.put(&name, parts::of_bytes(content)).await.map(|()| name)
    }

    #[tokio::test]
    async fn quotas_hold_across_a_restart_and_deleting_makes_room() {
        let dir = tempfile::tempdir().unwrap();
        let first = put(&open(dir.path()), "north", 1).await.unwrap();
        let folder = open(dir.path());
        let refusal = async |environment| put(&folder, environment, 2).await.unwrap_err().to_string();
        assert!(refusal("north").await.contains("files.environment_quota_mib"));
        assert_eq!(
            put(&folder, "north", 1).await.unwrap(),
            first,
            "it is there already"
        );
        put(&folder, "south", 2).await.unwrap();
        assert!(refusal("west").await.contains("files.quota_mib"));
        folder.delete(vec![first]).await.unwrap();
        put(&folder, "north", 2).await.unwrap();
        assert_eq!(folder.list(None).await.unwrap().len(), 2);
    }

    #[tokio::test]
    async fn the_last_tenth_of_a_quota_is_kept_for_galleries() {
        let dir = tempfile::tempdir().unwrap();
        let folder = open(dir.path());
        let name = put(&folder, "north", 1).await.unwrap();
        folder.has_room_for_clients(&name).unwrap();
        folder.reserve(&name, 250 * 1024).unwrap();
        assert!(matches!(
            folder.has_room_for_clients(&name),
            Err(FileError::Full(_))
        ));
        folder.reserve(&name, 50 * 1024).unwrap();
    }

    #[tokio::test]
    async fn an_upload_that_finds_no_room_leaves_nothing_and_pictures_still_fit() {
        let dir = tempfile::tempdir().unwrap();
        let folder = open(dir.path());
        let name = put(&folder, "north", 1).await.unwrap();
        let (before, part) = (folder.used().clone(), Bytes::from(vec![0; 150 * 1024]));
        let mut spool = folder.spool(&name).await.unwrap();
        spool.write(part.clone()).await.unwrap();
        assert!(matches!(spool.write(part).await, Err(FileError::Full(_))));
        folder.has_room_for_clients(&name).unwrap();
        drop(spool);
        assert_eq!(*folder.used(), before);
        assert_eq!(std::fs::read_dir(folder.root.join(INCOMING)).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn content_with_another_digest_leaves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (folder, name) = (
            open(dir.path()),
            Name::new("north", Digest::of(b"whole")).unwrap(),
        );
        let put = folder.put(&name, parts::of_bytes("who".into())).await;
        assert!(matches!(put, Err(FileError::Damaged(_))), "{put:?}");
        assert!(folder.list(None).await.unwrap().is_empty() && folder.used().is_empty());
        assert_eq!(std::fs::read_dir(folder.root.join(INCOMING)).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn a_damaged_copy_counts_as_missing_and_stays_until_a_good_one_comes() {
        let dir = tempfile::tempdir().unwrap();
        let folder = open(dir.path());
        let name = Name::new("north", Digest::of(b"whole")).unwrap();
        let (holder, path) = (Verified::of(folder.clone()), folder.root.join(name.path()));
        holder.put(&name, parts::of_bytes("whole".into())).await.unwrap();
        let used = folder.used().clone();
        std::fs::write(&path, "whale").unwrap();
        let parts = holder.get(&name).await.unwrap().unwrap();
        assert!(parts.try_collect::<Vec<_>>().await.is_err());
        assert!(holder.get(&name).await.unwrap().is_none() && path.exists());
        holder.put(&name, parts::of_bytes("whole".into())).await.unwrap();
        assert_eq!(holder.list(None).await.unwrap(), [name]);
        assert_eq!(*folder.used(), used);
    }
}
