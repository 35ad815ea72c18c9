//! The bounded queues in front of the replica's task. Doors and the service use them through [`Handle`].

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rebound_core::limits::REQUEST_TIMEOUT_MAX;
use rebound_core::replica::{Answer, Input, Request, WorkerMessage};
use rebound_core::reply::RequestError;
use rebound_core::state::{LimitUse, State};
use rebound_core::types::{Caller, ReplicaId, TraceId, WorkerId};
use rebound_service::backend::{self, Backup, Loader, NodeStatus, Origin, overloaded};
use tokio::sync::{mpsc, oneshot, watch};

use super::link::Link;
use crate::drivers::store::staging::StagedSnapshot;
use crate::telemetry::{self, Reading, Totals};

/// Maximum number of queued raft messages from other servers; when the queue is full, the servers' streams wait.
pub const PEER_INPUTS_MAX: usize = 64;
/// Maximum number of callers' requests that wait for the replica; further callers are told to retry.
pub const REQUESTS_WAITING_MAX: usize = 512;
/// Maximum total size of the callers' requests that wait for the replica, in bytes; further callers are told to retry.
pub const REQUEST_BYTES_WAITING_MAX: u64 = 32 * 1024 * 1024;
/// Maximum number of queued first messages of agents; agents beyond this are told to retry. The messages have a queue
/// of their own, so that a crowd of clients cannot keep new workers out.
pub const GREETS_WAITING_MAX: usize = 256;
/// Maximum number of queued reports from workers; when the queue is full, the workers' streams wait.
pub const REPORTS_MAX: usize = 64;
/// Extra time that a caller waits after its request's time limit has expired. The replica itself answers when the limit
/// expires, and that answer needs time to arrive.
const ANSWER_GRACE: Duration = Duration::from_secs(2);

/// A complete received snapshot. The replica decides whether to install it.
pub struct ReceivedSnapshot {
    /// The raft message that came with the snapshot.
    pub message: Bytes,
    /// The snapshot's state, loaded from the verified records.
    pub state: Box<State>,
    /// The snapshot's records, stored on disk beside the current ones.
    pub staged: StagedSnapshot,
    /// Receives true once the replica has ordered the installation of the snapshot, else false.
    pub installed: oneshot::Sender<bool>,
}

/// Where to send the answer to a question.
pub type ReplySender<T> = oneshot::Sender<Result<T, RequestError>>;

/// The party that waits for an answer.
pub enum Waiter {
    /// A caller waits for the answer to its question.
    Call(ReplySender<Answer>),
    /// A caller waits until the records that the answer names are read from the disk.
    Load(Loader, ReplySender<()>),
    /// An agent waits for the replica to accept it. The agent's stream begins when the answer is sent.
    Agent(Arc<Link>, ReplySender<()>),
}

/// A caller's question, queued for the replica.
pub struct QueuedRequest {
    pub(super) by: Caller,
    pub(super) is_tenant: bool,
    pub(super) trace: TraceId,
    pub(super) timeout: Duration,
    pub(super) request: Request,
    pub(super) waiter: Waiter,
    pub(super) since: Instant,
    pub(super) _weight: BytesPermit,
}

/// A reservation of bytes in a queue's budget; dropping it gives them back.
pub(super) struct BytesPermit {
    all: Arc<AtomicU64>,
    bytes: u64,
}

impl BytesPermit {
    /// Reserves `bytes` of the queue's budget; `None` when they do not fit.
    fn reserve(all: &Arc<AtomicU64>, bytes: u64, max: u64) -> Option<BytesPermit> {
        let permit = BytesPermit {
            all: all.clone(),
            bytes,
        };
        (all.fetch_add(bytes, Ordering::Relaxed) + bytes <= max).then_some(permit)
    }
}

impl Drop for BytesPermit {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Passes clients' calls and agents' reports to the replica.
#[derive(Clone)]
pub struct Handle {
    requests: mpsc::Sender<QueuedRequest>,
    hellos: mpsc::Sender<QueuedRequest>,
    request_bytes: Arc<AtomicU64>,
    reports: mpsc::Sender<(WorkerId, Arc<Link>, WorkerMessage)>,
    status: watch::Receiver<NodeStatus>,
    leader: watch::Receiver<Option<ReplicaId>>,
    control: mpsc::UnboundedSender<Control>,
}

#[tonic::async_trait]
impl backend::Node for Handle {
    async fn ask(&self, origin: Origin, request: Request) -> Result<Answer, RequestError> {
        self.put(origin, request, Waiter::Call).await
    }

    async fn ask_and_load(
        &self,
        origin: Origin,
        request: Request,
        loader: Loader,
    ) -> Result<(), RequestError> {
        self.put(origin, request, |answering| Waiter::Load(loader, answering))
            .await
    }

