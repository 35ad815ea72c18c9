//! The calls that sign a browser in with a link, that sign it out, and that share one report.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rebound_core::limits::SECRET_LASTS_MAX;
use rebound_core::query::{GetHolder, GetSecret, GetSigningKey};
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::access::{Bounds, Holder, Link, Purpose, Role, SigningKey, Subject};
use rebound_core::state::visits::VisitRef;
use rebound_core::types::{Time, micros};
use rebound_core::version::SIGN_OUT;
use rebound_core::write::{SetSigningKey, SignIn, SignOut};
use rebound_proto::v1;
use rebound_tls::Who;

use super::people::parse_role;
use super::{SECRET_LASTS, add_secret, since_1970};
use crate::backend::tickets::{Grant, Ticket};
use crate::backend::users::{core_role, hash, role_of};
use crate::backend::{FIRST_ADMIN, NodeError, wall_us};
use crate::context::{CallContext, Login, Principal};
use crate::error::ApiError;
use crate::service::Service;

/// How long a session lasts after its last renewal. With an account at a provider, renewals do not count.
pub(super) const SESSION_LASTS: Duration = Duration::from_secs(30 * 86_400);
/// How long a shared link is valid by default.
const SHARE_LASTS: Duration = Duration::from_secs(7 * 86_400);
/// How long a shared link is valid at most.
const SHARE_LASTS_MAX: Duration = Duration::from_secs(30 * 86_400);

pub(super) async fn create_link(
    service: &Service,
    call: &CallContext,
    request: v1::CreateLinkRequest,
) -> Result<v1::LinkReply, ApiError> {
    if matches!(call.principal(), Principal::Guest { .. }) {
        return Err(ApiError::denied("a shared link opens only its report and photos"));
    }
    let timeout_us = request.timeout_us;
    let lasts = lasts(request.lasts_us, SECRET_LASTS, SECRET_LASTS_MAX)?;
    let role = (!request.role.is_empty())
        .then(|| parse_role(&request.role))
        .transpose()?;
    let is_unnamed = request.name.is_empty();
    let (name, environment) = if is_unnamed {
        (call.actor(), call.home())
    } else {
        (request.name.as_str(), call.environment())
    };
    let environment = if request.environment.is_empty() {
        environment
    } else {
        request.environment.as_str()
    };
    let people = service.current_people(call, timeout_us, environment).await?;
    let handle = match role {
        _ if is_unnamed => name.to_owned(),
        Some(role) => {
            service
                .handle_to_set(environment, &people, name, role, true)
                .await?
        }
        None => people.handle(name),
    };
    let handle = handle.as_str();
    let user = Subject::user(environment, handle);
    // With the key in place now, all servers have it by the time the link is redeemed.
    signing_key(service, call, timeout_us).await?;

    let mut previous_role = None;
    let (role, bounds) = match call.principal() {
        Principal::Holder(Who::Client { role: own, .. })
            if (environment, handle) == (call.home(), call.actor()) =>
        {
            if role.is_some_and(|role| role != core_role(*own)) {
                return Err(ApiError::invalid(
                    "role",
                    format!("your own link has your role, {own}"),
                ));
            }
            let holder = service.read(call, timeout_us, GetHolder(user.clone())).await?;
            if holder
                .as_ref()
                .is_some_and(|holder| holder.person.account.is_some())
            {
                return Err(ApiError::denied(
                    "sign in with your company's account on the other device",
                ));
            }
            (core_role(*own), bounds(call, holder.as_ref())?)
        }
        Principal::Holder(_) if is_unnamed => {
            return Err(ApiError::invalid("name", "say whom the link signs in"));
        }
        _ => {
            let holder = service
                .check_manages(call, "Access/CreateLink", timeout_us, &user, role)
                .await?;
            if role.is_none() && holder.as_ref().is_some_and(Holder::has_left) {
                return Err(ApiError::invalid(
                    "name",
                    "this person is revoked; her id and a role let her in again",
                ));
            }
            let is_first_admin = (handle, environment) == FIRST_ADMIN && holder.is_none();
            // A caller who needs no credentials may do everything, and becomes a user with her first link.
            let role = role.or((is_unnamed && holder.is_none()).then_some(Role::Admin));
            let present = holder
                .as_ref()
                .and_then(|holder| holder.role)
                .or(is_first_admin.then_some(Role::Admin));
            // To record the first admin would end her certificate.
            if let Some(role) = role.filter(|role| !(is_first_admin && *role == Role::Admin)) {
                service
                    .set_role(call, timeout_us, environment, handle, name, role)
                    .await?;
                previous_role =
                    present.filter(|old| *old != role && holder.is_none_or(|holder| !holder.revoked));
            }
            let unknown = || ApiError::invalid("role", format!("there is no {user} yet; name a role"));
            (role.or(present).ok_or_else(unknown)?, Bounds::default())
        }
    };
    let purpose = Purpose::Link(Box::new(Link { user, role, bounds }));
    let made = add_secret(service, call, timeout_us, purpose, lasts, 1).await?;
    let role_name = |role| role_of(role).name().to_owned();
    Ok(v1::LinkReply {
        secret: made.secret,
        expires_us: bounds
            .until
            .map_or(made.expires_us, |until| until.0.min(made.expires_us)),
        base_url: service.host.web_url(),
        id: made.id,
        environment: environment.to_owned(),
        name: service.people(environment).name(handle).to_owned(),
        role: role_name(role),
        previous_role: previous_role.map(role_name).unwrap_or_default(),
    })
}

