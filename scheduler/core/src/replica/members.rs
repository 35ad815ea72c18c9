//! Changes of the cluster's membership: requests, the leader's own steps, and how raft is informed. A change is a raft
//! configuration change entry, whose `context` field carries our command. So the state and raft change at the same
//! index.

use std::time::Duration;

use protobuf::Message as _;
use raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState, Entry as RaftEntry,
    EntryType,
};
use raft::{Error as RaftError, StateRole};

use super::Replica;
use crate::command::Command;
use crate::limits::*;
use crate::query::{MemberView, MembersView, Replication};
use crate::reply::{CommandError, RequestError};
use crate::request::Request;
use crate::state::State;
use crate::state::cluster::members::{Founder, Member, Role, Voters};
use crate::types::*;
use crate::version::{Build, MOVE};

/// The data directories of at most this many servers are remembered, including servers that are not members.
const MET_MAX: usize = 4 * MEMBERS_MAX;

/// The membership changes to report to raft after an entry, and the voters and learners that raft must then have.
pub(super) struct ConfStep {
    changes: Vec<ConfChangeV2>,
    then: Voters,
}

/// Converts voters to raft's form.
pub(super) fn conf_state(voters: &Voters) -> ConfState {
    let ids = |ids: &[ReplicaId]| ids.iter().map(|id| id.0).collect();
    ConfState {
        voters: ids(&voters.incoming),
        voters_outgoing: ids(&voters.outgoing),
        learners: ids(&voters.learners),
        ..ConfState::default()
    }
}

/// Converts raft's form to voters, sorted since raft keeps no order.
pub(super) fn voters_of(conf: &ConfState) -> Voters {
    let ids = |ids: &[u64]| {
        let mut ids: Vec<ReplicaId> = ids.iter().copied().map(ReplicaId).collect();
        ids.sort_unstable();
        ids
    };
    Voters {
        incoming: ids(&conf.voters),
        outgoing: ids(&conf.voters_outgoing),
        learners: ids(&conf.learners),
    }
}

/// The bytes of our own command in an entry of raft's log.
pub(super) fn content(entry: &RaftEntry) -> &bytes::Bytes {
    match entry.get_entry_type() {
        EntryType::EntryNormal => &entry.data,
        _ => &entry.context,
    }
}

/// The change for raft that this command's entry must carry; `None` if the command changes neither voters nor learners.
pub(super) fn change_of(command: &Command, state: &State) -> Option<ConfChangeV2> {
    use ConfChangeType::*;
    let role = |id: ReplicaId| state.members.get(id).map(|member| member.role);
    let (steps, joint) = match command {
        Command::MemberAdd { new, .. } => (vec![(new.id, AddLearnerNode)], false),
        Command::MemberPromote { server } => {
            let goes = state.members.get(*server).and_then(|member| member.replaces);
            let goes = goes.filter(|old| role(*old).is_some());
            let mut steps = vec![(*server, AddNode)];
            steps.extend(goes.map(|old| (old, RemoveNode)));
            (steps, true)
        }
        Command::MemberRemove { server } => {
            (vec![(*server, RemoveNode)], role(*server) != Some(Role::Learner))
        }
        Command::MembersSettle => (Vec::new(), false),
        _ => return None,
    };
    let mut change = ConfChangeV2::default();
    // Leave the joint configuration by an entry of our own. raft's automatic entry would carry no command.
    change.set_transition(if joint {
        ConfChangeTransition::Explicit
    } else {
        ConfChangeTransition::Auto
    });
    let one = |(id, kind): (ReplicaId, ConfChangeType)| ConfChangeSingle {
        node_id: id.0,
        change_type: kind,
        ..ConfChangeSingle::default()
    };
    change.set_changes(steps.into_iter().map(one).collect::<Vec<_>>().into());
    Some(change)
}

/// A change of one server, without a joint configuration.
fn simple(one: ConfChangeSingle) -> ConfChangeV2 {
    let mut change = ConfChangeV2::default();
    change.set_changes(vec![one].into());
    change
}

