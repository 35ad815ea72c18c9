//! Applying a log entry produces events, such as a job's end. This module turns those events into metrics and log
//! lines. Start with [`events`].

use std::sync::LazyLock;

use metrics::counter;
use rebound_core::codec::fleet::describe_shortage;
use rebound_core::command::Sent;
use rebound_core::event::{Cause, Event, Fact, Verdict};
use rebound_core::state::Termination;
use rebound_core::state::visits::REPORT;
use rebound_service::backend::incidents::{self, Failure};

use super::sentences::{kind, sentence};

/// Updates the counters for events from applied log entries, such as a job's end; some events have no counter. The
/// leader also logs the events. Every server counts each event, so a sum over all servers counts it several times.
pub fn events(events: &[Event], leads: bool) {
    for event in events {
        count(&event.fact);
        if leads {
            log(event);
            if matches!(&event.fact, Fact::DocumentSent { sent, .. } if *sent != Sent::Delivered) {
                incidents::failed(Failure::Delivery);
            }
        }
    }
}

/// Shows the counters of rare events as 0. Prometheus sees no increase in a series that begins at 1.
pub(super) fn begin_at_zero() {
    for outcome in ["delivered", "given up"] {
        counter!("rebound_reports_sent_total", "outcome" => outcome).increment(0);
    }
    for how in ["ended", "reclaimed", "by_itself"] {
        counter!("rebound_machines_ended_total", "how" => how).increment(0);
    }
    for kind in ["full", "unavailable", "damaged", "sweep"] {
        counter!("rebound_file_failures_total", "kind" => kind).increment(0);
    }
}

