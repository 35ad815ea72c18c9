//! The photos that clients add to visits under ids of their own. Start with [`VisitPhoto`].
//!
//! Each photo has a job of its own, and one entry opens the job and records the photo. So a repeated upload never counts
//! twice. The bytes are in the file store, which keeps a file only while [`State::fate_in_store`] says so.
//!
//! A visit's photos are recorded until the visit is archived and their files are deleted.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::visits::{ID_LABEL, VisitKey, VisitRef, label};
use crate::command::Open;
use crate::limits::{
    UPLOAD_ADD_WITHIN, UPLOAD_QUOTA_BYTES, UPLOAD_RETENTION, UPLOAD_RETENTION_MAX, VISIT_PHOTOS_MAX,
};
use crate::records::Added;
use crate::records::table::Table;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, JobId, SECOND, Time};
use crate::validate;

mod files;
mod retries;
#[cfg(test)]
mod tests;

pub use files::Fate;
pub(super) use files::Owner;
pub(crate) use retries::names_own_upload;

/// The label of a job with the client's id of its only photo.
pub const PHOTO_LABEL: &str = "visit.photo";
/// The field that a refusal names if a stored file cannot be used any more. The client must send the photo again.
pub const RECEIPT_FIELD: &str = "receipt";
/// How many deleted files a server can name. A sweep that is further behind must list the store.
const DELETED_MAX: usize = 10_000;

/// Identifies the file of one upload. The same bytes get another file each time, so deleting one harms no other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UploadId {
    /// When the file was stored, by the cluster's clock.
    pub at: Time,
    /// A random number.
    pub nonce: u32,
    /// The file's length.
    pub bytes: u32,
}

/// An uploaded photo in the file store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadedFile {
    pub id: UploadId,
    /// The sha256 of its content.
    pub digest: [u8; 32],
}

/// What a client says about a photo.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewPhoto {
    /// The client's id, unique in the visit.
    pub id: String,
    /// The id of the photo that this one replaces; empty: none.
    pub replaces: String,
    /// A hash of the bytes or the URL that the client has sent.
    pub fingerprint: [u8; 16],
    /// `None`: workers fetch the photo from a URL.
    pub file: Option<UploadedFile>,
}

/// The record of a photo.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitPhoto {
    pub sent: NewPhoto,
    /// The first job that reads it.
    pub job: JobId,
    pub added: Time,
    pub presence: Presence,
    /// The last job that reads it again after a failure.
    #[serde(with = "Added::<18, 7>")]
    pub retry: Option<JobId>,
}

/// Whether a photo was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    Kept,
    /// Its bytes are deleted. What was read on it still counts.
    Deleted,
    /// It was deleted before a stored report had it, and counts for nothing.
    Withdrawn,
    /// Its visit is deleted. The row stays only until its receipt is too old, so that no other photo gets the file.
    Orphaned,
}

impl VisitPhoto {
    /// The photo's file, unless it is deleted.
    pub fn file(&self) -> Option<UploadedFile> {
        self.sent.file.filter(|_| self.presence == Presence::Kept)
    }
}

/// An environment's settings for uploads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadSettings {
    /// How many bytes its kept files may have together.
    pub quota_bytes: u64,
    /// How long a file is kept, in µs.
    pub retention: u64,
    /// How many of its files were ever deleted. The sweep watches this number.
    pub deletions: u64,
}

impl Default for UploadSettings {
    fn default() -> Self {
        UploadSettings {
            quota_bytes: UPLOAD_QUOTA_BYTES,
            retention: UPLOAD_RETENTION,
            deletions: 0,
        }
    }
}

/// An environment's kept files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Used {
    pub photos: u64,
    pub bytes: u64,
}

/// A change in the caller's environment. Each is safe to repeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UploadCommand {
    /// Deletes one photo of a visit, or all.
    Delete { visit: String, photo: Option<String> },
    /// Changes those of the [`UploadSettings`] that are set.
    Configure {
        quota_bytes: Option<u64>,
        retention: Option<u64>,
    },
}

