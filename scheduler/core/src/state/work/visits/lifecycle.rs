//! How a visit opens, gets jobs, closes and ends. Start with [`VisitCommand`].

use std::collections::BTreeSet;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{
    ANSWERS, ASKED, CATALOGUE, Closing, ID_LABEL, REPORT, STORE_LABEL, VISIT_LABEL, Visit, VisitKey,
    VisitRef, label,
};
use crate::limits::{ANSWERS_QUIET, VISIT_IDLE_MAX};
use crate::records::Added;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, JobId, SECOND, Time};
use crate::validate;
use crate::version::{PAST_VISITS, SUPERVISION, VISITS};

/// A change of a visit of the caller's environment. Each is safe to repeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VisitCommand {
    /// Opens a visit, unless it exists.
    Open(OpenVisit),
    /// Says that the visit has all its photos.
    Close { id: String },
    /// Copies what lists show from a report, which the core cannot read, into the visit's record.
    Summarise { id: String, summary: Summary },
    /// Gives a visit at the store `from` the store `to`.
    Move { id: String, from: String, to: String },
    /// Deletes a visit. With `send`, the receivers of its reports are told.
    Delete { id: String, send: bool },
}

/// A visit to open.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenVisit {
    /// The caller's own id for the visit; empty: the cluster chooses one.
    pub id: String,
    /// The visit's name.
    pub name: String,
    /// The store's number; may be empty.
    pub store: String,
    /// Who visits the store; empty: the caller.
    pub rep: String,
    /// The date in the store; `None`: that of the log entry, in UTC.
    pub date: Option<Date>,
    /// The visit closes as partial after this time without a new job, in µs.
    pub idle: u64,
    /// The recogniser for photos that name none; empty: the environment's.
    #[serde(with = "Added::<9, 53>")]
    pub recogniser: String,
}

/// What a revision of a report says about its visit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The revision's number.
    pub revision: u64,
    /// The store's number. Only a visit without a store takes it: one whose jobs were gone before it got its record.
    pub store: String,
    /// The date of the visit.
    pub date: Date,
    /// The perfect-store score, in ten-thousandths.
    pub score: Option<u16>,
    /// True if the report has photos of jobs that are deleted.
    pub archived: bool,
}

impl VisitCommand {
    /// The cluster version that introduced this command.
    pub(crate) fn since(&self) -> u16 {
        match self {
            VisitCommand::Move { .. } | VisitCommand::Delete { .. } => SUPERVISION,
            _ => VISITS,
        }
    }

    /// The checks that need no state. `apply` runs them too, because an id becomes part of a key on disk.
    ///
    /// # Errors
    ///
    /// Names the first field that breaks a rule.
    pub fn check(&self) -> Result<(), CommandError> {
        match self {
            VisitCommand::Open(open) => {
                validate::name("id", &open.id, true)?;
                validate::name("name", &open.name, false)?;
                validate::name("store", &open.store, true)?;
                validate::name("recogniser", &open.recogniser, true)?;
                validate::name("rep", &open.rep, true)?;
                if !(SECOND..=VISIT_IDLE_MAX).contains(&open.idle) {
                    return Err(CommandError::Invalid {
                        field: "close_after",
                        why: "must be between a second and a week".to_owned(),
                    });
                }
                Ok(())
            }
            VisitCommand::Close { .. } => Ok(()),
            VisitCommand::Move { to, .. } => validate::name("store", to, false),
            VisitCommand::Delete { id, .. } => validate::name("visit", id, false),
            VisitCommand::Summarise { summary, .. } => validate::name("store", &summary.store, true),
        }
    }
}

impl State {
    pub(crate) fn visit_command(
        &mut self,
        context: &mut Context,
        command: &VisitCommand,
    ) -> Result<Reply, CommandError> {
        command.check()?;
        let env = self.environment(context)?;
        let id = match command {
            VisitCommand::Open(open) => self.open_visit(context, env, open)?,
            VisitCommand::Close { id } => {
                self.close_visit(context, &(env, id.clone()))?;
                id.clone()
            }
            VisitCommand::Summarise { id, summary } => {
                self.summarise(&(env, id.clone()), summary);
                id.clone()
            }
            VisitCommand::Move { id, from, to } => {
                self.move_visit(context, &(env, id.clone()), from, to)?;
                id.clone()
            }
            VisitCommand::Delete { id, send } => {
                self.delete_visit(context, &(env, id.clone()), *send)?;
                id.clone()
            }
        };
        Ok(Reply::Visit { id })
    }