fn count(fact: &Fact) {
    match fact {
        Fact::JobOpened { .. } => kept!(Counter, counter!("rebound_jobs_opened_total")).increment(1),
        Fact::TasksQueued { count, .. } => {
            kept!(Counter, counter!("rebound_tasks_queued_total")).increment(*count)
        }
        Fact::JobDone { .. } => {
            kept!(Counter, counter!("rebound_jobs_ended_total", "how" => "done")).increment(1)
        }
        Fact::JobCancelled { .. } => counter!("rebound_jobs_ended_total", "how" => "cancelled").increment(1),
        Fact::PartWritten { rows } => counter!("rebound_results_written_total").increment(*rows),
        Fact::JobResumed { .. } | Fact::JobDelivered => {}
        Fact::RunAssigned { count, .. } => {
            kept!(Counter, counter!("rebound_tasks_given_total")).increment(*count)
        }
        Fact::TasksLate { late, .. } => counter!("rebound_tasks_late_total").increment(*late),
        Fact::Dropped { count, .. } => counter!("rebound_tasks_dropped_total").increment(*count),
        Fact::RunReassigned { count, .. } => counter!("rebound_tasks_regiven_total").increment(*count),
        Fact::PieceDropped { .. } => kept!(Counter, counter!("rebound_pieces_dropped_total")).increment(1),
        Fact::Recorded {
            cause: None, count, ..
        } => kept!(
            Counter,
            counter!("rebound_results_recorded_total", "outcome" => "succeeded")
        )
        .increment(*count),
        Fact::Recorded {
            cause: Some(_),
            count,
            ..
        } => counter!("rebound_results_recorded_total", "outcome" => "failed").increment(*count),
        Fact::Refused { verdict, count, .. } => {
            counter!("rebound_results_refused_total", "verdict" => verdict_name(*verdict)).increment(*count);
        }
        Fact::Requeued { cause, .. } => {
            counter!("rebound_tasks_requeued_total", "cause" => cause_name(*cause)).increment(1);
        }
        Fact::DocumentWritten { name, .. } if name.starts_with(REPORT) => {
            counter!("rebound_reports_written_total").increment(1);
        }
        Fact::DocumentWritten { .. } => {}
        Fact::DocumentSent { name, .. } if name.starts_with("daily/") => {}
        Fact::DocumentSent { sent, .. } => {
            let outcome = if *sent == Sent::Delivered {
                "delivered"
            } else {
                "given up"
            };
            counter!("rebound_reports_sent_total", "outcome" => outcome).increment(1);
        }
        Fact::WorkerJoined { .. } => counter!("rebound_workers_joined_total").increment(1),
        Fact::WorkerLost { .. } => counter!("rebound_workers_ended_total", "how" => "lost").increment(1),
        Fact::WorkerLeft { .. } => counter!("rebound_workers_ended_total", "how" => "left").increment(1),
        Fact::JobDeleted { .. } => counter!("rebound_jobs_deleted_total").increment(1),
        Fact::KeysForgotten { count } => counter!("rebound_keys_forgotten_total").increment(*count),
        Fact::Launched { count, .. } => {
            counter!("rebound_launches_total").increment(1);
            counter!("rebound_machines_wanted_total").increment(u64::from(*count));
        }
        Fact::MachineKnown { .. } => counter!("rebound_machines_started_total").increment(1),
        Fact::MachineGone { how, paid, .. } => {
            let how = match how {
                Termination::Ended => "ended",
                Termination::Reclaimed => "reclaimed",
                Termination::ByItself => "by_itself",
            };
            counter!("rebound_machines_ended_total", "how" => how).increment(1);
            counter!("rebound_machines_paid_microusd_total").increment(*paid);
        }
        Fact::Enrolled { .. } => counter!("rebound_certificates_total").increment(1),
        Fact::SpareStarting { .. } => counter!("rebound_spares_total", "what" => "started").increment(1),
        Fact::SpareStopping { .. } => counter!("rebound_spares_total", "what" => "stopped").increment(1),
        Fact::Began { .. }
        | Fact::MachineStopped { .. }
        | Fact::LaunchDropped { .. }
        | Fact::LaunchSettled { .. }
        | Fact::MachineRunning { .. }
        | Fact::MachineNoticed { .. }
        | Fact::MachineEnding { .. }
        | Fact::PoolDear { .. }
        | Fact::PoolClosed { .. }
        | Fact::PoolBanned { .. }
        | Fact::PolicyChanged { .. }
        | Fact::Frozen { .. }
        | Fact::MachineLetGo { .. }
        | Fact::Shadowed { .. }
        | Fact::Braked { .. }
        | Fact::Thawed
        | Fact::Short { .. }
        | Fact::JobClosed { .. }
        | Fact::WorkerDraining { .. }
        | Fact::WorkerResumed { .. }
        | Fact::ClockAccepted { .. }
        | Fact::SettingChanged { .. }
        | Fact::EnvironmentAllotted { .. }
        | Fact::EnvironmentSleeps { .. }
        | Fact::Closing { .. }
        | Fact::MemberAdded { .. }
        | Fact::MemberMoved { .. }
        | Fact::MemberMet { .. }
        | Fact::MemberPromoted { .. }
        | Fact::MemberLeaving { .. }
        | Fact::MemberRemoved { .. }
        | Fact::MembersSettled { .. }
        | Fact::Upgraded { .. }
        | Fact::MemberBuild { .. }
        | Fact::UserSet { .. }
        | Fact::UserRevoked { .. }
        | Fact::SecretAdded { .. }
        | Fact::SecretUsed { .. }
        | Fact::Version { .. }
        | Fact::Memory { .. }
        | Fact::Restored { .. } => {}
    }
}

