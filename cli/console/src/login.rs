//! Who the user is: credentials for the servers, from a folder that a setting names or from `rebound login`.
//!
//! `rebound login` stores a certificate, its key and the servers' addresses in one folder. Commands use this login if
//! the settings name no servers. If the settings do name servers, commands use the login only if it lists each of those
//! that run on this machine. Otherwise they call without credentials, which a server accepts only from its own machine.

use std::fs::File;
use std::net::ToSocketAddrs as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rebound_client::{Addresses, Credentials, Live, Security, Token, WorkerClaims, renew};

use crate::exit::Failure;
use crate::settings::{Origin, Setting};

/// The file with the servers' addresses, in the folder of a login.
const SERVERS: &str = "servers";
/// The file with the addresses of load balancers, in the folder of a login. Only `rebound login` changes it.
const BALANCERS: &str = "balancers";
/// The file with a token, in a folder of credentials without a certificate.
const TOKEN: &str = "token";

/// The file that a command locks while it renews the certificate.
const LOCK: &str = "lock";
/// How long a command may wait for a renewed certificate.
const RENEW_WITHIN: Duration = Duration::from_secs(2);

/// How commands prove who the user is.
#[derive(Clone, Debug, Default)]
pub struct Login {
    /// How to connect.
    pub security: Security,
    /// Proves who the user is, if there is no certificate.
    pub token: Option<Token>,
    /// The folder with the credentials; `None` if there are none.
    pub folder: Option<PathBuf>,
}

impl Login {
    /// Renews the user's certificate after half of its lifetime and before it expires, so that people who use the
    /// cluster regularly never have to log in again. If that fails, the command uses the old certificate.
    pub async fn renew(&self, servers: &[String]) {
        let (Some(folder), Some(live)) = (&self.folder, self.security.live()) else {
            return;
        };
        let Some(own) = live.own() else { return };
        let left = own.until.duration_since(SystemTime::now()).unwrap_or_default();
        if left.is_zero() || left > own.lasts() / 2 {
            return;
        }
        // Only one command at a time may renew the certificate. Otherwise the folder could end up with the key of one
        // command and the certificate of another.
        let lock = File::create(folder.join(LOCK))
            .ok()
            .filter(|lock| lock.try_lock().is_ok());
        if lock.is_none() {
            return;
        }
        let renewed = renew(servers, live.clone(), WorkerClaims::default(), RENEW_WITHIN).await;
        let enrolled = match renewed {
            Ok(enrolled) => enrolled,
            Err(error) => {
                tracing::debug!(%error, "the certificate was not renewed");
                return;
            }
        };
        if let Err(error) = live.replace(enrolled.credentials) {
            tracing::debug!(%error, "the renewed certificate cannot be stored");
        }
    }

    /// Stores the members that a server has named, if this is a login. So commands find the cluster after all servers
    /// were replaced.
    pub fn update_servers(&self, named: &Addresses) {
        let Some(folder) = &self.folder else { return };
        let stored = addresses(folder, SERVERS);
        // Keep a load balancer that the user has written into the file.
        let kept = stored.iter().filter(|one| named.balancers.contains(*one));
        let servers: Vec<String> = kept.chain(&named.members).cloned().collect();
        if !stored.is_empty()
            && servers != stored
            && let Err(error) = store(folder, SERVERS, &servers)
        {
            tracing::debug!(%error, "the servers' addresses cannot be stored");
        }
    }
}

/// The folder in which `rebound login` stores credentials, below the user's configuration folder.
pub fn folder(env: &dyn Fn(&str) -> Option<String>) -> Option<PathBuf> {
    let set = |name: &str| env(name).filter(|text| !text.is_empty()).map(PathBuf::from);
    let home = set("XDG_CONFIG_HOME").or_else(|| set("HOME").map(|home| home.join(".config")));
    home.map(|home| home.join("rebound/login"))
}

/// Remembers the addresses of the load balancers and of the servers in the folder of a login.
pub fn remember(folder: &Path, balancers: &[String], servers: &[String]) -> std::io::Result<()> {
    store(folder, BALANCERS, balancers)?;
    store(folder, SERVERS, servers)
}

