//! Where machines are bought: near the photos, in allowed regions, on commitments (machines that are paid for in any
//! case), and in other pools if the best one has no machines.

use super::*;
use crate::plan::fleet::{Forecast, Locality};
use crate::policy::{Commitment, Escape};
use crate::state::{Doubt, Fault, Part};
use crate::types::EnvId;

const HOME: &str = "us-east-1";
const AWAY: &str = "eu-west-1";
const ENV: EnvId = EnvId(7);

/// A fleet whose market has the usual three zones, and one zone in another region. `away`: the price of a machine in
/// the other region, in thousandths of the price in the cheapest usual zone. `way`: the price of transferring photos to
/// the other region, in millionths of USD per GB; `None` if unknown.
fn two_regions(away: u64, way: Option<u64>, place: Locality) -> Fleet {
    let mut fleet = fleet(&[(Some(later(180)), 1_000)]);
    fleet.needs[0].locality = place;
    fleet.needs[0].env = ENV;
    let mut market = market();
    let there = Pool {
        region: AWAY.into(),
        ..spot("e")
    };
    let price = 60_000 * away / 1_000;
    let quote = market.pools[&spot("a")].clone();
    let speed = market.speeds["shelf"][&spot("a")];
    market.pools.insert(
        there.clone(),
        Quote {
            price: MicroUsd(price),
            ..quote
        },
    );
    let machine = MicroUsd(speed.machine.0 * away / 1_000);
    market
        .speeds
        .get_mut("shelf")
        .expect("it is there")
        .insert(there, Speed { machine, ..speed });
    if let Some(way) = way {
        market
            .transfer_costs
            .insert((HOME.into(), AWAY.into()), MicroUsd(way));
    }
    fleet.market = Arc::new(market);
    fleet
}

fn at(home: &str, regions: &[&str]) -> Locality {
    Locality {
        home: home.into(),
        regions: regions.iter().map(|one| one.to_string()).collect(),
    }
}

/// The region, market and zone of the first launch.
fn first(fleet: &Fleet) -> Option<(String, Market, String)> {
    let scale = plan(fleet);
    let wanted = &scale.buy.first()?.wanted;
    Some((
        wanted.region.clone(),
        wanted.market,
        wanted.choices[0].zone_id.clone(),
    ))
}

fn region(fleet: &Fleet) -> Option<String> {
    first(fleet).map(|(region, ..)| region)
}

/// Closes all pools of a region, as if none had a machine.
fn dry(fleet: &mut Fleet, region: &str) {
    let closed = PoolRecord {
        closed_until: Some(later(60)),
        ..PoolRecord::default()
    };
    let pools: Vec<Pool> = fleet
        .market
        .pools
        .keys()
        .filter(|pool| pool.region == region)
        .cloned()
        .collect();
    fleet
        .pools
        .extend(pools.into_iter().map(|pool| (pool, closed.clone())));
}

#[test]
fn the_download_of_a_new_worker_counts_against_another_region() {
    let mut fleet = two_regions(500, Some(20_000), Locality::default());
    Arc::make_mut(&mut fleet.market).home.region = HOME.into();
    assert_eq!(region(&fleet).as_deref(), Some(AWAY));
    fleet.control.policy.download_mb = Some(430);
    assert_eq!(region(&fleet).as_deref(), Some(HOME));
}

#[test]
fn photos_of_a_new_recogniser_raise_no_alarm_before_the_market_knows_it() {
    let mut new = fleet(&[(Some(later(180)), 100)]);
    Arc::make_mut(&mut new.market).speeds.clear();
    assert_eq!(plan(&new).shortage, None);
    let market = Arc::make_mut(&mut new.market);
    market.speeds.insert("shelf".into(), Default::default());
    let short = plan(&new).shortage.flatten().expect("no pool can run it");
    assert_eq!(short.why, ShortageCause::NoPool);
}

