//! What all calls share: the backend, reports and galleries, and the way to the node.

use std::sync::Arc;

use rebound_core::command::AuditedCall;
use rebound_core::query::Freshness;
use rebound_core::query::Query;
use rebound_core::reply::RequestError;
use rebound_core::types::ReplicaId;
use rebound_core::write::Write;
use rebound_ec2::identity::Certificates;
use rebound_proto::v1;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

use crate::audit_queue::AuditQueue;
use crate::authz::{Rule, allow};
use crate::backend::{
    Backend, Consistency, FileStore, Host, Load, MapBackend, Node, NodeError, ReportWork, Rolling, Users,
};
use crate::context::{CallContext, Principal};
use crate::error::ApiError;
use crate::facts::Facts;
use crate::galleries::Galleries;
use crate::identity::Identities;
use crate::inventory::Inventories;
use crate::map::LiveMap;
use crate::pack_groups::Doubts;
use crate::reports::Reports;
use crate::upload_memory::{FaultCache, StripBudget};

/// Maximum number of concurrent downloads of backups and flight recordings together. Each backup pins old data on the
/// disk.
pub(crate) const DOWNLOADS_MAX: usize = 2;

/// The calls of one server. A door reaches them through their groups, such as [`Jobs`](crate::jobs::Jobs).
pub struct Service {
    pub(crate) node: Arc<dyn Node>,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) rolling: Option<Arc<dyn Rolling>>,
    pub(crate) files: Arc<dyn FileStore>,
    pub(crate) users: Users,
    pub(crate) reports: Reports,
    pub(crate) facts: Facts,
    pub(crate) galleries: Galleries,
    pub(crate) inventories: Inventories,
    pub(crate) strip_budget: StripBudget,
    pub(crate) fault_cache: FaultCache,
    pub(crate) doubts: Doubts,
    pub(crate) map: Arc<LiveMap>,
    /// Verifies that each joining agent runs on the machine that it names. `None`: no verification.
    pub(crate) identities: Option<Identities>,
    audit: AuditQueue,
    downloads: Arc<Semaphore>,
}

impl Service {
    /// Creates the service. With Amazon's `certificates`, it verifies on which machines agents run.
    pub fn new(backend: Backend, certificates: Option<Certificates>) -> Service {
        let Backend {
            node,
            host,
            rolling,
            files,
            account,
            receivers,
            users,
        } = backend;
        users.sign_on(host.clone());
        let server = host.id().0;
        let reports = Reports::new(node.clone(), host.clone(), receivers.clone());
        Service {
            facts: Facts::new(server, reports.clone(), files.clone(), receivers),
            map: Arc::new(LiveMap::new(node.clone())),
            galleries: Galleries::new(node.clone(), server, reports.clone(), files.clone()),
            inventories: Inventories::new(reports.clone(), files.clone(), account),
            node,
            host,
            rolling,
            files,
            users,
            reports,
            identities: certificates.map(Identities::new),
            strip_budget: StripBudget::default(),
            fault_cache: FaultCache::default(),
            doubts: Doubts::default(),
            audit: AuditQueue::default(),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
        }
    }

    /// Makes and sends the reports that the node asks for. Runs until the node has ended.
    pub fn make_reports(
        &self,
        work: mpsc::UnboundedReceiver<ReportWork>,
    ) -> impl Future<Output = ()> + use<> {
        self.reports.clone().run(work)
    }

    /// Makes the daily reports. Runs until the node has ended, which drops the sender of `leader`.
    pub fn make_daily_reports(
        &self,
        leader: watch::Receiver<Option<ReplicaId>>,
    ) -> impl Future<Output = ()> + use<> {
        self.reports.clone().make_daily(self.host.id(), leader)
    }

    /// Takes and keeps the samples of the live map. Runs until the node has ended, which drops the sender of `leader`.
    pub fn sample_map<B: MapBackend>(
        &self,
        backend: B,
        leader: watch::Receiver<Option<ReplicaId>>,
    ) -> impl Future<Output = ()> + use<B> {
        self.map.clone().run(self.host.id(), backend, leader)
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
    pub(crate) fn check(&self, call: &CallContext, name: &str, rule: Rule) -> Result<(), ApiError> {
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
    pub(crate) fn must_lead(&self) -> Result<(), ApiError> {
        let leader = self.node.leader();
        if leader != Some(self.host.id()) {
            return Err(RequestError::NotLeader { leader }.into());
        }
        Ok(())
    }

    /// Takes one of [`DOWNLOADS_MAX`] permits, or refuses the call with these words.
    pub(crate) fn download_permit(&self, no_room: &'static str) -> Result<OwnedSemaphorePermit, ApiError> {
        let permit = self.downloads.clone().try_acquire_owned();
        permit.map_err(|_| ApiError::overloaded(no_room))
    }

    /// Has a change committed and applied. `timeout_us` is the request's time limit, here and below.
    pub(crate) async fn write<W: Write>(
        &self,
        call: &CallContext,
        timeout_us: u64,
        write: W,
    ) -> Result<W::Output, NodeError> {
        let written = self.node.write(call.origin(timeout_us), write).await;
        written.map_err(|error| call.node_error(error))
    }

    /// Reads the current state. Only the leader answers.
    pub(crate) async fn read<Q: Query>(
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

    /// Like [`Self::read`], but any server answers if the caller accepts a stale answer.
    pub(crate) async fn view<Q: Query>(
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
    pub(crate) async fn load<Q: Query<Output: Load>>(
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

    /// Keeps a copy of the inventory each day whenever this server leads. `clock_rate` is the speed of the cluster's
    /// clock. Runs until the node has ended, which drops the sender of `leader`.
    pub fn keep_inventories(
        &self,
        clock_rate: u64,
        leader: watch::Receiver<Option<ReplicaId>>,
    ) -> impl Future<Output = ()> + use<> {
        self.inventories.clone().run(self.host.id(), clock_rate, leader)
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
