//! Jobs of visits, through simulated servers.

use rebound_core::command::SetQuota;
use rebound_core::limits::{TICK, VISIT_IDLE};
use rebound_core::query::{VisitView, WatchVisit};
use rebound_core::replica::Request;
use rebound_core::reply::Reply;
use rebound_core::state::visits::{OpenVisit, TODAY_LABEL, VISIT_LABEL, VisitCommand, VisitState};
use rebound_core::types::{RequestId, SECOND};
use rebound_core::version::{VISITS, WEB};
use rebound_core::write::Write as _;

use crate::limits::{ask, ask_as, job, taken};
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
