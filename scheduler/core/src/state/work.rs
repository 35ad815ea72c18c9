//! Jobs, which workers hold their tasks, and how the tasks end; also documents and visits. Start with [`jobs::Job`] and
//! [`runs::Runs`]. `sessions` handles workers that join, drain, leave or are lost.

pub(crate) mod assignment;
pub mod bulk;
pub mod documents;
pub(crate) mod expiry;
pub(crate) mod jobs;
pub(crate) mod keys;
pub(crate) mod memory;
pub(crate) mod outcomes;
pub(crate) mod overdue;
pub mod past;
pub(crate) mod reassignment;
pub mod recognisers;
pub(crate) mod requests;
pub(crate) mod resume;
pub(crate) mod retries;
pub(crate) mod runs;
pub(crate) mod sessions;
pub(crate) mod specs;
pub mod uploads;
pub mod visits;
mod waiting;
pub(crate) mod worker_load;
pub(crate) mod workers;
