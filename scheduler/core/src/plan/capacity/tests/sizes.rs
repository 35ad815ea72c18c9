//! Which sizes are bought: large machines for much work, and small ones for the rest.

use super::*;
use crate::policy::schedule::Schedule;

/// An instance type on which a photo takes eight seconds of one vCPU.
pub(super) struct Kind {
    pub name: &'static str,
    pub vcpus: u32,
    /// Spot price in zone `a`, in millionths of USD an hour; zone `b` costs a thousandth more.
    pub price: u64,
}

pub(super) const LARGE: Kind = Kind {
    name: "m4.10xlarge",
    vcpus: 40,
    price: 400_000,
};
pub(super) const SMALL: Kind = Kind {
    name: "m4.large",
    vcpus: 2,
    price: 20_000,
};

pub(super) fn pool_of(name: &str, zone: &str, market: Market) -> Pool {
    Pool {
        instance_type: name.into(),
        ..pool(zone, market)
    }
}

pub(super) fn sells(kinds: &[Kind]) -> Arc<Prices> {
    let mut market = Prices {
        heard: NOW,
        ..Prices::default()
    };
    let mut speeds = crate::plan::ByPool::default();
    for kind in kinds {
        for (zone, more) in [("a", 0), ("b", 1)] {
            let spot = kind.price + more * kind.price / 1_000;
            for (of, price) in [(Market::Spot, spot), (Market::OnDemand, 5 * kind.price)] {
                let pool = pool_of(kind.name, zone, of);
                let quote = Quote {
                    price: MicroUsd(price),
                    on_demand: MicroUsd(5 * kind.price),
                    recent: vec![(Time(0), MicroUsd(price))],
                    vcpus: kind.vcpus,
                    ..Quote::default()
                };
                market.pools.insert(pool.clone(), quote);
                let us_per_photo = 8 * SECOND / u64::from(kind.vcpus);
                let speed = Speed {
                    slots: kind.vcpus,
                    us_per_photo,
                    machine: MicroUsd(price * us_per_photo / 3_600_000),
                    ..Speed::default()
                };
                speeds.insert(pool, speed);
            }
        }
    }
    market.speeds.insert("shelf".into(), speeds);
    Arc::new(market)
}

/// An empty fleet in a market with a large and a small type, and photos due in 15 minutes.
pub(super) fn wants(photos: u64) -> Fleet {
    let mut fleet = fleet(&[(Some(later(900)), photos)]);
    fleet.market = sells(&[LARGE, SMALL]);
    fleet
}

/// Types and numbers of the machines bought, summed over all zones.
pub(super) fn types(scale: &Scale) -> Vec<(&str, u32)> {
    let mut all: Vec<(&str, u32)> = Vec::new();
    for wanted in scale.buy.iter().map(|buy| &buy.wanted) {
        let name = wanted.choices[0].instance_type.as_str();
        match all.iter_mut().find(|(known, _)| *known == name) {
            Some((_, count)) => *count += wanted.count,
            None => all.push((name, wanted.count)),
        }
    }
    all
}

fn all_day(at_least: u32) -> Schedule {
    Schedule {
        name: "all day".into(),
        cron: "0 0 * * *".into(),
        time_zone: "UTC".into(),
        lasts: 24 * 60 * MINUTE,
        recogniser: "shelf".into(),
        at_least,
        at_most: None,
        types: Vec::new(),
    }
}

#[test]
fn a_visit_of_a_few_photos_starts_no_large_machine() {
    // A thousand photos cost the same on both types. By cost and name alone, the large one would be chosen.
    let scale = plan(&wants(12));
    assert_eq!(types(&scale), [("m4.large", 1)]);
    let (instead, _, why) = scale.buy[0].reason.instead_of.clone().expect("there is another");
    assert_eq!(
        (instead.instance_type.as_str(), why),
        ("m4.10xlarge", NotChosen::TooLarge)
    );
    // The small type is also bought if the large type's photos cost a little less.
    let mut cheaper = wants(12);
    let large = Kind {
        price: 380_000,
        ..LARGE
    };
    cheaper.market = sells(&[large, SMALL]);
    assert_eq!(types(&plan(&cheaper)), [("m4.large", 1)]);
}

