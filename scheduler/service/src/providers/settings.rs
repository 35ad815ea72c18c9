//! What an operator has set for her provider, and the roles that follow from it. Start with [`Settings::role`].

use std::collections::BTreeMap;

use rebound_core::state::access::{Role, with_ending};
use rebound_oidc::{Claims, GOOGLE, Registration};
use rebound_proto::v1;
use serde::{Deserialize, Serialize};

use crate::backend::role_of;
use crate::error::ApiError;

/// The roles that a provider can give. Of several, a person gets the first.
const ROLES: [Role; 4] = [Role::Operator, Role::Submitter, Role::Rep, Role::Reader];
const GROUPS_MAX: usize = 100;
const TEXT_BYTES_MAX: usize = 1_024;
/// Most scopes, and most further audiences.
const WORDS_MAX: usize = 16;
const AUTHORITY_BYTES_MAX: usize = 16 * 1_024;
const DAY_SECONDS: u32 = 86_400;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Settings {
    pub registration: Registration,
    pub roles: BTreeMap<String, Role>,
    default_role: Option<Role>,
    domain: String,
    name_claim: String,
    pub check_seconds: u32,
    pub grace_seconds: u32,
}

/// Why somebody gets no role.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NoRole {
    #[error(
        "this account is in none of the groups that may use Rebound; ask your IT, or an operator for a link"
    )]
    Outside,
    /// She may well be in one of the groups.
    #[error(
        "this account has so many groups that the provider has sent none (group overage); ask your IT to assign an app role"
    )]
    Overage,
}

impl Settings {
    /// Checks a request, and fills in the defaults.
    pub fn new(asked: v1::Provider, before: Option<Settings>) -> Result<Settings, ApiError> {
        let text = |field, text: &str, is_needed: bool| match text.trim() {
            "" if is_needed => Err(ApiError::invalid(field, "must not be empty")),
            text if text.len() > TEXT_BYTES_MAX => Err(ApiError::invalid(
                field,
                format!("must have at most {TEXT_BYTES_MAX} bytes"),
            )),
            text => Ok(text.to_owned()),
        };
        let role = |field, name: &str| {
            let role = ROLES.into_iter().find(|role| role_of(*role).name() == name);
            role.ok_or_else(|| {
                ApiError::invalid(field, "a provider can give rep, reader, submitter or operator")
            })
        };
        let words = |field, words: &[String]| match words.len() {
            ..=WORDS_MAX => words.iter().map(|word| text(field, word, true)).collect(),
            _ => Err(ApiError::invalid(field, format!("must have at most {WORDS_MAX}"))),
        };
        let (issuer, client_id) = (
            text("issuer", &asked.issuer, true)?,
            text("client_id", &asked.client_id, true)?,
        );
        let client_secret = match before.map(|before| before.registration) {
            // Another issuer must not get the secret that somebody else has entered.
            Some(old)
                if asked.client_secret.is_empty()
                    && (&old.issuer, &old.client_id) == (&issuer, &client_id) =>
            {
                old.client_secret
            }
            _ => text("client_secret", &asked.client_secret, true)?,
        };
        let roles = asked
            .roles
            .iter()
            .map(|given| Ok((text("roles", &given.group, true)?, role("roles", &given.role)?)));
        let settings = Settings {
            registration: Registration {
                issuer,
                client_id,
                client_secret,
                scopes: words("scopes", &asked.scopes)?,
                audiences: words("audiences", &asked.audiences)?,
                authority: authority(&asked.authority)?,
                role_claim: text("role_claim", &asked.role_claim, false)?,
            },
            roles: roles.collect::<Result<_, ApiError>>()?,
            default_role: (!asked.default_role.is_empty())
                .then(|| role("default_role", &asked.default_role))
                .transpose()?,
            domain: text("domain", &asked.domain, false)?,
            name_claim: text(
                "name_claim",
                if asked.name_claim.is_empty() {
                    "email"
                } else {
                    &asked.name_claim
                },
                true,
            )?,
            check_seconds: if asked.check_seconds == 0 {
                3_600
            } else {
                asked.check_seconds
            },
            grace_seconds: if asked.grace_seconds == 0 {
                DAY_SECONDS
            } else {
                asked.grace_seconds
            },
        };
        if settings.roles.len() > GROUPS_MAX {
            Err(ApiError::invalid(
                "roles",
                format!("must have at most {GROUPS_MAX} groups"),
            ))
        } else if settings.registration.issuer == GOOGLE && settings.domain.is_empty() {
            Err(ApiError::invalid(
                "domain",
                "Google needs one, or anybody with a Google account would get in",
            ))
        } else if !(5..=DAY_SECONDS).contains(&settings.check_seconds) {
            Err(ApiError::invalid("check_seconds", "must be 5 seconds to a day"))
        } else if !(2 * settings.check_seconds..=30 * DAY_SECONDS).contains(&settings.grace_seconds) {
            Err(ApiError::invalid(
                "grace_seconds",
                "must be at least twice the time between checks, and at most 30 days",
            ))
        } else {
            Ok(settings)
        }
    }

