//! What Linux says of the file system that has a path. These calls block while a network's disk hangs.

use std::ffi::CString;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The bytes that are used, and those that are free for other users than root.
pub fn used_and_free(path: &Path) -> io::Result<(u64, u64)> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    // SAFETY: the structure has only numbers, so zeros are valid.
    let mut disk: libc::statvfs = unsafe { std::mem::zeroed() };
    // SAFETY: the path ends with a zero byte, and both arguments outlive the call.
    if unsafe { libc::statvfs(path.as_ptr(), &mut disk) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
    Ok((
        bytes(disk.f_blocks.saturating_sub(disk.f_bfree)),
        bytes(disk.f_bavail),
    ))
}

/// True if both paths exist, and on one file system.
pub fn is_same(one: &Path, other: &Path) -> bool {
    matches!((one.metadata(), other.metadata()), (Ok(one), Ok(other)) if one.dev() == other.dev())
}

/// Fails unless this process may list a folder and make files in it.
pub fn check_writable(folder: &Path) -> io::Result<()> {
    let folder = CString::new(folder.as_os_str().as_bytes())?;
    // SAFETY: the path ends with a zero byte, and outlives the call.
    if unsafe { libc::access(folder.as_ptr(), libc::R_OK | libc::W_OK | libc::X_OK) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
