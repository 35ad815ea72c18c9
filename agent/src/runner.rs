//! Runs recognisers in child processes, each of which processes one photo at a time. [`Runner::execute`] runs one
//! photo.
//!
//! If a photo makes the recogniser hang, crash or use too much memory, only that child dies, and the agent knows which
//! photo it held. One child of each recogniser starts with the agent, further ones when they are needed. Children are
//! reused for later photos. At most as many idle children are kept as there are slots.
//!
//! Children die with the thread that started them, so a killed agent leaves none behind. Therefore use the runner only
//! from a thread that lives as long as the process; the agent's runtime has only that one thread. Before a child of
//! kind `command` dies, it ends all processes that its program has started.

mod child;
mod gpus;
mod self_test;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use rebound_agent_protocol::frame::{Action, Outcome, Request};
use rebound_agent_protocol::manifest::{Kind, Manifest, SELF_TEST_PHOTO};
use rebound_proto::v1;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use crate::fetch::Photo;
use crate::machine::Failure;
use crate::machine::limits::MAX_RESULT_BYTES;
use child::{Child, ChildError};
use gpus::Gpus;

/// Longest time a recogniser may take to load its model, unless a photo may take longer: it warms up on one.
pub const LOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// How many times to try to start a child before the photo is returned to the cluster.
pub const LOAD_ATTEMPTS: u32 = 3;

/// Backoff before a new child is started after one failed to load its model; it doubles with each failure. Also used as
/// the time that a child gets to exit after it has closed its pipe.
pub const LOAD_RETRY_WAIT: Duration = Duration::from_secs(1);

/// For recognisers of kind `command`, the child process kills the program at the photo's time limit. If the child has
/// not answered this long after the limit, the agent kills the child.
pub const COMMAND_GRACE: Duration = Duration::from_secs(2);

/// How long a child of kind `command` gets to end the processes that its program started. After that, the agent kills
/// the child and those processes.
pub const TREE_GRACE: Duration = Duration::from_secs(1);

/// Upper bound of a photo's time limit.
pub const MAX_PHOTO_TIMEOUT: Duration = Duration::from_secs(3600);

/// Lowest memory limit of a child process, in MiB. A lower setting is raised to it.
pub const MIN_CHILD_MEMORY_MIB: u64 = 512;

/// Settings for the recognisers' child processes.
#[derive(Debug, Clone)]
pub struct RunnerConfig {
    /// Path of this program; a child process runs its subcommand `recognise`.
    pub program: PathBuf,
    /// How many photos are processed at a time, and how many idle child processes are kept at most.
    pub slots: usize,
    /// Threads that a recogniser may use for one photo.
    pub threads: usize,
    /// Number of the machine's GPUs. For photos whose job asks for a GPU, models run there.
    pub gpus: u32,
    /// Memory that a child process may allocate, in MiB (`RLIMIT_DATA`); `None`: no limit.
    pub child_memory_mib: Option<u64>,
    /// Marks the processes of this agent's recognisers, see [`tree::MARK`](crate::recognise::tree::MARK). No other
    /// agent on the machine has the same mark.
    pub mark: String,
}

/// The recognisers of this machine and their child processes.
#[derive(Clone)]
pub struct Runner {
    config: Arc<RunnerConfig>,
    manifests: Arc<BTreeMap<String, Manifest>>,
    idle: Arc<Mutex<BTreeMap<String, Vec<Child>>>>,
    gpus: Gpus,
    /// How many of the slots have cores of their own.
    parallel: usize,
    /// Each photo in work holds a weak reference, so these count the busy slots.
    busy: Arc<()>,
}

/// One photo to process, and how.
#[derive(Debug)]
pub struct Execution {
    /// The job's spec: the recogniser, whether it needs a GPU, and the photo's time limit.
    pub spec: Arc<v1::Spec>,
    /// True: use a new child process that handles no other photo.
    pub alone: bool,
    /// The photo. Its file is kept until the recogniser has answered.
    pub photo: Photo,
    /// What to do with the photo.
    pub action: Action,
    /// Largest result that the cluster takes, in bytes.
    pub max_result_bytes: usize,
    /// Name of the task in log lines.
    pub label: String,
}

/// Why a recogniser is not offered.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// Its process does not get ready.
    #[error("{0}")]
    Load(String),
    /// It loads, but does not read its known photo as expected.
    #[error("{SELF_TEST_PHOTO}: {0}")]
    SelfTest(String),
}

