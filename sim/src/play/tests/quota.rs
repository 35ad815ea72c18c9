//! An account whose quota the cluster cannot read.

use super::*;

#[test]
fn refusals_lead_to_the_largest_fleet_that_fits_within_seconds() {
    let mut sizes = market(Era::Modern);
    for (name, price) in [("c4.8xlarge", 300_000), ("c4.large", 25_000)] {
        let pool = Pool {
            instance_type: name.into(),
            ..pool("use1-az1")
        };
        sizes.spot.insert(
            pool.clone(),
            vec![Step {
                at: Time(BEGIN),
                price: MicroUsd(price),
            }],
        );
        sizes.on_demand.insert(pool, MicroUsd(5 * price));
    }
    let mut scenario = scenario(sizes, vec![wave(3_000, SECOND)]);
    (scenario.behaviour.quota, scenario.policy.on_demand) = (5, false);
    let outcome = play(&scenario).expect("known types");
    let events = || outcome.machine_events.iter();
    let started = Vec::from_iter(events().filter(|(_, fact)| matches!(fact, Fact::MachineKnown { .. })));
    assert_eq!(started.len(), 2, "{started:?}");
    assert!(
        started[1].0.0 < BEGIN + HOUR + MINUTE + 20 * SECOND,
        "{started:?}"
    );
    assert!(events().any(|(_, fact)| fact.cap() == Some(rebound_core::plan::Capped::Quota)));
    assert_eq!(outcome.brakes, 0);
}
