//! Waits for something outside this process, always with a deadline.
//!
//! Within a process, a test can wait on a channel or a condition variable. For a child process it can only check again
//! and again whether a port answers, a file exists or a process has ended. These functions check, pause, and check
//! again. So a test takes little longer than the condition needs, and the deadline matters only if the test fails.

use std::thread;
use std::time::{Duration, Instant};

/// The pause between two checks is a tenth of the wait so far, within these bounds. Many checks start `rebound`, and
/// with short pauses a waiting test would keep a core busy.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// A point in time by which something must have happened.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    end: Instant,
    given: Duration,
}

impl Deadline {
    /// A deadline that is the time `given` from now.
    pub fn within(given: Duration) -> Deadline {
        Deadline {
            end: Instant::now() + given,
            given,
        }
    }

    /// A deadline this many seconds from now.
    pub fn seconds(seconds: u64) -> Deadline {
        Deadline::within(Duration::from_secs(seconds))
    }

    /// The time that is left until the deadline; zero if it has passed.
    pub fn left(&self) -> Duration {
        self.end.saturating_duration_since(Instant::now())
    }

    /// Whether the deadline has passed.
    pub fn passed(&self) -> bool {
        self.left().is_zero()
    }
}

/// Waits until `condition` holds.
///
/// # Panics
///
/// If `deadline` passes first. `what` completes the message "waited 10 s for …".
#[track_caller]
pub fn wait_until(mut condition: impl FnMut() -> bool, deadline: Deadline, what: &str) {
    wait_for(|| condition().then_some(()), deadline, what);
}

/// Waits until `poll` returns something, and returns that.
///
/// # Panics
///
/// If `deadline` passes first. `what` completes the message "waited 10 s for …".
#[track_caller]
pub fn wait_for<T>(poll: impl FnMut() -> Option<T>, deadline: Deadline, what: &str) -> T {
    match poll_until(poll, deadline) {
        Some(found) => found,
        None => panic!("waited {:?} for {what}", deadline.given),
    }
}

/// Like [`wait_for`], but returns `None` when the deadline has passed. Checks once more after the deadline, so that a
/// test does not fail just because the whole machine was paused between two checks.
pub fn poll_until<T>(mut look: impl FnMut() -> Option<T>, deadline: Deadline) -> Option<T> {
    let begun = Instant::now();
    loop {
        let last = deadline.passed();
        let found = look();
        if found.is_some() || last {
            return found;
        }
        let pause = (begun.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX);
        thread::park_timeout(pause.min(deadline.left()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gives_what_is_found_as_soon_as_it_is() {
        let mut looks = 0;
        let found = wait_for(
            || {
                looks += 1;
                (looks == 3).then_some("there")
            },
            Deadline::seconds(60),
            "the third look",
        );
        assert_eq!((found, looks), ("there", 3));
    }

    #[test]
    fn a_passed_deadline_still_gets_one_look() {
        let deadline = Deadline::within(Duration::ZERO);
        assert!(deadline.passed());
        assert_eq!(poll_until(|| Some(1), deadline), Some(1));
    }

    #[test]
    #[should_panic(expected = "for a moon of cheese")]
    fn says_what_it_waited_for() {
        wait_until(
            || false,
            Deadline::within(Duration::from_millis(20)),
            "a moon of cheese",
        );
    }
}
