//! The pure core of Rebound: the replicated state, the commands of the log, the planner, and the replica that connects
//! them to raft. It reads no clock, does no I/O and keeps no floating point in the state. Only raft draws random
//! numbers, for election timeouts.
//!
//! Start with two types: [`replica::Replica`], which takes inputs and returns what the driver must do, and
//! [`state::State`], whose `apply` executes every entry of the log.
//!
//! Imports go one way: `replica` uses `query`, `query` uses `leader`, `leader` uses `plan`, and all use `state` and
//! `command`, which use none of them.
//!
//! | module | what is in it |
//! |---|---|
//! | [`command`], [`event`], [`reply`] | the log's entries, the facts that follow from them, and their answers |
//! | [`state`] | the replicated state: work, fleet, cluster |
//! | [`query`], [`write`](mod@write) | what callers can read and change, each with the type of its answer |
//! | [`request`] | both on their way to a replica and back |
//! | [`replica`] | one replica: raft, queues of requests, snapshots, effects |
//! | [`leader`] | what a leader keeps besides the state |
//! | [`plan`] | what a leader decides, as one pure function of an observation: placement, buying |
//! | [`policy`] | the operator's policy for buying machines |
//! | [`place`] | where the URI of a photo leads, however it is spelt |
//! | [`records`] | the format of records on disk and in the log |
//! | [`verdict`] | whether the cluster needs a person, for all kinds of monitoring |
//! | [`codec`] | conversion between the wire format and the domain types |

pub mod cloud;
pub mod codec;
pub mod command;
pub mod event;
pub mod leader;
pub mod limits;
mod money;
pub mod place;
pub mod plan;
pub mod policy;
pub mod query;
pub mod records;
pub mod replica;
pub mod reply;
pub mod request;
pub mod share;
pub mod state;
pub mod types;
pub mod validate;
pub mod verdict;
pub mod version;
pub mod write;
