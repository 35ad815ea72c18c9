//! The bounded queues in front of the replica's task. Listeners use them through [`Handle`].

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rebound_core::limits::{ASK_TIMEOUT, ASK_TIMEOUT_MAX};
use rebound_core::plan::Lifted;
use rebound_core::replica::{Answer, Input, Request, Status, WorkerReport};
use rebound_core::reply::Refused;
use rebound_core::types::{Caller, MILLISECOND, ReplicaId, TraceId, WorkerId};
use rebound_proto::v1;
use tokio::sync::{mpsc, oneshot, watch};

use super::link::Link;
use crate::peers::service::Received;
use crate::store::photos::Fetched;
use crate::telemetry;

/// Maximum number of queued raft messages from other servers; when the queue is full, the servers' streams wait.
pub const PEER_INPUTS_MAX: usize = 64;
/// Maximum number of callers' requests that wait for the replica; further callers are told to retry.
pub const ASKS_WAITING_MAX: usize = 512;
/// Maximum total size of the callers' requests that wait for the replica, in bytes; further callers are told to retry.
pub const ASK_BYTES_WAITING_MAX: u64 = 32 * 1024 * 1024;
/// Maximum number of queued first messages of agents; agents beyond this are told to retry. The messages have a queue
/// of their own, so that a crowd of clients cannot keep new workers out.
pub const GREETS_WAITING_MAX: usize = 256;
/// Range of the random retry delay that callers get with a temporary refusal, in µs.
pub const RETRY_AFTER: Range<u64> = 100 * MILLISECOND..300 * MILLISECOND;
/// Maximum number of queued reports from workers; when the queue is full, the workers' streams wait.
pub const REPORTS_MAX: usize = 64;
/// Extra time that a caller waits after its request's time limit has expired. The replica itself answers when the limit
/// expires, and that answer needs time to arrive.
const ANSWER_GRACE: Duration = Duration::from_secs(2);

/// The answer to a question that a caller asked the replica.
#[derive(Debug)]
pub enum Answered {
    /// The replica's answer, which needs no records from disk.
    Core(Answer),
    /// Records that the store read from disk.
    Fetched(Fetched),
    /// The workers that the caller may see.
    Workers(Vec<v1::Worker>),
    /// Wraps an answer from a server that need not be the leader, together with how fresh the answer is.
    Stale(Box<Answered>, Seen),
    /// A record on disk could not be read.
    Unreadable(String),
}

/// The freshness of an answer to a stale read, which any server may give.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Index of the last log entry whose effect the answer includes.
    pub index: u64,
    /// Time in µs since a leader confirmed that no entry after `index` was committed; `None` if unknown.
    pub age: Option<u64>,
}

/// Where to send the answer to a question.
pub type Answering = oneshot::Sender<Result<Answered, Refused>>;

/// The party that waits for an answer.
pub enum Waiter {
    /// A caller waits for the answer to its question.
    Call(Answering),
    /// An agent waits for the replica to accept it. The agent's stream begins when the answer is sent.
    Agent(Arc<Link>, oneshot::Sender<Result<(), Refused>>),
}

/// A caller's question, queued for the replica.
pub struct Ask {
    pub(super) by: Caller,
    pub(super) is_tenant: bool,
    pub(super) trace: TraceId,
    pub(super) timeout: u64,
    pub(super) request: Request,
    pub(super) waiter: Waiter,
    pub(super) since: Instant,
    pub(super) _weight: Weight,
}

/// A reservation of bytes in a queue's budget; dropping it gives them back.
pub(super) struct Weight {
    all: Arc<AtomicU64>,
    bytes: u64,
}

impl Weight {
    /// Reserves `bytes` of the queue's budget; `None` when they do not fit.
    fn reserve(all: &Arc<AtomicU64>, bytes: u64, most: u64) -> Option<Weight> {
        let weight = Weight {
            all: all.clone(),
            bytes,
        };
        (all.fetch_add(bytes, Ordering::Relaxed) + bytes <= most).then_some(weight)
    }
}

