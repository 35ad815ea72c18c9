//! Documents of environments: catalogues, reports, and whatever else programs around the core keep in the cluster. The
//! core knows their names and revisions, not what is in them. Start with [`Document`].
//!
//! The content is in kept records: `apply` writes it to the disk and never reads it. A document that does not fit into
//! one entry comes in parts, and becomes visible with the last part. So readers see a whole revision or the one before.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::keys::{Hash, hash};
use super::past::visit_of_document;
use super::visits::{REPORT, VisitRef};
use crate::command::{Part, Sent};
use crate::event::Fact;
use crate::limits::{
    DOCUMENT_BYTES_MAX, DOCUMENT_LASTS_MAX, DOCUMENT_NAME_BYTES_MAX, DOCUMENT_NOTE_BYTES_MAX,
    DOCUMENT_PART_BYTES_MAX, DOCUMENT_REVISIONS_MAX, DOCUMENT_STAYS, DOCUMENTS_MAX,
    DOCUMENTS_MAX_BEFORE_VISITS, UPLOAD_LASTS,
};
use crate::records::key::document_key;
use crate::records::table::{Digest, Table, record_hash};
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EntryId, EnvId, Time};
use crate::version::VISITS;

/// Names a revision: the environment, the document's name and the number of the revision, from 1.
pub type Revision = (EnvId, String, u64);

/// A revision of a report: its environment, when it was written, its visit's id, and its number.
type ReportKey = (EnvId, Time, Box<str>, u64);

/// `None` if the document is no report.
fn report_key((env, name, number): &Revision, document: &Document) -> Option<ReportKey> {
    Some((*env, document.at, name.strip_prefix(REPORT)?.into(), *number))
}

/// One revision of a document. Once it is written, only `sent` and `expires` change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    /// The id of the log entry that wrote the first part. The content's parts are stored on disk under this id.
    pub id: EntryId,
    /// How many parts the content has.
    pub parts: u32,
    /// Length of the content in bytes.
    pub bytes: u64,
    /// When the revision's last part was written, by the cluster's clock.
    pub at: Time,
    /// Who wrote the revision.
    pub by: String,
    /// The content covers all changes of the state up to this entry. 0: the content does not depend on the state.
    pub basis: EntryId,
    /// A note from the revision's writer, which is shown when documents are listed.
    pub note: String,
    /// The [uptime](crate::state::Outages::uptime) at which the revision expires; `None` if it never does.
    /// An expired revision is deleted. If a visit still needs it, its expiry is postponed instead. A document with more
    /// than [`DOCUMENT_REVISIONS_MAX`] revisions loses its oldest ones, even if they have not expired.
    pub expires: Option<Time>,
    /// Whether the revision was sent to its receiver outside the cluster; `None`: it is not for sending.
    pub sent: Option<Sent>,
    /// Hash of the last part's content, with which a repeated request is recognised.
    last: Hash,
    /// Sum of the hashes of the content's kept records.
    pub(super) kept: u128,
}

/// Parts of a revision that is not complete yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    /// The id of the log entry that wrote the first part.
    id: EntryId,
    /// How many parts have arrived.
    parts: u32,
    bytes: u64,
    /// The uptime at which the first part arrived.
    at: Time,
    kept: u128,
}

/// All documents.
pub struct Documents {
    pub(crate) table: Table<Revision, Document>,
    /// Revisions that are not complete yet, at most one for each document.
    pub(crate) uploads: Table<(EnvId, String), Upload>,
    /// Revisions that expire, by the time at which they do.
    ends: BTreeSet<(Time, Revision)>,
    /// Revisions that must still be sent.
    unsent: BTreeSet<Revision>,
    /// The revisions of reports, by environment and time.
    reports: BTreeSet<ReportKey>,
}

impl Documents {
    pub(crate) fn new(documents: u8, uploads: u8) -> Documents {
        Documents {
            table: Table::new(documents),
            uploads: Table::new(uploads),
            ends: BTreeSet::new(),
            unsent: BTreeSet::new(),
            reports: BTreeSet::new(),
        }
    }

