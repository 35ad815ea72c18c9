//! The servers of the cluster: their addresses, their roles, and the data directory with which each first connected.
//! The configuration with which raft counts votes is derived from this table alone, so both change at the same entry.
//!
//! Only one server is added, replaced or removed at a time. Voters change through a joint configuration: until a later
//! entry ends it, each entry needs a majority of the old voters and a majority of the new ones. A new server's id is
//! greater than [`Meta::last_member`]. So an id up to that number that is not in the table is never used again: its
//! server was removed, or the id was skipped.
//!
//! [`Meta::last_member`]: crate::state::Meta::last_member

use serde::{Deserialize, Serialize};

use crate::event::Fact;
use crate::limits::MEMBERS_MAX;
use crate::records::key::Key as _;
use crate::records::table::Table;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, ReplicaId};

/// The role of a server in raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// The server receives the log and has no vote.
    Learner,
    /// The server is becoming a voter: it counts among the new voters only.
    Entering,
    /// The server votes.
    Voter,
    /// The server is being removed: it counts among the old voters only.
    Leaving,
}

/// The description of a new server: one with which a cluster begins (`--init`), or one that is added later.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founder {
    /// The server's id, not 0.
    pub id: ReplicaId,
    /// `host:port` where other servers reach this server.
    pub peer: String,
    /// `host:port` where clients and agents reach this server.
    pub client: String,
    /// A random number that identifies the server's data directory, drawn when the directory was created; 0: not known
    /// yet.
    pub incarnation: u64,
}

impl Founder {
    /// A server for simulations and tests, whose addresses are never dialled.
    pub fn named(id: ReplicaId) -> Founder {
        Founder {
            id,
            peer: format!("server-{id}:peer"),
            client: format!("server-{id}:client"),
            incarnation: 0,
        }
    }
}

/// A server of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// `host:port` where other servers reach this server.
    pub peer: String,
    /// `host:port` where clients and agents reach this server.
    pub client: String,
    /// The server's role in raft.
    pub role: Role,
    /// The data directory with which the server first connected ([`Founder::incarnation`]); 0: it has not connected
    /// yet. A server that comes with another directory is refused, because it may have forgotten a vote.
    pub incarnation: u64,
    /// The voter that is removed when this learner becomes a voter.
    pub replaces: Option<ReplicaId>,
}

/// The voters and learners, as raft's configuration. It is joint while `outgoing` is not empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voters {
    /// The voters; in a joint configuration the new ones.
    pub incoming: Vec<ReplicaId>,
    /// The old voters in a joint configuration; else empty.
    pub outgoing: Vec<ReplicaId>,
    /// Servers without a vote.
    pub learners: Vec<ReplicaId>,
}

impl Voters {
    /// True if `holds` is true for a majority of the voters. A joint configuration needs a majority of the old voters
    /// and a majority of the new ones.
    pub fn has_majority(&self, holds: impl Fn(ReplicaId) -> bool) -> bool {
        let mut sides = [&self.incoming, &self.outgoing].into_iter();
        sides.all(|side| side.is_empty() || 2 * side.iter().filter(|id| holds(**id)).count() > side.len())
    }
}

/// Why the other servers refuse a server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerRefusal {
    /// No server has this id any more: see [`State::was_removed`].
    #[error(
        "server {0} was removed from the cluster, or its id was skipped; stop it for good. A new server gets a new id: \
         `rebound operator add`"
    )]
    Removed(ReplicaId),
    /// The server's data directory is not the one with which it first connected.
    #[error(
        "server {id} lost its disk, or two servers run with this id: the cluster knows it with data directory \
         {known:016x}, not {said:016x}. It may have voted before, so it cannot come back under its id; remove it and \
         add it under a new one: `rebound operator add NEW --replace {id}`"
    )]
    OtherDisk {
        /// The id that the server claims.
        id: ReplicaId,
        /// The random id (incarnation) of the server's data directory that the cluster has recorded.
        known: u64,
        /// The random id (incarnation) of its data directory that the server reports now.
        said: u64,
    },
}

/// All servers of the cluster.
pub struct Members {
    pub(crate) table: Table<ReplicaId, Member>,
}

impl Members {
    pub(crate) fn new(number: u8) -> Self {
        Members {
            table: Table::new(number),
        }
    }

