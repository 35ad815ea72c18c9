//! Ids and names of visits. Start with [`State::find_visit`].
//!
//! A visit's id is its name, unless another visit has that name. Then it is `NAME@STORE`, or `NAME@STORE~DATE` if the
//! other visit is at the same store. So a customer whose names are unique never sees another id, and a name that comes
//! back each week never gets the id of a deleted visit. If the first visit's id has become the name of several visits,
//! `NAME@STORE` stands for that visit.

use jiff::civil::Date;

use super::{
    DATE_LABEL, ID_LABEL, STORE_LABEL, VISIT_LABEL, Visit, VisitKey, job_date, label, parse_date, utc_date,
};
use crate::limits::{NAME_BYTES_MAX, VISIT_JOIN_DAYS, VISITS_MAX};
use crate::reply::CommandError;
use crate::state::State;
use crate::types::{EnvId, JobId, Time};
use crate::version::VISITS;

/// How many visits the error about an ambiguous name lists.
pub(crate) const LISTED_MAX: usize = 10;

/// How a caller names a visit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VisitRef {
    /// By its id.
    Id(String),
    /// By a name that no other visit has, or by its [address](State::visit_address).
    Name(String),
    /// By one of its jobs.
    Job(JobId),
}

/// A visit's key in the index by name: name, store and id, separated by zero bytes, which no name has. `None` if the id
/// is the name, because the table itself finds that visit.
pub(super) fn name_key((env, id): &VisitKey, visit: &Visit) -> Option<(EnvId, Box<str>)> {
    (*id != visit.name).then(|| (*env, format!("{}\0{}\0{id}", visit.name, visit.store).into()))
}

impl State {
    /// The id of the visit that a caller means.
    ///
    /// # Errors
    ///
    /// If there is no such visit, or if several have that name. The error then lists them.
    pub fn find_visit(&self, env: EnvId, visit: &VisitRef) -> Result<String, CommandError> {
        let found = match visit {
            VisitRef::Id(id) => self.visit(env, id).map(|_| id.clone()),
            VisitRef::Job(job) => self.visit_of(env, *job).map(|(_, id)| id),
            VisitRef::Name(name) if self.version() < VISITS => self.visit(env, name).map(|_| name.clone()),
            VisitRef::Name(name) => match self.addressed(env, name) {
                Some((id, _)) => Some(id.to_owned()),
                None => self.only_visit(env, name, self.named(env, name, None))?,
            },
        };
        found.ok_or_else(|| visit.missing())
    }

    /// The text by which people can name this visit and no other: its id, or `NAME@STORE` if the id is a shared name.
    pub fn visit_address(&self, env: EnvId, id: &str, visit: &Visit) -> String {
        if id == visit.name && (visit.has_namesakes || self.named(env, id, None).nth(1).is_some()) {
            format!("{id}@{}", visit.store)
        } else {
            id.to_owned()
        }
    }

    /// Lets the first visit with this one's name keep its address when either leaves memory.
    pub(crate) fn note_namesakes(&mut self, key: &VisitKey) {
        let Some(name) = self.visits.table.get(key).map(|visit| visit.name.clone()) else {
            return;
        };
        if self.named(key.0, &name, None).nth(1).is_some()
            && let Some(first) = self.visits.table.get_mut(&(key.0, name.clone()))
        {
            first.has_namesakes = first.name == name;
        }
    }

    fn record(&self, env: EnvId, id: &str) -> Option<&Visit> {
        self.visits.table.get(&(env, id.to_owned()))
    }

