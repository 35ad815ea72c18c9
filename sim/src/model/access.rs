//! A reference model of who may use the cluster. It works out from the log alone which certificates are valid and which
//! secrets can be used.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::command::{Command, Entry};
use rebound_core::limits::WORKER_KNOWN_FOR;
use rebound_core::state::State;
use rebound_core::state::access::{PersonChange, Purpose, Revocation, Role, SigningKey, Subject};
use rebound_core::types::{Caller, EntryId, Time};
use rebound_core::version::WEB;

/// What is known of a user or worker. First, the user's role (`None` for a worker). Second, the lowest valid serial
/// number of a certificate, which is the id of a log entry (`None` after a revocation). Third, when the user got the
/// role, or when the worker got its last certificate or was revoked.
type Holder = (Option<Role>, Option<EntryId>, Time);

/// What a secret is for, when it expires, and how many times it can still be redeemed.
type Secret = (Purpose, Time, u32);

/// Users, workers and secrets.
#[derive(Default)]
pub(super) struct Access {
    now: Time,
    holders: BTreeMap<Subject, Holder>,
    secrets: BTreeMap<[u8; 32], Secret>,
    /// When each secret was made.
    made: BTreeMap<[u8; 32], Time>,
    signing_key: Option<SigningKey>,
    signed_out: BTreeSet<(Subject, Time)>,
    /// The environment and name of each person who was added with a name, and is not forgotten.
    names: BTreeMap<Subject, Subject>,
}

/// Whether a secret can be used at the time `now`.
fn is_usable((purpose, expires, left): &Secret, now: Time) -> bool {
    *expires > now && (*left > 0 || matches!(purpose, Purpose::Bearer(_)))
}

/// Whether the cluster's state must still contain this user or worker. Users never expire. A worker expires
/// `WORKER_KNOWN_FOR` after its last certificate was ordered, unless it is revoked.
fn is_known((role, since, at): &Holder, now: Time) -> bool {
    role.is_some() || since.is_none() || at.0 + WORKER_KNOWN_FOR > now.0
}

impl Access {
    /// Applies the log entry with this id, at the time `now`.
    pub(super) fn apply(&mut self, id: EntryId, now: Time, version: u16, entry: &Entry) {
        self.now = now;
        let command = match &entry.command {
            Command::Delegated { command } if self.may_delegate(&entry.by, command) => &**command,
            other => other,
        };
        match command {
            Command::UserSet {
                environment,
                name,
                role,
            } => {
                let user = Subject::user(environment, name);
                let has = self.holders.get(&user);
                if !has.is_some_and(|(has, since, _)| *has == Some(*role) && since.is_some()) {
                    self.holders.insert(user, (Some(*role), Some(id), self.now));
                }
            }
            Command::UserRevoke { environment, name } => {
                let user = Subject::user(environment, name);
                if let Some((_, since, _)) = self.holders.get_mut(&user) {
                    *since = None;
                    self.secrets.retain(|_, one| one.0.subject() != Some(&user));
                }
            }
            Command::SecretAdd {
                hash,
                purpose,
                lasts,
                uses,
                ..
            } => {
                let other = self.usable(hash).is_some_and(|one| one.0 != *purpose);
                let fits = match purpose {
                    Purpose::Link(link) => {
                        let holder = self.holders.get(&link.user);
                        holder.is_none_or(|(role, since, _)| *role == Some(link.role) && since.is_some())
                    }
                    _ => purpose.subject().is_none_or(|user| self.is_valid(user)),
                };
                if !other && fits {
                    let kept = (purpose.clone(), Time(self.now.0 + lasts), *uses);
                    self.secrets.insert(*hash, kept);
                    self.made.insert(*hash, now);
                }
            }
            Command::Enrol { hash: Some(hash), .. } if version >= WEB && self.has_ended(hash) => {}
            Command::Enrol { hash, subject, .. } => self.enrol(id, hash.as_ref(), subject.as_ref()),
            Command::SignIn { hash }
                if matches!(self.usable(hash), Some((Purpose::Link(_), ..))) && !self.has_ended(hash) =>
            {
                self.secrets.remove(hash);
            }
            Command::SignOut { user, session } => {
                self.signed_out.insert((user.clone(), *session));
            }
            Command::Person {
                user: user @ Subject::User { environment, .. },
                change,
            } => self.change_person(id, environment, user, change),
            Command::SetSigningKey { key } => self.signing_key = self.signing_key.or(Some(*key)),
            Command::Revoke {
                what: Revocation::Secret(hash),
            } => {
                self.secrets.remove(hash);
            }
            Command::Revoke {
                what: Revocation::Worker(machine),
            } => {
                let machine = machine.clone();
                if let Some(holder) = self.holders.get_mut(&Subject::Worker { machine }) {
                    *holder = (None, None, now);
                }
            }
            _ => {}
        }
    }

