//! Starts programs that must not outlive the server, because they write to its data directory.

use std::path::Path;

use tokio::process::Command;

/// A command whose process ends when its handle is dropped, and also when the server is killed.
///
/// The kernel watches the thread that starts the process. So start it in a task, and not in `spawn_blocking`, whose
/// threads end when they are idle.
pub fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.kill_on_drop(true);
    // SAFETY: `prctl` is async-signal-safe, and touches no memory of this process.
    unsafe {
        command.pre_exec(|| match libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) {
            0 => Ok(()),
            _ => Err(std::io::Error::last_os_error()),
        });
    }
    command
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn a_child_is_killed_when_its_parent_ends_without_dropping_it() {
        let parent = std::thread::spawn(|| command(Path::new("sleep")).arg("20").as_std_mut().spawn());
        let mut child = parent.join().unwrap().unwrap();
        assert_eq!(child.wait().unwrap().signal(), Some(libc::SIGKILL));
    }
}
