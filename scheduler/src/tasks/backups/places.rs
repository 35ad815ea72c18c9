//! How a server opens and tests its places. The test restore runs `rebound operator backup verify` as a process of its
//! own: so it tries the very code and key that a person would use, and a failure cannot end the server.

use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rebound_core::types::Index;
use serde::Deserialize;

use crate::config::{Config, PlaceConfig};
use crate::drivers::backups::{Place, PlaceError};
use crate::drivers::child;
use crate::drivers::memory::Memory;

/// The kind of error in the JSON of `rebound operator backup`, if the fault may pass.
pub const UNREACHABLE: &str = "place_unreachable";
/// Time limit of a test.
const TEST_TIMEOUT: Duration = Duration::from_secs(4 * 3600);
/// How many files a test reads. It only looks that the others are there, since reading another region costs money.
const FILES_READ: usize = 1_000;
/// The memory that a test needs beside the state, in MiB.
const MARGIN_MIB: u64 = 128;

/// The world outside the server, as backups see it.
#[tonic::async_trait]
pub trait Places: Send + Sync {
    fn open(&self, place: &PlaceConfig) -> Result<Place, PlaceError>;
    /// Fails if a test restore would take the server's memory.
    fn has_room_for_test(&self) -> Result<(), PlaceError>;
    /// Tries to restore a history up to an entry. Fails if the state cannot be restored.
    async fn test(&self, place: &PlaceConfig, history: &str, index: Index) -> Result<Findings, PlaceError>;
    /// Deletes what a test has left, also one that was interrupted.
    async fn clean_up(&self);
}

/// What is wrong with backups whose state is whole.
#[derive(Default, Deserialize)]
pub struct Findings {
    pub problems: Vec<String>,
    /// The paths in the store of the files whose copies are missing or damaged.
    pub bad_files: Vec<String>,
}

/// Real folders and buckets.
pub struct ConfiguredPlaces(pub Arc<Config>);

impl ConfiguredPlaces {
    /// The folder that a test restores into.
    fn scratch(&self) -> PathBuf {
        self.0.data_dir.join("backup-test")
    }
}

#[tonic::async_trait]
impl Places for ConfiguredPlaces {
    fn open(&self, place: &PlaceConfig) -> Result<Place, PlaceError> {
        Place::open(place)
    }

    fn has_room_for_test(&self) -> Result<(), PlaceError> {
        Memory::read().map_or(Ok(()), check_room)
    }

    async fn clean_up(&self) {
        // The next test tries again, and says if it cannot.
        let _ = tokio::fs::remove_dir_all(self.scratch()).await;
    }

    async fn test(&self, place: &PlaceConfig, history: &str, index: Index) -> Result<Findings, PlaceError> {
        let scratch = &*self.scratch();
        self.clean_up().await;
        let made = tokio::fs::create_dir(scratch).await;
        made.map_err(|error| format!("{}: {error}", scratch.display()))?;
        let here = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
        let mut command = child::command(&here.with_file_name("rebound"));
        command.args([
            "operator",
            "backup",
            "verify",
            &place.url,
            "--output",
            "json",
            "--cluster",
            history,
        ]);
        command.args(["--index", &index.to_string(), "--files", &FILES_READ.to_string()]);
        let key = self.0.backups.key.as_deref().filter(|_| place.kms_key.is_none());
        for (option, value) in [
            ("--scratch", Some(scratch)),
            ("--key", key),
            ("--access-key-file", place.access_key_file.as_deref()),
            ("--region", place.region.as_deref().map(Path::new)),
            ("--endpoint", place.endpoint.as_deref().map(Path::new)),
        ] {
            if let Some(value) = value {
                command.arg(option).arg(value);
            }
        }
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let child = command.spawn();
        let child = child.map_err(|error| format!("`rebound` does not start: {error}"))?;
        if let Some(id) = child.id() {
            // If memory runs out, the kernel shall end the test and not the server. Without this it still works.
            let _ = std::fs::write(format!("/proc/{id}/oom_score_adj"), "1000");
        }
        let output = tokio::time::timeout(TEST_TIMEOUT, child.wait_with_output()).await;
        let output = output.map_err(|_| format!("it has not ended within {TEST_TIMEOUT:?}"))?;
        let output = output.map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(Findings::default());
        }
        // The answer comes first, and the error after it. There is no answer if the state could not be restored.
        let Some(Ok(answer)) = serde_json::Deserializer::from_slice(&output.stdout)
            .into_iter::<Findings>()
            .next()
        else {
            return Err(failure(&output));
        };
        if answer.problems.is_empty() {
            return Err(PlaceError::Local(format!("it has ended with {}", output.status)));
        }
        Ok(answer)
    }
}

/// Why a test has given no answer. One that crashed has printed no JSON.
fn failure(output: &Output) -> PlaceError {
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let stderr = String::from_utf8_lossy(&output.stderr);
    let why = json["error"]["message"].as_str().unwrap_or(stderr.trim());
    if json["error"]["kind"] == UNREACHABLE {
        PlaceError::Unreachable(why.to_owned())
    } else {
        PlaceError::Local(format!("{why} ({})", output.status))
    }
}

/// Fails unless the state fits into memory a second time. What the server holds stands for its size.
fn check_room(memory: Memory) -> Result<(), PlaceError> {
    let (needed, available) = (memory.own_mib + MARGIN_MIB, memory.available_mib);
    if available < needed {
        return Err(PlaceError::Local(format!(
            "it needs about {needed} MiB of memory, and {available} MiB are available; give the server more"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_restore_needs_room_for_a_second_state() {
        let with = |own_mib: u64| Memory {
            available_mib: 1_600 - own_mib,
            own_mib,
        };
        assert_eq!(check_room(with(700)), Ok(()));
        let why = check_room(with(800)).unwrap_err().to_string();
        assert!(why.contains("928 MiB of memory, and 800 MiB"), "{why}");
    }
}
