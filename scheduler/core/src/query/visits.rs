//! Reads of visits to stores.

use super::jobs::JobView;
use super::{Context, Query, page_size};
use crate::limits::LIST_MAX;
use crate::reply::Rejected;
use crate::state::work::documents::Document;
use crate::state::work::visits::{CATALOGUE, REPORT};
use crate::types::{EntryId, Time};

/// All jobs of a visit, its newest report, and the number of the catalogue's newest revision.
#[derive(Clone, Debug)]
pub struct GetVisit {
    /// The visit's name.
    pub visit: String,
}

impl Query for GetVisit {
    type Output = VisitView;

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, Rejected> {
        let (state, visit) = (cx.state, self.visit.as_str());
        let missing = || Rejected::Missing {
            what: format!("visit {visit}"),
        };
        let env = cx.env().ok_or_else(missing)?;
        let view = |id| Some(JobView::new(cx, env, id, state.jobs.get_in(env, id)?));
        let jobs: Vec<_> = state.visits.jobs(env, visit).filter_map(view).collect();
        let report = state.documents.newest(env, &format!("{REPORT}{visit}"));
        if jobs.is_empty() && report.is_none() {
            return Err(missing());
        }
        Ok(VisitView {
            covers: state.last_id(),
            jobs,
            report: report.map(|(number, one)| (number, one.clone())),
            catalogue: state
                .documents
                .newest(env, CATALOGUE)
                .map_or(0, |(number, _)| number),
            now: state.now(),
        })
    }
}

/// A visit as reports need it.
#[derive(Clone, Debug)]
pub struct VisitView {
    /// The last entry that this view covers.
    pub covers: EntryId,
    /// The visit's jobs, the oldest first.
    pub jobs: Vec<JobView>,
    /// The newest report and its number; `None`: there is none.
    pub report: Option<(u64, Document)>,
    /// The number of the catalogue's newest revision; 0: there is none.
    pub catalogue: u64,
    /// What the cluster's clock showed at the last applied entry.
    pub now: Time,
}

/// Visits that still have jobs in the cluster: each with its name, the number of its jobs that have not ended, and the
/// number of its newest report (0: none).
#[derive(Clone, Debug)]
pub struct ListVisits {
    /// Only names that sort after this.
    pub after: String,
    /// At most [`LIST_MAX`]; 0 means that maximum.
    pub limit: u32,
}

impl Query for ListVisits {
    type Output = Vec<(String, u64, u64)>;

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, Rejected> {
        let state = cx.state;
        let Some(env) = cx.env() else {
            return Ok(Vec::new());
        };
        let view = |visit: &str| {
            let jobs = state.visits.jobs(env, visit);
            let live = jobs.filter(|job| {
                state
                    .jobs
                    .get_in(env, *job)
                    .is_some_and(|job| job.phase.is_live())
            });
            let report = state.documents.newest(env, &format!("{REPORT}{visit}"));
            (
                visit.to_owned(),
                live.count() as u64,
                report.map_or(0, |(number, _)| number),
            )
        };
        let names = state.visits.of(env, &self.after);
        Ok(names
            .take(page_size(self.limit, LIST_MAX) as usize)
            .map(view)
            .collect())
    }
}
