//! Runs recognisers in child processes. [`Runner::execute`] runs one photo.
//!
//! If a photo makes the recogniser hang, crash or use too much memory, only that child dies, and the agent knows which
//! photos it held. That is one photo, unless the recogniser is a server that takes several. One child of each installed
//! recogniser starts with the agent, further ones when they are needed. Children are reused for later photos.
//!
//! Children die with the thread that started them, so a killed agent leaves none behind. Therefore use the runner only
//! from a thread that lives as long as the process; the agent's runtime has only that one thread. Before a child with a
//! program dies, it ends all processes that the program has started.

mod attempt;
mod child;
mod gpus;
mod memory;
mod pool;
mod self_test;
pub mod wear;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use rebound_agent_protocol::frame::Action;
use rebound_agent_protocol::manifest::Manifest;
use rebound_proto::v1;
use tempfile::TempPath;
use tracing::info;

use crate::data_dir::OwnFolder;
use crate::fetch::Photo;
use crate::machine::limits::MAX_RESULT_BYTES;
use crate::machine::{AttemptNotes, Failure, TaskKey};
use pool::Pool;

/// How many times to try to start a child before the photo is returned to the cluster.
pub const LOAD_ATTEMPTS: u32 = 3;

/// Backoff before a new child is started after one failed to load its model; it doubles with each failure. Also used as
/// the time that a child gets to exit after it has closed its pipe.
pub const LOAD_RETRY_WAIT: Duration = Duration::from_secs(1);

/// The child process of a recogniser with a program kills that program at the photo's time limit. If the child has not
/// answered this long after the limit, the agent kills the child.
pub const PROGRAM_GRACE: Duration = Duration::from_secs(2);

/// How long a child gets to end the processes that its program started. After that, the agent kills
/// the child and those processes.
pub const TREE_GRACE: Duration = Duration::from_secs(1);

/// Upper bound of a photo's time limit.
pub const MAX_PHOTO_TIMEOUT: Duration = Duration::from_micros(rebound_proto::limits::TASK_TIMEOUT_MAX);

/// Lowest memory limit of a child process, in MiB. A lower setting is raised to it.
pub const MIN_CHILD_MEMORY_MIB: u64 = 512;

/// Settings for the recognisers' child processes.
#[derive(Debug, Clone)]
pub struct RunnerConfig {
    /// Path of this program; a child process runs its subcommand `recognise`.
    pub program: PathBuf,
    /// How many processes work at a time.
    pub slots: usize,
    /// Threads that a recogniser may use for one photo.
    pub threads: usize,
    /// Number of the machine's GPUs. For photos whose job asks for a GPU, models run there.
    pub gpus: u32,
    /// The machine's memory for recognisers, in MiB. Idle processes end when others need it.
    pub memory_mib: u32,
    /// The folder in which programs get their temporary folders.
    pub scratch: PathBuf,
    /// Memory that a child process may allocate, in MiB (`RLIMIT_DATA`); `None`: no limit.
    pub child_memory_mib: Option<u64>,
    /// Marks the processes of this agent's recognisers, see [`tree::MARK`](crate::recognise::tree::MARK). No other
    /// agent on the machine has the same mark.
    pub mark: String,
}

/// A recogniser whose files are on this machine.
pub struct Version {
    /// Its manifest.
    pub manifest: Manifest,
    /// The secrets that came with a pushed version.
    pub secrets: BTreeMap<String, String>,
    /// The folders that stay for as long as a pushed version is in use.
    pub folders: Vec<Arc<OwnFolder>>,
    /// True once one of its processes was found [worn](wear).
    pub wears_out: AtomicBool,
}

impl Version {
    /// An installed recogniser.
    pub fn installed(manifest: Manifest) -> Arc<Version> {
        Arc::new(Version {
            manifest,
            secrets: BTreeMap::new(),
            folders: Vec::new(),
            wears_out: AtomicBool::default(),
        })
    }