/// The photos of all visits.
pub struct Uploads {
    /// For each visit that has any, in the order of their arrival.
    pub(crate) photos: Table<VisitKey, Vec<VisitPhoto>>,
    pub(crate) settings: Table<EnvId, UploadSettings>,
    index: Index,
    /// The files that were deleted last, oldest first. It is in memory only, so `apply` must decide nothing by it.
    deleted: VecDeque<(EnvId, UploadedFile)>,
}

/// What follows from [`Uploads::photos`].
#[derive(Debug, Default, PartialEq)]
struct Index {
    files: BTreeMap<UploadId, Owner>,
    /// The visits with kept files, by when the oldest was added.
    oldest: BTreeSet<(EnvId, Time, String)>,
    used: BTreeMap<EnvId, Used>,
    /// The deleted visits that still have rows, by when these may go.
    orphans: BTreeSet<(Time, VisitKey)>,
}

impl Index {
    fn of(photos: &Table<VisitKey, Vec<VisitPhoto>>) -> Index {
        let mut index = Index::default();
        photos.iter().for_each(|(key, photos)| index.add(key, photos));
        index
    }

    fn add(&mut self, (env, visit): &VisitKey, photos: &[VisitPhoto]) {
        let files = photos
            .iter()
            .filter_map(|one| Some((one.sent.file?.id, one.owner(*env))));
        self.files.extend(files);
        self.orphans
            .extend(orphaned_until(photos).map(|until| (until, (*env, visit.clone()))));
        if let Some((oldest, own)) = kept(photos) {
            self.oldest.insert((*env, oldest, visit.clone()));
            let used = self.used.entry(*env).or_default();
            (used.photos, used.bytes) = (used.photos + own.photos, used.bytes + own.bytes);
        }
    }

    fn remove(&mut self, (env, visit): &VisitKey, photos: &[VisitPhoto]) {
        for file in photos.iter().filter_map(|one| one.sent.file) {
            self.files.remove(&file.id);
        }
        if let Some(until) = orphaned_until(photos) {
            self.orphans.remove(&(until, (*env, visit.clone())));
        }
        if let Some((oldest, own)) = kept(photos) {
            self.oldest.remove(&(*env, oldest, visit.clone()));
            let used = self.used.entry(*env).or_default();
            (used.photos, used.bytes) = (used.photos - own.photos, used.bytes - own.bytes);
            if used.photos == 0 {
                self.used.remove(env);
            }
        }
    }
}

/// When the last receipt of a deleted visit is too old; `None` if the visit exists.
fn orphaned_until(photos: &[VisitPhoto]) -> Option<Time> {
    let orphans = photos.iter().take_while(|one| one.presence == Presence::Orphaned);
    orphans
        .filter_map(|one| Some(Time(one.sent.file?.id.at.0.saturating_add(UPLOAD_ADD_WITHIN))))
        .max()
}

/// When the oldest kept file was added, and how many there are; `None` if there is none.
fn kept(photos: &[VisitPhoto]) -> Option<(Time, Used)> {
    let oldest = photos.iter().find(|one| one.file().is_some())?.added;
    let files = || photos.iter().filter_map(VisitPhoto::file);
    let used = Used {
        photos: files().count() as u64,
        bytes: files().map(|file| u64::from(file.id.bytes)).sum(),
    };
    Some((oldest, used))
}

impl Uploads {
    pub(crate) fn new(photos: u8, settings: u8) -> Uploads {
        Uploads {
            photos: Table::new(photos),
            settings: Table::new(settings),
            index: Index::default(),
            deleted: VecDeque::new(),
        }
    }

    /// The photos of a visit, in the order of their arrival.
    pub fn of(&self, visit: &VisitKey) -> &[VisitPhoto] {
        self.photos
            .get(visit)
            .filter(|photos| orphaned_until(photos).is_none())
            .map_or(&[], Vec::as_slice)
    }

    /// How many photos of a visit are deleted.
    pub(crate) fn count_deleted(&self, visit: &VisitKey) -> usize {
        self.of(visit)
            .iter()
            .filter(|one| one.presence != Presence::Kept)
            .count()
    }

