//! Serves the files of `pages/`, which `cli/build/pages.rs` has compressed and built into the program.

use std::io::Read as _;

use axum::Router;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use flate2::read::GzDecoder;
use http::{HeaderMap, StatusCode, header};
use sha2::{Digest as _, Sha256};

use crate::caller::items;
use crate::{Path, Problem, Web};

/// Each file's path below `pages/`, and its content in gzip.
pub type PageFiles = &'static [(&'static str, &'static [u8])];

/// The address of each page, and its file.
const PAGES: [(&str, &str); 6] = [
    ("/", "home/index.html"),
    ("/map", "map/index.html"),
    ("/office", "office/index.html"),
    ("/rep", "rep/index.html"),
    ("/shared", "shared/index.html"),
    ("/signin", "signin/index.html"),
];

/// The pages, and all files under `/assets/`. They hold no data, so they need no credentials.
pub(crate) fn routes(files: PageFiles) -> Router<Web> {
    let asset =
        move |Path(name): Path<String>, headers: HeaderMap| async move { file(files, &name, &headers) };
    let mut router = Router::new().route("/assets/{*name}", get(asset));
    for (path, name) in PAGES {
        router = router.route(
            path,
            get(move |headers: HeaderMap| async move { file(files, name, &headers) }),
        );
    }
    router
}

fn file(files: PageFiles, name: &str, request: &HeaderMap) -> Result<Response, Problem> {
    let found = files.iter().find(|(path, _)| *path == name);
    let &(_, packed) = found.ok_or_else(|| Problem::not_found("there is no such file"))?;
    // The tag is weak, because it stands for both encodings.
    let tag = format!("W/\"{}\"", hex::encode(&Sha256::digest(packed)[..12]));
    let headers = [
        ("content-type", media_type(name)),
        ("etag", tag.as_str()),
        // Browsers keep the file, but ask whether it has changed. So an upgrade reaches them at once.
        ("cache-control", "no-cache"),
        ("vary", "accept-encoding"),
        ("service-worker-allowed", "/rep"),
    ];
    if items(request, "if-none-match", ',').any(|known| known == tag) {
        return Ok((StatusCode::NOT_MODIFIED, headers).into_response());
    }
    if items(request, "accept-encoding", ',').any(|encoding| encoding == "gzip") {
        return Ok((headers, [(header::CONTENT_ENCODING, "gzip")], packed).into_response());
    }
    let mut content = Vec::new();
    let unpacked = GzDecoder::new(packed).read_to_end(&mut content);
    unpacked.map_err(|error| Problem::internal(format!("{name} cannot be unpacked: {error}")))?;
    Ok((headers, content).into_response())
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next().unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "json" => "application/json",
        "webmanifest" => "application/manifest+json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "jpg" => "image/jpeg",
        "webp" => "image/webp",
        "ico" => "image/x-icon",
        "woff2" => "font/woff2",
        _ => "text/plain; charset=utf-8",
    }
}
