//! `rebound dev --market`: runs a cluster that buys its own workers on a local cloud. That cloud replays a recorded or
//! generated market, faster than real time if asked to. Prints what the cluster decided and why, what it cost, and how
//! much the speed-up distorted the measured times. Start with [`run`].

mod args;
mod distortion;
mod figures;
mod history;
mod kills;
mod scenario;
mod source;
mod submit;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use rebound_core::policy::{BuyingPolicy, Mode};
use rebound_core::types::{MicroUsd, Pool, SECOND, Time};
use rebound_scheduler::config::{CloudConfig, Driver, LogConfig, MarketConfig};
use tokio::net::TcpListener;
use tokio::time::Instant;

pub use args::{LiveArgs, Load, MarketArgs, MarketOptions, photo};
use distortion::{median_photo_time, own_error, predict_timing_error, simulated_usd};
pub use scenario::plain_scenario;
pub use source::{OpenedMarket, Source};
use submit::SubmittedJob;

use super::audit::{self, Audit};
use super::burst::Acknowledged;
use super::{DevArgs, QUIET_WITHIN, tls};
use rebound_pricer::catalogue::Catalogue;
use rebound_sim::play::{load, photo_resources, speeds_table};

use crate::cloud::{LocalCloud, Machines, MarketClock, RunningCloud, SimMarket, Trap, crossings};
use crate::local::{DataDir, Layout, LocalCluster, Quantiles, agent_program, call_failed, round};
use rebound_api::policy::DryRunTotalsView;
use rebound_api::policy::mode_name;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::time;

/// Real time for the cluster to start before the replayed period begins.
const START: Duration = Duration::from_secs(4);
/// Range of boot times: from when a machine enters the state `running` until its agent starts, in µs by the market's
/// clock. A stopped machine that is restarted takes a third as long.
pub const BOOT: (u64, u64) = (25 * SECOND, 45 * SECOND);
/// Once the replayed period is over, the cluster has this long to finish all jobs, in µs by the market's clock.
/// [`DONE_WITHIN_REALLY`] limits this time as well.
const DONE_WITHIN: u64 = 3 * 3_600 * SECOND;
/// Longest real time that the cluster may take to finish all jobs after the replayed period is over.
const DONE_WITHIN_REALLY: Duration = Duration::from_secs(300);
/// Timeout for the cluster to release all machines after all jobs have ended, in µs by the market's clock. The wait
/// always allows at least [`DONE_WITHIN_REALLY`] of real time.
const EMPTY_WITHIN: u64 = 45 * 60 * SECOND;
/// By default, the run begins where spot prices cross on-demand prices most often. A crossing counts only if the spot
/// price then stays on the same side for this long, in µs.
const LASTING: u64 = 30 * 60 * SECOND;
/// Interval for polling the cluster's status.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of machines whose agents can join during one run.
pub(super) const MACHINES_MAX: u32 = 1_000_000;

/// Runs `rebound dev --market`.
pub async fn run(ctx: &mut Context, args: &DevArgs, path: &Path) -> Result<Exit, Failure> {
    let (own, live) = (&args.market, &args.live);
    live.check()?;
    let asked = own.check(live.hours)?;
    let mut policy = super::policy::load(&live.policy)?;
    if live.kill_at_launches > 0 {
        // Turn off the brake that stops launches when the cost per photo is too high. Machines sit idle after each
        // leader kill, which raises that cost. The brake would trigger, and nobody is there to release it.
        policy.brakes.photo_cost = 0;
    }
    let source = Source::of(path, own.era.map(Into::into))?;
    let OpenedMarket { played, from, notes } = source.open(own, &asked, live.seed)?;
    notes.iter().for_each(|note| ctx.out.note(note));
    let until = Time(from.0 + asked.length);
    let kept = DataDir::open(args.data_dir.as_ref(), "rebound-market-")?;
    ctx.out.note(&format!(
        "Playing {} pools from {} to {}, {} times as fast; data in {}",
        played.spot.len(),
        time(from.0),
        time(until.0),
        live.speedup,
        kept.path().display()
    ));
    let outcome = play(ctx, args, (&asked, &policy), played, (from, until), kept.path()).await;
    if !matches!(outcome, Ok(Exit::Ok)) {
        ctx.out
            .note(&format!("The processes' logs are in {}", kept.keep().display()));
    }
    outcome
}

