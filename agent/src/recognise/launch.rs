//! Starts a program as cheaply as `posix_spawn` does. Unlike `posix_spawn`, it can also ask the kernel to kill the
//! program when its parent dies.
//!
//! A fork would copy the parent's page tables, only to drop them at exec. That is a third of the start-up time of a
//! small program. Here the new process shares the parent's memory instead, and the parent is suspended until exec has
//! succeeded or failed (`clone(2)` with `CLONE_VM` and `CLONE_VFORK`).

use std::ffi::{CString, OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::ptr;

/// Size of the stack that the new process uses until exec, in bytes. Its code needs only a page or two, except for the
/// search in `PATH`.
const STACK_BYTES: usize = 64 * 1024;

/// A running program in its own process group. It dies with the thread that started it.
pub(super) struct Program {
    pid: libc::pid_t,
    /// Becomes readable when the program has ended.
    pub pidfd: OwnedFd,
    /// The program's stdout, if it has a pipe of its own.
    pub stdout: Option<File>,
    /// The program's stderr.
    pub stderr: Option<File>,
    /// The program's exit status, set by [`Program::wait`].
    ended: Option<ExitStatus>,
}

/// Where a program's stdout goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stdout {
    Ignored,
    /// To a pipe of its own.
    Piped,
    /// To the pipe of its stderr.
    WithStderr,
}

/// The program to start, and how to start it.
pub(super) struct Launch<'a> {
    /// Path of the program, or a name to search for in `PATH`.
    pub program: &'a Path,
    /// The program's arguments.
    pub arguments: Vec<&'a OsStr>,
    /// The program's working directory.
    pub dir: &'a Path,
    /// The program's whole environment, as `NAME=VALUE`.
    pub environment: Vec<OsString>,
    /// Where the program's stdout goes.
    pub stdout: Stdout,
    /// Limit of the program's address space in bytes (`RLIMIT_AS`); `None`: no limit.
    pub memory: Option<u64>,
}

/// Everything that the new process needs. Prepared in advance, because the new process must not allocate memory.
struct Plan {
    argv: *const *const libc::c_char,
    envp: *const *const libc::c_char,
    dir: *const libc::c_char,
    files: [RawFd; 3],
    memory: Option<libc::rlimit>,
    signals: libc::sigset_t,
    /// The system's error number if the program could not be started, else 0.
    errno: libc::c_int,
}

impl Launch<'_> {
    /// Starts the program. Returns the system's error, for example if the program does not exist or there are too many
    /// processes or open files.
    pub fn start(&self) -> io::Result<Program> {
        let text = |text: &OsStr| CString::new(text.as_bytes()).map_err(io::Error::from);
        let mut words = vec![text(self.program.as_os_str())?];
        for argument in &self.arguments {
            words.push(text(argument)?);
        }
        let variables = self.environment.iter().map(|variable| text(variable));
        let variables = variables.collect::<io::Result<Vec<_>>>()?;
        let pointers = |texts: &[CString]| -> Vec<*const libc::c_char> {
            texts
                .iter()
                .map(|text| text.as_ptr())
                .chain([ptr::null()])
                .collect()
        };
        let (argv, envp) = (pointers(&words), pointers(&variables));
        let dir = text(self.dir.as_os_str())?;
        let null = File::options().read(true).write(true).open("/dev/null")?;
        let (stderr, stderr_end) = pipe()?;
        let (stdout, stdout_end) = if self.stdout == Stdout::Piped {
            pipe().map(|(ours, its)| (Some(ours), Some(its)))?
        } else {
            (None, None)
        };
        let out = match (&stdout_end, self.stdout) {
            (Some(pipe), _) => pipe.as_raw_fd(),
            (None, Stdout::WithStderr) => stderr_end.as_raw_fd(),
            (None, _) => null.as_raw_fd(),
        };
        let mut plan = Plan {
            argv: argv.as_ptr(),
            envp: envp.as_ptr(),
            dir: dir.as_ptr(),
            files: [null.as_raw_fd(), out, stderr_end.as_raw_fd()],
            memory: self.memory.map(|bytes| libc::rlimit {
                rlim_cur: bytes,
                rlim_max: bytes,
            }),
            // SAFETY: all-zero bytes are a valid signal set. `clone` later stores this thread's signal mask in it.
            signals: unsafe { std::mem::zeroed() },
            errno: 0,
        };
        let (pid, pidfd) = clone(&mut plan)?;
        let program = Program {
            pid,
            pidfd,
            stdout,
            stderr: Some(stderr),
            ended: None,
        };
        match plan.errno {
            0 => Ok(program),
            // Dropping `program` reaps the failed process.
            errno => Err(io::Error::from_raw_os_error(errno)),
        }
    }
}

