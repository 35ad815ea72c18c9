use std::collections::BTreeMap;

use rebound_core::event::Fact;
use rebound_core::plan::ShortageCause;
use rebound_core::policy::{BuyingPolicy, Caps, Foresight, Mode, Spares, Threshold};
use rebound_core::policy::{Step, Terms};
use rebound_core::types::{Market, MicroUsd, Pool};
use rebound_pricer::pool::on_demand;

use super::*;

mod listed;
mod nights;
mod queue;
mod quota;
mod real_days;
mod trickle;

const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// Start of the simulated market, in µs since 1970: 2016-04-19.
const BEGIN: u64 = 1_461_024_000 * SECOND;

/// Invariant P1: the longest time for which a machine may hold assigned photos after its interruption notice, in µs.
const HELD_MAX: u64 = 110 * SECOND;

fn pool(zone: &str) -> Pool {
    Pool {
        region: "us-east-1".into(),
        zone_id: zone.into(),
        instance_type: "c4.2xlarge".into(),
        market: Market::Spot,
    }
}

/// Three zones with spot at a fifth of the on-demand price of 0.40 USD.
pub(super) fn market(era: Era) -> SimMarket {
    let zones = ["use1-az1", "use1-az2", "use1-az3"].map(pool);
    let step = |at| Step {
        at: Time(BEGIN + at),
        price: MicroUsd(80_000),
    };
    SimMarket {
        era,
        spot: zones.iter().map(|pool| (pool.clone(), vec![step(0)])).collect(),
        on_demand: zones
            .iter()
            .map(|pool| (pool.clone(), MicroUsd(400_000)))
            .collect(),
        capacities: BTreeMap::new(),
        terms: Terms::default(),
        span: (Time(BEGIN), Time(BEGIN + 100 * HOUR)),
    }
}

/// A scenario of one hour with these photos and generous caps.
pub(super) fn scenario(market: SimMarket, waves: Vec<Wave>) -> Scenario {
    Scenario {
        market: Arc::new(market),
        from: Time(BEGIN + HOUR),
        until: Time(BEGIN + 2 * HOUR),
        waves,
        deadline: 10 * MINUTE,
        photos_per_job: 12,
        photo: 2 * SECOND,
        boot: (25 * SECOND, 45 * SECOND),
        types: BTreeMap::new(),
        taken: 0,
        never_join: 0,
        die_at_boot: 0,
        policy: BuyingPolicy {
            mode: Mode::Act,
            caps: Caps {
                vcpus: 4_000,
                instances: 400,
                hour: 200_000_000,
                day: 1_000_000_000,
                ..BuyingPolicy::default().caps
            },
            ..BuyingPolicy::default()
        },
        baseline: None,
        behaviour: faultless_cloud(),
        step: step(SECOND, 0),
        seed: 1,
        watch: |_| {},
        cluster: Default::default(),
        outages: Vec::new(),
        works: vec![Default::default()],
    }
}

pub(super) fn wave(photos: u64, over: u64) -> Wave {
    Wave {
        at: Time(BEGIN + HOUR + MINUTE),
        photos,
        over,
        work: 0,
    }
}

#[test]
fn a_wave_is_done_in_time_and_the_books_agree() {
    let scenario = scenario(market(Era::Modern), vec![wave(3_000, MINUTE)]);
    let outcome = play(&scenario).expect("known types");
    assert_eq!((outcome.photos, outcome.jobs), (3_000, 250));
    assert_eq!(
        (outcome.unended, outcome.late_photos, outcome.late_jobs),
        (0, 0, 0)
    );
    assert!(outcome.machines > 0 && outcome.micro_usd > 0);
    let off = outcome.ledger_micro_usd.abs_diff(outcome.micro_usd);
    assert!(off * 100 <= outcome.micro_usd, "{outcome:?}");
    assert!(outcome.age.p50_us <= outcome.age.p99_us && outcome.age.max_us < scenario.deadline);
    assert_eq!(
        play(&scenario).expect("known types"),
        outcome,
        "one seed, one run"
    );
}

