//! Purchases within the account's quotas. The market has machines of 2 and of 40 vCPUs.

use super::sizes::{pool_of, wants};
use super::*;
use crate::plan::quota::{QuotaId, VcpuQuota};

/// A fleet whose account may run this many vCPUs as spot and on demand.
fn limited(photos: u64, vcpus: [u32; 2]) -> Fleet {
    let quota =
        |(market, vcpus)| VcpuQuota::new(QuotaId::of("us-east-1", market, "m4.large").unwrap(), vcpus, 0);
    let quotas = [Market::Spot, Market::OnDemand]
        .into_iter()
        .zip(vcpus)
        .map(quota)
        .collect();
    Fleet {
        quotas,
        ..wants(photos)
    }
}

/// Carries out plans until none buys. Returns the vCPUs in use as spot and on demand.
fn fill(fleet: &mut Fleet) -> [u32; 2] {
    for _ in 0..10 {
        let buys = plan(fleet).buy;
        *fleet = change::with(NOW, fleet.clone(), &buys);
        for Buy { wanted, .. } in buys {
            fleet.quotas[usize::from(wanted.market == Market::OnDemand)].used +=
                wanted.count * wanted.choices[0].vcpus;
        }
    }
    [0, 1].map(|at| fleet.quotas[at].used)
}

proptest! {
    #[test]
    fn a_large_burst_gets_the_largest_fleet_that_fits(spot in 0u32..200, on_demand in 0u32..200, minute in prop::option::of(Just(MicroUsd(0)))) {
        let mut fleet = limited(100_000, [spot, on_demand]);
        fleet.control.policy.minute = minute;
        prop_assert_eq!(fill(&mut fleet), [spot / 2 * 2, on_demand / 2 * 2]);
    }
}

#[test]
fn a_quota_with_room_changes_nothing() {
    let fleet = limited(30_000, [1_000, 1_000]);
    assert_eq!(plan(&fleet), plan(&wants(30_000)));
    assert!(quota_use(NOW, &fleet).delay.is_none());
}

#[test]
fn a_full_quota_is_named_with_its_cost_in_time_and_the_value_that_is_enough() {
    let mut fleet = limited(3_000, [5, 3]);
    assert_eq!(plan(&fleet).buy[0].reason.capped, Some(Capped::Quota));
    fill(&mut fleet);
    assert_eq!(
        plan(&fleet).shortage.flatten().unwrap().why,
        ShortageCause::Capped(Capped::Quota)
    );
    assert_eq!(uncapped(NOW, &fleet).unwrap().cap, Capped::Quota);
    let QuotaUse { quotas, delay } = quota_use(NOW, &fleet);
    // A minute to boot, and 3 000 photos of 8 s on 6 vCPUs.
    assert_eq!(delay.unwrap().done_in, Some(4_060 * SECOND));
    assert!(delay.unwrap().without <= 900 * SECOND);
    fleet.quotas[0].allowed = quotas[0].1.unwrap();
    fill(&mut fleet);
    assert_eq!(shortfall::late(NOW, &fleet), []);
    assert_eq!(quota_use(NOW, &limited(1, [0, 0])).delay.unwrap().done_in, None);
}

#[test]
fn an_older_cluster_keeps_to_quotas_and_logs_only_reasons_that_it_knows() {
    let mut fleet = Fleet {
        is_before_11: true,
        ..limited(3_000, [5, 3])
    };
    let first = plan(&fleet);
    assert_eq!(fill(&mut fleet), [4, 2]);
    let logged = format!("{first:?} {:?}", plan(&fleet));
    assert!(
        logged.contains("AllClosed") && !logged.contains("Quota"),
        "{logged}"
    );
}

#[test]
fn photos_get_only_machines_that_hold_them() {
    let mut fleet = wants(12);
    for quote in Arc::make_mut(&mut fleet.market).pools.values_mut() {
        quote.resources.memory_mib = 3_800 * quote.vcpus;
    }
    fleet.needs[0].resources.memory_mib = 8_192;
    let small = pool_of("m4.large", "a", Market::Spot);
    fleet.units = vec![Unit::coming(
        &fleet.market,
        &fleet.needs,
        &small,
        NOW,
        MicroUsd(1),
    )];
    assert_eq!(plan(&fleet).buy[0].wanted.choices[0].vcpus, 40);
    fleet.needs[0].resources.memory_mib = 1 << 20;
    assert_eq!(
        plan(&fleet).shortage.flatten().unwrap().why,
        ShortageCause::NoPool
    );
}
