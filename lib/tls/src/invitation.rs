//! What somebody needs for a first connection to a cluster: [`Invitation`]. This module also makes the secrets with
//! which new servers join. Checking such a secret must not need the replicated state, because the first servers join
//! before that state exists. Any server of the cluster can do the check.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ring::hmac;
use sha2::{Digest as _, Sha256};
use thiserror::Error;

use crate::authority::Authority;
use crate::authority::CLOCKS_DIFFER;
use crate::credentials::CredentialsError;
use crate::files;

/// Maximum number of addresses in one invitation.
const SERVERS_MAX: usize = 32;
/// Placeholder for the secret in invitations for EC2 machines, which authenticate with an identity document signed by
/// EC2 instead. This keeps secrets out of the user data, which every program on the machine can read.
pub const EC2: &str = "ec2";
/// A server's secret begins with this.
const SERVER: &str = "server-";

/// What a caller needs for its first connection to a cluster: the servers' addresses, a fingerprint to verify them, and
/// a secret that identifies the caller. As text: `10.0.1.5:7401,10.0.1.6:7401/FINGERPRINT/SECRET`.
#[derive(Clone, PartialEq, Eq)]
pub struct Invitation {
    /// Addresses of servers, `host:port`.
    pub servers: Vec<String>,
    /// The [`fingerprint`](crate::fingerprint) of the cluster's authority.
    pub fingerprint: String,
    /// The secret: a login code, a joining token, or [`EC2`].
    pub secret: String,
}

/// Leaves the secret out, so that it gets into no log.
impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Invitation to {:?}", self.servers)
    }
}

/// Why a text is no invitation.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("this is not an invitation; copy the whole line, which has the form SERVERS/FINGERPRINT/SECRET")]
pub struct InvitationError;

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}/{}/{}",
            self.servers.join(","),
            self.fingerprint,
            self.secret
        )
    }
}

impl Invitation {
    /// Writes the invitation into a file that only its owner can read.
    pub fn save(&self, path: &Path) -> Result<(), CredentialsError> {
        let written = files::write(path, &format!("{self}\n"));
        written.map_err(|error| CredentialsError::File {
            path: path.to_owned(),
            why: error.to_string(),
        })
    }
}

impl FromStr for Invitation {
    type Err = InvitationError;

    fn from_str(text: &str) -> Result<Invitation, InvitationError> {
        // Ignore white space: terminals and chat programs may wrap a long invitation over several lines.
        let text: String = text.chars().filter(|c| !c.is_whitespace()).collect();
        let parts: Vec<&str> = text.split('/').collect();
        let [servers, fingerprint, secret] = parts[..] else {
            return Err(InvitationError);
        };
        let servers: Vec<String> = servers.split(',').map(str::to_owned).collect();
        let is_address = |one: &String| one.rsplit_once(':').is_some_and(|(host, _)| !host.is_empty());
        let fits = servers.len() <= SERVERS_MAX
            && servers.iter().all(is_address)
            && fingerprint.len() == 64
            && fingerprint.bytes().all(|byte| byte.is_ascii_hexdigit())
            && !secret.is_empty();
        if fits {
            Ok(Invitation {
                servers,
                fingerprint: fingerprint.to_ascii_lowercase(),
                secret: secret.to_owned(),
            })
        } else {
            Err(InvitationError)
        }
    }
}

/// Longest life of a server's secret. It yields the authority's key, and nobody can revoke it.
pub const SERVER_SECRET_LASTS_MAX: Duration = Duration::from_secs(86_400);

impl Authority {
    /// Makes the secret with which the server with this id can join. `lasts` is how long the secret is valid, counted
    /// from `now`.
    pub fn server_secret(&self, id: u64, now: SystemTime, lasts: Duration) -> String {
        let until = seconds(now + lasts);
        let head = format!("{SERVER}{id}-{until}");
        let tag = hmac::sign(&self.secrets(), head.as_bytes());
        format!("{head}-{}", hex::encode(tag))
    }

