//! The options with which benchmarks shape their cluster.

use std::path::PathBuf;

use clap::Args;
use rebound_console::exit::Failure;
use rebound_dev::local::{DataDir, Layout};

use super::check_cluster;

/// The servers of a benchmark, and where all processes keep their data.
#[derive(Clone, Debug, Args)]
pub struct ServerArgs {
    /// Number of servers: 1, 3 or 5
    #[arg(id = "servers", long = "servers", value_name = "N", default_value_t = 3)]
    pub count: u64,
    /// Folder for the data of all processes; a temporary one if not given
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

impl ServerArgs {
    /// Opens the folder for the data.
    pub fn open_dir(&self) -> Result<DataDir, Failure> {
        DataDir::open(self.data_dir.as_ref(), "rebound-bench-")
    }
}

/// The servers and agents of a benchmark.
#[derive(Clone, Debug, Args)]
pub struct ClusterArgs {
    #[command(flatten)]
    pub servers: ServerArgs,
    /// Number of agents
    #[arg(long, value_name = "N", default_value_t = 4)]
    pub workers: u64,
    /// Tasks an agent works on at once
    #[arg(long, value_name = "N", default_value_t = 256)]
    pub slots: u32,
}

impl ClusterArgs {
    /// Checks that a cluster can have this shape.
    pub fn check(&self) -> Result<(), Failure> {
        check_cluster(self.servers.count, self.workers, self.slots)
    }

    /// A cluster of this shape, with defaults for all else.
    pub fn layout(&self) -> Layout {
        Layout {
            cluster: "bench".into(),
            servers: self.servers.count,
            workers: self.workers,
            slots: self.slots,
            ..Layout::default()
        }
    }
}
