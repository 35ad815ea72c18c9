//! A place that is a folder, often on another machine. Start with [`on_disk`].

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::storage::{OBJECT_BYTES_MAX, STALL, Storage};
use crate::drivers::files::absent;
use crate::drivers::place_error::PlaceError;

/// Most threads that work or hang in one folder.
const THREADS_MAX: usize = 64;
/// A read of this many bytes counts as progress.
const READ_BYTES: u64 = 256 * 1024;
/// A write shows no progress before it is synced. So its time limit assumes this speed.
const WRITE_BYTES_PER_S_MIN: u64 = 128 * 1024;
/// The names of temporary files begin with this.
const TEMPORARY: &str = ".tmp";
/// Nobody writes to a temporary file that is older.
const TEMPORARY_STAYS: Duration = Duration::from_secs(3600);

#[tonic::async_trait]
impl Storage for PathBuf {
    fn url(&self, key: &str) -> String {
        self.join(key).display().to_string()
    }

    async fn put(&self, key: String, content: Bytes) -> Result<(), PlaceError> {
        let limit = STALL + Duration::from_secs(content.len() as u64 / WRITE_BYTES_PER_S_MIN);
        on_disk(self, limit, move |call| write(&call.root, &key, &content)).await
    }

    async fn put_secret_once(&self, _: String, _: Bytes, _: &str) -> Result<(), PlaceError> {
        Err("a folder has no KMS".into())
    }

    async fn get(&self, key: String) -> Result<Option<Vec<u8>>, PlaceError> {
        on_disk(self, STALL, move |call| absent(call.read(&key))).await
    }

    async fn has(&self, key: String) -> Result<bool, PlaceError> {
        on_disk(self, STALL, move |call| call.root.join(key).try_exists()).await
    }

    async fn list(&self, prefix: String) -> Result<Vec<String>, PlaceError> {
        on_disk(self, STALL, move |call| call.walk(&prefix, "")).await
    }

    async fn folders(&self, prefix: String) -> Result<Vec<String>, PlaceError> {
        let all = on_disk(self, STALL, move |call| call.entries(&prefix)).await?;
        let folders = all.into_iter().filter(|(_, is_folder)| *is_folder);
        Ok(folders.map(|(name, _)| name).collect())
    }

    async fn delete(&self, key: String) -> Result<(), PlaceError> {
        on_disk(self, STALL, move |call| remove(&call.root, &key)).await
    }

    async fn tidy(&self, prefix: String) -> Result<(), PlaceError> {
        on_disk(self, STALL, move |call| call.tidy(&prefix)).await
    }

    async fn shares_disk_with(&self, path: &Path) -> bool {
        let path = path.to_owned();
        let is_same = on_disk(self, STALL, move |call| {
            Ok(fs::metadata(&call.root)?.dev() == fs::metadata(path)?.dev())
        });
        is_same.await.unwrap_or(false)
    }
}

/// Works in a folder, which must exist: a missing one may be a disk that is not mounted. Fails when the work has made no
/// progress for the time `stall`. Its thread may hang for ever, so it is none of the runtime's.
async fn on_disk<T: Send + 'static>(
    root: &Path,
    stall: Duration,
    work: impl FnOnce(&Call) -> io::Result<T> + Send + 'static,
) -> Result<T, PlaceError> {
    let Ok(Ok(permit)) = timeout(stall, threads(root).acquire_owned()).await else {
        return Err(PlaceError::Unreachable(format!(
            "{THREADS_MAX} earlier calls hang"
        )));
    };
    let call = Arc::new(Call {
        root: root.to_owned(),
        has_progressed: AtomicBool::new(false),
    });
    let (own, (send, mut answer)) = (call.clone(), oneshot::channel::<io::Result<T>>());
    let thread = std::thread::Builder::new().spawn(move || {
        // The caller may have given up.
        let _ = send.send(fs::metadata(&own.root).and_then(|_| work(&own)));
        drop(permit);
    });
    thread.map_err(|error| error.to_string())?;
    loop {
        if let Ok(done) = timeout(stall, &mut answer).await {
            let done = done.map_err(|error| error.to_string())?;
            return done.map_err(PlaceError::of_folder);
        }
        if !call.has_progressed.swap(false, Ordering::Relaxed) {
            return Err(PlaceError::Unreachable(format!("no progress for {stall:?}")));
        }
    }
}

/// The permits for a folder's threads, which outlive the place that has started them.
fn threads(root: &Path) -> Arc<Semaphore> {
    static ALL: Mutex<BTreeMap<PathBuf, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());
    let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
    let own = all.entry(root.to_owned());
    own.or_insert_with(|| Arc::new(Semaphore::new(THREADS_MAX)))
        .clone()
}

