//! Reads with which the leader keeps head office's facts up to date.

use super::{Context, ListReports, Query};
use crate::reply::CommandError;
use crate::state::past::Lookup;
use crate::state::visits::REPORT;
use crate::types::{EntryId, Time};
use crate::version::WEB;

/// The cluster's time and the names of all environments; `None` while the cluster's version has no facts. An older
/// leader would delete their files.
#[derive(Clone, Debug)]
pub struct FactEnvironments;

impl Query for FactEnvironments {
    type Output = Option<(Time, Vec<String>)>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let names = cx.state.environments.iter().map(|(_, one)| one.name.clone());
        Ok((cx.state.version() >= WEB).then(|| (cx.now, names.collect())))
    }
}

/// One page of the visits whose newest report was written after an entry.
#[derive(Clone, Debug)]
pub struct NewReports {
    /// Only reports whose document's id is greater.
    pub since: EntryId,
    /// Only reports that were written after this time.
    pub after: Time,
}

impl NewReports {
    fn list(&self, cx: &Context<'_>) -> ListReports {
        // An id says when its entry was written, unless it is a log index from before version 7.
        let is_time = self.since > cx.state.applied();
        let since = if is_time {
            self.since.wrapping_add(cx.state.ids_from())
        } else {
            0
        };
        ListReports::After {
            at: self.after.max(Time(since)),
            limit: 0,
        }
    }
}

/// The answer to [`NewReports`].
#[derive(Clone, Debug, Default)]
pub struct NewReportsPage {
    /// The id of each report's document, and that of its visit.
    pub reports: Vec<(EntryId, String)>,
    /// `after` for the next page.
    pub next: Option<Time>,
    /// Each report that appears from now on has a greater id than this.
    pub covers: EntryId,
}

impl Query for NewReports {
    type Output = NewReportsPage;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        self.list(cx).lookup(cx)
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let (mut page, documents) = (NewReportsPage::default(), &cx.state.documents);
        let Some(env) = cx.env() else {
            return Ok(page);
        };
        // A document's id is that of its first part, and it appears with its last.
        let unfinished = documents.upload_ids(env, REPORT).map(|id| id.saturating_sub(1));
        page.covers = unfinished.fold(cx.state.last_id(), EntryId::min);
        let listed = self.list(cx).page(cx.state, env);
        page.next = listed.reports.last().filter(|_| listed.more).map(|last| last.at);
        for one in listed.reports.into_iter().filter(|one| one.is_newest) {
            let id = cx
                .state
                .visit_report(env, &one.visit)
                .map(|(_, report)| report.id);
            page.reports
                .extend(id.filter(|id| *id > self.since).map(|id| (id, one.visit)));
        }
        Ok(page)
    }
}
