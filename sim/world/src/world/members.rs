//! Changes of members: an operator adds, replaces and removes servers, including the leader, and replaces servers that
//! lost their disk. The operator sees only the member list, and repeats each request until the list shows the change.

use std::collections::BTreeSet;

use rebound_core::records::table::decode;
use rebound_core::replica::changes_members;
use rebound_core::replica::{Answer, Request};
use rebound_core::reply::RequestError;
use rebound_core::state::State;
use rebound_core::state::{Founder, Member, Role};
use rebound_core::types::*;
use rebound_sim::rng::Rng;

use super::backup::Backup;
use super::reports::Uploads;
use super::{Requester, SimEvent, World};
use crate::disk::Disk;
use crate::faults::FaultKind;
use crate::hosts::Server;

/// Time between two actions of the operator, in µs.
const POLL_INTERVAL: u64 = 2 * SECOND;
/// If a change of members has not begun within this time, in µs, the operator gives it up.
const TIMEOUT: u64 = 60 * SECOND;
/// Each time the operator acts while a change is under way: the chance that somebody asks for another change, in ppm.
const SECOND_PPM: u64 = 500_000;
/// Maximum number of voters at the same time.
const VOTERS_MAX: usize = 7;
/// Maximum number of servers in a run, including removed ones.
const EVER_MAX: usize = 40;
/// When a server restarts under its old id with an empty disk, this is added to its incarnation (the number that
/// identifies its disk).
const ANOTHER_DISK: u64 = 1_000;

/// The change of members that the operator wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MemberChange {
    Add { new: u64, replaces: Option<u64> },
    Remove { server: u64, led: bool },
}

/// What the operator remembers.
#[derive(Default)]
pub(super) struct Operator {
    change: Option<(MemberChange, u64)>,
    /// The server that the operator asked last.
    asks: u64,
    /// Every server that the operator ever asked to add, each paired with the server that it should replace, if any.
    added: BTreeSet<(u64, Option<u64>)>,
    /// The backup that the operator takes.
    pub(super) backup: Backup,
    /// The catalogues that the operator writes in two parts.
    pub(super) uploads: Uploads,
}

impl World {
    /// Ids of the servers that have been started and are not gone for good.
    pub(super) fn present(&self) -> Vec<u64> {
        let there = self.servers.iter().filter(|server| server.is_present());
        there.map(|server| server.id().0).collect()
    }

    /// The id of the server to try after the server `after`, in the order of ids.
    pub(super) fn next_server(&self, after: u64) -> u64 {
        let present = self.present();
        let next = present.iter().find(|id| **id > after).or(present.first());
        next.copied().unwrap_or(1)
    }

    /// The state of the server that has applied the most log entries. It contains only committed changes.
    pub(super) fn newest_state(&self) -> Option<&State> {
        let own = self.servers.iter().filter(|server| server.lost.is_none());
        let states = own.filter_map(|server| Some(server.replica.as_ref()?.state()));
        states.max_by_key(|state| state.applied())
    }

    fn role_of(&self, id: u64) -> Option<Role> {
        let state = self.newest_state()?;
        state.members.get(ReplicaId(id)).map(|member| member.role)
    }

    fn was_removed(&self, id: u64) -> bool {
        self.newest_state()
            .is_some_and(|state| state.was_removed(ReplicaId(id)))
    }

    fn voters(&self) -> Vec<u64> {
        let voters = self.newest_state().map(|state| state.members.voters().incoming);
        voters.unwrap_or_default().iter().map(|id| id.0).collect()
    }

    /// The id of a server that lost its disk and is still a member.
    fn lost_member(&self) -> Option<u64> {
        let counts = |server: &&Server| server.lost.is_some() && !self.was_removed(server.id().0);
        self.servers.iter().find(counts).map(|server| server.id().0)
    }

    /// The operator acts: it asks for the members, quotas, catalogue, users and policy that it wants, takes a backup,
    /// and finalizes the upgrade.
    pub(super) fn operate(&mut self) {
        self.start_added();
        self.check_member_change();
        if self.operator.change.is_none()
            && let Some(old) = self.lost_member()
            && self.role_of(old) == Some(Role::Voter)
        {
            self.plan_addition(Some(old));
        }
        self.set_quotas();
        self.maybe_write_catalogue();
        self.keeps_visits();
        self.change_access();
        self.set_policy();
        self.back_up();
        self.second_operator();
        match self.operator.change {
            Some(_) => self.request_member_change(),
            None => self.finalize(),
        }
        if !self.calm {
            let mut rng = Rng::new(self.command_rng.any());
            self.upload(&mut rng);
            self.record_roll(&mut rng);
            self.use_links(&mut rng);
            self.do_chore(&mut rng);
            self.push_versions(&mut rng);
        } else {
            self.mend_versions();
        }
        self.work_in_bulk(&mut self.command_rng.branch(&self.now.to_string()));
        self.schedule_after(POLL_INTERVAL, SimEvent::Operate);
    }

