//! Pauses processes with signals, and resumes them.

use std::time::Duration;

use rebound_console::exit::Failure;
use tokio::time::Instant;

use super::{LocalCluster, POLL_INTERVAL};
use crate::local::process::Process;

/// Longest wait until a signal has stopped a process.
const STOP_WITHIN: Duration = Duration::from_secs(30);

impl LocalCluster {
    /// Stops the server at this index with SIGSTOP. None of its threads run until [`LocalCluster::resume`].
    pub async fn pause(&mut self, at: usize) -> Result<(), Failure> {
        let server = &mut self.servers[at];
        server.paused = true;
        match &server.process {
            Some(process) => stop(process, &format!("server {}", at + 1)).await,
            None => Ok(()),
        }
    }

    /// Resumes the server at this index with SIGCONT.
    pub fn resume(&mut self, at: usize) {
        let server = &mut self.servers[at];
        server.paused = false;
        if let Some(process) = &server.process {
            process.signal(libc::SIGCONT);
        }
    }

    /// Stops the agent at this index with SIGSTOP, until [`LocalCluster::resume_agent`]. Its recognisers are separate
    /// processes, and keep running.
    pub async fn pause_agent(&mut self, at: usize) -> Result<(), Failure> {
        let agent = &self.agents[at];
        match &agent.process {
            Some(process) => stop(process, &agent.name).await,
            None => Ok(()),
        }
    }

    /// Resumes the agent at this index with SIGCONT.
    pub fn resume_agent(&mut self, at: usize) {
        if let Some(process) = &self.agents[at].process {
            process.signal(libc::SIGCONT);
        }
    }

    /// The name of the agent at this index.
    pub fn agent_name(&self, at: usize) -> &str {
        &self.agents[at].name
    }
}

/// Stops a process with SIGSTOP, and waits until all its threads have stopped. A thread in a system call, such as a
/// sync, only stops when that call returns.
async fn stop(process: &Process, who: &str) -> Result<(), Failure> {
    process.signal(libc::SIGSTOP);
    let until = Instant::now() + STOP_WITHIN;
    while !process.is_stopped() {
        if Instant::now() > until {
            return Err(Failure::timeout(format!("{who} did not stop after SIGSTOP")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
