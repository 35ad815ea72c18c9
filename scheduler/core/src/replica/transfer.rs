//! Transfer of leadership to another server: on an operator's request, before a graceful stop, when the leader is to be
//! removed, or when one of its ways out is broken.

use raft::StateRole;

use super::Replica;
use crate::leader::SelfTest;
use crate::limits::TRANSFER_TIMEOUT;
use crate::replica::{Answer, Output};
use crate::reply::{CommandError, RequestError};
use crate::state::cluster::members::Role;
use crate::types::{ReplicaId, RequestId, Time};

/// A transfer of leadership that is under way.
pub(super) struct Transfer {
    to: ReplicaId,
    /// When the transfer is given up, in µs since this replica started.
    until: u64,
    requests: Vec<RequestId>,
}

impl Replica {
    /// Handles an operator's request to transfer leadership.
    pub(super) fn request_transfer(
        &mut self,
        request_id: RequestId,
        to: Option<ReplicaId>,
        out: &mut Output,
    ) {
        if to == Some(self.config.id) {
            return self.answer(request_id, Ok(Answer::Leads(self.config.id)), out);
        }
        match self.transfer_to(to) {
            Ok(_) => {
                let transfer = self.transfer.as_mut().expect("just begun");
                transfer.requests.push(request_id);
            }
            Err(rejected) => self.answer(request_id, Err(rejected.into()), out),
        }
    }

    /// True if the request `request_id` waits for the outcome of the current transfer of leadership.
    pub(super) fn transfers_for(&self, request_id: RequestId) -> bool {
        self.transfer
            .as_ref()
            .is_some_and(|transfer| transfer.requests.contains(&request_id))
    }

    /// Hands leadership over, if this replica leads and another voter can take it.
    pub(super) fn resign(&mut self) {
        // If no server can take over, this one keeps leading.
        let _ = self.transfer_to(None);
    }

    pub(super) fn on_self_test(&mut self, server: ReplicaId, test: SelfTest) {
        if let Some(leader) = &mut self.leader {
            leader.health.servers.record(server, test.clone());
        }
        self.self_tests.insert(server, test);
    }

    /// Hands leadership to a follower that reaches what this leader does not.
    pub(super) fn hand_over_if_broken(&mut self, now: Time) {
        self.self_tests
            .retain(|server, _| !self.state.was_removed(*server));
        let alive = Vec::from_iter(
            self.self_tests
                .keys()
                .copied()
                .filter(|server| self.is_alive(*server)),
        );
        let Some(leader) = self.leader.as_mut().filter(|_| self.transfer.is_none()) else {
            return;
        };
        leader.health.servers.retain(&alive);
        for server in leader.health.servers.successors(now) {
            if self.transfer_to(Some(server)).is_ok() {
                return;
            }
        }
    }

    /// Begins a transfer of leadership to the voter `to`; `None`: to the live voter whose log is the most complete.
    pub(super) fn transfer_to(&mut self, to: Option<ReplicaId>) -> Result<ReplicaId, CommandError> {
        if let Some(under_way) = self.transfer.as_ref().filter(|t| to.is_none_or(|to| to == t.to)) {
            return Ok(under_way.to);
        }
        let to = match to {
            Some(id) => self.may_lead(id).map(|()| id)?,
            None => self.successor()?,
        };
        let until = self.elapsed + TRANSFER_TIMEOUT;
        let requests = self
            .transfer
            .take()
            .map(|before| before.requests)
            .unwrap_or_default();
        self.transfer = Some(Transfer { to, until, requests });
        self.raft.transfer_leader(to.0);
        Ok(to)
    }

    fn may_lead(&self, id: ReplicaId) -> Result<(), CommandError> {
        let field = "to";
        let role = self.state.members.get(id).map(|member| member.role);
        let why = match role {
            None => {
                return Err(CommandError::NotFound {
                    what: "server",
                    id: id.0,
                });
            }
            Some(Role::Learner) => format!("server {id} has no vote yet, so it cannot lead"),
            Some(Role::Leaving) => format!("server {id} is being removed, so it cannot lead"),
            Some(_) if !self.is_alive(id) => format!("server {id} is silent, so it cannot take over"),
            Some(_) => return Ok(()),
        };
        Err(CommandError::Invalid { field, why })
    }

    fn successor(&self) -> Result<ReplicaId, CommandError> {
        let matched = |id: ReplicaId| self.raft.raft.prs().get(id.0).map_or(0, |of| of.matched);
        let others = self.state.members.voters().incoming.into_iter();
        let fit = others.filter(|id| *id != self.config.id && self.may_lead(*id).is_ok());
        let best = fit.max_by_key(|id| (matched(*id), std::cmp::Reverse(*id)));
        best.ok_or_else(|| CommandError::Invalid {
            field: "to",
            why: "no other voter is alive, so nobody can take over".to_owned(),
        })
    }

    /// Ends a transfer of leadership once another leader is known or the transfer has timed out. Answers the requests
    /// that wait for its outcome.
    pub(super) fn watch_transfer(&mut self, out: &mut Output) {
        let Some(Transfer { to, until, .. }) = self.transfer else {
            return;
        };
        let leads = self.raft.raft.state == StateRole::Leader;
        let leader = self.leader_id().filter(|id| *id != self.config.id);
        let answer = match leader {
            Some(leader) => Ok(leader),
            None if self.elapsed <= until => {
                // raft aborts a transfer after one election timeout. That is too short if the target server's log was
                // behind, so start the transfer again.
                if leads && self.raft.raft.lead_transferee.is_none() {
                    self.raft.transfer_leader(to.0);
                }
                return;
            }
            None if leads => Err(RequestError::Rejected(CommandError::Invalid {
                field: "to",
                why: format!("server {to} did not take over in time; this server still leads"),
            })),
            None => Err(RequestError::Unknown),
        };
        for request_id in self
            .transfer
            .take()
            .map(|transfer| transfer.requests)
            .unwrap_or_default()
        {
            self.answer(request_id, answer.clone().map(Answer::Leads), out);
        }
    }
}
