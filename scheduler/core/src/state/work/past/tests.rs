//! Two states get the same requests. One retires visits and the other does not, and no caller can tell them apart.

use proptest::prelude::*;

use super::*;
use crate::command::{Command, Entry, Finish, Open, Part, Sent};
use crate::limits::{ANSWERS_LAST, REPORT_LASTS, VISIT_IDLE};
use crate::query::*;
use crate::request::Request;
use crate::state::uploads::{NewPhoto, UploadCommand, UploadId, UploadedFile};
use crate::state::visits::{
    ANSWERS, CATALOGUE, OpenVisit, REPORT, Summary, VisitCommand, VisitRef, VisitState, parse_date,
};
use crate::types::{Caller, JobId, SECOND, Time, TraceId};
use crate::version::SUPERVISION;

const ENV: EnvId = EnvId(1);
const HOUR: u64 = 3600 * SECOND;
const NAMES: &[&str] = &["a", "a", "b", "a@1", "a@2", "a@1~2027-01-15"];

#[derive(Default)]
struct Twins {
    plain: State,
    lean: State,
    /// The records of `lean`.
    disk: BTreeMap<Vec<u8>, Vec<u8>>,
    at: Time,
    jobs: Vec<JobId>,
    files: Vec<UploadId>,
}

impl Twins {
    fn new() -> Twins {
        let mut twins = Twins {
            at: Time(1_800_000_000 * SECOND),
            ..Twins::default()
        };
        twins.apply(Command::FinalizeUpgrade { to: SUPERVISION });
        twins.document(CATALOGUE.into(), 0, false);
        twins
    }

    fn apply(&mut self, command: Command) -> Option<Reply> {
        self.at.0 += SECOND;
        let by = Caller {
            environment: "north".into(),
            actor: "r1".into(),
            from: String::new(),
        };
        let mut entry = Entry {
            version: self.lean.version(),
            at: self.at,
            by,
            trace: TraceId::default(),
            command,
        };
        let index = self.lean.applied() + 1;
        let lean = self.lean.apply(index, 1, Some(&entry));
        if let Command::Past(moved) = &mut entry.command
            && let PastCommand::Retire(keys) = std::mem::replace(moved, PastCommand::Retire(Vec::new()))
        {
            keys.iter().for_each(|key| self.plain.note_namesakes(key));
        }
        assert_eq!(
            lean.reply,
            self.plain.apply(index, 1, Some(&entry)).reply,
            "{entry:?}"
        );
        for (_, job, _) in self.plain.jobs.all_before(JobId(u64::MAX)) {
            let key = crate::records::photos_key(ENV, job, 0);
            assert!(
                !lean.kept_gone.iter().any(|(from, to)| (from..to).contains(&&key)),
                "job {job} loses its photos"
            );
        }
        for (key, value) in self.lean.take_changes() {
            match value {
                Some(value) => self.disk.insert(key, value),
                None => self.disk.remove(&key),
            };
        }
        lean.reply.ok()
    }

    fn recall(&mut self, lookup: impl Fn(&State, Time) -> Option<Lookup>) {
        while let Some(recall) = lookup(&self.lean, Time(self.at.0 + SECOND))
            .and_then(|one| self.lean.recall_command(one.run(&self.disk).unwrap()))
        {
            self.apply(recall);
        }
    }

    /// Does what a leader does with a client's write.
    fn write(&mut self, command: Command) -> Option<Reply> {
        let request = match command.clone() {
            Command::Open(open) => Request::Open(open),
            Command::Cancel { job } => Request::Cancel { job },
            other => Request::command(other).unwrap(),
        };
        self.recall(|state, now| state.lookup_for(ENV, &request, now));
        self.apply(command)
    }

    fn visit(&mut self, command: VisitCommand) {
        self.write(Command::Visit(Box::new(command)));
    }

