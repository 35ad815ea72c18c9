use std::collections::BTreeMap;
use std::sync::Arc;

use rebound_core::policy::{BuyingPolicy, Mode};
use rebound_core::types::Market;

use super::*;
use crate::play::{Scenario, Wave, faultless_cloud, play};

const HOUR: u64 = 3_600 * SECOND;
const PRICE: MicroUsd = MicroUsd(3_060_000);

/// A capacity recording in the format of SkyPilot's spot traces. `ticks` has the number of available machines every ten
/// minutes.
fn trace(ticks: &[u32]) -> String {
    format!("{{\"metadata\": {{\"gap_seconds\": 600}}, \"data\": {ticks:?}}}")
}

fn recordings(files: &[(&str, String)]) -> Result<Vec<Recording>, String> {
    let parse = |(name, text): &(&str, String)| Recording::parse(&format!("a/{name}"), text.clone().into());
    let all = files.iter().map(parse).collect::<Result<_, _>>();
    all.map_err(|error| error.to_string())
}

fn of_zones(zones: &[&str]) -> SimMarket {
    let at = begins(Era::Modern);
    let pools = zones
        .iter()
        .map(|zone| spot("c5.large", zone, &ZoneNames::new()).expect("a zone"));
    let price = MicroUsd(30_000);
    let spot = pools.map(|pool| (pool, vec![Step { at, price }]));
    let spot: std::collections::BTreeMap<_, _> = spot.collect();
    SimMarket {
        era: Era::Modern,
        on_demand: spot
            .keys()
            .map(|pool| (pool.clone(), MicroUsd(100_000)))
            .collect(),
        spot,
        capacities: Default::default(),
        terms: Terms::default(),
        span: (at, Time(at.0 + 100 * HOUR)),
    }
}

#[test]
fn a_recording_of_one_machine_stands_for_as_many_as_are_said_and_begins_anew() {
    let of = |ticks: &[u32], hours: (u64, u64)| {
        let all = recordings(&[("x.json", trace(ticks))]).expect("a trace");
        let first = Time(begins(Era::Modern).0);
        let at = |hours: u64| Time(first.0 + hours * HOUR);
        let rooms = rooms(&all[0].capacity, 7, first, (at(hours.0), at(hours.1)));
        let minutes = |at: Time| (at.0 - first.0) / 60 / SECOND;
        rooms
            .into_iter()
            .map(|(at, room)| (minutes(at), room))
            .collect::<Vec<_>>()
    };
    let one = of(&[1, 1, 0, 0, 0, 1], (0, 1));
    assert_eq!(one[..5], [(0, 7), (20, 0), (50, 7), (80, 0), (110, 7)]);
    assert_eq!(
        one.last().map(|(at, _)| *at),
        Some(6 * 60 + 50),
        "until six hours after"
    );
    assert_eq!(
        of(&[0, 3, 0, 0, 2, 2], (0, 1))[..4],
        [(0, 0), (10, 3), (20, 0), (40, 2)]
    );
    // For a period that starts late in a long market, capacity changes from long before the period are left out.
    assert!(of(&[1, 1, 0, 0, 0, 1], (90, 91))[0].0 >= 83 * 60);
}

#[test]
fn recordings_go_to_their_zones_and_then_in_order() {
    let text = trace(&[1, 0, 1, 0, 1, 0]);
    let bamboo = "480000,add,a\n3600000,add,b\n3700000,remove,a\n".to_owned();
    let all = [
        ("us-east-1b_v100_1.json", text.clone()),
        ("us-west-2a_v100_1.json", text),
        ("zoo.csv", bamboo),
    ];
    let all = recordings(&all).expect("traces");
    let mut played = of_zones(&["us-east-1a", "us-east-1b", "us-east-1c", "us-east-1d"]);
    let hours = (played.span.0, Time(played.span.0.0 + HOUR));
    let placed = place(&mut played, &all, 9, hours);
    let of = |place: usize| {
        placed[place]
            .recording
            .as_ref()
            .map(|(name, own)| (name.as_str(), *own))
    };
    assert_eq!(of(0), Some(("us-west-2a_v100_1.json", false)));
    assert_eq!(of(1), Some(("us-east-1b_v100_1.json", true)));
    assert_eq!((of(2), of(3)), (Some(("zoo.csv", false)), None));
    assert!(
        placed[3].to_string().contains("always has machines"),
        "{}",
        placed[3]
    );
    let most = |pool: &Pool| played.capacities[pool].iter().map(|(_, room)| *room).max();
    let rooms: Vec<Option<u32>> = placed[..3].iter().map(|one| most(&one.pool)).collect();
    assert_eq!(
        rooms,
        [Some(9), Some(9), Some(2)],
        "as many as it says, where it says more than one"
    );
    assert!(!played.capacities.contains_key(&placed[3].pool));
}

