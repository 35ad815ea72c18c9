//! Visits to stores.

use rebound_proto::v1;
use serde::Serialize;
use utoipa::ToSchema;

use crate::text::time_opt;

/// A visit to a store.
#[derive(Clone, Debug, Serialize)]
pub struct VisitView {
    /// What commands accept for this visit: its id, or `NAME@STORE` if the id is also the name of other visits.
    pub visit: String,
    /// Unique in the environment. Reports, webhooks and copies in S3 have it.
    pub id: String,
    /// What its creator called it.
    pub name: String,
    /// The store's number; `None`: not known.
    pub store: Option<String>,
    /// Who visited the store; `None`: not known.
    pub rep: Option<String>,
    /// The date in the store; `None` from older servers.
    pub date: Option<String>,
    /// `open`, `working`, `complete` or `partial`.
    pub state: &'static str,
    /// The perfect-store score of the newest stored report, 0 to 1.
    pub score: Option<f64>,
    /// When an open visit closes as partial, unless a photo comes first, in RFC 3339.
    pub closes_at: Option<String>,
    /// How many of its jobs have not ended.
    pub live_jobs: u64,
    /// Until when some of its photos wait because their environment sleeps, in RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_until: Option<String>,
    /// The newest revision of the visit's report; `None` if the visit has only preliminary reports so far.
    pub report: Option<u64>,
    /// The store's name in the catalogue.
    pub store_name: Option<String>,
    /// `None` if the visit has no stored report, or one of an earlier build.
    pub findings: Option<VisitFindings>,
    /// Other visits that have one of its photos, if that was asked for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub same_photos: Vec<String>,
    /// The pushed version that reads its photos, as `NAME@PREFIX`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub version: String,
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
    /// How many of the found products rest only on the rep's word.
    pub on_word: u32,
    /// True if the photos show only a part of a shelf that an earlier visit saw.
    pub part_of_shelf: bool,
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
            on_word: all.on_word,
            part_of_shelf: all.part_of_shelf,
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
        let known = |text: String| Some(text).filter(|text| !text.is_empty());
        // Older servers send only `visit`, `live_jobs` and `report`.
        let state = match visit.state() {
            v1::VisitState::Open => "open",
            v1::VisitState::Working => "working",
            v1::VisitState::Unspecified if visit.live_jobs > 0 => "working",
            v1::VisitState::Complete | v1::VisitState::Unspecified => "complete",
            v1::VisitState::Partial => "partial",
        };
        VisitView {
            id: known(visit.id).unwrap_or_else(|| visit.visit.clone()),
            name: known(visit.name).unwrap_or_else(|| visit.visit.clone()),
            visit: visit.visit,
            store: known(visit.store),
            rep: known(visit.rep),
            date: known(visit.date),
            state,
            score: visit.score,
            store_name: known(visit.store_name),
            findings: visit.findings.map(Into::into),
            same_photos: visit.same_photos,
            version: visit.version,
            closes_at: time_opt(visit.closes_at_us),
            live_jobs: visit.live_jobs,
            held_until: time_opt(visit.held_until_us),
            report: (visit.report > 0).then_some(visit.report),
        }
    }
}
