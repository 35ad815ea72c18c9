//! What an admin does to machines: freeze and thaw purchases, drain and resume workers, ban and unban pools.

use axum::http::StatusCode;
use rebound_api::map::parse_pool_id;
use rebound_core::codec::pool_out;
use rebound_core::types::SECOND;
use rebound_proto::v1;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::{Caller, Json, Problem, Routes};

pub(super) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(freeze))
        .routes(routes!(thaw))
        .routes(routes!(drain))
        .routes(routes!(resume))
        .routes(routes!(ban))
        .routes(routes!(unban))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewFreeze {
    /// The reason, for the operator on call: 1 to 256 bytes.
    why: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NamedWorker {
    /// The worker's name.
    worker: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewBan {
    /// The pool's id, such as `eu-west-1/c5.large@euw1-az1/spot`.
    pool: String,
    /// How long the ban lasts, at most 366 days.
    #[schema(minimum = 1)]
    seconds: u64,
    /// The reason: 1 to 256 bytes.
    why: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NamedPool {
    /// The pool's id, such as `eu-west-1/c5.large@euw1-az1/spot`.
    pool: String,
}

fn pool(id: &str) -> Result<v1::Pool, Problem> {
    let wrong = || {
        Problem::invalid(
            "pool",
            "must be the id of a pool, such as eu-west-1/c5.large@euw1-az1/spot",
        )
    };
    Ok(pool_out(&parse_pool_id(id).ok_or_else(wrong)?))
}

/// Stop buying and releasing machines
#[utoipa::path(post, path = "/v1/fleet/freeze", tag = "fleet", request_body = NewFreeze,
    responses((status = 204, description = "Done")))]
async fn freeze(caller: Caller, Json(body): Json<NewFreeze>) -> Result<StatusCode, Problem> {
    let request = v1::FreezeRequest {
        why: body.why,
        ..Default::default()
    };
    caller.fleet().freeze(request).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// End a freeze, release a brake, and forget which parts of the cloud have failed
#[utoipa::path(post, path = "/v1/fleet/thaw", tag = "fleet",
    responses((status = 204, description = "Done")))]
async fn thaw(caller: Caller) -> Result<StatusCode, Problem> {
    caller.fleet().thaw(v1::ThawRequest::default()).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Let a worker finish its photos, and give it no new ones
#[utoipa::path(post, path = "/v1/fleet/drain", tag = "fleet", request_body = NamedWorker,
    responses((status = 204, description = "Done")))]
async fn drain(caller: Caller, Json(body): Json<NamedWorker>) -> Result<StatusCode, Problem> {
    let request = v1::DrainWorkerRequest {
        name: body.worker,
        ..Default::default()
    };
    caller.operator().drain_worker(request).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Give a drained worker photos again
#[utoipa::path(post, path = "/v1/fleet/resume", tag = "fleet", request_body = NamedWorker,
    responses((status = 204, description = "Done")))]
async fn resume(caller: Caller, Json(body): Json<NamedWorker>) -> Result<StatusCode, Problem> {
    let request = v1::ResumeWorkerRequest {
        name: body.worker,
        ..Default::default()
    };
    caller.operator().resume_worker(request).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Buy nothing in a pool for a while
#[utoipa::path(post, path = "/v1/fleet/ban", tag = "fleet", request_body = NewBan,
    responses((status = 204, description = "Done")))]
async fn ban(caller: Caller, Json(body): Json<NewBan>) -> Result<StatusCode, Problem> {
    if body.seconds == 0 {
        return Err(Problem::invalid("seconds", "must be at least 1"));
    }
    let request = v1::BanRequest {
        pool: Some(pool(&body.pool)?),
        for_us: body.seconds.saturating_mul(SECOND),
        why: body.why,
        ..Default::default()
    };
    caller.fleet().ban(request).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lift the ban of a pool, and open it if it is closed
#[utoipa::path(post, path = "/v1/fleet/unban", tag = "fleet", request_body = NamedPool,
    responses((status = 204, description = "Done")))]
async fn unban(caller: Caller, Json(body): Json<NamedPool>) -> Result<StatusCode, Problem> {
    let request = v1::BanRequest {
        pool: Some(pool(&body.pool)?),
        ..Default::default()
    };
    caller.fleet().ban(request).await?;
    Ok(StatusCode::NO_CONTENT)
}
