use std::sync::Mutex;

use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::plan::Basis;
use rebound_core::types::{MicroUsd, Pool};
use rebound_ec2::region::Region;
use rebound_pricer::health::ReportedPrice;
use rebound_pricer::on_demand::{Listed, OnDemand};
use rebound_pricer::pool::{ZoneNames, on_demand, spot};

use super::*;

const MINUTE: u64 = 60 * rebound_core::types::SECOND;
const HOUR: u64 = 60 * MINUTE;

/// A cloud that returns these answers to requests for prices, one after another.
struct Said(Mutex<Vec<Result<Vec<ReportedPrice>, String>>>);

#[tonic::async_trait]
impl Cloud for Said {
    async fn call(&self, _: &CloudCall) -> CloudOutcome {
        CloudOutcome::Unknown
    }

    async fn prices(&self, _: Time) -> Result<Vec<ReportedPrice>, String> {
        self.0.lock().expect("unpoisoned").remove(0)
    }
}

fn pool() -> Pool {
    spot("m4.10xlarge", "us-east-1a", &ZoneNames::new()).expect("a pool")
}

fn told(at: u64, micros: i64) -> ReportedPrice {
    ReportedPrice {
        pool: pool(),
        at: Time(at),
        micros,
        line: 0,
    }
}

/// A market watcher that has already received all answers in `said`.
async fn watch(said: Vec<Result<Vec<ReportedPrice>, String>>) -> MarketWatcher {
    let mut listed = OnDemand::new(None);
    let price = Listed::Price(MicroUsd(2_394_000));
    listed.list("us-east-1", "m4.10xlarge", price).expect("a price");
    let files = MarketSetup {
        on_demand: listed,
        ..MarketSetup::default()
    };
    let times = said.len();
    let cloud = Arc::new(Said(Mutex::new(said)));
    let mut watch =
        MarketWatcher::new(cloud, Clock::start(None), files, Duration::from_secs(60)).expect("tables");
    for _ in 0..times {
        watch.poll_prices(&mut Reminder::default()).await;
    }
    watch
        .tracker
        .register_demand("noop", &rebound_core::types::Resources::default());
    watch
}

#[tokio::test]
async fn pools_have_their_prices_their_history_and_their_place() {
    let now = Clock::start(None).now().wall;
    let at = |before: u64| now.0 - before;
    let watch = watch(vec![Ok(vec![
        told(at(3 * HOUR), 400_000),
        told(at(HOUR), 500_000),
        told(at(MINUTE), 600_000),
    ])])
    .await;
    let market = watch.tracker.market(now);
    assert_eq!(market.heard, now);
    let quote = &market.pools[&pool()];
    assert_eq!(
        (quote.price.0, quote.on_demand.0, quote.vcpus),
        (600_000, 2_394_000, 40)
    );
    let prices: Vec<u64> = quote.recent.iter().map(|(_, price)| price.0).collect();
    assert_eq!(
        prices,
        [400_000, 500_000, 600_000],
        "with the one in force two hours ago"
    );
    let on_demand = &market.pools[&on_demand(&pool())];
    assert_eq!(on_demand.price.0, 2_394_000);
    let speeds = &market.speeds["noop"];
    // No speed has been measured, so the pricer assumes 4 s per photo on a vCPU of this old processor, and there are 40.
    assert_eq!(speeds[&pool()].us_per_photo, 100_000);
    assert!(market.learning["noop"].is_guess);
}

#[tokio::test]
async fn a_feed_that_degrades_says_so_once_each_way() {
    let now = Clock::start(None).now().wall;
    let mut watch = watch(vec![Ok(vec![told(now.0 - HOUR, 500_000)])]).await;
    let mut at = |after: u64| {
        let health = watch.tracker.health(Time(now.0 + after));
        watch.changes(health)
    };
    assert_eq!((at(0), at(MINUTE)), (Some(true), None));
    assert_eq!((at(HOUR), at(3 * HOUR)), (Some(false), None));
    watch
        .tracker
        .ingest(&[told(now.0 + 3 * HOUR, 510_000)], Time(now.0 + 3 * HOUR));
    let health = watch.tracker.health(Time(now.0 + 3 * HOUR));
    assert_eq!(watch.changes(health), Some(true));
}

#[tokio::test]
async fn a_feed_that_cannot_be_believed_ages() {
    let now = Clock::start(None).now().wall;
    let good = Ok(vec![told(now.0 - HOUR, 500_000)]);
    let absurd = Ok(vec![told(now.0 - 2, 0), told(now.0 - 1, 900_000_000)]);
    let gone = Err("no way to it".to_owned());
    let one = watch(vec![good.clone(), absurd]).await;
    let priced = |at| {
        let quote = one.tracker.market(at).pools[&pool()].clone();
        (quote.price.0, quote.basis)
    };
    assert_eq!(priced(now), (500_000, Basis::LastGood));
    let later = Time(now.0 + 3 * HOUR);
    assert!(one.tracker.market(later).heard < Time(now.0 + MINUTE));
    assert_eq!(priced(later), (2_394_000, Basis::OnDemand));
    let one = watch(vec![good, gone]).await;
    let quote = one.tracker.market(now).pools[&pool()].clone();
    assert_eq!(
        (quote.price.0, quote.basis),
        (500_000, Basis::Live),
        "it is not silent for long"
    );
    let one = watch(vec![Err("never".to_owned())]).await;
    assert_eq!(
        (one.tracker.market(now).heard, one.tracker.market(now).pools.len()),
        (Time(0), 0)
    );
}

#[test]
fn a_region_without_on_demand_prices_is_named_with_the_way_to_get_them() {
    let region = |name: &str| -> Region {
        let own = serde_json::json!({
            "name": name, "template": "lt-0a", "version": 1, "images": {"x86_64": "ami-0a"}, "subnets": {}
        });
        serde_json::from_value(own).expect("a region")
    };
    let regions = ["us-east-1", "eu-west-1"].map(region);
    let mut listed = OnDemand::new(None);
    for name in ["m4.large", "m4.10xlarge"] {
        let price = Listed::Price(MicroUsd(100_000));
        listed.list("us-east-1", name, price).expect("a price");
    }
    let found = check(&regions, None, &listed);
    let names: Vec<&str> = found.iter().map(|one| one.region.as_str()).collect();
    assert_eq!(names, ["us-east-1", "eu-west-1"]);
    assert_eq!(found[0].says, Ok("2 instance types".to_owned()));
    let why = found[1].says.as_ref().expect_err("it has none");
    assert!(why.contains("rebound-pricer list --region eu-west-1"), "{why}");
    assert_eq!(check(&regions, Some("us-east-1"), &listed), found[..1]);
}
