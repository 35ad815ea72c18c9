//! Servers that join, leave and lose their disks, and the handshakes between servers.

use bytes::Bytes;
use rebound_core::replica::Input;
use rebound_core::replica::Replica;
use rebound_core::types::ReplicaId;

use super::disk::Disk;
use super::{Server, Stage};

/// Added to the number of a server's data directory (`incarnation`) when its disk is wiped.
const WIPED: u64 = 100;

impl Stage {
    /// Starts a new server with an empty disk, like `--join`.
    pub fn join(&mut self, id: u64) {
        let mut config = self
            .servers
            .values()
            .next()
            .expect("a stage has servers")
            .config
            .clone();
        config.id = ReplicaId(id);
        config.founders = Vec::new();
        config.incarnation = id;
        let server = Server {
            config,
            replica: None,
            disk: Disk::default(),
            inbox: Vec::new(),
            leads: false,
            checked: 0,
        };
        assert!(self.servers.insert(id, server).is_none(), "server {id} is there");
        self.start(id);
    }

    /// Deletes a server's disk and starts the server again under the same id.
    pub fn wipe(&mut self, id: u64) {
        if self.replica(id).is_some() {
            self.crash(id);
        }
        let server = self.servers.get_mut(&id).expect("a server of this stage");
        server.disk = Disk::default();
        server.checked = 0;
        server.config.incarnation += WIPED;
        self.start(id);
    }

    /// Running servers that are members with their original disk, according to the leader's state; all running ones if
    /// there is no leader.
    pub fn members_up(&self) -> impl Iterator<Item = &Replica> {
        let judge = self.leader().and_then(|leader| self.replica(leader));
        let counts = move |id: ReplicaId, incarnation: u64| {
            judge.is_none_or(|judge| {
                let state = judge.state();
                state.members.get(id).is_some() && state.admits(id, incarnation).is_ok()
            })
        };
        self.servers.values().filter_map(move |server| {
            let replica = server.replica.as_ref()?;
            counts(server.config.id, server.config.incarnation).then_some(replica)
        })
    }

    /// Delivers a message to a server as if it came from a peer that has completed the handshake.
    pub fn hand(&mut self, to: u64, message: Bytes) {
        self.inbox(to).push(Input::Peer(message));
    }

    /// Tells a server that it is about to stop.
    pub fn resign(&mut self, id: u64) {
        self.inbox(id).push(Input::Resign);
    }

    /// Simulates the handshake between two servers, in which either may refuse the other. True if `to` accepts messages
    /// of `from`.
    pub(super) fn greets(&mut self, from: u64, to: u64) -> bool {
        let (Some(sender), Some(receiver)) = (self.replica(from), self.replica(to)) else {
            // If the sender has crashed, the messages that it sent before still arrive.
            return self.replica(to).is_some();
        };
        let incarnation = |id: u64| self.servers[&id].config.incarnation;
        let (ours, theirs) = (incarnation(from), incarnation(to));
        let refused = receiver.state().admits(ReplicaId(from), ours).err();
        let told = sender.state().admits(ReplicaId(to), theirs).err();
        let id = ReplicaId(from);
        let is_new = self.greeted.insert((to, from, ours));
        if is_new {
            let build = self.servers[&from].config.build.clone();
            let wall = self.clocks(from).wall;
            self.inbox(to).push(Input::PeerHello {
                id,
                incarnation: ours,
                build,
                wall,
            });
        }
        let why = match (refused, told) {
            (None, None) => return true,
            (Some(why), _) => format!("server {to} refuses server {from}: {why}"),
            (None, Some(why)) => format!("server {to} hears from server {from}: {why}"),
        };
        if self.refused.insert(why.clone()) {
            self.say(why);
        }
        false
    }
}
