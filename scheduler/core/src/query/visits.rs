//! Reads of visits to stores.

use std::collections::BTreeSet;

use jiff::civil::Date;

use super::jobs::JobView;
use super::{Context, Query, page_size};
use crate::limits::{LIST_MAX, REPORTS_AT_ONCE};
use crate::reply::CommandError;
use crate::state::State;
use crate::state::past::{Kind, Lookup, Scan, Take};
use crate::state::work::documents::Document;
use crate::state::work::visits::{
    CATALOGUE, EARLIER_MAX, REPORT, Visit, VisitRef, VisitState, scans_before, scans_of_photos,
};
use crate::types::{EntryId, EnvId, Time};
use crate::version::{IDS, VISITS};

/// A visit as lists show it.
#[derive(Clone, Debug)]
pub struct VisitRow {
    /// The visit's id.
    pub id: String,
    /// See [`State::visit_address`].
    pub address: String,
    /// The visit's record.
    pub record: Visit,
    /// When the visit closes by itself, if it is open.
    pub closes_at: Option<Time>,
    /// How far the visit is.
    pub state: VisitState,
    /// How many of its jobs have not ended.
    pub live_jobs: u64,
    /// Until when some of its photos wait because their environment sleeps.
    pub held_until: Option<Time>,
    /// The number of its newest report; 0: there is none.
    pub report: u64,
    /// The note of that report's document.
    pub report_note: String,
    /// True if that report lacks the rep's latest answers.
    pub has_newer_answers: bool,
}

impl VisitRow {
    pub(super) fn new(state: &State, env: EnvId, id: &str, record: Visit) -> VisitRow {
        let live = || state.live_visit_jobs(env, id);
        let is_held = |_: &Time| live().any(|job| state.held_until(job.spec).is_some());
        let report = state.visit_report(env, id);
        VisitRow {
            id: id.to_owned(),
            address: state.visit_address(env, id, &record),
            closes_at: record.deadline().map(|uptime| state.outages.time_at(uptime)),
            state: state.visit_state(env, id, &record),
            live_jobs: live().count() as u64,
            held_until: state.holds_until(env).filter(is_held),
            report: report.map_or(0, |(number, _)| number),
            report_note: report.map(|(_, one)| one.note.clone()).unwrap_or_default(),
            has_newer_answers: report.is_some_and(|(_, one)| one.basis < state.visit_answered(env, id)),
            record,
        }
    }
}

/// One visit, with all that its report depends on.
#[derive(Clone, Debug)]
pub struct GetVisit {
    /// Which visit.
    pub visit: VisitRef,
}

/// A visit as reports need it.
#[derive(Clone, Debug)]
pub struct VisitView {
    /// The visit itself.
    pub row: VisitRow,
    /// See [`State::visit_version`].
    pub version: u64,
    /// The recogniser for photos that name none.
    pub recogniser: String,
    /// False while the cluster runs below version [`VISITS`], and stores no records.
    pub is_recorded: bool,
    /// The version at which the cluster runs.
    pub cluster_version: u16,
    /// True if the core waits for the next revision of the report, or for the summary of the newest.
    pub is_due: bool,
    /// The last entry that this view covers.
    pub covers: EntryId,
    /// The last entry that the stored report must cover.
    pub changed: EntryId,
    /// The entry with the rep's last answer; 0: there is none.
    pub answered: EntryId,
    /// The visit's jobs, the oldest first, without those of withdrawn photos.
    pub jobs: Vec<JobView>,
    /// The newest report; `None`: there is none.
    pub report: Option<Document>,
    /// For each kept revision of the report, the last entry that it covers.
    pub reported: Vec<EntryId>,
    /// The numbers of the catalogue's kept revisions, the oldest first.
    pub catalogues: Vec<u64>,
    /// What the cluster's clock showed at the last applied entry.
    pub now: Time,
}

impl VisitView {
    /// When its first photo came; 0: it has none.
    pub fn begun_us(&self) -> u64 {
        self.jobs.first().map_or(0, |job| job.job.opened.0)
    }