#[test]
fn money_goes_to_photos_boots_and_empty_slots() {
    let mut scenario = scenario(market(Era::Modern), vec![wave(3_000, MINUTE)]);
    scenario.boot = (30 * SECOND, 30 * SECOND);
    let one = play(&scenario).expect("known types");
    let split = one.split;
    let all = split.work_micro_usd + split.boot_micro_usd + split.idle_micro_usd + split.lost_micro_usd;
    assert_eq!((all, split.lost_micro_usd), (one.micro_usd, 0));
    let bought = one.bought.values();
    let (machines, paid) = bought.fold((0, 0), |(n, usd), pool| (n + pool.machines, usd + pool.micro_usd));
    assert_eq!((machines, paid), (one.machines, one.micro_usd));
    // A machine with its volume and address costs 0.087 USD an hour, so a boot of 30 s costs about 720 millionths of
    // USD. The upper limit allows for the extra second that passes until the worker's session begins.
    let boots = one.machines * 720;
    assert!(
        (boots..boots * 11 / 10).contains(&split.boot_micro_usd),
        "{one:?}"
    );
    scenario.photo *= 2;
    let twice = play(&scenario).expect("known types").split.work_micro_usd;
    let percent = twice * 100 / split.work_micro_usd;
    assert!((195..=205).contains(&percent), "{percent} %");
}

#[test]
fn whole_machines_cost_no_less_than_parts_of_them_and_no_more_than_a_policy() {
    let once = scenario(market(Era::Modern), vec![wave(3_000, 0)]);
    let paid = play(&once).expect("known types").plain_micro_usd;
    let parts = least(&once, 0).expect("it can be done").boot_aware_micro_usd;
    let cheapest = |scenario: &Scenario| whole(scenario).expect("known types");
    let one = cheapest(&once).expect("a wave by itself");
    assert!(parts <= one && one <= paid, "{parts} {one} {paid}");
    let mut often = scenario(market(Era::Modern), vec![wave(3_000, 0); 2]);
    assert_eq!(cheapest(&often), Some(2 * one));
    often.waves = vec![wave(3_000, 0); 7];
    assert_eq!(cheapest(&often), None, "no time is left between them");
}

#[test]
fn what_is_kept_for_a_burst_stands_still_and_is_started_for_it() {
    let at = |minutes: u64| Wave {
        at: Time(BEGIN + HOUR + minutes * MINUTE),
        ..wave(1_000, SECOND)
    };
    let mut scenario = scenario(market(Era::Modern), vec![at(15), at(45)]);
    // Buying machines when the burst arrives would take most of the available time, so the policy keeps spares.
    scenario.deadline = 60 * SECOND;
    scenario.policy.spares = Some(Spares {
        recogniser: "noop".into(),
        photos: 1_000,
        within: 60 * SECOND,
        start: 30 * SECOND,
    });
    scenario.policy.caps.instances = 20;
    for seed in 1..=8 {
        scenario.seed = seed;
        let outcome = play(&scenario).expect("known types");
        assert_eq!(
            (outcome.unended, outcome.late_photos),
            (0, 0),
            "seed {seed}: {outcome:?}"
        );
        assert!(
            outcome.stops >= 2 && outcome.starts >= 2,
            "seed {seed}: {outcome:?}"
        );
        let off = outcome.ledger_micro_usd.abs_diff(outcome.micro_usd);
        assert!(off * 100 <= outcome.micro_usd, "seed {seed}: {outcome:?}");
    }
    let mut cold = scenario.clone();
    cold.policy.spares = None;
    let cold = play(&cold).expect("known types");
    assert!(cold.late_photos > 0, "without them the burst is late");
}

#[test]
fn too_dear_a_price_moves_the_work_and_takes_its_machines() {
    let mut played = market(Era::Auction);
    let dear = Step {
        at: Time(BEGIN + HOUR + 5 * MINUTE),
        price: MicroUsd(900_000),
    };
    played.spot.values_mut().for_each(|steps| steps.push(dear));
    let mut scenario = scenario(played, vec![wave(9_000, MINUTE)]);
    scenario.deadline = 15 * MINUTE;
    scenario.policy.threshold = Some(Threshold {
        high: 900,
        high_for: MINUTE,
        low: 700,
        low_for: 5 * MINUTE,
        hold: 10 * MINUTE,
    });
    let outcome = play(&scenario).expect("known types");
    assert_eq!((outcome.unended, outcome.rebounds), (0, 3), "{outcome:?}");
    assert!(outcome.interruptions > 0);
    // EC2 refunds machines that it takes back within their first hour. This is luck and not the policy's merit, so
    // compare with the cost without refunds.
    let least = least(&scenario, outcome.late_photos).expect("it can be done");
    assert!(outcome.micro_usd <= outcome.plain_micro_usd);
    assert!((1..=outcome.plain_micro_usd).contains(&least.boot_aware_micro_usd));
    assert!(outcome.notice_us <= HELD_MAX, "{} µs", outcome.notice_us);
    assert_eq!(outcome.notices_unmet, 0);
    let on_demand = outcome.machine_events.iter().filter(
        |(_, fact)| matches!(fact, Fact::Launched { pools, .. } if pools[0].market == Market::OnDemand),
    );
    assert!(on_demand.count() > 0);
}

