//! The places to which the cluster has promised its backups. They are in a document, so every leader knows them, whatever
//! its settings say. Start with [`change`].

use std::collections::BTreeMap;

use rebound_core::command::Finish;
use rebound_core::query::GetLineage;
use rebound_core::types::Time;
use rebound_proto::v1;
use serde::{Deserialize, Serialize};

use crate::backend::NodeError;
use crate::context::{CallContext, PROBE_ENVIRONMENT};
use crate::documents::{DocumentStore, unless_damaged};
use crate::error::ApiError;
use crate::service::Service;

const DOCUMENT: &str = "backups";

/// By the [`key`] of their place.
pub type Promises = BTreeMap<String, Promise>;

/// What the cluster knows of a place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promise {
    /// The number that the cluster has left there.
    pub identity: u64,
    /// While backups fail: the latest time that the place could restore.
    pub stuck_at: Option<Time>,
}

#[derive(Default, Serialize, Deserialize)]
struct Stored {
    /// A restored cluster has another id, and is not bound by its ancestor's promises.
    cluster: String,
    places: Promises,
}

/// A place's URL without a slash at its end.
pub fn key(url: &str) -> &str {
    url.trim_end_matches('/')
}

/// The promises. This server must lead.
pub async fn read(documents: &DocumentStore) -> Result<Promises, NodeError> {
    change(documents, |_| {}).await
}

/// Changes the promises, writes them if that made a difference, and returns them.
pub async fn change(
    documents: &DocumentStore,
    change: impl Fn(&mut Promises),
) -> Result<Promises, NodeError> {
    loop {
        let lineage = documents.read(PROBE_ENVIRONMENT, GetLineage).await?;
        let cluster = lineage.map(|lineage| lineage.cluster.0).unwrap_or_default();
        let after = documents.newest(PROBE_ENVIRONMENT, DOCUMENT).await?;
        let found = documents.json::<Stored>(PROBE_ENVIRONMENT, DOCUMENT, after).await;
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
        let written = documents.put(PROBE_ENVIRONMENT, DOCUMENT, after, content, Finish::default());
        match written.await {
            Err(why) if why.is_changed() => {}
            written => return written.map(|_| stored.places),
        }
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
    change(&service.documents, |all| _ = all.remove(place)).await?;
    let outcome = if request.ends { "end" } else { "begin anew" };
    let what = format!("Operator/ForgetPlace: the backups in {place} {outcome}");
    service.audit_now(call, &what).await;
    Ok(v1::ForgetPlaceReply {})
}
