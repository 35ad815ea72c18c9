//! The calls that list users, workers and secrets, and that revoke a worker or a secret.

use rebound_core::query::AccessView;
use rebound_core::reply::CommandError;
use rebound_core::state::access::{Holder, Purpose, Revocation, Role, Secret, Subject, secret_id};
use rebound_core::types::Time;
use rebound_core::write::Revoke;
use rebound_proto::v1;
use rebound_tls::{EC2, fingerprint};

use crate::backend::users::{hash, role_of};
use crate::backend::{FIRST_ADMIN, wall_us};
use crate::context::CallContext;
use crate::error::ApiError;
use crate::service::Service;

pub(super) async fn holders(
    service: &Service,
    call: &CallContext,
    request: v1::HoldersRequest,
) -> Result<v1::HoldersReply, ApiError> {
    let all = service.managed(call, request.timeout_us).await?;
    let authority = service.host.authority().map(|one| fingerprint(one.certificate()));
    let mut listed = list(&all, authority.as_deref(), wall_us());
    if !super::people::is_admin(call) {
        // `list` adds the first admin.
        listed
            .holders
            .retain(|one| one.role != role_name(Some(Role::Admin)));
    }
    for holder in &mut listed.holders {
        service.people(&holder.environment).show(&mut holder.by);
    }
    listed.secrets = listed
        .secrets
        .into_iter()
        .map(|secret| with_names(service, secret))
        .collect();
    Ok(listed)
}

pub(super) async fn revoke_worker(
    service: &Service,
    call: &CallContext,
    request: v1::RevokeWorkerRequest,
) -> Result<v1::RevokeWorkerReply, ApiError> {
    let what = Revocation::Worker(request.name);
    service.write(call, request.timeout_us, Revoke { what }).await?;
    Ok(v1::RevokeWorkerReply {})
}

pub(super) async fn revoke_token(
    service: &Service,
    call: &CallContext,
    request: v1::RevokeTokenRequest,
) -> Result<v1::RevokeTokenReply, ApiError> {
    // An invitation may have been wrapped when it was pasted.
    let text: String = request.token.split_whitespace().collect();
    let text = text.rsplit('/').next().unwrap_or_default();
    if text == EC2 {
        let why = "an invitation for EC2 holds no secret; revoke its machines with `rebound worker revoke`";
        return Err(ApiError::invalid("token", why));
    }
    let all = service.managed(call, request.timeout_us).await?;
    let wanted = hash(text);
    let is_meant =
        |one: &&([u8; 32], Secret)| one.0 == wanted || secret_id(&one.0).eq_ignore_ascii_case(text);
    // The error leaves out the text, which may be a secret.
    let (found, secret) = all.secrets.iter().find(is_meant).ok_or(CommandError::Missing {
        what: "such token or invitation of a user or of workers; `rebound user list` shows their ids"
            .to_owned(),
    })?;
    let what = Revocation::Secret(*found);
    service.write(call, request.timeout_us, Revoke { what }).await?;
    Ok(v1::RevokeTokenReply {
        revoked: Some(with_names(service, secret_info(found, secret))),
    })
}

/// What an admin must be told who gives a user this role. `before` are the holders before the change.
pub(super) fn effects_of_setting(
    before: &[(Subject, Holder)],
    environment: &str,
    (handle, name): (&str, &str),
    role: Role,
) -> v1::SetUserReply {
    let previous = match find(before, &Subject::user(environment, handle)) {
        Some(holder) => holder.role.filter(|old| !holder.revoked && *old != role),
        None => ((name, environment) == FIRST_ADMIN).then_some(Role::Admin),
    };
    let namesakes = before.iter().filter_map(|(subject, holder)| match subject {
        Subject::User {
            environment: other,
            name: same,
        } if holder.name(same) == name && other != environment && !holder.revoked => Some(other.clone()),
        _ => None,
    });
    v1::SetUserReply {
        previous_role: role_name(previous),
        namesakes: namesakes.collect(),
        ..Default::default()
    }
}

/// `authority` is the fingerprint of the authority that signs now, and `now_us` the wall clock.
fn list(all: &AccessView, authority: Option<&str>, now_us: u64) -> v1::HoldersReply {
    let mut holders: Vec<v1::Holder> = all.holders.iter().map(holder_info).collect();
    // The first admin got a certificate before the cluster had a log.
    let (name, environment) = FIRST_ADMIN;
    if authority.is_some() && find(&all.holders, &Subject::user(environment, name)).is_none() {
        let first = v1::Holder {
            kind: "user".to_owned(),
            environment: environment.to_owned(),
            name: name.to_owned(),
            handle: name.to_owned(),
            role: role_name(Some(Role::Admin)),
            ..Default::default()
        };
        holders.insert(0, first);
    }
    let secrets = all.secrets.iter().map(|(hash, secret)| {
        let user = secret.purpose.subject().and_then(|user| find(&all.holders, user));
        let is_invitation = matches!(secret.purpose, Purpose::Login(_) | Purpose::Workers);
        let is_replaced =
            !secret.authority.is_empty() && authority.is_some_and(|now| now != secret.authority);
        v1::SecretInfo {
            expired: secret.expires.0 <= now_us,
            ended: user.is_some_and(|user| !user.accepts_secret(secret)) || (is_invitation && is_replaced),
            ..secret_info(hash, secret)
        }
    });
    v1::HoldersReply {
        holders,
        secrets: secrets.collect(),
    }
}

