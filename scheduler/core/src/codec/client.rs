//! Messages between clients or operators and the cluster.

pub use rebound_proto::{CLIENT_PROTOCOL, PROTOCOL_KEY};
use rebound_proto::{input, v1};

use super::{pool_out, resources_in, resources_out};
use crate::command::{Deadline, Inherit, Open, Spec};
use crate::leader::Outlook;
use crate::limits::{ATTEMPTS_MAX, PRIORITY_MAX};
use crate::query::{JobFilter, JobView, MemberView, WorkerStatus, WorkerView};
use crate::records::photos::Photos;
use crate::reply::{CommandError, RequestError};
use crate::state::cluster::members::Role;
use crate::state::work::jobs::Phase;
use crate::state::work::visits::{VISIT_LABEL, label};
use crate::state::work::workers::{SessionState, Worker};
use crate::types::{MicroUsd, Time, TraceId, WorkerId, micros};
use crate::write::Opened;

mod bulk;
mod tasks;

pub use bulk::{columns_out, resume};
pub use tasks::{log, result, task};

/// Refuses a client whose protocol version this build does not speak.
pub fn protocol(said: &str) -> Result<(), CommandError> {
    match said.parse() {
        Ok(CLIENT_PROTOCOL) => Ok(()),
        _ => {
            let field = "protocol";
            let why = format!(
                "the client speaks {said:?}, this server {CLIENT_PROTOCOL}; use a client of the servers' version"
            );
            Err(CommandError::Invalid { field, why })
        }
    }
}

/// Converts a request to open a job, with its trace id if the caller sent one.
pub fn open(wire: v1::OpenRequest) -> Result<(Open, Option<TraceId>), CommandError> {
    let trace = trace_in(&wire.trace_id)?;
    let Some(spec) = wire.spec else {
        return Err(invalid("spec", "is missing"));
    };
    let too_many = |field, limit, what| CommandError::TooMany {
        field,
        limit: u64::from(limit),
        what,
    };
    let priority = u8::try_from(spec.priority)
        .map_err(|_| too_many("spec.priority", PRIORITY_MAX, "(0 is the lowest)"))?;
    if spec.max_attempts > ATTEMPTS_MAX {
        return Err(too_many("spec.max_attempts", ATTEMPTS_MAX, "attempts"));
    }
    let deadline = match spec.deadline {
        None => Deadline::None,
        Some(v1::job_spec::Deadline::DeadlineInUs(us)) => Deadline::In(us),
        Some(v1::job_spec::Deadline::DeadlineAtUs(us)) => Deadline::At(Time(us)),
    };
    let mut labels: Vec<(String, String)> = spec
        .labels
        .into_iter()
        .map(|label| (label.key, label.value))
        .collect();
    labels.sort();
    let is_visit = label(&labels, VISIT_LABEL).is_some();
    let row_bytes = spec.bulk.as_ref().map_or(0, bulk::row_bytes);
    let bulk = spec.bulk.map(bulk::terms).transpose()?.map(Box::new);
    let open = Open {
        key: wire.idempotency_key.to_vec(),
        name: spec.name,
        labels,
        priority,
        deadline,
        spec: Spec {
            recogniser: spec.recogniser,
            resources: resources_in(spec.resources.as_ref()),
            photo_timeout: spec.photo_timeout_us,
            max_attempts: spec.max_attempts,
            drop_late: spec.drop_late,
            region: spec.region,
            minute: spec.minute_micro_usd.map(MicroUsd),
            parameters: spec.parameters,
            is_bulk: bulk.is_some(),
            row_bytes,
            ..Spec::default()
        },
        photos: photos(&wire.photos),
        close: wire.close,
        photo: None,
        bulk,
        inherit: Inherit {
            priority: is_visit && spec.priority_is_default.unwrap_or(priority == 0),
            deadline: is_visit && deadline == Deadline::None,
        },
    };
    Ok((open, trace))
}

