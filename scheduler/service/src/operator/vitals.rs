//! The call behind `rebound check`.

use rebound_core::query::{GetVitals, Vitals};
use rebound_core::types::{ReplicaId, SECOND, micros};
use rebound_core::verdict::vitals_reply;
use rebound_proto::v1;

use crate::backend::{NodeError, wall_us};
use crate::context::{CallContext, DEFAULT_ENVIRONMENT};
use crate::error::ApiError;
use crate::service::Service;

/// How many losses get a sentence of their own.
const LOSSES_NAMED: usize = 100;

pub(super) async fn vitals(
    service: &Service,
    call: &CallContext,
    request: v1::VitalsRequest,
) -> Result<v1::VitalsReply, ApiError> {
    let (vitals, silent) = service.read(call, request.timeout_us, GetVitals).await?;
    Ok(reply(service, &vitals, &silent))
}

impl Service {
    /// What `rebound check` would get. This server must lead.
    pub async fn own_vitals(&self) -> Result<v1::VitalsReply, NodeError> {
        let (vitals, silent) = self.documents.read(DEFAULT_ENVIRONMENT, GetVitals).await?;
        Ok(reply(self, &vitals, &silent))
    }
}

fn reply(service: &Service, vitals: &Vitals, silent: &[ReplicaId]) -> v1::VitalsReply {
    let (host, mut reply) = (&service.host, vitals_reply(vitals));
    reply.alarms.extend(host.alarms(&vitals.limits));
    reply.alarms.sort_by_key(|alarm| alarm.kind);
    let left = |until_us: u64| until_us.saturating_sub(wall_us());
    let authorities = host.trusted_authorities();
    let authority = authorities
        .iter()
        .filter_map(|one| rebound_tls::expiry(one))
        .min();
    let first_expiry = vitals.token_expiry.values().min();
    let backups = host.backups();
    let (damaged, (files, sentences)) = (service.documents.damaged(), service.files.losses(LOSSES_NAMED));
    v1::VitalsReply {
        lost: (damaged.len() + files) as u64,
        losses: damaged.into_iter().chain(sentences).take(LOSSES_NAMED).collect(),
        leader: host.id().0,
        servers: host.members().len() as u64,
        silent_servers: silent.iter().map(|id| id.0).collect(),
        backup_lag_us: backups.as_ref().map(|health| micros(health.lag)),
        backup_failures: backups.map(|health| health.failures).unwrap_or_default(),
        clock_off_us: service.node.status().status.clock_off,
        certificate_left_us: Some(host.certificate_until_us())
            .filter(|until| *until > 0)
            .map(left),
        authority_left_us: authority.map(|seconds| left(seconds.saturating_mul(SECOND))),
        token_left_us: first_expiry.map(|at| at.0.saturating_sub(service.users.cluster_now().0)),
        ..reply
    }
}