    /// All kept revisions of a document, the oldest first.
    pub fn revisions(&self, env: EnvId, name: &str) -> impl DoubleEndedIterator<Item = (u64, &Document)> {
        let from = (env, name.to_owned(), 0);
        let to = (env, name.to_owned(), u64::MAX);
        self.table
            .range(from..=to)
            .map(|((.., number), one)| (*number, one))
    }

    /// The newest revision of a document and its number.
    pub fn newest(&self, env: EnvId, name: &str) -> Option<(u64, &Document)> {
        self.revisions(env, name).next_back()
    }

    /// Describes an incomplete upload as a revision that consists of the parts received so far.
    pub fn upload(&self, env: EnvId, name: &str, id: EntryId) -> Option<Document> {
        let upload = self
            .uploads
            .get(&(env, name.to_owned()))
            .filter(|one| one.id == id)?;
        Some(Document {
            id,
            parts: upload.parts,
            bytes: upload.bytes,
            at: upload.at,
            by: String::new(),
            basis: 0,
            note: String::new(),
            expires: None,
            sent: None,
            last: Hash::from(0),
            kept: upload.kept,
        })
    }

    /// Documents of an environment whose names come after `after`: each with its newest revision.
    pub fn of<'a>(
        &'a self,
        env: EnvId,
        after: &str,
    ) -> impl Iterator<Item = (&'a str, u64, &'a Document)> + use<'a> {
        let mut at = Some((env, after.to_owned(), u64::MAX));
        std::iter::from_fn(move || {
            let next = self
                .table
                .range(at.take()?..)
                .find(|((.., number), _)| *number > 0)?;
            let ((next_env, name, _), _) = next;
            if *next_env != env {
                return None;
            }
            let last = (env, name.clone(), u64::MAX);
            at = Some(last);
            let (number, newest) = self.newest(env, name)?;
            Some((name.as_str(), number, newest))
        })
    }

    /// The revisions of an environment's reports that were written in a period, the oldest first: each with its time,
    /// its visit's id and its number.
    pub fn reports(
        &self,
        env: EnvId,
        period: Range<Time>,
    ) -> impl DoubleEndedIterator<Item = (Time, &str, u64)> {
        let first_at = |at: Time| -> ReportKey { (env, at, Box::default(), 0) };
        self.reports
            .range(first_at(period.start.min(period.end))..first_at(period.end))
            .map(|(_, at, visit, number)| (*at, &**visit, *number))
    }

    /// The index `reports`, as it follows from the rows.
    fn report_index(&self) -> BTreeSet<ReportKey> {
        let all = self.table.iter();
        all.filter_map(|(key, one)| report_key(key, one)).collect()
    }

    /// The ids of an environment's incomplete revisions whose names begin with `prefix`.
    pub(crate) fn upload_ids(&self, env: EnvId, prefix: &str) -> impl Iterator<Item = EntryId> {
        let own = self
            .uploads
            .iter()
            .filter(move |((of, name), _)| *of == env && name.starts_with(prefix));
        own.map(|(_, upload)| upload.id)
    }

    /// Revisions that must still be sent.
    pub fn unsent(&self) -> impl Iterator<Item = &Revision> {
        self.unsent.iter()
    }

    /// True if this revision must still be sent.
    pub fn is_unsent(&self, revision: &Revision) -> bool {
        self.unsent.contains(revision)
    }

    /// The sum of the hashes of all kept records of documents.
    pub(crate) fn kept(&self) -> Digest {
        let mut sum = Digest::default();
        self.table.iter().for_each(|(_, one)| sum.add(one.kept));
        self.uploads.iter().for_each(|(_, one)| sum.add(one.kept));
        sum
    }

    pub(super) fn insert(&mut self, key: Revision, document: Document) {
        if let Some(at) = document.expires {
            self.ends.insert((at, key.clone()));
        }
        if document.sent == Some(Sent::NotYet) {
            self.unsent.insert(key.clone());
        }
        self.reports.extend(report_key(&key, &document));
        self.table.insert(key, document);
    }

    fn remove(&mut self, context: &mut Context, key: &Revision) {
        if let Some(document) = self.take(key) {
            forget(context, document.id);
        }
    }

    /// Removes a revision's record, and leaves its content on disk.
    pub(super) fn take(&mut self, key: &Revision) -> Option<Document> {
        let document = self.table.remove(key)?;
        if let Some(at) = document.expires {
            self.ends.remove(&(at, key.clone()));
        }
        self.unsent.remove(key);
        if let Some(report) = report_key(key, &document) {
            self.reports.remove(&report);
        }
        Some(document)
    }

    /// Deletes the revisions of a document whose numbers are below `revision`.
    pub(crate) fn remove_before(&mut self, context: &mut Context, env: EnvId, name: &str, revision: u64) {
        let numbers = self.revisions(env, name).map(|(number, _)| number);
        let older: Vec<u64> = numbers.filter(|number| *number < revision).collect();
        for number in older {
            self.remove(context, &(env, name.to_owned(), number));
        }
    }

    /// Extends an expired revision: it now expires `DOCUMENT_STAYS` after `now`.
    fn extend(&mut self, key: &Revision, now: Time) {
        let until = Time(now.0.saturating_add(DOCUMENT_STAYS));
        if let Some(document) = self.table.get_mut(key)
            && let Some(before) = document.expires.replace(until)
        {
            self.ends.remove(&(before, key.clone()));
            self.ends.insert((until, key.clone()));
        }
    }

    pub(super) fn drop_upload(&mut self, context: &mut Context, key: &(EnvId, String)) {
        if let Some(upload) = self.uploads.remove(key) {
            forget(context, upload.id);
        }
    }

    /// True if a revision has expired, or an upload was not completed in time. `now` is an uptime.
    pub(crate) fn has_expired(&self, now: Time) -> bool {
        self.expired(now).is_some() || self.given_up(now).is_some()
    }

    fn expired(&self, now: Time) -> Option<&Revision> {
        let (at, key) = self.ends.first()?;
        (*at <= now).then_some(key)
    }

    fn given_up(&self, now: Time) -> Option<&(EnvId, String)> {
        let is_old = |one: &Upload| one.at.0.saturating_add(UPLOAD_LASTS) <= now.0;
        let mut old = self.uploads.iter().filter(|(_, one)| is_old(one));
        old.next().map(|(key, _)| key)
    }

    /// Deletes expired revisions and uploads. If `is_needed` is true for a document, its newest revision is kept for
    /// another [`DOCUMENT_STAYS`] instead. Otherwise a visit could lose its report, and the report would be made again.
    /// Handles at most `rows` revisions and uploads, and subtracts their number from `rows`. Returns the deleted
    /// revisions.
    pub(crate) fn expire(
        &mut self,
        context: &mut Context,
        rows: &mut usize,
        is_needed: impl Fn(EnvId, &str) -> bool,
    ) -> Vec<Revision> {
        let mut deleted = Vec::new();
        while *rows > 0 {
            if let Some(key) = self.expired(context.uptime).cloned() {
                let (env, name, number) = &key;
                let is_newest = self
                    .newest(*env, name)
                    .is_some_and(|(newest, _)| newest == *number);
                if is_newest && is_needed(*env, name) {
                    self.extend(&key, context.uptime);
                } else {
                    self.remove(context, &key);
                    deleted.push(key);
                }
            } else if let Some(key) = self.given_up(context.uptime).cloned() {
                self.drop_upload(context, &key);
            } else {
                break;
            }
            *rows -= 1;
        }
        deleted
    }

    /// Builds the indexes of a loaded state.
    pub(crate) fn reindex(&mut self) {
        let ends = self
            .table
            .iter()
            .filter_map(|(key, one)| Some((one.expires?, key.clone())));
        self.ends = ends.collect();
        let unsent = self
            .table
            .iter()
            .filter(|(_, one)| one.sent == Some(Sent::NotYet));
        self.unsent = unsent.map(|(key, _)| key.clone()).collect();
        self.reports = self.report_index();
    }

    /// Asserts that the indexes match the rows.
    pub(crate) fn check(&self) {
        self.table.check();
        let expiring = self.table.iter().filter(|(_, one)| one.expires.is_some());
        assert_eq!(self.ends.len(), expiring.count());
        let due = self
            .ends
            .iter()
            .all(|(at, key)| self.table.get(key).is_some_and(|one| one.expires == Some(*at)));
        assert!(due, "times at which revisions expire");
        let unsent = self
            .table
            .iter()
            .filter(|(_, one)| one.sent == Some(Sent::NotYet));
        assert!(unsent.map(|(key, _)| key).eq(&self.unsent), "revisions to send");
        assert_eq!(self.reports, self.report_index(), "revisions of reports");
    }
}