    /// The number of the catalogue's newest revision; 0: there is none.
    pub fn catalogue(&self) -> u64 {
        self.catalogues.last().copied().unwrap_or(0)
    }

    /// How many photos the visit's jobs have.
    pub fn photos(&self) -> u64 {
        self.jobs.iter().map(|job| job.job.tasks).sum()
    }
}

impl Query for GetVisit {
    type Output = VisitView;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        Take::Visits.of(cx.state.scans_to_find(cx.env_with_past()?, &self.visit))
    }

    fn run(&self, cx: &Context<'_>) -> Result<VisitView, CommandError> {
        let state = cx.state;
        let env = cx.env().ok_or_else(|| self.visit.missing())?;
        let id = state.find_visit(env, &self.visit)?;
        let record = state.visit(env, &id).ok_or_else(|| self.visit.missing())?;
        let job = |job| Some(JobView::new(cx, env, job, state.jobs.get_in(env, job)?));
        let key = (env, id.clone());
        let counts = |job: &_| !state.uploads.is_withdrawn(&key, *job);
        let name = format!("{REPORT}{id}");
        let reports = state.documents.revisions(env, &name);
        let catalogues = state.documents.revisions(env, CATALOGUE);
        Ok(VisitView {
            version: state.visit_version(env, &id, &record),
            recogniser: state.visit_recogniser(env, &record).to_owned(),
            is_recorded: state.version() >= VISITS,
            cluster_version: state.version(),
            is_due: state.visits.is_due(&(env, id.clone())),
            covers: state.last_id(),
            changed: state.visit_changed(env, &id, &record),
            answered: state.visit_answered(env, &id),
            jobs: state
                .visits
                .jobs(env, &id)
                .filter(counts)
                .filter_map(job)
                .collect(),
            report: state.visit_report(env, &id).map(|(_, report)| report.clone()),
            reported: reports.map(|(_, report)| report.basis).collect(),
            catalogues: catalogues.map(|(number, _)| number).collect(),
            now: state.now(),
            row: VisitRow::new(state, env, &id, record.into_owned()),
        })
    }
}

/// The id of the store's visit before this one; see [`State::visit_before`].
#[derive(Clone, Debug)]
pub struct GetVisitBefore {
    /// The visit's id.
    pub id: String,
    /// Its store and its date.
    pub store: String,
    pub date: Date,
}

impl Query for GetVisitBefore {
    type Output = Option<String>;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        let env = cx.env_with_past()?;
        let others = scans_before(env, &self.store, self.date, EARLIER_MAX)
            .into_iter()
            .flatten();
        Take::Visits.of(others.chain(cx.state.scan_visit(env, &self.id)))
    }

    fn run(&self, cx: &Context<'_>) -> Result<Option<String>, CommandError> {
        let before = cx.env().and_then(|env| cx.state.visit_before(env, &self.id));
        Ok(before.map(str::to_owned))
    }
}

/// The ids of the first few visits with each of these [`Visit::photo_hashes`].
#[derive(Clone, Debug)]
pub struct GetVisitsWithPhotos(pub Vec<u64>);

impl Query for GetVisitsWithPhotos {
    type Output = BTreeSet<String>;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        Take::Heads.of(scans_of_photos(cx.env_with_past()?, &self.0))
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let scans = cx.env().into_iter().flat_map(|env| scans_of_photos(env, &self.0));
        let listed = scans.flat_map(|scan| cx.state.visits.listed(scan));
        Ok(listed.map(|(_, id)| id.to_owned()).collect())
    }
}

/// Like [`GetVisit`], but the leader holds the answer back while the visit's version is `seen`, at most until the
/// request's time limit.
#[derive(Clone, Debug)]
pub struct WatchVisit {
    /// The visit's id.
    pub id: String,
    /// The [`VisitView::version`] that the caller knows.
    pub seen: u64,
    /// Also hold the answer back while the visit is not finished.
    pub until_finished: bool,
}