    fn status(&self) -> NodeStatus {
        self.status.borrow().clone()
    }

    fn leader(&self) -> Option<ReplicaId> {
        *self.leader.borrow()
    }

    async fn backup(&self) -> Option<Backup> {
        let (answering, answer) = oneshot::channel();
        self.control.send(Control::Backup(answering)).ok()?;
        answer.await.ok()
    }
}

impl Handle {
    /// Asks the replica to accept an agent, with a new session or with the agent's previous one. Once this succeeds,
    /// the session uses `link`.
    pub async fn hello(&self, origin: Origin, request: Request, link: Arc<Link>) -> Result<(), RequestError> {
        self.put(origin, request, |answering| Waiter::Agent(link, answering))
            .await
    }

    /// Queues a request for the replica, and waits for the answer.
    async fn put<T>(
        &self,
        origin: Origin,
        request: Request,
        waiter: impl FnOnce(ReplySender<T>) -> Waiter,
    ) -> Result<T, RequestError> {
        let (answering, answer) = oneshot::channel();
        let (waiter, since) = (waiter(answering), Instant::now());
        let (queue, bytes_max) = match waiter {
            Waiter::Call(_) | Waiter::Load(..) => (&self.requests, REQUEST_BYTES_WAITING_MAX),
            // Agents need no byte budget: their requests are short, and their queue limits how many can wait.
            Waiter::Agent(..) => (&self.hellos, u64::MAX),
        };
        let permit = BytesPermit::reserve(&self.request_bytes, request.bytes() as u64, bytes_max);
        let timeout = origin.timeout.min(Duration::from_micros(REQUEST_TIMEOUT_MAX));
        let ask = QueuedRequest {
            by: origin.by,
            is_tenant: origin.is_tenant,
            trace: origin.trace,
            timeout,
            request,
            waiter,
            since,
            _weight: permit.ok_or_else(|| overloaded("too many bytes of requests are waiting"))?,
        };
        queue.try_send(ask).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => overloaded("too many requests wait"),
            // The question was never queued, so it is safe to try another server.
            mpsc::error::TrySendError::Closed(_) => RequestError::NotLeader { leader: None },
        })?;
        let answer = tokio::time::timeout(timeout + ANSWER_GRACE, answer)
            .await
            // The replica has the question and may still carry it out.
            .map_err(|_| RequestError::Unknown)?;
        telemetry::answered(since.elapsed());
        answer.map_err(|_| RequestError::Unknown)?
    }

    /// Passes a worker's report to the replica, waiting for room in the queue. False when this server is stopping.
    pub async fn report(&self, worker: WorkerId, link: &Arc<Link>, report: WorkerMessage) -> bool {
        self.reports.send((worker, link.clone(), report)).await.is_ok()
    }

    /// Asks the replica for the [`Totals`]; `None` when the server is stopping.
    pub async fn totals(&self) -> Option<Totals> {
        let (answering, answer) = oneshot::channel();
        self.control.send(Control::Totals(answering)).ok()?;
        answer.await.ok()
    }

    /// Asks the replica for a [`Reading`]; `None` when the server is stopping. Overload does not refuse this.
    pub async fn reading(&self) -> Option<Reading> {
        let (answering, answer) = oneshot::channel();
        self.control.send(Control::Reading(answering)).ok()?;
        answer.await.ok()
    }

    /// Like [`Handle::reading`], but only for the use of the state's limits, which costs less.
    pub async fn limit_use(&self) -> Option<Vec<LimitUse>> {
        let (answering, answer) = oneshot::channel();
        self.control.send(Control::LimitUse(answering)).ok()?;
        answer.await.ok()
    }

    /// A channel that holds this server's latest status, and reports when the status has changed.
    pub fn watch(&self) -> watch::Receiver<NodeStatus> {
        self.status.clone()
    }

    /// A channel that holds the leader that this server knows. It holds this server's own id only once this server is
    /// ready to lead. Unlike [`Handle::watch`], it changes rarely, so thousands of streams can wait on it.
    pub fn watch_leader(&self) -> watch::Receiver<Option<ReplicaId>> {
        self.leader.clone()
    }
}

/// True while this server leads and has applied everything that earlier leaders committed.
pub fn leads(standing: &NodeStatus) -> bool {
    standing.status.ready
}

/// Messages from the server's own parts to the replica's task. Their queue is unbounded.
#[allow(
    clippy::large_enum_variant,
    reason = "nearly every message is an input: a box would be one more allocation for each"
)]
pub enum Control {
    /// An input that is passed to the replica unchanged.
    Input(Input),
    /// A caller wants a backup of this server. The caller waits until there is a state to back up.
    Backup(oneshot::Sender<Backup>),
    /// A caller wants the [`Totals`] of the current state.
    Totals(oneshot::Sender<Totals>),
    /// A caller wants a [`Reading`] of the current state.
    Reading(oneshot::Sender<Reading>),
    /// A caller wants the use of the state's limits.
    LimitUse(oneshot::Sender<Vec<LimitUse>>),
    /// This server must stop.
    Stop,
}

