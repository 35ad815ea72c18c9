//! Has a recogniser read a known photo before the agent offers it.
//!
//! The manifest does not list the two files, so they do not change the recogniser's version.

use std::io::ErrorKind;
use std::time::Duration;

use rebound_agent_protocol::frame::{Action, MAX_RESULT_BYTES, Outcome, Request};
use rebound_agent_protocol::manifest::{
    MAX_PHOTO_BYTES, MAX_PIXELS, Manifest, SELF_TEST_PHOTO, SELF_TEST_TEXTS,
};
use tokio::time::timeout;

use super::child::Child;
use super::{COMMAND_GRACE, LOAD_TIMEOUT, died_during_attempt};

/// Returns the child if it passes, or if its recogniser has no such photo. Otherwise says what went wrong.
pub(super) async fn run(mut child: Child, manifest: &Manifest) -> Result<Child, String> {
    let Some(photo) = manifest.self_test_photo() else {
        return Ok(child);
    };
    let expected = match std::fs::read(manifest.dir().join(SELF_TEST_TEXTS)) {
        Ok(bytes) => {
            rebound_text::decode(bytes).map_err(|error| format!("{SELF_TEST_TEXTS}: {}", error.problem))?
        }
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        Err(error) => return Err(format!("{SELF_TEST_TEXTS}: {error}")),
    };
    // The first photo also pays for one-time setup, on a machine that is still starting.
    let limit = LOAD_TIMEOUT.max(Duration::from_millis(manifest.limits.photo_timeout_ms));
    let request = Request {
        id: 0,
        // A program runs in another folder.
        path: std::path::absolute(photo).map_err(|error| format!("{SELF_TEST_PHOTO}: {error}"))?,
        max_photo_bytes: MAX_PHOTO_BYTES,
        max_pixels: MAX_PIXELS,
        max_result_bytes: MAX_RESULT_BYTES,
        timeout_ms: limit.as_millis() as u64,
        action: Action::Recognise,
        spare_slots: 0,
    };
    let result = match timeout(limit + COMMAND_GRACE, child.request(request)).await {
        Ok(Ok(Outcome::Ok(result))) => result.to_string(),
        Ok(Ok(Outcome::Error(failure))) => return Err(failure.message),
        Ok(Err(ended)) => return Err(died_during_attempt(child, ended, SELF_TEST_PHOTO).await.message),
        Err(_) => {
            child.kill().await;
            return Err(format!("no answer within {} s", limit.as_secs()));
        }
    };
    match expected
        .lines()
        .map(str::trim)
        .find(|text| !result.contains(text))
    {
        Some(text) => Err(format!("the result lacks {text}: {result:.300}")),
        None => Ok(child),
    }
}