#[test]
fn what_is_less_than_a_large_machines_work_is_for_small_ones() {
    // A large machine does 5 photos a second. Of the 900 s, it needs 60 s to be ready, and 16 s are kept for the last
    // photo. In the other 824 s it does 4120 photos.
    let scale = plan(&wants(8_400));
    assert_eq!(types(&scale), [("m4.10xlarge", 2), ("m4.large", 3)]);
    // If the leftover photos nearly fill a large machine, another large machine is bought instead of small ones.
    let scale = plan(&wants(7_800));
    assert_eq!(types(&scale), [("m4.10xlarge", 2)]);
    // A large purchase ends with small machines too.
    assert_eq!(
        types(&plan(&wants(40_000))),
        [("m4.10xlarge", 10), ("m4.large", 4)]
    );
}

/// No photos, and an on-demand machine that has long cost 0.100 USD an hour. A spot machine is twice as fast, for `price`.
fn beside_a_faster_spot_pool(price: u64) -> Fleet {
    let faster = Kind {
        name: "m4.xlarge",
        vcpus: 4,
        price,
    };
    let mut fleet = wants(0);
    let mut market = Arc::unwrap_or_clone(sells(&[SMALL, faster]));
    let is_offered = |pool: &Pool| (pool.instance_type == SMALL.name) == (pool.market == Market::OnDemand);
    market.pools = market
        .pools
        .iter()
        .filter(|(pool, _)| is_offered(pool))
        .map(|(pool, quote)| (pool.clone(), quote.clone()))
        .collect();
    (fleet.market, fleet.needs) = (Arc::new(market), Vec::new());
    fleet.units = vec![Unit {
        since: Some(Time(NOW.0 - 600 * MINUTE)),
        price: MicroUsd(100_000),
        ..working(1, pool_of(SMALL.name, "a", Market::OnDemand), Some(NOW))
    }];
    fleet
}

#[test]
fn no_replacement_is_bought_that_a_schedule_would_not_keep() {
    // A schedule keeps the cheaper of two machines.
    let swaps = |price: u64| {
        let mut fleet = beside_a_faster_spot_pool(price);
        fleet.control.policy.schedules = vec![all_day(1)];
        plan(&fleet).buy.len()
    };
    assert_eq!([90_000, 100_000, 110_000].map(swaps), [1, 0, 0]);
}

#[test]
fn a_replacement_must_hold_the_floors_for_which_the_old_machine_counts() {
    use crate::plan::capacity::change::{Change, choose};
    use crate::plan::capacity::floor::Floor;

    let mut fleet = beside_a_faster_spot_pool(90_000);
    fleet.control.policy.schedules = vec![all_day(1)];
    let buy = plan(&fleet).buy;
    let is_bought = |recogniser: &str, rate: u128| {
        let floor = Floor {
            rate,
            ..Floor::new(recogniser, 0, AheadReason::Canary)
        };
        let swap = Change {
            replaces: vec![&fleet.units[0]],
            ..Change::needed(buy.clone())
        };
        let mut scale = Scale::default();
        choose(NOW, &fleet, &[floor], vec![swap], &mut scale);
        !scale.buy.is_empty()
    };
    // The new machine does 500 000 photos in 10^12 µs. The old one may go only if that leaves 5 % to spare.
    assert!(is_bought("shelf", 476_000));
    assert!(!is_bought("shelf", 477_000));
    assert!(
        is_bought("another", 900_000),
        "the old machine is of no use to that floor"
    );
}

#[test]
fn a_large_launch_names_further_pools_whatever_it_is_for() {
    let dearer = Kind {
        name: "m5.large",
        price: 24_000,
        ..SMALL
    };
    let named = |photos: u64, at_least: u32| {
        let mut fleet = wants(photos);
        fleet.market = sells(&[SMALL, Kind { ..dearer }]);
        fleet.control.policy.share = crate::policy::WHOLE;
        fleet.control.policy.schedules = vec![all_day(at_least)];
        let choices = plan(&fleet).buy.into_iter().flat_map(|buy| buy.wanted.choices);
        Vec::from_iter(choices.map(|choice| choice.instance_type))
    };
    // One of these machines does 206 photos in time.
    for (photos, at_least) in [(40 * 206, 0), (0, 49)] {
        assert_eq!(named(photos, at_least), ["m4.large"]);
    }
    for (photos, at_least) in [(60 * 206, 0), (0, 50)] {
        assert_eq!(named(photos, at_least), ["m4.large", "m5.large"]);
    }
}

