//! Spare machines for bursts, replacements for expensive machines, and capacity reservations.

use std::assert_matches;

use super::*;
use crate::plan::fleet::{Forecast, StoppedSpare};
use crate::policy::{Commitment, Foresight, Spares};

const HOUR: u64 = 60 * MINUTE;

/// A fleet without machines, whose policy wants spares for a burst of `photos` photos. The burst must be done in
/// `within` seconds. A stopped machine takes 20 s to start.
fn keeping(photos: u32, within: u64, instances: u32) -> Fleet {
    let mut fleet = fleet(&[]);
    let policy = &mut fleet.control.policy;
    policy.caps.instances = instances;
    policy.spare = 0;
    policy.spares = Some(Spares {
        recogniser: "shelf".into(),
        photos,
        within: within * SECOND,
        start: 20 * SECOND,
    });
    fleet
}

fn resting(number: u64, stopped: bool) -> StoppedSpare {
    StoppedSpare {
        machine: InstanceId(format!("i-{number}")),
        pool: pool("a", Market::OnDemand),
        stopped,
        stopping: (!stopped).then_some(NOW),
        price: MicroUsd(200_000),
    }
}

fn idle(number: u64, market: Market) -> Unit {
    working(number, pool("a", market), Some(Time(NOW.0 - HOUR)))
}

fn grades(fleet: &Fleet) -> (u32, u32, u32) {
    let mix = mix(NOW, fleet).unwrap();
    (mix.hot, mix.stopped, mix.cold)
}

#[test]
fn the_mix_follows_from_deadline_caps_and_times_to_readiness() {
    // In two minutes, a machine bought when the burst comes (cold) does 60 photos, a stopped one 100 and a running one
    // (hot) 120. The results are the numbers of hot, stopped and cold machines.
    assert_eq!(grades(&keeping(600, 120, 10)), (0, 0, 10));
    assert_eq!(grades(&keeping(800, 120, 10)), (0, 5, 5));
    assert_eq!(grades(&keeping(1_100, 120, 10)), (5, 5, 0));
    // If the deadline is shorter than a cold machine's start, only kept machines help.
    assert_eq!(grades(&keeping(100, 40, 10)), (0, 5, 0));
    assert_eq!(grades(&keeping(100, 20, 10)), (5, 0, 0));
    let late = mix(NOW, &keeping(1_000, 20, 10)).unwrap();
    assert_eq!(
        (late.hot, late.late),
        (10, true),
        "as much as caps allow, and it is said"
    );
    let mut measured = keeping(100, 40, 10);
    let record = PoolRecord {
        restarted: vec![30 * SECOND],
        ..PoolRecord::default()
    };
    measured.pools.insert(pool("a", Market::OnDemand), record);
    assert_eq!(grades(&measured), (0, 10, 0), "as measured, not as said");
    assert_eq!(mix(NOW, &fleet(&[])), None);
    // A newly bought (cold) machine boots in a minute, exactly half of the burst's time limit. The policy relies on
    // such machines only if the fleet has no stopped machine yet. Here it has one, so the policy wants stopped
    // machines. This hysteresis keeps a small change of the measured boot time from changing which machines are kept.
    let mut kept = keeping(600, 120, 10);
    kept.stopped = vec![resting(0, true)];
    assert_eq!(grades(&kept), (0, 6, 0));
    assert_eq!(grades(&keeping(600, 119, 100)), (0, 7, 0));
}

#[test]
fn an_open_visit_starts_one_spare_and_buys_nothing() {
    let mut fleet = keeping(40, 40, 10);
    fleet.stopped = vec![resting(1, true), resting(2, true)];
    assert_eq!(plan(&fleet).start, []);
    fleet.expected.push(crate::plan::Expected {
        env: EnvId(1),
        recogniser: "shelf".into(),
        locality: Locality::default(),
    });
    let scale = plan(&fleet);
    assert_eq!((scale.start.len(), scale.buy.len()), (1, 0));
    assert_eq!(scale.start[0].reason.ahead, Some(AheadReason::Visit));
    fleet.stopped.pop();
    fleet.units.push(idle(2, Market::OnDemand));
    let scale = plan(&fleet);
    assert_eq!(
        (scale.start.len(), scale.stop.len(), scale.release.len()),
        (0, 0, 0)
    );
}

