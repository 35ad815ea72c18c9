//! [`Users`] has a copy of the state's users and secrets, with which this server checks its callers. The replica's task
//! updates it when the state changes, so a revoked user is refused on every server as soon as that server has applied
//! the entry.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rebound_core::state::State;
use rebound_core::state::access::{Holder, Purpose, Role as CoreRole, Secret, Subject};
use rebound_core::types::{Index, Time};
use rebound_tls::{Certificate, REPLACED, Refusal, Role, Who};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

/// The error for a token that is not valid. It does not reveal whether the token was ever valid.
const NO_TOKEN: &str = "the token is not valid (any more); ask an admin for a new one";

/// Shortest pause between two checks of an open stream's certificate.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Shortest interval between two recorded uses of one token. Uses in between are not recorded.
const USED_EVERY: Duration = Duration::from_secs(3600);

/// The users, workers and secrets in the state that this server has applied. Clones share one copy.
#[derive(Clone, Default)]
pub struct Users(Arc<Shared>);

#[derive(Default)]
struct Shared {
    applied: RwLock<Applied>,
    /// Wakes the tasks that wait for a change.
    changes: watch::Sender<()>,
}

#[derive(Default)]
struct Applied {
    /// Log index of the last entry that changed `holders` or `secrets`.
    changed: Index,
    holders: BTreeMap<Subject, Holder>,
    secrets: BTreeMap<[u8; 32], Secret>,
}

impl Users {
    /// Copies the state's users and secrets, if they have changed.
    pub fn update(&self, state: &State) {
        let access = state.access();
        if self.read().changed == access.changed() {
            return;
        }
        let applied = Applied {
            changed: access.changed(),
            holders: access
                .holders()
                .map(|(subject, holder)| (subject.clone(), holder.clone()))
                .collect(),
            secrets: access
                .secrets()
                .map(|(hash, secret)| (*hash, secret.clone()))
                .collect(),
        };
        *self.0.applied.write().unwrap_or_else(PoisonError::into_inner) = applied;
        self.0.changes.send_replace(());
    }

    /// Waits until a certificate is no longer valid, and returns the reason.
    pub async fn await_invalid(&self, certificate: &Certificate) -> String {
        let mut changes = self.0.changes.subscribe();
        loop {
            if let Err(why) = self.admits(certificate) {
                return why;
            }
            let left = certificate
                .until
                .duration_since(SystemTime::now())
                .unwrap_or_default();
            tokio::select! {
                () = tokio::time::sleep(left + LOOK_EVERY) => {}
                Ok(()) = changes.changed() => {
                    // Thousands of agents may get certificates at the same time, and each certificate changes the
                    // state. Pause, so that one check covers many changes.
                    tokio::time::sleep(LOOK_EVERY).await;
                }
            }
        }
    }

    fn read(&self) -> RwLockReadGuard<'_, Applied> {
        self.0.applied.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks that a certificate is still accepted; the error says why not. It was verified when the connection began,
    /// but may have expired or been revoked since.
    pub fn admits(&self, certificate: &Certificate) -> Result<(), String> {
        if certificate.until < SystemTime::now() {
            return Err(Refusal::Expired(certificate.until).to_string());
        }
        let Some(subject) = subject(&certificate.name.who) else {
            return Ok(());
        };
        let known = self.read();
        // Accept a certificate whose holder is not in the cluster's state: another certificate authority may have
        // signed it.
        let Some(holder) = known.holders.get(&subject) else {
            return Ok(());
        };
        if holder.revoked {
            return Err("the access of this user was revoked; ask an admin".to_owned());
        }
        // A certificate's serial number is the id of the log entry that ordered it, or 0 if no entry did. A certificate
        // with serial 0 counts only if its validity begins after `holder.made`, such as a user's last change of role.
        let is_current = match certificate.serial {
            0 => certificate.from > time(holder.made),
            serial => serial >= holder.since,
        };
        if !is_current {
            return Err(REPLACED.to_owned());
        }
        Ok(())
    }

    /// The user whom a login code invites, by the code's hash.
    pub fn invited(&self, hash: &[u8; 32]) -> Option<Subject> {
        match &self.read().secrets.get(hash)?.purpose {
            Purpose::Login(user) => Some(user.clone()),
            _ => None,
        }
    }

    /// When a token expires; `None` if the cluster does not know it.
    pub fn expiry(&self, token: &str) -> Option<SystemTime> {
        self.read()
            .secrets
            .get(&hash(token))
            .map(|secret| time(secret.expires))
    }

