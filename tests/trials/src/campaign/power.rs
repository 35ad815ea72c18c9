//! `rebound campaign power-cut`: servers lose power, one at a time and all at once. Each has its own disk, ext4 on a
//! loop device. Under load a server is paused, its disk is copied without a sync, the server is killed, and its disk is
//! removed. The copy takes the disk's place, the file system replays its journal, and the server starts from it. The
//! campaign cannot show what a real disk would also lose from its own cache.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_core::replica::{decode_entry, parse_log_entry};
use rebound_dev::local::{Host, Layout, call_failed};
use rebound_scheduler::drivers::store::offline::OfflineStore;
use serde::Serialize;
use tokio::time::Instant;

use super::disk::{LoopDisk, TOOLS};
use super::{
    Common, POLL_INTERVAL, REST, Record, SERVERS, Stage, WITHIN, campaign, check_count, in_ms, root, skipped,
};
use crate::bench::drill::joined;

/// Size of a server's disk, in MiB. The disk's file only occupies what is written to it.
const DISK_MIB: u64 = 8 * 1024;
/// Greatest random delay of a power cut, in milliseconds.
const MOMENT_MS: u64 = 400;

/// Options of `rebound campaign power-cut`.
#[derive(Clone, Debug, Args)]
pub struct PowerArgs {
    /// How often one server loses power
    #[arg(long, value_name = "N", default_value_t = 200)]
    pub images: u64,
    /// How often all three servers lose power at once, after that
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub all: u64,
    /// A library to preload into the servers (LD_PRELOAD). With libeatmydata.so, whose syncs do nothing, the campaign
    /// must fail
    #[arg(long, value_name = "FILE")]
    pub preload: Option<PathBuf>,
    #[command(flatten)]
    pub common: Common,
}

/// One loss of power, of one server or of all.
#[derive(Debug, Serialize)]
struct Cut {
    servers: Vec<u64>,
    led: bool,
    /// Number of attempts that it took to get a consistent copy of each disk, summed over the disks.
    copies: u32,
    images: Vec<ImageContents>,
    /// The id of the newest job that was acknowledged before the cut. A job has the id of the log entry that opened it.
    acknowledged: u64,
    /// Number of jobs that were acknowledged before the power cut but are on none of the copied disks. Counted only if
    /// all servers lost power.
    gone: u64,
    /// The campaign's own time to pause the servers and copy their disks, in milliseconds.
    copy_ms: f64,
    /// The campaign's own time to mount the copies and read their state and whole log, in milliseconds.
    inspect_ms: f64,
    /// Time from the start of the servers' processes until all of them answered, in milliseconds.
    start_ms: f64,
    /// Time from the start of the servers' processes until they had caught up, in milliseconds.
    back_ms: f64,
}

/// What a copied disk contained.
#[derive(Clone, Debug, Serialize)]
struct ImageContents {
    server: u64,
    /// The last entry that the server had confirmed to be on its disk, as the leader reported it before the cut.
    promised: u64,
    /// The last entry of the log on the copied disk.
    last: u64,
    /// The id of the last log entry on the copied disk. Ids ascend with the log, and a job has the id of the entry that
    /// opened it.
    last_id: u64,
    applied: u64,
}

/// The servers' disks, each with the number of times that a copy has replaced it. Each disk alternates between two
/// files: the one in use, and the one that receives the next copy.
struct Disks {
    dir: PathBuf,
    disks: Vec<(Option<LoopDisk>, u64)>,
}

impl Disks {
    fn make(dir: &Path) -> Result<Disks, Failure> {
        let mut disks = Disks {
            dir: dir.to_owned(),
            disks: Vec::new(),
        };
        for server in 0..SERVERS as usize {
            let disk = LoopDisk::make(
                &disks.file(server, 0),
                DISK_MIB,
                &dir.join(format!("disk-{}", server + 1)),
            )?;
            disks.disks.push((Some(disk), 0));
        }
        Ok(disks)
    }

    fn file(&self, server: usize, generation: u64) -> PathBuf {
        self.dir
            .join(format!("disk-{}.{}.img", server + 1, generation % 2))
    }

    fn hosts(&self, preload: Option<&Path>) -> Vec<Host> {
        let preload = preload.map(|file| ("LD_PRELOAD".to_owned(), file.display().to_string()));
        let place = |disk: &LoopDisk| Host {
            data: Some(disk.at().join("data")),
            env: preload.iter().cloned().collect(),
            ..Host::default()
        };
        self.disks
            .iter()
            .filter_map(|(disk, _)| disk.as_ref().map(place))
            .collect()
    }