#[test]
fn a_small_burst_gets_a_small_spare() {
    for (photos, kind) in [(12, "m4.large"), (1_000, "m4.10xlarge")] {
        let fleet = Fleet {
            market: sizes::wants(0).market,
            ..keeping(photos, 80, 10)
        };
        assert_eq!(mix(NOW, &fleet).unwrap().instance_type, kind);
    }
}

#[test]
fn a_spare_is_bought_once_and_stopped() {
    let mut fleet = Fleet {
        market: sizes::wants(0).market,
        ..keeping(12, 80, 10)
    };
    let first = plan(&fleet);
    assert_eq!(bought(&first), [(1, Market::OnDemand, vec!["a"])]);
    let wanted = &first.buy[0].wanted;
    let pool = wanted.pool(&wanted.choices[0]);

    fleet.units = vec![unit(pool.clone(), later(60))];
    assert_eq!(bought(&plan(&fleet)), [], "while it boots");

    fleet.units = vec![working(1, pool.clone(), Some(Time(NOW.0 - HOUR)))];
    let idle = plan(&fleet);
    assert_eq!((idle.buy.len(), idle.stop.len(), idle.release.len()), (0, 1, 0));

    fleet.units.clear();
    fleet.stopped = vec![StoppedSpare {
        pool,
        ..resting(1, true)
    }];
    let stopped = plan(&fleet);
    assert_eq!((stopped.buy.len(), stopped.release.len()), (0, 0));
}

#[test]
fn a_spare_is_replaced_only_after_its_type_was_refused_twice() {
    let mut fleet = Fleet {
        market: sizes::wants(0).market,
        ..keeping(12, 80, 10)
    };
    let wanted = &plan(&fleet).buy[0].wanted;
    let pool = wanted.pool(&wanted.choices[0]);
    fleet.stopped = vec![StoppedSpare {
        pool: pool.clone(),
        ..resting(1, true)
    }];
    for (refusals, replaced) in [(1, 0), (2, 1)] {
        let shut = PoolRecord {
            refusals,
            closed_until: Some(later(30)),
            ..PoolRecord::default()
        };
        let same = fleet
            .market
            .pools
            .keys()
            .filter(|other| other.instance_type == pool.instance_type);
        fleet.pools = same.map(|pool| (pool.clone(), shut.clone())).collect();
        let scale = plan(&fleet);
        assert_eq!(
            (scale.buy.len(), scale.release.len()),
            (replaced, replaced),
            "{scale:?}"
        );
    }
}

#[test]
fn machines_that_cannot_start_promise_nothing() {
    let mut fleet = keeping(100, 40, 100);
    fleet.needs[0].due = vec![(Some(later(40)), 100)];
    fleet.stopped = (1..9).map(|n| resting(n, true)).collect();
    fleet.last_launch = Some(NOW);
    let shut = PoolRecord {
        refusals: 1,
        closed_until: Some(later(600)),
        ..PoolRecord::default()
    };
    fleet.pools.insert(pool("a", Market::OnDemand), shut);
    let cold = Unit::coming(
        &fleet.market,
        &fleet.needs,
        &pool("b", Market::Spot),
        later(59),
        MicroUsd(40_000),
    );
    fleet.units = vec![cold];
    let scale = plan(&fleet);
    assert!(
        scale.start.is_empty() && scale.buy.is_empty(),
        "one is on its way for what is late: {scale:?}"
    );
    fleet.pools.clear();
    assert!(!plan(&fleet).start.is_empty());
    fleet.control.policy.caps.instances = 0;
    assert!(plan(&fleet).start.is_empty());
}

