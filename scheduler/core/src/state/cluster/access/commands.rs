//! Commands about users, workers and secrets, and the checks of their records.

use super::{Access, Holder, Purpose, Role, Secret, Subject};
use crate::event::Fact;
use crate::limits::{HOLDERS_MAX, SECRET_LASTS_MAX, SECRETS_MAX, WORKER_KNOWN_FOR};
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, InstanceId, Time};
use crate::validate;
use crate::version::{REVOCATION, WEB};

impl State {
    /// Users, workers and secrets.
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// The role of a user who exists and is not revoked.
    pub(super) fn role_of(&self, user: &Subject) -> Result<Option<Role>, CommandError> {
        match self.access.holder(user) {
            Some(holder) if !holder.revoked => Ok(holder.role),
            Some(_) => {
                let why = format!("{user} is revoked; `rebound user add` makes the user valid again");
                Err(invalid("name", why))
            }
            None => Err(CommandError::NoSuchUser { user: user.clone() }),
        }
    }

    /// Rejects a new user or worker if the limit on the number of users and workers is reached.
    pub(super) fn check_holder_limit(&self, subject: &Subject) -> Result<(), CommandError> {
        if self.access.holder(subject).is_some() || self.access.holders.len() < HOLDERS_MAX {
            Ok(())
        } else {
            Err(CommandError::TooMany {
                field: "name",
                limit: HOLDERS_MAX as u64,
                what: "users and workers",
            })
        }
    }

    pub(crate) fn user_set(
        &mut self,
        context: &mut Context,
        environment: &str,
        name: &str,
        role: Role,
    ) -> Result<Reply, CommandError> {
        let user = Subject::user(environment, name);
        validate::subject(&user)?;
        self.check_holder_limit(&user)?;
        match self.access.holder(&user) {
            None if self.access.called(environment, name).is_some() => {
                return Err(super::people::name_in_use());
            }
            Some(holder) if holder.person.is_forgotten => {
                return Err(invalid("name", "this person is forgotten for good"));
            }
            _ => {}
        }
        let is_so = |holder: &Holder| !holder.revoked && holder.role == Some(role);
        if !self.access.holder(&user).is_some_and(is_so) {
            self.renew_user(context, &user, role);
            context.emit(EnvId::default(), None, Fact::UserSet { user, role });
        }
        Ok(Reply::Done)
    }

    pub(crate) fn user_revoke(
        &mut self,
        context: &mut Context,
        environment: &str,
        name: &str,
    ) -> Result<Reply, CommandError> {
        let user = Subject::user(environment, name);
        match self.access.holder(&user) {
            None => Err(CommandError::NoSuchUser { user }),
            Some(holder) if holder.revoked => Ok(Reply::Done),
            Some(_) => {
                self.access.revoke(context.index, &user);
                context.emit(EnvId::default(), None, Fact::UserRevoked { user });
                Ok(Reply::Done)
            }
        }
    }

    /// Adds a secret, or renews it if it already exists with the same purpose.
    pub(crate) fn secret_add(
        &mut self,
        context: &mut Context,
        hash: &[u8; 32],
        purpose: &Purpose,
        lasts: u64,
        uses: u32,
        authority: &str,
    ) -> Result<Reply, CommandError> {
        // The leader has added the lag of the cluster's clock, which may exceed the limit.
        let limit = if self.version() < REVOCATION {
            u64::MAX
        } else {
            SECRET_LASTS_MAX
        };
        validate::secret(purpose, lasts.min(limit), uses)?;
        if let Purpose::Link(link) = purpose {
            self.check_link(link)?;
        } else if let Some(user) = purpose.subject() {
            self.role_of(user)?;
        }
        match self.access.secret(hash) {
            // Reject a valid secret that is added again for another purpose. Otherwise one user could get the
            // certificate of another user.
            Some(one) if one.is_valid(context.at) && one.purpose != *purpose => {
                return Err(CommandError::Conflict { what: "hash" });
            }
            None if self.access.secrets.len() >= SECRETS_MAX => {
                return Err(CommandError::TooMany {
                    field: "hash",
                    limit: SECRETS_MAX as u64,
                    what: "secrets at once",
                });
            }
            _ => {}
        }
        let secret = Secret {
            purpose: purpose.clone(),
            expires: Time(context.at.0.saturating_add(lasts)),
            left: uses,
            used: None,
            made: context.at,
            by: context.by.actor.clone(),
            authority: authority.to_owned(),
        };
        self.access.add(context.index, *hash, secret);
        let purpose = purpose.clone();
        context.emit(EnvId::default(), None, Fact::SecretAdded { purpose });
        Ok(Reply::Done)
    }

    /// The user or worker that gets a certificate in return for a secret. `asked`: the user or worker that the request
    /// names, if any. The error is the same whether the secret has expired, was used up or never existed, so that it
    /// reveals nothing to somebody who guesses secrets.
    pub(crate) fn redeemer(
        &self,
        at: Time,
        hash: &[u8; 32],
        asked: Option<&Subject>,
    ) -> Result<Subject, CommandError> {
        let Some(secret) = self.access.secret(hash).filter(|secret| secret.is_valid(at)) else {
            let why = "it has expired, was used up or is mistyped; ask an admin for a new one (for users: `rebound user \
                       add`)";
            return Err(invalid("secret", why));
        };
        match (&secret.purpose, asked) {
            (Purpose::Bearer(_), _) => Err(invalid(
                "secret",
                "it is a token for calls, and gives no certificate; send it with each call",
            )),
            (Purpose::Link(_), _) => Err(invalid(
                "secret",
                "it is a link for a browser, and gives no certificate",
            )),
            (Purpose::Login(user), Some(other)) if user != other => Err(invalid(
                "secret",
                format!("it is for {user}, and not for {other}"),
            )),
            (Purpose::Login(user), _) => Ok(user.clone()),
            (Purpose::Workers, Some(worker @ Subject::Worker { .. })) => Ok(worker.clone()),
            (Purpose::Workers, _) => Err(invalid(
                "subject",
                "the secret is for machines that join as workers; name the machine",
            )),
        }
    }