impl WatchVisit {
    /// True if the visit exists, and has nothing that the caller waits for.
    pub(crate) fn must_wait(&self, state: &State, env: EnvId) -> bool {
        let visit = state.visit(env, &self.id);
        visit.is_some_and(|visit| {
            (self.until_finished && !state.visit_state(env, &self.id, &visit).is_finished())
                || state.visit_version(env, &self.id, &visit) == self.seen
        })
    }
}

impl Query for WatchVisit {
    type Output = VisitView;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        Take::Visits.of(cx.state.scan_visit(cx.env_with_past()?, &self.id))
    }

    fn run(&self, cx: &Context<'_>) -> Result<VisitView, CommandError> {
        let visit = VisitRef::Id(self.id.clone());
        GetVisit { visit }.run(cx)
    }
}

/// Stored revisions of reports, by the time at which they were written. That time is the log entry's: unique, rising,
/// and the same on every server. So it is a cursor that skips nothing, and says nothing of other environments.
#[derive(Clone, Copy, Debug)]
pub enum ListReports {
    /// The revisions after a time, the oldest first. `limit` is at most [`LIST_MAX`]; 0 means that maximum.
    After { at: Time, limit: u32 },
    /// The revisions before a time, the newest first.
    Before { at: Time, limit: u32 },
}

/// A stored revision of a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenReport {
    /// When it was written.
    pub at: Time,
    /// The visit's id.
    pub visit: String,
    /// The revision's number.
    pub revision: u64,
    /// False if the visit has a later revision.
    pub is_newest: bool,
}

/// A page of revisions of reports.
#[derive(Clone, Debug, Default)]
pub struct ReportPage {
    /// The revisions.
    pub reports: Vec<WrittenReport>,
    /// True if more follow.
    pub more: bool,
}

impl ListReports {
    pub(crate) fn page(self, state: &State, env: EnvId) -> ReportPage {
        let (ListReports::After { at, limit } | ListReports::Before { at, limit }) = self;
        let within = |period| state.documents.reports(env, period);
        let mut all: Box<dyn Iterator<Item = _>> = match self {
            ListReports::After { .. } => Box::new(within(Time(at.0.saturating_add(1))..Time(u64::MAX))),
            ListReports::Before { .. } => Box::new(within(Time(0)..at).rev()),
        };
        let (size, mut page) = (page_size(limit, LIST_MAX) as usize, ReportPage::default());
        let more = all.any(|(at, visit, revision)| {
            // Revisions from before version `IDS` may share a time. No page ends between those.
            let is_full = page.reports.len() >= size && page.reports.last().is_some_and(|last| last.at != at);
            if !is_full {
                let newest = state.visit_report(env, visit);
                page.reports.push(WrittenReport {
                    at,
                    visit: visit.to_owned(),
                    revision,
                    is_newest: newest.is_some_and(|(newest, _)| newest == revision),
                });
            }
            is_full
        });
        ReportPage { more, ..page }
    }
}

impl Query for ListReports {
    type Output = ReportPage;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        let (ListReports::After { at, limit } | ListReports::Before { at, limit }) = *self;
        // The last revision of a page may share its time with as many as a leader writes at once.
        let (list, count) = (
            Kind::Report.key(cx.env_with_past()?),
            page_size(limit, LIST_MAX) as usize + REPORTS_AT_ONCE,
        );
        Take::Heads.of([match self {
            ListReports::After { .. } => Scan::first(count, list.clone().with(at.0).end()..list.end()),
            ListReports::Before { .. } => Scan::last(count, list.clone()..list.with(at.0)),
        }])
    }

    fn run(&self, cx: &Context<'_>) -> Result<ReportPage, CommandError> {
        if cx.state.version() < IDS {
            return Err(CommandError::Invalid {
                field: "version",
                why: format!("reports are listed from cluster version {IDS} on; finalize the upgrade"),
            });
        }
        Ok(cx.env().map(|env| self.page(cx.state, env)).unwrap_or_default())
    }
}