/// Packs the inputs of a request's tasks, in their order.
pub fn photos(wire: &[v1::Photo]) -> Photos {
    if wire.iter().all(|photo| photo.row.is_empty()) {
        return Photos::of(wire.iter().map(|photo| photo.uri.as_str()));
    }
    wire.iter()
        .map(|photo| input::join(&photo.uri, &photo.row))
        .collect()
}

/// Checks a trace id: it has 16 bytes, or none if the caller sent no id.
pub fn trace_in(wire: &[u8]) -> Result<Option<TraceId>, CommandError> {
    match (wire.is_empty(), <[u8; 16]>::try_from(wire)) {
        (true, _) => Ok(None),
        (false, Ok(bytes)) => Ok(Some(TraceId(bytes))),
        (false, Err(_)) => Err(invalid(
            "trace_id",
            &format!("has {} bytes; it must have 16, or be empty", wire.len()),
        )),
    }
}

/// The answer to a request to open a job.
pub fn opened(opened: &Opened) -> v1::OpenReply {
    v1::OpenReply {
        job: opened.job.0,
        state: phase_out(opened.phase).into(),
        next_offset: opened.next_offset,
        placeable: opened.placeable,
        trace_id: opened.trace.0.to_vec().into(),
        repeated: opened.repeated,
        outlook: opened.outlook.map(outlook_out),
    }
}

fn outlook_out(outlook: Outlook) -> v1::Outlook {
    v1::Outlook {
        ahead: outlook.ahead,
        expected_done_us: time_out(outlook.expected_done),
        too_late: outlook.too_late(),
    }
}

/// The protobuf message of a job: its record and spec, why it waits, and when it will be done.
pub fn job(view: &JobView) -> v1::Job {
    let JobView {
        id,
        environment,
        job,
        bulk,
        spec,
        waiting_for,
        tenant_waits_for: _,
        held_until,
        suspects,
        outlook,
    } = view;
    let labels = job.labels.iter().map(|(key, value)| v1::Label {
        key: key.clone(),
        value: value.clone(),
    });
    let is_delivering = job.phase == Phase::Done && bulk.as_ref().is_some_and(|bulk| !bulk.is_settled);
    let (phase, ended, waiting_for) = if is_delivering {
        (Phase::Closed, None, "its last results are being written")
    } else {
        (job.phase, job.ended, *waiting_for)
    };
    v1::Job {
        id: id.0,
        environment: environment.clone(),
        spec: Some(v1::JobSpec {
            name: job.name.clone(),
            recogniser: spec.recogniser.clone(),
            resources: Some(resources_out(&spec.resources)),
            priority: u32::from(job.priority),
            priority_is_default: None,
            photo_timeout_us: spec.photo_timeout,
            max_attempts: spec.max_attempts,
            labels: labels.collect(),
            drop_late: spec.drop_late,
            region: spec.region.clone(),
            minute_micro_usd: spec.minute.map(|usd| usd.0),
            parameters: spec.parameters.clone(),
            bulk: bulk.as_ref().map(|bulk| bulk::terms_out(&bulk.terms, spec)),
            deadline: job.deadline.map(|at| v1::job_spec::Deadline::DeadlineAtUs(at.0)),
        }),
        state: phase_out(phase).into(),
        tasks: job.tasks,
        waiting: job.waiting(),
        given: job.assigned,
        succeeded: job.succeeded,
        failed: job.failed,
        cancelled: job.cancelled(),
        opened_us: job.opened.0,
        ended_us: time_out(ended),
        deadline_us: time_out(job.deadline),
        changed: job.changed,
        trace_id: job.trace.0.to_vec().into(),
        actor: job.actor.clone(),
        waiting_for: match held_until.and_then(|at| jiff::Timestamp::from_microsecond(at.0 as i64).ok()) {
            Some(until) => format!("{waiting_for} until {until}"),
            None => waiting_for.to_owned(),
        },
        held_until_us: time_out(*held_until),
        suspects: *suspects,
        late: job.late,
        dropped: job.dropped,
        outlook: outlook.map(outlook_out),
        cost_micro_usd: job.cost,
        stopped_at_limit: bulk.as_ref().is_some_and(|bulk| bulk.is_at_limit),
        delivery: bulk.as_ref().and_then(bulk::delivery),
    }
}

