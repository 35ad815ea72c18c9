//! The calls about who may connect. They create users and secrets, and sign certificates.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rebound_core::codec;
use rebound_core::limits::SECRET_LASTS_MAX;
use rebound_core::query::GetAudit;
use rebound_core::state::access::{Purpose, Subject, secret_id};
use rebound_core::types::micros;
use rebound_core::version::REVOCATION;
use rebound_core::write::{AuditFor, SecretAdd, UserRevoke};
use rebound_proto::v1;
use rebound_tls::{Authority, EC2, Role, SERVER_SECRET_LASTS_MAX, Who, fingerprint};

use crate::authz::{ADMIN, OPERATE, READ_VISIT, Rule, SIGNED_IN, VISIT};
use crate::backend::users::{core_role, hash};
use crate::backend::{FIRST_ADMIN, Host, wall_us};
use crate::calls;
use crate::context::{CallContext, Login, Principal};
use crate::error::{ApiError, ErrorCode};
use crate::service::Service;

mod certificates;
mod company;
mod holders;
mod join;
mod links;
mod names;
mod people;
mod provider;

use company::{begin_sign_in, finish_sign_in};
use holders::{holders, revoke_token, revoke_worker};
use join::join_users;
use links::{create_link, lasts, share_report, sign_in, sign_out};
use names::{forget_user, rename_user, unmatched};
use people::user_set;
use provider::{get_provider, set_provider};

/// How long a login code, a joining token or an added server's invitation is valid by default, in µs.
const SECRET_LASTS: u64 = 3_600_000_000;
/// How long a token that a program presents with each call is valid by default, in µs: 90 days.
const TOKEN_LASTS: u64 = 90 * 86_400 * 1_000_000;
/// Number of random bytes in a secret.
const SECRET_BYTES: usize = 20;

calls! {
    /// The calls about users, secrets and the audit log.
    Access(Service);
    "Access/Enrol", Rule::Anyone => enrol(v1::EnrolRequest) -> v1::EnrolReply;
    "Access/WhoAmI", SIGNED_IN => who_am_i(v1::WhoAmIRequest) -> v1::WhoAmIReply;
    "Access/CreateLink", SIGNED_IN => create_link(v1::CreateLinkRequest) -> v1::LinkReply;
    "Access/SignIn", Rule::Anyone => sign_in(v1::SignInRequest) -> v1::SignInReply;
    "Access/SignOut", SIGNED_IN => sign_out(v1::SignOutRequest) -> v1::SignOutReply;
    "Access/ShareReport", VISIT => share_report(v1::ShareReportRequest) -> v1::LinkReply;
    "Access/Holders", OPERATE => holders(v1::HoldersRequest) -> v1::HoldersReply;
    "Access/SetUser", OPERATE => set_user(v1::SetUserRequest) -> v1::SetUserReply;
    "Access/RevokeUser", OPERATE => revoke_user(v1::RevokeUserRequest) -> v1::RevokeUserReply;
    "Access/RenameUser", OPERATE => rename_user(v1::RenameUserRequest) -> v1::Holder;
    "Access/ForgetUser", OPERATE => forget_user(v1::ForgetUserRequest) -> v1::Holder;
    "Access/JoinUsers", OPERATE => join_users(v1::JoinUsersRequest) -> v1::Holder;
    "Access/Unmatched", OPERATE => unmatched(v1::Names) -> v1::Names;
    "Access/GetProvider", READ_VISIT => get_provider(v1::GetProviderRequest) -> v1::ProviderReply;
    "Access/SetProvider", OPERATE => set_provider(v1::SetProviderRequest) -> v1::ProviderReply;
    "Access/BeginSignIn", Rule::Anyone => begin_sign_in(v1::BeginSignInRequest) -> v1::BeginSignInReply;
    "Access/FinishSignIn", Rule::Anyone => finish_sign_in(v1::FinishSignInRequest) -> v1::SignInReply;
    "Access/RevokeWorker", ADMIN => revoke_worker(v1::RevokeWorkerRequest) -> v1::RevokeWorkerReply;
    "Access/RevokeToken", OPERATE => revoke_token(v1::RevokeTokenRequest) -> v1::RevokeTokenReply;
    "Access/AddToken", ADMIN => add_token(v1::AddTokenRequest) -> v1::AddTokenReply;
    "Access/Audit", ADMIN => audit(v1::AuditRequest) -> v1::AuditReply;
    "Access/KeepAudit", ADMIN => keep_audit(v1::KeepAuditRequest) -> v1::KeepAuditReply;
}

