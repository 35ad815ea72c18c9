//! What each call to a server does, and who may make it. This package knows no transport: a door such as gRPC finds out
//! who calls, makes a [`CallContext`], and calls [`Service`]. The service reaches the cluster only through [`backend`].
//!
//! Each group of calls has a module, which begins with the table of its calls and their rules. The functions behind the
//! table are private, so no door can call one unchecked. Start with [`jobs`].
//!
//! An [`Application`](application::Application) stands on this package, and adds calls of its own.

pub mod access;
pub mod application;
pub mod audit_queue;
pub mod authz;
pub mod backend;
pub mod daily;
pub mod destinations;
pub mod documents;
pub mod files;
pub mod fleet;
pub mod jobs;
pub mod messages;
pub mod operator;
pub mod pauses;
pub mod peers;
pub mod running_logs;
pub mod webhooks;
pub mod worker_logs;
pub mod worker_starts;

mod accounts;
mod call;
mod context;
mod error;
mod identity;
mod intake;
mod inventory;
mod map;
mod own_visits;
mod principal;
mod providers;
pub mod recognisers;
mod routes;
mod service;
mod tenant;
mod upkeep;

pub use call::{Call, Group, Row};
pub use context::{CallContext, Claims, DEFAULT_ENVIRONMENT, Login, PROBE_ENVIRONMENT, Principal, Scope};
pub use error::{ApiError, ErrorCode};
pub use routes::{Calls, SERVED_BY_DOORS, rows};
pub use service::Service;
