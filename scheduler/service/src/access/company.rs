//! The calls that set an environment's provider, and that sign a browser in with it.
//!
//! No server remembers a sign-in that is under way. The browser keeps it, encrypted, so the leader may change meanwhile.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rebound_core::command::Finish;
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::access::{Account, Bounds, PersonChange, with_ending};
use rebound_core::types::{Time, micros};
use rebound_oidc::{Attempt, Error, Provider};
use rebound_proto::v1;
use serde::{Deserialize, Serialize};

use super::links::{SESSION_LASTS, session, signing_key};
use crate::accounts::{Accounts, seal, unseal};
use crate::authz::{OPERATE, allow};
use crate::backend::users::PROVIDED;
use crate::backend::{People, wall_us};
use crate::context::{CallContext, Login};
use crate::documents::unless_damaged;
use crate::error::{ApiError, ErrorCode};
use crate::providers::{DOCUMENT, Settings};
use crate::service::Service;

/// How long a person may take at the provider.
const ATTEMPT_LASTS: Duration = Duration::from_secs(1_800);

/// What the browser keeps.
#[derive(Serialize, Deserialize)]
struct Begun {
    attempt: Attempt,
    /// The handle and the session of the person who gets the account.
    connects: Option<(String, Time)>,
}

pub(super) async fn get_provider(
    service: &Service,
    call: &CallContext,
    _: v1::GetProviderRequest,
) -> Result<v1::ProviderReply, ApiError> {
    let (providers, environment) = (&service.accounts.providers, call.environment());
    let provider = providers
        .get(environment)
        .await?
        .map(|(settings, _)| settings.shown());
    if allow(OPERATE, call).is_ok() {
        return Ok(v1::ProviderReply {
            provider,
            error: providers.error(environment),
        });
    }
    let provider = provider.map(|provider| v1::Provider {
        issuer: provider.issuer,
        ..Default::default()
    });
    Ok(v1::ProviderReply {
        provider,
        error: String::new(),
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
    let before = unless_damaged(providers.get(environment).await)?.map(|(settings, _)| settings);
    let issuer = before.as_ref().map(|before| before.registration.issuer.clone());
    let settings = request
        .provider
        .map(|asked| Settings::new(asked, before))
        .transpose()?;
    // The same issuer need not answer, so that its settings can be changed while it is down.
    if let Some(new) = settings
        .as_ref()
        .filter(|new| Some(&new.registration.issuer) != issuer.as_ref())
    {
        let provider = Provider::new(new.registration.clone(), providers.transport.clone());
        provider
            .check()
            .await
            .map_err(|why| ApiError::invalid("issuer", why.to_string()))?;
    }
    signing_key(service, call, request.timeout_us).await?;
    let note = settings
        .as_ref()
        .map_or("the provider is removed".to_owned(), |new| {
            format!("the provider is {}", new.registration.issuer)
        });
    let content = serde_json::to_vec(&settings).map_err(|_| RequestError::Unknown)?;
    service
        .documents
        .put_for(
            &call.caller(),
            DOCUMENT,
            after,
            content,
            Finish {
                note,
                ..Finish::default()
            },
        )
        .await?;
    Ok(v1::ProviderReply {
        provider: settings.map(Settings::shown),
        error: String::new(),
    })
}

async fn provider_of(
    service: &Service,
    environment: &str,
) -> Result<(Settings, std::sync::Arc<Provider>), ApiError> {
    let what = "company sign-in at this address".to_owned();
    Ok(service
        .accounts
        .providers
        .get(environment)
        .await?
        .ok_or(CommandError::Missing { what })?)
}

/// Binds an attempt to one environment. Otherwise one tenant's provider could get the code that another's has given.
fn purpose(environment: &str) -> String {
    format!("sign-in {environment}")
}

pub(super) async fn begin_sign_in(
    service: &Service,
    call: &CallContext,
    request: v1::BeginSignInRequest,
) -> Result<v1::BeginSignInReply, ApiError> {
    let (_, provider) = provider_of(service, &request.environment).await?;
    let connects = match call.login() {
        _ if !request.connect => None,
        // A session that ends with a token must not lead to a lasting login.
        Login::Session { since, bounds } if call.home() == request.environment && bounds.token.is_none() => {
            Some((call.actor().to_owned(), since))
        }
        _ => return Err(ApiError::denied("sign in with a link from an operator first")),
    };
    let (url, attempt) = provider
        .begin(&request.redirect_url, request.fresh || request.connect)
        .await
        .map_err(refusal)?;
    let begun = serde_json::to_vec(&Begun { attempt, connects }).map_err(|_| RequestError::Unknown)?;
    let key = signing_key(service, call, request.timeout_us).await?;
    Ok(v1::BeginSignInReply {
        url,
        attempt: URL_SAFE_NO_PAD.encode(seal(key, &purpose(&request.environment), begun)),
    })
}

pub(super) async fn finish_sign_in(
    service: &Service,
    call: &CallContext,
    request: v1::FinishSignInRequest,
) -> Result<v1::SignInReply, ApiError> {
    finish(service, call, request).await.inspect_err(|error| {
        if matches!(
            error.code,
            ErrorCode::Unauthenticated | ErrorCode::PermissionDenied
        ) {
            service.audit(call, "Access/FinishSignIn", &error.message);
        }
    })
}

async fn finish(
    service: &Service,
    call: &CallContext,
    request: v1::FinishSignInRequest,
) -> Result<v1::SignInReply, ApiError> {
    let environment = request.environment.as_str();
    let (settings, provider) = provider_of(service, environment).await?;
    let key = signing_key(service, call, request.timeout_us).await?;
    let ended = || ApiError::unauthenticated("this sign-in has expired, or was begun elsewhere; begin again");
    let sealed = URL_SAFE_NO_PAD.decode(&request.attempt).unwrap_or_default();
    let Begun { attempt, connects } = unseal(key, &purpose(environment), &sealed)
        .and_then(|json| serde_json::from_slice::<Begun>(&json).ok())
        .filter(|begun| begun.attempt.begun.elapsed().unwrap_or_default() < ATTEMPT_LASTS)
        .ok_or_else(ended)?;
    let grant = provider
        .finish(&attempt, &request.code, &request.state)
        .await
        .map_err(refusal)?;
    let claims = grant
        .claims
        .map_err(refusal)?
        .ok_or_else(|| ApiError::unauthenticated("the provider has sent no ID token"))?;
    let (issuer, subject) = (
        &settings.registration.issuer,
        claims.text("sub").ok_or_else(ended)?,
    );

    let people = service.people(environment);
    let is_hers = |account: &Account| account.issuer == *issuer && account.subject == subject;
    let known = match &connects {
        None => people
            .holders()
            .iter()
            .find(|(_, holder)| holder.person.account.as_deref().is_some_and(is_hers)),
        Some((handle, since)) => {
            let found = people.holders().get_key_value(handle).ok_or_else(ended)?;
            let is_valid = |role| {
                service.users.accepts(&session(
                    environment.to_owned(),
                    handle.clone(),
                    role,
                    *since,
                    Bounds::default(),
                ))
            };
            Some(
                found
                    .1
                    .role
                    .is_some_and(is_valid)
                    .then_some(found)
                    .ok_or_else(ended)?,
            )
        }
    };
    // A revoked person who has never connected her account is known only by her name.
    let by_name = || {
        people
            .find(&settings.name(&claims))
            .filter(|(_, holder)| holder.person.account.is_none())
    };
    if known.or_else(by_name).is_some_and(|(_, holder)| holder.revoked) {
        return Err(ApiError::denied("your access was revoked; ask an operator"));
    }
    let role = settings
        .role(&claims, known.and_then(|(_, holder)| holder.role))
        .map_err(|why| ApiError::denied(why.to_string()))?;
    let old = known.and_then(|(_, holder)| holder.person.account.as_deref());
    let mut account = Account {
        issuer: issuer.clone(),
        subject: subject.to_owned(),
        name: settings.name(&claims),
        ..old.cloned().unwrap_or_default()
    };
    Accounts::keep_token(&mut account, key, grant.refresh_token);
    Accounts::confirm(&mut account, &settings);

    // A handle without her name keeps that out of the audit log and of all records.
    let handle = known.map_or_else(
        || format!("{PROVIDED}{}", hex::encode(rand::random::<[u8; 8]>())),
        |(handle, _)| handle.clone(),
    );
    let mut origin = call.origin(request.timeout_us);
    (origin.by.environment, origin.by.actor) = (environment.to_owned(), handle.clone());
    if known.is_none() {
        // An equal name proves nothing, so it joins no two people.
        let mut names = [account.name.clone()]
            .into_iter()
            .chain((2..).map(|number: u64| with_ending(&account.name, &format!(" ({number})"))));
        let is_free = |name: &String| {
            people.find(name).is_none_or(|(_, holder)| holder.gives_way())
                && !People::is_reserved(environment, name)
        };
        let (name, account) = (
            names.find(is_free).unwrap_or_default(),
            Some(Box::new(account.clone())),
        );
        service
            .accounts
            .change(origin.clone(), &handle, PersonChange::Add { name, role, account })
            .await?;
    }
    service
        .accounts
        .store(origin, &handle, None, role, account)
        .await?;
    let since = service
        .people(environment)
        .holders()
        .get(&handle)
        .and_then(|holder| Some(holder.person.account.as_ref()?.written));
    let bounds = Bounds {
        token: None,
        until: Some(Time(wall_us() + micros(SESSION_LASTS))),
    };
    Ok(v1::SignInReply {
        session: session(
            environment.to_owned(),
            handle,
            role,
            since.ok_or_else(ended)?,
            bounds,
        )
        .sign(key),
    })
}

fn refusal(error: Error) -> ApiError {
    match error {
        // Doors repeat a call that is unavailable, and a code works once.
        Error::Provider(_) => ApiError::invalid("provider", error.to_string()),
        Error::Refused | Error::Token(_) => ApiError::unauthenticated(error.to_string()),
    }
}
