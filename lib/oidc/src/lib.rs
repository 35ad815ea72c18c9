//! Asks a company's provider of OpenID Connect who somebody is. Start with [`Provider`].
//!
//! The crate `openidconnect` does the protocol and checks the tokens. This one adds what real providers need: patience with
//! clocks, new keys without a restart, and their dialects.

mod claims;

use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use openidconnect::core::{
    CoreAuthDisplay, CoreAuthPrompt, CoreAuthenticationFlow, CoreClientAuthMethod, CoreErrorResponseType,
    CoreGenderClaim, CoreJsonWebKey, CoreJweContentEncryptionAlgorithm, CoreJwsSigningAlgorithm,
    CoreProviderMetadata, CoreRevocableToken, CoreRevocationErrorResponse, CoreTokenIntrospectionResponse,
    CoreTokenType,
};
use openidconnect::{
    AsyncHttpClient, AuthType, AuthorizationCode, ClaimsVerificationError, ClientId, ClientSecret, CsrfToken,
    EmptyExtraTokenFields, EndpointMaybeSet, EndpointNotSet, EndpointSet, IdTokenFields, IssuerUrl, Nonce,
    OAuth2TokenResponse, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RefreshToken, RequestTokenError,
    Scope, StandardErrorResponse, StandardTokenResponse, SubjectIdentifier, TokenResponse, UserInfoClaims,
};
pub use openidconnect::{HttpRequest, HttpResponse};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::time::Instant;

pub use claims::Claims;

/// How far the provider's clock may be from ours.
const SKEW: Duration = Duration::from_secs(300);
/// How long its description and keys are kept.
const KEYS_LAST: Duration = Duration::from_secs(3600);
/// An unknown key has them fetched again, but at most this often.
const REFETCH_EVERY: Duration = Duration::from_secs(10);

/// The one issuer of all of Google's accounts.
pub const GOOGLE: &str = "https://accounts.google.com";
const ENTRA: &str = "https://login.microsoftonline.";
/// The scope for a refresh token that outlasts her login. Without it, some providers only repeat what they said then.
const OFFLINE: &str = "offline_access";

/// Why the provider has not confirmed somebody.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The code or the refresh token counts no more. Only this error says something about the person.
    #[error("the provider has refused this sign-in")]
    Refused,
    #[error("the provider's token is not valid: {0}")]
    Token(String),
    /// It is down, or does not accept our settings.
    #[error("the provider cannot be asked: {0}")]
    Provider(String),
}

/// Sends requests to providers. It must follow no redirects.
#[async_trait]
pub trait Transport: Send + Sync {
    /// `authority` has the certificates that are trusted in the place of the system's, in PEM. It may be empty.
    async fn send(&self, request: HttpRequest, authority: &str) -> std::io::Result<HttpResponse>;
}

struct Http {
    transport: Arc<dyn Transport>,
    authority: String,
}

impl<'c> AsyncHttpClient<'c> for Http {
    type Error = std::io::Error;
    type Future = Pin<Box<dyn Future<Output = std::io::Result<HttpResponse>> + Send + 'c>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        self.transport.send(request, &self.authority)
    }
}

/// How a provider knows us.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    pub issuer: String,
    pub client_id: String,
    pub client_secret: String,
    /// The scopes to ask for beside `openid`. Empty: the usual ones.
    #[serde(default)]
    pub scopes: Vec<String>,
    /// Audiences that an ID token may have beside our client.
    #[serde(default)]
    pub audiences: Vec<String>,
    /// The certificates of a private authority, in PEM.
    #[serde(default)]
    pub authority: String,
    /// The claim with a person's groups. Empty: `roles` and `groups`.
    #[serde(default)]
    pub role_claim: String,
}

/// What a sign-in asks of the provider.
#[derive(Clone, Copy)]
pub struct Terms {
    /// The provider must not use a session of its own.
    pub is_fresh: bool,
    /// The provider has refused a scope. So ask only for those that it lists.
    pub listed_scopes_only: bool,
}

/// The secrets of one sign-in that is under way.
#[derive(Serialize, Deserialize)]
pub struct Attempt {
    state: String,
    nonce: String,
    verifier: String,
    redirect_url: String,
    is_fresh: bool,
    #[serde(default)]
    asks_offline: bool,
    pub begun: SystemTime,
}

