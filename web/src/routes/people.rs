//! An environment's people and their tokens, for its operators.

use std::collections::BTreeMap;

use http::StatusCode;
use rebound_api::text::{text_opt, time_opt};
use rebound_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::links::{Link, created, lasts_us};
use crate::time::rfc3339;
use crate::{Caller, Json, Paging, Path, Problem, Query, Routes};

/// Maximum number of people in a page.
const PAGE_MAX: u32 = 1_000;

pub(super) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(list_people))
        .routes(routes!(revoke_person, rename_person))
        .routes(routes!(forget_person))
        .routes(routes!(join_person))
        .routes(routes!(create_link))
        .routes(routes!(create_token))
        .routes(routes!(revoke_token))
}

#[derive(Serialize, ToSchema)]
struct PersonPage {
    people: Vec<Person>,
    /// The cursor of the next page.
    next: Option<String>,
}

/// A person or a program.
#[derive(Serialize, ToSchema)]
struct Person {
    /// Identifies her for good. Routes take it in the place of her name.
    id: Option<String>,
    /// What the audit log calls her.
    handle: String,
    /// Her account at the provider: `confirmed`, `refused`, `no-group` if she is in none of the groups, `lapsed` if it was
    /// not confirmed in time, or `unchecked` if the provider gave no refresh token. Null: she has none.
    account: Option<String>,
    name: String,
    role: String,
    revoked: bool,
    /// When she got her role.
    #[schema(format = DateTime)]
    since: Option<String>,
    /// Who gave it to her.
    by: String,
    /// Her links, tokens and invitations that still work.
    secrets: Vec<PersonSecret>,
}

#[derive(Serialize, ToSchema)]
struct PersonSecret {
    /// What `DELETE /v1/tokens/{id}` takes.
    id: String,
    /// `link`, `token` or `invitation`.
    kind: String,
    #[schema(format = DateTime)]
    expires_at: String,
    /// The last use of a token, to within an hour.
    #[schema(format = DateTime)]
    used_at: Option<String>,
}

impl From<v1::SecretInfo> for PersonSecret {
    fn from(one: v1::SecretInfo) -> PersonSecret {
        PersonSecret {
            id: one.id,
            kind: if one.kind == "login" {
                "invitation".to_owned()
            } else {
                one.kind
            },
            expires_at: rfc3339(one.expires_us),
            used_at: time_opt(one.used_us),
        }
    }
}

/// Lists the environment's people by name. Operators do not see admins and monitors.
#[utoipa::path(get, path = "/v1/people", tag = "people", params(Paging),
    responses((status = 200, description = "A page of at most 1 000 people.", body = PersonPage)))]
async fn list_people(caller: Caller, Query(paging): Query<Paging>) -> Result<Json<PersonPage>, Problem> {
    let limit = paging.limit(PAGE_MAX)? as usize;
    let all = caller
        .access()
        .holders(v1::HoldersRequest::default())
        .await?
        .into_inner();
    let (environment, after) = (caller.acts_in().await?, paging.cursor.unwrap_or_default());
    let mut secrets: BTreeMap<String, Vec<PersonSecret>> = BTreeMap::new();
    for one in all.secrets {
        if one.environment == environment && !one.expired && !one.ended {
            secrets.entry(one.name.clone()).or_default().push(one.into());
        }
    }
    let mut users = all.holders;
    users.retain(|one| one.environment == environment && one.name > after);
    users.sort_by(|one, other| one.name.cmp(&other.name));
    let next = (users.len() > limit).then(|| users[limit - 1].name.clone());
    let people = users.into_iter().take(limit).map(|one| Person {
        secrets: secrets.remove(&one.name).unwrap_or_default(),
        id: text_opt(one.id),
        handle: one.handle,
        account: text_opt(one.account),
        name: one.name,
        role: one.role,
        revoked: one.revoked,
        since: time_opt(one.made_us),
        by: one.by,
    });
    Ok(Json(PersonPage {
        people: people.collect(),
        next,
    }))
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewLink {
    /// Adds the person with this role. Another role than her present one ends her earlier access. Without it, she must exist.
    #[schema(example = "rep")]
    role: Option<String>,
    /// How long the link can be used; an hour by default.
    #[schema(minimum = 1, maximum = 31_536_000)]
    seconds: Option<u64>,
}

/// Creates a link that signs a person in once, and adds her if she is new.
///
/// A leaver's name adds a new person. Only her id lets the leaver in again.
#[utoipa::path(post, path = "/v1/people/{name}/links", tag = "people", params(("name" = String, Path)),
    request_body = Option<NewLink>, responses((status = 201, description = "The link.", body = Link)))]