/// Logs an event from an applied log entry. Frequent and minor events, such as those about single photos, are logged
/// only at debug level.
fn log(event: &Event) {
    let (index, trace) = (event.index, event.trace);
    let job = event.job.map_or(0, |job| job.0);
    match &event.fact {
        Fact::JobOpened { name } => tracing::info!(index, job, %trace, %name, "job opened"),
        Fact::JobDone { succeeded, failed } => {
            tracing::info!(index, job, %trace, succeeded, failed, "job done")
        }
        Fact::JobCancelled { unended } => tracing::info!(index, job, %trace, unended, "job cancelled"),
        Fact::JobResumed { unended } => tracing::info!(index, job, %trace, unended, "job resumed"),
        Fact::JobDelivered => tracing::info!(index, job, %trace, "all results are at the job's destination"),
        Fact::JobClosed { by_itself: true } => {
            tracing::warn!(index, job, %trace, "job was open too long: closed")
        }
        Fact::WorkerJoined { worker, name } => tracing::info!(index, %worker, %name, "worker joined"),
        Fact::WorkerLost { worker, tasks, why } => tracing::warn!(index, %worker, tasks, %why, "worker lost"),
        Fact::WorkerLeft { worker } => tracing::info!(index, %worker, "worker left"),
        Fact::WorkerDraining { worker } => tracing::info!(index, %worker, "worker draining"),
        Fact::WorkerResumed { worker } => tracing::info!(index, %worker, "worker resumed"),
        Fact::Began { cluster } => tracing::info!(index, %cluster, "cluster began"),
        Fact::ClockAccepted { by } => tracing::warn!(index, by_us = by, "clock set forward"),
        Fact::EnvironmentSleeps { .. } | Fact::Closing { .. } => {
            tracing::info!(index, change = sentence(event), "sleep changes")
        }
        Fact::Version { recogniser, change } => {
            tracing::info!(index, %recogniser, change, "a pushed version changes")
        }
        Fact::Memory { recogniser, mib } => {
            tracing::warn!(index, %recogniser, mib, "the memory for a recogniser's processes changes")
        }
        Fact::SettingChanged { name, value } => tracing::warn!(index, name, value, "setting changed"),
        Fact::MemberAdded { .. }
        | Fact::MemberMoved { .. }
        | Fact::MemberMet { .. }
        | Fact::MemberPromoted { .. }
        | Fact::MemberLeaving { .. }
        | Fact::MemberRemoved { .. }
        | Fact::MembersSettled { .. }
        | Fact::MemberBuild { .. }
        | Fact::Restored { .. }
        | Fact::Upgraded { .. } => tracing::info!(index, change = sentence(event), "members change"),
        Fact::UserSet { .. }
        | Fact::UserRevoked { .. }
        | Fact::SecretAdded { .. }
        | Fact::Enrolled { .. } => {
            tracing::info!(index, change = sentence(event), "access changes")
        }
        Fact::Launched { .. }
        | Fact::LaunchSettled { .. }
        | Fact::MachineKnown { .. }
        | Fact::SpareStarting { .. }
        | Fact::SpareStopping { .. }
        | Fact::MachineStopped { .. }
        | Fact::MachineNoticed { .. }
        | Fact::MachineLetGo { .. }
        | Fact::MachineEnding { .. }
        | Fact::MachineGone { .. }
        | Fact::PoolDear { .. }
        | Fact::PoolBanned { .. }
        | Fact::Shadowed { .. }
        | Fact::PolicyChanged { .. } => tracing::info!(index, change = sentence(event), "machines change"),
        Fact::LaunchDropped { .. }
        | Fact::PoolClosed { .. }
        | Fact::Frozen { .. }
        | Fact::Braked { .. }
        | Fact::Thawed => tracing::warn!(index, change = sentence(event), "buying changes"),
        Fact::Short { short: Some(short) } => tracing::error!(
            index,
            why = describe_shortage(short.why),
            missing = short.missing,
            due_us = short.due.0,
            not_before_us = short.not_before.map(|at| at.0),
            "photos will be late: no machine may be bought for them"
        ),
        Fact::Short { short: None } => tracing::info!(index, "photos are in time again"),
        _ => tracing::debug!(index, job, %trace, kind = kind(&event.fact), fact = sentence(event), "fact"),
    }
}

fn verdict_name(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Recorded => "recorded",
        Verdict::AlreadyRecorded => "already_recorded",
        Verdict::Stale => "stale",
    }
}

fn cause_name(cause: Cause) -> &'static str {
    match cause {
        Cause::Input => "input",
        Cause::Fetch => "fetch",
        Cause::Crashed => "crashed",
        Cause::Timeout => "timeout",
        Cause::Recogniser => "recogniser",
        Cause::ResultTooLarge => "result_too_large",
        Cause::Released => "released",
        Cause::WorkerLost => "worker_lost",
        Cause::Quarantined => "quarantined",
        Cause::TakenBack => "taken_back",
        Cause::Dropped => "dropped",
        Cause::Store => "store",
        Cause::Source => "source",
        Cause::Denied => "denied",
        Cause::Setup => "setup",
        Cause::Memory => "memory",
    }
}
