//! Runs the program of a pushed version with bubblewrap. Start with [`Sandbox`].
//!
//! The program sees its version's files, a temporary folder, and no other process. Its network has only a loopback
//! interface. The recogniser's process [enters that network](enter_network) itself, so it can reach a server there.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Seek as _, Write as _};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rebound_agent_protocol::manifest::Package;

/// Where the program finds its recogniser's folder. SageMaker puts a model there too.
pub const FOLDER: &str = "/opt/ml/model";

/// The program's temporary folder and home.
pub const TEMPORARY: &str = "/tmp";

/// The folder with a version's own file system. It lies beside the recogniser's folder.
pub const ROOT: &str = "root";

/// Where the program finds the libraries of NVIDIA's driver, which must be those of the machine.
pub const DRIVER: &str = "/run/nvidia";

/// The id of the user and the group that the program seems to have.
const NOBODY: u32 = 65534;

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

/// Names at the top of a version's file system that the sandbox fills itself.
const OURS: [&str; 5] = ["dev", "proc", "run", "sys", "tmp"];

/// How bubblewrap must be called for one version.
pub struct Sandbox {
    /// The program `bwrap`.
    pub program: PathBuf,
    arguments: Vec<OsString>,
}

impl Sandbox {
    /// `folder` is the recogniser's, and `temporary` becomes the program's `/tmp`. Call [`enter_network`] first.
    pub fn new(package: &Package, folder: &Path, temporary: &Path, has_gpu: bool) -> io::Result<Sandbox> {
        let beside = std::env::current_exe()?.with_file_name("libexec/bwrap");
        let program = if beside.is_file() { beside } else { "bwrap".into() };
        let flags = "--unshare-user --unshare-pid --unshare-ipc --die-with-parent --new-session \
                     --cap-drop ALL --proc /proc --dev /dev --tmpfs /run";
        let mut sandbox = Sandbox {
            program,
            arguments: Vec::new(),
        };
        if package.has_root() {
            sandbox.show_root(&folder.with_file_name(ROOT))?;
        } else {
            for path in SYSTEM {
                sandbox.add("--ro-bind-try", [path, path]);
            }
        }
        sandbox.arguments.extend(flags.split(' ').map(OsString::from));
        sandbox.add("--bind", [temporary, TEMPORARY.as_ref()]);
        // An image may have its own model there.
        if !sandbox.arguments.iter().any(|word| word == FOLDER) {
            sandbox.add("--ro-bind", [folder, FOLDER.as_ref()]);
        }
        // Libraries look there for the processors' caches, and for GPUs.
        let system = if has_gpu { "/sys" } else { "/sys/devices/system" };
        sandbox.add("--ro-bind-try", [system, system]);
        if has_gpu {
            sandbox.show_gpus();
        }
        sandbox.add("--chdir", [package.workdir.as_deref().unwrap_or(FOLDER.as_ref())]);
        Ok(sandbox)
    }

    fn add<T: AsRef<OsStr>>(&mut self, flag: &str, values: impl IntoIterator<Item = T>) {
        self.arguments.push(flag.into());
        self.arguments
            .extend(values.into_iter().map(|value| value.as_ref().to_owned()));
    }

    /// Shows a version's file system, name by name: bubblewrap could add nothing to a read-only root.
    fn show_root(&mut self, root: &Path) -> io::Result<()> {
        let mut folders = vec![PathBuf::from("/")];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(root.join(folder.strip_prefix("/").unwrap_or(&folder)))? {
                let entry = entry?;
                let (inside, kind) = (folder.join(entry.file_name()), entry.file_type()?);
                let leads_to_folder = Path::new(FOLDER).starts_with(&inside) && inside != Path::new(FOLDER);
                if OURS.iter().any(|name| inside == Path::new("/").join(name)) {
                    continue;
                }
                // Bubblewrap would follow a link on this machine, so it never gets one as a source or on a way.
                match (leads_to_folder, kind.is_dir()) {
                    (true, true) => folders.push(inside),
                    (true, false) => {}
                    _ if kind.is_symlink() => self.add("--symlink", [fs::read_link(entry.path())?, inside]),
                    _ => self.add("--ro-bind", [entry.path(), inside]),
                }
            }
        }
        Ok(())
    }

    fn show_gpus(&mut self) {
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
        let folders = [
            "/usr/lib64",
            "/usr/lib/x86_64-linux-gnu",
            "/usr/lib/aarch64-linux-gnu",
        ];
        for library in folders
            .into_iter()
            .flat_map(|folder| named(folder, &["libcuda.so", "libnvidia-"]))
        {
            self.add(
                "--ro-bind-try",
                [library.path(), Path::new(DRIVER).join(library.file_name())],
            );
        }
    }

    /// A file in memory with bubblewrap's options, for `--args`. The next program inherits it.
    ///
    /// The environment goes this way too. A command line would show secrets to all users. And a variable such as
    /// `LD_PRELOAD` must not apply to bubblewrap itself.
    pub fn options(&self, environment: &BTreeMap<OsString, OsString>) -> io::Result<File> {
        let variables = environment
            .iter()
            .flat_map(|(name, value)| [OsStr::new("--setenv"), name, value]);
        let mut bytes = Vec::new();
        for word in self.arguments.iter().map(OsString::as_os_str).chain(variables) {
            // A zero byte would begin another option.
            bytes.extend(std::ffi::CString::new(word.as_bytes())?.as_bytes_with_nul());
        }
        // SAFETY: the name ends with a zero byte.
        let mut file = File::from(owned(unsafe { libc::memfd_create(c"options".as_ptr(), 0) })?);
        file.write_all(&bytes)?;
        file.rewind()?;
        Ok(file)
    }
}

/// Moves this process into a new network that has only a loopback interface. The process must have one thread. It
/// loses the special rights that it had, also if it belongs to root.
pub fn enter_network() -> io::Result<()> {
    // SAFETY: the calls touch no memory of this process.
    let (user, group) = unsafe { (libc::geteuid(), libc::getegid()) };
    // SAFETY: as above.
    succeeds(unsafe { libc::unshare(libc::CLONE_NEWUSER | libc::CLONE_NEWNET) })?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{NOBODY} {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("{NOBODY} {group} 1"))?;
    // SAFETY: all-zero bytes are a valid request, and the kernel only reads it.
    unsafe {
        let socket = owned(libc::socket(
            libc::AF_INET,
            libc::SOCK_DGRAM | libc::SOCK_CLOEXEC,
            0,
        ))?;
        let mut request: libc::ifreq = std::mem::zeroed();
        request.ifr_name[..2].copy_from_slice(&[b'l' as libc::c_char, b'o' as libc::c_char]);
        request.ifr_ifru.ifru_flags = libc::IFF_UP as libc::c_short;
        succeeds(libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS, &request))
    }
}

/// Runs `true` in a sandbox. The error says why that does not work on this machine.
pub fn try_out() -> Result<(), String> {
    enter_network().map_err(|error| format!("this process may not make namespaces: {error}"))?;
    let tried = || {
        let sandbox = Sandbox::new(&Package::default(), "/usr".as_ref(), "/usr".as_ref(), false)?;
        let options = sandbox.options(&BTreeMap::new())?;
        let mut command = std::process::Command::new(&sandbox.program);
        command
            .args(["--args", &options.as_raw_fd().to_string(), "true"])
            .output()
    };
    match tried() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Err(error) => Err(format!(
            "bwrap cannot be started: {error}; install the package bubblewrap"
        )),
    }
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