#[test]
fn photos_stay_in_their_region_unless_another_saves_more_than_their_way_costs() {
    let home = || at(HOME, &[]);
    let cases = [
        // The other region's machines are a fifth cheaper, and the transfer of photos is free.
        (800, Some(0), home(), AWAY),
        // The other region's machines are a twentieth cheaper: not enough to leave the photos' region.
        (950, Some(0), home(), HOME),
        // The other region's machines cost half, but the transfer of 3 GB for a thousand photos costs more than the
        // machines.
        (500, Some(20_000), home(), HOME),
        // The transfer price does not matter if the photos' region is unknown.
        (950, Some(20_000), Locality::default(), AWAY),
        // The other region's machines cost half, but the transfer price is unknown.
        (500, None, home(), HOME),
    ];
    for (away, way, place, expected) in cases {
        let fleet = two_regions(away, way, place.clone());
        assert_eq!(
            region(&fleet).as_deref(),
            Some(expected),
            "{away} {way:?} {place:?}"
        );
    }
    let mut dry_home = two_regions(950, Some(20_000), home());
    dry(&mut dry_home, HOME);
    assert_eq!(region(&dry_home).as_deref(), Some(AWAY), "the region is dry");
    let mut unknown = two_regions(950, None, home());
    dry(&mut unknown, HOME);
    let scale = plan(&unknown);
    assert!(scale.buy.is_empty(), "the way is not known");
}

#[test]
fn an_environments_regions_are_kept_whatever_it_costs() {
    let mut fleet = two_regions(2_000, Some(1_000_000), at(HOME, &[AWAY]));
    assert_eq!(region(&fleet).as_deref(), Some(AWAY), "dearer, and far");
    dry(&mut fleet, AWAY);
    assert_eq!(region(&fleet), None, "dry: its photos wait");
    let short = plan(&fleet).shortage.flatten().expect("it is said");
    assert_eq!(short.why, ShortageCause::AllClosed);
    let nowhere = two_regions(500, Some(0), at(HOME, &["ap-south-1"]));
    assert_eq!(region(&nowhere), None);
}

#[test]
fn an_environments_money_buys_no_more_than_it_has() {
    let all: u32 = plan(&two_regions(1_000, None, at(HOME, &[])))
        .buy
        .iter()
        .map(|buy| buy.wanted.count)
        .sum();
    let mut fleet = two_regions(1_000, None, at(HOME, &[]));
    // For each machine, the cost of five minutes is reserved: 16 667 millionths of USD at 0.2 USD an hour. The
    // environment may still spend 40 000 millionths, which is enough for two machines.
    fleet.left.insert(ENV, 40_000);
    let scale = plan(&fleet);
    let bought: u32 = scale.buy.iter().map(|buy| buy.wanted.count).sum();
    assert_eq!(bought, 2, "of {all}");
    assert_eq!(scale.buy[0].reason.capped, Some(Capped::Environment));
    fleet.left.insert(ENV, 0);
    let scale = plan(&fleet);
    assert!(scale.buy.is_empty());
    let short = scale
        .shortage
        .flatten()
        .expect("that photos will be late is said");
    assert_eq!(short.why, ShortageCause::Capped(Capped::Environment));
    // The limit of one environment does not affect another one.
    fleet.needs[0].env = EnvId(8);
    assert_eq!(
        plan(&fleet).buy.iter().map(|buy| buy.wanted.count).sum::<u32>(),
        all
    );
}

#[test]
fn what_comes_after_the_best_is_the_policys_to_say() {
    let closed = PoolRecord {
        closed_until: Some(later(60)),
        ..PoolRecord::default()
    };
    let mut fleet = fleet(&[(Some(later(180)), 1_000)]);
    let open = plan(&fleet);
    assert_eq!(open.buy[0].reason.escape, None, "the best may be had");
    fleet.pools.insert(spot("a"), closed);
    let first = |fleet: &Fleet, escape: &[Escape]| {
        let mut fleet = fleet.clone();
        fleet.control.policy.escape = escape.to_vec();
        let scale = plan(&fleet);
        let (wanted, because) = (&scale.buy[0].wanted, &scale.buy[0].reason);
        assert_eq!(
            because.instead_of.as_ref().map(|one| one.2),
            Some(NotChosen::Closed)
        );
        (wanted.market, wanted.choices[0].zone_id.clone(), because.escape)
    };
    let zone = (Market::Spot, "b".to_owned(), Some(Escape::Zone));
    assert_eq!(first(&fleet, &[]), zone, "by cost");
    assert_eq!(first(&fleet, &[Escape::Zone]), zone);
    let on_demand = (Market::OnDemand, "a".to_owned(), Some(Escape::Market));
    assert_eq!(first(&fleet, &[Escape::Market, Escape::Zone]), on_demand);
}

