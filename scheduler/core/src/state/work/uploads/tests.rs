use std::assert_matches;

use super::*;
use crate::command::{Command, Entry};
use crate::limits::UPLOAD_ADD_WITHIN;
use crate::limits::{RETENTION, VISIT_IDLE};
use crate::state::work::jobs::Phase;
use crate::state::work::visits::{OpenVisit, VISIT_LABEL, VisitCommand};
use crate::types::{Caller, TraceId};
use crate::version::{SUPERVISION, WEB};

/// The log of a cluster with the open visit `monday`. It checks the state after each entry, and loads it again, as a new
/// leader may.
struct Log {
    state: State,
    at: Time,
}

impl Log {
    fn new() -> Log {
        let mut log = Log {
            state: State::new(),
            at: Time(1_800_000_000 * SECOND),
        };
        log.apply(Command::FinalizeUpgrade { to: WEB }).unwrap();
        log.visit(VisitCommand::Open(OpenVisit {
            id: "monday".into(),
            name: "monday".into(),
            idle: VISIT_IDLE,
            ..OpenVisit::default()
        }));
        log
    }

    fn apply(&mut self, command: Command) -> Result<Reply, CommandError> {
        self.at.0 += SECOND;
        let entry = Entry {
            version: self.state.version(),
            at: self.at,
            by: Caller {
                environment: "north".into(),
                ..Caller::default()
            },
            trace: TraceId::default(),
            command,
        };
        let applied = self.state.apply(self.state.applied() + 1, 1, Some(&entry));
        self.state.take_changes();
        self.state.check();
        let mut records = Vec::new();
        self.state.dump(|key, value| records.push((key, value)));
        self.state = State::load(records.into_iter()).unwrap();
        applied.reply
    }

    fn visit(&mut self, command: VisitCommand) {
        self.apply(Command::Visit(Box::new(command))).unwrap();
    }

    fn key(&self) -> VisitKey {
        (self.state.environments.find("north").unwrap(), "monday".into())
    }

    /// A file of 100 bytes that was just stored.
    fn store(&self) -> UploadId {
        UploadId {
            at: self.at,
            nonce: 7,
            bytes: 100,
        }
    }

    /// Adds a photo. Returns its job, and whether it was known.
    fn add(&mut self, photo: &str, content: u8, id: UploadId) -> Result<(JobId, bool), CommandError> {
        let open = Open {
            labels: [VISIT_LABEL, ID_LABEL]
                .map(|key| (key.into(), "monday".into()))
                .into(),
            photos: std::iter::once(format!("upload:///monday/{photo}")).collect(),
            close: true,
            photo: Some(Box::new(NewPhoto {
                id: photo.into(),
                replaces: String::new(),
                fingerprint: [content; 16],
                file: Some(UploadedFile {
                    id,
                    digest: [content; 32],
                }),
            })),
            ..Open::default()
        };
        match self.apply(Command::Open(Box::new(open)))? {
            Reply::Opened { job, repeated, .. } => Ok((job, repeated)),
            other => panic!("{other:?}"),
        }
    }

    fn delete(&mut self, photo: Option<&str>) -> Result<Reply, CommandError> {
        let (visit, photo) = ("monday".into(), photo.map(Into::into));
        self.apply(Command::Upload(UploadCommand::Delete { visit, photo }))
    }

    fn configure(&mut self, quota_bytes: Option<u64>, retention: Option<u64>) -> Result<Reply, CommandError> {
        self.apply(Command::Upload(UploadCommand::Configure {
            quota_bytes,
            retention,
        }))
    }

    fn pass(&mut self, us: u64) {
        self.at.0 += us;
        self.apply(Command::Ping).unwrap();
        while let Some(expire) = self.state.expire_command(self.at) {
            self.apply(expire).unwrap();
        }
    }
}

#[test]
fn a_photo_counts_once_however_often_it_is_sent() {
    let mut log = Log::new();
    let first = log.store();
    let (job, _) = log.add("a", 1, first).unwrap();
    let second = log.store();
    assert_eq!(log.add("a", 1, second), Ok((job, true)));
    assert_eq!(
        log.add("a", 2, second),
        Err(CommandError::Conflict { what: "photo" })
    );
    assert_eq!(
        log.state.uploads.used(log.key().0),
        Used {
            photos: 1,
            bytes: 100
        }
    );
    assert_eq!(
        [first, second].map(|file| log.state.fate(file)),
        [Fate::Keep, Fate::Pending]
    );
    log.pass(UPLOAD_ADD_WITHIN);
    assert_eq!(
        [first, second].map(|file| log.state.fate(file)),
        [Fate::Keep, Fate::Delete]
    );
    assert_eq!(log.add("a", 1, log.store()), Ok((job, true)));
}

#[test]
fn a_file_that_may_be_deleted_or_is_anothers_makes_no_photo() {
    let mut log = Log::new();
    let old = log.store();
    log.pass(UPLOAD_ADD_WITHIN);
    let taken = log.store();
    log.add("a", 1, taken).unwrap();
    for file in [old, taken] {
        assert_eq!(log.add("b", 1, file).unwrap_err().field(), RECEIPT_FIELD);
    }
    for id in ["", "..", "a/b", "a\0", &"a".repeat(65)] {
        assert_eq!(log.add(id, 1, log.store()).unwrap_err().field(), "photo");
    }
}

