//! Asks a cluster for a certificate: [`enrol`] gets the first one, and [`renew`] gets later ones.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use rebound_proto::v1;
use rebound_proto::v1::access_client::AccessClient;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use thiserror::Error;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Endpoint;
use tonic::{Code, Status};

use crate::authority::{Authority, Request};
use crate::connect::{Security, connect};
use crate::credentials::Credentials;
use crate::invitation::{EC2, Invitation};
use crate::live::Live;

/// Time limit for connecting to one server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for one server's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two rounds of asking all servers for a certificate.
const PAUSE: Duration = Duration::from_millis(200);

/// What a cluster gives to a process that asks for a certificate.
pub struct Enrolled {
    /// The new certificate with its key, and the cluster's authorities.
    pub credentials: Credentials,
    /// The certificate authority with which servers sign certificates. Only servers receive it.
    pub authority: Option<Authority>,
    /// Addresses at which clients reach the cluster's servers.
    pub servers: Vec<String>,
}

/// Why a process got no certificate.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum EnrolError {
    /// The cluster refused.
    #[error("{0}")]
    Refused(String),
    /// No server granted or refused a certificate within the time limit.
    #[error("no server answered: {0}")]
    Unreached(String),
    /// The answer cannot be used.
    #[error("the cluster's answer cannot be used: {0}")]
    Unusable(String),
}

/// What a worker says about itself when it asks for a certificate.
#[derive(Clone, Debug, Default)]
pub struct WorkerClaims {
    /// For workers: the machine's name.
    pub machine: String,
    /// For workers on EC2: the document that EC2 signed for the machine.
    pub identity: Option<v1::Identity>,
}

/// Gets a first certificate with an invitation. Asks the invitation's servers, and the leader that they name, until one
/// grants or refuses a certificate, or `limit` has passed. The new private key is not sent.
pub async fn enrol(
    invitation: &Invitation,
    claims: WorkerClaims,
    limit: Duration,
) -> Result<Enrolled, EnrolError> {
    let live = Arc::new(Live::first(invitation.fingerprint.clone()));
    let secret = if invitation.secret == EC2 {
        ""
    } else {
        &invitation.secret
    };
    ask(&invitation.servers, live, secret, claims, limit).await
}

/// Gets a new certificate. The caller proves its identity with its current certificate, which is in `live`.
pub async fn renew(
    servers: &[String],
    live: Arc<Live>,
    claims: WorkerClaims,
    limit: Duration,
) -> Result<Enrolled, EnrolError> {
    ask(servers, live, "", claims, limit).await
}

async fn ask(
    servers: &[String],
    live: Arc<Live>,
    secret: &str,
    claims: WorkerClaims,
    limit: Duration,
) -> Result<Enrolled, EnrolError> {
    let unusable = |why: String| EnrolError::Unusable(why);
    let request = Request::create().map_err(|error| unusable(error.to_string()))?;
    let message = v1::EnrolRequest {
        timeout_us: ANSWER_TIMEOUT.as_micros() as u64,
        request: request.der.clone().into(),
        secret: secret.to_owned(),
        machine: claims.machine,
        identity: claims.identity,
    };
    let reply = reply(servers, &Security::Tls(live), &message, Instant::now() + limit).await?;
    let certificates = |all: Vec<_>| {
        all.into_iter()
            .map(|one: bytes::Bytes| CertificateDer::from(one.to_vec()))
            .collect()
    };
    let authority = if reply.issuer.is_empty() {
        None
    } else {
        let key = PrivatePkcs8KeyDer::from(reply.issuer_key.to_vec()).into();
        let issuer = CertificateDer::from(reply.issuer.to_vec());
        Some(Authority::load(issuer, &key).map_err(|error| unusable(error.to_string()))?)
    };
    let credentials = Credentials {
        authorities: certificates(reply.authorities),
        chain: certificates(reply.chain),
        key: Some(request.key()),
    };
    // Check now that the new credentials load, so that the caller never gets unusable ones.
    Live::new(credentials.clone()).map_err(|error| unusable(error.to_string()))?;
    Ok(Enrolled {
        credentials,
        authority,
        servers: reply.servers,
    })
}

async fn reply(
    servers: &[String],
    security: &Security,
    message: &v1::EnrolRequest,
    deadline: Instant,
) -> Result<v1::EnrolReply, EnrolError> {
    let mut said = "no address was given".to_owned();
    loop {
        for server in servers {
            let mut target = server.clone();
            // A server that does not lead answers with the leader's address. Leadership may have moved on meanwhile, so
            // follow several such answers.
            for _ in 0..3 {
                let asked = timeout_at(deadline, one(&target, security, message)).await;
                let Ok(asked) = asked else {
                    return Err(EnrolError::Unreached(said));
                };
                match asked {
                    Ok(reply) => return Ok(reply),
                    Err(EnrolFailure::Refused(why)) => return Err(EnrolError::Refused(why)),
                    Err(EnrolFailure::Leads(leader)) => target = leader,
                    Err(EnrolFailure::Failed(why)) => {
                        said = format!("{target}: {why}");
                        break;
                    }
                }
            }
        }
        if Instant::now() + PAUSE > deadline {
            return Err(EnrolError::Unreached(said));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// How one server answered, if not with a certificate.
enum EnrolFailure {
    /// It refused for good.
    Refused(String),
    /// The server at this address leads.
    Leads(String),
    /// This try failed, for this reason; a later one may succeed.
    Failed(String),
}

async fn one(
    address: &str,
    security: &Security,
    message: &v1::EnrolRequest,
) -> Result<v1::EnrolReply, EnrolFailure> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let endpoint = endpoint.map_err(|_| EnrolFailure::Failed("not an address".to_owned()))?;
    let endpoint = endpoint.connect_timeout(CONNECT_TIMEOUT).timeout(ANSWER_TIMEOUT);
    let channel = connect(&endpoint, security, None).await;
    let channel = channel.map_err(|error| EnrolFailure::Failed(root_cause(&error)))?;
    let reply = AccessClient::new(channel).enrol(message.clone()).await;
    reply
        .map(tonic::Response::into_inner)
        .map_err(|status| classify(&status))
}

fn classify(status: &Status) -> EnrolFailure {
    let refusal = v1::Refusal::decode(status.details()).unwrap_or_default();
    let why = status.message().to_owned();
    match (refusal.kind(), status.code()) {
        (v1::refusal::Kind::NotLeader, _) if !refusal.leader.is_empty() => {
            EnrolFailure::Leads(refusal.leader)
        }
        (v1::refusal::Kind::Rejected | v1::refusal::Kind::NotFound, _) => EnrolFailure::Refused(why),
        (_, Code::Unauthenticated | Code::PermissionDenied | Code::InvalidArgument | Code::Unimplemented) => {
            EnrolFailure::Refused(why)
        }
        _ => EnrolFailure::Failed(why),
    }
}

/// Message of the innermost error: the outer ones only say "transport error".
pub fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}
