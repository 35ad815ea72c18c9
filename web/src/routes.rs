//! All routes. Each area of the API has a file in `routes/`.

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::routing::get;
use bytes::Bytes;
use http::header;
use utoipa::OpenApi as _;

use crate::streams::{self, Streams};
use crate::{Problem, Routes, Web, middleware, openapi, pages};

mod catalogues;
mod environment;
mod exports;
mod fleet;
mod insight;
mod inventory;
mod jobs;
mod map;
mod map_stream;
mod people;
mod photos;
mod provider;
mod server;
mod session;
mod smaller;
mod tus;
mod visits;

/// Longest body of a route that sets no limit of its own, in bytes.
const BODY_BYTES_MAX: usize = 64 * 1024;

/// Runs long work on a thread of its own, so that other requests go on.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|why| Problem::internal(format!("the work failed: {why}")))?
}

fn api() -> Routes {
    Routes::with_openapi(openapi::Head::openapi())
        .merge(visits::routes())
        .merge(catalogues::routes())
        .merge(environment::routes())
        .merge(exports::routes())
        .merge(provider::routes())
        .merge(fleet::routes())
        .merge(insight::routes())
        .merge(inventory::routes())
        .merge(jobs::routes())
        .merge(map::routes())
        .merge(map_stream::routes())
        .merge(people::routes())
        .merge(photos::routes())
        .merge(server::routes())
        .merge(session::routes())
        .merge(tus::routes())
}

/// Everything that the listener serves.
pub(crate) fn router(web: Web, connections_max: usize) -> Router {
    let (router, description) = api().split_for_parts();
    let description = Bytes::from(openapi::complete(&description));
    let description = ([(header::CONTENT_TYPE, "application/json")], description);
    let unknown = || async { Problem::not_found("there is no such route; /v1/openapi.json lists them") };
    let origins = middleware::cors(&web.config);
    let router = router
        .route("/v1/openapi.json", get(|| async { description }))
        .merge(pages::routes(web.pages))
        .fallback(unknown)
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(axum::middleware::from_fn_with_state(
            (web.clone(), Streams::new(connections_max)),
            streams::share,
        ))
        .layer(axum::middleware::from_fn_with_state(
            web.clone(),
            middleware::around,
        ))
        .with_state(web);
    // Layers of a router come after its choice of the method, so these wrap it.
    Router::new()
        .fallback_service(router)
        .layer(axum::middleware::from_fn_with_state(
            origins,
            middleware::across_origins,
        ))
        .layer(axum::middleware::map_request(tus::override_method))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::*;

    #[test]
    fn operations_have_names_of_their_own_and_every_schema_exists() {
        let text = openapi::complete(&api().into_openapi());
        let api: Value = serde_json::from_str(&text).unwrap();
        let mut names = BTreeSet::new();
        for path in api["paths"].as_object().unwrap().values() {
            for operation in path.as_object().unwrap().values() {
                let name = operation["operationId"].as_str().unwrap();
                assert!(names.insert(name), "{name} is there twice");
            }
        }
        for reference in text.split("\"#/components/schemas/").skip(1) {
            let name = reference.split('"').next().unwrap();
            assert!(
                api["components"]["schemas"].get(name).is_some(),
                "{name} is missing"
            );
        }
    }
}
