//! Starts and controls one recogniser process, which has its recogniser loaded. Start with [`Child::start`].

use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use rebound_agent_protocol::frame::{self, Action, FrameError, FromChild, HEADER_BYTES, Reply, Request};
use rebound_agent_protocol::manifest::{Kind, SECRET_PREFIX};
use rebound_agent_protocol::process::LoadError;
use rebound_proto::v1;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;
use tracing::warn;

use super::gpus::Gpu;
use super::wear::{Remedy, Wear};
use super::{
    LOAD_RETRY_WAIT, Listener, MIN_CHILD_MEMORY_MIB, PROGRAM_GRACE, RunnerConfig, TREE_GRACE, Version,
};
use crate::data_dir::OwnFolder;
use crate::machine::Failure;
use crate::recognise::child::MAX_THREADS;
use crate::recognise::describe;
use crate::recognise::server::TERMINATE_GRACE;
use crate::recognise::tree::{self, kill_marked};

/// Environment variables with the agent's AWS credentials. Only installed recognisers of kind `command` inherit them.
const AWS_KEYS: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/// A recogniser's process. Dropping this ends it.
pub(super) struct Child {
    /// What it was started from.
    pub version: Arc<Version>,
    /// What it was started for.
    pub resources: v1::Resources,
    pub pid: Option<u32>,
    /// How long the recogniser took to load, in milliseconds.
    pub load_ms: u64,
    /// Digest of the manifest that the child loaded, in hex. It differs from the digest that the agent read at its
    /// start if the recogniser's files were replaced since then.
    pub digest: String,
    /// Digest of the gallery with which the child has read its last photo. Loading another one takes time.
    gallery: Mutex<Option<String>>,
    /// Requests that it has not answered.
    unanswered: AtomicU64,
    /// True once it must get no further photo.
    is_retired: AtomicBool,
    wear: Mutex<Wear>,
    requests: mpsc::UnboundedSender<(Request, Asker)>,
    pub end: End,
}

/// Who waits for the reply to a request.
struct Asker {
    answer: oneshot::Sender<Reply>,
    listener: Option<Listener>,
}

/// Learns when a child and all that it has started are gone, and what that means for the photos that it held.
#[derive(Clone)]
pub(super) struct End(watch::Receiver<Option<Failure>>);

impl End {
    pub fn has_come(&self) -> bool {
        self.0.borrow().is_some()
    }

    pub async fn wait(mut self) -> Failure {
        let failure = self
            .0
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|end| end.clone());
        failure.unwrap_or_else(|| Failure::new(v1::Cause::Released, "the agent ends"))
    }
}

impl Child {
    /// Starts a child that may use these GPUs. Await [`Child::load`] next.
    pub fn start(
        config: &RunnerConfig,
        version: &Arc<Version>,
        resources: v1::Resources,
        gpus: Vec<Gpu>,
    ) -> Result<(Child, oneshot::Receiver<FromChild>), String> {
        let cannot =
            |error: std::io::Error| format!("{} cannot be started: {error}", config.program.display());
        let process = Process::spawn(config, version, resources, gpus).map_err(cannot)?;
        let ((requests, asked), (tell, end)) = (mpsc::unbounded_channel(), watch::channel(None));
        let (greet, greeting) = oneshot::channel();
        let child = Child {
            version: version.clone(),
            resources,
            pid: process.process.id(),
            load_ms: 0,
            digest: String::new(),
            gallery: Mutex::default(),
            unanswered: AtomicU64::new(0),
            is_retired: AtomicBool::new(false),
            wear: Mutex::default(),
            requests,
            end: End(end),
        };
        tokio::spawn(async move { tell.send_replace(Some(process.converse(greet, asked).await)) });
        Ok((child, greeting))
    }

