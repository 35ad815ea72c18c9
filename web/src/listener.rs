//! Accepts connections, limits their number and their idle time, and speaks HTTP/1.1 and HTTP/2 on them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures_util::{Stream, StreamExt as _};
use http::Request;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use rebound_tls::Live;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt as _;

use crate::certificate::{Certificate, Source};
use crate::{Acme, Config, Web, acme, routes};

/// Longest wait for the TLS handshake, and again for the headers of a connection's first request.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// A connection without a request is closed after this time. Load balancers close theirs after 60 s, and must be first.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// How long requests may go on after their connection was told to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval of HTTP/2 pings, and also the longest wait for a reply.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// Maximum number of concurrent requests on one HTTP/2 connection.
const STREAMS_MAX: u32 = 128;
/// Maximum size of a request's headers, and of what a connection with HTTP/1.1 reads ahead, in bytes.
const HEADER_BYTES_MAX: u32 = 64 * 1024;
/// What a connection with HTTP/2 may send ahead, in bytes.
const WINDOW_BYTES: u32 = 512 * 1024;
/// How often the certificate is read again, and refused connections are logged.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The other end of a request's connection.
#[derive(Clone, Copy)]
pub(crate) struct Peer {
    pub address: IpAddr,
    pub is_tls: bool,
}

/// The web listener of a server, ready to serve.
pub struct Listener {
    certificate: Option<Arc<Certificate>>,
    connections_max: usize,
}

impl Listener {
    /// Reads the certificate. `cluster` has the server's own credentials. `open_files` is the limit of the process: the
    /// listener takes at most half of it, so that the store and the other listeners never run out because of it.
    pub fn new(
        config: &Config,
        cluster: Option<Arc<Live>>,
        acme: Option<Arc<Acme>>,
        open_files: usize,
    ) -> Result<Listener, String> {
        let source = match (config.certificate.clone().zip(config.key.clone()), cluster) {
            _ if config.plain => None,
            (Some((certificate, key)), _) => Some(Source::Files { certificate, key }),
            (None, Some(live)) => Some(match acme {
                Some(acme) => Source::Acme(acme, live),
                None => Source::Cluster(live),
            }),
            (None, None) => {
                return Err(
                    "this server has no certificate; set web.certificate and web.key, or web.plain".into(),
                );
            }
        };
        let connections_max = config.connections.min(open_files / 2);
        if connections_max < config.connections {
            tracing::warn!(
                connections_max,
                "the limit of open files allows fewer connections than web.connections; raise it (LimitNOFILE)"
            );
        }
        Ok(Listener {
            certificate: source.map(Certificate::open).transpose()?,
            connections_max,
        })
    }

    /// Serves the connections of `incoming`, and those of `listen.acme`, until `stop` is true.
    pub async fn serve(
        self,
        incoming: impl Stream<Item = TcpStream>,
        incoming_acme: impl Stream<Item = TcpStream>,
        web: Web,
        stop: watch::Receiver<bool>,
    ) {
        let config = web.config.clone();
        // Dropping the set ends the renewal.
        let (mut renewal, mut plain) = (JoinSet::new(), Router::new());
        if let Some((acme, shown)) = web.acme.clone().zip(self.certificate.clone()) {
            plain = acme::router(acme.clone(), web.clone());
            renewal.spawn(acme.keep_renewed(shown));
        }
        let tls = self.certificate.clone().map(Certificate::acceptor);
        let router = routes::router(web, self.connections_max);
        let incoming = futures_util::stream::select(
            incoming.map(|stream| (stream, tls.clone(), router.clone())),
            incoming_acme.map(|stream| (stream, None, plain.clone())),
        );
        let (mut incoming, mut stopping) = (pin!(incoming), pin!(stopped(stop.clone())));
        let mut connections = JoinSet::new();
        let mut by_network = BTreeMap::<IpAddr, usize>::new();
        let mut checks = tokio::time::interval(CHECK_INTERVAL);
        let mut refused = 0_u64;
        loop {
            tokio::select! {
                biased;
                () = &mut stopping => break,
                Some(Ok(network)) = connections.join_next() => {
                    match by_network.get_mut(&network) {
                        Some(count) if *count > 1 => *count -= 1,
                        _ => drop(by_network.remove(&network)),
                    }
                }
                _ = checks.tick() => self.check(std::mem::take(&mut refused)),
                Some((stream, tls, router)) = incoming.next() => {
                    let Ok(address) = stream.peer_addr() else { continue };
                    let address = address.ip().to_canonical();
                    let network = network(address);
                    let is_crowded = by_network.get(&network).is_some_and(|n| *n >= config.connections_per_address);
                    if connections.len() >= self.connections_max || (is_crowded && !config.trusts(address)) {
                        metrics::counter!("rebound_web_connections_refused_total").increment(1);
                        refused += 1;
                        continue;
                    }
                    *by_network.entry(network).or_default() += 1;
                    let served = connection(stream, address, tls, router, stop.clone());
                    connections.spawn(async move {
                        served.await;
                        network
                    });
                }
            }
            metrics::gauge!("rebound_web_connections").set(connections.len() as f64);
        }
        let _ = timeout(CLOSE_TIMEOUT, connections.join_all()).await;
    }

