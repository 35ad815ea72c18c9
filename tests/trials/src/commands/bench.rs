//! `rebound bench`: how fast a cluster of real processes is on this machine.

use clap::Subcommand;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};

use crate::bench::agents::{self, AgentsArgs};
use crate::bench::failover::{self, FailoverArgs};
use crate::bench::history::{self, HistoryArgs};
use crate::bench::latency::{self, LatencyArgs};
use crate::bench::queue::{self, QueueArgs};
use crate::bench::reports::{self, ReportsArgs};
use crate::bench::throughput::{self, ThroughputArgs};
use crate::bench::visits::{self, VisitsArgs};

/// How fast a cluster of real processes is on this machine.
#[derive(Debug, Subcommand)]
pub enum BenchCommand {
    /// Tasks a second through servers and workers that do nothing else, every result read back and compared
    Throughput(ThroughputArgs),
    /// One small job at a time on an idle cluster, compared with one replicated commit
    Latency(LatencyArgs),
    /// A long queue: its memory, rates with a short and a long queue, restarts
    Queue(QueueArgs),
    /// Many ended jobs: a server's memory, its start after a kill, and catching up after a power cut
    History(HistoryArgs),
    /// The leader killed again and again: how long no writes are taken, and whether anything is lost
    Failover(FailoverArgs),
    /// How soon a new agent does its first photo, and how soon many agents reconnect after the leader is killed
    Agents(AgentsArgs),
    /// Reports of shelf visits: one alone, and many that are due at the same moment
    Reports(ReportsArgs),
    /// Months of shelf visits: a server's memory, its start, and a rep's and a store's list
    Visits(VisitsArgs),
}

/// Runs one of the benchmarks.
pub async fn run(ctx: &mut Context, command: BenchCommand) -> Result<Exit, Failure> {
    match command {
        BenchCommand::Throughput(args) => throughput::run(ctx, args).await,
        BenchCommand::Latency(args) => latency::run(ctx, args).await,
        BenchCommand::Queue(args) => queue::run(ctx, args).await,
        BenchCommand::History(args) => history::run(ctx, args).await,
        BenchCommand::Failover(args) => failover::run(ctx, args).await,
        BenchCommand::Agents(args) => agents::run(ctx, args).await,
        BenchCommand::Reports(args) => reports::run(ctx, args).await,
        BenchCommand::Visits(args) => visits::run(ctx, args).await,
    }
}
