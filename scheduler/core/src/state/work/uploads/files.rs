//! Which uploaded files the file store must keep. Start with [`State::fate_in_store`].

use std::collections::BTreeMap;

use super::{UploadId, UploadedFile, Uploads, Used, VisitPhoto};
use crate::limits::{UPLOAD_ADD_WITHIN, UPLOAD_RETENTION};
use crate::records::key::Key;
use crate::state::State;
use crate::state::past::Found;
use crate::types::{EnvId, Time};

/// What the file store must do with an uploaded file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Keep,
    /// No photo has the file yet, but one may still get it.
    Pending,
    /// No photo has the file, and none ever will.
    Delete,
}

/// The environment and the digest of a kept file; `None`: the file is deleted.
pub(crate) type Owner = Option<(EnvId, [u8; 32])>;

impl VisitPhoto {
    pub(crate) fn owner(&self, env: EnvId) -> Owner {
        self.file().map(|file| (env, file.digest))
    }
}

impl Key for UploadId {
    fn put(&self, out: &mut Vec<u8>) {
        (self.at.0, self.nonce, self.bytes).put(out);
    }

    fn parse(from: &mut &[u8]) -> Option<Self> {
        let (at, nonce, bytes) = Key::parse(from)?;
        Some(UploadId {
            at: Time(at),
            nonce,
            bytes,
        })
    }
}

impl State {
    /// An environment's kept files, with those of past visits.
    pub fn uploads_used(&self, env: EnvId) -> Used {
        let Used { photos, bytes } = self.uploads.used(env);
        let past = self
            .past
            .of(env)
            .map_or((0, 0), |past| (past.photos, past.photo_bytes));
        Used {
            photos: photos + past.0,
            bytes: bytes + past.1,
        }
    }

    /// The fate of a file, unless a past visit has it. [`Fate::Delete`] is final, so a server that lags may say it too.
    pub fn fate(&self, file: UploadId) -> Fate {
        match self.uploads.index.files.get(&file) {
            Some(Some(_)) => Fate::Keep,
            None if self.now().0 < file.at.0.saturating_add(UPLOAD_ADD_WITHIN) => Fate::Pending,
            _ => Fate::Delete,
        }
    }

    /// Like [`State::fate`], for any file that was looked up.
    ///
    /// After a restore it keeps unknown files that came after the backup, until the cluster has
    /// run for [`UPLOAD_RETENTION`]. They may be the old cluster's, and a later backup of it may still be restored.
    pub fn fate_in_store(&self, file: UploadId, past: &Found) -> Fate {
        if let Some(owner) = self.uploads.index.files.get(&file).or(past.files.get(&file)) {
            return owner.map_or(Fate::Delete, |_| Fate::Keep);
        }
        let may_be_ancestors = self.meta().restored.as_ref().is_some_and(|restored| {
            restored.at.0 < file.at.0.saturating_add(UPLOAD_ADD_WITHIN)
                && self.now() < self.outages.after(restored.at, UPLOAD_RETENTION)
        });
        match self.fate(file) {
            Fate::Delete if may_be_ancestors => Fate::Keep,
            fate => fate,
        }
    }

    /// The kept files in memory and in `past`, each with the name of its environment.
    pub fn uploaded_files<'a>(&'a self, past: &'a Found) -> impl Iterator<Item = (&'a str, UploadedFile)> {
        self.uploads
            .index
            .files
            .iter()
            .chain(&past.files)
            .filter_map(|file| self.kept_file(file))
    }

    /// The kept ones among `count` files from `first` on, and the file that follows. `past` must have that many and one.
    pub(crate) fn uploaded_page(
        &self,
        first: UploadId,
        count: usize,
        past: &Found,
    ) -> (Vec<(String, UploadedFile)>, Option<UploadId>) {
        let own = self.uploads.index.files.range(first..).take(count + 1);
        let mut all = BTreeMap::from_iter(past.files.iter().chain(own)).into_iter();
        let kept = all.by_ref().take(count).filter_map(|file| self.kept_file(file));
        (
            kept.map(|(name, file)| (name.to_owned(), file)).collect(),
            all.next().map(|(id, _)| *id),
        )
    }

    fn kept_file(&self, (&id, &owner): (&UploadId, &Owner)) -> Option<(&str, UploadedFile)> {
        let (env, digest) = owner?;
        Some((&self.environments.get(env)?.name, UploadedFile { id, digest }))
    }

    /// The files that were deleted after the first `count` of all environments, each with the name of its environment.
    /// `None` if this server does not remember them all.
    pub fn uploads_deleted_after(&self, count: u64) -> Option<Vec<(String, UploadedFile)>> {
        let Uploads {
            settings, deleted, ..
        } = &self.uploads;
        let all: u64 = settings.iter().map(|(_, one)| one.deletions).sum();
        let first = deleted.len().checked_sub(all.checked_sub(count)? as usize)?;
        deleted
            .range(first..)
            .map(|(env, file)| Some((self.environments.get(*env)?.name.as_str().to_owned(), *file)))
            .collect()
    }
}
