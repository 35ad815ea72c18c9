//! The galleries on this worker's disk. Start with [`Cache`].

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use rebound_agent_protocol::gallery::{GalleryFile, Layer};
use tempfile::{NamedTempFile, TempPath};
use tokio::sync::OnceCell;
use tonic::Status;

use crate::remote::{Remote, disk};

/// Disk space for galleries that no photo needs now, in bytes. Those that were used last stay.
const CACHE_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// Maximum number of files that are kept.
const FILES_MAX: usize = 512;
/// Largest gallery, in bytes: the largest file of the file store.
const GALLERY_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// One layer of a gallery. Dropping this deletes it.
pub(super) struct CachedFile {
    pub digest: String,
    pub path: TempPath,
    pub bytes: u64,
}

/// All files of a gallery. They stay until this is dropped.
#[derive(Clone)]
pub(super) struct CachedGallery {
    top: Arc<CachedFile>,
    /// The lowest first.
    bases: Vec<Arc<CachedFile>>,
}

impl CachedGallery {
    pub fn gallery(&self) -> GalleryFile {
        GalleryFile {
            digest: self.top.digest.clone(),
            path: self.top.path.to_path_buf(),
            bases: self.bases.iter().map(|base| base.path.to_path_buf()).collect(),
        }
    }

    /// The digests of its files, the lowest first.
    pub fn digests(&self) -> impl Iterator<Item = String> {
        self.bases
            .iter()
            .chain([&self.top])
            .map(|file| file.digest.clone())
    }
}

/// Has a file once it is on the disk.
type CacheSlot = Arc<OnceCell<Arc<CachedFile>>>;

/// The galleries that were used last. A gallery gets here only by its digest, which the leader names for one
/// environment's photos.
pub(super) struct Cache {
    folder: PathBuf,
    /// By digest, the one that was used last first.
    slots: Mutex<Vec<(String, CacheSlot)>>,
}

impl Cache {
    /// Deletes what an earlier agent has left in `folder`.
    pub fn open(folder: PathBuf) -> io::Result<Cache> {
        crate::data_dir::empty(&folder)?;
        Ok(Cache {
            folder: std::path::absolute(folder)?,
            slots: Mutex::default(),
        })
    }

    /// A new, empty file in the cache's folder.
    pub fn new_file(&self) -> Result<TempPath, Status> {
        Ok(NamedTempFile::new_in(&self.folder)
            .map_err(disk)?
            .into_temp_path())
    }

    /// The gallery with this digest. Downloads the layers that are not here yet.
    pub async fn get(&self, remote: &Remote, digest: &str) -> Result<CachedGallery, Status> {
        let (top, mut bases) = (self.file(remote, digest).await?, Vec::new());
        // Whoever reads a damaged file says what is wrong with it.
        while let Ok(base) = Layer::base_of(&bases.first().unwrap_or(&top).path)
            && !base.is_empty()
        {
            bases.insert(0, self.file(remote, &base).await?);
        }
        Ok(CachedGallery { top, bases })
    }

    /// The file with this digest. Downloads it if need be, once for all callers.
    async fn file(&self, remote: &Remote, digest: &str) -> Result<Arc<CachedFile>, Status> {
        let download = || async {
            let (digest, path) = (digest.to_owned(), self.new_file()?);
            let bytes = remote.get(&digest, &path, GALLERY_BYTES_MAX).await?;
            Ok(Arc::new(CachedFile { digest, path, bytes }))
        };
        self.slot(digest).get_or_try_init(download).await.cloned()
    }

    /// Adds a file that this worker has built.
    pub fn add(&self, stored: Arc<CachedFile>) {
        // This fails only if the cache has the same file already.
        let _ = self.slot(&stored.digest).set(stored);
    }

    /// The place of a file, which becomes the one that was used last. Drops those for which there is no room.
    fn slot(&self, digest: &str) -> CacheSlot {
        let mut places = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let at = places.iter().position(|(known, _)| known == digest);
        let place = at.map(|at| places.remove(at).1).unwrap_or_default();
        places.insert(0, (digest.to_owned(), place.clone()));
        places.truncate(FILES_MAX);
        let mut bytes = 0;
        places.retain(|(_, place)| {
            bytes += place.get().map_or(0, |stored| stored.bytes);
            bytes <= CACHE_BYTES_MAX
        });
        place
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_galleries_that_were_used_last_stay_and_one_in_use_is_not_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path().join("galleries")).unwrap();
        let add = |digest: &str| {
            let stored = Arc::new(CachedFile {
                digest: digest.to_owned(),
                path: cache.new_file().unwrap(),
                bytes: CACHE_BYTES_MAX / 2,
            });
            cache.add(stored.clone());
            stored
        };
        let (a, b) = (add("a").path.to_path_buf(), add("b"));
        cache.slot("a");
        add("c");
        cache.slot("c");
        assert!(a.exists() && cache.slot("b").get().is_none());
        let path = b.path.to_path_buf();
        assert!(path.exists());
        drop(b);
        assert!(!path.exists());
    }
}
