//! A burst followed by a long trickle of photos: only small machines should remain.

use super::*;

const LARGE: &str = "m4.10xlarge";
const SMALL: &str = "m4.large";
/// Spot price of a large machine, in millionths of USD an hour. A small machine costs a twentieth of this, and has a
/// twentieth of the speed.
const PRICE: u64 = 400_000;

fn of_type(zone: &str, name: &str) -> Pool {
    Pool {
        instance_type: name.into(),
        ..pool(zone)
    }
}

/// Two zones with both instance types, with spot at a fifth of on-demand.
fn two_sizes() -> SimMarket {
    let mut played = market(Era::Modern);
    let mut pools = Vec::new();
    for zone in ["use1-az1", "use1-az2"] {
        pools.extend([(of_type(zone, LARGE), PRICE), (of_type(zone, SMALL), PRICE / 20)]);
    }
    let step = |price| Step {
        at: Time(BEGIN),
        price: MicroUsd(price),
    };
    played.spot = pools
        .iter()
        .map(|(pool, price)| (pool.clone(), vec![step(*price)]))
        .collect();
    let on_demand = |(pool, price): &(Pool, u64)| (pool.clone(), MicroUsd(5 * price));
    played.on_demand = pools.iter().map(on_demand).collect();
    played
}

fn plays(waves: Vec<Wave>) -> Outcome {
    let mut scenario = scenario(two_sizes(), waves);
    scenario.photo = 8 * SECOND;
    let outcome = play(&scenario).expect("known types");
    assert_eq!((outcome.unended, outcome.late_photos), (0, 0));
    outcome
}

#[test]
fn a_steady_trickle_after_a_burst_ends_on_a_small_machine() {
    let burst = wave(8_000, MINUTE);
    // A visit of twelve photos every half minute: enough work for three slots. A small machine has two.
    let visits = (4..116).map(|half: u64| Wave {
        at: Time(BEGIN + HOUR + half * MINUTE / 2),
        photos: 12,
        over: 0,
        work: 0,
    });
    let alone = plays(vec![burst]);
    let both = plays([burst].into_iter().chain(visits).collect());
    let large = |outcome: &Outcome| {
        let lines = outcome.bill.lines.iter().filter(|line| line.pool.contains(LARGE));
        lines
            .map(|line| line.to_us)
            .max()
            .expect("the burst takes large ones")
    };
    println!(
        "the burst: {} USD; with visits: {} USD, {} machines; large ones until {} s after it",
        MicroUsd(alone.micro_usd).dollars(),
        MicroUsd(both.micro_usd).dollars(),
        both.machines,
        (large(&both) - burst.at.0) / SECOND
    );
    assert!(
        large(&both) < burst.at.0 + 25 * MINUTE,
        "large machines stay {} s",
        (large(&both) - burst.at.0) / SECOND
    );
    let last = both
        .bill
        .lines
        .iter()
        .max_by_key(|line| line.to_us)
        .expect("there are some");
    assert!(last.pool.contains(SMALL), "{}", last.pool);
    // How much the visits add to the cost of the burst. One large machine would cost `PRICE` if it were kept for the
    // whole hour.
    let visits = both.micro_usd - alone.micro_usd;
    assert!(visits < PRICE / 2, "{visits} millionths of USD for the visits");
}

#[test]
fn visits_alone_never_start_a_large_machine() {
    let visits = (2..116).map(|half: u64| Wave {
        at: Time(BEGIN + HOUR + half * MINUTE / 2),
        photos: 12,
        over: 0,
        work: 0,
    });
    let outcome = plays(visits.collect());
    let large = outcome.bill.lines.iter().filter(|line| line.pool.contains(LARGE));
    assert_eq!(large.count(), 0, "{:?}", outcome.bill.lines);
    assert!(
        outcome.micro_usd < PRICE / 4,
        "{} millionths of USD",
        outcome.micro_usd
    );
}
