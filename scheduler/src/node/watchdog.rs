//! Logs each change of this server's role, and warns for as long as it cannot do its work: see [`Watchdog`].

use std::collections::BTreeMap;
use std::time::Duration;

use rebound_alarms::{Alarms, Reminder};
use rebound_core::codec::fleet::describe_brake;
use rebound_core::codec::health::explain_shortage;
use rebound_core::replica::{RaftRole, Replica, Status};
use rebound_core::state::{Member, Role};
use rebound_core::types::{Index, ReplicaId, Term};
use tokio::task::AbortHandle;
use tracing::{info, warn};

/// An election, a restart or a slow write that ends within this time is normal.
const BRIEF: Duration = Duration::from_secs(3);
/// For what has a line of its own when it begins.
const LOGGED_ALREADY: Duration = Duration::from_secs(30);
/// How long photos may wait without any worker. A machine needs time to start.
const WORKERS_START: Duration = Duration::from_secs(60);
/// Maximum number of unhealthy workers that get a warning each.
const WORKERS_NAMED_MAX: usize = 16;

/// Watches the replica for the log.
pub(super) struct Watchdog {
    role: Option<(RaftRole, Term, Option<ReplicaId>)>,
    /// The index of the last applied entry at the last check.
    applied: Index,
    alarms: Alarms,
    clock: Reminder,
    /// The task that repeats the warnings, also while the node waits for the disk.
    repeating: AbortHandle,
}

/// Something that keeps this server from its work.
#[derive(Debug)]
struct Fault {
    topic: String,
    /// How long the fault may last without a warning.
    grace: Duration,
    message: &'static str,
    cause: String,
}

fn fault(topic: impl Into<String>, grace: Duration, message: &'static str, cause: String) -> Fault {
    Fault {
        topic: topic.into(),
        grace,
        message,
        cause,
    }
}

impl Watchdog {
    /// Must be called within a tokio runtime.
    pub fn start() -> Watchdog {
        let alarms = Alarms::default();
        Watchdog {
            role: None,
            applied: 0,
            repeating: tokio::spawn(alarms.clone().repeat()).abort_handle(),
            alarms,
            clock: Reminder::default(),
        }
    }

    /// Logs the role, the term and the leader if one of them has changed.
    pub fn log_role(&mut self, status: &Status) {
        let Status {
            role, term, leader, ..
        } = *status;
        if self.role.replace((role, term, leader)) == Some((role, term, leader)) {
            return;
        }
        let message = match (role, leader) {
            (RaftRole::Leader, _) => "this server was elected leader",
            (RaftRole::Candidate, _) => "this server is a candidate: it asks for votes",
            (RaftRole::Follower, Some(_)) => "this server follows a leader",
            (RaftRole::Follower, None) => "this server is a follower that knows no leader",
            (RaftRole::Learner, _) => "this server is a learner: it gets the log, but does not vote",
            (RaftRole::Removed, _) => "this server was removed from its cluster",
        };
        info!(%role, term, leader = leader.map(|id| id.0), "{message}");
    }

    /// Raises the warnings that hold now, and ends the others. `unreached` says why servers are out of reach.
    pub fn check(
        &mut self,
        replica: &Replica,
        members: &BTreeMap<ReplicaId, Member>,
        unreached: &BTreeMap<ReplicaId, String>,
    ) {
        let status = replica.status();
        let is_voter = |member: &Member| member.role != Role::Learner;
        let voters = members.iter().filter(|(_, member)| is_voter(member));
        let voters: Vec<ReplicaId> = voters.map(|(id, _)| *id).collect();
        let mut faults = of_replication(&status, self.applied, &voters, unreached);
        self.applied = status.applied;
        if status.ready {
            faults.extend(of_leader(replica, &status));
        }
        self.alarms
            .retain(|topic| faults.iter().any(|fault| fault.topic == topic));
        for fault in &faults {
            self.alarms
                .raise_after(fault.grace, &fault.topic, fault.message, &fault.cause);
        }
    }

    /// Warns while the cluster's clock is too far from this leader's wall clock to follow it. `off`: wall clock minus
    /// cluster's clock, in µs.
    pub fn check_clock(&mut self, off: i64, off_max: u64) {
        if off.unsigned_abs() <= off_max {
            if self.clock.end() {
                info!("the warning about the cluster's clock has ended");
            }
        } else if self.clock.is_due() {
            warn!(
                behind_s = off / 1_000_000,
                "the cluster's clock is more than ten minutes off this server's: deadlines follow the cluster's clock; \
                 if the server's clock is right, run `rebound operator accept-clock`, else correct it"
            );
        }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.repeating.abort();
    }
}

