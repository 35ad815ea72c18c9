//! Scripted tests of running tasks: their resources, their outcomes, and what the agent reports about them.

use super::*;

#[test]
fn a_recogniser_that_is_not_here_and_a_result_that_is_too_large_are_failures() {
    let mut agent = Agent::joined(1);
    agent.does(
        desired(
            5,
            10,
            vec![run(1, 0, 1, 9, 2)],
            vec![spec(2, "poetry@00ff", 1000)],
        ),
        &["spool 1/0@9 recogniser", "report 1/0@9"],
    );
    agent.does(answer(v1::Verdict::Recorded, &[key(1, 0, 9)]), &["unspool 1/0@9"]);
    agent.does(
        desired(
            5,
            10,
            vec![run(3, 0, 1, 9, 3), run(4, 0, 1, 9, 4)],
            vec![spec(3, "shelf@ab12", 0), spec(4, "shelf@AB13", 0)],
        ),
        &["fetch 3/0@9"],
    );
    agent.does(
        Input::Fetched {
            task: key(3, 0, 9),
            outcome: Err(Failure::new(v1::Cause::Fetch, "gone")),
        },
        &[
            "spool 3/0@9 fetch",
            "spool 4/0@9 recogniser",
            "report 3/0@9 4/0@9",
        ],
    );
    agent.does(
        answer(v1::Verdict::Recorded, &[key(3, 0, 9), key(4, 0, 9)]),
        &["unspool 3/0@9 4/0@9"],
    );
    agent.does(
        desired(5, 11, vec![run(2, 0, 2, 10, 1)], vec![spec(1, "noop", 0)]),
        &["start 2/0@10 in 0"],
    );
    let at_limit = Bytes::from(vec![b'x'; DEFAULT_RESULT_BYTES]);
    let over = Bytes::from(vec![b'x'; DEFAULT_RESULT_BYTES + 1]);
    agent.does(
        Input::Finished {
            task: key(2, 0, 10),
            outcome: Ok(at_limit),
            notes: Default::default(),
        },
        &["spool 2/0@10 ok", "start 2/1@10 in 0", "report 2/0@10"],
    );
    agent.does(
        Input::Finished {
            task: key(2, 1, 10),
            outcome: Ok(over),
            notes: Default::default(),
        },
        &["spool 2/1@10 resulttoolarge"],
    );
}

#[test]
fn photos_share_the_machine_as_far_as_its_resources_go() {
    let mut agent = Agent::joined(4);
    let specs = vec![
        spec(1, "noop", 3000),
        spec(2, "noop", 1000),
        spec(3, "noop", 9000),
    ];
    let runs = vec![
        run(1, 0, 1, 9, 1),
        run(2, 0, 1, 9, 2),
        run(3, 0, 1, 9, 3),
        run(4, 0, 1, 9, 2),
    ];
    // The third photo needs more resources than the machine has. It runs alone, and no later photo starts before it.
    agent.does(
        desired(5, 10, runs, specs),
        &["start 1/0@9 in 0", "start 2/0@9 in 1"],
    );
    assert_eq!(agent.finished(key(1, 0, 9)), ["spool 1/0@9 ok", "report 1/0@9"]);
    assert_eq!(
        agent.finished(key(2, 0, 9)),
        ["spool 2/0@9 ok", "start 3/0@9 in 0"]
    );
    assert_eq!(
        agent.finished(key(3, 0, 9)),
        ["spool 3/0@9 ok", "start 4/0@9 in 0"]
    );
}

#[test]
fn photos_are_said_once_on_a_stream_and_kept_while_they_are_wanted() {
    let mut agent = Agent::joined(1);
    agent.does(
        desired(5, 10, vec![run(1, 0, 6, 9, 2)], vec![spec(2, "shelf", 1000)]),
        &["fetch 1/0@9"],
    );
    agent.fetched(key(1, 0, 9));
    agent.fetched(key(1, 1, 9));
    // The next desired set has the tasks 0, 1, 4 and 5 of the run, but no longer 2 and 3.
    agent.does(
        desired(5, 11, vec![again(1, 4, 2, 9, 2), again(1, 0, 2, 9, 2)], vec![]),
        &[],
    );
    let now = Now {
        mono_us: agent.now_us,
        wall_us: 0,
    };
    let outcome = Ok(Bytes::new());
    let finished = |task| Input::Finished {
        task,
        outcome: outcome.clone(),
        notes: Default::default(),
    };
    let actions = agent.machine.handle(now, finished(key(1, 0, 9)));
    let uri = |action: &Action| match action {
        Action::Start { uri, .. } | Action::Fetch { uri, .. } => Some(uri.to_string()),
        _ => None,
    };
    let uris: Vec<String> = actions.iter().filter_map(uri).collect();
    assert_eq!(uris, ["file:///1/1", "file:///1/4"]);
    // The agent dropped the URIs of tasks 2 and 3 when they left the desired set. So a run that assigns them again
    // without their URIs is invalid.
    agent.does(
        desired(5, 12, vec![again(1, 0, 6, 9, 2)], vec![]),
        &["disconnect"],
    );
}

