//! What all calls share: the backend, the documents, and the way to the node.

use std::sync::Arc;

use futures_util::future::{join, join5};
use rebound_core::command::AuditedCall;
use rebound_core::query::{Freshness, Query};
use rebound_core::reply::RequestError;
use rebound_core::types::ReplicaId;
use rebound_core::write::Write;
use rebound_ec2::identity::Certificates;
use rebound_proto::v1;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::accounts::Accounts;
use crate::audit_queue::AuditQueue;
use crate::authz::{Rule, allow};
use crate::backend::{
    Backend, Consistency, FileStore, Host, Load, MapBackend, Node, NodeError, People, Receivers, Rolling,
    Users,
};
use crate::context::{CallContext, Principal};
use crate::daily::Daily;
use crate::destinations::Destinations;
use crate::documents::DocumentStore;
use crate::error::ApiError;
use crate::identity::Identities;
use crate::inventory::Inventories;
use crate::map::LiveMap;
use crate::providers::Providers;
use crate::running_logs::RunningLogs;
use crate::webhooks::Webhooks;
use crate::worker_logs::WorkerLogs;
use crate::worker_starts::WorkerStarts;

/// Maximum number of concurrent downloads of backups and flight recordings together. Each backup pins old data on the
/// disk.
pub(crate) const DOWNLOADS_MAX: usize = 2;

/// The calls of one server. A door reaches them through their groups, such as [`Jobs`](crate::jobs::Jobs).
pub struct Service {
    pub node: Arc<dyn Node>,
    pub host: Arc<dyn Host>,
    pub(crate) rolling: Option<Arc<dyn Rolling>>,
    pub files: Arc<dyn FileStore>,
    pub users: Users,
    pub(crate) accounts: Accounts,
    pub receivers: Arc<dyn Receivers>,
    pub documents: DocumentStore,
    pub webhooks: Webhooks,
    pub daily: Daily,
    pub destinations: Destinations,
    /// What long attempts have printed so far.
    pub running_logs: Arc<RunningLogs>,
    pub inventories: Inventories,
    pub worker_logs: Arc<WorkerLogs>,
    /// How long workers took to start.
    pub worker_starts: Arc<WorkerStarts>,
    pub(crate) map: Arc<LiveMap>,
    /// Verifies that each joining agent runs on the machine that it names. `None`: no verification.
    pub(crate) identities: Option<Identities>,
    audit: AuditQueue,
    downloads: Arc<Semaphore>,
}

impl Service {
    /// Creates the service. With Amazon's `certificates`, it verifies on which machines agents run.
    pub fn new(backend: Backend, certificates: Option<Certificates>) -> Service {
        backend.users.sign_on(backend.host.clone());
        let documents = DocumentStore::new(backend.node.clone(), backend.host.id());
        let webhooks = Webhooks {
            host: backend.host.clone(),
            documents: documents.clone(),
            receivers: backend.receivers.clone(),
        };
        let daily = Daily {
            files: backend.files.clone(),
            documents: documents.clone(),
            webhooks: webhooks.clone(),
            receivers: backend.receivers.clone(),
            host: backend.host.clone(),
        };
        Service {
            accounts: Accounts {
                providers: Providers::new(documents.clone(), backend.providers),
                node: backend.node.clone(),
                users: backend.users.clone(),
            },
            map: Arc::new(LiveMap::new(backend.node.clone())),
            inventories: Inventories::new(documents.clone(), backend.files.clone(), backend.account),
            worker_logs: Arc::new(WorkerLogs::new(documents.clone(), backend.files.clone())),
            worker_starts: Arc::default(),
            running_logs: Arc::default(),
            destinations: Destinations {
                node: backend.node.clone(),
                host: backend.host.clone(),
                files: backend.files.clone(),
                receivers: backend.receivers.clone(),
                documents: documents.clone(),
                errors: Default::default(),
                wake: Default::default(),
            },
            node: backend.node,
            host: backend.host,
            rolling: backend.rolling,
            files: backend.files,
            receivers: backend.receivers,
            users: backend.users,
            documents,
            webhooks,
            daily,
            identities: certificates.map(Identities::new),
            audit: AuditQueue::default(),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
        }
    }

    /// Checks accounts at providers, makes the daily reports, keeps a copy of the inventory each day, stores workers' logs,
    /// writes results to their destinations, and warns of damaged documents. This server must lead.
    /// `clock_rate` is the speed of the cluster's clock.
    pub async fn lead(&self, clock_rate: u64) {
        let (daily, copies, documents) = (&self.daily, &self.inventories, &self.documents);
        let others = join5(
            self.accounts.lead(),
            self.worker_logs.lead(),
            daily.lead(),
            copies.lead(clock_rate),
            documents.watch_damage(),
        );
        join(others, self.destinations.lead()).await;
    }

    /// Takes and keeps the samples of the live map. Runs until the node has ended, which drops the sender of `leader`.
    pub fn sample_map<B: MapBackend>(
        &self,
        backend: B,
        leader: watch::Receiver<Option<ReplicaId>>,
    ) -> impl Future<Output = ()> + use<B> {
        self.map.clone().run(self.host.id(), backend, leader)
    }

    /// An environment's people, as far as this server has applied the log.
    pub fn people(&self, environment: &str) -> Arc<People> {
        self.users.people(environment)
    }

