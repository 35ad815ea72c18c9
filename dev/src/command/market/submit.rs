//! Submits photos to a cluster that runs on a replayed market. Each job is submitted when it is due by the market's
//! clock. The acknowledged jobs are recorded.

use std::sync::Arc;

use bytes::Bytes;
use rebound_client::Client;
use rebound_client::{Submission, random_key, random_trace_id, submit};
use rebound_console::exit::Failure;
use rebound_core::codec::resources_out;
use rebound_core::types::{Resources, Time};
use rebound_proto::v1::JobSpec;
use rebound_proto::v1::job_spec::Deadline;
use rebound_sim::play::Wave;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::cloud::MarketClock;
use crate::command::PHOTOS_PER_JOB;
use crate::local::call_failed;

/// How many jobs are submitted at the same time.
const SUBMITS_AT_ONCE: usize = 32;

/// An acknowledged job.
#[derive(Clone, Debug)]
pub struct SubmittedJob {
    /// The job's id.
    pub id: u64,
    /// The URIs of the job's photos.
    pub photos: Vec<String>,
    /// When the submit call began, by the market's clock.
    pub asked_at: Time,
    /// Time from the arrival of the job's photos to its acknowledgement, in µs by the market's clock. Includes the wait
    /// for other submits.
    pub took: u64,
}

/// Submits each wave (burst) of photos at its time. `takes` says which resources one photo needs. Returns when the last
/// job is acknowledged.
pub async fn submit_all(
    client: Client,
    clock: MarketClock,
    waves: Vec<Wave>,
    deadline: u64,
    takes: Resources,
) -> Result<Vec<SubmittedJob>, Failure> {
    let room = Arc::new(Semaphore::new(SUBMITS_AT_ONCE));
    let (mut tasks, mut sent, mut number) = (JoinSet::new(), Vec::new(), 0u64);
    for wave in waves {
        let each = PHOTOS_PER_JOB as u64;
        for first in (0..wave.photos).step_by(PHOTOS_PER_JOB) {
            let comes = Time(wave.at.0 + wave.over * first / wave.photos);
            clock.reach(comes).await;
            number += 1;
            let count = each.min(wave.photos - first);
            let photos = (0..count)
                .map(|at| format!("file:///visits/{number}/{at}.jpg"))
                .collect();
            let order = submission(number, photos, deadline, takes);
            let permit = room.clone().acquire_owned().await.expect("never closed");
            let client = client.clone();
            tasks.spawn(async move {
                let asked_at = clock.now();
                let done = submit(&client, &order).await.map_err(call_failed("submit"))?;
                drop(permit);
                Ok::<_, Failure>(SubmittedJob {
                    id: done.job,
                    photos: order.photos,
                    asked_at,
                    took: clock.now().0.saturating_sub(comes.0),
                })
            });
            while let Some(done) = tasks.try_join_next() {
                sent.push(joined(done)?);
            }
        }
    }
    while let Some(done) = tasks.join_next().await {
        sent.push(joined(done)?);
    }
    sent.sort_by_key(|one| one.id);
    Ok(sent)
}

fn joined(
    done: Result<Result<SubmittedJob, Failure>, tokio::task::JoinError>,
) -> Result<SubmittedJob, Failure> {
    done.map_err(|error| Failure::failed(format!("a client ended early: {error}")))?
}

fn submission(number: u64, photos: Vec<String>, deadline: u64, takes: Resources) -> Submission {
    Submission {
        spec: JobSpec {
            name: format!("visit {number}"),
            recogniser: "noop".to_owned(),
            deadline: Some(Deadline::DeadlineInUs(deadline)),
            resources: Some(resources_out(&takes)),
            ..JobSpec::default()
        },
        photos,
        key: Bytes::from(random_key()),
        trace_id: random_trace_id(),
    }
}
