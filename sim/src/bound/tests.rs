use proptest::prelude::*;
use rebound_core::policy::{HOUR, Step, Terms};
use rebound_core::types::{MicroUsd, SECOND, Time};

use super::exact::exact;
use super::search::best;
use super::steps::Steps;
use super::worth::Worth;
use super::*;
use crate::play::Wave;

mod plans;
mod waves;

/// Number of cases for each property: `PROPTEST_CASES` if it is set, else 100.
fn cases() -> u32 {
    /// The number of cases that proptest uses by default.
    const UNSAID: u32 = 256;
    match ProptestConfig::default().cases {
        UNSAID => 100,
        said => said,
    }
}

const BEGIN: u64 = 1_000_000 * SECOND;
const MINUTE: u64 = 60 * SECOND;

fn at(seconds: u64) -> Time {
    Time(BEGIN + seconds * SECOND)
}

fn price(from: u64, micro_usd: u64) -> Step {
    Step {
        at: at(from),
        price: MicroUsd(micro_usd),
    }
}

/// A machine with two slots at 0.36 USD an hour, which is 100 millionths a second. A photo takes 1 s, a boot 30 s.
fn pool(name: &str) -> PoolCase {
    PoolCase {
        name: name.into(),
        prices: vec![price(0, 360_000)],
        max: MicroUsd(u64::MAX),
        room: Vec::new(),
        vcpus: 2,
        slots: 2,
        photo_us: SECOND,
        boot_us: 30 * SECOND,
        paid: 0,
        there: 0,
    }
}

/// A random pool, with one to three prices and random speeds.
fn some_pool() -> impl Strategy<Value = PoolCase> {
    let prices = prop::collection::vec((1u64..1_500, 300_000u64..700_000), 1..4);
    (prices, 1u32..5, 5u64..30, 0u64..90).prop_map(|(mut prices, slots, photo, boot)| {
        prices.sort_unstable();
        PoolCase {
            prices: prices.into_iter().map(|(from, each)| price(from, each)).collect(),
            max: MicroUsd(600_000),
            vcpus: slots,
            slots,
            photo_us: photo * SECOND,
            boot_us: boot * SECOND,
            ..pool("some")
        }
    })
}

/// One hour, in which all photos arrive at once after ten minutes and are due five minutes later.
fn case(photos: u64) -> Case {
    Case {
        begin: at(0),
        end: at(3_600),
        pools: vec![pool("one")],
        waves: vec![Wave {
            at: at(600),
            photos,
            over: 0,
            work: 0,
        }],
        together: 12,
        early_us: 0,
        deadline_us: 5 * MINUTE,
        late: 0,
        machines: 1_000,
        vcpus: 10_000,
        notice_us: 0,
        terms: Terms::default(),
        step_us: SECOND,
    }
}

fn of(case: &Case) -> Bound {
    let bound = bound(case).expect("a sound case");
    assert!(bound.plain_micro_usd <= bound.boot_aware_micro_usd, "{bound:?}");
    bound
}

/// Asserts that two numbers differ by at most a thousandth.
#[track_caller]
fn is_near(one: u64, other: u64) {
    assert!(one.abs_diff(other) * 1_000 <= other, "{one} is not {other}");
}

#[test]
fn a_wave_costs_its_work_and_a_boot_for_as_long_as_it_may_take() {
    // Ten machines process 6 000 photos in 300 s, and each boots for 30 s.
    let bound = of(&case(6_000));
    is_near(bound.plain_micro_usd, 10 * 300 * 100);
    is_near(bound.boot_aware_micro_usd, 10 * 330 * 100);
    assert_eq!(exact(&case(6_000), 6_000, at(600), at(900)), Some(10 * 330 * 100));
    assert!(bound.gap() < 1e-4 && bound.late == 0, "{bound:?}");
}

#[test]
fn volume_and_address_are_paid_for_as_long_as_the_machine() {
    let mut one = case(6_000);
    one.terms.volume = MicroUsd(3_600);
    one.terms.address = MicroUsd(32_400);
    is_near(of(&one).boot_aware_micro_usd, 10 * 330 * 110);
}

#[test]
fn a_start_is_billed_a_minute_at_least() {
    // A machine that is needed for only ten seconds is billed for a minute.
    let mut one = case(200);
    one.deadline_us = 10 * SECOND;
    is_near(of(&one).boot_aware_micro_usd, 10 * 60 * 100);
    one.pools[0].boot_us = 55 * SECOND;
    is_near(of(&one).boot_aware_micro_usd, 10 * 65 * 100);
}

#[test]
fn late_photos_wait_for_a_machine_that_boots_anyway() {
    let mut one = case(6_000);
    one.late = 600;
    // Nine machines finish the 5 400 photos that must be in time in 300 s, and then the 600 late ones in 33 s.
    is_near(of(&one).boot_aware_micro_usd, 9 * 330 * 100 + 300 * 100);
    one.late = 6_000;
    // The simulated hour ends 3 000 s after the photos arrive, which is enough for one machine to process them all. So
    // only one boot is added to the cost of the work.
    let all = of(&one).boot_aware_micro_usd;
    assert!((300_000..303_700).contains(&all), "{all}");
    // Photos that may be late wait until the price falls.
    one.pools[0].prices.push(price(2_000, 36_000));
    let all = of(&one).boot_aware_micro_usd;
    assert!((30_000..30_700).contains(&all), "{all}");
}