/// Converts a job's phase to its protobuf value.
pub fn phase_out(phase: Phase) -> v1::JobState {
    match phase {
        Phase::Open => v1::JobState::Open,
        Phase::Closed => v1::JobState::Closed,
        Phase::Done => v1::JobState::Done,
        Phase::Cancelled => v1::JobState::Cancelled,
    }
}

/// Converts the filter of a request to list jobs. A job state that this build does not know matches no job.
pub fn job_filter(wire: &v1::ListRequest) -> JobFilter {
    let all = [Phase::Open, Phase::Closed, Phase::Done, Phase::Cancelled];
    let wanted = |phase: &Phase| wire.states.contains(&phase_out(*phase).into());
    let labels = wire.labels.iter();
    JobFilter {
        name: wire.name.clone(),
        labels: labels
            .map(|label| (label.key.clone(), label.value.clone()))
            .collect(),
        phases: (!wire.states.is_empty()).then(|| all.into_iter().filter(wanted).collect()),
    }
}

/// The protobuf message of a worker that was read.
pub fn worker_view(view: &WorkerView) -> v1::Worker {
    let unhealthy = view.failing.as_ref().map(|(name, count)| {
        format!("its last {count} photos of {name} failed, and such photos succeed on other workers")
    });
    worker(
        view.id,
        &view.worker,
        view.status.as_ref(),
        view.assigned,
        unhealthy.unwrap_or_default(),
    )
}

/// Converts a worker to its protobuf message. `status`: what the worker last reported to this leader. `given`: the
/// number of tasks that it holds. `unhealthy`: which photos keep failing on it; empty: none.
pub fn worker(
    id: WorkerId,
    worker: &Worker,
    status: Option<&WorkerStatus>,
    given: u64,
    unhealthy: String,
) -> v1::Worker {
    let state = match worker.state {
        SessionState::Active => "active",
        SessionState::Draining => "draining",
        SessionState::Left => "left",
        SessionState::Lost => "lost",
    };
    let recognisers = worker
        .join
        .recognisers
        .iter()
        .map(|recogniser| v1::RecogniserRef {
            name: recogniser.name.clone(),
            digest: recogniser.digest.clone().into(),
            resources: (recogniser.resources != Default::default())
                .then(|| resources_out(&recogniser.resources)),
            concurrency: recogniser.concurrency,
            inputs: super::inputs_out(&recogniser.inputs),
        });
    v1::Worker {
        start: None,
        id: id.0,
        name: worker.join.name.clone(),
        state: state.to_owned(),
        pool: Some(pool_out(&worker.join.pool)),
        slots: worker.join.slots,
        resources: Some(resources_out(&worker.join.resources)),
        recognisers: recognisers.collect(),
        joined_us: worker.joined.0,
        ended_us: time_out(worker.ended),
        why: worker.why.clone(),
        given,
        succeeded: worker.succeeded,
        failed: worker.failed,
        running: status.map_or(0, |status| status.running),
        spooled: status.map_or(0, |status| status.spooled),
        heard_us_ago: status.map_or(0, |status| micros(status.ago)),
        version: worker.join.version.clone(),
        at_risk: status.is_some_and(|status| status.at_risk),
        unhealthy,
        platform: worker.join.platform.map(super::platform_out),
    }
}

/// The protobuf message of a server of the cluster.
pub fn member(view: &MemberView) -> v1::MemberState {
    let role = match view.member.role {
        Role::Learner => "learner",
        Role::Entering => "entering",
        Role::Voter => "voter",
        Role::Leaving => "leaving",
    };
    let (stranger, stranger_ago) = view.stranger.unwrap_or_default();
    let said = view.build.as_ref();
    v1::MemberState {
        server: view.id.0,
        peer_address: view.member.peer.clone(),
        client_address: view.member.client.clone(),
        role: role.to_owned(),
        leader: view.leads,
        alive: view.alive,
        heard_us_ago: view.heard_ago.map_or(0, micros),
        matched: view.matched,
        incarnation: view.member.incarnation,
        replaces: view.member.replaces.map_or(0, |id| id.0),
        stranger,
        stranger_us_ago: micros(stranger_ago),
        build: said.map(|said| said.build.name.clone()).unwrap_or_default(),
        version_min: said.map_or(0, |said| said.build.versions.oldest.into()),
        version_max: said.map_or(0, |said| said.build.versions.newest.into()),
        build_recorded: said.is_some_and(|said| said.is_recorded),
    }
}

