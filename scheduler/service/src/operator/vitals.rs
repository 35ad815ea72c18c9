//! The call behind `rebound check`.

use rebound_core::query::GetVitals;
use rebound_core::types::{SECOND, micros};
use rebound_proto::v1;

use crate::backend::wall_us;
use crate::context::CallContext;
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
    let (host, usage) = (&service.host, vitals.overview.total.usage);
    let left = |until_us: u64| until_us.saturating_sub(wall_us());
    let authorities = host.trusted_authorities();
    let authority = authorities
        .iter()
        .filter_map(|one| rebound_tls::expiry(one))
        .min();
    let backups = host.backups();
    let (damaged, (files, sentences)) = (service.documents.damaged(), service.files.losses(LOSSES_NAMED));
    Ok(v1::VitalsReply {
        lost: (damaged.len() + files) as u64,
        losses: damaged.into_iter().chain(sentences).take(LOSSES_NAMED).collect(),
        alarms: host.alarms(&vitals.limits),
        leader: host.id().0,
        servers: host.members().len() as u64,
        silent_servers: silent.iter().map(|id| id.0).collect(),
        photos_waiting: usage.waiting,
        photos_running: usage.running,
        photos_late: usage.late,
        oldest_photo_us: usage.oldest_age,
        workers: usage.workers,
        unhealthy_workers: vitals.unhealthy_workers.unwrap_or(0),
        machines: usage.machines,
        microusd_per_hour: usage.per_hour,
        undelivered_us: vitals
            .undelivered
            .values()
            .map(|one| micros(one.age))
            .max()
            .unwrap_or(0),
        backup_age_us: vitals.backup_age.map(micros),
        backup_lag_us: backups.as_ref().map(|health| micros(health.lag)),
        backup_failures: backups.map(|health| health.failures).unwrap_or_default(),
        clock_off_us: service.node.status().status.clock_off,
        certificate_left_us: Some(host.certificate_until_us())
            .filter(|until| *until > 0)
            .map(left),
        authority_left_us: authority.map(|seconds| left(seconds.saturating_mul(SECOND))),
        token_left_us: vitals.token_expiry.values().min().map(|at| left(at.0)),
        frozen: vitals.is_frozen,
        braked: vitals.is_braked,
        shortage: vitals.is_short,
    })
}
