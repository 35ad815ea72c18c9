//! Answers calls about visits to stores and about documents, such as catalogues and reports. On the leader, it also
//! tells the server which reports to compute and which documents to send to their receivers. Start with
//! [`Replica::order_reports`].

use super::Replica;
use crate::command::{Command, Sent};
use crate::event::{Event, Fact};
use crate::limits::{LIST_MAX, REPORT_AGAIN, REPORTS_AT_ONCE};
use crate::replica::io::{Answer, Fetch, Order, Output, VisitView};
use crate::reply::Rejected;
use crate::state::work::documents::{Document, Revision, check_part};
use crate::state::work::visits::{CATALOGUE, REPORT};
use crate::types::EntryId;
use crate::version::DOCUMENTS;

impl Replica {
    /// Orders the reports that are due and the documents that must be sent. A leader gives each order once. It orders a
    /// report again if the report is not written in time.
    pub(super) fn order_reports(&mut self, out: &mut Output) {
        let (elapsed, state) = (self.elapsed, &self.state);
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        let mut due = state.visits.due().peekable();
        if due.peek().is_none() {
            leader.reporting.clear();
        } else if state.version() >= DOCUMENTS {
            let is_new = |since: u64| elapsed.saturating_sub(since) < REPORT_AGAIN;
            leader
                .reporting
                .retain(|visit, since| is_new(*since) && state.visits.is_due(visit));
            for key in due {
                if leader.reporting.len() >= REPORTS_AT_ONCE {
                    break;
                }
                if leader.reporting.contains_key(key) {
                    continue;
                }
                leader.reporting.insert(key.clone(), elapsed);
                let (env, visit) = key.clone();
                let environment = state.environments.get(env).expect("a visit's environment");
                out.orders.push(Order::Report {
                    environment: environment.name.clone(),
                    visit,
                });
            }
        }
        // A new leader first orders the sending of all unsent revisions. After that, it orders only newly written ones.
        let unsent: Vec<Revision> = match std::mem::replace(&mut leader.is_sending, true) {
            false => state.documents.unsent().cloned().collect(),
            true => out.events.iter().filter_map(written).collect(),
        };
        for (env, name, revision) in unsent.into_iter().filter(|one| state.documents.is_unsent(one)) {
            let environment = state.environments.get(env).expect("a document's environment");
            out.orders.push(Order::Send {
                environment: environment.name.clone(),
                name,
                revision,
            });
        }
    }

    /// Checks a command about documents before it is proposed.
    pub(super) fn may_write(&self, command: &Command) -> Result<(), Rejected> {
        self.must_run_at(DOCUMENTS, "it keeps catalogues and reports")?;
        match command {
            Command::Document(part) => check_part(part),
            Command::DocumentSent { .. } => Ok(()),
            _ => Err(Rejected::Invalid {
                field: "command",
                why: "is not about documents".to_owned(),
            }),
        }
    }

    pub(super) fn document(
        &self,
        environment: &str,
        name: &str,
        revision: u64,
        part: Option<u32>,
    ) -> Result<Answer, Rejected> {
        let documents = &self.state.documents;
        let found = self
            .state
            .environments
            .find(environment)
            .and_then(|env| match revision {
                0 => documents.newest(env, name),
                _ => documents
                    .revisions(env, name)
                    .find(|(number, _)| *number == revision),
            });
        let (revision, document) = found.ok_or_else(|| missing(name, revision))?;
        let parts = match part {
            None => 0..document.parts,
            Some(part) if part < document.parts => part..part + 1,
            Some(part) => return Err(missing(&format!("part {part} of {name}"), revision)),
        };
        Ok(Answer::Fetch(Fetch::Document {
            revision,
            document: Box::new(document.clone()),
            parts,
        }))
    }

