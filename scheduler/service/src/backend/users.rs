//! [`Users`] has a copy of the state's users and secrets, with which this server checks its callers. The replica's task
//! updates it when the state changes, so a revoked user is refused on every server as soon as that server has applied
//! the entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rebound_core::reply::RequestError;
use rebound_core::state::State;
use rebound_core::state::access::{Holder, Purpose, Role as CoreRole, Secret, SignOuts, SigningKey, Subject};
use rebound_core::types::{Index, ReplicaId, Time};
use rebound_tls::{Certificate, REPLACED, Refusal, Role, Who};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use super::People;
use super::tickets::{self, Grant, Ticket};
use super::{ApiError, FIRST_ADMIN, Host};
use crate::principal::{Login, Principal};

/// The error for a token that is not valid. It does not reveal whether the token was ever valid.
const NO_TOKEN: &str = "the token is not valid (any more); ask an admin for a new one";
/// The error for a session or a shared link that is not valid.
const NO_TICKET: &str = "the session or the shared link has ended; ask for a new link";
/// The error for a user's certificate from before a change of the user.
const USER_CHANGED: &str = "the certificate has ended: its user has got another role, or was revoked and added again; ask \
                            an admin for an invitation, and run `rebound login`";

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
    /// The time of the last entry that `applied` reflects, in µs.
    applied_at: AtomicU64,
    /// Wakes the tasks that wait for a change.
    changes: watch::Sender<()>,
    clock: Option<PlayedClock>,
    host: OnceLock<Arc<dyn Host>>,
}

/// The clock of a cluster that plays a recorded market. Secrets still last for real time.
#[derive(Clone, Copy, Debug)]
pub struct PlayedClock {
    /// Its speed, as a multiple of real time.
    pub rate: u64,
    /// The real time at which it shows `shows`.
    pub at: Time,
    pub shows: Time,
}

#[derive(Default)]
struct Applied {
    /// Log index of the last entry that changed `holders`, `secrets` or `sign_outs`.
    changed: Index,
    /// Log index of the last entry that changed the members, and the cluster's version.
    cluster: (Index, u16),
    members: BTreeSet<ReplicaId>,
    /// The greatest id that a server ever had.
    last_member: ReplicaId,
    holders: BTreeMap<Subject, Holder>,
    secrets: BTreeMap<[u8; 32], Secret>,
    sign_outs: BTreeMap<Subject, SignOuts>,
    signing_key: Option<SigningKey>,
    /// By environment, made when they are first needed.
    people: Mutex<BTreeMap<String, Arc<People>>>,
}

impl Users {
    /// No users yet. `clock` is the cluster's, unless that is the real one.
    pub fn new(clock: Option<PlayedClock>) -> Users {
        Users(Arc::new(Shared {
            clock,
            ..Shared::default()
        }))
    }

    /// How many times faster than real time the cluster's clock runs.
    pub(crate) fn clock_rate(&self) -> u64 {
        self.0.clock.map_or(1, |clock| clock.rate.max(1))
    }

    /// What the cluster's clock should show now.
    pub(crate) fn cluster_now(&self) -> Time {
        let wall = super::wall_us();
        self.0.clock.map_or(Time(wall), |PlayedClock { at, shows, .. }| {
            Time(shows.0 + wall.saturating_sub(at.0) * self.clock_rate())
        })
    }

    /// A secret of the state, with the real time at which it expires.
    pub(crate) fn in_real_time(&self, mut secret: Secret) -> Secret {
        if let Some(PlayedClock { at, shows, .. }) = self.0.clock {
            secret.expires = Time(at.0 + secret.expires.0.saturating_sub(shows.0) / self.clock_rate());
        }
        secret
    }

    /// Copies the state's users, secrets and members, if they have changed.
    pub fn update(&self, state: &State) {
        self.copy_changes(state);
        self.0.applied_at.store(state.now().0, Ordering::Release);
    }

    fn copy_changes(&self, state: &State) {
        let access = state.access();
        let cluster = (state.meta().members_changed, state.version());
        let is_current = |known: &Applied| known.changed == access.changed() && known.cluster == cluster;
        if is_current(&self.read()) {
            return;
        }
        let applied = Applied {
            changed: access.changed(),
            people: Mutex::default(),
            cluster,
            members: state.members.iter().map(|(id, _)| id).collect(),
            last_member: state.meta().last_member,
            signing_key: state.meta().signing_key,
            sign_outs: access
                .sign_outs()
                .map(|(user, own)| (user.clone(), own.clone()))
                .collect(),
            holders: access
                .holders()
                .map(|(subject, holder)| (subject.clone(), holder.clone()))
                .collect(),
            secrets: access
                .secrets()
                .map(|(hash, secret)| (*hash, self.in_real_time(secret.clone())))
                .collect(),
        };
        *self.0.applied.write().unwrap_or_else(PoisonError::into_inner) = applied;
        self.0.changes.send_replace(());
    }