    fn change_person(&mut self, id: EntryId, environment: &str, user: &Subject, change: &PersonChange) {
        let is_free = |name: &str| {
            !self
                .names
                .values()
                .any(|taken| *taken == Subject::user(environment, name))
        };
        match change {
            PersonChange::Add { name, role, .. } if is_free(name) && !self.holders.contains_key(user) => {
                self.holders
                    .insert(user.clone(), (Some(*role), Some(id), self.now));
                self.names.insert(user.clone(), Subject::user(environment, name));
            }
            PersonChange::Rename(name) if is_free(name) && self.names.contains_key(user) => {
                self.names.insert(user.clone(), Subject::user(environment, name));
            }
            PersonChange::Forget => {
                self.holders
                    .entry(user.clone())
                    .or_insert((Some(Role::Rep), None, self.now))
                    .1 = None;
                self.names.remove(user);
            }
            _ => {}
        }
    }

    /// Whether a caller who is no admin may make this change.
    fn may_delegate(&self, by: &Caller, command: &Command) -> bool {
        let is_wide = |role: Option<Role>| matches!(role, Some(Role::Admin | Role::Monitor));
        let manages = |user: &Subject| {
            user.is_in(&by.environment) && !is_wide(self.holders.get(user).and_then(|one| one.0))
        };
        match command {
            Command::UserSet {
                environment,
                name,
                role,
            } => !is_wide(Some(*role)) && manages(&Subject::user(environment, name)),
            Command::UserRevoke { environment, name } => manages(&Subject::user(environment, name)),
            Command::SecretAdd {
                purpose: Purpose::Link(link),
                ..
            } if link.user == Subject::user(&by.environment, &by.actor) => true,
            Command::SecretAdd { purpose, .. } => purpose.subject().is_some_and(manages),
            _ => false,
        }
    }

    fn usable(&self, hash: &[u8; 32]) -> Option<&Secret> {
        self.secrets.get(hash).filter(|one| is_usable(one, self.now))
    }

    /// Whether the user of a secret has got another role since the secret was made.
    fn has_ended(&self, hash: &[u8; 32]) -> bool {
        let user = self.secrets.get(hash).and_then(|one| one.0.subject());
        let holder = user.and_then(|user| self.holders.get(user));
        holder.is_some_and(|(_, _, changed)| *changed > self.made[hash])
    }

    fn is_valid(&self, user: &Subject) -> bool {
        self.holders.get(user).is_some_and(|one| one.1.is_some())
    }

    fn enrol(&mut self, id: EntryId, hash: Option<&[u8; 32]>, asked: Option<&Subject>) {
        let is_worker = |one: &&Subject| matches!(one, Subject::Worker { .. });
        let subject = match hash.map(|hash| self.usable(hash)) {
            None => asked.filter(|one| is_worker(one) || self.is_valid(one)),
            Some(Some((Purpose::Login(user), ..))) => {
                Some(user).filter(|user| asked.is_none_or(|one| one == *user))
            }
            Some(Some((Purpose::Workers, ..))) => asked.filter(is_worker),
            Some(_) => None,
        };
        let Some(subject) = subject.cloned() else { return };
        if is_worker(&&subject) {
            let known = self.holders.get(&subject).filter(|one| is_known(one, self.now));
            let since = match known {
                // A revoked worker needs a secret that is newer than its revocation.
                Some((_, None, revoked)) if hash.is_none_or(|hash| self.made[hash] <= *revoked) => return,
                // A renewal leaves the lowest valid serial number as it is, so that the earlier certificate stays valid
                // until it expires.
                Some((_, since, _)) if hash.is_none() => *since,
                _ => Some(id),
            };
            self.holders.insert(subject, (None, since, self.now));
        }
        if let Some((_, _, left)) = hash.and_then(|hash| self.secrets.get_mut(hash)) {
            *left -= 1;
        }
    }

    /// Compares the users, workers and secrets in `state` with those that this model derived from the log. Returns an
    /// error message if they differ.
    pub(super) fn differs(&self, state: &State) -> Option<String> {
        if state.meta().signing_key != self.signing_key {
            return Some("the signing key is not the first one in the log".to_owned());
        }
        let (access, now) = (state.access(), state.now());
        for (user, named) in &self.names {
            if !matches!((access.holder(user), named), (Some(holder), Subject::User { name, .. }) if holder.person.name == *name)
            {
                return Some(format!("{user} should have the name of {named}"));
            }
        }
        for (user, session) in &self.signed_out {
            if !access
                .sign_outs()
                .any(|(of, own)| of == user && own.has_ended(*session))
            {
                return Some(format!("{user} has signed out of a session that is still valid"));
            }
        }
        let holders = access.holders().map(|(subject, one)| {
            let since = (!one.revoked).then_some(one.since);
            (subject.clone(), (one.role, since, one.made))
        });
        let secrets = access.secrets().map(|(hash, one)| {
            let kept = (one.purpose.clone(), one.expires, one.left);
            (*hash, kept)
        });
        let holders: BTreeMap<Subject, Holder> = holders.filter(|(_, one)| is_known(one, now)).collect();
        let secrets: BTreeMap<[u8; 32], Secret> = secrets.filter(|(_, one)| is_usable(one, now)).collect();
        let (mut held, mut kept) = (self.holders.clone(), self.secrets.clone());
        held.retain(|_, one| is_known(one, now));
        kept.retain(|_, one| is_usable(one, now));
        (held != holders || kept != secrets).then(|| {
            format!("the log allows {held:?} and {kept:?}, and the state {holders:?} and {secrets:?}")
        })
    }
}
