//! Scripted tests: a full spool, a lost leader, leaving, and new streams.

use super::*;
use crate::machine::SavedSession;

#[test]
fn a_full_spool_takes_no_new_work_until_there_is_room() {
    let mut agent = Agent::with(
        Config {
            spool_max_results: 2,
            ..config(1)
        },
        Vec::new(),
    );
    agent.input(Input::Connected);
    agent.input(welcome("blue", 3, 5));
    agent.does(
        desired(5, 10, vec![run(1, 0, 4, 9, 1)], vec![spec(1, "noop", 0)]),
        &["start 1/0@9 in 0"],
    );
    agent.does(Input::Disconnected, &[]);
    assert_eq!(
        agent.finished(key(1, 0, 9)),
        ["spool 1/0@9 ok", "start 1/1@9 in 0"]
    );
    assert_eq!(agent.finished(key(1, 1, 9)), ["spool 1/1@9 ok"]);
    agent.input(Input::Connected);
    agent.does(
        welcome("blue", 3, 5),
        &["report 1/0@9 1/1@9", "beat g10 run 0 spool 2 full 1@9<2"],
    );
    agent.does(
        answer(v1::Verdict::Recorded, &[key(1, 1, 9)]),
        &["unspool 1/1@9", "start 1/2@9 in 0"],
    );
}

#[test]
fn an_orphan_finishes_what_runs_and_starts_nothing_new() {
    let mut agent = Agent::joined(1);
    agent.input(desired(5, 10, vec![run(1, 0, 3, 9, 1)], vec![spec(1, "noop", 0)]));
    agent.does(Input::Disconnected, &[]);
    agent.pass(69 * SECOND);
    assert_eq!(
        agent.finished(key(1, 0, 9)),
        ["spool 1/0@9 ok", "start 1/1@9 in 0"]
    );
    agent.pass(SECOND);
    agent.does(Input::Tick, &[]);
    assert!(agent.machine.is_orphaned());
    assert_eq!(agent.finished(key(1, 1, 9)), ["spool 1/1@9 ok"]);
    agent.does(Input::Connected, &["hello blue/3"]);
    agent.does(
        welcome("blue", 3, 6),
        &[
            "start 1/2@9 in 0",
            "report 1/0@9 1/1@9",
            "beat g10 run 1 spool 2 1@9<3",
        ],
    );
}

#[test]
fn a_silent_stream_is_given_up() {
    let mut agent = Agent::joined(1);
    agent.pass(3 * SECOND - 1);
    agent.does(Input::Tick, &["beat g0 run 0 spool 0"]);
    agent.pass(1);
    agent.does(Input::Tick, &["disconnect"]);
    agent.does(Input::Tick, &[]);
}

#[test]
fn leaving_hands_back_what_is_not_started_and_ends_when_all_is_answered() {
    let mut agent = Agent::joined(1);
    agent.input(desired(
        5,
        10,
        vec![run(1, 0, 3, 9, 2)],
        vec![spec(2, "shelf", 1000)],
    ));
    agent.fetched(key(1, 0, 9));
    agent.does(
        Input::Leave {
            why: "SIGTERM".to_string(),
        },
        &[
            "leaving",
            "forget 1/1@9",
            "spool 1/1@9 released",
            "spool 1/2@9 released",
            "report 1/1@9 1/2@9",
        ],
    );
    agent.does(
        answer(v1::Verdict::Recorded, &[key(1, 1, 9), key(1, 2, 9)]),
        &["unspool 1/1@9 1/2@9"],
    );
    // A leaving worker hands newly assigned tasks back at once.
    agent.does(
        desired(5, 11, vec![again(1, 0, 1, 9, 2), run(7, 0, 1, 10, 2)], vec![]),
        &["spool 7/0@10 released", "report 7/0@10"],
    );
    assert_eq!(agent.finished(key(1, 0, 9)), ["spool 1/0@9 ok"]);
    agent.does(
        answer(v1::Verdict::Recorded, &[key(7, 0, 10)]),
        &["unspool 7/0@10", "report 1/0@9"],
    );
    agent.does(
        answer(v1::Verdict::Recorded, &[key(1, 0, 9)]),
        &["unspool 1/0@9", "leaving empty", "exit"],
    );
    assert!(agent.machine.is_finished());
    agent.does(Input::Tick, &[]);
}

