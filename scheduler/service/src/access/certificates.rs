//! Signs certificates for users, workers and servers. Start with [`enrol`].

use std::time::{Duration, SystemTime};

use rebound_core::state::access::Subject;
use rebound_core::types::{Caller, ReplicaId, Time, micros};
use rebound_core::version::REVOCATION;
use rebound_core::write::{Enrol, Enrolled};
use rebound_proto::v1;
use rebound_tls::{Name, Role, Who};

use crate::backend::users::{hash, role_of, subject};
use crate::backend::{SERVER_CERTIFICATE_LASTS, wall_us};
use crate::context::{CallContext, Login, Principal};
use crate::error::{ApiError, ErrorCode};
use crate::service::Service;

/// How long a worker's certificate is valid if the worker has sent the document that EC2 signed for its machine. With
/// the document it can get a new certificate at any time.
const EC2_WORKER_LASTS: Duration = Duration::from_secs(3600);
/// How long a worker's certificate is valid if the worker has no EC2 identity document. The worker renews the
/// certificate after half of that time. The other half is enough for a weekend during which the machine is off or no
/// server leads.
const WORKER_LASTS: Duration = Duration::from_secs(7 * 86_400);
/// How long a user's certificate is valid. `rebound` renews it when the user runs a command after half of that time.
const USER_LASTS: Duration = Duration::from_secs(30 * 86_400);

/// Signs a certificate for a caller with an invitation, a valid certificate, or a document that EC2 signed.
pub(super) async fn enrol(
    service: &Service,
    call: &CallContext,
    request: v1::EnrolRequest,
) -> Result<v1::EnrolReply, ApiError> {
    if let Some(invited) = service.authority()?.server_of(&request.secret, SystemTime::now()) {
        return enrol_server(
            service,
            call,
            &request.request,
            invited.map_err(ApiError::denied)?,
        );
    }
    let (hash, subject) = if request.secret.is_empty() {
        (None, Some(proven(service, call, &request)?))
    } else {
        let machine = request.machine.clone();
        let worker = (!machine.is_empty()).then_some(Subject::Worker { machine });
        (Some(hash(&request.secret)), worker)
    };
    let lasts = match subject {
        Some(Subject::Worker { .. }) if request.identity.is_some() => EC2_WORKER_LASTS,
        Some(Subject::Worker { .. }) => WORKER_LASTS,
        _ => USER_LASTS,
    };
    let until = (service.users.version() >= REVOCATION).then(|| Time(wall_us() + micros(lasts)));
    let mut origin = call.origin(request.timeout_us);
    name_redeemer(service, &mut origin.by, hash.as_ref(), subject.as_ref());
    let enrolled = service
        .write_anywhere(origin, Enrol { hash, subject, until }.into())
        .await?;
    let unnamed = || {
        ApiError::new(
            ErrorCode::Internal,
            "the leader has named no holder of the certificate",
        )
    };
    let Enrolled {
        serial,
        subject,
        role,
    } = enrolled.ok_or_else(unnamed)?;
    // A renewal must not give the role that its user has got while the call was on its way.
    if let (None, Some(Who::Client { role: old, .. })) = (hash, certificate_holder(call))
        && role.map(role_of) != Some(*old)
    {
        return Err(ApiError::denied(
            "your role has changed; ask an admin for an invitation",
        ));
    }
    let who = match subject {
        Subject::Worker { machine } => Who::Worker(machine),
        Subject::User { environment, name } => Who::Client {
            environment,
            role: role.map_or(Role::Reader, role_of),
            name,
        },
    };
    sign(service, &request.request, who, serial, lasts)
}

/// Signs the certificate of a joining server. That server's invitation needs no log entry, because the first servers of
/// a cluster join before there is a leader. This server accepts the invitation only until the invited server has
/// connected to it.
fn enrol_server(
    service: &Service,
    call: &CallContext,
    request: &[u8],
    id: u64,
) -> Result<v1::EnrolReply, ApiError> {
    service.users.check_member(id).map_err(ApiError::denied)?;
    if service.host.has_joined(ReplicaId(id)) {
        let why = format!("server {id} has its certificate already; an invitation works once");
        return Err(ApiError::denied(why));
    }
    let signed = sign(service, request, Who::Server(id), 0, SERVER_CERTIFICATE_LASTS)?;
    service.audit(call, &format!("Access/Enrol of server {id}"), "");
    Ok(signed)
}

/// Identifies a caller who asks for a certificate without a login code or joining token. The caller must have a valid
/// certificate, or an identity document that EC2 signed for its machine. A bearer token does not count: the certificate
/// could still be renewed after the token has expired.
fn proven(service: &Service, call: &CallContext, request: &v1::EnrolRequest) -> Result<Subject, ApiError> {
    if let Some(subject) = certificate_holder(call).and_then(subject) {
        return Ok(subject);
    }
    let (Some(identity), Some(identities)) = (&request.identity, &service.identities) else {
        return Err(ApiError::unauthenticated(
            "a certificate needs a login code, a joining token, or a valid certificate",
        ));
    };
    let machine = identities.machine_of(identity).map_err(ApiError::denied)?;
    Ok(Subject::Worker { machine })
}

/// A caller who redeems a login code or joining token has no name yet. So the audit log names the user or the machine
/// that the certificate is for.
fn name_redeemer(service: &Service, by: &mut Caller, hash: Option<&[u8; 32]>, subject: Option<&Subject>) {
    let invited = hash.and_then(|hash| service.users.invited(hash));
    match hash.and(invited.as_ref().or(subject)) {
        Some(Subject::User { environment, name }) => {
            by.environment.clone_from(environment);
            by.actor.clone_from(name);
        }
        Some(Subject::Worker { machine }) => by.actor.clone_from(machine),
        None => {}
    }
}

/// Signs a certificate. The reply also has what else its holder needs: the cluster's authorities, the servers' addresses
/// and, for a server, the private key of the authority.
fn sign(
    service: &Service,
    request: &[u8],
    who: Who,
    serial: u64,
    lasts: Duration,
) -> Result<v1::EnrolReply, ApiError> {
    let authority = service.authority()?;
    let cluster = service.host.certificate_cluster();
    let name = Name { cluster, who };
    let own = authority
        .sign(request, &name, serial, SystemTime::now(), lasts)
        .map_err(|error| ApiError::new(ErrorCode::InvalidArgument, error.to_string()))?;
    let issuer = authority.certificate().to_vec();
    tracing::info!(%name, serial, "certificate signed");
    let mut reply = v1::EnrolReply {
        chain: vec![own.to_vec().into(), issuer.clone().into()],
        authorities: service.host.trusted_authorities(),
        name: name.to_string(),
        servers: service.host.servers(),
        ..Default::default()
    };
    if matches!(name.who, Who::Server(_)) {
        reply.issuer = issuer.into();
        reply.issuer_key = authority.key().secret_der().to_vec().into();
    }
    Ok(reply)
}

/// The holder of the certificate with which the call was made.
fn certificate_holder(call: &CallContext) -> Option<&Who> {
    match call.principal() {
        Principal::Holder(who) if matches!(call.login(), Login::Certificate(_)) => Some(who),
        _ => None,
    }
}