#[test]
fn machines_on_demand_are_bought_to_stand_still_and_are_stopped_when_idle() {
    let mut fleet = keeping(100, 40, 10);
    let of = |count, zone| (count, Market::OnDemand, vec![zone]);
    assert_eq!(bought(&plan(&fleet)), [of(2, "a"), of(2, "b"), of(1, "c")]);
    let because = plan(&fleet).buy[0].reason.ahead.clone();
    assert_eq!(because, Some(AheadReason::Burst { hot: 0, stopped: 5 }));
    // Five stopped machines are wanted, and three exist. So the two idle on-demand machines stop. The idle spot machine
    // is not released until all five stopped machines exist.
    fleet.stopped = (0..3).map(|n| resting(n, true)).collect();
    fleet.units = vec![
        idle(3, Market::OnDemand),
        idle(4, Market::OnDemand),
        idle(5, Market::Spot),
    ];
    let scale = plan(&fleet);
    let rest: Vec<_> = scale
        .stop
        .iter()
        .map(|one| (one.machine.0.as_str(), one.idle))
        .collect();
    assert_eq!(rest, [("i-3", HOUR), ("i-4", HOUR)]);
    assert!(scale.release.is_empty() && scale.buy.is_empty() && scale.start.is_empty());
    let mut stopped = keeping(100, 40, 10);
    stopped.stopped = (0..5).map(|n| resting(n, true)).collect();
    stopped.units = vec![idle(5, Market::Spot)];
    let scale = plan(&stopped);
    let gone: Vec<_> = scale
        .release
        .iter()
        .map(|one| (one.machine.0.as_str(), one.why))
        .collect();
    assert_eq!(gone, [("i-5", EndReason::Idle)]);
    assert!(scale.stop.is_empty() && scale.buy.is_empty());
    fleet.control.frozen = Some(Freeze {
        by: "ann".into(),
        at: NOW,
        why: String::new(),
    });
    assert!(plan(&fleet).stop.is_empty(), "scale-in is frozen");
}

#[test]
fn a_spare_neither_stops_nor_ends_if_it_would_start_again_at_once() {
    let mut fleet = keeping(20, 40, 2);
    fleet.units = vec![
        idle(1, Market::OnDemand),
        working(2, pool("a", Market::Spot), None),
    ];
    fleet.committed.instances = 2;
    assert_eq!(plan(&fleet).stop.len(), 1);
    // The other machine cannot do these in time. A new one would come too late to help, but a stopped one would not.
    fleet.needs[0].due = vec![(Some(later(50)), 70)];
    let scale = plan(&fleet);
    assert_eq!((scale.stop, scale.release), (vec![], vec![]));
}

#[test]
fn hot_ones_stay_and_one_with_work_never_stops() {
    let mut fleet = keeping(1_100, 120, 10);
    fleet.stopped = (0..5).map(|n| resting(n, true)).collect();
    fleet.units = (5..10).map(|n| idle(n, Market::OnDemand)).collect();
    let scale = plan(&fleet);
    assert!(scale.is_empty(), "five run and wait, five stand still: {scale:?}");
    let mut fleet = keeping(100, 40, 10);
    fleet.units = vec![working(1, pool("a", Market::OnDemand), None)];
    assert!(plan(&fleet).stop.is_empty());
}

#[test]
fn what_stands_still_is_started_before_anything_is_bought() {
    let mut fleet = keeping(100, 40, 100);
    fleet.needs[0].due = vec![(Some(later(180)), 1_000)];
    fleet.stopped = vec![resting(0, true), resting(1, false), resting(2, true)];
    let scale = plan(&fleet);
    let started: Vec<_> = scale.start.iter().map(|one| one.machine.0.as_str()).collect();
    assert_eq!(started, ["i-0", "i-2"], "one has not stopped yet");
    let because = &scale.start[0].reason;
    assert_eq!((because.missing, because.ready_in), (1_000, 20 * SECOND));
    // The two started machines do 160 photos each in time. Machines are bought for the other 680, with 112 s to do
    // them.
    assert_eq!(bought(&scale).iter().map(|(count, ..)| count).sum::<u32>(), 7);
    assert_eq!(scale.buy[0].reason.missing, 680);
    // A pool that could not start one machine is closed, so its other stopped machines are not started either.
    let record = PoolRecord {
        refusals: 1,
        closed_until: Some(later(30)),
        ..PoolRecord::default()
    };
    fleet.pools.insert(pool("a", Market::OnDemand), record);
    assert!(plan(&fleet).start.is_empty());
}