#[test]
fn what_is_paid_for_comes_first_and_once() {
    let mut fleet = fleet(&[(Some(later(180)), 5_000)]);
    fleet.control.policy.commitments = vec![Commitment {
        region: HOME.into(),
        zone_id: String::new(),
        instance_type: "c5.xlarge".into(),
        machines: 3,
    }];
    let bought = |fleet: &Fleet| -> Vec<(u32, Market, bool)> {
        let scale = plan(fleet);
        scale
            .buy
            .iter()
            .map(|buy| (buy.wanted.count, buy.wanted.market, buy.reason.committed))
            .collect()
    };
    assert_eq!(
        bought(&fleet),
        [
            (3, Market::OnDemand, true),
            (16, Market::Spot, false),
            (14, Market::Spot, false),
            (14, Market::Spot, false)
        ]
    );
    fleet
        .units
        .extend((0..2).map(|n| working(n, pool("b", Market::OnDemand), None)));
    assert_eq!(bought(&fleet)[0].0, 1, "two of the three are there");
    fleet.units.push(working(2, pool("c", Market::OnDemand), None));
    assert!(bought(&fleet).iter().all(|one| one.1 == Market::Spot));
}

#[test]
fn spot_above_the_price_on_demand_is_not_asked_for() {
    let mut fleet = fleet(&[(Some(later(600)), 12)]);
    let mut market = market();
    for (_, quote) in market
        .pools
        .iter_mut()
        .filter(|(pool, _)| pool.market == Market::Spot)
    {
        quote.price = MicroUsd(quote.on_demand.0 + 1_000);
    }
    fleet.market = Arc::new(market);
    let scale = plan(&fleet);
    assert_eq!(scale.buy[0].wanted.market, Market::OnDemand);
}

#[test]
fn photos_that_have_slots_get_a_probe_only_while_a_stream_of_them_lasts() {
    let probes = |machine: &Unit, photos, is_stream: bool, quiet_for: u64| {
        let mut fleet = fleet(&[(Some(later(900)), photos)]);
        fleet.units = vec![machine.clone()];
        fleet.last_work = Some(Time(NOW.0 - quiet_for * SECOND));
        fleet.forecasts.extend(is_stream.then(|| Forecast {
            recogniser: "shelf".into(),
            quarter: Forecast::NOW,
            rate: 1,
        }));
        fail(&mut fleet, Fault::NoJoin, NOW);
        let mut buys = plan(&fleet).buy.into_iter();
        buys.any(|buy| matches!(buy.reason.ahead, Some(AheadReason::Probe(_))))
    };
    // Each machine has four slots.
    for machine in [working(1, spot("b"), None), unit(spot("b"), later(30))] {
        assert!(probes(&machine, 5, false, 9), "a photo has no slot");
        assert!(probes(&machine, 4, true, 1), "the stream goes on");
        assert!(!probes(&machine, 4, true, 9), "the stream has ended");
        assert!(!probes(&machine, 4, false, 1), "a few photos are no stream");
    }
}

#[test]
fn photos_that_a_leaving_machine_holds_get_no_probe() {
    let mut fleet = fleet(&[(Some(later(900)), 30)]);
    fail(&mut fleet, Fault::NoJoin, NOW);
    for (held, is_probed) in [(20, true), (30, false)] {
        let leaving = Unit {
            leaves: true,
            held,
            ..working(2, spot("b"), None)
        };
        fleet.units = vec![working(1, spot("b"), None), leaving];
        let is_probe = |buy: &Buy| matches!(buy.reason.ahead, Some(AheadReason::Probe(_)));
        assert_eq!(plan(&fleet).buy.iter().any(is_probe), is_probed);
    }
}

/// Notes that a machine of the pool `spot("a")` has failed `at` this time.
fn fail(fleet: &mut Fleet, fault: Fault, at: Time) {
    let doubt = Doubt {
        fault,
        words: String::new(),
        tries: 1,
        since: at,
        at,
        counts_from: at,
        retry: NOW,
        template: 0,
        spec: SpecId::default(),
    };
    fleet.control.doubts.0.insert(Part::Pool(spot("a")), doubt);
}

#[test]
fn no_wide_fleet_is_bought_for_the_seconds_after_a_boot() {
    let machines = |due: u64, fault: Fault, ago: u64| -> u32 {
        let mut fleet = fleet(&[(Some(later(due)), 300)]);
        fail(&mut fleet, fault, Time(NOW.0 - ago * SECOND));
        plan(&fleet).buy.iter().map(|buy| buy.wanted.count).sum()
    };
    // A machine takes a minute to be ready.
    let (half, quarter) = (machines(90, Fault::NoJoin, 120), machines(75, Fault::NoJoin, 120));
    assert!(quarter > 2 * half, "{quarter} and {half}");
    assert_eq!(machines(65, Fault::NoJoin, 119), half);
    assert_eq!(machines(65, Fault::NoJoin, 120), quarter);
    assert_eq!(machines(65, Fault::Dry, 1), quarter);
}
