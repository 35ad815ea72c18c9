//! The JSON of visits.

use rebound_api::text::text_opt;
use rebound_api::visits::VisitFindings;
use rebound_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::time::rfc3339;

/// How far a visit is. `open`: more photos may come. `working`: it is closed, and photos are being read. `complete`: it
/// is closed, and all are read. `partial`: nobody closed it in time, so photos may be lacking.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum VisitState {
    Open,
    Working,
    Complete,
    Partial,
}

impl From<VisitState> for v1::VisitState {
    fn from(state: VisitState) -> v1::VisitState {
        match state {
            VisitState::Open => v1::VisitState::Open,
            VisitState::Working => v1::VisitState::Working,
            VisitState::Complete => v1::VisitState::Complete,
            VisitState::Partial => v1::VisitState::Partial,
        }
    }
}

/// A visit as lists show it.
#[derive(Clone, PartialEq, Serialize, ToSchema)]
pub(super) struct VisitSummary {
    id: String,
    /// The id, unless the visit came from the command line or a queue.
    name: String,
    /// The store's number; null: not known.
    store: Option<String>,
    /// Who visited the store; null: not known.
    rep: Option<String>,
    /// The date in the store.
    #[schema(format = Date)]
    date: String,
    state: VisitState,
    /// The perfect-store score of the newest stored report, 0 to 1.
    score: Option<f64>,
    /// When an open visit closes as partial, unless a photo comes first.
    #[schema(format = DateTime)]
    closes_at: Option<String>,
    /// How many of its jobs have not ended. Each upload is one job.
    live_jobs: u64,
    /// Until when some of its photos wait because their environment sleeps; absent if none does.
    #[schema(format = DateTime)]
    #[serde(skip_serializing_if = "Option::is_none")]
    held_until: Option<String>,
    /// The newest stored revision of its report; null: there are only preliminary ones so far.
    report: Option<u64>,
    /// The store's name in the catalogue.
    store_name: Option<String>,
    /// Null if the visit has no stored report, or one of an earlier build. Lists also count newer answers.
    findings: Option<VisitFindings>,
    /// In a list with `same_photos=true`: up to 10 other visits that have one of its photos. Absent if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    same_photos: Vec<String>,
    /// The pushed version that reads its photos, as `NAME@PREFIX`. Absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

impl From<v1::Visit> for VisitSummary {
    fn from(visit: v1::Visit) -> VisitSummary {
        VisitSummary {
            state: match visit.state() {
                v1::VisitState::Open => VisitState::Open,
                v1::VisitState::Working | v1::VisitState::Unspecified => VisitState::Working,
                v1::VisitState::Complete => VisitState::Complete,
                v1::VisitState::Partial => VisitState::Partial,
            },
            id: visit.id,
            name: visit.name,
            store: text_opt(visit.store),
            rep: text_opt(visit.rep),
            date: visit.date,
            score: visit.score,
            store_name: text_opt(visit.store_name),
            findings: visit.findings.map(Into::into),
            same_photos: visit.same_photos,
            version: text_opt(visit.version),
            closes_at: (visit.closes_at_us > 0).then(|| rfc3339(visit.closes_at_us)),
            live_jobs: visit.live_jobs,
            held_until: (visit.held_until_us > 0).then(|| rfc3339(visit.held_until_us)),
            report: (visit.report > 0).then_some(visit.report),
        }
    }
}

/// A visit to a store.
#[derive(Clone, PartialEq, Serialize, ToSchema)]
pub(super) struct Visit {
    #[serde(flatten)]
    summary: VisitSummary,
    /// How many photos have arrived, with replaced ones, and without those that have left the report. It falls to 0 when their results expire.
    photos: u64,
    /// The recogniser that reads the photos.
    recogniser: String,
    /// True if the catalogue lacks the store. The report then checks only the rules for all stores.
    unknown_store: bool,
}

impl Visit {
    /// True if the visit waits for nothing, so that its report is not preliminary.
    pub(super) fn is_finished(&self) -> bool {
        matches!(self.summary.state, VisitState::Complete | VisitState::Partial)
    }
}

impl From<v1::VisitReply> for Visit {
    fn from(reply: v1::VisitReply) -> Visit {
        Visit {
            summary: reply.visit.unwrap_or_default().into(),
            photos: reply.photos,
            recogniser: reply.recogniser,
            unknown_store: reply.unknown_store,
        }
    }
}

/// A page of visits.
#[derive(Serialize, ToSchema)]
pub(super) struct VisitPage {
    pub visits: Vec<VisitSummary>,
    /// The `cursor` of the next page; null: there is none.
    pub next: Option<String>,
}