#[test]
fn what_waits_together_is_taken_together() {
    let mut agent = Agent::joined(3);
    let specs = vec![spec(1, "noop", 0)];
    agent.input(desired(5, 10, vec![run(1, 0, 6, 9, 1)], specs));
    let now = Now {
        mono_us: agent.now_us,
        wall_us: 0,
    };
    let finished = (0..3).map(|task| Input::Finished {
        task: key(1, task, 9),
        outcome: Ok(Bytes::new()),
        notes: Default::default(),
    });
    let actions = agent.machine.handle_all(now, finished);
    agent.machine.check();
    let words: Vec<String> = actions.iter().map(word).collect();
    assert_eq!(
        words,
        [
            "spool 1/0@9 ok",
            "spool 1/1@9 ok",
            "spool 1/2@9 ok",
            "start 1/3@9 in 0",
            "start 1/4@9 in 1",
            "start 1/5@9 in 2",
            "report 1/0@9 1/1@9 1/2@9"
        ]
    );
}

#[test]
fn a_suspect_runs_only_while_a_leader_is_heard() {
    let mut agent = Agent::joined(2);
    let alone = v1::Run {
        alone: true,
        ..run(1, 0, 1, 9, 2)
    };
    let runs = vec![alone, run(1, 1, 1, 9, 2)];
    agent.does(
        desired(5, 10, runs, vec![spec(2, "shelf", 1000)]),
        &["fetch 1/0@9", "fetch 1/1@9"],
    );
    agent.fetched(key(1, 0, 9));
    agent.fetched(key(1, 1, 9));
    agent.does(Input::Disconnected, &[]);
    assert_eq!(agent.machine.wake_at(), agent.now_us + SUSPECT_SILENCE_US);
    agent.pass(SUSPECT_SILENCE_US);
    agent.does(Input::Tick, &["stop 1/0@9 in 0", "fetch 1/0@9"]);
    assert_eq!(
        agent.finished(key(1, 0, 9)),
        [""; 0],
        "what was stopped gives no result"
    );
    // The stopped task's photo may be fetched again, but the task must not start before a leader is heard.
    assert_eq!(agent.fetched(key(1, 0, 9)), [""; 0]);
    agent.does(Input::Connected, &["hello blue/3"]);
    agent.does(
        welcome("blue", 3, 6),
        &["start 1/0@9 in 0", "beat g10 run 2 spool 0 1@9<1 1@9<2"],
    );
}

#[test]
fn results_may_be_as_long_as_the_cluster_says() {
    let long = |bytes| Ok(Bytes::from(vec![b'x'; bytes]));
    for (said, limit) in [
        (0, 16_384),
        (100, 16_384),
        (40_000, 40_000),
        (65_536, 65_536),
        (u32::MAX, 65_536),
    ] {
        let mut agent = Agent::new(1);
        agent.does(Input::Connected, &["hello /0"]);
        agent.does(welcome_with("blue", 3, 5, said), &["beat g0 run 0 spool 0"]);
        let runs = vec![run(1, 0, 2, 9, 1)];
        agent.does(
            desired(5, 10, runs, vec![spec(1, "noop", 0)]),
            &["start 1/0@9 in 0"],
        );
        let fits = Input::Finished {
            task: key(1, 0, 9),
            outcome: long(limit),
            notes: Default::default(),
        };
        agent.does(fits, &["spool 1/0@9 ok", "start 1/1@9 in 0", "report 1/0@9"]);
        let too_long = Input::Finished {
            task: key(1, 1, 9),
            outcome: long(limit + 1),
            notes: Default::default(),
        };
        agent.does(too_long, &["spool 1/1@9 resulttoolarge"]);
    }
}

#[test]
fn a_delayed_photo_is_passed_and_starts_when_it_has_arrived() {
    let mut agent = Agent::joined(1);
    let runs = vec![run(1, 0, 2, 9, 2), run(2, 0, 1, 9, 2)];
    agent.does(
        desired(5, 10, runs, vec![spec(2, "shelf", 1000)]),
        &["fetch 1/0@9"],
    );
    agent.does(
        Input::Delayed { task: key(1, 0, 9) },
        &["fetch 1/1@9", "beat g10 run 0 spool 0"],
    );
    assert_eq!(agent.machine.work.delayed(), [(1, 1)].into());
    assert_eq!(agent.fetched(key(1, 1, 9)), ["start 1/1@9 in 0", "fetch 2/0@9"]);
    assert_eq!(agent.fetched(key(2, 0, 9)), [""; 0]);
    assert_eq!(agent.fetched(key(1, 0, 9)), [""; 0]);
    assert_eq!(
        agent.finished(key(1, 1, 9)),
        ["spool 1/1@9 ok", "start 1/0@9 in 0", "report 1/1@9"]
    );
}

