//! What a program needs to drive a recogniser's process. The agent uses it, and so do the commands that score
//! recognisers, which therefore need not link the agent.
//!
//! - [`manifest`]: a recogniser's folder and its manifest
//! - [`frame`]: requests and replies on the process's stdin and stdout
//! - [`gallery`]: the descriptors of the pictures with which a recogniser compares packs
//! - [`layer`]: the archives in which a pushed version travels
//! - [`version`]: the folders of an unpacked version
//! - [`process`]: drives a recogniser's process from blocking code
//! - [`usage`]: the processor time and memory that a process has used

pub mod frame;
pub mod gallery;
pub mod layer;
pub mod manifest;
pub mod process;
pub mod usage;
pub mod version;
