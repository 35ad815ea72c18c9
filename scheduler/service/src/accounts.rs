//! Asks the providers again and again whether their people still have access. Start with [`Accounts::lead`].
//!
//! Each confirmation moves the end of a person's access ahead. So a provider that is down, or a leader that fails to ask,
//! lets nobody stay for longer than the grace.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{self, FuturesUnordered};
use rebound_core::command::Command;
use rebound_core::state::access::{Account, PersonChange, Role, SigningKey, Subject};
use rebound_core::types::{Time, micros};
use rebound_core::write::Delegated;
use rebound_oidc::{Claims, Error, Provider};
use ring::{aead, hmac};
use tokio::time::{Instant, sleep};

use crate::backend::incidents::{self, Failure};
use crate::backend::{Node, NodeError, Origin, People, Users, wall_us};
use crate::providers::{NoRole, Providers, Settings};

/// How many people of one environment are asked about at once.
const AT_ONCE: usize = 8;
/// The pause between two looks at an environment's accounts.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// A failed check is repeated after this time, unless checks are more frequent anyway.
const RETRY_AFTER: Duration = Duration::from_secs(300);

/// Somebody who is in none of the groups is checked for so long. Until then, mending the settings brings her back.
const NO_GROUP_LASTS: Duration = Duration::from_secs(7 * 86_400);
/// An alarm comes if at least so many people, and this percentage of all, have lost access within [`LOST_WITHIN`].
const LOST_MANY: (usize, usize) = (3, 20);
const LOST_WITHIN: Duration = Duration::from_secs(86_400);

pub(crate) struct Accounts {
    pub providers: Providers,
    pub node: Arc<dyn Node>,
    pub users: Users,
}

