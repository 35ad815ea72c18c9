//! Changes of users and secrets that somebody other than an admin makes ([`Command::Delegated`]).
//!
//! The service checks the caller's role. What depends on the state is checked here, in the entry that makes the change:
//! otherwise an operator could get a token of a user who is just becoming an admin.

use super::{Purpose, Role, Subject};
use crate::command::Command;
use crate::limits::{
    ACCESS_RESERVE_PERCENT, ENVIRONMENT_SECRETS_MAX, ENVIRONMENT_USERS_MAX, HOLDERS_MAX, SECRETS_MAX,
    USER_SECRETS_MAX,
};
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};

impl State {
    pub(crate) fn delegated(
        &mut self,
        context: &mut Context,
        command: &Command,
    ) -> Result<Reply, CommandError> {
        let environment = &context.by.environment;
        let caller = Subject::user(environment, &context.by.actor);
        match command {
            Command::UserSet {
                environment: of,
                name,
                role,
            } if !role.spans_cluster() => {
                let user = Subject::user(of, name);
                self.check_tenant(environment, &user)?;
                if self.access.holder(&user).is_none() {
                    self.room_for_user(environment)?;
                }
            }
            Command::UserRevoke {
                environment: of,
                name,
            } => self.check_tenant(environment, &Subject::user(of, name))?,
            Command::Person { user, change } if !change.role().is_some_and(Role::spans_cluster) => {
                self.check_tenant(environment, user)?;
                if self.access.holder(user).is_none() {
                    self.room_for_user(environment)?;
                }
            }
            Command::SecretAdd { purpose, .. } => {
                let user = purpose.subject().ok_or_else(only_admins)?;
                // A monitor needs a link of her own to see the map.
                if !(matches!(purpose, Purpose::Link(_)) && *user == caller) {
                    self.check_tenant(environment, user)?;
                }
                self.room_for_secret(environment, user)?;
            }
            _ => return Err(only_admins()),
        }
        self.dispatch(context, command)
    }

    /// Refuses a user of another environment, an admin and a monitor, also a revoked one.
    fn check_tenant(&self, environment: &str, user: &Subject) -> Result<(), CommandError> {
        let role = self.access.holder(user).and_then(|holder| holder.role);
        if user.is_in(environment) && !role.is_some_and(Role::spans_cluster) {
            Ok(())
        } else {
            Err(only_admins())
        }
    }

    fn room_for_user(&self, environment: &str) -> Result<(), CommandError> {
        let (holders, own) = (&self.access.holders, self.access.users_of(environment));
        check_quota("users", own.count(), ENVIRONMENT_USERS_MAX)?;
        check_reserve(
            "users and workers before only admins add more",
            holders.len(),
            HOLDERS_MAX,
        )
    }

    fn room_for_secret(&self, environment: &str, user: &Subject) -> Result<(), CommandError> {
        let owners = || self.access.secrets().filter_map(|(_, one)| one.purpose.subject());
        let of_user = owners().filter(|owner| *owner == user).count();
        check_quota(
            "links, tokens and invitations of this user",
            of_user,
            USER_SECRETS_MAX,
        )?;
        let own = owners().filter(|owner| owner.is_in(environment)).count();
        check_quota("links, tokens and invitations", own, ENVIRONMENT_SECRETS_MAX)?;
        check_reserve(
            "secrets before only admins add more",
            self.access.secrets.len(),
            SECRETS_MAX,
        )
    }
}

fn only_admins() -> CommandError {
    CommandError::Invalid {
        field: "name",
        why: "only an admin may make this change".to_owned(),
    }
}

fn check_quota(what: &'static str, have: usize, limit: usize) -> Result<(), CommandError> {
    if have < limit {
        return Ok(());
    }
    Err(CommandError::Quota {
        field: "name",
        what,
        have: have as u64,
        more: 1,
        limit: limit as u64,
        retry_at: None,
        retry_after: std::time::Duration::ZERO,
    })
}

fn check_reserve(what: &'static str, have: usize, max: usize) -> Result<(), CommandError> {
    let limit = max - max * ACCESS_RESERVE_PERCENT / 100;
    if have < limit {
        return Ok(());
    }
    Err(CommandError::TooMany {
        field: "name",
        limit: limit as u64,
        what,
    })
}
