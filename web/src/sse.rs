//! Server-sent events.

use std::time::Duration;

pub use axum::response::sse::Event;
use axum::response::sse::{KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::unfold;
use futures_util::{Stream, StreamExt as _};
use serde::Serialize;

use crate::Problem;

/// A quiet stream gets a comment this often, so that proxies keep it open.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// An event whose data is `value` as JSON.
pub fn event(name: &str, value: &impl Serialize) -> Event {
    match serde_json::to_string(value) {
        Ok(json) => Event::default().event(name).data(json),
        Err(error) => {
            let problem = Problem::internal(format!("an event is no JSON: {error}"));
            let json = serde_json::to_string(&problem).unwrap_or_default();
            Event::default().event("problem").data(json)
        }
    }
}

/// Answers with a stream of events. The first error is sent as the event `problem`, and ends the stream.
pub fn respond(events: impl Stream<Item = Result<Event, Problem>> + Send + 'static) -> Response {
    let events = unfold(Some(events.boxed()), |events| async move {
        let mut events = events?;
        Some(match events.next().await? {
            Ok(next) => (Ok::<_, !>(next), Some(events)),
            Err(problem) => (Ok(event("problem", &problem)), None),
        })
    });
    let stream = Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE));
    // Without this header, nginx holds events back until its buffer is full.
    ([("x-accel-buffering", "no")], stream).into_response()
}