#[test]
fn machines_are_taken_back_when_a_recording_says_so() {
    let all = recordings(&[("x.json", trace(&[1, 1, 0, 0, 1, 1]))]).expect("a trace");
    let mut played = of_zones(&["us-east-1a"]);
    let from = played.span.0;
    let hours = (from, Time(from.0 + HOUR));
    place(&mut played, &all, 50, hours);
    let scenario = Scenario {
        market: Arc::new(played),
        from,
        until: hours.1,
        waves: vec![Wave {
            at: Time(from.0 + 600 * SECOND),
            over: 1_200 * SECOND,
            photos: 20_000,
            work: 0,
        }],
        deadline: 900 * SECOND,
        photos_per_job: 12,
        photo: 2 * SECOND,
        boot: (25 * SECOND, 45 * SECOND),
        types: BTreeMap::new(),
        taken: 0,
        never_join: 0,
        die_at_boot: 0,
        step: crate::play::step(900 * SECOND, 0),
        policy: BuyingPolicy {
            mode: Mode::Act,
            ..BuyingPolicy::default()
        },
        baseline: None,
        behaviour: faultless_cloud(),
        seed: 1,
        watch: |_| {},
        cluster: Default::default(),
        outages: Vec::new(),
        works: vec![Default::default()],
    };
    let outcome = play(&scenario).expect("known types");
    assert!(outcome.interruptions > 0 && outcome.unended == 0, "{outcome:?}");
    let mut calm = (*scenario.market).clone();
    calm.capacities.clear();
    let calm = Scenario {
        market: Arc::new(calm),
        ..scenario
    };
    assert_eq!(
        play(&calm).expect("known types").interruptions,
        0,
        "prices take nothing"
    );
}

#[test]
fn traces_alone_are_a_market() {
    let priced = "{\"metadata\": {\"gap_seconds\": 3600}, \"data\": [1, 0], \"prices\": [0.9, 0.95]}";
    let all = [
        ("us-west-2a_v100_1.json", trace(&[1; 6])),
        ("us-west-2b_v100_1.json", priced.to_owned()),
    ];
    let all = recordings(&all).expect("traces");
    let played = market(&all, ("p3.2xlarge", PRICE), &[]).expect("a market");
    let prices: Vec<Vec<u64>> = played
        .spot
        .values()
        .map(|steps| steps.iter().map(|step| step.price.0).collect())
        .collect();
    assert_eq!(prices, [vec![918_000], vec![900_000, 950_000]]);
    assert!(played.spot.keys().all(|pool| pool.market == Market::Spot));
    assert_eq!(played.span.1.0 - played.span.0.0, 2 * HOUR);
    let one = market(&all, ("p3.2xlarge", PRICE), &["*@us-west-2b".to_owned()]);
    assert_eq!(one.expect("a market").spot.len(), 1);
    assert!(market(&all, ("p3.2xlarge", PRICE), &["m4*".to_owned()]).is_err());
    let twice = [all[0].clone(), all[0].clone()];
    let wrong = market(&twice, ("p3.2xlarge", PRICE), &[]).expect_err("one zone, two recordings");
    assert!(wrong.0.contains("second recording for us-west-2a"), "{wrong}");
    let nowhere = recordings(&[("x.json", trace(&[1; 6]))]).expect("a trace");
    let played = market(&nowhere, ("p3.2xlarge", PRICE), &[]).expect("it is put somewhere");
    assert_eq!(played.spot.keys().next().expect("a pool").zone_id, "us-east-1a");
    let many = vec![nowhere[0].clone(); NAMELESS.len() + 1];
    let wrong = market(&many, ("p3.2xlarge", PRICE), &[]).expect_err("no zone is left");
    assert!(
        wrong.0.starts_with("x.json: has no known zone in its name"),
        "{wrong}"
    );
}

#[test]
fn a_bad_recording_is_named_with_its_line() {
    let wrong =
        |name: &str, text: &str| recordings(&[(name, text.to_owned())]).expect_err("it cannot be played");
    let bamboo = wrong("b.csv", "480000,add,a\n490000,add,a\n");
    assert!(bamboo.contains("b.csv:2: node: a is there already"), "{bamboo}");
    let json = wrong(
        "x.json",
        "{\"metadata\": {\"gap_seconds\": 600},\n\"data\": [1, -1]}",
    );
    assert!(json.contains("x.json:2: "), "{json}");
    let prices = wrong("p.csv", "instance_type,zone,epoch_s,usd_per_hour\n");
    assert!(prices.contains("contains no capacity"), "{prices}");
    let short = wrong("s.json", &trace(&[1, 0]));
    assert!(short.contains("lasts 1200 s"), "{short}");
}