async fn enrol(
    service: &Service,
    call: &CallContext,
    request: v1::EnrolRequest,
) -> Result<v1::EnrolReply, ApiError> {
    use ErrorCode::{Aborted, InvalidArgument, PermissionDenied, Unauthenticated};
    let enrolled = certificates::enrol(service, call, request).await;
    enrolled.inspect_err(|error| {
        if matches!(
            error.code,
            Aborted | InvalidArgument | PermissionDenied | Unauthenticated
        ) {
            service.audit(call, "Access/Enrol", &error.message);
        }
    })
}

async fn who_am_i(
    service: &Service,
    call: &CallContext,
    _: v1::WhoAmIRequest,
) -> Result<v1::WhoAmIReply, ApiError> {
    let role = match call.principal() {
        Principal::Holder(Who::Client { role, .. }) => role.name(),
        Principal::Guest { .. } => "guest",
        // The rule lets only two other kinds of callers in: servers and local processes. Both may do everything.
        _ => Role::Admin.name(),
    };
    let (session, renewed_until) = links::renew(service, call).unwrap_or_default();
    let (login, expires_us) = match call.login() {
        Login::None => ("none", 0),
        Login::Certificate(until) => ("certificate", since_1970(until)),
        Login::Token { until, .. } => ("token", since_1970(until)),
        Login::Session { .. } => ("session", renewed_until.0),
        Login::Shared(until) => ("shared", since_1970(until)),
    };
    let visit = match call.principal() {
        Principal::Guest { visit, .. } => visit.clone(),
        _ => String::new(),
    };
    let people = service.people(call.home());
    let holder = people.holders().get(call.actor()).filter(|_| visit.is_empty());
    let account = holder.and_then(|holder| holder.person.account.as_deref());
    let ends = match call.login() {
        Login::Session { bounds, .. } => bounds
            .until
            .into_iter()
            .chain(account.and_then(|account| account.until))
            .min(),
        _ => None,
    };
    Ok(v1::WhoAmIReply {
        name: holder
            .map_or(call.actor(), |holder| holder.name(call.actor()))
            .to_owned(),
        id: holder.map(|holder| holder.id()).unwrap_or_default(),
        handle: call.actor().to_owned(),
        connected: account.is_some(),
        ends_us: ends.map_or(0, |ends| ends.0),
        role: role.to_owned(),
        environment: call.environment().to_owned(),
        login: login.to_owned(),
        expires_us,
        session,
        visit,
        cluster: service.host.cluster().to_owned(),
    })
}

/// A time in µs since 1970.
fn since_1970(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_micros() as u64)
}

async fn set_user(
    service: &Service,
    call: &CallContext,
    request: v1::SetUserRequest,
) -> Result<v1::SetUserReply, ApiError> {
    let role = people::parse_role(&request.role)?;
    let people = service
        .current_people(call, request.timeout_us, &request.environment)
        .await?;
    let handle = service
        .handle_to_set(&request.environment, &people, &request.name, role, false)
        .await?;
    people::check_new_secret(call, &request, &handle, role)
        .inspect_err(|error| service.audit(call, "Access/SetUser", &error.message))?;
    let v1::SetUserRequest {
        timeout_us,
        environment,
        name,
        lasts_us,
        token,
        ..
    } = request;
    if !token {
        service.authority()?;
    }
    // Check the time first, so that a refused request changes no role.
    let lasts = lasts(
        lasts_us,
        if token { TOKEN_LASTS } else { SECRET_LASTS },
        SECRET_LASTS_MAX,
    )?;
    let user = Subject::user(&environment, &handle);
    service
        .check_manages(call, "Access/SetUser", timeout_us, &user, Some(role))
        .await?;
    let before = service.managed(call, timeout_us).await?.holders;
    let reply = holders::effects_of_setting(&before, &environment, (&handle, &name), role);
    service
        .set_role(call, timeout_us, &environment, &handle, &name, role)
        .await?;
    let purpose = if token {
        Purpose::Bearer(user)
    } else {
        Purpose::Login(user)
    };
    let invitation = Some(add_secret(service, call, timeout_us, purpose, lasts, 1).await?);
    Ok(v1::SetUserReply {
        invitation,
        authorities: service.host.trusted_authorities(),
        ..reply
    })
}

