use std::assert_matches;
use std::collections::BTreeMap;

use super::*;
use crate::command::{Command, Entry, Finish, Open, Spec};
use crate::state::work::visits::{CATALOGUE, REPORT, VISIT_LABEL};
use crate::types::{Caller, JobId, SECOND, TraceId};
use crate::version::DOCUMENTS;

/// A cluster's log, and the parts of documents that are on disk.
struct Log {
    state: State,
    at: Time,
    disk: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Log {
    fn new() -> Log {
        let mut log = Log {
            state: State::new(),
            at: Time(1_000_000 * SECOND),
            disk: BTreeMap::new(),
        };
        log.apply(Command::FinalizeUpgrade { to: DOCUMENTS }).unwrap();
        log
    }

    fn apply(&mut self, command: Command) -> Result<Reply, CommandError> {
        self.at.0 += SECOND;
        let entry = Entry {
            version: self.state.version(),
            at: self.at,
            by: Caller {
                environment: "north".into(),
                actor: "ada".into(),
                from: String::new(),
            },
            trace: TraceId::default(),
            command,
        };
        let applied = self.state.apply(self.state.applied() + 1, 1, Some(&entry));
        let documents = document_key(0, 0)[..13].to_vec();
        self.disk.extend(
            applied
                .kept
                .into_iter()
                .filter(|(key, _)| key.starts_with(&documents)),
        );
        for (from, to) in applied.kept_gone {
            self.disk.retain(|key, _| *key < from || *key >= to);
        }
        self.state.take_changes();
        self.state.check();
        let mut sum = Digest::default();
        self.disk
            .iter()
            .for_each(|(key, value)| sum.add(record_hash(key, value)));
        assert!(
            sum == self.state.documents.kept(),
            "the disk has what the state counts"
        );
        applied.reply
    }

    fn part(&mut self, part: Part) -> Result<Reply, CommandError> {
        self.apply(Command::Document(Box::new(part)))
    }

    /// Writes a document of one part.
    fn write(&mut self, name: &str, after: u64, content: &str) -> Result<Reply, CommandError> {
        self.part(part(name, after, (0, 0), content, Some(Finish::default())))
    }

    fn newest(&self, name: &str) -> Option<(u64, String)> {
        let env = self.state.environments.find("north")?;
        let (number, one) = self.state.documents.newest(env, name)?;
        let parts = (0..one.parts).map(|part| self.disk[&document_key(one.id, part)].clone());
        Some((number, String::from_utf8(parts.flatten().collect()).unwrap()))
    }

    fn due(&self) -> Vec<&str> {
        self.state.visits.due().map(|(_, visit)| visit.as_str()).collect()
    }

    fn open(&mut self, visit: &str) -> JobId {
        let open = Open {
            labels: vec![(VISIT_LABEL.into(), visit.into())],
            spec: Spec::default(),
            photos: Default::default(),
            ..Open::default()
        };
        match self.apply(Command::Open(Box::new(open))) {
            Ok(Reply::Opened { job, .. }) => job,
            other => panic!("{other:?}"),
        }
    }
}

fn part(
    name: &str,
    after: u64,
    (upload, number): (EntryId, u32),
    content: &str,
    finish: Option<Finish>,
) -> Part {
    Part {
        name: name.into(),
        after,
        upload,
        number,
        content: content.to_owned().into(),
        finish,
    }
}

#[test]
fn a_document_appears_with_its_last_part() {
    let mut log = Log::new();
    log.write("a", 0, "old").unwrap();
    let Ok(Reply::Written { upload, revision: 0 }) = log.part(part("a", 1, (0, 0), "new ", None)) else {
        panic!("the first part is taken")
    };
    assert_eq!(log.newest("a"), Some((1, "old".into())));
    let misfit = log.part(part("a", 1, (upload, 2), "?", Some(Finish::default())));
    assert_matches!(misfit, Err(CommandError::Invalid { field: "part", .. }));
    let last = part("a", 1, (upload, 1), "content", Some(Finish::default()));
    let written = Ok(Reply::Written { upload, revision: 2 });
    assert_eq!(log.part(last.clone()), written);
    assert_eq!(log.newest("a"), Some((2, "new content".into())));
    assert_eq!(log.part(last), written, "a repeated request changes nothing");
    assert_eq!(log.newest("a"), Some((2, "new content".into())));
}

#[test]
fn a_part_whose_answer_was_lost_may_be_sent_again() {
    let mut log = Log::new();
    let Ok(Reply::Written { upload, .. }) = log.part(part("a", 0, (0, 0), "one ", None)) else {
        panic!("the first part is taken")
    };
    let middle = part("a", 0, (upload, 1), "two ", None);
    let taken = Ok(Reply::Written { upload, revision: 0 });
    assert_eq!(log.part(middle.clone()), taken);
    assert_eq!(log.part(middle), taken);
    let last = part("a", 0, (upload, 2), "three", Some(Finish::default()));
    assert_eq!(log.part(last), Ok(Reply::Written { upload, revision: 1 }));
    assert_eq!(log.newest("a"), Some((1, "one two three".into())));
}

#[test]
fn who_does_not_know_the_newest_revision_is_refused() {
    let mut log = Log::new();
    log.write("a", 0, "one").unwrap();
    log.write("a", 1, "two").unwrap();
    for after in [0, 1, 3] {
        assert_eq!(
            log.write("a", after, "three"),
            Err(CommandError::Changed {
                field: "document",
                what: "document"
            })
        );
    }
    assert_eq!(log.newest("a"), Some((2, "two".into())));
}

#[test]
fn old_revisions_and_lost_uploads_are_deleted() {
    let mut log = Log::new();
    for after in 0..DOCUMENT_REVISIONS_MAX + 3 {
        log.write("a", after, "x").unwrap();
    }
    assert_eq!(log.disk.len() as u64, DOCUMENT_REVISIONS_MAX);
    log.part(part("b", 0, (0, 0), "never finished", None)).unwrap();
    let finish = Finish {
        lasts: 10 * SECOND,
        ..Finish::default()
    };
    log.part(part("c", 0, (0, 0), "soon gone", Some(finish))).unwrap();
    assert_eq!(log.state.expire_command(log.at), None);
    log.at.0 += UPLOAD_LASTS;
    let expire = log.state.expire_command(log.at).expect("something has expired");
    log.apply(expire).unwrap();
    assert_eq!((log.newest("b"), log.newest("c")), (None, None));
    assert_eq!(log.disk.len() as u64, DOCUMENT_REVISIONS_MAX);
    assert_eq!(log.state.expire_command(log.at), None);
}

#[test]
fn lists_have_each_document_once_with_its_newest_revision() {
    let mut log = Log::new();
    for (name, after) in [
        ("report/b", 0),
        ("report/b", 1),
        ("report/a", 0),
        ("answers/a", 0),
        ("z", 0),
    ] {
        log.write(name, after, "x").unwrap();
    }
    let env = log.state.environments.find("north").unwrap();
    let list = |after| {
        log.state
            .documents
            .of(env, after)
            .map(|(name, number, _)| (name, number))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        list(""),
        [("answers/a", 1), ("report/a", 1), ("report/b", 2), ("z", 1)]
    );
    assert_eq!(list("report/a"), [("report/b", 2), ("z", 1)]);
}

#[test]
fn a_visit_is_due_until_a_report_covers_all_its_jobs() {
    let mut log = Log::new();
    let first = log.open("monday");
    log.apply(Command::Cancel { job: first }).unwrap();
    assert_eq!(log.due(), [""; 0], "without a catalogue nothing can be reported");
    log.write(CATALOGUE, 0, "products").unwrap();
    assert_eq!(log.due(), ["monday"]);
    let second = log.open("monday");
    assert_eq!(log.due(), [""; 0], "more photos come");
    let early = log.state.applied();
    log.apply(Command::Cancel { job: second }).unwrap();
    assert_eq!(log.due(), ["monday"]);
    let name = format!("{REPORT}monday");
    let report = |after, basis| {
        let finish = Finish {
            basis,
            send: true,
            ..Finish::default()
        };
        part(&name, after, (0, 0), "report", Some(finish))
    };
    log.part(report(0, early)).unwrap();
    assert_eq!(log.due(), ["monday"], "the report does not cover the second job");
    log.part(report(1, log.state.applied())).unwrap();
    assert_eq!(log.due(), [""; 0]);

    let unsent = |log: &Log| log.state.documents.unsent().map(|key| key.2).collect::<Vec<_>>();
    assert_eq!(unsent(&log), [1, 2]);
    let sent = |revision| Command::DocumentSent {
        environment: "north".into(),
        name: name.clone(),
        revision,
        sent: Sent::Delivered,
    };
    log.apply(sent(1)).unwrap();
    log.apply(sent(1)).unwrap();
    assert_eq!(unsent(&log), [2]);
    let pairs = {
        let mut pairs = Vec::new();
        log.state.dump(|key, value| pairs.push((key, value)));
        pairs
    };
    let again = State::load(pairs.into_iter()).unwrap();
    again.check();
    assert_eq!(again.documents.unsent().count(), 1);
}

#[test]
fn a_report_stays_as_long_as_the_jobs_of_its_visit() {
    let mut log = Log::new();
    log.write(CATALOGUE, 0, "products").unwrap();
    let job = log.open("monday");
    log.apply(Command::Cancel { job }).unwrap();
    let name = format!("{REPORT}monday");
    for after in [0, 1] {
        let finish = Finish {
            basis: log.state.applied(),
            lasts: 10 * SECOND,
            ..Finish::default()
        };
        log.part(part(&name, after, (0, 0), "report", Some(finish)))
            .unwrap();
    }
    let expire = |log: &mut Log| {
        while let Some(expire) = log.state.expire_command(log.at) {
            log.apply(expire).unwrap();
        }
        let env = log.state.environments.find("north").unwrap();
        let kept = log.state.documents.revisions(env, &name);
        kept.map(|(number, _)| number).collect::<Vec<_>>()
    };
    log.at.0 += 60 * SECOND;
    assert_eq!(expire(&mut log), [2]);
    assert_eq!(log.due(), [""; 0], "no new report is made of an old visit");
    log.at.0 += log.state.meta().settings.retention;
    expire(&mut log);
    assert_eq!(log.state.jobs.get(job), None);
    log.at.0 += DOCUMENT_STAYS;
    assert_eq!(expire(&mut log), [0; 0], "the job is gone, and then its report");
}