    /// An environment's settings.
    pub fn settings(&self, env: EnvId) -> UploadSettings {
        self.settings.get(&env).copied().unwrap_or_default()
    }

    /// The kept files of an environment's visits in memory.
    fn used(&self, env: EnvId) -> Used {
        self.index.used.get(&env).copied().unwrap_or_default()
    }

    /// Changes the photos of a visit, and keeps the index right.
    pub(super) fn update(&mut self, key: &VisitKey, change: impl FnOnce(&mut Vec<VisitPhoto>)) {
        let mut photos = self.photos.remove(key).unwrap_or_default();
        self.index.remove(key, &photos);
        change(&mut photos);
        self.index.add(key, &photos);
        if !photos.is_empty() {
            photos.shrink_to_fit();
            self.photos.insert(key.clone(), photos);
        }
    }

    /// Gives each kept photo of a visit the presence that `decide` returns.
    pub(super) fn delete(&mut self, key: &VisitKey, mut decide: impl FnMut(&VisitPhoto) -> Presence) {
        let (before, mut settings) = (self.used(key.0).photos, self.settings(key.0));
        let mut gone = Vec::new();
        self.update(key, |photos| {
            for photo in photos.iter_mut().filter(|one| one.presence == Presence::Kept) {
                photo.presence = decide(photo);
                gone.extend(photo.sent.file.filter(|_| photo.presence != Presence::Kept));
            }
        });
        settings.deletions += before - self.used(key.0).photos;
        self.settings.insert(key.0, settings);
        for file in gone {
            if self.deleted.len() == DELETED_MAX {
                self.deleted.pop_front();
            }
            self.deleted.push_back((key.0, file));
        }
    }

    /// Deletes the photos of a visit that is being deleted.
    pub(super) fn orphan(&mut self, key: &VisitKey) {
        self.delete(key, |_| Presence::Deleted);
        self.update(key, |photos| {
            photos.retain(|one| one.sent.file.is_some());
            for photo in photos {
                photo.presence = Presence::Orphaned;
            }
        });
    }

    /// Forgets the photos of an archived visit, unless one still has its file.
    pub(crate) fn forget(&mut self, visit: &VisitKey) {
        if self
            .photos
            .get(visit)
            .is_some_and(|photos| kept(photos).is_none())
        {
            self.update(visit, Vec::clear);
        }
    }

    pub(crate) fn reindex(&mut self) {
        self.index = Index::of(&self.photos);
    }
}

/// Checks a client's id of a photo. It becomes the last segment of a URI.
pub fn check_id(id: &str) -> Result<(), CommandError> {
    let field = "photo";
    validate::name(field, id, false)?;
    if id.contains('/') || matches!(id, "." | "..") {
        let why = "must not have a / and must not be . or ..".to_owned();
        return Err(CommandError::Invalid { field, why });
    }
    Ok(())
}

impl State {
    /// Checks that a visit can take a photo with this many bytes; `None`: it has a URL. Returns the visit's photo with
    /// this id, if it has one already.
    pub(crate) fn check_photo(
        &self,
        key: &VisitKey,
        id: &str,
        replaces: &str,
        bytes: Option<u64>,
    ) -> Result<Option<&VisitPhoto>, CommandError> {
        check_id(id)?;
        let photos = self.uploads.of(key);
        if let Some(known) = photos.iter().find(|one| one.sent.id == id) {
            return Ok(Some(known));
        }
        let visit = self.visits.table.get(key);
        let visit = visit.ok_or_else(|| VisitRef::Id(key.1.clone()).missing())?;
        visit.must_have_results(&key.1)?;
        if photos.len() >= VISIT_PHOTOS_MAX {
            return Err(CommandError::TooMany {
                field: "photo",
                limit: VISIT_PHOTOS_MAX as u64,
                what: "photos in a visit",
            });
        }
        if !replaces.is_empty() && !photos.iter().any(|one| one.sent.id == replaces) {
            return Err(CommandError::Invalid {
                field: "replaces",
                why: "the visit has no photo with this id".to_owned(),
            });
        }
        let (have, limit) = (
            self.uploads_used(key.0).bytes,
            self.uploads.settings(key.0).quota_bytes,
        );
        match bytes {
            Some(more) if have.saturating_add(more) > limit => Err(CommandError::Quota {
                field: "photo",
                what: "bytes of uploaded photos",
                have,
                more,
                limit,
                retry_at: None,
                retry_after: std::time::Duration::ZERO,
            }),
            _ => Ok(None),
        }
    }