/// A provider's answer to a code or a refresh token.
pub struct Grant {
    /// Keep it whatever the claims are: the one before may be used up.
    pub refresh_token: Option<String>,
    /// After a sign-in: true if that token is not tied to her login.
    pub is_offline: bool,
    /// `None`: there was neither an ID token nor user info. A refresh may lack both.
    pub claims: Result<Option<Claims>, Error>,
}

type Tokens = StandardTokenResponse<
    IdTokenFields<
        Claims,
        EmptyExtraTokenFields,
        CoreGenderClaim,
        CoreJweContentEncryptionAlgorithm,
        CoreJwsSigningAlgorithm,
    >,
    CoreTokenType,
>;
type Refusal = StandardErrorResponse<CoreErrorResponseType>;
type Client = openidconnect::Client<
    Claims,
    CoreAuthDisplay,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJsonWebKey,
    CoreAuthPrompt,
    Refusal,
    Tokens,
    CoreTokenIntrospectionResponse,
    CoreRevocableToken,
    CoreRevocationErrorResponse,
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointMaybeSet,
    EndpointMaybeSet,
>;

/// What a provider has said about itself.
struct Discovered {
    client: Client,
    /// The usual scopes that it lists.
    listed: Vec<Scope>,
    at: Instant,
    /// True if an unknown key was the reason to ask.
    for_key: bool,
}

/// One provider, with its keys.
pub struct Provider {
    pub registration: Registration,
    http: Http,
    discovered: Mutex<Option<Arc<Discovered>>>,
}

impl Provider {
    pub fn new(registration: Registration, transport: Arc<dyn Transport>) -> Provider {
        Provider {
            http: Http {
                transport,
                authority: registration.authority.clone(),
            },
            registration,
            discovered: Mutex::default(),
        }
    }

    /// Checks that the provider answers under its issuer's name.
    pub async fn check(&self) -> Result<(), Error> {
        self.discover(false).await.map(drop)
    }

    async fn discover(&self, for_key: bool) -> Result<Arc<Discovered>, Error> {
        let mut known = self.discovered.lock().await;
        let is_fresh = |known: &Arc<Discovered>| {
            if for_key {
                known.for_key && known.at.elapsed() < REFETCH_EVERY
            } else {
                known.at.elapsed() < KEYS_LAST
            }
        };
        if let Some(known) = known.clone().filter(is_fresh) {
            return Ok(known);
        }
        let Registration {
            issuer,
            client_id,
            client_secret,
            ..
        } = self.registration.clone();
        let about = CoreProviderMetadata::discover_async(IssuerUrl::new(issuer).map_err(failed)?, &self.http)
            .await
            .map_err(failed)?;
        let mut listed = about.scopes_supported().cloned().unwrap_or_default();
        listed.retain(|scope| ["profile", "email", OFFLINE, "groups", "roles"].contains(&scope.as_str()));
        let takes_basic = about
            .token_endpoint_auth_methods_supported()
            .is_none_or(|methods| methods.contains(&CoreClientAuthMethod::ClientSecretBasic));
        let client = Client::from_provider_metadata(
            about,
            ClientId::new(client_id),
            Some(ClientSecret::new(client_secret)),
        )
        .set_auth_type(if takes_basic {
            AuthType::BasicAuth
        } else {
            AuthType::RequestBody
        });
        Ok(known
            .insert(Arc::new(Discovered {
                client,
                listed,
                at: Instant::now(),
                for_key,
            }))
            .clone())
    }

    /// The scopes beside `openid`. Some providers know [`OFFLINE`] without listing it.
    fn scopes(&self, found: &Discovered, listed_only: bool) -> Vec<Scope> {
        let Registration { issuer, scopes, .. } = &self.registration;
        if !scopes.is_empty() {
            return scopes
                .iter()
                .filter(|scope| *scope != "openid")
                .cloned()
                .map(Scope::new)
                .collect();
        }
        let mut scopes = found.listed.clone();
        if !listed_only && issuer != GOOGLE && !has_offline(&scopes) {
            scopes.push(Scope::new(OFFLINE.to_owned()));
        }
        scopes
    }

