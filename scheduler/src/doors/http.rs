//! The HTTP listener with `/metrics` and `/healthz`.

use std::sync::Weak;

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rebound_service::Principal;
use rebound_service::backend::Node as _;
use rebound_tls::{Protocol, Role, Who};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};

use crate::doors::authn::Authenticator;
use crate::doors::conn_limits::{Remote, handshake};
use crate::drivers::credentials::ServerCredentials;
use crate::drivers::status::to_status;
use crate::drivers::store::Disk;
use crate::node::{Handle, NodeStatus};
use crate::telemetry;

/// Maximum number of concurrent connections to this listener; more of them wait.
const CONNECTIONS_MAX: usize = 64;
/// Longest wait for a request's headers.
const HEAD_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

/// Longest wait for the replica to compute its totals.
const SUMS_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1);

/// The data sources of `/metrics` and `/healthz`, and the check of who may see them.
#[derive(Clone)]
pub struct Pages {
    /// The replica, which knows its state and totals.
    pub handle: Handle,
    /// The store, whose memory use `/metrics` shows.
    pub disk: Weak<Disk>,
    /// Decides who may see `/metrics` from other machines. Everybody may see `/healthz`.
    pub authn: Authenticator,
    /// This server's credentials.
    pub credentials: ServerCredentials,
}

/// Serves HTTP requests until the server stops.
pub async fn serve(listener: TcpListener, pages: Pages, mut stop: watch::Receiver<bool>) {
    let room = std::sync::Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let Ok(permit) = room.clone().acquire_owned().await else {
            return;
        };
        let accepted = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, _)) = accepted else {
            // The server has probably run out of file descriptors. Pause, so that other connections can close.
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            continue;
        };
        let (pages, mut stop) = (pages.clone(), stop.clone());
        tokio::spawn(async move {
            let Some((stream, remote)) = handshake(
                stream,
                pages.credentials.live().map(|live| &**live),
                Protocol::Http1,
            )
            .await
            else {
                return;
            };
            let service = service_fn(move |request| {
                let (pages, remote) = (pages.clone(), remote.clone());
                async move { Ok::<_, !>(answer(&request, &pages, &remote).await) }
            });
            let mut builder = hyper::server::conn::http1::Builder::new();
            builder.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => {}
                _ = builder.serve_connection(TokioIo::new(stream), service) => {}
            }
            drop(permit);
        });
    }
}

async fn answer(request: &Request<Incoming>, pages: &Pages, remote: &Remote) -> Response<Full<Bytes>> {
    if request.method() != Method::GET {
        return refusal(StatusCode::METHOD_NOT_ALLOWED, "only GET");
    }
    match request.uri().path() {
        "/metrics" => match may_see(pages, remote, request.headers()) {
            Ok(()) => {
                publish_expiry(&pages.credentials);
                metrics(&pages.handle, &pages.disk).await
            }
            Err(why) => refusal(StatusCode::UNAUTHORIZED, &why),
        },
        "/healthz" => health(&pages.handle.status()),
        _ => refusal(StatusCode::NOT_FOUND, "try /metrics or /healthz"),
    }
}

/// Metrics show what all environments do. So only processes on this machine, monitors, admins and servers may see them.
fn may_see(pages: &Pages, remote: &Remote, headers: &HeaderMap) -> Result<(), String> {
    if remote.is_local() {
        return Ok(());
    }
    let principal = pages.authn.principal(remote, headers);
    match principal.and_then(|principal| pages.authn.unless_removed(principal)) {
        Ok(
            Principal::Local
            | Principal::Holder(
                Who::Server(_)
                | Who::Client {
                    role: Role::Admin | Role::Monitor,
                    ..
                },
            ),
        ) => Ok(()),
        Ok(_) => Err(
            "metrics concern the whole cluster: present the certificate or token of a monitor or an admin"
                .to_owned(),
        ),
        Err(refusal) => Err(to_status(refusal).message().to_owned()),
    }
}

fn publish_expiry(credentials: &ServerCredentials) {
    let Some(live) = credentials.live() else { return };
    if let until @ 1.. = credentials.valid_until_us() / 1_000_000 {
        metrics::gauge!("rebound_certificate_expires_seconds").set(until as f64);
    }
    let authorities = live.credentials().authorities;
    if let Some(until) = authorities
        .iter()
        .filter_map(|one| rebound_tls::expiry(one))
        .min()
    {
        metrics::gauge!("rebound_authority_expires_seconds").set(until as f64);
    }
}

async fn metrics(handle: &Handle, disk: &Weak<Disk>) -> Response<Full<Bytes>> {
    // If the replica is too busy to compute new totals, show the last ones.
    if let Ok(Some(sums)) = tokio::time::timeout(SUMS_TIMEOUT, handle.totals()).await {
        telemetry::totals(&sums);
    }
    let reading = tokio::time::timeout(SUMS_TIMEOUT, handle.reading()).await;
    let gauges = reading.ok().flatten().map(|reading| reading.render());
    if let Some(disk) = disk.upgrade() {
        telemetry::store_memory(&disk.memory());
    }
    match telemetry::render() {
        Some(figures) => text(
            StatusCode::OK,
            "text/plain; version=0.0.4",
            figures + gauges.as_deref().unwrap_or(""),
        ),
        None => refusal(StatusCode::SERVICE_UNAVAILABLE, "no recorder"),
    }
}

/// Answers `/healthz`: the server is healthy if it knows a leader.
fn health(standing: &NodeStatus) -> Response<Full<Bytes>> {
    let status = &standing.status;
    let code = if status.leader.is_some() {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let body = serde_json::json!({
        "role": status.role.as_str(),
        "ready": status.ready,
        "leader": status.leader.map(|id| id.0),
        "term": status.term,
        "committed": status.committed,
        "applied": status.applied,
    });
    text(code, "application/json", format!("{body}\n"))
}

fn text(code: StatusCode, kind: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = code;
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, header::HeaderValue::from_static(kind));
    response
}

fn refusal(code: StatusCode, why: &str) -> Response<Full<Bytes>> {
    text(code, "text/plain", format!("{why}\n"))
}
