//! Reads of the photos of visits, and of what the file store must keep of them.

use super::{Context, Query, TaskState};
use crate::limits::LIST_MAX;
use crate::reply::CommandError;
use crate::state::past::{Kind, Lookup, Scan, Take};
use crate::state::work::jobs::Phase;
use crate::state::work::uploads::{Fate, UploadId, UploadSettings, UploadedFile, Used, VisitPhoto};
use crate::state::work::visits::VisitRef;
use crate::types::Time;
use crate::version::WEB;

/// Refuses uploads while servers that do not know them may be members.
fn must_know_uploads(cx: &Context<'_>) -> Result<(), CommandError> {
    match cx.state.version() {
        WEB.. => Ok(()),
        version => Err(CommandError::Invalid {
            field: "photo",
            why: format!(
                "the cluster runs at version {version}, and takes uploads from version {WEB} on; finalize its upgrade"
            ),
        }),
    }
}

/// The photos of the visit with this id, in the order of their arrival.
#[derive(Clone, Debug)]
pub struct GetVisitPhotos {
    pub visit: String,
}

/// A photo, and how far it is.
#[derive(Clone, Debug)]
pub struct PhotoView {
    pub photo: VisitPhoto,
    /// `None`: its job is deleted.
    pub task: Option<TaskState>,
    /// When its file is deleted; `None`: it has none.
    pub expires: Option<Time>,
}

impl Query for GetVisitPhotos {
    type Output = Vec<PhotoView>;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        Take::Visits.of(cx.state.scan_visit(cx.env_with_past()?, &self.visit))
    }

    fn run(&self, cx: &Context<'_>) -> Result<Vec<PhotoView>, CommandError> {
        let (state, Some(env)) = (cx.state, cx.env()) else {
            return Ok(Vec::new());
        };
        let view = |photo: &VisitPhoto| PhotoView {
            task: state.jobs.get_in(env, photo.reader()).map(|job| match job.phase {
                Phase::Cancelled => TaskState::Cancelled,
                _ if job.succeeded > 0 => TaskState::Succeeded,
                _ if job.failed > 0 => TaskState::Failed,
                _ if job.assigned > 0 => TaskState::Assigned,
                _ => TaskState::Waiting,
            }),
            expires: photo.file().map(|_| state.upload_expires(env, photo.added)),
            photo: photo.clone(),
        };
        Ok(state
            .uploads
            .of(&(env, self.visit.clone()))
            .iter()
            .map(view)
            .collect())
    }
}

/// Fails unless a visit can take this photo. The output is the visit's photo with this id, if it has one already.
#[derive(Clone, Debug)]
pub struct CheckPhoto {
    pub visit: String,
    pub photo: String,
    /// The id of the photo that it replaces; empty: none.
    pub replaces: String,
    /// `None`: the photo has a URL.
    pub bytes: Option<u64>,
}

impl Query for CheckPhoto {
    type Output = Option<VisitPhoto>;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        Take::Visits.of(cx.state.scan_visit(cx.env_with_past()?, &self.visit))
    }

    fn run(&self, cx: &Context<'_>) -> Result<Option<VisitPhoto>, CommandError> {
        must_know_uploads(cx)?;
        let env = cx
            .env()
            .ok_or_else(|| VisitRef::Id(self.visit.clone()).missing())?;
        let key = (env, self.visit.clone());
        Ok(cx
            .state
            .check_photo(&key, &self.photo, &self.replaces, self.bytes)?
            .cloned())
    }
}

/// The uploads of the caller's environment.
#[derive(Clone, Debug)]
pub struct GetUploadUsage;

/// What an environment may upload, and has uploaded.
#[derive(Clone, Copy, Debug)]
pub struct UploadUsage {
    pub settings: UploadSettings,
    pub used: Used,
    /// The cluster's time, as far as this server knows it.
    pub now: Time,
}

impl Query for GetUploadUsage {
    type Output = UploadUsage;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<UploadUsage, CommandError> {
        must_know_uploads(cx)?;
        let uploads = &cx.state.uploads;
        Ok(UploadUsage {
            settings: cx.env().map(|env| uploads.settings(env)).unwrap_or_default(),
            used: cx.env().map(|env| cx.state.uploads_used(env)).unwrap_or_default(),
            now: cx.estimated_now,
        })
    }
}

/// What the file store must do with each of these files, of any environment. Ask for about a thousand at once.
#[derive(Clone, Debug)]
pub struct GetFates(pub Vec<UploadId>);

impl Query for GetFates {
    type Output = Vec<Fate>;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        let unknown = self.0.iter().filter(|file| cx.state.fate(**file) == Fate::Delete);
        files_lookup(
            cx,
            unknown.map(|file| Scan::first(1, Kind::File.key(*file).all())),
        )
    }

    fn run(&self, cx: &Context<'_>) -> Result<Vec<Fate>, CommandError> {
        Ok(self
            .0
            .iter()
            .map(|file| cx.state.fate_in_store(*file, cx.past))
            .collect())
    }
}

/// A page of the uploaded files that all environments keep.
#[derive(Clone, Debug, Default)]
pub struct ListKeptUploads {
    from: UploadId,
}

impl Query for ListKeptUploads {
    /// Each file with its environment, and the query for the next page.
    type Output = (Vec<(String, UploadedFile)>, Option<ListKeptUploads>);

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        files_lookup(
            cx,
            [Scan::first(
                LIST_MAX as usize + 1,
                Kind::File.key(self.from)..Kind::File.key(()).end(),
            )],
        )
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let (files, next) = cx.state.uploaded_page(self.from, LIST_MAX as usize, cx.past);
        Ok((files, next.map(|from| ListKeptUploads { from })))
    }
}

fn files_lookup(cx: &Context<'_>, scans: impl IntoIterator<Item = Scan>) -> Option<Lookup> {
    (cx.state.past.sum(|past| past.visits) > 0).then(|| Take::Files.of(scans))?
}

/// How many uploaded files all environments have ever deleted; `None` while the cluster takes no uploads.
#[derive(Clone, Debug)]
pub struct CountDeletions;

impl Query for CountDeletions {
    type Output = Option<u64>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Option<u64>, CommandError> {
        let all = cx.state.uploads.settings.iter();
        Ok((cx.state.version() >= WEB).then(|| all.map(|(_, one)| one.deletions).sum()))
    }
}

/// The uploaded files that were deleted since [`CountDeletions`] gave this number, each with its environment. `None` if
/// this server does not remember them all.
#[derive(Clone, Debug)]
pub struct GetDeletedUploads(pub u64);

impl Query for GetDeletedUploads {
    type Output = Option<Vec<(String, UploadedFile)>>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        Ok(cx.state.uploads_deleted_after(self.0))
    }
}
