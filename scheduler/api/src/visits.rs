//! Visits to stores.

use rebound_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::text::{text_opt, time_opt};

/// How far a visit is. `open`: more photos may come. `working`: it is closed, and photos are being read. `complete`: it
/// is closed, and all are read. `partial`: nobody closed it in time, so photos may be lacking.
#[derive(Clone, Debug, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum VisitState {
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
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct VisitSummary {
    pub id: String,
    /// The id, unless the visit came from the command line or a queue.
    pub name: String,
    /// The store's number; null: not known.
    pub store: Option<String>,
    /// Who visited the store; null: not known.
    pub rep: Option<String>,
    /// Her id; null if she is not among the people.
    pub rep_id: Option<String>,
    /// The date in the store.
    #[schema(value_type = String, format = Date)]
    pub date: Option<String>,
    pub state: VisitState,
    /// The perfect-store score of the newest stored report, 0 to 1.
    pub score: Option<f64>,
    /// When an open visit closes as partial, unless a photo comes first.
    #[schema(format = DateTime)]
    pub closes_at: Option<String>,
    /// How many of its jobs have not ended. Each upload is one job.
    pub live_jobs: u64,
    /// Until when some of its photos wait because their environment sleeps; absent if none does.
    #[schema(format = DateTime)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_until: Option<String>,
    /// The newest stored revision of its report; null: there are only preliminary ones so far.
    pub report: Option<u64>,
    /// The store's name in the catalogue.
    pub store_name: Option<String>,
    /// Null if the visit has no stored report, or one of an earlier build. Lists also count newer answers.
    pub findings: Option<VisitFindings>,
    /// In a list with `same_photos=true`: up to 10 other visits that have one of its photos. Absent if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub same_photos: Vec<String>,
    /// The pushed version that reads its photos, as `NAME@PREFIX`. Absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

impl VisitState {
    /// Its name in JSON.
    pub fn name(self) -> &'static str {
        ["open", "working", "complete", "partial"][self as usize]
    }
}

/// A visit as the command line shows it.
#[derive(Clone, Debug, Serialize)]
pub struct VisitView {
    /// What commands accept for this visit: its id, or `NAME@STORE` if the id is also the name of other visits.
    pub visit: String,
    #[serde(flatten)]
    pub summary: VisitSummary,
}

/// What a visit's report says, in short.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, ToSchema)]
pub struct VisitFindings {
    /// Must-stock products that are on the shelf.
    pub found: u32,
    /// Those that are asked about or not checked.
    pub open: u32,
    pub missing: u32,
    /// All must-stock products.
    pub of: u32,
    /// Questions and requests for another photo that have no answer.
    pub unanswered: u32,
    /// The perfect-store score if all that is open is bad news, 0 to 1.
    pub score_at_least: Option<f64>,
    /// That score if it is all good news. Null for a report of an earlier version.
    pub score_at_most: Option<f64>,
    /// How many of the found products rest only on the rep's word.
    pub on_word: u32,
    /// True if the photos show only a part of a shelf that an earlier visit saw.
    pub part_of_shelf: bool,
    /// Actions and gaps that have no answer.
    pub undone: u32,
}

impl From<v1::VisitFindings> for VisitFindings {
    fn from(all: v1::VisitFindings) -> VisitFindings {
        VisitFindings {
            found: all.found,
            open: all.open,
            missing: all.missing,
            of: all.of,
            unanswered: all.unanswered,
            score_at_least: all.score_at_least,
            score_at_most: all.score_at_most,
            on_word: all.on_word,
            part_of_shelf: all.part_of_shelf,
            undone: all.undone,
        }
    }
}

/// A store. What the catalogue does not say is empty.
#[derive(Serialize, ToSchema)]
pub struct Store {
    /// The number with which a visit is opened.
    pub store: String,
    pub name: String,
    pub chain: String,
    pub channel: String,
    pub region: String,
    /// The name under which its rep signs in.
    pub rep: String,
    pub address: String,
    pub city: String,
}

impl From<v1::CatalogueStore> for Store {
    fn from(one: v1::CatalogueStore) -> Store {
        Store {
            store: one.store,
            name: one.name,
            chain: one.chain,
            channel: one.channel,
            region: one.region,
            rep: one.rep,
            address: one.address,
            city: one.city,
        }
    }
}

impl From<v1::Visit> for VisitView {
    fn from(visit: v1::Visit) -> VisitView {
        VisitView {
            visit: visit.visit.clone(),
            summary: visit.into(),
        }
    }
}

impl From<v1::Visit> for VisitSummary {
    fn from(visit: v1::Visit) -> VisitSummary {
        // Older servers send only `visit`, `live_jobs` and `report`.
        let state = match visit.state() {
            v1::VisitState::Open => VisitState::Open,
            v1::VisitState::Working => VisitState::Working,
            v1::VisitState::Unspecified if visit.live_jobs > 0 => VisitState::Working,
            v1::VisitState::Complete | v1::VisitState::Unspecified => VisitState::Complete,
            v1::VisitState::Partial => VisitState::Partial,
        };
        VisitSummary {
            id: text_opt(visit.id).unwrap_or_else(|| visit.visit.clone()),
            name: text_opt(visit.name).unwrap_or_else(|| visit.visit.clone()),
            rep_id: text_opt(visit.rep_id),
            store: text_opt(visit.store),
            rep: text_opt(visit.rep),
            date: text_opt(visit.date),
            state,
            score: visit.score,
            store_name: text_opt(visit.store_name),
            findings: visit.findings.map(Into::into),
            same_photos: visit.same_photos,
            version: text_opt(visit.version),
            closes_at: time_opt(visit.closes_at_us),
            live_jobs: visit.live_jobs,
            held_until: time_opt(visit.held_until_us),
            report: (visit.report > 0).then_some(visit.report),
        }
    }
}
