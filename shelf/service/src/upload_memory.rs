//! What the calls about uploads share in a server's memory.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rebound_core::types::JobId;
use rebound_shelf::shelf::Fault;
use rebound_turns::Turns;

/// How many bytes of photos are stripped and stored at once. Stripping needs as many again.
pub(crate) const BUDGET_BYTES: u32 = 64 << 20;

/// Bounds the memory for photos.
pub(crate) struct StripBudget(pub(crate) Turns);

impl Default for StripBudget {
    fn default() -> StripBudget {
        StripBudget(Turns::new(BUDGET_BYTES as usize))
    }
}

/// A photo's faults, or why it has no usable result.
pub(crate) type Verdict = Result<Vec<Fault>, (Option<Fault>, String)>;

/// The verdicts on photos, by their job and the revision of the catalogue.
#[derive(Default)]
pub(crate) struct FaultCache(Mutex<BTreeMap<(JobId, u64), Verdict>>);

impl FaultCache {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<(JobId, u64), Verdict>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
