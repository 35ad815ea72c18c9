//! Workers, and what they offer.

use rebound_proto::v1;
use serde::Serialize;

use crate::jobs::ResourcesView;
use crate::pools::market;
use crate::recognisers::PlatformView;
use crate::text::{hex_opt, text_opt, time_opt};

/// A worker, as JSON output shows it.
#[derive(Clone, Debug, Serialize)]
pub struct WorkerView {
    pub worker: u64,
    pub name: String,
    pub state: String,
    pub pool: Option<PoolView>,
    pub slots: u32,
    pub resources: Option<ResourcesView>,
    pub recognisers: Vec<RecogniserView>,
    /// None if it runs no pushed versions.
    pub platform: Option<PlatformView>,
    pub given: u64,
    pub running: u32,
    pub spooled: u32,
    pub succeeded: u64,
    pub failed: u64,
    pub heard_ms_ago: u64,
    pub joined_at: Option<String>,
    pub ended_at: Option<String>,
    pub why: Option<String>,
    pub at_risk: bool,
    pub unhealthy: Option<String>,
    pub version: String,
}

/// A capacity pool of EC2.
#[derive(Clone, Debug, Serialize)]
pub struct PoolView {
    pub region: String,
    pub zone_id: String,
    pub instance_type: String,
    pub market: &'static str,
}

/// A recogniser that a worker offers.
#[derive(Clone, Debug, Serialize)]
pub struct RecogniserView {
    pub name: String,
    pub digest: Option<String>,
}

impl From<v1::Worker> for WorkerView {
    fn from(worker: v1::Worker) -> Self {
        let pool = |pool: v1::Pool| PoolView {
            market: market(pool.market()).unwrap_or("unspecified"),
            region: pool.region,
            zone_id: pool.zone_id,
            instance_type: pool.instance_type,
        };
        let recogniser = |r: v1::RecogniserRef| RecogniserView {
            digest: hex_opt(&r.digest),
            name: r.name,
        };
        Self {
            worker: worker.id,
            name: worker.name,
            state: worker.state,
            pool: worker.pool.map(pool),
            slots: worker.slots,
            resources: worker.resources.map(Into::into),
            recognisers: worker.recognisers.into_iter().map(recogniser).collect(),
            platform: worker.platform.map(Into::into),
            given: worker.given,
            running: worker.running,
            spooled: worker.spooled,
            succeeded: worker.succeeded,
            failed: worker.failed,
            heard_ms_ago: worker.heard_us_ago / 1_000,
            joined_at: time_opt(worker.joined_us),
            ended_at: time_opt(worker.ended_us),
            why: text_opt(worker.why),
            at_risk: worker.at_risk,
            unhealthy: text_opt(worker.unhealthy),
            version: worker.version,
        }
    }
}