/// The addresses that are stored in this folder, those of load balancers first; empty if there are none.
pub fn remembered(folder: &Path) -> Vec<String> {
    [addresses(folder, BALANCERS), addresses(folder, SERVERS)].concat()
}

/// The addresses that `rebound login` tries before those of the invitation: those in the settings, or else the load
/// balancers of the earlier login in `folder`.
pub fn entrances(folder: &Path, servers: &Setting<Vec<String>>) -> Vec<String> {
    if servers.origin == Origin::Default || servers.origin == Origin::File(folder.join(SERVERS)) {
        addresses(folder, BALANCERS)
    } else {
        servers.value.clone()
    }
}

fn addresses(folder: &Path, file: &str) -> Vec<String> {
    let text = std::fs::read_to_string(folder.join(file)).unwrap_or_default();
    text.split_whitespace().map(str::to_owned).collect()
}

/// Replaces a list of addresses in one step: other commands may be reading it.
fn store(folder: &Path, file: &str, addresses: &[String]) -> std::io::Result<()> {
    let new = folder.join(format!("{file}.{}", std::process::id()));
    std::fs::write(&new, addresses.join("\n") + "\n")?;
    std::fs::rename(new, folder.join(file))
}

/// Opens the credentials for calls to `servers`. Uses the folder `named`, from the settings, if there is one. Otherwise
/// uses the folder `login`, from `rebound login`, unless one of the servers is on this machine and is not listed in
/// that folder. Also returns the servers to call: `servers`, or the login's servers if the settings name none.
pub fn open(
    named: Option<&Path>,
    login: Option<&Path>,
    servers: Setting<Vec<String>>,
) -> Result<(Login, Setting<Vec<String>>), Failure> {
    if let Some(named) = named {
        return Ok((read(named)?, servers));
    }
    let Some(folder) = login.filter(|folder| Credentials::are_in(folder)) else {
        return Ok((Login::default(), servers));
    };
    let known = remembered(folder);
    if servers.origin == Origin::Default && !known.is_empty() {
        let servers = Setting {
            value: known,
            origin: Origin::File(folder.join(SERVERS)),
        };
        return Ok((read(folder)?, servers));
    }
    let is_meant = |server: &String| known.contains(server) || !is_here(server);
    if servers.value.iter().all(is_meant) {
        Ok((read(folder)?, servers))
    } else {
        Ok((Login::default(), servers))
    }
}

fn read(folder: &Path) -> Result<Login, Failure> {
    let live = Live::open(folder).map_err(|error| {
        let hint = "if `rebound login` made this folder, remove it and log in again";
        Failure::usage(format!("credentials: {error}; {hint}"))
    })?;
    let token = match std::fs::read_to_string(folder.join(TOKEN)) {
        Ok(text) => Some(Token::new(&text)?),
        Err(_) => None,
    };
    Ok(Login {
        security: Security::Tls(Arc::new(live)),
        token,
        folder: Some(folder.to_owned()),
    })
}

/// True if the address is a loopback address, or a name that stands only for such addresses.
fn is_here(address: &str) -> bool {
    let found = address.to_socket_addrs();
    found.is_ok_and(|mut found| found.all(|address| address.ip().to_canonical().is_loopback()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn a_login_follows_the_replacement_of_all_servers_and_keeps_its_load_balancer() {
        let dir = tempfile::tempdir().unwrap();
        let login = Login {
            folder: Some(dir.path().to_owned()),
            ..Login::default()
        };
        let told = |members| {
            login.update_servers(&Addresses {
                members: list(members),
                balancers: list("once:1").into_iter().collect(),
            });
            remembered(dir.path())
        };
        assert!(told("a:1").is_empty(), "a folder of credentials is not a login");
        remember(dir.path(), &list("front:1"), &list("a:1 b:1 c:1")).unwrap();
        for members in ["b:1 c:1 d:1", "c:1 d:1 e:1", "d:1 e:1 f:1"] {
            assert_eq!(told(members), list(&format!("front:1 {members}")));
        }
    }
}
