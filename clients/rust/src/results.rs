//! Waits for the end of a job, and reads its results. They are read page by page, because a large job's results do not
//! fit into one answer.

use std::time::Duration;

use rebound_proto::compression::decompress;
use rebound_proto::limits::RESULTS_PAGE_MAX;
use rebound_proto::v1::{Job, JobState, ResultsReply, ResultsRequest, TaskResult};

use crate::call::Idempotent;
use crate::{Client, ClientError, jobs};

/// How long each long-poll request of [`Client::wait_for`] waits for the job to change.
const WATCH: Duration = Duration::from_secs(5);

/// Reads a job's results; each call of `next` returns one page. Made by [`Client::all_results`].
#[derive(Debug)]
pub struct Results {
    client: Client,
    job: u64,
    /// Index of the first task on the next page; `None` after the last page.
    first: Option<u64>,
}

impl Client {
    /// Waits until a job is done or cancelled, and returns it.
    pub async fn wait_for(&self, job: u64) -> Result<Job, ClientError> {
        let mut seen = 0;
        loop {
            let now = self.watch(job, seen, WATCH).await?;
            if matches!(now.state(), JobState::Done | JobState::Cancelled) {
                return Ok(now);
            }
            seen = now.changed;
        }
    }

    /// A page of a job's recorded results, starting with task `first`. Each result has its whole `output`, also if it
    /// travelled compressed.
    pub async fn results(&self, job: u64, first: u64, limit: u32) -> Result<ResultsReply, ClientError> {
        let make = |timeout_us| ResultsRequest {
            timeout_us,
            job,
            first,
            limit,
            accepts_compressed: true,
        };
        let send = |c, r| async { jobs(c).results(r).await };
        let mut page: ResultsReply = self.call(Idempotent::Yes, self.limits(), make, send).await?;
        for result in &mut page.results {
            let frame = std::mem::take(&mut result.compressed_output);
            if !frame.is_empty() {
                result.output = decompress(&frame).ok_or_else(|| ClientError::Internal {
                    message: format!("the result of task {} cannot be decompressed", result.task),
                })?;
            }
        }
        Ok(page)
    }

    /// Reads all results of a job page by page, starting with photo `first`.
    pub fn all_results(&self, job: u64, first: u64) -> Results {
        Results {
            client: self.clone(),
            job,
            first: Some(first),
        }
    }
}

impl Results {
    /// Returns the next page of results, or `None` after the last page.
    ///
    /// # Errors
    ///
    /// The error of the call, see [`ClientError`].
    pub async fn next(&mut self) -> Result<Option<Vec<TaskResult>>, ClientError> {
        let Some(first) = self.first else { return Ok(None) };
        let page = self.client.results(self.job, first, RESULTS_PAGE_MAX).await?;
        // Stop unless the next page begins after this one. Otherwise the caller might loop forever.
        self.first = (page.next > first).then_some(page.next);
        Ok(Some(page.results))
    }
}
