//! Commands about users and secrets.

use rebound_core::command::Command as Asked;
use rebound_core::state::access::{Purpose, Role, Subject};

use super::Command;

/// The environment of all users in scripts.
const ENVIRONMENT: &str = "default";

/// Converts a script's command to a request for the cluster. Also returns the label that begins the line with the
/// answer.
pub fn asked(command: &Command) -> Result<(String, Asked), String> {
    Ok(match command {
        Command::User(name, role) => {
            let asked = Asked::UserSet {
                environment: ENVIRONMENT.into(),
                name: name.clone(),
                role: role_named(role)?,
            };
            (format!("user {name}"), asked)
        }
        Command::Revoke(name) => {
            let asked = Asked::UserRevoke {
                environment: ENVIRONMENT.into(),
                name: name.clone(),
            };
            (format!("revoke {name}"), asked)
        }
        Command::Secret {
            secret,
            user,
            lasts,
            uses,
        } => {
            let user = user.as_ref().map(|name| Subject::user(ENVIRONMENT, name));
            let asked = Asked::SecretAdd {
                hash: hash(secret),
                purpose: user.map_or(Purpose::Workers, Purpose::Login),
                lasts: lasts.0,
                uses: *uses,
                authority: String::new(),
            };
            (format!("secret {secret}"), asked)
        }
        Command::Enrol { secret, worker } => {
            let asked = Asked::Enrol {
                hash: Some(hash(secret)),
                subject: worker.clone().map(|machine| Subject::Worker { machine }),
                until: None,
            };
            (format!("enrol {secret}"), asked)
        }
        _ => return Err("not about users".into()),
    })
}

/// A stand-in for the sha256 of a secret. Secrets in scripts are short, so the secret's own bytes serve as its hash.
fn hash(secret: &str) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.iter_mut()
        .zip(secret.bytes())
        .for_each(|(to, byte)| *to = byte);
    hash
}

fn role_named(name: &str) -> Result<Role, String> {
    Ok(match name {
        "reader" => Role::Reader,
        "submitter" => Role::Submitter,
        "operator" => Role::Operator,
        "admin" => Role::Admin,
        other => return Err(format!("unknown role {other}")),
    })
}