/// The time in the market at which the run begins: the time that the user named, else where spot prices cross on-demand
/// prices most often.
pub fn window(market: &SimMarket, options: &MarketOptions) -> Result<Time, Failure> {
    let (first, last) = market.span;
    let latest = last.0.saturating_sub(options.length);
    if let Some(from) = options.from {
        return if (first..=Time(latest.max(first.0))).contains(&from) {
            Ok(from)
        } else {
            Err(Failure::usage(format!(
                "--from {} is not within {} to {}, so that --hours fits",
                time(from.0),
                time(first.0),
                time(latest)
            ))
            .at("--from"))
        };
    }
    // Find where spot prices cross on-demand prices. Keep only crossings that are not reversed before a policy has time
    // to react.
    let every = crossings(market, first, last);
    let lasts = |(place, (at, pool, _)): &(usize, &(Time, Pool, bool))| {
        let next = every[place + 1..].iter().find(|next| next.1 == *pool);
        next.is_none_or(|next| next.0.0 - at.0 >= LASTING)
    };
    let all: Vec<_> = every
        .iter()
        .enumerate()
        .filter(lasts)
        .map(|(_, one)| one)
        .collect();
    // Candidate start times for the run: 15 minutes before each time that a spot price crosses the on-demand price.
    let begins = all.iter().map(|(at, ..)| {
        at.0.saturating_sub(900 * SECOND)
            .clamp(first.0, latest.max(first.0))
    });
    let within = |from: u64| {
        all.iter()
            .filter(|(at, ..)| from < at.0 && at.0 <= from + options.length)
            .count()
    };
    let best = begins.max_by_key(|from| (within(*from), std::cmp::Reverse(*from)));
    Ok(Time(best.unwrap_or(first.0)))
}