#[test]
fn small_machines_do_not_take_the_places_of_large_ones_where_only_so_many_may_be() {
    // A small machine does 206 photos in time. It is cheaper, but 10 000 photos would need about fifty of them.
    let dearer = Kind {
        price: 600_000,
        ..LARGE
    };
    let mut fleet = wants(10_000);
    fleet.market = sells(&[dearer, SMALL]);
    assert_eq!(types(&plan(&fleet)), [("m4.large", 51)]);
    fleet.control.policy.caps.instances = 20;
    let scale = plan(&fleet);
    assert_eq!(types(&scale), [("m4.10xlarge", 3)]);
    let (instead, _, why) = scale.buy[0].reason.instead_of.clone().expect("there is another");
    assert_eq!(
        (instead.instance_type.as_str(), why),
        ("m4.large", NotChosen::TooSmall)
    );
    // If not even the largest machines can do all the work, buy as many of them as the caps allow.
    fleet.control.policy.caps.instances = 2;
    assert_eq!(types(&plan(&fleet)), [("m4.10xlarge", 2)]);
    // If the caps allow no large machine, small ones are bought.
    fleet.control.policy.caps.instances = 20;
    fleet.control.policy.caps.vcpus = 32;
    assert_eq!(types(&plan(&fleet)), [("m4.large", 16)]);
}

#[test]
fn machines_of_one_size_are_bought_where_they_are_cheap_though_others_would_be_ready_sooner() {
    let mut fleet = wants(20_000);
    fleet.market = sells(&[SMALL]);
    fleet.control.policy.caps.instances = 20;
    for (zone, seconds) in [("a", 118), ("b", 120)] {
        let ready = StartupTime {
            boot: seconds * SECOND,
            ..StartupTime::default()
        };
        let record = PoolRecord {
            ready: vec![ready; 9],
            ..PoolRecord::default()
        };
        fleet
            .pools
            .insert(pool_of("m4.large", zone, Market::Spot), record);
    }
    let scale = plan(&fleet);
    assert_eq!(types(&scale), [("m4.large", 20)]);
    assert!(scale.buy.iter().all(|buy| buy.wanted.market == Market::Spot));
    assert_eq!(scale.buy.len(), 2, "one for each zone");
}

/// A schedule that holds from 12:00 to 15:00 UTC every day. It is in force now: `NOW` is 13:46:40 UTC.
fn from_noon(types: &[&str], at_least: u32) -> Schedule {
    Schedule {
        name: "night".into(),
        cron: "0 12 * * *".into(),
        time_zone: "UTC".into(),
        lasts: 3 * 60 * MINUTE,
        recogniser: "shelf".into(),
        at_least,
        at_most: None,
        types: types.iter().map(|one| one.to_string()).collect(),
    }
}

#[test]
fn a_schedule_says_which_types_are_bought_in_its_hours() {
    let mut fleet = wants(8_400);
    fleet.control.policy.schedules = vec![from_noon(&["m4.large"], 0)];
    let scale = plan(&fleet);
    let small = |scale: &Scale| types(scale).iter().all(|(name, _)| *name == "m4.large");
    assert!(small(&scale) && !scale.buy.is_empty(), "{:?}", types(&scale));
    let why = scale.buy[0].reason.instead_of.as_ref().expect("the large one").2;
    assert_eq!(why, NotChosen::Schedule);
    // A schedule for another recogniser has no effect, nor has one that is over.
    fleet.control.policy.schedules[0].recogniser = "grocery".into();
    assert!(!small(&plan(&fleet)));
    fleet.control.policy.schedules = vec![from_noon(&["m4.large"], 0)];
    let scale = capacity(1, later(2 * 60 * 60), &fleet);
    assert!(!small(&scale), "{:?}", types(&scale));
    // If the wanted type is not available, no other type is bought, and that is reported.
    fleet.control.policy.schedules = vec![from_noon(&["r5.large"], 0)];
    let scale = plan(&fleet);
    assert_eq!(scale.buy, []);
    assert_eq!(
        scale.shortage.flatten().expect("it is said").why,
        ShortageCause::Schedule
    );
}

#[test]
fn only_a_schedules_types_count_for_its_floor() {
    let mut fleet = wants(0);
    fleet.needs.clear();
    fleet.control.policy.schedules = vec![from_noon(&["m4.large"], 2)];
    fleet.units = vec![working(
        1,
        pool_of("m4.10xlarge", "a", Market::Spot),
        Some(Time(0)),
    )];
    let scale = plan(&fleet);
    assert_eq!(types(&scale), [("m4.large", 2)]);
    let gone: Vec<_> = scale.release.iter().map(|one| one.why).collect();
    assert_eq!(gone, [EndReason::Idle], "the large one has nothing to do");
}