    /// Returns where the browser must go.
    pub async fn begin(&self, redirect_url: &str, terms: Terms) -> Result<(String, Attempt), Error> {
        let (found, (challenge, verifier)) = (
            self.discover(false).await?,
            PkceCodeChallenge::new_random_sha256(),
        );
        let (scopes, is_fresh) = (self.scopes(&found, terms.listed_scopes_only), terms.is_fresh);
        let asks_offline = has_offline(&scopes);
        let mut request = found
            .client
            .authorize_url(
                CoreAuthenticationFlow::AuthorizationCode,
                CsrfToken::new_random,
                Nonce::new_random,
            )
            .set_redirect_uri(redirect(redirect_url)?)
            .set_pkce_challenge(challenge)
            .add_scopes(scopes);
        for (name, value) in dialect(&self.registration.issuer, is_fresh) {
            request = request.add_extra_param(*name, *value);
        }
        let (url, state, nonce) = request.url();
        // A page opens it, so it must not be a script.
        if !matches!(url.scheme(), "https" | "http") {
            return Err(Error::Provider(
                "its page for signing in is not on the web".to_owned(),
            ));
        }
        let attempt = Attempt {
            state: state.into_secret(),
            nonce: nonce.secret().clone(),
            verifier: verifier.into_secret(),
            redirect_url: redirect_url.to_owned(),
            is_fresh: is_fresh && self.registration.issuer != GOOGLE,
            asks_offline,
            begun: SystemTime::now(),
        };
        Ok((url.into(), attempt))
    }

    /// Redeems the code with which the browser has come back.
    pub async fn finish(&self, attempt: &Attempt, code: &str, state: &str) -> Result<Grant, Error> {
        if state != attempt.state {
            return Err(Error::Token("it answers another sign-in".to_owned()));
        }
        let found = self.discover(false).await?;
        let request = found
            .client
            .exchange_code(AuthorizationCode::new(code.to_owned()))
            .map_err(failed)?
            .set_redirect_uri(redirect(&attempt.redirect_url)?)
            .set_pkce_verifier(PkceCodeVerifier::new(attempt.verifier.clone()));
        self.grant(request.request_async(&self.http).await, Some(attempt))
            .await
    }

    /// Asks whether the holder of a refresh token still has access.
    pub async fn refresh(&self, token: String) -> Result<Grant, Error> {
        let (found, token) = (self.discover(false).await?, RefreshToken::new(token));
        let request = || found.client.exchange_refresh_token(&token).map_err(failed);
        // Okta and Entra ID may send an ID token only if a refresh names the scopes.
        let named = request()?
            .add_scope(Scope::new("openid".to_owned()))
            .add_scopes(self.scopes(&found, true));
        let answer = match named.request_async(&self.http).await {
            // Her token may have been granted with fewer scopes.
            Err(RequestTokenError::ServerResponse(first)) => match request()?.request_async(&self.http).await
            {
                // LemonLDAP::NG refuses a leaver once, and then calls her token a bad request.
                Err(RequestTokenError::ServerResponse(_)) if is_refusal(&first) => {
                    return Err(Error::Refused);
                }
                second => second,
            },
            answer => answer,
        };
        self.grant(answer, None).await
    }

    async fn grant(
        &self,
        answer: Result<Tokens, RequestTokenError<std::io::Error, Refusal>>,
        attempt: Option<&Attempt>,
    ) -> Result<Grant, Error> {
        match answer {
            Ok(tokens) => Ok(Grant {
                refresh_token: tokens.refresh_token().map(|token| token.secret().clone()),
                // An answer names its scopes only if they differ from those that were asked for.
                is_offline: self.registration.issuer == GOOGLE
                    || tokens
                        .scopes()
                        .map_or(attempt.is_some_and(|attempt| attempt.asks_offline), |granted| {
                            has_offline(granted)
                        }),
                claims: self.claims(&tokens, attempt).await,
            }),
            Err(RequestTokenError::ServerResponse(answer)) if is_refusal(&answer) => Err(Error::Refused),
            Err(other) => Err(failed(other)),
        }
    }

