//! Settings of `rebound server --boot`.

use serde::{Deserialize, Serialize};

use super::{Config, PlaceConfig, TlsMode, fault, parse_bucket};

/// Longest name of a restore, in bytes.
const RESTORE_NAME_BYTES_MAX: usize = 64;

/// How a server finds out by itself whether it starts, founds, joins or restores its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BootConfig {
    /// A place in S3, `s3://bucket/prefix/`, that is this cluster's own. It holds the authority's private key.
    pub bucket: String,
    /// Replace the cluster by a backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreConfig>,
}

impl BootConfig {
    /// The name of the object with the servers' addresses and their authority's fingerprint. It has no secret.
    pub const WORKER_INVITATION: &str = "worker-invitation";

    /// The address of that object.
    pub fn worker_invitation(&self) -> String {
        format!("{}{}", self.bucket, Self::WORKER_INVITATION)
    }
}

/// A restore that the servers do when they boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoreConfig {
    /// A word of the operator's choice. Each name restores once, so the setting does no harm if it stays.
    pub name: String,
    /// The place with the backups, or one unencrypted backup file. If `[backups]` lists the place, its settings and the key
    /// come from there.
    pub from: String,
    /// The region of its bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Whose backups, if the place has those of several clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Restore the state of this time, and not the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<jiff::Timestamp>,
    /// Restore the state after this entry of the log, and not the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// Leave out the backup's certificate authority, for example because it is damaged. The cluster then keeps the one in its
    /// boot bucket, or else makes a new one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub new_authority: bool,
}

impl RestoreConfig {
    /// The place with the backups.
    pub fn place(&self) -> PlaceConfig {
        PlaceConfig {
            url: self.from.clone(),
            region: self.region.clone(),
            ..PlaceConfig::default()
        }
    }
}

/// Returns the first fault of `[boot]`, and of the settings that it depends on.
pub(super) fn check(config: &Config) -> Result<(), (String, String)> {
    let Some(boot) = &config.boot else {
        return Ok(());
    };
    if parse_bucket(&boot.bucket).is_none() {
        return fault(
            "boot.bucket",
            "write a place in S3 that ends with /, such as \"s3://shelves/boot/\"",
        );
    }
    if config.tls.mode != TlsMode::Required {
        return fault("tls.mode", "must be \"required\" with [boot]");
    }
    if config.tls.folder.is_some() {
        return fault(
            "tls.folder",
            "remove it: with [boot], credentials are in the data directory",
        );
    }
    if config.members.is_empty() {
        return fault("members", "with [boot], list all servers, this one included");
    }
    if config.data_dir.file_name().is_none() {
        return fault("data_dir", "must end with the name of a folder");
    }
    let is_word = |name: &str| {
        (1..=RESTORE_NAME_BYTES_MAX).contains(&name.len())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    if boot.restore.as_ref().is_some_and(|one| !is_word(&one.name)) {
        let why = format!("must be 1 to {RESTORE_NAME_BYTES_MAX} letters, digits or hyphens");
        return fault("boot.restore.name", &why);
    }
    if let Some(restore) = &boot.restore {
        if let Err((field, why)) = restore.place().check() {
            return fault(&format!("boot.restore.{}", field.replace("url", "from")), why);
        }
        if restore.at.is_some() && restore.index.is_some() {
            return fault("boot.restore.index", "leave it out, or leave out `at`");
        }
    }
    Ok(())
}
