//! What an environment's operator may see and change of its people.

use rebound_core::query::{AccessView, GetAccess, GetHolder};
use rebound_core::state::access::{Holder, Role, Subject};
use rebound_core::write::{ClientCommand, Delegated, UserSet};
use rebound_proto::v1;

use crate::authz::{ADMIN, OPERATE, allow};
use crate::backend::FIRST_ADMIN;
use crate::backend::users::core_role;
use crate::context::{CallContext, Login};
use crate::error::ApiError;
use crate::service::Service;

pub(super) fn is_admin(call: &CallContext) -> bool {
    allow(ADMIN, call).is_ok()
}

pub(super) fn parse_role(text: &str) -> Result<Role, ApiError> {
    let role = text.parse::<rebound_tls::Role>();
    role.map(core_role)
        .map_err(|why| ApiError::invalid("role", why.to_string()))
}

/// Refuses a token or an invitation with which the caller would outlast her own login, or come from a browser's session
/// to a certificate. An admin's token may do all that: it always could.
pub(super) fn check_new_secret(
    call: &CallContext,
    request: &v1::SetUserRequest,
    handle: &str,
    role: Role,
) -> Result<(), ApiError> {
    let is_bounded = match call.login() {
        Login::Session { .. } => true,
        Login::Certificate(_) => false,
        _ => !is_admin(call),
    };
    let why = if !is_bounded {
        return Ok(());
    } else if !request.token {
        "an invitation gives a certificate, so you need one yourself; make a link or a token instead"
    } else if role == Role::Admin {
        "a browser's session makes no token of an admin; use the command line"
    } else if (request.environment.as_str(), handle) == (call.home(), call.actor()) {
        "a new token of your own would outlast your present login; ask another operator or an admin"
    } else {
        return Ok(());
    };
    Err(ApiError::denied(why))
}

impl Service {
    /// The users and secrets that the caller may manage.
    pub(super) async fn managed(&self, call: &CallContext, timeout_us: u64) -> Result<AccessView, ApiError> {
        let mut all = self.read(call, timeout_us, GetAccess).await?;
        for (_, secret) in &mut all.secrets {
            *secret = self.users.in_real_time(secret.clone());
        }
        all.holders.retain(|(_, holder)| !holder.person.is_forgotten);
        if !is_admin(call) {
            let AccessView { holders, secrets } = &mut all;
            holders.retain(|(user, holder)| {
                user.is_in(call.environment()) && !holder.role.is_some_and(Role::spans_cluster)
            });
            let is_managed = |user: &Subject| holders.binary_search_by(|(other, _)| other.cmp(user)).is_ok();
            secrets.retain(|(_, secret)| secret.purpose.subject().is_some_and(is_managed));
        }
        Ok(all)
    }

    /// Checks that the caller may change a user, and give the user `role`. Returns the user, if the cluster knows her.
    /// A refusal goes into the audit log under `call_name`.
    pub(super) async fn check_manages(
        &self,
        call: &CallContext,
        call_name: &str,
        timeout_us: u64,
        user: &Subject,
        role: Option<Role>,
    ) -> Result<Option<Holder>, ApiError> {
        self.check(call, call_name, OPERATE)?;
        let holder = self.read(call, timeout_us, GetHolder(user.clone())).await?;
        let mut roles = role
            .into_iter()
            .chain(holder.as_ref().and_then(|holder| holder.role));
        let is_first_admin = *user == Subject::user(FIRST_ADMIN.1, FIRST_ADMIN.0);
        let why = if is_admin(call) {
            return Ok(holder);
        } else if !user.is_in(call.environment()) {
            format!(
                "you belong to environment {:?}; only admins manage the people of another one",
                call.environment()
            )
        } else if is_first_admin || roles.any(Role::spans_cluster) {
            "only admins manage admins and monitors".to_owned()
        } else {
            return Ok(holder);
        };
        self.audit(call, call_name, &why);
        Err(ApiError::denied(why))
    }

    /// Changes a user or adds a secret. Unless the caller is an admin, the core applies a tenant's limits.
    pub(super) async fn write_access(
        &self,
        call: &CallContext,
        timeout_us: u64,
        change: impl Into<ClientCommand>,
    ) -> Result<(), ApiError> {
        let mut change: ClientCommand = change.into();
        if !is_admin(call) {
            let command = Box::new(change.command().clone());
            change = Delegated { command }.into();
        }
        self.write(call, timeout_us, change).await?;
        Ok(())
    }
}

/// The write that adds a user, or changes her role.
pub(super) fn user_set(environment: &str, name: &str, role: Role) -> UserSet {
    UserSet {
        environment: environment.to_owned(),
        name: name.to_owned(),
        role,
    }
}
