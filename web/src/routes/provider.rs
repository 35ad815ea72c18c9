//! An environment's provider of OpenID Connect, and signing in with it.

use std::collections::BTreeMap;

use axum::response::Response;
use http::StatusCode;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rebound_api::text::text_opt;
use rebound_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::routes;

use super::session::{Session, describe};
use crate::{Anybody, Caller, Json, Path, Problem, Routes};

pub(super) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(get_provider, set_provider, delete_provider))
        .routes(routes!(begin_sign_in, finish_sign_in))
}

#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Provider {
    issuer: String,
    client_id: String,
    /// Empty in answers. Without it, the secret stays if issuer and client do.
    #[serde(default)]
    client_secret: String,
    /// The role for each value of the claims `roles` and `groups`.
    #[serde(default)]
    roles: BTreeMap<String, String>,
    /// The role of all others; empty: they are refused.
    #[serde(default)]
    default_role: String,
    /// For Google: the company's domain, which the claim `hd` must have.
    #[serde(default)]
    domain: String,
    /// The claim that names a new person; by default `email`.
    #[serde(default)]
    name_claim: String,
    /// How often the provider is asked about each person; by default each hour.
    #[serde(default)]
    check_seconds: u32,
    /// How long access lasts after its last confirmation; by default a day.
    #[serde(default)]
    grace_seconds: u32,
}

#[derive(Serialize, ToSchema)]
struct CompanySignIn {
    /// Where people sign in. It is also the redirect URI that the provider must know.
    url: String,
    /// Null: there is none. Those below an operator get only its issuer.
    provider: Option<Provider>,
    /// Why the last check of its people failed.
    error: Option<String>,
}

fn page(caller: &Caller, environment: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    format!(
        "{}/signin/{}",
        caller.base_url(),
        utf8_percent_encode(environment, RESERVED)
    )
}

async fn shown(caller: &Caller, reply: v1::ProviderReply) -> Result<Json<CompanySignIn>, Problem> {
    let provider = reply.provider.map(|set| Provider {
        issuer: set.issuer,
        client_id: set.client_id,
        client_secret: set.client_secret,
        roles: set
            .roles
            .into_iter()
            .map(|given| (given.group, given.role))
            .collect(),
        default_role: set.default_role,
        domain: set.domain,
        name_claim: set.name_claim,
        check_seconds: set.check_seconds,
        grace_seconds: set.grace_seconds,
    });
    Ok(Json(CompanySignIn {
        url: page(caller, &caller.acts_in().await?),
        provider,
        error: text_opt(reply.error),
    }))
}

/// Reads the environment's provider.
#[utoipa::path(get, path = "/v1/environment/provider", tag = "environment",
    responses((status = 200, description = "The provider, without its secret.", body = CompanySignIn)))]
async fn get_provider(caller: Caller) -> Result<Json<CompanySignIn>, Problem> {
    shown(
        &caller,
        caller
            .access()
            .get_provider(v1::GetProviderRequest::default())
            .await?
            .into_inner(),
    )
    .await
}

/// Sets the environment's provider. Another issuer disconnects all accounts.
#[utoipa::path(put, path = "/v1/environment/provider", tag = "environment", request_body = Provider,
    responses((status = 200, description = "It is set.", body = CompanySignIn)))]
async fn set_provider(caller: Caller, Json(new): Json<Provider>) -> Result<Json<CompanySignIn>, Problem> {
    let provider = Some(v1::Provider {
        issuer: new.issuer,
        client_id: new.client_id,
        client_secret: new.client_secret,
        roles: new
            .roles
            .into_iter()
            .map(|(group, role)| v1::GroupRole { group, role })
            .collect(),
        default_role: new.default_role,
        domain: new.domain,
        name_claim: new.name_claim,
        check_seconds: new.check_seconds,
        grace_seconds: new.grace_seconds,
    });
    shown(
        &caller,
        caller
            .access()
            .set_provider(v1::SetProviderRequest {
                timeout_us: 0,
                provider,
            })
            .await?
            .into_inner(),
    )
    .await
}

/// Removes the provider, and disconnects all accounts. Their people stay.
#[utoipa::path(delete, path = "/v1/environment/provider", tag = "environment", responses((status = 204, description = "There is none.")))]
async fn delete_provider(caller: Caller) -> Result<StatusCode, Problem> {
    caller
        .access()
        .set_provider(v1::SetProviderRequest::default())
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
struct NewAttempt {
    /// True: the provider must ask who is there, because somebody else may have used this browser.
    fresh: bool,
    /// True: the account becomes that of the person who is signed in.
    connect: bool,
}

#[derive(Serialize, ToSchema)]
struct SignInAttempt {
    /// Where the browser must go.
    url: String,
    /// The browser keeps this until it is back, for at most 30 minutes.
    attempt: String,
}

/// Begins to sign in at an environment's provider.
#[utoipa::path(post, path = "/v1/sign-in/{environment}", tag = "session", security(()), params(("environment" = String, Path)), request_body = NewAttempt,
    responses((status = 200, description = "Where to go.", body = SignInAttempt)))]
async fn begin_sign_in(
    Anybody(caller): Anybody,
    Path(environment): Path<String>,
    Json(NewAttempt { fresh, connect }): Json<NewAttempt>,
) -> Result<Json<SignInAttempt>, Problem> {
    let request = v1::BeginSignInRequest {
        timeout_us: 0,
        redirect_url: page(&caller, &environment),
        environment,
        fresh,
        connect,
    };
    if connect && caller.is_somebody_else().await? {
        return Err(Problem::conflict("somebody else has signed in with this browser"));
    }
    // The browser may still have a cookie that has ended.
    let caller = if connect { caller } else { caller.without_token() };
    let v1::BeginSignInReply { url, attempt } = caller.access().begin_sign_in(request).await?.into_inner();
    Ok(Json(SignInAttempt { url, attempt }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ProviderAnswer {
    attempt: String,
    /// These two are in the query with which the provider has sent the browser back.
    code: String,
    state: String,
}

/// Finishes a sign-in at an environment's provider.
#[utoipa::path(put, path = "/v1/sign-in/{environment}", tag = "session", security(()), params(("environment" = String, Path)), request_body = ProviderAnswer,
    responses((status = 200, description = "Signed in; the answer sets the cookie.", body = Session)))]
async fn finish_sign_in(
    Anybody(caller): Anybody,
    Path(environment): Path<String>,
    Json(ProviderAnswer { attempt, code, state }): Json<ProviderAnswer>,
) -> Result<Response, Problem> {
    let request = v1::FinishSignInRequest {
        timeout_us: 0,
        environment,
        attempt,
        code,
        state,
    };
    let reply = caller.without_token().access().finish_sign_in(request).await?;
    describe(&caller.with_token(&reply.into_inner().session)?).await
}
