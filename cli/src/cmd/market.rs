//! `rebound market`: prices of capacity pools, the cost of a thousand photos in each, and how often a pool had no
//! capacity or EC2 reclaimed a machine in it.

use clap::Subcommand;
use rebound_api::pools::{PHOTO_MB, Photos, PoolStandingView, RankView, ranks};
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, time};
use rebound_proto::v1::PoolsReply;

use super::pool::doubt;
use crate::spec::region;

/// Largest size of a photo, in MB.
const PHOTO_MB_MAX: f64 = 1_000.0;

/// The subcommands of `rebound market`.
#[derive(Debug, Subcommand)]
pub enum MarketCommand {
    /// Show prices, spot beside on-demand, and how old they are
    Prices {
        #[command(flatten)]
        stale: Stale,
    },
    /// Rank pools by the cost of a thousand photos, the cheapest first, with each part of that cost
    Rank {
        /// Rank only for this recogniser
        #[arg(long, value_name = "NAME")]
        recogniser: Option<String>,
        /// The region that stores the photos. Adds their transfer cost, and shows each pool's break-even price, at
        /// which it would cost as much as the best other pool in that region
        #[arg(long, value_name = "REGION")]
        photos_in: Option<String>,
        /// Size of a photo in MB [default: 3]
        #[arg(long, value_name = "MB", requires = "photos_in")]
        mb: Option<f64>,
        #[command(flatten)]
        stale: Stale,
    },
    /// Show how often pools had no machine or took one back, and how much that risk adds to their cost
    Risk {
        #[command(flatten)]
        stale: Stale,
    },
}

/// Runs a `rebound market` command.
pub async fn run(ctx: &mut Context, command: MarketCommand) -> Result<Exit, Failure> {
    let (MarketCommand::Prices { stale } | MarketCommand::Rank { stale, .. } | MarketCommand::Risk { stale }) =
        &command;
    let photos = match &command {
        MarketCommand::Rank { photos_in, mb, .. } => photos(photos_in.as_deref(), *mb)?,
        _ => None,
    };
    let client = ctx.reader(*stale);
    let reply = client.pools().await?;
    match &command {
        MarketCommand::Prices { .. } => prices(ctx, &reply)?,
        MarketCommand::Rank { recogniser, .. } => rank(ctx, &reply, recogniser.as_deref(), photos.as_ref())?,
        MarketCommand::Risk { .. } => risk(ctx, &reply)?,
    }
    let heard = match reply.heard_us {
        0 => "This server has no prices: none arrived yet, or another server receives them.".to_owned(),
        at => format!("Prices as of {}.", time(at)),
    };
    ctx.out.note(&heard);
    ctx.print_staleness(&client);
    Ok(Exit::Ok)
}

fn photos(region_of: Option<&str>, mb: Option<f64>) -> Result<Option<Photos>, Failure> {
    let mb = mb.unwrap_or(PHOTO_MB);
    if !(mb > 0.0 && mb <= PHOTO_MB_MAX) {
        let why = format!("is {mb}: write MB, more than 0 and at most {PHOTO_MB_MAX}");
        return Err(Failure::usage(why).at("--mb"));
    }
    let Some(name) = region_of else { return Ok(None) };
    let region = region(name).map_err(|mistake| Failure::usage(mistake.0).at("--photos-in"))?;
    Ok(Some(Photos { region, mb }))
}