    /// Checks the photo of a job that is about to be opened, if it has one. Returns the job that has it already.
    pub(crate) fn known_photo(&self, env: EnvId, open: &Open) -> Result<Option<JobId>, CommandError> {
        let Some(photo) = &open.photo else {
            return Ok(None);
        };
        let key = visit_of(env, open);
        let bytes = photo.file.map(|file| file.id.bytes.into());
        match self.check_photo(&key, &photo.id, &photo.replaces, bytes)? {
            Some(known) if known.sent.fingerprint != photo.fingerprint => {
                Err(CommandError::Conflict { what: "photo" })
            }
            Some(known) if self.jobs.get_in(env, known.job).is_some() => Ok(Some(known.job)),
            Some(known) => Err(CommandError::NotFound {
                what: "job",
                id: known.job.0,
            }),
            None if photo.file.is_some_and(|file| self.fate(file.id) != Fate::Pending) => {
                Err(CommandError::Invalid {
                    field: RECEIPT_FIELD,
                    why: "is too old, or was used before".to_owned(),
                })
            }
            None => Ok(None),
        }
    }

    /// Records the photo of a new job, if it has one.
    pub(crate) fn record_photo(&mut self, context: &Context, env: EnvId, job: JobId, open: &Open) {
        if let Some(sent) = open.photo.as_deref().cloned() {
            if let Some(file) = sent.file {
                self.count_upload(env, context.at, file.id.bytes.into());
            }
            let photo = VisitPhoto {
                sent,
                job,
                added: context.at,
                presence: Presence::Kept,
                retry: None,
            };
            let key = visit_of(env, open);
            self.uploads.update(&key, |photos| photos.push(photo));
            self.list_photos(&key);
        }
    }

    /// When the file of a photo that was added at this time is deleted. For a photo that has waited for the end of a
    /// sleep, the time counts from there.
    pub fn upload_expires(&self, env: EnvId, added: Time) -> Time {
        let hold = self.environments.get(env).map(|one| &one.sleep.last_hold);
        let from = hold
            .filter(|hold| hold.contains(&added))
            .map_or(added, |hold| hold.end);
        self.outages.after(from, self.uploads.settings(env).retention)
    }

    /// A visit with a file that has expired at `now`, or a deleted one whose receipts have.
    pub(crate) fn expired_upload(&self, now: Time) -> Option<VisitKey> {
        let Index {
            used,
            oldest,
            orphans,
            ..
        } = &self.uploads.index;
        if let Some((_, key)) = orphans.first().filter(|(until, _)| *until <= now) {
            return Some(key.clone());
        }
        used.keys().find_map(|&env| {
            let (_, added, visit) = oldest.range((env, Time(0), String::new())..).next()?;
            (self.upload_expires(env, *added) <= now).then(|| (env, visit.clone()))
        })
    }

    /// Deletes the expired files of at most `rows` visits, and subtracts their number from `rows`.
    pub(crate) fn expire_uploads(&mut self, context: &Context, rows: &mut usize) {
        while *rows > 0
            && let Some(key) = self.expired_upload(context.at)
        {
            *rows -= 1;
            if self.uploads.of(&key).is_empty() {
                self.uploads.forget(&key);
                continue;
            }
            let photos = self.uploads.of(&key).iter();
            let due = photos
                .filter(|one| one.file().is_some() && self.upload_expires(key.0, one.added) <= context.at);
            let due: BTreeSet<JobId> = due.map(|one| one.job).collect();
            self.uploads.delete(&key, |photo| {
                if due.contains(&photo.job) {
                    Presence::Deleted
                } else {
                    Presence::Kept
                }
            });
            self.update_visit(&key, |_| {});
        }
    }

