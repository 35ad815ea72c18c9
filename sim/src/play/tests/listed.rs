//! Markets with many types, as a new cluster meets them. Prices are invented.

use rebound_pricer::feed;

use super::*;

pub(super) const FAMILIES: [&str; 12] = [
    "c5", "c5a", "c6a", "c6i", "c7i", "m5", "m5a", "m6a", "m6i", "r5", "r6a", "r6i",
];

/// Four sizes of each family. A vCPU costs the same in all sizes, and more from family to family.
pub(super) fn of_families(families: &[&str], waves: Vec<Wave>) -> Scenario {
    let mut prices = "instance_type,region,usd_per_hour\n".to_owned();
    let mut advisor =
        "instance_type,region,savings_pct,interruption_band\nzz9.large,eu-west-1,-62,0\n".to_owned();
    for (at, family) in families.iter().enumerate() {
        for (size, vcpus) in [("large", 2), ("xlarge", 4), ("2xlarge", 8), ("16xlarge", 64)] {
            prices += &format!(
                "{family}.{size},eu-west-1,{}\n",
                (vcpus * (40 + 4 * at)) as f64 / 1e3
            );
            advisor += &format!("{family}.{size},eu-west-1,70,0\n");
        }
    }
    let (savings, prices) = (
        feed::savings("advisor", &advisor).unwrap(),
        feed::on_demand_list("prices", &prices).unwrap(),
    );
    let hours = (Time(BEGIN), Time(BEGIN + 3 * HOUR));
    let mut market = crate::play::listed::listed(&savings, 1, hours, &[], &prices).unwrap();
    market.capacities.clear();
    Scenario {
        step: SECOND,
        ..scenario(market, waves)
    }
}

fn every_ten_minutes(photos: u64, over: u64) -> Vec<Wave> {
    let one = |number: u64| Wave {
        at: Time(BEGIN + HOUR + (2 + 10 * number) * MINUTE),
        photos,
        over,
        work: 0,
    };
    (0..6).map(one).collect()
}

#[test]
fn a_new_cluster_finds_the_fast_family_and_does_not_try_all() {
    let mut scenario = of_families(&FAMILIES, every_ten_minutes(1_000, 0));
    // Slower than the pricer assumes, which once made each untried type look best.
    scenario.photo = 8 * SECOND;
    scenario.vary_families(0);
    for (_, timing) in scenario
        .types
        .iter_mut()
        .filter(|(kind, _)| kind.starts_with("c6a."))
    {
        timing.photo /= 2;
    }
    scenario.cluster.is_unmeasured = true;
    let outcome = play(&scenario).unwrap();
    // The smallest machines may be tries.
    let last = outcome
        .bill
        .lines
        .iter()
        .rfind(|line| !line.pool.contains(".large"));
    assert!(last.unwrap().pool.starts_with("c6a."), "{:?}", outcome.bought);
    assert!(
        !outcome.bought.keys().any(|pool| pool.starts_with('r')),
        "{:?}",
        outcome.bought
    );
    assert_eq!(outcome.late_photos, 0);
}

#[test]
fn large_machines_save_volumes_and_addresses_and_merged_pools_keep_the_bound() {
    let scenario = of_families(&FAMILIES, vec![wave(20_000, 0)]);
    let outcome = play(&scenario).unwrap();
    assert!(outcome.machines < 10, "{:?}", outcome.bought);
    let bound = |scenario: &Scenario| least(scenario, 0).unwrap().boot_aware_micro_usd;
    let (merged, of_best) = (
        bound(&scenario),
        bound(&of_families(&FAMILIES[..1], vec![wave(20_000, 0)])),
    );
    assert!(
        merged < outcome.plain_micro_usd && merged.abs_diff(of_best) < of_best / 100,
        "{merged} {of_best}"
    );
}

#[test]
fn a_known_quota_is_filled_without_a_refusal() {
    let mut scenario = of_families(&FAMILIES, vec![wave(3_000, 0)]);
    scenario.behaviour.quota = 5;
    (scenario.cluster.reads_quotas, scenario.cluster.is_unmeasured) = (true, true);
    let outcome = play(&scenario).unwrap();
    assert_eq!(outcome.vcpus_most, 8, "four as spot, four on demand");
    assert!(
        !outcome
            .machine_events
            .iter()
            .any(|(_, fact)| matches!(fact, Fact::PoolClosed { .. }))
    );
}

#[test]
fn a_burstable_machine_works_at_its_baseline() {
    let took = |family| {
        let mut scenario = of_families(&[family], vec![wave(300, 0)]);
        scenario.policy.caps.vcpus = 2;
        play(&scenario).unwrap().age.max_us / MINUTE
    };
    // Ten minutes of a vCPU, on two vCPUs: at full speed, and at the 30 % of a t2.large.
    assert!(
        (5..=6).contains(&took("c5")) && (16..=18).contains(&took("t2")),
        "{} {}",
        took("c5"),
        took("t2")
    );
}

#[test]
fn the_servers_worker_does_single_visits_and_bursts_still_get_machines() {
    let mut scenario = of_families(&FAMILIES[..1], every_ten_minutes(12, 0));
    let cold = play(&scenario).unwrap().wait_after_wave.p50_us;
    scenario.works[0].opens_visits = Some(MINUTE);
    let announced = play(&scenario).unwrap().wait_after_wave.p50_us;
    assert!(announced + 30 * SECOND < cold, "{announced} {cold}");
    scenario.cluster.server_slots = 1;
    let outcome = play(&scenario).unwrap();
    assert_eq!((outcome.launches, outcome.unended), (0, 0));
    scenario.waves = vec![wave(3_000, 0)];
    let outcome = play(&scenario).unwrap();
    assert!(outcome.machines > 0 && outcome.late_photos == 0);
}

#[test]
fn each_visit_starts_the_same_spare() {
    let mut scenario = of_families(&FAMILIES[..3], every_ten_minutes(12, 0));
    scenario.policy.spares = Some(Spares {
        recogniser: RECOGNISER.into(),
        photos: 12,
        within: MINUTE,
        start: 20 * SECOND,
    });
    let outcome = play(&scenario).unwrap();
    assert_eq!((outcome.machines, outcome.starts), (1, 6));
}
