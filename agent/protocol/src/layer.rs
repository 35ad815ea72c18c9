//! The layers of a pushed version: tar archives that a worker unpacks, each once, and then merges by hard links.
//!
//! Anybody may have built an image. So `push` runs [`check`] on each layer, and [`unpack`] applies the same rules again.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, symlink};
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use tar::{Archive, Entry, EntryType};
use thiserror::Error;

use crate::manifest::Target;

/// An archive is cut into parts of this length, in bytes. Backups hold several parts in memory at once.
pub const PART_BYTES: usize = 16 << 20;

/// Greatest length of all archives of a version together, in bytes.
pub const MAX_VERSION_BYTES: u64 = 32 << 30;

/// The free bytes that a worker's disk must have for layers of this size. Up to 1 GiB is for photos and results.
pub fn room_for(bytes: u64) -> u64 {
    bytes + bytes.min(1 << 30)
}

/// Maximum number of files, folders and links in one layer.
pub const MAX_ENTRIES: u64 = 1_000_000;

/// Greatest length of what describes one entry, such as a long name, in bytes. The library holds it in memory.
const MAX_HEADER_BYTES: u64 = 1 << 20;

/// In an image's layer, the file `.wh.NAME` deletes `NAME` of the layers below.
const WHITEOUT: &[u8] = b".wh.";

/// This file deletes all that the layers below have in its folder.
const OPAQUE: &str = ".wh..wh..opq";

/// Why a layer is refused.
#[derive(Debug, Error)]
pub enum LayerError {
    /// A path is not inside of the archive's folder, or passes through a link.
    #[error("the path {0:?} leads outside of the archive")]
    Outside(PathBuf),
    /// The archive is longer than this many bytes, or says so.
    #[error("it unpacks to more than {0} bytes")]
    TooLarge(u64),
    /// The archive has more than [`MAX_ENTRIES`] entries.
    #[error("it has more than {MAX_ENTRIES} files")]
    TooMany,
    /// The archive is damaged, or a disk has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Reads an archive to its end, and refuses what [`unpack`] would refuse for [`Target::Root`].
pub fn check(archive: impl Read, max_bytes: u64) -> Result<(), LayerError> {
    walk(archive, max_bytes, Target::Root, |_, _, _| Ok(()))
}

/// Unpacks an archive into an empty folder. Leaves out devices and pipes. Files keep their times.
pub fn unpack(archive: impl Read, max_bytes: u64, purpose: Target, into: &Path) -> Result<(), LayerError> {
    let mut made = PathBuf::new();
    walk(archive, max_bytes, purpose, |entry, path, target| {
        let (path, kind) = (into.join(path), entry.header().entry_type());
        let folder = if kind.is_dir() {
            Some(&*path)
        } else {
            path.parent()
        };
        if let Some(folder) = folder.filter(|folder| *folder != made) {
            DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
            made = folder.to_owned();
        }
        let mut make = || match (kind, &target) {
            (EntryType::Link, Some(target)) => fs::hard_link(into.join(target), &path),
            (EntryType::Symlink, Some(target)) => symlink(target, &path),
            (EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse, _) => write(entry, &path),
            _ => Ok(()),
        };
        match make() {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                fs::remove_file(&path).and_then(|()| make())
            }
            made => made,
        }
    })
}

fn write(entry: &mut Entry<impl Read>, path: &Path) -> io::Result<()> {
    let (mode, modified) = (entry.header().mode()?, entry.header().mtime()?);
    // A program may change a file. It then gets a copy in its writable layer.
    let mode = if mode & 0o111 == 0 { 0o600 } else { 0o700 };
    let file: File = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)?;
    let buffer = entry.size().min(1 << 20) as usize;
    let mut writer = io::BufWriter::with_capacity(buffer, &file);
    io::copy(entry, &mut writer)?;
    io::Write::flush(&mut writer)?;
    // Python compares these times with those in its compiled files.
    file.set_modified(UNIX_EPOCH + Duration::from_secs(modified.min(u32::MAX.into())))
}

/// Counts what is read, and fails beyond `end`.
struct Bounded<'a, R> {
    inner: R,
    read: u64,
    end: &'a std::cell::Cell<u64>,
}