    /// Returns the visit's id. A visit that exists stays as it is, so a late repetition cannot open it again.
    fn open_visit(
        &mut self,
        context: &mut Context,
        env: EnvId,
        open: &OpenVisit,
    ) -> Result<String, CommandError> {
        let new = Visit::new(&open.name, context.at);
        let rep = if open.rep.is_empty() {
            &context.by.actor
        } else {
            &open.rep
        };
        let new = Visit {
            store: open.store.clone(),
            rep: rep.clone(),
            date: open.date.unwrap_or(new.date),
            closing: open_for(open.idle, context.uptime),
            recogniser: open.recogniser.as_str().into(),
            ..new
        };
        let version = self.version_label(env, self.visit_recogniser(env, &new)).into();
        let new = Visit { version, ..new };
        let id = if open.id.is_empty() {
            let mut namesakes = self.named(env, &new.name, Some(&new.store));
            if let Some((id, _)) = namesakes.find(|(_, visit)| visit.date == new.date && !visit.archived) {
                return Ok(id.to_owned());
            }
            self.new_visit_id(env, &new.name, &new.store, new.date)?
        } else {
            match self.visit(env, &open.id) {
                Some(visit) if visit.store == new.store => return Ok(open.id.clone()),
                None if self.is_deleted(env, &open.id) => {
                    let why = "belongs to a deleted visit; choose another".to_owned();
                    return Err(CommandError::Invalid { field: "id", why });
                }
                None if self.addressed(env, &open.id).is_none() => self.room_for_visit()?,
                _ => return Err(CommandError::Conflict { what: "id" }),
            }
            open.id.clone()
        };
        self.create_visit(context, (env, id.clone()), new);
        Ok(id)
    }

    /// Has later photos of a job's visit read by the same version, also after its name has come to mean another.
    pub(crate) fn keep_visit_version(&mut self, env: EnvId, job: JobId, version: String) {
        if let Some(key) = self.visit_of(env, job) {
            self.update_visit(&key, |visit| visit.version = version.into());
        }
    }

    fn create_visit(&mut self, context: &mut Context, key: VisitKey, mut visit: Visit) {
        if self.version() >= PAST_VISITS {
            visit.opened = context.at;
        }
        // An earlier visit with this id may have left answers behind.
        for kind in [ANSWERS, ASKED] {
            let name = format!("{kind}{}", key.1);
            self.documents.remove_before(context, key.0, &name, u64::MAX);
        }
        self.visits.insert(key, visit);
    }

    fn close_visit(&mut self, context: &Context, key: &VisitKey) -> Result<(), CommandError> {
        let visit = self.visits.table.get(key);
        let visit = visit.ok_or_else(|| VisitRef::Id(key.1.clone()).missing())?;
        if matches!(visit.closing, Closing::WithJobs | Closing::Closed) {
            // The report stays as it is, or is still to come.
            self.update_visit(key, |visit| visit.closing = Closing::Closed);
        } else {
            visit.must_have_results(&key.1)?;
            self.end_visit(context, key, Closing::Closed);
        }
        Ok(())
    }

    fn end_visit(&mut self, context: &Context, key: &VisitKey, closing: Closing) {
        // A visit without photos is kept as long as a job would be.
        let is_empty = !self.visits.jobs.contains_key(key);
        let kept_until = after(context.uptime, self.meta().settings.retention);
        self.update_visit(key, |visit| {
            (visit.closing, visit.changed) = (closing, context.id);
            if is_empty {
                visit.settles = Some(kept_until);
            }
        });
    }

    fn summarise(&mut self, key: &VisitKey, summary: &Summary) {
        let newest = self
            .visit_report(key.0, &key.1)
            .map_or(0, |(revision, _)| revision);
        self.update_visit(key, |visit| {
            if visit.summarised < summary.revision && summary.revision <= newest {
                (visit.summarised, visit.date, visit.score) = (summary.revision, summary.date, summary.score);
                visit.archived |= summary.archived;
                if visit.store.is_empty() {
                    visit.store.clone_from(&summary.store);
                }
            }
        });
    }

