//! Limits on what clients and agents may hold open: connections, and bytes of incomplete requests. [`ConnLimits`]
//! enforces them.
//!
//! Complete requests wait in queues with limits of their own ([`crate::node::inbox`]). Clients and agents share one
//! listener, but a crowd of clients must not keep agents out. So when clients have too many connections, further ones
//! are still accepted, but only the streams of agents are served on them. A connection counts as a client's until an
//! agent speaks on it.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use futures_util::stream::unfold;
use http::Request;
use hyper::body::{Frame, SizeHint};
use rebound_service::ApiError;
use rebound_tls::{Live, Proof, Protocol, Stream as Secured, accept};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, SemaphorePermit};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Body as HttpBody;
use tonic::transport::server::Connected;

use crate::doors::middleware::{Answer, Middleware, Wrapped};
use crate::drivers::status::to_status;
use crate::telemetry;

/// Maximum number of client connections that are served. On further ones, clients' calls are refused until there is
/// room.
pub const CLIENT_CONNECTIONS_MAX: usize = 1_024;
/// The error for calls on client connections beyond [`CLIENT_CONNECTIONS_MAX`].
const CROWDED: &str = "this server has 1024 connections of clients already; use fewer, or another server";
/// Maximum number of connections of clients and agents together; further ones are closed at once. There is room for all
/// workers of a cluster ([`rebound_core::limits::WORKERS_MAX`]).
pub const CONNECTIONS_MAX: usize = 12_288;
/// Maximum number of bytes of incomplete requests from all clients together, except those to the `Access` service. A
/// request that would exceed this is refused.
pub const BYTES_COMING_MAX: u64 = 64 * 1024 * 1024;
/// Pause after `accept` fails, for example because file descriptors ran out: other connections may close meanwhile.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Maximum number of connections that come from other machines and present no valid certificate. Logins, joins and
/// clients with tokens use such connections.
const STRANGERS_MAX: usize = 512;
/// Permits for the connections that [`STRANGERS_MAX`] limits, on all listeners together.
static STRANGERS: Semaphore = Semaphore::const_new(STRANGERS_MAX);
/// Longest wait for a connection's first byte and the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Accepts connections and turns off Nagle's algorithm, which would hold a small message back until the other side's
/// delayed acknowledgement (40 ms). Never yields an error, because tonic would then stop listening.
pub fn accepted(listener: TcpListener) -> impl Stream<Item = io::Result<TcpStream>> {
    unfold(listener, |listener| async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => {
                    // If the connection is already closed, the next read reports it.
                    let _ = stream.set_nodelay(true);
                    return Some((Ok(stream), listener));
                }
                Err(error) => {
                    tracing::warn!(%error, "a connection was not accepted");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    })
}

/// The other end of a connection: its address, and what it has proved about itself.
#[derive(Clone, Debug)]
pub struct Remote {
    /// The address of the other end; `None` if it has already disconnected.
    pub address: Option<SocketAddr>,
    /// What the other end has proved.
    pub proof: Arc<Proof>,
    /// The permit of a connection from another machine without a valid certificate; see [`STRANGERS_MAX`].
    pub(crate) stranger: Option<Arc<SemaphorePermit<'static>>>,
}

impl Default for Remote {
    fn default() -> Remote {
        Remote {
            address: None,
            proof: Arc::new(Proof::Plain),
            stranger: None,
        }
    }
}

impl Remote {
    /// True if the other end is a process on this machine.
    pub fn is_local(&self) -> bool {
        self.ip().is_some_and(|ip| ip.is_loopback())
    }

    /// The IP address of the other end.
    pub fn ip(&self) -> Option<IpAddr> {
        self.address.map(|address| address.ip().to_canonical())
    }
}

/// Identifies the other end of a connection, and encrypts the connection if that end begins a TLS handshake. Without
/// credentials (`live` is `None`), this server never encrypts. Returns `None` if the handshake fails or times out, or
/// if the other end is on another machine, has no valid certificate, and too many such connections are open.
pub async fn handshake(
    stream: TcpStream,
    live: Option<&Live>,
    protocol: Protocol,
) -> Option<(Secured, Remote)> {
    let address = stream.peer_addr().ok();
    let Some(live) = live else {
        let remote = Remote {
            address,
            ..Remote::default()
        };
        return Some((Secured::Plain(stream), remote));
    };
    match tokio::time::timeout(HANDSHAKE_TIMEOUT, accept(stream, live, protocol)).await {
        Ok(Ok((stream, proof))) => {
            let is_known = matches!(proof, Proof::Certificate(_));
            let mut remote = Remote {
                address,
                proof: Arc::new(proof),
                stranger: None,
            };
            if !is_known && !remote.is_local() {
                let Ok(permit) = STRANGERS.try_acquire() else {
                    telemetry::refused("strangers");
                    return None;
                };
                remote.stranger = Some(Arc::new(permit));
            }
            Some((stream, remote))
        }
        Ok(Err(error)) => {
            telemetry::refused("handshake");
            let address = address.map(tracing::field::display);
            tracing::debug!(address, %error, "a connection was not accepted");
            None
        }
        Err(_) => {
            telemetry::refused("handshake");
            None
        }
    }
}

