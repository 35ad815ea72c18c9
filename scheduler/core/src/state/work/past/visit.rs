//! A visit with all its rows, and the records that stand for it on disk. Start with [`PastVisit`].

use serde::{Deserialize, Serialize};

use super::{Kind, PastKey, Tally, add_hash};
use crate::command::Sent;
use crate::limits::{PAST_VISIT_BYTES_MAX, PAST_VISIT_ROWS_MAX, UPLOAD_ADD_WITHIN};
use crate::records::table::encode;
use crate::state::State;
use crate::state::work::documents::Document;
use crate::state::work::jobs::{AppendRecord, Job, Page};
use crate::state::work::retries::Retry;
use crate::state::work::uploads::VisitPhoto;
use crate::state::work::visits::{
    ANSWERS, ASKED, REPORT, Visit, VisitKey, listings, photo_listings, utc_date,
};
use crate::types::{EnvId, JobId, Time};

/// The prefixes of the names of a visit's documents.
pub(crate) const DOCUMENTS: [&str; 3] = [REPORT, ANSWERS, ASKED];

/// All rows of a visit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastVisit {
    pub(super) head: Head,
    pub(super) work: Work,
}

/// What lists and readers of reports need.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    key: VisitKey,
    visit: Visit,
    /// The revisions of each of [`DOCUMENTS`]. There is at least one report.
    documents: [Vec<(u64, Document)>; 3],
}

/// What a visit loses after about a week.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Work {
    pub(super) jobs: Vec<PastJob>,
    photos: Vec<VisitPhoto>,
}

/// All rows of an ended job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PastJob {
    pub(super) id: JobId,
    pub(super) job: Job,
    pages: Vec<(u64, Page)>,
    appends: Vec<(u64, AppendRecord)>,
    pub(super) retries: Vec<(u64, Retry)>,
}

impl PastVisit {
    /// The visit's environment and id.
    pub fn key(&self) -> &VisitKey {
        &self.head.key
    }

    pub(super) fn bytes(&self) -> usize {
        encode(self).len()
    }

    fn documents(&self) -> impl Iterator<Item = &Document> {
        self.head.documents.iter().flatten().map(|(_, one)| one)
    }

    /// Its keys in the indexes that say when something of it expires.
    pub(super) fn expiries(&self) -> impl Iterator<Item = PastKey> + use<> {
        let ended = self.work.jobs.iter().filter_map(|one| one.job.ended).min();
        let expires = self.documents().filter_map(|one| one.expires).min();
        let photo = self.work.photos.iter().find(|one| one.file().is_some());
        let keys = [
            ended.map(|at| Kind::JobEnd.key(at.0)),
            expires.map(|at| Kind::DocumentEnd.key(at.0)),
            photo.map(|one| Kind::PhotoAdded.key((self.key().0, one.added.0))),
        ];
        keys.into_iter().flatten()
    }

    /// Its records on disk. A recall deletes what this returns, so it must never change for a visit that is stored.
    pub(super) fn records(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let Head {
            key,
            visit,
            documents: [reports, ..],
        } = &self.head;
        let (env, id) = (key.0, key.1.as_str());
        let (_, newest) = reports.last().expect("a past visit has a report");
        let mut keys = Vec::from_iter(listings(key, visit).into_iter().chain(self.expiries()));
        keys.extend(reports.iter().map(|(_, one)| Kind::Report.key((env, one.at.0))));
        keys.extend(photo_listings(key, &visit.photo_hashes));
        if id != visit.name {
            keys.push(Kind::Name.key(env).text(&visit.name).text(&visit.store).text(id));
        }
        if !visit.archived {
            let last = self
                .work
                .jobs
                .last()
                .map_or(visit.date, |one| utc_date(one.job.opened));
            for (kind, date) in [(Kind::NameAndDate, visit.date), (Kind::NameAndLastJob, last)] {
                keys.push(
                    kind.key(env)
                        .text(&visit.name)
                        .text(&date.to_string())
                        .text(&visit.store),
                );
            }
        }
        if newest.sent == Some(Sent::GivenUp) {
            keys.push(Kind::Unsent.key(env).text(id));
        }
        for PastJob { id, job, .. } in &self.work.jobs {
            keys.extend([Kind::Job.key(*id), Kind::JobOfEnv.key((env, *id))]);
            keys.extend((job.cost > 0).then(|| Kind::Cost.key((env, job.cost, *id))));
        }
        // Two reports from before version 7 may have the same time.
        keys.dedup();
        let file = |one: &VisitPhoto| Some((Kind::File.key(one.sent.file?.id), encode(&one.owner(env))));
        let own = [
            (Kind::Head.key(()), encode(&self.head)),
            (Kind::Work.key(()), encode(&self.work)),
        ];
        let all = keys.into_iter().map(|key| (key, Vec::new()));
        let all = all.chain(self.work.photos.iter().filter_map(file)).chain(own);
        all.map(|(key, value)| (key.with(newest.id).0, value)).collect()
    }