    /// The id of the server that may join with this secret. Returns `None` if the text is not a server's secret. An
    /// error says why the secret is not accepted.
    pub fn server_of(&self, secret: &str, now: SystemTime) -> Option<Result<u64, &'static str>> {
        let rest = secret.strip_prefix(SERVER)?;
        Some(self.check_server(secret, rest, now))
    }

    fn check_server(&self, secret: &str, rest: &str, now: SystemTime) -> Result<u64, &'static str> {
        const FORGED: &str = "the token is not one of this cluster; ask for one with `rebound operator add`";
        let parts: Vec<&str> = rest.split('-').collect();
        let [id, until, tag] = parts[..] else {
            return Err(FORGED);
        };
        let head = &secret[..secret.len() - tag.len() - 1];
        let tag = hex::decode(tag).map_err(|_| FORGED)?;
        hmac::verify(&self.secrets(), head.as_bytes(), &tag).map_err(|_| FORGED)?;
        let (id, until): (u64, u64) = (
            id.parse().map_err(|_| FORGED)?,
            until.parse().map_err(|_| FORGED)?,
        );
        if until > seconds(now + SERVER_SECRET_LASTS_MAX + CLOCKS_DIFFER) {
            Err("the token lasts longer than a day; ask for a new one with `rebound operator add`")
        } else if seconds(now) <= until {
            Ok(id)
        } else {
            Err("the token has expired; ask for a new one with `rebound operator add`")
        }
    }

    /// The HMAC key that signs servers' secrets. It is derived from the authority's private key, which all servers
    /// have.
    fn secrets(&self) -> hmac::Key {
        let own = self.key();
        let derived = Sha256::new()
            .chain_update(b"secrets of servers that join")
            .chain_update(own.secret_der());
        hmac::Key::new(hmac::HMAC_SHA256, &derived.finalize())
    }
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invitation() -> Invitation {
        Invitation {
            servers: vec!["10.0.1.5:7401".into(), "[::1]:7402".into()],
            fingerprint: "0af3".repeat(16),
            secret: "k7xjq2".into(),
        }
    }

    #[test]
    fn an_invitation_survives_being_pasted() {
        let text = invitation().to_string();
        assert_eq!(text.parse(), Ok(invitation()));
        let (left, right) = text.split_at(40);
        assert_eq!(
            format!(" {left}\n  {right}\r\n").parse(),
            Ok(invitation()),
            "broken lines"
        );
        assert!(
            !format!("{:?}", invitation()).contains("k7xjq2"),
            "the secret gets into no log"
        );
    }

    #[test]
    fn half_an_invitation_is_refused() {
        let text = invitation().to_string();
        for bad in [
            "",
            "k7xjq2",
            &text[3..],
            &text[..text.len() - 6],
            &text.replace("0a", "0g"),
            &format!("{text}/x"),
        ] {
            assert!(bad.parse::<Invitation>() != Ok(invitation()), "{bad}");
        }
        assert!("host:1/abc/secret".parse::<Invitation>().is_err());
    }

    #[test]
    fn a_servers_secret_works_for_that_server_until_it_expires() {
        let authority = Authority::create("c-1").unwrap();
        let now = UNIX_EPOCH + Duration::from_secs(1_000_000);
        let secret = authority.server_secret(2, now, Duration::from_secs(60));
        assert_eq!(authority.server_of(&secret, now), Some(Ok(2)));
        let late = authority
            .server_of(&secret, now + Duration::from_secs(61))
            .unwrap();
        assert!(late.unwrap_err().contains("expired"));
        for forged in [
            secret.replacen("server-2", "server-3", 1),
            secret.replacen("1000060", "9000060", 1),
            secret[..secret.len() - 2].to_owned(),
            "server-2".to_owned(),
            "server---".to_owned(),
            "server-2-é-é".to_owned(),
        ] {
            assert!(authority.server_of(&forged, now).unwrap().is_err(), "{forged}");
        }
        assert_eq!(authority.server_of("k7xjq2", now), None, "a login code");
        let other = Authority::create("c-1").unwrap();
        assert!(other.server_of(&secret, now).unwrap().is_err(), "another cluster");
    }

    #[test]
    fn a_servers_secret_for_more_than_a_day_is_refused() {
        let (authority, now) = (Authority::create("c-1").unwrap(), SystemTime::now());
        let works = |days: u32| {
            let secret = authority.server_secret(2, now, SERVER_SECRET_LASTS_MAX * days);
            authority.server_of(&secret, now) == Some(Ok(2))
        };
        assert_eq!([1, 2, 36_500].map(works), [true, false, false]);
    }
}