    fn document(&mut self, name: String, lasts: u64, send: bool) -> u64 {
        let after = self
            .plain
            .documents
            .newest(ENV, &name)
            .map_or(0, |(number, _)| number);
        let finish = Some(Finish {
            basis: self.plain.last_id(),
            lasts,
            send,
            ..Finish::default()
        });
        self.write(Command::Document(Box::new(Part {
            name,
            after,
            upload: 0,
            number: 0,
            content: "x".into(),
            finish,
        })));
        after + 1
    }

    /// Opens a job, and ends it.
    fn job(&mut self, labels: &[(&str, &str)], key: &str, photo: Option<Box<NewPhoto>>) {
        let labels = labels
            .iter()
            .map(|&(key, value)| (key.into(), value.into()))
            .collect();
        let photos = ["file:///a.jpg".to_owned()].into_iter().collect();
        let open = Open {
            key: key.into(),
            labels,
            photos,
            photo,
            close: true,
            ..Open::default()
        };
        if let Some(Reply::Opened {
            job, repeated: false, ..
        }) = self.write(Command::Open(Box::new(open)))
        {
            self.jobs.push(job);
            for state in [&mut self.plain, &mut self.lean] {
                state.jobs.count_cost(ENV, job, 1 + job.0 % 7);
            }
            self.write(Command::Cancel { job });
        }
    }

    /// Writes the reports that are due, lets time pass, and does a leader's duties.
    fn wait(&mut self, time: u64) {
        assert!(self.plain.visits.due().eq(self.lean.visits.due()));
        for (_, id) in Vec::from_iter(self.plain.visits.due().cloned()) {
            let (name, date) = (format!("{REPORT}{id}"), self.plain.visit(ENV, &id).unwrap().date);
            let revision = self.document(name.clone(), REPORT_LASTS, id.len() % 2 == 1);
            self.apply(Command::DocumentSent {
                environment: "north".into(),
                name,
                revision,
                sent: Sent::GivenUp,
            });
            let summary = Summary {
                revision,
                store: String::new(),
                date,
                score: None,
                archived: false,
            };
            self.visit(VisitCommand::Summarise { id, summary });
        }
        self.at.0 += time;
        loop {
            self.recall(State::expiry_lookup);
            let expire = self.lean.expire_command(self.at);
            assert_eq!(expire, self.plain.expire_command(self.at));
            let Some(expire) = expire else { break };
            self.apply(expire);
        }
        if let Some(retire) = self
            .lean
            .retire_command(self.at, 0, &mut Some(VisitKey::default()))
        {
            self.apply(retire);
        }
    }

    fn step(&mut self, (kind, name, store, date, number): (u8, &str, &str, &str, usize)) {
        let (id, nonce) = (name.to_owned(), number as u32);
        match kind {
            0..3 => self.job(
                &[("date", date), ("rep", store), ("store", store), ("visit", name)],
                ["", "k"][number / 7],
                None,
            ),
            3 => self.visit(VisitCommand::Open(OpenVisit {
                id: if number < 4 { id } else { String::new() },
                name: NAMES[number % 4].into(),
                store: store.into(),
                date: parse_date(date),
                idle: VISIT_IDLE,
                ..OpenVisit::default()
            })),
            4 => self.visit(VisitCommand::Close { id }),
            5 | 6 => {
                let file = UploadedFile {
                    id: UploadId {
                        at: self.at,
                        nonce,
                        bytes: 1 << 31,
                    },
                    digest: [kind; 32],
                };
                self.files.push(file.id);
                let photo = NewPhoto {
                    id: number.to_string(),
                    file: Some(file),
                    ..NewPhoto::default()
                };
                self.job(&[("visit", name), ("visit.id", name)], "", Some(Box::new(photo)));
            }
            7 => {
                _ = self.write(Command::Upload(UploadCommand::Delete {
                    visit: id,
                    photo: None,
                }))
            }
            8 => _ = self.document(format!("{ANSWERS}{id}"), ANSWERS_LAST, false),
            9 => {
                _ = self.write(Command::Cancel {
                    job: self.jobs.get(number).copied().unwrap_or_default(),
                })
            }
            10 => {
                _ = self.write(Command::Upload(UploadCommand::Configure {
                    quota_bytes: None,
                    retention: Some((1 + 40 * number as u64) * HOUR),
                }))
            }
            11 if number < 3 => self.visit(VisitCommand::Delete { id, send: false }),
            11 => {
                let from = self
                    .plain
                    .visit(ENV, &id)
                    .map(|visit| visit.store.clone())
                    .unwrap_or_default();
                self.visit(VisitCommand::Move {
                    id,
                    from,
                    to: store.into(),
                });
            }
            _ => {
                self.wait([0, 1, 1, 3, 25, 100, 200, 1_500][number] * HOUR);
                self.compare();
            }
        }
    }