/// The limits of one server's listener (connections, and bytes of incomplete requests), and how much of each is in use.
#[derive(Clone)]
pub struct ConnLimits {
    all: Arc<AtomicUsize>,
    clients: Arc<AtomicUsize>,
    body_bytes: Arc<AtomicU64>,
    clients_max: usize,
    all_max: usize,
    body_bytes_max: u64,
}

impl Default for ConnLimits {
    fn default() -> ConnLimits {
        ConnLimits::bounded(CLIENT_CONNECTIONS_MAX, CONNECTIONS_MAX, BYTES_COMING_MAX)
    }
}

impl ConnLimits {
    /// Sets the limits: client connections, all connections, and bytes of incomplete requests.
    pub fn bounded(clients_max: usize, all_max: usize, body_bytes_max: u64) -> ConnLimits {
        ConnLimits {
            all: Arc::default(),
            clients: Arc::default(),
            body_bytes: Arc::default(),
            clients_max,
            all_max,
            body_bytes_max,
        }
    }

    /// Counts a new connection; `None` if the server has too many.
    pub fn enter<S>(&self, stream: S) -> Option<Connection<S>> {
        let permit = Arc::new(ConnPermit {
            limits: self.clone(),
            crowded: AtomicBool::new(self.clients.fetch_add(1, Ordering::Relaxed) >= self.clients_max),
            agent: AtomicBool::new(false),
        });
        let handle = ConnHandle {
            permit,
            remote: Remote::default(),
        };
        // An early return drops `handle`, which decrements the connection counts again.
        if self.all.fetch_add(1, Ordering::Relaxed) >= self.all_max {
            telemetry::refused("connections");
            return None;
        }
        Some(Connection { stream, info: handle })
    }

    /// Returns a `ConnLimits` that shares the connection limits, but has its own budget of `body_bytes_max` bytes for
    /// incomplete requests. That keeps callers without credentials from using up the budget of all other callers.
    pub fn apart(&self, body_bytes_max: u64) -> ConnLimits {
        ConnLimits {
            body_bytes: Arc::default(),
            body_bytes_max,
            ..self.clone()
        }
    }

    /// Applies the limits to a service for clients.
    pub fn guard<S>(&self, service: S) -> Wrapped<ConnLimits, S> {
        Wrapped(self.clone(), service)
    }
}

/// A connection, with the information that its calls can read: a [`ConnHandle`] on the listener for clients, or a [`Remote`]
/// on the listener for other servers. A connection with a [`ConnHandle`] counts towards the connection limits until it is
/// dropped.
pub struct Connection<S, I = ConnHandle> {
    stream: S,
    info: I,
}

impl Connection<TcpStream> {
    /// Finds out who is at the other end; see [`handshake`].
    pub async fn handshake(self, live: Option<&Live>) -> Option<Connection<Secured>> {
        let (stream, remote) = handshake(self.stream, live, Protocol::Grpc).await?;
        let info = ConnHandle { remote, ..self.info };
        Some(Connection { stream, info })
    }
}

impl Connection<Secured, Remote> {
    /// A connection on the listener for other servers; see [`handshake`].
    pub async fn of_server(stream: TcpStream, live: Option<&Live>) -> Option<Connection<Secured, Remote>> {
        let (stream, info) = handshake(stream, live, Protocol::Grpc).await?;
        Some(Connection { stream, info })
    }
}

/// A handle to a connection that counts towards the server's connection limits. tonic attaches it to each call, so that
/// a service can find the connection that the call came on.
#[derive(Clone)]
pub struct ConnHandle {
    permit: Arc<ConnPermit>,
    remote: Remote,
}

struct ConnPermit {
    limits: ConnLimits,
    /// True while this client connection exceeds the limit, so its calls are refused.
    crowded: AtomicBool,
    agent: AtomicBool,
}

