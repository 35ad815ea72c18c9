//! Tests of spare machines, which are kept for bursts of work: they are stopped when idle, cost only their volume, and
//! start only within the caps.

use std::assert_matches;

use rebound_core::command::*;
use rebound_core::plan::{Release, ReleaseGrounds, Scale, Sizing, Start, StopSpare};
use rebound_core::policy::HOUR;
use rebound_core::policy::Spares;
use rebound_core::state::DecisionKind;
use rebound_core::state::MachineObservation;
use rebound_core::state::State;
use rebound_core::state::{EndReason, Spare, Termination};
use rebound_core::types::*;
use rebound_core::version::STARTS;

use crate::harness::*;

/// Price of a volume, in millionths of USD an hour.
const VOLUME: u64 = 1_000;

fn keeping() -> Run {
    let mut run = Run::new(|policy| {
        policy.spares = Some(Spares {
            recogniser: "noop".into(),
            photos: 100,
            within: 40 * SECOND,
            start: 20 * SECOND,
        });
        policy.billing.volume = MicroUsd(VOLUME);
    });
    run.market = Market::OnDemand;
    run
}

fn rest(run: &mut Run, id: &InstanceId) {
    let spare = StopSpare {
        machine: id.clone(),
        idle: SECOND,
    };
    run.apply(Command::Scale(Box::new(Scale {
        stop: vec![spare],
        ..Scale::default()
    })));
}

fn start(run: &mut Run, id: &InstanceId) {
    start_for(run, id, EnvId::default());
}

fn start_for(run: &mut Run, id: &InstanceId, env: EnvId) {
    let start = Start {
        machine: id.clone(),
        reason: Sizing {
            env,
            ..Sizing::default()
        },
    };
    run.apply(Command::Scale(Box::new(Scale {
        start: vec![start],
        ..Scale::default()
    })));
}

fn stops(run: &mut Run, id: &InstanceId) {
    rest(run, id);
    let (machine, at) = (id.clone(), run.at);
    run.apply(Command::MachinesObserved(vec![MachineObservation::Stopped {
        machine,
        at,
    }]));
}

fn spare(run: &Run, id: &InstanceId) -> Option<Spare> {
    run.state.machines.get(id).unwrap().spare
}

fn is_stopped(run: &Run, id: &InstanceId) -> bool {
    run.state.machines.get(id).unwrap().is_stopped()
}

#[test]
fn a_stopped_machine_costs_its_volume_and_counts_for_no_cap_until_it_starts() {
    let mut run = keeping();
    let id = run.machines(1).remove(0);
    run.pass(HOUR);
    rest(&mut run, &id);
    let counts = |run: &Run| (run.state.committed().instances, run.state.committed().vcpus);
    assert_eq!(spare(&run, &id), Some(Spare::Stopping(run.at)));
    assert_eq!(
        counts(&run),
        (1, 2),
        "it runs until the cloud says that it has stopped"
    );
    let (machine, at) = (id.clone(), run.at);
    run.apply(Command::MachinesObserved(vec![MachineObservation::Stopped {
        machine,
        at,
    }]));
    assert!(is_stopped(&run, &id) && counts(&run) == (0, 0));
    assert_eq!(run.state.machines.get(&id).unwrap().paid, PRICE + VOLUME);
    run.pass(2 * HOUR);
    assert_eq!(
        run.state.spent(run.at).1,
        PRICE + 3 * VOLUME,
        "what stands still is not in the books yet"
    );
    start(&mut run, &id);
    assert_matches!(spare(&run, &id), Some(Spare::Starting(..)));
    assert_eq!(counts(&run), (1, 2), "it is reserved before the call");
    // An outdated list from the cloud still shows the machine as running.
    let running = |machine: &InstanceId, since| MachineObservation::Running {
        machine: machine.clone(),
        since,
    };
    run.apply(Command::MachinesObserved(vec![running(&id, at)]));
    assert!(spare(&run, &id).is_some());
    run.pass(10 * SECOND);
    run.apply(Command::MachinesObserved(vec![running(&id, run.at)]));
    run.pass(10 * SECOND);
    run.join_again(&id);
    assert_eq!(spare(&run, &id), None);
    let pool = run.state.machines.get(&id).unwrap().pool.clone();
    let record = run.state.pools.get(&pool).unwrap();
    assert_eq!(record.restarted, [20 * SECOND]);
    assert_eq!(record.ready.len(), 1, "that of its first start");
    run.pass(HOUR);
    let gone = MachineObservation::Gone {
        machine: id.clone(),
        at: run.at,
        reclaimed: false,
    };
    run.apply(Command::MachinesObserved(vec![gone]));
    let machine = run.state.machines.get(&id).unwrap();
    // The machine ran for 2 h 10 s in total, and its volume existed for 4 h 20 s.
    let (ran, volume) = (2 * PRICE + PRICE / 360, 4 * VOLUME + VOLUME / 180);
    assert!(machine.paid.abs_diff(ran + volume) <= 8, "{}", machine.paid);
    let books: u64 = run.state.spend.hours().map(|(_, hour)| hour.money).sum();
    assert_eq!(books, machine.paid);
}