#[test]
fn leaving_ends_by_its_deadlines_or_when_asked_twice_and_keeps_the_spool() {
    let working = || {
        let mut agent = Agent::joined(1);
        agent.input(desired(5, 10, vec![run(1, 0, 1, 9, 1)], vec![spec(1, "noop", 0)]));
        agent.does(
            Input::Leave {
                why: "notice".to_string(),
            },
            &["leaving"],
        );
        agent
    };
    let mut agent = working();
    agent.does(
        Input::Leave {
            why: "again".to_string(),
        },
        &["exit"],
    );

    let mut agent = working();
    let seen = agent.calm(LEAVE_WORK_US);
    assert_eq!(seen.last().map(String::as_str), Some("exit"));

    let mut agent = working();
    agent.does(Input::Disconnected, &[]);
    agent.finished(key(1, 0, 9));
    assert_eq!(agent.machine.wake_at(), agent.now_us + LEAVE_ANSWERS_US);
    agent.pass(LEAVE_ANSWERS_US);
    agent.does(Input::Tick, &["exit"]);
    assert_eq!(agent.machine.spooled(), 1);
}

/// A desired set with one task, which the worker already holds. `drain` says whether the cluster drains the worker.
fn drained(generation: u64, drain: bool) -> Input {
    let Input::Server(mut message) = desired(5, generation, vec![again(1, 0, 1, 9, 1)], vec![]) else {
        unreachable!("it is a server's message");
    };
    if let Some(Heard::Desired(desired)) = &mut message.body {
        desired.drain = drain;
    }
    Input::Server(message)
}

#[test]
fn one_that_is_drained_finishes_what_runs_however_long() {
    let mut agent = Agent::joined(1);
    agent.input(desired(5, 10, vec![run(1, 0, 1, 9, 1)], vec![spec(1, "noop", 0)]));
    agent.does(drained(11, true), &["leaving"]);
    let seen = agent.calm(3 * LEAVE_WORK_US);
    assert!(seen.iter().all(|word| word.starts_with("beat ")), "{seen:?}");
    // SIGTERM sets a time limit: whoever sends it will soon kill the process.
    let why = "SIGTERM".to_string();
    agent.does(Input::Leave { why }, &["leaving"]);
    let seen = agent.calm(LEAVE_WORK_US);
    assert_eq!(seen.last().map(String::as_str), Some("exit"));
}

#[test]
fn one_whose_drain_is_taken_back_stays_unless_it_was_told_to_end() {
    for told_to_end in [false, true] {
        let mut agent = Agent::joined(1);
        agent.input(desired(5, 10, vec![run(1, 0, 1, 9, 1)], vec![spec(1, "noop", 0)]));
        agent.does(drained(11, true), &["leaving"]);
        if told_to_end {
            let why = "SIGTERM".to_string();
            agent.does(Input::Leave { why }, &["leaving"]);
        }
        agent.does(drained(12, false), &[]);
        agent.finished(key(1, 0, 9));
        agent.does(
            answer(v1::Verdict::Recorded, &[key(1, 0, 9)]),
            if told_to_end {
                &["unspool 1/0@9", "leaving empty", "exit"]
            } else {
                &["unspool 1/0@9"]
            },
        );
        let next = desired(5, 13, vec![run(2, 0, 1, 10, 1)], vec![]);
        let starts = agent.input(next).iter().any(|word| word.starts_with("start 2/0"));
        assert_eq!(starts, !told_to_end);
    }
}

