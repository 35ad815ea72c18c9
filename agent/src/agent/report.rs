//! The end of an attempt: see [`Report`].

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::Done;
use crate::machine::{Failure, TaskKey};
use crate::results::Results;

/// Reports the end of an attempt to the agent's loop. With `--results`, it first copies a successful result to S3,
/// unless the attempt is stopped.
pub(super) struct Report {
    pub task: TaskKey,
    pub results: Option<(Results, String)>,
    /// Largest result that the cluster accepts, in bytes. A larger one is not copied to S3.
    pub max_result_bytes: usize,
    pub unwanted: oneshot::Receiver<()>,
    pub done: mpsc::Sender<Done>,
}

impl Report {
    pub async fn finished(self, outcome: Result<Bytes, Failure>) {
        let outcome = match (&self.results, outcome) {
            (Some((results, cluster)), Ok(output)) if output.len() <= self.max_result_bytes => {
                tokio::select! {
                    kept = results.keep(cluster, self.task, &output) => Ok(kept),
                    // The task was stopped, so its result will be ignored. Cancel the upload to S3.
                    _ = self.unwanted => Ok(output),
                }
            }
            (_, outcome) => outcome,
        };
        let _ = self.done.send(Done::Finished(self.task, outcome)).await;
    }
}