impl Replica {
    /// Records the data directory, build and wall clock that another server reported when it connected. If the server
    /// is not admitted, nothing is recorded, except that a member with a changed data directory is noted in
    /// `strangers`.
    pub(super) fn on_peer_hello(&mut self, id: ReplicaId, incarnation: u64, build: Build, wall: Time) {
        let admitted = self.state.admits(id, incarnation).is_ok();
        if !admitted {
            if self.state.members.get(id).is_some() {
                self.refused_peers.insert(id, (incarnation, self.elapsed));
            }
            return;
        }
        self.record_peer_build(id, build);
        self.record_peer_wall(id, wall);
        if self.met.len() < MET_MAX {
            self.met.entry(id).or_insert(incarnation);
        }
    }

    /// The incarnation of a server (the random number that identifies its data directory), as known here; 0 if unknown.
    fn incarnation_of(&self, id: ReplicaId) -> u64 {
        if id == self.config.id {
            self.config.incarnation
        } else {
            self.met.get(&id).copied().unwrap_or_default()
        }
    }

    /// The command that begins a new cluster.
    pub(super) fn begin_command(&self) -> Command {
        let founders = self.config.founders.iter().map(|founder| Founder {
            incarnation: self.incarnation_of(founder.id),
            ..founder.clone()
        });
        Command::Begin {
            cluster: self.config.cluster.clone(),
            cluster_version: self.first_version(),
            settings: Box::new(self.config.settings.clone()),
            founders: founders.collect(),
        }
    }

    /// Reports the applied membership changes to raft.
    pub(super) fn apply_conf_step(&mut self, steps: Vec<ConfStep>) {
        for step in steps {
            let mut now = ConfState::default();
            for change in &step.changes {
                let told = self.raft.apply_conf_change(change);
                now = told.expect("state has checked the change");
            }
            assert_eq!(voters_of(&now), step.then, "raft counts as state does");
            self.snapshots_out
                .retain(|to, _| self.raft.raft.prs().get(to.0).is_some());
        }
    }

    /// The step to report to raft after this entry was applied; `None` if membership did not change.
    pub(super) fn conf_step(&mut self, entry: &RaftEntry) -> Option<ConfStep> {
        let then = self.state.members.voters();
        let before = voters_of(self.raft.store().conf_state());
        if self.state.members.is_empty() || before == then {
            return None;
        }
        let mut changes = Vec::new();
        match entry.get_entry_type() {
            // This is the cluster's first entry, which names the founders. This server was added later and started with
            // no voters, so add the founders to raft one by one.
            EntryType::EntryNormal => {
                assert_eq!(
                    before,
                    Voters::default(),
                    "members change only by their own entries"
                );
                changes.extend(then.incoming.iter().map(|id| {
                    simple(ConfChangeSingle {
                        node_id: id.0,
                        ..ConfChangeSingle::default()
                    })
                }));
            }
            _ => {
                let change = ConfChangeV2::parse_from_carllerche_bytes(&entry.data);
                changes.push(change.expect("a change of members of our own is readable"));
            }
        }
        self.raft.mut_store().conf_state = conf_state(&then);
        Some(ConfStep { changes, then })
    }

    /// Proposes a membership change. `Err(None)`: raft takes no entry at the moment, so the command must wait.
    pub(super) fn propose_change(
        &mut self,
        change: &ConfChangeV2,
        data: Vec<u8>,
    ) -> Result<(), Option<CommandError>> {
        let joint = self.state.members.is_joint();
        if self.raft.raft.has_pending_conf() || joint != change.changes.is_empty() {
            let why = match self.state.members.change_in_progress() {
                Some(what) => format!("{what}: one change at a time; wait for its end"),
                None => "another change is on its way into the log; try again".to_owned(),
            };
            return Err(Some(invalid("members", why)));
        }
        match self.raft.propose_conf_change(data, change.clone()) {
            Ok(()) => {}
            Err(RaftError::ProposalDropped) => return Err(None),
            Err(error) => return Err(Some(invalid("members", error.to_string()))),
        }
        let last = self.raft.raft.raft_log.unstable_entries().last();
        let kind = last.map(RaftEntry::get_entry_type);
        assert_eq!(
            kind,
            Some(EntryType::EntryConfChangeV2),
            "raft took the change as one"
        );
        Ok(())
    }