/// Schedules the deletion from disk of all parts of the revision or upload with this id.
fn forget(context: &mut Context, id: EntryId) {
    context
        .kept_gone
        .push((document_key(id, 0), document_key(id + 1, 0)));
}

impl State {
    /// Adds a part to a document. The last part completes a new revision.
    pub(crate) fn write_part(&mut self, context: &mut Context, part: &Part) -> Result<Reply, CommandError> {
        check_part(part)?;
        let env = self.environment(context)?;
        // A report or an answer may have been on its way.
        if let Some(id) = visit_of_document(&part.name).filter(|id| self.is_deleted(env, id)) {
            return Err(VisitRef::Id(id.to_owned()).missing());
        }
        let newest = self.documents.newest(env, &part.name);
        let (number, newest) = newest.map_or((0, None), |(number, one)| (number, Some(one)));
        let last = Hash::from(hash(&[&part.content]));
        if number != part.after {
            // The caller may not know that its request was applied, and send it again.
            let is_same = |one: &Document| one.parts == part.number + 1 && one.last == last;
            return if part.finish.is_some() && number == part.after + 1 && newest.is_some_and(is_same) {
                Ok(Reply::Written {
                    upload: part.upload,
                    revision: number,
                })
            } else {
                Err(CommandError::Changed {
                    field: "document",
                    what: "document",
                })
            };
        }
        let key = (env, part.name.clone());
        if self.has_part(&key, part) {
            return Ok(Reply::Written {
                upload: part.upload,
                revision: 0,
            });
        }
        let mut upload = match part.number {
            0 => Upload {
                id: context.id,
                at: context.uptime,
                ..Upload::default()
            },
            _ => self.continued(&key, part)?,
        };
        upload.bytes += part.content.len() as u64;
        if upload.bytes > DOCUMENT_BYTES_MAX {
            return Err(CommandError::TooMany {
                field: "content",
                limit: DOCUMENT_BYTES_MAX,
                what: "bytes in a document",
            });
        }
        let limit = if self.version() >= VISITS {
            DOCUMENTS_MAX
        } else {
            DOCUMENTS_MAX_BEFORE_VISITS
        };
        if number == 0 && self.documents.table.len() >= limit {
            return Err(CommandError::TooMany {
                field: "name",
                limit: limit as u64,
                what: "documents in a cluster",
            });
        }
        if part.number == 0 {
            self.documents.drop_upload(context, &key);
        }
        let (disk_key, value) = (document_key(upload.id, part.number), part.content.to_vec());
        let mut kept = Digest(upload.kept);
        kept.add(record_hash(&disk_key, &value));
        (upload.kept, upload.parts) = (kept.0, part.number + 1);
        context.kept.push((disk_key, value));
        let id = upload.id;
        let Some(finish) = &part.finish else {
            self.documents.uploads.insert(key, upload);
            return Ok(Reply::Written {
                upload: id,
                revision: 0,
            });
        };
        self.documents.uploads.remove(&key);
        let document = Document {
            id,
            parts: upload.parts,
            bytes: upload.bytes,
            at: context.at,
            by: context.by.actor.clone(),
            basis: finish.basis,
            note: finish.note.clone(),
            expires: (finish.lasts > 0).then(|| Time(context.uptime.0.saturating_add(finish.lasts))),
            sent: finish.send.then_some(Sent::NotYet),
            last,
            kept: upload.kept,
        };
        let (name, revision) = (part.name.clone(), number + 1);
        self.documents.insert((env, name.clone(), revision), document);
        if revision > DOCUMENT_REVISIONS_MAX {
            let old = revision - DOCUMENT_REVISIONS_MAX;
            self.documents.remove(context, &(env, name.clone(), old));
        }
        self.visit_document_written(context, env, &name, revision);
        context.emit(env, None, Fact::DocumentWritten { name, revision });
        Ok(Reply::Written { upload: id, revision })
    }