#[test]
fn where_all_machines_have_a_gpu_photos_take_one() {
    let with_gpu = |pool: &Pool| Pool {
        instance_type: "p3.2xlarge".into(),
        ..pool.clone()
    };
    let mut market = market(Era::Modern);
    market.spot = market
        .spot
        .iter()
        .map(|(pool, steps)| (with_gpu(pool), steps.clone()))
        .collect();
    market.on_demand = market
        .on_demand
        .iter()
        .map(|(pool, price)| (with_gpu(pool), *price))
        .collect();
    let outcome = play(&scenario(market, vec![wave(200, MINUTE)])).expect("known types");
    assert!(outcome.machines > 0);
    assert_eq!((outcome.late_photos, outcome.unended), (0, 0));
}

/// Checks that only rare probes are bought if all machines have the fault that `wrong` puts into the scenario.
fn gets_only_probes(wrong: impl Fn(&mut Scenario)) {
    let mut scenario = scenario(market(Era::Modern), vec![wave(3_000, MINUTE)]);
    wrong(&mut scenario);
    let outcome = play(&scenario).expect("known types");
    let launches = outcome.machine_events.iter().filter_map(|(at, fact)| match fact {
        Fact::Launched { count, because, .. } => Some((*at, *count, because.ahead.is_some())),
        _ => None,
    });
    let (probes, purchases): (Vec<_>, Vec<_>) = launches.partition(|(.., is_probe)| *is_probe);
    assert_eq!(
        purchases.iter().map(|(_, count, _)| count).sum::<u32>(),
        6,
        "three tries with two canaries each"
    );
    assert!(
        probes[3..]
            .windows(2)
            .all(|pair| pair[1].0.0 - pair[0].0.0 >= 15 * MINUTE),
        "{probes:?}"
    );
    assert_eq!((outcome.brakes, outcome.unended), (0, 3_000));
}

#[test]
fn a_template_whose_agents_never_join_gets_only_probes() {
    gets_only_probes(|scenario| scenario.never_join = 1_000_000);
}

#[test]
fn a_template_whose_machines_die_at_boot_gets_only_probes() {
    gets_only_probes(|scenario| scenario.die_at_boot = 1_000_000);
}

#[test]
fn other_pools_replace_a_dry_one_at_once_while_photos_keep_coming() {
    let mut market = market(Era::Modern);
    market.capacities.insert(pool("use1-az2"), vec![(Time(BEGIN), 0)]);
    let mut scenario = scenario(market, vec![wave(12_000, 0), wave(1_800, MINUTE)]);
    scenario.policy.brakes.canary = u32::MAX;
    let story = play(&scenario).expect("known types").machine_events;
    let mut after = story
        .iter()
        .skip_while(|(_, fact)| !matches!(fact, Fact::PoolClosed { .. }));
    let (closed, _) = after.next().expect("the dry pool is asked");
    let next = after.find(|(_, fact)| matches!(fact, Fact::Launched { .. }));
    let waited = next.expect("its machines are still needed").0.0 - closed.0;
    assert!(waited < SECOND, "waited {waited} µs");
}

#[test]
fn a_run_says_whether_a_cap_limited_its_purchases() {
    for baseline in [None, Baseline::parse("uniform-progress").map(Result::unwrap)] {
        let mut scenario = scenario(market(Era::Modern), vec![wave(6_000, 0)]);
        scenario.baseline = baseline;
        scenario.policy.brakes.canary = u32::MAX;
        assert!(!play(&scenario).expect("known types").capped);
        scenario.policy.caps.instances = 2;
        assert!(play(&scenario).expect("known types").capped);
    }
}

