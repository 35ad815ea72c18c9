//! `rebound server --boot`: a server finds out by itself whether it starts, founds, joins or restores its cluster. Start
//! with [`prepare`]; [`decide`] has the rules.
//!
//! `server` and `[[members]]` in the file number the *places*: an address with a disk. A place keeps its number. Its
//! server gets a new id when the disk is lost. Each cluster begins with the first place alone, and the others join it.
//!
//! A new data directory is built beside its final path and renamed, so a boot may be interrupted at any point.

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use rebound_alarms::Reminder;
use rebound_core::version::Build;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::error::StartError;
use crate::config::{Config, MemberConfig, RestoreConfig};
use crate::drivers::backups::{self, Authority, Source, Until};
use crate::drivers::credentials;
use crate::drivers::restore::restore;

mod announce;
mod bucket;
mod disk;
mod enter;

use bucket::{BootBucket, ClusterRecord};
use disk::{Disk, DiskRecord};

/// Pause before a step that failed or had to wait is tried again.
const PAUSE: Duration = Duration::from_secs(2);
/// Pause after a restore has failed. Each attempt may fetch gigabytes from another region.
const RESTORE_PAUSE: Duration = Duration::from_secs(60);
/// How long a boot waits for the cluster's record. A server with data then starts without it.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a new cluster's first server waits for a connection to each other place.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a step was not done. The step is tried again, so only the text matters.
type Failure = Box<dyn Error + Send + Sync>;