    /// The settings without the secret.
    pub fn shown(self) -> v1::Provider {
        let name = |role| role_of(role).name().to_owned();
        v1::Provider {
            issuer: self.registration.issuer,
            client_id: self.registration.client_id,
            client_secret: String::new(),
            roles: self
                .roles
                .into_iter()
                .map(|(group, role)| v1::GroupRole {
                    group,
                    role: name(role),
                })
                .collect(),
            default_role: self.default_role.map(name).unwrap_or_default(),
            domain: self.domain,
            name_claim: self.name_claim,
            check_seconds: self.check_seconds,
            grace_seconds: self.grace_seconds,
            scopes: self.registration.scopes,
            role_claim: self.registration.role_claim,
            audiences: self.registration.audiences,
            authority: self.registration.authority,
        }
    }

    /// The role of somebody with these claims. Without any groups in the settings, she keeps her `present` one.
    pub fn role(&self, claims: &Claims, present: Option<Role>) -> Result<Role, NoRole> {
        if !self.domain.is_empty()
            && !claims
                .text("hd")
                .is_some_and(|domain| domain.eq_ignore_ascii_case(&self.domain))
        {
            return Err(NoRole::Outside);
        }
        let groups = self.groups(claims);
        let given = ROLES
            .into_iter()
            .find(|role| groups.iter().any(|group| self.roles.get(*group) == Some(role)));
        if given.is_none() && !self.roles.is_empty() && claims.has_overage() {
            return Err(NoRole::Overage);
        }
        given
            .or(present.filter(|_| self.roles.is_empty()))
            .or(self.default_role)
            .ok_or(NoRole::Outside)
    }

    /// Her groups, from the claim that the settings name.
    pub fn groups<'a>(&self, claims: &'a Claims) -> Vec<&'a str> {
        claims.groups(&self.registration.role_claim)
    }

    /// True if both have the same client at the same issuer, so that refresh tokens work with both.
    pub fn has_client_of(&self, other: &Settings) -> bool {
        let (own, other) = (&self.registration, &other.registration);
        (&own.issuer, &own.client_id) == (&other.issuer, &other.client_id)
    }

    /// True if anybody who had `role` under the settings `before` keeps it or gets a higher one, whatever her groups are.
    pub fn surely_keeps(&self, role: Role, before: &Settings) -> bool {
        let mut hers = before.roles.iter().filter(|(_, given)| **given == role);
        let has_same_claims = self.registration.role_claim == before.registration.role_claim;
        let keeps_groups = has_same_claims && hers.all(|(group, _)| self.roles.get(group) == Some(&role));
        let keeps_default = before.default_role != Some(role) || self.default_role == Some(role);
        (self.domain.is_empty() || self.domain == before.domain)
            && (self.roles.is_empty() || (!before.roles.is_empty() && keeps_groups && keeps_default))
    }

    /// What the provider calls her, as a valid name.
    pub fn name(&self, claims: &Claims) -> String {
        let name = [&self.name_claim, "preferred_username", "name", "sub"]
            .into_iter()
            .find_map(|claim| claims.text(claim));
        with_ending(
            &rebound_text::visible_name(&name.unwrap_or_default().replace(char::is_control, " ")),
            "",
        )
    }
}

