//! Keeps the [`Upkeep`] in documents, and lets an admin take back the promise of backups to a place.

use async_trait::async_trait;
use rebound_core::command::Finish;
use rebound_core::query::GetLineage;
use rebound_core::types::Time;
use rebound_proto::v1;
use serde::{Deserialize, Serialize};

use crate::backend::NodeError;
use crate::backend::upkeep::{Change, Promises, Upkeep, key};
use crate::context::{CallContext, PROBE_ENVIRONMENT};
use crate::documents::{DocumentStore, unless_damaged};
use crate::error::ApiError;
use crate::service::Service;

/// The names of the documents.
const PROMISES: &str = "backups";
const SCRUB: &str = "scrub";

#[derive(Default, Serialize, Deserialize)]
struct Stored {
    /// A restored cluster has another id, and is not bound by its ancestor's promises.
    cluster: String,
    places: Promises,
}

#[async_trait]
impl Upkeep for DocumentStore {
    async fn cluster_time(&self) -> Result<Time, NodeError> {
        let lineage = self.read(PROBE_ENVIRONMENT, GetLineage).await?;
        Ok(lineage.map_or(Time(0), |lineage| lineage.now))
    }

    async fn change_promises(&self, change: Change<'_>) -> Result<Promises, NodeError> {
        loop {
            let lineage = self.read(PROBE_ENVIRONMENT, GetLineage).await?;
            let cluster = lineage.map(|lineage| lineage.cluster.0).unwrap_or_default();
            let after = self.newest(PROBE_ENVIRONMENT, PROMISES).await?;
            let found = self.json::<Stored>(PROBE_ENVIRONMENT, PROMISES, after).await;
            let (_, mut stored) = unless_damaged(found)?;
            if stored.cluster != cluster {
                (stored.cluster, stored.places) = (cluster, Promises::new());
            }
            let before = stored.places.clone();
            change(&mut stored.places);
            if stored.places == before {
                return Ok(before);
            }
            let content = serde_json::to_vec(&stored).expect("it has only numbers and text");
            let written = self.put(PROBE_ENVIRONMENT, PROMISES, after, content, Finish::default());
            match written.await {
                Err(why) if why.is_changed() => {}
                written => return written.map(|_| stored.places),
            }
        }
    }

    async fn scrub_progress(&self) -> Result<Option<serde_json::Value>, NodeError> {
        Ok(unless_damaged(self.json(PROBE_ENVIRONMENT, SCRUB, 0).await)?.1)
    }

    async fn save_scrub_progress(&self, json: Vec<u8>) -> Result<(), NodeError> {
        let after = self.newest(PROBE_ENVIRONMENT, SCRUB).await?;
        let written = self.put(PROBE_ENVIRONMENT, SCRUB, after, json, Finish::default());
        written.await.map(drop)
    }
}

pub(crate) async fn forget_place(
    service: &Service,
    call: &CallContext,
    request: v1::ForgetPlaceRequest,
) -> Result<v1::ForgetPlaceReply, ApiError> {
    service.must_lead()?;
    let (place, health) = (key(&request.place), service.host.backups().unwrap_or_default());
    let (meant, which) = if request.ends {
        (health.dropped, "that have left the leader's settings")
    } else {
        (health.replaced, "that the leader has found empty or replaced")
    };
    if !meant.iter().any(|url| key(url) == place) {
        let why = format!("is not among the places {which}: {meant:?}");
        return Err(ApiError::invalid("place", why));
    }
    let forget = |all: &mut Promises| _ = all.remove(place);
    service.documents.change_promises(&forget).await?;
    let outcome = if request.ends { "end" } else { "begin anew" };
    let what = format!("Operator/ForgetPlace: the backups in {place} {outcome}");
    service.audit_now(call, &what).await;
    Ok(v1::ForgetPlaceReply {})
}
