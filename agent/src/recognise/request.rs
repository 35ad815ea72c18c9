//! What all kinds of recognisers read from the agent's requests, and tell it when they have loaded.

use std::path::Path;
use std::time::{Duration, Instant};

use rebound_agent_protocol::frame::{Failure, FromChild, Request};
use rebound_agent_protocol::manifest::Manifest;

/// The first message of a recogniser whose load has begun at `begun`.
pub(super) fn ready(manifest: &Manifest, begun: Instant) -> FromChild {
    FromChild::Ready {
        name: manifest.name.clone(),
        load_ms: u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX),
        digest: manifest.digest_hex(),
    }
}

/// How long a program may take for the request's photo.
pub(super) fn time_limit(request: &Request, manifest: &Manifest) -> Duration {
    Duration::from_millis(match request.timeout_ms {
        0 => manifest.limits.photo_timeout_ms,
        asked => asked,
    })
}

/// The request's file, unless the task has none or the recogniser takes only rows.
pub(super) fn file<'a>(request: &'a Request, manifest: &Manifest) -> Result<Option<&'a Path>, Failure> {
    if !request.path.as_os_str().is_empty() && manifest.takes_files() {
        super::photo::check_file(&request.path, request.max_photo_bytes)?;
        Ok(Some(&request.path))
    } else if request.row.is_empty() {
        Err(Failure::input(format!(
            "{} takes rows, and this task has none",
            manifest.name
        )))
    } else {
        Ok(None)
    }
}

/// The job's parameters as a JSON object in one line of ASCII, which fits into a header.
pub(super) fn parameters(request: &Request) -> String {
    let object = serde_json::from_str(&request.parameters).unwrap_or_else(|_| serde_json::json!({}));
    in_ascii(&object.to_string())
}

/// The same JSON in one line of ASCII.
pub(super) fn in_ascii(json: &str) -> String {
    let escaped = |unit: u16| match u8::try_from(unit) {
        Ok(..0x20) => " ".to_owned(),
        Ok(byte @ ..0x7f) => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    json.encode_utf16().map(escaped).collect()
}
