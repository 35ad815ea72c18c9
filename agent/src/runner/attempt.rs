//! One attempt at a photo: gets a process, asks it, and judges the answer. Start with [`Runner::execute`].

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rebound_agent_protocol::frame::{self, Action, FailureCause, Outcome, Reply, Request};
use rebound_agent_protocol::manifest::Kind;
use rebound_agent_protocol::process::LoadError;
use rebound_proto::v1;
use tempfile::TempPath;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use super::child::Child;
use super::memory::MemoryWatch;
use super::pool::Seat;
use super::{
    Executed, Execution, LOAD_ATTEMPTS, LOAD_RETRY_WAIT, MAX_PHOTO_TIMEOUT, PROGRAM_GRACE, Runner, Version,
    self_test,
};
use crate::fetch::Photo;
use crate::machine::{AttemptNotes, Failure};

/// How many processes a photo tries, if each ends through no fault of the photo. Then the cluster gets it back.
const PROCESSES_TRIED: u32 = 2;

impl Runner {
    /// Processes one photo. When `stop` completes, the result must be ignored, and the child ends unless other photos
    /// use it. If the photo must wait for a model to load, `loading` is awaited with `true` before and `false` after.
    pub async fn execute<Told: Future<Output = ()>>(
        &self,
        execution: Execution,
        stop: impl Future<Output = ()>,
        loading: impl Fn(bool) -> Told,
    ) -> Executed {
        let (mut stop, _busy) = (std::pin::pin!(stop), Arc::downgrade(&self.busy));
        // A trial must not meet the process whose failures have caused it.
        let (mut tried, mut is_new) = (0, execution.spec.trial);
        let manifest = &execution.version.manifest;
        let is_photo = matches!(execution.action, Action::Recognise | Action::RecogniseWith(_));
        loop {
            let seat = self.seat(&execution, is_new).await;
            let memory = is_photo.then(|| MemoryWatch::begin(manifest)).flatten();
            let mut executed = tokio::select! {
                executed = self.attempt(&seat, &execution, &loading) => Some(executed),
                () = &mut stop => None,
            };
            let outcome = executed.as_mut().map(|executed| &mut executed.outcome);
            let cause = outcome.map(|outcome| {
                let failure = outcome.as_mut().err()?;
                memory.inspect(|memory| memory.judge(failure));
                Some(failure.cause)
            });
            // A command is a new process for each photo anyway.
            is_new = match (cause, seat.child.get()) {
                (Some(cause), Some(Ok(child))) if is_photo && manifest.kind != Kind::Command => {
                    child.record(cause)
                }
                _ => false,
            };
            let has_ended = matches!(seat.child.get(), Some(Ok(child)) if !child.is_usable());
            if let (true, Some(Ok(child))) = (execution.alone, seat.child.get()) {
                child.retire();
            }
            seat.leave().await;
            let Some(executed) = executed else {
                return Failure::new(v1::Cause::Released, "it was stopped").into();
            };
            tried += 1;
            let is_released = cause == Some(Some(v1::Cause::Released));
            if !(is_new || (is_released && has_ended)) || tried == PROCESSES_TRIED {
                return executed;
            }
        }
    }

    /// A photo that must run alone, or in a new process, gets a seat without a child. The idle child that it would
    /// otherwise have got is killed.
    async fn seat(&self, execution: &Execution, is_new: bool) -> Arc<Seat> {
        // If the recogniser's files were replaced while the agent ran, idle children may have either version.
        let rank = |child: &Child| {
            let is_pinned = is_pinned_to(&execution.spec.recogniser, &child.digest);
            (is_pinned, child.has_gallery(execution.action.gallery()))
        };
        let slot = execution.slot.filter(|_| !execution.alone);
        let take = |takes_idle| {
            self.pool.seat(
                slot,
                &execution.version,
                self.resources(&execution.version, &execution.spec),
                takes_idle,
                rank,
            )
        };
        let seat = take(true);
        // Another photo of the slot may have started the new process already.
        let is_shared = Arc::strong_count(&seat) > 1;
        let (true, Some(Ok(child))) = (execution.alone || (is_new && !is_shared), seat.child.get()) else {
            return seat;
        };
        child.retire();
        seat.leave().await;
        take(false)
    }

    /// The resources of a photo's process. ONNX models use one GPU at most.
    pub(super) fn resources(&self, version: &Version, spec: &v1::Spec) -> v1::Resources {
        let mut resources = spec.resources.unwrap_or_default();
        let usable = if version.manifest.has_program() {
            u32::MAX
        } else {
            1
        };
        resources.gpus = resources.gpus.min(usable).min(self.pool.config.gpus);
        resources
    }

