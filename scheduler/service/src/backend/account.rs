//! The cloud account as the inventory sees it.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use rebound_core::types::MicroUsd;
use rebound_ec2::inventory::{Images, Listing};

/// The account in which the cluster buys machines.
#[async_trait]
pub trait Account: Send + Sync {
    /// Lists the account, in bounded time. `newer` has the images that the cluster uses besides the configured ones.
    async fn survey(&self, newer: Images) -> Survey;

    /// For each region in which machines can be bought: the size of a worker's disk in GiB, or 0 if it is not known.
    fn worker_disks(&self) -> Vec<u32> {
        Vec::new()
    }
}

/// What an account holds, and what this server's configuration expects of it. Empty without EC2.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub listing: Listing,
    /// The cluster's id in tags.
    pub tag: String,
    /// The cluster's regions, each with the images that its workers may run.
    pub images: Images,
    /// The buckets that the configuration names.
    pub buckets: BTreeSet<String>,
    /// On-demand prices of the listed machines and their other sizes, by region and instance type.
    pub prices: BTreeMap<(String, String), MicroUsd>,
    /// How many hours of a week the whole cluster sleeps.
    pub asleep_hours: u32,
}
