//! Tests of the times that the cluster records for each phase from a machine's launch until it works.

use rebound_core::command::Command;
use rebound_core::state::Outcome;
use rebound_core::state::StartupTime;
use rebound_core::state::{Settled, Started};
use rebound_core::types::*;

use crate::harness::*;

#[test]
fn the_cloud_the_machine_and_its_agent_take_their_time_apart() {
    let mut run = Run::new(|_| {});
    assert!(run.buy(1));
    let launch = run.state.launches.iter().next_back().expect("just bought").0;
    let id = InstanceId("i-0001".into());
    run.pass(2 * SECOND);
    let started = vec![Started {
        id: id.clone(),
        zone_id: pool().zone_id,
        instance_type: TYPE.into(),
    }];
    run.apply(Command::LaunchSettled(Box::new(Settled {
        launch,
        outcome: Outcome::Answered { got: 1 },
        started,
        lacked: Vec::new(),
    })));
    run.pass(20 * SECOND);
    run.list_running(&id, run.at);
    run.pass(40 * SECOND);
    run.join_after(&id, 35 * SECOND);
    let record = run.state.pools.get(&pool()).expect("it gave a machine");
    let parts = StartupTime {
        call: 2 * SECOND,
        pending: 20 * SECOND,
        boot: 35 * SECOND,
        agent: 5 * SECOND,
    };
    assert_eq!(record.ready, [parts]);
    assert_eq!(record.ready_p90(), Some(62 * SECOND));
}