    /// What its manifest asks for.
    fn resources(&self) -> v1::Resources {
        let stated = self.manifest.resources;
        v1::Resources {
            milli_cpu: stated.milli_cpu,
            memory_mib: stated.memory_mib,
            gpus: stated.gpus,
        }
    }
}

/// The installed recognisers of this machine, and the child processes of all recognisers.
#[derive(Clone)]
pub struct Runner {
    pool: Pool,
    installed: Arc<BTreeMap<String, Arc<Version>>>,
    /// How many of the slots have cores of their own.
    parallel: usize,
    /// Each photo in work holds a weak reference, so these count the busy slots.
    busy: Arc<()>,
}

/// Gets new lines of a running attempt. It must not wait.
pub type Listener = Arc<dyn Fn(String) + Send + Sync>;

/// One photo to process, and how.
pub struct Execution {
    /// The recogniser.
    pub version: Arc<Version>,
    /// The job's spec.
    pub spec: Arc<v1::Spec>,
    /// Photos with the same slot share one process; `None`: this one shares none.
    pub slot: Option<u32>,
    /// True: use a new child process that handles no other photo.
    pub alone: bool,
    /// The photo. Its file is kept until the recogniser has answered.
    pub photo: Photo,
    /// The task's row; empty if it has none.
    pub row: String,
    /// Gets what the recogniser prints during a long attempt.
    pub listener: Option<Listener>,
    /// What to do with the photo.
    pub action: Action,
    /// Largest result that the cluster takes, in bytes.
    pub max_result_bytes: usize,
    /// The photo's task, if it has one.
    pub task: Option<TaskKey>,
    /// Name of the task in log lines.
    pub label: String,
}

/// How an [`Execution`] has ended.
pub struct Executed {
    /// The result, or why there is none.
    pub outcome: Result<Bytes, Failure>,
    /// The file that the result stands for. It must be in the file store before the result is reported.
    pub file: Option<TempPath>,
    /// Which version has run, and what it has printed.
    pub notes: AttemptNotes,
}

impl From<Failure> for Executed {
    fn from(failure: Failure) -> Executed {
        Executed {
            outcome: Err(failure),
            file: None,
            notes: AttemptNotes::default(),
        }
    }
}

/// Why a recogniser is not offered.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// Its process does not get ready.
    #[error("{0}")]
    Load(String),
    /// It loads, but does not read its known photo as expected.
    #[error("{0}")]
    SelfTest(String),
}

impl Runner {
    /// Loads each recogniser and has it read its known photo. ONNX models do that on a GPU if the machine has one.
    /// Returns a runner with the recognisers that passed, and the errors of the others.
    pub async fn probe(
        config: RunnerConfig,
        manifests: Vec<Manifest>,
    ) -> (Runner, Vec<(String, ProbeError)>) {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let (parallel, gpus) = (config.slots.min(cores / config.threads.max(1)), config.gpus);
        let pool = &Pool::new(config);
        let probe = async |version: Arc<Version>| {
            let mut resources = version.resources();
            resources.gpus = resources
                .gpus
                .max((!version.manifest.has_program()).into())
                .min(gpus);
            let child = pool.start(&version, resources).await;
            let child = child.map_err(|why| ProbeError::Load(why.message))?;
            self_test::run(&child).await.map_err(ProbeError::SelfTest)?;
            Ok(child)
        };
        // Servers load one after the other, because all of them together may not fit into the memory.
        let turn = tokio::sync::Mutex::new(());
        let probes = manifests.into_iter().map(|manifest| async {
            let (name, version) = (manifest.name.clone(), Version::installed(manifest));
            let _turn = match version.manifest.server() {
                Some(_) => Some(turn.lock().await),
                None => None,
            };
            let loaded = probe(version.clone()).await.map(|child| {
                info!(
                    recogniser = name,
                    load_ms = child.load_ms,
                    "the recogniser is ready"
                );
                pool.put_back(child);
                version
            });
            (name, loaded)
        });
        let (mut installed, mut failed) = (BTreeMap::new(), Vec::new());
        for (name, loaded) in futures_util::future::join_all(probes).await {
            match loaded {
                Ok(version) => drop(installed.insert(name, version)),
                Err(why) => failed.push((name, why)),
            }
        }
        let runner = Runner {
            pool: pool.clone(),
            installed: Arc::new(installed),
            parallel,
            busy: Arc::default(),
        };
        (runner, failed)
    }