impl<R: Read> Read for Bounded<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.read += count as u64;
        if self.read > self.end.get() {
            return Err(io::Error::new(
                ErrorKind::InvalidData,
                "it has data that belongs to no file",
            ));
        }
        Ok(count)
    }
}

/// Calls `visit` with each entry, its path, and the target if it is a link. No path has `..` in it or passes through a
/// symbolic link of the archive.
fn walk<R: Read>(
    archive: R,
    max_bytes: u64,
    purpose: Target,
    mut visit: impl FnMut(&mut Entry<Bounded<R>>, &Path, Option<PathBuf>) -> io::Result<()>,
) -> Result<(), LayerError> {
    let end = std::cell::Cell::new(MAX_HEADER_BYTES);
    let mut archive = Archive::new(Bounded {
        inner: archive,
        read: 0,
        end: &end,
    });
    let (mut links, mut bytes) = (std::collections::BTreeSet::<PathBuf>::new(), 0u64);
    for (count, entry) in (1..).zip(archive.entries()?) {
        let mut entry = entry?;
        bytes = bytes.saturating_add(entry.size());
        if bytes.max(entry.raw_file_position()) > max_bytes {
            return Err(LayerError::TooLarge(max_bytes));
        }
        if count > MAX_ENTRIES {
            return Err(LayerError::TooMany);
        }
        end.set(entry.raw_file_position() + entry.size() + MAX_HEADER_BYTES);
        let kind = entry.header().entry_type();
        let inside = |path: &Path| {
            let plain =
                relative(path).filter(|plain| !plain.ancestors().skip(1).any(|above| links.contains(above)));
            plain.ok_or_else(|| LayerError::Outside(path.to_owned()))
        };
        let path = inside(&entry.path()?)?;
        let target = match entry.link_name()? {
            Some(target) if kind.is_hard_link() => Some(inside(&target)?),
            target => target.map(|target| target.into_owned()),
        };
        // The agent itself reads files of a recogniser's folder, outside of the sandbox.
        let is_barred = kind.is_symlink() && purpose == Target::Folder;
        if is_barred || links.contains(&path) || (path.as_os_str().is_empty() && !kind.is_dir()) {
            return Err(LayerError::Outside(path));
        }
        // A hard link to a symbolic link is one too.
        if kind.is_symlink() || (kind.is_hard_link() && target.as_ref().is_some_and(|to| links.contains(to)))
        {
            links.insert(path.clone());
        }
        visit(&mut entry, &path, target)?;
    }
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok(())
}

/// The path without `.` and without a first slash, which Kaniko and Nix write. `None` if it has `..`.
fn relative(path: &Path) -> Option<PathBuf> {
    let parts = path
        .components()
        .filter(|part| !matches!(part, Component::CurDir | Component::RootDir));
    parts
        .map(|part| matches!(part, Component::Normal(_)).then_some(part))
        .collect()
}

/// Lays an unpacked layer over the folder `onto`, which it creates if need be. Follows no symbolic link.
pub fn merge(layer: &Path, onto: &Path) -> io::Result<()> {
    let is_new = !onto.symlink_metadata().is_ok_and(|meta| meta.is_dir())
        || layer.join(OPAQUE).symlink_metadata().is_ok();
    if is_new {
        remove(onto)?;
        DirBuilder::new().mode(0o700).create(onto)?;
    }
    // A whiteout hides only what lower layers have, so those come first.
    let mut entries = fs::read_dir(layer)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_cached_key(|entry| !entry.file_name().as_bytes().starts_with(WHITEOUT));
    for entry in entries {
        let name = entry.file_name();
        let to = onto.join(&name);
        match name.as_bytes().strip_prefix(WHITEOUT) {
            Some(b"" | b"." | b"..") => {}
            Some(gone) => remove(&onto.join(std::ffi::OsStr::from_bytes(gone)))?,
            None if entry.file_type()?.is_dir() => merge(&entry.path(), &to)?,
            None => {
                if !is_new {
                    remove(&to)?;
                }
                fs::hard_link(entry.path(), to)?;
            }
        }
    }
    Ok(())
}

pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(meta) if meta.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests;
