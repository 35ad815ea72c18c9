//! TLS between Rebound's servers, workers and clients. It answers two questions: is the other end part of this
//! cluster, and who is it?
//!
//! - [`Name`] says who a certificate belongs to.
//! - [`Authority`] signs certificates. Each server holds a copy of it, unless an authority outside the cluster signs
//!   everything.
//! - [`Credentials`] are what one process needs: its certificate and key, and the authorities that it trusts.
//! - [`Live`] holds credentials that can be replaced while the process runs.
//! - [`connect()`] and [`accept()`] make connections. [`Proof`] says what the other end has proved about itself.

mod accept;
mod authority;
mod certificate;
#[cfg(feature = "grpc")]
mod connect;
mod credentials;
mod crypto;
#[cfg(feature = "grpc")]
mod enrol;
mod files;
mod invitation;
mod live;
mod name;
#[cfg(feature = "grpc")]
mod proxy;
mod stream;

pub use accept::{Proof, Protocol, accept};
pub use authority::{Authority, Request, SignError};
pub use certificate::{Certificate, REPLACED, Refusal, expiry, fingerprint};
#[cfg(feature = "grpc")]
pub use connect::{Security, connect, connect_with_progress, is_distrust};
pub use credentials::{Credentials, CredentialsError, Trust};
pub use crypto::{crypto_provider, install_crypto_provider, server_crypto_provider};
#[cfg(feature = "grpc")]
pub use enrol::{EnrolError, Enrolled, WorkerClaims, enrol, renew, root_cause};
pub use files::write as write_private;
pub use invitation::{EC2, Invitation, InvitationError, SERVER_SECRET_LASTS_MAX};
pub use live::Live;
pub use name::{Name, NameError, Role, Who};
#[cfg(feature = "grpc")]
pub use proxy::bypass_proxy;
pub use stream::Stream;