/// A pipe with close-on-exec: our non-blocking read end, and the program's write end.
fn pipe() -> io::Result<(File, OwnedFd)> {
    let mut ends = [0; 2];
    // SAFETY: the array has room for both descriptors, and nothing else owns them.
    let (ours, its) = unsafe {
        if libc::pipe2(ends.as_mut_ptr(), libc::O_CLOEXEC) != 0 {
            return Err(io::Error::last_os_error());
        }
        (OwnedFd::from_raw_fd(ends[0]), OwnedFd::from_raw_fd(ends[1]))
    };
    // SAFETY: the descriptor is open.
    if unsafe { libc::fcntl(ours.as_raw_fd(), libc::F_SETFL, libc::O_NONBLOCK) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok((File::from(ours), its))
}

/// Creates the new process and waits for its exec. If the program could not be started, the new process has set
/// `plan.errno` when this returns.
fn clone(plan: &mut Plan) -> io::Result<(libc::pid_t, OwnedFd)> {
    let mut stack: Vec<u128> = Vec::with_capacity(STACK_BYTES / size_of::<u128>());
    let flags = libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_PIDFD | libc::SIGCHLD;
    let mut pidfd: libc::c_int = -1;
    // SAFETY: this process is suspended until exec, so the stack, `plan` and what it points to outlive their use by the
    // new process. The stack is 16-byte aligned and grows down from its end. All signals are blocked, so that no signal
    // handler runs in the new process on the shared memory.
    unsafe {
        let top = stack.as_mut_ptr().add(stack.capacity()).cast::<libc::c_void>();
        let mut all: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&mut all);
        libc::pthread_sigmask(libc::SIG_BLOCK, &all, &mut plan.signals);
        let data = ptr::from_mut(plan).cast::<libc::c_void>();
        let pid = libc::clone(become_program, top, flags, data, ptr::from_mut(&mut pidfd));
        let error = io::Error::last_os_error();
        libc::pthread_sigmask(libc::SIG_SETMASK, &plan.signals, ptr::null_mut());
        match (pid, pidfd) {
            (-1, _) => Err(error),
            // Linux before 5.2 does not set the pidfd.
            (_, -1) => Err(io::ErrorKind::Unsupported.into()),
            _ => Ok((pid, OwnedFd::from_raw_fd(pidfd))),
        }
    }
}

/// Runs in the new process, which shares its parent's memory until exec. It may therefore only make system calls.
extern "C" fn become_program(plan: *mut libc::c_void) -> libc::c_int {
    // SAFETY: the pointer is the `Plan` that was passed to `clone`. The thread that owns the plan is suspended.
    unsafe {
        let plan = &mut *plan.cast::<Plan>();
        if prepare(plan) {
            libc::execvpe(*plan.argv, plan.argv, plan.envp);
        }
        plan.errno = *libc::__errno_location();
        libc::_exit(127)
    }
}

/// Sets up the new process. Returns false and leaves `errno` set if a system call fails.
unsafe fn prepare(plan: &Plan) -> bool {
    // SAFETY: all pointers come from the plan, and their targets are alive.
    unsafe {
        for (at, file) in (0..).zip(plan.files) {
            if libc::dup2(file, at) < 0 {
                return false;
            }
        }
        // Restore the default action of SIGPIPE, as the standard library does: programs expect to be killed when nobody
        // reads their output.
        libc::signal(libc::SIGPIPE, libc::SIG_DFL);
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) == 0
            && libc::setpgid(0, 0) == 0
            && libc::chdir(plan.dir) == 0
            && plan
                .memory
                .as_ref()
                .is_none_or(|limit| libc::setrlimit(libc::RLIMIT_AS, limit) == 0)
            && libc::sigprocmask(libc::SIG_SETMASK, &plan.signals, ptr::null_mut()) == 0
    }
}

impl Program {
    pub fn pid(&self) -> libc::pid_t {
        self.pid
    }

    /// Kills the program and all other processes in its group. Does nothing after [`Program::wait`]: the process
    /// group's id may have been reused.
    pub fn kill_group(&self) {
        if self.ended.is_none() {
            // SAFETY: sends a signal, touches no memory.
            unsafe { libc::kill(-self.pid, libc::SIGKILL) };
        }
    }

    /// Waits until the program has ended.
    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        while self.ended.is_none() {
            let mut status = 0;
            // SAFETY: `status` is a valid local variable. The process is our own child and has not been reaped.
            if unsafe { libc::waitpid(self.pid, &mut status, 0) } == self.pid {
                self.ended = Some(ExitStatus::from_raw(status));
            } else {
                let error = io::Error::last_os_error();
                if error.kind() != io::ErrorKind::Interrupted {
                    return Err(error);
                }
            }
        }
        self.ended.ok_or_else(|| io::Error::other("it has not ended"))
    }
}

/// How a process has ended, as the end of a sentence.
pub fn describe(status: ExitStatus) -> String {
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

impl Drop for Program {
    fn drop(&mut self) {
        self.kill_group();
        let _ = self.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, dir: &str) -> io::Result<Program> {
        let launch = Launch {
            program: Path::new("sh"),
            arguments: vec![OsStr::new("-c"), OsStr::new(script)],
            dir: Path::new(dir),
            environment: Vec::new(),
            stdout: Stdout::Ignored,
            memory: None,
        };
        launch.start()
    }

    #[test]
    fn it_ends_with_the_thread_that_started_it() {
        let started = std::thread::spawn(|| shell("exec sleep 600", "/").expect("it starts"));
        let mut program = started.join().expect("the thread ends well");
        let status = program.wait().expect("it can be waited for");
        assert_eq!(status.signal(), Some(libc::SIGKILL));
    }

    /// This process ignores SIGPIPE, and blocks all signals while it starts a program. The program must inherit
    /// neither.
    #[test]
    fn signals_are_as_programs_expect_them() {
        for (name, signal) in [("PIPE", libc::SIGPIPE), ("TERM", libc::SIGTERM)] {
            let mut program = shell(&format!("kill -{name} $$; exit 0"), "/").expect("it starts");
            let status = program.wait().expect("it can be waited for");
            assert_eq!(status.signal(), Some(signal), "{name}");
        }
    }

    #[test]
    fn what_goes_wrong_before_it_runs_is_told() {
        let error = shell("true", "/no/such/folder").err().expect("it does not start");
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }
}