impl ConnHandle {
    /// The other end of the connection.
    pub fn remote(&self) -> Remote {
        self.remote.clone()
    }

    /// Call this when an agent uses the connection. The connection then no longer counts towards the limit for clients.
    pub fn is_agents(&self) {
        if !self.permit.agent.swap(true, Ordering::Relaxed) {
            self.permit.limits.clients.fetch_sub(1, Ordering::Relaxed);
            telemetry::agent_connections(1.0);
        }
    }

    /// Whether client calls on this connection are refused because there are too many client connections. Once this has
    /// returned false, it stays false until the connection closes.
    fn is_crowded(&self) -> bool {
        let ConnPermit { limits, crowded, .. } = &*self.permit;
        if crowded.load(Ordering::Relaxed) && limits.clients.load(Ordering::Relaxed) <= limits.clients_max {
            crowded.store(false, Ordering::Relaxed);
        }
        crowded.load(Ordering::Relaxed)
    }
}

impl Drop for ConnPermit {
    fn drop(&mut self) {
        self.limits.all.fetch_sub(1, Ordering::Relaxed);
        if *self.agent.get_mut() {
            telemetry::agent_connections(-1.0);
        } else {
            self.limits.clients.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl<S, I: Clone + Send + Sync + 'static> Connected for Connection<S, I> {
    type ConnectInfo = I;

    fn connect_info(&self) -> I {
        self.info.clone()
    }
}

impl<S: AsyncRead + Unpin, I: Unpin> AsyncRead for Connection<S, I> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, into)
    }
}

impl<S: AsyncWrite + Unpin, I: Unpin> AsyncWrite for Connection<S, I> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, from: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, from)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        from: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, from)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

impl Middleware for ConnLimits {
    fn handle(&self, request: Request<Body>, next: impl FnOnce(Request<Body>) -> Answer) -> Answer {
        let handle = request.extensions().get::<ConnHandle>();
        if handle.is_some_and(ConnHandle::is_crowded) {
            let refusal = to_status(ApiError::overloaded(CROWDED));
            return Box::pin(async move { Ok(refusal.into_http()) });
        }
        let (limits, bytes) = (self.clone(), 0);
        next(request.map(|body| Body::new(LimitedBody { body, limits, bytes })))
    }
}

/// The body of an incoming request. Its bytes count towards the limit on incomplete requests until the body is dropped,
/// which happens when the request is complete or has failed.
struct LimitedBody {
    body: Body,
    limits: ConnLimits,
    bytes: u64,
}

impl LimitedBody {
    /// Counts received bytes of the body. False if the limit of all incomplete requests is exceeded.
    fn count(&mut self, bytes: usize) -> bool {
        self.bytes += bytes as u64;
        let before = self.limits.body_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        before + bytes as u64 <= self.limits.body_bytes_max
    }
}

impl HttpBody for LimitedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        let bytes = match &frame {
            Some(Ok(frame)) => frame.data_ref().map_or(0, Bytes::len),
            _ => 0,
        };
        Poll::Ready(if self.count(bytes) {
            frame
        } else {
            Some(Err(to_status(ApiError::overloaded(
                "too many bytes of incomplete requests are being received",
            ))))
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for LimitedBody {
    fn drop(&mut self) {
        self.limits.body_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// How many files this process may have open.
pub fn open_files_max() -> usize {
    let mut limit = libc::rlimit {
        rlim_cur: libc::RLIM_INFINITY,
        rlim_max: libc::RLIM_INFINITY,
    };
    // SAFETY: the call only writes this struct.
    unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) };
    usize::try_from(limit.rlim_cur).unwrap_or(usize::MAX)
}

/// Raises the soft limit of open files to the hard limit: each connection needs a file descriptor.
pub fn raise_open_files() {
    // SAFETY: both calls only read and write this struct, and an all-zero one is valid.
    let limit = unsafe {
        let mut limit: libc::rlimit = std::mem::zeroed();
        if libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) != 0 {
            return;
        }
        limit.rlim_cur = limit.rlim_max;
        libc::setrlimit(libc::RLIMIT_NOFILE, &limit);
        limit
    };
    if limit.rlim_max < CONNECTIONS_MAX as u64 {
        tracing::warn!(
            open_files = limit.rlim_max,
            "the limit of open files is lower than the number of connections that this server accepts; raise it (LimitNOFILE, ulimit -Hn)"
        );
    }
}

#[cfg(test)]
mod tests;
