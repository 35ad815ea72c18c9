//! Runs the replicated state's own consistency checks, one for each type of record, and remembers which check failed.
//! Tests with planted bugs use that to prove that each check can find a bug.

use std::cell::Cell;

use rebound_core::state::State;

thread_local! {
    /// The type of record that this thread is checking.
    static RECORD: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Checks that the records of a state fit together, one type of record after another. Panics if they do not.
pub fn check(state: &State) {
    for (_, record, check) in State::CHECKS {
        RECORD.set(Some(record));
        check(state);
    }
    RECORD.set(None);
}

/// The type of record whose check failed and so ended this thread's simulation; `None` if no check failed. Reading the
/// value clears it.
pub fn tripped() -> Option<&'static str> {
    RECORD.take()
}
