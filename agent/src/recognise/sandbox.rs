//! Runs the program of a pushed version with bubblewrap. Start with [`Sandbox`].
//!
//! The program sees its version's files under a writable layer, and no other process. Its network has only a loopback
//! interface. The recogniser's process [enters that network](enter) itself, so it can reach a server there.
//!
//! The sandbox sets every limit itself. So a program finds the same world under the workers' unit as on a laptop.

mod filter;
mod namespaces;
mod root;
mod user;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Seek as _, Write as _};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rebound_agent_protocol::manifest::{Package, Target};
use rebound_agent_protocol::version::{FOLDER, Folders};

use super::ChildArgs;
pub use namespaces::{Network, enter};
use root::Root;
use user::User;

/// Where a command finds its photo.
pub const PHOTOS: &str = "/run/photos";

/// Where the program finds the libraries and tools of NVIDIA's driver, which must be those of the machine.
const DRIVER: &str = "/run/nvidia";

/// Libraries look there for the processors and their caches.
const PROCESSORS: &str = "/sys/devices/system";

/// Where a first load finds the certificates that this machine trusts.
const CERTIFICATES: &str = "/run/certificates.pem";

const HOST_NAME: &str = "rebound";

/// What a version without a file system of its own sees of the machine's.
const SYSTEM: [&str; 8] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/etc/alternatives",
    "/etc/ld.so.cache",
    "/etc/localtime",
];

/// How bubblewrap must be called for one version.
pub struct Sandbox {
    /// The program `bwrap`.
    pub program: PathBuf,
    /// The variables that follow from the version, its user, and the machine.
    pub variables: BTreeMap<String, String>,
    arguments: Vec<OsString>,
    root: Root,
}

impl Sandbox {
    /// `scratch` is a folder for this sandbox alone, and `photos` becomes [`PHOTOS`]. Call [`enter`] first.
    pub fn new(package: &Package, args: &ChildArgs, scratch: &Path, photos: &Path) -> io::Result<Sandbox> {
        namespaces::set_limits()?;
        let recogniser = std::path::absolute(&args.recogniser)?;
        let version = Folders::around(&recogniser);
        let version =
            version.ok_or_else(|| io::Error::other("only a pushed version has a section [package]"))?;
        let root = Root::new(version, scratch, args.downloads.clone())?;
        let user = User::find(
            package.user.as_deref(),
            &root.read("/etc/passwd"),
            &root.read("/etc/group"),
        )?;
        let workdir = package
            .workdir
            .clone()
            .unwrap_or_else(|| Path::new("/").join(FOLDER));
        root.add_file("/etc/passwd", user.passwd.as_bytes())?;
        root.add_file("/etc/group", user.group.as_bytes())?;
        root.add_file("/etc/hostname", format!("{HOST_NAME}\n").as_bytes())?;
        let needed = [Path::new("/tmp"), Path::new(&user.home), &workdir];
        for folder in needed
            .into_iter()
            .chain(package.volumes.iter().map(PathBuf::as_path))
        {
            root.add_missing_folder(folder)?;
        }
        let beside = std::env::current_exe()?.with_file_name("libexec/bwrap");
        let flags = format!(
            "--unshare-user --unshare-pid --unshare-ipc --unshare-uts --hostname {HOST_NAME} --uid {} --gid {} \
             --die-with-parent --new-session --cap-drop ALL",
            user.uid, user.gid
        );
        let mut sandbox = Sandbox {
            program: if beside.is_file() { beside } else { "bwrap".into() },
            variables: variables(package, &user),
            arguments: flags.split(' ').map(OsString::from).collect(),
            root,
        };
        sandbox.add("--bind", [&*sandbox.root.merged(), Path::new("/")]);
        sandbox.mount("--proc", None, "/proc")?;
        // If the agent runs as root, the program could otherwise change the machine's settings.
        sandbox.add("--ro-bind", ["/proc/sys"; 2]);
        sandbox.mount("--dev", None, "/dev")?;
        sandbox.mount("--bind", Some(photos), PHOTOS)?;
        let system = if args.gpus.is_empty() { PROCESSORS } else { "/sys" };
        let borrowed = SYSTEM.into_iter().filter(|_| !package.has_root());
        for path in borrowed.chain([system]).filter(|path| Path::new(path).exists()) {
            sandbox.mount("--ro-bind", Some(path.as_ref()), path)?;
        }
        if !args.gpus.is_empty() {
            sandbox.show_gpus()?;
        }
        sandbox.describe_network(args.network())?;
        sandbox.add("--chdir", [workdir]);
        Ok(sandbox)
    }

