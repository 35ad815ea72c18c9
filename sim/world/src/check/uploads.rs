//! Checks uploads against a list of its own. U1: a photo's id makes one job, with a fresh file that fits the quota. U2: a
//! file is kept until its photo is deleted or its retention is over, and then no photo can get it again.
//! U3: a photo gets the priority and the deadline of visits.

use std::collections::BTreeMap;

use rebound_core::command::{Command, Entry};
use rebound_core::limits::{UPLOAD_ADD_WITHIN, VISIT_PRIORITY};
use rebound_core::reply::Reply;
use rebound_core::state::uploads::{Fate, NewPhoto, UploadCommand, UploadId, UploadSettings};
use rebound_core::state::visits::{ID_LABEL, VisitCommand, label};
use rebound_core::state::{Applied, State};
use rebound_core::types::{EnvId, JobId, Time};

#[derive(Debug)]
struct Photo {
    env: EnvId,
    visit: String,
    sent: NewPhoto,
    job: JobId,
    added: Time,
    is_kept: bool,
}

impl Photo {
    fn file(&self) -> UploadId {
        self.sent.file.expect("simulated reps send no URLs").id
    }
}

/// The photos that the cluster has accepted, and the settings of their environments.
#[derive(Default)]
pub(super) struct Uploads {
    photos: Vec<Photo>,
    settings: BTreeMap<EnvId, UploadSettings>,
}

impl Uploads {
    /// Checks an entry and the state after it. Returns the jobs of the photos that a rep has deleted, which must end.
    pub fn check(
        &mut self,
        state: &State,
        entry: &Entry,
        applied: &Applied,
        count: &mut impl FnMut(&'static str),
    ) -> Result<Vec<JobId>, String> {
        let env = state.environments.find(&entry.by.environment).unwrap_or_default();
        let mut deleted = Vec::new();
        match (&entry.command, &applied.reply) {
            (Command::Open(open), Ok(Reply::Opened { job, repeated, .. })) => {
                if let Some(sent) = open.photo.as_deref() {
                    let terms = state
                        .jobs
                        .get(*job)
                        .map(|(_, job)| (job.priority, job.deadline.is_some()));
                    if open.inherit.priority && !repeated && terms != Some((VISIT_PRIORITY, true)) {
                        return Err(format!(
                            "U3: job {job} lacks the priority or the deadline of visits"
                        ));
                    }
                    count(self.add(Photo {
                        env,
                        visit: label(&open.labels, ID_LABEL).unwrap_or_default().to_owned(),
                        sent: sent.clone(),
                        job: *job,
                        added: state.now(),
                        is_kept: true,
                    })?);
                }
            }
            (Command::Visit(command), Ok(_)) => {
                let VisitCommand::Delete { id, .. } = &**command else {
                    return Ok(deleted);
                };
                for one in self
                    .photos
                    .iter_mut()
                    .filter(|one| one.env == env && one.visit == *id)
                {
                    one.is_kept = false;
                    deleted.push(one.job);
                }
            }
            (Command::Upload(UploadCommand::Delete { visit, photo }), _) => {
                for one in self.photos.iter_mut().filter(|one| one.is_kept && one.env == env) {
                    if one.visit == *visit && photo.as_ref().is_none_or(|id| *id == one.sent.id) {
                        one.is_kept = false;
                        deleted.push(one.job);
                    }
                }
            }
            (
                Command::Upload(UploadCommand::Configure {
                    quota_bytes,
                    retention,
                }),
                _,
            ) => {
                let own = self.settings.entry(env).or_default();
                own.quota_bytes = quota_bytes.unwrap_or(own.quota_bytes);
                own.retention = retention.unwrap_or(own.retention);
            }
            (Command::Expire { .. }, _) => {
                // Outages, sleep and the limit on an entry's rows may keep a file for longer.
                for one in self.photos.iter_mut().filter(|one| one.is_kept) {
                    let due = one.added.0 + self.settings.entry(one.env).or_default().retention;
                    if due <= state.now().0 && state.fate(one.file()) != Fate::Keep {
                        one.is_kept = false;
                        count("uploads expired");
                    }
                }
            }
            _ => return Ok(deleted),
        }
        self.check_files(state).map(|()| deleted)
    }

    /// Checks an upload that was answered with a job. Returns the name of its counter.
    fn add(&mut self, new: Photo) -> Result<&'static str, String> {
        let own = || self.photos.iter().filter(|one| one.env == new.env);
        if let Some(first) = own().find(|one| one.visit == new.visit && one.sent.id == new.sent.id) {
            if (first.job, first.sent.fingerprint) != (new.job, new.sent.fingerprint) {
                return Err(format!("U1: {new:?} was accepted after {first:?}"));
            }
            return Ok("uploads repeated");
        }
        let is_used = self.photos.iter().any(|one| one.file() == new.file());
        if is_used || new.file().at.0 + UPLOAD_ADD_WITHIN <= new.added.0 {
            return Err(format!("U1: the file of {new:?} is used or too old"));
        }
        let kept = own().filter(|one| one.is_kept).chain([&new]);
        let bytes: u64 = kept.map(|one| u64::from(one.file().bytes)).sum();
        let quota = self.settings.entry(new.env).or_default().quota_bytes;
        if bytes > quota {
            return Err(format!("U1: {new:?} makes {bytes} bytes; the quota is {quota}"));
        }
        self.photos.push(new);
        Ok("uploads added")
    }

    fn check_files(&mut self, state: &State) -> Result<(), String> {
        for one in &self.photos {
            let fate = state.fate(one.file());
            if fate != if one.is_kept { Fate::Keep } else { Fate::Delete } {
                return Err(format!("U2: the file store is told {fate:?} for {one:?}"));
            }
        }
        // An archived visit may forget its deleted photos, and its id may then be used again.
        self.photos.retain(|one| {
            one.is_kept
                || state.visit(one.env, &one.visit).is_some_and(|visit| {
                    !visit.archived || !state.uploads.of(&(one.env, one.visit.clone())).is_empty()
                })
        });
        Ok(())
    }
}
