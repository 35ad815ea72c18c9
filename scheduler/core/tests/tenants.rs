//! A tenant's estimates, refusals and reasons to wait do not depend on whether other environments have work.

use std::assert_matches;

use rebound_core::command::Deadline;
use rebound_core::leader::{Cursors, Pace};
use rebound_core::limits::TICK;
use rebound_core::query::{GetJob, JobFilter, ListAllJobs, ListJobs};
use rebound_core::replica::{Request, WorkerMessage};
use rebound_core::reply::{Reply, RequestError};
use rebound_core::types::*;

use crate::harness::Run;
use crate::limits::{ask_as, job, seat, taken};
use crate::stage::Stage;

/// A request that opens a job with `count` photos and closes it. If `count` is 0, the job stays open.
fn photos(count: usize, deadline: Deadline) -> Request {
    job(|open| {
        open.photos = std::iter::repeat_n("s3://shelf/1.jpg", count).collect();
        (open.deadline, open.close) = (deadline, count > 0);
    })
}

/// Queues a job in environment `north`. Returns the job's expected completion time, and the refusal that `north` then
/// gets for a second, urgent job. Environment `south` has queued photos too if `south_is_busy` is set.
fn told(as_tenant: bool, south_is_busy: bool) -> (Option<Time>, RequestError) {
    let mut stage = Stage::new(1, |_| {});
    stage.tenants = as_tenant;
    assert!(stage.elect());
    stage.advance(TICK);
    seat(&mut stage, 1, 2);
    let Reply::Opened { job, .. } = taken(ask_as(&mut stage, "north", photos(12, Deadline::In(60 * SECOND))))
    else {
        panic!("the job is opened")
    };
    // `south` sends a request even if it is not busy, so that both cases make equally many requests: the jitter in a
    // refusal's retry delay depends on the request's number.
    let count = if south_is_busy { 100 } else { 0 };
    taken(ask_as(&mut stage, "south", photos(count, Deadline::None)));
    let get = |stage: &mut Stage| {
        let answer = ask_as(stage, "north", Request::read(GetJob { job, seen: 0 }));
        answer.expect("the job is known").into_output::<GetJob>().unwrap()
    };
    let view = get(&mut stage);
    let heartbeat = WorkerMessage::Heartbeat {
        running: 2,
        spooled: 0,
        spool_full: false,
        pace: Pace {
            service: [(view.job.spec, SECOND)].into(),
            ..Pace::default()
        },
        cursors: Cursors::default(),
        at_risk: false,
    };
    assert!(stage.speak("w", heartbeat));
    stage.advance(SECOND);
    let view = get(&mut stage);
    let view = if as_tenant { view.for_tenant() } else { view };
    let urgent = ask_as(&mut stage, "north", photos(4, Deadline::In(2 * SECOND)));
    (
        view.outlook.and_then(|outlook| outlook.expected_done),
        urgent.expect_err("it would be late"),
    )
}

#[test]
fn estimates_and_refusals_do_not_show_a_tenant_that_others_have_work() {
    let alone = told(true, false);
    assert_matches!(alone, (Some(_), RequestError::Overloaded { .. }));
    assert_eq!(told(true, true), alone);
    let (quiet, busy) = (told(false, false), told(false, true));
    assert!(
        busy.0 > quiet.0 && busy.1 != quiet.1,
        "admins get the better estimate"
    );
}

#[test]
fn the_reason_to_wait_does_not_show_a_tenant_the_machines_of_others() {
    const NONE: &str = "there is no worker";
    const BUSY: &str = "all workers are busy, or its photos wait for another attempt";
    let mut run = Run::new(|_| {});
    let [(south, _), (north, job)] = ["south", "north"].map(|name| {
        run.environment = name;
        let job = run.open(["s3://shelf/1.jpg"].into_iter().collect(), Deadline::None, true);
        (run.state.environments.find(name).unwrap(), job)
    });
    // The reason that `north` gets, and the reason that an admin gets.
    let reasons = |run: &Run| {
        let job = run.state.jobs.get_in(north, job).unwrap();
        [true, false].map(|for_tenant| run.state.waiting_for(job, for_tenant))
    };
    assert_eq!(reasons(&run), [NONE, NONE]);
    run.env = south;
    run.machines(1);
    assert_eq!(reasons(&run), [NONE, BUSY]);
    run.env = north;
    run.machines(1);
    assert_eq!(reasons(&run), [BUSY, BUSY]);
}

#[test]
fn only_the_list_of_all_jobs_shows_other_environments() {
    let mut stage = Stage::founded(1, |_| {});
    for environment in ["north", "south", "north"] {
        taken(ask_as(&mut stage, environment, photos(1, Deadline::None)));
    }
    let list = |before| ListJobs {
        before,
        limit: 2,
        filter: JobFilter::default(),
    };
    let mut page = |request| {
        let page = ask_as(&mut stage, "north", request)
            .unwrap()
            .into_output::<ListJobs>()
            .unwrap();
        let environments: Vec<String> = page.jobs.into_iter().map(|job| job.environment).collect();
        (environments.join(" "), page.next)
    };
    assert_eq!(page(Request::read(list(JobId(0)))), ("north north".into(), None));
    let (newest, next) = page(Request::read(ListAllJobs(list(JobId(0)))));
    assert_eq!(newest, "north south");
    assert_eq!(
        page(Request::stale(ListAllJobs(list(next.unwrap())))),
        ("north".into(), None)
    );
}
