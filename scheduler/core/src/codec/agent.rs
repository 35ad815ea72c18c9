//! Messages between agents and the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rebound_proto::agent::{DELAYED_JOBS_MAX, STEPS, UNDERWAY_MAX};
use rebound_proto::compression::decompress;
use rebound_proto::limits::ATTEMPT_LOG_BYTES_MAX;
use rebound_proto::v1;

use super::{cause_in, platform_in, pool_in, resources_in, resources_out};
use crate::command::{Join, TaskResults};
use crate::event::Verdict;
use crate::leader::pace::Pace;
use crate::leader::{Awaited, Cursors, Underway};
use crate::limits::{
    CONCURRENCY_MAX, PACE_US_MAX, PACES_MAX, RESULTS_PER_REPORT_MAX, STARTED_MAX, WORKER_HEARTBEAT,
};
use crate::records::photos::Joined;
use crate::records::rows::{HEAD_BYTES_MAX, Row, RowsBuilder};
use crate::replica::effects::{Desired, DesiredRun};
use crate::replica::io::WorkerMessage;
use crate::reply::{CommandError, RunVerdict};
use crate::types::{ClusterId, Fence, JobId, Recogniser, SpecId, Term, Time, WorkerId, micros};

/// The version of the agents' protocol that this build speaks.
pub const AGENT_PROTOCOL: u32 = 1;

/// Size limit, in bytes, for the results that are grouped into one `TaskResults`. Once they exceed it, the next result
/// begins a new report.
const REPORT_ROWS_BYTES: usize = 64 * 1024;

/// Converts an agent's first message: who it is, and its current session, if it has one. Refuses an agent that does not
/// speak this server's version of the protocol.
pub fn hello(wire: &v1::Hello) -> Result<(Join, Option<(ClusterId, WorkerId)>), CommandError> {
    let oldest = if wire.protocol_min == 0 {
        wire.protocol
    } else {
        wire.protocol_min
    };
    if !(oldest..=wire.protocol).contains(&AGENT_PROTOCOL) {
        let speaks = if oldest == wire.protocol {
            oldest.to_string()
        } else {
            format!("{oldest} to {}", wire.protocol)
        };
        let why =
            format!("the agent speaks {speaks}, this server {AGENT_PROTOCOL}; install one that matches");
        return Err(CommandError::Invalid {
            field: "protocol",
            why,
        });
    }
    let recognisers = wire
        .recognisers
        .iter()
        .map(|one| Recogniser {
            name: one.name.clone(),
            digest: one.digest.to_vec(),
            resources: resources_in(one.resources.as_ref()),
            concurrency: one.concurrency.min(CONCURRENCY_MAX),
            inputs: super::inputs_in(one.inputs.as_ref()),
        })
        .collect();
    let join = Join {
        name: wire.name.clone(),
        nonce: wire.boot_nonce,
        slots: wire.slots,
        resources: resources_in(wire.resources.as_ref()),
        pool: pool_in(wire.pool.as_ref()),
        recognisers,
        version: wire.version.clone(),
        up: wire.up_us,
        platform: wire.platform.map(platform_in),
    };
    let session = (wire.worker != 0).then(|| (ClusterId(wire.cluster.clone()), WorkerId(wire.worker)));
    Ok((join, session))
}

/// Converts any message from an agent except its hello; `None` if the message is empty.
pub fn worker_message(wire: v1::AgentMessage) -> Result<Option<WorkerMessage>, CommandError> {
    use v1::agent_message::Body;
    Ok(match wire.body {
        None | Some(Body::Log(_) | Body::Start(_) | Body::Printed(_)) => None,
        Some(Body::Hello(_)) => {
            return Err(CommandError::Invalid {
                field: "hello",
                why: "a stream has one, at its beginning".into(),
            });
        }
        Some(Body::Heartbeat(v1::Heartbeat {
            running,
            spooled,
            spool_full,
            answer_us,
            fetch_us,
            paces,
            started,
            at_risk,
            generation: _,
            delayed,
            underway,
        })) => Some(WorkerMessage::Heartbeat {
            running,
            spooled,
            spool_full,
            pace: pace(answer_us, fetch_us, &paces),
            cursors: cursors(&started, &delayed, &underway),
            at_risk,
        }),
        Some(Body::Results(results)) => {
            let v1::Results {
                runs,
                running,
                spooled,
            } = results;
            Some(WorkerMessage::Results {
                results: task_results(runs)?,
                running,
                spooled,
            })
        }
        Some(Body::Leaving(leaving)) => Some(WorkerMessage::Leaving {
            empty: leaving.empty,
            drained: leaving.drained,
        }),
        Some(Body::Noticed(noticed)) => Some(WorkerMessage::InterruptionNotice {
            within: Duration::from_micros(noticed.within_us),
        }),
    })
}

