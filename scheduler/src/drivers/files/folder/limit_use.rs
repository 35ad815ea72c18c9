//! How near the folder is to refusing uploads, which it refuses first.

use std::sync::atomic::Ordering;

use rebound_core::share::Share;
use rebound_core::state::LimitUse;
use rebound_service::backend::{FileError, Name, incidents};

use super::{FREE_BYTES_MIN, Folder, Received, UPLOADS_PERCENT, disk_has};
use crate::drivers::disk;

const ALL: &str = "bytes that files.quota_mib allows for uploads";
const OWN: &str = "bytes that files.environment_quota_mib allows for uploads";
const DATA_DISK: &str = "bytes on the disk of data_dir";
const FILES_DISK: &str = "bytes on the disk of the folder files";

impl Folder {
    /// Sets the number of environments. Each gets a [`Share`] of `files.quota_mib`.
    pub fn share_among(&self, environments: u64) {
        self.environments.store(environments, Ordering::Relaxed);
    }

    /// Fails if this percentage of a quota is used, or the disk is nearly full, or `more` bytes would take what is kept
    /// for other environments.
    pub(super) fn has_room(&self, name: &Name, more: u64, percent: u64) -> Result<(), FileError> {
        disk_has(&self.root, 2 * FREE_BYTES_MIN)?;
        let used = self.used();
        self.fits(&used, name, 0, percent)?;
        let max = (self.config.quota_mib << 20) * percent / 100;
        let all = max.min(used.values().sum::<u64>() + more);
        let own = || used.get(&name.environment).copied().unwrap_or(0) + more;
        let why = "the rest of files.quota_mib in the servers' settings is kept for other environments";
        Share::check(max, all, || self.environments.load(Ordering::Relaxed), own)
            .map_err(|_| FileError::Full(why.to_owned()))
    }

    /// The use of the folder's quotas.
    pub fn quota_use(&self) -> Vec<LimitUse> {
        let max = |mib: u64| (mib << 20) * UPLOADS_PERCENT / 100;
        let (used, own_max) = (self.used(), max(self.config.environment_quota_mib));
        let all = LimitUse::new(ALL, "", used.values().sum(), max(self.config.quota_mib));
        let own = used
            .iter()
            .map(|(name, bytes)| LimitUse::new(OWN, name, *bytes, own_max));
        own.chain([all]).collect()
    }

    /// The use of the data directory's disk, and of the folder's if that is another. Blocks.
    pub fn disk_use(&self) -> Vec<LimitUse> {
        let data_dir = self.root.parent().unwrap_or(&self.root);
        let other = (!disk::is_same(&self.root, data_dir)).then_some((FILES_DISK, self.root.as_path()));
        let disks = other.into_iter().chain([(DATA_DISK, data_dir)]);
        let uses = disks.filter_map(|(what, path)| {
            let (used, free) = disk::used_and_free(path).ok()?;
            let max = used.saturating_add(free).saturating_sub(2 * FREE_BYTES_MIN);
            // A disk with less free room than the reserve reads as full, and not as "of 0".
            Some(LimitUse::new(what, "", used, max.max(used)))
        });
        uses.collect()
    }

    /// Fails if the disk takes no upload. Blocks.
    pub fn test_disk(&self) -> Result<(), String> {
        disk_has(&self.root, 2 * FREE_BYTES_MIN).map_err(|why| why.to_string())
    }
}

impl Received {
    /// Notes that `more` bytes of this file were refused. Each limit without room for them then counts as full.
    pub(super) fn note_refusal(&self, why: &FileError, more: usize) {
        if matches!(why, FileError::Full(_)) {
            let own = self.name.environment.as_str();
            for (what, environment) in [(OWN, own), (ALL, ""), (DATA_DISK, ""), (FILES_DISK, "")] {
                incidents::refused(what, environment, self.counted + more as u64);
            }
        }
    }
}
