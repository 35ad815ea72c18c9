//! On the leader: tells the server which reports to compute and which documents to send to their receivers. Start with
//! [`Replica::order_reports`].

use super::Replica;
use crate::event::{Event, Fact};
use crate::limits::{REPORT_AGAIN, REPORTS_AT_ONCE, REPORTS_RESERVED};
use crate::replica::io::{DocumentTask, Output};
use crate::state::work::documents::Revision;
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
            // Visits that wait for a damaged catalogue may hold all shared places for hours.
            let reserved = state.visits.first_due(REPORTS_RESERVED).map(|key| (key, true));
            for (key, is_reserved) in reserved.chain(due.map(|key| (key, false))) {
                if !is_reserved && leader.reporting.len() >= REPORTS_AT_ONCE {
                    break;
                }
                if leader.reporting.contains_key(key) {
                    continue;
                }
                leader.reporting.insert(key.clone(), elapsed);
                let (env, visit) = key.clone();
                let environment = state.environments.get(env).expect("a visit's environment");
                out.document_tasks.push(DocumentTask::Report {
                    environment: environment.name.clone(),
                    visit,
                });
            }
        }
        // A new leader first orders the sending of all unsent revisions. After that, it orders only newly written ones.
        let unsent: Vec<Revision> = if std::mem::replace(&mut leader.is_sending, true) {
            out.events.iter().filter_map(written).collect()
        } else {
            state.documents.unsent().cloned().collect()
        };
        for (env, name, revision) in unsent.into_iter().filter(|one| state.documents.is_unsent(one)) {
            let environment = state.environments.get(env).expect("a document's environment");
            out.document_tasks.push(DocumentTask::Send {
                environment: environment.name.clone(),
                name,
                revision,
            });
        }
    }
}

/// The revision of a document that an event says was written.
fn written(event: &Event) -> Option<Revision> {
    match &event.fact {
        Fact::DocumentWritten { name, revision } => Some((event.env, name.clone(), *revision)),
        _ => None,
    }
}
