//! A Rebound server: the drivers around the pure core (`rebound-core`). One task owns the replica ([`node`]), one
//! thread writes the disk ([`store`]), and peers, clients and agents connect over gRPC ([`peers`], [`api`]).
//!
//! Start with [`server::main`], which runs a whole server.

pub mod access;
pub mod api;
pub mod backup;
pub mod cloud;
pub mod config;
pub mod entrance;
pub mod figures;
pub mod files;
pub mod flight;
pub mod galleries;
pub mod gate;
pub mod http;
pub mod intake;
mod join;
mod listen;
pub mod market;
pub mod node;
mod notes;
mod notices;
pub mod offline;
pub mod peers;
pub mod relay;
pub mod reports;
pub mod restore;
pub mod roster;
pub mod secure;
pub mod server;
pub mod store;
pub mod telemetry;

pub use config::{Config, ConfigError};
pub use server::{End, RunningServer, Server, Start, StartError};