    /// The users of an environment.
    pub fn people(&self, environment: &str) -> Arc<People> {
        let known = self.read();
        let mut all = known.people.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(people) = all.get(environment) {
            return people.clone();
        }
        let holders = known
            .holders
            .range(Subject::user(environment, "")..)
            .map_while(|(user, holder)| match user {
                Subject::User { name, .. } if user.is_in(environment) => Some((name.clone(), holder.clone())),
                _ => None,
            });
        let people = Arc::new(People::new(holders.collect(), known.changed));
        // Callers may name any environment.
        if !people.holders().is_empty() {
            all.insert(environment.to_owned(), people.clone());
        }
        people
    }

    /// The environments that have such a user.
    pub fn environments_where(&self, is_meant: impl Fn(&Holder) -> bool) -> BTreeSet<String> {
        let environment = |(user, holder): (&Subject, &Holder)| match user {
            Subject::User { environment, .. } if is_meant(holder) => Some(environment.clone()),
            _ => None,
        };
        self.read().holders.iter().filter_map(environment).collect()
    }

    /// How many people are forgotten, in all environments.
    pub fn forgotten(&self) -> u64 {
        self.read()
            .holders
            .values()
            .filter(|holder| holder.person.is_forgotten)
            .count() as u64
    }

    /// The index of the last entry that has changed a user or a secret.
    pub fn changed_at(&self) -> Index {
        self.read().changed
    }