    /// The visit that `text` stands for, other than by being its name.
    pub(crate) fn addressed<'a>(&'a self, env: EnvId, text: &'a str) -> Option<(&'a str, &'a Visit)> {
        if let Some(visit) = self.record(env, text) {
            return (visit.name != text).then_some((text, visit));
        }
        text.match_indices('@').find_map(|(at, _)| {
            let (name, store) = (&text[..at], &text[at + 1..]);
            let visit = self.record(env, name)?;
            (visit.name == name && visit.store == store).then_some((name, visit))
        })
    }

    /// The visits with this name, and with this store if one is given.
    pub(crate) fn named<'a>(
        &'a self,
        env: EnvId,
        name: &'a str,
        store: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a str, &'a Visit)> {
        let first = self.record(env, name);
        let first =
            first.filter(|visit| visit.name == name && store.is_none_or(|store| store == visit.store));
        let prefix: Box<str> = match store {
            Some(store) => format!("{name}\0{store}\0").into(),
            None => format!("{name}\0").into(),
        };
        let others = self.visits.by_name.range((env, prefix.clone())..);
        let others = others
            .take_while(move |(of, key)| *of == env && key.starts_with(&*prefix))
            .filter_map(move |(_, key)| {
                let (_, id) = key.rsplit_once('\0')?;
                Some((id, self.record(env, id)?))
            });
        first.map(|visit| (name, visit)).into_iter().chain(others)
    }

    /// The id of the only one among `visits`; an error that lists them if there are several.
    fn only_visit<'a>(
        &self,
        env: EnvId,
        name: &str,
        visits: impl Iterator<Item = (&'a str, &'a Visit)>,
    ) -> Result<Option<String>, CommandError> {
        let visits: Vec<_> = visits.take(LISTED_MAX + 1).collect();
        if visits.len() < 2 {
            return Ok(visits.first().map(|(id, _)| (*id).to_owned()));
        }
        let listed = visits.iter().take(LISTED_MAX);
        let mut listed: Vec<String> = listed
            .map(|(id, visit)| format!("{} ({})", self.visit_address(env, id, visit), visit.date))
            .collect();
        if visits.len() > LISTED_MAX {
            listed.push("and more".to_owned());
        }
        Err(CommandError::Invalid {
            field: "visit",
            why: format!(
                "several visits are named {name}; use one of these instead: {}",
                listed.join(", ")
            ),
        })
    }

    /// The id of the visit that a new job with these labels joins or begins; `None` if the job names no visit.
    pub(crate) fn visit_for(
        &self,
        env: EnvId,
        labels: &[(String, String)],
        now: Time,
    ) -> Result<Option<String>, CommandError> {
        let Some(name) = label(labels, VISIT_LABEL).filter(|_| self.version() >= VISITS) else {
            return Ok(None);
        };
        let store = label(labels, STORE_LABEL);
        let exact = match label(labels, ID_LABEL) {
            Some(id) => {
                let missing = || VisitRef::Id(id.to_owned()).missing();
                Some((id, self.record(env, id).ok_or_else(missing)?))
            }
            None => self.addressed(env, name),
        };
        if let Some((id, visit)) = exact {
            visit.must_have_results(id)?;
            visit.must_be_at(id, store.unwrap_or_default())?;
            return Ok(Some(id.to_owned()));
        }
        let current = |store| self.joinable(env, name, store, labels, now);
        let latest = |store| current(Some(store)).max_by_key(|(_, visit)| visit.date);
        // A visit without a store takes that of the first job that names one.
        let found = match store.and_then(latest).or_else(|| latest("")) {
            Some((id, _)) => Some(id.to_owned()),
            None if store.is_none() => self.only_visit(env, name, current(None))?,
            None => None,
        };
        let new = || self.new_visit_id(env, name, store.unwrap_or_default(), job_date(labels, now));
        found.map_or_else(new, Ok).map(Some)
    }

    /// Those of the [`State::named`] visits that a job with these labels may join.
    pub(crate) fn joinable<'a>(
        &'a self,
        env: EnvId,
        name: &'a str,
        store: Option<&'a str>,
        labels: &[(String, String)],
        now: Time,
    ) -> impl Iterator<Item = (&'a str, &'a Visit)> {
        let date = label(labels, DATE_LABEL).and_then(parse_date);
        self.named(env, name, store).filter(move |(id, visit)| {
            !visit.archived
                && date.map_or_else(|| self.is_recent(env, id, visit, now), |date| date == visit.date)
        })
    }

    /// True if a visit is open, or at most [`VISIT_JOIN_DAYS`] have passed since its last job, or else since its date.
    fn is_recent(&self, env: EnvId, id: &str, visit: &Visit, now: Time) -> bool {
        let last_job = self.visit_jobs(env, id).last();
        let last = last_job.map_or(visit.date, |job| utc_date(job.opened));
        visit.deadline().is_some() || (utc_date(now) - last).get_days() <= VISIT_JOIN_DAYS
    }

    /// An id for a new visit. It fits into a label.
    pub(crate) fn new_visit_id(
        &self,
        env: EnvId,
        name: &str,
        store: &str,
        date: Date,
    ) -> Result<String, CommandError> {
        self.room_for_visit()?;
        let address = format!("{name}@{store}");
        let dated = (1u64..).map(|number| {
            let suffix = match number {
                1 => format!("~{date}"),
                _ => format!("~{date}~{number}"),
            };
            let mut base = address.clone();
            while base.len() + suffix.len() > NAME_BYTES_MAX {
                // Shorten the name first: the store tells namesakes apart.
                base.remove(0);
            }
            base + &suffix
        });
        // While a namesake exists, a free plain id may be that of a deleted visit, which receivers of reports still know.
        let is_first = |store| self.named(env, name, store).next().is_none();
        let plain = [
            is_first(None).then(|| name.to_owned()),
            is_first(Some(store)).then(|| address.clone()),
        ];
        let mut ids = plain
            .into_iter()
            .flatten()
            .filter(|id| id.len() <= NAME_BYTES_MAX)
            .chain(dated);
        let is_free = |id: &String| {
            self.record(env, id).is_none() && self.addressed(env, id).is_none() && !self.is_deleted(env, id)
        };
        Ok(ids.find(is_free).expect("there are fewer visits than numbers"))
    }

    pub(super) fn room_for_visit(&self) -> Result<(), CommandError> {
        if self.visits.table.len() + self.past.sum(|past| past.visits) as usize >= VISITS_MAX {
            return Err(CommandError::TooMany {
                field: "visit",
                limit: VISITS_MAX as u64,
                what: "visits in a cluster",
            });
        }
        Ok(())
    }
}

impl VisitRef {
    /// The error if there is no such visit.
    pub fn missing(&self) -> CommandError {
        let what = match self {
            VisitRef::Id(text) | VisitRef::Name(text) => format!("visit {text}"),
            VisitRef::Job(job) => format!("visit with job {job}"),
        };
        CommandError::Missing { what }
    }
}

impl Visit {
    /// Refuses to change a visit whose report cannot be computed again.
    pub(crate) fn must_have_results(&self, id: &str) -> Result<(), CommandError> {
        if self.archived {
            return Err(CommandError::Invalid {
                field: "visit",
                why: format!(
                    "the results of visit {id} are deleted, so its report is final; open a new visit"
                ),
            });
        }
        Ok(())
    }

    /// Refuses another store than the visit's. An empty store fits any other.
    fn must_be_at(&self, id: &str, store: &str) -> Result<(), CommandError> {
        if !store.is_empty() && !self.store.is_empty() && store != self.store {
            return Err(CommandError::Invalid {
                field: "store",
                why: format!("visit {id} is at store {}, not at {store}", self.store),
            });
        }
        Ok(())
    }
}