    /// The installed recognisers that the agent offers, `noop` first.
    pub fn recognisers(&self) -> Vec<v1::RecogniserRef> {
        let noop = v1::RecogniserRef {
            name: crate::machine::NOOP.to_string(),
            ..Default::default()
        };
        let others = self.installed.values().map(|version| v1::RecogniserRef {
            name: version.manifest.name.clone(),
            digest: Bytes::copy_from_slice(&version.manifest.digest()),
            resources: Some(version.resources()),
            concurrency: version.manifest.concurrency(),
            inputs: version.manifest.inputs().map(|endings| v1::Inputs { endings }),
        });
        std::iter::once(noop).chain(others).collect()
    }

    /// The installed recogniser that a job names, as `NAME` or `NAME@PREFIX`.
    pub fn installed(&self, recogniser: &str) -> Result<Arc<Version>, Failure> {
        let name = recogniser.split_once('@').map_or(recogniser, |(name, _)| name);
        let missing = || {
            Failure::new(
                v1::Cause::Recogniser,
                format!("this worker has no recogniser {name:?}"),
            )
        };
        self.installed.get(name).cloned().ok_or_else(missing)
    }

    /// Processes one local photo with an installed recogniser, outside of any job; `gpus` is the number of GPUs that it
    /// asks for.
    pub async fn run(
        &self,
        recogniser: &str,
        gpus: u32,
        photo: &Path,
        action: Action,
    ) -> Result<Bytes, Failure> {
        self.run_on(
            &self.installed(recogniser)?,
            gpus,
            Photo::Here(photo.to_owned()),
            action,
        )
        .await
    }

    /// Like [`Runner::run`], for any version and for a photo that was fetched.
    pub async fn run_on(
        &self,
        version: &Arc<Version>,
        gpus: u32,
        photo: Photo,
        action: Action,
    ) -> Result<Bytes, Failure> {
        let execution = Execution {
            version: version.clone(),
            spec: Arc::new(v1::Spec {
                recogniser: version.manifest.name.clone(),
                resources: Some(v1::Resources {
                    gpus,
                    ..version.resources()
                }),
                ..v1::Spec::default()
            }),
            slot: None,
            alone: false,
            label: photo.path().display().to_string(),
            photo,
            row: String::new(),
            listener: None,
            action,
            max_result_bytes: MAX_RESULT_BYTES,
            task: None,
        };
        self.execute(execution, std::future::pending(), |_| async {})
            .await
            .outcome
    }

    /// Has up to `places` processes ready for photos of this spec. Returns whether one was loaded for that.
    pub async fn load_ahead(&self, version: &Arc<Version>, spec: &v1::Spec, places: usize) -> bool {
        let loads = self
            .pool
            .load_ahead(version, self.resources(version, spec), places);
        for load in loads {
            if let Ok(true) = load.await {
                return true;
            }
        }
        false
    }

    /// How many processes work at a time.
    pub fn slots(&self) -> usize {
        self.pool.config.slots
    }

    /// The ids of all idle child processes.
    pub fn idle_processes(&self) -> Vec<u32> {
        self.pool.idle_processes()
    }

    /// Ends the idle processes of pushed versions, so that their files can be deleted.
    pub async fn end_pushed(&self) {
        self.pool
            .end_idle(|child| child.version.manifest.package.is_some())
            .await;
    }

    /// Ends all idle child processes, and waits until all children are gone. No photo may be in work.
    pub async fn end(&self) {
        self.pool.end_idle(|_| true).await;
        self.pool.ended().await;
    }
}
