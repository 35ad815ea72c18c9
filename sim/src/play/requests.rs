//! Counts the requests that AWS bills for photos that come through S3 and its queue. Start with [`Requests::add`].

use rebound_core::types::SECOND;
use serde::Serialize;

/// Most messages in one call to SQS.
const BATCH: u64 = 10;
/// How long the leader's call waits at an empty queue, in µs.
const POLL: u64 = 20 * SECOND;

/// Billed requests by their kind. Those for backups, reports and metrics are not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Requests {
    /// One for each photo, by its sender.
    pub s3_writes: u64,
    /// One for each photo that a worker began. A photo that was cut off is read again.
    pub s3_reads: u64,
    /// S3's notices, and the leader's calls that receive and delete them.
    pub sqs: u64,
}

impl Requests {
    /// Counts photos whose notices come together, after the queue was empty for `quiet` µs.
    pub(super) fn add(&mut self, photos: u64, quiet: u64) {
        self.s3_writes += photos;
        self.sqs += photos + 2 * photos.div_ceil(BATCH) + quiet / POLL;
    }

    /// Their price in us-east-1, in millionths of USD. By AWS's price lists, a million writes cost 5 USD, and a million
    /// of the others 0.40.
    pub fn micro_usd(&self) -> u64 {
        5 * self.s3_writes + (self.s3_reads + self.sqs) * 2 / 5
    }
}