#[test]
fn one_whose_machine_will_be_taken_back_finishes_what_fits_and_hands_back_the_rest() {
    let mut agent = Agent::joined(2);
    agent.input(desired(5, 10, vec![run(1, 0, 3, 9, 1)], vec![spec(1, "noop", 0)]));
    agent.does(
        Input::InterruptionNotice {
            within_us: 120_000_000,
        },
        &["noticed 120 s", "leaving", "spool 1/2@9 released", "report 1/2@9"],
    );
    // A second interruption notice with the same deadline changes nothing.
    agent.does(
        Input::InterruptionNotice {
            within_us: 120_000_000,
        },
        &[],
    );
    agent.does(answer(v1::Verdict::Recorded, &[key(1, 2, 9)]), &["unspool 1/2@9"]);
    assert_eq!(agent.finished(key(1, 0, 9)), ["spool 1/0@9 ok", "report 1/0@9"]);
    agent.does(answer(v1::Verdict::Recorded, &[key(1, 0, 9)]), &["unspool 1/0@9"]);
    // Task 1 does not finish in time before the machine is taken back, so its attempt is stopped.
    let seen = agent.calm(120_000_000 - NOTICE_MARGIN_US);
    let seen: Vec<&str> = seen.iter().map(String::as_str).collect();
    let at = seen.iter().position(|word| *word == "stop 1/1@9 in 1");
    assert_eq!(
        at.map(|at| &seen[at..at + 3]),
        Some(&["stop 1/1@9 in 1", "spool 1/1@9 released", "report 1/1@9"][..]),
        "{seen:?}"
    );
    assert_eq!(agent.finished(key(1, 1, 9)), [""; 0], "it counts for nothing");
    agent.does(
        answer(v1::Verdict::Recorded, &[key(1, 1, 9)]),
        &["unspool 1/1@9", "leaving empty", "exit"],
    );
}

#[test]
fn one_whose_machine_will_be_taken_back_and_is_told_to_end_gets_time_for_what_runs() {
    let told = || Input::Leave {
        why: "SIGTERM".to_string(),
    };
    let noticed = || {
        let mut agent = Agent::joined(1);
        agent.input(desired(5, 10, vec![run(1, 0, 1, 9, 1)], vec![spec(1, "noop", 0)]));
        agent.input(Input::InterruptionNotice {
            within_us: 120_000_000,
        });
        agent.does(told(), &[]);
        agent
    };
    let mut agent = noticed();
    assert_eq!(agent.finished(key(1, 0, 9)), ["spool 1/0@9 ok", "report 1/0@9"]);
    agent.does(
        answer(v1::Verdict::Recorded, &[key(1, 0, 9)]),
        &["unspool 1/0@9", "leaving empty", "exit"],
    );
    noticed().does(told(), &["exit"]);
}

#[test]
fn a_suspect_is_handed_back_when_its_recogniser_has_ended() {
    let mut agent = Agent::joined(1);
    let suspect = v1::Run {
        alone: true,
        ..run(1, 0, 1, 9, 1)
    };
    agent.input(desired(5, 10, vec![suspect], vec![spec(1, "noop", 0)]));
    agent.does(
        Input::InterruptionNotice {
            within_us: NOTICE_MARGIN_US + SECOND,
        },
        &["noticed 16 s", "leaving"],
    );
    agent.pass(SECOND);
    agent.does(Input::Tick, &["stop 1/0@9 in 0", "beat g10 run 1 spool 0"]);
    assert_eq!(
        agent.finished(key(1, 0, 9)),
        ["spool 1/0@9 released", "report 1/0@9"]
    );
}

#[test]
fn one_whose_machine_is_at_risk_says_so_and_works_on() {
    let mut agent = Agent::joined(1);
    agent.input(desired(5, 10, vec![run(1, 0, 2, 9, 1)], vec![spec(1, "noop", 0)]));
    agent.does(Input::AtRisk, &["beat g10 run 1 spool 0 at risk 1@9<1"]);
    assert_eq!(
        agent.finished(key(1, 0, 9)),
        ["spool 1/0@9 ok", "start 1/1@9 in 0", "report 1/0@9"]
    );
    // The agent also tells the next leader that the machine may be taken back.
    agent.input(Input::Connected);
    agent.does(
        welcome("blue", 3, 6),
        &["report 1/0@9", "beat g10 run 1 spool 1 at risk 1@9<2"],
    );
}

