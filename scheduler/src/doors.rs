//! The ways into a server. A door finds out who calls, and translates between its transport and `rebound-service`.

pub mod authn;
pub mod conn_limits;
pub mod grpc;
pub mod http;
pub mod middleware;
pub mod queues;
pub mod web;
