//! Limits, tested through simulated servers. Most are on requests of clients: a request at the limit is accepted; one
//! just over it is refused, and the error names the field.

use std::assert_matches;

use rebound_core::command::*;
use rebound_core::limits::*;
use rebound_core::query::GetJob;
use rebound_core::records::Photos;
use rebound_core::records::table::{decode, encode};
use rebound_core::replica::{Answer, Request, WorkerMessage};
use rebound_core::reply::{CommandError, Reply, RequestError};
use rebound_core::types::*;

use crate::stage::workers::{SimWorker, report};
use crate::stage::{EPOCH, Stage};

/// Three servers with a leader.
pub fn stage() -> Stage {
    Stage::founded(3, |_| {})
}

/// Sends a request to the leader, and returns the answer.
pub fn ask(stage: &mut Stage, request: Request) -> Result<Answer, RequestError> {
    ask_as(stage, "default", request)
}

pub fn ask_as(stage: &mut Stage, environment: &str, request: Request) -> Result<Answer, RequestError> {
    let leader = stage.leader().expect("somebody leads");
    let ask = stage.ask(leader, "", environment, 0, request);
    stage.settle();
    stage.take_lines();
    stage.answers.remove(&ask).expect("an answer")
}

/// A request to open a job of one photo; `adjust` changes the request.
pub fn job(adjust: impl FnOnce(&mut Open)) -> Request {
    let mut open = Open {
        name: "a job".into(),
        spec: Spec {
            recogniser: "noop".into(),
            ..Spec::default()
        },
        photos: photos(1, 30),
        close: true,
        ..Open::default()
    };
    adjust(&mut open);
    Request::Open(Box::new(open))
}

fn photos(count: usize, uri_bytes: usize) -> Photos {
    let uri = |n: usize| format!("{:x<uri_bytes$}", format!("s3://shelf/{n}/"));
    (0..count).map(uri).collect()
}

fn one(uri: &str) -> Photos {
    [uri].into_iter().collect()
}

/// A photo list that is not valid UTF-8: its last byte is missing.
fn unsound() -> Photos {
    let sound = encode(&one("file:///ä"));
    let mut bytes = sound[..sound.len() - 1].to_vec();
    // The first two bytes are the format and the number of photos. Then come the length of the packed bytes and the
    // length of the URI: shorten both by one.
    bytes[2] -= 1;
    bytes[3] -= 1;
    decode(&bytes).expect("only what is in it is wrong")
}

pub fn taken(answer: Result<Answer, RequestError>) -> Reply {
    match answer {
        Ok(Answer::Applied { reply, .. }) => reply,
        other => panic!("not taken: {other:?}"),
    }
}

/// The name of the request's field that a refusal blames. Asserts that the refusal's message begins with that name.
fn field(answer: Result<Answer, RequestError>) -> &'static str {
    match answer {
        Err(RequestError::Rejected(rejected)) => {
            let field = rejected.field();
            assert!(rejected.to_string().starts_with(field), "{rejected}");
            field
        }
        other => panic!("not refused: {other:?}"),
    }
}

type Adjust = Box<dyn Fn(&mut Open)>;

fn adjust(with: impl Fn(&mut Open) + 'static) -> Adjust {
    Box::new(with)
}

fn labels(count: usize, bytes: usize) -> Vec<(String, String)> {
    (0..count)
        .map(|n| (format!("{n:0>bytes$}"), String::new()))
        .collect()
}

