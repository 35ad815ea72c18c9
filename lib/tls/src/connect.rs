//! The calling end of a connection: [`connect`].

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rebound_progress::{Connection, Progress};
use rustls::pki_types::ServerName;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio_rustls::{TlsConnector, TlsStream};
use tonic::codegen::{Service, http::Uri};
use tonic::transport::{Channel, Endpoint, Error};

use crate::live::Live;
use crate::proxy;
use crate::stream::Stream;

/// If a name has several addresses, the next one is tried when the others have been silent for this long.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);
/// Time limit for connecting through a proxy, which adds round trips and may look up a user first.
const PROXY_TIMEOUT: Duration = Duration::from_secs(3);

/// How a process calls servers.
#[derive(Clone, Debug, Default)]
pub enum Security {
    /// Without TLS: for servers on this machine.
    #[default]
    Plain,
    /// With TLS if the server speaks it, else without. For clusters that are moving to TLS: until all servers require
    /// it, an attacker in the network could make connections fall back to plain text.
    Prefer(Arc<Live>),
    /// With TLS only.
    Tls(Arc<Live>),
}

impl Security {
    /// The credentials, if there are any.
    pub fn live(&self) -> Option<&Arc<Live>> {
        match self {
            Security::Plain => None,
            Security::Prefer(live) | Security::Tls(live) => Some(live),
        }
    }
}

/// Connects to a server. If the connection uses TLS and `server` is given, the other end must prove that it is the
/// server with this id. Obeys `HTTPS_PROXY` and `NO_PROXY`.
pub async fn connect(
    endpoint: &Endpoint,
    security: &Security,
    server: Option<u64>,
) -> Result<Channel, Error> {
    connect_with_progress(endpoint, security, server, Progress::default()).await
}

/// Like [`connect`]. The connection notes in `progress` when it carries data.
pub async fn connect_with_progress(
    endpoint: &Endpoint,
    security: &Security,
    server: Option<u64>,
    progress: Progress,
) -> Result<Channel, Error> {
    let (mut endpoint, security) = (endpoint.clone(), security.clone());
    if proxy::for_server(endpoint.uri()).is_some() {
        endpoint = endpoint.connect_timeout(PROXY_TIMEOUT);
    }
    endpoint
        .connect_with_connector(Connector {
            security,
            server,
            progress,
        })
        .await
}

/// True if [`connect`] failed because this process does not accept the server's certificate.
pub fn is_distrust(error: &(dyn std::error::Error + 'static)) -> bool {
    std::iter::successors(Some(error), |error| error.source())
        .filter_map(|error| error.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref())
        .any(|error| matches!(error, rustls::Error::Other(_)))
}

struct Connector {
    security: Security,
    server: Option<u64>,
    progress: Progress,
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Connection<Stream>>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let (security, server, progress) = (self.security.clone(), self.server, self.progress.clone());
        Box::pin(async move {
            let stream = dial(&uri, &security, server).await?;
            Ok(TokioIo::new(progress.connection(stream)))
        })
    }
}

async fn dial(uri: &Uri, security: &Security, server: Option<u64>) -> io::Result<Stream> {
    let no_address = || io::Error::new(io::ErrorKind::InvalidInput, "the address has no host and port");
    let host = uri.host().ok_or_else(no_address)?;
    // A URI has IPv6 addresses in brackets.
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let port = uri.port_u16().ok_or_else(no_address)?;
    let tcp = async || {
        let stream = match proxy::for_server(uri) {
            Some(through) => proxy::tunnel(&through, uri).await?,
            None => first_to_answer(lookup_host((host, port)).await?.collect()).await?,
        };
        stream.set_nodelay(true)?;
        io::Result::Ok(stream)
    };
    let Some(live) = security.live() else {
        return Ok(Stream::Plain(tcp().await?));
    };
    let config = live.loaded().client(server).map_err(io::Error::other)?;
    // The name is only a hint for proxies; no check uses it. With an IP address in its place, TLS sends no hint.
    let name = ServerName::try_from(host.to_owned()).unwrap_or(Ipv4Addr::UNSPECIFIED.into());
    match TlsConnector::from(Arc::new(config))
        .connect(name, tcp().await?)
        .await
    {
        Ok(stream) => Ok(Stream::Tls(Box::new(TlsStream::from(stream)))),
        Err(error) if matches!(security, Security::Prefer(_)) && speaks_no_tls(&error) => {
            Ok(Stream::Plain(tcp().await?))
        }
        Err(error) => Err(error),
    }
}

/// Connects to one of a name's addresses, as RFC 8305 describes: IPv6 and IPv4 take turns, and a try goes on while the
/// next ones begin.
async fn first_to_answer(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut waiting = families_in_turns(addresses).into_iter();
    let mut tries = JoinSet::new();
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    loop {
        if let Some(address) = waiting.next() {
            tries.spawn(TcpStream::connect(address));
        }
        tokio::select! {
            ended = tries.join_next() => match ended.transpose()? {
                Some(Ok(stream)) => return Ok(stream),
                Some(Err(error)) => failure = error,
                None => return Err(failure),
            },
            () = tokio::time::sleep(NEXT_ADDRESS_AFTER), if waiting.len() > 0 => {}
        }
    }
}

/// Alternates between IPv6 and IPv4, and otherwise keeps the resolver's order.
fn families_in_turns(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let mut seen = [0, 0];
    let mut ranked = Vec::new();
    for address in addresses {
        let rank = &mut seen[usize::from(address.is_ipv6())];
        ranked.push((*rank, address));
        *rank += 1;
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, address)| address).collect()
}

/// True if the other end did not answer the handshake with anything like TLS.
fn speaks_no_tls(error: &io::Error) -> bool {
    let inner = error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match inner {
        Some(inner) => matches!(inner, rustls::Error::InvalidMessage(_)),
        None => matches!(
            error.kind(),
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset
        ),
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};
    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test]
    async fn a_silent_address_delays_the_next_one_by_a_quarter_of_a_second() {
        // A listener whose queue is full answers nothing, like a dead address.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let full = socket.listen(0).unwrap();
        let silent = full.local_addr().unwrap();
        let _queued = TcpStream::connect(silent).await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = listener.local_addr().unwrap();

        let begun = Instant::now();
        let connected = timeout(Duration::from_secs(20), first_to_answer(vec![silent, working])).await;
        assert_eq!(connected.unwrap().unwrap().peer_addr().unwrap(), working);
        assert!(begun.elapsed() >= NEXT_ADDRESS_AFTER);

        drop(listener);
        let refused = first_to_answer(vec![working, working]).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[test]
    fn many_addresses_of_one_family_do_not_delay_the_other() {
        let parsed = |all: [&str; 4]| all.map(|one| one.parse().unwrap()).to_vec();
        assert_eq!(
            families_in_turns(parsed(["[::1]:1", "[::1]:2", "[::1]:3", "127.0.0.1:4"])),
            parsed(["[::1]:1", "127.0.0.1:4", "[::1]:2", "[::1]:3"])
        );
    }
}