async fn create_link(
    caller: Caller,
    Path(name): Path<String>,
    body: Option<Json<NewLink>>,
) -> Result<(StatusCode, Json<Link>), Problem> {
    let Json(body) = body.unwrap_or_default();
    let request = v1::CreateLinkRequest {
        name,
        role: body.role.unwrap_or_default(),
        lasts_us: lasts_us(body.seconds)?,
        ..Default::default()
    };
    let link = caller.access().create_link(request).await?;
    created(&caller, "/signin", link.into_inner())
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewToken {
    /// Another role than the user's present one ends her earlier access.
    #[schema(example = "submitter")]
    role: String,
    /// How long the token is valid; 90 days by default.
    #[schema(minimum = 1, maximum = 31_536_000)]
    seconds: Option<u64>,
}

#[derive(Serialize, ToSchema)]
struct Token {
    id: String,
    /// The bearer token. It is not shown again.
    token: String,
    #[schema(format = DateTime)]
    expires_at: String,
}

/// Creates a token for a program, and adds its user if she is new.
#[utoipa::path(post, path = "/v1/people/{name}/tokens", tag = "people", params(("name" = String, Path)),
    request_body = NewToken, responses((status = 201, description = "The token.", body = Token)))]
async fn create_token(
    caller: Caller,
    Path(name): Path<String>,
    Json(body): Json<NewToken>,
) -> Result<(StatusCode, Json<Token>), Problem> {
    let request = v1::SetUserRequest {
        timeout_us: 0,
        environment: caller.acts_in().await?,
        name,
        role: body.role,
        lasts_us: lasts_us(body.seconds)?,
        token: true,
    };
    let made = caller.access().set_user(request).await?.into_inner();
    let made = made.invitation.unwrap_or_default();
    let token = Token {
        id: made.id,
        token: made.secret,
        expires_at: rfc3339(made.expires_us),
    };
    Ok((StatusCode::CREATED, Json(token)))
}

/// Ends all of a person's access at once.
#[utoipa::path(delete, path = "/v1/people/{name}", tag = "people", params(("name" = String, Path)),
    responses((status = 204, description = "She is revoked.")))]
async fn revoke_person(caller: Caller, Path(name): Path<String>) -> Result<StatusCode, Problem> {
    let request = v1::RevokeUserRequest {
        timeout_us: 0,
        environment: caller.acts_in().await?,
        name,
    };
    caller.access().revoke_user(request).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PersonName {
    name: String,
}

/// Renames a person. Her access, her visits and her stores stay hers.
#[utoipa::path(patch, path = "/v1/people/{name}", tag = "people", params(("name" = String, Path)), request_body = PersonName,
    responses((status = 200, description = "Her new name.", body = PersonName)))]
async fn rename_person(
    caller: Caller,
    Path(name): Path<String>,
    Json(new): Json<PersonName>,
) -> Result<Json<PersonName>, Problem> {
    let request = v1::RenameUserRequest {
        timeout_us: 0,
        environment: caller.acts_in().await?,
        name,
        new_name: new.name,
    };
    Ok(Json(PersonName {
        name: caller.access().rename_user(request).await?.into_inner().name,
    }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Joining {
    /// The name or id of the person who has the company account.
    account: String,
}

/// Makes one person of an invited one and one with a company account. She has the invited one's name and stores.
///
/// Of the two, the one with the later visit goes on. The other one is revoked, and keeps her visits.
#[utoipa::path(post, path = "/v1/people/{name}/join", tag = "people", params(("name" = String, Path)), request_body = Joining,
    responses((status = 200, description = "Her name.", body = PersonName)))]
async fn join_person(
    caller: Caller,
    Path(invited): Path<String>,
    Json(joining): Json<Joining>,
) -> Result<Json<PersonName>, Problem> {
    let request = v1::JoinUsersRequest {
        timeout_us: 0,
        environment: caller.acts_in().await?,
        invited,
        connected: joining.account,
    };
    let name = caller.access().join_users(request).await?.into_inner().name;
    Ok(Json(PersonName { name }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Forgetting {
    /// True: she need not be in the list of people. Apps and folders name reps who never sign in.
    unlisted: Option<bool>,
}

/// Forgets a person for good. Her visits stay, under a pseudonym.
///
/// With her id it is safe to repeat.
#[utoipa::path(post, path = "/v1/people/{name}/forget", tag = "people", params(("name" = String, Path)), request_body = Option<Forgetting>,
    responses((status = 204, description = "No answer has her name any more.")))]
async fn forget_person(
    caller: Caller,
    Path(name): Path<String>,
    body: Option<Json<Forgetting>>,
) -> Result<StatusCode, Problem> {
    let unlisted = body.and_then(|body| body.unlisted).unwrap_or_default();
    caller
        .access()
        .forget_user(v1::ForgetUserRequest {
            timeout_us: 0,
            environment: caller.acts_in().await?,
            name,
            unlisted,
        })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends one token, link or invitation. A token's end is also that of the sessions and shared links made with it.
#[utoipa::path(delete, path = "/v1/tokens/{id}", tag = "people", params(("id" = String, Path)),
    responses((status = 204, description = "It is revoked.")))]
async fn revoke_token(caller: Caller, Path(id): Path<String>) -> Result<StatusCode, Problem> {
    let request = v1::RevokeTokenRequest {
        timeout_us: 0,
        token: id,
    };
    caller.access().revoke_token(request).await?;
    Ok(StatusCode::NO_CONTENT)
}