    /// True if `part` repeats the latest part of an upload in progress, as when the sender missed the answer. Always
    /// false for a first part, which begins a new upload. Also false for a final part: its repetition is detected from
    /// the revision that it completed.
    fn has_part(&self, key: &(EnvId, String), part: &Part) -> bool {
        let is_this = |one: &Upload| one.id == part.upload && one.parts == part.number + 1;
        part.number > 0 && part.finish.is_none() && self.documents.uploads.get(key).is_some_and(is_this)
    }

    /// The upload in progress whose next part is `part`; an error if there is none.
    fn continued(&self, key: &(EnvId, String), part: &Part) -> Result<Upload, CommandError> {
        let upload = self.documents.uploads.get(key);
        let fits = upload.filter(|one| one.id == part.upload && one.parts == part.number);
        fits.cloned().ok_or_else(|| CommandError::Invalid {
            field: "part",
            why: "the parts before it are not here; send the document again from its first part".to_owned(),
        })
    }

    /// Records the outcome of sending a revision to its receiver outside the cluster. Does nothing if the revision was
    /// deleted.
    pub(crate) fn document_sent(
        &mut self,
        context: &mut Context,
        environment: &str,
        name: &str,
        revision: u64,
        sent: Sent,
    ) -> Result<Reply, CommandError> {
        let Some(env) = self.environments.find(environment) else {
            return Ok(Reply::Done);
        };
        let key = (env, name.to_owned(), revision);
        if !self.documents.unsent.contains(&key) || sent == Sent::NotYet {
            return Ok(Reply::Done);
        }
        self.documents.unsent.remove(&key);
        if let Some(document) = self.documents.table.get_mut(&key) {
            document.sent = Some(sent);
        }
        let name = name.to_owned();
        context.emit(env, None, Fact::DocumentSent { name, revision, sent });
        Ok(Reply::Done)
    }
}

