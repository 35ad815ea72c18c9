//! Work that can wait leaves room for people who cannot, and a burst does not depend on one zone.

use super::*;
use crate::plan::quota::{QuotaId, VcpuQuota};
use crate::policy::{HOUR, cost};

fn machines(scale: &Scale) -> u32 {
    scale.buy.iter().map(|buy| buy.wanted.count).sum()
}

#[test]
fn patient_photos_leave_a_fifth_of_each_cap_and_quota() {
    let limits: [fn(&mut Fleet); 3] = [
        |fleet| fleet.control.policy.caps.instances = 50,
        |fleet| fleet.control.policy.caps.vcpus = 200,
        |fleet| {
            fleet.control.policy.on_demand = false;
            fleet.quotas = QuotaId::all("us-east-1")
                .map(|id| VcpuQuota::new(id, 200, 0))
                .collect();
        },
    ];
    for limit in limits {
        let bought = [None, Some(later(7_200)), Some(later(300))].map(|due| {
            let mut fleet = fleet(&[(due, 1_000_000)]);
            limit(&mut fleet);
            machines(&plan(&fleet))
        });
        assert_eq!(bought, [40, 40, 50]);
    }
}

#[test]
fn a_backfill_that_costs_more_than_the_caps_runs_all_day_and_leaves_money_for_visits() {
    let mut fleet = fleet(&[(None, 100_000_000)]);
    let policy = &mut fleet.control.policy;
    (policy.caps.hour, policy.caps.day, policy.stale_after) = (5_000_000, 50_000_000, u64::MAX);
    let (extras, mut next) = (policy.billing.extras(), 0);
    for minute in 0..2 * 24 * 60 {
        let now = Time(12 * 24 * HOUR + minute * MINUTE);
        fleet.spent.0 *= u64::from(minute % 60 > 0);
        fleet.spent.1 *= u64::from(minute % (24 * 60) > 0);
        let scale = capacity(1, now, &fleet);
        fleet.units.retain(|unit| {
            scale
                .release
                .iter()
                .all(|release| Some(&release.machine) != unit.machine.as_ref())
        });
        for _ in 0..machines(&scale) {
            next += 1;
            fleet.units.push(working(next, spot("a"), None));
        }
        let count = fleet.units.len() as u64;
        fleet.committed = Committed {
            instances: count,
            vcpus: 4 * count,
            burn: count * (200_000 + extras),
        };
        let money = cost(MicroUsd(count * (60_000 + extras)), MINUTE);
        fleet.spent = (fleet.spent.0 + money, fleet.spent.1 + money);
        assert!(
            minute == 0 || (20..30).contains(&count),
            "{count} machines in minute {minute}"
        );
        assert!(fleet.spent.1 < 42_000_000, "minute {minute}");
    }
}

#[test]
fn no_zone_gets_over_half_of_a_burst_if_others_cost_about_the_same() {
    let in_first_zone = |percent: u64| {
        let mut fleet = fleet(&[(Some(later(180)), 5_000)]);
        let market = Arc::make_mut(&mut fleet.market);
        let (quote, speed) = (
            market.pools[&spot("a")].clone(),
            market.speeds["shelf"][&spot("a")],
        );
        market.speeds.clear();
        for (zone, percent) in [("a", 100), ("b", percent)] {
            for family in ["c5", "c6a", "c6i", "m5"] {
                let pool = Pool {
                    instance_type: format!("{family}.xlarge"),
                    ..spot(zone)
                };
                let machine = MicroUsd(speed.machine.0 * percent / 100);
                market.pools.insert(pool.clone(), quote.clone());
                market
                    .speeds
                    .entry("shelf".into())
                    .or_default()
                    .insert(pool, Speed { machine, ..speed });
            }
        }
        let scale = plan(&fleet);
        let first = scale
            .buy
            .iter()
            .filter(|buy| buy.wanted.choices[0].zone_id == "a");
        (first.map(|buy| buy.wanted.count).sum::<u32>(), machines(&scale))
    };
    assert_eq!([100, 105, 130].map(in_first_zone), [(24, 47), (24, 47), (47, 47)]);
}