#[test]
fn pools_that_are_all_dry_are_not_asked_in_a_circle() {
    let mut played = market(Era::Modern);
    let dry: Vec<Pool> = played.spot.keys().cloned().collect();
    for pool in dry {
        for pool in [on_demand(&pool), pool] {
            // The pools have machines again half an hour later.
            let steps = vec![(Time(BEGIN), 0), (Time(BEGIN + HOUR + 31 * MINUTE), 200)];
            played.capacities.insert(pool, steps);
        }
    }
    let scenario = scenario(played, vec![wave(3_000, MINUTE)]);
    let outcome = play(&scenario).expect("known types");
    // In half an hour, each of six pools is asked at most eight times: first at once, then after 30 s, 1 min, 2 min and
    // so on up to 15 min.
    assert!(
        outcome.launch_calls <= 6 * 8,
        "{} launch calls in half an hour",
        outcome.launch_calls
    );
    assert_eq!((outcome.unended, outcome.late_photos), (0, 3_000));
    let short = |begins: bool| {
        let at = outcome.machine_events.iter().find_map(|(at, fact)| match fact {
            Fact::Short { short } if short.is_some() == begins => Some((*at, *short)),
            _ => None,
        });
        at.expect("it is said")
    };
    let times = outcome
        .machine_events
        .iter()
        .filter(|(_, fact)| matches!(fact, Fact::Short { short: None }));
    assert_eq!(times.count(), 1, "it ends once");
    let (said, why) = short(true);
    assert!(said < Time(BEGIN + HOUR + 2 * MINUTE), "{said:?}");
    let why = why.expect("it begins");
    assert_eq!(why.why, ShortageCause::AllClosed);
    assert!(why.not_before.is_some_and(|at| at > said));
    assert!(short(false).0 > Time(BEGIN + HOUR + 31 * MINUTE));
}

/// A wave at 09:00 on each weekday of four weeks, beginning on a Monday, except for a holiday in the fourth week.
fn mornings(photos: u64) -> (Vec<Wave>, Time, Time) {
    // 2016-04-25 is a Monday.
    let monday = 1_461_542_400 * SECOND;
    let mut waves = Vec::new();
    for day in (0..28).filter(|day| day % 7 < 5 && *day != 23) {
        waves.push(Wave {
            at: Time(monday + day * DAY + 9 * HOUR),
            photos,
            over: 0,
            work: 0,
        });
    }
    (waves, Time(monday), Time(monday + 28 * DAY))
}

#[test]
#[ignore = "four weeks of virtual time: `make weeks` runs it"]
fn a_wave_each_morning_is_in_time_from_the_third_week_on_and_a_holiday_costs_one_floor() {
    let (waves, from, until) = mornings(1_200);
    let mut played = market(Era::Modern);
    // Let the price change a little every hour. A constant price would look as if no new prices came from the cloud.
    let steps = (from.0 - HOUR..until.0 + DAY)
        .step_by(HOUR as usize)
        .map(|at| Step {
            at: Time(at),
            price: MicroUsd(80_000 + at / HOUR % 2 * 100),
        });
    let steps: Vec<Step> = steps.collect();
    played.spot.values_mut().for_each(|of| *of = steps.clone());
    played.span = (steps[0].at, until);
    let mut scenario = scenario(played, waves.clone());
    (scenario.from, scenario.until) = (from, until);
    scenario.deadline = MINUTE;
    scenario.boot = (50 * SECOND, 60 * SECOND);
    scenario.policy.late_within = MINUTE;
    let blind = play(&scenario).expect("known types");
    scenario.policy.foresight = Foresight::Act;
    let sees = play(&scenario).expect("known types");
    assert_eq!((blind.unended, sees.unended), (0, 0));
    println!(
        "without: {} late of {}, {} USD; with: {} late, {} USD, {} machines; {:?}",
        blind.late_photos,
        blind.photos,
        MicroUsd(blind.micro_usd).dollars(),
        sees.late_photos,
        MicroUsd(sees.micro_usd).dollars(),
        sees.machines,
        (blind.submits_refused, sees.submits_refused)
    );
    assert!(
        blind.late_photos * 10 >= blind.photos * 9,
        "cold machines cannot do it"
    );
    // The forecast learns from the first ten waves, which came in two weeks.
    assert_eq!(sees.late_by_wave[10..], [0; 9], "late from the third week on");
    // No photos come on the holiday, so the only machines are those that the forecast ordered. Compared with the day
    // before, they must be equal in number, end in the same minutes, and cost no more per billed second. The billed
    // times differ a little, because boot times are random.
    let floor = |day: u64| {
        let begins = from.0 + day * DAY;
        let lines = sees.bill.lines.iter();
        let own = lines.filter(|line| (begins..begins + DAY).contains(&line.from_us));
        own.fold((Vec::new(), 0, 0), |(mut gone, time, cost), line| {
            gone.push((line.to_us - begins) / MINUTE);
            (gone, time + line.to_us - line.from_us, cost + line.micro_usd)
        })
    };
    let ((before, usually, usual), (gone, billed, cost)) = (floor(22), floor(23));
    println!("a day: {usual} millionths of USD for {usually} µs, the holiday: {cost} for {billed}");
    assert!(!gone.is_empty());
    assert_eq!(gone, before, "when its machines went");
    let machines = gone.len() as u64;
    let drawn = scenario.boot.1 - scenario.boot.0;
    assert!(
        billed <= usually + machines * drawn,
        "billed for longer than boots differ"
    );
    // A bill rounds machine, volume and address to millionths of USD, before and after the hour's change of price.
    let rounding = machines * 3 * 2;
    assert!(u128::from(cost - rounding) * u128::from(usually) <= u128::from(usual) * u128::from(billed));
}

