//! Finds the kinds of faults that are needed to reproduce a seed's failure. Switches off one kind after another, and
//! leaves a kind off if the same invariant still breaks without it.

use std::collections::BTreeSet;

use crate::faults::{FaultFilter, FaultKind};
use crate::fuzz::run_seed;
use crate::world::Outcome;

/// The kinds of faults that are left after shrinking. The seed still shows its original failure with them, but not if
/// one of them is switched off.
pub struct Shrunk {
    /// The kinds of faults that the failure needs.
    pub kinds: BTreeSet<FaultKind>,
    /// The outcome of the seed with only these kinds of faults.
    pub outcome: Outcome,
    /// Number of runs that the search took.
    pub tried: u64,
}

/// The id of the invariant that a violation names: the text before its first colon.
pub fn id(violation: &str) -> &str {
    violation.split(':').next().unwrap_or(violation)
}

/// Finds the kinds of faults that a seed needs to fail. Returns `None` if the seed does not fail. After each try, calls
/// `tell` with the kind that was switched off, and whether the failure remained.
pub fn shrink(seed: u64, filter: &FaultFilter, mut tell: impl FnMut(FaultKind, bool)) -> Option<Shrunk> {
    let first = run_seed(seed, filter);
    let broken = id(first.violations.first()?).to_owned();
    let mut shrunk = Shrunk {
        kinds: first.kinds.clone(),
        outcome: first,
        tried: 1,
    };
    loop {
        let before = shrunk.kinds.len();
        for kind in shrunk.kinds.clone() {
            let mut kinds = shrunk.kinds.clone();
            kinds.remove(&kind);
            let filter = FaultFilter {
                only: Some(kinds.clone()),
                ..FaultFilter::default()
            };
            let outcome = run_seed(seed, &filter);
            shrunk.tried += 1;
            let stays = outcome
                .violations
                .first()
                .is_some_and(|violation| id(violation) == broken);
            tell(kind, stays);
            if stays {
                (shrunk.kinds, shrunk.outcome) = (kinds, outcome);
            }
        }
        if shrunk.kinds.len() == before {
            return Some(shrunk);
        }
    }
}
