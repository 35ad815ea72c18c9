//! Runs a cluster on this machine, for `rebound dev`, `rebound bench` and `rebound campaign`. Start with
//! [`LocalCluster`] and its [`Layout`].

mod cluster;
pub mod network;
mod port;
mod process;
mod proxy;
mod quantiles;
pub mod root;

pub use cluster::{LocalCluster, agent_program, call_failed};
pub use process::{Host, Process, bind_thread};
pub use quantiles::{Quantiles, round};

use std::net::Ipv4Addr;
use std::path::PathBuf;

use rebound_console::exit::Failure;
use rebound_scheduler::config::{
    ClockConfig, CloudConfig, LimitsConfig, LogConfig, LoggingConfig, MarketConfig, StoreConfig, TlsMode,
};

/// What a cluster on this machine consists of.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    /// The cluster's name.
    pub cluster: String,
    /// Number of servers, at least 1.
    pub servers: u64,
    /// Number of agents. Each agent is one worker.
    pub workers: u64,
    /// Photos that one agent works on at the same time.
    pub slots: u32,
    /// The recogniser that agents offer besides `noop`: the folder that holds all recognisers, and this recogniser's
    /// name.
    pub recogniser: Option<(PathBuf, String)>,
    /// More command-line options for each agent.
    pub agent_flags: Vec<String>,
    /// How the servers keep their Raft log.
    pub log: LogConfig,
    /// The servers' settings for RocksDB.
    pub store: StoreConfig,
    /// The limits in the servers' configuration.
    pub limits: LimitsConfig,
    /// What the servers write to their logs, and in which format.
    pub logging: LoggingConfig,
    /// The cloud that the servers buy machines in.
    pub cloud: CloudConfig,
    /// What the servers know in advance about the cloud's market, such as on-demand prices.
    pub market: MarketConfig,
    /// The wall clock that the servers use; none for the system's clock.
    pub clock: Option<ClockConfig>,
    /// Whether connections are encrypted. The certificate authority is made for this cluster, and is kept with its
    /// data.
    pub tls: TlsMode,
    /// Whether the servers have the HTTP API and the pages, without TLS. Servers of earlier builds refuse the setting.
    pub web: bool,
    /// Whether agents reach the servers through proxies in this process. The proxies can hold back what agents send.
    pub proxies: bool,
    /// Where each server's process runs, such as its network namespace, in the order of the servers. Servers without an
    /// entry get the default: directly on this machine.
    pub server_hosts: Vec<Host>,
    /// Where each agent's process runs, such as its network namespace, in the order of the agents. Agents without an
    /// entry get the default: directly on this machine.
    pub agent_hosts: Vec<Host>,
    /// The IP address of this process, where agents reach its proxies if `proxies` is set. None means loopback.
    pub own: Option<Ipv4Addr>,
}

/// The folder for all data of a cluster. A temporary folder is deleted when this value is dropped.
pub struct DataDir {
    path: PathBuf,
    temporary: Option<tempfile::TempDir>,
}

impl DataDir {
    /// Opens the folder that the user named, creating it if necessary, or a temporary one. Refuses a folder with the
    /// data of an earlier run.
    pub fn open(named: Option<&PathBuf>, prefix: &str) -> Result<DataDir, Failure> {
        let wrong = |why: String| Failure::usage(why).at("--data-dir");
        let Some(path) = named else {
            let dir = tempfile::Builder::new().prefix(prefix).tempdir();
            let dir = dir.map_err(|error| Failure::failed(format!("no temporary folder: {error}")))?;
            return Ok(DataDir {
                path: dir.path().to_owned(),
                temporary: Some(dir),
            });
        };
        if path.join("server-1").exists() {
            return Err(wrong(format!(
                "{} has the data of an earlier run; name another folder",
                path.display()
            )));
        }
        std::fs::create_dir_all(path).map_err(|error| wrong(error.to_string()))?;
        let path = path.canonicalize().map_err(|error| wrong(error.to_string()))?;
        Ok(DataDir {
            path,
            temporary: None,
        })
    }

    /// The path of the data folder.
    pub fn path(&self) -> &std::path::Path {
        &self.path
    }

    /// Keeps the data folder even if it is a temporary one, and returns its path.
    pub fn keep(self) -> PathBuf {
        match self.temporary {
            Some(dir) => dir.keep(),
            None => self.path,
        }
    }
}

/// The flag that lets a worker on the user's own machine read all her buckets, unless she has chosen its URLs.
pub(crate) fn allow_buckets() -> Option<String> {
    std::env::var_os("REBOUND_ALLOW_URL")
        .is_none()
        .then(|| "--allow-url=s3://*/".to_owned())
}