#[test]
fn one_that_starts_only_to_save_time_says_so() {
    let mut fleet = keeping(100, 40, 100);
    fleet.control.policy.minute = None;
    fleet.needs[0].due = vec![(Some(later(3_600)), 1_000)];
    fleet.units = vec![working(9, pool("a", Market::OnDemand), None)];
    fleet.stopped = vec![resting(0, true)];
    let because = &plan(&fleet).start[0].reason;
    assert_eq!((because.photos, because.missing), (1_000, 0));
    // The first two machines meet the deadline, so the third only saves time.
    fleet.units.clear();
    fleet.needs[0].due = vec![(Some(later(600)), 1_000)];
    fleet.stopped = (0..3).map(|n| resting(n, true)).collect();
    let missing = Vec::from_iter(plan(&fleet).start.iter().map(|start| start.reason.missing));
    assert_eq!(missing, [1_000, 420, 0]);
}

#[test]
fn the_first_that_starts_does_not_put_the_others_off() {
    let mut fleet = keeping(100, 40, 100);
    fleet.needs[0].due = vec![(Some(later(40)), 100)];
    fleet.stopped = (1..9).map(|n| resting(n, true)).collect();
    let pool = pool("a", Market::OnDemand);
    fleet.units = vec![Unit::coming(
        &fleet.market,
        &fleet.needs,
        &pool,
        later(20),
        MicroUsd(200_000),
    )];
    // A stopped machine that is started now does 20 photos in time. So five are needed, and one of them is already
    // starting. A newly bought machine would miss the deadline. The plan must still aim at the real deadline: if it
    // aimed at a later one, a single machine would seem enough.
    assert_eq!(plan(&fleet).start.len(), 4);
}

#[test]
fn what_is_kept_no_longer_ends() {
    let mut fleet = keeping(100, 40, 10);
    fleet.stopped = (0..7).map(|n| resting(n, true)).collect();
    let gone = |fleet: &Fleet| {
        let scale = plan(fleet);
        assert!(scale.release.iter().all(|one| one.why == EndReason::Spare));
        scale.release.len()
    };
    assert_eq!(gone(&fleet), 1, "a quarter more than are wanted stay");
    fleet.control.policy.spares = None;
    assert_eq!(gone(&fleet), 7);
    let mut deaf = keeping(100, 40, 10);
    deaf.stopped = fleet.stopped.clone();
    deaf.market = Arc::default();
    assert_eq!(gone(&deaf), 0, "who hears no prices knows nothing to be too much");
}

#[test]
fn one_that_the_cloud_does_not_stop_ends() {
    let mut fleet = keeping(100, 40, 10);
    fleet.stopped = (0..4)
        .map(|n| resting(n, true))
        .chain([resting(4, false)])
        .collect();
    assert!(plan(&fleet).is_empty());
    fleet.stopped[4].stopping = Some(Time(NOW.0 - 16 * MINUTE));
    let gone: Vec<_> = plan(&fleet)
        .release
        .into_iter()
        .map(|one| one.machine.0)
        .collect();
    assert_eq!(gone, ["i-4"]);
}

/// One on-demand machine at 0.200 USD an hour that has worked for `worked` µs, while spot costs 0.060.
fn dear_one(worked: u64, due: u64) -> Fleet {
    let mut fleet = fleet(&[(Some(later(600)), due)]);
    let machine = Unit {
        since: Some(Time(NOW.0 - worked)),
        price: MicroUsd(200_000),
        ..working(1, pool("a", Market::OnDemand), None)
    };
    fleet.units = vec![machine];
    fleet
}