    /// Waits until the model is loaded.
    pub async fn load(mut self, greeting: oneshot::Receiver<FromChild>) -> Result<Child, LoadError> {
        let limit = self.version.manifest.load_timeout();
        // A server's process keeps the limit itself, and says what the server has printed.
        let patience = self
            .version
            .manifest
            .server()
            .map_or(Duration::ZERO, |_| TERMINATE_GRACE + PROGRAM_GRACE);
        match timeout(limit + patience, greeting).await {
            Ok(Ok(FromChild::Ready { load_ms, digest, .. })) => {
                (self.load_ms, self.digest) = (load_ms, digest);
                Ok(self)
            }
            Ok(Ok(FromChild::Fatal { message, log })) => Err(LoadError { message, log }),
            Ok(Ok(FromChild::Reply(_) | FromChild::Printed { .. })) => {
                Err("it answered before it was asked".to_owned().into())
            }
            Ok(Err(_)) => Err(format!("{} while it loaded", self.end.wait().await.message).into()),
            Err(_) => {
                self.kill().await;
                Err(format!("it was not ready within {} s", limit.as_secs()).into())
            }
        }
    }

    /// Sends a photo to the child and waits for the answer. Fails if the child ends first.
    pub async fn request(&self, request: Request, listener: Option<Listener>) -> Result<Reply, Failure> {
        if matches!(request.action, Action::Recognise | Action::RecogniseWith(_)) {
            *self.gallery.lock().unwrap_or_else(PoisonError::into_inner) =
                request.action.gallery().map(str::to_owned);
        }
        let (answer, answered) = oneshot::channel();
        self.unanswered.fetch_add(1, Ordering::Relaxed);
        // If the child has ended, this drops `answer`.
        let _ = self.requests.send((request, Asker { answer, listener }));
        let Ok(reply) = answered.await else {
            let mut failure = self.end.clone().wait().await;
            failure.message += " while it held this photo";
            return Err(failure);
        };
        self.unanswered.fetch_sub(1, Ordering::Relaxed);
        if reply.is_last {
            self.retire();
        }
        Ok(reply)
    }

    pub fn has_gallery(&self, gallery: Option<&str>) -> bool {
        self.gallery
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .as_deref()
            == gallery
    }

    /// Notes how an attempt has ended, and retires the child if it is worn. True if a new one must read the photo.
    pub fn record(&self, cause: Option<v1::Cause>) -> bool {
        let remedy = self
            .wear
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .record(cause, &self.version.wears_out);
        if remedy != Remedy::Keep {
            warn!(
                recogniser = self.version.manifest.name,
                "a process keeps failing or lacks memory, so it ends"
            );
            self.retire();
        }
        remedy == Remedy::ReadAgain
    }

    /// Keeps further photos from the child.
    pub fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }

    /// True if it may get another photo.
    pub fn is_usable(&self) -> bool {
        !self.is_retired.load(Ordering::Relaxed) && !self.requests.is_closed()
    }

    /// True if it works on no photo, not even on one for which nobody waits any more.
    pub fn is_idle(&self) -> bool {
        self.unanswered.load(Ordering::Relaxed) == 0
    }

    /// Ends the child process and everything that it has started, and waits until all are gone.
    pub async fn kill(self) {
        let end = self.end.clone();
        drop(self);
        end.wait().await;
    }
}

/// A child's process, and all that must last as long.
struct Process {
    process: tokio::process::Child,
    /// The mark by which the agent finds the processes that the child's programs started (see [`tree::MARK`]); none if
    /// the child's recogniser runs no programs.
    programs: Option<String>,
    version: Arc<Version>,
    _scratch: Option<OwnFolder>,
    _gpus: Vec<Gpu>,
}

