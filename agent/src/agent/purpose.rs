//! Gets a bought machine ready for the photos for which it was bought, before the first of them comes.

use rebound_proto::v1;
use tracing::info;

use super::Agent;
use crate::machine::{Failure, NOOP, TaskKey, places};

/// With this task, a worker claims the files of its machine's purpose.
const PURPOSE: TaskKey = TaskKey {
    job: 0,
    task: 0,
    fence: 0,
};

impl Agent {
    /// Fetches the version and the gallery, and loads the model, as soon as a leader speaks. Photos that come meanwhile
    /// take this work over. After a failure they try for themselves.
    pub(super) fn prepare_for_purpose(&self, machine: v1::Resources) {
        let (versions, galleries) = (self.versions.clone(), self.galleries.clone());
        let (runner, phases) = (self.runner.clone(), self.phases.clone());
        let remote = galleries.remote(PURPOSE);
        let prepare = async move |spec: &v1::Spec, remote| {
            let version = versions.get(spec, &remote, |_| async {}).await?;
            if !spec.version.is_empty() {
                phases.end(|times| &mut times.version_us);
            }
            let load = async {
                if runner
                    .load_ahead(&version, spec, places(spec, &machine) as usize)
                    .await
                {
                    phases.end(|times| &mut times.model_us);
                }
            };
            let gallery = async {
                if galleries.of(PURPOSE, &version).await?.is_some() {
                    phases.end(|times| &mut times.gallery_us);
                }
                Ok::<(), Failure>(())
            };
            tokio::join!(load, gallery).1
        };
        tokio::spawn(async move {
            // A server of an earlier version does not know the question.
            let spec = remote.purpose().await.ok().flatten();
            // A trial must begin with a process of its own.
            let Some(spec) = spec.filter(|spec| spec.recogniser != NOOP && !spec.trial) else {
                return;
            };
            let recogniser = &spec.recogniser;
            match prepare(&spec, remote).await {
                Ok(()) => info!(
                    recogniser,
                    "the worker is ready for the photos for which it was bought"
                ),
                Err(failure) => info!(
                    recogniser,
                    why = failure.message,
                    "the rest is left to the first photo"
                ),
            }
        });
    }
}
