//! Child processes that end when a test drops them, even if it panics.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};

use rebound_needs::Need;

use crate::wait::{Deadline, poll_until};

/// How long a dropped process has after SIGTERM to stop its own children, in seconds.
const DROP_GRACE_S: u64 = 5;

/// A running child process. Dropping it ends the process, even in a panic: with SIGTERM, and after [`DROP_GRACE_S`]
/// with SIGKILL. Only this one process is signalled, by its id.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    status: Option<ExitStatus>,
}

impl Process {
    /// Starts `command`; `name` is for error messages. Standard streams that `command` does not set are those of the
    /// test.
    ///
    /// # Panics
    ///
    /// If the process cannot be started.
    #[track_caller]
    pub fn spawn(name: &str, command: &mut Command) -> Process {
        match command.spawn() {
            Ok(child) => Process {
                name: name.to_owned(),
                child,
                status: None,
            },
            Err(error) => panic!("{name} cannot be started ({command:?}): {error}"),
        }
    }

    /// The process id. The system cannot reuse it until this `Process` has collected the child's exit status.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, if the process has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        if self.status.is_none() {
            self.status = self.child.try_wait().expect("a child of ours can be waited for");
        }
        self.status
    }

    /// Sends `signal` (`libc::SIGTERM`, …). Does nothing if the process has ended.
    pub fn signal(&mut self, signal: i32) {
        if self.ended().is_some() {
            return;
        }
        let id = i32::try_from(self.child.id()).expect("process ids fit in an i32");
        // SAFETY: kill takes no pointers; the id is a child not yet waited for, so it cannot be another process.
        let outcome = unsafe { libc::kill(id, signal) };
        assert_eq!(
            outcome,
            0,
            "signal {signal} to {}: {}",
            self.name,
            io::Error::last_os_error()
        );
    }

    /// Kills the process with SIGKILL, as if its machine were lost, and waits until it has ended.
    pub fn kill(&mut self) {
        self.signal(libc::SIGKILL);
        self.status = Some(self.child.wait().expect("a child of ours can be waited for"));
    }

    /// Waits until the process has ended.
    ///
    /// # Panics
    ///
    /// If it still runs at `deadline`.
    #[track_caller]
    pub fn wait(&mut self, deadline: Deadline) -> ExitStatus {
        match poll_until(|| self.ended(), deadline) {
            Some(status) => status,
            None => panic!(
                "{} (process {}) has not ended by its deadline",
                self.name,
                self.child.id()
            ),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.signal(libc::SIGTERM);
        if poll_until(|| self.ended(), Deadline::seconds(DROP_GRACE_S)).is_none() {
            self.kill();
        }
    }
}

/// The result of a finished command.
#[derive(Debug)]
pub struct Finished {
    /// The exit code; none if a signal ended the process.
    pub code: Option<i32>,
    /// The number of the signal that ended the process; none if it ended by itself.
    pub signal: Option<i32>,
    /// What the command wrote to standard output.
    pub stdout: String,
    /// What the command wrote to standard error.
    pub stderr: String,
}

/// Runs `command` to its end with an empty standard input. Returns its output.
///
/// # Panics
///
/// If it cannot be started, or has not ended by `deadline`.
#[track_caller]
pub fn run(command: &mut Command, deadline: Deadline) -> Finished {
    // Write the output to files, not to pipes: a full pipe that nobody reads would block the command.
    let mut stdout = tempfile::tempfile().expect("a temporary file can be made");
    let mut stderr = tempfile::tempfile().expect("a temporary file can be made");
    let name = command.get_program().to_string_lossy().into_owned();
    command.stdin(Stdio::null());
    command.stdout(stdout.try_clone().expect("a file can be cloned"));
    command.stderr(stderr.try_clone().expect("a file can be cloned"));
    let mut process = Process::spawn(&name, command);
    let Some(status) = poll_until(|| process.ended(), deadline) else {
        let heard = contents(&mut stderr);
        panic!("{name} has not ended by its deadline ({command:?}); its standard error:\n{heard}");
    };
    Finished {
        code: status.code(),
        signal: status.signal(),
        stdout: contents(&mut stdout),
        stderr: contents(&mut stderr),
    }
}

fn contents(file: &mut File) -> String {
    let mut bytes = Vec::new();
    file.rewind()
        .and_then(|()| file.read_to_end(&mut bytes))
        .expect("a file of ours can be read");
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Whether this process may make network namespaces, which give each process of a test a host of its own. If not,
/// records a skip.
pub fn can_make_hosts() -> bool {
    let made = Command::new("unshare")
        .args(["--mount", "--net", "ip", "link"])
        .output();
    Need::NAMESPACES.met(made.is_ok_and(|made| made.status.success()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn run_gives_code_and_both_streams() {
        let done = run(
            Command::new("sh").args(["-c", "echo out; echo err >&2; exit 9"]),
            Deadline::seconds(60),
        );
        assert_eq!((done.code, done.signal), (Some(9), None));
        assert_eq!((done.stdout.as_str(), done.stderr.as_str()), ("out\n", "err\n"));
    }

    #[test]
    fn run_tells_a_signal_from_a_code() {
        let done = run(
            Command::new("sh").args(["-c", "kill -9 $$"]),
            Deadline::seconds(60),
        );
        assert_eq!((done.code, done.signal), (None, Some(libc::SIGKILL)));
    }

    #[test]
    fn a_dropped_process_is_gone() {
        let process = Process::spawn(
            "cat",
            Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::null()),
        );
        let entry = format!("/proc/{}", process.id());
        assert!(Path::new(&entry).exists(), "cat waits for its input");
        drop(process);
        assert!(!Path::new(&entry).exists(), "ended and waited for");
    }

    #[test]
    #[should_panic(expected = "has not ended by its deadline")]
    fn waiting_for_a_process_ends_at_the_deadline() {
        let mut process = Process::spawn(
            "cat",
            Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::null()),
        );
        process.wait(Deadline::within(std::time::Duration::from_millis(20)));
    }
}