    /// The record of a server, if it is a member.
    pub fn get(&self, id: ReplicaId) -> Option<&Member> {
        self.table.get(&id)
    }

    /// All servers of the cluster, by id.
    pub fn iter(&self) -> impl Iterator<Item = (ReplicaId, &Member)> {
        self.table.iter().map(|(id, member)| (*id, member))
    }

    /// True if there are no servers: the cluster has not begun.
    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    pub(crate) fn remove(&mut self, id: ReplicaId) {
        self.table.remove(&id);
    }

    /// The cluster's voters and learners, as raft's configuration.
    pub fn voters(&self) -> Voters {
        let with = |roles: &[Role]| -> Vec<ReplicaId> {
            let of = self.iter().filter(|(_, member)| roles.contains(&member.role));
            of.map(|(id, _)| id).collect()
        };
        let joint = self.is_joint();
        Voters {
            incoming: with(&[Role::Voter, Role::Entering]),
            outgoing: if joint {
                with(&[Role::Voter, Role::Leaving])
            } else {
                Vec::new()
            },
            learners: with(&[Role::Learner]),
        }
    }

    /// True during a joint configuration, in which old and new voters must both agree.
    pub fn is_joint(&self) -> bool {
        self.iter()
            .any(|(_, member)| matches!(member.role, Role::Entering | Role::Leaving))
    }

    /// The change of members in progress, in words; `None` if there is none.
    pub fn change_in_progress(&self) -> Option<String> {
        let of = |role| {
            let of = self.iter().filter(|(_, member)| member.role == role);
            of.map(|(id, _)| id.to_string()).collect::<Vec<_>>()
        };
        let said = [
            (of(Role::Learner), "is being added"),
            (of(Role::Entering), "becomes a voter"),
            (of(Role::Leaving), "is being removed"),
        ];
        let said: Vec<String> = said
            .iter()
            .filter(|(ids, _)| !ids.is_empty())
            .map(|(ids, what)| format!("server {} {what}", ids.join(", ")))
            .collect();
        (!said.is_empty()).then(|| said.join(" and "))
    }

    fn check_no_change(&self) -> Result<(), CommandError> {
        match self.change_in_progress() {
            None => Ok(()),
            Some(what) => Err(invalid(
                "members",
                format!(
                    "{what}: one change at a time; wait for its end, or remove the server that is being added"
                ),
            )),
        }
    }