/// Converts the timings that a worker measured of its own speed. Caps each duration at [`PACE_US_MAX`].
fn pace(answer: u64, fetch: u64, paces: &[v1::Pace]) -> Pace {
    let of = |us: fn(&v1::Pace) -> u64| {
        let said = paces.iter().take(PACES_MAX);
        said.map(|one| (SpecId(one.spec), us(one).min(PACE_US_MAX)))
            .collect()
    };
    Pace {
        answer: answer.min(PACE_US_MAX),
        fetch: fetch.min(PACE_US_MAX),
        service: of(|one| one.service_us),
        running: of(|one| one.running_us),
        parallel: paces
            .iter()
            .take(PACES_MAX)
            .map(|pace| (SpecId(pace.spec), pace.parallel))
            .collect(),
    }
}

/// How far a worker is in its runs, as it reported: for each run, the first task that has not started.
fn cursors(started: &[v1::Started], delayed: &[v1::Delayed], underway: &[v1::Underway]) -> Cursors {
    let mut cursors = Cursors::default();
    for one in started.iter().take(STARTED_MAX) {
        cursors.record(JobId(one.job), Fence(one.given), one.next);
    }
    let delayed = delayed.iter().take(DELAYED_JOBS_MAX);
    cursors.delayed = delayed.map(|one| (JobId(one.job), one.count)).collect();
    let underway = underway.iter().take(UNDERWAY_MAX).map(|photo| Underway {
        job: JobId(photo.job),
        fence: Fence(photo.given),
        task: photo.task,
        steps: photo.steps_ms[..].try_into().unwrap_or_default(),
        awaited: match photo.awaited() {
            v1::Awaited::Photo => Awaited::Photo,
            v1::Awaited::Version => Awaited::Version(photo.percent.min(100)),
            v1::Awaited::Gallery => Awaited::Gallery,
        },
    });
    cursors.underway = underway.collect();
    cursors
}

/// Reads the results of photos. A message stores them by column: for each run, one list of outputs, one of start times,
/// and so on.
fn task_results(runs: Vec<v1::ResultRun>) -> Result<Vec<TaskResults>, CommandError> {
    let count: u64 = runs.iter().map(|run| u64::from(run.count)).sum();
    if count > RESULTS_PER_REPORT_MAX as u64 {
        let limit = RESULTS_PER_REPORT_MAX as u64;
        return Err(CommandError::TooMany {
            field: "results",
            limit,
            what: "results in one message",
        });
    }
    let mut reports = Vec::with_capacity(runs.len());
    for run in &runs {
        check_columns(run)?;
        add_task_results(run, &mut reports);
    }
    Ok(reports)
}