    /// Changes a visit's record, if it has one, and keeps the indexes right. Deletes a record that nothing needs.
    pub(crate) fn update_visit(&mut self, key: &VisitKey, change: impl FnOnce(&mut Visit)) {
        if let Some(visit) = self.visits.update(key, change) {
            if visit.archived {
                self.uploads.forget(key);
            }
            if self.is_unused(key) {
                self.visits.remove(key);
                self.past.begin_epoch(key.0);
            }
        }
        self.update_due(key);
    }

    /// True if a visit has no jobs, photos or report, and waits for nothing.
    pub(super) fn is_unused(&self, key: &VisitKey) -> bool {
        let record = self.visits.table.get(key);
        record.is_some_and(|visit| visit.timer().is_none())
            && !self.visits.jobs.contains_key(key)
            && self.uploads.of(key).is_empty()
            && self.visit_report(key.0, &key.1).is_none()
    }

    /// Adds a new job to its visit, if it names one. `id` is what [`State::visit_for`] has chosen.
    pub(crate) fn join_visit(&mut self, context: &mut Context, env: EnvId, job: JobId, id: Option<String>) {
        let record = self.jobs.get_mut(env, job).expect("just made");
        if let Some(id) = id
            && label(&record.labels, VISIT_LABEL) != Some(id.as_str())
        {
            record.labels.retain(|(key, _)| key != ID_LABEL);
            record.labels.push((ID_LABEL.to_owned(), id));
            record.labels.sort();
        }
        let Some(key) = self.visit_of(env, job) else {
            return;
        };
        let record = self.jobs.get_in(env, job).expect("just made");
        let store = label(&record.labels, STORE_LABEL).unwrap_or_default().to_owned();
        if self.version() >= VISITS && self.visits.table.get(&key).is_none() {
            let visit = Visit::of_job(record);
            self.create_visit(context, key.clone(), visit);
        }
        self.visits.jobs.entry(key.clone()).or_default().insert(job);
        self.update_visit(&key, |visit| {
            if visit.store.is_empty() {
                visit.store = store;
            }
            if let Closing::Open { idle, .. } = visit.closing {
                visit.closing = open_for(idle, context.uptime);
            }
        });
    }

    /// Notes that a job was closed: by its client, or by the cluster because it was open for too long.
    pub(crate) fn visit_job_closed(&mut self, env: EnvId, job: JobId, timed_out: bool) {
        let Some(key) = self.visit_of(env, job) else {
            return;
        };
        self.update_visit(&key, |visit| match visit.closing {
            Closing::WithJobs if timed_out => visit.closing = Closing::JobTimedOut,
            Closing::JobTimedOut if !timed_out => visit.closing = Closing::WithJobs,
            _ => {}
        });
    }

    /// Notes what a client says about a closed job: whether its visit lacks photos. That may differ from what was known
    /// when the job was closed, and counts only for the visit's last job.
    pub(crate) fn visit_job_confirmed(&mut self, context: &Context, env: EnvId, job: JobId, partial: bool) {
        let Some(key) = self.visit_of(env, job) else {
            return;
        };
        let (from, to) = if partial {
            (Closing::WithJobs, Closing::JobTimedOut)
        } else {
            (Closing::JobTimedOut, Closing::WithJobs)
        };
        let record = self.visits.table.get(&key);
        let changes = record.is_some_and(|visit| visit.closing == from && !visit.archived);
        if changes && self.visits.jobs(env, &key.1).last() == Some(job) {
            self.end_visit(context, &key, to);
        }
    }

    /// Notes that a job has ended, so that its visit may need a report.
    pub(crate) fn visit_job_ended(&mut self, env: EnvId, job: JobId) {
        if let Some(key) = self.visit_of(env, job) {
            self.update_due(&key);
        }
    }

    /// True if a job must outlast the setting `retention`, because the report of its visit is still to be made.
    pub(crate) fn is_needed_by_visit(&self, job: JobId) -> bool {
        let key = self.jobs.get(job).and_then(|(env, _)| self.visit_of(env, job));
        key.is_some_and(|key| {
            let record = self.visits.table.get(&key);
            record.is_some_and(|visit| {
                self.visits.due.contains(&key) || !self.visit_state(key.0, &key.1, visit).is_finished()
            })
        })
    }

