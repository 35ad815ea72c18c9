//! Who a certificate belongs to. The certificate carries this as a URI name, in the form that SPIFFE uses:
//!
//! ```text
//! spiffe://shelves-1a2b3c4d/server/2
//! spiffe://shelves-1a2b3c4d/worker/i-0123456789abcdef0
//! spiffe://shelves-1a2b3c4d/client/north/operator/ada
//! ```

use std::fmt;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use thiserror::Error;

const SCHEME: &str = "spiffe://";

/// Bytes that are written as `%XX` in a part of the name. Names of machines and environments may hold any of them.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Who a certificate belongs to, and in which cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name {
    /// The cluster's id.
    pub cluster: String,
    /// Who the holder is in that cluster.
    pub who: Who,
}

/// The holder of a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Who {
    /// The server with this id.
    Server(u64),
    /// The agent on the machine with this name.
    Worker(String),
    /// A person or a program that calls the servers.
    Client {
        /// The environment that the client belongs to.
        environment: String,
        /// What the client may do.
        role: Role,
        /// The client's own name.
        name: String,
    },
}

/// What a client may do. Roles have no order: compare them with [`Role::includes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Sees what belongs to its environment, such as jobs, reports and costs.
    Reader,
    /// Has a reader's rights. May also submit and cancel jobs, and respond to the actions that reports ask reps to
    /// take.
    Submitter,
    /// Has a submitter's rights, and may also change the environment's catalogue and webhook.
    Operator,
    /// May make all calls in every environment, except those of workers and servers.
    Admin,
    /// Opens visits under her own name, and sees and changes only those.
    Rep,
    /// Sees how the whole cluster is doing, but no photos, results or reports. Changes nothing.
    Monitor,
}

impl Role {
    /// All roles.
    pub const ALL: [Role; 6] = [
        Role::Rep,
        Role::Reader,
        Role::Submitter,
        Role::Operator,
        Role::Monitor,
        Role::Admin,
    ];

    /// True if this role may do all that `other` may do.
    pub fn includes(self, other: Role) -> bool {
        match self {
            Role::Admin => true,
            Role::Operator => !matches!(other, Role::Admin | Role::Monitor),
            Role::Submitter => matches!(other, Role::Submitter | Role::Reader | Role::Rep),
            Role::Reader | Role::Rep | Role::Monitor => self == other,
        }
    }

    /// The role's name, in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Role::Reader => "reader",
            Role::Submitter => "submitter",
            Role::Operator => "operator",
            Role::Admin => "admin",
            Role::Rep => "rep",
            Role::Monitor => "monitor",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Role {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Role, NameError> {
        let named = Role::ALL.into_iter().find(|role| role.name() == text);
        named.ok_or_else(|| {
            NameError(format!(
                "{text:?} is not a role; use rep, reader, submitter, operator, monitor or admin"
            ))
        })
    }
}

/// Why a text does not name the holder of a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct NameError(String);

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |text: &str| utf8_percent_encode(text, ESCAPED).to_string();
        write!(f, "{SCHEME}{}/", self.cluster)?;
        match &self.who {
            Who::Server(id) => write!(f, "server/{id}"),
            Who::Worker(machine) => write!(f, "worker/{}", part(machine)),
            Who::Client {
                environment,
                role,
                name,
            } => {
                write!(f, "client/{}/{role}/{}", part(environment), part(name))
            }
        }
    }
}

impl FromStr for Name {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Name, NameError> {
        let wrong = || NameError(format!("{text:?} names no server, worker or client of a cluster"));
        let decoded = |part: &str| {
            let part = percent_decode_str(part).decode_utf8().map_err(|_| wrong())?;
            Some(part.into_owned())
                .filter(|part| !part.is_empty())
                .ok_or_else(wrong)
        };
        let parts: Vec<&str> = text.strip_prefix(SCHEME).ok_or_else(wrong)?.split('/').collect();
        let (cluster, who) = match parts[..] {
            [cluster, "server", id] => {
                let id = id
                    .parse()
                    .ok()
                    .filter(|id| *id != 0 && format!("{id}") == parts[2]);
                (cluster, Who::Server(id.ok_or_else(wrong)?))
            }
            [cluster, "worker", machine] => (cluster, Who::Worker(decoded(machine)?)),
            [cluster, "client", environment, role, name] => {
                let who = Who::Client {
                    environment: decoded(environment)?,
                    role: role.parse()?,
                    name: decoded(name)?,
                };
                (cluster, who)
            }
            _ => return Err(wrong()),
        };
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        if !cluster.is_empty() && cluster.bytes().all(fits) {
            Ok(Name {
                cluster: cluster.to_owned(),
                who,
            })
        } else {
            Err(wrong())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(environment: &str, name: &str) -> Who {
        Who::Client {
            environment: environment.into(),
            role: Role::Operator,
            name: name.into(),
        }
    }

    #[test]
    fn names_are_read_as_they_were_written() {
        let all = [
            Who::Server(3),
            Who::Worker("i-0123".into()),
            Who::Worker("Regal 7/ä%".into()),
            client("north", "ada"),
            client("Süd / 2", "c i"),
        ];
        for who in all {
            let name = Name {
                cluster: "shelves-1a2b3c4d".into(),
                who,
            };
            assert_eq!(name.to_string().parse(), Ok(name));
        }
        let ada = Name {
            cluster: "c".into(),
            who: client("north", "ada"),
        };
        assert_eq!(ada.to_string(), "spiffe://c/client/north/operator/ada");
    }

    #[test]
    fn whatever_is_no_name_is_refused() {
        for text in [
            "",
            "spiffe://",
            "spiffe://c",
            "spiffe://c/server",
            "spiffe://c/server/0",
            "spiffe://c/server/+3",
            "spiffe://c/server/03",
            "spiffe://c/server/3/4",
            "spiffe:///server/3",
            "spiffe://a b/server/3",
            "https://c/server/3",
            "spiffe://c/worker/",
            "spiffe://c/worker/%ff",
            "spiffe://c/client/north/king/ada",
            "spiffe://c/client//reader/ada",
        ] {
            assert!(text.parse::<Name>().is_err(), "{text}");
        }
    }

    #[test]
    fn each_role_includes_these_roles() {
        let included = |role: Role| {
            let all = Role::ALL.into_iter().filter(|other| role.includes(*other));
            all.map(Role::name).collect::<Vec<_>>().join(" ")
        };
        let expected = [
            "rep",
            "reader",
            "rep reader submitter",
            "rep reader submitter operator",
            "monitor",
            "rep reader submitter operator monitor admin",
        ];
        assert_eq!(Role::ALL.map(included), expected);
    }
}