    /// The leader's duties for membership, once a tick: notes which data directories new servers have, and continues
    /// the changes that were begun.
    pub(super) fn member_duties(&mut self) -> Vec<Command> {
        let mut commands = Vec::new();
        for (server, member) in self.state.members.iter() {
            let incarnation = self.incarnation_of(server);
            let leader = self.leader.as_mut().expect("only a leader has duties");
            if member.incarnation == 0 && incarnation != 0 && leader.meeting.insert(server) {
                commands.push(Command::MemberMet { server, incarnation });
            }
        }
        if self.raft.raft.has_pending_conf() || self.proposals.iter().any(|waiting| waiting.changes_members())
        {
            return commands;
        }
        let own = self.config.id;
        let own_role = self.state.members.get(own).map(|member| member.role);
        let ready = self.learner_to_promote();
        let replaced = ready.is_some_and(|learner| {
            self.state
                .members
                .get(learner)
                .is_some_and(|m| m.replaces == Some(own))
        });
        if own_role == Some(Role::Leaving) || replaced {
            // This leader is being removed or replaced. It hands over leadership, and the next leader finishes the
            // change.
            self.resign();
        } else if self.state.members.is_joint() {
            commands.push(Command::MembersSettle);
        } else if let Some(server) = ready {
            commands.push(Command::MemberPromote { server });
        }
        commands
    }

    /// A learner that can be promoted to voter: it has caught up, and a majority of the voters would be alive
    /// afterwards.
    fn learner_to_promote(&self) -> Option<ReplicaId> {
        let (id, member) = self
            .state
            .members
            .iter()
            .find(|(_, member)| member.role == Role::Learner)?;
        let matched = self.raft.raft.prs().get(id.0)?.matched;
        let near = matched + self.config.limits.caught_up >= self.raft.raft.raft_log.last_index()
            && matched >= self.state.meta().members_changed;
        let met = member.incarnation != 0 && self.is_alive(id);
        let replaces = member.replaces;
        (near && met && self.quorum_without(replaces, Some(id)).is_ok()).then_some(id)
    }

    /// True if a server is this leader, or spoke to it within the last [`MEMBER_SILENT`] µs.
    pub(super) fn is_alive(&self, id: ReplicaId) -> bool {
        let heard = |id| self.leader.as_ref()?.peers.get(&id).copied();
        id == self.config.id || heard(id).is_some_and(|at| self.elapsed.saturating_sub(at) <= MEMBER_SILENT)
    }

    /// True if this leader knows well enough which servers are silent to decide the request. Each server that matters
    /// for the request must have spoken to this leader, or the leader must have been ready for longer than
    /// [`MEMBER_SILENT`].
    pub(super) fn knows_who_is_silent(&self, request: &Request) -> bool {
        let voters_only = match request {
            Request::AddMember { .. }
            | Request::MoveMember(_)
            | Request::RemoveMember(_)
            | Request::Transfer(_) => true,
            Request::FinalizeUpgrade(_) => false,
            _ => return true,
        };
        let Some(leader) = &self.leader else { return false };
        let heard = |id: ReplicaId| id == self.config.id || leader.peers.contains_key(&id);
        let mut judged_by = self
            .state
            .members
            .iter()
            .filter(|(_, member)| !voters_only || matches!(member.role, Role::Voter | Role::Entering));
        self.elapsed.saturating_sub(leader.ready_at) > MEMBER_SILENT || judged_by.all(|(id, _)| heard(id))
    }