fn prices(ctx: &mut Context, reply: &PoolsReply) -> Result<(), Failure> {
    let all: Vec<PoolStandingView> = reply
        .pools
        .iter()
        .filter(|one| one.price_micro_usd > 0)
        .map(|one| PoolStandingView::new(reply, one))
        .collect();
    ctx.out.many(&all, |out, all| {
        let columns = [
            ("POOL", Align::Left),
            ("$/H", Align::Right),
            ("ON DEMAND $/H", Align::Right),
            ("% OF ON DEMAND", Align::Right),
            ("IF NOT LIVE", Align::Left),
        ];
        let mut table = Table::new(&columns);
        for one in all {
            let (price, full) = (one.usd_per_hour, one.on_demand_usd_per_hour);
            let share = price.zip(full).map(|(price, full)| price * 100.0 / full);
            table.row([
                one.pool.clone(),
                price.map_or("-".to_owned(), |usd| format!("{usd:.4}")),
                full.map_or("-".to_owned(), |usd| format!("{usd:.4}")),
                share.map_or("-".to_owned(), |share| format!("{share:.0}")),
                doubt(one).to_owned(),
            ]);
        }
        out.table(&mut table)
    })?;
    Ok(())
}

fn rank(
    ctx: &mut Context,
    reply: &PoolsReply,
    recogniser: Option<&str>,
    photos: Option<&Photos>,
) -> Result<(), Failure> {
    let all = ranks(reply, recogniser, photos);
    ctx.out.many(&all, |out, all| {
        let columns = [
            ("RECOGNISER", Align::Left),
            ("POOL", Align::Left),
            ("$ A THOUSAND", Align::Right),
            ("MACHINE", Align::Right),
            ("TRANSFER", Align::Right),
            ("RISK", Align::Right),
            ("PHOTOS/H", Align::Right),
            ("BREAK-EVEN $/H", Align::Right),
            ("NOT BOUGHT", Align::Left),
        ];
        let mut table = Table::new(&columns);
        for RankView {
            rank: one,
            break_even_usd_per_hour: even,
        } in all
        {
            table.row([
                one.recogniser.clone(),
                one.pool.clone(),
                format!("{:.4}", one.total_usd),
                format!("{:.4}", one.machine_usd),
                format!("{:.4}", one.transfer_usd),
                format!("{:.4}", one.risk_usd),
                one.photos_per_hour.to_string(),
                even.map_or("-".to_owned(), |usd| format!("{usd:.4}")),
                one.not_bought.clone(),
            ]);
        }
        out.table(&mut table)
    })?;
    if all.is_empty() {
        ctx.out.note(
            "Nothing to rank: no recogniser has had work yet, or the transfer cost of the photos is unknown.",
        );
    }
    Ok(())
}