    async fn attempt<Told: Future<Output = ()>>(
        &self,
        seat: &Seat,
        execution: &Execution,
        loading: impl Fn(bool) -> Told,
    ) -> Executed {
        let (manifest, must_load) = (&execution.version.manifest, !seat.child.initialized());
        if must_load {
            loading(true).await;
        }
        let child = seat.child.get_or_init(|| self.load(execution)).await;
        if must_load {
            loading(false).await;
        }
        let child = match child {
            Ok(child) => child,
            Err(LoadError { message, log }) => {
                // Only a trial asks whether the recogniser loads at all.
                let cause = if execution.spec.trial {
                    v1::Cause::Recogniser
                } else {
                    v1::Cause::Setup
                };
                let mut failed = Executed::from(Failure::new(
                    cause,
                    format!("{} does not load: {message}", manifest.name),
                ));
                failed.notes = AttemptNotes::new(&manifest.digest_hex(), log.clone());
                return failed;
            }
        };
        let mut notes = AttemptNotes::new(&child.digest, String::new());
        let (outcome, file) = match self.ask(child, execution).await {
            Ok(reply) => {
                notes.log = reply.log.into();
                let file = reply.file.map(|file| self.keep(file)).transpose();
                match (outcome_of(reply.outcome, execution), file) {
                    (outcome, Ok(file)) => (outcome, file),
                    (_, Err(error)) => (Err(disk(error)), None),
                }
            }
            Err(failure) => (Err(failure), None),
        };
        let outcome = outcome.map_err(|failure| with_setting(failure, execution));
        Executed { outcome, file, notes }
    }

    /// Moves an answer's file out of its process's folder, which goes when the process ends.
    fn keep(&self, file: PathBuf) -> std::io::Result<TempPath> {
        let kept = tempfile::NamedTempFile::new_in(&self.pool.config.scratch)?.into_temp_path();
        std::fs::rename(file, &kept).map(|()| kept)
    }

    /// Starts a child for the photo.
    async fn load(&self, execution: &Execution) -> Result<Child, LoadError> {
        let (manifest, mut wait, mut attempt) = (&execution.version.manifest, LOAD_RETRY_WAIT, 1);
        let recogniser = execution.spec.recogniser.as_str();
        loop {
            match self
                .pool
                .start(
                    &execution.version,
                    self.resources(&execution.version, &execution.spec),
                )
                .await
            {
                Ok(child) => {
                    if child.digest != manifest.digest_hex() {
                        warn!(
                            recogniser,
                            "the recogniser was replaced after the agent had started; restart the agent, so that the \
                             cluster learns which version it has"
                        );
                    } else if manifest.package.is_some() {
                        info!(recogniser, load_ms = child.load_ms, "the version is loaded");
                    }
                    return Ok(child);
                }
                // What it has printed belongs to its environment, and goes only into the attempt.
                Err(why) if manifest.package.is_some() => {
                    warn!(
                        recogniser,
                        task = execution.label,
                        "a pushed version does not load"
                    );
                    return Err(why);
                }
                Err(why) if attempt == LOAD_ATTEMPTS => {
                    error!(
                        recogniser,
                        why = why.message,
                        "a recogniser that was ready before does not load"
                    );
                    return Err(why);
                }
                Err(why) => warn!(
                    recogniser,
                    why = why.message,
                    attempt,
                    "the recogniser did not load; trying again"
                ),
            }
            sleep(wait).await;
            wait *= 2;
            attempt += 1;
        }
    }

    /// Has a loaded child work on the photo.
    async fn ask(&self, child: &Child, execution: &Execution) -> Result<Reply, Failure> {
        let manifest = &execution.version.manifest;
        check_version(child, execution)?;
        if matches!(execution.photo, Photo::None) && !manifest.has_program() {
            let why = format!("{} reads photos, and this task has only a row", manifest.name);
            return Err(Failure::new(v1::Cause::Input, why));
        }
        execution.photo.check_unchanged().await?;
        let copy = self.copy_for_namespace(execution).await.map_err(disk)?;
        let limit = time_limit(execution);
        let request = Request {
            id: 0,
            path: copy
                .as_ref()
                .map_or(execution.photo.path(), |(path, _)| path)
                .to_owned(),
            max_photo_bytes: manifest.limits.max_photo_bytes,
            max_pixels: manifest.limits.max_pixels,
            max_result_bytes: execution.max_result_bytes,
            timeout_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX).max(1),
            action: execution.action.clone(),
            // The photos in work share the idle slots evenly.
            spare_slots: (self.parallel / Arc::weak_count(&self.busy)).saturating_sub(1),
            job: execution.task.map_or(0, |task| task.job),
            task: execution.task.map_or(0, |task| task.task),
            parameters: execution.spec.parameters.clone(),
            row: execution.row.clone(),
        };
        let grace = if manifest.has_program() {
            PROGRAM_GRACE
        } else {
            Duration::ZERO
        };
        let reply = timeout(limit + grace, child.request(request, execution.listener.clone()))
            .await
            .unwrap_or_else(|_| {
                child.retire();
                let message = format!(
                    "no answer within {} ms; the recogniser was ended",
                    limit.as_millis()
                );
                Err(Failure::new(v1::Cause::Timeout, message))
            });
        let reply = reply.inspect_err(|failure| {
            warn!(
                task = execution.label,
                recogniser = manifest.name,
                "{}",
                failure.message
            )
        })?;
        execution.photo.check_unchanged().await?;
        Ok(reply)
    }

    /// A copy of a local photo, if the child has a namespace of its own: from there it may not open all that the agent may.
    async fn copy_for_namespace(
        &self,
        execution: &Execution,
    ) -> std::io::Result<Option<(PathBuf, tempfile::TempDir)>> {
        let Photo::Local(photo) = &execution.photo else {
            return Ok(None);
        };
        if !execution.version.manifest.needs_own_network() {
            return Ok(None);
        }
        let folder = tempfile::tempdir_in(&self.pool.config.scratch)?;
        let path = folder.path().join(photo.path().file_name().unwrap_or_default());
        tokio::fs::copy(photo.path(), &path).await?;
        Ok(Some((path, folder)))
    }
}

