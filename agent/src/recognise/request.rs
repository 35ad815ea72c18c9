//! What all kinds of recognisers read from the agent's requests, and tell it when they have loaded.

use std::time::{Duration, Instant};

use rebound_agent_protocol::frame::{FromChild, Request};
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

/// The job's parameters as a JSON object in one line of ASCII, which fits into a header.
pub(super) fn parameters(request: &Request) -> String {
    let object = serde_json::from_str(&request.parameters).unwrap_or_else(|_| serde_json::json!({}));
    let escaped = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ ..0x7f) => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    object.to_string().encode_utf16().map(escaped).collect()
}
