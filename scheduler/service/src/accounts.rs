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
use rebound_core::types::Time;
use rebound_core::write::Delegated;
use rebound_oidc::{Error, Provider};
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
                Some((settings, _)) if settings.registration.issuer == account.issuer => {
                    if !account.sealed.is_empty()
                        && account.confirmed.0 + u64::from(settings.check_seconds) * 1_000_000 <= wall_us()
                    {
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
        let Some(((settings, provider), key)) = found.as_ref().zip(self.users.signing_key()) else {
            return Ok(());
        };
        let origin = &origin;
        let checks = stream::iter(due).map(|(handle, (role, mut account))| async move {
            let before = account.clone();
            let answer = ask(settings, provider, key, role, &mut account).await;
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
        self.providers.set_error(environment, first.unwrap_or_default());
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

/// Puts what the provider says now into the account, and returns her role.
async fn ask(
    settings: &Settings,
    provider: &Provider,
    key: SigningKey,
    role: Role,
    account: &mut Account,
) -> Result<Role, Undecided> {
    let Some(token) =
        unseal(key, &purpose(account), &account.sealed).and_then(|token| String::from_utf8(token).ok())
    else {
        // The cluster has another key. That has ended her sessions too.
        account.sealed.clear();
        return Ok(role);
    };
    let given = match provider.refresh(token).await {
        Err(Error::Refused) => Err(NoRole::Outside),
        grant => {
            let grant = grant?;
            Accounts::keep_token(account, key, grant.refresh_token);
            match grant.claims? {
                None if settings.roles.is_empty() => Ok(role),
                None => {
                    return Err(
                        Error::Token("a refresh brings none, so her groups are unknown".to_owned()).into(),
                    );
                }
                Some(claims) if claims.text("sub") != Some(&account.subject) => {
                    return Err(Error::Token("it is of another person".to_owned()).into());
                }
                Some(claims) => {
                    account.name = settings.name(&claims);
                    settings.role(&claims, Some(role))
                }
            }
        }
    };
    match given {
        Ok(_) => Accounts::confirm(account, settings),
        Err(NoRole::Outside) => (account.until, account.sealed) = Default::default(),
        Err(NoRole::Overage) => return Err(Undecided::Role(NoRole::Overage)),
    }
    Ok(given.unwrap_or(role))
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
