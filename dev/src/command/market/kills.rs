//! Kills leaders at two stages of a launch: after its commit but before the call to the cloud, and after that call but
//! before the commit of the outcome.

use std::collections::BTreeMap;
use std::time::Duration;

use rebound_console::exit::Failure;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::cloud::{BlockedCall, LaunchStage};
use crate::local::LocalCluster;

/// Longest wait for a new leader, and for the restarted server to catch up.
const ELECTED: Duration = Duration::from_secs(20);

/// Kills the leader each time the local cloud holds back a launch call or its answer (see `cloud::trap`), and restarts
/// that server once there is a new leader.
pub async fn kill(
    cluster: &mut LocalCluster,
    held: &mut UnboundedReceiver<BlockedCall>,
    done: &mut BTreeMap<LaunchStage, u64>,
) -> Result<(), Failure> {
    while let Some(BlockedCall { moment, release }) = held.recv().await {
        let (victim, _) = cluster.leader(ELECTED).await?;
        cluster.kill_server(victim);
        drop(release);
        cluster.leader(ELECTED).await?;
        cluster.start_server(victim, false)?;
        cluster.await_caught_up(victim, ELECTED).await?;
        *done.entry(moment).or_default() += 1;
    }
    // The channel is closed, so the cloud holds back no more calls. Wait until the caller drops this future.
    std::future::pending().await
}
