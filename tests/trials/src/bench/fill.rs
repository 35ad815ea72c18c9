//! Submits a load with many concurrent calls. A small job takes one call; a large job is opened, filled and closed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use rebound_client::{Client, ClientError};
use rebound_client::{random_key, random_trace_id};
use rebound_console::exit::Failure;
use rebound_dev::local::call_failed;
use rebound_proto::v1::{AppendRequest, JobSpec, OpenRequest};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::load::{JobPart, Load, Photos};

/// Number of large jobs that are filled at the same time.
const LARGE_AT_ONCE: usize = 3;

/// A job that the cluster has accepted, or that is being filled.
#[derive(Clone, Copy, Debug)]
pub struct AcceptedJob {
    /// The job's id.
    pub id: u64,
    /// The job's tasks.
    pub part: JobPart,
}

/// Submits all jobs of `load` with `spec`, using the clients in turn. `at_once` is the number of small jobs that are
/// submitted at the same time. Sends each small job to the channel `small` when it is acknowledged, and each large job
/// to the channel `large` when it is opened. Closed channels are ignored.
pub async fn fill(
    clients: &[Client],
    load: Arc<Load>,
    spec: JobSpec,
    at_once: usize,
    small: mpsc::UnboundedSender<AcceptedJob>,
    large: mpsc::UnboundedSender<AcceptedJob>,
) -> Result<(), Failure> {
    let next = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let clients: Arc<[Client]> = clients.into();
    let mut lanes = JoinSet::new();
    for _ in 0..at_once.min(load.small.len()) {
        let (clients, load, spec) = (clients.clone(), load.clone(), spec.clone());
        let (next, told) = (next.0.clone(), small.clone());
        lanes.spawn(async move {
            while let Some((client, part)) = turn(&next, &clients, &load.small) {
                let id = submit_small(client, &load.photos, part, &spec).await?;
                let _ = told.send(AcceptedJob { id, part });
            }
            Ok(())
        });
    }
    for _ in 0..LARGE_AT_ONCE.min(load.large.len()) {
        let (clients, load, spec) = (clients.clone(), load.clone(), spec.clone());
        let (next, told) = (next.1.clone(), large.clone());
        lanes.spawn(async move {
            while let Some((client, part)) = turn(&next, &clients, &load.large) {
                submit_large(client, &load, part, &spec, &told).await?;
            }
            Ok(())
        });
    }
    drop((small, large));
    while let Some(lane) = lanes.join_next().await {
        let lane: Result<(), ClientError> =
            lane.map_err(|error| Failure::failed(format!("a submitter ended early: {error}")))?;
        lane.map_err(call_failed("submit"))?;
    }
    Ok(())
}

/// The next job to submit, and the client that submits it.
fn turn<'a>(next: &AtomicUsize, clients: &'a [Client], parts: &[JobPart]) -> Option<(&'a Client, JobPart)> {
    let at = next.fetch_add(1, Ordering::Relaxed);
    Some((clients.get(at % clients.len().max(1))?, *parts.get(at)?))
}

fn open(spec: &JobSpec) -> OpenRequest {
    OpenRequest {
        timeout_us: 0,
        idempotency_key: Bytes::from(random_key()),
        spec: Some(spec.clone()),
        photos: Vec::new(),
        close: false,
        trace_id: random_trace_id(),
    }
}

/// Submits a small job in one call. Returns the job's id.
pub async fn submit_small(
    client: &Client,
    photos: &Photos,
    part: JobPart,
    spec: &JobSpec,
) -> Result<u64, ClientError> {
    let request = OpenRequest {
        photos: photos.piece(part, 0),
        close: true,
        ..open(spec)
    };
    Ok(client.open(request).await?.job)
}

async fn submit_large(
    client: &Client,
    load: &Load,
    part: JobPart,
    spec: &JobSpec,
    told: &mpsc::UnboundedSender<AcceptedJob>,
) -> Result<(), ClientError> {
    let id = client.open(open(spec)).await?.job;
    let _ = told.send(AcceptedJob { id, part });
    let mut offset = 0;
    while offset < part.count {
        let photos = load.photos.piece(part, offset);
        let sent = photos.len() as u64;
        let request = AppendRequest {
            timeout_us: 0,
            job: id,
            offset,
            photos,
        };
        client.append(request).await?;
        offset += sent;
    }
    client.close(id, part.count).await?;
    Ok(())
}
