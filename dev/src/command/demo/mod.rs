//! `rebound demo`: a cluster without workers gets a burst of shelf photos, and buys machines for it in the local cloud.
//! This file sets the cluster and the cloud up. [`story`] says what happens to them, and [`summary`] how it ended.

mod story;
mod summary;

use std::path::{Path, PathBuf};

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_core::policy::{Step, Terms};
use rebound_core::types::{Market, MicroUsd, Pool, SECOND, Time};
use rebound_scheduler::config::{CloudConfig, Driver, LogConfig, TlsMode};
use tokio::net::TcpListener;

use self::story::Story;
use self::summary::Summary;
use super::visit::{self, Visit};
use super::{QUIET_WITHIN, audit, market, policy, web};
use crate::cloud::{Era, Machines, MarketClock, RunningCloud, SimMarket};
use crate::local::{DataDir, Layout, LocalCluster, agent_program};

const RECOGNISER: &str = "shelf";
/// The cap on machines. A laptop has room for this many recognisers.
const MACHINES: u32 = 4;
/// How many times faster than real time the cloud's clock runs. A boot then takes a few seconds.
const SPEEDUP: u64 = 10;
/// The only type on offer. It has one vCPU, so each machine is one recogniser process.
const TYPE: &str = "c7a.medium";
/// Its hourly prices in eu-west-1, from the lists in `scenarios/prices`.
const ON_DEMAND: MicroUsd = MicroUsd(55_060);
const SPOT: MicroUsd = MicroUsd(24_226);
/// The real time of a photo that the cluster assumes until it has measured one, in µs.
const PHOTO_US: u64 = SECOND;

/// Options of `rebound demo`.
#[derive(Clone, Debug, Args)]
pub struct DemoArgs {
    /// Folder of your own shelf photos for the burst; rendered photos by default
    #[arg(long, value_name = "DIR")]
    photos: Option<PathBuf>,
    /// The recognisers' folder; by default looked for beside the program and in the working tree
    #[arg(long, value_name = "DIR", env = "REBOUND_RECOGNISERS")]
    recognisers: Option<PathBuf>,
    /// Keep the cluster and its map running at the end, until interrupted
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    web: web::WebArgs,
}

/// Runs `rebound demo`.
pub async fn run(ctx: &mut Context, args: DemoArgs) -> Result<Exit, Failure> {
    let port = args.web.bind().await?;
    let recognisers = super::recognisers(ctx, args.recognisers.as_deref(), RECOGNISER)?;
    let policy = policy::load(&format!("threshold:caps.instances={MACHINES}"))?;
    let data = DataDir::open(None, "rebound-demo-")?;
    let photos = super::photos(ctx, args.photos.as_deref(), story::BURST, data.path())?;
    let visit = Visit::render(data.path()).await?;
    ctx.out.note(&format!(
        "The cloud is played: its machines are processes on this computer, and its clock runs {SPEEDUP} times as fast."
    ));
    ctx.out
        .note("Nothing is bought or paid. The three servers, their decisions and the recogniser are real.");
    ctx.out.note(&format!(
        "The policy allows {MACHINES} machines at a time (caps.instances)."
    ));
    let outcome = async {
        let (mut cluster, running) = start(recognisers, policy.billing, data.path()).await?;
        let played = async {
            cluster.leader(QUIET_WITHIN).await?;
            cluster.invite(market::MACHINES_MAX).await?;
            visit::use_recogniser(ctx, &cluster.client(), RECOGNISER).await;
            web::open(ctx, port, &cluster).await?;
            policy::apply(&cluster.client(), &policy).await?;
            let jobs = Story::new(ctx, &mut cluster, &running.cloud, &photos)
                .play(&visit)
                .await?;
            let page = visit.show_report(ctx, &cluster.client()).await?;
            if args.keep {
                super::keep_running(ctx, &cluster).await;
                cluster.restart_dead()?;
            }
            market::await_same_index(&mut cluster).await?;
            Ok::<_, Failure>((jobs, page))
        };
        let played = played.await;
        cluster.stop().await;
        let cloud = running.stop().await;
        let (jobs, page) = played?;
        let audit = audit::audit(&cluster.data_dirs(), &jobs)?;
        Summary::of(&jobs, audit, &cloud, page).show(ctx)
    };
    let outcome = outcome.await;
    if !matches!(outcome, Ok(Exit::Ok)) {
        ctx.out
            .note(&format!("The processes' logs are in {}", data.keep().display()));
    }
    outcome
}

/// Starts three servers and the cloud in which they buy.
async fn start(
    recognisers: PathBuf,
    terms: Terms,
    dir: &Path,
) -> Result<(LocalCluster, RunningCloud), Failure> {
    let now = Time(jiff::Timestamp::now().as_second().unsigned_abs() * SECOND);
    let (clock, market) = (MarketClock::start(now, SPEEDUP), three_zones(now, terms));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let photo_us = PHOTO_US * SPEEDUP;
    let speeds = format!(
        "instance_type,recogniser,photos_per_hour\n{TYPE},{RECOGNISER},{}\n",
        3_600 * SECOND / photo_us
    );
    let layout = Layout {
        cluster: "demo".into(),
        servers: 3,
        log: LogConfig {
            archive: true,
            ..LogConfig::default()
        },
        cloud: CloudConfig {
            driver: Driver::Local,
            address: listener.local_addr()?.to_string(),
            prices_every_ms: 1_000,
            ..CloudConfig::default()
        },
        market: market::files(&market, &speeds, dir)?,
        clock: Some(clock.config()),
        tls: TlsMode::Optional,
        web: true,
        ..Layout::default()
    };
    let cluster = LocalCluster::start(&layout, dir).await?;
    let machines = Machines {
        program: agent_program()?,
        servers: cluster.addresses().join(","),
        dir: dir.to_owned(),
        photo_us,
        recogniser: Some((recognisers, RECOGNISER.to_owned())),
        boot: market::BOOT,
        volume: terms.volume,
        invitation: cluster.invitation(),
    };
    let cloud = RunningCloud::start(listener, market, machines, clock, 1, None)?;
    Ok((cluster, cloud))
}

/// A market with one type in three zones, whose prices stay until the story changes them.
fn three_zones(now: Time, terms: Terms) -> SimMarket {
    let pools = [1, 2, 3].map(|zone| Pool {
        region: "eu-west-1".to_owned(),
        zone_id: format!("euw1-az{zone}"),
        instance_type: TYPE.to_owned(),
        market: Market::Spot,
    });
    let step = Step { at: now, price: SPOT };
    SimMarket {
        era: Era::Modern,
        spot: pools.clone().map(|pool| (pool, vec![step])).into(),
        on_demand: pools.map(|pool| (pool, ON_DEMAND)).into(),
        capacities: Default::default(),
        terms,
        span: (now, now),
    }
}
