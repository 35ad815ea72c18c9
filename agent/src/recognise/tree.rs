//! Ends all processes that a recogniser's program has started, including those that left its process group or session.
//!
//! The recogniser process adopts the orphans below it with [`adopt_orphans`], and kills them after each photo with
//! [`kill_children`]. If the recogniser process is itself killed, it can no longer end them. The agent then finds them
//! by a mark in their environment, and kills them with [`kill_marked`].

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::ptr;
use std::time::{Duration, Instant};

/// Environment variable whose value marks the processes of a recogniser. Processes inherit it, unless a program clears
/// its environment.
pub const MARK: &str = "REBOUND_RECOGNISER_MARK";

/// Longest time to wait for marked processes to end. Only a process that hangs in the kernel takes longer.
const END_WITHIN: Duration = Duration::from_secs(2);

/// Makes this process a subreaper: when one of its descendants loses its parent, this process becomes the new parent
/// instead of init.
pub fn adopt_orphans() -> io::Result<()> {
    // SAFETY: the call does not touch this process's memory.
    match unsafe { libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Kills the children of this process, including orphans that it adopts meanwhile, until none is left. Gives up on
/// children that belong to another user. Costs one system call if there are no children.
pub fn kill_children() {
    // SAFETY: the calls do not touch this process's memory.
    let wait = |flags| unsafe { libc::waitpid(-1, ptr::null_mut(), flags) };
    // SAFETY: the call only reads this process's id.
    let own = unsafe { libc::getpid() };
    loop {
        match wait(libc::WNOHANG) {
            // There are children, and none of them has ended.
            0 => {
                if children(own).filter(|pid| kill(*pid)).count() == 0 {
                    return;
                }
                wait(0);
            }
            // A child had ended, and was reaped.
            1.. => {}
            _ => return,
        }
    }
}

/// Kills all processes whose [`MARK`] begins with this text, and waits up to 2 s until they have ended. Returns how
/// many there were. Leaves out processes whose environment it may not read.
pub fn kill_marked(mark: &str) -> usize {
    let mark = format!("{MARK}={mark}");
    let is_marked = |pid: &libc::pid_t| {
        let variables = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let mut variables = variables.split(|byte| *byte == 0);
        variables.any(|variable| variable.starts_with(mark.as_bytes()))
    };
    let until = Instant::now() + END_WITHIN;
    let mut killed = BTreeSet::new();
    loop {
        // A process that has ended has no environment variables, and so no `MARK`. The loop therefore does not wait for
        // its parent to reap it.
        let left: Vec<_> = processes().filter(is_marked).filter(|pid| kill(*pid)).collect();
        if left.is_empty() || Instant::now() >= until {
            return killed.len();
        }
        killed.extend(left);
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// The children of a process, the oldest first as a rule.
pub fn children(of: libc::pid_t) -> impl Iterator<Item = libc::pid_t> {
    processes().filter(move |pid| parent(*pid) == Some(of))
}

/// The ids of all processes.
fn processes() -> impl Iterator<Item = libc::pid_t> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The process's parent; none if the process is gone.
fn parent(pid: libc::pid_t) -> Option<libc::pid_t> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The program's name stands in parentheses, and may have any characters.
    let (_, rest) = stat.rsplit_once(") ")?;
    rest.split(' ').nth(1)?.parse().ok()
}

fn kill(pid: libc::pid_t) -> bool {
    // SAFETY: sends a signal, touches no memory.
    unsafe { libc::kill(pid, libc::SIGKILL) == 0 }
}
