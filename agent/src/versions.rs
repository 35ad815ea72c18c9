//! Pushed versions of recognisers on this worker's disk. Start with [`Versions::get`].
//!
//! Getting one is part of fetching a photo, so that photo has no slot meanwhile, and its time limit does not run. Each
//! layer is unpacked once. A version's folders are hard links to its layers, so new weights cost only their own layer.

mod download;

use std::collections::BTreeMap;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use rebound_agent_protocol::layer::{MAX_VERSION_BYTES, room_for};
use rebound_agent_protocol::manifest::{Layer, Manifest};
use rebound_agent_protocol::version::Folders;
use rebound_proto::v1;
use tokio::sync::watch;
use tonic::{Code, Status};
use tracing::{info, warn};

use crate::data_dir::{self, OwnFolder};
use crate::fetch::signed::SignedUrls;
use crate::machine::Failure;
use crate::remote::{Remote, cause_of, disk};
use crate::runner::{Runner, Version};
use download::{Arrived, Download};

/// How many versions stay on the disk although nothing uses them. Those that were used last stay.
const VERSIONS_KEPT: usize = 4;
/// How many layers are fetched at once.
const LAYERS_AT_ONCE: usize = 3;

/// How often a photo hears how far its version is.
const TELL_EVERY: Duration = Duration::from_secs(1);

/// The fetch of one version.
#[derive(Clone)]
struct Fetch {
    /// Gets the version, or why there is none, as soon as that is known.
    outcome: watch::Receiver<Option<Result<Arc<Version>, Failure>>>,
    arrived: Arc<Arrived>,
}

/// The pushed versions on this worker. Clones share all state.
#[derive(Clone)]
pub struct Versions(Arc<Shared>);

struct Shared {
    folder: PathBuf,
    runner: Runner,
    /// By digest, the one that was used last first.
    versions: Mutex<Vec<(String, Fetch)>>,
    /// Unpacked layers, by all that describes them, while a version has them.
    layers: Mutex<BTreeMap<String, Weak<OwnFolder>>>,
    /// Versions are fetched one after the other, so that they share their layers and do not count on the same disk space.
    turn: tokio::sync::Mutex<()>,
    s3: SignedUrls,
}

impl Versions {
    /// Empties `folder`, and keeps versions in it.
    pub fn open(folder: PathBuf, runner: Runner) -> io::Result<Versions> {
        data_dir::empty(&folder)?;
        Ok(Versions(Arc::new(Shared {
            folder,
            runner,
            versions: Mutex::default(),
            layers: Mutex::default(),
            turn: Default::default(),
            s3: SignedUrls::default(),
        })))
    }

    /// The recogniser of a spec. Fetches a pushed version if need be, once for all callers. Meanwhile it awaits `tell`
    /// once a second, with the percent that have arrived.
    pub async fn get<Told: Future<Output = ()>>(
        &self,
        spec: &v1::Spec,
        remote: &Remote,
        tell: impl Fn(u32) -> Told,
    ) -> Result<Arc<Version>, Failure> {
        if spec.version.is_empty() {
            return self.0.runner.installed(&spec.recogniser);
        }
        let Fetch { mut outcome, arrived } = self.fetch(spec, remote);
        loop {
            let fetched = async { outcome.wait_for(Option::is_some).await.ok()?.clone() };
            match tokio::time::timeout(TELL_EVERY, fetched).await {
                Ok(fetched) => {
                    return fetched
                        .unwrap_or_else(|| Err(Failure::new(v1::Cause::Released, "the agent ends")));
                }
                Err(_) => tell(arrived.percent()).await,
            }
        }
    }

    /// The fetch of a version. It goes on when the photo that has begun it is taken away.
    fn fetch(&self, spec: &v1::Spec, remote: &Remote) -> Fetch {
        let (digest, mut versions) = (hex::encode(&spec.version), self.0.versions());
        versions.retain(|(_, fetch)| !matches!(*fetch.outcome.borrow(), Some(Err(_))));
        let known = versions.iter().position(|(known, _)| *known == digest);
        let fetch = known.map(|at| versions.remove(at).1).unwrap_or_else(|| {
            let ((tell, outcome), arrived) = (watch::channel(None), Arc::<Arrived>::default());
            let fetch = Fetch {
                outcome,
                arrived: arrived.clone(),
            };
            let (shared, remote, digest) = (self.0.clone(), remote.clone(), digest.clone());
            let recogniser = spec.recogniser.clone();
            tokio::spawn(async move {
                let begun = Instant::now();
                let fetched = shared.fetch(&remote, &digest, &arrived).await.map_err(|status| {
                    warn!(
                        recogniser,
                        why = status.message(),
                        "a pushed version cannot be fetched"
                    );
                    let cause = match status.code() {
                        // The photo that has begun the fetch was taken away, and with it the right to the files.
                        Code::PermissionDenied => v1::Cause::Released,
                        _ => cause_of(&status, v1::Cause::Setup),
                    };
                    Failure::new(
                        cause,
                        format!("{recogniser} cannot be fetched: {}", status.message()),
                    )
                });
                if fetched.is_ok() {
                    info!(
                        recogniser,
                        ms = begun.elapsed().as_millis() as u64,
                        "the version is fetched"
                    );
                }
                tell.send_replace(Some(fetched));
            });
            fetch
        });
        versions.insert(0, (digest, fetch.clone()));
        forget_unused(&mut versions, VERSIONS_KEPT);
        fetch
    }
}