/// Checks the certificates of a private authority.
fn authority(pem: &str) -> Result<String, ApiError> {
    let why = match pem.trim() {
        pem if pem.contains("PRIVATE KEY") => "has a private key; paste only the certificate".to_owned(),
        pem if pem.len() > AUTHORITY_BYTES_MAX => format!("must have at most {AUTHORITY_BYTES_MAX} bytes"),
        pem if pem.is_empty() || pem.contains("-----BEGIN CERTIFICATE-----") => return Ok(pem.to_owned()),
        _ => "must be in PEM, which begins with -----BEGIN CERTIFICATE-----".to_owned(),
    };
    Err(ApiError::invalid("authority", why))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn asked(issuer: &str) -> v1::Provider {
        v1::Provider {
            issuer: issuer.into(),
            client_id: "id".into(),
            client_secret: "secret".into(),
            ..Default::default()
        }
    }

    fn role(asked: &v1::Provider, claims: Value, present: Option<Role>) -> Result<Role, NoRole> {
        Settings::new(asked.clone(), None)
            .unwrap()
            .role(&serde_json::from_value(claims).unwrap(), present)
    }

    #[test]
    fn groups_give_the_highest_role_and_an_overage_demotes_nobody() {
        let roles = [("field", "rep"), ("office", "operator")].map(|(group, role)| v1::GroupRole {
            group: group.into(),
            role: role.into(),
        });
        let asked = v1::Provider {
            roles: roles.into(),
            default_role: "reader".into(),
            ..asked("https://id.example.com")
        };
        for (claims, expected) in [
            (
                json!({"groups": ["field"], "roles": "office"}),
                Ok(Role::Operator),
            ),
            (json!({"groups": ["other", 7]}), Ok(Role::Reader)),
            (json!({"_claim_names": {"groups": "src1"}}), Err(NoRole::Overage)),
            (json!({"hasgroups": true, "roles": ["field"]}), Ok(Role::Rep)),
        ] {
            assert_eq!(role(&asked, claims, Some(Role::Operator)), expected);
        }
    }

    fn with_field(role_claim: &str, group: &str) -> v1::Provider {
        let (group, role) = (group.into(), "rep".into());
        v1::Provider {
            roles: vec![v1::GroupRole { group, role }],
            role_claim: role_claim.into(),
            ..asked("https://id.example.com")
        }
    }

    #[test]
    fn the_named_claim_has_the_groups_in_each_providers_form() {
        for (claim, claims) in [
            ("cognito:groups", json!({"cognito:groups": ["field"]})),
            (
                "realm_access.roles",
                json!({"realm_access": {"roles": ["field"]}}),
            ),
            (
                "https://example.com/roles",
                json!({"https://example.com/roles": "field"}),
            ),
            (
                "urn:project:roles",
                json!({"urn:project:roles": {"field": {"1": "example.com"}}}),
            ),
        ] {
            assert_eq!(
                role(&with_field("", "field"), claims.clone(), None),
                Err(NoRole::Outside)
            );
            assert_eq!(role(&with_field(claim, "field"), claims, None), Ok(Role::Rep));
        }
    }

    #[test]
    fn without_her_groups_only_settings_that_keep_them_all_are_safe() {
        let settings = |asked| Settings::new(asked, None).unwrap();
        let before = settings(with_field("", "field"));
        let changed = [
            with_field("", "field"),
            asked("https://id.example.com"),
            with_field("", "Field"),
            with_field("other", "field"),
        ];
        assert_eq!(
            changed.map(|new| settings(new).surely_keeps(Role::Rep, &before)),
            [true, true, false, false]
        );
    }

    #[test]
    fn google_admits_only_the_companys_domain() {
        assert!(Settings::new(asked(GOOGLE), None).is_err());
        let asked = v1::Provider {
            domain: "example.com".into(),
            default_role: "rep".into(),
            ..asked(GOOGLE)
        };
        assert_eq!(
            role(&asked, json!({"email": "a@example.com"}), None),
            Err(NoRole::Outside)
        );
        assert_eq!(role(&asked, json!({"hd": "Example.com"}), None), Ok(Role::Rep));
        assert_eq!(
            role(&asked, json!({"hd": "example.com"}), Some(Role::Operator)),
            Ok(Role::Operator)
        );
    }

    #[test]
    fn a_stored_secret_goes_to_no_other_issuer() {
        let before = Settings::new(asked("https://a.example.com"), None).ok();
        let without = |issuer| {
            Settings::new(
                v1::Provider {
                    client_secret: String::new(),
                    ..asked(issuer)
                },
                before.clone(),
            )
        };
        assert_eq!(
            without("https://a.example.com")
                .unwrap()
                .registration
                .client_secret,
            "secret"
        );
        assert!(without("https://b.example.com").is_err());
    }
}
