//! Which past visits a request may depend on. Start with [`State::lookup_for`].
//!
//! This follows `visits/naming.rs`. To look up too much is harmless. But once the visits of a write's lookup are recalled,
//! it must soon find no more.

use jiff::ToSpan as _;
use jiff::civil::Date;

use super::visit::DOCUMENTS;
use super::{Kind, Lookup, Scan, Take};
use crate::command::Command;
use crate::limits::{NAME_BYTES_MAX, VISIT_JOIN_DAYS};
use crate::request::Request;
use crate::state::State;
use crate::state::work::uploads::UploadCommand;
use crate::state::work::visits::{
    DATE_LABEL, ID_LABEL, LISTED_MAX, STORE_LABEL, VISIT_LABEL, VisitCommand, VisitRef, job_date, label,
    parse_date, utc_date,
};
use crate::types::{EnvId, JobId, Time};

impl State {
    /// The past visits that must be in memory before a write is proposed at `now`.
    pub fn lookup_for(&self, env: EnvId, write: &Request, now: Time) -> Option<Lookup> {
        self.past.of(env)?;
        Take::Visits.of(self.scans_for(env, write, now)?)
    }

    /// `None` if the write depends on no visit that could be past, or become so. The matches name every write, so that
    /// the compiler asks about each new one.
    pub(crate) fn scans_for(&self, env: EnvId, write: &Request, now: Time) -> Option<Vec<Scan>> {
        let id = match write {
            Request::Open(open) => {
                let name = label(&open.labels, VISIT_LABEL);
                match label(&open.labels, ID_LABEL) {
                    Some(id) => id,
                    None => return Some(self.scans_to_join(env, name?, &open.labels, now)),
                }
            }
            Request::Append { job, .. }
            | Request::Close { job, .. }
            | Request::ClosePartial { job, .. }
            | Request::Cancel { job } => {
                let is_live = self.jobs.get_in(env, *job).is_some_and(|job| job.phase.is_live());
                return (!is_live).then(|| Vec::from_iter(self.scan_job(env, *job)));
            }
            Request::Command(command) => match command.command() {
                Command::Document(part) => visit_of_document(&part.name)?,
                Command::Upload(UploadCommand::Delete { visit, .. }) => visit,
                Command::Visit(command) => match &**command {
                    VisitCommand::Close { id }
                    | VisitCommand::Summarise { id, .. }
                    | VisitCommand::Delete { id, .. } => id,
                    VisitCommand::Move { id, to, .. } => {
                        let rival = self.scan_visit(env, &format!("{id}@{to}"));
                        return Some(self.scan_visit(env, id).into_iter().chain(rival).collect());
                    }
                    VisitCommand::Open(open) => {
                        let mut scans = self.scans_of_address(env, &open.id);
                        if open.id.is_empty() {
                            let date = open.date.unwrap_or(utc_date(now));
                            scans = self.scans_for_new_id(env, &open.name, &open.store, date);
                            scans.push(joinable(
                                Kind::NameAndDate,
                                env,
                                &open.name,
                                date,
                                Some(&open.store),
                            ));
                        } else {
                            scans.extend(self.scans_for_namesake(env, &open.name));
                        }
                        return Some(scans);
                    }
                },
                Command::Upload(UploadCommand::Configure { .. })
                | Command::Begin { .. }
                | Command::Open(_)
                | Command::Append { .. }
                | Command::Close { .. }
                | Command::CloseExpired { .. }
                | Command::Cancel { .. }
                | Command::ResumeJob(_)
                | Command::Bulk { .. }
                | Command::WorkerJoined(_)
                | Command::WorkerLost { .. }
                | Command::WorkerDrain { .. }
                | Command::WorkerLeft { .. }
                | Command::ApplyPlan(_)
                | Command::RecordResults { .. }
                | Command::Ping
                | Command::Settings(_)
                | Command::AcceptClock { .. }
                | Command::Expire { .. }
                | Command::Environment(_)
                | Command::MemberAdd { .. }
                | Command::MemberMet { .. }
                | Command::MemberPromote { .. }
                | Command::MemberRemove { .. }
                | Command::MembersSettle
                | Command::Overdue { .. }
                | Command::Restore { .. }
                | Command::FinalizeUpgrade { .. }
                | Command::MemberBuild { .. }
                | Command::Scale(_)
                | Command::LaunchSettled(_)
                | Command::MachinesObserved(_)
                | Command::Prices(_)
                | Command::Health(_)
                | Command::SetMemory(_)
                | Command::Recogniser(_)
                | Command::NeverJoined(_)
                | Command::SetPolicy { .. }
                | Command::Freeze { .. }
                | Command::Thaw
                | Command::Ban { .. }
                | Command::QuarterOver { .. }
                | Command::Measured(_)
                | Command::Billed(_)
                | Command::Shadow { .. }
                | Command::WorkerResume { .. }
                | Command::UserSet { .. }
                | Command::UserRevoke { .. }
                | Command::SecretAdd { .. }
                | Command::Enrol { .. }
                | Command::SecretUsed { .. }
                | Command::AuditCalls(_)
                | Command::AuditFor { .. }
                | Command::MemberMove { .. }
                | Command::DocumentSent { .. }
                | Command::Revoke { .. }
                | Command::Delegated { .. }
                | Command::SetSigningKey { .. }
                | Command::SignIn { .. }
                | Command::Sleep(_)
                | Command::Roll(_)
                | Command::Past(_)
                | Command::Person { .. }
                | Command::SignOut { .. } => return None,
            },
            Request::Drain { .. }
            | Request::Resume { .. }
            | Request::Ping
            | Request::AcceptClock
            | Request::Settings(_)
            | Request::Environment(_)
            | Request::Query { .. }
            | Request::Hello { .. }
            | Request::AddMember { .. }
            | Request::MoveMember(_)
            | Request::RemoveMember(_)
            | Request::Join { .. }
            | Request::Transfer(_)
            | Request::FinalizeUpgrade(_) => return None,
        };
        Some(Vec::from_iter(self.scan_visit(env, id)))
    }

