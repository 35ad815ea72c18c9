//! Explains the times in which a cluster answered no write: who led, how many elections there were, and whether the
//! machine itself stood still. Start with [`Witness::start`].

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use rebound_client::Client;
use rebound_console::exit::Failure;
use rebound_dev::local::round;
use serde::Serialize;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::baseline::ms;
use super::drill::joined;

/// Number of gaps that are explained.
const GAPS_SHOWN: usize = 5;
/// Pause between two samples.
const SAMPLE_EVERY: Duration = Duration::from_millis(100);

/// A time in which the probe got no answer. It gives each write 200 ms, so slower commits count as none.
#[derive(Debug, PartialEq, Serialize)]
pub struct Gap {
    ms: f64,
    /// Number of the last kill before the gap's end, from 1; 0 if there was none.
    kill: usize,
    /// Time from that kill to the start of the gap, in ms; 0 if the kill lies in the gap.
    after_kill_ms: f64,
    /// The servers that led before the gap and after it.
    leader_before: u64,
    leader_after: u64,
    /// Number of terms that began in the gap.
    elections: u64,
    /// How late a sleeping thread of the benchmark woke up at most, in ms.
    processor_stall_ms: f64,
    /// The longest sync of one byte that the benchmark wrote beside the servers' data, in ms.
    disk_stall_ms: f64,
}

impl Gap {
    /// One line for people.
    pub fn describe(&self) -> String {
        format!(
            "{:.0} ms, {:.0} ms after kill {}: server {} led before and {} after, {} elections; the machine stalled for \
             {:.0} ms, its disk for {:.0} ms",
            self.ms,
            self.after_kill_ms,
            self.kill,
            self.leader_before,
            self.leader_after,
            self.elections,
            self.processor_stall_ms,
            self.disk_stall_ms
        )
    }
}

/// When something that should have taken no time began and ended.
type Stall = (Instant, Instant);

/// What a [`Witness`] has seen.
#[derive(Default)]
pub struct Samples {
    /// When a server said that it leads, its term and its id.
    leaders: Vec<(Instant, u64, u64)>,
    processor: Vec<Stall>,
    disk: Vec<Stall>,
}

/// Samples the cluster and the machine while a drill runs.
pub struct Witness {
    stop: watch::Sender<()>,
    leaders: Vec<JoinHandle<Vec<(Instant, u64, u64)>>>,
    machine: JoinHandle<std::io::Result<Samples>>,
}

impl Witness {
    /// Starts to sample. `dir` is on the servers' disk. Sampling ends when the witness is stopped or dropped.
    pub fn start(client: &Client, dir: &Path) -> Witness {
        let (stop, running) = watch::channel(());
        let follow =
            |address: &String| tokio::spawn(leading(client.clone(), address.clone(), running.clone()));
        let leaders = client.servers().iter().map(follow).collect();
        let file = dir.join("disk-probe");
        Witness {
            stop,
            leaders,
            machine: tokio::task::spawn_blocking(move || stalls(&file, &running)),
        }
    }

    /// Stops sampling.
    pub async fn stop(self) -> Result<Samples, Failure> {
        drop(self.stop);
        let samples = joined(self.machine).await?;
        let mut samples = samples.map_err(|error| Failure::failed(format!("the disk's probe: {error}")))?;
        for one in self.leaders {
            samples.leaders.extend(joined(one).await?);
        }
        samples.leaders.sort_unstable();
        Ok(samples)
    }
}

async fn leading(client: Client, address: String, running: watch::Receiver<()>) -> Vec<(Instant, u64, u64)> {
    let mut seen = Vec::new();
    while running.has_changed().is_ok() {
        if let Ok(status) = client.status_of(&address).await
            && status.ready
        {
            seen.push((Instant::now(), status.term, status.server));
        }
        tokio::time::sleep(SAMPLE_EVERY).await;
    }
    seen
}

fn stalls(file: &Path, running: &watch::Receiver<()>) -> std::io::Result<Samples> {
    let (file, mut samples) = (File::create(file)?, Samples::default());
    while running.has_changed().is_ok() {
        let due = Instant::now() + SAMPLE_EVERY;
        std::thread::sleep(SAMPLE_EVERY);
        let woken = Instant::now();
        file.write_all_at(&[1], 0)?;
        file.sync_data()?;
        samples.processor.push((due, woken));
        samples.disk.push((woken, Instant::now()));
    }
    Ok(samples)
}

impl Samples {
    /// The longest gaps between the times at which writes were `answered`, the longest first. Both lists ascend.
    pub fn longest_gaps(&self, answered: &[Instant], kills: &[Instant]) -> Vec<Gap> {
        let mut gaps: Vec<_> = answered.windows(2).map(|pair| (pair[0], pair[1])).collect();
        gaps.sort_by_key(|(from, to)| std::cmp::Reverse(*to - *from));
        let longest = gaps.into_iter().take(GAPS_SHOWN);
        longest.map(|(from, to)| self.explain(from, to, kills)).collect()
    }

    fn explain(&self, from: Instant, to: Instant, kills: &[Instant]) -> Gap {
        let before = self.leaders.iter().rev().find(|(at, ..)| *at <= from);
        let after = self.leaders.iter().find(|(at, ..)| *at >= to);
        let leader = |seen: Option<&(Instant, u64, u64)>| seen.map_or((0, 0), |(_, term, id)| (*term, *id));
        let (before, after) = (
            leader(before.or(self.leaders.first())),
            leader(after.or(self.leaders.last())),
        );
        let longest = |stalls: &[Stall]| {
            let within = stalls
                .iter()
                .filter(|(begun, ended)| *begun < to && *ended > from);
            round(
                ms(within
                    .map(|(begun, ended)| *ended - *begun)
                    .max()
                    .unwrap_or_default()),
                0,
            )
        };
        let kills = &kills[..kills.partition_point(|at| *at < to)];
        Gap {
            ms: round(ms(to - from), 0),
            kill: kills.len(),
            after_kill_ms: kills
                .last()
                .map_or(0.0, |at| round(ms(from.saturating_duration_since(*at)), 0)),
            leader_before: before.1,
            leader_after: after.1,
            elections: after.0.saturating_sub(before.0),
            processor_stall_ms: longest(&self.processor),
            disk_stall_ms: longest(&self.disk),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_names_its_leaders_its_elections_and_the_stalls_within_it() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let samples = Samples {
            leaders: vec![(at(50), 4, 1), (at(2_150), 6, 3)],
            processor: vec![(at(500), at(540)), (at(3_000), at(4_000))],
            disk: vec![(at(0), at(1_500))],
        };
        let gaps = samples.longest_gaps(&[90, 100, 2_100, 2_110].map(at), &[10, 105, 5_000].map(at));
        let expected = Gap {
            ms: 2_000.0,
            kill: 2,
            after_kill_ms: 0.0,
            leader_before: 1,
            leader_after: 3,
            elections: 2,
            processor_stall_ms: 40.0,
            disk_stall_ms: 1_500.0,
        };
        assert_eq!((gaps.len(), &gaps[0]), (3, &expected));
    }
}
