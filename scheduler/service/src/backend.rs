//! What the service needs from a server: traits that the node and the drivers implement, and the types that cross them.
//! Nothing here knows the calls.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use bytes::Bytes;
pub use rebound_api::bill::Setup;
use rebound_core::state::{LimitUse, Member};
use rebound_core::types::ReplicaId;
use rebound_proto::v1;
use rebound_tls::Authority;

pub use crate::error::{ApiError, ErrorCode, overloaded};

mod account;
mod daily;
mod files;
pub mod incidents;
mod kept;
mod node;
mod people;
mod rolling;
mod samples;
pub(crate) mod tickets;
pub mod upkeep;
pub(crate) mod users;

pub use account::{Account, Survey};
pub use daily::{DailySettings, Recipient};
pub use files::{
    DIGESTS_MAX, Digest, FILE_BYTES_MAX, FileError, FileStore, FileUsage, Name, Parts, SHARDS, Spool,
    UPLOADS_FOLDER, UploadFates, UsedFiles,
};
pub use kept::{AuditPage, KeptRecords, Load, LoadError, PhotoList, ResultsPage, Revision, TaskRecords};
pub use node::{Backup, Consistency, Loader, Node, NodeError, NodeStatus, Origin, ReportWork};
pub use people::People;
pub use rebound_oidc as oidc;
pub use rolling::Rolling;
pub use samples::{MapBackend, SampleLog};
pub use users::{PlayedClock, Users, role_of};

/// Name and environment of the first admin, who gets a certificate before the cluster has a log.
pub const FIRST_ADMIN: (&str, &str) = ("root", "default");
/// How long the certificates of servers and of the first admin are valid.
pub const SERVER_CERTIFICATE_LASTS: Duration = Duration::from_secs(30 * 86_400);

/// All that a [`Service`](crate::Service) stands on.
pub struct Backend {
    pub node: Arc<dyn Node>,
    pub host: Arc<dyn Host>,
    /// `None` if this server cannot roll its cluster.
    pub rolling: Option<Arc<dyn Rolling>>,
    pub files: Arc<dyn FileStore>,
    pub account: Arc<dyn Account>,
    pub receivers: Arc<dyn Receivers>,
    /// The way to providers of OpenID Connect.
    pub providers: Arc<dyn oidc::Transport>,
    pub users: Users,
}

/// The server on which the service runs: what it knows of its cluster, its credentials, files, clock and threads.
#[async_trait]
pub trait Host: Send + Sync {
    /// This server's id.
    fn id(&self) -> ReplicaId;
    /// The cluster's id.
    fn cluster(&self) -> &str;
    /// The cluster that certificates name. After a restore that kept the authority, it is the old cluster.
    fn certificate_cluster(&self) -> String;
    /// The name of the build that this server runs.
    fn build_name(&self) -> &str;
    /// All members of the cluster.
    fn members(&self) -> BTreeMap<ReplicaId, Member>;
    /// The address at which clients reach a server; empty if the server is unknown.
    fn client_address(&self, id: ReplicaId) -> String;
    /// Where browsers reach the cluster, without a slash at the end; empty if this server has no web listener.
    fn web_url(&self) -> String;
    /// The cloud's region that has the file store; empty if the cluster buys in none.
    fn store_region(&self) -> &str;
    /// What the cluster pays for besides its workers.
    fn billed(&self) -> Setup;
    /// The servers whose state differed from this one's at the same log entry.
    fn differs_from(&self) -> Vec<ReplicaId>;
    /// Checks the address of a server: without TLS, it must be a loopback address.
    fn check_address(&self, address: &str) -> Result<(), String>;
    /// The authority with which this server signs; `None` without TLS, or if an external one signs everything.
    fn authority(&self) -> Option<Arc<Authority>>;
    /// The certificates of the authorities that this server trusts, in DER.
    fn trusted_authorities(&self) -> Vec<Bytes>;
    /// Until when this server's certificate is valid, in µs since 1970; 0 without one.
    fn certificate_until_us(&self) -> u64;
    /// How the automatic backups are doing; `None` unless this server saves some.
    fn backups(&self) -> Option<BackupHealth>;
    /// The alarms of all servers, with those for the limits of the `state`. The worst come first.
    fn alarms(&self, state: &[LimitUse]) -> Vec<v1::Alarm>;
    /// This server's settings and last log lines, without secrets.
    fn diagnosis(&self) -> v1::DiagnoseReply;
    /// True if a server has connected with its certificate.
    fn has_joined(&self, id: ReplicaId) -> bool;
    /// The files of this server's flight recordings, the oldest first. Blocks.
    fn flights(&self) -> io::Result<Vec<PathBuf>>;
    /// The wall clock, in µs since 1970. Pauses and time limits use tokio's clock.
    fn wall_us(&self) -> u64;
    /// A random number for what is no secret.
    fn random(&self) -> u32;
    /// How many computations can run at once; at least 1.
    fn processors(&self) -> usize;
    /// Runs a computation on another thread. It waits for nothing, so a simulation may run it in place.
    fn compute(&self, work: Box<dyn FnOnce() + Send>);
    /// Passes a command on to the leader. Fills in the request's `hello`.
    async fn write_at(
        &self,
        leader: ReplicaId,
        request: v1::WriteRequest,
    ) -> Result<v1::WriteReply, ApiError>;
}

