//! The calls that sign a browser in with an environment's provider, or that test its settings.
//!
//! No server remembers a sign-in that is under way. The browser keeps it, encrypted, so the leader may change meanwhile.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::access::{Account, Bounds, PersonChange, SigningKey, with_ending};
use rebound_core::types::{Time, micros};
use rebound_oidc::{Attempt, Claims, Error, Grant, Provider, Terms};
use rebound_proto::v1;
use serde::{Deserialize, Serialize};

use super::links::{SESSION_LASTS, session, signing_key};
use crate::accounts::{Accounts, seal, unseal};
use crate::authz::OPERATE;
use crate::backend::incidents::{self, Failure};
use crate::backend::{People, role_of, wall_us};
use crate::context::{CallContext, Login};
use crate::error::{ApiError, ErrorCode};
use crate::providers::{Heard, Settings};
use crate::service::{Service, audited};

/// How long a person may take at the provider.
const ATTEMPT_LASTS: Duration = Duration::from_secs(1_800);

/// What the browser keeps.
#[derive(Serialize, Deserialize)]
struct Begun {
    attempt: Attempt,
    /// The handle and the session of the person who gets the account.
    connects: Option<(String, Time)>,
    /// The settings that are tested.
    #[serde(default)]
    test: Option<Settings>,
}

async fn provider_of(service: &Service, environment: &str) -> Result<(Settings, Arc<Provider>), ApiError> {
    let what = "company sign-in at this address".to_owned();
    let found = service.accounts.providers.get(environment).await?;
    let (saved, provider) = found.ok_or(CommandError::Missing { what })?;
    Ok((saved.settings, provider))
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
    let (test, provider) = match request.test {
        None => (None, provider_of(service, &request.environment).await?.1),
        Some(asked) => {
            service.check(call, "Access/BeginSignIn", OPERATE)?;
            if request.environment != call.environment() {
                return Err(ApiError::denied(
                    "only an environment's own operators test its provider",
                ));
            }
            let providers = &service.accounts.providers;
            let before = providers
                .get(&request.environment)
                .await?
                .map(|(saved, _)| saved.settings);
            let settings = Settings::new(asked, before)?;
            let provider = Arc::new(providers.unsaved(&settings));
            (Some(settings), provider)
        }
    };
    let connects = match call.login() {
        _ if !request.connect => None,
        // A session that ends with a token must not lead to a lasting login.
        Login::Session { since, bounds } if call.home() == request.environment && bounds.token.is_none() => {
            Some((call.actor().to_owned(), since))
        }
        _ => return Err(ApiError::denied("sign in with a link from an operator first")),
    };
    let terms = Terms {
        is_fresh: request.fresh || request.connect || test.is_some(),
        listed_scopes_only: request.listed_scopes_only,
    };
    let (url, attempt) = provider
        .begin(&request.redirect_url, terms)
        .await
        .map_err(refusal)?;
    let begun = serde_json::to_vec(&Begun {
        attempt,
        connects,
        test,
    })
    .map_err(|_| RequestError::Unknown)?;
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
    let environment = request.environment.as_str();
    let sealed = URL_SAFE_NO_PAD.decode(&request.attempt).unwrap_or_default();
    let open = |key| {
        Some((
            key,
            serde_json::from_slice::<Begun>(&unseal(key, &purpose(environment), &sealed)?).ok()?,
        ))
    };
    service.must_lead()?;
    let opened = service.users.signing_key().and_then(open);
    let Some((key, begun)) =
        opened.filter(|(_, begun)| begun.attempt.begun.elapsed().unwrap_or_default() < ATTEMPT_LASTS)
    else {
        provider_of(service, environment).await?;
        note_refusal(service, call, environment, None, &ended());
        return Err(ended());
    };
    let (settings, provider) = match begun.test.clone() {
        Some(settings) => {
            let provider = Arc::new(service.accounts.providers.unsaved(&settings));
            (settings, provider)
        }
        None => provider_of(service, environment).await?,
    };
    let granted = provider
        .finish(&begun.attempt, &request.code, &request.state)
        .await
        .map_err(refusal);
    let granted = granted.and_then(|grant| {
        let claims = grant.claims.clone().map_err(refusal)?;
        Ok((
            claims.ok_or_else(|| ApiError::unauthenticated("the provider has sent no ID token"))?,
            grant,
        ))
    });
    if begun.test.is_some() {
        let (claims, grant) = granted?;
        return Ok(v1::SignInReply {
            session: String::new(),
            test: Some(test(&settings, &provider, &claims, grant).await),
        });
    }
    let (claims, grant) =
        granted.inspect_err(|error| note_refusal(service, call, environment, None, error))?;
    let session = admit(
        service,
        call,
        &request,
        (&settings, key),
        begun.connects,
        &claims,
        grant.refresh_token,
    )
    .await;
    let session = session
        .inspect_err(|error| note_refusal(service, call, environment, Some((&settings, &claims)), error))?;
    Ok(v1::SignInReply { session, test: None })
}

