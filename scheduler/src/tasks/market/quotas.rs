//! Keeps the account's quotas of vCPUs current.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rebound_core::plan::quota::VcpuQuota;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::drivers::cloud::Cloud;

/// The pause between two readings.
const EVERY: Duration = Duration::from_secs(300);
/// A quota that could not be read for this long is forgotten, since it may have been raised.
const KEPT: Duration = Duration::from_secs(3_600);
/// How long the first purchase waits for the first reading.
const FIRST_WITHIN: Duration = Duration::from_secs(5);

/// Reads the quotas until the receiver is dropped. Returns when the first reading is there, or overdue.
pub async fn watch(cloud: Arc<dyn Cloud>) -> watch::Receiver<Vec<VcpuQuota>> {
    let (tell, mut told) = watch::channel(Vec::new());
    tokio::spawn(async move {
        let mut known = BTreeMap::new();
        loop {
            for read in cloud.quotas().await {
                match read {
                    Ok(quota) => drop(known.insert(quota.id.clone(), (quota, Instant::now()))),
                    Err(why) => tracing::warn!(
                        why,
                        "quotas of vCPUs cannot be read; the cluster learns them from refusals"
                    ),
                }
            }
            known.retain(|_, (_, read)| read.elapsed() < KEPT);
            tell.send_replace(known.values().map(|(quota, _)| quota.clone()).collect());
            if timeout(EVERY, tell.closed()).await.is_ok() {
                return;
            }
        }
    });
    // A later reading still arrives.
    let _ = timeout(FIRST_WITHIN, told.changed()).await;
    told
}