async fn play(
    ctx: &mut Context,
    args: &DevArgs,
    (asked, policy): (&MarketOptions, &BuyingPolicy),
    played: SimMarket,
    (from, until): (Time, Time),
    dir: &Path,
) -> Result<Exit, Failure> {
    let (own, live) = (&args.market, &args.live);
    let port = args.web.bind().await?;
    let begins = Time(from.0.saturating_sub(START.as_micros() as u64 * live.speedup));
    let clock = MarketClock::start(begins, live.speedup);
    let no_port = |error: std::io::Error| Failure::failed(format!("no free port on 127.0.0.1: {error}"));
    let listener = TcpListener::bind("127.0.0.1:0").await.map_err(no_port)?;
    let address = listener.local_addr().map_err(no_port)?;
    let known = crossings(&played, from, until);
    let catalogue = Catalogue::built_in().map_err(|error| Failure::failed(error.to_string()))?;
    let takes = photo_resources(&catalogue, &played);
    let speeds = speeds_table(&played, |_| asked.photo);
    let speeds = speeds.map_err(|error| Failure::usage(error.to_string()).at("--pools"))?;
    let layout = Layout {
        cluster: "market".into(),
        servers: args.servers,
        log: LogConfig {
            archive: true,
            ..LogConfig::default()
        },
        cloud: CloudConfig {
            address: address.to_string(),
            prices_every_ms: (60_000 / live.speedup).max(50),
            ..if live.as_ec2 {
                let regions = rebound_local_ec2::regions(&played);
                CloudConfig {
                    driver: Driver::Ec2,
                    region: regions.map_err(|why| Failure::usage(why).at("--as-ec2"))?,
                    ..CloudConfig::default()
                }
            } else {
                CloudConfig {
                    driver: Driver::Local,
                    ..CloudConfig::default()
                }
            }
        },
        market: MarketConfig {
            pools: own.pools.clone(),
            ..files(&played, &speeds, dir)?
        },
        clock: Some(clock.config()),
        tls: tls(args),
        web: true,
        ..Layout::default()
    };
    let mut cluster = LocalCluster::start(&layout, dir).await?;
    // Make the cloud bill by the terms that the policy assumes.
    let terms = policy.billing;
    let played = SimMarket { terms, ..played };
    let machines = Machines {
        invitation: cluster.invitation(),
        program: agent_program()?,
        servers: cluster.addresses().join(","),
        dir: dir.to_owned(),
        photo_us: asked.photo,
        recogniser: None,
        boot: BOOT,
        volume: terms.volume,
    };
    let era = played.era;
    let (trap, mut held) = Trap::new(live.kill_at_launches);
    let trap = (live.kill_at_launches > 0).then_some(trap);
    let mut killed = BTreeMap::new();
    let running = RunningCloud::start(listener, played, machines, clock, live.seed, trap)?;
    let outcome = async {
        cluster.leader(QUIET_WITHIN).await?;
        cluster.invite(MACHINES_MAX).await?;
        super::visit::use_recogniser(ctx, &cluster.client(), "noop").await;
        super::web::open(ctx, port, &cluster).await?;
        predict_timing_error(ctx, &cluster, live, asked).await?;
        super::policy::apply(&cluster.client(), policy).await?;
        let waves = load::waves(own.load.into(), live.seed, from, until);
        let photos: u64 = waves.iter().map(|wave| wave.photos).sum();
        ctx.out
            .note(&format!("{photos} photos in {} waves are to come", waves.len()));
        let begins: Vec<Time> = waves.iter().map(|wave| wave.at).collect();
        let client = cluster.client();
        let sent = async {
            let sent = submit::submit_all(client, clock, waves, asked.deadline, takes).await?;
            clock.reach(until).await;
            Ok::<_, Failure>(sent)
        };
        let sent = tokio::select! {
            sent = sent => sent?,
            failed = kills::kill(&mut cluster, &mut held, &mut killed) => return Err(failed.err().unwrap_or_else(never)),
        };
        // Release the held launch calls and hold no more, then restart the server that was killed last.
        held.close();
        while held.try_recv().is_ok() {}
        cluster.restart_killed()?;
        let would = match policy.mode {
            Mode::Act => None,
            // No machines were bought, so no job will end: do not wait for the jobs.
            Mode::Observe | Mode::Off => Some(dry_run_summary(&cluster).await?),
        };
        if would.is_none() {
            ended(&mut cluster, clock, until).await?;
        }
        let acked = results(&cluster, &sent).await?;
        if args.keep {
            // With `--keep`, run until Ctrl-C. Then end at once: waiting for the cluster to release all machines could
            // take long.
            super::keep_running(ctx, &cluster).await;
        } else {
            super::policy::release_spares(&cluster.client(), policy).await?;
            await_no_machines(&mut cluster, &running.cloud).await?;
        }
        Ok::<_, Failure>((sent, acked, begins, would))
    }
    .await;
    let orphans_of = running.cloud.live();
    let cloud = running.stop().await;
    let seen = match outcome {
        Ok((sent, acked, begins, would)) => {
            let jobs = late(&cluster, &sent).await;
            await_same_index(&mut cluster)
                .await
                .map(|()| (sent, acked, begins, would, jobs))
        }
        Err(failure) => Err(failure),
    };
    cluster.stop().await;
    let (sent, acked, begins, not_acted, late) = seen?;
    let photo_took = median_photo_time(&acked);
    let dirs = cluster.data_dirs();
    let (audit, story) = tokio::task::spawn_blocking(move || {
        let audit = audit::audit(&dirs, &acked)?;
        Ok::<_, Failure>((audit, history::read(&dirs[0])?))
    })
    .await
    .map_err(|error| Failure::failed(format!("the audit ended early: {error}")))??;
    let (late_photos, late_jobs) = late?;
    let asked_at: Vec<Time> = sent.iter().map(|one| one.asked_at).collect();
    let calls = figures::calls(&begins, &asked_at, &cloud.timeline(), live.speedup);
    let cost = cloud.cost(clock.now());
    let orphans = orphans_of
        .iter()
        .filter(|id| !story.machines.contains_key(id))
        .count() as u64;
    let simulate = || simulated_usd(args, (asked, policy), &cloud.market(), (from, until));
    let figures = figures::Figures {
        simulated_usd: (not_acted.is_none() && !args.keep).then(simulate).flatten(),
        from: time(from.0),
        until: time(until.0),
        market: own
            .market
            .as_ref()
            .map_or_else(String::new, |market| market.display().to_string()),
        era,
        policy: live.policy.clone(),
        not_acted,
        seed: live.seed,
        speedup: live.speedup,
        photos: sent.iter().map(|one| one.photos.len() as u64).sum(),
        jobs: sent.len() as u64,
        late_photos,
        late_jobs,
        cost_usd: MicroUsd(cost.micro_usd).rounded_dollars(),
        on_demand_cost_usd: MicroUsd(cost.on_demand_micro_usd).rounded_dollars(),
        ledger_usd: MicroUsd(story.machines.values().map(|one| one.paid).sum()).rounded_dollars(),
        machines: cost.lines.len() as u64,
        launches: story.launches,
        launch_calls: cloud.launch_calls(),
        leaders_killed: killed,
        launched_twice: cloud.launched_twice(),
        machines_most: cloud.peak().0,
        vcpus_most: cloud.peak().1,
        unknown_longest_s: unknown_longest(&cloud, &story),
        interruptions: cloud.interruptions(),
        handed_back: handed_back(&story.notices),
        not_handed_back: story.notices.iter().filter(|one| one.lost).count() as u64,
        first_call: calls.0,
        calls_of_a_wave_most: calls.1,
        orphans,
        recorded_twice: audit.recorded_twice,
        acknowledged_lost: audit.acknowledged_lost,
        digests_equal: audit.digests_equal,
        crossings: figures::crossings(&known, &story.flips),
        error: own_error(live.speedup, asked, &sent, &story, &cloud, photo_took),
        findings: findings(&audit),
        decisions: story.decisions,
        timeline: cloud.timeline(),
        prices: figures::Prices::of(&cloud.market(), (from, clock.now())),
        bill: cost,
    };
    figures::show(ctx, &figures)?;
    Ok(if figures.is_good() { Exit::Ok } else { Exit::Failed })
}

