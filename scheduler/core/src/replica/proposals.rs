//! The way of a command: it is queued ([`super::proposal_queue`]), proposed to raft, waits in the log
//! ([`super::unapplied`]), and its reply goes back to where it came from. Start with [`Replica::propose_waiting`].

use raft::StateRole;

use super::members::change_of;
use super::{Answer, Output, Replica, Shed, encode_entry, overload};
use crate::command::{Command, Entry};
use crate::limits::ENTRY_BYTES_MAX;
use crate::reply::{CommandError, Reply, RequestError};
use crate::types::{Caller, RequestId, TraceId};

/// One command that waits to be proposed for the log.
pub(super) struct Proposal {
    pub origin: Origin,
    pub by: Caller,
    pub trace: TraceId,
    pub command: Command,
    pub bytes: usize,
}

impl Proposal {
    pub fn new(origin: Origin, by: Caller, trace: TraceId, command: Command) -> Proposal {
        let bytes = command.bytes();
        Proposal {
            origin,
            by,
            trace,
            command,
            bytes,
        }
    }

    pub fn changes_members(&self) -> bool {
        use Command::*;
        matches!(
            self.command,
            MemberAdd { .. } | MemberPromote { .. } | MemberRemove { .. } | MembersSettle
        )
    }
}

/// Where a command came from, and so where its reply goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A client's question.
    Request(RequestId),
    /// A joining worker's question, and the cluster's version when it asked.
    Hello(RequestId, u16),
    /// A worker's report.
    Results,
    /// A plan that assigns tasks.
    Plan,
    /// A plan that buys, starts, stops or ends machines.
    Scale,
    /// One of the leader's own duties, such as an expired lease.
    Duty,
    /// The leader moves visits to disk.
    Retire,
    /// It brings visits back: for a deferred write, or so that they expire.
    Recall(Option<RequestId>),
}

impl Origin {
    pub fn request_id(self) -> Option<RequestId> {
        match self {
            Origin::Request(request_id) | Origin::Hello(request_id, _) => Some(request_id),
            _ => None,
        }
    }
}

impl Replica {
    /// Queues a command for a caller that waits, or refuses the request if this leader is overloaded.
    pub(super) fn propose_for(
        &mut self,
        origin: Origin,
        by: Caller,
        trace: TraceId,
        command: Command,
        out: &mut Output,
    ) {
        let max = self.config.limits.propose_bytes_waiting;
        self.propose_within(max, origin, by, trace, command, out);
    }

    /// Queues a command unless more than `max` bytes are waiting or requests wait too long. Returns true if it was
    /// queued.
    pub(super) fn propose_within(
        &mut self,
        max: usize,
        origin: Origin,
        by: Caller,
        trace: TraceId,
        command: Command,
        out: &mut Output,
    ) -> bool {
        let age = self.config.limits.overload_age;
        let overloaded = self.proposals.is_overloaded(origin, self.elapsed, max, age);
        if let (Some(what), Some(request_id)) = (overloaded, origin.request_id()) {
            self.refusals.record(self.now.mono, Shed::Proposals);
            self.answer_origin(origin, Err(overload(what, request_id, trace)), out);
            return false;
        }
        let proposal = Proposal::new(origin, by, trace, command);
        self.proposals.push(self.elapsed, proposal);
        true
    }

    /// Queues a command of the leader itself.
    pub(super) fn duty(&mut self, command: Command) {
        self.propose_own(Origin::Duty, command);
    }

    /// Queues a command in this server's name. Nobody waits for it, and overload does not refuse it.
    pub(super) fn propose_own(&mut self, origin: Origin, command: Command) {
        self.propose_as(origin, format!("server {}", self.config.id), command);
    }

    /// Like [`Self::propose_own`], in the name of `actor`.
    pub(super) fn propose_as(&mut self, origin: Origin, actor: String, command: Command) {
        let by = Caller {
            actor,
            ..Caller::default()
        };
        self.proposals.push(
            self.elapsed,
            Proposal::new(origin, by, TraceId::default(), command),
        );
    }