/// For each limit of an open request: the field, a change that reaches the limit, and one that exceeds it.
fn of_open() -> Vec<(&'static str, Adjust, Adjust)> {
    let now = Time(EPOCH + TICK * 30);
    vec![
        (
            "photos",
            adjust(|open| open.photos = photos(APPEND_PHOTOS_MAX, 30)),
            adjust(|open| open.photos = photos(APPEND_PHOTOS_MAX + 1, 30)),
        ),
        (
            "photos",
            adjust(|open| open.photos = photos(APPEND_BYTES_MAX / 256, 256)),
            adjust(|open| {
                let rest = photos(APPEND_BYTES_MAX / 256 - 1, 256);
                open.photos = photos(1, 257).iter().chain(rest.iter()).collect();
            }),
        ),
        (
            "photos",
            adjust(|open| open.photos = one("file:///ä")),
            adjust(|open| open.photos = unsound()),
        ),
        (
            "photos.uri",
            adjust(|open| open.photos = photos(1, URI_BYTES_MAX)),
            adjust(|open| open.photos = photos(1, URI_BYTES_MAX + 1)),
        ),
        (
            "photos.uri",
            adjust(|open| open.photos = one("x")),
            adjust(|open| open.photos = one("")),
        ),
        (
            "photos.uri",
            adjust(|open| open.photos = one("file:///Käse 1.jpg")),
            adjust(|open| open.photos = one("file:///a\nb")),
        ),
        (
            "photos",
            adjust(|_| {}),
            adjust(|open| open.photos = Photos::default()),
        ),
        (
            "idempotency_key",
            adjust(|open| open.key = vec![7; KEY_BYTES_MAX]),
            adjust(|open| open.key = vec![7; KEY_BYTES_MAX + 1]),
        ),
        (
            "spec.name",
            adjust(|open| open.name = "n".repeat(NAME_BYTES_MAX)),
            adjust(|open| open.name = "n".repeat(NAME_BYTES_MAX + 1)),
        ),
        (
            "spec.recogniser",
            adjust(|open| open.spec.recogniser = "r".repeat(2 * NAME_BYTES_MAX + 1)),
            adjust(|open| open.spec.recogniser = "r".repeat(2 * NAME_BYTES_MAX + 2)),
        ),
        (
            "spec.labels",
            adjust(|open| open.labels = labels(LABELS_MAX, NAME_BYTES_MAX)),
            adjust(|open| open.labels = labels(LABELS_MAX + 1, NAME_BYTES_MAX)),
        ),
        (
            "spec.labels",
            adjust(|open| open.labels = vec![("k".into(), "v".repeat(NAME_BYTES_MAX))]),
            adjust(|open| open.labels = vec![("k".into(), "v".repeat(NAME_BYTES_MAX + 1))]),
        ),
        (
            "spec.labels",
            adjust(|open| open.labels = vec![("a".into(), "1".into()), ("b".into(), "1".into())]),
            adjust(|open| open.labels = vec![("a".into(), "1".into()), ("a".into(), "2".into())]),
        ),
        (
            "spec.priority",
            adjust(|open| open.priority = PRIORITY_MAX as u8),
            adjust(|open| open.priority = PRIORITY_MAX as u8 + 1),
        ),
        (
            "spec.max_attempts",
            adjust(|open| open.spec.max_attempts = ATTEMPTS_MAX),
            adjust(|open| open.spec.max_attempts = ATTEMPTS_MAX + 1),
        ),
        (
            "spec.photo_timeout",
            adjust(|open| open.spec.photo_timeout = PHOTO_TIMEOUT_MAX),
            adjust(|open| open.spec.photo_timeout = PHOTO_TIMEOUT_MAX + 1),
        ),
        (
            "spec.deadline",
            adjust(|open| open.deadline = Deadline::In(DEADLINE_MAX)),
            adjust(|open| open.deadline = Deadline::In(DEADLINE_MAX + 1)),
        ),
        (
            "spec.deadline",
            adjust(|open| open.deadline = Deadline::In(1)),
            adjust(|open| open.deadline = Deadline::In(0)),
        ),
        (
            "spec.deadline",
            adjust(move |open| open.deadline = Deadline::At(Time(now.0 + SECOND))),
            adjust(|open| open.deadline = Deadline::At(Time(EPOCH))),
        ),
    ]
}

#[test]
fn of_an_open_request() {
    let mut stage = stage();
    for (name, at_limit, over) in of_open() {
        taken(ask(&mut stage, job(at_limit)));
        let before = stage.replica(1).map(|replica| replica.state().jobs.len());
        assert_eq!(field(ask(&mut stage, job(over))), name);
        assert_eq!(stage.replica(1).map(|replica| replica.state().jobs.len()), before);
    }
    let name = "e".repeat(NAME_BYTES_MAX);
    taken(ask_as(&mut stage, &name, job(|_| {})));
    assert_eq!(
        field(ask_as(&mut stage, &(name + "e"), job(|_| {}))),
        "environment"
    );
    assert_eq!(field(ask_as(&mut stage, "", job(|_| {}))), "environment");
}