/// The longest life of a machine that the cluster never learnt of, in seconds by the market's clock; 0 if there is
/// none.
fn unknown_longest(cloud: &LocalCloud, history: &history::MachineHistory) -> f64 {
    let lives = cloud.lifetimes().into_iter();
    let unknown = lives.filter(|(id, _)| !history.machines.contains_key(id));
    let longest = unknown.map(|(_, us)| us).max().unwrap_or(0);
    round(longest as f64 / SECOND as f64, 1)
}

fn never() -> Failure {
    Failure::failed("the kills ended early")
}

fn findings(audit: &Audit) -> Vec<String> {
    audit.findings.clone()
}

/// Writes the files that the servers read about the market: on-demand prices, and how fast each instance type processes
/// the run's photos.
pub(super) fn files(market: &SimMarket, speeds: &str, dir: &Path) -> Result<MarketConfig, Failure> {
    let (on_demand, throughput) = (dir.join("on-demand.csv"), dir.join("throughput.csv"));
    let line = |(pool, price): (&Pool, &MicroUsd)| {
        format!("{},{},{:.6}\n", pool.instance_type, pool.region, price.dollars())
    };
    let mut prices = "instance_type,region,usd_per_hour\n".to_owned();
    prices.extend(market.on_demand.iter().map(line).collect::<BTreeSet<_>>());
    for (path, text) in [(&on_demand, prices.as_str()), (&throughput, speeds)] {
        std::fs::write(path, text)
            .map_err(|error| Failure::failed(format!("{}: {error}", path.display())))?;
    }
    Ok(MarketConfig {
        files: vec![on_demand],
        throughput: Some(throughput),
        ..MarketConfig::default()
    })
}

/// What the policy in force would have done if it were allowed to act.
async fn dry_run_summary(cluster: &LocalCluster) -> Result<figures::NotActed, Failure> {
    let status = cluster.client().scale_status().await;
    let status = status.map_err(call_failed("what would have been bought"))?;
    Ok(figures::NotActed {
        mode: mode_name(&status),
        would: status.would.as_ref().map(DryRunTotalsView::of),
    })
}

