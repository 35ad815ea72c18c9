//! Prepares what the agent needs before it can work: the data directory, access to photos and buckets, and the
//! recognisers.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rebound_agent_protocol::manifest::{self, Arch, Kind, Manifest};
use rebound_alarms::Alarms;
use rebound_aws::Access;
use rebound_aws::s3::Buckets;
use rebound_proto::v1;
use reqwest::Url;
use thiserror::Error;
use tracing::{info, warn};

use super::int8;
use crate::config::Config;
use crate::data_dir::{
    self, CROP_FOLDER, GALLERY_FOLDER, LOCK_FILE, PHOTO_FOLDER, SCRATCH_FOLDER, VERSION_FOLDER,
};
use crate::fetch::Fetcher;
use crate::fetch::web::WebError;
use crate::galleries::Galleries;
use crate::galleries::build::CUTS_AT_ONCE;
use crate::imds::ImdsError;
use crate::link::Link;
use crate::machine::NOOP;
use crate::recognise::tree::kill_marked;
use crate::results::ResultCopier;
use crate::runner::{ProbeError, Runner, RunnerConfig};
use crate::spool::SpoolError;
use crate::versions::{Versions, free_bytes};

/// Children start from the running executable, even if an upgrade has replaced the file on disk.
const PROGRAM: &str = "/proc/self/exe";

/// AWS region in which buckets are assumed to be if nothing names the machine's region.
const S3_HOME: &str = "us-east-1";