/// The state's time is the stamp of the last entry, so it stands still on an idle cluster. A deadline is compared with
/// the leader's clock, which goes on.
#[test]
fn of_a_deadline_that_passed_while_the_cluster_was_idle() {
    let mut stage = stage();
    let leader = stage.leader().expect("somebody leads");
    let now = |stage: &Stage| stage.replica(leader).expect("it runs").state().now();
    let last = now(&stage);
    for _ in 0..100 {
        stage.advance(TICK);
    }
    assert_eq!(now(&stage), last, "nothing was written meanwhile");
    let passed = Deadline::At(Time(last.0 + TICK * 50));
    assert_eq!(
        field(ask(&mut stage, job(|open| open.deadline = passed))),
        "spec.deadline"
    );
}

/// A job of 100 000 photos takes fifty appends. One more photo is refused, and leaves the job unchanged.
#[test]
fn of_a_job() {
    let mut stage = stage();
    let opened = taken(ask(
        &mut stage,
        job(|open| {
            open.photos = Photos::default();
            open.close = false;
        }),
    ));
    let Reply::Opened { job: id, .. } = opened else {
        panic!("{opened:?}")
    };
    let append = |offset, count| Request::Append {
        job: id,
        offset,
        photos: photos(count, 30),
    };
    let mut offset = 0;
    while offset < TASKS_PER_JOB_MAX {
        let next_offset = offset + APPEND_PHOTOS_MAX as u64;
        assert_eq!(
            taken(ask(&mut stage, append(offset, APPEND_PHOTOS_MAX))),
            Reply::Appended { next_offset }
        );
        offset = next_offset;
    }
    assert_eq!(offset, TASKS_PER_JOB_MAX);
    assert_eq!(field(ask(&mut stage, append(offset, 1))), "photos");
    assert_eq!(
        field(ask(&mut stage, append(offset, APPEND_PHOTOS_MAX + 1))),
        "photos"
    );
    assert_eq!(field(ask(&mut stage, append(offset + 1, 1))), "offset");
    let close = |total| Request::Close { job: id, total };
    assert_eq!(field(ask(&mut stage, close(offset + 1))), "total");
    assert_eq!(taken(ask(&mut stage, close(offset))), Reply::Job { job: id });
}

/// The number of appends to a job is limited, however small they are.
#[test]
fn of_appends() {
    let mut stage = stage();
    let id = opened(&mut stage, job(|open| open.close = false));
    let append = |offset: u32| Request::Append {
        job: id,
        offset: u64::from(offset),
        photos: photos(1, 30),
    };
    // The photos of the open request count as the first append.
    for offset in 1..APPENDS_PER_JOB_MAX {
        taken(ask(&mut stage, append(offset)));
    }
    assert_eq!(field(ask(&mut stage, append(APPENDS_PER_JOB_MAX))), "photos");
}

pub fn join(adjust: impl FnOnce(&mut Join)) -> Request {
    let mut join = Join {
        name: "w".into(),
        nonce: 1,
        slots: 1,
        resources: Resources::default(),
        pool: Pool::default(),
        recognisers: vec![recogniser(4, 0)],
        version: String::new(),
        up: 0,
        platform: None,
    };
    adjust(&mut join);
    Request::Hello {
        join: Box::new(join),
        session: None,
    }
}

fn recogniser(name: usize, digest: usize) -> Recogniser {
    Recogniser {
        name: "r".repeat(name),
        digest: vec![1; digest],
        concurrency: 0,
        resources: Default::default(),
        inputs: None,
    }
}