    /// Authenticates a bearer token and returns its holder. Calls `record_use` with the token's hash, unless
    /// the last recorded use is less than an hour old.
    pub fn bearer(&self, token: &str, record_use: impl FnOnce([u8; 32])) -> Result<Who, String> {
        let known = self.read();
        let hash = hash(token);
        let found = known.secrets.get(&hash);
        let Some(Secret {
            purpose: Purpose::Bearer(subject),
            expires,
            used,
            ..
        }) = found
        else {
            return Err(NO_TOKEN.to_owned());
        };
        let holder = known.holders.get(subject).filter(|holder| !holder.revoked);
        let (Some(holder), Subject::User { environment, name }) = (holder, subject) else {
            return Err(NO_TOKEN.to_owned());
        };
        let Some(role) = holder.role.filter(|_| time(*expires) > SystemTime::now()) else {
            return Err(NO_TOKEN.to_owned());
        };
        if used.is_none_or(|used| time(used) + USED_EVERY < SystemTime::now()) {
            record_use(hash);
        }
        Ok(Who::Client {
            environment: environment.clone(),
            role: role_of(role),
            name: name.clone(),
        })
    }
}

/// The hash of a secret, under which the state knows it.
pub fn hash(secret: &str) -> [u8; 32] {
    Sha256::digest(secret.as_bytes()).into()
}

/// The name under which the state lists the holder of a certificate; `None` for servers, which are in the list of
/// members instead.
pub fn subject(who: &Who) -> Option<Subject> {
    match who {
        Who::Server(_) => None,
        Who::Worker(machine) => Some(Subject::Worker {
            machine: machine.clone(),
        }),
        Who::Client {
            environment, name, ..
        } => Some(Subject::User {
            environment: environment.clone(),
            name: name.clone(),
        }),
    }
}

/// Converts a role from the state's type to the one in certificates.
pub fn role_of(role: CoreRole) -> Role {
    match role {
        CoreRole::Reader => Role::Reader,
        CoreRole::Submitter => Role::Submitter,
        CoreRole::Operator => Role::Operator,
        CoreRole::Admin => Role::Admin,
    }
}

/// Converts a role from the type in certificates to the state's type.
pub fn core_role(role: Role) -> CoreRole {
    match role {
        Role::Reader => CoreRole::Reader,
        Role::Submitter => CoreRole::Submitter,
        Role::Operator => CoreRole::Operator,
        Role::Admin => CoreRole::Admin,
    }
}

fn time(at: Time) -> SystemTime {
    UNIX_EPOCH + Duration::from_micros(at.0)
}

#[cfg(test)]
mod tests {
    use rebound_core::command::{Command, Entry};
    use rebound_core::types::{Caller, TraceId};
    use rebound_core::version::ACCESS;
    use rebound_tls::Name;

    use super::*;

    #[test]
    fn an_expired_certificate_is_refused() {
        let valid_until = |until| Certificate {
            name: Name {
                cluster: "c-1".into(),
                who: Who::Server(2),
            },
            serial: 0,
            from: UNIX_EPOCH,
            until,
        };
        let (users, minute) = (Users::default(), Duration::from_secs(60));
        assert_eq!(users.admits(&valid_until(SystemTime::now() + minute)), Ok(()));
        let refused = users
            .admits(&valid_until(SystemTime::now() - minute))
            .unwrap_err();
        assert!(refused.contains("expired"), "{refused}");
    }

    /// After a restart, a server has its state from disk or from another server.
    #[test]
    fn a_server_that_starts_again_knows_who_was_revoked() {
        let mut state = State::new();
        let (environment, name) = ("north".to_owned(), "ada".to_owned());
        let commands = [
            Command::FinalizeUpgrade { to: ACCESS },
            Command::UserSet {
                environment: environment.clone(),
                name: name.clone(),
                role: CoreRole::Reader,
            },
            Command::UserRevoke {
                environment: environment.clone(),
                name: name.clone(),
            },
        ];
        for (index, command) in (1..).zip(commands) {
            let entry = Entry {
                version: command.since(),
                at: Time(index),
                by: Caller::default(),
                trace: TraceId::default(),
                command,
            };
            state.apply(index, 1, Some(&entry)).reply.expect("it is applied");
        }
        state.take_changes();
        let mut records = Vec::new();
        state.dump(|key, value| records.push((key, value)));
        let again = State::load(records.into_iter()).expect("it is whole");
        let known = Users::default();
        known.update(&again);
        let certificate = Certificate {
            name: Name {
                cluster: "c-1".into(),
                who: Who::Client {
                    environment,
                    role: Role::Reader,
                    name,
                },
            },
            serial: 2,
            from: UNIX_EPOCH,
            until: SystemTime::now() + Duration::from_secs(60),
        };
        assert!(known.admits(&certificate).unwrap_err().contains("revoked"));
    }
}
