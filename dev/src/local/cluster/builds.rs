//! Replaces running processes by those of another build, to test upgrades.

use std::path::{Path, PathBuf};

use rebound_console::exit::Failure;
use rebound_console::sibling;

use super::{LocalCluster, end};

/// The name of the agents' program.
const AGENT: &str = "rebound-agent";

impl LocalCluster {
    /// The program to run for the server at this index: this build's `rebound`, or another build's after
    /// [`LocalCluster::swap_server`].
    pub(super) fn server_program(&self, at: usize) -> Result<PathBuf, Failure> {
        match &self.servers[at].build {
            Some(build) => Ok(build.clone()),
            None => sibling::program("rebound"),
        }
    }

    /// The program to run for the agent at this index. It lies in the same folder as the build's program `rebound`.
    pub(super) fn agent_program(&self, at: usize) -> Result<PathBuf, Failure> {
        program(self.agents[at].build.as_deref(), AGENT)
    }

    /// Stops the server at this index with SIGTERM, and starts another build's program on its data. A leader hands over
    /// its role before it ends. `None` means this build.
    pub async fn swap_server(&mut self, at: usize, build: Option<&Path>) -> Result<(), Failure> {
        end(self.servers[at].process.take().into_iter().collect()).await;
        self.servers[at].build = build.map(Path::to_owned);
        self.start_server(at, false)
    }

    /// Stops the agent at this index with SIGTERM, and starts another build's agent on its data. The agent first hands
    /// back the tasks that it has not started. `None` means this build.
    pub async fn swap_agent(&mut self, at: usize, build: Option<&Path>) -> Result<(), Failure> {
        end(self.agents[at].process.take().into_iter().collect()).await;
        self.agents[at].build = build.map(Path::to_owned);
        self.start_agent(at)
    }

    /// Number of agents in the cluster.
    pub fn count_agents(&self) -> usize {
        self.agents.len()
    }
}

/// The path of the program `name`. If `build` is set, it is the path of another build's `rebound`, and the program is
/// in the same folder. Otherwise the program is beside the running one.
fn program(build: Option<&Path>, name: &str) -> Result<PathBuf, Failure> {
    match build {
        Some(build) => Ok(build.with_file_name(name)),
        None => sibling::program(name),
    }
}

/// The path of `rebound-agent` beside this program.
pub fn agent_program() -> Result<PathBuf, Failure> {
    program(None, AGENT)
}