    /// The parts of an incomplete revision.
    pub(super) fn upload(&self, environment: &str, name: &str, upload: EntryId) -> Result<Answer, Rejected> {
        let env = self.state.environments.find(environment);
        let document = env.and_then(|env| self.state.documents.upload(env, name, upload));
        let document = document.ok_or_else(|| missing(&format!("upload {upload} of {name}"), 0))?;
        Ok(Answer::Fetch(Fetch::Document {
            revision: 0,
            parts: 0..document.parts,
            document: Box::new(document),
        }))
    }

    pub(super) fn documents(
        &self,
        environment: &str,
        prefix: &str,
        after: &str,
        limit: u32,
        unsent: bool,
    ) -> Answer {
        let Some(env) = self.state.environments.find(environment) else {
            return Answer::Documents(Vec::new());
        };
        let all = self.state.documents.of(env, after.max(prefix));
        let is_wanted = |one: &Document| !unsent || matches!(one.sent, Some(Sent::NotYet | Sent::GivenUp));
        let some = all
            .take_while(|(name, ..)| name.starts_with(prefix))
            .filter(|(.., one)| is_wanted(one))
            .take(most(limit));
        Answer::Documents(
            some.map(|(name, number, one)| (name.to_owned(), number, one.clone()))
                .collect(),
        )
    }

    pub(super) fn revisions(&self, environment: &str, name: &str) -> Answer {
        let env = self.state.environments.find(environment);
        let all = env
            .into_iter()
            .flat_map(|env| self.state.documents.revisions(env, name));
        Answer::Documents(
            all.map(|(number, one)| (name.to_owned(), number, one.clone()))
                .collect(),
        )
    }

    pub(super) fn visit(&self, environment: &str, visit: &str) -> Result<Answer, Rejected> {
        let missing = || Rejected::Missing {
            what: format!("visit {visit}"),
        };
        let env = self.state.environments.find(environment).ok_or_else(missing)?;
        let jobs = self.state.visits.jobs(env, visit);
        let jobs: Vec<_> = jobs.filter_map(|job| self.job_view(environment, job)).collect();
        let report = self.state.documents.newest(env, &format!("{REPORT}{visit}"));
        if jobs.is_empty() && report.is_none() {
            return Err(missing());
        }
        Ok(Answer::Visit(Box::new(VisitView {
            covers: self.state.last_id(),
            jobs,
            report: report.map(|(number, one)| (number, one.clone())),
            catalogue: self
                .state
                .documents
                .newest(env, CATALOGUE)
                .map_or(0, |(number, _)| number),
            now: self.state.now(),
        })))
    }

    pub(super) fn visits(&self, environment: &str, after: &str, limit: u32) -> Answer {
        let Some(env) = self.state.environments.find(environment) else {
            return Answer::Visits(Vec::new());
        };
        let view = |visit: &str| {
            let jobs = self.state.visits.jobs(env, visit);
            let live = jobs.filter(|job| {
                let job = self.state.jobs.get_in(env, *job);
                job.is_some_and(|job| job.phase.is_live())
            });
            let report = self.state.documents.newest(env, &format!("{REPORT}{visit}"));
            (
                visit.to_owned(),
                live.count() as u64,
                report.map_or(0, |(number, _)| number),
            )
        };
        Answer::Visits(
            self.state
                .visits
                .of(env, after)
                .take(most(limit))
                .map(view)
                .collect(),
        )
    }
}

/// The revision of a document that an event says was written.
fn written(event: &Event) -> Option<Revision> {
    match &event.fact {
        Fact::DocumentWritten { name, revision } => Some((event.env, name.clone(), *revision)),
        _ => None,
    }
}

fn missing(name: &str, revision: u64) -> Rejected {
    Rejected::Missing {
        what: match revision {
            0 => name.to_owned(),
            _ => format!("{name} with revision {revision}"),
        },
    }
}

fn most(limit: u32) -> usize {
    match limit {
        0 => LIST_MAX as usize,
        limit => limit.min(LIST_MAX) as usize,
    }
}
