//! Starts and controls one recogniser process, which has its recogniser loaded. Start with [`Child::start`].

use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rebound_agent_protocol::frame::{self, Action, FrameError, FromChild, HEADER_BYTES, Outcome, Request};
use rebound_agent_protocol::manifest::{Kind, Manifest};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::time::timeout;
use tracing::warn;

use super::gpus::Gpu;
use super::{LOAD_TIMEOUT, MIN_CHILD_MEMORY_MIB, RunnerConfig, TREE_GRACE};
use crate::recognise::tree::{self, kill_marked};

/// Environment variables with the agent's AWS credentials. Only recognisers of kind `command` inherit them.
const AWS_KEYS: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

pub(super) struct Child {
    process: tokio::process::Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    next_id: u64,
    /// The mark by which the agent finds the processes that the child's programs started (see [`tree::MARK`]); none if
    /// the child's recogniser runs no programs.
    programs: Option<String>,
    /// The GPU that the recogniser's models run on; none: they run on the processor.
    gpu: Option<Gpu>,
    /// How long the recogniser took to load, in milliseconds.
    pub load_ms: u64,
    /// Digest of the manifest that the child loaded, in hex. It differs from the digest that the agent read at its
    /// start if the recogniser's files were replaced since then.
    pub digest: String,
    /// Digest of the gallery with which the child has read its last photo. Loading another one takes time.
    pub gallery: Option<String>,
}

/// Why a child cannot answer any more.
pub(super) enum ChildError {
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

impl Child {
    /// Starts a child and waits until its model is loaded, on this GPU if there is one.
    pub async fn start(
        config: &RunnerConfig,
        manifest: &Manifest,
        gpu: Option<Gpu>,
    ) -> Result<Child, String> {
        let mut child = Child::spawn(config, manifest, gpu)?;
        let limit = LOAD_TIMEOUT.max(Duration::from_millis(manifest.limits.photo_timeout_ms));
        match timeout(limit, child.read_reply()).await {
            Ok(Ok(FromChild::Ready { load_ms, digest, .. })) => {
                (child.load_ms, child.digest) = (load_ms, digest);
                Ok(child)
            }
            Ok(Ok(FromChild::Fatal { message })) => Err(message),
            Ok(Ok(FromChild::Reply(_))) => Err("it answered before it was asked".to_string()),
            Ok(Err(ChildError::Gone)) => Err(format!("its process {} while it loaded", child.wait().await)),
            Ok(Err(ChildError::BadReply(why))) => Err(why),
            Err(_) => {
                child.kill().await;
                Err(format!("it was not ready within {} s", limit.as_secs()))
            }
        }
    }

