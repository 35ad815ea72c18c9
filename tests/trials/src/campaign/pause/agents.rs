//! An agent is paused while it works on photos. Its lease runs out, and other agents do the photos. If the first agent
//! reports results when it resumes, they are too late and must be refused.

use std::time::Duration;

use rebound_console::exit::Failure;
use rebound_core::limits::RESULTS_PAGE_MAX;
use rebound_core::limits::{FAILOVER_GRACE, PRIORITY_MAX, WORKER_HEARTBEAT, WORKER_LEASE};
use rebound_dev::local::{LocalCluster, call_failed};
use rebound_proto::v1::{JobSpec, JobState, TaskResult, Worker};
use serde::Serialize;
use tokio::time::Instant;

use super::{Case, PauseArgs};
use crate::bench::collect::Expected;
use crate::bench::fill::{AcceptedJob, submit_small};
use crate::bench::load::{Answers, JobPart, Photos};
use crate::bench::scrape::Scrape;
use crate::campaign::{POLL_INTERVAL, REST, Stage, WITHIN, in_ms};

/// The name of the slow recogniser: agents are paused while it works.
pub const SLOW: &str = "slow";
/// The slow recogniser's shell command. It runs long enough for the campaign to pause the agent in mid-photo.
pub const LINE: &str = "sleep 2";
/// Number of photos to submit for each slot of all agents.
const PHOTOS_A_SLOT: u64 = 2;
/// A lease runs from the agent's last heartbeat, which may have been sent some time before the pause. So the time from
/// the pause to the end of the lease may be this much shorter than the lease.
const EARLIER: Duration = Duration::from_micros(3 * WORKER_HEARTBEAT);
/// Timeout for each event that follows a pause, such as the expiry of the agent's lease. It includes the grace, which
/// applies if a new leader is elected while the agent is paused.
const LOST_WITHIN: Duration = Duration::from_micros(WORKER_LEASE + FAILOVER_GRACE).saturating_add(WITHIN);
/// The servers' counter of results that were refused as too late.
const STALE: &str = "rebound_results_refused_total{verdict=\"stale\"}";
/// How long to wait for late results of a resumed agent.
const REPORTED_WITHIN: Duration = Duration::from_secs(5);

/// One pause of an agent.
#[derive(Debug, Serialize)]
pub struct AgentPause {
    worker: String,
    /// Number of photos in the agent's recognisers, according to its last heartbeat.
    running: u32,
    /// Time from the pause until the agent's lease had run out, in milliseconds.
    lost_ms: f64,
    /// Time from the pause until all photos of the job that the agent had worked on were done, in milliseconds.
    done_ms: f64,
    /// Time from when the agent resumed until it had joined again, in milliseconds.
    back_ms: f64,
    /// Number of the agent's results that were refused as stale, read at the first poll that showed any.
    refused: u64,
}

/// Pauses agents one after another. Over all pauses, at least one result must be refused as stale; otherwise the
/// campaign has not tested that refusal.
pub async fn pauses(stage: &mut Stage<'_, '_, Case, Photos>, args: &PauseArgs) -> Result<(), Failure> {
    let mut late = 0;
    for number in 1..=args.agent_pauses {
        tokio::time::sleep(REST).await;
        let at = stage.rng.within(0, args.common.workers - 1) as usize;
        let pause = pause(stage, args, at).await?;
        let lost = Duration::from_secs_f64(pause.lost_ms / 1e3);
        let lease = Duration::from_micros(WORKER_LEASE);
        stage.record.require(lost + EARLIER >= lease, || {
            format!(
                "{}: lost after {lost:.1?}, before its lease had run out",
                pause.worker
            )
        });
        late += pause.refused;
        stage.ctx.out.note(&format!(
            "pause {number} of {}: {} with {} photos; lost after {:.1} s, they were done after {:.1} s; it has joined again \
             after {:.2} s, {} results too late",
            args.agent_pauses,
            pause.worker,
            pause.running,
            pause.lost_ms / 1e3,
            pause.done_ms / 1e3,
            pause.back_ms / 1e3,
            pause.refused
        ));
        stage.record.cases.push(Case::Agent(pause));
    }
    stage.record.require(args.agent_pauses == 0 || late > 0, || {
        "no agent that had stood still reported a result: nothing was refused".to_owned()
    });
    tokio::time::sleep(REST).await;
    Ok(())
}