fn ended() -> ApiError {
    ApiError::unauthenticated("this sign-in has expired, or was begun elsewhere; begin again")
}

/// Lets IT see why somebody is refused. The audit log forgets nothing, so it gets neither her name nor her groups.
fn note_refusal(
    service: &Service,
    call: &CallContext,
    environment: &str,
    who: Option<(&Settings, &Claims)>,
    error: &ApiError,
) {
    if !matches!(
        error.code,
        ErrorCode::Unauthenticated | ErrorCode::PermissionDenied | ErrorCode::InvalidArgument
    ) {
        return;
    }
    let mut audited = audited(call, "Access/FinishSignIn", &error.message);
    environment.clone_into(&mut audited.environment);
    service.audit_queue().call(audited);
    let mut refusal = v1::RefusedSignIn {
        at_us: wall_us(),
        why: error.message.clone(),
        ..Default::default()
    };
    // Anybody can send a wrong code, so only those count whom the provider has named.
    if let Some((settings, claims)) = who {
        refusal.name = settings.name(claims);
        refusal.groups = settings.groups(claims).into_iter().map(str::to_owned).collect();
        incidents::failed(Failure::SignIn);
        incidents::quote(
            Failure::SignIn,
            &format!("environment {environment}: {}", error.message),
        );
    }
    service
        .accounts
        .providers
        .heard(environment, |heard| heard.refuse(refusal));
}

/// Says what follows from a sign-in, and tries at once the check that would notice a leaver.
async fn test(settings: &Settings, provider: &Provider, claims: &Claims, grant: Grant) -> v1::SignInTest {
    let role = settings.role(claims, None);
    let again = match grant.refresh_token {
        None => Err(
            "the provider gives no refresh token; allow them there, and the scope offline_access".to_owned(),
        ),
        Some(token) => provider
            .refresh(token)
            .await
            .and_then(|grant| grant.claims)
            .map_err(|why| format!("a check has failed: {why}")),
    };
    let (notices_leavers, doubt) = match again {
        Err(why) => ("no", why),
        Ok(again) if !settings.roles.is_empty() && again.as_ref().is_none_or(|again| settings.role(again, None) != role) => {
            ("no", "a check does not bring her groups".to_owned())
        }
        Ok(_) if grant.is_offline => ("yes", String::new()),
        Ok(_) => ("perhaps", "the provider does not say that it grants offline_access, so a check may only repeat her last login".to_owned()),
    };
    v1::SignInTest {
        claims: serde_json::to_string(claims).unwrap_or_default(),
        name: settings.name(claims),
        groups: settings.groups(claims).into_iter().map(str::to_owned).collect(),
        role: role
            .as_ref()
            .map(|role| role_of(*role).name().to_owned())
            .unwrap_or_default(),
        refusal: role.err().map(|why| why.to_string()).unwrap_or_default(),
        notices_leavers: notices_leavers.to_owned(),
        doubt,
    }
}

/// Finds or adds the person with these claims, and returns her session. `connects` is as in [`Begun`].
async fn admit(
    service: &Service,
    call: &CallContext,
    request: &v1::FinishSignInRequest,
    (settings, key): (&Settings, SigningKey),
    connects: Option<(String, Time)>,
    claims: &Claims,
    refresh_token: Option<String>,
) -> Result<String, ApiError> {
    let environment = request.environment.as_str();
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
            .find(&settings.name(claims))
            .filter(|(_, holder)| holder.person.account.is_none())
    };
    if known.or_else(by_name).is_some_and(|(_, holder)| holder.revoked) {
        return Err(ApiError::denied("your access was revoked; ask an operator"));
    }
    let role = settings
        .role(claims, known.and_then(|(_, holder)| holder.role))
        .map_err(|why| ApiError::denied(why.to_string()))?;
    let old = known.and_then(|(_, holder)| holder.person.account.as_deref());
    let mut account = Account {
        issuer: issuer.clone(),
        subject: subject.to_owned(),
        name: settings.name(claims),
        ..old.cloned().unwrap_or_default()
    };
    Accounts::keep_token(&mut account, key, refresh_token);
    Accounts::confirm(&mut account, settings);

    let handle = known.map_or_else(People::random_handle, |(handle, _)| handle.clone());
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
    let remember = |heard: &mut Heard| heard.claims.insert(handle.clone(), claims.clone());
    service.accounts.providers.heard(environment, remember);
    Ok(session(
        environment.to_owned(),
        handle,
        role,
        since.ok_or_else(ended)?,
        bounds,
    )
    .sign(key))
}

fn refusal(error: Error) -> ApiError {
    match error {
        // Doors repeat a call that is unavailable, and a code works once.
        Error::Provider(_) => ApiError::invalid("provider", error.to_string()),
        Error::Refused | Error::Token(_) => ApiError::unauthenticated(error.to_string()),
    }
}
