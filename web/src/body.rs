//! Limits the time that a request's body may take, and reads the rest of one that its route has refused.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::{Body, BodyDataStream, HttpBody as _};
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::unfold;
use http::request::Parts;
use http::{HeaderValue, StatusCode, Version, header};
use rebound_proto::limits::time_for_upload;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout, timeout_at};

use crate::Problem;

/// Longest pause within a body.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// A body may take this long at any speed.
const FREE_TIME: Duration = Duration::from_secs(600);
/// How much of a refused body is read and thrown away, in bytes.
const DISCARD_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// For how long a refused body is read.
const DISCARD_TIME_MAX: Duration = Duration::from_secs(30);

/// Runs `route` on the request, and answers 408 instead if the body came too slowly.
pub(crate) async fn watch<F>(mut head: Parts, body: Body, route: impl FnOnce(Request) -> F) -> Response
where
    F: Future<Output = Response>,
{
    // An optional JSON body counts as absent if it has no type. So the type must be there exactly if a body is.
    if body.is_end_stream() || body.size_hint().exact() == Some(0) {
        head.headers.remove(header::CONTENT_TYPE);
        return route(Request::from_parts(head, body)).await;
    }
    let unknown = HeaderValue::from_static("application/octet-stream");
    head.headers.entry(header::CONTENT_TYPE).or_insert(unknown);

    // HTTP/2 can end one request alone. A client that sends `Expect` waits for our answer before it sends a body.
    let is_http1 = head.version < Version::HTTP_2;
    let is_large = body.size_hint().lower() > DISCARD_BYTES_MAX;
    let discards = is_http1 && !is_large && !head.headers.contains_key(header::EXPECT);
    let was_slow = Arc::new(AtomicBool::new(false));
    let incoming = Incoming {
        chunks: Some(body.into_data_stream()),
        end: Instant::now() + FREE_TIME,
        was_slow: was_slow.clone(),
        discards,
    };
    let chunks = unfold(incoming, |mut incoming| async move {
        Some((incoming.next().await?, incoming))
    });
    let mut response = route(Request::from_parts(head, Body::from_stream(chunks.fuse()))).await;

    let was_slow = was_slow.load(Ordering::Relaxed);
    if was_slow {
        let pause = PAUSE_MAX.as_secs();
        let why = format!("the body paused for {pause} s or came too slowly; send it again");
        response = Problem::new(StatusCode::REQUEST_TIMEOUT, why).into_response();
    }
    if is_http1 && !response.status().is_success() && (was_slow || !discards) {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    response
}

/// A body on its way in.
struct Incoming {
    /// `None` after the end or an error.
    chunks: Option<BodyDataStream>,
    /// Moves on with each chunk.
    end: Instant,
    was_slow: Arc<AtomicBool>,
    /// Whether the rest is read if the route drops the body. Otherwise the connection is reset, and a client that is
    /// still sending never sees why it was refused.
    discards: bool,
}

impl Incoming {
    async fn next(&mut self) -> Option<Result<Bytes, axum::Error>> {
        let until = self.end.min(Instant::now() + PAUSE_MAX);
        let next = timeout_at(until, self.chunks.as_mut()?.next()).await;
        let next = next.unwrap_or_else(|_| {
            self.was_slow.store(true, Ordering::Relaxed);
            Some(Err(axum::Error::new(io::Error::from(io::ErrorKind::TimedOut))))
        });
        match &next {
            Some(Ok(chunk)) => self.end += time_for_upload(chunk.len()),
            _ => self.chunks = None,
        }
        next
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if self.discards
            && let Some(chunks) = self.chunks.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async { timeout(DISCARD_TIME_MAX, discard(chunks)).await });
        }
    }
}

async fn discard(mut chunks: BodyDataStream) {
    let mut bytes = 0;
    while bytes <= DISCARD_BYTES_MAX
        && let Some(Ok(chunk)) = chunks.next().await
    {
        bytes += chunk.len() as u64;
    }
}
