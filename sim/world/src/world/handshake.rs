//! The greeting that begins each stream between two servers: who they are, which disk they have, and which build they
//! run. Either end may refuse the other; a server that is refused for good stops.

use std::collections::btree_map::Entry;

use rebound_core::replica::Input;
use rebound_core::state::PeerRefusal;
use rebound_core::types::*;

use super::{SimEvent, World};
use crate::faults::FaultKind;

/// How long a member keeps running after it has learned that it was removed, in µs.
const LINGERS: u64 = 3 * SECOND;
/// A broken connection between servers is renewed within this time, in µs.
const AGAIN: u64 = SECOND;

/// Identifies a greeting as (sender, receiver). Each server is a pair of its id and its `life`, a counter that rises
/// with each start and crash.
pub(super) type Met = ((u64, u64), (u64, u64));

/// Why one server does not listen to another.
enum Refusal {
    /// The sender was removed from the cluster, or has another disk than the receiver has recorded for it.
    Sender(PeerRefusal),
    /// The receiver has another disk than the sender has recorded for it.
    Receiver,
    /// The sender's build is too old for the version at which the receiver runs.
    SenderTooOld,
    /// The receiver's build is too old for the version at which the sender runs.
    ReceiverTooOld,
}

impl World {
    /// True if the receiver (`to`) accepts messages from the sender (`from`). Messages that a server sent before it
    /// crashed still reach the servers that it had greeted.
    pub(super) fn accepts_peer(&mut self, from: u64, to: u64) -> bool {
        self.handshake(from, to, false)
    }

    /// Like `greets`. `again` means that the connection is being renewed. A build that is too old is refused only at
    /// such a renewal or when two servers first meet, not with each message.
    fn handshake(&mut self, from: u64, to: u64, mut again: bool) -> bool {
        let (one, other) = (self.host(from), self.host(to));
        let key = ((from, one.epoch), (to, other.epoch));
        if other.replica.is_none() {
            return false;
        }
        if one.replica.is_none() {
            // The sender has crashed since it sent the message, which raised its `life` counter by one. Look for a
            // greeting from before the crash.
            return self
                .met
                .contains_key(&((from, one.epoch.saturating_sub(1)), key.1));
        }
        let (incarnation, build) = (one.config.incarnation, one.config.build.clone());
        let wall = one.clocks.now(self.now).wall;
        if let Entry::Vacant(first) = self.met.entry(key) {
            first.insert(incarnation);
            again = true;
            let id = ReplicaId(from);
            let input = Input::PeerHello {
                id,
                incarnation,
                build,
                wall,
            };
            self.inputs(to, vec![input]);
            if self.host(to).replica.is_none() {
                return false;
            }
        }
        match self.refusal(from, to) {
            None => true,
            Some(Refusal::SenderTooOld | Refusal::ReceiverTooOld) if !again => true,
            Some(refusal) => {
                if self.net.linked(from, to) {
                    self.refused(from, to, refusal);
                }
                false
            }
        }
    }

    fn refusal(&self, from: u64, to: u64) -> Option<Refusal> {
        let (one, other) = (self.host(from), self.host(to));
        let (said, listens) = (one.replica.as_ref()?.state(), other.replica.as_ref()?.state());
        let (incarnation, own) = (one.config.incarnation, other.config.incarnation);
        if let Err(stranger) = listens.admits(ReplicaId(from), incarnation) {
            return Some(Refusal::Sender(stranger));
        }
        if let Err(PeerRefusal::OtherDisk { .. }) = said.admits(ReplicaId(to), own) {
            return Some(Refusal::Receiver);
        }
        if listens.version() > one.config.build.versions.newest {
            return Some(Refusal::SenderTooOld);
        }
        (said.version() > other.config.build.versions.newest).then_some(Refusal::ReceiverTooOld)
    }

    fn refused(&mut self, from: u64, to: u64, refusal: Refusal) {
        match refusal {
            Refusal::Sender(PeerRefusal::Removed(_)) => self.dismiss(from, 0),
            Refusal::Sender(PeerRefusal::OtherDisk { .. }) => self.refuse_disk(from),
            Refusal::Receiver => self.refuse_disk(to),
            Refusal::SenderTooOld => self.outgrown(from, "older builds refused by others"),
            Refusal::ReceiverTooOld => self.outgrown(to, "older builds refused by others"),
        }
    }

    fn refuse_disk(&mut self, id: u64) {
        if self.host(id).lost.is_none() {
            self.checks
                .violated(format!("members: server {id} was refused, and has its disk"));
        }
        self.count("lost disks refused");
        self.dismiss(id, 0);
    }

    /// Stops a server for good after `wait` µs, unless it crashes before.
    pub(super) fn dismiss(&mut self, id: u64, wait: u64) {
        let epoch = self.host(id).epoch;
        self.schedule_after(wait, SimEvent::Dismissed { server: id, epoch });
    }

    pub(super) fn dismissed(&mut self, id: u64, epoch: u64) {
        if self.host(id).epoch == epoch && !self.host(id).gone {
            self.server(id).gone = true;
            self.crash(id, FaultKind::Members, 0);
        }
    }

    /// A removed member stops by itself, but only after a while: other servers may need its vote until they know of the
    /// removal.
    pub(super) fn notice_removal(&mut self, id: u64) {
        let server = &mut self.servers[id as usize - 1];
        let removed = |replica: &rebound_core::replica::Replica| replica.state().was_removed(ReplicaId(id));
        if !server.leaving && server.replica.as_ref().is_some_and(removed) {
            server.leaving = true;
            self.dismiss(id, LINGERS);
        }
    }

    /// Once a second, all servers that can reach each other exchange greetings, as if their connections had been broken
    /// and renewed.
    pub(super) fn handshake_all(&mut self) {
        let present = self.present();
        for from in &present {
            for to in present.iter().filter(|to| *to != from) {
                let stands = |id: u64| self.host(id).paused_until > self.now;
                if self.net.linked(*from, *to) && !stands(*from) && !stands(*to) {
                    self.handshake(*from, *to, true);
                }
            }
        }
        self.schedule_after(AGAIN, SimEvent::Handshake);
    }

    /// Checks invariants C3 and C4 for a message that a server has accepted. If the sender once lost its disk, the
    /// votes and acknowledgements in the message must be durable on its new disk.
    pub(super) fn check_heard(&mut self, from: u64, bytes: &[u8]) {
        if self.host(from).lost.is_some() && self.host(from).replica.is_some() {
            let disk = self.servers[from as usize - 1].disk.durable();
            self.checks.promise(ReplicaId(from), disk, bytes);
        }
    }
}
