//! Jobs of visits, through simulated servers.

use std::assert_matches;

use rebound_core::codec::client;
use rebound_core::command::{Deadline, SetQuota};
use rebound_core::limits::{TICK, VISIT_DEADLINE, VISIT_IDLE, VISIT_PRIORITY};
use rebound_core::query::{VisitView, WatchVisit};
use rebound_core::replica::Request;
use rebound_core::reply::{Reply, RequestError};
use rebound_core::state::visits::{OpenVisit, TODAY_LABEL, VISIT_LABEL, VisitCommand, VisitState};
use rebound_core::types::{RequestId, SECOND};
use rebound_core::version::{HEALTH, VISITS, WEB};
use rebound_core::write::Write as _;
use rebound_proto::v1;

use crate::limits::{ask, ask_as, job, seat, taken};
use crate::places::stage_at;
use crate::stage::Stage;

fn open_visit(recogniser: &str) -> Request {
    let open = OpenVisit {
        id: "a1".into(),
        name: "a1".into(),
        idle: VISIT_IDLE,
        recogniser: recogniser.into(),
        ..OpenVisit::default()
    };
    VisitCommand::Open(open).into_request()
}

fn watch(stage: &mut Stage, seen: u64) -> RequestId {
    let request = Request::read(WatchVisit {
        id: "a1".into(),
        seen,
        until_finished: false,
    });
    let asked = stage.ask(stage.leader().unwrap(), "", "default", SECOND, request);
    stage.settle();
    asked
}

fn answer(stage: &mut Stage, asked: RequestId) -> Option<VisitView> {
    let answer = stage.answers.remove(&asked)?;
    Some(answer.unwrap().into_output::<WatchVisit>().unwrap())
}

#[test]
fn a_watch_ends_with_a_change_of_its_visit_or_with_its_time() {
    let mut stage = stage_at(WEB);
    taken(ask(&mut stage, open_visit("")));
    let asked = watch(&mut stage, 0);
    let opened = answer(&mut stage, asked).unwrap();

    let asked = watch(&mut stage, opened.version);
    taken(ask_as(&mut stage, "others", open_visit("")));
    taken(ask(&mut stage, job(|_| {})));
    assert!(
        answer(&mut stage, asked).is_none(),
        "nothing of the visit has changed"
    );
    stage.advance(SECOND + 2 * TICK);
    assert_eq!(answer(&mut stage, asked).unwrap().version, opened.version);

    let asked = watch(&mut stage, opened.version);
    let photo = job(|open| open.labels = vec![(VISIT_LABEL.to_owned(), "a1".to_owned())]);
    taken(ask(&mut stage, photo));
    let filled = answer(&mut stage, asked).unwrap();
    assert_eq!(filled.photos(), 1);

    let asked = watch(&mut stage, filled.version);
    taken(ask(
        &mut stage,
        VisitCommand::Close { id: "a1".into() }.into_request(),
    ));
    assert_eq!(answer(&mut stage, asked).unwrap().row.state, VisitState::Working);
}

#[test]
fn recognisers_of_visits_and_environments_wait_for_their_version() {
    for version in [VISITS, WEB] {
        let mut stage = stage_at(version);
        let change = SetQuota {
            name: "default".into(),
            recogniser: Some("noop".into()),
            ..SetQuota::default()
        };
        let taken =
            [change.into_request(), open_visit("noop")].map(|request| ask(&mut stage, request).is_ok());
        assert_eq!(taken, [version == WEB; 2]);
    }
}

#[test]
fn a_submit_can_be_repeated_whatever_the_clients_clock_shows() {
    for version in [VISITS - 1, VISITS] {
        let mut stage = stage_at(version);
        let repeated = [None, Some("2027-01-15"), Some("2027-01-16")].map(|today| {
            let request = job(|open| {
                open.key = b"key".to_vec();
                open.labels = vec![(VISIT_LABEL.to_owned(), "monday".to_owned())];
                if let Some(today) = today {
                    open.labels.push((TODAY_LABEL.to_owned(), today.to_owned()));
                }
            });
            let reply = taken(ask(&mut stage, request));
            matches!(reply, Reply::Opened { repeated: true, .. })
        });
        assert_eq!(repeated, [false, true, true], "version {version}");
    }
}

