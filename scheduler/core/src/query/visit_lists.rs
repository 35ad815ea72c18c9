//! Pages of visits.

use jiff::civil::Date;

use super::visits::VisitRow;
use super::{Context, Query, page_size};
use crate::limits::{LIST_MAX, VISITS_SCANNED_MAX};
use crate::reply::CommandError;
use crate::state::State;
use crate::state::past::{Kind, Lookup, Scan, Take};
use crate::state::work::visits::{Visit, VisitState};
use crate::types::EnvId;
use crate::version::VISITS;

/// Visits that match all filters that are set.
#[derive(Clone, Debug, Default)]
pub struct ListVisits {
    /// By date and time of opening, backwards. Otherwise in the order of their ids.
    pub newest_first: bool,
    /// The [`VisitPage::next`] of the page before. In the order of ids, that may be any id or address.
    pub after: String,
    /// At most [`LIST_MAX`]; 0 means that maximum.
    pub limit: u32,
    /// Only visits to this store.
    pub store: Option<String>,
    /// Only visits of this rep. The answer then says nothing of others' visits.
    pub rep: Option<String>,
    /// Only visits in this state.
    pub state: Option<VisitState>,
    /// Only visits on this date or later.
    pub from: Option<Date>,
    /// Only visits on this date or earlier.
    pub to: Option<Date>,
}

/// A page of visits. With filters it may be short or empty, and still not be the last.
#[derive(Clone, Debug, Default)]
pub struct VisitPage {
    /// The visits.
    pub visits: Vec<VisitRow>,
    /// [`ListVisits::after`] for the next page; `None`: there are no more.
    pub next: Option<String>,
    /// How many visits were looked at.
    pub scanned: usize,
}

impl ListVisits {
    /// How many visits a full page has.
    pub fn size(&self) -> usize {
        page_size(self.limit, LIST_MAX) as usize
    }

    fn matches(&self, state: &State, env: EnvId, id: &str, visit: &Visit) -> bool {
        self.store.as_ref().is_none_or(|store| *store == visit.store)
            && self.rep.as_ref().is_none_or(|rep| *rep == visit.rep)
            && self.from.is_none_or(|from| from <= visit.date)
            && self.to.is_none_or(|to| visit.date <= to)
            && self
                .state
                .is_none_or(|wanted| wanted == state.visit_state(env, id, visit))
    }

    fn needs_past(&self, state: &State, env: EnvId) -> bool {
        state.past.of(env).is_some() && self.state.is_none_or(VisitState::is_finished)
    }

    /// The visits to look at, and one more, which shows that another page follows.
    fn scan(&self, state: &State, env: EnvId, after: &str) -> Scan {
        let (whose, by_id, by_date) = match (&self.rep, &self.store) {
            (Some(rep), _) => (rep.as_str(), Kind::IdOfRep, Kind::DateOfRep),
            (_, Some(store)) => (store.as_str(), Kind::IdOfStore, Kind::DateOfStore),
            _ => ("", Kind::Id, Kind::Date),
        };
        let all_match = state.version() >= VISITS
            && self.state.is_none()
            && (self.rep.is_none() || self.store.is_none())
            && (self.newest_first || self.from.or(self.to).is_none());
        let limit = 1 + if all_match {
            self.size()
        } else if self.needs_past(state, env) {
            LIST_MAX as usize
        } else {
            VISITS_SCANNED_MAX
        };
        if !self.newest_first {
            let list = by_id.key(env).text(whose);
            return Scan::first(limit, list.clone().text(after).end()..list.end());
        }
        let at = |position: &str| by_date.key(env).text(whose).text_from(position);
        let day = |date: Option<Date>| at(&date.map(|date| date.to_string()).unwrap_or_default());
        let end = day(self.to).end();
        Scan::last(
            limit,
            day(self.from)..if after.is_empty() { end } else { end.min(at(after)) },
        )
    }

    pub(crate) fn page(&self, state: &State, env: EnvId) -> VisitPage {
        let addressed = state.addressed(env, &self.after).filter(|_| !self.newest_first);
        let after = addressed.map_or(self.after.as_str(), |(id, _)| id);
        let scan = self.scan(state, env, after);
        let (mut page, mut last, most) = (VisitPage::default(), after, scan.limit - 1);
        let all: Box<dyn Iterator<Item = (&str, &str)>> = if state.version() < VISITS {
            Box::new(state.visits_after(env, after).map(|(id, _)| (id, id)))
        } else {
            Box::new(state.visits.listed(scan))
        };
        for (position, id) in all {
            if page.visits.len() == self.size() || page.scanned == most {
                page.next = Some(last.to_owned());
                break;
            }
            let visit = state
                .visit(env, id)
                .filter(|visit| self.matches(state, env, id, visit));
            page.visits
                .extend(visit.map(|visit| VisitRow::new(state, env, id, visit.into_owned())));
            (last, page.scanned) = (position, page.scanned + 1);
        }
        page
    }
}

impl Query for ListVisits {
    type Output = VisitPage;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        let (state, env) = (cx.state, cx.env_with_past()?);
        let (mut scans, mut starts) = (Vec::new(), vec![self.after.as_str()]);
        if !self.newest_first && self.after.contains('@') {
            (scans, starts) = (
                state.scans_of_address(env, &self.after),
                state.ids_of_address(env, &self.after),
            );
        }
        if self.needs_past(state, env) {
            scans.extend(starts.into_iter().map(|after| self.scan(state, env, after)));
        }
        Take::Heads.of(scans)
    }

    fn run(&self, cx: &Context<'_>) -> Result<VisitPage, CommandError> {
        Ok(cx.env().map(|env| self.page(cx.state, env)).unwrap_or_default())
    }
}
