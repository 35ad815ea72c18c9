//! What the backups and the scrub keep in the cluster's state, so that the next leader knows it. Start with [`Upkeep`].

use std::collections::BTreeMap;

use async_trait::async_trait;
use rebound_core::types::Time;
use serde::{Deserialize, Serialize};

use super::NodeError;

/// The places to which the cluster has promised its backups, by their [`key`].
pub type Promises = BTreeMap<String, Promise>;

/// What the cluster knows of a place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promise {
    /// The number that the cluster has left there.
    pub identity: u64,
    /// While backups fail: the latest time that the place could restore.
    pub stuck_at: Option<Time>,
}

/// A place's URL without a slash at its end.
pub fn key(url: &str) -> &str {
    url.trim_end_matches('/')
}

/// An edit of the promises. It runs again if somebody else has changed them meanwhile.
pub type Change<'a> = &'a (dyn Fn(&mut Promises) + Sync);

/// The service implements this. This server must lead.
#[async_trait]
pub trait Upkeep: Send + Sync {
    /// The cluster's time.
    async fn cluster_time(&self) -> Result<Time, NodeError>;
    /// Changes the promises, writes them if that made a difference, and returns them.
    async fn change_promises(&self, change: Change<'_>) -> Result<Promises, NodeError>;
    /// How far the scrub of the file store has come; `None` if that is unknown.
    async fn scrub_progress(&self) -> Result<Option<serde_json::Value>, NodeError>;
    /// Replaces it.
    async fn save_scrub_progress(&self, json: Vec<u8>) -> Result<(), NodeError>;
}