    /// Copies a server's disk into the other of its two files.
    fn copy(&self, server: usize) -> Result<u32, Failure> {
        let (disk, generation) = &self.disks[server];
        let next = self.file(server, generation + 1);
        let _ = std::fs::remove_file(&next);
        disk.as_ref().expect("it is mounted").copy(&next)
    }

    /// Replaces a server's disk with its copy.
    fn swap(&mut self, server: usize) -> Result<(), Failure> {
        let (disk, generation) = &mut self.disks[server];
        let at = disk.take().expect("it is mounted").at().to_owned();
        *generation += 1;
        let file = self.file(server, self.disks[server].1);
        self.disks[server].0 = Some(LoopDisk::mount(&file, &at)?);
        Ok(())
    }
}

/// Runs `rebound campaign power-cut`.
pub async fn run(ctx: &mut Context, args: PowerArgs) -> Result<Exit, Failure> {
    const NAME: &str = "power-cut";
    args.common.check()?;
    check_count(args.images, 0, "--images")?;
    check_count(args.all, 0, "--all")?;
    if let Err(why) = root::enter(&[], &TOOLS) {
        return skipped(ctx, NAME, &why);
    }
    let place = |dir: &Path, layout: &mut Layout| {
        let disks = Disks::make(dir)?;
        layout.server_hosts = disks.hosts(args.preload.as_deref());
        Ok(disks)
    };
    let work = async |stage: Stage<'_, '_, Cut, Disks>| cuts(stage, &args).await;
    campaign(ctx, NAME, &args.common, place, work).await
}

async fn cuts(mut stage: Stage<'_, '_, Cut, Disks>, args: &PowerArgs) -> Result<(), Failure> {
    if args.preload.is_some() {
        // The preloaded library may make the servers' syncs do nothing. Copies of the disks would then lack even the
        // data directories, and there would be no log to check. So sync once.
        root::run(&["sync"])?;
    }
    for number in 1..=args.images + args.all {
        let moment = Duration::from_millis(stage.rng.within(0, MOMENT_MS));
        tokio::time::sleep(REST + moment).await;
        let victims = if number <= args.images {
            vec![stage.rng.within(0, SERVERS - 1) as usize]
        } else {
            (0..SERVERS as usize).collect()
        };
        let cut = cut(&mut stage, number, &victims).await?;
        let (who, copies, back) = (&cut.servers, cut.copies, cut.back_ms / 1e3);
        stage.ctx.out.note(&format!(
            "loss of power {number} of {}: servers {who:?}, {copies} copies in {:.2} s, checked in {:.2} s; \
             started in {:.2} s; all have caught up after {back:.2} s",
            args.images + args.all,
            cut.copy_ms / 1e3,
            cut.inspect_ms / 1e3,
            cut.start_ms / 1e3
        ));
        stage.record.cases.push(cut);
    }
    tokio::time::sleep(REST).await;
    Ok(())
}