/// The reason why a call was refused, in a form for programs. `leader` is the leader's address; empty if unknown.
pub fn refusal(refused: &RequestError, leader: String) -> v1::Refusal {
    use v1::refusal::Kind;
    let mut wire = v1::Refusal {
        leader,
        ..v1::Refusal::default()
    };
    let mut field = "";
    let kind = match refused {
        RequestError::NotLeader { .. } => Kind::NotLeader,
        RequestError::Overloaded { retry_after, .. } => {
            wire.retry_after_us = micros(*retry_after);
            Kind::Overloaded
        }
        RequestError::Unknown => Kind::Unknown,
        RequestError::Timeout => Kind::Timeout,
        RequestError::Rejected(rejected) => {
            field = rejected.field();
            rejection(rejected, &mut wire)
        }
    };
    // The error text begins with the name of the refused field. Remove the name, because it is sent separately.
    let message = refused.to_string();
    let message = message
        .strip_prefix(field)
        .and_then(|rest| rest.strip_prefix(": "))
        .unwrap_or(&message);
    v1::Refusal {
        kind: kind.into(),
        message: message.to_owned(),
        field: field.to_owned(),
        ..wire
    }
}

fn rejection(rejected: &CommandError, wire: &mut v1::Refusal) -> v1::refusal::Kind {
    use v1::refusal::Kind;
    match rejected {
        CommandError::NotFound { .. } | CommandError::NoSuchUser { .. } | CommandError::Missing { .. } => {
            Kind::NotFound
        }
        CommandError::Conflict { .. } | CommandError::Changed { .. } | CommandError::NameTaken => {
            Kind::Conflict
        }
        CommandError::Gap { expected } => {
            wire.expected_offset = *expected;
            Kind::Rejected
        }
        CommandError::Quota {
            have,
            limit,
            retry_at,
            retry_after,
            ..
        } => {
            (wire.have, wire.limit) = (*have, *limit);
            (wire.retry_at_us, wire.retry_after_us) = (time_out(*retry_at), micros(*retry_after));
            Kind::Quota
        }
        CommandError::Full {
            have,
            limit,
            retry_after,
            ..
        } => {
            (wire.have, wire.limit, wire.retry_after_us) = (*have, *limit, micros(*retry_after));
            Kind::Overloaded
        }
        _ => Kind::Rejected,
    }
}

fn time_out(time: Option<Time>) -> u64 {
    time.map_or(0, |time| time.0)
}