    /// Adds the visit to the sums if `sign` is 1, and subtracts it if it is -1.
    pub(super) fn count(&self, tally: &mut Tally, sign: i64) {
        let add = |sum: &mut u64, count: u64| *sum = sum.strict_add_signed(sign * count as i64);
        add(&mut tally.visits, 1);
        for PastJob { job, .. } in &self.work.jobs {
            add(&mut tally.jobs, 1);
            add(tally.specs.entry(job.spec).or_default(), 1);
            add(&mut tally.succeeded, job.succeeded);
            add(&mut tally.failed, job.failed);
            add(&mut tally.cancelled, job.cancelled());
            tally.kept_of_jobs = add_hash(tally.kept_of_jobs, job.kept, sign);
        }
        tally.specs.retain(|_, jobs| *jobs > 0);
        for file in self.work.photos.iter().filter_map(VisitPhoto::file) {
            add(&mut tally.photos, 1);
            add(&mut tally.photo_bytes, file.id.bytes.into());
        }
        for document in self.documents() {
            tally.kept_of_documents = add_hash(tally.kept_of_documents, document.kept, sign);
        }
    }
}

impl State {
    /// A copy of a visit's rows; `None` if it waits for something at `now`, or is too large.
    pub(super) fn as_past(&self, key: &VisitKey, now: Time) -> Option<PastVisit> {
        let (env, id) = (key.0, key.1.as_str());
        let visit = self
            .visits
            .table
            .get(key)
            .filter(|visit| visit.timer().is_none())?;
        let ((_, report), photos) = (self.visit_report(env, id)?, self.uploads.of(key));
        // `apply` must find a repeated key or receipt in memory.
        let mut files = photos.iter().filter_map(|one| one.sent.file);
        let waits = self.visits.is_due(key)
            || report.sent == Some(Sent::NotYet)
            || files.any(|file| now.0 < file.id.at.0.saturating_add(UPLOAD_ADD_WITHIN))
            || self.visits.jobs(env, id).any(|job| self.keys.has(env, job))
            || !self.visit_state(env, id, visit).is_finished()
            || report.basis < self.visit_changed(env, id, visit);
        if waits {
            return None;
        }
        let (mut jobs, mut room) = (Vec::new(), PAST_VISIT_ROWS_MAX);
        for id in self.visits.jobs(env, id) {
            let all = || (env, id, 0)..=(env, id, u64::MAX);
            room = room.checked_sub(1)?;
            jobs.push(PastJob {
                id,
                job: self.jobs.get_in(env, id)?.clone(),
                pages: copy(self.jobs.pages.range(all()), &mut room)?,
                appends: copy(self.jobs.appends.range(all()), &mut room)?,
                retries: copy(self.retries.table.range(all()), &mut room)?,
            });
        }
        let documents = DOCUMENTS.map(|prefix| {
            let name = format!("{prefix}{id}");
            self.documents
                .revisions(env, &name)
                .map(|(number, one)| (number, one.clone()))
                .collect()
        });
        let (key, visit, photos) = (key.clone(), visit.clone(), photos.to_vec());
        let past = PastVisit {
            head: Head {
                key,
                visit,
                documents,
            },
            work: Work { jobs, photos },
        };
        let is_sent = past.documents().all(|one| one.sent != Some(Sent::NotYet));
        (is_sent && past.bytes() <= PAST_VISIT_BYTES_MAX).then_some(past)
    }

    /// Puts a visit's rows into their tables.
    pub(super) fn take_in(&mut self, PastVisit { head, work }: PastVisit) {
        let Head {
            key,
            visit,
            documents,
        } = head;
        let env = key.0;
        for (prefix, revisions) in DOCUMENTS.into_iter().zip(documents) {
            for (number, document) in revisions {
                self.documents
                    .insert((env, format!("{prefix}{}", key.1), number), document);
            }
        }
        if !work.jobs.is_empty() {
            self.visits
                .jobs
                .insert(key.clone(), work.jobs.iter().map(|one| one.id).collect());
        }
        for PastJob {
            id,
            job,
            pages,
            appends,
            retries,
        } in work.jobs
        {
            self.jobs.insert(env, id, job);
            for (at, page) in pages {
                self.jobs.pages.insert((env, id, at), page);
            }
            for (at, append) in appends {
                self.jobs.appends.insert((env, id, at), append);
            }
            for (task, retry) in retries {
                self.retries.insert((env, id, task), retry);
            }
        }
        self.uploads.update(&key, |photos| *photos = work.photos);
        self.visits.insert(key, visit);
    }

    /// Takes a visit's rows out of their tables. Its kept records stay on disk.
    pub(super) fn take_out(&mut self, key: &VisitKey) {
        let (env, mut rows) = (key.0, PAST_VISIT_ROWS_MAX);
        for prefix in DOCUMENTS {
            let name = format!("{prefix}{}", key.1);
            while let Some((number, _)) = self.documents.newest(env, &name) {
                self.documents.take(&(env, name.clone(), number));
            }
        }
        for job in self.visits.jobs.remove(key).into_iter().flatten() {
            self.jobs.remove(env, job);
            self.clear(env, job, &mut rows);
        }
        self.uploads.update(key, Vec::clear);
        self.visits.remove(key);
    }
}

/// Copies rows of a job; `None` if there are more than `room`.
fn copy<'a, V: Clone + 'a>(
    rows: impl Iterator<Item = (&'a (EnvId, JobId, u64), &'a V)>,
    room: &mut usize,
) -> Option<Vec<(u64, V)>> {
    let rows = Vec::from_iter(rows.take(*room + 1).map(|(key, row)| (key.2, row.clone())));
    *room = room.checked_sub(rows.len())?;
    Some(rows)
}
