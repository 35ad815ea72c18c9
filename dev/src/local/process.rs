//! Child processes that write their output to a file. A child is killed when the thread that started it ends.

use std::fs::{File, OpenOptions};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// How long [`Process::wait`] waits before it kills the process.
const END_WITHIN: Duration = Duration::from_secs(40);

/// Where a process runs and keeps its data, and which environment variables it gets.
#[derive(Clone, Debug, Default)]
pub struct Host {
    /// The IPv4 address where the process listens; `127.0.0.1` by default.
    pub address: Option<Ipv4Addr>,
    /// The file of the network namespace in which the process runs; `None`: that of the calling process.
    pub network: Option<PathBuf>,
    /// The process's data directory; by default beside those of the other processes.
    pub data: Option<PathBuf>,
    /// The file `cgroup.procs` of the cgroup in which the process runs; `None`: that of the calling process.
    pub group: Option<PathBuf>,
    /// The number of the processor core on which the process runs; `None`: any core.
    pub core: Option<usize>,
    /// More environment variables for the process.
    pub env: Vec<(String, String)>,
}

/// Binds the thread with this id to a processor core; 0 means the calling thread. Safe to call between fork and exec.
pub fn bind_thread(thread: i32, core: usize) -> io::Result<()> {
    // SAFETY: the set of cores is plain memory, and the call only reads it.
    let done = unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        libc::CPU_SET(core, &mut set);
        libc::sched_setaffinity(thread, size_of::<libc::cpu_set_t>(), &set)
    };
    match done {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// A running child process.
pub struct Process {
    child: Child,
    log: PathBuf,
    /// True once the child's exit status was read. From then on, the system may reuse its process id.
    is_reaped: bool,
}

impl Process {
    /// Starts a program as a child process. Its output is appended to the file `log`.
    pub fn start(program: &Path, args: &[String], log: &Path, place: &Host) -> io::Result<Process> {
        let network = place.network.as_ref().map(File::open).transpose()?;
        let group = place.group.as_ref();
        let group = group
            .map(|path| OpenOptions::new().write(true).open(path))
            .transpose()?;
        let core = place.core;
        let out = OpenOptions::new().create(true).append(true).open(log)?;
        let mut command = Command::new(program);
        command
            .args(args)
            .envs(place.env.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(out.try_clone()?)
            .stderr(out);
        // SAFETY: the calls between fork and exec are async-signal-safe, and touch no memory of this process.
        unsafe {
            command.pre_exec(move || {
                if let Some(network) = &network
                    && libc::setns(network.as_raw_fd(), libc::CLONE_NEWNET) != 0
                {
                    return Err(io::Error::last_os_error());
                }
                // Writing 0 to the cgroup's list of processes moves the writing process into the cgroup.
                if let Some(group) = &group
                    && libc::write(group.as_raw_fd(), c"0".as_ptr().cast(), 1) != 1
                {
                    return Err(io::Error::last_os_error());
                }
                if let Some(core) = core {
                    bind_thread(0, core)?;
                }
                // Give the child a process group of its own. Ctrl-C in the terminal then reaches only the parent, which
                // asks the child to end.
                libc::setpgid(0, 0);
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                Ok(())
            });
        }
        Ok(Process {
            child: command.spawn()?,
            log: log.to_owned(),
            is_reaped: false,
        })
    }

    /// The child's process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Whether the process has ended.
    pub fn has_ended(&mut self) -> bool {
        self.is_reaped |= !matches!(self.child.try_wait(), Ok(None));
        self.is_reaped
    }

    /// The end of the process's log, for error messages.
    pub fn log_tail(&self) -> String {
        log_tail(&std::fs::read_to_string(&self.log).unwrap_or_default())
    }

    /// Kills the process with SIGKILL, and waits until it has ended.
    pub fn kill(mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Asks the process to end, with SIGTERM.
    pub fn terminate(&self) {
        self.signal(libc::SIGTERM);
    }

    /// Sends a signal to the process, if it is not known to have ended.
    pub fn signal(&self, signal: i32) {
        if self.is_reaped {
            return;
        }
        // SAFETY: the call touches no memory of this process.
        unsafe { libc::kill(self.child.id() as libc::pid_t, signal) };
    }

    /// Whether a signal has stopped all threads of the process.
    pub fn is_stopped(&self) -> bool {
        let tasks = std::fs::read_dir(format!("/proc/{}/task", self.child.id()));
        let mut tasks = tasks.into_iter().flatten().flatten();
        tasks.all(|task| {
            let stat = std::fs::read_to_string(task.path().join("stat")).unwrap_or_default();
            stat.rsplit_once(") ")
                .is_some_and(|(_, rest)| rest.starts_with('T'))
        })
    }

    /// The exit status, if the process has ended.
    pub fn status(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().ok().flatten();
        self.is_reaped |= status.is_some();
        status
    }

    /// Waits until the process has ended. Kills it if that takes too long. Returns whether it ended in time and without
    /// error.
    pub fn wait(mut self) -> bool {
        let began = Instant::now();
        while began.elapsed() < END_WITHIN {
            match self.child.try_wait() {
                Ok(Some(status)) => return status.success(),
                Ok(None) => std::thread::sleep(Duration::from_millis(5)),
                Err(_) => return false,
            }
        }
        self.kill();
        false
    }
}

/// The last five lines of a log. If the last error begins earlier, returns all lines from that error on: an error may
/// span many lines, because it may list everything that was tried.
fn log_tail(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    let error = lines.iter().rposition(|line| line.contains(" ERROR "));
    let from = lines.len().saturating_sub(5).min(error.unwrap_or(usize::MAX));
    lines[from..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_log_includes_its_last_error() {
        let log: String = (0..20).map(|line| format!("{line}\n")).collect();
        assert_eq!(log_tail(&log), "15\n16\n17\n18\n19");
        let log = format!("{log}T ERROR agent: no library; tried:\n{log}");
        assert!(log_tail(&log).starts_with("T ERROR agent: no library; tried:\n0\n"));
        assert_eq!(log_tail(""), "");
    }
}
