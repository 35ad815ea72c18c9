//! Catalogues and reports of visits. An operator writes the catalogue. This module stands in for the server code that
//! carries out the core's orders to make and send reports. Checks that a revision never has two contents, however often
//! leaders change (V1), that every visit gets its report (V2), and that a part of an upload that arrives twice makes
//! only one revision (V3).

use std::collections::BTreeMap;

use rebound_core::command::{Command, Finish, Part, Sent};
use rebound_core::replica::{Answer, DocumentTask, Request};
use rebound_core::reply::Reply;
use rebound_core::state::State;
use rebound_core::state::visits::{CATALOGUE, REPORT, Summary, VisitCommand};
use rebound_core::types::*;
use rebound_core::version::{DOCUMENTS, VISITS};
use rebound_core::write::Write;

use super::visits::bad_order;
use super::{Requester, SimEvent, World};

/// Each time the operator acts after the first upload of a catalogue: the chance that it uploads a new one, in ppm.
const CATALOGUE_PPM: u64 = 5_000;
/// Share of catalogues that are written in two parts, in ppm.
const TWO_PARTS_PPM: u64 = 500_000;
/// Share of the catalogues in two parts whose last part never comes, in ppm.
const ABANDONED_PPM: u64 = 200_000;
/// For catalogues that are uploaded in two parts: the chance that the last part is sent again, as if the answer had
/// been lost, in ppm.
const AGAIN_PPM: u64 = 300_000;
/// Share of reports that are sent to a receiver, in ppm.
const SENT_PPM: u64 = 500_000;

/// Catalogues that the operator writes in two parts.
#[derive(Default)]
pub(super) struct Uploads {
    /// The operator has sent the first part of some uploads, and must still send these final parts. It sends one each
    /// time it acts.
    to_send: Vec<Part>,
    /// The revision that each upload became; 0: none yet.
    became: BTreeMap<EntryId, u64>,
}

/// Pause after which a report is sent again, in µs.
const RESEND_AFTER: u64 = 2 * SECOND;

/// A report that a server has sent and will send again, unless the log says by then that it was sent.
pub(crate) struct Resend {
    pub server: u64,
    epoch: u64,
    environment: String,
    pub name: String,
    pub revision: u64,
}

/// What receivers have got: for each document and revision, the id of its content.
#[derive(Default)]
pub(super) struct Received(BTreeMap<(String, u64), EntryId>);

impl World {
    /// Now and then, the operator writes a new catalogue, in one part or two: see [`Uploads`].
    pub(super) fn maybe_write_catalogue(&mut self) {
        if let Some(last) = self.operator.uploads.to_send.pop() {
            return self.write_part(last);
        }
        let Some(state) = self.newest_state().filter(|state| state.version() >= DOCUMENTS) else {
            return;
        };
        let env = state.environments.find("default");
        let newest = env.and_then(|env| state.documents.newest(env, CATALOGUE));
        let after = newest.map_or(0, |(revision, _)| revision);
        if after > 0 && (self.calm || !self.client_rng.chance(CATALOGUE_PPM)) {
            return;
        }
        let is_whole = self.calm || !self.client_rng.chance(TWO_PARTS_PPM);
        self.write_part(Part {
            name: CATALOGUE.to_owned(),
            after,
            upload: 0,
            number: 0,
            content: format!("catalogue {after}").into(),
            finish: is_whole.then(Finish::default),
        });
    }

    fn write_part(&mut self, part: Part) {
        self.operator_request(
            Request::command(Command::Document(Box::new(part))).expect("a client's command"),
        );
    }

    /// Handles the answer that a part of a catalogue was written. If it was a first part, the operator will send the
    /// last part once, twice or never; the cluster deletes an unfinished upload after a while. If it was a last part,
    /// checks invariant V3: sending it twice creates only one revision.
    pub(super) fn part_written(&mut self, answer: &Answer) {
        let Answer::Applied {
            reply: Reply::Written { upload, revision },
            ..
        } = *answer
        else {
            return;
        };
        if revision == 0 {
            return self.continues(upload);
        }
        let Some(became) = self.operator.uploads.became.get_mut(&upload) else {
            return;
        };
        match std::mem::replace(became, revision) {
            0 => self.count("catalogues written in two parts"),
            before if before == revision => self.count("last parts written again"),
            before => {
                let violation =
                    format!("V3: the last part of upload {upload} made revisions {before} and {revision}");
                self.checks.violated(violation);
            }
        }
    }

    /// Decides whether and how often the operator sends the last part of this upload, whose first part was just
    /// written.
    fn continues(&mut self, upload: EntryId) {
        if self.client_rng.chance(ABANDONED_PPM) {
            return;
        }
        let newest = self.newest_state().and_then(|state| {
            let env = state.environments.find("default")?;
            state.documents.newest(env, CATALOGUE)
        });
        let after = newest.map_or(0, |(revision, _)| revision);
        let last = Part {
            name: CATALOGUE.to_owned(),
            after,
            upload,
            number: 1,
            content: format!("the rest of catalogue {after}").into(),
            finish: Some(Finish::default()),
        };
        let times = if self.client_rng.chance(AGAIN_PPM) { 2 } else { 1 };
        let uploads = &mut self.operator.uploads;
        uploads.to_send = vec![last; times];
        uploads.became.insert(upload, 0);
    }