/// Work in a folder. Its methods block.
struct Call {
    root: PathBuf,
    has_progressed: AtomicBool,
}

impl Call {
    fn read(&self, key: &str) -> io::Result<Vec<u8>> {
        let (mut file, mut content) = (
            File::open(self.root.join(key))?.take(OBJECT_BYTES_MAX),
            Vec::new(),
        );
        while file.by_ref().take(READ_BYTES).read_to_end(&mut content)? > 0 {
            self.has_progressed.store(true, Ordering::Relaxed);
        }
        Ok(content)
    }

    /// The names in a folder, each with true if it is a folder.
    fn entries(&self, folder: &str) -> io::Result<Vec<(String, bool)>> {
        let mut all = Vec::new();
        for entry in absent(fs::read_dir(self.root.join(folder)))?
            .into_iter()
            .flatten()
        {
            let entry = entry?;
            self.has_progressed.store(true, Ordering::Relaxed);
            if let Some(name) = entry.file_name().to_str() {
                all.push((name.to_owned(), entry.file_type()?.is_dir()));
            }
        }
        Ok(all)
    }

    /// The files in a folder and below it whose names have this beginning.
    fn walk(&self, folder: &str, beginning: &str) -> io::Result<Vec<String>> {
        let mut keys = Vec::new();
        for (name, is_folder) in self.entries(folder)? {
            if is_folder {
                keys.extend(self.walk(&format!("{folder}{name}/"), beginning)?);
            } else if name.starts_with(beginning) {
                keys.push(format!("{folder}{name}"));
            }
        }
        Ok(keys)
    }

    fn tidy(&self, folder: &str) -> io::Result<()> {
        for key in self.walk(folder, TEMPORARY)? {
            if let Some(file) = absent(fs::metadata(self.root.join(&key)))?
                && file.modified()?.elapsed().is_ok_and(|age| age > TEMPORARY_STAYS)
            {
                remove(&self.root, &key)?;
            }
        }
        Ok(())
    }
}

/// Writes a file in one step. If the group may write to the `root`, it may also write to all that this makes.
fn write(root: &Path, key: &str, content: &[u8]) -> io::Result<()> {
    let (path, is_shared) = (root.join(key), fs::metadata(root)?.mode() & 0o020 != 0);
    let folder = path.parent().unwrap_or(root);
    // A folder must keep its setgid bit, which systemd's sandbox forbids to `chmod`. Containers forbid `unshare` instead.
    // SAFETY: neither call takes a pointer. After the first, the mask is that of this thread, which ends with the write.
    unsafe {
        if is_shared && libc::unshare(libc::CLONE_FS) == 0 {
            libc::umask(0o007);
        }
    }
    fs::create_dir_all(folder)?;
    let mut file = tempfile::Builder::new().prefix(TEMPORARY).tempfile_in(folder)?;
    if is_shared {
        for one in file.path().ancestors().take_while(|one| *one != root) {
            let mode = fs::metadata(one)?.mode();
            let shared = mode | ((mode & 0o700) >> 3);
            if shared != mode {
                // Some file systems have no modes.
                let _ = fs::set_permissions(one, Permissions::from_mode(shared));
            }
        }
    }
    file.write_all(content)?;
    file.as_file().sync_all()?;
    file.persist(&path)?;
    let mut folders = folder.ancestors().take_while(|one| one.starts_with(root));
    folders.try_for_each(|one| File::open(one)?.sync_all())
}

/// Deletes a file, and the folders that are empty without it.
fn remove(root: &Path, key: &str) -> io::Result<()> {
    let path = root.join(key);
    absent(fs::remove_file(&path))?;
    for folder in path.ancestors().skip(1) {
        if folder == root || fs::remove_dir(folder).is_err() {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_call_that_hangs_is_given_up() {
        let (dir, (_release, held)) = (tempfile::tempdir().unwrap(), std::sync::mpsc::channel::<()>());
        let hung = on_disk(dir.path(), Duration::from_millis(20), move |_| Ok(held.recv()));
        assert_eq!(
            hung.await.unwrap_err(),
            PlaceError::Unreachable("no progress for 20ms".into())
        );
    }

    #[tokio::test]
    async fn only_old_temporary_files_are_tidied_away() {
        let dir = tempfile::tempdir().unwrap();
        for name in [".tmp-old", "piece"] {
            let file = File::create(dir.path().join(name)).unwrap();
            file.set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        File::create(dir.path().join(".tmp-new")).unwrap();
        dir.path().to_owned().tidy(String::new()).await.unwrap();
        let left = [".tmp-old", "piece", ".tmp-new"].map(|name| dir.path().join(name).exists());
        assert_eq!(left, [false, true, true]);
    }
}