/// Drops the versions that no photo and no process uses, except the first `kept` of them.
fn forget_unused(versions: &mut Vec<(String, Fetch)>, kept: usize) {
    let mut unused = 0;
    versions.retain(|(_, fetch)| {
        let is_unused =
            matches!(&*fetch.outcome.borrow(), Some(Ok(version)) if Arc::strong_count(version) == 1);
        unused += usize::from(is_unused);
        !is_unused || unused <= kept
    });
}

impl Shared {
    fn versions(&self) -> MutexGuard<'_, Vec<(String, Fetch)>> {
        self.versions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn layers(&self) -> MutexGuard<'_, BTreeMap<String, Weak<OwnFolder>>> {
        self.layers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn fetch(&self, remote: &Remote, digest: &str, arrived: &Arrived) -> Result<Arc<Version>, Status> {
        let download = Download::new(remote, digest, &self.s3, arrived);
        let own = Arc::new(OwnFolder::new_in(&self.folder).map_err(disk)?);
        let (text, secrets) = tokio::try_join!(download.file(digest), remote.version_secrets(digest))?;
        let manifest = Manifest::parse(&Folders(own.path()).recogniser(), &text);
        let unfit = |why: String| Status::failed_precondition(why);
        let manifest = manifest
            .map_err(|error| unfit(format!("this worker cannot read its manifest: {}", error.problem)))?;
        let package = manifest
            .package
            .clone()
            .ok_or_else(|| unfit("its manifest lists no layers".into()))?;
        let mut folders = self.unpack(&download, &package.layers).await?;
        let (into, layers) = (own.clone(), folders.clone());
        let targets = Vec::from_iter(package.layers.iter().map(|layer| layer.target));
        let merged = tokio::task::spawn_blocking(move || {
            let layers = Vec::from_iter(targets.into_iter().zip(layers.iter().map(|layer| layer.path())));
            Folders(into.path()).fill(&layers, &text)
        });
        merged.await.map_err(io::Error::other).flatten().map_err(disk)?;
        folders.push(own);
        Ok(Arc::new(Version {
            wears_out: false.into(),
            manifest,
            secrets,
            folders,
        }))
    }

    /// The folders of these layers. Fetches those that are not here.
    async fn unpack(&self, download: &Download<'_>, layers: &[Layer]) -> Result<Vec<Arc<OwnFolder>>, Status> {
        let key = |layer: &Layer| format!("{:?} {}", layer.target, layer.parts.concat());
        let known = |layer: &Layer| self.layers().get(&key(layer)).and_then(Weak::upgrade);
        let lacking = |here: &[Option<_>]| {
            let lacking = layers.iter().zip(here).filter(|(_, here)| here.is_none());
            lacking.fold(0u64, |sum, (layer, _)| sum.saturating_add(layer.bytes))
        };
        let _turn = self.turn.lock().await;
        let here = Vec::from_iter(layers.iter().map(known));
        self.make_room(lacking(&here)).await?;
        download.arrived.of.store(lacking(&here), Ordering::Relaxed);
        let get = async |(layer, here): (&Layer, Option<Arc<OwnFolder>>)| {
            if let Some(folder) = here {
                return Ok::<_, Status>(folder);
            }
            let folder = Arc::new(OwnFolder::new_in(&self.folder).map_err(disk)?);
            download.layer(layer, folder.clone()).await?;
            let mut known = self.layers();
            known.retain(|_, folder| folder.strong_count() > 0);
            known.insert(key(layer), Arc::downgrade(&folder));
            Ok(folder)
        };
        let all = Vec::from_iter(layers.iter().zip(here).map(get));
        stream::iter(all).buffered(LAYERS_AT_ONCE).try_collect().await
    }

    /// Deletes other versions if the disk has no room for so many bytes.
    async fn make_room(&self, bytes: u64) -> Result<(), Status> {
        if bytes > MAX_VERSION_BYTES {
            return Err(Status::failed_precondition(format!(
                "it has more than {MAX_VERSION_BYTES} bytes"
            )));
        }
        let needed = room_for(bytes);
        if free_bytes(&self.folder).map_err(disk)? < needed {
            self.runner.end_pushed().await;
            forget_unused(&mut self.versions(), 0);
            OwnFolder::deleted().await;
        }
        match free_bytes(&self.folder).map_err(disk)? {
            free if free < needed => Err(Status::resource_exhausted(format!(
                "it needs {} MiB of this worker's disk, which has {} MiB free",
                needed >> 20,
                free >> 20
            ))),
            _ => Ok(()),
        }
    }
}

/// The room on a folder's disk.
pub(crate) fn free_bytes(folder: &Path) -> io::Result<u64> {
    let path = std::ffi::CString::new(folder.as_os_str().as_bytes())?;
    // SAFETY: all-zero bytes are a valid value, and both pointers outlive the call.
    unsafe {
        let mut found: libc::statvfs = std::mem::zeroed();
        match libc::statvfs(path.as_ptr(), &mut found) {
            0 => Ok(found.f_bavail.saturating_mul(found.f_frsize)),
            _ => Err(io::Error::last_os_error()),
        }
    }
}