fn risk(ctx: &mut Context, reply: &PoolsReply) -> Result<(), Failure> {
    let all: Vec<PoolStandingView> = reply
        .pools
        .iter()
        .map(|one| PoolStandingView::new(reply, one))
        .collect();
    ctx.out.many(&all, |out, all| {
        let columns = [
            ("POOL", Align::Left),
            ("MACHINE-HOURS", Align::Right),
            ("TAKEN BACK", Align::Right),
            ("ESTIMATE IN 1000 H", Align::Right),
            ("STARTED", Align::Right),
            ("LACKED", Align::Right),
            ("RISK % OF COST", Align::Right),
        ];
        let mut table = Table::new(&columns);
        for one in all {
            // The ratio of risk cost to machine cost is the same for every recogniser. So compute it from the first
            // entry whose machine cost is not zero.
            let share = one.ranks.iter().find(|rank| rank.machine_usd > 0.0);
            let share = share.map(|rank| 100.0 * rank.risk_usd / rank.machine_usd);
            table.row([
                clean(&one.pool).to_string(),
                format!("{:.1}", one.machine_hours),
                one.taken_back.to_string(),
                format!("{:.2}", one.interruptions_per_1000_hours),
                one.started.to_string(),
                one.lacked.to_string(),
                share.map_or("-".to_owned(), |share| format!("{share:.1}")),
            ]);
        }
        out.table(&mut table)
    })?;
    if all.is_empty() {
        ctx.out
            .note("No pool is known yet: servers without a cloud know none.");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rebound_core::types::MicroUsd;
    use rebound_proto::v1::{Market, PhotosWay, Pool, PoolRank, PoolStanding, PriceBasis};

    use super::*;

    /// A pool in `region` that costs `price` millionths of USD an hour. The machine time for a thousand photos costs
    /// `price` too.
    fn pool(region: &str, price: u64) -> PoolStanding {
        PoolStanding {
            pool: Some(Pool {
                region: region.into(),
                zone_id: format!("{region}-az1"),
                instance_type: "c5.large".into(),
                market: Market::Spot.into(),
            }),
            price_micro_usd: price,
            ranks: vec![PoolRank {
                recogniser: "shelf".into(),
                machine_micro_usd: price,
                us_per_photo: 1,
                ..PoolRank::default()
            }],
            ..PoolStanding::default()
        }
    }

    #[test]
    fn photos_ways_are_in_the_rank_and_what_breaks_even_is_said() {
        let reply = PoolsReply {
            pools: vec![
                pool("home", 100_000),
                pool("near", 70_000),
                pool("unknown", 10_000),
            ],
            ways: vec![PhotosWay {
                from: "home".into(),
                to: "near".into(),
                micro_usd_per_gb: 20_000,
            }],
            ..PoolsReply::default()
        };
        let shown = |photos: Option<&Photos>| -> Vec<(String, u64, Option<u64>)> {
            let micro = |usd: f64| MicroUsd::from_dollars(usd).0;
            let all = ranks(&reply, Some("shelf"), photos).into_iter();
            all.map(|one| {
                let even = one.break_even_usd_per_hour.map(micro);
                (one.rank.pool, micro(one.rank.total_usd), even)
            })
            .collect()
        };
        let photos = photos(Some("home"), None).expect("a region");
        let name = |region: &str| format!("c5.large@{region}-az1/spot");
        assert_eq!(
            shown(photos.as_ref()),
            [
                (name("home"), 100_000, None),
                (name("near"), 130_000, Some(40_000))
            ],
            "3 GB for a thousand photos; nobody knows the way to the third"
        );
        assert_eq!(shown(None).len(), 3, "wherever the photos are");
    }

    #[test]
    fn a_gateway_at_home_is_in_the_rank_whoever_asks() {
        let reply = PoolsReply {
            pools: vec![pool("home", 100_000)],
            ways: vec![PhotosWay {
                from: "home".into(),
                to: "home".into(),
                micro_usd_per_gb: 48_000,
            }],
            ..PoolsReply::default()
        };
        for photos in [None, photos(Some("home"), None).expect("a region")] {
            let total = ranks(&reply, None, photos.as_ref())[0].rank.total_usd;
            assert!(
                (total - 0.244).abs() < 1e-9,
                "3 GB for a thousand photos: {total}"
            );
        }
    }

    #[test]
    fn a_price_that_is_not_live_says_what_it_is() {
        let doubt = |basis: PriceBasis| {
            let mut one = pool("home", 1);
            one.price_basis = basis.into();
            let one = PoolStandingView::new(&PoolsReply::default(), &one);
            (one.price_basis, super::doubt(&one))
        };
        assert_eq!(doubt(PriceBasis::Live), (Some("live"), ""));
        assert_eq!(
            doubt(PriceBasis::LastGood),
            (Some("last_good"), "the last good one")
        );
        assert_eq!(
            doubt(PriceBasis::OnDemand),
            (Some("on_demand"), "on demand stands in")
        );
        assert_eq!(doubt(PriceBasis::Unspecified), (None, ""));
    }

    #[test]
    fn what_is_no_region_or_no_size_is_refused() {
        let field = |region: &str, mb: f64| {
            photos(Some(region), Some(mb))
                .err()
                .and_then(|failure| failure.field)
        };
        assert_eq!(field("eu-central-1", 3.0), None);
        assert_eq!(field("EU", 3.0).as_deref(), Some("--photos-in"));
        for mb in [0.0, -1.0, f64::NAN, 1e9] {
            assert_eq!(field("eu-central-1", mb).as_deref(), Some("--mb"), "{mb}");
        }
    }
}
