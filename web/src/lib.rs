//! The HTTP API and the web pages.
//!
//! This door knows no rule and touches no state. A handler in `routes` takes a [`Caller`] and makes the cluster's own
//! RPCs with it. They pass the same guard as calls over gRPC. A server makes a [`Web`] and calls [`Listener::serve`].
//! An application adds its own routes as a [`Site`].

use std::sync::Arc;

use rebound_core::types::ReplicaId;
use tokio::sync::watch;

mod acme;
mod body;
mod caller;
mod certificate;
mod channel;
mod config;
mod extract;
mod gzip;
pub mod headers;
pub mod links;
mod listener;
mod middleware;
mod openapi;
mod pages;
mod problem;
mod routes;
mod site;
pub mod sse;
mod streams;
pub mod time;

// `middleware` turns the rejections of these extractors into problems.
pub use acme::Acme;
pub use axum::Json;
pub use axum::extract::{Path, Query};
pub use caller::{Anybody, Caller};
pub use channel::{Channel, ClientAddress};
pub use config::Config;
pub use extract::{Paging, Wait, check_photo_url};
pub use gzip::gzip_json;
pub use listener::Listener;
pub use pages::PageFiles;
pub use problem::{Problem, refusal};
pub use site::Site;

/// Routes together with their description in OpenAPI.
pub type Routes = utoipa_axum::router::OpenApiRouter<Web>;

/// What the routes of one server share.
#[derive(Clone)]
pub struct Web {
    /// The section `[web]` of the server's configuration.
    pub config: Arc<Config>,
    /// The application's routes, and the pages.
    pub site: Site,
    /// The server's gRPC services for clients, each behind its guard and forwarder.
    pub services: tonic::service::Routes,
    /// This server's id.
    pub server: ReplicaId,
    /// The leader, as far as this server knows.
    pub leader: watch::Receiver<Option<ReplicaId>>,
    /// True once the server is about to stop; see [`Config::drain_s`].
    pub is_draining: watch::Receiver<bool>,
    /// The server's public certificate, with [`Config::acme`].
    pub acme: Option<Arc<Acme>>,
}
