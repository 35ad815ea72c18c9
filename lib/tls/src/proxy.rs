//! Reaches servers through the HTTP proxy that `HTTPS_PROXY` names.

use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use tokio::net::TcpStream;
use tonic::codegen::{Service as _, http::Uri};

use crate::enrol::root_cause;

static IS_BYPASSED: AtomicBool = AtomicBool::new(false);

/// From now on this process calls all servers directly. A server does so: its proxy is for AWS and webhooks.
pub fn bypass_proxy() {
    IS_BYPASSED.store(true, Ordering::Relaxed);
}

/// The proxy for this server, from variables in upper or lower case.
pub(crate) fn for_server(server: &Uri) -> Option<Intercept> {
    if IS_BYPASSED.load(Ordering::Relaxed) {
        return None;
    }
    let set = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let var = |name: &str| set(name).or_else(|| set(&name.to_lowercase()));
    choose(&var("HTTPS_PROXY")?, &var("NO_PROXY").unwrap_or_default(), server)
}

fn choose(proxy: &str, except: &str, server: &Uri) -> Option<Intercept> {
    let (host, address) = (
        server.host()?.trim_matches(['[', ']']),
        server.authority()?.as_str(),
    );
    let is_own = |ip: IpAddr| ip.to_canonical().is_loopback() || ip.is_unspecified();
    // The matcher knows no ports.
    let is_excepted = except.split(',').any(|entry| entry.trim() == address);
    if is_excepted || host.parse().is_ok_and(is_own) {
        return None;
    }
    let matcher = Matcher::builder().all(proxy).no(format!("localhost,{except}"));
    matcher.build_lossy().intercept(server)
}

/// Connects to a server with `CONNECT`. No error shows the proxy's password.
pub(crate) async fn tunnel(proxy: &Intercept, server: &Uri) -> io::Result<TcpStream> {
    let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
    if let Some(credentials) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(credentials.clone());
    }
    match tunnel.call(server.clone()).await {
        Ok(stream) => Ok(stream.into_inner()),
        Err(error) => Err(io::Error::other(format!(
            "HTTPS_PROXY {}: {}; to go around the proxy, list the server in NO_PROXY",
            proxy.uri(),
            root_cause(&error)
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_and_what_no_proxy_lists_are_called_directly() {
        for (server, except, is_direct) in [
            ("10.0.1.5:7401", "", false),
            ("10.0.1.5:7401", "10.0.2.0/24,10.0.1.5:443", false),
            ("10.0.1.5:7401", "other, 10.0.0.0/16", true),
            ("10.0.1.5:7401", "10.0.1.5:7401", true),
            ("10.0.1.5:7401", "*", true),
            ("a.shelves.example:7401", ".shelves.example", true),
            ("bookshelves.example:7401", "shelves.example", false),
            ("127.0.0.2:7401", "", true),
            ("[::1]:7401", "", true),
            ("localhost:7401", "", true),
        ] {
            let uri = format!("http://{server}").parse().unwrap();
            assert_eq!(
                choose("proxy:3128", except, &uri).is_none(),
                is_direct,
                "{server}, {except}"
            );
        }
    }
}
