//! The end of an attempt: see [`AttemptReporter`].

use rebound_agent_protocol::frame::AnswerFile;
use rebound_proto::v1::Cause;
use tokio::sync::{mpsc, oneshot};

use super::Completion;
use crate::galleries::Galleries;
use crate::machine::{Failure, TaskKey};
use crate::remote::cause_of;
use crate::results::ResultCopier;
use crate::runner::Executed;

/// Reports the end of an attempt to the agent's loop. Unless the attempt is stopped, it first puts an answer's file into
/// the file store, and with `--results` copies a successful result to S3.
pub(super) struct AttemptReporter {
    pub task: TaskKey,
    pub galleries: Galleries,
    pub results: Option<(ResultCopier, String)>,
    /// Largest result that the cluster accepts, in bytes. A larger one is not copied to S3.
    pub max_result_bytes: usize,
    pub unwanted: oneshot::Receiver<()>,
    pub done: mpsc::Sender<Completion>,
}

impl AttemptReporter {
    pub async fn finished(self, Executed { outcome, file, notes }: Executed) {
        let store = async {
            let output = outcome?;
            if let Some(file) = &file
                && let Ok(answer) = serde_json::from_slice::<AnswerFile>(&output)
            {
                let stored = self
                    .galleries
                    .remote(self.task)
                    .put(&answer.answer_file, file)
                    .await;
                stored.map_err(|why| {
                    Failure::new(
                        cause_of(&why, Cause::Fetch),
                        format!("its answer cannot be stored: {}", why.message()),
                    )
                })?;
            }
            Ok(match &self.results {
                Some((results, cluster)) if output.len() <= self.max_result_bytes => {
                    results.store(cluster, self.task, &output).await
                }
                _ => output,
            })
        };
        let outcome = tokio::select! {
            biased;
            stored = store => stored,
            _ = self.unwanted => Err(Failure::new(Cause::Released, "it was stopped")),
        };
        let _ = self
            .done
            .send(Completion::Finished(self.task, outcome, notes))
            .await;
    }
}
