//! The first start of a new cluster's server. Everything that can refuse it comes before anything is written, so that
//! the same command works once the cause is gone. Start with [`init`].

use std::time::Duration;

use futures_util::future::join_all;
use rebound_proto::v1;
use rebound_tls::Security;
use tonic::Code;

use super::error::StartError;
use super::join::client;
use super::listen::bind;
use crate::config::{Config, MemberConfig};
use crate::drivers::credentials::{self, ServerCredentials};
use crate::drivers::store::identity::Identity;
use crate::drivers::store::{Store, StoreError};

/// How long a founder waits for the answers of the other members.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates a founder's data directory, unless another member shows that the cluster exists already.
pub(super) async fn init(config: &Config) -> Result<(), StartError> {
    let creates_authority = check(config)?;
    drop(bind(config).await?);
    let security = if creates_authority {
        Security::Plain
    } else {
        ServerCredentials::read(config)?.security()
    };
    let others = config.members.iter().filter(|member| member.id != config.server);
    let probe = |member| probe(config, member, &security, creates_authority);
    join_all(others.map(probe))
        .await
        .into_iter()
        .collect::<Result<(), _>>()?;
    create(config)
}

/// Creates a founder's data directory, and on the first founder the cluster's authority.
pub(super) fn create(config: &Config) -> Result<(), StartError> {
    check(config)?;
    let identity = Identity::found(config.cluster_id().0, config.server, config.founders());
    Store::init(&config.data_dir, &identity, &config.store)?;
    Ok(credentials::create_for_founder(config, &identity.cluster)?)
}

/// Checks what this machine alone can tell. True if this server is to create the cluster's authority.
fn check(config: &Config) -> Result<bool, StartError> {
    if config.members.is_empty() {
        return Err(StartError::NoMembers);
    }
    if !matches!(Store::identity_in(&config.data_dir), Ok(None)) {
        return Err(StoreError::NotEmpty(config.data_dir.clone()).into());
    }
    Ok(credentials::founder_creates_authority(config)?)
}

/// Fails if another member belongs to a cluster that this server must not found.
///
/// A running cluster with the id that this server computes is no reason: a majority of the founders may begin before
/// the last one comes. If that cluster knows this server with another disk, it refuses the server when it connects.
async fn probe(
    config: &Config,
    member: &MemberConfig,
    security: &Security,
    creates_authority: bool,
) -> Result<(), StartError> {
    let ask = async {
        let mut client = client(&member.client, security).await.ok()?;
        Some(client.status(v1::StatusRequest {}).await)
    };
    let exists = match tokio::time::timeout(PROBE_TIMEOUT, ask).await.ok().flatten() {
        Some(Ok(status)) => {
            let status = status.into_inner();
            creates_authority || (status.applied > 0 && status.cluster != config.cluster_id().0)
        }
        // The member demands credentials, so there is an authority.
        Some(Err(refusal)) => {
            creates_authority && matches!(refusal.code(), Code::Unauthenticated | Code::PermissionDenied)
        }
        None => false,
    };
    if !exists {
        return Ok(());
    }
    Err(StartError::ClusterExists {
        own: config.server,
        other: member.id,
        address: member.client.clone(),
    })
}