/// Submits a photo of a visit as a client does. Returns its job's priority, and the µs to its deadline.
fn terms(stage: &mut Stage, key: &'static str, adjust: impl FnOnce(&mut v1::JobSpec)) -> (u8, Option<u64>) {
    let mut spec = v1::JobSpec {
        recogniser: "noop".into(),
        labels: vec![v1::Label {
            key: VISIT_LABEL.into(),
            value: "monday".into(),
        }],
        ..Default::default()
    };
    adjust(&mut spec);
    let request = v1::OpenRequest {
        idempotency_key: key.into(),
        spec: Some(spec),
        photos: vec![v1::Photo {
            uri: "s3://shelf/1.jpg".into(),
            row: String::new(),
        }],
        close: true,
        ..Default::default()
    };
    let Reply::Opened { job, .. } = taken(ask(stage, client::open(request).unwrap().0.into_request())) else {
        panic!("no job was opened");
    };
    let leader = stage.replica(stage.leader().unwrap()).unwrap();
    let (_, job) = leader.state().jobs.get(job).unwrap();
    (job.priority, job.deadline.map(|due| due.0 - job.opened.0))
}

#[test]
fn a_visit_inherits_what_its_caller_has_not_chosen() {
    let (stage, due) = (&mut stage_at(HEALTH), Some(VISIT_DEADLINE));
    assert_eq!(terms(stage, "", |_| {}), (VISIT_PRIORITY, due));
    assert_eq!(terms(stage, "", |spec| spec.priority = 10), (10, due));
    assert_eq!(
        terms(stage, "", |spec| spec.priority_is_default = Some(false)),
        (0, due)
    );
    let own = Some(v1::job_spec::Deadline::DeadlineInUs(SECOND));
    assert_eq!(
        terms(stage, "", |spec| spec.deadline = own),
        (VISIT_PRIORITY, Some(SECOND))
    );
    assert_eq!(terms(stage, "", |spec| spec.labels.clear()), (0, None));
    assert_eq!(terms(&mut stage_at(HEALTH - 1), "", |_| {}), (0, None));
}

#[test]
fn a_submit_can_be_repeated_after_the_terms_of_visits_have_changed() {
    let stage = &mut stage_at(HEALTH);
    let first = terms(stage, "a", |_| {});
    let change = |priority| SetQuota {
        name: "default".into(),
        visit_priority: Some(priority),
        visit_deadline: Some(0),
        ..SetQuota::default()
    };
    assert!(ask(stage, change(101).into_request()).is_err());
    taken(ask(stage, change(90).into_request()));
    assert_eq!(terms(stage, "a", |_| {}), first);
    assert_eq!(
        terms(stage, "a", |spec| spec.priority_is_default = Some(false)),
        first
    );
    assert_eq!(terms(stage, "b", |_| {}), (90, None));
}

#[test]
fn overload_refuses_no_photo_for_the_deadline_that_it_inherits() {
    let stage = &mut stage_at(HEALTH);
    let leader = stage.leader().unwrap();
    seat(stage, leader, 1);
    stage.workers.get_mut("w").unwrap().measured = (1_000, 0, 60 * SECOND);
    for _ in 0..10 {
        taken(ask(stage, job(|open| open.priority = 100)));
    }
    stage.advance(2 * SECOND);
    let own = job(|open| (open.priority, open.deadline) = (VISIT_PRIORITY, Deadline::In(VISIT_DEADLINE)));
    assert_matches!(ask(stage, own), Err(RequestError::Overloaded { .. }));
    assert_eq!(terms(stage, "", |_| {}), (VISIT_PRIORITY, Some(VISIT_DEADLINE)));
}
