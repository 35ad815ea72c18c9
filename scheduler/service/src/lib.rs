//! What each call to a server does, and who may make it. This package knows no transport: a door such as gRPC finds out
//! who calls, makes a [`CallContext`], and calls [`Service`]. The service reaches the cluster only through [`backend`].
//!
//! Each group of calls has a module, which begins with the table of its calls and their rules. The functions behind the
//! table are private, so no door can call one unchecked. Start with [`jobs`].

pub mod access;
pub mod audit_queue;
pub mod authz;
pub mod backend;
pub mod files;
pub mod fleet;
pub mod insight;
pub mod jobs;
pub mod operator;
pub mod peers;
pub mod shelf;
pub mod uploads;

mod call;
mod context;
mod error;
mod facts;
mod galleries;
mod identity;
mod intake;
mod inventory;
mod map;
mod own_visits;
mod pack_groups;
mod principal;
mod reports;
mod routes;
mod service;
mod tenant;
mod upload_memory;

pub use context::{CallContext, Claims, DEFAULT_ENVIRONMENT, Login, Principal, Scope};
pub use error::{ApiError, ErrorCode};
pub use routes::rules;
pub use service::Service;