#[test]
fn a_full_quota_refuses_new_photos_until_one_is_deleted() {
    let mut log = Log::new();
    log.configure(Some(150), None).unwrap();
    let file = log.store();
    let (job, _) = log.add("a", 1, file).unwrap();
    assert_matches!(
        log.add("b", 2, log.store()),
        Err(CommandError::Quota { have: 100, .. })
    );
    assert_eq!(log.add("a", 1, log.store()), Ok((job, true)));
    assert_matches!(log.delete(Some("b")), Err(CommandError::Missing { .. }));
    for _ in 0..2 {
        log.delete(Some("a")).unwrap();
    }
    assert_eq!(log.state.fate(file), Fate::Delete);
    assert!(log.state.uploads.is_withdrawn(&log.key(), job));
    assert_eq!(log.state.jobs.get(job).unwrap().1.phase, Phase::Cancelled);
    assert_eq!(
        log.add("a", 1, log.store()),
        Ok((job, true)),
        "a late repetition brings nothing back"
    );
    log.add("b", 2, log.store()).unwrap();
    assert_eq!(log.state.uploads.settings(log.key().0).deletions, 1);
}

#[test]
fn deleting_the_photos_of_a_finished_visit_keeps_its_report() {
    let mut log = Log::new();
    let file = log.store();
    let (job, _) = log.add("a", 1, file).unwrap();
    log.apply(Command::Cancel { job }).unwrap();
    log.visit(VisitCommand::Close { id: "monday".into() });
    log.delete(None).unwrap();
    assert_eq!(log.state.fate(file), Fate::Delete);
    assert!(!log.state.uploads.is_withdrawn(&log.key(), job));
}

#[test]
fn files_expire_by_the_environments_setting_and_may_outlast_their_jobs() {
    let mut log = Log::new();
    assert_eq!(log.configure(None, Some(0)).unwrap_err().field(), "retention");
    log.configure(None, Some(3 * RETENTION)).unwrap();
    let file = log.store();
    let (job, _) = log.add("a", 1, file).unwrap();
    log.apply(Command::Cancel { job }).unwrap();
    log.visit(VisitCommand::Close { id: "monday".into() });
    log.pass(2 * RETENTION);
    assert!(log.state.jobs.is_empty());
    assert_eq!(log.state.fate(file), Fate::Keep);
    log.configure(None, Some(RETENTION)).unwrap();
    log.pass(0);
    assert_eq!(log.state.fate(file), Fate::Delete);
    assert!(log.state.uploads.photos.is_empty() && log.state.visits.table.is_empty());
}

#[test]
fn a_deleted_file_stays_deleted_when_the_jobs_of_its_visit_expire() {
    let mut log = Log::new();
    let settings = &mut log.state.meta_mut().settings;
    (settings.retention, settings.key_for) = (SECOND, SECOND);
    let file = log.store();
    log.add("a", 1, file).unwrap();
    log.delete(None).unwrap();
    log.visit(VisitCommand::Close { id: "monday".into() });
    for _ in 0..2 {
        log.pass(UPLOAD_ADD_WITHIN / 2);
        assert_eq!(log.state.fate(file), Fate::Delete);
    }
    assert!(log.state.jobs.is_empty() && log.state.uploads.photos.is_empty());
}

#[test]
fn a_restored_cluster_keeps_uploads_from_after_its_backup_for_a_week() {
    let mut log = Log::new();
    log.apply(Command::FinalizeUpgrade {
        to: crate::version::ROLLS,
    })
    .unwrap();
    log.state.meta_mut().cluster = crate::types::ClusterId("old".into());
    let orphan = log.store();
    log.pass(UPLOAD_ADD_WITHIN);
    log.apply(Command::Restore {
        cluster: crate::types::ClusterId("new".into()),
        founders: Vec::new(),
    })
    .unwrap();
    let later = log.store();
    let fates = |log: &Log| [orphan, later].map(|file| log.state.fate_in_store(file, &Default::default()));
    log.pass(UPLOAD_ADD_WITHIN);
    assert_eq!(fates(&log), [Fate::Delete, Fate::Keep]);
    log.pass(UPLOAD_RETENTION);
    assert_eq!(fates(&log), [Fate::Delete, Fate::Delete]);
}

#[test]
fn deleted_files_are_named_only_if_all_are_remembered() {
    let mut log = Log::new();
    log.add("a", 1, log.store()).unwrap();
    let (id, digest) = (log.store(), [2; 32]);
    log.add("b", 2, id).unwrap();
    // The state is loaded anew after this deletion, and not after the next.
    log.delete(Some("a")).unwrap();
    let key = log.key();
    log.state.uploads.delete(&key, |_| Presence::Deleted);
    let named = vec![("north".to_owned(), UploadedFile { id, digest })];
    let after = [0, 1, 2, 3].map(|count| log.state.uploads_deleted_after(count));
    assert_eq!(after, [None, Some(named), Some(Vec::new()), None]);
}

#[test]
fn no_photo_can_get_the_file_of_a_deleted_visit() {
    let mut log = Log::new();
    log.apply(Command::FinalizeUpgrade { to: SUPERVISION }).unwrap();
    let file = log.store();
    log.add("a", 1, file).unwrap();
    log.visit(VisitCommand::Delete {
        id: "monday".into(),
        send: false,
    });
    log.add("a", 1, file).unwrap_err();
    for _ in 0..2 {
        log.pass(UPLOAD_ADD_WITHIN / 2);
        assert_eq!(log.state.fate(file), Fate::Delete);
    }
    assert!(log.state.uploads.photos.is_empty());
}