async fn revoke_user(
    service: &Service,
    call: &CallContext,
    request: v1::RevokeUserRequest,
) -> Result<v1::RevokeUserReply, ApiError> {
    let v1::RevokeUserRequest {
        timeout_us,
        environment,
        name,
    } = request;
    let name = service
        .current_people(call, timeout_us, &environment)
        .await?
        .handle(&name);
    let user = Subject::user(&environment, &name);
    service
        .check_manages(call, "Access/RevokeUser", timeout_us, &user, None)
        .await?;
    if (name.as_str(), environment.as_str()) == FIRST_ADMIN {
        // The first admin got a certificate before the cluster had a log, so the state may not know this user. Only
        // known users can be revoked, so create the user first.
        let set = user_set(&environment, &name, core_role(Role::Admin));
        service.write(call, timeout_us, set).await?;
    }
    service
        .write_access(call, timeout_us, UserRevoke { environment, name })
        .await?;
    Ok(v1::RevokeUserReply {})
}

async fn add_token(
    service: &Service,
    call: &CallContext,
    request: v1::AddTokenRequest,
) -> Result<v1::AddTokenReply, ApiError> {
    let v1::AddTokenRequest {
        timeout_us,
        server,
        lasts_us,
        uses,
        ec2,
    } = request;
    call.login().refuse_session()?;
    service.authority()?;
    let lasts = if lasts_us == 0 { SECRET_LASTS } else { lasts_us };
    let invitation = if ec2 {
        service.host.invitation(EC2.to_owned(), 0)
    } else if server == 0 {
        add_secret(service, call, timeout_us, Purpose::Workers, lasts, uses.max(1)).await?
    } else {
        // Whoever redeems this secret gets the authority's private key, so the audit log must show this call.
        service.audit(call, &format!("Access/AddToken for server {server}"), "");
        let lasts = lasts.min(micros(SERVER_SECRET_LASTS_MAX));
        let secret =
            service
                .authority()?
                .server_secret(server, SystemTime::now(), Duration::from_micros(lasts));
        service.host.invitation(secret, wall_us().saturating_add(lasts))
    };
    Ok(v1::AddTokenReply {
        invitation: Some(invitation),
    })
}

async fn audit(
    service: &Service,
    call: &CallContext,
    request: v1::AuditRequest,
) -> Result<v1::AuditReply, ApiError> {
    let v1::AuditRequest {
        timeout_us,
        first,
        limit,
    } = request;
    let page = service.load(call, timeout_us, GetAudit { first, limit }).await?;
    Ok(codec::audit::reply(page.records, &page.span))
}

async fn keep_audit(
    service: &Service,
    call: &CallContext,
    request: v1::KeepAuditRequest,
) -> Result<v1::KeepAuditReply, ApiError> {
    let v1::KeepAuditRequest { timeout_us, days } = request;
    service.write(call, timeout_us, AuditFor { days }).await?;
    Ok(v1::KeepAuditReply {})
}

/// Creates a random secret, stores its hash in the cluster's state, and returns an invitation with the secret.
async fn add_secret(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
    purpose: Purpose,
    lasts: u64,
    uses: u32,
) -> Result<v1::Invitation, ApiError> {
    let mut authority = service.host.fingerprint();
    if service.users.version() < REVOCATION {
        authority.clear();
    }
    let mut secret = hex::encode(rand::random::<[u8; SECRET_BYTES]>());
    secret.extend(links::inviter_suffix(service, call, &purpose));
    let hash = hash(&secret);
    // The log counts in the cluster's time. A played year passes sooner than a real one.
    let rate = service.users.clock_rate();
    let lasts = lasts.saturating_mul(rate).min(SECRET_LASTS_MAX.max(lasts));
    service
        .write_access(
            call,
            timeout_us,
            SecretAdd {
                hash,
                purpose,
                lasts,
                uses,
                authority,
            },
        )
        .await?;
    Ok(v1::Invitation {
        id: secret_id(&hash),
        ..service
            .host
            .invitation(secret, wall_us().saturating_add(lasts / rate))
    })
}

impl Service {
    fn authority(&self) -> Result<Arc<Authority>, ApiError> {
        let why =
            "this server has no authority to sign with: TLS is off, or another authority signs everything";
        self.host.authority().ok_or_else(|| ApiError::invalid("tls", why))
    }
}

impl dyn Host {
    /// The addresses at which clients reach the servers.
    fn servers(&self) -> Vec<String> {
        let members = self.members().into_values();
        members.map(|member| member.client).collect()
    }

    /// The fingerprint of the authority with which this server signs; empty without one.
    fn fingerprint(&self) -> String {
        let authority = self.authority();
        authority
            .map(|one| fingerprint(one.certificate()))
            .unwrap_or_default()
    }

    /// What the new holder of a secret needs for a first connection.
    fn invitation(&self, secret: String, expires_us: u64) -> v1::Invitation {
        v1::Invitation {
            servers: self.servers(),
            fingerprint: self.fingerprint(),
            secret,
            expires_us,
            id: String::new(),
        }
    }
}
