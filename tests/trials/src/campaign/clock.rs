//! `rebound campaign clock`: makes one server's wall clock jump (through libfaketime), both as leader and as follower.
//! The cluster's clock must not jump with it, and leadership must not change.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_dev::local::{Host, Layout};
use serde::Serialize;

use super::{Common, REST, Stage, WITHIN, campaign, in_ms, lead, normal, skipped};

/// Paths at which libfaketime may be installed.
const LIBRARIES: [&str; 3] = [
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib/faketime/libfaketimeMT.so.1",
];
/// The index of the server whose clock jumps.
const VICTIM: usize = 0;
/// How far the server's clock jumps, in seconds.
const JUMPS_S: [i64; 2] = [3_600, -3_600];
/// Greatest allowed error of the cluster's clock during a jump, in microseconds.
const OFF_MAX_US: i64 = 30_000_000;
/// After its wall clock jumps, the leader must report a clock error within this many µs of the size of the jump.
const SEEN_WITHIN_US: i64 = 120_000_000;

/// Options of `rebound campaign clock`.
#[derive(Clone, Debug, Args)]
pub struct ClockArgs {
    /// How long each jump lasts
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub seconds: u64,
    #[command(flatten)]
    pub common: Common,
}

/// One jump of a server's wall clock.
#[derive(Debug, Serialize)]
struct Jump {
    led: bool,
    jump_s: i64,
    /// The leader's wall clock minus the cluster's clock in seconds, as the leader reports it.
    said_off_s: i64,
    /// The cluster's clock minus this machine's clock, in milliseconds.
    cluster_off_ms: i64,
    /// True if the leader changed while the server's clock was wrong.
    lead_lost: bool,
    /// Recovery time in milliseconds: from correcting the clock until a new job is done and all servers have caught up.
    back_ms: f64,
}

/// Runs `rebound campaign clock`.
pub async fn run(ctx: &mut Context, args: ClockArgs) -> Result<Exit, Failure> {
    const NAME: &str = "clock";
    args.common.check()?;
    if args.seconds == 0 || args.seconds > 3_600 {
        return Err(Failure::usage("must be 1 to 3600").at("--seconds"));
    }
    let Some(library) = LIBRARIES.into_iter().find(|path| Path::new(path).exists()) else {
        return skipped(ctx, NAME, "needs libfaketime (package faketime)");
    };
    let place = |dir: &Path, layout: &mut Layout| {
        let clock = dir.join("clock");
        set(&clock, 0)?;
        let env = [
            ("LD_PRELOAD", library.to_owned()),
            ("FAKETIME_TIMESTAMP_FILE", clock.display().to_string()),
            ("FAKETIME_CACHE_DURATION", "1".to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ];
        layout.server_hosts = vec![Host {
            env: env.map(|(name, value)| (name.to_owned(), value)).into(),
            ..Host::default()
        }];
        Ok(clock)
    };
    let work = async |stage: Stage<'_, '_, Jump, PathBuf>| jumps(stage, args.seconds).await;
    campaign(ctx, NAME, &args.common, place, work).await
}

/// Offsets the server's wall clock by this many seconds, through the file `clock`. Replaces the file atomically,
/// because libfaketime may read it at any time.
fn set(clock: &Path, off_s: i64) -> Result<(), Failure> {
    let next = clock.with_extension("next");
    std::fs::write(&next, format!("{off_s:+}\n"))
        .and_then(|()| std::fs::rename(&next, clock))
        .map_err(|error| Failure::failed(format!("{}: {error}", clock.display())))
}

async fn jumps(mut stage: Stage<'_, '_, Jump, PathBuf>, seconds: u64) -> Result<(), Failure> {
    for (leads, jump_s) in [true, false]
        .into_iter()
        .flat_map(|leads| JUMPS_S.map(|jump| (leads, jump)))
    {
        tokio::time::sleep(REST).await;
        let jump = one(&mut stage, leads, jump_s, seconds).await?;
        stage.ctx.out.note(&format!(
            "server {}, {}: its clock jumped by {jump_s} s; the cluster's was {} ms off",
            VICTIM + 1,
            if leads { "the leader" } else { "a follower" },
            jump.cluster_off_ms
        ));
        stage.record.cases.push(jump);
    }
    Ok(())
}

async fn one(
    stage: &mut Stage<'_, '_, Jump, PathBuf>,
    leads: bool,
    jump_s: i64,
    seconds: u64,
) -> Result<Jump, Failure> {
    let cluster = &mut *stage.drill.cluster;
    let leader = lead(cluster, VICTIM, leads).await?;
    set(stage.with, jump_s)?;
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let (now, status) = cluster.leader(WITHIN).await?;
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let off_us = status.now_us as i64 - wall.as_micros() as i64;
    set(stage.with, 0)?;
    let back = normal(cluster).await?;
    let jump = Jump {
        led: leads,
        jump_s,
        said_off_s: status.clock_off_us / 1_000_000,
        cluster_off_ms: off_us / 1_000,
        lead_lost: now != leader,
        back_ms: in_ms(back),
    };
    let record = &mut *stage.record;
    record.require(off_us.abs() < OFF_MAX_US, || {
        format!("{jump:?}: the cluster's clock followed")
    });
    record.require(!jump.lead_lost, || {
        format!("{jump:?}: leadership changed because of a wall clock")
    });
    let seen = (status.clock_off_us - jump_s * 1_000_000).abs() < SEEN_WITHIN_US;
    record.require(!leads || seen, || {
        format!("{jump:?}: the leader does not say that its clock is off")
    });
    Ok(jump)
}
