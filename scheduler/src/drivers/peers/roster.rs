//! The other servers: their addresses, their data directories, and whether they may connect. The information comes from
//! the cluster's state. For servers that the state does not list yet, it comes from their hello messages. The
//! connections to peers and the listeners for peers and clients use the roster; the replica's task keeps it up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rebound_core::limits::MEMBERS_MAX;
use rebound_core::state::State;
use rebound_core::state::{Founder, Member, PeerRefusal, Role, admits};
use rebound_core::types::ReplicaId;
use rebound_core::version::{Build, FIRST, Versions};
use rebound_proto::v1;
use rebound_service::backend::wall_us;
use rebound_tls::Security;
use tokio::sync::watch;

use super::conditions::Conditions;
use super::digests::{Compared, Digests};
use crate::telemetry;

/// Version of the protocol between servers; this build supports only this one.
pub const PEER_PROTOCOL: u32 = 1;
/// Maximum number of servers that are known only from their hello messages, not from the cluster's state.
const CONTACTS_MAX: usize = 2 * MEMBERS_MAX;

/// The known servers of the cluster: their addresses, their data directories, and whether they may connect.
pub struct Roster {
    cluster: String,
    own: Founder,
    build: Build,
    /// Random number of this server's process, never 0. It tells two processes with copies of one disk apart.
    boot: u64,
    /// The address where this server really listens for other servers, which may differ from the announced one.
    listens: String,
    /// Whether calls to other servers use TLS, and with which credentials.
    security: Security,
    outgrown: AtomicBool,
    diverged: AtomicBool,
    digests: Digests,
    conditions: Conditions,
    inner: Mutex<Inner>,
    changes: watch::Sender<u64>,
    dismissed: watch::Sender<Option<String>>,
}

#[derive(Default)]
struct Inner {
    members: BTreeMap<ReplicaId, Member>,
    last: ReplicaId,
    /// Addresses that count instead of the state's, until the state has them.
    moved: Vec<Founder>,
    /// Servers that the state does not list yet, as their hello messages describe them.
    contacts: BTreeMap<ReplicaId, Founder>,
    /// The address for peers that each server has named in its last hello.
    announced: BTreeMap<ReplicaId, String>,
    /// Incarnation (the random number of the data directory) of each server that has connected. A server that
    /// reconnects with a different incarnation is refused, unless the state lists the new incarnation.
    met: BTreeMap<ReplicaId, u64>,
    /// The version at which the cluster runs.
    version: u16,
    /// Servers that have connected with a certificate since this process started.
    certified: BTreeSet<ReplicaId>,
    /// The random number of each server's process that connected last.
    processes: BTreeMap<ReplicaId, u64>,
}

impl Roster {
    /// The roster at a server's start. `own` is this server, `founders` are the cluster's first servers as stored on
    /// disk, and `state` is the state that the server recovered.
    pub fn new(cluster: String, own: Founder, founders: &[Founder], state: &State) -> Roster {
        let member = |founder: &Founder| Member {
            peer: founder.peer.clone(),
            client: founder.client.clone(),
            role: Role::Voter,
            incarnation: 0,
            replaces: None,
        };
        let members = founders.iter().map(|founder| (founder.id, member(founder)));
        let inner = Inner {
            members: members.collect(),
            last: founders
                .iter()
                .map(|founder| founder.id)
                .max()
                .unwrap_or_default(),
            version: FIRST,
            ..Inner::default()
        };
        let roster = Roster {
            cluster,
            own,
            build: Build::ours(),
            boot: rand::random_range(1..=u64::MAX),
            listens: String::new(),
            security: Security::Plain,
            outgrown: AtomicBool::new(false),
            diverged: AtomicBool::new(false),
            digests: Digests::default(),
            conditions: Conditions::default(),
            inner: Mutex::new(inner),
            changes: watch::Sender::new(0),
            dismissed: watch::Sender::new(None),
        };
        roster.update(state);
        roster
    }

    /// Sets the addresses of servers that have all moved at once. They count until `state` has them.
    pub fn moved_to(mut self, moved: Vec<Founder>, state: &State) -> Roster {
        if let Some(own) = moved.iter().find(|one| one.id == self.own.id) {
            (self.own.peer, self.own.client) = (own.peer.clone(), own.client.clone());
        }
        self.inner().moved = moved;
        self.update(state);
        self
    }

    /// Sets the address where this server really listens for other servers.
    pub fn listening(mut self, address: &str) -> Roster {
        address.clone_into(&mut self.listens);
        self
    }

    /// Sets whether calls to other servers use TLS, and with which credentials.
    pub fn calling(mut self, security: Security) -> Roster {
        self.security = security;
        self
    }

