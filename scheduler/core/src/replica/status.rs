//! What a replica says about itself, for people and metrics.

use std::fmt;

use raft::StateRole;

use super::{Refusals, Replica};
use crate::leader::WorkerStatus;
use crate::policy::Mode;
use crate::records::table::Digest;
use crate::types::{Index, ReplicaId, Term, Time};

/// A replica's status, for people.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The replica's role.
    pub role: RaftRole,
    /// True if the replica leads and has applied an entry of its own term.
    pub ready: bool,
    /// The current leader, as far as this replica knows.
    pub leader: Option<ReplicaId>,
    /// Current raft term.
    pub term: Term,
    /// Index of the last committed log entry.
    pub committed: Index,
    /// Index of the last applied log entry.
    pub applied: Index,
    /// Last index in the log.
    pub last: Index,
    /// First index in the log.
    pub first: Index,
    /// Digest of the state at `applied`.
    pub digest: Digest,
    /// What the cluster's clock showed at the last applied entry.
    pub now: Time,
    /// On a leader: wall clock minus cluster clock, in µs.
    pub clock_off: i64,
    /// On a leader: number of photos in recognisers, as workers last reported.
    pub running: u64,
    /// On a leader: number of results that workers still have to deliver, as last reported.
    pub spooled: u64,
    /// Requests that this server refused under overload since it started.
    pub refusals: Refusals,
    /// What this server last refused under overload, in words; empty if that was more than a few seconds ago.
    pub sheds: &'static str,
    /// True if the policy in force buys machines.
    pub is_buying: bool,
}

/// What a server is to its cluster at the moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RaftRole {
    /// The server was elected.
    Leader,
    /// The server is a voter that follows a leader or waits for one.
    #[default]
    Follower,
    /// The server asks for votes.
    Candidate,
    /// The server receives the log, but does not vote.
    Learner,
    /// The server is no longer a member.
    Removed,
}

impl RaftRole {
    /// The word on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            RaftRole::Leader => "leader",
            RaftRole::Follower => "follower",
            RaftRole::Candidate => "candidate",
            RaftRole::Learner => "learner",
            RaftRole::Removed => "removed",
        }
    }
}

impl fmt::Display for RaftRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl Replica {
    /// The recognisers of the last quotes, each with its resources. The market must price them too.
    pub fn quoted(&self) -> &[(String, crate::types::Resources)] {
        self.leader.as_ref().map_or(&[], |leader| &leader.quoted)
    }

    /// On a leader: the name of each worker that gets little or no work because of a fault, and the fault.
    pub fn unhealthy_workers(&self) -> impl Iterator<Item = (&str, String)> {
        self.state.workers.iter_live().filter_map(|(id, worker)| {
            let leader = self.leader.as_ref()?;
            let why = match leader.health.workers.of(id).and_then(|failures| failures.worst()) {
                Some((spec, count)) => {
                    let name = self.state.specs.get(spec)?.name();
                    format!(
                        "its last {count} photos of {name} failed, and such photos succeed on other workers"
                    )
                }
                None if leader.heard.get(&id)?.full => "its spool is full".to_owned(),
                None => return None,
            };
            Some((worker.join.name.as_str(), why))
        })
    }

    /// This replica's status, for people and metrics.
    pub fn status(&self) -> Status {
        let raft = &self.raft.raft;
        let leader = self.leader.as_ref();
        let sum = |of: fn(&WorkerStatus) -> u32| {
            leader.map_or(0, |l| l.heard.values().map(|h| u64::from(of(h))).sum())
        };
        Status {
            role: match raft.state {
                StateRole::Leader => RaftRole::Leader,
                StateRole::Follower if self.state.was_removed(self.config.id) => RaftRole::Removed,
                StateRole::Follower if !raft.promotable() => RaftRole::Learner,
                StateRole::Follower => RaftRole::Follower,
                StateRole::Candidate | StateRole::PreCandidate => RaftRole::Candidate,
            },
            ready: leader.is_some_and(|leader| leader.ready),
            leader: self.leader_id(),
            term: raft.term,
            committed: raft.raft_log.committed,
            applied: self.state.applied(),
            last: raft.raft_log.last_index(),
            first: raft.raft_log.store.first(),
            digest: self.state.digest(),
            now: self.state.now(),
            clock_off: leader.map_or(0, |leader| leader.clock.offset(self.now)),
            running: sum(|heard| heard.running),
            spooled: sum(|heard| heard.spooled),
            refusals: self.refusals,
            is_buying: self
                .state
                .control
                .stored()
                .is_some_and(|control| control.policy.mode == Mode::Act),
            sheds: self.refusals.recent(self.now.mono),
        }
    }
}
