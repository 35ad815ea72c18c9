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

use rebound_client::{Credentials, Live, Security, Token, WorkerClaims, renew};

use crate::exit::Failure;
use crate::settings::{Origin, Setting};

/// The file with the servers' addresses, in the folder of a login.
const SERVERS: &str = "servers";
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
        // Update the stored addresses of the servers: they may have changed since the login.
        if !remembered(folder).is_empty()
            && !enrolled.servers.is_empty()
            && let Err(error) = remember(folder, &enrolled.servers)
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

/// Remembers the servers' addresses in the folder of a login.
pub fn remember(folder: &Path, servers: &[String]) -> std::io::Result<()> {
    std::fs::write(folder.join(SERVERS), servers.join("\n") + "\n")
}

/// The servers' addresses that `rebound login` stored in this folder; empty if there are none.
pub fn remembered(folder: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(folder.join(SERVERS)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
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