#[test]
fn machines_that_are_there_boot_no_more() {
    let mut one = case(6_000);
    one.waves[0].at = at(0);
    one.pools[0].there = 4;
    // The photos arrive as the simulation begins, so no machine can boot in advance. After a boot of 30 s, new machines
    // have only 270 s for the photos that the four running machines cannot do.
    let left = 6_000 - 4 * 600;
    is_near(
        of(&one).boot_aware_micro_usd,
        4 * 300 * 100 + left * 300 * 100 / 540,
    );
}

#[test]
fn machines_that_are_paid_for_cost_nothing_more() {
    let mut one = case(6_000);
    one.pools[0].paid = 4;
    is_near(of(&one).boot_aware_micro_usd, 6 * 330 * 100);
    assert!(of(&one).plain_micro_usd > 5 * 300 * 100);
    one.terms.volume = MicroUsd(36_000);
    is_near(of(&one).boot_aware_micro_usd, 6 * 330 * 110 + 4 * 300 * 10);
}

#[test]
fn the_second_of_two_machines_is_paid_for_only_while_there_are_two() {
    // Two machines work for ten seconds, and each is billed for a minute. A reservation pays for one machine at a time.
    // In the cheapest plan, the first machine ends after the ten seconds, and the reservation then pays for the rest of
    // the second machine's minute. So only ten seconds cost extra.
    let mut one = case(40);
    one.deadline_us = 10 * SECOND;
    one.pools[0].boot_us = 0;
    one.pools[0].paid = 1;
    is_near(of(&one).boot_aware_micro_usd, 10 * 100);
}

#[test]
fn what_a_cheap_pool_has_no_room_for_is_dear() {
    let mut one = case(6_000);
    let mut dear = pool("dear");
    dear.prices[0].price = MicroUsd(720_000);
    one.pools.push(dear);
    is_near(of(&one).boot_aware_micro_usd, 10 * 330 * 100);
    one.pools[0].room = vec![(at(0), 3)];
    let whole = 3 * 330 * 100 + 7 * 330 * 200;
    is_near(of(&one).boot_aware_micro_usd, whole);
    assert_eq!(exact(&one, 6_000, at(600), at(900)), Some(whole));
    // The cheap pool closes 100 s after the photos arrive, so 30 machines boot and work until then. With an
    // interruption notice of a minute, they work for another minute.
    one.pools[0].room = vec![(at(0), 1_000), (at(700), 0)];
    is_near(of(&one).boot_aware_micro_usd, 30 * 130 * 100);
    one.notice_us = MINUTE;
    is_near(of(&one).boot_aware_micro_usd, 6_000 * 190 * 100 / 320);
    one.pools[0].room = vec![(at(0), 0)];
    is_near(of(&one).boot_aware_micro_usd, 10 * 330 * 200);
}

#[test]
fn caps_ask_for_the_machines_that_do_more() {
    let mut one = case(6_000);
    let mut large = pool("large");
    (large.slots, large.vcpus) = (8, 8);
    large.prices[0].price = MicroUsd(4 * 720_000);
    one.pools.push(large);
    one.machines = 7;
    // With at most seven machines, the cheapest plan has six small ones and a large one.
    is_near(of(&one).boot_aware_micro_usd, 6 * 330 * 100 + 330 * 800);
}

#[test]
fn what_no_machines_can_do_in_time_may_be_late() {
    let mut one = case(6_000);
    // Five machines process half of the photos in time, and the rest immediately after.
    one.vcpus = 10;
    let found = of(&one);
    assert!((3_000..3_100).contains(&found.late), "{found:?}");
    is_near(found.boot_aware_micro_usd, 5 * 630 * 100);
    // The simulated hour ends 3 000 s after the photos arrive. In that time, one machine can process 6 000 photos, but
    // not 6 100.
    (one.vcpus, one.waves[0].photos) = (2, 6_100);
    assert!(
        bound(&one)
            .expect_err("it is too much")
            .0
            .contains("too few machines")
    );
}

#[test]
fn work_is_done_while_it_is_cheap() {
    let mut one = case(6_000);
    one.pools[0].prices.push(price(750, 1_080_000));
    // The price triples halfway to the deadline. So 20 machines that work for the first 150 s cost less than 10
    // machines that work for 300 s.
    is_near(of(&one).boot_aware_micro_usd, 20 * 180 * 100);
    one.pools[0].max = MicroUsd(360_000);
    is_near(of(&one).boot_aware_micro_usd, 10 * 330 * 100);
}