#[test]
fn a_dearer_machine_is_replaced_when_it_has_cost_much_more_than_that_takes() {
    // A replacement at 0.060 USD an hour is billed for its minute of boot time. The on-demand machine costs 0.140 USD
    // an hour more. After 129 s, this extra cost reaches five times the cost of the boot, and the machine is replaced.
    assert!(plan(&dear_one(128 * SECOND, 300)).is_empty());
    let scale = plan(&dear_one(130 * SECOND, 300));
    assert_eq!(bought(&scale), [(1, Market::Spot, vec!["a"])]);
    assert!(scale.release.is_empty(), "replacement first");
    assert_matches!(&scale.buy[0].reason.ahead, Some(AheadReason::Cheaper { machine, .. }) if machine.0 == "i-1");
    // While the replacement is on its way nothing more is bought.
    let mut coming = dear_one(HOUR, 300);
    coming.units.push(unit(spot("a"), later(30)));
    assert!(plan(&coming).is_empty());
    // Once the replacement is working, the expensive machine is released.
    let mut there = dear_one(HOUR, 300);
    there.units.push(working(2, spot("a"), None));
    let scale = plan(&there);
    assert_eq!(scale.release.len(), 1);
    assert_eq!(
        (scale.release[0].machine.0.as_str(), scale.release[0].why),
        ("i-1", EndReason::Overpriced)
    );
    // Both machines are needed: none is released.
    let mut both = dear_one(HOUR, 900);
    both.units.push(working(2, spot("a"), None));
    let scale = plan(&both);
    assert!(scale.release.is_empty() && scale.buy.len() == 1);
}

#[test]
fn a_spot_machine_is_replaced_once_its_pool_has_been_dearer_for_long() {
    // A fleet with one spot machine, whose pool has cost 25 % more than the best pool for the given number of minutes.
    let dearer_for = |minutes: u64| {
        let mut fleet = dear_one(HOUR, 300);
        (fleet.units[0].pool, fleet.units[0].price) = (spot("c"), MicroUsd(75_000));
        let quote = Arc::make_mut(&mut fleet.market)
            .pools
            .get_mut(&spot("c"))
            .unwrap();
        quote.price = MicroUsd(75_000);
        quote.recent.push((Time(NOW.0 - minutes * MINUTE), quote.price));
        fleet
    };
    assert!(plan(&dearer_for(5)).is_empty(), "a short peak");
    let mut fleet = dearer_for(55);
    let scale = plan(&fleet);
    assert_eq!(bought(&scale), [(1, Market::Spot, vec!["a"])]);
    assert!(scale.release.is_empty(), "replacement first");
    fleet.units.push(working(2, spot("a"), None));
    assert_eq!(plan(&fleet).release[0].machine.0, "i-1");
}

#[test]
fn nothing_is_replaced_for_work_that_is_soon_over() {
    // The machine does one photo a second, and a replacement would be ready in a minute. The machine is replaced only
    // if the work lasts more than twice that time.
    assert!(plan(&dear_one(HOUR, 120)).is_empty());
    assert_eq!(plan(&dear_one(HOUR, 121)).buy.len(), 1);
    let mut comes = dear_one(HOUR, 30);
    comes.last_work = Some(Time(NOW.0 - 60 * SECOND));
    assert!(plan(&comes).is_empty(), "none has come for a minute");
    comes.last_work = Some(Time(NOW.0 - 59 * SECOND));
    assert_eq!(plan(&comes).buy.len(), 1, "more may come");
}

#[test]
fn what_is_kept_on_demand_is_not_replaced() {
    let mut fleet = dear_one(HOUR, 300);
    fleet.units.push(working(2, spot("a"), None));
    let kept = keeping(1, 40, 10).control.policy.spares;
    fleet.control.policy.spares = kept;
    let scale = plan(&fleet);
    assert!(scale.release.is_empty() && scale.buy.is_empty(), "{scale:?}");
}

#[test]
fn a_hot_one_on_demand_is_let_go_when_a_spot_one_is_there_instead() {
    let mut fleet = keeping(40, 20, 10);
    let dear = Unit {
        since: Some(Time(NOW.0 - HOUR)),
        price: MicroUsd(200_000),
        ..idle(1, Market::OnDemand)
    };
    fleet.units = vec![dear, idle(2, Market::Spot)];
    assert_eq!(mix(NOW, &fleet).unwrap().hot, 2);
    let scale = plan(&fleet);
    assert_eq!(bought(&scale), [(1, Market::Spot, vec!["a"])]);
    assert!(scale.release.is_empty(), "without it one is lacking");
    let comes = Unit {
        worker: None,
        ..working(3, spot("a"), Some(NOW))
    };
    fleet.units.push(comes);
    assert!(plan(&fleet).is_empty(), "what comes is not there");
    fleet.units[2].worker = working(3, spot("a"), None).worker;
    let scale = plan(&fleet);
    let gone: Vec<_> = scale.release.iter().map(|one| one.machine.0.as_str()).collect();
    assert_eq!((gone, scale.buy.len()), (vec!["i-1"], 0), "and once");
}

