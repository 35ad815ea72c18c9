//! Has a recogniser read a known photo before the agent offers it. A pushed version reads that photo in its trial.
//!
//! The manifest does not list the two files, so they do not change an installed recogniser's version.

use std::io::ErrorKind;
use std::time::Duration;

use rebound_agent_protocol::frame::{MAX_RESULT_BYTES, Outcome, Request};
use rebound_agent_protocol::manifest::{MAX_PHOTO_BYTES, MAX_PIXELS, Manifest, SELF_TEST_TEXTS};
use tokio::time::timeout;

use super::PROGRAM_GRACE;
use super::child::Child;

/// The time limit for the known photo. It also pays for one-time setup, on a machine that is still starting.
pub(super) fn time_limit(manifest: &Manifest) -> Duration {
    Duration::from_millis(manifest.limits.photo_timeout_ms.max(60_000))
}

/// Succeeds if the child passes, or if its recogniser has no such photo. Otherwise says what went wrong.
pub(super) async fn run(child: &Child) -> Result<(), String> {
    let manifest = &child.version.manifest;
    let Some(photo) = manifest.self_test_photo() else {
        return Ok(());
    };
    let limit = time_limit(manifest);
    let tried = async {
        let request = Request {
            // A program runs in another folder.
            path: std::path::absolute(&photo).map_err(|error| error.to_string())?,
            max_photo_bytes: MAX_PHOTO_BYTES,
            max_pixels: MAX_PIXELS,
            max_result_bytes: MAX_RESULT_BYTES,
            timeout_ms: limit.as_millis() as u64,
            row: manifest.sample_row(),
            ..Request::default()
        };
        let reply = timeout(limit + PROGRAM_GRACE, child.request(request, None)).await;
        let reply = reply.map_err(|_| format!("no answer within {} s", limit.as_secs()))?;
        match reply.map_err(|failure| failure.message)?.outcome {
            Outcome::Ok(result) => check(manifest, &result.to_string()),
            Outcome::Error(failure) => Err(failure.message),
        }
    };
    let name = photo.file_name().unwrap_or_default();
    tried.await.map_err(|why| format!("{}: {why}", name.display()))
}

/// Fails if the result for the known photo lacks a text that the recogniser's folder expects.
pub(super) fn check(manifest: &Manifest, result: &str) -> Result<(), String> {
    let expected = match std::fs::read(manifest.dir().join(SELF_TEST_TEXTS)) {
        Ok(bytes) => {
            rebound_text::decode(bytes).map_err(|error| format!("{SELF_TEST_TEXTS}: {}", error.problem))?
        }
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        Err(error) => return Err(format!("{SELF_TEST_TEXTS}: {error}")),
    };
    match expected
        .lines()
        .map(str::trim)
        .find(|text| !result.contains(text))
    {
        Some(text) => Err(format!("the result lacks {text}: {result:.300}")),
        None => Ok(()),
    }
}
