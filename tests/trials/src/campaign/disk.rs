//! A disk in a file: ext4 on a loop device. The file contains everything that was synced; it may lack other writes.

use std::fs::File;
use std::path::{Path, PathBuf};

use rebound_console::exit::Failure;

use rebound_dev::local::root::run;

/// The programs needed to create, mount and copy a file-backed disk.
pub const TOOLS: [&str; 5] = ["losetup", "mkfs.ext4", "mount", "umount", "cp"];
/// Maximum number of attempts to copy a disk. A copy is useless if the system writes to the disk meanwhile.
const COPIES_MAX: u32 = 50;

/// A mounted disk in a file. Unmounted when dropped.
pub struct LoopDisk {
    file: PathBuf,
    at: PathBuf,
    device: String,
}

fn text(path: &Path) -> &str {
    path.to_str().expect("paths of ours are text")
}

impl LoopDisk {
    /// Creates a disk of this size in a new file, and mounts it.
    pub fn make(file: &Path, mib: u64, at: &Path) -> Result<LoopDisk, Failure> {
        let failed = |error: std::io::Error| Failure::failed(format!("{}: {error}", file.display()));
        File::create(file)
            .and_then(|made| made.set_len(mib << 20))
            .map_err(failed)?;
        std::fs::create_dir_all(at).map_err(failed)?;
        // Initialise everything at once, so that nothing is written in the background later.
        let now = "lazy_itable_init=0,lazy_journal_init=0";
        run(&["mkfs.ext4", "-q", "-F", "-m", "0", "-E", now, text(file)])?;
        LoopDisk::mount(file, at)
    }

    /// Mounts the disk image `file`. The file system replays its journal, as it does when a machine boots.
    pub fn mount(file: &Path, at: &Path) -> Result<LoopDisk, Failure> {
        let device = run(&["losetup", "--find", "--show", text(file)])?;
        let mounted = run(&["mount", "-t", "ext4", &device, text(at)]);
        // The kernel defers the detach while the disk is mounted, and frees the loop device on unmount.
        run(&["losetup", "--detach", &device])?;
        mounted?;
        Ok(LoopDisk {
            file: file.to_owned(),
            at: at.to_owned(),
            device,
        })
    }

    /// The folder at which the disk is mounted.
    pub fn at(&self) -> &Path {
        &self.at
    }

    /// Copies the disk without the writes that the kernel still holds in memory. Processes that use the disk must be
    /// paused. A copy is consistent only if the kernel wrote nothing to the disk meanwhile, so this function retries
    /// until that is the case. Returns the number of attempts.
    pub fn copy(&self, to: &Path) -> Result<u32, Failure> {
        for tries in 1..=COPIES_MAX {
            let before = self.written()?;
            run(&["cp", "--sparse=always", text(&self.file), text(to)])?;
            if before.1 == 0 && self.written()? == before {
                return Ok(tries);
            }
        }
        Err(Failure::failed(format!("{} never stood still", self.device)))
    }

    /// Number of writes that the disk has completed, and number of its requests under way.
    fn written(&self) -> Result<(u64, u64), Failure> {
        let name = self.device.trim_start_matches("/dev/");
        let path = format!("/sys/block/{name}/stat");
        let stat =
            std::fs::read_to_string(&path).map_err(|error| Failure::failed(format!("{path}: {error}")))?;
        let fields: Vec<u64> = stat
            .split_whitespace()
            .filter_map(|field| field.parse().ok())
            .collect();
        match (fields.get(4), fields.get(8)) {
            (Some(writes), Some(under_way)) => Ok((*writes, *under_way)),
            _ => Err(Failure::failed(format!("{path} says nothing"))),
        }
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        // If this fails, the disk is unmounted when the mount namespace ends.
        let _ = run(&["umount", text(&self.at)]);
    }
}