/// The checks of a document's part that need no state. `apply` runs them too, because a document's name becomes part of
/// a key on disk.
pub(crate) fn check_part(part: &Part) -> Result<(), CommandError> {
    let name = &part.name;
    let is_name = !name.is_empty() && !name.chars().any(char::is_control);
    let too_many = |field, limit: usize, what| CommandError::TooMany {
        field,
        limit: limit as u64,
        what,
    };
    if !is_name {
        return Err(CommandError::Invalid {
            field: "name",
            why: "must not be empty, and must have no control characters".to_owned(),
        });
    }
    if name.len() > DOCUMENT_NAME_BYTES_MAX {
        return Err(too_many("name", DOCUMENT_NAME_BYTES_MAX, "bytes"));
    }
    if part.content.len() > DOCUMENT_PART_BYTES_MAX {
        return Err(too_many("content", DOCUMENT_PART_BYTES_MAX, "bytes in one part"));
    }
    match &part.finish {
        Some(finish) if finish.note.len() > DOCUMENT_NOTE_BYTES_MAX => {
            Err(too_many("note", DOCUMENT_NOTE_BYTES_MAX, "bytes"))
        }
        Some(finish) if finish.lasts > DOCUMENT_LASTS_MAX => Err(CommandError::Invalid {
            field: "lasts",
            why: "must be at most ten years".to_owned(),
        }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
