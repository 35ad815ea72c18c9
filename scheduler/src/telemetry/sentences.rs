//! Says in a sentence what an event is, for the log: see [`sentence`].

use rebound_core::codec::ledger::{describe_fact, describe_pool};
use rebound_core::event::{Cause, Event, Fact};
use rebound_core::state::Closing;
use rebound_core::state::access::Purpose;
use rebound_core::types::ReplicaId;
use rebound_service::backend::role_of;

/// What happened, in words. The job, if there is one, is a field of the log line. Facts that the log gives with
/// fields of their own need no sentence.
pub(super) fn sentence(event: &Event) -> String {
    let photos = |first: &u64, count: &u64| format!("{count} photos from number {first} on");
    let instead =
        |of: &Option<ReplicaId>| of.map_or_else(String::new, |id| format!(", in place of server {id}"));
    match &event.fact {
        Fact::Restored { cluster, before } => {
            format!("cluster {cluster} was restored from a backup of {before}")
        }
        Fact::EnvironmentAllotted { name } => format!("the limits of environment {name} were changed"),
        Fact::EnvironmentSleeps { name, until } => match until {
            Some(until) => format!(
                "environment {name} sleeps until {}",
                rebound_pricer::feed::time_text(*until)
            ),
            None => format!("environment {name} is awake"),
        },
        Fact::Closing { stage } => match stage {
            Some(Closing::Holding) => "the cluster will soon sleep, so new photos wait",
            Some(Closing::Draining) => "the cluster will soon sleep, so all workers drain",
            Some(Closing::Ending) => "the cluster will soon sleep, so all machines end",
            None => "the cluster is awake",
        }
        .to_owned(),
        Fact::KeysForgotten { count } => format!("{count} idempotency keys have expired"),

        Fact::JobClosed { .. } => "the job takes no more photos".to_owned(),
        Fact::JobDeleted { tasks } => format!("the job was deleted with its {tasks} photos"),
        Fact::TasksQueued { first, count } => format!("{} were queued", photos(first, count)),
        Fact::TasksLate { first, count, late } => format!("{late} of {} are late", photos(first, count)),
        Fact::Dropped { first, count } => format!("{} were late, and dropped", photos(first, count)),
        Fact::RunAssigned {
            worker, first, count, ..
        } => {
            format!("{} were assigned to worker {worker}", photos(first, count))
        }
        Fact::RunReassigned {
            from,
            to,
            first,
            count,
            ..
        } => {
            format!("{} moved from worker {from} to worker {to}", photos(first, count))
        }
        Fact::PieceDropped {
            worker,
            first,
            count,
            why,
        } => {
            format!(
                "{} were not assigned to worker {worker}: {why}",
                photos(first, count)
            )
        }
        Fact::Recorded {
            worker,
            first,
            count,
            cause,
            ..
        } => {
            let outcome = cause.map_or("succeeded", describe_cause);
            format!("{} ended on worker {worker}: {outcome}", photos(first, count))
        }
        Fact::Refused {
            worker, first, count, ..
        } => {
            format!(
                "worker {worker} reported {} again, or too late",
                photos(first, count)
            )
        }
        Fact::Requeued {
            worker, task, cause, ..
        } => {
            format!(
                "photo {task} left worker {worker}, and waits again: {}",
                describe_cause(*cause)
            )
        }
        Fact::DocumentWritten { name, revision } => format!("revision {revision} of {name} was written"),
        Fact::DocumentSent { name, revision, .. } => {
            format!("the delivery of revision {revision} of {name} has ended")
        }

        Fact::MemberAdded { server, replaces } => {
            format!("server {server} was added as a learner{}", instead(replaces))
        }
        Fact::MemberMoved { server } => format!("server {server} has new addresses"),
        Fact::MemberMet { server, .. } => format!("server {server} has connected for the first time"),
        Fact::MemberPromoted { server, replaces } => {
            format!("server {server} becomes a voter{}", instead(replaces))
        }
        Fact::MemberLeaving { server } => format!("server {server} is being removed"),
        Fact::MemberRemoved { server } => format!("server {server} was removed"),
        Fact::MemberBuild { server, build } => format!("server {server} runs {build}"),
        Fact::MembersSettled { voters } => {
            let voters: Vec<String> = voters.iter().map(ToString::to_string).collect();
            format!("the voters are now the servers {}", voters.join(", "))
        }
        Fact::Upgraded { from, to } => format!("the cluster moved from version {from} to {to}"),

        Fact::UserSet { user, role } => format!("{user} has the role {}", role_of(*role).name()),
        Fact::UserRevoked { user } => format!("{user} was revoked"),
        Fact::SecretAdded { purpose } => match purpose {
            Purpose::Login(user) => format!("an invitation was made for {user}"),
            Purpose::Bearer(user) => format!("a token was made for {user}"),
            Purpose::Link(link) => format!("a sign-in link was made for {}", link.user),
            Purpose::Workers => "an invitation was made for workers".to_owned(),
        },
        Fact::SecretUsed { user } => format!("the token of {user} is in use"),
        Fact::Enrolled { subject } => format!("{subject} gets a certificate"),

        Fact::MachineKnown {
            machine,
            launch,
            pool,
        } => {
            format!(
                "launch {launch} gave machine {machine} in {}",
                describe_pool(pool)
            )
        }
        Fact::MachineRunning { machine, .. } => format!("machine {machine} runs"),
        Fact::MachineStopped { machine } => format!("machine {machine} has stopped"),
        Fact::MachineEnding { machine, why } => {
            format!(
                "machine {machine} ends: {}",
                rebound_core::codec::fleet::describe_end(*why)
            )
        }
        // The rest are decisions about machines. They have the words that commands show.
        fact => describe_fact(fact, event.at).unwrap_or_else(|| "the state has changed".to_owned()),
    }
}