    async fn claims(&self, tokens: &Tokens, attempt: Option<&Attempt>) -> Result<Option<Claims>, Error> {
        use CoreJwsSigningAlgorithm::{EcdsaP256Sha256, RsaSsaPkcs1V15Sha256, RsaSsaPssSha256};
        let found = self.discover(false).await?;
        let Some(token) = tokens.id_token() else {
            if attempt.is_some() {
                return Ok(None);
            }
            let Ok(Some(info)) = self.user_info(&found, tokens, None).await else {
                return Ok(None);
            };
            let mut claims = Claims::default();
            claims.complete(&info);
            claims.is_partial = claims.groups(&self.registration.role_claim).is_empty();
            return Ok(Some(claims));
        };
        let verify = |client: &Client| {
            let verifier = client
                .id_token_verifier()
                .set_allowed_algs([RsaSsaPkcs1V15Sha256, RsaSsaPssSha256, EcdsaP256Sha256])
                .set_other_audience_verifier_fn(|audience| self.registration.audiences.contains(audience))
                .set_time_fn(|| (SystemTime::now() - SKEW).into());
            token.claims(&verifier, |nonce: Option<&Nonce>| match attempt {
                Some(attempt) if nonce.map(Nonce::secret) != Some(&attempt.nonce) => {
                    Err("it is of another sign-in".to_owned())
                }
                _ => Ok(()),
            })
        };
        let verified = match verify(&found.client) {
            Err(ClaimsVerificationError::SignatureVerification(_)) => {
                verify(&self.discover(true).await?.client)
            }
            verified => verified,
        };
        let verified = verified.map_err(|why| Error::Token(causes(&why)))?;
        if let Some((attempt, at)) = attempt
            .filter(|attempt| attempt.is_fresh)
            .zip(verified.auth_time())
            && SystemTime::from(at) + SKEW < attempt.begun
        {
            return Err(Error::Token("nobody has signed in just now".to_owned()));
        }
        let mut claims = Claims::default();
        claims.complete(verified);
        // Some providers keep their ID tokens small, or have only a part of the groups there.
        match self
            .user_info(&found, tokens, Some(verified.subject().clone()))
            .await
        {
            Ok(info) => claims.complete(&info),
            Err(why)
                if claims.groups(&self.registration.role_claim).is_empty()
                    || claims.text("email").is_none() =>
            {
                return Err(why);
            }
            Err(_) => claims.is_partial = true,
        }
        Ok(Some(claims))
    }

    /// `None`: the provider offers none.
    async fn user_info(
        &self,
        found: &Discovered,
        tokens: &Tokens,
        subject: Option<SubjectIdentifier>,
    ) -> Result<Option<UserInfoClaims<Claims, CoreGenderClaim>>, Error> {
        match found.client.user_info(tokens.access_token().clone(), subject) {
            Ok(request) => request.request_async(&self.http).await.map(Some).map_err(failed),
            Err(_) => Ok(None),
        }
    }
}

/// True if an error is about the person, and not about our request.
fn is_refusal(answer: &Refusal) -> bool {
    ["invalid_grant", "access_denied", "interaction_required"].contains(&answer.error().as_ref())
}

fn has_offline(scopes: &[Scope]) -> bool {
    scopes.iter().any(|scope| scope.as_str() == OFFLINE)
}

/// The parameters that bring a refresh token, and a fresh login if one is wanted.
fn dialect(issuer: &str, is_fresh: bool) -> &'static [(&'static str, &'static str)] {
    match (issuer.starts_with(ENTRA), is_fresh) {
        // Google knows neither the scope `offline_access` nor the prompt `login`.
        _ if issuer == GOOGLE => &[("access_type", "offline"), ("prompt", "select_account consent")],
        // With the prompt `consent`, Entra ID may ask for an admin's approval each time.
        (true, true) => &[("prompt", "login"), ("max_age", "0")],
        (true, false) => &[],
        (false, true) => &[("prompt", "login consent"), ("max_age", "0")],
        (false, false) => &[("prompt", "consent")],
    }
}

fn redirect(url: &str) -> Result<std::borrow::Cow<'static, RedirectUrl>, Error> {
    RedirectUrl::new(url.to_owned())
        .map(std::borrow::Cow::Owned)
        .map_err(failed)
}

fn failed(why: impl std::error::Error) -> Error {
    Error::Provider(causes(&why))
}

/// An error with its causes, in at most 400 characters.
fn causes(error: &dyn std::error::Error) -> String {
    let all = std::iter::successors(Some(error), |error| error.source()).map(ToString::to_string);
    Vec::from_iter(all)
        .join(": ")
        .chars()
        .filter(|letter| !letter.is_control())
        .take(400)
        .collect()
}