    /// Tells of each change.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.0.changes.subscribe()
    }

    /// The version at which the cluster runs, as far as this server knows.
    pub fn version(&self) -> u16 {
        self.read().cluster.1
    }

    /// Refuses a server that was removed from the cluster. An id that this server does not know yet passes.
    pub fn check_member(&self, id: u64) -> Result<(), String> {
        let known = self.read();
        if ReplicaId(id) <= known.last_member && !known.members.contains(&ReplicaId(id)) {
            return Err(format!("server {id} was removed from the cluster"));
        }
        Ok(())
    }

    /// Waits until a certificate is no longer valid, and returns the reason.
    pub async fn await_invalid(&self, certificate: &Certificate) -> String {
        let mut changes = self.0.changes.subscribe();
        loop {
            if let Err(why) = self.admits(certificate) {
                return why;
            }
            if let Who::Server(id) = certificate.name.who
                && let Err(why) = self.check_member(id)
            {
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
        // Another certificate authority may have signed it. Such a certificate has a person's name, not her handle.
        let known = self.read().holders.get(&subject).cloned();
        let Some(holder) = known.or_else(|| match &subject {
            Subject::User { environment, name } => self
                .people(environment)
                .listed(name)
                .map(|(_, holder)| holder.clone())
                .filter(|holder| holder.revoked),
            Subject::Worker { .. } => None,
        }) else {
            return Ok(());
        };
        let (kind, ended) = match subject {
            Subject::User { .. } => ("user", USER_CHANGED),
            Subject::Worker { .. } => ("worker", REPLACED),
        };
        if holder.revoked {
            return Err(format!("the access of this {kind} was revoked; ask an admin"));
        }
        if !holder.is_confirmed(Time(super::wall_us())) {
            return Err("your company's provider has not confirmed you; sign in there again".to_owned());
        }
        // A certificate's serial number is the id of the log entry that ordered it, or 0 if no entry did. A certificate
        // with serial 0 counts only if its validity begins after `holder.made`, such as a user's last change of role.
        let is_current = match certificate.serial {
            0 => certificate.from > time(holder.made),
            serial => serial >= holder.since,
        };
        if !is_current {
            return Err(ended.to_owned());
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

    /// The key that signs sessions and shared links, if the cluster has one.
    pub(crate) fn signing_key(&self) -> Option<SigningKey> {
        let stored = self.read().signing_key?;
        Some(self.signing_key_from(stored))
    }

    /// Names the server whose certificate authority goes into the signing key.
    pub(crate) fn sign_on(&self, host: Arc<dyn Host>) {
        self.0.host.get_or_init(|| host);
    }

    /// Mixes the authority's private key into the state's key. Backups lack the former, so they let nobody sign in.
    pub(crate) fn signing_key_from(&self, stored: SigningKey) -> SigningKey {
        let Some(authority) = self.0.host.get().and_then(|host| host.authority()) else {
            return stored;
        };
        let mixed = Sha256::new_with_prefix(stored.0).chain_update(authority.key().secret_der());
        SigningKey(mixed.finalize().into())
    }

    /// True unless a ticket has expired or signed out, its user was revoked, changed or lost, or the token that it comes
    /// from was revoked.
    pub(crate) fn accepts(&self, ticket: &Ticket) -> bool {
        let known = self.read();
        let subject = Subject::user(&ticket.environment, &ticket.name);
        let user = known.holders.get(&subject);
        let has_signed_out = matches!(ticket.grants, Grant::Session(_))
            && known
                .sign_outs
                .get(&subject)
                .is_some_and(|own| own.has_ended(ticket.since));
        let is_unchanged = |user: &Holder| match ticket.grants {
            Grant::Session(role) if user.role != Some(role) => false,
            _ => !user.revoked && user.made <= ticket.since && user.is_confirmed(Time(super::wall_us())),
        };
        // A restore loses the users who were added after the backup. Their sessions would renew themselves for ever, and
        // nobody would see them. So only the tickets of those whom the state never knew need no user.
        let needs_no_user = (ticket.bounds.until.is_some() && !People::is_random(&ticket.name))
            || ticket.since == Time(0)
            || (ticket.name.as_str(), ticket.environment.as_str()) == FIRST_ADMIN;
        time(ticket.expires) > SystemTime::now()
            && !has_signed_out
            && user.map_or(needs_no_user, is_unchanged)
            && ticket
                .bounds
                .token
                .is_none_or(|hash| known.secrets.contains_key(&hash))
    }

    /// The ticket in a token that this cluster has signed. It may have ended.
    fn signed_ticket(&self, token: &str) -> Option<Ticket> {
        Ticket::verify(token, self.signing_key()?)
    }

    /// What kind of proof a bearer token is, and when it ends.
    pub fn login(&self, token: &str) -> Login {
        if let Some(ticket) = self.signed_ticket(token).filter(|ticket| self.accepts(ticket)) {
            let Ticket { since, bounds, .. } = ticket;
            return match ticket.grants {
                Grant::Session(_) => Login::Session { since, bounds },
                Grant::Visit { .. } => Login::Shared(time(ticket.expires)),
            };
        }
        let hash = hash(token);
        let until = self.read().secrets.get(&hash).map(|secret| time(secret.expires));
        until.map_or(Login::None, |until| Login::Token { hash, until })
    }

    /// Authenticates a stored token, a session or a shared link. Calls `record_use` with a stored token's hash, unless
    /// the last recorded use is less than an hour old.
    pub fn bearer(&self, token: &str, record_use: impl FnOnce([u8; 32])) -> Result<Principal, ApiError> {
        if !token.starts_with(tickets::PREFIX) {
            let holder = self
                .token_holder(token, record_use)
                .ok_or_else(|| ApiError::unauthenticated(NO_TOKEN))?;
            return Ok(Principal::Holder(holder));
        }
        let applied_at = Time(self.0.applied_at.load(Ordering::Acquire));
        let ticket = match self.signed_ticket(token) {
            Some(ticket) if self.accepts(&ticket) => ticket,
            // This server has not applied the sign-in yet, so it cannot judge. Callers repeat after this error.
            Some(Ticket {
                grants: Grant::Session(_),
                since,
                expires,
                ..
            }) if since > applied_at && time(expires) > SystemTime::now() => {
                return Err(RequestError::NotLeader { leader: None }.into());
            }
            _ => return Err(ApiError::unauthenticated(NO_TICKET)),
        };
        Ok(match ticket.grants {
            Grant::Session(role) => Principal::Holder(Who::Client {
                environment: ticket.environment,
                role: role_of(role),
                name: ticket.name,
            }),
            Grant::Visit { environment, id } => Principal::Guest {
                environment,
                visit: id,
            },
        })
    }

    fn token_holder(&self, token: &str, record_use: impl FnOnce([u8; 32])) -> Option<Who> {
        let known = self.read();
        let hash = hash(token);
        let secret = known.secrets.get(&hash)?;
        let Purpose::Bearer(user @ Subject::User { environment, name }) = &secret.purpose else {
            return None;
        };
        let (holder, now) = (known.holders.get(user)?, SystemTime::now());
        let is_valid = holder.accepts_secret(secret)
            && holder.is_confirmed(Time(super::wall_us()))
            && time(secret.expires) > now;
        let role = holder.role.filter(|_| is_valid)?;
        if secret.used.is_none_or(|used| time(used) + USED_EVERY < now) {
            record_use(hash);
        }
        Some(Who::Client {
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
        } => Some(Subject::user(environment, name)),
    }
}

/// Converts a role from the state's type to the one in certificates.
pub fn role_of(role: CoreRole) -> Role {
    match role {
        CoreRole::Reader => Role::Reader,
        CoreRole::Submitter => Role::Submitter,
        CoreRole::Operator => Role::Operator,
        CoreRole::Admin => Role::Admin,
        CoreRole::Rep => Role::Rep,
        CoreRole::Monitor => Role::Monitor,
    }
}

/// Converts a role from the type in certificates to the state's type.
pub fn core_role(role: Role) -> CoreRole {
    match role {
        Role::Reader => CoreRole::Reader,
        Role::Submitter => CoreRole::Submitter,
        Role::Operator => CoreRole::Operator,
        Role::Admin => CoreRole::Admin,
        Role::Rep => CoreRole::Rep,
        Role::Monitor => CoreRole::Monitor,
    }
}

fn time(at: Time) -> SystemTime {
    UNIX_EPOCH + Duration::from_micros(at.0)
}

#[cfg(test)]
mod tests;