fn check_columns(run: &v1::ResultRun) -> Result<(), CommandError> {
    let invalid = |why: &str| CommandError::Invalid {
        field: "results",
        why: format!("a run of job {} from {} on {why}", run.job, run.first),
    };
    let count = run.count as usize;
    let columns = [run.output_bytes.len(), run.started_us.len(), run.took_us.len()];
    if columns != [count; 3] || !(run.causes.is_empty() || run.causes.len() == count) {
        return Err(invalid("has columns of different length"));
    }
    if ![0, count].contains(&run.logs.len()) || run.logs.iter().any(|log| log.len() > ATTEMPT_LOG_BYTES_MAX) {
        return Err(invalid("has logs that do not fit"));
    }
    if ![0, count * STEPS].contains(&run.steps_ms.len()) {
        return Err(invalid("has steps that do not fit"));
    }
    let mut causes = run.causes.iter().filter_map(|cause| cause_in(*cause));
    if let Some(cause) = causes.find(|cause| !cause.is_workers()) {
        return Err(invalid(&format!(
            "says {cause:?}, which is for the leader to say"
        )));
    }
    if run.first.checked_add(u64::from(run.count)).is_none() {
        return Err(invalid("goes past the last number"));
    }
    let bytes: u64 = run.output_bytes.iter().map(|bytes| u64::from(*bytes)).sum();
    let (mut outputs, compressed) = outputs_of(run);
    if bytes != outputs.len() as u64 {
        return Err(invalid("has outputs of another length than it says"));
    }
    if !compressed {
        return Ok(());
    }
    if !run.outputs.is_empty() || !run.causes.is_empty() {
        return Err(invalid("has compressed outputs beside other outputs or causes"));
    }
    // Once a result is recorded, nobody makes it again. So make sure now that it can be read.
    for length in &run.output_bytes {
        let (frame, rest) = outputs.split_at(*length as usize);
        outputs = rest;
        if decompress(frame).is_none_or(|output| output.len() < frame.len()) {
            return Err(invalid("has a compressed output that is damaged or too long"));
        }
    }
    Ok(())
}

/// The outputs of a run's tasks, concatenated, and whether they are compressed.
fn outputs_of(run: &v1::ResultRun) -> (&[u8], bool) {
    if run.compressed_outputs.is_empty() {
        (&run.outputs[..], false)
    } else {
        (&run.compressed_outputs[..], true)
    }
}

/// Adds the results of one run to `reports`. Consecutive tasks that succeeded, or that failed for the same cause, share
/// one report. A new report begins once the current one exceeds [`REPORT_ROWS_BYTES`].
fn add_task_results(run: &v1::ResultRun, reports: &mut Vec<TaskResults>) {
    let ((mut outputs, compressed), mut started, count) = (outputs_of(run), 0u64, run.count as usize);
    // Only the first report gets its room at once: most runs make one, and a run with failures may make many.
    let room = (outputs.len() + count * HEAD_BYTES_MAX).min(2 * REPORT_ROWS_BYTES);
    let mut builder = RowsBuilder::new(room, compressed);
    let cause_at = |at: usize| run.causes.get(at).copied().unwrap_or_default();
    for at in 0..count {
        let (output, rest) = outputs.split_at(run.output_bytes[at] as usize);
        outputs = rest;
        started = started.wrapping_add(run.started_us[at] as u64);
        builder.push(Row {
            started: Time(started),
            ended: Time(started.saturating_add(run.took_us[at])),
            output,
        });
        let goes_on = at + 1 < count && cause_at(at + 1) == cause_at(at);
        if !goes_on || builder.bytes() > REPORT_ROWS_BYTES {
            let rows = std::mem::replace(&mut builder, RowsBuilder::new(0, compressed)).finish();
            let from = at + 1 - rows.len() as usize;
            reports.push(TaskResults {
                job: JobId(run.job),
                first: run.first + from as u64,
                version: run.version[..].try_into().ok(),
                logs: run.logs.get(from..=at).unwrap_or_default().to_vec(),
                is_excused: false,
                steps: run
                    .steps_ms
                    .as_chunks()
                    .0
                    .get(from..=at)
                    .unwrap_or_default()
                    .to_vec(),
                fence: Fence(run.given),
                cause: cause_in(cause_at(at)),
                rows,
            });
        }
    }
}

/// The message that confirms a worker's session. After `orphan_for` without a message from any leader, the worker
/// must start no new photos.
pub fn welcome(
    cluster: &ClusterId,
    worker: WorkerId,
    term: Term,
    now: Time,
    orphan_for: Duration,
) -> v1::Welcome {
    v1::Welcome {
        protocol: AGENT_PROTOCOL,
        cluster: cluster.0.clone(),
        worker: worker.0,
        term,
        heartbeat_us: WORKER_HEARTBEAT,
        orphan_for_us: micros(orphan_for),
        now_us: now.0,
        result_bytes_max: 0,
        servers: Vec::new(),
        accepts_compressed: false,
    }
}