    /// The visit with this id, unless it is in memory.
    pub(crate) fn scan_visit(&self, env: EnvId, id: &str) -> Option<Scan> {
        let scan = || Scan::first(1, Kind::Id.key(env).text("").text(id).all());
        self.visit(env, id).is_none().then(scan)
    }

    /// Likewise for the visit of a job.
    pub(crate) fn scan_job(&self, env: EnvId, job: JobId) -> Option<Scan> {
        let scan = || Scan::first(1, Kind::JobOfEnv.key((env, job)).all());
        self.jobs.get_in(env, job).is_none().then(scan)
    }

    /// Likewise for the visit of a document.
    pub(crate) fn scan_document(&self, env: EnvId, name: &str) -> Option<Scan> {
        self.scan_visit(env, visit_of_document(name)?)
    }

    /// What [`State::find_visit`] needs.
    pub(crate) fn scans_to_find(&self, env: EnvId, visit: &VisitRef) -> Vec<Scan> {
        match visit {
            VisitRef::Id(id) => Vec::from_iter(self.scan_visit(env, id)),
            VisitRef::Job(job) => Vec::from_iter(self.scan_job(env, *job)),
            VisitRef::Name(name) => {
                let mut scans = self.scans_of_address(env, name);
                scans.push(Scan::first(LISTED_MAX + 1, Kind::Name.key(env).text(name).all()));
                scans
            }
        }
    }

    /// The ids that an address may stand for.
    pub(crate) fn ids_of_address<'a>(&self, env: EnvId, text: &'a str) -> Vec<&'a str> {
        let names = text.match_indices('@').map(|(at, _)| &text[..at]);
        let names = names.take_while(|name| name.len() <= NAME_BYTES_MAX && self.visit(env, text).is_none());
        names.chain([text]).collect()
    }

    /// What [`State::addressed`] needs.
    pub(crate) fn scans_of_address(&self, env: EnvId, text: &str) -> Vec<Scan> {
        self.ids_of_address(env, text)
            .into_iter()
            .filter_map(|id| self.scan_visit(env, id))
            .collect()
    }

    /// The first visit with this name, and one other if memory has none.
    fn scans_for_namesake(&self, env: EnvId, name: &str) -> impl Iterator<Item = Scan> + use<> {
        let any = || Scan::first(1, Kind::Name.key(env).text(name).all());
        let any = self.named(env, name, None).next().is_none().then(any);
        self.scan_visit(env, name).into_iter().chain(any)
    }

    /// What [`State::new_visit_id`] needs. Entries that are on their way may take ids, so it covers the later choices too.
    fn scans_for_new_id(&self, env: EnvId, name: &str, store: &str, date: Date) -> Vec<Scan> {
        // Such a request is refused anyway.
        if name.len().max(store.len()) > NAME_BYTES_MAX {
            return Vec::new();
        }
        let address = format!("{name}@{store}");
        let mut scans = self.scans_of_address(env, &address);
        scans.extend(self.scans_for_namesake(env, name));
        if self.named(env, name, Some(store)).next().is_none() {
            scans.push(Scan::first(1, Kind::Name.key(env).text(name).text(store).all()));
        }
        let dated = Kind::Id.key(env).text("").text_from(&format!("{address}~{date}"));
        scans.push(Scan::first(LISTED_MAX, dated.all()));
        if let Ok(id) = self.new_visit_id(env, name, store, date) {
            scans.extend(self.scans_of_address(env, &id));
        }
        scans
    }

    /// What [`State::visit_for`] needs for a job that names no id.
    fn scans_to_join(&self, env: EnvId, name: &str, labels: &[(String, String)], now: Time) -> Vec<Scan> {
        let store = label(labels, STORE_LABEL);
        let mut scans = self.scans_of_address(env, name);
        scans.extend(self.scans_for_new_id(env, name, store.unwrap_or_default(), job_date(labels, now)));
        let days = match label(labels, DATE_LABEL).and_then(parse_date) {
            Some(date) => vec![(Kind::NameAndDate, date)],
            None => Vec::from_iter(
                (0..=VISIT_JOIN_DAYS)
                    .map(|ago| (Kind::NameAndLastJob, utc_date(now).saturating_sub(ago.days()))),
            ),
        };
        // Thousands of stores may share a name. The error that says so needs only the first few.
        let has_enough = store.is_none()
            && self
                .joinable(env, name, None, labels, now)
                .nth(LISTED_MAX)
                .is_some();
        for (kind, date) in days {
            scans.push(joinable(kind, env, name, date, Some("")));
            scans.extend((!has_enough).then(|| joinable(kind, env, name, date, store)));
        }
        scans
    }
}

/// Visits with this name that still take photos, at one store or at all.
fn joinable(kind: Kind, env: EnvId, name: &str, date: Date, store: Option<&str>) -> Scan {
    let key = kind.key(env).text(name).text(&date.to_string());
    match store {
        Some(store) => Scan::first(2, key.text(store).all()),
        None => Scan::first(LISTED_MAX + 1, key.all()),
    }
}

/// The id of the visit that a document belongs to.
pub(crate) fn visit_of_document(name: &str) -> Option<&str> {
    DOCUMENTS.into_iter().find_map(|prefix| name.strip_prefix(prefix))
}
