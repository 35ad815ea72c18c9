//! The calls that read and set an environment's provider.

use rebound_core::command::Finish;
use rebound_core::reply::RequestError;
use rebound_core::state::access::Role;
use rebound_core::types::Time;
use rebound_proto::v1;

use super::links::signing_key;
use crate::authz::{OPERATE, allow};
use crate::backend::{role_of, wall_us};
use crate::context::CallContext;
use crate::documents::unless_damaged;
use crate::error::ApiError;
use crate::providers::{DOCUMENT, NoRole, Saved, Settings};
use crate::service::Service;

fn reply(service: &Service, environment: &str, saved: Option<Saved>) -> v1::ProviderReply {
    let (provider, previous) = saved
        .map(|saved| (saved.settings.shown(), saved.previous))
        .unzip();
    service
        .accounts
        .providers
        .heard(environment, |heard| v1::ProviderReply {
            provider,
            previous: previous.flatten().map(Settings::shown),
            error: heard.error.clone(),
            refusals: heard.refusals.clone().into(),
            changes: Vec::new(),
        })
}

pub(super) async fn get_provider(
    service: &Service,
    call: &CallContext,
    _: v1::GetProviderRequest,
) -> Result<v1::ProviderReply, ApiError> {
    let saved = service
        .accounts
        .providers
        .get(call.environment())
        .await?
        .map(|(saved, _)| saved);
    if allow(OPERATE, call).is_ok() {
        return Ok(reply(service, call.environment(), saved));
    }
    let provider = saved.map(|saved| v1::Provider {
        issuer: saved.settings.registration.issuer,
        ..Default::default()
    });
    Ok(v1::ProviderReply {
        provider,
        ..Default::default()
    })
}

pub(super) async fn set_provider(
    service: &Service,
    call: &CallContext,
    request: v1::SetProviderRequest,
) -> Result<v1::ProviderReply, ApiError> {
    let (providers, environment) = (&service.accounts.providers, call.environment());
    let after = service.documents.newest(environment, DOCUMENT).await?;
    service.must_know_people()?;
    let stored = unless_damaged(providers.get(environment).await)?.map(|(saved, _)| saved);
    let before = stored.as_ref().map(|saved| &saved.settings);
    let new = request
        .provider
        .map(|asked| Settings::new(asked, before.cloned()))
        .transpose()?;
    let mut changes = Vec::new();
    if let Some(new) = &new {
        // The same issuer need not answer, so that its settings can be changed while it is down.
        if before.is_none_or(|before| way_to(before) != way_to(new)) {
            let checked = providers.unsaved(new).check().await;
            checked.map_err(|why| ApiError::invalid("issuer", why.to_string()))?;
        }
        changes.extend(
            before
                .into_iter()
                .flat_map(|before| effects(service, environment, before, new)),
        );
    }
    let own = service.people(call.home()).name(call.actor()).to_owned();
    if changes
        .iter()
        .any(|change| change.name == own && change.is_certain && call.home() == environment)
    {
        let why = "you would lose your own role, and could not undo this; check the groups' spelling, or let another operator save it";
        return Err(ApiError::invalid("roles", why));
    }
    let saved = new.map(|settings| match stored {
        Some(stored) if stored.settings == settings => stored,
        stored => Saved {
            at: Time(wall_us()),
            previous: stored
                .map(|stored| stored.settings)
                .filter(|before| before.has_client_of(&settings))
                .map(|mut before| {
                    before.registration.client_secret.clear();
                    before
                }),
            settings,
        },
    });
    if !request.dry_run {
        signing_key(service, call, request.timeout_us).await?;
        let note = saved
            .as_ref()
            .map_or("the provider is removed".to_owned(), |new| {
                format!("the provider is {}", new.settings.registration.issuer)
            });
        let content = serde_json::to_vec(&saved).map_err(|_| RequestError::Unknown)?;
        let finish = Finish {
            note,
            ..Finish::default()
        };
        service
            .documents
            .put_for(&call.caller(), DOCUMENT, after, content, finish)
            .await?;
    }
    Ok(v1::ProviderReply {
        changes,
        error: String::new(),
        ..reply(service, environment, saved)
    })
}

fn way_to(settings: &Settings) -> (&str, &str) {
    (&settings.registration.issuer, &settings.registration.authority)
}

/// Who of those with access gets another role or none. Another issuer only disconnects accounts, and changes no role.
fn effects(service: &Service, environment: &str, before: &Settings, new: &Settings) -> Vec<v1::AccessChange> {
    let (people, now) = (service.people(environment), Time(wall_us()));
    let name = |role: Role| role_of(role).name().to_owned();
    let connected = people.holders().iter().filter(|(_, holder)| {
        let mut account = holder.person.account.iter();
        !holder.revoked
            && holder.is_confirmed(now)
            && account.any(|account| account.issuer == new.registration.issuer)
    });
    let mut changes: Vec<_> = service.accounts.providers.heard(environment, |heard| {
        let change = connected.filter_map(|(handle, holder)| {
            let role = holder.role?;
            // Another client's tokens are refused, and other scopes may bring other claims.
            let has_client = new.has_client_of(before);
            let claims = heard.claims.get(handle).filter(|_| has_client);
            let (new_role, is_certain) = match claims.map(|claims| new.role(claims, Some(role))) {
                Some(Ok(new)) if new == role => return None,
                None if has_client && new.surely_keeps(role, before) => return None,
                Some(given @ (Ok(_) | Err(NoRole::Outside))) => {
                    (given.ok(), new.registration.scopes == before.registration.scopes)
                }
                Some(Err(NoRole::Overage)) | None => (None, false),
            };
            Some(v1::AccessChange {
                name: holder.name(handle).to_owned(),
                role: name(role),
                new_role: new_role.map(name).unwrap_or_default(),
                is_certain,
            })
        });
        change.collect()
    });
    changes.sort_by(|change, other| change.name.cmp(&other.name));
    changes
}
