//! Jobs that set their own value of time: what it is worth to have a thousand photos one minute sooner.

use rebound_core::query::GetJob;
use rebound_core::replica::Request;
use rebound_core::reply::Reply;
use rebound_core::types::{JobId, MicroUsd};
use rebound_core::version::JOB_MINUTES;

use crate::limits::{ask, job, taken};
use crate::stage::Stage;

fn stage(version: u16) -> Stage {
    Stage::founded(1, |config| config.build.versions.newest = version)
}

/// A request to open a job. `minute`: what it is worth to have a thousand photos one minute sooner, in millionths of
/// USD.
fn valued(minute: u64) -> Request {
    job(|open| open.spec.minute = Some(MicroUsd(minute)))
}

#[test]
fn a_job_keeps_its_value_of_time_over_a_restart() {
    let mut stage = stage(JOB_MINUTES);
    let minute = |stage: &mut Stage, job: JobId| {
        let answer = ask(stage, Request::read(GetJob { job, seen: 0 })).unwrap();
        answer.into_output::<GetJob>().unwrap().spec.minute
    };
    let mut jobs = Vec::new();
    for asked in [valued(10_000), valued(0), job(|_| {})] {
        let Reply::Opened { job, .. } = taken(ask(&mut stage, asked)) else {
            panic!("a job is opened")
        };
        jobs.push(job);
    }
    stage.crash(1);
    stage.start(1);
    assert!(stage.elect());
    let kept = jobs.into_iter().map(|job| minute(&mut stage, job));
    assert_eq!(
        kept.collect::<Vec<_>>(),
        [Some(MicroUsd(10_000)), Some(MicroUsd(0)), None]
    );
}

#[test]
fn before_the_upgrade_such_a_job_is_refused() {
    let mut stage = stage(JOB_MINUTES - 1);
    let refused = ask(&mut stage, valued(10_000))
        .expect_err("the cluster is too old")
        .to_string();
    assert!(
        refused.contains("a job can say what time is worth from version 7 on"),
        "{refused}"
    );
    taken(ask(&mut stage, job(|_| {})));
}