async fn cut(stage: &mut Stage<'_, '_, Cut, Disks>, number: u64, victims: &[usize]) -> Result<Cut, Failure> {
    let (leader, _) = stage.drill.cluster.leader(WITHIN).await?;
    let members = stage
        .drill
        .cluster
        .client()
        .members()
        .await
        .map_err(call_failed("members"))?;
    // Only jobs acknowledged by now must be on the copied disks. The servers still run, and may acknowledge more jobs
    // before they are paused.
    let (_, acknowledged) = stage.drill.acknowledged();
    let before = stage.drill.acknowledged_after(0);
    let begun = Instant::now();
    let cluster = &mut *stage.drill.cluster;
    for at in victims {
        cluster.pause(*at).await?;
    }
    let mut copies = 0;
    for at in victims {
        copies += stage.with.copy(*at)?;
    }
    let copied = Instant::now();
    let mut images = Vec::new();
    for at in victims {
        cluster.kill_server(*at);
        stage.with.swap(*at)?;
        let server = *at as u64 + 1;
        let promised = members.members.iter().find(|member| member.server == server);
        let promised = promised.map_or(0, |member| member.matched);
        let dir = cluster.data_dirs()[*at].clone();
        images.push(
            joined(tokio::task::spawn_blocking(move || {
                inspect(&dir, server, promised)
            }))
            .await??,
        );
    }
    // Check the copied disks before the servers restart. A server whose disk lacks entries that it had acknowledged
    // would exit at once, with a less helpful message than this check gives.
    let gone = if victims.len() < SERVERS as usize {
        0
    } else {
        gone(&images, &before)
    };
    check_images(stage.record, number, &images, acknowledged, gone);
    if let Some(what) = stage.record.broken.first() {
        return Err(Failure::failed(what.clone()));
    }
    let inspected = Instant::now();
    for at in victims {
        cluster.start_server(*at, false)?;
    }
    while cluster.statuses().await.len() < SERVERS as usize && inspected.elapsed() < WITHIN {
        cluster.check_alive()?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let start_ms = in_ms(inspected.elapsed());
    for at in victims {
        cluster.await_caught_up(*at, WITHIN).await?;
    }
    Ok(Cut {
        servers: victims.iter().map(|at| *at as u64 + 1).collect(),
        led: victims.contains(&leader),
        copies,
        images,
        acknowledged,
        gone,
        copy_ms: in_ms(copied - begun),
        inspect_ms: in_ms(inspected - copied),
        start_ms,
        back_ms: in_ms(inspected.elapsed()),
    })
}

/// Reads the contents of a copied disk, before its server starts.
fn inspect(dir: &Path, server: u64, promised: u64) -> Result<ImageContents, Failure> {
    let failed = |error: &dyn std::fmt::Display| Failure::failed(format!("server {server}'s image: {error}"));
    let store = OfflineStore::open(dir).map_err(|error| failed(&error))?;
    let state = store.state().map_err(|error| failed(&error))?;
    let (mut last, _) = store.compacted().map_err(|error| failed(&error))?;
    let mut last_id = state.last_id();
    for record in store.log_entries() {
        let (index, bytes) = record.map_err(|error| failed(&error))?;
        let (_, _, data) = parse_log_entry(&bytes).map_err(|error| failed(&error))?;
        last = last.max(index);
        if let Some(entry) = decode_entry(&data).map_err(|error| failed(&error))? {
            last_id = last_id.max(state.id_of(index, entry.at));
        }
    }
    Ok(ImageContents {
        server,
        promised,
        last,
        last_id,
        applied: state.applied(),
    })
}

/// How many of these jobs are on none of the copied disks. Job ids ascend with the log, which has no gaps, so a job is
/// missing exactly if its id is above the last entry id of every disk.
fn gone(images: &[ImageContents], jobs: &[u64]) -> u64 {
    let longest = images.iter().map(|image| image.last_id).max().unwrap_or(0);
    jobs.iter().filter(|job| **job > longest).count() as u64
}

/// Checks that each copied disk contains all entries that its server had confirmed as synced. If all servers lost
/// power, also checks that each acknowledged job is on a majority of the disks.
fn check_images(
    record: &mut Record<Cut>,
    number: u64,
    images: &[ImageContents],
    acknowledged: u64,
    gone: u64,
) {
    record.require(gone == 0, || {
        format!("loss {number}: {gone} acknowledged jobs are gone, up to job {acknowledged}: no disk's log reaches them")
    });
    for image in images {
        let ImageContents {
            server,
            promised,
            last,
            applied,
            ..
        } = image.clone();
        record.require(last >= promised, || {
            format!("loss {number}: server {server} had promised its log up to {promised}; its disk has it up to {last}")
        });
        record.require(applied <= last, || {
            format!("loss {number}: server {server}'s state is of entry {applied}, its log ends at {last}")
        });
    }
    let holders = images
        .iter()
        .filter(|image| image.last_id >= acknowledged)
        .count();
    let majority = SERVERS as usize / 2 + 1;
    record.require(images.len() < SERVERS as usize || holders >= majority, || {
        format!(
            "loss {number}: job {acknowledged} was acknowledged, and the logs of {holders} disks reach it"
        )
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(server: u64, promised: u64, last: u64) -> ImageContents {
        ImageContents {
            server,
            promised,
            last,
            last_id: last,
            applied: last.min(promised),
        }
    }

    fn judged(images: &[ImageContents], jobs: &[u64]) -> Vec<String> {
        let mut record = Record {
            cases: Vec::new(),
            broken: Vec::new(),
        };
        let newest = jobs.iter().copied().max().unwrap_or(0);
        check_images(&mut record, 1, images, newest, gone(images, jobs));
        record.broken
    }

    #[test]
    fn what_disks_lack_is_told_apart() {
        let whole = [image(1, 9, 12), image(2, 9, 9), image(3, 5, 6)];
        assert!(judged(&whole, &[4, 8]).is_empty());
        let broken = judged(&[image(1, 9, 12), image(2, 9, 7), image(3, 5, 6)], &[4, 8]);
        assert!(broken[0].contains("server 2 had promised") && broken[1].contains("the logs of 1 disks"));
        let broken = judged(&[image(1, 9, 3), image(2, 9, 2), image(3, 5, 0)], &[2, 4, 8]);
        assert!(broken[0].contains("2 acknowledged jobs are gone"), "{broken:?}");
        let one = judged(&[image(1, 9, 3)], &[2]);
        assert_eq!(one.len(), 1, "{one:?}");
    }
}
