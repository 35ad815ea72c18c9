//! The servers that the agent knows: see [`Members`].

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rebound_tls::write_private;
use tracing::{info, warn};

use super::MAX_SERVERS;
use crate::address::{Address, AllowedAddresses};
use crate::data_dir::{self, SERVERS_FILE};

/// The addresses in the agent's settings, and those that servers have named. The latter are stored, so that the agent
/// finds its cluster after a restart even if all servers were replaced. Clones share all state.
#[derive(Clone)]
pub struct Members {
    configured: Arc<[Address]>,
    file: PathBuf,
    named: Arc<Mutex<Vec<Address>>>,
}

impl Members {
    /// Reads the addresses that an earlier agent has stored in its data directory.
    pub fn open(dir: &Path, configured: Vec<Address>) -> Members {
        let file = dir.join(SERVERS_FILE);
        let parse = |text: &str| {
            let lines = text.lines().take(MAX_SERVERS);
            let all: Result<Vec<_>, _> = lines
                .map(|line| Address::parse(line, AllowedAddresses::Everywhere))
                .collect();
            all.map_err(|_| "a line is no address")
        };
        Members {
            configured: configured.into(),
            named: Arc::new(Mutex::new(data_dir::read(&file, parse).unwrap_or_default())),
            file,
        }
    }

    /// All addresses, the configured ones first.
    pub fn all(&self) -> Vec<Address> {
        let named = self.named();
        let others = named.iter().filter(|one| !self.configured.contains(one));
        self.configured.iter().chain(others).cloned().collect()
    }

    /// The order in which to try the addresses. If the only configured one is no member's, it may be a load balancer in
    /// front of members that are out of reach. It then has every second turn.
    pub(super) fn in_turns(&self) -> Vec<Address> {
        let named = self.named().clone();
        match &self.configured[..] {
            [balancer] if !named.is_empty() && !named.contains(balancer) => named
                .into_iter()
                .flat_map(|member| [balancer.clone(), member])
                .collect(),
            _ => self.all(),
        }
    }

    /// The addresses that are worth a standby connection while the stream is at `current`: those of one list, because
    /// the other list may have the same servers under other names.
    pub(super) fn listed_with(&self, current: &Address) -> Vec<Address> {
        let named = self.named();
        let lists = [&self.configured[..], &named[..]];
        lists
            .into_iter()
            .find(|list| list.contains(current))
            .unwrap_or_default()
            .to_vec()
    }

    /// Takes the complete list that a server has named. Servers of earlier versions name none.
    pub fn replace(&self, servers: &[String]) {
        let parsed = servers
            .iter()
            .filter_map(|text| Address::parse(text, AllowedAddresses::Everywhere).ok());
        self.store(parsed.take(MAX_SERVERS).collect());
    }

    /// Adds a server on which a leader has spoken, if it is new.
    pub(super) fn add(&self, server: &Address) {
        if !self.all().contains(server) {
            let earlier = self.named().clone();
            self.store(
                [server.clone()]
                    .into_iter()
                    .chain(earlier)
                    .take(MAX_SERVERS)
                    .collect(),
            );
        }
    }

    fn store(&self, servers: Vec<Address>) {
        if servers.is_empty() || servers == *self.named() {
            return;
        }
        let lines: Vec<String> = servers.iter().map(ToString::to_string).collect();
        *self.named() = servers;
        match write_private(&self.file, &(lines.join("\n") + "\n")) {
            Ok(()) => info!(servers = lines.join(","), "the servers' addresses are stored"),
            Err(error) => warn!(%error, "the servers' addresses cannot be stored for the next start"),
        }
    }

    fn named(&self) -> MutexGuard<'_, Vec<Address>> {
        self.named.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