    /// Whether calls to other servers use TLS, and with which credentials.
    pub fn security(&self) -> &Security {
        &self.security
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        // No code that holds this lock can leave the data half changed, so a poisoned lock is safe to use.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records which process of a server has connected.
    pub fn meet_process(&self, id: ReplicaId, boot: u64) {
        self.inner().processes.insert(id, boot);
    }

    /// The random number of a server's present process; 0: not known.
    pub fn process(&self, id: ReplicaId) -> u64 {
        let own = (id == self.own.id).then_some(self.boot);
        own.or_else(|| self.inner().processes.get(&id).copied())
            .unwrap_or(0)
    }

    /// The cluster's id.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// This server's id.
    pub fn own(&self) -> ReplicaId {
        self.own.id
    }

    /// Takes the members and the version from the state; call it after they have changed.
    pub fn update(&self, state: &State) {
        if state.members.is_empty() {
            return;
        }
        let mut inner = self.inner();
        inner.members = state
            .members
            .iter()
            .map(|(id, member)| (id, member.clone()))
            .collect();
        if !inner.moved.is_empty() && state.has_addresses(&inner.moved) {
            inner.moved.clear();
            tracing::info!(
                "the cluster has stored the new addresses; from now on, start without --new-addresses"
            );
        }
        for moved in inner.moved.clone() {
            if let Some(member) = inner.members.get_mut(&moved.id) {
                (member.peer, member.client) = (moved.peer, moved.client);
            }
        }
        inner.last = state.meta().last_member;
        inner.version = state.version();
        let last = inner.last;
        inner.contacts.retain(|id, _| *id > last);
        drop(inner);
        self.changes.send_modify(|changes| *changes += 1);
    }

    /// A channel that shows when the known servers or the cluster's version may have changed.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Whether a server with this data directory may connect as `id`; see [`State::admits`].
    pub fn admits(&self, id: ReplicaId, incarnation: u64) -> Result<(), PeerRefusal> {
        let inner = self.inner();
        admits(inner.members.get(&id), inner.last, id, incarnation)
    }

    /// Registers a server that was accepted. False if it connected earlier with another data directory, and the state
    /// does not know the new one.
    pub fn meet(&self, said: Founder) -> bool {
        let mut inner = self.inner();
        if inner.met.len() >= CONTACTS_MAX && !inner.met.contains_key(&said.id) {
            return true;
        }
        if *inner.met.entry(said.id).or_insert(said.incarnation) != said.incarnation {
            let known = inner.members.get(&said.id).map_or(0, |member| member.incarnation);
            if known != said.incarnation {
                return false;
            }
            inner.met.insert(said.id, known);
        }
        inner.announced.insert(said.id, said.peer.clone());
        let is_new = !inner.members.contains_key(&said.id) && inner.contacts.len() < CONTACTS_MAX;
        if is_new && inner.contacts.insert(said.id, said.clone()) != Some(said) {
            drop(inner);
            self.changes.send_modify(|changes| *changes += 1);
        }
        true
    }

    /// Notes that a server has connected with its certificate. True if this is the first time since this process
    /// started.
    pub fn certify(&self, id: ReplicaId) -> bool {
        self.inner().certified.insert(id)
    }

    /// Ids of all other known servers of the cluster.
    pub fn others(&self) -> Vec<ReplicaId> {
        let inner = self.inner();
        let all = inner.members.keys().chain(inner.contacts.keys()).copied();
        all.filter(|id| *id != self.own.id).collect()
    }

    /// The address at which other servers reach a server; `None` if the server is unknown.
    pub fn peer_address(&self, id: ReplicaId) -> Option<String> {
        let inner = self.inner();
        let known = inner.members.get(&id).map(|member| member.peer.clone());
        known.or_else(|| inner.contacts.get(&id).map(|contact| contact.peer.clone()))
    }

    /// The address that a member has named for itself, if the state has another one. Either may be out of date.
    pub fn other_address(&self, id: ReplicaId) -> Option<String> {
        let inner = self.inner();
        let (announced, member) = (inner.announced.get(&id)?, inner.members.get(&id)?);
        (*announced != member.peer).then(|| announced.clone())
    }

    /// The address at which clients reach a server; empty if the server is unknown.
    pub fn client_address(&self, id: ReplicaId) -> String {
        let inner = self.inner();
        let known = inner.members.get(&id).map(|member| member.client.clone());
        let contact = || inner.contacts.get(&id).map(|contact| contact.client.clone());
        known.or_else(contact).unwrap_or_default()
    }

    /// The addresses at which clients reach the members, in the order of their ids.
    pub fn client_addresses(&self) -> Vec<String> {
        self.inner()
            .members
            .values()
            .map(|member| member.client.clone())
            .collect()
    }

    /// All members of the cluster, by id.
    pub fn members(&self) -> BTreeMap<ReplicaId, Member> {
        self.inner().members.clone()
    }

    /// The first frame on a connection to another server: introduces this one.
    pub fn hello(&self, to: ReplicaId) -> v1::PeerHello {
        let inner = self.inner();
        let known = inner.members.get(&to).map(|member| member.incarnation);
        let Versions { oldest, newest } = self.build.versions;
        // This server may have learnt of its own move only after its start.
        let stored = inner.members.get(&self.own.id).map(|member| &member.peer);
        v1::PeerHello {
            cluster: self.cluster.clone(),
            from: self.own.id.0,
            to: to.0,
            incarnation: self.own.incarnation,
            protocol_min: PEER_PROTOCOL,
            protocol_max: PEER_PROTOCOL,
            peer_address: stored.unwrap_or(&self.own.peer).clone(),
            client_address: self.own.client.clone(),
            to_incarnation: known.unwrap_or_default(),
            build: self.build.name.clone(),
            version_min: oldest.into(),
            version_max: newest.into(),
            version: inner.version.into(),
            boot: self.boot,
            listens: self.listens.clone(),
            wall_us: wall_us(),
        }
    }

    /// The random number that identifies this server's data directory.
    pub fn incarnation(&self) -> u64 {
        self.own.incarnation
    }

    /// Sets the build that this server claims to run. Only upgrade tests claim a build other than the real one.
    pub fn of_build(mut self, build: Build) -> Roster {
        self.build = build;
        self
    }

    /// Name of the build that this server runs.
    pub fn build_name(&self) -> &str {
        &self.build.name
    }

    /// The version at which the cluster runs, as far as this server has applied the log, and the versions that this
    /// build supports.
    pub fn versions(&self) -> (u16, Versions) {
        (self.inner().version, self.build.versions)
    }

    /// Stops this server because its build does not support the cluster's version. It may start again with another
    /// build.
    pub fn outgrow(&self, why: String) {
        self.outgrown.store(true, Ordering::SeqCst);
        self.dismiss(why);
    }

    /// True after [`Roster::outgrow`]: this build does not support the cluster's version.
    pub fn is_outgrown(&self) -> bool {
        self.outgrown.load(Ordering::SeqCst)
    }

    /// Stops this server at once and for good, because its state differs from what the others agree on.
    pub fn diverge(&self, why: String) {
        self.diverged.store(true, Ordering::SeqCst);
        self.dismiss(why);
    }

    /// True after [`Roster::diverge`]: this server's state differs from what the others agree on.
    pub fn is_diverged(&self) -> bool {
        self.diverged.load(Ordering::SeqCst)
    }

    /// Digests of the state of this server and of the others.
    pub fn digests(&self) -> &Digests {
        &self.digests
    }

    /// The alarms and the settings of all servers.
    pub fn conditions(&self) -> &Conditions {
        &self.conditions
    }

    /// Reports the result of a comparison. If a majority of the voters agree on a state that this server does not have,
    /// this server stops.
    pub fn judge(&self, compared: &Compared) {
        for id in &compared.same {
            telemetry::digest_compared(*id, true);
        }
        for (id, index) in &compared.different {
            telemetry::digest_compared(*id, false);
            tracing::error!(
                server = %id, index,
                "another server has another state at the same entry: one of the two has a fault or a damaged disk; compare both \
                 with a third one (`rebound operator status`) and replace the one that differs"
            );
        }
        let members = self.members();
        let votes = |id: &ReplicaId| members.get(id).is_some_and(|member| member.role != Role::Learner);
        let voters = members.keys().filter(|id| votes(id)).count();
        let mut against = compared
            .against
            .iter()
            .map(|(index, others)| (index, others.iter().filter(|id| votes(id)).count()));
        if let Some((index, others)) = against.find(|(_, others)| *others > voters / 2) {
            self.diverge(format!(
                "the state of this server at entry {index} is not the one that {others} other servers agree on: it must not \
                 answer nor vote any more. Keep its data directory for whoever looks into it, and replace the server \
                 (`rebound operator add --replace {}`)",
                self.own()
            ));
        }
    }

    /// Stops this server because it must not take part in the cluster; `why` is the reason. Only the first reason is
    /// stored.
    pub fn dismiss(&self, why: String) {
        self.dismissed.send_if_modified(|dismissed| {
            let first = dismissed.is_none();
            dismissed.get_or_insert(why);
            first
        });
    }

    /// A channel that holds the reason why this server must stop, or `None` as long as there is none.
    pub fn dismissal(&self) -> watch::Receiver<Option<String>> {
        self.dismissed.subscribe()
    }
}
