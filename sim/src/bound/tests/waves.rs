//! Checks the order of three costs for a single wave. From low to high: the lower bound, the cheapest plan with whole
//! machines, a simple plan.

use super::*;

/// A simple plan: whole machines of the pool that looks cheapest, each busy until the deadline.
fn greedy(case: &Case, photos: u64) -> Option<u64> {
    let alone = |pool: &PoolCase| {
        let mut alone = case.clone();
        alone.pools = vec![pool.clone()];
        let max =
            (case.deadline_us - pool.boot_us.min(case.deadline_us)) * u64::from(pool.slots) / pool.photo_us;
        let each = max.min(photos).max(1);
        let full = exact(&alone, each, at(600), Time(at(600).0 + case.deadline_us))?;
        Some(full * photos.div_ceil(each))
    };
    case.pools.iter().filter_map(alone).min()
}

/// One to three random pools, some with little capacity.
fn pools() -> impl Strategy<Value = Vec<PoolCase>> {
    let one = (some_pool(), 0u32..6).prop_map(|(pool, room)| PoolCase {
        room: (room > 0).then_some((at(0), room)).into_iter().collect(),
        ..pool
    });
    prop::collection::vec(one, 1..4)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_whole_machines_are_cheaper_than_the_bound(
        pools in pools(), photos in 1u64..60, deadline in 5u64..400, machines in 1u32..12, vcpus in 4u32..40,
    ) {
        let limited = Case { pools, machines, vcpus, deadline_us: deadline * SECOND, ..case(photos) };
        let due = Time(at(600).0 + limited.deadline_us);
        if let Some(whole) = exact(&limited, photos, at(600), due) {
            let bound = of(&limited);
            prop_assert!(bound.boot_aware_micro_usd <= whole, "{bound:?} {whole}");
            prop_assert_eq!(bound.late, 0);
        }
        let mut free = Case { machines: u32::MAX, vcpus: u32::MAX, ..limited };
        free.pools.iter_mut().for_each(|pool| pool.room.clear());
        let whole = exact(&free, photos, at(600), due);
        prop_assert!(whole.is_none() || of(&free).boot_aware_micro_usd <= whole.unwrap());
        prop_assert!(whole.unwrap_or(0) <= greedy(&free, photos).unwrap_or(u64::MAX));
    }
}

/// Prints how far the bound is below the exact cost, by the size of a wave. It checks nothing.
#[test]
#[ignore = "prints a table"]
fn looseness_by_the_size_of_a_wave() {
    println!(
        "{:>7} {:>10} {:>10} {:>10} {:>7}",
        "photos", "plain", "aware", "whole", "ratio"
    );
    for photos in [10, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000] {
        let one = case(photos);
        let bound = of(&one);
        let whole = exact(&one, photos, at(600), at(900)).expect("there is room");
        let ratio = whole as f64 / bound.boot_aware_micro_usd as f64;
        let (plain, aware) = (bound.plain_micro_usd, bound.boot_aware_micro_usd);
        println!("{photos:>7} {plain:>10} {aware:>10} {whole:>10} {ratio:>7.3}");
    }
}