impl Runner {
    /// Loads each recogniser and has it read its known photo, on a GPU if the machine has one. Returns a runner with the
    /// recognisers that passed, and the errors of the others.
    pub async fn probe(
        config: RunnerConfig,
        manifests: Vec<Manifest>,
    ) -> (Runner, Vec<(String, ProbeError)>) {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let runner = Runner {
            parallel: config.slots.min(cores / config.threads.max(1)),
            busy: Arc::default(),
            gpus: Gpus::new(config.gpus),
            config: Arc::new(config),
            manifests: Arc::new(
                manifests
                    .into_iter()
                    .map(|manifest| (manifest.name.clone(), manifest))
                    .collect(),
            ),
            idle: Arc::default(),
        };
        let probes = runner.manifests.values().map(|manifest| async {
            let gpu = runner.gpus.take().filter(|_| manifest.has_models());
            let loaded = match Child::start(&runner.config, manifest, gpu).await {
                Ok(child) => self_test::run(child, manifest)
                    .await
                    .map_err(ProbeError::SelfTest),
                Err(why) => Err(ProbeError::Load(why)),
            };
            (manifest.name.clone(), loaded)
        });
        let mut failed = Vec::new();
        for (name, loaded) in futures_util::future::join_all(probes).await {
            match loaded {
                Ok(child) => {
                    info!(
                        recogniser = name,
                        load_ms = child.load_ms,
                        "the recogniser is ready"
                    );
                    runner.put_back(&name, child);
                }
                Err(why) => failed.push((name, why)),
            }
        }
        let came_up = |name: &String| !failed.iter().any(|(down, _)| down == name);
        let manifests = runner.manifests.iter().filter(|(name, _)| came_up(name));
        let manifests = manifests
            .map(|(name, manifest)| (name.clone(), manifest.clone()))
            .collect();
        (
            Runner {
                manifests: Arc::new(manifests),
                ..runner
            },
            failed,
        )
    }

    /// The recognisers that the agent offers, `noop` first.
    pub fn recognisers(&self) -> Vec<v1::RecogniserRef> {
        let noop = v1::RecogniserRef {
            name: crate::machine::NOOP.to_string(),
            digest: Bytes::new(),
        };
        let others = self.manifests.values().map(|manifest| v1::RecogniserRef {
            name: manifest.name.clone(),
            digest: Bytes::copy_from_slice(&manifest.digest()),
        });
        std::iter::once(noop).chain(others).collect()
    }

    /// Processes one photo. When `stop` fires or is dropped, the child is killed and the result must be ignored.
    pub async fn execute(&self, execution: Execution, stop: oneshot::Receiver<()>) -> Result<Bytes, Failure> {
        let name = plain_name(&execution.spec.recogniser);
        let Some(manifest) = self.manifests.get(name) else {
            return Err(Failure::new(
                v1::Cause::Recogniser,
                format!("this worker has no recogniser {name:?}"),
            ));
        };
        let (mut stop, _busy) = (stop, Arc::downgrade(&self.busy));
        let mut child = tokio::select! {
            child = self.child(manifest, &execution) => child?,
            _ = &mut stop => return Err(stopped()),
        };
        // Descriptors are valid only for the version that the agent has named to the cluster.
        let is_other = execution.action != Action::Recognise && child.digest != manifest.digest_hex();
        if is_other || !is_pinned_to(&execution.spec.recogniser, &child.digest) {
            if execution.alone {
                child.kill().await;
            } else {
                self.put_back(name, child);
            }
            let message =
                format!("this worker's {name} was replaced after the agent had started; restart the agent");
            // Work for a gallery is handed back, so that no picture gets the blame.
            let is_photo = matches!(execution.action, Action::Recognise | Action::RecogniseWith(_));
            let cause = if is_photo {
                v1::Cause::Recogniser
            } else {
                v1::Cause::Released
            };
            return Err(Failure::new(cause, message));
        }
        if let Err(changed) = execution.photo.check_unchanged().await {
            self.put_back(name, child);
            return Err(changed);
        }
        let limit = photo_timeout(&execution.spec, manifest);
        // The photos in work share the idle slots evenly.
        let spare_slots = (self.parallel / Arc::weak_count(&self.busy)).saturating_sub(1);
        let request = request(&execution, manifest, limit, spare_slots);
        let watch = if manifest.kind == Kind::Command {
            limit + COMMAND_GRACE
        } else {
            limit
        };
        let asked = tokio::select! {
            asked = timeout(watch, child.request(request)) => Some(asked),
            _ = &mut stop => None,
        };
        match asked {
            Some(Ok(Ok(outcome))) => {
                if execution.alone {
                    child.kill().await;
                } else {
                    self.put_back(name, child);
                }
                execution.photo.check_unchanged().await?;
                outcome_of(outcome)
            }
            Some(Ok(Err(ended))) => Err(died_during_attempt(child, ended, &execution.label).await),
            Some(Err(_)) => {
                child.kill().await;
                let message = format!(
                    "no answer within {} ms; the recogniser was ended",
                    limit.as_millis()
                );
                warn!(task = execution.label, recogniser = name, "{message}");
                Err(Failure::new(v1::Cause::Timeout, message))
            }
            None => {
                child.kill().await;
                Err(stopped())
            }
        }
    }

