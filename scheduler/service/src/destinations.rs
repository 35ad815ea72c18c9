//! Writes the results of bulk jobs to their destinations, while this server leads. Start with [`Destinations::lead`].
//!
//! A destination gets `part-JOB-NUMBER.parquet`, the files that answers have in `files/JOB/`, and at last `_SUCCESS-JOB`.
//! [The core](rebound_core::state::bulk) sees to it that each task is in one part.

mod part;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rebound_core::query::{GetBulk, ListDeliveries, OpenDelivery};
use rebound_core::state::Phase;
use rebound_core::state::bulk::BulkStep;
use rebound_core::types::JobId;
use rebound_core::write::Deliver;
use serde_json::json;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::backend::incidents::{self, Failure};
use crate::backend::{Consistency, FileError, FileStore, Host, Node, NodeError, Receivers, SendError};
use crate::documents::DocumentStore;
use crate::pauses::pauses;

/// How often the leader looks for results to write, while a job has a destination.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Otherwise it waits for [`Destinations::wake`], but no longer than this. A job can begin after its call has given up.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// A part has at most so many results. So many are also written without a wait.
const PART_ROWS: u64 = 100_000;
/// Fewer results wait for a tenth of their job's age, within these bounds. So a long job makes few small files.
const PART_WAIT: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(300));
/// Longest pause after a failed write. A user who has mended her bucket's rights waits no longer.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// How many jobs are written at a time. Each holds one part in memory.
const AT_ONCE: usize = 3;

/// Why a step of a delivery has failed.
#[derive(Debug, thiserror::Error)]
enum DeliveryError {
    /// Mostly the job has changed meanwhile, or this server no longer leads.
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error("{0}")]
    Destination(SendError),
    #[error("the file of an answer cannot be read: {0}")]
    File(#[from] FileError),
    #[error("a part cannot be made: {0}")]
    Part(String),
}

/// Writes results to their destinations.
pub struct Destinations {
    pub(crate) node: Arc<dyn Node>,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) files: Arc<dyn FileStore>,
    pub(crate) receivers: Arc<dyn Receivers>,
    pub(crate) documents: DocumentStore,
    /// The last error of each job whose results cannot be written.
    pub(crate) errors: Mutex<BTreeMap<JobId, String>>,
    /// Tells the leader that a job with a destination has begun, or goes on.
    pub(crate) wake: Notify,
}

/// When this leader writes a job's next part.
struct Turn {
    first_seen: Instant,
    /// When the last write has ended.
    last: Instant,
    /// Failed writes in a row.
    failures: usize,
    is_busy: bool,
    /// True if the last part could not take all results.
    has_more: bool,
}

impl Turn {
    fn is_due(&self, open: &OpenDelivery, chance: u32) -> bool {
        let wait = match self.failures.checked_sub(1) {
            Some(earlier) => pauses(chance)
                .nth(earlier)
                .map_or(PAUSE_MAX, |pause| pause.min(PAUSE_MAX)),
            None if open.has_ended || self.has_more || open.rows >= PART_ROWS => Duration::ZERO,
            None => (self.first_seen.elapsed() / 10).clamp(PART_WAIT.0, PART_WAIT.1),
        };
        !self.is_busy && (open.has_ended || open.rows > 0) && self.last.elapsed() >= wait
    }
}

impl Destinations {
    fn errors(&self) -> MutexGuard<'_, BTreeMap<JobId, String>> {
        self.errors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Why the last write of a job's results has failed, if it has.
    pub(crate) fn error(&self, job: JobId) -> Option<String> {
        self.errors().get(&job).cloned()
    }