    /// Checks that a machine may get a certificate without a secret: the cluster bought the machine, or remembers that
    /// the machine had a certificate before.
    pub(crate) fn check_machine_enrolment(&self, machine: &str) -> Result<(), CommandError> {
        let known = Subject::Worker {
            machine: machine.to_owned(),
        };
        let is_bought = self.machines.get(&InstanceId(machine.to_owned())).is_some();
        if is_bought || self.access.holder(&known).is_some() {
            Ok(())
        } else {
            Err(invalid(
                "machine",
                "this cluster has not bought this machine; join with a token of `rebound worker token create`",
            ))
        }
    }

    /// Rejects a bought machine that has ended: it gets no certificate any more.
    fn is_there(&self, machine: &str) -> Result<(), CommandError> {
        match self.machines.get(&InstanceId(machine.to_owned())) {
            Some(bought) if !bought.is_live() => Err(invalid("machine", "this machine has ended")),
            _ => Ok(()),
        }
    }

    /// Approves issuing a certificate. If a worker redeems a secret for it, the worker's earlier certificates become
    /// invalid; a renewal leaves them valid. A user may have several valid certificates, such as one on each laptop.
    pub(crate) fn enrol(
        &mut self,
        context: &mut Context,
        hash: Option<&[u8; 32]>,
        subject: Option<&Subject>,
        until: Option<Time>,
    ) -> Result<Reply, CommandError> {
        let subject = match (hash, subject) {
            (Some(hash), asked) => self.redeemer(context.at, hash, asked)?,
            (None, Some(subject)) => subject.clone(),
            (None, None) => {
                return Err(invalid(
                    "subject",
                    "say for whom the certificate is, or send a secret",
                ));
            }
        };
        // The leader has checked this too, but a change of role may have been on its way then.
        if self.version() >= WEB && hash.is_some_and(|hash| self.access.has_ended(hash)) {
            return Err(invalid(
                "secret",
                "its user has got another role since; ask an admin for a new one",
            ));
        }
        let role = match &subject {
            Subject::User { .. } => self.role_of(&subject)?,
            Subject::Worker { machine } => {
                validate::subject(&subject)?;
                self.check_not_revoked(machine, hash)?;
                self.is_there(machine)?;
                self.check_holder_limit(&subject)?;
                // The answer to a renewal may be lost. So the worker's old certificate stays valid until it expires.
                let is_known = |one: &&Holder| one.made.0.saturating_add(WORKER_KNOWN_FOR) > context.at.0;
                let renewed = self.access.holder(&subject).filter(is_known);
                let renewed = renewed.filter(|_| hash.is_none());
                let since = renewed.map_or(context.id, |holder| holder.since);
                self.access.put_holder(context, &subject, None);
                self.access.set_min_serial(&subject, since);
                None
            }
        };
        if let Some(until) = until {
            self.access.set_until(context.index, &subject, until);
        }
        if let Some(hash) = hash {
            self.access.record_use(context, hash);
        }
        let fact = Fact::Enrolled {
            subject: subject.clone(),
        };
        context.emit(EnvId::default(), None, fact);
        Ok(Reply::Enrolled {
            serial: context.id,
            subject,
            role,
        })
    }

    /// Records the use of a bearer token. The token may have been deleted since.
    pub(crate) fn secret_used(
        &mut self,
        context: &mut Context,
        hash: &[u8; 32],
    ) -> Result<Reply, CommandError> {
        let purpose = self.access.secret(hash).map(|secret| secret.purpose.clone());
        if let Some(Purpose::Bearer(user)) = purpose {
            self.access.record_use(context, hash);
            context.emit(EnvId::default(), None, Fact::SecretUsed { user });
        }
        Ok(Reply::Done)
    }

    pub(crate) fn check_holders(&self) {
        let access = &self.access;
        access.holders.check();
        assert!(access.holders.len() <= HOLDERS_MAX);
        assert!(access.changed <= self.applied());
        assert_eq!(
            access.workers,
            access.by_last_certificate(),
            "workers by their last certificate"
        );
        assert_eq!(access.renamed, access.by_name(), "users by their names");
        for (subject, holder) in access.holders() {
            let is_user = matches!(subject, Subject::User { .. });
            assert_eq!(holder.role.is_some(), is_user, "{subject}");
            assert!(
                is_user || !holder.revoked || self.version() >= REVOCATION,
                "{subject}"
            );
            assert!(
                holder.since <= self.last_id() && holder.made <= self.now(),
                "{subject}"
            );
        }
    }

    /// Asserts that each secret of a user belongs to a user who exists and is not revoked.
    pub(crate) fn check_secrets(&self) {
        let access = &self.access;
        access.secrets.check();
        assert!(access.secrets.len() <= SECRETS_MAX);
        assert_eq!(access.ends, access.by_end(), "secrets by their end");
        for (_, secret) in access.secrets() {
            let Some(user) = secret.purpose.subject() else {
                continue;
            };
            let may_be_unknown = matches!(secret.purpose, Purpose::Link(_));
            let holder = access.holder(user);
            assert!(
                holder.map_or(may_be_unknown, |holder| !holder.revoked),
                "a secret of {user}"
            );
        }
    }
}

pub(super) fn invalid(field: &'static str, why: impl Into<String>) -> CommandError {
    CommandError::Invalid {
        field,
        why: why.into(),
    }
}
