//! The node, which owns the replica. A request's type fixes the type of its answer: see `read`, `load` and `write` of
//! [`Node`].

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use rebound_core::limits::REQUEST_TIMEOUT;
use rebound_core::query::{Freshness, Query};
use rebound_core::replica::{Answer, DocumentTask, Mismatch, Request, Status};
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::types::{Caller, JobId, ReplicaId, TraceId};
use rebound_core::write::Write;
use rebound_proto::v1;
use tokio::sync::{mpsc, oneshot};

use super::kept::{KeptRecords, Load, LoadError};
use crate::error::{ApiError, ErrorCode};

/// Who sends a request to the node, and how long they wait.
#[derive(Clone, Debug)]
pub struct Origin {
    pub by: Caller,
    /// True if the caller sees only its own environment.
    pub is_tenant: bool,
    pub trace: TraceId,
    pub timeout: Duration,
}

impl Origin {
    /// A request that this server makes itself, with the default time limit.
    pub fn internal(environment: &str, actor: &str) -> Origin {
        Origin {
            by: Caller {
                environment: environment.to_owned(),
                actor: actor.to_owned(),
                from: String::new(),
            },
            is_tenant: false,
            trace: TraceId(rand::random()),
            timeout: Duration::from_micros(REQUEST_TIMEOUT),
        }
    }
}

/// How current the answer to a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// The leader answers, after a majority has confirmed that it leads.
    Current,
    /// Any server answers, from the entries that it has applied.
    Stale,
}

impl Consistency {
    fn request(self, query: impl Query) -> Request {
        match self {
            Consistency::Current => Request::read(query),
            Consistency::Stale => Request::stale(query),
        }
    }
}

/// Why a request to the node has no answer.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Refused(#[from] RequestError),
    /// A record or a document is damaged. Asking again does not help.
    #[error("{0}")]
    Unreadable(String),
    /// The core has a bug.
    #[error(transparent)]
    Mismatch(#[from] Mismatch),
}

impl NodeError {
    /// The rule that the request breaks, if that is the error.
    pub fn rejection(&self) -> Option<&CommandError> {
        match self {
            NodeError::Refused(RequestError::Rejected(why)) => Some(why),
            _ => None,
        }
    }

    /// True if somebody else has written the document meanwhile.
    pub fn is_changed(&self) -> bool {
        matches!(self.rejection(), Some(CommandError::Changed { .. }))
    }
}

impl From<CommandError> for NodeError {
    fn from(rejected: CommandError) -> NodeError {
        RequestError::Rejected(rejected).into()
    }
}

impl From<NodeError> for ApiError {
    fn from(error: NodeError) -> ApiError {
        let code = match error {
            NodeError::Refused(refused) => return refused.into(),
            NodeError::Unreadable(_) => ErrorCode::DataLoss,
            NodeError::Mismatch(_) => ErrorCode::Internal,
        };
        tracing::error!(%error, "a request has no answer");
        ApiError::new(code, error.to_string())
    }
}

/// For the server's own work, which is repeated if its outcome is unknown.
impl From<NodeError> for RequestError {
    fn from(error: NodeError) -> RequestError {
        if let NodeError::Refused(refused) = error {
            return refused;
        }
        tracing::error!(%error, "a request has no answer");
        RequestError::Unknown
    }
}

/// Reads from the disk what the replica's answer names.
pub type Loader = Box<dyn FnOnce(Answer, &dyn KeptRecords) + Send + Sync>;

/// The way to this server's replica.
#[async_trait]
pub trait Node: Send + Sync {
    /// Sends a request to the replica, and waits for the answer.
    async fn ask(&self, origin: Origin, request: Request) -> Result<Answer, RequestError>;
    /// Like [`Node::ask`], but gives the answer to `loader`, on a thread that may block, once the disk has all that the
    /// answer names.
    async fn ask_and_load(
        &self,
        origin: Origin,
        request: Request,
        loader: Loader,
    ) -> Result<(), RequestError>;
    /// This server's status, as last published.
    fn status(&self) -> NodeStatus;
    /// The leader that this server knows. That is this server itself only once it is ready to lead.
    fn leader(&self) -> Option<ReplicaId>;
    /// Starts a backup of this server's current state; `None` when the server is stopping.
    async fn backup(&self) -> Option<Backup>;
}

impl dyn Node {
    /// Has a change committed and applied.
    pub async fn write<W: Write>(&self, origin: Origin, write: W) -> Result<W::Output, NodeError> {
        Ok(W::output(self.ask(origin, write.into_request()).await?)?)
    }

    /// Reads the state. A stale answer comes with its freshness.
    pub async fn read<Q: Query>(
        &self,
        origin: Origin,
        consistency: Consistency,
        query: Q,
    ) -> Result<(Q::Output, Option<Freshness>), NodeError> {
        output::<Q>(self.ask(origin, consistency.request(query)).await?)
    }

    /// Like `read`, and then reads from the disk the records that the answer names.
    pub async fn load<Q: Query<Output: Load>>(
        &self,
        origin: Origin,
        consistency: Consistency,
        query: Q,
    ) -> Result<(<Q::Output as Load>::Loaded, Option<Freshness>), NodeError> {
        let (send, loaded) = oneshot::channel();
        let loader: Loader = Box::new(move |answer, records| {
            let read =
                output::<Q>(answer).and_then(|(named, freshness)| Ok((named.load(records)?, freshness)));
            // The caller may have given up.
            let _ = send.send(read);
        });
        self.ask_and_load(origin, consistency.request(query), loader)
            .await?;
        loaded.await.map_err(|_| RequestError::Unknown)?
    }
}

impl From<LoadError> for NodeError {
    fn from(error: LoadError) -> NodeError {
        match error {
            LoadError::JobGone(JobId(id)) => CommandError::NotFound { what: "job", id }.into(),
            LoadError::Unreadable(why) => NodeError::Unreadable(why),
        }
    }
}

fn output<Q: Query>(answer: Answer) -> Result<(Q::Output, Option<Freshness>), NodeError> {
    let freshness = answer.freshness();
    Ok((answer.into_output::<Q>()?, freshness))
}

/// What the node tells the service about reports.
#[derive(Debug)]
pub enum ReportWork {
    /// Carry out this order.
    Do(DocumentTask),
    /// This server no longer leads: stop making and sending reports. The new leader takes over that work.
    StopAll,
}

/// A backup: raft's encoded snapshot message, which describes the state, and a channel that delivers the state's chunks
/// as they are read from disk.
pub type Backup = (Bytes, mpsc::Receiver<v1::SnapshotChunk>);

/// This server's status. The replica's task publishes it after it has run the replica.
#[derive(Clone, Debug, Default)]
pub struct NodeStatus {
    /// This server's raft role, its leader and its log indexes.
    pub status: Status,
    /// Number of tasks that wait for a worker.
    pub tasks_waiting: u64,
    /// Upper limit of `tasks_waiting`; photos that would exceed it are refused.
    pub tasks_waiting_max: u64,
    /// Number of tasks that are assigned to workers.
    pub tasks_assigned: u64,
    /// Size of all unfinished jobs in bytes, as counted towards `open_bytes_max`.
    pub open_bytes: u64,
    /// Jobs and photos that would raise `open_bytes` above this are refused.
    pub open_bytes_max: u64,
    /// Number of workers with a live session.
    pub workers: u64,
    /// Number of jobs that still accept photos.
    pub jobs_open: u64,
    /// Number of reported results that were rejected as stale.
    pub stale_refused: u64,
}