/// A fixed name for each frequent event of a job, by which programs find its lines.
pub(super) fn kind(fact: &Fact) -> Option<&'static str> {
    Some(match fact {
        Fact::TasksQueued { .. } => "tasks_queued",
        Fact::TasksLate { .. } => "tasks_late",
        Fact::Dropped { .. } => "dropped",
        Fact::JobClosed { .. } => "job_closed",
        Fact::JobDeleted { .. } => "job_deleted",
        Fact::RunAssigned { .. } => "run_assigned",
        Fact::RunReassigned { .. } => "run_reassigned",
        Fact::PieceDropped { .. } => "piece_dropped",
        Fact::Recorded { .. } => "recorded",
        Fact::Refused { .. } => "refused",
        Fact::Requeued { .. } => "requeued",
        _ => return None,
    })
}

fn describe_cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Input => "the photo cannot be used",
        Cause::Fetch => "the photo could not be fetched",
        Cause::Crashed => "the recogniser crashed",
        Cause::Timeout => "the recogniser took too long",
        Cause::Recogniser => "the recogniser reported a failure",
        Cause::ResultTooLarge => "the result is too large",
        Cause::Released => "the worker handed the photo back",
        Cause::WorkerLost => "the worker was lost",
        Cause::Quarantined => "too many recognisers crashed or hung with the photo",
        Cause::TakenBack => "another worker finishes the photo sooner",
        Cause::Dropped => "the photo was late",
        Cause::Store => "the file store failed",
        Cause::Source => "the photo's source is down",
        Cause::Denied => "S3 refused the photo",
        Cause::Setup => "the worker could not get ready",
        Cause::Memory => "the recogniser ran out of memory",
    }
}

#[cfg(test)]
mod tests {
    use rebound_core::types::{EnvId, InstanceId, Time, TraceId};

    use super::*;

    fn said(fact: Fact) -> String {
        sentence(&Event {
            index: 1,
            at: Time(0),
            env: EnvId(0),
            job: None,
            trace: TraceId::default(),
            fact,
        })
    }

    #[test]
    fn events_are_sentences() {
        let (server, replaces) = (ReplicaId(4), Some(ReplicaId(2)));
        assert_eq!(
            said(Fact::MemberAdded { server, replaces }),
            "server 4 was added as a learner, in place of server 2"
        );
        let (machine, ends) = (InstanceId("i-07".into()), Time(120_000_000));
        assert_eq!(
            said(Fact::MachineNoticed { machine, ends }),
            "notice: the cloud takes i-07 back in 120 s"
        );
    }
}
