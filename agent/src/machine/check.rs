//! Invariants of the state machine. Tests and the simulator call [`Machine::check`] after each step.

use std::collections::BTreeSet;

use super::limits::{MAX_DESIRED_TASKS, MAX_PREFETCH_PER_SLOT, MAX_SPECS};
use super::work::TaskState;
use super::{Machine, TaskKey};

impl Machine {
    /// Panics if an invariant of the state machine is broken.
    pub fn check(&self) {
        self.outbox.check();
        self.work.check();
        self.check_bounds();
        self.check_slots();
        self.check_tasks();
        assert!(
            self.exited || self.wake_at() > self.now_us,
            "a timer that has passed was not handled"
        );
    }

    fn check_bounds(&self) {
        assert_eq!(self.work.slots.len(), self.config.slots as usize);
        assert!(self.work.tasks() <= MAX_DESIRED_TASKS);
        assert!(self.work.specs.len() <= MAX_SPECS);
        let ahead = self.work.count(&[TaskState::Fetching, TaskState::Ready]);
        assert!(
            ahead <= self.work.slots.len() * MAX_PREFETCH_PER_SLOT,
            "more photos ahead than slots"
        );
        self.timings.check(self.work.count(&[TaskState::Fetching]));
        assert!(
            self.session.is_some() || self.work.runs.is_empty(),
            "work without a session"
        );
    }

    fn check_slots(&self) {
        for held in self.work.slots.attempts().filter(|held| !held.stopping) {
            let state = self.work.state(held.task);
            assert_eq!(state, Some(TaskState::Running), "a slot runs what nobody wants");
        }
    }

    fn check_tasks(&self) {
        let held: BTreeSet<TaskKey> = self
            .work
            .slots
            .attempts()
            .filter(|held| !held.stopping)
            .map(|held| held.task)
            .collect();
        for run in &self.work.runs {
            assert!(self.work.specs.contains_key(&run.spec), "a task without its spec");
            for (at, state) in run.states.iter().enumerate() {
                let key = run.key(at);
                assert_eq!(
                    *state == TaskState::Running,
                    held.contains(&key),
                    "{key} and its slot"
                );
                assert!(
                    *state == TaskState::Over || !self.outbox.contains(key),
                    "a result, and not over"
                );
            }
        }
    }
}