    fn check(&self, refused: u64) {
        if refused > 0 {
            tracing::warn!(
                refused,
                "web connections were closed at once; see web.connections and web.connections_per_address"
            );
        }
        if let Some(Err(why)) = self.certificate.as_deref().map(Certificate::reload) {
            tracing::warn!(%why, "the web listener keeps its old certificate");
        }
    }
}

/// What counts as one address: a subscriber of IPv6 has a whole /64.
fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}

async fn stopped(mut stop: watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

async fn connection(
    stream: TcpStream,
    address: IpAddr,
    tls: Option<TlsAcceptor>,
    router: Router,
    stop: watch::Receiver<bool>,
) {
    let is_tls = tls.is_some();
    let peer = Peer { address, is_tls };
    let Some(tls) = tls else {
        return speak(stream, peer, router, stop).await;
    };
    match timeout(FIRST_REQUEST_TIMEOUT, tls.accept(stream)).await {
        Ok(Ok(stream)) => speak(stream, peer, router, stop).await,
        Ok(Err(error)) => tracing::debug!(%address, %error, "a web connection's handshake failed"),
        Err(_) => tracing::debug!(%address, "a web connection's handshake took too long"),
    }
}

async fn speak<S>(stream: S, peer: Peer, router: Router, stop: watch::Receiver<bool>)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (requests, count) = watch::channel(0);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(peer);
        let (router, active) = (router.clone(), ActiveRequest::new(requests.clone()));
        async move {
            let Ok(response) = router.oneshot(request).await;
            // The body owns `active`, because a stream of events goes on long after its headers.
            Ok::<_, !>(response.map(|body| {
                body.map_err(move |error| {
                    let _ = &active;
                    error
                })
            }))
        }
    });
    let mut http = auto::Builder::new(TokioExecutor::new());
    http.http1().max_buf_size(HEADER_BYTES_MAX as usize);
    http.http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADER_BYTES_MAX)
        .initial_stream_window_size(WINDOW_BYTES / 2)
        .initial_connection_window_size(WINDOW_BYTES);
    let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
    tokio::select! {
        _ = &mut connection => return,
        () = idle(count) => {}
        () = stopped(stop) => {}
    }
    connection.as_mut().graceful_shutdown();
    let _ = timeout(CLOSE_TIMEOUT, connection).await;
}

/// Counts as one request of its connection until it is dropped.
struct ActiveRequest(watch::Sender<usize>);

impl ActiveRequest {
    fn new(requests: watch::Sender<usize>) -> ActiveRequest {
        requests.send_modify(|count| *count += 1);
        ActiveRequest(requests)
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

/// Resolves when a connection has had no request for too long. Headers that never end are no request.
async fn idle(mut requests: watch::Receiver<usize>) {
    let mut limit = FIRST_REQUEST_TIMEOUT;
    loop {
        let is_busy = *requests.borrow_and_update() > 0;
        match timeout(limit, requests.changed()).await {
            Ok(Ok(())) => limit = IDLE_TIMEOUT,
            Err(_) if is_busy => {}
            Ok(Err(_)) | Err(_) => return,
        }
    }
}