    fn add<T: AsRef<OsStr>>(&mut self, flag: &str, values: impl IntoIterator<Item = T>) {
        self.arguments.push(flag.into());
        self.arguments
            .extend(values.into_iter().map(|value| value.as_ref().to_owned()));
    }

    /// Makes the mount point first. Bubblewrap would follow a link of the version there, and write into the layer.
    fn mount(&mut self, flag: &str, source: Option<&Path>, at: &str) -> io::Result<()> {
        if source.is_some_and(Path::is_file) {
            self.root.add_file(at, &[])?;
        } else {
            self.root.add_folder(at)?;
        }
        self.add(flag, source.into_iter().chain([Path::new(at)]));
        Ok(())
    }

    fn show_gpus(&mut self) -> io::Result<()> {
        let named = |folder: &str, prefixes: &'static [&str]| {
            let entries = fs::read_dir(folder).into_iter().flatten().flatten();
            entries.filter(move |entry| {
                let name = entry.file_name();
                prefixes
                    .iter()
                    .any(|prefix| name.as_bytes().starts_with(prefix.as_bytes()))
            })
        };
        for device in named("/dev", &["nvidia"]) {
            self.add("--dev-bind", [device.path(), device.path()]);
        }
        self.mount("--tmpfs", None, DRIVER)?;
        let folders = [
            "/usr/lib64",
            "/usr/lib/x86_64-linux-gnu",
            "/usr/lib/aarch64-linux-gnu",
        ];
        let libraries = folders
            .into_iter()
            .flat_map(|folder| named(folder, &["libcuda.so", "libnvidia-", "libnvcuvid.so"]));
        // Some servers count the GPUs with nvidia-smi.
        for file in libraries.chain(named("/usr/bin", &["nvidia-smi"])) {
            self.add(
                "--ro-bind-try",
                [file.path(), Path::new(DRIVER).join(file.file_name())],
            );
        }
        // `torch.compile` would ask ldconfig, which a version may lack.
        self.variables.insert("TRITON_LIBCUDA_PATH".into(), DRIVER.into());
        for name in ["LD_LIBRARY_PATH", "PATH"] {
            let folders = self.variables.entry(name.into());
            folders
                .and_modify(|folders| *folders += &format!(":{DRIVER}"))
                .or_insert(DRIVER.into());
        }
        Ok(())
    }

    fn describe_network(&mut self, network: Network) -> io::Result<()> {
        let mut hosts =
            format!("127.0.0.1 localhost\n::1 ip6-localhost\n127.0.0.1 {HOST_NAME}\n").into_bytes();
        let mut resolver = Vec::new();
        match network {
            // Hugging Face's libraries would try their hub for half a minute before they use their cache.
            Network::Own => drop(
                self.variables
                    .entry("HF_HUB_OFFLINE".into())
                    .or_insert("1".into()),
            ),
            Network::Machine => {
                hosts.extend(fs::read("/etc/hosts").unwrap_or_default());
                resolver = fs::read("/etc/resolv.conf").unwrap_or_default();
                let names = ["SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"];
                let usual = [
                    "/etc/ssl/certs/ca-certificates.crt",
                    "/etc/pki/tls/certs/ca-bundle.crt",
                ];
                let files = names.into_iter().filter_map(std::env::var_os);
                if let Some(trusted) = files
                    .chain(usual.map(OsString::from))
                    .find_map(|file| fs::read(file).ok())
                {
                    self.root.add_file(CERTIFICATES, &trusted)?;
                    self.variables
                        .extend(names.map(|name| (name.into(), CERTIFICATES.into())));
                }
            }
        }
        self.root.add_file("/etc/hosts", &hosts)?;
        self.root.add_file("/etc/resolv.conf", &resolver)
    }

    /// The size of what the program has written.
    pub fn written_bytes(&self) -> u64 {
        self.root.written_bytes()
    }

    /// Prepares one start of the program, with an empty writable layer. Returns two files in memory, which the next
    /// program inherits: bubblewrap's options, for `--args`, and the filter that they name.
    ///
    /// The environment is among the options. A command line would show secrets to all users. And a variable such as
    /// `LD_PRELOAD` must not apply to bubblewrap itself.
    pub fn prepare(&self, environment: &BTreeMap<OsString, OsString>) -> io::Result<[File; 2]> {
        self.root.renew()?;
        let filter = in_memory(&filter::program())?;
        let descriptor = filter.as_raw_fd().to_string();
        let variables = environment
            .iter()
            .flat_map(|(name, value)| [OsStr::new("--setenv"), name, value]);
        let words = self.arguments.iter().map(OsString::as_os_str).chain(variables);
        let mut bytes = Vec::new();
        for word in words.chain(["--seccomp", &descriptor].map(OsStr::new)) {
            // A zero byte would begin another option.
            bytes.extend(std::ffi::CString::new(word.as_bytes())?.as_bytes_with_nul());
        }
        Ok([in_memory(&bytes)?, filter])
    }
}

