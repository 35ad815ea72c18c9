//! Which job reads a visit's photo: its first one, or after a failure a retry. A retry is an ordinary job with the labels
//! and the URI of the first. Start with [`VisitPhoto::reader`].

use rebound_proto::UploadUri;

use super::{PHOTO_LABEL, Presence, Uploads, VisitPhoto, visit_of};
use crate::command::Open;
use crate::state::State;
use crate::state::work::visits::{ID_LABEL, VisitKey, label};
use crate::types::{EnvId, JobId};
use crate::version::BLAME;

impl VisitPhoto {
    /// The job whose result counts for the photo.
    pub fn reader(&self) -> JobId {
        self.retry.unwrap_or(self.job)
    }
}

impl Uploads {
    /// The photo that this job reads.
    fn read_by(&self, visit: &VisitKey, job: JobId) -> Option<&VisitPhoto> {
        let photos = self.of(visit);
        match photos.binary_search_by_key(&job, |photo| photo.job) {
            Ok(at) => Some(&photos[at]),
            Err(_) => photos.iter().find(|photo| photo.retry == Some(job)),
        }
    }

    /// True if this job's photo counts for nothing.
    pub fn is_withdrawn(&self, visit: &VisitKey, job: JobId) -> bool {
        self.read_by(visit, job)
            .is_some_and(|photo| photo.presence == Presence::Withdrawn)
    }
}

/// True if the job's only photo is the upload that its labels name. So it shows no photo of another visit.
pub(crate) fn names_own_upload(open: &Open) -> bool {
    let (Some(visit), Some(photo)) = (label(&open.labels, ID_LABEL), label(&open.labels, PHOTO_LABEL)) else {
        return false;
    };
    let (visit, photo) = (visit.to_owned(), photo.to_owned());
    let uri = UploadUri { visit, photo }.to_string();
    open.close && open.photos.iter().eq([&*uri])
}

impl State {
    /// True if the job reads a visit's photo from the file store.
    pub(crate) fn reads_upload(&self, env: EnvId, job: JobId) -> bool {
        let photo = self
            .visit_of(env, job)
            .and_then(|visit| self.uploads.read_by(&visit, job));
        photo.is_some_and(|photo| photo.sent.file.is_some())
    }

    /// If a new job reads a visit's failed photo again, makes it the photo's reader.
    pub(crate) fn record_retry(&mut self, env: EnvId, job: JobId, open: &Open) {
        let is_retry =
            self.version() >= BLAME && open.photo.is_none() && open.close && open.photos.len() == 1;
        let Some(id) = label(&open.labels, PHOTO_LABEL).filter(|_| is_retry) else {
            return;
        };
        let visit = visit_of(env, open);
        let found = self.uploads.of(&visit).iter().position(|photo| {
            let before = self.jobs.get_in(env, photo.reader());
            photo.sent.id == id
                && photo.presence == Presence::Kept
                && photo.sent.file.is_some() == names_own_upload(open)
                && before.is_some_and(|before| before.failed > 0)
        });
        if let Some(at) = found {
            self.uploads.update(&visit, |photos| photos[at].retry = Some(job));
        }
    }
}
