//! The file system that a program sees: a version's trees under a writable layer. Start with [`Root`].
//!
//! This process mounts the overlay itself, because many distributions have a bubblewrap that cannot. From the top, its
//! layers are: what the program writes, the sandbox's own files, the recogniser's folder, the root, and the downloads.

use std::ffi::{CStr, CString};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use rebound_agent_protocol::manifest::Target;
use rebound_agent_protocol::version::{FOLDER, Folders};

use super::{owned, succeeds};

/// How much of an image's list of users or groups is read, in bytes.
const LIST_BYTES_MAX: u64 = 1 << 20;

/// A program's file system. Only this process and its children see the mounts.
pub struct Root {
    scratch: PathBuf,
    /// The version's own root, which may be missing.
    image: PathBuf,
    /// The read-only layers, from the top.
    lower: Vec<PathBuf>,
    /// Where the program's new files go when this is dropped.
    downloads: Option<PathBuf>,
}

impl Root {
    pub fn new(version: Folders, scratch: &Path, downloads: Option<PathBuf>) -> io::Result<Root> {
        for folder in ["base", "layer", "merged"] {
            fs::create_dir(scratch.join(folder))?;
        }
        let image = version.tree(Target::Root);
        let mut root = Root {
            scratch: scratch.to_owned(),
            image: image.canonicalize().unwrap_or(image),
            lower: vec![scratch.join("base")],
            downloads,
        };
        // An image may have a link to its own model there, which the folder would hide.
        let has_link = root
            .resolve(FOLDER.as_ref())
            .is_some_and(|real| !real.ends_with(FOLDER));
        let targets = [Target::Folder, Target::Root, Target::Downloads];
        let trees = targets[usize::from(has_link)..]
            .iter()
            .map(|target| version.tree(*target));
        root.lower.extend(trees.filter(|tree| tree.is_dir()));
        Ok(root)
    }

    /// Where the whole is mounted. The program can put links there, so this process must open nothing in it.
    pub fn merged(&self) -> PathBuf {
        self.scratch.join("merged")
    }

    /// Where a path of the version's root lies on this machine. Links are followed as the program would follow them.
    fn resolve(&self, path: &Path) -> Option<PathBuf> {
        let (image, path) = (File::open(&self.image).ok()?, text(path).ok()?);
        // SAFETY: all-zero bytes are a valid request. The call only reads it and the path, and both outlive it.
        let found = unsafe {
            let mut how: libc::open_how = std::mem::zeroed();
            (how.flags, how.resolve) = ((libc::O_PATH | libc::O_CLOEXEC) as u64, libc::RESOLVE_IN_ROOT);
            libc::syscall(
                libc::SYS_openat2,
                image.as_raw_fd(),
                path.as_ptr(),
                &how,
                size_of_val(&how),
            )
        };
        let found = owned(found as libc::c_int).ok()?;
        fs::read_link(format!("/proc/self/fd/{}", found.as_raw_fd())).ok()
    }

