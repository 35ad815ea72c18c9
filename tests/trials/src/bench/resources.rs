//! The resources that each process of a run used, and the machine on which it ran.

use std::path::Path;
use std::time::Duration;

use rebound_agent_protocol::usage::{Usage, processor};
use rebound_console::exit::Failure;
use rebound_console::output::{Align, Table};
use rebound_dev::local::{LocalCluster, round};
use serde::Serialize;

use super::scrape::Scrape;

/// The machine on which a benchmark ran. Figures from different machines cannot be compared.
#[derive(Clone, Debug, Serialize)]
pub struct Machine {
    cores: usize,
    kernel: String,
    processor: String,
    /// The one-minute load average before the benchmark began: near 0 if the machine was idle.
    load_before: f64,
    data_dir: String,
}

impl Machine {
    /// Describes this machine.
    pub fn here(data_dir: &Path) -> Machine {
        let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
        let load = read("/proc/loadavg");
        Machine {
            cores: cores(),
            kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
            processor: processor(),
            load_before: load
                .split(' ')
                .next()
                .and_then(|one| one.parse().ok())
                .unwrap_or(0.0),
            data_dir: data_dir.display().to_string(),
        }
    }
}

/// Number of processors that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The role that a process has in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Leader,
    Follower,
    Agent,
    Client,
}

/// The resources that one process used during the measurement. Only peak memory covers the process's whole life.
#[derive(Clone, Debug, Serialize)]
pub struct ProcessFigures {
    name: String,
    pub role: Role,
    user_s: f64,
    system_s: f64,
    pub peak_rss_mib: f64,
    written_mib: f64,
    /// Number of synced writes of a server's store; 0 for agents and the client.
    syncs: u64,
}

/// Average processor time per task, by role and in total, in microseconds.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct PerTask {
    pub all: f64,
    pub leader: f64,
    pub followers: f64,
    pub agents: f64,
    pub client: f64,
}

/// The resource usage of the cluster's processes and of this one, at one moment.
pub struct Reading {
    processes: Vec<(String, u32, Usage, u64)>,
}

impl Reading {
    /// Reads the current resource usage of the cluster's processes and of this process.
    pub async fn now(cluster: &LocalCluster) -> Result<Reading, Failure> {
        let mut processes = Vec::new();
        for (name, id) in cluster.pids() {
            let usage =
                Usage::of(id).ok_or_else(|| Failure::failed(format!("{name} is gone: process {id}")))?;
            let syncs = match server_place(&name) {
                Some(at) => Scrape::of(cluster.http(at)).await?.syncs(),
                None => 0,
            };
            processes.push((name, id, usage, syncs));
        }
        let own = Usage::own().ok_or_else(|| Failure::failed("/proc does not tell of this process"))?;
        processes.push(("client".to_owned(), std::process::id(), own, 0));
        Ok(Reading { processes })
    }

    /// The resources that each process used from an earlier reading to this one. The peak of memory is an exception: it
    /// covers the process's whole life.
    pub fn since(&self, before: &Reading, leader: usize) -> Vec<ProcessFigures> {
        let one = |(name, id, usage, syncs): &(String, u32, Usage, u64)| {
            let earlier = before.processes.iter().find(|(_, other, ..)| other == id);
            let (used, synced) = earlier.map_or((*usage, *syncs), |(_, _, then, synced)| {
                (usage.since(then), syncs - synced)
            });
            let role = match server_place(name) {
                Some(at) if at == leader => Role::Leader,
                Some(_) => Role::Follower,
                None if name == "client" => Role::Client,
                None => Role::Agent,
            };
            ProcessFigures {
                name: name.clone(),
                role,
                user_s: seconds(used.user),
                system_s: seconds(used.system),
                peak_rss_mib: mib(used.peak_rss),
                written_mib: mib(used.written),
                syncs: synced,
            }
        };
        self.processes.iter().map(one).collect()
    }
}

fn server_place(name: &str) -> Option<usize> {
    let number: usize = name.strip_prefix("server ")?.parse().ok()?;
    number.checked_sub(1)
}

/// Divides the processes' processor time by the number of tasks.
pub fn per_task(processes: &[ProcessFigures], tasks: u64) -> PerTask {
    let of = |wanted: Option<Role>| {
        let used: f64 = processes
            .iter()
            .filter(|process| wanted.is_none_or(|role| process.role == role))
            .map(|process| process.user_s + process.system_s)
            .fold(0.0, |sum, one| sum + one);
        round(used * 1e6 / tasks.max(1) as f64, 2)
    };
    PerTask {
        all: of(None),
        leader: of(Some(Role::Leader)),
        followers: of(Some(Role::Follower)),
        agents: of(Some(Role::Agent)),
        client: of(Some(Role::Client)),
    }
}

/// The resources that processes used, as a table for people.
pub fn process_table(processes: &[ProcessFigures]) -> Table {
    let columns = [
        ("PROCESS", Align::Left),
        ("ROLE", Align::Left),
        ("USER S", Align::Right),
        ("SYSTEM S", Align::Right),
        ("PEAK RSS MIB", Align::Right),
        ("WRITTEN MIB", Align::Right),
        ("SYNCS", Align::Right),
    ];
    let mut table = Table::new(&columns);
    for one in processes {
        table.row([
            one.name.clone(),
            format!("{:?}", one.role).to_lowercase(),
            format!("{:.2}", one.user_s),
            format!("{:.2}", one.system_s),
            format!("{:.0}", one.peak_rss_mib),
            format!("{:.0}", one.written_mib),
            one.syncs.to_string(),
        ]);
    }
    table
}

/// Converts a duration to seconds, rounded to the millisecond.
pub fn seconds(time: Duration) -> f64 {
    round(time.as_secs_f64(), 3)
}

/// Converts bytes to MiB, rounded to a tenth.
pub fn mib(bytes: u64) -> f64 {
    round(bytes as f64 / f64::from(1 << 20), 1)
}
