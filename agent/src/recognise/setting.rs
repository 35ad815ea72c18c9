//! The setting in which a recogniser's program runs: its variables, folders and sandbox. Start with [`Setting`].

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rebound_agent_protocol::manifest::{Kind, LENT_PREFIX, Manifest, SECRET_PREFIX, read_secrets};
use tempfile::TempDir;

use super::ChildArgs;
use super::launch::{Launch, Program, Stdout};
use super::printed::Secrets;
use super::sandbox::{self, Network, Sandbox};
use super::tree;

/// What an installed server gets of the agent's environment.
const INHERITED: [&str; 6] = ["HOME", "LANG", "LD_LIBRARY_PATH", "PATH", "TZ", "USER"];

/// The variables from which libraries take their number of threads.
const THREADS: [&str; 3] = ["OMP_NUM_THREADS", "MKL_NUM_THREADS", "OPENBLAS_NUM_THREADS"];

/// All that is the same for each start of a recogniser's program.
pub(super) struct Setting {
    pub secrets: Secrets,
    /// Its mounts must go before `scratch` does.
    sandbox: Option<Sandbox>,
    /// A folder for this process alone.
    pub scratch: TempDir,
    /// A folder in `scratch`. It is an installed program's temporary folder, and has the photos of one in a sandbox.
    pub temporary: PathBuf,
    environment: BTreeMap<OsString, OsString>,
    folder: PathBuf,
}

impl Setting {
    /// The error is a message for the operator. This process must have one thread.
    pub fn new(manifest: &Manifest, args: &ChildArgs) -> Result<Setting, String> {
        let secrets = read_secrets(&manifest.secrets)?;
        tree::adopt_orphans()
            .map_err(|error| format!("its programs' processes cannot be adopted: {error}"))?;
        // The kernel then ends programs before the agent. Without this they only have the usual chance.
        let _ = std::fs::write("/proc/self/oom_score_adj", "500");
        if manifest.needs_own_network() {
            sandbox::enter(args.network())
                .map_err(|error| format!("it gets no network of its own: {error}"))?;
        }
        let prepare = || {
            let folder = std::path::absolute(manifest.dir())?;
            let scratch = TempDir::with_prefix_in("", std::path::absolute(&args.scratch)?)?;
            let temporary = scratch.path().join("tmp");
            std::fs::create_dir(&temporary)?;
            let sandbox = |package| Sandbox::new(package, args, scratch.path(), &temporary);
            let sandbox = manifest.package.as_ref().map(sandbox).transpose()?;
            io::Result::Ok(Setting {
                secrets: Secrets::new(secrets.values()),
                environment: environment(manifest, args, sandbox.as_ref(), &temporary, &secrets),
                scratch,
                temporary,
                folder,
                sandbox,
            })
        };
        prepare().map_err(|error| format!("its folders cannot be prepared: {error}"))
    }

    pub fn is_sandbox(&self) -> bool {
        self.sandbox.is_some()
    }

    /// The size of what a program in a sandbox has written.
    pub fn written_bytes(&self) -> u64 {
        self.sandbox.as_ref().map_or(0, Sandbox::written_bytes)
    }

    /// Fails if an installed program is missing. A pushed one shows that on its trial.
    pub fn check_program(&self, program: &Path) -> Result<(), String> {
        match std::fs::metadata(program) {
            _ if self.is_sandbox() => Ok(()),
            Ok(meta) if meta.is_file() && meta.permissions().mode() & 0o111 != 0 => Ok(()),
            Ok(_) => Err(format!("{} is not a program", program.display())),
            Err(error) => Err(format!("{} cannot be started: {error}", program.display())),
        }
    }

    /// Starts the program `words[0]` with further variables. `memory` limits its address space, in bytes.
    pub fn start(
        &self,
        words: &[&OsStr],
        variables: &[(&str, String)],
        stdout: Stdout,
        memory: Option<u64>,
    ) -> io::Result<Program> {
        let (program, arguments) = words.split_first().ok_or(io::ErrorKind::NotFound)?;
        let mut environment = self.environment.clone();
        environment.extend(variables.iter().map(|(name, value)| (name.into(), value.into())));
        let mut launch = Launch {
            program: Path::new(program),
            arguments: arguments.to_vec(),
            dir: &self.folder,
            environment: Vec::new(),
            stdout,
            memory,
        };
        let Some(sandbox) = &self.sandbox else {
            let variable = |(name, value): (OsString, OsString)| [name, value].join(OsStr::new("="));
            launch.environment = environment.into_iter().map(variable).collect();
            return launch.start();
        };
        let [options, _filter] = sandbox.prepare(&environment)?;
        let descriptor = options.as_raw_fd().to_string();
        launch.program = &sandbox.program;
        launch.arguments = [&["--args", &descriptor, "--"].map(OsStr::new), words].concat();
        launch.start()
    }

    /// Asks a program that [`Setting::start`] has returned to end.
    pub fn terminate(&self, program: &Program) {
        // Bubblewrap passes no signal on. Its child is the sandbox's first process, and that one's child the program.
        let inner = || tree::children(program.pid()).flat_map(tree::children).next();
        let pid = self
            .sandbox
            .as_ref()
            .and_then(|_| inner())
            .unwrap_or(program.pid());
        // SAFETY: sends a signal, touches no memory.
        unsafe { libc::kill(pid, libc::SIGTERM) };
    }
}

fn environment(
    manifest: &Manifest,
    args: &ChildArgs,
    sandbox: Option<&Sandbox>,
    temporary: &Path,
    secrets: &BTreeMap<String, String>,
) -> BTreeMap<OsString, OsString> {
    let is_inherited = |name: &OsStr| match manifest.kind {
        _ if manifest.needs_sandbox() => false,
        Kind::Command => !name.as_bytes().starts_with(SECRET_PREFIX.as_bytes()),
        _ => name == tree::MARK || INHERITED.iter().any(|known| name == *known),
    };
    let mut all = BTreeMap::from_iter(std::env::vars_os().filter(|(name, _)| is_inherited(name)));
    for name in THREADS {
        all.entry(name.into()).or_insert(args.threads.to_string().into());
    }
    let mut set = |name: &str, value: &dyn AsRef<OsStr>| all.insert(name.into(), value.as_ref().into());
    set("TMPDIR", &temporary);
    // Otherwise the log would lack what Python has printed before a hang.
    set("PYTHONUNBUFFERED", &"1");
    for (name, value) in sandbox.iter().flat_map(|sandbox| &sandbox.variables) {
        set(name, value);
    }
    for (name, value) in std::env::vars_os().filter(|_| args.network() == Network::Machine) {
        if let Some(name) = name.to_str().and_then(|name| name.strip_prefix(LENT_PREFIX)) {
            set(name, &value);
        }
    }
    // An installed command whose job asks for no GPU may still choose one itself.
    if !args.gpus.is_empty() || manifest.kind == Kind::Server {
        let devices = Vec::from_iter(args.gpus.iter().map(i32::to_string));
        set("CUDA_VISIBLE_DEVICES", &devices.join(","));
    }
    for (name, value) in secrets {
        set(name, value);
    }
    all
}