#[test]
fn a_long_result_is_compressed_only_for_a_cluster_that_accepts_that() {
    for (accepts_compressed, bytes, compressed) in
        [(true, 1_000, true), (true, 100, false), (false, 1_000, false)]
    {
        let mut agent = Agent::new(1);
        agent.input(Input::Connected);
        agent.input(message(Heard::Welcome(v1::Welcome {
            cluster: "blue".into(),
            worker: 3,
            term: 5,
            protocol: 1,
            accepts_compressed,
            ..v1::Welcome::default()
        })));
        agent.input(desired(
            5,
            10,
            vec![run(1, 0, 1, 9, 2)],
            vec![spec(2, "shelf", 1000)],
        ));
        agent.fetched(key(1, 0, 9));
        let output = Bytes::from(vec![b'x'; bytes]);
        agent.input(Input::Finished {
            task: key(1, 0, 9),
            outcome: Ok(output.clone()),
            notes: Default::default(),
        });
        let attempt = &agent.machine.spooled_results().next().unwrap().attempt;
        let stored = if compressed {
            rebound_proto::compression::compress(&output).unwrap()
        } else {
            output
        };
        assert_eq!((attempt.compressed, &attempt.output), (compressed, &stored));
    }
}

#[test]
fn a_run_that_overtakes_is_fetched_at_once_and_gets_the_next_slot() {
    let mut agent = Agent::joined(1);
    agent.input(desired(
        5,
        10,
        vec![run(1, 0, 2, 9, 2)],
        vec![spec(2, "shelf", 1000)],
    ));
    agent.fetched(key(1, 0, 9));
    agent.fetched(key(1, 1, 9));
    let runs = vec![run(2, 0, 2, 11, 2), again(1, 0, 2, 9, 2)];
    agent.does(desired(5, 11, runs, vec![]), &["fetch 2/0@11"]);
    agent.fetched(key(2, 0, 11));
    assert_eq!(
        agent.finished(key(1, 0, 9)),
        [
            "spool 1/0@9 ok",
            "start 2/0@11 in 0",
            "fetch 2/1@11",
            "report 1/0@9"
        ]
    );
}

#[test]
fn photos_of_a_server_share_a_slot_and_its_memory() {
    let mut agent = Agent::joined(2);
    let mut server = spec(2, "shelf", 0);
    (server.version, server.concurrency) = (Bytes::from_static(&[1; 32]), 3);
    server.resources.as_mut().unwrap().memory_mib = 3_000;
    agent.input(desired(5, 10, vec![run(1, 0, 5, 9, 2)], vec![server]));
    let starts = |actions: Vec<String>| {
        Vec::from_iter(actions.into_iter().filter(|action| action.starts_with("start")))
    };
    let first = starts((0..4).flat_map(|task| agent.fetched(key(1, task, 9))).collect());
    assert_eq!(
        first,
        ["start 1/0@9 in 0", "start 1/1@9 in 0", "start 1/2@9 in 0"]
    );
    assert_eq!(starts(agent.finished(key(1, 1, 9))), ["start 1/3@9 in 0"]);
}

#[test]
fn a_broken_photo_says_nothing_of_the_speed_but_one_that_takes_too_long_does() {
    for (cause, measured) in [(v1::Cause::Input, 0), (v1::Cause::Timeout, 20_000)] {
        let mut agent = Agent::joined(1);
        agent.input(desired(5, 10, vec![run(1, 0, 1, 9, 1)], vec![spec(1, "noop", 0)]));
        agent.pass(20_000);
        agent.input(Input::Finished {
            task: key(1, 0, 9),
            outcome: Err(Failure::new(cause, "no result")),
            notes: Default::default(),
        });
        assert_eq!(agent.machine.timings.service_us(1), measured, "{cause:?}");
    }
}

#[test]
fn results_of_a_bulk_job_wait_a_second_while_there_is_other_work() {
    let mut agent = Agent::joined(1);
    let specs = vec![
        v1::Spec {
            bulk: true,
            ..spec(1, "noop", 0)
        },
        spec(2, "noop", 0),
    ];
    agent.input(desired(
        5,
        10,
        vec![run(1, 0, 3, 9, 1), run(2, 0, 1, 9, 2), run(3, 0, 9, 9, 1)],
        specs,
    ));
    let reports = |actions: Vec<String>| {
        Vec::from_iter(actions.into_iter().filter(|action| action.starts_with("report")))
    };
    for task in 0..2 {
        assert_eq!(reports(agent.finished(key(1, task, 9))), [""; 0]);
    }
    assert_eq!(reports(agent.calm(SECOND)), ["report 1/0@9 1/1@9"]);
    agent.input(answer(v1::Verdict::Recorded, &[key(1, 0, 9), key(1, 1, 9)]));
    assert_eq!(reports(agent.finished(key(1, 2, 9))), [""; 0]);
    assert_eq!(
        reports(agent.finished(key(2, 0, 9))),
        ["report 1/2@9 2/0@9"],
        "a rep's result does not wait"
    );
}