/// Runs long work on another thread, and returns its result.
pub(crate) async fn compute<T: Send + 'static>(
    host: &dyn Host,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, NodeError> {
    let (send, done) = tokio::sync::oneshot::channel();
    host.compute(Box::new(move || drop(send.send(work()))));
    done.await
        .map_err(|_| rebound_core::reply::RequestError::Unknown.into())
}

/// How the automatic backups are doing.
#[derive(Clone, Debug, Default)]
pub struct BackupHealth {
    /// The promised places that this server's settings lack.
    pub dropped: Vec<String>,
    /// The places that are empty, or are others than the cluster knows.
    pub replaced: Vec<String>,
    /// The age of the newest state that all places have.
    pub lag: Duration,
    /// A sentence for each failed test restore, and for each step that keeps failing.
    pub failures: Vec<String>,
}

/// Where this server may send reports and results. Errors are messages for people.
#[async_trait]
pub trait Receivers: Send + Sync {
    /// True if all reports are copied to a bucket, whether or not their environment has a webhook.
    fn has_bucket(&self) -> bool;
    /// Copies a report to this path in the cluster's folder of the bucket, if there is one. Never overwrites an object:
    /// if the path has another report, this one goes beside it.
    async fn copy(&self, path: &str, json: &[u8]) -> Result<(), SendError>;
    /// Like [`Receivers::copy`], but overwrites the object.
    async fn replace(&self, path: &str, content: &[u8]) -> Result<(), SendError>;
    /// Checks that a job's destination takes files, by writing an empty one and deleting it.
    async fn check_destination(&self, destination: &str) -> Result<(), SendError>;
    /// Writes a whole file below a job's destination, in the place of any that has this path.
    async fn write(&self, destination: &str, path: &str, content: Bytes) -> Result<(), SendError>;
    /// The settings of daily reports; `None` if this server makes none.
    fn daily(&self) -> Option<&DailySettings>;
    /// Publishes a message to an SNS topic.
    async fn publish(&self, topic: &str, subject: &str, text: &str) -> Result<(), SendError>;
    /// Checks that a webhook may have this address.
    fn check(&self, url: &str) -> Result<(), String>;
    /// Posts JSON to a webhook, and returns the answer. It is an error unless its status is 200 to 299.
    async fn post(
        &self,
        url: &str,
        headers: Vec<(&'static str, String)>,
        json: Vec<u8>,
    ) -> Result<String, SendError>;
}

/// Why a receiver does not have a report.
#[derive(Clone, Debug, Default)]
pub struct SendError {
    /// What went wrong, in words that hold no secret.
    pub why: String,
    /// What the receiver said; may be empty. It may quote a webhook's URL.
    pub detail: String,
    /// True if the receiver wants no more calls.
    pub is_gone: bool,
    /// How long the receiver asks to be left alone.
    pub retry_after: Duration,
}

impl From<String> for SendError {
    fn from(why: String) -> SendError {
        SendError {
            why,
            ..SendError::default()
        }
    }
}

impl std::fmt::Display for SendError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let colon = if self.detail.is_empty() { "" } else { ": " };
        write!(f, "{}{colon}{}", self.why, self.detail)
    }
}

/// The system's wall clock, in µs since 1970. The service uses it only for credentials, which must agree with TLS, and
/// otherwise [`Host::wall_us`].
pub fn wall_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_micros() as u64)
}