/// `holders` are sorted by subject.
fn find<'a>(holders: &'a [(Subject, Holder)], subject: &Subject) -> Option<&'a Holder> {
    let at = holders.binary_search_by(|(other, _)| other.cmp(subject)).ok()?;
    Some(&holders[at].1)
}

fn with_names(service: &Service, mut secret: v1::SecretInfo) -> v1::SecretInfo {
    let people = service.people(&secret.environment);
    people.show(&mut secret.name);
    people.show(&mut secret.by);
    secret
}

pub(super) fn holder_info((subject, holder): &(Subject, Holder)) -> v1::Holder {
    let (kind, environment, handle) = names(subject);
    let account = match holder.person.account.as_deref() {
        None => "",
        Some(account) if account.until.is_none() => "refused",
        Some(account) if account.lacks_group() => "no-group",
        Some(_) if !holder.is_confirmed(Time(wall_us())) => "lapsed",
        Some(account) if account.sealed.is_empty() => "unchecked",
        Some(_) => "confirmed",
    };
    v1::Holder {
        kind: kind.to_owned(),
        environment,
        id: holder.role.map(|_| holder.id()).unwrap_or_default(),
        name: holder.name(&handle).to_owned(),
        handle: if holder.person.is_forgotten {
            String::new()
        } else {
            handle
        },
        account: account.to_owned(),
        role: role_name(holder.role),
        revoked: holder.revoked,
        made_us: holder.made.0,
        by: holder.by.clone(),
        expires_us: holder.until.map_or(0, |until| until.0),
    }
}

fn secret_info(hash: &[u8; 32], secret: &Secret) -> v1::SecretInfo {
    let kind = match secret.purpose {
        Purpose::Login(_) => "login",
        Purpose::Bearer(_) => "token",
        Purpose::Workers => "workers",
        Purpose::Link(_) => "link",
    };
    let (_, environment, name) = secret.purpose.subject().map(names).unwrap_or_default();
    v1::SecretInfo {
        kind: kind.to_owned(),
        environment,
        name,
        expires_us: secret.expires.0,
        left: secret.left,
        used_us: secret.used.map_or(0, |time| time.0),
        by: secret.by.clone(),
        id: secret_id(hash),
        ..Default::default()
    }
}

/// Kind, environment and name.
fn names(subject: &Subject) -> (&'static str, String, String) {
    match subject {
        Subject::User { environment, name } => ("user", environment.clone(), name.clone()),
        Subject::Worker { machine } => ("worker", String::new(), machine.clone()),
    }
}

fn role_name(role: Option<Role>) -> String {
    role.map(|role| role_of(role).name().to_owned())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_has_the_first_admin_and_marks_secrets_that_no_longer_work() {
        let ada = Subject::user("north", "ada");
        let holder = Holder {
            role: Some(Role::Reader),
            since: 1,
            revoked: false,
            made: Time(10),
            by: "root".into(),
            until: Some(Time(70)),
            person: Default::default(),
        };
        let secret = |purpose, made, expires, authority: &str| {
            let secret = Secret {
                purpose,
                expires: Time(expires),
                left: 1,
                used: None,
                made: Time(made),
                by: "root".into(),
                authority: authority.into(),
            };
            ([0xab; 32], secret)
        };
        let all = AccessView {
            holders: vec![(ada.clone(), holder)],
            secrets: vec![
                secret(Purpose::Workers, 11, 99, "new"),
                secret(Purpose::Workers, 11, 50, "new"),
                secret(Purpose::Workers, 11, 99, "old"),
                secret(Purpose::Bearer(ada.clone()), 11, 99, "old"),
                secret(Purpose::Bearer(ada), 9, 99, "new"),
            ],
        };
        let listed = list(&all, Some("new"), 50);
        let holders: Vec<_> = listed
            .holders
            .iter()
            .map(|one| (&*one.name, one.expires_us))
            .collect();
        assert_eq!(holders, [("root", 0), ("ada", 70)]);
        let states: Vec<_> = listed
            .secrets
            .iter()
            .map(|one| (one.expired, one.ended))
            .collect();
        let (valid, expired, ended) = ((false, false), (true, false), (false, true));
        assert_eq!(states, [valid, expired, ended, valid, ended]);
        assert_eq!(listed.secrets[0].id, "abababababab");
    }
}