/// How the secret of a link for somebody else ends: a dot, and the inviter's name. So the page can say whom to ask, when
/// the cluster has long forgotten the link. The names of the first admin and of local callers would tell a rep nothing.
pub(super) fn inviter_suffix(service: &Service, call: &CallContext, purpose: &Purpose) -> Option<String> {
    let inviter = Subject::user(call.home(), call.actor());
    let is_for_other = matches!(purpose, Purpose::Link(link) if link.user != inviter);
    let is_named =
        matches!(call.principal(), Principal::Holder(_)) && (call.actor(), call.home()) != FIRST_ADMIN;
    (is_for_other && is_named).then(|| {
        format!(
            ".{}",
            URL_SAFE_NO_PAD.encode(service.people(call.home()).name(call.actor()))
        )
    })
}

pub(super) async fn sign_in(
    service: &Service,
    call: &CallContext,
    request: v1::SignInRequest,
) -> Result<v1::SignInReply, ApiError> {
    // One error for all causes, so that it tells nothing to somebody who guesses.
    let refuse = || {
        let why = "the link was used before, has expired or is incomplete; ask for a new one";
        service.audit(call, "Access/SignIn", why);
        ApiError::unauthenticated(why)
    };
    let (timeout_us, hash) = (request.timeout_us, hash(&request.secret));
    let secret = service.read(call, timeout_us, GetSecret(hash)).await?;
    let secret = secret.map(|secret| service.users.in_real_time(secret));
    let secret = secret
        .filter(|secret| secret.is_valid(Time(wall_us())))
        .ok_or_else(refuse)?;
    let Purpose::Link(link) = secret.purpose else {
        return Err(refuse());
    };
    let Subject::User { environment, name } = link.user else {
        return Err(refuse());
    };
    let session = session(environment, name, link.role, secret.made, link.bounds);
    if !service.users.accepts(&session) {
        return Err(refuse());
    }
    let key = signing_key(service, call, timeout_us).await?;
    // The audit log names the user whom the link signs in.
    let mut origin = call.origin(timeout_us);
    origin.by.environment.clone_from(&session.environment);
    origin.by.actor.clone_from(&session.name);
    match service.node.write(origin, SignIn { hash }).await {
        Ok(()) => Ok(v1::SignInReply {
            session: session.sign(key),
            test: None,
        }),
        Err(NodeError::Refused(RequestError::Rejected(CommandError::Missing { .. }))) => Err(refuse()),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn sign_out(
    service: &Service,
    call: &CallContext,
    request: v1::SignOutRequest,
) -> Result<v1::SignOutReply, ApiError> {
    let session = match call.login() {
        Login::Session { since, .. } if service.users.version() >= SIGN_OUT => since,
        _ => return Ok(v1::SignOutReply { ended: false }),
    };
    let user = Subject::user(call.home(), call.actor());
    service
        .write(call, request.timeout_us, SignOut { user, session })
        .await?;
    Ok(v1::SignOutReply { ended: true })
}

pub(super) async fn share_report(
    service: &Service,
    call: &CallContext,
    request: v1::ShareReportRequest,
) -> Result<v1::LinkReply, ApiError> {
    let timeout_us = request.timeout_us;
    let lasts = lasts(request.lasts_us, micros(SHARE_LASTS), micros(SHARE_LASTS_MAX))?;
    let id = service
        .visit(call, timeout_us, VisitRef::Id(request.visit))
        .await?
        .row
        .id;
    let key = signing_key(service, call, timeout_us).await?;
    let maker = Subject::user(call.home(), call.actor());
    let maker = service.read(call, timeout_us, GetHolder(maker)).await?;
    let audited = format!(
        "Access/ShareReport: visit {id}, for {} s",
        Duration::from_micros(lasts).as_secs()
    );
    let ticket = Ticket {
        environment: call.home().to_owned(),
        name: call.actor().to_owned(),
        since: maker.as_ref().map_or(Time(0), |maker| maker.made),
        bounds: bounds(call, maker.as_ref())?,
        expires: Time(0),
        grants: Grant::Visit {
            environment: call.environment().to_owned(),
            id,
        },
    };
    let ticket = ticket.expiring(Time(wall_us() + lasts));
    service.audit_now(call, &audited).await;
    Ok(v1::LinkReply {
        secret: ticket.sign(key),
        expires_us: ticket.expires.0,
        base_url: service.host.web_url(),
        ..Default::default()
    })
}

/// If the caller has a session: a new one in its place, and when that expires.
pub(super) fn renew(service: &Service, call: &CallContext) -> Option<(String, Time)> {
    let (
        Login::Session { since, mut bounds },
        Principal::Holder(Who::Client {
            environment,
            role,
            name,
        }),
    ) = (call.login(), call.principal())
    else {
        return None;
    };
    if service
        .people(environment)
        .holders()
        .get(name)
        .is_some_and(|holder| holder.person.account.is_some())
    {
        bounds
            .until
            .get_or_insert(Time(wall_us() + micros(SESSION_LASTS)));
    }
    let session = session(environment.clone(), name.clone(), core_role(*role), since, bounds);
    Some((session.sign(service.users.signing_key()?), session.expires))
}

/// A session that begins now.
pub(super) fn session(environment: String, name: String, role: Role, since: Time, bounds: Bounds) -> Ticket {
    let (expires, grants) = (Time(wall_us() + micros(SESSION_LASTS)), Grant::Session(role));
    Ticket {
        environment,
        name,
        since,
        bounds,
        expires,
        grants,
    }
    .expiring(expires)
}

/// What limits the caller's own login. `holder` is the caller in the cluster's state.
fn bounds(call: &CallContext, holder: Option<&Holder>) -> Result<Bounds, ApiError> {
    let (token, until) = match (call.login(), call.principal()) {
        (Login::Session { bounds, .. }, _) => return Ok(bounds),
        (Login::Token { hash, until }, _) => (Some(hash), Some(until)),
        // A user whom the cluster knows can renew her certificate for as long as she is not changed.
        (Login::Certificate(until), _) => (None, holder.is_none().then_some(until)),
        (Login::None, Principal::Local) => (None, None),
        (Login::None | Login::Shared(_), _) => {
            return Err(ApiError::unauthenticated("your login has just ended"));
        }
    };
    let until = until.map(|until| Time(since_1970(until)));
    Ok(Bounds { token, until })
}

/// The time that a request asks for, in µs, or else the default.
pub(super) fn lasts(asked: u64, default: u64, max: u64) -> Result<u64, ApiError> {
    if asked > max {
        let days = Duration::from_micros(max).as_secs() / 86_400;
        return Err(ApiError::invalid(
            "lasts",
            format!("must be longer than 0, and at most {days} days"),
        ));
    }
    Ok(if asked == 0 { default } else { asked })
}

/// The cluster's key. Makes one if there is none.
pub(super) async fn signing_key(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
) -> Result<SigningKey, ApiError> {
    if let Some(key) = service.users.signing_key() {
        return Ok(key);
    }
    let key = SigningKey(rand::random());
    service.write(call, timeout_us, SetSigningKey { key }).await?;
    let first = service.read(call, timeout_us, GetSigningKey).await?;
    let stored = first.ok_or(RequestError::Unknown)?;
    Ok(service.users.signing_key_from(stored))
}
