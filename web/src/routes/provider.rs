//! An environment's provider of OpenID Connect, and signing in with it.

use std::collections::BTreeMap;

use axum::response::Response;
use http::StatusCode;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rebound_api::text::text_opt;
use rebound_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::session::{Session, describe};
use crate::time::rfc3339;
use crate::{Anybody, Caller, Json, Path, Problem, Query, Routes};

pub(super) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(get_provider, set_provider, delete_provider))
        .routes(routes!(begin_sign_in, finish_sign_in))
        .routes(routes!(finish_test))
}

#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Provider {
    issuer: String,
    client_id: String,
    /// Empty in answers. Without it, the secret stays if issuer and client do.
    #[serde(default)]
    client_secret: String,
    /// The role for each group.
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
    /// The scopes beside `openid`; by default the usual ones.
    #[serde(default)]
    scopes: Vec<String>,
    /// The claim with a person's groups; by default `roles` and `groups`.
    #[serde(default)]
    role_claim: String,
    /// Audiences that an ID token may have beside the client.
    #[serde(default)]
    audiences: Vec<String>,
    /// The certificates of a private authority, in PEM; by default the system's.
    #[serde(default)]
    authority: String,
}

impl From<v1::Provider> for Provider {
    fn from(set: v1::Provider) -> Provider {
        Provider {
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
            scopes: set.scopes,
            role_claim: set.role_claim,
            audiences: set.audiences,
            authority: set.authority,
        }
    }
}

impl From<Provider> for v1::Provider {
    fn from(new: Provider) -> v1::Provider {
        v1::Provider {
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
            scopes: new.scopes,
            role_claim: new.role_claim,
            audiences: new.audiences,
            authority: new.authority,
        }
    }
}

/// What new settings do to a person.
#[derive(Serialize, ToSchema)]
struct AccessChange {
    name: String,
    role: String,
    /// Null: she loses access.
    new_role: Option<String>,
    /// False: her groups are not known now, so she may keep her role.
    certain: bool,
}

#[derive(Serialize, ToSchema)]
struct RefusedSignIn {
    #[schema(format = DateTime)]
    at: String,
    /// Null if the provider has not said who it was.
    name: Option<String>,
    groups: Vec<String>,
    why: String,
}