#[test]
fn a_zone_that_is_gone_in_three_minutes_is_made_up_for_in_a_quarter_of_an_hour() {
    let mut played = market(Era::Modern);
    let gone = HOUR + 20 * MINUTE;
    // Make this zone the cheapest, so that it has machines to lose.
    for step in played.spot.get_mut(&pool("use1-az1")).expect("a zone") {
        step.price = MicroUsd(70_000);
    }
    for pool in [pool("use1-az1"), on_demand(&pool("use1-az1"))] {
        let at = |minutes: u64| Time(BEGIN + gone + minutes * MINUTE);
        let steps = vec![(Time(BEGIN), 200), (at(0), 2), (at(1), 1), (at(2), 0)];
        played.capacities.insert(pool, steps);
    }
    let minutes = (0..60).map(|minute| Wave {
        at: Time(BEGIN + HOUR + minute * MINUTE),
        photos: 1_800,
        over: MINUTE,
        work: 0,
    });
    let mut scenario = scenario(played, minutes.collect());
    scenario.deadline = 4 * MINUTE;
    let outcome = play(&scenario).expect("known types");
    assert_eq!(outcome.unended, 0);
    assert!(
        outcome.interruptions >= 2,
        "{} interruptions",
        outcome.interruptions
    );
    let late = &outcome.late_by_wave;
    println!(
        "late by minute: {late:?}; {} machines at most",
        outcome.machines_most
    );
    assert!(outcome.notice_us > 0, "some had work when they were told");
    assert!(outcome.notice_us <= HELD_MAX, "{} µs", outcome.notice_us);
    assert_eq!(outcome.notices_unmet, 0);
    // Photos that arrived just before the outage may be late, because their machines are lost.
    assert_eq!(late[..16].iter().sum::<u64>(), 0, "all was well before");
    assert_eq!(late[35..].iter().sum::<u64>(), 0, "and is again");
}

#[test]
fn machines_with_a_notice_are_left_to_the_cloud_and_are_free_in_their_first_hour() {
    let minutes = (0..50).map(|minute| Wave {
        at: Time(BEGIN + HOUR + minute * MINUTE),
        photos: 1_800,
        over: MINUTE,
        work: 0,
    });
    let mut scenario = scenario(market(Era::Modern), minutes.collect());
    // Each machine gets two notices an hour on average.
    scenario.taken = 2_000_000;
    let outcome = play(&scenario).expect("known types");
    assert_eq!(outcome.unended, 0);
    assert!(outcome.interruptions > 3, "{}", outcome.interruptions);
    assert_eq!(outcome.bill.taken, outcome.interruptions, "none ended before");
    let beside = MicroUsd(scenario.policy.billing.extras());
    for line in outcome.bill.lines.iter().filter(|line| line.taken) {
        let ran = line.to_us - line.from_us;
        let free = rebound_core::policy::cost(beside, ran.max(MINUTE)) + 2;
        assert!(ran < HOUR && line.micro_usd <= free, "{line:?}");
    }
    assert!(outcome.ledger_micro_usd.abs_diff(outcome.micro_usd) * 100 <= outcome.micro_usd);
}
