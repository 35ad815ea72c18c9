//! Streams the map's frames. One task for each audience fetches them, and all pages of that audience share the bytes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::response::{IntoResponse, Response};
use futures_util::stream::unfold;
use rebound_proto::v1;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use utoipa_axum::routes;

use super::map::Audience;
use crate::{Caller, Problem, Query, Routes};

/// How often an open stream checks that its caller may still watch.
const CHECK_EVERY: Duration = Duration::from_secs(5);

pub(super) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(map_events))
        .layer(Extension(Feeds::default()))
}

/// The newest event of each audience that is being watched, by environment; the empty name is the cluster.
#[derive(Clone, Default)]
struct Feeds(Arc<Mutex<BTreeMap<String, watch::Sender<Bytes>>>>);

impl Feeds {
    /// The events of the audience of `first`, which is a frame that the caller was given.
    fn subscribe(&self, caller: &Caller, first: &v1::MapReply) -> watch::Receiver<Bytes> {
        let mut feeds = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut frames = match feeds.get(&first.environment) {
            Some(feed) => feed.subscribe(),
            None => {
                let (feed, frames) = watch::channel(event("frame", &first.json));
                feeds.insert(first.environment.clone(), feed.clone());
                tokio::spawn(self.clone().fetch(caller.clone(), first.clone(), feed));
                frames
            }
        };
        frames.mark_changed();
        frames
    }

    /// Fetches frames in the name of the first subscriber, until nobody listens or a call fails. Then those who still
    /// listen subscribe again, each in her own name.
    async fn fetch(self, caller: Caller, first: v1::MapReply, feed: watch::Sender<Bytes>) {
        let mut request = v1::MapFrameRequest {
            environment: first.environment.clone(),
            seen: first.sequence,
            ..Default::default()
        };
        // A caller whose role has changed may get another audience's frame for the same request.
        while let Ok(next) = frame(&caller, request.clone()).await
            && next.environment == first.environment
            && feed.send(event("frame", &next.json)).is_ok()
        {
            request.seen = next.sequence;
        }
        let mut feeds = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        feeds.remove(&first.environment);
    }
}

async fn frame(caller: &Caller, request: v1::MapFrameRequest) -> Result<v1::MapReply, Problem> {
    Ok(caller.here().fleet().map_frame(request).await?.into_inner())
}

/// A server-sent event. `json` has no line break.
fn event(name: &str, json: &[u8]) -> Bytes {
    [b"event: ", name.as_bytes(), b"\ndata: ", json, b"\n\n"]
        .concat()
        .into()
}

/// One open stream.
struct Watcher {
    feeds: Feeds,
    caller: Caller,
    request: v1::MapFrameRequest,
    /// The environment whose frames come; empty: the cluster.
    audience: String,
    frames: watch::Receiver<Bytes>,
    check_at: Instant,
}

impl Watcher {
    async fn open(feeds: Feeds, caller: Caller, request: v1::MapFrameRequest) -> Result<Watcher, Problem> {
        let first = frame(&caller, request.clone()).await?;
        Ok(Watcher {
            frames: feeds.subscribe(&caller, &first),
            audience: first.environment,
            check_at: Instant::now() + CHECK_EVERY,
            feeds,
            caller,
            request,
        })
    }

    /// The next event. A reader that falls behind gets the newest.
    async fn next(mut self) -> Result<(Bytes, Watcher), Problem> {
        loop {
            let goes_on = tokio::select! {
                biased;
                () = sleep_until(self.check_at) => {
                    let check = v1::MapFrameRequest { check_only: true, ..self.request.clone() };
                    self.check_at = Instant::now() + CHECK_EVERY;
                    frame(&self.caller, check).await?.environment == self.audience
                }
                changed = self.frames.changed() => {
                    if changed.is_ok() {
                        let event = self.frames.borrow_and_update().clone();
                        return Ok((event, self));
                    }
                    false
                }
            };
            if !goes_on {
                self = Watcher::open(self.feeds, self.caller, self.request).await?;
            }
        }
    }
}

/// The live map
///
/// Server-sent events. `frame` comes at once and then each second, with the JSON of `/v1/map/frame`. If the caller may
/// not watch any more, or the server has no new frame, `problem` says so and the stream ends.
#[utoipa::path(get, path = "/v1/map/events", tag = "map", params(Audience),
    responses((status = 200, description = "The events", content_type = "text/event-stream", body = String)))]
async fn map_events(
    caller: Caller,
    Extension(feeds): Extension<Feeds>,
    Query(audience): Query<Audience>,
) -> Result<Response, Problem> {
    let request = v1::MapFrameRequest {
        environment: audience.environment.unwrap_or_default(),
        ..Default::default()
    };
    let watcher = Watcher::open(feeds, caller, request).await?;
    let events = unfold(Some(watcher), |watcher| async move {
        let (event, watcher) = match watcher?.next().await {
            Ok((event, watcher)) => (event, Some(watcher)),
            Err(problem) => (
                event("problem", &serde_json::to_vec(&problem).unwrap_or_default()),
                None,
            ),
        };
        Some((Ok::<_, !>(event), watcher))
    });
    // The second header keeps nginx from holding events back.
    let headers = [("content-type", "text/event-stream"), ("x-accel-buffering", "no")];
    Ok((headers, Body::from_stream(events)).into_response())
}