/// What keeps entries from being committed or copied. `applied_before` is from the last check.
fn of_replication(
    status: &Status,
    applied_before: Index,
    voters: &[ReplicaId],
    unreached: &BTreeMap<ReplicaId, String>,
) -> Vec<Fault> {
    let cause = |(id, why): (&ReplicaId, &String)| format!("server {id}: {why}");
    let mut faults = Vec::new();
    for one in unreached {
        let message = "another server is out of reach";
        faults.push(fault(format!("server {}", one.0), BRIEF, message, cause(one)));
    }
    if status.leader.is_none() {
        let reached = voters.iter().filter(|id| !unreached.contains_key(id)).count();
        let count = format!("this server reaches {reached} of {} voters", voters.len());
        let causes: Vec<String> = [count].into_iter().chain(unreached.iter().map(cause)).collect();
        let message = if reached * 2 <= voters.len() && !voters.is_empty() {
            "no leader: there is no majority, so the cluster takes no work"
        } else {
            "no leader: this server has heard of none, and has won no election"
        };
        faults.push(fault("leader", BRIEF, message, causes.join("; ")));
    } else if status.applied == applied_before && status.applied < status.last {
        let (applied, last) = (status.applied, status.last);
        let cause = format!("entry {applied} of {last} is applied; a disk or the network may be too slow");
        faults.push(fault("log", BRIEF, "the log does not advance", cause));
    }
    faults
}

/// What keeps a leader from having photos done.
fn of_leader(replica: &Replica, status: &Status) -> Vec<Fault> {
    let state = replica.state();
    let mut faults = Vec::new();
    for (name, why) in replica.unhealthy_workers().take(WORKERS_NAMED_MAX) {
        let (topic, message) = (format!("worker {name}"), "a worker is unhealthy");
        let cause = format!("{topic}: {why}");
        faults.push(fault(topic, Duration::ZERO, message, cause));
    }
    let waiting = state.environments.waiting().saturating_sub(state.held_photos());
    if waiting > 0 && state.environments.assigned() == 0 {
        let workers = state.workers.live_count();
        let cause =
            format!("{waiting} photos wait, and {workers} workers are connected; see `rebound job explain`");
        faults.push(fault(
            "idle",
            WORKERS_START,
            "no worker takes the photos that wait",
            cause,
        ));
    }
    if !status.sheds.is_empty() {
        let message = "this server is overloaded, and refuses requests";
        faults.push(fault(
            "overload",
            Duration::ZERO,
            message,
            status.sheds.to_owned(),
        ));
    }
    let control = state.control.stored();
    if let Some((brake, _)) = control.and_then(|control| control.brake.as_ref()) {
        let message = "a brake stops all launches; `rebound scale thaw` releases it";
        faults.push(fault("brake", LOGGED_ALREADY, message, describe_brake(brake)));
    }
    if let Some(control) = control
        && let Some((shortage, _)) = control.shortage
    {
        let message = "photos will still be late: no machine may be bought for them";
        faults.push(fault(
            "shortage",
            LOGGED_ALREADY,
            message,
            explain_shortage(shortage.why, control),
        ));
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The warnings of server 1 of three, if it cannot reach these servers.
    fn warnings(status: &Status, unreached: &[u64]) -> Vec<String> {
        let unreached = unreached.iter().map(|id| (ReplicaId(*id), "refused".to_owned()));
        let faults = of_replication(status, 5, &[1, 2, 3].map(ReplicaId), &unreached.collect());
        let line = |fault: &Fault| format!("{} ({})", fault.message, fault.cause);
        faults.iter().map(line).collect()
    }

    #[test]
    fn a_lost_majority_is_told_from_a_lost_server_and_from_a_failed_election() {
        let following = Status {
            leader: Some(ReplicaId(2)),
            ..Status::default()
        };
        assert!(warnings(&following, &[]).is_empty());
        assert_eq!(
            warnings(&following, &[3]),
            ["another server is out of reach (server 3: refused)"]
        );
        let alone = warnings(&Status::default(), &[2, 3]);
        assert!(alone[2].contains("no majority"), "{alone:?}");
        assert!(alone[2].contains("1 of 3 voters; server 2: refused; server 3: refused"));
        let undecided = warnings(&Status::default(), &[3]);
        assert!(undecided[1].contains("has won no election"), "{undecided:?}");
    }

    #[test]
    fn entries_that_wait_are_a_fault_only_if_none_is_applied() {
        let at = |applied| Status {
            leader: Some(ReplicaId(1)),
            applied,
            last: 9,
            ..Status::default()
        };
        assert!(warnings(&at(5), &[])[0].starts_with("the log does not advance (entry 5 of 9"));
        assert!(warnings(&at(6), &[]).is_empty());
    }
}