    /// Takes a job that is about to be deleted out of its visit.
    pub(crate) fn leave_visit(&mut self, env: EnvId, job: JobId) {
        let Some(key) = self.visit_of(env, job) else {
            return;
        };
        if let Some(jobs) = self.visits.jobs.get_mut(&key) {
            jobs.remove(&job);
            if jobs.is_empty() {
                self.visits.jobs.remove(&key);
            }
        }
        self.update_visit(&key, |visit| visit.archived = true);
    }

    /// Notes that a revision of a document was written.
    pub(crate) fn visit_document_written(
        &mut self,
        context: &mut Context,
        env: EnvId,
        name: &str,
        revision: u64,
    ) {
        if let Some(id) = name.strip_prefix(REPORT) {
            self.update_due(&(env, id.to_owned()));
        } else if name == CATALOGUE && revision == 1 {
            // Later catalogues change no report.
            let all = self.visits_after(env, "").map(|(id, _)| (env, id.to_owned()));
            for key in all.collect::<Vec<_>>() {
                self.update_due(&key);
            }
        } else if let Some(id) = answered_visit(name).filter(|_| self.version() >= VISITS) {
            // Each revision has all answers so far.
            self.documents.remove_before(context, env, name, revision);
            let settles = Some(after(context.uptime, ANSWERS_QUIET));
            self.update_visit(&(env, id.to_owned()), |visit| visit.settles = settles);
        }
    }

    /// Deletes expired documents, and the visits whose reports they were. Then handles the visits whose timers have run
    /// out. Handles at most `rows` of all these, and subtracts their number from `rows`.
    pub(crate) fn expire_documents_and_visits(&mut self, context: &mut Context, rows: &mut usize) {
        let (visits, has_records) = (&self.visits, self.version() >= VISITS);
        let is_needed = |env, name: &str| {
            let id = name.strip_prefix(REPORT).or_else(|| name.strip_prefix(ANSWERS));
            let id = id.or_else(|| name.strip_prefix(ASKED).filter(|_| has_records));
            id.is_some_and(|id| {
                let key = (env, id.to_owned());
                let waits = visits
                    .table
                    .get(&key)
                    .is_some_and(|visit| visit.settles.is_some());
                waits || visits.jobs.contains_key(&key)
            })
        };
        for (env, name, _) in self.documents.expire(context, rows, is_needed) {
            if let Some(id) = name.strip_prefix(REPORT) {
                self.update_visit(&(env, id.to_owned()), |_| {});
            }
        }
        while *rows > 0
            && let Some(key) = self.visits.timed_out(context.uptime).cloned()
        {
            *rows -= 1;
            let deadline = self.visits.table.get(&key).and_then(Visit::deadline);
            if deadline.is_some_and(|deadline| deadline <= context.uptime) {
                self.end_visit(context, &key, Closing::TimedOut);
            } else {
                let answered = self.visit_answered(key.0, &key.1);
                self.update_visit(&key, |visit| {
                    (visit.settles, visit.changed) = (None, visit.changed.max(answered));
                });
            }
        }
    }

    /// Gives each visit its record, when the cluster comes to version [`VISITS`]. Their summaries are then due.
    pub(crate) fn record_visits(&mut self) {
        self.visits.jobs = self.jobs_by_visit();
        let reports = self.documents.table.iter();
        let reports =
            reports.filter_map(|((env, name, _), _)| Some((*env, name.strip_prefix(REPORT)?.to_owned())));
        let all: BTreeSet<VisitKey> = reports.chain(self.visits.jobs.keys().cloned()).collect();
        for key in all {
            if let Some(visit) = self.derive_visit(key.0, &key.1) {
                self.visits.table.insert(key, visit);
            }
        }
        self.reindex_visits(&self.jobs.notes());
    }
}

/// The id of the visit whose answers the document with this name has.
fn answered_visit(name: &str) -> Option<&str> {
    name.strip_prefix(ANSWERS).or_else(|| name.strip_prefix(ASKED))
}

fn after(at: Time, us: u64) -> Time {
    Time(at.0.saturating_add(us))
}

fn open_for(idle: u64, now: Time) -> Closing {
    let deadline = after(now, idle);
    Closing::Open { deadline, idle }
}
