//! Bounds the age of a server's state, for reads that any server answers from what it has applied.
//!
//! The time at which a message arrives says little about when it was sent: it may have been delayed, above all if the
//! receiver was paused. So heartbeats and their answers carry a reading of the sender's clock, and return the last
//! reading that the sender received from the other side. A server that gets its own reading back knows that the other
//! side sent its message after that time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::Replica;
use crate::limits::STAMPS_MAX;
use crate::types::{Index, Mono, ReplicaId, Term};

/// Tracks how stale this replica's state may be: when it had last applied all that a leader reported as committed.
#[derive(Default)]
pub(super) struct AgeBound {
    /// A commit index that a leader reported and that is not applied here yet, and a lower bound for the time of that
    /// report.
    heard: Option<(Index, Mono)>,
    /// A lower bound for the time at which a leader reported a commit index that is now applied here.
    at: Option<Mono>,
    /// For each other server that answered while this server led: a lower bound for the time at which it sent its last
    /// answer.
    voices: BTreeMap<ReplicaId, Mono>,
    /// For each follower: the last clock reading that this leader received from it.
    clocks: BTreeMap<ReplicaId, u64>,
    /// The last leader from which this server heard, with the leader's term and its clock reading.
    leader: Option<(ReplicaId, Term, u64)>,
    /// The clock readings that this server has sent to leaders, oldest first. Leaders echo them back. An echoed reading
    /// that is not in this list is ignored: it is too old, or an earlier process of this server sent it.
    sent: VecDeque<u64>,
}

impl AgeBound {
    fn observe(&mut self, commit: Index, now: Mono) {
        // Keep the oldest commit index that is not applied yet. Under load, the newest one is always ahead of the
        // applied index, so waiting for it would never end.
        self.heard.get_or_insert((commit, now));
    }

    fn applied(&mut self, applied: Index) {
        if let Some((_, at)) = self.heard.take_if(|(commit, _)| *commit <= applied) {
            self.at = self.at.max(Some(at));
        }
    }

    fn record_sent(&mut self, clock: u64) {
        if self.sent.back() == Some(&clock) {
            return;
        }
        if self.sent.len() >= STAMPS_MAX {
            self.sent.pop_front();
        }
        self.sent.push_back(clock);
    }

    /// True if `sent` has this clock reading. Forgets the older ones.
    fn was_sent(&mut self, clock: u64) -> bool {
        let Ok(at) = self.sent.binary_search(&clock) else {
            return false;
        };
        self.sent.drain(..at);
        true
    }
}

impl Replica {
    /// Adds the leader's commit index and both servers' clock readings to a heartbeat, in fields that raft leaves
    /// empty. raft caps its own commit field at what the receiver is known to have, so a lagging follower that relied
    /// on that field would wrongly consider itself up to date.
    pub(super) fn stamp_heartbeat(&self, heartbeat: &mut Message) {
        let heard = self.freshness.clocks.get(&ReplicaId(heartbeat.to));
        heartbeat.reject_hint = self.raft.raft.raft_log.committed;
        (heartbeat.log_term, heartbeat.index) = (self.stamp(), heard.copied().unwrap_or(0));
    }

    /// Adds the clock readings of both servers to a follower's answer to a heartbeat.
    pub(super) fn stamp_answer(&mut self, answer: &mut Message) {
        let to = (ReplicaId(answer.to), answer.term);
        let heard = self.freshness.leader.filter(|(id, term, _)| (*id, *term) == to);
        let clock = self.stamp();
        self.freshness.record_sent(clock);
        (answer.log_term, answer.index) = (clock, heard.map_or(0, |(_, _, clock)| clock));
    }

    /// A reading of this server's clock, which other servers echo back. Never 0, which marks builds that send no
    /// readings.
    fn stamp(&self) -> u64 {
        self.now.mono.0.max(1)
    }

