//! Measures recognition by a random sample that people review.
//!
//! A [`Batch`] draws from a day's visits into its [`Sample`]. A [`Census`] finds the draws that count in a period. It
//! gives the [`Queue`] for the reviewer, and the [`Tally`] from which a scan gets the [`Estimate`] of each figure.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::InsightError;

mod batch;
mod census;
mod estimate;
mod mistakes;
mod queue;
mod sample;
pub mod table;
#[cfg(test)]
mod tests;

pub use batch::{Batch, Frame, restore_names};
pub use census::{Census, Tally};
pub use estimate::{Estimate, Status};
pub use mistakes::{Help, Mistake};
pub use queue::Queue;
pub use sample::{Crop, Draw, DrawId, Sample, Verdict};

/// Makes the file of a [`Sample`], [`Frame`] or [`Tally`]. It is compressed JSON, so that fields can be added.
pub fn encode(value: &impl Serialize) -> Result<Vec<u8>, InsightError> {
    let json = serde_json::to_vec(value).map_err(InsightError::unwritable)?;
    zstd::encode_all(&json[..], 0).map_err(InsightError::unwritable)
}

/// Reads what [`encode`] has made.
pub fn decode<T: DeserializeOwned>(file: &[u8]) -> Result<T, InsightError> {
    let json = zstd::decode_all(file).map_err(InsightError::unreadable)?;
    serde_json::from_slice(&json).map_err(InsightError::unreadable)
}