impl Drop for Weight {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Totals over all environments and machines. They need a scan of the state, so they are computed only on request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sums {
    /// When these totals were computed, in µs of this server's monotonic clock.
    pub at: u64,
    /// Number of tasks ever submitted.
    pub submitted: u64,
    /// Number of tasks that have ended, with any outcome.
    pub ended: u64,
    /// Age of the oldest job that has tasks waiting, in µs.
    pub oldest: u64,
    /// Number of machines that exist and are not stopped, plus those that open launches may still start.
    pub machines: u64,
    /// The most that the machines counted in `machines` can cost, in millionths of USD an hour.
    pub burn: u64,
    /// What the running machines cost now, with their volumes and addresses, in millionths of USD an hour.
    pub cost: u64,
    /// Money spent on machines in the current hour and on the current day (UTC), in millionths of USD.
    pub spent: (u64, u64),
    /// Mean hourly price of a vCPU of the running machines, spot and on-demand, in millionths of USD; 0 if none run.
    pub vcpu: (u64, u64),
    /// The photos that will be late because of the caps on buying machines, and what the policy would buy without these
    /// caps. `None` if no cap makes photos late, or if this server does not lead.
    pub lifted: Option<Lifted>,
}

/// This server's status. The replica's task publishes it after it has run the replica.
#[derive(Clone, Debug, Default)]
pub struct Standing {
    /// This server's raft role, its leader and its log indexes.
    pub status: Status,
    /// Number of tasks that wait for a worker.
    pub tasks_waiting: u64,
    /// Upper limit of `tasks_waiting`; photos that would exceed it are refused.
    pub tasks_waiting_max: u64,
    /// Number of tasks that are assigned to workers.
    pub tasks_given: u64,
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

/// Passes clients' calls and agents' reports to the replica.
#[derive(Clone)]
pub struct Handle {
    asks: mpsc::Sender<Ask>,
    greets: mpsc::Sender<Ask>,
    asks_bytes: Arc<AtomicU64>,
    reports: mpsc::Sender<(WorkerId, Arc<Link>, WorkerReport)>,
    standing: watch::Receiver<Standing>,
    leader: watch::Receiver<Option<ReplicaId>>,
    control: mpsc::UnboundedSender<Control>,
}

impl Handle {
    /// Asks the replica a question and waits for the answer. `timeout` is in µs, 0 for the default.
    pub async fn ask(
        &self,
        by: Caller,
        trace: TraceId,
        timeout: u64,
        request: Request,
    ) -> Result<Answered, Refused> {
        self.ask_as(by, false, trace, timeout, request).await
    }

    /// Like [`ask`](Self::ask). `is_tenant` says whether the caller sees only its own environment.
    pub async fn ask_as(
        &self,
        by: Caller,
        is_tenant: bool,
        trace: TraceId,
        timeout: u64,
        request: Request,
    ) -> Result<Answered, Refused> {
        let (answering, answer) = oneshot::channel();
        let ask = self.asked(by, trace, timeout, request, Waiter::Call(answering))?;
        self.put(Ask { is_tenant, ..ask }, answer).await?
    }

    fn asked(
        &self,
        by: Caller,
        trace: TraceId,
        timeout: u64,
        request: Request,
        waiter: Waiter,
    ) -> Result<Ask, Refused> {
        let most = match waiter {
            Waiter::Call(_) => ASK_BYTES_WAITING_MAX,
            // Agents need no byte budget: their requests are short, and their queue limits how many can wait.
            Waiter::Agent(..) => u64::MAX,
        };
        let weight = Weight::reserve(&self.asks_bytes, request.bytes() as u64, most);
        Ok(Ask {
            by,
            is_tenant: false,
            trace,
            timeout,
            request,
            waiter,
            since: Instant::now(),
            _weight: weight.ok_or_else(|| overloaded("too many bytes of requests are waiting"))?,
        })
    }