#[test]
fn a_process_after_a_crash_goes_on_with_the_session_while_results_wait() {
    let mut agent = Agent::joined(1);
    agent.input(desired(5, 10, vec![run(1, 0, 2, 9, 1)], vec![spec(1, "noop", 0)]));
    agent.finished(key(1, 0, 9));
    let spooled: Vec<Spooled> = agent.machine.spooled_results().cloned().collect();
    assert_eq!(spooled.len(), 1);
    let kept = agent.machine.saved_session().unwrap();
    let start = |kept: &SavedSession, spooled: &[Spooled]| {
        let config = Config {
            boot_nonce: 8,
            ..config(1)
        };
        let machine = Machine::new(config, spooled.to_vec()).resume(kept.clone());
        Agent {
            machine,
            now_us: SECOND,
        }
    };
    let mut after = start(&kept, &spooled);
    after.does(Input::Connected, &["hello blue/3"]);
    after.does(welcome("blue", 3, 5), &["report 1/0@9", "beat g0 run 0 spool 1"]);
    after.does(
        desired(5, 10, vec![run(1, 0, 2, 9, 1)], vec![spec(1, "noop", 0)]),
        &["start 1/1@9 in 0"],
    );
    let again = after.machine.saved_session().unwrap();
    assert_eq!((again.boot_nonce, again.ends), (7, true));
    // A session is resumed only once. Otherwise a photo that crashes the agent would be retried forever.
    start(&again, &spooled).does(Input::Connected, &["hello /0"]);
    // If the spool has no results to deliver, the worker starts a new session instead of resuming the saved one.
    start(&kept, &[]).does(Input::Connected, &["hello /0"]);
    let other = SavedSession {
        offer: "another version".to_owned(),
        ..kept
    };
    start(&other, &spooled).does(Input::Connected, &["hello /0"]);
    // After SIGTERM the cluster drains the worker, so the next process must join again.
    agent.input(Input::Leave {
        why: "SIGTERM".into(),
    });
    let told = agent.machine.saved_session().unwrap();
    start(&told, &spooled).does(Input::Connected, &["hello /0"]);
}

#[test]
fn one_that_is_drained_waits_for_the_answers_to_its_last_results() {
    let mut agent = Agent::joined(1);
    agent.input(desired(5, 10, vec![run(1, 0, 1, 9, 1)], vec![spec(1, "noop", 0)]));
    agent.does(drained(11, true), &["leaving"]);
    agent.input(Input::Disconnected);
    agent.finished(key(1, 0, 9));
    agent.pass(10 * LEAVE_ANSWERS_US);
    agent.does(Input::Tick, &[]);
    agent.input(Input::Connected);
    agent.input(welcome("blue", 3, 6));
    let seen = agent.input(answer(v1::Verdict::Recorded, &[key(1, 0, 9)]));
    assert_eq!(seen.last().map(String::as_str), Some("exit"), "{seen:?}");
}

#[test]
fn leaving_before_any_session_ends_at_once() {
    Agent::new(1).does(
        Input::Leave {
            why: "SIGTERM".to_string(),
        },
        &["exit"],
    );
}

#[test]
fn specs_of_an_earlier_stream_stay_while_their_work_does() {
    let mut agent = Agent::joined(1);
    agent.input(desired(
        5,
        10,
        vec![run(1, 0, 2, 9, 1)],
        vec![spec(1, "noop", 0), spec(2, "noop", 0)],
    ));
    agent.does(Input::Connected, &["hello blue/3"]);
    agent.does(welcome("blue", 3, 5), &["beat g10 run 1 spool 0 1@9<1"]);
    assert_eq!(
        agent.finished(key(1, 0, 9)),
        ["spool 1/0@9 ok", "start 1/1@9 in 0", "report 1/0@9"]
    );
    agent.does(desired(5, 11, vec![run(3, 0, 1, 11, 2)], vec![]), &["disconnect"]);
}
