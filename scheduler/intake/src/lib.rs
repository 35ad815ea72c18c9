//! Turns photos that a queue announces into jobs, usually one for each visit (a folder of photos).
//!
//! [`notice`] parses messages, [`batcher`] decides what to ask of the cluster, and [`machine`] tracks each message
//! until it can be deleted. All of this is pure: a driver supplies messages, answers and the time.

pub mod batcher;
pub mod machine;
pub mod names;
pub mod notice;