    /// Checks that no server but `except` has the addresses of `new`.
    fn check_addresses_free(&self, new: &Founder, except: Option<ReplicaId>) -> Result<(), CommandError> {
        for (id, member) in self.iter().filter(|(id, _)| Some(*id) != except) {
            let taken = [&member.peer, &member.client];
            for (field, address) in [("peer", &new.peer), ("client", &new.client)] {
                if taken.contains(&address) {
                    return Err(invalid(field, format!("{address} is server {id}'s already")));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn check(&self) {
        self.table.check();
        let voters = self.voters();
        assert!(self.is_empty() || !voters.incoming.is_empty(), "somebody votes");
        assert!(self.table.len() <= MEMBERS_MAX + 1);
        for (_, member) in self.iter() {
            assert!(member.role == Role::Learner || member.replaces.is_none());
        }
        let resting = voters.learners.is_empty() || voters.outgoing.is_empty();
        assert!(voters.learners.len() <= 1 && resting, "one change at a time");
    }
}

/// Checks whether the other servers may accept messages from server `id` with this data directory. `member`: the
/// server's record, if there is one. `last`: the greatest id that a server ever had.
pub fn admits(
    member: Option<&Member>,
    last: ReplicaId,
    id: ReplicaId,
    incarnation: u64,
) -> Result<(), PeerRefusal> {
    match member {
        Some(member) if member.incarnation != 0 && member.incarnation != incarnation => {
            Err(PeerRefusal::OtherDisk {
                id,
                known: member.incarnation,
                said: incarnation,
            })
        }
        None if id <= last => Err(PeerRefusal::Removed(id)),
        _ => Ok(()),
    }
}

impl State {
    /// Checks whether the other servers may accept messages from a server with this id and data directory. An id that
    /// this replica does not know yet passes: newer entries may have added it.
    pub fn admits(&self, id: ReplicaId, incarnation: u64) -> Result<(), PeerRefusal> {
        admits(self.members.get(id), self.meta().last_member, id, incarnation)
    }

    /// The key on disk of a server's member record. Simulations use it to look at a server's disk.
    pub fn member_key(id: ReplicaId) -> Vec<u8> {
        let mut key = vec![crate::state::number::MEMBERS];
        id.put(&mut key);
        key
    }

    /// True if no server has this id now or will ever have it: the id is not a member's, and is not above the greatest
    /// id so far. Its server was removed, or the id was skipped.
    pub fn was_removed(&self, id: ReplicaId) -> bool {
        id <= self.meta().last_member && self.members.get(id).is_none()
    }

    pub(crate) fn found(&mut self, context: &Context, founders: &[Founder]) {
        for founder in founders {
            let member = Member {
                peer: founder.peer.clone(),
                client: founder.client.clone(),
                role: Role::Voter,
                incarnation: founder.incarnation,
                replaces: None,
            };
            self.members.table.insert(founder.id, member);
        }
        let last = founders
            .iter()
            .map(|founder| founder.id)
            .max()
            .unwrap_or_default();
        self.meta_mut().last_member = last;
        self.members_changed(context);
    }

    fn members_changed(&mut self, context: &Context) {
        self.meta_mut().members_changed = context.index;
        self.forget_builds();
    }

    /// Whether a server may be added. The leader checks this before it proposes, and `apply` checks it again.
    pub fn may_add(&self, new: &Founder, replaces: Option<ReplicaId>) -> Result<(), CommandError> {
        self.members.check_no_change()?;
        if self.members.is_empty() {
            return Err(invalid("members", "the cluster has not begun".to_owned()));
        }
        let last = self.meta().last_member;
        if new.id <= last {
            let why = format!(
                "{} is not above {last}, the greatest id so far, and no id is used twice; take {} or more",
                new.id,
                last.0 + 1
            );
            return Err(invalid("server", why));
        }
        // The new server may reuse the addresses of the one that it replaces. They cannot be confused: the handshake
        // between servers names the id of the intended recipient.
        self.members.check_addresses_free(new, replaces)?;
        if let Some(old) = replaces {
            let role = self.members.get(old).map(|member| member.role);
            if role != Some(Role::Voter) {
                return Err(CommandError::NotFound {
                    what: "server",
                    id: old.0,
                });
            }
        }
        if self.members.table.len() - usize::from(replaces.is_some()) >= MEMBERS_MAX {
            return Err(CommandError::TooMany {
                field: "server",
                limit: MEMBERS_MAX as u64,
                what: "servers",
            });
        }
        Ok(())
    }

    /// Whether a server may be removed; `Ok(false)`: no server has this id any more.
    pub fn may_remove(&self, id: ReplicaId) -> Result<bool, CommandError> {
        let Some(member) = self.members.get(id) else {
            return if self.was_removed(id) && id.0 != 0 {
                Ok(false)
            } else {
                Err(CommandError::NotFound {
                    what: "server",
                    id: id.0,
                })
            };
        };
        if member.role == Role::Learner {
            return Ok(true);
        }
        self.members.check_no_change()?;
        if self.members.table.len() == 1 {
            let why = format!("{id} is the only server; a cluster has at least one");
            return Err(invalid("server", why));
        }
        Ok(true)
    }

    pub(crate) fn member_add(
        &mut self,
        context: &mut Context,
        new: &Founder,
        replaces: Option<ReplicaId>,
    ) -> Result<Reply, CommandError> {
        self.may_add(new, replaces)?;
        let member = Member {
            peer: new.peer.clone(),
            client: new.client.clone(),
            role: Role::Learner,
            incarnation: new.incarnation,
            replaces,
        };
        self.members.table.insert(new.id, member);
        self.meta_mut().last_member = new.id;
        self.members_changed(context);
        let server = new.id;
        context.emit(EnvId::default(), None, Fact::MemberAdded { server, replaces });
        Ok(Reply::Done)
    }

    pub(crate) fn member_met(
        &mut self,
        context: &mut Context,
        server: ReplicaId,
        incarnation: u64,
    ) -> Result<Reply, CommandError> {
        if let Err(stranger) = self.admits(server, incarnation) {
            return Err(invalid("incarnation", stranger.to_string()));
        }
        let not_found = CommandError::NotFound {
            what: "server",
            id: server.0,
        };
        let member = self.members.table.get_mut(&server).ok_or(not_found)?;
        if member.incarnation == 0 {
            member.incarnation = incarnation;
            self.members_changed(context);
            context.emit(EnvId::default(), None, Fact::MemberMet { server, incarnation });
        }
        Ok(Reply::Done)
    }

    /// Checks whether a server may get these addresses. `Ok(true)` means that it has them already.
    pub fn may_move(&self, to: &Founder) -> Result<bool, CommandError> {
        let member = self.members.get(to.id).ok_or(CommandError::NotFound {
            what: "server",
            id: to.id.0,
        })?;
        self.members.check_addresses_free(to, Some(to.id))?;
        Ok((&member.peer, &member.client) == (&to.peer, &to.client))
    }

    pub(crate) fn member_move(
        &mut self,
        context: &mut Context,
        server: ReplicaId,
        peer: &str,
        client: &str,
    ) -> Result<Reply, CommandError> {
        let to = Founder {
            id: server,
            peer: peer.to_owned(),
            client: client.to_owned(),
            incarnation: 0,
        };
        if !self.may_move(&to)?
            && let Some(member) = self.members.table.get_mut(&server)
        {
            (member.peer, member.client) = (to.peer, to.client);
            self.members_changed(context);
            context.emit(EnvId::default(), None, Fact::MemberMoved { server });
        }
        Ok(Reply::Done)
    }

    pub(crate) fn member_promote(
        &mut self,
        context: &mut Context,
        server: ReplicaId,
    ) -> Result<Reply, CommandError> {
        let learner = self.members.get(server).filter(|m| m.role == Role::Learner);
        let Some(replaces) = learner.map(|member| member.replaces) else {
            return Err(CommandError::NotFound {
                what: "learner",
                id: server.0,
            });
        };
        let joint = self.members.is_joint();
        if joint || learner.is_some_and(|member| member.incarnation == 0) {
            let why = format!("{server} cannot become a voter now");
            return Err(invalid("server", why));
        }
        self.set_role(server, Role::Entering);
        if let Some(old) = replaces.filter(|old| self.members.get(*old).is_some()) {
            self.set_role(old, Role::Leaving);
        }
        self.members_changed(context);
        context.emit(EnvId::default(), None, Fact::MemberPromoted { server, replaces });
        Ok(Reply::Done)
    }

    fn set_role(&mut self, server: ReplicaId, role: Role) {
        let member = self.members.table.get_mut(&server).expect("just found");
        (member.role, member.replaces) = (role, None);
    }

    pub(crate) fn member_remove(
        &mut self,
        context: &mut Context,
        server: ReplicaId,
    ) -> Result<Reply, CommandError> {
        if !self.may_remove(server)? {
            return Ok(Reply::Done);
        }
        let is_learner = self.members.get(server).map(|member| member.role) == Some(Role::Learner);
        if is_learner {
            self.members.table.remove(&server);
            context.emit(EnvId::default(), None, Fact::MemberRemoved { server });
        } else {
            self.set_role(server, Role::Leaving);
            context.emit(EnvId::default(), None, Fact::MemberLeaving { server });
        }
        self.members_changed(context);
        Ok(Reply::Done)
    }

    pub(crate) fn members_settle(&mut self, context: &mut Context) -> Result<Reply, CommandError> {
        if !self.members.is_joint() {
            return Err(invalid("members", "no change is under way".to_owned()));
        }
        let roles: Vec<(ReplicaId, Role)> = self.members.iter().map(|(id, m)| (id, m.role)).collect();
        for (server, role) in roles {
            match role {
                Role::Entering => self.set_role(server, Role::Voter),
                Role::Leaving => {
                    self.members.table.remove(&server);
                    context.emit(EnvId::default(), None, Fact::MemberRemoved { server });
                }
                Role::Learner | Role::Voter => {}
            }
        }
        self.members_changed(context);
        let voters = self.members.voters().incoming;
        context.emit(EnvId::default(), None, Fact::MembersSettled { voters });
        Ok(Reply::Done)
    }
}

fn invalid(field: &'static str, why: String) -> CommandError {
    CommandError::Invalid { field, why }
}