    /// Asks the replica to accept an agent, with a new session or with the agent's previous one. Once this succeeds,
    /// the session uses `link`.
    pub async fn greet(
        &self,
        by: Caller,
        timeout: u64,
        request: Request,
        link: Arc<Link>,
    ) -> Result<(), Refused> {
        let (answering, answer) = oneshot::channel();
        let waiter = Waiter::Agent(link, answering);
        let trace = TraceId::default();
        self.put(self.asked(by, trace, timeout, request, waiter)?, answer)
            .await?
    }

    async fn put<A>(&self, ask: Ask, answer: oneshot::Receiver<A>) -> Result<A, Refused> {
        let asked = if ask.timeout == 0 {
            ASK_TIMEOUT
        } else {
            ask.timeout
        };
        let begun = Instant::now();
        let door = match ask.waiter {
            Waiter::Call(_) => &self.asks,
            Waiter::Agent(..) => &self.greets,
        };
        door.try_send(ask).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => overloaded("too many requests wait"),
            // The question was never queued, so it is safe to try another server.
            mpsc::error::TrySendError::Closed(_) => Refused::NotLeader { leader: None },
        })?;
        let limit = Duration::from_micros(asked.min(ASK_TIMEOUT_MAX)) + ANSWER_GRACE;
        let answer = tokio::time::timeout(limit, answer)
            .await
            // The replica has the question and may still carry it out.
            .map_err(|_| Refused::Unknown)?;
        telemetry::answered(begun.elapsed());
        answer.map_err(|_| Refused::Unknown)
    }

    /// Passes a worker's report to the replica, waiting for room in the queue. False when this server is stopping.
    pub async fn report(&self, worker: WorkerId, link: &Arc<Link>, report: WorkerReport) -> bool {
        self.reports.send((worker, link.clone(), report)).await.is_ok()
    }

    /// Starts a backup of this server's current state; `None` when the server is stopping.
    pub async fn backup(&self) -> Option<Backup> {
        let (answering, answer) = oneshot::channel();
        self.control.send(Control::Backup(answering)).ok()?;
        answer.await.ok()
    }

    /// Asks the replica for the [`Sums`]; `None` when the server is stopping.
    pub async fn sums(&self) -> Option<Sums> {
        let (answering, answer) = oneshot::channel();
        self.control.send(Control::Sums(answering)).ok()?;
        answer.await.ok()
    }

    /// This server's condition, as last published.
    pub fn standing(&self) -> Standing {
        self.standing.borrow().clone()
    }

    /// A channel that holds this server's latest status, and reports when the status has changed.
    pub fn watch(&self) -> watch::Receiver<Standing> {
        self.standing.clone()
    }

    /// A channel that holds the leader that this server knows. It holds this server's own id only once this server is
    /// ready to lead. Unlike [`Handle::watch`], it changes rarely, so thousands of streams can wait on it.
    pub fn leader(&self) -> watch::Receiver<Option<ReplicaId>> {
        self.leader.clone()
    }
}

/// Refuses a caller because a limit of this server is reached. The random delay keeps callers that were refused
/// together from returning together.
pub(crate) fn overloaded(what: &'static str) -> Refused {
    Refused::Overloaded {
        what,
        retry_after: rand::random_range(RETRY_AFTER),
    }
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
    /// A caller wants the [`Sums`] of the current state.
    Sums(oneshot::Sender<Sums>),
    /// This server must stop.
    Stop,
}

impl From<Input> for Control {
    fn from(input: Input) -> Control {
        Control::Input(input)
    }
}

/// A backup: raft's encoded snapshot message, which describes the state, and a channel that delivers the state's chunks
/// as they are read from disk.
pub type Backup = (Bytes, mpsc::Receiver<v1::SnapshotChunk>);

