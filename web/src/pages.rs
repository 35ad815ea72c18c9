//! Serves the files of `pages/`, which `cli/build/pages.rs` has compressed and built into the program.
//!
//! A page names its files as `/assets/@RELEASE/…`, where `RELEASE` is a hash of all files. Imports are relative, and so
//! stay in that folder. Thus no browser or cache can mix the modules of two releases.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::sync::Arc;

use axum::Router;
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use bytes::Bytes;
use flate2::Compression;
use flate2::read::{GzDecoder, GzEncoder};
use http::{HeaderMap, StatusCode, Uri, header};
use sha2::{Digest as _, Sha256};

use crate::gzip::accepts_gzip;
use crate::headers::items;
use crate::{Path, Problem, Web};

/// Each file's path below `pages/`, and its content in gzip.
pub type PageFiles = &'static [(&'static str, &'static [u8])];

/// The address of each page, and its file.
const PAGES: [(&str, &str); 8] = [
    ("/", "home/index.html"),
    ("/map", "map/index.html"),
    ("/office", "office/index.html"),
    ("/rep", "rep/index.html"),
    ("/shared", "shared/index.html"),
    ("/signin", "signin/index.html"),
    ("/signin/{environment}", "signin/index.html"),
    ("/settings", "settings/index.html"),
];

/// Browsers keep such a file, but ask whether it has changed. So an upgrade reaches them at once.
const CHANGING: &str = "no-cache";
const IMMUTABLE: &str = "max-age=31536000, immutable";

/// The pages, and all files under `/assets/`. They hold no data, so they need no credentials.
pub(crate) fn routes(files: PageFiles) -> Router<Web> {
    let release = Arc::new(Release::of(files).expect("the build has packed the pages"));
    let mut router = Router::new();
    for (path, name) in PAGES {
        let release = release.clone();
        let page = move |headers: HeaderMap| async move { release.file(name, CHANGING, &headers) };
        router = router.route(path, get(page));
    }
    let asset = move |Path(name): Path<String>, uri: Uri, headers: HeaderMap| async move {
        match name.strip_prefix('@').and_then(|name| name.split_once('/')) {
            None => release.file(&name, CHANGING, &headers),
            Some((id, name)) if id == release.id => release.file(name, IMMUTABLE, &headers),
            // During an upgrade another server has that release. Browsers follow 20 redirects, and a load balancer
            // gives each to the next server.
            Some(_) => Ok(Redirect::temporary(uri.path()).into_response()),
        }
    };
    router.route("/assets/{*name}", get(asset))
}

/// The files of this program, in gzip.
struct Release {
    id: String,
    files: BTreeMap<&'static str, Bytes>,
}

impl Release {
    fn of(built: PageFiles) -> io::Result<Release> {
        let add = |hash: Sha256, (name, packed): &(&str, &[u8])| hash.chain_update(name).chain_update(packed);
        let id = hex::encode(&built.iter().fold(Sha256::new(), add).finalize()[..8]);
        let mut files = BTreeMap::new();
        for &(name, packed) in built {
            let mut packed = Bytes::from_static(packed);
            if name.ends_with("/index.html") || name.ends_with("/sw.js") {
                let text = io::read_to_string(GzDecoder::new(&packed[..]))?;
                let (text, mut anew) = (
                    text.replace("\"/assets/", &format!("\"/assets/@{id}/")),
                    Vec::new(),
                );
                GzEncoder::new(text.as_bytes(), Compression::best()).read_to_end(&mut anew)?;
                packed = anew.into();
            }
            files.insert(name, packed);
        }
        Ok(Release { id, files })
    }

    fn file(&self, name: &str, caching: &str, request: &HeaderMap) -> Result<Response, Problem> {
        let packed = self
            .files
            .get(name)
            .ok_or_else(|| Problem::not_found("there is no such file"))?;
        // The tag is weak, because it stands for both encodings.
        let tag = format!("W/\"{}\"", self.id);
        let headers = [
            ("content-type", media_type(name)),
            ("etag", tag.as_str()),
            ("cache-control", caching),
            ("vary", "accept-encoding"),
            ("service-worker-allowed", "/rep"),
        ];
        if items(request, "if-none-match", ',').any(|known| known == tag) {
            return Ok((StatusCode::NOT_MODIFIED, headers).into_response());
        }
        if accepts_gzip(request) {
            return Ok((headers, [(header::CONTENT_ENCODING, "gzip")], packed.clone()).into_response());
        }
        let mut content = Vec::new();
        let unpacked = GzDecoder::new(&packed[..]).read_to_end(&mut content);
        unpacked.map_err(|error| Problem::internal(format!("{name} cannot be unpacked: {error}")))?;
        Ok((headers, content).into_response())
    }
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
