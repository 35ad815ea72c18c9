//! Drives `rebound-agent recognise` from blocking code, one request at a time. Start with [`Process::start`].

use std::io::{self, BufReader};
use std::process::{Child, ChildStdout, Command, Stdio};

use crate::frame::{self, FromChild, Reply, Request};

/// A recogniser's process. Dropping this kills it.
pub struct Process {
    child: Child,
    replies: BufReader<ChildStdout>,
}

/// Why a recogniser has not loaded.
#[derive(Clone, Debug, Default)]
pub struct LoadError {
    /// What has happened, for a person.
    pub message: String,
    /// What its program has printed.
    pub log: String,
}

impl From<String> for LoadError {
    fn from(message: String) -> LoadError {
        let log = String::new();
        LoadError { message, log }
    }
}

impl Process {
    /// Starts this call of `rebound-agent recognise`. Call [`Process::load`] next.
    pub fn start(command: &mut Command) -> io::Result<Process> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let replies = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        Ok(Process { child, replies })
    }

    /// The id of the process.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Waits until the recogniser has loaded, and returns how long that took, in ms.
    pub fn load(&mut self) -> Result<u64, LoadError> {
        match frame::read(&mut self.replies) {
            Ok(Some(FromChild::Ready { load_ms, .. })) => Ok(load_ms),
            Ok(Some(FromChild::Fatal { message, log })) => Err(LoadError { message, log }),
            _ => Err("its process ended while it loaded".to_owned().into()),
        }
    }

    /// The answer to a request; `None` if the process has ended.
    pub fn request(&mut self, request: &Request) -> Option<Reply> {
        frame::write(self.child.stdin.as_mut()?, request).ok()?;
        loop {
            match frame::read(&mut self.replies) {
                Ok(Some(FromChild::Reply(reply))) => return Some(reply),
                Ok(Some(FromChild::Printed { .. })) => {}
                _ => return None,
            }
        }
    }

    /// Lets the process end by itself, and waits for that.
    pub fn finish(mut self) -> io::Result<()> {
        // `wait` closes its stdin.
        self.child.wait().map(drop)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if the process is gone already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