#[test]
fn letting_a_hot_one_go_asks_for_no_other() {
    // Five running and five stopped machines are wanted. A burst has left two more running ones.
    let mut fleet = keeping(1_100, 120, 20);
    fleet.control.policy.caps.instances = 10;
    fleet.stopped = (0..5).map(|n| resting(n, true)).collect();
    fleet.units = (5..12).map(|n| idle(n, Market::Spot)).collect();
    let scale = plan(&fleet);
    assert_eq!((scale.release.len(), scale.buy.len()), (2, 0));
    fleet.units.truncate(5);
    assert!(plan(&fleet).is_empty());
}

#[test]
fn nothing_is_replaced_by_what_may_not_be_bought() {
    let mut fleet = dear_one(HOUR, 300);
    for zone in ["a", "b", "c"] {
        let record = PoolRecord {
            overpriced: Some(NOW),
            flipped: Some(NOW),
            ..PoolRecord::default()
        };
        fleet.pools.insert(spot(zone), record);
    }
    assert!(plan(&fleet).buy.is_empty());
    // The spot pools stopped being overpriced ten seconds ago. The on-demand machine's extra cost counts only from
    // then.
    for zone in ["a", "b", "c"] {
        let record = fleet.pools.get_mut(&spot(zone)).unwrap();
        (record.overpriced, record.flipped) = (None, Some(Time(NOW.0 - 10 * SECOND)));
    }
    assert!(plan(&fleet).buy.is_empty());
}

#[test]
fn a_reservation_has_machines_when_its_pool_has_none() {
    let mut fleet = fleet(&[(Some(later(180)), 5_000)]);
    let closed = PoolRecord {
        refusals: 3,
        closed_until: Some(later(900)),
        ..PoolRecord::default()
    };
    for zone in ["a", "b", "c"] {
        for market in [Market::Spot, Market::OnDemand] {
            fleet.pools.insert(pool(zone, market), closed.clone());
        }
    }
    assert!(plan(&fleet).buy.is_empty());
    fleet.control.policy.commitments = vec![Commitment {
        region: "us-east-1".into(),
        zone_id: "b".into(),
        instance_type: "c5.xlarge".into(),
        machines: 3,
    }];
    let scale = plan(&fleet);
    assert_eq!(bought(&scale), [(3, Market::OnDemand, vec!["b"])]);
    assert!(scale.buy[0].reason.committed);
    let mut banned = |until| {
        let record = fleet.pools.get_mut(&pool("b", Market::OnDemand)).unwrap();
        record.banned = Some((until, "tester".into()));
        bought(&plan(&fleet)).len()
    };
    assert_eq!((banned(later(60)), banned(NOW)), (0, 1), "a ban ends");
    let there = (0..3).map(|n| working(n, pool("b", Market::OnDemand), None));
    fleet.units.extend(there);
    assert!(plan(&fleet).buy.is_empty(), "all of it is used");
}

#[test]
fn the_spare_that_is_bought_for_a_foreseen_wave_stays_until_it_comes() {
    let mut fleet = fleet(&[]);
    (fleet.control.policy.foresight, fleet.control.policy.spare) = (Foresight::Act, 50);
    // The forecast from past weeks says that the work at this time needs three machines.
    fleet.forecasts = vec![Forecast {
        recogniser: "shelf".into(),
        quarter: 0,
        rate: 3_000_000,
    }];
    let machines: u32 = bought(&plan(&fleet)).iter().map(|(count, ..)| count).sum();
    assert_eq!(machines, 4);
    fleet.units = (1..=5).map(|number| idle(number, Market::Spot)).collect();
    assert_eq!(plan(&fleet).release.len(), 1);
    fleet.units.truncate(4);
    assert_eq!(plan(&fleet).release, []);
}
