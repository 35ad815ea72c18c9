//! Machines that do not help the photos for which they were bought: they are too small, or do not come.

use std::sync::Arc;

use rebound_core::command::{Command, Open, Spec};
use rebound_core::leader::fleet;
use rebound_core::plan::{Fleet, capacity};
use rebound_core::records::Photos;
use rebound_core::types::*;
use rebound_core::version::WEB;

use crate::expected::{roomy, run_at};
use crate::harness::{MINUTE, Run, pool};

/// A cluster with one photo that needs this much memory. Its agents offer 4 000 MiB.
fn waiting(memory_mib: u32) -> Run {
    let mut run = run_at(WEB, roomy);
    let spec = Spec {
        recogniser: "noop".into(),
        resources: Resources {
            memory_mib,
            ..Resources::default()
        },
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
    fleet(&run.state, run.at, &Arc::new(market), 1, Vec::new(), |_| None).unwrap()
}

#[test]
fn a_job_is_barred_only_until_the_market_knows_that_the_type_is_too_small() {
    let mut run = waiting(4_050);
    run.machines(1);
    assert_eq!([4_096, 4_000].map(|mib| seen(&run, mib).needs.len()), [0, 1]);
}

#[test]
fn one_more_machine_is_bought_for_an_overdue_one_and_no_third() {
    let mut run = waiting(1_000);
    run.steer({
        let mut policy = run.state.control.get().policy;
        policy.brakes.canary = 10;
        policy
    });
    let buys = |run: &Run| capacity(1, run.at, &seen(run, 4_000)).buy.len();
    run.booting(1);
    run.pass(2 * MINUTE);
    assert_eq!(buys(&run), 0);
    run.pass(2 * MINUTE);
    assert_eq!(buys(&run), 1);
    run.booting(1);
    run.pass(4 * MINUTE);
    assert_eq!(buys(&run), 0);
}
