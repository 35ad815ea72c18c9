//! Idle periods such as nights: to save time, the simulation skips most ticks of the replica.

use rebound_core::policy::Foresight;
use rebound_core::types::SECOND;

use super::Simulation;

/// Interval between ticks while the cluster is idle, in µs. With few ticks, long simulations take less time.
const IDLE_STEP: u64 = 15 * SECOND;
/// Interval between ticks while the cluster is idle, in µs, for policies that have schedules or act on
/// forecasts.
const WATCHFUL_STEP: u64 = 5 * SECOND;

impl Simulation<'_> {
    /// Whether there is no work, no machine and no pending request.
    pub(super) fn is_idle(&self) -> bool {
        let state = self.replica.state();
        self.policy_set
            && self.inputs.is_empty()
            && self.jobs.is_empty()
            && self.requests.is_empty()
            && state.machines.live_count() == 0
            && state.launches.live_count() == 0
    }

    /// True if the policy has schedules or acts on forecasts.
    pub(super) fn looks_ahead(&self) -> bool {
        let policy = &self.scenario.policy;
        !policy.schedules.is_empty() || policy.foresight == Foresight::Act
    }

    pub(super) fn idle_step(&self) -> u64 {
        if self.looks_ahead() {
            WATCHFUL_STEP
        } else {
            IDLE_STEP
        }
    }
}