    /// Proposes waiting commands, up to a limit of bytes for one call.
    pub(super) fn propose_waiting(&mut self, out: &mut Output) {
        let mut bytes = 0;
        let max = self.config.limits.propose_bytes_per_handle;
        while let Some((since, proposal)) = self.proposals.pop(bytes, max) {
            if let Some(refused) = self.refusal_of(&proposal) {
                if matches!(refused, RequestError::Overloaded { .. }) {
                    self.refusals.record(self.now.mono, Shed::Proposals);
                }
                self.answer_origin(proposal.origin, Err(refused), out);
                continue;
            }
            let Some(leader) = &mut self.leader else { continue };
            let version = self.state.version();
            let mut at = leader.clock.stamp_entry(self.now, version);
            // The entry that ends an outage has the time at which it began, so that `apply` sees its length.
            if matches!(proposal.command, Command::AcceptClock { .. })
                && std::mem::take(&mut leader.ends_outage)
            {
                at = self.state.now();
            }
            let Proposal {
                origin,
                by,
                trace,
                command,
                bytes: estimate,
            } = proposal;
            let entry = Entry {
                version,
                at,
                by,
                trace,
                command,
            };
            assert!(
                entry.command.since() <= entry.version,
                "proposed above the cluster's version"
            );
            let data = encode_entry(&entry);
            if data.len() > ENTRY_BYTES_MAX {
                let limit = ENTRY_BYTES_MAX as u64;
                let rejected = CommandError::TooMany {
                    field: "request",
                    limit,
                    what: "bytes in one entry",
                };
                self.answer_origin(origin, Err(rejected.into()), out);
                continue;
            }
            let size = data.len();
            let proposed = match change_of(&entry.command, &self.state) {
                None => self.raft.propose(Vec::new(), data).map_err(|_| None),
                Some(change) => self.propose_change(&change, data),
            };
            if let Err(Some(rejected)) = proposed {
                self.answer_origin(origin, Err(rejected.into()), out);
                continue;
            }
            if proposed.is_err() {
                // Too much is uncommitted, or leadership is being transferred: put the command back.
                let Entry {
                    by, trace, command, ..
                } = entry;
                let proposal = Proposal {
                    origin,
                    by,
                    trace,
                    command,
                    bytes: estimate,
                };
                self.proposals.put_back(since, proposal);
                break;
            }
            let (index, term) = (self.raft.raft.raft_log.last_index(), self.raft.raft.term);
            self.unapplied.insert(index, term, origin, self.elapsed);
            self.requests.proposed(origin);
            self.track_proposed_job(index, &entry);
            bytes += size;
            if bytes > max {
                break;
            }
        }
    }

    /// Why a command must not be proposed; `None` if it may be.
    fn refusal_of(&self, proposal: &Proposal) -> Option<RequestError> {
        if self.leader.is_none() || self.raft.raft.state != StateRole::Leader {
            let leader = self.leader_id();
            return Some(RequestError::NotLeader { leader });
        }
        let request_id = proposal.origin.request_id()?;
        let Some(waits) = self.requests.remaining(request_id, self.now.mono) else {
            // The request has timed out, so nobody waits for the answer. Under overload, writing such requests to the
            // log would crowd out those whose callers still wait.
            return Some(RequestError::Timeout);
        };
        let is_client = matches!(proposal.origin, Origin::Request(_));
        let what = "entries take longer to be written than the request's time limit";
        (is_client && !self.unapplied.in_time(waits)).then(|| overload(what, request_id, proposal.trace))
    }

    /// Answers the question that a command came from, if it came from one.
    pub(super) fn answer_origin(
        &mut self,
        origin: Origin,
        reply: Result<Reply, RequestError>,
        out: &mut Output,
    ) {
        match (origin, reply) {
            // The join lacks what the newer version knows of a worker, so the agent must say hello again.
            (Origin::Hello(request_id, version), Ok(_)) if version != self.state.version() => {
                let leader = Some(self.config.id);
                self.answer(request_id, Err(RequestError::NotLeader { leader }), out)
            }
            (Origin::Hello(request_id, _), Ok(Reply::Joined { worker })) => {
                self.welcome(request_id, worker, out)
            }
            (Origin::Request(request_id) | Origin::Hello(request_id, _), reply) => {
                let reply = self.submit_ended(request_id, reply);
                let answer = reply.map(|reply| Answer::Applied {
                    placeable: self.placeable(&reply),
                    outlook: self.outlook_of(&reply),
                    reply,
                });
                self.answer(request_id, answer, out);
            }
            (Origin::Retire | Origin::Recall(_), _) => self.past.moved(origin),
            (Origin::Results | Origin::Plan | Origin::Scale | Origin::Duty, _) => {}
        }
    }

    /// For a job that was just opened: true if a live worker could run it. True for all other replies.
    fn placeable(&self, reply: &Reply) -> bool {
        let Reply::Opened { job, .. } = reply else {
            return true;
        };
        let mut workers = self.state.workers.iter_live();
        let job = self.state.jobs.get(*job);
        job.is_some_and(|(_, job)| workers.any(|(_, worker)| self.state.may_run(&worker.join, job.spec)))
    }
}
