//! Photos with `file://` URIs: checked in place and read ahead into the page cache, not copied.
//!
//! [`Folders`] says which files may be photos. A recogniser opens its photo later than the agent has checked it. So if
//! another user could swap the file meanwhile, the recogniser gets a link to the file that the agent holds open.

use std::ffi::CString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use rebound_proto::v1::Cause;
use tempfile::TempDir;

use super::FETCH_TIMEOUT;
use super::folders::{FileId, Folders, id, private};
use super::stored::may_be_photo;
use super::web::redacted;
use crate::machine::Failure;

/// Longest path of a photo, in bytes: Linux's own limit.
pub const MAX_PATH_BYTES: usize = 4096;

/// The path of a `file://` URI. An invalid URI fails with [`Cause::Input`].
pub fn path_of(uri: &str) -> Result<PathBuf, Failure> {
    let wrong = |why: &str| {
        Failure::new(
            Cause::Input,
            format!("\"{}\" {why}; give file:///path/of/the/photo", redacted(uri)),
        )
    };
    let rest = uri
        .strip_prefix("file://")
        .ok_or_else(|| wrong("is not a file:// URI"))?;
    let path = rest
        .strip_prefix("localhost")
        .filter(|path| path.starts_with('/'))
        .unwrap_or(rest);
    if !path.starts_with('/') {
        return Err(wrong("names another host or a relative path"));
    }
    let bytes = percent_decoded(path).ok_or_else(|| wrong("has a % without two hex digits behind it"))?;
    if bytes.contains(&0) {
        return Err(wrong("has a zero byte in its path"));
    }
    if bytes.len() > MAX_PATH_BYTES {
        return Err(wrong("has a path longer than 4096 bytes"));
    }
    let path = String::from_utf8(bytes).map_err(|_| wrong("has a path that is not UTF-8"))?;
    Ok(PathBuf::from(path))
}

fn percent_decoded(text: &str) -> Option<Vec<u8>> {
    let mut bytes = text.bytes();
    let mut decoded = Vec::with_capacity(text.len());
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            decoded.push(byte);
            continue;
        }
        let high = char::from(bytes.next()?).to_digit(16)?;
        let low = char::from(bytes.next()?).to_digit(16)?;
        decoded.push((high * 16 + low) as u8);
    }
    Some(decoded)
}

/// Checks local photos.
pub(super) struct Files {
    pub folders: Folders,
    pub max_photo_bytes: u64,
    /// The agent's own folder in which it makes a [`Pin`].
    pub links: PathBuf,
}

/// A local file that may be given to a recogniser.
#[derive(Debug)]
pub struct Local {
    /// The path for the recogniser.
    path: PathBuf,
    /// The path as the job names it, for messages.
    named: PathBuf,
    id: FileId,
    /// When the file was made, if the system knows. A new file may get the id of a deleted one.
    made: Option<SystemTime>,
    _pin: Option<Pin>,
}

/// A private folder with a link to an open file. The link leads to that file whatever happens to its name.
#[derive(Debug)]
struct Pin {
    _folder: TempDir,
    _file: File,
}

impl Local {
    /// The path that a recogniser gets. It ends with the name that the job gave.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Fails if the path no longer leads to the file that was checked.
    pub async fn check_unchanged(&self) -> Result<(), Failure> {
        let (path, wanted) = (self.path.clone(), (self.id, self.made));
        let is_same = move || fs::metadata(path).is_ok_and(|now| (id(&now), now.created().ok()) == wanted);
        if in_time(&self.named, is_same).await? {
            return Ok(());
        }
        let why = format!(
            "{} is gone or was replaced while the worker had it",
            self.named.display()
        );
        Err(Failure::new(Cause::Fetch, why))
    }
}

impl Files {
    /// Checks the photo of a `file://` URI.
    pub async fn check_uri(self: Arc<Files>, uri: &str) -> Result<Local, Failure> {
        let path = path_of(uri)?;
        in_time(&path.clone(), move || self.check_path(&path)).await?
    }