    /// Writes results as they come. Jobs take turns, so one destination that is down holds up no other.
    pub(crate) async fn lead(&self) {
        let (mut turns, mut writes) = (BTreeMap::<JobId, Turn>::new(), FuturesUnordered::new());
        self.errors().clear();
        loop {
            let origin = self.documents.origin(crate::DEFAULT_ENVIRONMENT);
            let listed = self.node.read(origin, Consistency::Stale, ListDeliveries).await;
            let is_idle = listed.as_ref().is_ok_and(|(open, _)| open.is_empty());
            if let Ok((mut open, _)) = listed {
                let mut before = std::mem::take(&mut turns);
                for delivery in &open {
                    let now = Instant::now();
                    let new = Turn {
                        first_seen: now,
                        last: now,
                        failures: 0,
                        is_busy: false,
                        has_more: false,
                    };
                    turns.insert(delivery.job, before.remove(&delivery.job).unwrap_or(new));
                }
                self.errors().retain(|job, _| turns.contains_key(job));
                open.retain(|delivery| turns[&delivery.job].is_due(delivery, self.host.random()));
                open.sort_by_key(|delivery| (turns[&delivery.job].failures > 0, turns[&delivery.job].last));
                for delivery in open.into_iter().take(AT_ONCE - writes.len()) {
                    turns.entry(delivery.job).and_modify(|turn| turn.is_busy = true);
                    writes.push(async move { (step(self, &delivery).await, delivery) });
                }
            }
            tokio::select! {
                biased;
                Some((outcome, delivery)) = writes.next() => {
                    if let Some(turn) = turns.get_mut(&delivery.job) {
                        self.record(&delivery, turn, outcome);
                    }
                }
                () = self.wake.notified() => {}
                () = sleep(if is_idle { IDLE_MAX } else { LOOK_EVERY }) => {}
            }
        }
    }

    fn record(&self, delivery: &OpenDelivery, turn: &mut Turn, outcome: Result<bool, DeliveryError>) {
        (turn.is_busy, turn.last) = (false, Instant::now());
        turn.failures = if outcome.is_ok() { 0 } else { turn.failures + 1 };
        match outcome {
            Ok(has_more) => {
                turn.has_more = has_more;
                if self.errors().remove(&delivery.job).is_some() && self.errors().is_empty() {
                    incidents::ended(Failure::Destination);
                }
            }
            Err(DeliveryError::Node(NodeError::Refused(_))) => {}
            Err(error) => {
                let (job, environment) = (delivery.job, &delivery.environment);
                tracing::warn!(job = job.0, environment, %error, "a job's results cannot be written; trying again");
                incidents::failed(Failure::Destination);
                incidents::quote(Failure::Destination, &format!("job {job}: {error}"));
                self.errors().insert(job, error.to_string());
            }
        }
    }
}

/// Writes a job's next part, or its marker. Returns true if the part could not take all results.
async fn step(
    writer: &Destinations,
    OpenDelivery { environment, job, .. }: &OpenDelivery,
) -> Result<bool, DeliveryError> {
    let (job, documents) = (*job, &writer.documents);
    let view = documents
        .read(environment, GetBulk { job, rows: PART_ROWS })
        .await?;
    let (bulk, number) = (&view.bulk, view.bulk.parts);
    let record = |step| documents.write(environment, Deliver { job, step });
    let destination = &bulk.terms.destination;
    let write = async |name: String, content: Vec<u8>| {
        let written = writer.receivers.write(destination, &name, content.into()).await;
        written.map_err(DeliveryError::Destination)
    };
    // An earlier write may have fixed the part's tasks. It must then have these, whatever their size.
    let is_fixed = !bulk.writing.is_empty();
    let tasks = if is_fixed { &bulk.writing } else { &view.unwritten };
    if !tasks.is_empty() {
        let (content, taken) = part::make(writer, (environment, job), &bulk.terms, tasks, is_fixed).await?;
        let has_more = taken != *tasks;
        if !is_fixed {
            record(BulkStep::BeginPart { number, tasks: taken }).await?;
        }
        write(format!("part-{job}-{number:05}.parquet"), content).await?;
        record(BulkStep::PartWritten { number }).await?;
        return Ok(has_more);
    }
    let is_marked = view.job.phase == Phase::Done;
    if is_marked {
        let marker = json!({"job": job.0, "rows": bulk.rows, "failed": view.job.failed, "parts": bulk.parts});
        write(format!("_SUCCESS-{job}"), format!("{marker}\n").into()).await?;
    }
    record(BulkStep::Settle { is_marked }).await?;
    Ok(false)
}
