//! Tests of log entries that are applied in another state, or at another time, than their leader expected.

use std::assert_matches;

use rebound_core::command::*;
use rebound_core::event::{Cause, Fact};
use rebound_core::plan::{Assign, AssignReason, Plan};
use rebound_core::records::{Row, RowsBuilder};
use rebound_core::reply::CommandError;
use rebound_core::state::State;
use rebound_core::types::*;
use rebound_core::version::RESUME;

fn apply(state: &mut State, command: Command) -> Vec<Fact> {
    apply_at(state, 1, command)
}

fn apply_at(state: &mut State, second: u64, command: Command) -> Vec<Fact> {
    let entry = entry(second, command);
    let applied = state.apply(state.applied() + 1, 1, Some(&entry));
    applied.events.into_iter().map(|event| event.fact).collect()
}

fn entry(second: u64, command: Command) -> Entry {
    Entry {
        version: command.since(),
        at: Time(second * SECOND),
        by: Caller {
            environment: "default".into(),
            actor: "ann".into(),
            from: String::new(),
        },
        trace: TraceId::default(),
        command,
    }
}

fn join() -> Command {
    Command::WorkerJoined(Box::new(Join {
        name: "w".into(),
        nonce: 1,
        slots: 4,
        resources: Resources::default(),
        pool: Pool::default(),
        recognisers: vec![Recogniser {
            name: "noop".into(),
            digest: Vec::new(),
            concurrency: 0,
            resources: Default::default(),
            inputs: None,
        }],
        version: "1".into(),
        up: 0,
        platform: None,
    }))
}

fn open(photos: u64, deadline: Deadline) -> Command {
    Command::Open(Box::new(Open {
        deadline,
        spec: Spec {
            recogniser: "noop".into(),
            ..Spec::default()
        },
        photos: (0..photos).map(|n| format!("file:///{n}")).collect(),
        close: true,
        ..Open::default()
    }))
}

fn give(first: u64, count: u64) -> Command {
    let reason = AssignReason::FreeSlot {
        rank: 0,
        candidates: 1,
    };
    let (worker, job) = (WorkerId(1), JobId(2));
    Command::ApplyPlan(Plan {
        assign: vec![Assign {
            worker,
            job,
            first,
            count,
            reason,
        }],
        ..Plan::default()
    })
}

#[test]
fn events_about_a_job_have_its_trace_id() {
    let mut state = State::new();
    apply(&mut state, join());
    let trace = TraceId([7; 16]);
    let open = Entry {
        trace,
        ..entry(1, open(2, Deadline::None))
    };
    let cancel = Command::Cancel { job: JobId(2) };
    for entry in [open, entry(1, give(0, 1)), entry(1, cancel)] {
        let events = state.apply(state.applied() + 1, 1, Some(&entry)).events;
        let about: Vec<TraceId> = events
            .iter()
            .filter(|event| event.job.is_some())
            .map(|event| event.trace)
            .collect();
        assert!(
            !about.is_empty() && about.iter().all(|one| *one == trace),
            "{events:?}"
        );
    }
}

#[test]
fn a_worker_that_drains_is_given_nothing_by_a_plan_from_before() {
    let mut state = State::new();
    apply(&mut state, join());
    apply(&mut state, open(2, Deadline::None));
    let given = apply(&mut state, give(0, 1));
    assert!(matches!(given[..], [Fact::RunAssigned { .. }]), "{given:?}");
    let worker = WorkerId(1);
    apply(&mut state, Command::WorkerDrain { worker });
    let dropped = apply(&mut state, give(1, 1));
    let why = "the worker takes no work";
    assert!(
        matches!(dropped[..], [Fact::PieceDropped { why: said, .. }] if said == why),
        "{dropped:?}"
    );
    assert_eq!(state.runs.held_by(worker), 1);
}