#[test]
fn photos_that_are_submitted_early_may_still_find_the_old_price() {
    // Of two jobs, the second arrives when the price rises to ten times as much.
    let mut one = case(24);
    one.waves[0].over = 240 * SECOND;
    one.pools[0].prices.push(price(720, 3_600_000));
    is_near(of(&one).plain_micro_usd, 6 * 100 + 6 * 1_000);
    one.early_us = SECOND;
    is_near(of(&one).plain_micro_usd, 12 * 100);
    // No job is submitted before its wave begins.
    one.waves[0].over = 0;
    one.pools[0].prices = vec![price(0, 360_000), price(600, 3_600_000)];
    is_near(of(&one).plain_micro_usd, 12 * 1_000);
}

#[test]
fn what_does_not_fit_a_step_is_rounded_for_the_plan() {
    let mut one = case(0);
    (one.step_us, one.notice_us) = (20 * SECOND, 15 * SECOND);
    one.waves = vec![Wave {
        at: at(610),
        photos: 24,
        over: 30 * SECOND,
        work: 0,
    }];
    one.pools[0].prices = vec![price(0, 900), price(50, 100), price(70, 200)];
    one.pools[0].room = vec![(at(0), 5), (at(50), 3), (at(110), 9)];
    let steps = Steps::new(&one);
    let pool = &steps.pools[0];
    assert_eq!((pool.boot, pool.least), (1, 3), "30 s, and a minute");
    let first = |series: &series::Series| [0, 1, 2, 3, 4, 5].map(|step| series.at(step));
    assert_eq!(first(&pool.price), [900, 900, 100, 100, 200, 200]);
    assert_eq!(first(&steps.limits[0].max), [5, 5, 5, 5, 3, 9]);
    // Two jobs arrive, at 610 s and 625 s, each due after 300 s.
    let loads: Vec<_> = steps
        .loads
        .iter()
        .map(|load| (load.within.clone(), load.photos))
        .collect();
    assert_eq!(loads, [(30..46, 12), (31..47, 12)]);
}

#[test]
fn a_solver_that_is_stopped_early_still_bounds() {
    let case = case(6_000);
    let steps = Steps::new(&case);
    let plain = plain::worth(&steps).photo;
    let whole = of(&case).boot_aware_micro_usd;
    for rounds in 0..12 {
        let found = best(&steps, &plain, rounds).worth.proven(&steps).micro_usd();
        assert!(found <= whole, "{rounds}: {found}");
    }
    assert!(best(&steps, &plain, 8).worth.proven(&steps).micro_usd() > whole / 2);
}

#[test]
fn worth_by_which_a_machine_gains_is_found_and_lowered() {
    let case = case(6_000);
    let steps = Steps::new(&case);
    // Ten machines run for 330 s at 100 millionths of USD a second, which is 55 for each photo.
    let worth = |each: f64| {
        let mut photo = vec![0; steps.count];
        photo[600..900].fill((each * HOUR as f64) as u64);
        Worth::of(photo, 1 << 60, &steps)
    };
    assert_eq!(worth(54.999).gains(&steps), []);
    let gains = worth(56.0).gains(&steps);
    assert!(gains.len() == 1 && gains[0].steps == (600..900), "{gains:?}");
    is_near(worth(54.999).proven(&steps).micro_usd(), 330_000);
    is_near(worth(500.0).proven(&steps).micro_usd(), 330_000);
}

#[test]
fn who_ends_within_the_first_minute_pays_for_it_but_leaves_the_place() {
    let mut case = case(20);
    case.pools[0].boot_us = 0;
    let steps = Steps::new(&case);
    // From second 600 to 610, a machine can process twenty photos. Their value exceeds the machine's minimum charge of
    // one minute. At all other times, the rent (the price that the bound puts on the pool's scarce capacity) is very
    // high.
    let mut photo = vec![0; steps.count];
    photo[600..610].fill(400 * HOUR);
    let mut worth = Worth::of(photo, 0, &steps);
    for (step, rent) in [(0, 1_000_000_000), (600, 0), (610, 1_000_000_000)] {
        worth.rents[0].then(step, rent);
    }
    let gains = worth.gains(&steps);
    assert!(gains.len() == 1 && gains[0].steps == (600..610), "{gains:?}");
    assert_eq!(
        gains[0].worth / (gains[0].worth - gains[0].cost),
        4,
        "8 000 for 6 000"
    );
}

#[test]
fn cases_that_have_no_bound_say_why() {
    let refused = |change: fn(&mut Case)| {
        let mut one = case(10);
        change(&mut one);
        bound(&one).expect_err("it has none").0
    };
    assert!(refused(|one| one.terms.hourly = true).contains("by the second"));
    assert!(refused(|one| one.step_us = 7 * SECOND).contains("part of a minute"));
    assert!(refused(|one| one.end = one.begin).contains("steps"));
    assert!(refused(|one| one.waves[0].at = one.end).contains("between"));
    assert!(refused(|one| one.pools[0].slots = 0).contains("one: no price, no slot"));
    assert!(refused(|one| one.pools.clear()).contains("pools"));
    let mut none = case(0);
    none.waves.clear();
    assert_eq!(of(&none).boot_aware_micro_usd, 0);
}