impl From<Input> for Control {
    fn from(input: Input) -> Control {
        Control::Input(input)
    }
}

/// The receiving ends of the queues in front of the replica; the node reads them.
pub struct Inbox {
    pub(crate) control: mpsc::UnboundedReceiver<Control>,
    pub(super) peers: mpsc::Receiver<Bytes>,
    pub(super) requests: mpsc::Receiver<QueuedRequest>,
    pub(super) hellos: mpsc::Receiver<QueuedRequest>,
    pub(super) request_bytes: Arc<AtomicU64>,
    pub(super) reports: mpsc::Receiver<(WorkerId, Arc<Link>, WorkerMessage)>,
    pub(super) snapshots: mpsc::Receiver<ReceivedSnapshot>,
}

/// The sending ends of [`Inbox`].
pub struct Senders {
    /// Queue for messages from the server's own parts.
    pub control: mpsc::UnboundedSender<Control>,
    /// Queue for raft messages from other servers.
    pub peers: mpsc::Sender<Bytes>,
    /// Queue for complete snapshots received from a leader.
    pub snapshots: mpsc::Sender<ReceivedSnapshot>,
    /// Queues for clients' calls and agents' streams.
    pub handle: Handle,
    pub(super) status: watch::Sender<NodeStatus>,
    pub(super) leader: watch::Sender<Option<ReplicaId>>,
}

/// Creates the queues in front of the replica.
pub fn queues() -> (Senders, Inbox) {
    let (control, control_in) = mpsc::unbounded_channel();
    let (peers, peers_in) = mpsc::channel(PEER_INPUTS_MAX);
    let (requests, asks_in) = mpsc::channel(REQUESTS_WAITING_MAX);
    let (hellos, greets_in) = mpsc::channel(GREETS_WAITING_MAX);
    let (reports, reports_in) = mpsc::channel(REPORTS_MAX);
    let (snapshots, snapshots_in) = mpsc::channel(1);
    let (status, standing_in) = watch::channel(NodeStatus::default());
    let (leader, leader_in) = watch::channel(None);
    let request_bytes = Arc::<AtomicU64>::default();
    let handle = Handle {
        requests,
        hellos,
        request_bytes: request_bytes.clone(),
        reports,
        status: standing_in,
        leader: leader_in,
        control: control.clone(),
    };
    let inbox = Inbox {
        control: control_in,
        peers: peers_in,
        requests: asks_in,
        hellos: greets_in,
        request_bytes,
        reports: reports_in,
        snapshots: snapshots_in,
    };
    (
        Senders {
            control,
            peers,
            snapshots,
            handle,
            status,
            leader,
        },
        inbox,
    )
}

#[cfg(test)]
mod tests {
    use rebound_service::backend::Node as _;

    use super::*;

    /// A question whose size is about `bytes`.
    fn question(bytes: usize) -> Request {
        let uri = "x".repeat(bytes);
        Request::Append {
            job: Default::default(),
            offset: 0,
            photos: [uri].into_iter().collect(),
        }
    }

    #[tokio::test]
    async fn questions_that_wait_are_bounded_in_bytes_and_not_in_number_alone() {
        const EACH: usize = 1024 * 1024;
        let (senders, mut inbox) = queues();
        let handle = &senders.handle;
        let ask = |bytes| handle.ask(Origin::internal("default", "test"), question(bytes));
        let max = REQUEST_BYTES_WAITING_MAX as usize / EACH;
        let mut waiting: Vec<_> = (0..2 * max).map(|_| Box::pin(ask(EACH))).collect();
        let refused: Vec<RequestError> = waiting
            .iter_mut()
            .filter_map(futures_util::FutureExt::now_or_never)
            .filter_map(Result::err)
            .collect();
        assert_eq!(inbox.requests.len(), max - 1, "each has a head as well");
        assert_eq!(refused.len(), 2 * max - inbox.requests.len());
        for refusal in refused {
            let RequestError::Overloaded { what, retry_after } = refusal else {
                panic!("{refusal:?}");
            };
            assert_eq!(what, "too many bytes of requests are waiting");
            assert!(!retry_after.is_zero());
        }
        while inbox.requests.try_recv().is_ok() {}
        assert_eq!(
            inbox.request_bytes.load(Ordering::Relaxed),
            0,
            "what was taken weighs nothing"
        );
        let mut again = Box::pin(ask(EACH));
        assert!(
            futures_util::FutureExt::now_or_never(&mut again).is_none(),
            "it waits for its answer"
        );
        assert_eq!(inbox.requests.len(), 1);
    }
}