    /// Asks both states, and returns their common answer.
    fn read<Q: Query>(&mut self, query: Q) -> Option<Q::Output> {
        fn with<T>(state: &State, past: &Found, read: impl FnOnce(&Context<'_>) -> T) -> T {
            let (now, market) = (state.now(), &Default::default());
            read(&Context {
                environment: "north",
                state,
                past,
                leader: None,
                replication: None,
                now,
                estimated_now: now,
                market,
                elapsed: 0,
                clock_rate: 1,
            })
        }
        let lookup = with(&self.lean, Found::NOTHING, |cx| query.lookup(cx));
        let mut found = lookup.map(|one| one.run(&self.disk).unwrap()).unwrap_or_default();
        let loan = self.lean.lend(&mut found);
        let lean = with(&self.lean, &found, |cx| query.run(cx));
        self.lean.end_loan(loan);
        let plain = with(&self.plain, Found::NOTHING, |cx| query.run(cx));
        assert_eq!(format!("{lean:?}"), format!("{plain:?}"), "{query:?}");
        lean.ok()
    }

    /// The ids on all pages of a list.
    fn list(&mut self, mut list: ListVisits) -> Vec<String> {
        let mut ids = Vec::new();
        loop {
            let page = self.read(list.clone()).unwrap();
            ids.extend(page.visits.into_iter().map(|row| row.id));
            let Some(next) = page.next else { return ids };
            list.after = next;
        }
    }

    fn compare(&mut self) {
        for id in self.list(ListVisits::default()) {
            let record = self
                .read(GetVisit {
                    visit: VisitRef::Id(id.clone()),
                })
                .unwrap()
                .row
                .record;
            self.read(GetVisitPhotos { visit: id.clone() });
            self.read(GetVisitsWithPhotos(record.photo_hashes));
            self.read(CheckPhoto {
                visit: id.clone(),
                photo: "1".into(),
                replaces: String::new(),
                bytes: Some(1 << 31),
            });
            self.read(ListRevisions {
                name: format!("{REPORT}{id}"),
            });
            self.read(GetDocument {
                name: format!("{ANSWERS}{id}"),
                revision: 0,
                part: None,
            });
            self.read(GetVisitBefore {
                id,
                store: record.store,
                date: record.date,
            });
        }
        for &name in NAMES {
            self.read(GetVisit {
                visit: VisitRef::Name(name.into()),
            });
            self.read(ListVisits {
                after: name.into(),
                limit: 1,
                ..ListVisits::default()
            });
            self.read(ListDocuments {
                prefix: REPORT.into(),
                after: format!("{REPORT}{name}"),
                limit: 1,
                unsent: name != "b",
            });
        }
        for filters in 0..32 {
            let has = |bit: u8| filters >> bit & 1 == 1;
            self.list(ListVisits {
                newest_first: has(0),
                rep: has(1).then(|| "r1".into()),
                store: has(2).then(|| "1".into()),
                state: has(3).then_some(VisitState::Complete),
                from: parse_date("2027-01-16").filter(|_| has(4)),
                limit: 2,
                ..ListVisits::default()
            });
        }
        for job in self.jobs.clone() {
            self.read(GetJob { job, seen: 0 });
            self.read(GetTask { job, task: 0 });
            self.read(GetResults {
                job,
                first: 0,
                limit: 0,
            });
            self.read(GetVisit {
                visit: VisitRef::Job(job),
            });
            let list = ListJobs {
                before: job,
                limit: 2,
                filter: JobFilter::default(),
            };
            self.read(ListAllJobs(list.clone()));
            self.read(list);
            self.read(NewReports {
                since: job.0,
                after: Time(0),
            });
        }
        self.read(ListReports::Before {
            at: self.at,
            limit: 2,
        });
        self.read(GetCosts { jobs: 2 });
        self.read(GetFates(self.files.clone()));
        self.read(ListKeptUploads::default());
        self.read(GetUploadUsage);
        let sums = |state: &State| (state.kept_digest(), state.job_counts());
        assert_eq!(sums(&self.lean), sums(&self.plain));
        assert_eq!(self.lean.take_changes(), [], "reads write nothing");
        self.lean.check();
        assert_eq!(
            State::load(self.disk.iter()).unwrap().digest(),
            self.lean.digest()
        );
    }

    fn with_past() -> Twins {
        let mut twins = Twins::new();
        for (name, date) in [
            ("c", "2027-01-15"),
            ("a", "2027-01-15"),
            ("b", "2027-01-14"),
            ("d", "2027-01-16"),
        ] {
            twins.job(&[("date", date), ("visit", name)], "", None);
        }
        twins.wait(HOUR);
        twins
    }
}

proptest! {
    #[test]
    fn no_answer_depends_on_where_a_visit_is(steps in prop::collection::vec((
        0..16u8,
        prop::sample::select(NAMES),
        prop::sample::select(&["", "1", "2"][..]),
        prop::sample::select(&["", "", "2027-01-15", "2027-01-16"][..]),
        0..8usize,
    ), 0..50)) {
        let mut twins = Twins::new();
        steps.into_iter().for_each(|step| twins.step(step));
    }
}

#[test]
fn a_visit_leaves_memory_and_at_last_the_disk() {
    let mut twins = Twins::with_past();
    let places = |Twins { lean, .. }: &Twins| {
        (
            lean.visits.table.len() + lean.jobs.len(),
            lean.past.sum(|past| past.visits),
            lean.past.sum(|past| past.jobs),
        )
    };
    assert_eq!(places(&twins), (0, 4, 4));
    twins.wait(8 * 24 * HOUR);
    assert_eq!(places(&twins), (0, 4, 0));
    twins.wait(REPORT_LASTS);
    assert_eq!(places(&twins), (0, 0, 0));
    assert_eq!(twins.disk.range(Kind::Head.key(()).0..).count(), 0);
}

#[test]
fn the_newest_visit_comes_first_whatever_its_id() {
    let mut twins = Twins::with_past();
    twins.job(&[("date", "2027-01-15"), ("visit", "0")], "", None);
    let list = ListVisits {
        newest_first: true,
        rep: Some("r1".into()),
        limit: 2,
        ..ListVisits::default()
    };
    assert_eq!(twins.list(list.clone()), ["d", "0", "a", "c", "b"]);
    let day = parse_date("2027-01-15");
    assert_eq!(
        twins.list(ListVisits {
            from: day,
            to: day,
            ..list
        }),
        ["0", "a", "c"]
    );
}

#[test]
fn a_late_recall_brings_back_nothing_that_has_changed_or_gone() {
    for time in [8 * 24 * HOUR, REPORT_LASTS] {
        let mut twins = Twins::with_past();
        let late = twins
            .lean
            .recall_command(Lookup::all_visits().run(&twins.disk).unwrap())
            .unwrap();
        twins.wait(time);
        twins.apply(late);
        twins.compare();
    }
}

#[test]
fn a_snapshot_that_lacks_a_past_record_is_refused() {
    let mut disk = Twins::with_past().disk;
    disk.pop_last();
    assert!(State::load(disk.iter()).is_err_and(|error| error.why.contains("past visits")));
}