#[test]
fn of_a_joining_worker() {
    let mut stage = stage();
    let mut both = |name, at_limit: fn(&mut Join), over: fn(&mut Join)| {
        let answer = ask(&mut stage, join(at_limit));
        assert_matches!(answer, Ok(Answer::Welcome { .. }));
        assert_eq!(field(ask(&mut stage, join(over))), name);
    };
    both(
        "name",
        |join| join.name = "w".repeat(NAME_BYTES_MAX),
        |join| join.name = "w".repeat(NAME_BYTES_MAX + 1),
    );
    both("name", |_| {}, |join| join.name.clear());
    both(
        "slots",
        |join| join.slots = SLOTS_MAX,
        |join| join.slots = SLOTS_MAX + 1,
    );
    both("slots", |join| join.slots = 1, |join| join.slots = 0);
    both(
        "recognisers",
        |join| join.recognisers = vec![recogniser(4, 32); RECOGNISERS_PER_WORKER_MAX],
        |join| join.recognisers = vec![recogniser(4, 32); RECOGNISERS_PER_WORKER_MAX + 1],
    );
    both(
        "recognisers.name",
        |join| join.recognisers = vec![recogniser(NAME_BYTES_MAX, 0)],
        |join| join.recognisers = vec![recogniser(NAME_BYTES_MAX + 1, 0)],
    );
    both(
        "recognisers.digest",
        |join| join.recognisers = vec![recogniser(4, 32)],
        |join| join.recognisers = vec![recogniser(4, 31)],
    );
    both(
        "pool.zone_id",
        |join| join.pool.zone_id = "z".repeat(NAME_BYTES_MAX),
        |join| join.pool.zone_id = "z".repeat(NAME_BYTES_MAX + 1),
    );
}

/// A worker named `w` joins with this number of slots and the recogniser `noop`.
pub fn seat(stage: &mut Stage, leader: u64, slots: u32) {
    let Request::Hello { join, .. } = join(|join| {
        join.slots = slots;
        join.recognisers[0].name = "noop".into();
    }) else {
        unreachable!("a hello")
    };
    stage.workers.insert("w".into(), SimWorker::new(*join));
    stage.hello("w", leader);
    stage.settle();
}

/// Opens a job, and returns its id.
fn opened(stage: &mut Stage, request: Request) -> JobId {
    match taken(ask(stage, request)) {
        Reply::Opened { job, .. } => job,
        other => panic!("{other:?}"),
    }
}

/// A result at the size limit is stored unchanged. One that is a byte longer is replaced by an error, whose message
/// keeps to the limit for messages.
#[test]
fn of_a_result() {
    let mut stage = stage();
    let leader = stage.leader().expect("somebody leads");
    seat(&mut stage, leader, 2);
    let id = opened(&mut stage, job(|open| open.photos = photos(2, 30)));
    let fence = stage.workers["w"].fence(id, 0).expect("it was given");
    let environments = &stage.replica(leader).expect("it leads").state().environments;
    assert_eq!((environments.waiting(), environments.assigned()), (0, 2));
    let results = vec![
        report(id, 0, fence, None, RESULT_BYTES_MAX),
        report(id, 1, fence, None, RESULT_BYTES_MAX + 1),
    ];
    let said = WorkerMessage::Results {
        results,
        running: 0,
        spooled: 2,
    };
    assert!(stage.speak("w", said));
    stage.settle();
    let replica = stage.replica(leader).expect("it leads");
    let (_, record) = replica.state().jobs.get(id).expect("just opened");
    assert_eq!((record.succeeded, record.failed), (1, 1));
    let rejected = CommandError::ResultTooLarge {
        task: 1,
        bytes: RESULT_BYTES_MAX + 1,
        limit: RESULT_BYTES_MAX,
    };
    assert!(rejected.to_string().len() <= MESSAGE_BYTES_MAX);
}

/// Results that do not fit into one entry go into the next one.
#[test]
fn of_the_results_of_an_entry() {
    let mut stage = Stage::founded(1, |config| config.limits.entry_results = 2);
    seat(&mut stage, 1, 5);
    let id = opened(&mut stage, job(|open| open.photos = photos(5, 30)));
    let fence = stage.workers["w"].fence(id, 0).expect("it was given");
    let before = stage.replica(1).expect("it leads").state().applied();
    let results = (0..5).map(|task| report(id, task, fence, None, 10)).collect();
    let said = WorkerMessage::Results {
        results,
        running: 0,
        spooled: 5,
    };
    assert!(stage.speak("w", said));
    stage.settle();
    let state = stage.replica(1).expect("it leads").state();
    assert_eq!((state.applied() - before, state.environments.assigned()), (3, 0));
}

