//! Reads the data directory at a server's start.

use rebound_core::replica::{Config as ReplicaConfig, Replica};
use rebound_core::state::{Founder, State};
use rebound_core::types::{ClusterId, Index};
use rebound_core::version::Build;

use super::Start;
use super::error::StartError;
use crate::config::Config;
use crate::drivers::peers::roster::Roster;
use crate::drivers::store::Store;
use crate::drivers::store::identity::Identity;
use crate::node::Clock;

/// Reads the data directory. Also returns the members' new addresses, if this start brings some.
pub(super) fn recover(
    config: &Config,
    build: &Build,
    clock: &Clock,
    how: &Start,
) -> Result<(Store, Replica, Vec<Founder>), StartError> {
    let mut store = Store::open(
        &config.data_dir,
        &config.cluster,
        config.server,
        &config.store,
        config.log.archive,
    )?;
    store.keep_backlog(config.backups.is_on());
    let found = store.recover()?;
    let (applied, entries): (Index, usize) = (found.state.applied(), found.entries.len());
    let Identity {
        cluster,
        founders,
        incarnation,
        ..
    } = store.identity().clone();
    let moved = new_addresses(config, &found.state, how)?;
    let own = ReplicaConfig {
        new_addresses: moved.clone(),
        log_keep: config.log.keep,
        has_archive: true,
        clock_rate: clock.rate(),
        hours: config.sleep.as_ref().map(|sleep| sleep.hours()),
        own_machines: config.cloud.identity.is_some(),
        incarnation,
        build: build.clone(),
        ..ReplicaConfig::new(config.id(), founders, ClusterId(cluster))
    };
    let replica = Replica::recover(own, found, clock.now())?;
    tracing::info!(applied, entries, "data directory read");
    Ok((store, replica, moved))
}

/// The configured members if they are meant as new addresses, or else none.
fn new_addresses(config: &Config, state: &State, how: &Start) -> Result<Vec<Founder>, StartError> {
    if *how != Start::NewAddresses {
        if let Some(difference) = config.differs_from(state) {
            tracing::warn!(
                %difference,
                "the configured list of members differs from the cluster's, which is used; if all servers have moved, \
                 start them with --new-addresses"
            );
        }
        return Ok(Vec::new());
    }
    let listed = config.founders();
    let mut ids = state.members.iter().map(|(id, _)| id).chain([config.id()]);
    match ids.find(|id| listed.iter().all(|one| one.id != *id)) {
        Some(id) => Err(StartError::NotListed(id.0)),
        None => Ok(listed),
    }
}

pub(super) fn roster(config: &Config, identity: &Identity, replica: &Replica) -> Roster {
    let mut own = config.own();
    // Prefer this server's addresses in the replicated state to those in the configuration file.
    if let Some(member) = replica.state().members.get(own.id) {
        (own.peer, own.client) = (member.peer.clone(), member.client.clone());
    }
    own.incarnation = identity.incarnation;
    let roster = Roster::new(identity.cluster.clone(), own, &identity.founders, replica.state());
    roster.listening(&config.listen.peer)
}