fn invalid(field: &'static str, why: &str) -> CommandError {
    CommandError::Invalid {
        field,
        why: why.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::event::Cause;
    use crate::query::TaskView;
    use crate::records::{ResultRecord, StoredOutput};
    use crate::types::JobId;
    use bytes::Bytes;

    fn request() -> v1::OpenRequest {
        v1::OpenRequest {
            spec: Some(v1::JobSpec::default()),
            ..v1::OpenRequest::default()
        }
    }

    #[test]
    fn what_is_missing_or_too_large_is_named() {
        assert_eq!(open(v1::OpenRequest::default()).unwrap_err().field(), "spec");
        let mut wire = request();
        wire.spec.as_mut().unwrap().priority = 256;
        assert_eq!(open(wire).unwrap_err().field(), "spec.priority");
        let mut wire = request();
        wire.spec.as_mut().unwrap().max_attempts = ATTEMPTS_MAX + 1;
        assert_eq!(open(wire).unwrap_err().field(), "spec.max_attempts");
        let wire = v1::OpenRequest {
            trace_id: vec![1; 15].into(),
            ..request()
        };
        let rejected = open(wire).unwrap_err();
        assert_eq!(
            rejected.to_string(),
            "trace_id: has 15 bytes; it must have 16, or be empty"
        );
    }

    #[test]
    fn the_last_failure_counts_with_those_before_it() {
        let view = TaskView {
            env: crate::types::EnvId(1),
            job: JobId(2),
            task: 3,
            state: crate::query::TaskState::Failed,
            assignment: None,
            attempts: 2,
            losses: 5,
            deaths: 1,
            not_before: None,
            arrived: Time(0),
            underway: None,
        };
        let counts = |cause| {
            let record = ResultRecord {
                worker: crate::types::WorkerId(8),
                fence: crate::types::Fence(9),
                cause,
                started: Time(1),
                ended: Time(2),
                recorded: Time(3),
                output: StoredOutput::Plain(Bytes::new()),
                version: Default::default(),
                steps: Default::default(),
            };
            let reply = task(&view, String::new(), Some(record), Vec::new());
            (reply.attempts, reply.losses, reply.deaths)
        };
        assert_eq!(counts(None), (2, 5, 1));
        assert_eq!(counts(Some(Cause::Recogniser)), (3, 5, 1));
        assert_eq!(counts(Some(Cause::WorkerLost)), (2, 6, 1));
        assert_eq!(counts(Some(Cause::Quarantined)), (3, 5, 2));
    }

    #[test]
    fn labels_come_in_sorted() {
        let label = |key: &str| v1::Label {
            key: key.into(),
            value: "v".into(),
        };
        let mut wire = request();
        wire.spec.as_mut().unwrap().labels = vec![label("b"), label("a")];
        let (open, trace) = open(wire).unwrap();
        assert_eq!(
            open.labels,
            [("a".to_owned(), "v".to_owned()), ("b".to_owned(), "v".to_owned())]
        );
        assert_eq!(trace, None);
    }

    #[test]
    fn refusals_say_the_field_once() {
        let gap = refusal(
            &RequestError::Rejected(CommandError::Gap { expected: 7 }),
            String::new(),
        );
        assert_eq!((gap.field.as_str(), gap.expected_offset), ("offset", 7));
        assert!(gap.message.starts_with("photos up to 7"), "{}", gap.message);
        let unknown = refusal(
            &RequestError::Rejected(CommandError::NotFound { what: "job", id: 3 }),
            String::new(),
        );
        assert_eq!(unknown.kind(), v1::refusal::Kind::NotFound);
        let busy = RequestError::Overloaded {
            what: "too much",
            retry_after: Duration::from_micros(5),
        };
        assert_eq!(refusal(&busy, String::new()).retry_after_us, 5);
        let full = CommandError::Full {
            field: "photos",
            what: "photos waiting",
            have: 7,
            more: 2,
            limit: 8,
            retry_after: Duration::from_micros(9),
        };
        let full = refusal(&full.into(), String::new());
        assert_eq!(
            (full.kind(), full.field.as_str()),
            (v1::refusal::Kind::Overloaded, "photos")
        );
        assert_eq!((full.have, full.limit, full.retry_after_us), (7, 8, 9));
    }

    #[test]
    fn an_opened_job_tells_its_outlook() {
        let outlook = Outlook {
            ahead: 3,
            expected_done: Some(Time(9)),
            by_own: Some((2, Some(Time(8)))),
            deadline: Time(8),
        };
        let wire = opened(&Opened {
            job: JobId(9),
            phase: Phase::Closed,
            next_offset: 3,
            trace: TraceId([7; 16]),
            repeated: true,
            placeable: false,
            outlook: Some(outlook),
        });
        let told = wire.outlook.unwrap();
        assert_eq!((told.ahead, told.expected_done_us, told.too_late), (3, 9, true));
        let told = outlook_out(outlook.for_tenant().unwrap());
        assert_eq!((told.ahead, told.expected_done_us, told.too_late), (2, 8, false));
        assert_eq!(
            (wire.job, wire.next_offset, wire.placeable, wire.repeated),
            (9, 3, false, true)
        );
        assert_eq!(wire.state(), v1::JobState::Closed);
    }
}