    /// Processes one local photo outside of any job; `gpus` is the number of GPUs that it asks for. Returns the result,
    /// or an error message.
    pub async fn recognise(&self, recogniser: &str, gpus: u32, photo: &Path) -> Result<Bytes, String> {
        let done = self.run(recogniser, gpus, photo, Action::Recognise).await;
        done.map_err(|failure| format!("{}: {}", photo.display(), failure.message))
    }

    /// Like [`Runner::recognise`], for any action.
    pub async fn run(
        &self,
        recogniser: &str,
        gpus: u32,
        photo: &Path,
        action: Action,
    ) -> Result<Bytes, Failure> {
        self.run_on(recogniser, gpus, Photo::Here(photo.to_owned()), action)
            .await
    }

    /// Like [`Runner::run`], for a photo that was fetched.
    pub async fn run_on(
        &self,
        recogniser: &str,
        gpus: u32,
        photo: Photo,
        action: Action,
    ) -> Result<Bytes, Failure> {
        let resources = v1::Resources {
            gpus,
            ..v1::Resources::default()
        };
        let execution = Execution {
            spec: Arc::new(v1::Spec {
                recogniser: recogniser.to_owned(),
                resources: Some(resources),
                ..v1::Spec::default()
            }),
            alone: false,
            label: photo.path().display().to_string(),
            photo,
            action,
            max_result_bytes: MAX_RESULT_BYTES,
        };
        // This call is never cancelled. Keep the sender until the photo is done, because dropping it would cancel it.
        let (_go_on, stop) = oneshot::channel();
        self.execute(execution, stop).await
    }

    /// The manifest of the recogniser that a job names, as `NAME` or `NAME@PREFIX`.
    pub fn manifest(&self, recogniser: &str) -> Option<&Manifest> {
        self.manifests.get(plain_name(recogniser))
    }

    /// How many photos are processed at a time.
    pub fn slots(&self) -> usize {
        self.config.slots
    }

    /// The ids of all idle child processes.
    pub fn idle_processes(&self) -> Vec<u32> {
        self.idle().values().flatten().filter_map(Child::pid).collect()
    }

    /// Ends all idle child processes.
    pub fn end(&self) {
        self.idle().clear();
    }

    fn idle(&self) -> MutexGuard<'_, BTreeMap<String, Vec<Child>>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a child for later photos. If there are then more idle children than slots, ends one of them. It prefers to
    /// end a child of another recogniser, because the one just used is likely to be needed again.
    fn put_back(&self, name: &str, child: Child) {
        let mut idle = self.idle();
        idle.entry(name.to_string()).or_default().push(child);
        if idle.values().map(Vec::len).sum::<usize>() > self.config.slots {
            let other = idle
                .iter()
                .find(|(other, children)| *other != name && !children.is_empty());
            let from = other.map_or(name.to_string(), |(other, _)| other.clone());
            idle.entry(from).or_default().pop();
        }
    }

    /// Returns a live idle child of this recogniser, or starts one. For a photo that must run alone, always starts a
    /// new child, and first kills the idle child that it would otherwise have returned.
    async fn child(&self, manifest: &Manifest, execution: &Execution) -> Result<Child, Failure> {
        let (spec, fresh) = (&execution.spec, execution.alone);
        let wants_gpu = spec.resources.as_ref().is_some_and(|all| all.gpus > 0);
        let on_gpu = wants_gpu && self.config.gpus > 0 && manifest.has_models();
        if let Some(child) = self.take_idle(
            &manifest.name,
            &spec.recogniser,
            execution.action.gallery(),
            on_gpu,
        ) {
            if fresh {
                child.kill().await;
            } else {
                return Ok(child);
            }
        }
        let mut wait = LOAD_RETRY_WAIT;
        let mut attempt = 1;
        loop {
            let gpu = on_gpu.then(|| self.gpus.take()).flatten();
            match Child::start(&self.config, manifest, gpu).await {
                Ok(child) => {
                    if child.digest != manifest.digest_hex() {
                        warn!(
                            recogniser = manifest.name,
                            "the recogniser was replaced after the agent had started; restart the agent, so that the \
                             cluster learns which version it has"
                        );
                    }
                    return Ok(child);
                }
                Err(why) if attempt == LOAD_ATTEMPTS => {
                    error!(
                        recogniser = manifest.name,
                        why, "a recogniser that was ready before does not load"
                    );
                    return Err(Failure::new(
                        v1::Cause::Released,
                        format!("{} does not load: {why}", manifest.name),
                    ));
                }
                Err(why) => warn!(
                    recogniser = manifest.name,
                    why, attempt, "the recogniser did not load; trying again"
                ),
            }
            sleep(wait).await;
            wait *= 2;
            attempt += 1;
        }
    }

