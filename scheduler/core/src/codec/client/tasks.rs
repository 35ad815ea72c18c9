//! Messages about single tasks: their results, attempts and logs.

use bytes::Bytes;
use rebound_proto::agent::{STEPS, Steps};
use rebound_proto::v1;

use super::time_out;
use crate::codec::cause_out;
use crate::event::Cause;
use crate::leader::Awaited;
use crate::query::TaskView;
use crate::records::rows::StoredOutput;
use crate::records::{AttemptRecord, LogRecord, ResultRecord};
use crate::types::{MILLISECOND, Time, WorkerId};

/// The URI and the row of an input. One without a row is not copied.
fn split(mut input: String) -> (String, String) {
    let (uri, row) = rebound_proto::input::split(&input);
    let (uri, row) = (uri.len(), row.to_owned());
    input.truncate(uri);
    (input, row)
}

/// The protobuf message of a task's final result. Its output stays compressed only for a caller that accepts that.
pub fn result(task: u64, input: String, record: ResultRecord, accepts_compressed: bool) -> v1::TaskResult {
    let (output, compressed_output) = match record.output {
        StoredOutput::Compressed(frame) if accepts_compressed => (Bytes::new(), frame),
        StoredOutput::Plain(output) => (output, Bytes::new()),
        stored => (stored.plain(), Bytes::new()),
    };
    let outcome = if record.cause.is_none() {
        v1::Outcome::Succeeded
    } else {
        v1::Outcome::Failed
    };
    let (uri, row) = split(input);
    v1::TaskResult {
        task,
        uri,
        row,
        outcome: outcome.into(),
        cause: cause_out(record.cause).into(),
        output,
        compressed_output,
        given: record.fence.0,
        worker: record.worker.0,
        started_us: record.started.0,
        ended_us: record.ended.0,
        recorded_us: record.recorded.0,
        version: record.version.map(hex::encode).unwrap_or_default(),
    }
}

/// The protobuf message with everything about one task.
pub fn task(
    view: &TaskView,
    input: String,
    record: Option<ResultRecord>,
    attempts: Vec<AttemptRecord>,
) -> v1::TaskReply {
    let timeline = timeline(view, record.as_ref(), &attempts);
    let attempts = attempts.into_iter().map(|attempt| v1::Attempt {
        given: attempt.fence.0,
        worker: attempt.worker.0,
        cause: cause_out(Some(attempt.cause)).into(),
        message: String::from_utf8_lossy(&attempt.message).into_owned(),
        ended_us: attempt.at.0,
    });
    // The counts of attempts in `view` leave out the attempt that ended the task. If it did not succeed, count it here.
    let last = record.as_ref().and_then(|record| record.cause);
    let (lost, failed) = last.map_or((0, 0), |cause| if cause.is_loss() { (1, 0) } else { (0, 1) });
    let died = u32::from(last.is_some_and(|cause| cause.is_death() || cause == Cause::Quarantined));
    let (uri, row) = split(input.clone());
    v1::TaskReply {
        job: view.job.0,
        task: view.task,
        uri,
        row,
        running_log: None,
        state: view.state.to_string(),
        given: view.assignment.map_or(0, |(fence, _)| fence.0),
        worker: view.assignment.map_or(0, |(_, worker)| worker.0),
        attempts: view.attempts + failed,
        losses: view.losses + lost,
        not_before_us: time_out(view.not_before),
        result: record.map(|record| result(view.task, input, record, false)),
        attempts_made: attempts.collect(),
        deaths: view.deaths + died,
        logs: Vec::new(),
        timeline,
    }
}

/// What has happened to a photo, the oldest first.
fn timeline(view: &TaskView, result: Option<&ResultRecord>, attempts: &[AttemptRecord]) -> Vec<v1::TaskStep> {
    const NAMES: [&str; STEPS] = ["assigned", "fetching", "fetched", "loading", "reading"];
    let step = |at: Time, name: &str, worker: WorkerId| v1::TaskStep {
        at_us: at.0,
        step: name.to_owned(),
        worker: worker.0,
        ..Default::default()
    };
    let steps = |end: Time, steps: Steps, worker| {
        let reached = NAMES.into_iter().zip(steps).filter(|(_, ms)| *ms > 0);
        reached.map(move |(name, ms)| {
            step(
                Time(end.0.saturating_sub(u64::from(ms) * MILLISECOND)),
                name,
                worker,
            )
        })
    };
    let failure = |cause, message: &[u8], step| v1::TaskStep {
        cause: cause_out(Some(cause)).into(),
        detail: String::from_utf8_lossy(message).into_owned(),
        ..step
    };
    let mut all = vec![step(view.arrived, "waiting", WorkerId(0))];
    for attempt in attempts {
        all.extend(steps(attempt.at, attempt.steps, attempt.worker));
        all.push(failure(
            attempt.cause,
            &attempt.message,
            step(attempt.at, "ended", attempt.worker),
        ));
    }
    if let Some(result) = result {
        let end = |name| step(result.recorded, name, result.worker);
        all.extend(steps(result.recorded, result.steps, result.worker));
        all.push(match result.cause {
            None => end("succeeded"),
            Some(cause) => failure(cause, &result.output.plain(), end("failed")),
        });
    } else if let Some((_, worker)) = view.assignment {
        match view.underway {
            Some((now, photo)) => {
                all.extend(steps(now, photo.steps, worker));
                if let Some(last) = all.last_mut().filter(|last| last.step == "fetching") {
                    last.detail = match photo.awaited {
                        Awaited::Photo => "the photo".to_owned(),
                        Awaited::Version(percent) => format!("its version, {percent} %"),
                        Awaited::Gallery => "its gallery".to_owned(),
                    };
                }
            }
            None => all.push(step(Time(0), "assigned", worker)),
        }
    }
    all
}

/// The protobuf message of an attempt's log.
pub fn log(record: LogRecord) -> v1::AttemptLog {
    v1::AttemptLog {
        worker: record.worker.0,
        cause: cause_out(record.cause).into(),
        ended_us: record.at.0,
        text: String::from_utf8_lossy(&record.text).into_owned(),
    }
}
