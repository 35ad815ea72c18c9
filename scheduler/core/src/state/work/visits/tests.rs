use jiff::civil::date;

use super::*;
use crate::command::{Command, Deadline, Entry, Finish, Open, Part, Spec};
use crate::limits::{ANSWERS_QUIET, OPEN_FOR, REPORT_LASTS, RETENTION, VISIT_IDLE};
use crate::query::{ListReports, ListVisits};
use crate::reply::{CommandError, Reply};
use crate::types::{Caller, SECOND, TraceId};

/// The log of a cluster with a catalogue, from 2027-01-15 on. It checks the state after each entry, and loads it again.
struct Log {
    state: State,
    at: Time,
}

impl Log {
    fn at_version(to: u16) -> Log {
        let mut log = Log {
            state: State::new(),
            at: Time(1_800_000_000 * SECOND),
        };
        log.apply(Command::FinalizeUpgrade { to }).unwrap();
        log.write(CATALOGUE, 0);
        log
    }

    fn apply(&mut self, command: Command) -> Result<Reply, CommandError> {
        self.at.0 += SECOND;
        let entry = Entry {
            version: self.state.version(),
            at: self.at,
            by: Caller {
                environment: "north".into(),
                actor: "r1".into(),
                from: String::new(),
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

    fn env(&self) -> EnvId {
        self.state.environments.find("north").unwrap()
    }

    fn write(&mut self, name: &str, lasts: u64) {
        let env = self.state.environments.find("north");
        let newest = env.and_then(|env| self.state.documents.newest(env, name));
        let finish = Finish {
            basis: self.state.last_id(),
            lasts,
            ..Finish::default()
        };
        let part = Part {
            name: name.into(),
            after: newest.map_or(0, |(revision, _)| revision),
            upload: 0,
            number: 0,
            content: "content".into(),
            finish: Some(finish),
        };
        self.apply(Command::Document(Box::new(part))).unwrap();
    }

    /// Opens a job without photos. `labels` is like `visit=monday store=1`.
    fn open_job(&mut self, labels: &str, key: &str) -> Result<JobId, CommandError> {
        let labels = labels.split(' ').filter_map(|label| label.split_once('='));
        let open = Open {
            key: key.into(),
            name: String::new(),
            labels: labels.map(|(key, value)| (key.into(), value.into())).collect(),
            priority: 0,
            deadline: Deadline::None,
            spec: Spec::default(),
            photos: Default::default(),
            close: false,
            ..Open::default()
        };
        match self.apply(Command::Open(Box::new(open)))? {
            Reply::Opened { job, .. } => Ok(job),
            other => panic!("{other:?}"),
        }
    }

    /// Runs a job to its end, and returns the id of its visit.
    fn submit(&mut self, labels: &str) -> Result<String, CommandError> {
        let job = self.open_job(labels, "")?;
        self.apply(Command::Close {
            job,
            total: 0,
            partial: false,
        })
        .unwrap();
        self.state.find_visit(self.env(), &VisitRef::Job(job))
    }

    fn command(&mut self, command: VisitCommand) -> Result<String, CommandError> {
        match self.apply(Command::Visit(Box::new(command)))? {
            Reply::Visit { id } => Ok(id),
            other => panic!("{other:?}"),
        }
    }

    fn open(&mut self, id: &str, name: &str, store: &str) -> Result<String, CommandError> {
        self.command(VisitCommand::Open(OpenVisit {
            id: id.into(),
            name: name.into(),
            store: store.into(),
            idle: VISIT_IDLE,
            ..OpenVisit::default()
        }))
    }

    fn close(&mut self, id: &str) -> Result<String, CommandError> {
        self.command(VisitCommand::Close { id: id.into() })
    }

    /// Writes the next report of a visit as a server does.
    fn report(&mut self, id: &str) {
        self.write(&format!("{REPORT}{id}"), REPORT_LASTS);
        if self.state.version() >= VISITS {
            self.summarise(id, "", self.visit(id).date);
        }
    }

    fn summarise(&mut self, id: &str, store: &str, date: Date) {
        let summary = Summary {
            revision: self.state.visit_report(self.env(), id).unwrap().0,
            store: store.into(),
            date,
            score: Some(7_500),
            archived: false,
        };
        let id = id.into();
        self.command(VisitCommand::Summarise { id, summary }).unwrap();
    }

    fn wait(&mut self, us: u64) {
        self.at.0 += us;
        while let Some(expire) = self.state.expire_command(self.at) {
            self.apply(expire).unwrap();
        }
    }

    fn visit(&self, id: &str) -> Visit {
        self.state.visit(self.env(), id).unwrap().into_owned()
    }

    fn state(&self, id: &str) -> VisitState {
        self.state.visit_state(self.env(), id, &self.visit(id))
    }

    fn find(&self, name: &str) -> Result<String, CommandError> {
        self.state.find_visit(self.env(), &VisitRef::Name(name.into()))
    }

    fn due(&self) -> Vec<&str> {
        self.state.visits.due().map(|(_, id)| id.as_str()).collect()
    }

    fn list(&self, list: ListVisits) -> Vec<String> {
        let page = list.page(&self.state, self.env());
        page.visits.into_iter().map(|row| row.address).collect()
    }
}

#[test]
fn two_stores_with_the_same_name_have_two_visits() {
    let mut log = Log::at_version(VISITS);
    assert_eq!(log.submit("visit=monday store=1").unwrap(), "monday");
    assert_eq!(log.submit("visit=monday").unwrap(), "monday");
    assert_eq!(log.find("monday").unwrap(), "monday");
    assert_eq!(log.submit("visit=monday store=2").unwrap(), "monday@2");
    assert_eq!(log.submit("visit=monday store=2").unwrap(), "monday@2");
    assert_eq!(log.due(), ["monday", "monday@2"]);

    let ambiguous = log.find("monday").unwrap_err();
    let listed = "monday@1 (2027-01-15), monday@2 (2027-01-15)";
    assert!(ambiguous.to_string().ends_with(listed), "{ambiguous}");
    assert_eq!(log.submit("visit=monday"), Err(ambiguous));
    for (address, id) in [("monday@1", "monday"), ("monday@2", "monday@2")] {
        assert_eq!(log.find(address).unwrap(), id);
        assert_eq!(log.submit(&format!("visit={address}")).unwrap(), id);
    }
    assert_eq!(log.submit("visit=monday@2 store=1").unwrap_err().field(), "store");
}

#[test]
fn an_open_visit_outlasts_an_outage() {
    let mut log = Log::at_version(VISITS);
    let id = log.open("monday", "monday", "1").unwrap();
    let closes_at = |log: &Log| ListVisits::default().page(&log.state, log.env()).visits[0].closes_at;
    let (before, outage) = (closes_at(&log).unwrap(), 4 * RETENTION);
    let wall = Time(log.at.0 + SECOND + outage);
    log.apply(Command::AcceptClock { wall }).unwrap();
    log.wait(outage + SECOND);
    assert_eq!(log.state(&id), VisitState::Open);
    assert_eq!(closes_at(&log), Some(Time(before.0 + outage)));
    log.wait(VISIT_IDLE);
    assert_eq!(closes_at(&log), None);
}

#[test]
fn ids_of_long_names_fit_into_a_label() {
    let mut log = Log::at_version(VISITS);
    let name = "ä".repeat(32);
    let ids = [1, 2, 3].map(|store| {
        log.submit(&format!("visit={name} store={name:.31}{store}"))
            .unwrap()
    });
    assert!(ids.iter().all(|id| id.len() <= 64));
    assert_eq!(BTreeSet::from(ids).len(), 3);
}

#[test]
fn an_open_visit_keeps_its_jobs_and_gets_no_report_until_it_is_closed() {
    let mut log = Log::at_version(VISITS);
    let short = [crate::state::Setting::Retention, crate::state::Setting::KeyFor];
    log.apply(Command::Settings(short.map(|setting| (setting, SECOND)).into()))
        .unwrap();
    log.open("", "monday", "1").unwrap();
    log.submit("visit=monday").unwrap();
    log.wait(60 * SECOND);
    assert_eq!((log.state("monday"), log.due()), (VisitState::Open, vec![]));

    let job = log.open_job("visit=monday", "").unwrap();
    log.close("monday").unwrap();
    assert_eq!((log.state("monday"), log.due()), (VisitState::Working, vec![]));
    log.apply(Command::Close {
        job,
        total: 0,
        partial: false,
    })
    .unwrap();
    log.wait(60 * SECOND);
    assert_eq!(
        (log.state("monday"), log.due()),
        (VisitState::Complete, vec!["monday"])
    );
    assert_eq!(log.state.jobs.len(), 2);

    log.report("monday");
    log.open("", "monday", "1").unwrap();
    log.close("monday").unwrap();
    assert_eq!(
        (log.state("monday"), log.due()),
        (VisitState::Complete, vec![]),
        "repetitions change nothing"
    );
    log.wait(0);
    assert_eq!(log.state.jobs.len(), 0);
}

#[test]
fn a_client_chooses_an_id_once() {
    let mut log = Log::at_version(VISITS);
    for _ in 0..2 {
        assert_eq!(log.open("a1", "monday", "1").unwrap(), "a1");
    }
    assert_eq!(
        log.open("a1", "monday", "2"),
        Err(CommandError::Conflict { what: "id" })
    );
    assert_eq!(log.open("a\0", "monday", "2").unwrap_err().field(), "id");
    assert_eq!(log.find("monday").unwrap(), "a1");
    log.open("a2", "monday", "1").unwrap();
    assert_eq!(log.submit("visit=monday visit.id=a1").unwrap(), "a1");
    assert!(log.submit("visit=monday visit.id=a3").is_err());
}

#[test]
fn a_forgotten_visit_closes_as_partial_and_the_rep_can_still_close_it() {
    let mut log = Log::at_version(VISITS);
    log.open("", "monday", "1").unwrap();
    log.wait(VISIT_IDLE / 2);
    log.submit("visit=monday").unwrap();
    log.wait(VISIT_IDLE * 3 / 4);
    assert_eq!(log.state("monday"), VisitState::Open, "each job gives more time");
    log.wait(VISIT_IDLE / 4);
    assert_eq!(
        (log.state("monday"), log.due()),
        (VisitState::Partial, vec!["monday"])
    );
    log.submit("visit=monday").unwrap();
    log.report("monday");
    assert_eq!((log.state("monday"), log.due()), (VisitState::Partial, vec![]));
    log.close("monday").unwrap();
    assert_eq!(
        (log.state("monday"), log.due()),
        (VisitState::Complete, vec!["monday"])
    );
}

#[test]
fn a_visit_closes_with_its_job_and_is_partial_if_that_was_forgotten() {
    let mut log = Log::at_version(VISITS);
    let job = log.open_job("visit=monday", "").unwrap();
    assert_eq!(log.state("monday"), VisitState::Open);
    log.wait(OPEN_FOR);
    log.apply(Command::CloseExpired { job }).unwrap();
    assert_eq!(log.state("monday"), VisitState::Partial);
    log.submit("visit=monday").unwrap();
    assert_eq!(log.state("monday"), VisitState::Complete);
}

#[test]
fn a_visit_that_lacks_photos_is_partial_until_a_later_job_brings_them() {
    let mut log = Log::at_version(VISITS);
    let job = log.open_job("visit=monday", "").unwrap();
    let close = |partial| Command::Close {
        job,
        total: 0,
        partial,
    };
    log.apply(close(false)).unwrap();
    log.report("monday");
    log.apply(close(true)).unwrap();
    assert_eq!(
        (log.state("monday"), log.due()),
        (VisitState::Partial, vec!["monday"])
    );
    log.submit("visit=monday").unwrap();
    log.apply(close(true)).unwrap();
    assert_eq!(
        log.state("monday"),
        VisitState::Complete,
        "a late repetition changes nothing"
    );
}

#[test]
fn a_visit_without_photos_or_report_is_deleted() {
    let mut log = Log::at_version(VISITS);
    log.open("", "monday", "1").unwrap();
    log.wait(VISIT_IDLE);
    assert_eq!(log.state("monday"), VisitState::Partial);
    log.wait(RETENTION);
    assert!(log.find("monday").is_err());
}

#[test]
fn a_visit_lasts_as_long_as_its_report_and_a_late_job_begins_another() {
    let mut log = Log::at_version(VISITS);
    log.submit("visit=monday store=1").unwrap();
    log.report("monday");
    log.wait(RETENTION / 2);
    log.submit("visit=monday store=1").unwrap();
    log.report("monday");
    log.wait(RETENTION / 2);
    assert!(log.visit("monday").archived && log.state.jobs.len() == 1);
    log.write(CATALOGUE, 0);
    assert_eq!(log.submit("visit=monday@1").unwrap_err().field(), "visit");
    assert_eq!(log.submit("visit=monday store=1").unwrap(), "monday@1~2027-01-22");
    assert_eq!(log.due(), ["monday@1~2027-01-22"]);
    log.report("monday@1~2027-01-22");

    log.wait(REPORT_LASTS - RETENTION);
    assert_eq!(
        log.list(ListVisits::default()),
        ["monday@1", "monday@1~2027-01-22"]
    );
    assert_eq!(log.visit("monday").score, Some(7_500));
    log.wait(RETENTION);
    assert!(log.state.visits.table.is_empty());
}

#[test]
fn ten_answers_make_one_revision() {
    let mut log = Log::at_version(VISITS);
    log.submit("visit=monday").unwrap();
    log.report("monday");
    for kind in [ANSWERS, ASKED].repeat(5) {
        log.write(&format!("{kind}monday"), REPORT_LASTS);
        log.wait(ANSWERS_QUIET / 2);
        assert_eq!(log.due(), [""; 0]);
    }
    log.wait(ANSWERS_QUIET / 2);
    assert_eq!(log.due(), ["monday"]);
    log.report("monday");
    assert_eq!(log.due(), [""; 0]);
    assert_eq!(
        log.state.documents.table.len(),
        5,
        "the catalogue, two reports and two lists"
    );
}

#[test]
fn visits_of_an_earlier_version_get_records_but_no_new_report() {
    let mut log = Log::at_version(VISITS - 1);
    log.submit("visit=old store=1").unwrap();
    log.report("old");
    log.wait(RETENTION);
    log.submit("visit=new store=1").unwrap();
    assert_eq!(log.submit("visit=new store=2").unwrap(), "new");
    log.report("new");
    assert_eq!(log.list(ListVisits::default()), ["new", "old"]);

    log.apply(Command::FinalizeUpgrade { to: VISITS }).unwrap();
    assert_eq!(log.due(), ["new", "old"]);
    log.summarise("new", "2", date(2027, 1, 22));
    log.summarise("old", "1", date(2027, 1, 14));
    assert_eq!(log.due(), [""; 0]);
    let (new, old) = (log.visit("new"), log.visit("old"));
    assert_eq!(
        (new.store.as_str(), new.rep.as_str(), new.archived),
        ("2", "r1", false)
    );
    assert_eq!(
        (old.store.as_str(), old.date, old.archived),
        ("1", date(2027, 1, 14), true)
    );
    assert_eq!(old.score, Some(7_500));
}

#[test]
fn lists_have_filters_and_pages() {
    let mut log = Log::at_version(VISITS);
    log.submit("visit=a store=1 date=2027-01-16 rep=r2").unwrap();
    log.submit("visit=a store=2 date=tomorrow").unwrap();
    log.open("", "a-b", "1").unwrap();
    let list = |change: fn(&mut ListVisits)| {
        let mut list = ListVisits::default();
        change(&mut list);
        log.list(list).join(" ")
    };
    assert_eq!(list(|list| list.store = Some("1".into())), "a@1 a-b");
    assert_eq!(list(|list| list.rep = Some("r1".into())), "a-b a@2");
    assert_eq!(list(|list| list.state = Some(VisitState::Open)), "a-b");
    assert_eq!(list(|list| list.from = Some(date(2027, 1, 16))), "a@1");
    assert_eq!(list(|list| list.to = Some(date(2027, 1, 15))), "a-b a@2");
    assert_eq!(list(|list| list.after = "a@1".into()), "a-b a@2");
    for (limit, next) in [(2, Some("a-b")), (3, None)] {
        let list = ListVisits {
            limit,
            ..ListVisits::default()
        };
        assert_eq!(list.page(&log.state, log.env()).next.as_deref(), next);
    }
}

#[test]
fn a_retry_after_midnight_finds_its_job() {
    let mut log = Log::at_version(VISITS);
    let job = log.open_job("visit=monday", "key").unwrap();
    assert_eq!(
        log.open_job("visit=monday visit.today=2027-01-16", "key"),
        Ok(job)
    );
    assert!(log.open_job("store=1 visit=monday", "key").is_err());
}

#[test]
fn a_name_that_comes_back_each_week_never_gets_an_earlier_id() {
    let mut log = Log::at_version(VISITS);
    let mut ids = BTreeSet::new();
    for _ in 0..16 {
        for store in [1, 2] {
            let id = log.submit(&format!("visit=monday store={store}")).unwrap();
            log.report(&id);
            assert!(ids.insert(id), "{ids:?}");
        }
        // The rep comes a little earlier, so last week's results still exist.
        log.wait(RETENTION - 600 * SECOND);
    }
    assert!(ids.contains("monday@2~2027-01-22"));
    assert!(
        log.state.visit(log.env(), "monday").is_none(),
        "the first ones are deleted"
    );
}

#[test]
fn a_stated_date_tells_visits_apart_but_midnight_does_not() {
    let mut log = Log::at_version(VISITS);
    let mut submit = |date: &str| log.submit(&format!("visit=noon store=1 {date}")).unwrap();
    assert_eq!(submit("visit.today=2027-01-14"), "noon");
    assert_eq!(submit("visit.today=2027-01-15"), "noon");
    assert_eq!(submit("date=2027-01-13"), "noon@1~2027-01-13");
    assert_eq!(submit("date=2027-01-14"), "noon");

    log.submit("visit=backdated date=2026-06-01").unwrap();
    assert_eq!(log.submit("visit=backdated").unwrap(), "backdated");
}

#[test]
fn a_client_that_closes_its_job_late_completes_the_visit() {
    let mut log = Log::at_version(VISITS);
    let job = log.open_job("visit=monday", "").unwrap();
    log.wait(OPEN_FOR);
    log.apply(Command::CloseExpired { job }).unwrap();
    log.report("monday");
    for due in [vec!["monday"], vec![]] {
        log.apply(Command::Close {
            job,
            total: 0,
            partial: false,
        })
        .unwrap();
        assert_eq!((log.state("monday"), log.due()), (VisitState::Complete, due));
        log.report("monday");
    }
}

#[test]
fn after_the_upgrade_new_reports_come_before_the_summaries_of_old_ones() {
    let mut log = Log::at_version(VISITS - 1);
    log.submit("visit=a").unwrap();
    log.report("a");
    log.apply(Command::FinalizeUpgrade { to: VISITS }).unwrap();
    log.submit("visit=z").unwrap();
    assert_eq!(log.due(), ["z", "a"]);
    log.submit("visit=a").unwrap();
    assert_eq!(log.due(), ["a", "z"]);
}

#[test]
fn a_job_from_before_the_clusters_first_entry_gets_its_visit() {
    let mut log = Log {
        state: State::new(),
        at: Time(SECOND),
    };
    log.open_job("visit=monday store=1", "").unwrap();
    let begin = Command::Begin {
        cluster: crate::types::ClusterId("c-1".into()),
        cluster_version: VISITS,
        settings: Box::default(),
        founders: vec![crate::state::Founder::named(crate::types::ReplicaId(1))],
    };
    log.apply(begin).unwrap();
    assert_eq!(log.state.visit(log.env(), "monday").unwrap().store, "1");
}

#[test]
fn reports_are_listed_in_the_order_in_which_they_were_written() {
    let mut log = Log::at_version(VISITS);
    for id in ["b", "a", "b"] {
        log.submit(&format!("visit={id}")).unwrap();
        log.report(id);
    }
    let (mut at, mut all) = (Time(0), Vec::new());
    for more in [true, true, false] {
        let page = ListReports::After { at, limit: 1 }.page(&log.state, log.env());
        let [one] = &page.reports[..] else {
            panic!("{page:?}")
        };
        assert_eq!(page.more, more);
        all.push(format!("{} {} {}", one.visit, one.revision, one.is_newest));
        at = one.at;
    }
    assert_eq!(all, ["b 1 false", "a 1 true", "b 2 true"]);
    let earlier = ListReports::Before { at, limit: 0 };
    let visits = |env| -> Vec<String> {
        let page = earlier.page(&log.state, env);
        page.reports.into_iter().map(|one| one.visit).collect()
    };
    assert_eq!(visits(log.env()), ["a", "b"]);
    assert!(visits(EnvId(9)).is_empty());
}

#[test]
fn the_visit_before_is_the_stores_last_earlier_one_with_a_report() {
    let mut log = Log::at_version(VISITS);
    let visits = [
        ("z", 1, 12),
        ("b", 1, 12),
        ("late", 1, 10),
        ("other", 11, 11),
        ("bare", 1, 13),
        ("c", 1, 14),
    ];
    for (id, store, day) in visits {
        log.submit(&format!("visit={id} store={store} date=2027-01-{day}"))
            .unwrap();
        if id != "bare" {
            log.write(&format!("{REPORT}{id}"), REPORT_LASTS);
        }
    }
    let before = visits.map(|(id, ..)| log.state.visit_before(log.env(), id).unwrap_or("none"));
    assert_eq!(before, ["late", "z", "none", "none", "b", "b"]);
}
