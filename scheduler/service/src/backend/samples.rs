//! What the live map needs from a server.

use std::collections::BTreeMap;
use std::io;

use rebound_core::types::{ReplicaId, Time};
use rebound_proto::v1;

/// The server on which the map's samples are taken.
pub trait MapBackend: Send + Sync + 'static {
    /// The servers that this one cannot exchange messages with, each with the reason.
    fn out_of_reach(&self) -> BTreeMap<ReplicaId, String>;
    /// The verdict that this leader has told lately.
    fn verdict(&self, leader: ReplicaId) -> Option<v1::ClusterVerdict>;
    /// Opens the log with this name, which keeps about the last `keep` samples. What cannot be read is left out. Blocks.
    fn open(&self, name: &'static str, keep: usize) -> Box<dyn SampleLog>;
}

/// A bounded sequence of samples on this server's disk. Its methods block.
pub trait SampleLog: Send {
    /// Adds a sample, which must be later than all others, and forgets the oldest if there are too many.
    fn append(&mut self, at: Time, sample: &[u8]) -> io::Result<()>;
    /// The times of all samples, the oldest first.
    fn times(&self) -> Vec<Time>;
    /// The sample of this time.
    fn read(&self, at: Time) -> io::Result<Vec<u8>>;
}