#[test]
fn a_machine_that_may_wait_without_work_is_a_cheap_one() {
    // A photo costs less on the large type. But the machines of a schedule run even without work, so their hourly price
    // counts.
    for at_least in [1, 5] {
        let mut fleet = wants(0);
        fleet.needs.clear();
        let cheap = Kind {
            price: 300_000,
            ..LARGE
        };
        fleet.market = sells(&[cheap, SMALL]);
        fleet.control.policy.schedules = vec![from_noon(&[], at_least)];
        let scale = plan(&fleet);
        assert_eq!(types(&scale), [("m4.large", at_least)]);
        let photos = fleet.market.speeds["shelf"][&pool_of("m4.large", "a", Market::Spot)].total();
        assert_eq!(scale.buy[0].reason.chosen, photos, "what a thousand photos cost");
    }
}

#[test]
fn of_idle_machines_the_cheapest_stays_for_a_schedule() {
    let mut fleet = wants(0);
    fleet.needs.clear();
    fleet.control.policy.schedules = vec![from_noon(&[], 1)];
    let idle = |number, name, price| Unit {
        price: MicroUsd(price),
        ..working(number, pool_of(name, "a", Market::Spot), Some(Time(0)))
    };
    let (small, large) = (idle(1, "m4.large", 20_000), idle(2, "m4.10xlarge", 400_000));
    for units in [[small.clone(), large.clone()], [large.clone(), small.clone()]] {
        fleet.units = units.to_vec();
        let gone: Vec<_> = plan(&fleet).release.into_iter().map(|one| one.machine).collect();
        assert_eq!(gone, [large.machine.clone().expect("it was bought")]);
    }
}

proptest! {
    /// Small bursts end in time even if some photos take up to twice as long as others.
    #[test]
    fn small_bursts_end_in_time_though_photos_vary(
        times in prop::collection::vec(2u64..=4, 1..300),
        deadline in 90u64..200,
    ) {
        // Photos take 3 s on average, between 2 and 4 s.
        let mut fleet = fleet(&[(Some(later(deadline)), times.len() as u64)]);
        let mut market = market();
        for speed in market.speeds.get_mut("shelf").expect("it is there").values_mut() {
            speed.us_per_photo = 3 * SECOND / 4;
        }
        fleet.market = Arc::new(market);
        let slots: u32 = plan(&fleet).buy.iter().map(|buy| 4 * buy.wanted.count).sum();
        // The next photo goes to the slot that is free first.
        let mut free = vec![MINUTE / SECOND; slots as usize];
        for time in &times {
            let first = free.iter_mut().min().expect("a machine is bought");
            *first += time;
        }
        let last = free.into_iter().max().expect("a machine is bought");
        prop_assert!(last <= deadline, "{} photos on {slots} slots end after {last} s", times.len());
    }
}

#[test]
fn machines_that_could_not_do_what_is_missing_go_when_they_are_idle() {
    let mut fleet = fleet(&[(Some(later(600)), 10_000)]);
    // No pool or machine runs this recogniser.
    fleet.needs[0].recogniser = "unknown".into();
    fleet.needs[0].spec = SpecId(6);
    let long_ago = Time(NOW.0 - 10 * MINUTE);
    fleet.units.push(working(1, spot("a"), Some(long_ago)));
    assert_eq!(plan(&fleet).release.len(), 1);
    fleet.units[0].speeds.insert(SpecId(6), SECOND);
    assert_eq!(plan(&fleet).release, [], "it may yet do some of it");
}

#[test]
fn pools_whose_machines_come_when_most_of_the_time_is_over_take_no_share() {
    let mut fleet = fleet(&[(Some(later(180)), 1_000)]);
    let alike = bought(&plan(&fleet)).iter().map(|(count, ..)| count).sum::<u32>();
    let slow = PoolRecord {
        ready: vec![StartupTime {
            boot: 165 * SECOND,
            ..StartupTime::default()
        }],
        ..PoolRecord::default()
    };
    fleet.pools.insert(spot("b"), slow);
    let scale = plan(&fleet);
    let all = bought(&scale);
    let machines: u32 = all.iter().map(|(count, ..)| count).sum();
    assert!(machines <= alike + 1, "{machines} where {alike} do it");
    assert!(all.iter().all(|(.., zones)| !zones.contains(&"b")), "{all:?}");
}