    /// Starts new servers once the member list shows them.
    fn start_added(&mut self) {
        let waits = |server: &&Server| server.absent && self.role_of(server.id().0).is_some();
        let added: Vec<u64> = self.servers.iter().filter(waits).map(|s| s.id().0).collect();
        for id in added {
            self.server(id).absent = false;
            self.start_server(id);
        }
    }

    /// Checks the progress of the change of members that the operator wants. The operator stops asking for a change
    /// once it is complete, or if it has not begun in time.
    fn check_member_change(&mut self) {
        let Some((aim, since)) = self.operator.change else {
            return;
        };
        let (done, begun, what) = match aim {
            MemberChange::Add { new, replaces } => {
                let votes = self.role_of(new) == Some(Role::Voter);
                let gone = replaces.is_none_or(|old| self.was_removed(old));
                let lost = replaces.is_some_and(|old| self.host(old).lost.is_some());
                let what = match (replaces, lost) {
                    (None, _) => "servers added",
                    (Some(_), false) => "servers replaced",
                    (Some(_), true) => "lost disks replaced",
                };
                (votes && gone, self.role_of(new).is_some(), what)
            }
            MemberChange::Remove { server, led } => {
                let what = if led { "leaders removed" } else { "servers removed" };
                let begun = self.role_of(server) == Some(Role::Leaving);
                (self.was_removed(server), begun, what)
            }
        };
        if done {
            self.count(what);
            self.count(FaultKind::Members.name());
        }
        if let MemberChange::Add {
            new,
            replaces: Some(old),
        } = aim
            && self.role_of(new) == Some(Role::Voter)
            && self.role_of(old) == Some(Role::Voter)
        {
            // The new server should get its vote in the same step in which the old server loses its vote. Both may be
            // voters only if an earlier request to add the new server took effect late. That request must have named a
            // different server to replace, or no server.
            let otherwise = |(one, of): &(u64, Option<u64>)| *one == new && *of != Some(old);
            if !self.operator.added.iter().any(otherwise) {
                let violation = format!("members: server {new} was added for server {old}, and both vote");
                self.checks.violated(violation);
            }
            self.count("servers added that were to replace");
            self.operator.change = Some((
                MemberChange::Remove {
                    server: old,
                    led: false,
                },
                self.now,
            ));
            return;
        }
        if done || !begun && self.now - since > TIMEOUT {
            self.operator.change = None;
        }
    }

    fn request_member_change(&mut self) {
        let Some((aim, _)) = self.operator.change else {
            return;
        };
        if let MemberChange::Add { new, replaces } = aim {
            self.operator.added.insert((new, replaces));
        }
        let request = match aim {
            MemberChange::Add { new, replaces } => Request::AddMember {
                new: Founder::named(ReplicaId(new)),
                replaces: replaces.map(ReplicaId),
            },
            MemberChange::Remove { server, .. } => Request::RemoveMember(ReplicaId(server)),
        };
        self.operator_request(request);
    }

    /// While a change of members is under way, somebody sometimes asks to remove a random voter.
    fn second_operator(&mut self) {
        let kind = FaultKind::Members;
        let under_way = |state: &State| state.members.change_in_progress().is_some();
        let voters = self.voters();
        let may = self.faults.of(kind).is_some() && !self.calm && voters.len() > self.least_voters();
        if may
            && self.newest_state().is_some_and(under_way)
            && self.fault_rng(kind).chance(SECOND_PPM)
            && let Some(id) = self.fault_rng(kind).pick(&voters).copied()
        {
            self.operator_request(Request::RemoveMember(ReplicaId(id)));
        }
    }

    /// Minimum number of voters that must remain. It is three if servers may lose their disks, so that a majority
    /// survives the loss of one disk.
    fn least_voters(&self) -> usize {
        if self.faults.of(FaultKind::LostDisk).is_some() {
            3
        } else {
            1
        }
    }

    pub(super) fn operator_request(&mut self, request: Request) {
        let server = self
            .leader()
            .unwrap_or_else(|| self.next_server(self.operator.asks));
        self.operator.asks = server;
        self.trace.operator(
            self.now,
            "asks",
            &(server, self.operator.change.map(|(aim, _)| aim)),
        );
        self.send_request(server, Requester::Operator, 0, POLL_INTERVAL, request);
    }

    /// Handles an answer to the operator: counts refusals, and continues the upload of a catalogue. The operator needs
    /// no other answers, because it reads the cluster's state again before it acts.
    pub(super) fn on_operator_reply(&mut self, answer: &Result<Answer, RequestError>) {
        self.trace.operator(self.now, "is told", answer);
        if let Ok(answer) = answer {
            self.part_written(answer);
        }
        if let Err(RequestError::Rejected(why)) = answer {
            let why = why.to_string();
            if why.contains("upgrade it first") {
                self.count("upgrades refused: an older build is there");
            } else if why.contains("is silent") {
                self.count("changes refused: a server is silent");
            } else if why.contains("one change at a time") {
                self.count("changes refused: another is under way");
            }
        }
    }

