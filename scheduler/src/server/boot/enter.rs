//! An empty place enters its cluster. With the cluster's authority it signs a server's certificate for itself, and with
//! that it does what an operator does with `rebound operator add` and `--join`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rebound_client::{Client, ClientError};
use rebound_core::version::Build;
use rebound_proto::v1;
use rebound_tls::{Live, Security};

use super::bucket::ClusterRecord;
use super::disk::{Disk, DiskRecord};
use super::{Failure, other_places, with_id};
use crate::config::Config;
use crate::server::join::join;

/// Time limit of each call to the cluster.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The id under which a place asks for the list of members. The cluster would refuse the id of a removed server.
const NO_ID_YET: u64 = u32::MAX as u64;
/// How many ids of removed servers a place skips at most.
const SKIPPED_IDS_MAX: u64 = 1_000;

/// What the cluster needs to be asked, so that it expects a new server at this place.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Nothing: an interrupted boot has added this server.
    Added(u64),
    /// Remove this learner first. It had a data directory, which is gone.
    Remove(u64),
    /// Add a server with this id or a greater one, in place of a voter whose disk is lost, or of none (0).
    Add { id: u64, replaces: u64 },
    /// Nothing yet: the place with this number enters first, so that ids and places agree.
    After(u64),
}

/// Makes this place a learner of the cluster, and its data directory that learner's.
pub(super) async fn run(
    config: &Config,
    build: &Build,
    disk: &Disk,
    cluster: &ClusterRecord,
) -> Result<(), Failure> {
    let staged = disk.empty_joining()?;
    let folder = config.tls.folder(&staged);
    let others: Vec<String> = other_places(config).map(|other| other.client.clone()).collect();
    let client_of = |id: u64| {
        cluster.authority.install(id, &folder)?;
        client(others.clone(), &folder)
    };
    let lost = |why: &dyn std::fmt::Display| {
        format!(
            "this disk has no data of cluster {}, and {why}. If a majority of the disks is lost, restore a backup: \
             see \"Servers that set themselves up\" in docs/operate/SERVERS.md",
            cluster.id
        )
    };
    if others.is_empty() {
        return Err(lost(&"there is no other server").into());
    }
    let asking = client_of(NO_ID_YET)?;
    let listed = asking.members().await.map_err(|error| lost(&error))?;
    if listed.cluster != cluster.id {
        return Err(format!(
            "the other servers belong to cluster {}, not to {}",
            listed.cluster, cluster.id
        )
        .into());
    }
    let id = match change(config, &listed.members) {
        Change::Added(id) => id,
        Change::Remove(id) => {
            client_of(id)?.remove_member(id).await?;
            return Ok(());
        }
        Change::Add { id, replaces } => add(config, id, replaces, &client_of).await?,
        Change::After(place) => return Err(format!("server {place} joins first, and has not yet").into()),
    };
    cluster.authority.install(id, &folder)?;
    let joining = Config {
        data_dir: staged,
        ..with_id(config, id)
    };
    let leader = listed.members.iter().find(|member| member.leader);
    join(&joining, build, &leader.ok_or("no server leads")?.client_address).await?;
    let own = DiskRecord {
        cluster: cluster.id.clone(),
        server: id,
        restores: cluster.restores.clone(),
        invites_admin: false,
    };
    own.save(&joining.data_dir)?;
    tracing::info!(cluster = cluster.id, server = id, "joined the cluster");
    disk.commit(&joining.data_dir)
}

/// A client that presents the server's certificate in `folder`.
pub(super) fn client(servers: Vec<String>, folder: &Path) -> Result<Client, Failure> {
    let security = Security::Tls(Arc::new(Live::open(folder)?));
    Ok(Client::secure(servers, CALL_TIMEOUT, security, None))
}

/// Compares the cluster's members with the places.
pub(super) fn change(config: &Config, members: &[v1::MemberState]) -> Change {
    let peer = config.own().peer;
    let here = members.iter().filter(|member| member.peer_address == peer);
    let next = members.iter().map(|member| member.server + 1).max();
    let id = next.unwrap_or_default().max(config.server);
    match here.max_by_key(|member| member.server) {
        Some(own) if own.role == "learner" && own.incarnation == 0 => Change::Added(own.server),
        Some(own) if own.role == "learner" => Change::Remove(own.server),
        Some(own) => Change::Add {
            id,
            replaces: own.server,
        },
        None => {
            let earlier = config.members.iter().filter(|place| place.id < config.server);
            let mut absent = earlier.filter(|place| members.iter().all(|one| one.peer_address != place.peer));
            absent
                .next()
                .map_or(Change::Add { id, replaces: 0 }, |place| Change::After(place.id))
        }
    }
}

/// Adds a server at this place, with the first id from `first` on that was never used. Returns that id.
async fn add(
    config: &Config,
    first: u64,
    replaces: u64,
    client_of: &impl Fn(u64) -> Result<Client, Failure>,
) -> Result<u64, Failure> {
    let own = config.own();
    for server in first..first + SKIPPED_IDS_MAX {
        let request = v1::AddMemberRequest {
            timeout_us: 0,
            server,
            peer_address: own.peer.clone(),
            client_address: own.client.clone(),
            replaces,
        };
        match client_of(server)?.add_member(request).await {
            Ok(_) => return Ok(server),
            // The authority was accepted just now, so the id is that of a removed server.
            Err(ClientError::Denied { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(format!("the cluster has refused {SKIPPED_IDS_MAX} ids from {first} on").into())
}
