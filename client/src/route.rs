//! Which server to ask: the configured addresses, the last known leader, and the open connections.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rebound_tls::{Security, root_cause};
use tonic::transport::{Channel, Endpoint};

use crate::limits::CONNECT_TIMEOUT;

/// Knows which server to ask; shared by all calls of one client.
#[derive(Debug)]
pub(super) struct Route {
    servers: Vec<String>,
    security: Security,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    target: String,
    /// Index in `servers` of the address that [`Route::rotate_from`] chose last. If a leader that is not in `servers`
    /// fails, the search goes on after this address.
    last: usize,
    channels: BTreeMap<String, Channel>,
}

impl Route {
    pub fn new(servers: Vec<String>, security: Security) -> Self {
        let target = servers.first().cloned().unwrap_or_default();
        Self {
            servers,
            security,
            state: Mutex::new(State {
                target,
                last: 0,
                channels: BTreeMap::new(),
            }),
        }
    }

    pub fn servers(&self) -> &[String] {
        &self.servers
    }

    pub fn security(&self) -> &Security {
        &self.security
    }

    /// Address of the server to ask next.
    pub fn target(&self) -> String {
        self.lock().target.clone()
    }

    /// Makes `leader` the address to ask next.
    pub fn follow(&self, leader: String) {
        self.lock().target = leader;
    }

    /// Makes the configured address after `from` the next one to ask. Does nothing if another call has already switched
    /// away from that server.
    pub fn rotate_from(&self, from: &str) {
        let mut state = self.lock();
        if state.target != from {
            return;
        }
        let given = self.servers.iter().position(|server| server == from);
        let next = given.unwrap_or(state.last) + 1;
        let next = if next < self.servers.len() { next } else { 0 };
        if let Some(server) = self.servers.get(next) {
            state.target = server.clone();
            state.last = next;
        }
    }

    /// A connection to the server at `address`; opens one if needed. If this fails, no request was sent.
    pub async fn channel(&self, address: &str, limit: Duration) -> Result<Channel, String> {
        if let Some(channel) = self.lock().channels.get(address) {
            return Ok(channel.clone());
        }
        let channel = connect(address, limit, &self.security).await?;
        self.lock().channels.insert(address.to_string(), channel.clone());
        Ok(channel)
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

async fn connect(address: &str, limit: Duration, security: &Security) -> Result<Channel, String> {
    let endpoint =
        Endpoint::from_shared(format!("http://{address}")).map_err(|_| "not an address".to_string())?;
    let endpoint = endpoint.connect_timeout(CONNECT_TIMEOUT).tcp_nodelay(true);
    let connecting = rebound_tls::connect(&endpoint, security, None);
    match tokio::time::timeout(limit.min(CONNECT_TIMEOUT), connecting).await {
        Ok(Ok(channel)) => Ok(channel),
        Ok(Err(error)) => Err(root_cause(&error)),
        Err(_) => Err("no connection in time".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_taken_in_turn() {
        let route = Route::new(vec!["a".into(), "b".into()], Security::Plain);
        assert_eq!(route.target(), "a");
        route.rotate_from("a");
        assert_eq!(route.target(), "b");
        route.rotate_from("a");
        assert_eq!(route.target(), "b", "another call already turned away from a");
        route.rotate_from("b");
        assert_eq!(route.target(), "a");
        route.follow("c".into());
        route.rotate_from("c");
        assert_eq!(
            route.target(),
            "b",
            "the list goes on behind a leader that is not in it and cannot be reached"
        );
    }
}
