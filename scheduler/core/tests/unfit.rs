//! Machines that do not help the photos for which they were bought: they are too small, lack the recogniser, or do not
//! come.

use std::assert_matches;
use std::sync::Arc;

use rebound_core::command::{AheadReason, Command, Open, Scale, Spec};
use rebound_core::leader::{Leader, fleet};
use rebound_core::plan::{Fleet, Speed, capacity};
use rebound_core::records::Photos;
use rebound_core::state::{Doubts, Part};
use rebound_core::types::*;
use rebound_core::version::HEALTH;

use crate::expected::{roomy, run_at};
use crate::harness::{MINUTE, Run, TYPE, pool};

/// A cluster with one photo that needs this much memory. Its agents offer 4 000 MiB.
fn waiting(memory_mib: u32) -> Run {
    waiting_for("noop", memory_mib)
}

fn waiting_for(recogniser: &str, memory_mib: u32) -> Run {
    let resources = Resources {
        memory_mib,
        ..Resources::default()
    };
    waiting_with(recogniser, resources)
}

fn waiting_with(recogniser: &str, resources: Resources) -> Run {
    let mut run = run_at(HEALTH, roomy);
    let spec = Spec {
        recogniser: recogniser.into(),
        resources,
        ..Spec::default()
    };
    let photos = Photos::from_iter(["file:///1.jpg".to_owned()]);
    run.apply(Command::Open(Box::new(Open {
        spec,
        photos,
        close: true,
        ..Open::default()
    })))
    .unwrap();
    run.spec = run.state.jobs.unended_specs().next().unwrap();
    run
}

/// What the leader sees if the market gives the only type this much memory.
fn seen(run: &Run, memory_mib: u32) -> Fleet {
    let mut market = Arc::unwrap_or_clone(crate::expected::seen(run).market);
    market
        .speeds
        .insert("noop".into(), market.speeds["shelf"].clone());
    market.pools.get_mut(&pool()).unwrap().resources.memory_mib = memory_mib;
    fleet(&run.state, run.at, &Arc::new(market), 1, |_| None).unwrap()
}

#[test]
fn a_job_is_barred_only_until_the_market_knows_that_the_type_is_too_small() {
    let mut run = waiting(4_050);
    run.machines(1);
    assert_eq!([4_096, 4_000].map(|mib| seen(&run, mib).needs.len()), [0, 1]);
}

/// A leader that runs a scaling round each second.
struct Rounds {
    run: Run,
    leader: Leader,
}

impl Rounds {
    fn new(run: Run) -> Rounds {
        let mut leader = Leader::new(
            1,
            run.at,
            Now {
                mono: Mono(run.at.0),
                wall: run.at,
            },
            1,
        );
        leader.market = seen(&run, 4_000).market;
        Rounds { run, leader }
    }

    /// Lets time pass, and returns the last round's view and plan.
    fn after(&mut self, seconds: u64) -> (Fleet, Scale) {
        let mut last = None;
        for _ in 0..seconds {
            self.run.pass(SECOND);
            let at = self.run.at;
            Arc::make_mut(&mut self.leader.market).heard = at;
            self.leader.round_wanted = true;
            last = self.leader.request_round(
                &self.run.state,
                Now {
                    mono: Mono(at.0),
                    wall: at,
                },
                at.0,
                1,
            );
        }
        let fleet = last.unwrap();
        let plan = capacity(1, self.run.at, &fleet);
        (fleet, plan)
    }
}

#[test]
fn overdue_machines_are_replaced_twice_and_then_only_probes_go_out_until_one_joins() {
    let mut rounds = Rounds::new(waiting(1_000));
    for tries in 1..=3 {
        rounds.run.booting(1);
        assert_eq!(rounds.after(119).1.buy, []);
        let (fleet, plan) = rounds.after(2);
        assert_eq!(fleet.committed.instances, tries, "their money stays reserved");
        assert_eq!(plan.buy.len(), usize::from(tries < 3));
    }
    assert_eq!(
        rounds.after(200).1.buy,
        [],
        "the pause is as long as the doubt is old"
    );
    let probe = rounds.after(60).1.buy.pop().unwrap();
    assert_matches!(probe.reason.ahead, Some(AheadReason::Probe(_)));
    rounds.run.machines(1);
    assert_eq!(rounds.after(1).0.control.doubts, Doubts::default());
}

#[test]
fn an_operator_who_has_mended_the_cause_need_not_wait_for_a_probe() {
    let mut rounds = Rounds::new(waiting(1_000));
    rounds.run.booting(1);
    assert_ne!(rounds.after(130).0.control.doubts, Doubts::default());
    rounds.run.apply(Command::Thaw).unwrap();
    assert_eq!(rounds.after(1).0.control.doubts, Doubts::default());
}

#[test]
fn a_job_with_an_unknown_recogniser_buys_three_machines_and_leaves_no_doubt() {
    let mut rounds = Rounds::new(waiting_for("shelf@ffff", 1_000));
    for tries in 1..=3 {
        rounds.run.machines(1);
        let (fleet, plan) = rounds.after(1);
        assert_eq!(
            (plan.buy.is_empty(), fleet.control.doubts.0.is_empty()),
            (tries == 3, tries == 3)
        );
    }
}

#[test]
fn a_gpu_without_its_driver_counts_against_its_family_and_after_three_tries_against_the_image() {
    let gpu = Resources {
        gpus: 1,
        ..Resources::default()
    };
    let mut rounds = Rounds::new(waiting_with("noop", gpu));
    let market = Arc::make_mut(&mut rounds.leader.market);
    let quote = market.pools.get_mut(&pool()).unwrap();
    quote.resources = Resources {
        milli_cpu: 2_000,
        gpus: 1,
        ..quote.resources
    };
    let (other, quote) = (
        Pool {
            instance_type: "g5.xlarge".into(),
            ..pool()
        },
        quote.clone(),
    );
    market.pools.insert(other.clone(), quote);
    let speeds = market.speeds.get_mut("noop").unwrap();
    let speed = speeds[&pool()];
    speeds.insert(
        other,
        Speed {
            machine: MicroUsd(3 * speed.machine.0),
            ..speed
        },
    );
    let bought = |plan: Scale| Some(plan.buy.first()?.wanted.choices[0].instance_type.clone());
    assert_eq!(bought(rounds.after(1).1).as_deref(), Some(TYPE));
    for expected in [Some("g5.xlarge"), Some("g5.xlarge"), None] {
        // Its agent offers no GPU.
        rounds.run.machines(1);
        let (fleet, plan) = rounds.after(1);
        assert_eq!(bought(plan).as_deref(), expected);
        assert!(
            fleet
                .control
                .doubts
                .0
                .keys()
                .all(|part| matches!(part, Part::Family(_) | Part::Pool(_)))
        );
    }
    rounds.run.apply(Command::Thaw).unwrap();
    assert!(
        bought(rounds.after(1).1).is_some(),
        "the operator has mended the image"
    );
}

#[test]
fn only_brakes_about_money_wait_for_a_person() {
    let mut run = run_at(HEALTH, |policy| {
        roomy(policy);
        policy.brakes.launches = 2;
    });
    let machines = run.booting(3);
    run.apply(Command::NeverJoined(machines)).unwrap();
    assert_eq!(run.brake(), None);
    run.booting(1);
    for is_braked in [true, false] {
        run.pass(31 * MINUTE);
        run.apply(Command::Health(Doubts::default())).unwrap();
        assert_eq!(run.brake().is_some(), is_braked);
    }
}
