//! Selects which planted bug is active in this process. This code is in `workspace-hack` because all other packages
//! link that package.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

mod bugs;

/// All planted bugs: their names and what is wrong.
pub use bugs::BUGS;

/// The number of the bug that this process has; `BUGS.len()` for none. At first it is the one that the environment
/// variable `REBOUND_PLANT` names.
static CHOSEN: LazyLock<AtomicUsize> = LazyLock::new(|| {
    let name = std::env::var("REBOUND_PLANT").unwrap_or_default();
    let number = BUGS.iter().position(|(bug, _)| *bug == name);
    if number.is_none() && !name.is_empty() {
        eprintln!("REBOUND_PLANT: there is no planted bug named {name:?}");
        std::process::exit(2);
    }
    AtomicUsize::new(number.unwrap_or(BUGS.len()))
});

/// Gives this process the bug with this number, and no other.
pub fn choose(bug: usize) {
    CHOSEN.store(bug, Relaxed);
}

/// Whether this process has the bug with this number.
pub fn is_planted(bug: usize) -> bool {
    CHOSEN.load(Relaxed) == bug
}
