//! The test restore. It runs `rebound operator backup verify` as a process of its own: so it tries the very code and key
//! that a person would use, and a failure cannot end the server.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rebound_core::types::{Index, SECOND};
use rebound_service::backend::Name;
use serde::Deserialize;
use tokio::process::Command;

use super::Copier;
use super::health::Step;
use crate::drivers::backups::{Test, TestOutcome};
use crate::drivers::memory::Memory;

/// The folder in the data directory that a test restores into.
pub(super) const SCRATCH: &str = "backup-test";
/// After a test that has not passed, the next one comes after this many seconds at most.
const RETRY_S: u64 = 6 * 3600;
/// Time limit of a test.
const TEST_TIMEOUT: Duration = Duration::from_secs(4 * 3600);
/// How many files a test reads. It only looks that the others are there, since reading another region costs money.
const FILES_READ: usize = 1_000;
/// The memory that a test needs beside the state, in MiB.
const MARGIN_MIB: u64 = 128;

/// The part of the command's answer that the server needs.
#[derive(Deserialize)]
struct Answer {
    problems: Vec<String>,
    bad_files: Vec<String>,
}

impl Copier<'_> {
    /// Returns the outcome, if a test has run. One that is skipped stays due.
    pub(super) async fn test_if_due(&self) -> Result<Option<TestOutcome>, String> {
        let (at, head) = (self.now().await?, self.head.lock().await.clone());
        let every = self.server.config.backups.test_every_s;
        let due = head.test.as_ref().map_or(0, |test| match test.outcome {
            TestOutcome::Passed => test.at.0 + every * SECOND,
            _ => test.at.0 + every.min(RETRY_S) * SECOND,
        });
        if at.0 < due || head.files_index < head.index || head.index < head.full.index {
            return Ok(None);
        }
        let _turn = self.testing.lock().await;
        let room = Memory::read().map_or(Ok(()), check_room);
        self.note(Step::RoomForTest, room.clone());
        room?;
        // Note the test before it runs: one that takes the machine down must not be repeated at each start.
        let outcome = match head.test.map(|test| test.outcome) {
            None | Some(TestOutcome::Passed) => TestOutcome::Begun,
            Some(TestOutcome::Begun) => TestOutcome::Failed("two in a row were interrupted".to_owned()),
            Some(failed) => failed,
        };
        self.update_head(|head| head.test = Some(Test { at, outcome }))
            .await?;
        let scratch = self.server.config.data_dir.join(SCRATCH);
        let tested = self.test(head.index, &scratch).await;
        // The next test tries again, and says if it cannot.
        let _ = tokio::fs::remove_dir_all(&scratch).await;
        self.note(Step::Test, tested.clone());
        let outcome = tested.map_or_else(TestOutcome::Failed, |()| TestOutcome::Passed);
        if outcome == TestOutcome::Passed {
            tracing::info!(
                place = self.settings.url,
                index = head.index,
                "the test restore has passed"
            );
        } else {
            self.files_wanted.lock().await.get_or_insert_default();
        }
        let test = Test {
            at,
            outcome: outcome.clone(),
        };
        // Keep the outcome even if the place is away now. The next copy of the log writes it.
        self.head.lock().await.test = Some(test);
        self.log_wanted.notify_one();
        Ok(Some(outcome))
    }

    async fn test(&self, index: Index, scratch: &Path) -> Result<(), String> {
        let _ = tokio::fs::remove_dir_all(scratch).await;
        let made = tokio::fs::create_dir(scratch).await;
        made.map_err(|error| format!("{}: {error}", scratch.display()))?;
        let here = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
        let (place, mut command) = (self.settings, Command::new(here.with_file_name("rebound")));
        command.args([
            "operator",
            "backup",
            "verify",
            &place.url,
            "--output",
            "json",
            "--cluster",
            &self.history.id,
        ]);
        command.args(["--index", &index.to_string(), "--files", &FILES_READ.to_string()]);
        let key = self
            .server
            .config
            .backups
            .key
            .as_deref()
            .filter(|_| place.kms_key.is_none());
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
        let child = command.kill_on_drop(true).spawn();
        let child = child.map_err(|error| format!("`rebound` does not start: {error}"))?;
        if let Some(id) = child.id() {
            // If memory runs out, the kernel shall end the test and not the server. Without this it still works.
            let _ = std::fs::write(format!("/proc/{id}/oom_score_adj"), "1000");
        }
        let output = tokio::time::timeout(TEST_TIMEOUT, child.wait_with_output()).await;
        let output = output.map_err(|_| format!("it has not ended within {TEST_TIMEOUT:?}"))?;
        let output = output.map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(());
        }
        // The answer comes first, and the error after it. There is no answer if the state could not be restored.
        let Some(Ok(answer)) = serde_json::Deserializer::from_slice(&output.stdout)
            .into_iter::<Answer>()
            .next()
        else {
            let said = String::from_utf8_lossy(&output.stderr);
            return Err(format!(
                "{} ({})",
                said.trim().trim_start_matches("rebound: "),
                output.status
            ));
        };
        *self.files_wanted.lock().await = Some(
            answer
                .bad_files
                .iter()
                .filter_map(|path| Name::at(path))
                .collect(),
        );
        Err(answer.problems.join("; "))
    }
}

/// Fails unless the state fits into memory a second time. What the server holds stands for its size.
fn check_room(memory: Memory) -> Result<(), String> {
    let (needed, available) = (memory.own_mib + MARGIN_MIB, memory.available_mib);
    if available < needed {
        return Err(format!(
            "it needs about {needed} MiB of memory, and {available} MiB are available; give the server more"
        ));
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
        let why = check_room(with(800)).unwrap_err();
        assert!(why.contains("928 MiB of memory, and 800 MiB"), "{why}");
    }
}