/// What a place does next.
#[derive(Debug, PartialEq, Eq)]
enum Step<'a> {
    /// Start on the data that is there.
    Start(&'a DiskRecord),
    /// Make a new cluster: an empty one, or one from a backup.
    Found(Option<&'a RestoreConfig>),
    /// Become a new member of this cluster.
    Join(&'a ClusterRecord),
    /// Do nothing yet, for this reason.
    Wait(String),
}

/// Gives this place a data directory, however long that takes. Returns the configuration to start with: `server` is the
/// id in that directory, and `members` has only this server.
pub(super) async fn prepare(config: &Config, build: &Build) -> Result<Config, StartError> {
    let bucket = BootBucket::of(config).ok_or(StartError::NoBoot)?;
    let mut waits = Reminder::default();
    loop {
        match advance(config, build, &bucket).await {
            Ok(Some(own)) => {
                let running = with_id(config, own.server);
                tokio::spawn(announce::run(config.clone(), bucket, own));
                return Ok(running);
            }
            Ok(None) => continue,
            Err(cause) if waits.is_due() => tracing::warn!(%cause, "this server cannot start yet"),
            Err(_) => {}
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Takes one step. Returns the record of the data directory if the server can start on it.
async fn advance(config: &Config, build: &Build, bucket: &BootBucket) -> Result<Option<DiskRecord>, Failure> {
    let disk = Disk::of(config);
    let read = timeout(READ_TIMEOUT, bucket.cluster()).await;
    let read = read.unwrap_or_else(|_| Err("S3 did not answer".into()));
    let wanted = config.boot.as_ref().and_then(|boot| boot.restore.as_ref());
    let cluster = match (read, disk.record()?) {
        (Ok(cluster), _) => cluster,
        (Err(cause), Some(own)) if wanted.is_none_or(|one| own.restores.contains(&one.name)) => {
            tracing::warn!(%cause, "the boot bucket cannot be read: starting on the data that is here");
            return Ok(Some(own));
        }
        (Err(cause), _) => return Err(cause),
    };
    // The bucket decides whether a new cluster exists. This completes a founding that got as far as that.
    if let Some(cluster) = &cluster {
        disk.commit_founding_of(&cluster.id)?;
    }
    let own = disk.record()?;
    let is_first = config.members.iter().all(|other| other.id >= config.server);
    match decide(own.as_ref(), cluster.as_ref(), wanted, is_first) {
        Step::Start(own) => return Ok(Some(own.clone())),
        Step::Found(backup) => found(config, &disk, bucket, cluster.as_ref(), backup).await?,
        Step::Join(cluster) => enter::run(config, build, &disk, cluster).await?,
        Step::Wait(why) => return Err(why.into()),
    }
    Ok(None)
}

/// The next step, from what the disk and the bucket hold, and the restore that the settings ask for.
fn decide<'a>(
    own: Option<&'a DiskRecord>,
    cluster: Option<&'a ClusterRecord>,
    wanted: Option<&'a RestoreConfig>,
    is_first: bool,
) -> Step<'a> {
    let on_disk = own.map_or(&[][..], |own| &own.restores);
    let in_bucket = cluster.map_or(&[][..], |cluster| &cluster.restores);
    let pending = wanted.filter(|one| !on_disk.contains(&one.name) && !in_bucket.contains(&one.name));
    let is_outdated = in_bucket.iter().any(|name| !on_disk.contains(name));
    match (pending, own, cluster) {
        (Some(backup), ..) if is_first => Step::Found(Some(backup)),
        (Some(backup), ..) => Step::Wait(format!(
            "the first server has not done the restore {:?} yet",
            backup.name
        )),
        (None, Some(own), Some(cluster)) if is_outdated && own.cluster != cluster.id => Step::Join(cluster),
        (None, Some(own), _) => Step::Start(own),
        (None, None, Some(cluster)) => Step::Join(cluster),
        (None, None, None) if is_first => Step::Found(None),
        (None, None, None) => Step::Wait("the first server has not founded the cluster yet".to_owned()),
    }
}

/// Builds the data directory of a new cluster, and records that cluster in the bucket. It replaces `before`.
async fn found(
    config: &Config,
    disk: &Disk,
    bucket: &BootBucket,
    before: Option<&ClusterRecord>,
    backup: Option<&RestoreConfig>,
) -> Result<(), Failure> {
    if let Some(other) = running_place(config).await {
        let fix = match backup {
            Some(_) => "replace its machine, so that it gets the restore's settings too",
            None => "restart it, so that it records its cluster in the boot bucket again",
        };
        return Err(format!(
            "the server at {} runs, so no cluster is made beside it: {fix}",
            other.client
        )
        .into());
    }
    let staged = Config {
        data_dir: disk.empty_founding()?,
        ..with_id(config, config.server)
    };
    match backup {
        Some(backup) => restore_into(&staged, backup, before).await?,
        None => super::init::create(&staged)?,
    }
    let mut own = DiskRecord::from_store(&staged.data_dir)?.ok_or("the new data directory is empty")?;
    own.restores = before.map(|before| before.restores.clone()).unwrap_or_default();
    own.restores.extend(backup.map(|backup| backup.name.clone()));
    let cluster = ClusterRecord::of(&own, &staged.tls.folder(&staged.data_dir))?;
    own.invites_admin = before.is_none_or(|before| before.authority != cluster.authority);
    own.save(&staged.data_dir)?;
    match before {
        Some(_) => bucket.replace_cluster(&cluster).await?,
        None => bucket.create_cluster(&cluster).await?,
    }
    tracing::info!(cluster = cluster.id, "founded a cluster");
    disk.commit_founding_of(&cluster.id)
}

/// Makes the data directory from a backup. The authority is the backup's, or else that of `before`, or else a new one.
async fn restore_into(
    staged: &Config,
    backup: &RestoreConfig,
    before: Option<&ClusterRecord>,
) -> Result<(), Failure> {
    let token = format!("{:016x}", rand::random::<u64>());
    let file = Path::new(&backup.from);
    if !file.is_file() {
        restore_from_place(staged, backup, &token).await?;
    } else if backup.at.is_some() || backup.index.is_some() {
        return Err(
            "boot.restore: a backup in one file has only one state; leave out `at` and `index`".into(),
        );
    } else {
        tokio::task::block_in_place(|| restore(file, None, staged, &token))?;
    }
    let folder = staged.tls.folder(&staged.data_dir);
    match before {
        _ if rebound_tls::Credentials::are_in(&folder) => {}
        Some(before) => before.authority.install(staged.server, &folder)?,
        None => drop(credentials::create_authority(staged)?),
    }
    Ok(())
}

async fn restore_from_place(staged: &Config, backup: &RestoreConfig, token: &str) -> Result<(), Failure> {
    let source = Source {
        place: backup.place(),
        opened: None,
        on_wait: None,
        key: None,
        cluster: backup.cluster.clone(),
        until: Until::of(backup.at, backup.index),
    };
    let authority = if backup.new_authority {
        Authority::New
    } else {
        Authority::Keep
    };
    let restored = backups::restore(&source.completed_by(staged), staged, token, authority).await;
    if let Err(why) = &restored {
        tracing::error!(%why, "the restore has failed; it is tried again");
        tokio::time::sleep(RESTORE_PAUSE).await;
    }
    let restored = restored?;
    for problem in &restored.problems {
        tracing::error!(problem, "the backups are incomplete");
    }
    tracing::info!(
        from = restored.history,
        index = restored.index,
        as_of = %jiff::Timestamp::from_microsecond(restored.at.0 as i64)?,
        "restored a backup"
    );
    Ok(())
}

/// Another place at which a server listens. A server that waits in [`prepare`] does not listen.
async fn running_place(config: &Config) -> Option<&MemberConfig> {
    let probes = other_places(config).map(|other| async move {
        let connected = timeout(PROBE_TIMEOUT, TcpStream::connect(&other.client)).await;
        matches!(connected, Ok(Ok(_))).then_some(other)
    });
    join_all(probes).await.into_iter().flatten().next()
}

fn other_places(config: &Config) -> impl Iterator<Item = &MemberConfig> {
    config.members.iter().filter(|other| other.id != config.server)
}

/// The configuration of the server with this id at this place.
fn with_id(config: &Config, id: u64) -> Config {
    let own = config.own();
    Config {
        server: id,
        members: vec![MemberConfig {
            id,
            peer: own.peer,
            client: own.client,
        }],
        ..config.clone()
    }
}

#[cfg(test)]
mod tests;
