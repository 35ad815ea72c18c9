use super::*;
use crate::command::{Command, Entry, Finish, Open, Part};
use crate::limits::RETENTION;
use crate::types::{Caller, JobId, SECOND, TraceId};

const HOUR: u64 = 3_600 * SECOND;
const DAY: u64 = 24 * HOUR;

/// A cluster's log. It checks the state after each entry, and loads it again.
struct Log(State);

impl Log {
    fn at_version(to: u16) -> Log {
        let mut log = Log(State::new());
        log.apply_after(20_000 * DAY, Command::FinalizeUpgrade { to });
        log
    }

    #[track_caller]
    fn apply_after(&mut self, span: u64, command: Command) -> Reply {
        let entry = Entry {
            version: self.0.version(),
            at: Time(self.0.now().0 + span),
            by: Caller {
                environment: "north".into(),
                actor: "ada".into(),
                from: String::new(),
            },
            trace: TraceId::default(),
            command,
        };
        let applied = self.0.apply(self.0.applied() + 1, 1, Some(&entry));
        self.0.take_changes();
        self.0.check();
        let mut records = Vec::new();
        self.0.dump(|key, value| records.push((key, value)));
        self.0 = State::load(records.into_iter()).unwrap();
        applied.reply.unwrap()
    }

    /// Opens a job with an idempotency key, or returns the job that has the key.
    fn open(&mut self, key: &str) -> JobId {
        let open = Open {
            key: key.as_bytes().to_vec(),
            ..Open::default()
        };
        let Reply::Opened { job, .. } = self.apply_after(SECOND, Command::Open(Box::new(open))) else {
            panic!("it is opened")
        };
        job
    }

    fn ended_job(&mut self, key: &str) -> JobId {
        let job = self.open(key);
        self.apply_after(SECOND, Command::Cancel { job });
        job
    }

    fn write(&mut self, name: &str, lasts: u64) {
        let part = Part {
            name: name.into(),
            after: 0,
            upload: 0,
            number: 0,
            content: "content".into(),
            finish: Some(Finish {
                lasts,
                ..Finish::default()
            }),
        };
        self.apply_after(SECOND, Command::Document(Box::new(part)));
    }

    fn has_job(&self, job: JobId) -> bool {
        self.0.jobs.get(job).is_some()
    }

    fn has_document(&self, name: &str) -> bool {
        let env = self.0.environments.find("north").unwrap();
        self.0.documents.newest(env, name).is_some()
    }

    /// Lets the cluster run, and then does the leader's duty of deleting what has expired.
    fn run_for(&mut self, span: u64) {
        self.apply_after(span, Command::Ping);
        if let Some(expire) = self.0.expire_command(self.0.now()) {
            self.apply_after(0, expire);
        }
    }

    fn off_for(&mut self, span: u64) {
        let wall = Time(self.0.now().0 + span);
        self.apply_after(0, Command::AcceptClock { wall });
        self.run_for(SECOND);
    }
}

#[test]
fn a_job_is_kept_for_its_retention_however_long_the_cluster_was_off() {
    let mut log = Log::at_version(OUTAGES);
    let old = log.ended_job("old");
    log.run_for(RETENTION - 2 * HOUR);
    let young = log.ended_job("young");
    log.off_for(400 * DAY);
    let later = log.ended_job("later");
    log.run_for(HOUR);
    log.off_for(2 * DAY);
    let kept = |log: &Log| [old, young, later].map(|job| log.has_job(job));
    assert_eq!(kept(&log), [true; 3]);
    log.run_for(HOUR);
    assert_eq!(kept(&log), [false, true, true]);
    log.run_for(RETENTION - 3 * HOUR);
    assert_eq!(kept(&log), [false, true, true]);
    log.run_for(HOUR);
    assert_eq!(kept(&log), [false; 3]);
}

#[test]
fn a_submit_that_is_repeated_after_an_outage_finds_its_job() {
    let mut log = Log::at_version(OUTAGES);
    let job = log.open("monday");
    log.off_for(10 * DAY);
    assert_eq!(log.open("monday"), job);
    log.run_for(log.0.meta().settings.key_for);
    assert_ne!(log.open("monday"), job);
}

#[test]
fn documents_from_before_and_after_an_outage_last_as_long_as_they_were_meant_to() {
    let mut log = Log::at_version(OUTAGES);
    log.write("before", 2 * DAY);
    log.off_for(30 * DAY);
    log.write("after", DAY);
    let kept = |log: &Log| ["before", "after"].map(|name| log.has_document(name));
    log.run_for(DAY - HOUR);
    assert_eq!(kept(&log), [true, true]);
    log.run_for(2 * HOUR);
    assert_eq!(kept(&log), [true, false]);
    log.run_for(DAY);
    assert_eq!(kept(&log), [false, false]);
}

#[test]
fn the_audit_log_survives_an_outage_that_is_longer_than_it_is_kept() {
    let mut log = Log::at_version(OUTAGES);
    log.apply_after(SECOND, Command::AuditFor { days: 30 });
    log.off_for(90 * DAY);
    log.open("first");
    assert_eq!(log.0.audit().span().first, 1);
    log.run_for(32 * DAY);
    log.open("second");
    assert!(log.0.audit().span().first > 1);
}

#[test]
fn a_cluster_that_records_no_outages_refuses_a_step_that_would_delete() {
    let mut log = Log::at_version(OUTAGES - 1);
    let in_days = |log: &Log, days: u64| log.0.may_accept_clock(Time(log.0.now().0 + days * DAY));
    assert_eq!(in_days(&log, 10), Ok(()), "there is nothing to lose");
    log.ended_job("monday");
    assert_eq!(in_days(&log, 4), Ok(()));
    let refused = in_days(&log, 10).unwrap_err().to_string();
    assert!(refused.contains("upgrade finalize"), "{refused}");
    log.apply_after(SECOND, Command::FinalizeUpgrade { to: OUTAGES });
    assert_eq!(in_days(&log, 10), Ok(()));
}

#[test]
fn more_outages_than_are_recorded_delete_nothing_earlier() {
    let mut outages = Outages::new(0);
    let count = OUTAGES_MAX as u64 + 10;
    for day in 1..=count {
        outages.record(Time(day * DAY), HOUR);
    }
    assert_eq!(outages.table.len(), OUTAGES_MAX);
    let now = Time((count + 1) * DAY);
    assert_eq!(outages.uptime(now), Time(now.0 - count * HOUR));
    for day in 0..count {
        let age = outages.uptime(now).0 - outages.uptime(Time(day * DAY + 2 * HOUR)).0;
        assert!(age <= (count + 1 - day) * DAY - 2 * HOUR - (count - day) * HOUR);
    }
}
