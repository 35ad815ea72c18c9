//! The end of an attempt: see [`AttemptReporter`].

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::Completion;
use crate::machine::{Failure, TaskKey};
use crate::results::ResultCopier;

/// Reports the end of an attempt to the agent's loop. With `--results`, it first copies a successful result to S3,
/// unless the attempt is stopped.
pub(super) struct AttemptReporter {
    pub task: TaskKey,
    pub results: Option<(ResultCopier, String)>,
    /// Largest result that the cluster accepts, in bytes. A larger one is not copied to S3.
    pub max_result_bytes: usize,
    pub unwanted: oneshot::Receiver<()>,
    pub done: mpsc::Sender<Completion>,
}

impl AttemptReporter {
    pub async fn finished(self, outcome: Result<Bytes, Failure>) {
        let outcome = match (&self.results, outcome) {
            (Some((results, cluster)), Ok(output)) if output.len() <= self.max_result_bytes => {
                tokio::select! {
                    kept = results.store(cluster, self.task, &output) => Ok(kept),
                    // The task was stopped, so its result will be ignored. Cancel the upload to S3.
                    _ = self.unwanted => Ok(output),
                }
            }
            (_, outcome) => outcome,
        };
        let _ = self.done.send(Completion::Finished(self.task, outcome)).await;
    }
}
