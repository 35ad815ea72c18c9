//! What users of one environment see does not depend on what other environments write. This holds for the ids of jobs,
//! workers, documents and certificates, and for the ids by which clients notice that a job has changed.

use bytes::Bytes;
use proptest::prelude::*;
use rebound_core::codec::client;
use rebound_core::command::{Command, Open, Part};
use rebound_core::limits::TICK;
use rebound_core::query::{JobFilter, ListJobs, ListWorkers};
use rebound_core::replica::{Request, WorkerMessage};
use rebound_core::state::access::{Purpose, Role, Subject};
use rebound_core::types::*;
use rebound_core::version::IDS;
use rebound_core::write::Write as _;
use rebound_proto::v1;

use crate::limits::{ask_as, job, seat, taken};
use crate::stage::Stage;
use crate::stage::workers::report;

/// The number of points in [`seen_by_north`] at which the environment `south` may open jobs.
const TIMES: usize = 8;
const CODE: [u8; 32] = [7; 32];

/// Environment `south` opens this many jobs. No worker can run them, so they do not delay the jobs of environment
/// `north`.
fn south_opens(stage: &mut Stage, jobs: usize) {
    for _ in 0..jobs {
        let asked = job(|open| open.spec.recogniser = "other".into());
        taken(ask_as(stage, "south", asked));
    }
}

/// Makes a fixed series of calls as environment `north`, in a cluster at this version. Returns the answers, without
/// their trace ids, which the callers choose. `others`: how many jobs the environment `south` opens before each call.
fn seen_by_north(version: u16, others: [usize; TIMES]) -> Vec<String> {
    let mut stage = Stage::new(1, |config| config.build.versions.newest = version);
    assert!(stage.elect());
    let mut others = others.into_iter();
    let mut seen: Vec<String> = Vec::new();
    let mut next = |stage: &mut Stage| {
        stage.advance(TICK);
        south_opens(stage, others.next().expect("as many as there are calls"));
        stage.advance(TICK);
    };

    next(&mut stage);
    seat(&mut stage, 1, 1);
    let mut jobs = Vec::new();
    for _ in 0..2 {
        next(&mut stage);
        let answer = ask_as(&mut stage, "north", job(|_| {})).expect("the job is taken");
        let opened = Open::output(answer).expect("it is an open");
        let wire = v1::OpenReply {
            trace_id: Bytes::new(),
            ..client::opened(&opened)
        };
        seen.push(format!("{wire:?}"));
        jobs.push(opened.job);
    }

    next(&mut stage);
    let fence = stage.workers["w"].fence(jobs[0], 0).expect("the worker has it");
    let done = WorkerMessage::Results {
        results: vec![report(jobs[0], 0, fence, None, 10)],
        running: 0,
        spooled: 1,
    };
    assert!(stage.speak("w", done));

    next(&mut stage);
    let list = ListJobs {
        before: JobId(0),
        limit: 0,
        filter: JobFilter::default(),
    };
    let answer = ask_as(&mut stage, "north", Request::read(list)).unwrap();
    let jobs = answer.into_output::<ListJobs>().unwrap().jobs;
    seen.extend(jobs.iter().map(|job| {
        let job = v1::Job {
            trace_id: Bytes::new(),
            ..client::job(job)
        };
        format!("{job:?}")
    }));
    let answer = ask_as(&mut stage, "north", Request::read(ListWorkers { own: true })).unwrap();
    let workers = answer.into_output::<ListWorkers>().unwrap();
    seen.extend(workers.iter().map(|one| format!("{} {}", one.id, one.assigned)));

    next(&mut stage);
    let part = Part {
        name: "catalogue".into(),
        after: 0,
        upload: 0,
        number: 0,
        content: "half".into(),
        finish: None,
    };
    let write = Request::command(Command::Document(Box::new(part))).expect("a client's command");
    seen.push(format!("{:?}", taken(ask_as(&mut stage, "north", write))));

    let user = Subject::user("north", "ada");
    let admin = |stage: &mut Stage, command| {
        taken(ask_as(
            stage,
            "home",
            Request::command(command).expect("a client's command"),
        ))
    };
    admin(
        &mut stage,
        Command::UserSet {
            environment: "north".into(),
            name: "ada".into(),
            role: Role::Reader,
        },
    );
    let code = Command::SecretAdd {
        hash: CODE,
        purpose: Purpose::Login(user),
        lasts: 3_600 * SECOND,
        uses: 2,
        authority: String::new(),
    };
    admin(&mut stage, code);
    for _ in 0..2 {
        next(&mut stage);
        let enrol = Command::Enrol {
            hash: Some(CODE),
            subject: None,
            until: None,
        };
        seen.push(format!("{:?}", admin(&mut stage, enrol)));
    }
    seen
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn answers_do_not_depend_on_other_environments(others: [u8; TIMES]) {
        let others = others.map(|jobs| usize::from(jobs % 32));
        prop_assert_eq!(seen_by_north(IDS, others), seen_by_north(IDS, [0; TIMES]));
    }
}

#[test]
fn before_the_upgrade_ids_are_positions_in_the_log() {
    let alone = seen_by_north(IDS - 1, [0; TIMES]);
    let beside = seen_by_north(IDS - 1, [1; TIMES]);
    assert!(alone.iter().zip(&beside).all(|(alone, beside)| alone != beside));
}

/// The leader can give the photos of new jobs to workers in the next log entry, before the entries that open the jobs
/// are committed.
#[test]
fn the_leader_knows_the_ids_of_jobs_before_they_are_there() {
    let mut stage = Stage::new(3, |config| config.build.versions.newest = IDS);
    assert!(stage.elect());
    stage.advance(SECOND);
    let leader = stage.leader().expect("somebody leads");
    seat(&mut stage, leader, 4);
    taken(ask_as(&mut stage, "north", job(|_| {})));
    let status = |stage: &Stage| stage.replica(leader).expect("it leads").status();
    stage.held = true;
    for key in [1, 2] {
        stage.ask(leader, "", "north", 0, job(|open| open.key = vec![key]));
    }
    stage.settle();
    let last = status(&stage).last;
    assert_eq!(
        last - status(&stage).applied,
        3,
        "two jobs, and who gets their photos"
    );
    stage.held = false;
    stage.settle();
    assert_eq!(status(&stage).applied, last, "no other plan was needed");
    let state = stage.replica(leader).expect("it leads").state();
    assert_eq!(state.environments.assigned(), 3);
}