    pub(crate) fn upload_command(
        &mut self,
        context: &mut Context,
        command: &UploadCommand,
    ) -> Result<Reply, CommandError> {
        let env = self.environment(context)?;
        match command {
            UploadCommand::Delete { visit, photo } => {
                self.delete_photos(context, &(env, visit.clone()), photo.as_deref())?;
                // This reply wakes those who watch the visit.
                return Ok(Reply::Visit { id: visit.clone() });
            }
            UploadCommand::Configure {
                quota_bytes,
                retention,
            } => {
                if retention.is_some_and(|us| !(SECOND..=UPLOAD_RETENTION_MAX).contains(&us)) {
                    return Err(CommandError::Invalid {
                        field: "retention",
                        why: "must be between a second and 366 days".to_owned(),
                    });
                }
                let mut settings = self.uploads.settings(env);
                settings.quota_bytes = quota_bytes.unwrap_or(settings.quota_bytes);
                settings.retention = retention.unwrap_or(settings.retention);
                self.uploads.settings.insert(env, settings);
            }
        }
        Ok(Reply::Done)
    }

    fn delete_photos(
        &mut self,
        context: &mut Context,
        key: &VisitKey,
        id: Option<&str>,
    ) -> Result<(), CommandError> {
        let visit = self.visits.table.get(key);
        let visit = visit.ok_or_else(|| VisitRef::Id(key.1.clone()).missing())?;
        let (is_open, is_archived) = (visit.deadline().is_some(), visit.archived);
        let is_meant = |photo: &VisitPhoto| id.is_none_or(|id| id == photo.sent.id);
        let photos = self.uploads.of(key);
        // An archived visit may have forgotten the photo.
        if let Some(id) = id.filter(|_| !is_archived && !photos.iter().any(is_meant)) {
            let what = format!("photo {id} in visit {}", key.1);
            return Err(CommandError::Missing { what });
        }
        // No stored report has a photo of an open visit, or one that is not read yet.
        let is_unreported = |job: &JobId| {
            let job = self.jobs.get_in(key.0, *job);
            job.is_some_and(|job| is_open || job.phase.is_live())
        };
        let kept = photos
            .iter()
            .filter(|one| is_meant(one) && one.presence == Presence::Kept);
        let withdrawn: BTreeSet<JobId> = kept.map(VisitPhoto::reader).filter(is_unreported).collect();
        self.uploads.delete(key, |photo| {
            if withdrawn.contains(&photo.reader()) {
                Presence::Withdrawn
            } else if is_meant(photo) {
                Presence::Deleted
            } else {
                Presence::Kept
            }
        });
        if !withdrawn.is_empty() {
            self.list_photos(key);
        }
        for job in withdrawn {
            self.cancel(context, job)?;
            // The visit's preliminary report changes, also if the job had ended.
            self.jobs.get_mut(key.0, job).expect("just found").changed = context.id;
        }
        self.update_visit(key, |_| {});
        Ok(())
    }

    /// Asserts that the index follows from the records, and that photos last no longer than their visits need them.
    pub(crate) fn check_uploads(&self) {
        let uploads = &self.uploads;
        uploads.photos.check();
        assert_eq!(uploads.index, Index::of(&uploads.photos), "index of uploads");
        for (key, photos) in uploads.photos.iter() {
            if orphaned_until(photos).is_some() {
                assert!(self.visits.table.get(key).is_none(), "{key:?} is deleted");
                continue;
            }
            let visit = self.visits.table.get(key).expect("photos have a visit");
            assert!(
                !visit.archived || kept(photos).is_some(),
                "nothing needs the photos of {key:?}"
            );
            assert!(
                photos.is_sorted_by_key(|one| one.job),
                "order of the photos of {key:?}"
            );
            let ids: BTreeSet<&str> = photos.iter().map(|one| one.sent.id.as_str()).collect();
            assert_eq!(ids.len(), photos.len(), "ids of the photos of {key:?}");
        }
    }
}

/// The visit that a job with a photo names.
fn visit_of(env: EnvId, open: &Open) -> VisitKey {
    (env, label(&open.labels, ID_LABEL).unwrap_or_default().to_owned())
}