    /// Every check is made on the open file, so that nobody can put another in its place meanwhile.
    fn check_path(&self, named: &Path) -> Result<Local, Failure> {
        let name = named.display();
        let gone = |error: io::Error| Failure::new(Cause::Fetch, format!("{name} cannot be read: {error}"));
        let input = |message: String| Err(Failure::new(Cause::Input, message));
        let handle = match handle_of(named) {
            Ok(handle) => handle,
            Err(error) => {
                // Do not tell which files exist where no photo may be.
                let nearest = named.ancestors().find_map(|part| part.canonicalize().ok());
                self.folders.check_place(named, &nearest.unwrap_or_default())?;
                let is_link = error.raw_os_error() == Some(libc::ELOOP);
                return Err(if is_link { private(named) } else { gone(error) });
            }
        };
        let real = fs::read_link(path_to(&handle).map_err(gone)?).map_err(gone)?;
        self.folders.check_place(named, &real)?;
        let meta = handle.metadata().map_err(gone)?;
        if is_of_kernel(&handle) || (meta.is_file() && self.folders.has_link_to(&meta)) {
            return Err(private(named));
        }
        if !meta.is_file() {
            return input(format!("{name} is not a regular file"));
        }
        // The other names of a file that was deleted meanwhile could not be checked.
        if meta.nlink() == 0 || !fs::symlink_metadata(&real).is_ok_and(|there| is_unchanged(&meta, &there)) {
            return Err(gone(io::Error::other("it is being changed")));
        }
        let (bytes, max) = (meta.len(), self.max_photo_bytes);
        if bytes == 0 {
            return input(format!("{name} is empty"));
        }
        if bytes > max {
            return input(format!(
                "{name} has {bytes} bytes; at most {max} are taken; {}",
                super::SIZE_SETTINGS
            ));
        }
        let file = File::open(path_to(&handle).map_err(gone)?).map_err(gone)?;
        if !may_be_photo(&real, &meta, &file).map_err(gone)? {
            return input(format!("{name} is refused: it does not look like a photo"));
        }
        // SAFETY: the call only gives advice on an open descriptor and touches no memory of this process.
        unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_WILLNEED) };
        let (path, pin) = if real.file_name() == named.file_name() && is_ours_alone(&real) {
            (real, None)
        } else {
            self.pin(named, file).map_err(gone)?
        };
        Ok(Local {
            path,
            named: named.to_owned(),
            id: id(&meta),
            made: meta.created().ok(),
            _pin: pin,
        })
    }

    fn pin(&self, named: &Path, file: File) -> io::Result<(PathBuf, Option<Pin>)> {
        let folder = TempDir::with_prefix_in("link-", &self.links)?;
        let path = folder.path().join(named.file_name().unwrap_or_default());
        symlink(path_to(&file)?, &path)?;
        let pin = Pin {
            _folder: folder,
            _file: file,
        };
        Ok((path, Some(pin)))
    }
}

/// Runs work that may hang with its disk.
async fn in_time<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    let done = tokio::time::timeout(FETCH_TIMEOUT, tokio::task::spawn_blocking(work)).await;
    done.ok().and_then(Result::ok).ok_or_else(|| {
        let why = format!(
            "{} did not open within {} s",
            path.display(),
            FETCH_TIMEOUT.as_secs()
        );
        Failure::new(Cause::Fetch, why)
    })
}

/// Finds a file without opening it, so that no device or pipe notices. Fails with `ELOOP` at the links in `/proc` that
/// lead to a process's open files.
fn handle_of(path: &Path) -> io::Result<File> {
    let name = CString::new(path.as_os_str().as_bytes())?;
    // The kernel's `open_how`: flags, mode, and how to resolve the path.
    let how: [u64; 3] = [
        (libc::O_PATH | libc::O_CLOEXEC) as u64,
        0,
        libc::RESOLVE_NO_MAGICLINKS,
    ];
    // SAFETY: the name and `how` outlive the call, and the size is that of `how`.
    let found = unsafe {
        libc::syscall(
            libc::SYS_openat2,
            libc::AT_FDCWD,
            name.as_ptr(),
            how.as_ptr(),
            size_of_val(&how),
        )
    };
    if found >= 0 {
        // SAFETY: the descriptor is new, and nothing else owns it.
        return Ok(unsafe { File::from_raw_fd(found as RawFd) });
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        // Linux before 5.6 and some sandboxes lack the call. The file that such a link leads to is still checked.
        Some(libc::ENOSYS | libc::EPERM) => File::options().read(true).custom_flags(libc::O_PATH).open(path),
        _ => Err(error),
    }
}

/// A path by which the agent and its children reach a file that the agent has open.
fn path_to(file: &File) -> io::Result<PathBuf> {
    Ok(fs::canonicalize("/proc/self")?.join(format!("fd/{}", file.as_raw_fd())))
}

/// True if both describe one file, which got or lost no name in between.
fn is_unchanged(before: &Metadata, now: &Metadata) -> bool {
    let state = |file: &Metadata| (id(file), file.nlink(), file.ctime(), file.ctime_nsec());
    state(before) == state(now)
}

/// True for a file of `/proc` or `/sys`, wherever these are mounted.
fn is_of_kernel(file: &File) -> bool {
    // SAFETY: zeros are a valid `statfs`, which outlives the call.
    let system = unsafe {
        let mut system: libc::statfs = std::mem::zeroed();
        libc::fstatfs(file.as_raw_fd(), &mut system);
        system
    };
    [libc::PROC_SUPER_MAGIC, libc::SYSFS_MAGIC].contains(&system.f_type)
}

/// True if no user but root and the agent's own can make this path lead elsewhere.
fn is_ours_alone(path: &Path) -> bool {
    // SAFETY: the call has no arguments and cannot fail.
    let user = unsafe { libc::geteuid() };
    // In a sticky folder such as /tmp, others may add files, but not replace ours.
    let is_shared =
        |part: &Metadata| part.is_dir() && part.mode() & 0o022 != 0 && part.mode() & libc::S_ISVTX == 0;
    let is_ours = |part: Metadata| [0, user].contains(&part.uid()) && !is_shared(&part) && !part.is_symlink();
    let parts: Vec<&Path> = path.ancestors().collect();
    parts
        .into_iter()
        .rev()
        .all(|part| fs::symlink_metadata(part).is_ok_and(is_ours))
}

#[cfg(test)]
#[path = "file_tests.rs"]
mod tests;