/// What was already sent on a worker's stream, and so is not sent again.
#[derive(Default)]
pub struct SentCache {
    /// Each with its memory in MiB, which may change.
    specs: BTreeMap<SpecId, u32>,
    /// The runs of the last desired set that was sent. Their photos' URIs need not be sent again: a run with the same
    /// fence can lose tasks, but never gains any.
    runs: BTreeSet<(JobId, Fence)>,
}

/// Converts a worker's desired set. Leaves out the specs and the photos' URIs that were already sent on this stream.
pub fn desired(
    cluster: &ClusterId,
    own: &Desired,
    mut uris: impl FnMut(&DesiredRun) -> Joined,
    cache: &mut SentCache,
) -> v1::Desired {
    let runs = own.runs.iter().map(|run| v1::Run {
        job: run.job.0,
        first: run.first,
        count: u32::try_from(run.last - run.first + 1).unwrap_or(u32::MAX),
        given: run.fence.0,
        spec: run.spec.0,
        alone: run.alone,
        photos: (!cache.runs.contains(&(run.job, run.fence))).then(|| photos(run, uris(run))),
    });
    let runs = runs.collect();
    cache.runs = own.runs.iter().map(|run| (run.job, run.fence)).collect();
    let new_specs = own.specs.iter().filter(|(id, spec)| {
        let mib = spec.resources.memory_mib;
        cache.specs.insert(**id, mib) != Some(mib)
    });
    let specs = new_specs.map(|(id, spec)| spec_out(*id, spec)).collect();
    let cluster = cluster.0.clone();
    v1::Desired {
        cluster,
        term: own.term,
        generation: own.generation,
        runs,
        specs,
        drain: own.drain,
    }
}

fn photos(run: &DesiredRun, uris: Joined) -> v1::Photos {
    v1::Photos {
        uris: uris.uris,
        uri_bytes: uris.lengths,
        trace_id: run.trace.0.to_vec().into(),
    }
}

/// The message with the verdicts on a worker's reported results.
pub fn verdicts(judged: &[RunVerdict]) -> v1::Answers {
    let runs = judged.iter().map(|judged| {
        let verdict = match judged.verdict {
            Verdict::Recorded => v1::Verdict::Recorded,
            Verdict::AlreadyRecorded => v1::Verdict::AlreadyRecorded,
            Verdict::Stale => v1::Verdict::Stale,
        };
        v1::AnswerRun {
            job: judged.job.0,
            first: judged.first,
            count: u32::try_from(judged.count).unwrap_or(u32::MAX),
            given: judged.fence.0,
            verdict: verdict.into(),
        }
    });
    v1::Answers { runs: runs.collect() }
}

/// A spec as workers get it.
pub fn spec_out(id: SpecId, spec: &crate::command::Spec) -> v1::Spec {
    v1::Spec {
        id: id.0,
        recogniser: spec.recogniser.clone(),
        resources: Some(resources_out(&spec.resources)),
        photo_timeout_us: spec.photo_timeout,
        parameters: spec.parameters.clone(),
        version: spec
            .pushed
            .map(|pushed| pushed.version.to_vec().into())
            .unwrap_or_default(),
        concurrency: spec.concurrency,
        trial: spec.pushed.is_some_and(|pushed| pushed.is_trial),
        bulk: spec.is_bulk,
    }
}

#[cfg(test)]
mod tests {
    use rebound_proto::compression::compress;

    use super::*;
    use crate::limits::RESULT_BYTES_MAX;
    use crate::records::StoredOutput;
    use crate::records::photos::Photos;
    use crate::types::TraceId;

    fn run(job: u64, first: u64, last: u64, fence: u64) -> DesiredRun {
        DesiredRun {
            job: JobId(job),
            first,
            last,
            fence: Fence(fence),
            ..DesiredRun {
                env: Default::default(),
                job: JobId(0),
                first: 0,
                last: 0,
                fence: Fence(0),
                spec: SpecId(0),
                trace: TraceId::default(),
                alone: false,
            }
        }
    }