    fn plan_addition(&mut self, replaces: Option<u64>) {
        let last = self.newest_state().map_or(0, |state| state.meta().last_member.0);
        let new = last + 1;
        if new as usize > EVER_MAX || last < self.faults.load.servers {
            return;
        }
        while (self.servers.len() as u64) < new {
            let next = self.newcomer();
            self.servers.push(next);
        }
        self.operator.change = Some((MemberChange::Add { new, replaces }, self.now));
    }

    /// A new server's configuration: like the first server's, but without a list of founders, because the new server
    /// joins an existing cluster.
    fn newcomer(&mut self) -> Server {
        let id = self.count_servers() + 1;
        let mut config = self.servers[0].config.clone();
        config.id = ReplicaId(id);
        config.founders = Vec::new();
        config.incarnation = id;
        let mut server = Server::new(config, self.servers[0].clocks);
        server.clocks.ahead = 0;
        server.absent = true;
        self.draw_build(&mut server);
        server
    }

    /// Describes a change of members that is under way, or a lost server that is not yet replaced, if any.
    pub(super) fn members_unsettled(&self) -> Option<String> {
        let lost = self
            .lost_member()
            .map(|id| format!("server {id} lost its disk and is not replaced"));
        lost.or_else(|| self.newest_state()?.members.change_in_progress())
    }

    /// Lets the operator ask to add, remove or replace a server, often the leader. If servers may lose their disks, the
    /// operator keeps enough voters that a majority survives the loss of one disk.
    pub(super) fn change_members(&mut self) {
        let kind = FaultKind::Members;
        if self.operator.change.is_some() || self.lost_member().is_some() {
            return;
        }
        let voters = self.voters();
        let least = self.least_voters();
        let one = self.fault_rng(kind).pick(&voters).copied();
        let leader = self.leader().filter(|leader| voters.contains(leader));
        let server = if self.fault_rng(kind).chance(400_000) {
            leader.or(one)
        } else {
            one
        };
        let Some(server) = server else { return };
        let led = leader == Some(server);
        match self.fault_rng(kind).within(0, 2) {
            0 if voters.len() > least => {
                self.operator.change = Some((MemberChange::Remove { server, led }, self.now))
            }
            // Do not replace the only server: it would have no other server to hand leadership over to.
            1 if voters.len() > 1 => self.plan_addition(Some(server)),
            _ if voters.len() < VOTERS_MAX => self.plan_addition(None),
            _ => {}
        }
        if self.operator.change.is_some() {
            self.request_member_change();
        }
    }

    /// A server loses its disk for good, and restarts under its id with an empty one. This happens only if the cluster
    /// can then replace that server. So no change of members may be under way. Also, all other servers must have
    /// recorded the incarnation of the old disk, so that they refuse the server when it returns with a new one.
    pub(super) fn lose_disk(&mut self) {
        let kind = FaultKind::LostDisk;
        let (id, down) = (self.leader_or_any(kind), self.length(kind));
        if !self.may_lose(id) {
            return;
        }
        self.count(kind.name());
        let last = self.host(id).disk.durable().last_index();
        self.crash(id, kind, down);
        let server = self.server(id);
        server.disk = Disk::default();
        server.lost = Some(last);
        server.config.incarnation += ANOTHER_DISK;
        // If this server founded the cluster alone, it would found a second cluster on its empty disk. Prevent this. In
        // production the second cluster would get another id, so the old cluster's servers would ignore it. In the
        // simulator all clusters have the same id.
        if server.config.founders.len() == 1 {
            server.config.founders.clear();
        }
    }

    fn may_lose(&self, id: u64) -> bool {
        let voters = self.voters();
        let others = || {
            self.servers
                .iter()
                .filter(|other| other.id().0 != id && other.is_present())
        };
        let Some(state) = self.newest_state() else {
            return false;
        };
        let rests = state.members.change_in_progress().is_none() && self.lost_member().is_none();
        let later = |server: &Server| {
            let log = server.disk.image().entries_after(state.applied());
            log.into_iter().any(|bytes| changes_members(&bytes))
        };
        let known = |server: &Server| {
            let record = server
                .disk
                .durable()
                .state_record(&State::member_key(ReplicaId(id)));
            let member: Option<Member> = record.and_then(|bytes| decode(bytes).ok());
            member.is_some_and(|member| member.incarnation == self.host(id).config.incarnation)
        };
        // A server that has not learnt the end of the last change still needs a majority of the old voters.
        let informed = |server: &Server| {
            let hard = server.disk.durable().written_hard_state();
            hard.is_some_and(|(.., commit)| commit >= state.meta().members_changed)
        };
        let whole = |server: &Server| server.shelved_until <= self.now && !server.disk.durable().is_damaged();
        self.host(id).replica.is_some()
            && voters.len() >= 3
            && voters.contains(&id)
            && rests
            && others().all(|server| known(server) && informed(server) && whole(server) && !later(server))
            && !later(self.host(id))
    }
}
