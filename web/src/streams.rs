//! Gives each environment a share of the requests that stay open: streams of events, and reads with `Prefer: wait`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use axum::body::Body;
use axum::extract::{FromRequestParts as _, MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http::request::Parts;
use http::{Method, StatusCode};
use http_body_util::BodyExt as _;

use crate::{Anybody, Problem, Wait, Web};

/// How many of the listener's connections are kept for short requests, in percent.
const KEPT_PERCENT: usize = 10;
/// An environment may hold this many streams for each that is still free. So its share shrinks as others come, and this
/// door need not know how many environments there are.
const HELD_PER_FREE: usize = 8;

/// The open streams of one listener. Clones share them.
#[derive(Clone)]
pub(crate) struct Streams {
    max: usize,
    /// Each stream holds a clone of its environment's value.
    open: Arc<Mutex<BTreeMap<String, Arc<()>>>>,
}

impl Streams {
    pub(crate) fn new(connections_max: usize) -> Streams {
        Streams {
            max: connections_max - connections_max.saturating_mul(KEPT_PERCENT) / 100,
            open: Arc::default(),
        }
    }

    /// Counts a stream until the returned value is dropped.
    fn open(&self, environment: String) -> Result<Arc<()>, Problem> {
        let count = |streams: &Arc<()>| Arc::strong_count(streams) - 1;
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let free = self.max - open.values().map(count).sum::<usize>();
        let own = open.get(&environment).map_or(0, count);
        if own / HELD_PER_FREE >= free {
            let why = format!(
                "the environment has {own} event streams and waits open, which is its share of this server's \
                 web.connections; close some, or ask without waiting"
            );
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, why).about("streams"));
        }
        open.retain(|_, streams| Arc::strong_count(streams) > 1);
        Ok(open.entry(environment).or_default().clone())
    }
}

/// Refuses a request that would stay open beyond its environment's share.
pub(crate) async fn share(
    State((web, streams)): State<(Web, Streams)>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let (mut head, body) = request.into_parts();
    let environment = environment_of_stream(&mut head, &web).await;
    let counted = environment.map(|name| streams.open(name)).transpose()?;
    let response = next.run(Request::from_parts(head, body)).await;
    let Some(counted) = counted else {
        return Ok(response);
    };
    // A stream of events goes on long after its headers.
    Ok(response.map(|body| {
        Body::new(body.map_err(move |error| {
            let _owned = &counted;
            error
        }))
    }))
}

/// `None` for a short request, and for one without valid credentials: its route answers that.
async fn environment_of_stream(head: &mut Parts, web: &Web) -> Option<String> {
    let has_events = head
        .extensions
        .get::<MatchedPath>()?
        .as_str()
        .ends_with("/events");
    let Wait(wait) = Wait::from_request_parts(head, web).await.ok()?;
    if ![Method::GET, Method::HEAD].contains(&head.method) || (wait.is_zero() && !has_events) {
        return None;
    }
    let Anybody(caller) = Anybody::from_request_parts(head, web).await.ok()?;
    caller.token()?;
    // The map's stream needs no leader.
    let caller = caller.here();
    caller.acts_in().await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_environment_leaves_streams_for_the_next() {
        let streams = Streams::new(1_000);
        let fill = |name: &str| Vec::from_iter(std::iter::from_fn(|| streams.open(name.to_owned()).ok()));
        let held = ["north", "south", "west"].map(fill);
        assert_eq!(held.each_ref().map(Vec::len), [800, 89, 10]);
        drop(held);
        assert_eq!(fill("west").len(), 800);
    }
}
