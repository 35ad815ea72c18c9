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

mod answers;
mod call;
mod catalogues;
mod context;
mod daily;
mod deliveries;
mod documents;
mod duties;
mod error;
mod facts;
mod galleries;
mod identity;
mod intake;
mod inventory;
mod map;
mod own_visits;
mod pack_groups;
mod pauses;
mod pictures;
mod principal;
mod reports;
mod results;
mod revisions;
mod routes;
mod service;
mod tenant;
mod threads;
mod upload_memory;
mod webhooks;

pub use context::{CallContext, Claims, DEFAULT_ENVIRONMENT, Login, Principal, Scope};
pub use error::{ApiError, ErrorCode};
pub use routes::rules;
pub use service::Service;
