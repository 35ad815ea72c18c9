//! Joining a running cluster: a new server learns the cluster's id, creates its data directory, and asks whether it was
//! added.

use std::net::SocketAddr;
use std::time::Duration;

use rebound_core::state::Founder;
use rebound_core::version::Build;
use rebound_proto::v1;
use rebound_proto::v1::operator_client::OperatorClient;
use rebound_tls::Security;
use tonic::transport::{Channel, Endpoint};

use super::error::StartError;
use crate::config::Config;
use crate::drivers::credentials::ServerCredentials;
use crate::drivers::status::refusal_of;
use crate::drivers::store::identity::Identity;
use crate::drivers::store::{Store, StoreError};

/// Time limit for each of a joining server's two questions: which cluster it joins (asked once), and whether an
/// operator has added it (repeated until there is an answer).
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest wait for the answer to a single request of the joining server.
const TRY_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before the joining server repeats a request.
const PAUSE: Duration = Duration::from_millis(200);

/// Joins the cluster that the server at `address` (a client address) belongs to: learns the cluster's id, creates the
/// data directory, and asks whether an operator has added this server. If a join was interrupted, the next one uses the
/// same directory.
pub async fn join(config: &Config, build: &Build, address: &str) -> Result<(), StartError> {
    let refused = |why: String| StartError::Join {
        address: address.to_owned(),
        why,
    };
    let security = ServerCredentials::read(config)?.security();
    let v1::StatusReply { cluster, members, .. } =
        tokio::time::timeout(JOIN_TIMEOUT, status_of(address, &security))
            .await
            .map_err(|_| refused("it did not answer".to_owned()))?
            .map_err(refused)?;
    let named = cluster.rsplit_once('-').map(|(name, _)| name);
    if named != Some(&config.cluster) {
        let why = format!(
            "it belongs to cluster {cluster}, but this server is configured for {}",
            config.cluster
        );
        return Err(refused(why));
    }
    let identity = match Store::identity_in(&config.data_dir)? {
        Some(identity) if identity.cluster == cluster && identity.server == config.server => identity,
        Some(_) => return Err(StoreError::NotEmpty(config.data_dir.clone()).into()),
        None => {
            let identity = Identity::draw(cluster, config.server, Vec::new());
            Store::init(&config.data_dir, &identity, &config.store)?;
            identity
        }
    };
    let mut own = Founder {
        incarnation: identity.incarnation,
        ..config.own()
    };
    // A server that listens on all interfaces is reached at the address with which it was added.
    if let Some(added) = members.into_iter().find(|member| member.server == config.server)
        && listens_at(&own.peer, &added.peer_address)
    {
        own.peer = added.peer_address;
    }
    tokio::time::timeout(JOIN_TIMEOUT, ask(address, &security, &own, build.clone()))
        .await
        .map_err(|_| refused("the cluster did not answer".to_owned()))?
        .map_err(refused)
}

/// True if `listen` stands for all interfaces, such as `0.0.0.0:7411`, and has the port of `address`.
fn listens_at(listen: &str, address: &str) -> bool {
    let everywhere = |listen: SocketAddr| {
        listen.ip().is_unspecified() && address.ends_with(&format!(":{}", listen.port()))
    };
    listen.parse().is_ok_and(everywhere)
}

pub(super) async fn client(address: &str, security: &Security) -> Result<OperatorClient<Channel>, String> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| error.to_string())?;
    let endpoint = endpoint.connect_timeout(TRY_TIMEOUT).timeout(TRY_TIMEOUT);
    let channel = rebound_tls::connect(&endpoint, security, None)
        .await
        .map_err(|error| error.to_string())?;
    Ok(OperatorClient::new(channel))
}

async fn status_of(address: &str, security: &Security) -> Result<v1::StatusReply, String> {
    let status = client(address, security)
        .await?
        .status(v1::StatusRequest {})
        .await;
    let status = status.map_err(|status| status.message().to_owned())?;
    Ok(status.into_inner())
}

/// Asks the cluster whether an operator has added this server. Repeats the question until the cluster confirms that or
/// refuses the server. Follows redirects to the leader.
async fn ask(address: &str, security: &Security, own: &Founder, build: Build) -> Result<(), String> {
    let request = v1::JoinRequest {
        timeout_us: TRY_TIMEOUT.as_micros() as u64,
        server: own.id.0,
        peer_address: own.peer.clone(),
        client_address: own.client.clone(),
        incarnation: own.incarnation,
        build: build.name,
        version_min: build.versions.oldest.into(),
        version_max: build.versions.newest.into(),
    };
    let mut target = address.to_owned();
    loop {
        let answer = match client(&target, security).await {
            Ok(mut client) => client.join(request.clone()).await,
            Err(_) => Err(tonic::Status::unavailable("not reached")),
        };
        let Err(status) = answer else { return Ok(()) };
        let refusal = refusal_of(&status);
        match refusal.kind() {
            v1::refusal::Kind::Rejected | v1::refusal::Kind::NotFound => {
                return Err(status.message().to_owned());
            }
            v1::refusal::Kind::NotLeader if !refusal.leader.is_empty() && refusal.leader != target => {
                target = refusal.leader;
                continue;
            }
            _ => address.clone_into(&mut target),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_on_all_interfaces_is_reached_at_any_address_with_its_port() {
        assert!(listens_at("0.0.0.0:7411", "10.0.4.5:7411"));
        assert!(listens_at("[::]:7411", "server-4.example:7411"));
        assert!(!listens_at("0.0.0.0:7411", "10.0.4.5:17411"));
        assert!(!listens_at("10.0.4.6:7411", "10.0.4.5:7411"));
    }
}