/// Why the agent cannot start, or has given up.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory cannot be created or locked.
    #[error("the data directory {path}: {error}")]
    DataDir {
        /// Path of the data directory.
        path: PathBuf,
        /// The operating system's error.
        error: std::io::Error,
    },
    /// Another agent uses the data directory.
    #[error("the data directory {0} is in use by another agent; give each its own --data-dir")]
    InUse(PathBuf),
    /// The spool in the data directory cannot be used.
    #[error(transparent)]
    Spool(#[from] SpoolError),
    /// A recogniser named by `--recogniser` does not exist or does not load.
    #[error("--recogniser {name}: {why}")]
    Recogniser {
        /// Name of the recogniser.
        name: String,
        /// Why the recogniser cannot be used.
        why: String,
    },
    /// The machine has no usable certificate.
    #[error(transparent)]
    Credentials(#[from] crate::credentials::OpenError),
    /// The client of EC2's metadata service cannot be set up.
    #[error("--imds: {0}")]
    Imds(ImdsError),
    /// The download of photos cannot be set up.
    #[error(transparent)]
    Web(#[from] WebError),
    /// No leader was heard for the time of `--give-up-after`.
    #[error("no contact to a leader for {0:?}, the limit of --give-up-after")]
    GaveUp(Duration),
    /// Another call to the operating system failed.
    #[error("{what}: {error}")]
    System {
        /// What does not work, for example that signals cannot be caught.
        what: &'static str,
        /// The operating system's error.
        error: std::io::Error,
    },
}

/// Creates the data directory and locks it for as long as the returned file is open.
pub(super) fn lock(dir: &Path) -> Result<File, StartError> {
    let failed = |error| StartError::DataDir {
        path: dir.into(),
        error,
    };
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .map_err(failed)?;
    data_dir::repair(dir);
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(dir.join(LOCK_FILE))
        .map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(StartError::InUse(dir.into())),
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}

/// Access to S3 buckets. They are assumed to be in the region that `--pool` names, or else `AWS_DEFAULT_REGION`, or
/// else in [`S3_HOME`], until S3 names another region.
pub(super) fn buckets(config: &Config) -> Arc<Buckets> {
    let named = std::env::var("AWS_DEFAULT_REGION").unwrap_or_default();
    let home = if named.is_empty() { S3_HOME } else { &named };
    let region = config.pool.as_ref().map_or(home, |pool| pool.region.as_str());
    let access = Access {
        endpoint: config
            .s3_endpoint
            .as_ref()
            .map(Url::to_string)
            .or_else(|| Access::named_s3()?.endpoint),
        keys: None,
    };
    Arc::new(Buckets::new(region, access))
}

/// Ends leftover processes that the recognisers of an earlier agent with this data directory started. They survive if
/// that agent and its recognisers were killed together. A marker in their environment variables identifies them.
/// Returns the marker, so that this agent's recognisers can carry it too. It consists of the lock file's device and
/// inode numbers, because the same path could name different directories in different containers.
pub(super) fn kill_leftover_processes(lock: &File) -> Result<String, StartError> {
    let file = lock.metadata().map_err(|error| StartError::System {
        what: "the data directory's lock file cannot be examined",
        error,
    })?;
    let mark = format!("{}-{}", file.dev(), file.ino());
    match kill_marked(&format!("{mark}/")) {
        0 => {}
        processes => warn!(
            processes,
            "recognisers of an earlier agent were still running and were ended"
        ),
    }
    Ok(mark)
}

/// Prepares the copying of results to S3; `None` if `--results` is not set.
pub(super) fn open_results(config: &Config, buckets: Arc<Buckets>, alarms: &Alarms) -> Option<ResultCopier> {
    let to = config.results.clone()?;
    Some(ResultCopier::new(to, buckets, alarms.clone()))
}

/// Creates the fetcher of photos, which keeps downloaded ones in the data directory.
pub(super) fn open_fetcher(
    config: &Config,
    buckets: Arc<Buckets>,
    alarms: &Alarms,
) -> Result<Fetcher, StartError> {
    Ok(Fetcher::open(
        config.data_dir.join(PHOTO_FOLDER),
        config,
        buckets,
        alarms.clone(),
    )?)
}

/// Prepares the getting and building of galleries.
pub(super) fn open_galleries(
    config: &Config,
    buckets: Arc<Buckets>,
    runner: &Runner,
    link: &Link,
) -> Result<Galleries, StartError> {
    let (crops, bytes) = (config.data_dir.join(CROP_FOLDER), config.max_photo_bytes);
    let room = bytes.saturating_mul(CUTS_AT_ONCE as u64);
    // Photos wait for the gallery, so a crop's photo is not waited for.
    let config = &Config {
        max_loaded_bytes: room,
        retry_source_for: Duration::ZERO,
        ..config.clone()
    };
    let fetcher = Fetcher::open(crops, config, buckets, Alarms::default())?;
    let path = config.data_dir.join(GALLERY_FOLDER);
    let opened = Galleries::open(
        path.clone(),
        config.name.clone(),
        link.channel.clone(),
        runner.clone(),
        fetcher,
    );
    opened.map_err(|error| StartError::DataDir { path, error })
}

/// Prepares the getting of pushed versions.
pub(super) fn open_versions(config: &Config, runner: &Runner) -> Result<Versions, StartError> {
    let path = config.data_dir.join(VERSION_FOLDER);
    Versions::open(path.clone(), runner.clone()).map_err(|error| StartError::DataDir { path, error })
}

/// What this machine offers to pushed versions.
pub(super) async fn platform(config: &Config) -> v1::Platform {
    let mut check = tokio::process::Command::new(PROGRAM);
    let checked = check.arg0("rebound-agent").arg("check-sandbox").output().await;
    let why = match checked {
        Ok(output) if output.status.success() => None,
        Ok(output) => Some(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Err(error) => Some(error.to_string()),
    };
    if let Some(why) = &why {
        info!(
            why,
            "this worker has no sandbox, so it gets no photos of pushed programs"
        );
    }
    // The versions of an earlier agent are not used again.
    let folder = config.data_dir.join(VERSION_FOLDER);
    let room = data_dir::empty(&folder).and_then(|()| free_bytes(&folder));
    let arch = match Arch::OURS {
        Arch::X86 => v1::Arch::X8664,
        Arch::Arm => v1::Arch::Arm64,
    };
    v1::Platform {
        arch: arch.into(),
        sandbox: why.is_none(),
        bulk: true,
        disk_mib: room.map_or(0, |bytes| u32::try_from(bytes >> 20).unwrap_or(u32::MAX)),
    }
}

/// Loads the recognisers that `--recogniser` names, and fails if one does not load. Without that option, tries all
/// installed ones. Offers those that load and pass their self-test.
pub(super) async fn start_recognisers(
    config: &Config,
    mark: String,
    alarms: &Alarms,
) -> Result<Runner, StartError> {
    let found = config
        .recognisers
        .as_deref()
        .map(manifest::discover)
        .unwrap_or_default();
    let mut manifests: BTreeMap<String, Manifest> = BTreeMap::new();
    let mut problems = Vec::new();
    for one in found {
        match one {
            // `noop` is built in, so ignore an installed recogniser whose name or kind is `noop`.
            Ok(manifest) if manifest.kind == Kind::Noop || manifest.name == NOOP => {}
            Ok(manifest) => {
                manifests.insert(manifest.name.clone(), manifest);
            }
            Err(problem) => {
                alarms.raise(
                    &format!("manifest {}", problems.len()),
                    "a recogniser cannot be used",
                    &problem,
                );
                problems.push(problem.to_string());
            }
        }
    }
    let path = config.data_dir.join(SCRATCH_FOLDER);
    let scratch = data_dir::empty(&path).and_then(|()| std::path::absolute(&path));
    let runner = RunnerConfig {
        program: PathBuf::from(PROGRAM),
        scratch: scratch.map_err(|error| StartError::DataDir { path, error })?,
        memory_mib: config.resources.memory_mib,
        slots: config.slots as usize,
        threads: config.threads,
        gpus: config.resources.gpus,
        child_memory_mib: config.child_memory_mib,
        mark,
    };
    int8::choose(config.int8, &runner, &config.wanted, &mut manifests).await;
    manifests.retain(|name, _| config.wanted.is_empty() || config.wanted.contains(name));
    let asked: Vec<String> = config
        .wanted
        .iter()
        .filter(|name| *name != NOOP)
        .cloned()
        .collect();
    if let Some(name) = asked.iter().find(|name| !manifests.contains_key(*name)) {
        let place = config.recognisers.as_deref().unwrap_or(Path::new("")).display();
        let seen = if problems.is_empty() {
            String::new()
        } else {
            format!(" ({})", problems.join("; "))
        };
        let why = format!("there is no such recogniser in {place}{seen}");
        return Err(StartError::Recogniser {
            name: name.clone(),
            why,
        });
    }
    let (runner, failed) = Runner::probe(runner, manifests.into_values().collect()).await;
    for (name, why) in failed {
        let message = match why {
            ProbeError::Load(why) if asked.contains(&name) => {
                return Err(StartError::Recogniser { name, why });
            }
            ProbeError::Load(_) => "a recogniser does not load and is not offered",
            ProbeError::SelfTest(_) => "a recogniser fails its self-test and is not offered",
        };
        alarms.raise(&name, message, &format!("{name}: {why}"));
    }
    Ok(runner)
}