#[test]
fn one_with_work_is_not_stopped_and_one_that_stands_still_is_not_started_against_a_cap() {
    let mut run = keeping();
    let ids = run.machines(2);
    run.give(&ids[0], 3);
    rest(&mut run, &ids[0]);
    assert_eq!(
        spare(&run, &ids[0]),
        None,
        "it has got work since the plan was made"
    );
    stops(&mut run, &ids[1]);
    assert!(is_stopped(&run, &ids[1]));
    for change in [
        (|policy| policy.caps.instances = 1) as fn(&mut rebound_core::policy::BuyingPolicy),
        |policy| policy.caps.vcpus = 3,
        |policy| policy.caps.hour = 1,
    ] {
        let mut policy = run.state.control.get().policy;
        let before = policy.clone();
        change(&mut policy);
        run.steer(policy);
        start(&mut run, &ids[1]);
        assert!(is_stopped(&run, &ids[1]));
        run.steer(before);
    }
    run.apply(Command::Freeze {
        why: Some("look".into()),
    });
    start(&mut run, &ids[1]);
    assert!(is_stopped(&run, &ids[1]));
    let dropped = run
        .whats()
        .iter()
        .filter(|what| matches!(what, DecisionKind::Dropped { .. }))
        .count();
    assert_eq!(dropped, 4, "each is on record");
    run.apply(Command::Freeze { why: None });
    start(&mut run, &ids[1]);
    assert!(!is_stopped(&run, &ids[1]));
}

#[test]
fn a_start_that_the_cloud_has_nothing_for_leaves_it_as_it_was_and_its_pool_alone() {
    let mut run = keeping();
    let id = run.machines(1).remove(0);
    stops(&mut run, &id);
    start(&mut run, &id);
    run.apply(Command::MachinesObserved(vec![MachineObservation::StartLacked {
        machine: id.clone(),
    }]));
    assert!(is_stopped(&run, &id));
    let pool = run.state.machines.get(&id).unwrap().pool.clone();
    assert!(run.state.pools.get(&pool).unwrap().is_closed(run.at));
    // A repeated report that the machine did not start changes nothing while the machine is stopped.
    run.apply(Command::MachinesObserved(vec![MachineObservation::StartLacked {
        machine: id.clone(),
    }]));
    assert_eq!(run.state.pools.get(&pool).unwrap().refusals, 1);
    // Somebody starts the machine by hand: it then runs, and costs its full price.
    run.pass(HOUR);
    run.list_running(&id, run.at);
    assert!(spare(&run, &id).is_none() && run.state.committed().instances == 1);
}

#[test]
fn an_environment_pays_nothing_more_after_its_start_failed() {
    let mut run = keeping();
    run.apply(Command::FinalizeUpgrade { to: STARTS });
    let id = run.machines(1).remove(0);
    stops(&mut run, &id);
    run.open(["file:///1.jpg"].into_iter().collect(), Deadline::None, true);
    let shops = run.state.environments.find("shops").expect("it has a job");
    let cost = |run: &Run| {
        let costs = run.state.ledger(run.at).environments;
        costs
            .into_iter()
            .find(|(name, _)| name == "shops")
            .map(|(_, cost)| cost)
    };
    // Let the cloud's minimum billing period of one minute pass.
    run.pass(MINUTE);
    start_for(&mut run, &id, shops);
    run.pass(HOUR);
    run.apply(Command::MachinesObserved(vec![MachineObservation::StartLacked {
        machine: id.clone(),
    }]));
    let paid = cost(&run);
    assert!(
        paid.is_some_and(|paid| paid.abs_diff(VOLUME) <= 1),
        "{paid:?} while it was to start"
    );
    run.pass(HOUR);
    assert_eq!(cost(&run), paid);
}

#[test]
fn a_restart_by_somebody_else_takes_its_own_time() {
    let mut run = keeping();
    run.apply(Command::FinalizeUpgrade { to: STARTS });
    let id = run.machines(1).remove(0);
    let runs_and_joins = |run: &mut Run| {
        let since = run.at;
        run.pass(10 * SECOND);
        run.list_running(&id, since);
        run.pass(5 * SECOND);
        run.join_again(&id);
    };
    stops(&mut run, &id);
    start(&mut run, &id);
    run.pass(SECOND);
    runs_and_joins(&mut run);
    run.pass(HOUR);
    stops(&mut run, &id);
    run.pass(HOUR);
    runs_and_joins(&mut run);
    let pool = run.state.machines.get(&id).unwrap().pool.clone();
    let record = run.state.pools.get(&pool).unwrap();
    let seconds = record.restarted.iter().map(|took| (took + SECOND / 2) / SECOND);
    assert_eq!(seconds.collect::<Vec<_>>(), [16, 15]);
}

#[test]
fn one_that_stands_still_ends_like_another_and_all_of_it_survives_a_restart() {
    let mut run = keeping();
    let ids = run.machines(3);
    run.pass(HOUR);
    ids.iter().for_each(|id| stops(&mut run, id));
    start(&mut run, &ids[1]);
    let release = Release {
        machine: ids[0].clone(),
        why: EndReason::Spare,
        grounds: ReleaseGrounds::Plain,
    };
    run.apply(Command::Scale(Box::new(Scale {
        release: vec![release],
        ..Scale::default()
    })));
    start(&mut run, &ids[0]);
    let mut records = Vec::new();
    run.state.dump(|key, value| records.push((key, value)));
    let again = State::load(records.into_iter()).unwrap();
    again.check();
    assert_eq!(again.digest(), run.state.digest());
    run.pass(HOUR);
    let gone = MachineObservation::Gone {
        machine: ids[0].clone(),
        at: run.at,
        reclaimed: false,
    };
    run.apply(Command::MachinesObserved(vec![gone]));
    let machine = run.state.machines.get(&ids[0]).unwrap();
    assert_eq!(machine.gone.map(|(how, _)| how), Some(Termination::Ended));
    assert_eq!(machine.paid, PRICE + 2 * VOLUME);
}