    /// Checks that a majority of the voters would be alive after a change of members. `goes` is the server that leaves.
    /// `comes` is the server that joins; it counts as alive.
    fn quorum_without(&self, goes: Option<ReplicaId>, comes: Option<ReplicaId>) -> Result<(), CommandError> {
        let mut voters = self.state.members.voters().incoming;
        voters.retain(|id| Some(*id) != goes);
        voters.extend(comes);
        let (count, needed) = (voters.len(), voters.len() / 2 + 1);
        let silent: Vec<String> = voters
            .iter()
            .filter(|id| !self.is_alive(**id) && Some(**id) != comes)
            .map(ToString::to_string)
            .collect();
        let alive = count - silent.len();
        if alive >= needed {
            return Ok(());
        }
        let why = format!(
            "{alive} of the {count} voters left would be alive and {needed} are needed; server {} is silent: start \
             it, or replace it first",
            silent.join(", ")
        );
        Err(invalid("server", why))
    }

    /// Handles the request to change the addresses of a server.
    pub(super) fn request_move(&self, to: Founder) -> Result<Option<Command>, CommandError> {
        self.must_run_at(MOVE, "the address of a server can change")?;
        has_addresses(&to)?;
        let is_there = self.state.may_move(&to)?;
        // A majority of the voters must be alive without the moved server, so that they can correct a wrong new
        // address.
        let voters = self.state.members.voters().incoming;
        let alive = voters
            .iter()
            .filter(|id| **id != to.id && self.is_alive(**id))
            .count();
        if voters.len() > 1 && voters.contains(&to.id) && alive <= voters.len() / 2 {
            let why = format!(
                "without server {}, {alive} of {} voters are alive, which is not a majority: start or add others first",
                to.id,
                voters.len()
            );
            return Err(invalid("server", why));
        }
        Ok((!is_there).then_some(Command::MemberMove {
            server: to.id,
            peer: to.peer,
            client: to.client,
        }))
    }

    /// Handles an operator's request to add a server.
    pub(super) fn request_add(
        &mut self,
        new: &Founder,
        replaces: Option<ReplicaId>,
    ) -> Result<Option<Command>, CommandError> {
        has_addresses(new)?;
        let same = |member: &Member| member.peer == new.peer && member.client == new.client;
        if let Some(member) = self.state.members.get(new.id).filter(|member| same(member)) {
            return self.is_same_addition(new.id, member, replaces).map(|()| None);
        }
        self.state.may_add(new, replaces)?;
        if self.state.members.voters().incoming.len() == 1 && replaces == Some(self.config.id) {
            // The only voter cannot be replaced: it must not lead its own removal, and no other server could.
            let why = format!(
                "server {} is the only voter; add {} first, and remove it when that one votes",
                self.config.id, new.id
            );
            return Err(invalid("replace", why));
        }
        self.quorum_without(replaces, Some(new.id))?;
        Ok(Some(Command::MemberAdd {
            new: new.clone(),
            replaces,
        }))
    }

    /// Answers a request to add a server that is already a member. An exact retry of the request that added it
    /// succeeds. A request is refused if `replaces` differs from that of the original request: otherwise the caller
    /// would wait for a replacement that never happens.
    fn is_same_addition(
        &self,
        id: ReplicaId,
        member: &Member,
        replaces: Option<ReplicaId>,
    ) -> Result<(), CommandError> {
        let goes = |old| match self.state.members.get(old) {
            Some(old) => old.role == Role::Leaving,
            None => self.state.was_removed(old),
        };
        let so = match member.role {
            Role::Learner => member.replaces == replaces,
            // A voter's record does not say which server it replaced. So only check that the named server is leaving or
            // was removed.
            _ => replaces.is_none_or(goes),
        };
        let instead = match (member.replaces, replaces) {
            _ if so => return Ok(()),
            (Some(old), _) => format!("in place of server {old}; remove {id} to undo that"),
            (None, old) => {
                let old = old.unwrap_or_default();
                format!("and not in place of server {old}; remove {old} by itself once {id} votes")
            }
        };
        Err(invalid(
            "replace",
            format!("server {id} was added before, {instead}"),
        ))
    }