    /// Carries out a replica's orders to make and send reports. As in a real server, a lost answer does no harm: the
    /// order to make a report comes again, and a report is resent until the log records it as sent.
    pub(super) fn run_document_tasks(&mut self, server: u64, orders: Vec<DocumentTask>) {
        for order in orders {
            match order {
                DocumentTask::Report { environment, visit } => self.reports(server, &environment, visit),
                DocumentTask::Send {
                    environment,
                    name,
                    revision,
                } if self.server(server).replica.is_some() => {
                    self.send_report(server, environment, name, revision)
                }
                DocumentTask::Send { .. } => {}
            }
        }
    }

    /// Writes the next report of a visit and its summary, or only the summary if the newest report lacks that.
    fn reports(&mut self, server: u64, environment: &str, id: String) {
        let send = self.client_rng.chance(SENT_PPM);
        let Some(state) = self
            .server(server)
            .replica
            .as_ref()
            .map(|replica| replica.state())
        else {
            return;
        };
        let env = state.environments.find(environment).expect("the order names it");
        let Some(visit) = state.visit(env, &id) else {
            return;
        };
        let (after, basis, content) = report(state, environment, &id);
        let has_records = state.version() >= VISITS;
        let mut summary = Summary {
            revision: after,
            store: visit.store.clone(),
            date: visit.date,
            score: None,
            archived: false,
        };
        let (mut requests, mut violation) = (Vec::new(), None);
        if !has_records || visit.summarised == after {
            violation = bad_order(state, env, &id);
            summary.revision += 1;
            let part = Part {
                name: format!("{REPORT}{id}"),
                after,
                upload: 0,
                number: 0,
                content: content.into(),
                finish: Some(Finish {
                    basis,
                    send,
                    ..Finish::default()
                }),
            };
            requests.push(part.into_request());
        }
        if has_records {
            requests.push(VisitCommand::Summarise { id, summary }.into_request());
        }
        if let Some(violation) = violation {
            self.checks.violated(violation);
        }
        for request in requests {
            self.send_request(server, Requester::Reporter, 0, SECOND, request);
        }
    }

    /// Sends a report to its receiver, and asks the cluster to record the delivery in the log. If the log has not
    /// recorded it after a pause, the server sends the report again.
    fn send_report(&mut self, server: u64, environment: String, name: String, revision: u64) {
        self.deliver_report(server, &environment, &name, revision);
        let command = Command::DocumentSent {
            environment: environment.clone(),
            name: name.clone(),
            revision,
            sent: Sent::Delivered,
        };
        self.send_request(
            server,
            Requester::Reporter,
            0,
            SECOND,
            Request::command(command).expect("a client's command"),
        );
        let again = Resend {
            server,
            epoch: self.server(server).epoch,
            environment,
            name,
            revision,
        };
        self.schedule_after(RESEND_AFTER, SimEvent::Resend(again));
    }

    pub(super) fn resend_report(&mut self, report: Resend) {
        let Resend {
            server,
            epoch,
            environment,
            name,
            revision,
        } = report;
        let host = self.server(server);
        // If this server has restarted or no longer leads, do nothing: the next leader sends all unsent reports.
        let Some(replica) = host
            .replica
            .as_ref()
            .filter(|_| host.epoch == epoch && host.leads())
        else {
            return;
        };
        let state = replica.state();
        let env = state.environments.find(&environment);
        let key = env.map(|env| (env, name.clone(), revision));
        if key.is_some_and(|key| state.documents.is_unsent(&key)) {
            self.send_report(server, environment, name, revision);
        }
    }

    /// Delivers a revision of a report to its receiver. Checks invariant V1: if the receiver got this revision before,
    /// the content must be the same.
    fn deliver_report(&mut self, server: u64, environment: &str, name: &str, revision: u64) {
        let replica = self.server(server).replica.as_ref();
        let state = replica.expect("it has just ordered this").state();
        let env = state.environments.find(environment);
        let found = env.and_then(|env| {
            state
                .documents
                .revisions(env, name)
                .find(|(number, _)| *number == revision)
        });
        let Some((_, document)) = found else { return };
        let id = document.id;
        let first = *self.received.0.entry((name.to_owned(), revision)).or_insert(id);
        self.count("reports sent");
        if first != id {
            let violation =
                format!("V1: {name}, revision {revision}, was sent with two contents: {first} and {id}");
            self.checks.violated(violation);
        }
    }

    /// Describes how many reports are missing or not yet sent; `None` if there are no such reports.
    pub(super) fn unreported(&self) -> Option<String> {
        let state = self.newest_state().filter(|state| state.version() >= DOCUMENTS)?;
        let (due, unsent) = (state.visits.due().count(), state.documents.unsent().count());
        (due + unsent > 0).then(|| format!("V2: {due} reports are missing, {unsent} are not sent"))
    }
}

/// Makes the next report of a visit. Returns the number of the newest existing revision (0 if none), the id of the last
/// entry that the report covers, and the report's text, which depends on all jobs of the visit.
fn report(state: &State, environment: &str, visit: &str) -> (u64, EntryId, String) {
    let env = state.environments.find(environment).expect("the order names it");
    let newest = state.documents.newest(env, &format!("{REPORT}{visit}"));
    let jobs = state
        .visits
        .jobs(env, visit)
        .filter_map(|id| Some((id, state.jobs.get_in(env, id)?)));
    let line =
        |(id, job): (JobId, &rebound_core::state::Job)| format!("{id}: {}, {}\n", job.succeeded, job.failed);
    (
        newest.map_or(0, |(revision, _)| revision),
        state.last_id(),
        jobs.map(line).collect(),
    )
}
