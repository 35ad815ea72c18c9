//! Urgent slow photos find room on a worker that is busy with quick ones. A worker may hold many quick photos but only
//! a few slow ones, so it gets no more quick ones while slow ones wait.

use super::*;
use crate::leader::pace::Pace;
use crate::types::MILLISECOND;

fn open(log: &mut Log, recogniser: &str, photos: usize, priority: u8) -> JobId {
    let open = Open {
        priority,
        spec: Spec {
            recogniser: recogniser.into(),
            ..Spec::default()
        },
        photos: vec!["file:///p"; photos].into_iter().collect(),
        close: true,
        ..Open::default()
    };
    match log.apply(Command::Open(Box::new(open))) {
        Reply::Opened { job, .. } => job,
        reply => panic!("{reply:?}"),
    }
}

#[test]
fn urgent_slow_photos_find_room_on_a_worker_that_is_busy_with_quick_ones() {
    let mut log = log();
    let recogniser = |name: &str| Recogniser {
        name: name.into(),
        digest: Vec::new(),
        concurrency: 0,
        resources: Default::default(),
        inputs: None,
    };
    let joined = log.apply(Command::WorkerJoined(Box::new(Join {
        name: "w".into(),
        nonce: 1,
        slots: 8,
        resources: Resources::default(),
        pool: Pool::default(),
        recognisers: vec![recogniser("quick"), recogniser("slow")],
        version: String::new(),
        up: 0,
        platform: None,
    })));
    let Reply::Joined { worker } = joined else {
        panic!("{joined:?}")
    };
    // Slow photos that are less urgent do not limit the quick ones.
    open(&mut log, "slow", 8, 0);
    let quick = open(&mut log, "quick", 1_000, 50);
    let mut pace = Pace {
        answer: 5 * MILLISECOND,
        fetch: 100 * MILLISECOND,
        ..Pace::default()
    };
    let spec_of = |log: &Log, job: JobId| log.state.jobs.get(job).expect("it is there").1.spec;
    pace.service.insert(spec_of(&log, quick), 20 * MILLISECOND);
    let give = |log: &mut Log, pace: &Pace| -> Vec<JobId> {
        let known = |_| {
            Some(WorkerInfo {
                pace: Some(pace),
                ..WorkerInfo::default()
            })
        };
        let limits = PlacementLimits::default();
        let seen = observe(
            &log.state,
            log.at,
            &limits,
            ObserveFor::Assign,
            &[],
            &log.failed,
            known,
        );
        let plan = plan(&limits, &seen);
        let jobs = plan.assign.iter().map(|piece| piece.job).collect();
        log.apply(Command::ApplyPlan(plan));
        jobs
    };
    give(&mut log, &pace);
    let held = log.state.runs.held_by(worker);
    assert!(held > 30, "{held} quick photos are fetched ahead");
    let slow = open(&mut log, "slow", 8, 100);
    pace.service.insert(spec_of(&log, slow), 2 * SECOND);
    let ended = (0..held).find(|_| {
        let (key, run) = log.state.runs.of_worker(worker)[0];
        let report = report(key.job, run.first, run.fence, None);
        let results = vec![report];
        log.apply(Command::RecordResults { worker, results });
        give(&mut log, &pace).contains(&slow)
    });
    assert!(
        ended.is_some(),
        "all quick photos that were held have ended before"
    );
}

#[test]
fn photos_that_wait_for_their_source_keep_no_others_away() {
    let mut log = log();
    let memory = Resources {
        memory_mib: 100,
        ..Resources::default()
    };
    let joined = log.apply(Command::WorkerJoined(Box::new(Join {
        name: "w".into(),
        nonce: 1,
        slots: 1,
        resources: memory,
        pool: Pool::default(),
        recognisers: vec![Recogniser {
            name: "shelf".into(),
            digest: Vec::new(),
            concurrency: 0,
            resources: Default::default(),
            inputs: None,
        }],
        version: String::new(),
        up: 0,
        platform: None,
    })));
    let Reply::Joined { worker } = joined else {
        panic!("{joined:?}")
    };
    let mut open = |photos: usize, priority: u8| {
        let open = Open {
            priority,
            spec: Spec {
                recogniser: "shelf".into(),
                resources: memory,
                ..Spec::default()
            },
            photos: vec!["https://a.example/p"; photos].into_iter().collect(),
            close: true,
            ..Open::default()
        };
        match log.apply(Command::Open(Box::new(open))) {
            Reply::Opened { job, .. } => job,
            reply => panic!("{reply:?}"),
        }
    };
    let (busy, healthy) = (open(1_000, 100), open(5, 0));
    let held = |log: &Log, job| log.state.jobs.get(job).expect("it is there").1.assigned;
    let mut cursors = Cursors::default();
    for _ in 0..100 {
        let known = |_| {
            Some(WorkerInfo {
                cursors: Some(&cursors),
                ..WorkerInfo::default()
            })
        };
        let (limits, purpose) = (PlacementLimits::default(), ObserveFor::Reassign);
        let seen = observe(&log.state, log.at, &limits, purpose, &[], &log.failed, known);
        log.apply(Command::ApplyPlan(plan(&limits, &seen)));
        cursors.delayed = [(busy, held(&log, busy) as u32)].into();
    }
    assert_eq!((held(&log, busy), held(&log, healthy)), (64, 2));
    assert_eq!(log.state.runs.held_by(worker), 66);
}
