//! The alarm about files that the state names and no holder has. The sweeps raise and end it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};

use rebound_service::backend::{FileError, Name};

use super::scrub::Faults;
use super::{Files, batches};
use crate::telemetry;

/// How many newly lost files a sweep names in the log.
const LOGGED_MAX: usize = 100;
/// The leader stops looking for lost photos when it knows about this many.
pub(super) const LOST_MAX: usize = 10_000;

/// Lost files, each with what it is.
pub(super) type Lost = BTreeMap<Name, &'static str>;

pub(super) fn sentence((name, what): (&Name, &&str)) -> String {
    format!("{what} is lost: {}", name.path())
}

impl Files {
    pub(super) fn lost(&self) -> MutexGuard<'_, Lost> {
        self.0.lost.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Who needs both locks takes that of [`Self::lost`] first.
    pub(super) fn unreadable(&self) -> MutexGuard<'_, Faults> {
        self.0.unreadable.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_unreadable(&self, faults: Faults) {
        telemetry::files_lost(self.lost().len() + faults.len());
        *self.unreadable() = faults;
    }

    /// The files that the alarm names.
    pub fn wanted(&self) -> BTreeSet<Name> {
        let (lost, unreadable) = (self.lost(), self.unreadable());
        lost.keys().chain(unreadable.keys()).cloned().collect()
    }

    /// Ends the alarm about a file that was just stored.
    pub(super) fn end_loss(&self, name: &Name) {
        let mut lost = self.lost();
        if lost.remove(name).is_some() {
            telemetry::files_lost(lost.len() + self.unreadable().len());
        }
    }

    /// True if a sweep would add this missing file to the alarm.
    pub(super) fn is_news(&self, name: &Name) -> bool {
        let lost = self.lost();
        lost.len() < LOST_MAX && !lost.contains_key(name)
    }

    /// Replaces what is known about the files that a sweep has looked at.
    pub(super) fn set_lost(&self, is_swept: impl Fn(&Name) -> bool, found: Lost) {
        let mut lost = self.lost();
        for one in found
            .iter()
            .filter(|(name, _)| !lost.contains_key(name))
            .take(LOGGED_MAX)
        {
            tracing::error!(
                cause = sentence(one),
                files = found.len(),
                "the file store has lost a file"
            );
        }
        lost.retain(|name, _| !is_swept(name));
        lost.extend(found);
        telemetry::files_lost(lost.len() + self.unreadable().len());
    }

    /// Those of the files that no holder has now. A list alone proves nothing: a file may have come since.
    pub(super) async fn absent(&self, names: BTreeSet<Name>) -> Result<BTreeSet<Name>, FileError> {
        let mut absent = BTreeSet::new();
        for batch in batches(&names) {
            absent.extend(self.with_fewer_than(1, &batch).await?);
        }
        Ok(absent)
    }
}
