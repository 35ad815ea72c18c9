//! Kills servers and workers at a bad moment: while photos are in recognisers, results are in spools, and the leader's
//! log has entries that are not applied yet.

use std::path::Path;
use std::time::Duration;

use rebound_console::exit::Failure;
use rebound_proto::v1::StatusReply;
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::Instant;

use super::DevArgs;
use super::progress::Progress;
use crate::local::LocalCluster;

/// Threshold for detecting a new result in a worker's spool: the file grows by more than this many bytes. The spool's
/// other records, which mark a result as removed, are shorter.
const RESULT_BYTES: u64 = 128;
/// Interval for polling the cluster's status and the length of a spool.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Timeout of the waits for a leader, and for a restarted server to catch up.
const SERVER_WITHIN: Duration = Duration::from_secs(120);
/// The search for the worst moment to kill a server lasts at least this long, and for [`SEARCH_RESULTS`] results.
const SEARCH_FOR: Duration = Duration::from_secs(5);
/// Each result brings one such moment, but it lasts only milliseconds. A busy machine may miss them all.
const SEARCH_RESULTS: u64 = 6;
/// Longest time for which a worker's messages are held back before it is killed. It is shorter than the default lease,
/// so that the worker's session does not expire meanwhile.
const HOLD_WITHIN: Duration = Duration::from_secs(5);
/// How long its messages then pass before they are held back again, so that they renew its lease.
const RELEASE_FOR: Duration = Duration::from_millis(500);
/// How long a killed leader stays down. This does not apply to a killed follower, which stays down until it needs a
/// snapshot to catch up.
const AWAY: Duration = Duration::from_secs(2);
/// Longest wait until the cluster declares a killed worker lost. With default settings this covers lease plus grace
/// twice, in case the leader changes once.
const MISSED_WITHIN: Duration = Duration::from_secs(180);

/// The role of the process to kill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Victim {
    Leader,
    Worker,
    Follower,
}

/// A killed process, and what the cluster was doing at that moment.
#[derive(Clone, Debug, Serialize)]
pub struct Killed {
    /// The role of the killed process.
    pub who: Victim,
    /// The name of the killed process.
    pub name: String,
    /// How many results were recorded before the kill, as far as the client knew.
    pub results_recorded: u64,
    /// How many photos were in recognisers, as the leader reported just before the kill.
    pub photos_in_recognisers: u64,
    /// How many results were in spools, as the leader reported just before the kill. At least 1 for a worker: the
    /// leader cannot know of the result that was held back.
    pub results_in_spools: u64,
    /// How many entries of its log the leader had not applied yet, as it reported just before the kill.
    pub entries_proposed: u64,
    /// When the process was killed.
    #[serde(skip)]
    pub at: Instant,
}

/// Kills servers and workers as the `--kill-*` options ask, one after another. Each kill waits until the percentage of
/// results that its option gives is recorded, and until the previously killed process has been restarted.
pub async fn run(
    cluster: &mut LocalCluster,
    args: &DevArgs,
    recorded: watch::Receiver<u64>,
    stop_probe: &watch::Sender<bool>,
    said: &dyn Fn(&Killed),
) -> Result<Vec<Killed>, Failure> {
    let mut planned: Vec<(u8, Victim)> = [
        (args.kill_leader, Victim::Leader),
        (args.kill_worker, Victim::Worker),
        (args.kill_follower, Victim::Follower),
    ]
    .into_iter()
    .filter_map(|(percent, who)| Some((percent?, who)))
    .collect();
    planned.sort_by_key(|(percent, _)| *percent);
    let progress = Progress(recorded);
    let mut kills = Vec::new();
    for (percent, who) in planned {
        let wanted = (args.burst * u64::from(percent)).div_ceil(100);
        let kill = async {
            progress.reaches(wanted).await;
            match who {
                Victim::Leader => kill_server(cluster, who, 0, &progress).await,
                Victim::Worker => kill_worker(cluster, &progress).await,
                Victim::Follower => kill_server(cluster, who, 1, &progress).await,
            }
        };
        let killed = progress.during("a process could be killed at work", kill).await?;
        said(&killed);
        let name = killed.name.clone();
        kills.push(killed);
        match who {
            Victim::Leader => restart_server(cluster, &name).await?,
            Victim::Worker => restart_worker(cluster, &name).await?,
            Victim::Follower => restart_lagging_server(cluster, &name, &progress).await?,
        }
    }
    stop_probe.send_replace(true);
    Ok(kills)
}

fn killed(victim: Victim, name: String, recorded: u64, status: &StatusReply) -> Killed {
    Killed {
        who: victim,
        name,
        results_recorded: recorded,
        photos_in_recognisers: status.photos_running,
        results_in_spools: status.results_spooled,
        entries_proposed: status.proposed,
        at: Instant::now(),
    }
}

/// Kills a server at a bad moment (see [`bad_moment`]). `places_after` is the server's offset from the leader in the
/// list of servers; 0 kills the leader.
async fn kill_server(
    cluster: &mut LocalCluster,
    victim: Victim,
    places_after: usize,
    progress: &Progress,
) -> Result<Killed, Failure> {
    let (leader, status) = bad_moment(cluster, progress).await?;
    let at = (leader + places_after) % cluster.addresses().len();
    let killed = killed(victim, format!("server {}", at + 1), progress.recorded(), &status);
    cluster.kill_server(at);
    Ok(killed)
}