    /// Takes an idle child of this recogniser: one on a GPU if `on_gpu` is set, else one on the CPU. Prefers the
    /// version (digest) that `wanted` names, and then one that has this gallery, but accepts any. If it finds no child
    /// and there are as many idle children as slots, it ends one to make room for a new child.
    fn take_idle(&self, name: &str, wanted: &str, gallery: Option<&str>, on_gpu: bool) -> Option<Child> {
        let mut idle = self.idle();
        while let Some(children) = idle.get_mut(name) {
            let found = |fits: &dyn Fn(&Child) -> bool| {
                children
                    .iter()
                    .rposition(|child| child.is_on_gpu() == on_gpu && fits(child))
            };
            // If the recogniser's files were replaced while the agent ran, idle children may have either version.
            let pinned = |child: &Child| is_pinned_to(wanted, &child.digest);
            let best = found(&|child| pinned(child) && child.gallery.as_deref() == gallery);
            let Some(at) = best.or_else(|| found(&pinned)).or_else(|| found(&|_| true)) else {
                break;
            };
            let mut child = children.remove(at);
            if child.is_alive() {
                return Some(child);
            }
            warn!(recogniser = name, "an idle recogniser has died");
        }
        if idle.values().map(Vec::len).sum::<usize>() >= self.config.slots
            && let Some(children) = idle.values_mut().find(|children| !children.is_empty())
        {
            children.pop();
        }
        None
    }
}

fn plain_name(recogniser: &str) -> &str {
    recogniser.split_once('@').map_or(recogniser, |(name, _)| name)
}

/// True if a job that asks for `recogniser` accepts the version with this digest (in hex). `NAME@PREFIX` accepts
/// digests that start with the prefix; a plain name accepts all.
fn is_pinned_to(recogniser: &str, digest: &str) -> bool {
    let pin = recogniser.split_once('@').map_or("", |(_, pin)| pin);
    digest.starts_with(&pin.to_ascii_lowercase())
}

fn photo_timeout(spec: &v1::Spec, manifest: &Manifest) -> Duration {
    let limit = match spec.photo_timeout_us {
        0 => Duration::from_millis(manifest.limits.photo_timeout_ms),
        us => Duration::from_micros(us),
    };
    limit.min(MAX_PHOTO_TIMEOUT)
}

fn request(execution: &Execution, manifest: &Manifest, limit: Duration, spare_slots: usize) -> Request {
    Request {
        id: 0,
        path: execution.photo.path().to_owned(),
        max_photo_bytes: manifest.limits.max_photo_bytes,
        max_pixels: manifest.limits.max_pixels,
        max_result_bytes: execution.max_result_bytes,
        timeout_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX).max(1),
        action: execution.action.clone(),
        spare_slots,
    }
}

fn stopped() -> Failure {
    Failure::new(v1::Cause::Released, "it was stopped")
}

fn outcome_of(outcome: Outcome) -> Result<Bytes, Failure> {
    match outcome {
        Outcome::Ok(value) => serde_json::to_vec(&value).map(Bytes::from).map_err(|error| {
            Failure::new(
                v1::Cause::Recogniser,
                format!("its answer cannot be written: {error}"),
            )
        }),
        Outcome::Error(failure) => Err(failure.into()),
    }
}

async fn died_during_attempt(child: Child, error: ChildError, label: &str) -> Failure {
    let failure = match error {
        ChildError::Gone => {
            let how = child.wait().await;
            Failure::new(
                v1::Cause::Crashed,
                format!("the recogniser's process {how} while it held this photo"),
            )
        }
        ChildError::BadReply(why) => {
            child.kill().await;
            Failure::new(
                v1::Cause::Recogniser,
                format!("the recogniser's process was ended: {why}"),
            )
        }
    };
    warn!(task = label, "{}", failure.message);
    failure
}

impl From<rebound_agent_protocol::frame::Failure> for Failure {
    fn from(failure: rebound_agent_protocol::frame::Failure) -> Failure {
        use rebound_agent_protocol::frame::FailureCause;
        let cause = match failure.cause {
            FailureCause::Input => v1::Cause::Input,
            FailureCause::Fetch => v1::Cause::Fetch,
            FailureCause::Recogniser => v1::Cause::Recogniser,
            FailureCause::Timeout => v1::Cause::Timeout,
            FailureCause::ResultTooLarge => v1::Cause::ResultTooLarge,
        };
        Failure::new(cause, failure.message)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_pinned_version_is_told_from_others() {
        for recogniser in ["shelf", "shelf@", "shelf@ab1", "shelf@AB12"] {
            assert!(super::is_pinned_to(recogniser, "ab12"), "{recogniser}");
        }
        assert!(!super::is_pinned_to("shelf@ab13", "ab12"));
    }
}
