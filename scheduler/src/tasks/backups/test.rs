//! When the backups are tested, and what follows from the outcome.

use rebound_core::types::{Index, SECOND, Time};
use rebound_service::backend::Name;

use super::Copier;
use super::health::Step;
use crate::drivers::backups::{PlaceError, Test, TestOutcome};

/// After a test that has failed, the next one comes after this many seconds at most.
const RETRY_S: u64 = 6 * 3600;
/// The same after one that was interrupted, unless it was the first. Servers that restart one by one are done by then.
const RESUME_S: u64 = 600;

impl Copier<'_> {
    /// Returns the outcome, if a test has run. One that is skipped, or cannot reach its place, stays due.
    pub(super) async fn test_if_due(&self) -> Result<Option<TestOutcome>, PlaceError> {
        let (at, head) = (self.now().await?, self.head.lock().await.clone());
        let every = self.server.config.backups.test_every_s;
        let due = head.test.as_ref().map_or(0, |test| match test.outcome {
            TestOutcome::Passed => test.at.0 + every * SECOND,
            TestOutcome::Begun if head.proven.is_none() => 0,
            TestOutcome::Begun => test.at.0 + every.min(RESUME_S) * SECOND,
            TestOutcome::Failed(_) => test.at.0 + every.min(RETRY_S) * SECOND,
        });
        if at.0 < due || head.files_index < head.index || head.index < head.full.index {
            return Ok(None);
        }
        let _turn = self.testing.lock().await;
        let room = self.server.places.has_room_for_test();
        self.note(Step::RoomForTest, room.clone());
        room?;
        // Note the test before it runs: one that takes the machine down must not be repeated at each start.
        let outcome = match head.test.clone().map(|test| test.outcome) {
            None | Some(TestOutcome::Passed) => TestOutcome::Begun,
            Some(TestOutcome::Begun) => TestOutcome::Failed("two in a row were interrupted".to_owned()),
            Some(failed) => failed,
        };
        self.update_head(|head| head.test = Some(Test { at, outcome }))
            .await?;
        let tested = self.test(head.index, head.full.at).await;
        self.server.places.clean_up().await;
        if tested.as_ref().is_err_and(PlaceError::may_pass) {
            self.note(Step::PlaceForTest, tested);
            self.head.lock().await.test = head.test;
            self.log_wanted.notify_one();
            return Ok(None);
        }
        self.note(Step::PlaceForTest, Ok(()));
        self.note(Step::Test, tested.clone());
        let outcome = tested.map_or_else(
            |why| TestOutcome::Failed(why.to_string()),
            |()| TestOutcome::Passed,
        );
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

    async fn test(&self, index: Index, full_at: Time) -> Result<(), PlaceError> {
        let found = self
            .server
            .places
            .test(self.settings, &self.history.id, index)
            .await?;
        // A lost file fails each test, and must not keep all backups for ever. A bad full backup is named by its path.
        if !found.problems.iter().any(|why| why.contains("full/")) {
            self.head.lock().await.proven = Some(full_at);
        }
        if found.problems.is_empty() {
            return Ok(());
        }
        let bad = found.bad_files.iter().filter_map(|path| Name::at(path));
        *self.files_wanted.lock().await = Some(bad.collect());
        Err(PlaceError::Damaged(found.problems.join("; ")))
    }
}
