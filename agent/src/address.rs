//! Addresses of servers: from the agent's settings, or named by a server that knows the leader.

use std::fmt;
use std::net::SocketAddr;

use rebound_tls::Security;
use thiserror::Error;

/// Which addresses an agent may connect to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AllowedAddresses {
    /// Loopback only: without TLS, traffic must not leave the machine.
    ThisMachine,
    /// Any address: connections are encrypted, and servers prove who they are.
    Everywhere,
}

impl AllowedAddresses {
    /// The addresses that an agent with these TLS settings may connect to.
    pub fn of(security: &Security) -> AllowedAddresses {
        match security {
            Security::Tls(_) => AllowedAddresses::Everywhere,
            Security::Plain | Security::Prefer(_) => AllowedAddresses::ThisMachine,
        }
    }
}

/// The address of a server: a host name or an IP address, and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// An IPv6 address is in brackets.
    host: String,
    port: u16,
}

/// Why a server's address cannot be used.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum AddressError {
    /// The text is not host:port.
    #[error("{0:?} is not an address; give host:port, for example 127.0.0.1:7401")]
    Malformed(String),
    /// The address is not on this machine, and the agent has neither credentials nor an invitation.
    #[error(
        "{0:?} is not on this machine; without credentials only loopback addresses are taken (see --invitation)"
    )]
    NotLoopback(String),
}

impl Address {
    /// The address with this host and port.
    pub fn new(host: &str, port: u16) -> Address {
        Address {
            host: host.to_owned(),
            port,
        }
    }

    /// Parses `host:port`, with or without `http://` or `https://` before it.
    pub fn parse(text: &str, addresses: AllowedAddresses) -> Result<Address, AddressError> {
        let malformed = || AddressError::Malformed(text.to_owned());
        let bare = text.trim();
        let bare = bare
            .strip_prefix("http://")
            .or_else(|| bare.strip_prefix("https://"))
            .unwrap_or(bare);
        let (host, port) = bare
            .trim_end_matches('/')
            .rsplit_once(':')
            .ok_or_else(malformed)?;
        let port = port
            .parse()
            .ok()
            .filter(|port| *port != 0)
            .ok_or_else(malformed)?;
        let ip = format!("{host}:{port}")
            .parse::<SocketAddr>()
            .map(|address| address.ip());
        let fits = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        if ip.is_err() && (host.is_empty() || !host.chars().all(fits)) {
            return Err(malformed());
        }
        let address = Some(Address::new(host, port)).filter(|address| address.is_within(addresses));
        address.ok_or_else(|| AddressError::NotLoopback(text.to_owned()))
    }

    /// True if an agent with this reach may connect to the address.
    pub fn is_within(&self, addresses: AllowedAddresses) -> bool {
        let is_loopback = |address: SocketAddr| address.ip().to_canonical().is_loopback();
        addresses == AllowedAddresses::Everywhere
            || self
                .to_string()
                .parse()
                .map_or(self.host == "localhost", is_loopback)
    }

    /// The address's port.
    pub fn port(&self) -> u16 {
        self.port
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_credentials_addresses_are_on_this_machine() {
        for good in [
            "127.0.0.1:7101",
            "http://127.0.0.1:7101",
            "localhost:7101",
            "[::1]:7101",
            " 127.9.9.9:1/ ",
        ] {
            assert!(
                Address::parse(good, AllowedAddresses::ThisMachine).is_ok(),
                "{good}"
            );
        }
        for elsewhere in [
            "10.0.0.1:7101",
            "0.0.0.0:1",
            "scheduler.example:7101",
            "http://[2001:db8::1]:1",
        ] {
            assert_eq!(
                Address::parse(elsewhere, AllowedAddresses::ThisMachine),
                Err(AddressError::NotLoopback(elsewhere.to_string()))
            );
            let address = Address::parse(elsewhere, AllowedAddresses::Everywhere).unwrap();
            assert_eq!(address.to_string(), elsewhere.trim_start_matches("http://"));
        }
    }

    #[test]
    fn whatever_is_no_address_is_refused() {
        for bad in [
            "",
            "7101",
            "127.0.0.1",
            "localhost:http",
            "127.0.0.1:99999",
            "127.0.0.1:0",
            ":7101",
            "a b:7101",
        ] {
            let refused = Address::parse(bad, AllowedAddresses::Everywhere);
            assert_eq!(refused, Err(AddressError::Malformed(bad.to_string())));
        }
    }
}