/// If the log uses more memory than allowed, its oldest entries are removed, even if it has fewer than `log_keep`
/// entries, the number at which the log is usually cut.
#[test]
fn of_the_log_in_memory() {
    let mut stage = Stage::founded(1, |config| config.limits.log_cache_bytes = 20_000);
    let first = |stage: &Stage| stage.replica(1).expect("it leads").status().first;
    taken(ask(&mut stage, job(|open| open.photos = photos(100, 100))));
    assert_eq!(first(&stage), 1);
    taken(ask(&mut stage, job(|open| open.photos = photos(150, 100))));
    stage.advance(TICK);
    taken(ask(&mut stage, job(|open| open.close = false)));
    let replica = stage.replica(1).expect("it leads");
    assert!(first(&stage) > 1, "{:?}", replica.status());
    assert_eq!(
        (replica.status().sheds, replica.state().jobs.open_count()),
        ("", 1)
    );
    for n in 0..2 {
        taken(ask(
            &mut stage,
            job(|open| (open.close, open.key) = (false, vec![n])),
        ));
    }
    assert_eq!(stage.replica(1).expect("it leads").state().jobs.open_count(), 3);
}

/// The number of requests that wait for an answer is limited. A request beyond the limit is refused as overload, to be
/// retried.
#[test]
fn of_open_questions() {
    let mut stage = Stage::founded(1, |config| config.limits.requests = 2);
    let id = opened(&mut stage, job(|open| open.close = false));
    let seen = stage.replica(1).expect("it leads").state().applied();
    let asks = [0; 3].map(|timeout| {
        let watch = Request::read(GetJob { job: id, seen });
        stage.ask(1, "", "default", timeout, watch)
    });
    stage.settle();
    let refused = asks.map(|ask| {
        matches!(
            stage.answers.get(&ask),
            Some(Err(RequestError::Overloaded { .. }))
        )
    });
    assert_eq!(refused, [false, false, true]);
}

/// If a new job's spec is already known, the leader can assign its photos in the very next log entry, before the entry
/// that opens the job is committed. The number of such uncommitted jobs is limited.
#[test]
fn of_jobs_that_are_given_before_they_are_there() {
    let entries = |coming: usize| {
        let mut stage = Stage::founded(3, |config| config.limits.coming = coming);
        let leader = stage.leader().expect("somebody leads");
        seat(&mut stage, leader, 4);
        taken(ask(&mut stage, job(|_| ())));
        stage.held = true;
        stage.ask(leader, "", "default", 0, job(|open| open.key = vec![1]));
        stage.settle();
        let status = stage.replica(leader).expect("it leads").status();
        status.last - status.applied
    };
    assert_eq!(entries(1), 2, "the job, and who gets its photos");
    assert_eq!(entries(0), 1, "the job");
}

/// Results that together exceed the size limit of an entry are all recorded, in several entries.
#[test]
fn of_the_bytes_of_an_entry() {
    const COUNT: usize = ENTRY_BYTES_MAX / RESULT_BYTES_MAX + 10;
    let mut stage = Stage::founded(1, |_| {});
    seat(&mut stage, 1, COUNT as u32);
    let id = opened(&mut stage, job(|open| open.photos = photos(COUNT, 30)));
    let result = |task: u64| {
        let fence = stage.workers["w"].fence(id, task).expect("it was given");
        report(id, task, fence, None, RESULT_BYTES_MAX)
    };
    let said = WorkerMessage::Results {
        results: (0..COUNT as u64).map(result).collect(),
        running: 0,
        spooled: COUNT as u32,
    };
    assert!(stage.speak("w", said));
    stage.settle();
    let state = stage.replica(1).expect("it leads").state();
    let (_, record) = state.jobs.get(id).expect("just opened");
    assert_eq!((record.succeeded, record.failed), (COUNT as u64, 0));
}