    /// A text file of the version's root; empty if it has none.
    pub fn read(&self, path: &str) -> String {
        let mut bytes = Vec::new();
        if let Some(Ok(file)) = self.resolve(path.as_ref()).map(File::open) {
            let _ = file.take(LIST_BYTES_MAX).read_to_end(&mut bytes);
        }
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// A path among the sandbox's own files. Those have no links.
    fn own(&self, path: impl AsRef<Path>) -> PathBuf {
        let names = path.as_ref().components();
        let names = names.filter(|part| matches!(part, Component::Normal(_)));
        self.lower[0].join(PathBuf::from_iter(names))
    }

    /// Adds a file, which hides what the version has there.
    pub fn add_file(&self, path: &str, content: &[u8]) -> io::Result<()> {
        let file = self.own(path);
        fs::create_dir_all(file.with_file_name(""))?;
        fs::write(file, content)
    }

    /// Adds a folder, which hides a file or a link that the version has there.
    pub fn add_folder(&self, path: &str) -> io::Result<()> {
        fs::create_dir_all(self.own(path))
    }

    /// Adds a folder unless the version has one. Links on the way to it stay.
    pub fn add_missing_folder(&self, path: &Path) -> io::Result<()> {
        if self.resolve(path).is_some() {
            return Ok(());
        }
        let followed = path.ancestors().find_map(|known| {
            let real = self.resolve(known)?;
            Some(
                real.strip_prefix(&self.image)
                    .ok()?
                    .join(path.strip_prefix(known).ok()?),
            )
        });
        fs::create_dir_all(self.own(followed.as_deref().unwrap_or(path)))
    }

    fn upper(&self) -> PathBuf {
        self.scratch.join("layer/upper")
    }

    /// The size of the files in the writable layer.
    pub fn written_bytes(&self) -> u64 {
        fn below(folder: &Path) -> u64 {
            let size = |entry: fs::DirEntry| match entry.metadata() {
                Ok(meta) if meta.is_dir() => below(&entry.path()),
                meta => meta.map_or(0, |meta| meta.len()),
            };
            folder.read_dir().into_iter().flatten().flatten().map(size).sum()
        }
        below(&self.upper())
    }

    /// Mounts the whole with an empty writable layer, unless it has one.
    pub fn renew(&self) -> io::Result<()> {
        if self
            .upper()
            .read_dir()
            .is_ok_and(|mut written| written.next().is_none())
        {
            return Ok(());
        }
        unmount(&self.merged());
        // Some file systems cannot hold a writable layer, such as NFS and another overlay. Then memory must.
        let in_memory = |_| mount(c"tmpfs", &self.scratch.join("layer"), "").and_then(|()| self.mount());
        self.mount().or_else(in_memory).map_err(|error| {
            let why =
                format!("no writable layer can be mounted, which needs Linux 5.11 with overlayfs: {error}");
            io::Error::new(error.kind(), why)
        })
    }

    fn mount(&self) -> io::Result<()> {
        let written = [self.upper(), self.scratch.join("layer/work")];
        for folder in &written {
            if folder.exists() {
                fs::remove_dir_all(folder)?;
            }
            fs::create_dir(folder)?;
        }
        // Descriptors stand for the paths, which may have commas and colons.
        let folders = written.iter().chain(&self.lower).map(File::open);
        let folders = folders.collect::<io::Result<Vec<_>>>()?;
        let paths = Vec::from_iter(
            folders
                .iter()
                .map(|folder| format!("/proc/self/fd/{}", folder.as_raw_fd())),
        );
        let (upper, work, lower) = (&paths[0], &paths[1], paths[2..].join(":"));
        // `volatile` spares the disk all syncs, since the layer is thrown away.
        let options = format!("upperdir={upper},workdir={work},lowerdir={lower},userxattr,volatile");
        mount(c"overlay", &self.merged(), &options)
    }

    /// Moves what the program has added under `path` to the same path in `to`. Changes to the version's files are lost.
    fn keep_new(&self, path: &Path, to: &Path) -> io::Result<()> {
        for entry in self.upper().join(path).read_dir()? {
            let entry = entry?;
            let (path, kind) = (path.join(entry.file_name()), entry.file_type()?);
            if kind.is_dir() {
                self.keep_new(&path, to)?;
            } else if path.extension().is_some_and(|ending| ending == "dist-info") {
                // That is the mark of a deleted folder. The version would get a mixture of two releases.
                return Err(io::Error::other(format!(
                    "the program has replaced the package /{}; install the right one beforehand",
                    path.display()
                )));
            } else if !self
                .lower
                .iter()
                .any(|layer| layer.join(&path).symlink_metadata().is_ok())
            {
                let (from, kept) = (entry.path(), to.join(&path));
                fs::create_dir_all(kept.with_file_name(""))?;
                if kind.is_symlink() {
                    std::os::unix::fs::symlink(from.read_link()?, kept)?;
                } else if kind.is_file() {
                    fs::rename(&from, &kept).or_else(|_| fs::copy(from, kept).map(drop))?;
                }
            }
        }
        Ok(())
    }
}

impl Drop for Root {
    fn drop(&mut self) {
        unmount(&self.merged());
        if let Some(to) = &self.downloads
            && let Err(error) = self.keep_new(Path::new(""), to)
        {
            eprintln!("rebound-agent recognise: the downloads cannot be kept: {error}");
            let _ = fs::remove_dir_all(to);
        }
        unmount(&self.scratch.join("layer"));
    }
}

fn text(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}

fn mount(kind: &CStr, at: &Path, options: &str) -> io::Result<()> {
    let (at, options, flags) = (
        text(at)?,
        CString::new(options)?,
        libc::MS_NOSUID | libc::MS_NODEV,
    );
    // SAFETY: all texts end with a zero byte, and outlive the call.
    succeeds(unsafe {
        libc::mount(
            kind.as_ptr(),
            at.as_ptr(),
            kind.as_ptr(),
            flags,
            options.as_ptr().cast(),
        )
    })
}

/// Does nothing if nothing is mounted there.
fn unmount(at: &Path) {
    if let Ok(at) = text(at) {
        // SAFETY: the path ends with a zero byte, and outlives the call.
        unsafe { libc::umount2(at.as_ptr(), libc::MNT_DETACH) };
    }
}
