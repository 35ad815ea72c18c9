//! `rebound campaign disk-full`: a server's disk fills up under load. That server must exit, and the others must keep
//! working. Restarted on the full disk, it may exit again or keep running. Once there is room, it must catch up.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_dev::local::{Host, Layout};
use serde::Serialize;
use tokio::time::Instant;

use super::disk::{LoopDisk, TOOLS};
use super::{Common, REST, Stage, WITHIN, campaign, check_count, in_ms, lead, normal, root, skipped};

/// How long a server may take to end after its disk is full. Until then, it may write to space that its files have
/// already reserved.
const END_WITHIN: Duration = Duration::from_secs(120);
/// How long to wait for a server to exit after it starts on a full disk. After that, it counts as running.
const REFUSE_WITHIN: Duration = Duration::from_secs(15);
/// Size of the servers' write buffer, in MiB.
const WRITE_BUFFER_MIB: u64 = 1;
/// Bytes in each write that fills the disk.
const PIECE: usize = 64 * 1024;

/// Options of `rebound campaign disk-full`.
#[derive(Clone, Debug, Args)]
pub struct DiskFullArgs {
    /// How often to fill the disk
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub times: u64,
    /// Size of the disk
    #[arg(long, value_name = "MIB", default_value_t = 512)]
    pub mib: u64,
    #[command(flatten)]
    pub common: Common,
}

/// The measurements from one round of filling a server's disk.
#[derive(Debug, Serialize)]
struct Full {
    server: u64,
    led: bool,
    /// Time from when the disk was full until the server ended, in milliseconds.
    ended_ms: f64,
    /// The server's exit status, and the last line that it logged.
    ended: String,
    /// How the server exited after a restart on the full disk; `None` if it kept running.
    refused: Option<String>,
    /// Time from when the disk had room again until the server had caught up, in milliseconds.
    back_ms: f64,
}

/// Runs `rebound campaign disk-full`.
pub async fn run(ctx: &mut Context, args: DiskFullArgs) -> Result<Exit, Failure> {
    const NAME: &str = "disk-full";
    args.common.check()?;
    check_count(args.times, 1, "--times")?;
    if !(64..=1 << 20).contains(&args.mib) {
        return Err(Failure::usage("must be 64 to 1048576").at("--mib"));
    }
    if let Err(why) = root::enter(&[], &TOOLS) {
        return skipped(ctx, NAME, &why);
    }
    let place = |dir: &Path, layout: &mut Layout| {
        let disk = LoopDisk::make(&dir.join("disk.img"), args.mib, &dir.join("disk"))?;
        layout.server_hosts = vec![Host {
            data: Some(disk.at().join("data")),
            ..Host::default()
        }];
        // RocksDB reserves room for its write-ahead log. Keep that small, so that a full disk has an effect soon.
        layout.store.write_buffer_mib = WRITE_BUFFER_MIB;
        Ok(disk)
    };
    let work = async |stage: Stage<'_, '_, Full, LoopDisk>| fills(stage, args.times).await;
    campaign(ctx, NAME, &args.common, place, work).await
}

/// The index of the server with the small disk.
const VICTIM: usize = 0;

async fn fills(mut stage: Stage<'_, '_, Full, LoopDisk>, times: u64) -> Result<(), Failure> {
    for number in 1..=times {
        tokio::time::sleep(REST).await;
        let full = fill(&mut stage, number).await?;
        stage.ctx.out.note(&format!(
            "full disk {number} of {times}: the server ended after {:.2} s, had caught up {:.2} s after there was room",
            full.ended_ms / 1e3,
            full.back_ms / 1e3
        ));
        stage.record.cases.push(full);
    }
    tokio::time::sleep(REST).await;
    Ok(())
}

async fn fill(stage: &mut Stage<'_, '_, Full, LoopDisk>, number: u64) -> Result<Full, Failure> {
    let cluster = &mut *stage.drill.cluster;
    // The server with the small disk is the leader in even rounds, and a follower in odd ones.
    let leads = number.is_multiple_of(2);
    lead(cluster, VICTIM, leads).await?;
    let filler = stage.with.at().join("filler");
    fill_up(&filler)?;
    let begun = Instant::now();
    let ended = cluster.await_exit(VICTIM, END_WITHIN).await;
    let ended_ms = in_ms(begun.elapsed());
    let Some((status, words)) = ended else {
        return Err(Failure::failed("a server whose disk is full goes on and on"));
    };
    stage.record.require(words.contains("data_dir"), || {
        format!("full disk {number}: the server does not say which directory is full: {words}")
    });
    let ended = format!("{status}: {}", words.lines().last().unwrap_or_default());
    // The other servers must have a leader while this one is down.
    cluster.leader(WITHIN).await?;
    cluster.start_server(VICTIM, false)?;
    let refused = cluster.await_exit(VICTIM, REFUSE_WITHIN).await;
    std::fs::remove_file(&filler)
        .map_err(|error| Failure::failed(format!("{}: {error}", filler.display())))?;
    let room = Instant::now();
    if refused.is_some() || cluster.await_exit(VICTIM, Duration::ZERO).await.is_some() {
        cluster.start_server(VICTIM, false)?;
    }
    cluster.await_caught_up(VICTIM, WITHIN).await?;
    let back_ms = in_ms(room.elapsed());
    normal(cluster).await?;
    Ok(Full {
        server: VICTIM as u64 + 1,
        led: leads,
        ended_ms,
        ended,
        refused: refused
            .map(|(status, words)| format!("{status}: {}", words.lines().last().unwrap_or_default())),
        back_ms,
    })
}

/// Fills the disk to its last byte.
fn fill_up(filler: &Path) -> Result<(), Failure> {
    let failed = |error: std::io::Error| Failure::failed(format!("{}: {error}", filler.display()));
    let mut file = File::create(filler).map_err(failed)?;
    let piece = vec![0xa5; PIECE];
    let mut length = piece.len();
    loop {
        match file.write(&piece[..length]) {
            Ok(_) => {}
            Err(error) if error.raw_os_error() == Some(libc::ENOSPC) && length > 1 => length /= 2,
            Err(error) if error.raw_os_error() == Some(libc::ENOSPC) => return Ok(()),
            Err(error) => return Err(failed(error)),
        }
    }
}
