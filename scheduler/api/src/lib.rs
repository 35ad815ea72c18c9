//! The public JSON of Rebound: one view for each thing that a server tells, made from the protocol's messages.
//!
//! Every door that speaks JSON uses these views, so that programs see the same shapes everywhere. A view has names
//! instead of enum numbers, times in RFC 3339, money in dollars and digests in hex. Programs rely on its fields: add
//! new ones, but do not rename or remove any. [`sentences`] has the explanations that doors share.

pub mod access;
pub mod answers;
pub mod audit;
pub mod bill;
mod clean;
pub mod cluster;
pub mod corrections;
pub mod costs;
pub mod daily;
pub mod decisions;
pub mod fleet;
pub mod inventory;
pub mod jobs;
pub mod map;
pub mod policy;
pub mod pools;
pub mod quotes;
pub mod recognisers;
pub mod rolls;
pub mod sentences;
pub mod settings;
pub mod text;
pub mod uploads;
pub mod visits;
pub mod workers;