fn variables(package: &Package, user: &User) -> BTreeMap<String, String> {
    let usual = [
        (
            "PATH",
            "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        ),
        ("HOME", &user.home),
        ("USER", &user.name),
        ("HOSTNAME", HOST_NAME),
        ("LANG", "C.UTF-8"),
        ("TMPDIR", "/tmp"),
    ];
    let usual = usual.map(|(name, value)| (name.to_owned(), value.to_owned()));
    usual.into_iter().chain(package.env.clone()).collect()
}

/// Runs `true` in a sandbox. The error says why that does not work on this machine.
pub fn try_out() -> Result<(), String> {
    let is_restricted = fs::read("/proc/sys/kernel/apparmor_restrict_unprivileged_userns");
    run_true().map_err(|why| match is_restricted.as_deref() {
        Ok(b"1\n") => format!("{why}; AppArmor needs a profile for it, see \"Pushed code\" in SECURITY.md"),
        _ => why,
    })
}

fn run_true() -> Result<(), String> {
    enter(Network::Own).map_err(|error| format!("this process may not make namespaces: {error}"))?;
    let scratch = tempfile::tempdir().map_err(|error| format!("no temporary folder: {error}"))?;
    let version = Folders(scratch.path());
    let args = ChildArgs {
        recogniser: version.recogniser(),
        ..ChildArgs::default()
    };
    let prepare = || {
        version.fill(&[], &[])?;
        let sandbox = Sandbox::new(
            &Package::default(),
            &args,
            scratch.path(),
            &version.tree(Target::Folder),
        )?;
        io::Result::Ok((sandbox.prepare(&BTreeMap::new())?, sandbox))
    };
    let (files, sandbox) = prepare().map_err(|error| error.to_string())?;
    let mut command = std::process::Command::new(&sandbox.program);
    match command
        .args(["--args", &files[0].as_raw_fd().to_string(), "true"])
        .output()
    {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Err(error) => Err(format!(
            "bwrap cannot be started: {error}; install the package bubblewrap"
        )),
    }
}

fn in_memory(bytes: &[u8]) -> io::Result<File> {
    // SAFETY: the name ends with a zero byte.
    let mut file = File::from(owned(unsafe { libc::memfd_create(c"sandbox".as_ptr(), 0) })?);
    file.write_all(bytes)?;
    file.rewind()?;
    Ok(file)
}

fn succeeds(returned: libc::c_int) -> io::Result<()> {
    if returned < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(())
    }
}

/// Takes the descriptor that a system call has just returned.
fn owned(returned: libc::c_int) -> io::Result<OwnedFd> {
    // SAFETY: the descriptor is new, and nothing else owns it.
    succeeds(returned).map(|()| unsafe { OwnedFd::from_raw_fd(returned) })
}

#[cfg(test)]
mod tests;