/// Fails if the child has loaded another version than the photo needs.
fn check_version(child: &Child, execution: &Execution) -> Result<(), Failure> {
    let manifest = &execution.version.manifest;
    // Descriptors are valid only for the version that the agent has named to the cluster.
    let is_other = execution.action != Action::Recognise && child.digest != manifest.digest_hex();
    if !is_other && is_pinned_to(&execution.spec.recogniser, &child.digest) {
        return Ok(());
    }
    let name = &manifest.name;
    let message = format!("this worker's {name} was replaced after the agent had started; restart the agent");
    // Work for a gallery is handed back, so that no picture gets the blame.
    let is_photo = matches!(execution.action, Action::Recognise | Action::RecogniseWith(_));
    let cause = if is_photo {
        v1::Cause::Recogniser
    } else {
        v1::Cause::Released
    };
    Err(Failure::new(cause, message))
}

/// True if a job that asks for `recogniser` accepts the version with this digest (in hex). `NAME@PREFIX` accepts
/// digests that start with the prefix; a plain name accepts all.
fn is_pinned_to(recogniser: &str, digest: &str) -> bool {
    let pin = recogniser.split_once('@').map_or("", |(_, pin)| pin);
    digest.starts_with(&pin.to_ascii_lowercase())
}

fn time_limit(execution: &Execution) -> Duration {
    let manifest = &execution.version.manifest;
    let limit = match execution.spec.photo_timeout_us {
        0 if execution.spec.trial => self_test::time_limit(manifest),
        0 => Duration::from_millis(manifest.limits.photo_timeout_ms),
        us => Duration::from_micros(us),
    };
    limit.min(MAX_PHOTO_TIMEOUT)
}

/// Adds to a failure at the time limit where that limit is set.
fn with_setting(mut failure: Failure, execution: &Execution) -> Failure {
    if failure.cause == v1::Cause::Timeout {
        failure.message += match execution.spec.photo_timeout_us {
            0 => "; the limit is `photo_timeout_ms` under [limits] in the manifest",
            _ => "; the limit is the job's `photo_timeout`",
        };
    }
    failure
}

fn outcome_of(outcome: Outcome, execution: &Execution) -> Result<Bytes, Failure> {
    let result = match outcome {
        Outcome::Ok(value) => value.to_string(),
        Outcome::Error(failure) => return Err(failure.into()),
    };
    if execution.spec.trial {
        let checked = self_test::check(&execution.version.manifest, &result);
        checked.map_err(|why| Failure::new(v1::Cause::Recogniser, why))?;
    }
    Ok(result.into())
}

fn disk(error: std::io::Error) -> Failure {
    Failure::new(v1::Cause::Setup, format!("this worker's disk: {error}"))
}

impl From<frame::Failure> for Failure {
    fn from(failure: frame::Failure) -> Failure {
        let cause = match failure.cause {
            FailureCause::Input => v1::Cause::Input,
            FailureCause::Fetch => v1::Cause::Fetch,
            FailureCause::Recogniser => v1::Cause::Recogniser,
            FailureCause::Timeout => v1::Cause::Timeout,
            FailureCause::Crashed => v1::Cause::Crashed,
            FailureCause::Released => v1::Cause::Released,
            FailureCause::ResultTooLarge => v1::Cause::ResultTooLarge,
        };
        Failure::new(cause, failure.message)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_pinned_version_is_told_from_others() {
        for recogniser in ["shelf", "shelf@", "shelf@ab1", "shelf@AB12"] {
            assert!(super::is_pinned_to(recogniser, "ab12"), "{recogniser}");
        }
        assert!(!super::is_pinned_to("shelf@ab13", "ab12"));
    }
}