/// Why a check has decided nothing.
#[derive(Debug, thiserror::Error)]
enum Undecided {
    #[error(transparent)]
    Provider(#[from] Error),
    #[error(transparent)]
    Role(NoRole),
    #[error("the provider's answer to a check lacks her groups")]
    NoGroups,
    #[error(transparent)]
    Cluster(#[from] NodeError),
}

impl Accounts {
    /// Checks each account when it is due. This server must lead. A slow provider holds up only its own environment.
    pub async fn lead(&self) {
        let (mut changes, mut watched, mut watches) =
            (self.users.changes(), Vec::new(), FuturesUnordered::new());
        loop {
            for environment in self
                .users
                .environments_where(|holder| holder.person.account.is_some())
            {
                if !watched.contains(&environment) {
                    watched.push(environment.clone());
                    watches.push(self.watch(environment));
                }
            }
            let changed = async {
                sleep(LOOK_EVERY).await;
                changes.changed().await
            };
            tokio::select! {
                biased;
                Some(()) = watches.next() => {}
                _ = changed => {}
            }
        }
    }

    async fn watch(&self, environment: String) {
        let mut failures = BTreeMap::new();
        loop {
            if let Err(why) = self.check_due(&environment, &mut failures).await {
                tracing::debug!(environment, %why, "accounts wait until this server can read their provider");
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// `failures` has the handles whose last check failed, each with the time of the next try and the reason.
    async fn check_due(
        &self,
        environment: &str,
        failures: &mut BTreeMap<String, (Instant, String)>,
    ) -> Result<(), NodeError> {
        let (found, origin) = (
            self.providers.get(environment).await?,
            Origin::internal(environment, "provider"),
        );
        let (people, mut due) = (self.users.people(environment), BTreeMap::new());
        for (handle, holder) in people.holders().iter().filter(|(_, holder)| !holder.has_left()) {
            let Some((account, role)) = holder.person.account.as_deref().zip(holder.role) else {
                continue;
            };
            match &found {
                Some((saved, _)) if saved.settings.registration.issuer == account.issuer => {
                    let is_old = account.confirmed.0 + u64::from(saved.settings.check_seconds) * 1_000_000
                        <= wall_us();
                    let is_outdated = account.confirmed < saved.at && saved.at.0 <= wall_us();
                    if !account.sealed.is_empty() && (is_old || is_outdated) {
                        due.insert(handle.clone(), (role, account.clone()));
                    }
                }
                _ => {
                    // Without its provider, access that has lapsed must not come back.
                    let ended = (!holder.is_confirmed(Time(wall_us()))).then(|| {
                        Box::new(Account {
                            until: None,
                            ..account.clone()
                        })
                    });
                    self.change(
                        origin.clone(),
                        handle,
                        PersonChange::Account {
                            after: Some(account.written),
                            role,
                            account: ended,
                        },
                    )
                    .await?;
                }
            }
        }
        failures.retain(|handle, _| due.contains_key(handle));
        due.retain(|handle, _| {
            failures
                .get(handle)
                .is_none_or(|(retry, _)| *retry <= Instant::now())
        });
        let Some(((saved, provider), key)) = found.as_ref().zip(self.users.signing_key()) else {
            return Ok(());
        };
        let (origin, settings) = (&origin, &saved.settings);
        let checks = stream::iter(due).map(|(handle, (role, mut account))| async move {
            let before = account.clone();
            let answer = match ask(provider, key, &mut account).await {
                Ok(said) => {
                    if let Said::Claims(claims) = &said {
                        self.providers.heard(environment, |heard| {
                            heard.claims.insert(handle.clone(), claims.clone())
                        });
                    }
                    judge(settings, said, role, &mut account)
                }
                Err(why) => Err(why.into()),
            };
            if account != before {
                let stored = self
                    .store(
                        origin.clone(),
                        &handle,
                        Some(before.written),
                        *answer.as_ref().unwrap_or(&role),
                        account,
                    )
                    .await;
                // A refusal means that she has signed in or was revoked meanwhile.
                if let Err(why) = stored
                    && why.rejection().is_none()
                {
                    return (handle, Some(why.into()));
                }
            }
            (handle, answer.err())
        });
        let outcomes: Vec<(String, Option<Undecided>)> = checks.buffer_unordered(AT_ONCE).collect().await;
        if let Some(why) = outcomes.iter().find_map(|(_, why)| why.as_ref()) {
            incidents::failed(Failure::Provider);
            metrics::counter!("rebound_provider_failures_total").increment(1);
            tracing::warn!(environment, %why, "the provider has not confirmed some people; they lose access when its grace ends");
        }
        let retry = Instant::now() + RETRY_AFTER.min(Duration::from_secs(settings.check_seconds.into()));
        failures.extend(
            outcomes
                .into_iter()
                .filter_map(|(handle, why)| Some((handle, (retry, why?.to_string())))),
        );
        let first = failures.iter().next().map(|(handle, (_, why))| {
            format!(
                "{} not confirmed, such as {}: {why}",
                failures.len(),
                people.name(handle)
            )
        });
        let people = self.users.people(environment);
        let lock_out = lock_out(&people, Time(wall_us()));
        // Each alarm is remembered for longer than this.
        if let Some(words) = lock_out
            .as_ref()
            .filter(|_| incidents::last(Failure::LockOut).is_none_or(|at| at.elapsed() > RETRY_AFTER))
        {
            incidents::failed(Failure::LockOut);
            incidents::quote(Failure::LockOut, &format!("environment {environment}: {words}"));
            tracing::warn!(environment, "{words}");
        }
        self.providers.heard(environment, |heard| {
            heard.error = lock_out.or(first).unwrap_or_default();
            heard.claims.retain(|handle, _| {
                people
                    .holders()
                    .get(handle)
                    .is_some_and(|holder| !holder.has_left())
            });
        });
        Ok(())
    }

    /// Changes a person of the origin's environment, within a tenant's limits.
    pub async fn change(&self, origin: Origin, handle: &str, change: PersonChange) -> Result<(), NodeError> {
        let command = Box::new(Command::Person {
            user: Subject::user(&origin.by.environment, handle),
            change: Box::new(change),
        });
        self.node.write(origin, Delegated { command }).await
    }

    /// Stores an account. Her name follows the provider's, unless she was given another one here.
    pub async fn store(
        &self,
        origin: Origin,
        handle: &str,
        after: Option<Time>,
        role: Role,
        account: Account,
    ) -> Result<(), NodeError> {
        let people = self.users.people(&origin.by.environment);
        let old = people
            .holders()
            .get(handle)
            .and_then(|holder| holder.person.account.as_deref());
        let is_renamed = old.is_some_and(|old| {
            old.subject == account.subject && old.name == people.name(handle) && old.name != account.name
        });
        if is_renamed && People::is_reserved(&origin.by.environment, &account.name) {
            tracing::warn!(
                handle,
                why = "the new name is reserved",
                "a person keeps her earlier name"
            );
        } else if is_renamed {
            match self
                .change(origin.clone(), handle, PersonChange::Rename(account.name.clone()))
                .await
            {
                Err(why) if why.rejection().is_some() => {
                    tracing::warn!(handle, %why, "a person keeps her earlier name")
                }
                renamed => renamed?,
            }
        }
        self.change(
            origin,
            handle,
            PersonChange::Account {
                after,
                role,
                account: Some(Box::new(account)),
            },
        )
        .await
    }

    pub fn confirm(account: &mut Account, settings: &Settings) {
        account.confirmed = Time(wall_us());
        account.until = Some(Time(
            account.confirmed.0 + u64::from(settings.grace_seconds) * 1_000_000,
        ));
    }

    /// Without a new token, the old one stays.
    pub fn keep_token(account: &mut Account, key: SigningKey, token: Option<String>) {
        if let Some(token) = token {
            account.sealed = seal(key, &purpose(account), token.into_bytes()).into();
        }
    }
}

/// What a provider says about a person at a check.
enum Said {
    /// It cannot be asked: the cluster has another key. That has ended her sessions too.
    Nothing,
    Refused,
    /// Her token works, but brings no claims.
    Known,
    Claims(Claims),
}

/// Redeems her refresh token, and puts the next one into the account.
async fn ask(provider: &Provider, key: SigningKey, account: &mut Account) -> Result<Said, Error> {
    let Some(token) =
        unseal(key, &purpose(account), &account.sealed).and_then(|token| String::from_utf8(token).ok())
    else {
        return Ok(Said::Nothing);
    };
    let grant = match provider.refresh(token).await {
        Err(Error::Refused) => return Ok(Said::Refused),
        grant => grant?,
    };
    Accounts::keep_token(account, key, grant.refresh_token);
    match grant.claims? {
        None => Ok(Said::Known),
        Some(claims) if claims.text("sub") == Some(&account.subject) => Ok(Said::Claims(claims)),
        Some(_) => Err(Error::Token("it is of another person".to_owned())),
    }
}

/// Puts what follows from a check into the account, and returns her role.
fn judge(settings: &Settings, said: Said, role: Role, account: &mut Account) -> Result<Role, Undecided> {
    let given = match said {
        Said::Nothing => {
            account.sealed.clear();
            return Ok(role);
        }
        Said::Refused => {
            (account.until, account.sealed) = Default::default();
            return Ok(role);
        }
        Said::Known if settings.roles.is_empty() => Ok(role),
        Said::Known => return Err(Undecided::NoGroups),
        Said::Claims(claims) => match settings.role(&claims, Some(role)) {
            // A group may only seem to be missing.
            Ok(given) if claims.is_partial && given != role => return Err(Undecided::NoGroups),
            Err(_) if claims.is_partial => return Err(Undecided::NoGroups),
            given => {
                if !claims.is_partial {
                    account.name = settings.name(&claims);
                }
                given
            }
        },
    };
    match given {
        Ok(_) => Accounts::confirm(account, settings),
        // The settings may be wrong, so her token stays.
        Err(NoRole::Outside) => {
            let now = Time(wall_us());
            let since = account
                .until
                .filter(|_| account.lacks_group())
                .unwrap_or(Time(now.0 - 1));
            (account.confirmed, account.until) = (now, Some(since));
            if since.0 + micros(NO_GROUP_LASTS) < now.0 {
                (account.until, account.sealed) = Default::default();
            }
        }
        Err(NoRole::Overage) => return Err(Undecided::Role(NoRole::Overage)),
    }
    Ok(given.unwrap_or(role))
}

/// Says so if many people have lost access of late. That is more likely a mistake than a wave of leavers.
fn lock_out(people: &People, now: Time) -> Option<String> {
    let is_recent = |at: Time| at.0 + micros(LOST_WITHIN) > now.0;
    let (mut kept, mut without_group, mut refused) = (0, 0, 0);
    for holder in people.holders().values().filter(|holder| !holder.revoked) {
        match holder
            .person
            .account
            .as_deref()
            .map(|account| (account, account.until))
        {
            Some((account, Some(until))) if account.lacks_group() => {
                without_group += usize::from(is_recent(until))
            }
            Some((account, None)) => refused += usize::from(is_recent(account.confirmed)),
            Some(_) => kept += 1,
            None => {}
        }
    }
    let (lost, all) = (without_group + refused, without_group + refused + kept);
    let is_many = lost >= LOST_MANY.0 && lost * 100 >= all * LOST_MANY.1;
    (is_many || (lost > 1 && kept == 0)).then(|| {
        format!(
            "{lost} of {all} people have lost access within a day: {without_group} are in none of the groups, and the \
             provider has refused {refused}. If that is a mistake, mend the groups under Settings"
        )
    })
}

fn purpose(account: &Account) -> String {
    format!("refresh {} {}", account.issuer, account.subject)
}

fn cipher(key: SigningKey, purpose: &str) -> aead::LessSafeKey {
    let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key.0), purpose.as_bytes());
    aead::LessSafeKey::new(
        aead::UnboundKey::new(&aead::CHACHA20_POLY1305, derived.as_ref()).expect("a key of 32 bytes"),
    )
}

/// Encrypts a secret. Only the same key and purpose open it.
pub(crate) fn seal(key: SigningKey, purpose: &str, mut secret: Vec<u8>) -> Vec<u8> {
    let nonce: [u8; aead::NONCE_LEN] = rand::random();
    cipher(key, purpose)
        .seal_in_place_append_tag(
            aead::Nonce::assume_unique_for_key(nonce),
            aead::Aad::empty(),
            &mut secret,
        )
        .expect("a short secret");
    [&nonce[..], &secret].concat()
}

pub(crate) fn unseal(key: SigningKey, purpose: &str, sealed: &[u8]) -> Option<Vec<u8>> {
    let (nonce, secret) = sealed.split_first_chunk()?;
    let nonce = aead::Nonce::assume_unique_for_key(*nonce);
    Some(
        cipher(key, purpose)
            .open_in_place(nonce, aead::Aad::empty(), &mut secret.to_vec())
            .ok()?
            .to_vec(),
    )
}
