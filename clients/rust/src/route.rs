//! Which server to ask: the configured addresses, the members that servers have named, the last known leader, and the
//! open connections.
//!
//! A client may reach only some servers, or only a load balancer in front of them. If it cannot connect to a leader, it
//! asks the server that has named this leader to pass its calls on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rand::seq::IteratorRandom as _;
use rebound_progress::Progress;
use rebound_proto::SERVERS_KEY;
use rebound_tls::{Security, root_cause};
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint};

use crate::limits::{CONNECT_TIMEOUT, DIRECT_TIMEOUT, MEMBERS_MAX};

/// What a client has learnt about the addresses of its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    /// The members' own addresses, as a server has last named them.
    pub members: Vec<String>,
    /// The client's configured addresses that have answered but are no member's: load balancers, or other names.
    pub balancers: BTreeSet<String>,
}

/// Knows which server to ask; shared by all calls of one client.
#[derive(Debug)]
pub(super) struct Route {
    servers: Vec<String>,
    security: Security,
    state: Mutex<State>,
}

/// Where a try goes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Target {
    /// The address to connect to.
    pub address: String,
    /// The member to which the server there shall pass the call on.
    pub relay: Option<String>,
}

/// An open connection to a server.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    pub channel: Channel,
    /// When it last carried data, for any call.
    pub progress: Progress,
}

#[derive(Debug, Default)]
struct State {
    target: Target,
    /// The address of the server that named the target as the leader.
    named_by: Option<String>,
    /// Index in `servers` of the address that [`Route::rotate_from`] chose last. If a leader that is not in `servers`
    /// fails, the search goes on after this address.
    last: usize,
    known: Addresses,
    channels: BTreeMap<String, Connection>,
}

impl Target {
    fn direct(address: &str) -> Target {
        Target {
            address: address.to_owned(),
            relay: None,
        }
    }
}

impl Route {
    pub fn new(servers: Vec<String>, security: Security) -> Self {
        let state = State {
            target: Target::direct(servers.first().map_or("", String::as_str)),
            ..State::default()
        };
        Self {
            servers,
            security,
            state: Mutex::new(state),
        }
    }

    pub fn servers(&self) -> &[String] {
        &self.servers
    }

    pub fn security(&self) -> &Security {
        &self.security
    }

    /// Where the next try goes.
    pub fn target(&self) -> Target {
        self.lock().target.clone()
    }

    /// Takes the members from the metadata of an answer from `address`. Returns all addresses if that was news.
    pub fn learn(&self, address: &str, metadata: &MetadataMap) -> Option<Addresses> {
        let named = metadata
            .get(SERVERS_KEY)?
            .to_str()
            .ok()
            .filter(|text| !text.is_empty())?;
        let members: Vec<String> = named.split(',').take(MEMBERS_MAX).map(str::to_owned).collect();
        let is_in = |list: &[String]| list.iter().any(|one| one == address);
        let is_balancer = is_in(&self.servers) && !is_in(&members);
        let known = &mut self.lock().known;
        let is_news = (is_balancer && known.balancers.insert(address.to_owned())) || known.members != members;
        known.members = members;
        is_news.then(|| known.clone())
    }

    /// Makes `leader` the server to ask next, after a try at `from` was refused. False if that try was meant for this
    /// leader already.
    pub fn follow(&self, from: &Target, leader: String) -> bool {
        if *from.relay.as_ref().unwrap_or(&from.address) == leader {
            return false;
        }
        let mut state = self.lock();
        // Another call may have found out already that this leader needs a relay.
        if state.target.relay.as_ref() != Some(&leader) {
            state.target = Target::direct(&leader);
            state.named_by = Some(from.address.clone());
        }
        true
    }

    /// Call this if no connection to `address` can be opened. True if it is the leader's, and the next try goes through
    /// the server that named it. Servers that name no members are of an earlier build, and pass no calls on.
    pub fn relay_to(&self, address: &str) -> bool {
        let mut state = self.lock();
        if state.target.address == address
            && !state.known.members.is_empty()
            && let Some(named_by) = state.named_by.take().filter(|named_by| named_by != address)
        {
            state.target = Target {
                address: named_by,
                relay: Some(address.to_owned()),
            };
        }
        state.target.relay.as_deref() == Some(address)
    }

    /// Makes the configured address after `from` the next one to ask. Does nothing if another call has already switched
    /// away from that server.
    pub fn rotate_from(&self, from: &str) {
        let mut state = self.lock();
        // Behind a load balancer, only a new connection reaches another server.
        if state.known.balancers.contains(from) || state.known.members.is_empty() {
            state.channels.remove(from);
        }
        if state.target.address != from {
            return;
        }
        let given = self.servers.iter().position(|server| server == from);
        let next = given.unwrap_or(state.last) + 1;
        let next = if next < self.servers.len() { next } else { 0 };
        if let Some(server) = self.servers.get(next) {
            (state.target, state.named_by, state.last) = (Target::direct(server), None, next);
        }
    }

    /// Makes a member that is not among the configured addresses the next one to ask, if there is one.
    pub fn try_other_member(&self) {
        let mut state = self.lock();
        let others = state
            .known
            .members
            .iter()
            .filter(|one| !self.servers.contains(one));
        if let Some(other) = others.choose(&mut rand::rng()).cloned() {
            (state.target, state.named_by) = (Target::direct(&other), None);
        }
    }