impl Process {
    fn spawn(
        config: &RunnerConfig,
        version: &Arc<Version>,
        resources: v1::Resources,
        gpus: Vec<Gpu>,
    ) -> std::io::Result<Process> {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        let (manifest, mut command) = (&version.manifest, Command::new(&config.program));
        let mark = format!("{}/{}/", config.mark, STARTED.fetch_add(1, Ordering::Relaxed));
        let programs = manifest.has_program().then(|| mark.clone());
        if manifest.kind != Kind::Command || manifest.package.is_some() {
            for name in AWS_KEYS {
                command.env_remove(name);
            }
        }
        for (name, _) in std::env::vars_os() {
            let secret = name.as_bytes().strip_prefix(SECRET_PREFIX.as_bytes());
            let is_named = |secret| manifest.secrets.iter().any(|named| named.as_bytes() == secret);
            // A pushed version gets only the secrets that came with it.
            if secret.is_some_and(|secret| manifest.package.is_some() || !is_named(secret)) {
                command.env_remove(name);
            }
        }
        command.envs(
            version
                .secrets
                .iter()
                .map(|(name, value)| (format!("{SECRET_PREFIX}{name}"), value)),
        );
        command
            .arg0("rebound-agent")
            .args(["recognise", "--recogniser"])
            .arg(manifest.dir());
        let cores = if manifest.has_program() {
            resources.milli_cpu.div_ceil(1_000)
        } else {
            0
        };
        let threads = config.threads.max(cores as usize).min(MAX_THREADS);
        command.arg("--threads").arg(threads.to_string());
        for gpu in &gpus {
            command.arg("--gpu").arg(gpu.device.to_string());
        }
        let scratch = programs
            .as_ref()
            .map(|_| OwnFolder::new_in(&config.scratch))
            .transpose()?;
        if let Some(scratch) = &scratch {
            command.arg("--scratch").arg(scratch.path());
        }
        command
            // Switch ONNX Runtime's telemetry off through the environment. Its API would be too late: the library
            // writes a file and looks up host names as soon as it is loaded.
            .env("ORT_DISABLE_TELEMETRY", "1")
            .env(tree::MARK, mark)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Ctrl-C in the agent's terminal must not reach the child: the agent lets running photos finish.
            .process_group(0)
            // A child with a program must first end that program, and it does so when its pipes are closed.
            .kill_on_drop(programs.is_none());
        // The limit counts memory that is only reserved. By default it is the machine's, and a program that has passed
        // on a large machine would fail on a small one.
        let applies = |mib: &u64| !manifest.needs_sandbox() || *mib < config.memory_mib.into();
        if let Some(mib) = config.child_memory_mib.filter(applies) {
            let bytes = mib.max(MIN_CHILD_MEMORY_MIB).saturating_mul(1 << 20);
            // SAFETY: the closure makes one system call that is safe between fork and exec.
            unsafe {
                command.pre_exec(move || limit_memory(bytes));
            }
        }
        Ok(Process {
            process: command.spawn()?,
            programs,
            version: version.clone(),
            _scratch: scratch,
            _gpus: gpus,
        })
    }

    /// Passes requests and replies until the child ends or is dropped. Then ends its process, and says what has happened.
    async fn converse(
        mut self,
        greet: oneshot::Sender<FromChild>,
        requests: mpsc::UnboundedReceiver<(Request, Asker)>,
    ) -> Failure {
        let pipes = self.process.stdin.take().zip(self.process.stdout.take());
        let broken = match pipes {
            Some((stdin, stdout)) => exchange(stdin, stdout, greet, requests).await.err(),
            None => None,
        };
        let grace = match (&broken, self.version.manifest.kind) {
            (_, Kind::Server) => TERMINATE_GRACE + TREE_GRACE,
            (_, Kind::Command) => TREE_GRACE,
            (Some(ChildError::Gone), _) => LOAD_RETRY_WAIT,
            _ => Duration::ZERO,
        };
        let by_itself = timeout(grace, self.process.wait())
            .await
            .ok()
            .and_then(Result::ok);
        if by_itself.is_none()
            && let Err(error) = self.process.kill().await
        {
            warn!(%error, "a recogniser's process cannot be ended");
        }
        if let Ok(status) = self.process.wait().await {
            kill_leftovers(status, self.programs).await;
        }
        let (cause, how) = match (broken, by_itself) {
            (Some(ChildError::BadReply(why)), _) => {
                (v1::Cause::Recogniser, format!("was ended, because {why},"))
            }
            (_, Some(status)) => (v1::Cause::Crashed, describe(status)),
            (_, None) => (v1::Cause::Crashed, "closed its pipe and was ended".to_owned()),
        };
        Failure::new(cause, format!("the recogniser's process {how}"))
    }
}

