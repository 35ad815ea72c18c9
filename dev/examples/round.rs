//! Times one scaling round on EC2's whole list in three regions, with Graviton.
//!
//! Usage: `round ADVISOR PRICES`: the Spot Instance Advisor's table, and the list of on-demand prices.

use std::error::Error;
use std::hint::black_box;
use std::sync::Arc;
use std::time::Instant;

use rebound_core::plan::quota::VcpuQuota;
use rebound_core::plan::{Fleet, Locality, Need, Unit, capacity};
use rebound_core::policy::Mode;
use rebound_core::types::{EnvId, Index, Resources, SECOND, SpecId, Time};
use rebound_pricer::catalogue::Arch;
use rebound_pricer::feed;
use rebound_pricer::health::ReportedPrice;
use rebound_pricer::throughput::Throughputs;
use rebound_pricer::tracker::{MarketSetup, MarketTracker};
use rebound_sim::play::listed::listed;
use rebound_sim::play::{RECOGNISER, speeds_table};

const REGIONS: [&str; 3] = ["eu-west-1", "eu-central-1", "us-east-1"];
const NOW: Time = Time(1_751_328_000 * SECOND);

/// Prints the median of 21 runs.
fn time<T>(what: &str, run: impl Fn() -> T) {
    let mut times = [(); 21].map(|()| {
        let begun = Instant::now();
        black_box(run());
        begun.elapsed()
    });
    times.sort();
    println!("{:>8.1?}  {what}", times[10]);
}

fn main() -> Result<(), Box<dyn Error>> {
    let text = |at| -> Result<String, Box<dyn Error>> {
        let path = std::env::args().nth(at).ok_or("usage: round ADVISOR PRICES")?;
        Ok(feed::text(&path, std::fs::read(&path)?)?)
    };
    let (savings, on_demand) = (
        feed::savings("ADVISOR", &text(1)?)?,
        feed::on_demand_list("PRICES", &text(2)?)?,
    );
    let market = listed(
        &savings,
        1,
        (NOW, NOW),
        &REGIONS.map(|region| format!("*@{region}*")),
        &on_demand,
    )?;
    let mut setup = MarketSetup {
        throughputs: Throughputs::parse("speeds", &speeds_table(&market, |_| 2 * SECOND)?)?,
        on_demand,
        ..MarketSetup::default()
    };
    setup.limits.archs.push(Arch::Arm);
    let mut tracker = MarketTracker::new(setup)?;
    let prices = market.spot.iter().map(|(pool, steps)| ReportedPrice {
        pool: pool.clone(),
        at: NOW,
        micros: steps[0].price.0 as i64,
        line: 0,
    });
    tracker.ingest(&Vec::from_iter(prices), NOW);
    tracker.register_demand(RECOGNISER, &Resources::default());
    let view = Arc::new(tracker.market(NOW));
    println!(
        "{} types; {} pools may be bought",
        market.types().len(),
        view.pools.len()
    );
    time("the pricer's ranking, which runs beside the rounds", || {
        tracker.market(NOW)
    });
    for (photos, quota) in [(12, 2_000), (20_000, 2_000), (3_000, 5)] {
        let mut fleet = Fleet {
            market: view.clone(),
            ..Fleet::default()
        };
        fleet.control.policy.mode = Mode::Act;
        fleet
            .quotas
            .extend(market.quotas().into_iter().map(|id| VcpuQuota::new(id, quota, 0)));
        fleet.needs.push(Need {
            spec: SpecId(1),
            env: EnvId(1),
            locality: Locality {
                home: REGIONS[0].to_owned(),
                regions: Vec::new(),
            },
            recogniser: RECOGNISER.to_owned(),
            resources: Resources::default(),
            due: vec![(Some(Time(NOW.0 + 900 * SECOND)), photos)],
            is_upload: false,
            slower: 0,
            version: None,
        });
        let round = |fleet: &Fleet| capacity(Index::default(), NOW, fleet);
        time(
            &format!("{photos} photos arrive, with quotas of {quota} vCPUs"),
            || round(&fleet),
        );
        for launch in round(&fleet).buy.into_iter().map(|buy| buy.wanted) {
            let choice = &launch.choices[0];
            let unit = Unit::coming(
                &view,
                &fleet.needs,
                &launch.pool(choice),
                Time(NOW.0 + 60 * SECOND),
                choice.price,
            );
            fleet.units.extend(vec![unit; launch.count as usize]);
            fleet
                .quotas
                .iter_mut()
                .for_each(|one| one.used += one.id.taken_by(&launch, launch.count));
        }
        fleet.needs[0].due[0].1 *= 2;
        time(
            &format!("as many again, while {} machines boot", fleet.units.len()),
            || round(&fleet),
        );
    }
    Ok(())
}
