//! Settings for TLS: whether connections are encrypted, and whether callers must prove who they are.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::loopback;

/// Whether this server encrypts connections and authenticates callers. A running cluster can move from no TLS to
/// required TLS by going through the modes in order, one server at a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TlsMode {
    /// No TLS. The server accepts loopback addresses only, and every caller may do everything.
    #[default]
    Off,
    /// The server accepts TLS from every caller that offers it, and calls other servers with TLS if they support it.
    /// Callers on this machine may still do everything without credentials.
    Optional,
    /// Every gRPC call needs credentials, except to log in or to join.
    Required,
}

/// Settings for TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsConfig {
    /// Whether connections are encrypted, and whether callers need credentials.
    #[serde(default)]
    pub mode: TlsMode,
    /// Folder with this server's credentials. Default: `tls` in the data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<PathBuf>,
}

impl TlsConfig {
    pub(super) fn is_default(&self) -> bool {
        *self == TlsConfig::default()
    }

    /// The folder with this server's credentials.
    pub fn folder(&self, data_dir: &Path) -> PathBuf {
        self.folder.clone().unwrap_or_else(|| data_dir.join("tls"))
    }

    /// Checks an address on which this server listens. Without TLS only loopback is allowed.
    pub(super) fn check_listen(&self, address: &str) -> Result<(), String> {
        match self.mode {
            TlsMode::Off => loopback(address),
            TlsMode::Optional | TlsMode::Required => host_and_port(address).map(|_| ()),
        }
    }

    /// Checks an address at which others reach a server. Without TLS only loopback is allowed. With TLS it may be a
    /// host name, which need not resolve yet.
    pub(crate) fn check_reached(&self, address: &str) -> Result<(), String> {
        if self.mode == TlsMode::Off {
            return loopback(address);
        }
        let host = host_and_port(address)?;
        let is_everywhere = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
        if is_everywhere.is_ok_and(|ip| ip.is_unspecified()) {
            Err(format!(
                "{address} is where a server listens, not where others reach it; name the machine's own address"
            ))
        } else {
            Ok(())
        }
    }
}

/// The host of a `host:port`, whose port must not be 0.
fn host_and_port(address: &str) -> Result<&str, String> {
    let wrong = || {
        format!(
            "{address:?} is not a host:port; write one such as \"10.0.1.5:7401\" or \"server-1.example:7401\""
        )
    };
    let (host, port) = address.rsplit_once(':').ok_or_else(wrong)?;
    let port: u16 = port.parse().map_err(|_| wrong())?;
    if port == 0 {
        return Err(format!(
            "{address:?} has port 0; others must know the port, so name one"
        ));
    }
    let is_ip = address.parse::<SocketAddr>().is_ok();
    let fits = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.' || c == '_';
    if is_ip || (!host.is_empty() && host.chars().all(fits)) {
        Ok(host)
    } else {
        Err(wrong())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tls(mode: TlsMode) -> TlsConfig {
        TlsConfig { mode, folder: None }
    }

    #[test]
    fn only_with_tls_a_server_is_reached_from_elsewhere() {
        for address in ["10.0.1.5:7401", "[2001:db8::1]:7401", "server-1.example:7401"] {
            assert!(tls(TlsMode::Off).check_reached(address).is_err(), "{address}");
            assert_eq!(tls(TlsMode::Optional).check_reached(address), Ok(()));
            assert_eq!(tls(TlsMode::Required).check_listen(address), Ok(()));
        }
        assert_eq!(tls(TlsMode::Off).check_listen("127.0.0.1:7401"), Ok(()));
    }

    #[test]
    fn a_server_listens_everywhere_but_is_reached_somewhere() {
        for address in ["0.0.0.0:7401", "[::]:7401"] {
            assert_eq!(tls(TlsMode::Required).check_listen(address), Ok(()));
            let why = tls(TlsMode::Required).check_reached(address).unwrap_err();
            assert!(why.contains("name the machine's own address"), "{why}");
        }
    }

    #[test]
    fn whatever_is_no_address_is_refused() {
        for address in [
            "",
            "7401",
            "10.0.0.1",
            "10.0.0.1:0",
            ":7401",
            "a b:1",
            "2001:db8::1:7401",
            "h:99999",
        ] {
            assert!(
                tls(TlsMode::Required).check_reached(address).is_err(),
                "{address}"
            );
        }
    }
}