/// Why a child cannot answer any more.
enum ChildError {
    /// The child's pipe is closed.
    Gone,
    /// The child broke the protocol, in the way that the text describes.
    BadReply(String),
}

impl From<FrameError> for ChildError {
    fn from(error: FrameError) -> ChildError {
        match error {
            FrameError::Io(_) => ChildError::Gone,
            other => ChildError::BadReply(other.to_string()),
        }
    }
}

/// Gives the child's first message to `greet`, and each reply to who has asked. Ends well when the child is dropped.
async fn exchange(
    mut stdin: ChildStdin,
    stdout: ChildStdout,
    greet: oneshot::Sender<FromChild>,
    mut requests: mpsc::UnboundedReceiver<(Request, Asker)>,
) -> Result<(), ChildError> {
    let next = |mut stdout| async move { Some((read(&mut stdout).await, stdout)) };
    let mut messages = std::pin::pin!(futures_util::stream::unfold(BufReader::new(stdout), next));
    let (mut greet, mut waiting, mut id) = (Some(greet), BTreeMap::new(), 0);
    loop {
        tokio::select! {
            asked = requests.recv() => {
                let Some((request, asker)) = asked else { return Ok(()) };
                id += 1;
                waiting.insert(id, asker);
                stdin.write_all(&frame::encode(&Request { id, ..request })?).await.map_err(FrameError::Io)?;
            }
            // Whoever has asked may wait no more.
            Some(message) = messages.next() => match (message?, greet.take()) {
                (first, Some(greet)) => drop(greet.send(first)),
                (FromChild::Reply(reply), _) => match waiting.remove(&reply.id) {
                    Some(asker) => drop(asker.answer.send(reply)),
                    None => return Err(ChildError::BadReply(format!("it answered {} unasked", reply.id))),
                },
                (FromChild::Printed { id, text }, _) => {
                    if let Some(listener) = waiting.get(&id).and_then(|asker| asker.listener.as_ref()) {
                        listener(text);
                    }
                }
                (FromChild::Fatal { message, .. }, _) => return Err(ChildError::BadReply(message)),
                (FromChild::Ready { .. }, _) => return Err(ChildError::BadReply("it said ready twice".into())),
            },
        }
    }
}

async fn read(stdout: &mut BufReader<ChildStdout>) -> Result<FromChild, FrameError> {
    let mut header = [0; HEADER_BYTES];
    stdout.read_exact(&mut header).await?;
    let mut body = vec![0; frame::body_len(header)?];
    stdout.read_exact(&mut body).await?;
    frame::decode(&body)
}

/// Ends the processes that the child's programs left behind, if the child was killed and could not end them itself.
async fn kill_leftovers(status: ExitStatus, programs: Option<String>) {
    if let (Some(_), Some(mark)) = (status.signal(), programs) {
        // The search for marked processes reads a file for each process on the machine, so it runs on its own thread.
        // Ignore the result: the only possible error is a panic, which would already have ended the agent.
        let _ = tokio::task::spawn_blocking(move || kill_marked(&mark)).await;
    }
}

fn limit_memory(bytes: u64) -> std::io::Result<()> {
    let limit = libc::rlimit {
        rlim_cur: bytes,
        rlim_max: bytes,
    };
    // SAFETY: the structure lives through the call, which only reads it.
    if unsafe { libc::setrlimit(libc::RLIMIT_DATA, &limit) } != 0 {
        return Err(std::io::Error::last_os_error());
    }
    Ok(())
}