    /// What waits to be written to the audit log.
    pub fn audit_queue(&self) -> &AuditQueue {
        &self.audit
    }

    /// Refuses an agent that does not run on the machine that it names, if this server verifies that. `certified` is the
    /// machine that its certificate names, or empty.
    pub fn check_identity(&self, hello: &v1::Hello, certified: &str) -> Result<(), ApiError> {
        self.identities
            .as_ref()
            .map_or(Ok(()), |identities| identities.check(hello, certified))
    }

    /// Applies a call's rule, and records a refusal in the audit log.
    pub fn check(&self, call: &CallContext, name: &str, rule: Rule) -> Result<(), ApiError> {
        allow(rule, call).inspect_err(|error| {
            let who = match call.principal() {
                Principal::Holder(who) => Some(who),
                Principal::Local | Principal::Stranger | Principal::Guest { .. } => None,
            };
            self.audit.refused(who, call.address(), name, &error.message);
        })
    }

    /// Records a call in the audit log. `why` is the reason why it was refused; it is empty if the call was answered.
    pub fn audit(&self, call: &CallContext, name: &str, why: &str) {
        self.audit.call(audited(call, name, why));
    }

    /// Adds the leader's address to an error that says "not leader".
    pub fn with_leader(&self, mut error: ApiError) -> ApiError {
        if let (Some(leader), Some(details)) = (error.leader, &mut error.details) {
            details.leader = self.host.client_address(leader);
        }
        error
    }

    /// Refuses a call unless this server leads.
    pub fn must_lead(&self) -> Result<(), ApiError> {
        let leader = self.node.leader();
        if leader != Some(self.host.id()) {
            return Err(RequestError::NotLeader { leader }.into());
        }
        Ok(())
    }

    /// Runs a computation of milliseconds or more on another thread.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, NodeError> {
        crate::backend::compute(&*self.host, work).await
    }

    /// Takes one of [`DOWNLOADS_MAX`] permits, or refuses the call with these words.
    pub(crate) fn download_permit(&self, no_room: &'static str) -> Result<OwnedSemaphorePermit, ApiError> {
        let permit = self.downloads.clone().try_acquire_owned();
        permit.map_err(|_| ApiError::overloaded(no_room))
    }

    /// Has a change committed and applied. `timeout_us` is the request's time limit, here and below.
    pub async fn write<W: Write>(
        &self,
        call: &CallContext,
        timeout_us: u64,
        write: W,
    ) -> Result<W::Output, NodeError> {
        let written = self.node.write(call.origin(timeout_us), write).await;
        written.map_err(|error| call.node_error(error))
    }

    /// Reads the current state. Only the leader answers.
    pub async fn read<Q: Query>(
        &self,
        call: &CallContext,
        timeout_us: u64,
        query: Q,
    ) -> Result<Q::Output, NodeError> {
        finish(
            call,
            self.node
                .read(call.origin(timeout_us), Consistency::Current, query)
                .await,
        )
    }

    /// Reads without a majority. After a [`Self::read`] or a [`Self::write`] in the same call, the answer is current all
    /// the same: this server has then applied all that was committed before the call began.
    pub async fn read_more<Q: Query>(&self, call: &CallContext, query: Q) -> Result<Q::Output, NodeError> {
        let read = self.node.read(call.origin(0), Consistency::Stale, query).await;
        Ok(read.map_err(|error| call.node_error(error))?.0)
    }

    /// Like [`Self::read`], but any server answers if the caller accepts a stale answer.
    pub async fn view<Q: Query>(
        &self,
        call: &CallContext,
        timeout_us: u64,
        query: Q,
    ) -> Result<Q::Output, NodeError> {
        finish(
            call,
            self.node
                .read(call.origin(timeout_us), consistency(call), query)
                .await,
        )
    }

    /// Like [`Self::view`], for records that are only on disk.
    pub async fn load<Q: Query<Output: Load>>(
        &self,
        call: &CallContext,
        timeout_us: u64,
        query: Q,
    ) -> Result<<Q::Output as Load>::Loaded, NodeError> {
        finish(
            call,
            self.node
                .load(call.origin(timeout_us), consistency(call), query)
                .await,
        )
    }
}

/// The note of a call for the audit log; see [`Service::audit`].
pub(crate) fn audited(call: &CallContext, name: &str, why: &str) -> AuditedCall {
    let mut name = name.to_owned();
    if call.home() != call.environment() {
        name = format!("{name} in environment {}", call.environment());
    }
    AuditedCall {
        environment: call.home().to_owned(),
        actor: call.actor().to_owned(),
        from: call.address().to_owned(),
        call: name,
        why: why.to_owned(),
        times: 1,
    }
}

fn consistency(call: &CallContext) -> Consistency {
    if call.accepts_stale() {
        Consistency::Stale
    } else {
        Consistency::Current
    }
}

/// Returns what was read, and notes how fresh it is.
fn finish<T>(call: &CallContext, read: Result<(T, Option<Freshness>), NodeError>) -> Result<T, NodeError> {
    let (output, freshness) = read.map_err(|error| call.node_error(error))?;
    if let Some(freshness) = freshness {
        let index = call.position(freshness.index);
        call.set_freshness(Freshness { index, ..freshness });
    }
    Ok(output)
}
