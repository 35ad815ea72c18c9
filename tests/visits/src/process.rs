//! One life of a server.

use std::sync::{Mutex, MutexGuard};

use tokio::sync::Notify;
use tokio::task::JoinSet;

use crate::world::{note, now, wait};

/// Tasks that the product spawns by itself outlive a kill. They reach the world only through [`Process::runs`], and
/// so do nothing more.
#[derive(Default)]
pub struct Process {
    state: Mutex<State>,
    tasks: Mutex<JoinSet<()>>,
    ended: Notify,
}

#[derive(Default)]
pub struct State {
    pub is_dead: bool,
    /// Until then it stands still.
    pub frozen_until: u64,
    /// Until then it reaches no other server.
    pub cut_off_until: u64,
    /// How far its wall clock is ahead.
    pub clock_ahead: i64,
    /// It dies after this many steps more.
    pub steps_left: Option<usize>,
    /// If set, only these steps count.
    pub only: Option<String>,
    /// Its steps since that was set.
    pub steps: Vec<String>,
}

impl Process {
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.lock().unwrap().spawn(task);
    }

    pub fn kill(&self) {
        self.state().is_dead = true;
        self.tasks.lock().unwrap().abort_all();
        self.ended.notify_waiters();
    }

    pub async fn ended(&self) {
        if !self.state().is_dead {
            self.ended.notified().await;
        }
    }

    /// Waits while the process stands still, and for ever if it is dead.
    pub async fn runs(&self) {
        let frozen = self.state().frozen_until.saturating_sub(now());
        if frozen > 0 {
            wait(frozen).await;
        }
        if self.state().is_dead {
            std::future::pending().await
        }
    }

    /// Call this when a read or a write has taken place, before the product learns of it.
    pub async fn step(&self, what: &str) {
        let is_last = {
            let mut state = self.state();
            let counts = state.only.as_ref().is_none_or(|only| only == what);
            state.steps_left = state.steps_left.map(|left| left.saturating_sub(counts.into()));
            if state.steps_left.is_some() {
                state.steps.push(what.to_owned());
            }
            state.steps_left == Some(0)
        };
        if is_last {
            note("a leader dies after a step", what);
            self.kill();
        }
        self.runs().await;
    }

    pub fn is_connected(&self) -> bool {
        let state = self.state();
        !state.is_dead && state.cut_off_until <= now()
    }

    pub fn wall_us(&self) -> u64 {
        now().saturating_add_signed(self.state().clock_ahead)
    }
}
