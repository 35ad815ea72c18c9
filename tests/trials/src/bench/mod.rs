//! `rebound bench`: measures servers and agents that run as real processes on loopback. `docs/reference/BENCHMARKS.md` has the
//! results and the method.

pub mod agents;
mod baseline;
pub mod cluster;
pub mod collect;
mod command;
mod customer;
pub mod drill;
pub mod failover;
pub mod fill;
mod gaps;
pub mod history;
pub mod latency;
mod level;
pub mod load;
pub mod queue;
pub mod reports;
pub mod resources;
pub mod scrape;
mod shelf_like;
mod stand_in;
pub mod throughput;
mod trace;
pub mod visits;

use std::time::Duration;

use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_dev::local::{DataDir, Layout, LocalCluster};
use rebound_scheduler::config::TlsMode;

use baseline::{WithSyncs, measured_syncs};

/// How long the cluster may take to elect a leader, or to finish all its work and become idle.
pub const QUIET_WITHIN: Duration = Duration::from_secs(120);

/// Checks that a cluster can have these numbers of servers, agents and slots.
pub fn check_cluster(servers: u64, workers: u64, slots: u32) -> Result<(), Failure> {
    if !matches!(servers, 1 | 3 | 5) {
        return Err(Failure::usage("--servers must be 1, 3 or 5").at("--servers"));
    }
    if workers == 0 || workers > 64 {
        return Err(Failure::usage("--workers must be 1 to 64").at("--workers"));
    }
    if slots == 0 || slots > rebound_core::limits::SLOTS_MAX {
        return Err(Failure::usage("--slots must be 1 to 1024").at("--slots"));
    }
    Ok(())
}

/// The TLS mode of a benchmark's processes: required if the option `--tls` is set, else off.
fn tls_mode(tls: bool) -> TlsMode {
    if tls { TlsMode::Required } else { TlsMode::Off }
}

/// Measures a new cluster in `dir`. Also measures the speed of the disk alone, before the cluster starts and after it
/// has stopped.
async fn with_syncs<F>(
    ctx: &mut Context,
    layout: &Layout,
    dir: DataDir,
    measure: impl AsyncFnOnce(&mut Context, &mut LocalCluster) -> Result<F, Failure>,
) -> Result<WithSyncs<F>, Failure> {
    let before = measured_syncs(dir.path()).await?;
    let mut cluster = LocalCluster::start(layout, dir.path()).await?;
    let figures = measure(ctx, &mut cluster).await;
    cluster.stop().await;
    let raw_syncs = [before, measured_syncs(dir.path()).await?];
    let figures = or_logs(ctx, dir, figures)?;
    Ok(WithSyncs { figures, raw_syncs })
}

/// Returns the result of a measurement. If it failed, keeps the directory with the processes' logs, and prints its
/// path.
fn or_logs<F>(ctx: &mut Context, dir: DataDir, measured: Result<F, Failure>) -> Result<F, Failure> {
    if measured.is_err() {
        let kept = dir.keep();
        ctx.out
            .note(&format!("The processes' logs are in {}", kept.display()));
    }
    measured
}