    #[test]
    fn photos_are_said_once_for_each_fence() {
        let mut cache = SentCache::default();
        let mut tell = |runs: &[DesiredRun]| {
            let own = Desired {
                term: 1,
                generation: 1,
                runs: runs.to_vec(),
                specs: Default::default(),
                drain: false,
            };
            let uris = |run: &DesiredRun| {
                let uris: Photos = (run.first..=run.last).map(|task| format!("u{task}")).collect();
                let mut joined = Joined::default();
                joined.add(uris.slice(0, u64::MAX));
                joined
            };
            let wire = desired(&ClusterId("c".into()), &own, uris, &mut cache);
            let photos = wire
                .runs
                .into_iter()
                .map(|run| run.photos.map(|photos| photos.uris));
            photos.map(Option::unwrap_or_default).collect::<Vec<String>>()
        };
        assert_eq!(tell(&[run(1, 0, 2, 5), run(1, 4, 4, 5)]), ["u0u1u2", "u4"]);
        assert_eq!(
            tell(&[run(1, 1, 2, 5), run(1, 0, 0, 9), run(2, 0, 0, 5)]),
            ["", "u0", "u0"]
        );
        assert_eq!(tell(&[run(2, 0, 0, 5)]), [""]);
    }

    #[test]
    fn compressed_results_are_kept_as_they_came_if_they_can_be_read() {
        let run = |frames: [&[u8]; 2]| v1::ResultRun {
            count: 2,
            compressed_outputs: frames.concat().into(),
            output_bytes: frames.map(|frame| frame.len() as u32).to_vec(),
            started_us: vec![0; 2],
            took_us: vec![0; 2],
            ..v1::ResultRun::default()
        };
        let frame = compress(&[7; RESULT_BYTES_MAX]).unwrap();
        let good = run([&frame, &frame]);
        let rows = task_results(vec![good.clone()]).unwrap().remove(0).rows;
        let stored: Vec<_> = rows.iter().map(|row| rows.to_owned_output(row.output)).collect();
        assert_eq!(stored, vec![StoredOutput::Compressed(frame.clone()); 2]);
        let too_long = compress(&[7; RESULT_BYTES_MAX + 1]).unwrap();
        for bad in [
            run([&frame, &too_long]),
            run([&frame, &frame[..frame.len() - 1]]),
            run([&frame, b""]),
            v1::ResultRun {
                causes: vec![0, 3],
                ..good.clone()
            },
            v1::ResultRun {
                outputs: "x".into(),
                ..good
            },
        ] {
            assert!(task_results(vec![bad]).is_err());
        }
    }

    #[test]
    fn results_whose_columns_do_not_fit_are_refused() {
        let good = v1::ResultRun {
            job: 1,
            first: 3,
            given: 9,
            count: 2,
            causes: vec![0, 3],
            outputs: bytes::Bytes::from_static(b"abc"),
            output_bytes: vec![1, 2],
            started_us: vec![10, -1],
            took_us: vec![5, 6],
            ..v1::ResultRun::default()
        };
        let read = |run: v1::ResultRun| task_results(vec![run]);
        let two = read(good.clone()).unwrap();
        let row = |at: usize| two[at].rows.iter().next().unwrap();
        assert_eq!((two[0].first, two[1].first), (3, 4));
        assert_eq!((row(1).output, row(1).ended), (&b"bc"[..], Time(15)));
        assert_eq!(
            (two[0].cause, two[1].cause),
            (None, Some(crate::event::Cause::Crashed))
        );
        let change = |change: fn(&mut v1::ResultRun)| {
            let mut run = good.clone();
            change(&mut run);
            run
        };
        for bad in [
            change(|run| run.count = 3),
            change(|run| run.output_bytes = vec![1, 1]),
            change(|run| run.output_bytes = vec![1, u32::MAX]),
            change(|run| run.causes = vec![0]),
            change(|run| run.causes[0] = v1::Cause::WorkerLost.into()),
            change(|run| run.causes[1] = v1::Cause::Quarantined.into()),
            change(|run| run.causes[1] = v1::Cause::TakenBack.into()),
            change(|run| run.causes[1] = v1::Cause::Dropped.into()),
            change(|run| run.first = u64::MAX),
            change(|run| run.count = u32::MAX),
        ] {
            assert!(read(bad).is_err());
        }
    }
}
