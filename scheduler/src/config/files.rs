//! Settings of the file store.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Upper bound of the quotas, in MiB: more than any disk holds.
const QUOTA_MIB_MAX: u64 = 1 << 30;
pub(super) const DAY_S: u64 = 86_400;
/// Longest time between two scrubs, in seconds.
pub(super) const SCRUB_EVERY_S_MAX: u64 = 366 * DAY_S;

/// Where pictures and galleries are kept. All servers need the same settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FilesConfig {
    /// Keep files at this place in S3, `s3://bucket/prefix/`, and not in a folder on each server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bucket: Option<String>,
    /// Disk space for the folder, in MiB.
    pub quota_mib: u64,
    /// How much of that space one environment may use, in MiB.
    pub environment_quota_mib: u64,
    /// Seconds between two scrubs, which read all copies to find damage. Default: a day in folders, 30 days in S3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scrub_every_s: Option<u64>,
}

impl Default for FilesConfig {
    fn default() -> Self {
        FilesConfig {
            bucket: None,
            quota_mib: 20 * 1024,
            environment_quota_mib: 10 * 1024,
            scrub_every_s: None,
        }
    }
}

impl FilesConfig {
    /// The same settings, with quotas that no disk reaches.
    pub fn without_quotas(&self) -> FilesConfig {
        FilesConfig {
            quota_mib: QUOTA_MIB_MAX,
            environment_quota_mib: QUOTA_MIB_MAX,
            ..self.clone()
        }
    }

    /// The time between two scrubs of the store.
    pub fn scrub_every(&self) -> Duration {
        scrub_every(self.scrub_every_s, self.bucket.is_some())
    }

    /// True if nothing is set.
    pub fn is_default(&self) -> bool {
        *self == FilesConfig::default()
    }

    pub(super) fn check(&self) -> Result<(), (String, String)> {
        if self
            .bucket
            .as_deref()
            .is_some_and(|uri| parse_bucket(uri).is_none())
        {
            let message = "write a place in S3 that ends with /, such as \"s3://shelf-files/rebound/\"";
            return Err(("files.bucket".to_owned(), message.to_owned()));
        }
        for (field, value, most) in [
            ("files.quota_mib", self.quota_mib, QUOTA_MIB_MAX),
            (
                "files.environment_quota_mib",
                self.environment_quota_mib,
                QUOTA_MIB_MAX,
            ),
            (
                "files.scrub_every_s",
                self.scrub_every().as_secs(),
                SCRUB_EVERY_S_MAX,
            ),
        ] {
            if !(1..=most).contains(&value) {
                return Err((field.to_owned(), format!("must be 1 to {most}")));
            }
        }
        Ok(())
    }
}

/// The time between two scrubs. S3 bills each read, and checks its own disks.
pub(super) fn scrub_every(seconds: Option<u64>, is_bucket: bool) -> Duration {
    Duration::from_secs(seconds.unwrap_or(if is_bucket { 30 * DAY_S } else { DAY_S }))
}

/// Parses a place in S3, `s3://bucket/prefix/`.
pub fn parse_bucket(uri: &str) -> Option<(String, String)> {
    let (bucket, prefix) = rebound_aws::s3::parse(uri)?;
    let is_folder = prefix.is_empty() || prefix.ends_with('/');
    is_folder.then(|| (bucket.to_owned(), prefix.to_owned()))
}