    /// Handles an operator's request to remove a server.
    pub(super) fn request_remove(&mut self, server: ReplicaId) -> Result<Option<Command>, RequestError> {
        if !self.state.may_remove(server)? {
            return Ok(None);
        }
        let role = self.state.members.get(server).map(|member| member.role);
        if role != Some(Role::Learner) {
            self.quorum_without(Some(server), None)?;
        }
        if server == self.config.id {
            // Leadership goes to another server first: the caller repeats the request there.
            let heir = self.transfer_to(None)?;
            return Err(RequestError::NotLeader { leader: Some(heir) });
        }
        Ok(Some(Command::MemberRemove { server }))
    }

    /// Handles a starting server's request to confirm that it was added to the cluster. The server also reports which
    /// data directory it has.
    pub(super) fn request_join(
        &mut self,
        new: &Founder,
        build: &Build,
    ) -> Result<Option<Command>, CommandError> {
        let id = new.id;
        if let Err(refused) = build.versions.allow(self.state.version()) {
            return Err(invalid("version", refused.to_string()));
        }
        if let Err(stranger) = self.state.admits(id, new.incarnation) {
            return Err(invalid("server", stranger.to_string()));
        }
        let Some(member) = self.state.members.get(id) else {
            let why = format!(
                "{id} was not added to the cluster; first `rebound operator add {id} --peer {} --client {}`",
                new.peer, new.client
            );
            return Err(invalid("server", why));
        };
        if member.peer != new.peer {
            let why = format!(
                "server {id} was added with the address {}, and listens on {}; correct one of them",
                member.peer, new.peer
            );
            return Err(invalid("peer", why));
        }
        let known = member.incarnation == new.incarnation;
        let incarnation = new.incarnation;
        Ok((!known).then_some(Command::MemberMet {
            server: id,
            incarnation,
        }))
    }

    /// Ends the leadership of a server that was removed. Before that, it leads for another [`REMOVED_LEADS`] µs, so
    /// that the other servers learn of the removal.
    pub(super) fn leave_when_removed(&mut self) {
        let (own, elapsed) = (self.config.id, self.elapsed);
        let removed = self.state.was_removed(own);
        let Some(leader) = self.leader.as_mut().filter(|_| removed) else {
            return;
        };
        let since = *leader.removed_at.get_or_insert(elapsed);
        if elapsed.saturating_sub(since) > REMOVED_LEADS && self.raft.raft.state == StateRole::Leader {
            let term = self.raft.raft.term;
            self.raft.raft.become_follower(term, raft::INVALID_ID);
        }
    }
}

impl Replication for Replica {
    fn members(&self) -> MembersView {
        let leader = self.leader.as_ref();
        let ago = |at: &u64| Duration::from_micros(self.elapsed.saturating_sub(*at));
        let view = |(id, member): (ReplicaId, &Member)| {
            let heard = leader.and_then(|leader| leader.peers.get(&id));
            let stranger = self.refused_peers.get(&id);
            MemberView {
                id,
                member: member.clone(),
                leads: id == self.config.id,
                alive: self.is_alive(id),
                heard_ago: heard.map(ago),
                matched: self.raft.raft.prs().get(id.0).map_or(0, |of| of.matched),
                stranger: stranger.map(|(incarnation, at)| (*incarnation, ago(at))),
                build: self.build_view(id),
            }
        };
        MembersView {
            members: self.state.members.iter().map(view).collect(),
            last: self.raft.raft.raft_log.last_index(),
            version: self.state.version(),
        }
    }
}

fn has_addresses(server: &Founder) -> Result<(), CommandError> {
    for (field, address) in [("peer", &server.peer), ("client", &server.client)] {
        let is_short = (1..=ADDRESS_BYTES_MAX).contains(&address.len());
        if !is_short || !address.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(invalid(field, "must be host:port".to_owned()));
        }
    }
    Ok(())
}

fn invalid(field: &'static str, why: String) -> CommandError {
    CommandError::Invalid { field, why }
}