#[test]
fn a_worker_whose_drain_is_taken_back_is_given_work() {
    let mut state = State::new();
    apply(&mut state, join());
    apply(&mut state, open(2, Deadline::None));
    let worker = WorkerId(1);
    apply(&mut state, Command::WorkerDrain { worker });
    apply(&mut state, Command::FinalizeUpgrade { to: RESUME });
    let resumed = apply(&mut state, Command::WorkerResume { worker });
    assert_eq!(resumed, [Fact::WorkerResumed { worker }]);
    let given = apply(&mut state, give(0, 1));
    assert!(matches!(given[..], [Fact::RunAssigned { .. }]), "{given:?}");
    let again = apply(&mut state, Command::WorkerResume { worker });
    assert_eq!(again, [], "it is not drained");
    apply(&mut state, Command::WorkerLeft { worker });
    let late = entry(1, Command::WorkerResume { worker });
    let gone = state.apply(state.applied() + 1, 1, Some(&late)).reply;
    assert_matches!(gone, Err(CommandError::NotFound { what: "worker", .. }));
}

/// Results that miss the deadline may be applied before the log entry that marks their tasks as late. They count as
/// late at once, and only once.
#[test]
fn results_that_come_late_are_late_before_anybody_says_so() {
    let mut state = State::new();
    apply(&mut state, join());
    apply(&mut state, open(5, Deadline::In(10 * SECOND)));
    apply(&mut state, give(0, 5));
    let ended = |first: u64, count: u64| {
        let mut builder = RowsBuilder::default();
        for _ in 0..count {
            builder.push(Row {
                started: Time(1),
                ended: Time(2),
                output: b"x",
            });
        }
        let results = vec![TaskResults {
            job: JobId(2),
            first,
            fence: Fence(3),
            cause: None,
            rows: builder.finish(),
            logs: Vec::new(),
            is_excused: false,
            steps: Vec::new(),
            version: None,
        }];
        Command::RecordResults {
            worker: WorkerId(1),
            results,
        }
    };
    let late = |state: &State| state.jobs.get(JobId(2)).expect("just opened").1.late;
    apply_at(&mut state, 11, ended(0, 1));
    assert_eq!(late(&state), 0, "it came at the deadline");
    apply_at(&mut state, 12, ended(1, 3));
    assert_eq!(late(&state), 3);
    let appends = vec![(JobId(2), 0)];
    apply_at(&mut state, 13, Command::Overdue { appends });
    assert_eq!(late(&state), 4, "each counts once");
}

/// A leader decides by its own clock when a failed photo is tried again. If the retry is not yet due by the timestamps
/// of the log entries, the photo is not given to a worker.
#[test]
fn a_retry_is_not_given_before_it_is_due_by_the_entries_clock() {
    let mut state = State::new();
    apply(&mut state, join());
    apply(&mut state, open(1, Deadline::None));
    apply(&mut state, give(0, 1));
    let mut why = RowsBuilder::default();
    why.push(Row {
        started: Time(1),
        ended: Time(2),
        output: b"no answer",
    });
    let failed = Command::RecordResults {
        worker: WorkerId(1),
        results: vec![TaskResults {
            job: JobId(2),
            first: 0,
            fence: Fence(3),
            cause: Some(Cause::Recogniser),
            rows: why.finish(),
            logs: Vec::new(),
            is_excused: false,
            steps: Vec::new(),
            version: None,
        }],
    };
    apply_at(&mut state, 5, failed);
    assert_eq!(state.runs.held_by(WorkerId(1)), 0);
    let early = apply_at(&mut state, 5, give(0, 1));
    let why = "the tasks do not wait";
    assert!(
        matches!(early[..], [Fact::PieceDropped { why: said, .. }] if said == why),
        "{early:?}"
    );
    let due = apply_at(&mut state, 3_600, give(0, 1));
    assert!(matches!(due[..], [Fact::RunAssigned { .. }]), "{due:?}");
}
