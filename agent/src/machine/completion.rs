//! Handles the end of fetches and attempts, and spools the results.

use bytes::Bytes;
use rebound_proto::agent::{BULK_HOLD_US, Step};
use rebound_proto::answer_file;
use rebound_proto::compression::compress;
use rebound_proto::v1;

use super::limits::{FAILURE_LOG_BYTES, MAX_MESSAGE_BYTES};
use super::work::TaskState;
use super::{Action, Attempt, AttemptNotes, Failure, Machine, Now, Spooled, TaskKey};

impl Machine {
    /// Lets later photos pass one whose source has a passing fault.
    pub(super) fn delayed(&mut self, now: Now, key: TaskKey) {
        if self.work.state(key) == Some(TaskState::Fetching) {
            self.timings.record_fetch(key, now.mono_us, false);
            self.work.set(key, TaskState::Delayed);
            // Tell the leader at once, so that it can assign other photos.
            self.next_heartbeat_us = now.mono_us;
        }
    }

    /// Handles the end of a photo's fetch.
    pub(super) fn on_fetched(
        &mut self,
        now: Now,
        key: TaskKey,
        outcome: Result<(), Failure>,
        out: &mut Vec<Action>,
    ) {
        self.timings.record_fetch(key, now.mono_us, outcome.is_ok());
        let fetched = match self.work.state(key) {
            Some(TaskState::Fetching) => TaskState::Ready,
            Some(TaskState::Delayed) => TaskState::Arrived,
            _ => return,
        };
        match outcome {
            Ok(()) => {
                self.work.set(key, fetched);
                self.timelines.record(key, Step::Fetched, now.mono_us);
            }
            Err(failure) => self.spool_failure(now, key, failure, out),
        }
    }

    /// Handles the end of an attempt at a task.
    pub(super) fn on_finished(
        &mut self,
        now: Now,
        key: TaskKey,
        outcome: Result<Bytes, Failure>,
        notes: AttemptNotes,
        out: &mut Vec<Action>,
    ) {
        let Some(held) = self.work.slots.release(key) else {
            return;
        };
        if !held.stopping {
            // A broken photo fails at once, and would make a slow recogniser look fast.
            if outcome
                .as_ref()
                .err()
                .is_none_or(|failure| failure.cause == v1::Cause::Timeout)
            {
                self.timings
                    .record_service(held.spec, now.mono_us.saturating_sub(held.started_us));
            }
            self.spool_result(now, key, held.started_wall_us, outcome, notes, out);
        }
    }

    /// Keeps the wait for a recogniser out of the measured times.
    pub(super) fn on_loading(&mut self, now: Now, key: TaskKey, waits: bool) {
        if let Some(attempt) = self.work.slots.attempt_mut(key) {
            (attempt.loading, attempt.started_us) = (waits, now.mono_us);
            let step = if waits { Step::Loading } else { Step::Reading };
            self.timelines.record(key, step, now.mono_us);
        } else if self.work.state(key) == Some(TaskState::Fetching) {
            self.timings.start_fetch(key, now.mono_us);
            self.timelines.begin(key, now.mono_us);
        }
    }

    /// Ends a task that has not started.
    pub(super) fn spool_failure(&mut self, now: Now, key: TaskKey, failure: Failure, out: &mut Vec<Action>) {
        self.spool_result(now, key, now.wall_us, Err(failure), AttemptNotes::default(), out);
    }

    /// Adds the result of a task to the spool, and marks the task as over.
    pub(super) fn spool_result(
        &mut self,
        now: Now,
        key: TaskKey,
        started_us: u64,
        outcome: Result<Bytes, Failure>,
        mut notes: AttemptNotes,
        out: &mut Vec<Action>,
    ) {
        let cluster = self
            .session
            .as_ref()
            .map_or_else(|| "".into(), |session| session.cluster.clone());
        let (cause, output) = match outcome {
            Ok(output) if output.len() <= self.result_bytes_max => (v1::Cause::Unspecified, output),
            Ok(output) => {
                let message = format!(
                    "a result of {} bytes; at most {} are allowed",
                    output.len(),
                    self.result_bytes_max
                );
                (v1::Cause::ResultTooLarge, message.into())
            }
            Err(failure) => (failed(failure.cause), truncate_message(failure.message).into()),
        };
        // Output and log share the room that the spool has kept for the task.
        let room = self
            .result_bytes_max
            .saturating_sub(output.len())
            .min(FAILURE_LOG_BYTES);
        notes.log = notes.log.slice(notes.log.len().saturating_sub(room)..);
        notes.steps = self.timelines.end(key, now.mono_us);
        let has_succeeded = cause == v1::Cause::Unspecified;
        // The cluster must see in a result that it stands for a file.
        let may_compress = self.compresses && has_succeeded && answer_file(&output).is_none();
        let frame = may_compress.then(|| compress(&output)).flatten();
        let attempt = Attempt {
            task: key,
            cause,
            compressed: frame.is_some(),
            output: frame.unwrap_or(output),
            started_us,
            ended_us: now.wall_us.max(started_us),
            notes,
        };
        let spooled = Spooled { cluster, attempt };
        let is_bulk = has_succeeded && self.spec_of(key).is_some_and(|spec| spec.bulk);
        self.outbox
            .hold_until(now.mono_us + if is_bulk { BULK_HOLD_US } else { 0 });
        self.work.set(key, TaskState::Over);
        out.push(Action::Spool(spooled.clone()));
        self.outbox.push(spooled);
    }
}

/// Replaces the cause `Unspecified` of a failure by a real cause, because in a result `Unspecified` means success.
fn failed(cause: v1::Cause) -> v1::Cause {
    if cause == v1::Cause::Unspecified {
        v1::Cause::Recogniser
    } else {
        cause
    }
}

/// Truncates a message to [`MAX_MESSAGE_BYTES`], at a character boundary.
pub(super) fn truncate_message(mut message: String) -> String {
    let mut end = message.len().min(MAX_MESSAGE_BYTES);
    while !message.is_char_boundary(end) {
        end -= 1;
    }
    message.truncate(end);
    message
}