    fn spawn(config: &RunnerConfig, manifest: &Manifest, gpu: Option<Gpu>) -> Result<Child, String> {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        let mark = format!("{}/{}/", config.mark, STARTED.fetch_add(1, Ordering::Relaxed));
        let programs = (manifest.kind == Kind::Command).then(|| mark.clone());
        let mut command = Command::new(&config.program);
        if programs.is_none() {
            // Decoding untrusted photos needs no AWS credentials. Programs of kind `command` may need them.
            for name in AWS_KEYS {
                command.env_remove(name);
            }
        }
        command
            .arg0("rebound-agent")
            .arg("recognise")
            .arg("--recogniser")
            .arg(manifest.dir());
        command.arg("--threads").arg(config.threads.to_string());
        if let Some(gpu) = &gpu {
            command.arg("--gpu").arg(gpu.device.to_string());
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
            // Do not kill a child of kind `command` on drop. It must first end the programs that it started, and it
            // does so when its pipes are closed.
            .kill_on_drop(programs.is_none());
        if let Some(mib) = config.child_memory_mib {
            let bytes = mib.max(MIN_CHILD_MEMORY_MIB).saturating_mul(1 << 20);
            // SAFETY: the closure makes one system call that is safe between fork and exec.
            unsafe {
                command.pre_exec(move || limit_memory(bytes));
            }
        }
        let cannot =
            |error: std::io::Error| format!("{} cannot be started: {error}", config.program.display());
        let mut process = command.spawn().map_err(cannot)?;
        let (Some(stdin), Some(stdout)) = (process.stdin.take(), process.stdout.take()) else {
            return Err("its pipes are missing".to_string());
        };
        Ok(Child {
            process,
            stdin,
            stdout: BufReader::new(stdout),
            next_id: 1,
            programs,
            gpu,
            load_ms: 0,
            digest: String::new(),
            gallery: None,
        })
    }

    /// Sends a photo to the child and waits for the answer. After an error, or if this future is dropped, the child
    /// must be killed.
    pub async fn request(&mut self, request: Request) -> Result<Outcome, ChildError> {
        let id = self.next_id;
        self.next_id += 1;
        if matches!(request.action, Action::Recognise | Action::RecogniseWith(_)) {
            self.gallery = request.action.gallery().map(str::to_owned);
        }
        let frame = frame::encode(&Request { id, ..request })?;
        self.stdin.write_all(&frame).await.map_err(FrameError::Io)?;
        self.stdin.flush().await.map_err(FrameError::Io)?;
        match self.read_reply().await? {
            FromChild::Reply(reply) if reply.id == id => Ok(reply.outcome),
            FromChild::Reply(reply) => Err(ChildError::BadReply(format!(
                "it answered {} when asked {id}",
                reply.id
            ))),
            FromChild::Fatal { message } => Err(ChildError::BadReply(message)),
            FromChild::Ready { .. } => Err(ChildError::BadReply("it said ready twice".to_string())),
        }
    }

    async fn read_reply(&mut self) -> Result<FromChild, ChildError> {
        let mut header = [0; HEADER_BYTES];
        self.stdout
            .read_exact(&mut header)
            .await
            .map_err(FrameError::Io)?;
        let mut body = vec![0; frame::body_len(header)?];
        self.stdout.read_exact(&mut body).await.map_err(FrameError::Io)?;
        Ok(frame::decode(&body)?)
    }

    /// The process's id; none if the process is known to have ended.
    pub fn pid(&self) -> Option<u32> {
        self.process.id()
    }

    pub fn is_on_gpu(&self) -> bool {
        self.gpu.is_some()
    }

    pub fn is_alive(&mut self) -> bool {
        matches!(self.process.try_wait(), Ok(None))
    }

    /// Ends the child process and everything that it has started, and waits until all are gone.
    pub async fn kill(self) {
        let Child {
            mut process,
            stdin,
            stdout,
            programs,
            ..
        } = self;
        drop((stdin, stdout));
        if programs.is_some()
            && let Ok(Ok(status)) = timeout(TREE_GRACE, process.wait()).await
        {
            return kill_leftovers(status, programs).await;
        }
        if let Err(error) = process.kill().await {
            warn!(%error, "a recogniser's process cannot be ended");
        }
        if let Ok(status) = process.wait().await {
            kill_leftovers(status, programs).await;
        }
    }

    /// Waits briefly for the child process to end and describes how it ended. Kills it if it only closed its pipe and
    /// lives on.
    pub async fn wait(mut self) -> String {
        if let Ok(Ok(status)) = timeout(super::LOAD_RETRY_WAIT, self.process.wait()).await {
            kill_leftovers(status, self.programs).await;
            return describe(status);
        }
        self.kill().await;
        "closed its pipe and was ended".to_string()
    }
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

fn describe(status: ExitStatus) -> String {
    let name = |signal| match signal {
        libc::SIGKILL => " (SIGKILL)",
        libc::SIGABRT => " (SIGABRT)",
        libc::SIGSEGV => " (SIGSEGV)",
        libc::SIGBUS => " (SIGBUS)",
        libc::SIGILL => " (SIGILL)",
        libc::SIGFPE => " (SIGFPE)",
        _ => "",
    };
    match (status.signal(), status.code()) {
        (Some(signal), _) => format!("was killed by signal {signal}{}", name(signal)),
        (None, Some(code)) => format!("ended with status {code}"),
        (None, None) => "ended".to_string(),
    }
}