    /// A connection for a call to the one server at `address`: to itself, or else to a load balancer in front of it.
    pub async fn reach(&self, address: &str, limit: Duration) -> Result<(Target, Channel), String> {
        let why = match self.connection(address, limit, 1).await {
            Ok(connection) => return Ok((Target::direct(address), connection.channel)),
            Err(why) => why,
        };
        let Some(balancer) = self.balancer_before(address) else {
            return Err(why);
        };
        let connection = self.connection(&balancer, limit, 1).await.map_err(|_| why)?;
        let target = Target {
            address: balancer,
            relay: Some(address.to_owned()),
        };
        Ok((target, connection.channel))
    }

    /// A load balancer through which calls can reach the member at `address`.
    fn balancer_before(&self, address: &str) -> Option<String> {
        let known = &self.lock().known;
        let is_member = known.members.iter().any(|one| one == address);
        known.balancers.first().filter(|_| is_member).cloned()
    }

    /// A connection to the server at `address`; opens one if needed. If this fails, no request was sent. The usual wait
    /// for a connection is multiplied by `patience`, up to `limit`.
    pub async fn connection(
        &self,
        address: &str,
        limit: Duration,
        patience: u32,
    ) -> Result<Connection, String> {
        if let Some(connection) = self.lock().channels.get(address) {
            return Ok(connection.clone());
        }
        let longest = self
            .balancer_before(address)
            .filter(|_| !self.servers.iter().any(|one| one == address))
            .map_or(CONNECT_TIMEOUT * patience, |_| DIRECT_TIMEOUT);
        let connection = within(limit, connect(address, longest, &self.security)).await??;
        self.lock()
            .channels
            .insert(address.to_string(), connection.clone());
        Ok(connection)
    }

    /// Forgets the connection to a server, so that the next call opens a new one.
    pub fn drop_channel(&self, address: &str) {
        self.lock().channels.remove(address);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The state is usable after a panic: no code under this lock leaves it half changed.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Opens a connection. The handshake and the server's first words take a round trip each, so each gets `limit`.
async fn connect(address: &str, limit: Duration, security: &Security) -> Result<Connection, String> {
    let endpoint =
        Endpoint::from_shared(format!("http://{address}")).map_err(|_| "not an address".to_string())?;
    let endpoint = endpoint
        .connect_timeout(limit.max(CONNECT_TIMEOUT))
        .tcp_nodelay(true);
    let progress = Progress::default();
    let handshake = rebound_tls::connect_with_progress(&endpoint, security, None, progress.clone());
    let channel = within(limit, handshake)
        .await?
        .map_err(|error| root_cause(&error))?;
    // The kernel accepts connections for a frozen server too. A living one sends HTTP/2's settings at once.
    within(limit, progress.begun()).await?;
    Ok(Connection { channel, progress })
}

async fn within<F: Future>(limit: Duration, connecting: F) -> Result<F::Output, String> {
    tokio::time::timeout(limit, connecting)
        .await
        .map_err(|_| "no connection in time".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(servers: &[&str]) -> Route {
        Route::new(
            servers.iter().map(|one| (*one).to_owned()).collect(),
            Security::Plain,
        )
    }

    fn naming(members: &'static str) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        metadata.insert(SERVERS_KEY, members.parse().unwrap());
        metadata
    }

    #[test]
    fn addresses_are_taken_in_turn() {
        let route = route(&["a", "b"]);
        assert_eq!(route.target().address, "a");
        route.rotate_from("a");
        assert_eq!(route.target().address, "b");
        route.rotate_from("a");
        assert_eq!(
            route.target().address,
            "b",
            "another call already turned away from a"
        );
        route.rotate_from("b");
        assert_eq!(route.target().address, "a");
        assert!(route.follow(&route.target(), "c".into()));
        assert!(
            !route.relay_to("c"),
            "a server of an earlier build passes nothing on"
        );
        route.rotate_from("c");
        assert_eq!(
            route.target().address,
            "b",
            "the list goes on behind a leader that is not in it and cannot be reached"
        );
    }

    #[test]
    fn a_leader_out_of_reach_is_asked_through_the_server_that_named_it() {
        let route = route(&["balancer"]);
        let first = route.target();
        let known = route.learn("balancer", &naming("a,b,c")).unwrap();
        assert!(known.balancers.contains("balancer") && known.members == ["a", "b", "c"]);
        assert_eq!(route.learn("balancer", &naming("a,b,c")), None);
        assert!(route.follow(&first, "b".into()) && route.relay_to("b"));
        let relayed = route.target();
        assert_eq!(
            (relayed.address.as_str(), relayed.relay.as_deref()),
            ("balancer", Some("b"))
        );
        assert!(route.follow(&first, "b".into()));
        assert_eq!(route.target(), relayed, "a slower call does not undo it");
        assert!(!route.follow(&relayed, "b".into()), "the relay has failed");
        assert!(route.follow(&relayed, "c".into()));
        assert_eq!(
            route.target(),
            Target::direct("c"),
            "a new leader may be in reach"
        );
    }

    #[test]
    fn a_client_outlives_all_its_configured_servers() {
        let route = route(&["a"]);
        route.learn("a", &naming("a,d"));
        route.try_other_member();
        assert_eq!(route.target().address, "d");
    }
}