#[derive(Serialize, ToSchema)]
struct CompanySignIn {
    /// Where people sign in. It is also the redirect URI that the provider must know.
    url: String,
    /// Null: there is none. Those below an operator get only its issuer.
    provider: Option<Provider>,
    /// What is wrong with the checks of its people.
    error: Option<String>,
    /// The settings before the last change, if issuer and client were the same. Saving them undoes it.
    previous: Option<Provider>,
    /// After a change: whose role it changes or ends.
    changes: Vec<AccessChange>,
    /// The last refusals under the present leader, the newest first.
    refusals: Vec<RefusedSignIn>,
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
    let change = |change: v1::AccessChange| AccessChange {
        name: change.name,
        role: change.role,
        new_role: text_opt(change.new_role),
        certain: change.is_certain,
    };
    let refusal = |refusal: v1::RefusedSignIn| RefusedSignIn {
        at: rfc3339(refusal.at_us),
        name: text_opt(refusal.name),
        groups: refusal.groups,
        why: refusal.why,
    };
    Ok(Json(CompanySignIn {
        url: page(caller, &caller.acts_in().await?),
        provider: reply.provider.map(Provider::from),
        error: text_opt(reply.error),
        previous: reply.previous.map(Provider::from),
        changes: reply.changes.into_iter().map(change).collect(),
        refusals: reply.refusals.into_iter().map(refusal).collect(),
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

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct Saving {
    /// True: only say what would change.
    dry_run: Option<bool>,
}

/// Sets the environment's provider. Another issuer disconnects all accounts.
#[utoipa::path(put, path = "/v1/environment/provider", tag = "environment", params(Saving), request_body = Provider,
    responses((status = 200, description = "It is set.", body = CompanySignIn)))]
async fn set_provider(
    caller: Caller,
    Query(saving): Query<Saving>,
    Json(new): Json<Provider>,
) -> Result<Json<CompanySignIn>, Problem> {
    let request = v1::SetProviderRequest {
        timeout_us: 0,
        provider: Some(new.into()),
        dry_run: saving.dry_run.unwrap_or_default(),
    };
    shown(&caller, caller.access().set_provider(request).await?.into_inner()).await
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
    /// True: the provider has refused a scope. Ask only for those that it lists.
    listed_scopes_only: bool,
    /// Tests these settings without saving them, for an operator. Nobody is signed in.
    test: Option<Provider>,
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
    Json(NewAttempt {
        fresh,
        connect,
        listed_scopes_only,
        test,
    }): Json<NewAttempt>,
) -> Result<Json<SignInAttempt>, Problem> {
    let request = v1::BeginSignInRequest {
        timeout_us: 0,
        redirect_url: page(&caller, &environment),
        environment,
        fresh,
        connect,
        listed_scopes_only,
        test: test.map(Into::into),
    };
    if connect && caller.is_somebody_else().await? {
        return Err(Problem::conflict("somebody else has signed in with this browser"));
    }
    // The browser may still have a cookie that has ended.
    let caller = if connect || request.test.is_some() {
        caller
    } else {
        caller.without_token()
    };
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

impl ProviderAnswer {
    fn request(self, environment: String) -> v1::FinishSignInRequest {
        v1::FinishSignInRequest {
            timeout_us: 0,
            environment,
            attempt: self.attempt,
            code: self.code,
            state: self.state,
        }
    }
}

/// What a test of a provider's settings has found.
#[derive(Serialize, ToSchema)]
struct SignInTest {
    /// All that the provider has said.
    #[schema(value_type = Object)]
    claims: serde_json::Value,
    name: String,
    groups: Vec<String>,
    /// The role that a new person with this account gets. Null: none, and `refusal` says why.
    role: Option<String>,
    refusal: Option<String>,
    /// Whether the checks notice a leaver: `yes`, `perhaps` or `no`.
    notices_leavers: String,
    /// Why not, unless they do.
    doubt: Option<String>,
}

/// Finishes a test that has begun with `test`.
#[utoipa::path(put, path = "/v1/sign-in/{environment}/test", tag = "session", security(()), params(("environment" = String, Path)), request_body = ProviderAnswer,
    responses((status = 200, description = "What follows from the settings.", body = SignInTest)))]
async fn finish_test(
    Anybody(caller): Anybody,
    Path(environment): Path<String>,
    Json(answer): Json<ProviderAnswer>,
) -> Result<Json<SignInTest>, Problem> {
    let reply = caller
        .without_token()
        .access()
        .finish_sign_in(answer.request(environment))
        .await?
        .into_inner();
    let test = reply
        .test
        .ok_or_else(|| Problem::conflict("this sign-in was no test"))?;
    Ok(Json(SignInTest {
        claims: serde_json::from_str(&test.claims).unwrap_or_default(),
        name: test.name,
        groups: test.groups,
        role: text_opt(test.role),
        refusal: text_opt(test.refusal),
        notices_leavers: test.notices_leavers,
        doubt: text_opt(test.doubt),
    }))
}

/// Finishes a sign-in at an environment's provider.
#[utoipa::path(put, path = "/v1/sign-in/{environment}", tag = "session", security(()), params(("environment" = String, Path)), request_body = ProviderAnswer,
    responses((status = 200, description = "Signed in; the answer sets the cookie.", body = Session)))]
async fn finish_sign_in(
    Anybody(caller): Anybody,
    Path(environment): Path<String>,
    Json(answer): Json<ProviderAnswer>,
) -> Result<Response, Problem> {
    let reply = caller
        .without_token()
        .access()
        .finish_sign_in(answer.request(environment))
        .await?
        .into_inner();
    if reply.test.is_some() {
        return Err(Problem::conflict("this sign-in was a test"));
    }
    describe(&caller.with_token(&reply.session)?).await
}