    /// Notes the clock readings in a message that raft accepted. Only heartbeats and their answers carry them.
    pub(super) fn observe_clock(&mut self, readings: &ClockReadings) {
        let raft = &self.raft.raft;
        if raft.term != readings.term {
            return;
        }
        match readings.kind {
            MessageType::MsgHeartbeat
                if raft.state == StateRole::Follower && raft.leader_id == readings.from =>
            {
                self.observe_leader(readings);
            }
            MessageType::MsgHeartbeatResponse if raft.state == StateRole::Leader => {
                self.observe_follower(readings)
            }
            _ => {}
        }
    }

    fn observe_leader(&mut self, readings: &ClockReadings) {
        let heard = match readings.clock {
            0 => Some(self.now.mono),
            clock => {
                self.freshness.leader = Some((ReplicaId(readings.from), readings.term, clock));
                self.freshness
                    .was_sent(readings.back)
                    .then_some(Mono(readings.back))
            }
        };
        if let Some(at) = heard {
            self.freshness.observe(readings.commit, at);
            self.freshness.applied(self.state.applied());
        }
    }

    fn observe_follower(&mut self, readings: &ClockReadings) {
        let from = ReplicaId(readings.from);
        if self.raft.raft.prs().get(readings.from).is_none() {
            return;
        }
        let spoke = match readings.clock {
            0 => self.now.mono,
            clock => {
                self.freshness.clocks.insert(from, clock);
                // If the follower's answer echoes none of this leader's clock readings, it is unknown when the answer
                // was sent.
                if readings.back == 0 {
                    return;
                }
                Mono(readings.back).min(self.now.mono)
            }
        };
        let voice = self.freshness.voices.entry(from).or_insert(spoke);
        *voice = spoke.max(*voice);
    }

    /// The latest time T such that a majority of the voters is known to have acknowledged this leader at or after T. No
    /// newer leader can have been elected before T.
    fn heard_majority(&self) -> Option<Mono> {
        let voters = self.state.members.voters();
        let of = |voters: &[ReplicaId]| {
            let voice = |id: &ReplicaId| {
                if *id == self.config.id {
                    Some(self.now.mono)
                } else {
                    self.freshness.voices.get(id).copied()
                }
            };
            let mut heard: Vec<Mono> = voters.iter().filter_map(voice).collect();
            heard.sort_unstable();
            heard.iter().rev().nth(voters.len() / 2).copied()
        };
        let incoming = of(&voters.incoming)?;
        if voters.outgoing.is_empty() {
            Some(incoming)
        } else {
            Some(incoming.min(of(&voters.outgoing)?))
        }
    }

    /// Updates the bound on the state's age after entries were applied. A leader with a slow disk may know of committed
    /// entries that it has not applied yet. Until it applies them, its state ages like that of a lagging follower.
    pub(super) fn freshen(&mut self) {
        if self.is_ready()
            && let Some(at) = self.heard_majority()
        {
            self.freshness.observe(self.raft.raft.raft_log.committed, at);
        }
        self.freshness.applied(self.state.applied());
    }

    /// An upper bound for the age of the applied state; `None` if this replica has learnt no bound since its
    /// start. On a follower, the age counts from the earliest time at which the leader can have reported a commit index
    /// that is applied here. On a ready leader that has applied everything, it counts from the time since which a
    /// majority of the voters is known to have answered it.
    pub fn age(&self) -> Option<Duration> {
        let has_all = self.state.applied() >= self.raft.raft.raft_log.committed;
        let at = if self.is_ready() && has_all {
            self.heard_majority()?
        } else {
            self.freshness.at?
        };
        Some(Duration::from_micros(self.now.mono.0.saturating_sub(at.0)))
    }
}

/// What [`Replica::observe_clock`] needs from a message that raft is about to consume.
pub(super) struct ClockReadings {
    kind: MessageType,
    from: u64,
    term: u64,
    commit: Index,
    /// A reading of the sender's clock; 0 if its build sends none.
    clock: u64,
    /// The reading of the receiver's clock that the sender last received; 0 if none.
    back: u64,
}

impl ClockReadings {
    pub fn of(message: &Message) -> ClockReadings {
        ClockReadings {
            kind: message.get_msg_type(),
            from: message.from,
            term: message.term,
            commit: message.reject_hint,
            clock: message.log_term,
            back: message.index,
        }
    }
}