/// Waits until the replayed period is over and all jobs have ended.
async fn ended(cluster: &mut LocalCluster, clock: MarketClock, until: Time) -> Result<(), Failure> {
    clock.reach(until).await;
    let (latest, really) = (Time(until.0 + DONE_WITHIN), Instant::now() + DONE_WITHIN_REALLY);
    loop {
        let open = leader(cluster)
            .await?
            .map(|leader| leader.jobs_open + leader.tasks_waiting + leader.tasks_given);
        if open == Some(0) {
            return Ok(());
        }
        cluster.check_alive()?;
        if clock.now() > latest || Instant::now() > really {
            let what = match open {
                Some(open) => format!("{open} photos and jobs had not ended"),
                None => "no leader answered".to_owned(),
            };
            return Err(Failure::timeout(format!(
                "{what} long after the last photo: if the processors were busy, choose a lower --speedup"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until the cluster has released all machines.
async fn await_no_machines(cluster: &mut LocalCluster, cloud: &LocalCloud) -> Result<(), Failure> {
    let clock = cloud.clock();
    let (latest, really) = (
        Time(clock.now().0 + EMPTY_WITHIN),
        Instant::now() + DONE_WITHIN_REALLY,
    );
    while !cloud.live().is_empty() || !ledger_is_settled(cluster).await {
        cluster.check_alive()?;
        if clock.now() > latest && Instant::now() > really {
            let live = cloud.live().len();
            return Err(Failure::timeout(format!(
                "{live} machines were left long after the last photo, or the cluster has not heard of their end"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Whether the cluster knows that all its machines have ended. Until it does, the total cost that it reports is
/// incomplete.
async fn ledger_is_settled(cluster: &LocalCluster) -> bool {
    let status = cluster.client().scale_status().await;
    status.is_ok_and(|status| status.machines.is_empty())
}

/// Waits until all servers have applied the same log entries and none are pending.
pub(super) async fn await_same_index(cluster: &mut LocalCluster) -> Result<(), Failure> {
    let until = Instant::now() + QUIET_WITHIN;
    loop {
        let statuses = cluster.statuses().await;
        let leader = statuses
            .iter()
            .find(|(_, status)| status.ready)
            .map(|(_, status)| status);
        let same = |applied| statuses.iter().all(|(_, status)| status.applied == applied);
        if leader.is_some_and(|leader| leader.proposed == 0 && same(leader.applied))
            && statuses.len() == cluster.data_dirs().len()
        {
            return Ok(());
        }
        cluster.check_alive()?;
        if Instant::now() > until {
            return Err(Failure::timeout(
                "the servers did not all apply the same last entry in time",
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn leader(cluster: &LocalCluster) -> Result<Option<rebound_proto::v1::StatusReply>, Failure> {
    let statuses = cluster.statuses().await;
    Ok(statuses
        .into_iter()
        .map(|(_, status)| status)
        .find(|status| status.ready))
}

/// The results of all jobs, as a client reads them.
async fn results(cluster: &LocalCluster, sent: &[SubmittedJob]) -> Result<Vec<Acknowledged>, Failure> {
    let client = cluster.client();
    let mut all = Vec::new();
    for job in sent {
        all.push(Acknowledged::read(&client, job.id, &job.photos).await?);
    }
    Ok(all)
}

/// How many photos missed their deadline, and how many jobs have such photos.
async fn late(cluster: &LocalCluster, sent: &[SubmittedJob]) -> Result<(u64, u64), Failure> {
    let client = cluster.client();
    let (mut photos, mut jobs) = (0, 0);
    for job in sent {
        let job = client.get(job.id).await.map_err(call_failed("a job"))?;
        photos += job.late;
        jobs += u64::from(job.late > 0);
    }
    Ok((photos, jobs))
}

/// Time from when the cluster recorded each interruption notice until the machine's agent had left, in seconds by the
/// market's clock.
fn handed_back(notices: &[history::Notice]) -> Quantiles {
    let took = |one: &history::Notice| Some((one.left?.0.saturating_sub(one.at.0)) as f64 / SECOND as f64);
    Quantiles::of(notices.iter().filter_map(took).collect(), 1)
}