/// Polls the leader until a kill would do much harm: photos are in recognisers, results are in spools, and log entries
/// are proposed but not applied. If that search fails, photos in recognisers are enough.
async fn bad_moment(
    cluster: &mut LocalCluster,
    progress: &Progress,
) -> Result<(usize, StatusReply), Failure> {
    let (began, before) = (Instant::now(), progress.recorded());
    let is_bad_moment = |status: &StatusReply| {
        let has_searched = began.elapsed() > SEARCH_FOR && progress.recorded() >= before + SEARCH_RESULTS;
        status.photos_running > 0 && (has_searched || (status.results_spooled > 0 && status.proposed > 0))
    };
    let client = cluster.client();
    let addresses = cluster.addresses();
    let (mut at, _) = cluster.leader(SERVER_WITHIN).await?;
    loop {
        match client.status_of(&addresses[at]).await {
            Ok(status) if status.ready && is_bad_moment(&status) => return Ok((at, status)),
            Ok(status) if status.ready => tokio::time::sleep(POLL_INTERVAL).await,
            _ => (at, _) = cluster.leader(SERVER_WITHIN).await?,
        }
    }
}

/// Kills a worker while its spool has a result that no server has received. To get such a result, the proxies between
/// agents and servers first hold back what the worker sends.
async fn kill_worker(cluster: &mut LocalCluster, progress: &Progress) -> Result<Killed, Failure> {
    loop {
        let busy = cluster
            .client()
            .workers()
            .await?
            .into_iter()
            .find(|worker| worker.state == "active" && worker.running > 0);
        let Some(at) = busy.as_ref().and_then(|worker| cluster.agent_named(&worker.name)) else {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        };
        let Some((process, spool)) = cluster.agent(at) else {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        };
        cluster.proxies.hold(process);
        let before = length(&spool);
        let held = Instant::now() + HOLD_WITHIN;
        while Instant::now() < held {
            if length(&spool) > before + RESULT_BYTES
                && let Some((_, mut status)) = cluster
                    .statuses()
                    .await
                    .into_iter()
                    .find(|(_, status)| status.ready)
            {
                status.results_spooled = status.results_spooled.max(1);
                let name = busy.expect("found").name;
                let killed = killed(Victim::Worker, name, progress.recorded(), &status);
                cluster.kill_agent(at);
                cluster.proxies.drop_held();
                return Ok(killed);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        cluster.proxies.release();
        tokio::time::sleep(RELEASE_FOR).await;
    }
}

fn length(path: &Path) -> u64 {
    std::fs::metadata(path).map_or(0, |data| data.len())
}

fn place(name: &str) -> usize {
    name.rsplit(' ')
        .next()
        .and_then(|id| id.parse::<usize>().ok())
        .map_or(0, |id| id - 1)
}

async fn restart_server(cluster: &mut LocalCluster, name: &str) -> Result<(), Failure> {
    tokio::time::sleep(AWAY).await;
    cluster.start_server(place(name), false)?;
    cluster.await_caught_up(place(name), SERVER_WITHIN).await
}

/// Restarts the server only once the leader has removed the log entries that this server lacks. So the server needs a
/// snapshot to catch up.
async fn restart_lagging_server(
    cluster: &mut LocalCluster,
    name: &str,
    progress: &Progress,
) -> Result<(), Failure> {
    let had = cluster
        .statuses()
        .await
        .iter()
        .map(|(_, status)| status.applied)
        .max()
        .unwrap_or(0);
    let cut = log_cut_beyond(cluster, had);
    if let Err(ended) = progress
        .during("the log was cut behind the killed server", cut)
        .await
    {
        // The burst's last entries may still cause the cut.
        let late = tokio::time::timeout(SERVER_WITHIN, log_cut_beyond(cluster, had));
        late.await.map_err(|_| ended)??;
    }
    cluster.start_server(place(name), false)?;
    cluster.await_caught_up(place(name), SERVER_WITHIN).await
}

/// Waits until the leader's log lacks the entry after `index`.
async fn log_cut_beyond(cluster: &mut LocalCluster, index: u64) -> Result<(), Failure> {
    while cluster.leader(SERVER_WITHIN).await?.1.first_index <= index + 1 {
        tokio::time::sleep(POLL_INTERVAL * 5).await;
    }
    Ok(())
}

/// Waits until the cluster has declared the killed worker lost, then restarts it with its old spool. So the spooled
/// results arrive too late: the worker no longer holds their tasks.
async fn restart_worker(cluster: &mut LocalCluster, name: &str) -> Result<(), Failure> {
    let client = cluster.client();
    let until = Instant::now() + MISSED_WITHIN;
    loop {
        let workers = client.workers().await?;
        let live = workers
            .iter()
            .any(|worker| worker.name == name && matches!(worker.state.as_str(), "active" | "draining"));
        if !live {
            break;
        }
        if Instant::now() > until {
            return Err(Failure::timeout(format!(
                "the cluster did not notice in time that {name} was gone"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL * 20).await;
    }
    let at = cluster
        .agent_named(name)
        .ok_or_else(|| Failure::failed("an unknown worker"))?;
    cluster.start_agent(at)
}