/// The receiving ends of the queues in front of the replica; the node reads them.
pub struct Inbox {
    pub(crate) control: mpsc::UnboundedReceiver<Control>,
    pub(super) peers: mpsc::Receiver<Bytes>,
    pub(super) asks: mpsc::Receiver<Ask>,
    pub(super) greets: mpsc::Receiver<Ask>,
    pub(super) asks_bytes: Arc<AtomicU64>,
    pub(super) reports: mpsc::Receiver<(WorkerId, Arc<Link>, WorkerReport)>,
    pub(super) snapshots: mpsc::Receiver<Received>,
}

/// The sending ends of [`Inbox`].
pub struct Doors {
    /// Queue for messages from the server's own parts.
    pub control: mpsc::UnboundedSender<Control>,
    /// Queue for raft messages from other servers.
    pub peers: mpsc::Sender<Bytes>,
    /// Queue for complete snapshots received from a leader.
    pub snapshots: mpsc::Sender<Received>,
    /// Queues for clients' calls and agents' streams.
    pub handle: Handle,
    pub(super) standing: watch::Sender<Standing>,
    pub(super) leader: watch::Sender<Option<ReplicaId>>,
}

/// Creates the queues in front of the replica.
pub fn doors() -> (Doors, Inbox) {
    let (control, control_in) = mpsc::unbounded_channel();
    let (peers, peers_in) = mpsc::channel(PEER_INPUTS_MAX);
    let (asks, asks_in) = mpsc::channel(ASKS_WAITING_MAX);
    let (greets, greets_in) = mpsc::channel(GREETS_WAITING_MAX);
    let (reports, reports_in) = mpsc::channel(REPORTS_MAX);
    let (snapshots, snapshots_in) = mpsc::channel(1);
    let (standing, standing_in) = watch::channel(Standing::default());
    let (leader, leader_in) = watch::channel(None);
    let asks_bytes = Arc::<AtomicU64>::default();
    let handle = Handle {
        asks,
        greets,
        asks_bytes: asks_bytes.clone(),
        reports,
        standing: standing_in,
        leader: leader_in,
        control: control.clone(),
    };
    let inbox = Inbox {
        control: control_in,
        peers: peers_in,
        asks: asks_in,
        greets: greets_in,
        asks_bytes,
        reports: reports_in,
        snapshots: snapshots_in,
    };
    (
        Doors {
            control,
            peers,
            snapshots,
            handle,
            standing,
            leader,
        },
        inbox,
    )
}

#[cfg(test)]
mod tests {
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
        let (doors, mut inbox) = doors();
        let handle = &doors.handle;
        let ask = |bytes| handle.ask(Caller::default(), TraceId::default(), 0, question(bytes));
        let most = ASK_BYTES_WAITING_MAX as usize / EACH;
        let mut waiting: Vec<_> = (0..2 * most).map(|_| Box::pin(ask(EACH))).collect();
        let refused: Vec<Refused> = waiting
            .iter_mut()
            .filter_map(futures_util::FutureExt::now_or_never)
            .filter_map(Result::err)
            .collect();
        assert_eq!(inbox.asks.len(), most - 1, "each has a head as well");
        assert_eq!(refused.len(), 2 * most - inbox.asks.len());
        for refusal in refused {
            let Refused::Overloaded { what, retry_after } = refusal else {
                panic!("{refusal:?}");
            };
            assert_eq!(what, "too many bytes of requests are waiting");
            assert!(RETRY_AFTER.contains(&retry_after));
        }
        while inbox.asks.try_recv().is_ok() {}
        assert_eq!(
            inbox.asks_bytes.load(Ordering::Relaxed),
            0,
            "what was taken weighs nothing"
        );
        let mut again = Box::pin(ask(EACH));
        assert!(
            futures_util::FutureExt::now_or_never(&mut again).is_none(),
            "it waits for its answer"
        );
        assert_eq!(inbox.asks.len(), 1);
    }
}