async fn pause(
    stage: &mut Stage<'_, '_, Case, Photos>,
    args: &PauseArgs,
    at: usize,
) -> Result<AgentPause, Failure> {
    let cluster = &mut *stage.drill.cluster;
    let name = cluster.agent_name(at).to_owned();
    let before = stale(cluster).await?;
    let job = submit(cluster, stage.with, args).await?;
    let working = until(
        cluster,
        "the agents do not work on slow photos",
        async |cluster| {
            let own = active(cluster, &name).await?;
            Ok(own.filter(|own| own.running >= args.common.slots.div_ceil(2)))
        },
    );
    let working = working.await?;
    let begun = Instant::now();
    cluster.pause_agent(at).await?;
    until(cluster, "a stopped agent's lease does not end", async |cluster| {
        let own = active(cluster, &name).await?;
        Ok(own.is_none_or(|own| own.id != working.id).then_some(()))
    })
    .await?;
    let lost = begun.elapsed();
    until(
        cluster,
        "a stopped agent's photos are not done",
        async |cluster| {
            let job = cluster.client().get(job.id).await.map_err(call_failed("get"))?;
            Ok((job.state() == JobState::Done).then_some(()))
        },
    )
    .await?;
    let done = begun.elapsed();
    let kept = results(cluster, job).await?;
    cluster.resume_agent(at);
    let woken = Instant::now();
    until(cluster, "an agent that goes on does not join", async |cluster| {
        let own = active(cluster, &name).await?;
        Ok(own.filter(|own| own.id != working.id))
    })
    .await?;
    let back = woken.elapsed();
    // There may be no late result: the agent may have joined again before its recognisers answered.
    let mut refused = 0;
    while refused == 0 && woken.elapsed() < REPORTED_WITHIN {
        refused = stale(cluster).await?.saturating_sub(before);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let expected = Expected {
        photos: stage.with.clone(),
        answers: Answers::Null,
    };
    expected.compare(job, 0, &kept)?;
    let whole = kept.len() as u64 == job.part.count.min(u64::from(RESULTS_PAGE_MAX));
    let same = results(cluster, job).await? == kept;
    stage.record.require(whole && same, || {
        format!(
            "{name}: what was recorded of job {} is not what it was before it went on",
            job.id
        )
    });
    Ok(AgentPause {
        worker: name,
        running: working.running,
        lost_ms: in_ms(lost),
        done_ms: in_ms(done),
        back_ms: in_ms(back),
        refused,
    })
}

/// Submits a job with the highest priority, and with enough photos to fill the slots of all agents.
async fn submit(cluster: &LocalCluster, photos: &Photos, args: &PauseArgs) -> Result<AcceptedJob, Failure> {
    let spec = JobSpec {
        recogniser: SLOW.into(),
        priority: PRIORITY_MAX,
        ..JobSpec::default()
    };
    let part = JobPart {
        first: 0,
        count: PHOTOS_A_SLOT * args.common.workers * u64::from(args.common.slots),
    };
    let id = submit_small(&cluster.client(), photos, part, &spec).await;
    let id = id.map_err(call_failed("submit"))?;
    Ok(AcceptedJob { id, part })
}

/// The first page of a job's results.
async fn results(cluster: &LocalCluster, job: AcceptedJob) -> Result<Vec<TaskResult>, Failure> {
    let page = cluster.client().results(job.id, 0, RESULTS_PAGE_MAX).await;
    Ok(page.map_err(call_failed("results"))?.results)
}

/// The session of the agent with this name, if it has one.
async fn active(cluster: &LocalCluster, name: &str) -> Result<Option<Worker>, Failure> {
    let workers = cluster.client().workers().await.map_err(call_failed("workers"))?;
    let own = |worker: &Worker| worker.name == name && worker.state == "active";
    Ok(workers.into_iter().find(own))
}

/// Number of results refused as stale so far. Every server counts all of them, so take the maximum and not the sum.
async fn stale(cluster: &LocalCluster) -> Result<u64, Failure> {
    let mut max = 0;
    for at in 0..cluster.addresses().len() {
        max = max.max(Scrape::of(cluster.http(at)).await?.count(STALE));
    }
    Ok(max)
}

/// Repeats `look` until it returns something. Fails with the message `otherwise` if that takes too long.
async fn until<T>(
    cluster: &mut LocalCluster,
    otherwise: &str,
    look: impl AsyncFn(&LocalCluster) -> Result<Option<T>, Failure>,
) -> Result<T, Failure> {
    let end = Instant::now() + LOST_WITHIN;
    loop {
        if let Some(found) = look(cluster).await? {
            return Ok(found);
        }
        cluster.check_alive()?;
        if Instant::now() > end {
            return Err(Failure::timeout(otherwise));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
