//! Compresses what a phone loads, because its line may be slow.

use std::io::Read as _;

use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use flate2::Compression;
use flate2::read::GzEncoder;
use http::{HeaderMap, header};

use crate::Problem;
use crate::headers::items;

/// True if the client takes gzip.
pub(crate) fn accepts_gzip(request: &HeaderMap) -> bool {
    items(request, "accept-encoding", ',').any(|encoding| encoding == "gzip")
}

/// An answer with this JSON, in gzip if the client takes that. Call it on a thread that may block.
///
/// The JSON must hold no credentials, because the length of compressed text can give them away.
pub fn gzip_json(request: &HeaderMap, json: Bytes) -> Result<Response, Problem> {
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::VARY, "accept-encoding"),
    ];
    if !accepts_gzip(request) {
        return Ok((headers, json).into_response());
    }
    let mut packed = Vec::new();
    let done = GzEncoder::new(&json[..], Compression::default()).read_to_end(&mut packed);
    done.map_err(|error| Problem::internal(format!("the answer cannot be compressed: {error}")))?;
    Ok((headers, [(header::CONTENT_ENCODING, "gzip")], packed).into_response())
}
